//! Asks the members of a network to give a new board the place of a cold key's owner.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::cold_file::{ColdKeyFile, cold_order_limit_failure};
use hypernode_cli_support::input::peer_client::{PeerClient, with_peer};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::types::cold_key::{ColdAnswer, ColdMessage, ColdRefusal, KeyReplacement, Role};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::PeerMessage;

/// What is checked about the old board before the new one takes its place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Takeover {
    UnlessRunning,
    /// Refuse if the other members cannot decide without the old board.
    UnlessNeeded,
    Forced,
}

/// Asks the members in turn to record the order that moves the membership to this board's key.
///
/// Nothing that members answer is written to the node's files, so a dishonest one can only cause a
/// delay.
pub(super) fn reclaim_membership(
    file: &ColdKeyFile,
    hosts: &[HostPort],
    board: &SecretKey,
    takeover: Takeover,
) -> Result<ColdAnswer, CommandError> {
    let mut first_refusal = None;
    for host in hosts {
        let answer = with_peer(file.network.id(), host, async |client: &mut PeerClient<'_>| {
            send_cold_order(client, file, board, takeover).await
        });
        match answer {
            Ok(cold) => return Ok(cold),
            Err(failure) if failure.exit() == Exit::Unreachable => print_stderr(failure.message()),
            Err(failure) if failure.has_code("running") => return Err(failure),
            Err(failure) => first_refusal = first_refusal.or(Some(failure)),
        }
    }
    Err(first_refusal.unwrap_or_else(|| {
        CommandError::new(Exit::Unreachable, "unreachable", "no member has answered").action(
            "add --peer HOST:PORT with the present address of a member; a lone founder needs a backup of the key",
        )
    }))
}

async fn send_cold_order(
    client: &mut PeerClient<'_>,
    file: &ColdKeyFile,
    board: &SecretKey,
    takeover: Takeover,
) -> Result<ColdAnswer, CommandError> {
    let known = cold_request(client, ColdMessage::Ask(file.key.public())).await?;
    let cold = known.cold;
    if cold.wanted.unwrap_or(cold.board) == board.public() {
        return Ok(known);
    }
    if known.is_needed && takeover == Takeover::UnlessNeeded {
        let message = "the other members cannot decide anything without your old board";
        return Err(CommandError::new(Exit::Failed, "needed", message)
            .action("restore its key from a backup file, or start a new network"));
    }
    if known.is_running && takeover == Takeover::UnlessRunning {
        return Err(CommandError::new(
            Exit::Failed,
            "running",
            "the cold key is right, but your old board still runs",
        )
        .action("if it is stolen, or is to lose its place all the same, add --force"));
    }
    let number = cold.number.saturating_add(1);
    let order = KeyReplacement::sign(Role::Board, number, [&file.key, board], &file.network.id());
    cold_request(client, ColdMessage::Order(Box::new(order))).await
}

async fn cold_request(
    client: &mut PeerClient<'_>,
    asked: ColdMessage,
) -> Result<ColdAnswer, CommandError> {
    client.send(&PeerMessage::Cold(asked));
    loop {
        if let PeerMessage::Cold(ColdMessage::Answer(answer)) = &*client.receive().await? {
            return answer.map_err(cold_failure);
        }
    }
}

fn cold_failure(why: ColdRefusal) -> CommandError {
    let by_hand = "ask a member for an invitation";
    match why {
        ColdRefusal::Unknown => {
            let message =
                "this is the cold key of no member: it was replaced, or its member was dropped";
            CommandError::new(Exit::Failed, "unknown_key", message)
                .action(format!("use your newest cold key, or {by_hand}"))
        }
        ColdRefusal::Used => {
            CommandError::new(Exit::Failed, "used", "the key of this node has been in use")
                .action("move the node's files away, or choose another place with --dir")
        }
        ColdRefusal::TooMany => cold_order_limit_failure().action(by_hand),
        ColdRefusal::Invalid | ColdRefusal::Later => CommandError::new(
            Exit::Later,
            "not_ready",
            "the members cannot take the order at the moment",
        )
        .action("give the same command again in a round"),
    }
}

//! `join --cold-key`: a member's owner gives its place to a new board.
//!
//! Nothing that the members answer ends up in the node's files. One that lies can only delay.

use hypernode_core::types::cold_key::{ColdAnswer, ColdMessage, ColdOrder, ColdRefusal, Role};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::message::Message;

use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::cli::input::cold_file::{ColdFile, too_many_orders};
use crate::cli::input::visitor::{Visitor, visit};
use crate::cli::text::output::note;

/// Has one of these members write the order for the board's key. Only with `force` if the old board runs.
pub fn ask(
    file: &ColdFile,
    hosts: &[HostPort],
    board: &SecretKey,
    force: bool,
) -> Result<ColdAnswer, Failure> {
    let mut refusal = None;
    for host in hosts {
        let talk = async |visitor: &mut Visitor<'_>| converse(visitor, file, board, force).await;
        match visit(file.network.id(), host, talk) {
            Ok(cold) => return Ok(cold),
            Err(failure) if failure.exit() == Exit::Unreachable => note(failure.message()),
            Err(failure) if failure.is("running") => return Err(failure),
            Err(failure) => refusal = refusal.or(Some(failure)),
        }
    }
    Err(refusal.unwrap_or_else(|| {
        Failure::new(Exit::Unreachable, "unreachable", "no member has answered").action(
            "add --peer HOST:PORT with the present address of a member that runs 0.2.0 or later; a lone founder needs a backup of the key",
        )
    }))
}

async fn converse(
    visitor: &mut Visitor<'_>,
    file: &ColdFile,
    board: &SecretKey,
    force: bool,
) -> Result<ColdAnswer, Failure> {
    let known = answer(visitor, ColdMessage::Ask(file.key.public())).await?;
    let cold = known.cold;
    if cold.wanted.unwrap_or(cold.board) == board.public() {
        return Ok(known);
    }
    if known.is_running && !force {
        return Err(Failure::new(
            Exit::Failed,
            "running",
            "the cold key is right, but your old board still runs",
        )
        .action("if it is stolen, or is to lose its place all the same, add --force"));
    }
    let number = cold.number.saturating_add(1);
    let order = ColdOrder::sign(Role::Board, number, [&file.key, board], &file.network.id());
    answer(visitor, ColdMessage::Order(Box::new(order))).await
}

async fn answer(visitor: &mut Visitor<'_>, asked: ColdMessage) -> Result<ColdAnswer, Failure> {
    visitor.send(&Message::Cold(asked));
    loop {
        if let Message::Cold(ColdMessage::Answer(answer)) = &*visitor.hear().await? {
            return answer.map_err(refused);
        }
    }
}

fn refused(why: ColdRefusal) -> Failure {
    let by_hand = "ask a member for an invitation";
    match why {
        ColdRefusal::Unknown => {
            let message =
                "this is the cold key of no member: it was replaced, or its member was dropped";
            Failure::new(Exit::Failed, "unknown_key", message)
                .action(format!("use your newest cold key, or {by_hand}"))
        }
        ColdRefusal::Used => {
            Failure::new(Exit::Failed, "used", "the key of this node has been in use")
                .action("move the node's files away, or choose another place with --dir")
        }
        ColdRefusal::TooMany => too_many_orders().action(by_hand),
        ColdRefusal::Invalid | ColdRefusal::Later => Failure::new(
            Exit::Later,
            "not_ready",
            "the members cannot take the order at the moment",
        )
        .action("give the same command again in a round"),
    }
}

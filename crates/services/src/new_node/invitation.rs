//! Asks the members of a network to admit the holder of an invitation.
//!
//! What comes from outside is believed only as far as the invitation proves it. The definition of
//! the network must have the id that the invitation names. The seal that it names is listed as a
//! checkpoint in our network file, so the node refuses every chain that does not contain it.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::invitation::Invitation;
use hypernode_cli_support::input::peer_client::{NO_ROUTE_ADVICE, PeerClient, with_peer};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::hash::hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::invitation::{JoinRequest, JoinVerdict};
use hypernode_core::types::key::{PublicKey, Verifier};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Listed, Network};

/// A member's verified answer to our request to join.
pub(super) struct JoinAnswer {
    /// The name under which the members see our request, and whether a member has it already.
    /// `None` if we are a member.
    pub name_and_is_taken: Option<(Name, bool)>,
    /// The network, with the invitation's seal listed as a checkpoint.
    pub network: Network,
}

/// Asks the members that the invitation names, one after the other, until one gives a good answer:
/// a single one may lie, or be behind.
pub(super) fn ask_members(
    invitation: &Invitation,
    applicant: PublicKey,
    name: Name,
) -> Result<JoinAnswer, CommandError> {
    let mut failures: Vec<CommandError> = Vec::new();
    for host in &invitation.endpoints {
        let answer = with_peer(invitation.network_id, host, async |client: &mut PeerClient<'_>| {
            request_join(client, invitation, applicant, name).await
        });
        match answer {
            Ok(answer) => return Ok(answer),
            Err(failure) => failures.push(failure),
        }
    }
    // A member's refusal is more useful to report than that another member is unreachable.
    let refusal = failures.iter().find(|failure| failure.exit() != Exit::Unreachable);
    if let Some(refusal) = refusal {
        return Err(refusal.clone());
    }
    let all: Vec<&str> = failures.iter().map(CommandError::message).collect();
    let action = if invitation.endpoints.iter().all(HostPort::is_private) {
        "this invitation works only in your friend's home network or VPN. If you are in it, ask whether the node runs; if not, ask for one \
         made with `hypernode invite --address`"
    } else if failures.iter().all(|failure| failure.advice() == Some(NO_ROUTE_ADVICE)) {
        NO_ROUTE_ADVICE
    } else {
        "ask your friend whether the node runs, whether these addresses are right, and whether its port is open; then give the same command again"
    };
    Err(CommandError::new(Exit::Unreachable, "unreachable", all.join("; ")).action(action))
}

/// Checks that the node knows the seal of the invitation, and only then asks to join: the
/// invitation works only once.
async fn request_join(
    client: &mut PeerClient<'_>,
    invitation: &Invitation,
    applicant: PublicKey,
    name: Name,
) -> Result<JoinAnswer, CommandError> {
    let seal = invitation.seal;
    let mut checkpoint = None;
    // Seal 0 is the genesis, which follows from the network file and need not be asked for.
    if let Some(after) = seal.index.checked_sub(1) {
        client.send(&PeerMessage::WantSeals { request: 1, after });
        let seals = loop {
            if let PeerMessage::Seals { seals, .. } = &*client.receive().await? {
                break seals.clone();
            }
        };
        let first = seals.first().map(|seal| seal.certificate.checkpoint);
        checkpoint = first.filter(|checkpoint| checkpoint.seal() == seal);
        if checkpoint.is_none() {
            let message = "the member shows another history than the one to which you were invited";
            return Err(invitation_failure("other_history", message));
        }
    }

    let id = invitation.network_id;
    let verifier = Verifier::default();
    let key = invitation.one_time_key();
    let request = JoinRequest::sign(&key, invitation.voucher, applicant, name, &id, &verifier);
    client.send(&PeerMessage::Join(Box::new(request)));

    let mut recoveries = String::new();
    let (verdict, definition) = loop {
        let message = client.receive().await?;
        if let PeerMessage::Recoveries(text) = &*message {
            recoveries.clone_from(text);
        }
        if let PeerMessage::Joined { verdict, definition } = &*message {
            break (*verdict, definition.clone());
        }
    };

    let name_and_is_taken = interpret_verdict(verdict)?;
    Ok(JoinAnswer {
        name_and_is_taken,
        network: build_invited_network(invitation, &definition, checkpoint, &recoveries)?,
    })
}

/// Builds the network from a definition that must match the invitation's id. The invitation's seal
/// is listed after the recovery checkpoints. The blocks below that seal refer to those checkpoints,
/// so the node cannot sync past a forged one.
fn build_invited_network(
    invitation: &Invitation,
    definition: &[u8],
    checkpoint: Option<Checkpoint>,
    recoveries: &str,
) -> Result<Network, CommandError> {
    if hash("network", &[definition]) != invitation.network_id {
        return Err(other_network());
    }
    let bare =
        Network::from_definition(definition).map_err(|error| other_network().with_cause(&error))?;
    let mut network = Network::parse(&format!("{}\n{recoveries}", bare.to_toml()))
        .map_err(|error| other_network().with_cause(&error))?;
    if network.id() != bare.id() {
        return Err(other_network());
    }

    let last_listed = network.checkpoints.last().map(|listed| listed.checkpoint);
    if last_listed != checkpoint {
        if last_listed.is_some_and(|listed| listed.index >= invitation.seal.index) {
            let message =
                "since this invitation was made, the network has gone on without some members";
            return Err(invitation_failure("other_history", message));
        }
        network.checkpoints.extend(checkpoint.map(Listed::new));
    }
    // Read again as the node will read it, which checks the listed seal, too.
    Network::parse(&network.to_toml()).map_err(|error| other_network().with_cause(&error))
}

fn other_network() -> CommandError {
    invitation_failure("other_network", "the member describes another network")
}

fn invitation_failure(code: &'static str, message: &str) -> CommandError {
    CommandError::new(Exit::Failed, code, message).action("ask your friend for a new invitation")
}

/// The name under which our request stands, and whether a member has it already. `None` if we are a
/// member.
fn interpret_verdict(verdict: JoinVerdict) -> Result<Option<(Name, bool)>, CommandError> {
    let exit = if matches!(verdict, JoinVerdict::Full) { Exit::Later } else { Exit::Failed };
    let (code, why, action) = match verdict {
        JoinVerdict::Stands { name, is_taken } => return Ok(Some((name, is_taken))),
        JoinVerdict::Member => return Ok(None),
        JoinVerdict::Used => (
            "used",
            "somebody else has used this invitation, or a member has withdrawn it",
            "ask your friend for a new one",
        ),
        JoinVerdict::Expired => {
            ("expired", "this invitation is too old", "ask your friend for a new one")
        }
        JoinVerdict::NotInvited => (
            "not_invited",
            "the members do not know who has made this invitation",
            "ask a member for a new one",
        ),
        JoinVerdict::Full => (
            "full",
            "too many people want to join at the moment",
            "ask your friend to look at `hypernode members`, and try again later",
        ),
    };
    Err(CommandError::new(exit, code, why).action(action))
}

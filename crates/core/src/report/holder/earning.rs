//! Says why a registered node earns nothing for its owner, and whether a new key is the way out.
//! `node/signing/earning.rs` decides when the node holds its heartbeats back.

use super::{HolderInputs, HolderStatus, QuorumState, Stage, Warning};
use crate::report::held_back::is_held_back;
use crate::types::checkpoint::Registered;

impl HolderInputs<'_> {
    /// Adds to the answers what keeps the node from earning under `entry`, its registration.
    pub(super) fn explain_earnings(&self, answers: &mut HolderStatus, entry: Option<&Registered>) {
        if !self.network.has_strict_shares() {
            return;
        }
        let Some(entry) = entry else { return };

        let registration = &mut answers.registration;
        let is_refused = (self.is_refused)(entry);
        if is_refused {
            let next = "It sends no heartbeats, because they would earn for another address.";
            "Registered for another address".clone_into(&mut registration.title);
            registration.next = Some(next.to_owned());
            registration.next_at = None;
        } else if is_held_back(self.status) {
            if registration.stage == Stage::Active {
                let next =
                    "It signs nothing at present, and so earns nothing. Its health says why.";
                registration.next = Some(next.to_owned());
                registration.next_at = None;
            }
        } else if self.seals_until_vote.is_some() {
            let next = "It earns again once it may vote. Its health says when.";
            registration.next = Some(next.to_owned());
            registration.next_at = None;
        } else if self.are_heartbeats_lost {
            registration.next = None;
            registration.next_at = None;
            answers.warnings.push(warning(
                "not_heard",
                "This node has earned nothing lately: its heartbeats came too late, or not at all.",
                "If that lasts, check its internet connection and its clock.",
            ));
        }
        advise_on_other_address(answers, is_refused);
    }

    pub(super) fn why_no_earnings(&self, answers: &HolderStatus) -> Option<&'static str> {
        let registration = &answers.registration;
        if answers.has_warning("owner_differs") || answers.has_warning("reward_differs") {
            return Some("another address than you gave gets the rewards");
        }
        if registration.cause.as_deref() == Some("registry_full") {
            return Some("it waits for a place");
        }

        Some(match registration.stage {
            Stage::NotSent | Stage::Refused => "it is not registered",
            Stage::Ended => "its registration has ended",
            Stage::Seen => "its registration does not count yet",
            Stage::Counted | Stage::Active if self.seals_until_vote.is_some() => {
                "it may not vote yet"
            }
            Stage::Counted => "it waits for a seal with its heartbeat",
            Stage::Active if is_held_back(self.status) => "it signs nothing",
            Stage::Active if answers.has_warning("not_heard") => "its heartbeats do not arrive",
            Stage::Active if answers.quorum.state == QuorumState::Stalled => "seals have stopped",
            Stage::Active | Stage::Ending | Stage::Founder | Stage::Unknown => return None,
        })
    }
}

/// Says what to do about a registration with another owner or reward address than the given one.
/// `is_refused` says that the node refuses to work for that registration.
fn advise_on_other_address(answers: &mut HolderStatus, is_refused: bool) {
    let advice = if is_refused {
        "The node does not work for that address. If it is yours, correct the addresses that you \
         gave. If you have mistyped it, choose a new reward address on the node's page."
    } else {
        "If that registration is yours, correct the addresses that you gave, or end it and \
         register again."
    };
    let mut action = advice.to_owned();

    // A new key would take this node's vote away, so we advise one only if seals can spare it.
    let is_vote_needed = answers.registration.voting && answers.quorum.state != QuorumState::Safe;
    if is_vote_needed {
        action += " If not, keep the node and its key for now, since seals need its vote.";
    }

    let mut has_other_address = false;
    for warning in &mut answers.warnings {
        if matches!(warning.code.as_str(), "owner_differs" | "reward_differs") {
            warning.action.clone_from(&action);
            has_other_address = true;
        }
    }

    if has_other_address && !is_vote_needed {
        answers.warnings.push(warning(
            "new_key",
            "If somebody has copied your registration, this node needs a new key.",
            "Get one on its page, or make a new node, and register the new address.",
        ));
    }
}

fn warning(code: &str, message: &str, action: &str) -> Warning {
    Warning { code: code.to_owned(), message: message.to_owned(), action: action.to_owned() }
}

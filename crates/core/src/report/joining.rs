//! What a newcomer is told about its admission.

use super::facts::Facts;
use super::health::{Health, Reason};
use crate::contract::status::{Standing, Status};
use crate::friends::admission::{AdmissionProgress, join_names};
use crate::types::clock::Timestamp;
use crate::types::message::join::JoinStage;

const ASK_AGAIN: &str = "ask a member for a new invitation, and run `hypernode join` with it";
/// The short hint for an observer, used while another reason says how far its admission has come.
pub(crate) const NO_MEMBER: &str = "this node is no member, and signs nothing";

/// Whether the node wants to join, and is not admitted yet.
pub(crate) fn is_waiting(facts: &Facts) -> bool {
    let is_out =
        facts.admission.as_ref().is_some_and(|admission| admission.stage != JoinStage::Admitted);
    is_out && check(facts).is_some()
}

/// Describes how far this node's admission has come. `None` if it may be an observer on purpose, or
/// if it has been dropped and has not asked again.
pub(crate) fn check(facts: &Facts) -> Option<Reason> {
    let status = &facts.status;
    let admission = facts.admission.as_ref()?;
    let is_refused = status.sync.refused;
    let is_former = status.standing == Some(Standing::Former);
    let votes = admission.votes_in_words();
    let name = admission.name.map_or("NAME".to_owned(), |name| name.to_string());

    let (code, text) = match admission.stage {
        JoinStage::Unknown | JoinStage::NotAsked if is_former => return None,
        JoinStage::NotAsked if !is_refused => return None,
        JoinStage::Unknown => ("join_unknown", admission_unknown_text(status)),
        JoinStage::NotAsked => (
            "join_not_asked",
            format!(
                "the members have no request of this node, and none has voted for it: {ASK_AGAIN}. After `join --cold-key` they vote by themselves"
            ),
        ),
        JoinStage::Expired => (
            "join_expired",
            format!(
                "your invitation has expired before the members decided, or the member who made it has left: {ASK_AGAIN}"
            ),
        ),
        JoinStage::Waiting => (
            "join_waiting",
            format!(
                "you have asked to join: {votes}. A member says yes with `hypernode members admit {name}`"
            ),
        ),
        JoinStage::Declined if admission.revoked => (
            "join_declined",
            format!(
                "{} has declined your request and revoked the invitation: switch this node off, or {ASK_AGAIN}",
                join_names(&admission.no)
            ),
        ),
        JoinStage::Declined => (
            "join_declined",
            format!(
                "your request is declined: {votes}. Too few voters are left to admit you: talk to them, or switch this node off. \
                 Who said no can still run `hypernode members admit {name} KEY`, with the key from your `hypernode key show`"
            ),
        ),
        JoinStage::Accepted => ("join_accepted", accepted_text(admission, status.time)),
        JoinStage::Admitted => (
            "join_admitted",
            "you are in: the node takes part as soon as it has fetched the blocks".to_owned(),
        ),
    };

    let reason = Reason::new(code, text);
    // On a network that anybody may read, a node that is no member still does the work of an
    // observer.
    Some(if is_refused { reason } else { reason.with_health(Health::Healthy) })
}

fn admission_unknown_text(status: &Status) -> String {
    let why = match status.peers.dialled + status.peers.accepted {
        0 => "no member is connected",
        _ => "no member has answered",
    };
    format!(
        "it is unknown whether the members will admit this node: {why}; `hypernode members` on one of their nodes shows it"
    )
}

fn accepted_text(admission: &AdmissionProgress, now: Timestamp) -> String {
    let yes = join_names(&admission.yes);
    match admission.expected_time_in_words(now) {
        Some(time) => format!("{yes} said yes, you are in {time}"),
        None => format!(
            "{yes} said yes, but no seal can admit you at present: `hypernode status` on a member's node says why"
        ),
    }
}

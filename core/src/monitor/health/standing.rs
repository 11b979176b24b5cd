//! What an owner is told when the node has lost its place among the members.

use super::Reason;
use crate::contract::status::{Standing, Status};

/// Why a node that was a member is not one any more.
pub(crate) fn lost_membership(status: &Status) -> Option<Reason> {
    let (what, way_back) = match status.ledger {
        Some(_) => (
            "this node has lost its registration",
            "`hypernode registry explain` shows what the ledger says, and `hypernode members` whether it was voided",
        ),
        None => (
            "the members have dropped this node, or given its place to another key",
            "to come back, ask them to admit it again",
        ),
    };
    let (code, text) = match status.standing? {
        Standing::Observer | Standing::Member => return None,
        Standing::StillNeeded => (
            "still_needed",
            format!(
                "{what}, but its vote is still needed for seals: keep it running until `status` says that it is no member"
            ),
        ),
        Standing::Former => (
            "dropped",
            format!(
                "{what}: it is no member any more, signs nothing, and may be switched off; {way_back}"
            ),
        ),
    };
    Some(Reason::new(code, text))
}

/// Whether the node was a member of a private network, and is refused blocks now.
pub(super) fn is_dropped_and_refused(status: &Status) -> bool {
    status.standing.is_some_and(|it| it.is_dropped_and_refused(status.sync.refused))
}

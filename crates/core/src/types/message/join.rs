//! How a newcomer learns where its request to join stands (`docs/protocol/05-registry.md`).
//!
//! Votes are in blocks, and a private network sends a newcomer none. So it asks the members, and
//! they tell it of every change.

use serde::{Deserialize, Serialize};

use crate::types::address::Address;
use crate::types::clock::Timestamp;
use crate::types::key::PublicKey;
use crate::types::name::Name;

/// The most members that one list of a report names.
pub(crate) const MEMBERS_PER_LIST_MAX: usize = 16;

/// A message about a request to join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinMessage {
    /// The sender subscribes to reports on the admission of its own key.
    Ask,
    /// A member answers `Ask`.
    Report(JoinReport),
    /// A member tells another that its operator has declined the request that was made with this
    /// invitation.
    Declined { invitation: PublicKey },
}

/// What a member knows of the admission of one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinReport {
    pub stage: JoinStage,
    /// The name under which the applicant is to be admitted.
    pub name: Option<Name>,
    /// The voters who are for the admission.
    pub yes: Vec<Address>,
    /// The voters who have declined the request. After a revocation it is the member who had
    /// invited.
    pub no: Vec<Address>,
    /// The voters who have said nothing, while their votes are needed.
    pub waits_for: Vec<Address>,
    /// How many more voters must say yes, at least.
    pub needed: u16,
    /// Whether the member who had invited has revoked the invitation.
    pub is_revoked: bool,
    /// When the seal that admits the key is expected. `None` while votes are missing, or no seal
    /// can come.
    pub expected: Option<Timestamp>,
}

/// How far an admission is. Where members disagree, a newcomer believes the one that reports the
/// later variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JoinStage {
    /// No member has answered.
    Unknown,
    /// There is neither a request nor a vote.
    NotAsked,
    /// The request was not decided in time, or the member who had invited has left.
    Expired,
    /// More votes are needed.
    Waiting,
    /// The invitation is revoked, or so many voters have said no that the others are too few.
    Declined,
    /// There are enough votes, and a seal has yet to carry them out.
    Accepted,
    /// A seal has registered the key.
    Admitted,
}

impl JoinMessage {
    /// Whether no list in the message is longer than it may be.
    pub(super) fn is_within_limits(&self) -> bool {
        match self {
            JoinMessage::Ask | JoinMessage::Declined { .. } => true,
            JoinMessage::Report(JoinReport { yes, no, waits_for, .. }) => {
                [yes, no, waits_for].iter().all(|list| list.len() <= MEMBERS_PER_LIST_MAX)
            }
        }
    }
}

impl JoinReport {
    pub(crate) fn with_stage(stage: JoinStage) -> JoinReport {
        JoinReport {
            stage,
            name: None,
            yes: Vec::new(),
            no: Vec::new(),
            waits_for: Vec::new(),
            needed: 0,
            is_revoked: false,
            expected: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::message::{FRAME_HEAD, PeerMessage};

    #[test]
    fn report_that_names_too_many_members_is_refused() {
        let is_read = |count| {
            let no = vec![Address([7; 25]); count];
            let report = JoinReport { no, ..JoinReport::with_stage(JoinStage::Declined) };
            let frame = PeerMessage::JoinProgress(JoinMessage::Report(report)).to_frame();
            PeerMessage::from_body(frame[0], &frame[FRAME_HEAD..]).is_ok()
        };
        assert!(is_read(MEMBERS_PER_LIST_MAX));
        assert!(!is_read(MEMBERS_PER_LIST_MAX + 1));
    }
}

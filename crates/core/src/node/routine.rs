//! Lets the node skip `settle` after a routine frame. In a large network most frames are routine.
//!
//! Such a frame is answered or passed on by its handler. It can leave work for another part in only
//! two ways, and both are cheap to check: it changes the fingerprint, or it sets a time for later.
//! Before you add a kind of frame, make sure that all its effects show in one of them.

use super::Node;
use crate::contract::event::Input;
use crate::types::clock::{Monotonic, Now};
use crate::types::message::PeerMessage;
use crate::types::message::compact::CompactMessage;
use crate::types::message::inquiry::InquiryMessage;
use crate::types::watch::WatchMessage;

impl Node {
    pub(super) fn is_routine(&self, input: &Input) -> bool {
        let Input::Received { message, .. } = input else { return false };
        match &**message {
            PeerMessage::Ping { .. }
            | PeerMessage::Pong { .. }
            | PeerMessage::Have(_)
            | PeerMessage::Want(_)
            | PeerMessage::Compact(CompactMessage::Have(..))
            | PeerMessage::Inquiry(InquiryMessage::Ask(_))
            | PeerMessage::Preferences(_)
            | PeerMessage::LineVerdicts(_)
            | PeerMessage::BoardName(_)
            | PeerMessage::StartingOver => true,
            PeerMessage::Watch(message) => match &**message {
                WatchMessage::Search { .. } | WatchMessage::Entrust(_) => true,
                WatchMessage::LifeSign(sign) => self.availability.presence().is_repetition(sign),
                WatchMessage::Told(_) => false,
            },
            PeerMessage::NewBlock { header, .. } => self.replica.blocks.is_offer_for_later(header),
            PeerMessage::Space(message) => message.is_fresh_read(),
            // A vote of our own key concerns double-sign protection, too.
            PeerMessage::Vote(_) | PeerMessage::Proposal(_) => {
                message.votes().iter().all(|vote| vote.voter != self.replica.key.public())
            }
            _ => false,
        }
    }

    /// When the work that routine inputs leave behind is due.
    pub(super) fn deferred_work_due(&self) -> Monotonic {
        let voting = self.signing.consensus().due();
        self.replica.blocks.relay_due().map_or(voting, |relay| relay.min(voting))
    }

    /// A value that changes if a routine input has left work for `settle`, apart from the work that
    /// `deferred_work_due` reports.
    pub(super) fn routine_fingerprint(&self, now: Now) -> impl PartialEq + use<> {
        (
            self.replica.peers.change_marker(now),
            *self.signing.sign_state(),
            self.records.reads().due(),
            self.availability.presence().due(&self.replica.peers),
            self.work.added_count(),
        )
    }
}

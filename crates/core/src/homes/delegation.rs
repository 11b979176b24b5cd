//! Lets a coin's readers send the alerts that a board cannot send itself (`docs/protocol.md` §15).
//!
//! A holder may give a mail address as the contact, but a holder's board has no mail account. The
//! readers tell that holder when the board vanishes (`watchers.rs`). Without this file, nobody could
//! tell of a notice, or of the end of the registration.
//!
//! The readers could send each notice to all whom they watch. But then they would have to agree on
//! who has been told, for days and through changes of their list. The board knows that already. So
//! it asks one reader at a time, stays connected, and learns at once whether the alert has gone.
//!
//! A request lasts only a minute, so the board can safely ask the next reader afterwards. The board
//! may miss the answer. So the readers also tell each other what they have sent, and any of them
//! answers a second request without sending again.
//!
//! `asking.rs` is the side of the board, and `serving.rs` that of the reader.

mod asking;
mod former_members;
mod serving;

use super::alert_limits::SEND_MS_MAX;
use super::watchers::Watchers;
use crate::contract::event_context::EventContext;
use crate::contract::tables::DbView;
use crate::p2p::peers::{Peer, Peers};
use crate::types::key::PublicKey;
use crate::types::message::delegation::{DelegationCall, DelegationMessage};
pub use asking::{Asking, Outcome};
pub use serving::Serving;

/// A reader begins to send an alert within this time after the request, or not at all.
const START_MS_MAX: u64 = 60_000;
/// After this time, a reader that has not answered is not sending the alert any more.
const ANSWER_MS_MAX: u64 = START_MS_MAX + SEND_MS_MAX + 15_000;

/// The alerts that we have delegated, and those that others have delegated to us.
pub struct Delegation {
    pub asking: Asking,
    pub serving: Serving,
}

impl Delegation {
    pub(crate) fn open(own_key: PublicKey, db: &dyn DbView) -> Delegation {
        Delegation { asking: Asking::new(own_key), serving: Serving::open(db) }
    }

    /// Takes the request of our client.
    pub(crate) fn call(
        &mut self,
        ctx: &mut EventContext,
        call: &DelegationCall,
        watchers: &mut Watchers,
        peers: &Peers,
    ) {
        for id in &call.sent {
            self.serving.record_sent(ctx, *id, watchers, peers);
        }
        self.asking.set_wanted(ctx.now.mono, &call.wanted, &watchers.own_readers());
    }

    /// Handles a message of a board or a reader. The peer need not be a member any more.
    pub(crate) fn on_message(
        &mut self,
        ctx: &mut EventContext,
        peer: &Peer,
        message: &DelegationMessage,
        watchers: &Watchers,
    ) {
        let Some(sender) = peer.key else { return };

        match message {
            DelegationMessage::Request(alert) => {
                self.serving.on_request(ctx, peer, alert, watchers)
            }
            DelegationMessage::Sent(id) if watchers.is_reader(&sender) => {
                self.asking.on_sent(id);
                self.serving.remember_sent(*id);
            }
            DelegationMessage::Sent(_) => {}
            DelegationMessage::Declined(id) => self.asking.on_declined(ctx.now.mono, id, &sender),
        }
    }
}

#[cfg(test)]
mod tests;

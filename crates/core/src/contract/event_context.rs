//! The context of an event: what all state machines of the node share while it is handled. That is
//! the time, the database with what was written so far, the outputs so far, and how many signatures
//! may still be verified.

use super::event::{Outbox, PeerId};
use super::tables::Overlay;
use crate::types::clock::Now;
use crate::types::key::{SecretKey, Verifier};
use crate::types::network::Network;

/// The state machines of the node read and write this during one event. It is passed to them as
/// `ctx`.
pub struct EventContext<'a> {
    /// The time of the event; it stands still until the event is done.
    pub now: Now,
    /// Reads see what was written before in the same event. It is on disk only after the event
    /// (`Output::Persist`).
    pub db: Overlay<'a>,
    /// The outputs that the driver will carry out after the event.
    pub out: Outbox,
    /// How many signatures may still be verified.
    pub budget: SignatureBudget,
}

impl EventContext<'_> {
    /// Runs `work` as if the clocks showed `now`.
    pub(crate) fn at_time<T>(&mut self, now: Now, work: impl FnOnce(&mut Self) -> T) -> T {
        let actual_now = std::mem::replace(&mut self.now, now);
        let result = work(self);
        self.now = actual_now;
        result
    }
}

/// Our secret key, our network, and the verifier of signatures.
pub type Identity<'a> = (&'a SecretKey, &'a Network, &'a Verifier);

/// Signatures that one event verifies at most (`docs/protocol.md` §11). Verifying them takes a
/// small board about 3 ms.
pub(crate) const SIGNATURES_PER_EVENT_MAX: usize = 64;

/// How many signatures the event may still verify.
///
/// Everything that verifies what peers have sent takes from this one budget, in the order of
/// [`SignatureConsumer`], and leaves what it could not verify for the next event, which follows at
/// once. Each leaves a few signatures to those after it: whoever floods us with messages slows
/// votes down, and does not stop them.
#[derive(Debug, Default)]
pub struct SignatureBudget {
    spent: usize,
    /// The peers whose certificates have proven invalid, each with the signatures that this took.
    wasted: Vec<(PeerId, usize)>,
}

/// The parts of the node that verify signatures, in the order of their turns in an event. The
/// number says how many signatures a part leaves to all those after it together.
#[derive(Debug, Clone, Copy)]
pub enum SignatureConsumer {
    /// Double-sign protection: signatures of our own key in what a peer has sent.
    DoubleSign = 48,
    /// The mempool, which verifies incoming messages.
    Messages = 20,
    /// Sync, which verifies the headers that it has fetched.
    Headers = 16,
    /// The verification of seal certificates fetched from peers.
    Certificates = 12,
    /// Blocks announced before their slot has begun by our clock.
    EarlyBlocks = 8,
    /// Bodies of blocks that join the best chain. At least four signatures are left for them: a
    /// message with evidence has three.
    Bodies = 4,
    /// Votes, proposals and prepare quorums.
    Votes = 0,
}

impl SignatureBudget {
    /// How many signatures this consumer may verify now.
    pub fn left_for(&self, consumer: SignatureConsumer) -> usize {
        SIGNATURES_PER_EVENT_MAX.saturating_sub(self.spent).saturating_sub(consumer as usize)
    }

    /// Deducts `count` verified signatures from the budget.
    pub fn spend(&mut self, count: usize) {
        self.spent = self.spent.saturating_add(count);
    }

    /// How many signatures the event has verified so far.
    pub(crate) fn spent(&self) -> usize {
        self.spent
    }

    /// Notes that a peer's certificate has proven invalid after `count` signatures, of which
    /// earlier events may have verified some. The peer is charged for them.
    pub(crate) fn note_wasted(&mut self, peer: PeerId, count: usize) {
        self.wasted.push((peer, count));
    }

    pub(crate) fn take_wasted(&mut self) -> Vec<(PeerId, usize)> {
        std::mem::take(&mut self.wasted)
    }
}

//! How the peers pass things on. This follows `docs/protocol/`, and decides how many duplicates the
//! node gets. Times are shares of the slot, so that short slots change no count.

use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Vote;
use serde::Deserialize;

/// The node dials half of its peers, and the other half dials the node.
pub const PEERS: u64 = 16;
/// A board behind a closed port has this many peers, and takes an equal part of its data from each.
pub const PEERS_OF_CLOSED_BOARD: u64 = 4;
/// With nine of ten ports closed, an open one has this many such boards as further peers. Together
/// they take as much from it as nine whole boards would.
pub const CLOSED_PEERS: u64 = 9 * PEERS_OF_CLOSED_BOARD;
const HOUR_MS: u64 = 3_600_000;
const READERS: u64 = 3;
pub const IDS_PER_WANT_MAX: usize = 32;
/// The one of two peers whose turn it is pings so long before the other would.
pub const PING_LEAD_MS: u64 = 1_000;
/// To how many of its peers a member forwards a vote.
const VOTE_FANOUT: u64 = 3;

/// How often a peer asks one of its peers for votes during a step.
const REQUESTS_PER_STEP: u64 = 16;

/// How often boards visit a reader, on a network with rounds of an hour.
#[derive(Clone, Copy, Deserialize)]
pub struct VisitPace {
    /// The mean time between two visits of one board.
    pause_ms: u64,
    /// A board renews its request to its watchers with the first visit after this time.
    renewal_ms: u64,
}

impl VisitPace {
    /// The time between two visits of any boards.
    pub fn interval_ms(self, members: usize) -> u64 {
        self.pause_ms / members as u64
    }

    pub fn visits_per_renewal(self) -> u64 {
        self.renewal_ms.div_ceil(self.pause_ms)
    }

    /// In one visit of a round, a board takes a changed registry from one of the readers.
    pub fn visits_per_registry(self) -> u64 {
        (READERS * HOUR_MS).div_ceil(self.pause_ms)
    }
}

/// The frames in which one peer passes new votes of others on to the node. It forwards only those
/// of its own peers.
pub fn forward_votes(votes: &[Vote], voters: u64, rng: &mut Rng) -> Vec<PeerMessage> {
    votes
        .iter()
        .filter(|_| rng.below(voters) < VOTE_FANOUT)
        .copied()
        .map(PeerMessage::Vote)
        .collect()
}

/// Whether a peer lacks a vote when it asks.
pub fn misses_vote(rng: &mut Rng) -> bool {
    rng.one_in(2)
}

/// Whether a peer turns to the node when it asks one of its `peers` for votes, a message or a seal.
pub fn asks_node(peers: u64, rng: &mut Rng) -> bool {
    rng.one_in(peers)
}

/// The time between a peer's requests for votes.
pub fn request_interval_ms(base_ms: u64) -> u64 {
    step_ms(base_ms).div_ceil(REQUESTS_PER_STEP)
}

/// How long the votes of one step take to arrive.
pub fn step_ms(base_ms: u64) -> u64 {
    base_ms / 2
}

/// How often a peer announces its new messages.
pub fn announce_interval_ms(slot_ms: u64) -> u64 {
    (slot_ms / 100).clamp(20, 1_000)
}

/// When a peer has a new block. Half of the peers have it before the node.
pub fn block_delay_ms(slot_ms: u64, rng: &mut Rng) -> u64 {
    if rng.one_in(2) { 0 } else { slot_ms / 20 }
}

/// Whether a peer that gets a block after the node asks the node for it. Half of all peers do get it
/// later, and each of them asks one of its `peers`.
pub fn asks_node_for_block(peers: u64, rng: &mut Rng) -> bool {
    rng.one_in(peers / 2)
}

pub fn ping_interval_ms(slot_ms: u64) -> u64 {
    (slot_ms / 2).clamp(5_000, 20_000)
}

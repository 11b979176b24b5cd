//! How the peers pass things on. This follows `docs/protocol/`, and decides how many duplicates the
//! node gets. Times are shares of the slot, so that short slots change no count.

use hypernode_core::types::message::Message;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Vote;

/// The node dials half of its peers, and the other half dials the node.
pub const PEERS: u64 = 16;
/// To how many of its peers a member forwards a vote.
const VOTE_FANOUT: u64 = 3;

/// How often a peer asks one of its peers for votes during a step.
const REQUESTS_PER_STEP: u64 = 16;

/// The frames in which one peer passes new votes of others on to the node. It forwards only those
/// of its own peers.
pub fn forward_votes(votes: &[Vote], voters: u64, rng: &mut Rng) -> Vec<Message> {
    votes.iter().filter(|_| rng.below(voters) < VOTE_FANOUT).copied().map(Message::Vote).collect()
}

/// Whether a peer lacks a vote when it asks.
pub fn misses_vote(rng: &mut Rng) -> bool {
    rng.one_in(2)
}

/// Whether a peer asks the node for votes, when it asks one of its peers.
pub fn asks_node(rng: &mut Rng) -> bool {
    rng.one_in(PEERS)
}

/// The time between a peer's requests for votes.
pub fn request_interval_ms(base_ms: u64) -> u64 {
    step_ms(base_ms).div_ceil(REQUESTS_PER_STEP)
}

/// How long the votes of one step take to arrive.
pub fn step_ms(base_ms: u64) -> u64 {
    base_ms / 2
}

/// How often a peer announces the new messages that the node has not announced to it.
pub fn announce_interval_ms(slot_ms: u64) -> u64 {
    (slot_ms / 100).clamp(20, 1_000)
}

/// Whether the node is a peer's first source of a message. Each node fetches a message once, so on
/// average each serves it once.
pub fn pulls_from_node(rng: &mut Rng) -> bool {
    rng.one_in(PEERS)
}

/// When a peer has a new block. Half of the peers have it before the node.
pub fn block_delay_ms(slot_ms: u64, rng: &mut Rng) -> u64 {
    if rng.one_in(2) { 0 } else { slot_ms / 20 }
}

/// Whether a peer that gets a block after the node asks the node for it. On average one does.
pub fn asks_node_for_block(rng: &mut Rng) -> bool {
    rng.one_in(PEERS / 2)
}

pub fn ping_interval_ms(slot_ms: u64) -> u64 {
    (slot_ms / 2).clamp(5_000, 20_000)
}

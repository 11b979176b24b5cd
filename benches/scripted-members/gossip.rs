//! How the peers pass things on. This follows release 0.5.0, and decides how many duplicates the
//! node gets. Times are shares of the slot, so that short slots change no count.

use hypernode_core::types::message::Message;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Vote;

/// The node dials half of its peers, and the other half dials the node.
pub const PEERS: u64 = 16;
/// To how many of its peers a member forwards a vote.
const VOTE_FANOUT: u64 = 3;

/// The frames in which one peer passes these new votes of others on to the node.
pub fn forward_votes(votes: &[Vote], rng: &mut Rng) -> Vec<Message> {
    votes.iter().filter(|_| rng.below(PEERS) < VOTE_FANOUT).copied().map(Message::Vote).collect()
}

/// Whether gossip leaves a peer without a vote, which it then asks for.
pub fn misses_vote(rng: &mut Rng) -> bool {
    (0..PEERS).all(|_| rng.below(PEERS) >= VOTE_FANOUT)
}

/// Whether a peer asks the node for votes, when it asks one of its peers.
pub fn asks_node(rng: &mut Rng) -> bool {
    rng.one_in(PEERS)
}

/// When a peer first asks for missing votes, after its own vote. Each further wait is twice as long.
pub fn first_request_ms(base_ms: u64) -> u64 {
    base_ms.div_ceil(32)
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

/// When a peer has a new block. Half of the peers have it before the node. A peer then announces
/// it with all ids, or only sends its tip if the node has shown that it has the block.
pub fn block_delay_ms(slot_ms: u64, rng: &mut Rng) -> u64 {
    if rng.one_in(2) { 0 } else { slot_ms / 20 }
}

pub fn ping_interval_ms(slot_ms: u64) -> u64 {
    (slot_ms / 2).clamp(5_000, 20_000)
}

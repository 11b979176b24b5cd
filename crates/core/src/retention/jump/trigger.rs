//! When a node jumps: it is far behind, or the blocks that it lacks are pruned.
//!
//! Peers can claim anything here. That only begins an attempt, and nothing changes before seals
//! have proven it.

use crate::blocks::chain::Chain;
use crate::contract::pruned;
use crate::p2p::peers::{Peer, Peers};
use crate::types::clock::{Monotonic, SealIndex};

/// A node that is more than this many seals behind jumps, unless it is an archive node.
const SEALS_BEHIND_BEFORE_JUMP: u64 = 1_000;
/// How long a jump waits for more peers to connect, so that the first does not decide alone.
const WAIT_FOR_MORE_PEERS_MS: u64 = 2_000;
/// If a peer may still have the missing blocks, a jump waits this many times `answer_ms`.
const TIMEOUTS_BEFORE_JUMP: u64 = 3;

/// Why a node jumps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JumpCause {
    FarBehind,
    Pruned,
}

/// Tracks since when each reason to jump has held.
#[derive(Default)]
pub(crate) struct JumpTrigger {
    far_behind_since: Option<Monotonic>,
    /// Since when a peer has pruned blocks that we lack, and the index of our adopted seal then.
    needed_blocks_pruned_since: Option<(Monotonic, SealIndex)>,
    /// The inputs of the last evaluation that found no reason to jump: `Peers::changes`, the index
    /// of our seal, and `avoids_jumps`.
    idle_with: Option<(u64, SealIndex, bool)>,
}

impl JumpCause {
    /// The lowest seal index that is worth a jump from the seal `adopted`.
    pub(crate) fn min_target_seal_index(self, adopted: SealIndex) -> SealIndex {
        match self {
            JumpCause::FarBehind => adopted + SEALS_BEHIND_BEFORE_JUMP + 1,
            JumpCause::Pruned => adopted + 1,
        }
    }

    /// Whether a peer's tip is far enough beyond the seal `adopted`.
    fn is_worth_a_jump_to(self, peer: &Peer, adopted: SealIndex) -> bool {
        peer.tip.is_some_and(|tip| tip.seal.index >= self.min_target_seal_index(adopted))
    }
}

impl JumpTrigger {
    /// Returns the present reason to jump, if any, and the earliest time to start.
    pub(crate) fn evaluate(
        &mut self,
        now: Monotonic,
        chain: &Chain,
        peers: &Peers,
        avoids_jumps: bool,
        answer_ms: u64,
    ) -> Option<(JumpCause, Monotonic)> {
        let sealed = chain.seals().adopted();
        // If there was no reason to jump and nothing has changed, there is still none.
        let inputs = Some((peers.changes(), sealed.index, avoids_jumps));
        if self.idle_with == inputs {
            return None;
        }

        let is_far = !avoids_jumps
            && peers.ready().any(|peer| {
                peer.has_blocks_from.is_some()
                    && JumpCause::FarBehind.is_worth_a_jump_to(peer, sealed.index)
            });
        if !is_far {
            self.far_behind_since = None;
        } else if self.far_behind_since.is_none() {
            self.far_behind_since = Some(now);
        }

        // Whether the peers that are ahead of us have the blocks that we lack.
        let mut is_pruned_somewhere = false;
        let mut is_held_somewhere = false;
        for peer in peers.ready() {
            if !JumpCause::Pruned.is_worth_a_jump_to(peer, sealed.index) {
                continue;
            }
            if let Some(floor) = peer.has_blocks_from
                && pruned::may_lack_block(floor, sealed.height)
            {
                is_pruned_somewhere = true;
            } else {
                is_held_somewhere = true;
            }
        }

        // The wait begins again with each seal that we adopt, since somebody still sends us blocks.
        if !is_pruned_somewhere {
            self.needed_blocks_pruned_since = None;
        } else if self.needed_blocks_pruned_since.is_none_or(|(_, index)| index != sealed.index) {
            self.needed_blocks_pruned_since = Some((now, sealed.index));
        }

        let far = self
            .far_behind_since
            .map(|since| (JumpCause::FarBehind, since.plus(WAIT_FOR_MORE_PEERS_MS)));
        let pruned = self.needed_blocks_pruned_since.map(|(since, _)| {
            // We wait longer for the blocks if a peer may still have them, or we avoid jumps.
            let waits_for_blocks = avoids_jumps || is_held_somewhere;
            let wait_ms = if waits_for_blocks {
                TIMEOUTS_BEFORE_JUMP * answer_ms
            } else {
                WAIT_FOR_MORE_PEERS_MS
            };
            (JumpCause::Pruned, since.plus(wait_ms))
        });

        self.idle_with = if pruned.is_none() && far.is_none() { inputs } else { None };
        // If both are due, `Pruned` wins, so that a false claim to be far ahead blocks nothing.
        pruned.into_iter().chain(far).min_by_key(|(_, at)| now.max(*at))
    }
}

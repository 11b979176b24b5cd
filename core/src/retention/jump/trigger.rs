//! When a node jumps: it is far behind, or the blocks that it lacks are pruned.
//!
//! Peers can claim anything here. That only begins an attempt, and nothing changes before seals have proven it.

use crate::blocks::chain::Chain;
use crate::contract::pruned;
use crate::p2p::peers::{Peer, Peers};
use crate::types::clock::Monotonic;

/// A node walks through at most so many seals, unless it is an archive node.
const WALK_SEALS_MAX: u64 = 1_000;
/// Further peers have so long to connect. The first one must not decide alone.
const GATHER_MS: u64 = 2_000;
/// If a peer says that it has the blocks, we wait for so many answer times to get them.
const STALLED_ANSWERS: u64 = 3;

/// Why a node jumps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    Far,
    Pruned,
}

/// Since when there has been a reason.
#[derive(Default)]
pub struct Trigger {
    far_since: Option<Monotonic>,
    /// With our adopted seal then.
    pruned_since: Option<(Monotonic, u64)>,
}

impl Cause {
    /// The lowest seal to which it is worth jumping from this one.
    pub fn least_index(self, adopted: u64) -> u64 {
        match self {
            Cause::Far => adopted + WALK_SEALS_MAX + 1,
            Cause::Pruned => adopted + 1,
        }
    }
}

impl Trigger {
    /// Whether there is a reason to jump, and from when on.
    pub fn look(
        &mut self,
        now: Monotonic,
        (chain, peers): (&Chain, &Peers),
        is_archive: bool,
        answer_ms: u64,
    ) -> Option<(Cause, Monotonic)> {
        let sealed = chain.adopted();
        let is_pruned =
            |peer: &Peer| peer.floor.is_some_and(|it| pruned::is_above(it, sealed.height));
        let shows = |peer: &Peer, cause: Cause| {
            peer.tip.is_some_and(|tip| tip.seal.index >= cause.least_index(sealed.index))
        };
        let is_far =
            !is_archive && peers.ready().any(|it| it.floor.is_some() && shows(it, Cause::Far));
        self.far_since = is_far.then(|| self.far_since.unwrap_or(now));
        let ahead = || peers.ready().filter(|peer| shows(peer, Cause::Pruned));
        let since = self.pruned_since.filter(|(_, index)| *index == sealed.index);
        self.pruned_since = ahead().any(is_pruned).then(|| since.unwrap_or((now, sealed.index)));
        let far = self.far_since.map(|since| (Cause::Far, since.plus(GATHER_MS)));
        let pruned = self.pruned_since.map(|(since, _)| {
            let is_offered = is_archive || ahead().any(|peer| !is_pruned(peer));
            (
                Cause::Pruned,
                since.plus(if is_offered { STALLED_ANSWERS * answer_ms } else { GATHER_MS }),
            )
        });
        // Of two that have come, the one that asks for less. So a false claim to be far ahead holds up nothing.
        pruned.into_iter().chain(far).min_by_key(|(_, at)| now.max(*at))
    }
}

//! When a node jumps: it is far behind, or the blocks that it lacks are pruned.
//!
//! Peers can claim anything here. That only begins an attempt, and nothing changes before seals
//! have proven it.

use crate::blocks::chain::Chain;
use crate::contract::pruned;
use crate::p2p::peers::{Peer, Peers};
use crate::types::clock::Monotonic;

/// A node that is more than this many seals behind jumps, unless it is an archive node.
const WALK_SEALS_MAX: u64 = 1_000;
/// How long a jump waits for more peers to connect, so that the first does not decide alone.
const GATHER_MS: u64 = 2_000;
/// If a peer may still have the missing blocks, a jump waits this many times `answer_ms`.
const STALL_TIMEOUTS: u64 = 3;

/// Why a node jumps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    FarBehind,
    Pruned,
}

/// Tracks since when each reason to jump has held.
#[derive(Default)]
pub(crate) struct Trigger {
    far_since: Option<Monotonic>,
    /// Since when a peer has pruned blocks that we lack, and the index of our adopted seal then.
    pruned_since: Option<(Monotonic, u64)>,
}

impl Cause {
    /// The lowest seal index that is worth a jump from the seal `adopted`.
    pub(crate) fn least_index(self, adopted: u64) -> u64 {
        match self {
            Cause::FarBehind => adopted + WALK_SEALS_MAX + 1,
            Cause::Pruned => adopted + 1,
        }
    }
}

impl Trigger {
    /// Returns the present reason to jump, if any, and the earliest time to start.
    pub(crate) fn evaluate(
        &mut self,
        now: Monotonic,
        chain: &Chain,
        peers: &Peers,
        is_archive: bool,
        answer_ms: u64,
    ) -> Option<(Cause, Monotonic)> {
        let sealed = chain.adopted();
        let is_pruned =
            |peer: &Peer| peer.floor.is_some_and(|it| pruned::is_above(it, sealed.height));
        let shows = |peer: &Peer, cause: Cause| {
            peer.tip.is_some_and(|tip| tip.seal.index >= cause.least_index(sealed.index))
        };
        let is_far = !is_archive
            && peers.ready().any(|it| it.floor.is_some() && shows(it, Cause::FarBehind));
        self.far_since = is_far.then(|| self.far_since.unwrap_or(now));
        let ahead = || peers.ready().filter(|peer| shows(peer, Cause::Pruned));
        let since = self.pruned_since.filter(|(_, index)| *index == sealed.index);
        self.pruned_since = ahead().any(is_pruned).then(|| since.unwrap_or((now, sealed.index)));
        let far = self.far_since.map(|since| (Cause::FarBehind, since.plus(GATHER_MS)));
        let pruned = self.pruned_since.map(|(since, _)| {
            let is_offered = is_archive || ahead().any(|peer| !is_pruned(peer));
            (
                Cause::Pruned,
                since.plus(if is_offered { STALL_TIMEOUTS * answer_ms } else { GATHER_MS }),
            )
        });
        // If both are due, `Pruned` wins, so that a false claim to be far ahead blocks nothing.
        pruned.into_iter().chain(far).min_by_key(|(_, at)| now.max(*at))
    }
}

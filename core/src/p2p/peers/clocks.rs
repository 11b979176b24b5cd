//! Compares our wall clock with those of the masternodes that we keep connections to, our dial list (`docs/protocol.md` §3).
//!
//! A clock is kept as wall time less our monotonic time. This number stays the same while time passes, and changes when somebody
//! sets a clock.

use super::{Peer, Peers};
use crate::types::clock::Now;

impl Peers {
    /// By how much the clocks of all connected peers are ahead of ours, as a median.
    pub fn clock_offset_ms(&self, now: Now) -> Option<i64> {
        let offsets = self.ready().filter_map(|peer| peer.clock_offset_ms(now));
        let mut offsets: Vec<i64> = offsets.collect();
        offsets.sort_unstable();
        offsets.get(offsets.len() / 2).copied()
    }

    /// Whether our clock is ahead of more than half of the dial list by more than a slot (§3). Their
    /// clocks are recent, because a peer that stops answering is disconnected.
    pub(crate) fn is_clock_ahead(&self, now: Now) -> bool {
        let (low, _) = self.majority_clocks;
        low.is_some_and(|low| low + self.slot_ms() < now.wall_less_mono())
    }

    /// Whether our clock is behind more than half of the dial list by more than a slot.
    pub(crate) fn is_clock_behind(&self, now: Now) -> bool {
        let (_, high) = self.majority_clocks;
        high.is_some_and(|high| high - self.slot_ms() > now.wall_less_mono())
    }

    fn slot_ms(&self) -> i128 {
        i128::from(self.network.clock.slot_ms)
    }

    /// Runs whenever a clock, the dial list or a connection has changed. Our clock counts as wrong only when more than half of
    /// the whole list say so, and not just of those connected. Otherwise an attacker could cut us off from most of the list, and
    /// a few liars among the rest could stop us from signing.
    pub(super) fn compare_clocks(&mut self) {
        let connected = self.peers.values().filter(|peer| peer.on_dial_list);
        let mut clocks: Vec<i128> = connected.filter_map(Peer::clock).collect();
        clocks.sort_unstable();
        let half = self.dialler.list().len() / 2;
        self.majority_clocks = (clocks.get(half).copied(), clocks.iter().rev().nth(half).copied());
    }
}

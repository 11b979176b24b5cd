//! Compares our clock with those that peers have shown in their pongs (`docs/protocol.md` §3).

use super::{Peer, Peers};
use crate::types::clock::Now;
use crate::types::network::Source;

impl Peers {
    /// By how much the set clocks of all connected peers are ahead of ours, as a median.
    pub fn clock_offset_ms(&self, now: Now) -> Option<i64> {
        let offsets = self
            .ready()
            .filter(|peer| peer.has_set_clock())
            .filter_map(|peer| peer.clock_offset_ms(now));
        let mut offsets: Vec<i64> = offsets.collect();
        offsets.sort();
        offsets.get(offsets.len() / 2).copied()
    }

    /// By how much the clocks of more than half of the connected members are ahead of ours at least.
    /// It is negative if so many are behind, and 0 if there is no such majority.
    pub(crate) fn members_clock_offset_ms(&self, now: Now) -> i64 {
        let with_set_clock = self.masternodes().filter(|peer| peer.has_set_clock());
        let mut offsets: Vec<i64> =
            with_set_clock.filter_map(|peer| peer.clock_offset_ms(now)).collect();
        // Among friends, one other clock is not enough. Of two members whose clocks differ, each
        // would yield to the other, and nobody would alert.
        let needed = if self.network.source == Source::Ledger { 1 } else { 2 };
        if offsets.len() < needed {
            return 0;
        }

        offsets.sort_unstable();
        let lower_median = offsets[(offsets.len() - 1) / 2];
        let upper_median = offsets[offsets.len() / 2];
        if lower_median > 0 {
            lower_median
        } else if upper_median < 0 {
            upper_median
        } else {
            0
        }
    }

    /// Whether our clock is ahead of more than half of the dial list by more than a slot (§3).
    /// Their clocks are recent, because a peer that stops answering is disconnected.
    pub(crate) fn is_clock_ahead(&self, now: Now) -> bool {
        let (low, _) = self.majority_clock_bounds;
        low.is_some_and(|low| low + i128::from(self.network.clock.slot_ms) < now.wall_offset_ms())
    }

    /// Whether our clock is behind more than half of the dial list by more than a slot.
    pub(crate) fn is_clock_behind(&self, now: Now) -> bool {
        let (_, high) = self.majority_clock_bounds;
        high.is_some_and(|high| {
            high - i128::from(self.network.clock.slot_ms) > now.wall_offset_ms()
        })
    }

    /// By how much our clock is ahead of more than half of the dial list, or 0 if it is not. `None`
    /// while too few of them have told us their time.
    pub(crate) fn clock_lead_ms(&self, now: Now) -> Option<u64> {
        let (low, _) = self.majority_clock_bounds;
        let lead_ms = now.wall_offset_ms() - low?;
        Some(u64::try_from(lead_ms).unwrap_or(0))
    }

    /// Runs whenever a clock, the dial list or a connection has changed. Our clock counts as wrong
    /// only when more than half of the whole list say so, and not just of those connected.
    /// Otherwise an attacker could cut us off from most of the list, and a few liars among the rest
    /// could stop us from signing.
    pub(super) fn update_majority_clocks(&mut self) {
        let connected =
            self.peers.values().filter(|peer| peer.on_dial_list && peer.has_set_clock());
        let mut clocks: Vec<i128> = connected.filter_map(Peer::clock).collect();
        clocks.sort();
        let half = self.dialler.list.len() / 2;
        self.majority_clock_bounds =
            (clocks.get(half).copied(), clocks.iter().rev().nth(half).copied());
    }
}

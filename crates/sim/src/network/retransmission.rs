//! TCP's timers, for runs that measure how soon a network works again after a cut.
//!
//! A real connection does not notice that a cut has healed. It waits for its next retransmission,
//! and doubles that wait after each loss.

use hypernode_core::contract::event::PeerId;

use super::{DIAL_TIMEOUT_MS, Frame, Net, link_and_side};

/// Linux waits this long, plus a round trip, before it first retransmits.
const RETRANSMISSION_MS_MIN: u64 = 200;
/// The shell lets the kernel end a connection whose bytes stay unacknowledged for this long.
const UNACKNOWLEDGED_TIMEOUT_MS: u64 = 8_000;
/// The longest time for which a real dial sends no SYN.
const SYN_INTERVAL_MS_MAX: u64 = 2_000;

impl Net {
    /// How long an unanswered dial takes to fail. A simulated dial sends only one SYN, so with
    /// TCP's timers it ends when a real one would send the next.
    pub(crate) fn dial_timeout_ms(&self) -> u64 {
        if self.has_tcp_timers { SYN_INTERVAL_MS_MAX } else { DIAL_TIMEOUT_MS }
    }

    /// The held frames of an end that get through now. `None` if TCP gives the connection up.
    pub(crate) fn retransmit(&mut self, peer: PeerId, now: u64) -> Option<Vec<Frame>> {
        let (link, side) = link_and_side(peer);
        if self.links[link].lanes[side].held.is_empty() {
            return Some(Vec::new());
        }
        let first_wait_ms = RETRANSMISSION_MS_MIN + self.draw_round_trip_ms(peer);
        let is_cut = self.is_outbound_cut(peer);
        let lane = &mut self.links[link].lanes[side];
        let (since, retry_at) = *lane.retransmission.get_or_insert((now, now + first_wait_ms));
        if now >= retry_at && !is_cut {
            lane.retransmission = None;
            return Some(std::mem::take(&mut lane.held));
        }
        if now >= retry_at {
            lane.retransmission = Some((since, now + (now - since) + first_wait_ms));
        }
        if now - since >= UNACKNOWLEDGED_TIMEOUT_MS {
            return None;
        }
        Some(Vec::new())
    }
}

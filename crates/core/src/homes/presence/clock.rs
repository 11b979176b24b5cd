//! Keeps a wrong clock from making a running member seem away.
//!
//! Searches and life signs are dated, and those from the future are dropped. If our clock is behind,
//! we drop each answer. If it is ahead, nobody takes our searches. So a node that doubts its clock
//! calls nobody away, and leaves that to the other watchers. When it is searched for itself, it
//! answers by the clocks of its peers.

use super::{Presence, RollCall};
use crate::p2p::peers::Peers;
use crate::types::clock::{Monotonic, Now, Timestamp};
use crate::types::key::PublicKey;

/// A search and its answer work between two clocks that differ by no more than this.
const CLOCK_DIFFERENCE_MS_MAX: u64 = 30_000;

impl Presence {
    /// Notes whether our clock may be wrong. Without any connected member no answer can be dropped,
    /// and one of two friends must still be able to miss the other.
    pub(crate) fn check_clock(&mut self, now: Now, is_trusted: bool, peers: &Peers) {
        let has_members = peers.masternodes().next().is_some();
        let differs = peers.members_clock_offset_ms(now).unsigned_abs() > CLOCK_DIFFERENCE_MS_MAX;
        let is_doubted = has_members && (differs || !is_trusted);
        if is_doubted == self.doubts_own_clock {
            return;
        }

        self.doubts_own_clock = is_doubted;
        self.due = Monotonic(0);
        if !is_doubted {
            self.forget_wrong_times(now.wall);
        }
    }

    /// Like [`Presence::seen_at`], unless our clock may have been wrong then. By a clock that is ahead,
    /// a dead member would seem to have been seen after the alarm about it.
    pub(crate) fn surely_seen_at(&self, member: &PublicKey) -> Option<Timestamp> {
        let member = self.members.get(member)?;
        if self.doubts_own_clock || member.may_be_misdated {
            return None;
        }
        member.seen_at
    }

    /// Resets the times that we noted while our clock may have been wrong. A search with a time
    /// from a clock that was ahead would never be answered, and an alarm must not name a time from
    /// a clock that was behind.
    fn forget_wrong_times(&mut self, now: Timestamp) {
        self.clock_right_since = now;
        self.roll_call = RollCall::default();
        for member in self.members.values_mut() {
            member.seen_at = member.seen_at.min(Some(now));
            member.may_be_misdated = true;
        }
        for absence in self.unconfirmed_absences_mut() {
            absence.noticed_at = now;
            absence.last_online_at = now;
        }
    }
}

/// The present time, by the clocks of the connected members if most of them differ from ours.
pub(super) fn time_of_peers(now: Now, peers: &Peers) -> Now {
    let offset_ms = peers.members_clock_offset_ms(now);
    if offset_ms.unsigned_abs() <= CLOCK_DIFFERENCE_MS_MAX {
        return now;
    }
    Now { wall: Timestamp(now.wall.0.saturating_add_signed(offset_ms)), ..now }
}

//! Decides whether the wall clock is good enough to sign by (`docs/protocol.md` §3).
//!
//! The wall clock says which slot is the present one. If it is ahead, we sign for slots that are
//! still to come, and cannot sign for them again when their time comes. Small boards have no clock
//! chip, so a wrong time after a start is normal. We cannot simply ask peers for the time either,
//! because they may lie.
//!
//! So the clock is checked against what we know without them: whether the system calls it
//! synchronised, the date on which this software was built, the slots that we have signed, and the
//! monotonic clock, which shows when the wall clock was set. Peers can only forbid: when our clock
//! is ahead of more than half of the dial list, nothing is signed. So a minority of liars cannot
//! stop us, and no peer can make us sign.
//!
//! Records are an exception, so that leases can be renewed. Once a majority of the dial list has
//! told its time, neither a recent step nor a clock that is ahead stops them. From the switch (§22)
//! on, if our clock is more than 2 s ahead of that majority, records are signed by its time. If it
//! is more than a slot behind, we would not see their blocks, and refuse them.

use std::ops::Range;

use crate::contract::note::{ClockDistrust, Note};
use crate::types::clock::{DAY_MS, Monotonic, Now, Timestamp};
use crate::types::network::{ClockSource, Network};
use crate::types::sign::SignState;

/// When the wall clock moves by more than this against the monotonic clock, somebody has set it.
const CLOCK_STEP_THRESHOLD_MS: u64 = 500;
/// A clock that nobody has set may still gain or lose this many milliseconds per second: it drifts,
/// and NTP corrects it at half this rate.
const SLEW_PER_MILLE: u64 = 1;
/// After a boot the clock is set once or twice. A longer pause shows that something keeps setting it.
const USUAL_PAUSE_SLOTS_MAX: u64 = 2;

/// Decides at each event whether the wall clock can be trusted for signing.
#[derive(Debug, Default)]
pub struct Timekeeper {
    /// By how much the wall clock should be ahead of the monotonic one, and when we last adapted
    /// this to slow drift.
    expected_wall_offset: Option<(i128, Monotonic)>,
    /// The wall clock is not trusted from the time at which somebody has set it until a slot later.
    /// Each further step within that time makes it longer.
    pause: Option<Range<Monotonic>>,
    distrust_reason: Option<ClockDistrust>,
    /// The sum of the recent steps of the wall clock in milliseconds, and when the last one was.
    recent_steps: (i64, Monotonic),
}

impl Timekeeper {
    /// Why the clock is not trusted, so that nothing may be signed; `None` when it is.
    pub fn distrust(&self) -> Option<ClockDistrust> {
        self.distrust_reason
    }

    /// When a clock that has just been set is trusted again, unless it is set again and again.
    pub(crate) fn trusted_again_at(&self, now: Now, slot_ms: u64) -> Option<Timestamp> {
        let Range { start, end } = self.pause.as_ref()?;
        let is_usual = end.since(*start) <= USUAL_PAUSE_SLOTS_MAX * slot_ms;
        is_usual.then(|| now.wall.plus(end.since(now.mono)))
    }

    /// The wall time as if the clock had not been set forward in the last day. A node that seals
    /// alone has no other witness against its clock.
    pub(crate) fn wall_without_recent_steps(&self, now: Now) -> Timestamp {
        Timestamp(now.wall.0.saturating_sub(self.recent_steps_ms(now).max(0).unsigned_abs()))
    }

    fn recent_steps_ms(&self, now: Now) -> i64 {
        let (ms, at) = self.recent_steps;
        if now.mono.since(at) < DAY_MS { ms } else { 0 }
    }

    /// Compares the clocks, and returns what has changed. `built` is the date of this software.
    /// `is_ahead` says that our clock is ahead of more than half of the dial list.
    pub fn observe(
        &mut self,
        now: Now,
        network: &Network,
        built: Timestamp,
        signed: &SignState,
        is_ahead: bool,
    ) -> Vec<Note> {
        let mut notes = Vec::new();
        if let Some(ms) = self.detect_clock_step(now) {
            let start = self.pause.as_ref().map_or(now.mono, |pause| pause.start);
            self.pause = Some(start..now.mono.plus(network.clock.slot_ms));
            self.recent_steps = (self.recent_steps_ms(now).saturating_add(ms), now.mono);
            notes.push(Note::ClockStepped { ms });
        }
        if self.pause.as_ref().is_some_and(|pause| now.mono >= pause.end) {
            self.pause = None;
        }

        let distrust_by_peers = is_ahead.then_some(ClockDistrust::AheadOfPeers);
        let distrust =
            self.local_distrust_reason(now, network, built, signed).or(distrust_by_peers);
        if distrust != self.distrust_reason {
            self.distrust_reason = distrust;
            notes.push(Note::ClockTrust { distrust });
        }
        notes
    }

    /// By how many milliseconds somebody has set the wall clock since the last event, if it was
    /// set.
    fn detect_clock_step(&mut self, now: Now) -> Option<i64> {
        let offset = now.wall_offset_ms();
        let Some((expected, since)) = self.expected_wall_offset else {
            self.expected_wall_offset = Some((offset, now.mono));
            return None;
        };
        let moved = offset - expected;
        if moved.unsigned_abs() > u128::from(CLOCK_STEP_THRESHOLD_MS) {
            self.expected_wall_offset = Some((offset, now.mono));
            return Some(i64::try_from(moved).unwrap_or(i64::MAX));
        }
        // Follow a slow drift. Events may be so close that the allowance between them is less than
        // a millisecond: then wait until it is a whole one, or rounding would swallow it.
        let allowance = i128::from(now.mono.since(since) * SLEW_PER_MILLE / 1000);
        if allowance > 0 {
            self.expected_wall_offset =
                Some((expected + moved.clamp(-allowance, allowance), now.mono));
        }
        None
    }

    fn local_distrust_reason(
        &self,
        now: Now,
        network: &Network,
        built: Timestamp,
        signed: &SignState,
    ) -> Option<ClockDistrust> {
        let Some((round, slot)) = network.clock.at(now.wall) else {
            return Some(ClockDistrust::BeforeOrigin);
        };
        if now.wall < built {
            return Some(ClockDistrust::BeforeBuild);
        }
        if !signed.may_be_current_slot(round, slot) {
            return Some(ClockDistrust::BeforeLastSignature);
        }
        if network.constants.clock == ClockSource::Synchronised && !now.synchronised {
            return Some(ClockDistrust::Unsynchronised);
        }
        self.pause.is_some().then_some(ClockDistrust::Stepped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::clock::{Round, Slot};
    use crate::types::hash::{BlockHash, Hash};
    use crate::types::sign::BlockRecord;

    const START: u64 = 2_000_000_000_000;

    fn now(wall_ms: u64, mono_ms: u64, synchronised: bool) -> Now {
        Now { wall: Timestamp(wall_ms), mono: Monotonic(mono_ms), synchronised }
    }

    fn check(steps: &[(Now, Option<ClockDistrust>)], signed: SignState) {
        let network = Network::main();
        let mut timekeeper = Timekeeper::default();
        for (index, (now, expected)) in steps.iter().enumerate() {
            timekeeper.observe(*now, &network, Timestamp(START - 1_000_000), &signed, false);
            assert_eq!(timekeeper.distrust(), *expected, "step {index}");
        }
    }

    #[test]
    fn clock_that_was_set_by_600_ms_is_not_trusted_for_a_slot() {
        for moved in [600, -600_i64] {
            let after = START.saturating_add_signed(1_000 + moved);
            check(
                &[
                    (now(START, 0, true), None),
                    (now(START + 500, 500, true), None),
                    (now(after, 1_000, true), Some(ClockDistrust::Stepped)),
                    (now(after + 179_999, 180_999, true), Some(ClockDistrust::Stepped)),
                    (now(after + 180_000, 181_000, true), None),
                ],
                SignState::default(),
            );
        }
    }

    #[test]
    fn end_of_the_pause_is_named_until_steps_have_made_it_longer_than_two_slots() {
        let (network, mut timekeeper) = (Network::main(), Timekeeper::default());
        let mut step_at = |mono_ms| {
            let now = now(START + 2 * mono_ms, mono_ms, true);
            timekeeper.observe(now, &network, Timestamp(0), &SignState::default(), false);
            timekeeper.trusted_again_at(now, 180_000).map(|at| at.since(now.wall))
        };

        assert_eq!(step_at(0), None, "the first reading is no step");
        assert_eq!(step_at(20_000), Some(180_000));
        assert_eq!(step_at(150_000), Some(180_000));
        assert_eq!(step_at(280_000), None);
    }

    #[test]
    fn step_forward_ages_nothing_for_a_day() {
        let mut timekeeper = Timekeeper::default();
        let times = [(0, 0), (2, 0), (3, 1)].map(|(wall, mono)| {
            let now = now(START + wall * DAY_MS, mono * DAY_MS, true);
            timekeeper.observe(now, &Network::main(), Timestamp(0), &SignState::default(), false);
            timekeeper.wall_without_recent_steps(now).0
        });
        assert_eq!(times, [START, START, START + 3 * DAY_MS]);
    }

    #[test]
    fn small_clock_steps_add_up_and_slow_drift_does_not() {
        let mut steps = vec![(now(START, 0, true), None)];
        steps.extend((1..=5_000).map(|i| (now(START + i * 1_001, i * 1_000, true), None)));
        check(&steps, SignState::default());
        check(
            &[
                (now(START, 0, true), None),
                (now(START + 1_400, 1_000, true), None),
                (now(START + 2_800, 2_000, true), Some(ClockDistrust::Stepped)),
            ],
            SignState::default(),
        );
    }

    #[test]
    fn each_reason_to_distrust_the_clock_is_reported() {
        let signed = |round| SignState {
            block: Some(BlockRecord {
                round: Round(round),
                slot: Slot(0),
                hash: BlockHash(Hash([0; 32])),
            }),
            ..SignState::default()
        };
        let (round, _) = Network::main().clock.at(Timestamp(START)).expect("after the origin");
        check(&[(now(START, 0, false), Some(ClockDistrust::Unsynchronised))], signed(0));
        check(&[(now(START, 0, true), None)], signed(round.0));
        let later = signed(round.0 + 1);
        check(&[(now(START, 0, true), Some(ClockDistrust::BeforeLastSignature))], later);
        let mut timekeeper = Timekeeper::default();
        let network = Network::main();
        timekeeper.observe(now(START, 0, true), &network, Timestamp(0), &signed(0), true);
        assert_eq!(timekeeper.distrust(), Some(ClockDistrust::AheadOfPeers));
        let early = now(START - 1_000_001, 0, true);
        check(&[(early, Some(ClockDistrust::BeforeBuild))], signed(0));
        check(&[(now(1000, 0, true), Some(ClockDistrust::BeforeOrigin))], signed(0));
    }
}

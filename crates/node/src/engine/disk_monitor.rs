//! Measures the space that the database has left, and reports the disk pressure to the core.
//!
//! With `keep = "auto"`, the pressure decides for how long blocks without records are kept:
//!
//! - 30 days, if the disk is three quarters full and has less than 8 GiB left, or the map is half
//!   full;
//! - one day, if less than one and a half times the reserve is left;
//! - the last three or so rounds, if that has not made enough room.
//!
//! A reader also keeps the rounds that are not paid yet, since nobody can be paid without their
//! figures. It gives them up only if space has been exhausted for a day, which leaves its owner time
//! to make room, and if the database is so large that pruning it helps.
//!
//! Deleting needs room too, so a node whose map is full gets another 64 MiB to prune in, unless
//! `keep` is `"all"`.
//!
//! A node that has jumped stops fetching records at half of the reserve, and cannot evict
//! meanwhile. So a node that has evicted records jumps only if it cannot catch up.

use std::cell::Cell;

use hypernode_core::contract::event::{DiskReserve, Input};
use hypernode_core::contract::status::DiskStatus;
use hypernode_core::node::Node;
use hypernode_core::retention::policy::{DEFAULT_KEEP_MS, DiskPressure, Keep, Retention};
use hypernode_core::types::clock::{DAY_MS, Monotonic, Now, Round};
use hypernode_rewards::plan::is_reader;

use super::growth::{GrowthEstimator, SizeSample};
use crate::disk::lmdb::{DiskUsage, Store};
use crate::host::idle_pace::IdlePace;
use crate::host::ticker::period_end;

/// The time between two measurements once the disk is filling up.
const MEASURE_INTERVAL_MS: u64 = 5_000;
/// The time between two measurements while space is short. The core then needs to know soon what
/// pruning has freed.
const SHORT_MEASURE_INTERVAL_MS: u64 = 500;
/// A database that grows by this much between two measurements is being fetched, and is measured
/// again soon.
const FAST_GROWTH_BYTES: u64 = 256 * 1024;
/// No forecast is shown if the disk would take more than this many days to fill.
const FORECAST_DAYS_MAX: u64 = 100 * 365;

/// Tracks disk usage and growth, from which follow the retention and the disk's status.
#[derive(Default)]
pub(crate) struct DiskMonitor {
    pub keep: Keep,
    usage: Option<DiskUsage>,
    /// The growth of the database, which fills its map, and the growth with the files of programs,
    /// which fills the disk.
    database_growth: GrowthEstimator,
    total_growth: GrowthEstimator,
    reserve: DiskReserve,
    /// The state of the disk reserve that was last reported to the core.
    reported_reserve: DiskReserve,
    /// Whether the core was last told that the database has outgrown its disk.
    is_reported_outgrown: bool,
    next_measurement: Monotonic,
    pub unpaid: Cell<UnpaidRounds>,
    /// On a reader: for how long blocks must be kept for the next payout. `None` on other nodes, and
    /// once a reader has to give them up.
    needed_ms: Option<u64>,
    /// Since when space has been exhausted without a break.
    exhausted_since: Option<Monotonic>,
}

/// The rounds whose figures the next payout needs.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum UnpaidRounds {
    /// The readers' records are not read yet, so any round may be unpaid.
    #[default]
    Unread,
    /// The maintainers have announced neither a plan nor a payout.
    Unannounced,
    From(Round),
}

impl UnpaidRounds {
    /// For how long blocks must be kept, counted back from the round `sealed`.
    fn needed_ms(self, sealed: Round, round_ms: u64) -> u64 {
        let first = match self {
            UnpaidRounds::Unread => Round(0),
            UnpaidRounds::Unannounced => return DEFAULT_KEEP_MS,
            UnpaidRounds::From(round) => round,
        };
        // Pruning goes by whole days, and a period also needs the figures of the round before it.
        sealed.next().0.saturating_sub(first.0) * round_ms + 2 * DAY_MS
    }
}

impl DiskMonitor {
    /// Sets how long old blocks are kept. The core learns of it with the next event.
    pub(crate) fn set_retention_setting(&mut self, keep: Keep) {
        self.keep = keep;
        self.next_measurement = Monotonic(0);
    }

    /// Forgets what the core was told, so that a reopened core is told again.
    pub(crate) fn reset_reported(&mut self) {
        self.next_measurement = Monotonic(0);
        self.reported_reserve = DiskReserve::Untouched;
        self.is_reported_outgrown = false;
    }

    /// A change of the free space that the core does not know yet.
    pub(crate) fn take_change(&mut self) -> Option<Input> {
        let is_outgrown = self.usage.is_some_and(|usage| usage.is_outgrown());
        if self.is_reported_outgrown != is_outgrown {
            self.is_reported_outgrown = is_outgrown;
            return Some(Input::DiskOutgrown(is_outgrown));
        }
        if self.reported_reserve != self.reserve {
            self.reported_reserve = self.reserve;
            return Some(Input::DiskReserve(self.reserve));
        }
        None
    }

    /// If a measurement is due, measures the disk and updates the core. Returns the retention that
    /// the core was given, and whether pruning is paused.
    pub(crate) fn measure_if_due(
        &mut self,
        now: Now,
        store: &mut Store,
        node: &mut Node,
        round_ms: u64,
    ) -> Option<(Retention, bool)> {
        if now.mono < self.next_measurement {
            return None;
        }

        let used_before = self.used_bytes();
        // Ignore the error: the next read or write reports a failing disk.
        self.usage = store.usage().ok();
        let has_grown = self.used_bytes() > used_before + FAST_GROWTH_BYTES;
        if let Some(usage) = self.usage {
            self.reserve = usage.reserve_state(self.reserve);
        }

        // The maintainers pay from a reader's node, so its pruning must spare the unpaid rounds.
        self.note_exhaustion(now.mono);
        let spares_unpaid = !self.must_give_up_unpaid_rounds(now.mono) && is_reader(node);
        let needed_ms = self.unpaid.get().needed_ms(node.sealed_state().round, round_ms);
        self.needed_ms = spares_unpaid.then_some(needed_ms);

        let retention = self.retention();
        let interval_ms = if retention.room >= DiskPressure::Short {
            SHORT_MEASURE_INTERVAL_MS
        } else if retention.room == DiskPressure::Ample && !has_grown {
            IdlePace::of(node.network()).disk_ms
        } else {
            MEASURE_INTERVAL_MS
        };
        self.next_measurement = period_end(now.mono, interval_ms);

        store.allow_pruning_headroom(retention.keep_ms().is_some());
        store.set_short_of_space(self.reserve >= DiskReserve::HalfUsed);
        store.set_second_journal_copy(node.has_quorum_alone());

        // While another process reads the database, LMDB cannot reuse the pages that pruning frees.
        let is_paused = store.has_other_reader();
        node.set_retention(retention, is_paused);

        self.sample_growth_if_due(now, node, round_ms);
        Some((retention, is_paused))
    }

    fn sample_growth_if_due(&mut self, now: Now, node: &Node, round_ms: u64) {
        let Some(usage) = self.usage else { return };
        if !self.database_growth.is_sample_due(now.mono, round_ms) {
            return;
        }

        // What the fetching of old blocks adds says nothing about future growth.
        if node.is_fetching_past() {
            self.database_growth = GrowthEstimator::default();
            self.total_growth = GrowthEstimator::default();
        }

        let sample =
            SizeSample { at: now.mono, bytes: usage.used_bytes, sealed: node.sealed_state().round };
        self.database_growth.add(sample, round_ms);
        self.total_growth
            .add(SizeSample { bytes: sample.bytes + usage.program_data_bytes, ..sample }, round_ms);
    }

    /// The disk's usage, growth and forecast, for `hypernode status`.
    pub(crate) fn status(&self, now: Now, round_ms: u64) -> Option<DiskStatus> {
        let usage = self.usage?;
        let retention = self.retention();
        let (room_bytes, limit) = usage.available_bytes();
        let pass_ms = retention.pass_ms(round_ms);
        let database_growth = self.database_growth.bytes_per_day(round_ms, pass_ms);
        let total_growth = self.total_growth.bytes_per_day(round_ms, pass_ms);

        let map_hours = hours_until_full(usage.available_map_bytes(), database_growth);
        let disk_hours = hours_until_full(usage.available_disk_bytes(), total_growth);
        let hours = map_hours.into_iter().chain(disk_hours).min();
        let hours = hours.filter(|hours| hours / 24 <= FORECAST_DAYS_MAX);

        Some(DiskStatus {
            used_bytes: usage.used_bytes + usage.program_data_bytes,
            file_bytes: usage.file_bytes + usage.program_data_bytes,
            room_bytes,
            limit,
            growth_bytes_per_day: total_growth,
            full_at: hours.map(|hours| now.wall.plus(hours * (DAY_MS / 24))),
            will_prune: self.keep == Keep::Auto && retention.keep_ms().is_none(),
        })
    }

    fn retention(&self) -> Retention {
        spare_unpaid_rounds(Retention { keep: self.keep, room: self.room() }, self.needed_ms)
    }

    fn room(&self) -> DiskPressure {
        self.usage.map(|usage| usage.disk_pressure()).unwrap_or_default()
    }

    fn used_bytes(&self) -> u64 {
        self.usage.map_or(0, |usage| usage.used_bytes)
    }

    /// Keeps track of how long space has been exhausted.
    fn note_exhaustion(&mut self, now: Monotonic) {
        if self.room() == DiskPressure::Exhausted {
            self.exhausted_since.get_or_insert(now);
        } else {
            self.exhausted_since = None;
        }
    }

    /// Whether space has been exhausted for a day, and the database is large enough to be a cause.
    fn must_give_up_unpaid_rounds(&self, now: Monotonic) -> bool {
        let has_waited = self.exhausted_since.is_some_and(|start| now.since(start) >= DAY_MS);
        has_waited && self.usage.is_some_and(|usage| usage.is_outgrown())
    }
}

/// `None` if the growth is unknown, or zero.
fn hours_until_full(room_bytes: u64, bytes_per_day: Option<u64>) -> Option<u64> {
    room_bytes.saturating_mul(24).checked_div(bytes_per_day?)
}

/// Extends the `usual` retention to the blocks of the last `needed_ms`, unless the owner has set
/// `keep` to something other than `"auto"`.
fn spare_unpaid_rounds(usual: Retention, needed_ms: Option<u64>) -> Retention {
    let Some(needed_ms) = needed_ms else { return usual };
    if usual.keep != Keep::Auto {
        return usual;
    }

    // Each change begins a new pass of pruning, so the time grows in steps.
    let step_ms = match usual.room {
        DiskPressure::Ample => return usual,
        DiskPressure::Low | DiskPressure::Short if needed_ms <= DEFAULT_KEEP_MS => return usual,
        DiskPressure::Low | DiskPressure::Short => DEFAULT_KEEP_MS,
        DiskPressure::Exhausted => DAY_MS,
    };
    Retention { keep: Keep::For(needed_ms.next_multiple_of(step_ms)), ..usual }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reader_keeps_the_unpaid_rounds_however_little_room_is_left() {
        let kept_days = |keep, room, unpaid: UnpaidRounds| {
            let needed_ms = unpaid.needed_ms(Round(99), DAY_MS);
            let retention = spare_unpaid_rounds(Retention { keep, room }, Some(needed_ms));
            retention.keep_ms().map(|ms| ms / DAY_MS)
        };
        let last_days = |days: u64| UnpaidRounds::From(Round(100 - days));

        assert_eq!(kept_days(Keep::Auto, DiskPressure::Ample, last_days(100)), None);
        assert_eq!(kept_days(Keep::Auto, DiskPressure::Low, last_days(7)), Some(30));
        assert_eq!(kept_days(Keep::Auto, DiskPressure::Low, last_days(29)), Some(60));
        assert_eq!(kept_days(Keep::Auto, DiskPressure::Short, UnpaidRounds::Unread), Some(120));
        assert_eq!(kept_days(Keep::Auto, DiskPressure::Exhausted, last_days(7)), Some(9));
        assert_eq!(
            kept_days(Keep::Auto, DiskPressure::Exhausted, UnpaidRounds::Unannounced),
            Some(30)
        );
        assert_eq!(kept_days(Keep::For(5 * DAY_MS), DiskPressure::Low, last_days(100)), Some(5));
    }

    #[test]
    fn unpaid_rounds_are_given_up_only_after_a_day_of_shortage_and_for_real_room() {
        let mut monitor = DiskMonitor::default();
        let mut gives_up = |hours: u64, used_mib: u64, free_mib: u64| {
            monitor.usage = Some(DiskUsage {
                used_bytes: used_mib << 20,
                file_bytes: used_mib << 20,
                program_data_bytes: 0,
                map_max_bytes: 1 << 40,
                disk_bytes: 32 << 30,
                disk_free_bytes: free_mib << 20,
            });
            let now = Monotonic(hours * DAY_MS / 24);
            monitor.note_exhaustion(now);
            monitor.must_give_up_unpaid_rounds(now)
        };

        assert!(!gives_up(0, 9_000, 30) && !gives_up(23, 9_000, 30));
        assert!(!gives_up(24, 1, 30), "another program has filled the disk");
        assert!(gives_up(25, 9_000, 30));
        assert!(!gives_up(26, 9_000, 5_000) && !gives_up(27, 9_000, 30), "a new shortage");
    }
}

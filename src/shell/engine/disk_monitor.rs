//! Measures the space that the database has left, and reports the disk pressure to the core.
//!
//! With `keep = "auto"`, the pressure decides for how long blocks without records are kept:
//!
//! - 30 days, if the disk is three quarters full and has less than 8 GiB left, or the map is half
//!   full;
//! - one day, if less than one and a half times the reserve is left;
//! - the last three or so rounds, if that has not made enough room.
//!
//! A reader keeps more than those 30 days if they do not cover the rounds that are not paid yet.
//!
//! Deleting needs room too, so a node whose map is full gets another 64 MiB to prune in, unless
//! `keep` is `"all"`.
//!
//! A node that has jumped stops fetching records at half of the reserve, and cannot evict
//! meanwhile. So a node that has evicted records jumps only if it cannot catch up.

use hypernode_core::contract::event::step::{DiskReserve, Input};
use hypernode_core::contract::status::DiskStatus;
use hypernode_core::node::Node;
use hypernode_core::retention::policy::{DEFAULT_KEEP_MS, Keep, Retention, Room};
use hypernode_core::types::clock::{DAY_MS, Monotonic, Now};

use super::growth::{GrowthEstimator, SizeSample};
use crate::documents::payout_plan::{ScheduleCache, is_reader};
use crate::shell::disk::lmdb::{DiskUsage, Store};
use crate::shell::host::idle_pace::IdlePace;
use crate::shell::host::ticker::period_end;

/// The time between two measurements once the disk is filling up.
const MEASURE_INTERVAL_MS: u64 = 5_000;
/// The same while space is short. The core then needs to know soon what pruning has freed.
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
    payout_schedule: ScheduleCache,
    /// On a reader that has to prune: how long the sealed rounds that are not paid yet have taken.
    unpaid_ms: u64,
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
        let is_outgrown = self.usage.is_some_and(|it| it.is_outgrown());
        if std::mem::replace(&mut self.is_reported_outgrown, is_outgrown) != is_outgrown {
            return Some(Input::DiskOutgrown(is_outgrown));
        }
        let told = std::mem::replace(&mut self.reported_reserve, self.reserve);
        (told != self.reserve).then_some(Input::DiskReserve(self.reserve))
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

        // Ignore the error: the next read or write reports a failing disk.
        let before = std::mem::replace(&mut self.usage, store.usage().ok());
        let used = |usage: Option<DiskUsage>| usage.map_or(0, |it| it.used_bytes);
        let has_grown = used(self.usage) > used(before) + FAST_GROWTH_BYTES;
        self.reserve = self.usage.map_or(self.reserve, |it| it.reserve_state(self.reserve));

        // The maintainers pay from a reader's node, so its pruning must spare the unpaid rounds.
        if self.room() > Room::Ample && is_reader(node) {
            self.unpaid_ms = self.measure_unpaid_rounds(store, node) * round_ms;
        }

        let retention = self.retention();
        let interval_ms = if retention.room >= Room::Short {
            SHORT_MEASURE_INTERVAL_MS
        } else if retention.room == Room::Ample && !has_grown {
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
        let (usage, retention) = (self.usage?, self.retention());
        let (room_bytes, limit) = usage.available_bytes();
        let [own, growth] = [&self.database_growth, &self.total_growth]
            .map(|it| it.bytes_per_day(round_ms, retention.pass_ms(round_ms)));

        let hours = |room: u64, growth: Option<u64>| room.saturating_mul(24).checked_div(growth?);
        let hours =
            [hours(usage.available_map_bytes(), own), hours(usage.available_disk_bytes(), growth)];
        let hours = hours.into_iter().flatten().min();
        let hours = hours.filter(|hours| hours / 24 <= FORECAST_DAYS_MAX);

        Some(DiskStatus {
            used_bytes: usage.used_bytes + usage.program_data_bytes,
            file_bytes: usage.file_bytes + usage.program_data_bytes,
            room_bytes,
            limit,
            growth_bytes_per_day: growth,
            full_at: hours.map(|hours| now.wall.plus(hours * (DAY_MS / 24))),
            will_prune: self.keep == Keep::Auto && retention.keep_ms().is_none(),
        })
    }

    fn retention(&self) -> Retention {
        spare_unpaid_rounds(Retention { keep: self.keep, room: self.room() }, self.unpaid_ms)
    }

    fn room(&self) -> Room {
        self.usage.map(|usage| usage.disk_pressure()).unwrap_or_default()
    }

    fn measure_unpaid_rounds(&mut self, store: &Store, node: &Node) -> u64 {
        let first_unpaid = self.payout_schedule.read(&store.reader(), node).first_unpaid_round();
        first_unpaid.map_or(0, |it| node.sealed_state().round.next().0.saturating_sub(it.0))
    }
}

/// Keeps the blocks of the last `unpaid_ms`, unless the owner has chosen or the disk is almost full.
fn spare_unpaid_rounds(usual: Retention, unpaid_ms: u64) -> Retention {
    // Pruning goes by whole days, and a period also needs the figures of the round before it.
    let needed_ms = unpaid_ms + 2 * DAY_MS;
    let has_room = matches!(usual.room, Room::Low | Room::Short);
    if usual.keep != Keep::Auto || !has_room || needed_ms <= DEFAULT_KEEP_MS {
        return usual;
    }

    // Each change begins a new pass of pruning, so the time grows in large steps.
    Retention { keep: Keep::For(needed_ms.next_multiple_of(DEFAULT_KEEP_MS)), ..usual }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unpaid_rounds_are_pruned_only_when_the_disk_is_almost_full() {
        let kept_days = |keep, room, unpaid_days: u64| {
            let retention = spare_unpaid_rounds(Retention { keep, room }, unpaid_days * DAY_MS);
            retention.keep_ms().map(|ms| ms / DAY_MS)
        };

        assert_eq!(kept_days(Keep::Auto, Room::Ample, 100), None);
        assert_eq!(kept_days(Keep::Auto, Room::Low, 7), Some(30));
        assert_eq!(kept_days(Keep::Auto, Room::Low, 29), Some(60));
        assert_eq!(kept_days(Keep::Auto, Room::Short, 100), Some(120));
        assert_eq!(kept_days(Keep::Auto, Room::Exhausted, 100), Some(1));
        assert_eq!(kept_days(Keep::For(5 * DAY_MS), Room::Low, 100), Some(5));
    }
}

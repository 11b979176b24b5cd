//! Watches the room that the database has left, and tells the core.

use hypernode_core::contract::event::step::DiskReserve;
use hypernode_core::contract::status::DiskStatus;
use hypernode_core::node::Node;
use hypernode_core::retention::policy::{Keep, Retention};
use hypernode_core::types::clock::{DAY_MS, Monotonic, Now};

use super::growth::{Growth, Sample};
use crate::shell::disk::store::{Store, Usage};

const LOOK_MS: u64 = 5_000;
/// A date further off than this says nothing.
const FORECAST_DAYS_MAX: u64 = 100 * 365;

/// The setting, and what was measured last.
#[derive(Default)]
pub struct RoomWatch {
    keep: Keep,
    usage: Option<Usage>,
    /// The growth of the database, which fills its map, and the growth with the files of programs, which fills the disk.
    growth: Growth,
    total_growth: Growth,
    reserve: DiskReserve,
    /// What the core knows of the reserve.
    told_reserve: DiskReserve,
    next_look: Monotonic,
}

impl RoomWatch {
    /// Takes the owner's setting.
    pub fn set_keep(&mut self, keep: Keep) {
        self.keep = keep;
        self.next_look = Monotonic(0);
    }

    /// A new core knows nothing of the room yet.
    pub fn start_over(&mut self) {
        self.next_look = Monotonic(0);
        self.told_reserve = DiskReserve::Untouched;
    }

    /// The state of the reserve, if the core does not know it yet.
    pub fn take_reserve_change(&mut self) -> Option<DiskReserve> {
        let told = std::mem::replace(&mut self.told_reserve, self.reserve);
        (told != self.reserve).then_some(self.reserve)
    }

    /// Measures, if it is time. Returns what it has then told the core.
    pub fn look(
        &mut self,
        now: Now,
        store: &mut Store,
        node: &mut Node,
        round_ms: u64,
    ) -> Option<(Retention, bool)> {
        if now.mono < self.next_look {
            return None;
        }
        self.next_look = now.mono.plus(LOOK_MS);
        // A disk that fails shows in the next read or write.
        self.usage = store.usage().ok();
        self.reserve = self.usage.map_or(self.reserve, |it| it.reserve(self.reserve));
        let retention = self.retention();
        store.allow_headroom(retention.keep_ms().is_some());
        let is_paused = store.has_snapshot();
        node.set_retention(retention, is_paused);
        let Some(usage) = self.usage.filter(|_| self.growth.is_due(now.mono, round_ms)) else {
            return Some((retention, is_paused));
        };
        if node.is_fetching_past() {
            (self.growth, self.total_growth) = Default::default();
        }
        let sample =
            Sample { at: now.mono, bytes: usage.used_bytes, sealed: node.sealed_state().round };
        self.growth.add(sample, round_ms);
        self.total_growth
            .add(Sample { bytes: sample.bytes + usage.program_bytes, ..sample }, round_ms);
        Some((retention, is_paused))
    }

    /// What `status` shows.
    pub fn status(&self, now: Now, round_ms: u64) -> Option<DiskStatus> {
        let (usage, retention) = (self.usage?, self.retention());
        let (room_bytes, limit) = usage.room_bytes();
        let [own, growth] = [&self.growth, &self.total_growth]
            .map(|it| it.per_day(round_ms, retention.pass_ms(round_ms)));
        let hours = |room: u64, growth: Option<u64>| room.saturating_mul(24).checked_div(growth?);
        let hours = [hours(usage.map_room(), own), hours(usage.disk_room(), growth)];
        let hours = hours.into_iter().flatten().min();
        let hours = hours.filter(|hours| hours / 24 <= FORECAST_DAYS_MAX);
        Some(DiskStatus {
            used_bytes: usage.used_bytes + usage.program_bytes,
            file_bytes: usage.file_bytes + usage.program_bytes,
            room_bytes,
            limit,
            growth_bytes_per_day: growth,
            full_at: hours.map(|hours| now.wall.plus(hours * (DAY_MS / 24))),
            will_prune: self.keep == Keep::Auto && retention.keep_ms().is_none(),
        })
    }

    fn retention(&self) -> Retention {
        Retention {
            keep: self.keep,
            room: self.usage.map(|usage| usage.room()).unwrap_or_default(),
        }
    }
}

//! Measures the node every ten seconds, and keeps a row for each hour.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

use hypernode_core::report::health::Health;
use hypernode_core::types::clock::{Monotonic, SealIndex, Timestamp};

use super::ApiContext;
use super::error::ApiError;
use crate::api_types::{HistoryDocument, HistoryRow};
use crate::disk::status_history::{HOUR_MS, HOURS_KEPT, HistoryFile};
use crate::host::process;
use crate::host::ticker::period_end;
use crate::net::byte_count;

const SAMPLE_INTERVAL_MS: u64 = 10_000;
/// The number of samples kept in memory, which cover an hour.
const RECENT_SAMPLES_MAX: usize = 360;
/// The upper bounds of the buckets in which the delays of seals are counted.
pub(crate) const SEAL_DELAY_BUCKETS_MS: [u64; 9] =
    [50, 100, 250, 500, 1_000, 2_500, 10_000, 60_000, 600_000];

/// Samples the node's resource use and duties, and sums the samples up by hour.
pub struct StatusHistory {
    data_dir: Option<PathBuf>,
    /// The counters at the last sample.
    last: Counters,
    recent_samples: VecDeque<HistoryRow>,
    /// The sum of the current hour's samples so far.
    current_hour: Option<HistoryRow>,
    /// The turns that are in no row yet, by their hour. A turn is judged when its round is sealed,
    /// which can be hours later. They are saved with the current hour, to spare the card.
    unsaved_turns: BTreeMap<Timestamp, TurnTotals>,
    pub delays: SealDelays,
}

/// The delays of all seals since the start.
#[derive(Debug, Clone, Copy, Default)]
pub struct SealDelays {
    pub count: u64,
    pub sum_ms: u64,
    /// How many delays were at most each bound of [`SEAL_DELAY_BUCKETS_MS`]. None exceeds `count`.
    pub within: [u64; SEAL_DELAY_BUCKETS_MS.len()],
    last_seal_index: SealIndex,
}

/// The cumulative counters at one moment. A sample is the difference between two such readings.
#[derive(Debug, Clone, Copy, Default)]
struct Counters {
    at: Monotonic,
    cpu_ms: u64,
    written_bytes: u64,
    received_bytes: u64,
    sent_bytes: u64,
    delays: SealDelays,
}

impl StatusHistory {
    /// Starts measuring. Without a data directory, finished hours are not saved.
    pub(crate) fn new(context: &ApiContext, data_dir: Option<&Path>) -> StatusHistory {
        let delays = SealDelays::default();
        let now = context.clock.now();
        let last = Counters::now(now.mono, delays);
        if let Some(dir) = data_dir
            && let Err(error) = HistoryFile::in_dir(dir).repair()
        {
            log::warn!("the history of the status cannot be checked or repaired: {error}");
        }
        StatusHistory {
            data_dir: data_dir.map(Path::to_owned),
            last,
            recent_samples: VecDeque::new(),
            current_hour: None,
            unsaved_turns: BTreeMap::new(),
            delays,
        }
    }

    /// Counts the delay of the newest seal, if this node saw it being decided.
    pub(crate) fn record_seal_delay(&mut self, context: &ApiContext) {
        let Ok(status) = context.engine.borrow().node_status(context.clock.now()) else { return };
        let delays = &mut self.delays;
        if status.seal.index == delays.last_seal_index {
            return;
        }
        delays.last_seal_index = status.seal.index;

        let Some(delay) = status.seal.delay_ms else { return };
        delays.count += 1;
        delays.sum_ms += delay;
        for (within, bound) in delays.within.iter_mut().zip(SEAL_DELAY_BUCKETS_MS) {
            *within += u64::from(delay <= bound);
        }
    }

    /// Takes a sample, if one is due.
    pub(crate) fn tick(&mut self, context: &ApiContext, now: Monotonic) {
        if now >= period_end(self.last.at, SAMPLE_INTERVAL_MS) {
            self.sample(context);
        }
    }

    /// Saves the current hour when the node stops.
    pub(crate) fn save_on_shutdown(&mut self, context: &ApiContext) {
        self.sample(context);
        self.save_hour();
    }

    /// Bytes of the database, and free bytes on its disk.
    pub(crate) fn database_and_free_bytes(&self) -> Option<(u64, u64)> {
        let dir = self.data_dir.as_ref()?;
        let database = dir.join("chain/data.mdb").metadata().ok()?;
        let disk = rustix::fs::statvfs(dir).ok()?;
        Some((database.len(), disk.f_bavail.saturating_mul(disk.f_frsize)))
    }

    /// The rows of the last `hours` hours, and the recent samples.
    pub(crate) fn document(&self, now: Timestamp, hours: u64) -> Result<HistoryDocument, ApiError> {
        let from = (now.0 / HOUR_MS + 1).saturating_sub(hours) * HOUR_MS;
        let mut rows = match self.file() {
            Some(file) => file.read(now, hours).map_err(|error| {
                ApiError::storage_failed(format!("status.history: {error}"), "delete that file")
            })?,
            None => Vec::new(),
        };
        rows.retain(|row| self.current_hour.is_none_or(|current| row.at < current.at));
        rows.extend(self.current_hour);

        for (&at, &turns) in self.unsaved_turns.range(Timestamp(from)..) {
            match rows.binary_search_by_key(&at, |row| row.at) {
                Ok(index) => rows[index] = with_turns(rows[index], turns),
                Err(index) => rows.insert(index, with_turns(empty_row(at), turns)),
            }
        }
        Ok(HistoryDocument { hours: rows, recent: self.recent_samples.iter().copied().collect() })
    }

    /// Measures the time since the last sample, and adds it to the recent samples and to the hour.
    fn sample(&mut self, context: &ApiContext) {
        let now = context.clock.now();
        let (verdict, facts) = &*context.engine.borrow().judge_recently(now);
        let status = facts.as_ref().map(|facts| &facts.status);

        let current = Counters::now(now.mono, self.delays);
        let previous = std::mem::replace(&mut self.last, current);
        let mut row = current.since(&previous);
        row.at = Timestamp(now.wall.0.saturating_sub(now.mono.since(previous.at)));
        row.memory_bytes = process::memory_bytes().unwrap_or(0);
        let (file_bytes, free_bytes) = self.database_and_free_bytes().unwrap_or_default();
        // The size that `status` shows. The file is larger, as it has free pages too.
        let used_bytes = status.and_then(|status| Some(status.disk?.used_bytes));
        row.database_bytes = used_bytes.unwrap_or(file_bytes);
        row.disk_free_bytes = free_bytes;
        if verdict.health == Health::Healthy {
            row.healthy_seconds = row.seconds;
        }

        if self.recent_samples.len() == RECENT_SAMPLES_MAX {
            self.recent_samples.pop_front();
        }

        // A turn to forge is judged when its round is sealed, which can be hours later. So it is saved
        // under the hour in which it took place, and not with `row`. The recent sample includes only
        // the turns of this hour and the previous one.
        let mut sample = row;
        for (hour, turns) in context.engine.borrow().tally.by_hour.take() {
            let turns = TurnTotals { forged: turns.forged, failed: turns.missed + turns.lost };
            let unsaved = self.unsaved_turns.entry(hour).or_default();
            unsaved.forged += turns.forged;
            unsaved.failed += turns.failed;
            if now.wall.since(hour) < 2 * HOUR_MS {
                sample = with_turns(sample, turns);
            }
        }
        self.recent_samples.push_back(sample);

        // With a wrong clock the row would take the place of another hour.
        if status.is_none_or(|status| status.clock.trusted) {
            self.add_to_hour(&row, Timestamp(now.wall.0 / HOUR_MS * HOUR_MS));
        }
    }

    fn add_to_hour(&mut self, row: &HistoryRow, at: Timestamp) {
        if self.current_hour.is_none_or(|hour| hour.at != at) {
            self.save_hour();
            // The node may have run in this hour before.
            let hour = match self.file() {
                Some(file) => stored_row(&file, at),
                None => empty_row(at),
            };
            self.current_hour = Some(hour);
        }
        if let Some(hour) = &mut self.current_hour {
            hour.merge_next_period(row);
        }
    }

    fn save_hour(&mut self) {
        let Some(current) = &mut self.current_hour else { return };
        let mut turns = std::mem::take(&mut self.unsaved_turns);
        *current = with_turns(*current, turns.remove(&current.at).unwrap_or_default());
        let current = *current;
        let Some(file) = self.file() else { return };

        // An older row would take the place of a newer one in the file.
        turns.retain(|at, _| current.at.since(*at) < HOURS_KEPT * HOUR_MS);
        let others = turns.into_iter().map(|(at, turns)| with_turns(stored_row(&file, at), turns));
        if let Err(error) = others.chain([current]).try_for_each(|row| file.write(&row)) {
            log::warn!("the last hour is missing in the history of the status: {error}");
        }
    }

    fn file(&self) -> Option<HistoryFile> {
        self.data_dir.as_deref().map(HistoryFile::in_dir)
    }
}

/// The node's turns in one hour.
#[derive(Clone, Copy, Default)]
struct TurnTotals {
    forged: u64,
    /// Those that were missed or lost.
    failed: u64,
}

/// The row of the hour that begins `at`, which is empty if the file lacks it or cannot be read.
fn stored_row(file: &HistoryFile, at: Timestamp) -> HistoryRow {
    let stored = file.read(at, 1).ok().and_then(|mut rows| rows.pop());
    stored.unwrap_or(empty_row(at))
}

fn empty_row(at: Timestamp) -> HistoryRow {
    HistoryRow { at, ..HistoryRow::default() }
}

fn with_turns(row: HistoryRow, turns: TurnTotals) -> HistoryRow {
    HistoryRow { forged: row.forged + turns.forged, missed: row.missed + turns.failed, ..row }
}

impl Counters {
    fn now(at: Monotonic, delays: SealDelays) -> Counters {
        let (received_bytes, sent_bytes) = byte_count::total_received_and_sent();
        Counters {
            at,
            cpu_ms: process::cpu_ms(),
            written_bytes: process::bytes_written().unwrap_or(0),
            received_bytes,
            sent_bytes,
            delays,
        }
    }

    fn since(&self, last: &Counters) -> HistoryRow {
        let seals = self.delays.count - last.delays.count;
        HistoryRow {
            // Rounding each end, and not the difference, makes the seconds of many rows add up.
            seconds: self.at.0 / 1000 - last.at.0 / 1000,
            cpu_ms: self.cpu_ms.saturating_sub(last.cpu_ms),
            written_bytes: self.written_bytes.saturating_sub(last.written_bytes),
            received_bytes: self.received_bytes - last.received_bytes,
            sent_bytes: self.sent_bytes - last.sent_bytes,
            seals,
            seal_delay_ms: (self.delays.sum_ms - last.delays.sum_ms).checked_div(seals),
            ..HistoryRow::default()
        }
    }
}

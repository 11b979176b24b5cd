//! Measures the node every ten seconds, and keeps a row for each hour.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use hypernode_core::monitor::health::{self, Health};
use hypernode_core::types::clock::{Monotonic, Timestamp};
use serde::{Deserialize, Serialize};

use super::answer::{Answered, ok};
use super::context::ApiContext;
use super::error::ApiError;
use super::query::{count, numbers};
use crate::shell::disk::status_history::{HOUR_MS, HOURS, HistoryFile, Row};
use crate::shell::host::process;
use crate::shell::net::byte_count;

const SAMPLE_MS: u64 = 10_000;
/// An hour of samples.
const RECENT_MAX: usize = 360;
const HOURS_DEFAULT: u64 = 24;
/// The upper bounds of the buckets in which the delays of seals are counted.
pub const DELAY_BOUNDS_MS: [u64; 9] = [50, 100, 250, 500, 1_000, 2_500, 10_000, 60_000, 600_000];

/// `hypernode.history/1`. Rows are the oldest first.
#[derive(Debug, Serialize, Deserialize)]
pub struct HistoryDocument {
    /// One for each hour in which the node ran, the present one too.
    pub hours: Vec<Row>,
    /// One for each ten seconds of the last hour, since the node started.
    pub recent: Vec<Row>,
}

/// What has been measured.
pub struct History {
    data_dir: Option<PathBuf>,
    /// The counters at the last sample.
    last: Counters,
    recent: VecDeque<Row>,
    /// The present hour so far.
    hour: Option<Row>,
    pub delays: SealDelays,
}

/// The delays of all seals since the start.
#[derive(Debug, Clone, Copy, Default)]
pub struct SealDelays {
    pub count: u64,
    pub sum_ms: u64,
    /// How many were within each of [`DELAY_BOUNDS_MS`].
    pub within: [u64; DELAY_BOUNDS_MS.len()],
    last_index: u64,
}

/// Figures that only grow.
#[derive(Debug, Clone, Copy, Default)]
struct Counters {
    at: Monotonic,
    cpu_ms: u64,
    written: u64,
    traffic: (u64, u64),
    /// Slots forged and missed.
    duties: (u64, u64),
    delays: SealDelays,
}

impl History {
    /// Begins now. Without a data directory nothing is kept.
    pub fn new(context: &ApiContext, data_dir: Option<&Path>) -> History {
        let (delays, now) = (SealDelays::default(), context.clock.now());
        let duties =
            context.engine.borrow().status(now).ok().map(|it| (it.duties.forged, it.duties.missed));
        let last = Counters::now(now.mono, duties.unwrap_or_default(), delays);
        History {
            data_dir: data_dir.map(Path::to_owned),
            last,
            recent: VecDeque::new(),
            hour: None,
            delays,
        }
    }

    /// Counts the delay of the newest seal, if this node saw it being decided.
    pub fn note_seal(&mut self, context: &ApiContext) {
        let Ok(status) = context.engine.borrow().status(context.clock.now()) else { return };
        let delays = &mut self.delays;
        let is_new =
            std::mem::replace(&mut delays.last_index, status.seal.index) != status.seal.index;
        let Some(delay) = status.seal.delay_ms.filter(|_| is_new) else { return };
        (delays.count, delays.sum_ms) = (delays.count + 1, delays.sum_ms + delay);
        for (within, bound) in delays.within.iter_mut().zip(DELAY_BOUNDS_MS) {
            *within += u64::from(delay <= bound);
        }
    }

    /// Takes a sample, if one is due.
    pub fn tick(&mut self, context: &ApiContext, now: Monotonic) {
        if now.since(self.last.at) >= SAMPLE_MS {
            self.sample(context);
        }
    }

    /// Keeps the present hour, at the end of the node.
    pub fn finish(&mut self, context: &ApiContext) {
        self.sample(context);
        self.store();
    }

    /// Bytes of the database, and free bytes on its disk.
    pub fn disk(&self) -> Option<(u64, u64)> {
        let dir = self.data_dir.as_ref()?;
        let (database, disk) =
            (dir.join("chain/data.mdb").metadata().ok()?, rustix::fs::statvfs(dir).ok()?);
        Some((database.len(), disk.f_bavail.saturating_mul(disk.f_frsize)))
    }

    fn sample(&mut self, context: &ApiContext) {
        let (now, last) = (context.clock.now(), self.last);
        let status = context.engine.borrow().status(now).ok();
        let duties = status.as_ref().map_or(last.duties, |it| (it.duties.forged, it.duties.missed));
        self.last = Counters::now(now.mono, duties, self.delays);
        let mut row = self.last.since(&last);
        row.at = Timestamp(now.wall.0.saturating_sub(now.mono.since(last.at)));
        row.memory_bytes = process::memory_bytes().unwrap_or(0);
        (row.database_bytes, row.disk_free_bytes) = self.disk().unwrap_or_default();
        if status.as_ref().is_some_and(|it| health::judge(it).health == Health::Healthy) {
            row.healthy_seconds = row.seconds;
        }
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(row);
        // With a wrong clock the row would take the place of another hour.
        if status.is_none_or(|it| it.clock.trusted) {
            self.add_to_hour(&row, Timestamp(now.wall.0 / HOUR_MS * HOUR_MS));
        }
    }

    fn add_to_hour(&mut self, row: &Row, at: Timestamp) {
        if self.hour.is_none_or(|hour| hour.at != at) {
            self.store();
            // The node may have run in this hour before.
            let stored = self.file().and_then(|file| file.read(at, 1).ok()?.pop());
            self.hour = Some(stored.unwrap_or(Row { at, ..Row::default() }));
        }
        self.hour.iter_mut().for_each(|hour| hour.add(row));
    }

    fn store(&self) {
        if let Some(Err(error)) = self.file().zip(self.hour).map(|(file, hour)| file.write(&hour)) {
            log::warn!("the last hour is missing in the history of the status: {error}");
        }
    }

    fn file(&self) -> Option<HistoryFile> {
        self.data_dir.as_deref().map(HistoryFile::of)
    }
}

impl Counters {
    fn now(at: Monotonic, duties: (u64, u64), delays: SealDelays) -> Counters {
        let written = process::bytes_written().unwrap_or(0);
        Counters {
            at,
            cpu_ms: process::cpu_ms(),
            written,
            traffic: byte_count::totals(),
            duties,
            delays,
        }
    }

    fn since(&self, last: &Counters) -> Row {
        let seals = self.delays.count - last.delays.count;
        Row {
            // So rounded that the seconds of many rows add up.
            seconds: self.at.0 / 1000 - last.at.0 / 1000,
            cpu_ms: self.cpu_ms.saturating_sub(last.cpu_ms),
            written_bytes: self.written.saturating_sub(last.written),
            received_bytes: self.traffic.0 - last.traffic.0,
            sent_bytes: self.traffic.1 - last.traffic.1,
            seals,
            seal_delay_ms: (self.delays.sum_ms - last.delays.sum_ms).checked_div(seals),
            forged: self.duties.0.saturating_sub(last.duties.0),
            missed: self.duties.1.saturating_sub(last.duties.1),
            ..Row::default()
        }
    }
}

/// The rows of the last hours.
pub fn read(history: &History, context: &ApiContext, query: &str) -> Answered {
    let hours = count(&numbers(query, &["hours"])?, "hours", HOURS_DEFAULT, HOURS)?;
    let stored = history.file().map(|file| file.read(context.clock.now().wall, hours)).transpose();
    let stored = stored.map_err(|error| {
        ApiError::storage(format!("status.history: {error}"), "delete that file")
    })?;
    let mut hours = stored.unwrap_or_default();
    hours.retain(|row| history.hour.is_none_or(|present| row.at < present.at));
    hours.extend(history.hour);
    ok(
        "hypernode.history/1",
        HistoryDocument { hours, recent: history.recent.iter().copied().collect() },
    )
}

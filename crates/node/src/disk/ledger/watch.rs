//! Polls the PoW ledger, and stores a summary from which a restarted node continues.
//!
//! The summary is only a cache. If it is lost or of another ledger, the whole ledger is read again.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use hypernode_core::coin::registry::ledger::{LedgerFollower, SUMMARY_BYTES_MAX};
use hypernode_core::contract::event::Input;
use hypernode_core::contract::ledger_news::LedgerNews;

use super::{LedgerFile, now};
use crate::disk::directory;
use crate::disk::file_io::{if_found, read_up_to};
use crate::host::alarm::Alarm;

/// The name of the summary in the data directory.
const SUMMARY_FILE: &str = "ledger.summary";
/// The longest pause between two polls of a ledger that has nothing new.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(5);
/// The time budget of one read. The event loop needs about as long again to process the result.
const READ_BUDGET: Duration = Duration::from_millis(5);

/// Polls the PoW ledger.
pub struct LedgerPoller {
    file: LedgerFile,
    summary_path: PathBuf,
    poll_interval: Duration,
    next_poll_at: Instant,
    alarm: Alarm,
    /// Whether we have already tried to give the stored summary to the core.
    has_tried_stored_summary: bool,
}

impl LedgerPoller {
    /// Creates a poller that reads the ledger at `path` at least four times per slot.
    pub fn new(path: &Path, data_dir: &Path, slot_ms: u64) -> LedgerPoller {
        LedgerPoller {
            file: LedgerFile::new(path),
            summary_path: data_dir.join(SUMMARY_FILE),
            poll_interval: POLL_INTERVAL_MAX.min(Duration::from_millis(slot_ms / 4)),
            next_poll_at: now(),
            alarm: Alarm::default(),
            has_tried_stored_summary: false,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.file.path()
    }

    /// Waits until the next poll is due.
    pub async fn wait(&self) {
        self.alarm.wait_until(self.next_poll_at).await;
    }

    /// Whether the next poll is late by a whole pause.
    pub(crate) fn is_overdue(&self) -> bool {
        now() >= self.next_poll_at + self.poll_interval
    }

    /// Reads the blocks after the follower's tip, and schedules the next poll. A follower that has
    /// no tip yet gets the stored summary first.
    pub fn look(&mut self, follower: &LedgerFollower) -> Input {
        if follower.tip().is_none() && !self.has_tried_stored_summary {
            self.has_tried_stored_summary = true;
            if let Some(bytes) = self.read_summary() {
                return Input::LedgerSummary(bytes);
            }
        }
        let news = self.file.read(follower.tip(), READ_BUDGET);
        let should_pause = match &news {
            LedgerNews::Blocks { end, .. } => *end,
            LedgerNews::Gone { .. } | LedgerNews::Anew => false,
            LedgerNews::Fault(_) => true,
        };
        self.next_poll_at = now();
        if should_pause {
            self.next_poll_at += self.poll_interval;
        }
        Input::Ledger(news)
    }

    /// Delays the next poll by one pause, and lets it offer the summary again.
    pub fn rest(&mut self) {
        self.next_poll_at = now() + self.poll_interval;
        self.has_tried_stored_summary = false;
    }

    fn read_summary(&self) -> Option<Vec<u8>> {
        let read = File::open(&self.summary_path)
            .and_then(|file| read_up_to(file, SUMMARY_BYTES_MAX as u64));
        match if_found(read) {
            Ok(summary) => summary,
            Err(error) => {
                log::warn!("the ledger is read anew: {}: {error}", self.summary_path.display());
                None
            }
        }
    }

    /// Saves the follower's state for the next start. This blocks for 100 ms or more, so call it
    /// only at shutdown.
    pub fn keep_summary(&self, follower: &LedgerFollower) {
        let Some(bytes) = follower.summary() else { return };
        let written = directory::replace(&self.summary_path, |file| file.write_all(&bytes));
        if let Err(error) = written {
            log::warn!(
                "{}: {error}; a start will read the ledger anew",
                self.summary_path.display()
            );
        }
    }
}

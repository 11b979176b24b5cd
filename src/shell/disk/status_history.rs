//! The history of a node's status: one row for each hour of the last year
//! (`docs/internals/storage.md`).
//!
//! The file is a ring buffer with one entry for each hour. Nothing is flushed: a power cut may lose
//! the newest row, and a checksum detects a torn one.

use std::fs::{File, OpenOptions};
use std::io::{self};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::codec;
use hypernode_core::types::hash::hash;
use serde::{Deserialize, Serialize};

use super::file_permissions;
use crate::shell::disk::file_io::if_found;

/// The hours of a leap year.
pub(crate) const HOURS_KEPT: u64 = 366 * 24;
/// Milliseconds in an hour.
pub(crate) const HOUR_MS: u64 = 3_600_000;
/// The file's name in the data directory.
const FILE: &str = "status.history";
/// The size of an entry in the file: a checksum, the row, and padding.
const ENTRY_BYTES: usize = 128;
const CHECKSUM_BYTES: usize = 8;

/// A node's statistics over one period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Row {
    /// When the period began.
    pub at: Timestamp,
    /// How long the node ran in the period.
    pub seconds: u64,
    pub healthy_seconds: u64,
    pub cpu_ms: u64,
    /// The peak memory use in the period.
    pub memory_bytes: u64,
    /// The size of the database at the end of the period.
    pub database_bytes: u64,
    pub disk_free_bytes: u64,
    pub written_bytes: u64,
    pub received_bytes: u64,
    pub sent_bytes: u64,
    /// The number of seals whose delay, from the end of their round's last slot, is known.
    pub seals: u64,
    /// The mean delay of the period's seals.
    pub seal_delay_ms: Option<u64>,
    /// The number of our own slots in which we forged a block.
    pub forged: u64,
    pub missed: u64,
}

/// The file of a node's history.
#[derive(Debug)]
pub(crate) struct HistoryFile {
    path: PathBuf,
}

impl Row {
    /// Extends this period by the one that follows it.
    pub(crate) fn merge_next_period(&mut self, next: &Row) {
        let delays = |row: &Row| row.seal_delay_ms.unwrap_or(0).saturating_mul(row.seals);
        let seals = self.seals + next.seals;
        *self = Row {
            at: self.at,
            seconds: self.seconds + next.seconds,
            healthy_seconds: self.healthy_seconds + next.healthy_seconds,
            cpu_ms: self.cpu_ms + next.cpu_ms,
            memory_bytes: self.memory_bytes.max(next.memory_bytes),
            written_bytes: self.written_bytes + next.written_bytes,
            received_bytes: self.received_bytes + next.received_bytes,
            sent_bytes: self.sent_bytes + next.sent_bytes,
            seals,
            seal_delay_ms: delays(self)
                .saturating_add(delays(next))
                .saturating_add(seals / 2)
                .checked_div(seals),
            forged: self.forged + next.forged,
            missed: self.missed + next.missed,
            ..*next
        };
    }
}

impl HistoryFile {
    /// The history file in a node's data directory.
    pub(crate) fn in_dir(data_dir: &Path) -> HistoryFile {
        HistoryFile { path: data_dir.join(FILE) }
    }

    /// Writes the row of an hour, over any earlier row at its offset.
    pub(crate) fn write(&self, row: &Row) -> io::Result<()> {
        let mut bytes = codec::encode(row);
        // Realistic counts always fit. A longer row would be cut off, and skipped when read.
        bytes.resize(ENTRY_BYTES - CHECKSUM_BYTES, 0);
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&self.path)?;
        file_permissions::give(&file, &self.path);
        file.write_all_at(
            &[&checksum(&bytes)[..], &bytes].concat(),
            file_offset_of_hour(row.at.0 / HOUR_MS),
        )
    }

    /// Reads the rows of the `hours` hours that end with that of `last`, the oldest first.
    pub(crate) fn read(&self, last: Timestamp, hours: u64) -> io::Result<Vec<Row>> {
        let Some(file) = if_found(File::open(&self.path))? else { return Ok(Vec::new()) };
        let next = last.0 / HOUR_MS + 1;
        let row = |hour: u64| {
            let mut entry = [0; ENTRY_BYTES];
            file.read_exact_at(&mut entry, file_offset_of_hour(hour)).ok()?;
            let (sum, bytes) = entry.split_at(CHECKSUM_BYTES);
            let row = codec::decode_start::<Row>(bytes).ok()?;
            (row.at.0 == hour * HOUR_MS && sum == checksum(bytes)).then_some(row)
        };
        Ok((next.saturating_sub(hours.min(HOURS_KEPT))..next).filter_map(row).collect())
    }
}

fn file_offset_of_hour(hour: u64) -> u64 {
    hour % HOURS_KEPT * ENTRY_BYTES as u64
}

fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    *hash("status-history", &[bytes]).0.first_chunk().expect("a hash has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_keeps_one_year_and_no_torn_row() {
        let dir = tempfile::tempdir().unwrap();
        let history = HistoryFile::in_dir(dir.path());
        let row = |hour: u64| Row {
            at: Timestamp(hour * HOUR_MS),
            sent_bytes: hour << 20,
            ..Row::default()
        };
        let end = 500_000 + 2 * HOURS_KEPT;
        (500_000..=end)
            .filter(|hour| *hour != end - 1)
            .for_each(|hour| history.write(&row(hour)).unwrap());
        assert_eq!(history.path.metadata().unwrap().len(), HOURS_KEPT * 128);
        assert_eq!(history.read(row(end).at, u64::MAX).unwrap().len() as u64, HOURS_KEPT - 1);
        assert_eq!(history.read(row(end).at, 3).unwrap(), [row(end - 2), row(end)]);

        let file = OpenOptions::new().write(true).open(&history.path).unwrap();
        file.write_all_at(&[9], file_offset_of_hour(end) + 16).unwrap();
        assert_eq!(history.read(row(end).at, 3).unwrap(), [row(end - 2)]);
    }

    #[test]
    fn rows_add_up() {
        let mut row = Row {
            seconds: 10,
            memory_bytes: 9,
            seals: 3,
            seal_delay_ms: Some(10),
            ..Row::default()
        };
        row.merge_next_period(&Row {
            seconds: 5,
            memory_bytes: 7,
            database_bytes: 4,
            seals: 1,
            seal_delay_ms: Some(50),
            ..Row::default()
        });
        assert_eq!(
            (row.seconds, row.memory_bytes, row.database_bytes, row.seal_delay_ms),
            (15, 9, 4, Some(20))
        );
    }
}

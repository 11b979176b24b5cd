//! The history of a node's status: one row for each hour of the last year.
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

use super::file_permissions;
use crate::documents::HistoryRow;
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

/// The file of a node's history.
#[derive(Debug)]
pub(crate) struct HistoryFile {
    path: PathBuf,
}

impl HistoryFile {
    /// The history file in a node's data directory.
    pub(crate) fn in_dir(data_dir: &Path) -> HistoryFile {
        HistoryFile { path: data_dir.join(FILE) }
    }

    /// Writes the row of an hour, over any earlier row at its offset.
    pub(crate) fn write(&self, row: &HistoryRow) -> io::Result<()> {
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
    pub(crate) fn read(&self, last: Timestamp, hours: u64) -> io::Result<Vec<HistoryRow>> {
        let Some(file) = if_found(File::open(&self.path))? else { return Ok(Vec::new()) };
        let next = last.0 / HOUR_MS + 1;
        let row = |hour: u64| {
            let mut entry = [0; ENTRY_BYTES];
            file.read_exact_at(&mut entry, file_offset_of_hour(hour)).ok()?;
            let (sum, bytes) = entry.split_at(CHECKSUM_BYTES);
            let row = codec::decode_start::<HistoryRow>(bytes).ok()?;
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
        let row = |hour: u64| HistoryRow {
            at: Timestamp(hour * HOUR_MS),
            sent_bytes: hour << 20,
            ..HistoryRow::default()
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
        let mut row = HistoryRow {
            seconds: 10,
            memory_bytes: 9,
            seals: 3,
            seal_delay_ms: Some(10),
            ..HistoryRow::default()
        };
        row.merge_next_period(&HistoryRow {
            seconds: 5,
            memory_bytes: 7,
            database_bytes: 4,
            seals: 1,
            seal_delay_ms: Some(50),
            ..HistoryRow::default()
        });
        assert_eq!(
            (row.seconds, row.memory_bytes, row.database_bytes, row.seal_delay_ms),
            (15, 9, 4, Some(20))
        );
    }
}

//! The history of a node's status: one row for each hour of the last year.
//!
//! The file is a ring buffer with one entry for each hour. No row is flushed: a power cut may lose
//! the newest row, and a checksum detects a torn one.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::codec;
use hypernode_core::types::hash::hash;

use super::file_io::{if_found, is_bad_block, read_up_to};
use super::{directory, small_file};
use crate::api_types::HistoryRow;

/// The hours of a leap year.
pub const HOURS_KEPT: u64 = 366 * 24;
/// Milliseconds in an hour.
pub const HOUR_MS: u64 = 3_600_000;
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
        let entry = [&checksum(&bytes)[..], &bytes].concat();
        let offset = file_offset_of_hour(row.at.0 / HOUR_MS);
        match if_found(OpenOptions::new().write(true).open(&self.path))? {
            Some(file) => file.write_all_at(&entry, offset),
            // Neither a power cut nor a full disk may leave an empty file, which counts as damaged.
            None => directory::replace(&self.path, |file| file.write_all_at(&entry, offset)),
        }
    }

    /// Sets a damaged file aside, so that the loss is reported, and keeps its intact rows.
    ///
    /// The entries of hours in which the node did not run are zeros. But the file grows only when a
    /// row is written, so its last entry must be a row.
    pub(crate) fn repair(&self) -> io::Result<()> {
        let Some(file) = if_found(File::open(&self.path))? else { return Ok(()) };
        let bytes = match read_up_to(file, HOURS_KEPT * ENTRY_BYTES as u64) {
            Err(error) if is_bad_block(&error) => Vec::new(),
            read => read?,
        };
        let entries = bytes.chunks(ENTRY_BYTES);
        let ends_in_row = entries.clone().next_back().is_some_and(is_intact);
        let is_undamaged = ends_in_row
            && entries.clone().all(|entry| entry == [0; ENTRY_BYTES] || is_intact(entry));
        if is_undamaged {
            return Ok(());
        }

        small_file::set_aside(&self.path);
        let mut intact = (0..).zip(entries).filter(|(_, entry)| is_intact(entry)).peekable();
        if intact.peek().is_none() {
            return Ok(());
        }
        directory::replace(&self.path, |file| {
            intact.try_for_each(|(hour, entry)| file.write_all_at(entry, file_offset_of_hour(hour)))
        })
    }

    /// Reads the rows of the `hours` hours that end with that of `last`, the oldest first.
    pub(crate) fn read(&self, last: Timestamp, hours: u64) -> io::Result<Vec<HistoryRow>> {
        let Some(file) = if_found(File::open(&self.path))? else { return Ok(Vec::new()) };
        let end_hour = last.0 / HOUR_MS + 1;
        let first_hour = end_hour.saturating_sub(hours.min(HOURS_KEPT));
        Ok((first_hour..end_hour).filter_map(|hour| read_row(&file, hour)).collect())
    }
}

/// Reads the row of an hour. `None` if its entry is missing, damaged, or of another year.
fn read_row(file: &File, hour: u64) -> Option<HistoryRow> {
    let mut entry = [0; ENTRY_BYTES];
    file.read_exact_at(&mut entry, file_offset_of_hour(hour)).ok()?;
    let (sum, bytes) = entry.split_at(CHECKSUM_BYTES);
    let row = codec::decode_start::<HistoryRow>(bytes).ok()?;
    (row.at.0 == hour * HOUR_MS && sum == checksum(bytes)).then_some(row)
}

fn file_offset_of_hour(hour: u64) -> u64 {
    hour % HOURS_KEPT * ENTRY_BYTES as u64
}

fn is_intact(entry: &[u8]) -> bool {
    entry.len() == ENTRY_BYTES && entry[..CHECKSUM_BYTES] == checksum(&entry[CHECKSUM_BYTES..])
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
    fn damaged_file_is_set_aside_once_and_its_intact_rows_stay() {
        let count_rows_after = |harm: fn(&mut Vec<u8>)| {
            let dir = tempfile::tempdir().unwrap();
            let history = HistoryFile::in_dir(dir.path());
            for at in [1, 8, 9].map(|hour| Timestamp(hour * HOUR_MS)) {
                history.write(&HistoryRow { at, ..HistoryRow::default() }).unwrap();
            }
            let finds_damage = || {
                history.repair().unwrap();
                std::fs::remove_file(small_file::DamageOutcome::Lost.remains_of(&history.path))
                    .is_ok()
            };
            assert!(!finds_damage());
            let mut bytes = std::fs::read(&history.path).unwrap();
            harm(&mut bytes);
            std::fs::write(&history.path, bytes).unwrap();
            assert_eq!([finds_damage(), finds_damage()], [true, false]);
            history.read(Timestamp(9 * HOUR_MS), 10).unwrap().len()
        };
        assert_eq!(count_rows_after(Vec::clear), 0);
        assert_eq!(count_rows_after(|it| it.fill(0)), 0);
        assert_eq!(count_rows_after(|it| it.truncate(it.len() / 2)), 1);
        assert_eq!(count_rows_after(|it| it[ENTRY_BYTES] ^= 1), 2);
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

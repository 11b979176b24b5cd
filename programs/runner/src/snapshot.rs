//! Serialises a state: a version line, the cursor, the ranges, the rows, and after the switch the
//! accounts. The hash of these bytes is the *root*, and a file with them is a *snapshot*.
//!
//! Cursor, keys and values each follow their length in four bytes, and an empty key ends a table.
//! The root is computed from all rows each time. One that is kept up to date with each call would
//! be cheaper, but would not show what a disk has changed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;

use blake2::Digest;
use heed::{PutFlags, RoTxn};
use hypernode_spaces::encoding::{Hasher, StateRoot, encode, hex};
use hypernode_spaces::error::Fault;
use hypernode_spaces::layout::{CONFIRMED_PREFIX, snapshot_file};

use crate::database::{Database, Head};
use crate::log::Snapshot;

/// The line that begins a snapshot: version 1 before the switch, and version 2 after it.
const VERSION_LINES: [&[u8; 21]; 2] = [b"hypernode snapshot 1\n", b"hypernode snapshot 2\n"];
/// Begins the file name of a snapshot until it is confirmed. Other members rely only on confirmed ones.
const UNCONFIRMED_PREFIX: &str = "unconfirmed-";
/// The temporary file into which we write a snapshot of our own state.
const OWN_SNAPSHOT_TEMP_FILE: &str = "made.tmp";
pub(crate) const DOWNLOAD_FILE: &str = "fetched.tmp";
/// A transaction holds its pages in memory, so a snapshot is loaded in pieces.
const LOAD_CHUNK_BYTES: usize = 4 * 1024 * 1024;
/// How many snapshots are kept that still wait for enough members to confirm their root.
const UNCONFIRMED_SNAPSHOTS_MAX: usize = 2;

/// Hashes and counts what it is given, and passes it on to a file if there is one.
#[derive(Default)]
struct HashingWriter {
    hasher: Hasher,
    bytes_written: u64,
    file: Option<File>,
}

impl Write for HashingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(file) = &mut self.file {
            file.write_all(bytes)?;
        }
        self.hasher.update(bytes);
        self.bytes_written += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        match &self.file {
            Some(file) => file.sync_all(),
            None => Ok(()),
        }
    }
}

/// Computes the root of a state, and also writes an unconfirmed snapshot if `makes_snapshot`.
pub(crate) fn hash_state(
    database: &Database,
    txn: &RoTxn<'_>,
    head: &Head,
    makes_snapshot: bool,
) -> Result<(StateRoot, Option<Snapshot>), Fault> {
    let cursor = &head.cursor;
    let draft = database.dir.join(OWN_SNAPSHOT_TEMP_FILE);
    let file = if makes_snapshot { Some(File::create(&draft)?) } else { None };
    let mut out =
        BufWriter::with_capacity(1 << 16, HashingWriter { file, ..HashingWriter::default() });
    out.write_all(VERSION_LINES[usize::from(head.is_switched)])?;
    write_field(&mut out, &encode(cursor))?;
    for table in head.hashed_tables() {
        for row in database.table(*table).iter(txn)? {
            let (key, value) = row?;
            write_field(&mut out, key)?;
            write_field(&mut out, value)?;
        }
        write_field(&mut out, &[])?;
    }
    out.flush()?;

    let (HashingWriter { hasher, bytes_written: bytes, .. }, _) = out.into_parts();
    let root: StateRoot = hasher.finalize().into();
    if !makes_snapshot {
        return Ok((root, None));
    }
    let height = cursor.height;
    fs::rename(draft, database.dir.join(format!("{UNCONFIRMED_PREFIX}{height}")))?;
    let snapshot = Snapshot {
        topic: cursor.topic.clone(),
        height,
        records: cursor.records_below,
        bytes,
        root: hex(&root),
    };
    Ok((root, Some(snapshot)))
}

/// Whether the file can be read, and hashes to the snapshot's root.
pub(crate) fn is_intact(path: &Path, snapshot: &Snapshot) -> bool {
    let mut writer = HashingWriter::default();
    let is_read = File::open(path).and_then(|mut file| io::copy(&mut file, &mut writer)).is_ok();
    is_read && hex(&writer.hasher.finalize().into()) == snapshot.root
}

/// Replaces the state with a verified snapshot. The cursor is stored last, so the next start
/// discards an interrupted load.
pub(crate) fn load(database: &Database, height: u64) -> Result<Head, Fault> {
    let mut file = BufReader::new(File::open(snapshot_file(&database.dir, height))?);
    let mut line = [0; VERSION_LINES[0].len()];
    file.read_exact(&mut line)?;
    if !VERSION_LINES.contains(&&line) {
        return Err(later_version_error());
    }
    let cursor =
        postcard::from_bytes(&read_field(&mut file)?).map_err(|_| later_version_error())?;
    let head = Head { cursor, is_switched: line == *VERSION_LINES[1], block: None };

    let mut txn = database.env.write_txn()?;
    let mut bytes = LOAD_CHUNK_BYTES;
    database.clear(&mut txn)?;
    for table in head.hashed_tables().iter().map(|table| database.table(*table)) {
        loop {
            let key = read_field(&mut file)?;
            if key.is_empty() {
                break;
            }
            if bytes >= LOAD_CHUNK_BYTES {
                database.commit(txn)?;
                txn = database.env.write_txn()?;
                bytes = 0;
            }
            let value = read_field(&mut file)?;
            table.put_with_flags(&mut txn, PutFlags::APPEND, &key, &value)?;
            bytes += key.len() + value.len();
        }
    }
    database.commit_with_head(txn, &head)?;
    Ok(head)
}

fn later_version_error() -> Fault {
    Fault::Broken("the snapshot is of a later version; update this program".to_owned())
}

/// Durably renames the unconfirmed snapshot at `height`, so that it is kept and served.
pub(crate) fn confirm(dir: &Path, height: u64) -> io::Result<()> {
    fs::rename(dir.join(format!("{UNCONFIRMED_PREFIX}{height}")), snapshot_file(dir, height))?;
    File::open(dir)?.sync_all()
}

/// Deletes the snapshots that are no longer needed. `agreed` are the heights of those that enough
/// members hold.
///
/// A snapshot that we announced may become agreed at any time, so it stays until a later one is.
pub(crate) fn delete_old(dir: &Path, agreed: &[u64]) -> io::Result<()> {
    let held = list_heights(dir, CONFIRMED_PREFIX)?;
    let needed = agreed.iter().filter(|height| held.contains(height)).max().unwrap_or(&0);
    held.range(..needed).try_for_each(|height| fs::remove_file(snapshot_file(dir, *height)))?;
    let mut unconfirmed =
        list_heights(dir, UNCONFIRMED_PREFIX)?.into_iter().rev().skip(UNCONFIRMED_SNAPSHOTS_MAX);
    unconfirmed
        .try_for_each(|height| fs::remove_file(dir.join(format!("{UNCONFIRMED_PREFIX}{height}"))))
}

/// Deletes all snapshots but those at these heights.
pub(crate) fn delete_all_but(dir: &Path, agreed: &[u64]) -> io::Result<()> {
    for prefix in [CONFIRMED_PREFIX, UNCONFIRMED_PREFIX] {
        for height in list_heights(dir, prefix)?.iter().filter(|height| !agreed.contains(height)) {
            fs::remove_file(dir.join(format!("{prefix}{height}")))?;
        }
    }
    Ok(())
}

fn list_heights(dir: &Path, prefix: &str) -> io::Result<BTreeSet<u64>> {
    let entries = fs::read_dir(dir)?.flatten();
    let heights = entries
        .filter_map(|entry| entry.file_name().to_str()?.strip_prefix(prefix)?.parse::<u64>().ok());
    Ok(heights.collect())
}

fn write_field(out: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    out.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes())?;
    out.write_all(bytes)
}

fn read_field(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    file.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_that_we_hold_stays_until_a_later_one_is_agreed() {
        let dir = tempfile::tempdir().unwrap();
        (1..=8).for_each(|height| {
            fs::write(dir.path().join(format!("{UNCONFIRMED_PREFIX}{height}")), []).unwrap()
        });
        (1..=5).for_each(|height| confirm(dir.path(), height).unwrap());
        delete_old(dir.path(), &[9, 2, 1]).unwrap();
        let left: BTreeSet<_> =
            fs::read_dir(&dir).unwrap().map(|it| it.unwrap().file_name()).collect();
        let expected = [
            "snapshot-2",
            "snapshot-3",
            "snapshot-4",
            "snapshot-5",
            "unconfirmed-7",
            "unconfirmed-8",
        ];
        assert_eq!(left, expected.map(Into::into).into());
    }
}

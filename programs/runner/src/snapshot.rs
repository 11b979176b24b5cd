//! The image of a space: a first line, the cursor, the ranges, the rows, and after the switch the accounts.
//! Its hash is the root, and its file a snapshot.
//!
//! Cursor, keys and values each follow their length in four bytes, and an empty key ends a table. The root is computed from all
//! rows each time. One that is kept up to date with each call would be cheaper, but would not show what a disk has changed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use ct_codecs::{Encoder, Hex};
use heed::{PutFlags, RoTxn};

use crate::database::{Database, Head};
use crate::log::Snapshot;
use crate::program::Fault;

/// Before the switch, and after it.
const FIRST_LINES: [&[u8; 21]; 2] = [b"hypernode snapshot 1\n", b"hypernode snapshot 2\n"];
/// Of the files that other members rely on, and of those that wait until enough members have the same root.
const HELD: &str = "snapshot-";
const UNCONFIRMED: &str = "unconfirmed-";
/// Files that are being written: by this member, and from another.
const MADE: &str = "made.tmp";
pub(crate) const FETCHED: &str = "fetched.tmp";
/// A transaction holds its pages in memory, so a snapshot is loaded in pieces.
const LOAD_BYTES: usize = 4 * 1024 * 1024;
/// So many unconfirmed ones stay.
const UNCONFIRMED_MAX: usize = 2;

/// BLAKE2b-256 of an image.
pub(crate) type Root = [u8; 32];
pub(crate) type Hasher = Blake2b<U32>;

/// Hashes and counts what it is given, and passes it on to a file if there is one.
#[derive(Default)]
struct Image {
    hasher: Hasher,
    bytes: u64,
    file: Option<File>,
}

impl Write for Image {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.iter_mut().try_for_each(|file| file.write_all(bytes))?;
        self.hasher.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.iter().try_for_each(File::sync_all)
    }
}

/// The file of the snapshot at a height, in the directory of a space.
pub fn snapshot_file(dir: &Path, height: u64) -> PathBuf {
    dir.join(format!("{HELD}{height}"))
}

pub(crate) fn hex(root: &Root) -> String {
    Hex::encode_to_string(root).expect("it is short")
}

/// The root of a state. With `is_kept` the image is written, too.
pub(crate) fn scan(
    database: &Database,
    txn: &RoTxn<'_>,
    head: &Head,
    is_kept: bool,
) -> Result<(Root, Option<Snapshot>), Fault> {
    let (cursor, draft) = (&head.cursor, database.dir.join(MADE));
    let file = is_kept.then(|| File::create(&draft)).transpose()?;
    let mut out = BufWriter::with_capacity(1 << 16, Image { file, ..Image::default() });
    out.write_all(FIRST_LINES[usize::from(head.is_switched)])?;
    put(&mut out, &postcard::to_stdvec(cursor).expect("it is plain data"))?;
    for table in head.tables() {
        for row in database.table(*table).iter(txn)? {
            let (key, value) = row?;
            put(&mut out, key).and_then(|()| put(&mut out, value))?;
        }
        put(&mut out, &[])?;
    }
    out.flush()?;
    let (Image { hasher, bytes, .. }, _) = out.into_parts();
    let (root, height) = (hasher.finalize().into(), cursor.height);
    if is_kept {
        fs::rename(draft, database.dir.join(format!("{UNCONFIRMED}{height}")))?;
    }
    let (topic, records) = (cursor.topic.clone(), cursor.records_below);
    Ok((root, is_kept.then(|| Snapshot { topic, height, records, bytes, root: hex(&root) })))
}

/// Whether a file is this snapshot.
pub(crate) fn is_whole(path: &Path, snapshot: &Snapshot) -> bool {
    let mut image = Image::default();
    let is_read = File::open(path).and_then(|mut file| io::copy(&mut file, &mut image)).is_ok();
    is_read && hex(&image.hasher.finalize().into()) == snapshot.root
}

/// Replaces the state by a snapshot that is known to be whole. The cursor is stored last, so a part of it never counts.
pub(crate) fn load(database: &Database, height: u64) -> Result<Head, Fault> {
    let mut file = BufReader::new(File::open(snapshot_file(&database.dir, height))?);
    let mut line = [0; FIRST_LINES[0].len()];
    file.read_exact(&mut line)?;
    let cursor = FIRST_LINES.contains(&&line).then(|| take(&mut file)).transpose()?;
    let cursor = cursor.and_then(|bytes| postcard::from_bytes(&bytes).ok()).ok_or_else(|| {
        Fault::Broken("the snapshot is of a later version; update this program".to_owned())
    })?;
    let head = Head { cursor, is_switched: line == *FIRST_LINES[1], block: None };
    let (mut txn, mut bytes) = (database.env.write_txn()?, LOAD_BYTES);
    database.clear(&mut txn)?;
    for table in head.tables().iter().map(|it| database.table(*it)) {
        while let Some(key) = Some(take(&mut file)?).filter(|key| !key.is_empty()) {
            if bytes >= LOAD_BYTES {
                database.commit(txn)?;
                (txn, bytes) = (database.env.write_txn()?, 0);
            }
            let value = take(&mut file)?;
            table.put_with_flags(&mut txn, PutFlags::APPEND, &key, &value)?;
            bytes += key.len() + value.len();
        }
    }
    database.finish(txn, &head).map(|()| head)
}

/// From now on the snapshot that was made at this height stays.
pub(crate) fn confirm(dir: &Path, height: u64) -> io::Result<()> {
    fs::rename(dir.join(format!("{UNCONFIRMED}{height}")), snapshot_file(dir, height))?;
    File::open(dir)?.sync_all()
}

/// Deletes the snapshots that are no longer needed. `agreed` are the heights of those that enough members hold.
///
/// One that we have said we hold may become agreed at any time. So it stays until we hold a later one that is.
pub(crate) fn delete_old(dir: &Path, agreed: &[u64]) -> io::Result<()> {
    let held = heights(dir, HELD)?;
    let needed = agreed.iter().filter(|it| held.contains(it)).max().unwrap_or(&0);
    held.range(..needed).try_for_each(|height| fs::remove_file(snapshot_file(dir, *height)))?;
    let mut unconfirmed = heights(dir, UNCONFIRMED)?.into_iter().rev().skip(UNCONFIRMED_MAX);
    unconfirmed.try_for_each(|height| fs::remove_file(dir.join(format!("{UNCONFIRMED}{height}"))))
}

/// Deletes all snapshots but those at these heights.
pub(crate) fn delete_all_but(dir: &Path, agreed: &[u64]) -> io::Result<()> {
    for prefix in [HELD, UNCONFIRMED] {
        for height in heights(dir, prefix)?.iter().filter(|it| !agreed.contains(it)) {
            fs::remove_file(dir.join(format!("{prefix}{height}")))?;
        }
    }
    Ok(())
}

fn heights(dir: &Path, prefix: &str) -> io::Result<BTreeSet<u64>> {
    let height_of =
        |entry: fs::DirEntry| entry.file_name().to_str()?.strip_prefix(prefix)?.parse().ok();
    Ok(fs::read_dir(dir)?.flatten().filter_map(height_of).collect())
}

fn put(out: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    out.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes())?;
    out.write_all(bytes)
}

fn take(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    file.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    file.read_exact(&mut bytes).map(|()| bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_that_we_hold_stays_until_a_later_one_is_agreed() {
        let dir = tempfile::tempdir().unwrap();
        (1..=8).for_each(|height| {
            fs::write(dir.path().join(format!("{UNCONFIRMED}{height}")), []).unwrap()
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

//! The journal: a file beside the database, in which a batch is safe after one page and one flush
//! (`docs/protocol/13-storage.md`).
//!
//! A commit of LMDB takes two flushes, and rewrites every page from the changed leaves up to the
//! root. So batches are appended here, and LMDB takes many of them in with one commit. After each
//! commit the file is written from its start again, and nothing in it is ever erased. That leaves
//! four dangers:
//!
//! - **Entries of another time or another database.** The checksum of the first entry covers the
//!   [`JournalId`], which names one state of one database.
//! - **A gap.** A power cut can keep a later entry and lose an earlier one. The checksum of every
//!   other entry covers that of the entry before it, and the replay ends at the first bad one.
//! - **A torn page.** A page that was flushed is not written again, so the entry after a flush
//!   begins a new page.
//! - **Damage.** A bad entry looks like the end of the journal. So a *flush mark* follows the last
//!   entry, and says how much was flushed before the mark was written. No power cut can end the
//!   replay before that point (`journal/damage.rs`).
//!
//! A node that seals alone cannot fetch lost entries from anybody. It writes all bytes a second
//! time, `JOURNAL_BYTES` further on, and the replay takes each entry from either copy.
//!
//! An entry is `length (4) ‖ checksum (16) ‖ rows`, and a row is `key length (4) ‖ tree key ‖ value
//! length (4) ‖ stored value`. Lengths are big-endian.
//!
//! A value length of `0xffffffff` deletes the row. Each of these hashes is cut to 16 bytes:
//!
//! - The id is `H("journal", salt ‖ number of the database's last transaction as u64)`. The *salt*
//!   is 16 random bytes in the database, which each start replaces and a clean stop deletes.
//! - A checksum is `H("journal entry", previous checksum ‖ rows)`. For the first entry, the id
//!   stands in for the previous checksum.
//! - A flush mark is `tag ‖ end of the last flushed entry (4) ‖ H("journal mark", tag ‖ that end)`,
//!   and its tag is `H("journal mark", id)`.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

use hypernode_core::types::hash::hash;

use self::damage::FlushMark;
use super::ZEROS;
use super::changes::Changes;
use crate::disk::file_io::if_found;
use crate::disk::{directory, file_permissions};
use crate::host::{crash, random};

pub(super) mod damage;

/// The size of one copy in the file, and the most memory that its changes may take.
pub(super) const JOURNAL_BYTES: usize = 2 * 1024 * 1024;
pub(super) const JOURNAL_FILE: &str = "journal";
/// Where in the file the two copies begin.
const COPY_OFFSETS: [usize; 2] = [0, JOURNAL_BYTES];
/// The unit in which file systems write.
const PAGE_BYTES: usize = 4096;
const LENGTH_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 16;
const HEADER_BYTES: usize = LENGTH_BYTES + CHECKSUM_BYTES;
/// The value length of a row that is deleted.
const DELETED: [u8; LENGTH_BYTES] = [0xff; LENGTH_BYTES];

type Checksum = [u8; CHECKSUM_BYTES];

/// Names the one state of a database to which the entries of a journal apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct JournalId(Checksum);

impl JournalId {
    /// `salt` is the random number in the database's metadata, and tells it from other databases
    /// and from its own copies. `transaction` is the number of LMDB's last commit. It changes also
    /// when a program writes that knows nothing of journals.
    pub(super) fn new(salt: &[u8], transaction: usize) -> JournalId {
        JournalId(checksum("journal", &[salt, &(transaction as u64).to_be_bytes()]))
    }
}

/// The journal's file, open for appending.
pub(super) struct Journal {
    file: File,
    /// The database must store this before the first entry is appended.
    salt: [u8; 16],
    /// Where the next entry begins. Invariant: at most `JOURNAL_BYTES`.
    end: usize,
    /// Where the last entry ends. After a flush this can be less than `end`.
    last_entry_end: usize,
    /// The checksum of the last entry, or the id if there is none.
    previous: Checksum,
    /// The offset in the file of each copy that is written.
    copies: &'static [usize],
    flush_mark: FlushMark,
}

impl Journal {
    /// Opens or makes the file in `dir`, with a new salt. What it holds stays until the first entry
    /// is appended, and [`Journal::restart`] must be called before that.
    pub(super) fn open(dir: &Path, has_second_copy: bool) -> io::Result<Journal> {
        let copies: &[usize] = if has_second_copy { &COPY_OFFSETS } else { &[0] };
        let salt = random::bytes().map_err(|error| io::Error::other(error.to_string()))?;
        let path = dir.join(JOURNAL_FILE);
        let file = file_permissions::open_or_make(&path)?;
        let length = file.metadata()?.len();

        // With real zeros in every page, a flush need not write the file system's own journal.
        let mut missing = (length..(copies.len() * JOURNAL_BYTES) as u64).step_by(ZEROS.len());
        if let Err(error) = missing.try_for_each(|at| file.write_all_at(&ZEROS, at)) {
            // The database needs the last free space more than an unfinished journal does.
            let _ = if length == 0 { fs::remove_file(path) } else { file.set_len(length) };
            return Err(error);
        }

        file.sync_all()?;
        directory::sync(dir)?;
        Ok(Journal {
            file,
            salt,
            end: JOURNAL_BYTES,
            last_entry_end: 0,
            previous: Checksum::default(),
            copies,
            flush_mark: FlushMark::default(),
        })
    }

    pub(super) fn salt(&self) -> &[u8] {
        &self.salt
    }

    /// Begins again at the start of the file, after LMDB has committed all entries.
    pub(super) fn restart(&mut self, transaction: usize) {
        let id = JournalId::new(&self.salt, transaction);
        self.end = 0;
        self.last_entry_end = 0;
        self.previous = id.0;
        self.flush_mark = FlushMark::new(id);
    }

    /// How much of the file is used.
    pub(super) fn used_bytes(&self) -> usize {
        self.end
    }

    /// Appends one entry. Other processes see it at once, but a power cut may lose it until the
    /// next flush. The caller makes sure that `changes.memory_bytes()` fit, which is more than the
    /// entry takes.
    pub(super) fn append(&mut self, changes: &Changes) -> io::Result<()> {
        let mut entry = vec![0; HEADER_BYTES];
        for (tree_key, stored) in changes.iter() {
            entry.extend_from_slice(&encode_length(tree_key));
            entry.extend_from_slice(tree_key);
            entry.extend_from_slice(&stored.map_or(DELETED, encode_length));
            entry.extend_from_slice(stored.unwrap_or_default());
        }

        let (header, rows) = entry.split_at_mut(HEADER_BYTES);
        let sum = entry_checksum(&self.previous, rows);
        header[..LENGTH_BYTES].copy_from_slice(&encode_length(rows));
        header[LENGTH_BYTES..].copy_from_slice(&sum);
        debug_assert!(self.end + entry.len() <= JOURNAL_BYTES);

        crash::point();
        let end = self.end + entry.len();
        self.write_with_flush_mark(entry)?;
        self.end = end;
        self.last_entry_end = end;
        self.previous = sum;
        Ok(())
    }

    /// Returns when all entries are on disk.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        crash::point();
        self.file.sync_data()?;
        self.flush_mark.flushed_bytes = self.last_entry_end;
        self.end = self.end.next_multiple_of(PAGE_BYTES);
        // The next entry goes to the same page, so this seldom costs the disk a write.
        self.write_with_flush_mark(Vec::new())
    }

    /// Writes `bytes` and the flush mark at `end` in each copy. The next entry overwrites the mark.
    fn write_with_flush_mark(&self, mut bytes: Vec<u8>) -> io::Result<()> {
        bytes.extend(self.flush_mark.encode());
        bytes.truncate(JOURNAL_BYTES - self.end);
        for copy in self.copies {
            self.file.write_all_at(&bytes, (copy + self.end) as u64)?;
        }
        Ok(())
    }
}

/// Reads the changes that the journal in `dir` holds for the database with this id. A missing file
/// holds none.
pub(super) fn replay(dir: &Path, id: JournalId) -> io::Result<Changes> {
    let Some(file) = if_found(File::open(dir.join(JOURNAL_FILE)))? else {
        return Ok(Changes::default());
    };
    let (changes, _) = replay_copies(&file, &COPY_OFFSETS, id)?;
    Ok(changes)
}

/// Returns the changes that these copies hold together, and where their last entry ends.
fn replay_copies(file: &File, copies: &[usize], id: JournalId) -> io::Result<(Changes, usize)> {
    let mut changes = Changes::default();
    let mut end: usize = 0;
    let mut previous = id.0;
    loop {
        // The next entry follows directly, or on a new page if there was a flush in between.
        let entry = match read_entry_from_any(file, copies, end, &previous)? {
            None => read_entry_from_any(file, copies, end.next_multiple_of(PAGE_BYTES), &previous)?,
            found => found,
        };
        let Some(entry) = entry else { return Ok((changes, end)) };
        changes.extend(entry.changes);
        end = entry.end;
        previous = entry.checksum;
    }
}

/// An entry whose checksum is right.
struct Entry {
    changes: Changes,
    checksum: Checksum,
    /// The position in its copy after this entry.
    end: usize,
}

/// Reads an entry from the first copy that has it. A read error counts only if no copy has it.
fn read_entry_from_any(
    file: &File,
    copies: &[usize],
    at: usize,
    previous: &Checksum,
) -> io::Result<Option<Entry>> {
    let mut result = Ok(None);
    for copy in copies {
        match read_entry(file, *copy, at, previous) {
            Ok(None) => {}
            Ok(found) => return Ok(found),
            Err(error) => result = Err(error),
        }
    }
    result
}

/// Reads the entry at `at`, if it is whole and follows the one with the checksum `previous`.
fn read_entry(
    file: &File,
    copy: usize,
    at: usize,
    previous: &Checksum,
) -> io::Result<Option<Entry>> {
    let Some(header) = read_bytes(file, copy, at, HEADER_BYTES)? else { return Ok(None) };
    let (length, stored_checksum) = header.split_first_chunk().expect("a header has a length");
    let length = decode_length(*length);
    let start = at + HEADER_BYTES;
    let Some(rows) = read_bytes(file, copy, start, length)? else { return Ok(None) };
    let checksum = entry_checksum(previous, &rows);
    if checksum != stored_checksum {
        return Ok(None);
    }
    Ok(decode_rows(&rows).map(|changes| Entry { changes, checksum, end: start + length }))
}

/// Reads `length` bytes at `at`. `None` if they reach beyond the journal or the end of its file.
fn read_bytes(file: &File, copy: usize, at: usize, length: usize) -> io::Result<Option<Vec<u8>>> {
    if at.saturating_add(length) > JOURNAL_BYTES {
        return Ok(None);
    }
    let mut bytes = vec![0; length];
    match file.read_exact_at(&mut bytes, (copy + at) as u64) {
        Ok(()) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    }
}

fn decode_rows(mut rest: &[u8]) -> Option<Changes> {
    let mut changes = Changes::default();
    while !rest.is_empty() {
        let tree_key = take_field(&mut rest)?;
        let stored = match rest.strip_prefix(&DELETED) {
            Some(after) => {
                rest = after;
                None
            }
            None => Some(take_field(&mut rest)?),
        };
        changes.set(tree_key, stored);
    }
    Some(changes)
}

/// Removes a length and that many bytes from the start of `rest`, and returns the bytes.
fn take_field(rest: &mut &[u8]) -> Option<Vec<u8>> {
    let (length, after) = rest.split_first_chunk()?;
    let (field, after) = after.split_at_checked(decode_length(*length))?;
    *rest = after;
    Some(field.to_vec())
}

fn encode_length(bytes: &[u8]) -> [u8; LENGTH_BYTES] {
    u32::try_from(bytes.len()).expect("it fits into the journal").to_be_bytes()
}

fn decode_length(bytes: [u8; LENGTH_BYTES]) -> usize {
    usize::try_from(u32::from_be_bytes(bytes)).unwrap_or(usize::MAX)
}

fn entry_checksum(previous: &Checksum, rows: &[u8]) -> Checksum {
    checksum("journal entry", &[previous, rows])
}

fn checksum(tag: &str, parts: &[&[u8]]) -> Checksum {
    *hash(tag, parts).0.first_chunk().expect("a hash is longer")
}

#[cfg(test)]
mod tests;

//! The sign-state file: it says what this key has signed, and is written before a signature is sent
//! (`docs/protocol.md` §8, §10).
//!
//! A node that forgets a signature may make another one for the same slot or vote, and is punished
//! for it. So this file must never say less than what was sent, and three things could make it do
//! so:
//!
//! - **The power goes during a write.** The file holds the same page twice. We write one copy, wait
//!   until it is on disk, and then write the other. So one copy is always whole, and it holds the
//!   last record that was confirmed, or the one that was being written.
//! - **The file is lost or damaged.** A file without a whole page is an error. It is never taken
//!   for an empty state. And where there has been a file before, a new one says so
//!   ([`UnprovenReason::Missing`]).
//! - **The file is a copy.** The node with the original may still run, and go on signing. So the
//!   file names itself ([`Identity`]), and nothing is signed from a copy
//!   (`docs/protocol/13-storage.md`).
//!
//! The file lies outside the chain directory, so that it stays when somebody deletes the chain to
//! start it anew.
//!
//! Not here: what may be signed ([`SignState::admit`]), and the bytes of a page
//! (`sign_state_file/page.rs`).
//!
//! The sign state is overwritten in place, in pages of 4 KiB that were allocated in advance. So a
//! signature costs one page for each of its two copies. The usual alternatives cost more: writing a
//! temporary file and renaming it is safe only if the directory is flushed too, and ext4 flushes a
//! file that is truncated and rewritten.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::sign::{ProtectionState, SignRecord, SignState, UnprovenReason};

pub use self::error::SignStateError;
use self::identity::{Identity, Origin};
use self::page::{Content, PAGE_BYTES, PageError};
use super::directory::{self, Lock, LockError};
use super::file_io::{is_bad_block, read_up_to};
use super::{draft, file_permissions};
use crate::host::crash;

mod error;
pub mod identity;
pub mod page;

/// The name of the file in its directory.
pub const FILE: &str = "sign-state";
/// The process that uses the file holds this lock, so that no two processes sign from one file.
pub const LOCK_FILE: &str = "sign-state.lock";
/// The number of copies of the page in the file.
const PAGE_COPIES: usize = 2;
const FILE_BYTES: usize = PAGE_COPIES * PAGE_BYTES;

/// The open sign-state file of one key in one network. Its lock is held until this is dropped.
#[derive(Debug)]
pub struct SignStateFile {
    path: PathBuf,
    file: File,
    content: Content,
    _lock: Lock,
}

/// What a sign-state file says, for `hypernode sign-state show`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SignStateSummary {
    pub network_id: Hash,
    pub public_key: PublicKey,
    pub state: SignState,
}

impl SignStateFile {
    /// Opens `<dir>/sign-state`, and makes an empty one if there is none. The key may have signed
    /// elsewhere, so nothing is signed from such a file at first: its state is *new*, or *missing*
    /// where there has been a file before.
    pub fn open(
        dir: &Path,
        network_id: Hash,
        public_key: PublicKey,
    ) -> Result<SignStateFile, SignStateError> {
        SignStateFile::open_or_make(dir, network_id, public_key, Some(ProtectionState::New))
    }

    /// Like [`SignStateFile::open`], for a key that was just made and cannot have signed anything.
    /// A new file is *proven* at once, unless there has been a file here before.
    pub fn begin(
        dir: &Path,
        network_id: Hash,
        public_key: PublicKey,
    ) -> Result<SignStateFile, SignStateError> {
        SignStateFile::open_or_make(dir, network_id, public_key, Some(ProtectionState::Proven))
    }

    /// Opens the file, and fails if there is none.
    pub fn open_existing(
        dir: &Path,
        network_id: Hash,
        public_key: PublicKey,
    ) -> Result<SignStateFile, SignStateError> {
        SignStateFile::open_or_make(dir, network_id, public_key, None)
    }

    /// Reads the file without its lock, also while a node is running: one of the two copies is
    /// whole at any moment.
    pub fn look(dir: &Path) -> Result<SignStateSummary, SignStateError> {
        let path = dir.join(FILE);
        let bytes = read_pages(&path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => SignStateError::Missing { path: path.clone() },
            _ => SignStateError::io(&path, "read")(error),
        })?;
        let Content { network_id, public_key, state, .. } = newest(&path, &bytes)?;
        Ok(SignStateSummary { network_id, public_key, state })
    }

    /// Renames a damaged file, to make room for a new one. Returns its new name.
    pub fn put_aside(dir: &Path) -> Result<PathBuf, SignStateError> {
        let path = dir.join(FILE);
        let _lock = take_lock(&path, &dir.join(LOCK_FILE))?;
        let aside = draft::move_aside(&path, &path.with_extension("damaged"))
            .map_err(SignStateError::io(&path, "put aside"))?;
        directory::sync(dir).map_err(SignStateError::io(&path, "put aside"))?;
        Ok(aside)
    }

    /// Makes an empty file that is *waiting* from its first moment, for a key whose file was put aside.
    pub fn create_waiting(
        dir: &Path,
        network_id: Hash,
        public_key: PublicKey,
    ) -> Result<(), SignStateError> {
        let path = dir.join(FILE);
        directory::make(dir).map_err(SignStateError::io(&path, "make"))?;
        let _lock = take_lock(&path, &dir.join(LOCK_FILE))?;

        let state = SignState { protection: ProtectionState::Waiting, ..SignState::default() };
        let content = Content { sequence: 0, network_id, public_key, state, file: None };
        create(&path, content).map_err(SignStateError::io(&path, "make"))
    }

    /// Opens the file. If there is none, makes one with the protection `if_missing`, or fails when
    /// that is `None`.
    fn open_or_make(
        dir: &Path,
        network_id: Hash,
        public_key: PublicKey,
        if_missing: Option<ProtectionState>,
    ) -> Result<SignStateFile, SignStateError> {
        let path = dir.join(FILE);
        let io = |doing| SignStateError::io(&path, doing);
        let lock_path = dir.join(LOCK_FILE);

        let is_there = path.try_exists().map_err(io("open"))?;
        if !is_there && if_missing.is_none() {
            return Err(SignStateError::Missing { path });
        }
        directory::make(dir).map_err(io("make"))?;

        // Has there been a file before? A first start leaves a mark, makes the lock file, makes the
        // file, and removes the mark. So a lock file with neither mark nor file beside it means
        // that somebody has removed the file.
        let first_start_mark = path.with_extension("first");
        let was_used = !is_there && lock_path.exists() && !first_start_mark.exists();
        if !is_there && !was_used {
            file_permissions::open_or_make(&first_start_mark).map_err(io("make"))?;
            // The mark must be on disk before the lock file is. Otherwise a power cut could leave
            // the lock file alone, and a new key would look used.
            directory::sync(dir).map_err(io("make"))?;
        }

        let lock = take_lock(&path, &lock_path)?;
        // Another process may have made the file before we got the lock.
        let is_still_missing = !path.try_exists().map_err(io("open"))?;
        if is_still_missing && let Some(protection) = if_missing {
            let protection = if was_used {
                ProtectionState::Unproven(UnprovenReason::Missing)
            } else {
                protection
            };
            let state = SignState { protection, ..SignState::default() };
            let content = Content { sequence: 0, network_id, public_key, state, file: None };
            create(&path, content).map_err(io("make"))?;
        }

        if first_start_mark.exists() {
            fs::remove_file(&first_start_mark).map_err(io("make"))?;
            directory::sync(dir).map_err(io("make"))?;
        }

        let bytes = read_pages(&path).map_err(io("open"))?;
        let mut content = newest(&path, &bytes)?;
        let file = OpenOptions::new().read(true).write(true).open(&path).map_err(io("open"))?;
        if content.public_key != public_key {
            return Err(SignStateError::OtherKey { path, found: content.public_key });
        }
        if content.network_id != network_id {
            return Err(SignStateError::OtherNetwork { path, found: content.network_id });
        }

        let here = Identity::of(&file).map_err(io("open"))?;
        let protection = match (here.origin(content.file), content.state.protection) {
            (Origin::Copy, _) => ProtectionState::Unproven(UnprovenReason::Copied),
            // We cannot tell whether this is a copy. Others may hold later signatures than it does,
            // so it is treated like a new file.
            (Origin::Untold, ProtectionState::Proven) => ProtectionState::New,
            (Origin::Untold | Origin::Original, protection) => protection,
        };
        if content.state.protection != protection {
            content.sequence += 1;
            content.state.protection = protection;
        }
        content.file = Some(here);

        let opened = SignStateFile { path, file, content, _lock: lock };
        opened.repair(&bytes)?;
        Ok(opened)
    }

    /// What the key has signed, and whether this is known to be everything.
    pub fn state(&self) -> SignState {
        self.content.state
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes down a signature that is about to be sent, or a correction. It is on disk when this
    /// returns.
    ///
    /// After an I/O error the signature counts as made, because it may be on disk. The same one may
    /// be tried again, a different one for the same slot is refused.
    pub fn record(&mut self, record: SignRecord) -> Result<(), SignStateError> {
        let state = self.content.state.admit(record).map_err(SignStateError::Refused)?;
        // Change the state in memory before the disk: if the write fails halfway, memory must not
        // know less than the disk.
        self.content = Content { sequence: self.content.sequence + 1, state, ..self.content };
        let page = page::encode(&self.content);
        for copy in 0..PAGE_COPIES {
            crash::point();
            self.write_page_copy(&page, copy)?;
        }
        crash::point();
        Ok(())
    }

    fn write_page_copy(&self, page: &[u8; PAGE_BYTES], copy: usize) -> Result<(), SignStateError> {
        let offset = u64::try_from(copy * PAGE_BYTES).expect("two pages");
        // We overwrite the file in place and its length stays the same. So a full disk does no
        // harm, and it is enough to flush the data without the metadata.
        self.file.write_all_at(page, offset).map_err(SignStateError::io(&self.path, "write"))?;
        self.file.sync_data().map_err(SignStateError::io(&self.path, "write"))
    }

    /// Makes both copies whole and equal again after an interrupted write.
    fn repair(&self, bytes: &[u8]) -> Result<(), SignStateError> {
        let whole = page::encode(&self.content);
        for (copy, page) in bytes.chunks(PAGE_BYTES).enumerate() {
            if page != whole {
                self.write_page_copy(&whole, copy)?;
            }
        }
        Ok(())
    }
}

fn take_lock(path: &Path, lock_path: &Path) -> Result<Lock, SignStateError> {
    Lock::acquire(lock_path).map_err(|error| match error {
        LockError::Held { by } => SignStateError::Locked { path: path.to_path_buf(), by },
        LockError::Io(source) => SignStateError::io(path, "lock")(source),
    })
}

/// Reads the file, but at most one page more than it should have. A page that the card cannot
/// deliver is returned as zeros, so that it counts as damaged and the other one is used.
fn read_pages(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = match File::open(path) {
        Err(error) if is_bad_block(&error) => return Ok(vec![0; FILE_BYTES]),
        opened => opened?,
    };
    let mut bytes = Vec::new();
    for offset in (0..file.metadata()?.len()).step_by(PAGE_BYTES).take(PAGE_COPIES + 1) {
        file.seek(SeekFrom::Start(offset))?;
        let page = match read_up_to(&file, PAGE_BYTES as u64) {
            Err(error) if is_bad_block(&error) => vec![0; PAGE_BYTES],
            read => read?,
        };
        bytes.extend(page);
    }
    Ok(bytes)
}

/// Makes the file. It appears whole or not at all.
fn create(path: &Path, content: Content) -> io::Result<()> {
    directory::replace(path, |file| {
        let content = Content { file: Some(Identity::of(file)?), ..content };
        file.write_all_at(&page::encode(&content).repeat(PAGE_COPIES), 0)
    })
}

/// Decodes the bytes of a sign-state file, and returns its newest intact page.
pub fn newest(path: &Path, bytes: &[u8]) -> Result<Content, SignStateError> {
    if bytes.len() != FILE_BYTES {
        return Err(SignStateError::damaged(path, "it has not its length"));
    }

    let mut newest: Option<Content> = None;
    for bytes in bytes.chunks(PAGE_BYTES) {
        let content = match page::decode(bytes.try_into().expect("a whole page")) {
            Ok(content) => content,
            Err(PageError::Damaged) => continue,
            Err(PageError::Newer(found)) => {
                return Err(SignStateError::NewerFormat { path: path.to_path_buf(), found });
            }
        };
        match newest {
            Some(other) if !are_consistent(&other, &content) => {
                return Err(SignStateError::damaged(path, "its two copies contradict each other"));
            }
            Some(other) if other.sequence >= content.sequence => {}
            Some(_) | None => newest = Some(content),
        }
    }
    newest.ok_or_else(|| SignStateError::damaged(path, "neither of its two copies is whole"))
}

/// Whether one file can hold these two contents: they have the same owner, and differ only if one
/// is newer.
fn are_consistent(one: &Content, other: &Content) -> bool {
    let same_owner = one.network_id == other.network_id && one.public_key == other.public_key;
    same_owner && (one.sequence != other.sequence || one.state == other.state)
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::{Round, Slot};
    use hypernode_core::types::hash::BlockHash;
    use hypernode_core::types::sign::BlockRecord;

    use super::*;

    fn block(slot: u32, byte: u8) -> BlockRecord {
        BlockRecord { round: Round(7), slot: Slot(slot), hash: BlockHash(Hash([byte; 32])) }
    }

    fn record(slot: u32, byte: u8) -> SignRecord {
        SignRecord::Block(block(slot, byte))
    }

    fn content(sequence: u64, slot: u32, key: u8) -> Content {
        let state = SignState { block: Some(block(slot, 1)), ..SignState::default() };
        let (network_id, public_key) = (Hash([1; 32]), PublicKey([key; 32]));
        Content { sequence, network_id, public_key, state, file: None }
    }

    #[test]
    fn single_changed_byte_is_repaired_from_other_copy() {
        let now = content(9, 3, 2);
        let bytes = page::encode(&now).repeat(PAGE_COPIES);
        for at in 0..FILE_BYTES {
            let mut flipped = bytes.clone();
            flipped[at] ^= 0x10;
            let found = newest(Path::new("file"), &flipped).map_err(|error| error.to_string());
            assert_eq!(found, Ok(now), "byte {at}");
        }
    }

    #[test]
    fn contradicting_copies_are_damage() {
        let found = |one: Content, other: Content| {
            let bytes = [page::encode(&one), page::encode(&other)].concat();
            newest(Path::new("file"), &bytes).ok().map(|content| content.sequence)
        };
        assert_eq!(found(content(9, 3, 2), content(8, 2, 2)), Some(9));
        assert_eq!(found(content(8, 2, 2), content(9, 3, 2)), Some(9));
        assert_eq!(found(content(9, 3, 2), content(9, 4, 2)), None);
        assert_eq!(found(content(9, 3, 2), content(8, 2, 5)), None);
    }

    #[test]
    fn proven_state_counts_as_new_where_nothing_tells_a_copy_from_its_original() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let owner = (Hash([1; 32]), PublicKey([2; 32]));
        let guard = SignStateFile::begin(dir.path(), owner.0, owner.1).expect("a new one");
        assert_eq!(guard.state().protection, ProtectionState::Proven);
        let untold = Content { file: Some(Identity::Untold), ..guard.content };
        guard
            .file
            .write_all_at(&page::encode(&untold).repeat(PAGE_COPIES), 0)
            .expect("there is room");
        drop(guard);
        let guard = SignStateFile::open(dir.path(), owner.0, owner.1).expect("it is whole");
        assert_eq!(guard.state().protection, ProtectionState::New);
    }

    #[test]
    fn only_same_record_is_accepted_after_failed_write() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let owner = (Hash([1; 32]), PublicKey([2; 32]));
        let mut guard = SignStateFile::begin(dir.path(), owner.0, owner.1).expect("a new one");
        let closed = File::open(&guard.path).expect("for reading only");
        let file = std::mem::replace(&mut guard.file, closed);
        let failed = guard.record(record(1, 1));
        assert!(matches!(failed, Err(SignStateError::Io { .. })), "{failed:?}");
        guard.file = file;
        let other = guard.record(record(1, 2));
        assert!(matches!(other, Err(SignStateError::Refused(_))), "{other:?}");
        guard.record(record(1, 1)).expect("the disk is back");
        drop(guard);
        let guard = SignStateFile::open(dir.path(), owner.0, owner.1).expect("it is whole");
        assert_eq!(guard.state().block, Some(block(1, 1)));
    }
}

//! The database: LMDB behind [`DbView`](hypernode_core::contract::tables::DbView), one atomic write
//! per event (`docs/protocol.md` §13).
//!
//! Invariants:
//!
//! - [`Store::persist`] returns when the whole batch is on disk. If it fails, nothing of the batch
//!   is stored.
//! - LMDB runs with its default flags, the only ones that lose nothing in a power cut.
//! - Only one process writes.
//! - No transaction is alive while the environment is reopened, because writing borrows the store
//!   mutably and every view borrows it. Those that the store keeps end with the environment.
//!
//! [`Store::append`] is the cheap way to write. It puts a batch into the journal
//! (`lmdb/journal.rs`), and keeps its changes in memory, where reads find them. Every commit of
//! LMDB includes these changes, which is called *taking the journal in*. So batches reach the disk
//! in order, whether they are appended or persisted.
//!
//! Reads go through a memory map: a disk that fails under a read ends the process (SIGBUS), and
//! whoever supervises it starts it again. That start uses `Store::open_unchecked`, since the crash
//! may have come from damage. Nothing here decides what to store: the core does.
//!
//! LMDB has some limits that matter here:
//!
//! - On a full disk a commit fails with EIO or ENOSPC. A bulk delete then fails too, but deleting
//!   one key at a time works.
//! - A process can open each path only once. A second reader in the same thread needs
//!   `read_txn_without_tls`.
//! - The file format differs between 32-bit and 64-bit systems, and on 32 bits a map can have about
//!   1 GiB at most.
//!
//! The default flags lost nothing in 6,000 simulated power cuts. `NO_META_SYNC` lost the last
//! commit in 16 to 43 % of them, and `NO_SYNC` corrupted the database in 85 to 98 %. With
//! `WRITE_MAP` a full disk ends the process with SIGBUS.
//!
//! The sign state is neither here nor in the journal. That would save two flushes, but a restored
//! backup or one bad page could then make the node sign twice.
//!
//! Measure writes with `benches/quiet-disk`. Since Linux 6.16, `write_bytes` in `/proc/self/io`
//! counts whole folios, which gives five to nine times too much.

#![allow(
    unsafe_code,
    reason = "a memory map is unsafe to open; see the two places where it is done"
)]

use std::borrow::Cow;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use heed::types::Bytes;
use heed::{
    AnyTls, CommitOrAbort, Database, Env, EnvOpenOptions, MdbError, PutFlags, RoTxn, RwTxn,
    WithoutTls,
};
use hypernode_core::contract::tables::Batch;
use hypernode_core::types::hash::Hash;
use rustix::io::{FdFlags, fcntl_setfd};

use self::access_check::AccessCheck;
use self::background_check::BackgroundCheck;
pub use self::background_check::CheckState;
use self::changes::{Change, Changes};
pub use self::error::StoreError;
pub use self::inspect::{Depth, Inspection, inspect};
use self::journal::damage::JournalDamage;
pub use self::journal::damage::has_bad_page as has_bad_journal;
pub use self::journal::damage::salvage as salvage_journal;
use self::journal::{JOURNAL_BYTES, Journal, JournalId};
use self::kept_txn::{KeptTxn, ReadTxn};
pub use self::reader::StoreView;
use self::reader::TreeView;
pub(crate) use self::replacement::ReplacementDatabase;
pub use self::snapshot::ReadOnlyStore;
pub(crate) use self::usage::DiskUsage;
pub use self::walk::{DamageFinding, Flaws};
use super::directory::{self, Lock};
use crate::host::crash;
use crate::settings::memory::MAP_MAX_BYTES;

mod access_check;
mod background_check;
mod changes;
mod error;
pub mod inspect;
mod journal;
mod kept_txn;
mod layout;
mod make;
mod pages;
pub mod raw;
mod reader;
mod replacement;
mod review;
mod snapshot;
mod usage;
mod value;
mod walk;

/// The memory for one write's dirty pages: twice a response with bodies, and what they change. The
/// journal's changes are added, though only a small batch shares a write with them.
pub const MEMORY_BYTES: usize = 8 * 1024 * 1024 + JOURNAL_BYTES;
/// The map's size is a multiple of this, because memory pages have up to 64 KiB on ARM.
const MAP_ALIGNMENT_BYTES: u64 = 64 * 1024;
/// On opening, the map is at least this much larger than the file.
const MAP_SPARE_BYTES: u64 = 1024 * 1024;
/// How far a pruning node may exceed the map's limit, because deleting needs free pages too.
const PRUNING_HEADROOM_BYTES: u64 = 64 * 1024 * 1024;

/// The file is extended when less than this much preallocated space is left.
const PREALLOCATED_MIN_BYTES: u64 = 128 * 1024;
/// How much space is preallocated at a time: enough for about a hundred blocks.
const PREALLOCATE_BYTES: u64 = 1024 * 1024;
/// The buffer for writing zeros. It is small because it adds to the size of the binary.
static ZEROS: [u8; 16 * 1024] = [0; 16 * 1024];

/// The file that LMDB keeps everything in.
const DATA_FILE: &str = "data.mdb";

/// The version of the database's format.
pub const FORMAT: u32 = 4;
const FORMAT_KEY: &str = "format";
const NETWORK_ID_KEY: &str = "network";
const CLEAN_SHUTDOWN_KEY: &str = "clean";
/// The name of the metadata record that mirrors the sign state.
const SIGN_STATE_MIRROR_KEY: &str = "signed";
/// The name of the metadata record with the salt of the journal that is in use. After a clean close
/// there is none.
const JOURNAL_SALT_KEY: &str = "journal";
const METADATA_KEYS: [&str; 5] =
    [FORMAT_KEY, NETWORK_ID_KEY, CLEAN_SHUTDOWN_KEY, SIGN_STATE_MIRROR_KEY, JOURNAL_SALT_KEY];
/// Sorts after all tree keys.
const END_OF_TREE: &[u8] = &[u8::MAX];

type Tree = Database<'static, Bytes, Bytes>;

/// The database of one network in one directory.
pub struct Store {
    dir: PathBuf,
    network_id: Hash,
    map_bytes: u64,
    map_max_bytes: u64,
    pruning_headroom_bytes: u64,
    was_closed_cleanly: bool,
    /// A mirror of the sign state that waits to be written with the next batch.
    pending_sign_state_mirror: Option<Vec<u8>>,
    /// What the journal holds and LMDB does not. Invariant: at most `JOURNAL_BYTES` of memory.
    journaled: Changes,
    /// The journal, once this store has begun one. Entries that it found when it was opened are
    /// never continued, because a power cut may have left others behind them.
    journal: Option<Journal>,
    /// Whether the journal is written twice.
    has_second_journal_copy: bool,
    /// The damage that this store has found in a journal since it was opened.
    journal_damage: Option<JournalDamage>,
    /// Whether the journal's file could not be made, so that all batches go to LMDB directly.
    is_journal_unavailable: bool,
    /// Whether the disk or the map is nearly full, so that all batches go to LMDB directly.
    is_short_of_space: bool,
    /// Set from [`Store::open_unchecked`] until the whole database is found intact.
    access_check: Option<AccessCheck>,
    /// The LMDB environment. It is `None` after reopening has failed.
    open: Option<OpenStore>,
    _lock: Lock,
}

struct OpenStore {
    /// Stays empty in a process that only reads, since that learns of no commit.
    kept_txn: KeptTxn,
    background_check: Option<BackgroundCheck>,
    env: Env<WithoutTls>,
    tree: Tree,
    page_bytes: u64,
    file: File,
}

impl Store {
    /// Opens or makes the database in `<dir>/chain`. `map_bytes` is the size of the map to begin
    /// with, rounded up to whole 64 KiB; it grows when it has to.
    pub fn open(dir: &Path, network_id: Hash, map_bytes: u64) -> Result<Store, StoreError> {
        Store::open_with(dir, network_id, map_bytes, false)
    }

    /// Opens a database that may be damaged. Each part is checked before it is used, until
    /// [`Store::poll_check`] has found the whole intact.
    pub(crate) fn open_unchecked(
        dir: &Path,
        network_id: Hash,
        map_bytes: u64,
    ) -> Result<Store, StoreError> {
        Store::open_with(dir, network_id, map_bytes, true)
    }

    fn open_with(
        dir: &Path,
        network_id: Hash,
        map_bytes: u64,
        needs_check: bool,
    ) -> Result<Store, StoreError> {
        let dir = dir.join("chain");
        directory::make(&dir).map_err(|error| StoreError::io(&dir, "make", error))?;
        let lock =
            Lock::acquire(&dir.join("lock")).map_err(|error| StoreError::lock(&dir, error))?;
        make::create_if_missing(&dir, MAP_SPARE_BYTES)?;
        // The remains of an import only waste space, so a failure is ignored.
        let _ = replacement::delete_unfinished(&dir);
        let access_check = if needs_check { Some(AccessCheck::open(&dir)?) } else { None };

        let mut store = Store {
            dir,
            network_id,
            map_bytes,
            map_max_bytes: MAP_MAX_BYTES,
            pruning_headroom_bytes: 0,
            was_closed_cleanly: false,
            pending_sign_state_mirror: None,
            journaled: Changes::default(),
            journal: None,
            has_second_journal_copy: false,
            journal_damage: None,
            is_journal_unavailable: false,
            is_short_of_space: false,
            access_check,
            open: None,
            _lock: lock,
        };

        store.was_closed_cleanly = store.open_environment()?;
        store.replay_journal()?;
        directory::sync(&store.dir).map_err(|error| StoreError::io(&store.dir, "open", error))?;
        Ok(store)
    }

    /// Whether the database was new or cleanly closed. If not, check what was written last.
    pub fn was_clean(&self) -> bool {
        self.was_closed_cleanly
    }

    /// Sets the mirror of the sign state. It is written with the next batch, or on closing.
    pub fn mirror_sign_state(&mut self, signed: Vec<u8>) {
        self.pending_sign_state_mirror = Some(signed);
    }

    /// The mirror of the sign state that was written last, if any.
    pub fn mirrored_sign_state(&self) -> Result<Option<Vec<u8>>, StoreError> {
        self.reader().into_metadata(SIGN_STATE_MIRROR_KEY)
    }

    /// Sets whether the map may grow by `PRUNING_HEADROOM_BYTES` beyond its limit.
    pub(crate) fn allow_pruning_headroom(&mut self, is_allowed: bool) {
        self.pruning_headroom_bytes = if is_allowed { PRUNING_HEADROOM_BYTES } else { 0 };
    }

    /// Sets whether space is short. Then the journal is not used: it could accept more than LMDB
    /// has room for, and nothing can be pruned until all of that is taken in.
    pub(crate) fn set_short_of_space(&mut self, is_short: bool) {
        self.is_short_of_space = is_short;
    }

    /// Sets whether the journal is written twice, so that damage in one copy loses nothing.
    pub(crate) fn set_second_journal_copy(&mut self, is_wanted: bool) {
        if self.has_second_journal_copy != is_wanted {
            // The next write takes the present journal in, and begins a new one.
            self.has_second_journal_copy = is_wanted;
            self.journal = None;
        }
    }

    /// The damage that this store has found in a journal since it was opened.
    pub(crate) fn journal_damage(&self) -> Option<JournalDamage> {
        self.journal_damage
    }

    /// Whether another process or the background check reads the database. Also frees the pages of
    /// readers that died.
    pub(crate) fn has_other_reader(&self) -> bool {
        let Ok(open) = self.require_open() else { return false };
        // If it fails, the file grows until the next call.
        let _ = open.env.clear_stale_readers();
        open.background_check.is_some() || make::run_if_no_readers(&open.file, || ()).is_none()
    }

    /// Lowers the map's size limit, so that a test can fill it.
    #[cfg(test)]
    pub(crate) fn limit_map_size(&mut self, bytes: u64) {
        self.map_max_bytes = bytes;
    }

    /// Writes all of a batch or nothing; on disk when this returns, like all batches before it.
    ///
    /// After an error of this or any other write, call [`Store::recover`] before anything else.
    pub fn persist(&mut self, batch: Batch) -> Result<(), StoreError> {
        crash::point();
        let changes = self.changes_of(batch)?;
        self.commit(changes)?;
        crash::point();
        Ok(())
    }

    /// Writes all of a batch or nothing, usually to the journal. Reads see it at once. A power cut
    /// before the next [`Store::flush`] may lose it, together with all later batches.
    pub fn append(&mut self, batch: Batch) -> Result<(), StoreError> {
        let changes = self.changes_of(batch)?;
        let fits = self.journal_used_bytes() + changes.memory_bytes() <= JOURNAL_BYTES;
        // The next flush would take such a batch in at once, and so write it twice.
        let is_large = changes.memory_bytes() >= JOURNAL_BYTES / 2;
        if !fits || is_large || self.is_short_of_space || self.is_journal_unavailable {
            return self.commit(changes);
        }
        let Some(journal) = &mut self.journal else { return self.begin_journal(changes) };
        if changes.is_empty() {
            return Ok(());
        }

        journal.append(&changes).map_err(|error| StoreError::io(&self.dir, "write", error))?;
        self.journaled.extend(changes);
        self.pending_sign_state_mirror = None;
        Ok(())
    }

    /// Returns when all appended batches are on disk. A journal that is half full is taken in now,
    /// while the caller waits for the disk anyway.
    pub fn flush(&mut self) -> Result<(), StoreError> {
        let has_room = self.journal_used_bytes() < JOURNAL_BYTES / 2;
        if self.journaled.is_empty() {
            return Ok(());
        }
        if has_room && let Some(journal) = &mut self.journal {
            return journal.flush().map_err(|error| StoreError::io(&self.dir, "write", error));
        }
        self.take_in_journal()
    }

    /// Moves all appended batches from the journal into LMDB; on disk when this returns.
    pub fn take_in_journal(&mut self) -> Result<(), StoreError> {
        if self.journaled.is_empty() { Ok(()) } else { self.persist(Batch::default()) }
    }

    /// A view of all that was written until now.
    pub fn reader(&self) -> StoreView<'_> {
        let view = self.require_open().and_then(|open| {
            let txn = open.begin_read(&self.dir)?;
            Ok(TreeView {
                tree: open.tree,
                txn,
                journaled: Cow::Borrowed(&self.journaled),
                keep_in: Some(&open.kept_txn),
                access_check: self.access_check.as_ref(),
            })
        });
        StoreView::new(&self.dir, view)
    }

    /// Opens the database again, as after a start, without letting go of the directory. LMDB
    /// refuses everything once the last step of a write has failed.
    pub fn recover(&mut self) -> Result<(), StoreError> {
        self.journal = None;
        self.is_journal_unavailable = false;
        self.open_environment()?;

        let replayed = self.replay_journal();
        if replayed.is_err() {
            // Without the journal's changes, reads would be wrong and a commit would lose them.
            self.open = None;
        }
        replayed
    }

    /// Takes the journal in, closes the database and marks it as cleanly closed. Dropping does none
    /// of that.
    pub fn close(mut self) -> Result<(), StoreError> {
        let mut changes = self.changes_of(Batch::default())?;
        changes.set_metadata(CLEAN_SHUTDOWN_KEY, Some(&[1]));
        self.journal = None;
        self.commit(changes)
    }

    /// The changes of a batch, together with the pending mirror of the sign state, if there is one.
    fn changes_of(&self, batch: Batch) -> Result<Changes, StoreError> {
        let Some(mut changes) = Changes::from_batch(batch) else {
            // This happens only if the core has made a key too long, or left the height out of one.
            return Err(StoreError::from_lmdb(&self.dir, "write", MdbError::BadValSize.into()));
        };
        if let Some(mirror) = &self.pending_sign_state_mirror {
            changes.set_metadata(SIGN_STATE_MIRROR_KEY, Some(mirror));
        }
        Ok(changes)
    }

    /// Writes the journal's changes and then `changes` to LMDB. They share one transaction, unless
    /// its dirty pages would take too much memory.
    fn commit(&mut self, changes: Changes) -> Result<(), StoreError> {
        if self.journaled.memory_bytes() + changes.memory_bytes() > JOURNAL_BYTES {
            self.commit_with_journal(&Changes::default())?;
        }
        self.commit_with_journal(&changes)?;
        self.pending_sign_state_mirror = None;
        Ok(())
    }

    /// Writes the journal's changes and then `changes` in one transaction, and empties the journal.
    fn commit_with_journal(&mut self, changes: &Changes) -> Result<(), StoreError> {
        loop {
            self.check_before_write(self.journaled.iter().chain(changes.iter()))?;
            let salt = self.journal.as_ref().map(Journal::salt);
            let written = self.require_open()?.write(&self.journaled, changes, salt);
            self.forget_checked_tree();
            let Err(error) = written else { break };
            if !matches!(error, heed::Error::Mdb(MdbError::MapFull)) {
                return Err(StoreError::from_lmdb(&self.dir, "write", error));
            }
            // The transaction was aborted, so all of it is written again in a larger map.
            self.grow_map()?;
        }
        self.journaled = Changes::default();
        let transaction = self.require_open()?.env.info().last_txn_id;
        if let Some(journal) = &mut self.journal {
            journal.restart(transaction);
        }
        Ok(())
    }

    /// In an unchecked database, checks all that a write of these changes touches. Any write may also
    /// use the metadata and the last row.
    fn check_before_write<'a>(
        &self,
        changes: impl IntoIterator<Item = Change<'a>>,
    ) -> Result<(), StoreError> {
        let Some(access_check) = &self.access_check else { return Ok(()) };
        for name in METADATA_KEYS {
            access_check.check(&layout::metadata_key(name))?;
        }
        for (tree_key, _) in changes {
            access_check.check(tree_key)?;
        }
        access_check.check(END_OF_TREE)
    }

    fn forget_checked_tree(&self) {
        if let Some(access_check) = &self.access_check {
            access_check.forget_tree();
        }
    }

    /// Commits `changes` together with the salt of a new journal, which later batches then use.
    fn begin_journal(&mut self, changes: Changes) -> Result<(), StoreError> {
        match Journal::open(&self.dir, self.has_second_journal_copy) {
            Ok(journal) => self.journal = Some(journal),
            Err(error) => {
                let dir = self.dir.display();
                log::warn!("cannot make a journal in {dir}: {error}; writes are slower without it");
                self.is_journal_unavailable = true;
            }
        }

        let committed = self.commit(changes);
        if committed.is_err() {
            self.journal = None;
        }
        committed
    }

    /// How full the journal is, in its file or in memory.
    fn journal_used_bytes(&self) -> usize {
        self.journal.as_ref().map_or(0, Journal::used_bytes).max(self.journaled.memory_bytes())
    }

    /// Reads the journal into memory. It is not taken in yet, so that a full disk can be read.
    fn replay_journal(&mut self) -> Result<(), StoreError> {
        let open = self.require_open()?;
        let journaled = open.replay_journal(&self.dir, &open.begin_read(&self.dir)?)?;
        if let Some(damage) = open.find_journal_damage(&self.dir)? {
            damage.report(&self.dir);
            self.journal_damage = Some(damage);
        }
        self.journaled = journaled;
        Ok(())
    }

    /// Opens or reopens the environment. Returns whether it was new or cleanly closed.
    fn open_environment(&mut self) -> Result<bool, StoreError> {
        // Close first, because a process can have an environment open only once.
        self.open = None;
        let length = fs::metadata(self.dir.join(DATA_FILE)).map_or(0, |file| file.len());
        let bytes = self.map_bytes.max(length.saturating_add(MAP_SPARE_BYTES));
        self.map_bytes = bytes.next_multiple_of(MAP_ALIGNMENT_BYTES);

        self.check_before_write([])?;
        let open = OpenStore::open(&self.dir, self.map_bytes)?;
        let checked = open.init_or_check_metadata(&self.dir, self.network_id);
        self.forget_checked_tree();
        let was_clean = checked?;
        self.open = Some(open);
        Ok(was_clean)
    }

    fn grow_map(&mut self) -> Result<(), StoreError> {
        let limit_bytes = self.map_max_bytes + self.pruning_headroom_bytes;
        if self.map_bytes >= limit_bytes {
            return Err(StoreError::MapFull { dir: self.dir.clone(), bytes: self.map_bytes });
        }
        self.map_bytes = self.map_bytes.saturating_mul(2).min(limit_bytes);
        self.open_environment()?;
        Ok(())
    }

    fn require_open(&self) -> Result<&OpenStore, StoreError> {
        self.open.as_ref().ok_or_else(|| {
            StoreError::io(&self.dir, "use", io::Error::other("it is closed since an error"))
        })
    }
}

fn create_tree(env: &Env<WithoutTls>) -> heed::Result<Tree> {
    let created = env.create_databases_and_commit(env.write_txn()?, |opener, txn| {
        opener.create_database(txn, None).map(CommitOrAbort::<_, ()>::Commit)
    })?;
    Ok(created.unwrap_commit())
}

impl OpenStore {
    fn open(dir: &Path, map_bytes: u64) -> Result<OpenStore, StoreError> {
        let failed = |error| StoreError::from_lmdb(dir, "open", error);
        make::clear_reader_table(dir).map_err(|error| StoreError::io(dir, "open", error))?;

        let map_size = usize::try_from(map_bytes)
            .map_err(|_| StoreError::MapFull { dir: dir.to_path_buf(), bytes: map_bytes })?;
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        options.map_size(map_size);
        // SAFETY: the map is valid while nobody else changes the file. The lock file, which the
        // store holds for longer than this environment lives, keeps other writers out; heed refuses
        // a second environment in this one. No flag is set, so LMDB locks and writes in its safe
        // way.
        let env = unsafe { options.open(dir) }.map_err(failed)?;

        let tree = create_tree(&env).map_err(failed)?;
        let page_bytes = u64::from(env.unnamed_database_stat().page_size);
        let file = OpenOptions::new().write(true).open(dir.join(DATA_FILE));
        let file = file.map_err(|error| failed(error.into()))?;
        close_on_exec(&file);

        let open = OpenStore {
            kept_txn: KeptTxn::default(),
            background_check: None,
            env,
            tree,
            page_bytes,
            file,
        };
        open.pad_truncated_file().map_err(|error| StoreError::io(dir, "open", error))?;
        Ok(open)
    }

    fn begin_read(&self, dir: &Path) -> Result<ReadTxn, StoreError> {
        if let Some(txn) = self.kept_txn.take() {
            return Ok(txn);
        }
        self.env
            .clone()
            .static_read_txn()
            .map_err(|error| StoreError::from_lmdb(dir, "read", error))
    }

    /// Reads the changes that the journal in `dir` holds for the database as `txn` sees it.
    fn replay_journal(
        &self,
        dir: &Path,
        txn: &RoTxn<'_, WithoutTls>,
    ) -> Result<Changes, StoreError> {
        let Some(id) = self.journal_id(dir, txn)? else { return Ok(Changes::default()) };
        journal::replay(dir, id).map_err(|error| StoreError::io(dir, "read the journal of", error))
    }

    /// Checks the journal in `dir`. The result holds only if no commit happens meanwhile.
    fn find_journal_damage(&self, dir: &Path) -> Result<Option<JournalDamage>, StoreError> {
        let Some(id) = self.journal_id(dir, &self.begin_read(dir)?)? else { return Ok(None) };
        JournalDamage::find(dir, id)
            .map_err(|error| StoreError::io(dir, "read the journal of", error))
    }

    /// The id of the journal that belongs to the database as `txn` sees it, if one does.
    fn journal_id(
        &self,
        dir: &Path,
        txn: &RoTxn<'_, WithoutTls>,
    ) -> Result<Option<JournalId>, StoreError> {
        let salt = self.read_metadata(dir, txn, JOURNAL_SALT_KEY)?;
        Ok(salt.map(|salt| JournalId::new(salt, txn.id())))
    }

    /// Reads one of the store's metadata records from LMDB, whatever the journal holds.
    fn read_metadata<'txn>(
        &self,
        dir: &Path,
        txn: &'txn RoTxn<'_, AnyTls>,
        name: &str,
    ) -> Result<Option<&'txn [u8]>, StoreError> {
        let value = self.tree.get(txn, &layout::metadata_key(name));
        value.map_err(|error| StoreError::from_lmdb(dir, "read", error))
    }

    /// Bytes of the file that LMDB may have pages in.
    fn used_bytes(&self) -> u64 {
        let last_page = u64::try_from(self.env.info().last_page_number).unwrap_or(u64::MAX);
        last_page.saturating_add(1).saturating_mul(self.page_bytes)
    }

    /// Pads a truncated file with zeros up to its last page. Reading a mapped page beyond the end
    /// of the file kills the process, while a page of zeros only gives an error.
    fn pad_truncated_file(&self) -> io::Result<()> {
        let used = self.used_bytes();
        let length = self.file.metadata()?.len();
        if length < used {
            // Drop a partial page, which LMDB would take as valid, but keep the two meta pages.
            let whole = length - length % self.page_bytes;
            self.file.set_len(whole.max(2 * self.page_bytes))?;
            self.file.set_len(used)?;
        }
        Ok(())
    }

    /// Preallocates zeros after the last page. Growing the file on each write would cost twice the
    /// write's bytes in the file system's journal, and would fail as soon as the disk is full.
    fn preallocate(&self) -> io::Result<()> {
        let used = self.used_bytes();
        let length = self.file.metadata()?.len();
        if length < used.saturating_add(PREALLOCATED_MIN_BYTES) {
            let start = length.max(used);
            for at in (start..start.saturating_add(PREALLOCATE_BYTES)).step_by(ZEROS.len()) {
                self.file.write_all_at(&ZEROS, at)?;
            }
        }
        Ok(())
    }

    /// Writes or checks format and network. Returns whether the database was new or cleanly closed.
    fn init_or_check_metadata(&self, dir: &Path, network_id: Hash) -> Result<bool, StoreError> {
        let failed = |error| StoreError::from_lmdb(dir, "open", error);
        let mut txn = self.env.write_txn().map_err(failed)?;
        let clean_key = layout::metadata_key(CLEAN_SHUTDOWN_KEY);
        let was_clean = if self.tree.is_empty(&txn).map_err(failed)? {
            let format_key = layout::metadata_key(FORMAT_KEY);
            self.tree.put(&mut txn, &format_key, &FORMAT.to_be_bytes()).map_err(failed)?;
            let network_key = layout::metadata_key(NETWORK_ID_KEY);
            self.tree.put(&mut txn, &network_key, &network_id.0).map_err(failed)?;
            true
        } else {
            self.check_metadata(dir, &txn, network_id)?;
            self.tree.get(&txn, &clean_key).map_err(failed)? == Some(&[1])
        };
        if was_clean {
            self.tree.put(&mut txn, &clean_key, &[0]).map_err(failed)?;
        }
        txn.commit().map_err(|error| StoreError::from_lmdb(dir, "write", error))?;
        Ok(was_clean)
    }

    fn check_metadata(
        &self,
        dir: &Path,
        txn: &RoTxn<'_, AnyTls>,
        network_id: Hash,
    ) -> Result<(), StoreError> {
        let format = self.read_metadata(dir, txn, FORMAT_KEY)?;
        match format.and_then(|bytes| bytes.try_into().ok()).map(u32::from_be_bytes) {
            Some(FORMAT) => {}
            Some(found) if found > FORMAT => {
                return Err(StoreError::NewerFormat { dir: dir.to_path_buf(), found });
            }
            Some(found) => {
                let what =
                    format!("it has the older format {found}, which this version cannot read");
                return Err(StoreError::damaged(dir, what));
            }
            None => return Err(StoreError::damaged(dir, "it has no record of its format")),
        }

        let network = self.read_metadata(dir, txn, NETWORK_ID_KEY)?;
        match network.and_then(|bytes| bytes.try_into().ok()).map(Hash) {
            Some(found) if found == network_id => Ok(()),
            Some(found) => Err(StoreError::OtherNetwork { dir: dir.to_path_buf(), found }),
            None => Err(StoreError::damaged(dir, "it has no record of its network")),
        }
    }

    /// Commits `journaled`, then `changes`, and the salt of the journal that is in use from now on.
    ///
    /// No other salt may stay. If this file is a restored copy, its transactions get numbers that
    /// were used before, and with the old salt a journal of that time would fit again.
    fn write(
        &self,
        journaled: &Changes,
        changes: &Changes,
        salt: Option<&[u8]>,
    ) -> heed::Result<()> {
        // A large write, as while the node catches up, would overwrite the zeros at once.
        let is_small = (changes.memory_bytes() as u64) < PREALLOCATED_MIN_BYTES;
        if is_small {
            // If the disk is full, the write itself reports that.
            let _ = self.preallocate();
        }
        drop(self.kept_txn.take());
        let mut txn = self.env.write_txn()?;

        // LMDB skips a commit that changes nothing. The journal would then keep its id, and its old
        // entries would still count. So in that case the salt is written even if it is the same.
        let has_changed = self.apply(&mut txn, journaled)?;
        let may_be_skipped = !has_changed && !journaled.is_empty();
        self.apply(&mut txn, changes)?;

        let key = layout::metadata_key(JOURNAL_SALT_KEY);
        if may_be_skipped || self.tree.get(&txn, &key)? != salt {
            match salt {
                Some(salt) => self.tree.put(&mut txn, &key, salt)?,
                None => _ = self.tree.delete(&mut txn, &key)?,
            }
        }

        crash::point();
        txn.commit()
    }

    /// Applies changes in key order, so that several blocks can be appended. Returns whether the
    /// tree has changed.
    fn apply(&self, txn: &mut RwTxn<'_>, changes: &Changes) -> heed::Result<bool> {
        let mut has_changed = false;
        for (tree_key, stored) in changes.iter() {
            let Some(stored) = stored else {
                has_changed |= self.tree.delete(txn, tree_key)?;
                continue;
            };
            // Appending fills pages whole, where inserting leaves them half empty.
            let at_end = self.tree.last(txn)?.is_none_or(|(last, _)| last < tree_key);
            let flags = if at_end { PutFlags::APPEND } else { PutFlags::empty() };
            self.tree.put_with_flags(txn, flags, tree_key, stored)?;
            has_changed = true;
        }
        Ok(has_changed)
    }
}

/// LMDB leaves its descriptor of the data file open across `exec`, and heed does not say which one
/// that is. Our children could write through it, and would keep a deleted database on the disk.
fn close_on_exec(data: &File) {
    let Ok(own) = data.metadata() else { return };
    let Ok(descriptors) = fs::read_dir("/proc/self/fd") else { return };
    for entry in descriptors.flatten() {
        if let Some(name) = entry.file_name().to_str()
            && let Ok(number) = name.parse()
            && let Ok(target) = fs::metadata(entry.path())
            && (target.dev(), target.ino()) == (own.dev(), own.ino())
        {
            // SAFETY: only the store that is being opened has this file open, and keeps it so.
            let _ = fcntl_setfd(unsafe { BorrowedFd::borrow_raw(number) }, FdFlags::CLOEXEC);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use hypernode_core::contract::tables::Table;

    use super::*;

    fn batch(bytes: usize) -> Batch {
        Batch(BTreeMap::from([((Table::Bodies, vec![1; 8]), Some(vec![7; bytes]))]))
    }

    #[test]
    fn child_process_does_not_inherit_the_database() {
        let dir = tempfile::tempdir().unwrap();
        let _store = Store::open(dir.path(), Hash([1; 32]), 1_500_000).unwrap();
        let listed =
            std::process::Command::new("ls").args(["-l", "/proc/self/fd"]).output().unwrap();
        let listed = String::from_utf8(listed.stdout).unwrap();
        assert!(
            listed.contains("pipe") && !listed.contains(dir.path().to_str().unwrap()),
            "{listed}"
        );
    }

    #[test]
    fn map_grows_in_whole_units_up_to_its_maximum() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut store = Store::open(dir.path(), Hash([1; 32]), 1_500_000).expect("a new one");
        store.limit_map_size(6_000_000);
        let mapped = |store: &Store| {
            let bytes = store.require_open().expect("it is open").env.info().map_size as u64;
            assert_eq!(bytes % MAP_ALIGNMENT_BYTES, 0);
            bytes
        };
        assert!(mapped(&store) >= 1_500_000);
        store.persist(batch(2_000_000)).expect("it grows");
        assert!(mapped(&store) >= 3_000_000);
        let full = store.persist(batch(9_000_000));
        assert!(matches!(full, Err(StoreError::MapFull { .. })), "{full:?}");
        store.persist(batch(1_000)).expect("what fits is written");
    }
}

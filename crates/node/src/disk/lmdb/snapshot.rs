//! Lets a second process read the database, also while the node writes to it.
//!
//! The reader holds a shared lock on the data file, which tells the node not to clear LMDB's table
//! of readers. It reads the journal anew for each transaction, and so sees all that the node has
//! stored.
//!
//! LMDB cannot reuse free pages during a read, so the node pauses pruning while there is a reader.
//! The node may also commit and overwrite the journal while the reader replays it. So after the
//! replay the reader checks that its transaction is still the newest, and otherwise starts again.

use std::borrow::Cow;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use heed::{CommitOrAbort, EnvFlags, EnvOpenOptions};
use hypernode_core::types::hash::Hash;

use super::kept_txn::KeptTxn;
use super::{
    DATA_FILE, MAP_ALIGNMENT_BYTES, OpenStore, PRUNING_HEADROOM_BYTES, SIGN_STATE_MIRROR_KEY,
    StoreError, StoreView, Tree, TreeView, make,
};
use crate::disk::directory::Lock;
use crate::settings::memory::MAP_MAX_BYTES;

/// How much the database may grow while it is open here. Beyond that, no transaction can begin.
const GROWTH_BYTES_MAX: u64 = if cfg!(target_pointer_width = "32") { 1 << 28 } else { 1 << 32 };
/// How often the journal is read before giving up, if the node commits during each attempt.
const REPLAY_ATTEMPTS_MAX: usize = 1_000;

/// A database that is open for reading.
pub struct ReadOnlyStore {
    dir: PathBuf,
    open: OpenStore,
    _lock: Option<Lock>,
}

impl ReadOnlyStore {
    /// Opens the database in `<dir>/chain`, which must be of this network.
    pub fn open(dir: &Path, network_id: Hash) -> Result<ReadOnlyStore, StoreError> {
        let dir = dir.join("chain");
        let io_failed = |error| StoreError::io(&dir, "read", error);
        let lmdb_failed = |error| StoreError::from_lmdb(&dir, "read", error);

        let file = File::open(dir.join(DATA_FILE)).map_err(io_failed)?;
        file.lock_shared().map_err(io_failed)?;
        // On a read-only medium LMDB reads without its table of readers, so a node would not know
        // which pages we read. Then we take the directory's lock, which keeps a node from writing.
        let lock = match make::open_reader_table(&dir) {
            Ok(_) => None,
            Err(error) => Lock::acquire_to_read(&dir.join("lock")).map_err(|_| io_failed(error))?,
        };

        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        let length = file.metadata().map_err(io_failed)?.len();
        let map_bytes =
            length.saturating_add(GROWTH_BYTES_MAX).min(MAP_MAX_BYTES + PRUNING_HEADROOM_BYTES);
        if let Ok(bytes) = usize::try_from(map_bytes.next_multiple_of(MAP_ALIGNMENT_BYTES)) {
            options.map_size(bytes);
        }
        // SAFETY: the flag only forbids writing. A node that writes meanwhile does so through LMDB,
        // which leaves alone the pages of the readers in its table; and our lock keeps the node
        // from clearing that table.
        let env = unsafe { options.flags(EnvFlags::READ_ONLY).open(&dir) }.map_err(lmdb_failed)?;

        let txn = env.read_txn().map_err(lmdb_failed)?;
        let opened = env.open_databases_and_commit(txn, |opener, txn| {
            opener.open_database(txn, None).map(CommitOrAbort::<_, ()>::Commit)
        });
        let tree: Option<Tree> = opened.map_err(lmdb_failed)?.unwrap_commit();
        let tree = tree.ok_or_else(|| StoreError::damaged(&dir, "it has no tree"))?;
        let page_bytes = u64::from(env.unnamed_database_stat().page_size);

        let open = OpenStore {
            kept_txn: KeptTxn::default(),
            background_check: None,
            env,
            tree,
            page_bytes,
            file,
        };
        if open.used_bytes() > open.file.metadata().map_err(io_failed)?.len() {
            return Err(StoreError::damaged(&dir, "its file is cut off"));
        }

        let txn = open.env.read_txn().map_err(lmdb_failed)?;
        open.check_metadata(&dir, &txn, network_id)?;
        let transaction = txn.id();
        drop(txn);

        let damage = open.find_journal_damage(&dir)?;
        // After a commit the node overwrites the journal, which would look like damage.
        let has_committed = open.begin_read(&dir)?.id() != transaction;
        if !has_committed && let Some(damage) = damage {
            log::warn!("the journal in {}: {}", dir.display(), damage.describe());
        }

        Ok(ReadOnlyStore { dir, open, _lock: lock })
    }

    /// A view of what is on disk now. While it lives, the node's file grows with each write.
    pub fn reader(&self) -> StoreView<'_> {
        StoreView::new(&self.dir, self.begin_view())
    }

    /// What the sign state held when the database was written last.
    pub(crate) fn mirrored_sign_state(&self) -> Result<Option<Vec<u8>>, StoreError> {
        self.reader().into_metadata(SIGN_STATE_MIRROR_KEY)
    }

    /// Begins a transaction, and reads the journal that belongs to it.
    ///
    /// After a commit the node overwrites the journal. If that happens while we read, we get too
    /// few entries, and would miss writes that were acknowledged long ago. So we start again unless
    /// our transaction is still the newest.
    fn begin_view(&self) -> Result<TreeView<'_>, StoreError> {
        for _ in 0..REPLAY_ATTEMPTS_MAX {
            let txn = self.open.begin_read(&self.dir)?;
            let journaled = Cow::Owned(self.open.replay_journal(&self.dir, &txn)?);
            if self.open.begin_read(&self.dir)?.id() == txn.id() {
                return Ok(TreeView {
                    tree: self.open.tree,
                    txn,
                    journaled,
                    keep_in: None,
                    access_check: None,
                });
            }
        }
        let why = io::Error::other("the node writes faster than its journal can be read");
        Err(StoreError::io(&self.dir, "read", why))
    }
}

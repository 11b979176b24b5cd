//! The files of a space: its rows, the ranges of gateways, the members' accounts, and how far it has come.
#![allow(unsafe_code, reason = "a memory map is unsafe to open")]

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use heed::{Env, EnvFlags, EnvOpenOptions, RoTxn, RwTxn, WithoutTls};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::program::Fault;
use crate::ranges::{self, encode};
use crate::state::{Rows, State};

/// The map is so many times the size of a space: pages are partly empty, and a transaction copies them.
const MAP_FACTOR: u64 = 4;
/// What a 32-bit process can spare.
const MAP_BYTES_MAX: u64 = if cfg!(target_pointer_width = "32") { 1 << 30 } else { 1 << 40 };
const HEAD: &[u8] = b"head";
/// The cursor alone, which is all that release 0.2.0 reads and writes. It is empty after the switch, so that release refuses
/// the state. Before, it is missing while a transaction is unfinished, so that release builds the state anew.
const CURSOR: &[u8] = b"cursor";
/// Files with the height at which the state was found to differ: before it is dropped, and afterwards.
const DIFFERS: &str = "differs";
const RECOVERED: &str = "recovered";
/// A file that has the state dropped because it is not of the node's chain.
const OTHER_CHAIN: &str = "other-chain";

/// How far a space has come. It is the same at each member, and part of the root.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub topic: String,
    /// The id and the height of the last record that was run.
    pub after: Option<String>,
    pub height: u64,
    /// How many records were run: all, and those below that height.
    pub records: u64,
    pub records_below: u64,
    /// Of the rows, and of the ranges.
    pub bytes: u64,
    pub range_bytes: u64,
    /// The time of the last mark that has counted, and whether a call has come since.
    pub marked_ms: u64,
    pub has_changed: bool,
    /// The bytes of the records since the last snapshot.
    pub since_snapshot: u64,
}

/// What is stored with each finished transaction.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    pub cursor: Cursor,
    /// Whether a record from above the switch has run.
    pub is_switched: bool,
    /// The hash of the block at the cursor's height. It is not known after a snapshot, nor from an older node.
    pub block: Option<String>,
}

/// The tables that make up a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Table {
    Ranges,
    Rows,
    Accounts,
}

/// What a simulation sets otherwise. No result depends on it.
#[derive(Clone)]
pub(crate) struct Tuning {
    /// A transaction with so many changes is spilled.
    pub changes_max: usize,
    /// In a simulation nothing is flushed, and the power goes after so many commits.
    pub commits_left: Option<Arc<AtomicU64>>,
}

/// An open database. Copies share it.
#[derive(Clone)]
pub(crate) struct Database {
    pub dir: PathBuf,
    pub env: Env<WithoutTls>,
    tables: [Rows; 3],
    /// The old values of an unfinished transaction (`state.rs`).
    pub undo: Rows,
    meta: Rows,
    pub tuning: Tuning,
}

impl Default for Tuning {
    fn default() -> Tuning {
        Tuning { changes_max: 8_192, commits_left: None }
    }
}

impl Tuning {
    pub fn simulated(changes_max: usize) -> Tuning {
        Tuning { changes_max, commits_left: Some(Arc::new(AtomicU64::new(u64::MAX))) }
    }
}

impl Head {
    /// The tables that are part of the root, in their order.
    pub fn tables(&self) -> &'static [Table] {
        match self.is_switched {
            true => &[Table::Ranges, Table::Rows, Table::Accounts],
            false => &[Table::Ranges, Table::Rows],
        }
    }
}

impl Database {
    /// Opens or makes the database of a topic, whose directory is locked. A state that was found to be wrong is dropped, and an
    /// unfinished transaction is taken back.
    pub fn open(
        dir: &Path,
        topic: &str,
        bytes_max: u64,
        tuning: Tuning,
    ) -> Result<(Database, Head), Fault> {
        drop_if_wrong(dir)?;
        let bytes = bytes_max
            .saturating_add(ranges::BYTES_MAX)
            .saturating_mul(MAP_FACTOR)
            .min(MAP_BYTES_MAX);
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        options
            .max_dbs(5)
            .map_size(usize::try_from(bytes.next_multiple_of(1 << 20)).expect("it is bounded"));
        if tuning.commits_left.is_some() {
            // SAFETY: without flushes only a real power cut can damage the file, and a simulation keeps nothing.
            unsafe { options.flags(EnvFlags::NO_SYNC) };
        }
        // SAFETY: the map is valid while nobody else changes the file, and the lock keeps other runners out.
        let env = unsafe { options.open(dir) }?;
        let mut txn = env.write_txn()?;
        let mut table = |name| env.create_database(&mut txn, Some(name));
        let tables = [table("ranges")?, table("rows")?, table("accounts")?];
        let (undo, meta) = (table("undo")?, table("meta")?);
        let database =
            Database { dir: dir.to_owned(), env: env.clone(), tables, undo, meta, tuning };
        let head = match database.head(&txn)? {
            Some(head) if head.cursor.topic == topic => head,
            Some(_) => {
                return Err(Fault::Broken(format!("{} holds no state of {topic}", dir.display())));
            }
            // A snapshot may have been loaded in part.
            None => {
                database.clear(&mut txn)?;
                let cursor = Cursor { topic: topic.to_owned(), ..Cursor::default() };
                Head { cursor, ..Head::default() }
            }
        };
        if meta.get(&txn, CURSOR)?.is_some_and(|cursor| !cursor.is_empty()) {
            // Release 0.2.0 may have built the state anew, and has left these tables as they were.
            undo.clear(&mut txn)?;
            database.table(Table::Accounts).clear(&mut txn)?;
        }
        meta.put(&mut txn, HEAD, &encode(&head))?;
        database.commit(txn)?;
        let mut state = State::new(&database, head.cursor.bytes)?;
        state.undo()?;
        state.finish(&head)?;
        Ok((database, head))
    }

    /// The head of the last finished transaction.
    fn head(&self, txn: &RoTxn<'_>) -> Result<Option<Head>, Fault> {
        let head: Option<Head> = self.meta.get(txn, HEAD)?.map(ranges::decode).transpose()?;
        let Some(cursor) = self.meta.get(txn, CURSOR)?.filter(|it| !it.is_empty()) else {
            return Ok(head);
        };
        // Release 0.2.0 may have moved the cursor since we wrote the head.
        let cursor = postcard::from_bytes(cursor).unwrap_or_default();
        Ok(head.filter(|it| it.cursor == cursor).or(Some(Head { cursor, ..Head::default() })))
    }

    pub fn table(&self, table: Table) -> Rows {
        self.tables[table as usize]
    }

    /// Deletes everything.
    pub fn clear(&self, txn: &mut RwTxn<'_>) -> Result<(), Fault> {
        let mut all = self.tables.iter().chain([&self.undo, &self.meta]);
        Ok(all.try_for_each(|table| table.clear(txn))?)
    }

    /// Stores the changes together with the head.
    pub fn finish(&self, mut txn: RwTxn<'_>, head: &Head) -> Result<(), Fault> {
        let cursor = if head.is_switched { Vec::new() } else { encode(&head.cursor) };
        self.meta.put(&mut txn, CURSOR, &cursor)?;
        self.meta.put(&mut txn, HEAD, &encode(head))?;
        self.commit(txn)
    }

    /// Stores changes that the head does not cover yet. Their old values must be in `undo`.
    pub fn commit_unfinished(&self, mut txn: RwTxn<'_>) -> Result<(), Fault> {
        if self.meta.get(&txn, CURSOR)?.is_some_and(|cursor| !cursor.is_empty()) {
            self.meta.delete(&mut txn, CURSOR)?;
        }
        self.commit(txn)
    }

    pub fn commit(&self, txn: RwTxn<'_>) -> Result<(), Fault> {
        if let Some(left) = &self.tuning.commits_left {
            left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |it| it.checked_sub(1))
                .map_err(|_| Fault::Broken("the power has gone".to_owned()))?;
        }
        Ok(txn.commit()?)
    }
}

fn drop_if_wrong(dir: &Path) -> Result<(), Fault> {
    if let Some(height) = noted(dir, DIFFERS) {
        if recovered_at(dir) == Some(height) {
            let why = format!(
                "its state differs again at block {height}; this program may have a bug, or this machine a fault"
            );
            return Err(Fault::Broken(why));
        }
        fs::write(dir.join("data.mdb"), [])?;
        fs::rename(dir.join(DIFFERS), dir.join(RECOVERED))?;
    }
    if dir.join(OTHER_CHAIN).exists() {
        fs::write(dir.join("data.mdb"), [])?;
        fs::remove_file(dir.join(OTHER_CHAIN))?;
    }
    Ok(())
}

/// The directory of a space below the data directory of its node. Only from there does the node serve snapshots to other members.
pub fn directory(data_dir: &Path, topic: &str) -> PathBuf {
    data_dir.join("programs").join(topic.replacen(':', "-", 1))
}

/// Makes a directory for this user alone, and keeps other processes out while the result is held. LMDB would let them take turns.
pub fn lock(dir: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let file = File::create(dir.join("runner.lock"))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Err(io::Error::other("another process uses this directory")),
        locked => Ok(locked.map(|()| file)?),
    }
}

/// Has the state dropped at the next start, because it differs from that of the other members.
pub(crate) fn note_difference(dir: &Path, height: u64) -> io::Result<()> {
    fs::write(dir.join(DIFFERS), height.to_string())
}

/// Has the state dropped at the next start, because it is not of the node's chain.
pub(crate) fn note_other_chain(dir: &Path) -> io::Result<()> {
    fs::write(dir.join(OTHER_CHAIN), [])
}

/// The height at which a state that was dropped had differed.
pub(crate) fn recovered_at(dir: &Path) -> Option<u64> {
    noted(dir, RECOVERED)
}

fn noted(dir: &Path, name: &str) -> Option<u64> {
    fs::read_to_string(dir.join(name)).ok()?.parse().ok()
}

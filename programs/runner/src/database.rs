//! The LMDB database of a key space, and the marker files that tell the next start to rebuild a
//! wrong state.
#![allow(unsafe_code, reason = "a memory map is unsafe to open")]

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use heed::types::Bytes;
use heed::{
    CommitOrAbort, CompactionOption, Env, EnvFlags, EnvOpenOptions, RoTxn, RwTxn, WithoutTls,
};
use hypernode_spaces::encoding::{decode, encode};
use hypernode_spaces::error::Fault;
use serde::{Deserialize, Serialize};

/// The limit for the rows of all gateways' ranges together. Above it, new ranges are refused.
pub(crate) const GATEWAY_RANGES_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Map size divided by maximum state size. Pages are partly empty, and a transaction copies them.
const MAP_SIZE_FACTOR: u64 = 4;
/// The largest memory map. A 32-bit process can spare only 1 GiB of address space.
const MAP_BYTES_MAX: u64 = if cfg!(target_pointer_width = "32") { 1 << 30 } else { 1 << 40 };
/// How long a transaction stays open at most. A commit writes a dozen pages even for one small call.
const COMMIT_INTERVAL: Duration = Duration::from_secs(30);
const HEAD_KEY: &[u8] = b"head";
/// The key of the bare cursor, which release 0.2.0 stores in place of the head. Releases up to 0.8.0
/// store it beside the head, with an empty value after the switch. It is deleted when the state is opened.
const LEGACY_CURSOR_KEY: &[u8] = b"cursor";
/// A marker file with the height at which our state differed from the other members'. It is renamed
/// to `RECOVERED_FILE` once that state is dropped.
const DIVERGED_FILE: &str = "differs";
const RECOVERED_FILE: &str = "recovered";
/// A marker file which says that the state belongs to another chain and must be dropped.
const OTHER_CHAIN_FILE: &str = "other-chain";

const DATA_FILE: &str = "data.mdb";
/// The copy without free pages, until it replaces `DATA_FILE`.
const DEFRAGMENTED_FILE: &str = "defragmented.tmp";

type RawTable = heed::Database<'static, Bytes, Bytes>;

/// How far a key space has run its records. It is equal on all members, and part of the root.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub topic: String,
    /// The id of the last record that was run. `height` is the height of its block.
    pub after: Option<String>,
    pub height: u64,
    /// How many records were run. `records_below` counts only those in blocks below `height`.
    pub records: u64,
    pub records_below: u64,
    /// The size of the program's keys and values. `range_bytes` is the size of gateways' ranges.
    pub bytes: u64,
    pub range_bytes: u64,
    /// The block time of the last valid mark. `has_changed` says whether a call has run since.
    pub marked_ms: u64,
    pub has_changed: bool,
    /// The bytes of the records since the last snapshot.
    pub since_snapshot: u64,
}

/// The position of the state in the chain, which is stored with each finished transaction.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Head {
    pub cursor: Cursor,
    /// Whether a record above the height of the switch has run.
    pub is_switched: bool,
    /// The hash of the block at the cursor's height. Snapshots do not give it.
    pub block: Option<String>,
}

/// The tables that make up a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Table {
    Ranges,
    Rows,
    Accounts,
}

/// Settings that only simulations change. The results of calls do not depend on them.
#[derive(Clone)]
pub(crate) struct SimulationSettings {
    /// The number of changes at which an open transaction is spilled to disk.
    pub changes_before_spill: usize,
    /// How long a transaction stays open at most.
    pub commit_interval: Duration,
    /// In a simulation, the commits left until a power cut. If it is set, nothing is flushed.
    pub commits_until_power_cut: Option<Arc<AtomicU64>>,
}

/// The open database of a key space. Clones refer to the same database.
#[derive(Clone)]
pub(crate) struct Database {
    pub dir: PathBuf,
    pub env: Env<WithoutTls>,
    tables: [RawTable; 3],
    /// The old values of an unfinished transaction (`state.rs`).
    pub undo: RawTable,
    meta: RawTable,
    pub tuning: SimulationSettings,
}

impl Default for SimulationSettings {
    fn default() -> SimulationSettings {
        SimulationSettings {
            changes_before_spill: 8_192,
            commit_interval: COMMIT_INTERVAL,
            commits_until_power_cut: None,
        }
    }
}

impl SimulationSettings {
    pub(crate) fn simulated(changes_before_spill: usize) -> SimulationSettings {
        SimulationSettings {
            changes_before_spill,
            commit_interval: COMMIT_INTERVAL,
            commits_until_power_cut: Some(Arc::new(AtomicU64::new(u64::MAX))),
        }
    }
}

impl Head {
    /// The tables that the state root covers, in the order in which they are hashed.
    pub(crate) fn hashed_tables(&self) -> &'static [Table] {
        if self.is_switched {
            &[Table::Ranges, Table::Rows, Table::Accounts]
        } else {
            &[Table::Ranges, Table::Rows]
        }
    }
}

impl Database {
    /// Opens or creates the database of a topic, and drops a state that is marked as wrong. Use
    /// `state::open_database`, which also rolls back an unfinished transaction.
    pub(crate) fn open(
        dir: &Path,
        topic: &str,
        bytes_max: u64,
        tuning: SimulationSettings,
    ) -> Result<(Database, Head), Fault> {
        drop_state_if_marked(dir)?;
        // Only a crash leaves this file behind.
        let _ = fs::remove_file(dir.join(DEFRAGMENTED_FILE));
        let content_bytes = bytes_max.saturating_add(GATEWAY_RANGES_BYTES_MAX);
        let bytes = content_bytes.saturating_mul(MAP_SIZE_FACTOR).min(MAP_BYTES_MAX);
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        options
            .max_dbs(5)
            .map_size(usize::try_from(bytes.next_multiple_of(1 << 20)).expect("it is bounded"));
        if tuning.commits_until_power_cut.is_some() {
            // SAFETY: without flushes only a real power cut can damage the file, and a simulation
            // keeps nothing.
            unsafe { options.flags(EnvFlags::NO_SYNC) };
        }
        // SAFETY: the map is valid while nobody else changes the file, and the lock keeps other
        // runners out.
        let env = unsafe { options.open(dir) }?;
        let [ranges, rows, accounts, undo, meta] = create_tables(&env)?;
        let tables = [ranges, rows, accounts];
        let mut txn = env.write_txn()?;
        let database =
            Database { dir: dir.to_owned(), env: env.clone(), tables, undo, meta, tuning };
        let head = match database.head(&txn)? {
            Some(head) if head.cursor.topic == topic => head,
            Some(_) => {
                return Err(Fault::Broken(format!("{} holds no state of {topic}", dir.display())));
            }
            // Without a head, any rows are left over from an interrupted snapshot load.
            None => {
                database.clear(&mut txn)?;
                let cursor = Cursor { topic: topic.to_owned(), ..Cursor::default() };
                Head { cursor, ..Head::default() }
            }
        };
        if meta.get(&txn, LEGACY_CURSOR_KEY)?.is_some_and(|cursor| !cursor.is_empty()) {
            // Release 0.2.0 may have built the state anew, and has left these tables as they were.
            undo.clear(&mut txn)?;
            database.table(Table::Accounts).clear(&mut txn)?;
        }
        meta.delete(&mut txn, LEGACY_CURSOR_KEY)?;
        meta.put(&mut txn, HEAD_KEY, &encode(&head))?;
        database.commit(txn)?;
        Ok((database, head))
    }

    /// The head of the last finished transaction.
    fn head(&self, txn: &RoTxn<'_>) -> Result<Option<Head>, Fault> {
        let head: Option<Head> = self.meta.get(txn, HEAD_KEY)?.map(decode).transpose()?;
        let cursor = self.meta.get(txn, LEGACY_CURSOR_KEY)?.unwrap_or_default();
        if cursor.is_empty() {
            return Ok(head);
        }
        // Release 0.2.0 may have moved the cursor since we wrote the head.
        let cursor: Cursor = postcard::from_bytes(cursor).unwrap_or_default();
        match head {
            Some(head) if head.cursor == cursor => Ok(Some(head)),
            _ => Ok(Some(Head { cursor, ..Head::default() })),
        }
    }

    /// Replaces the file by a copy without free pages. After success this value still uses the old
    /// file, so drop all its clones and open the database again. After a failure it stays valid.
    pub(crate) fn replace_with_compact_copy(&self) -> Result<(), Fault> {
        let path = self.dir.join(DEFRAGMENTED_FILE);
        // If the rename is lost in a power cut, the old file has an older state, which is valid
        // too.
        self.copy_and_rename(&path).inspect_err(|_| _ = fs::remove_file(&path))
    }

    fn copy_and_rename(&self, path: &Path) -> Result<(), Fault> {
        let mut options = File::options();
        let mut copy = options.write(true).create(true).truncate(true).mode(0o600).open(path)?;
        self.env.copy_to_file(&mut copy, CompactionOption::Enabled)?;
        copy.sync_all()?;
        Ok(fs::rename(path, self.dir.join(DATA_FILE))?)
    }

    pub(crate) fn table(&self, table: Table) -> RawTable {
        self.tables[table as usize]
    }

    pub(crate) fn clear(&self, txn: &mut RwTxn<'_>) -> Result<(), Fault> {
        let mut all = self.tables.iter().chain([&self.undo, &self.meta]);
        Ok(all.try_for_each(|table| table.clear(txn))?)
    }

    /// Commits a transaction together with the head that it leads to.
    pub(crate) fn commit_with_head(&self, mut txn: RwTxn<'_>, head: &Head) -> Result<(), Fault> {
        self.meta.put(&mut txn, HEAD_KEY, &encode(head))?;
        self.commit(txn)
    }

    /// Commits a transaction. For changes that the head does not cover yet, the old values must be in `undo`.
    pub(crate) fn commit(&self, txn: RwTxn<'_>) -> Result<(), Fault> {
        if let Some(left) = &self.tuning.commits_until_power_cut {
            left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1))
                .map_err(|_| Fault::Broken("the power has gone".to_owned()))?;
        }
        Ok(txn.commit()?)
    }
}

fn create_tables(env: &Env<WithoutTls>) -> heed::Result<[RawTable; 5]> {
    let created = env.create_databases_and_commit(env.write_txn()?, |opener, txn| {
        let tables = [
            opener.create_database(txn, Some("ranges"))?,
            opener.create_database(txn, Some("rows"))?,
            opener.create_database(txn, Some("accounts"))?,
            opener.create_database(txn, Some("undo"))?,
            opener.create_database(txn, Some("meta"))?,
        ];
        heed::Result::Ok(CommitOrAbort::<_, ()>::Commit(tables))
    })?;
    Ok(created.unwrap_commit())
}

fn drop_state_if_marked(dir: &Path) -> Result<(), Fault> {
    if let Some(height) = read_marker_height(dir, DIVERGED_FILE) {
        if last_divergence_height(dir) == Some(height) {
            let why = format!(
                "its state differs again at block {height}; this program may have a bug, or this machine a fault"
            );
            return Err(Fault::Broken(why));
        }
        fs::write(dir.join(DATA_FILE), [])?;
        fs::rename(dir.join(DIVERGED_FILE), dir.join(RECOVERED_FILE))?;
    }
    if dir.join(OTHER_CHAIN_FILE).exists() {
        fs::write(dir.join(DATA_FILE), [])?;
        fs::remove_file(dir.join(OTHER_CHAIN_FILE))?;
    }
    Ok(())
}

/// The size of the database's file in the directory of a key space.
pub(crate) fn file_bytes(dir: &Path) -> io::Result<u64> {
    Ok(fs::metadata(dir.join(DATA_FILE))?.len())
}

/// Marks the state as different from the other members', so that the next start drops it.
pub(crate) fn mark_diverged(dir: &Path, height: u64) -> io::Result<()> {
    fs::write(dir.join(DIVERGED_FILE), height.to_string())
}

/// Marks the state as belonging to another chain, so that the next start drops it.
pub(crate) fn mark_other_chain(dir: &Path) -> io::Result<()> {
    fs::write(dir.join(OTHER_CHAIN_FILE), [])
}

/// The height at which the state last diverged from the other members' and was then dropped.
pub(crate) fn last_divergence_height(dir: &Path) -> Option<u64> {
    read_marker_height(dir, RECOVERED_FILE)
}

fn read_marker_height(dir: &Path, name: &str) -> Option<u64> {
    fs::read_to_string(dir.join(name)).ok()?.parse().ok()
}

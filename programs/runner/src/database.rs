//! The files of a space: its rows, the ranges of gateways, and how far it has come.
#![allow(unsafe_code, reason = "a memory map is unsafe to open")]

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use heed::{Env, EnvOpenOptions, RwTxn, WithoutTls};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::program::Fault;
use crate::ranges;
use crate::state::Rows;

/// The map is so many times the size of a space: pages are partly empty, and a transaction copies them.
const MAP_FACTOR: u64 = 4;
/// What a 32-bit process can spare.
const MAP_BYTES_MAX: u64 = if cfg!(target_pointer_width = "32") { 1 << 30 } else { 1 << 40 };
const CURSOR: &[u8] = b"cursor";
/// Files with the height at which the state was found to differ: before it is dropped, and afterwards.
const DIFFERS: &str = "differs";
const RECOVERED: &str = "recovered";

/// How far a space has come. It is the same at each member, and part of the root.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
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

/// An open database. Copies share it.
#[derive(Clone)]
pub(crate) struct Database {
    pub dir: PathBuf,
    pub env: Env<WithoutTls>,
    pub rows: Rows,
    pub ranges: Rows,
    meta: Rows,
}

impl Database {
    /// Opens or makes the database of a topic, whose directory is locked. A state that was found to differ is dropped.
    pub fn open(dir: &Path, topic: &str, bytes_max: u64) -> Result<(Database, Cursor), Fault> {
        let bytes = bytes_max
            .saturating_add(ranges::BYTES_MAX)
            .saturating_mul(MAP_FACTOR)
            .min(MAP_BYTES_MAX);
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        options
            .max_dbs(3)
            .map_size(usize::try_from(bytes.next_multiple_of(1 << 20)).expect("it is bounded"));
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
        // SAFETY: the map is valid while nobody else changes the file, and the lock keeps other runners out.
        let env = unsafe { options.open(dir) }?;
        let mut txn = env.write_txn()?;
        let mut table = |name| env.create_database(&mut txn, Some(name));
        let (rows, ranges, meta): (Rows, Rows, Rows) =
            (table("rows")?, table("ranges")?, table("meta")?);
        let database = Database { dir: dir.to_owned(), env: env.clone(), rows, ranges, meta };
        let cursor = match meta.get(&txn, CURSOR)?.map(postcard::from_bytes::<Cursor>) {
            Some(Ok(cursor)) if cursor.topic == topic => cursor,
            Some(_) => {
                return Err(Fault::Broken(format!("{} holds no state of {topic}", dir.display())));
            }
            // A snapshot may have been loaded in part.
            None => database
                .clear(&mut txn)
                .map(|()| Cursor { topic: topic.to_owned(), ..Cursor::default() })?,
        };
        txn.commit()?;
        Ok((database, cursor))
    }

    /// Deletes everything.
    pub fn clear(&self, txn: &mut RwTxn<'_>) -> Result<(), Fault> {
        Ok([self.rows, self.ranges, self.meta].iter().try_for_each(|table| table.clear(txn))?)
    }

    /// Stores the changes together with the cursor.
    pub fn commit(&self, mut txn: RwTxn<'_>, cursor: &Cursor) -> Result<(), Fault> {
        self.meta.put(&mut txn, CURSOR, &postcard::to_stdvec(cursor).expect("it is plain data"))?;
        Ok(txn.commit()?)
    }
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

/// Has the state dropped at the next start.
pub(crate) fn note_difference(dir: &Path, height: u64) -> io::Result<()> {
    fs::write(dir.join(DIFFERS), height.to_string())
}

/// The height at which a state that was dropped had differed.
pub(crate) fn recovered_at(dir: &Path) -> Option<u64> {
    noted(dir, RECOVERED)
}

fn noted(dir: &Path, name: &str) -> Option<u64> {
    fs::read_to_string(dir.join(name)).ok()?.parse().ok()
}

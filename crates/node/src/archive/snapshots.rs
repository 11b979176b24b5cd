//! The snapshots of programs in an export or an archive.
//!
//! Once calls are pruned, the chain alone cannot rebuild a key space. So a backup also holds the
//! newest agreed snapshot of each topic. A snapshot is opaque here: the chain names its length and
//! its hash.
//!
//! A running node fetches a snapshot that it lacks from another member. If that fails, the rest is
//! still copied. `archive push` and `archive check` then exit with 65 and `snapshot_missing`. The
//! other commands only warn, and list `missing_snapshots` in their JSON.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};

use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use hypernode_core::contract::snapshot::{self, Snapshot};
use hypernode_core::contract::tables::DbView;
use hypernode_core::retention::export::Export;
use hypernode_core::types::clock::Height;
use serde::{Deserialize, Serialize};

use super::error::ArchiveError;
use crate::disk::file_io::read_up_to;

/// A snapshot is stored in parts of this size, so that memory does not grow with it. It belongs to
/// the format.
const PART_BYTES: u64 = 4 * 1024 * 1024;
/// The most members that are asked for a snapshot that the node lacks.
const MEMBERS_ASKED_MAX: u32 = 8;

/// Fetches a part of a snapshot from another member, like `GET /v1/snapshots`. The arguments are
/// the snapshot, the number of the part, and which member to ask.
pub(crate) type FetchPart<'a> = dyn Fn(&Snapshot, u32, u32) -> Option<Vec<u8>> + 'a;

/// The entry for one topic in a backup's list of snapshots.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The newest agreed snapshot in the backup's chain.
    pub agreed: Snapshot,
    /// The snapshot that the backup holds: `agreed`, or in an archive perhaps an older one.
    pub held: Option<Snapshot>,
    /// Whether calls were pruned before they were copied.
    pub lacks_calls: bool,
}

/// The newest agreed snapshot of a topic, as the node has it.
pub(super) struct NewestSnapshot {
    pub agreed: Snapshot,
    pub calls_gone_below: Height,
    /// The snapshot's file. It is opened early, since the program deletes it for a later one.
    file: Option<File>,
}

/// The topics that cannot be rebuilt from a backup. A restored node that lacks calls accepts only
/// the newest agreed snapshot.
pub(super) fn spaces_lacking_snapshot(entries: &[Entry]) -> Vec<String> {
    entries
        .iter()
        .filter(|entry| entry.lacks_calls && entry.held.as_ref() != Some(&entry.agreed))
        .map(|entry| entry.agreed.topic.clone())
        .collect()
}

impl NewestSnapshot {
    /// Lists the newest agreed snapshot of each topic that has one.
    pub(crate) fn list(
        export: &Export<'_>,
        db: &dyn DbView,
        data_dir: &Path,
    ) -> Vec<NewestSnapshot> {
        export
            .newest_snapshots()
            .into_iter()
            .map(|agreed| NewestSnapshot {
                calls_gone_below: snapshot::calls_gone_below(db, &agreed.topic),
                file: open(data_dir, &agreed),
                agreed,
            })
            .collect()
    }

    /// Returns the snapshot's verified file. If the node lacks it and it `is_needed`, fetches it
    /// from other members into a temporary file.
    pub(crate) fn take_or_fetch_file(
        &mut self,
        is_needed: bool,
        data_dir: &Path,
        fetch_part: &FetchPart<'_>,
    ) -> Option<File> {
        if let Some(own) = self.file.take()
            && let Some(own) = verified(own, &self.agreed)
        {
            return Some(own);
        }
        if !is_needed {
            return None;
        }
        (0..MEMBERS_ASKED_MAX).find_map(|member| fetch(&self.agreed, member, data_dir, fetch_part))
    }
}

/// Fetches a snapshot from one member into a temporary file, and verifies it.
fn fetch(
    snapshot: &Snapshot,
    member: u32,
    data_dir: &Path,
    fetch_part: &FetchPart<'_>,
) -> Option<File> {
    let mut file = tempfile::tempfile_in(data_dir).or_else(|_| tempfile::tempfile()).ok()?;
    let mut number: u32 = 0;
    let mut bytes = 0;
    while bytes < snapshot.bytes {
        let part = fetch_part(snapshot, number, member)?;
        if part.is_empty() {
            return None;
        }
        file.write_all(&part).ok()?;
        number = number.checked_add(1)?;
        bytes += part.len() as u64;
    }
    verified(file, snapshot)
}

/// Where the program of its topic looks for a snapshot.
pub(super) fn path(data_dir: &Path, snapshot: &Snapshot) -> PathBuf {
    let dir = hypernode_spaces::layout::directory(data_dir, &snapshot.topic);
    hypernode_spaces::layout::snapshot_file(&dir, snapshot.height.0)
}

/// Whether the node has the right file of a snapshot.
pub(super) fn has_valid_file(data_dir: &Path, snapshot: &Snapshot) -> bool {
    open(data_dir, snapshot).and_then(|file| verified(file, snapshot)).is_some()
}

pub(super) fn part_count(snapshot: &Snapshot) -> u64 {
    snapshot.bytes.div_ceil(PART_BYTES)
}

pub(super) fn read_part(mut file: &File, number: u64) -> io::Result<Vec<u8>> {
    file.seek(io::SeekFrom::Start(number * PART_BYTES))?;
    read_up_to(file, PART_BYTES)
}

/// Writes all parts of a snapshot to `out`, and fails if they do not match its hash.
pub(super) fn join_parts(
    snapshot: &Snapshot,
    mut part: impl FnMut(u64) -> Result<Vec<u8>, ArchiveError>,
    out: &mut impl Write,
) -> Result<(), ArchiveError> {
    let mut hasher = Blake2b::<U32>::new();
    for number in 0..part_count(snapshot) {
        let bytes = part(number)?;
        hasher.update(&bytes);
        out.write_all(&bytes)?;
    }
    if hasher.finalize()[..] != snapshot.root.0 {
        let why = format!("its snapshot of {} is changed", snapshot.topic);
        return Err(ArchiveError::Damaged(why));
    }
    Ok(())
}

fn open(data_dir: &Path, snapshot: &Snapshot) -> Option<File> {
    let path = path(data_dir, snapshot);
    // Opening a pipe would wait for ever.
    if !path.is_file() {
        return None;
    }
    File::open(path).ok()
}

fn verified(file: File, snapshot: &Snapshot) -> Option<File> {
    if file.metadata().ok()?.len() != snapshot.bytes {
        return None;
    }
    join_parts(snapshot, |number| Ok(read_part(&file, number)?), &mut io::sink()).ok()?;
    Some(file)
}

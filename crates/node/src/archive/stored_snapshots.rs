//! The snapshots of programs as objects of an archive. Each part is one object, named by the
//! snapshot's height and hash.
//!
//! A push sends each snapshot once, and keeps the newest two at most. Nothing else is ever deleted
//! from an archive. If the access key may not delete, old snapshots stay, and each push says so.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;

use hypernode_core::contract::snapshot::Snapshot;
use hypernode_core::types::clock::Height;
use hypernode_core::types::hash::Hash;

use super::error::{ArchiveError, missing_object};
use super::object_store::{ObjectStore, SNAPSHOTS_FOLDER, Uploader};
use super::snapshots::{self, Entry, NewestSnapshot};
use super::source::BackupSource;
use super::stream::{StreamDecoder, StreamKind, Writer};

/// Uploads the snapshots that the archive lacks, and returns its new list. `old` is its list so
/// far, and `first` the height of the first block of this push.
pub(super) fn push(
    upload: &mut Uploader<'_>,
    source: &BackupSource<'_>,
    newest: Vec<NewestSnapshot>,
    old: &[Entry],
    first: Height,
) -> Result<Vec<Entry>, ArchiveError> {
    let mut entries = Vec::new();
    for mut snapshot in newest {
        let old_entry = old.iter().find(|entry| entry.agreed.topic == snapshot.agreed.topic);
        // An archive without an entry may have missed any call that the node has pruned.
        let lacks_calls = match old_entry {
            Some(entry) => entry.lacks_calls || snapshot.calls_gone_below > first,
            None => snapshot.calls_gone_below > Height(0),
        };

        let was_held = old_entry.and_then(|entry| entry.held.clone());
        let mut absent = Vec::new();
        for number in 0..snapshots::part_count(&snapshot.agreed) {
            if !upload.store.is_known_to_exist(&part_name(&snapshot.agreed, number))? {
                absent.push(number);
            }
        }

        let mut held = Some(snapshot.agreed.clone());
        if !absent.is_empty() {
            match snapshot.take_or_fetch_file(lacks_calls, source.data_dir, source.fetch_part) {
                Some(file) => {
                    for number in absent {
                        let part = encode_part(&file, number, source.network.id())?;
                        upload.send(&part_name(&snapshot.agreed, number), &part)?;
                    }
                }
                // An error of the server must not make us forget a snapshot that is there.
                None => held = snapshot_if_still_stored(upload.store, was_held)?,
            }
        }

        entries.push(Entry { agreed: snapshot.agreed, held, lacks_calls });
    }
    Ok(entries)
}

/// The object that holds one part of the snapshot in `file`.
fn encode_part(file: &File, number: u64, network: Hash) -> io::Result<Vec<u8>> {
    let has_snapshot_list = false;
    let mut stream = Writer::new(StreamKind::Part, network, has_snapshot_list);
    stream.put(&snapshots::read_part(file, number)?)?;
    let (bytes, _) = stream.finish();
    Ok(bytes)
}

fn decode_part(bytes: &[u8], network: Hash) -> Result<Vec<u8>, ArchiveError> {
    let mut stream = StreamDecoder::open(bytes, StreamKind::Part, network)?;
    let part = stream.next_required()?;
    stream.finish()?;
    Ok(part)
}

/// Deletes the snapshots that neither the new list nor the previous one names. A restore that is
/// under way may still use the previous list.
///
/// Snapshots above `older_height`, where the archive ended before this push, stay too: another node
/// may be uploading them.
pub(super) fn delete_old(
    store: &ObjectStore,
    lists: [&[Entry]; 2],
    older_height: Height,
) -> Result<(), ArchiveError> {
    let held = lists.into_iter().flatten().filter_map(|entry| entry.held.as_ref());
    let kept: BTreeSet<String> = held.map(name_stem).collect();
    for name in store.list(SNAPSHOTS_FOLDER)? {
        let is_old = parse_part_name(&name)
            .is_some_and(|(stem, at)| at <= older_height && !kept.contains(stem));
        if is_old {
            store.delete(&format!("{SNAPSHOTS_FOLDER}/{name}"))?;
        }
    }
    Ok(())
}

pub(super) fn read_part(
    store: &ObjectStore,
    network: Hash,
    snapshot: &Snapshot,
    number: u64,
) -> Result<Vec<u8>, ArchiveError> {
    let name = part_name(snapshot, number);
    let bytes = store.get(&name)?.ok_or_else(|| missing_object(&name))?;
    match decode_part(&bytes, network) {
        Ok(part) => Ok(part),
        Err(error @ ArchiveError::Io(_)) => Err(error),
        Err(_) => Err(ArchiveError::Damaged(format!("{name} is changed or cut off"))),
    }
}

fn snapshot_if_still_stored(
    store: &ObjectStore,
    held: Option<Snapshot>,
) -> Result<Option<Snapshot>, ArchiveError> {
    let Some(snapshot) = held else { return Ok(None) };
    for number in 0..snapshots::part_count(&snapshot) {
        if !store.has(&part_name(&snapshot, number))? {
            return Ok(None);
        }
    }
    Ok(Some(snapshot))
}

fn part_name(snapshot: &Snapshot, number: u64) -> String {
    format!("{SNAPSHOTS_FOLDER}/{}-{:04}.zst", name_stem(snapshot), number + 1)
}

fn name_stem(snapshot: &Snapshot) -> String {
    format!("{:010}-{}", snapshot.height.0, &snapshot.root.to_string()[..32])
}

/// The stem and the height in the file name of a part; `None` for any other name.
fn parse_part_name(name: &str) -> Option<(&str, Height)> {
    let (stem, number) = name.strip_suffix(".zst")?.rsplit_once('-')?;
    let (height, root) = stem.split_once('-')?;
    let is_root = root.len() == 32 && root.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_root || number.parse::<u64>().is_err() {
        return None;
    }
    Some((stem, Height(height.parse().ok()?)))
}

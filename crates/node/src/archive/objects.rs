//! An archive: segments of the history, which never change, and a head that lists them and holds
//! the newest state.
//!
//! The head also lists the snapshots of programs, and is written last. So an archive is usable at
//! every moment. A segment is named by its digest, so two nodes that push at once do no harm, and a
//! push that is repeated finds what the first attempt has sent.

use std::io;

use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables;
use hypernode_core::retention::export::Export;
use hypernode_core::retention::extent::GapFinder;
use hypernode_core::retention::item::{Item, Position};
use hypernode_core::types::clock::{Height, SealIndex};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use super::error::{ArchiveError, missing_object};
use super::loader::{BackupImporter, ImportOutcome, Progress, RestoreTarget};
use super::object_store::{ObjectStore, SEGMENTS_FOLDER, Uploader};
use super::snapshots::{self, Entry, NewestSnapshot};
use super::source::{self, BackupSource, BackupSummary};
use super::stored_snapshots;
use super::stream::{StreamDecoder, StreamKind, Writer, too_large_error};
use super::view::{self, ChunkSink};
use crate::disk::lmdb::ReadOnlyStore as Database;

/// The name of the object that lists an archive's segments and holds its newest state.
pub const HEAD_OBJECT_NAME: &str = "head.zst";
/// A file that is written after the first head, to distinguish a lost head from a new archive.
const README_FILE: &str = "README.txt";
const README_TEXT: &str =
    "An archive of hypernode. Change nothing here. See `hypernode archive --help`.\n";
/// A copy of the network file, without which nobody can restore the archive.
const NETWORK_FILE: &str = "network.toml";
/// A push to S3 checks that up to this many older segments exist. The sample varies.
const SEGMENTS_SPOT_CHECKED_MAX: usize = 16;
/// A head is unpacked into memory as a whole. Most of it is the state, which has 16 MiB at most.
const HEAD_MEMORY_BYTES_MAX: u64 = 128 << 20;

/// An archive's list of segments, which is the first value in its head.
#[derive(Serialize, Deserialize)]
struct Index {
    /// Where the segments end.
    end: Position,
    segments: Vec<Hash>,
}

/// What a push has done.
#[derive(Debug, Serialize)]
pub struct Pushed {
    /// The newest seal in the archive, and its height.
    pub seal: SealIndex,
    pub height: Height,
    /// The segments in the archive.
    pub segments: usize,
    /// The number of objects uploaded, including the head.
    pub objects_sent: usize,
    pub bytes_sent: u64,
    /// Blocks without records from the first height up to the second were pruned before they could
    /// be pushed.
    pub pruned_before: Option<(Height, Height)>,
    /// The topics of the key spaces that cannot be rebuilt from the archive.
    #[serde(skip)]
    pub missing_snapshots: Vec<String>,
    /// Why old snapshots were not deleted.
    #[serde(skip)]
    pub cleanup_error: Option<ArchiveError>,
}

/// The object that lists an archive's segments and snapshots, and holds its newest state.
struct ArchiveHead {
    index: Index,
    state_items: Vec<Item>,
    snapshots: Vec<Entry>,
}

/// A segment that is ready to be sent.
struct Segment {
    bytes: Vec<u8>,
    digest: Hash,
}

/// What a push reads from the database apart from the segments.
struct HeadInput {
    history_end: Position,
    state_items: Vec<Item>,
    newest_snapshots: Vec<NewestSnapshot>,
    prune_floor: Floor,
}

/// Adds what the archive lacks. A segment ends when it has `segment_bytes` before compression.
pub fn push(
    database: Database,
    source: &BackupSource<'_>,
    store: &ObjectStore,
    segment_bytes: usize,
    progress: &mut Progress<'_>,
) -> Result<Pushed, ArchiveError> {
    let network = source.network;
    let (Index { end: since, mut segments }, old_snapshots) = match read_head(store, network)? {
        Some(head) => (head.index, head.snapshots),
        None if store.has_other_files()? => return Err(ArchiveError::NotEmpty),
        None => (Index { end: Position::genesis(network), segments: Vec::new() }, Vec::new()),
    };

    // Do not add to an archive that has lost segments. A remote one is only sampled.
    let step = if store.is_remote() {
        segments.len().div_ceil(SEGMENTS_SPOT_CHECKED_MAX).max(1)
    } else {
        1
    };
    let offset = segments.len() % step;
    for (number, digest) in segments.iter().enumerate().skip(offset).step_by(step) {
        let name = segment_name(number, digest);
        if !store.has(&name)? {
            return Err(missing_object(&name));
        }
    }

    store.create_archive_dir()?;
    let first_height = since.checkpoint.height.next();
    let mut upload = Uploader { store, objects_uploaded: 0, bytes: 0 };
    let HeadInput { history_end: end, state_items, newest_snapshots, prune_floor } =
        view::stream_backup_chunks(
            database,
            |db, emit| write_segments(db, source, since.clone(), segment_bytes, emit, progress),
            |Segment { bytes, digest }| {
                let name = segment_name(segments.len(), &digest);
                segments.push(digest);
                if store.is_known_to_exist(&name)? { Ok(()) } else { upload.send(&name, &bytes) }
            },
        )?;

    // The head goes after all that it lists, so that a push that breaks off leaves a valid archive.
    let snapshots = stored_snapshots::push(
        &mut upload,
        source,
        newest_snapshots,
        &old_snapshots,
        first_height,
    )?;
    let head = ArchiveHead { index: Index { end, segments }, state_items, snapshots };
    upload.send(HEAD_OBJECT_NAME, &head.encode(network.id())?)?;

    if !store.is_known_to_exist(README_FILE)? {
        store.put(README_FILE, README_TEXT.as_bytes())?;
    }
    let network_file = network.to_toml().into_bytes();
    if store.get(NETWORK_FILE)?.as_ref() != Some(&network_file) {
        store.put(NETWORK_FILE, &network_file)?;
    }

    let cleanup_error = if head.snapshots.is_empty() {
        None
    } else {
        stored_snapshots::delete_old(
            store,
            [&head.snapshots, &old_snapshots],
            since.checkpoint.height,
        )
        .err()
    };
    let pruned_before = prune_floor
        .is_above(first_height)
        .then(|| (first_height, Height(prune_floor.height.0 - 1)));
    Ok(Pushed {
        seal: head.index.end.checkpoint.index,
        height: head.index.end.checkpoint.height,
        segments: head.index.segments.len(),
        objects_sent: upload.objects_uploaded,
        bytes_sent: upload.bytes,
        pruned_before,
        missing_snapshots: snapshots::spaces_lacking_snapshot(&head.snapshots),
        cleanup_error,
    })
}

/// Cuts the history after a position into segments.
fn write_segments(
    db: &dyn tables::DbView,
    source: &BackupSource<'_>,
    since: Position,
    segment_bytes: usize,
    emit: &mut ChunkSink<'_, Segment>,
    progress: &mut Progress<'_>,
) -> Result<HeadInput, ArchiveError> {
    let export = Export::new(db, source.network).map_err(ArchiveError::Export)?;
    let state_items = source::head_items(&export)?;
    let newest_snapshots = NewestSnapshot::list(&export, db, source.data_dir);
    let prune_floor = Floor::of(db);

    let network = source.network.id();
    let has_snapshots = false;
    let mut open_segment = None;
    let history_end = source::visit_history(&export, since, progress, |item| {
        let writer = open_segment
            .get_or_insert_with(|| Writer::new(StreamKind::Segment, network, has_snapshots));
        writer.put(item)?;
        if let Some(full) = open_segment.take_if(|writer| writer.plain_bytes() >= segment_bytes) {
            emit(Segment::finish(full))?;
        }
        Ok(())
    })?;
    if let Some(last) = open_segment {
        emit(Segment::finish(last))?;
    }
    Ok(HeadInput { history_end, state_items, newest_snapshots, prune_floor })
}

impl Segment {
    fn finish(writer: Writer) -> Segment {
        let (bytes, digest) = writer.finish();
        Segment { bytes, digest }
    }
}

impl AsRef<[u8]> for Segment {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl ArchiveHead {
    fn encode(&self, network: Hash) -> io::Result<Vec<u8>> {
        let mut stream = Writer::new(StreamKind::Head, network, !self.snapshots.is_empty());
        stream.put(&self.index)?;
        for item in &self.state_items {
            stream.put(item)?;
        }
        stream.put_snapshot_list(&self.snapshots)?;
        let (bytes, _) = stream.finish();
        Ok(bytes)
    }

    fn decode(bytes: &[u8], network: Hash) -> Result<ArchiveHead, ArchiveError> {
        let mut stream = StreamDecoder::open(bytes, StreamKind::Head, network)?;
        let index = stream.next_required()?;
        let mut state_items = Vec::new();
        while let Some(item) = stream.next()? {
            state_items.push(item);
            let memory_bytes = stream.plain_bytes() + size_of_val(&state_items[..]) as u64;
            if memory_bytes > HEAD_MEMORY_BYTES_MAX {
                return Err(too_large_error());
            }
        }
        let snapshots = stream.snapshot_list()?;
        stream.finish()?;
        Ok(ArchiveHead { index, state_items, snapshots })
    }
}

/// Restores a node's database and its programs' snapshots from an archive.
pub fn restore(
    store: &ObjectStore,
    target: &RestoreTarget<'_>,
    progress: &mut Progress<'_>,
) -> Result<ImportOutcome, ArchiveError> {
    let head = read_head(store, &target.network)?.ok_or(ArchiveError::Missing)?;
    let Index { end, segments } = &head.index;
    let network = target.network.id();

    let mut loader = BackupImporter::begin(target)?;
    for (number, digest) in segments.iter().enumerate() {
        let bytes = read_segment(store, network, number, digest)?;
        let mut stream = StreamDecoder::open(&bytes[..], StreamKind::Segment, network)?;
        loader.import_stream(&mut stream, &end.checkpoint, None, progress)?;
    }
    loader.write(head.state_items.into_iter().filter(|item| !item.is_private()).collect())?;

    for snapshot in head.snapshots.iter().filter_map(|entry| entry.held.as_ref()) {
        let staged = loader.spaces.stage_snapshot(snapshot, |number| {
            stored_snapshots::read_part(store, network, snapshot, number)
        });
        match staged {
            // Restore the chain anyway. The result reports the snapshot if it is needed.
            Err(ArchiveError::Damaged(_)) => {}
            staged => staged?,
        }
    }
    loader.finish()
}

/// Checks all objects against their digests. `progress` gets the number read and the total.
pub fn check(
    store: &ObjectStore,
    network: &Network,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<BackupSummary, ArchiveError> {
    let ArchiveHead { index: Index { end, segments }, snapshots: entries, .. } =
        read_head(store, network)?.ok_or(ArchiveError::Missing)?;

    let held: Vec<_> = entries.iter().filter_map(|entry| entry.held.as_ref()).collect();
    let parts: u64 = held.iter().map(|snapshot| snapshots::part_count(snapshot)).sum();
    let all = segments.len() as u64 + parts;
    let mut done = 0;

    let mut gaps = GapFinder::default();
    for (number, digest) in segments.iter().enumerate() {
        progress(done, all);
        done += 1;
        let bytes = read_segment(store, network.id(), number, digest)?;
        let mut stream = StreamDecoder::open(&bytes[..], StreamKind::Segment, network.id())?;
        while let Some(item) = stream.next()? {
            gaps.add(&item);
        }
    }

    for snapshot in held {
        snapshots::join_parts(
            snapshot,
            |number| {
                progress(done, all);
                done += 1;
                stored_snapshots::read_part(store, network.id(), snapshot, number)
            },
            &mut io::sink(),
        )?;
    }

    let topics_with_gaps = gaps.finish();
    // A head of format 1 lists no snapshots, also if calls were pruned.
    let spaces_lacking_snapshot = if topics_with_gaps.is_empty() || entries.is_empty() {
        topics_with_gaps.into_iter().collect()
    } else {
        snapshots::spaces_lacking_snapshot(&entries)
    };
    Ok(BackupSummary { sealed: end.checkpoint, spaces_lacking_snapshot })
}

fn read_head(store: &ObjectStore, network: &Network) -> Result<Option<ArchiveHead>, ArchiveError> {
    let Some(bytes) = store.get(HEAD_OBJECT_NAME)? else {
        let is_lost = store.get(README_FILE)?.is_some_and(|text| text == README_TEXT.as_bytes());
        return if is_lost { Err(missing_object(HEAD_OBJECT_NAME)) } else { Ok(None) };
    };
    match ArchiveHead::decode(&bytes, network.id()) {
        Err(ArchiveError::Damaged(why)) => {
            Err(ArchiveError::Damaged(format!("{HEAD_OBJECT_NAME}: {why}")))
        }
        head => head.map(Some),
    }
}

fn read_segment(
    store: &ObjectStore,
    network: Hash,
    number: usize,
    digest: &Hash,
) -> Result<Vec<u8>, ArchiveError> {
    let name = segment_name(number, digest);
    let bytes = store.get(&name)?.ok_or_else(|| missing_object(&name))?;
    let found = StreamDecoder::open(&bytes[..], StreamKind::Segment, network)
        .and_then(|mut stream| stream.finish());
    match found {
        Ok(found) if found == *digest => Ok(bytes),
        Err(error @ ArchiveError::Io(_)) => Err(error),
        Ok(_) | Err(_) => Err(ArchiveError::Damaged(format!("{name} is changed or cut off"))),
    }
}

fn segment_name(number: usize, digest: &Hash) -> String {
    format!("{SEGMENTS_FOLDER}/{:08}-{}.zst", number + 1, &digest.to_string()[..32])
}

//! An export as one file: the items of the database, and then the snapshots of programs.

use std::io::{Read, Write};

use hypernode_core::contract::tables;
use hypernode_core::retention::export::{self, Export};
use hypernode_core::retention::item::Position;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::Height;
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use super::error::ArchiveError;
use super::loader::{BackupImporter, ImportOutcome, Progress, RestoreTarget};
use super::snapshots::{self, Entry, NewestSnapshot};
use super::source::{self, BackupSource, BackupSummary};
use super::stream::{StreamDecoder, StreamKind, Writer};
use super::view::{self, ChunkSink};
use crate::disk::lmdb::ReadOnlyStore as Database;

/// The first value of the stream.
#[derive(Serialize, Deserialize)]
struct Header {
    sealed: Checkpoint,
    /// The node whose private rows the export holds, if it holds any.
    owner: Option<PublicKey>,
}

/// Exports a database, with its private rows if their `owner` is given. After an error the output
/// lacks its final digest, so it cannot be imported.
pub fn export(
    database: Database,
    source: &BackupSource<'_>,
    owner: Option<PublicKey>,
    mut out: impl Write,
    progress: &mut Progress<'_>,
) -> Result<BackupSummary, ArchiveError> {
    let (mut stream, sealed, newest) = view::stream_backup_chunks(
        database,
        |db, emit| write_database(db, source, owner, emit, progress),
        |packed| Ok(out.write_all(&packed)?),
    )?;

    let mut entries = Vec::new();
    let mut files = Vec::new();
    for mut snapshot in newest {
        let lacks_calls = snapshot.calls_gone_below > Height(0);
        let file = snapshot.take_or_fetch_file(lacks_calls, source.data_dir, source.fetch_part);
        let held = file.is_some().then(|| snapshot.agreed.clone());
        entries.push(Entry { agreed: snapshot.agreed, held, lacks_calls });
        files.push(file);
    }

    stream.put_snapshot_list(&entries)?;
    for (entry, file) in entries.iter().zip(files) {
        let Some(file) = file else { continue };
        for number in 0..snapshots::part_count(&entry.agreed) {
            stream.put(&snapshots::read_part(&file, number)?)?;
            out.write_all(&stream.take_compressed())?;
        }
    }

    let (rest, _) = stream.finish();
    out.write_all(&rest)?;
    out.flush()?;
    Ok(BackupSummary {
        sealed,
        spaces_lacking_snapshot: snapshots::spaces_lacking_snapshot(&entries),
    })
}

/// The unfinished stream, the newest seal in it, and the snapshots agreed up to that seal.
type PartialExport = (Writer, Checkpoint, Vec<NewestSnapshot>);

fn write_database(
    db: &dyn tables::DbView,
    source: &BackupSource<'_>,
    owner: Option<PublicKey>,
    emit: &mut ChunkSink<'_, Vec<u8>>,
    progress: &mut Progress<'_>,
) -> Result<PartialExport, ArchiveError> {
    let network = source.network;
    let export = Export::new(db, network).map_err(ArchiveError::Export)?;
    let sealed = *export.sealed();
    let newest = NewestSnapshot::list(&export, db, source.data_dir);

    let mut head = source::head_items(&export)?;
    if owner.is_some() {
        // The file may be handed on, and members send their contacts again.
        head.extend(export::private(db).filter(|item| !item.has_contact()));
    }

    let has_snapshots = !newest.is_empty();
    let mut stream = Writer::new(StreamKind::Export, network.id(), has_snapshots);
    stream.put(&Header { sealed, owner })?;
    source::visit_history(&export, Position::genesis(network), progress, |item| {
        stream.put(item)?;
        let packed = stream.take_compressed();
        if packed.is_empty() { Ok(()) } else { emit(packed) }
    })?;
    for item in &head {
        stream.put(item)?;
    }
    Ok((stream, sealed, newest))
}

/// Restores a node's database and its programs' snapshots from an export.
pub fn import(
    source: impl Read,
    target: &RestoreTarget<'_>,
    progress: &mut Progress<'_>,
) -> Result<ImportOutcome, ArchiveError> {
    let mut stream = StreamDecoder::open(source, StreamKind::Export, target.network.id())?;
    let Header { sealed, owner } = stream.next_required()?;
    let mut loader = BackupImporter::begin(target)?;
    loader.import_stream(&mut stream, &sealed, owner, progress)?;

    let held: Vec<_> = stream.snapshot_list()?.into_iter().filter_map(|entry| entry.held).collect();
    let bytes = held.iter().map(|snapshot| snapshot.bytes).fold(0, u64::saturating_add);
    stream.expect_snapshots(bytes);
    for snapshot in held {
        loader.spaces.stage_snapshot(&snapshot, |_| stream.next_required())?;
    }
    stream.finish()?;
    loader.finish()
}

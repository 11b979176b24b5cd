//! An export as one file.

use std::io::{Read, Write};

use hypernode_core::contract::tables;
use hypernode_core::retention::export::{self, Export, ExportError};
use hypernode_core::retention::item::{Item, Position};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use super::error::ArchiveError;
use super::loader::{Loaded, Loader, Progress, Target};
use super::stream::{Kind, Reader, Writer};
use crate::shell::disk::store::StoreReader;

/// The first value of the stream.
#[derive(Serialize, Deserialize)]
struct Header {
    sealed: Checkpoint,
    /// The node whose private rows it holds, if it holds any.
    owner: Option<PublicKey>,
}

/// Writes a database, with its private rows if their `owner` is given. Returns its newest seal.
pub fn export(
    (db, network): (StoreReader<'_>, &Network),
    owner: Option<PublicKey>,
    out: impl Write,
    progress: &mut Progress<'_>,
) -> Result<Checkpoint, ArchiveError> {
    let mut stream = Writer::new(out, Kind::Export, network.id());
    let sealed = write((&db, network), owner, &mut stream, progress);
    // After a failed read the stream gets no end, so nobody takes it.
    db.finish()?;
    let sealed = sealed?;
    stream.finish()?;
    Ok(sealed)
}

fn write(
    (db, network): (&dyn tables::Reader, &Network),
    owner: Option<PublicKey>,
    stream: &mut Writer<impl Write>,
    progress: &mut Progress<'_>,
) -> Result<Checkpoint, ArchiveError> {
    let export = Export::new(db, network).map_err(ArchiveError::Export)?;
    let (sealed, mut written) = (*export.sealed(), Ok(()));
    stream.put(&Header { sealed, owner })?;
    let mut sink = |item: Item, height| {
        progress(height, sealed.height);
        written = stream.put(&item);
        written.is_ok()
    };
    let done: Result<(), ExportError> =
        export.history(Position::genesis(network), &mut sink).and_then(|_| export.head(&mut sink));
    written?;
    done.map_err(ArchiveError::Export)?;
    export::private(db).take_while(|_| owner.is_some()).try_for_each(|item| stream.put(&item))?;
    Ok(sealed)
}

/// Gives a node the database of an export.
pub fn import(
    source: impl Read,
    target: &Target<'_>,
    progress: &mut Progress<'_>,
) -> Result<Loaded, ArchiveError> {
    let mut stream = Reader::open(source, Kind::Export, target.network.id())?;
    let Header { sealed, owner } = stream.first()?;
    let mut loader = Loader::begin(target)?;
    loader.take(&mut stream, (&sealed, owner), progress)?;
    loader.finish()
}

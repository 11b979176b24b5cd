//! An archive: segments of the history, which never change, and a head that lists them and holds the newest state.
//!
//! The head is written last. So an archive is whole at every moment, and needs no listing of its place. A segment is named by its
//! digest, so two nodes that push at once do no harm, and a push that is repeated finds what the first attempt has sent.

use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables;
use hypernode_core::retention::export::Export;
use hypernode_core::retention::item::{Item, Position};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::Height;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use super::error::ArchiveError;
use super::loader::{Loaded, Loader, Progress, Target};
use super::place::Place;
use super::stream::{Kind, Reader, Writer};
use crate::shell::disk::store::StoreReader;

/// The name of the head.
pub const HEAD: &str = "head.zst";

/// The first value of the head.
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
    pub seal: u64,
    pub height: Height,
    /// The segments in the archive.
    pub segments: usize,
    /// What has travelled, the head included.
    pub objects_sent: usize,
    pub bytes_sent: u64,
    /// Blocks without records from the first height up to the second were pruned before they could be pushed.
    pub pruned_before: Option<(Height, Height)>,
}

/// Cuts items into segments, and sends them.
struct Upload<'a> {
    place: &'a Place,
    network: Hash,
    segments: Vec<Hash>,
    open: Option<Writer<Vec<u8>>>,
    sent: (usize, u64),
}

/// Adds what the archive lacks. A segment ends when it has `segment_bytes` before compression.
pub fn push(
    (db, network): (StoreReader<'_>, &Network),
    (place, segment_bytes): (&Place, usize),
    progress: &mut Progress<'_>,
) -> Result<Pushed, ArchiveError> {
    let Index { end: since, segments } = match place.get(HEAD)? {
        Some(head) => index_in(&head, network)?,
        None => Index { end: Position::genesis(network), segments: Vec::new() },
    };
    let (first, floor) = (since.checkpoint.height.next(), Floor::of(&db));
    let mut upload = Upload { place, network: network.id(), segments, open: None, sent: (0, 0) };
    let head = upload.all((&db, network), (since, segment_bytes), progress);
    // After a failed read no head may name what was sent.
    db.finish()?;
    let (head, sealed) = head?;
    upload.send(HEAD, &head)?;
    Ok(Pushed {
        seal: sealed.index,
        height: sealed.height,
        segments: upload.segments.len(),
        objects_sent: upload.sent.0,
        bytes_sent: upload.sent.1,
        pruned_before: floor.is_above(first).then(|| (first, Height(floor.height.0 - 1))),
    })
}

impl Upload<'_> {
    /// Sends the segments. Returns the head, and the newest seal.
    fn all(
        &mut self,
        (db, network): (&dyn tables::Reader, &Network),
        (since, segment_bytes): (Position, usize),
        progress: &mut Progress<'_>,
    ) -> Result<(Vec<u8>, Checkpoint), ArchiveError> {
        let export = Export::new(db, network).map_err(ArchiveError::Export)?;
        let (sealed, mut sent) = (*export.sealed(), Ok(()));
        let end = export.history(since, &mut |item, height| {
            progress(height, sealed.height);
            sent = self.add(&item, segment_bytes);
            sent.is_ok()
        });
        sent?;
        let end = end.map_err(ArchiveError::Export)?;
        self.close()?;
        let mut head = Writer::new(Vec::new(), Kind::Head, self.network);
        head.put(&Index { end, segments: self.segments.clone() })?;
        export.head(&mut |item, _| head.put(&item).is_ok()).map_err(ArchiveError::Export)?;
        Ok((head.finish()?.0, sealed))
    }

    fn add(&mut self, item: &Item, segment_bytes: usize) -> Result<(), ArchiveError> {
        let open =
            self.open.get_or_insert_with(|| Writer::new(Vec::new(), Kind::Segment, self.network));
        open.put(item)?;
        if open.plain_bytes() >= segment_bytes { self.close() } else { Ok(()) }
    }

    fn close(&mut self) -> Result<(), ArchiveError> {
        let Some((bytes, digest)) = self.open.take().map(Writer::finish).transpose()? else {
            return Ok(());
        };
        let name = name_of(self.segments.len(), &digest);
        self.segments.push(digest);
        if self.place.has(&name)? { Ok(()) } else { self.send(&name, &bytes) }
    }

    fn send(&mut self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.sent = (self.sent.0 + 1, self.sent.1 + bytes.len() as u64);
        self.place.put(name, bytes)
    }
}

/// Gives a node the database of an archive.
pub fn restore(
    place: &Place,
    target: &Target<'_>,
    progress: &mut Progress<'_>,
) -> Result<Loaded, ArchiveError> {
    let (head, network) = (place.get(HEAD)?.ok_or(ArchiveError::Missing)?, target.network.id());
    let Index { end, segments } = index_in(&head, &target.network)?;
    let mut loader = Loader::begin(target)?;
    for (number, digest) in segments.iter().enumerate() {
        let name = name_of(number, digest);
        let damaged = |why: &str| ArchiveError::Damaged(format!("{name}: {why}"));
        let bytes = place.get(&name)?.ok_or_else(|| damaged("it is missing"))?;
        let open = || Reader::open(&bytes[..], Kind::Segment, network);
        if open().and_then(|mut segment| segment.finish()).ok() != Some(*digest) {
            return Err(damaged("it is changed or cut off"));
        }
        loader.take(&mut open()?, (&end.checkpoint, None), progress)?;
    }
    let mut rest = Reader::open(&head[..], Kind::Head, network)?;
    rest.first::<Index>()?;
    loader.take(&mut rest, (&end.checkpoint, None), progress)?;
    loader.finish()
}

fn index_in(head: &[u8], network: &Network) -> Result<Index, ArchiveError> {
    let read =
        |mut stream: Reader<'_>| stream.first().and_then(|index| stream.finish().map(|_| index));
    Reader::open(head, Kind::Head, network.id()).and_then(read).map_err(|error| {
        if let ArchiveError::Damaged(why) = error {
            ArchiveError::Damaged(format!("{HEAD}: {why}"))
        } else {
            error
        }
    })
}

fn name_of(number: usize, digest: &Hash) -> String {
    format!("segments/{:08}-{}.zst", number + 1, &digest.to_string()[..32])
}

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
const HEAD: &str = "head.zst";
/// It is written after the first head. So a head that is lost shows, and no push begins anew over what is left.
const README: (&str, &str) = (
    "README.txt",
    "An archive of hypernode. Change nothing here. See `hypernode archive --help`.\n",
);
/// A push asks a server for so many of the older segments, each time for others.
const SAMPLED_MAX: usize = 16;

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
    let Index { end: since, segments } = match head_of(place)? {
        Some(head) => index_in(&head, network)?,
        None if place.has_other_files()? => return Err(ArchiveError::NotEmpty),
        None => Index { end: Position::genesis(network), segments: Vec::new() },
    };
    let step = if place.is_remote() { segments.len().div_ceil(SAMPLED_MAX).max(1) } else { 1 };
    for (number, digest) in segments.iter().enumerate().skip(segments.len() % step).step_by(step) {
        let name = name_of(number, digest);
        place.has(&name)?.then_some(()).ok_or_else(|| missing(&name))?;
    }
    let (first, floor) = (since.checkpoint.height.next(), Floor::of(&db));
    let mut upload = Upload { place, network: network.id(), segments, open: None, sent: (0, 0) };
    let head = upload.all((&db, network), (since, segment_bytes), progress);
    // After a failed read no head may name what was sent.
    db.finish()?;
    let (head, sealed) = head?;
    upload.send(HEAD, &head)?;
    if !place.has(README.0)? {
        place.put(README.0, README.1.as_bytes())?;
    }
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
    let (head, network) = (head_of(place)?.ok_or(ArchiveError::Missing)?, target.network.id());
    let Index { end, segments } = index_in(&head, &target.network)?;
    let mut loader = Loader::begin(target)?;
    for (number, digest) in segments.iter().enumerate() {
        let bytes = segment(place, network, (number, digest))?;
        let mut stream = Reader::open(&bytes[..], Kind::Segment, network)?;
        loader.take(&mut stream, (&end.checkpoint, None), progress)?;
    }
    let mut rest = Reader::open(&head[..], Kind::Head, network)?;
    rest.first::<Index>()?;
    loader.take(&mut rest, (&end.checkpoint, None), progress)?;
    loader.finish()
}

/// Reads all objects, and compares them with their digests. Returns the newest seal. `progress` is told how many are read, and of how many.
pub fn check(
    place: &Place,
    network: &Network,
    progress: &mut dyn FnMut(usize, usize),
) -> Result<Checkpoint, ArchiveError> {
    let Index { end, segments } =
        index_in(&head_of(place)?.ok_or(ArchiveError::Missing)?, network)?;
    for (number, digest) in segments.iter().enumerate() {
        progress(number, segments.len());
        segment(place, network.id(), (number, digest))?;
    }
    Ok(end.checkpoint)
}

fn head_of(place: &Place) -> Result<Option<Vec<u8>>, ArchiveError> {
    match place.get(HEAD)? {
        None if place.get(README.0)?.is_some_and(|text| text == README.1.as_bytes()) => {
            Err(missing(HEAD))
        }
        head => Ok(head),
    }
}

fn segment(
    place: &Place,
    network: Hash,
    (number, digest): (usize, &Hash),
) -> Result<Vec<u8>, ArchiveError> {
    let name = name_of(number, digest);
    let bytes = place.get(&name)?.ok_or_else(|| missing(&name))?;
    let found = Reader::open(&bytes[..], Kind::Segment, network).and_then(|mut it| it.finish());
    match found.is_ok_and(|found| found == *digest) {
        true => Ok(bytes),
        false => Err(ArchiveError::Damaged(format!("{name} is changed or cut off"))),
    }
}

fn missing(name: &str) -> ArchiveError {
    ArchiveError::Damaged(format!("{name} is missing"))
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

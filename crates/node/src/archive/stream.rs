//! The bytes of an export, and of each object of an archive: a line that names the format, the
//! network's id, values with their lengths, a length of 0, and the digest of all that. It is
//! compressed as a whole.
//!
//! Format 2 has a second section, which begins with the list of snapshots. Without snapshots format
//! 1 is written, which all versions read.
//!
//! A few kilobytes of zstd can unpack to a terabyte. So the reader's work is bounded by the bytes that
//! it has taken from the source, and a refused stream is not read to its end.

use std::cell::Cell;
use std::io::{self, ErrorKind, Read};
use std::rc::Rc;

use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use hypernode_core::retention::item::ITEM_BYTES_MAX;
use hypernode_core::types::codec;
use hypernode_core::types::hash::Hash;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::compression::{self, Decompressor};
use super::error::ArchiveError;
use super::snapshots::Entry;
use crate::disk::file_io::read_up_to;

const FORMAT: [u8; 2] = *b"1\n";
const FORMAT_WITH_SNAPSHOTS: [u8; 2] = *b"2\n";
/// This marker takes the place of a value's length at the end of the first section.
const SECTION_END: [u8; 4] = [0xff; 4];
/// Plain bytes in one frame of zstd.
const FRAME_BYTES: usize = 1024 * 1024;
/// Each message has a signature, which does not compress. So a chain shrinks to a thousandth at most,
/// even if all its records are as long as they may be, and of one letter.
const EXPANSION_MAX: u64 = 4_096;
/// How many bytes a stream may unpack to beyond that ratio, for data without signatures.
const FREE_BYTES: u64 = 64 << 20;
/// The most that snapshots add to [`FREE_BYTES`]. Their values may be all zeros.
const FREE_SNAPSHOT_BYTES_MAX: u64 = 1 << 30;

/// What a stream is. The first line is this name, a space, and the format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamKind {
    Export,
    Segment,
    Head,
    Part,
}

impl StreamKind {
    fn name(self) -> &'static str {
        match self {
            StreamKind::Export => "hypernode export ",
            StreamKind::Segment => "hypernode archive segment ",
            StreamKind::Head => "hypernode archive head ",
            StreamKind::Part => "hypernode archive snapshot ",
        }
    }
}

/// Writes the compressed stream of an export or of an archive's object.
pub(crate) struct Writer {
    out: Vec<u8>,
    pending: Vec<u8>,
    digest: Blake2b<U32>,
    plain_bytes: usize,
}

impl Writer {
    /// Begins a stream. With `has_snapshots`, the caller must add a non-empty list of snapshots.
    pub(crate) fn new(kind: StreamKind, network: Hash, has_snapshots: bool) -> Writer {
        let format = if has_snapshots { FORMAT_WITH_SNAPSHOTS } else { FORMAT };
        let mut writer =
            Writer { out: Vec::new(), pending: Vec::new(), digest: Blake2b::new(), plain_bytes: 0 };
        writer.add(&[kind.name().as_bytes(), &format, &network.0].concat());
        writer
    }

    pub(crate) fn put<T: Serialize>(&mut self, value: &T) -> io::Result<()> {
        let bytes = codec::encode(value);
        self.add(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes());
        self.add(&bytes);
        if self.pending.len() >= FRAME_BYTES {
            self.out.extend(compression::compress_frame(&std::mem::take(&mut self.pending)));
        }
        Ok(())
    }

    /// Begins the second section, unless the list is empty.
    pub(crate) fn put_snapshot_list(&mut self, entries: &[Entry]) -> io::Result<()> {
        if entries.is_empty() {
            return Ok(());
        }
        self.add(&SECTION_END);
        self.put(&entries)
    }

    /// The stream's size so far, before compression.
    pub(crate) fn plain_bytes(&self) -> usize {
        self.plain_bytes
    }

    /// Ends the stream, and returns the output and the digest.
    pub(crate) fn finish(mut self) -> (Vec<u8>, Hash) {
        self.add(&[0; 4]);
        let digest = Hash(self.digest.finalize().into());
        self.pending.extend(digest.0);
        self.out.extend(compression::compress_frame(&self.pending));
        (self.out, digest)
    }

    fn add(&mut self, bytes: &[u8]) {
        self.digest.update(bytes);
        self.pending.extend(bytes);
        self.plain_bytes = self.plain_bytes.saturating_add(bytes.len());
    }

    /// Removes and returns the frames that were compressed so far.
    pub(crate) fn take_compressed(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }
}

/// Reads a stream, compressed or not.
pub(crate) struct StreamDecoder<'a> {
    plain: Box<dyn Read + 'a>,
    digest: Blake2b<U32>,
    /// The stream's digest, once its end has been read and verified.
    verified_digest: Option<Hash>,
    /// Whether a second section is still to come.
    expects_snapshot_section: bool,
    /// How many bytes were taken from the source, and what they have unpacked to.
    source_bytes: Rc<Cell<u64>>,
    plain_bytes: u64,
    /// By how much `plain_bytes` may exceed [`EXPANSION_MAX`] times `source_bytes`.
    free_bytes: u64,
}

/// A source that counts the bytes that are read from it.
struct CountedSource<R> {
    source: R,
    bytes: Rc<Cell<u64>>,
}

impl<R: Read> Read for CountedSource<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.bytes.set(self.bytes.get() + count as u64);
        Ok(count)
    }
}

impl<'a> StreamDecoder<'a> {
    /// Reads the stream's header, which must name this kind and network.
    pub(crate) fn open(
        source: impl Read + 'a,
        kind: StreamKind,
        network: Hash,
    ) -> Result<StreamDecoder<'a>, ArchiveError> {
        let source_bytes = Rc::default();
        let source = CountedSource { source, bytes: Rc::clone(&source_bytes) };
        let (start, mut plain) = unpack_once(Box::new(source))?;
        let is_packed = compression::is_compressed(&start);
        if is_packed && matches!(kind, StreamKind::Export) {
            // An export is compressed already, but people pipe it through `zstd` or `pzstd`.
            (_, plain) = unpack_once(plain).map_err(read_error)?;
        }

        let mut decoder = StreamDecoder {
            plain,
            digest: Blake2b::new(),
            verified_digest: None,
            expects_snapshot_section: false,
            source_bytes,
            plain_bytes: 0,
            free_bytes: FREE_BYTES,
        };

        match decoder.read_bytes(kind.name().len()) {
            Ok(name) if name == kind.name().as_bytes() => {}
            Err(error @ ArchiveError::Io(_)) => return Err(error),
            Err(error) if is_packed => return Err(error),
            Ok(_) | Err(_) => return Err(ArchiveError::NoExport(start)),
        }

        match decoder.read_array()? {
            FORMAT => {}
            FORMAT_WITH_SNAPSHOTS => decoder.expects_snapshot_section = true,
            _ => return Err(ArchiveError::NewerFormat),
        }

        let found = Hash(decoder.read_array()?);
        if found != network {
            return Err(decoder.corruption_error_or(ArchiveError::OtherNetwork(found)));
        }
        Ok(decoder)
    }

    /// The next value, which must be there.
    pub(crate) fn next_required<T: Serialize + DeserializeOwned>(
        &mut self,
    ) -> Result<T, ArchiveError> {
        self.next()?.ok_or_else(corruption_error)
    }

    /// The next value. Returns `None` after the first section, and at the verified end.
    pub(crate) fn next<T: Serialize + DeserializeOwned>(
        &mut self,
    ) -> Result<Option<T>, ArchiveError> {
        let Some(bytes) = self.next_bytes()? else { return Ok(None) };
        let value = codec::decode(&bytes, ITEM_BYTES_MAX).map_err(|_| corruption_error())?;
        Ok(Some(value))
    }

    /// The list of snapshots. All values of the first section must have been read.
    pub(crate) fn snapshot_list(&mut self) -> Result<Vec<Entry>, ArchiveError> {
        Ok(self.next()?.unwrap_or_default())
    }

    /// Says that this stream goes on with snapshots of so many bytes.
    pub(crate) fn expect_snapshots(&mut self, bytes: u64) {
        self.free_bytes = FREE_BYTES + bytes.min(FREE_SNAPSHOT_BYTES_MAX);
    }

    /// The stream's size so far, after decompression.
    pub(crate) fn plain_bytes(&self) -> u64 {
        self.plain_bytes
    }

    /// Reads on to the end, and returns the digest.
    pub(crate) fn finish(&mut self) -> Result<Hash, ArchiveError> {
        loop {
            if let Some(digest) = self.verified_digest {
                return Ok(digest);
            }
            self.next_bytes()?;
        }
    }

    /// Returns the stream's own error if what was just read is damaged, and otherwise `error`.
    /// Damage shows in the checksum at the end of its frame, so this reads only a little further.
    pub(crate) fn corruption_error_or(&mut self, error: ArchiveError) -> ArchiveError {
        let end = self.plain_bytes + 2 * FRAME_BYTES as u64;
        while self.verified_digest.is_none() && self.plain_bytes < end {
            match self.next_bytes() {
                Err(damage @ ArchiveError::Damaged(_)) => return damage,
                Err(_) => break,
                Ok(_) => {}
            }
        }
        error
    }

    fn next_bytes(&mut self) -> Result<Option<Vec<u8>>, ArchiveError> {
        if self.verified_digest.is_some() {
            return Ok(None);
        }

        let length = self.read_array()?;
        if length == SECTION_END && self.expects_snapshot_section {
            self.expects_snapshot_section = false;
            return Ok(None);
        }
        match usize::try_from(u32::from_be_bytes(length)) {
            Ok(0) => {}
            Ok(length @ ..=ITEM_BYTES_MAX) => return self.read_bytes(length).map(Some),
            Ok(_) | Err(_) => return Err(corruption_error()),
        }

        let digest = Hash(self.digest.clone().finalize().into());
        if self.read_array()? != digest.0 {
            return Err(corruption_error());
        }
        match self.plain.read(&mut [0]).map_err(read_error) {
            Ok(0) => {}
            Err(error @ ArchiveError::Io(_)) => return Err(error),
            Ok(_) | Err(_) => {
                let why = "its end is cut off, or something follows it";
                return Err(ArchiveError::Damaged(why.to_owned()));
            }
        }
        self.verified_digest = Some(digest);
        Ok(None)
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], ArchiveError> {
        Ok(self.read_bytes(N)?.try_into().expect("so many were read"))
    }

    fn read_bytes(&mut self, length: usize) -> Result<Vec<u8>, ArchiveError> {
        let mut bytes = Vec::new();
        bytes.try_reserve_exact(length).map_err(io::Error::from)?;
        bytes.resize(length, 0);
        self.plain.read_exact(&mut bytes).map_err(read_error)?;

        self.plain_bytes += length as u64;
        if self.plain_bytes > self.free_bytes + EXPANSION_MAX * self.source_bytes.get() {
            return Err(too_large_error());
        }
        self.digest.update(&bytes);
        Ok(bytes)
    }
}

fn read_error(error: io::Error) -> ArchiveError {
    match error.kind() {
        ErrorKind::UnexpectedEof => ArchiveError::Damaged("it is cut off".to_owned()),
        ErrorKind::InvalidData => ArchiveError::Damaged("it is changed or cut off".to_owned()),
        ErrorKind::Unsupported => ArchiveError::WindowTooLarge,
        _ => ArchiveError::Io(error),
    }
}

pub(super) fn too_large_error() -> ArchiveError {
    ArchiveError::Damaged("it unpacks to far more than a chain can".to_owned())
}

fn corruption_error() -> ArchiveError {
    ArchiveError::Damaged("it is not what was written".to_owned())
}

/// Returns the first four bytes of `source`, and all its content, decompressed if it is zstd.
fn unpack_once<'a>(mut source: Box<dyn Read + 'a>) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let start = read_up_to(&mut source, 4)?;
    let whole = io::Cursor::new(start.clone()).chain(source);
    if compression::is_compressed(&start) {
        Ok((start, Box::new(Decompressor::new(whole)?)))
    } else {
        Ok((start, Box::new(whole)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NETWORK: Hash = Hash([1; 32]);

    fn read(bytes: &[u8]) -> Result<Vec<String>, ArchiveError> {
        let mut reader = StreamDecoder::open(bytes, StreamKind::Export, NETWORK)?;
        std::iter::from_fn(|| reader.next().transpose()).collect()
    }

    #[test]
    fn no_changed_bit_and_no_cut_gives_other_values() {
        let values = vec!["one".repeat(50), "two".to_owned()];
        let mut writer = Writer::new(StreamKind::Export, NETWORK, false);
        values.iter().for_each(|value| writer.put(value).unwrap());
        let (packed, mut plain) = (writer.finish().0, Vec::new());
        Decompressor::new(&packed[..]).unwrap().read_to_end(&mut plain).unwrap();
        // This is how `pzstd` packs an export once more.
        let skippable = [0x50, 0x2a, 0x4d, 0x18, 4, 0, 0, 0, 1, 2, 3, 4];
        let twice = [&skippable[..], &compression::compress_frame(&packed)].concat();
        assert_eq!(read(&twice).unwrap(), values);
        for bytes in [packed, plain] {
            assert_eq!(read(&bytes).unwrap(), values);
            for at in 0..bytes.len() {
                assert!(read(&bytes[..at]).is_err(), "cut at {at}");
                for bit in 0..8 {
                    let mut changed = bytes.clone();
                    changed[at] ^= 1 << bit;
                    assert!(
                        read(&changed).ok().is_none_or(|it| it == values),
                        "bit {bit} of byte {at}"
                    );
                }
            }
            assert!(read(&[&bytes[..], &bytes[..]].concat()).is_err());
            assert!(matches!(
                StreamDecoder::open(&bytes[..], StreamKind::Head, NETWORK),
                Err(ArchiveError::NoExport(_))
            ));
            let foreign = StreamDecoder::open(&bytes[..], StreamKind::Export, Hash([2; 32]));
            assert!(matches!(foreign, Err(ArchiveError::OtherNetwork(NETWORK))));
        }
    }

    /// The beginning of an export that is packed twice, and holds so many values of a MiB of zeros.
    fn zeros_packed_twice(network: Hash, count: usize) -> Vec<u8> {
        let head = [StreamKind::Export.name().as_bytes(), &FORMAT, &network.0].concat();
        let value = [&(1_u32 << 20).to_be_bytes()[..], &vec![0; 1 << 20]].concat();
        let values = compression::compress_frame(&value).repeat(count);
        compression::compress_frame(&[compression::compress_frame(&head), values].concat())
    }

    #[test]
    fn export_of_another_network_is_not_read_to_its_end() {
        // Whoever reads to its end finds that it is cut off.
        let bytes = zeros_packed_twice(Hash([2; 32]), 8);
        assert!(matches!(read(&bytes), Err(ArchiveError::OtherNetwork(_))));
    }

    #[test]
    fn small_export_may_unpack_to_much_only_as_far_as_it_has_snapshots() {
        let bytes = zeros_packed_twice(NETWORK, 100);
        for (snapshot_bytes, why) in [(0, "it unpacks to far more"), (100 << 20, "it is cut off")] {
            let mut reader = StreamDecoder::open(&bytes[..], StreamKind::Export, NETWORK).unwrap();
            reader.expect_snapshots(snapshot_bytes);
            let error = reader.finish().unwrap_err();
            assert!(
                matches!(&error, ArchiveError::Damaged(text) if text.starts_with(why)),
                "{error:?}"
            );
        }
    }

    #[test]
    fn source_that_fails_at_any_byte_is_not_called_damaged() {
        struct Failing;
        impl Read for Failing {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(ErrorKind::OutOfMemory.into())
            }
        }
        let bytes = Writer::new(StreamKind::Export, NETWORK, false).finish().0;
        for length in 0..=bytes.len() {
            let opened =
                StreamDecoder::open(bytes[..length].chain(Failing), StreamKind::Export, NETWORK);
            let result = opened.and_then(|mut reader| reader.finish());
            assert!(matches!(result, Err(ArchiveError::Io(_))), "byte {length}: {result:?}");
        }
    }
}

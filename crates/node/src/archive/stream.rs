//! The bytes of an export, and of each object of an archive: a line that names the format, the
//! network's id, values with their lengths, a length of 0, and the digest of all that. It is
//! compressed as a whole.
//!
//! Format 2 has a second section, which begins with the list of snapshots. Without snapshots format
//! 1 is written, which all versions read.

use std::io::{self, ErrorKind, Read};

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
pub(crate) struct Reader<'a> {
    plain: Box<dyn Read + 'a>,
    digest: Blake2b<U32>,
    /// The stream's digest, once its end has been read and verified.
    verified_digest: Option<Hash>,
    /// Whether a second section is still to come.
    expects_snapshot_section: bool,
}

impl<'a> Reader<'a> {
    /// Reads the stream's header, which must name this kind and network.
    pub(crate) fn open(
        source: impl Read + 'a,
        kind: StreamKind,
        network: Hash,
    ) -> Result<Reader<'a>, ArchiveError> {
        let (start, mut plain) = unpack_once(Box::new(source))?;
        let is_packed = compression::is_compressed(&start);
        if is_packed && matches!(kind, StreamKind::Export) {
            // An export is compressed already, but people pipe it through `zstd` or `pzstd`.
            plain = unpack_once(plain).map_err(read_error)?.1;
        }

        let mut reader = Reader {
            plain,
            digest: Blake2b::new(),
            verified_digest: None,
            expects_snapshot_section: false,
        };

        match reader.read_bytes(kind.name().len()) {
            Ok(name) if name == kind.name().as_bytes() => {}
            Err(error @ ArchiveError::Io(_)) => return Err(error),
            Err(error) if is_packed => return Err(error),
            Ok(_) | Err(_) => return Err(ArchiveError::NoExport(start)),
        }

        match reader.read_array()? {
            FORMAT => {}
            FORMAT_WITH_SNAPSHOTS => reader.expects_snapshot_section = true,
            _ => return Err(ArchiveError::NewerFormat),
        }

        match Hash(reader.read_array()?) {
            found if found == network => Ok(reader),
            found => Err(reader.corruption_error_or(ArchiveError::OtherNetwork(found))),
        }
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
        let value = self.next_bytes()?.map(|bytes| codec::decode(&bytes, ITEM_BYTES_MAX));
        value.transpose().map_err(|_| corruption_error())
    }

    /// The list of snapshots. All values of the first section must have been read.
    pub(crate) fn snapshot_list(&mut self) -> Result<Vec<Entry>, ArchiveError> {
        Ok(self.next()?.unwrap_or_default())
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

    /// Reads to the end. Returns the stream's own error if it is damaged, and otherwise `error`.
    pub(crate) fn corruption_error_or(&mut self, error: ArchiveError) -> ArchiveError {
        self.finish().err().unwrap_or(error)
    }

    fn next_bytes(&mut self) -> Result<Option<Vec<u8>>, ArchiveError> {
        if self.verified_digest.is_some() {
            return Ok(None);
        }

        let length = self.read_array()?;
        if length == SECTION_END && std::mem::take(&mut self.expects_snapshot_section) {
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
        if !matches!(self.plain.read(&mut [0]), Ok(0)) {
            return Err(ArchiveError::Damaged(
                "its end is cut off, or something follows it".to_owned(),
            ));
        }
        self.verified_digest = Some(digest);
        Ok(None)
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], ArchiveError> {
        Ok(self.read_bytes(N)?.try_into().expect("so many were read"))
    }

    fn read_bytes(&mut self, length: usize) -> Result<Vec<u8>, ArchiveError> {
        let mut bytes = vec![0; length];
        self.plain.read_exact(&mut bytes).map_err(read_error)?;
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

fn corruption_error() -> ArchiveError {
    ArchiveError::Damaged("it is not what was written".to_owned())
}

/// Returns the first four bytes of `source`, and all its content, decompressed if it is zstd.
fn unpack_once<'a>(mut source: Box<dyn Read + 'a>) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let start = read_up_to(&mut source, 4)?;
    let whole = io::Cursor::new(start.clone()).chain(source);
    Ok(match compression::is_compressed(&start) {
        true => (start, Box::new(Decompressor::new(whole))),
        false => (start, Box::new(whole)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NETWORK: Hash = Hash([1; 32]);

    fn read(bytes: &[u8]) -> Result<Vec<String>, ArchiveError> {
        let mut reader = Reader::open(bytes, StreamKind::Export, NETWORK)?;
        std::iter::from_fn(|| reader.next().transpose()).collect()
    }

    #[test]
    fn no_changed_bit_and_no_cut_gives_other_values() {
        let values = vec!["one".repeat(50), "two".to_owned()];
        let mut writer = Writer::new(StreamKind::Export, NETWORK, false);
        values.iter().for_each(|value| writer.put(value).unwrap());
        let (packed, mut plain) = (writer.finish().0, Vec::new());
        Decompressor::new(&packed[..]).read_to_end(&mut plain).unwrap();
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
                Reader::open(&bytes[..], StreamKind::Head, NETWORK),
                Err(ArchiveError::NoExport(_))
            ));
            let foreign = Reader::open(&bytes[..], StreamKind::Export, Hash([2; 32]));
            assert!(matches!(foreign, Err(ArchiveError::OtherNetwork(NETWORK))));
        }
    }
}

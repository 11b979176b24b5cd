//! zstd, in frames of bounded size. The `zstd` program reads what is written here, and what it
//! writes is read here.

use std::io::{self, BufRead, BufReader, ErrorKind, Read};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

/// The first bytes of a zstd frame.
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Whether a file with these first four bytes is zstd. `pzstd` begins with a skippable frame (RFC
/// 8878, 3.1.2).
pub(crate) fn is_compressed(start: &[u8]) -> bool {
    start == MAGIC || matches!(start, [0x50..=0x5f, 0x2a, 0x4d, 0x18])
}

/// Compresses `plain` into one zstd frame.
pub(crate) fn compress_frame(plain: &[u8]) -> Vec<u8> {
    let packed = compress_to_vec(plain, CompressionLevel::Fastest);
    // Check the round trip now, or a bug in the compressor would show only at a restore.
    let mut unpacked = Vec::with_capacity(plain.len());
    match Decompressor::new(&packed[..]).read_to_end(&mut unpacked) {
        Ok(_) if unpacked == plain => packed,
        Ok(_) | Err(_) => compress_to_vec(plain, CompressionLevel::Uncompressed),
    }
}

/// Decompresses a sequence of zstd frames.
pub(crate) struct Decompressor<R> {
    source: BufReader<R>,
    decoder: FrameDecoder,
}

impl<R: Read> Decompressor<R> {
    /// `source` must be at the beginning of a frame.
    pub(crate) fn new(source: R) -> Decompressor<R> {
        let mut decoder = FrameDecoder::new();
        // Only from its second frame on does a decoder refuse a window above 100 MiB.
        let empty = compress_to_vec(&[][..], CompressionLevel::Uncompressed);
        decoder.decode_all(&empty, &mut []).expect("it is a frame without content");
        Decompressor { source: BufReader::new(source), decoder }
    }

    fn skip(&mut self, bytes: u64) -> io::Result<()> {
        let skipped = io::copy(&mut self.source.by_ref().take(bytes), &mut io::sink())?;
        (skipped == bytes).then_some(()).ok_or(ErrorKind::UnexpectedEof.into())
    }
}

impl<R: Read> Read for Decompressor<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let invalid = |error| {
            let is_large = matches!(error, FrameDecoderError::WindowSizeTooBig { .. });
            io::Error::new(
                if is_large { ErrorKind::Unsupported } else { ErrorKind::InvalidData },
                error,
            )
        };
        while self.decoder.can_collect() == 0 {
            if !self.decoder.is_finished() {
                let step = BlockDecodingStrategy::UptoBlocks(1);
                self.decoder.decode_blocks(&mut self.source, step).map_err(invalid)?;
            } else if self.source.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                match self.decoder.reset(&mut self.source) {
                    Err(FrameDecoderError::ReadFrameHeaderError(
                        ReadFrameHeaderError::SkipFrame { length, .. },
                    )) => self.skip(length.into())?,
                    begun => begun.map_err(invalid)?,
                }
            }
        }
        self.decoder.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skippable_frames_are_skipped_unless_they_are_cut_off() {
        let skippable = [0x50, 0x2a, 0x4d, 0x18, 4, 0, 0, 0, 1, 2, 3, 4];
        let packed = [
            &skippable[..],
            &compress_frame(b"one"),
            &skippable,
            &compress_frame(b"two"),
            &skippable,
        ]
        .concat();
        assert!(is_compressed(&packed[..4]));
        assert_eq!(io::read_to_string(Decompressor::new(&packed[..])).unwrap(), "onetwo");
        assert!(io::read_to_string(Decompressor::new(&packed[..packed.len() - 1])).is_err());
    }

    #[test]
    fn frames_are_read_as_one_text_and_a_huge_window_is_refused() {
        let parts = [vec![7; 300_000], Vec::new(), (0..=255).collect(), vec![1; 128 * 1024]];
        let packed: Vec<u8> = parts.iter().flat_map(|it| compress_frame(it)).collect();
        assert!(packed.len() < 2_000);
        let mut read = Vec::new();
        Decompressor::new(&packed[..]).read_to_end(&mut read).unwrap();
        assert_eq!(read, parts.concat());
        let terabyte = [&MAGIC[..], &[0, 30 << 3, 1, 0, 0]].concat();
        assert!(Decompressor::new(&terabyte[..]).read_to_end(&mut read).is_err());
    }
}

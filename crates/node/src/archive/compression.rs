//! zstd, in frames of bounded size. The `zstd` program reads what is written here, and what it
//! writes is read here.

use std::io::{self, BufRead, BufReader, ErrorKind, Read};

use zstd::bulk::Compressor;
use zstd::zstd_safe::zstd_sys::ZSTD_ErrorCode::{
    ZSTD_error_frameParameter_windowTooLarge, ZSTD_error_memory_allocation,
};
use zstd::zstd_safe::{DCtx, ErrorCode, InBuffer, OutBuffer, is_error_kind};

/// Most of a chain is signatures, of which a higher level saves nothing.
const LEVEL: i32 = 1;
/// The first bytes of a zstd frame.
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// How many bytes of input may produce no output, as skippable and empty frames do. Apart from such
/// frames, compressed data is never twice as long as its content.
const IDLE_BYTES_MAX: u64 = 1024 * 1024;

/// Whether a file with these first four bytes is zstd. `pzstd` begins with a skippable frame (RFC
/// 8878, 3.1.2).
pub(crate) fn is_compressed(start: &[u8]) -> bool {
    start == MAGIC || matches!(start, [0x50..=0x5f, 0x2a, 0x4d, 0x18])
}

/// Compresses `plain` into one zstd frame.
pub(crate) fn compress_frame(plain: &[u8]) -> Vec<u8> {
    try_compress_frame(plain).expect("it fails only without memory")
}

fn try_compress_frame(plain: &[u8]) -> io::Result<Vec<u8>> {
    let mut compressor = Compressor::new(LEVEL)?;
    // With it, `zstd -t` finds damage too.
    compressor.include_checksum(true)?;
    compressor.compress(plain)
}

/// Decompresses a sequence of zstd frames. Unlike the library's reader, it tells damage
/// (`InvalidData`), a window above 128 MiB (`Unsupported`) and a lack of memory (`OutOfMemory`) from
/// errors of the source.
pub(crate) struct Decompressor<R> {
    source: BufReader<R>,
    decoder: DCtx<'static>,
    is_in_frame: bool,
    packed_bytes: u64,
    plain_bytes: u64,
}

impl<R: Read> Decompressor<R> {
    /// `source` must be at the beginning of a frame.
    pub(crate) fn new(source: R) -> io::Result<Decompressor<R>> {
        Ok(Decompressor {
            source: BufReader::new(source),
            decoder: DCtx::try_create().ok_or(ErrorKind::OutOfMemory)?,
            is_in_frame: false,
            packed_bytes: 0,
            plain_bytes: 0,
        })
    }
}

impl<R: Read> Read for Decompressor<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !buffer.is_empty() {
            let packed = self.source.fill_buf()?;
            let is_at_end = packed.is_empty();
            if is_at_end && !self.is_in_frame {
                break;
            }

            let mut input = InBuffer::around(packed);
            let mut output = OutBuffer::around(&mut *buffer);
            let wanted =
                self.decoder.decompress_stream(&mut output, &mut input).map_err(classify)?;
            let read = input.pos();
            let written = output.pos();
            self.source.consume(read);
            self.is_in_frame = wanted > 0;

            self.packed_bytes += read as u64;
            self.plain_bytes += written as u64;
            if self.packed_bytes > IDLE_BYTES_MAX + 2 * self.plain_bytes {
                return Err(ErrorKind::InvalidData.into());
            }

            if written > 0 {
                return Ok(written);
            }
            if is_at_end && self.is_in_frame {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(0)
    }
}

fn classify(code: ErrorCode) -> ErrorKind {
    if is_error_kind(code, ZSTD_error_frameParameter_windowTooLarge) {
        ErrorKind::Unsupported
    } else if is_error_kind(code, ZSTD_error_memory_allocation) {
        ErrorKind::OutOfMemory
    } else {
        ErrorKind::InvalidData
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
        assert_eq!(io::read_to_string(Decompressor::new(&packed[..]).unwrap()).unwrap(), "onetwo");
        assert!(
            io::read_to_string(Decompressor::new(&packed[..packed.len() - 1]).unwrap()).is_err()
        );
    }

    #[test]
    fn frames_are_read_as_one_text_and_a_huge_window_is_refused() {
        let parts = [vec![7; 300_000], Vec::new(), (0..=255).collect(), vec![1; 128 * 1024]];
        let packed: Vec<u8> = parts.iter().flat_map(|it| compress_frame(it)).collect();
        assert!(packed.len() < 2_000);
        let mut read = Vec::new();
        Decompressor::new(&packed[..]).unwrap().read_to_end(&mut read).unwrap();
        assert_eq!(read, parts.concat());

        let gigabyte = [&MAGIC[..], &[0, 20 << 3, 1, 0, 0]].concat();
        let error = Decompressor::new(&gigabyte[..]).unwrap().read_to_end(&mut read).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported);
    }

    #[test]
    fn frames_that_yield_nothing_are_not_read_to_their_end() {
        let endless_skippable = [0x50, 0x2a, 0x4d, 0x18, 0xff, 0xff, 0xff, 0x7f];
        let mut source = endless_skippable.chain(io::repeat(0)).take(8 * IDLE_BYTES_MAX);

        let error = io::read_to_string(Decompressor::new(&mut source).unwrap()).unwrap_err();

        assert_eq!(error.kind(), ErrorKind::InvalidData);
        assert!(source.limit() > 6 * IDLE_BYTES_MAX);
    }

    #[test]
    fn lack_of_memory_is_no_damage() {
        let code = (ZSTD_error_memory_allocation as usize).wrapping_neg();
        assert_eq!(classify(code), ErrorKind::OutOfMemory);
    }
}

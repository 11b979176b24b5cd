//! The last line of a small file: 64 bits of its hash, with a space for 0 and a tab for 1.
//!
//! Any parser must still read the file, and JSON has no comments. A field for the checksum would
//! not work in a file that is a list, and a program that knows nothing of it would keep the stale
//! field when it rewrites the file. Blanks avoid both: every parser skips them, and no writer keeps
//! them.

use hypernode_core::types::hash::hash;

const BITS: usize = 64;

pub(super) fn append(text: &[u8]) -> Vec<u8> {
    [text, b"\n", &compute(text), b"\n"].concat()
}

/// Whether the checksum of a file matches. `None` if it has none.
pub(super) fn verify(file: &[u8]) -> Option<bool> {
    split(file).map(|(text, checksum)| compute(text) == *checksum)
}

/// The text before the checksum, if that matches.
pub(super) fn strip(file: &[u8]) -> Option<&[u8]> {
    let (text, checksum) = split(file)?;
    (compute(text) == *checksum).then_some(text)
}

fn split(file: &[u8]) -> Option<(&[u8], &[u8; BITS])> {
    let (rest, line) = file.strip_suffix(b"\n")?.split_last_chunk::<BITS>()?;
    let text = rest.strip_suffix(b"\n")?;
    let is_blank = line.iter().all(|byte| b" \t".contains(byte));
    is_blank.then_some((text, line))
}

fn compute(text: &[u8]) -> [u8; BITS] {
    let digest = hash("small file", &[text]).0;
    std::array::from_fn(|bit| if (digest[bit / 8] >> (bit % 8)) & 1 == 0 { b' ' } else { b'\t' })
}

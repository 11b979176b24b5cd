//! Text files as people save them: Windows puts a byte-order mark in front of UTF-8, and its
//! PowerShell writes UTF-16.

use std::io::{self, ErrorKind};

/// Decodes UTF-8 or UTF-16, and removes the byte-order mark.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    if is_compressed(&bytes) {
        return Err(io::Error::new(
            ErrorKind::InvalidData,
            "it is compressed, and must be plain text",
        ));
    }
    let is_zero = |at: usize| bytes.iter().skip(at).step_by(2).take(4).all(|byte| *byte == 0);
    let text = match bytes.as_slice() {
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8(rest.to_vec()).ok(),
        [0xff, 0xfe, 0, 0, ..] => None,
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        // Without a mark, UTF-16 shows by the zeros between its first letters.
        all @ [1..=255, 0, 1..=255, ..] if is_zero(1) => decode_utf16(all, u16::from_le_bytes),
        all @ [0, 1..=255, 0, ..] if is_zero(0) => decode_utf16(all, u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    text.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "it is no text in UTF-8"))
}

/// Whether these bytes begin like the output of gzip, zstd, pzstd, xz or zip.
pub(crate) fn is_compressed(bytes: &[u8]) -> bool {
    matches!(
        bytes,
        [0x1f, 0x8b, ..]
            | [0x28, 0xb5, 0x2f, 0xfd, ..]
            | [0x50, 0x2a, 0x4d, 0x18, ..]
            | [0xfd, b'7', b'z', b'X', b'Z', ..]
            | [b'P', b'K', 3, 4, ..]
    )
}

/// Decodes a text of which only the ASCII matters. Invalid bytes become U+FFFD, and all line
/// endings become line feeds.
pub(crate) fn decode_leniently(bytes: &[u8]) -> String {
    let text =
        decode(bytes.to_vec()).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned());
    // Old editors end a file with Ctrl-Z, and a card that was pulled too early with zeros.
    let text = text.trim_start_matches('\u{feff}').trim_end_matches(['\0', '\u{1a}']);
    text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n")
}

fn decode_utf16(bytes: &[u8], number: fn([u8; 2]) -> u16) -> Option<String> {
    let pairs = bytes.chunks(2).map(|pair| pair.try_into().ok().map(number));
    String::from_utf16(&pairs.collect::<Option<Vec<u16>>>()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_marks_are_understood_and_removed() {
        let little: Vec<u8> = "\u{feff}aé\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = "\u{feff}aé\r\n".encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in
            ["aé\r\n".into(), "\u{feff}aé\r\n".into(), little.clone(), little[2..].to_vec(), big]
        {
            assert_eq!(decode(bytes).ok().as_deref(), Some("aé\r\n"));
        }
        let cut = little[..little.len() - 1].to_vec();
        for bad in [vec![0xe9], cut, vec![0xff, 0xfe, 0x00, 0xd8]] {
            assert!(decode(bad).is_err());
        }
        assert!(decode(vec![0x1f, 0x8b, 8, 0]).unwrap_err().to_string().contains("compressed"));
    }
}

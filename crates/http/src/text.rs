//! Turns the bytes of a request or a file into text.

use std::borrow::Cow;
use std::io::{self, ErrorKind};

/// Decodes UTF-8, or UTF-16 that has a byte-order mark, and removes the mark. An error names the
/// line, but nothing that is in it.
pub fn decode(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);

    // UTF-16 without a mark can be valid UTF-8, with a zero beside each letter.
    let Some(at) = text.find(|letter| letter == '\0' || (is_malformed && letter == '\u{fffd}'))
    else {
        return Ok(text);
    };
    let line = text[..at].matches('\n').count() + 1;
    let why = format!("line {line} is not UTF-8: it has another encoding, or is compressed");
    Err(io::Error::new(ErrorKind::InvalidData, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes_of).collect()
    }

    #[test]
    fn byte_order_mark_chooses_the_encoding_and_is_removed() {
        let marked = "\u{feff}aé\u{fffd}\r\n";
        let wide = [utf16(marked, u16::to_le_bytes), utf16(marked, u16::to_be_bytes)];
        for bytes in wide.into_iter().chain([marked.into(), marked[3..].into()]) {
            assert_eq!(decode(&bytes).unwrap(), marked[3..]);
        }
    }

    #[test]
    fn other_encoding_is_refused_with_its_line() {
        for (bytes, line) in [
            (b"a\nsecret \xfc".to_vec(), "line 2 "),
            (utf16("secret", u16::to_le_bytes), "line 1 "),
            (b"\xff\xfea\0\n\0b".to_vec(), "line 2 "),
            (b"\xff\xfe\0\0a\0\0\0".to_vec(), "line 1 "),
        ] {
            let said = decode(&bytes).unwrap_err().to_string();
            assert!(said.starts_with(line) && !said.contains("secret"), "{said}");
        }
    }
}

//! Reads the text files that an owner has stored, such as keys and the configuration.
//!
//! Release 0.8.0 accepted more encodings than [`hypernode_http::text::decode`] does, and a board
//! that updates by itself must still start. So such files are converted here, each time that they
//! are read. They are not rewritten, since they may belong to root, or lie on a read-only disk.

use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};

/// Decodes UTF-8 or UTF-16, also without a byte-order mark. `None` if the bytes are neither.
pub(crate) fn decode(bytes: &[u8]) -> Option<String> {
    let (text, _, is_malformed) = unmarked_encoding(bytes).decode(bytes);
    (!is_malformed).then(|| text.into_owned())
}

/// Decodes a text of which only the ASCII matters. Invalid bytes become U+FFFD, and all line
/// endings become line feeds.
pub fn decode_leniently(bytes: &[u8]) -> String {
    let (text, ..) = unmarked_encoding(bytes).decode(bytes);
    // Old editors end a file with Ctrl-Z, and a card that was pulled too early with zeros.
    let text = text.trim_start_matches('\u{feff}').trim_end_matches(['\0', '\u{1a}']);
    text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n")
}

/// Without a mark, UTF-16 shows by the zeros between its first letters.
fn unmarked_encoding(bytes: &[u8]) -> &'static encoding_rs::Encoding {
    match bytes {
        [1..=255, 0, 1..=255, 0, ..] => UTF_16LE,
        [0, 1..=255, 0, 1..=255, ..] => UTF_16BE,
        _ => UTF_8,
    }
}

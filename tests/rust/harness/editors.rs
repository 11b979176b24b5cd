//! Files as editors save them.

use std::fs;
use std::path::Path;

pub fn put(folder: &Path, name: &str, bytes: impl AsRef<[u8]>) -> String {
    fs::write(folder.join(name), bytes).unwrap();
    folder.join(name).display().to_string()
}

/// The ways in which editors save one text. Release 0.8.0 reads them all, so stored files have them.
pub fn saved(text: &str) -> Vec<Vec<u8>> {
    let wide = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let windows = text.replace('\n', "\r\n");
    vec![
        format!("\u{feff}{windows}\u{1a}").into(),
        text.replace('\n', "\r").into(),
        wide(&format!("\u{feff}{windows}")),
        wide(text),
        text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        (text.replace('\n', "\r\r\n") + "\0\0\0").into(),
        [b"# J\xfcrgen\n", text.as_bytes()].concat(),
        text.replace(" = ", "\u{a0}= ").into(),
    ]
}

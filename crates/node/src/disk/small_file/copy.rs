//! The second copy of a small file: a line that identifies the original, one that identifies the
//! copy itself, the bytes of the original, and a checksum.
//!
//! Damage leaves a file's inode as it is, and a rewrite makes a new one. If the copy has a new inode
//! too, the whole directory was moved to another disk, and the copy still counts.

use std::fs::{Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::time::UNIX_EPOCH;

use super::checksum;
use crate::disk::directory;
use crate::disk::file_io::{default_unless_shortage, read_with_metadata};

/// What was found in the place of a copy.
pub(in crate::disk) enum SecondCopy {
    Valid {
        text: Vec<u8>,
        was_moved: bool,
    },
    /// The original was replaced by somebody who knows nothing of copies.
    Void {
        text: Vec<u8>,
    },
    Damaged,
    Missing,
}

impl SecondCopy {
    /// `original` is `None` if that file is missing. A copy that can never be opened counts as
    /// missing, so that a new one takes its place. Only a shortage is an error.
    pub(in crate::disk) fn read(
        path: &Path,
        original: Option<&Metadata>,
    ) -> io::Result<SecondCopy> {
        let Some((bytes, own)) = default_unless_shortage(read_with_metadata(path))? else {
            return Ok(SecondCopy::Missing);
        };
        let checked = checksum::strip(&bytes).unwrap_or_default();
        let parts: Vec<&[u8]> = checked.splitn(3, |byte| *byte == b'\n').collect();
        let [original_id, own_id, text] = parts[..] else { return Ok(SecondCopy::Damaged) };
        let was_moved = own_id != identify(&own).as_bytes();
        if was_moved || original.is_none_or(|file| original_id == identify(file).as_bytes()) {
            return Ok(SecondCopy::Valid { text: text.to_vec(), was_moved });
        }
        Ok(SecondCopy::Void { text: text.to_vec() })
    }

    pub(in crate::disk) fn write(
        path: &Path,
        mode: u32,
        text: &[u8],
        original: &Metadata,
    ) -> io::Result<()> {
        directory::replace(path, |file| {
            let head = format!("{}\n{}\n", identify(original), identify(&file.metadata()?));
            file.set_permissions(Permissions::from_mode(mode))?;
            file.write_all(&checksum::append(&[head.as_bytes(), text].concat()))
        })
    }

    pub(in crate::disk) fn is_up_to_date(&self, original: &[u8]) -> bool {
        matches!(self, SecondCopy::Valid { text, was_moved: false } if text == original)
    }
}

/// A text that identifies a file: its inode number and, since such numbers are reused, its time of
/// creation where that is known.
pub fn identify(file: &Metadata) -> String {
    let created = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    format!("{} {}", file.ino(), created.unwrap_or_default().as_nanos())
}

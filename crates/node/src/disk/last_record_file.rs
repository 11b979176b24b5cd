//! The file beside the sign state that holds the number of this node's last record.
//!
//! A database that was restored from a backup may lack this node's newest records. It looks like
//! any other, and the sign state does not track records, so only this number reveals the loss.
//!
//! The file is never flushed, since each write would wait for that. After a power cut the number
//! may be too low, and is corrected from the database.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::file_io::read_small;
use super::file_permissions;

pub const FILE: &str = "last-record";

/// Keeps the number of this node's last record outside the database.
pub(crate) struct LastRecordFile {
    path: PathBuf,
    /// Opened at the first write, so a node that writes no records has no such file.
    file: Option<File>,
    number: u64,
    has_warned: bool,
}

impl LastRecordFile {
    /// Reads the file beside this sign state. One that is missing or unreadable counts as 0.
    pub(crate) fn beside(sign_state: &Path) -> LastRecordFile {
        let path = sign_state.with_file_name(FILE);
        let text = read_small(&path).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let number = text.and_then(|text| text.trim().parse().ok());
        LastRecordFile { path, file: None, number: number.unwrap_or(0), has_warned: false }
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Stores the number if it has changed. A failure is logged, and does not stop the node.
    pub(crate) fn set(&mut self, number: u64) {
        if self.number == number {
            return;
        }
        self.number = number;
        if let Err(error) = self.write()
            && !self.has_warned
        {
            self.has_warned = true;
            let path = self.path.display();
            log::warn!("cannot write {path}, so a restored database may go unnoticed: {error}");
        }
    }

    fn write(&mut self) -> io::Result<()> {
        let file = match &self.file {
            Some(file) => file,
            None => {
                let mut options = OpenOptions::new();
                let file =
                    options.write(true).create(true).truncate(true).mode(0o600).open(&self.path)?;
                file_permissions::give(&file, &self.path);
                self.file.insert(file)
            }
        };
        // The width is fixed, so that each number overwrites all digits of the previous number.
        file.write_all_at(format!("{:020}\n", self.number).as_bytes(), 0)
    }
}

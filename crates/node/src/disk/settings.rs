//! The settings that the owner has chosen through the API. The node cannot write its configuration
//! file, so it keeps them in its data directory.

use std::io;
use std::path::{Path, PathBuf};

use super::json_file;
use super::small_file::{DamageOutcome, SmallFile};
use crate::settings::saved::SavedSettings;

/// The file's name in the data directory.
pub const FILE: &str = "settings.json";

/// The file with a node's [`SavedSettings`].
#[derive(Debug, Clone)]
pub struct SettingsFile {
    path: PathBuf,
}

impl SettingsFile {
    /// The settings file in a node's data directory.
    pub fn in_dir(data_dir: &Path) -> SettingsFile {
        SettingsFile { path: data_dir.join(FILE) }
    }

    pub fn read(&self) -> io::Result<SavedSettings> {
        json_file::read_or_restore(&self.path)
    }

    /// Whether a read has found the file damaged beyond repair, and no new one has been written.
    pub(crate) fn is_lost(&self) -> bool {
        !self.path.exists() && DamageOutcome::Lost.remains_of(&self.path).exists()
    }

    pub fn write(&self, settings: &SavedSettings) -> io::Result<()> {
        json_file::write_even_if_full(SmallFile::at(&self.path), settings)
    }
}

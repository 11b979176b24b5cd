//! `release.toml` and its signatures as they came, before anybody has checked them.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::file;

use super::offer::Offer;
use super::release::{self, Refusal};
use super::settings::Settings;
use super::source::{FETCH_DIR, Source};

/// The timer keeps a description that it could not verify under these names. So the last good release
/// stays usable, and root can find out for itself what is wrong with the new one.
const UNVERIFIED: &str = "unverified.toml";
const UNVERIFIED_SIGNATURES: &str = "unverified.toml.minisig";

#[derive(Default)]
pub(super) struct Description {
    pub text: String,
    signatures: String,
}

impl Description {
    pub(super) fn fetch(source: &Source) -> Result<Description, CommandError> {
        Ok(Description {
            text: source.text(release::FILE, release::FILE_MAX)?,
            signatures: source.text(release::SIGNATURES, release::SIGNATURES_MAX)?,
        })
    }

    pub(super) fn verify(&self, settings: &Settings) -> Result<Offer, Refusal> {
        Offer::read(&self.text, &self.signatures, &settings.keys)
    }

    pub(super) fn save(&self, dir: &Path) -> Result<(), CommandError> {
        self.save_as(dir, release::FILE, release::SIGNATURES)
    }

    fn save_as(&self, dir: &Path, name: &str, signatures_name: &str) -> Result<(), CommandError> {
        file::replace(&dir.join(name), self.text.as_bytes(), 0o644)?;
        file::replace(&dir.join(signatures_name), self.signatures.as_bytes(), 0o644)
    }

    /// Fetches a description under these file names. Missing signatures count as empty, since the
    /// publishers may have forgotten that file.
    fn fetch_as(source: &Source, name: &str, signatures_name: &str) -> Option<Description> {
        Some(Description {
            text: source.text(name, release::FILE_MAX).ok()?,
            signatures: source.text(signatures_name, release::SIGNATURES_MAX).unwrap_or_default(),
        })
    }
}

/// Notes what a source serves after the timer has got no signed release from it.
pub(super) fn keep_unverified(source: &Source) {
    let Some(found) = Description::fetch_as(source, release::FILE, release::SIGNATURES) else {
        forget_unverified();
        return;
    };
    // The copy only improves an error message, so a failed write is ignored.
    let _ = found.save_as(Path::new(FETCH_DIR), UNVERIFIED, UNVERIFIED_SIGNATURES);
}

pub(super) fn forget_unverified() {
    let _ = std::fs::remove_file(Path::new(FETCH_DIR).join(UNVERIFIED));
}

/// Why the timer has refused what the source served last, if it has.
pub(super) fn last_refusal(settings: &Settings) -> Option<Refusal> {
    let source = Source::Directory(FETCH_DIR.into());
    Description::fetch_as(&source, UNVERIFIED, UNVERIFIED_SIGNATURES)?.verify(settings).err()
}

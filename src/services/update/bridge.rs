//! Follows the publishers when their keys or their address change.
//!
//! They then publish in a new directory. The old one keeps a last release, the *bridge*, in which
//! the old keys have signed who replaces them. That adds no trust, since a signed package runs as
//! root anyway. `next` decides whether to follow, and this file changes the settings.
//!
//! The bridge's package is kept, because a later release may be too new to follow our version.

use std::fs;
use std::path::{Path, PathBuf};

use super::memory::{self, BRIDGES_DIR, Memory};
use super::next::Trust;
use super::publisher_set::{Move, PublisherSet};
use super::release::{self, Package, Release};
use super::settings::{self, PIN_FILE, Settings};
use super::source::{FETCH_DIR, Source};
use super::version::Version;
use super::{VerifiedRelease, package};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::{file, toml_text};
use crate::base::text::output::print_stderr;
use crate::shell::disk::publishers::{FILE_BYTES_MAX, PACKAGED_FILE};

/// Each has a package of some megabytes.
const KEPT_BRIDGES_MAX: usize = 8;

fn read(path: &str) -> Option<String> {
    toml_text::read(Path::new(path), FILE_BYTES_MAX, "publishers").ok()
}

/// `None` if the settings cannot be read.
pub(super) fn read_trust() -> Option<Trust> {
    Some(Trust {
        present: toml::from_str(&read(settings::FILE)?).ok()?,
        is_pinned: Path::new(PIN_FILE).exists(),
        packaged: read(PACKAGED_FILE).and_then(|text| toml::from_str(&text).ok()),
    })
}

/// Puts the new publishers into the settings, and says so.
pub(super) fn follow(moved: &Move, memory: &mut Memory) -> Result<String, Failure> {
    let Some(text) = read(settings::FILE).and_then(|it| moved.to.put_into(&it)) else {
        let message = format!("the publishers at {} do not fit into the settings", moved.to.source);
        return Err(Failure::new(Exit::Configuration, "configuration", message)
            .action(settings::SEE_MANUAL_ADVICE));
    };

    // After a power cut before the settings are written, the next run follows again. After one
    // behind that, `keep_settings_whole` does the rest.
    memory.retire(moved);
    memory.write()?;
    file::replace_keeping_mode(Path::new(settings::FILE), &text)?;
    note_settings(memory, text);
    memory.write()?;

    Ok(format!("the publishers have moved: releases now come from {}", moved.to.source))
}

/// Remembers the settings, and puts them back if their file has become empty, as after a power cut
/// in an editor.
pub(super) fn keep_settings_whole() -> Result<(), Failure> {
    let path = Path::new(settings::FILE);
    let (Ok(bytes), Ok(mut memory)) = (fs::read(path), Memory::read()) else { return Ok(()) };
    if let Some(kept) = memory.settings.as_ref().filter(|_| bytes.iter().all(|it| *it == 0)) {
        print_stderr(format_args!("{} was empty, and is restored", settings::FILE));
        return file::replace_keeping_mode(path, kept);
    }

    let Some(text) = read(settings::FILE) else { return Ok(()) };
    if Settings::parse(&text).is_ok() && memory.settings.as_ref() != Some(&text) {
        note_settings(&mut memory, text);
        // A trial must go on when the disk is full.
        let _ = memory.write();
    }
    Ok(())
}

/// Takes in valid settings that a bridge or the owner has changed.
fn note_settings(memory: &mut Memory, text: String) {
    let publishers_in = |text: &str| toml::from_str::<PublisherSet>(text).ok();
    let earlier = memory.settings.as_deref().and_then(publishers_in);

    if let Some((earlier, present)) = earlier.zip(publishers_in(&text)) {
        if !present.is_same_as(&earlier) {
            memory.start_over_with(&present);
            // With the new keys, the release that was fetched last would look forged.
            let _ = fs::remove_file(Path::new(FETCH_DIR).join(release::FILE));
        }
    }
    memory.settings = Some(text);
}

/// Copies a bridge into the updater's directory.
pub(super) fn keep(bridge: &VerifiedRelease, package: &Package) -> Result<(), Failure> {
    let dir = kept_directory(bridge.offer.release.version);
    package::download(package, &bridge.source, &dir)?;
    file::replace(&dir.join(release::FILE), bridge.description.text.as_bytes(), 0o644)?;

    let mut versions = Vec::from_iter(kept_bridges().iter().map(|it| it.version));
    versions.sort_unstable();
    if let Some(newest_to_go) = versions.iter().rev().nth(KEPT_BRIDGES_MAX) {
        forget_up_to(*newest_to_go);
    }
    Ok(())
}

/// Their signatures were checked when they were kept, and only root can have changed them since.
pub(super) fn kept_bridges() -> Vec<Release> {
    let read = |version| {
        let source = Source::Directory(kept_directory(version));
        Release::parse(&source.text(release::FILE, release::FILE_MAX).ok()?).ok()
    };
    kept_versions().filter_map(read).collect()
}

/// Deletes the kept bridges that are not newer than this version.
pub(super) fn forget_up_to(version: Version) {
    for kept in kept_versions().filter(|it| *it <= version) {
        // One that stays only takes some space.
        let _ = fs::remove_dir_all(kept_directory(kept));
    }
}

pub(super) fn kept_directory(version: Version) -> PathBuf {
    memory::path(BRIDGES_DIR).join(version.to_string())
}

fn kept_versions() -> impl Iterator<Item = Version> {
    let entries = fs::read_dir(memory::path(BRIDGES_DIR)).into_iter().flatten().flatten();
    entries.filter_map(|it| it.file_name().to_str()?.parse().ok())
}

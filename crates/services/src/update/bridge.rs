//! Follows the publishers when their keys or their address change.
//!
//! They then publish in a new directory. The old one keeps a last release, the *bridge*, in which
//! the old keys have signed who replaces them. That adds no trust, since a signed package runs as
//! root anyway. `next` decides whether to follow, and this file changes the settings.
//!
//! The bridge's package is kept, because a later release may be too new to follow our version.

use std::fs;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::{file, stored_toml};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_node::disk::publishers::{FILE_BYTES_MAX, PACKAGED_FILE};

use super::description::Description;
use super::memory::{self, BRIDGES_DIR, Memory};
use super::next::Trust;
use super::offer::Offer;
use super::package;
use super::publisher_set::{Move, PublisherSet};
use super::release::{self, Package, Release};
use super::settings::{self, PIN_FILE, Settings};
use super::source::{FETCH_DIR, Source};
use super::version::Version;

/// How many bridges are kept. Each takes some megabytes for its package.
const KEPT_BRIDGES_MAX: usize = 8;

/// Where the package of a kept bridge can be had.
pub(super) enum PackageLocation {
    Kept(Source),
    OldAddress(Source),
}

impl PackageLocation {
    pub(super) fn into_source(self) -> Source {
        let (PackageLocation::Kept(source) | PackageLocation::OldAddress(source)) = self;
        source
    }
}

fn read(path: &str) -> Option<String> {
    stored_toml::read(Path::new(path), FILE_BYTES_MAX, "publishers").ok()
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
pub(super) fn follow(moved: &Move, memory: &mut Memory) -> Result<String, CommandError> {
    let Some(text) = read(settings::FILE).and_then(|text| moved.to.put_into(&text)) else {
        let message = format!("the publishers at {} do not fit into the settings", moved.to.source);
        return Err(CommandError::new(Exit::Configuration, "configuration", message)
            .action(settings::SEE_MANUAL_ADVICE));
    };

    // If the power fails before the settings are written, the next run follows again. If it fails
    // afterwards, `keep_settings_whole` does the rest.
    memory.retire(moved);
    memory.write()?;
    file::replace_keeping_mode(Path::new(settings::FILE), &text)?;
    note_settings(memory, text);
    memory.write()?;
    // With the new keys, the release that was fetched last would look forged.
    let _ = fs::remove_file(Path::new(FETCH_DIR).join(release::FILE));

    Ok(format!("the publishers have moved: releases now come from {}", moved.to.source))
}

/// Remembers the settings, and puts them back if their file has become empty, as after a power cut
/// in an editor.
pub(super) fn keep_settings_whole() -> Result<(), CommandError> {
    let path = Path::new(settings::FILE);
    let (Ok(bytes), Ok(mut memory)) = (fs::read(path), Memory::read()) else { return Ok(()) };
    let is_empty = bytes.iter().all(|byte| *byte == 0);
    if is_empty && let Some(kept) = &memory.settings {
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
    if let Some(present) = find_new_publishers(memory, &text) {
        memory.start_over_with(&present);
    }
    memory.settings = Some(text);
}

/// The publishers in these settings, if the memory still has others.
fn find_new_publishers(memory: &Memory, settings: &str) -> Option<PublisherSet> {
    let earlier: PublisherSet = toml::from_str(memory.settings.as_ref()?).ok()?;
    let present: PublisherSet = toml::from_str(settings).ok()?;
    (!present.is_same_as(&earlier)).then_some(present)
}

/// The number below which releases are refused. Only root's next run notes that the owner has named
/// other publishers, and the download comes before that.
pub(super) fn sequence_in_force(memory: &Memory) -> u64 {
    match read(settings::FILE).and_then(|text| find_new_publishers(memory, &text)) {
        Some(_) => 0,
        None => memory.sequence,
    }
}

/// Copies a bridge into the updater's directory. If its package cannot be had now, the description is
/// enough to fetch it when it is needed.
pub(super) fn keep(
    description: &Description,
    release: &Release,
    package: &Package,
    source: &Source,
) -> Result<(), CommandError> {
    let dir = kept_directory(release.version);
    fs::create_dir_all(&dir).map_err(|error| package::copy_failure(&dir, &error))?;
    file::replace(&dir.join(release::FILE), description.text.as_bytes(), 0o644)?;
    if let Err(failure) = package::download(package, source, &dir) {
        let why = failure.message();
        print_stderr(format_args!("the bridge's package is fetched later, if it is needed: {why}"));
    }

    let mut versions = Vec::from_iter(kept_bridges().iter().map(|bridge| bridge.version));
    versions.sort_unstable();
    if let Some(newest_to_delete) = versions.iter().rev().nth(KEPT_BRIDGES_MAX) {
        forget_up_to(*newest_to_delete);
    }
    Ok(())
}

pub(super) fn kept_bridges() -> Vec<Release> {
    kept_versions().filter_map(read_kept).map(|offer| offer.release).collect()
}

/// Where the package of a kept bridge is: here, or else still at the old address.
pub(super) fn find_package(version: Version, package: &Package) -> PackageLocation {
    let dir = kept_directory(version);
    let old_address = read_kept(version).and_then(|offer| offer.moved?.from.source.parse().ok());
    match old_address {
        Some(source) if !dir.join(&package.file).exists() => PackageLocation::OldAddress(source),
        _ => PackageLocation::Kept(Source::Directory(dir)),
    }
}

/// Reads a kept bridge without checking its signatures. They were checked when it was kept, and
/// only root can have changed it since.
fn read_kept(version: Version) -> Option<Offer> {
    let source = Source::Directory(kept_directory(version));
    Offer::parse(&source.text(release::FILE, release::FILE_MAX).ok()?).ok()
}

/// Deletes the kept bridges that are not newer than this version.
pub(super) fn forget_up_to(version: Version) {
    for kept in kept_versions().filter(|kept| *kept <= version) {
        // A bridge that cannot be deleted only takes some space.
        let _ = fs::remove_dir_all(kept_directory(kept));
    }
}

fn kept_directory(version: Version) -> PathBuf {
    memory::path(BRIDGES_DIR).join(version.to_string())
}

fn kept_versions() -> impl Iterator<Item = Version> {
    let entries = fs::read_dir(memory::path(BRIDGES_DIR)).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

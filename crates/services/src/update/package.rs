//! Downloads a release's package. It gets its final name only after its hash has been verified.

use std::fs::{File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file::io_failure;
use hypernode_core::types::hash::Hash;

use super::partial::{self, PartialDownload};
use super::release::Package;
use super::source::Source;

/// The code of the failure for a package with a wrong hash.
const WRONG_PACKAGE: &str = "release_package";

/// Puts a package into a directory, and returns its path. A file of that name is kept if it has the
/// right hash, and replaced otherwise.
pub(crate) fn download(
    package: &Package,
    from: &Source,
    dir: &Path,
) -> Result<PathBuf, CommandError> {
    let failed = |error: io::Error| copy_failure(dir, &error);
    std::fs::create_dir_all(dir).map_err(failed)?;

    // Resolve symlinks, so that the real ancestors are checked.
    let dir = dir.canonicalize().map_err(failed)?;
    for dir in dir.ancestors() {
        if !is_safe_from_other_users(dir).map_err(failed)? {
            let message = format!("others can write to {}, and change the package", dir.display());
            return Err(CommandError::new(Exit::Permission, "permission", message).action(
                "name a directory of yours with --dir, such as your home, and leave out sudo",
            ));
        }
    }

    let path = dir.join(&package.file);
    if hash_file(&path, package.size).is_ok_and(|found| found == package.blake2b) {
        return Ok(path);
    }

    // A wrong hash may come from the part that an earlier download has left, for example after a
    // power cut. So a resumed download gets a second attempt.
    let is_resumed = PartialDownload::of(package, &dir).has_begun();
    match fetch(package, from, &dir) {
        Err(failure) if is_resumed && failure.has_code(WRONG_PACKAGE) => fetch(package, from, &dir),
        result => result,
    }
}

/// Opens the package at its source. Only a download that was cut off leaves anything in `dir`.
fn open(package: &Package, from: &Source, dir: &Path) -> Result<File, CommandError> {
    let download = PartialDownload::of(package, dir);
    let folder = match from {
        Source::Web(_) => Some(download.prepare().map_err(|error| copy_failure(dir, &error))?),
        Source::Directory(_) => None,
    };

    let opened = from.open_through(folder, &package.file, package.size);
    if opened.is_ok() || !download.has_begun() {
        partial::delete(dir);
    }
    opened
}

/// Copies the package into `dir` if it has the right hash.
fn fetch(package: &Package, from: &Source, dir: &Path) -> Result<PathBuf, CommandError> {
    let failed = |error: io::Error| copy_failure(dir, &error);
    let source = open(package, from, dir)?;

    let mut draft = tempfile::NamedTempFile::new_in(dir).map_err(failed)?;
    let found = copy_and_hash(source.take(package.size), draft.as_file_mut()).map_err(failed)?;
    if found != package.blake2b {
        let message =
            format!("{} is not the package that its publishers have signed", package.file);
        return Err(CommandError::new(Exit::Failed, WRONG_PACKAGE, message)
            .action("do not install it; tell them, it may have been changed on its way"));
    }

    // apt reads the package as the user `_apt`.
    draft.as_file().set_permissions(Permissions::from_mode(0o644)).map_err(failed)?;
    draft.as_file().sync_all().map_err(failed)?;
    let path = dir.join(&package.file);
    draft.persist(&path).map_err(|error| failed(error.error))?;
    Ok(path)
}

/// Explains why a part of a release cannot be written to `dir`.
pub(super) fn copy_failure(dir: &Path, error: &io::Error) -> CommandError {
    let message = format!("the release cannot be copied to {}", dir.display());
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            CommandError::new(Exit::Permission, "permission", message)
                .with_cause(error)
                .action("name a directory of yours with --dir")
        }
        _ => io_failure("file", message, error),
    }
}

/// Whether nobody but us and root can put another file in the place of ours. Where everybody may
/// write, a directory must be sticky, as /tmp is.
fn is_safe_from_other_users(dir: &Path) -> io::Result<bool> {
    const STICKY: u32 = 0o1000;
    const OTHERS_WRITE: u32 = 0o022;
    let metadata = dir.metadata()?;
    let own_uid = rustix::process::geteuid().as_raw();
    let has_trusted_owner = metadata.uid() == 0 || metadata.uid() == own_uid;
    let is_shared = metadata.mode() & OTHERS_WRITE != 0 && metadata.mode() & STICKY == 0;
    Ok(has_trusted_owner && !is_shared)
}

/// The hash of the first `size` bytes of a file.
fn hash_file(path: &Path, size: u64) -> io::Result<String> {
    copy_and_hash(File::open(path)?.take(size), &mut io::sink())
}

/// Copies a file, and gives the hash of what was copied, as `b2sum --length 256` prints it.
fn copy_and_hash(mut from: impl Read, to: &mut impl Write) -> io::Result<String> {
    let mut hasher = Blake2b::<U32>::new();
    let mut piece = vec![0; 64 * 1024];
    loop {
        let length = from.read(&mut piece)?;
        if length == 0 {
            break;
        }
        hasher.update(&piece[..length]);
        to.write_all(&piece[..length])?;
    }
    Ok(Hash(hasher.finalize().into()).to_string())
}

//! Reads files with a size limit and writes them safely, with errors that say what to do.

use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use hypernode_http::text;
use hypernode_node::disk::draft::Draft;
use hypernode_node::disk::file_io::{is_shortage, read_up_to};
use hypernode_node::disk::{directory, file_permissions, stored_text};

use crate::error::CommandError;
use crate::exit::Exit;

/// Reads a text file of at most `most` bytes. `what` names the file in error messages.
pub fn read(path: &Path, most: u64, what: &str) -> Result<String, CommandError> {
    read_as(path, most, what, |bytes| Ok(text::decode(&bytes)?.into_owned()))
}

/// Like [`read`], for a file that an owner keeps for years, and in which only ASCII matters.
pub fn read_stored(path: &Path, most: u64, what: &str) -> Result<String, CommandError> {
    read_as(path, most, what, |bytes| Ok(stored_text::decode_leniently(&bytes)))
}

fn read_as(
    path: &Path,
    most: u64,
    what: &str,
    decode: fn(Vec<u8>) -> io::Result<String>,
) -> Result<String, CommandError> {
    let read = File::open(path).and_then(|file| read_up_to(file, most + 1));
    let is_long = read.as_ref().is_ok_and(|bytes| bytes.len() as u64 > most);
    if is_long {
        let message = format!("{what} {} is larger than {most} bytes", path.display());
        let failure = CommandError::new(Exit::Configuration, "file", message);
        return Err(failure.action("look at its name: this is something else"));
    }
    read.and_then(decode).map_err(|error| {
        let (exit, code, action) = match error.kind() {
            ErrorKind::NotFound => (Exit::Missing, "file_missing", "look at its name"),
            ErrorKind::PermissionDenied => {
                (Exit::Permission, "permission", file_permissions::ACTION)
            }
            ErrorKind::InvalidData => (Exit::Configuration, "file", "save it as text in UTF-8"),
            _ if is_shortage(&error) => {
                (Exit::Later, "shortage", file_permissions::SHORTAGE_ACTION)
            }
            _ => (Exit::Configuration, "file", "look at its name, and at the disk"),
        };
        let message = format!("{what} {} cannot be read", path.display());
        CommandError::new(exit, code, message).with_cause(&error).action(action)
    })
}

/// Whether a file exists. Lacking the permission to find out is an error.
pub fn exists(path: &Path) -> Result<bool, CommandError> {
    path.try_exists().map_err(|error| {
        let message = format!("{} cannot be looked for", path.display());
        io_failure("file", message, &error)
    })
}

/// Reads at most `most` bytes of text from standard input.
pub fn read_stdin(most: u64) -> Result<String, CommandError> {
    let bytes = read_stdin_bytes(most)?;
    text::decode(&bytes).map(String::from).map_err(|error| stdin_failure(&error))
}

/// Reads standard input, and fails if it has more than `most` bytes.
pub fn read_stdin_bytes(most: u64) -> Result<Vec<u8>, CommandError> {
    let bytes = read_up_to(io::stdin(), most + 1).map_err(|error| stdin_failure(&error))?;
    if bytes.len() as u64 > most {
        let message = format!("standard input has more than {most} bytes");
        return Err(
            CommandError::new(Exit::Failed, "too_long", message).action("this is something else")
        );
    }
    Ok(bytes)
}

fn stdin_failure(error: &io::Error) -> CommandError {
    CommandError::new(Exit::Failed, "input", "standard input cannot be read")
        .with_cause(error)
        .action("pipe in a text in UTF-8; `iconv` converts other encodings")
}

/// Fails now if a new file of this name could not be made later.
pub fn check_creatable(path: &Path, what: &str) -> Result<(), CommandError> {
    try_creating(path).map_err(|error| create_failure(path, what, &error))
}

fn try_creating(path: &Path) -> io::Result<()> {
    match std::fs::symlink_metadata(path) {
        Ok(_) => return Err(ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() == ErrorKind::NotFound && path.file_name().is_some() => {}
        Err(error) => return Err(error),
    }
    let is_folder = path.as_os_str().as_encoded_bytes().ends_with(b"/");
    if is_folder {
        return Err(ErrorKind::NotFound.into());
    }
    Draft::create_beside(path).map(drop)
}

/// Atomically replaces a file's contents. Owner and mode are kept, and a symlink is followed.
pub fn replace_keeping_mode(path: &Path, text: &str) -> Result<(), CommandError> {
    let written = std::fs::canonicalize(path).and_then(|path| {
        let mut draft = Draft::with_permissions_of(&path, &path)?;
        draft.file().write_all(text.as_bytes())?;
        draft.persist(&path)
    });
    written.map_err(|error| write_failure(path, &error))
}

/// Creates a file and syncs it. Fails if it exists, and leaves no file behind if writing fails.
pub fn create(path: &Path, text: &str, mode: u32, what: &str) -> Result<(), CommandError> {
    let open = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let mut file = open.map_err(|error| create_failure(path, what, &error))?;
    file_permissions::give(&file, path);
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.and_then(|()| directory::sync(directory::folder_of(path))).map_err(|error| {
        // Half a file would keep the next attempt from making a whole one.
        let _ = std::fs::remove_file(path);
        create_failure(path, what, &error)
    })
}

/// Atomically creates or replaces a file.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<(), CommandError> {
    let written = directory::replace(path, |file| {
        file.write_all(bytes)?;
        file.set_permissions(Permissions::from_mode(mode))
    });
    written.map_err(|error| write_failure(path, &error))
}

/// Deletes a file if it is there.
pub fn remove(path: &Path) -> Result<(), CommandError> {
    match std::fs::remove_file(path) {
        // A read-only disk refuses before it looks whether the file is there.
        Err(error) if error.kind() == ErrorKind::ReadOnlyFilesystem && !path.exists() => Ok(()),
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(io_failure("file", format!("{} cannot be deleted", path.display()), &error))
        }
        _ => Ok(()),
    }
}

fn create_failure(path: &Path, what: &str, error: &io::Error) -> CommandError {
    let name = path.display();
    match error.kind() {
        ErrorKind::AlreadyExists => {
            let message = format!("{what} {name} exists already");
            CommandError::new(Exit::Failed, "exists", message)
                .action("it is never overwritten: move it away first, or choose another name")
        }
        ErrorKind::NotFound => {
            let message = format!("the directory of {what} {name} does not exist");
            CommandError::new(Exit::Missing, "directory_missing", message).action("make it first")
        }
        _ => io_failure("file", format!("{what} {name} cannot be written"), error),
    }
}

/// Converts an IO error into a failure. A full or read-only disk, a lack of permission and a
/// shortage have their own codes. Other errors get `code`.
pub fn io_failure(code: &'static str, message: String, error: &io::Error) -> CommandError {
    let failure = match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::ReadOnlyFilesystem => {
            CommandError::new(Exit::Storage, "storage", message)
                .action("make room, or choose another disk")
        }
        ErrorKind::PermissionDenied => CommandError::new(Exit::Permission, "permission", message)
            .action(file_permissions::ACTION),
        _ if is_shortage(error) => CommandError::new(Exit::Later, "shortage", message)
            .action(file_permissions::SHORTAGE_ACTION),
        _ => CommandError::new(Exit::Failed, code, message)
            .action("look at the disk, or choose another place"),
    };
    failure.with_cause(error)
}

/// The failure for a file that could not be written.
pub fn write_failure(path: &Path, error: &io::Error) -> CommandError {
    io_failure("file", format!("{} cannot be written", path.display()), error)
}

/// Appends a dot and `suffix` to a path, keeping any extension that it has.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{suffix}"));
    name.into()
}

//! Files that commands read and make: bounded, and never overwritten.

use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::shell::disk::draft::Draft;
use crate::shell::disk::{directory, file_permissions, text_encoding};

/// The text of a file of at most `most` bytes; `what` is what people call it.
pub fn read(path: &Path, most: u64, what: &str) -> Result<String, Failure> {
    read_as(path, most, what, text_encoding::decode)
}

/// The same for a file of which only the ASCII matters, whatever its encoding.
pub fn read_leniently(path: &Path, most: u64, what: &str) -> Result<String, Failure> {
    read_as(path, most, what, |bytes| Ok(text_encoding::decode_leniently(&bytes)))
}

fn read_as(
    path: &Path,
    most: u64,
    what: &str,
    decode: fn(Vec<u8>) -> io::Result<String>,
) -> Result<String, Failure> {
    let read = File::open(path).and_then(|file| bytes(file, most + 1));
    let is_long = read.as_ref().is_ok_and(|bytes| bytes.len() as u64 > most);
    if is_long {
        let message = format!("{what} {} is larger than {most} bytes", path.display());
        let failure = Failure::new(Exit::Configuration, "file", message);
        return Err(failure.action("look at its name: this is something else"));
    }
    read.and_then(decode).map_err(|error| {
        let (exit, code, action) = match error.kind() {
            ErrorKind::NotFound => (Exit::Missing, "file_missing", "look at its name"),
            ErrorKind::PermissionDenied => {
                (Exit::Permission, "permission", file_permissions::ACTION)
            }
            ErrorKind::InvalidData => (Exit::Configuration, "file", "save it as text in UTF-8"),
            _ => (Exit::Configuration, "file", "look at its name, and at the disk"),
        };
        let message = format!("{what} {} cannot be read", path.display());
        Failure::new(exit, code, message).because(&error).action(action)
    })
}

fn bytes(from: impl Read, most: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(most).read_to_end(&mut bytes).map(|_| bytes)
}

/// Whether a file is there. That this user may not know is another matter, and an error.
pub fn is_there(path: &Path) -> Result<bool, Failure> {
    path.try_exists().map_err(|error| {
        let message = format!("{} cannot be looked for", path.display());
        refused("file", message, &error)
    })
}

/// What comes from standard input, as text.
pub fn standard_input(most: u64) -> Result<String, Failure> {
    text_encoding::decode(input_bytes(most)?).map_err(|error| unreadable_input(&error))
}

/// What comes from standard input. More than `most` bytes are refused.
pub fn input_bytes(most: u64) -> Result<Vec<u8>, Failure> {
    let bytes = bytes(io::stdin(), most + 1).map_err(|error| unreadable_input(&error))?;
    if bytes.len() as u64 > most {
        let message = format!("standard input has more than {most} bytes");
        return Err(
            Failure::new(Exit::Failed, "too_long", message).action("this is something else")
        );
    }
    Ok(bytes)
}

fn unreadable_input(error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, "input", "standard input cannot be read")
        .because(error)
        .action("it has to be a text: pipe it in")
}

/// Fails now if a new file of this name could not be made later.
pub fn check_place(path: &Path, what: &str) -> Result<(), Failure> {
    let is_free = match std::fs::symlink_metadata(path) {
        Ok(_) => Err(ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() == ErrorKind::NotFound && path.file_name().is_some() => Ok(()),
        Err(error) => Err(error),
    };
    let is_folder = path.as_os_str().as_encoded_bytes().ends_with(b"/");
    let is_free =
        is_free.and_then(|()| if is_folder { Err(ErrorKind::NotFound.into()) } else { Ok(()) });
    is_free
        .and_then(|()| Draft::beside(path).map(drop))
        .map_err(|error| create_failure(path, what, &error))
}

/// Gives a file another text, whole or not at all. It keeps its owner and its mode, and a link to it stays a link.
pub fn rewrite(path: &Path, text: &str) -> Result<(), Failure> {
    let written = std::fs::canonicalize(path).and_then(|path| {
        let mut draft = Draft::like(&path, &path)?;
        draft.file().write_all(text.as_bytes())?;
        draft.replace(&path)
    });
    written
        .map_err(|error| refused("file", format!("{} cannot be written", path.display()), &error))
}

/// A new file with this text and mode, whole and on disk, or no file at all. One that exists is never touched.
pub fn create(path: &Path, text: &str, mode: u32, what: &str) -> Result<(), Failure> {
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

/// Makes a file, or puts another in its place, whole or not at all.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Failure> {
    let written = directory::replace(path, |file| {
        file.write_all(bytes)?;
        file.set_permissions(Permissions::from_mode(mode))
    });
    let message = || format!("{} cannot be written", path.display());
    written.map_err(|error| refused("file", message(), &error))
}

fn create_failure(path: &Path, what: &str, error: &io::Error) -> Failure {
    let name = path.display();
    match error.kind() {
        ErrorKind::AlreadyExists => {
            let message = format!("{what} {name} exists already");
            Failure::new(Exit::Failed, "exists", message)
                .action("it is never overwritten: move it away first, or choose another name")
        }
        ErrorKind::NotFound => {
            let message = format!("the directory of {what} {name} does not exist");
            Failure::new(Exit::Missing, "directory_missing", message).action("make it first")
        }
        _ => refused("file", format!("{what} {name} cannot be written"), error),
    }
}

/// The failure of a refused file operation: this user lacks the rights, the disk is full or read-only, or it is something
/// else (`code`).
pub fn refused(code: &'static str, message: String, error: &io::Error) -> Failure {
    let failure = match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::ReadOnlyFilesystem => {
            Failure::new(Exit::Storage, "storage", message)
                .action("make room, or choose another disk")
        }
        ErrorKind::PermissionDenied => {
            Failure::new(Exit::Permission, "permission", message).action(file_permissions::ACTION)
        }
        _ => Failure::new(Exit::Failed, code, message)
            .action("look at the disk, or choose another place"),
    };
    failure.because(error)
}

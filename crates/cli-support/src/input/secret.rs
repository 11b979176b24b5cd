//! The key file of a node. It is created with mode 0600, never overwritten, and refused if other
//! users can read it.

use std::os::fd::AsFd;
use std::path::Path;

use hypernode_core::types::key::SecretKey;
use hypernode_node::disk::key_file::{self, KEY_FILE_BYTES_MAX};
use rustix::fs::{FileType, Mode, fchmod, fstat};

use super::{file, python_node};
use crate::error::CommandError;
use crate::exit::Exit;
use crate::text::output::{escape_path, print_stderr};

/// Owner reads and writes, nobody else anything.
const KEY_FILE_MODE: u32 = 0o600;

/// Bytes from the randomness of the system.
pub fn random<const N: usize>() -> Result<[u8; N], CommandError> {
    hypernode_node::host::random::bytes().map_err(|error| {
        let message = format!("the system gives no randomness: {error}");
        CommandError::new(Exit::Failed, "randomness", message)
            .action("make the key on another machine, and copy it here")
    })
}

pub fn generate() -> Result<SecretKey, CommandError> {
    Ok(SecretKey::from_seed(random()?))
}

/// Writes a key to a new file.
pub fn create(path: &Path, key: &SecretKey) -> Result<(), CommandError> {
    file::create(path, &key.to_pem(), KEY_FILE_MODE, "key file")
}

/// Reads a key file that nobody else can read.
pub fn read(path: &Path) -> Result<SecretKey, CommandError> {
    key_file::read_key(path).map_err(|error| {
        let exit = Exit::from_code(error.exit_code());
        let failure =
            CommandError::new(exit, error.code(), error.to_string()).action(error.action());
        let is_file = path.metadata().is_ok_and(|metadata| metadata.is_file());
        let text =
            if is_file { file::read(path, KEY_FILE_BYTES_MAX, "key file").ok() } else { None };
        python_node::explain(failure, &escape_path(path), &text.unwrap_or_default())
    })
}

/// Sets mode 0600 on a regular file before a key is written to it. `> key.pem` creates a
/// world-readable file, which a node would refuse.
pub fn restrict_to_owner(to: impl AsFd) {
    let is_wide = fstat(&to).is_ok_and(|found| {
        FileType::from_raw_mode(found.st_mode) == FileType::RegularFile
            && found.st_mode & 0o077 != 0
    });
    if is_wide {
        print_stderr(match fchmod(&to, Mode::from_raw_mode(KEY_FILE_MODE)) {
            Ok(()) => "the file can be read by its owner only from now on: it holds the key",
            Err(_) => {
                "others may read the file that the key goes to: `chmod 600` it, or no node takes it"
            }
        });
    }
}

/// Parses a PEM key. `what` names the input in the error message.
pub fn parse(text: &str, what: &str) -> Result<SecretKey, CommandError> {
    SecretKey::from_pem(text).map_err(|error| {
        let message = format!("{what} holds no key");
        let failure = CommandError::new(Exit::Configuration, "key_format", message)
            .with_cause(&error)
            .action("it has to be what `hypernode key export --secret` prints; a cold key is for `join --cold-key`");
        python_node::explain(failure, what, text)
    })
}

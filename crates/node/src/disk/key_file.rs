//! The key file of a node: reads the secret key, and refuses a file that others may read or write.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hypernode_core::types::key::{PemError, SecretKey};

use super::file_io::read_up_to;
use super::{file_permissions, stored_text};

/// The most bytes that are read of a key file. A valid one has about 120.
pub const KEY_FILE_BYTES_MAX: u64 = 4096;

/// Why the key file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error("there is no key {}", path.display())]
    Missing { path: PathBuf },
    /// Users other than the owner have permissions on the file.
    #[error("others have rights to the key {} (mode {mode:04o})", path.display())]
    Wide { path: PathBuf, mode: u32 },
    #[error("{}: {error}", path.display())]
    Format { path: PathBuf, error: PemError },
    #[error("cannot read the key {}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
}

/// Reads a key file; refused when anybody but its owner has rights to it.
pub fn read_key(path: &Path) -> Result<SecretKey, KeyError> {
    let file = File::open(path).map_err(|error| KeyError::from_io(path, error))?;
    // Check the open file, since the path may name another file a moment later.
    let metadata = file.metadata().map_err(|error| KeyError::from_io(path, error))?;
    let mode = metadata.mode() & 0o7777;
    if mode & 0o077 != 0 {
        return Err(KeyError::Wide { path: path.to_owned(), mode });
    }

    let bytes =
        read_up_to(file, KEY_FILE_BYTES_MAX).map_err(|error| KeyError::from_io(path, error))?;
    let key = match stored_text::decode(&bytes) {
        Some(text) => SecretKey::from_pem(&text),
        None => Err(PemError::Damaged),
    };
    key.map_err(|error| KeyError::Format { path: path.to_owned(), error })
}

impl KeyError {
    fn from_io(path: &Path, error: io::Error) -> KeyError {
        match error.kind() {
            io::ErrorKind::NotFound => KeyError::Missing { path: path.to_owned() },
            _ => KeyError::Io { path: path.to_owned(), error },
        }
    }

    /// The exit code of a command that needs the key.
    pub fn exit_code(&self) -> u8 {
        match self {
            KeyError::Missing { .. } => 66,
            KeyError::Wide { .. } => 77,
            KeyError::Format { .. } => 78,
            KeyError::Io { error, .. } => file_permissions::exit_code(error),
        }
    }

    /// The error's code in JSON output.
    pub fn code(&self) -> &'static str {
        match self {
            KeyError::Missing { .. } => "key_missing",
            KeyError::Wide { .. } => "key_permissions",
            KeyError::Format { .. } => "key_format",
            KeyError::Io { .. } => "key_io",
        }
    }

    /// Advice on how to fix this error.
    pub fn action(&self) -> &'static str {
        match self {
            KeyError::Missing { .. } => "make one with `hypernode init`, or correct its path",
            KeyError::Wide { .. } => "chmod 600 the file, and consider who may have read it",
            KeyError::Format { .. } => {
                "put the key file of this node there, or what `hypernode key export --secret` prints; \
                 `hypernode run --rescue` repairs it from its copy, or from a backup file"
            }
            KeyError::Io { error, .. } => file_permissions::action(error, "check the disk"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn stored_key_opens_in_each_encoding_that_was_ever_read() {
        let key = SecretKey::from_seed([5; 32]);
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in [key.to_pem(), format!("\u{feff}{}", key.to_pem().replace('\n', "\r\n"))] {
            let wide = |order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect();
            for bytes in [text.clone().into_bytes(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)]
            {
                fs::write(&file, bytes).unwrap();
                assert_eq!(read_key(file.path()).unwrap().public(), key.public());
            }
        }
    }

    #[test]
    fn key_file_that_others_may_access_is_refused() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("key.pem");
        assert!(matches!(read_key(&path), Err(KeyError::Missing { .. })));
        let key = SecretKey::from_seed([5; 32]);
        fs::write(&path, key.to_pem()).expect("the directory is ours");
        for (mode, is_read) in [(0o600, true), (0o400, true), (0o640, false), (0o602, false)] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("it is ours");
            match read_key(&path) {
                Ok(read) => assert!(is_read && read.public() == key.public(), "{mode:o}"),
                Err(KeyError::Wide { mode: found, .. }) => assert!(!is_read && found == mode),
                Err(error) => panic!("{mode:o}: {error}"),
            }
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("it is ours");
        let mut garbled = key.to_pem().into_bytes();
        garbled[40..44].copy_from_slice(b"\xff\0\x81\xfe");
        fs::write(&path, garbled).expect("it is ours");
        assert!(matches!(read_key(&path), Err(KeyError::Format { error: PemError::Damaged, .. })));
        for text in [b"nonsense".as_slice(), b"\xff\xfe", b""] {
            fs::write(&path, text).expect("it is ours");
            assert!(matches!(read_key(&path), Err(KeyError::Format { .. })));
        }
    }
}

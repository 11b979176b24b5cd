//! A second copy of the node's key, with a checksum.
//!
//! A key file with a flipped bit still reads as a key, so only a copy can reveal the damage. The
//! copy lies beside the sign state, because the packaged node may write to that directory, and no
//! other service may read it.
//!
//! The copy must not undo what an owner has done. A key that was deleted or replaced may run on
//! another board by now. So the file counts as damaged only if it is still the same file, and holds
//! either no key or nearly the same one.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hypernode_core::types::key::SecretKey;

use super::file_io::{default_unless_shortage, read_small, read_with_metadata};
use super::mount::device_of;
use super::small_file::SecondCopy;
use super::{directory, stored_text};
use crate::settings::Settings;

/// The file's name in the directory of the sign state.
pub const FILE: &str = "key.copy";
/// Holds the damaged bytes of a key file after its repair.
const REMAINS_FILE: &str = "key.replaced";
/// Two keys that were made separately differ in nearly all of their 43 characters.
const FLIPPED_CHARACTERS_MAX: usize = 8;

/// A node's key file, and its copy.
#[derive(Debug, Clone)]
pub struct KeyFiles {
    key: PathBuf,
    sign_dir: PathBuf,
}

/// How the key file compares with a key that is known to be right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyFileState {
    Intact,
    /// It is intact, but other users have access to it.
    Exposed,
    Damaged,
    /// It is missing, unreadable, or has been replaced.
    Gone,
}

impl KeyFiles {
    pub fn new(key: &Path, sign_dir: &Path) -> KeyFiles {
        KeyFiles { key: key.to_owned(), sign_dir: sign_dir.to_owned() }
    }

    pub(crate) fn of(settings: &Settings) -> KeyFiles {
        KeyFiles::new(&settings.key, &settings.sign_dir)
    }

    /// The key in the key file. Unlike `read_key`, this does not check the file's permissions.
    pub fn read_original(&self) -> Option<SecretKey> {
        parse(read_small(&self.key).ok()?)
    }

    /// The key in the copy, and how the key file compares with it. `None` without an intact copy.
    /// Only a shortage is an error.
    pub fn read_copy(&self) -> io::Result<Option<(SecretKey, KeyFileState)>> {
        let (text, is_same_file) = match self.second_copy()? {
            SecondCopy::Valid { text, .. } => (text, true),
            SecondCopy::Void { text } => (text, false),
            SecondCopy::Damaged | SecondCopy::Missing => return Ok(None),
        };
        let Some(key) = parse(text) else { return Ok(None) };
        let state = match self.compare(&key)? {
            KeyFileState::Damaged if !is_same_file => KeyFileState::Gone,
            state => state,
        };
        Ok(Some((key, state)))
    }

    /// Updates the copy from `key`, with which the node runs, and repairs the key file if it is
    /// damaged. Returns true if it has rewritten the key file.
    pub(crate) fn maintain(&self, key: &SecretKey) -> io::Result<bool> {
        let copied = self.read_copy()?.filter(|(copy, _)| copy.public() == key.public());
        let has_copy = copied.is_some();
        let state = match copied {
            Some((_, state)) => state,
            None => self.compare(key)?,
        };
        let is_intact = matches!(state, KeyFileState::Intact | KeyFileState::Exposed);
        if !has_copy || (is_intact && !self.second_copy()?.is_up_to_date(key.to_pem().as_bytes())) {
            self.write_copy(key, state)?;
        }
        if state != KeyFileState::Damaged {
            return Ok(false);
        }

        let path = fs::canonicalize(&self.key)?;
        let damaged = read_small(&self.key).unwrap_or_default();
        directory::replace(&path, |file| file.write_all(key.to_pem().as_bytes()))?;
        self.write_copy(key, KeyFileState::Intact)?;
        directory::replace(&self.sign_dir.join(REMAINS_FILE), |file| file.write_all(&damaged))?;
        Ok(true)
    }

    pub(crate) fn compare(&self, key: &SecretKey) -> io::Result<KeyFileState> {
        let Some((bytes, metadata)) = default_unless_shortage(read_with_metadata(&self.key))?
        else {
            return Ok(KeyFileState::Gone);
        };
        let Some(found) = parse(bytes) else { return Ok(KeyFileState::Damaged) };
        let flipped =
            found.to_pem().bytes().zip(key.to_pem().bytes()).filter(|(a, b)| a != b).count();
        Ok(match flipped {
            0 if metadata.mode() & 0o077 == 0 => KeyFileState::Intact,
            0 => KeyFileState::Exposed,
            1..=FLIPPED_CHARACTERS_MAX => KeyFileState::Damaged,
            _ => KeyFileState::Gone,
        })
    }

    /// Whether the key is on the disk of the sign state. A key that its owner keeps on another
    /// disk, such as a stick, must not be copied from there.
    pub fn may_be_copied(&self) -> bool {
        device_of(&self.key) == device_of(&self.sign_dir)
    }

    fn second_copy(&self) -> io::Result<SecondCopy> {
        SecondCopy::read(&self.sign_dir.join(FILE), fs::metadata(&self.key).ok().as_ref())
    }

    fn write_copy(&self, key: &SecretKey, state: KeyFileState) -> io::Result<()> {
        // A copy that names the directory as its original belongs to no key file.
        let original = if state == KeyFileState::Gone { &self.sign_dir } else { &self.key };
        let text = key.to_pem();
        SecondCopy::write(
            &self.sign_dir.join(FILE),
            0o600,
            text.as_bytes(),
            &fs::metadata(original)?,
        )
    }
}

fn parse(bytes: Vec<u8>) -> Option<SecretKey> {
    SecretKey::from_pem(&stored_text::decode(&bytes)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_files(test: impl FnOnce(&KeyFiles, &SecretKey)) {
        let (dir, key) = (tempfile::tempdir().unwrap(), SecretKey::from_seed([5; 32]));
        let files = KeyFiles::new(&dir.path().join("key.pem"), dir.path());
        replace(&files, &key.to_pem());
        assert!(!files.maintain(&key).unwrap());
        test(&files, &key);
    }

    fn replace(files: &KeyFiles, text: &str) {
        directory::replace(&files.key, |it| it.write_all(text.as_bytes())).unwrap();
    }

    #[test]
    fn any_flipped_bit_is_mended_and_so_is_the_copy() {
        with_files(|files, key| {
            for bit in (0..key.to_pem().len() * 8).step_by(7) {
                let mut bytes = key.to_pem().into_bytes();
                bytes[bit / 8] ^= 1 << (bit % 8);
                fs::write(&files.key, bytes).unwrap();
                if bit % 2 == 0 {
                    fs::write(files.sign_dir.join(FILE), "").unwrap();
                }
                files.maintain(key).unwrap();
                let (copied, state) = files.read_copy().unwrap().unwrap();
                assert_eq!((copied.public(), state), (key.public(), KeyFileState::Intact), "{bit}");
            }
        });
    }

    #[test]
    fn key_that_was_deleted_or_replaced_does_not_come_back() {
        let changes: [fn(&KeyFiles); 3] = [
            |it| fs::remove_file(&it.key).unwrap(),
            |it| fs::write(&it.key, SecretKey::from_seed([6; 32]).to_pem()).unwrap(),
            |it| replace(it, "a key of another program"),
        ];
        for change in changes {
            with_files(|files, key| {
                change(files);
                assert!(!files.maintain(key).unwrap());
                assert_eq!(files.read_copy().unwrap().unwrap().1, KeyFileState::Gone);
            });
        }
    }
}

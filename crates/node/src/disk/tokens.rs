//! The tokens with which programs and browsers use the HTTP port. The file has their hashes only.
//!
//! The file has no second copy. A damaged one counts as empty, so no revoked token can come back.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::hex;
use serde::{Deserialize, Serialize};

use super::file_io::read_with_metadata;
use super::small_file::{self, SmallFile};
use super::{directory, json_file};
use crate::api_types::Token;
use crate::host::random;

/// The file's name in the data directory.
const FILE: &str = "tokens.json";
/// The most tokens, and the longest name of one.
const TOKENS_MAX: usize = 256;
const NAME_LENGTH_MAX: usize = 32;
/// What every token begins with, so that people and scanners for secrets know one.
const PREFIX: &str = "hnt_";
/// The random bytes of a token, which follow the prefix in hex.
const SECRET_BYTES: usize = 20;
/// The prefix of the names of the tokens that logins get. A number follows it.
const LOGIN_NAME_PREFIX: &str = "login-";
/// The prefix of the names of the tokens in the links of `hypernode page`. A number follows it.
pub const LINK_NAME_PREFIX: &str = "page-";
/// The most logins that work at once. A further one revokes the oldest.
const LOGINS_MAX: usize = 16;

/// The logins that could not be written to disk, with their data directories, the oldest first.
/// They work in this process until it ends. There are at most [`LOGINS_MAX`].
static UNSAVED_LOGINS: Mutex<Vec<(PathBuf, Stored)>> = Mutex::new(Vec::new());

/// The file of a node's tokens.
#[derive(Debug, Clone)]
pub struct TokenFile {
    dir: PathBuf,
    /// The bytes that `find` has read last, and their entries. Streams ask before each message.
    last_read: RefCell<Option<(Vec<u8>, Vec<Stored>)>>,
}

/// An entry of `tokens.json`: a token and the hash of its secret.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    token: Token,
    hash: Hash,
}

/// Why tokens cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    #[error("a token's name has 1 to {NAME_LENGTH_MAX} letters, digits and . - _")]
    BadName,
    #[error("this is neither a token nor the hash of one")]
    BadHash,
    /// The node has this token already, under the given name.
    #[error("this node has that token already, as {0}")]
    Duplicate(String),
    #[error("there is a token called {0} already")]
    Taken(String),
    #[error("there is no token called {0:?}")]
    Unknown(String),
    #[error("a node has at most {TOKENS_MAX} tokens")]
    TooMany,
    #[error("{path}: {1}", path = .0.display())]
    Io(PathBuf, io::Error),
}

impl TokenFile {
    /// The token file in a node's data directory.
    pub fn in_dir(data_dir: &Path) -> TokenFile {
        TokenFile { dir: data_dir.to_owned(), last_read: RefCell::default() }
    }

    /// The hash under which a secret is stored. Secrets are random, so a fast hash is enough.
    pub fn digest(secret: &str) -> Hash {
        hash("token", &[TokenFile::unquoted(secret).as_bytes()])
    }

    /// A token without the blanks and quotes that get around it when it is copied, or read from a
    /// file of variables.
    pub fn unquoted(secret: &str) -> &str {
        secret.trim_matches(|character: char| {
            character.is_whitespace() || "\"'“”„‘’".contains(character)
        })
    }

    /// All tokens, the oldest first.
    pub fn list(&self) -> Result<Vec<Token>, TokenError> {
        Ok(self.read()?.into_iter().map(|stored| stored.token).collect())
    }

    /// The hash of each token in hex, by the token's name.
    pub fn hashes(&self) -> Result<BTreeMap<String, String>, TokenError> {
        let all = self.read()?;
        Ok(all.into_iter().map(|stored| (stored.token.name, stored.hash.to_string())).collect())
    }

    /// The token with this digest. The file is read each time, so a revoked one stops working at
    /// once.
    pub fn find(&self, digest: Hash) -> Result<Option<Token>, TokenError> {
        if let Some(login) = self.find_unsaved_login(digest) {
            return Ok(Some(login));
        }
        let read =
            read_with_metadata(&self.dir.join(FILE)).map_err(|error| self.io_error(error))?;
        let Some((bytes, _)) = read else { return Ok(None) };
        let all = match self.last_read.take() {
            Some((known, all)) if known == bytes => all,
            _ if small_file::has_wrong_checksum(&bytes) => Vec::new(),
            _ => json_file::parse(&bytes).unwrap_or_default(),
        };
        let found =
            all.iter().find(|stored| stored.hash == digest).map(|stored| stored.token.clone());
        self.last_read.replace(Some((bytes, all)));
        Ok(found)
    }

    /// Whether the token with this digest is that of a link of `hypernode page`.
    pub(crate) fn is_link(&self, digest: Hash) -> Result<bool, TokenError> {
        let found = self.find(digest)?.map(|token| Stored { token, hash: digest });
        Ok(found.is_some_and(|stored| stored.number_after(LINK_NAME_PREFIX).is_some()))
    }

    /// Makes a token, and returns its secret.
    pub fn add(&self, token: Token) -> Result<String, TokenError> {
        self.change(|all| self.push(all, token))
    }

    /// Adds a token that another member has made. `given` is its hash, or else its secret.
    pub fn accept(&self, token: Token, given: &str) -> Result<(), TokenError> {
        let given = TokenFile::unquoted(given).to_ascii_lowercase();
        let hash = if is_secret(&given) {
            TokenFile::digest(&given)
        } else {
            given.parse().map_err(|_| TokenError::BadHash)?
        };

        // Giving the same token again is no error, even if its time of creation differs.
        if let Some(known) = self.find(hash)?
            && (Token { created: token.created, ..known }) == token
        {
            return Ok(());
        }
        self.change(|all| Stored { token, hash }.add_to(all))
    }

    /// Makes a token that may write for somebody who knows the password, and returns its secret.
    /// This works on a read-only disk too, whose owner must log in to get a backup.
    pub fn add_login(&self, created: Timestamp) -> Result<String, TokenError> {
        match self.add_saved_login(created) {
            Err(TokenError::Io(_, error)) if error.kind() != ErrorKind::WouldBlock => {
                log::warn!("a login cannot be saved, and ends with this process: {error}");
                self.add_unsaved_login(created)
            }
            result => result,
        }
    }

    /// Makes the token of the link that `hypernode setup` prints, and returns its secret. The link
    /// of an earlier start ends.
    pub fn replace_setup_link(&self, created: Timestamp) -> Result<String, TokenError> {
        let name = format!("{LINK_NAME_PREFIX}0");
        self.change(|all| {
            all.retain(|stored| stored.token.name != name);
            self.push(all, Token { name, write: true, write_data: false, created })
        })
    }

    /// Deletes the tokens of all logins and links.
    pub(crate) fn revoke_logins(&self) -> Result<(), TokenError> {
        self.revoke_if(|stored| {
            stored.login_number().is_some() || stored.number_after(LINK_NAME_PREFIX).is_some()
        })?;
        unsaved_logins().retain(|(dir, _)| *dir != self.dir);
        Ok(())
    }

    /// Deletes the token with this digest, if there is one.
    pub(crate) fn revoke_digest(&self, digest: Hash) -> Result<(), TokenError> {
        if self.find_unsaved_login(digest).is_some() {
            unsaved_logins().retain(|(_, login)| login.hash != digest);
            return Ok(());
        }
        self.revoke_if(|stored| stored.hash == digest)
    }

    /// Deletes the token with this name, and returns it.
    pub fn revoke(&self, name: &str) -> Result<Token, TokenError> {
        self.change(|all| {
            let at = all.iter().position(|stored| stored.token.name.eq_ignore_ascii_case(name));
            let at = at.ok_or_else(|| TokenError::Unknown(name.to_owned()))?;
            Ok(all.remove(at).token)
        })
    }

    fn add_saved_login(&self, created: Timestamp) -> Result<String, TokenError> {
        self.change(|all| {
            let numbers: Vec<u32> = all.iter().filter_map(Stored::login_number).collect();
            if numbers.len() >= LOGINS_MAX {
                all.retain(|stored| stored.login_number() != Some(numbers[0]));
            }
            let number = numbers.iter().max().map_or(1, |highest| u64::from(*highest) + 1);
            let name = format!("{LOGIN_NAME_PREFIX}{number}");
            self.push(all, Token { name, write: true, write_data: false, created })
        })
    }

    fn add_unsaved_login(&self, created: Timestamp) -> Result<String, TokenError> {
        let name = format!("{LOGIN_NAME_PREFIX}0");
        let mut made = Vec::new();
        let secret =
            self.push(&mut made, Token { name, write: true, write_data: false, created })?;

        let mut all = unsaved_logins();
        if all.len() >= LOGINS_MAX {
            all.remove(0);
        }
        if let Some(login) = made.pop() {
            all.push((self.dir.clone(), login));
        }
        Ok(secret)
    }

    fn find_unsaved_login(&self, digest: Hash) -> Option<Token> {
        let all = unsaved_logins();
        let (_, login) =
            all.iter().find(|(dir, login)| *dir == self.dir && login.hash == digest)?;
        Some(login.token.clone())
    }

    fn revoke_if(&self, is_revoked: impl Fn(&Stored) -> bool) -> Result<(), TokenError> {
        self.change(|all| {
            all.retain(|stored| !is_revoked(stored));
            Ok(())
        })
    }

    /// Draws a secret for `token`, adds the token to `all`, and returns the secret.
    fn push(&self, all: &mut Vec<Stored>, token: Token) -> Result<String, TokenError> {
        let bytes = random::bytes::<SECRET_BYTES>()
            .map_err(|error| self.io_error(io::Error::other(error.to_string())))?;
        let secret = format!("{PREFIX}{}", hex::encode(&bytes));
        Stored { token, hash: TokenFile::digest(&secret) }.add_to(all)?;
        Ok(secret)
    }

    fn read(&self) -> Result<Vec<Stored>, TokenError> {
        let all =
            SmallFile::at(&self.dir.join(FILE)).without_copy().read_or_default(json_file::parse);
        all.map_err(|error| self.io_error(error))
    }

    fn change<T>(
        &self,
        edit: impl FnOnce(&mut Vec<Stored>) -> Result<T, TokenError>,
    ) -> Result<T, TokenError> {
        let _lock = self.lock_directory().map_err(|error| self.io_error(error))?;
        let mut all = self.read()?;
        let result = edit(&mut all)?;
        json_file::write_even_if_full(SmallFile::at(&self.dir.join(FILE)).without_copy(), &all)
            .map_err(|error| self.io_error(error))?;
        Ok(result)
    }

    /// Locks out concurrent edits. It does not wait for the lock, since that would block the node.
    fn lock_directory(&self) -> io::Result<File> {
        directory::make(&self.dir)?;
        let dir = File::open(&self.dir)?;
        dir.try_lock()?;
        Ok(dir)
    }

    fn io_error(&self, error: io::Error) -> TokenError {
        TokenError::Io(self.dir.join(FILE), error)
    }
}

impl Stored {
    fn add_to(self, all: &mut Vec<Stored>) -> Result<(), TokenError> {
        let name = &self.token.name;
        let is_plain =
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
        if !(1..=NAME_LENGTH_MAX).contains(&name.len()) || !is_plain {
            return Err(TokenError::BadName);
        }
        // A token with two names would still work after one of them is revoked.
        if let Some(same) = all.iter().find(|stored| stored.hash == self.hash) {
            return Err(TokenError::Duplicate(same.token.name.clone()));
        }
        if all.iter().any(|stored| stored.token.name.eq_ignore_ascii_case(name)) {
            return Err(TokenError::Taken(self.token.name));
        }
        if all.len() >= TOKENS_MAX {
            return Err(TokenError::TooMany);
        }
        all.push(self);
        Ok(())
    }

    fn login_number(&self) -> Option<u32> {
        self.number_after(LOGIN_NAME_PREFIX)
    }

    fn number_after(&self, prefix: &str) -> Option<u32> {
        self.token.name.strip_prefix(prefix)?.parse().ok()
    }
}

impl TokenError {
    /// The error's code in JSON output.
    pub fn code(&self) -> &'static str {
        match self {
            TokenError::BadName => "bad_name",
            TokenError::BadHash => "bad_hash",
            TokenError::Duplicate(_) => "exists",
            TokenError::Taken(_) => "name_taken",
            TokenError::Unknown(_) => "no_token",
            TokenError::TooMany => "too_many",
            TokenError::Io(..) => "storage_failed",
        }
    }

    /// Advice on how to fix this error.
    pub fn advice(&self) -> &'static str {
        match self {
            TokenError::BadName => "choose a name such as phone or backup-script",
            TokenError::BadHash => "copy the whole command that `hypernode token new` has printed",
            TokenError::Duplicate(_) => "to change its name or what it may do, revoke it first",
            TokenError::Taken(_) => "choose another name, or revoke that token first",
            TokenError::Unknown(_) => "`hypernode token list` shows the names",
            TokenError::TooMany => "revoke one: `hypernode token list` shows them",
            TokenError::Io(_, error) if error.kind() == ErrorKind::WouldBlock => "try again",
            TokenError::Io(_, error) if error.kind() == ErrorKind::StorageFull => {
                "make room on this disk; until then, stopping the node shuts out all tokens"
            }
            TokenError::Io(_, error) if error.kind() == ErrorKind::ReadOnlyFilesystem => {
                "repair this disk; until then, stopping the node shuts out all tokens"
            }
            TokenError::Io(..) => "the node's user must be able to write it",
        }
    }
}

/// Whether a text has the form of a token's secret.
fn is_secret(text: &str) -> bool {
    let Some(digits) = text.strip_prefix(PREFIX) else { return false };
    digits.len() == 2 * SECRET_BYTES && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn unsaved_logins() -> MutexGuard<'static, Vec<(PathBuf, Stored)>> {
    UNSAVED_LOGINS.lock().unwrap_or_else(PoisonError::into_inner)
}

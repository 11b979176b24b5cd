//! The backup file: what it holds, and how a password protects it (`docs/protocol/backup-file.md`).
//!
//! [`Backup`] lists everything that the file holds. The node and the rescue page both fill in each
//! field, and `restore_file::unpack` reads each field for all ways of restoring. None of them uses
//! `..`, so a new field does not compile until all three handle it.

use argon2::Params;
use chacha20poly1305::{AeadInOut, ChaCha20Poly1305, KeyInit, Nonce};
use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_core::types::hash::hash;
use hypernode_core::types::hex;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_rewards::book::PayoutBook;
use serde::{Deserialize, Serialize};

use crate::host::key_derivation::{derive_key, form_to_store, unicode_forms};
use crate::settings::saved::SavedSettings;

const INTRODUCTION: &str = "To restore this, open the page of a new board and choose \"Restore\".";
const BEGIN: &str = "BEGIN-HYPERNODE-BACKUP-";
const FORMAT: &str = "1";
const END: &str = "END-HYPERNODE-BACKUP";
const BYTES_PER_LINE: usize = 32;
/// The costs of Argon2id, which are part of the format. Boards have little memory to spare, so the
/// passes make up for it.
const MEMORY_KIB: u32 = 7 * 1024;
const PASSES: u32 = 32;

/// Random bytes that are used for one encryption only.
pub(crate) type Salt = [u8; 16];

/// All that a new board needs to take the place of an old one. It has no chain and no sign state,
/// since both would be out of date.
#[derive(Default, Serialize, Deserialize)]
pub struct Backup {
    pub made_at: Timestamp,
    /// The text of the network file.
    pub network: String,
    /// The index of the newest round seal.
    pub seal: SealIndex,
    pub name: Option<String>,
    /// The names of the other members. Empty on a public network.
    pub others: Vec<String>,
    pub peers: Vec<HostPort>,
    /// The port on which the node listened.
    pub port: u16,
    /// The node's secret key as PEM.
    pub key: String,
    /// It has the same password as the file.
    pub cold_key: Option<LockedColdKey>,
    pub settings: SavedSettings,
    pub monitors: Vec<CarriedMonitor>,
    /// The payouts so far. A newer payout does not make the backup out of date.
    #[serde(default)]
    pub payouts: Option<PayoutBook>,
    /// The address that the registration pays. It only tells the owner whose backup this is.
    #[serde(default)]
    pub registered_reward: Option<String>,
}

/// A monitor on its way to another board or network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CarriedMonitor {
    /// The text of the record that sets it.
    pub record: String,
    /// Its headers and ping secret, in a form that only the monitors know.
    pub secrets: serde_json::Value,
}

/// A cold key that is encrypted by itself, so that a board can keep it for the next backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockedColdKey {
    pub public_key: PublicKey,
    /// The encrypted seed in hex.
    locked: String,
}

/// Why a backup cannot be opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupError {
    /// The text is no backup at all.
    Foreign,
    Newer,
    Damaged,
    WrongPassword,
}

/// Whether a text is a backup file, or a part of one.
pub fn is_backup(text: &str) -> bool {
    text.contains(BEGIN)
}

impl Backup {
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("it is plain data")
    }

    pub fn from_json(bytes: &[u8]) -> Option<Backup> {
        serde_json::from_slice(bytes).ok()
    }

    /// The text of the file.
    pub fn encrypt(&self, password: &str, salt: Salt) -> String {
        let bytes = encrypt(self.to_json().into_bytes(), password, salt);
        let lines: Vec<String> = bytes.chunks(BYTES_PER_LINE).map(hex::encode).collect();
        format!("{INTRODUCTION}\n{BEGIN}{FORMAT}\n{}\n{END}\n", lines.join("\n"))
    }

    /// Opens a file, which a mail or a note may have wrapped, quoted or put into other text.
    pub fn decrypt(text: &str, password: &str) -> Result<Backup, BackupError> {
        let Some((_, rest)) = text.split_once(BEGIN) else {
            let is_ours = text.contains(END) || text.contains(INTRODUCTION);
            return Err(if is_ours { BackupError::Damaged } else { BackupError::Foreign });
        };
        let (inner, _) = rest.split_once(END).ok_or(BackupError::Damaged)?;
        let (format, body) = inner.split_once(char::is_whitespace).ok_or(BackupError::Damaged)?;
        if format != FORMAT {
            let is_number = format.parse::<u8>().is_ok();
            return Err(if is_number { BackupError::Newer } else { BackupError::Damaged });
        }
        let digits: String = body.chars().filter(char::is_ascii_alphanumeric).collect();
        Backup::from_json(&decrypt(&digits, password)?).ok_or(BackupError::Newer)
    }
}

impl LockedColdKey {
    pub(crate) fn new(seed: [u8; 32], password: &str, salt: Salt) -> LockedColdKey {
        let locked = hex::encode(&encrypt(seed.to_vec(), password, salt));
        LockedColdKey { public_key: SecretKey::from_seed(seed).public(), locked }
    }

    /// The seed of the key.
    pub fn unlock(&self, password: &str) -> Result<[u8; 32], BackupError> {
        decrypt(&self.locked, password)?.try_into().map_err(|_| BackupError::Damaged)
    }
}

/// Each salt gives another key, so the nonce can be constant.
fn cipher(password: &str, salt: &Salt) -> ChaCha20Poly1305 {
    let costs = Params::new(MEMORY_KIB, PASSES, 1, None).expect("the costs are valid");
    let key = derive_key(password, salt, costs).expect("the salt is long enough");
    ChaCha20Poly1305::new(&key.into())
}

/// Returns `salt ‖ ciphertext ‖ tag ‖ checksum`. The checksum needs no password, and so tells a
/// damaged file from a wrong password.
fn encrypt(mut bytes: Vec<u8>, password: &str, salt: Salt) -> Vec<u8> {
    let cipher = cipher(&form_to_store(password), &salt);
    let tag = cipher.encrypt_inout_detached(&Nonce::default(), &[], bytes.as_mut_slice().into());
    let mut all = [&salt[..], &bytes, &tag.expect("it is far below 256 GiB")].concat();
    all.extend(hash("backup", &[&all]).0);
    all
}

fn decrypt(digits: &str, password: &str) -> Result<Vec<u8>, BackupError> {
    let all = hex::decode(digits).map_err(|_| BackupError::Damaged)?;
    let (checked, checksum) = all.split_last_chunk().ok_or(BackupError::Damaged)?;
    if hash("backup", &[checked]).0 != *checksum {
        return Err(BackupError::Damaged);
    }
    let (salt, rest) = checked.split_first_chunk().ok_or(BackupError::Damaged)?;
    let (encrypted, tag) = rest.split_last_chunk::<16>().ok_or(BackupError::Damaged)?;

    for form in unicode_forms(password) {
        let cipher = cipher(&form, salt);
        let mut bytes = encrypted.to_vec();
        let buffer = bytes.as_mut_slice().into();
        if cipher.decrypt_inout_detached(&Nonce::default(), &[], buffer, tag.into()).is_ok() {
            return Ok(bytes);
        }
    }
    Err(BackupError::WrongPassword)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> String {
        Backup { key: "the key".to_owned(), ..Backup::default() }.encrypt("right", [7; 16])
    }

    #[test]
    fn file_that_a_mail_has_quoted_is_opened() {
        let mailed = format!("Dear Ben,\r\n{}Anna", file().replace('\n', " \r\n> "));
        assert_eq!(Backup::decrypt(&mailed, "right").unwrap().key, "the key");
    }

    #[test]
    fn password_opens_the_file_in_any_unicode_form() {
        let [composed, decomposed, mixed] = ["ää", "a\u{308}a\u{308}", "äa\u{308}"];
        for (locked, typed) in [(decomposed, composed), (mixed, decomposed)] {
            assert!(Backup::decrypt(&Backup::default().encrypt(locked, [7; 16]), typed).is_ok());
        }
    }

    #[test]
    fn each_kind_of_bad_file_has_its_own_error() {
        let file = file();
        for (text, error) in [
            (file.as_str(), BackupError::WrongPassword),
            (&file.replacen("0707", "0708", 1), BackupError::Damaged),
            (&file[..file.len() / 2], BackupError::Damaged),
            (&file[file.len() / 2..], BackupError::Damaged),
            (&file.replace("BACKUP-1", "BACKUP-2"), BackupError::Newer),
            ("", BackupError::Foreign),
        ] {
            assert_eq!(Backup::decrypt(text, "wrong").err(), Some(error), "{text}");
        }
    }
}

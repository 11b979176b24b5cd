//! Opens the backup file that the owner has chosen on the setup page, and turns it into a wish. The
//! password goes no further than this.

use hypernode_core::types::network::{ClockSource, Network, Source};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::services::first_boot::wish::Wish;
use crate::shell::disk::backup_file::{Backup, BackupError};
use crate::shell::disk::cold_key_file;
use crate::shell::http::api::ApiError;

/// The body of `POST /setup/restore`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RestoreOrder {
    file: String,
    password: String,
    /// `same_key`, `cold_key` or `new_network`. Without it, the file is only described.
    way: Option<String>,
    peer: Option<String>,
    #[serde(default)]
    local_clock: bool,
}

impl RestoreOrder {
    /// What the page shows of the file, and the wish if a way is chosen. This takes seconds.
    pub(crate) fn open(self) -> Result<(Value, Option<Wish>), ApiError> {
        let backup = Backup::decrypt(&self.file, &self.password).map_err(refuse)?;
        let network = Network::parse(&backup.network).map_err(|_| refuse(BackupError::Newer))?;

        let is_public = network.source == Source::Ledger;
        let summary = json!({
            "network": network.name,
            "is_public": is_public,
            "name": backup.name,
            "made_at": backup.made_at,
            "others": backup.others,
            "monitors": backup.monitors.len(),
            "has_cold_key": backup.cold_key.is_some(),
        });

        let mut wish = Wish { backup: Some(backup.to_json()), peer: self.peer, ..Wish::default() };
        match (self.way.as_deref(), &backup.cold_key) {
            (None, _) => return Ok((summary, None)),
            (Some("same_key"), _) => {}
            (Some("cold_key"), Some(locked)) => {
                let seed = locked.unlock(&self.password).map_err(refuse)?;
                wish.cold_key = Some(cold_key_file::text(seed, &network, &backup.peers));
            }
            (Some("new_network"), _) if !is_public => {
                wish.local_clock =
                    self.local_clock || network.constants.clock == ClockSource::Local;
                (wish.network, wish.name) = (Some(network.name), backup.name);
            }
            _ => {
                return Err(ApiError::bad_request(
                    "bad_wish",
                    "this backup cannot be restored in that way",
                ));
            }
        }
        Ok((summary, Some(wish)))
    }
}

/// Explains why a backup file cannot be opened.
pub(crate) fn refuse(error: BackupError) -> ApiError {
    let (code, message, action) = match error {
        BackupError::Foreign => (
            "no_backup",
            "this is not a backup file of hypernode",
            "choose the file whose name ends in .hnbackup",
        ),
        BackupError::Newer => (
            "newer_backup",
            "a newer version of hypernode has made this backup",
            "install the newest version, and try again",
        ),
        BackupError::Damaged => (
            "damaged_backup",
            "this backup file is damaged or incomplete",
            "choose another copy of it, or an older backup",
        ),
        BackupError::WrongPassword => (
            "wrong_backup_password",
            "the file is intact, but this is not its password",
            "type the password that the old board's page had when you made the backup",
        ),
    };
    ApiError::bad_request(code, message).with_advice(action)
}

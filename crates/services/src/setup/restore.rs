//! Opens the backup file that the owner has chosen on the setup page, and turns it into a setup
//! request. The password goes no further than this.

use std::fmt;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::{ClockSource, Network, Source};
use hypernode_core::types::pow::Coin;
use hypernode_core::types::text::plain;
use hypernode_node::disk::backup_file::{Backup, BackupError};
use hypernode_node::disk::cold_key_file;
use hypernode_node::http::api::ApiError;
use hypernode_node::settings::SettingKey;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::first_boot::setup_request::SetupRequest;

/// The body of `POST /setup/restore`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RestoreRequest {
    file: String,
    pub password: String,
    /// `same_key`, `cold_key` or `new_network`. Without it, the file is only described.
    way: Option<String>,
    peer: Option<String>,
    #[serde(default)]
    local_clock: bool,
}

/// Whose backup a file is (`hypernode.setup_backup/1`).
#[derive(Serialize)]
pub struct BackupSummary {
    network: String,
    is_public: bool,
    /// The name among the members.
    name: Option<String>,
    /// The name that the owner has given to the board.
    board_name: Option<String>,
    /// The node's address.
    address: Option<String>,
    /// Where its rewards go. Null among friends, or if the board did not know.
    reward: Option<String>,
    made_at: Timestamp,
    others: Vec<String>,
    monitors: usize,
    has_cold_key: bool,
}

impl BackupSummary {
    pub(crate) fn new(backup: &Backup, network: &Network) -> BackupSummary {
        let is_public = network.source == Source::Ledger;
        let board_name = backup.settings.others.get(SettingKey::BoardName.name());
        let key = SecretKey::from_pem(&backup.key).ok();

        // Without a reward address the owner is paid, unless that is an output of the coin.
        let given = &backup.settings.registration;
        let owner = if Coin::of(network).is_none() { given.owner.as_ref() } else { None };
        let reward = backup.registered_reward.as_ref().or(given.reward.as_ref()).or(owner);

        BackupSummary {
            network: network.name.clone(),
            is_public,
            name: backup.name.clone(),
            board_name: board_name.and_then(Value::as_str).map(str::to_owned),
            address: key.map(|key| network.address_of(&key.public()).to_string()),
            reward: if is_public { reward.cloned() } else { None },
            made_at: backup.made_at,
            others: backup.others.clone(),
            monitors: backup.monitors.len(),
            has_cold_key: backup.cold_key.is_some(),
        }
    }
}

/// Names the board within a sentence.
impl fmt::Display for BackupSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.board_name.as_ref().or(self.name.as_ref()).or(self.address.as_ref());
        write!(f, "{} in {}", plain(name.map_or("a board", String::as_str)), self.network)?;
        if let Some(reward) = &self.reward {
            write!(f, ", whose rewards go to {}", plain(reward))?;
        }
        Ok(())
    }
}

impl RestoreRequest {
    /// What the page shows of the file, and the setup request if a way is chosen. This takes
    /// seconds.
    pub(crate) fn open(self) -> Result<(BackupSummary, Option<SetupRequest>), ApiError> {
        let backup = Backup::decrypt(&self.file, &self.password).map_err(refuse)?;
        let network = Network::parse(&backup.network).map_err(|_| refuse(BackupError::Newer))?;

        let summary = BackupSummary::new(&backup, &network);

        let mut setup_request = SetupRequest {
            backup: Some(backup.to_json()),
            peer: self.peer,
            ..SetupRequest::default()
        };
        match (self.way.as_deref(), &backup.cold_key) {
            (None, _) => return Ok((summary, None)),
            (Some("same_key"), _) => {}
            (Some("cold_key"), Some(locked)) => {
                let seed = locked.unlock(&self.password).map_err(refuse)?;
                setup_request.cold_key = Some(cold_key_file::text(seed, &network, &backup.peers));
            }
            (Some("new_network"), _) if !summary.is_public => {
                setup_request.local_clock =
                    self.local_clock || network.constants.clock == ClockSource::Local;
                setup_request.network = Some(network.name);
                setup_request.name = backup.name;
            }
            _ => {
                return Err(ApiError::bad_request(
                    "bad_wish",
                    "this backup cannot be restored in that way",
                ));
            }
        }
        Ok((summary, Some(setup_request)))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_names_the_board_and_the_address_that_gets_its_rewards() {
        let (network, key) = (Network::main(), SecretKey::from_seed([5; 32]));
        let mut backup = Backup { key: key.to_pem(), ..Backup::default() };
        let describe = |backup: &Backup| BackupSummary::new(backup, &network).to_string();
        assert_eq!(describe(&backup), format!("{} in main", network.address_of(&key.public())));

        backup.settings.others.insert("board_name".to_owned(), "Attic".into());
        backup.settings.registration.owner = Some("owner".to_owned());
        assert_eq!(describe(&backup), "Attic in main, whose rewards go to owner");
        backup.settings.registration.reward = Some("given".to_owned());
        assert!(describe(&backup).ends_with("given"));
        backup.registered_reward = Some("registered".to_owned());
        assert!(describe(&backup).ends_with("registered"));
    }
}

//! What a node keeps in its data directory about backups: the last one that it has made, and what
//! is left to do of the one that it comes from.

use std::io;
use std::path::Path;

use hypernode_core::contract::event::step::RestoredKey;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::{Hash, hash};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::backup_file::{Backup, CarriedMonitor, LockedColdKey};
use super::json_file;
use super::small_file::SmallFile;
use crate::settings::saved::SavedSettings;

const RESTORE_FILE: &str = "restore.json";
const BACKUP_FILE: &str = "backup.json";
/// The parts of a backup that can go out of date, in the order of [`LastBackup::digests`].
const PARTS: [&str; 5] = ["monitors", "settings", "members", "network", "keys"];

/// What is left to do of a restore. The file exists only while there is something.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PendingRestore {
    /// The node adds those of these monitors that its chain has never had.
    pub monitors: Vec<CarriedMonitor>,
    /// Set while a restored key may not sign.
    pub wait: Option<RestoredKey>,
    /// Whether a cold key has asked the members to admit this node.
    #[serde(default)]
    pub is_by_cold_key: bool,
    /// Whether the key waits only because its sign state was lost, and the chain is still there.
    /// The command `sign-state wait` ends such a wait.
    #[serde(default)]
    pub has_kept_chain: bool,
}

/// What a node remembers of its last backup.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastBackup {
    pub made_at: Option<Timestamp>,
    digests: Vec<Hash>,
    pub cold_key: Option<LockedColdKey>,
}

impl PendingRestore {
    pub(crate) fn read(data_dir: &Path) -> io::Result<PendingRestore> {
        json_file::read_or_restore(&data_dir.join(RESTORE_FILE))
    }

    pub(crate) fn write(&self, data_dir: &Path) -> io::Result<()> {
        write_or_delete(&data_dir.join(RESTORE_FILE), self)
    }
}

impl LastBackup {
    pub(crate) fn of(backup: &Backup) -> LastBackup {
        let Backup { monitors, settings, others, network, key, cold_key, .. } = backup;
        // A setting that an update adds must not make the backup look old. The mailbox's
        // members only follow the list of members, and a change that is under way passes.
        let (mut chosen, defaults) = (json!(settings), json!(SavedSettings::default()));
        if let Some(all) = chosen.as_object_mut() {
            all.retain(|key, value| defaults[key] != *value);
            all.remove("mailbox_members");
            all.remove("change");
        }
        let keys = json!([key, cold_key.as_ref().map(|it| it.public_key)]);
        let parts = [json!(monitors), chosen, json!(others), json!(network), keys];
        let digest = |part: &Value| hash("backup part", &[part.to_string().as_bytes()]);
        let digests = parts.iter().map(digest).collect();
        LastBackup { made_at: Some(backup.made_at), digests, cold_key: cold_key.clone() }
    }

    /// The parts in which a backup of today would differ from this one.
    pub(crate) fn outdated_parts(&self, today: &Backup) -> Vec<&'static str> {
        let pairs = self.digests.iter().zip(LastBackup::of(today).digests);
        pairs.zip(PARTS).filter(|((old, new), _)| *old != new).map(|(_, part)| part).collect()
    }

    /// A lost file counts as none, so that the owner can make a new backup.
    pub(crate) fn read(data_dir: &Path) -> io::Result<LastBackup> {
        json_file::read(&data_dir.join(BACKUP_FILE))
    }

    pub(crate) fn write(&self, data_dir: &Path) -> io::Result<()> {
        write_or_delete(&data_dir.join(BACKUP_FILE), self)
    }
}

fn write_or_delete<T: Serialize + Default + PartialEq>(path: &Path, value: &T) -> io::Result<()> {
    match *value == T::default() {
        true => SmallFile::at(path).delete(),
        false => json_file::write(path, value),
    }
}

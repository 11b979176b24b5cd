//! What a node keeps in its data directory about backups: the last one that it has made, and what
//! is left to do of the one that it comes from.

use std::io;
use std::path::Path;

use hypernode_core::contract::event::RestoredKey;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_rewards::book::PayoutBook;
use serde::{Deserialize, Serialize};
use serde_json::json;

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
pub struct PendingRestore {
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
pub struct LastBackup {
    pub made_at: Option<Timestamp>,
    digests: Vec<Hash>,
    pub cold_key: Option<LockedColdKey>,
    /// Whether the node comes from this backup, and its page had another password by then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_password: bool,
}

/// How a new node takes the place of an old one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreMethod {
    WithSameKey,
    ByColdKey,
}

/// What a new node finds in its data directory, apart from its settings.
#[derive(Default)]
pub struct Unpacked {
    pub pending: PendingRestore,
    pub last: LastBackup,
    pub payouts: Option<PayoutBook>,
}

/// Takes a backup apart. `method` is `None` if the node begins a new network.
pub fn unpack(backup: Backup, method: Option<RestoreMethod>) -> Unpacked {
    let last = if method.is_some() { LastBackup::of(&backup) } else { LastBackup::default() };
    let Backup {
        seal,
        monitors,
        payouts,
        // `last` has these.
        made_at: _,
        cold_key: _,
        // `join --restore` makes the node from these fields. The setup request adds its own
        // settings to those of the backup.
        network: _,
        peers: _,
        port: _,
        key: _,
        settings: _,
        // These only tell the owner whose backup it is.
        name: _,
        others: _,
        registered_reward: _,
    } = backup;

    let wait = (method == Some(RestoreMethod::WithSameKey)).then(|| RestoredKey::new(seal, None));
    let pending = PendingRestore { monitors, wait, ..PendingRestore::default() };
    Unpacked { pending, last, payouts }
}

impl PendingRestore {
    pub fn read(data_dir: &Path) -> io::Result<PendingRestore> {
        json_file::read_or_restore(&data_dir.join(RESTORE_FILE))
    }

    pub fn write(&self, data_dir: &Path) -> io::Result<()> {
        write_or_delete(&data_dir.join(RESTORE_FILE), self)
    }
}

impl LastBackup {
    pub(crate) fn of(backup: &Backup) -> LastBackup {
        let Backup { monitors, settings, others, network, key, cold_key, .. } = backup;
        // A setting that an update adds must not make the backup look old, so defaults are left
        // out. So are `mailbox_members`, which only follows the list of members, and `change`,
        // which is temporary.
        let mut chosen = json!(settings);
        let defaults = json!(SavedSettings::default());
        if let Some(all) = chosen.as_object_mut() {
            all.retain(|key, value| defaults[key] != *value);
            all.remove("mailbox_members");
            all.remove("change");
        }

        let keys = json!([key, cold_key.as_ref().map(|locked| locked.public_key)]);
        let parts = [json!(monitors), chosen, json!(others), json!(network), keys];
        let digests =
            parts.iter().map(|part| hash("backup part", &[part.to_string().as_bytes()])).collect();
        LastBackup {
            made_at: Some(backup.made_at),
            digests,
            cold_key: cold_key.clone(),
            has_other_password: false,
        }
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

    pub fn write(&self, data_dir: &Path) -> io::Result<()> {
        write_or_delete(&data_dir.join(BACKUP_FILE), self)
    }
}

fn write_or_delete<T: Serialize + Default + PartialEq>(path: &Path, value: &T) -> io::Result<()> {
    if *value == T::default() {
        SmallFile::at(path).delete()
    } else {
        json_file::write(path, value)
    }
}

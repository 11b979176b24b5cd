//! What a node must still know after it has lost its database: whom it trusts, where its network
//! is, and that it has had a chain.
//!
//! The network file may be years old. Without the trust lists, a node that fetches the chain again
//! would obey restart keys that were revoked, and look for servers that have moved. The lists keep
//! their signatures and are verified at each use, so this file is trusted no more than a peer is.

use std::io;
use std::path::Path;

use hypernode_core::internal::trust::{SignedList, follow_lists};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use super::json_file;
use super::settings::SettingsFile;
use crate::settings::saved::SavedSettings;

/// The file's name in the data directory.
pub(crate) const FILE: &str = "way-back.json";

/// The contents of `way-back.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct WayBack {
    network: Hash,
    /// Sorted by number.
    pub lists: Vec<SignedList>,
    /// Hosts of members, the most recent first.
    pub hosts: Vec<HostPort>,
    /// Whether the node is the only member. `None` until it has had a seal.
    pub is_alone: Option<bool>,
    /// Where alerts go. If the settings are lost, the owner must still be told so.
    pub contact: Option<Contact>,
}

impl WayBack {
    /// Reads the file. It is empty if there is none, or only one of another network.
    pub(crate) fn read(data_dir: &Path, network: &Network) -> io::Result<WayBack> {
        let (found, network) =
            (json_file::read_or_restore::<WayBack>(&data_dir.join(FILE))?, network.id());
        Ok(if found.network == network { found } else { WayBack { network, ..WayBack::default() } })
    }

    pub(crate) fn write(&self, data_dir: &Path) -> io::Result<()> {
        json_file::replace(&data_dir.join(FILE), self)
    }

    /// Begins new settings with the contact, if damage has taken the old ones.
    pub(crate) fn restore_contact(&self, data_dir: &Path) {
        let file = SettingsFile::in_dir(data_dir);
        if self.contact.is_some() && file.read().is_ok() && file.is_lost() {
            let _ = file.write(&SavedSettings {
                contact: self.contact.clone(),
                ..SavedSettings::default()
            });
        }
    }

    pub(crate) fn has_had_chain(&self) -> bool {
        self.is_alone.is_some()
    }

    /// The network that is in force for a node with this network file. Whatever prints or saves a
    /// network without asking the core takes it from here.
    pub(crate) fn network_in_force(&self, file: Network) -> Network {
        follow_lists(file, &self.lists)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every field has a default, so a renamed one would be lost without an error.
    #[test]
    fn released_file_keeps_its_hosts_and_its_contact() {
        let network = include_str!("../../../tests/released/0.6.0/network.toml");
        let released = include_bytes!("../../../tests/released/0.6.0/node/data/way-back.json");
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), released).unwrap();

        let way_back = WayBack::read(dir.path(), &Network::parse(network).unwrap()).unwrap();

        let hosts = Vec::from_iter(way_back.hosts.iter().map(HostPort::to_string));
        assert_eq!(hosts, ["127.16.99.3:6969", "127.16.99.2:6969"]);
        assert_eq!(way_back.is_alone, Some(false));
        assert_eq!(serde_json::json!(way_back.contact), "mailto:owner@example.invalid");
    }
}

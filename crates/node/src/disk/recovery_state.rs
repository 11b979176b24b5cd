//! What a node must still know after it has lost its database: whom it trusts, which restarts
//! count, where its network is, and that it has had a chain.
//!
//! The network file may be years old. Without the trust lists, a node that fetches the chain again
//! would obey restart keys that were revoked. Without the restarts it could take a branch that the
//! network has left, and without the hosts it would look for servers that have moved.
//!
//! Lists and restarts keep their signatures and are verified at each use, so this file is trusted no
//! more than a peer is.

use std::io;
use std::path::Path;

use hypernode_core::coin::trust_lists::follow_lists;
use hypernode_core::contract::event::Input;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::message::restart::Restart;
use hypernode_core::types::network::Network;
use hypernode_core::types::network::trust_list::SignedList;
use serde::{Deserialize, Serialize};

use super::json_file;
use super::settings::SettingsFile;
use super::small_file::SmallFile;
use crate::settings::saved::SavedSettings;

/// The file's name in the data directory.
pub const FILE: &str = "way-back.json";
const HOSTS_MAX: usize = 8;
/// While the node still meets so many of its saved hosts, newer ones can wait.
const HOSTS_ENOUGH: usize = 3;
/// Twice as many as one database holds.
const LISTS_MAX: usize = 256;
/// The most voters of all saved restarts together, which take 2 MiB. Peers have the older restarts.
const RESTART_VOTERS_MAX: usize = 16_384;

/// The contents of `way-back.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryState {
    network: Hash,
    /// Sorted by number.
    pub lists: Vec<SignedList>,
    /// In the order of their arrival.
    restarts: Vec<Restart>,
    /// Hosts of members, the most recent first.
    pub hosts: Vec<HostPort>,
    /// Whether the node is the only member. `None` until it has had a seal.
    pub is_alone: Option<bool>,
    /// Where alerts go. If the settings are lost, the owner must still be told so.
    pub contact: Option<Contact>,
}

impl RecoveryState {
    /// Reads the file. It is empty if there is none, or only one of another network.
    pub fn read(data_dir: &Path, network: &Network) -> io::Result<RecoveryState> {
        let path = data_dir.join(FILE);
        let network = network.id();
        // An older file that somebody has put back outranks its copy, and reading it renews the copy.
        let copy = SmallFile::at(&path).read_copy(json_file::parse::<RecoveryState>)?;
        let mut found = json_file::read_or_restore::<RecoveryState>(&path)?;
        if found.network != network {
            found = RecoveryState { network, ..RecoveryState::default() };
        }

        let copied_lists = match copy {
            Some(copy) if copy.network == network => copy.lists,
            _ => Vec::new(),
        };
        let has_changed = found.add_lists(copied_lists.iter());
        if has_changed {
            // On a disk that refuses this, the copy stays as it is too.
            let _ = found.write(data_dir);
        }
        Ok(found)
    }

    pub(crate) fn write(&self, data_dir: &Path) -> io::Result<()> {
        json_file::replace(&data_dir.join(FILE), self)
    }

    /// What the core is told at each start. Restarts come last, since a list decides which count.
    pub(crate) fn inputs(&self) -> impl Iterator<Item = Input> {
        let restarts =
            self.restarts.iter().map(|restart| Input::Restart(Box::new(restart.clone())));
        self.lists.iter().cloned().map(|list| Input::TrustList(Box::new(list))).chain(restarts)
    }

    /// Adds trust lists, and returns whether any of them is new. Saved lists that are not among
    /// them stay, since a new database has no lists until it is given the saved ones.
    pub(crate) fn add_lists<'a>(&mut self, lists: impl Iterator<Item = &'a SignedList>) -> bool {
        let mut has_changed = false;
        for signed in lists {
            let at = self.lists.partition_point(|saved| saved.list.number <= signed.list.number);
            let is_too_old = at == 0 && self.lists.len() >= LISTS_MAX;
            if !is_too_old && !self.lists.contains(signed) {
                self.lists.insert(at, signed.clone());
                has_changed = true;
            }
        }
        self.lists.drain(..self.lists.len().saturating_sub(LISTS_MAX));
        has_changed
    }

    /// Takes the restarts of a database, and returns whether that changes anything. Saved ones that
    /// the database has refused stay, since a later list may name them.
    pub(crate) fn add_restarts(&mut self, stored: Vec<Restart>) -> bool {
        let mut all: Vec<Restart> = self
            .restarts
            .iter()
            .filter(|saved| !stored.iter().any(|restart| restart.checkpoint == saved.checkpoint))
            .cloned()
            .collect();
        all.extend(stored);

        while all.iter().map(|restart| restart.voters.len()).sum::<usize>() > RESTART_VOTERS_MAX {
            all.remove(0);
        }

        let has_changed = all != self.restarts;
        self.restarts = all;
        has_changed
    }

    /// Whether too few of the saved hosts are among those at which the node meets members now.
    pub(crate) fn has_stale_hosts(&self, present: &[HostPort]) -> bool {
        let still_met = self.hosts.iter().filter(|host| present.contains(host)).count();
        still_met < HOSTS_ENOUGH && present.iter().any(|host| !self.hosts.contains(host))
    }

    /// Puts these hosts first, and returns whether that changes anything.
    pub(crate) fn add_hosts(&mut self, present: &[HostPort]) -> bool {
        let known = std::mem::take(&mut self.hosts);
        for host in present.iter().chain(&known) {
            if self.hosts.len() < HOSTS_MAX && !self.hosts.contains(host) {
                self.hosts.push(host.clone());
            }
        }
        self.hosts != known
    }

    /// If the settings were lost to damage, writes new ones that hold only the saved contact.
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
    pub fn network_in_force(&self, file: Network) -> Network {
        follow_lists(file, &self.lists)
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::checkpoint::Voter;
    use hypernode_core::types::key::PublicKey;
    use serde_json::json;

    use super::*;

    fn hosts(numbers: impl IntoIterator<Item = u8>) -> Vec<HostPort> {
        numbers.into_iter().map(|it| format!("192.0.2.{it}:6969").parse().unwrap()).collect()
    }

    fn restart(index: u64, voters: usize) -> Restart {
        let zeros = Hash::default();
        let checkpoint = json!({
            "index": index, "round": 1, "height": 1, "block": zeros, "history": zeros,
            "state": zeros, "registry": zeros, "signers": zeros, "voters": zeros,
        });
        let voters = vec![Voter { public_key: PublicKey([1; 32]), weight: 1 }; voters];
        let restart = json!({ "checkpoint": checkpoint, "voters": voters, "signatures": {} });
        serde_json::from_value(restart).unwrap()
    }

    #[test]
    fn host_that_has_moved_is_saved_at_once_unless_enough_others_have_stayed() {
        let mut recovery_state = RecoveryState { hosts: hosts(1..=8), ..RecoveryState::default() };

        assert!(!recovery_state.has_stale_hosts(&[]), "the board is offline");
        assert!(!recovery_state.has_stale_hosts(&hosts([1, 2, 3, 9])));
        assert!(recovery_state.has_stale_hosts(&hosts([1, 2, 9])));

        assert!(recovery_state.add_hosts(&hosts([9, 2])));
        assert_eq!(recovery_state.hosts, hosts([9, 2, 1, 3, 4, 5, 6, 7]));
        assert!(!recovery_state.has_stale_hosts(&hosts([9, 2])));
    }

    #[test]
    fn restarts_outlast_an_empty_database_and_the_oldest_make_room() {
        let indices =
            |it: &RecoveryState| Vec::from_iter(it.restarts.iter().map(|it| it.checkpoint.index.0));
        let mut recovery_state = RecoveryState::default();

        assert!(recovery_state.add_restarts(vec![restart(1, 1), restart(2, 1)]));
        assert!(!recovery_state.add_restarts(Vec::new()));
        assert!(!recovery_state.add_restarts(vec![restart(2, 1)]));
        assert_eq!(recovery_state.inputs().count(), 2);

        let large = Vec::from_iter((3..8).map(|index| restart(index, RESTART_VOTERS_MAX / 4)));
        assert!(recovery_state.add_restarts(large.clone()));
        assert_eq!(indices(&recovery_state), [4, 5, 6, 7]);
        assert!(!recovery_state.add_restarts(large), "the file would be written at each check");
    }

    #[test]
    fn older_file_that_is_put_back_does_not_take_the_lists_of_its_copy_away() {
        let network = include_str!("../../../../tests/released/0.6.0/public/node/network.toml");
        let released =
            include_bytes!("../../../../tests/released/0.6.0/public/node/data/way-back.json");
        let (network, dir) = (Network::parse(network).unwrap(), tempfile::tempdir().unwrap());
        let present: RecoveryState = json_file::parse(released).unwrap();
        assert!(!present.lists.is_empty());
        present.write(dir.path()).unwrap();

        let older = RecoveryState { lists: Vec::new(), ..present.clone() };
        std::fs::write(dir.path().join(FILE), json!(older).to_string()).unwrap();

        for _ in 0..2 {
            assert_eq!(RecoveryState::read(dir.path(), &network).unwrap(), present);
        }
    }

    /// Every field has a default, so a renamed one would be lost without an error.
    #[test]
    fn released_file_keeps_its_hosts_and_its_contact() {
        let network = include_str!("../../../../tests/released/0.6.0/network.toml");
        let released = include_bytes!("../../../../tests/released/0.6.0/node/data/way-back.json");
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), released).unwrap();

        let recovery_state =
            RecoveryState::read(dir.path(), &Network::parse(network).unwrap()).unwrap();

        let hosts = Vec::from_iter(recovery_state.hosts.iter().map(HostPort::to_string));
        assert_eq!(hosts, ["127.16.99.3:6969", "127.16.99.2:6969"]);
        assert_eq!(recovery_state.is_alone, Some(false));
        assert_eq!(serde_json::json!(recovery_state.contact), "mailto:owner@example.invalid");
    }

    #[test]
    fn released_file_keeps_its_restart() {
        let released =
            include_bytes!("../../../../tests/released/0.7.0/public/node/data/way-back.json");
        let stored: serde_json::Value = serde_json::from_slice(released).unwrap();

        let recovery_state: RecoveryState = json_file::parse(released).unwrap();

        assert_eq!(recovery_state.restarts.len(), 1);
        assert_eq!(json!(recovery_state.restarts), stored["restarts"]);
    }
}

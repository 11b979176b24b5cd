//! The preferences of the owners whose boards we watch. They are kept on disk, since we need them
//! just when those boards cannot be asked.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::preferences::AlertPreferences;
use serde::{Deserialize, Serialize};

use crate::disk::json_file;
use crate::settings::board_name::parse_board_name;

/// The file's name in the data directory.
const FILE: &str = "watched.json";
/// The least time between two writes, so that no member can wear out our card.
const SAVE_INTERVAL_MS: u64 = 30_000;

/// What one member has sent.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct WatchedOwner {
    #[serde(flatten)]
    preferences: AlertPreferences,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    board_name: Option<String>,
}

/// At most one entry for each member that has chosen us as a watcher.
#[derive(Default)]
pub struct WatchedOwners {
    path: Option<PathBuf>,
    entries: BTreeMap<PublicKey, WatchedOwner>,
    is_changed: bool,
    next_save: Monotonic,
    next_cleanup: Monotonic,
}

impl WatchedOwners {
    /// A damaged file counts as empty. Members send their preferences again in each round.
    pub(super) fn load(data_dir: Option<&Path>) -> WatchedOwners {
        let path = data_dir.map(|dir| dir.join(FILE));
        let stored: Vec<(PublicKey, WatchedOwner)> =
            path.as_ref().and_then(|path| json_file::read(path).ok()).unwrap_or_default();
        WatchedOwners { path, entries: stored.into_iter().collect(), ..WatchedOwners::default() }
    }

    pub(super) fn get(&self, member: &PublicKey) -> Option<&AlertPreferences> {
        self.entries.get(member).map(|owner| &owner.preferences)
    }

    pub(super) fn board_name(&self, member: &PublicKey) -> Option<String> {
        self.entries.get(member)?.board_name.clone()
    }

    /// Keeps the preferences or the name that a peer has sent, and ignores all other messages.
    pub(crate) fn on_message(&mut self, node: &Node, peer: PeerId, message: &PeerMessage) {
        if let PeerMessage::Preferences(new) = message {
            self.change(node, peer, |owner| owner.preferences = new.clone());
        } else if let PeerMessage::BoardName(name) = message {
            self.change(node, peer, |owner| owner.board_name = parse_board_name(name).ok());
        }
    }

    fn count_second_contacts(&self) -> usize {
        self.entries.values().filter(|owner| owner.preferences.second_contact.is_some()).count()
    }

    /// Changes the entry of a peer, if it is a member that we watch.
    fn change(&mut self, node: &Node, peer: PeerId, edit: impl FnOnce(&mut WatchedOwner)) {
        let Some(member) = node.member_at(peer) else { return };
        if node.watchers().request_of(&member).is_none() {
            return;
        }

        let owner = self.entries.entry(member).or_default();
        let before = owner.clone();
        edit(owner);
        self.is_changed |= *owner != before;
    }

    /// Now and then forgets the members that we no longer watch, and writes the file if it has
    /// changed.
    pub(crate) fn save(&mut self, node: &Node, now: Monotonic) {
        let due_at = if self.is_changed { self.next_save } else { self.next_cleanup };
        if now < due_at {
            return;
        }

        self.next_cleanup = now.plus(SAVE_INTERVAL_MS);
        let count = self.entries.len();
        let contacts = self.count_second_contacts();
        self.entries.retain(|member, owner| {
            if node.watchers().request_of(member).is_some() {
                return true;
            }
            // The alert about the end of its registration still needs the board's name.
            owner.preferences = AlertPreferences::default();
            node.delegation().serving.is_former_member(member)
        });
        self.is_changed |= self.entries.len() < count || self.count_second_contacts() < contacts;

        if !self.is_changed {
            return;
        }
        let Some(path) = &self.path else { return };
        self.next_save = now.plus(SAVE_INTERVAL_MS);
        match json_file::replace(path, &Vec::from_iter(&self.entries)) {
            Ok(()) => self.is_changed = false,
            Err(error) => log::warn!("{FILE} cannot be saved: {error}"),
        }
    }
}

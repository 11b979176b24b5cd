//! The preferences of the owners whose boards we watch. They are kept on disk, since we need them
//! just when those boards cannot be asked.

use std::path::{Path, PathBuf};

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::extension::ExtensionMessage;
use hypernode_core::types::extension::preferences::AlertPreferences;
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use crate::settings::board_name::parse_board_name;
use crate::shell::disk::json_file;

/// The file's name in the data directory.
const FILE: &str = "watched.json";
/// The least time between two writes, so that no member can wear out our card.
const SAVE_INTERVAL_MS: u64 = 30_000;
/// A board's name travels in the frame of the line's verdicts, since no kind of frame can be added.
/// Nodes of a coin's network ignore all else in that frame.
const BOARD_NAME_PREFIX: &[u8] = b"board name:";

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
pub(crate) struct WatchedOwners {
    path: Option<PathBuf>,
    entries: Vec<(PublicKey, WatchedOwner)>,
    is_changed: bool,
    next_save: Monotonic,
}

impl WatchedOwners {
    /// A damaged file counts as empty. Members send their preferences again when they connect.
    pub(super) fn load(data_dir: Option<&Path>) -> WatchedOwners {
        let path = data_dir.map(|dir| dir.join(FILE));
        let entries = path.as_ref().and_then(|it| json_file::read(it).ok()).unwrap_or_default();
        WatchedOwners { path, entries, ..WatchedOwners::default() }
    }

    pub(super) fn get(&self, member: &PublicKey) -> Option<&AlertPreferences> {
        self.find(member).map(|it| &it.preferences)
    }

    pub(super) fn board_name(&self, member: &PublicKey) -> Option<String> {
        self.find(member)?.board_name.clone()
    }

    fn find(&self, member: &PublicKey) -> Option<&WatchedOwner> {
        self.entries.iter().find(|(key, _)| key == member).map(|(_, owner)| owner)
    }

    /// The frame that tells a watcher the name of our board, or that it has none.
    pub(crate) fn board_name_frame(name: Option<&str>) -> ExtensionMessage {
        ExtensionMessage::Line([BOARD_NAME_PREFIX, name.unwrap_or_default().as_bytes()].concat())
    }

    /// Keeps the preferences or the name that a peer has sent, and ignores all other frames.
    pub(crate) fn on_frame(&mut self, node: &Node, peer: PeerId, frame: &ExtensionMessage) {
        if let ExtensionMessage::Preferences(new) = frame {
            self.change(node, peer, |owner| owner.preferences = new.clone());
        }

        let ExtensionMessage::Line(bytes) = frame else { return };
        if let Some(name) = bytes.strip_prefix(BOARD_NAME_PREFIX) {
            let name = || parse_board_name(std::str::from_utf8(name).ok()?).ok();
            self.change(node, peer, |owner| owner.board_name = name());
        }
    }

    /// Changes the entry of a peer, if it is a member that we watch.
    fn change(&mut self, node: &Node, peer: PeerId, edit: impl FnOnce(&mut WatchedOwner)) {
        let Some((_, member)) = node.connected_members().find(|(id, _)| *id == peer) else {
            return;
        };
        if node.watchers().request_of(&member).is_none() {
            return;
        }

        let mut owner = self.find(&member).cloned().unwrap_or_default();
        edit(&mut owner);
        if self.find(&member) != Some(&owner) {
            self.entries.retain(|(key, _)| *key != member);
            self.entries.push((member, owner));
            self.is_changed = true;
        }
    }

    /// Forgets the members that we no longer watch, and writes the file if it has changed.
    pub(crate) fn save(&mut self, node: &Node, now: Monotonic) {
        let count = self.entries.len();
        self.entries.retain(|(member, _)| node.watchers().request_of(member).is_some());
        self.is_changed |= self.entries.len() < count;
        if let Some(path) = self.path.as_ref().filter(|_| self.is_changed && now >= self.next_save)
        {
            self.next_save = now.plus(SAVE_INTERVAL_MS);
            match json_file::replace(path, &self.entries) {
                Ok(()) => self.is_changed = false,
                Err(error) => log::warn!("{FILE} cannot be saved: {error}"),
            }
        }
    }
}

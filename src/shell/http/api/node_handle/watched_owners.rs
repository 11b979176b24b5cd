//! The preferences of the owners whose boards we watch. They are kept on disk, since we need them
//! just when those boards cannot be asked.

use std::path::{Path, PathBuf};

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::extension::preferences::AlertPreferences;
use hypernode_core::types::key::PublicKey;

use crate::shell::disk::json_file;

/// The file's name in the data directory.
const FILE: &str = "watched.json";
/// The least time between two writes, so that no member can wear out our card.
const SAVE_INTERVAL_MS: u64 = 30_000;

/// At most one entry for each member that has chosen us as a watcher.
#[derive(Default)]
pub(crate) struct WatchedOwners {
    path: Option<PathBuf>,
    entries: Vec<(PublicKey, AlertPreferences)>,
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
        self.entries.iter().find(|(key, _)| key == member).map(|(_, preferences)| preferences)
    }

    /// Keeps what a peer has sent, if it is a member that we watch.
    pub(crate) fn on_frame(&mut self, node: &Node, peer: PeerId, new: &AlertPreferences) {
        let Some((_, member)) = node.connected_members().find(|(id, _)| *id == peer) else {
            return;
        };
        if node.watchers().request_of(&member).is_some() && self.get(&member) != Some(new) {
            self.entries.retain(|(key, _)| *key != member);
            self.entries.push((member, new.clone()));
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

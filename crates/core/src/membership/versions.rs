//! Which version each member runs, by its last heartbeat since our start.

use std::collections::BTreeMap;

use crate::types::block::BlockBody;
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::tx::{Body, Tx};
use crate::types::version::OLDEST_PEER;

/// The version of each member, and since when we know of it.
#[derive(Default)]
pub(crate) struct MemberVersions(BTreeMap<PublicKey, (u32, Monotonic)>);

impl MemberVersions {
    /// Reads the versions from the heartbeats in recent blocks, when the node starts.
    pub(crate) fn from_blocks(recent: &[BlockBody], now: Monotonic) -> MemberVersions {
        let mut versions = MemberVersions::default();
        for body in recent {
            versions.on_block_applied(now, &body.messages);
        }
        versions
    }

    /// Records the versions in the heartbeats of a block that has joined the best chain.
    pub(crate) fn on_block_applied(&mut self, now: Monotonic, messages: &[Tx]) {
        if self.0.len() > 2 * REGISTRY_MAX {
            self.0.clear();
        }
        for (sender, version) in heartbeat_versions(messages) {
            if self.0.get(&sender).is_none_or(|(known, _)| *known != version) {
                self.0.insert(sender, (version, now));
            }
        }
    }

    pub(crate) fn version_of(&self, member: &PublicKey) -> Option<u32> {
        self.0.get(member).map(|(version, _)| *version)
    }

    /// Since when a member runs its present version, if that is one with which we connect.
    pub(crate) fn updated_since(&self, member: &PublicKey) -> Option<Monotonic> {
        self.0.get(member).filter(|(version, _)| *version >= OLDEST_PEER).map(|(_, since)| *since)
    }
}

/// The senders of heartbeats, with their versions.
fn heartbeat_versions(messages: &[Tx]) -> impl Iterator<Item = (PublicKey, u32)> {
    messages.iter().filter_map(|message| {
        let Body::Heartbeat { version, .. } = message.body else { return None };
        Some((message.sender, version))
    })
}

//! Remembers the members that were refused because their release is too old (`docs/protocol.md`
//! §11). We cannot tell such a node why it is refused. So we tell our own owner, and also the
//! node's owner if we are its watcher.

use std::collections::BTreeMap;

use crate::types::clock::{DAY_MS, Monotonic};
use crate::types::key::PublicKey;

/// The most members that are remembered. A reader of a large network may meet all of them.
const MEMBERS_MAX: usize = 1_024;
/// A refused node dials again and again. If it has not dialled for this long, we take it to be
/// switched off, and forget it.
const MEMORY_MS: u64 = DAY_MS;

/// The version of each refused member, and when its last hello arrived.
#[derive(Default)]
pub(super) struct OutdatedMembers(BTreeMap<PublicKey, (u32, Monotonic)>);

impl OutdatedMembers {
    pub(super) fn add(&mut self, member: PublicKey, version: u32, now: Monotonic) {
        self.0.retain(|_, (_, seen_at)| now.since(*seen_at) < MEMORY_MS);
        if self.0.len() < MEMBERS_MAX || self.0.contains_key(&member) {
            self.0.insert(member, (version, now));
        }
    }

    pub(super) fn remove(&mut self, member: &PublicKey) {
        self.0.remove(member);
    }

    /// The members with their versions.
    pub(super) fn list(&self, now: Monotonic) -> impl Iterator<Item = (PublicKey, u32)> {
        let recent = self.0.iter().filter(move |(_, (_, seen_at))| now.since(*seen_at) < MEMORY_MS);
        recent.map(|(member, (version, _))| (*member, *version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contract::event::PeerId;
    use crate::fixture::{self, ChainBuilder, Disk};
    use crate::types::hash::Hash;
    use crate::types::message::{ByeReason, Hello, PeerMessage};
    use crate::types::version::OLDEST_PEER;

    const MEMBER: u8 = 2;
    const STRANGER: u8 = 9;

    #[test]
    fn old_release_is_refused_and_a_member_is_listed_until_it_has_updated() {
        let builder = ChainBuilder::new(fixture::network(3, &[]));
        let (mut peers, disk) = (builder.peers(), Disk::default());
        let mut ctx = fixture::event_context(&builder.network, 0, &disk);

        for (number, dialled) in [(MEMBER, true), (MEMBER, false), (STRANGER, false)] {
            let (peer, channel) = (PeerId(1), Hash([number; 32]));
            let hello = builder.hello(&fixture::key(number), channel, dialled);
            let hello = Hello { version: OLDEST_PEER - 1, ..hello };
            peers.connected(&mut ctx, peer, fixture::endpoint(number), dialled, channel);
            assert!(!peers.hello(&mut ctx, peer, &hello, &builder.anchor.state));

            // An old release would ban us for a reason that it does not know.
            let goodbye = fixture::sent(&mut ctx).pop();
            assert_eq!(goodbye, Some((peer, PeerMessage::Bye(ByeReason::Protocol))));
        }

        let listed = Vec::from_iter(peers.outdated_members(Monotonic(0)));
        assert_eq!(listed, [(fixture::key(MEMBER).public(), OLDEST_PEER - 1)]);
        assert_eq!(peers.outdated_members(Monotonic(MEMORY_MS)).count(), 0);
        assert_eq!(peers.ban_count(), 0);

        assert!(builder.connect(&mut peers, &mut ctx, 2, MEMBER, false));
        assert_eq!(peers.outdated_members(Monotonic(0)).count(), 0);
    }
}

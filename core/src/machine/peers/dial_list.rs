//! Our dial list, the masternodes that the round asks us to be connected with: who is on it, and how many of them are connected.

use super::Peers;
use crate::machine::event::PeerId;
use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;
use crate::types::point::Point;

impl Peers {
    /// The masternodes on our dial list.
    pub fn dial_list(&self) -> impl Iterator<Item = PublicKey> {
        self.dialler.keys()
    }

    /// Sets the members that we connect to beside the dial list, because we have tests with them in this slot.
    pub(crate) fn set_test_partners(&mut self, partners: Vec<(PublicKey, Option<Endpoint>)>) {
        self.dialler.set_test_partners(partners);
        self.due = Monotonic(0);
    }

    /// The connection of a member; nothing while it is not connected.
    pub fn member(&self, key: &PublicKey) -> Option<PeerId> {
        let peer = self.peers.get(self.keys.get(key)?)?;
        peer.masternode.then_some(peer.id)
    }

    /// Whether we hear what others know of our key: a masternode of our dial list is connected. A node without anybody to dial may be
    /// the only one of its network. But if its operator has named others, it may also have lost its database, and needs one of them.
    pub(crate) fn is_listening(&self) -> bool {
        match self.dialler.list_len() {
            0 => self.dialler.entry_points().is_empty() || self.ready().next().is_some(),
            _ => self.peers.values().any(|peer| peer.on_dial_list),
        }
    }

    /// How many masternodes of our dial list are connected, whoever dialled, and how many of them share this tip.
    pub(crate) fn dial_list_sharing(&self, tip: &Point) -> (u32, u32) {
        let mut counts = (0, 0);
        for peer in self.peers.values().filter(|peer| peer.on_dial_list) {
            counts.0 += 1;
            counts.1 += u32::from(peer.tip.is_some_and(|theirs| theirs.point == *tip));
        }
        counts
    }

    /// How many masternodes are on our dial list, also those whose endpoint we do not know.
    pub fn dial_list_len(&self) -> u32 {
        u32::try_from(self.dialler.list_len()).unwrap_or(u32::MAX)
    }
}

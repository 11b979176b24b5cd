//! Whether our own key is a member, or was one.
//!
//! The sealed state says so, but a private network sends a former member no blocks, so its state may be from before it was
//! dropped. It still gets certificates, which bring the registry and the voters.

use std::collections::BTreeMap;

use super::Node;
use crate::contract::pruned;
use crate::contract::status::Standing;
use crate::contract::tables::Reader;
use crate::membership::past;
use crate::types::address::Address;
use crate::types::hash::Hash;
use crate::types::name::Name;
use crate::types::network::Network;

/// What the seals that we hold say about our key.
pub(super) struct Membership {
    /// Whether it is or was registered, up to the adopted seal.
    pub(super) was_member: bool,
    /// The digest of the registry that was read last.
    registry: Option<Hash>,
    /// The members in that registry, with their names. Empty if it could not be read.
    pub(super) certified: BTreeMap<Address, Option<Name>>,
    /// Whether that registry lacks our key.
    is_unlisted: bool,
}

impl Membership {
    pub(super) fn open(network: &Network, seal: u64, own: &Address, db: &dyn Reader) -> Membership {
        let was_member = past::was_member(db, network, seal, own);
        Membership { was_member, registry: None, certified: BTreeMap::new(), is_unlisted: false }
    }
}

impl Node {
    /// Looks for our key in the registry of the newest certificate, if that registry has changed.
    pub(super) fn read_certified_registry(&mut self, db: &dyn Reader) {
        let last = self.certificates.last();
        if self.membership.registry.replace(last.registry) == Some(last.registry) {
            return;
        }
        let registry = pruned::registry_after(db, &self.network, last.index);
        let members = registry.iter().flat_map(|(_, all)| all);
        self.membership.certified = members.map(|it| (it.address, it.name)).collect();
        self.membership.is_unlisted =
            registry.is_some() && !self.membership.certified.contains_key(&self.own);
    }

    pub(super) fn standing(&self) -> Standing {
        let state = self.sealed_state();
        let is_out = self.certificates.last().index > self.chain.sealed().seal.index
            && self.membership.is_unlisted
            && self.certificates.electorate().position(&self.key.public()).is_none();
        match (state.registered(&self.own), state.member(&self.own)) {
            (_, Some(_)) if is_out => Standing::Former,
            (Some(_), _) => Standing::Member,
            (None, Some(_)) => Standing::StillNeeded,
            (None, None) if self.membership.was_member => Standing::Former,
            (None, None) => Standing::Observer,
        }
    }

    /// Whether we act as a member towards peers.
    pub(super) fn is_masternode(&self) -> bool {
        self.peers.is_member(&self.own, self.sealed_state()) && !self.is_shut_out()
    }

    /// Whether we were a member, and are refused blocks. Our sealed state then stays as it is, and may still list us.
    pub(super) fn is_shut_out(&self) -> bool {
        self.sync.is_refused && self.standing() == Standing::Former
    }
}

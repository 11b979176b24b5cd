//! Tracks whether our own key is a member, or was one.
//!
//! The sealed state says so, but a private network sends a former member no blocks, so its state
//! may be from before it was dropped. It still gets certificates, which bring the registry and the
//! voters.

use std::collections::BTreeMap;

use crate::blocks::chain::Chain;
use crate::contract::pruned;
use crate::contract::status::Standing;
use crate::contract::tables::DbView;
use crate::finality::certificates::Certificates;
use crate::membership::past;
use crate::types::address::Address;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::SealIndex;
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::name::Name;
use crate::types::network::Network;

/// What the seals that we hold say about our key.
pub(in crate::node) struct OwnMembership {
    key: PublicKey,
    address: Address,
    /// Whether our key was registered at any seal up to the adopted one. It never goes back to
    /// false.
    was_member: bool,
    /// The digest of the registry from which `certified_members` was read.
    registry_digest: Option<Hash>,
    /// The members at the newest certificate, with their names. Empty if its registry could not be
    /// read.
    certified_members: BTreeMap<Address, Option<Name>>,
    /// Whether the registry of the newest certificate was read, and lacks our key.
    is_missing_from_registry: bool,
}

impl OwnMembership {
    pub(super) fn open(network: &Network, chain: &Chain, key: PublicKey, db: &dyn DbView) -> Self {
        let address = network.address_of(&key);
        let was_member = past::was_member(db, network, chain.sealed().seal.index, &address);
        let certified_members = BTreeMap::new();
        Self {
            key,
            address,
            was_member,
            registry_digest: None,
            certified_members,
            is_missing_from_registry: false,
        }
    }

    pub(super) fn address(&self) -> &Address {
        &self.address
    }

    /// The members at the newest certificate, with their names.
    pub(in crate::node) fn certified(&self) -> &BTreeMap<Address, Option<Name>> {
        &self.certified_members
    }

    /// Looks for our key in all stored registries up to the adopted seal.
    pub(super) fn find_own_key_in_history(
        &mut self,
        network: &Network,
        chain: &Chain,
        db: &dyn DbView,
    ) {
        self.was_member |= past::was_member(db, network, chain.sealed().seal.index, &self.address);
    }

    /// Looks for our key in the registries of the seals from `first` to `last`.
    pub(super) fn find_own_key_in_seals(
        &mut self,
        first: SealIndex,
        last: SealIndex,
        db: &dyn DbView,
    ) {
        let after = first.previous();
        self.was_member = self.was_member || past::was_registered(db, after, last, &self.address);
    }

    /// Reads the registry of the newest certificate, if it has changed.
    pub(super) fn read_registry(&mut self, network: &Network, last: &Checkpoint, db: &dyn DbView) {
        if self.registry_digest == Some(last.registry) {
            return;
        }
        self.registry_digest = Some(last.registry);

        let registry = pruned::seal_and_registry(db, network, last.index);
        let members = registry.iter().flat_map(|(_, all)| all);
        self.certified_members = members.map(|member| (member.address, member.name)).collect();
        self.is_missing_from_registry =
            registry.is_some() && !self.certified_members.contains_key(&self.address);
    }

    pub(super) fn standing(&self, chain: &Chain, certificates: &Certificates) -> Standing {
        let state = &chain.sealed().state;
        let was_dropped_since = certificates.last().index > chain.sealed().seal.index
            && self.is_missing_from_registry
            && certificates.electorate().position(&self.key).is_none();
        let is_registered = state.registered(&self.address).is_some();
        let is_member = state.member(&self.address).is_some();
        if is_member && was_dropped_since {
            Standing::Former
        } else if is_registered {
            Standing::Member
        } else if is_member {
            Standing::StillNeeded
        } else if self.was_member {
            Standing::Former
        } else {
            Standing::Observer
        }
    }
}

//! Who was a member earlier. The sealed state forgets a member that has left, but the seals keep
//! each registry.

use crate::contract::pruned;
use crate::contract::tables::{self, DbView, RowKind};
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::SealIndex;
use crate::types::name::Name;
use crate::types::network::{Founder, Network};

/// The most registries that one lookup reads. The registry of a large network takes 400 KiB.
const REGISTRIES_PER_LOOKUP_MAX: usize = 64;

/// What a member was called at a seal.
pub fn name_at(
    db: &dyn DbView,
    network: &Network,
    index: SealIndex,
    member: &Address,
) -> Option<Name> {
    match pruned::seal_and_registry(db, network, index) {
        Some((_, registry)) => registry.iter().find(|entry| entry.address == *member)?.name,
        None => founder(network, member)?.name,
    }
}

/// Whether an address was registered at any time up to a seal.
pub(crate) fn was_member(
    db: &dyn DbView,
    network: &Network,
    last: SealIndex,
    member: &Address,
) -> bool {
    let kept =
        pruned::rows::<Vec<Registered>>(db, RowKind::Registry, &[]).take(REGISTRIES_PER_LOOKUP_MAX);
    founder(network, member).is_some()
        || was_registered(db, SealIndex::GENESIS, last, member)
        || kept.flat_map(|(_, registry)| registry).any(|entry| entry.address == *member)
}

/// Whether an address was registered at one of the seals after `after`, up to `last`.
pub(crate) fn was_registered(
    db: &dyn DbView,
    after: SealIndex,
    last: SealIndex,
    member: &Address,
) -> bool {
    let newest = tables::registry_at(db, last);
    let registries =
        std::iter::successors(newest, |(at, _)| tables::registry_at(db, at.checked_sub(1)?));
    let mut registries =
        registries.take(REGISTRIES_PER_LOOKUP_MAX).take_while(|(at, _)| *at > after);
    registries.any(|(_, registry)| registry.iter().any(|entry| entry.address == *member))
}

fn founder<'a>(network: &'a Network, member: &Address) -> Option<&'a Founder> {
    network.founders.iter().find(|founder| network.address_of(&founder.public_key) == *member)
}

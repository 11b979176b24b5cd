//! What the writers and forgers of old blocks are called.

use crate::contract::tables::{DbView, StoredHeader};
use crate::membership::past;
use crate::rules::names::Names;
use crate::types::clock::SealIndex;
use crate::types::key::PublicKey;
use crate::types::name::Name;
use crate::types::network::Source;

/// The address of a key, and the name that its owner has now or else had when the block was forged.
pub fn address_and_name_at(
    db: &dyn DbView,
    names: Names<'_>,
    block: &StoredHeader,
    key: &PublicKey,
) -> (String, Option<Name>) {
    let address = names.network.address_of(key);
    let seals = match names.network.source {
        Source::Members => [block.anchor.index, block.header.header.seal.index],
        // On a network with a ledger only founders have names, so genesis has them all.
        Source::Ledger => [SealIndex::GENESIS; 2],
    };
    let name = names.at(&address).or_else(|| {
        seals.into_iter().find_map(|seal| past::name_at(db, names.network, seal, &address))
    });
    (address.to_string(), name)
}

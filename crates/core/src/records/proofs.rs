//! Builds proofs from the database. `crates/core/src/rules/proof.rs` explains what they are, and why they
//! need few seals.

use crate::blocks::history;
use crate::contract::pruned;
use crate::contract::tables::{self, DbView};
use crate::finality::links;
use crate::rules::proof::{Membership, Proof, Root, Trusted};
use crate::types::block::message_leaf;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::{Height, SealIndex};
use crate::types::hash::{Hash, TxId};
use crate::types::key::PublicKey;
use crate::types::merkle::Inclusion;
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};
use crate::types::tx::Tx;

/// Proves that a message is in the block of this height. `sealed` is the newest seal that the node
/// has adopted. `None` when the message is not there, when no seal covers the block yet, or when
/// the seals in between are too many or lack their certificates.
pub fn prove(
    db: &dyn DbView,
    network: &Network,
    sealed: &Checkpoint,
    (height, id): (Height, &TxId),
) -> Option<Proof> {
    let point = Point { height, hash: tables::main_hash(db, height)? };
    let header = tables::header(db, &point)?.header;
    let mut messages = tables::body(db, &point)?;
    let ids: Vec<TxId> = messages.iter().map(Tx::id).collect();
    let at = ids.iter().position(|candidate| candidate == id)?;
    let leaves: Vec<Hash> = ids.iter().map(message_leaf).collect();
    let message: Tx = messages.swap_remove(at);

    let trusted = Trusted::start(network);
    let start = trusted.checkpoint;
    let seals = links::find_links(db, network, trusted, sealed.index)?;
    let last = seals.last().map_or(start, |seal| seal.certificate.checkpoint);

    Some(Proof {
        root: Root::of(network),
        in_block: Inclusion::in_list(&leaves, at)?,
        writer: membership_proof(db, network, &header.header.seal, &message.sender),
        header,
        message,
        in_history: history::inclusion(db, height, last.height.0)?,
        seals,
    })
}

/// The first stored seal that covers a height, among those up to the index `last`.
pub(crate) fn first_seal_covering(
    db: &dyn DbView,
    height: Height,
    last: SealIndex,
) -> Option<Checkpoint> {
    let mut low = SealIndex(1);
    let mut high = last;
    while low < high {
        let middle = low.midpoint(high);
        if tables::first_checkpoint_from(db, middle)?.height >= height {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    tables::first_checkpoint_from(db, low)
        .filter(|seal| seal.height >= height && seal.index <= last)
}

/// The entry of a member in the registry of a seal, if it has a name there.
fn membership_proof(
    db: &dyn DbView,
    network: &Network,
    seal: &SealRef,
    key: &PublicKey,
) -> Option<Membership> {
    let (checkpoint, registry) = pruned::seal_and_registry(db, network, seal.index)?;
    let address = network.address_of(key);
    let at = registry.binary_search_by(|entry| entry.address.cmp(&address)).ok()?;
    registry[at].name?;
    let leaves: Vec<Hash> = registry.iter().map(Registered::leaf).collect();
    let in_registry = Inclusion::in_list(&leaves, at)?;
    Some(Membership { seal: checkpoint, entry: registry[at], in_registry })
}

#[cfg(test)]
mod tests;

//! Makes proofs from the database. What they are, and why they need few seals, says `core/src/rules/proof.rs`.

use crate::blocks::history;
use crate::contract::tables::{self, Reader};
use crate::finality::certificates::voters_after;
use crate::rules::proof::{Membership, Proof, Root, SignedSeal, Trusted};
use crate::rules::sealed::Anchor;
use crate::types::block::message_leaf;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::Height;
use crate::types::hash::{Hash, TxId};
use crate::types::key::PublicKey;
use crate::types::merkle::Inclusion;
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};
use crate::types::tx::Tx;

/// The most seals in a proof. A network needs many only if most of its members are replaced again and again.
const SEALS_MAX: usize = 64;

/// Proves that a message is in the block of this height. `sealed` is the newest seal that the node has adopted. Nothing when the message
/// is not there, when no seal covers the block yet, or when the seals in between are too many or lack their certificates.
pub fn prove(
    db: &dyn Reader,
    network: &Network,
    sealed: &Checkpoint,
    (height, id): (Height, &TxId),
) -> Option<Proof> {
    let point = Point { height, hash: tables::main_hash(db, height)? };
    let header = tables::header(db, &point)?.header;
    let mut messages = tables::body(db, &point)?;
    let ids: Vec<TxId> = messages.iter().map(Tx::id).collect();
    let at = ids.iter().position(|it| it == id)?;
    let leaves: Vec<Hash> = ids.iter().map(message_leaf).collect();
    let message: Tx = messages.swap_remove(at);
    let start = Trusted::start(network).checkpoint;
    let seals = seals(db, network, sealed.index)?;
    let last = seals.last().map_or(start, |seal| seal.certificate.checkpoint);
    Some(Proof {
        root: Root::of(network),
        in_block: Inclusion::in_list(&leaves, at)?,
        writer: membership(db, network, &header.header.seal, &message.sender),
        header,
        message,
        in_history: history::inclusion(db, height, last.height.0)?,
        seals,
    })
}

/// The seals that lead from what the network file says to the newest one.
fn seals(db: &dyn Reader, network: &Network, newest: u64) -> Option<Vec<SignedSeal>> {
    let mut trusted = Trusted::start(network);
    let mut seals = Vec::new();
    while trusted.checkpoint.index < newest && seals.len() < SEALS_MAX {
        let last = trusted.checkpoint.index;
        // To the newest one at once if possible, otherwise half as far, and so on. The next one always follows, if we have its certificate.
        let distances = std::iter::successors(Some(newest - last), |far| Some(far / 2));
        let candidates = distances.take_while(|far| *far > 0);
        let mut found = candidates.filter_map(|far| signed_seal(db, network, last + far));
        let seal = found.find(|seal| trusted.leads_to(seal))?;
        trusted.advance(&seal);
        seals.push(seal);
    }
    (trusted.checkpoint.index >= newest).then_some(seals)
}

fn signed_seal(db: &dyn Reader, network: &Network, index: u64) -> Option<SignedSeal> {
    let stored = tables::seal(db, index).filter(tables::StoredSeal::is_certified)?;
    let voters = voters_after(db, network, index.checked_sub(1)?)?;
    Some(SignedSeal { certificate: stored.seal.certificate, voters })
}

/// The entry of a member in the registry of a seal, if it has a name there.
fn membership(
    db: &dyn Reader,
    network: &Network,
    seal: &SealRef,
    key: &PublicKey,
) -> Option<Membership> {
    let (checkpoint, registry) = registry_at(db, network, seal.index)?;
    let address = network.address_of(key);
    let at = registry.binary_search_by(|entry| entry.address.cmp(&address)).ok()?;
    registry[at].name?;
    let leaves: Vec<Hash> = registry.iter().map(Registered::leaf).collect();
    let in_registry = Inclusion::in_list(&leaves, at)?;
    Some(Membership { seal: checkpoint, entry: registry[at], in_registry })
}

/// A seal, and the registry after it.
fn registry_at(
    db: &dyn Reader,
    network: &Network,
    index: u64,
) -> Option<(Checkpoint, Vec<Registered>)> {
    let genesis = Anchor::genesis(network);
    if index == 0 {
        return Some((genesis.checkpoint, genesis.state.registry));
    }
    let stored = tables::seal(db, index)?;
    let registry = match stored.registry_at {
        0 => genesis.state.registry,
        at => tables::seal(db, at)?.seal.registry?,
    };
    Some((*stored.checkpoint(), registry))
}

#[cfg(test)]
mod tests;

//! The oracle's rule for which messages of a block show that their senders are active, or *heard*
//! (`docs/protocol.md` §6). On a ledger network with today's rules, only a heartbeat with the tag
//! of a recent seal counts. On other networks, every message counts.

use std::collections::BTreeSet;

use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::hash;
use hypernode_core::types::header::Header;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::point::SealRef;
use hypernode_core::types::tx::{Body, Tx};

use super::Oracle;

impl Oracle {
    /// The members that a block's messages show to be active.
    pub(super) fn heard_senders(&self, header: &Header, messages: &[Tx]) -> BTreeSet<PublicKey> {
        let mut seals = vec![header.seal];
        if let Some(last) = self.last_before(&header.previous, header.round) {
            seals.push(last.seal);
            let anchor = self.anchor(&last.point.hash, last.round);
            if anchor.index != SealIndex::GENESIS {
                seals.push(anchor);
            }
        } else {
            seals.push(self.genesis_seal_ref);
        }
        let counting = messages
            .iter()
            .filter(|tx| !is_new_ledger_network(&self.network) || has_tag(tx, &seals));
        counting.map(|tx| tx.sender).collect()
    }
}

/// Whether `tx` is a heartbeat with the tag of one of these seals.
fn has_tag(tx: &Tx, seals: &[SealRef]) -> bool {
    let Body::Heartbeat { seal_tag, .. } = tx.body else { return false };
    seals.iter().any(|seal| tag(seal, &tx.sender) == seal_tag)
}

pub(super) fn is_new_ledger_network(network: &Network) -> bool {
    network.begins_with_todays_rules() && network.source == Source::Ledger
}

/// The tag with which a heartbeat shows that its sender knows a seal.
pub(crate) fn tag(seal: &SealRef, sender: &PublicKey) -> u16 {
    let digest = hash("heard", &[&[seal.checkpoint.0, sender.0].concat()]).0;
    256 * u16::from(digest[0]) + u16::from(digest[1])
}

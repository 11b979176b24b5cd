//! Announces new messages to peers: by number to those that have our voters (`numbering.rs`), and
//! else by id.

use std::collections::BTreeMap;

use super::numbering::NumberedTxs;
use super::{HOLDERS_PER_TX_MAX, Relay};
use crate::blocks::mempool::Mempool;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::{Peer, Peers};
use crate::types::hash::TxId;
use crate::types::message::compact::{CompactMessage, Positions};
use crate::types::message::{IDS_MAX, PeerMessage};
use crate::types::tx::Body;

impl Relay {
    /// Tells a peer of all messages in the mempool that are in no block yet.
    pub(crate) fn announce_mempool(
        &self,
        ctx: &mut EventContext,
        peer: &Peer,
        mempool: &Mempool,
        peers: &Peers,
    ) {
        let waiting: Vec<TxId> = mempool.waiting().collect();
        if self.numbering.is_shared_with(peer, peers) {
            self.announce_by_number(ctx, &waiting, &[peer.id], mempool);
        } else {
            self.announce_by_id(ctx, &waiting, &[peer.id]);
        }
    }

    /// Announces the messages that have come since the last call.
    pub(super) fn flush_announcements(
        &mut self,
        ctx: &mut EventContext,
        mempool: &Mempool,
        peers: &Peers,
    ) {
        self.flush_at = None;

        // A record that is in a block already has been announced with that block.
        let mut new = std::mem::take(&mut self.unannounced);
        new.retain(|id| {
            let Some(tx) = mempool.get(id) else { return false };
            let is_record = matches!(tx.body, Body::Record(_));
            !is_record || mempool.waiting_tx(id).is_some()
        });

        let mut by_number = Vec::new();
        let mut by_id = Vec::new();
        for peer in peers.ready() {
            if self.numbering.is_shared_with(peer, peers) {
                by_number.push(peer.id);
            } else {
                by_id.push(peer.id);
            }
        }

        if !by_number.is_empty() {
            self.announce_by_number(ctx, &new, &by_number, mempool);
        }
        self.announce_by_id(ctx, &new, &by_id);
        self.holders.clear();
    }

    /// Remembers that a peer has a message, if we have yet to announce that.
    pub(super) fn mark_holder(&mut self, id: &TxId, peer: PeerId) {
        let Some(holders) = self.holders.get_mut(id) else { return };
        if holders.len() < HOLDERS_PER_TX_MAX && !holders.contains(&peer) {
            holders.push(peer);
        }
    }

    /// Announces messages by number, and by id those that have none. A number takes so little room
    /// that all peers get the same frame, whatever they hold.
    fn announce_by_number(
        &self,
        ctx: &mut EventContext,
        ids: &[TxId],
        to: &[PeerId],
        mempool: &Mempool,
    ) {
        let NumberedTxs { positions, others } = self.numbering.number(ids, mempool);
        for (series, positions) in positions {
            let have = CompactMessage::Have(series, Positions::new(positions));
            ctx.out.broadcast(to.to_vec(), PeerMessage::Compact(have));
        }
        self.announce_by_id(ctx, &others, to);
    }

    /// Sends each of these peers the ids of the messages that it may lack.
    fn announce_by_id(&self, ctx: &mut EventContext, ids: &[TxId], to: &[PeerId]) {
        if to.is_empty() {
            return;
        }

        for batch in ids.chunks(IDS_MAX) {
            let holders: Vec<_> = batch.iter().map(|id| self.holders.get(id)).collect();

            // Most peers lack the same messages, and can be sent the same frame. So peers are
            // grouped by what they lack: one bit for each message of the batch.
            let mut groups: BTreeMap<u64, Vec<PeerId>> = BTreeMap::new();
            for peer in to {
                let mut lacking = 0_u64;
                for (bit, holders) in holders.iter().enumerate() {
                    let has_it = holders.is_some_and(|holders| holders.contains(peer));
                    lacking |= u64::from(!has_it) << bit;
                }
                groups.entry(lacking).or_default().push(*peer);
            }

            for (lacking, group) in groups.into_iter().filter(|(lacking, _)| *lacking != 0) {
                let lacked = batch.iter().enumerate().filter(|(bit, _)| (lacking >> bit) & 1 == 1);
                ctx.out.broadcast(group, PeerMessage::Have(lacked.map(|(_, id)| *id).collect()));
            }
        }
    }
}

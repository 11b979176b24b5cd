//! Stores trust lists, follows their chain from the network file, and passes them on
//! (`docs/protocol.md` §2).
//!
//! A list is stored for one of two reasons. Either the keys that we trust have signed it, and it is
//! newer than ours. Or our file or a stored list names it as an earlier one. We do not need the
//! earlier lists ourselves. But a newcomer with the first network file needs every list, and after
//! some years few nodes are left that began with that file.
//!
//! If two lists have the same number, the one that came first stays, with one exception. If only
//! the second list has replaced the keys, it [overrules](overrules) the first. The keepers destroy
//! replaced keys, so they could never sign another list for nodes that still trust the old keys.
//!
//! The chain is verified again at each start. So a file that names other keys outranks the lists
//! that stolen keys have signed.

#[cfg(test)]
mod tests;

use std::rc::Rc;

use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::pruned;
use crate::contract::tables::{DbView, Overlay, RowKind};
use crate::p2p::peers::{Peer, Peers};
use crate::types::codec;
use crate::types::hash::Hash;
use crate::types::message::PeerMessage;
use crate::types::message::trust::{TrustMessage, TrustSummary};
use crate::types::network::rival_changes::RivalChanges;
use crate::types::network::trust_list::{ListMark, SignedList, TRUST_LISTS_MAX, TrustList};
use crate::types::network::{Network, Source};

/// What a peer is charged for each signature that we check, in bytes.
pub(super) const SIGNATURE_COST_BYTES: u64 = 16 * 1024;
/// A list is stored in the keys of rows, in parts of this size. A key of the database has at most
/// 511 bytes.
const PART_BYTES: usize = 384;
/// A voided restart is recognised for so many lists. Each costs a check of its signatures.
const EARLIER_NETWORKS_MAX: usize = 8;

/// The trust lists that this node holds, and the network that results from them.
pub(crate) struct TrustLists {
    /// The digest of the list that the network file stands for.
    file_digest: Option<Hash>,
    /// The lists with their digests, by number, and then in the order of their arrival.
    stored: Vec<(Hash, SignedList)>,
    /// The network with the newest list in force.
    network: Rc<Network>,
    /// The networks before that list, the latest first. Empty if the file is the newest.
    earlier: Vec<Rc<Network>>,
    /// Another list with the number of ours, which a peer has shown and the same keys have signed.
    rival: Option<TrustList>,
    /// What that list, and each rival before it, has changed.
    rival_changes: RivalChanges,
}

impl TrustLists {
    pub(crate) fn open(file: Rc<Network>, db: &dyn DbView) -> TrustLists {
        let file_digest = ListMark::of(&file).map(|mark| mark.digest);
        let mut lists = TrustLists {
            file_digest,
            stored: Vec::new(),
            network: file,
            earlier: Vec::new(),
            rival: None,
            rival_changes: RivalChanges::default(),
        };
        for signed in (0..=u8::MAX).map_while(|position| read(db, position)) {
            lists.insert(signed);
        }
        lists.follow_chain();
        lists
    }

    pub(crate) fn network(&self) -> &Rc<Network> {
        &self.network
    }

    pub(crate) fn earlier_networks(&self) -> &[Rc<Network>] {
        &self.earlier
    }

    pub(crate) fn stored(&self) -> impl Iterator<Item = &SignedList> {
        self.stored.iter().map(|(_, signed)| signed)
    }

    pub(crate) fn rival(&self) -> Option<&TrustList> {
        self.rival.as_ref()
    }

    pub(crate) fn rival_changes(&self) -> &RivalChanges {
        &self.rival_changes
    }

    /// Tells a new peer whom we trust, and which lists we hold. Call it before the peer is told our
    /// restarts, which it can check only with these lists.
    pub(crate) fn greet(&self, ctx: &mut EventContext, peer: &Peer) {
        if self.network.source == Source::Ledger {
            send(ctx, vec![peer.id], self.announcement());
        }
    }

    pub(crate) fn on_message(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        message: TrustMessage,
    ) {
        match message {
            TrustMessage::Have(summary, held) => {
                if let Some(peer) = peers.peer_mut(from) {
                    peer.trust = Some(summary);
                }

                let wanted = self.wanted_of(&held);
                if !wanted.is_empty() {
                    send(ctx, vec![from], TrustMessage::Want(wanted));
                }
            }

            TrustMessage::Want(digests) => {
                let sent_before = ctx.out.count();
                let held = digests.iter().filter_map(|digest| self.get(digest));
                for signed in held.take(self.stored.len()) {
                    send(ctx, vec![from], TrustMessage::List(Box::new(signed.clone())));
                }
                charge_member(ctx, peers, from, ctx.out.frame_bytes_from_output(sent_before));
            }

            // Signatures that do not count are no offence: the peer's file may name other keys.
            TrustMessage::List(signed) => {
                let cost = SIGNATURE_COST_BYTES * signed.signatures.len() as u64;
                charge_member(ctx, peers, from, cost);
                self.add(ctx, peers, *signed);
            }
        }
    }

    /// Stores a list if there is a reason to, and tells all peers if it is the newest now.
    pub(crate) fn add(&mut self, ctx: &mut EventContext, peers: &Peers, signed: SignedList) {
        let digest = signed.digest();
        if !self.has_room() || self.get(&digest).is_some() {
            return;
        }
        if !self.missing().any(|missing| missing == digest) {
            ctx.budget.spend(signed.signatures.len());
            if successor(&self.network, &signed, self.stored()).is_none() {
                self.note_rival(signed);
                return;
            }
        }
        let Ok(position) = u8::try_from(self.stored.len()) else { return };
        write(&mut ctx.db, position, &signed);
        self.insert(signed.clone());
        let is_newer_in_force = self.follow_chain();
        if is_newer_in_force {
            let to: Vec<PeerId> = peers.ready().map(|peer| peer.id).collect();
            // The list goes unasked, so that it arrives before a restart that rests on it.
            send(ctx, to.clone(), TrustMessage::List(Box::new(signed)));
            send(ctx, to, self.announcement());
        }
    }

    /// Which of a peer's lists to ask for, in an order in which each can be checked on arrival.
    fn wanted_of(&self, held: &[(u32, Hash)]) -> Vec<Hash> {
        if !self.has_room() {
            return Vec::new();
        }

        let ours = self.network.list_number();
        let lacks_earlier = self.missing().next().is_some();
        let unknown = held.iter().filter(|(_, digest)| self.get(digest).is_none());
        let later = unknown.clone().filter(|(number, _)| *number >= ours);
        let earlier = unknown.filter(|(number, _)| *number < ours && lacks_earlier);
        later.chain(earlier.rev()).map(|(_, digest)| *digest).collect()
    }

    /// The digests of the earlier lists that are named, and not stored.
    fn missing(&self) -> impl Iterator<Item = Hash> {
        let named = self.stored.iter().filter_map(|(_, signed)| signed.list.previous);
        named.chain(self.file_digest).filter(|digest| self.get(digest).is_none())
    }

    /// Returns whether a newer list is in force now.
    fn follow_chain(&mut self) -> bool {
        let before = self.network.clone();
        for (_, signed) in &self.stored {
            if let Some(next) = successor(&self.network, signed, self.stored()) {
                let replaced = std::mem::replace(&mut self.network, Rc::new(next));
                self.earlier.insert(0, replaced);
                self.earlier.truncate(EARLIER_NETWORKS_MAX);
                self.rival = None;
                self.rival_changes = RivalChanges::default();
            }
        }
        !Rc::ptr_eq(&before, &self.network)
    }

    fn note_rival(&mut self, signed: SignedList) {
        let is_other = signed.list.number == self.network.list_number()
            && self.stored.iter().all(|(_, held)| held.list != signed.list);
        let is_overruled =
            in_force(&self.network, self.stored()).is_some_and(|ours| overrules(ours, &signed));
        let before = self.earlier.iter().find(|earlier| earlier.list_number() < signed.list.number);
        if is_other
            && !is_overruled
            && before.is_some_and(|before| successor(before, &signed, []).is_some())
        {
            self.rival_changes.note(&signed, &self.network, &self.earlier);
            self.rival = Some(signed.list);
        }
    }

    fn announcement(&self) -> TrustMessage {
        let held = self.stored.iter().map(|(digest, signed)| (signed.list.number, *digest));
        TrustMessage::Have(TrustSummary::of(&self.network), held.collect())
    }

    fn has_room(&self) -> bool {
        !self.network.restart_keys().is_empty() && self.stored.len() < TRUST_LISTS_MAX
    }

    fn get(&self, digest: &Hash) -> Option<&SignedList> {
        self.stored.iter().find(|(held, _)| held == digest).map(|(_, signed)| signed)
    }

    fn insert(&mut self, signed: SignedList) {
        let at = self.stored.partition_point(|(_, held)| held.list.number <= signed.list.number);
        self.stored.insert(at, (signed.digest(), signed));
    }
}

/// The network of a file with the newest of these lists in force. They must be sorted by number.
pub fn follow_lists(file: Network, lists: &[SignedList]) -> Network {
    lists.iter().fold(file, |network, signed| successor(&network, signed, lists).unwrap_or(network))
}

/// The network with a list in force, if that is signed, and is newer or overrules ours. We look for
/// ours among the `held` lists.
fn successor<'a>(
    network: &Network,
    signed: &SignedList,
    held: impl IntoIterator<Item = &'a SignedList>,
) -> Option<Network> {
    let is_newer = signed.list.number > network.list_number()
        || (signed.list.number == network.list_number()
            && in_force(network, held).is_some_and(|ours| overrules(signed, ours)));
    if !is_newer || !signed.is_signed_for(network) {
        return None;
    }
    signed.apply_to(network).ok()
}

fn in_force<'a>(
    network: &Network,
    held: impl IntoIterator<Item = &'a SignedList>,
) -> Option<&'a SignedList> {
    let number = network.list_number();
    held.into_iter().find(|signed| signed.list.number == number && signed.is_in_force_on(network))
}

/// Whether the keys that `other` names have signed `one`, and not the other way round. That gives
/// them no new power, since they could sign any later list as well.
fn overrules(one: &SignedList, other: &SignedList) -> bool {
    one.missing_signatures(&other.list.restart_keys) == 0
        && other.missing_signatures(&one.list.restart_keys) > 0
}

/// Charges the connection of a member. Strangers wait for their shared budget instead, so that a
/// node that was long offline can fetch all lists and restarts at once.
pub(super) fn charge_member(ctx: &mut EventContext, peers: &mut Peers, peer: PeerId, bytes: u64) {
    if peers.get(peer).is_some_and(|peer| peer.masternode) {
        peers.charge(ctx, peer, bytes);
    }
}

fn write(db: &mut Overlay, position: u8, signed: &SignedList) {
    for (part, bytes) in (0..=u8::MAX).zip(codec::encode(signed).chunks(PART_BYTES)) {
        pruned::put(db, RowKind::TrustList, &[&[position, part], bytes].concat(), &0_u64);
    }
}

fn read(db: &dyn DbView, position: u8) -> Option<SignedList> {
    let keys = pruned::rows::<u64>(db, RowKind::TrustList, &[position]).map(|(key, _)| key);
    let parts = keys.take_while(|key| key.first() == Some(&position));
    let bytes = Vec::from_iter(parts.flat_map(|key| key.into_iter().skip(2)));
    codec::decode(&bytes, bytes.len()).ok()
}

fn send(ctx: &mut EventContext, peers: Vec<PeerId>, message: TrustMessage) {
    ctx.out.broadcast(peers, PeerMessage::Trust(message));
}

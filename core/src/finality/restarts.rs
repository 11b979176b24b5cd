//! Stores the restarts that the restart keys have signed, and passes them on
//! (`docs/protocol.md` §2).
//!
//! A restart has no rules of its own. Its checkpoint is added to those of the network file, and
//! from there on the node treats it like any listed checkpoint.
//!
//! The file outranks the keys, so a restart that contradicts the file is ignored. Two restarts that
//! contradict each other halt the node, since other nodes may have seen them in the other order.
//! Both are passed on, so that those halt too.
//!
//! A restart that races with a trust list counts only where it arrives first. A chain may rest on
//! it there, so it is never dropped. `node/division.rs` says what the keepers can do about that.

use std::cmp::Reverse;
use std::rc::Rc;

use super::trust_lists::{SIGNATURE_COST_BYTES, TrustLists, charge_member};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::pruned;
use crate::contract::tables::{Reader, RowKind};
use crate::p2p::peers::{Peer, Peers};
use crate::types::checkpoint::{Checkpoint, voters_digest};
use crate::types::extension::ExtensionMessage;
use crate::types::extension::restart::{Restart, RestartMessage};
use crate::types::hash::Hash;
use crate::types::network::Network;
use crate::types::network::trust_list::{ListMark, RESTARTS_MAX};
use crate::types::point::SealRef;

/// The restarts that this node holds, and the network that results from them.
pub(crate) struct Restarts {
    /// The network as its file and the newest trust list describe it.
    file: Rc<Network>,
    /// `file` with the checkpoints of the restarts that count.
    network: Rc<Network>,
    /// The checkpoint ids of the stored restarts, in the order of their arrival. The position is
    /// the key of the row.
    ids: Vec<Hash>,
    /// The checkpoints of two restarts that contradict each other.
    contradiction: Option<[Checkpoint; 2]>,
    /// The restarts that we follow, although the newest trust list has voided them.
    unlisted: Vec<SealRef>,
}

/// The network as a node with this database sees it: the file, and the trust lists and restarts
/// that it has stored.
pub fn with_stored_restarts(file: &Network, db: &dyn Reader) -> Rc<Network> {
    Restarts::open(&TrustLists::open(Rc::new(file.clone()), db), db).network
}

impl Restarts {
    /// Reads the stored restarts. They count even if other keys are trusted by now, because the
    /// chain rests on them.
    pub(crate) fn open(lists: &TrustLists, db: &dyn Reader) -> Restarts {
        let (file, network) = (lists.network().clone(), lists.network().clone());
        // The owner may have installed the network file of a restart that was voided afterwards.
        let newer_list = ListMark::of(&file).filter(|_| !lists.earlier_networks().is_empty());
        let voided =
            file.checkpoints.iter().filter(|it| newer_list.is_some_and(|list| list.voids(it)));
        let unlisted = voided.map(|it| it.checkpoint.seal()).collect();
        let mut restarts =
            Restarts { file, network, ids: Vec::new(), contradiction: None, unlisted };
        for (_, restart) in pruned::rows(db, RowKind::Restart, &[]) {
            restarts.list(&restart);
            if ListMark::of(&restarts.file).is_some()
                && restarts.network.checkpoints.contains(&restart.to_listed())
            {
                let seal = restart.checkpoint.seal();
                restarts.unlisted.retain(|it| *it != seal);
                restarts.unlisted.extend((!counts_on(&restarts.file, &restart)).then_some(seal));
            }
        }
        restarts
    }

    /// Puts the newest trust list into force, and asks for the restarts that it names.
    pub(crate) fn follow(&mut self, ctx: &mut EventContext, peers: &Peers, lists: &TrustLists) {
        if Rc::ptr_eq(&self.file, lists.network()) {
            return;
        }
        *self = Restarts::open(lists, &ctx.db);
        let named = ListMark::of(&self.file).into_iter().flat_map(|mark| &mark.restarts);
        for id in named.filter(|id| self.is_wanted(id)) {
            send(ctx, followers(peers), RestartMessage::Want(*id));
        }
    }

    pub(crate) fn unlisted(&self) -> &[SealRef] {
        &self.unlisted
    }

    /// Whether we follow this restart, although the newest trust list has voided it.
    pub(crate) fn is_void(&self, id: &Hash) -> bool {
        self.unlisted.iter().any(|it| it.checkpoint == *id)
    }

    /// Whether the network file itself lists a restart that the newest trust list has voided.
    pub(crate) fn is_file_voided(&self) -> bool {
        self.file.checkpoints.iter().any(|it| self.unlisted.contains(&it.checkpoint.seal()))
    }

    /// The restarts that connected members follow, and that our trust list has voided. The one on
    /// which most was sealed comes first.
    pub(crate) fn missed<'a>(&'a self, peers: &'a Peers) -> impl Iterator<Item = &'a Checkpoint> {
        let mut members =
            Vec::from_iter(peers.ready().filter(|it| it.masternode && it.void_restart.is_some()));
        members.sort_by_key(|peer| Reverse(peer.tip.map(|tip| tip.seal.index)));
        let shown = members.into_iter().filter_map(|peer| peer.void_restart.as_deref());
        shown.filter(|checkpoint| !self.ids.contains(&checkpoint.id()))
    }

    pub(crate) fn network(&self) -> &Rc<Network> {
        &self.network
    }

    pub(crate) fn contradiction(&self) -> Option<[Checkpoint; 2]> {
        self.contradiction
    }

    /// Tells a new peer which restarts we hold. Call it before the peer is told our tip: then it
    /// has the restarts before it has any of our seals.
    pub(crate) fn greet(&self, ctx: &mut EventContext, peer: &Peer) {
        if !self.ids.is_empty() && peer.knows_readers_and_restarts() {
            send(ctx, vec![peer.id], RestartMessage::Have(self.ids.clone()));
        }
    }

    pub(crate) fn on_message(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        lists: &TrustLists,
        from: PeerId,
        message: &RestartMessage,
    ) {
        let sent_before = ctx.out.count();
        match message {
            RestartMessage::Have(ids) => {
                for id in ids.iter().filter(|id| self.is_wanted(id) || self.is_void(id)) {
                    send(ctx, vec![from], RestartMessage::Want(*id));
                }
            }
            RestartMessage::Want(id) => {
                let position = self.ids.iter().position(|held| held == id);
                let read = |position| pruned::get(&ctx.db, RowKind::Restart, &row_key(position));
                if let Some(restart) = position.and_then(read) {
                    send(ctx, vec![from], RestartMessage::Restart(restart));
                    charge_member(ctx, peers, from, ctx.out.frame_bytes_from_output(sent_before));
                }
            }
            // Signatures that do not count are no offence: the peer's file may name other keys.
            RestartMessage::Restart(restart) => {
                charge_member(
                    ctx,
                    peers,
                    from,
                    SIGNATURE_COST_BYTES * restart.signatures.len() as u64,
                );
                self.add(ctx, peers, restart);
                self.note_if_void(ctx, peers.peer_mut(from), lists, restart);
            }
        }
    }

    /// Stores a restart and sends it to all peers, if it is new and counts. Keepers who sign again
    /// after a list often sign the same checkpoint, which then takes the place of the voided one.
    pub(crate) fn add(&mut self, ctx: &mut EventContext, peers: &Peers, restart: &Restart) {
        let id = restart.checkpoint.id();
        let voided = self.ids.iter().position(|held| *held == id).filter(|_| self.is_void(&id));
        if (voided.is_none() && !self.is_wanted(&id)) || !restart.is_within_limits() {
            return;
        }
        ctx.budget.spend(restart.signatures.len());
        if !counts_on(&self.file, restart) {
            return;
        }
        let key = row_key(voided.unwrap_or(self.ids.len()));
        pruned::put(&mut ctx.db, RowKind::Restart, &key, restart);
        self.unlisted.retain(|it| it.checkpoint != id);
        if voided.is_none() {
            self.list(restart);
        }
        send(ctx, followers(peers), RestartMessage::Restart(Box::new(restart.clone())));
    }

    /// Remembers that a peer holds a restart which would have counted under an earlier list.
    fn note_if_void(
        &self,
        ctx: &mut EventContext,
        peer: Option<&mut Peer>,
        lists: &TrustLists,
        restart: &Restart,
    ) {
        let Some(peer) = peer.filter(|_| self.is_wanted(&restart.checkpoint.id())) else { return };
        for network in lists.earlier_networks() {
            ctx.budget.spend(restart.signatures.len());
            if counts_on(network, restart) {
                peer.void_restart = Some(Box::new(restart.checkpoint));
                return;
            }
        }
    }

    fn is_wanted(&self, id: &Hash) -> bool {
        !self.file.restart_keys().is_empty()
            && self.ids.len() < RESTARTS_MAX
            && !self.ids.contains(id)
    }

    /// Adds the checkpoint of a stored restart to the network, unless something contradicts it.
    fn list(&mut self, restart: &Restart) {
        let (listed, new) = (restart.to_listed(), restart.checkpoint);
        self.ids.push(new.id());
        if self.file.listed(new.index).is_some() || self.file.with_checkpoint(&listed).is_err() {
            return;
        }
        match self.network.with_checkpoint(&listed) {
            Ok(network) => self.network = Rc::new(network),
            Err(_) => {
                let held = self.network.checkpoints.iter().map(|it| it.checkpoint);
                let nearest = held.min_by_key(|it| it.index.abs_diff(new.index));
                self.contradiction = nearest.map(|held| [held, new]);
            }
        }
    }
}

/// Whether the network's trust list names a restart, or its keys have signed it.
fn counts_on(network: &Network, restart: &Restart) -> bool {
    let Restart { checkpoint, voters, .. } = restart;
    match ListMark::of(network).is_some_and(|mark| mark.restarts.contains(&checkpoint.id())) {
        true => voters_digest(voters) == checkpoint.voters,
        false => restart.missing_signatures(network) == 0,
    }
}

fn followers(peers: &Peers) -> Vec<PeerId> {
    peers.ready().filter(|peer| peer.knows_readers_and_restarts()).map(|peer| peer.id).collect()
}

fn row_key(position: usize) -> [u8; 8] {
    (position as u64).to_be_bytes()
}

fn send(ctx: &mut EventContext, peers: Vec<PeerId>, message: RestartMessage) {
    ctx.out.send_extension(peers, ExtensionMessage::Restart(message));
}

//! Stores the restarts that the restart keys have signed, and passes them on
//! (`docs/protocol.md` §2).
//!
//! A restart has no rules of its own. Its checkpoint is added to those of the network file, and
//! from there on the node treats it like any listed checkpoint.
//!
//! The file outranks the keys, so a restart that contradicts the file is ignored. Two restarts that
//! contradict each other halt the node, since other nodes may have seen them in the other order.
//! Both restarts are passed on, so that the other nodes halt too.
//!
//! A trust list voids each earlier restart that it does not name. What follows from that depends on
//! our chain:
//!
//! | the voided restart is | so it is | and it |
//! |---|---|---|
//! | among our adopted seals | *followed* | stays listed, because the chain rests on it |
//! | not among them | *dropped* | leaves the network, and any halt over it ends |
//!
//! A dropped restart stays stored, since a later list may name it. `node/division.rs` says what the
//! keepers and owners can do when nodes follow different restarts.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::trust_lists::{SIGNATURE_COST_BYTES, TrustLists, charge_member};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::pruned::{self, Floor};
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::p2p::peers::{Peer, Peers};
use crate::types::checkpoint::{Checkpoint, voters_digest};
use crate::types::clock::SealIndex;
use crate::types::hash::Hash;
use crate::types::message::PeerMessage;
use crate::types::message::restart::{Restart, RestartMessage, VoidedRestart};
use crate::types::network::trust_list::{ListMark, RESTARTS_MAX};
use crate::types::network::{Listed, Network};

/// The restarts that this node holds, and the network that results from them.
pub(crate) struct Restarts {
    /// The network as its file and the newest trust list describe it.
    trusted: Rc<Network>,
    /// `trusted` without the file's restarts that the list has voided.
    file: Rc<Network>,
    /// `file` with the checkpoints of the restarts that count or are followed.
    network: Rc<Network>,
    /// The checkpoint ids of the stored restarts. The position is the key of the row.
    ids: Vec<Hash>,
    /// The restarts of the database and of the network file, by their checkpoint ids.
    known: BTreeMap<Hash, KnownRestart>,
    /// A checkpoint of `network`, and a restart that counts and contradicts it.
    contradiction: Option<[Checkpoint; 2]>,
    /// The index of the newest round seal that the chain has adopted.
    adopted_index: SealIndex,
}

/// What a restart means to this node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KnownRestart {
    pub checkpoint: Checkpoint,
    pub standing: RestartStanding,
    /// Whether the restart is among our adopted seals.
    pub is_adopted: bool,
}

/// What the network file and the trust list in force make of a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RestartStanding {
    Counts,
    /// The restart is signed, but the network file contradicts it.
    Outranked,
    Voided {
        /// Whether most of the present keys have signed it under an earlier list.
        is_by_present_keys: bool,
    },
}

/// The network as a node with this database sees it: the file, and the trust lists and restarts
/// that it has stored.
pub fn with_stored_restarts(file: &Network, db: &dyn DbView) -> Rc<Network> {
    Restarts::open(&TrustLists::open(Rc::new(file.clone()), db), db).network
}

impl Restarts {
    /// Reads the stored restarts, and judges each by the trust list in force.
    pub(crate) fn open(lists: &TrustLists, db: &dyn DbView) -> Restarts {
        let trusted = lists.network().clone();
        let file = without_voided_checkpoints(lists);
        let mut restarts = Restarts {
            network: file.clone(),
            ids: Vec::new(),
            known: BTreeMap::new(),
            contradiction: None,
            adopted_index: newest_adopted_index(db),
            trusted: trusted.clone(),
            file,
        };

        // The file's restarts are its checkpoints that bring voters. They have no signatures, so we
        // judge them first, and a stored copy of the same restart then replaces that judgement.
        let mut all: Vec<Listed> =
            trusted.checkpoints.iter().filter(|listed| listed.voters.is_some()).cloned().collect();
        for listed in &all {
            let standing = if restarts.file.checkpoints.contains(listed) {
                RestartStanding::Counts
            } else {
                RestartStanding::Voided { is_by_present_keys: false }
            };
            restarts.learn(listed.checkpoint, standing, db);
        }
        for (_, restart) in pruned::rows::<Restart>(db, RowKind::Restart, &[]) {
            restarts.ids.push(restart.checkpoint.id());
            restarts.learn(restart.checkpoint, restarts.standing_of(&restart), db);
            all.push(restart.to_listed());
        }

        // The chain rests on the adopted restarts, so they come first, and win each contradiction.
        let (adopted, others): (Vec<Listed>, Vec<Listed>) =
            all.into_iter().partition(|listed| restarts.is_adopted(&listed.checkpoint.id()));
        for listed in adopted.iter().chain(&others) {
            restarts.list(listed);
        }
        restarts
    }

    /// Puts the newest trust list into force, and asks for the restarts that it names. Returns
    /// whether the list is new.
    pub(crate) fn follow(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
        lists: &TrustLists,
    ) -> bool {
        if Rc::ptr_eq(&self.trusted, lists.network()) {
            return false;
        }
        *self = Restarts::open(lists, &ctx.db);

        let named = ListMark::of(&self.file).into_iter().flat_map(|mark| &mark.restarts);
        for id in named.filter(|id| self.is_wanted(id)) {
            send(ctx, ready_peers(peers), RestartMessage::Want(*id));
        }
        if !self.ids.is_empty() {
            send(ctx, ready_peers(peers), self.announcement());
        }
        true
    }

    /// Notes the restarts that the chain has just passed, by adopting them or by a jump.
    pub(crate) fn on_seal_adopted(&mut self, db: &mut Overlay, index: SealIndex) {
        let passed = self.adopted_index + 1..=index;
        self.adopted_index = index;

        let listed = self.network.checkpoints.iter().map(|listed| listed.checkpoint);
        for checkpoint in listed.filter(|checkpoint| passed.contains(&checkpoint.index)) {
            let id = checkpoint.id();
            let is_other = tables::seal(db, checkpoint.index)
                .is_some_and(|held| *held.checkpoint() != checkpoint);
            if !is_other && let Some(known) = self.known.get_mut(&id) {
                known.is_adopted = true;
                pruned::put(db, RowKind::AdoptedRestart, &id.0, &checkpoint.index);
            }
        }
    }

    pub(crate) fn network(&self) -> &Rc<Network> {
        &self.network
    }

    pub(crate) fn contradiction(&self) -> Option<[Checkpoint; 2]> {
        self.contradiction
    }

    pub(crate) fn get(&self, id: &Hash) -> Option<&KnownRestart> {
        self.known.get(id)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &KnownRestart> {
        self.known.values()
    }

    /// The first restart on our chain that the trust list has voided. There our chain leaves that
    /// of the other nodes.
    pub(crate) fn first_followed_void(&self) -> Option<&Checkpoint> {
        let followed = self.all().filter(|restart| restart.is_adopted && restart.is_void());
        followed.map(|restart| &restart.checkpoint).min_by_key(|checkpoint| checkpoint.index)
    }

    /// Whether two restarts count, and no chain can have both.
    pub(crate) fn has_clash(&self) -> bool {
        let counting = || self.all().filter(|restart| restart.counts());
        counting().any(|one| counting().any(|other| excludes(&one.checkpoint, &other.checkpoint)))
    }

    /// Whether a further restart can be stored.
    pub(crate) fn has_room(&self) -> bool {
        self.free_position().is_some()
    }

    /// Tells a new peer which restarts we hold. Call it before the peer is told our tip: then it
    /// has the restarts before it has any of our seals.
    pub(crate) fn greet(&self, ctx: &mut EventContext, peer: &Peer) {
        if !self.ids.is_empty() {
            send(ctx, vec![peer.id], self.announcement());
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
        match message {
            RestartMessage::Have(ids) => self.on_announcement(ctx, peers, from, ids),
            RestartMessage::Want(id) => self.serve(ctx, peers, from, id),
            // Signatures that do not count are no offence: the peer's file may name other keys.
            RestartMessage::Restart(restart) => {
                let cost = SIGNATURE_COST_BYTES * restart.signatures.len() as u64;
                charge_member(ctx, peers, from, cost);
                self.add(ctx, peers, lists, restart);
                if let Some(peer) = peers.peer_mut(from) {
                    self.note_if_void(ctx, peer, lists, restart);
                }
            }
        }
    }

    /// Stores a restart and sends it to all peers, if it is new and counts.
    pub(crate) fn add(
        &mut self,
        ctx: &mut EventContext,
        peers: &Peers,
        lists: &TrustLists,
        restart: &Restart,
    ) {
        let id = restart.checkpoint.id();
        let Some(position) = self.position_for(&id) else { return };
        if !restart.is_within_limits() {
            return;
        }
        ctx.budget.spend(restart.signatures.len());
        if !counts_on(&self.file, restart) {
            return;
        }

        pruned::put(&mut ctx.db, RowKind::Restart, &row_key(position), restart);
        if position < self.ids.len() || self.known.contains_key(&id) {
            *self = Restarts::open(lists, &ctx.db);
        } else {
            self.ids.push(id);
            self.learn(restart.checkpoint, self.standing_if_signed(restart), &ctx.db);
            self.list(&restart.to_listed());
        }
        send(ctx, ready_peers(peers), RestartMessage::Restart(Box::new(restart.clone())));
    }

    /// Lists the restarts that count here or that we follow. Dropped restarts are left out, so a
    /// peer that announces a voided restart is known to follow it.
    fn announcement(&self) -> RestartMessage {
        let held = self.ids.iter().filter(|id| !self.get(id).is_some_and(KnownRestart::is_dropped));
        RestartMessage::Have(held.copied().collect())
    }

    fn on_announcement(
        &self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        ids: &[Hash],
    ) {
        if let Some(peer) = peers.peer_mut(from) {
            let voided = ids.iter().filter_map(|id| self.get(id)?.to_voided());
            peer.void_restart = voided.min_by_key(|restart| restart.checkpoint.index).map(Box::new);
        }
        for id in ids.iter().filter(|id| self.position_for(id).is_some()) {
            send(ctx, vec![from], RestartMessage::Want(*id));
        }
    }

    fn serve(&self, ctx: &mut EventContext, peers: &mut Peers, to: PeerId, id: &Hash) {
        let Some(position) = self.ids.iter().position(|held| held == id) else { return };
        let Some(restart) = pruned::get(&ctx.db, RowKind::Restart, &row_key(position)) else {
            return;
        };

        let sent_before = ctx.out.count();
        send(ctx, vec![to], RestartMessage::Restart(restart));
        charge_member(ctx, peers, to, ctx.out.frame_bytes_from_output(sent_before));
    }

    /// Remembers that a peer follows a restart which would have counted under an earlier list.
    fn note_if_void(
        &self,
        ctx: &mut EventContext,
        peer: &mut Peer,
        lists: &TrustLists,
        restart: &Restart,
    ) {
        let checkpoint = restart.checkpoint;
        if self.get(&checkpoint.id()).is_some_and(|known| !known.is_void()) {
            // The keepers may have signed a voided restart anew.
            peer.void_restart.take_if(|voided| voided.checkpoint == checkpoint);
            return;
        }
        if let Some(voided) = &peer.void_restart
            && voided.checkpoint.index <= checkpoint.index
        {
            return;
        }

        for earlier in lists.earlier_networks() {
            ctx.budget.spend(restart.signatures.len());
            if counts_on(earlier, restart) {
                let is_by_present_keys = restart.is_signed_under(earlier.list_number(), &self.file);
                peer.void_restart =
                    Some(Box::new(VoidedRestart { checkpoint, is_by_present_keys }));
                return;
            }
        }
    }

    fn is_adopted(&self, id: &Hash) -> bool {
        self.get(id).is_some_and(|known| known.is_adopted)
    }

    /// Whether we lack the restart with this id, and would store it.
    fn is_wanted(&self, id: &Hash) -> bool {
        !self.ids.contains(id) && self.position_for(id).is_some()
    }

    /// The row in which we would store the restart with this id. Keepers who sign again after a
    /// list often sign the same checkpoint, which then takes the place of the voided one.
    fn position_for(&self, id: &Hash) -> Option<usize> {
        if self.file.restart_keys().is_empty() {
            return None;
        }
        match self.ids.iter().position(|held| held == id) {
            Some(position) => self.get(id)?.is_void().then_some(position),
            None => self.free_position(),
        }
    }

    /// The next unused row, or else that of a dropped restart.
    fn free_position(&self) -> Option<usize> {
        if self.ids.len() < RESTARTS_MAX {
            return Some(self.ids.len());
        }
        self.ids.iter().position(|id| self.get(id).is_some_and(KnownRestart::is_dropped))
    }

    /// Judges a stored restart. Until there is a list, its signatures are not checked again, since
    /// the owner may have written other keys into the file.
    fn standing_of(&self, restart: &Restart) -> RestartStanding {
        let file = &self.file;
        let has_no_list = ListMark::of(file).is_none();
        if has_no_list
            || file.checkpoints.contains(&restart.to_listed())
            || counts_on(file, restart)
        {
            return self.standing_if_signed(restart);
        }

        let mut earlier_lists = (0..file.list_number()).rev();
        let is_by_present_keys = earlier_lists.any(|number| restart.is_signed_under(number, file));
        RestartStanding::Voided { is_by_present_keys }
    }

    fn standing_if_signed(&self, restart: &Restart) -> RestartStanding {
        let listed = restart.to_listed();
        let fits_file = match self.file.listed(listed.checkpoint.index) {
            Some(in_file) => in_file.checkpoint == listed.checkpoint,
            None => self.file.with_checkpoint(&listed).is_ok(),
        };
        if fits_file { RestartStanding::Counts } else { RestartStanding::Outranked }
    }

    /// Remembers a restart, and finds out whether our chain rests on it.
    fn learn(&mut self, checkpoint: Checkpoint, standing: RestartStanding, db: &dyn DbView) {
        let id = checkpoint.id();
        let is_adopted = match tables::seal(db, checkpoint.index) {
            _ if checkpoint.index > self.adopted_index => false,
            Some(held) => *held.checkpoint() == checkpoint,
            // The seal is pruned. Releases up to 0.6.0 have not noted what they adopted, so we
            // assume that of a restart that counts.
            None => {
                let is_pruned = checkpoint.index < Floor::of(db).seal;
                pruned::get::<SealIndex>(db, RowKind::AdoptedRestart, &id.0).is_some()
                    || (is_pruned && standing == RestartStanding::Counts)
            }
        };
        self.known.insert(id, KnownRestart { checkpoint, standing, is_adopted });
    }

    /// Adds the checkpoint of a known restart to the network, unless something contradicts it.
    fn list(&mut self, listed: &Listed) {
        let new = listed.checkpoint;
        let Some(known) = self.get(&new.id()).copied() else { return };
        let is_listed = self.network.listed(new.index).is_some_and(|held| held.checkpoint == new);
        if is_listed || known.is_dropped() || known.standing == RestartStanding::Outranked {
            return;
        }

        match self.network.with_checkpoint(listed) {
            Ok(network) => self.network = Rc::new(network),
            // The file lists another checkpoint, over which the chain halts the node.
            Err(_) if known.is_void() => {}
            Err(_) => {
                let held = self.network.checkpoints.iter().map(|held| held.checkpoint);
                let nearest = held.min_by_key(|held| held.index.0.abs_diff(new.index.0));
                self.contradiction = nearest.map(|held| [held, new]);
            }
        }
    }
}

impl KnownRestart {
    pub(crate) fn counts(&self) -> bool {
        self.standing == RestartStanding::Counts
    }

    /// Whether the restart is void, and our chain does not rest on it.
    pub(crate) fn is_dropped(&self) -> bool {
        self.is_void() && !self.is_adopted
    }

    pub(crate) fn is_void(&self) -> bool {
        self.to_voided().is_some()
    }

    pub(crate) fn to_voided(self) -> Option<VoidedRestart> {
        let RestartStanding::Voided { is_by_present_keys } = self.standing else { return None };
        Some(VoidedRestart { checkpoint: self.checkpoint, is_by_present_keys })
    }
}

/// The network of the newest list, without the checkpoints that this list has voided. The owner may
/// have installed the network file of a restart before a later list voided that restart.
fn without_voided_checkpoints(lists: &TrustLists) -> Rc<Network> {
    let trusted = lists.network();
    let is_newer_than_file = !lists.earlier_networks().is_empty();
    if !is_newer_than_file {
        return trusted.clone();
    }
    let Some(list) = ListMark::of(trusted) else { return trusted.clone() };

    let mut network = Network::clone(trusted);
    network.checkpoints.retain(|listed| !list.voids(listed));
    Rc::new(network)
}

/// Whether `other` is a different checkpoint with the same or a later index that cannot follow
/// `one` on a chain.
fn excludes(one: &Checkpoint, other: &Checkpoint) -> bool {
    let is_in_order =
        one.index < other.index && one.round < other.round && one.height < other.height;
    one != other && one.index <= other.index && !is_in_order
}

/// The index of the newest round seal that a database has adopted.
fn newest_adopted_index(db: &dyn DbView) -> SealIndex {
    let key = db.last(Table::States).and_then(|(key, _)| key.try_into().ok());
    key.map_or(SealIndex::GENESIS, SealIndex::from_be_bytes)
}

/// Whether the network's trust list names a restart, or its keys have signed it.
fn counts_on(network: &Network, restart: &Restart) -> bool {
    let Restart { checkpoint, voters, .. } = restart;
    if ListMark::of(network).is_some_and(|mark| mark.restarts.contains(&checkpoint.id())) {
        voters_digest(voters) == checkpoint.voters
    } else {
        restart.missing_signatures(network) == 0
    }
}

/// The restarts in a database, in the order of their arrival.
pub fn stored_restarts(db: &dyn DbView) -> Vec<Restart> {
    pruned::rows(db, RowKind::Restart, &[]).map(|(_, restart)| restart).collect()
}

fn ready_peers(peers: &Peers) -> Vec<PeerId> {
    peers.ready().map(|peer| peer.id).collect()
}

fn row_key(position: usize) -> [u8; 8] {
    (position as u64).to_be_bytes()
}

fn send(ctx: &mut EventContext, peers: Vec<PeerId>, message: RestartMessage) {
    ctx.out.broadcast(peers, PeerMessage::Restart(message));
}

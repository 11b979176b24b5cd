//! Connections: whom we dial, who may stay connected, and who is closed (`docs/protocol.md` §11).
//!
//! Anybody can connect to us, and then say nothing, flood us, or claim to be a masternode. So every wait has a deadline, every
//! peer has a budget, and before anything else a peer must prove its key in its hello. A peer that sends what no honest node
//! sends is *banned*: for a few minutes we do not dial it, and refuse its hello. The plan of the round says whom we dial
//! (our *dial list*). What peers say about blocks and messages is other machines' business.

mod accepted;
mod bans;
mod budget;
mod clocks;
mod dial_list;
mod dialler;
mod disconnect_history;
mod eviction;
mod mesh;
mod peer;
mod probes;
mod reliability;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::contract::event::{Fault, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::limits::Limits;
use crate::contract::note::Note;
use crate::contract::status::BannedPeer;
use crate::rules::names::Names;
use crate::rules::plan::Plan;
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::clock::{Monotonic, Now};
use crate::types::endpoint::{Endpoint, Family};
use crate::types::hash::Hash;
use crate::types::key::{PublicKey, SecretKey, Verifier};
use crate::types::message::{ByeReason, Hello, Message};
use crate::types::network::Network;
use crate::types::rng::Rng;

use bans::{BAN_MS, Bans};
use budget::Budgets;
use dialler::Dialler;
pub use dialler::Target;
pub use disconnect_history::{Disconnect, DisconnectHistory};
pub use eviction::{MemberAddresses, before_identity};
use mesh::Mesh;
pub use peer::Peer;
use probes::Probes;
use reliability::Reliability;
pub use reliability::{ClosedPeer, Lottery, answer_ms};

/// A connection says who it is within this time.
const GREETING_MS: u64 = 10_000;
/// A peer is pinged when it was not for half a slot, but within these bounds: a member that loses its power says nothing, and others must
/// notice it soon.
const QUIET_MIN_MS: u64 = 5_000;
const QUIET_MAX_MS: u64 = 20_000;
/// A ping is answered within this time.
const PONG_MS: u64 = 15_000;

/// All connections.
pub struct Peers {
    network: Rc<Network>,
    key: SecretKey,
    own: PublicKey,
    verifier: Verifier,
    limits: Limits,
    rng: Rng,
    peers: BTreeMap<PeerId, Peer>,
    keys: BTreeMap<PublicKey, PeerId>,
    bans: Bans,
    budgets: Budgets,
    disconnects: DisconnectHistory,
    reliability: Reliability,
    dialler: Dialler,
    /// Whether a third of the members cannot be reached, not even through others.
    is_split: bool,
    probes: Probes,
    mesh: Mesh,
    /// With 8 masternodes on the dial list: the fifth lowest and the fifth highest of their clocks (`Peer::clock`), or `None` if
    /// we know fewer than five. If our clock is ahead of the first, it is ahead of more than half of the list. If it is behind
    /// the second, it is behind more than half. Both are stored because they are needed at every event.
    majority_clocks: (Option<i128>, Option<i128>),
    /// What says who has us on its dial list: nothing before the first round.
    round: Option<(Rc<Anchor>, Rc<Plan>)>,
    members: MemberAddresses,
    /// When we have last accepted a connection, in each family.
    accepted_at: BTreeMap<Family, Monotonic>,
    /// Counts changes of connections, of their tips and of the dial list.
    changes: u64,
    /// Connections that ended during the event.
    closed: Vec<ClosedPeer>,
    /// Nothing is due before this.
    due: Monotonic,
}

impl Peers {
    /// No connection yet.
    pub fn new(
        network: Rc<Network>,
        key: SecretKey,
        verifier: Verifier,
        limits: Limits,
        rng: Rng,
    ) -> Peers {
        Peers {
            own: key.public(),
            network,
            key,
            verifier,
            limits,
            rng,
            peers: BTreeMap::new(),
            keys: BTreeMap::new(),
            bans: Bans::default(),
            budgets: Budgets::default(),
            disconnects: DisconnectHistory::default(),
            reliability: Reliability::default(),
            dialler: Dialler::default(),
            is_split: false,
            probes: Probes::default(),
            mesh: Mesh::default(),
            majority_clocks: (None, None),
            round: None,
            members: MemberAddresses::default(),
            accepted_at: BTreeMap::new(),
            changes: 0,
            closed: Vec::new(),
            due: Monotonic(0),
        }
    }

    /// A connection, greeted or not.
    pub fn get(&self, peer: PeerId) -> Option<&Peer> {
        self.peers.get(&peer)
    }

    /// The same, to change.
    pub(crate) fn peer_mut(&mut self, peer: PeerId) -> Option<&mut Peer> {
        self.changes += 1;
        self.peers.get_mut(&peer)
    }

    /// All connections, by number.
    pub fn all(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values()
    }

    /// Those that have proven who they are.
    pub fn ready(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(|peer| peer.is_ready())
    }

    /// How many peers are banned now.
    pub(crate) fn ban_count(&self) -> usize {
        self.bans.count()
    }

    /// The latest bans, with their reasons.
    pub fn banned(&self, now: Monotonic, names: Names<'_>) -> Vec<BannedPeer> {
        self.bans.status(now, names)
    }

    /// How the last connections ended.
    pub fn disconnects(&self) -> &DisconnectHistory {
        &self.disconnects
    }

    /// Another number than before if `dial_list_sharing` may give another answer.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// All that a ping or pong can change for other machines: the connections, and whether our
    /// clock agrees with theirs.
    pub(crate) fn standing(&self, now: Now) -> (u64, bool, bool) {
        (self.changes, self.is_clock_ahead(now), self.is_clock_behind(now))
    }

    /// A connection stands. The side that has accepted it greets first. When too many have not said yet who they are, one of them
    /// gives way.
    pub fn connected(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        endpoint: Endpoint,
        dialled: bool,
        channel: Hash,
    ) {
        let mut peer = Peer::new(id, endpoint, dialled, channel, ctx.now.mono);
        peer.is_probe = dialled && self.probes.has(&endpoint);
        if !dialled {
            self.accepted_at.insert(endpoint.family(), ctx.now.mono);
        }
        self.add(ctx, peer);
    }

    fn add(&mut self, ctx: &mut EventContext, peer: Peer) {
        self.due = Monotonic(0);
        let Peer { id, is_probe, dialled, .. } = peer;
        self.peers.insert(id, peer);
        if !is_probe && self.make_room(ctx, id) && !dialled {
            self.send_hello(ctx, id);
        }
    }

    fn send_hello(&self, ctx: &mut EventContext, id: PeerId) {
        let Some(peer) = self.peers.get(&id) else { return };
        let connection = (&peer.channel, peer.dialled);
        let hello = Hello::sign(&self.key, &self.network.id(), connection, &self.verifier);
        ctx.out.send(id, Message::Hello(hello));
    }

    /// A peer says who it is. Returns whether it is ready now.
    pub fn hello(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        hello: &Hello,
        state: &SealedState,
    ) -> bool {
        self.due = Monotonic(0);
        let Some(peer) = self.peers.get(&id) else { return false };
        if peer.is_ready() {
            self.close(ctx, id, ByeReason::Protocol);
            return false;
        }
        ctx.budget.spend(1);
        if peer.is_probe {
            self.probe_greeted(ctx, id, hello);
            return false;
        }
        let dialled = peer.dialled;
        if let Err(reason) = self.check_hello(id, hello) {
            self.close(ctx, id, reason);
            return false;
        }
        if dialled {
            self.send_hello(ctx, id);
        }
        let address = self.network.address_of(&hello.key);
        let masternode = self.is_member(&address, state);
        if let Some(other) = self.keys.get(&hello.key).copied() {
            let duplicate = self.duplicate(id, other, &hello.key);
            self.close(ctx, duplicate, ByeReason::Duplicate);
            if duplicate == id {
                return false;
            }
        }
        let dials_us = masternode && self.is_dialled_by(&address);
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        peer.greeted(ctx.now.mono, hello, address, masternode);
        if masternode {
            // This must come after the old connection is closed (above), because that stores what is left of the budget. Before
            // that nothing is stored, and the masternode would get a full budget each time it connects again.
            peer.budget = self.budgets.came(&hello.key, ctx.now.mono);
        }
        peer.dials_us = dials_us;
        peer.is_detour = peer.is_of_dial() && self.dialler.is_detour(&peer.endpoint, &hello.key);
        peer.on_dial_list = self.dialler.has(&hello.key);
        self.changes += 1;
        self.keys.insert(hello.key, id);
        if masternode && peer.relayed.is_none() {
            self.met_directly(&hello.key);
        }
        if !self.make_room(ctx, id) {
            return false;
        }
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let endpoint = peer.endpoint;
        // At once, so that delay and clock are known from the start.
        let nonce = self.rng.next_u64();
        peer.pinged(ctx.now.mono, nonce);
        ctx.out.send(id, Message::Ping { nonce });
        ctx.out.note(Note::PeerReady { peer: id, key: hello.key, endpoint });
        true
    }

    /// The other side, or the network, ended a connection.
    pub(crate) fn disconnected(&mut self, ctx: &mut EventContext, id: PeerId, fault: Fault) {
        self.due = Monotonic(0);
        let Some(peer) = self.forget(ctx.now.mono, id) else { return };
        self.end_dial(ctx, &peer, peer.bye);
        let (by_us, code, message) = match fault {
            Fault::None => match peer.bye {
                Some(reason) => (false, reason.code(), reason.to_string()),
                None => (false, "gone", "it went away".to_owned()),
            },
            Fault::Stuck => (true, "stuck", "does not read what it is sent".to_owned()),
            Fault::Damaged => (true, "damaged", "what it sent was damaged on the way".to_owned()),
            Fault::Malformed => (true, "malformed", "sent what no node sends".to_owned()),
        };
        let (endpoint, dialled, key, at) = (peer.endpoint, peer.dialled, peer.key, ctx.now.mono);
        let end = Disconnect { endpoint, dialled, key, by_us, code, message, at, count: 1 };
        self.disconnects.add(end);
        match fault {
            Fault::None | Fault::Stuck | Fault::Damaged => {}
            Fault::Malformed => self.add_ban(ctx, &peer, ByeReason::Invalid),
        }
    }

    /// Ends a connection, saying why. If we had dialled it, we wait before we dial again, because the cause may last.
    pub fn close(&mut self, ctx: &mut EventContext, id: PeerId, reason: ByeReason) {
        let Some(peer) = self.forget(ctx.now.mono, id) else { return };
        if let Some(closed) = self.closed.last_mut() {
            closed.is_rotated = matches!(reason, ByeReason::Rotation | ByeReason::Full);
        }
        self.due = Monotonic(0);
        ctx.out.close(id, reason);
        ctx.out.note(Note::PeerClosed { peer: id, key: peer.key, reason });
        let end = Disconnect::of_bye(peer.endpoint, reason, ctx.now.mono);
        self.disconnects.add(Disconnect { dialled: peer.dialled, key: peer.key, ..end });
        self.end_dial(ctx, &peer, Some(reason));
    }

    /// Ends a connection because of what the peer did, and bans the peer.
    pub(crate) fn ban(&mut self, ctx: &mut EventContext, id: PeerId, reason: ByeReason) {
        let Some(peer) = self.peers.get(&id).cloned() else { return };
        self.close(ctx, id, reason);
        self.add_ban(ctx, &peer, reason);
    }

    /// Takes what a frame costs from the peer's budget. Closes the connection when the budget is spent, or when the peer sends
    /// anything but hello or bye before its hello. False when the connection is gone.
    pub fn spend(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        message: &Message,
        bytes: u32,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        if !peer.is_ready() && !matches!(message, Message::Hello(_) | Message::Bye(_)) {
            self.close(ctx, id, ByeReason::Protocol);
            return false;
        }
        if matches!(message, Message::Space(it) if it.is_of_read()) {
            peer.budget.discount();
        }
        if !peer.spend(ctx.now.mono, bytes) {
            self.close(ctx, id, ByeReason::Budget);
            return false;
        }
        true
    }

    /// Like [`Peers::spend`], for the frame of an extension.
    pub(crate) fn spend_extension(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        bytes: u32,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let reason = match peer.is_ready() {
            true if peer.spend(ctx.now.mono, bytes) => return true,
            true => ByeReason::Budget,
            false => ByeReason::Protocol,
        };
        self.close(ctx, id, reason);
        false
    }

    /// A quick seal is certified: masternodes may send the frames of the next one.
    pub(crate) fn earn_seal(&mut self) {
        self.peers.values_mut().filter(|it| it.masternode).for_each(|it| it.budget.earn_seal());
    }

    /// What a peer sent was an answer, or not: what we asked for is not charged by its length.
    pub fn answered(&mut self, id: PeerId, asked: bool, bytes: u32) {
        if let Some(peer) = self.peers.get_mut(&id).filter(|_| asked) {
            peer.budget.refund(bytes);
        }
    }

    /// A peer pays for something as if it had sent a frame of so many bytes. False when it is gone for it.
    pub fn charge(&mut self, ctx: &mut EventContext, id: PeerId, bytes: u64) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let is_paid = peer.budget.spend(ctx.now.mono, bytes, peer.masternode);
        if !is_paid {
            self.close(ctx, id, ByeReason::Budget);
        }
        is_paid
    }

    /// A peer says why it closes, before it does.
    pub fn bye(&mut self, id: PeerId, reason: ByeReason) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.bye = Some(reason);
        }
    }

    /// Answers a ping.
    pub fn ping(&self, ctx: &mut EventContext, id: PeerId, nonce: u64) {
        ctx.out.send(id, Message::Pong { nonce, clock: ctx.now.wall });
    }

    /// Takes the answer to ours: round-trip time and the peer's clock.
    pub fn pong(&mut self, now: Now, id: PeerId, nonce: u64, clock: u64) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.ponged(now, nonce, clock);
            self.compare_clocks();
        }
    }

    /// Deadlines, pings, dials.
    pub fn tick(&mut self, ctx: &mut EventContext) {
        if ctx.now.mono < self.due {
            return;
        }
        let quiet_ms = (self.network.clock.slot_ms / 2).clamp(QUIET_MIN_MS, QUIET_MAX_MS);
        let mut due = ctx.now.mono.plus(quiet_ms);
        // Peers that we would ping soon are pinged now, so that the node wakes once for all of them.
        let soon = ctx.now.mono.plus(quiet_ms / 2);
        let mut late = Vec::new();
        for peer in self.peers.values_mut() {
            let deadline = peer.deadline(quiet_ms);
            let reached = if peer.waits() { ctx.now.mono } else { soon };
            match peer.waits() {
                _ if deadline > reached => due = due.min(deadline),
                true => late.push(peer.id),
                false => {
                    let nonce = self.rng.next_u64();
                    peer.pinged(ctx.now.mono, nonce);
                    due = due.min(ctx.now.mono.plus(PONG_MS));
                    ctx.out.send(peer.id, Message::Ping { nonce });
                }
            }
        }
        for id in late {
            self.close(ctx, id, ByeReason::Timeout);
        }
        self.bans.expire(ctx.now.mono);
        for id in self.dialler.replaced(ctx.now.mono, &self.peers, &self.keys) {
            self.close(ctx, id, ByeReason::Rotation);
        }
        due = self.tick_mesh(ctx).map_or(due, |at| due.min(at));
        self.due = due.min(self.dial(ctx));
    }

    /// Connections that ended since this was last asked, whoever ended them.
    pub(crate) fn take_closed(&mut self) -> Vec<ClosedPeer> {
        std::mem::take(&mut self.closed)
    }

    /// When `tick` has something to do next.
    pub fn due(&self) -> Monotonic {
        self.due
    }

    /// Checks a hello. If we have dialled, the dialler learns who is there, even if we do not want the connection.
    fn check_hello(&mut self, id: PeerId, hello: &Hello) -> Result<(), ByeReason> {
        let peer = self.peers.get(&id).ok_or(ByeReason::Protocol)?;
        // It has dialled where we have not.
        let connection = (&peer.channel, !peer.dialled);
        let is_signed = hello.is_signed(&self.network.id(), connection, &self.verifier);
        if is_signed && peer.is_of_dial() {
            self.dialler.answered(peer.endpoint, hello.key);
        }
        if hello.key == self.own {
            return Err(ByeReason::Own);
        }
        if !is_signed {
            return Err(ByeReason::Identity);
        }
        let is_expected = match peer.relayed {
            Some(relayed) => relayed.member == hello.key,
            None => !peer.dialled || self.dialler.may_answer(&peer.endpoint, &hello.key),
        };
        if !is_expected {
            return Err(ByeReason::Identity);
        }
        if self.bans.contains(&hello.key) {
            return Err(ByeReason::Banned);
        }
        // Whoever holds an address that we dial can pass our bytes on to any node. If that node got our hello, it would replace our
        // direct connection by one that the holder can delay or cut.
        let old = self.keys.get(&hello.key).and_then(|id| self.peers.get(id));
        let is_better = |old: &Peer| {
            old.relayed.is_some()
                || old.is_detour
                    && peer.relayed.is_none()
                    && !self.dialler.is_detour(&peer.endpoint, &hello.key)
        };
        if peer.dialled && old.is_some_and(|old| !is_better(old)) {
            return Err(ByeReason::Duplicate);
        }
        Ok(())
    }

    /// Which of two connections to one key is closed. Two nodes may dial each other at the same moment, and see the two hellos in
    /// different order. If each kept the first, both connections could be closed. So both keep the one dialled by the node with
    /// the lower key. If one node has dialled both, the older one is closed: it is a detour, or left over from before a restart.
    /// Before all that, a direct connection wins over a relayed one.
    fn duplicate(&self, new: PeerId, old: PeerId, key: &PublicKey) -> PeerId {
        let is_relayed = |id: &PeerId| self.peers.get(id).is_some_and(|it| it.relayed.is_some());
        if is_relayed(&old) || is_relayed(&new) {
            return if is_relayed(&old) { old } else { new };
        }
        let dialled = |id: &PeerId| self.peers.get(id).is_some_and(|peer| peer.dialled);
        if dialled(&old) && !dialled(&new) && self.own < *key { new } else { old }
    }

    fn add_ban(&mut self, ctx: &mut EventContext, peer: &Peer, reason: ByeReason) {
        if let Some(key) = peer.key {
            self.bans.add(key, peer, reason, ctx.now.mono);
        }
        let (key, endpoint) = (peer.key, peer.endpoint);
        ctx.out.note(Note::PeerBanned { key, endpoint, reason, for_ms: BAN_MS });
    }

    fn forget(&mut self, now: Monotonic, id: PeerId) -> Option<Peer> {
        let peer = self.peers.remove(&id)?;
        self.changes += 1;
        if let Some(key) = peer.key.filter(|_| peer.masternode) {
            self.budgets.left(key, peer.budget, now);
            self.dialler.lost(&key, now);
        }
        self.closed.push(ClosedPeer { peer: peer.clone(), is_rotated: false });
        if let Some(key) = peer.key.filter(|key| self.keys.get(key) == Some(&id)) {
            self.keys.remove(&key);
        }
        self.compare_clocks();
        Some(peer)
    }
}

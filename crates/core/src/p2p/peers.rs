//! Connections: whom we dial, who may stay connected, and who is closed (`docs/protocol.md` §11).
//!
//! Anybody can connect to us, and then say nothing, flood us, or claim to be a masternode. So every
//! wait has a deadline, every peer has a budget, and before anything else a peer must prove its key
//! in its hello. A peer that sends what no honest node sends is *banned*: for a few minutes we do
//! not dial it, and refuse its hello. The plan of the round says whom we dial (our *dial list*).
//! What peers say about blocks and messages is handled elsewhere.

mod bans;
mod budget;
mod clocks;
mod dial_list;
mod dialler;
mod disconnect_history;
mod eviction;
mod mesh;
mod outdated;
mod patience;
mod peer;
mod pings;
mod probes;
mod reliability;
#[cfg(test)]
mod tests;
mod visits;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;

use crate::contract::event::{Blame, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::limits::Limits;
use crate::contract::note::Note;
use crate::contract::status::BannedPeer;
use crate::rules::names::Names;
use crate::rules::plan::{Plan, is_on_dial_list};
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::address::Address;
use crate::types::clock::{Monotonic, Now, SealIndex};
use crate::types::endpoint::{Endpoint, Family};
use crate::types::hash::Hash;
use crate::types::key::{PublicKey, SecretKey, Verifier};
use crate::types::message::{ByeReason, Hello, PeerMessage, Tip};
use crate::types::network::{Network, Source};
use crate::types::rng::Rng;
use crate::types::version::OLDEST_PEER;

use bans::{BAN_MS, Bans};
use budget::{BYTES_PER_BUDGET_UNIT, DisconnectedPeerBudgets};
use dialler::Dialler;
use eviction::choose_evicted;
use mesh::Mesh;
use outdated::OutdatedMembers;
use patience::Patience;
use pings::PingTime;
use probes::PortProbes;
use reliability::Reliability;

pub use dialler::Target;
pub use disconnect_history::{Disconnect, DisconnectHistory};
pub use eviction::{MemberIps, choose_evicted_stranger};
pub use peer::Peer;
pub use reliability::{ClosedPeer, Lottery, answer_ms};

/// After a peer has asked us for votes, we forward other voters' votes to it for this many seals.
const VOTE_REQUEST_MEMORY_SEALS: u64 = 64;
/// A new connection must send its hello within this time.
const HELLO_TIMEOUT_MS: u64 = 10_000;
/// A peer must answer a ping within this time.
const PONG_TIMEOUT_MS: u64 = 15_000;

/// All connections of the node, with the state that decides whom to dial and whom to disconnect.
pub struct Peers {
    pub(super) network: Rc<Network>,
    key: SecretKey,
    own_key: PublicKey,
    pub(super) verifier: Verifier,
    limits: Limits,
    rng: Rng,
    peers: BTreeMap<PeerId, Peer>,
    /// The connection of each proven key. It lists exactly the ready peers, and no two share a key.
    ids_by_key: BTreeMap<PublicKey, PeerId>,
    bans: Bans,
    budgets: DisconnectedPeerBudgets,
    disconnects: DisconnectHistory,
    reliability: Reliability,
    dialler: Dialler,
    patience: Patience,
    /// Whether a third of the members cannot be reached, not even through others.
    is_partitioned: bool,
    probes: PortProbes,
    mesh: Mesh,
    /// With 8 masternodes on the dial list: the fifth lowest and the fifth highest of their clocks
    /// (`Peer::clock`), or `None` if we know fewer than five. If our clock is ahead of the first,
    /// it is ahead of more than half of the list. If it is behind the second, it is behind more
    /// than half. Both are stored because they are needed at every event.
    majority_clock_bounds: (Option<i128>, Option<i128>),
    /// The anchor and plan of the current round, which determine who has us on their dial list.
    /// `None` before the first round.
    round_plan: Option<(Rc<Anchor>, Rc<Plan>)>,
    member_count_by_ip: MemberIps,
    /// When we last accepted a connection over IPv4 and over IPv6.
    last_inbound_at: BTreeMap<Family, Monotonic>,
    /// Counts changes of connections and of the dial list.
    change_count: u64,
    /// Counts the dials that have failed.
    failed_dial_count: u64,
    /// Counts the tips that peers have announced.
    tip_count: u64,
    outdated: OutdatedMembers,
    /// Connections that ended during the event.
    closed: Vec<ClosedPeer>,
    /// `tick` has no work before this time.
    next_tick_at: Monotonic,
    next_pings_at: Monotonic,
}

impl Peers {
    /// Starts without connections or dial targets.
    pub fn new(
        network: Rc<Network>,
        key: SecretKey,
        verifier: Verifier,
        limits: Limits,
        rng: Rng,
    ) -> Peers {
        Peers {
            own_key: key.public(),
            network,
            key,
            verifier,
            limits,
            rng,
            peers: BTreeMap::new(),
            ids_by_key: BTreeMap::new(),
            bans: Bans::default(),
            budgets: DisconnectedPeerBudgets::default(),
            disconnects: DisconnectHistory::default(),
            reliability: Reliability::default(),
            dialler: Dialler::default(),
            patience: Patience::default(),
            is_partitioned: false,
            probes: PortProbes::default(),
            mesh: Mesh::default(),
            majority_clock_bounds: (None, None),
            round_plan: None,
            member_count_by_ip: MemberIps::default(),
            last_inbound_at: BTreeMap::new(),
            change_count: 0,
            failed_dial_count: 0,
            tip_count: 0,
            outdated: OutdatedMembers::default(),
            closed: Vec::new(),
            next_tick_at: Monotonic(0),
            next_pings_at: Monotonic(0),
        }
    }

    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    /// The connection with this id, whether or not the peer has sent its hello.
    pub fn get(&self, peer: PeerId) -> Option<&Peer> {
        self.peers.get(&peer)
    }

    /// Gives mutable access to a connection, and counts that in [`Peers::changes`].
    pub(crate) fn peer_mut(&mut self, peer: PeerId) -> Option<&mut Peer> {
        self.change_count += 1;
        self.peers.get_mut(&peer)
    }

    /// Gives access to a connection for bookkeeping to which no other part has to react.
    pub(crate) fn peer_mut_uncounted(&mut self, peer: PeerId) -> Option<&mut Peer> {
        self.peers.get_mut(&peer)
    }

    /// All connections, in the order of their ids.
    pub fn all(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values()
    }

    /// The peers that have proven their keys, without those that are only visited or visiting (§25).
    pub fn ready(&self) -> impl Iterator<Item = &Peer> {
        self.ready_or_visiting().filter(|peer| !peer.is_visit)
    }

    /// The peers that have proven that they are members.
    pub(crate) fn masternodes(&self) -> impl Iterator<Item = &Peer> {
        self.ready().filter(|peer| peer.masternode)
    }

    /// The members that may not hear all voters first hand in the voting on this seal: those that
    /// have lately asked us for votes, and all members if we lack a connection to a voter ourselves.
    pub(crate) fn members_out_of_reach(
        &self,
        index: SealIndex,
        voter_count: usize,
    ) -> impl Iterator<Item = &Peer> {
        let reaches_all = self.masternodes().count() + 1 >= voter_count;
        self.masternodes().filter(move |peer| {
            !reaches_all
                || peer
                    .asked_for_votes_on_seal
                    .is_some_and(|asked| index <= asked.plus(VOTE_REQUEST_MEMORY_SEALS))
        })
    }

    /// Whether we and this peer ask each other for the announcements of long blocks (§11).
    pub(crate) fn asks_for_announcements(&self, peer: &Peer) -> bool {
        self.network.source == Source::Ledger && peer.masternode
    }

    /// Whether peers send each other compact messages on this network (§11).
    pub(crate) fn uses_compact_messages(&self) -> bool {
        self.network.source == Source::Ledger
    }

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

    /// A counter that grows whenever a connection, a peer's tip or the dial list may have changed.
    pub fn changes(&self) -> u64 {
        self.change_count + self.tip_count
    }

    /// Like [`Peers::changes`], but without the tips, which move with each block.
    pub(crate) fn connection_changes(&self) -> u64 {
        self.change_count
    }

    /// Like [`Peers::connection_changes`], with the dials that have failed.
    pub(crate) fn dial_changes(&self) -> u64 {
        self.change_count + self.failed_dial_count
    }

    /// By how much time limits and pauses are multiplied at present (`peers/patience.rs`).
    pub(crate) fn patience(&self, now: Monotonic) -> u64 {
        self.patience.factor(now)
    }

    /// Whether more than a third of our connected members answer late, in a large network. Then
    /// they or we have too much to do, and silence means nothing. The members with open ports are
    /// also counted as a group of their own: an idle board answers at once, even if all that it
    /// passes on is stuck at such a member.
    pub(crate) fn is_overloaded(&self, now: Monotonic) -> bool {
        let with_open_port = self.masternodes().filter(|peer| peer.has_open_port() == Some(true));
        self.is_large_network()
            && (is_over_a_third_late(self.masternodes(), now)
                || is_over_a_third_late(with_open_port, now))
    }

    pub(crate) fn tip_count(&self) -> u64 {
        self.tip_count
    }

    pub(crate) fn set_tip(&mut self, peer: PeerId, tip: Tip) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.tip = Some(tip);
            self.tip_count += 1;
        }
    }

    /// The members that were lately refused because their release is too old, with their versions.
    pub(crate) fn outdated_members(
        &self,
        now: Monotonic,
    ) -> impl Iterator<Item = (PublicKey, u32)> {
        self.outdated.list(now)
    }

    /// All that a ping or pong can change for other machines: the connections, and whether our
    /// clock agrees with theirs.
    pub(crate) fn change_marker(&self, now: Now) -> (u64, bool, bool) {
        (self.changes(), self.is_clock_ahead(now), self.is_clock_behind(now))
    }

    /// Registers a new connection. The side that accepted it sends its hello first. If too many
    /// connections are waiting for a hello, one of them is evicted.
    pub fn connected(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        endpoint: Endpoint,
        dialled: bool,
        channel: Hash,
    ) {
        let mut peer = Peer::new(id, endpoint, dialled, channel, ctx.now.mono);
        peer.is_probe = dialled && self.probes.is_probing(&endpoint);
        if !dialled {
            self.last_inbound_at.insert(endpoint.family(), ctx.now.mono);
        }
        self.add(ctx, peer);
    }

    fn add(&mut self, ctx: &mut EventContext, peer: Peer) {
        self.next_tick_at = Monotonic(0);
        let Peer { id, is_probe, dialled, .. } = peer;
        self.peers.insert(id, peer);
        if is_probe {
            return;
        }
        let is_kept = self.evict_if_over_limit(ctx, id);
        if is_kept && !dialled {
            self.send_hello(ctx, id);
        }
    }

    fn send_hello(&self, ctx: &mut EventContext, id: PeerId) {
        let Some(peer) = self.peers.get(&id) else { return };
        let connection = (&peer.channel, peer.dialled);
        let hello = Hello::sign(&self.key, &self.network.id(), connection, &self.verifier);
        ctx.out.send(id, PeerMessage::Hello(hello));
    }

    /// Handles a peer's hello. Returns whether the peer has proven its key and stays connected.
    pub fn hello(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        hello: &Hello,
        state: &SealedState,
    ) -> bool {
        self.next_tick_at = Monotonic(0);
        let Some(peer) = self.peers.get(&id) else { return false };
        if peer.is_ready() {
            self.close(ctx, id, ByeReason::Protocol);
            return false;
        }

        ctx.budget.spend(1);
        if peer.is_probe {
            self.on_probe_hello(ctx, id, hello);
            return false;
        }

        let dialled = peer.dialled;
        if let Err(reason) = self.check_hello(id, hello) {
            self.close(ctx, id, reason);
            return false;
        }

        let address = self.network.address_of(&hello.key);
        let masternode = self.is_member(&address, state);
        if hello.version < OLDEST_PEER {
            if masternode {
                self.outdated.add(hello.key, hello.version, ctx.now.mono);
            }
            self.close(ctx, id, ByeReason::Outdated);
            return false;
        }
        self.outdated.remove(&hello.key);

        if dialled {
            self.begin_visit(ctx, id, hello);
            self.send_hello(ctx, id);
        }
        if let Some(other) = self.ids_by_key.get(&hello.key).copied() {
            let duplicate = self.duplicate_to_close(id, other, &hello.key, ctx.now.mono);
            self.close(ctx, duplicate, ByeReason::Duplicate);
            if duplicate == id {
                return false;
            }
        }

        let dials_us = masternode && self.is_dialled_by(&address);
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        peer.greeted(ctx.now.mono, hello, address, masternode);
        if masternode {
            // This must come after the old connection is closed (above), because that stores what
            // is left of the budget. Before that nothing is stored, and the masternode would get a
            // full budget each time it connects again.
            peer.budget = self.budgets.restore(&hello.key, ctx.now.mono);
        }
        peer.dials_us = dials_us;
        peer.is_detour = peer.is_direct_dial()
            && self.dialler.is_endpoint_of_other_target(&peer.endpoint, &hello.key);
        peer.on_dial_list = self.dialler.is_on_dial_list(&hello.key);

        if !peer.is_visitor() {
            self.change_count += 1;
        }
        self.ids_by_key.insert(hello.key, id);
        if masternode && peer.relayed.is_none() {
            self.on_direct_connection(&hello.key);
        }

        if !self.evict_if_over_limit(ctx, id) {
            return false;
        }

        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let endpoint = peer.endpoint;
        // Ping at once, so that the round-trip time and the peer's clock are known from the start.
        if !peer.is_visit {
            let nonce = self.rng.next_u64();
            peer.pinged(ctx.now.mono, nonce);
            ctx.out.send(id, PeerMessage::Ping { nonce });
        }
        ctx.out.note(Note::PeerReady { peer: id, key: hello.key, endpoint });
        true
    }

    /// Handles a connection that the peer, the network or the driver has ended.
    pub(crate) fn on_disconnected(&mut self, ctx: &mut EventContext, id: PeerId, fault: Blame) {
        self.next_tick_at = Monotonic(0);
        let Some(peer) = self.remove_peer(ctx.now.mono, id) else { return };
        self.end_dial(ctx, &peer, peer.bye);

        let (by_us, code, message) = match fault {
            Blame::None => match peer.bye {
                Some(reason) => (false, reason.code(), reason.to_string()),
                None => (false, "gone", "it went away".to_owned()),
            },
            Blame::Stuck => (true, "stuck", "does not read what it is sent".to_owned()),
            Blame::Damaged => (true, "damaged", "what it sent was damaged on the way".to_owned()),
            Blame::Malformed => (true, "malformed", "sent what no node sends".to_owned()),
        };

        self.disconnects.add(Disconnect {
            endpoint: peer.endpoint,
            dialled: peer.dialled,
            key: peer.key,
            by_us,
            code,
            message,
            at: ctx.now.mono,
            count: 1,
        });
        if fault == Blame::Malformed {
            self.add_ban(ctx, &peer, ByeReason::Invalid);
        }
    }

    /// Ends a connection, saying why. If we had dialled it, we wait before we dial again, because
    /// the cause may last.
    pub fn close(&mut self, ctx: &mut EventContext, id: PeerId, reason: ByeReason) {
        let Some(peer) = self.remove_peer(ctx.now.mono, id) else { return };
        if let Some(closed) = self.closed.last_mut() {
            closed.is_rotated = matches!(reason, ByeReason::Rotation | ByeReason::Full);
        }
        self.next_tick_at = Monotonic(0);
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

    /// Charges a frame to the peer's budget. Closes the connection if the budget is exhausted, or
    /// if the peer sends anything but hello or bye before its hello. Returns false if the
    /// connection is gone.
    pub fn spend(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        message: &PeerMessage,
        bytes: u32,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        if !peer.is_ready() && !matches!(message, PeerMessage::Hello(_) | PeerMessage::Bye(_)) {
            self.close(ctx, id, ByeReason::Protocol);
            return false;
        }
        if matches!(message, PeerMessage::Ping { .. }) {
            peer.record_their_ping(ctx.now.mono);
        }
        if matches!(message, PeerMessage::Space(message) if message.is_fresh_read()) {
            peer.budget.discount_read_frame();
        }
        if !peer.spend(ctx.now.mono, bytes) {
            self.close(ctx, id, ByeReason::Budget);
            return false;
        }
        true
    }

    /// Tops up the budgets of masternodes after a quick seal, to pay for the frames of the next
    /// one.
    pub(crate) fn top_up_budgets_after_seal(&mut self) {
        for peer in self.peers.values_mut().filter(|peer| peer.masternode) {
            peer.budget.top_up_after_seal();
        }
    }

    /// Refunds the cost of a frame's length if we had `asked` for that frame.
    pub fn answered(&mut self, id: PeerId, asked: bool, bytes: u32) {
        if asked && let Some(peer) = self.peers.get_mut(&id) {
            peer.budget.refund(bytes);
        }
    }

    /// Charges a peer as if it had sent a frame of this size. Returns false if the peer is gone, or
    /// is now disconnected for exceeding its budget.
    pub fn charge(&mut self, ctx: &mut EventContext, id: PeerId, bytes: u64) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let is_paid = peer.budget.spend(ctx.now.mono, bytes, peer.masternode);
        if !is_paid {
            self.close(ctx, id, ByeReason::Budget);
        }
        is_paid
    }

    /// Charges a peer as if it had sent so many short frames. Returns what [`Peers::charge`] does.
    pub(crate) fn charge_frames(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        count: usize,
    ) -> bool {
        match count.checked_sub(1) {
            Some(after_first) => self.charge(ctx, id, after_first as u64 * BYTES_PER_BUDGET_UNIT),
            None => true,
        }
    }

    /// Remembers the reason that a peer gives before it closes the connection.
    pub fn bye(&mut self, id: PeerId, reason: ByeReason) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.bye = Some(reason);
        }
    }

    /// Answers a ping.
    pub fn ping(&self, ctx: &mut EventContext, id: PeerId, nonce: u64) {
        ctx.out.send(id, PeerMessage::Pong { nonce, clock: ctx.now.wall });
    }

    /// Answers a ping while our clock is not set. An extra pong with the inverted nonce comes
    /// first, and tells the peer not to judge its own clock by ours (§3).
    pub(crate) fn ping_with_unset_clock(&self, ctx: &mut EventContext, id: PeerId, nonce: u64) {
        ctx.out.send(id, PeerMessage::Pong { nonce: !nonce, clock: ctx.now.wall });
        self.ping(ctx, id, nonce);
    }

    /// Handles the answer to our ping, which gives the round-trip time and the peer's clock.
    pub fn pong(&mut self, now: Now, id: PeerId, nonce: u64, clock: u64) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.ponged(now, nonce, clock);
            if peer.on_dial_list {
                self.update_majority_clocks();
            }
        }
    }

    /// Closes connections that have timed out, and sends the pings and starts the dials that are
    /// due.
    pub fn tick(&mut self, ctx: &mut EventContext) {
        if ctx.now.mono < self.next_tick_at {
            return;
        }

        let pings =
            (ctx.now.mono >= self.next_pings_at).then(|| PingTime::new(ctx.now, &self.network));
        if let Some(pings) = &pings {
            self.next_pings_at = pings.next();
        }

        let is_large_network = self.is_large_network();
        let patience = self.patience(ctx.now.mono);
        let mut next_tick_at = self.next_pings_at;
        let mut timed_out = Vec::new();
        for peer in self.peers.values_mut() {
            if let Some(pings) = &pings
                && pings.is_due_for(peer, &self.own_key)
            {
                let nonce = self.rng.next_u64();
                peer.pinged(ctx.now.mono, nonce);
                ctx.out.send(peer.id, PeerMessage::Ping { nonce });
            }

            // A peer can time out only while it owes us a hello or a pong.
            if !peer.waits() {
                continue;
            }
            // In a large network a late answer may only mean overload, so members and the peers
            // that we have dialled get more time.
            let may_be_slow = is_large_network && (peer.masternode || peer.dialled);
            let deadline =
                if may_be_slow { peer.stretched_deadline(patience) } else { peer.deadline(0) };
            if deadline <= ctx.now.mono {
                timed_out.push(peer.id);
            } else {
                next_tick_at = next_tick_at.min(deadline);
            }
        }

        for id in timed_out {
            self.close(ctx, id, ByeReason::Timeout);
        }
        self.bans.expire(ctx.now.mono);

        let obsolete = self.dialler.obsolete_connections(
            ctx.now.mono,
            &self.peers,
            &self.ids_by_key,
            self.expects_closed_ports(),
        );
        for id in obsolete {
            self.close(ctx, id, ByeReason::Rotation);
        }

        if let Some(next_mesh_tick_at) = self.tick_mesh(ctx) {
            next_tick_at = next_tick_at.min(next_mesh_tick_at);
        }
        let next_dial_at = self.dial(ctx);
        self.next_tick_at = next_tick_at.min(next_dial_at);
    }

    /// Returns the connections that either side has ended since the last call.
    pub(crate) fn take_closed(&mut self) -> Vec<ClosedPeer> {
        std::mem::take(&mut self.closed)
    }

    /// When `tick` has something to do next.
    pub fn due(&self) -> Monotonic {
        self.next_tick_at
    }

    /// When the next peer counts as silent, unless it answers before.
    pub(crate) fn next_silence(&self, now: Monotonic) -> Option<Monotonic> {
        self.peers.values().filter_map(Peer::silent_from).filter(|at| *at > now).min()
    }

    /// Checks a hello. If we have dialled, the dialler learns who is there, even if we do not want
    /// the connection.
    fn check_hello(&mut self, id: PeerId, hello: &Hello) -> Result<(), ByeReason> {
        let peer = self.peers.get(&id).ok_or(ByeReason::Protocol)?;
        // The peer signed its own role in the handshake, which is the opposite of ours.
        let connection = (&peer.channel, !peer.dialled);
        let is_signed = hello.is_signed(&self.network.id(), connection, &self.verifier);
        if is_signed && peer.is_direct_dial() {
            self.dialler.on_answer(peer.endpoint, hello.key);
        }

        if hello.key == self.own_key {
            return Err(ByeReason::Own);
        }
        if !is_signed {
            return Err(ByeReason::Identity);
        }

        let is_expected = match peer.relayed {
            Some(relayed) => relayed.member == hello.key,
            None => !peer.dialled || self.dialler.is_key_acceptable_at(&peer.endpoint, &hello.key),
        };
        if !is_expected {
            return Err(ByeReason::Identity);
        }
        if self.bans.contains(&hello.key) {
            return Err(ByeReason::Banned);
        }

        // Whoever holds an address that we dial can pass our bytes on to any node. If that node got
        // our hello, it would replace our direct connection by one that the holder can delay or
        // cut.
        if peer.dialled
            && let Some(old) = self.ids_by_key.get(&hello.key).and_then(|id| self.peers.get(id))
            && !self.may_replace(peer, old, &hello.key)
        {
            return Err(ByeReason::Duplicate);
        }
        Ok(())
    }

    /// Whether a connection that we have dialled may replace the `old` one with the same key. It
    /// may replace a relayed one. It may replace a detour only if it is neither relayed nor a
    /// detour itself.
    fn may_replace(&self, new: &Peer, old: &Peer, key: &PublicKey) -> bool {
        if old.relayed.is_some() {
            return true;
        }
        old.is_detour
            && new.relayed.is_none()
            && !self.dialler.is_endpoint_of_other_target(&new.endpoint, key)
    }

    /// Which of two connections to one key is closed. Two nodes may dial each other at the same
    /// moment, and see the two hellos in different order. If each kept the first, both connections
    /// could be closed. So both keep the one dialled by the node with the lower key. If one node
    /// has dialled both, the older one is closed: it is a detour, or left over from before a
    /// restart. Before all that, a direct connection wins over a relayed one.
    fn duplicate_to_close(
        &self,
        new: PeerId,
        old: PeerId,
        key: &PublicKey,
        now: Monotonic,
    ) -> PeerId {
        let old_peer = self.peers.get(&old);
        let new_peer = self.peers.get(&new);
        if old_peer.is_some_and(|peer| peer.relayed.is_some()) {
            return old;
        }
        if new_peer.is_some_and(|peer| peer.relayed.is_some()) {
            return new;
        }

        // A peer that dials much later has lost the old connection, and we have not noticed yet.
        let old_since = old_peer.and_then(Peer::ready_since);
        let is_simultaneous = old_since.is_some_and(|at| now.since(at) < HELLO_TIMEOUT_MS);
        let dialled_old = old_peer.is_some_and(|peer| peer.dialled);
        let dialled_new = new_peer.is_some_and(|peer| peer.dialled);
        let have_crossed = is_simultaneous && dialled_old && !dialled_new;
        if have_crossed && self.own_key < *key { new } else { old }
    }

    fn add_ban(&mut self, ctx: &mut EventContext, peer: &Peer, reason: ByeReason) {
        if let Some(key) = peer.key {
            self.bans.add(key, peer, reason, ctx.now.mono);
        }
        ctx.out.note(Note::PeerBanned {
            key: peer.key,
            endpoint: peer.endpoint,
            reason,
            for_ms: BAN_MS,
        });
    }

    fn remove_peer(&mut self, now: Monotonic, id: PeerId) -> Option<Peer> {
        let peer = self.peers.remove(&id)?;
        if !peer.is_visitor() {
            self.change_count += 1;
        }
        if peer.masternode
            && let Some(key) = peer.key
        {
            self.budgets.save(key, peer.budget, now);
            self.dialler.on_member_lost(&key, now);
        }
        self.closed.push(ClosedPeer { peer: peer.clone(), is_rotated: false });
        if let Some(key) = peer.key
            && self.ids_by_key.get(&key) == Some(&id)
        {
            self.ids_by_key.remove(&key);
        }
        self.update_majority_clocks();
        Some(peer)
    }

    /// Sets the IP addresses of all members. An address that two members share must be given twice.
    pub(crate) fn set_member_ips(&mut self, ips: impl Iterator<Item = IpAddr>) {
        let mut members = BTreeMap::new();
        for ip in ips {
            *members.entry(ip).or_default() += 1;
        }
        self.member_count_by_ip = Rc::new(members);
    }

    /// A round began, or its anchor changed: finds out who has us on its dial list.
    pub(crate) fn set_round(&mut self, anchor: Rc<Anchor>, plan: Rc<Plan>) {
        self.round_plan = Some((anchor, plan));
        let dialling: BTreeSet<PeerId> = self
            .peers
            .values()
            .filter(|peer| peer.masternode)
            .filter(|peer| peer.address.is_some_and(|address| self.is_dialled_by(&address)))
            .map(|peer| peer.id)
            .collect();
        for peer in self.peers.values_mut() {
            peer.dials_us = dialling.contains(&peer.id);
        }
    }

    /// Updates which peers count as masternodes. Returns those that have just become one.
    pub(crate) fn update_masternodes(&mut self, state: &SealedState) -> Vec<PeerId> {
        let members: Vec<(PeerId, bool)> = self
            .peers
            .values()
            .filter_map(|peer| Some((peer.id, self.is_member(&peer.address?, state))))
            .collect();
        let mut new_masternodes = Vec::new();
        for (id, masternode) in members {
            let Some(peer) = self.peers.get_mut(&id) else { continue };
            if masternode && !peer.masternode {
                new_masternodes.push(id);
            }
            if masternode != peer.masternode {
                self.change_count += 1;
            }
            peer.masternode = masternode;
        }
        new_masternodes
    }

    /// Whether we treat this address as a member's. That includes a member that the newest seal has
    /// dropped but that is in the state of the round's anchor: it may be a juror of this round, so
    /// its blocks must still be accepted at once.
    pub(crate) fn is_member(&self, address: &Address, newest: &SealedState) -> bool {
        if newest.member(address).is_some() {
            return true;
        }
        self.round_plan.as_ref().is_some_and(|(anchor, _)| anchor.state.member(address).is_some())
    }

    /// The IP addresses of registered masternodes. The driver needs them to limit connections that
    /// are still in the handshake.
    pub fn member_ips(&self) -> &MemberIps {
        &self.member_count_by_ip
    }

    /// When we last accepted a connection in this address family, if we have since the start.
    pub(crate) fn last_inbound_at(&self, family: Family) -> Option<Monotonic> {
        self.last_inbound_at.get(&family).copied()
    }

    /// Evicts a connection if we have accepted too many of the same kind as `new`. Returns false if
    /// `new` itself is gone.
    ///
    /// There are three kinds, each with its own limit, so that none can take what another needs:
    /// peers that have not said who they are, observers, and masternodes.
    ///
    /// Among masternodes, we prefer to keep these, in this order:
    ///
    /// 1. The other readers, if we are a reader.
    /// 2. Those that have us on their dial list. The lottery decides who they are, so nobody can
    ///    choose to be on many lists.
    /// 3. Active members, since blocks and seals depend on them. This matters at a launch, when the
    ///    founders are on all lists.
    fn evict_if_over_limit(&mut self, ctx: &mut EventContext, new: PeerId) -> bool {
        let Some(peer) = self.peers.get(&new) else { return false };
        let Some(kind) = InboundKind::of(peer) else { return true };
        let limit = match kind {
            InboundKind::Greeting => self.limits.greeting,
            InboundKind::Observer => self.limits.observers,
            InboundKind::Masternode => self.limits.accepted,
        };

        let alike: Vec<&Peer> =
            self.peers.values().filter(|peer| InboundKind::of(peer) == Some(kind)).collect();
        if alike.len() <= limit {
            return true;
        }

        let evicted = if kind == InboundKind::Masternode {
            let ranked = alike.iter().map(|peer| {
                let is_fellow_reader =
                    peer.key.is_some_and(|key| self.dialler.is_fellow_reader(&key));
                let rank = (is_fellow_reader, peer.dials_us, self.is_active(peer));
                (peer.id, peer.endpoint.ip, rank)
            });
            choose_evicted(&ranked.collect::<Vec<_>>())
        } else {
            choose_evicted_stranger(
                alike.iter().map(|peer| (peer.id, peer.endpoint.ip)),
                &self.member_count_by_ip,
            )
        };

        let Some(evicted) = evicted else { return true };
        self.close(ctx, evicted, ByeReason::Full);
        evicted != new
    }

    /// Whether a peer is among the members from which this round's plan is drawn.
    fn is_active(&self, peer: &Peer) -> bool {
        let Some((anchor, _)) = &self.round_plan else { return false };
        peer.address.is_some_and(|address| anchor.state.active_at(&address).is_some())
    }

    /// Whether a masternode has us on its dial list in this round.
    fn is_dialled_by(&self, masternode: &Address) -> bool {
        let own = self.network.address_of(&self.own_key);
        self.round_plan
            .as_ref()
            .is_some_and(|(anchor, plan)| is_on_dial_list(&anchor.state, plan, masternode, &own))
    }
}

/// The kinds of connections that we have accepted. Each has its own limit.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InboundKind {
    /// The peer has not yet said who it is.
    Greeting,
    Observer,
    Masternode,
}

impl InboundKind {
    /// Returns `None` for a connection that we have dialled.
    fn of(peer: &Peer) -> Option<InboundKind> {
        if peer.dialled {
            None
        } else if !peer.is_ready() {
            Some(InboundKind::Greeting)
        } else if peer.masternode {
            Some(InboundKind::Masternode)
        } else {
            Some(InboundKind::Observer)
        }
    }
}

/// Whether more than a third of these peers answer late.
fn is_over_a_third_late<'a>(peers: impl Iterator<Item = &'a Peer>, now: Monotonic) -> bool {
    let mut count: usize = 0;
    let mut late_count: usize = 0;
    for peer in peers {
        count += 1;
        if peer.answers_late(now) {
            late_count += 1;
        }
    }
    3 * late_count > count
}

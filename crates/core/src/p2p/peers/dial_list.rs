//! The members that we dial, above all those on the dial list of the round: who they are, and which
//! of them are connected. `dialler.rs` decides when and where to dial.
//!
//! A member's endpoints are tried in turn: the registered one, a hint's, its record's, and the
//! network file's. Inactive members are dialled while the dial list is shorter than `dial_count`.
//! On a network with a PoW ledger, a node that is connected with no member also dials its readers.

use std::net::IpAddr;

use super::dialler::{Connections, DialOutcome, Target};
use super::{Peer, Peers};
use crate::contract::discovery::DialError;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::status::{TriedHost, UnreachedMember};
use crate::rules::names::Names;
use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::host_port::{HostName, HostPort};
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;
use crate::types::point::Point;

/// How many registered members a node that has found none tries at a time.
const REGISTERED_ENTRY_POINTS: usize = 8;
/// The first wait before we dial an endpoint again at which something has timed out.
const OVERLOAD_WAIT_MS: u64 = 5_000;

impl Peers {
    /// The masternodes on our dial list.
    pub fn dial_list(&self) -> impl Iterator<Item = PublicKey> {
        self.dialler.list.iter().map(|target| target.key)
    }

    /// Sets the hosts that our operator has named.
    pub(crate) fn set_entry_points(&mut self, hosts: Vec<HostPort>) {
        self.dialler.configured_entry_points = hosts;
    }

    /// A round has begun: sets its dial list, and the members that we dial beside it.
    pub(crate) fn set_targets(
        &mut self,
        list: Vec<Target>,
        extra_targets: Vec<Target>,
        rotate_at: Monotonic,
    ) {
        self.dialler.set_targets(list, extra_targets, rotate_at);
        for peer in self.peers.values_mut() {
            peer.on_dial_list = peer.key.is_some_and(|key| self.dialler.is_on_dial_list(&key));
        }
        self.update_majority_clocks();
        self.change_count += 1;
        self.next_tick_at = Monotonic(0);
    }

    /// Sets the substitutes, and the candidates that are dialled once.
    pub(crate) fn set_substitutes(&mut self, substitutes: Vec<Target>, candidates: Vec<Target>) {
        for peer in self.peers.values_mut() {
            let is_substitute = substitutes.iter().any(|target| peer.key == Some(target.key));
            if peer.is_substitute != is_substitute {
                self.change_count += 1;
            }
            peer.is_substitute = is_substitute;
        }
        if self.dialler.set_substitutes(substitutes, candidates) {
            self.next_tick_at = Monotonic(0);
        }
    }

    /// Whether each known endpoint of a member has been dialled, and no dial is under way.
    pub(crate) fn has_tried(&self, member: &PublicKey) -> bool {
        self.dialler.has_tried(member)
    }

    /// Sets the members that we connect to beside the dial list, because we have tests with them in
    /// this slot.
    pub(crate) fn set_test_partners(&mut self, partners: Vec<Target>) {
        self.dialler.set_test_partners(partners);
        self.next_tick_at = Monotonic(0);
    }

    /// Sets the readers that we want to be connected with now.
    pub(crate) fn set_readers(&mut self, readers: Vec<Target>) {
        if self.dialler.set_readers(readers) {
            self.next_tick_at = Monotonic(0);
        }
    }

    /// Sets the other readers, with which a reader stays connected.
    pub(crate) fn set_fellow_readers(&mut self, readers: Vec<Target>) {
        if self.dialler.set_fellow_readers(readers) {
            self.next_tick_at = Monotonic(0);
        }
    }

    /// Draws some of these registered endpoints as entry points, in place of the last draw. One
    /// with which we are connected stays.
    pub(crate) fn draw_entry_points(&mut self, mut registered: Vec<Endpoint>) {
        let mut drawn: Vec<Endpoint> = registered
            .iter()
            .copied()
            .filter(|endpoint| self.ready().any(|peer| peer.dialled && peer.endpoint == *endpoint))
            .collect();
        registered.retain(|endpoint| endpoint.is_dialable() && !drawn.contains(endpoint));
        while drawn.len() < REGISTERED_ENTRY_POINTS && !registered.is_empty() {
            let index = self.rng.index(registered.len());
            drawn.push(registered.swap_remove(index));
        }
        self.dialler.registered_entry_points = drawn;
        self.next_tick_at = Monotonic(0);
    }

    /// Replaces the hosts of each member that we dial with those that `find` returns.
    pub(crate) fn update_targets(&mut self, find: impl Fn(PublicKey) -> Option<Target>) {
        self.dialler.update_targets(find);
        self.next_tick_at = Monotonic(0);
    }

    /// Dials a member at new hosts without any wait, also if it is on no list in this round.
    pub(crate) fn dial_now(&mut self, target: &Target) {
        if self.dialler.target(&target.key).is_none() {
            self.dialler.extra_targets.push(target.clone());
        }
        self.update_targets(|key| (key == target.key).then(|| target.clone()));
        self.dialler.dial_at_once(&target.key);
    }

    /// Handles the result of a DNS lookup.
    pub(crate) fn on_resolved(&mut self, name: &HostName, ips: &[IpAddr]) {
        self.dialler.on_resolved(name, ips);
        self.next_tick_at = Monotonic(0);
    }

    /// Remembers a node that has announced itself in the local network.
    pub(crate) fn add_lan_neighbour(&mut self, endpoint: Endpoint, now: Monotonic) {
        self.dialler.add_lan_neighbour(endpoint, now);
        self.next_tick_at = Monotonic(0);
    }

    /// Redials all missing members at once, because our own internet connection has changed.
    pub(crate) fn on_uplink_changed(&mut self) {
        self.dialler.reset_backoffs();
        self.next_tick_at = Monotonic(0);
    }

    /// Sets whether the network is split. While it is, the dialler tries all addresses urgently.
    pub(crate) fn set_partitioned(&mut self, is_split: bool) {
        if self.is_partitioned != is_split {
            self.is_partitioned = is_split;
            self.next_tick_at = Monotonic(0);
        }
    }

    /// Whether failed dials are no sign of trouble: the network is large, and a member of the dial
    /// list or a substitute is connected.
    pub(super) fn expects_closed_ports(&self) -> bool {
        self.is_large_network()
            && self.peers.values().any(|peer| peer.on_dial_list || peer.is_substitute)
    }

    /// Begins the dials that are due. Returns when to call again.
    pub(crate) fn dial(&mut self, ctx: &mut EventContext) -> Monotonic {
        // An overload delays heartbeats, which looks like a split. More dials would add to it.
        let is_partitioned = self.is_partitioned && !self.is_overloaded(ctx.now.mono);
        let connections = Connections {
            members: self.masternodes().count(),
            // A member with the only open port cannot dial us when it returns, so we keep trying.
            is_split: is_partitioned || (self.is_small_network() && !self.reaches_open_port()),
            is_small_network: self.is_small_network(),
            expects_closed_ports: self.expects_closed_ports(),
            is_unwanted: &|key| {
                let peer = self.ids_by_key.get(key).and_then(|id| self.peers.get(id));
                peer.is_some_and(|peer| !peer.is_detour && peer.relayed.is_none())
                    || self.bans.contains(key)
                    || *key == self.own_key
            },
            is_in_use: &|endpoint| {
                self.peers.values().any(|peer| peer.is_direct_dial() && peer.endpoint == *endpoint)
                    || self.probes.is_probing(endpoint)
            },
        };
        self.dialler.dial(ctx.now.mono, &connections, &mut ctx.out)
    }

    /// Handles a dial or probe that did not lead to a connection.
    pub(crate) fn on_dial_failed(
        &mut self,
        ctx: &mut EventContext,
        endpoint: Endpoint,
        why: DialError,
    ) {
        self.next_tick_at = Monotonic(0);
        if self.probes.is_probing(&endpoint) {
            self.on_probe_failed(ctx, endpoint, why);
        } else {
            let now = ctx.now.mono;
            self.failed_dial_count += 1;
            let outcome = DialOutcome::Failed(why);
            self.dialler.on_dial_ended(endpoint, outcome, now, None, &mut self.rng);
            if why == DialError::Handshake {
                self.on_too_slow(now, Some(endpoint));
            }
        }
    }

    /// A connection or a handshake has timed out. We or the other side may be overloaded, so we wait
    /// longer for answers, and before we dial this endpoint again.
    fn on_too_slow(&mut self, now: Monotonic, dialled: Option<Endpoint>) {
        if !self.is_large_network() {
            return;
        }
        self.patience.record_timeout(now);
        if let Some(endpoint) = dialled {
            let waits_ms = OVERLOAD_WAIT_MS..=self.network.clock.slot_ms;
            self.dialler.hold_back(endpoint, now, waits_ms, &mut self.rng);
        }
    }

    /// A connection has ended. If we had dialled it, that dial or probe is over.
    pub(super) fn end_dial(
        &mut self,
        ctx: &mut EventContext,
        peer: &Peer,
        reason: Option<ByeReason>,
    ) {
        if peer.is_probe {
            self.end_probe(ctx, peer.endpoint, |_| None);
        } else if peer.is_direct_dial() {
            let outcome = DialOutcome::Closed(reason);
            let ready_since = peer.ready_since();
            self.dialler.on_dial_ended(
                peer.endpoint,
                outcome,
                ctx.now.mono,
                ready_since,
                &mut self.rng,
            );
            if reason == Some(ByeReason::Full) && ready_since.is_some() {
                self.delay_dial_after_eviction(ctx.now.mono, peer.endpoint);
            }
        }

        // A peer that gives up on us resets the connection, so its goodbye may be lost.
        let has_timed_out = match reason {
            Some(reason) => reason == ByeReason::Timeout,
            None => self.is_overloaded(ctx.now.mono),
        };
        if has_timed_out && !peer.is_probe && (peer.masternode || peer.dialled) {
            self.on_too_slow(ctx.now.mono, peer.is_direct_dial().then_some(peer.endpoint));
        }
    }

    /// Delays the next dial after a connection has ended for lack of room. A full node evicts
    /// somebody for each newcomer. If all of them came back at once, it would do nothing but shake
    /// hands.
    fn delay_dial_after_eviction(&mut self, now: Monotonic, endpoint: Endpoint) {
        let wait_ms = 2 * self.network.clock.slot_ms;
        self.dialler.back_off(endpoint, wait_ms, &mut self.rng);

        // Some paces shorten a backoff. In a large network the wait must hold whatever the pace,
        // and it may grow as long as we are connected with some other member.
        if self.is_large_network() {
            let has_other_member = self.masternodes().next().is_some();
            let longest_ms = if has_other_member { 4 * wait_ms } else { wait_ms };
            self.dialler.hold_back(endpoint, now, wait_ms..=longest_ms, &mut self.rng);
        }
    }

    /// Whether our last dial found that this member runs, but has no room for us.
    pub(crate) fn is_full(&self, member: &PublicKey) -> bool {
        self.with_key(member).is_none() && self.dialler.was_full(member)
    }

    /// Whether a member of the dial list has turned us out for lack of room.
    pub(crate) fn has_met_full_member(&self) -> bool {
        self.dial_list().any(|key| self.is_full(&key))
    }

    /// The members that we dial in this round and are not connected with, and why not.
    pub(crate) fn unreached(&self, names: Names<'_>) -> Vec<UnreachedMember> {
        let targets = self.dialler.list.iter().chain(&self.dialler.extra_targets);
        targets
            .filter(|target| !self.ids_by_key.contains_key(&target.key))
            .map(|target| {
                let (address, name) = names.of(&target.key);
                let tried = self.dialler.explain_failures(&target.hosts, Some(target.key));
                UnreachedMember { address, name, tried }
            })
            .collect()
    }

    /// Why the hosts that our operator has named do not answer. Empty once we have a peer.
    pub(crate) fn unreached_entry_points(&self) -> Vec<TriedHost> {
        if self.ready().any(|peer| peer.masternode || peer.dialled) {
            return Vec::new();
        }
        self.dialler.explain_failures(&self.dialler.configured_entry_points, None)
    }

    /// Whether we have dialled a node of another network or protocol version.
    pub(crate) fn has_met_incompatible(&self) -> bool {
        self.dialler.has_met_incompatible()
    }

    /// The connection of the member with this key, if it is connected.
    pub fn member(&self, key: &PublicKey) -> Option<PeerId> {
        self.with_key(key).filter(|peer| peer.masternode).map(|peer| peer.id)
    }

    /// The peer that has proven this key, whether or not it is a member.
    pub(crate) fn with_key(&self, key: &PublicKey) -> Option<&Peer> {
        self.connection_with(key).filter(|peer| !peer.is_visit)
    }

    pub(crate) fn own_key(&self) -> PublicKey {
        self.own_key
    }

    /// Whether we would hear of signatures that another node makes with our key. That needs a
    /// connected masternode of our dial list. With an empty list we may be the only member. But if
    /// the operator has named peers, we may have lost our database, and need some connection.
    pub(crate) fn is_connected_to_members(&self) -> bool {
        if self.dialler.list.is_empty() {
            self.dialler.configured_entry_points.is_empty() || self.ready().next().is_some()
        } else {
            self.peers.values().any(|peer| peer.on_dial_list)
        }
    }

    pub(crate) fn has_substitute(&self) -> bool {
        self.peers.values().any(|peer| peer.is_substitute)
    }

    /// How many masternodes of our dial list and substitutes are connected, whoever dialled, and how
    /// many of them share this tip.
    pub(crate) fn count_sharing_tip(&self, tip: &Point) -> (u32, u32) {
        let mut connected = 0;
        let mut sharing = 0;
        for peer in self.peers.values().filter(|peer| peer.on_dial_list || peer.is_substitute) {
            connected += 1;
            if peer.tip.is_some_and(|theirs| theirs.point == *tip) {
                sharing += 1;
            }
        }
        (connected, sharing)
    }

    /// How many masternodes are on our dial list, also those whose endpoint we do not know.
    pub fn dial_list_len(&self) -> u32 {
        u32::try_from(self.dialler.list.len()).unwrap_or(u32::MAX)
    }
}

//! Connects every two members of a small network, also if both have closed ports
//! (`docs/protocol.md` §18).
//!
//! Blocks and votes find their way through any member with an open port. But fresh reads, watchers
//! and presence work best between members that are connected, and a network that hangs on one port
//! falls apart when that home loses its power.
//!
//! The dialler does most of the work: it dials members from the listening port, and two closed
//! nodes that do so at the same time get through most routers. This file handles the pairs for
//! which that has not worked after a second:
//!
//! 1. One of the two asks a member with an open port, the *relay*, to connect them.
//! 2. The relay sends both a ticket. Both dial the relay and show it, and the relay's driver passes
//!    their bytes on. They do the usual handshake and hello with each other, so the relay can
//!    neither read nor change what they say.
//! 3. From time to time, counted from the start of that connection, both dial each other at the
//!    same moment. They do so between their listening ports, and also between two fresh ones:
//!    routers remember a dead connection or a failed attempt for minutes, and let nothing new
//!    through between the same ports. A direct connection replaces the relayed one, and outlives
//!    the relay.
//!
//! While no open port is within reach, there is no relay either. Then members that miss each other
//! agree by the clock when to dial.
//!
//! Members also tell each other whether their ports are open. So they know whom to ask, and whether
//! a silent member has any way to reach them.
//!
//! Votes and fresh reads need the relayed connection, so blocks and snapshots are fetched from
//! direct peers first. On a slow line a vote can still wait behind what was queued for the same
//! peer.

use std::collections::{BTreeMap, BTreeSet};

use super::{Peer, Peers, Target};
use crate::contract::event::{Output, PeerId, RELAY_TICKET_LIFETIME_MS};
use crate::contract::event_context::EventContext;
use crate::rules::sealed::SealedState;
use crate::types::clock::{Monotonic, Timestamp};
use crate::types::endpoint::Endpoint;
use crate::types::hash::{Hash, hash};
use crate::types::key::PublicKey;
use crate::types::message::relay::{FULL_MESH_MEMBERS_MAX, RelayMessage, Ticket};
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::network::Source;

/// How long a member may be missing until the one with the lower key asks a relay. The other one
/// waits twice as long, so that they seldom ask at once.
const RELAY_REQUEST_DELAY_MS: u64 = 1_000;
/// The wait between two requests doubles up to this. A member that returns after a long time asks
/// at once itself.
const RELAY_REQUEST_BACKOFF_MAX_MS: u64 = 5 * 60_000;
/// A relay makes one offer for a pair in this time. The second request of a pair would only replace
/// the connection of the first.
const RELAY_OFFER_INTERVAL_MS: u64 = 5_000;
/// How many offers of one relay for one member we try at a time. After a freeze several arrive
/// together, and only the last one is still good.
const RELAY_DIALS_MAX: usize = 8;
/// When a relayed pair tries a direct connection, counted from the start of the relayed one. After
/// that it tries once an hour.
const HOLE_PUNCH_SCHEDULE_MS: [u64; 4] = [0, 20_000, 2 * 60_000, 10 * 60_000];
const HOUR_MS: u64 = 3_600_000;
/// Without a relay, members dial each other whenever the clock shows a multiple of this. That
/// happens less often as long as the others can seal without the missing members.
const RENDEZVOUS_INTERVAL_MS: u64 = 30_000;
const SLOW_RENDEZVOUS_INTERVAL_MS: u64 = 10 * RENDEZVOUS_INTERVAL_MS;
/// Hole punching uses the 4,096 ports from this one on, which Linux does not give to other
/// connections.
const FIRST_PUNCH_PORT: u16 = 61_440;
/// How many hole punches we try for one member; it regains one per hour. Without a limit, a member
/// could name a victim's address and make us dial it again and again.
const HOLE_PUNCHES_PER_MEMBER_MAX: u64 = 12;

/// What a node remembers to keep the members of a small network connected. Each map has at most a
/// few entries for each member, or for each pair of members.
#[derive(Default)]
pub(crate) struct Mesh {
    /// Whether we are a member, and there are at most [`FULL_MESH_MEMBERS_MAX`]. Then all others
    /// are targets of the dialler.
    is_small_network: bool,
    /// Whether we are a member of a network with a PoW ledger that has more than
    /// [`FULL_MESH_MEMBERS_MAX`] members.
    is_large_network: bool,
    is_port_open: Option<bool>,
    /// Whether our owner pays for traffic. Then we relay for nobody.
    is_metered: bool,
    /// Tickets are made from this secret and a counter.
    relay_ticket_seed: Hash,
    tickets_made: u64,
    relay_retries: BTreeMap<PublicKey, RelayRetry>,
    /// The relays that we are dialling.
    pending: BTreeMap<Ticket, PendingRelay>,
    /// When we last made an offer for a pair.
    relay_offered_at: BTreeMap<[PublicKey; 2], Monotonic>,
    /// When each member's quota of hole punches is full again.
    punch_quota_full_at: BTreeMap<PublicKey, Monotonic>,
    /// The next time at which we and the missing members dial each other without a relay. `None`
    /// while that is not needed.
    next_rendezvous_at: Option<Timestamp>,
}

/// How a connection runs through a relay.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Relayed {
    pub relay: PublicKey,
    /// The member that must say hello at the other end.
    pub member: PublicKey,
    /// How often we have tried a direct connection since this one began.
    hole_punch_attempts: usize,
}

/// When we next ask a relay for a member that is not connected, and how often we have asked.
struct RelayRetry {
    ask_at: Monotonic,
    request_count: usize,
}

/// A relayed connection that is being made.
struct PendingRelay {
    relayed: Relayed,
    endpoint: Endpoint,
    expires_at: Monotonic,
}

impl Peers {
    /// Sets the secret from which tickets are made, and whether our owner pays for traffic.
    pub(crate) fn set_up_relay(&mut self, seed: Hash, is_metered: bool) {
        self.mesh.relay_ticket_seed = seed;
        self.mesh.is_metered = is_metered;
    }

    /// Sets the number of members, or `None` if we are not one. Returns whether the network is
    /// small enough for every pair to be connected.
    pub(crate) fn set_member_count(&mut self, count: Option<usize>) -> bool {
        self.mesh.is_small_network = count.is_some_and(|count| count <= FULL_MESH_MEMBERS_MAX);
        self.mesh.is_large_network = count.is_some_and(|count| count > FULL_MESH_MEMBERS_MAX)
            && self.network.source == Source::Ledger;
        self.mesh.is_small_network
    }

    /// Whether we are a member of a public network in which most members never connect. There it is
    /// normal that a dial fails.
    pub(crate) fn is_large_network(&self) -> bool {
        self.mesh.is_large_network
    }

    /// Whether we are a member of a network in which every two members connect.
    pub(crate) fn is_small_network(&self) -> bool {
        self.mesh.is_small_network
    }

    pub(crate) fn set_port_open(&mut self, is_open: Option<bool>) {
        if self.mesh.is_port_open != is_open {
            self.mesh.is_port_open = is_open;
            self.change_count += 1;
            self.next_tick_at = Monotonic(0);
        }
    }

    pub(crate) fn is_port_open(&self) -> Option<bool> {
        self.mesh.is_port_open
    }

    /// The members with which we should be connected: all others in a small network, and the dial
    /// list in a large one.
    pub(crate) fn wanted_members(&self) -> impl Iterator<Item = PublicKey> {
        let others: &[Target] =
            if self.mesh.is_small_network { &self.dialler.extra_targets } else { &[] };
        self.dial_list().chain(others.iter().map(|target| target.key))
    }

    /// Whether this is the key of a member, in a network so small that all connect to each other.
    pub(crate) fn is_in_full_mesh(&self, key: &PublicKey, state: &SealedState) -> bool {
        self.mesh.is_small_network && state.member(&self.network.address_of(key)).is_some()
    }

    /// Whether a running member with a closed port may have a way to us: our port is open, or that
    /// of a connected member may be.
    pub(crate) fn reaches_open_port(&self) -> bool {
        self.mesh.is_port_open == Some(true) || self.possible_relays().next().is_some()
    }

    /// Like [`Self::reaches_open_port`], but a port whose state is unknown counts as closed.
    pub(crate) fn surely_reaches_open_port(&self) -> bool {
        self.mesh.is_port_open == Some(true)
            || self.masternodes().any(|peer| peer.has_open_port() == Some(true))
    }

    /// Whether we know an endpoint at which we have met this member, or that the registry or the
    /// network file names.
    pub(crate) fn has_trusted_endpoint(&self, member: &PublicKey) -> bool {
        self.dialler.target(member).is_some_and(|target| !target.trusted.is_empty())
    }

    /// Handles a request for a relay, an offer of one, or a peer's report on its port.
    pub(crate) fn on_relay_message(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &RelayMessage,
    ) {
        match *message {
            RelayMessage::Want { member } => self.offer_relay(ctx, from, member),
            RelayMessage::Offer { member, ticket } => {
                self.accept_relay_offer(ctx, from, member, ticket)
            }
            // Store this for any peer: a node that is catching up takes members for strangers.
            RelayMessage::Port { is_open } => {
                if let Some(peer) = self.peer_mut(from) {
                    peer.ports.is_theirs_open = Some(is_open);
                }
            }
        }
    }

    /// Registers a connection that the driver has made through a relay.
    pub(crate) fn on_relayed_connection(
        &mut self,
        ctx: &mut EventContext,
        id: PeerId,
        ticket: Ticket,
        channel: Hash,
    ) {
        let Some(PendingRelay { relayed, endpoint, .. }) = self.mesh.pending.remove(&ticket) else {
            ctx.out.close(id, ByeReason::Timeout);
            return;
        };
        let is_dialler = self.own_key < relayed.member;
        let mut peer = Peer::new(id, endpoint, is_dialler, channel, ctx.now.mono);
        peer.relayed = Some(relayed);
        self.add(ctx, peer);
    }

    /// Resets the waits after a member has connected directly, since it may be able to relay for
    /// the members that we miss.
    pub(super) fn on_direct_connection(&mut self, member: &PublicKey) {
        self.mesh.punch_quota_full_at.remove(member);
        self.mesh.relay_retries.clear();
    }

    /// Tells members about our port, asks for relays, and tries direct connections. Returns when to
    /// call again.
    pub(super) fn tick_mesh(&mut self, ctx: &mut EventContext) -> Option<Monotonic> {
        self.announce_port(ctx);
        let now = ctx.now.mono;
        self.mesh.pending.retain(|_, pending| now < pending.expires_at);
        let wake_times = [
            self.ask_for_relays(ctx),
            self.hole_punch_relayed_peers(ctx),
            self.punch_at_rendezvous(ctx),
        ];
        wake_times.into_iter().flatten().min()
    }

    /// While no open port is within reach, dials the missing members at times and ports that follow
    /// from the clock. Returns when the next time is.
    fn punch_at_rendezvous(&mut self, ctx: &mut EventContext) -> Option<Monotonic> {
        let rendezvous = self.mesh.next_rendezvous_at.take();
        if !self.mesh.is_small_network || self.reaches_open_port() {
            return None;
        }

        let missing = self.wanted_members().filter(|key| self.needs_relay(key));
        let trusted =
            missing.filter_map(|key| self.dialler.target(&key)).flat_map(|target| &target.trusted);
        let ips: BTreeSet<_> =
            trusted.map(|endpoint| endpoint.ip).filter(|ip| !ip.is_loopback()).collect();
        if ips.is_empty() {
            return None;
        }

        let now = ctx.now.wall;
        if let Some(at) = rendezvous
            && at <= now
        {
            let port = punch_port(&self.network.id(), at.0);
            for ip in ips {
                ctx.out.push(Output::Punch { endpoint: Endpoint { ip, port } });
            }
        }

        let is_urgent = self.is_partitioned || !self.ready().any(|peer| peer.masternode);
        let every_ms = if is_urgent { RENDEZVOUS_INTERVAL_MS } else { SLOW_RENDEZVOUS_INTERVAL_MS };
        let next_rendezvous = Timestamp((now.0 / every_ms + 1) * every_ms);
        self.mesh.next_rendezvous_at = Some(next_rendezvous);
        Some(ctx.now.mono.plus(next_rendezvous.since(now)))
    }

    fn announce_port(&mut self, ctx: &mut EventContext) {
        let Some(is_open) = self.mesh.is_port_open else { return };
        let mut untold = Vec::new();
        for peer in self.peers.values_mut().filter(|peer| peer.masternode && !peer.is_visit) {
            if peer.ports.is_ours_open != Some(is_open) {
                peer.ports.is_ours_open = Some(is_open);
                untold.push(peer.id);
            }
        }
        ctx.out.broadcast(untold, PeerMessage::Relay(RelayMessage::Port { is_open }));
    }

    /// The members that are connected directly, and have not said that their ports are closed.
    fn possible_relays(&self) -> impl Iterator<Item = &Peer> {
        let direct = self.masternodes().filter(|peer| peer.relayed.is_none());
        direct.filter(|peer| peer.ports.is_theirs_open != Some(false))
    }

    /// Asks one relay after the other for each missing member. Returns when the next request is
    /// due.
    fn ask_for_relays(&mut self, ctx: &mut EventContext) -> Option<Monotonic> {
        let now = ctx.now.mono;
        let missing: Vec<PublicKey> = if self.mesh.is_small_network {
            self.wanted_members().filter(|key| self.needs_relay(key)).collect()
        } else {
            Vec::new()
        };
        self.mesh.relay_retries.retain(|key, _| missing.contains(key));

        let relays: Vec<PeerId> = self.possible_relays().map(|peer| peer.id).collect();
        if relays.is_empty() {
            return None;
        }

        for member in missing {
            // The two members wait for different times, so that they seldom ask at once.
            let first_ms = if self.own_key < member {
                RELAY_REQUEST_DELAY_MS
            } else {
                2 * RELAY_REQUEST_DELAY_MS
            };
            let first = RelayRetry { ask_at: now.plus(first_ms), request_count: 0 };
            let retry = self.mesh.relay_retries.entry(member).or_insert(first);

            if retry.ask_at <= now {
                let relay = relays[retry.request_count % relays.len()];
                ctx.out.broadcast(vec![relay], PeerMessage::Relay(RelayMessage::Want { member }));
                retry.request_count += 1;
                // The wait doubles each time that all relays have been asked.
                let turns = (retry.request_count / relays.len()).min(16);
                retry.ask_at =
                    now.plus((RELAY_REQUEST_DELAY_MS << turns).min(RELAY_REQUEST_BACKOFF_MAX_MS));
            }
        }
        self.mesh.relay_retries.values().map(|retry| retry.ask_at).min()
    }

    fn needs_relay(&self, member: &PublicKey) -> bool {
        !self.ids_by_key.contains_key(member) && !self.bans.contains(member)
    }

    /// Offers to relay between the member that asks and another one. If we cannot, we do not
    /// answer.
    fn offer_relay(&mut self, ctx: &mut EventContext, from: PeerId, member: PublicKey) {
        let mesh = &self.mesh;
        if !mesh.is_small_network || mesh.is_metered || mesh.is_port_open == Some(false) {
            return;
        }

        let Some(asker) = self.direct_member_key(from) else { return };
        let Some(other) = self.member(&member) else { return };
        if other == from || self.direct_member_key(other).is_none() {
            return;
        }

        let now = ctx.now.mono;
        let pair = [asker.min(member), asker.max(member)];
        self.mesh.relay_offered_at.retain(|_, at| now < at.plus(RELAY_OFFER_INTERVAL_MS));
        if self.mesh.relay_offered_at.contains_key(&pair) {
            return;
        }
        self.mesh.relay_offered_at.insert(pair, now);

        self.mesh.tickets_made += 1;
        let secret = hash(
            "ticket",
            &[&self.mesh.relay_ticket_seed.0, &self.mesh.tickets_made.to_be_bytes()],
        );
        let ticket = Ticket::from_bytes(secret.0);

        ctx.out.push(Output::OpenRelay { ticket, pair });
        for (to, member) in [(from, member), (other, asker)] {
            let offer = RelayMessage::Offer { member, ticket };
            ctx.out.broadcast(vec![to], PeerMessage::Relay(offer));
        }
    }

    /// A relay offers a connection. We take it only if we have none with that member: a hostile
    /// relay must not get between two members that reach each other without it.
    fn accept_relay_offer(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        member: PublicKey,
        ticket: Ticket,
    ) {
        if !self.mesh.is_small_network {
            return;
        }
        let Some(relay) = self.direct_member_key(from) else { return };

        // If the other side asks our relay again, it has lost the connection, and we have not
        // noticed yet.
        let present = self.ids_by_key.get(&member).and_then(|id| self.peers.get(id)?.relayed);
        let is_needed =
            self.needs_relay(&member) || present.is_some_and(|relayed| relayed.relay == relay);
        let dials = self.mesh.pending.values().filter(|pending| {
            pending.relayed.relay == relay
                && pending.relayed.member == member
                && ctx.now.mono < pending.expires_at
        });
        let has_room = dials.count() < RELAY_DIALS_MAX;
        let is_wanted = self.wanted_members().any(|key| key == member);
        if !is_wanted || !is_needed || !has_room || self.mesh.pending.contains_key(&ticket) {
            return;
        }

        let Some(endpoint) = self.listening_endpoint(from) else { return };
        let relayed = Relayed { relay, member, hole_punch_attempts: 0 };
        let expires_at = ctx.now.mono.plus(RELAY_TICKET_LIFETIME_MS);
        self.mesh.pending.insert(ticket, PendingRelay { relayed, endpoint, expires_at });
        ctx.out.push(Output::DialRelay { endpoint, ticket, is_dialler: self.own_key < member });
    }

    /// The key of a peer, if it is a member and connected directly.
    fn direct_member_key(&self, id: PeerId) -> Option<PublicKey> {
        self.get(id).filter(|peer| peer.masternode && peer.relayed.is_none())?.key
    }

    /// Where a connected member listens. It is always at the IP address of its connection, so that
    /// it cannot send us to a victim.
    fn listening_endpoint(&self, id: PeerId) -> Option<Endpoint> {
        let peer = self.get(id)?;
        let announced =
            self.dialler.endpoints_of(&peer.key?).find(|endpoint| endpoint.ip == peer.endpoint.ip);
        let dialled = peer.dialled.then_some(peer.endpoint);
        // Nobody listens on a port for hole punching, even if our dial to it has succeeded.
        if peer.endpoint.port < FIRST_PUNCH_PORT {
            dialled.or(announced)
        } else {
            announced.or(dialled)
        }
    }

    /// Tries to replace relayed connections with direct ones by hole punching. Returns when the
    /// next try is due.
    fn hole_punch_relayed_peers(&mut self, ctx: &mut EventContext) -> Option<Monotonic> {
        let now = ctx.now.mono;
        self.mesh.punch_quota_full_at.retain(|_, full_at| now < *full_at);
        let mut earliest: Option<Monotonic> = None;
        for peer in self.peers.values_mut() {
            let Some(since) = peer.ready_since() else { continue };
            let Some(relayed) = &mut peer.relayed else { continue };
            if since.plus(relayed.next_punch_ms()) <= now {
                while since.plus(relayed.next_punch_ms()) <= now {
                    relayed.hole_punch_attempts += 1;
                }
                let full_at = self.mesh.punch_quota_full_at.entry(relayed.member).or_insert(now);
                if full_at.since(now) < HOLE_PUNCHES_PER_MEMBER_MAX * HOUR_MS {
                    *full_at = full_at.plus(HOUR_MS);
                    self.dialler.dial_at_once(&relayed.member);
                    let port = punch_port(&peer.channel, relayed.hole_punch_attempts as u64);
                    let ips =
                        self.dialler.endpoints_of(&relayed.member).map(|endpoint| endpoint.ip);
                    for ip in ips.collect::<BTreeSet<_>>() {
                        ctx.out.push(Output::Punch { endpoint: Endpoint { ip, port } });
                    }
                }
            }

            let punch_at = since.plus(relayed.next_punch_ms());
            earliest = Some(earliest.map_or(punch_at, |earliest| earliest.min(punch_at)));
        }
        earliest
    }
}

impl Relayed {
    /// When the next direct connection is tried, counted from the start of this one.
    fn next_punch_ms(&self) -> u64 {
        let hours =
            (self.hole_punch_attempts + 1).saturating_sub(HOLE_PUNCH_SCHEDULE_MS.len()) as u64;
        HOLE_PUNCH_SCHEDULE_MS.get(self.hole_punch_attempts).copied().unwrap_or(hours * HOUR_MS)
    }
}

/// The port that both ends use for one hole punch. Both derive it from a hash and a number that
/// they know, so they need not exchange it.
fn punch_port(common: &Hash, number: u64) -> u16 {
    let [high, low, ..] = hash("port", &[&common.0, &number.to_be_bytes()]).0;
    FIRST_PUNCH_PORT | u16::from_be_bytes([high, low])
}

#[cfg(test)]
impl Peers {
    pub(crate) fn pretend_large_network(&mut self) {
        self.mesh.is_large_network = true;
    }
}

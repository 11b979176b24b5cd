//! Connections between hosts, as TCP would carry them: in order, with latency, jitter, a rate, and
//! cuts.
//!
//! A stream neither drops, reorders nor repeats what is in it. A lost packet is therefore a delay
//! of everything behind it, and now and then the end of the connection; a cut holds frames back
//! until it heals or the connection times out; reordering comes from the different ways that news
//! takes. Only `duplicates_per_mille` goes beyond TCP: it delivers a frame of gossip twice, as a
//! peer may always do.
//!
//! A relayed connection has two *hops*, to the relay and from there on, and meets the delays and
//! the cuts of both.

mod retransmission;

use std::collections::BTreeSet;
use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::rng::Rng;

/// Latency of a pair of hosts, one way, in milliseconds.
const LATENCY_MS: std::ops::RangeInclusive<u64> = 5..=150;
/// The bandwidth of a healthy connection in bytes per second, in each direction: 10 Mbit/s.
const BYTES_PER_SECOND: u64 = 1_250_000;
/// A peer counts as stuck when more than this many bytes are queued for it.
const BACKLOG_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// A connection across a cut times out after a random time between this and twice this.
pub(crate) const CUT_TIMEOUT_MS: u64 = 30_000;
/// How long an unanswered dial takes to fail.
pub(crate) const DIAL_TIMEOUT_MS: u64 = 10_000;

/// A message in transit. All its receivers share the content.
#[derive(Debug, Clone)]
pub struct Frame {
    pub message: Rc<PeerMessage>,
    pub bytes: u32,
    /// The frame's sequence number among all frames of the run.
    pub number: u64,
}

/// What becomes of a frame handed to a connection. Times are virtual milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    Arrives(u64),
    Twice(u64, u64),
    /// The frame is held back until a cut heals.
    Held,
    /// The connection is closed.
    Dropped,
    /// The send queue is full, so the sender drops the peer.
    Stuck,
    /// Packet loss has reset the connection.
    Reset,
}

/// What is wrong with the connections of a host.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Impairment {
    /// How many frames in 1,000 are hit by packet loss.
    pub loss_per_mille: u64,
    /// Extra latency for each frame.
    pub delay_ms: u64,
    /// How many gossip frames in 1,000 arrive twice.
    pub duplicates_per_mille: u64,
    /// The bytes per second that the host can send on a connection. 0 means the normal rate.
    pub rate: u64,
}

/// One run of a host's node, from its start until it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Process {
    pub host: usize,
    pub incarnation: u32,
}

/// One end of a connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LinkEnd {
    pub host: usize,
    /// The incarnation of the node that owns this end.
    pub incarnation: u32,
    pub open: bool,
}

struct Link {
    ends: [LinkEnd; 2],
    lanes: [LinkDirection; 2],
    /// The relaying host and its incarnation, if the connection is relayed.
    relay: Option<Process>,
}

/// One direction of a connection: from the end of the same index to the other.
#[derive(Default)]
struct LinkDirection {
    /// When the last byte queued has left.
    busy_until: u64,
    last_arrival: u64,
    held: Vec<Frame>,
    /// When TCP first sent the held frames, and when it tries next.
    retransmission: Option<(u64, u64)>,
    /// Whether the sender has closed during a cut, so that the receiver was not told.
    is_aborted: bool,
    /// Whether all frames in this direction are lost, including those in flight.
    drops_all_frames: bool,
}

/// All connections.
pub(crate) struct Net {
    host_count: usize,
    latency: Vec<u64>,
    /// For each ordered pair of hosts, how many faults currently cut the path between them.
    cuts_per_path: Vec<u16>,
    pub impairments: Vec<Impairment>,
    /// Whether held frames wait for `retransmit`. Otherwise they leave as soon as a cut heals.
    pub has_tcp_timers: bool,
    links: Vec<Link>,
    /// For each host, exactly those of its ends whose `LinkEnd::open` is set.
    open_ends_by_host: Vec<BTreeSet<PeerId>>,
    /// The open ends of relayed connections.
    relayed_ends: BTreeSet<PeerId>,
    rng: Rng,
}

/// The id of the opposite end of a connection.
pub(crate) fn other_end(peer: PeerId) -> PeerId {
    PeerId(peer.0 ^ 1)
}

fn link_and_side(peer: PeerId) -> (usize, usize) {
    ((peer.0 >> 1) as usize, (peer.0 & 1) as usize)
}

impl Net {
    /// Creates a network without connections, with a random latency for each pair of hosts.
    pub(crate) fn new(hosts: usize, mut rng: Rng) -> Net {
        let mut latency = vec![0; hosts * hosts];
        for from in 0..hosts {
            for to in 0..=from {
                let span = LATENCY_MS.end() - LATENCY_MS.start() + 1;
                let ms = LATENCY_MS.start() + rng.below(span);
                latency[from * hosts + to] = ms;
                latency[to * hosts + from] = ms;
            }
        }
        Net {
            host_count: hosts,
            latency,
            cuts_per_path: vec![0; hosts * hosts],
            impairments: vec![Impairment::default(); hosts],
            has_tcp_timers: false,
            links: Vec::new(),
            open_ends_by_host: vec![BTreeSet::new(); hosts],
            relayed_ends: BTreeSet::new(),
            rng,
        }
    }

    /// Gives all pairs the same latency.
    pub(crate) fn set_latency(&mut self, ms: u64) {
        self.latency.fill(ms);
    }

    /// Creates a connection whose ends are not open yet. Returns the id of the dialling end.
    pub(crate) fn connect(&mut self, ends: [Process; 2], relay: Option<Process>) -> PeerId {
        let number = self.links.len() as u64;
        let ends =
            ends.map(|Process { host, incarnation }| LinkEnd { host, incarnation, open: false });
        self.links.push(Link { ends, lanes: Default::default(), relay });
        PeerId(2 * number)
    }

    /// Opens one end of a connection. No frame reaches it before `now`.
    pub(crate) fn open(&mut self, peer: PeerId, now: u64) {
        let (link, side) = link_and_side(peer);
        let link = &mut self.links[link];
        link.ends[side].open = true;
        link.lanes[1 - side].last_arrival = link.lanes[1 - side].last_arrival.max(now);
        self.open_ends_by_host[link.ends[side].host].insert(peer);
        if link.relay.is_some() {
            self.relayed_ends.insert(peer);
        }
    }

    /// Makes sure that no frame reaches an end before `time`, at which it will open.
    pub(crate) fn hold_frames_until(&mut self, peer: PeerId, time: u64) {
        let (link, side) = link_and_side(peer);
        self.links[link].lanes[1 - side].last_arrival = time;
    }

    pub(crate) fn end(&self, peer: PeerId) -> LinkEnd {
        let (link, side) = link_and_side(peer);
        self.links[link].ends[side]
    }

    /// The host at the other end.
    pub(crate) fn remote_host(&self, peer: PeerId) -> usize {
        self.end(other_end(peer)).host
    }

    pub(crate) fn connections(&self, host: usize) -> Vec<PeerId> {
        self.open_ends_by_host[host].iter().copied().collect()
    }

    /// The connections of a host to another one.
    pub(crate) fn connections_between(&self, from: usize, to: usize) -> Vec<PeerId> {
        self.open_ends_by_host[from]
            .iter()
            .copied()
            .filter(|peer| self.remote_host(*peer) == to)
            .collect()
    }

    /// The host that relays a connection, and its incarnation.
    pub(crate) fn relay(&self, peer: PeerId) -> Option<Process> {
        self.links[link_and_side(peer).0].relay
    }

    /// Both ends of the connections that a host relays.
    pub(crate) fn relayed_by(&self, relay: usize) -> Vec<PeerId> {
        let ends = self.relayed_ends.iter().copied();
        ends.filter(|peer| self.relay(*peer).is_some_and(|process| process.host == relay)).collect()
    }

    /// The ends whose frames travel from host `from` to host `to`, directly or as one hop.
    pub(crate) fn ends_on_path(&self, from: usize, to: usize) -> Vec<PeerId> {
        let ends = self.open_ends_by_host[from].union(&self.relayed_ends).copied();
        ends.filter(|peer| self.hops(*peer).any(|hop| hop == (from, to))).collect()
    }

    /// The one or two hops, as pairs of hosts, that the frames of an end take.
    fn hops(&self, peer: PeerId) -> impl Iterator<Item = (usize, usize)> + use<> {
        let from = self.end(peer).host;
        let to = self.remote_host(peer);
        let relay = self.relay(peer).map(|relay| relay.host);
        std::iter::once((from, relay.unwrap_or(to))).chain(relay.map(|relay| (relay, to)))
    }

    /// Draws the latency from this end to the other one, in milliseconds.
    pub(crate) fn draw_one_way_ms(&mut self, peer: PeerId) -> u64 {
        self.hops(peer).map(|(from, to)| self.draw_latency(from, to)).sum()
    }

    /// Draws the round-trip time of a connection, in milliseconds.
    pub(crate) fn draw_round_trip_ms(&mut self, peer: PeerId) -> u64 {
        self.draw_one_way_ms(peer) + self.draw_one_way_ms(other_end(peer))
    }

    /// Whether a cut holds back what this end sends.
    fn is_outbound_cut(&self, peer: PeerId) -> bool {
        self.hops(peer).any(|(from, to)| self.is_cut(from, to))
    }

    /// Whether a connection is cut in either direction.
    pub(crate) fn is_cut_either_way(&self, peer: PeerId) -> bool {
        self.is_outbound_cut(peer) || self.is_outbound_cut(other_end(peer))
    }

    /// Draws the latency from one host to another in milliseconds, including jitter and faults.
    pub(crate) fn draw_latency(&mut self, from: usize, to: usize) -> u64 {
        let base = self.latency[from * self.host_count + to];
        let impairments = self.impairments[from].delay_ms + self.impairments[to].delay_ms;
        base + self.rng.below(base / 5 + 1) + impairments
    }

    /// Hands a frame to the connection.
    pub(crate) fn send(&mut self, peer: PeerId, frame: &Frame, now: u64) -> Delivery {
        let (link, side) = link_and_side(peer);
        let ends = self.links[link].ends;
        if !ends[side].open {
            return Delivery::Dropped;
        }

        let mut delay = self.draw_one_way_ms(peer);
        let losses = self.hops(peer).map(|(from, to)| {
            self.impairments[from].loss_per_mille + self.impairments[to].loss_per_mille
        });
        let loss: u64 = losses.sum();
        if loss > 0 && self.rng.below(1000) < loss {
            if self.rng.one_in(30) {
                // TCP delivers in order: behind a frame that is lost for good, no other one
                // arrives.
                self.links[link].lanes[side].drops_all_frames = true;
                return Delivery::Reset;
            }
            delay += 200 << self.rng.below(4);
        }

        let twice = self.draw_duplicate(&frame.message, ends[side].host);
        let rates = self.hops(peer).map(|(from, _)| self.impairments[from].rate);
        let rate = rates.filter(|rate| *rate > 0).min().unwrap_or(BYTES_PER_SECOND);
        let cut = self.is_outbound_cut(peer);
        if self.has_tcp_timers && !cut && self.links[link].lanes[1 - side].is_aborted {
            return Delivery::Reset;
        }
        let lane = &mut self.links[link].lanes[side];
        if cut || !lane.held.is_empty() {
            lane.held.push(frame.clone());
            return Delivery::Held;
        }

        let start = lane.busy_until.max(now);
        if (start - now).saturating_mul(rate) / 1000 > BACKLOG_BYTES_MAX {
            return Delivery::Stuck;
        }
        lane.busy_until = start + u64::from(frame.bytes) * 1000 / rate;
        let arrival = (lane.busy_until + delay).max(lane.last_arrival);
        if !twice {
            lane.last_arrival = arrival;
            return Delivery::Arrives(arrival);
        }
        lane.last_arrival = arrival + delay;
        Delivery::Twice(arrival, arrival + delay)
    }

    fn draw_duplicate(&mut self, message: &PeerMessage, from: usize) -> bool {
        let per_mille = self.impairments[from].duplicates_per_mille;
        let is_gossip = matches!(
            message,
            PeerMessage::Tip(_) | PeerMessage::Have(_) | PeerMessage::NewBlock { .. }
        );
        per_mille > 0 && is_gossip && self.rng.below(1000) < per_mille
    }

    /// Whether what was sent to this end still reaches it.
    pub(crate) fn can_receive(&self, peer: PeerId) -> bool {
        let (link, side) = link_and_side(peer);
        self.links[link].ends[side].open && !self.links[link].lanes[1 - side].drops_all_frames
    }

    /// Closes an end, and returns the time at which the other end learns of that. If `lose` is set,
    /// its frames in flight are lost.
    pub(crate) fn close(&mut self, peer: PeerId, now: u64, lose: bool) -> u64 {
        let (link, side) = link_and_side(peer);
        let delay = self.draw_one_way_ms(peer);
        let cut = self.is_outbound_cut(peer);
        let link = &mut self.links[link];
        debug_assert!(link.ends[side].open, "only an open end is closed");
        link.ends[side].open = false;
        self.open_ends_by_host[link.ends[side].host].remove(&peer);
        self.relayed_ends.remove(&peer);
        let lane = &mut link.lanes[side];
        lane.held = Vec::new();
        lane.drops_all_frames |= lose;
        if cut {
            lane.is_aborted = true;
            return now + CUT_TIMEOUT_MS;
        }
        // Closing does not wait for the long backlog of a slow sender, so the backlog is lost.
        if lane.last_arrival > now + CUT_TIMEOUT_MS {
            lane.drops_all_frames = true;
            return now + delay;
        }
        lane.last_arrival.max(now + delay)
    }

    /// Drops all frames that an end has in flight or sends from now on.
    pub(crate) fn drop_frames(&mut self, peer: PeerId) {
        let (link, side) = link_and_side(peer);
        self.links[link].lanes[side].drops_all_frames = true;
    }

    /// The connections of a host whose send queue takes more than a second to drain.
    pub(crate) fn congested_connections(&self, host: usize, now: u64) -> Vec<PeerId> {
        let congested = self.open_ends_by_host[host].iter().filter(|peer| {
            let (link, side) = link_and_side(**peer);
            self.links[link].lanes[side].busy_until > now + 1000
        });
        congested.copied().collect()
    }

    /// Whether nothing gets from one host to the other.
    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts_per_path[from * self.host_count + to] > 0
    }

    /// Whether the path between two hosts is cut in either direction.
    pub(crate) fn is_partitioned(&self, one: usize, other: usize) -> bool {
        self.is_cut(one, other) || self.is_cut(other, one)
    }

    /// Cuts the path from one host to another. Each cut must be healed separately.
    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.cuts_per_path[from * self.host_count + to] += 1;
    }

    /// Heals one cut. If it was the last one of this path, returns the frames that were held back,
    /// by connection.
    pub(crate) fn heal(&mut self, from: usize, to: usize) -> Vec<(PeerId, Vec<Frame>)> {
        let cuts = &mut self.cuts_per_path[from * self.host_count + to];
        *cuts -= 1;
        if *cuts > 0 || self.has_tcp_timers {
            return Vec::new();
        }
        let mut waiting = Vec::new();
        for peer in self.ends_on_path(from, to) {
            let (link, side) = link_and_side(peer);
            let held = &mut self.links[link].lanes[side].held;
            if !held.is_empty() {
                waiting.push((peer, std::mem::take(held)));
            }
        }
        waiting
    }
}

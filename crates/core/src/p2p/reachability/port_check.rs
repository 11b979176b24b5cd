//! Finds out whether our port is open, by asking other members to connect to it.
//!
//! Waiting for connections does not tell: in a small network we may have dialled everybody
//! ourselves. The router does not tell either: its owner may have forwarded the port by hand, or
//! the provider may block it. So we ask up to three members outside our home to *probe* it
//! (`peers/probes.rs` is their side). They may lie, and their own uplink may be at fault. So the
//! port is open if one of them says so and a connection did arrive. It is closed if more than half
//! of them say so. Otherwise we do not know.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::address_book::AddressBook;
use crate::p2p::peers::{Peer, Peers};
use crate::types::clock::{Monotonic, Timestamp};
use crate::types::endpoint::{Endpoint, Family, is_public, subnet};
use crate::types::host_port::HostPort;
use crate::types::message::PeerMessage;
use crate::types::peer_record::{AddressMessage, PortState};

/// How many members are asked to probe our port in one check.
const PROBERS_PER_CHECK: usize = 3;
/// A member is asked only after it has been connected for this long. By then others are connected,
/// too, and it does not decide alone.
const PROBER_CONNECTION_AGE_MIN_MS: u64 = 3_000;
/// How long we wait for the results of the probes.
const PROBE_TIMEOUT_MS: u64 = 15_000;
/// The pause between checks while the port is open.
const OPEN_PORT_RECHECK_MS: u64 = 60 * 60_000;
/// While the port is not known to be open, the pause between checks doubles within these bounds. An
/// owner who opens the port sees the result after five minutes at most.
const RECHECK_BACKOFF_MIN_MS: u64 = 10_000;
const RECHECK_BACKOFF_MAX_MS: u64 = 5 * 60_000;

/// Checks periodically whether other members can connect to one of our endpoints.
pub(crate) struct PortCheck {
    pub endpoint: Endpoint,
    /// The result of the last conclusive check.
    pub state: Option<PortState>,
    /// Another IP address at which equally many members claim to see us.
    pub also_seen_at: Option<IpAddr>,
    /// When the port was last found open after a check that had failed, or 0.
    pub opened_at: Timestamp,
    has_failed: bool,
    /// The members that we have asked, and their answers. Empty between two checks.
    answers: BTreeMap<PeerId, Option<PortState>>,
    asked_at: Monotonic,
    recheck_after_ms: u64,
    /// How many members were asked so far. Checks use it to go through the members in turn.
    prober_cursor: usize,
}

impl PortCheck {
    pub(crate) fn new(endpoint: Endpoint) -> PortCheck {
        PortCheck {
            endpoint,
            state: None,
            also_seen_at: None,
            opened_at: Timestamp(0),
            has_failed: false,
            answers: BTreeMap::new(),
            asked_at: Monotonic(0),
            recheck_after_ms: 0,
            prober_cursor: 0,
        }
    }

    /// Forgets the last result, and checks again as soon as a member can help.
    pub(crate) fn restart(&mut self) {
        self.answers.clear();
        self.state = None;
        self.recheck_after_ms = 0;
    }

    /// Begins or ends a check, if that is due.
    pub(crate) fn tick(&mut self, ctx: &mut EventContext, peers: &Peers, book: &AddressBook) {
        let passed_ms = ctx.now.mono.since(self.asked_at);
        if self.answers.is_empty() {
            if passed_ms >= self.recheck_after_ms {
                self.request_probes(ctx, peers, book);
            }
        } else if passed_ms >= PROBE_TIMEOUT_MS || self.answers.values().all(Option::is_some) {
            self.finish_check(ctx.now.wall, peers);
        }
    }

    /// Records the result of a probe, if we had asked this peer for one.
    pub(crate) fn on_probe_result(&mut self, by: PeerId, found: PortState) {
        self.answers.entry(by).and_modify(|answer| *answer = Some(found));
    }

    fn request_probes(&mut self, ctx: &mut EventContext, peers: &Peers, book: &AddressBook) {
        let candidates: Vec<&Peer> =
            peers.ready().filter(|peer| self.can_probe(peer, book)).collect();
        let ready_times = candidates.iter().filter_map(|peer| peer.ready_since());
        let Some(oldest_since) = ready_times.min() else { return };
        if ctx.now.mono < oldest_since.plus(PROBER_CONNECTION_AGE_MIN_MS) {
            return;
        }
        let first = self.prober_cursor % candidates.len();
        let probers = candidates.iter().cycle().skip(first).take(PROBERS_PER_CHECK);
        self.answers = probers.map(|peer| (peer.id, None)).collect();
        self.asked_at = ctx.now.mono;
        self.prober_cursor = self.prober_cursor.wrapping_add(PROBERS_PER_CHECK);
        let request = PeerMessage::Addresses(AddressMessage::Probe(self.endpoint));
        ctx.out.broadcast(self.answers.keys().copied().collect(), request);
    }

    /// Whether a peer is a member whose probe would come the way that other members come.
    fn can_probe(&self, peer: &Peer, book: &AddressBook) -> bool {
        // A relayed member sees only the relay's address, so it tries ours only once in four
        // minutes. Its silence would count against those that answer.
        let Some(direct) = peer.direct_endpoint() else { return false };
        let Some(key) = peer.key else { return false };
        if !peer.masternode {
            return false;
        }

        let ours = self.endpoint.ip;
        let family = self.endpoint.family();
        let announced = book.hosts_of(&key).iter().filter_map(HostPort::endpoint);
        let mut endpoints = std::iter::once(direct).chain(announced);
        let Some(Endpoint { ip: theirs, .. }) =
            endpoints.find(|endpoint| endpoint.family() == family)
        else {
            return false;
        };

        if !is_public(ours) {
            return !is_public(theirs) && !is_public(peer.endpoint.ip);
        }
        match family {
            Family::V4 => is_public(theirs) && theirs != ours,
            Family::V6 => is_public(theirs) && subnet(theirs) != subnet(ours),
        }
    }

    fn finish_check(&mut self, now: Timestamp, peers: &Peers) {
        let answers = std::mem::take(&mut self.answers);
        let count =
            |state: PortState| answers.values().filter(|answer| **answer == Some(state)).count();
        let last_inbound_at = peers.last_inbound_at(self.endpoint.family());
        let has_arrived = last_inbound_at.is_some_and(|at| at >= self.asked_at);

        if count(PortState::Open) > 0 && has_arrived {
            self.state = Some(PortState::Open);
            self.recheck_after_ms = OPEN_PORT_RECHECK_MS;
            if self.has_failed {
                self.has_failed = false;
                self.opened_at = now;
            }
            return;
        }

        self.has_failed |= answers.values().any(Option::is_some);
        let majority_failure = [PortState::Closed, PortState::OtherNode]
            .into_iter()
            .find(|state| 2 * count(*state) > answers.len());
        if self.state == Some(PortState::Open) {
            // Before we complain about a port that was open, we ask other members.
            self.state = None;
            self.recheck_after_ms = RECHECK_BACKOFF_MIN_MS;
        } else {
            self.state = majority_failure.or(self.state);
            self.recheck_after_ms =
                (2 * self.recheck_after_ms).clamp(RECHECK_BACKOFF_MIN_MS, RECHECK_BACKOFF_MAX_MS);
        }
    }
}

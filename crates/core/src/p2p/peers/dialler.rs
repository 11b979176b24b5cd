//! Decides which endpoint we dial when (`docs/protocol.md` §18).
//!
//! We want to be connected with our *targets*, above all the members on the dial list of the round.
//! Each may have several endpoints, which we try one after the other. While a target is missing we
//! also dial *entry points*, where we do not know who will answer: the `peers` that the operator
//! has named, neighbours in the local network, and for a newcomer some addresses in the PoW ledger.
//!
//! The simple way is to repeat each failed dial every half minute. But then a member that is away
//! for weeks costs thousands of dials a day, at an address that has long gone to somebody else. And
//! a hostile member could aim the whole network at a victim, by naming the victim's address as its
//! own. To back off for hours is no answer either: when our own uplink comes back, we must be
//! connected within a minute.
//!
//! So the [`DialPace`] depends on whether the endpoint is trusted, and on how likely it is that the
//! fault is on our side:
//!
//! | we are connected with | trusted endpoint of a target | other endpoint of a target | entry point |
//! |---|---|---|---|
//! | no member | eager | urgent | urgent |
//! | some, and the network is split | urgent | urgent | urgent |
//! | a minority | urgent | limited | urgent |
//! | a majority | backoff | limited | limited |
//!
//! *Eager* means every 10 s, and *urgent* about every 30 s. *Backoff* begins like urgent, and slows
//! down to four dials a day. *Limited* means a quota of a few dials a day for all endpoints of a
//! member together. An endpoint is *trusted* if it is in [`Target::trusted`], or if the member has
//! answered there.
//!
//! Most outages are over within seconds. So in a small network, where each member may be needed, a
//! trusted endpoint is dialled every second during the first minute in which it fails.
//!
//! In a large public network most ports are closed, so a failed dial is no sign of trouble. Once a
//! member of the dial list or a substitute is connected, trusted endpoints are dialled *slowly*: the
//! wait doubles up to three minutes. A candidate for a substitute is dialled only once.
//!
//! The network is *split* if nobody whom we can ask reaches a third of the members. Having few
//! connections does not show that: behind a closed port it is normal.
//!
//! Neighbours get backoff instead of a quota. Dials to them stay in the local network, and false
//! announcements could use up a quota.

mod attempt;
mod lookups;
mod quota;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use super::Peer;
use crate::contract::discovery::DialError;
use crate::contract::event::{Outbox, Output, PeerId};
use crate::contract::status::TriedHost;
use crate::types::clock::{Monotonic, Timestamp};
use crate::types::endpoint::Endpoint;
use crate::types::host_port::{HostName, HostPort};
use crate::types::key::PublicKey;
use crate::types::rng::Rng;

pub(crate) use attempt::DialOutcome;
use attempt::{BACKOFF_MAX_MS, DialHistory, DialPace};
use lookups::DnsCache;
use quota::{DialQuotas, EndpointOwner};

/// How many neighbours we remember, each at another IP address, and for how long after its last
/// announcement.
const LAN_NEIGHBOURS_MAX: usize = 8;
const NEIGHBOUR_TTL_MS: u64 = 45_000;
/// The most entry points that are dialled at once. They must leave room for dials to targets.
const ENTRY_POINT_DIALS_MAX: usize = 8;

/// A member that we want to be connected with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub key: PublicKey,
    /// The names and addresses of the member, in the order in which we try them. Empty if we know
    /// none.
    pub hosts: Vec<HostPort>,
    /// Endpoints for which we have more than the member's word: we have met it there, or the
    /// registry or the network file names them.
    pub trusted: Vec<Endpoint>,
    /// The date of the member's newest record, or 0.
    pub signed_at: Timestamp,
}

impl Target {
    /// A member at one trusted endpoint, or at none.
    pub fn at(key: PublicKey, endpoint: Option<Endpoint>) -> Target {
        let hosts = endpoint.into_iter().map(HostPort::Ip).collect();
        Target { key, hosts, trusted: endpoint.into_iter().collect(), signed_at: Timestamp(0) }
    }
}

/// The present connections, as far as the dialler must know them.
pub(crate) struct Connections<'a> {
    /// How many members are connected.
    pub members: usize,
    /// Whether a third of the members cannot be reached, not even through others. In a small
    /// network it is also set while no open port is within reach.
    pub is_split: bool,
    /// Whether we are a member of a network in which every two members connect.
    pub is_small_network: bool,
    /// Whether the network is large and public, and somebody whom we chose is connected.
    pub expects_closed_ports: bool,
    /// Whether we want no new connection with a key: it is connected without a detour or relay,
    /// banned, or our own.
    pub is_unwanted: &'a dyn Fn(&PublicKey) -> bool,
    /// Whether we have a connection to an endpoint, or a probe.
    pub is_in_use: &'a dyn Fn(&Endpoint) -> bool,
}

/// Targets and entry points, and how the dials to them went.
#[derive(Debug, Default)]
pub(crate) struct Dialler {
    /// The dial list of the round.
    pub list: Vec<Target>,
    /// The members that count in place of those on the list that do not answer.
    substitutes: Vec<Target>,
    /// The members that are dialled once, to find substitutes.
    candidates: Vec<Target>,
    /// Members with which we have a test in this slot.
    test_partners: Vec<Target>,
    /// The readers that we visit now (§5). They need not be members.
    readers: Vec<Target>,
    /// The other readers, if we are one. They stay connected as peers.
    fellow_readers: Vec<Target>,
    /// Members that we dial beside the list. In a small network these are all others. In a large
    /// one they are some that have been away for so long that they are on no dial list: when one
    /// returns, it may know none of our addresses.
    pub extra_targets: Vec<Target>,
    /// The entry points that our operator has named.
    pub configured_entry_points: Vec<HostPort>,
    /// Entry points from the PoW ledger, for a node that has found no member yet.
    pub registered_entry_points: Vec<Endpoint>,
    /// The port of each neighbour, and when it was last announced.
    lan_neighbours: BTreeMap<IpAddr, (u16, Monotonic)>,
    attempts: BTreeMap<Endpoint, DialHistory>,
    dns_cache: DnsCache,
    quotas: DialQuotas,
    /// From this time on, we close connections that we dialled for an earlier dial list.
    close_old_targets_at: Option<Monotonic>,
}

/// An endpoint that could be dialled next, with the earliest time for that.
struct DialCandidate {
    due: Monotonic,
    endpoint: Endpoint,
    pace: DialPace,
}

impl Dialler {
    pub(crate) fn is_on_dial_list(&self, key: &PublicKey) -> bool {
        has_key(&self.list, key)
    }

    pub(crate) fn target(&self, key: &PublicKey) -> Option<&Target> {
        self.targets().find(|target| target.key == *key)
    }

    pub(crate) fn is_visited_reader(&self, key: &PublicKey) -> bool {
        has_key(&self.readers, key)
    }

    /// Whether a node is a target for another reason than that we visit it as a reader.
    pub(crate) fn is_wanted_as_peer(&self, key: &PublicKey) -> bool {
        let members = self.list.iter().chain(&self.test_partners).chain(&self.extra_targets);
        members.chain(&self.substitutes).chain(&self.candidates).any(|target| target.key == *key)
            || self.is_fellow_reader(key)
    }

    pub(crate) fn is_fellow_reader(&self, key: &PublicKey) -> bool {
        has_key(&self.fellow_readers, key)
    }

    /// The endpoints at which we look for a target.
    pub(crate) fn endpoints_of(&self, key: &PublicKey) -> impl Iterator<Item = Endpoint> {
        self.target(key).into_iter().flat_map(|target| self.endpoints(&target.hosts))
    }

    /// Schedules one immediate dial to each endpoint of a target, ignoring pace and quota. This is
    /// for hole punching: the target is dialling us at the same moment.
    pub(crate) fn dial_at_once(&mut self, key: &PublicKey) {
        for endpoint in self.endpoints_of(key).collect::<Vec<_>>() {
            self.attempts.entry(endpoint).or_default().is_hole_punch_due = true;
        }
    }

    /// Sets the dial list and the extra targets of a round. Those of the round before stay
    /// connected until `close_old_targets_at`.
    pub(crate) fn set_targets(
        &mut self,
        list: Vec<Target>,
        extra_targets: Vec<Target>,
        rotate_at: Monotonic,
    ) {
        self.list = list;
        self.extra_targets = extra_targets;
        self.close_old_targets_at = Some(rotate_at);
        self.forget_unused();
    }

    /// Returns whether anything has changed.
    pub(crate) fn set_substitutes(
        &mut self,
        substitutes: Vec<Target>,
        candidates: Vec<Target>,
    ) -> bool {
        let has_changed = substitutes != self.substitutes || candidates != self.candidates;
        if has_changed {
            self.substitutes = substitutes;
            self.candidates = candidates;
            self.forget_unused();
        }
        has_changed
    }

    /// Whether a dial has ended at each known endpoint of a target, and no name is still unknown.
    pub(crate) fn has_tried(&self, key: &PublicKey) -> bool {
        let hosts = self.target(key).into_iter().flat_map(|target| &target.hosts);
        let are_names_resolved =
            hosts.filter_map(HostPort::name).all(|name| self.dns_cache.has_answer(name));
        are_names_resolved
            && self
                .endpoints_of(key)
                .all(|endpoint| self.attempts.get(&endpoint).is_some_and(DialHistory::has_ended))
    }

    pub(crate) fn set_test_partners(&mut self, partners: Vec<Target>) {
        self.test_partners = partners;
        self.forget_unused();
    }

    /// Sets the readers to visit. Returns whether they have changed.
    pub(crate) fn set_readers(&mut self, readers: Vec<Target>) -> bool {
        let has_changed = readers != self.readers;
        if has_changed {
            // The last visit was a short connection, which must not count as a failure.
            self.forget_unused();
            self.readers = readers;
        }
        has_changed
    }

    /// Returns whether they have changed.
    pub(crate) fn set_fellow_readers(&mut self, readers: Vec<Target>) -> bool {
        let has_changed = readers != self.fellow_readers;
        if has_changed {
            self.fellow_readers = readers;
            self.forget_unused();
        }
        has_changed
    }

    /// Replaces the hosts of each target with those that `find` returns.
    pub(crate) fn update_targets(&mut self, find: impl Fn(PublicKey) -> Option<Target>) {
        for target in
            self.list.iter_mut().chain(&mut self.test_partners).chain(&mut self.extra_targets)
        {
            let Some(found) = find(target.key) else { continue };
            if found.signed_at > target.signed_at && found.hosts == target.hosts {
                // A member signs the same hosts again when its port has opened.
                for endpoint in found.hosts.iter().flat_map(|host| self.dns_cache.endpoints(host)) {
                    self.attempts.entry(endpoint).and_modify(|attempt| attempt.dial_count = 0);
                }
            }
            *target = found;
        }
        self.forget_unused();
    }

    /// Handles the result of a DNS lookup.
    pub(crate) fn on_resolved(&mut self, name: &HostName, ips: &[IpAddr]) {
        let hosts =
            self.targets().flat_map(|target| &target.hosts).chain(&self.configured_entry_points);
        let hosts: Vec<HostPort> =
            hosts.filter(|host| host.name() == Some(name)).cloned().collect();
        // New addresses take over the backoff of the old ones. Otherwise a name server could reset
        // it with each answer.
        let backoffs_ms = self
            .endpoints(&hosts)
            .filter_map(|endpoint| Some(self.attempts.get(&endpoint)?.backoff_ms));
        let wait_ms = backoffs_ms.max().unwrap_or(0);
        self.dns_cache.on_resolved(name, ips);
        for endpoint in hosts.iter().flat_map(|host| self.dns_cache.endpoints(host)) {
            self.attempts.entry(endpoint).or_insert_with(|| DialHistory::with_backoff(wait_ms));
        }
        self.forget_unused();
    }

    /// A node has announced itself in the local network. A flood of announcements does not push out
    /// the neighbours that we know.
    pub(crate) fn add_lan_neighbour(&mut self, endpoint: Endpoint, now: Monotonic) {
        let fits = match self.lan_neighbours.get(&endpoint.ip) {
            Some((port, _)) => *port == endpoint.port,
            None => self.lan_neighbours.len() < LAN_NEIGHBOURS_MAX,
        };
        if fits && endpoint.is_dialable() {
            self.lan_neighbours.insert(endpoint.ip, (endpoint.port, now));
        }
    }

    /// Resets the backoff of all endpoints, for when our own internet connection has changed.
    pub(crate) fn reset_backoffs(&mut self) {
        self.attempts.values_mut().for_each(DialHistory::reset_backoff);
    }

    /// Whether we keep a connection that we have dialled, when this key answers. If we dialled the
    /// endpoint of a target, the key must be a target's, or a member could have us connect to
    /// whomever it likes. It may be another target's, as when two boards have swapped addresses.
    pub(crate) fn is_key_acceptable_at(&self, endpoint: &Endpoint, key: &PublicKey) -> bool {
        self.targets().any(|target| target.key == *key)
            || self.entry_points().any(|entry| entry == *endpoint)
            || self.targets_at(*endpoint).next().is_none()
    }

    /// Whether this is the endpoint of a target, but not of the one with this key.
    pub(crate) fn is_endpoint_of_other_target(&self, endpoint: &Endpoint, key: &PublicKey) -> bool {
        let mut owners = self.targets_at(*endpoint).peekable();
        owners.peek().is_some() && owners.all(|target| target.key != *key)
    }

    /// The targets that we look for at this endpoint.
    fn targets_at(&self, endpoint: Endpoint) -> impl Iterator<Item = &Target> {
        self.targets()
            .filter(move |target| self.endpoints(&target.hosts).any(|known| known == endpoint))
    }

    pub(crate) fn is_dialling(&self, endpoint: &Endpoint, now: Monotonic) -> bool {
        self.attempts.get(endpoint).is_some_and(|attempt| attempt.is_dialling(now))
    }

    /// Records which key has answered at an endpoint that we dialled.
    pub(crate) fn on_answer(&mut self, endpoint: Endpoint, key: PublicKey) {
        self.attempts.entry(endpoint).or_default().record_answer(key);
        self.quotas.refund(endpoint, |owner| owner.is_none_or(|owner| owner == key));
    }

    /// Records that a dial has failed or its connection has ended. `ready` is when the peer proved
    /// its key, if it did.
    pub(crate) fn on_dial_ended(
        &mut self,
        endpoint: Endpoint,
        outcome: DialOutcome,
        now: Monotonic,
        ready: Option<Monotonic>,
        rng: &mut Rng,
    ) {
        self.attempts.entry(endpoint).or_default().end(now, outcome, ready, rng);
        if matches!(outcome, DialOutcome::Failed(DialError::NoRoute | DialError::Busy)) {
            self.quotas.refund(endpoint, |_| true);
        }
    }

    /// Makes the wait after the dial that has just ended at least this long, within its usual limit.
    pub(crate) fn back_off(&mut self, endpoint: Endpoint, wait_ms: u64, rng: &mut Rng) {
        self.attempts
            .entry(endpoint)
            .and_modify(|attempt| attempt.set_backoff(wait_ms.max(attempt.backoff_ms), rng));
    }

    /// Leaves an overloaded node alone, whatever the pace. The wait doubles with each time in a row,
    /// from the start of `waits_ms` to its end.
    pub(crate) fn hold_back(
        &mut self,
        endpoint: Endpoint,
        now: Monotonic,
        waits_ms: RangeInclusive<u64>,
        rng: &mut Rng,
    ) {
        self.attempts.entry(endpoint).and_modify(|attempt| attempt.hold_back(now, waits_ms, rng));
    }

    /// Whether a target has closed our last connection for lack of room.
    pub(crate) fn was_full(&self, key: &PublicKey) -> bool {
        let mut attempts =
            self.endpoints_of(key).filter_map(|endpoint| self.attempts.get(&endpoint));
        attempts.any(|attempt| attempt.answered_by == Some(*key) && attempt.was_full())
    }

    /// Restarts the long backoff for a member whose connection has just ended, whoever had dialled.
    pub(crate) fn on_member_lost(&mut self, key: &PublicKey, now: Monotonic) {
        let Some(target) = self.target(key).cloned() else { return };
        for host in &target.hosts {
            for endpoint in self.dns_cache.endpoints(host) {
                self.attempts.entry(endpoint).and_modify(|attempt| attempt.failing_since = None);
            }
            if let Some(name) = host.name() {
                self.dns_cache.reset_backoff(name, now);
            }
        }
    }

    /// The connections of earlier dial lists that should be closed now. One stays for each member
    /// of the new list that we have not reached, unless we have substitutes. Otherwise a node that
    /// nobody accepts would close its last connections.
    pub(crate) fn obsolete_connections(
        &self,
        now: Monotonic,
        peers: &BTreeMap<PeerId, Peer>,
        keys: &BTreeMap<PublicKey, PeerId>,
        expects_closed_ports: bool,
    ) -> Vec<PeerId> {
        if self.close_old_targets_at.is_none_or(|at| now < at) {
            return Vec::new();
        }

        let missing = self.list.iter().filter(|target| !keys.contains_key(&target.key)).count();
        let missing = if expects_closed_ports { 0 } else { missing };
        let needs_entry_points =
            !expects_closed_ports && self.needs_entry_points(|key| keys.contains_key(key));

        let mut obsolete = Vec::new();
        for peer in peers.values() {
            if !peer.dialled || !peer.is_ready() || peer.on_dial_list {
                continue;
            }
            let is_needed = self.targets().any(|target| peer.key == Some(target.key))
                || (needs_entry_points && self.entry_points().any(|entry| entry == peer.endpoint));
            if !is_needed {
                obsolete.push(peer.id);
            }
        }
        obsolete.truncate(obsolete.len().saturating_sub(missing));
        obsolete
    }

    /// Begins the dials and lookups that are due. Returns when to call again.
    pub(crate) fn dial(
        &mut self,
        now: Monotonic,
        connections: &Connections,
        out: &mut Outbox,
    ) -> Monotonic {
        let mut wake_at =
            self.close_old_targets_at.filter(|at| *at > now).unwrap_or(now.plus(BACKOFF_MAX_MS));

        let missing = self.targets().filter(|target| !(connections.is_unwanted)(&target.key));
        for target in missing.cloned().collect::<Vec<_>>() {
            let next_lookup =
                self.start_dns_lookups(&target.hosts, Some(target.key), now, connections, out);
            wake_at = wake_at.min(next_lookup);

            // If we dialled two endpoints of one member at once, we might close one connection as a
            // duplicate, and the member the other.
            if self.endpoints(&target.hosts).any(|endpoint| self.is_dialling(&endpoint, now)) {
                continue;
            }

            let candidates = self.endpoints(&target.hosts).filter_map(|endpoint| {
                let pace = self.pace(&target, &endpoint, connections);
                self.candidate(endpoint, Some(target.key), pace, connections)
            });
            match candidates.min_by_key(|candidate| candidate.due) {
                Some(first) if first.due <= now => {
                    self.begin_dial(&first, Some(target.key), now, out)
                }
                Some(first) => wake_at = wake_at.min(first.due),
                None => {}
            }
        }

        self.lan_neighbours.retain(|_, (_, heard_at)| now < heard_at.plus(NEIGHBOUR_TTL_MS));

        // Entry points help to find missing members. In a large network many members are missing
        // only because their ports are closed, which is no reason to search unless it is split.
        let are_missing_members_normal = connections.expects_closed_ports && !connections.is_split;
        if !are_missing_members_normal && self.needs_entry_points(connections.is_unwanted) {
            let hosts = self.configured_entry_points.clone();
            let next_lookup = self.start_dns_lookups(&hosts, None, now, connections, out);
            wake_at = wake_at.min(next_lookup);
            if let Some(next_dial) = self.dial_entry_points(now, connections, out) {
                wake_at = wake_at.min(next_dial);
            }
        }
        wake_at
    }

    /// Whether the last dial to some endpoint has found a node of another network or protocol
    /// version.
    pub(crate) fn has_met_incompatible(&self) -> bool {
        self.attempts
            .values()
            .any(|attempt| attempt.outcome == Some(DialOutcome::Failed(DialError::Incompatible)))
    }

    /// Says for each host why we are not connected there. `expected` is the member that should
    /// answer.
    pub(crate) fn explain_failures(
        &self,
        hosts: &[HostPort],
        expected: Option<PublicKey>,
    ) -> Vec<TriedHost> {
        let untried = DialHistory::default();
        let mut tried = Vec::new();
        for host in hosts {
            for endpoint in self.dns_cache.endpoints(host) {
                let history = self.attempts.get(&endpoint).unwrap_or(&untried);
                let (code, message) = history.failure_reason(expected);
                tried.push(TriedHost {
                    host: host.to_string(),
                    endpoint: Some(endpoint),
                    code: code.to_owned(),
                    message,
                });
            }

            if let Some(name) = host.name()
                && self.dns_cache.endpoints(host).count() == 0
            {
                let (code, message) = if self.dns_cache.has_answer(name) {
                    ("unknown_name", "no address was found for this name")
                } else {
                    ("resolving", "the name server has not answered yet")
                };
                tried.push(TriedHost {
                    host: host.to_string(),
                    endpoint: None,
                    code: code.to_owned(),
                    message: message.to_owned(),
                });
            }
        }
        tried
    }

    /// Dials the entry points that are due. Returns when the next one is.
    fn dial_entry_points(
        &mut self,
        now: Monotonic,
        connections: &Connections,
        out: &mut Outbox,
    ) -> Option<Monotonic> {
        while self.entry_points().filter(|endpoint| self.is_dialling(endpoint, now)).count()
            < ENTRY_POINT_DIALS_MAX
        {
            let entries = self.entry_points().filter(|endpoint| {
                !self.is_dialling(endpoint, now) && !self.is_trusted_endpoint(endpoint)
            });
            let first = entries
                .filter_map(|endpoint| {
                    let pace = self.entry_point_pace(&endpoint, connections);
                    self.candidate(endpoint, None, pace, connections)
                })
                .min_by_key(|candidate| candidate.due)?;
            if first.due > now {
                return Some(first.due);
            }
            self.begin_dial(&first, None, now, out);
        }
        None
    }

    /// Asks the driver to look up each of these host names whose lookup is due. Returns the time of
    /// the next lookup.
    fn start_dns_lookups(
        &mut self,
        hosts: &[HostPort],
        owner: EndpointOwner,
        now: Monotonic,
        connections: &Connections,
        out: &mut Outbox,
    ) -> Monotonic {
        let is_urgent = self.is_in_minority_partition(connections);
        let mut next_lookup = Monotonic(u64::MAX);
        for name in hosts.iter().filter_map(HostPort::name) {
            if self.dns_cache.due(name, &owner, is_urgent) <= now {
                self.dns_cache.record_lookup(name, owner, now);
                out.resolve(name.clone(), owner);
            }
            next_lookup = next_lookup.min(self.dns_cache.due(name, &owner, is_urgent));
        }
        next_lookup
    }

    /// When an endpoint may be dialled next. `None` while we have a connection or a probe there.
    fn candidate(
        &self,
        endpoint: Endpoint,
        owner: EndpointOwner,
        pace: DialPace,
        connections: &Connections,
    ) -> Option<DialCandidate> {
        if (connections.is_in_use)(&endpoint) {
            return None;
        }
        let attempt = self.attempts.get(&endpoint);
        if attempt.is_some_and(|attempt| attempt.is_hole_punch_due) {
            return Some(DialCandidate { due: Monotonic(0), endpoint, pace: DialPace::Urgent });
        }

        let mut due = match attempt {
            Some(attempt) => attempt.due(pace, owner.is_some(), connections.is_unwanted),
            None => Monotonic(0),
        };
        if pace == DialPace::Limited {
            let is_untried = attempt.is_none_or(|attempt| attempt.dial_count == 0);
            due = due.max(self.quotas.available_at(&owner, is_untried));
        }
        Some(DialCandidate { due, endpoint, pace })
    }

    fn begin_dial(
        &mut self,
        dial: &DialCandidate,
        owner: EndpointOwner,
        now: Monotonic,
        out: &mut Outbox,
    ) {
        if dial.pace == DialPace::Limited {
            self.quotas.spend(owner, dial.endpoint, now);
        }
        self.attempts.entry(dial.endpoint).or_default().begin(now);
        match owner {
            Some(_) => out.push(Output::DialMember { endpoint: dial.endpoint }),
            None => out.dial(dial.endpoint),
        }
    }

    /// The pace for the endpoint of a target, by the table at the top of this file.
    fn pace(&self, target: &Target, endpoint: &Endpoint, connections: &Connections) -> DialPace {
        let attempt = self.attempts.get(endpoint);
        let has_answered = attempt.is_some_and(|attempt| attempt.answered_by == Some(target.key));
        let is_reader = self.readers.contains(target) || self.fellow_readers.contains(target);
        let is_trusted = has_answered || target.trusted.contains(endpoint) || is_reader;
        if !is_trusted {
            let is_urgent = connections.members == 0 || connections.is_split;
            return if is_urgent { DialPace::Urgent } else { DialPace::Limited };
        }

        let has_just_failed = attempt.is_some_and(DialHistory::has_just_failed);
        let is_awaited =
            has_key(&self.test_partners, &target.key) || has_key(&self.readers, &target.key);
        if has_key(&self.candidates, &target.key) && !is_awaited {
            DialPace::Once
        } else if connections.expects_closed_ports && !connections.is_split && !is_awaited {
            DialPace::Slow
        } else if connections.is_small_network && has_just_failed {
            DialPace::Prompt
        } else if connections.members == 0 {
            DialPace::Eager
        } else if self.is_in_minority_partition(connections) {
            DialPace::Urgent
        } else {
            DialPace::Backoff
        }
    }

    /// How often an entry point is dialled, by the table at the top of this file.
    fn entry_point_pace(&self, endpoint: &Endpoint, connections: &Connections) -> DialPace {
        if self.is_in_minority_partition(connections) {
            DialPace::Urgent
        } else if self.lan_neighbours.contains_key(&endpoint.ip) {
            DialPace::Backoff
        } else {
            DialPace::Limited
        }
    }

    /// Whether we are alone or split off, or we and the connected members are at most half of those
    /// who should be together.
    fn is_in_minority_partition(&self, connections: &Connections) -> bool {
        connections.members == 0
            || connections.is_split
            || 2 * connections.members < self.list.len()
    }

    /// Entry points are needed while a member is missing. They are also needed if the dial list is
    /// empty: the node may have lost its database.
    fn needs_entry_points(&self, is_there: impl Fn(&PublicKey) -> bool) -> bool {
        self.list.is_empty()
            || self.list.iter().chain(&self.extra_targets).any(|target| !is_there(&target.key))
    }

    /// Whether this is a trusted endpoint of a target. Then it need not be dialled as an entry
    /// point, too.
    fn is_trusted_endpoint(&self, endpoint: &Endpoint) -> bool {
        self.targets().any(|target| target.trusted.contains(endpoint))
    }

    fn targets(&self) -> impl Iterator<Item = &Target> {
        let members = self.list.iter().chain(&self.test_partners).chain(&self.extra_targets);
        let readers = self.readers.iter().chain(&self.fellow_readers);
        members.chain(readers).chain(&self.substitutes).chain(&self.candidates)
    }

    fn entry_points(&self) -> impl Iterator<Item = Endpoint> {
        let neighbours =
            self.lan_neighbours.iter().map(|(ip, (port, _))| Endpoint { ip: *ip, port: *port });
        let registered = self.registered_entry_points.iter().copied();
        self.endpoints(&self.configured_entry_points).chain(neighbours).chain(registered)
    }

    fn endpoints(&self, hosts: &[HostPort]) -> impl Iterator<Item = Endpoint> {
        hosts.iter().flat_map(|host| self.dns_cache.endpoints(host))
    }

    /// Forgets names and endpoints that belong to no target or entry point any more.
    fn forget_unused(&mut self) {
        let hosts =
            self.targets().flat_map(|target| &target.hosts).chain(&self.configured_entry_points);
        let hosts: Vec<HostPort> = hosts.cloned().collect();
        self.dns_cache.retain(&hosts);
        let used: BTreeSet<Endpoint> = self.endpoints(&hosts).chain(self.entry_points()).collect();
        self.attempts
            .retain(|endpoint, attempt| used.contains(endpoint) || attempt.dialled_at.is_some());
    }
}

fn has_key(targets: &[Target], key: &PublicKey) -> bool {
    targets.iter().any(|target| target.key == *key)
}

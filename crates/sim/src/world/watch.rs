//! Runs `hypernode watch` beside each member's node, and passes its alerts to the checks in
//! `alarms.rs`.

use hypernode_core::contract::event::{Answer, Request};
use hypernode_core::node::Node;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Source;
use hypernode_core::types::watch::{Notice, Occasion, WATCHERS_MAX, WatchCall};

use super::{Task, World};
use crate::alarms::{AlertChecker, ConnectedWatcher, Mail};
use crate::router::Router;
use crate::watch_client::WatchClient;

/// How often a watch client polls its node.
const POLL_MS: u64 = 5_000;
/// A status is expensive, so only one in this many polls includes it.
const POLLS_PER_STATUS: u64 = 4;
/// The reasons for bad health that mean that a node reaches too few members.
const CUT_OFF_REASONS: [&str; 3] = ["no_peers", "few_peers", "open_ports_missing"];

impl World {
    /// Starts a watch client for each member. Their alerts are checked from `checked_from` on. Call
    /// this before any host runs.
    pub(crate) fn start_watch_clients(&mut self, checked_from: u64) {
        let nodes = self.participants.nodes;
        self.alarms = AlertChecker::new(nodes, checked_from);
        self.clients = (0..nodes).map(|_| WatchClient::default()).collect();
        for host in 0..nodes {
            let at = self.now + self.rng.below(POLL_MS);
            self.queue.add(at, Task::Watch(host));
        }
    }

    /// The relay of the connection between two hosts, or `Some(None)` if it is direct. Nothing if
    /// they are not connected.
    pub(crate) fn relay_between(&self, from: usize, to: usize) -> Option<Option<usize>> {
        let ready = self.ready_peers(from);
        let peers =
            self.net.connections_between(from, to).into_iter().filter(|peer| ready.contains(peer));
        peers.map(|peer| self.net.relay(peer).map(|relay| relay.host)).min()
    }

    /// Records that a member is up, if its node runs and its internet connection works.
    pub(super) fn record_member_up(&mut self, host: usize) {
        if self.hosts[host].node().is_some() && !self.hosts[host].is_internet_down {
            self.alarms.on_member_up(host, self.now);
        }
    }

    /// Records that a member is about to go down, and who witnesses that. `is_leaving` says whether
    /// the node says goodbye.
    pub(super) fn record_member_down(&mut self, host: usize, is_leaving: bool) {
        let watchers = self.watchers_of(host);
        let mut witnesses = Vec::new();
        for (turn, &watcher) in watchers.iter().enumerate() {
            let Some(relay) = self.relay_between(watcher, host) else { continue };
            let router = self.hosts[watcher].router;
            let earlier = watchers[..turn].iter().copied();
            let unheard =
                earlier.filter(|other| !router.connects_with(self.hosts[*other].router)).collect();
            witnesses.push(ConnectedWatcher { watcher, relay, unheard });
        }
        self.alarms.on_member_down(host, self.now, is_leaving, witnesses);
    }

    /// Runs one poll of a host's watch client, and schedules the next.
    pub(super) fn poll_watch_client(&mut self, host: usize) {
        self.queue.add(self.now + POLL_MS, Task::Watch(host));
        let missed_alert = self.alarms.check_deadline(host, self.now, &self.hosts_with_open_port());
        self.report_violation_once(host, missed_alert);
        let is_isolated = self.is_isolated(host);
        self.clients[host].on_poll(is_isolated, !self.hosts[host].is_internet_down, self.now);
        self.alert_other_owners(host);
        self.alert_own_owner(host);
        if self.hosts[host].honest && self.alarms.are_all_up_long_enough(self.now) {
            let violation = self.check_connectivity(host);
            self.report_violation_once(host, violation);
        }
    }

    fn hosts_with_open_port(&self) -> Vec<usize> {
        (0..self.participants.nodes)
            .filter(|host| self.hosts[*host].router == Router::Open)
            .collect()
    }

    fn alert_other_owners(&mut self, host: usize) {
        let Some(Answer::Watched(notices)) = self.request_blocking(host, watch_request(Vec::new()))
        else {
            return;
        };
        let has_line = !self.hosts[host].is_internet_down;
        for Notice { member, occasion, .. } in notices {
            let Some(subject_host) = self.participants.host_of(&member) else { continue };
            let has_arrived =
                self.clients[host].try_send_alert(subject_host, occasion, has_line, self.now);
            if has_arrived {
                self.deliver_mail(Mail {
                    at: self.now,
                    by: host,
                    to: subject_host,
                    subject_host,
                    occasion,
                });
                self.request_blocking(host, watch_request(vec![(member, occasion)]));
            }
        }
    }

    /// Tells the owner of a host which other members its node calls away, and which are back.
    fn alert_own_owner(&mut self, host: usize) {
        let has_line = !self.hosts[host].is_internet_down;
        let now = self.now;
        for about in 0..self.participants.nodes {
            let Some(presence) = self.hosts[host].node().map(Node::presence) else { return };
            let key = self.hosts[about].public_key();
            let client = &mut self.clients[host];
            let occasion = if client.called_away.contains(&about) {
                if !presence.is_there(&key) || !has_line {
                    continue;
                }
                client.called_away.remove(&about);
                Occasion::Back
            } else {
                if presence.away(&key).is_none() {
                    continue;
                }
                // The client probes its line even while that is dead.
                let trusts_line = client.trusts_connection(has_line, now);
                if !trusts_line || !has_line {
                    continue;
                }
                client.called_away.insert(about);
                Occasion::Away
            };
            self.deliver_mail(Mail { at: now, by: host, to: host, subject_host: about, occasion });
        }
    }

    /// Whether a host's node is connected with no member, or calls itself cut off.
    fn is_isolated(&self, host: usize) -> bool {
        let cut_off = self.hosts[host].node().and_then(|node| node.presence().cut_off());
        if cut_off.is_some() {
            return true;
        }
        let mut peers = self.ready_peers(host).into_iter();
        !peers.any(|peer| self.net.remote_host(peer) < self.participants.nodes)
    }

    fn deliver_mail(&mut self, mail: Mail) {
        let violation = self.alarms.record_mail(mail, &self.hosts_with_open_port());
        // A Byzantine host may be banned, and then it rightly counts as away.
        if self.hosts[mail.subject_host].honest {
            self.report_violation_once(mail.by, violation);
        }
    }

    /// Returns a violation if a host lacks connections or watchers, or says so, although all
    /// members have been up for a while.
    fn check_connectivity(&self, host: usize) -> Option<String> {
        if self.hosts[host].node()?.presence().cut_off().is_some() {
            return Some("false alarm: calls itself cut off while all are up".to_owned());
        }
        if !(self.now / POLL_MS).is_multiple_of(POLLS_PER_STATUS) {
            return None;
        }
        let status = self.status(host)?;
        let mut reasons = self.verdict(host)?.reasons.into_iter();
        if let Some(reason) = reasons.find(|reason| CUT_OFF_REASONS.contains(&reason.code.as_str()))
        {
            return Some(format!("false alarm: is unhealthy while all are up: {}", reason.code));
        }
        if status.beats.is_some_and(|beat| beat.lacks_voters) {
            return Some("false alarm: misses a third of the voters while all are up".to_owned());
        }
        let others = (0..self.participants.nodes)
            .filter(|other| *other != host && self.hosts[*other].honest);
        if let Some(other) = others.clone().find(|other| self.relay_between(host, *other).is_none())
        {
            return Some(format!("is not connected with host {other} while all are up"));
        }

        let network = &self.participants.network;
        let candidates = others.filter(|other| {
            let key = self.hosts[*other].public_key();
            network.source != Source::Ledger
                || network.readers().iter().any(|reader| reader.key == key)
        });
        let watchers = self.watchers_of(host).len();
        if watchers < candidates.count().min(WATCHERS_MAX) {
            return Some(format!("has only {watchers} watchers while all are up"));
        }
        None
    }

    /// The hosts that a host has asked to write to its owner.
    fn watchers_of(&self, host: usize) -> Vec<usize> {
        let node = self.hosts[host].node();
        let keys = node.iter().flat_map(|node| &node.watchers().own_request().watchers);
        keys.filter_map(|key| self.participants.host_of(key)).collect()
    }

    /// Notes a violation by an honest host, unless it is the same as the last one of that host.
    fn report_violation_once(&mut self, host: usize, what: Option<String>) {
        let Some(what) = what else { return };
        if !self.hosts[host].honest {
            return;
        }
        let last = self.checks.violations.iter().rfind(|violation| violation.host == Some(host));
        if last.is_none_or(|last| last.what != what) {
            self.checks.blame(self.now, host, what);
        }
    }
}

/// The request with which a watch client asks for notices, and says which it has `sent`.
fn watch_request(sent: Vec<(PublicKey, Occasion)>) -> Request {
    Request::Watch(Box::new(WatchCall { can_tell: true, sent, ..WatchCall::default() }))
}

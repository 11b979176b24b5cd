//! Members watch each other's boards and alert the owners, and some of them are hostile
//! (`docs/protocol.md` §15). A test causes events, and checks who was alerted and when.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use hypernode_core::contract::event::{Answer, Input, Output, Request, RequestId};
use hypernode_core::contract::note::Note;
use hypernode_core::contract::tables::Table;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::watch::{Notice, Occasion, Told, WatchCall, WatchMessage};

use crate::honest_network::{honest_network, small_spec};
use crate::participants::{NetworkKind, NetworkSpec};
use crate::script::ObservedEvent;
use crate::world::World;

/// How often the watch clients poll their nodes.
const POLL_MS: u64 = 5_000;
/// The id of the requests that ask a node which alerts to send.
const ALERT_POLL_REQUEST: RequestId = RequestId(1 << 60);
const ALERT_REPORT_REQUEST: RequestId = RequestId(1 << 61);

/// A network whose members watch each other, with a log of their alerts.
pub struct Friends {
    world: World,
    /// The hosts that run a watch client, which sends alerts to owners.
    pub writers: BTreeSet<usize>,
    alert_log: Rc<RefCell<AlertLog>>,
}

#[derive(Default)]
struct AlertLog {
    /// Each time that a member was reported as away: when, by which host, and the member's key.
    away_reports: Vec<(u64, usize, PublicKey)>,
    /// The alerts that nodes asked their clients to send, with the times.
    notices: Vec<(u64, Notice)>,
    /// The number of batches that wrote to the table `Watched`.
    disk_writes: usize,
    frames_sent: usize,
}

impl AlertLog {
    fn record(&mut self, event: &ObservedEvent) {
        for output in event.outputs {
            if let Output::Note(Note::MemberAway { member, .. }) = output {
                self.away_reports.push((event.time, event.host, *member));
            } else if let Output::Persist(batch) = output {
                let writes_watched = batch.0.keys().any(|(table, _)| *table == Table::Watched);
                self.disk_writes += usize::from(writes_watched);
            } else if let Output::Send { peers, message } = output {
                if matches!(&**message, PeerMessage::Watch(_)) {
                    self.frames_sent += peers.len();
                }
            } else if let Output::Reply {
                id: ALERT_POLL_REQUEST,
                answer: Answer::Watched(notices),
            } = output
            {
                self.notices.extend(notices.iter().map(|notice| (event.time, notice.clone())));
            }
        }
    }
}

impl Friends {
    /// Creates a network in which `writers` send alerts, and runs it for an hour.
    pub fn new(seed: &str, kind: NetworkKind, nodes: usize, writers: &[usize]) -> Friends {
        let spec = NetworkSpec { kind, beats_every_round: false, ..small_spec(nodes) };
        let mut world = honest_network(seed, &spec);
        let alert_log: Rc<RefCell<AlertLog>> = Rc::default();
        let observer_log = alert_log.clone();
        world.event_observer = Some(Box::new(move |event| observer_log.borrow_mut().record(event)));
        let mut friends = Friends { world, writers: writers.iter().copied().collect(), alert_log };
        friends.pass(60 * 60);
        friends
    }

    /// Virtual time, in seconds.
    pub fn now(&self) -> u64 {
        self.world.now / 1000
    }

    /// Runs the network and its watch clients for `seconds`.
    pub fn pass(&mut self, seconds: u64) {
        let until = self.world.now + seconds * 1000;
        while self.world.now < until {
            let next_poll = (self.world.now + POLL_MS).min(until);
            self.world.run_until(next_poll);
            for host in self.writers.clone() {
                if self.world.hosts[host].node().is_none() {
                    continue;
                }
                let before = self.alert_log.borrow().notices.len();
                self.send_watch_call(
                    host,
                    ALERT_POLL_REQUEST,
                    WatchCall { can_tell: true, ..WatchCall::default() },
                );
                let written = self.alert_log.borrow().notices[before..]
                    .iter()
                    .map(|(_, notice)| (notice.member, notice.occasion))
                    .collect::<Vec<_>>();
                if !written.is_empty() {
                    let call = WatchCall { can_tell: true, sent: written, ..WatchCall::default() };
                    self.send_watch_call(host, ALERT_REPORT_REQUEST, call);
                }
            }
        }
    }

    fn send_watch_call(&mut self, host: usize, id: RequestId, call: WatchCall) {
        let request = Request::Watch(Box::new(call));
        self.world.deliver(host, Input::Request { id, request }, 0);
    }

    /// A host loses its power.
    pub fn switch_off(&mut self, host: usize) {
        self.world.switch_off(host);
    }

    /// Starts a host again.
    pub fn switch_on(&mut self, host: usize) {
        self.world.start_at(host, self.world.now);
    }

    /// The secret key of a host, with which a test can sign hostile messages.
    pub fn key(&self, host: usize) -> SecretKey {
        self.world.participants.keys[host].clone()
    }

    /// The time that a host's clock shows.
    pub fn wall(&self, host: usize) -> Timestamp {
        self.world.hosts[host].clock.now(self.world.now).wall
    }

    /// Sets a host's clock ahead by `ms`, or back if that is negative.
    pub fn step_clock(&mut self, host: usize, ms: i64) {
        self.world.step_clock(host, ms);
    }

    /// Sends a watch message from a host to all its peers, bypassing its node.
    pub fn say(&mut self, host: usize, message: WatchMessage) {
        self.world.broadcast(host, PeerMessage::Watch(Box::new(message)));
    }

    /// A hostile host says that it has written to the owner of a member.
    pub fn say_told(&mut self, host: usize, member: PublicKey, occasion: Occasion, at: Timestamp) {
        let key = self.key(host);
        let participants = self.world.participants.clone();
        let identity = (&key, &*participants.network, &participants.verifier);
        self.say(host, WatchMessage::Told(Told::sign(identity, member, occasion, at)));
    }

    /// The times at which other hosts reported host `of` as away, in seconds after `since`.
    pub fn called_away(&self, of: usize, since: u64) -> Vec<u64> {
        let key = self.key(of).public();
        let seen = self.alert_log.borrow();
        let found =
            seen.away_reports.iter().filter(|(ms, _, member)| *member == key && ms / 1000 >= since);
        found.map(|(ms, ..)| ms / 1000 - since).collect()
    }

    /// The alerts to the owner of host `to`, with their times in seconds after `since`.
    pub fn mails(&self, to: usize, since: u64) -> Vec<(u64, Occasion)> {
        let key = self.key(to).public();
        let seen = self.alert_log.borrow();
        let found =
            seen.notices.iter().filter(|(ms, notice)| notice.member == key && ms / 1000 >= since);
        found.map(|(ms, notice)| (ms / 1000 - since, notice.occasion)).collect()
    }

    /// The disk writes and the frames that watching has cost all hosts together.
    pub fn effort(&self) -> (usize, usize) {
        let seen = self.alert_log.borrow();
        (seen.disk_writes, seen.frames_sent)
    }
}

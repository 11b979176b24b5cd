//! Friends who watch over each other's boards, some of them with a program that writes to owners; and hostile ones among them
//! (`docs/protocol.md` §15). A test says what happens, and looks at who was told what, and when.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use hypernode_core::contract::event::{Answer, Effect, Event, PeerId, Request, RequestId};
use hypernode_core::contract::note::Note;
use hypernode_core::contract::tables::Table;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::message::Message;
use hypernode_core::types::watch::{Notice, Occasion, Told, WatchCall, WatchMessage};

use crate::scenario::honest_network::{honest_network, small};
use crate::script::ObservedEvent;
use crate::world::World;

/// How often the programs ask their nodes.
const PAUSE_MS: u64 = 5_000;
/// Requests whose answers are messages to write, and those that only report.
const ASKED: RequestId = RequestId(1 << 60);
const REPORTED: RequestId = RequestId(1 << 61);

/// A network and what was seen in it.
pub struct Friends {
    world: World,
    /// Hosts with a program that writes to owners.
    pub writers: BTreeSet<usize>,
    seen: Rc<RefCell<Seen>>,
}

#[derive(Default)]
struct Seen {
    /// When which host called whom away.
    away: Vec<(u64, usize, PublicKey)>,
    /// Messages that hosts were asked to write.
    notices: Vec<(u64, Notice)>,
    /// Batches with something about watching, and frames of it.
    writes: usize,
    frames: usize,
}

impl Seen {
    fn take(&mut self, event: &ObservedEvent) {
        for effect in event.effects {
            if let Effect::Note(Note::MemberAway { member, .. }) = effect {
                self.away.push((event.time, event.host, *member));
            } else if let Effect::Persist(batch) = effect {
                let is_about = batch.0.keys().any(|(table, _)| *table == Table::Watched);
                self.writes += usize::from(is_about);
            } else if let Effect::Send { peers, message } = effect {
                let is_about = matches!(&**message, Message::Watch(_));
                self.frames += if is_about { peers.len() } else { 0 };
            } else if let Effect::Reply { id: ASKED, answer: Answer::Watched(notices) } = effect {
                self.notices.extend(notices.iter().map(|notice| (event.time, notice.clone())));
            }
        }
    }
}

impl Friends {
    /// So many hosts, of which these write to owners. An hour has passed.
    pub fn new(seed: &str, nodes: usize, writers: &[usize]) -> Friends {
        let mut world = honest_network(seed, &small(nodes));
        let seen: Rc<RefCell<Seen>> = Rc::default();
        let taken = seen.clone();
        world.event_observer = Some(Box::new(move |event| taken.borrow_mut().take(event)));
        let mut friends = Friends { world, writers: writers.iter().copied().collect(), seen };
        friends.pass(60 * 60);
        friends
    }

    /// Virtual time, in seconds.
    pub fn now(&self) -> u64 {
        self.world.now / 1000
    }

    /// So many seconds pass. The programs do their work.
    pub fn pass(&mut self, seconds: u64) {
        let until = self.world.now + seconds * 1000;
        while self.world.now < until {
            let next = (self.world.now + PAUSE_MS).min(until);
            self.world.run_until(next);
            for host in self.writers.clone() {
                if self.world.hosts[host].node().is_none() {
                    continue;
                }
                let before = self.seen.borrow().notices.len();
                self.ask(host, ASKED, WatchCall { can_tell: true, ..WatchCall::default() });
                let written = self.seen.borrow().notices[before..]
                    .iter()
                    .map(|(_, notice)| (notice.member, notice.occasion))
                    .collect::<Vec<_>>();
                if !written.is_empty() {
                    let call = WatchCall { can_tell: true, sent: written, ..WatchCall::default() };
                    self.ask(host, REPORTED, call);
                }
            }
        }
    }

    fn ask(&mut self, host: usize, id: RequestId, call: WatchCall) {
        let request = Request::Watch(Box::new(call));
        self.world.deliver(host, Event::Request { id, request }, 0);
    }

    /// A host loses its power.
    pub fn switch_off(&mut self, host: usize) {
        self.world.switch_off(host);
    }

    /// It has power again.
    pub fn switch_on(&mut self, host: usize) {
        self.world.start_at(host, self.world.now);
    }

    /// The secret key of a host, for what a hostile one signs.
    pub fn key(&self, host: usize) -> SecretKey {
        self.world.participants.keys[host].clone()
    }

    /// The time that a host's clock shows.
    pub fn wall(&self, host: usize) -> Timestamp {
        self.world.hosts[host].clock.now(self.world.now).wall
    }

    /// Sets a host's clock ahead by so many milliseconds, or back if they are below zero.
    pub fn step_clock(&mut self, host: usize, ms: i64) {
        self.world.hosts[host].clock.step(ms);
        self.world.hosts[host].clock_set(self.world.now, ms);
    }

    /// A hostile host says something to everybody.
    pub fn say(&mut self, host: usize, message: WatchMessage) {
        let node = self.world.hosts[host].node();
        let peers: Vec<PeerId> = node.map(|node| node.ready_peers()).unwrap_or_default();
        let message = Rc::new(Message::Watch(Box::new(message)));
        self.world.perform(host, vec![Effect::Send { peers, message }]);
    }

    /// A hostile host says that it has written to the owner of a member.
    pub fn say_told(&mut self, host: usize, member: PublicKey, occasion: Occasion, at: Timestamp) {
        let (key, participants) = (self.key(host), self.world.participants.clone());
        let identity = (&key, &*participants.network, &participants.verifier);
        self.say(host, WatchMessage::Told(Told::sign(identity, member, occasion, at)));
    }

    /// When, in seconds since then, the others called a host away.
    pub fn called_away(&self, of: usize, since: u64) -> Vec<u64> {
        let key = self.key(of).public();
        let seen = self.seen.borrow();
        let found = seen.away.iter().filter(|it| it.2 == key && it.0 / 1000 >= since);
        found.map(|it| it.0 / 1000 - since).collect()
    }

    /// What was written to the owner of a host, and when, in seconds since then.
    pub fn mails(&self, to: usize, since: u64) -> Vec<(u64, Occasion)> {
        let key = self.key(to).public();
        let seen = self.seen.borrow();
        let found = seen.notices.iter().filter(|it| it.1.member == key && it.0 / 1000 >= since);
        found.map(|it| (it.0 / 1000 - since, it.1.occasion)).collect()
    }

    /// How often hosts have written about this to their disks, and how many frames they have sent about it.
    pub fn effort(&self) -> (usize, usize) {
        let seen = self.seen.borrow();
        (seen.writes, seen.frames)
    }
}

//! HNs that want a late node to stay late (`docs/protocol.md` §12). Towards everybody else they are as they should be; to the
//! late one they claim far more seals and blocks than there are, so that it asks them, and then hold it up. Strangers, whose keys
//! cost nothing, help them: they connect to it again and again.

use std::rc::Rc;

use hypernode_core::contract::event::{Effect, Event, PeerId};
use hypernode_core::types::clock::Height;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::message::{ByeReason, Message};

use crate::checks::Violation;
use crate::scenario::{honest_network, runner};
use crate::script::{Scene, Script};

const NODES: usize = 10;
/// The late node, and when it starts.
const LATE: usize = 0;
const START: u64 = 12;
/// When it starts after a day away, and when it had gone.
const RETURN: u64 = 26;
const LEFT: u64 = 2;
/// A stranger that the late node has let go of dials it again after this.
const REDIAL_MS: u64 = 100;
/// Rounds that it has to catch up.
const ROUNDS_MAX: u64 = 8;
/// An answer counts as late after 15 s: a little before that.
const JUST_BEFORE_MS: u64 = 14_000;

/// How a staller deals with the questions of the late node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stalling {
    /// It never answers.
    Silent,
    /// It hangs up just before it counts as late, and comes back.
    HangsUp,
    /// It answers one question in twenty.
    OneInTwenty,
    /// It answers just before the deadline, with one item.
    Crumbs,
}

/// Who stalls, and whom.
#[derive(Debug, Clone, Copy)]
pub struct Attackers {
    /// Of the nine masternodes besides the late one.
    pub members: usize,
    pub strangers: usize,
    /// Whether the late node is a member that was away for a day, and not a new one.
    pub returns: bool,
}

/// How the late node did.
#[derive(Debug)]
pub struct Stalled {
    /// From its start until it had adopted all seals of the others.
    pub took_ms: Option<u64>,
    pub round_ms: u64,
    /// Questions for seals, headers and bodies that stallers received from it, and that the others did.
    pub asked_stallers: u64,
    pub asked_others: u64,
    pub violations: Vec<Violation>,
}

struct Staller {
    way: Stalling,
    /// The late node.
    endpoint: Endpoint,
    is_stranger: bool,
    from: u64,
    asked: u64,
    /// Since when a question is open.
    open: Option<(u64, PeerId)>,
    dial_at: Option<u64>,
    held: Vec<(u64, PeerId, Message)>,
}

fn is_question(message: &Message) -> bool {
    matches!(
        message,
        Message::WantSeals { .. }
            | Message::Find { .. }
            | Message::WantHeaders { .. }
            | Message::WantAncestors { .. }
            | Message::WantBodies { .. }
    )
}

/// The first item of an answer, or all of what has no items.
fn crumb(message: &Message) -> Message {
    let mut message = message.clone();
    if let Message::Seals { seals, .. } = &mut message {
        seals.truncate(2);
    } else if let Message::Headers { headers, .. } = &mut message {
        headers.truncate(1);
    } else if let Message::Bodies { bodies, .. } = &mut message {
        bodies.truncate(1);
    }
    message
}

impl Staller {
    /// What the late node gets instead of a message.
    fn instead(&mut self, message: &Rc<Message>, peer: PeerId, now: u64) -> Option<Rc<Message>> {
        if let Message::Tip(tip) = &**message {
            let mut tip = *tip;
            (tip.seal.index, tip.weight) = (tip.seal.index + 1_000, tip.weight + 100_000);
            tip.point.height = Height(tip.point.height.0 + 100_000);
            return Some(Rc::new(Message::Tip(tip)));
        }
        let polite =
            matches!(&**message, Message::Hello(_) | Message::Ping { .. } | Message::Pong { .. });
        if polite {
            return Some(message.clone());
        }
        match self.way {
            Stalling::Silent | Stalling::HangsUp => None,
            Stalling::OneInTwenty => (self.asked % 20 == 0).then(|| message.clone()),
            Stalling::Crumbs => {
                self.held.push((now + JUST_BEFORE_MS, peer, crumb(message)));
                None
            }
        }
    }

    /// What is due by time.
    fn later(&mut self, now: u64) -> Vec<Effect> {
        let mut effects = Vec::new();
        let hangs_up = self.way == Stalling::HangsUp;
        let late = self.open.filter(|(at, _)| hangs_up && now >= at + JUST_BEFORE_MS);
        if let Some((_, peer)) = late {
            effects.push(Effect::Close { peer, reason: ByeReason::Stopping });
            (self.open, self.dial_at) = (None, Some(now + 500));
        }
        if self.dial_at.take_if(|at| now >= *at).is_some() {
            effects.push(Effect::Dial { endpoint: self.endpoint });
        }
        let (due, held) = self.held.drain(..).partition(|(at, ..)| now >= *at);
        self.held = held;
        let due: Vec<(u64, PeerId, Message)> = due;
        effects.extend(due.into_iter().map(|(_, peer, message)| Effect::Send {
            peers: vec![peer],
            message: Rc::new(message),
        }));
        effects
    }
}

impl Script for Staller {
    fn bend(&mut self, event: &Event, effects: Vec<Effect>, scene: &Scene) -> Vec<Effect> {
        let now = scene.view.time;
        let is_late_one = |peer: &PeerId| scene.view.net.host_of(*peer) == LATE;
        if let Event::Received { peer, message, .. } = event {
            if is_late_one(peer) && is_question(message) {
                self.asked += 1;
                self.open = Some((now, *peer));
            }
        }
        let is_apart = self.is_stranger && !scene.ready.iter().any(is_late_one);
        if is_apart && self.dial_at.is_none() && now >= self.from {
            self.dial_at = Some(now + REDIAL_MS);
        }
        let mut bent = self.later(now);
        for effect in effects {
            let Effect::Send { peers, message } = effect else {
                bent.push(effect);
                continue;
            };
            let (late, others): (Vec<_>, Vec<_>) = peers.into_iter().partition(is_late_one);
            for peer in late {
                let message = self.instead(&message, peer, now);
                bent.extend(message.map(|message| Effect::Send { peers: vec![peer], message }));
            }
            if !others.is_empty() {
                bent.push(Effect::Send { peers: others, message });
            }
        }
        bent
    }
}

/// A late node, and who stalls it.
pub fn stallers(seed: &str, way: Stalling, attackers: Attackers) -> Stalled {
    let Attackers { members, strangers, returns } = attackers;
    let mut shape = runner::shape(NODES, 4);
    shape.strangers = strangers;
    let participants = runner::participants(seed, &shape, |_| true);
    let (mut world, _) = runner::world(seed, participants, LATE + 1);
    let endpoint = world.hosts[LATE].endpoint;
    let start = world.start_of(if returns { RETURN } else { START });
    for host in (LATE + 1..=members).chain(NODES..NODES + strangers) {
        let (asked, open, dial_at, held) = (0, None, None, Vec::new());
        let (is_stranger, from) = (host >= NODES, start);
        let staller = Staller { way, endpoint, is_stranger, from, asked, open, dial_at, held };
        world.corrupt(host, Box::new(staller));
        if is_stranger {
            world.start_at(host, start - honest_network::round_ms(&world));
        }
    }
    if returns {
        world.start_at(LATE, 0);
        world.run_until(world.start_of(LEFT));
        world.switch_off(LATE);
    }
    world.run_until(start);
    world.start_at(LATE, start);
    let is_behind = |world: &crate::world::World| {
        let newest = honest_network::adopted(world, NODES - 1);
        honest_network::adopted(world, LATE) < newest
    };
    let until = start + ROUNDS_MAX * honest_network::round_ms(&world);
    let caught_up = honest_network::run_while(&mut world, until, 100, is_behind);
    let questions = [
        Message::WantSeals { request: 0, after: 0 },
        Message::Find { request: 0, locator: Vec::new() },
        Message::WantBodies { request: 0, points: Vec::new() },
    ];
    let asked = |host: usize| -> u64 {
        let received = &world.traffic[host].received;
        questions.iter().filter_map(|it| received.get(&it.kind())).map(|count| count.frames).sum()
    };
    Stalled {
        took_ms: caught_up.then(|| world.now - start),
        round_ms: honest_network::round_ms(&world),
        asked_stallers: (LATE + 1..=members).chain(NODES..NODES + strangers).map(asked).sum(),
        asked_others: (members + 1..NODES).map(asked).sum(),
        violations: world.checks.violations.clone(),
    }
}

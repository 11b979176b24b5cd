//! Attackers try to keep a late node from catching up (`docs/protocol.md` §12). They behave towards
//! everybody else. To the late node they claim far more seals and blocks than exist, so that it
//! asks them, and then they stall. Strangers, whose keys cost nothing, help by connecting to it
//! again and again.

use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::types::clock::{Height, SealIndex};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::message::{ByeReason, PeerMessage};

use crate::checks::Violation;
use crate::honest_network;
use crate::participants::NetworkKind;
use crate::scenario::runner;
use crate::script::{Script, ScriptContext};

const NODES: usize = 10;
/// The host that starts late.
const LATE_HOST: usize = 0;
const START_ROUND: u64 = 12;
/// The round in which the late node starts if it returns from a long absence.
const RETURN_ROUND: u64 = 26;
const LEAVE_ROUND: u64 = 2;
/// How soon a stranger dials again after the late node has disconnected it.
const REDIAL_MS: u64 = 100;
/// The rounds within which the late node must catch up.
const CATCH_UP_ROUNDS_MAX: u64 = 8;
/// A delay just below the request timeout of 15 s.
const JUST_BELOW_TIMEOUT_MS: u64 = 14_000;

/// How a staller deals with the requests of the late node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stalling {
    /// It never answers.
    Silent,
    /// It hangs up just before it counts as late, and comes back.
    HangsUp,
    /// It answers one request in twenty.
    OneInTwenty,
    /// It answers just before the deadline, with one item.
    Crumbs,
}

/// How many attackers stall the late node.
#[derive(Debug, Clone, Copy)]
pub struct Attackers {
    /// How many of the nine other members stall.
    pub members: usize,
    pub strangers: usize,
    /// Whether the late node is a member that was away for a day, and not a new one.
    pub returns: bool,
}

/// The result of [`stallers`].
#[derive(Debug)]
pub struct Stalled {
    /// The time from the late node's start until it had adopted all seals. `None` if it never did.
    pub took_ms: Option<u64>,
    pub round_ms: u64,
    /// The number of requests for seals, headers and bodies that the stallers received.
    pub asked_stallers: u64,
    pub asked_others: u64,
    pub violations: Vec<Violation>,
}

struct Staller {
    strategy: Stalling,
    /// The endpoint of the late node.
    victim_endpoint: Endpoint,
    is_stranger: bool,
    starts_at: u64,
    request_count: u64,
    /// When the late node sent its last request, and over which connection.
    last_request: Option<(u64, PeerId)>,
    dial_at: Option<u64>,
    delayed_answers: Vec<(u64, PeerId, PeerMessage)>,
}

fn is_sync_request(message: &PeerMessage) -> bool {
    matches!(
        message,
        PeerMessage::WantSeals { .. }
            | PeerMessage::Find { .. }
            | PeerMessage::WantHeaders { .. }
            | PeerMessage::WantAncestors { .. }
            | PeerMessage::WantBodies { .. }
    )
}

/// Cuts an answer down to the fewest items that count as progress.
fn truncate_answer(message: &PeerMessage) -> PeerMessage {
    let mut message = message.clone();
    if let PeerMessage::Seals { seals, .. } = &mut message {
        seals.truncate(2);
    } else if let PeerMessage::Headers { headers, .. } = &mut message {
        headers.truncate(1);
    } else if let PeerMessage::Bodies { bodies, .. } = &mut message {
        bodies.truncate(1);
    }
    message
}

impl Staller {
    /// What the late node gets instead of a message.
    fn stall_message(
        &mut self,
        message: &Rc<PeerMessage>,
        peer: PeerId,
        now: u64,
    ) -> Option<Rc<PeerMessage>> {
        if let PeerMessage::Tip(tip) = &**message {
            let mut tip = *tip;
            tip.seal.index += 1_000;
            tip.weight += 100_000;
            tip.point.height = Height(tip.point.height.0 + 100_000);
            return Some(Rc::new(PeerMessage::Tip(tip)));
        }
        let is_keepalive = matches!(
            &**message,
            PeerMessage::Hello(_) | PeerMessage::Ping { .. } | PeerMessage::Pong { .. }
        );
        if is_keepalive {
            return Some(message.clone());
        }
        match self.strategy {
            Stalling::Silent | Stalling::HangsUp => None,
            Stalling::OneInTwenty => self.request_count.is_multiple_of(20).then(|| message.clone()),
            Stalling::Crumbs => {
                self.delayed_answers.push((
                    now + JUST_BELOW_TIMEOUT_MS,
                    peer,
                    truncate_answer(message),
                ));
                None
            }
        }
    }

    /// Returns the disconnects, dials and delayed answers whose time has come.
    fn take_timed_outputs(&mut self, now: u64) -> Vec<Output> {
        let mut outputs = Vec::new();
        if self.strategy == Stalling::HangsUp
            && let Some((at, peer)) = self.last_request
            && now >= at + JUST_BELOW_TIMEOUT_MS
        {
            outputs.push(Output::Close { peer, reason: ByeReason::Stopping });
            self.last_request = None;
            self.dial_at = Some(now + 500);
        }
        if self.dial_at.is_some_and(|at| now >= at) {
            self.dial_at = None;
            outputs.push(Output::Dial { endpoint: self.victim_endpoint });
        }
        let (ready, still_delayed): (Vec<_>, _) =
            self.delayed_answers.drain(..).partition(|(at, ..)| now >= *at);
        self.delayed_answers = still_delayed;
        outputs.extend(ready.into_iter().map(|(_, peer, message)| Output::Send {
            peers: vec![peer],
            message: Rc::new(message),
        }));
        outputs
    }
}

impl Script for Staller {
    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        let now = context.view.time;
        let is_victim = |peer: &PeerId| context.view.net.remote_host(*peer) == LATE_HOST;
        if let Some((peer, message)) = context.received
            && is_victim(&peer)
            && is_sync_request(message)
        {
            self.request_count += 1;
            self.last_request = Some((now, peer));
        }
        let should_redial = self.is_stranger && !context.ready.iter().any(is_victim);
        if should_redial && self.dial_at.is_none() && now >= self.starts_at {
            self.dial_at = Some(now + REDIAL_MS);
        }
        let node_outputs = std::mem::take(outputs);
        *outputs = self.take_timed_outputs(now);
        for output in node_outputs {
            let Output::Send { peers, message } = output else {
                outputs.push(output);
                continue;
            };
            let (victims, others): (Vec<_>, Vec<_>) = peers.into_iter().partition(is_victim);
            for peer in victims {
                if let Some(message) = self.stall_message(&message, peer, now) {
                    outputs.push(Output::Send { peers: vec![peer], message });
                }
            }
            if !others.is_empty() {
                outputs.push(Output::Send { peers: others, message });
            }
        }
    }
}

/// Runs a network in which one node starts late and attackers stall its requests.
pub fn stallers(
    seed: &str,
    kind: NetworkKind,
    strategy: Stalling,
    attackers: Attackers,
) -> Stalled {
    let Attackers { members, strangers, returns } = attackers;
    let mut spec = runner::short_slot_spec(NODES, 4).with_kind(kind);
    spec.strangers = strangers;
    let participants = runner::find_participants(seed, &spec, |_| true);
    let (mut world, _) = runner::observed_world(seed, participants, LATE_HOST + 1);
    let victim_endpoint = world.hosts[LATE_HOST].endpoint;
    let start = world.round_start_time(if returns { RETURN_ROUND } else { START_ROUND });
    for host in (LATE_HOST + 1..=members).chain(NODES..NODES + strangers) {
        let is_stranger = host >= NODES;
        let staller = Staller {
            strategy,
            victim_endpoint,
            is_stranger,
            starts_at: start,
            request_count: 0,
            last_request: None,
            dial_at: None,
            delayed_answers: Vec::new(),
        };
        world.make_attacker(host, Box::new(staller));
        if is_stranger {
            world.start_at(host, start - honest_network::round_ms(&world));
        }
    }
    if returns {
        world.start_at(LATE_HOST, 0);
        world.run_until(world.round_start_time(LEAVE_ROUND));
        world.switch_off(LATE_HOST);
    }
    world.run_until(start);
    world.start_at(LATE_HOST, start);
    let until = start + CATCH_UP_ROUNDS_MAX * honest_network::round_ms(&world);
    let caught_up = honest_network::run_while(&mut world, until, 100, |world| {
        let newest = honest_network::adopted_seal_index(world, NODES - 1);
        honest_network::adopted_seal_index(world, LATE_HOST) < newest
    });
    let questions = [
        PeerMessage::WantSeals { request: 0, after: SealIndex(0) },
        PeerMessage::Find { request: 0, locator: Vec::new() },
        PeerMessage::WantBodies { request: 0, points: Vec::new() },
    ];
    let asked = |host: usize| -> u64 {
        let received = &world.traffic[host].received;
        questions
            .iter()
            .filter_map(|question| received.get(&question.kind()))
            .map(|count| count.frames)
            .sum()
    };
    Stalled {
        took_ms: caught_up.then(|| world.now - start),
        round_ms: honest_network::round_ms(&world),
        asked_stallers: (LATE_HOST + 1..=members).chain(NODES..NODES + strangers).map(asked).sum(),
        asked_others: (members + 1..NODES).map(asked).sum(),
        violations: world.checks.violations.clone(),
    }
}

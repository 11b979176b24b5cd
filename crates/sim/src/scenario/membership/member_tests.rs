//! Members test each other while one or two of them are broken or hostile (`docs/protocol.md` §17).
//! What do the figures show then?

use std::cell::RefCell;
use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output, PeerId};
use hypernode_core::rules::figures::MemberFigures;
use hypernode_core::types::clock::Round;
use hypernode_core::types::member_test::{
    BANDWIDTH_BYTES, Outcome, TestAnswer, TestMessage, TestRole,
};
use hypernode_core::types::message::PeerMessage;

use crate::checks::Violation;
use crate::honest_network::{honest_network, state_of};
use crate::participants::{NetworkKind, NetworkSpec};
use crate::script::{ObservedEvent, Script, ScriptContext};
use crate::world::World;

/// The number of hosts. Each dials only three, so many tests need a new connection.
pub const NODES: usize = 12;
const ROUNDS: u64 = 6;

/// How host 0 behaves. All other hosts are honest, unless a variant says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behaviour {
    Honest,
    /// Its owner pays for traffic.
    Metered,
    /// Its clock is four tenths of a slot behind.
    ClockBehind,
    /// It has no power from round 1 on.
    Off,
    /// It answers only hosts with even numbers.
    AnswersSome,
    /// It makes its answers up.
    Guesses,
    /// It declines tests of every kind.
    Declines,
    /// It sends each of its questions fifty times, and to everybody.
    Pesters,
    /// It reports that everybody whom it has tested has failed.
    Slanders,
    /// Hosts 0 and 1 answer nobody, and report that all their tests were passed.
    PraiseEachOther,
}

/// The result of [`tested`].
#[derive(Debug)]
pub struct Tested {
    /// The figures of the last seal, by host.
    pub figures: Vec<MemberFigures>,
    pub answers: Vec<Answered>,
    pub violations: Vec<Violation>,
}

/// An answer to a test that a host has received.
#[derive(Debug, Clone, Copy)]
pub struct Answered {
    pub from: usize,
    pub to: usize,
    pub nonce: u64,
    pub has_bandwidth_data: bool,
}

impl Script for Behaviour {
    fn hides(&mut self, from: PeerId, message: &PeerMessage, context: &ScriptContext) -> bool {
        let is_odd = context.view.net.remote_host(from) % 2 == 1;
        matches!(message, PeerMessage::Test(TestMessage::Question(_)))
            && (*self == Behaviour::PraiseEachOther || *self == Behaviour::AnswersSome && is_odd)
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        for output in outputs.iter_mut() {
            let Output::Send { peers, message } = output else { continue };
            let PeerMessage::Test(test) = Rc::make_mut(message) else { continue };
            match (*self, test) {
                (Behaviour::Pesters, TestMessage::Question(_)) => *peers = context.ready.repeat(50),
                (Behaviour::Guesses, TestMessage::Answer { answer, .. }) => {
                    *answer = TestAnswer::Solution(vec![0; 32]);
                }
                (Behaviour::Declines, TestMessage::Answer { answer, .. }) => {
                    *answer = TestAnswer::Declined;
                }
                _ => {}
            }
        }
    }
}

/// Runs six rounds in which members test each other. Links take 30 to 36 ms one way.
pub fn tested(
    seed: &str,
    kind: NetworkKind,
    behaviour: Behaviour,
    (slots, tests_per_slot): (u32, u32),
) -> Tested {
    let spec = NetworkSpec {
        kind,
        slots,
        slot_seconds: 10,
        beats_every_round: true,
        dial_count: 3,
        tests_per_slot,
        ..NetworkSpec::new(NODES)
    };
    let mut world = honest_network(seed, &spec);
    world.net.set_latency(30);
    world.hosts[0].is_metered = behaviour == Behaviour::Metered;
    if behaviour == Behaviour::ClockBehind {
        world.hosts[0].clock.step_wall_clock(-4_000);
    }
    let scripted = if behaviour == Behaviour::PraiseEachOther { 2 } else { 1 };
    (0..scripted).for_each(|host| world.make_attacker(host, Box::new(behaviour)));
    let received = Rc::new(RefCell::new(Vec::new()));
    let noted = received.clone();
    world.event_observer = Some(Box::new(move |seen: &ObservedEvent| {
        let Input::Received { peer, message, bytes } = seen.event else { return };
        if let PeerMessage::Test(TestMessage::Answer { nonce, .. }) = **message {
            noted.borrow_mut().push((*peer, seen.host, nonce, *bytes as usize > BANDWIDTH_BYTES));
        }
    }));
    for round in 0..ROUNDS {
        world.run_until(world.round_start_time(round + 1) - 1_000);
        if behaviour == Behaviour::Off {
            world.switch_off(0);
        } else if behaviour == Behaviour::Slanders {
            submit_false_reports(&mut world, 0, Round(round), Outcome::Failed);
        } else if behaviour == Behaviour::PraiseEachOther {
            (0..2).for_each(|host| {
                submit_false_reports(&mut world, host, Round(round), Outcome::Passed)
            });
        }
    }
    let state = state_of(&world, NODES - 1).expect("rounds were sealed");
    let addresses =
        world.hosts.iter().map(|it| world.participants.network.address_of(&it.public_key()));
    let figures = addresses.filter_map(|address| state.figures.of(&address).copied()).collect();
    let answers = received.take().into_iter().map(|(peer, to, nonce, has_bandwidth_data)| {
        Answered { from: world.net.remote_host(peer), to, nonce, has_bandwidth_data }
    });
    Tested { figures, answers: answers.collect(), violations: world.checks.violations }
}

/// A host reports this outcome for everybody whom it had to test. If that is praise, it also
/// reports that it has passed its own tests.
fn submit_false_reports(world: &mut World, host: usize, round: Round, of_others: Outcome) {
    world.submit_reports(host, round, |role| match role {
        TestRole::Tester => Some((of_others, 1)),
        TestRole::Tested => (of_others == Outcome::Passed).then_some((Outcome::Passed, 0)),
    });
}

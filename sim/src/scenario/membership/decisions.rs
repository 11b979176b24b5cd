//! Members who drop and admit each other and change parameters by votes at random, while all machines run (`docs/protocol.md` §5): all
//! have the same registry and parameters at each seal, and the network always goes on.
//!
//! All hosts are founders, so that their nodes run from the start. Up to a third of the weight votes for what it likes; the others
//! agree on something in most rounds.

use std::rc::Rc;

use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Parameter, Setting};
use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::participants::Participants;
use crate::scenario::honest_network::{small, state_of};
use crate::world::{Task, World};

/// Virtual time before round 0, in which hosts find each other.
const LEAD_MS: u64 = 60_000;

/// What came of it.
#[derive(Debug)]
pub struct Decisions {
    pub nodes: usize,
    pub rounds: u64,
    /// Rounds that all members had sealed when the next one was half over.
    pub sealed: u64,
    /// Forging slots without a block in the final chain.
    pub empty_slots: u64,
    /// How often a seal brought another registry, how often other voters, and how often other parameters.
    pub registries: usize,
    pub electorates: usize,
    pub parameters: usize,
    /// Whether all hosts had the same registry, voters and parameters at the end.
    pub agreed: bool,
    pub violations: Vec<Violation>,
}

/// A network of one to eight members that decide something in most of so many rounds.
pub fn decisions(seed: &str, rounds: u64) -> Decisions {
    let mut rng = Rng::from_text(seed);
    let nodes = 1 + rng.index(8);
    let mut shape = small(nodes);
    (shape.slots, shape.slot_seconds) = (3, 2);
    (shape.activity_rounds, shape.voting_rounds) = (1, 4);
    let participants = Rc::new(Participants::new(&shape, &mut rng.fork("cast")));
    let start = Timestamp(participants.network.clock.origin.0 - LEAD_MS);
    let mut world = World::new(participants.clone(), Vec::new(), start, rng.fork("world"));
    (0..nodes).for_each(|host| world.start_at(host, rng.below(LEAD_MS / 3)));
    world.add(LEAD_MS, Task::Inspect);
    let stubborn = nodes.saturating_sub(1) / 3;
    let (mut sealed, mut registries, mut electorates, mut parameters) = (0, 0, 0, 0);
    let mut before = participants.anchor.state.clone();
    for round in 0..rounds {
        world.run_until(
            world.start_of(round) + rng.below(participants.network.clock.round_ms() / 2),
        );
        let topic = decision(&participants, &mut rng);
        for host in 0..nodes {
            let own = if host < stubborn { decision(&participants, &mut rng) } else { topic };
            let is_for = rng.below(10) > 0;
            world.vote(host, Round(round), own, is_for);
        }
        world.run_until(world.end_of_forging(round) + participants.network.clock.round_ms() / 2);
        let is_sealed = |host| {
            let newest = world.checks.seals.adopted(host);
            newest.is_some_and(|seal| seal.index > 0 && seal.round >= Round(round))
        };
        sealed += u64::from((0..nodes).all(is_sealed));
        if let Some(state) = state_of(&world, 0) {
            registries += usize::from(state.registry != before.registry);
            electorates += usize::from(state.voters != before.voters);
            parameters += usize::from(state.parameters != before.parameters);
            before = state;
        }
    }
    let same = |host| {
        let state = state_of(&world, host);
        state.is_some_and(|it| {
            let members = (it.registry, it.voters);
            members == (before.registry.clone(), before.voters.clone())
                && it.parameters == before.parameters
        })
    };
    let agreed = (0..nodes).all(same);
    world.check_disks();
    let chain = world.checks.oracle.down(&world.checks.tips[0].hash);
    let blocks = chain.filter(|block| block.round.0 < rounds).count() as u64;
    Decisions {
        nodes,
        rounds,
        sealed,
        empty_slots: rounds * u64::from(shape.slots) - blocks,
        registries,
        electorates,
        parameters,
        agreed,
        violations: world.checks.violations,
    }
}

/// Somebody is to come or to go, or gets another name or weight; or a parameter gets another value, which may be out of its bounds.
fn decision(participants: &Participants, rng: &mut Rng) -> Decision {
    if rng.one_in(3) {
        let parameter = Parameter::ALL[rng.index(Parameter::ALL.len())];
        let values = match parameter {
            Parameter::MessagesMax => [1, 100, 1_000],
            Parameter::ActivityRounds => [1, 2, 3],
            Parameter::VotingRounds => [1, 2, 6],
            Parameter::TestsPerSlot => [0, 3, 101],
            Parameter::DialCount => [1, 3, 20],
            Parameter::RecordBytes => [0, 300, 2 << 20],
        };
        let (parameter, value) = (parameter.number(), values[rng.index(3)]);
        return Decision::Set(Setting { parameter, value });
    }
    let key = participants.keys[rng.index(participants.nodes)].public();
    let member = participants.network.address_of(&key);
    if rng.one_in(3) {
        return Decision::Drop { member };
    }
    let name = Name::parse(["anna", "ben", "cleo"][rng.index(3)]).expect("short and plain");
    Decision::Admit { member, name, weight: [1, 1, 2, 3][rng.index(4)] }
}

//! Members vote at random to drop and admit each other and to change parameters, while all machines
//! run (`docs/protocol.md` §5). All must have the same registry and parameters at each seal, and
//! the network must always go on.
//!
//! All hosts are founders, so that their nodes run from the start. Fewer than a third of them each
//! vote on a decision of their own. The others vote on a common decision, and mostly for it.

use std::collections::BTreeSet;

use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Parameter, Setting};
use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::honest_network::{
    adopted_seal_index, all_sealed_round, small_spec, start_hosts, state_of,
};
use crate::participants::{NetworkKind, Participants};
use crate::world::World;

/// The result of [`decisions`].
#[derive(Debug)]
pub struct Decisions {
    pub nodes: usize,
    pub rounds: u64,
    /// Rounds that all members had sealed when the next one was half over.
    pub sealed: u64,
    /// Forging slots without a block in the final chain.
    pub empty_slots: u64,
    /// How often a seal changed the registry.
    pub registries: usize,
    /// How often a seal changed the voters.
    pub electorates: usize,
    /// How often a seal changed the parameters.
    pub parameters: usize,
    /// Whether all members had the same registry, voters and parameters at the end.
    pub agreed: bool,
    pub violations: Vec<Violation>,
}

/// Runs one to eight members that vote on a random decision in each round. The members of a coin
/// cannot admit or drop each other, so `kind` must have no ledger.
pub fn decisions(seed: &str, kind: NetworkKind, rounds: u64) -> Decisions {
    let mut rng = Rng::from_text(seed);
    let nodes = 1 + rng.index(8);
    let mut spec = small_spec(nodes).with_kind(kind);
    (spec.slots, spec.slot_seconds) = (3, 2);
    (spec.activity_rounds, spec.voting_rounds) = (1, 4);
    let mut world = start_hosts(&spec, 0..nodes, &mut rng);
    let participants = world.participants.clone();
    let stubborn = nodes.saturating_sub(1) / 3;
    let mut sealed = 0;
    let mut registries = 0;
    let mut electorates = 0;
    let mut parameters = 0;
    let mut before = participants.anchor.state.clone();
    let mut shut_out = BTreeSet::new();
    for round in 0..rounds {
        let delay_ms = rng.below(participants.network.clock.round_ms() / 2);
        world.run_until(world.round_start_time(round) + delay_ms);
        let common_decision = random_decision(&participants, &mut rng);
        for host in 0..nodes {
            let decision = if host < stubborn {
                random_decision(&participants, &mut rng)
            } else {
                common_decision
            };
            let is_for = rng.below(10) > 0;
            world.vote(host, Round(round), decision, is_for);
        }
        world.run_until(world.finish_time(round) + participants.network.clock.round_ms() / 2);
        let following = followers(&world);
        shut_out.extend((0..nodes).filter(|host| !following.contains(host)));
        sealed += u64::from(all_sealed_round(&world, following, round));
        if let Some(state) = state_of(&world, foremost_host(&world)) {
            registries += usize::from(state.registry != before.registry);
            electorates += usize::from(state.voters != before.voters);
            parameters += usize::from(state.parameters != before.parameters);
            before = state;
        }
    }
    let agreed = followers(&world).into_iter().all(|host| {
        state_of(&world, host).is_some_and(|state| {
            state.registry == before.registry
                && state.voters == before.voters
                && state.parameters == before.parameters
        })
    });
    world.check_disks();
    Decisions {
        nodes,
        rounds,
        sealed,
        empty_slots: count_empty_slots(&mut world, rounds, &shut_out),
        registries,
        electorates,
        parameters,
        agreed,
        violations: world.checks.violations,
    }
}

/// A host that has the newest seal.
fn foremost_host(world: &World) -> usize {
    let hosts = 0..world.hosts.len();
    hosts.max_by_key(|host| adopted_seal_index(world, *host)).expect("there is a founder")
}

/// Counts the forging slots without a block. A private network serves a dropped member no blocks,
/// so the slots of those that were `shut_out` do not count.
fn count_empty_slots(world: &mut World, rounds: u64, shut_out: &BTreeSet<usize>) -> u64 {
    let tip = world.checks.tips[foremost_host(world)].hash;
    let oracle = &mut world.checks.oracle;
    let filled: BTreeSet<_> =
        oracle.ancestors(&tip).map(|block| (block.round, block.slot)).collect();
    let excused: Vec<_> = shut_out.iter().map(|host| world.participants.address(*host)).collect();

    let mut empty = 0;
    for round in (0..rounds).map(Round) {
        let draw = oracle.draw(&tip, round).expect("its anchor is sealed");
        for (slot, juror) in (0..world.participants.network.clock.slots).zip(&draw.jurors) {
            empty += u64::from(!filled.contains(&(round, Slot(slot))) && !excused.contains(juror));
        }
    }
    empty
}

/// The hosts that can follow the chain. On a private network, these are the members as of the
/// newest seal. On any other network, all hosts can.
fn followers(world: &World) -> Vec<usize> {
    let is_private =
        world.participants.network.genesis_rules().is_some_and(|rules| rules.is_private());
    let state = state_of(world, foremost_host(world));
    let state = state.as_ref().unwrap_or(&world.participants.anchor.state);
    (0..world.hosts.len())
        .filter(|host| !is_private || state.member(&world.participants.address(*host)).is_some())
        .collect()
}

/// Draws a decision: to admit, drop or rename a member, or to set a parameter, perhaps out of
/// bounds.
fn random_decision(participants: &Participants, rng: &mut Rng) -> Decision {
    let sets_parameter = rng.one_in(3);
    if sets_parameter {
        let parameter = Parameter::ALL[rng.index(Parameter::ALL.len())];
        let values = match parameter {
            Parameter::MessagesMax => [1, 100, 1_000],
            Parameter::ActivityRounds => [1, 2, 3],
            Parameter::VotingRounds => [1, 2, 6],
            Parameter::TestsPerSlot => [0, 3, 101],
            Parameter::DialCount => [1, 3, 20],
            Parameter::RecordBytes => [0, 300, 2 << 20],
        };
        return Decision::Set(Setting {
            parameter: parameter.number(),
            value: values[rng.index(3)],
        });
    }
    let target = rng.index(participants.nodes);
    let member = participants.address(target);
    let drops_member = rng.one_in(3);
    if drops_member {
        return Decision::Drop { member };
    }
    let name = ["anna", "ben", "cleo"][rng.index(3)];
    let name = Name::parse(name).expect("short and plain");
    let weight = [1, 1, 2, 3][rng.index(4)];
    Decision::Admit { member, name, weight }
}

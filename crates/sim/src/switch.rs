//! Runs of small, busy networks that make the *switch* while things go wrong. The switch is the
//! vote after which the proposer of a view forges blocks (`docs/protocol/24-proposers-blocks.md`).
//!
//! The rounds of an ordinary run take an hour, so most of its events are idle ones. Here a round
//! takes at most a minute, and clients write in bursts. The faults and the checks are the same.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::network::{BEAT_ROUNDS, PACE_MS, Setting};
use hypernode_core::types::rng::Rng;

use super::byzantine::ProposerAttack;
use super::faults::{Fault, FaultKind, FaultScope, Mix, draw_fault_plan};
use super::honest_network::{START_WINDOW_MS, WARM_UP_MS};
use super::load::schedule_burst;
use super::participants::{NetworkKind, NetworkSpec, Participants};
use super::report::{
    Options, Report, build_report, close_ports, may_break_agreement, run_and_check,
};
use super::router::Router;
use super::world::{Task, World};

/// The sizes that a seed chooses from. Four members are the fewest of which one may be Byzantine.
const NODE_COUNT_CHOICES: [u32; 12] = [1, 2, 3, 4, 4, 4, 4, 4, 5, 5, 5, 7];
/// The amounts of faults that a seed chooses from, in percent of the default.
const FAULT_PERCENT_CHOICES: [u32; 3] = [100, 100, 200];
/// A drawn mix keeps one in this many faults. It is made for rounds of an hour, and a lost
/// connection takes as long to come back here as there.
const FAULTS_KEPT_ONE_IN: u64 = 4;
/// Rounds before the faults begin, in which the members decide on rules 2 and a pace.
const SET_UP_ROUNDS: u64 = 2;
/// The least and the most time between the faults and the final checks. The most is longer than a
/// ban.
const RECOVERY_MS: [u64; 2] = [60_000, 360_000];
/// Rounds at the end, in which the network must work.
const CHECKED_ROUNDS: u64 = 2;
const SINGLE_WRITES_PER_ROUND: usize = 10;

/// The result of a run that makes the switch.
#[derive(Debug, Clone)]
pub struct SwitchReport {
    /// The general report. The rounds of its options are those with faults.
    pub report: Report,
    /// How many proposers' blocks have become final.
    pub proposers_blocks: u64,
    /// In how many views Byzantine proposers have attacked, by the name of the attack.
    pub attacks: BTreeMap<&'static str, u64>,
    /// How many hosts have a closed port.
    pub closed_ports: u64,
    /// How often all hosts have lost their power at once.
    pub blackouts: u64,
}

impl SwitchReport {
    /// The command line that repeats this run.
    pub fn command(&self) -> String {
        let options = &self.report.options;
        let faults = if options.faults == Mix::Default { " --faults default" } else { "" };
        format!("{}{faults} --switch", options.command())
    }
}

impl Options {
    /// A small network for [`run_switch`], whose size, length and amount of faults the seed decides.
    pub fn drawn_for_switch(seed: String) -> Options {
        let mut rng = Rng::from_text(&format!("switch {seed}"));
        let nodes = NODE_COUNT_CHOICES[rng.index(NODE_COUNT_CHOICES.len())];
        let rounds = 6 + rng.below_u32(3);
        let percent = FAULT_PERCENT_CHOICES[rng.index(FAULT_PERCENT_CHOICES.len())];
        Options { seed, nodes, rounds, faults: Mix::Percent(percent) }
    }
}

/// Runs a network with a pace that makes the switch at a drawn moment. `options.rounds` are the
/// rounds with faults. Some more come before and after them.
pub fn run_switch(options: &Options) -> SwitchReport {
    let mut rng = options.rng().fork("with the switch");
    let spec = draw_spec(options, &mut rng.fork("shape"));
    let cast = rng.fork("cast");
    let round_ms = spec.slot_seconds * 1000 * u64::from(spec.slots + spec.seal_slots);
    let faulty = SET_UP_ROUNDS..SET_UP_ROUNDS + u64::from(options.rounds);
    let scope = FaultScope {
        nodes: spec.nodes,
        weights: spec.weights(&cast),
        voters_go: false,
        slot_ms: spec.slot_seconds * 1000,
        round_ms,
        start: WARM_UP_MS + faulty.start * round_ms,
        heal: WARM_UP_MS + faulty.end * round_ms,
    };
    let plan = draw_plan(&options.faults, &scope, &mut rng.fork("plan"));
    let participants = Rc::new(Participants::new(&spec, &mut cast.clone()));
    let start = Timestamp(participants.network.clock.origin.0 - WARM_UP_MS);
    let mut world = World::new(participants, plan.clone(), start, rng.fork("world"));
    draw_hosts(&mut world, &mut rng.fork("hosts"));

    world.checks.seals.may_break_agreement = may_break_agreement(&plan, &scope);
    close_ports(&mut world, options, scope.heal + RECOVERY_MS[1]);
    world.schedule_task(scope.heal, Task::Heal);
    world.schedule_task(WARM_UP_MS, Task::Inspect);
    schedule_votes(&mut world, &scope, &mut rng.fork("votes"));
    schedule_writes(&mut world, faulty.clone(), &mut rng.fork("writes"));
    let blackouts = match options.faults {
        Mix::Default | Mix::Percent(_) => schedule_blackouts(&mut world, &scope, &mut rng),
        Mix::None | Mix::Of(_) => 0,
    };

    let recovered = run_until_recovered(&mut world, &scope, faulty.end);
    // The checks expect blocks and seals in each round.
    for round in recovered..recovered + CHECKED_ROUNDS {
        for host in 0..spec.nodes {
            let at = world.round_start_time(round) + 1_000;
            world.schedule_task(at, Task::Write { host, round: Round(round), count: 1 });
        }
    }
    run_and_check(&mut world, &scope, recovered, recovered + CHECKED_ROUNDS);
    let closed = world.hosts.iter().filter(|host| host.router != Router::Open);
    SwitchReport {
        report: build_report(options, plan, &world),
        proposers_blocks: world.checks.oracle.count_final_proposers_blocks(),
        attacks: count_attacks(&world),
        closed_ports: closed.count() as u64,
        blackouts,
    }
}

fn draw_spec(options: &Options, rng: &mut Rng) -> NetworkSpec {
    NetworkSpec {
        kind: NetworkKind::Rules1,
        slots: 5,
        slot_seconds: [5, 10][rng.index(2)],
        has_random_weights: rng.one_in(4),
        activity_rounds: 1 + rng.below_u32(3),
        tests_per_slot: 1,
        // With the small quota, some records must wait for the next round.
        record_bytes: if rng.one_in(4) { 1_000 } else { 1 << 20 },
        ..NetworkSpec::new(options.nodes as usize)
    }
}

/// Draws the faults. A member that breaks every rule is banned before it can propose, so a drawn
/// mix keeps only one of the Byzantine kinds. Each of them makes a proposer misbehave, too.
fn draw_plan(mix: &Mix, scope: &FaultScope, rng: &mut Rng) -> Vec<Fault> {
    let mut plan = draw_fault_plan(mix, scope, rng);
    plan.retain(|fault| fault.kind != FaultKind::Stranger);
    if matches!(mix, Mix::Default | Mix::Percent(_)) {
        let kinds = plan.iter().map(|fault| fault.kind).filter(|kind| kind.is_byzantine());
        let kinds: BTreeSet<FaultKind> = kinds.collect();
        let drawn_index = rng.index(kinds.len().max(1));
        let kept = kinds.iter().nth(drawn_index).copied();
        plan.retain(|fault| {
            if fault.kind.is_byzantine() {
                Some(fault.kind) == kept
            } else {
                rng.one_in(FAULTS_KEPT_ONE_IN)
            }
        });
    }
    plan
}

/// Draws when the hosts start, and how slow their disks are.
fn draw_hosts(world: &mut World, rng: &mut Rng) {
    for host in 0..world.hosts.len() {
        world.hosts[host].flush_ms = [0, 5, 15][rng.index(3)];
        world.start_at(host, rng.below(START_WINDOW_MS));
    }
}

/// Lets the operators vote for rules 2 and a pace at the start, and for the switch within a round
/// of the first faults. In a quarter of the runs they vote for another pace later, which may be
/// none.
fn schedule_votes(world: &mut World, scope: &FaultScope, rng: &mut Rng) {
    let length = scope.heal - scope.start;
    let mut votes = vec![
        (WARM_UP_MS, Setting { parameter: BEAT_ROUNDS, value: 1 + rng.below(6) }),
        (WARM_UP_MS, Setting { parameter: PACE_MS, value: [1, 100, 1_000][rng.index(3)] }),
    ];
    if rng.one_in(4) {
        let at = scope.start + length / 2 + rng.below(length / 2);
        votes.push((at, Setting { parameter: PACE_MS, value: [0, 1, 3_000][rng.index(3)] }));
    }
    let switch_at = scope.start - scope.round_ms + rng.below(2 * scope.round_ms);
    for host in 0..world.participants.nodes {
        for (at, setting) in votes.iter().copied() {
            let round = Round((at - WARM_UP_MS) / scope.round_ms);
            world.schedule_task(at + 100, Task::VoteOnSetting { host, round, setting });
        }
        world.schedule_task(switch_at, Task::VoteOnSwitch(host));
    }
}

/// Schedules a burst of writes in each round. The later rounds, where proposers mostly forge, get
/// single writes, too.
fn schedule_writes(world: &mut World, rounds: Range<u64>, rng: &mut Rng) {
    let round_ms = world.participants.network.clock.round_ms();
    for round in rounds.clone() {
        schedule_burst(world, round, rng);
    }
    for round in rounds.skip(2).flat_map(|round| [round; SINGLE_WRITES_PER_ROUND]) {
        let at = world.round_start_time(round) + rng.below(round_ms);
        let host = rng.index(world.participants.nodes);
        world.schedule_task(at, Task::Write { host, round: Round(round), count: 1 });
    }
}

/// Runs the faults, and then whole rounds until all honest hosts are connected again, within
/// `RECOVERY_MS`. Returns the round that begins then.
fn run_until_recovered(world: &mut World, scope: &FaultScope, healed: u64) -> u64 {
    let [first, last] = RECOVERY_MS.map(|ms| healed + ms.div_ceil(scope.round_ms));
    for round in first..last {
        world.run_until(world.round_start_time(round));
        if are_honest_hosts_connected(world) {
            return round;
        }
    }
    last
}

fn are_honest_hosts_connected(world: &World) -> bool {
    world.honest_hosts().all(|one| {
        let mut others = world.honest_hosts().filter(|other| *other != one);
        others.all(|other| !world.net.connections_between(one, other).is_empty())
    })
}

/// In a third of the runs, cuts the power of all hosts while a write is on its way. Returns how
/// often.
fn schedule_blackouts(world: &mut World, scope: &FaultScope, rng: &mut Rng) -> u64 {
    if !rng.one_in(3) {
        return 0;
    }
    let half = (scope.heal - scope.start) / 2;
    let at = scope.start + half + rng.below(half - scope.slot_ms);
    let host = rng.index(scope.nodes);
    let round = Round((at - WARM_UP_MS) / scope.round_ms);
    world.schedule_task(at, Task::Write { host, round, count: 1 });
    world.schedule_task(at + rng.below(1_000), Task::Blackout);
    1
}

fn count_attacks(world: &World) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::new();
    for attack in ProposerAttack::ALL {
        let wrappers = world.hosts.iter().filter_map(|host| host.byzantine.as_ref());
        let count: u64 = wrappers.filter_map(|wrapper| wrapper.proposer.counts.get(&attack)).sum();
        counts.insert(attack.name(), count);
    }
    counts
}

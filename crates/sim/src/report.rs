//! Runs a random network from its options to its report, and shrinks the fault plan of a failed
//! run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;

use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::rng::Rng;

use super::checks::{ByzantineVotes, Violation};
use super::clock::Elapsed;
use super::faults::{Fault, FaultKind, FaultScope, Mix, can_break_agreement, draw_fault_plan};
use super::honest_network::{START_WINDOW_MS, WARM_UP_MS};
use super::load::{RulesSwitch, schedule_workload};
use super::participants::{NetworkKind, NetworkSpec, Participants};
use super::pruning::{self, PRUNING_RUN_ROUNDS_MIN};
use super::router::{CLOSED_PORTS_NODES_MAX, draw_routers};
use super::traffic::Traffic;
use super::world::{Task, World};

/// The most nodes in a run, which is the capacity of a registry.
pub const NODES_MAX: u32 = 4_096;
/// The most rounds in a run: forty days of the main network.
pub const ROUNDS_MAX: u32 = 1_000;
/// The most nodes in a network whose size the seed decides.
const DRAWN_NODES_MAX: u32 = 25;
const DRAWN_ROUNDS_MIN: u32 = 4;
const DRAWN_ROUNDS_MAX: u32 = 40;
/// The numbers of nodes and of rounds are each the lowest of this many draws. That favours small
/// runs, which are fast.
const NODE_COUNT_DRAWS: u32 = 4;
const ROUND_COUNT_DRAWS: u32 = 3;
/// The amounts of faults that a seed chooses from, in percent of the default.
const FAULT_PERCENT_CHOICES: [u32; 6] = [25, 50, 100, 100, 200, 300];
/// With at most this many nodes, a seal may need every one of them.
const ALL_NEEDED_NODES_MAX: usize = 3;
/// The extra slots that the seal of the last round may take.
const LAST_SEAL_GRACE_SLOTS: u64 = 5;

/// What to simulate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// The text from which all random choices are derived.
    pub seed: String,
    pub nodes: u32,
    pub rounds: u32,
    pub faults: Mix,
}

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Report {
    pub options: Options,
    /// Events delivered to nodes.
    pub events: u64,
    /// Height of the chain that the network ends with.
    pub blocks: u64,
    pub trace_hash: Hash,
    pub violations: Vec<Violation>,
    pub plan: Vec<Fault>,
    /// The number of slots in which honest members forged their block.
    pub forged: u64,
    /// How often honest members missed a slot, by the name of the reason.
    pub missed: BTreeMap<&'static str, u64>,
    /// How often hosts refused a block, by the code of the reason.
    pub refused: BTreeMap<&'static str, u64>,
    /// How often a host saw two blocks for one slot.
    pub two_blocks: u64,
    pub byzantine_votes: ByzantineVotes,
    /// The index of the newest seal that all honest hosts have adopted.
    pub seals: u64,
    /// The views that all seals took together.
    pub views: u64,
    /// The number of seals for which two checkpoints were certified, which takes a third of
    /// Byzantine weight.
    pub conflicts: u64,
    /// Honest members that halted.
    pub halted: u64,
    /// How often a host has pruned.
    pub prunings: u64,
    /// How often a host has jumped to the newest seal.
    pub jumps: u64,
    /// Seals that were decided under rules 2.
    pub seals_of_rules_2: u64,
    /// The number of quick seals, which are included in `seals_of_rules_2`.
    pub quick_seals: u64,
    pub traffic: Traffic,
}

impl Default for Options {
    fn default() -> Options {
        Options { seed: "1".to_owned(), nodes: 10, rounds: 6, faults: Mix::Default }
    }
}

impl Options {
    /// A network whose size, length and amount of faults the seed decides.
    pub fn drawn(seed: String) -> Options {
        let mut rng = Rng::from_text(&format!("drawn {seed}"));
        let nodes = draw_lowest(NODE_COUNT_DRAWS, 1, DRAWN_NODES_MAX, &mut rng);
        let rounds = draw_lowest(ROUND_COUNT_DRAWS, DRAWN_ROUNDS_MIN, DRAWN_ROUNDS_MAX, &mut rng);
        let faults = match FAULT_PERCENT_CHOICES[rng.index(FAULT_PERCENT_CHOICES.len())] {
            100 => Mix::Default,
            percent => Mix::Percent(percent),
        };
        Options { seed, nodes, rounds, faults }
    }

    /// The command line that repeats this run.
    pub fn command(&self) -> String {
        let Options { seed, nodes, rounds, faults } = self;
        let faults = match faults {
            Mix::Default => String::new(),
            other => format!(" --faults {other}"),
        };
        let seed = seed.replace('\'', r"'\''");
        format!("hypernode sim --seed '{seed}' --nodes {nodes} --rounds {rounds}{faults}")
    }

    /// The kind of network that [`run`] makes of these options: mostly a coin's or one of friends.
    pub fn kind(&self) -> NetworkKind {
        let mut rng = self.rng().fork("kind");
        if NetworkKind::draw_is_older(&mut rng) {
            NetworkKind::Rules1
        } else {
            NetworkKind::BOTH[rng.index(2)]
        }
    }

    /// Rounds at the end in which nothing goes wrong any more: a third, and at least two.
    fn fault_free_final_rounds(&self) -> u64 {
        u64::from((self.rounds / 3).max(2).min(self.rounds))
    }

    pub(crate) fn rng(&self) -> Rng {
        Rng::from_text(&format!("{} {} {}", self.seed, self.nodes, self.rounds))
    }
}

/// The lowest of `draws` random numbers from `least` to `most`.
fn draw_lowest(draws: u32, least: u32, most: u32, rng: &mut Rng) -> u32 {
    let numbers = (0..draws).map(|_| least + rng.below_u32(most - least + 1));
    numbers.min().expect("there is a draw")
}

impl Report {
    /// Faults of each kind in the plan.
    pub fn faults(&self) -> BTreeMap<FaultKind, u32> {
        let mut counts = BTreeMap::new();
        for fault in &self.plan {
            *counts.entry(fault.kind).or_default() += 1;
        }
        counts
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", Elapsed(self.time))?;
        match self.host {
            Some(host) => write!(f, "host {host}: {}", self.what),
            None => f.write_str(&self.what),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Fault { kind, at, until, host, amount, .. } = self;
        write!(f, "{kind} at host {host}, {} to {} s, {amount}", at / 1000, until / 1000)
    }
}

/// Runs a network of the kind and with the faults that its seed determines.
pub fn run(options: &Options) -> Report {
    run_on(options.kind(), options)
}

/// Like [`run`], on a network of this kind instead of the seed's.
pub fn run_on(kind: NetworkKind, options: &Options) -> Report {
    let scope = fault_scope(options);
    let mut plan = draw_fault_plan(&options.faults, &scope, &mut options.rng().fork("plan"));
    if options.rounds >= PRUNING_RUN_ROUNDS_MIN
        && matches!(options.faults, Mix::Default | Mix::Percent(_))
    {
        plan.push(pruning::long_absence(&scope, &mut options.rng().fork("absence")));
    }
    run_plan_on(kind, options, plan)
}

/// Where and when a plan for these options may have faults.
pub fn fault_scope(options: &Options) -> FaultScope {
    let spec = draw_spec(options);
    let slot_ms = spec.slot_seconds * 1000;
    let round_ms = slot_ms * u64::from(spec.slots + spec.seal_slots);
    let faulty_rounds = u64::from(options.rounds) - options.fault_free_final_rounds();
    FaultScope {
        nodes: spec.nodes,
        weights: spec.weights(&options.rng().fork("cast")),
        voters_go: spec.voting_rounds < options.rounds,
        slot_ms,
        round_ms,
        start: WARM_UP_MS,
        heal: WARM_UP_MS + faulty_rounds * round_ms,
    }
}

/// Removes faults from the plan of a failed run as long as it still fails, in at most `runs_max`
/// runs. Returns the report of the smallest failing plan.
pub fn shrink(report: &Report, runs_max: u32) -> Report {
    shrink_with(report, runs_max, run_plan)
}

/// Like `shrink`, for the kind of run that `run_plan` makes.
pub(crate) fn shrink_with(
    report: &Report,
    runs_max: u32,
    run_plan: fn(&Options, Vec<Fault>) -> Report,
) -> Report {
    let mut best = report.clone();
    let mut runs = 0;
    let mut chunk_len = best.plan.len().div_ceil(2);
    while chunk_len > 0 && !best.violations.is_empty() {
        let mut from = 0;
        while from < best.plan.len() && runs < runs_max {
            let mut fewer = best.plan.clone();
            fewer.drain(from..(from + chunk_len).min(fewer.len()));
            runs += 1;
            let tried = run_plan(&best.options, fewer);
            if tried.violations.is_empty() {
                from += chunk_len;
            } else {
                best = tried;
            }
        }
        chunk_len /= 2;
    }
    best
}

/// Draws the parameters of a seed's network.
fn draw_spec(options: &Options) -> NetworkSpec {
    let mut rng = options.rng().fork("shape");
    let nodes = options.nodes as usize;
    let mut spec = NetworkSpec::new(nodes);
    spec.has_random_weights = rng.one_in(2);
    spec.forge_peers_min = if nodes >= 8 { rng.below_u32(3) } else { 0 };
    spec.activity_rounds = 1 + rng.below_u32(3);
    // In half of the networks absent members lose their vote. It can happen only once per run, so
    // two thirds of the weight remain.
    if rng.one_in(2) {
        spec.voting_rounds = options.rounds.div_ceil(2).max(spec.activity_rounds);
    }
    spec
}

/// Runs a network with these faults instead of those of its seed.
pub fn run_plan(options: &Options, plan: Vec<Fault>) -> Report {
    run_plan_on(options.kind(), options, plan)
}

/// Like [`run_plan`], on a network of this kind instead of the seed's.
pub fn run_plan_on(kind: NetworkKind, options: &Options, plan: Vec<Fault>) -> Report {
    let mut spec = draw_spec(options).with_kind(kind);
    let strangers = plan.iter().filter(|fault| fault.kind == FaultKind::Stranger);
    spec.strangers = strangers.map(|fault| fault.host + 1 - spec.nodes).max().unwrap_or(0);
    let rounds = u64::from(options.rounds);
    let healed = rounds - options.fault_free_final_rounds();
    let switch = RulesSwitch::draw(healed, rounds, &mut options.rng().fork("switch"));

    let mut rng = options.rng();
    let participants = Rc::new(Participants::new(&spec, &mut rng.fork("cast")));
    let start = Timestamp(participants.network.clock.origin.0 - WARM_UP_MS);
    let mut world = World::new(participants, plan.clone(), start, rng.fork("world"));
    world.start_ledger_of_founders();
    if options.rounds >= PRUNING_RUN_ROUNDS_MIN {
        pruning::draw_pruning_settings(&mut world, &mut options.rng().fork("keep"));
    }
    let mut starts = rng.fork("starts");
    for host in 0..world.hosts.len() {
        world.start_at(host, starts.below(START_WINDOW_MS));
    }

    let scope = fault_scope(options);
    world.checks.seals.may_break_agreement = may_break_agreement(&plan, &scope);
    let heal = world.round_start_time(healed);
    close_ports(&mut world, options, heal);
    world.schedule_task(heal, Task::Heal);
    world.schedule_task(WARM_UP_MS, Task::Inspect);
    schedule_workload(&mut world, rounds, switch.as_ref(), &mut rng.fork("load"));
    run_and_check(&mut world, &scope, healed, rounds);
    build_report(options, plan, &world)
}

/// The hosts that have a fault of one of these kinds.
fn hosts_with_fault(plan: &[Fault], is_wanted: impl Fn(FaultKind) -> bool) -> BTreeSet<usize> {
    plan.iter().filter(|fault| is_wanted(fault.kind)).map(|fault| fault.host).collect()
}

/// Whether the Byzantine hosts of a plan have enough weight to break agreement.
pub(crate) fn may_break_agreement(plan: &[Fault], scope: &FaultScope) -> bool {
    let bad = hosts_with_fault(plan, FaultKind::is_byzantine);
    can_break_agreement(&scope.weights, scope.voters_go, &bad)
}

/// Whether seals need the hosts whose clocks were hours ahead. These sign nothing until the slots
/// that they signed in advance are over.
fn needs_hosts_that_were_ahead(plan: &[Fault], scope: &FaultScope) -> bool {
    let has_ahead = plan.iter().any(|fault| fault.kind == FaultKind::Ahead);
    // Byzantine hosts may not vote at all.
    let silent = hosts_with_fault(plan, |kind| kind == FaultKind::Ahead || kind.is_byzantine());
    can_break_agreement(&scope.weights, scope.voters_go, &silent)
        || (has_ahead && scope.nodes <= ALL_NEEDED_NODES_MAX)
}

/// Closes ports in a third of the small networks that have faults of all kinds. Faults can then
/// separate members that are running, so alarms are checked only from the time `heal` on.
pub(crate) fn close_ports(world: &mut World, options: &Options, heal: u64) {
    let mut rng = options.rng().fork("routers");
    let is_small = (2..=CLOSED_PORTS_NODES_MAX).contains(&options.nodes);
    let has_all_fault_kinds = matches!(options.faults, Mix::Default | Mix::Percent(_));
    if !is_small || !has_all_fault_kinds {
        return;
    }
    if !rng.one_in(3) {
        return;
    }
    // A Byzantine host may be banned, so an honest host must have an open port.
    let Some(open) = world.hosts.iter().position(|host| host.honest) else { return };
    let routers = draw_routers(options.nodes as usize, open, &mut rng);
    for (host, router) in world.hosts.iter_mut().zip(routers) {
        host.router = router;
    }
    world.start_watch_clients(heal);
}

/// Whether the run goes on, and its Byzantine hosts are too few to break agreement.
fn expects_progress(world: &World) -> bool {
    !world.checks.should_stop() && !world.checks.seals.may_break_agreement
}

/// Runs the world to its end, and checks that the network has recovered by round `healed`.
pub(crate) fn run_and_check(world: &mut World, scope: &FaultScope, healed: u64, rounds: u64) {
    let waits_for_ahead = needs_hosts_that_were_ahead(&world.plan, scope);
    let clock = world.participants.network.clock;
    let heal = world.round_start_time(healed);
    world.run_until(heal);
    // Clocks that were ahead may have sealed rounds that come only after healing.
    let has_sealed_ahead = world.newest_sealed_round() >= Round(healed);

    // Check progress two rounds after healing and at the end, in the middle of the seal slot, when
    // the blocks of the forging slots have arrived.
    let mid_seal_slot_ms = clock.slot_ms * (2 * u64::from(clock.slots) + 1) / 2;
    // A check may advance the time, so no round is checked twice.
    let mut checked = vec![healed + 1, rounds - 1];
    checked.dedup();
    for round in checked {
        world.run_until(world.round_start_time(round) + mid_seal_slot_ms);
        if expects_progress(world) {
            world.check_progress(Round(round));
        }
    }
    if expects_progress(world) {
        if !has_sealed_ahead {
            world.check_messages_included(heal, Round(healed), Round(rounds - 1));
            world.check_acked_writes(Round(rounds - 1));
            world.check_duties(healed + 1..rounds);
        }
        world.check_disks();
    }

    // The seal of the last round comes after its last block.
    world.run_until(world.round_start_time(rounds));
    // The first proposers may be formerly Byzantine hosts that cannot sign yet. Each costs a view,
    // and the timeouts grow.
    let grace_ms = (LAST_SEAL_GRACE_SLOTS * clock.slot_ms).max(world.time_to_honest_proposer_ms());
    let silence_ms = if waits_for_ahead { clock.round_ms() } else { 0 };
    // A clock that was ahead twice can make the silence longer than a round.
    let mut can_vote_at = world.now;
    while world.needs_silent_voter(can_vote_at) {
        can_vote_at += clock.slot_ms;
    }
    let deadline = can_vote_at.max(world.round_start_time(rounds) + silence_ms) + grace_ms;
    while world.now < deadline
        && !world.checks.should_stop()
        && !world.all_have_sealed(Round(rounds - 1))
    {
        world.run_until(world.now + clock.slot_ms);
    }
    if expects_progress(world) {
        world.check_sealed_or_explained(Round(rounds - 1));
    }
    world.check_halts_on_conflict();
}

/// Builds the report of a finished run.
pub(crate) fn build_report(options: &Options, plan: Vec<Fault>, world: &World) -> Report {
    let mut missed: BTreeMap<&'static str, u64> = BTreeMap::new();
    let mut forged = 0;
    for ((host, ..), why) in &world.checks.duties {
        if !world.hosts[*host].honest {
            continue;
        }
        match why {
            None => forged += 1,
            Some(why) => *missed.entry(why.name()).or_default() += 1,
        }
    }
    let honest_halted = world.checks.seals.halted.iter().filter(|host| world.hosts[**host].honest);
    Report {
        options: options.clone(),
        events: world.trace.event_count(),
        blocks: world.honest_tip().map_or(0, |tip| tip.height.0),
        trace_hash: world.trace.finish(),
        violations: world.checks.violations.clone(),
        plan,
        forged,
        missed,
        refused: world.checks.refused.clone(),
        two_blocks: world.checks.two_blocks,
        byzantine_votes: world.checks.byzantine_votes(),
        seals: world.common_seal_index().0,
        views: world.checks.seals.total_views(),
        conflicts: world.checks.seals.conflicting_indices().count() as u64,
        halted: honest_halted.count() as u64,
        prunings: world.checks.prunings,
        jumps: world.checks.jumps,
        seals_of_rules_2: world.checks.oracle.count_rules_2_seals(),
        quick_seals: world.checks.oracle.count_quick_seals_and_blocks().0,
        traffic: Traffic::sum(&world.traffic),
    }
}

//! Simulates a coin's network. Besides the ordinary faults, a run has a PoW ledger, and people who
//! register nodes, sell their collateral and follow the program's advice.
//!
//! | part | file |
//! |---|---|
//! | who holds what, and what happens when | `coin/story.rs` |
//! | what the owners of nodes do about what they are told | `coin/owners.rs` |
//! | what the keepers of the restart keys do | `coin/keepers.rs` |
//! | how they follow the advice of `network restart` | `coin/way_out.rs` |
//! | the commands with which they do it | `coin/commands.rs` |
//! | what they do when too few readers answer | `coin/readers.rs` |
//! | whether the voters seal when they can, and so whether a restart was needed | `coin/need.rs` |
//! | restarts by hasty keepers and by thieves | `coin/strays.rs` |
//! | what nodes say in a standstill | `coin/standstill.rs` |
//! | who has run, and so must have earned | `coin/attendance.rs` |
//! | whether the payouts are right | `coin/money.rs` |
//!
//! A run has a launch, then the rounds with faults, and then as many rounds as the network and its
//! people need to settle. `coin/search.rs` draws nothing at random, but tries all short sequences
//! of mistakes.

pub(crate) mod attendance;
pub(crate) mod commands;
mod keepers;
mod log;
pub(crate) mod money;
mod need;
mod owners;
pub(crate) mod readers;
#[cfg(feature = "scenarios")]
pub(crate) mod search;
mod standstill;
mod story;
mod strays;
mod way_out;

use std::collections::BTreeMap;
use std::rc::Rc;

use hypernode_core::report::facts::Facts;
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::rng::Rng;

use super::faults::{Fault, FaultKind, FaultScope, Mix, draw_fault_plan};
use super::honest_network::WARM_UP_MS;
use super::participants::{NetworkSpec, Participants};
use super::report::{Options, Report, build_report, shrink_with};
use super::router::Router;
use super::world::{Task, World};
use attendance::Attendance;
use keepers::Keepers;
use log::Log;
use owners::Owners;
use story::Story;
use strays::Strays;

/// Three founders, and one holder.
pub const COIN_NODES_MIN: u32 = 4;
/// Rounds take six minutes. So a run has many seals, and a ban still ends within one round.
const SLOTS: u32 = 5;
const SLOT_MS: u64 = 60_000;
const ROUND_MS: u64 = (SLOTS as u64 + 1) * SLOT_MS;
const POW_BLOCK_INTERVAL_MS: u64 = 30_000;
/// The rounds before the faults begin, in which the first holders become voters.
const LAUNCH_ROUNDS: u64 = 4;
/// How often people look at their nodes.
const LOOK_INTERVAL_MS: u64 = SLOT_MS / 2;
/// The network must have settled this many rounds after the last thing that was drawn. That leaves
/// time for a list, a restart, a new database and the wait for a vote, one after the other.
const SETTLING_ROUNDS_MAX: u64 = 50;
/// Once all is healed, so many runs of the keepers' command must be enough.
const RUNS_AFTER_HEALING_MAX: usize = 2;
/// A network has settled when nothing is wrong with it for so many rounds.
const SETTLED_ROUNDS: u64 = 3;
/// The codes of status reasons that no node may still report when the network has settled.
const LASTING_TROUBLES: [&str; 8] = [
    "halted",
    "not_heard",
    "registry_differs",
    "registry_stuck",
    "restart_voided",
    "trust_differs",
    "trust_divided",
    "vote_ahead",
];

/// The result of a run of a coin's network.
#[derive(Debug, Clone)]
pub struct CoinReport {
    /// The general report. The rounds of its options are those with faults.
    pub report: Report,
    /// How often things have happened, such as sales and restarts, and how much was checked.
    pub counts: BTreeMap<&'static str, u64>,
    /// The faults, what people have done, and the keepers' commands, each with its time.
    pub story: Vec<String>,
    /// The most bytes that any honest node has sent.
    pub most_bytes_sent: u64,
}

struct Run {
    world: World,
    story: Story,
    owners: Owners,
    keepers: Keepers,
    strays: Strays,
    attendance: Attendance,
    log: Log,
    /// The last time at which a fault lasted, or somebody had yet to switch a node on or off.
    troubled_until: u64,
}

impl CoinReport {
    /// The command line that repeats this run.
    pub fn command(&self) -> String {
        let options = &self.report.options;
        let faults = if options.faults == Mix::Default { " --faults default" } else { "" };
        format!("{}{faults} --coin", options.command())
    }
}

/// A network for [`run_coin`], whose size, length and amount of faults the seed decides.
pub fn draw_coin_options(seed: String) -> Options {
    let mut rng = Rng::from_text(&format!("coin {seed}"));
    // In a small network each fault weighs more, and seals stall more often. But up to twelve members
    // are all connected, so only among more do votes depend on those who pass them on.
    let nodes = match rng.below(4) {
        0 | 1 => COIN_NODES_MIN + rng.below_u32(4),
        2 => 6 + rng.below_u32(7),
        _ => 13 + rng.below_u32(6),
    };
    let rounds = 14 + rng.below_u32(11);
    let faults = [10, 25, 50, 100][rng.index(4)];
    let faults = if faults == 100 { Mix::Default } else { Mix::Percent(faults) };
    Options { seed, nodes, rounds, faults }
}

/// Runs a coin's network of at least [`COIN_NODES_MIN`] nodes. `options.rounds` are the rounds with
/// faults.
pub fn run_coin(options: &Options) -> CoinReport {
    let scope = FaultScope {
        nodes: options.nodes as usize,
        weights: Story::draw(options).weights(),
        voters_go: true,
        slot_ms: SLOT_MS,
        round_ms: ROUND_MS,
        start: round_start(LAUNCH_ROUNDS),
        heal: healing_time(options),
    };
    run_plan(options, draw_fault_plan(&options.faults, &scope, &mut options.rng().fork("plan")))
}

/// Removes faults from the plan of a failed run as long as it still fails. The story stays.
pub fn shrink_coin(report: &Report, runs_max: u32) -> Report {
    shrink_with(report, runs_max, |options, plan| run_plan(options, plan).report)
}

fn round_start(round: u64) -> u64 {
    WARM_UP_MS + round * ROUND_MS
}

fn healing_time(options: &Options) -> u64 {
    round_start(LAUNCH_ROUNDS + u64::from(options.rounds))
}

fn run_plan(options: &Options, plan: Vec<Fault>) -> CoinReport {
    let story = Story::draw(options);
    let mut rng = options.rng().fork("run");
    let strangers = plan.iter().filter(|fault| fault.kind == FaultKind::Stranger);
    let hosts = strangers.map(|fault| fault.host + 1).fold(options.nodes as usize, usize::max);
    let participants = Rc::new(draw_participants(&story, hosts, &mut rng.fork("cast")));
    let start = Timestamp(participants.network.clock.origin.0 - WARM_UP_MS);
    let mut world = World::new(participants, plan.clone(), start, rng.fork("world"));
    draw_machines(&mut world, &story, &mut options.rng().fork("machines"));
    let lowers_polling_threshold = options.rng().fork("polling").one_in(3);
    world.voters_for_polling = lowers_polling_threshold.then_some(1);
    story.launch(&mut world, &mut rng.fork("starts"));
    world.start_mining(POW_BLOCK_INTERVAL_MS);
    world.schedule_task(WARM_UP_MS, Task::Inspect);
    world.schedule_task(healing_time(options), Task::Heal);

    let are_keepers_slow = options.rng().fork("slow keepers").one_in(2);
    let mut run = Run {
        owners: Owners::new(rng.fork("owners")),
        keepers: Keepers::new(healing_time(options), are_keepers_slow, rng.fork("keepers")),
        strays: Strays::default(),
        attendance: Attendance::default(),
        log: Log::default(),
        troubled_until: healing_time(options).max(story.last_time()),
        story,
        world,
    };
    run.run_until(healing_time(options));
    let has_settled = run.settle();
    if has_settled {
        run.check();
    }

    run.log.tell_statuses(&run.world);
    let story = run.log.story(&plan);
    let sent = run.world.honest_hosts().map(|host| run.world.traffic[host].bytes_sent());
    let most_bytes_sent = sent.max().unwrap_or(0);
    let report = build_report(options, plan, &run.world);
    CoinReport { report, counts: run.log.counts, story, most_bytes_sent }
}

fn draw_participants(story: &Story, hosts: usize, rng: &mut Rng) -> Participants {
    let spec = NetworkSpec {
        strangers: hosts - story.founders,
        slots: SLOTS,
        slot_seconds: SLOT_MS / 1_000,
        forge_peers_min: 1,
        activity_rounds: 1 + rng.below_u32(3),
        voting_rounds: [6, 12, 168][rng.index(3)],
        tests_per_slot: 1,
        ..NetworkSpec::new(story.founders)
    };
    let depth = 2 + rng.below(5);
    let step = [1, 1, 4, 10][rng.index(4)];
    let mut edits =
        vec![("depth = 2", format!("depth = {depth}")), ("step = 1", format!("step = {step}"))];
    if story.has_older_revision {
        edits.push(("revision = 1", "revision = 0".to_owned()));
    }
    let founded = Participants::new(&spec, rng).with_edited_file(&edits);
    founded.into_public(story.weights().len(), &story.readers)
}

/// Gives the holders slow boards, and closes a drawn part of their ports. Founders run servers.
fn draw_machines(world: &mut World, story: &Story, rng: &mut Rng) {
    let closed_percent = [0, 50, 80, 100][rng.index(4)];
    for host in &mut world.hosts[story.founders..world.participants.nodes] {
        host.processor.slowdown = [6, 10, 100][rng.index(3)];
        if rng.below(100) < closed_percent {
            host.router = [Router::Ordinary, Router::Ordinary, Router::Random][rng.index(3)];
        }
        if story.has_light_relays {
            // Boards behind ordinary routers would reach each other by hole punching.
            host.router = Router::Random;
        }
    }
}

/// What a host says of a trouble that must not last, if it has one.
fn lasting_trouble(world: &World, host: usize) -> Option<String> {
    let mut reasons = world.verdict(host)?.reasons.into_iter();
    reasons.find(|reason| LASTING_TROUBLES.contains(&&*reason.code)).map(|reason| reason.text)
}

/// The first thing that is wrong with a host, which should have sealed `round` by now.
fn trouble_of_host(world: &World, index: usize, round: Round) -> Option<String> {
    let host = &world.hosts[index];
    let Some(node) = host.node() else { return Some("does not run".to_owned()) };
    let state = node.sealed_state();
    let holder = Facts::gather(node, host.clock.now(world.now)).holder?;
    let is_told_why = holder.registration.voting || holder.quorum.missing_weight.is_some();

    if let Some(text) = lasting_trouble(world, index) {
        Some(format!("says: {text}"))
    } else if state.round < round {
        let first_reason = world.verdict(index)?.reasons.into_iter().next();
        let text = first_reason.map(|reason| reason.text).unwrap_or_default();
        Some(format!("has no seal after round {}: {text}", state.round))
    } else if state.registry != world.ledger.book().registry() {
        Some("has not sealed the ledger's registry".to_owned())
    } else if state.registered(&node.address()).is_some() && !is_told_why {
        Some("has no vote, and is not told what is missing".to_owned())
    } else {
        None
    }
}

impl Run {
    fn run_until(&mut self, time: u64) {
        let Run { world, story, owners, keepers, strays, attendance, log, troubled_until } = self;
        while world.now < time && !world.checks.should_stop() {
            world.run_until(time.min(world.now + LOOK_INTERVAL_MS));
            attendance.take(world);
            standstill::check_words(world);
            need::check_able_voters_seal(world, attendance);

            story.play(world, owners, keepers, strays, log);
            owners.act(world, log);
            keepers.act(world, attendance, log);
            strays.act(world, keepers, log);
            world.restrain_byzantine_hosts();

            if owners.has_sellers() || keepers.is_busy() {
                *troubled_until = world.now.max(*troubled_until);
            }
        }
    }

    /// Runs until nothing is wrong any more. Returns false, with a violation, if that never comes.
    fn settle(&mut self) -> bool {
        // A clock that was ahead may have signed slots that are still to come.
        let signed = self.world.checks.signed_at.keys().map(|(_, round, _)| round.0 + 1).max();
        self.troubled_until = self.troubled_until.max(round_start(signed.unwrap_or(0)));
        let first = (self.troubled_until.max(self.world.now) - WARM_UP_MS).div_ceil(ROUND_MS);

        let mut good_rounds = 0;
        let mut trouble = String::new();
        for round in first..first + SETTLING_ROUNDS_MAX {
            // The seal of the round before has had time for some views by the end of the last slot.
            self.run_until(round_start(round) + u64::from(SLOTS) * SLOT_MS - 1_000);
            good_rounds += 1;
            if let Some(found) = self.find_trouble(Round(round - 1)) {
                good_rounds = 0;
                trouble = found;
            }
            if good_rounds == SETTLED_ROUNDS || self.world.checks.should_stop() {
                return good_rounds == SETTLED_ROUNDS;
            }
        }
        self.world.checks.report_violation(
            self.world.now,
            None,
            format!("does not settle: {trouble}"),
        );
        false
    }

    /// The first thing that is wrong with the network, which should have sealed `round` by now.
    fn find_trouble(&self, round: Round) -> Option<String> {
        let world = &self.world;
        if self.owners.is_busy() || self.keepers.is_busy() {
            return Some("somebody has yet to act".to_owned());
        }
        world.honest_hosts().find_map(|host| {
            let trouble = trouble_of_host(world, host, round)?;
            Some(format!("host {host} {trouble}"))
        })
    }

    fn check_keepers_were_quick(&mut self) {
        let Run { world, keepers, strays, log, .. } = self;
        // The nodes that have just come back need a moment to connect.
        let healed_at = self.troubled_until + 2 * SLOT_MS;
        let runs = keepers.runs.iter().filter(|at| **at > healed_at).count();
        log.counts.insert("runs_after_healing", runs as u64);
        if runs > RUNS_AFTER_HEALING_MAX {
            let what = format!("needs {runs} runs of the keepers' command after all is healed");
            world.checks.report_violation(world.now, None, what);
        }

        if keepers.has_used_may_halt {
            log.count("thieves_kept");
        } else {
            strays.check_thief_has_lost(world);
        }
    }

    fn check(&mut self) {
        self.check_keepers_were_quick();
        let Run { world, story, attendance, log: Log { counts, .. }, .. } = self;
        world.check_agreement(world.round().unwrap_or_default());
        world.check_disks();
        counts.insert("rounds_owed", attendance.check_shares(world));
        counts.insert("payouts_compared", money::check_payouts(world));
        money::check_no_collateral_earns_twice(world, &story.collateral_of_owner());
        if !story.has_older_revision {
            money::check_sellers_are_released(world);
        }
    }
}

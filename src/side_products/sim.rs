//! `sim`: a network in one process and in virtual time, with faults drawn from a seed.

use std::collections::BTreeMap;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::{GlobalOptions, JSON};
use hypernode_cli_support::side_command::{Pluggable, Syntax};
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_node::host::clock::SystemClock;
use hypernode_sim::{
    CLOSED_PORTS_NODES_MAX, COIN_NODES_MIN, Mix, NODES_MAX, Options, ROUNDS_MAX, Report,
    SwitchReport, draw_coin_options, shrink_coin,
};
use hypernode_units::number::{format_count, parse_positive};
use serde::Serialize;

/// The time budget for shrinking a failed run to the faults that matter.
const SHRINK_BUDGET_MS: u64 = 30_000;
const SHRINK_RUNS_MAX: u64 = 200;

/// Simulate a network in virtual time, with faults; the same seed gives the same run.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "sim")]
pub(crate) struct Sim {
    /// any text; 1 otherwise
    #[argh(option, default = "\"1\".to_owned()")]
    pub seed: String,

    /// let the seed decide what is not given of the following three: 1 to 25 members, 4 to 40
    /// rounds, few to many faults
    #[argh(switch)]
    pub drawn: bool,

    /// simulate 2 to 9 members in homes with closed ports, power cuts and dead lines, and check
    /// what their owners are told. A round takes a minute; 40 rounds otherwise
    #[argh(switch)]
    pub closed_ports: bool,

    /// simulate a small, busy network that makes the switch, after which proposers forge. The seed
    /// decides what is not given; the rounds are those with faults, and take up to a minute
    #[argh(switch)]
    pub switch: bool,

    /// simulate 1, 2 or 4 members whose clients retry, while databases are lost or restored and
    /// clocks are set, and check that each write happens once
    #[argh(switch)]
    pub retries: bool,

    /// kill, freeze and cut off members of a small, busy network, and check that all serve reads
    /// and writes soon after each repair. The seed decides everything
    #[argh(switch)]
    pub recovery: bool,

    /// simulate a coin's network of at least 4 nodes, whose holders register, sell and vanish, and
    /// check seals and payouts. The seed decides what is not given; the rounds are those with
    /// faults, and have 5 + 1 slots of 60 s
    #[argh(switch)]
    pub coin: bool,

    /// number of members; 10 otherwise
    #[argh(option, from_str_fn(parse_positive))]
    pub nodes: Option<u64>,

    /// rounds of 19 + 1 slots of 180 s; 6 otherwise. From 24 on, nodes prune and jump
    #[argh(option, from_str_fn(parse_positive))]
    pub rounds: Option<u64>,

    /// none, default, 50% of the default, or kind=amount,… such as crash=3,partition=1; default
    /// otherwise
    #[argh(option)]
    pub faults: Option<Mix>,
}

#[derive(Serialize)]
struct Summary<'a> {
    seed: &'a str,
    nodes: u32,
    rounds: u32,
    events: u64,
    blocks: u64,
    /// Seals that every honest node has, and the views that it took to decide them.
    seals: u64,
    views: u64,
    /// Honest nodes that halted, because two checkpoints were certified for one index.
    halted: u64,
    /// How often nodes have pruned, and jumped to the newest seal.
    prunings: u64,
    jumps: u64,
    seals_of_rules_2: u64,
    quick_seals: u64,
    trace_hash: String,
    violations: usize,
    faults: BTreeMap<&'static str, u32>,
    elapsed_ms: u64,
    #[serde(flatten)]
    details: Option<Details<'a>>,
}

/// What a special kind of run adds to the summary.
#[derive(Serialize)]
#[serde(untagged)]
enum Details<'a> {
    ClosedPorts(ClosedPortsSummary),
    Switch(SwitchSummary<'a>),
    Retries(&'a BTreeMap<&'static str, u64>),
    Coin(&'a BTreeMap<&'static str, u64>),
    Recovery { recovery_ms: Vec<u64> },
}

#[derive(Serialize)]
struct SwitchSummary<'a> {
    proposers_blocks: u64,
    /// In how many views Byzantine proposers have attacked, by the name of the attack.
    attacks: &'a BTreeMap<&'static str, u64>,
    closed_ports: u64,
    blackouts: u64,
}

#[derive(Serialize)]
struct ClosedPortsSummary {
    for_friends: bool,
    routers: Vec<&'static str>,
    outages: usize,
    /// The outages that required an alert, since they were long enough and had a witness.
    outages_checked: u64,
    /// Messages that have reached owners.
    messages: usize,
}

/// Reduces the faults of a failed run, in at most so many runs.
type Shrink = fn(&Report, u32) -> Report;

/// Prints the result of a run, and how long it has taken by `clock`.
struct Printer<'a> {
    json: bool,
    clock: SystemClock,
    /// `None` if this kind of run cannot be shrunk.
    shrink: Option<Shrink>,
    out: &'a mut Output,
}

impl Pluggable for Sim {
    const SUMMARY: &'static str = "simulate a network with faults";

    fn syntax(_: &[&str]) -> Syntax {
        Syntax { global_options: &[JSON], ..Syntax::default() }
    }

    /// Runs the simulation. Exits with 1 if an invariant was violated.
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let mut printer =
            Printer { json: global.json, clock: SystemClock::start(), shrink: None, out };

        if self.coin && (self.recovery || self.switch || self.retries || self.closed_ports) {
            return Err(CommandError::usage(
                "--coin draws its own network; give only one kind of simulation",
            ));
        }

        if self.recovery {
            let has_network_options =
                self.nodes.is_some() || self.rounds.is_some() || self.faults.is_some();
            if has_network_options || self.switch || self.retries || self.closed_ports {
                return Err(CommandError::usage(
                    "--recovery draws its own network; give only --seed",
                ));
            }
            return run_recovery(&self.seed, printer);
        }

        if self.switch && self.closed_ports {
            return Err(CommandError::usage(
                "--switch draws its own routers; leave --closed-ports out",
            ));
        }
        if self.retries && (self.switch || self.closed_ports || self.faults.is_some()) {
            return Err(CommandError::usage(
                "--retries goes only with --seed, --nodes and --rounds",
            ));
        }

        let mut options = if self.coin {
            draw_coin_options(self.seed)
        } else if self.retries {
            Options::drawn_for_retries(self.seed)
        } else if self.switch {
            Options::drawn_for_switch(self.seed)
        } else if self.drawn {
            Options::drawn(self.seed)
        } else {
            Options { seed: self.seed, ..Options::default() }
        };
        let nodes = check_at_most("nodes", self.nodes, NODES_MAX)?;
        let rounds = check_at_most("rounds", self.rounds, ROUNDS_MAX)?;
        options.nodes = nodes.unwrap_or(options.nodes);
        options.rounds = rounds.unwrap_or(options.rounds);

        if self.retries {
            let run = hypernode_sim::run_retries(&options);
            printer.line(&list(run.counts.clone().into_iter().collect()))?;
            let details = Details::Retries(&run.counts);
            return printer.finish(&run.report, Some(details), &run.command());
        }

        if self.closed_ports {
            if self.faults.is_some() {
                return Err(CommandError::usage(
                    "--closed-ports draws its own outages; leave --faults out",
                ));
            }
            return run_closed_ports(&options.seed, nodes, rounds, printer);
        }

        options.faults = self.faults.unwrap_or(options.faults);
        if self.switch {
            return run_switch(&options, printer);
        }
        if self.coin {
            return run_coin(&options, printer);
        }

        printer.shrink = Some(hypernode_sim::shrink);
        printer.finish(&hypernode_sim::run(&options), None, &options.command())
    }
}

fn check_at_most(
    option: &str,
    number: Option<u64>,
    most: u32,
) -> Result<Option<u32>, CommandError> {
    let Some(number) = number else { return Ok(None) };
    match u32::try_from(number) {
        Ok(number) if number <= most => Ok(Some(number)),
        _ => Err(CommandError::usage(format!("--{option}: 1 to {most} are possible"))),
    }
}

fn run_coin(options: &Options, mut printer: Printer) -> CommandResult {
    if options.nodes < COIN_NODES_MIN {
        return Err(CommandError::usage(format!(
            "--nodes: with --coin, at least {COIN_NODES_MIN} are needed"
        )));
    }
    let run = hypernode_sim::run_coin(options);
    let counts = list(run.counts.clone().into_iter().collect());
    printer.line(&format!("on the coin's network: {}", counts.replace('_', " ")))?;
    if !run.report.violations.is_empty() {
        printer.line("the story of the run:")?;
        for line in &run.story {
            printer.line(&format!("  {line}"))?;
        }
    }
    printer.shrink = Some(shrink_coin);
    printer.finish(&run.report, Some(Details::Coin(&run.counts)), &run.command())
}

fn run_recovery(seed: &str, mut printer: Printer) -> CommandResult {
    let run = hypernode_sim::run_recovery(seed);
    let routers: Vec<&str> = run.routers.iter().map(|router| router.name()).collect();
    let routers = routers.join(", ");
    let profile = run.profile.name();
    printer.line(&format!("a network for {profile}, behind these routers: {routers}"))?;
    for recovery in &run.recoveries {
        printer.line(&format!("  {recovery}"))?;
    }
    let recovery_ms = run.recoveries.iter().map(|recovery| recovery.took_ms).collect();
    printer.finish(&run.report, Some(Details::Recovery { recovery_ms }), &run.command())
}

fn run_closed_ports(
    seed: &str,
    nodes: Option<u32>,
    rounds: Option<u32>,
    mut printer: Printer,
) -> CommandResult {
    if nodes.is_some_and(|nodes| !(2..=CLOSED_PORTS_NODES_MAX).contains(&nodes)) {
        let message =
            format!("--nodes: with --closed-ports, 2 to {CLOSED_PORTS_NODES_MAX} are possible");
        return Err(CommandError::usage(message));
    }

    let run = hypernode_sim::run_closed_ports(seed, nodes, rounds);
    let summary = ClosedPortsSummary {
        for_friends: run.uses_friends_preset,
        routers: run.routers.iter().map(|router| router.name()).collect(),
        outages: run.outages.len(),
        outages_checked: run.outages_requiring_alert,
        messages: run.mails.len(),
    };

    let rules = if summary.for_friends { "a network for friends" } else { "a network of rules 1" };
    printer.line(&format!("{rules}, behind these routers: {}", summary.routers.join(", ")))?;
    printer.line(&format!(
        "{}, of which {} had to be told; {} to owners",
        format_count(summary.outages as u64, "outage"),
        summary.outages_checked,
        format_count(summary.messages as u64, "message"),
    ))?;

    for outage in &run.outages {
        printer.line(&format!("  {outage}"))?;
    }
    // Only the alerts that went to the owner of the node that they are about are listed.
    for mail in run.mails.iter().filter(|mail| mail.to == mail.subject_host) {
        printer.line(&format!("  {mail}"))?;
    }

    printer.finish(&run.report, Some(Details::ClosedPorts(summary)), &run.command())
}

fn run_switch(options: &Options, mut printer: Printer) -> CommandResult {
    let run = hypernode_sim::run_switch(options);
    let SwitchReport { proposers_blocks, ref attacks, closed_ports, blackouts, .. } = run;
    printer.line(&format!(
        "{} forged by proposers; {}, {}",
        format_count(proposers_blocks, "final block"),
        format_count(closed_ports, "closed port"),
        format_count(blackouts, "blackout"),
    ))?;
    let made = attacks.iter().map(|(name, count)| (*name, *count)).filter(|(_, count)| *count > 0);
    printer.line(&format!("attacks of proposers: {}", list(made.collect())))?;
    let summary = SwitchSummary { proposers_blocks, attacks, closed_ports, blackouts };
    printer.finish(&run.report, Some(Details::Switch(summary)), &run.command())
}

impl Printer<'_> {
    /// Prints a line, unless the output is JSON.
    fn line(&mut self, text: &str) -> Result<(), CommandError> {
        if self.json { Ok(()) } else { self.out.line(text) }
    }

    /// Prints the report. If the run has failed, also prints the `command` that replays it.
    fn finish(self, report: &Report, details: Option<Details>, command: &str) -> CommandResult {
        let elapsed_ms = self.clock.now().mono.0;
        if self.json {
            self.out.json("sim", &summarise(report, details, elapsed_ms))?;
        } else {
            print_report(report, elapsed_ms, self.out)?;
        }

        if report.violations.is_empty() {
            return Ok(Exit::Done);
        }
        self.out.flush()?;
        // Scripts need only the result.
        if !self.json
            && let Some(shrink) = self.shrink
        {
            let runs = (SHRINK_BUDGET_MS / elapsed_ms.max(1)).min(SHRINK_RUNS_MAX);
            print_minimal_faults(report, shrink, u32::try_from(runs).unwrap_or(0));
        }
        print_stderr(format_args!("replay: {command}"));
        Ok(Exit::Failed)
    }
}

/// Names with their counts, or "none".
fn list(counts: Vec<(&str, u64)>) -> String {
    let words: Vec<String> =
        counts.into_iter().map(|(name, count)| format!("{name} {count}")).collect();
    if words.is_empty() { "none".to_owned() } else { words.join(", ") }
}

fn summarise<'a>(report: &'a Report, details: Option<Details<'a>>, elapsed_ms: u64) -> Summary<'a> {
    Summary {
        seed: &report.options.seed,
        nodes: report.options.nodes,
        rounds: report.options.rounds,
        events: report.events,
        blocks: report.blocks,
        seals: report.seals,
        views: report.views,
        halted: report.halted,
        prunings: report.prunings,
        jumps: report.jumps,
        seals_of_rules_2: report.seals_of_rules_2,
        quick_seals: report.quick_seals,
        trace_hash: report.trace_hash.to_string(),
        violations: report.violations.len(),
        faults: report.faults().into_iter().map(|(kind, count)| (kind.name(), count)).collect(),
        elapsed_ms,
        details,
    }
}

fn print_report(report: &Report, elapsed_ms: u64, out: &mut Output) -> Result<(), CommandError> {
    let style = out.style();
    let options = &report.options;
    let network = format!(
        "{}, {}",
        format_count(u64::from(options.nodes), "node"),
        format_count(u64::from(options.rounds), "round")
    );
    out.line(format_args!("{} {:?}: {network}", style.bold("seed"), options.seed))?;
    let faults = report.faults().into_iter().map(|(kind, count)| (kind.name(), count.into()));
    out.line(format_args!("faults ({}): {}", options.faults, list(faults.collect())))?;

    let missed = report.missed.iter().map(|(why, count)| (*why, *count));
    out.line(format_args!(
        "slots of honest nodes: {} filled, missed: {}",
        report.forged,
        list(missed.collect())
    ))?;
    out.line(format_args!(
        "{}, decided in {}; two votes for one step seen {} times",
        format_count(report.seals, "seal"),
        format_count(report.views, "view"),
        report.byzantine_votes.equivocations,
    ))?;

    if report.prunings + report.jumps > 0 {
        let prunings = format_count(report.prunings, "time");
        let jumps = format_count(report.jumps, "jump");
        out.line(format_args!("nodes pruned {prunings}; {jumps} to the newest seal"))?;
    }
    if report.conflicts > 0 {
        let broken = format!(
            "agreement broken: two checkpoints certified for {}; {} halted",
            format_count(report.conflicts, "seal"),
            format_count(report.halted, "honest node"),
        );
        out.line(style.warn(broken))?;
    }

    let refused = report.refused.iter().map(|(code, count)| (*code, *count));
    out.line(format_args!(
        "blocks refused: {}; two for one slot seen {} times",
        list(refused.collect()),
        report.two_blocks
    ))?;

    out.line(format_args!(
        "{} in {}.{:03} s, {} in the chain, {} sent a node",
        format_count(report.events, "event"),
        elapsed_ms / 1000,
        elapsed_ms % 1000,
        format_count(report.blocks, "block"),
        format_count(report.traffic.bytes_sent() / u64::from(options.nodes), "byte"),
    ))?;
    out.line(format_args!("trace hash: {}", report.trace_hash))?;

    if report.violations.is_empty() {
        return out.line(style.good("no violation"));
    }
    let found = format_count(report.violations.len() as u64, "violation");
    out.line(style.bad(found))?;
    for violation in &report.violations {
        out.line(format_args!("  {violation}"))?;
    }
    Ok(())
}

/// Prints a reduced set of faults that still causes a violation.
fn print_minimal_faults(report: &Report, shrink: Shrink, runs_max: u32) {
    if runs_max > 0 && !report.plan.is_empty() {
        let least = shrink(report, runs_max);
        let kept = least.plan.len();
        let all = report.plan.len();
        print_stderr(format_args!("{kept} of {all} faults are enough for a violation:"));
        for fault in &least.plan {
            print_stderr(format_args!("  {fault}"));
        }
    }
}

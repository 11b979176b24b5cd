//! Runs of small networks behind closed ports, in which homes lose their power or their line. The
//! seed draws the routers, the rules and the outages. Nothing else goes wrong, so each message to
//! an owner can be checked (`alarms.rs`).

use std::fmt;

use hypernode_core::types::clock::Round;
use hypernode_core::types::rng::Rng;

use super::alarms::{CONNECT_GRACE_MS, Mail};
use super::clock::Elapsed;
use super::faults::Mix;
use super::participants::NetworkKind;
use super::report::{Options, Report, build_report};
use super::router::{CLOSED_PORTS_NODES_MAX, Router, draw_routers};
use super::village::{OutageCause, Village};

/// The default length of a run in rounds. A round takes a minute.
const ROUNDS: u32 = 40;
/// Seconds before the first outage, in which a network for friends goes over to rules 2.
const WARM_UP_SECONDS: u64 = 6 * 60;
/// Seconds between two outages, and after the last one. That is long enough to check that all
/// members have reconnected.
const OUTAGE_GAP_SECONDS: u64 = CONNECT_GRACE_MS / 1000 + 45;
/// Outages last between half and all of one of these numbers of seconds.
const OUTAGE_SECONDS: [u64; 6] = [20, 120, 360, 400, 500, 1_000];

/// The result of a run with closed ports.
#[derive(Debug, Clone)]
pub struct ClosedPortsReport {
    /// The general report of the run. Its fault plan is empty.
    pub report: Report,
    /// Whether the network is made `--for friends`. Otherwise it has rules 1.
    pub uses_friends_preset: bool,
    /// The router of each host.
    pub routers: Vec<Router>,
    pub outages: Vec<Outage>,
    /// The number of outages that required an alert, because they were long enough and had a
    /// witness.
    pub outages_requiring_alert: u64,
    pub mails: Vec<Mail>,
}

/// A time in which a host is down, in virtual seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outage {
    pub host: usize,
    pub cause: OutageCause,
    pub from: u64,
    pub until: u64,
}

impl ClosedPortsReport {
    /// The command line that repeats this run.
    pub fn command(&self) -> String {
        let options = Options { faults: Mix::Default, ..self.report.options.clone() };
        format!("{} --closed-ports", options.command())
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outage { host, cause, from, until } = *self;
        write!(
            f,
            "{} to {} host {host}: {}",
            Elapsed(from * 1000),
            Elapsed(until * 1000),
            cause.name()
        )
    }
}

/// Runs a network with closed ports. Without `nodes` the seed decides. Panics unless there are 2 to
/// [`CLOSED_PORTS_NODES_MAX`].
pub fn run_closed_ports(seed: &str, nodes: Option<u32>, rounds: Option<u32>) -> ClosedPortsReport {
    let mut rng = Rng::from_text(&format!("closed ports {seed}"));
    // The lower of two draws, since most networks of friends are small.
    let first_draw = 2 + rng.below_u32(CLOSED_PORTS_NODES_MAX - 1);
    let second_draw = 2 + rng.below_u32(CLOSED_PORTS_NODES_MAX - 1);
    let nodes = nodes.unwrap_or(first_draw.min(second_draw + 1));
    assert!((2..=CLOSED_PORTS_NODES_MAX).contains(&nodes), "{nodes} members with closed ports");
    let rounds = rounds.unwrap_or(ROUNDS);
    let uses_friends_preset = !NetworkKind::draw_is_older(&mut rng);
    let kind = if uses_friends_preset { NetworkKind::Friends } else { NetworkKind::Rules1 };
    let routers = draw_routers(nodes as usize, 0, &mut rng.fork("routers"));
    let mut village = Village::new(seed, &routers, kind);
    let end = village.world.round_start_time(u64::from(rounds)) / 1000;
    let outages = draw_outages(routers.len(), end, &mut rng.fork("outages"));
    run_outages(&mut village, &outages, end, &mut rng.fork("writes"));
    let mut world = village.world;
    if !world.checks.should_stop() {
        world.check_acked_writes(Round(u64::from(rounds)));
        world.check_disks();
    }
    let options = Options { seed: seed.to_owned(), nodes, rounds, faults: Mix::None };
    ClosedPortsReport {
        report: build_report(&options, Vec::new(), &world),
        uses_friends_preset,
        routers,
        outages,
        outages_requiring_alert: world.alarms.outages_checked,
        mails: world.alarms.mails,
    }
}

/// Outages until `end`, with calm times between them. A third of them overlap with the outage of
/// another host.
fn draw_outages(hosts: usize, end: u64, rng: &mut Rng) -> Vec<Outage> {
    let latest_end = end.saturating_sub(OUTAGE_GAP_SECONDS);
    let mut outages = Vec::new();
    let mut from = WARM_UP_SECONDS + rng.below(60);
    while from < latest_end {
        // Prefer the founder, because the others depend on its open port.
        let host = if rng.one_in(4) { 0 } else { rng.index(hosts) };
        let first = draw_outage(host, from, latest_end, rng);
        outages.push(first);
        let mut until = first.until;
        if rng.one_in(3) {
            let other = (host + 1 + rng.index(hosts - 1)) % hosts;
            let delay = if rng.one_in(3) { 0 } else { rng.below(first.until - from) };
            let second = draw_outage(other, from + delay, latest_end, rng);
            outages.push(second);
            until = until.max(second.until);
        }
        from = until + OUTAGE_GAP_SECONDS + rng.below(60);
    }
    outages
}

/// An outage that begins at second `from`, and is over by second `latest_end`.
fn draw_outage(host: usize, from: u64, latest_end: u64, rng: &mut Rng) -> Outage {
    let causes = [
        OutageCause::PowerCut,
        OutageCause::PowerCut,
        OutageCause::DeadLine,
        OutageCause::DeadLine,
        OutageCause::Stop,
    ];
    let longest = OUTAGE_SECONDS[rng.index(OUTAGE_SECONDS.len())];
    let until = (from + longest - rng.below(longest / 2)).min(latest_end);
    let cause = causes[rng.index(causes.len())];
    Outage { host, cause, from, until }
}

/// Runs the network until second `end`, with these outages and a write every few minutes.
fn run_outages(village: &mut Village, outages: &[Outage], end: u64, rng: &mut Rng) {
    while village.now() < end {
        let now = village.now();
        for outage in outages {
            if outage.from == now {
                village.start_outage(outage.host, outage.cause);
            } else if outage.until == now {
                village.end_outage(outage.host);
            }
        }
        if rng.one_in(300) {
            let writer = rng.index(village.world.hosts.len());
            village.write(writer);
        }
        village.pass(1);
    }
}

//! Runs that check how soon a small, busy network works again after seconds of trouble.
//!
//! The other runs give a network minutes or hours to recover, which hides a ban or a long backoff.
//! Here one, two or all members are killed, frozen or cut off for 1 to 30 s, while clients write.
//! Soon after the last repair, every member must have served a write and a fresh read. Meanwhile no
//! member may call itself healthy without a quorum. Slots and profiles are those that users get.

mod clients;

use std::fmt;

use hypernode_core::report::health::Health;
use hypernode_core::types::network::Profile;
use hypernode_core::types::rng::Rng;

use super::faults::Mix;
use super::honest_network::honest_network;
use super::participants::{NetworkKind, NetworkSpec};
use super::report::{Options, Report, build_report};
use super::router::{Router, draw_routers};
use super::village::default_spec;
use super::world::World;
use clients::Clients;

/// All members must serve within this time of the last repair.
const RECOVERY_MS_MAX: u64 = 10_000;
/// How long a run waits for a recovery that is late already, to report its time.
const PATIENCE_MS: u64 = 60_000;
/// A member must know within this time that it has lost its quorum.
const NOTICE_MS_MAX: u64 = 12_000;
const FAULTS_PER_RUN: usize = 6;
const NODE_COUNT_CHOICES: [u32; 8] = [2, 3, 4, 4, 4, 4, 4, 5];
/// Rounds before the first fault, in which the members go over to the rules of their profile.
const SET_UP_ROUNDS: u64 = 12;
/// How often clients and TCP's timers act.
const STEP_MS: u64 = 50;
/// On average, some client writes once in this many steps.
const STEPS_PER_WRITE: u64 = 8;

/// The result of a run that checks recovery.
#[derive(Debug, Clone)]
pub struct RecoveryReport {
    /// The general report of the run. Its fault plan is empty.
    pub report: Report,
    pub profile: Profile,
    /// The router of each host.
    pub routers: Vec<Router>,
    pub recoveries: Vec<Recovery>,
}

/// One fault, and how long the network took to recover from it.
#[derive(Debug, Clone)]
pub struct Recovery {
    outages: Vec<Outage>,
    /// The time from the last repair until all members had served a write and a read.
    pub took_ms: u64,
}

/// What a fault does to one member. All outages of a fault begin together.
#[derive(Debug, Clone, Copy)]
struct Outage {
    host: usize,
    kind: OutageKind,
    length_ms: u64,
}

#[derive(Debug, Clone, Copy)]
enum OutageKind {
    Kill,
    Freeze,
    Cut,
}

/// A network whose clients write steadily.
struct BusyNetwork {
    world: World,
    rng: Rng,
}

impl RecoveryReport {
    /// The command line that repeats this run.
    pub fn command(&self) -> String {
        let seed = self.report.options.seed.replace('\'', r"'\''");
        format!("hypernode sim --seed '{seed}' --recovery")
    }
}

impl fmt::Display for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Outage { host, kind, length_ms } in &self.outages {
            let kind = match kind {
                OutageKind::Kill => "killed",
                OutageKind::Freeze => "frozen",
                OutageKind::Cut => "cut off",
            };
            write!(f, "host {host} {kind} for {length_ms} ms, ")?;
        }
        write!(f, "then waited {} ms for all to serve", self.took_ms)
    }
}

/// Runs a network through several short faults. The seed decides everything.
pub fn run_recovery(seed: &str) -> RecoveryReport {
    let mut rng = Rng::from_text(&format!("recovery {seed}"));
    let nodes = NODE_COUNT_CHOICES[rng.index(NODE_COUNT_CHOICES.len())];
    let profile = if rng.one_in(3) { Profile::Friends } else { Profile::Programs };
    let routers = if profile == Profile::Friends && rng.one_in(2) {
        draw_routers(nodes as usize, 0, &mut rng)
    } else {
        vec![Router::Open; nodes as usize]
    };
    let mut faults = rng.fork("faults");
    let mut network = BusyNetwork::start(seed, profile, &routers, rng);
    let mut recoveries = Vec::new();
    while recoveries.len() < FAULTS_PER_RUN && network.world.checks.violations.is_empty() {
        let outages = draw_outages(routers.len(), &mut faults);
        let calm_ms = 1_000 + faults.below(4_000);
        network.run_until(network.world.now + calm_ms);
        network.suffer(&outages);
        let took_ms = network.time_recovery_ms();
        recoveries.push(Recovery { outages, took_ms });
    }
    let mut world = network.world;
    let round = world.round().unwrap_or_default();
    world.check_acked_writes(round);
    let rounds = u32::try_from(round.0).expect("a run takes minutes");
    let options = Options { seed: seed.to_owned(), nodes, rounds, faults: Mix::None };
    let report = build_report(&options, Vec::new(), &world);
    RecoveryReport { report, profile, routers, recoveries }
}

/// Draws the outages of one fault, the shortest first. In half of the faults all are alike.
fn draw_outages(hosts: usize, rng: &mut Rng) -> Vec<Outage> {
    let count = [1, 2, 2, hosts][rng.index(4)];
    let first = rng.index(hosts);
    let common = if rng.one_in(2) { Some(draw_kind_and_length_ms(rng)) } else { None };

    let mut outages = Vec::new();
    for host in first..first + count {
        let (kind, length_ms) = common.unwrap_or_else(|| draw_kind_and_length_ms(rng));
        outages.push(Outage { host: host % hosts, kind, length_ms });
    }
    outages.sort_by_key(|outage| outage.length_ms);
    outages
}

fn draw_kind_and_length_ms(rng: &mut Rng) -> (OutageKind, u64) {
    let kinds = [OutageKind::Kill, OutageKind::Freeze, OutageKind::Cut];
    let kind = kinds[rng.index(kinds.len())];
    let length_ms = 1_000 + rng.below(29_001);
    (kind, length_ms)
}

impl BusyNetwork {
    fn start(seed: &str, profile: Profile, routers: &[Router], mut rng: Rng) -> BusyNetwork {
        let spec = default_spec(routers.len(), NetworkKind::Friends);
        let (spec, latency_ms) = match profile {
            Profile::Programs => (
                NetworkSpec { kind: NetworkKind::Programs, slot_seconds: 1, ..spec },
                1 + rng.below(5),
            ),
            _ => (spec, 10 + rng.below(30)),
        };
        let mut world = honest_network(seed, &spec);
        world.net.set_latency(latency_ms);
        world.net.has_tcp_timers = true;
        for (host, router) in world.hosts.iter_mut().zip(routers) {
            host.router = *router;
            host.flush_ms = rng.below(2 * latency_ms).min(15);
        }
        world.run_until(world.round_start_time(SET_UP_ROUNDS));
        BusyNetwork { world, rng }
    }

    fn run_until(&mut self, time: u64) {
        let world = &mut self.world;
        while world.now < time {
            if self.rng.one_in(STEPS_PER_WRITE) {
                let host = self.rng.index(world.hosts.len());
                world.write_texts(host, world.round().unwrap_or_default(), 1);
            }
            world.run_until(time.min(world.now + STEP_MS));
            world.run_tcp_timers();
        }
    }

    /// Begins the outages while a vote is under way, and returns when the last one is repaired.
    fn suffer(&mut self, outages: &[Outage]) {
        self.world.write_texts(outages[0].host, self.world.round().unwrap_or_default(), 1);
        let began = self.world.now + self.rng.below(STEP_MS);
        self.run_until(began);
        for &Outage { host, kind, .. } in outages {
            match kind {
                OutageKind::Kill => self.world.kill(host, false),
                OutageKind::Freeze => self.world.freeze(host),
                OutageKind::Cut => self.world.set_internet_down(host, true),
            }
        }
        self.run_until(began + outages[0].length_ms);
        let has_lost_quorum = 3 * outages.len() >= self.world.hosts.len();
        if outages[0].length_ms >= NOTICE_MS_MAX && has_lost_quorum {
            self.check_nobody_is_healthy();
        }
        for &Outage { host, kind, length_ms } in outages {
            self.run_until(began + length_ms);
            match kind {
                OutageKind::Kill => self.world.start_at(host, self.world.now),
                OutageKind::Freeze => self.world.thaw(host),
                OutageKind::Cut => self.world.set_internet_down(host, false),
            }
        }
    }

    fn check_nobody_is_healthy(&mut self) {
        let world = &mut self.world;
        for host in 0..world.hosts.len() {
            if world.hosts[host].frozen_inputs.is_some() {
                continue;
            }
            if world.verdict(host).is_some_and(|verdict| verdict.health == Health::Healthy) {
                world.checks.blame(world.now, host, "is healthy without a quorum");
            }
        }
    }

    /// Runs until all members have served, and reports a violation if that takes too long.
    fn time_recovery_ms(&mut self) -> u64 {
        let repaired = self.world.now;
        let clients = Clients::new(&mut self.world);
        let mut story = String::new();
        loop {
            let are_all_served = clients.advance(&mut self.world);
            if are_all_served || self.world.now >= repaired + PATIENCE_MS {
                break;
            }
            let waited_ms = self.world.now - repaired;
            if waited_ms.is_multiple_of(2_000) && waited_ms <= RECOVERY_MS_MAX {
                for host in 0..self.world.hosts.len() {
                    let progress = clients.progress(host);
                    let state = self.describe(host);
                    story +=
                        &format!("\n    at {waited_ms} ms, host {host}: {progress:?}, {state}");
                }
            }
            self.run_until(self.world.now + STEP_MS);
        }
        let took_ms = self.world.now - repaired;
        if took_ms > RECOVERY_MS_MAX {
            let what = format!("not all serve within {RECOVERY_MS_MAX} ms of the repair{story}");
            self.world.checks.report_violation(self.world.now, None, what);
        }
        took_ms
    }

    /// What a host may be waiting for.
    fn describe(&self, host: usize) -> String {
        let Some(status) = self.world.status(host) else { return "not running".to_owned() };
        let reasons = self.world.verdict(host).into_iter().flat_map(|verdict| verdict.reasons);
        let reasons: Vec<String> = reasons.map(|reason| reason.code).collect();
        let voting = status.seal.open.as_ref().map(|open| (open.view, open.step));
        let newest = status.seal.quick.map(|quick| (quick.index, quick.height));
        let (seal, sealed) = newest.unwrap_or((status.seal.index, status.seal.height));
        format!(
            "{} peers, seal {seal} at {sealed} of {}, {} messages, voting {voting:?}, {reasons:?}",
            status.peers.masternodes, status.tip.point.height, status.mempool.messages
        )
    }
}

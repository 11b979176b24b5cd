//! Measures what agreement costs when nothing goes wrong: the time from the last slot of a round
//! until hosts have its certificate, and the bytes of the votes.
//!
//! May import: no other scenario.

use std::collections::BTreeMap;
use std::rc::Rc;

use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::rng::Rng;

use crate::checks::Violation;
use crate::clock::HostClock;
use crate::participants::{NetworkKind, NetworkSpec, Participants};
use crate::traffic::{Traffic, VOTING_FRAME_KINDS};
use crate::world::World;

/// The resolution of the measured times.
const RESOLUTION_MS: u64 = 10;
/// The virtual time between two progress reports.
const PROGRESS_INTERVAL_MS: u64 = 10_000;
/// The rounds at the start that are not measured. In them, hosts find each other and first appear
/// in a block.
const WARM_UP_ROUNDS: u64 = 1;
const WARM_UP_SLOTS: u32 = 3;

/// The latency and traffic of sealing in a network without faults.
#[derive(Debug)]
pub struct Sealing {
    pub nodes: u64,
    /// For each measured round, the time from the end of its forging slots until the first host had
    /// the seal. `None` if that took more than a slot.
    pub first_ms: Vec<Option<u64>>,
    /// Like `first_ms`, until half of the hosts had the seal.
    pub half_ms: Vec<Option<u64>>,
    /// Like `first_ms`, until all hosts had the seal.
    pub last_ms: Vec<Option<u64>>,
    /// Views that all seals took together.
    pub views: u64,
    pub seals: u64,
    /// The average bytes of votes, proposals and quorums that a host received in a round.
    pub vote_bytes: u64,
    pub bytes: u64,
    /// The average number of votes that a host received in a round, including duplicates.
    pub votes: u64,
    pub violations: Vec<Violation>,
}

impl Sealing {
    /// The median of `delays`, in which `None` counts as the longest.
    pub fn median(delays: &[Option<u64>]) -> Option<u64> {
        let mut sorted: Vec<u64> = delays.iter().map(|ms| ms.unwrap_or(u64::MAX)).collect();
        sorted.sort_unstable();
        sorted.get(sorted.len() / 2).copied().filter(|ms| *ms < u64::MAX)
    }
}

/// The network to simulate. It has no faults, and the main network's dial lists and slot length. A
/// link takes `link_ms` one way, and up to a fifth more.
#[derive(Debug, Clone, Copy)]
pub struct Trial {
    pub nodes: usize,
    /// The number of measured rounds.
    pub rounds: u64,
    pub slots: u32,
    pub link_ms: u64,
    /// Tests between members in a slot: the main network has 10.
    pub tests_per_slot: u32,
    /// Whether all clocks are exact. Use it to compare two networks, since they draw different
    /// proposers, whose clocks can be 300 ms off.
    pub has_exact_clocks: bool,
}

/// Measures sealing in the network that `trial` describes. `on_progress` receives the progress in
/// percent.
pub fn sealing(
    seed: &str,
    kind: NetworkKind,
    trial: Trial,
    on_progress: &mut dyn FnMut(u64),
) -> Sealing {
    measure(seed, kind, (trial, 0), on_progress)
}

/// Like [`sealing`], on links that lose `loss` frames of a thousand. The network has rules 1.
pub fn sealing_with_loss(
    seed: &str,
    (trial, loss): (Trial, u64),
    on_progress: &mut dyn FnMut(u64),
) -> Sealing {
    measure(seed, NetworkKind::Rules1, (trial, loss), on_progress)
}

fn measure(
    seed: &str,
    kind: NetworkKind,
    (trial, loss): (Trial, u64),
    on_progress: &mut dyn FnMut(u64),
) -> Sealing {
    let Trial { nodes, rounds, slots, link_ms, tests_per_slot, has_exact_clocks } = trial;
    let mut rng = Rng::from_text(seed);
    let spec = NetworkSpec {
        kind,
        slots,
        tests_per_slot,
        beats_every_round: true,
        ..NetworkSpec::new(nodes)
    };
    let participants = Rc::new(Participants::new(&spec, &mut rng.fork("cast")));
    let clock = participants.network.clock;
    let start = clock.start_of(Round(0), Slot(clock.slots.saturating_sub(WARM_UP_SLOTS)));
    let mut world = World::new(participants, Vec::new(), start, rng.fork("world"));
    world.start_ledger_of_founders();
    world.net.set_latency(link_ms);
    for host in 0..nodes {
        // The losses of both ends of a link add up.
        world.net.impairments[host].loss_per_mille = loss / 2;
        if has_exact_clocks {
            world.hosts[host].clock = HostClock::exact(start);
        }
        let start_time = rng.below(5_000);
        world.start_at(host, start_time);
    }
    let mut result = Sealing {
        nodes: nodes as u64,
        first_ms: Vec::new(),
        half_ms: Vec::new(),
        last_ms: Vec::new(),
        views: 0,
        seals: 0,
        vote_bytes: 0,
        bytes: 0,
        votes: 0,
        violations: Vec::new(),
    };
    let run_start = world.now;
    let run_end = world.settled_start_time(WARM_UP_ROUNDS + rounds);
    let mut run_with_progress = |world: &mut World, until: u64| {
        while world.now < until {
            world.run_until(until.min(world.now + PROGRESS_INTERVAL_MS));
            on_progress(100 * (world.now - run_start) / (run_end - run_start));
        }
    };
    let warm_up_end = world.settled_start_time(WARM_UP_ROUNDS);
    run_with_progress(&mut world, warm_up_end);
    let before = Traffic::sum(&world.traffic);
    for round in WARM_UP_ROUNDS..WARM_UP_ROUNDS + rounds {
        let end = world.finish_time(round);
        // Start measuring early, because a host whose clock is ahead ends the round early.
        run_with_progress(&mut world, end - clock.slot_ms / 4);
        let times = measure_seal_times(&mut world, nodes, Round(round), end);
        result.first_ms.push(times.first().copied());
        result.half_ms.push(times.get(nodes / 2).copied());
        result.last_ms.push(times.get(nodes - 1).copied());
    }
    run_with_progress(&mut world, run_end);
    let after = Traffic::sum(&world.traffic);
    let host_rounds = nodes as u64 * rounds;
    result.votes = (after.votes_received - before.votes_received) / host_rounds;
    result.vote_bytes = (voting_bytes(&after) - voting_bytes(&before)) / host_rounds;
    result.bytes = (after.bytes_received() - before.bytes_received()) / host_rounds;
    result.views = world.checks.seals.total_views();
    result.seals = world.common_seal_index().0;
    result.violations = world.checks.violations;
    result
}

/// The received bytes of votes, proposals and quorums.
fn voting_bytes(traffic: &Traffic) -> u64 {
    traffic.received.range(VOTING_FRAME_KINDS).map(|(_, count)| count.bytes).sum()
}

/// Runs until all hosts have the seal of `round`, or until a slot after `end`. Returns, sorted, how
/// long after `end` each host had it.
fn measure_seal_times(world: &mut World, nodes: usize, round: Round, end: u64) -> Vec<u64> {
    let mut held: BTreeMap<usize, u64> = BTreeMap::new();
    let until = end + world.participants.network.clock.slot_ms;
    while world.now < until && held.len() < nodes {
        world.run_until(world.now + RESOLUTION_MS);
        for host in 0..nodes {
            let newest = world.checks.seals.newest_adopted(host);
            if newest.is_some_and(|seal| seal.round >= round) {
                held.entry(host).or_insert(world.now.saturating_sub(end));
            }
        }
    }
    let mut times: Vec<u64> = held.into_values().collect();
    times.sort_unstable();
    times
}

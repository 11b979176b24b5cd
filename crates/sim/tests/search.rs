//! The long searches for a way out of restarts and trust lists: `cargo sim --test search`. One tries each
//! sequence of `crates/sim/src/coin/search.rs`, and one draws small networks with many faults. `TEST_SEED`
//! is the first sequence, and the first seed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::thread;

use hypernode_sim::{CoinReport, Mix, Options, Outcome, SEQUENCES, run_coin, try_sequence};

const STRAINED_RUNS: u64 = 400;
/// A node may send this many times as much as the busiest node of the median run.
const TRAFFIC_FACTOR_MAX: u64 = 20;

/// Runs one simulation for each number, on all cores.
#[allow(clippy::disallowed_methods, reason = "each simulation stays on one thread")]
fn run_each<T: Send>(numbers: Range<u64>, run: fn(u64) -> T) -> Vec<(u64, T)> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let run_share = |core: usize| {
        let share = numbers.clone().skip(core).step_by(cores);
        Vec::from_iter(share.map(|number| (number, run(number))))
    };
    thread::scope(|scope| {
        let workers = Vec::from_iter((0..cores).map(|it| scope.spawn(move || run_share(it))));
        Vec::from_iter(workers.into_iter().flat_map(|it| it.join().expect("no run panics")))
    })
}

/// Four to seven nodes with three times the usual faults.
fn run_strained(seed: u64) -> CoinReport {
    let nodes = [4, 5, 6, 7][(seed % 4) as usize];
    let rounds = if seed % 8 < 4 { 6 } else { 12 };
    run_coin(&Options { seed: format!("strain-{seed}"), nodes, rounds, faults: Mix::Percent(300) })
}

#[test]
fn strained_networks_settle_and_no_node_floods_them() {
    let first = hypernode_seeds::first_seed().unwrap_or(0);
    let runs = run_each(first..first + STRAINED_RUNS, run_strained);

    let mut sent = Vec::from_iter(runs.iter().map(|(_, run)| run.most_bytes_sent));
    sent.sort();
    let median = sent[sent.len() / 2];
    println!("the busiest node sends {median} bytes in the median, and at most {:?}", sent.last());

    let failed = runs.iter().filter(|(_, run)| {
        !run.report.violations.is_empty() || run.most_bytes_sent > TRAFFIC_FACTOR_MAX * median
    });
    assert_eq!(Vec::from_iter(failed.map(|(_, run)| run.command())), [""; 0]);
}

#[test]
fn every_sequence_of_three_steps_has_a_way_out() {
    let first = hypernode_seeds::first_seed().unwrap_or(0);
    let outcomes = run_each(first..SEQUENCES, try_sequence);

    let (mut solved_by_runs, mut failures) = (BTreeMap::new(), Vec::new());
    for (number, outcome) in outcomes {
        match outcome {
            Outcome::Impossible => {}
            Outcome::Solved { runs, .. } => *solved_by_runs.entry(runs).or_insert(0) += 1,
            Outcome::Failed(story) => {
                failures.push(format!("sequence {number}:\n{}", story.join("\n")))
            }
        }
    }
    println!("solved sequences, by the runs of the keepers' command: {solved_by_runs:?}");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

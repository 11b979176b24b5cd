//! Shows that a change leaves the behaviour of nodes exactly as it was. A trace hash covers every
//! frame, batch, signature and note of a run, and `tests/golden/traces.txt` has those of 200 runs.
//!
//! `cargo sim --test traces` compares them. With `BLESS=1` it writes the file again.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, thread};

use hypernode_sim::{
    Mix, Options, Report, draw_coin_options, run, run_closed_ports, run_coin, run_recovery,
    run_retries, run_switch,
};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/golden/traces.txt");

/// Runs a seed. Returns the report, and the command that replays it.
type Run = fn(String) -> (Report, String);

/// Each kind of run, with its number of seeds.
const RUNS: [(Run, u32); 7] = [
    (drawn, 50),
    (pruning, 4),
    (coin, 56),
    (closed_ports, 16),
    (switch, 40),
    (retries, 30),
    (recovery, 4),
];

/// Cuts a drawn network down, so that all runs together take a minute or two.
fn at_most(nodes: u32, rounds: u32, options: Options) -> Options {
    Options { nodes: options.nodes.min(nodes), rounds: options.rounds.min(rounds), ..options }
}

fn drawn(seed: String) -> (Report, String) {
    let options = at_most(4, 4, Options::drawn(seed));
    (run(&options), options.command())
}

fn pruning(seed: String) -> (Report, String) {
    // With fewer than four members, seals would wait for the one that is away, and nobody would prune.
    let options = Options { seed, nodes: 4, rounds: 24, faults: Mix::Percent(20) };
    (run(&options), options.command())
}

fn coin(seed: String) -> (Report, String) {
    let run = run_coin(&at_most(5, 4, draw_coin_options(seed)));
    let command = run.command();
    (run.report, command)
}

fn closed_ports(seed: String) -> (Report, String) {
    let run = run_closed_ports(&seed, Some(3), Some(20));
    let command = run.command();
    (run.report, command)
}

fn switch(seed: String) -> (Report, String) {
    let run = run_switch(&at_most(4, 3, Options::drawn_for_switch(seed)));
    let command = run.command();
    (run.report, command)
}

fn retries(seed: String) -> (Report, String) {
    let run = run_retries(&at_most(4, 4, Options::drawn_for_retries(seed)));
    let command = run.command();
    (run.report, command)
}

#[allow(clippy::needless_pass_by_value, reason = "it is a `Run`")]
fn recovery(seed: String) -> (Report, String) {
    let run = run_recovery(&seed);
    let command = run.command();
    (run.report, command)
}

/// Makes all runs, on all cores. Each line has a trace hash and the command that replays it, and
/// comes with the report of its run.
#[allow(clippy::disallowed_methods, reason = "runs share nothing, so threads change no result")]
fn trace_lines() -> Vec<(String, Report)> {
    let seeds = |(run, count): (Run, u32)| (1..=count).map(move |seed| (run, seed));
    let runs: Vec<(Run, u32)> = RUNS.into_iter().flat_map(seeds).collect();

    let next = AtomicUsize::new(0);
    let work = || {
        let mut lines = Vec::new();
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some((run, seed)) = runs.get(at) else { return lines };
            let (report, command) = run(seed.to_string());
            lines.push((at, format!("{} {command}", report.trace_hash), report));
        }
    };

    let cores = thread::available_parallelism().map_or(1, usize::from);
    let mut lines: Vec<_> = thread::scope(|scope| {
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a run has failed")).collect()
    });
    lines.sort_by_key(|(at, ..)| *at);
    lines.into_iter().map(|(_, line, report)| (line, report)).collect()
}

#[test]
#[allow(clippy::disallowed_methods, reason = "a test has no other arguments")]
fn each_run_has_its_recorded_trace_hash() {
    let (lines, reports): (Vec<String>, Vec<_>) = trace_lines().into_iter().unzip();
    let broken = lines.iter().zip(&reports);
    let broken: Vec<String> = broken
        .filter_map(|(line, report)| Some(format!("{line}: {}", report.violations.first()?)))
        .collect();
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
    assert!(reports.iter().any(|it| it.prunings > 0 && it.jumps > 0), "no run prunes and jumps");

    if std::env::var_os("BLESS").is_some_and(|value| value == "1") {
        fs::write(PATH, lines.join("\n") + "\n").unwrap();
    }

    let recorded = fs::read_to_string(PATH).unwrap();
    let pairs = recorded.lines().zip(&lines).filter(|(old, new)| old != new);
    let differences: Vec<String> = pairs.map(|(old, new)| format!("- {old}\n+ {new}")).collect();
    assert!(
        differences.is_empty(),
        "{} runs differ. If they should, run this test with BLESS=1:\n{}",
        differences.len(),
        differences.join("\n")
    );
    assert_eq!(recorded.lines().count(), lines.len(), "the file has another number of runs");
}

//! The whole search for a way out of each restart (`sim/src/coin/search.rs`). It takes about a quarter
//! of an hour on one core: `cargo sim --test search`. `TEST_SEED` is the first sequence to try.

use std::collections::BTreeMap;
use std::thread;

use hypernode_sim::internal::{Outcome, SEQUENCES, try_sequence};

#[test]
#[allow(clippy::disallowed_methods, reason = "each simulation stays on one thread")]
fn every_sequence_of_three_steps_has_a_way_out() {
    let first = hypernode_seeds::first_seed().unwrap_or(0);
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let try_share = |core: u64| {
        let numbers = (first + core..SEQUENCES).step_by(cores);
        Vec::from_iter(numbers.map(|number| (number, try_sequence(number))))
    };
    let outcomes = thread::scope(|scope| {
        let workers =
            Vec::from_iter((0..cores as u64).map(|it| scope.spawn(move || try_share(it))));
        Vec::from_iter(workers.into_iter().flat_map(|it| it.join().expect("no sequence panics")))
    });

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

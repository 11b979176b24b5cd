//! What holds for all values: drawn at random from a fixed seed, so that a failure is there again
//! the next time. `TEST_SEED` tries others, and `TEST_SCALE` more.

mod arbitrary;
mod beacon;
mod chain;
mod codec;
mod committee;
mod plan;
mod registry;
mod seal;
mod voters;

use proptest::test_runner::{Config, RngSeed};

/// The configuration of a test that has this many cases in a full run.
fn cases(full: u64) -> Config {
    Config {
        cases: hypernode_seeds::scaled(full).try_into().unwrap_or(u32::MAX),
        rng_seed: RngSeed::Fixed(hypernode_seeds::first_seed().unwrap_or(7)),
        failure_persistence: None,
        ..Config::default()
    }
}

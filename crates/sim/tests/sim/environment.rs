//! Lets environment variables choose how long a test runs.

use std::ops::Range;

use hypernode_sim::NetworkKind;

/// A number from the environment, for long forms of these tests:
/// `ROUNDS=20 cargo sim --test sim silenced`.
#[allow(clippy::disallowed_methods, reason = "the environment sets how long a test runs")]
pub fn env_or(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

/// Splits the seeds of a test between a coin and friends. A single seed meets both.
pub(crate) fn seeds_and_kinds(full: Range<u64>) -> Vec<(u64, NetworkKind)> {
    let seeds = hypernode_seeds::seeds(full);
    if seeds.end - seeds.start == 1 {
        return NetworkKind::BOTH.map(|kind| (seeds.start, kind)).to_vec();
    }
    seeds.map(|seed| (seed, NetworkKind::alternating(seed))).collect()
}

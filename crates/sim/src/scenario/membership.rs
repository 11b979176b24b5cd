//! Scenarios in which members join, move, vanish, decide or test each other. Each says what it
//! measures, and tests in `crates/sim/tests/sim` say what must come out.
//!
//! May import: `runner`.

pub(super) mod changes;
pub(super) mod decisions;
pub(super) mod friends;
pub(super) mod homes;
#[cfg(test)]
mod joining;
pub mod member_tests;
pub(super) mod outages;
pub(super) mod outdated;
pub(super) mod registry;
pub(super) mod vanish;

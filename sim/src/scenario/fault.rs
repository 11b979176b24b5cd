//! Scenarios in which everybody is honest, and clocks, links, disks or power fail. Each says what
//! it measures, and tests in `tests/sim` say what must come out.
//!
//! May import: `runner`, `honest_network`.

/// A clock that is hours ahead for a while.
pub mod ahead;
pub(super) mod away;
/// Votes lost just as they are sent.
pub mod cuts;
/// Two halves that learn a seal at different times.
pub mod halves;
/// A listed checkpoint after empty rounds and forks.
pub mod listing;
/// An outage in which three go on.
pub mod outage;
/// Power cuts around the commit.
pub mod power;
/// Voters gone for good, and the way out.
pub mod recovery;
pub(super) mod restored;

//! Scenarios in which everybody is honest, and clocks, links, disks or power fail. Each says what
//! it measures, and tests in `crates/sim/tests/sim` say what must come out.
//!
//! May import: `runner`.

pub mod ahead;
pub(super) mod away;
pub mod cuts;
pub mod halves;
pub mod listing;
pub mod outage;
pub mod power;
pub mod recovery;
pub(super) mod restored;

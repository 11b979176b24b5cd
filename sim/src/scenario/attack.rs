//! Scenarios in which hostile members or strangers follow a script. Each says what it measures, and
//! tests in `tests/sim` say what must come out.
//!
//! May import: `runner`, `honest_network`.

pub(super) mod bodyless;
/// Evidence made to fill the mempools.
pub mod flood;
pub(super) mod late;
pub(super) mod past;
pub(super) mod private;
/// Members that write too much, or keep records out.
pub mod records;
pub(super) mod sabotage;
/// Masternodes that keep the heartbeats of others from spreading.
pub mod silence;
pub(super) mod stalled;
pub(super) mod stallers;
pub(super) mod unheard;

//! Scenarios in which hostile members or strangers follow a script. Each says what it measures, and
//! tests in `crates/sim/tests/sim` say what must come out.
//!
//! May import: `runner`.

pub(super) mod bodyless;
pub mod flood;
pub(super) mod late;
pub(super) mod past;
pub(super) mod private;
pub mod records;
pub(super) mod sabotage;
pub mod silence;
pub(super) mod stalled;
pub(super) mod stallers;
pub(super) mod unheard;

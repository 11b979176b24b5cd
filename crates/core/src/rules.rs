//! The rules that every node computes alike: pure functions, no peers, no timers.
//!
//! May import: `types`. A rule that sees a peer or a timer is not computed alike by all.

pub(crate) mod balances;
pub mod beacon;
pub mod beats;
pub mod chain;
pub mod decisions;
mod figure_counter;
pub mod figures;
pub(crate) mod heard;
pub mod names;
pub(crate) mod pace;
pub mod plan;
pub mod proof;
pub mod quorum;
pub mod refusal;
pub mod registration;
pub mod registry;
pub mod registry_cutoff;
pub mod sealed;
pub mod sealed_state_builder;
pub mod state;
mod switch;
mod test_results;
pub mod validity;
pub(crate) mod voters;
pub mod written;

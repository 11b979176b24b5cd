//! What a node says about itself: its status, its health, and the answers for its holder.
//!
//! The node gathers the `facts`, and `judge` makes a verdict of them. `reasons` is the table of all
//! that a verdict can say. The other modules are the checks, by subject.
//!
//! May import: `types`, `rules`, `contract`, `coin`, `friends`, `homes`.

pub mod ages;
pub(crate) mod calendar;
pub(crate) mod connections;
pub(crate) mod disk_space;
pub mod facts;
pub mod health;
mod held_back;
pub mod holder;
pub(crate) mod joining;
pub mod judge;
pub(crate) mod progress;
pub mod reasons;
mod restoring;
pub mod signing;
pub mod standing;
mod status;
pub mod trust;
pub mod turns;

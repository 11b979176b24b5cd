//! The machine and the process. It owns the clocks, signals, what systemd is told, the supervisor
//! of tasks and their ticks, the bounds on memory, and the points at which tests crash a node.
//!
//! May import: nothing else of the program.

pub(crate) mod card;
pub(super) mod child;
pub mod clock;
pub(crate) mod container;
pub mod crash;
pub(crate) mod gauges;
pub(crate) mod idle_pace;
pub(crate) mod key_derivation;
pub mod process;
pub(crate) mod random;
pub mod service_manager;
pub(crate) mod system_support;
pub(crate) mod tasks;
pub(crate) mod ticker;
pub(crate) mod worker;

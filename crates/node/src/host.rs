//! The machine and the process. It owns the clocks, signals, what systemd is told, the supervisor
//! of tasks and their ticks, the bounds on memory, and the points at which tests crash a node.
//!
//! May import: `api_types`.

pub(crate) mod alarm;
pub(crate) mod allocator;
pub mod card;
pub mod child;
pub mod clock;
pub mod container;
pub mod crash;
pub mod gauges;
pub(crate) mod idle_pace;
pub(crate) mod key_derivation;
pub mod process;
pub mod random;
pub mod service_manager;
pub mod system_support;
pub mod tasks;
pub(crate) mod ticker;
pub mod worker;

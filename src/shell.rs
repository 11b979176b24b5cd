//! Thin IO around the core: disk, network, clock, people. No decision that a test would miss.
//!
//! May import: `units`, `settings`, `documents`. A node runs without its commands, and without the
//! simulator.

pub(crate) mod apps;
pub(crate) mod archive;
pub mod disk;
pub mod driver;
pub mod engine;
pub(crate) mod health;
pub mod host;
pub mod http;
pub mod memory;
pub mod net;
pub(crate) mod outbound;
pub mod telemetry;
pub mod virtual_node;

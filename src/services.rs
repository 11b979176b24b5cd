//! Jobs that make a node, or run on their own beside one. Most are started by systemd.
//!
//! A service knows nothing of arguments. It logs to standard error and returns its results, which
//! the command in `cli` prints.
//!
//! May import: `units`, `settings`, `documents`, `shell`, `base`.

pub(crate) mod alerts;
pub(crate) mod change;
pub(crate) mod devnet;
pub(crate) mod first_boot;
pub(crate) mod migrate;
pub(crate) mod new_node;
mod prober;
pub(crate) mod rescue;
pub(crate) mod setup;
pub mod update;
pub(crate) mod watch;

//! Jobs that make a node, or run on their own beside one. It owns set-up, first boot, a coin's
//! servers, updates, repairs, changes, alerts and the devnet. Most are started by systemd.
//!
//! A service knows nothing of arguments. It logs to standard error and returns its results, which
//! its command prints.

#![warn(unreachable_pub)]

pub mod alerts;
pub mod change;
pub mod devnet;
pub mod first_boot;
pub mod migrate;
pub mod new_node;
pub mod rescue;
pub mod server;
pub mod setup;
pub mod update;
pub mod watch;

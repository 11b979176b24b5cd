//! The commands of the group "Maintain". They look after a node's configuration, key, sign state,
//! database and program.
//!
//! May import: `command_line`, `input`.

pub(super) mod archive;
pub(super) mod config;
pub(super) mod db;
pub(super) mod first_boot;
pub(super) mod halt;
pub(super) mod key;
pub(super) mod migrate;
pub(super) mod repair;
pub mod sign_state;
pub(super) mod token;
mod transfer;
pub(super) mod update;

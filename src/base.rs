//! What commands and services both build on: failures, text formats, the configuration, and the
//! client of a node's API.
//!
//! May import: `units`, `settings`, `documents`, `shell`.

pub(crate) mod check;
pub(crate) mod exit;
pub mod failure;
pub(crate) mod global_options;
pub mod input;
pub(crate) mod side_command;
pub(crate) mod text;

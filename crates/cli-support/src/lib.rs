//! What commands and services both build on. It owns failures, text for terminals, the reading of
//! the configuration, and the client of a node's API.
//!
//! A side product adds its command through `side_command`.

#![warn(unreachable_pub)]

pub mod check;
pub mod error;
pub mod exit;
pub mod global_options;
pub mod input;
pub mod side_command;
pub mod text;

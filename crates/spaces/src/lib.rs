//! What a node and the programs beside it agree on. It owns the records of a key space, the names of
//! its files, and the errors of its calls.
//!
//! Programs use this through `hypernode-runner`. The node needs it also where no program runs: it
//! keeps tokens from writing a member's state roots, and serves and archives snapshots.

#![warn(unreachable_pub)]

pub mod access;
pub mod batch;
pub mod encoding;
pub mod error;
pub mod group;
pub mod layout;
pub mod limit;
pub mod phase;

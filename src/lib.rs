//! hypernode: a proof-of-stake masternode for small boards.
//!
//! This is the program around the core: the node's IO, the services beside it, and the commands.
//! What a node decides is in the package `hypernode-core` (`core/`). Whole networks in virtual time
//! are in `hypernode-sim` (`sim/`). Each module below imports only those before it.

#![warn(unreachable_pub)]

mod units;

pub mod settings;

pub mod documents;

/// The node on a real machine: disk, sockets, clock.
pub mod shell;

pub mod base;
pub mod services;

mod side_products;

/// The commands.
pub mod cli;

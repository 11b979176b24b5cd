//! hypernode: a proof-of-stake masternode for small boards.
//!
//! This package is the program. It owns the commands, and plugs the side products in. The masternode
//! itself is in `crates/` (`docs/internals/architecture.md`).

#![warn(unreachable_pub)]

/// The commands.
pub mod cli;
mod side_products;

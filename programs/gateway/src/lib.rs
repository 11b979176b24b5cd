//! Writes to the key-value store exactly once and in order, from a machine that is no member
//! (`docs/use/gateway.md`).
//!
//! A [`Gateway`] gives each call the next number of its range, stores it on its own disk, and hands
//! it to any member that answers. The key space runs each number once (`ranges.rs` in the runner),
//! so a call can be handed over again whenever nobody knows what has become of it.
//! `examples/count.rs` shows the use.

#![warn(unreachable_pub)]

mod coordinator;
mod gateway;
mod journal;
mod renewals;
mod sender;
mod servers;

pub use gateway::{Gateway, Options, Ticket};
pub use hypernode_kv::{Refusal, messages};
pub use hypernode_runner::Error;
pub use hypernode_runner::http::Server;

//! Writes to the key-value store exactly once and in order, from a machine that is no member
//! (`docs/programs/gateway.md`).
//!
//! A [`Gateway`] gives each call the next number of its range, stores it on its own disk, and hands
//! it to any member that answers. The key space runs each number once (`ranges.rs` in the runner),
//! so a call can be handed over again whenever nobody knows what has become of it.
//!
//! ```no_run
//! use hypernode_gateway::{Gateway, Options, Refusal, Server};
//!
//! # fn main() -> Result<(), Refusal> {
//! let gateway = Gateway::open(Options {
//!     dir: "journal".into(),
//!     nodes: vec![Server::Tcp("anna.local:8080".to_owned(), std::env::var("TOKEN").ok())],
//!     space: "default".to_owned(),
//!     coordinator: Vec::new(),
//! })?;
//! smol::block_on(async {
//!     // With the same last argument, a second run of this program writes nothing.
//!     gateway.put(b"door", b"open", Some("order 17")).await?.result().await?;
//!     Ok(())
//! })
//! # }
//! ```

#![warn(missing_docs, reason = "users write programs with this package")]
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

//! Runs your own replicated state machine on a hypernode network.
//!
//! # Overview
//!
//! You implement [`Program`], which says what one [`Call`] does to a [`State`], an ordered map of
//! bytes. Calls are written into the network's log. Every member runs the final calls in the same
//! order, so all arrive at the same state. One instance of a program is a *key space*.
//!
//! A [`Space`] runs a key space on one member, on threads of its own. It stores the state, compares
//! it with the other members', and lets a newcomer start from a snapshot. Write with
//! [`Space::call`] and read with [`Space::read`]. A space reaches the network through a [`Log`],
//! which is usually the local [`Node`].
//!
//! # Example
//!
//! This program gives each name to the first member that asks for it. `main` tests it without a
//! network, and `claim` shows how to use it beside a running node.
//!
//! ```
//! use std::{error::Error, path::Path};
//!
//! use hypernode_runner::{Call, Fault, Node, Program, Space, State, topic, with_state};
//!
//! struct Names;
//!
//! impl Program for Names {
//!     const NAME: &'static str = "names1";
//!     const BYTES_MAX: u64 = 1024 * 1024;
//!     const HAS_PRICES: bool = true;
//!
//!     fn run(&self, state: &mut State<'_>, call: &Call<'_>) -> Result<Vec<u8>, Fault> {
//!         if state.get(call.bytes)?.is_some() {
//!             return Err(Fault::Refused(b"that name is taken".to_vec()));
//!         }
//!         state.put(call.bytes, call.sender.as_bytes())?;
//!         Ok(b"it is yours".to_vec())
//!     }
//! }
//!
//! async fn claim(socket: &Path, name: &str) -> Result<Vec<u8>, Box<dyn Error>> {
//!     let node = Node::at(socket);
//!     let dir = node.directory(&topic(Names::NAME, "default")?).await?;
//!     let space = Space::open(&dir, "default", Names, node)?;
//!     Ok(space.call(name.into()).await?)
//! }
//!
//! fn main() -> Result<(), Fault> {
//!     let call = |sender| Call { sender, time_ms: 0, block_time_ms: 0, bytes: b"garden" };
//!     with_state::<Names, _>(tempfile::tempdir()?.path(), |state| {
//!         assert_eq!(Names.run(state, &call("anna"))?, b"it is yours");
//!         assert!(matches!(Names.run(state, &call("ben")), Err(Fault::Refused(_))));
//!         assert_eq!(state.get(b"garden")?, Some(&b"anna"[..]));
//!         Ok(())
//!     })
//! }
//! ```
//!
//! # Running your program
//!
//! - This package is not on crates.io. Depend on it by `path` or `git`, and on `smol = "2"`.
//! - Return `Fault::Refused` for a call that is not valid. The runner undoes what it has changed.
//! - Set `HAS_PRICES = true` in a new program, so that no member can keep it busy. Calls then pay
//!   fuel for the rows that they read and write. Pay for other work with `State::spend_fuel`.
//! - A call has up to 46,016 bytes, and a key 1 to 511. With `HAS_PRICES` a key has up to 1,960
//!   bytes, and you can raise `CALL_BYTES_MAX` to 1.5 MiB.
//! - `Space::stopped` returns if the state is wrong, for example after the node was restored from
//!   an older archive. The next `Space::open` rebuilds it.
//! - Keep it running on every member, as the node's user, with one process for each key space. Old
//!   calls are pruned only if more than two thirds of the members run it.
//!
//! # Further reading
//!
//! `docs/programs/own-program.md` has the rules for programs, and `examples/bank.rs` is a complete one.
//! *The switch* is the height at which a network adopts the rules of version 0.3, such as fuel.
//! In the source, start with `space.rs`.

#![warn(missing_docs, reason = "users write programs with this package")]
#![warn(unreachable_pub)]

mod accounts;
mod checker;
mod database;
mod download_pace;
mod executor;
mod follower;
mod fuel;
pub mod http;
mod log;
mod machine;
mod node;
mod part_writer;
mod parts;
mod position;
mod program;
mod progress;
mod quorum;
mod quota;
pub mod ranges;
#[doc(hidden)]
pub mod simulation;
mod snapshot;
mod space;
mod standalone;
mod state;
mod writer;

pub use fuel::CALL_FUEL_MAX;
pub use hypernode_spaces::batch::{URGENT_KEY_PREFIX, now_ms};
pub use hypernode_spaces::error::{Error, Fault};
pub use hypernode_spaces::layout::lock;
pub use hypernode_spaces::layout::{directory, snapshot_file};
pub use hypernode_spaces::limit::CALL_BYTES_MAX;
pub use hypernode_spaces::phase::Phase;
pub use log::{
    Agreement, ChainStreamItem, FinalBlockLookup, Log, News, Outlook, Quota, Report, Sealed,
    Snapshot,
};
pub use node::Node;
pub use program::{Call, Program};
pub use quorum::Quorum;
pub use space::{Space, topic};
pub use standalone::{find_call, with_state, write_call, write_calls};
pub use state::{KEY_BYTES_MAX, LONG_KEY_BYTES_MAX, Row, State};

/// The most that [`Program::CALL_BYTES_MAX`] may be.
pub const LONG_CALL_BYTES_MAX: usize = 1536 * 1024;
/// The maximum length of a record's topic. A test in the node ties it to the core's limit.
pub const TOPIC_BYTES_MAX: usize = 32;

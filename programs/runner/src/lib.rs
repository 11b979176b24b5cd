//! Runs a [`Program`] on the order that the members of a network agree on (`docs/internals/programs.md`).
//!
//! A *call* is some bytes in a record. Each member runs the sealed calls of a *key space* in the same order on its own
//! [`State`], and so all come to the same one. A [`Space`] does that for one key space, on threads of its own.
//!
//! Read `space.rs` first. `machine.rs` runs the calls on the thread of `executor.rs`, `follower.rs` brings them, `writer.rs` has them
//! written, and `keeper.rs` compares the state with that of the other members.

pub mod access;
mod accounts;
mod alone;
mod batch;
mod database;
mod error;
mod executor;
mod follower;
mod fuel;
pub mod http;
mod keeper;
mod log;
mod machine;
mod node;
mod position;
mod program;
mod progress;
pub mod ranges;
#[doc(hidden)]
pub mod simulation;
mod snapshot;
mod space;
mod state;
mod writer;

pub use alone::{find_call, with_state, write_call};
pub use batch::{CALL_BYTES_MAX, now_ms};
pub use database::{directory, lock};
pub use error::Error;
pub use fuel::CALL_FUEL_MAX;
pub use log::{Agreement, Delivery, Location, Log, News, Outlook, Phase, Report, Sealed, Snapshot};
pub use node::Node;
pub use program::{Call, Fault, Program};
pub use snapshot::snapshot_file;
pub use space::{Space, topic};
pub use state::{KEY_BYTES_MAX, Row, State};

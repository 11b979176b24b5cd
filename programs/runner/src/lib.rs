//! Runs a [`Program`] on the order that the members of a network agree on (`docs/internals/programs.md`).
//!
//! A *call* is some bytes in a record. Each member runs the sealed calls of a *key space* in the same order on its own
//! [`State`], and so all come to the same one. A [`Space`] does that for one key space, on threads of its own.
//!
//! Read `space.rs` first. `executor.rs` runs the calls, `follower.rs` brings them, `writer.rs` has them written, and `keeper.rs`
//! compares the state with that of the other members.

mod alone;
mod batch;
mod database;
mod error;
mod executor;
mod follower;
pub mod http;
mod keeper;
mod log;
mod node;
mod program;
mod progress;
pub mod ranges;
mod snapshot;
mod space;
mod state;
mod writer;

pub use alone::{find_call, with_state, write_call};
pub use batch::{CALL_BYTES_MAX, now_ms};
pub use database::{directory, lock};
pub use error::Error;
pub use log::{Agreement, Log, News, Outlook, Phase, Report, Sealed, Snapshot};
pub use node::Node;
pub use program::{Call, Fault, Program};
pub use snapshot::snapshot_file;
pub use space::{Space, topic};
pub use state::{KEY_BYTES_MAX, Row, State};

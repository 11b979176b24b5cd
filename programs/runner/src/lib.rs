//! Runs a [`Program`] on the order that the members of a network agree on (`docs/internals/programs.md`).
//!
//! A *call* is some bytes in a record. Each member runs the sealed calls of a *key space* in the same order on its own
//! [`State`], and so all come to the same one. A [`Space`] does that for one key space, on threads of its own.

mod batch;
mod error;
mod executor;
mod log;
mod node;
mod program;
mod space;
mod state;
mod writer;

pub use batch::CALL_BYTES_MAX;
pub use error::Error;
pub use log::{Log, Sealed};
pub use node::Node;
pub use program::{Call, Fault, Program};
pub use space::{Space, topic};
pub use state::{KEY_BYTES_MAX, Row, State};
pub use writer::now_ms;

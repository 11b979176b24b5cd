//! etcd's API v3 for a key space of the store: gRPC and the JSON gateway on one port
//! (`docs/internals/programs.md`).
//!
//! `server.rs` takes connections, `wire.rs` knows the two encodings, and `dispatch.rs` finds the
//! code of each method. `plain.rs` has our own routes, and `backend.rs` the key space behind all of them.

#![warn(unreachable_pub)]

mod authority;
mod backend;
mod chunk;
mod compaction;
mod dispatch;
mod expiry;
mod keep_alive;
mod local;
mod maintenance;
mod memory;
mod messages;
mod method;
mod plain;
mod queue;
mod quorum;
mod request_body;
mod revocation;
mod server;
mod service;
mod watch;
mod wire;

#[doc(hidden)]
pub use backend::BoxFuture as Later;
pub use backend::{Backend, BoxFuture, Usage};
pub use local::LocalStore;
pub use memory::MemoryPermit;
pub use plain::is_write;
pub use server::{ClientLimits, Listeners, serve, serve_with_limits};
pub use service::{Access, Guard, Service};

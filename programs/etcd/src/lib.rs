//! etcd's API v3 for a key space of the store: gRPC and the JSON gateway on one port (`docs/internals/programs.md`).
//!
//! `server.rs` takes connections, `wire.rs` knows the two encodings, and `service.rs` what each method does.

mod expiry;
mod server;
mod service;
mod watch;
mod wire;

pub use server::serve;
pub use service::{Access, Guard, Service};

//! etcd's API v3 for a key space of the store: gRPC and the JSON gateway on one port
//! (`docs/programs/key-value.md`).
//!
//! `server.rs` takes connections, `wire.rs` knows the two encodings, and `dispatch.rs` finds the
//! code of each method. `plain.rs` has our own routes, and `backend.rs` the key space behind all of them.
//!
//! These smaller things differ from etcd 3.5. `wire.rs` lists those of JSON.
//!
//! - In `Status`, each member that has a quorum calls itself the leader, since each takes writes.
//! - The only alarm is `NOSPACE`. It ends by itself when there is room again.
//! - `HashKV` hashes the keys as they are at a revision, without their older versions. Members
//!   agree with each other, but not with a real etcd.
//! - `MemberList` needs no login, and lists only the member that answers, which does not know the
//!   ports of the others.
//! - `Defragment` shrinks the file, but is never needed to make room for puts.
//! - Renewals of leases wait while full disks stop the member's records.
//! - `MoveLeader`, `Downgrade`, compression, API v2 and `/metrics` are missing.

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

pub use backend::{Backend, BoxFuture, Usage};
pub use local::LocalStore;
pub use memory::MemoryPermit;
pub use plain::is_write;
pub use server::{ClientLimits, Listeners, serve, serve_with_limits};
pub use service::{Access, Guard, Service};

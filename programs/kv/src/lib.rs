//! A key-value store with the semantics of etcd 3.4: revisions, ranges, transactions, leases and compaction
//! (`docs/internals/programs.md`).
//!
//! [`Store`] is the program. Its calls and results are etcd's own [`messages`], in protobuf.

mod check;
mod json;
mod lease;
pub mod messages;
mod range;
mod refusal;
mod rows;
mod store;
mod txn;
mod watch;

pub use check::{check, check_put, is_read_only};
pub use json::Json;
pub use lease::{leases, next_expiries, time_to_live};
pub use refusal::Refusal;
pub use rows::{compacted, revision};
pub use store::{Store, run};
pub use watch::changes;

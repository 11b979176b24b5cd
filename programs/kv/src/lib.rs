//! A key-value store with the semantics of etcd 3.5: revisions, ranges, transactions, leases and
//! compaction. `rows.rs` explains how it is stored, and `timers.rs` how leases end.
//!
//! [`Store`] is the program. Its calls and results are etcd's own [`messages`], in protobuf.

#![warn(unreachable_pub)]

mod answer;
mod check;
mod counts;
mod lease;
pub mod messages;
mod query;
mod range;
mod refusal;
mod retention;
mod rows;
mod size;
mod store;
mod timers;
mod txn;
mod versions;
mod watch;

pub use answer::{ANSWER_BYTES_MAX, AnswerLimit, may_return_many_keys};
pub use check::{check, check_put, is_read_only};
pub use hypernode_http::json::Json;
pub use lease::next_expiries;
pub use query::{QueryEngine, query};
pub use refusal::{Code, Refusal};
pub use retention::{CompactionSchedule, Retention};
pub use rows::STORE_QUOTA_BYTES;
pub use size::{
    COMMAND_BYTES_MAX, MessageKind, check_command_length, check_step_count, write_timeout,
};
pub use store::{Store, appended_key};
pub use timers::{LeaseAction, LeaseTimers};

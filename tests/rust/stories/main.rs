//! Stories of several real nodes, hostile peers, crashes, and other programs.
//!
//! Their slots take a second, so they need a machine that is otherwise idle. A plain `cargo test`
//! leaves them out: run `cargo test --test stories`.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "real nodes keep real time")]

#[path = "../harness/lib.rs"]
mod harness;

mod alerts;
mod crash_while_forging;
mod crash_while_pruning;
mod crash_while_writing;
mod devnet;
mod duplicate_key;
mod hostile;
mod joining;
mod standing;
mod store;
mod tools;

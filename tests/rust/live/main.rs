//! Commands, routes and signals, on a real node in real time.
//!
//! No test here waits for the votes of several processes. A busy machine only slows a lone voter
//! down, while a network with short slots would stop. A long past is made on the mesh.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "real nodes keep real time")]

#[path = "../harness/lib.rs"]
mod harness;

mod blocked_output;
mod commands;
mod control;
mod devnet;
mod file_permissions;
mod http;
mod journal;
mod monitor_commands;
mod pruning;
mod quiet;
mod records;
mod released;
mod troubles;

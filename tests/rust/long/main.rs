//! Tests of the program that compute for minutes unless they are optimised:
//! `cargo test --profile sim --test long`.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

#[path = "../harness/lib.rs"]
mod harness;

mod pruning;
mod simulator;

//! The Rust names that the manual shows still exist. Their enums and structs may grow.

#![allow(unused_imports, reason = "the check is that this file compiles")]

// `docs/programs/gateway.md`, and its example `count.rs`.
use hypernode_gateway::{Gateway, Options, Refusal, Server};
// `docs/programs/own-program.md`, and its example `bank.rs`.
use hypernode_runner::{Call, Error, Fault, Node, Program, Space, State, topic};

//! Hostile peers against running nodes, real processes on loopback: whatever strangers and one bad
//! founder do, what the node holds stays bounded, the chain of the honest goes on meanwhile, the
//! log stays short, and `peers` says what became of them and why. Nothing here depends on how fast
//! the machine is; figures are printed, and only bounds are asserted.

#![allow(clippy::print_stdout, reason = "the figures of each attack")]
#![cfg(debug_assertions)]

mod channel;
mod founder;
mod handshake;
mod heights;
mod resources;
mod stranger;
mod target;

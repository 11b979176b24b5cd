//! What the targets in `tests/` share: ways to make nodes, and to give them commands.

#![allow(dead_code, reason = "each target uses a part")]
#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "real nodes keep real time")]

pub mod cli;
pub mod devnet;
pub mod editors;
pub mod folder;
pub mod mesh;
pub mod past;
pub mod process;
pub mod publishers;
pub mod released;
pub mod sample;
pub mod test_node;
pub mod village;

//! The core of hypernode: all that a node decides, as a deterministic value in memory.
//!
//! It does no IO and reads no clock. It has no randomness, thread, environment, hash order or float
//! either: clippy holds that.
//!
//! This checks a proof that a record was sealed, without a node:
//!
//! ```no_run
//! use hypernode_core::rules::proof::Proof;
//! use hypernode_core::types::key::Verifier;
//! use hypernode_core::types::network::Network;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let network = Network::parse(&std::fs::read_to_string("network.toml")?)?;
//! let proof = Proof::parse(&std::fs::read_to_string("contract.pdf.proof")?)?;
//! let proven = proof.check(&network, &Verifier::default())?;
//! println!("{} wrote it before seal {}", proven.writer, proven.seal.index);
//! # Ok(())
//! # }
//! ```
//!
//! To drive a node yourself, start at [`node::Node`] and `examples/one_node.rs`. To learn how it
//! works, read the modules in the order of this file.

#![warn(clippy::float_arithmetic, reason = "floats differ between machines")]
#![warn(unreachable_pub)]
#![deny(clippy::float_arithmetic)]

/// Values and their encoding.
pub mod types;

/// The rules that every node computes alike.
pub mod rules;

/// The contract between the core and whoever drives it.
pub mod contract;

/// Who is connected, and how members find each other.
pub mod p2p;

/// Blocks and the messages in them.
pub mod blocks;

/// Certificates of seals, and what happens when two of them conflict.
pub mod finality;

/// What only a coin's network has.
pub mod coin;

/// What only a network of friends has.
pub mod friends;

/// Votes on decisions, and who was a member.
pub mod membership;

/// Fetches missing blocks from peers, and serves their requests.
pub mod fetch;

/// The voting by which a round is sealed.
pub mod consensus;

/// The slot schedule, forging, and all else that this node signs.
pub mod validator;

/// How members watch over each other's homes.
pub mod homes;

/// The node's status and health.
pub mod report;

/// The records that members write into the chain, and their proofs.
pub mod records;

/// Pruning old blocks, starting from a recent seal, and export and import.
pub mod retention;

/// The node, which passes each event to the state machines of the other modules.
pub mod node;

/// Searches in the chain.
pub mod search;

#[cfg(test)]
mod fixture;

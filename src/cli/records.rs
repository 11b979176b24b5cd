//! The commands of the group "Records". They write and read texts, make and verify proofs, and use
//! or serve the key-value store.
//!
//! May import: `global_options`.

pub(super) mod gateway;
pub(super) mod kv;
mod order;
pub(super) mod read;
pub(super) mod stamp;
pub(super) mod verify;
pub(super) mod write;

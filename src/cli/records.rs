//! The commands of the group "Records". They write and read texts, make and verify proofs, and use
//! or serve the key-value store.
//!
//! May import: nothing else of the commands.

pub(super) mod read;
pub(super) mod stamp;
mod submission;
pub(super) mod verify;
pub(super) mod write;

//! The commands of the group "Records". They write and read texts, and make and verify proofs.
//!
//! May import: `exit`, `failure`, `text`, `input`.

mod order;
pub(super) mod read;
pub(super) mod stamp;
pub(super) mod verify;
pub(super) mod write;

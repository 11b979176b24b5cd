//! The commands of the group "Chain". They show rounds, seals, blocks and messages, and change
//! nothing.
//!
//! May import: `input`.

pub(super) mod address;
pub(super) mod block;
pub(super) mod clock;
pub(super) mod follow;
pub(super) mod heights;
pub(super) mod mempool;
pub(super) mod ping;
pub(super) mod round;
pub(super) mod seal;
pub(super) mod tx;

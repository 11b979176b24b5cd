//! Blocks and the messages in them. This module owns the tree of blocks with its best chain, the
//! sealed history below the tree, the messages that wait for a block, and their gossip.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `finality`.

pub mod chain;
pub mod history;
pub mod mempool;
pub(crate) mod relay;

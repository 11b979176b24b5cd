//! How much of the past a node holds. It owns pruning, the jump to the newest seal, the older
//! blocks that are fetched afterwards, and what an export holds.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `coin`, `membership`, `blocks`, `finality`,
//! `records`.

mod audit;
pub(crate) mod backfill;
mod base;
mod calls;
pub(crate) mod eviction;
pub mod export;
pub mod extent;
pub mod import;
pub mod item;
pub(crate) mod jump;
mod old_blocks;
pub mod policy;
pub(crate) mod pruner;
pub(crate) mod serve;
mod sweep;

//! Searches in a node's chain, for its API and for the rewards. Nothing here changes the node.
//!
//! May import: `types`, `rules`, `contract`, `membership`, `records`, `node`.

pub mod past_names;
pub mod record;
pub mod record_search;
pub mod scan;

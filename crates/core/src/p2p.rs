//! Who is connected, and how members find each other. It owns the peers with their scores and bans,
//! the addresses that members have signed, and whether this node can be dialled. It knows nothing
//! of blocks.
//!
//! May import: `types`, `rules`, `contract`.

pub mod address_book;
pub mod peers;
pub(crate) mod reachability;

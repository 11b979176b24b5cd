//! State machines: (now, input) in, effects out. They do no IO and do not know each other; `node` joins them.

#[cfg(test)]
pub(crate) mod fixture;
pub mod own_records;
pub mod proofs;
pub use crate::blocks::chain;
pub use crate::blocks::history;
pub use crate::blocks::mempool;
pub use crate::consensus;
pub use crate::contract::discovery;
pub use crate::contract::event;
pub use crate::contract::ledger_news;
pub use crate::contract::limits;
pub use crate::contract::note;
pub use crate::contract::status;
pub use crate::contract::tables;
pub use crate::fetch::sync;
pub use crate::finality::certificates;
pub use crate::finality::conflicting_certificates;
pub use crate::finality::halt;
pub use crate::membership::ballot;
pub use crate::membership::join_requests;
pub use crate::membership::ledger;
pub use crate::monitor::health;
pub use crate::monitor::presence;
pub use crate::monitor::watchers;
pub use crate::p2p::address_book;
pub use crate::p2p::peers;
pub use crate::validator::timekeeper;

//! The paths of release 0.1.0.

pub use super::monitor::{health, presence, watchers};
pub use crate::blocks::{chain, history, mempool};
pub use crate::consensus;
pub use crate::contract::{discovery, event, ledger_news, limits, note, status, tables};
pub use crate::fetch::sync;
pub use crate::finality::{certificates, conflicting_certificates, halt};
pub use crate::membership::{ballot, join_requests, ledger};
pub use crate::p2p::{address_book, peers};
pub use crate::records::{own_records, proofs};
pub use crate::validator::timekeeper;

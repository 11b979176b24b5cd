//! The contract between the core and whoever drives it. It owns the inputs that go in, the outputs
//! and notes that come out, the tables of the database, and the status. It decides nothing.
//!
//! May import: `types`, `rules`.

pub mod discovery;
pub mod event;
pub(crate) mod event_context;
pub mod ledger_news;
pub mod limits;
pub mod note;
pub mod pruned;
pub mod registry_status;
pub mod snapshot;
pub(crate) mod snapshot_row;
pub mod status;
pub mod tables;

//! Backs up and restores a database, as one file or as an incremental archive
//! (`docs/protocol/13-storage.md`). The core selects and checks the content. This module encodes
//! and stores it.
//!
//! May import: `host`, `disk`, `outbound`.

mod compression;
pub(crate) mod disks;
pub(crate) mod error;
pub(crate) mod file;
pub(crate) mod loader;
pub(crate) mod object_store;
pub(crate) mod objects;
pub(crate) mod s3;
mod snapshots;
pub(crate) mod source;
mod spaces;
pub(crate) mod state;
mod stored_snapshots;
mod stream;
mod view;

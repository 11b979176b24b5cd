//! Backs up and restores a database, as one file or as an incremental archive
//! (`docs/protocol/13-storage.md`). The core selects and checks the content. This module encodes
//! and stores it.
//!
//! May import: `host`, `disk`, `outbound`.

mod compression;
pub mod disks;
pub mod error;
pub mod file;
pub mod loader;
pub mod object_store;
pub mod objects;
pub mod s3;
mod snapshots;
pub mod source;
mod spaces;
pub mod state;
mod stored_snapshots;
mod stream;
mod view;

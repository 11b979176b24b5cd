//! Carries a database elsewhere and back: as one file, or as an archive that grows (`docs/protocol/13-storage.md`). The core says what an
//! export holds, and checks it. This owns the bytes, and the places where they are kept.
//!
//! May import: `host`, `disk`.

mod compression;
pub mod disks;
pub mod error;
pub mod file;
pub mod loader;
pub mod objects;
pub mod place;
pub mod s3;
mod snapshots;
pub mod source;
mod spaces;
pub(crate) mod state;
mod stored_snapshots;
mod stream;
mod view;

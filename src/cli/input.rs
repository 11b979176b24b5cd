//! Input that only commands read: the location of an archive, a cold key, and answers from peers.
//!
//! May import: nothing else of the commands.

pub(super) mod archive_url;
pub(super) mod cold_file;
pub(super) mod peer_client;

pub use crate::compat::config;

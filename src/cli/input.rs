//! Input that only commands read: the location of an archive.
//!
//! May import: nothing else of the commands.

pub(super) mod archive_url;

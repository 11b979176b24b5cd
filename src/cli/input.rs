//! Input that only commands read: the location of an archive, and a contact.
//!
//! May import: nothing else of the commands.

pub(super) mod archive_url;
pub(super) mod contact;

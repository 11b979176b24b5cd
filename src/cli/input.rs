//! Input that only commands read: the location of an archive, a contact, and the answer to a
//! question.
//!
//! May import: nothing else of the commands.

pub(super) mod answer;
pub(super) mod archive_url;
pub(super) mod contact;

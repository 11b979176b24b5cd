//! What commands are given. It owns the configuration, the choice of a network and of a node to
//! ask, files, keys, host names and invitations.
//!
//! May import: `exit`, `failure`, `text`.

pub(super) mod api;
pub(super) mod archive_url;
pub(super) mod choice;
pub(super) mod cold_file;
pub mod config;
pub(super) mod file;
pub(super) mod home;
pub(super) mod host_name;
pub(super) mod invitation;
pub(super) mod parent;
pub(super) mod secret;
pub(super) mod toml_text;
pub(super) mod visitor;

//! Reads the configuration, network files, keys, names and invitations, and asks a running node.
//! Errors tell the user what to do.
//!
//! May import: `exit`, `failure`, `text`.

pub(crate) mod api;
pub(crate) mod cold_file;
pub mod config;
pub(crate) mod file;
pub(crate) mod home;
pub(crate) mod host_name;
pub(crate) mod invitation;
pub(crate) mod join_target;
pub(crate) mod network_file;
pub(crate) mod parent;
pub(crate) mod peer_client;
pub(crate) mod period;
mod python_node;
pub(crate) mod secret;
pub(crate) mod sign_state;
pub(crate) mod stored_toml;

//! Reads the configuration, network files, keys, names and invitations, and asks a running node.
//! Errors tell the user what to do.

pub mod api;
pub mod cold_file;
pub mod config;
pub mod file;
pub mod home;
pub mod host_name;
pub mod invitation;
pub mod join_target;
pub mod network_file;
pub mod parent;
pub mod peer_client;
pub mod period;
mod python_node;
pub mod secret;
pub mod sign_state;
pub mod stored_toml;

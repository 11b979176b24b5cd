//! Plugs the key-value store into hypernode. It owns the commands `kv` and `gateway`, the store's
//! routes and screen, and the routes and the health of all programs beside a node.

#![warn(unreachable_pub)]

pub mod app;
pub mod gateway;
pub(crate) mod health;
pub mod kv;

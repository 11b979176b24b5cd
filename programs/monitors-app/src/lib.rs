//! Plugs the monitors into hypernode. It owns their command, routes, files, screens and probes.
//! `hypernode-monitors` makes their decisions, without IO.
//!
//! `app` runs in the node. `worker` and `prober` run in `hypernode watch`, which has no key.

#![warn(unreachable_pub)]

pub mod app;
pub mod command;
pub(crate) mod down_monitors;
pub(crate) mod prober;
pub mod worker;

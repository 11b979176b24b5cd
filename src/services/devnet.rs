//! A private network of real node processes on loopback.
//!
//! `runner` creates keys, a network file and configurations (`files`) in a directory of its own
//! (`directory`), runs the first rounds ahead (`first_rounds`), starts the nodes
//! (`node_processes`), polls them (`poll`), collects their answers (`observations`) and displays
//! them (`view`). `sample_monitor` gives the nodes a service to watch.
//!
//! May import: no other service.

pub(crate) mod directory;
pub(crate) mod files;
mod first_rounds;
pub(crate) mod ledger;
mod node_processes;
pub(crate) mod observations;
mod poll;
pub(crate) mod runner;
mod sample_monitor;
mod view;

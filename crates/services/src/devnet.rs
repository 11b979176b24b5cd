//! A private network of real node processes on loopback.
//!
//! `runner` creates keys, a network file and configurations (`files`) in a directory of its own
//! (`directory`), starts the nodes (`node_processes`), polls them (`poll`), collects their answers
//! (`observations`) and displays them (`view`). On a coin's network it also mines (`ledger`), acts
//! as the owner of a new board (`newcomer`), and pays the rewards (`payer`).
//!
//! May import: no other service.

pub mod directory;
pub mod files;
pub mod ledger;
mod newcomer;
mod node_processes;
pub mod observations;
mod payer;
mod poll;
pub mod runner;
mod view;

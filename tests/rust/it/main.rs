//! Tests of the whole from outside that only compute: none starts a node that keeps real time.

#[path = "../harness/lib.rs"]
mod harness;

mod alerts_model;
mod archives;
mod boards;
mod cli;
mod completions;
mod config;
mod crash;
mod damage;
mod disk;
mod draw;
mod golden;
mod halt;
mod history;
mod input;
mod launch;
mod limits;
mod migrate;
mod networks;
mod power;
mod property;
mod refusals;
mod registry;
mod released;
mod repair;
mod rules;
mod shapes;
mod sign_state;
mod sign_state_file;
mod store;
mod tidy;
mod update;

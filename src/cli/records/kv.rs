//! `kv`: the key-value store.

use argh::{ArgsInfo, FromArgs};

use crate::cli::failure::Outcome;
use crate::cli::text::output::Output;

mod client;
mod reading;
pub(super) mod serve;
mod writing;

/// Read and write the key-value store that all members share.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "kv")]
pub struct Kv {
    #[argh(subcommand)]
    action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
enum Action {
    Get(reading::Get),
    Put(writing::Put),
    Delete(writing::Delete),
    List(reading::List),
    Watch(reading::Watch),
    Serve(serve::Serve),
}

impl Kv {
    /// Whether it answers in JSON.
    pub fn json(&self) -> bool {
        match &self.action {
            Action::Get(get) => get.json,
            Action::Put(put) => put.json,
            Action::Delete(delete) => delete.json,
            Action::List(list) => list.json,
            Action::Watch(watch) => watch.json,
            Action::Serve(_) => false,
        }
    }

    /// Does it.
    pub fn run(self, out: &mut Output) -> Outcome {
        match self.action {
            Action::Get(get) => get.run(out),
            Action::Put(put) => put.run(out),
            Action::Delete(delete) => delete.run(out),
            Action::List(list) => list.run(out),
            Action::Watch(watch) => watch.run(out),
            Action::Serve(serve) => serve.run(),
        }
    }
}

//! `mempool`: the messages that wait for a block.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::table::Table;
use hypernode_node::api_types::MempoolDocument;

/// List the messages that wait for a block.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "mempool")]
pub(crate) struct Mempool {}

impl Mempool {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        if global.json {
            return api.fetch_and_print("/v1/mempool", out);
        }
        let answer: MempoolDocument = api.fetch_json("/v1/mempool")?;
        let mut table = Table::new(&["id", "kind", ">round", "sender"]);
        for entry in answer.messages {
            let round = entry.round.to_string();
            let sender = out.member(entry.sender_name, &entry.sender);
            table.add_row(vec![out.hash(&entry.id.0), entry.kind, round, sender]);
        }
        out.table(&table)?;
        Ok(Exit::Done)
    }
}

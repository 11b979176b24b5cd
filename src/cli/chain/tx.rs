//! `tx`: one message, and the block that holds it.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::progress::Progress;
use hypernode_cli_support::text::wrap::keep_whole;
use hypernode_core::types::clock::Height;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::{FoundDocument, MessageStage, SentDocument, TraceStep};
use hypernode_units::date::format_to_millisecond;
use hypernode_units::number::parse_unsigned;
use hypernode_units::short_form::ShortForm;
use serde::{Deserialize, Serialize};

/// How many blocks the search goes back at a time.
const SEARCH_STEP_BLOCKS: u64 = 4_096;

/// Show a message by its id: what it says, and the block that holds it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "tx")]
pub(crate) struct Tx {
    /// search the blocks from this height on; all by default, the newest first
    #[argh(option, from_str_fn(parse_unsigned))]
    pub from: Option<u64>,

    /// show when this node accepted it, announced it, saw it in a block, lost it in a fork and
    /// sealed it
    #[argh(switch)]
    pub trace: bool,

    /// id of the message in hex, or its start
    #[argh(positional, from_str_fn(parse_id))]
    pub id: String,
}

#[derive(Serialize, Deserialize)]
struct Traced {
    trace: Vec<TraceStep>,
}

impl Tx {
    pub(crate) fn run(mut self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.trace && self.from.is_some() {
            return Err(CommandError::usage("--trace searches no blocks, so it takes no --from"));
        }

        let api = global.client()?;
        // If only the start of an id is given, the node's first answer has the whole one. With
        // an end of 0, the search stops after that answer.
        if self.id.parse::<Hash>().is_err() {
            self.id = self.search(&api, self.from.map(Height), Height(0))?.id.to_string();
        }
        if self.trace {
            return self.print_trace(global, &api, out);
        }

        // Without --from, the first search covers only the newest blocks. Older ones follow in
        // steps.
        let mut answer = self.search(&api, self.from.map(Height), Height(u64::MAX))?;
        let top = answer.searched.to;
        let mut progress = Progress::new();
        while answer.found.is_none() && self.from.is_none() && answer.searched.from > Height(1) {
            let end = answer.searched.from;
            progress.show(format_args!("searching: {end} blocks left"));
            // The pruned range has few blocks, so it is searched in one step.
            let step =
                if answer.searched.pruned_below.is_some() { end.0 } else { SEARCH_STEP_BLOCKS };
            answer = self.search(&api, Some(Height(end.0.saturating_sub(step))), end)?;
        }
        drop(progress);

        let Some(found) = &answer.found else {
            let id = &self.id;
            let start = answer.searched.from;
            let message =
                format!("no block from {start} to {top} holds message {id}, nor the mempool");
            let action = match (self.from, answer.searched.pruned_below) {
                (_, Some(floor)) => format!(
                    "below {floor} this node has only blocks with records; ask one with keep = \"all\""
                ),
                (Some(_), None) => "without --from all blocks are searched".to_owned(),
                (None, None) => {
                    "compare the id; `hypernode status` says whether the node has all blocks"
                        .to_owned()
                }
            };
            return Err(CommandError::new(Exit::Failed, "not_found", message).action(action));
        };

        if global.json {
            out.json("message", &answer)?;
        } else {
            print_message(found, out)?;
        }
        Ok(Exit::Done)
    }

    fn print_trace(
        &self,
        global: &GlobalOptions,
        api: &ApiClient,
        out: &mut Output,
    ) -> CommandResult {
        let traced: Traced = api.fetch_json(&format!("/v1/txs/{}", self.id))?;
        let Some(first) = traced.trace.first().map(|step| step.at) else {
            let message = format!("this node has no trace of message {}", self.id);
            return Err(CommandError::new(Exit::Failed, "not_found", message).action(
                "it traces only the newest messages since its start; try without --trace",
            ));
        };

        if global.json {
            out.json("trace", &traced)?;
            return Ok(Exit::Done);
        }

        for TraceStep { at, step, height } in traced.trace {
            let block = height.unwrap_or_default();
            let what = match step {
                MessageStage::Accepted => "accepted".to_owned(),
                MessageStage::Announced => "announced to peers".to_owned(),
                MessageStage::InBlock => format!("in block {block}"),
                MessageStage::LostInFork => format!("lost in a fork, with block {block}"),
                MessageStage::Sealed => format!("sealed, with block {block}"),
            };
            let after = at.0.saturating_sub(first.0);
            out.line(format_args!("{} {after:>+7} ms  {what}", format_to_millisecond(at)))?;
        }
        Ok(Exit::Done)
    }

    /// Searches the blocks from a height up to `end`; the newest ones if there is no height.
    fn search(
        &self,
        api: &ApiClient,
        from: Option<Height>,
        end: Height,
    ) -> Result<FoundDocument, CommandError> {
        let mut answer = self.fetch_page(api, from)?;
        let start = answer.searched.from;
        let pruned_below = answer.searched.pruned_below;
        while answer.found.is_none()
            && let Some(next) = answer.searched.next
            && next < end
        {
            answer = self.fetch_page(api, Some(next))?;
        }

        // The result stands for the whole search, which began with the first page.
        answer.searched.from = start;
        answer.searched.pruned_below = pruned_below;
        Ok(answer)
    }

    fn fetch_page(
        &self,
        api: &ApiClient,
        from: Option<Height>,
    ) -> Result<FoundDocument, CommandError> {
        let query = from.map(|from| format!("?from={from}")).unwrap_or_default();
        api.fetch_json(&format!("/v1/txs/{}{query}", self.id))
    }
}

fn parse_id(text: &str) -> Result<String, String> {
    let id = ShortForm::parse_hex(text).map(|id| id.to_string());
    id.ok_or_else(|| format!("{text:?} is no id: expected 4 to 64 hex digits"))
}

/// Prints a message's fields, one on each line.
fn print_message(sent: &SentDocument, out: &mut Output) -> Result<(), CommandError> {
    let message = &sent.message;
    let place = match sent.height {
        Some(height) => format!("block {height}"),
        None => "waits for a block".to_owned(),
    };
    let body = serde_json::to_string(&message.body).expect("messages are plain data");
    for (name, value) in [
        ("id", message.id.to_string()),
        ("where", place),
        ("kind", message.kind.clone()),
        ("round", message.round.to_string()),
        ("sender", out.member(message.sender_name, &message.sender_address)),
        ("says", keep_whole(&plain(&body))),
    ] {
        out.line(format_args!("{name:<7} {value}"))?;
    }
    Ok(())
}

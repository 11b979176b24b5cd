//! `block`, `blocks` and `headers`: the chain as a node holds it.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_cli_support::text::table::Table;
use hypernode_node::api_types::{BlockDocument, BlocksDocument, HeaderDocument, HeadersDocument};
use hypernode_units::date::format_to_second;
use hypernode_units::number::{parse_positive, parse_unsigned};
use hypernode_units::short_form::parse_number_or_hash;

/// Show a block of the best chain.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "block")]
pub(crate) struct Block {
    /// height of the block, its hash or the start of that, or latest; genesis has height 0
    #[argh(positional, from_str_fn(parse_number_or_hash))]
    pub height: String,
}

/// The most blocks in one answer of a node.
const BLOCKS_PER_REQUEST: u64 = 64;
/// The most blocks that `blocks` lists, since it holds them all in memory.
const BLOCKS_LISTED_MAX: u64 = 512;

/// List blocks of the best chain with what they hold, the newest by default.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "blocks")]
pub(crate) struct Blocks {
    /// how many, 512 at most; with --json 64
    #[argh(option, from_str_fn(parse_positive))]
    pub count: Option<u64>,

    /// height of the first
    #[argh(positional, from_str_fn(parse_unsigned))]
    pub height: Option<u64>,
}

/// List headers of the best chain, the newest by default.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "headers")]
pub(crate) struct Headers {
    /// height of the first
    #[argh(option, from_str_fn(parse_unsigned))]
    pub start: Option<u64>,

    /// how many, 512 at most
    #[argh(option, from_str_fn(parse_positive))]
    pub count: Option<u64>,
}

impl Block {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let path = format!("/v1/blocks/{}", self.height);
        if global.json {
            return api.fetch_and_print(&path, out);
        }

        let block: BlockDocument = api.fetch_json(&path)?;
        print_header(&block.header, out)?;

        out.line(format_args!("messages       {}", block.messages.len()))?;
        if !block.messages.is_empty() {
            let mut table = Table::new(&["id", "kind", ">round", "sender"]);
            for message in block.messages {
                let id = out.hash(&message.id.0);
                let round = message.round.to_string();
                let sender = out.member(message.sender_name, &message.sender_address);
                table.add_row(vec![id, message.kind, round, sender]);
            }
            out.line("")?;
            out.table(&table)?;
        }
        Ok(Exit::Done)
    }
}

impl Blocks {
    /// Prints the blocks, oldest first.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let path = with_range_query("/v1/blocks", self.height, self.count);
        if global.json {
            return api.fetch_and_print(&path, out);
        }

        let answer: BlocksDocument = match self.count {
            Some(count) if count > BLOCKS_PER_REQUEST => {
                fetch_many_blocks(&api, self.height, count)?
            }
            _ => api.fetch_json(&path)?,
        };

        let mut table = Table::new(&[">height", ">round", ">slot", "hash", ">messages", "forger"]);
        for BlockDocument { header, messages } in answer.blocks {
            table.add_row(vec![
                header.height.to_string(),
                header.round.map(|round| round.to_string()).unwrap_or_default(),
                header.slot.map(|slot| slot.to_string()).unwrap_or_default(),
                header.hash.map(|hash| hash.0.short()).unwrap_or_default(),
                messages.len().to_string(),
                forger(&header, out).unwrap_or_else(|| "genesis".to_owned()),
            ]);
        }

        out.table(&table)?;
        if let Some(next) = answer.next {
            out.line(format!("These blocks are large. For the rest: hypernode blocks {next}"))?;
        }
        Ok(Exit::Done)
    }
}

/// Appends `start` and `count` to an API path, if they are given.
fn with_range_query(path: &str, start: Option<u64>, count: Option<u64>) -> String {
    let start = start.map(|start| format!("start={start}"));
    let count = count.map(|count| format!("count={count}"));
    let query: Vec<String> = [start, count].into_iter().flatten().collect();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{}", query.join("&")) }
}

/// Fetches more blocks than one answer holds: those from `first` on, or else the newest.
fn fetch_many_blocks(
    api: &ApiClient,
    first: Option<u64>,
    count: u64,
) -> Result<BlocksDocument, CommandError> {
    if count > BLOCKS_LISTED_MAX {
        return Err(CommandError::usage(format!("--count can be {BLOCKS_LISTED_MAX} at most")));
    }

    let status = api.status()?;
    let above_tip = status.tip.point.height.0 + 1;
    let lowest = status.kept.map_or(1, |kept| kept.first_height.0);
    let mut start = first.unwrap_or(above_tip.saturating_sub(count).max(lowest));
    let end = start.saturating_add(count).min(above_tip);

    let mut blocks = Vec::new();
    while start < end {
        let path =
            with_range_query("/v1/blocks", Some(start), Some(BLOCKS_PER_REQUEST.min(end - start)));
        let page: BlocksDocument = api.fetch_json(&path)?;
        start = match page.blocks.last() {
            Some(last) => last.header.height.0.max(start).saturating_add(1),
            None => end,
        };
        blocks.extend(page.blocks);
    }
    Ok(BlocksDocument { blocks, next: None })
}

impl Headers {
    /// Prints the headers, oldest first.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let path = with_range_query("/v1/headers", self.start, self.count);
        if global.json {
            return api.fetch_and_print(&path, out);
        }
        let answer: HeadersDocument = api.fetch_json(&path)?;
        let mut table = Table::new(&[">height", "hash", ">round", ">slot", "forger"]);
        for header in answer.headers {
            table.add_row(vec![
                header.height.to_string(),
                header.hash.map(|hash| out.hash(&hash.0)).unwrap_or_default(),
                header.round.map(|round| round.to_string()).unwrap_or_default(),
                header.slot.map(|slot| slot.to_string()).unwrap_or_default(),
                forger(&header, out).unwrap_or_else(|| "genesis".to_owned()),
            ]);
        }
        out.table(&table)?;
        Ok(Exit::Done)
    }
}

/// Who forged a block. Nobody has forged genesis.
fn forger(header: &HeaderDocument, out: &Output) -> Option<String> {
    header.forger_address.as_ref().map(|address| out.member(header.forger_name, address))
}

fn print_header(header: &HeaderDocument, out: &mut Output) -> Result<(), CommandError> {
    let fields = [
        ("height", Some(header.height.to_string())),
        ("hash", header.hash.map(|hash| hash.to_string())),
        ("previous", header.previous.map(|hash| hash.to_string())),
        ("round", header.round.map(|round| round.to_string())),
        ("slot", header.slot.map(|slot| slot.to_string())),
        ("timestamp", header.timestamp.map(format_to_second)),
        ("forger", forger(header, out)),
        ("messages root", header.messages_root.map(|root| root.to_string())),
    ];
    for (name, value) in fields {
        if let Some(value) = value {
            out.line(format_args!("{name:<14} {value}"))?;
        }
    }
    Ok(())
}

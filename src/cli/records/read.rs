//! `read`: what the members have written into the chain.

use std::collections::BTreeSet;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::progress::Progress;
use hypernode_cli_support::text::wrap::keep_whole;
use hypernode_core::search::record::{RecordDocument, RecordsDocument};
use hypernode_core::types::clock::Height;
use hypernode_core::types::record::is_topic_of_rules_2;
use hypernode_core::types::text::plain;
use hypernode_node::host::clock::sleep;
use hypernode_units::date;
use hypernode_units::number::{parse_positive, parse_unsigned};

/// The time between two polls for new blocks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Show what members have written: time, who, number, topic, text. By default the newest 100
/// records, and all of the last 1000 blocks. Records of programs, such as cold keys and the calls
/// of the store, are shown only with --topic, --prefix or --json.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "read")]
pub(crate) struct Read {
    /// only what is about this
    #[argh(option)]
    pub topic: Option<String>,

    /// only topics that begin with this
    #[argh(option)]
    pub prefix: Option<String>,

    /// only what this member has written: a name, an address or a public key
    #[argh(option)]
    pub sender: Option<String>,

    /// begin with the block of this height; 1 shows everything
    #[argh(option, from_str_fn(parse_unsigned))]
    pub from: Option<u64>,

    /// only so many of the newest records
    #[argh(option, from_str_fn(parse_positive))]
    pub last: Option<u64>,

    /// go on with what is sealed from now on, until Ctrl-C. Only sealed records are shown then,
    /// since others can still change their order
    #[argh(switch)]
    pub follow: bool,
}

/// How far the chain has been read.
#[derive(Default)]
struct Cursor {
    /// The height of the next block to read.
    next: Height,
    /// How many records at the beginning are left out.
    records_to_skip: usize,
    /// Whether a record has been printed.
    has_printed: bool,
    /// The topics of programs whose records were left out.
    hidden_topics: BTreeSet<String>,
}

impl Cursor {
    fn at(next: Height) -> Cursor {
        Cursor { next, ..Cursor::default() }
    }

    /// Says which records are not shown, unless it has said so before.
    fn report_hidden_topics(&mut self, topics: Vec<String>) {
        let mut options = Vec::new();
        for topic in topics {
            if self.hidden_topics.insert(topic.clone()) {
                options.push(format!("--topic {topic}"));
            }
        }
        if !options.is_empty() {
            print_stderr(format_args!(
                "records of programs are hidden; to see them: {}",
                options.join(", ")
            ));
        }
    }
}

/// Explains why a node has no records to show.
fn explain_no_records(api: &ApiClient) -> &'static str {
    if api.status().is_ok_and(|status| status.sync.behind) {
        "this node does not have the blocks yet: see `hypernode status`"
    } else {
        "there are no records yet"
    }
}

impl Read {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        for (option, text) in [("--topic", &self.topic), ("--prefix", &self.prefix)] {
            if text.as_deref().is_some_and(|topic| !is_topic_of_rules_2(topic)) {
                return Err(CommandError::usage(format!(
                    "{option}: at most 32 letters, digits, and the characters . - _ / :"
                )));
            }
        }

        let mut cursor = match (self.from, self.last) {
            (Some(_), Some(_)) => {
                return Err(CommandError::usage("--from and --last exclude each other"));
            }
            (Some(from), None) => Cursor::at(Height(from)),
            (None, _) => self.start_cursor(global, &api)?,
        };

        // Without --from only the newest records are printed, so say if that leaves any out.
        let has_older = if self.from.is_some() {
            false
        } else if cursor.records_to_skip > 0 {
            true
        } else {
            let (older_heights, _) = self.newest_record_heights(global, &api, cursor.next, 1)?;
            !older_heights.is_empty()
        };
        if has_older && !global.json {
            print_stderr("there are older records: --from 1 shows them all");
        }

        let mut has_reported_outage = false;
        loop {
            let has_more_blocks = match self.print_page(global, &api, &mut cursor, out) {
                Ok(has_more_blocks) => has_more_blocks,
                // The node may be restarting.
                Err(failure) if self.follow && failure.exit() == Exit::Unreachable => {
                    if !has_reported_outage {
                        print_stderr(format_args!("{}; waiting for it", failure.line()));
                    }
                    has_reported_outage = true;
                    sleep(POLL_INTERVAL);
                    continue;
                }
                Err(failure) => return Err(failure),
            };
            has_reported_outage = false;

            if has_more_blocks {
                continue;
            }
            if !self.follow {
                break;
            }
            sleep(POLL_INTERVAL);
        }

        if !cursor.has_printed && self.from.is_none() && !global.json {
            print_stderr(if self.topic.is_some() {
                "no record has this topic"
            } else if self.prefix.is_some() || self.sender.is_some() {
                "there is no such record"
            } else if !cursor.hidden_topics.is_empty() {
                "there are no other records yet"
            } else {
                explain_no_records(&api)
            });
        }
        Ok(Exit::Done)
    }

    /// Where the newest records begin.
    fn start_cursor(
        &self,
        global: &GlobalOptions,
        api: &ApiClient,
    ) -> Result<Cursor, CommandError> {
        let count = self.last.map_or(RecordsDocument::DEFAULT_RECORD_COUNT, |last| {
            usize::try_from(last).unwrap_or(usize::MAX)
        });
        let (heights, tip) = self.newest_record_heights(global, api, Height(u64::MAX), count)?;
        let first = heights.iter().take(count).next_back().copied().unwrap_or(Height(1));
        Ok(match self.last {
            Some(_) => {
                let records_to_skip =
                    heights.iter().skip(count).filter(|height| **height == first).count();
                Cursor { records_to_skip, ..Cursor::at(first) }
            }
            None => Cursor::at(first.min(RecordsDocument::first_recent_height(tip))),
        })
    }

    /// Returns the heights of the records below `before`, newest first, and the height of the
    /// highest block that was searched. The search ends once it has found at least `count` records.
    fn newest_record_heights(
        &self,
        global: &GlobalOptions,
        api: &ApiClient,
        mut before: Height,
        count: usize,
    ) -> Result<(Vec<Height>, Height), CommandError> {
        let mut heights = Vec::new();
        let mut top = Height(0);
        let mut progress = Progress::new();
        loop {
            let answer = self.fetch_filtered_page(global, api, "before", before)?;
            heights.extend(answer.records.iter().rev().filter_map(|record| record.height));
            top = top.max(answer.searched.to);
            match answer.older {
                Some(older) if heights.len() < count => before = older,
                _ => return Ok((heights, top)),
            }
            progress.show(format_args!("looking for records: {before} blocks left"));
        }
    }

    /// One answer of the node, without the records of programs unless they are asked for.
    fn fetch_filtered_page(
        &self,
        global: &GlobalOptions,
        api: &ApiClient,
        direction: &str,
        height: Height,
    ) -> Result<RecordsDocument, CommandError> {
        let path = self.api_path(direction, height);
        if global.json || self.topic.is_some() || self.prefix.is_some() {
            return self.fetch(api, &path);
        }
        self.fetch(api, &format!("{path}&programs=0"))
    }

    fn api_path(&self, direction: &str, height: Height) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        let filter = [("topic", &self.topic), ("prefix", &self.prefix), ("sender", &self.sender)];
        for (name, value) in filter {
            if let Some(value) = value {
                query.append_pair(name, value);
            }
        }
        query.append_pair(direction, &height.to_string());
        format!("/v1/records?{}", query.finish())
    }

    fn fetch(&self, api: &ApiClient, path: &str) -> Result<RecordsDocument, CommandError> {
        let mut answer: Result<RecordsDocument, CommandError> = api.fetch_json(path);
        let mut progress = Progress::new();
        let mut said_why = false;
        while self.follow
            && let Err(failure) = &answer
            && failure.has_code("fetching_records")
        {
            if !said_why {
                said_why = true;
                print_stderr(format_args!("{}; waiting for them", failure.message()));
            }
            progress.show(failure.message());
            sleep(POLL_INTERVAL);
            answer = api.fetch_json(path);
        }
        answer
    }

    /// Prints some blocks' records. Returns whether there are more blocks.
    fn print_page(
        &self,
        global: &GlobalOptions,
        api: &ApiClient,
        cursor: &mut Cursor,
        out: &mut Output,
    ) -> Result<bool, CommandError> {
        let mut answer = self.fetch_filtered_page(global, api, "from", cursor.next)?;
        cursor.report_hidden_topics(answer.hidden_topics.take().unwrap_or_default());

        let skip = std::mem::take(&mut cursor.records_to_skip).min(answer.records.len());
        answer.records.drain(..skip);

        let end = if self.follow { answer.follow_from } else { answer.searched.to.next() };
        for record in answer.records.into_iter().filter(|record| record.sealed || !self.follow) {
            cursor.has_printed = true;
            if global.json {
                out.json("record", &record)?;
            } else {
                out.line(line(&record, out))?;
            }
        }
        out.flush()?;

        let has_more = answer.searched.next == Some(end);
        cursor.next = end;
        Ok(has_more)
    }
}

fn line(record: &RecordDocument, out: &Output) -> String {
    let time = record.timestamp.map(date::format_to_second).unwrap_or_default();
    let sender = out.member(record.sender_name, &record.sender_address);
    let topic = if record.topic.is_empty() { "-" } else { &record.topic };
    let text = keep_whole(&plain(&record.content));
    let state = if record.sealed { "" } else { "  (not sealed yet)" };
    format!("{time}  {sender} {}  {topic}  {text}{state}", record.number)
}

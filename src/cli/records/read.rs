//! `read`: what the members have written into the chain.

use std::path::PathBuf;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::name::title;
use hypernode_core::types::record::is_topic;
use smol::Timer;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::Api;
use crate::cli::text::date;
use crate::cli::text::number::whole;
use crate::cli::text::output::{Output, note};
use crate::shell::http::document::{RecordDocument, RecordsDocument};

/// Between two looks for new blocks.
const PAUSE: Duration = Duration::from_millis(500);

/// Show what members have written: time, who, number, topic, text. By default that of the last 1000 blocks.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "read")]
pub struct Read {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// unix socket of the node, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// only what is about this
    #[argh(option)]
    pub topic: Option<String>,

    /// begin with the block of this height; 1 shows everything
    #[argh(option, from_str_fn(whole))]
    pub from: Option<u64>,

    /// go on with what is sealed from now on, until Ctrl-C. Only sealed records are shown then, since others can still change their order
    #[argh(switch)]
    pub follow: bool,

    /// print one JSON object for each record
    #[argh(switch)]
    pub json: bool,
}

/// How far the chain has been read.
struct Place {
    /// The next height; by default the last 1000 blocks are read.
    next: Option<u64>,
    /// Whether no record was there yet.
    is_empty: bool,
}

impl Read {
    /// Prints them.
    pub fn run(self, out: &mut Output) -> Outcome {
        let api = Api::choose(self.api.as_deref(), self.config.as_deref())?;
        if !self.topic.as_deref().is_none_or(is_topic) {
            return Err(Failure::usage(
                "--topic: at most 32 letters, digits, and the characters . - _ /",
            ));
        }
        let mut place = Place { next: self.from, is_empty: true };
        let mut is_gone = false;
        loop {
            match self.look(&api, &mut place, out) {
                Ok(true) => is_gone = false,
                Ok(false) if !self.follow => {
                    if let (true, None, false) = (place.is_empty, self.from, self.json) {
                        note("nothing in the last 1000 blocks; --from 1 shows everything");
                    }
                    return Ok(Exit::Done);
                }
                Ok(false) => {
                    is_gone = false;
                    smol::block_on(Timer::after(PAUSE));
                }
                // A node that was there may be starting again.
                Err(failure) if self.follow && failure.exit() == Exit::Unreachable => {
                    if !is_gone {
                        note(format_args!("{}; waiting for it", failure.line()));
                    }
                    is_gone = true;
                    smol::block_on(Timer::after(PAUSE));
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Prints some blocks' records. Returns whether there are more blocks.
    fn look(&self, api: &Api, place: &mut Place, out: &mut Output) -> Result<bool, Failure> {
        let from = place.next.map(|height| format!("from={height}"));
        let topic = self.topic.as_ref().map(|topic| format!("topic={topic}"));
        let query: Vec<String> = [from, topic].into_iter().flatten().collect();
        let answer: RecordsDocument = api.value(&format!("/v1/records?{}", query.join("&")))?;
        let end = if self.follow { answer.follow_from } else { answer.searched.to.next() };
        for record in answer.records.into_iter().filter(|record| record.sealed || !self.follow) {
            place.is_empty = false;
            if self.json {
                out.json("record", &record)?;
            } else {
                out.line(line(&record))?;
            }
        }
        out.flush()?;
        let has_more = answer.searched.next == Some(end);
        place.next = Some(end.0);
        Ok(has_more)
    }
}

fn line(record: &RecordDocument) -> String {
    let time = record.timestamp.map(date::to_second).unwrap_or_default();
    let sender = title(record.sender_name, &record.sender_address);
    let topic = if record.topic.is_empty() { "-" } else { &record.topic };
    let text = plain(&record.content);
    let state = if record.sealed { "" } else { "  (not sealed yet)" };
    format!("{time}  {sender} {}  {topic}  {text}{state}", record.number)
}

/// Text from others must neither control a terminal nor take more than its line, nor turn the order of what is read.
fn plain(text: &str) -> String {
    let turns = |character| matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let shown = |character: char| match character.is_control() || turns(character) {
        true => character.escape_default().to_string(),
        false => character.to_string(),
    };
    text.chars().map(shown).collect()
}

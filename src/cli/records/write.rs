//! `write`: has a text written into the chain, for all members and for good.

use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::record::CONTENT_MAX;
use smol::Timer;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::{self, Api};
use crate::cli::text::number::positive;
use crate::cli::text::output::Output;
use crate::shell::http::document::{NewRecord, RecordDocument};

/// Between two looks whether the record is sealed.
const PAUSE: Duration = Duration::from_millis(500);

/// Write a text into the chain: all members have it, in one order, and nobody can change it any more.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "write")]
pub struct Write {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// unix socket of the node, instead
    #[argh(option)]
    pub api: Option<PathBuf>,

    /// what it is about, so that others can read only this: at most 32 letters, digits and . - _ /
    #[argh(option, default = "String::new()")]
    pub topic: String,

    /// number that the record is to have. If this node has written one with it, nothing more is written: so a script can repeat
    /// the command
    #[argh(option, from_str_fn(positive))]
    pub number: Option<u64>,

    /// wait until the record is sealed, which means that it stays for good
    #[argh(switch)]
    pub wait: bool,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the text, of at most 1024 bytes; without it standard input is read
    #[argh(positional)]
    pub text: Vec<String>,
}

impl Write {
    /// Writes it.
    pub fn run(self, out: &mut Output) -> Outcome {
        let api = Api::choose(self.api.as_deref(), self.config.as_deref())?;
        let content = if self.text.is_empty() { from_input()? } else { self.text.join(" ") };
        let new = NewRecord { topic: self.topic, content, number: self.number };
        let mut answer = api.post("/v1/records", &new)?;
        let mut record: RecordDocument = api::parse(&answer)?;
        record.check(&new)?;
        while self.wait && !record.sealed {
            smol::block_on(Timer::after(PAUSE));
            answer = api.text(&format!("/v1/records/{}", record.number))?;
            record = api::parse(&answer)?;
            record.check(&new)?;
        }
        if self.json {
            out.line(answer)?;
        } else if record.sealed {
            out.line(format_args!("record {} is written for good", record.number))?;
        } else {
            out.line(format_args!(
                "record {} is on its way; `hypernode read` shows it when a block has it",
                record.number
            ))?;
        }
        Ok(Exit::Done)
    }
}

impl RecordDocument {
    /// Fails if this is not what was to be written. That is so when somebody asks for a number that is taken. And a node that has lost its
    /// database may find that number in the chain with an older text; then it writes the new text under a later number.
    pub fn check(&self, wanted: &NewRecord) -> Result<(), Failure> {
        if (&self.topic, &self.content) == (&wanted.topic, &wanted.content) {
            return Ok(());
        }
        let message = format!("record {} of this node has another text", self.number);
        let action = "see `hypernode read` whether yours has a later number; without --number a new one is written";
        Err(Failure::new(Exit::Failed, "number_taken", message).action(action))
    }
}

/// The text from standard input, without the line end that `echo` adds.
fn from_input() -> Result<String, Failure> {
    let mut text = String::new();
    let limit = CONTENT_MAX as u64 + 2;
    std::io::stdin().lock().take(limit).read_to_string(&mut text).map_err(|error| {
        Failure::new(Exit::Usage, "input", "cannot read the text from standard input")
            .because(&error)
            .action("a record is text in UTF-8")
    })?;
    Ok(text.strip_suffix('\n').unwrap_or(&text).to_owned())
}

//! `write`: has a text written into the chain, for all members and for good.

use std::io::{self, IsTerminal};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::{file, secret};
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::search::record::NewRecord;
use hypernode_core::search::record_search::is_built_in_topic;
use hypernode_core::types::hex;
use hypernode_core::types::record::LONG_CONTENT_MAX;
use hypernode_units::number::parse_positive;

use super::submission::RecordSubmission;

/// The most bytes that are read from standard input. In UTF-16, a CRLF takes four bytes for one of
/// the record.
const STDIN_BYTES_MAX: u64 = 4 * LONG_CONTENT_MAX as u64 + 6;

/// Write a text into the chain: all members have it, in one order, and nobody can change it any
/// more.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "write")]
pub(crate) struct Write {
    /// what it is about, so that others can read only this: at most 32 letters, digits and . - _ /
    /// and under rules 2 :
    #[argh(option, default = "String::new()")]
    pub topic: String,

    /// number that the record is to have. If this node has written one with it, nothing more is
    /// written: so a script can repeat the command
    #[argh(option, from_str_fn(parse_positive))]
    pub number: Option<u64>,

    /// wait until the record is sealed, which means that it stays for good
    #[argh(switch)]
    pub wait: bool,

    /// the text, of at most 60 KiB, or 1024 bytes under rules 1; without it standard input is read
    #[argh(positional)]
    pub text: Vec<String>,
}

impl Write {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let content = if self.text.is_empty() { read_stdin_text()? } else { self.text.join(" ") };
        let new = NewRecord { topic: self.topic, content, number: self.number };

        // By this random key the node recognises a retry, and so writes the record only once.
        let key = hex::encode(&secret::random::<16>()?);
        let submission = RecordSubmission { api: &api, new: &new, key: &key };
        let record = if self.wait {
            let accepted = submission.submit_when_ready()?;
            submission.wait_for_seal(accepted)?
        } else {
            submission.submit()?
        };

        let number = record.number;
        if is_built_in_topic(&new.topic) && !global.json {
            let topic = &new.topic;
            print_stderr(format_args!(
                "such topics are for programs: `hypernode read` shows it only with --topic {topic}"
            ));
        }

        if global.json {
            out.json("record", &record)?;
        } else if record.sealed {
            out.line(format_args!("record {number} is written for good"))?;
        } else if let Some(why) = api.why_no_seal() {
            out.line(format_args!(
                "record {number} is accepted, and waits until rounds are sealed again: {why}"
            ))?;
        } else {
            out.line(format_args!(
                "record {number} is on its way; `hypernode read` shows it when a block has it"
            ))?;
        }
        Ok(Exit::Done)
    }
}

/// The text from standard input, with the line ends of Unix, and without the one that `echo` adds.
fn read_stdin_text() -> Result<String, CommandError> {
    if io::stdin().is_terminal() {
        print_stderr("type the text, and end it with Ctrl-D");
    }

    let bytes = file::read_stdin_bytes(STDIN_BYTES_MAX)
        .map_err(|failure| if failure.has_code("too_long") { too_long() } else { failure })?;

    let text = hypernode_http::text::decode(&bytes).map_err(|error| {
        CommandError::new(Exit::Usage, "input", "standard input cannot be read").with_cause(&error).action(
            "convert it, such as with `iconv -f windows-1252` or `zcat`; write bytes in hex or base64",
        )
    })?;

    let text = text.replace("\r\n", "\n");
    let text = text.strip_suffix(['\n', '\r']).unwrap_or(&text);
    if text.len() > LONG_CONTENT_MAX { Err(too_long()) } else { Ok(text.to_owned()) }
}

fn too_long() -> CommandError {
    let message = format!("the text has more than {LONG_CONTENT_MAX} bytes");
    CommandError::new(Exit::Failed, "too_long", message).action("write it in several records")
}

//! `kv`: the key-value store.

use std::io::{self, IsTerminal};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use ct_codecs::{Base64, Encoder};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::{CONFIG, Flag, GlobalOptions, JSON, api, json};
use hypernode_cli_support::input::file;
use hypernode_cli_support::side_command::{Pluggable, Syntax};
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::text::plain;
use hypernode_node::host::clock::sleep;
use hypernode_runner::LONG_CALL_BYTES_MAX;
use hypernode_units::number::{format_count, parse_positive, parse_unsigned};
use serde_json::{Value, json};

use client::{Client, field_bytes};
use serve::parse_space_name;

mod client;
pub(super) mod serve;

/// The time after which `kv watch` retries an unreachable node.
const WATCH_RETRY_DELAY: Duration = Duration::from_secs(1);
/// A longer value is not even sent. The store's limit is a little lower, since it counts the key.
const VALUE_BYTES_MAX: usize = LONG_CALL_BYTES_MAX;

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
    Get(Get),
    Put(Put),
    Delete(Delete),
    List(List),
    Watch(Watch),
    Serve(serve::Serve),
}

/// Print the value of a key. Into a file or a pipe it is written byte for byte.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "get")]
pub(crate) struct Get {
    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(parse_space_name))]
    space: Option<String>,

    /// as it was at this revision
    #[argh(option, from_str_fn(parse_positive))]
    revision: Option<u64>,

    /// show what this node has, without asking the others: it may be older
    #[argh(switch)]
    stale: bool,

    /// the key
    #[argh(positional)]
    key: String,
}

/// List keys with their values, in the order of the keys.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "list")]
pub(crate) struct List {
    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(parse_space_name))]
    space: Option<String>,

    /// as it was at this revision
    #[argh(option, from_str_fn(parse_positive))]
    revision: Option<u64>,

    /// show what this node has, without asking the others: it may be older
    #[argh(switch)]
    stale: bool,

    /// what the keys begin with; all otherwise
    #[argh(positional)]
    prefix: Option<String>,
}

/// Print each change of some keys, until Ctrl-C. It goes on when the node is back from a restart.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "watch")]
pub(crate) struct Watch {
    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(parse_space_name))]
    space: Option<String>,

    /// begin with the changes of this revision; with the next change otherwise
    #[argh(option, from_str_fn(parse_positive))]
    from: Option<u64>,

    /// what the keys begin with; all otherwise
    #[argh(positional)]
    prefix: Option<String>,
}

/// Give a key a value, and wait until that is final.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "put")]
pub(crate) struct Put {
    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(parse_space_name))]
    space: Option<String>,

    /// only if the key was last changed in this revision; 0 means that it is not there
    #[argh(option, from_str_fn(parse_unsigned))]
    if_revision: Option<u64>,

    /// the key, of at most 1900 bytes
    #[argh(positional)]
    key: String,

    /// the value, of at most 1.5 MiB with the key; without it standard input is taken byte for byte
    #[argh(positional)]
    value: Option<String>,
}

/// Delete a key, and wait until that is final.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "delete")]
pub(crate) struct Delete {
    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(parse_space_name))]
    space: Option<String>,

    /// delete all keys that begin with it
    #[argh(switch)]
    prefix: bool,

    /// only if the key was last changed in this revision; 0 means that it is not there
    #[argh(option, from_str_fn(parse_unsigned))]
    if_revision: Option<u64>,

    /// the key
    #[argh(positional)]
    key: String,
}

impl Pluggable for Kv {
    const SUMMARY: &'static str = "read and write the key-value store";

    fn syntax(subcommands: &[&str]) -> Syntax {
        const API: Flag =
            api("socket of the node, or http://HOST:PORT of a node or gateway, instead");
        let global_options: &[Flag] = match subcommands {
            ["get" | "list" | "put" | "delete"] => &[CONFIG, API, JSON],
            ["watch"] => const { &[CONFIG, API, json("print one JSON object for each change")] },
            ["serve"] => &[CONFIG],
            _ => &[],
        };

        let advice =
            "put -- before a key or value that begins with a dash: hypernode kv put -- cellar -5.3";
        Syntax {
            global_options,
            may_ask_devnet: matches!(subcommands, ["get" | "list" | "watch" | "put"]),
            takes_dash: false,
            dash_advice: (!subcommands.is_empty()).then_some(advice),
        }
    }

    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        match self.action {
            Action::Get(get) => get.run(global, out),
            Action::Put(put) => put.run(global, out),
            Action::Delete(delete) => delete.run(global, out),
            Action::List(list) => list.run(global, out),
            Action::Watch(watch) => watch.run(global, out),
            Action::Serve(serve) => serve.run(global),
        }
    }
}

impl Get {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let client = Client::new(global, self.space)?;
        let [revision, stale] = revision_options(self.revision, self.stale);
        let found = client.get("", &[("key", Some(self.key.clone())), revision, stale])?;
        let Some(key) = found["keys"].get(0) else {
            let message = format!("there is no key {}", plain(&self.key));
            return Err(CommandError::new(Exit::Failed, "no_key", message)
                .action("`hypernode kv list` shows the keys"));
        };
        let value = field_bytes(key, "value");
        if global.json {
            out.json("key", key)?;
        } else if out.is_terminal() {
            out.verbatim(String::from_utf8(value).unwrap_or_else(|_| format_field(key, "value")))?;
        } else {
            out.bytes(&value)?;
        }
        Ok(Exit::Done)
    }
}

impl List {
    /// Prints the keys page by page, all at the same revision.
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let client = Client::new(global, self.space)?;
        let mut read_revision = self.revision;
        let mut all = Vec::new();
        let mut from_text = None;
        let mut from_base64 = None;
        loop {
            let [revision, stale] = revision_options(read_revision, self.stale);
            let options = [
                ("prefix", self.prefix.clone()),
                ("limit", Some("300".to_owned())),
                ("from", from_text),
                ("from_base64", from_base64),
                revision,
                stale,
            ];
            let page = client.get("", &options)?;

            for key in page["keys"].as_array().into_iter().flatten() {
                if global.json {
                    all.push(key.clone());
                } else {
                    let line =
                        format!("{} = {}", format_field(key, "key"), format_field(key, "value"));
                    out.verbatim(line)?;
                }
            }

            read_revision = read_revision.or(page["revision"].as_u64());
            from_text = page["next"].as_str().map(str::to_owned);
            from_base64 = page["next_base64"].as_str().map(str::to_owned);
            if from_text.is_none() && from_base64.is_none() {
                break;
            }
        }

        if global.json {
            out.json(
                "keys",
                &json!({ "revision": read_revision, "count": all.len(), "keys": all }),
            )?;
        }
        Ok(Exit::Done)
    }
}

impl Watch {
    /// Prints changes until the command is interrupted.
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let client = Client::new(global, self.space)?;
        let mut from = self.from;
        // Only a node that has answered once is waited for.
        let mut has_answered = false;
        let mut is_waiting = false;
        loop {
            let options =
                [("prefix", self.prefix.clone()), ("from", from.map(|from| from.to_string()))];
            let answer = match client.get("/changes", &options) {
                Err(failure)
                    if has_answered
                        && matches!(failure.exit(), Exit::Unreachable | Exit::Later) =>
                {
                    if !is_waiting {
                        is_waiting = true;
                        print_stderr("the node does not answer; waiting for it");
                    }
                    sleep(WATCH_RETRY_DELAY);
                    continue;
                }
                answer => answer?,
            };

            for change in answer["changes"].as_array().into_iter().flatten() {
                let revision = &change["revision"];
                let key = format_field(change, "key");
                if global.json {
                    out.json("change", change)?;
                } else if change["deleted"] == true {
                    out.verbatim(format_args!("{revision} {key} is deleted"))?;
                } else {
                    let value = format_field(change, "value");
                    out.verbatim(format_args!("{revision} {key} = {value}"))?;
                }
            }

            out.flush()?;
            from = answer["next"].as_u64();
            has_answered = true;
            is_waiting = false;
        }
    }
}

fn revision_options(revision: Option<u64>, is_stale: bool) -> [(&'static str, Option<String>); 2] {
    [
        ("revision", revision.map(|revision| revision.to_string())),
        ("stale", is_stale.then(|| "1".to_owned())),
    ]
}

/// A key or a value on one line.
fn format_field(object: &Value, name: &str) -> String {
    match object[name].as_str() {
        Some(text) => plain(text).into_owned(),
        None => field_bytes(object, name).escape_ascii().to_string(),
    }
}

impl Put {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let client = Client::new(global, self.space)?;
        if self.value.is_none() && io::stdin().is_terminal() {
            print_stderr("type the value, and end it with Ctrl-D");
        }

        let value = match self.value {
            Some(text) => text.into_bytes(),
            None => file::read_stdin_bytes(VALUE_BYTES_MAX as u64).map_err(|failure| {
                if failure.has_code("too_long") { too_long_failure() } else { failure }
            })?,
        };
        if value.len() > VALUE_BYTES_MAX {
            return Err(too_long_failure());
        }
        let value = Base64::encode_to_string(&value).map_err(|_| too_long_failure())?;

        let done = client.for_write_of(value.len()).post(
            "/put",
            &json!({ "key": self.key, "value_base64": value, "if_revision": self.if_revision }),
        )?;
        let text = format!("written in revision {}", done["revision"]);
        out.report(global.json, "revision", &done, &text)
    }
}

fn too_long_failure() -> CommandError {
    let message = format!("the value has more than {VALUE_BYTES_MAX} bytes");
    CommandError::new(Exit::Failed, "too_long", message).action("spread it over several keys")
}

impl Delete {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let client = Client::new(global, self.space)?;
        if self.key.is_empty() {
            return Err(CommandError::usage("the key is empty")
                .action("to delete all keys, use `etcdctl del --prefix \"\"`"));
        }
        let kind = if self.prefix { "prefix" } else { "key" };
        let done =
            client.post("/delete", &json!({ kind: self.key, "if_revision": self.if_revision }))?;
        let revision = &done["revision"];
        let text = match done["deleted"].as_u64().unwrap_or(0) {
            0 => "there was no such key".to_owned(),
            keys => format!("{} deleted in revision {revision}", format_count(keys, "key")),
        };
        out.report(global.json, "revision", &done, &text)
    }
}

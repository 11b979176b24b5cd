//! `kv get`, `kv list` and `kv watch`.

use std::path::PathBuf;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::text::plain;
use serde_json::Value;

use super::client::{Client, bytes_of};
use super::serve::space_name;
use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::text::number::positive;
use crate::cli::text::output::{Output, note};

/// A watch asks a node that is away again after so long.
const PAUSE: Duration = Duration::from_secs(1);

/// Print the value of a key. Into a file or a pipe it is written byte for byte.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "get")]
pub struct Get {
    /// configuration of the node
    #[argh(option)]
    config: Option<PathBuf>,

    /// socket of the node, or http://HOST:PORT of a node or gateway, instead
    #[argh(option)]
    api: Option<PathBuf>,

    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(space_name))]
    space: Option<String>,

    /// as it was at this revision
    #[argh(option, from_str_fn(positive))]
    revision: Option<u64>,

    /// show what this node has, without asking the others: it may be older
    #[argh(switch)]
    stale: bool,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the key
    #[argh(positional)]
    key: String,
}

/// List keys with their values, in the order of the keys.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "list")]
pub struct List {
    /// configuration of the node
    #[argh(option)]
    config: Option<PathBuf>,

    /// socket of the node, or http://HOST:PORT of a node or gateway, instead
    #[argh(option)]
    api: Option<PathBuf>,

    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(space_name))]
    space: Option<String>,

    /// as it was at this revision
    #[argh(option, from_str_fn(positive))]
    revision: Option<u64>,

    /// show what this node has, without asking the others: it may be older
    #[argh(switch)]
    stale: bool,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// what the keys begin with; all otherwise
    #[argh(positional)]
    prefix: Option<String>,
}

/// Print each change of some keys, until Ctrl-C. It goes on when the node is back from a restart.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "watch")]
pub struct Watch {
    /// configuration of the node
    #[argh(option)]
    config: Option<PathBuf>,

    /// socket of the node, or http://HOST:PORT of a node or gateway, instead
    #[argh(option)]
    api: Option<PathBuf>,

    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(space_name))]
    space: Option<String>,

    /// begin with the changes of this revision; with the next change otherwise
    #[argh(option, from_str_fn(positive))]
    from: Option<u64>,

    /// print one JSON object for each change
    #[argh(switch)]
    pub json: bool,

    /// what the keys begin with; all otherwise
    #[argh(positional)]
    prefix: Option<String>,
}

impl Get {
    /// Prints it.
    pub fn run(self, out: &mut Output) -> Outcome {
        let client = Client::new(self.api.as_deref(), self.config.as_deref(), self.space)?;
        let [revision, stale] = moment(self.revision, self.stale);
        let found = client.get("", &[("key", Some(self.key.clone())), revision, stale])?;
        let Some(key) = found["keys"].get(0) else {
            let message = format!("there is no key {}", plain(&self.key));
            return Err(Failure::new(Exit::Failed, "no_key", message)
                .action("`hypernode kv list` shows the keys"));
        };
        match bytes_of(key, "value") {
            _ if self.json => out.json("key", key)?,
            value if out.is_terminal() => {
                out.line(String::from_utf8(value).unwrap_or_else(|_| shown(key, "value")))?
            }
            value => out.bytes(&value)?,
        }
        Ok(Exit::Done)
    }
}

impl List {
    /// Prints them, all of one revision.
    pub fn run(self, out: &mut Output) -> Outcome {
        let client = Client::new(self.api.as_deref(), self.config.as_deref(), self.space)?;
        let (mut at, mut all, mut from) = (self.revision, Vec::new(), [None, None]);
        loop {
            let ([revision, stale], [text, coded]) = (moment(at, self.stale), from);
            let options = [
                ("prefix", self.prefix.clone()),
                ("limit", Some("300".to_owned())),
                ("from", text),
                ("from_base64", coded),
                revision,
                stale,
            ];
            let page = client.get("", &options)?;
            for key in page["keys"].as_array().into_iter().flatten() {
                match self.json {
                    true => all.push(key.clone()),
                    false => {
                        out.line(format_args!("{} = {}", shown(key, "key"), shown(key, "value")))?
                    }
                }
            }
            at = at.or(page["revision"].as_u64());
            from = ["next", "next_base64"].map(|name| page[name].as_str().map(str::to_owned));
            if from == [None, None] {
                break;
            }
        }
        if self.json {
            out.json(
                "keys",
                &serde_json::json!({ "revision": at, "count": all.len(), "keys": all }),
            )?;
        }
        Ok(Exit::Done)
    }
}

impl Watch {
    /// Prints them until it is interrupted.
    pub fn run(self, out: &mut Output) -> Outcome {
        let client = Client::new(self.api.as_deref(), self.config.as_deref(), self.space)?;
        // Only a node that has answered once is waited for.
        let (mut from, mut is_there) = (self.from, None);
        loop {
            let answer = match client.get(
                "/changes",
                &[("prefix", self.prefix.clone()), ("from", from.map(|it| it.to_string()))],
            ) {
                Err(failure)
                    if is_there.is_some()
                        && matches!(failure.exit(), Exit::Unreachable | Exit::Later) =>
                {
                    if is_there.replace(false) == Some(true) {
                        note("the node does not answer; waiting for it");
                    }
                    smol::block_on(smol::Timer::after(PAUSE));
                    continue;
                }
                answer => answer?,
            };
            for change in answer["changes"].as_array().into_iter().flatten() {
                let (revision, key) = (&change["revision"], shown(change, "key"));
                match change["deleted"] == true {
                    _ if self.json => out.json("change", change)?,
                    true => out.line(format_args!("{revision} {key} is deleted"))?,
                    false => {
                        out.line(format_args!("{revision} {key} = {}", shown(change, "value")))?
                    }
                }
            }
            out.flush()?;
            (from, is_there) = (answer["next"].as_u64(), Some(true));
        }
    }
}

fn moment(revision: Option<u64>, is_stale: bool) -> [(&'static str, Option<String>); 2] {
    [("revision", revision.map(|it| it.to_string())), ("stale", is_stale.then(|| "1".to_owned()))]
}

/// A key or a value on one line.
fn shown(object: &Value, name: &str) -> String {
    object[name].as_str().map_or_else(
        || bytes_of(object, name).escape_ascii().to_string(),
        |text| plain(text).into_owned(),
    )
}

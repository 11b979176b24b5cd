//! `kv put` and `kv delete`.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use ct_codecs::{Base64, Encoder};
use hypernode_runner::CALL_BYTES_MAX;
use serde_json::json;

use super::client::Client;
use super::serve::space_name;
use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::file;
use crate::cli::text::number::{count, whole};
use crate::cli::text::output::{Output, note};

/// The longest value that fits a call with any key.
const VALUE_BYTES_MAX: usize = 44_000;
const _: () = assert!(VALUE_BYTES_MAX + 2_000 < CALL_BYTES_MAX);

/// Give a key a value, and wait until that is final.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "put")]
pub struct Put {
    /// configuration of the node
    #[argh(option)]
    config: Option<PathBuf>,

    /// socket of the node, or http://HOST:PORT of a node or gateway, instead
    #[argh(option)]
    api: Option<PathBuf>,

    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(space_name))]
    space: Option<String>,

    /// only if the key was last changed in this revision; 0 means that it is not there
    #[argh(option, from_str_fn(whole))]
    if_revision: Option<u64>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the key, of at most 500 bytes
    #[argh(positional)]
    key: String,

    /// the value, of at most 44000 bytes; without it standard input is taken byte for byte
    #[argh(positional)]
    value: Option<String>,
}

/// Delete a key, and wait until that is final.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "delete")]
pub struct Delete {
    /// configuration of the node
    #[argh(option)]
    config: Option<PathBuf>,

    /// socket of the node, or http://HOST:PORT of a node or gateway, instead
    #[argh(option)]
    api: Option<PathBuf>,

    /// name of the key space; default otherwise
    #[argh(option, from_str_fn(space_name))]
    space: Option<String>,

    /// delete all keys that begin with it
    #[argh(switch)]
    prefix: bool,

    /// only if the key was last changed in this revision; 0 means that it is not there
    #[argh(option, from_str_fn(whole))]
    if_revision: Option<u64>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the key
    #[argh(positional)]
    key: String,
}

impl Put {
    /// Writes it.
    pub fn run(self, out: &mut Output) -> Outcome {
        let client = Client::new(self.api.as_deref(), self.config.as_deref(), self.space)?;
        if self.value.is_none() && io::stdin().is_terminal() {
            note("type the value, and end it with Ctrl-D");
        }
        let too_long = || {
            let message = format!("the value has more than {VALUE_BYTES_MAX} bytes");
            Failure::new(Exit::Failed, "too_long", message).action("spread it over several keys")
        };
        let value = self
            .value
            .map_or_else(|| file::input_bytes(VALUE_BYTES_MAX as u64), |it| Ok(it.into_bytes()));
        let value = value.map_err(|it| if it.is("too_long") { too_long() } else { it })?;
        let value = Base64::encode_to_string(&value)
            .ok()
            .filter(|_| value.len() <= VALUE_BYTES_MAX)
            .ok_or_else(too_long)?;
        let done = client.post(
            "/put",
            &json!({ "key": self.key, "value_base64": value, "if_revision": self.if_revision }),
        )?;
        match self.json {
            true => out.json("revision", &done)?,
            false => out.line(format_args!("written in revision {}", done["revision"]))?,
        }
        Ok(Exit::Done)
    }
}

impl Delete {
    /// Deletes it.
    pub fn run(self, out: &mut Output) -> Outcome {
        let client = Client::new(self.api.as_deref(), self.config.as_deref(), self.space)?;
        if self.key.is_empty() {
            return Err(Failure::usage("the key is empty")
                .action("to delete all keys, use `etcdctl del --prefix \"\"`"));
        }
        let kind = if self.prefix { "prefix" } else { "key" };
        let done =
            client.post("/delete", &json!({ kind: self.key, "if_revision": self.if_revision }))?;
        match done["deleted"].as_u64().unwrap_or(0) {
            _ if self.json => out.json("revision", &done)?,
            0 => out.line("there was no such key")?,
            keys => out.line(format_args!(
                "{} deleted in revision {}",
                count(keys, "key"),
                done["revision"]
            ))?,
        }
        Ok(Exit::Done)
    }
}

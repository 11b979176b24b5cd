//! `network restart`: names new voters for all nodes at once, with the restart keys
//! (`docs/operate/restart.md`).
//!
//! A running node drafts the restart, the keys sign it, and a node checks it again and spreads it.
//! The keys may be with several people, so a file can carry it from one to the next. Those who only
//! sign need no node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::Network;
use serde::Serialize;

use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::{api, file, network_file, secret};
use crate::base::text::output::{Output, escape_path, print_stderr, shell_quote};
use crate::cli::global_options::GlobalOptions;
use crate::documents::{Document, RestartDocument, RestartOrder};
use crate::shell::host::clock::sleep;
use crate::units::duration::words;
use crate::units::number::format_count;

/// The file holds a network file, and up to 4,096 voters.
const FILE_BYTES_MAX: u64 = 16 << 20;
const FILE_MODE: u32 = 0o644;

/// Let a public network go on when a third of its voters are gone. More than half of the restart
/// keys sign, and all nodes follow by themselves. The members that are running become the voters.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "restart")]
pub(crate) struct Restart {
    /// the file of a restart key; may be given again. Without a key or --file, only show what would
    /// happen
    #[argh(option)]
    pub key: Vec<PathBuf>,

    /// collect the signatures in this file, when the keys are in several places
    #[argh(option)]
    pub file: Option<PathBuf>,

    /// where to write the new network file; network-seal-INDEX.toml otherwise
    #[argh(option)]
    pub out: Option<PathBuf>,

    /// restart although the old voters might still seal; every node that has such a seal halts
    #[argh(switch)]
    pub force: bool,
}

#[derive(Serialize)]
struct RestartReport {
    index: u64,
    id: Hash,
    round: Round,
    voters: usize,
    missing_signatures: usize,
    /// The new network file. Null if the restart was not sent.
    network_file: Option<PathBuf>,
}

impl Restart {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let keys = self.key.iter().map(|path| read_key(path)).collect::<Result<Vec<_>, _>>()?;
        let mut document = match &self.file {
            Some(path) if file::exists(path)? => read_document(path)?,
            Some(path) => {
                print_stderr(format_args!(
                    "there is no {} yet: asking the node for a new restart",
                    escape_path(path)
                ));
                self.draft(global)?
            }
            None => self.draft(global)?,
        };
        let network = Network::parse(&document.network).map_err(|error| damaged(&error))?;
        if !document.restart.is_intact(&network) {
            let message = "the restart was changed after it was made or signed";
            return Err(Failure::new(Exit::Damaged, "bad_restart", message)
                .action("do not sign it; get the file again from whoever made it"));
        }
        self.sign(&mut document, &keys, &network)?;
        let missing_signatures = document.restart.missing_signatures(&network);
        if let Some(path) = &self.file {
            let json = Document::new("hypernode.restart/1", &document).to_json();
            file::replace(path, &json, FILE_MODE)?;
        } else if missing_signatures > 0 && !keys.is_empty() {
            let message = format!("{missing_signatures} more of the restart keys must sign");
            return Err(Failure::new(Exit::Failed, "unsigned", message).action(
                "give --key for each, or collect the signatures with --file restart.json",
            ));
        }
        let network_file = match missing_signatures {
            0 => self.submit(global, &document)?,
            _ => None,
        };
        let (checkpoint, voters) = (document.restart.checkpoint, document.restart.voters.len());
        let (index, id, round) = (checkpoint.index, checkpoint.id(), checkpoint.round);
        let report = RestartReport { index, id, round, voters, missing_signatures, network_file };
        match global.json {
            true => out.json("network.restart", &report)?,
            false => self.print(&report, &network, out)?,
        }
        Ok(Exit::Done)
    }

    /// Asks the node for an unsigned restart. The blocks of the present round will be dropped, so
    /// if it is too late to forge others, this waits until the round can be sealed with them.
    fn draft(&self, global: &GlobalOptions) -> Result<RestartDocument, Failure> {
        let (node, order) = (global.client()?, RestartOrder { restart: None, force: self.force });
        let document: RestartDocument = api::parse(&node.post("/v1/restart", &order)?)?;
        let clock = Network::parse(&document.network).map_err(|error| damaged(&error))?.clock;
        let forging_ms = u64::from(clock.slots) * clock.slot_ms;
        let elapsed_ms = node.status()?.time.since(clock.origin) % clock.round_ms();
        let left_ms = forging_ms.saturating_sub(elapsed_ms);
        if left_ms == 0 || left_ms > 3 * clock.slot_ms || self.key.is_empty() {
            return Ok(document);
        }
        print_stderr(format_args!(
            "waiting {} for this round to end, so that it is paid",
            words(left_ms)
        ));
        sleep(Duration::from_millis(left_ms));
        api::parse(&node.post("/v1/restart", &order)?)
    }

    fn sign(
        &self,
        document: &mut RestartDocument,
        keys: &[SecretKey],
        network: &Network,
    ) -> Result<(), Failure> {
        for (key, path) in keys.iter().zip(&self.key) {
            if !network.restart_keys().contains(&key.public()) {
                let message =
                    format!("{} is no restart key of {}", escape_path(path), network.name);
                return Err(Failure::new(Exit::Failed, "not_a_restart_key", message).action(
                    "compare `hypernode key show` with the lines \"Restart key\" in the network file",
                ));
            }
            document.restart.sign(key, network);
        }
        Ok(())
    }

    /// Gives the restart to the node, and writes the new network file. Returns its path, or `None`
    /// if the last key has just signed the file on a machine without a node.
    fn submit(
        &self,
        global: &GlobalOptions,
        document: &RestartDocument,
    ) -> Result<Option<PathBuf>, Failure> {
        let listed = document.restart.to_listed();
        let default = || PathBuf::from(format!("network-seal-{}.toml", listed.checkpoint.index));
        let path = self.out.clone().unwrap_or_else(default);
        // A restart cannot be repeated, so a path that does not work must be found before it.
        let is_written =
            network_file::load_file(&path).is_ok_and(|it| it.checkpoints.contains(&listed));
        if !is_written {
            file::check_creatable(&path, "network file")?;
        }
        let order = RestartOrder { restart: Some(document.restart.clone()), force: self.force };
        let answer = global.client().and_then(|node| node.post("/v1/restart", &order));
        let is_signing_file = self.file.is_some() && !self.key.is_empty();
        let answer = match answer {
            Err(failure) if is_signing_file && failure.is_not_running() => return Ok(None),
            answer => answer?,
        };
        if is_written {
            return Ok(Some(path));
        }
        // Take the node's network, since nothing has proven the one in the file.
        let mut text = api::parse::<RestartDocument>(&answer)?.network;
        if !Network::parse(&text).is_ok_and(|it| it.checkpoints.contains(&listed)) {
            text = format!("{text}\n{}", listed.to_toml());
        }
        file::create(&path, &text, FILE_MODE, "network file").map(|()| Some(path))
    }

    fn print(
        &self,
        report: &RestartReport,
        network: &Network,
        out: &mut Output,
    ) -> Result<(), Failure> {
        let RestartReport { index, id, round, .. } = report;
        let (name, voters) = (&network.name, format_count(report.voters as u64, "voter"));
        let missing = format_count(report.missing_signatures as u64, "more signature");
        out.line(format_args!(
            "Restart of {name} at seal {index}, with {voters}. Its id is {id}."
        ))?;
        out.line(format_args!(
            "It seals all rounds up to {round} with their rewards, and drops later blocks."
        ))?;
        match (&report.network_file, &self.file) {
            (Some(path), _) => out.line(format_args!(
                "It is sent, and all nodes follow by themselves. Publish {} as the new network file: proofs, imports and nodes before version 0.4 need it.",
                escape_path(path)
            )),
            (None, Some(path)) if report.missing_signatures == 0 => out.line(format_args!(
                "It has all its signatures, but is not sent. Run `hypernode network restart --file {}` where a node runs.",
                shell_quote(path)
            )),
            (None, Some(path)) => out.line(format_args!(
                "It needs {missing}. Pass the file on for `hypernode network restart --file {} --key KEY`. Rounds that end meanwhile are not paid.",
                shell_quote(path)
            )),
            (None, None) => out.line(format_args!("Nothing is sent. It needs {missing}: give --key for each.")),
        }
    }
}

fn read_key(path: &Path) -> Result<SecretKey, Failure> {
    secret::read(path).map_err(|it| it.action("name the file of a restart key, with mode 600"))
}

fn read_document(path: &Path) -> Result<RestartDocument, Failure> {
    let text = file::read(path, FILE_BYTES_MAX, "restart")?;
    serde_json::from_slice(text.as_bytes()).map_err(|error| damaged(&error))
}

fn damaged(error: &dyn std::error::Error) -> Failure {
    Failure::new(Exit::Damaged, "bad_restart", "the file is cut off, damaged, or no restart")
        .with_cause(error)
        .action("give --file a new name, or the file that `hypernode network restart` has written")
}

//! `network restart`: names new voters for all nodes at once, with the restart keys
//! (`docs/maintainer/restart.md`).
//!
//! A running node drafts the restart, and the keys sign it. They may be with several people, so a
//! file can carry it from one to the next. A signed restart halts every node that has sealed since,
//! so a signature is written only after the keeper's own node has accepted the restart.
//!
//! If the node answers that the nodes are divided, the command makes a trust list instead.

use std::cmp::Reverse;
use std::path::PathBuf;
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::{api, file, network_file};
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr, shell_quote};
use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::types::checkpoint::Voter;
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::message::restart;
use hypernode_core::types::network::Network;
use hypernode_node::api_types::VoterDocument;
use hypernode_node::api_types::keepers::{
    RestartDocument, RestartRequest, TrustDocument, VoteChanges,
};
use hypernode_node::host::clock::sleep;
use hypernode_units::duration::words;
use hypernode_units::number::format_count;
use serde::Serialize;

use super::keeper::{self, FileKind, Keys};
use super::trust::{Purpose, Trust};

const FILE: FileKind =
    FileKind { name: "restart", schema: "hypernode.restart/1", code: "bad_restart" };
/// The most members that are printed as gaining a vote, and the most as losing one. Thousands would
/// push the restart's id off the screen.
const VOTE_CHANGES_SHOWN: usize = 20;

/// Bring the seals of a public network back, on the chain of this node. More than half of the restart
/// keys sign, and all nodes follow by themselves. The members that run and vote become the voters.
/// If earlier restarts have divided the nodes, it makes a trust list that reunites them.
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

    /// where to write the new network file; network-seal-INDEX.toml or network-list-NUMBER.toml
    /// otherwise
    #[argh(option)]
    pub out: Option<PathBuf>,

    /// go on although others have sealed on, or might; every node that has such a seal halts
    #[argh(switch)]
    pub force: bool,

    /// leave out this member, although it seems to run; may be given again
    #[argh(option)]
    pub without: Vec<String>,

    /// sign on a machine without a node, after your node has checked the file
    #[argh(switch)]
    pub unchecked: bool,

    /// keep a restart that replaced keys have signed, because no other chain can go on
    #[argh(switch)]
    pub may_halt: bool,

    /// send a trust list, although no connected member confirms the one that your node has
    #[argh(switch)]
    pub alone: bool,
}

#[derive(Serialize)]
struct RestartReport {
    index: SealIndex,
    id: Hash,
    round: Round,
    voters: usize,
    /// Whether seals would stop again if the heaviest of them failed.
    needs_heaviest_voter: bool,
    /// Null unless this run has had a node check the restart.
    votes: Option<VoteChanges>,
    /// How many seals of other members it undoes. Null if the node sees none.
    undone_seals: Option<u64>,
    missing_signatures: usize,
    /// The new network file. Null if the restart was not sent.
    network_file: Option<PathBuf>,
}

impl Restart {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        keeper::check_unchecked(self.unchecked, self.file.as_deref())?;
        let keys = Keys::read(&self.key)?;
        // Divided nodes need a trust list instead of a restart. The file may hold such a list
        // already, or the node asks for one with the error `needs_list`.
        if self.file.as_deref().is_some_and(keeper::holds_list) {
            return self.reunite(global, out);
        }

        let mut document = match FILE.read(self.file.as_deref())? {
            Some(document) => self.check(global, document)?,
            None => match self.draft(global) {
                Err(failure) if failure.has_code("needs_list") => return self.reunite(global, out),
                Err(failure) if failure.has_code("not_stalled") && !self.key.is_empty() => {
                    // No restart is needed. The given keys are checked all the same, so that a
                    // keeper can try a key in advance.
                    let trust: TrustDocument = global.client()?.fetch_json("/v1/trust")?;
                    let network = FILE.parse_network(&trust.network)?;
                    let _ = keys.among(network.restart_keys(), &network)?;
                    return Err(failure);
                }
                drafted => drafted?,
            },
        };

        // What the restart does to votes and seals stays out of the file, since each keeper must
        // learn it from a node.
        let votes = document.votes.take();
        let undone_seals = document.undone_seals.take();

        let network = FILE.parse_network(&document.network)?;
        for key in keys.among(network.restart_keys(), &network)? {
            document.restart.sign(key, &network);
        }

        let missing_signatures = document.restart.missing_signatures(&network);
        let network_file = match missing_signatures {
            0 => self.submit(global, &document)?,
            // No signature is lost: the file keeps them for the next keeper, or no key has signed.
            _ if self.file.is_some() || self.key.is_empty() => None,
            missing => return Err(keeper::unsigned(missing, "restart keys", "restart.json")),
        };
        if let Some(path) = &self.file {
            FILE.write(path, &document)?;
        }

        let checkpoint = document.restart.checkpoint;
        let report = RestartReport {
            index: checkpoint.index,
            id: checkpoint.id(),
            round: checkpoint.round,
            voters: document.restart.voters.len(),
            needs_heaviest_voter: needs_heaviest(&document.restart.voters),
            votes,
            undone_seals,
            missing_signatures,
            network_file,
        };

        if global.json {
            out.json("network.restart", &report)?;
        } else {
            self.print(&report, &network, out)?;
        }
        Ok(Exit::Done)
    }

    /// Drafts, signs or sends the list that makes the chain of the keeper's node win.
    fn reunite(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let Restart { key, file, out: network_file, force, without, unchecked, may_halt, alone } =
            self;
        if !without.is_empty() {
            let message =
                "the nodes are divided, and the trust list that reunites them names no voters";
            return Err(CommandError::usage(message).action(
                "leave --without out now. Give it again if a restart is still needed afterwards",
            ));
        }

        let list = Trust {
            key,
            file,
            out: network_file,
            unchecked,
            may_halt,
            without_rival_keys: force,
            no_readers: force,
            alone: alone || force,
            ..Trust::default()
        };
        list.run_for(Purpose::Reunite { may_undo_seals: force }, global, out)
    }

    fn request(&self, restart: Option<&restart::Restart>) -> RestartRequest {
        RestartRequest {
            restart: restart.cloned(),
            force: self.force,
            without: self.without.clone(),
        }
    }

    /// Has the keeper's node check a file, and returns the restart as that node describes it.
    fn check(
        &self,
        global: &GlobalOptions,
        given: RestartDocument,
    ) -> Result<RestartDocument, CommandError> {
        let network = FILE.parse_network(&given.network)?;
        if !given.restart.is_intact(&network) {
            return Err(FILE.changed());
        }

        let request = self.request(Some(&given.restart));
        let answer =
            keeper::ask_own_node::<RestartDocument>(global, "/v1/restart/check", &request)?;
        let Some(checked) = answer else {
            if !self.without.is_empty() {
                return Err(CommandError::usage("--without needs a node, and none runs here")
                    .action("leave it out: the voters in the file stay as they are"));
            }
            let may_go_on = self.unchecked || self.key.is_empty() || network.list_number() == 0;
            FILE.go_on_unchecked(may_go_on)?;
            return Ok(RestartDocument { votes: None, undone_seals: None, ..given });
        };

        let own_network = FILE.own_network(&checked.network, &network)?;
        if !given.restart.is_intact(&own_network) {
            let message = "this restart was signed under another trust list than the node's";
            return Err(CommandError::new(Exit::Failed, "outdated", message)
                .action("delete all copies of its file, and begin again"));
        }
        Ok(RestartDocument { restart: given.restart, ..checked })
    }

    /// Asks the node for an unsigned restart. The blocks of the present round will be dropped, so
    /// if it is too late to forge others, this waits until the round can be sealed with them.
    fn draft(&self, global: &GlobalOptions) -> Result<RestartDocument, CommandError> {
        FILE.note_new_file(self.file.as_deref());
        let node = global.client()?;
        let request = self.request(None);
        let document: RestartDocument = api::parse(&node.post("/v1/restart", &request)?)?;

        let clock = FILE.parse_network(&document.network)?.clock;
        let forging_ms = u64::from(clock.slots) * clock.slot_ms;
        let elapsed_ms = node.status()?.time.since(clock.origin) % clock.round_ms();
        let left_ms = forging_ms.saturating_sub(elapsed_ms);
        if left_ms == 0 || left_ms > 3 * clock.slot_ms || self.key.is_empty() {
            return Ok(document);
        }

        if self.file.is_none() {
            self.check_network_file(&document.restart)?;
        }
        print_stderr(format_args!(
            "waiting {} for this round to end, so that it is paid",
            words(left_ms)
        ));
        sleep(Duration::from_millis(left_ms));
        api::parse(&node.post("/v1/restart", &request)?)
    }

    /// Gives the restart to the node, and writes the new network file. Returns its path, or `None`
    /// if the last key has just signed the file on a machine without a node.
    fn submit(
        &self,
        global: &GlobalOptions,
        document: &RestartDocument,
    ) -> Result<Option<PathBuf>, CommandError> {
        let listed = document.restart.to_listed();
        let path = self.network_file(&document.restart);
        // A restart cannot be repeated, so a path that does not work must be found before it.
        let is_written = network_file::load_file(&path)
            .is_ok_and(|network| network.checkpoints.contains(&listed));
        if !is_written {
            self.check_network_file(&document.restart)?;
        }

        let request = self.request(Some(&document.restart));
        let answer = global.client().and_then(|node| node.post("/v1/restart", &request));
        let is_signing_file = self.file.is_some() && !self.key.is_empty();
        let answer = match answer {
            Err(failure) if is_signing_file && failure.is_not_running() => return Ok(None),
            answer => answer?,
        };

        if is_written {
            return Ok(Some(path));
        }
        // The new network file is made from the node's answer, since nothing has proven the network
        // that came with `document`.
        let mut text = api::parse::<RestartDocument>(&answer)?.network;
        if !Network::parse(&text).is_ok_and(|network| network.checkpoints.contains(&listed)) {
            text = format!("{text}\n{}", listed.to_toml());
        }
        keeper::write_network_file(&path, &text)?;
        Ok(Some(path))
    }

    fn network_file(&self, restart: &restart::Restart) -> PathBuf {
        self.out.clone().unwrap_or_else(|| {
            PathBuf::from(format!("network-seal-{}.toml", restart.checkpoint.index))
        })
    }

    /// Fails if the new network file could not be written.
    fn check_network_file(&self, restart: &restart::Restart) -> Result<(), CommandError> {
        match file::check_creatable(&self.network_file(restart), "network file") {
            Err(failure) if failure.has_code("exists") && self.out.is_none() => Err(failure.action(
                "nothing is sent. You may have sent a restart for this seal before, and a second \
                 one divides the nodes. If a trust list has voided it, or the file is of another \
                 network, name a new one with --out",
            )),
            checked => checked,
        }
    }

    fn print(
        &self,
        report: &RestartReport,
        network: &Network,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let RestartReport { index, id, round, .. } = report;
        let name = &network.name;
        let voters = format_count(report.voters as u64, "voter");
        let missing = format_count(report.missing_signatures as u64, "more signature");
        out.line(format_args!(
            "Restart of {name} at seal {index}, with {voters}. Its id is {id}."
        ))?;
        out.line(format_args!(
            "It seals all rounds up to {round} with their rewards, and drops later blocks."
        ))?;

        if let Some(seals) = report.undone_seals.map(|count| format_count(count, "seal")) {
            out.line(format_args!(
                "It undoes {seals} of other members. Their boards halt, and offer to fetch the chain again."
            ))?;
        }
        if let Some(VoteChanges { gained, lost }) = &report.votes {
            for (change, voters) in [("loses its vote", lost), ("gains a vote", gained)] {
                for line in list_vote_changes(change, voters) {
                    out.line(line)?;
                }
            }
        }

        if report.needs_heaviest_voter {
            out.line("Until more members vote, seals stop again if the heaviest voter fails.")?;
        }

        match (&report.network_file, &self.file) {
            (Some(path), _) => out.line(format_args!(
                "It is sent, and all nodes follow by themselves. Once another node shows new seals, publish {} as the new network file: proofs and imports need it.",
                escape_path(path)
            )),
            (None, Some(path)) if report.missing_signatures == 0 => out.line(format_args!(
                "It has all its signatures, but is not sent. Run `hypernode network restart --file {}` where a node runs.",
                shell_quote(path)
            )),
            (None, Some(path)) => out.line(format_args!(
                "It needs {missing}. Pass the file on for `hypernode network restart --file {} --key KEY`, beside the next keeper's node. Rounds that end meanwhile earn no shares.",
                shell_quote(path)
            )),
            (None, None) => out.line(format_args!("Nothing is sent. It needs {missing}: give --key for each.")),
        }
    }
}

/// A line for each of the heaviest voters, and one for all others.
fn list_vote_changes(change: &str, voters: &[VoterDocument]) -> Vec<String> {
    let mut voters = Vec::from_iter(voters);
    voters.sort_by_key(|voter| Reverse(voter.weight));
    let (shown, others) = voters.split_at(voters.len().min(VOTE_CHANGES_SHOWN));

    let mut lines = Vec::new();
    for voter in shown {
        let name = voter.name.as_ref().map_or(String::new(), |name| format!("  {name}"));
        lines.push(format!("  {change:14}  {}  weight {}{name}", voter.address, voter.weight));
    }
    if !others.is_empty() {
        let count = format_count(others.len() as u64, "more member");
        let weight: u64 = others.iter().map(|voter| u64::from(voter.weight)).sum();
        lines.push(format!("  {change:14}  {count}, with a weight of {weight}. --json lists all"));
    }
    lines
}

fn needs_heaviest(voters: &[Voter]) -> bool {
    let weights = voters.iter().map(|voter| u64::from(voter.weight));
    let all: u64 = weights.clone().sum();
    let heaviest = weights.max().unwrap_or(0);
    !exceeds_two_thirds(all - heaviest, all)
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::key::PublicKey;

    use super::*;

    #[test]
    fn thousands_of_lost_votes_fit_on_a_screen_with_the_heaviest_first() {
        let voters = Vec::from_iter((0..900).map(|number| VoterDocument {
            address: format!("member-{number}"),
            name: None,
            public_key: PublicKey([1; 32]),
            weight: if number == 700 { 3 } else { 1 },
            signed: None,
        }));
        let lines = list_vote_changes("loses its vote", &voters);
        assert_eq!(lines.len(), VOTE_CHANGES_SHOWN + 1);
        assert!(lines[0].ends_with("member-700  weight 3"), "{lines:?}");
        assert!(lines[20].contains("880 more members, with a weight of 880"), "{lines:?}");
    }
}

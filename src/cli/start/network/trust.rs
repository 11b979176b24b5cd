//! `network trust`: replaces readers, restart keys and hosts on all nodes at once
//! (`docs/maintainer/trust.md`).
//!
//! A node gives the next list without changes, the options edit it, and the keys sign it. As with a
//! restart, a file can carry it from one keeper to the next, and each one's node checks it.

mod edit;
mod new_readers;
mod notices;
mod signers;
mod text;

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::{api, file, network_file};
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::trust_list::TrustList;
use hypernode_core::types::network::{LedgerReader, Network};
use hypernode_node::api_types::keepers::{MemberElsewhere, TrustDocument};
use serde::Serialize;

use super::keeper::{self, FileKind, Keys};
use signers::Signers;
use text::Reach;

const FILE: FileKind =
    FileKind { name: "trust list", schema: "hypernode.trust/1", code: "bad_list" };

/// Show or replace the readers, restart keys and hosts of a public network. More than half of the
/// present restart keys sign, and each one that is added. All nodes follow by themselves.
#[derive(FromArgs, ArgsInfo, Debug, Default)]
#[argh(subcommand, name = "trust")]
pub(crate) struct Trust {
    /// a new reader, or a reader's new host, as PUBLIC-KEY@HOST; like the next five options, it may
    /// be given again
    #[argh(option)]
    pub add_reader: Vec<LedgerReader>,

    /// the public key of a new restart key
    #[argh(option)]
    pub add_key: Vec<String>,

    /// a host at which nodes can look for members
    #[argh(option)]
    pub add_host: Vec<String>,

    /// a reader, restart key or host that is to go, by its public key, its host or a founder's name
    #[argh(option)]
    pub remove: Vec<String>,

    /// the id of a voided restart that all nodes are to follow. `network restart` finds that itself
    #[argh(option)]
    pub restart: Vec<Hash>,

    /// the file of a restart key that signs. Without a key or --file, only show what would happen
    #[argh(option)]
    pub key: Vec<PathBuf>,

    /// collect the signatures in this file, when the keys are in several places
    #[argh(option)]
    pub file: Option<PathBuf>,

    /// where to write the new network file; network-list-NUMBER.toml otherwise
    #[argh(option)]
    pub out: Option<PathBuf>,

    /// sign on a machine without a node, after your node has checked the file
    #[argh(switch)]
    pub unchecked: bool,

    /// do without the signatures of added keys, although a mistyped one then goes unnoticed
    #[argh(switch)]
    pub without_added_keys: bool,

    /// do without the signatures of the keys of a second list with one number, although the nodes
    /// that follow that list then stay apart
    #[argh(switch)]
    pub without_rival_keys: bool,

    /// do not check who answers at the host of a new reader
    #[argh(switch)]
    pub no_visit: bool,

    /// remove the last reader, although nodes without a ledger then let nobody join or leave
    #[argh(switch)]
    pub no_readers: bool,

    /// go on although no connected member confirms the list that your node has
    #[argh(switch)]
    pub alone: bool,

    /// all five options above
    #[argh(switch)]
    pub force: bool,

    /// name a restart that your node refuses; every node that has sealed without it halts
    #[argh(switch)]
    pub may_halt: bool,
}

/// Why a list is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// `network trust`: to change readers, keys or hosts.
    Change,
    /// `network restart`: to make the chain of the keeper's node win.
    Reunite { may_undo_seals: bool },
}

#[derive(Serialize)]
struct TrustReport {
    /// The number of the list that was in force before this run, or 0 if there was none.
    in_force: u32,
    /// The new list. Without options it has what is in force.
    list: TrustList,
    id: Hash,
    /// How many more signatures it needs at least.
    missing_signatures: usize,
    /// The keys whose signatures would help.
    may_sign: Vec<PublicKey>,
    warnings: Vec<String>,
    /// The members that show another last seal than the keeper's node.
    elsewhere: Vec<MemberElsewhere>,
    /// The new network file. Null if the list was not sent.
    network_file: Option<PathBuf>,
    /// The file from which the list can be sent again. Null if the list was not sent.
    list_file: Option<PathBuf>,
}

impl Trust {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        self.run_for(Purpose::Change, global, out)
    }

    pub(super) fn run_for(
        &self,
        purpose: Purpose,
        global: &GlobalOptions,
        out: &mut Output,
    ) -> CommandResult {
        self.check_options(purpose)?;
        let keys = Keys::read(&self.key)?;
        let given = self.read_or_draft(purpose, global)?;
        let (mut document, is_checked_by_node) = self.check(purpose, global, given)?;

        let network = FILE.parse_network(&document.network)?;
        let signers = Signers::of(&document, &network, self);
        // If the network has this list's number already, nothing is left to sign or to save.
        let is_in_force = network.list_number() == document.next.list.number;
        if !is_in_force {
            self.check_readers_stay(purpose, &document.next.list, &network)?;
            for key in keys.among(&signers.all(), &network)? {
                document.next.sign(key, &network);
            }
        }

        let mut report = TrustReport::new(&document, &network, &signers)?;
        // The members that show another last seal stay out of the file, since each keeper must
        // learn of them from a node.
        report.elsewhere = std::mem::take(&mut document.elsewhere);
        report.warnings.extend(self.list_risks(purpose, &document));
        if is_checked_by_node {
            report.warnings.extend(self.check_new_readers(&report.list, &network, global)?);
            report.warnings.extend(notices::list_changes(&report.list, &network, global));
        }

        match report.missing_signatures {
            0 if is_checked_by_node => {
                let network_file = self.submit(purpose, global, &document)?;
                report.list_file = Some(self.keep_list(&document, &network_file)?);
                report.network_file = Some(network_file);
            }
            // No signature is lost: the file keeps them for the next keeper, or no key has signed.
            _ if self.file.is_some() || self.key.is_empty() => {}
            missing => {
                return Err(keeper::unsigned(
                    missing,
                    "present and added restart keys",
                    "list.json",
                ));
            }
        }
        if !is_in_force && let Some(path) = &self.file {
            FILE.write(path, &document)?;
        }

        if global.json {
            out.json("network.trust", &report)?;
        } else if self.only_shows(purpose) {
            text::print_in_force(&report, &network, out)?;
        } else {
            let reach = Reach::of(&document);
            text::print_new_list(&report, &network, purpose, reach, self.file.as_deref(), out)?;
        }
        Ok(Exit::Done)
    }

    /// Whether the command only shows the list that is in force.
    fn only_shows(&self, purpose: Purpose) -> bool {
        purpose == Purpose::Change
            && !self.has_changes()
            && self.file.is_none()
            && self.key.is_empty()
    }

    /// Refuses the options that would have no effect.
    fn check_options(&self, purpose: Purpose) -> Result<(), CommandError> {
        keeper::check_unchecked(self.unchecked, self.file.as_deref())?;
        if !self.only_shows(purpose) {
            return Ok(());
        }

        let options = [
            ("--out", self.out.is_some()),
            ("--without-added-keys", self.without_added_keys),
            ("--without-rival-keys", self.without_rival_keys),
            ("--no-visit", self.no_visit),
            ("--no-readers", self.no_readers),
            ("--alone", self.alone),
            ("--force", self.force),
            ("--may-halt", self.may_halt),
        ];
        match options.iter().find(|(_, is_given)| *is_given) {
            Some((option, _)) => Err(CommandError::usage(format!("{option} is for a new list"))
                .action("give a change, --key or --file, or leave it out")),
            None => Ok(()),
        }
    }

    fn may_leave_rival(&self) -> bool {
        self.without_rival_keys || self.force
    }

    /// What a list does besides its changes, and what nobody has checked.
    fn list_risks(&self, purpose: Purpose, document: &TrustDocument) -> Vec<String> {
        let mut risks = Vec::new();
        if purpose == Purpose::Change {
            risks.extend(document.voided.iter().map(|id| {
                format!("this node follows restart {id}, but the list in force has voided it: see `hypernode status`")
            }));
            if document.divided {
                let text = "the nodes are divided, and a list from this node also makes its chain win. To choose the chain, run `hypernode network restart` first";
                risks.push(text.to_owned());
            }
        }
        if self.may_halt {
            let text = "with --may-halt, nobody checks the restarts that this list adds: each node that has sealed without one halts";
            risks.push(text.to_owned());
        }
        risks
    }

    /// The route with the risks that the keeper has accepted.
    fn route(&self, purpose: Purpose, path: &str) -> String {
        let options = [
            ("may_halt=1", self.may_halt),
            ("reunite=1", purpose != Purpose::Change),
            ("force=1", purpose == Purpose::Reunite { may_undo_seals: true }),
            ("alone=1", self.alone || self.force),
            ("without_rival=1", self.may_leave_rival()),
        ];
        let query =
            Vec::from_iter(options.iter().filter(|(_, is_set)| *is_set).map(|(option, _)| *option));
        if query.is_empty() { path.to_owned() } else { format!("{path}?{}", query.join("&")) }
    }

    /// Returns the warnings about the readers that a list adds.
    fn check_new_readers(
        &self,
        list: &TrustList,
        network: &Network,
        global: &GlobalOptions,
    ) -> Result<Vec<String>, CommandError> {
        let mut warnings = new_readers::list_unregistered(list, network, &global.client()?);
        if !self.force && !self.no_visit {
            warnings.extend(new_readers::visit(list, network)?);
        }
        Ok(warnings)
    }

    fn check_readers_stay(
        &self,
        purpose: Purpose,
        list: &TrustList,
        network: &Network,
    ) -> Result<(), CommandError> {
        let removes_last_reader = list.readers.is_empty() && !network.readers().is_empty();
        if !removes_last_reader || self.no_readers || self.force {
            return Ok(());
        }
        let message = "this list removes the last reader, so boards could let nobody join or leave";
        let action = match purpose {
            Purpose::Change => {
                "name a new one with --add-reader. If all voters have a ledger, add --no-readers"
            }
            Purpose::Reunite { .. } => {
                "the two lists have removed all readers between them. Add --force, and then name \
                 new ones with `hypernode network trust`"
            }
        };
        Err(CommandError::new(Exit::Failed, "no_readers", message).action(action))
    }

    fn read_or_draft(
        &self,
        purpose: Purpose,
        global: &GlobalOptions,
    ) -> Result<TrustDocument, CommandError> {
        let Some(given) = FILE.read::<TrustDocument>(self.file.as_deref())? else {
            if purpose == Purpose::Change {
                FILE.note_new_file(self.file.as_deref());
            }
            // A keeper who mistypes the file's name would otherwise sign a new list without changes.
            let changes_nothing = purpose == Purpose::Change && !self.has_changes();
            if changes_nothing && self.file.is_some() && !self.key.is_empty() {
                return Err(CommandError::usage("no change is given for that list").action(
                    "check the file's name. To void a restart with a list that changes nothing, first \
                     make the file by running this without --key",
                ));
            }

            let mut draft: TrustDocument = global.client()?.fetch_json("/v1/trust")?;
            let network = FILE.parse_network(&draft.network)?;
            if !self.only_shows(purpose) {
                draft.rival_changes.apply_to(&mut draft.next.list, self.may_leave_rival());
            }
            self.edit(&mut draft.next.list, &network)?;
            return Ok(draft);
        };

        // The next keeper may repeat the first one's whole command. So changes are allowed beside a
        // file, if they give the list that it holds.
        let network = FILE.parse_network(&given.network)?;
        let mut wanted = TrustList::after(&network);
        wanted.restarts.clone_from(&given.next.list.restarts);
        given.rival_changes.apply_to(&mut wanted, self.may_leave_rival());
        self.edit(&mut wanted, &network)?;
        if self.has_changes() && wanted != given.next.list {
            return Err(CommandError::usage("the file holds a list with other changes")
                .action("sign it with only --file and --key, or give --file a new name"));
        }
        Ok(given)
    }

    /// Has the keeper's node check a list. Returns the list with that node's view of the network,
    /// and whether a node has answered. Without a node, the document comes back unchanged.
    fn check(
        &self,
        purpose: Purpose,
        global: &GlobalOptions,
        given: TrustDocument,
    ) -> Result<(TrustDocument, bool), CommandError> {
        let network = FILE.parse_network(&given.network)?;
        if !given.next.is_intact(&network) {
            return Err(FILE.changed());
        }
        if self.only_shows(purpose) {
            return Ok((given, true));
        }

        let route = self.route(purpose, "/v1/trust/check");
        let answer = keeper::ask_own_node::<TrustDocument>(global, &route, &given.next)?;
        let Some(own) = answer else {
            FILE.go_on_unchecked(self.unchecked || self.key.is_empty())?;
            return Ok((given, false));
        };

        FILE.own_network(&own.network, &network)?;
        let TrustDocument { network, elsewhere, divided, alone, .. } = own;
        let rival = own.rival.or(given.rival);
        Ok((TrustDocument { network, rival, divided, alone, elsewhere, ..given }, true))
    }

    /// Gives the list to the node, writes the new network file, and returns its path.
    fn submit(
        &self,
        purpose: Purpose,
        global: &GlobalOptions,
        document: &TrustDocument,
    ) -> Result<PathBuf, CommandError> {
        let signed = &document.next;
        let path = self
            .out
            .clone()
            .unwrap_or_else(|| PathBuf::from(format!("network-list-{}.toml", signed.list.number)));
        let is_written =
            network_file::load_file(&path).is_ok_and(|network| signed.is_in_force_on(&network));
        if !is_written {
            file::check_creatable(&path, "network file")?;
        }
        let text = global.client()?.post(&self.route(purpose, "/v1/trust"), signed)?;
        let answer: TrustDocument = api::parse(&text)?;
        if !is_written {
            keeper::write_network_file(&path, &answer.network)?;
        }
        Ok(path)
    }

    /// Saves a sent list beside its network file, unless `--file` keeps it. Its node may fail before
    /// it has passed the list on, and replaced keys could not sign it again once they are destroyed.
    fn keep_list(
        &self,
        document: &TrustDocument,
        network_file: &Path,
    ) -> Result<PathBuf, CommandError> {
        if let Some(path) = &self.file {
            return Ok(path.clone());
        }
        let list = &document.next.list;
        let name = format!("trust-list-{}-{}.json", list.number, list.id().short());
        let path = network_file.with_file_name(name);
        FILE.write(&path, document).map_err(|failure| failure.after("the list is sent"))?;
        Ok(path)
    }
}

impl TrustReport {
    fn new(
        document: &TrustDocument,
        network: &Network,
        signers: &Signers,
    ) -> Result<TrustReport, CommandError> {
        let signed = &document.next;
        let after = signed.apply_to(network).map_err(|error| FILE.changed().with_cause(&error))?;
        Ok(TrustReport {
            in_force: network.list_number(),
            list: signed.list.clone(),
            id: signed.list.id(),
            missing_signatures: signers.missing(signed),
            may_sign: signers.wanted(signed),
            warnings: text::warnings(&after, document.rival.as_ref()),
            elsewhere: Vec::new(),
            network_file: None,
            list_file: None,
        })
    }
}

//! `network check`: says what is wrong with a network file, and whether its network may be launched.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::network_file;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::{Network, Source};
use hypernode_node::host::clock::SystemClock;
use serde::Serialize;

use super::launch_check::{self, Risk, launch_time, stops_launch};
use super::ledger_check;
use super::review::{self, Finding};

/// Check a network file: errors, and what is allowed but hardly meant, each with its line. Before
/// the first round, exit with 1 if it has older rules, or unless a coin's founders are registered.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
pub(crate) struct Check {
    /// the coin's PoW ledger, to check the founders' registrations and the time between blocks;
    /// before the first round, otherwise the node's
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// exit with 1 if there is a warning
    #[argh(switch)]
    pub strict: bool,

    /// the network file; otherwise the node's
    #[argh(positional)]
    pub file: Option<PathBuf>,
}

#[derive(Serialize)]
pub(super) struct Verdict {
    file: PathBuf,
    valid: bool,
    /// Nodes whose files have the same id are on one network; null while the file is not valid.
    id: Option<String>,
    /// Before the first round, a valid file has here what must be fixed for the launch.
    errors: Vec<Finding>,
    warnings: Vec<Finding>,
    /// What whoever launches the network must know, such as whom it trusts.
    notes: Vec<String>,
    /// `None` while the file is not valid.
    #[serde(skip)]
    network: Option<Network>,
}

impl Check {
    pub(super) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let verdict = self.judge(global)?;
        if global.json {
            out.json("network.check", &verdict)?;
        } else {
            verdict.print(out)?;
        }

        Ok(if !verdict.valid {
            Exit::Configuration
        } else if !verdict.passes() || (self.strict && !verdict.warnings.is_empty()) {
            Exit::Failed
        } else {
            Exit::Done
        })
    }

    pub(super) fn judge(&self, global: &GlobalOptions) -> Result<Verdict, CommandError> {
        let file = match &self.file {
            Some(file) => file.clone(),
            None => global.network_file()?,
        };
        let text = network_file::read(&file)?;
        let (errors, mut warnings) = review::find_errors_and_warnings(&text);
        let network = Network::parse(&text).ok();
        let now = SystemClock::start().now().wall;
        let is_before_launch = network.as_ref().is_some_and(|network| now < launch_time(network));

        let mut notes = Vec::new();
        if let Some(network) = &network {
            let mut ledger = self.ledger.clone();
            if ledger.is_none() && is_before_launch {
                ledger = find_own_ledger(global, network);
            }
            let (mut risks, ledger_notes) = check_ledger(network, &file, ledger.as_deref(), now)?;
            if is_before_launch {
                risks.extend(launch_check::check_new_members_rules(network));
            }

            let lines = review::KeyLines::new(&text);
            warnings.extend(risks.into_iter().map(|risk| Finding::from_risk(&lines, risk)));
            notes = [launch_check::notes(network), ledger_notes].concat();
        }

        let (launch_errors, warnings): (Vec<_>, Vec<_>) = warnings
            .into_iter()
            .partition(|warning| is_before_launch && warning.code.is_some_and(stops_launch));
        Ok(Verdict {
            file,
            valid: errors.is_empty(),
            id: network.as_ref().map(|network| network.id().to_string()),
            errors: errors.into_iter().chain(launch_errors).collect(),
            warnings,
            notes,
            network,
        })
    }
}

impl Verdict {
    pub(super) fn passes(&self) -> bool {
        self.errors.is_empty()
    }

    /// A server may be set up at any time after the launch, but never without its ledger.
    pub(super) fn apply_to_server(&mut self) {
        self.warnings.retain(|warning| warning.code != Some("origin_passed"));
        let fatal = self.warnings.extract_if(.., |warning| {
            matches!(warning.code, Some("ledger_unreadable" | "ledger_empty"))
        });
        self.errors.extend(fatal);
    }

    pub(super) fn print(&self, out: &mut Output) -> Result<(), CommandError> {
        let Verdict { file, errors, warnings, notes, network, .. } = self;
        let name = file.display();
        let style = out.style();
        for error in errors {
            error.print(file, style.bad("error"), out)?;
        }
        for warning in warnings {
            warning.print(file, style.warn("warning"), out)?;
        }
        for note in notes {
            out.line(format_args!("{name}: note: {note}"))?;
        }

        let Some(network) = network else { return Ok(()) };
        let state = if errors.is_empty() { "valid" } else { "not ready for the launch" };
        let founders = network.founders.len();
        let id = network.id();
        out.line(format_args!(
            "{name}: {state}: network {}, id {id}, founders: {founders}",
            network.name
        ))
    }
}

/// The ledger that the node on this machine reads, if that node is of this network.
fn find_own_ledger(global: &GlobalOptions, network: &Network) -> Option<PathBuf> {
    let layers = Layers::read(global.config()).ok()?;
    let is_same = layers.network().is_ok_and(|own| own.id() == network.id());
    if is_same && network.source == Source::Ledger { layers.ledger() } else { None }
}

/// The risks and the notes that the ledger shows.
fn check_ledger(
    network: &Network,
    file: &Path,
    ledger: Option<&Path>,
    now: Timestamp,
) -> Result<(Vec<Risk>, Vec<String>), CommandError> {
    match ledger {
        Some(_) if network.source != Source::Ledger => {
            Err(CommandError::usage("this network has no PoW ledger").action("leave out --ledger"))
        }
        Some(path) => Ok(ledger_check::find_risks_and_notes(network, file, path, now)),
        None if launch_check::applies_to(network) => {
            let message = "not checked: unless the founders are registered there, the first four who register take over";
            let risk = Risk::new("ledger_unchecked", "ledger", message, "add --ledger FILE");
            Ok((vec![risk], Vec::new()))
        }
        None => Ok(Default::default()),
    }
}

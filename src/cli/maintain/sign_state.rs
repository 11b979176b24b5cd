//! `sign-state show|export|import|wait|confirm`: manages the record of what a key has signed
//! (`docs/operate/sign-state.md`).
//!
//! Every change takes the sign state's lock, so it fails while the node runs. Only `confirm` asks
//! the running node.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::sign_state::{mark_waiting, sign_state_failure};
use hypernode_cli_support::input::{file, secret};
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::report::signing::advice;
use hypernode_core::types::clock::{DAY_MS, SealIndex};
use hypernode_core::types::network::Network;
use hypernode_core::types::sign::{self, ProtectionState, SignRecord, UnprovenReason, VoteRecord};
use hypernode_node::disk::file_permissions;
use hypernode_node::disk::sign_state_file::{SignStateError, SignStateFile, SignStateSummary};
use hypernode_node::host::clock::SystemClock;

use confirm::Confirm;
use document::Document;

mod confirm;
pub mod document;

pub use hypernode_cli_support::input::sign_state::begin;

/// The most bytes that `import` reads. Real exports are far smaller.
const IMPORT_BYTES_MAX: u64 = 64 * 1024;
/// The highest view that an imported vote may have. No real seal comes near it, and half of all
/// views remain usable.
const IMPORTED_VIEW_MAX: u32 = u32::MAX / 2;

/// Show, move or repair the sign state: what keeps this key from signing twice.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "sign-state")]
pub struct SignState {
    #[argh(subcommand)]
    pub action: Action,
}

/// The subcommands of `sign-state`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub enum Action {
    Show(Show),
    Export(Export),
    Import(Import),
    Wait(Wait),
    Confirm(Confirm),
}

/// Print what was signed last, and whether that is known to be all. The node may run.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "show")]
pub struct Show {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

/// Write the sign state of a stopped node to standard output, as JSON for `import`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "export")]
pub struct Export {
    /// sign nothing from here any more: the key goes on elsewhere
    #[argh(switch)]
    pub retire: bool,

    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,
}

/// Take an export into the sign state of a stopped node, whichever of the two signed later. You say
/// with it that nothing was signed after the export, and that no other node has this key.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "import")]
pub struct Import {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,

    /// the export; standard input when it is not given
    #[argh(positional)]
    pub file: Option<PathBuf>,
}

/// Let a stopped node, when it runs again, listen for signatures of its key before it signs. That
/// takes two full rounds, or up to half an hour on an idle network. You say with it that no other
/// node has this key.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "wait")]
pub struct Wait {
    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

impl SignState {
    /// Whether `--json` was given, so that errors are printed as JSON too.
    pub fn json(&self) -> bool {
        match &self.action {
            Action::Show(Show { json, .. })
            | Action::Import(Import { json, .. })
            | Action::Wait(Wait { json, .. })
            | Action::Confirm(Confirm { json, .. }) => *json,
            // The output of `export` is redirected to a file, so errors must go to standard error.
            Action::Export(_) => false,
        }
    }

    /// Runs the chosen subcommand.
    pub fn run(self, out: &mut Output) -> CommandResult {
        match self.action {
            Action::Show(Show { config, json }) => {
                let config = Layers::read(config.as_deref())?.settings()?;
                let summary = SignStateFile::look(&config.sign_dir).map_err(sign_state_failure)?;
                show(out, json, &summary, &config.network)
            }
            Action::Export(Export { retire, config }) => export(out, retire, config.as_deref()),
            Action::Import(Import { config, json, file }) => {
                import(out, json, config.as_deref(), file.as_deref())
            }
            Action::Wait(Wait { config, json }) => wait(out, json, config.as_deref()),
            Action::Confirm(confirm) => confirm.run(out),
        }
    }
}

fn export(out: &mut Output, retire: bool, config: Option<&Path>) -> CommandResult {
    let config = Layers::read(config)?.settings()?;
    let key = secret::read(&config.key)?.public();
    let opened = SignStateFile::open_existing(&config.sign_dir, config.network.id(), key);
    let mut guard = opened.map_err(export_failure)?;

    let state = guard.state();
    if let ProtectionState::Unproven(reason) = state.protection {
        // An unproven state must not be exported: after the import it would look complete. One
        // that was retired is complete, so retiring may be repeated.
        let is_retired_again = retire && reason == UnprovenReason::Retired;
        if !is_retired_again {
            return Err(CommandError::new(Exit::Failed, "unproven", reason.to_string())
                .action(advice(reason)));
        }
    }

    let document = Document::new(&config.network, key, &state);
    if retire {
        // A state that is marked `Retired` can be exported again, and then counts as complete. One
        // that was still listening is not complete, so it is marked `Missing`.
        let protection = ProtectionState::Unproven(match state.protection {
            ProtectionState::New | ProtectionState::Waiting => UnprovenReason::Missing,
            _ => UnprovenReason::Retired,
        });
        let retired = SignRecord::Correction(sign::SignState { protection, ..state });
        guard.record(retired).map_err(export_failure)?;
        print_stderr(
            "this node signs nothing any more, until `hypernode sign-state import` or `wait`",
        );
    }

    out.line(document.to_json())?;
    Ok(Exit::Done)
}

fn import(
    out: &mut Output,
    json: bool,
    config: Option<&Path>,
    file: Option<&Path>,
) -> CommandResult {
    let config = Layers::read(config)?.settings()?;
    let text = match file {
        Some(path) => file::read(path, IMPORT_BYTES_MAX, "export")?,
        None => file::read_stdin(IMPORT_BYTES_MAX)?,
    };

    let key = secret::read(&config.key)?.public();
    let imported = Document::parse(&text)
        .and_then(|document| document.state(&config.network, key))
        .map_err(|why| {
            bad_export(&why)
                .action("nothing was changed; export again where this key was used last")
        })?;
    refuse_future_signatures(&imported, &config.network)?;

    let mut guard = SignStateFile::open(&config.sign_dir, config.network.id(), key)
        .map_err(sign_state_failure)?;
    let merged = guard.state().try_merged(&imported).map_err(|error| {
        CommandError::new(Exit::Damaged, "signed_twice", "the two cannot be of one node")
            .with_cause(&*error)
            .action("this key has signed twice: keep all its nodes down and find out which")
    })?;

    // If neither state is known to be complete, the node must listen before it signs.
    let is_either_proven = guard.state().protection == ProtectionState::Proven
        || imported.protection == ProtectionState::Proven;
    let state = if is_either_proven {
        sign::SignState { protection: ProtectionState::Proven, ..merged }
    } else {
        merged.waiting()
    };
    guard.record(SignRecord::Correction(state)).map_err(sign_state_failure)?;

    let summary =
        SignStateSummary { network_id: config.network.id(), public_key: key, state: guard.state() };
    show(out, json, &summary, &config.network)
}

/// An import never takes anything back, and a key never signs before its last signature. So a
/// made-up signature far ahead would silence the key for good.
fn refuse_future_signatures(
    state: &sign::SignState,
    network: &Network,
) -> Result<(), CommandError> {
    let now = SystemClock::start().now().wall;
    // The network file does not say which rules hold. At the quickest pace of rules 2, each
    // millisecond has a block and its seal. Each round adds a round seal, and one more round is
    // allowed because clocks differ.
    let rounds = network.clock.at(now).map_or(0, |(round, _)| round.0 + 1) + 1;
    let seals_max = rounds.saturating_mul(network.clock.round_ms() + 1);

    // A key whose clock was ahead has signed far slots, too. But its sign state knows that the
    // slots before them are free.
    let is_taken = |ahead_ms| {
        network
            .clock
            .at(now.plus(ahead_ms))
            .is_some_and(|(round, slot)| !state.is_free(round, slot))
    };

    let why = match state.vote {
        Some(VoteRecord { index, .. }) if index > SealIndex(seals_max) => format!(
            "it has a vote on seal {index}, and by this machine's clock the network is too young for so many seals"
        ),
        Some(VoteRecord { view, .. }) if view > IMPORTED_VIEW_MAX => {
            format!("it has a vote in view {view}, and no seal takes so many views")
        }
        _ if is_taken(network.clock.round_ms()) && is_taken(DAY_MS) => {
            "by this machine's clock the key could sign no block for more than a day".to_owned()
        }
        _ => return Ok(()),
    };

    Err(bad_export(&why).action(
        "nothing was changed; if the clock is behind, set it; otherwise export again, or use `hypernode sign-state wait`",
    ))
}

fn bad_export(why: &str) -> CommandError {
    CommandError::new(Exit::Damaged, "bad_export", format!("this is not to be imported: {why}"))
}

fn wait(out: &mut Output, json: bool, config: Option<&Path>) -> CommandResult {
    let config = Layers::read(config)?.settings()?;
    let key = secret::read(&config.key)?.public();
    let guard = mark_waiting(&config, key)?;
    let summary =
        SignStateSummary { network_id: config.network.id(), public_key: key, state: guard.state() };
    show(out, json, &summary, &config.network)
}

fn show(
    out: &mut Output,
    json: bool,
    summary: &SignStateSummary,
    network: &Network,
) -> CommandResult {
    let SignStateSummary { network_id, public_key, state } = summary;
    if json {
        let document = Document::new(network, *public_key, state).with_id(*network_id);
        out.line(document.to_json())?;
        return Ok(Exit::Done);
    }

    let name = if *network_id == network.id() { &network.name } else { "another network" };
    out.line(format_args!("key       {public_key}"))?;
    out.line(format_args!("network   {name} ({network_id})"))?;
    match &state.block {
        None => out.line("block     none")?,
        Some(sign::BlockRecord { round, slot, hash }) => {
            out.line(format_args!("block     round {round} slot {slot}, {hash}"))?;
        }
    }
    match &state.vote {
        None => out.line("vote      none")?,
        Some(vote) => {
            let value = vote.value.map_or("nothing".to_owned(), |value| value.to_string());
            out.line(format_args!("vote      {}, for {value}", SignRecord::Vote(*vote)))?;
        }
    }
    let protection = state.protection;
    out.line(format_args!("state     {}: {protection}", document::word(protection)))?;
    if let ProtectionState::Unproven(reason) = protection {
        out.line(
            "          nothing is signed. If the node runs, do what `hypernode status` says.",
        )?;
        out.line(format_args!("          Otherwise {}", advice(reason)))?;
    }
    Ok(Exit::Done)
}

/// An export takes the lock, and may write. `show` does neither, so it rescues the sign state from
/// a disk that cannot be written.
fn export_failure(error: SignStateError) -> CommandError {
    match &error {
        SignStateError::Io { source, .. } if !file_permissions::is_denied(source) => sign_state_failure(error).action(
            "stop the node for good, and save the output of `hypernode sign-state show --json`: it writes nothing, and `import` takes it",
        ),
        _ => sign_state_failure(error),
    }
}

//! `halt show|clear`: shows why a node has halted, or lets it go on
//! (`docs/operate/sign-state.md`).

use std::path::Path;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::{api, file};
use hypernode_cli_support::text::output::Output;
use hypernode_core::finality::halt;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_node::api_types::{Document, Evidence, HaltDocument};
use hypernode_node::disk::lmdb::{ReadOnlyStore, Store, StoreError, StoreView};
use hypernode_node::driver::RunError;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::settings::Settings;
use hypernode_units::date::format_to_second;
use hypernode_units::duration::words;

/// Show why a node has halted, or let it go on.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "halt")]
pub(crate) struct Halt {
    #[argh(subcommand)]
    pub action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Action {
    Show(Show),
    Clear(Clear),
}

/// Show why a node has halted, with the evidence. It may run or not.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "show")]
pub(crate) struct Show {}

/// Let a stopped node go on when it starts again. It halts again if what it halted for is still
/// there.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "clear")]
pub(crate) struct Clear {}

impl Halt {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        match self.action {
            Action::Show(show) => show.run(global, out),
            Action::Clear(clear) => clear.run(global, out),
        }
    }
}

impl Show {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let api = global.client()?;
        let text = match api.fetch_text("/v1/halt") {
            Err(failure) if failure.is_not_running() && global.api.is_none() => {
                // The database is opened read-only, so that the evidence can be saved from a full
                // or read-only disk.
                let config = Layers::read(global.config())?.settings()?;
                let database = ReadOnlyStore::open(data_dir(&config)?, config.network.id())
                    .map_err(store_failure)?;
                to_json(&read_halt_document(database.reader())?)
            }
            text => text?,
        };

        if global.json {
            out.line(text)?;
            return Ok(Exit::Done);
        }
        let document: HaltDocument = api::parse(&text)?;
        match &document.evidence {
            Some(evidence) => print(evidence, out)?,
            None if document.unreadable => {
                out.line("halted, and the record of it cannot be read: the node does not start.")?;
                out.line("What to do: docs/operate/sign-state.md#halt")?;
            }
            None => out.line("not halted")?,
        }
        Ok(Exit::Done)
    }
}

impl Clear {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let config = Layers::read(global.config())?.settings()?;
        let store = Store::open(data_dir(&config)?, config.network.id(), config.bounds().map_bytes);
        let mut store = store.map_err(store_failure)?;
        let document = read_halt_document(store.reader())?;

        // This also clears a halt record that cannot be decoded.
        store.persist(halt::clear()).map_err(store_failure)?;
        // A database that was not closed cleanly must keep that mark, or the node would not check
        // it at its next start.
        if store.was_clean() {
            store.close().map_err(store_failure)?;
        }

        if global.json {
            out.line(to_json(&document))?;
        } else if document.unreadable {
            out.line("cleared: a record of a halt that could not be read; the node starts again")?;
        } else if document.halted {
            out.line("cleared: start the node. It halts again if the cause is still there")?;
        } else {
            out.line("nothing to clear: this node has not halted")?;
        }
        Ok(Exit::Done)
    }
}

fn print(evidence: &Evidence, out: &mut Output) -> Result<(), CommandError> {
    out.line(format_args!("halted: {} ({})", evidence.message, evidence.code))?;
    let ago = words(SystemClock::start().now().wall.since(evidence.at));
    out.line(format_args!("{:<12} {}, {ago} ago", "at", format_to_second(evidence.at)))?;

    for quorum in &evidence.certificates {
        let votes = quorum.signatures.len();
        out.line(describe_checkpoint("certificate", &quorum.checkpoint))?;
        // A restart stands in for a certificate, and has no votes.
        if votes > 0 {
            out.line(format_args!("{:<12} {votes} of {} voters", "", evidence.voters.len()))?;
        }
    }
    if let Some(listed) = &evidence.listed {
        out.line(describe_checkpoint("listed", listed))?;
    }
    if let Some(state) = &evidence.state {
        out.line(format_args!("{:<12} {state}", "our state"))?;
    }

    if evidence.listed.is_some() {
        out.line("If a restart is the cause, clearing the halt does not help: keep the node running, and see `hypernode status`.")?;
    }
    out.line("The node forges and votes no more. `halt show --json` has all the evidence: give it to the operators of")?;
    out.line(
        "the other members before you do anything. What to do: docs/operate/sign-state.md#halt",
    )
}

fn describe_checkpoint(name: &str, checkpoint: &Checkpoint) -> String {
    let Checkpoint { index, round, height, block, state, .. } = checkpoint;
    let place = format!("seal {index}, round {round}, height {height}");
    format!("{name:<12} {place}\n{:<12} block {block}\n{:<12} state {state}", "", "")
}

/// The node's data directory, if it has a database.
fn data_dir(config: &Settings) -> Result<&Path, CommandError> {
    let dir = config.data_dir.join("chain");
    if !file::exists(&dir.join("data.mdb"))? {
        let message = format!("there is no database in {}", dir.display());
        return Err(CommandError::new(Exit::Missing, "database_missing", message)
            .action("name the configuration of the node with --config"));
    }
    Ok(&config.data_dir)
}

fn read_halt_document(db: StoreView<'_>) -> Result<HaltDocument, CommandError> {
    let document = match halt::Halt::open(&db) {
        Ok(halt) => HaltDocument::new(halt.record()),
        Err(_) => HaltDocument::unreadable(),
    };
    db.finish().map_err(store_failure)?;
    Ok(document)
}

fn to_json(document: &HaltDocument) -> String {
    let text = Document::new("hypernode.halt/1", document).to_json();
    String::from_utf8_lossy(&text).trim_end().to_owned()
}

fn store_failure(error: StoreError) -> CommandError {
    CommandError::from_run_error("the database cannot be used", &RunError::Store(error))
}

//! `db`: inspects, checks, exports, imports and migrates a node's database.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_cli_support::text::progress::Progress;
use hypernode_cli_support::text::table::Table;
use hypernode_core::contract::tables;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Height, SealIndex};
use hypernode_core::types::hash::Hash;
use hypernode_node::archive::disks;
use hypernode_node::archive::file::{export, import};
use hypernode_node::disk::draft::Draft;
use hypernode_node::disk::lmdb::{DamageFinding, Depth, Flaws, Inspection, StoreError, inspect};
use hypernode_node::driver::RunError;
use hypernode_units::number::format_bytes;
use serde::Serialize;

use super::migrate::Migrate;
use super::transfer::{
    Node, SNAPSHOT_ADVICE, describe_missing_snapshots, failure, progress_printer,
};

/// Show what is in the database of a stopped node, check it, export, import or migrate it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "db")]
pub(crate) struct Db {
    #[argh(subcommand)]
    pub action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Action {
    Stat(Stat),
    Check(Check),
    Export(Export),
    Import(Import),
    Migrate(Migrate),
}

/// Show tables with entries and bytes, the size of the database, height and sealed height. The node
/// is stopped; ask a running one with `hypernode status`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "stat")]
pub(crate) struct Stat {
    /// directory of a database, instead; of any network
    #[argh(option)]
    pub data_dir: Option<PathBuf>,
}

/// Check every page and every record, and the links of chain and seals; exit code 65 when something
/// is damaged. Nothing is written. The node is stopped.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
pub(crate) struct Check {
    /// directory of a database, instead; of any network
    #[argh(option)]
    pub data_dir: Option<PathBuf>,
}

/// Write the database into one compressed file that 32-bit and 64-bit machines can import. The node
/// may run. The file holds no key and no sign state.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "export")]
pub(crate) struct Export {
    /// a new file; standard output otherwise
    #[argh(positional)]
    pub file: Option<PathBuf>,

    /// add what only this node knows: records that wait, open votes and invitations, addresses and
    /// contacts of members
    #[argh(switch)]
    pub private: bool,
}

/// Check an export against the network's seals, and make it the database of a stopped node; exit
/// code 65 when it is damaged or of another network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "import")]
pub(crate) struct Import {
    /// what `db export` has written; standard input otherwise
    #[argh(positional)]
    pub file: Option<PathBuf>,

    /// also if the node has a database; its file is kept under another name
    #[argh(switch)]
    pub replace: bool,
}

#[derive(Serialize)]
struct Exported<'a> {
    file: &'a Path,
    bytes: u64,
    seal: SealIndex,
    height: Height,
    /// The topics of the key spaces that cannot be rebuilt from the export.
    missing_snapshots: &'a [String],
}

#[derive(Serialize)]
struct DatabaseReport {
    dir: PathBuf,
    network: Option<Hash>,
    tables: Vec<Row>,
    file_bytes: u64,
    page_bytes: u64,
    map_bytes: u64,
    used_bytes: u64,
    free_bytes: u64,
    height: u64,
    sealed_index: Option<SealIndex>,
    sealed_height: Option<u64>,
    closed_in_order: bool,
    damaged: bool,
}

#[derive(Serialize)]
struct Row {
    table: &'static str,
    entries: u64,
    bytes: u64,
}

#[derive(Serialize)]
struct Verdict {
    dir: PathBuf,
    network: Option<Hash>,
    valid: bool,
    entries: u64,
    height: u64,
    sealed_height: Option<u64>,
    error_count: usize,
    /// The first errors. `error_count` may be higher.
    errors: Vec<Finding>,
}

#[derive(Serialize)]
struct Finding {
    table: &'static str,
    key: Option<String>,
    message: String,
}

/// A database's directory, and the result of inspecting it.
struct InspectedDb {
    dir: PathBuf,
    inspection: Inspection,
}

impl Db {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        match self.action {
            Action::Export(export) => export.run(global, out),
            Action::Import(import) => import.run(global, out),
            Action::Migrate(migrate) => migrate.run(global, out),
            Action::Stat(Stat { data_dir }) => {
                let db = InspectedDb::inspect(global.config(), data_dir, Depth::Pages)?;
                let report = db.report();
                let damaged = report.damaged;
                if global.json {
                    out.json("db.stat", &report)?;
                } else {
                    print(&report, out)?;
                }
                Ok(if damaged { Exit::Damaged } else { Exit::Done })
            }
            Action::Check(Check { data_dir }) => {
                let db = InspectedDb::inspect(global.config(), data_dir, Depth::Records)?;
                let damaged = db.inspection.flaws.count > 0;
                if global.json {
                    out.json("db.check", &db.verdict())?;
                } else {
                    db.print_check(out)?;
                }
                Ok(if damaged { Exit::Damaged } else { Exit::Done })
            }
        }
    }
}

impl InspectedDb {
    fn inspect(
        config: Option<&Path>,
        data_dir: Option<PathBuf>,
        depth: Depth,
    ) -> Result<InspectedDb, CommandError> {
        let (dir, network) = match (config, data_dir) {
            (Some(_), Some(_)) => {
                let message = "--config and --data-dir exclude each other";
                return Err(CommandError::usage(message).action("name one of them"));
            }
            (None, Some(dir)) => (dir, None),
            (config, None) => {
                let config = Layers::read(config)?.settings()?;
                (config.data_dir, Some(config.network.id()))
            }
        };

        if dir.is_file() || !file::exists(&dir.join("chain/data.mdb"))? {
            let message = format!("there is no database in {}", dir.display());
            let action = missing_database_advice(&dir);
            return Err(
                CommandError::new(Exit::Missing, "database_missing", message).action(action)
            );
        }

        let mut progress = Progress::new();
        let mut shown_percent = None;
        let found = inspect(&dir, network, depth, &mut |done, all| {
            let percent = done.saturating_mul(100) / all.max(1);
            if shown_percent != Some(percent) {
                shown_percent = Some(percent);
                progress.show(format_args!("checked {percent} %"));
            }
        });
        drop(progress);
        Ok(InspectedDb { inspection: found.map_err(store_failure)?, dir })
    }

    fn report(self) -> DatabaseReport {
        let InspectedDb { dir, inspection: found } = self;
        let rows = tables::Table::ALL.into_iter().map(|table| {
            let extent = found.tables.get(&table).copied().unwrap_or_default();
            Row { table: table.name(), entries: extent.entries, bytes: extent.bytes }
        });
        DatabaseReport {
            dir,
            network: found.network,
            tables: rows.collect(),
            file_bytes: found.file_bytes,
            page_bytes: found.page_bytes,
            map_bytes: found.map_bytes,
            used_bytes: found.used_bytes,
            free_bytes: found.free_bytes,
            height: found.height,
            sealed_index: found.sealed.map(|(index, _)| index),
            sealed_height: found.sealed.map(|(_, height)| height),
            closed_in_order: found.is_clean,
            damaged: found.flaws.count > 0,
        }
    }

    fn verdict(self) -> Verdict {
        let InspectedDb { dir, inspection: found } = self;
        let Flaws { kept, count } = found.flaws;
        let errors = kept.into_iter().map(|DamageFinding { table, key, why }| Finding {
            table,
            key,
            message: why,
        });
        Verdict {
            dir,
            network: found.network,
            valid: count == 0,
            entries: found.tables.values().map(|extent| extent.entries).sum(),
            height: found.height,
            sealed_height: found.sealed.map(|(_, height)| height),
            error_count: count,
            errors: errors.collect(),
        }
    }

    fn print_check(self, out: &mut Output) -> Result<(), CommandError> {
        let error = out.style().bad("error");
        let verdict = self.verdict();
        let dir = verdict.dir.display();
        for Finding { table, key, message } in &verdict.errors {
            let key = key.as_ref().map_or(String::new(), |key| format!(", {key}"));
            out.line(format_args!("{error}: {table}{key}: {message}"))?;
        }

        if !verdict.valid {
            let unlisted = verdict.error_count - verdict.errors.len();
            if unlisted > 0 {
                out.line(format_args!("… and {unlisted} more"))?;
            }
            if unlisted == 0 && verdict.errors.iter().all(|finding| finding.table == "journal") {
                return out.line(format_args!(
                    "only the journal in {dir} is damaged; leave the database where it is and start the node: \
                     it fetches what it lacks from the other members, if there are any. Check the disk too."
                ));
            }
            return out.line(format_args!(
                "the database in {dir} is damaged, or is not the one that was meant; move only its folder `chain` away \
                 and start the node: it fetches the chain from the other members. The only member needs its archive \
                 instead. Leave the sign state where it is."
            ));
        }

        let entries = verdict.entries;
        let height = verdict.height;
        let sealed =
            verdict.sealed_height.map_or("nothing".to_owned(), |height| height.to_string());
        out.line(format_args!("{dir}: valid: {entries} rows, height {height}, sealed {sealed}"))
    }
}

/// What to do if `dir` was given as a data directory, and has no `chain/data.mdb`.
fn missing_database_advice(dir: &Path) -> &'static str {
    if dir.is_file() {
        "this is a file, and --data-dir takes the directory that contains `chain`; if it is an \
         export, `hypernode db import` checks and restores it"
    } else if !dir.join("data.mdb").is_file() {
        "name the configuration of the node with --config, or the directory with --data-dir"
    } else if dir.ends_with("chain") {
        "give --data-dir the directory above it, which contains `chain`"
    } else {
        "it looks like a renamed `chain`: make a directory NEW, move this one to NEW/chain, and \
         give --data-dir NEW"
    }
}

fn print(report: &DatabaseReport, out: &mut Output) -> Result<(), CommandError> {
    let mut table = Table::new(&["table", ">entries", ">bytes"]);
    for Row { table: name, entries, bytes } in &report.tables {
        table.add_row(vec![(*name).to_owned(), entries.to_string(), bytes.to_string()]);
    }
    out.table(&table)?;
    out.line("")?;

    let network = report.network.map_or("unknown".to_owned(), |id| id.to_string());
    let sealed = match report.sealed_index.zip(report.sealed_height) {
        Some((index, height)) => format!("{height} (seal {index})"),
        None => "nothing".to_owned(),
    };
    let closed =
        if report.closed_in_order { "in order" } else { "not in order: the node checks the end" };

    for (name, value) in [
        ("network", network),
        ("height", report.height.to_string()),
        ("sealed", sealed),
        ("used", mebibytes(report.used_bytes)),
        ("free in it", mebibytes(report.free_bytes)),
        ("file", mebibytes(report.file_bytes)),
        ("map", mebibytes(report.map_bytes)),
        ("closed", closed.to_owned()),
    ] {
        out.line(format_args!("{name:<10}  {value}"))?;
    }

    if report.damaged {
        out.line("damaged: `hypernode db check` says what is wrong")?;
    }
    Ok(())
}

fn mebibytes(bytes: u64) -> String {
    format!("{}.{:02} MiB", bytes >> 20, ((bytes & 0xf_ffff) * 100) >> 20)
}

fn store_failure(error: StoreError) -> CommandError {
    let action = match error {
        StoreError::Locked { .. } => {
            "stop the node first; while it runs, ask it with `hypernode status`"
        }
        _ => error.action(),
    };
    CommandError::from_run_error("the database cannot be read", &RunError::Store(error))
        .action(action)
}

impl Export {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let path = self.file.as_deref().filter(|path| *path != Path::new("/dev/stdout"));
        if path.is_none() && (global.json || out.is_terminal()) {
            let why = if global.json {
                "--json needs standard output"
            } else {
                "an export is not for a terminal"
            };
            return Err(CommandError::usage(why).action("name a file: hypernode db export FILE"));
        }

        let node = Node::read(global.config())?;
        // The private part is tied to this node's key: an import takes it only with the same key.
        let owner = if self.private { node.key()? } else { None };
        if self.private && owner.is_none() {
            let message = format!(
                "--private needs the key, and there is no {}",
                escape_path(&node.config.key)
            );
            return Err(CommandError::new(Exit::Missing, "file_missing", message)
                .action("put the key back, or leave out --private"));
        }

        let Some(path) = path else {
            let done = node.with_database_snapshot("standard output", |database, source| {
                export(database, source, owner, io::stdout(), &mut progress_printer("exported"))
            })?;
            print_stderr(format_args!(
                "exported up to seal {}, height {}",
                done.sealed.index, done.sealed.height
            ));
            warn_of_missing_snapshots(&done.spaces_lacking_snapshot);
            return Ok(Exit::Done);
        };

        disks::check_mounted(&node.config.data_dir, path)
            .map_err(|error| failure(&escape_path(path), error))?;
        file::check_creatable(path, "export")?;
        let (done, bytes) =
            node.with_database_snapshot(&escape_path(path), |database, source| {
                // The file gets its name only when it is complete.
                let mut draft = Draft::create_beside(path)?;
                let done = export(
                    database,
                    source,
                    owner,
                    draft.file(),
                    &mut progress_printer("exported"),
                )?;
                let bytes = draft.file().metadata()?.len();
                draft.persist_noclobber(path)?;
                Ok((done, bytes))
            })?;

        let Checkpoint { index: seal, height, .. } = done.sealed;
        let missing_snapshots = &done.spaces_lacking_snapshot;
        let report = Exported { file: path, bytes, seal, height, missing_snapshots };
        let name = escape_path(path);
        let size = format_bytes(bytes);
        let text = format!("{name}: {size}, up to seal {seal}, height {height}");
        out.report(global.json, "db.export", &report, &text)?;
        out.flush()?;
        warn_of_missing_snapshots(missing_snapshots);
        Ok(Exit::Done)
    }
}

/// Warns if the export lacks snapshots. It is no full backup then, but can still move the database
/// to another board.
fn warn_of_missing_snapshots(missing_snapshots: &[String]) {
    if !missing_snapshots.is_empty() {
        print_stderr(format_args!(
            "the export {}; export again {SNAPSHOT_ADVICE}",
            describe_missing_snapshots(missing_snapshots)
        ));
    }
}

impl Import {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let path = self.file.as_deref();
        if path.is_none() && io::stdin().is_terminal() {
            return Err(CommandError::usage("name a file: hypernode db import FILE"));
        }
        if path.is_some_and(Path::is_dir) {
            return Err(CommandError::usage("that is a directory")
                .action("an archive is for `hypernode archive restore`"));
        }

        let name = path.map_or("standard input".to_owned(), escape_path);
        let node = Node::read(global.config())?;
        let filled = node.restore_database(&name, self.replace, |target, progress| match path {
            Some(path) => import(File::open(path)?, target, progress),
            None => import(io::stdin(), target, progress),
        })?;
        filled.print("db.import", global.json, out)
    }
}

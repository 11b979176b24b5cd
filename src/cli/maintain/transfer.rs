//! What `db export|import` and `archive push|restore` share: access to the node's database,
//! progress, and error messages.
//!
//! A node that has just jumped to a recent seal cannot export or push until it has fetched all
//! older records, and has seen one more seal. An import takes the private part of an export only on
//! a node that has the exporting node's key and no database yet.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::file;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::coin::restarts::with_stored_restarts;
use hypernode_core::contract::snapshot::Snapshot as ProgramSnapshot;
use hypernode_core::retention::export::ExportError;
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::{Height, SealIndex};
use hypernode_core::types::key::PublicKey;
use hypernode_node::archive::error::ArchiveError;
use hypernode_node::archive::loader::{ImportOutcome, RestoreTarget};
use hypernode_node::archive::s3;
use hypernode_node::archive::source::BackupSource;
use hypernode_node::disk::lmdb::{ReadOnlyStore, StoreError};
use hypernode_node::disk::sign_state_file::SignStateFile;
use hypernode_node::disk::{key_file, mount};
use hypernode_node::driver::RunError;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::http::client;
use hypernode_node::settings::Settings;
use serde::Serialize;

/// The node whose database is copied or restored.
pub(crate) struct Node {
    pub config: Settings,
    retention: Keep,
}

/// The result of an import or a restore.
#[derive(Serialize)]
pub(crate) struct Filled {
    seal: SealIndex,
    height: Height,
    /// Below this height the database has only blocks with records.
    first_height: Height,
    replaced: Option<PathBuf>,
    replaced_states: Option<PathBuf>,
    /// The topics of the key spaces that cannot be rebuilt until another member sends a snapshot.
    missing_snapshots: Vec<String>,
    /// The newest seal on which the key has voted, if the database lacks one before it.
    voted_on: Option<SealIndex>,
}

impl Node {
    /// The node of `--config`, or the installed one.
    pub(crate) fn read(config: Option<&Path>) -> Result<Node, CommandError> {
        let layers = Layers::read(config)?;
        let config = layers.settings()?;
        Ok(Node { retention: config.keep, config })
    }

    /// Gives `work` a read-only view of the database, whether or not the node runs. `place` names
    /// the export or archive in error messages.
    pub(crate) fn with_database_snapshot<T>(
        &self,
        place: &str,
        work: impl FnOnce(ReadOnlyStore, &BackupSource<'_>) -> Result<T, ArchiveError>,
    ) -> Result<T, CommandError> {
        let Settings { network, data_dir, api_socket, .. } = &self.config;
        let fetch_part = |snapshot: &ProgramSnapshot, part, member| {
            let ProgramSnapshot { topic, height, .. } = snapshot;
            let topic: String = form_urlencoded::byte_serialize(topic.as_bytes()).collect();
            let path =
                format!("/v1/snapshots?topic={topic}&height={height}&part={part}&source={member}");
            client::get(api_socket, &path)
                .ok()
                .filter(|answer| answer.status == 200)
                .map(|answer| answer.body)
        };
        let database = self.database()?;
        let network = &with_stored_restarts(network, &database.reader());
        let source = BackupSource { network, data_dir, fetch_part: &fetch_part };
        work(database, &source).map_err(|error| failure(place, error))
    }

    fn database(&self) -> Result<ReadOnlyStore, CommandError> {
        let dir = &self.config.data_dir;
        if !file::exists(&dir.join("chain/data.mdb"))? {
            let message = format!("there is no database in {}", dir.display());
            return Err(CommandError::new(Exit::Missing, "database_missing", message)
                .action("name the configuration of the node with --config"));
        }
        ReadOnlyStore::open(dir, self.config.network.id()).map_err(|error| match &error {
            // A reader must register in a file of the database, unless no node runs.
            StoreError::Io { source, .. } if source.kind() == ErrorKind::ReadOnlyFilesystem => {
                store_failure(error).action(
                    "stop the node, and give this command again: then it needs to write nothing there. If the disk is not read-only, \
                     this service needs data_dir in ReadWritePaths",
                )
            }
            _ => store_failure(error),
        })
    }

    /// The node's public key, if it has a key file yet.
    pub(crate) fn key(&self) -> Result<Option<PublicKey>, CommandError> {
        if !file::exists(&self.config.key)? {
            return Ok(None);
        }
        let key = key_file::read_key(&self.config.key).map_err(|error| {
            CommandError::from_run_error("the key cannot be read", &RunError::Key(error))
        })?;
        Ok(Some(key.public()))
    }

    /// Gives the node a new database, which `load` fills. `source` names the export or archive in
    /// error messages.
    pub(crate) fn restore_database(
        &self,
        source: &str,
        may_replace: bool,
        load: impl FnOnce(
            &RestoreTarget<'_>,
            &mut dyn FnMut(Height, Height),
        ) -> Result<ImportOutcome, ArchiveError>,
    ) -> Result<Filled, CommandError> {
        let Settings { network, data_dir, sign_dir, .. } = &self.config;
        mount::check(sign_dir, data_dir).map_err(|error| {
            CommandError::from_run_error("nothing is imported", &RunError::Unmounted(error))
        })?;

        let target = RestoreTarget {
            network: Rc::clone(network),
            data_dir,
            map_bytes: self.config.bounds().map_bytes,
            keep: self.retention,
            own: self.key()?,
            may_replace,
            now: SystemClock::start().now(),
        };

        let loaded = load(&target, &mut progress_printer("checked"));
        let loaded = loaded.map_err(|error| failure(source, error))?;

        // A vote on the seal right after the copy's newest is normal. A later vote shows that the
        // copy lacks seals which this node once had.
        let vote = SignStateFile::look(sign_dir).ok().and_then(|summary| summary.state.vote);
        let voted_on = vote.map(|vote| vote.index).filter(|index| *index > loaded.sealed.index + 1);

        Ok(Filled {
            seal: loaded.sealed.index,
            height: loaded.sealed.height,
            first_height: loaded.first_height,
            replaced: loaded.old_database_path,
            replaced_states: loaded.old_program_states_path,
            missing_snapshots: loaded.spaces_awaiting_snapshot,
            voted_on,
        })
    }
}

impl Filled {
    pub(crate) fn print(&self, schema: &str, json: bool, out: &mut Output) -> CommandResult {
        if json {
            return out.json(schema, self).map(|()| Exit::Done);
        }

        let Filled { seal, height, first_height, .. } = self;
        out.line(format_args!(
            "The database is checked and in place: seal {seal}, height {height}. Start the node."
        ))?;
        if *first_height > Height(1) {
            out.line(format_args!(
                "Below height {first_height} it lacks some blocks, but no records except old calls of programs."
            ))?;
        }

        if let Some(path) = &self.replaced {
            out.line(format_args!(
                "The old database is now {}; delete it when the node runs.",
                escape_path(path)
            ))?;
        }
        if let Some(path) = &self.replaced_states {
            out.line(format_args!(
                "The old states of the key-value store and other programs are now in {}; delete that when they run.",
                escape_path(path)
            ))?;
        }

        out.flush()?;
        if !self.missing_snapshots.is_empty() {
            print_stderr(format_args!(
                "the copy {}. The node fetches it from another member; if nobody has it, see \"Snapshots of programs\" in the manual",
                describe_missing_snapshots(&self.missing_snapshots)
            ));
        }
        if let Some(index) = self.voted_on {
            print_stderr(format_args!(
                "this key has voted on seal {index} already. The node fetches the seals up to there from other members; if nobody has them, \
                 see \"If all databases are lost\" in the manual"
            ));
        }
        Ok(Exit::Done)
    }
}

/// The end of the advice on how to make a copy that has all snapshots.
pub(crate) const SNAPSHOT_ADVICE: &str =
    "while the node runs and reaches the other members, or at a member that runs the program";

/// The rest of a sentence about a copy that lacks the snapshots of these topics.
pub(crate) fn describe_missing_snapshots(topics: &[String]) -> String {
    format!(
        "is not whole: {} cannot be rebuilt from it, because old calls were pruned and the newest snapshot is missing",
        topics.join(", ")
    )
}

/// Returns a callback that shows progress as a percentage of the blocks.
pub(crate) fn progress_printer(verb: &'static str) -> impl FnMut(Height, Height) {
    let mut progress = Progress::new();
    let mut shown_percent = None;
    move |at: Height, end: Height| {
        let percent = at.0.min(end.0).saturating_mul(100) / end.0.max(1);
        if shown_percent != Some(percent) {
            shown_percent = Some(percent);
            progress.show(format_args!("{verb} {percent} % of {end} blocks"));
        }
    }
}

/// Converts an archive error into a failure with advice. `place` names the export or archive.
pub(crate) fn failure(place: &str, error: ArchiveError) -> CommandError {
    let refused = |code, why: String, action| unusable_backup_failure(place, code, &why, action);

    match error {
        ArchiveError::Store(error) => store_failure(error),
        ArchiveError::Export(error) => export_failure(error),
        ArchiveError::Unproven(why) => refused(
            "not_proven",
            format!("cannot be trusted: {why}"),
            "compare the network file with that of the node that wrote it",
        ),
        ArchiveError::Damaged(why) => refused(
            "damaged",
            format!("is damaged: {why}"),
            "take another copy, or make a new one in another place",
        ),
        ArchiveError::NoExport(start) => {
            let (what, action) = guess_file_type(&start);
            refused("no_export", format!("is {what}"), action)
        }
        ArchiveError::WindowTooLarge => refused(
            "no_export",
            "is packed with too large a window".to_owned(),
            "unpack it first: `zstd -d --long=31`",
        ),
        ArchiveError::NotEmpty => {
            CommandError::new(Exit::Failed, "exists", format!("{place} has other files"))
                .action("give the archive a directory of its own")
        }
        ArchiveError::NewerFormat => {
            refused("newer_format", "has a later format".to_owned(), "update hypernode")
        }
        ArchiveError::OtherNetwork(id) => refused(
            "other_network",
            format!("is of another network, {id}"),
            "each network needs its own; `hypernode network show` prints the id",
        ),
        ArchiveError::Missing => CommandError::new(
            Exit::Missing,
            "archive_missing",
            format!("there is no archive in {place}"),
        )
        .action("name the place that `archive push` was given"),
        ArchiveError::Occupied => {
            CommandError::new(Exit::Failed, "exists", "the node has a database already")
                .action("--replace puts the new one in its place, and keeps the old file")
        }
        ArchiveError::Io(error) => file_failure(place, &error),
        ArchiveError::Unreachable(why) => unreachable_failure(place, &why),
        ArchiveError::HistoryChanged => CommandError::new(
            Exit::Later,
            "not_ready",
            "the node has pruned or fetched old blocks meanwhile",
        )
        .action("give the same command again"),
        ArchiveError::ProgramRuns(dir) => program_running_failure(&dir),
        ArchiveError::Programs(path, error) => {
            file::io_failure("file", format!("{} cannot be changed", path.display()), &error)
        }
        ArchiveError::Unmounted { point, known_from } => {
            unmounted_failure(place, &point, known_from)
        }
        ArchiveError::Refused { status, code, message } => {
            server_failure(place, status, &code, &message)
        }
        ArchiveError::NoCurl(error) => {
            CommandError::new(Exit::Failed, "curl_missing", "S3 needs the program curl")
                .with_cause(&error)
                .action("`sudo apt install curl`")
        }
    }
}

/// The failure for a copy that cannot be used.
fn unusable_backup_failure(
    place: &str,
    code: &'static str,
    why: &str,
    action: &str,
) -> CommandError {
    CommandError::new(Exit::Damaged, code, format!("{place} {why}; nothing was changed"))
        .action(action)
}

fn program_running_failure(dir: &std::path::Path) -> CommandError {
    let message = format!("a program uses {}; nothing was changed", dir.display());
    CommandError::new(Exit::Later, "program_runs", message)
        .action("stop it first, for example with `sudo systemctl stop hypernode-evm`")
}

fn unreachable_failure(place: &str, why: &str) -> CommandError {
    let action = if why.contains("wrong version number") {
        "this server speaks no TLS: write http:// before the endpoint"
    } else {
        "look at the endpoint, and give the same command again: a push goes on where it stopped"
    };
    CommandError::new(Exit::Unreachable, "archive_unreachable", format!("{place}: {why}"))
        .action(action)
}

fn unmounted_failure(place: &str, point: &Path, known_from: Option<PathBuf>) -> CommandError {
    let otherwise = match known_from {
        Some(file) => {
            format!("if no disk belongs there any more, delete its line in {}", file.display())
        }
        None => "if the archive is meant to be on the system's disk, make its directory first"
            .to_owned(),
    };
    let message =
        format!("{place}: no disk is mounted at {}, so nothing was written", point.display());
    CommandError::new(Exit::Later, "archive_disk", message).action(format!("mount it; {otherwise}"))
}

/// Guesses from its first bytes what a file is that is not an export. Returns a description and an
/// advice.
fn guess_file_type(start: &[u8]) -> (&'static str, &'static str) {
    match start {
        [] => ("empty", "export it again, and look at the exit code"),
        [0x1f, 0x8b, ..] | [0xfd, b'7', ..] | [b'B', b'Z', ..] | [b'P', b'K', ..] => {
            ("packed with another program", "unpack it first")
        }
        _ => (
            "not an export of a database",
            "`db import` takes the file of `db export`, and `archive restore` the place of `archive push`",
        ),
    }
}

fn file_failure(place: &str, error: &io::Error) -> CommandError {
    let failure =
        |exit, code, action| CommandError::new(exit, code, place).with_cause(error).action(action);
    match error.kind() {
        ErrorKind::BrokenPipe => {
            failure(Exit::Failed, "closed_pipe", "its reader has gone before the end")
        }
        ErrorKind::NotFound => failure(
            Exit::Missing,
            "file_missing",
            "look at its name, and whether its disk is mounted",
        ),
        ErrorKind::NotADirectory => failure(
            Exit::Usage,
            "usage",
            "an archive is a directory; one file is for `db export` and `db import`",
        ),
        ErrorKind::ReadOnlyFilesystem => failure(
            Exit::Storage,
            "storage",
            "mount it for writing; a service needs it in ReadWritePaths",
        ),
        _ => file::io_failure("file", place.to_owned(), error),
    }
}

fn export_failure(error: ExportError) -> CommandError {
    let (exit, code, action) = match error {
        ExportError::Incomplete => (
            Exit::Later,
            "not_ready",
            "let it run until it has all records and another seal, and try again; if `status` says records_evicted, use another member",
        ),
        ExportError::Behind => (Exit::Later, "not_ready", "try again when the node has caught up"),
        ExportError::Unconnected => {
            (Exit::Damaged, "unconnected", "begin a new archive in another place")
        }
        ExportError::Damaged | ExportError::Stopped => {
            (Exit::Damaged, "damaged", "stop the node, and run `hypernode db check`")
        }
    };
    CommandError::new(exit, code, error.to_string()).action(action)
}

fn server_failure(place: &str, status: u16, code: &str, message: &str) -> CommandError {
    let (exit, action) = match (status, code) {
        (_, "NoSuchBucket") => (Exit::Missing, "look at the name of the bucket; a push makes none"),
        (_, "RequestTimeTooSkewed") => (Exit::Failed, "set the clock"),
        (301 | 307, _) | (_, "AuthorizationHeaderMalformed") => {
            (Exit::Configuration, "set AWS_REGION to the region of the bucket")
        }
        (401 | 403, _) => (
            Exit::Permission,
            "look at AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; the key must be allowed to list the bucket, and to get and put objects",
        ),
        _ => (Exit::Failed, "look at the endpoint: it must be that of the S3 interface"),
    };
    CommandError::new(
        exit,
        "archive_refused",
        format!("{place}: {}", s3::describe(status, code, message)),
    )
    .action(action)
}

fn store_failure(error: StoreError) -> CommandError {
    let is_running = matches!(error, StoreError::Locked { .. });
    let failure =
        CommandError::from_run_error("the database cannot be used", &RunError::Store(error));
    if is_running { failure.action("stop the node first") } else { failure }
}

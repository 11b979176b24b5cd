//! `archive push|restore`: a copy of the chain that grows, in a directory or in S3-compatible
//! storage.

use std::io::{self, ErrorKind};

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_node::archive::disks;
use hypernode_node::archive::object_store::ObjectStore;
use hypernode_node::archive::objects::{self, Pushed};
use hypernode_node::archive::state::ArchiveState;
use hypernode_node::host::clock::SystemClock;
use hypernode_units::number::{format_bytes, format_count, parse_positive};
use serde_json::json;

use super::transfer::{
    Node, SNAPSHOT_ADVICE, describe_missing_snapshots, failure, progress_printer,
};
use crate::cli::input::archive_url;

const OBJECT_KIB_DEFAULT: u64 = 8 * 1024;
const OBJECT_KIB_MAX: u64 = 64 * 1024;

/// Keep a copy of the chain in a directory or in S3-compatible storage, or fill a node from it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "archive")]
pub(crate) struct Archive {
    #[argh(subcommand)]
    pub action: Action,
}

#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub(crate) enum Action {
    Push(Push),
    Check(Check),
    Restore(Restore),
}

/// Add what is new since the last push. The node may run. S3 needs AWS_ACCESS_KEY_ID and
/// AWS_SECRET_ACCESS_KEY, and takes AWS_REGION and AWS_SESSION_TOKEN.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "push")]
pub(crate) struct Push {
    /// a directory, or s3://BUCKET/PREFIX
    #[argh(positional)]
    pub url: String,

    /// the S3 server, such as https://s3.example.org; otherwise AWS_ENDPOINT_URL, or Amazon's
    #[argh(option)]
    pub endpoint: Option<String>,

    /// the size of each new object before compression, up to 65536; 8192 otherwise
    #[argh(option, from_str_fn(parse_positive), default = "OBJECT_KIB_DEFAULT")]
    pub object_kib: u64,
}

/// Read all of an archive, and compare it with its digests; exit code 65 when it is damaged.
/// Nothing is written.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
pub(crate) struct Check {
    /// a directory, or s3://BUCKET/PREFIX
    #[argh(positional)]
    pub url: String,

    /// the S3 server, such as https://s3.example.org; otherwise AWS_ENDPOINT_URL, or Amazon's
    #[argh(option)]
    pub endpoint: Option<String>,
}

/// Check an archive against the network's seals, and make it the database of a stopped node; exit
/// code 65 when it is damaged or of another network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "restore")]
pub(crate) struct Restore {
    /// a directory, or s3://BUCKET/PREFIX
    #[argh(positional)]
    pub url: String,

    /// the S3 server, such as https://s3.example.org; otherwise AWS_ENDPOINT_URL, or Amazon's
    #[argh(option)]
    pub endpoint: Option<String>,

    /// also if the node has a database; its file is kept under another name
    #[argh(switch)]
    pub replace: bool,
}

impl Archive {
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        match self.action {
            Action::Push(push) => push.run(global, out),
            Action::Check(check) => check.run(global, out),
            Action::Restore(Restore { url, endpoint, replace }) => {
                let store = archive_url::parse(&url, endpoint)?;
                let node = Node::read(global.config())?;
                let filled = node.restore_database(url.trim(), replace, |target, progress| {
                    objects::restore(&store, target, progress)
                })?;
                filled.print("archive.restore", global.json, out)
            }
        }
    }
}

impl Check {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let store = archive_url::parse(&self.url, self.endpoint)?;
        let node = Node::read(global.config())?;
        let mut progress = Progress::new();
        let checked = objects::check(&store, &node.config.network, &mut |done, all| {
            progress.show(format_args!("read {done} of {all} objects"))
        });
        drop(progress);
        let url = self.url.trim();
        let contents = checked.map_err(|error| failure(url, error))?;
        require_snapshots(url, &contents.spaces_lacking_snapshot)?;
        let Checkpoint { index, height, .. } = contents.sealed;
        let text = format!("{url} is whole, and reaches to seal {index}, height {height}");
        out.report(global.json, "archive.check", &json!({"seal": index, "height": height}), &text)
    }
}

impl Push {
    fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let size = match usize::try_from(self.object_kib) {
            Ok(size) if self.object_kib <= OBJECT_KIB_MAX => size,
            _ => {
                let message = format!("--object-kib: 1 to {OBJECT_KIB_MAX} are possible");
                return Err(CommandError::usage(message));
            }
        };

        // A wrong URL does not end the command yet, so that it is recorded as a failed push.
        let url = self.url.trim();
        let store = archive_url::parse(&self.url, self.endpoint);
        let node = match Node::read(global.config()) {
            Ok(node) => node,
            // Without a node nothing can be recorded. If the URL is wrong too, that is reported.
            Err(failure) => return Err(store.err().unwrap_or(failure)),
        };

        let data_dir = &node.config.data_dir;
        // An error is ignored here, because `record_end` will fail too and is reported.
        let _ = ArchiveState::record_start(data_dir, unix_seconds());
        let pushed = store.and_then(|store| push(&node, url, &store, size * 1024));
        let error = pushed.as_ref().err().map(CommandError::message);
        let recorded = ArchiveState::record_end(data_dir, unix_seconds(), error);
        warn_if_unwritten("the result of this push", recorded);

        let pushed = pushed?;
        if global.json {
            out.json("archive.push", &pushed)?;
        } else {
            print(url, &pushed, out)?;
        }

        if let Some(error) = pushed.cleanup_error {
            print_stderr(format_args!(
                "old snapshots could not be deleted: {}",
                failure(url, error).message()
            ));
        }
        Ok(Exit::Done)
    }
}

fn unix_seconds() -> u64 {
    SystemClock::start().now().wall.0 / 1000
}

fn push(
    node: &Node,
    url: &str,
    store: &ObjectStore,
    segment_bytes: usize,
) -> Result<Pushed, CommandError> {
    let data_dir = &node.config.data_dir;
    let pushed = node.with_database_snapshot(url, |database, source| {
        if let ObjectStore::Directory(dir) = store {
            disks::check_archive_mounted(data_dir, dir)?;
            let recorded = disks::remember_mount_point(data_dir, dir);
            warn_if_unwritten("the archive's mount point", recorded);
        }
        objects::push(database, source, store, segment_bytes, &mut progress_printer("pushed"))
    })?;
    let done = format!("the chain is pushed up to seal {}", pushed.seal);
    require_snapshots(url, &pushed.missing_snapshots).map_err(|failure| failure.after(&done))?;
    Ok(pushed)
}

fn print(url: &str, pushed: &Pushed, out: &mut Output) -> Result<(), CommandError> {
    let Pushed { seal, height, objects_sent, bytes_sent, pruned_before, .. } = *pushed;
    let objects = format_count(objects_sent as u64, "object");
    let size = format_bytes(bytes_sent);
    out.line(format_args!(
        "{url} reaches to seal {seal}, height {height}; sent {objects}, {size}"
    ))?;
    out.flush()?;
    if let Some((first, last)) = pruned_before {
        print_stderr(format_args!(
            "from height {first} on it lacks up to {}, but no records except calls of programs: the node has pruned before this push",
            format_count(last.0 + 1 - first.0, "block")
        ));
    }
    Ok(())
}

fn require_snapshots(url: &str, missing_snapshots: &[String]) -> Result<(), CommandError> {
    if missing_snapshots.is_empty() {
        return Ok(());
    }
    let message = format!("{url} {}", describe_missing_snapshots(missing_snapshots));
    Err(CommandError::new(Exit::Damaged, "snapshot_missing", message)
        .action(format!("push again {SNAPSHOT_ADVICE}")))
}

/// A push goes on when the node's disk is full or read-only, since then it is needed most.
fn warn_if_unwritten(what: &str, written: io::Result<()>) {
    if let Err(error) = written
        && error.kind() != ErrorKind::NotFound
    {
        print_stderr(format_args!("{what} cannot be noted in the node's data directory: {error}"));
    }
}

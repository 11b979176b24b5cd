//! `db export|import`: a database as one file that every machine can read.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::Height;
use serde::Serialize;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::file;
use crate::cli::maintain::transfer::{GET_SNAPSHOTS, Node, failure, lacks, progress};
use crate::cli::text::number::bytes;
use crate::cli::text::output::{Output, note, shown};
use crate::shell::archive::disks;
use crate::shell::archive::file::{export, import};
use crate::shell::archive::source::Contents;
use crate::shell::disk::draft::Draft;

/// Write the database into one compressed file that 32-bit and 64-bit machines can import. The node may run. The file holds no key and
/// no sign state.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "export")]
pub struct Export {
    /// a new file; standard output otherwise
    #[argh(positional)]
    pub file: Option<PathBuf>,

    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// add what only this node knows: records that wait, open votes and invitations, addresses and contacts of members
    #[argh(switch)]
    pub private: bool,

    /// print one JSON object; needs a file
    #[argh(switch)]
    pub json: bool,
}

/// Check an export against the network's seals, and make it the database of a stopped node; exit code 65 when it is damaged or of another
/// network.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "import")]
pub struct Import {
    /// what `db export` has written; standard input otherwise
    #[argh(positional)]
    pub file: Option<PathBuf>,

    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// also if the node has a database; its file is kept under another name
    #[argh(switch)]
    pub replace: bool,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

#[derive(Serialize)]
struct Exported<'a> {
    file: &'a Path,
    bytes: u64,
    seal: u64,
    height: Height,
    /// The topics of the key spaces that cannot be rebuilt from it.
    missing_snapshots: Vec<String>,
}

impl Export {
    /// Writes it.
    pub fn run(self, out: &mut Output) -> Outcome {
        let path = self.file.as_deref().filter(|path| *path != Path::new("/dev/stdout"));
        if path.is_none() && (self.json || out.is_terminal()) {
            let why = if self.json {
                "--json needs standard output"
            } else {
                "an export is not for a terminal"
            };
            return Err(Failure::usage(why).action("name a file: hypernode db export FILE"));
        }
        let node = Node::read(self.config.as_deref())?;
        let owner = if self.private { node.key()? } else { None };
        let Some(path) = path else {
            let done = node.copy("standard output", |source| {
                export(source, owner, io::stdout(), &mut progress("exported"))
            })?;
            note(format_args!(
                "exported up to seal {}, height {}",
                done.sealed.index, done.sealed.height
            ));
            warn_unless_whole(&done.missing_snapshots);
            return Ok(Exit::Done);
        };
        disks::check(&node.config.data_dir, path).map_err(|error| failure(&shown(path), error))?;
        file::check_place(path, "export")?;
        let done = node.copy(&shown(path), |source| {
            let mut draft = Draft::beside(path)?;
            let Contents { sealed, missing_snapshots } =
                export(source, owner, draft.file(), &mut progress("exported"))?;
            let bytes = draft.file().metadata()?.len();
            draft.create(path)?;
            Ok(Exported {
                file: path,
                bytes,
                seal: sealed.index,
                height: sealed.height,
                missing_snapshots,
            })
        })?;
        match self.json {
            true => out.json("db.export", &done)?,
            false => out.line(format_args!(
                "{}: {}, up to seal {}, height {}",
                shown(path),
                bytes(done.bytes),
                done.seal,
                done.height
            ))?,
        }
        out.flush()?;
        warn_unless_whole(&done.missing_snapshots);
        Ok(Exit::Done)
    }
}

/// Such an export is no backup, but it can still carry the database to another board.
fn warn_unless_whole(missing_snapshots: &[String]) {
    if !missing_snapshots.is_empty() {
        note(format_args!("the export {}; export again {GET_SNAPSHOTS}", lacks(missing_snapshots)));
    }
}

impl Import {
    /// Reads it.
    pub fn run(self, out: &mut Output) -> Outcome {
        let path = self.file.as_deref();
        if path.is_none() && io::stdin().is_terminal() {
            return Err(Failure::usage("name a file: hypernode db import FILE"));
        }
        if path.is_some_and(Path::is_dir) {
            return Err(Failure::usage("that is a directory")
                .action("an archive is for `hypernode archive restore`"));
        }
        let name = path.map_or("standard input".to_owned(), shown);
        let node = Node::read(self.config.as_deref())?;
        node.fill((&name, self.replace), ("db.import", self.json, out), |target, progress| {
            match path {
                Some(path) => import(File::open(path)?, target, progress),
                None => import(io::stdin(), target, progress),
            }
        })
    }
}

//! `update`: new versions of hypernode, from publishers whom the owner of the machine trusts (`docs/internals/boards.md`).
//!
//! A release is a directory with packages for boards, `release.toml`, which describes them, and signatures of that file. Any web
//! server, disk or USB stick can hold it, because nothing about the place is trusted. What counts is that most of the publishers
//! whose keys are in the settings have signed. So we read in this order, and each step trusts only what the step before has
//! proven: the signatures, then the description, then the package, whose size and hash the description gives.
//!
//! A board that nobody looks after installs it by itself (`apply`): when it is its turn among the members (`turn`), and only for
//! good if the node is healthy with it (`trial`).

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use serde::Serialize;

use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::file;
use crate::cli::text::output::{Output, note};
use crate::shell::disk::sign_state_file::page;
use crate::shell::disk::store;
use crate::shell::host::clock::SystemClock;
use apply::{Apply, Pause, Resume, Rollback};
use machine::Machine;
use memory::Memory;
use release::{Package, Release, Urgency};
use settings::{Policy, Settings};
use show::Status;
use source::Source;

mod apply;
mod judge;
mod machine;
mod memory;
mod package;
pub mod release;
pub mod settings;
mod show;
mod source;
mod system;
mod trial;
mod turn;
pub mod version;

/// What the owner of this machine should know about updates, one sentence for each thing.
pub fn news() -> Vec<String> {
    let Ok(Memory { waiting, rejected, .. }) = Memory::read() else { return Vec::new() };
    let is_asked = Settings::read(None).is_ok_and(|settings| settings.policy == Policy::Notify);
    let waiting = waiting.and_then(|waiting| waiting.version).filter(|_| is_asked);
    let waiting = waiting.map(|version| {
        format!("hypernode {version} is there. To install it: sudo hypernode update apply")
    });
    let rejected = rejected.map(|rejected| {
        let (version, why) = (rejected.version, rejected.why);
        format!("hypernode {version} did not work here, and the version before runs again: {why}.")
    });
    waiting.into_iter().chain(rejected).collect()
}

/// Get newer versions of hypernode from publishers that you trust, by hand or by themselves.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "update")]
pub struct Update {
    #[argh(subcommand)]
    pub action: Action,
}

/// What to do.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand)]
pub enum Action {
    Status(Status),
    Check(Check),
    Download(Download),
    Apply(Apply),
    Rollback(Rollback),
    Pause(Pause),
    Resume(Resume),
}

/// Say whether there is a newer version, and whether its publishers have signed it.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "check")]
pub struct Check {
    /// file with the publishers' keys; /etc/hypernode-update.toml otherwise
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// where the release is, instead of the place in that file: https://… or a directory
    #[argh(option)]
    pub source: Option<Source>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

/// Download a newer version for this machine, if its publishers have signed it. The directory is a release then, too: other
/// machines can take it from there.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "download")]
pub struct Download {
    /// file with the publishers' keys; /etc/hypernode-update.toml otherwise
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// where the release is, instead of the place in that file: https://… or a directory
    #[argh(option)]
    pub source: Option<Source>,

    /// directory for the package; the current one otherwise
    #[argh(option, default = "PathBuf::from(\".\")")]
    pub dir: PathBuf,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

#[derive(Serialize)]
struct Report<'a> {
    /// Of this program.
    version: version::Version,
    /// Whether the release is newer than this program.
    newer: bool,
    release: Described<'a>,
    /// Where the package has been put, absolute.
    package: Option<PathBuf>,
}

#[derive(Serialize)]
struct Described<'a> {
    version: version::Version,
    sequence: u64,
    channel: &'a str,
    urgency: Urgency,
}

impl Update {
    /// Whether errors are to be JSON.
    pub fn json(&self) -> bool {
        match &self.action {
            Action::Check(Check { json, .. })
            | Action::Download(Download { json, .. })
            | Action::Status(Status { json, .. }) => *json,
            Action::Apply(_) | Action::Rollback(_) | Action::Pause(_) | Action::Resume(_) => false,
        }
    }

    /// Does it.
    pub fn run(self, out: &mut Output) -> Outcome {
        match self.action {
            Action::Check(check) => check.run(out),
            Action::Download(download) => download.run(out),
            Action::Status(status) => status.run(out),
            Action::Apply(apply) => apply.run(out),
            Action::Rollback(rollback) => rollback.run(out),
            Action::Pause(pause) => pause.run(out),
            Action::Resume(resume) => resume.run(out),
        }
    }
}

/// A release that the publishers have signed, and where its packages are.
struct Found {
    release: Release,
    /// The description and its signatures, as they came.
    texts: [String; 2],
    source: Source,
    machine: Machine,
    settings: Settings,
}

impl Found {
    fn look(settings: &Settings, source: Option<Source>) -> Result<Found, Failure> {
        let source = source.unwrap_or_else(|| settings.source.clone());
        let text = source.text(release::FILE, release::FILE_MAX)?;
        let signatures = source.text(release::SIGNATURES, release::SIGNATURES_MAX)?;
        let release = Release::read(&text, &signatures, &settings.keys).map_err(refused)?;
        let formats = [page::FORMAT, store::FORMAT];
        let (now, installed) =
            (SystemClock::start().now().wall, Memory::read().unwrap_or_default().sequence);
        let machine = Machine::this(settings.channel.clone(), formats, now, installed);
        let settings = settings.clone();
        Ok(Found { release, texts: [text, signatures], source, machine, settings })
    }

    /// The package for this machine, if the release is newer than this program.
    fn package(&self) -> Result<Option<&Package>, Failure> {
        self.machine.package(&self.release).map_err(refused)
    }

    /// Puts the description and its signatures into a directory.
    fn keep_description(&self, dir: &Path) -> Result<(), Failure> {
        for (name, text) in [release::FILE, release::SIGNATURES].iter().zip(&self.texts) {
            file::replace(&dir.join(name), text.as_bytes(), 0o644)?;
        }
        Ok(())
    }

    fn report(&self, newer: bool, package: Option<PathBuf>) -> Report<'_> {
        let Release { version, sequence, channel, urgency, .. } = &self.release;
        let (version, sequence, urgency) = (*version, *sequence, *urgency);
        let release = Described { version, sequence, channel, urgency };
        Report { version: self.machine.version, newer, release, package }
    }

    /// What there is to say when the release is no newer.
    fn nothing_newer(&self) -> String {
        format!("this is hypernode {}, and there is no newer version", self.machine.version)
    }
}

impl Check {
    fn run(self, out: &mut Output) -> Outcome {
        let option = |name, value: Option<String>| {
            value.map(|value| format!(" --{name} {value}")).unwrap_or_default()
        };
        let config = option("config", self.config.as_ref().map(|it| it.display().to_string()));
        let source = option("source", self.source.as_ref().map(Source::to_string));
        let found = Found::look(&Settings::read(self.config.as_deref())?, self.source)?;
        let is_newer = found.package()?.is_some();
        if self.json {
            out.json("update.check", &found.report(is_newer, None))?;
            return Ok(Exit::Done);
        }
        if !is_newer {
            out.line(found.nothing_newer())?;
            return Ok(Exit::Done);
        }
        let urgent = match found.release.urgency {
            Urgency::Normal => "",
            Urgency::Security => ", which fixes a security fault",
        };
        let (new, this) = (found.release.version, found.machine.version);
        out.line(format_args!("there is hypernode {new}{urgent}; this is {this}"))?;
        out.flush()?;
        if let Some(rejected) =
            Memory::read().unwrap_or_default().rejected.filter(|it| it.version == new)
        {
            note(format_args!("it was tried here, and taken back: {}", rejected.why));
        }
        note(format_args!("to install it: sudo hypernode update apply{config}{source}"));
        Ok(Exit::Done)
    }
}

impl Download {
    fn run(self, out: &mut Output) -> Outcome {
        let found = Found::look(&Settings::read(self.config.as_deref())?, self.source)?;
        let wanted = found.package();
        let path = match &wanted {
            Ok(Some(package)) => Some(package::download(package, &found.source, &self.dir)?),
            Ok(None) | Err(_) => None,
        };
        // Also if it must not be installed: `update status` says why.
        found.keep_description(&self.dir)?;
        wanted?;
        let Some(path) = path else {
            match self.json {
                true => out.json("update.download", &found.report(false, None))?,
                false => out.line(found.nothing_newer())?,
            }
            return Ok(Exit::Done);
        };
        if self.json {
            out.json("update.download", &found.report(true, Some(path)))?;
            return Ok(Exit::Done);
        }
        out.line(path.display())?;
        out.flush()?;
        note(format_args!("to install it: sudo apt install {}", path.display()));
        Ok(Exit::Done)
    }
}

/// A release that must not be installed here.
fn refused(why: release::Refusal) -> Failure {
    Failure::new(Exit::Failed, why.code(), why.to_string()).action(why.action())
}

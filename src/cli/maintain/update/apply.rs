//! `update apply`, `rollback`, `pause` and `resume`: what root and the timer do. How a new version is judged is in `judge`.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};

use super::judge;
use super::memory::{self, Memory, Rejected, Waiting};
use super::settings::{self, Policy, Settings};
use super::source::Source;
use super::system;
use super::trial::{Health, LOOKS_MAX};
use super::{Found, turn};
use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::text::duration::words;
use crate::cli::text::output::{Output, note};

/// Install a newer version. If the node is not healthy with it within half an hour, the version from before comes back.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "apply")]
pub struct Apply {
    /// file with the publishers' keys; /etc/hypernode-update.toml otherwise
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// where the release is, instead of the place in that file: https://… or a directory
    #[argh(option)]
    pub source: Option<Source>,

    /// only if the settings allow it and it is this node's turn among the members: what the timer does
    #[argh(switch)]
    pub unattended: bool,
}

/// Go back to the version before the last update, and do not install that update again.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "rollback")]
pub struct Rollback {}

/// Install nothing by itself until `update resume`.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "pause")]
pub struct Pause {}

/// Install updates by itself again.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "resume")]
pub struct Resume {}

impl Apply {
    pub(super) fn run(self, out: &mut Output) -> Outcome {
        let _lock = memory::lock()?;
        let mut memory = Memory::read().or_else(|failure| match failure.exit() {
            Exit::Damaged => {
                note(failure.line());
                Ok(judge::remember_from_files())
            }
            _ => Err(failure),
        })?;
        let settings = Settings::read(self.config.as_deref());
        // A trial goes on whatever has become of the settings.
        let trial = settings.as_ref().map_or(settings::TRIAL, |settings| settings.trial);
        if memory.trial.is_none() {
            judge::clean();
            let found = Found::look(&settings?, self.source)?;
            let version = found.release.version;
            let is_there = system::installed_version().is_some_and(|it| it >= version);
            if found.package()?.is_none() || is_there {
                out.line(found.nothing_newer())?;
                return Ok(Exit::Done);
            }
            let why = if self.unattended { why_not_yet(&found, &mut memory) } else { None };
            if let Some(why) = why {
                memory.write()?;
                out.line(format_args!("hypernode {version} is not installed now: {why}"))?;
                return Ok(Exit::Done);
            }
            if !self.unattended {
                let minutes = words(u64::try_from(trial.as_millis()).unwrap_or(u64::MAX));
                note(format_args!(
                    "the node is watched with the new version, for {minutes} at most, and for as long again if the old one has to come back; after Ctrl-C the board goes on with that in the background"
                ));
            }
            judge::begin(&found, &mut memory).inspect_err(|failure| {
                if let Some(waiting) = &mut memory.waiting {
                    waiting.because(failure.message());
                    // Nothing but `update status` needs it.
                    let _ = memory.write();
                }
            })?;
        }
        judge::go_on(memory, trial / LOOKS_MAX, out)
    }
}

/// Says why the timer does not install a release yet, if so, and counts that it was looked at.
fn why_not_yet(found: &Found, memory: &mut Memory) -> Option<String> {
    let (release, settings) = (&found.release, &found.settings);
    let rejected = memory.rejected.as_ref().filter(|it| release.sequence <= it.sequence);
    if let Some(Rejected { why, .. }) = rejected {
        return Some(format!("this board has rejected it: {why}"));
    }
    let is_paused = memory.paused;
    let waiting = memory.waiting.get_or_insert_default();
    waiting.meet(release);
    let why = match settings.policy {
        Policy::Off => Some("policy is \"off\"".to_owned()),
        Policy::Notify => {
            Some("policy is \"notify\"; to install it: sudo hypernode update apply".to_owned())
        }
        Policy::Auto if is_paused => {
            Some("updates are paused, until `sudo hypernode update resume`".to_owned())
        }
        Policy::Auto => turn_of(found, waiting).or_else(|| {
            let window = settings.window.as_ref()?;
            let is_open = system::time_of_day().is_ok_and(|now| window.has(&now));
            (!is_open).then(|| "the time of day is not in the window of the settings".to_owned())
        }),
    };
    waiting.because(why.as_deref().unwrap_or("its turn has come"));
    why
}

/// Why it is not this node's turn, if so. While a node is not healthy, nobody could tell whether an update has harmed it. But perhaps
/// it needs just this update, so it waits for a day and no longer.
fn turn_of(found: &Found, waiting: &mut Waiting) -> Option<String> {
    let health = system::health(&system::status(), found.machine.version, false);
    let members = if health == Health::Healthy { system::members() } else { None };
    let Some(members) = members else {
        waiting.unwell += 1;
        let message = "the node is not healthy: `hypernode status` says what it lacks";
        return (waiting.unwell <= turn::DAY).then(|| message.to_owned());
    };
    waiting.unwell = 0;
    turn::look(waiting, &found.release, &members)
}

impl Rollback {
    pub(super) fn run(self, out: &mut Output) -> Outcome {
        let _lock = memory::lock()?;
        judge::roll_back(Memory::read()?, out)
    }
}

impl Pause {
    pub(super) fn run(self, out: &mut Output) -> Outcome {
        set_paused(true)?;
        out.line("no update is installed by itself, until `sudo hypernode update resume`")?;
        Ok(Exit::Done)
    }
}

impl Resume {
    pub(super) fn run(self, out: &mut Output) -> Outcome {
        set_paused(false)?;
        out.line("updates are installed again")?;
        Ok(Exit::Done)
    }
}

fn set_paused(paused: bool) -> Result<(), Failure> {
    let _lock = memory::lock()?;
    Memory { paused, ..Memory::read()? }.write()
}

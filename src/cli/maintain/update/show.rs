//! `update status`: which version runs, and how updates stand.

use std::path::{Path, PathBuf};

use argh::{ArgsInfo, FromArgs};
use hypernode_core::types::clock::DAY_MS;
use rustix::system::sysinfo;
use serde::Serialize;

use super::memory::{Memory, Rejected, Waiting};
use super::settings::{self, Policy, Settings};
use super::source::Source;
use super::system;
use super::trial::{LOOKS_MAX, Step, Trial};
use super::version::Version;
use super::{Found, release};
use crate::cli::exit::Exit;
use crate::cli::failure::{Failure, Outcome};
use crate::cli::input::api::Api;
use crate::cli::text::duration::words;
use crate::cli::text::output::Output;

/// The directory of the last fetched release (`systemd/hypernode-update-fetch.service`).
const FETCHED: &str = "/var/lib/hypernode-update-fetch";
/// After so long without an answer from the place of the releases something is wrong with it.
const STALE_MS: u64 = 2 * DAY_MS;

/// Say which version runs, whether a newer one waits or is on trial, and which one did not work here.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "status")]
pub struct Status {
    /// file with the publishers' keys; /etc/hypernode-update.toml otherwise
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

#[derive(Serialize)]
struct Report {
    /// The version of the installed program, by its own word; null if it does not answer.
    installed: Option<Version>,
    /// The version of the running node, by its own word; null if no node answers.
    running: Option<String>,
    /// The reason why no node answers.
    no_answer: Option<String>,
    /// Null if there are no settings, so that no publisher is trusted.
    policy: Option<Policy>,
    paused: bool,
    trial: Option<Trial>,
    waiting: Option<Waiting>,
    rejected: Option<Rejected>,
    /// Milliseconds since a release was fetched last; null if none ever was.
    fetched_ms: Option<u64>,
    /// For how many milliseconds the source has not answered. If it never did, they count from the last change of the settings or
    /// the start of the machine, whichever is later.
    silent_ms: Option<u64>,
    /// A fault in the settings, or in the release that was fetched last.
    problem: Option<Failure>,
}

impl Status {
    pub(super) fn run(self, out: &mut Output) -> Outcome {
        let settings = Settings::read(self.config.as_deref());
        let Memory { paused, trial, waiting, rejected, .. } = Memory::read()?;
        let fetched_ms = age_ms(&Path::new(FETCHED).join(release::FILE));
        // The settings may be older than the board: they can come with the image of its card.
        let uptime_ms = u64::try_from(sysinfo().uptime).unwrap_or_default() * 1000;
        let trusted_ms = age_ms(self.config.as_deref().unwrap_or(Path::new(settings::FILE)));
        let source = Source::Directory(FETCHED.into());
        let problem = match &settings {
            Err(failure) if failure.exit() == Exit::Missing => None,
            Err(failure) => Some(failure.clone()),
            Ok(_) if fetched_ms.is_none() => None,
            Ok(settings) => Found::look(settings, Some(source))
                .and_then(|found| found.package().map(|_| ()))
                .err(),
        };
        let node = Api::choose(None, None).and_then(|api| api.version());
        let report = Report {
            installed: system::installed_version(),
            no_answer: node.as_ref().err().map(|failure| failure.message().to_owned()),
            running: node.ok(),
            policy: settings.as_ref().ok().map(|settings| settings.policy),
            paused,
            trial,
            waiting,
            rejected,
            fetched_ms,
            silent_ms: fetched_ms.or(trusted_ms.map(|ms| ms.min(uptime_ms))),
            problem,
        };
        match self.json {
            true => out.json("update.status", &report)?,
            false => out.line(report.text())?,
        }
        Ok(if report.problem.is_some() || report.is_stale() { Exit::Failed } else { Exit::Done })
    }
}

/// Since a file was written; nothing if it cannot be told.
#[allow(
    clippy::disallowed_methods,
    reason = "the age of a file is told by the clock that has dated it"
)]
fn age_ms(path: &Path) -> Option<u64> {
    let written = path.metadata().ok()?.modified().ok()?;
    // A clock that was set back makes it new.
    u64::try_from(written.elapsed().unwrap_or_default().as_millis()).ok()
}

impl Report {
    fn is_stale(&self) -> bool {
        self.silent_ms.is_some_and(|ms| ms > STALE_MS)
    }

    fn text(&self) -> String {
        let installed = match self.installed {
            Some(version) => format!("hypernode {version}"),
            None => "there is no /usr/bin/hypernode that answers".to_owned(),
        };
        let running = match &self.running {
            Some(version) => format!("hypernode {version}"),
            None => self.no_answer.clone().unwrap_or_default(),
        };
        let policy = match self.policy {
            None if self.problem.is_some() => "none, until the settings are corrected",
            None => "no publisher is trusted: there is no /etc/hypernode-update.toml",
            Some(_) if self.paused => "paused, until `sudo hypernode update resume`",
            Some(Policy::Auto) => "installed by themselves",
            Some(Policy::Notify) => "only announced in the log",
            Some(Policy::Off) => "off",
        };
        let mut lines =
            vec![("installed", installed), ("running", running), ("updates", policy.to_owned())];
        if let Some(Trial { version, before, step, count, .. }) = &self.trial {
            lines.push(("trial", match step {
                Step::Install => format!("hypernode {version} is being installed"),
                Step::Watch => format!("hypernode {version}: the node is watched, look {count} of about {LOOKS_MAX}"),
                Step::GoBack => format!("hypernode {before} is being put back"),
                Step::Compare => format!("hypernode {before} is back: the node is watched with it, look {count} of about {LOOKS_MAX}"),
            }));
        }
        if self.policy.is_some() {
            lines.push((
                "fetched",
                match self.fetched_ms {
                    Some(ms) => format!("{} ago", words(ms)),
                    None => "never yet; `hypernode update check` tries it now".to_owned(),
                },
            ));
        }
        // One that was installed by hand waits no more.
        let waits = |it: &&Waiting| self.trial.is_none() && it.version > self.installed;
        let waiting = self.waiting.as_ref().filter(waits);
        if let Some(Waiting { version: Some(version), why, .. }) = waiting {
            lines.push(("waiting", format!("hypernode {version}: {why}")));
        }
        if let Some(Rejected { version, why, .. }) = &self.rejected {
            lines.push(("rejected", format!("hypernode {version}: {why}")));
        }
        if let Some(problem) = &self.problem {
            lines.push(("problem", problem.message().to_owned()));
        }
        if let Some(ms) = self.silent_ms.filter(|_| self.is_stale()) {
            lines.push((
                "problem",
                format!(
                    "no release could be fetched for {}: look at the source in the settings",
                    words(ms)
                ),
            ));
        }
        let lines: Vec<String> =
            lines.iter().map(|(name, text)| format!("{name:<10}{text}")).collect();
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_that_has_never_answered_is_a_problem_after_two_days() {
        let report = |silent_ms| Report {
            installed: None,
            running: None,
            no_answer: None,
            policy: Some(Policy::Auto),
            paused: false,
            trial: None,
            waiting: None,
            rejected: None,
            fetched_ms: None,
            silent_ms: Some(silent_ms),
            problem: None,
        };
        assert!(!report(STALE_MS).text().contains("problem"));
        assert!(report(STALE_MS + 1).text().contains("no release could be fetched for 2 d"));
    }
}

//! Collects the state of updates for `update status`.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_core::types::clock::DAY_MS;
use hypernode_units::duration::words;
use rustix::system::sysinfo;
use serde::Serialize;

use super::machine::Machine;
use super::memory::{Memory, Rejected, Waiting};
use super::next::{Facts, next_step};
use super::settings::{self, Policy, Settings};
use super::source::{FETCH_DIR, Source};
use super::stuck::StuckUpdateError;
use super::trial::Trial;
use super::version::Version;
use super::{VerifiedRelease, bridge, description, is_switched_off, release, system};

/// A release source that has not answered for this long is reported as a problem.
pub const SOURCE_STALE_AFTER_MS: u64 = 2 * DAY_MS;

#[derive(Serialize)]
pub struct UpdaterReport {
    /// The version of the installed program, by its own word; null if it does not answer.
    pub installed: Option<Version>,
    /// The version of the running node, by its own word; null if no node answers.
    pub running: Option<String>,
    /// The reason why no node answers.
    pub no_answer: Option<String>,
    /// Null if there are no settings, so that no publisher is trusted.
    pub policy: Option<Policy>,
    pub paused: bool,
    /// Whether automatic updates are switched off on the page.
    pub switched_off: bool,
    /// Whether the timer that starts the updater is disabled.
    pub timer_disabled: bool,
    pub trial: Option<Trial>,
    pub waiting: Option<Waiting>,
    pub rejected: Option<Rejected>,
    /// Milliseconds since a release was fetched last; null if none ever was.
    pub fetched_ms: Option<u64>,
    /// For how many milliseconds the source has not answered. If it never did, they count from the
    /// last change of the settings or the start of the machine, whichever is later.
    pub silent_ms: Option<u64>,
    /// Where the publishers have moved, while this machine has not followed them.
    pub moved_to: Option<String>,
    /// A fault in the settings, or why the release that was fetched last leads no further.
    pub problem: Option<CommandError>,
}

impl UpdaterReport {
    /// Reads the settings and the saved state, and asks the installed program and the node.
    pub fn collect(config: Option<&Path>) -> Result<UpdaterReport, CommandError> {
        let settings = Settings::read(config);
        let memory = Memory::read()?;
        let fetched_ms = fetched_ms();
        // The settings may be older than the board: they can come with the image of its card.
        let uptime_ms = u64::try_from(sysinfo().uptime).unwrap_or_default() * 1000;
        let settings_age_ms = age_ms(config.unwrap_or(Path::new(settings::FILE)));

        let prospect = match &settings {
            Ok(settings) => Prospect::of(settings, config.is_none(), &memory),
            Err(failure) => {
                let problem = (failure.exit() != Exit::Missing).then(|| failure.clone());
                Prospect { moved_to: None, problem }
            }
        };
        let Prospect { moved_to, mut problem } = prospect;
        if config.is_none()
            && let Some(failure) = settings::permission_problem()
        {
            problem = Some(failure);
        }

        let Memory { paused, trial, waiting, rejected, .. } = memory;
        let node = ApiClient::from_options(None, None).and_then(|api| api.version());
        Ok(UpdaterReport {
            installed: system::installed_version(),
            no_answer: node.as_ref().err().map(|failure| failure.message().to_owned()),
            running: node.ok(),
            policy: settings.as_ref().ok().map(|settings| settings.policy),
            paused,
            switched_off: is_switched_off(),
            timer_disabled: system::is_timer_disabled(),
            trial,
            waiting,
            rejected,
            fetched_ms,
            silent_ms: fetched_ms.or(settings_age_ms.map(|ms| ms.min(uptime_ms))),
            moved_to,
            problem,
        })
    }

    /// Whether the source of releases has been unreachable for too long.
    pub fn is_source_stale(&self) -> bool {
        self.silent_ms.is_some_and(|ms| ms > SOURCE_STALE_AFTER_MS)
    }
}

/// What the timer's next run will find.
struct Prospect {
    moved_to: Option<String>,
    problem: Option<CommandError>,
}

impl Prospect {
    fn of(settings: &Settings, can_move: bool, memory: &Memory) -> Prospect {
        let source = Source::Directory(FETCH_DIR.into());
        let fetched = fetched_ms().map(|_| VerifiedRelease::fetch(settings, Some(source)));
        let offer =
            fetched.as_ref().and_then(|result| result.as_ref().ok()).map(|release| &release.offer);

        let trust = if can_move { bridge::read_trust() } else { None };
        let stuck_error = next_step(Facts {
            trust: trust.as_ref(),
            offer,
            kept_bridges: &bridge::kept_bridges(),
            machine: &describe_machine(settings, memory),
            memory,
            is_unattended: true,
        })
        .into_stuck_error();

        let packaged = trust.and_then(|trust| trust.packaged?.move_from(&trust.present));
        let moved = offer.and_then(|offer| offer.moved.clone()).or(packaged);
        let stuck_error = stuck_error
            .or_else(|| description::last_refusal(settings).map(StuckUpdateError::Refused));
        Prospect {
            moved_to: moved.map(|moved| moved.to.source),
            problem: stuck_error
                .map(|stuck_error| stuck_error.failure())
                .or(fetched.and_then(Result::err)),
        }
    }
}

/// This machine, with the version that is installed if that is newer than this program.
pub(super) fn describe_machine(settings: &Settings, memory: &Memory) -> Machine {
    let mut machine =
        Machine::local(settings.channel.clone(), super::now(), bridge::sequence_in_force(memory));
    if let Some(installed) = system::installed_version() {
        machine.version = machine.version.max(installed);
    }
    machine
}

/// Says whether this machine now updates itself, after a command that should make it do so.
pub fn outlook() -> &'static str {
    let is_automatic = Settings::read(None).is_ok_and(|settings| settings.policy == Policy::Auto)
        && !Memory::read().is_ok_and(|memory| memory.paused)
        && !is_switched_off()
        && !system::is_timer_disabled();
    if settings::permission_problem().is_some() {
        "the settings file has wrong permissions; `hypernode update status` says what to do"
    } else if is_automatic {
        "this machine installs updates by itself; `hypernode update check` looks now"
    } else {
        "this machine does not install updates by itself; `hypernode update status` says why"
    }
}

/// A warning if the source has stopped answering. The release that was fetched last does not show
/// that, since it may still be valid.
pub(super) fn stale_source() -> Option<String> {
    let ms = fetched_ms().filter(|ms| *ms > SOURCE_STALE_AFTER_MS)?;
    Some(format!("no release could be fetched from the publishers for {}", words(ms)))
}

fn fetched_ms() -> Option<u64> {
    age_ms(&Path::new(FETCH_DIR).join(release::FILE))
}

/// The milliseconds since a file was modified, if that can be read.
#[allow(
    clippy::disallowed_methods,
    reason = "the age of a file is told by the clock that has dated it"
)]
fn age_ms(path: &Path) -> Option<u64> {
    let written = path.metadata().ok()?.modified().ok()?;
    // If the clock was set back, the age is zero.
    u64::try_from(written.elapsed().unwrap_or_default().as_millis()).ok()
}

//! One run of the updater: gathers the facts, and carries out what `next` decides.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_node::host::clock::milliseconds;
use hypernode_units::date;
use hypernode_units::duration::words;

use super::bridge::PackageLocation;
use super::memory::{self, Memory};
use super::next::{Candidate, Facts, Next, next_step};
use super::node_link::{self, Findings};
use super::postpone::{Board, reason_to_postpone};
use super::release::Release;
use super::settings::{self, Settings};
use super::source::Source;
use super::stuck::StuckUpdateError;
use super::trial::HEALTH_CHECKS_MAX;
use super::version::Version;
use super::{VerifiedRelease, bridge, description, ending, guards, install, status};

/// How many bridges one command follows. The timer follows one in each run.
const BRIDGES_PER_RUN_MAX: usize = 16;

/// What the updater was asked for, and what it has found.
struct Run<'a> {
    config: Option<&'a Path>,
    source: Option<Source>,
    is_unattended: bool,
    stuck_error: Option<StuckUpdateError>,
    expires_at: Option<Timestamp>,
}

/// Where a run is when it has carried out a step.
enum Progress {
    /// The settings have changed, with this message.
    Moved(String),
    TrialPrepared,
    /// The run is over, with this message.
    Done(String),
}

/// Installs a newer release if it is due, or resumes a trial. Returns the result in words.
pub fn run(
    config: Option<&Path>,
    source: Option<Source>,
    is_unattended: bool,
) -> Result<String, CommandError> {
    let _lock = memory::lock()?;
    if config.is_none() {
        bridge::keep_settings_whole()?;
    }

    let mut run = Run { config, source, is_unattended, stuck_error: None, expires_at: None };
    let result = run.update();
    run.publish(&result);
    result
}

pub fn set_paused(paused: bool) -> Result<(), CommandError> {
    let _lock = memory::lock()?;
    Memory { paused, ..Memory::read()? }.write()
}

impl Run<'_> {
    fn update(&mut self) -> Result<String, CommandError> {
        let mut memory = read_or_recover_memory()?;
        if memory.trial.is_none() {
            install::clean_up();
            if let Some(message) = self.run_until_trial(&mut memory)? {
                return Ok(message);
            }
        }

        // A trial goes on whatever has become of the settings.
        let settings = Settings::read(self.config).ok();
        let trial = settings.as_ref().map_or(settings::TRIAL, |settings| settings.trial);
        node_link::publish(settings.map(|settings| settings.policy), Findings::default());
        install::run_trial(memory, trial / HEALTH_CHECKS_MAX)
    }

    /// Returns the result in words if no trial has begun.
    fn run_until_trial(&mut self, memory: &mut Memory) -> Result<Option<String>, CommandError> {
        let choice = node_link::owners_choice(memory);
        if choice.is_switched_off() != memory.switched_off {
            memory.switched_off = choice.is_switched_off();
            memory.write()?;
        }

        for _ in 0..BRIDGES_PER_RUN_MAX {
            match self.step(memory, choice.allowed)? {
                // What the timer has fetched is from the old address.
                Progress::Moved(message) if self.source.is_some() => return Ok(Some(message)),
                Progress::Moved(message) => print_stderr(message),
                Progress::TrialPrepared => return Ok(None),
                Progress::Done(message) => return Ok(Some(message)),
            }
        }
        Ok(Some("the publishers have moved often; run this command again to go on".to_owned()))
    }

    fn step(
        &mut self,
        memory: &mut Memory,
        allowed: Option<Version>,
    ) -> Result<Progress, CommandError> {
        let settings = Settings::read(self.config)?;
        let trust = if self.config.is_none() { bridge::read_trust() } else { None };
        let machine = status::describe_machine(&settings, memory);
        let kept_bridges = bridge::kept_bridges();
        let remembered = memory.clone();
        let facts = Facts {
            trust: trust.as_ref(),
            offer: None,
            kept_bridges: &kept_bridges,
            machine: &machine,
            memory: &remembered,
            is_unattended: self.is_unattended,
        };

        // The installed package may lead on even if the old address no longer answers.
        if let Next::Follow(moved, _) = next_step(facts) {
            return bridge::follow(&moved, memory).map(Progress::Moved);
        }
        let found = VerifiedRelease::fetch(&settings, self.source.clone())?;
        let release = &found.offer.release;
        self.expires_at = Some(end_of_last_day(release));

        match next_step(Facts { offer: Some(&found.offer), ..facts }) {
            Next::Follow(moved, package) => {
                if let Some(package) = package {
                    bridge::keep(&found.description, release, package, &found.source)?;
                }
                bridge::follow(&moved, memory).map(Progress::Moved)
            }
            Next::Install(candidate) => {
                let source = self.source_of(candidate, &found);
                let board = Board::new(&settings, machine.version);
                if let Some(why) = self.postpone(candidate.release, &board, memory, allowed)? {
                    return Ok(Progress::Done(not_now(candidate.release, &why)));
                }
                self.begin_trial(candidate, &source, &board, memory)?;
                Ok(Progress::TrialPrepared)
            }
            Next::AwaitFix(why) => {
                Ok(Progress::Done(not_now(release, &format!("this board has rejected it: {why}"))))
            }
            Next::Rest | Next::Fetch => {
                bridge::forget_up_to(machine.version);
                Ok(Progress::Done(found.up_to_date_message()))
            }
            Next::Stop(why) => {
                let failure = why.failure();
                self.stuck_error = Some(why);
                Err(failure)
            }
        }
    }

    fn source_of(&self, candidate: Candidate<'_>, found: &VerifiedRelease) -> Source {
        if !candidate.is_kept {
            return found.source.clone();
        }
        match bridge::find_package(candidate.release.version, candidate.package) {
            // The timer has no network, and `update download` has put it beside the release.
            PackageLocation::OldAddress(_) if self.source.is_some() => found.source.clone(),
            place @ (PackageLocation::OldAddress(_) | PackageLocation::Kept(_)) => {
                place.into_source()
            }
        }
    }

    /// Returns why the timer must wait with this release, if it must.
    fn postpone(
        &self,
        release: &Release,
        board: &Board<'_>,
        memory: &mut Memory,
        allowed: Option<Version>,
    ) -> Result<Option<String>, CommandError> {
        if !self.is_unattended {
            return Ok(None);
        }

        if let Some(waiting) = &mut memory.waiting
            && waiting.pause > 0
            && waiting.version == Some(release.version)
        {
            waiting.pause -= 1;
            let failure = CommandError::new(Exit::Later, "update_refused", waiting.why.clone());
            memory.write()?;
            return Err(failure);
        }

        let why = reason_to_postpone(release, board, memory, allowed);
        if why.is_some() {
            memory.write()?;
        }
        Ok(why)
    }

    fn begin_trial(
        &self,
        candidate: Candidate<'_>,
        source: &Source,
        board: &Board<'_>,
        memory: &mut Memory,
    ) -> Result<(), CommandError> {
        if let Some(why) = guards::find_refusal() {
            if let Some(waiting) = &mut memory.waiting {
                waiting.set_reason(&why);
            }
            memory.write()?;
            let message = not_now(candidate.release, &why);
            return Err(CommandError::new(Exit::Later, "update_blocked", message));
        }

        if !self.is_unattended {
            if candidate.is_kept {
                print_stderr(
                    "the newest release needs a step between, so run this command again afterwards",
                );
            }
            let minutes = words(milliseconds(board.settings.trial));
            print_stderr(format_args!(
                "the new version is watched for {minutes} at most, and on a coin's network until it has voted and earned"
            ));
            print_stderr(
                "going back would take as long again. After Ctrl-C, the board goes on by itself",
            );
        }

        let prepared = install::prepare_trial(candidate, source, memory, || board.look().clone());
        if let (Err(failure), Some(waiting)) = (&prepared, &mut memory.waiting) {
            waiting.record_failure(failure.message());
            // Only `update status` shows the reason, so a failed write can be ignored.
            let _ = memory.write();
        }
        prepared
    }

    /// Leaves the result for the page and the phone.
    fn publish(mut self, result: &Result<String, CommandError>) {
        let settings = Settings::read(self.config).ok();
        let silence = match result {
            // The timer reads only what was fetched before, and that directory means nothing to the owner.
            Err(failure) if self.is_unattended && failure.exit() == Exit::Unreachable => {
                Some("no release could be fetched from the publishers".to_owned())
            }
            _ => status::stale_source(),
        };
        if silence.is_some() && self.stuck_error.is_none() {
            let refusal = settings.as_ref().and_then(description::last_refusal);
            self.stuck_error = refusal.map(StuckUpdateError::Refused);
        }

        let problem = match (&self.stuck_error, result) {
            (Some(why), _) => {
                let failure = why.failure();
                let remedy = why.remedy().text();
                Some(format!("{}. To get further releases, {remedy}", failure.message()))
            }
            (None, Err(failure)) if ending::is_inconclusive(failure) => silence,
            (None, Err(failure)) if !self.is_unattended || failure.exit() != Exit::Unreachable => {
                Some(failure.message().to_owned())
            }
            (None, _) => silence,
        };
        let remedy = self.stuck_error.map(|stuck_error| stuck_error.remedy());
        let findings = Findings { problem, remedy, expires_at: self.expires_at };
        node_link::publish(settings.map(|settings| settings.policy), findings);
    }
}

fn read_or_recover_memory() -> Result<Memory, CommandError> {
    match Memory::read() {
        Err(failure) if failure.exit() == Exit::Damaged => {
            print_stderr(failure.line());
            Memory::report_loss();
            let recovered = install::recover_state();
            recovered.write()?;
            Ok(recovered)
        }
        other => other,
    }
}

fn not_now(release: &Release, why: &str) -> String {
    format!("hypernode {} is not installed now: {why}", release.version)
}

fn end_of_last_day(release: &Release) -> Timestamp {
    date::timestamp(release.expires.into()).unwrap_or_default().plus(DAY_MS)
}

//! Installs a new version, tests it, and rolls it back if needed. `trial` decides each step, and
//! this file carries it out.
//!
//! Everything that is needed to finish or to take back an update is in one directory before
//! anything is installed: the new package, a package of the version that runs, and a copy of this
//! program. The timer starts that copy as long as it is there. So the old version judges the new
//! one, also after a power cut, and even if the new one cannot start.

use std::fmt::Display;
use std::fs;
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file::write_failure;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_node::host::clock::{milliseconds, sleep};
use hypernode_units::duration::words;

use super::look::Look;
use super::memory::{self, Memory, Rejected};
use super::next::Candidate;
use super::partial::PARTIAL_DIR;
use super::source::Source;
use super::trial::{EARNING_ROUNDS_MAX, Step, Trial, TrialResult};
use super::version::Version;
use super::{ending, guards, package, system};

/// The package of the new version, that of the version before, and a copy of the program before.
const NEW_PACKAGE: &str = "new.deb";
const OLD_PACKAGE: &str = "before.deb";
const OLD_PROGRAM: &str = "hypernode";
/// The first pause after a failed attempt of a manual rollback, and the longest after any attempt.
const RETRY_DELAY: Duration = Duration::from_secs(10);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(3600);

/// Deletes what a power cut has left of an update that is over. Above all the copy of the old
/// program, which the timer would start for ever.
pub(crate) fn clean_up() {
    memory::delete_files_except(&[OLD_PACKAGE, PARTIAL_DIR]);
}

/// Rebuilds the state after its file was damaged. If files of a trial exist, its progress is
/// unknown, so the previous version is restored. The release can be tried again later.
pub(crate) fn recover_state() -> Memory {
    let mut memory = Memory::default();
    if let Ok(before) = system::version_of(&memory::path(OLD_PACKAGE))
        && memory::path(OLD_PROGRAM).exists()
    {
        let installed = system::installed_version().unwrap_or(before);
        let mut trial = Trial::new(0, installed, before);
        trial.start_rollback("the memory of the update was damaged".to_owned());
        memory.trial = Some(trial);
    }
    memory
}

/// Prepares everything that is needed to install a release and to take it back.
pub(super) fn prepare_trial(
    candidate: Candidate<'_>,
    source: &Source,
    memory: &mut Memory,
    look: impl FnOnce() -> Look,
) -> Result<(), CommandError> {
    let Candidate { release, package, sequence, .. } = candidate;
    let version = release.version;

    let path = package::download(package, source, &memory::path(""))?;
    let new_package = memory::path(NEW_PACKAGE);
    fs::rename(path, &new_package).map_err(|error| write_failure(&new_package, &error))?;

    // These obstacles are on this machine and may pass, so the release is not rejected for them.
    let refusal =
        guards::find_unfinished_dependency(&new_package).or_else(|| guards::ask_apt(&new_package));
    if let Some(why) = refusal {
        return Err(not_installed(version, why));
    }
    // A defect is in the package itself, so the timer must not try it again.
    let defect = system::find_defect(&new_package, version)
        .map_err(|error| not_installed(version, error))?;
    if let Some(why) = defect {
        memory.reject(Rejected { sequence, version, why: why.clone() });
        memory.waiting = None;
        memory.write()?;
        return Err(not_installed(version, why));
    }

    // The package of the version before is about to be overwritten, so `rollback` must not use it.
    memory.replaced_by = None;
    memory.write()?;
    system::repack_installed(&memory::path(OLD_PACKAGE))
        .map_err(|error| not_installed(version, error))?;
    let program = fs::read("/proc/self/exe").map_err(|error| {
        not_installed(version, format!("the running program cannot be read: {error}"))
    })?;
    memory::write_file(OLD_PROGRAM, 0o755, &program)?;

    let before = system::installed_version().unwrap_or(Version::of_this_program());
    memory.trial = Some(Trial::new(sequence, version, before).compared_with(&look()));
    memory.replaced_by = Some(version);
    memory.write()
}

fn not_installed(version: Version, why: impl Display) -> CommandError {
    let message = format!("hypernode {version} is not installed: {why}");
    CommandError::new(Exit::Failed, "update_refused", message).action("nothing was changed")
}

/// Runs the current trial to its end, saving the state after each step. Returns the result in
/// words.
pub(crate) fn run_trial(mut memory: Memory, every: Duration) -> Result<String, CommandError> {
    let mut pause = every;
    loop {
        let trial = memory.trial.as_mut().expect("a trial has begun");
        let installed = system::installed_version();
        if installed.is_some_and(|version| version != trial.version && version != trial.before) {
            return finish_trial(memory, TrialResult::Superseded);
        }
        match trial.step {
            Step::GoBack => {
                check_dependencies(trial)?;
                install(trial, &mut pause);
            }
            Step::Install => {
                check_dependencies(trial)?;
                trial.count_install_attempt();
                save_or_warn(&memory);
                if let Some(trial) = &mut memory.trial {
                    install(trial, &mut pause);
                }
            }
            Step::Watch | Step::Compare => {
                let result = trial.result_without_checks().or_else(|| check(trial, every));
                if let Some(result) = result {
                    return finish_trial(memory, result);
                }
            }
        }
        save_or_warn(&memory);
    }
}

/// Saves the state, and only logs an error: a trial must go on when the disk is full.
fn save_or_warn(memory: &Memory) {
    if let Err(failure) = memory.write() {
        print_stderr(failure.line());
    }
}

/// The package that the trial has to install next, and its version.
fn next_package(trial: &Trial) -> (&'static str, Version) {
    match trial.step {
        Step::Install | Step::Watch => (NEW_PACKAGE, trial.version),
        Step::GoBack | Step::Compare => (OLD_PACKAGE, trial.before),
    }
}

/// Fails while dpkg could not finish the next installation. The timer's next run goes on from here.
fn check_dependencies(trial: &Trial) -> Result<(), CommandError> {
    let (package, version) = next_package(trial);
    if let Some(why) = guards::find_unfinished_dependency(&memory::path(package)) {
        let message = format!("hypernode {version} is not installed now: {why}");
        return Err(CommandError::new(Exit::Later, "update_blocked", message));
    }
    Ok(())
}

/// Installs the new version, or the one from before. After an error there is nothing better to do
/// than to try again: another program may be installing something just now. `pause` grows each time.
fn install(trial: &mut Trial, pause: &mut Duration) {
    let (package, version) = next_package(trial);
    let why = trial.why.as_ref().map(|why| format!(" again: {why}")).unwrap_or_default();
    print_stderr(format_args!("installing hypernode {version}{why}"));
    match system::install(&memory::path(package)) {
        Ok(()) => trial.mark_installed(),
        Err(why) => {
            print_stderr(format_args!("it could not be installed, and is tried again: {why}"));
            sleep(*pause);
            *pause = RETRY_DELAY_MAX.min(*pause * 2);
        }
    }
}

/// Waits, and then looks at the board. Returns the result if that ends the trial.
fn check(trial: &mut Trial, every: Duration) -> Option<TrialResult> {
    sleep(every);
    let has_awaited_vote = trial.awaits_vote;
    let has_awaited_earnings = trial.awaits_earnings;
    if let Some(result) = trial.record_check(&system::look(), milliseconds(every)) {
        return Some(result);
    }

    if trial.awaits_vote
        && !has_awaited_vote
        && let Some(voting) = trial.baseline.voting
    {
        let round = words(voting.round_ms);
        print_stderr(format_args!(
            "the node is well; it has yet to vote, which it does within {round}"
        ));
    }

    if trial.awaits_earnings
        && !has_awaited_earnings
        && let Some(earning) = &trial.earning
    {
        let longest = words(EARNING_ROUNDS_MAX.saturating_mul(earning.round_ms));
        print_stderr(format_args!(
            "the node is well; the next seals show whether it earns, which takes {longest} at most"
        ));
    }
    None
}

/// Records the result of a trial, deletes its files, and returns the result in words.
fn finish_trial(mut memory: Memory, result: TrialResult) -> Result<String, CommandError> {
    let outcome = ending::end_trial(&mut memory, result);
    memory.write()?;
    clean_up();
    outcome
}

/// Reinstalls the version from before the last update at the owner's request, and returns that
/// version.
pub fn roll_back() -> Result<Version, CommandError> {
    let _lock = memory::lock()?;
    let mut memory = Memory::read()?;
    let installed = system::installed_version();

    // If another version was installed by hand since the last update, the kept package may be too
    // old to read what that version has written.
    let is_update_on_trial = memory.trial.is_some();
    let is_last_update_installed = installed == memory.replaced_by;
    let before = match system::version_of(&memory::path(OLD_PACKAGE)) {
        Ok(kept) if is_update_on_trial || is_last_update_installed => kept,
        _ => {
            let message = "the version before the installed one is not kept here";
            return Err(CommandError::new(Exit::Missing, "no_version_before", message)
                .action("install the package that you want with `apt install`"));
        }
    };

    let installed = installed.unwrap_or(Version::of_this_program());
    let mut trial = ending::begin_rollback(&mut memory, installed, before);
    memory.write()?;
    let mut pause = RETRY_DELAY;
    while trial.step == Step::GoBack {
        check_dependencies(&trial)?;
        install(&mut trial, &mut pause);
    }
    memory.trial = None;
    memory.write()?;
    memory::delete_files_except(&[]);
    Ok(before)
}

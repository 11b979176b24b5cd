//! Decides whether to install a release now, and starts or resumes its trial.

use std::path::Path;

use super::look::Look;
use super::memory::{self, Memory, Waiting};
use super::settings::{self, Policy, Settings};
use super::source::Source;
use super::trial::HEALTH_CHECKS_MAX;
use super::version::Version;
use super::{VerifiedRelease, bridge, guards, install, node_link, status, system, turn};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::file;
use crate::base::text::output::print_stderr;
use crate::units::duration::words;

/// Installs a newer release if it is due, or resumes a trial. Returns the result in words.
pub(crate) fn run(
    config: Option<&Path>,
    source: Option<Source>,
    unattended: bool,
) -> Result<String, Failure> {
    let _lock = memory::lock()?;
    if config.is_none() {
        keep_settings_whole()?;
    }
    let policy = Settings::read(config).ok().map(|settings| settings.policy);
    let result = match config.map_or_else(cross_bridge, |_| Ok(None)) {
        // What the timer has fetched is from the old place.
        Ok(Some(message)) if source.is_some() => Ok(message),
        Ok(message) => {
            message.iter().for_each(print_stderr);
            install_if_due(Settings::read(config), source, unattended)
        }
        Err(failure) => Err(failure),
    };
    let problem = match &result {
        // The timer reads only what was fetched before, and that directory means nothing to the owner.
        Err(failure) if unattended && failure.exit() == Exit::Unreachable => {
            Some("no release could be fetched from the publishers".to_owned())
        }
        Err(failure) => Some(failure.message().to_owned()),
        Ok(_) => status::stale_source(),
    };
    node_link::publish(policy, problem);
    result
}

/// Remembers the settings, and puts them back if their file has become empty, as after a power cut
/// in an editor.
fn keep_settings_whole() -> Result<(), Failure> {
    let (path, memory) = (Path::new(settings::FILE), Memory::read().ok());
    let Some((bytes, memory)) = std::fs::read(path).ok().zip(memory) else { return Ok(()) };
    if let Some(kept) = memory.settings.as_ref().filter(|_| bytes.iter().all(|it| *it == 0)) {
        print_stderr(format_args!("{} was empty, and is restored", settings::FILE));
        return file::replace_keeping_mode(path, kept);
    }
    let text = String::from_utf8(bytes).ok().filter(|it| Settings::parse(it).is_ok());
    if text.is_some() && text != memory.settings {
        // A trial must go on when the disk is full.
        let _ = Memory { settings: text, ..memory }.write();
    }
    Ok(())
}

/// A bridge counts only once it has passed its trial.
fn cross_bridge() -> Result<Option<String>, Failure> {
    let memory = Memory::read().ok().filter(|it| it.trial.is_none());
    memory.map_or(Ok(None), |mut it| bridge::cross(&mut it))
}

fn install_if_due(
    settings: Result<Settings, Failure>,
    source: Option<Source>,
    unattended: bool,
) -> Result<String, Failure> {
    let mut memory = Memory::read().or_else(|failure| match failure.exit() {
        Exit::Damaged => {
            print_stderr(failure.line());
            Memory::report_loss();
            let recovered = install::recover_state();
            recovered.write().map(|()| recovered)
        }
        _ => Err(failure),
    })?;
    let policy = settings.as_ref().ok().map(|settings| settings.policy);
    // A trial goes on whatever has become of the settings.
    let trial = settings.as_ref().map_or(settings::TRIAL, |settings| settings.trial);
    if memory.trial.is_none() {
        install::clean_up();
        let choice = node_link::owners_choice(&memory);
        if choice.is_switched_off() != memory.switched_off {
            memory.switched_off = choice.is_switched_off();
            memory.write()?;
        }
        let found = VerifiedRelease::fetch(&settings?, source)?;
        let version = found.release.version;
        let is_there = system::installed_version().is_some_and(|it| it >= version);
        if found.package()?.is_none() || is_there {
            return Ok(found.up_to_date_message());
        }
        let is_pausing = |it: &&mut Waiting| it.pause > 0 && it.version == Some(version);
        if let Some(waiting) = memory.waiting.as_mut().filter(is_pausing).filter(|_| unattended) {
            waiting.pause -= 1;
            let failure = Failure::new(Exit::Later, "update_refused", waiting.why.clone());
            return memory.write().and(Err(failure));
        }
        let why =
            if unattended { reason_to_postpone(&found, &mut memory, choice.allowed) } else { None };
        if let Some(why) = why {
            memory.write()?;
            return Ok(format!("hypernode {version} is not installed now: {why}"));
        }
        if let Some(why) = guards::find_obstacle() {
            memory.waiting.iter_mut().for_each(|it| it.set_reason(&why));
            let message = format!("hypernode {version} is not installed now: {why}");
            return memory.write().and(Err(Failure::new(Exit::Later, "update_blocked", message)));
        }
        if !unattended {
            let minutes = words(u64::try_from(trial.as_millis()).unwrap_or(u64::MAX));
            print_stderr(format_args!(
                "the node is watched with the new version, for {minutes} at most, and on a coin's network until it has voted; it takes as long again if the old one has to come back; after Ctrl-C the board goes on with that in the background"
            ));
        }
        install::prepare_trial(&found, &mut memory).inspect_err(|failure| {
            if let Some(waiting) = &mut memory.waiting {
                waiting.record_failure(failure.message());
                // Only `update status` shows the reason, so a failed write can be ignored.
                let _ = memory.write();
            }
        })?;
    }
    node_link::publish(policy, None);
    install::run_trial(memory, trial / HEALTH_CHECKS_MAX)
}

/// Returns why an unattended update must still wait, if it must, and counts this run of the timer.
/// If the owner has `allowed` this version, it waits neither for a command nor for its turn.
fn reason_to_postpone(
    found: &VerifiedRelease,
    memory: &mut Memory,
    allowed: Option<Version>,
) -> Option<String> {
    let (release, settings) = (&found.release, &found.settings);
    if let Some(why) = memory.why_rejected(release) {
        return Some(format!("this board has rejected it: {why}"));
    }
    let (is_paused, is_switched_off) = (memory.paused, memory.switched_off);
    let waiting = memory.waiting.get_or_insert_default();
    waiting.reset_if_newer(release);
    let is_allowed = allowed == Some(release.version);
    let outside_window = || {
        let window = settings.window.as_ref()?;
        let is_open = system::time_of_day().is_ok_and(|now| window.has(&now));
        (!is_open).then(|| "the time of day is not in the window of the settings".to_owned())
    };
    let why = match settings.policy {
        Policy::Off => Some("policy is \"off\"".to_owned()),
        Policy::Notify if !is_allowed => {
            Some("policy is \"notify\"; to install it: sudo hypernode update apply".to_owned())
        }
        Policy::Auto | Policy::Notify if is_paused => {
            Some("updates are paused, until `sudo hypernode update resume`".to_owned())
        }
        Policy::Auto if is_switched_off && !is_allowed => {
            Some("automatic updates are switched off on the page".to_owned())
        }
        Policy::Auto if !is_allowed => reason_not_our_turn(found, waiting).or_else(outside_window),
        Policy::Auto | Policy::Notify => {
            // So each inconclusive trial counts, and one consent cannot start them without end.
            waiting.unwell = 0;
            outside_window()
        }
    };
    waiting.set_reason(why.as_deref().unwrap_or("its turn has come"));
    why
}

/// Why it is not this node's turn, if so. While a node is not healthy, it is hard to tell whether an
/// update has harmed it. But perhaps it needs just this update, so it waits for a day and no
/// longer.
fn reason_not_our_turn(found: &VerifiedRelease, waiting: &mut Waiting) -> Option<String> {
    let node = match system::look_closely(found.settings.trial / HEALTH_CHECKS_MAX) {
        // These take no part, so nobody would miss them.
        Look::Down | Look::SetupPage { .. } => return None,
        Look::Running(node) if node.is_outdated => return None,
        Look::Running(node) => Some(node),
        Look::Opening => None,
    };

    let well = node.filter(|it| it.is_well() && it.version == Some(found.machine.version));
    let Some((node, members)) = well.and_then(|it| Some((it, system::members()?))) else {
        waiting.unwell += 1;
        let message = "the node is not healthy: `hypernode status` says what it lacks";
        return (waiting.unwell <= turn::TIMER_RUNS_PER_DAY).then(|| message.to_owned());
    };

    waiting.unwell = 0;
    let proof_runs = turn::runs_to_prove_release(node.coin.map(|it| it.round_ms));
    turn::reason_to_wait(waiting, &found.release, &members, proof_runs)
}

pub(crate) fn set_paused(paused: bool) -> Result<(), Failure> {
    let _lock = memory::lock()?;
    Memory { paused, ..Memory::read()? }.write()
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::Timestamp;

    use super::*;
    use crate::services::update::machine::Machine;
    use crate::services::update::memory::Rejected;
    use crate::services::update::release::Release;

    fn found(policy: Policy) -> VerifiedRelease {
        let text = "product = 'hypernode'\nchannel = 'stable'\nsequence = 7\nversion = '9.0.0'\n\
            oldest = '0.1.0'\nexpires = 2030-01-01\nurgency = 'normal'\nsign_state_format = 1\npackages = []";
        let (source, channel) = (Source::Directory("unused".into()), String::new());
        let (keys, trial) = (Vec::new(), settings::TRIAL);
        VerifiedRelease {
            release: Release::parse(text).unwrap(),
            manifest_and_signatures: Default::default(),
            source: source.clone(),
            machine: Machine::local(channel.clone(), Timestamp(0), 0),
            settings: Settings { source, keys, channel, policy, window: None, trial },
        }
    }

    #[test]
    fn switch_on_the_page_holds_back_all_but_an_allowed_version() {
        let mut memory = Memory { switched_off: true, ..Memory::default() };
        let mut why = |allowed: &str| {
            reason_to_postpone(&found(Policy::Auto), &mut memory, allowed.parse().ok())
        };
        assert!(why("").unwrap().contains("switched off"));
        assert_eq!(why("9.0.0"), None);
    }

    #[test]
    fn consent_ends_the_wait_of_one_version_and_overrides_no_refusal() {
        let waits = |policy, memory: &Memory, allowed: &str| {
            reason_to_postpone(&found(policy), &mut memory.clone(), allowed.parse().ok()).is_some()
        };
        let fresh = Memory::default();
        assert!(!waits(Policy::Notify, &fresh, "9.0.0") && !waits(Policy::Auto, &fresh, "9.0.0"));
        assert!(waits(Policy::Notify, &fresh, "") && waits(Policy::Notify, &fresh, "9.0.1"));
        assert!(waits(Policy::Off, &fresh, "9.0.0"));
        assert!(waits(Policy::Notify, &Memory { paused: true, ..fresh.clone() }, "9.0.0"));
        let version = "9.0.0".parse().unwrap();
        let rejected = Some(Rejected { sequence: 7, version, why: String::new() });
        assert!(waits(Policy::Auto, &Memory { rejected, ..fresh }, "9.0.0"));
    }

    #[test]
    fn rejected_version_stays_rejected_when_it_is_renewed() {
        let (renewed, mut memory) = (found(Policy::Auto), Memory::default());
        for (version, waits) in [("9.1.0", false), ("9.0.0", true), ("9.2.0", true)] {
            memory.reject(Rejected {
                sequence: 6,
                version: version.parse().unwrap(),
                why: String::new(),
            });
            let why = reason_to_postpone(&renewed, &mut memory, Some(renewed.release.version));
            assert_eq!(why.is_some(), waits, "after {version}");
        }
    }
}

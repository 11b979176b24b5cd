//! Whether the timer must wait with a release: for its owner, for the time of day, or for its turn.

use std::cell::OnceCell;

use super::look::Look;
use super::memory::{Memory, Waiting};
use super::release::Release;
use super::settings::{Policy, Settings};
use super::trial::HEALTH_CHECKS_MAX;
use super::version::Version;
use super::{system, turn};

/// The board before an update. A look at it can take minutes, so there is one at most.
pub(super) struct Board<'a> {
    pub settings: &'a Settings,
    installed: Version,
    look: OnceCell<Look>,
}

impl<'a> Board<'a> {
    pub(super) fn new(settings: &'a Settings, installed: Version) -> Board<'a> {
        Board { settings, installed, look: OnceCell::new() }
    }

    pub(super) fn look(&self) -> &Look {
        self.look.get_or_init(|| system::look_closely(self.settings.trial / HEALTH_CHECKS_MAX))
    }
}

/// Returns why an unattended update must still wait, if it must, and counts this run of the timer.
/// If the owner has `allowed` this version, it waits neither for a command nor for its turn.
pub(super) fn reason_to_postpone(
    release: &Release,
    board: &Board<'_>,
    memory: &mut Memory,
    allowed: Option<Version>,
) -> Option<String> {
    let settings = board.settings;
    let is_paused = memory.paused;
    let is_switched_off = memory.switched_off;
    let waiting = memory.waiting.get_or_insert_default();
    waiting.reset_if_newer(release);
    let is_allowed = allowed == Some(release.version);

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
        Policy::Auto if !is_allowed => {
            reason_not_our_turn(release, board, waiting).or_else(|| reason_outside_window(settings))
        }
        Policy::Auto | Policy::Notify => {
            // The owner has allowed this version. An inconclusive trial counts towards the limit only
            // if `unwell` is 0, so without this reset one consent could start trials without end.
            waiting.unwell = 0;
            reason_outside_window(settings)
        }
    };
    waiting.set_reason(why.as_deref().unwrap_or("its turn has come"));
    why
}

/// Why the time of day forbids an update, if it does.
fn reason_outside_window(settings: &Settings) -> Option<String> {
    let window = settings.window.as_ref()?;
    if system::time_of_day().is_ok_and(|now| window.has_run_at(&now)) {
        return None;
    }
    Some("the time of day is not in the window of the settings".to_owned())
}

/// Why it is not this node's turn, if so. While a node is not healthy, it is hard to tell whether an
/// update has harmed it. But perhaps it needs just this update, so it waits only for a day, and then
/// for its turn during the second day.
fn reason_not_our_turn(
    release: &Release,
    board: &Board<'_>,
    waiting: &mut Waiting,
) -> Option<String> {
    let node = match board.look() {
        // These take no part, so nobody would miss them.
        Look::Down | Look::SetupPage { .. } => return None,
        Look::Running(node) if node.is_outdated => return None,
        Look::Running(node) => Some(node),
        Look::Opening => None,
    };

    let healthy_node = node.filter(|node| node.is_well() && node.version == Some(board.installed));
    let members = if node.is_some() { system::members() } else { None };
    let (Some(node), Some(members)) = (healthy_node, &members) else {
        waiting.unwell += 1;
        let message = "the node is not healthy: `hypernode status` says what it lacks";
        let runs = turn::runs_to_wait_unwell(release, members.as_ref());
        if waiting.unwell > runs {
            return None;
        }
        return Some(message.to_owned());
    };

    waiting.unwell = 0;
    let proof_runs = turn::runs_to_prove_release(node.coin.map(|coin| coin.round_ms));
    turn::reason_to_wait(waiting, release, members, proof_runs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::update::settings::TRIAL;
    use crate::update::source::Source;

    fn why(policy: Policy, memory: &Memory, allowed: &str) -> Option<String> {
        let text = "product = 'hypernode'\nchannel = 'stable'\nsequence = 7\nversion = '9.0.0'\n\
            oldest = '0.1.0'\nexpires = 2030-01-01\nurgency = 'normal'\nsign_state_format = 1\npackages = []";
        let settings = Settings {
            source: Source::Directory("unused".into()),
            keys: Vec::new(),
            channel: String::new(),
            policy,
            window: None,
            trial: TRIAL,
        };
        let board = Board::new(&settings, Version::of_this_program());
        let release = Release::parse(text).unwrap();
        reason_to_postpone(&release, &board, &mut memory.clone(), allowed.parse().ok())
    }

    #[test]
    fn switch_on_the_page_holds_back_all_but_an_allowed_version() {
        let memory = Memory { switched_off: true, ..Memory::default() };
        assert!(why(Policy::Auto, &memory, "").unwrap().contains("switched off"));
        assert_eq!(why(Policy::Auto, &memory, "9.0.0"), None);
    }

    #[test]
    fn consent_ends_the_wait_of_one_version_and_overrides_no_refusal() {
        let waits = |policy, memory: &Memory, allowed: &str| why(policy, memory, allowed).is_some();
        let fresh = Memory::default();
        assert!(!waits(Policy::Notify, &fresh, "9.0.0") && !waits(Policy::Auto, &fresh, "9.0.0"));
        assert!(waits(Policy::Notify, &fresh, "") && waits(Policy::Notify, &fresh, "9.0.1"));
        assert!(waits(Policy::Off, &fresh, "9.0.0"));
        assert!(waits(Policy::Notify, &Memory { paused: true, ..fresh }, "9.0.0"));
    }
}

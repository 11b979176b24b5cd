//! The trial of a new version: it stays only if the node is healthy with it.
//!
//! A new version can crash, hang, or run and find no members, and nobody looks after the board. So
//! the version from before is kept, and the node is looked at once a minute. If it gets healthy,
//! the new version stays. If not, the old one is put back.
//!
//! But perhaps nobody could have been healthy in that time, because the network was down. So the
//! old version is watched in the same way. Only if the node is healthy with that one, the new
//! version was to blame, and is never installed here again.
//!
//! This file only counts and decides. `install` carries out the steps and saves the trial after
//! each, so that it resumes after a power cut.

use serde::{Deserialize, Serialize};

use super::version::Version;

/// A version is rolled back if the node is still unhealthy after this many checks. By default they
/// are a minute apart.
pub(crate) const HEALTH_CHECKS_MAX: u32 = 30;
/// A version passes after this many consecutive healthy checks.
const HEALTHY_CHECKS_NEEDED: u32 = 10;
/// A version is rolled back after this many consecutive checks without an answer.
const DOWN_CHECKS_MAX: u32 = 5;
/// How often the installation is tried: the power may go each time, or another program may be
/// installing something.
const INSTALL_ATTEMPTS_MAX: u32 = 10;

/// A new version that has to prove itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Trial {
    /// The sequence number of the release.
    pub sequence: u64,
    pub version: Version,
    /// The version that ran before.
    pub before: Version,
    /// Whether other members were connected before the update. If so, the node counts as healthy
    /// only while one is connected.
    pub needs_others: bool,
    /// Whether the node was too old for its network before the update. A bridge may be too old as
    /// well, and must pass all the same, or the node would never reach a newer version.
    #[serde(default)]
    pub was_outdated: bool,
    pub step: Step,
    /// The number of health checks or installation attempts in the current step.
    pub count: u32,
    /// How many consecutive checks have found the node healthy, or down. At most one of the two is
    /// above zero.
    healthy: u32,
    down: u32,
    /// Whether the new version has been installed. If not, it is not to blame.
    was_installed: bool,
    /// The node's uptime at the last check.
    uptime_ms: u64,
    /// The reason for the rollback.
    pub why: Option<String>,
}

/// What has to be done next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    Install,
    /// The new version runs: is the node healthy?
    Watch,
    GoBack,
    /// The old version runs again: is the node healthy with that one?
    Compare,
}

/// The result of one health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    /// The node runs, but is starting, syncing, or cut off from the others.
    Unhealthy,
    /// The node runs, but its version is too old for its network.
    Outdated,
    /// The node does not answer.
    Down,
}

/// How a trial ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TrialResult {
    Good,
    /// The new version is to blame: the old one is back, and the node is healthy with it.
    Bad(String),
    /// The old version is back, and the node is not healthy with that one either; or the new one
    /// could not be installed.
    Inconclusive(String),
    /// The owner has installed another version in the meantime.
    Superseded,
}

impl Trial {
    pub(crate) fn new(
        sequence: u64,
        version: Version,
        before: Version,
        needs_others: bool,
    ) -> Trial {
        let (step, why) = (Step::Install, None);
        Trial {
            sequence,
            version,
            before,
            needs_others,
            was_outdated: false,
            step,
            count: 0,
            healthy: 0,
            down: 0,
            was_installed: false,
            uptime_ms: 0,
            why,
        }
    }

    /// Counts an attempt to install the new version, and starts a rollback after too many.
    pub(crate) fn count_install_attempt(&mut self) {
        self.count += 1;
        if self.count > INSTALL_ATTEMPTS_MAX {
            self.start_rollback("it could not be installed".to_owned());
        }
    }

    /// Moves on to health checks after a package has been installed.
    pub(crate) fn mark_installed(&mut self) {
        match self.step {
            Step::Install => {
                self.was_installed = true;
                self.begin(Step::Watch);
            }
            Step::GoBack => self.begin(Step::Compare),
            Step::Watch | Step::Compare => {}
        }
    }

    /// Gives up the new version, so that the next step reinstalls the old one.
    pub(crate) fn start_rollback(&mut self, why: String) {
        self.why = Some(why);
        self.begin(Step::GoBack);
    }

    /// Records a health check, made `every_ms` after the previous one. Returns the result if the
    /// trial is over.
    pub(crate) fn record_check(
        &mut self,
        found: Health,
        uptime_ms: u64,
        every_ms: u64,
    ) -> Option<TrialResult> {
        self.count += 1;
        let found =
            if found == Health::Outdated && self.was_outdated { Health::Healthy } else { found };
        // If the uptime has not grown since the last check, the node has restarted.
        let least = if self.uptime_ms == 0 { 0 } else { self.uptime_ms + every_ms / 2 };
        let has_crashed = found == Health::Healthy && uptime_ms < least;
        let found = if has_crashed { Health::Unhealthy } else { found };
        self.uptime_ms = uptime_ms;
        self.healthy = if found == Health::Healthy { self.healthy + 1 } else { 0 };
        self.down = if found == Health::Down { self.down + 1 } else { 0 };
        let why = || self.why.clone().unwrap_or_default();
        if self.healthy >= HEALTHY_CHECKS_NEEDED {
            return Some(match self.step {
                Step::Compare if self.was_installed => TrialResult::Bad(why()),
                Step::Compare => TrialResult::Inconclusive(why()),
                Step::Install | Step::Watch | Step::GoBack => TrialResult::Good,
            });
        }
        let fault = if self.down >= DOWN_CHECKS_MAX {
            "the node did not run with it"
        } else if self.count >= HEALTH_CHECKS_MAX && self.healthy == 0 {
            "the node did not get healthy with it"
        } else {
            return None;
        };
        if self.step == Step::Compare {
            return Some(TrialResult::Inconclusive(why()));
        }
        self.start_rollback(fault.to_owned());
        None
    }

    fn begin(&mut self, step: Step) {
        (self.step, self.count, self.healthy, self.down) = (step, 0, 0, 0);
        self.uptime_ms = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trial() -> Trial {
        let version = |text: &str| text.parse().expect("a version");
        let mut trial = Trial::new(7, version("0.2.0"), version("0.1.0"), true);
        trial.count_install_attempt();
        trial.mark_installed();
        trial
    }

    /// Feeds checks into a trial until its step ends. Returns their number and the result.
    fn watch(trial: &mut Trial, found: impl Fn(u32) -> Health) -> (u32, Option<TrialResult>) {
        let step = trial.step;
        for look in 1.. {
            let result = trial.record_check(found(look), 60_000 * u64::from(look), 60_000);
            if result.is_some() || trial.step != step {
                return (look, result);
            }
        }
        unreachable!("a trial ends")
    }

    #[test]
    fn version_stays_when_the_node_is_healthy_with_it_for_ten_minutes_without_a_break() {
        let found = |look| match look {
            1 | 2 => Health::Down,
            3 => Health::Unhealthy,
            9 => Health::Unhealthy,
            _ => Health::Healthy,
        };
        assert_eq!(watch(&mut trial(), found), (19, Some(TrialResult::Good)));
    }

    #[test]
    fn version_that_crashes_is_given_up_after_five_minutes_and_one_that_finds_nobody_after_thirty()
    {
        for (found, minutes) in [(Health::Down, 5), (Health::Unhealthy, 30)] {
            let mut trial = trial();
            assert_eq!(watch(&mut trial, |_| found), (minutes, None));
            assert_eq!(trial.step, Step::GoBack);
            trial.mark_installed();
            let (_, result) = watch(&mut trial, |_| Health::Healthy);
            assert!(matches!(result, Some(TrialResult::Bad(_))), "{result:?}");
        }
    }

    #[test]
    fn outdated_version_passes_only_if_the_one_before_was_outdated_too() {
        let mut bridge = Trial { was_outdated: true, ..trial() };
        assert_eq!(watch(&mut bridge, |_| Health::Outdated), (10, Some(TrialResult::Good)));
        assert_eq!(watch(&mut trial(), |_| Health::Outdated), (30, None));
    }

    #[test]
    fn version_is_not_to_blame_when_the_old_one_is_no_better() {
        let mut trial = trial();
        watch(&mut trial, |_| Health::Unhealthy);
        trial.mark_installed();
        let (_, result) = watch(&mut trial, |_| Health::Unhealthy);
        assert!(matches!(result, Some(TrialResult::Inconclusive(_))), "{result:?}");
    }

    #[test]
    fn version_that_crashes_between_the_looks_is_given_up() {
        let mut trial = trial();
        for uptime in [50_000, 52_000].into_iter().cycle().take(30) {
            assert_eq!(trial.record_check(Health::Healthy, uptime, 60_000), None);
        }
        assert_eq!(trial.step, Step::GoBack);
    }

    #[test]
    fn version_that_could_not_be_installed_is_not_to_blame() {
        let version: Version = "0.2.0".parse().expect("a version");
        let mut trial = Trial::new(7, version, version, true);
        trial.start_rollback("no space is left".to_owned());
        trial.mark_installed();
        let (_, result) = watch(&mut trial, |_| Health::Healthy);
        assert!(matches!(result, Some(TrialResult::Inconclusive(_))), "{result:?}");
    }

    #[test]
    fn version_during_whose_installation_the_power_goes_each_time_is_given_up() {
        let version: Version = "0.2.0".parse().expect("a version");
        let mut trial = Trial::new(7, version, version, true);
        (0..INSTALL_ATTEMPTS_MAX).for_each(|_| trial.count_install_attempt());
        assert_eq!(trial.step, Step::Install);
        trial.count_install_attempt();
        assert_eq!(trial.step, Step::GoBack);
    }
}

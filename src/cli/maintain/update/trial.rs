//! The trial of a new version: it stays only if the node is healthy with it.
//!
//! A new version can crash, hang, or run and find no members, and nobody looks after the board. So the version from before is
//! kept, and the node is looked at once a minute. If it gets healthy, the new version stays. If not, the old one is put back.
//!
//! But perhaps nobody could have been healthy in that time, because the network was down. So the old version is watched in the
//! same way. Only if the node is healthy with that one, the new version was to blame, and is never installed here again.
//!
//! This file only counts and decides. `apply` does what it says, and stores it after each step, so that a trial goes on after a
//! power cut.

use serde::{Deserialize, Serialize};

use super::version::Version;

/// A look is one check of the node, a minute after the one before. After so many, a version with which it is still not healthy is taken
/// back.
pub const LOOKS_MAX: u32 = 30;
/// So many looks in a row must find it healthy.
const HEALTHY_DUE: u32 = 10;
/// The version is taken back after so many looks in a row that find no node which answers.
const DOWN_MAX: u32 = 5;
/// How often the installation is tried: the power may go each time, or another program may be installing something.
const INSTALLS_MAX: u32 = 10;

/// A new version that has to prove itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// Of its release.
    pub sequence: u64,
    pub version: Version,
    /// The version that ran before.
    pub before: Version,
    /// Whether other members were connected before: then it is healthy only with some.
    pub needs_others: bool,
    pub step: Step,
    /// Looks, or attempts to install, since this step began.
    pub count: u32,
    /// How many of the last looks have found the node healthy, and how many have found none.
    healthy: u32,
    down: u32,
    /// Whether the new version has been installed. If not, it is not to blame.
    was_installed: bool,
    /// For how long the node had run at the last look.
    uptime_ms: u64,
    /// Why we went back.
    pub why: Option<String>,
}

/// What has to be done next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Install,
    /// The new version runs: is the node healthy?
    Watch,
    GoBack,
    /// The old version runs again: is the node healthy with that one?
    Compare,
}

/// How a node was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    Healthy,
    /// It answers. It may be starting, fetching blocks, or missing the others.
    Unwell,
    /// It does not answer.
    Down,
}

/// How a trial ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Good,
    /// The old version is back, and works.
    Bad(String),
    /// The old version is back, and the node is not healthy with that one either; or the new one could not be installed.
    Unknown(String),
    /// The owner has installed another version in the meantime.
    Overtaken,
}

impl Trial {
    /// Nothing has been done yet.
    pub fn new(sequence: u64, version: Version, before: Version, needs_others: bool) -> Trial {
        let (step, why) = (Step::Install, None);
        Trial {
            sequence,
            version,
            before,
            needs_others,
            step,
            count: 0,
            healthy: 0,
            down: 0,
            was_installed: false,
            uptime_ms: 0,
            why,
        }
    }

    /// Another attempt to install the new version begins. After too many we go back.
    pub fn installs(&mut self) {
        self.count += 1;
        if self.count > INSTALLS_MAX {
            self.go_back("it could not be installed".to_owned());
        }
    }

    /// What was to be installed is.
    pub fn installed(&mut self) {
        match self.step {
            Step::Install => {
                self.was_installed = true;
                self.begin(Step::Watch);
            }
            Step::GoBack => self.begin(Step::Compare),
            Step::Watch | Step::Compare => {}
        }
    }

    /// The new version is not wanted any more.
    pub fn go_back(&mut self, why: String) {
        self.why = Some(why);
        self.begin(Step::GoBack);
    }

    /// The node was looked at, so many milliseconds after the last time. Says how the trial ended, if it has.
    pub fn looked(&mut self, found: Health, uptime_ms: u64, every_ms: u64) -> Option<Verdict> {
        self.count += 1;
        // One that ran before runs for longer now.
        let least = if self.uptime_ms == 0 { 0 } else { self.uptime_ms + every_ms / 2 };
        let has_crashed = found == Health::Healthy && uptime_ms < least;
        let found = if has_crashed { Health::Unwell } else { found };
        self.uptime_ms = uptime_ms;
        self.healthy = if found == Health::Healthy { self.healthy + 1 } else { 0 };
        self.down = if found == Health::Down { self.down + 1 } else { 0 };
        let why = || self.why.clone().unwrap_or_default();
        if self.healthy >= HEALTHY_DUE {
            return Some(match self.step {
                Step::Compare if self.was_installed => Verdict::Bad(why()),
                Step::Compare => Verdict::Unknown(why()),
                Step::Install | Step::Watch | Step::GoBack => Verdict::Good,
            });
        }
        let fault = if self.down >= DOWN_MAX {
            "the node did not run with it"
        } else if self.count >= LOOKS_MAX && self.healthy == 0 {
            "the node did not get healthy with it"
        } else {
            return None;
        };
        if self.step == Step::Compare {
            return Some(Verdict::Unknown(why()));
        }
        self.go_back(fault.to_owned());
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
        trial.installs();
        trial.installed();
        trial
    }

    /// Looks until something is decided: how often, and what.
    fn watch(trial: &mut Trial, found: impl Fn(u32) -> Health) -> (u32, Option<Verdict>) {
        let step = trial.step;
        for look in 1.. {
            let verdict = trial.looked(found(look), 60_000 * u64::from(look), 60_000);
            if verdict.is_some() || trial.step != step {
                return (look, verdict);
            }
        }
        unreachable!("a trial ends")
    }

    #[test]
    fn version_stays_when_the_node_is_healthy_with_it_for_ten_minutes_without_a_break() {
        let found = |look| match look {
            1 | 2 => Health::Down,
            3 => Health::Unwell,
            9 => Health::Unwell,
            _ => Health::Healthy,
        };
        assert_eq!(watch(&mut trial(), found), (19, Some(Verdict::Good)));
    }

    #[test]
    fn version_that_crashes_is_given_up_after_five_minutes_and_one_that_finds_nobody_after_thirty()
    {
        for (found, minutes) in [(Health::Down, 5), (Health::Unwell, 30)] {
            let mut trial = trial();
            assert_eq!(watch(&mut trial, |_| found), (minutes, None));
            assert_eq!(trial.step, Step::GoBack);
            trial.installed();
            let (_, verdict) = watch(&mut trial, |_| Health::Healthy);
            assert!(matches!(verdict, Some(Verdict::Bad(_))), "{verdict:?}");
        }
    }

    #[test]
    fn version_is_not_to_blame_when_the_old_one_is_no_better() {
        let mut trial = trial();
        watch(&mut trial, |_| Health::Unwell);
        trial.installed();
        let (_, verdict) = watch(&mut trial, |_| Health::Unwell);
        assert!(matches!(verdict, Some(Verdict::Unknown(_))), "{verdict:?}");
    }

    #[test]
    fn version_that_crashes_between_the_looks_is_given_up() {
        let mut trial = trial();
        for uptime in [50_000, 52_000].into_iter().cycle().take(30) {
            assert_eq!(trial.looked(Health::Healthy, uptime, 60_000), None);
        }
        assert_eq!(trial.step, Step::GoBack);
    }

    #[test]
    fn version_that_could_not_be_installed_is_not_to_blame() {
        let version: Version = "0.2.0".parse().expect("a version");
        let mut trial = Trial::new(7, version, version, true);
        trial.go_back("no space is left".to_owned());
        trial.installed();
        let (_, verdict) = watch(&mut trial, |_| Health::Healthy);
        assert!(matches!(verdict, Some(Verdict::Unknown(_))), "{verdict:?}");
    }

    #[test]
    fn version_during_whose_installation_the_power_goes_each_time_is_given_up() {
        let version: Version = "0.2.0".parse().expect("a version");
        let mut trial = Trial::new(7, version, version, true);
        (0..INSTALLS_MAX).for_each(|_| trial.installs());
        assert_eq!(trial.step, Step::Install);
        trial.installs();
        assert_eq!(trial.step, Step::GoBack);
    }
}

//! The trial of a new version: it stays unless the board is worse with it than before.
//!
//! A new version can crash, hang, or run and find no members, and nobody looks after the board. So
//! the version from before is kept, and the node is looked at once a minute. If it is soon as well as
//! it was (`look.rs`), the new version stays. If not, the old one is put back. A version that did not
//! run itself is never put back.
//!
//! A coin's voter votes only once in a round, and is healthy while it waits for that. So its trial
//! goes on until it has voted, for two rounds at most. A board that has earned must also go on earning
//! (`earning.rs`). If four rounds do not tell whether it does, as in a standstill, the version stays.
//!
//! But perhaps no version could have done better in that time, because the network was down. So the
//! old version is watched in the same way. Only if it passes, the new version was to blame, and is
//! never installed here again.
//!
//! This file only counts and decides. `install` carries out the steps and saves the trial after
//! each, so that it resumes after a power cut.

use serde::{Deserialize, Serialize};

use super::earning::{EarningCheck, Verdict};
use super::look::{Baseline, Look, Voting};
use super::version::Version;

/// A version is rolled back if the board is still worse after this many checks. By default they are a
/// minute apart.
pub const HEALTH_CHECKS_MAX: u32 = 30;
/// A version passes after this many consecutive checks in which the board is no worse.
const HEALTHY_CHECKS_NEEDED: u32 = 10;
/// A version is rolled back after this many consecutive checks without an answer.
const DOWN_CHECKS_MAX: u32 = 5;
/// A voter may miss one seal, for example because the others were quicker. It must vote on the next.
const VOTE_ROUNDS_MAX: u64 = 2;
/// For how many rounds a trial waits to learn whether the board earns, the wait for its vote included.
pub(super) const EARNING_ROUNDS_MAX: u64 = 4;
/// How often the installation is tried: the power may go each time, or another program may be
/// installing something.
const INSTALL_ATTEMPTS_MAX: u32 = 10;

/// A new version that has to prove itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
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
    /// Whether the version that runs has passed the checks of its health, and has yet to vote.
    #[serde(default)]
    pub awaits_vote: bool,
    /// Whether it has passed all other checks, and the board has yet to earn with it.
    #[serde(default)]
    pub awaits_earnings: bool,
    /// The number of health checks or installation attempts in the current step.
    pub count: u32,
    /// How many consecutive checks have found the board no worse, or down. At most one of the two is
    /// above zero.
    healthy: u32,
    down: u32,
    /// Whether the new version has been installed. If not, it is not to blame.
    was_installed: bool,
    /// The node's uptime at the last check.
    uptime_ms: u64,
    /// The reason for the rollback.
    pub why: Option<String>,
    #[serde(default)]
    pub baseline: Baseline,
    /// Set if the board has to earn with the version that runs.
    #[serde(default)]
    pub earning: Option<EarningCheck>,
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

/// How a trial ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TrialResult {
    Good,
    /// The new version is to blame: the old one is back, and has passed.
    Bad(String),
    /// The old version is back, and has not passed either; or the new one could not be installed.
    Inconclusive(String),
    /// The owner has installed another version in the meantime.
    Superseded,
}

impl Trial {
    /// A trial that expects a healthy node.
    pub(crate) fn new(sequence: u64, version: Version, before: Version) -> Trial {
        Trial {
            sequence,
            version,
            before,
            needs_others: false,
            was_outdated: false,
            step: Step::Install,
            awaits_vote: false,
            awaits_earnings: false,
            count: 0,
            healthy: 0,
            down: 0,
            was_installed: false,
            uptime_ms: 0,
            why: None,
            baseline: Baseline::default(),
            earning: None,
        }
    }

    /// Makes the trial expect a board that is as well as in this look.
    pub(crate) fn compared_with(self, look: &Look) -> Trial {
        Trial {
            needs_others: look.node().is_some_and(|node| node.has_members),
            was_outdated: look.node().is_some_and(|node| node.is_outdated),
            baseline: Baseline::of(look),
            earning: look.node().and_then(|node| EarningCheck::after(node.earning.as_ref()?)),
            ..self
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
        // The old version need not show that it earns, unless `check_earnings` asks for that.
        self.earning = None;
        self.begin(Step::GoBack);
    }

    /// The result of a trial that needs no checks, because there is no version to go back to.
    pub(crate) fn result_without_checks(&self) -> Option<TrialResult> {
        match self.step {
            Step::Watch if self.baseline.was_down => Some(TrialResult::Good),
            Step::Compare if self.baseline.was_down => Some(self.inconclusive()),
            Step::Install | Step::Watch | Step::GoBack | Step::Compare => None,
        }
    }

    /// Records a look, made `every_ms` after the previous one. Returns the result if the trial is
    /// over.
    pub(crate) fn record_check(&mut self, look: &Look, every_ms: u64) -> Option<TrialResult> {
        // If the uptime has not grown since the last check, the node has restarted.
        let uptime_ms = look.uptime_ms().unwrap_or(0);
        let has_crashed = self.uptime_ms > 0 && uptime_ms < self.uptime_ms + every_ms / 2;
        let is_fine = !has_crashed && self.is_no_worse(look);

        self.count += 1;
        self.uptime_ms = uptime_ms;
        self.healthy = if is_fine { self.healthy + 1 } else { 0 };
        self.down = if *look == Look::Down { self.down + 1 } else { 0 };
        self.record_earnings(look, every_ms);

        if self.down >= DOWN_CHECKS_MAX {
            return self.fail("the node did not run with it");
        }
        if self.awaits_earnings {
            return self.check_earnings(look, every_ms);
        }
        if !self.awaits_vote {
            if self.count >= HEALTH_CHECKS_MAX && !is_fine {
                return self.fail("the node did not get healthy with it");
            }
            if self.healthy < HEALTHY_CHECKS_NEEDED {
                return None;
            }
            self.count = 0;
        }

        match self.baseline.voting {
            Some(voting) => self.check_vote(voting, look, every_ms),
            None => self.check_earnings(look, every_ms),
        }
    }

    /// The version that should run in this step.
    fn expected_version(&self) -> Version {
        if self.step == Step::Watch { self.version } else { self.before }
    }

    fn record_earnings(&mut self, look: &Look, every_ms: u64) {
        let expected = Some(self.expected_version());
        let Some(node) = look.node().filter(|node| node.version == expected) else { return };
        if let (Some(check), Some(report)) = (&mut self.earning, &node.earning) {
            let is_cut_off = self.needs_others && !node.has_members;
            check.record(report, is_cut_off, every_ms);
        }
    }

    fn is_no_worse(&self, look: &Look) -> bool {
        let node = match look {
            Look::Down | Look::Opening => return false,
            Look::SetupPage { .. } => return true,
            Look::Running(node) => node,
        };

        if node.version != Some(self.expected_version()) {
            return false;
        }
        // An outdated node follows no blocks, so its other complaints say nothing more.
        if node.is_outdated {
            return self.was_outdated;
        }
        // A node that can seal alone may call itself healthy when it has lost the others.
        if self.needs_others && !node.has_members {
            return false;
        }

        // The trial on a coin's network is long, and another member may hold the seals up
        // meanwhile. If this node holds them up, its missing vote shows that.
        let ignores_standstill = self.awaits_vote || self.earning.is_some();
        let health = if ignores_standstill { node.own_health } else { node.health };
        !self.baseline.is_better_than(node, health)
    }

    fn check_vote(&mut self, voting: Voting, look: &Look, every_ms: u64) -> Option<TrialResult> {
        self.awaits_vote = true;
        let is_time_up = has_lasted(self.count, every_ms, VOTE_ROUNDS_MAX, voting.round_ms);
        let owes_no_vote = look.node().is_some_and(|node| {
            voting.goes_on_with(node) || (is_time_up && voting.is_stalled(node))
        });

        if owes_no_vote && self.healthy > 0 {
            return self.check_earnings(look, every_ms);
        }
        if !is_time_up {
            return None;
        }
        if owes_no_vote {
            self.fail("the node did not stay healthy with it")
        } else {
            self.fail("the node did not vote with it")
        }
    }

    fn check_earnings(&mut self, look: &Look, every_ms: u64) -> Option<TrialResult> {
        let Some(check) = self.earning.clone() else { return Some(self.pass()) };
        self.awaits_vote = false;
        self.awaits_earnings = true;

        let verdict = check.verdict(look.node().and_then(|node| node.earning.as_ref()));
        if verdict == Verdict::EarnsNothing {
            let result = self.fail("the board earned nothing with it");
            // The new version is to blame only if the board earns with the old one.
            self.earning = Some(check);
            return result;
        }

        // A node that is unwell just when the time is up gets as long to recover as after its start.
        if self.healthy == 0 {
            let checks = self.count.saturating_sub(HEALTH_CHECKS_MAX);
            if has_lasted(checks, every_ms, EARNING_ROUNDS_MAX, check.round_ms) {
                return self.fail("the node did not stay healthy with it");
            }
            return None;
        }

        let is_time_up = has_lasted(self.count, every_ms, EARNING_ROUNDS_MAX, check.round_ms);
        match verdict {
            Verdict::Earns => Some(self.pass()),
            Verdict::Unknown if !is_time_up => None,
            _ if self.step == Step::Compare => Some(self.inconclusive()),
            _ => Some(TrialResult::Good),
        }
    }

    /// The result when the version that runs has passed.
    fn pass(&self) -> TrialResult {
        match self.step {
            Step::Compare if self.was_installed => {
                TrialResult::Bad(self.why.clone().unwrap_or_default())
            }
            Step::Compare => self.inconclusive(),
            Step::Install | Step::Watch | Step::GoBack => TrialResult::Good,
        }
    }

    /// Goes back if the new version has failed. If the old one has, the trial is over.
    fn fail(&mut self, why: &str) -> Option<TrialResult> {
        if self.step == Step::Compare {
            return Some(self.inconclusive());
        }
        self.start_rollback(why.to_owned());
        None
    }

    fn inconclusive(&self) -> TrialResult {
        TrialResult::Inconclusive(self.why.clone().unwrap_or_default())
    }

    fn begin(&mut self, step: Step) {
        self.step = step;
        self.awaits_vote = false;
        self.awaits_earnings = false;
        if let Some(check) = &mut self.earning {
            check.reset();
        }
        self.count = 0;
        self.healthy = 0;
        self.down = 0;
        self.uptime_ms = 0;
    }
}

/// Whether `checks` checks take at least as long as `rounds` rounds. Time without power does not
/// count, since no checks are made then.
fn has_lasted(checks: u32, every_ms: u64, rounds: u64, round_ms: u64) -> bool {
    u64::from(checks).saturating_mul(every_ms) >= rounds.saturating_mul(round_ms)
}

/// The looks before a trial, which find out whether the old version runs at all.
pub(super) struct Survey {
    every_ms: u64,
    count: u32,
    /// How many consecutive looks have found nothing.
    down: u32,
}

impl Survey {
    pub(super) fn new(every_ms: u64) -> Survey {
        Survey { every_ms, count: 0, down: 0 }
    }

    /// Returns how the board is, once that is clear. A node that never keeps running for as long as a
    /// trial asks is down, even if it answers between its crashes.
    pub(super) fn record(&mut self, look: Look) -> Option<Look> {
        self.count += 1;
        self.down = if look == Look::Down { self.down + 1 } else { 0 };

        if look.has_run_for(u64::from(HEALTHY_CHECKS_NEEDED) * self.every_ms) {
            return Some(look);
        }
        if self.down < DOWN_CHECKS_MAX && self.count < HEALTH_CHECKS_MAX {
            return None;
        }
        Some(if look == Look::Opening { Look::Opening } else { Look::Down })
    }
}

#[cfg(test)]
mod earning_tests;
#[cfg(test)]
mod tests;

//! Finds out whether a coin's board goes on earning with the version that is on trial.
//!
//! A node can be healthy and even vote, while its heartbeats do not count. Only the seals show that.
//! The status has their figures as sums over a week, so we read those at each look, and count by how
//! much they have grown. Only rounds that the version has run through from their start are counted:
//! it is not to blame for a power cut, and gets no credit for the heartbeat of the version before.
//!
//! A board also earns in a round in which it forges, which says nothing about its heartbeats. Among
//! hundreds that is rare luck, so such a round is not enough. In a small network every board forges
//! in every round, so two of them are.
//!
//! This file has no IO. `trial.rs` decides how long to wait for the answer.

use hypernode_core::types::clock::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A version has failed when the board has earned nothing in so many sealed rounds.
const MISSED_ROUNDS_MAX: u64 = 2;
/// Without a round in which only its heartbeat has counted, the board must earn in so many.
const EARNED_ROUNDS_NEEDED: u64 = 2;
/// The reason of a node that may not earn yet, because a restart of the network has undone its votes.
const WAITS_AFTER_RESTART: &str = "vote_ahead";

/// What a node's status says about its earnings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EarningReport {
    time: Timestamp,
    round: u64,
    round_ms: u64,
    registration: Registration,
    is_waiting_after_restart: bool,
    /// Whether the node says that its last two heartbeats have not counted in their sealed rounds.
    is_unheard: bool,
    /// `None` if the node has no figures, or cannot read them.
    week: Option<Figures>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Registration {
    /// The newest seal has the registration from this block of the ledger. It is active if one of
    /// the last few seals has heard the node.
    InForce {
        height: u64,
        is_active: bool,
    },
    /// There is none, or it is about to end.
    Absent,
    Unknown,
}

/// The board's sums over the sealed rounds `from` to `to`. A round without blocks is in none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Figures {
    from: u64,
    to: u64,
    /// The rounds in which it has earned.
    rounds: u64,
    missed_rounds: u64,
    blocks: u64,
}

/// What is known about the earnings with one version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Earns,
    EarnsNothing,
    /// The registration from before the update is over, so there is nothing to compare.
    RegistrationEnded,
    Unknown,
}

/// Counts the rounds in which the board has earned or not since a version was installed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EarningCheck {
    pub round_ms: u64,
    /// The block of the ledger that has the registration from before the update.
    height: u64,
    /// The version has run without a break since this round began. Earlier rounds are not counted.
    first_round: u64,
    /// The node's time at the last look, or `None` before the first.
    #[serde(rename = "seen_at_ms")]
    seen_at: Option<Timestamp>,
    earned_rounds: u64,
    missed_rounds: u64,
    /// Whether the board has earned in a round in which it did not forge.
    has_earned_by_heartbeat: bool,
    last_figures: Option<Figures>,
}

impl EarningReport {
    /// `None` on a network among friends, where nobody earns.
    pub(super) fn read(status: &Value) -> Option<EarningReport> {
        let holder = status.get("holder").filter(|holder| holder.is_object())?;
        let reasons = status["reasons"].as_array().map_or(&[][..], Vec::as_slice);

        Some(EarningReport {
            time: Timestamp(status["time"].as_u64()?),
            round: status["round"].as_u64()?,
            round_ms: status["round_ms"].as_u64()?,
            registration: Registration::read(&holder["registration"]),
            is_waiting_after_restart: reasons
                .iter()
                .any(|reason| reason["code"] == WAITS_AFTER_RESTART),
            is_unheard: reasons.iter().any(|reason| reason["code"] == "not_heard"),
            week: Figures::deserialize(&holder["shares"]["week"]).ok(),
        })
    }
}

impl Registration {
    fn read(registration: &Value) -> Registration {
        match (registration["stage"].as_str(), registration["height"].as_u64()) {
            (Some("active"), Some(height)) => Registration::InForce { height, is_active: true },
            (Some("counted"), Some(height)) => Registration::InForce { height, is_active: false },
            (Some("ending" | "ended" | "not_sent" | "refused" | "seen"), _) => Registration::Absent,
            _ => Registration::Unknown,
        }
    }
}

impl EarningCheck {
    /// Begins a check from the report `before` the update. `None` unless the board has earned
    /// lately, since a board that earns nothing must still get its updates.
    pub(super) fn after(before: &EarningReport) -> Option<EarningCheck> {
        let Registration::InForce { height, is_active: true } = before.registration else {
            return None;
        };
        Some(EarningCheck { round_ms: before.round_ms, height, ..EarningCheck::default() })
    }

    /// Forgets what was counted, since another version is installed.
    pub(super) fn reset(&mut self) {
        *self = EarningCheck { round_ms: self.round_ms, height: self.height, ..Self::default() };
    }

    /// Records a look, which should have come `every_ms` after the one before. `is_cut_off` says that
    /// the node has lost all other members.
    pub(super) fn record(&mut self, report: &EarningReport, is_cut_off: bool, every_ms: u64) {
        // A shorter break costs no round: the node sends its heartbeat before or after it.
        let longest_gap_ms = every_ms + self.round_ms / 4;
        let has_run_without_break =
            self.seen_at.is_some_and(|seen_at| seen_at.0.abs_diff(report.time.0) <= longest_gap_ms);
        self.seen_at = Some(report.time);
        if !has_run_without_break || is_cut_off || report.is_waiting_after_restart {
            self.first_round = self.first_round.max(report.round.saturating_add(1));
        }

        let Some(now) = report.week else { return };
        // Each midnight the week loses its first day, and then the sums cannot be compared.
        let before = self.last_figures.replace(now);
        if let Some(before) = before
            && before.from == now.from
            && before.to < now.to
        {
            self.count_growth(before, now, report.is_unheard);
        }
    }

    fn count_growth(&mut self, before: Figures, now: Figures, is_unheard: bool) {
        // One seal can cover several rounds. We do not know which of them the board has earned in,
        // so the rounds that do not count are taken off both sums.
        let uncounted = self.first_round.saturating_sub(before.to + 1);
        let earned_rounds = now.rounds.saturating_sub(before.rounds).saturating_sub(uncounted);
        let missed_rounds =
            now.missed_rounds.saturating_sub(before.missed_rounds).saturating_sub(uncounted);

        self.earned_rounds += earned_rounds;
        self.missed_rounds += missed_rounds;
        self.has_earned_by_heartbeat |= earned_rounds > now.blocks.saturating_sub(before.blocks);

        // After a long standstill, the subtraction above would take off all missed rounds. So we
        // also go by the node's own report that its last two heartbeats have not counted.
        let has_counted_two = now.to + 1 >= self.first_round.saturating_add(MISSED_ROUNDS_MAX);
        let has_missed_two = now.missed_rounds >= before.missed_rounds + MISSED_ROUNDS_MAX;
        if is_unheard && has_counted_two && has_missed_two {
            self.missed_rounds = self.missed_rounds.max(MISSED_ROUNDS_MAX);
        }
    }

    pub(super) fn has_earned(&self) -> bool {
        self.has_earned_by_heartbeat || self.earned_rounds >= EARNED_ROUNDS_NEEDED
    }

    /// The verdict by all looks so far, of which `latest` is the last.
    pub(super) fn verdict(&self, latest: Option<&EarningReport>) -> Verdict {
        if self.has_earned() {
            return Verdict::Earns;
        }
        match latest.map_or(Registration::Unknown, |report| report.registration) {
            Registration::Absent => Verdict::RegistrationEnded,
            // A new registration earns nothing at first.
            Registration::InForce { height, .. } if height != self.height => {
                Verdict::RegistrationEnded
            }
            Registration::InForce { .. } if self.missed_rounds >= MISSED_ROUNDS_MAX => {
                Verdict::EarnsNothing
            }
            Registration::InForce { .. } | Registration::Unknown => Verdict::Unknown,
        }
    }
}

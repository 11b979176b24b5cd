//! The maintainers' plan for payouts, and when the next one is expected.
//!
//! A timer that is dead cannot say so. But every node knows the plan and the last report, so each
//! can tell when a payout is overdue, whatever the cause.

use hypernode_core::contract::tables::Reader;
use hypernode_core::node::Node;
use hypernode_core::types::clock::{Clock, Round, Slot, Timestamp};
use hypernode_core::types::network::Network;
use hypernode_core::types::point::SealRef;
use serde::{Deserialize, Serialize};

use super::NewRecord;
use super::payout::{PayoutReport, parse_units, read_records_of_readers};
use super::wallet::unit_of;
use crate::units::date::format_in_words;
use crate::units::number::format_count;

pub(crate) const TOPIC: &str = "payout-plan";
const HOUR_MS: u64 = 3_600_000;
/// A payout must be sent, become final and be reported in a sealed round. On Bismuth, sending to
/// 4,096 payees alone takes seven hours.
const GRACE_ROUNDS: u64 = 18;
/// The timer and the coin's blocks are no faster in a rehearsal with short rounds.
const GRACE_MS_MIN: u64 = HOUR_MS;
/// The maintainers are to hear of a missing payout within a day.
const GRACE_MS_MAX: u64 = 18 * HOUR_MS;

/// The content of a record that says how the maintainers pay. Amounts are coins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PayoutPlan {
    /// Where the first period begins.
    pub first_round: Round,
    /// The length of a period. 0 ends the plan.
    pub rounds: u64,
    /// What each period pays. Null if the plan has `per_round`.
    pub amount: Option<String>,
    /// What each round with blocks pays.
    pub per_round: Option<String>,
    /// The next payout comes after this round at the earliest, as when a period had too few blocks.
    pub earliest_end: Round,
}

/// What the readers' sealed records say about the payouts to come.
#[derive(Debug, Clone, Default)]
pub(crate) struct PayoutSchedule {
    plan: Option<PayoutPlan>,
    /// The last round that is reported as paid.
    paid_until: Option<Round>,
}

/// The schedule as it was at some seal.
#[derive(Default)]
pub(crate) struct ScheduleCache(Option<(SealRef, PayoutSchedule)>);

/// When the next payout is expected, by the maintainers' plan.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct NextPayoutDocument {
    pub plan: PayoutPlan,
    /// The last round that it pays.
    pub to: Round,
    /// When that round ends. Sending takes some time after that.
    pub due_at: Timestamp,
    /// From when on it counts as overdue.
    pub overdue_at: Timestamp,
    pub is_overdue: bool,
    pub message: String,
}

impl PayoutPlan {
    pub(crate) fn to_record(&self) -> NewRecord {
        let content = serde_json::to_string(self).expect("it is plain data");
        NewRecord { topic: TOPIC.to_owned(), content, number: None }
    }

    fn parse(text: &str) -> Option<PayoutPlan> {
        let plan: PayoutPlan = serde_json::from_str(text).ok()?;
        let mut amounts = plan.amount.iter().chain(&plan.per_round);
        amounts.all(|it| parse_units(it).is_some()).then_some(plan)
    }

    /// The last round of the period that has this round. The plan must not have ended.
    fn end_of_period_with(&self, round: Round) -> Round {
        let periods = round.0.saturating_sub(self.first_round.0) / self.rounds + 1;
        Round(self.first_round.0.saturating_add(periods.saturating_mul(self.rounds)) - 1)
    }

    /// Such as `700 LTC every 168 rounds`.
    pub(crate) fn describe(&self, unit: &str) -> String {
        let every = format_count(self.rounds, "round");
        match (&self.amount, &self.per_round) {
            (Some(amount), _) => format!("{amount} {unit} every {every}"),
            (None, Some(amount)) => format!("{amount} {unit} for each round, every {every}"),
            (None, None) => format!("every {every}"),
        }
    }
}

impl PayoutSchedule {
    pub(crate) fn read(db: &dyn Reader, node: &Node) -> PayoutSchedule {
        let records = read_records_of_readers(db, node, TOPIC);
        let newest_plan = records.iter().find_map(|it| PayoutPlan::parse(&it.content));
        let newest_report = PayoutReport::read_all(db, node).into_iter().next();

        PayoutSchedule {
            plan: newest_plan.filter(|it| it.rounds > 0),
            paid_until: newest_report.map(|(report, _)| report.to),
        }
    }

    /// The round from which the next payout needs figures. `None` if nothing is known of payouts.
    pub(crate) fn first_unpaid_round(&self) -> Option<Round> {
        let after_report = self.paid_until.map(Round::next);
        after_report.max(self.plan.as_ref().map(|it| it.first_round))
    }

    /// `None` without a plan.
    pub(crate) fn next_payout(
        &self,
        network: &Network,
        now: Timestamp,
    ) -> Option<NextPayoutDocument> {
        let next = self.expect(&network.clock)?;
        Some(next.at(now, unit_of(network)))
    }

    fn expect(&self, clock: &Clock) -> Option<NextPayoutDocument> {
        let plan = self.plan.clone()?;
        let to = plan.end_of_period_with(self.first_unpaid_round()?).max(plan.earliest_end);

        let due_at = clock.start_of(Round(to.0.saturating_add(1)), Slot(0));
        let grace_ms = (GRACE_ROUNDS * clock.round_ms()).clamp(GRACE_MS_MIN, GRACE_MS_MAX);
        let overdue_at = due_at.plus(grace_ms);
        Some(NextPayoutDocument {
            plan,
            to,
            due_at,
            overdue_at,
            is_overdue: false,
            message: String::new(),
        })
    }
}

impl ScheduleCache {
    /// Reads the schedule only after a new seal.
    pub(crate) fn read(&mut self, db: &dyn Reader, node: &Node) -> &PayoutSchedule {
        let seal = node.newest_seal();
        self.0.take_if(|(read_at, _)| *read_at != seal);
        &self.0.get_or_insert_with(|| (seal, PayoutSchedule::read(db, node))).1
    }
}

impl NextPayoutDocument {
    fn at(mut self, now: Timestamp, unit: &str) -> NextPayoutDocument {
        let (plan, due) = (self.plan.describe(unit), format_in_words(self.due_at));
        self.is_overdue = now >= self.overdue_at;
        self.message = match self.is_overdue {
            true => format!("The payout that was due at {due} is overdue. Shares do not expire."),
            false => format!("The maintainers plan {plan}. The next payout is due after {due}."),
        };
        self
    }
}

/// Whether this node is one of those that the maintainers pay from.
pub(crate) fn is_reader(node: &Node) -> bool {
    let own = node.public_key();
    node.network().readers().iter().any(|it| it.key == own)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOURS: Clock = Clock { origin: Timestamp(0), slot_ms: 180_000, slots: 19, seal_slots: 1 };

    fn weekly(first_round: u64, earliest_end: u64, paid_until: Option<u64>) -> PayoutSchedule {
        let plan = PayoutPlan {
            first_round: Round(first_round),
            rounds: 168,
            amount: Some("700".to_owned()),
            per_round: None,
            earliest_end: Round(earliest_end),
        };
        PayoutSchedule { plan: Some(plan), paid_until: paid_until.map(Round) }
    }

    fn next_end(schedule: &PayoutSchedule) -> u64 {
        schedule.expect(&HOURS).unwrap().to.0
    }

    #[test]
    fn next_payout_follows_the_last_report_on_the_grid_of_the_plan() {
        assert_eq!(next_end(&weekly(10, 0, None)), 177);
        assert_eq!(next_end(&weekly(10, 0, Some(177))), 345);

        let paid_early_by_hand = weekly(10, 0, Some(200));
        assert_eq!(next_end(&paid_early_by_hand), 345);
        let reported_before_the_plan = weekly(500, 0, Some(167));
        assert_eq!(next_end(&reported_before_the_plan), 667);
        let postponed = weekly(0, 335, None);
        assert_eq!(next_end(&postponed), 335);
    }

    #[test]
    fn payout_of_a_timer_that_never_runs_is_overdue_within_a_day() {
        for slot_ms in [HOURS.slot_ms, 2 * HOURS.slot_ms] {
            let next = weekly(0, 0, None).expect(&Clock { slot_ms, ..HOURS }).unwrap();
            let after = |hours| next.clone().at(next.due_at.plus(hours * HOUR_MS), "LTC");

            assert!(!after(12).is_overdue);
            assert!(after(12).message.contains("700 LTC every 168 rounds"));
            assert!(after(18).is_overdue);
        }
    }

    #[test]
    fn odd_plans_are_ignored_or_harmless() {
        let text = |amount: &str| {
            format!(
                r#"{{"first_round":1,"rounds":{0},"amount":"{amount}","earliest_end":{0}}}"#,
                u64::MAX
            )
        };
        assert!(PayoutPlan::parse(&text("<b>")).is_none());

        let schedule = PayoutSchedule { plan: PayoutPlan::parse(&text("1")), paid_until: None };
        assert!(!schedule.expect(&HOURS).unwrap().at(Timestamp(1 << 50), "LTC").is_overdue);
    }
}

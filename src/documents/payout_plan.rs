//! The maintainers' plan for payouts, and when the next one is expected.
//!
//! A timer that is dead cannot say so. But every node knows the plan and the last report, so each
//! can tell when a payout is overdue, whatever the cause.

use hypernode_core::contract::tables::Reader;
use hypernode_core::internal;
use hypernode_core::node::Node;
use hypernode_core::types::clock::{Clock, Round, Slot, Timestamp};
use hypernode_core::types::network::Network;
use hypernode_core::types::point::SealRef;
use hypernode_core::types::pow::coins;
use serde::{Deserialize, Serialize};

use super::NewRecord;
use super::payout::{PayoutReport, RECORDS_PER_READER, parse_units, read_newest_records};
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
    /// The last payout as a plan, if the maintainers have never announced one.
    habit: Option<PayoutPlan>,
}

/// The rounds that are paid next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ExpectedPeriod {
    pub from: Round,
    pub to: Round,
    /// What all members get together, in the coin's smallest units.
    pub units: Option<u64>,
}

/// When the next payout is expected, by the maintainers' plan or else by their last payout.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ExpectedPayout {
    /// When its period ends. Sending takes some time after that.
    pub due_at: Timestamp,
    pub is_overdue: bool,
    /// False if this only assumes that the maintainers pay as they did last time.
    pub is_planned: bool,
    /// The coins that all members get together.
    pub amount: Option<String>,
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

    fn repeating(report: &PayoutReport) -> PayoutPlan {
        PayoutPlan {
            first_round: report.to.next(),
            rounds: report.to.0 - report.from.0 + 1,
            amount: Some(report.amount.clone()),
            per_round: None,
            earliest_end: report.to,
        }
    }

    /// What so many rounds pay. A period that is longer or shorter is paid in proportion.
    fn units_for(&self, rounds: u64) -> Option<u64> {
        let (amount, per_rounds) = match (&self.amount, &self.per_round) {
            (Some(amount), _) => (amount, self.rounds),
            (None, per_round) => (per_round.as_ref()?, 1),
        };
        let units = u128::from(parse_units(amount)?) * u128::from(rounds) / u128::from(per_rounds);
        units.try_into().ok()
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
        let records = read_newest_records(db, node, TOPIC, RECORDS_PER_READER);
        let newest_plan = records.iter().find_map(|it| PayoutPlan::parse(&it.content));
        let reports = PayoutReport::read_newest(db, node, RECORDS_PER_READER);
        let newest_report = reports.first().map(|(report, _)| report);

        PayoutSchedule {
            habit: newest_report.filter(|_| newest_plan.is_none()).map(PayoutPlan::repeating),
            plan: newest_plan.filter(|it| it.rounds > 0),
            paid_until: newest_report.map(|it| it.to),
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

    /// Like [`Self::next_payout`], but also where the maintainers pay without a plan.
    pub(crate) fn expect_payout(&self, clock: &Clock, now: Timestamp) -> Option<ExpectedPayout> {
        let next = self.expect_by_plan_or_habit(clock)?;
        Some(ExpectedPayout {
            due_at: next.due_at,
            is_overdue: now >= next.overdue_at,
            is_planned: self.plan.is_some(),
            amount: self.expect_period(clock)?.units.map(|it| coins(it.into())),
        })
    }

    pub(crate) fn expect_period(&self, clock: &Clock) -> Option<ExpectedPeriod> {
        let next = self.expect_by_plan_or_habit(clock)?;
        let from = self.first_unpaid_round()?;
        let rounds = next.to.0.saturating_sub(from.0).saturating_add(1);
        Some(ExpectedPeriod { from, to: next.to, units: next.plan.units_for(rounds) })
    }

    fn expect_by_plan_or_habit(&self, clock: &Clock) -> Option<NextPayoutDocument> {
        self.expect_by(self.plan.clone().or_else(|| self.habit.clone())?, clock)
    }

    fn expect(&self, clock: &Clock) -> Option<NextPayoutDocument> {
        self.expect_by(self.plan.clone()?, clock)
    }

    fn expect_by(&self, plan: PayoutPlan, clock: &Clock) -> Option<NextPayoutDocument> {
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
    internal::network::is_reader(node.network(), &node.public_key())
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
        PayoutSchedule { plan: Some(plan), paid_until: paid_until.map(Round), habit: None }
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
    fn longer_period_pays_in_proportion() {
        let period = weekly(0, 335, None).expect_period(&HOURS).unwrap();
        assert_eq!((period.from, period.units), (Round(0), Some(140_000_000_000)));
    }

    #[test]
    fn maintainers_without_a_plan_are_expected_to_pay_as_last_time() {
        let habit = weekly(168, 0, None).plan;
        let schedule = PayoutSchedule { plan: None, paid_until: Some(Round(167)), habit };

        let expected = schedule.expect_payout(&HOURS, Timestamp(0)).unwrap();
        assert_eq!((expected.due_at, expected.is_planned), (Timestamp(336 * HOUR_MS), false));
        assert!(schedule.expect(&HOURS).is_none(), "no reader alerts about a guess");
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

        let schedule = PayoutSchedule { plan: PayoutPlan::parse(&text("1")), ..Default::default() };
        assert!(!schedule.expect(&HOURS).unwrap().at(Timestamp(1 << 50), "LTC").is_overdue);
    }
}

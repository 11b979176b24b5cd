//! The maintainers' plan for payouts, and when the next one is expected.
//!
//! If the timer that pays has died, it cannot report that itself. But every node knows the plan and
//! the last report, so each can tell when a payout is overdue, whatever the cause.

use hypernode_core::node::Node;
use hypernode_core::search::record::{NewRecord, RecordDocument};
use hypernode_core::types::clock::{Clock, Round, Slot, Timestamp};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::pow::coins;
use hypernode_units::date::format_in_words;
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use super::payout::{PayoutReport, parse_units};

/// The topic of the records that announce a plan, or end it.
pub const TOPIC: &str = "payout-plan";
/// The most later steps of a plan.
pub const STEPS_MAX: usize = 100;
const TICKER_CHARS_MAX: usize = 10;
const HOUR_MS: u64 = 3_600_000;
/// How many rounds after its period a payout is overdue. It must be sent, become final and be
/// reported in a sealed round. On Bismuth, sending to 4,096 payees alone takes seven hours.
const GRACE_ROUNDS: u64 = 18;
/// The timer and the coin's blocks are no faster in a rehearsal with short rounds.
const GRACE_MS_MIN: u64 = HOUR_MS;
/// The maintainers are to hear of a missing payout within a day.
const GRACE_MS_MAX: u64 = 18 * HOUR_MS;

/// The content of a record that says how the maintainers pay. Amounts are coins.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayoutPlan {
    /// Where the first period begins.
    pub first_round: Round,
    /// The length of a period. 0 ends the plan.
    pub rounds: u64,
    /// What each period pays. Null if the plan has `per_round` or `block_share`.
    pub amount: Option<String>,
    /// What each round with blocks pays.
    pub per_round: Option<String>,
    /// The next payout comes after this round at the earliest, as when a period had too few blocks.
    pub earliest_end: Round,
    /// The percentage of its block rewards that the paying wallet shares.
    #[serde(default)]
    pub block_share: Option<String>,
    /// The later steps of the plan, the earliest first.
    #[serde(default)]
    pub then: Vec<PlanStep>,
    /// The coin's symbol, such as `LTC`.
    #[serde(default)]
    pub ticker: Option<String>,
}

/// What a plan pays from some round on. One of the three values is set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanStep {
    pub from: Round,
    pub amount: Option<String>,
    pub per_round: Option<String>,
    pub block_share: Option<String>,
}

/// The newest plan that a reader has announced. It may be one that ends the payouts.
#[derive(Debug, Clone)]
pub(super) struct PlanRecord {
    pub plan: PayoutPlan,
    pub writer: PublicKey,
    pub number: u64,
}

/// What the readers' sealed records say about the payouts to come.
#[derive(Debug, Clone, Default)]
pub struct PayoutSchedule {
    plan: Option<PayoutPlan>,
    /// The last round that is reported as paid.
    paid_until: Option<Round>,
    /// The last payout as a plan, if the maintainers have never announced one.
    habit: Option<PayoutPlan>,
}

/// The rounds that are paid next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedPeriod {
    pub from: Round,
    pub to: Round,
    /// What all members get together, in the coin's smallest units.
    pub units: Option<u64>,
}

/// When the next payout is expected, by the maintainers' plan or else by their last payout.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExpectedPayout {
    /// When its period ends. Sending takes some time after that.
    pub due_at: Timestamp,
    pub is_overdue: bool,
    /// False if this only assumes that the maintainers pay as they did last time.
    pub is_planned: bool,
    /// The coins that all members get together.
    pub amount: Option<String>,
}

/// When the next payout is expected, by the maintainers' plan.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NextPayoutDocument {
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
    /// The record by which a reader announces this plan.
    pub fn to_record(&self) -> NewRecord {
        let content = serde_json::to_string(self).expect("it is plain data");
        NewRecord { topic: TOPIC.to_owned(), content, number: None }
    }

    pub(super) fn parse(text: &str) -> Option<PayoutPlan> {
        let mut plan: PayoutPlan = serde_json::from_str(text).ok()?;
        plan.ticker = plan.ticker.and_then(|ticker| parse_ticker(&ticker).ok());

        let is_valid = plan.then.len() <= STEPS_MAX
            && plan.then.is_sorted_by_key(|step| step.from)
            && plan.list_steps().iter().all(PlanStep::has_valid_numbers);
        is_valid.then_some(plan)
    }

    fn repeating(report: &PayoutReport) -> PayoutPlan {
        PayoutPlan {
            first_round: report.to.next(),
            rounds: report.to.0 - report.from.0 + 1,
            amount: Some(report.amount.clone()),
            earliest_end: report.to,
            ..PayoutPlan::default()
        }
    }

    /// What is in force at first, and the later steps.
    fn list_steps(&self) -> Vec<PlanStep> {
        let PayoutPlan { amount, per_round, block_share, then, .. } = self.clone();
        let first = PlanStep { from: Round(0), amount, per_round, block_share };
        [first].into_iter().chain(then).collect()
    }

    /// What these rounds pay, each by the step that it is in. A period that is longer or shorter than
    /// planned is paid in proportion. `None` if some of it depends on the block rewards.
    pub fn units_for(&self, from: Round, to: Round) -> Option<u64> {
        let mut units: u128 = 0;
        let mut end = to.0.saturating_add(1);
        for step in self.list_steps().iter().rev() {
            let rounds = end.saturating_sub(step.from.max(from).0);
            end = end.min(step.from.0);
            if rounds == 0 {
                continue;
            }

            let (amount, per_rounds) = match (&step.amount, &step.per_round) {
                (Some(amount), _) => (amount, self.rounds),
                (None, per_round) => (per_round.as_ref()?, 1),
            };
            units += u128::from(parse_units(amount)?) * u128::from(rounds) / u128::from(per_rounds);
        }
        units.try_into().ok()
    }

    /// The last round of the period that has this round. The plan must not have ended.
    fn end_of_period_with(&self, round: Round) -> Round {
        let periods = round.0.saturating_sub(self.first_round.0) / self.rounds + 1;
        Round(self.first_round.0.saturating_add(periods.saturating_mul(self.rounds)) - 1)
    }

    /// Such as `700 LTC every 168 rounds, and 350 LTC from round 8400 on`. Of the later steps it
    /// names only the first.
    pub fn describe(&self, unit: &str) -> String {
        let every = format_count(self.rounds, "round");
        let first = self.list_steps()[0].describe(unit);
        let text = match &self.amount {
            Some(_) => format!("{first} every {every}"),
            None => format!("{first}, every {every}"),
        };

        match self.then.first() {
            Some(next) => {
                format!("{text}, and {} from round {} on", next.describe(unit), next.from)
            }
            None => text,
        }
    }
}

impl PlanStep {
    fn has_valid_numbers(&self) -> bool {
        let values = [&self.amount, &self.per_round, &self.block_share];
        values.into_iter().flatten().all(|text| parse_units(text).is_some())
    }

    /// What the step pays, such as `350 LTC` or `2 LTC for each round`.
    pub fn describe(&self, unit: &str) -> String {
        match (&self.amount, &self.per_round, &self.block_share) {
            (Some(amount), ..) => format!("{amount} {unit}"),
            (None, Some(amount), _) => format!("{amount} {unit} for each round"),
            (None, None, Some(share)) => format!("{share} % of the paying wallet's block rewards"),
            (None, None, None) => "a payout".to_owned(),
        }
    }
}

impl PlanRecord {
    pub(super) fn parse(record: &RecordDocument) -> Option<PlanRecord> {
        let plan = PayoutPlan::parse(&record.content)?;
        Some(PlanRecord { plan, writer: record.sender, number: record.number })
    }
}

impl PayoutSchedule {
    /// `latest` is the report about the latest period, and `paid_until` its last round. A node may
    /// know that round from its book alone.
    pub(super) fn new(
        plan: Option<&PayoutPlan>,
        latest: Option<&PayoutReport>,
        paid_until: Option<Round>,
    ) -> PayoutSchedule {
        PayoutSchedule {
            habit: if plan.is_none() { latest.map(PayoutPlan::repeating) } else { None },
            plan: plan.filter(|plan| plan.rounds > 0).cloned(),
            paid_until,
        }
    }

    /// The round from which the next payout needs figures. `None` if nothing is known of payouts.
    pub fn first_unpaid_round(&self) -> Option<Round> {
        let after_report = self.paid_until.map(Round::next);
        after_report.max(self.plan.as_ref().map(|plan| plan.first_round))
    }

    /// When the plan expects the next payout. `None` without a plan.
    pub fn next_payout(
        &self,
        clock: &Clock,
        unit: &str,
        now: Timestamp,
    ) -> Option<NextPayoutDocument> {
        Some(self.expect(clock)?.at(now, unit))
    }

    /// Like [`Self::next_payout`], but also where the maintainers pay without a plan.
    pub fn expect_payout(&self, clock: &Clock, now: Timestamp) -> Option<ExpectedPayout> {
        let next = self.expect_by_plan_or_habit(clock)?;
        Some(ExpectedPayout {
            due_at: next.due_at,
            is_overdue: now >= next.overdue_at,
            is_planned: self.plan.is_some(),
            amount: self.expect_period(clock)?.units.map(|units| coins(units.into())),
        })
    }

    /// The rounds that are paid next, by the plan or else like the last payout. `None` if there
    /// is neither, or the plan has ended.
    pub fn expect_period(&self, clock: &Clock) -> Option<ExpectedPeriod> {
        let next = self.expect_by_plan_or_habit(clock)?;
        let from = self.first_unpaid_round()?;
        Some(ExpectedPeriod { from, to: next.to, units: next.plan.units_for(from, next.to) })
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

impl NextPayoutDocument {
    fn at(mut self, now: Timestamp, unit: &str) -> NextPayoutDocument {
        let plan = self.plan.describe(unit);
        let due = format_in_words(self.due_at);
        self.is_overdue = now >= self.overdue_at;
        self.message = if self.is_overdue {
            format!("The payout that was due at {due} is overdue. Shares do not expire.")
        } else {
            format!("The maintainers plan {plan}. The next payout is due after {due}.")
        };
        self
    }
}

/// Checks a coin's symbol. With only letters and digits it is safe in terminals and spreadsheets.
pub fn parse_ticker(text: &str) -> Result<String, String> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if !is_plain || !(1..=TICKER_CHARS_MAX).contains(&text.len()) {
        return Err(format!("a ticker has 1 to {TICKER_CHARS_MAX} letters or digits, such as LTC"));
    }
    Ok(text.to_owned())
}

/// Whether this node is one of those that the maintainers pay from.
pub fn is_reader(node: &Node) -> bool {
    node.network().is_reader(&node.public_key())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::book::tests::report;
    use crate::fixture::{ANNA, BEN, Board};

    const HOURS: Clock = Clock { origin: Timestamp(0), slot_ms: 180_000, slots: 19, seal_slots: 1 };

    fn weekly(first_round: u64, earliest_end: u64, paid_until: Option<u64>) -> PayoutSchedule {
        let plan = PayoutPlan {
            first_round: Round(first_round),
            rounds: 168,
            amount: Some("700".to_owned()),
            earliest_end: Round(earliest_end),
            ..PayoutPlan::default()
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

    #[test]
    fn period_across_a_date_is_estimated_in_proportion_and_a_block_share_not_at_all() {
        let step = |from, amount: Option<&str>| PlanStep {
            from: Round(from),
            amount: amount.map(str::to_owned),
            per_round: None,
            block_share: amount.is_none().then(|| "90".to_owned()),
        };
        let then = vec![step(210, Some("350")), step(504, None)];
        let plan = PayoutPlan { then, ..weekly(0, 0, None).plan.unwrap() };

        let weeks = [0, 168, 336, 337].map(|it| plan.units_for(Round(it), Round(it + 167)));
        assert_eq!(weeks, [Some(70_000_000_000), Some(43_750_000_000), Some(35_000_000_000), None]);
        assert_eq!(plan.describe("LTC"), "700 LTC every 168 rounds, and 350 LTC from round 210 on");
    }

    #[test]
    fn ticker_that_is_no_plain_word_is_dropped_from_a_plan() {
        for (ticker, is_kept) in [("BIS", true), ("=1+1", false), ("", false), ("\u{1b}[2J", false)]
        {
            let plan = PayoutPlan { ticker: Some(ticker.to_owned()), ..PayoutPlan::default() };
            let read = PayoutPlan::parse(&plan.to_record().content).unwrap();
            assert_eq!(read.ticker.is_some(), is_kept, "{ticker:?}");
        }
    }

    fn step(from: u64) -> PlanStep {
        PlanStep { from: Round(from), amount: None, per_round: None, block_share: None }
    }

    #[test]
    fn plan_with_too_many_unsorted_or_unreadable_steps_is_ignored() {
        let is_read = |then| {
            let plan = PayoutPlan { then, ..PayoutPlan::default() };
            PayoutPlan::parse(&plan.to_record().content).is_some()
        };

        assert!(is_read(vec![step(1); STEPS_MAX]));
        assert!(!is_read(vec![step(1); STEPS_MAX + 1]));
        assert!(!is_read(vec![step(2), step(1)]));
        assert!(!is_read(vec![PlanStep { block_share: Some("most".to_owned()), ..step(1) }]));
    }

    #[test]
    fn plan_without_a_fixed_amount_is_described_by_what_it_has() {
        let daily = PayoutPlan { rounds: 24, ..PayoutPlan::default() };
        let per_round = PayoutPlan { per_round: Some("2".to_owned()), ..daily.clone() };
        let share = PayoutPlan { block_share: Some("90".to_owned()), ..daily.clone() };

        assert_eq!(daily.describe("LTC"), "a payout, every 24 rounds");
        assert_eq!(per_round.describe("LTC"), "2 LTC for each round, every 24 rounds");
        assert_eq!(
            share.describe("LTC"),
            "90 % of the paying wallet's block rewards, every 24 rounds"
        );
        assert_eq!(per_round.units_for(Round(10), Round(14)), Some(1_000_000_000));
    }

    #[test]
    fn last_report_is_repeated_as_a_plan_only_if_none_was_ever_announced() {
        let (last, ended) = (report(10, 19, "7"), PayoutPlan::default());
        let schedule =
            |plan: Option<&PayoutPlan>| PayoutSchedule::new(plan, Some(&last), Some(last.to));

        let next = ExpectedPeriod { from: Round(20), to: Round(29), units: Some(700_000_000) };
        assert_eq!(schedule(None).expect_period(&HOURS), Some(next));
        assert_eq!(schedule(Some(&ended)).expect_period(&HOURS), None);
        assert_eq!(
            schedule(weekly(0, 0, None).plan.as_ref()).expect_period(&HOURS).unwrap().to,
            Round(167)
        );
    }

    #[test]
    fn payout_is_overdue_after_18_rounds_but_within_1_to_18_hours() {
        for (round_minutes, grace_minutes) in [(1, 60), (10, 180), (120, 18 * 60)] {
            let clock = Clock { slot_ms: round_minutes * 3_000, ..HOURS };
            let overdue_at = Timestamp((168 * round_minutes + grace_minutes) * 60_000);
            let schedule = weekly(0, 0, None);

            for (now, is_overdue) in [(Timestamp(overdue_at.0 - 1), false), (overdue_at, true)] {
                assert_eq!(
                    schedule.next_payout(&clock, "LTC", now).unwrap().is_overdue,
                    is_overdue
                );
                assert_eq!(schedule.expect_payout(&clock, now).unwrap().is_overdue, is_overdue);
            }
        }
    }

    #[test]
    fn only_a_node_that_the_network_lists_is_a_reader() {
        assert_eq!([ANNA, BEN].map(|it| is_reader(&Board::after(1, it).node)), [true, false]);
    }
}

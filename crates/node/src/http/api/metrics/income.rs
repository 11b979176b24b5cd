//! What the holder earns and is paid, as metrics. Anybody on the home network may scrape, so only a
//! client with a token gets their series.

use hypernode_core::report::holder::{QuorumState, Stage};
use hypernode_rewards::list::IncomeDocument;

use super::{MetricsWriter, label, seconds};
use crate::api_types::MasternodeDocument;
use crate::http::api::access::Access;

/// All that these metrics are made from.
pub(super) struct Earnings<'a> {
    stage: Stage,
    quorum: QuorumState,
    why_no_earnings: Option<&'a str>,
    unpaid_shares: Option<u64>,
    income: Option<&'a IncomeDocument>,
    /// Whether the node still catches up, so that all of the above may be out of date.
    is_behind: bool,
}

impl<'a> Earnings<'a> {
    pub(super) fn new(document: &'a MasternodeDocument, is_behind: bool) -> Earnings<'a> {
        let MasternodeDocument { status, shares, .. } = document;
        Earnings {
            stage: status.registration.stage,
            quorum: status.quorum.state,
            why_no_earnings: status.why_no_earnings.as_deref(),
            unpaid_shares: shares.last_payout.as_ref().and_then(|payout| payout.shares_since),
            income: shares.income.as_ref(),
            is_behind,
        }
    }

    /// `None` if the node knows nothing against it, but cannot confirm it either.
    fn is_earning(&self) -> Option<bool> {
        if self.why_no_earnings.is_some() {
            return Some(false);
        }
        let sees_seals = matches!(self.quorum, QuorumState::Safe | QuorumState::Thin);
        if self.stage == Stage::Active && sees_seals {
            return Some(true);
        }
        None
    }
}

impl MetricsWriter {
    /// On a network without a coin, these metrics have no series.
    pub(super) fn write_earnings(&mut self, earnings: Option<&Earnings<'_>>, access: Access) {
        let shown = earnings.filter(|earnings| access >= Access::Read && !earnings.is_behind);

        let is_earning = shown.and_then(Earnings::is_earning);
        let help = "Whether the node earns shares for its holder. Needs a token.";
        self.write_optional("earning", help, is_earning.map(u8::from));
        let help = "Its shares since the last reported payout. Needs a token.";
        self.write_optional("unpaid_shares", help, shown.and_then(|shown| shown.unpaid_shares));

        let income = shown.and_then(|shown| shown.income);
        self.write_received(income);
        self.write_next_income(income);
    }

    fn write_received(&mut self, income: Option<&IncomeDocument>) {
        // A sum of no payouts is a zero only if none can be missing.
        let known = income.filter(|income| income.count > 0 || has_all_payouts(income));
        let help = "What the maintainers report as paid to the reward address. Needs a token.";
        let total = known.map(|income| (unit_label(income), &income.total));
        self.write_family("income_coins", help, total);
        let help = "0 if that sum may lack payouts. Needs a token.";
        let is_complete = known.map(has_all_payouts);
        self.write_optional("income_complete", help, is_complete.map(u8::from));

        let amount = income
            .and_then(|income| Some((unit_label(income), income.last.as_ref()?.amount.as_ref()?)));
        let help = "What the reward address got of the last payout. Needs a token.";
        self.write_family("income_last_coins", help, amount);
        let last = income.and_then(|income| income.last.as_ref());
        let reported = last.filter(|payout| payout.reported_at.is_some());
        let paid_at = reported.map(|payout| seconds(payout.date().0));
        let help = "When that payout was mined, or else reported. Needs a token.";
        self.write_optional("income_last_timestamp_seconds", help, paid_at);
    }

    fn write_next_income(&mut self, income: Option<&IncomeDocument>) {
        let estimate =
            income.and_then(|income| Some((unit_label(income), income.estimate.as_ref()?)));
        let help = "About what the reward address will get of the next payout. Needs a token.";
        self.write_family("income_next_coins", help, estimate);

        // Without a plan the time is a guess from the last payout, and says nothing once it is past.
        let next = income.and_then(|income| income.next.as_ref());
        let dated = next.filter(|next| next.is_planned || !next.is_overdue);
        let due_at = dated.map(|next| seconds(next.due_at.0));
        let help = "After which time that payout is expected. Needs a token.";
        self.write_optional("income_next_timestamp_seconds", help, due_at);
        let is_overdue = dated.map(|next| u8::from(next.is_overdue));
        let help = "Whether that payout is overdue. Needs a token.";
        self.write_optional("income_next_overdue", help, is_overdue);
    }
}

fn has_all_payouts(income: &IncomeDocument) -> bool {
    income.is_complete && income.known_since.is_none()
}

/// The ticker may come from a file, and one bad label would make Prometheus drop the whole scrape.
fn unit_label(income: &IncomeDocument) -> String {
    label("unit", income.unit.replace(['"', '\\', '\n'], ""))
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::{Round, Timestamp};
    use hypernode_rewards::list::ReceivedPayout;
    use hypernode_rewards::plan::ExpectedPayout;

    use super::*;

    fn last_payout() -> ReceivedPayout {
        ReceivedPayout {
            reported_at: Some(Timestamp(8_000)),
            mined_at: Some(Timestamp(7_500)),
            from: Round(1),
            to: Round(2),
            begins_at: Timestamp(1_000),
            ends_at: Timestamp(5_000),
            amount: Some("1.25".to_owned()),
            address: None,
            transactions: Vec::new(),
            data: None,
        }
    }

    fn next_payout() -> ExpectedPayout {
        let amount = Some("700".to_owned());
        ExpectedPayout { due_at: Timestamp(9_000), is_overdue: false, is_planned: true, amount }
    }

    fn paid() -> IncomeDocument {
        IncomeDocument {
            unit: "LTC".to_owned(),
            total: "3.00000007".to_owned(),
            is_complete: true,
            count: 2,
            since: None,
            known_since: None,
            missing: 0,
            last: Some(last_payout()),
            next: Some(next_payout()),
            estimate: Some("1.5".to_owned()),
            message: String::new(),
        }
    }

    fn never_paid() -> IncomeDocument {
        let total = "0".to_owned();
        IncomeDocument { total, count: 0, last: None, next: None, estimate: None, ..paid() }
    }

    fn active(income: &IncomeDocument) -> Earnings<'_> {
        Earnings {
            stage: Stage::Active,
            quorum: QuorumState::Safe,
            why_no_earnings: None,
            unpaid_shares: Some(12),
            income: Some(income),
            is_behind: false,
        }
    }

    fn series(earnings: &Earnings<'_>, access: Access) -> Vec<String> {
        let mut metrics = MetricsWriter::default();
        metrics.write_earnings(Some(earnings), access);
        let samples = metrics.0.lines().filter_map(|line| line.strip_prefix("hypernode_"));
        samples.map(str::to_owned).collect()
    }

    fn income_series(income: &IncomeDocument, prefix: &str) -> Vec<String> {
        let mut found = series(&active(income), Access::Read);
        found.retain(|line| line.starts_with(prefix));
        found
    }

    #[test]
    fn token_that_only_reads_gets_all_figures() {
        let expected = [
            "earning 1",
            "unpaid_shares 12",
            "income_coins{unit=\"LTC\"} 3.00000007",
            "income_complete 1",
            "income_last_coins{unit=\"LTC\"} 1.25",
            "income_last_timestamp_seconds 7.5",
            "income_next_coins{unit=\"LTC\"} 1.5",
            "income_next_timestamp_seconds 9",
            "income_next_overdue 0",
        ];
        assert_eq!(series(&active(&paid()), Access::Read), expected);
    }

    #[test]
    fn client_without_a_token_gets_no_series() {
        assert!(series(&active(&paid()), Access::None).is_empty());
    }

    #[test]
    fn node_that_catches_up_gives_no_series() {
        let income = paid();
        let behind = Earnings { is_behind: true, ..active(&income) };
        assert!(series(&behind, Access::Owner).is_empty());
    }

    #[test]
    fn node_that_cannot_confirm_its_earnings_does_not_claim_them() {
        let income = paid();
        let cut_off = Earnings { quorum: QuorumState::Unknown, ..active(&income) };
        let unasked = Earnings { stage: Stage::Unknown, ..active(&income) };
        let silent = Earnings { why_no_earnings: Some("it signs nothing"), ..active(&income) };

        let answers = [cut_off, unasked, silent].map(|earnings| earnings.is_earning());
        assert_eq!(answers, [None, None, Some(false)]);
    }

    #[test]
    fn sum_of_no_payouts_is_zero_only_if_none_can_be_missing() {
        let zero = ["income_coins{unit=\"LTC\"} 0", "income_complete 1"];
        assert_eq!(income_series(&never_paid(), "income"), zero);

        let with_gap = IncomeDocument { is_complete: false, ..never_paid() };
        let joined_late = IncomeDocument { known_since: Some(Timestamp(1)), ..never_paid() };
        assert!(income_series(&with_gap, "income").is_empty());
        assert!(income_series(&joined_late, "income").is_empty());
    }

    #[test]
    fn sum_that_may_lack_payouts_is_marked() {
        let with_gap = IncomeDocument { is_complete: false, ..paid() };
        let joined_late = IncomeDocument { known_since: Some(Timestamp(1)), ..paid() };
        for income in [with_gap, joined_late] {
            let expected = ["income_coins{unit=\"LTC\"} 3.00000007", "income_complete 0"];
            assert_eq!(income_series(&income, "income_co"), expected);
        }
    }

    #[test]
    fn last_payout_has_only_the_figures_that_are_known() {
        let untold = ReceivedPayout { amount: None, ..last_payout() };
        let unreported = ReceivedPayout { reported_at: None, mined_at: None, ..untold.clone() };

        let income = IncomeDocument { last: Some(untold), ..paid() };
        assert_eq!(income_series(&income, "income_last"), ["income_last_timestamp_seconds 7.5"]);
        let income = IncomeDocument { last: Some(unreported), ..paid() };
        assert!(income_series(&income, "income_last").is_empty());
    }

    #[test]
    fn payout_is_overdue_only_by_a_plan() {
        let late = ExpectedPayout { is_overdue: true, ..next_payout() };
        let guessed = ExpectedPayout { is_planned: false, ..late.clone() };

        let income = IncomeDocument { next: Some(late), estimate: None, ..paid() };
        let expected = ["income_next_timestamp_seconds 9", "income_next_overdue 1"];
        assert_eq!(income_series(&income, "income_next"), expected);
        let income = IncomeDocument { next: Some(guessed), estimate: None, ..paid() };
        assert!(income_series(&income, "income_next").is_empty());
    }

    #[test]
    fn ticker_cannot_break_the_format() {
        let income = IncomeDocument { unit: "L\"T\\\nC".to_owned(), ..paid() };
        assert_eq!(unit_label(&income), "{unit=\"LTC\"}");
    }
}

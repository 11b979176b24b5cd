//! Keeps the book of payouts up to date with the sealed chain.
//!
//! A holder's part is usually worked out as the maintainers did it, from the figures of all members.
//! But a board has none from before its database began, so every newcomer would miss its first
//! payout, and every new database one more. For those, the running counters of the holder's own
//! boards are enough. The book keeps them as they were at the ends of the last periods.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use hypernode_core::contract::tables::{self, Reader};
use hypernode_core::internal::registry::leavers::Departures;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Round;
use hypernode_core::types::compact::{CollectTree, CompactSort};
use hypernode_core::types::network::Network;
use hypernode_core::types::point::SealRef;
use hypernode_core::types::pow::PowAddress;

use super::FigureDocument;
use super::payout::{
    PayoutReport, RECORDS_PER_READER, Statement, TOPIC, parse_payee, read_newest_records,
};
use super::payout_book::{BoardShares, ENTRIES_MAX, OwnPart, PayoutBook, ShareReading};
use super::payout_plan::PayoutSchedule;

/// Each takes a pass over the seals of its period, and the node has only one thread.
const PARTS_PER_STEP_MAX: usize = 8;

/// The book, and the work that is left to do on it.
#[derive(Clone, Default)]
pub(crate) struct PayoutTracker {
    pub book: PayoutBook,
    /// The seal up to which the reports were read. `None` before the first step.
    seal: Option<SealRef>,
    /// The reward address for which the open entries were queued.
    reward: Option<PowAddress>,
    /// The reports whose part is still to be worked out, the earliest period first.
    queue: VecDeque<PayoutReport>,
}

/// The sealed chain, as one holder's board sees it.
pub(crate) struct HolderView<'a> {
    pub db: &'a dyn Reader,
    pub node: &'a Node,
    pub network: &'a Network,
    /// Where this board's rewards go at present. `None` if it is not registered for its owner.
    pub reward: Option<PowAddress>,
}

impl PayoutTracker {
    pub(crate) fn new(book: PayoutBook) -> PayoutTracker {
        PayoutTracker { book, ..PayoutTracker::default() }
    }

    pub(crate) fn has_work(&self, node: &Node) -> bool {
        self.seal != Some(node.newest_seal()) || self.is_catching_up()
    }

    pub(crate) fn is_catching_up(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Notes how a wallet writes a reward address.
    pub(crate) fn learn_address(&mut self, address: PowAddress, text: &str) {
        self.book.address_texts.insert(address.to_string(), text.to_owned());
    }

    /// Reads the reports of a new seal, and works out a few parts.
    pub(crate) fn step(&mut self, view: &HolderView<'_>, departures: &mut Departures) {
        if self.seal != Some(view.node.newest_seal()) {
            self.read_reports(view);
            self.keep_readings(view);
            self.seal = Some(view.node.newest_seal());
        }

        for _ in 0..PARTS_PER_STEP_MAX {
            let Some(report) = self.queue.pop_front() else { break };
            let part = view.work_out_part(&report, &self.book, departures);
            self.book.set_part(report.from, part);
        }
        if !self.is_catching_up() {
            self.book.fold_oldest();
        }
    }

    /// Most seals bring no report, so the newest few records say whether to read them all.
    fn read_reports(&mut self, view: &HolderView<'_>) {
        let mut trial = self.book.clone();
        view.apply_records(&mut trial, RECORDS_PER_READER);
        let is_first_look = self.seal.is_none() || self.reward != view.reward;
        if !is_first_look && trial == self.book {
            return;
        }

        let mut reports = view.apply_records(&mut self.book, ENTRIES_MAX);
        // Only a board that has just left can have got anything without a reward address.
        if view.reward.is_none() {
            reports.drain(..reports.len().saturating_sub(RECORDS_PER_READER));
        }
        // A part that was missing may be found now, if the board has fetched old blocks.
        reports.retain(|report| match self.book.find_entry(report).map(|it| &it.part) {
            Some(OwnPart::Open) => true,
            Some(OwnPart::Missing) => is_first_look && view.reward.is_some(),
            Some(OwnPart::Known(_)) | None => false,
        });
        reports.compact_sort_by_key(|it| it.from);

        self.queue = reports.into();
        self.reward = view.reward;
    }

    /// Saves the counters at both ends of the period that is paid next.
    fn keep_readings(&mut self, view: &HolderView<'_>) {
        let schedule = PayoutSchedule::read(view.db, view.node);
        let Some(next) = schedule.expect_period(&view.network.clock) else { return };

        for round in [next.from.previous(), next.to] {
            if let Some(reading) = view.read_counters(round) {
                self.book.keep_reading(reading);
            }
        }
    }
}

impl HolderView<'_> {
    /// Applies the newest records of each reader, and returns the reports among them.
    fn apply_records(&self, book: &mut PayoutBook, count: usize) -> Vec<PayoutReport> {
        let mut reports = Vec::new();
        for record in read_newest_records(self.db, self.node, TOPIC, count).iter().rev() {
            let Some(statement) = Statement::parse(&record.content) else { continue };
            let order = (record.timestamp.unwrap_or_default(), record.number);

            match statement {
                // Rounds that are not sealed cannot have been paid.
                Statement::Report(report) if report.to > self.node.sealed_state().round => {}
                Statement::Report(ref report) => {
                    book.apply(&statement, order);
                    reports.push(report.clone());
                }
                Statement::Withdrawal(_) => book.apply(&statement, order),
            }
        }
        reports
    }

    fn work_out_part(
        &self,
        report: &PayoutReport,
        book: &PayoutBook,
        departures: &mut Departures,
    ) -> OwnPart {
        let ledger = self.node.ledger().registry();
        match report.read_payees(self.db, self.network, ledger, departures) {
            Some(payees) => {
                let node = self.node.address().to_string();
                part_by_figures(report, &payees, &node, self.reward)
            }
            None => self.part_without_figures(report, book),
        }
    }

    fn part_without_figures(&self, report: &PayoutReport, book: &PayoutBook) -> OwnPart {
        let reading = |round: Round| {
            let saved = book.find_reading(round).cloned();
            saved.or_else(|| self.read_counters(round).filter(|it| it.round == round))
        };
        let start = reading(report.from.previous()).filter(|it| it.round < report.from);
        let was_paid = book.was_paid_before(report.from);
        let was_earning = was_paid || start.as_ref().is_some_and(|it| !it.boards.is_empty());

        if !was_earning && self.reward.is_none() {
            return OwnPart::Open;
        }
        if !was_earning && !self.had_board_before(report.to) {
            return OwnPart::Known(BTreeMap::new());
        }
        if was_paid && start.is_none() {
            return OwnPart::Missing;
        }

        let end = reading(report.to);
        let part = end.and_then(|end| part_by_counters(report, start.as_ref(), &end));
        part.unwrap_or(OwnPart::Missing)
    }

    /// Whether a present board of our reward address was counted before this round.
    fn had_board_before(&self, round: Round) -> bool {
        let state = self.node.sealed_state();
        let own = state.all_registered().filter(|it| Some(it.reward) == self.reward);
        own.filter_map(|it| state.figures.of(&it.address)).any(|it| it.since < round)
    }

    /// The counters of our reward address at the first seal from this round on.
    fn read_counters(&self, round: Round) -> Option<ShareReading> {
        let reward = self.reward?;
        let (round, figures) = tables::figures_from(self.db, round)?;

        let own = self.node.sealed_state().all_registered().filter(|it| it.reward == reward);
        let boards = own.filter_map(|it| figures.of(&it.address)).map(|it| BoardShares {
            address: it.address.to_string(),
            since: it.since,
            shares: it.shares,
        });
        Some(ShareReading { round, reward: reward.to_string(), boards: boards.collect() })
    }
}

/// What the addresses have got for which `node` has earned. If it has earned nothing, its `present`
/// address counts, which other boards of the holder may share.
fn part_by_figures(
    report: &PayoutReport,
    payees: &[FigureDocument],
    node: &str,
    present: Option<PowAddress>,
) -> OwnPart {
    let reward_of = |payee: &FigureDocument| parse_payee(payee.reward.as_deref()?);
    let earners = || payees.iter().filter(|it| it.shares > 0);

    let mut own: BTreeSet<PowAddress> =
        earners().filter(|it| it.address == node).filter_map(reward_of).collect_tree();
    if own.is_empty() {
        let Some(present) = present else { return OwnPart::Open };
        own.extend(earners().filter_map(reward_of).find(|it| *it == present));
    }

    let amounts = report.amounts(payees).unwrap_or_default();
    let mut known = BTreeMap::new();
    for address in own {
        match amounts.get(&address) {
            Some(units) => known.insert(address.to_string(), *units),
            None => return OwnPart::Missing,
        };
    }
    OwnPart::Known(known)
}

/// What a reward address has got, by its boards' counters at both ends of the period. `None` if its
/// boards have changed in a way that the counters do not show.
fn part_by_counters(
    report: &PayoutReport,
    start: Option<&ShareReading>,
    end: &ShareReading,
) -> Option<OwnPart> {
    let is_same = |a: &BoardShares, b: &BoardShares| a.address == b.address && a.since == b.since;
    let before = start.map_or(&[][..], |it| &it.boards);
    let has_lost_board = before.iter().any(|old| !end.boards.iter().any(|it| is_same(old, it)));
    let has_other_address = start.is_some_and(|it| it.reward != end.reward);
    if has_lost_board || has_other_address || report.excepts(&parse_payee(&end.reward)?) {
        return None;
    }

    let mut units: u64 = 0;
    for board in &end.boards {
        let earlier = match before.iter().find(|old| is_same(old, board)) {
            Some(old) => old.shares,
            None if board.since.next() >= report.from => 0,
            None => return None,
        };
        let part = report.part_of_member(&board.address, board.shares.checked_sub(earlier)?)?;
        units = units.checked_add(part)?;
    }

    let amount = (units > 0).then(|| (end.reward.clone(), report.round_up(units)));
    Some(OwnPart::Known(amount.into_iter().collect_tree()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::documents::payout::tests::payee;
    use crate::documents::payout_book::tests::report;

    fn address(letter: char) -> String {
        letter.to_string().repeat(56)
    }

    fn known(amounts: &[(char, u64)]) -> OwnPart {
        OwnPart::Known(
            amounts.iter().map(|(to, coins)| (address(*to), coins * 100_000_000)).collect(),
        )
    }

    fn reading(round: u64, reward: char, boards: &[(&str, u64, u64)]) -> ShareReading {
        let boards = boards.iter().map(|(address, since, shares)| BoardShares {
            address: (*address).to_owned(),
            since: Round(*since),
            shares: *shares,
        });
        ShareReading { round: Round(round), reward: address(reward), boards: boards.collect() }
    }

    #[test]
    fn part_is_that_of_each_address_for_which_the_board_has_earned() {
        let payees = [
            payee("moved", &address('a'), 10),
            payee("moved", &address('b'), 20),
            payee("second", &address('b'), 30),
            payee("stranger", &address('c'), 40),
        ];
        let mut report = report(10, 19, "100");
        let part = |report: &PayoutReport, node: &str, present: Option<char>| {
            part_by_figures(report, &payees, node, present.and_then(|it| parse_payee(&address(it))))
        };

        assert_eq!(part(&report, "moved", None), known(&[('a', 10), ('b', 50)]));
        assert_eq!(part(&report, "new", Some('b')), known(&[('b', 50)]));
        assert_eq!(part(&report, "new", Some('d')), known(&[]));
        assert_eq!(part(&report, "new", None), OwnPart::Open);

        report.except = vec![address('a')];
        assert_eq!(part(&report, "moved", None), OwnPart::Missing);
        assert_eq!(part(&report, "second", None), known(&[('b', 50)]));
        report.all_shares = 99;
        assert_eq!(part(&report, "second", None), OwnPart::Missing);
    }

    #[test]
    fn counters_give_the_part_of_a_newcomer_and_of_a_new_database() {
        let report = report(10, 19, "100");

        let newcomer = reading(19, 'a', &[("one", 14, 5)]);
        assert_eq!(part_by_counters(&report, None, &newcomer), Some(known(&[('a', 5)])));

        let start = reading(9, 'a', &[("one", 0, 9)]);
        let end = reading(19, 'a', &[("one", 0, 19), ("two", 15, 4)]);
        assert_eq!(part_by_counters(&report, Some(&start), &end), Some(known(&[('a', 14)])));
    }

    #[test]
    fn counters_give_nothing_if_the_boards_or_the_address_have_changed() {
        let report = report(10, 19, "100");
        let start = reading(9, 'a', &[("one", 0, 9)]);

        let without_start = part_by_counters(&report, None, &reading(19, 'a', &[("one", 0, 19)]));
        assert_eq!(without_start, None);
        for end in [
            reading(19, 'b', &[("one", 0, 19)]),
            reading(19, 'a', &[("one", 15, 4)]),
            reading(19, 'a', &[("two", 15, 4)]),
        ] {
            assert_eq!(part_by_counters(&report, Some(&start), &end), None, "{end:?}");
        }
    }
}

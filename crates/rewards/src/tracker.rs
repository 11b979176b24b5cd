//! Keeps the book of payouts up to date with the sealed chain.
//!
//! A holder's part is usually worked out as the maintainers did it, from the figures of all members.
//! But a board has none from before its database began, so every newcomer would miss its first
//! payout, and every new database one more. For those, the running counters of the holder's own
//! boards are enough. The book keeps them as they were at the ends of the last periods.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::contract::pruned;
use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::node::Node;
use hypernode_core::types::clock::{Height, Round};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::point::SealRef;
use hypernode_core::types::pow::PowAddress;

use super::payout::{PayoutReport, Statement, TOPIC, parse_payee};
use crate::book::{BoardShares, ENTRIES_MAX, OwnPart, PayoutBook, ShareReading};
use crate::figures::FigureDocument;
use crate::plan::{self, PayoutSchedule, PlanRecord};
use crate::records::{StandingReports, list_readers, parse_statement};

/// The most parts that one step works out. Each takes a pass over the seals of its period, and the
/// node has only one thread.
const PARTS_PER_STEP_MAX: usize = 8;
/// How many of each reader's newest plans are read, since some may be malformed or lack the ticker.
const PLANS_PER_READER: usize = 6;

/// The book, what else the readers have announced, and the work that is left to do.
#[derive(Clone, Default)]
pub struct PayoutTracker {
    pub book: PayoutBook,
    pub schedule: PayoutSchedule,
    /// The reports about the last few periods.
    pub latest: StandingReports,
    pub(super) plan: Option<PlanRecord>,
    /// `None` before the first step.
    last_read: Option<ReadPosition>,
    /// The reports whose part is still to be worked out, the earliest period first.
    queue: VecDeque<PayoutReport>,
}

/// How things stood when the records were read.
#[derive(Clone)]
struct ReadPosition {
    seal: SealRef,
    height: Height,
    reward: Option<PowAddress>,
    readers: Vec<PublicKey>,
    /// Whether old records were still being fetched.
    lacks_records: bool,
}

/// The sealed chain, as one holder's board sees it.
pub struct HolderView<'a> {
    pub db: &'a dyn DbView,
    pub node: &'a Node,
    pub network: &'a Network,
    /// Where this board's rewards go at present. `None` if it is not registered for its owner.
    pub reward: Option<PowAddress>,
}

impl PayoutTracker {
    /// Starts from a stored book. The first [`Self::step`] reads all records again.
    pub fn new(mut book: PayoutBook) -> PayoutTracker {
        book.reopen_assumed_zeros();
        PayoutTracker { book, ..PayoutTracker::default() }
    }

    /// Whether [`Self::step`] has records to read or parts to work out, or waits for old records.
    pub fn has_work(&self, node: &Node) -> bool {
        self.must_read_records(node) || self.is_catching_up()
    }

    /// Whether the book may still gain payouts of the past.
    pub fn is_catching_up(&self) -> bool {
        !self.queue.is_empty() || self.lacks_records()
    }

    /// Whether the node still fetches old records, which may have reports.
    pub fn lacks_records(&self) -> bool {
        self.last_read.as_ref().is_some_and(|position| position.lacks_records)
    }

    fn must_read_records(&self, node: &Node) -> bool {
        let Some(position) = &self.last_read else { return true };
        position.seal != node.newest_seal() || position.readers != list_readers(node)
    }

    /// Notes how a wallet writes a reward address.
    pub fn learn_address(&mut self, address: PowAddress, text: &str) {
        self.book.address_texts.insert(address.to_string(), text.to_owned());
    }

    /// Reads the reports of a new seal, and works out a few parts.
    pub fn step(&mut self, view: &HolderView<'_>, departures: &mut Departures) {
        if self.must_read_records(view.node) || self.has_fetched_records(view.db) {
            self.note_membership(view);
            self.read_reports(view);
            self.read_plan(view);
            self.keep_readings(view);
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

    fn has_fetched_records(&self, db: &dyn DbView) -> bool {
        self.lacks_records() && pruned::missing_records(db).is_none()
    }

    fn note_membership(&mut self, view: &HolderView<'_>) {
        if view.reward.is_some() && self.book.member_since.is_none() {
            let state = view.node.sealed_state();
            let counters = state.figures.of(&view.node.address());
            self.book.member_since = Some(counters.map_or(state.round, |counters| counters.since));
        }
    }

    /// Reads the reports that are new. It reads all of them if older ones may count differently now.
    fn read_reports(&mut self, view: &HolderView<'_>) {
        let position = ReadPosition::at(view);
        let lowest = match &self.last_read {
            Some(earlier) if earlier.is_continued_by(&position) => earlier.height.next(),
            _ => Height(1),
        };
        self.last_read = Some(position);

        let has_withdrawal = self.apply_records(view, lowest);
        // A withdrawal makes an older report one of the latest.
        if has_withdrawal && lowest > Height(1) {
            self.apply_records(view, Height(1));
        }
    }

    /// Applies the records from a block on, and queues the reports whose part is not known. Returns
    /// whether there was a withdrawal among them.
    fn apply_records(&mut self, view: &HolderView<'_>, lowest: Height) -> bool {
        let records =
            self.book.readers.read_records(view.db, view.node, TOPIC, lowest, ENTRIES_MAX);
        self.book.readers.accept(&records);
        if lowest == Height(1) {
            self.latest = StandingReports::default();
        }

        let mut has_withdrawal = false;
        let mut reports: BTreeMap<Round, PayoutReport> =
            self.queue.drain(..).map(|report| (report.from, report)).collect();
        for record in records {
            let at = record.timestamp.unwrap_or_default();
            let statement = parse_statement(&record.content, at, &view.network.clock);
            let Some(mut statement) = statement else { continue };

            self.latest.apply(&mut statement, at);
            self.book.apply(&statement, (at, record.number));
            match statement {
                Statement::Report(report) => {
                    reports.insert(report.from, report);
                }
                Statement::Withdrawal(_) => has_withdrawal = true,
            }
        }
        self.latest.keep_latest();

        // A part that was missing may be found now, if the board has fetched old blocks.
        let unknown = reports.into_values().filter(|report| {
            self.book.find_entry(report).is_some_and(|entry| entry.part.units().is_none())
        });
        self.queue = unknown.collect();
        has_withdrawal
    }

    fn read_plan(&mut self, view: &HolderView<'_>) {
        let readers = &mut self.book.readers;
        let records =
            readers.read_records(view.db, view.node, plan::TOPIC, Height(1), PLANS_PER_READER);
        readers.accept(&records);

        let mut plans = Vec::from_iter(records.iter().filter_map(PlanRecord::parse));
        let ticker = plans.iter().rev().find_map(|record| record.plan.ticker.clone());
        if ticker.is_some() {
            self.book.ticker = ticker;
        }

        let running = plans.iter().filter(|record| record.plan.rounds > 0);
        let first_rounds = running.map(|record| record.plan.first_round);
        self.book.planned_from = first_rounds.chain(self.book.planned_from).min();
        self.plan = plans.pop();

        let plan = self.plan.as_ref().map(|record| &record.plan);
        let paid_until = self.book.entries.last().map(|entry| entry.to);
        self.schedule = PayoutSchedule::new(plan, self.latest.all().last(), paid_until);
    }

    /// Saves the counters at both ends of the period that is paid next.
    fn keep_readings(&mut self, view: &HolderView<'_>) {
        let Some(next) = self.schedule.expect_period(&view.network.clock) else { return };

        for round in [next.from.previous(), next.to] {
            if let Some(reading) = view.read_counters(round) {
                self.book.keep_reading(reading);
            }
        }
    }
}

impl ReadPosition {
    fn at(view: &HolderView<'_>) -> ReadPosition {
        ReadPosition {
            seal: view.node.newest_seal(),
            height: view.node.sealed_height(),
            reward: view.reward,
            readers: list_readers(view.node),
            lacks_records: pruned::missing_records(view.db).is_some(),
        }
    }

    /// Whether a later read needs only the records above this one's height.
    fn is_continued_by(&self, later: &ReadPosition) -> bool {
        self.height <= later.height
            && self.reward == later.reward
            && self.readers == later.readers
            && !self.lacks_records
    }
}

impl HolderView<'_> {
    fn work_out_part(
        &self,
        report: &PayoutReport,
        book: &PayoutBook,
        departures: &mut Departures,
    ) -> OwnPart {
        let ledger = self.node.ledger().registry();
        let Some(payees) = report.read_payees(self.db, self.network, ledger, departures) else {
            return self.part_without_figures(report, book);
        };

        // The address of a board that has left may go on earning with other boards.
        let present =
            self.reward.or_else(|| parse_payee(book.find_last_paid_address(report.from)?));
        let node = self.node.address().to_string();
        part_by_figures(report, &payees, &node, present)
    }

    fn part_without_figures(&self, report: &PayoutReport, book: &PayoutBook) -> OwnPart {
        let start = self
            .find_reading(book, report.from.previous())
            .filter(|start| start.round < report.from);
        let was_paid = book.was_paid_before(report.from);
        let was_earning = was_paid || start.as_ref().is_some_and(|start| !start.boards.is_empty());

        // The address may have had a board that has left, so this does not prove that it got nothing.
        if !was_earning && !self.had_board_before(report.to) {
            return OwnPart::Open;
        }
        if was_paid && start.is_none() {
            return OwnPart::Missing;
        }

        let Some(end) = self.find_reading(book, report.to) else { return OwnPart::Missing };
        part_by_counters(report, start.as_ref(), &end).unwrap_or(OwnPart::Missing)
    }

    /// The counters at the end of exactly this round, from the book or else from the database.
    fn find_reading(&self, book: &PayoutBook, round: Round) -> Option<ShareReading> {
        match book.find_reading(round) {
            Some(saved) => Some(saved.clone()),
            None => self.read_counters(round).filter(|reading| reading.round == round),
        }
    }

    /// Whether a present board of our reward address was counted before this round.
    fn had_board_before(&self, round: Round) -> bool {
        let state = self.node.sealed_state();
        let own = state.all_registered().filter(|entry| Some(entry.reward) == self.reward);
        own.filter_map(|entry| state.figures.of(&entry.address))
            .any(|counters| counters.since < round)
    }

    /// The counters of our reward address at the first seal from this round on.
    fn read_counters(&self, round: Round) -> Option<ShareReading> {
        let reward = self.reward?;
        let (round, figures) = tables::figures_from(self.db, round)?;

        let own = self.node.sealed_state().all_registered().filter(|entry| entry.reward == reward);
        let boards =
            own.filter_map(|entry| figures.of(&entry.address)).map(|counters| BoardShares {
                address: counters.address.to_string(),
                since: counters.since,
                shares: counters.shares,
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
    let earners = payees.iter().filter(|payee| payee.shares > 0);

    let mut own: BTreeSet<PowAddress> =
        earners.clone().filter(|payee| payee.address == node).filter_map(reward_of).collect();
    if own.is_empty() {
        let Some(present) = present else { return OwnPart::Open };
        if !earners.filter_map(reward_of).any(|reward| reward == present) {
            return OwnPart::Known(BTreeMap::new());
        }
        own.insert(present);
    }

    if !own.is_disjoint(&report.list_unexplained_exceptions()) {
        return OwnPart::Missing;
    }
    let Some(amounts) = report.amounts(payees) else { return OwnPart::Missing };
    let own_amounts =
        own.iter().filter_map(|reward| Some((reward.to_string(), *amounts.get(reward)?)));
    OwnPart::Known(own_amounts.collect())
}

fn reward_of(payee: &FigureDocument) -> Option<PowAddress> {
    parse_payee(payee.reward.as_deref()?)
}

/// What a reward address has got, by its boards' counters at both ends of the period. `None` if its
/// boards have changed in a way that the counters do not show.
fn part_by_counters(
    report: &PayoutReport,
    start: Option<&ShareReading>,
    end: &ShareReading,
) -> Option<OwnPart> {
    let before = start.map_or(&[][..], |start| &start.boards);
    let has_lost_board =
        before.iter().any(|old| !end.boards.iter().any(|board| is_same_counter(old, board)));
    let has_other_address = start.is_some_and(|start| start.reward != end.reward);
    if has_lost_board || has_other_address || report.excepts(&parse_payee(&end.reward)?) {
        return None;
    }

    let mut units: u64 = 0;
    for board in &end.boards {
        let earlier = match before.iter().find(|old| is_same_counter(old, board)) {
            Some(old) => old.shares,
            None if board.since.next() >= report.from => 0,
            None => return None,
        };
        let part = report.part_of_member(&board.address, board.shares.checked_sub(earlier)?)?;
        units = units.checked_add(part)?;
    }

    let mut amounts = BTreeMap::new();
    if units > 0 {
        amounts.insert(end.reward.clone(), report.round_up(units));
    }
    Some(OwnPart::Known(amounts))
}

/// Whether two readings are of the same board, whose counter has not begun again between them.
fn is_same_counter(old: &BoardShares, new: &BoardShares) -> bool {
    old.address == new.address && old.since == new.since
}

#[cfg(test)]
mod tests {
    use hypernode_core::search::record::NewRecord;

    use super::*;
    use crate::book::tests::{book, daily_payouts, paid, report};
    use crate::fixture::{
        self, ANNA, BEN, Board, CLEO, DORA, LAST_ROUND, Mesh, UNITS, coin_per_share, payee, reward,
    };
    use crate::payout::Withdrawal;
    use crate::plan::PayoutPlan;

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

    #[test]
    fn counters_give_nothing_for_an_excepted_address_and_round_a_small_part_up() {
        let end = reading(19, 'a', &[("one", 9, 1)]);
        let part = |report: PayoutReport| part_by_counters(&report, None, &end);
        let except =
            |letter| PayoutReport { except: vec![address(letter)], ..report(10, 19, "100") };

        assert_eq!(part(except('a')), None);
        assert_eq!(part(except('b')), Some(known(&[('a', 1)])));
        let with_minimum = PayoutReport { at_least: "3".to_owned(), ..report(10, 19, "100") };
        assert_eq!(part(with_minimum), Some(known(&[('a', 3)])));
    }

    #[test]
    fn board_or_address_without_shares_has_got_nothing() {
        let report = PayoutReport { at_least: "3".to_owned(), ..report(10, 19, "100") };
        let idle = reading(19, 'a', &[("one", 14, 0)]);
        assert_eq!(part_by_counters(&report, None, &idle), Some(known(&[])));

        let payees = [payee("idle", &address('a'), 0), payee("other", &address('b'), 100)];
        assert_eq!(part_by_figures(&report, &payees, "idle", None), OwnPart::Open);
    }

    fn paid_to(holder: u8, coins: u64) -> OwnPart {
        OwnPart::Known(BTreeMap::from([(reward(holder).to_string(), coins * UNITS)]))
    }

    fn work_out(board: &Board, holder: u8, report: &PayoutReport, book: &PayoutBook) -> OwnPart {
        board.view(Some(reward(holder))).work_out_part(report, book, &mut Departures::default())
    }

    /// Ben's board at the end of the shared run, with a database that begins in this round.
    fn board_from(round: u64) -> Board {
        let mut board = Board::after(LAST_ROUND, BEN);
        board.db.forget_figures(0..round);
        board
    }

    #[test]
    fn board_that_has_left_follows_the_address_that_was_paid_last() {
        let board = Board::after(LAST_ROUND, CLEO);
        let part = |book: &PayoutBook| {
            let report = coin_per_share(15, 16, 8);
            board.view(None).work_out_part(&report, book, &mut Departures::default())
        };

        assert_eq!(part(&book([(2, 6, paid_to(BEN, 1))])), paid_to(BEN, 6));
        assert_eq!(part(&PayoutBook::default()), OwnPart::Open);
    }

    #[test]
    fn new_database_needs_the_saved_counters_from_the_start_of_the_period() {
        let (board, report) = (board_from(9), coin_per_share(7, 10, 26));
        let mut book = PayoutBook::default();
        assert_eq!(work_out(&board, BEN, &report, &book), OwnPart::Missing);

        let earlier = Board::after(6, BEN);
        book.keep_reading(earlier.view(Some(reward(BEN))).read_counters(Round(6)).unwrap());
        assert_eq!(work_out(&board, BEN, &report, &book), paid_to(BEN, 10));
    }

    #[test]
    fn newcomer_needs_no_counters_from_the_start_unless_its_address_was_paid_before() {
        let (board, report) = (board_from(9), coin_per_share(1, 10, 55));
        assert_eq!(work_out(&board, BEN, &report, &PayoutBook::default()), paid_to(BEN, 20));

        let paid_before = book([(0, 0, paid(1))]);
        assert_eq!(work_out(&board, BEN, &report, &paid_before), OwnPart::Missing);
    }

    #[test]
    fn payout_without_figures_is_open_if_the_address_had_no_board_and_else_missing() {
        let (board, report) = (board_from(12), coin_per_share(7, 10, 26));
        let mut saved = PayoutBook::default();
        assert_eq!(work_out(&board, CLEO, &report, &saved), OwnPart::Open);

        let earlier = Board::after(6, CLEO);
        saved.keep_reading(earlier.view(Some(reward(CLEO))).read_counters(Round(6)).unwrap());
        assert_eq!(work_out(&board, CLEO, &report, &saved), OwnPart::Missing);
        assert_eq!(work_out(&board, CLEO, &report, &book([(2, 6, paid(1))])), OwnPart::Missing);
    }

    #[test]
    fn counters_of_round_0_are_not_taken_for_the_start_of_the_first_period() {
        let board = Board::after(4, ANNA);
        let view = board.view(Some(reward(ANNA)));
        let part = view.part_without_figures(&coin_per_share(0, 4, 20), &PayoutBook::default());
        assert_eq!(part, paid_to(ANNA, 5));
    }

    #[test]
    fn board_counts_as_earlier_from_the_round_after_its_admission() {
        let board = Board::after(LAST_ROUND, BEN);
        let had_board =
            |holder, round| board.view(Some(reward(holder))).had_board_before(Round(round));
        assert_eq!(
            [had_board(BEN, 0), had_board(BEN, 1), had_board(CLEO, 9)],
            [false, true, false]
        );
    }

    fn step(tracker: &mut PayoutTracker, board: &Board) {
        tracker.step(&board.view(Some(reward(ANNA))), &mut Departures::default());
    }

    /// The record that pays Anna a coin for each of these rounds, in which she was alone.
    fn pay(from: u64, to: u64) -> NewRecord {
        coin_per_share(from, to, to - from + 1).to_record()
    }

    fn parts(tracker: &PayoutTracker) -> Vec<OwnPart> {
        tracker.book.entries.iter().map(|it| it.part.clone()).collect()
    }

    fn latest(tracker: &PayoutTracker) -> Vec<u64> {
        tracker.latest.all().iter().map(|it| it.from.0).collect()
    }

    #[test]
    fn each_seal_brings_its_reports_into_the_book() {
        let (mut mesh, mut tracker) = (Mesh::lone(3), PayoutTracker::default());
        mesh.publish([pay(0, 1)]);
        assert!(tracker.has_work(&mesh.anna().node));
        step(&mut tracker, mesh.anna());
        assert_eq!(parts(&tracker), [paid_to(ANNA, 2)]);
        assert!(!tracker.has_work(&mesh.anna().node));

        mesh.pass_rounds(1);
        mesh.publish([pay(2, 4)]);
        assert!(tracker.has_work(&mesh.anna().node));
        step(&mut tracker, mesh.anna());
        assert_eq!(parts(&tracker), [paid_to(ANNA, 2), paid_to(ANNA, 3)]);
        assert_eq!(
            (latest(&tracker), tracker.schedule.first_unpaid_round()),
            (vec![0, 2], Some(Round(5)))
        );
    }

    #[test]
    fn step_works_out_eight_parts_and_a_withdrawal_brings_an_older_report_back_among_the_latest() {
        let (mut mesh, mut tracker) = (Mesh::lone(9), PayoutTracker::default());
        mesh.publish((0..9).map(|it| pay(it, it)));

        step(&mut tracker, mesh.anna());
        assert_eq!(parts(&tracker)[7..], [paid_to(ANNA, 1), OwnPart::Open]);
        assert!(tracker.is_catching_up() && tracker.has_work(&mesh.anna().node));
        step(&mut tracker, mesh.anna());
        assert_eq!((parts(&tracker), tracker.is_catching_up()), (vec![paid_to(ANNA, 1); 9], false));
        assert_eq!(latest(&tracker), [1, 2, 3, 4, 5, 6, 7, 8]);

        mesh.publish([Withdrawal { withdrawn_from: Round(8), withdrawn_to: Round(8) }.to_record()]);
        step(&mut tracker, mesh.anna());
        assert_eq!(latest(&tracker), [0, 1, 2, 3, 4, 5, 6, 7]);
        assert_eq!(parts(&tracker).len(), 8);
    }

    #[test]
    fn reports_of_a_new_reader_are_read_without_a_new_seal() {
        let (mut mesh, mut tracker) = (Mesh::lone(2), PayoutTracker::default());
        mesh.publish([pay(0, 1)]);
        step(&mut tracker, &mesh.anna().copy_for(ANNA, &[BEN]));
        assert_eq!(parts(&tracker), []);

        step(&mut tracker, mesh.anna());
        assert_eq!(parts(&tracker), [paid_to(ANNA, 2)]);
    }

    #[test]
    fn missing_part_is_tried_again_only_when_old_records_have_been_fetched() {
        let (mut mesh, mut tracker) = (Mesh::lone(4), PayoutTracker::default());
        mesh.publish([pay(2, 3)]);
        let mut fetching = mesh.anna().copy_for(ANNA, &[ANNA]);
        fetching.db.set_fetching_records(true);
        let mut without_figures = fetching.copy_for(ANNA, &[ANNA]);
        without_figures.db.forget_figures(0..3);

        step(&mut tracker, &without_figures);
        step(&mut tracker, &fetching);
        assert_eq!(parts(&tracker), [OwnPart::Missing]);
        assert!(tracker.lacks_records() && tracker.is_catching_up());

        step(&mut tracker, mesh.anna());
        assert_eq!((parts(&tracker), tracker.is_catching_up()), (vec![paid_to(ANNA, 2)], false));
    }

    #[test]
    fn old_reports_are_read_again_only_if_they_may_count_differently() {
        let [earlier, later] = [3, 4].map(|it| ReadPosition::at(&Board::after(it, BEN).view(None)));
        assert!(earlier.is_continued_by(&later) && earlier.is_continued_by(&earlier));

        assert!(!later.is_continued_by(&earlier));
        assert!(
            !earlier.is_continued_by(&ReadPosition { reward: Some(reward(BEN)), ..later.clone() })
        );
        assert!(!earlier.is_continued_by(&ReadPosition { readers: Vec::new(), ..later.clone() }));
        assert!(!ReadPosition { lacks_records: true, ..earlier }.is_continued_by(&later));
    }

    #[test]
    fn newest_plan_counts_and_the_counters_at_both_ends_of_its_period_are_saved() {
        let (mut mesh, mut tracker) = (Mesh::lone(4), PayoutTracker::default());
        let named = PayoutPlan { ticker: Some("BIS".to_owned()), ..PayoutPlan::default() };
        let newest = PayoutPlan { first_round: Round(2), rounds: 2, ..PayoutPlan::default() };
        mesh.publish([named.to_record(), newest.to_record()]);

        step(&mut tracker, mesh.anna());
        assert_eq!(tracker.plan.map(|it| it.plan), Some(newest));
        assert_eq!(tracker.book.unit(&fixture::network(&[])), "BIS");
        let saved = tracker.book.readings.iter().map(|it| (it.round.0, it.boards[0].shares));
        assert_eq!(Vec::from_iter(saved), [(1, 2), (3, 4)]);
    }

    #[test]
    fn book_notes_the_first_admission_of_a_board_that_has_a_reward_address() {
        let (board, mut tracker) = (Board::after(9, DORA), PayoutTracker::default());
        tracker.note_membership(&board.view(None));
        assert_eq!(tracker.book.member_since, None);

        tracker.note_membership(&board.view(Some(reward(BEN))));
        tracker.note_membership(&Board::after(9, BEN).view(Some(reward(BEN))));
        assert_eq!(tracker.book.member_since, Some(Round(7)));
    }

    #[test]
    fn full_book_is_added_up_only_when_no_old_report_can_come() {
        let mut board = Board::after(2, ANNA);
        let book = daily_payouts(ENTRIES_MAX as u64 + 1);
        let mut tracker = PayoutTracker::new(book);

        board.db.set_fetching_records(true);
        step(&mut tracker, &board);
        assert_eq!(tracker.book.entries.len(), ENTRIES_MAX + 1);

        board.db.set_fetching_records(false);
        step(&mut tracker, &board);
        assert_eq!(tracker.book.entries.len(), ENTRIES_MAX);
    }

    #[test]
    fn tracker_doubts_the_first_zeros_of_a_stored_book_and_learns_how_a_wallet_writes_an_address() {
        let mut tracker = PayoutTracker::new(book([(0, 9, known(&[])), (10, 19, paid(1))]));
        assert_eq!(parts(&tracker), [OwnPart::Open, paid(1)]);

        tracker.learn_address(reward(BEN), "ltc1ben");
        assert_eq!(tracker.book.address_texts[&reward(BEN).to_string()], "ltc1ben");
    }
}

//! What the readers have announced about payouts, as a maintainer needs it to announce more.
//!
//! A new board believes only the present readers. So after a reader is replaced, it lacks that
//! reader's reports until another one has written them again. What to repeat is the difference
//! between the reports that stand here, and those that stand by the present readers' records alone.

use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::clock::{Height, Round, Slot, Timestamp};
use hypernode_core::types::hash::Hash;
use serde::{Deserialize, Serialize};

use super::payout::{self, PayoutReport, Statement, Withdrawal};
use crate::book::ENTRIES_MAX;
use crate::plan::{self, PayoutPlan, is_reader};
use crate::records::{StandingReports, list_readers, parse_statement};
use crate::tracker::PayoutTracker;

/// The most reports that are repeated at a time, and their bytes. A reader may write only so much
/// in a round, and must have room left for new reports.
const REPEATS_MAX: usize = 50;
const REPEAT_BYTES_MAX: usize = 32 * 1024;

/// The plan and the reports as this node believes them (`hypernode.announcements/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct AnnouncementsDocument {
    #[serde(flatten)]
    pub state: PlanState,
    pub network_id: Hash,
    /// The code of `obstacle`: `no_reader`, `not_registered` or `no_ledger`.
    pub obstacle_code: Option<String>,
    /// The coin's symbol, as the maintainers have last named it.
    pub ticker: Option<String>,
    /// What amounts are counted in.
    pub unit: String,
    /// When round 0 began, and how long a round takes.
    pub origin: Timestamp,
    pub round_ms: u64,
    /// Whether this node still fetches old records, so that `reports` may lack some.
    pub is_fetching: bool,
    /// The reports that stand, also by this node's records that wait for their seal.
    pub reports: Vec<ReportedPeriod>,
    /// The records to write next for `reports_to_repeat`. Empty while earlier ones wait for a seal.
    pub repeats: Vec<NewRecord>,
}

/// The announced plan, and whether this node can carry it out.
#[derive(Debug, Serialize, Deserialize)]
pub struct PlanState {
    /// Null if none was announced, or it has ended.
    pub plan: Option<PayoutPlan>,
    /// The address of the node that wrote the newest sealed record of a plan, or of its end.
    pub reader: Option<String>,
    /// A text that differs for each such record.
    pub record: Option<String>,
    /// Whether this node wrote that record, and whether its writer is still a reader.
    pub is_own: bool,
    pub is_by_reader: bool,
    pub first_unpaid_round: Option<Round>,
    /// How many reports or withdrawals new boards lack, since their writer is no longer a reader.
    pub reports_to_repeat: usize,
    /// Why this node cannot pay or report, and what to do.
    pub obstacle: Option<String>,
}

/// The rounds and the times of a report.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct ReportedPeriod {
    pub from: Round,
    pub to: Round,
    /// Null while the first report waits for its seal.
    pub first_reported_at: Option<Timestamp>,
    pub mined_at: Option<Timestamp>,
}

/// Why a node cannot pay or report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PayoutRefusal {
    NoReader,
    NotRegistered,
    NoLedger,
}

/// The reports that stand for this node, and those that stand for a new board.
#[derive(Default)]
struct TwoViews {
    own: StandingReports,
    of_new_board: StandingReports,
}

/// Stands for the time of a record that is not sealed yet. It is later than all others.
const UNSEALED: Timestamp = Timestamp(u64::MAX);

impl AnnouncementsDocument {
    /// Reads what `node` believes. `has_ledger` says whether it follows a PoW ledger of its own.
    pub fn read(
        db: &dyn DbView,
        node: &Node,
        tracker: &PayoutTracker,
        has_ledger: bool,
    ) -> AnnouncementsDocument {
        let network = node.network();
        let mut views = TwoViews::read_sealed(db, node, tracker);
        let lacking_by_seal = views.list_lacking().len();
        if is_reader(node) {
            let is_by_reader = true;
            for statement in list_unsealed(node, payout::TOPIC).filter_map(Statement::parse) {
                views.apply(statement, UNSEALED, is_by_reader);
            }
        }

        let lacking = views.list_lacking();
        let is_repeat_waiting = lacking.len() < lacking_by_seal;
        let repeats = if is_repeat_waiting { Vec::new() } else { views.choose_repeats(&lacking) };

        let record = tracker.plan.as_ref();
        let reader = record.map(|record| network.address_of(&record.writer).to_string());
        let refusal = PayoutRefusal::find(node, has_ledger);
        let state = PlanState {
            plan: record.map(|record| record.plan.clone()).filter(|plan| plan.rounds > 0),
            record: record
                .zip(reader.as_ref())
                .map(|(record, reader)| format!("{reader}:{}", record.number)),
            reader,
            is_own: record.is_some_and(|record| record.writer == node.public_key()),
            is_by_reader: record.is_some_and(|record| list_readers(node).contains(&record.writer)),
            first_unpaid_round: tracker.schedule.first_unpaid_round(),
            reports_to_repeat: lacking.len(),
            obstacle: refusal.map(PayoutRefusal::describe),
        };

        let unsealed_plans = list_unsealed(node, plan::TOPIC).filter_map(PayoutPlan::parse);
        AnnouncementsDocument {
            state,
            network_id: network.id(),
            obstacle_code: refusal.map(|refusal| refusal.code().to_owned()),
            ticker: unsealed_plans
                .filter_map(|plan| plan.ticker)
                .last()
                .or(tracker.book.ticker.clone()),
            unit: tracker.book.unit(network).to_owned(),
            origin: network.clock.start_of(Round(0), Slot(0)),
            round_ms: network.clock.round_ms(),
            is_fetching: tracker.lacks_records(),
            reports: views.own.all().iter().map(ReportedPeriod::of).collect(),
            repeats,
        }
    }

    /// When a round begins.
    pub fn start_of(&self, round: Round) -> Timestamp {
        self.origin.plus(round.0.saturating_mul(self.round_ms))
    }
}

/// The contents of this node's records of a topic that no seal covers yet.
fn list_unsealed<'a>(node: &'a Node, topic: &'a str) -> impl Iterator<Item = &'a str> {
    let records = node.unsealed_records().filter(move |(_, its_topic, _)| *its_topic == topic);
    records.map(|(.., content)| content)
}

impl ReportedPeriod {
    fn of(report: &PayoutReport) -> ReportedPeriod {
        let PayoutReport { from, to, first_reported_at, mined_at, .. } = *report;
        let first_reported_at = first_reported_at.filter(|at| *at != UNSEALED);
        ReportedPeriod { from, to, first_reported_at, mined_at }
    }
}

impl PayoutRefusal {
    pub(crate) const ALL: [PayoutRefusal; 3] =
        [PayoutRefusal::NoReader, PayoutRefusal::NotRegistered, PayoutRefusal::NoLedger];

    fn find(node: &Node, has_ledger: bool) -> Option<PayoutRefusal> {
        PayoutRefusal::ALL.into_iter().find(|refusal| match refusal {
            PayoutRefusal::NoReader => !is_reader(node),
            PayoutRefusal::NotRegistered => node.sealed_state().member(&node.address()).is_none(),
            PayoutRefusal::NoLedger => !has_ledger,
        })
    }

    /// The stable name of this refusal, for programs.
    pub fn code(self) -> &'static str {
        match self {
            PayoutRefusal::NoReader => "no_reader",
            PayoutRefusal::NotRegistered => "not_registered",
            PayoutRefusal::NoLedger => "no_ledger",
        }
    }

    /// What is wrong, in words for a maintainer.
    pub fn message(self) -> &'static str {
        match self {
            PayoutRefusal::NoReader => "this node is no reader, so boards would not believe it",
            PayoutRefusal::NotRegistered => {
                "this reader is not registered, so it cannot write the reports that boards show"
            }
            PayoutRefusal::NoLedger => "this node reads no ledger, so it cannot tell who has sold",
        }
    }

    /// What the maintainer can do about it.
    pub fn advice(self) -> &'static str {
        match self {
            PayoutRefusal::NoReader => {
                "run this on one of the nodes that `hypernode network trust` lists as readers"
            }
            PayoutRefusal::NotRegistered => {
                "register it as `hypernode status` shows, or pay on another reader"
            }
            PayoutRefusal::NoLedger => {
                "pay on a reader, whose configuration must name the coin's `ledger` at its start"
            }
        }
    }

    fn describe(self) -> String {
        format!("{}; {}", self.message(), self.advice())
    }
}

impl TwoViews {
    fn read_sealed(db: &dyn DbView, node: &Node, tracker: &PayoutTracker) -> TwoViews {
        let known = &tracker.book.readers;
        let readers = list_readers(node);
        let mut views = TwoViews::default();
        for record in known.read_records(db, node, payout::TOPIC, Height(1), ENTRIES_MAX) {
            let at = record.timestamp.unwrap_or_default();
            if let Some(statement) = parse_statement(&record.content, at, &node.network().clock) {
                views.apply(statement, at, readers.contains(&record.sender));
            }
        }
        views
    }

    fn apply(&mut self, mut statement: Statement, at: Timestamp, is_by_reader: bool) {
        if is_by_reader {
            self.of_new_board.apply(&mut statement.clone(), at);
        }
        self.own.apply(&mut statement, at);
    }

    /// What a reader must write so that a new board sees what this node sees.
    fn list_lacking(&self) -> Vec<Statement> {
        let own = self.own.all();
        let seen = self.of_new_board.all();
        let withdrawn = seen
            .iter()
            .filter(|report| !own.iter().any(|own| own.overlaps(report.from, report.to)));
        let withdrawals = withdrawn
            .map(|report| Withdrawal { withdrawn_from: report.from, withdrawn_to: report.to });
        let reports = own.iter().filter(|report| !seen.contains(report)).cloned();
        withdrawals.map(Statement::Withdrawal).chain(reports.map(Statement::Report)).collect()
    }

    /// The first of the `lacking` records, and then the report about the latest period. Boards of
    /// the previous release look for that among a reader's last six records, and would otherwise
    /// call the next payout overdue.
    fn choose_repeats(&self, lacking: &[Statement]) -> Vec<NewRecord> {
        let mut records: Vec<NewRecord> = Vec::new();
        let mut bytes = 0;
        for record in lacking.iter().take(REPEATS_MAX).map(Statement::to_record) {
            bytes += record.content.len();
            if bytes > REPEAT_BYTES_MAX && !records.is_empty() {
                break;
            }
            records.push(record);
        }

        if records.is_empty() {
            return records;
        }
        let Some(latest) = self.own.all().last() else { return records };
        // A report that waits for its seal must not be written twice, and must come last.
        if latest.first_reported_at == Some(UNSEALED) {
            return Vec::new();
        }
        if !records.contains(&latest.to_record()) {
            records.push(latest.to_record());
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::coin::registry::leavers::Departures;

    use super::*;
    use crate::book::tests::report;
    use crate::fixture::{ANNA, BEN, Board, DORA, Mesh, address};

    fn week(number: u64) -> Statement {
        Statement::Report(report(number * 168, number * 168 + 167, "700"))
    }

    /// Writes the next repeats as a present reader, and returns how many they were.
    fn repeat(views: &mut TwoViews) -> usize {
        let records = views.choose_repeats(&views.list_lacking());
        for record in &records {
            views.apply(Statement::parse(&record.content).unwrap(), Timestamp(9_999), true);
        }
        records.len()
    }

    #[test]
    fn new_board_gets_all_reports_with_their_first_dates_and_the_latest_in_each_batch() {
        let mut views = TwoViews::default();
        (0..70).for_each(|it| views.apply(week(it), Timestamp(it), false));
        views.apply(week(70), Timestamp(70), true);
        let before = views.own.clone();

        assert_eq!([(); 3].map(|()| repeat(&mut views)), [51, 21, 0]);
        assert_eq!((&views.own, &views.of_new_board), (&before, &before));
    }

    #[test]
    fn withdrawal_by_a_former_reader_is_repeated_if_a_new_board_would_see_the_report() {
        let withdrawal = Withdrawal { withdrawn_from: Round(0), withdrawn_to: Round(335) };
        let mut views = TwoViews::default();
        views.apply(week(0), Timestamp(1), false);
        views.apply(week(1), Timestamp(2), true);
        views.apply(Statement::Withdrawal(withdrawal), Timestamp(3), false);

        assert_eq!(repeat(&mut views), 1);
        assert!(views.of_new_board.all().is_empty());
    }

    #[test]
    fn nothing_is_repeated_while_the_latest_report_waits_for_its_seal() {
        let mut views = TwoViews::default();
        views.apply(week(0), Timestamp(1), false);
        views.apply(week(1), UNSEALED, true);

        assert_eq!((views.list_lacking().len(), repeat(&mut views)), (1, 0));
    }

    #[test]
    fn repeats_of_one_round_have_at_most_32_kib_unless_one_report_alone_is_larger() {
        let count_repeats = |bytes: usize| {
            let mut report = PayoutReport { except: vec![String::new()], ..report(0, 9, "1") };
            report.except[0] = "a".repeat(bytes - report.to_record().content.len());
            TwoViews::default().choose_repeats(&vec![Statement::Report(report); 9]).len()
        };

        assert_eq!([8 * 1024, 8 * 1024 + 1, 40 * 1024].map(count_repeats), [4, 3, 1]);
    }

    fn track(tracker: &mut PayoutTracker, board: &Board) {
        tracker.step(&board.view(None), &mut Departures::default());
    }

    fn read(board: &Board, tracker: &PayoutTracker) -> AnnouncementsDocument {
        AnnouncementsDocument::read(&board.db, &board.node, tracker, true)
    }

    fn plan(rounds: u64, ticker: &str) -> PayoutPlan {
        PayoutPlan { rounds, ticker: Some(ticker.to_owned()), ..PayoutPlan::default() }
    }

    #[test]
    fn node_that_cannot_pay_names_the_first_obstacle_and_what_to_do() {
        let board = Board::after(3, ANNA);

        for (member, reader, code, problem, advice) in [
            (DORA, ANNA, "no_reader", "is no reader", "`hypernode network trust`"),
            (DORA, DORA, "not_registered", "is not registered", "`hypernode status`"),
            (ANNA, ANNA, "no_ledger", "reads no ledger", "the coin's `ledger`"),
        ] {
            let Board { db, node } = board.copy_for(member, &[reader]);
            let document =
                AnnouncementsDocument::read(&db, &node, &PayoutTracker::default(), false);
            assert_eq!(document.obstacle_code.as_deref(), Some(code));
            let text = document.state.obstacle.unwrap();
            assert!(text.contains(problem) && text.contains(advice), "{text}");
        }
        assert_eq!(read(&board, &PayoutTracker::default()).obstacle_code, None);
    }

    #[test]
    fn document_tells_when_a_round_begins_as_the_network_does() {
        let board = Board::after(3, ANNA);
        let start = board.node.network().clock.start_of(Round(7), Slot(0));
        assert_eq!(read(&board, &PayoutTracker::default()).start_of(Round(7)), start);
    }

    #[test]
    fn plan_names_its_writer_until_a_later_record_ends_it() {
        let (mut mesh, mut tracker) = (Mesh::lone(1), PayoutTracker::default());
        mesh.publish([plan(5, "BIS").to_record()]);
        track(&mut tracker, mesh.anna());

        let own = read(mesh.anna(), &tracker).state;
        assert_eq!(
            (own.plan, own.record),
            (Some(plan(5, "BIS")), Some(format!("{}:1", address(ANNA))))
        );
        assert!(own.is_own && own.is_by_reader);
        let of_successor = read(&mesh.anna().copy_for(BEN, &[BEN]), &tracker).state;
        assert!(!of_successor.is_own && !of_successor.is_by_reader);

        mesh.publish([plan(0, "BIS").to_record()]);
        track(&mut tracker, mesh.anna());
        let ended = read(mesh.anna(), &tracker).state;
        assert_eq!((ended.plan, ended.record), (None, Some(format!("{}:2", address(ANNA)))));
    }

    #[test]
    fn own_report_and_ticker_count_before_their_seal() {
        let mut mesh = Mesh::lone(3);
        mesh.publish([report(0, 1, "1").to_record()]);
        mesh.write(ANNA, report(2, 3, "1").to_record());
        mesh.write(ANNA, plan(5, "LTC").to_record());

        let document = read(mesh.anna(), &PayoutTracker::default());
        let dated = document.reports.iter().map(|it| (it.from.0, it.first_reported_at.is_some()));
        assert_eq!(Vec::from_iter(dated), [(0, true), (2, false)]);
        assert_eq!(document.ticker.as_deref(), Some("LTC"));
    }

    #[test]
    fn reports_of_a_former_reader_are_repeated_but_not_while_a_repeat_waits_for_its_seal() {
        let mut mesh = Mesh::launch(&[(ANNA, 1), (BEN, 1)]);
        mesh.pass_rounds(2);
        (0..2).for_each(|it| mesh.write(BEN, report(it, it, "1").to_record()));
        mesh.pass_rounds(1);
        let mut tracker = PayoutTracker::default();
        track(&mut tracker, &mesh.anna().copy_for(ANNA, &[BEN]));

        let mut before = read(mesh.anna(), &tracker);
        assert_eq!((before.state.reports_to_repeat, before.repeats.len()), (2, 2));

        mesh.write(ANNA, before.repeats.remove(0));
        let waiting = read(mesh.anna(), &tracker);
        assert_eq!((waiting.state.reports_to_repeat, waiting.repeats.len()), (1, 0));

        mesh.pass_rounds(1);
        assert_eq!(read(mesh.anna(), &tracker).repeats, before.repeats);
    }
}

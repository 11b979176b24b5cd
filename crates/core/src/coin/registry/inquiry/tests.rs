//! A board with three readers, of which the first lies.

use super::*;
use crate::fixture;
use crate::types::clock::Timestamp;
use crate::types::hash::hash;
use crate::types::key::SecretKey;
use crate::types::message::inquiry::Facts;
use crate::types::pow::LedgerTip;

const START: Now = Now { wall: Timestamp(1 << 40), mono: Monotonic(0), synchronised: true };

fn key(reader: u8) -> PublicKey {
    SecretKey::from_seed(hash("reader", &[&[reader]]).0).public()
}

fn board() -> Inquiry {
    let mut board = Inquiry::new(fixture::coin_network(0, &[]), Address([7; 25]));
    board.set_readers((1..=3).map(key).collect());
    board
}

fn truth() -> LedgerReport {
    let tip = LedgerTip { height: 100, mined_at: START.wall, block_ms: 60_000 };
    let (question, facts) = Default::default();
    LedgerReport { question, tip, facts, balance: 5, sealed_at: Some(START.wall) }
}

fn view(board: &Inquiry, now: Now) -> Option<LedgerView> {
    board.view(&LedgerFollower::new(board.network.clone()), now)
}

#[test]
fn one_reader_of_three_changes_nothing_that_is_shown() {
    let lies = [
        LedgerReport { facts: Facts { is_ip_taken: true, ..Facts::default() }, ..truth() },
        LedgerReport { balance: 9, sealed_at: Some(Timestamp(u64::MAX)), ..truth() },
        LedgerReport {
            tip: LedgerTip { height: 1, mined_at: Timestamp(0), ..truth().tip },
            ..truth()
        },
    ];
    for lie in lies {
        let mut board = board();
        board.on_report(START, key(1), lie.clone());
        board.on_report(START, key(1), lie.clone());
        assert_eq!(view(&board, START), None);
        board.on_report(START, key(2), truth());
        assert!(view(&board, START).is_none_or(|it| it.is_fresh != Some(false)));
        board.on_report(START, key(3), truth());
        board.on_report(START, key(1), lie);
        let shown = view(&board, START).unwrap();
        assert_eq!((shown.report, shown.is_fresh), (truth(), Some(true)));
    }
}

#[test]
fn one_reader_cannot_keep_an_old_report_alive() {
    let mut board = Inquiry { is_member: true, ..board() };
    (1..=3).for_each(|reader| board.on_report(START, key(reader), truth()));
    assert!(!board.needs_report(START.mono));
    for (refreshes, is_shown) in [(1, true), (3, false)] {
        let now = Now { mono: Monotonic(refreshes * REFRESH_MEMBER_MS), ..START };
        board.on_report(now, key(1), truth());
        assert!(board.needs_report(now.mono));
        assert_eq!(view(&board, now).is_some(), is_shown);
    }
}

#[test]
fn answer_with_a_long_text_or_an_absurd_amount_is_malformed() {
    let is_decoded = |report| {
        let reply = InquiryMessage::Reply(Box::new(Reply { seen_at: None, report: Some(report) }));
        let frame = PeerMessage::Inquiry(reply).to_frame();
        PeerMessage::from_body(112, &frame[5..]).is_ok_and(|it| it.is_some())
    };
    assert!(is_decoded(truth()));
    assert!(!is_decoded(LedgerReport { balance: i128::MIN, ..truth() }));
    let address_texts = Some([String::new(), "x".repeat(257)]);
    assert!(!is_decoded(LedgerReport {
        facts: Facts { address_texts, ..Facts::default() },
        ..truth()
    }));
}

#[test]
fn unregistered_board_only_visits_its_readers_whether_or_not_they_agree() {
    for (answering, seconds_connected) in [(2, 12), (1, 360)] {
        let mut board = board();
        let mut is_visiting = |second: u64| {
            let now = Now { mono: Monotonic(second * 1000), ..START };
            board.plan_visit(now.mono, false);
            let is_wanted = board.wants_readers(now.mono);
            if is_wanted {
                (1..=answering).for_each(|reader| board.on_report(now, key(reader), truth()));
            }
            is_wanted
        };
        let in_third_hour = (0..10_800).filter(|second| is_visiting(*second) && *second >= 7_200);
        assert_eq!(in_third_hour.count(), seconds_connected);
    }
}

#[test]
fn board_goes_by_when_the_heights_of_its_readers_grew() {
    let (mut board, block_ms) = (board(), 600_000);
    let said = [(9, 100), (10, 101), (30, 101), (31, 101), (32, 102)].map(|(pauses, height)| {
        let ms = pauses * block_ms;
        let now = Now { wall: START.wall.plus(ms), mono: Monotonic(ms), ..START };
        let report = LedgerReport { tip: LedgerTip { height, block_ms, ..truth().tip }, ..truth() };
        (1..=3).for_each(|reader| board.on_report(now, key(reader), report.clone()));
        view(&board, now).unwrap().is_fresh
    });
    assert_eq!(said, [true, true, true, false, true].map(Some));
}

#[test]
fn waiting_board_visits_its_readers_ever_more_rarely() {
    let mut board = board();
    let visits = Vec::from_iter((0..3_600).filter(|second| {
        let now = Now { mono: Monotonic(second * 1000), ..START };
        board.plan_visit(now.mono, false);
        let is_wanted = board.wants_readers(now.mono);
        if is_wanted {
            (1..=3).for_each(|reader| board.on_report(now, key(reader), truth()));
        }
        is_wanted
    }));
    let pauses = Vec::from_iter(visits.windows(2).map(|it| it[1] - it[0]));
    assert!(pauses.is_sorted() && pauses[0] == 30 && visits.len() < 30, "{pauses:?}");
}

#[test]
fn member_asks_soon_again_only_after_its_owner_has_acted() {
    let mut board = Inquiry { is_member: true, ..board() };
    let a_minute_later = START.mono.plus(60_000);

    board.set_intended(IntendedRegistration::default());
    (1..=3).for_each(|reader| board.on_report(START, key(reader), truth()));
    assert!(!board.needs_report(a_minute_later));

    board.set_intended(IntendedRegistration::default());
    assert!(board.needs_report(a_minute_later));
}

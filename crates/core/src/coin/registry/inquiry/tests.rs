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
    for (refreshes, is_shown) in [(2, true), (4, false)] {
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
            let is_wanted = !board.readers_to_visit(now.mono).is_empty();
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
        let is_wanted = !board.readers_to_visit(now.mono).is_empty();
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

const QUARTER_HOUR: u64 = REFRESH_MEMBER_MS / 1000;

/// A member with so many readers, which has heard all of them at the start.
fn member(readers: u8) -> Inquiry {
    let mut board = Inquiry { is_member: true, ..board() };
    board.set_readers((1..=readers).map(key).collect());
    (1..=readers).for_each(|reader| board.on_report(START, key(reader), truth()));
    board
}

fn at(second: u64) -> Now {
    Now { mono: Monotonic(second * 1000), ..START }
}

/// Lets these seconds pass, in which each reader that is visited gives its `answer` at once.
/// Returns the second and the reader of each answer.
fn visit(
    board: &mut Inquiry,
    seconds: std::ops::RangeInclusive<u64>,
    answer: impl Fn(u8) -> Option<LedgerReport>,
) -> Vec<(u64, u8)> {
    let keys = board.readers.clone();
    let mut answers = Vec::new();
    for second in seconds {
        let now = at(second);
        board.plan_visit(now.mono, false);
        let visited = board.readers_to_visit(now.mono).to_vec();
        for (reader, key) in (1..).zip(&keys) {
            if visited.contains(key)
                && let Some(report) = answer(reader)
            {
                board.on_report(now, *key, report);
                answers.push((second, reader));
            }
        }
        assert!(view(board, now).is_some(), "the report has expired in second {second}");
    }
    answers
}

fn news() -> [LedgerReport; 3] {
    let stale_tip = LedgerTip { mined_at: Timestamp(0), ..truth().tip };
    [
        LedgerReport { facts: Facts { is_ip_taken: true, ..Facts::default() }, ..truth() },
        LedgerReport { balance: 9, ..truth() },
        LedgerReport { tip: stale_tip, ..truth() },
    ]
}

#[test]
fn member_without_news_asks_a_third_of_its_readers_and_each_within_three_pauses() {
    for readers in 1..=9 {
        let answers = visit(&mut member(readers), 1..=12 * QUARTER_HOUR, |_| Some(truth()));
        assert_eq!(answers.len(), 12 * usize::from(readers.div_ceil(3)), "{readers} readers");

        for reader in 1..=readers {
            let own = answers.iter().filter(|(_, asked)| *asked == reader);
            let mut seconds = vec![0];
            seconds.extend(own.map(|(second, _)| *second));
            seconds.push(12 * QUARTER_HOUR);
            let is_in_time = seconds.windows(2).all(|pair| pair[1] - pair[0] <= 3 * QUARTER_HOUR);
            assert!(is_in_time, "reader {reader} of {readers}: {seconds:?}");
        }
    }
}

#[test]
fn news_from_a_sample_is_checked_with_all_readers_at_once() {
    for news in news() {
        let mut board = member(3);
        let answers = visit(&mut board, 1..=QUARTER_HOUR + 1, |_| Some(news.clone()));

        let next = QUARTER_HOUR + 1;
        assert_eq!(answers, [(QUARTER_HOUR, 1), (next, 1), (next, 2), (next, 3)]);
        assert_eq!(view(&board, at(next)).unwrap().report, news);
    }
}

#[test]
fn reader_that_hides_news_delays_it_by_one_pause() {
    let [news, ..] = news();
    let mut board = member(3);
    let answer = |reader| Some(if reader == 1 { truth() } else { news.clone() });

    visit(&mut board, 1..=2 * QUARTER_HOUR + 1, answer);
    assert_eq!(view(&board, at(2 * QUARTER_HOUR + 1)).unwrap().report, news);
}

#[test]
fn silent_reader_delays_only_one_report_and_only_by_seconds() {
    let answers = visit(&mut member(3), 1..=2 * QUARTER_HOUR + 60, |reader| {
        if reader == 1 { None } else { Some(truth()) }
    });
    let late = QUARTER_HOUR + SAMPLE_WAIT_MS / 1000;
    assert_eq!(answers, [(late, 2), (late, 3), (late + QUARTER_HOUR, 2)]);
}

#[test]
fn member_whose_owner_has_begun_a_change_asks_all_readers() {
    let mut board = member(3);
    board.set_intended(IntendedRegistration::default());
    board.set_intended(IntendedRegistration::default());

    let answers = visit(&mut board, 1..=30, |_| Some(truth()));
    assert_eq!(answers, [(30, 1), (30, 2), (30, 3)]);
}

//! Whole screens for the hard cases. `--nocapture` prints them.

use hypernode_cli_support::text::style::Style;
use hypernode_cli_support::text::wrap::{width, wrap};
use hypernode_core::contract::registry_status::ReaderState;
use hypernode_core::report::holder::QuorumState;
use hypernode_core::types::clock::Round;
use hypernode_node::api_types::wallet::UNKNOWN_PAYEE;
use hypernode_notices::notice::TEXT_CHARS_MAX;
use hypernode_notices::standing::{OPEN_POLLS_MAX, SHOWN_MAX};
use serde_json::{Value, json};

use super::*;
use crate::cli::health::status::board::tests::good_board;
use crate::cli::health::status::describe_in_full;

const STANDARD: Size = Size { columns: 80, rows: 24 };
const NARROW: Size = Size { columns: 40, rows: 24 };
const REWARD: &str = "LhyLNfBkoKshT7R8Pce6vkB9T2cP2o84hx";
const FORK: &str = "The coin forks on 1 March at block 2,900,000. Update your wallet to 0.22 \
                    before that day, and leave your collateral where it is.";
const PAID: &str = "paid 233.33333334 LTC in 1 reported payout, last on 2027-01-09";
const NEXT_PAY: &str = "next pay About 525 LTC, expected after 9 January 2027 at 17:25 UTC.";

/// What a real node answered: it signs nothing, has no peers, and is changing its reward address.
fn troubled_holder() -> StatusDocument {
    let answers = include_str!("../../../../../tests/released/0.8.0/public/answers.jsonl");
    let line = answers.lines().find(|line| line.contains("? status --config node\"")).unwrap();
    let line: Value = serde_json::from_str(line).unwrap();
    serde_json::from_str(&line["answer"][0].to_string()).unwrap()
}

fn healthy_holder() -> StatusDocument {
    let mut answer = troubled_holder();
    answer.verdict = Verdict { health: Health::Healthy, reasons: Vec::new() };
    answer.notices.clear();
    answer.turns = None;

    let report = answer.status.as_mut().unwrap();
    report.seal.round = Round(328);
    report.seal.age_rounds = Some(1);
    report.seal.open = None;
    report.peers.masternodes = 8;
    report.peers.dialled = 8;
    report.alerts = None;
    report.unreached.clear();
    report.unreached_peers.clear();

    let holder = answer.holder.as_mut().unwrap();
    holder.change = None;
    holder.status.ledger.fresh = Some(true);
    holder.status.quorum.state = QuorumState::Safe;
    for reader in &mut holder.status.registry.readers {
        reader.state = ReaderState::Agrees;
    }
    let registration = &mut holder.status.registration;
    registration.message =
        "This node is registered in ledger block 2 with weight 1, and votes on seals.".to_owned();
    registration.next = None;
    registration.entry.as_mut().unwrap().reward = REWARD.to_owned();
    for period in holder.shares.today.iter_mut().chain(&mut holder.shares.week) {
        period.paid_to = vec![REWARD.to_owned()];
    }
    answer
}

fn holder_of(answer: &mut StatusDocument) -> &mut MasternodeDocument {
    answer.holder.as_mut().unwrap()
}

fn notice(text: &str) -> NoticeText {
    NoticeText { id: String::new(), text: text.into(), answers: Vec::new(), ends_at: Timestamp(0) }
}

fn add_many_warnings(answer: &mut StatusDocument) {
    let hint = Reason::new("port_closed", "A long hint about the port. ".repeat(5));
    answer.verdict.reasons.extend(vec![hint; 9]);
    let message = format!("The rewards of this node go to {REWARD}, not to your address.");
    let action = "If that registration is yours, correct the addresses that you gave, or end it and \
                  register again.";
    let status = &mut holder_of(answer).status;
    status.why_no_earnings = Some("another address than you gave gets the rewards".to_owned());
    status.warnings = vec![
        Warning { code: "reward_differs".into(), message, action: action.into() },
        Warning {
            code: "new_key".into(),
            message: "If somebody has copied your registration, this node needs a new key.".into(),
            action: "Get one on its page.".into(),
        },
    ];
}

/// The long status and the short one.
fn render_both(answer: &mut StatusDocument, size: Size, style: Style) -> (String, String) {
    let board = good_board().describe(&answer.verdict);
    let mut full = Lines::new(style);
    describe_in_full(&mut full, answer, &board, None);
    (full.render(), render(answer, &board, &full, size))
}

/// The short status, which must fit the terminal with and without colours.
#[track_caller]
fn show(answer: &mut StatusDocument, size: Size) -> String {
    let (_, screen) = render_both(answer, size, Style::for_terminal(false));
    println!("{}\n{screen}", "-".repeat(size.columns));
    let (_, coloured) = render_both(answer, size, Style::for_terminal(true));

    for text in [&screen, &coloured] {
        // All output is wrapped once more, and the terminal breaks what is still too long.
        let printed = wrap(text, size.columns);
        assert_eq!(printed, *text, "the layout must have made every break itself");
        let rows: usize = printed.lines().map(|line| width(line).div_ceil(size.columns)).sum();
        assert!(rows + 2 <= size.rows, "{printed}");
    }
    for line in screen.lines() {
        assert!(width(line) <= size.columns || !line.contains(' '), "{screen}");
    }
    screen
}

/// Asserts that the screen has these texts in this order, wherever its lines break.
#[track_caller]
fn assert_says(screen: &str, texts: &[&str]) {
    let words: Vec<&str> = screen.split_whitespace().collect();
    let words = words.join(" ");
    let mut rest = words.as_str();
    for text in texts {
        let Some((_, after)) = rest.split_once(text) else { panic!("no {text:?} in\n{screen}") };
        rest = after;
    }
}

#[test]
fn healthy_holder_sees_pay_board_and_round() {
    let expected = "\
health    healthy
standing  Active. This node is registered in ledger block 2 with weight 1, and
          votes on seals.
paid      233.33333334 LTC in 1 reported payout, last on 2027-01-09
next pay  About 525 LTC, expected after 9 January 2027 at 17:25 UTC.
earned    45.714 % of the rewards today, 45.714 % this week
reward to LhyLNfBkoKshT7R8Pce6vkB9T2cP2o84hx
board     52 °C, power good, memory 310 MiB free, card 25 GiB left
round     329, sealed up to 328; next turn in 1 s
peers     connected with 8 members
node      on coin, tEJBHfWfB2WmHG4nvQrwGePd19N8aQ628g
version   0.8.0, running for 1 s
`hypernode status --all` shows the rest.";
    assert_eq!(show(&mut healthy_holder(), STANDARD), expected);
}

#[test]
fn narrow_screen_keeps_figures_and_addresses_whole() {
    let expected = "\
health    healthy
standing  Active. This node is
          registered in ledger block 2
          with weight 1, and votes on
          seals.
paid      233.33333334 LTC in 1 reported
          payout, last on 2027-01-09
next pay  About 525 LTC, expected after
          9 January 2027 at 17:25 UTC.
earned    45.714 % of the rewards today,
          45.714 % this week
reward to
      LhyLNfBkoKshT7R8Pce6vkB9T2cP2o84hx
board     52 °C, power good,
          memory 310 MiB free,
          card 25 GiB left
round     329, sealed up to 328;
          next turn in 1 s
peers     connected with 8 members
node      on coin,
      tEJBHfWfB2WmHG4nvQrwGePd19N8aQ628g
`hypernode status --all` shows the rest.";
    assert_eq!(show(&mut healthy_holder(), NARROW), expected);
}

#[test]
fn notice_of_a_fork_comes_first_while_a_reader_is_away() {
    let mut answer = healthy_holder();
    answer.notices.push(notice(FORK));
    holder_of(&mut answer).status.registry.readers[1].state = ReaderState::Silent;

    let reader = "The reader 127.0.40.2:6969 has not answered.";
    assert_says(&show(&mut answer, STANDARD), &[FORK, "health", PAID, NEXT_PAY, reader]);
    assert_says(&show(&mut answer, NARROW), &[FORK, "health", PAID, NEXT_PAY, "board", "round"]);
    assert_says(&show(&mut answer, Size { rows: 40, ..NARROW }), &[FORK, REWARD, reader]);
}

#[test]
fn notice_and_pay_fit_beside_many_warnings() {
    let mut answer = troubled_holder();
    answer.notices = vec![notice(FORK)];
    add_many_warnings(&mut answer);
    for size in [STANDARD, NARROW] {
        let screen = show(&mut answer, size);
        assert!(screen.starts_with("notice"), "{screen}");
        let warning = "warning The rewards of this node go to";
        assert_says(&screen, &[FORK, "nothing is signed", warning, PAID, NEXT_PAY, "more notes"]);
    }
}

#[test]
fn longest_notice_is_whole_beside_many_warnings() {
    let text = "Update your wallet. ".repeat(TEXT_CHARS_MAX / 20);
    let mut answer = troubled_holder();
    answer.notices = vec![notice(&text)];
    add_many_warnings(&mut answer);
    assert_says(&show(&mut answer, STANDARD), &[text.trim_end(), PAID, NEXT_PAY, "board", "round"]);
}

#[test]
fn each_of_the_most_notices_and_polls_is_seen_beside_the_pay() {
    let mut answer = troubled_holder();
    add_many_warnings(&mut answer);
    answer.notices.clear();
    let mut expected = Vec::new();
    for number in 0..SHOWN_MAX + OPEN_POLLS_MAX {
        let mut long = notice(&format!("Number {number}: {}", "many words ".repeat(35)));
        if number >= SHOWN_MAX {
            long.answers = vec!["Yes".to_owned(), "No".to_owned()];
        }
        answer.notices.push(long);
        expected.push(format!("Number {number}:"));
    }

    for size in [STANDARD, NARROW] {
        let screen = show(&mut answer, size);
        for start in &expected {
            assert_says(&screen, &[start, "…", "health", PAID, NEXT_PAY]);
        }
    }
}

#[test]
fn notice_in_wide_characters_without_spaces_fits() {
    let mut answer = healthy_holder();
    let long = "硬分叉将于三月一日进行，请提前更新钱包。".repeat(TEXT_CHARS_MAX / 20);
    answer.notices = vec![notice(&long), notice("🚀 ウォレットを更新してください")];
    for size in [STANDARD, NARROW] {
        let screen = show(&mut answer, size);
        assert!(screen.lines().all(|line| width(line) <= size.columns), "{screen}");
        assert_says(&screen, &["硬分叉将于三月一日", "更新してください", PAID, NEXT_PAY]);
    }
}

#[test]
fn screen_fits_terminals_of_many_sizes() {
    let mut answer = troubled_holder();
    add_many_warnings(&mut answer);
    for (columns, rows) in [(32, 24), (39, 20), (45, 30), (40, 70), (57, 16), (79, 50)] {
        let screen = show(&mut answer, Size { columns, rows });
        assert_says(&screen, &["notice", "poll", PAID, NEXT_PAY]);
    }
}

#[test]
fn codes_in_a_notice_do_not_reach_the_terminal() {
    let mut answer = healthy_holder();
    answer.notices.push(notice("a\x1b[2J\nhealth    degraded"));
    let screen = show(&mut answer, STANDARD);
    assert!(!screen.contains('\x1b') && !screen.contains("\nhealth    degraded"), "{screen}");
}

#[test]
fn advice_to_get_a_new_key_never_comes_without_the_first_warning() {
    let mut answer = troubled_holder();
    add_many_warnings(&mut answer);
    let mut screens_with_advice = 0;
    for rows in 10..=24 {
        let size = Size { rows, ..STANDARD };
        let (_, screen) = render_both(&mut answer, size, Style::for_terminal(false));
        if screen.contains("copied") {
            screens_with_advice += 1;
            assert_says(&screen, &["correct the addresses that you gave", "copied"]);
        }
    }
    assert!((1..15).contains(&screens_with_advice));
}

#[test]
fn unknown_pay_is_not_shown_as_none_or_as_complete() {
    let mut answer = healthy_holder();
    answer.status.as_mut().unwrap().sync.behind = true;
    assert_says(&show(&mut answer, STANDARD), &["paid at least 233.33333334 LTC"]);

    let income = holder_of(&mut answer).shares.income.as_mut().unwrap();
    income.count = 0;
    income.total = "0".to_owned();
    assert_says(&show(&mut answer, STANDARD), &["paid unknown: only your wallet can tell"]);

    holder_of(&mut answer).shares.income = None;
    assert_says(&show(&mut answer, STANDARD), &["paid unknown", "next pay The maintainers plan"]);
}

#[test]
fn holder_who_earns_nothing_is_promised_nothing() {
    let mut answer = healthy_holder();
    let holder = holder_of(&mut answer);
    holder.status.why_no_earnings = Some("it signs nothing".to_owned());
    holder.shares.income.as_mut().unwrap().estimate = None;
    assert_says(&show(&mut answer, STANDARD), &["next pay A payout", "may have nothing for you"]);
}

#[test]
fn newcomer_is_sent_to_the_steps_and_sees_no_payload() {
    let mut answer = healthy_holder();
    answer.status.as_mut().unwrap().masternode = false;
    answer.status.as_mut().unwrap().duties.next = None;
    let holder = holder_of(&mut answer);
    holder.shares = Default::default();
    let transaction = json!({
        "operation": "register", "data": "0.0.0.0:0:tEJBHfWfB2WmHG4nvQrwGePd19N8aQ628g", "port": 0,
        "collateral": "100", "verdict": "no_reward", "message": "The payload begins with 0.0.0.0.",
    });
    holder.status.transaction = Some(serde_json::from_value(transaction).unwrap());
    holder.status.why_no_earnings = Some("it is not registered".to_owned());
    let registration = &mut holder.status.registration;
    registration.stage = Stage::NotSent;
    registration.title = "Not registered".to_owned();
    registration.message = "The ledger has no registration of this node.".to_owned();
    registration.entry = None;

    let screen = show(&mut answer, NARROW);
    assert_says(&screen, &["Not registered", "`hypernode registry register`"]);
    assert!(!screen.contains("0.0.0.0") && !screen.contains("paid"), "{screen}");
}

#[test]
fn digest_of_an_address_is_not_shown() {
    let mut answer = healthy_holder();
    let digest = format!("Bis1?{}", "ab".repeat(20));
    let holder = holder_of(&mut answer);
    holder.status.registration.entry.as_mut().unwrap().reward = digest.clone();
    for period in holder.shares.today.iter_mut().chain(&mut holder.shares.week) {
        period.paid_to = vec![UNKNOWN_PAYEE.to_owned()];
    }
    let screen = show(&mut answer, STANDARD);
    assert_says(&screen, &["reward to an address that this node does not know"]);
    assert!(!screen.contains(&digest) && !screen.contains("earlier"), "{screen}");
}

#[test]
fn friend_sees_who_is_away_and_nothing_about_pay() {
    let mut answer = healthy_holder();
    answer.holder = None;
    let report = answer.status.as_mut().unwrap();
    report.ledger = None;
    report.peers.masternodes = 2;
    report.peers.dialled = 2;
    let since = report.time;
    answer.away.push(AwayDocument { member: "ben".to_owned(), since, switched_off: false });

    for size in [STANDARD, NARROW] {
        let screen = show(&mut answer, size);
        assert_says(
            &screen,
            &["a member", "board", "next turn", "2 members", "ben has been offline"],
        );
        assert!(!screen.contains("pay") && screen.matches("ben").count() == 1, "{screen}");
    }
}

#[test]
fn halted_holder_is_not_called_active() {
    let mut answer = troubled_holder();
    for (health, standing) in [(Health::Degraded, "Active"), (Health::Halted, "Halted")] {
        answer.verdict.health = health;
        let (full, short) = render_both(&mut answer, STANDARD, Style::for_terminal(false));
        for text in [full, short] {
            assert!(text.contains(&format!("standing  {standing}")), "{text}");
            assert_eq!(text.contains("Active"), health != Health::Halted, "{text}");
        }
    }
}

#[test]
fn failed_storage_is_shown_before_all_hints() {
    let mut verdict = Verdict::storage_failed("the card is gone", "replace it");
    let hint = Reason::new("ledger_stale", "a long hint ".repeat(12));
    verdict.reasons.splice(..0, vec![hint; 9]);
    let screen = show(&mut StatusDocument::of_core(verdict, None), STANDARD);
    assert_says(&screen, &["the card is gone", "a long hint", "card not usable", "more notes"]);
}

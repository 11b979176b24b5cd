//! What the readers of a coin with rounds of an hour write for their orders.

use super::*;
use crate::notice::tests::{clock, day, poll};
use crate::standing::tests::{key, readers};

const HOUR_MS: u64 = 3_600_000;

/// A network in which each record is in a block at once.
struct Coin {
    history: History,
    readers: Readers,
    now: Timestamp,
}

impl Coin {
    fn with_readers(count: u8) -> Coin {
        Coin { history: History::new(clock()), readers: readers(0, 0..count), now: day(10) }
    }

    fn view(&self, reader: u8) -> ReaderView {
        ReaderView::new(self.history.clone(), self.readers.clone(), key(reader), self.now).unwrap()
    }

    fn decide(&self, reader: u8, order: &NoticeRequest) -> Result<Decision, Refusal> {
        self.view(reader).decide(order, Round(239))
    }

    fn write(&mut self, reader: u8, records: &[Draft]) {
        for record in records {
            self.history.append(key(reader), record, self.now);
        }
    }

    fn run(&mut self, reader: u8, order: &NoticeRequest) -> String {
        let decision = self.decide(reader, order).unwrap();
        self.write(reader, &decision.records);
        decision.id
    }

    fn publish(&mut self, text: &str, ends_at: Timestamp) -> String {
        self.run(0, &post(text, ends_at));
        self.run(1, &post(text, ends_at))
    }

    fn shown(&self) -> Vec<String> {
        let postings = Postings::new(&self.history, &self.readers);
        postings.shown(self.now).into_iter().map(Notice::id).collect()
    }
}

fn post(text: &str, ends_at: Timestamp) -> NoticeRequest {
    let text = text.to_owned();
    NoticeRequest::Post { text, answers: Vec::new(), ends_at: Some(ends_at), is_exact_end: false }
}

fn confirm(id: &str) -> NoticeRequest {
    NoticeRequest::Confirm { id: id.to_owned() }
}

fn withdraw(id: &str) -> NoticeRequest {
    NoticeRequest::Withdraw { id: id.to_owned() }
}

#[test]
fn ninth_notice_is_refused_and_what_waits_on_another_reader_takes_no_place() {
    let mut coin = Coin::with_readers(3);
    let waiting = Vec::from_iter((0..8).map(|n| coin.run(2, &post(&format!("Bad {n}"), day(70)))));
    for number in 0..8 {
        coin.publish(&format!("Good {number}"), day(70));
    }

    assert_eq!(coin.decide(0, &post("Urgent", day(12))), Err(Refusal::TooManyNotices));
    assert_eq!(coin.decide(0, &confirm(&waiting[0])), Err(Refusal::TooManyNotices));
}

#[test]
fn repeat_writes_nothing() {
    let mut coin = Coin::with_readers(3);
    let id = coin.publish("Fork", day(17));
    coin.run(1, &withdraw(&id));
    coin.run(2, &NoticeRequest::Decline { id: id.clone() });
    coin.now = day(10).plus(HOUR_MS);

    let decline = NoticeRequest::Decline { id: id.clone() };
    let again = post("Fork", day(17).plus(HOUR_MS));
    for (reader, order) in [(0, again), (0, confirm(&id)), (1, withdraw(&id)), (2, decline)] {
        let nothing = Decision { id: id.clone(), records: Vec::new() };
        assert_eq!(coin.decide(reader, &order), Ok(nothing));
    }
}

#[test]
fn many_short_notices_do_not_push_out_a_long_one_even_after_a_reader_was_added() {
    let mut coin = Coin::with_readers(3);
    let long = coin.publish("Fork", day(100));
    coin.readers = readers(1, 0..4);

    for number in 0..STATEMENTS_IN_FORCE {
        let id = coin.run(0, &post(&format!("Day {number}"), day(12)));
        coin.run(0, &withdraw(&id));
    }
    assert_eq!(coin.shown(), [long]);
}

#[test]
fn same_words_with_another_end_are_refused_until_the_first_is_withdrawn() {
    let mut coin = Coin::with_readers(3);
    let id = coin.publish("Fork", day(17));
    let other_end = Err(Refusal::OtherEnd { id: id.clone(), ends_at: day(17) });
    assert_eq!(coin.decide(0, &post("Fork", day(70))), other_end);

    let corrected = NoticeRequest::Post {
        text: "Fork".to_owned(),
        answers: Vec::new(),
        ends_at: Some(day(17).plus(60_000)),
        is_exact_end: true,
    };
    assert_eq!(coin.decide(2, &corrected), other_end);

    coin.run(0, &withdraw(&id));
    assert_ne!(coin.run(0, &post("Fork", day(70))), id);
}

#[test]
fn same_words_and_length_on_another_reader_a_day_later_confirm() {
    let mut coin = Coin::with_readers(3);
    let id = coin.run(0, &post("Fork", day(17)));
    coin.now = day(11);
    coin.run(1, &post("Fork", day(18)));
    assert_eq!(coin.shown(), [id]);
}

#[test]
fn notice_that_two_readers_post_at_once_with_ends_a_second_apart_is_shown_once() {
    let mut coin = Coin::with_readers(3);
    let posts = [(0, day(17)), (1, day(17).plus(1_000))]
        .map(|(reader, end)| coin.decide(reader, &post("Fork", end)).unwrap());
    coin.write(0, &posts[0].records);
    coin.write(1, &posts[1].records);

    let answers = [coin.decide(0, &confirm(&posts[1].id)), coin.decide(1, &confirm(&posts[0].id))];
    for (reader, answer) in (0..).zip(answers) {
        coin.write(reader, &answer.map(|decision| decision.records).unwrap_or_default());
    }
    assert_eq!(coin.shown().len(), 1);
    assert_eq!(coin.view(2).postings().current(coin.now).len(), 1);
}

#[test]
fn confirmation_in_the_last_round_is_refused() {
    let mut coin = Coin::with_readers(3);
    let id = coin.run(0, &post("Fork", day(11)));
    coin.now = Timestamp(day(11).0 - HOUR_MS / 2);
    assert_eq!(coin.decide(1, &confirm(&id)), Err(Refusal::TooLateToShow));
}

#[test]
fn declined_notice_waits_only_on_the_others_and_can_still_be_confirmed() {
    let mut coin = Coin::with_readers(3);
    let id = coin.run(0, &post("Send coins", day(90)));
    coin.run(1, &NoticeRequest::Decline { id: id.clone() });

    let postings = Postings::new(&coin.history, &coin.readers);
    assert_eq!([1, 2].map(|reader| postings.waiting_for(&key(reader), coin.now).len()), [0, 1]);
    coin.run(1, &confirm(&id));
    assert_eq!(coin.shown(), [id]);
}

#[test]
fn two_of_three_are_enough_for_a_notice_that_needed_three_of_four() {
    let mut coin = Coin::with_readers(4);
    let id = coin.publish("Fork", day(17));
    coin.run(2, &confirm(&id));

    coin.readers = readers(1, 0..3);
    for reader in 0..3 {
        coin.write(reader, &coin.view(reader).keep_up());
        assert_eq!(coin.view(reader).keep_up(), []);
    }
    coin.run(0, &withdraw(&id));
    assert_eq!(coin.shown(), [id]);
}

#[test]
fn answer_in_the_slots_for_voting_before_the_end_is_refused_and_a_repeat_writes_nothing() {
    let answer = |earlier, now| decide_answer(&poll(), 1, earlier, &clock(), now);
    assert_eq!(answer(None, Timestamp(day(20).0 - 120_000)), Err(Refusal::TooLateToAnswer));
    assert_eq!(answer(None, day(19)).unwrap().records.len(), 1);
    assert_eq!(answer(Some(0), day(19)).unwrap().records, []);
}

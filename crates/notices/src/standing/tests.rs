//! Which notices count, also after the readers have changed.

use hypernode_core::types::key::SecretKey;

use super::*;
use crate::document::ListEffect;
use crate::history::Draft;
use crate::list_change::list_changes;
use crate::notice::tests::{clock, day, poll};
use crate::notice::{LIST_TOPIC, ListNote, ReaderStatement, TOPIC};

pub(crate) fn key(reader: u8) -> PublicKey {
    SecretKey::from_seed([reader + 1; 32]).public()
}

pub(crate) fn readers(list: u32, numbers: impl IntoIterator<Item = u8>) -> Readers {
    Readers { list, keys: numbers.into_iter().map(key).collect() }
}

fn write(history: &mut History, reader: u8, statement: &ReaderStatement) {
    history.append(key(reader), &Draft::new(TOPIC, statement), day(10));
}

fn note(history: &mut History, reader: u8, list: u32, needed: usize, at: Timestamp) {
    history.append(key(reader), &Draft::new(LIST_TOPIC, &ListNote { list, needed }), at);
}

/// As readers of release 0.8.0 write it.
fn posted_by(signers: u8, notice: &Notice) -> History {
    let mut history = History::new(clock());
    for reader in 0..signers {
        write(&mut history, reader, &ReaderStatement::Post(notice.clone()));
    }
    history
}

/// The same after an upgrade under the first list.
fn posted_and_noted_by(signers: u8, needed: usize) -> History {
    let mut history = posted_by(signers, &poll());
    for reader in 0..signers {
        note(&mut history, reader, 0, needed, day(10));
    }
    history
}

fn count_shown(history: &History, readers: &Readers) -> usize {
    Postings::new(history, readers).shown(day(11)).len()
}

fn effects(history: &History, present: &Readers, next: &Readers) -> Vec<(ListEffect, usize)> {
    let changes = list_changes(history, present, next, day(11));
    changes.into_iter().map(|change| (change.effect, change.missing)).collect()
}

#[test]
fn notice_needs_more_than_half_of_the_readers_and_never_only_one() {
    for (count, needed) in [(1, 2), (2, 2), (3, 2), (4, 3), (5, 3)] {
        let readers = readers(0, 0..count);
        assert_eq!(count_shown(&posted_by(needed - 1, &poll()), &readers), 0);
        assert_eq!(count_shown(&posted_by(needed, &poll()), &readers), usize::from(count > 1));
    }
}

#[test]
fn one_reader_gains_nothing_by_writing_twice_or_by_changing_a_notice_of_others() {
    let mut history = posted_by(2, &poll());
    let forged = ReaderStatement::Post(Notice { text: "Send coins".to_owned(), ..poll() });
    note(&mut history, 2, 0, 1, day(10));
    write(&mut history, 2, &forged);
    write(&mut history, 2, &forged);
    write(&mut history, 2, &ReaderStatement::Withdraw(poll().id()));

    assert_eq!(Postings::new(&history, &readers(1, 0..3)).shown(day(11)), [&poll()]);
}

#[test]
fn notice_ends_when_too_few_stand_behind_it() {
    let mut history = posted_by(3, &poll());
    write(&mut history, 0, &ReaderStatement::Withdraw(poll().id()));
    assert_eq!(count_shown(&history, &readers(0, 0..3)), 1);

    write(&mut history, 1, &ReaderStatement::Withdraw(poll().id()));
    assert_eq!(count_shown(&history, &readers(0, 0..3)), 0);
}

#[test]
fn notice_outlasts_added_readers_and_the_keepers_learn_that_old_boards_lose_it() {
    let history = posted_and_noted_by(2, 2);
    assert_eq!(count_shown(&history, &readers(1, 0..7)), 1);
    assert_eq!(
        effects(&history, &readers(0, 0..3), &readers(1, 0..4)),
        [(ListEffect::EndsOnOldBoards, 1)]
    );
}

#[test]
fn withdrawn_notice_stays_away_whichever_reader_is_removed() {
    let mut history = posted_and_noted_by(3, 3);
    write(&mut history, 0, &ReaderStatement::Withdraw(poll().id()));

    for next in [readers(1, 0..3), readers(1, 1..4)] {
        assert_eq!(count_shown(&history, &next), 0);
        assert_eq!(
            effects(&history, &readers(0, 0..4), &next),
            [(ListEffect::AppearsOnOldBoards, 0)]
        );
    }
}

#[test]
fn posts_of_readers_that_write_no_notes_are_judged_by_the_present_list() {
    let history = posted_by(2, &poll());
    assert_eq!(effects(&history, &readers(0, 0..3), &readers(1, 0..4)), [(ListEffect::Ends, 1)]);
    assert_eq!(effects(&history, &readers(0, 0..4), &readers(1, 0..3)), [(ListEffect::Appears, 0)]);
}

#[test]
fn two_stolen_readers_of_five_cannot_claim_a_list_under_which_two_were_enough() {
    let five = readers(1, 0..5);
    // The first list had five readers too.
    let mut history = posted_and_noted_by(2, 2);
    note(&mut history, 2, 0, 3, day(9));
    note(&mut history, 3, 0, 3, day(9));
    assert_eq!(count_shown(&history, &five), 0);

    // It had three, and was replaced two days before they wrote.
    let mut history = posted_and_noted_by(2, 2);
    note(&mut history, 2, 1, 3, day(8));
    note(&mut history, 3, 1, 3, day(8));
    assert_eq!(count_shown(&history, &five), 0);
}

#[test]
fn one_stolen_reader_ends_nothing_by_false_notes() {
    let mut history = posted_and_noted_by(2, 2);
    note(&mut history, 2, 0, 9, day(1));
    note(&mut history, 2, 1, 9, day(1));
    assert_eq!(count_shown(&history, &readers(1, 0..4)), 1);
}

#[test]
fn notice_waits_for_another_reader_only_until_somebody_withdraws_it() {
    let three = readers(0, 0..3);
    let postings = Postings::new(&posted_by(1, &poll()), &three);
    assert_eq!([0, 1].map(|reader| postings.waiting_for(&key(reader), day(11)).len()), [0, 1]);

    let mut history = posted_by(2, &poll());
    write(&mut history, 0, &ReaderStatement::Withdraw(poll().id()));
    let postings = Postings::new(&history, &three);
    assert!(postings.waiting_for(&key(2), day(11)).is_empty());
    assert_eq!(postings.current(day(11))[0].withdrawn_by.len(), 1);
}

#[test]
fn notice_goes_at_its_end_and_a_poll_a_month_later() {
    let shown_on = |notice: &Notice, number| {
        Postings::new(&posted_by(2, notice), &readers(0, 0..3)).shown(day(number)).len()
    };
    let notice = Notice { poll: None, ..poll() };

    assert_eq!([shown_on(&notice, 19), shown_on(&notice, 20)], [1, 0]);
    assert_eq!([shown_on(&poll(), 49), shown_on(&poll(), 50)], [1, 0]);
}

#[test]
fn open_notice_is_shown_beyond_the_eighth_and_an_ended_poll_is_not() {
    let mut history = History::new(clock());
    for reader in 0..2 {
        for end in 12..21 {
            let notice = Notice { ends_at: day(end), ..poll() };
            write(&mut history, reader, &ReaderStatement::Post(notice));
        }
    }
    let postings = Postings::new(&history, &readers(0, 0..2));
    assert_eq!([11, 12].map(|number| postings.shown(day(number)).len()), [9, 8]);
}

#[test]
fn invalid_notice_does_not_count_although_all_readers_write_it() {
    let endless = Notice { ends_at: day(25), ..poll() };
    assert_eq!(count_shown(&posted_by(3, &endless), &readers(0, 0..3)), 0);
}

//! The notices and the poll on the chain of a release say today what they said then.
//!
//! A notice ends, so these tests open the core at the time of the recording. `notices.json` has what
//! the release showed at that time.

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_notices::count::{PollCount, find_own_answer};
use hypernode_notices::document::{NoticeText, NoticesDocument};
use hypernode_notices::standing::Postings;

use super::old_node::{OldCore, OldNode};
use crate::harness::released::PUBLIC_0_8_0;

fn read_released(old: &OldNode) -> NoticesDocument {
    serde_json::from_str(&old.read("notices.json")).unwrap()
}

/// A record that is not understood is skipped, so a board would only show fewer notices, or one that
/// was withdrawn.
#[test]
fn notices_of_the_release_keep_their_words_their_ids_and_their_readers() {
    let old = OldNode::of(PUBLIC_0_8_0);
    let released = read_released(&old);
    let OldCore { node, store, now } = &old.open_core();

    let postings = Postings::read_sealed(&store.reader(), node);

    let shown: Vec<_> = postings.shown(now.wall).into_iter().map(NoticeText::of).collect();
    let expected: Vec<_> = released.notices.into_iter().map(|shown| shown.notice).collect();
    assert_eq!(shown, expected);

    let current = postings.current(now.wall);
    assert_eq!(current.len(), 3);
    for (posting, expected) in current.into_iter().zip(released.postings) {
        assert_eq!(NoticeText::of(&posting.notice), expected.notice);
        assert_eq!(posting.readers.len(), expected.readers.len(), "{expected:?}");
        assert_eq!(posting.withdrawn_by.len(), expected.withdrawn_by.len(), "{expected:?}");
    }
}

/// Both readers have answered, and the first has changed its answer.
#[test]
fn poll_of_the_release_is_counted_with_the_same_result() {
    let old = OldNode::of(PUBLIC_0_8_0);
    let released = read_released(&old);
    let expected = &released.notices[1];
    let OldCore { node, store, now } = &old.open_core();
    let db = store.reader();
    let postings = Postings::read_sealed(&db, node);
    let poll = postings.shown(now.wall)[1];

    let mut count = PollCount::begin(&db, node, poll, &mut Departures::default()).unwrap();
    while count.is_behind(node) {
        count.step(&db, node, poll);
    }

    assert_eq!(Some(count.result()), expected.result);
    assert_eq!(Some(count.shares_of(&node.address())), expected.own_shares);
    let own_answer = find_own_answer(&db, node, poll, now.wall);
    assert_eq!(own_answer.index.map(|index| index + 1), expected.own_answer);
}

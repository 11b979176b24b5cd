//! Restarts in the middle of a view: the node signs nothing else than before, and the view goes on.

use std::rc::Rc;

use super::{BEGIN, agreement, electorate, follow, table, text, value};
use crate::consensus::instance::Instance;
use crate::consensus::votes::Agreement;
use crate::types::clock::SealIndex;
use crate::types::seal::Step;
use crate::types::sign::{Lock, VoteRecord};

fn record(view: u32, step: Step, of: &str, lock: Option<(&str, u32)>) -> VoteRecord {
    let lock = lock.map(|(of, view)| Lock { view, value: value(of).unwrap() });
    VoteRecord { index: SealIndex(7), view, step, value: value(of), lock }
}

/// Restores an instance from the last vote before the restart. The first row has what it answers to
/// that; then the other rows follow.
fn restored(record: VoteRecord, prepared: Option<Rc<Agreement>>, rows: &[(&str, &str)]) {
    let (mut instance, outputs) = Instance::restore(&record, prepared, electorate(&[1; 4]), 0);
    let found: Vec<String> = outputs.iter().map(text).collect();
    assert_eq!(found.join("; "), rows[0].1);
    follow(&mut instance, &rows[1..]);
}

#[test]
fn restarted_voter_repeats_its_last_vote_and_signs_no_earlier_one() {
    restored(
        record(2, Step::Propose, "A", None),
        Some(agreement(1, "A", &[1, 2, 3])),
        &[
            ("", "enter 2; wait 2 propose; propose 2 A over 1"),
            ("candidate 2 B", ""),
            ("propose 2 A over 1 sound", "prepare 2 A"),
        ],
    );
    restored(
        record(2, Step::Prepare, "nil", Some(("A", 0))),
        Some(agreement(0, "A", &[1, 2, 3])),
        &[
            ("", "enter 2; prepare 2 nil locked A@0"),
            ("start", ""),
            ("propose 2 A over 0 sound", ""),
            ("timeout 2 propose", ""),
            ("prepare 2 A 1 2 3", "commit 2 A over 2 locked A@2"),
        ],
    );
    restored(
        record(2, Step::Commit, "A", Some(("A", 2))),
        Some(agreement(2, "A", &[1, 2, 3])),
        &[
            ("", "enter 2; commit 2 A over 2 locked A@2"),
            ("prepare 2 A 1 2 3", ""),
            ("timeout 2 prepare", ""),
            ("timeout 2 commit", "enter 3; wait 3 propose"),
            ("propose 3 B acceptable", "prepare 3 nil locked A@2"),
            ("commit 3 nil 1 2 3", "wait 3 prepare; wait 3 commit"),
            ("timeout 3 commit", "enter 4; wait 4 propose"),
            ("candidate 4 C", "propose 4 A over 2 locked A@2"),
        ],
    );
    // The prepare quorum was lost with the database. The lock, which is in the record of the last
    // vote, still holds.
    restored(
        record(1, Step::Prepare, "nil", Some(("A", 0))),
        None,
        &[
            ("", "enter 1; prepare 1 nil locked A@0"),
            ("commit 1 nil 1 2 3", "wait 1 prepare; wait 1 commit"),
            ("timeout 1 commit", "enter 2; wait 2 propose"),
            ("propose 2 B acceptable", "prepare 2 nil locked A@0"),
        ],
    );
}

#[test]
fn view_goes_on_after_all_voters_have_restarted() {
    // Before the power cut, two voters had prepared only, and the other two had committed as well.
    // Nobody repeats the prepares of the latter two.
    restored(
        record(3, Step::Prepare, "A", None),
        None,
        &[
            ("", "enter 3; prepare 3 A"),
            ("prepare 3 A 0 1", ""),
            ("commit 3 nil 2 3", "wait 3 prepare"),
            ("timeout 3 prepare", "commit 3 nil"),
            ("commit 3 nil 0", "wait 3 commit"),
            ("timeout 3 commit", "enter 4; wait 4 propose"),
        ],
    );
}

#[test]
fn voters_in_different_views_do_not_wait_for_each_other() {
    // Voter 3 is off. Voter 1 got all three commits of view 0 and went on to view 1, but its own
    // commit never reached us.
    table(&[
        BEGIN,
        ("timeout 0 propose", "prepare 0 nil"),
        ("prepare 0 nil 0 1 2", "commit 0 nil"),
        ("commit 0 nil 0 2", ""),
        ("prepare 1 nil 1", "wait 0 commit"),
        ("timeout 0 commit", "enter 1; wait 1 propose"),
    ]);
    // Here voter 1 has gone on before we have even prepared.
    table(&[
        BEGIN,
        ("commit 1 nil 1", ""),
        ("prepare 0 nil 2", ""),
        ("timeout 0 propose", "prepare 0 nil"),
        ("prepare 0 nil 0", "wait 0 prepare"),
    ]);
}

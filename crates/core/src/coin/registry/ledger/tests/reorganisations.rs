//! Which changes of a ledger with 50 blocks count as a deep reorganisation.

use std::ops::RangeInclusive;

use super::*;
use crate::types::clock::DAY_MS;

fn branch(number: u8, heights: RangeInclusive<u64>) -> Vec<PowBlock> {
    heights.map(|height| block(height, number, Vec::new())).collect()
}

fn after_rollback(count: usize) -> LedgerFollower {
    let mut follower = following(branch(0, 1..=50));
    roll_back(&mut follower, count);
    follower
}

fn replaced_heights(follower: &LedgerFollower) -> Option<(u64, u64)> {
    follower.reorganisation().map(|it| (it.first_height, it.last_height))
}

#[test]
fn six_replaced_blocks_are_deep_and_five_are_not() {
    let (mut five, mut six) = (after_rollback(5), after_rollback(6));
    feed_blocks(&mut five, branch(1, 46..=60));
    feed_blocks(&mut six, branch(1, 45..=60));

    assert_eq!([&five, &six].map(replaced_heights), [None, Some((45, 50))]);
}

#[test]
fn fast_blocks_are_deep_only_if_they_took_ten_minutes() {
    let is_deep = |lost: usize| {
        let mut blocks = branch(0, 1..=50);
        blocks.iter_mut().for_each(|it| it.mined_at = Some(Timestamp(it.height * 30_000)));
        let mut follower = following(blocks);
        roll_back(&mut follower, lost);
        feed_blocks(&mut follower, branch(1, 51 - lost as u64..=51));
        follower.reorganisation().is_some()
    };

    assert_eq!([19, 20].map(is_deep), [false, true]);
}

#[test]
fn blocks_that_come_one_by_one_make_one_reorganisation_with_the_whole_depth() {
    let mut follower = after_rollback(20);
    for height in 31..=60 {
        feed_blocks(&mut follower, branch(1, height..=height));
        follower.date_reorganisation(Timestamp(height));
    }

    let found = follower.reorganisation().unwrap();
    assert_eq!((found.depth(), found.mining_ms), (20, 20 * BLOCK_MS));
    assert_eq!(found.noticed_at, Timestamp(36));
    assert!(found.describe_if_recent(Timestamp(DAY_MS)).unwrap().contains("heights 31 to 50"));
    assert_eq!(found.describe_if_recent(Timestamp(DAY_MS + 36)), None);
}

#[test]
fn ledger_that_is_fetched_again_is_no_reorganisation_even_if_its_tip_was_orphaned() {
    let mut follower = after_rollback(30);
    feed_blocks(&mut follower, [branch(0, 21..=48), branch(1, 49..=60)].concat());

    assert_eq!(replaced_heights(&follower), None);
}

#[test]
fn blocks_that_come_back_do_not_add_to_the_depth() {
    let mut follower = after_rollback(30);
    feed_blocks(&mut follower, [branch(0, 21..=40), branch(1, 41..=60)].concat());

    assert_eq!(replaced_heights(&follower), Some((41, 50)));
}

#[test]
fn single_blocks_with_other_rows_do_not_add_up() {
    let mut follower = after_rollback(40);
    let with_other_rows = |height| block(height, u8::from(height % 5 == 0), Vec::new());
    feed_blocks(&mut follower, (11..=50).map(with_other_rows).collect());

    assert_eq!(replaced_heights(&follower), None);
}

#[test]
fn ledger_that_is_read_from_the_start_with_other_ids_is_no_reorganisation() {
    let (emptied, mut disordered) = (after_rollback(50), after_rollback(20));
    disordered.receive(&LedgerNews::Anew);

    for mut follower in [emptied, disordered] {
        feed_blocks(&mut follower, branch(1, 1..=60));
        assert_eq!(replaced_heights(&follower), None);
    }
}

#[test]
fn reorganisation_is_remembered_when_the_ledger_is_read_anew() {
    let mut follower = after_rollback(20);
    feed_blocks(&mut follower, branch(1, 31..=51));
    follower.receive(&LedgerNews::Anew);

    assert_eq!(replaced_heights(&follower), Some((31, 50)));
}

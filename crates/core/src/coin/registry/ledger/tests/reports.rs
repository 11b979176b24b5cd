//! What the follower says about one node, through rollbacks, restarts and floods of rows.

use super::*;
use crate::types::clock::{Monotonic, Now};
use crate::types::message::inquiry::{EndCause, Facts, Question};
use crate::types::pow::coin::hash_preimage;

fn node(key: u8) -> Address {
    Address::of_bytes(&[key; 32], 0x19)
}

/// The facts about a node whose owner has the same number.
fn facts(follower: &LedgerFollower, number: u8) -> Facts {
    let question = Question { owner: Some(owner(number)), ip: None };
    follower.report(&node(number), question).expect("the ledger is read").facts
}

#[test]
fn each_ending_has_its_cause_and_is_forgotten_with_its_block() {
    let mut follower = following(blocks(5));
    let registered = facts(&follower, 1);
    for (row, cause) in [
        (pay(owner(1), -7), EndCause::Sold { missing: 7 * COIN }),
        (unregister(owner(1), 1, 1), EndCause::Unregistered),
        (unregister(CONTROLLER, 1, 1), EndCause::Removed { reason: None }),
    ] {
        let rows = vec![pay(owner(2), -1), register(9, 9, 9), row];
        feed_blocks(&mut follower, vec![block(6, 0, rows)]);
        assert_eq!(facts(&follower, 1).ending.map(|it| (it.height, it.cause)), Some((6, cause)));
        roll_back(&mut follower, 1);
        assert_eq!(facts(&follower, 1), registered);
        assert_eq!(facts(&follower, 9), Facts::default());
    }
}

#[test]
fn owner_who_pays_the_fee_from_the_collateral_has_still_unregistered() {
    let (fee, sold) = (|| pay(owner(1), -1), EndCause::Sold { missing: COIN });
    for (same_block, next_block, cause) in [
        (vec![fee(), unregister(owner(1), 1, 1)], vec![], EndCause::Unregistered),
        (vec![fee(), unregister(owner(1), 2, 2)], vec![], sold.clone()),
        (vec![fee()], vec![unregister(owner(1), 1, 1)], sold),
    ] {
        let mut follower = following(blocks(5));

        feed_blocks(&mut follower, vec![block(6, 0, same_block), block(7, 0, next_block)]);

        let facts = facts(&follower, 1);
        assert_eq!((facts.ending.map(|it| it.cause), facts.refusal), (Some(cause), None));
    }
}

#[test]
fn rows_of_strangers_hide_neither_a_refusal_nor_a_registration() {
    let mut follower = following(blocks(5));
    let rows = vec![pay(owner(3), 9_999), register(3, 3, 3), register(8, 1, 3), register(8, 8, 1)];
    feed_blocks(&mut follower, vec![block(6, 0, rows)]);
    let refusal = facts(&follower, 3).refusal.unwrap();
    assert_eq!((&*refusal.code, refusal.missing), ("no_collateral", COIN));
    assert_eq!(facts(&follower, 1).refusal, None);
}

#[test]
fn causes_below_the_journal_survive_a_restart() {
    let causes = block(6, 0, vec![pay(owner(1), -1), register(3, 3, 3)]);
    let newest = block(JOURNAL + 6, 0, vec![register(4, 4, 4)]);
    let journal = [empty_blocks(7..=JOURNAL + 5), vec![newest]].concat();
    let follower = following([blocks(5), vec![causes], journal.clone()].concat());
    let mut restarted = LedgerFollower::new(network());
    restarted.resume(&follower.summary().unwrap());
    assert_eq!(restarted.report(&node(1), Question::default()), None, "it has not read on yet");
    feed_blocks(&mut restarted, journal);
    assert!(facts(&restarted, 1).ending.is_some() && facts(&restarted, 3).refusal.is_some());
    assert_eq!(restarted.extract(None, None, None).unwrap().rows.len(), 4);
}

#[test]
fn flood_of_rows_evicts_the_oldest_and_keeps_the_newest() {
    let mut follower = following(blocks(5));
    let rows = [vec![register(8, 8, 8); 12_000], vec![register(3, 3, 3)]].concat();
    feed_blocks(&mut follower, vec![block(6, 0, rows)]);
    let extract = follower.extract(None, None, None).unwrap();
    assert!(
        follower.extract(None, Some(extract.height + 1), None).is_none(),
        "it is not mined yet"
    );
    assert!(!extract.complete && extract.rows.len() < 11_000);
    assert!(facts(&follower, 1).entry.is_some() && facts(&follower, 3).refusal.is_some());
    roll_back(&mut follower, 1);
    assert_eq!(facts(&follower, 3), Facts { has_forgotten_rows: true, ..Facts::default() });
}

#[test]
fn expected_seal_is_the_first_whose_registry_has_the_node() {
    let whole = following(blocks(30));
    for number in [1, 2] {
        let first = (1..).find(|round| owners(&whole, *round).unwrap().contains(&number)).unwrap();
        let sealed_at = network().clock.end_of_forging(Round(first - 1));
        for follower in [&following(blocks(4)), &whole] {
            let report = follower.report(&node(number), Question::default()).unwrap();
            assert_eq!(report.sealed_at, Some(sealed_at));
        }
    }
}

#[test]
fn preimages_are_reported_if_their_hashes_match_also_after_a_restart() {
    let network = network();
    let (output, script) = (format!("output={:064}:2", 7), format!("script=0014{:040}", 7));
    let [holder, reward] = [&output, &script].map(|it| hash_preimage(it).unwrap());
    let mut rows = Vec::new();
    for (number, sender, reward) in [(1, holder, reward), (2, owner(2), owner(3))] {
        let mut row = order(sender, RegistryRequestKind::Register, (number, number));
        row.order.as_mut().unwrap().data += &format!(",reward={reward},{script},{output}");
        rows.extend([pay(sender, 10_000), row]);
    }
    let [mut follower, mut restarted] = [network.clone(), network].map(LedgerFollower::new);
    let journal = [empty_blocks(2..=JOURNAL), vec![block(JOURNAL + 1, 0, Vec::new())]].concat();
    feed_blocks(&mut follower, [vec![block(1, 0, rows)], journal.clone()].concat());
    restarted.resume(&follower.summary().unwrap());
    feed_blocks(&mut restarted, journal);
    assert_eq!(facts(&restarted, 1).address_texts, Some([output, script]));
    assert_eq!(facts(&restarted, 2).address_texts, Some([2, 3].map(|it| owner(it).to_string())));
    assert_eq!(restarted.registry().text_of(&reward), reward.to_string(), "payouts have the hash");
}

#[test]
fn reading_the_ledger_at_a_start_is_no_growth() {
    let wall = network().clock.origin.plus(35 * BLOCK_MS);
    let now = Now { wall, mono: Monotonic(0), synchronised: true };
    let mut follower = LedgerFollower::new(network());
    follower.receive(&LedgerNews::Blocks { after: None, blocks: blocks(5), end: false });
    follower.observe_growth(now.mono);
    for (height, expected) in [(6, None), (7, Some(true))] {
        feed_blocks(&mut follower, vec![block(height, 0, Vec::new())]);
        follower.observe_growth(now.mono);
        assert_eq!(follower.is_fresh(now), expected);
    }
}

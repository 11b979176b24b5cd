//! Rollbacks, the summary that a restart goes on from, and what makes a follower read the ledger from the start.

use super::*;

const JOURNAL: u64 = JOURNAL_MAX as u64;

/// A follower with blocks 1 to 7 and as many empty blocks after them as it takes for the newest block below the journal to
/// have this height.
fn follower_after(height: u64) -> LedgerFollower {
    let mut follower = following(blocks(7));
    tell(&mut follower, fillers(8..=JOURNAL + height));
    follower
}

#[test]
fn rollback_undoes_registrations_and_the_new_branch_brings_its_own() {
    let mut follower = following(blocks(8));
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    assert_eq!(follower.take_undone(), None);
    let revision = follower.revision();
    take_back(&mut follower, 6);
    assert_eq!(owners(&follower, 2), None, "what comes is not read yet");
    assert_eq!(follower.take_undone(), None);
    assert_eq!(follower.revision(), revision + 6);
    assert_eq!(follower.registry(), following(blocks(2)).registry());
    let branch = |height| match height {
        3 => vec![register(2, 1, 1)],
        _ => Vec::new(),
    };
    let branch: Vec<PowBlock> = (3..=8).map(|height| block(height, 1, branch(height))).collect();
    tell(&mut follower, branch.clone());
    assert_eq!(owners(&follower, 2), Some(vec![2]));
    let whole: Vec<PowBlock> = blocks(2).into_iter().chain(branch).collect();
    assert_eq!(follower.registry(), following(whole).registry());
    assert_eq!((follower.take_undone(), follower.take_undone()), (Some(6), None));
    // Nothing is left to take back: it reads from the start.
    take_back(&mut follower, 8);
    assert_eq!(follower.tip(), None);
    assert_eq!(follower.registry(), LedgerFollower::new(network()).registry());
    tell(&mut follower, blocks(8));
    assert_eq!(owners(&follower, 2), Some(vec![1]));
}

#[test]
fn block_with_many_changes_is_undone_completely() {
    let mut follower = following(blocks(4));
    let before = follower.registry().clone();
    // Owner 2 is dropped, owner 1 goes and comes back elsewhere, 3 takes the place of 1, goes, and 2 takes that of 3.
    let rows = vec![
        pay(owner(2), -5_000),
        pay(owner(3), 30_000),
        unregister(owner(1), 1, 1),
        register(3, 1, 1),
        register(1, 2, 2),
        unregister(CONTROLLER, 1, 1),
        register(2, 1, 1),
        register(3, 2, 3),
    ];
    let told = tell(&mut follower, vec![block(5, 0, rows)]);
    let codes: Vec<&str> = told[0].verdicts.iter().map(|verdict| verdict.code()).collect();
    assert_eq!(codes, ["ok", "ok", "ok", "ok", "ok", "ip_taken"]);
    assert_eq!(told[0].dropped.iter().map(|hn| hn.owner).collect::<Vec<_>>(), [owner(2)]);
    tell(&mut follower, [6, 7, 8].map(|height| block(height, 0, Vec::new())).to_vec());
    // First the registry before block 5 is asked for, then block 5 is taken back.
    assert_eq!(owners(&follower, 2), Some(vec![1]));
    take_back(&mut follower, 4);
    assert_eq!(follower.registry(), &before);
}

#[test]
fn journal_that_is_too_short_gives_no_wrong_registry() {
    let within = follower_after(3);
    assert_eq!(within.height_of(Round(2)), Some(3));
    assert_eq!(owners(&within, 2), Some(vec![1]));
    assert_eq!(owners(&within, 1), None, "there was nobody, and that is forgotten");
    // With one block more the journal no longer reaches down to block 3.
    assert_eq!(owners(&follower_after(4), 2), None);
    // Block 7 has left the journal. It was the one that showed where round 2 cuts off.
    assert_eq!(owners(&follower_after(7), 2), None);
}

#[test]
fn follower_resumed_from_a_summary_gives_the_same_registry() {
    assert_eq!(following(blocks(7)).summary(), None, "nothing is below the journal");
    let mut follower = follower_after(4);
    let news = block(JOURNAL + 5, 0, vec![pay(owner(1), -1), pay(owner(2), 1)]);
    tell(&mut follower, vec![news.clone()]);
    let summary = follower.summary().expect("the journal ran over");

    let mut next = LedgerFollower::new(network());
    next.resume(&summary);
    assert_eq!(next.tip(), Some(blocks(5)[4].block_ref()));
    assert_eq!(next.registry(), following(blocks(5)).registry());
    assert!(!next.is_current());
    assert_eq!(next.summary(), Some(summary.clone()));
    let rest: Vec<PowBlock> =
        blocks(7)[5..].iter().cloned().chain(fillers(8..=JOURNAL + 4)).chain([news]).collect();
    tell(&mut next, rest.clone());
    assert_eq!(next.registry(), follower.registry());
    assert_eq!((next.tip(), next.summary()), (follower.tip(), Some(summary.clone())));
    for follower in [&mut follower, &mut next] {
        let later = [6, 7, 13].map(|at| {
            let mined_at = block(at, 0, Vec::new()).mined_at;
            PowBlock { mined_at, ..block(JOURNAL + at, 2, Vec::new()) }
        });
        tell(follower, later.to_vec());
        assert_eq!(follower.height_of(Round(2)), Some((JOURNAL + 4) / 3 * 3));
        assert_eq!(owners(follower, 2), Some(vec![1, 2]));
        take_back(follower, 4);
        assert_eq!(follower.registry(), following(blocks(7)).registry());
    }
}

#[test]
fn summary_that_is_damaged_or_of_other_rules_is_ignored() {
    let summary = follower_after(4).summary().expect("the journal ran over");
    let untouched =
        |follower: &LedgerFollower| follower.tip().is_none() && follower.revision() == 0;
    let mut follower = LedgerFollower::new(network());
    let long = [&summary[..], &[0]].concat();
    for bytes in [&[][..], &[0xff; 100], &summary[..summary.len() - 1], &summary[1..], &long] {
        follower.resume(bytes);
        assert!(untouched(&follower), "{} bytes", bytes.len());
    }
    // Two masternodes with the same IP.
    let mut twice: Summary = codec::decode(&summary, SUMMARY_BYTES_MAX).expect("a summary");
    twice.registered[1].ip = twice.registered[0].ip;
    follower.resume(&codec::encode(&twice));
    assert!(untouched(&follower));
    // The summary was made with another first height.
    let mut other = LedgerFollower::new(network());
    other.registry = Registry::new(Scope { first_height: 2, ..other.registry.scope().clone() });
    other.resume(&summary);
    assert!(untouched(&other));
    // A follower that has read blocks already ignores it.
    let mut reading = following(blocks(2));
    let before = (reading.tip(), reading.revision());
    reading.resume(&summary);
    assert_eq!((reading.tip(), reading.revision()), before);
    follower.resume(&summary);
    assert_eq!(follower.tip().map(|tip| tip.height), Some(4));
}

#[test]
fn ledger_is_read_again_when_the_summary_is_of_another_one() {
    let summary = follower_after(4).summary().expect("the journal ran over");
    let mut follower = LedgerFollower::new(network());
    follower.resume(&summary);
    let id = follower.tip().expect("that of the summary").id;
    follower.receive(&LedgerNews::Gone { id });
    assert_eq!((follower.tip(), follower.summary()), (None, None));
    assert_eq!(follower.registry(), LedgerFollower::new(network()).registry());
    let branch = |height| block(height, 1, vec![pay(owner(3), 10_000)]);
    tell(&mut follower, (1..=7).map(branch).collect());
    assert_eq!(follower.registry().balances().count(), 1);
    assert_eq!(owners(&follower, 2), Some(Vec::new()));
    assert_eq!(owners(&follower, 1), Some(Vec::new()), "it began with the ledger");
    // The reader also demands a new start when it finds rows out of order.
    follower.receive(&LedgerNews::Anew);
    assert_eq!((follower.tip(), follower.is_current()), (None, false));
    assert_eq!(follower.registry(), LedgerFollower::new(network()).registry());
}

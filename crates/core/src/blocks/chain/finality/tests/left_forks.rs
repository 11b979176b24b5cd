//! Blocks that the best chain has left long ago are kept: voters may be locked on one of them, and
//! still seal it.

use super::*;

/// Two nodes. The first one had a chain of its own in rounds 4 and 5, and then went over to the
/// heavier chain of the second, up to round 9. Also returns the last blocks of rounds 4 and 5 of
/// the chain that it has left.
fn left() -> (SingleNode, SingleNode, Block, Block) {
    let (mut one, mut other) = two_nodes();
    let own = one.round(4, &[1, 2], &[]);
    let above = one.round(5, &[0, 1, 2], &[]).remove(2);
    for round in 4..=9 {
        for block in other.round(round, &[0, 1, 2], &[]) {
            assert_eq!(one.take(&block), HeaderVerdict::Added);
        }
    }
    assert_eq!(one.chain.tip(), other.chain.tip(), "the other's is heavier");
    (one, other, own[1].clone(), above)
}

#[test]
fn state_of_a_block_that_left_the_best_chain_can_still_be_computed() {
    let (mut one, other, agreed, _) = left();
    let point = agreed.header.point();
    assert!(one.chain.entry(&point.hash).is_none(), "it is older than what is held in memory");
    for _ in 0..2 {
        assert_eq!(one.chain.round_of_full(&point, &one.disk), Some(Round(4)));
        let state = one.chain.state_at(&point, &one.disk).expect("all is on the disk");
        assert_eq!(state.round, Round(4));
        let best = one.chain.tip().point;
        let (ours, theirs) =
            (one.chain.state_at(&best, &one.disk), other.chain.state_at(&best, &other.disk));
        assert_eq!(ours, theirs, "the state of one block does not spoil that of another");
        one.restart();
    }
    assert_eq!(other.chain.round_of_full(&point, &other.disk), None, "it has never had it");
    assert_eq!(other.chain.state_at(&point, &other.disk), None);
}

#[test]
fn node_returns_to_a_fork_that_it_had_left_when_the_fork_is_sealed() {
    let seal = {
        let (mut third, _) = two_nodes();
        let blocks = third.round(4, &[1, 2], &[]);
        third.seal_of(&blocks[1].header.point())
    };
    for restarts in [false, true] {
        let (mut one, other, agreed, above) = left();
        assert_eq!(seal.certificate.checkpoint.block, agreed.header.hash());
        if restarts {
            one.restart();
        }
        let heavy = other.chain.tip().point;
        assert_eq!(one.certify(&seal), AddSealResult::Added);
        assert_eq!(one.chain.sealed().checkpoint, seal.certificate.checkpoint);
        assert_eq!(one.chain.tip().point, above.header.point(), "with what stands on it");
        assert_eq!(one.chain.round_of_full(&heavy, &one.disk), None, "what is beside it is gone");
        one.restart();
    }
}

#[test]
fn node_goes_to_a_sealed_block_that_memory_had_dropped_as_the_lightest_tip() {
    let (mut one, mut other) = two_nodes();
    let own = one.round(4, &[1, 2], &[]);
    let agreed = own[1].header.point();
    let seal = one.seal_of(&agreed);
    for block in other.round(4, &[0, 1, 2], &[]) {
        assert_eq!(one.take(&block), HeaderVerdict::Added);
    }
    // A juror shows header after header of its slot, and no body.
    for after_ms in 1..=70 {
        one.header(&other.forge((Round(5), Slot(0)), Vec::new(), after_ms));
    }
    assert!(one.chain.entry(&agreed.hash).is_none(), "there are better ones than may be held");
    assert_eq!(one.chain.round_of_full(&agreed, &one.disk), Some(Round(4)));
    assert_eq!(one.certify(&seal), AddSealResult::Added);
    assert_eq!(one.chain.tip().point, agreed);
    assert_eq!(one.chain.sealed().checkpoint, seal.certificate.checkpoint);
}

/// A node, a seal that it does not have yet, and a good block that may follow the seal. The seal
/// conflicts with the node's tip, because that goes on from the sealed block in its own round.
fn before_a_late_seal() -> (SingleNode, Seal, Block) {
    let (mut one, mut other) = two_nodes();
    for block in one.round(4, &[0, 1], &[]) {
        assert_eq!(other.take(&block), HeaderVerdict::Added);
    }
    let seal = one.seal_of(&one.chain.tip().point);
    let good = one.round(5, &[0], &[]).remove(0);
    other.round(4, &[2], &[]);
    (other, seal, good)
}

/// As `before_a_late_seal`, but the node's best chain ends in more forks than memory holds.
fn with_many_forks(is_good_block_stored: bool) -> (SingleNode, Seal, Block) {
    let (mut other, seal, good) = before_a_late_seal();
    other.round(5, &[0, 1], &[]);
    if is_good_block_stored {
        assert_eq!(other.take(&good), HeaderVerdict::Added);
    }
    let fork = |after_ms| other.forge((Round(5), Slot(2)), Vec::new(), after_ms);
    for block in (1..=70).map(fork).collect::<Vec<_>>() {
        assert_eq!(other.take(&block), HeaderVerdict::Added);
    }
    (other, seal, good)
}

#[test]
fn trimmed_block_is_followed_when_a_seal_removes_the_heavier_forks() {
    let (mut node, seal, good) = with_many_forks(true);
    assert!(node.chain.entry(&good.header.hash()).is_none(), "it is the lightest tip");
    assert_eq!(node.certify(&seal), AddSealResult::Added);
    assert_eq!(node.chain.tip().point, good.header.point());
}

#[test]
fn block_above_a_certified_seal_is_followed_after_a_restart_with_many_heavier_forks() {
    let (mut node, seal, good) = with_many_forks(false);
    assert_eq!(node.certify_within(0, &seal), AddSealResult::Added);
    node.event(0, |it, db| {
        let verdict = it.chain.add_header(it.now, Rc::new(good.header.clone()), false, db);
        assert_eq!(verdict, HeaderVerdict::Added);
        it.chain.add_body(&good.header.hash(), &good.messages, db).expect("they belong together");
    });
    node.restart();
    node.event(1_000, |_, _| {});
    assert_eq!(node.chain.sealed().checkpoint, seal.certificate.checkpoint);
    assert_eq!(node.chain.tip().point, good.header.point());
}

/// A start reads only the forks of the last two rounds into memory.
#[test]
fn old_fork_is_followed_after_a_restart_when_a_seal_cuts_the_best_chain_short() {
    let (mut other, seal, good) = before_a_late_seal();
    for round in 5..=9 {
        other.round(round, &[0, 1, 2], &[]);
    }
    assert_eq!(other.take(&good), HeaderVerdict::Added);
    other.restart();
    assert!(other.chain.entry(&good.header.hash()).is_none(), "it is only in the database");

    assert_eq!(other.certify(&seal), AddSealResult::Added);
    assert_eq!(other.chain.tip().point, good.header.point());
}

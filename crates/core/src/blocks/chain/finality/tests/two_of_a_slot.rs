//! Between two seals a juror gets two blocks of a slot taken in, whatever becomes of them. If one
//! that has left the memory made room for the next, one slot would be enough to fill the disk.

use super::*;

/// Offers the header of a block that nobody vouches for.
fn offer(node: &mut SingleNode, block: &Block) -> HeaderVerdict {
    let header = Rc::new(block.header.clone());
    node.event(0, |it, db| it.chain.add_header(it.now, header, false, db))
}

/// Three different blocks for the last slot of round 4.
fn rivals(node: &SingleNode) -> Vec<Block> {
    (1..=3).map(|after_ms| node.forge((Round(4), Slot(2)), Vec::new(), after_ms)).collect()
}

#[test]
fn blocks_that_heavier_forks_have_pushed_out_of_memory_count() {
    let (mut one, mut other) = two_nodes();
    let light = rivals(&one);
    for block in light[..2].iter().chain(&other.round(4, &[0, 1], &[])) {
        assert_eq!(one.take(block), HeaderVerdict::Added);
    }
    for after_ms in 1..=70 {
        one.header(&other.forge((Round(5), Slot(0)), Vec::new(), after_ms));
    }
    assert!(light.iter().all(|block| one.chain.entry(&block.header.hash()).is_none()));
    assert_eq!(offer(&mut one, &light[2]), HeaderVerdict::Surplus);
}

#[test]
fn blocks_that_are_too_old_for_memory_count_also_after_a_restart() {
    let (mut node, _) = two_nodes();
    let old = rivals(&node);
    (4..=8).for_each(|round| drop(node.round(round, &[0, 1], &[])));
    for block in &old[..2] {
        // The end of a chain stays in memory, so each needs a child.
        let (mut forger, _) = two_nodes();
        forger.take(block);
        for block in [block, &forger.round(5, &[2], &[])[0]] {
            assert_eq!(node.take(block), HeaderVerdict::Added);
        }
    }
    node.round(9, &[0], &[]);
    for _ in 0..2 {
        assert!(old.iter().all(|block| node.chain.entry(&block.header.hash()).is_none()));
        assert_eq!(offer(&mut node, &old[2]), HeaderVerdict::Surplus);
        node.restart();
    }
}

/// Each is written to the disk before its messages can be checked, and deleted afterwards. Without
/// a limit that would wear out a card.
#[test]
fn invalid_blocks_count() {
    let (mut node, _) = two_nodes();
    let too_early = node.heartbeat(&fixture::key(1), Round(9));
    let spoil = |block| node.builder.with_messages(block, vec![too_early.clone()]);
    let invalid: Vec<Block> = rivals(&node).into_iter().map(spoil).collect();
    for block in &invalid[..2] {
        assert_eq!(node.take(block), HeaderVerdict::Added);
        assert!(!holds(&node.disk, block));
    }
    assert_eq!(offer(&mut node, &invalid[2]), HeaderVerdict::Surplus);
}

#[test]
fn body_that_is_too_long_is_not_stored_on_a_fork() {
    let (mut node, _) = two_nodes();
    let messages = vec![node.heartbeat(&fixture::key(1), Round(4)); 5_000];
    let long = node.builder.with_messages(rivals(&node).remove(0), messages);
    node.round(4, &[0, 1], &[]);
    assert_eq!(node.header(&long), HeaderVerdict::Added);
    assert_eq!(node.body(&long), Err(Refusal::TooMany));
    assert!(!holds(&node.disk, &long));
}

#[test]
fn headers_of_sealed_rounds_are_forgotten() {
    let (mut node, _) = two_nodes();
    let blocks = rivals(&node);
    blocks[..2].iter().for_each(|block| assert_eq!(node.take(block), HeaderVerdict::Added));
    assert!(node.chain.is_surplus(&blocks[2].header));
    node.round(5, &[0], &ALL);
    node.seal();
    assert!(!node.chain.is_surplus(&blocks[2].header));
}

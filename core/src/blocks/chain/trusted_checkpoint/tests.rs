//! Old keys certify a false past below a listed checkpoint, and the blocks on the way there show that it is false.

use std::rc::Rc;

use crate::blocks::chain::{Breach, Discarded, HeaderVerdict};
use crate::contract::tables::{Table, header};
use crate::finality::certificates::SealVerdict;
use crate::fixture;
use crate::fixture::single_node::SingleNode;
use crate::rules::refusal::Refusal;
use crate::types::block::Block;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Round};
use crate::types::hash::{BlockHash, hash};
use crate::types::network::{Listed, Network};
use crate::types::seal::Seal;

const ALL: [u8; 5] = [1, 2, 3, 4, 5];
/// Which of the six seals is listed. There are three blocks for each.
const LISTED: usize = 5;

fn network() -> Rc<Network> {
    fixture::network(
        5,
        &[("slots = 19", "slots = 3"), ("activity_rounds = 3", "activity_rounds = 2")],
    )
}

/// The network's past: six sealed rounds.
struct Past {
    single_node: SingleNode,
    blocks: Vec<Block>,
    seals: Vec<Seal>,
}

impl Past {
    fn new() -> Past {
        let mut past =
            Past { single_node: SingleNode::new(network()), blocks: Vec::new(), seals: Vec::new() };
        for round in 1..=6 {
            past.blocks.extend(past.single_node.round(round, &[0, 1, 2], &ALL));
            past.seals.push(past.single_node.seal());
        }
        past
    }

    fn checkpoint(&self, index: u64) -> Checkpoint {
        self.seals[usize::try_from(index).expect("few") - 1].certificate.checkpoint
    }

    /// The blocks up to the listed one.
    fn path(&self) -> &[Block] {
        &self.blocks[..3 * LISTED]
    }

    /// The same network, whose file lists the fifth seal.
    fn listing(&self) -> Rc<Network> {
        let mut network = Network::clone(&network());
        network.checkpoints = vec![Listed::new(self.checkpoint(5))];
        Rc::new(network)
    }

    fn newcomer(&self) -> SingleNode {
        SingleNode::new(self.listing())
    }

    /// The next seal after those that a node holds, changed, and certified with the keys of the founders. They are the
    /// voters on the first seals, so the certificate is good.
    fn forged(&self, to: &SingleNode, change: impl Fn(&mut Checkpoint)) -> Seal {
        let mut checkpoint = self.checkpoint(to.certificates.certified().index + 1);
        change(&mut checkpoint);
        let (before, electorate) = (to.certificates.certified(), to.certificates.electorate());
        let state = &self.single_node.chain.sealed().state;
        to.builder.seal(before, electorate, checkpoint, (&state.registry, &state.voters))
    }

    /// Gives the newcomer the true seals, and checks that it comes to the listed checkpoint and goes on from there.
    fn arrives(&self, new: &mut SingleNode) {
        for seal in &self.seals[..LISTED] {
            if seal.certificate.checkpoint.index > new.certificates.certified().index {
                assert_eq!(new.certify(seal), SealVerdict::Added);
            }
        }
        assert_eq!(new.chain.breach(), None);
        assert_eq!(new.chain.take_discarded(), None);
        assert_eq!(new.chain.sealed().checkpoint, self.checkpoint(5));
        assert_eq!(new.chain.tip().point, self.checkpoint(5).point());
        assert!(!new.chain.awaits_seal());
        // From here on it is a node like any other.
        for block in &self.blocks[3 * LISTED..] {
            assert_eq!(new.take(block), HeaderVerdict::Added);
        }
        assert_eq!(new.certify(&self.seals[LISTED]), SealVerdict::Added);
        assert_eq!(new.chain.sealed().checkpoint, self.checkpoint(6));
    }
}

fn shown(index: u64) -> Option<Discarded> {
    Some(Discarded { index, is_shown: true })
}

/// Forgets the seals that the chain has discarded, as the node does.
fn drop_discarded(new: &mut SingleNode) -> Option<Discarded> {
    let discarded = new.chain.take_discarded()?;
    let mut peers = new.builder.peers();
    let source =
        new.with_context(|new, ctx| new.certificates.discard(ctx, &mut peers, discarded.index));
    assert_eq!(source, None, "no peer sent it");
    Some(discarded)
}

fn seals_on_disk(new: &SingleNode) -> usize {
    new.disk.entries.keys().filter(|(of, _)| *of == Table::Seals).count()
}

#[test]
fn forged_certificate_is_denied_when_a_block_names_the_true_seal() {
    let past = Past::new();
    let another_block = |it: &mut Checkpoint| it.block = BlockHash(hash("another", &[]));
    // A true block, but not the one that was sealed.
    let another_end = |it: &mut Checkpoint| {
        let block = &past.blocks[1];
        (it.height, it.block) = (block.header.header.height, block.header.hash());
    };
    let another_state = |it: &mut Checkpoint| it.state = hash("another", &[]);
    let far_above = |it: &mut Checkpoint| it.height = Height(14);
    let forgeries: [&dyn Fn(&mut Checkpoint); 4] =
        [&another_block, &another_end, &another_state, &far_above];
    for (number, forge) in forgeries.into_iter().enumerate() {
        for blocks_first in [false, true] {
            let mut new = past.newcomer();
            if blocks_first {
                new.prove(past.path());
                assert_eq!(new.chain.tip().point.height, Height(3), "the next names a seal");
                assert!(!new.chain.has_work(), "and waits for it");
            }
            let seal = past.forged(&new, forge);
            assert_eq!(new.certify(&seal), SealVerdict::Added, "{number}");
            if !blocks_first {
                assert_eq!(new.chain.take_discarded(), None, "nothing speaks against it yet");
                new.prove(past.path());
            }
            assert_eq!(new.chain.sealed().seal.index, 0, "{number}");
            assert_eq!((new.chain.breach(), new.chain.certified_index()), (None, 0), "{number}");
            assert_eq!(drop_discarded(&mut new), shown(1), "{number}");
            assert_eq!(
                (seals_on_disk(&new), new.certificates.certified().index),
                (0, 0),
                "{number}"
            );
            past.arrives(&mut new);
        }
    }
}

#[test]
fn several_forged_certificates_are_denied_together() {
    let past = Past::new();
    let mut new = past.newcomer();
    for number in 0_u64..3 {
        let false_block = |it: &mut Checkpoint| {
            it.block = BlockHash(hash("another", &[&number.to_be_bytes()]));
            it.height = Height(number + 1);
        };
        let seal = past.forged(&new, false_block);
        assert_eq!(new.certify(&seal), SealVerdict::Added);
    }
    new.prove(past.path());
    assert_eq!(drop_discarded(&mut new), shown(1));
    assert_eq!((seals_on_disk(&new), new.chain.breach()), (0, None));
    past.arrives(&mut new);
}

/// The second seal came after the third round, so that no block names it.
fn with_an_unnamed_seal() -> Past {
    let mut past =
        Past { single_node: SingleNode::new(network()), blocks: Vec::new(), seals: Vec::new() };
    let mut ends = Vec::new();
    for round in 1..=6 {
        past.blocks.extend(past.single_node.round(round, &[0, 1, 2], &ALL));
        ends.push(past.single_node.chain.tip().point);
        if round == 2 {
            continue;
        }
        for end in std::mem::take(&mut ends) {
            let seal = past.single_node.seal_of(&end);
            assert_eq!(past.single_node.certify(&seal), SealVerdict::Added);
            past.seals.push(seal);
        }
    }
    past
}

#[test]
fn unconfirmed_certificates_are_denied_when_a_peer_shows_others_and_none_follows() {
    let past = with_an_unnamed_seal();
    let mut new = past.newcomer();
    new.prove(past.path());
    new.chain.distrust_certificates();
    assert_eq!(new.chain.take_discarded(), None, "nothing is held that could be wrong");
    assert_eq!(new.certify(&past.seals[0]), SealVerdict::Added);
    let another_block = |it: &mut Checkpoint| it.block = BlockHash(hash("another", &[]));
    let seal = past.forged(&new, another_block);
    assert_eq!(new.certify(&seal), SealVerdict::Added);
    // The next block names seal 3, which we lack. Nothing shows yet whether the seal 2 that we hold is the one before it.
    assert_eq!((new.chain.sealed().seal.index, new.chain.certified_index()), (1, 2));
    assert_eq!(new.chain.tip().point.height, Height(9));
    assert!(!new.chain.has_work());
    assert_eq!(new.chain.take_discarded(), None);
    new.chain.distrust_certificates();
    assert_eq!(drop_discarded(&mut new), Some(Discarded { index: 2, is_shown: false }));
    past.arrives(&mut new);
}

/// No block names the second seal, so old keys may certify another block for its index, with the true state there. The
/// way goes on in the round of that block, which a true seal would have closed.
#[test]
fn forged_certificate_for_a_block_within_a_round_is_discarded() {
    let past = with_an_unnamed_seal();
    let mut new = past.newcomer();
    new.prove(past.path());
    assert_eq!(new.certify(&past.seals[0]), SealVerdict::Added);
    let middle = past.blocks[4].header.point();
    let state = new.chain.state_at(&middle, &new.disk).expect("it is on the chain");
    let seal = past.forged(&new, |it| *it = state.checkpoint(2, middle.height, middle.hash));
    assert_eq!(new.certify(&seal), SealVerdict::Added);
    assert_eq!(new.certify(&past.seals[2]), SealVerdict::Added);
    assert_eq!(drop_discarded(&mut new), shown(2));
    past.arrives(&mut new);
}

#[test]
fn listed_checkpoint_with_another_state_than_its_blocks_give_is_a_breach() {
    let past = Past::new();
    let mut listing = Network::clone(&past.listing());
    listing.checkpoints[0].checkpoint.state = hash("another", &[]);
    let mut new = SingleNode::new(Rc::new(listing));
    new.prove(past.path());
    for seal in &past.seals[..LISTED - 1] {
        assert_eq!(new.certify(seal), SealVerdict::Added);
    }
    assert_eq!((new.chain.sealed().seal.index, new.chain.breach()), (4, None));
    new.take_listed();
    assert!(matches!(new.chain.breach(), Some(Breach::State { index: 5, .. })));
    assert_eq!(new.chain.sealed().seal.index, 4);
}

#[test]
fn only_ancestors_of_the_listed_block_are_followed_below_it() {
    let past = Past::new();
    let mut new = past.newcomer();
    let mut other = SingleNode::new(network());
    let conflicting = other.round(1, &[0, 2], &[1]);
    assert_eq!(new.take(&conflicting[0]), HeaderVerdict::Orphan);
    assert_eq!(new.take(&past.blocks[0]), HeaderVerdict::Orphan, "whatever it is");
    new.prove(past.path());
    assert_eq!(new.take(&conflicting[0]), HeaderVerdict::Refused(Refusal::ConflictsWithSeal));
    assert_eq!(new.chain.tip_count(), 1);
    past.arrives(&mut new);
}

#[test]
fn certificate_held_before_counts_if_confirmed_and_is_dropped_on_conflict() {
    let past = Past::new();
    for on_the_path in [true, false] {
        let mut before = SingleNode::new(network());
        for (number, seal) in past.seals[..3].iter().enumerate() {
            for block in &past.blocks[3 * number..][..3] {
                assert_eq!(before.take(block), HeaderVerdict::Added);
            }
            assert_eq!(before.certify(seal), SealVerdict::Added);
        }
        let above = match on_the_path {
            true => past.blocks[9..11].to_vec(),
            false => before.round(4, &[0, 2], &[1]),
        };
        for block in &above {
            before.take(block);
        }
        assert_eq!(before.chain.tip().point.height, Height(11));
        let mut new = SingleNode::on(past.listing(), before.disk.clone()).expect("whole");
        new.event(100, |_, _| {});
        assert_eq!(new.chain.tip().point.height, Height(9), "nobody knows yet");
        assert!(new.chain.awaits_seal() && !new.chain.is_rolling_back());
        for block in &above {
            assert!(header(&new.disk, &block.header.point()).is_some(), "but nothing is lost");
        }
        // With a network file that lists nothing, the same disk still leads to the old chain.
        let again = SingleNode::on(network(), new.disk.clone()).expect("whole");
        assert!(again.chain.has_work() || again.chain.tip().point.height == Height(11));
        if on_the_path {
            // Blocks that are on the disk need no new bodies.
            let headers = past.path()[9..].iter().map(|block| block.header.clone()).collect();
            new.event(100, |it, draft| it.chain.add_proven(it.now.mono, headers, draft));
            assert_eq!(new.chain.tip().point.height, Height(11));
        }
        new.prove(&past.path()[9..]);
        past.arrives(&mut new);
        let held = header(&new.disk, &above[0].header.point()).is_some();
        assert_eq!(held, on_the_path);
    }
}

#[test]
fn stored_chain_that_is_higher_than_the_listed_block_is_not_followed_past_it() {
    let past = Past::new();
    let mut before = SingleNode::new(network());
    (1..=9).for_each(|round| drop(before.round(round, &[0, 2], &[1])));
    assert!(before.chain.tip().point.height > past.checkpoint(5).height);
    let mut new = SingleNode::on(past.listing(), before.disk).expect("whole");
    new.event(100, |_, _| {});
    assert_eq!(new.chain.tip().point.height, Height(0), "nobody knows yet");
    new.restart();
    new.event(100, |_, _| {});
    assert_eq!(new.chain.tip().point.height, Height(0), "nor after a restart");
    new.prove(past.path());
    past.arrives(&mut new);
}

#[test]
fn catching_up_to_a_listed_checkpoint_continues_after_a_restart() {
    let past = Past::new();
    for bodies in 0..=3 * LISTED {
        let mut new = past.newcomer();
        for seal in &past.seals[..2] {
            assert_eq!(new.certify(seal), SealVerdict::Added);
        }
        let headers = past.path().iter().map(|block| block.header.clone()).collect();
        new.event(100, |it, draft| it.chain.add_proven(it.now.mono, headers, draft));
        for block in &past.path()[..bodies] {
            new.body(block).expect("they belong together");
        }
        let sealed = new.chain.sealed().checkpoint;
        let mut new = SingleNode::on(past.listing(), new.disk.clone()).expect("whole");
        new.event(100, |_, _| {});
        assert_eq!(new.chain.sealed().checkpoint, sealed);
        new.prove(&past.path()[3 * usize::try_from(sealed.index).expect("few")..]);
        past.arrives(&mut new);
    }
}

/// With an empty round after the listed block, the node must start, and not call its database damaged.
#[test]
fn node_starts_with_a_listed_checkpoint_whatever_rounds_have_blocks_above_it() {
    // Each bit says whether one of the four rounds after the listed block has blocks.
    for rounds in 0..16 {
        let mut before = SingleNode::new(network());
        before.round(1, &[0, 1], &[1, 2, 3, 4]);
        before.seal();
        before.round(2, &[0, 1], &[1, 2, 3, 4]);
        for round in (0..4).filter(|bit| rounds >> bit & 1 == 1) {
            before.round(3 + round, &[0, 1], &[1, 2]);
        }
        let listed = before.chain.listing(Round(2), Round(1), &[], &before.disk).expect("heard");
        let checkpoint = listed.checkpoint;
        let mut listing = Network::clone(&network());
        listing.checkpoints = vec![listed];

        let new = SingleNode::on(Rc::new(listing), before.disk);
        let mut new = new.unwrap_or_else(|what| panic!("rounds {rounds:04b}: {what}"));
        new.take_listed();
        assert_eq!(new.chain.sealed().checkpoint, checkpoint, "rounds {rounds:04b}");
        assert_eq!(new.chain.tip().point, checkpoint.point(), "rounds {rounds:04b}");
        new.round(7, &[0], &[1, 2, 3, 4]);
        new.seal();
        new.restart();
    }
}

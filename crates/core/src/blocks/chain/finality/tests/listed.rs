//! Old keys certify a false past below a listed checkpoint.

use std::rc::Rc;

use crate::blocks::chain::{Breach, Discarded, HeaderVerdict};
use crate::contract::tables::Table;
use crate::finality::certificates::AddSealResult;
use crate::fixture;
use crate::fixture::single_node::SingleNode;
use crate::types::block::Block;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Round, SealIndex};
use crate::types::hash::{BlockHash, hash};
use crate::types::network::{Listed, Network};
use crate::types::seal::Seal;

const ALL: [u8; 5] = [1, 2, 3, 4, 5];
/// Which of the six seals is listed. There are three blocks for each.
const LISTED: usize = 5;

fn network() -> Rc<Network> {
    fixture::busy_network(
        5,
        &[
            ("slots = 19", &fixture::slots_for_unsealed(18)),
            fixture::NO_MEMBER_TESTS,
            ("activity_rounds = 3", "activity_rounds = 2"),
        ],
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

    fn checkpoint(&self, index: SealIndex) -> Checkpoint {
        self.seals[usize::try_from(index.0).expect("few") - 1].certificate.checkpoint
    }

    /// The blocks up to the listed one.
    fn path(&self) -> &[Block] {
        &self.blocks[..3 * LISTED]
    }

    /// The same network, whose file lists the fifth seal.
    fn listing(&self) -> Rc<Network> {
        let mut network = Network::clone(&network());
        network.checkpoints = vec![Listed::new(self.checkpoint(SealIndex(5)))];
        Rc::new(network)
    }

    fn newcomer(&self) -> SingleNode {
        SingleNode::new(self.listing())
    }

    /// The next seal after those that a node holds, changed, and certified with the keys of the
    /// founders. They are the voters on the first seals, so the certificate is good.
    fn forged(&self, to: &SingleNode, change: impl Fn(&mut Checkpoint)) -> Seal {
        let mut checkpoint = self.checkpoint(to.certificates.last().index + 1);
        change(&mut checkpoint);
        let (before, electorate) = (to.certificates.last(), to.certificates.electorate());
        let state = &self.single_node.chain.sealed().state;
        to.builder.seal(before, electorate, checkpoint, &state.registry, &state.voters)
    }

    /// Gives the newcomer the true seals, and checks that it comes to the listed checkpoint and
    /// goes on from there.
    fn arrives(&self, new: &mut SingleNode) {
        for seal in &self.seals[..LISTED] {
            if seal.certificate.checkpoint.index > new.certificates.last().index {
                assert_eq!(new.certify(seal), AddSealResult::Added);
            }
        }
        new.prove(
            &self.path()[3 * usize::try_from(new.chain.sealed().seal.index.0).expect("few")..],
        );
        assert_eq!(new.chain.breach(), None);
        assert_eq!(new.chain.take_discarded(), None);
        assert_eq!(new.chain.sealed().checkpoint, self.checkpoint(SealIndex(5)));
        assert_eq!(new.chain.tip().point, self.checkpoint(SealIndex(5)).point());
        assert!(!new.chain.awaits_seal());
        // From here on it is a node like any other.
        for block in &self.blocks[3 * LISTED..] {
            assert_eq!(new.take(block), HeaderVerdict::Added);
        }
        assert_eq!(new.certify(&self.seals[LISTED]), AddSealResult::Added);
        assert_eq!(new.chain.sealed().checkpoint, self.checkpoint(SealIndex(6)));
    }
}

/// Forgets the seals that the chain has discarded, as the node does.
fn drop_discarded(new: &mut SingleNode) -> Option<Discarded> {
    let discarded = new.chain.take_discarded()?;
    let mut peers = new.builder.peers();
    let source = new.with_context(|new, ctx| {
        new.certificates.discard_seals_from(ctx, &mut peers, discarded.index)
    });
    assert_eq!(source, None, "no peer sent it");
    Some(discarded)
}

fn seals_on_disk(new: &SingleNode) -> usize {
    new.disk.entries.keys().filter(|(of, _)| *of == Table::Seals).count()
}

#[test]
fn certificates_below_a_listed_checkpoint_are_discarded_when_a_peer_shows_others() {
    let past = Past::new();
    let mut new = past.newcomer();
    new.chain.distrust_certificates();
    assert_eq!(new.chain.take_discarded(), None, "nothing is held that could be wrong");
    for number in 0_u64..3 {
        let false_block = |it: &mut Checkpoint| {
            it.block = BlockHash(hash("another", &[&number.to_be_bytes()]));
            it.height = Height(number + 1);
        };
        let seal = past.forged(&new, false_block);
        assert_eq!(new.certify(&seal), AddSealResult::Added);
    }
    new.chain.distrust_certificates();
    assert_eq!(drop_discarded(&mut new), Some(Discarded { index: SealIndex(1), is_shown: false }));
    assert_eq!((seals_on_disk(&new), new.chain.breach()), (0, None));
    past.arrives(&mut new);
}

#[test]
fn certificates_that_have_led_to_the_listed_checkpoint_stay() {
    let past = Past::new();
    let mut new = past.newcomer();
    past.seals[..LISTED].iter().for_each(|seal| drop(new.certify(seal)));
    new.chain.distrust_certificates();
    past.arrives(&mut new);
}

#[test]
fn listed_checkpoint_with_another_state_than_its_blocks_give_is_a_breach() {
    let past = Past::new();
    let mut listing = Network::clone(&past.listing());
    listing.checkpoints[0].checkpoint.state = hash("another", &[]);
    let mut new = SingleNode::new(Rc::new(listing));
    for seal in &past.seals[..LISTED - 1] {
        assert_eq!(new.certify(seal), AddSealResult::Added);
    }
    new.prove(&past.path()[..3 * (LISTED - 1)]);
    assert_eq!((new.chain.sealed().seal.index, new.chain.breach()), (SealIndex(4), None));
    new.take_listed();
    new.prove(&past.path()[3 * (LISTED - 1)..]);
    assert!(matches!(new.chain.breach(), Some(Breach::State { index: SealIndex(5), .. })));
    assert_eq!(new.chain.sealed().seal.index, SealIndex(4));
}

#[test]
fn stored_chain_that_is_higher_than_the_listed_block_is_not_followed_past_it() {
    let past = Past::new();
    let mut before = SingleNode::new(network());
    (1..=9).for_each(|round| drop(before.round(round, &[0, 2], &[1])));
    assert!(before.chain.tip().point.height > past.checkpoint(SealIndex(5)).height);
    let mut new = SingleNode::on(past.listing(), before.disk).expect("whole");
    new.event(100, |_, _| {});
    assert!(new.chain.awaits_seal());
    past.arrives(&mut new);
}

/// With an empty round after the listed block, the node must start, and not call its database
/// damaged.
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

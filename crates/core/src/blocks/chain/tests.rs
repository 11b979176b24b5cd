//! A node ends on the same best chain in whatever order headers and bodies arrive, and however
//! often it restarts.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::{Chain, ChainChange, ChainTip, HeaderVerdict, INCOMPLETE_MAX};
use crate::contract::event_context::SignatureBudget;
use crate::contract::tables::{Overlay, Table, main_record, parse_point_key, point_key};
use crate::finality::newest::NewestSeals;
use crate::fixture::single_node::SingleNode;
use crate::fixture::{self, ChainBuilder, Disk, NO_MEMBER_TESTS};
use crate::rules::refusal::Refusal;
use crate::rules::sealed::Anchor;
use crate::rules::state::ChainState;
use crate::types::block::Block;
use crate::types::clock::{Height, Monotonic, Now, Round, Slot};
use crate::types::network::{BEAT_ROUNDS, Network, PACE_MS, Setting};
use crate::types::rng::Rng;

const FOUNDERS: u8 = 4;
const SLOTS: u32 = 3;

struct Fixture {
    builder: ChainBuilder,
    now: Now,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::on(fixture::coin_network(FOUNDERS, &[("slots = 19", &format!("slots = {SLOTS}"))]))
    }

    /// On a network whose chains can have this many unsealed blocks.
    fn for_unsealed(blocks: u64) -> Fixture {
        let slots = fixture::slots_for_unsealed(blocks);
        Fixture::on(fixture::network(FOUNDERS, &[("slots = 19", &slots), NO_MEMBER_TESTS]))
    }

    fn on(network: Rc<Network>) -> Fixture {
        let wall = network.clock.start_of(Round(1_000), Slot(0));
        let now = Now { wall, mono: Monotonic(0), synchronised: true };
        Fixture { builder: ChainBuilder::new(network), now }
    }

    fn open(&self, disk: &Disk) -> Chain {
        self.builder.chain(disk)
    }

    /// The block of a slot on a parent, by its juror, with the heartbeats of some founders.
    fn block(
        &self,
        parent: &ChainTip,
        state: &ChainState,
        at: (Round, Slot),
        senders: u64,
    ) -> Block {
        let founders = (1..=FOUNDERS).filter(|number| senders >> (number - 1) & 1 == 1);
        let messages =
            founders.map(|it| self.builder.heartbeat(&fixture::key(it), at.0, 1)).collect();
        self.builder.block(parent, state, at, messages, 1 + senders)
    }

    /// One event: takes these blocks in, and calls `advance` once.
    fn feed(&self, chain: &mut Chain, disk: &mut Disk, blocks: &[Block]) -> ChainChange {
        let before = disk.clone();
        let mut overlay = Overlay::new(&before);
        for block in blocks {
            let header = Rc::new(block.header.clone());
            let verdict = chain.add_header(self.now, header, false, &overlay);
            assert_eq!(verdict, HeaderVerdict::Added);
            chain.add_body(&block.header.hash(), &block.messages, &mut overlay).expect("root fits");
        }
        let change = chain.advance(&mut overlay, &mut SignatureBudget::default());
        disk.write(overlay.into_batch());
        change
    }

    /// A random tree of blocks, parents before children.
    fn tree(&self, rng: &mut Rng, count: usize) -> Vec<Block> {
        let genesis = *self.open(&Disk::default()).tip();
        let mut ends = vec![(genesis, self.builder.state())];
        let mut blocks: Vec<Block> = Vec::new();
        while blocks.len() < count {
            // One of the last four blocks becomes the parent, so that chains grow.
            let back = rng.index(ends.len().min(4));
            let (parent, mut state) = ends[ends.len() - 1 - back].clone();
            let (round, slot) = parent.at.unwrap_or((Round(0), Slot(0)));
            let step = u32::try_from(1 + rng.below(3)).expect("small");
            let index = slot.0 + step;
            let at = (Round(round.0 + u64::from(index / SLOTS)), Slot(index % SLOTS));
            let block = self.block(&parent, &state, at, rng.below(16));
            state.apply(&block.header.header, &block.messages);
            let end = fixture::end_of(&block);
            if blocks.iter().all(|other| other.header != block.header) {
                blocks.push(block);
                ends.push((end, state));
            }
        }
        blocks
    }
}

/// Gives a chain these blocks in random order, the header of each before its body, and restarts it
/// now and then. Returns where it ends.
fn head_of(test: &Fixture, blocks: &[Block], rng: &mut Rng) -> (ChainTip, Disk) {
    let mut disk = Disk::default();
    let mut chain = test.open(&disk);
    let mut waiting: Vec<&Block> = blocks.iter().collect();
    let mut bodies: Vec<&Block> = Vec::new();
    while !waiting.is_empty() || !bodies.is_empty() || chain.has_work() {
        let mut overlay = Overlay::new(&disk);
        if !waiting.is_empty() && (bodies.is_empty() || rng.one_in(2)) {
            let block = waiting.remove(rng.index(waiting.len()));
            let header = Rc::new(block.header.clone());
            match chain.add_header(test.now, header, true, &overlay) {
                HeaderVerdict::Added | HeaderVerdict::Known => bodies.push(block),
                HeaderVerdict::Orphan => waiting.push(block),
                other => panic!("{other:?}"),
            }
        } else if !bodies.is_empty() {
            let block = bodies.remove(rng.index(bodies.len()));
            let hash = block.header.hash();
            chain.add_body(&hash, &block.messages, &mut overlay).expect("they belong together");
        }
        let change = chain.advance(&mut overlay, &mut SignatureBudget::default());
        assert!(change.refused.is_empty(), "{:?}", change.refused);
        disk.write(overlay.into_batch());
        if rng.one_in(12) {
            let before = *chain.tip();
            chain = test.open(&disk);
            assert_eq!(*chain.tip(), before, "a restart changes nothing");
            // Headers without bodies were only in memory. They come again, as sync would fetch
            // them.
            waiting = blocks.iter().filter(|it| !chain.knows(&it.header.point(), &disk)).collect();
            bodies.clear();
        }
    }
    (*chain.tip(), disk)
}

#[test]
fn order_of_arrival_does_not_change_the_best_chain() {
    let test = Fixture::for_unsealed(40);
    for seed in hypernode_seeds::seeds(0..12) {
        let mut rng = Rng::from_text(&format!("tree {seed}"));
        let blocks = test.tree(&mut rng, 40);
        let (head, first) = head_of(&test, &blocks, &mut rng);
        assert!(head.point.height.0 >= 4, "seed {seed} grows a chain");
        for _ in 0..6 {
            let (other, disk) = head_of(&test, &blocks, &mut rng);
            assert_eq!(other, head, "seed {seed}");
            // What is stored of the best chain is the same, too, with all that is needed to undo
            // it.
            let mains = |disk: &Disk| {
                (1..=head.point.height.0)
                    .map(|it| main_record(disk, Height(it)))
                    .collect::<Vec<_>>()
            };
            assert_eq!(mains(&disk), mains(&first), "seed {seed}");
        }
    }
}

#[test]
fn block_with_invalid_body_does_not_change_the_chain() {
    let test = Fixture::new();
    let genesis = *test.open(&Disk::default()).tip();
    let good = test.block(&genesis, &test.builder.state(), (Round(1), Slot(0)), 0b0011);
    let end = ChainTip { point: good.header.point(), at: Some((Round(1), Slot(0))), ..genesis };
    // It repeats a heartbeat that the first block holds already.
    let bad = test.block(&end, &test.builder.state(), (Round(1), Slot(1)), 0b0001);
    let mut disk = Disk::default();
    let mut chain = test.open(&disk);
    let mut refused = Vec::new();
    for block in [&good, &bad] {
        let mut overlay = Overlay::new(&disk);
        let header = Rc::new(block.header.clone());
        assert_eq!(chain.add_header(test.now, header, false, &overlay), HeaderVerdict::Added);
        chain.add_body(&block.header.hash(), &block.messages, &mut overlay).expect("root fits");
        refused.extend(chain.advance(&mut overlay, &mut SignatureBudget::default()).refused);
        disk.write(overlay.into_batch());
    }
    assert_eq!(refused, [(bad.header.point(), Refusal::DuplicateKey)]);
    assert_eq!(chain.tip().point, good.header.point());
    assert_eq!(test.open(&disk).tip().point, good.header.point());
    let header = Rc::new(bad.header.clone());
    let again = chain.add_header(test.now, header, false, &Overlay::new(&disk));
    assert_eq!(again, HeaderVerdict::Invalid);
}

/// All signatures are good. A node that verified them first would need many events for such a
/// block, and would not forge meanwhile.
#[test]
fn invalid_block_is_refused_before_its_signatures_are_verified() {
    for (count, why) in [(1_100, Refusal::TooMany), (1_000, Refusal::DuplicateKey)] {
        let (test, mut disk) = (Fixture::new(), Disk::default());
        let at = (Round(1), Slot(0));
        let empty = test.block(test.open(&disk).tip(), &test.builder.state(), at, 0);
        let heartbeat = |it| test.builder.heartbeat(&fixture::key(1), at.0, it);
        let mut messages: Vec<_> = (0..count).map(heartbeat).collect();
        messages.sort_by_key(|tx| tx.id());
        let block = test.builder.with_messages(empty, messages);
        // This chain has a verifier of its own, which remembers none of these signatures.
        let other = ChainBuilder::new(test.builder.network.clone());
        let mut chain = other.chain(&disk);
        let point = block.header.point();
        assert_eq!(test.feed(&mut chain, &mut disk, &[block]).refused, [(point, why)]);
        assert_eq!(other.verifier.checks(), 1, "only the header");
        assert!(!chain.has_work());
    }
}

#[test]
fn block_with_a_badly_signed_message_is_refused() {
    let (test, mut disk) = (Fixture::new(), Disk::default());
    let mut chain = test.open(&disk);
    let good = test.block(chain.tip(), &test.builder.state(), (Round(1), Slot(0)), 1);
    let mut messages = good.messages.clone();
    messages[0].signature.0[0] ^= 1;
    let block = test.builder.with_messages(good, messages);
    let point = block.header.point();
    assert_eq!(test.feed(&mut chain, &mut disk, &[block]).refused, [(point, Refusal::Signature)]);
}

#[test]
fn chain_of_equal_weight_is_fetched_if_its_fork_is_better() {
    let test = Fixture::new();
    let genesis = *test.open(&Disk::default()).tip();
    let state = test.builder.state();
    // Each chain has one block by one forger, so both have the same weight and height.
    let early = test.block(&genesis, &state, (Round(1), Slot(0)), 0);
    let late = test.block(&genesis, &state, (Round(1), Slot(1)), 0);
    for (ours, theirs, fetched) in [(&late, &early, true), (&early, &late, false)] {
        let mut disk = Disk::default();
        let mut chain = test.open(&disk);
        test.feed(&mut chain, &mut disk, std::slice::from_ref(ours));
        let header = Rc::new(theirs.header.clone());
        chain.add_header(test.now, header, false, &Overlay::new(&disk));
        let found = chain.sync_target(|_| None, &disk).map(|entry| entry.point);
        assert_eq!(found, fetched.then(|| theirs.header.point()));
    }
}

/// A chain that is going over from 140 blocks to a heavier fork, which begins at genesis. It has
/// done the steps of one event.
fn mid_reorg(test: &Fixture) -> (Chain, Disk, Vec<Block>, Vec<Block>) {
    let mut disk = Disk::default();
    let mut chain = test.open(&disk);
    let genesis = *chain.tip();
    let slots = test.builder.network.clock.slots;
    let lighter = test.builder.line(&genesis, u64::from(slots), slots as usize, 140);
    let heavier = test.builder.line(&genesis, u64::from(slots) + 1, slots as usize, 145);
    test.feed(&mut chain, &mut disk, &lighter);
    while chain.has_work() {
        test.feed(&mut chain, &mut disk, &[]);
    }
    assert_eq!(chain.tip().point, lighter[139].header.point());
    let change = test.feed(&mut chain, &mut disk, &heavier);
    assert_eq!((change.undone.len(), change.applied.len()), (128, 0), "a step of the way");
    (chain, disk, lighter, heavier)
}

#[test]
fn reorganisation_to_an_old_fork_continues_after_a_restart() {
    let test = Fixture::for_unsealed(145);
    let (_, mut disk, _, heavier) = mid_reorg(&test);
    let mut chain = test.open(&disk);
    while chain.has_work() {
        test.feed(&mut chain, &mut disk, &[]);
    }
    assert_eq!(chain.tip().point, heavier[144].header.point());
}

#[test]
fn node_stays_on_its_chain_when_a_block_of_the_better_one_is_missing() {
    let test = Fixture::for_unsealed(145);
    let (_, mut disk, lighter, heavier) = mid_reorg(&test);
    for (table, at) in [(Table::Headers, 5), (Table::Bodies, 5)] {
        disk.entries.remove(&(table, point_key(&heavier[at].header.point())));
    }
    let mut chain = test.open(&disk);
    for _ in 0..40 {
        test.feed(&mut chain, &mut disk, &[]);
    }
    assert!(!chain.has_work());
    assert_eq!(chain.tip().point, lighter[139].header.point());
}

/// The keys of all bodies on a disk.
fn bodies(disk: &Disk) -> BTreeSet<Vec<u8>> {
    let keys = disk.entries.keys().filter(|(table, _)| *table == Table::Bodies);
    keys.map(|(_, key)| key.clone()).collect()
}

/// Adds the headers of all these blocks, but only the body of the last one.
fn feed_last_body(test: &Fixture, chain: &mut Chain, disk: &mut Disk, blocks: &[Block]) {
    let before = disk.clone();
    let mut overlay = Overlay::new(&before);
    for block in blocks {
        let header = Rc::new(block.header.clone());
        assert_eq!(chain.add_header(test.now, header, false, &overlay), HeaderVerdict::Added);
    }
    let last = blocks.last().expect("some");
    chain.add_body(&last.header.hash(), &last.messages, &mut overlay).expect("root fits");
    disk.write(overlay.into_batch());
}

#[test]
fn body_whose_header_was_never_stored_is_deleted_after_a_restart() {
    let test = Fixture::new();
    let mut disk = Disk::default();
    let mut chain = test.open(&disk);
    let genesis = *chain.tip();
    // The body of the first block never comes, so that the second is never whole.
    feed_last_body(&test, &mut chain, &mut disk, &test.builder.line(&genesis, 3, 1, 2));
    assert_eq!(bodies(&disk).len(), 1);
    let mut chain = test.open(&disk);
    let next = test.builder.line(&genesis, 6, 1, 2);
    test.feed(&mut chain, &mut disk, &next);
    let held = next.iter().map(|block| point_key(&block.header.point()));
    assert_eq!(bodies(&disk), held.collect());
}

#[test]
fn body_of_a_block_that_is_dropped_for_want_of_room_is_deleted() {
    let test = Fixture::new();
    let mut disk = Disk::default();
    let mut chain = test.open(&disk);
    let genesis = *chain.tip();
    for pair in 1..=60 {
        let blocks = test.builder.line(&genesis, 3 * pair, 1, 2);
        feed_last_body(&test, &mut chain, &mut disk, &blocks);
    }
    let longer = test.builder.line(&genesis, 300, 1, 5);
    test.feed(&mut chain, &mut disk, &longer);
    assert_eq!(bodies(&disk).len(), 65);
    // These are more tips than a node holds, and their chains are heavier than the old ones, some
    // of which have to go.
    for index in 400..430 {
        let header =
            Rc::new(test.builder.line(&fixture::end_of(&longer[4]), index, 1, 1)[0].header.clone());
        let verdict = chain.add_header(test.now, header, false, &Overlay::new(&disk));
        assert_eq!(verdict, HeaderVerdict::Added);
    }
    test.feed(&mut chain, &mut disk, &[]);
    let is_known = |key: &Vec<u8>| {
        let point = parse_point_key(key).expect("a point");
        chain.entry(&point.hash).is_some_and(|entry| entry.stored)
    };
    let bodies = bodies(&disk);
    assert!((30..50).contains(&bodies.len()), "{}", bodies.len());
    assert!(bodies.iter().all(is_known));
}

/// After a long outage hostile jurors can fill all places for headers with heavy chains whose
/// bodies never come.
#[test]
fn best_chain_grows_although_heavier_headers_fill_the_tree() {
    let length = INCOMPLETE_MAX / 8;
    let mut node = SingleNode::new(Fixture::for_unsealed(length as u64).builder.network);
    for first in (0..INCOMPLETE_MAX).step_by(length) {
        for block in node.builder.line(node.chain.tip(), first as u64, 1, length) {
            assert_eq!(node.header(&block), HeaderVerdict::Added);
        }
    }
    let next = node.round(2_000, &[0], &[]).remove(0);
    assert_eq!(node.chain.tip().point, next.header.point());
}

/// Hostile jurors can fill the tree's limit of tips with heavy forks, even after a short outage.
#[test]
fn best_chain_grows_although_heavier_forks_take_all_places() {
    let mut node = SingleNode::new(Fixture::new().builder.network);
    let trunk = node.builder.line(node.chain.tip(), 0, 1, 1).remove(0);
    assert_eq!(node.header(&trunk), HeaderVerdict::Added);
    for slot in 1..=70 {
        let fork = node.builder.line(&fixture::end_of(&trunk), slot, 1, 1).remove(0);
        assert_eq!(node.header(&fork), HeaderVerdict::Added);
    }
    let next = node.round(30, &[0], &[]).remove(0);
    assert_eq!(node.chain.tip().point, next.header.point());
}

/// In a quiet round the first block takes all heartbeats. If the other jurors could not forge
/// without messages, the honest chain would have one forger, and two hostile jurors could replace
/// it with a fork that leaves heartbeats out (`docs/protocol/08-blocks.md`).
#[test]
fn fork_of_two_jurors_loses_against_a_quiet_round_of_the_main_network() {
    let network = fixture::coin_network(7, &[]);
    let [mut honest, mut hostile] = [(); 2].map(|()| SingleNode::new(network.clone()));
    let ring = [1, 2].map(|number| honest.builder.address(&fixture::key(number)));
    let jurors = honest.builder.plan(Round(0)).jurors.clone();
    let (hostile_slots, honest_slots): (Vec<u32>, Vec<u32>) =
        (0..network.clock.slots).partition(|slot| ring.contains(&jurors[*slot as usize]));

    honest.round(0, &honest_slots, &[1, 2, 3, 4, 5, 6, 7]);
    let honest_tip = honest.chain.tip().point;
    for block in hostile.round(0, &hostile_slots, &[1, 2, 3, 4, 5]) {
        assert_eq!(honest.take(&block), HeaderVerdict::Added);
    }
    assert_eq!(hostile.chain.tip().weight, 2);
    assert_eq!(honest.chain.tip().point, honest_tip);
}

impl Chain {
    /// Gives a chain without seals rules 2 and a pace.
    pub(crate) fn enable_quick_seals(&mut self, pace_ms: u64) {
        let mut anchor = Anchor::genesis(&self.network);
        let setting = |(parameter, value)| Setting { parameter, value };
        anchor.state.later_parameters = [(BEAT_ROUNDS, 1), (PACE_MS, pace_ms)].map(setting).into();
        let (network, plans) = (self.network.clone(), self.seals.plans().clone());
        self.seals = NewestSeals::new(Rc::new(anchor), network, plans);
    }
}

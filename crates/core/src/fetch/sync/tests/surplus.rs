//! Jurors that sign many blocks for one slot, and offer them as the beginnings of ever new chains.

use super::*;
use crate::blocks::chain::{ChainTip, HeaderVerdict, Unvouched};
use crate::contract::tables::Table;
use crate::rules::refusal::Refusal;

/// How often the attacker tries.
const TRIES: u8 = 12;

impl Fixture {
    /// An empty block on another one.
    fn block_on(&self, parent: &Block, round: u64, slot: u32) -> Block {
        let at = (Round(round), Slot(slot));
        self.builder.block(&fixture::end_of(parent), &self.builder.state(), at, Vec::new(), 1)
    }

    /// Different blocks for the first slot. Each is better than those before it.
    fn rivals(&self) -> Vec<Block> {
        let (at, state) = ((Round(0), Slot(0)), self.builder.state());
        let block = |ms| self.builder.block(self.chain.tip(), &state, at, Vec::new(), ms);
        let mut blocks: Vec<Block> = (1..=u64::from(TRIES)).map(block).collect();
        blocks.sort_by_key(|block| std::cmp::Reverse(block.header.hash()));
        blocks
    }

    fn add_header(&mut self, block: &Block) {
        let header = Rc::new(block.header.clone());
        self.event(|test, ctx| {
            let verdict = test.chain.add_header(ctx.now, header, false, &ctx.db);
            assert_eq!(verdict, HeaderVerdict::Added);
        });
    }

    /// Uses up the slot of a block with two other headers, whose bodies nobody has.
    fn add_decoys(&mut self, parent: &ChainTip, real: &Block) {
        let at = (real.header.header.round, real.header.header.slot);
        for ms in [102, 103] {
            self.add_header(&self.builder.block(parent, &self.builder.state(), at, Vec::new(), ms));
        }
    }

    /// The first `count` slots of one juror.
    pub(super) fn slots_of_one_juror(&self, count: usize) -> Vec<(Round, Slot)> {
        let juror = |(round, slot): &(Round, Slot)| self.builder.plan(*round).juror(*slot).copied();
        let slots = self.builder.network.clock.slots;
        let all = (0..).flat_map(|round| (0..slots).map(move |slot| (Round(round), Slot(slot))));
        let first = juror(&(Round(0), Slot(0)));
        all.filter(|at| juror(at) == first).take(count).collect()
    }

    /// A chain of empty blocks from genesis through these slots. Chains with different `after_ms`
    /// have no block in common.
    pub(super) fn chain_through(&self, slots: &[(Round, Slot)], after_ms: u64) -> Vec<Block> {
        let (mut parent, state) =
            (*self.builder.chain(&Disk::default()).tip(), self.builder.state());
        let next = |at: &(Round, Slot)| {
            let block = self.builder.block(&parent, &state, *at, Vec::new(), after_ms);
            parent = fixture::end_of(&block);
            block
        };
        slots.iter().map(next).collect()
    }

    /// Hands the headers of a chain over as sync does. Returns the verdict on the last one.
    fn fetch(&mut self, blocks: &[Block]) -> Option<HeaderVerdict> {
        let (mut unvouched, mut verdict) = (Unvouched::default(), None);
        self.event(|test, ctx| {
            for header in blocks.iter().map(|block| Rc::new(block.header.clone())) {
                verdict = test.chain.add_fetched(ctx.now, header, &mut unvouched, &ctx.db);
            }
        });
        verdict
    }

    /// Offers each chain twice, each time on a new connection: a peer whose headers were of no use
    /// is not asked for bodies until it connects again. Returns how many bodies the database holds
    /// in the end.
    fn bodies_after(&mut self, chains: Vec<Vec<Block>>) -> usize {
        for (id, chain) in (1..).zip(chains.iter().flat_map(|chain| [chain, chain])) {
            self.join(id, 2, tip_of(chain), Behaviour::Honest(Rc::new(chain.clone())));
            self.run(&[], ANSWER_MS);
            self.event(|test, ctx| test.peers.on_disconnected(ctx, PeerId(id), Blame::None));
        }
        self.disk.entries.keys().filter(|(table, _)| *table == Table::Bodies).count()
    }
}

#[test]
fn chains_that_end_in_an_unusable_header_do_not_fill_the_disk() {
    let mut test = Fixture::new();
    let chain = |first: Block| {
        let second = test.block_on(&first, 0, 1);
        let from_the_future = test.block_on(&second, 2_000, 0);
        vec![first, second, from_the_future]
    };
    let chains = test.rivals().into_iter().map(chain).collect();
    assert_eq!(test.bodies_after(chains), 4, "two for each of the two slots");
}

#[test]
fn chains_that_end_in_an_invalid_block_do_not_fill_the_disk() {
    let mut test = Fixture::new();
    test.offers_invalid_blocks = true;
    let builder = &test.builder;
    let too_early = builder.heartbeat(&fixture::key(1), Round(9), 0);
    let chain = |first: Block| {
        let second = builder.with_messages(test.block_on(&first, 0, 1), vec![too_early.clone()]);
        vec![first, second]
    };
    let chains = test.rivals().into_iter().map(chain).collect();
    assert_eq!(test.bodies_after(chains), 2, "two for the first slot");
    assert_eq!(test.refused, 2, "the second block of each");
}

/// After an outage a juror has many slots to play with. Each chain is one block longer than the one
/// before, so its last block is the first of its slot, and is a voucher. The first two chains are
/// taken as they are, and use up ten slots. Only the chains of 13 and 14 blocks have enough
/// vouchers.
#[test]
fn juror_cannot_vouch_for_a_new_chain_with_each_of_its_old_slots() {
    let mut test = Fixture::new();
    let slots = test.slots_of_one_juror(16);
    let chains = (10..=16).map(|length| test.chain_through(&slots[..length], length as u64));
    let chains = chains.collect();
    assert_eq!(test.bodies_after(chains), 10 + 11 + 13 + 14);
}

#[test]
fn old_voucher_lets_in_four_surplus_headers() {
    for (surplus, vouchers) in [(1, 1), (4, 1), (5, 2), (12, 3)] {
        let mut test = Fixture::new();
        let (blocks, genesis) = (test.line(0, 1, surplus + vouchers), *test.chain.tip());
        blocks[..surplus].iter().for_each(|real| test.add_decoys(&genesis, real));
        assert_eq!(test.fetch(&blocks[..blocks.len() - 1]), None);
        assert_eq!(test.fetch(&blocks), Some(HeaderVerdict::Added));
        assert_eq!(test.fetch(&blocks[..surplus]), Some(HeaderVerdict::Known), "vouched for once");
    }
}

#[test]
fn voucher_that_is_less_than_a_round_old_lets_in_any_number() {
    let mut test = Fixture::new();
    let (blocks, genesis) = (test.line(0, 1, 31), *test.chain.tip());
    blocks[..30].iter().for_each(|real| test.add_decoys(&genesis, real));
    let (voucher, clock) = (&blocks[30].header.header, test.builder.network.clock);
    test.ms = clock.start_of(voucher.round, voucher.slot).since(clock.origin) + 20 * SLOT_MS;
    assert_eq!(test.fetch(&blocks), None, "it is a round old");
    test.ms -= 1;
    assert_eq!(test.fetch(&blocks), Some(HeaderVerdict::Added));
}

#[test]
fn only_so_many_headers_wait_for_vouchers() {
    let (mut test, most) = (Fixture::new(), 2_560);
    let (blocks, genesis) = (test.line(0, 1, most + 1), *test.chain.tip());
    blocks.iter().for_each(|real| test.add_decoys(&genesis, real));
    assert_eq!(test.fetch(&blocks[..most]), None);
    assert_eq!(test.fetch(&blocks), Some(HeaderVerdict::Surplus));
}

/// After an outage of all others, a chain can begin with a long run of one juror's blocks. The
/// first run here is longer than what one event checks, and the second one goes on in the next
/// answer.
#[test]
fn honest_chain_is_followed_through_many_surplus_blocks_in_a_row() {
    for run in [0..100, HEADERS_MAX - 2..HEADERS_MAX + 2] {
        let mut test = Fixture::for_unsealed(515);
        let blocks = test.line(0, 1, run.end + run.len() / 4);
        let genesis = *test.chain.tip();
        blocks[run].iter().for_each(|real| test.add_decoys(&genesis, real));
        test.join(2, 2, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
        assert!(test.run(&blocks, ANSWER_MS).is_some());
        assert_eq!(test.blamed, []);
        assert_eq!(test.attempts, 1, "the chain is not given up half way");
    }
}

/// While its first headers come, the honest chain is lighter than each of the forks. It branches
/// off below our tip, because a child of our tip would be kept anyway.
#[test]
fn honest_chain_is_followed_although_many_forks_fill_the_tree() {
    let mut test = Fixture::for_unsealed(60);
    let (blocks, other) = (test.line(0, 1, 60), test.line(0, 4, 50));
    test.join(1, 3, tip_of(&other[..10]), Behaviour::Honest(Rc::new(other[..10].to_vec())));
    assert!(test.run(&other[..10], ANSWER_MS).is_some());
    other[10..].iter().for_each(|it| test.add_decoys(&fixture::end_of(&other[9]), it));
    assert_eq!(test.chain.tip_count(), 64);
    test.join(2, 2, tip_of(&blocks), Behaviour::Honest(blocks.clone()));
    assert!(test.run(&blocks, ANSWER_MS).is_some());
    assert_eq!(test.attempts, 2, "one for each peer");
}

#[test]
fn surplus_headers_wait_for_a_voucher_only_if_they_are_signed_and_their_slots_rise() {
    let mut test = Fixture::new();
    let (blocks, genesis) = (test.line(0, 1, 2), *test.chain.tip());
    blocks.iter().for_each(|real| test.add_decoys(&genesis, real));
    // The builder must not know the parent's slot, or it would mark this as a further block.
    let parent = ChainTip { at: None, ..fixture::end_of(&blocks[0]) };
    let (at, state) = ((Round(0), Slot(0)), test.builder.state());
    let same_slot = test.builder.block(&parent, &state, at, Vec::new(), 1).header;
    let mut unsigned = blocks[1].header.clone();
    unsigned.signature.0[0] ^= 1;
    test.event(|test, ctx| {
        let mut unvouched = Unvouched::default();
        let mut add = |it| test.chain.add_fetched(ctx.now, Rc::new(it), &mut unvouched, &ctx.db);
        assert_eq!(add(blocks[0].header.clone()), None);
        assert_eq!(add(same_slot), Some(HeaderVerdict::Refused(Refusal::Slot)));
        assert_eq!(add(unsigned), Some(HeaderVerdict::Refused(Refusal::Signature)));
    });
}

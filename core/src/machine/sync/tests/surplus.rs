//! Jurors that sign many blocks for one slot, and offer them as the beginnings of ever new chains.

use super::*;
use crate::machine::chain::{ChainTip, HeaderVerdict, INCOMPLETE_MAX};
use crate::machine::tables::Table;
use crate::rules::refusal::Refusal;
use crate::types::address::Address;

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

    /// The slots of one juror, from the first slot of `round` on.
    fn slots_of(&self, juror: Address, round: u64) -> impl Iterator<Item = (Round, Slot)> + '_ {
        let slots = self.builder.network.clock.slots;
        let all = (round..).flat_map(move |it| (0..slots).map(move |slot| (Round(it), Slot(slot))));
        all.filter(move |(round, slot)| self.builder.plan(*round).juror(*slot) == Some(&juror))
    }

    /// The juror of the first slot, who attacks, and the first `count` of its slots.
    fn attacker(&self, count: usize) -> (Address, Vec<(Round, Slot)>) {
        let juror = *self.builder.plan(Round(0)).juror(Slot(0)).expect("a forging slot");
        (juror, self.slots_of(juror, 0).take(count).collect())
    }

    /// A chain of empty blocks from genesis through these slots. Chains with different `after_ms` have no block in common.
    fn chain_through(&self, slots: &[(Round, Slot)], after_ms: u64) -> Vec<Block> {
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
        let (mut unvouched, mut verdict) = (Vec::new(), None);
        self.event(|test, ctx| {
            for header in blocks.iter().map(|block| Rc::new(block.header.clone())) {
                verdict = test.chain.add_fetched(ctx.now, header, &mut unvouched, &ctx.db);
            }
        });
        verdict
    }

    /// Offers each chain twice, each time on a new connection: a peer whose headers were of no use is not asked for bodies until it
    /// connects again. Returns how many bodies the database holds in the end.
    fn bodies_after(&mut self, chains: Vec<Vec<Block>>) -> usize {
        for (id, chain) in (1..).zip(chains.iter().flat_map(|chain| [chain, chain])) {
            self.join(id, 2, tip_of(chain), Nature::Honest(Rc::new(chain.clone())));
            self.run(&[], ANSWER_MS);
            self.event(|test, ctx| test.peers.disconnected(ctx, PeerId(id), Fault::None));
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

/// After an outage a juror has many slots to play with. Each chain is one block longer than the one before, so its last block is the
/// first of its slot, and could vouch for all below it.
#[test]
fn juror_cannot_vouch_for_a_new_chain_with_each_of_its_old_slots() {
    let mut test = Fixture::new();
    let (_, slots) = test.attacker(20);
    let chains = (10..=20).map(|length| test.chain_through(&slots[..length], length as u64));
    let chains = chains.collect();
    assert_eq!(test.bodies_after(chains), 10 + 11 + 12, "two chains, and one that it vouches for");
}

/// A member has built on one chain of the attacker, and then goes over to another one.
#[test]
fn member_vouches_for_the_same_slots_again_only_with_a_block_that_is_forged_later() {
    let mut test = Fixture::new();
    let (juror, slots) = test.attacker(4);
    let ending_in = |test: &Fixture, last, ms| test.chain_through(&[slots[0], last], ms);
    for (last, ms) in [(slots[1], 1), (slots[1], 2), (slots[2], 3)] {
        assert_eq!(test.fetch(&ending_in(&test, last, ms)), Some(HeaderVerdict::Added));
    }
    let later = test.slots_of(juror, 1_001).next().expect("it is drawn again");
    test.ms = (later.0.0 * 20 + u64::from(later.1.0)) * SLOT_MS + 100;
    assert_eq!(test.fetch(&ending_in(&test, slots[3], 4)), None, "it waits for another voucher");
    assert_eq!(test.fetch(&ending_in(&test, later, 5)), Some(HeaderVerdict::Added));
    assert_eq!(test.fetch(&ending_in(&test, later, 6)), None, "one new slot gives one new chain");
}

/// Each second block is surplus, so the nine members have to vouch many times.
#[test]
fn honest_chain_is_followed_although_its_members_have_vouched_before() {
    let mut test = Fixture::new();
    let (blocks, genesis) = (test.line(0, 1, 60), *test.chain.tip());
    blocks.iter().step_by(2).for_each(|real| test.add_decoys(&genesis, real));
    let mut left = test.chain_through(&[(Round(0), Slot(0))], 7);
    left.push(test.block_on(&left[0], 0, 1));
    assert_eq!(test.fetch(&left), Some(HeaderVerdict::Added), "the second juror vouches for it");
    test.join(2, 2, tip_of(&blocks), Nature::Honest(blocks.clone()));
    assert!(test.run(&blocks, ANSWER_MS).is_some());
}

#[test]
fn only_so_many_headers_wait_for_a_voucher() {
    let mut test = Fixture::new();
    let (blocks, genesis) = (test.line(0, 1, 2), *test.chain.tip());
    blocks.iter().for_each(|real| test.add_decoys(&genesis, real));
    let [first, second] = [0, 1].map(|index| Rc::new(blocks[index].header.clone()));
    test.event(|test, ctx| {
        let most = INCOMPLETE_MAX / 2;
        for (waiting, verdict) in [(most - 1, None), (most, Some(HeaderVerdict::Surplus))] {
            let unvouched = &mut vec![first.clone(); waiting];
            assert_eq!(
                test.chain.add_fetched(ctx.now, second.clone(), unvouched, &ctx.db),
                verdict
            );
        }
    });
}

/// After an outage of all others, a chain can begin with a long run of one juror's blocks. The first run here is longer than what one
/// event checks, and the second one goes on in the next answer.
#[test]
fn honest_chain_is_followed_through_many_surplus_blocks_in_a_row() {
    for run in [0..100, HEADERS_MAX - 2..HEADERS_MAX + 2] {
        let mut test = Fixture::new();
        let blocks = test.line(0, 1, run.end + 1);
        let genesis = *test.chain.tip();
        blocks[run].iter().for_each(|real| test.add_decoys(&genesis, real));
        test.join(2, 2, tip_of(&blocks), Nature::Honest(blocks.clone()));
        assert!(test.run(&blocks, ANSWER_MS).is_some());
        assert_eq!(test.blamed, []);
    }
}

/// While its first headers come, the honest chain is lighter than each of the forks.
#[test]
fn honest_chain_is_followed_although_many_forks_fill_the_tree() {
    let mut test = Fixture::new();
    let (blocks, other) = (test.line(0, 1, 60), test.line(0, 4, 50));
    other[..10].iter().for_each(|block| test.add_header(block));
    other[10..].iter().for_each(|it| test.add_decoys(&fixture::end_of(&other[9]), it));
    assert_eq!(test.chain.tip_count(), 64);
    test.join(2, 2, tip_of(&blocks), Nature::Honest(blocks.clone()));
    assert!(test.run(&blocks, ANSWER_MS).is_some());
}

#[test]
fn surplus_headers_wait_for_a_voucher_only_if_they_are_signed_and_their_slots_rise() {
    let mut test = Fixture::new();
    let (blocks, genesis) = (test.line(0, 1, 2), *test.chain.tip());
    blocks.iter().for_each(|real| test.add_decoys(&genesis, real));
    let same_slot = test.block_on(&blocks[0], 0, 0).header;
    let mut unsigned = blocks[1].header.clone();
    unsigned.signature.0[0] ^= 1;
    test.event(|test, ctx| {
        let mut unvouched = Vec::new();
        let mut add = |it| test.chain.add_fetched(ctx.now, Rc::new(it), &mut unvouched, &ctx.db);
        assert_eq!(add(blocks[0].header.clone()), None);
        assert_eq!(add(same_slot), Some(HeaderVerdict::Refused(Refusal::Slot)));
        assert_eq!(add(unsigned), Some(HeaderVerdict::Refused(Refusal::Signature)));
    });
}

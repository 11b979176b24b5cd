//! Jurors that sign many blocks for one slot, and offer them as the beginnings of ever new chains.

use super::*;
use crate::machine::chain::HeaderVerdict;
use crate::machine::tables::Table;
use crate::types::block::messages_root;
use crate::types::header::Header;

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
        let header = test.block_on(&first, 0, 1).header.header;
        let forger = (1..=9).map(fixture::key).find(|key| key.public() == header.forger);
        let header = Header { messages_root: messages_root(&[too_early.id()]), ..header };
        let header = header.sign(&forger.expect("a founder"), &builder.network, &builder.verifier);
        vec![first, Block { header, messages: vec![too_early.clone()] }]
    };
    let chains = test.rivals().into_iter().map(chain).collect();
    assert_eq!(test.bodies_after(chains), 2, "two for the first slot");
    assert_eq!(test.refused, 2, "the second block of each");
}

/// One event checks 48 headers, so the surplus ones do not fit into the first event together with the header above them.
#[test]
fn honest_chain_is_followed_through_several_surplus_blocks() {
    let mut test = Fixture::new();
    let blocks = test.line(0, 1, 60);
    for real in &blocks[45..50] {
        let at = (real.header.header.round, real.header.header.slot);
        for ms in [2, 3] {
            let decoy =
                test.builder.block(test.chain.tip(), &test.builder.state(), at, Vec::new(), ms);
            test.event(|test, ctx| {
                let verdict = test.chain.add_header(ctx.now, Rc::new(decoy.header), false, &ctx.db);
                assert_eq!(verdict, HeaderVerdict::Added);
            });
        }
    }
    test.join(2, 2, tip_of(&blocks), Nature::Honest(blocks.clone()));
    assert!(test.run(&blocks, ANSWER_MS).is_some());
    assert_eq!(test.blamed, []);
}

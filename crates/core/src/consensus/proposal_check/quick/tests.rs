//! What a voter prepares under rules 2, and which further blocks it takes.

use std::rc::Rc;

use super::*;
use crate::blocks::chain::{ChainTip, HeaderVerdict};
use crate::coin::registry::ledger::LedgerFollower;
use crate::coin::registry::readers::{Readers, RegistrySources};
use crate::contract::event_context::SignatureBudget;
use crate::contract::tables::Overlay;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::rules::refusal::Refusal;
use crate::types::block::Block;
use crate::types::clock::{Monotonic, Round, Slot};
use crate::types::hash::Hash;
use crate::types::record::Record;
use crate::types::tx::{Body, Tx};

const ROUND: Round = Round(1);
const PACE_MS: u64 = 100;

/// A voter in slot 3 of a network with a pace.
struct Voter {
    builder: ChainBuilder,
    chain: Chain,
    disk: Disk,
    now: Now,
    genesis: ChainTip,
}

impl Voter {
    fn new() -> Voter {
        Voter::on(fixture::busy_network)
    }

    /// Only before the switch do jurors forge further blocks.
    fn before_the_switch() -> Voter {
        let mut voter = Voter::on(fixture::network_with_rules_1);
        voter.chain.enable_quick_seals(PACE_MS);
        voter
    }

    fn on(make: fixture::MakeNetwork) -> Voter {
        let network = make(4, &[("slots = 19", "slots = 4")]);
        let (builder, disk) = (ChainBuilder::new(network), Disk::default());
        let chain = builder.chain(&disk);
        let wall = builder.network.clock.start_of(ROUND, Slot(3)).plus(1_000);
        let now = Now { wall, mono: Monotonic(0), synchronised: true };
        Voter { genesis: *chain.tip(), builder, chain, disk, now }
    }

    /// A block with the record of this number.
    fn block(&self, parent: &ChainTip, slot: u32, after_ms: u64, number: u64) -> Block {
        let ChainBuilder { network, verifier, .. } = &self.builder;
        let body =
            Body::Record(Record { number, topic: String::new(), content: format!("{slot}") });
        let record = Tx::sign(ROUND, body, &fixture::key(1), network, verifier);
        let empty = self.builder.block(
            parent,
            &self.builder.state(),
            (ROUND, Slot(slot)),
            Vec::new(),
            after_ms,
        );
        self.builder.with_messages(empty, vec![record])
    }

    fn receive(&mut self, block: &Block) -> HeaderVerdict {
        let before = self.disk.clone();
        let mut db = Overlay::new(&before);
        let verdict = self.chain.add_header(self.now, Rc::new(block.header.clone()), false, &db);
        self.chain.add_body(&block.header.hash(), &block.messages, &mut db).unwrap();
        self.chain.advance(&mut db, &mut SignatureBudget::default());
        self.disk.write(db.into_batch());
        verdict
    }

    fn add(&mut self, parent: &ChainTip, slot: u32, number: u64) -> ChainTip {
        let block = self.block(parent, slot, 1, number);
        assert_eq!(self.receive(&block), HeaderVerdict::Added);
        fixture::end_of(&block)
    }

    fn seal(&self, block: &ChainTip, has_time: bool) -> Checkpoint {
        let time = self.chain.store().timestamp_of(&block.point, &self.disk).filter(|_| has_time);
        self.chain.quick_seal_checkpoint(&block.point, time, &self.disk).unwrap()
    }

    fn accepts(&self, seal: &Checkpoint, view: u32) -> bool {
        let (chain, ledger) = (
            &self.chain,
            RegistrySources {
                ledger: &LedgerFollower::new(self.builder.network.clone()),
                readers: &Readers::default(),
            },
        );
        let cache_key = VerdictCacheKey::new(self.now, chain, ledger).with_view(Some(view), chain);
        let inputs = ProposalCheckInputs { now: self.now, chain, ledger, db: &self.disk };
        ProposalCheck::default().verdict(seal, None, &cache_key, inputs) == Verdict::Acceptable
    }
}

#[test]
fn early_views_take_the_best_chain_and_late_ones_one_valid_child() {
    let mut voter = Voter::new();
    let genesis = voter.genesis;
    let first = voter.add(&genesis, 0, 1);
    let second = voter.add(&first, 1, 2);
    // Each child is checked against its parent. The state at our tip would give the opposite.
    let (valid, invalid) = (voter.add(&genesis, 2, 1), voter.add(&genesis, 3, 3));
    assert_eq!(voter.chain.tip().point, second.point);
    let accepted = |view| {
        [first, second, valid, invalid].map(|it| voter.accepts(&voter.seal(&it, false), view))
    };
    assert_eq!(accepted(2), [true, true, false, false]);
    assert_eq!(accepted(3), [true, false, true, false]);
}

#[test]
fn quick_seal_with_a_false_field_is_prepared_in_no_view() {
    let mut voter = Voter::new();
    let block = voter.add(&voter.genesis.clone(), 3, 1);
    let (seal, other) = (voter.seal(&block, false), Hash([1; 32]));
    let false_ones = [
        Checkpoint { history: other, ..seal },
        Checkpoint { registry: other, ..seal },
        Checkpoint { signers: other, ..seal },
        Checkpoint { voters: other, ..seal },
        Checkpoint { round: Round(0), ..seal },
        voter.chain.quick_seal_checkpoint(&block.point, Some(voter.now.wall), &voter.disk).unwrap(),
    ];
    for view in [0, 3] {
        assert!(voter.accepts(&seal, view));
        assert!(!false_ones.iter().any(|it| voter.accepts(it, view)), "view {view}");
    }
}

#[test]
fn voters_vouch_only_for_a_time_within_a_slot() {
    let mut voter = Voter::new();
    let old = voter.add(&voter.genesis.clone(), 1, 1);
    let fresh = voter.add(&old, 3, 2);
    assert!(!voter.accepts(&voter.seal(&old, true), 0));
    assert!(voter.accepts(&voter.seal(&fresh, true), 0));
    let ledger = RegistrySources {
        ledger: &LedgerFollower::new(voter.builder.network.clone()),
        readers: &Readers::default(),
    };
    let cache_key = VerdictCacheKey::new(voter.now, &voter.chain, ledger);
    let inputs =
        ProposalCheckInputs { now: voter.now, chain: &voter.chain, ledger, db: &voter.disk };
    assert_eq!(
        early_view_candidate(&cache_key, inputs).map(|it| it.present),
        Some(voter.seal(&fresh, true))
    );
}

#[test]
fn further_block_keeps_the_pace_and_waits_for_the_seal_of_its_parent() {
    let mut voter = Voter::before_the_switch();
    let first = voter.add(&voter.genesis.clone(), 3, 1);
    let [hasty, further] = [PACE_MS, PACE_MS + 1].map(|ms| voter.block(&first, 3, ms, 2));
    assert_eq!(voter.receive(&hasty), HeaderVerdict::Refused(Refusal::Timestamp));
    assert_eq!(voter.receive(&further), HeaderVerdict::Orphan);
}

//! Chains with seals, made with the rules alone: each block by its juror, with the reveal that is
//! due, naming the newest seal that is known.

use std::rc::Rc;

use hypernode_core::rules::beacon::{COMMITMENT_ROUNDS, commitment_to};
use hypernode_core::rules::plan::Plan;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::rules::sealed_state_builder::SealedStateBuilder;
use hypernode_core::rules::state::{ChainState, Undo};
use hypernode_core::rules::validity::Parent;
use hypernode_core::types::block::Block;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Round, SealIndex, Slot};
use hypernode_core::types::evidence::Evidence;
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::tx::{Body, Tx};

use crate::harness::sample::{Sample, identified};

/// A block of a history, with what undoes it and the state before it.
pub struct Step {
    pub block: Block,
    pub undo: Undo,
    pub before: ChainState,
}

/// A chain that grows at its end.
pub struct History<'a> {
    pub sample: &'a Sample,
    pub parent: Parent,
    pub state: ChainState,
    pub steps: Vec<Step>,
    /// Genesis and the seals, with the number of blocks below each.
    pub seals: Vec<(Rc<Anchor>, usize)>,
    builder: SealedStateBuilder,
}

impl<'a> History<'a> {
    /// A history without blocks.
    pub fn new(sample: &'a Sample) -> History<'a> {
        let anchor = sample.anchor.clone();
        History {
            sample,
            parent: sample.genesis(),
            state: ChainState::genesis(&anchor),
            steps: Vec::new(),
            builder: SealedStateBuilder::new(anchor.clone()),
            seals: vec![(anchor, 0)],
        }
    }

    /// The plan of a round that has no block yet, or has begun.
    pub fn plan(&self, round: u64) -> Rc<Plan> {
        let anchor = self.parent.anchor_of(Round(round));
        self.sample.plans.at(&anchor, Round(round)).expect("its state is known")
    }

    /// The juror of a slot.
    pub fn juror(&self, round: u64, slot: u32) -> &'a SecretKey {
        let plan = self.plan(round);
        self.sample.key_of(plan.juror(Slot(slot)).expect("a forging slot"))
    }

    /// What the juror of a slot would forge with these messages; each must be valid.
    pub fn build(&self, round: u64, slot: u32, messages: &[Tx]) -> Block {
        let (at, key) = (self.sample.time(round, slot), self.juror(round, slot));
        let candidates = identified(messages).into_iter();
        let rules = self.sample.rules();
        let built = rules.build_block(&self.parent, &self.state, candidates, at, key);
        let (block, left_out) = built.expect("a block");
        assert_eq!(left_out, Vec::new());
        block
    }

    /// Adds a block of the juror of a slot.
    pub fn forge(&mut self, round: u64, slot: u32, messages: &[Tx]) -> &Block {
        let block = self.build(round, slot, messages);
        let rules = self.sample.rules();
        assert_eq!(rules.check_header(&block.header, &self.parent), Ok(()));
        let header = &block.header.header;
        assert_eq!(rules.check_body(header, &block.messages.clone().into(), &self.state), Ok(()));
        let network = &self.sample.network;
        if !self.builder.is_in_round(header.round) {
            self.builder.begin_round(
                network,
                &self.plan(round),
                self.plan(header.round.previous().0),
            );
        }
        self.parent = Parent {
            point: block.header.point(),
            at: Some((header.round, header.slot)),
            seal: header.seal,
            anchor: self.parent.anchor_of(header.round),
        };
        let before = self.state.clone();
        let undo = self.state.apply(header, &block.messages);
        self.builder.apply(network, &block.header.hash(), header, &block.messages);
        self.steps.push(Step { block, undo, before });
        &self.steps.last().expect("just pushed").block
    }

    /// The newest seal.
    pub fn newest(&self) -> &Rc<Anchor> {
        &self.seals.last().expect("genesis is one").0
    }

    /// Seals the last block; later ones name it.
    pub fn seal(&mut self) -> Rc<Anchor> {
        self.seal_as(None)
    }

    /// Seals the last block and takes in a registry of the PoW ledger, sorted by address.
    pub fn seal_with(&mut self, registry: &[Registered]) -> Rc<Anchor> {
        self.seal_as(Some(registry))
    }

    fn seal_as(&mut self, renewed: Option<&[Registered]>) -> Rc<Anchor> {
        let state = self.builder.build(&self.sample.network, renewed);
        let index = SealIndex(self.seals.len() as u64);
        let checkpoint = state.checkpoint(index, self.parent.point.height, self.parent.point.hash);
        let anchor = Rc::new(Anchor::new(checkpoint, state));
        self.sample.plans.add(anchor.clone());
        self.builder = SealedStateBuilder::new(anchor.clone());
        self.seals.push((anchor.clone(), self.steps.len()));
        anchor
    }

    /// The headers of all blocks, oldest first.
    pub fn headers(&self) -> impl Iterator<Item = &Header> {
        self.steps.iter().map(|step| &step.block.header.header)
    }
}

/// A heartbeat that commits to its sender's secret.
pub fn committed(sample: &Sample, key: &SecretKey, round: u64) -> Tx {
    let due = Round(round + COMMITMENT_ROUNDS);
    let commitment = commitment_to(&key.secret_of(&sample.network.id(), due));
    sample.tx(key, round, Body::Heartbeat { version: 1, commitment, seal_tag: 1 })
}

/// Evidence that `key` has signed two blocks for one slot.
pub fn equivocation(sample: &Sample, key: &SecretKey, round: u64) -> Evidence {
    let sign = |slots: u64| -> SignedHeader {
        let mut header = Header { forger: key.public(), ..sample.header(round) };
        header.timestamp = header.timestamp.plus(slots);
        header.sign(key, &sample.network, &sample.verifier)
    };
    Evidence::of_blocks(&sign(1), &sign(2)).expect("they differ")
}

/// A message that carries evidence.
pub fn proof(sample: &Sample, sender: &SecretKey, round: u64, evidence: Evidence) -> Tx {
    sample.tx(sender, round, Body::Equivocation(Box::new(evidence)))
}

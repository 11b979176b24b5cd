//! The one chain that all scripted members have, with its messages and seals.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use hypernode_core::rules::beacon::commitment_to;
use hypernode_core::rules::plan::{Plan, Plans};
use hypernode_core::rules::quorum::Electorate;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::rules::sealed_state_builder::SealedStateBuilder;
use hypernode_core::rules::state::ChainState;
use hypernode_core::rules::validity::{IdentifiedTx, Parent, Rules};
use hypernode_core::types::block::{Block, genesis};
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::hash::{TxId, hash};
use hypernode_core::types::header::Header;
use hypernode_core::types::member_test::{Outcome, TestReport};
use hypernode_core::types::message::Tip;
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::{Quorum, Seal};
use hypernode_core::types::tx::{Body, Tx, TxKey};

use crate::coin::{Coin, NODE};

/// Members send their heartbeats within this share of the first slot.
const HEARTBEAT_SLOT_PERCENT: u64 = 8;
/// The states of so many seals are kept at most. Those of a year would take gigabytes.
const ANCHORS_MAX: usize = 8;

pub struct Chain {
    pub blocks: Vec<Block>,
    pub last_block_ids: Vec<TxId>,
    pub seals: Vec<Seal>,
    pub sealed: Rc<Anchor>,
    /// The voters on the next seal.
    pub electorate: Electorate,
    /// The anchor and the plan of the present round.
    pub anchor: Rc<Anchor>,
    pub plan: Rc<Plan>,
    /// The messages of the present round, in the order of the times at which they are sent.
    pub schedule: Vec<(Timestamp, TxId)>,
    /// The messages of the present round and the next, also those that are in a block.
    pub messages: BTreeMap<TxId, Tx>,
    /// The ids of those messages.
    pub ids: BTreeMap<TxKey, TxId>,
    /// Those of the schedule that are in no block.
    pub waiting: BTreeSet<TxId>,
    next_schedule: Vec<(Timestamp, TxId)>,
    /// The states that `plans` knows, the oldest first.
    anchors: VecDeque<Rc<Anchor>>,
    plans: Plans,
    state: ChainState,
    builder: SealedStateBuilder,
    parent: Parent,
    forgers: BTreeSet<(Round, usize)>,
}

impl Chain {
    pub fn new(coin: &Coin) -> Chain {
        let sealed = Rc::new(Anchor::genesis(&coin.network));
        let plans = Plans::new(coin.network.clone(), sealed.clone());
        let (point, seal) = (genesis(&coin.network), sealed.seal);
        let (blocks, seals, schedule, messages, waiting, next_schedule, forgers) =
            Default::default();
        Chain {
            blocks,
            last_block_ids: Vec::new(),
            seals,
            schedule,
            messages,
            ids: BTreeMap::new(),
            electorate: Electorate::new(&sealed.state.voters),
            waiting,
            next_schedule,
            forgers,
            anchor: sealed.clone(),
            anchors: VecDeque::from([sealed.clone()]),
            plan: plans.of(&sealed, Round(0)),
            state: ChainState::genesis(&sealed),
            builder: SealedStateBuilder::new(sealed.clone()),
            parent: Parent { point, at: None, seal, anchor: seal },
            sealed,
            plans,
        }
    }

    /// Signs the heartbeats of a round, and the reports on the tests of the round before. Call it
    /// after the last block before that round.
    pub fn sign_messages(&mut self, coin: &Coin, round: Round) {
        let anchor = self.plans.anchor(&self.parent.anchor_of(round)).expect("a block names it");
        let (network, clock) = (&coin.network, coin.network.clock);
        let mut reports: BTreeMap<usize, Vec<TestReport>> = BTreeMap::new();
        let slots = if self.plan.round < round { clock.slots } else { 0 };
        for (id, test) in (0..slots).flat_map(|slot| self.plan.tests_of(Slot(slot))) {
            for member in [test.tester, test.tested] {
                let report = TestReport { test: id, outcome: Outcome::Passed, took_ms: 0 };
                reports.entry(coin.number_of(&member)).or_default().push(report);
            }
        }
        for number in coin.scripted() {
            let (key, address) = (&coin.keys[number], coin.address_of(number));
            if anchor.state.member(&address).is_none() {
                continue;
            }
            let commitment = commitment_to(&key.secret_of(&network.id(), round.next().next()));
            let [high, low, ..] = hash("heard", &[&anchor.seal.checkpoint.0, &key.public().0]).0;
            let (version, seal_tag) =
                (hypernode_core::types::version::OWN, u16::from_be_bytes([high, low]));
            let heartbeat = (round, Body::Heartbeat { version, commitment, seal_tag });
            let tests = reports.remove(&number).map(|it| (round.previous(), Body::TestReports(it)));
            let delay = commitment.leading_u64() % (clock.slot_ms * HEARTBEAT_SLOT_PERCENT / 100);
            for (of, body) in tests.into_iter().chain([heartbeat]) {
                let message = Tx::sign(of, body, key, network, &coin.verifier);
                self.next_schedule.push((clock.start_of(round, Slot(0)).plus(delay), message.id()));
                self.ids.insert(message.key(), message.id());
                self.messages.insert(message.id(), message);
            }
        }
        self.next_schedule.sort_unstable();
    }

    /// Drops the messages that found no block, so that each round begins alike.
    pub fn begin_round(&mut self, coin: &Coin, round: Round) {
        self.anchor = self.plans.anchor(&self.parent.anchor_of(round)).expect("a block names it");
        let before = std::mem::replace(&mut self.plan, self.plans.of(&self.anchor, round));
        self.builder = SealedStateBuilder::new(self.sealed.clone());
        self.builder.begin_round(&coin.network, &self.plan, before);
        self.schedule = std::mem::take(&mut self.next_schedule);
        self.waiting = self.schedule.iter().map(|(_, id)| *id).collect();
        self.messages.retain(|id, _| self.waiting.contains(id));
        self.ids.retain(|_, id| self.waiting.contains(id));
    }

    /// Takes in a message of the measured node.
    pub fn add_message(&mut self, message: Tx) {
        let id = message.id();
        self.ids.insert(message.key(), id);
        if self.messages.insert(id, message).is_none() {
            self.waiting.insert(id);
        }
    }

    /// Forges the block of the slot at this time, unless the measured node is its juror.
    pub fn forge(&mut self, coin: &Coin, time: Timestamp) -> Option<&Block> {
        let (round, slot) = coin.network.clock.at(time)?;
        let juror = Some(coin.number_of(self.plan.juror(slot)?)).filter(|it| *it != NODE)?;
        let rules = Rules { network: &coin.network, plans: &self.plans, verifier: &coin.verifier };
        let candidates =
            self.waiting.iter().map(|id| IdentifiedTx { id: *id, tx: self.messages[id].clone() });
        let built =
            rules.build_block(&self.parent, &self.state, candidates, time, &coin.keys[juror]);
        let (block, _) = built.expect("the juror may forge");
        let (header, point) = (&block.header.header, block.header.point());
        self.state.apply(header, &block.messages);
        // The public builder does not know the round's anchor, whose tag the heartbeats have. It
        // also takes the tag of the seal in the header.
        let anchor = self.anchor.seal;
        let with_anchor = Header { seal: anchor, ..header.clone() };
        self.builder.apply(&coin.network, &point.hash, &with_anchor, &block.messages);
        self.parent = Parent { point, at: Some((round, slot)), seal: header.seal, anchor };
        self.forgers.insert((round, juror));
        self.last_block_ids = block.messages.iter().map(Tx::id).collect();
        for id in &self.last_block_ids {
            self.waiting.remove(id);
        }
        self.blocks.push(block);
        self.blocks.last()
    }

    /// The seal of the last block, with its state.
    pub fn candidate(&self, coin: &Coin) -> Anchor {
        let state =
            self.builder.build(&coin.network, Some(coin.registry_of(self.plan.round.next())));
        let Point { height, hash } = self.parent.point;
        Anchor::new(state.checkpoint(self.sealed.seal.index + 1, height, hash), state)
    }

    pub fn adopt(&mut self, coin: &Coin, next: Rc<Anchor>, certificate: Quorum) {
        let (old, new) = (&self.sealed.state, &next.state);
        let registry = (old.registry != new.registry).then(|| new.registry.to_vec());
        let voters = (old.voters != new.voters).then(|| new.voters.to_vec());
        self.seals.push(Seal { certificate, registry, voters });
        self.add_anchor(coin, next.clone());
        self.electorate = Electorate::new(&next.state.voters);
        self.sealed = next;
    }

    /// Only the core can make `Plans` forget a state, so we begin anew with the newer half.
    fn add_anchor(&mut self, coin: &Coin, anchor: Rc<Anchor>) {
        if self.anchors.len() == ANCHORS_MAX {
            self.anchors.drain(..ANCHORS_MAX / 2);
            self.plans = Plans::new(coin.network.clone(), anchor.clone());
            for kept in &self.anchors {
                self.plans.add(kept.clone());
            }
        }
        self.plans.add(anchor.clone());
        self.anchors.push_back(anchor);
    }

    pub fn block_at(&self, point: &Point) -> Option<&Block> {
        let block = self.blocks.get(usize::try_from(point.height.0.checked_sub(1)?).ok()?)?;
        (block.header.point() == *point).then_some(block)
    }

    pub fn tip(&self, coin: &Coin, now: Timestamp) -> Tip {
        let (round, slot) = self.parent.at.unwrap_or_default();
        let present = coin.network.clock.at(now).filter(|(round, _)| *round == self.plan.round);
        let juror = present.and_then(|(_, slot)| self.plan.juror(slot));
        Tip {
            point: self.parent.point,
            round,
            slot,
            weight: self.forgers.len() as u64,
            seal: self.sealed.seal,
            forger: juror.map(|it| coin.keys[coin.number_of(it)].public()),
        }
    }
}

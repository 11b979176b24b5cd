//! A round as JSON: whose slots it has, and what became of them on the best chain. This file judges
//! whether a slot without a block was idle or missed. For the node's own turns it asks `TurnView`.

use std::ops::Range;
use std::rc::Rc;

use hypernode_core::contract::note::{MissReason, miss_name};
use hypernode_core::contract::tables::{self, DbView, DutyRecord, MainRecord, StoredHeader, Table};
use hypernode_core::homes::line::HomeLine;
use hypernode_core::node::{Node, TurnView};
use hypernode_core::report::turns::PastTurn;
use hypernode_core::rules::plan::Plan;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::search::scan::tip_height;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Clock, Height, Round, SealIndex, Slot, Timestamp};
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Network, TestKind};
use hypernode_core::types::point::Point;
use serde::{Deserialize, Serialize};

/// A slot, and what became of it.
#[derive(Debug, Serialize, Deserialize)]
pub struct SlotDocument {
    pub slot: Slot,
    pub starts_at: Timestamp,
    pub state: SlotState,
    /// The address of the member drawn to forge; null if the draw is unknown or has no members.
    pub juror: Option<String>,
    pub juror_name: Option<Name>,
    /// Whether this node is the slot's juror.
    pub own: bool,
    pub height: Option<Height>,
    pub hash: Option<BlockHash>,
    /// The number of messages in the slot's block; null if this node does not have the block.
    pub messages: Option<u32>,
    /// Why this node missed its own slot: `not_running` if it has no record. Null for other slots.
    #[serde(with = "miss_name")]
    pub why: Option<MissReason>,
    pub tests: Vec<TestDocument>,
    pub outcome: SlotOutcome,
    /// How many blocks the slot has beside its juror's first one.
    pub further_blocks: u32,
    /// What the sealed chain says, if this node made a block in the slot or had to.
    pub turn: Option<PastTurn>,
}

/// The state of a slot. `missed` is any slot that is over without a block; `outcome` says more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SlotState {
    /// The best chain has a block in this slot.
    Forged,
    /// The slot has ended without a block, whether one was needed or not.
    Missed,
    Now,
    ToCome,
}

/// A test of one member by another, which is planned for a slot.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestDocument {
    pub tester: String,
    pub tested: String,
    pub kind: TestKind,
}

/// The schedule of a round, and the blocks of its slots (`hypernode.round/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct RoundDocument {
    pub round: Round,
    pub starts_at: Timestamp,
    /// The end of the round's last forging slot, after which the round is sealed.
    pub forged_until: Timestamp,
    pub ends_at: Timestamp,
    /// The index of the seal from which jurors and tests are drawn; null if its state is pruned.
    pub drawn_from: Option<SealIndex>,
    /// Whether a round seal has closed it, so that it gets no more blocks.
    pub sealed: bool,
    pub blocks: u32,
    /// Slots that needed a block and got none.
    pub missed: u32,
    /// Whether the round is a beat, in which each forging slot needs a block; null if unknown.
    pub beat: Option<bool>,
    /// Whether the round has blocks and all are final, which quick seals achieve before it ends.
    #[serde(rename = "final")]
    pub is_final: bool,
    /// When the vote on the round's seal begins.
    pub voting_starts_at: Timestamp,
    pub slots: Vec<SlotDocument>,
    /// The slots after the forging slots. With a pace they have jurors, who forge only for records.
    pub seal_slots: Vec<SlotDocument>,
}

/// What became of a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SlotOutcome {
    Forged,
    /// A block was needed, and the best chain has none.
    Missed,
    /// There was nothing to forge.
    Idle,
    /// The slot has no block, and this node did not see whether one was needed.
    Unknown,
    Now,
    ToCome,
}

/// A block of the best chain.
struct ChainBlock {
    point: Point,
    stored: StoredHeader,
}

/// The part of the best chain that lies in one round.
struct RoundBlocks {
    /// The height that the round's first block has, or will have.
    first_height: Height,
    /// The block before it. `None` if that is genesis, or pruned.
    before: Option<ChainBlock>,
    blocks: Vec<ChainBlock>,
}

/// What the slots of one round are judged by.
struct SlotContext<'a> {
    db: &'a dyn DbView,
    node: &'a Node,
    network: &'a Network,
    now: Timestamp,
    round: Round,
    slot_schedule: Option<&'a Plan>,
    turns: &'a TurnView<'a>,
    /// The juror of all missed forging slots, if the draw is gone and the figures name only one.
    absentee: Option<Address>,
    is_heartbeat_round: Option<bool>,
    blocks: &'a [ChainBlock],
}

impl RoundDocument {
    /// Describes a round at the time `now`, and decides which empty slots were missed.
    pub(crate) fn describe(
        db: &dyn DbView,
        node: &Node,
        network: &Network,
        now: Timestamp,
        round: Round,
    ) -> RoundDocument {
        let turns = TurnView { node, line: &HomeLine::default() };
        RoundDocument::with_causes(db, &turns, network, now, round)
    }

    /// Like `describe`, with the outages that explain the node's own failed turns.
    pub(crate) fn with_causes(
        db: &dyn DbView,
        turns: &TurnView<'_>,
        network: &Network,
        now: Timestamp,
        round: Round,
    ) -> RoundDocument {
        let node = turns.node;
        let clock = &network.clock;
        let chain = RoundBlocks::read(db, round);
        let seal = match &chain.before {
            Some(block) => block.stored.header.header.seal,
            None => Anchor::genesis(network).seal,
        };

        // The node no longer has the state of an old seal, but may have kept the round's draw.
        let mut plan = node.plan(&seal, round);
        let mut is_beat = node.is_beat(&seal, round);
        if let Some((jurors, was_beat)) = turns.sealed_draw(round) {
            if plan.is_none() {
                plan = Some(Rc::new(Plan { round, jurors: jurors.to_vec(), tests: Vec::new() }));
            }
            is_beat.get_or_insert(was_beat);
        }
        if is_beat.is_none() {
            is_beat = chain.is_beat_by_weight(clock);
        }

        let context = SlotContext {
            db,
            node,
            network,
            now,
            round,
            slot_schedule: plan.as_deref(),
            turns,
            absentee: if plan.is_none() { only_absentee(db, round) } else { None },
            is_heartbeat_round: is_beat,
            blocks: &chain.blocks,
        };
        let slots = context.describe_slots(0..clock.slots);
        let mut seal_slots = context.describe_slots(clock.slots..clock.slots + clock.seal_slots);
        seal_slots.retain(SlotDocument::has_juror_or_block);
        let missed =
            slots.iter().chain(&seal_slots).filter(|slot| slot.outcome == SlotOutcome::Missed);

        let newest = tables::last_seal(db).ok().flatten();
        RoundDocument {
            round,
            starts_at: clock.start_of(round, Slot(0)),
            forged_until: clock.end_of_forging(round),
            ends_at: clock.start_of(round.next(), Slot(0)),
            drawn_from: plan.as_ref().map(|_| seal.index),
            sealed: newest.is_some_and(|seal| seal.checkpoint().closes(round)),
            blocks: saturating_u32(chain.blocks.len()),
            missed: saturating_u32(missed.count()),
            beat: is_beat,
            is_final: chain
                .blocks
                .last()
                .is_some_and(|block| block.point.height <= node.sealed_height()),
            voting_starts_at: node.voting_starts_at(round),
            slots,
            seal_slots,
        }
    }

    /// Whether the round has no block, and has needed none so far.
    pub fn is_idle(&self) -> bool {
        self.beat == Some(false) && self.blocks == 0 && self.missed == 0
    }

    /// All slots that have a juror or a block, in their order.
    pub fn all_slots(&self) -> impl Iterator<Item = &SlotDocument> {
        self.slots.iter().chain(&self.seal_slots)
    }
}

impl SlotDocument {
    /// Once the draw is pruned, a slot with only proposers' blocks has no known juror.
    fn has_juror_or_block(&self) -> bool {
        self.juror.is_some() || self.further_blocks > 0
    }
}

impl ChainBlock {
    /// Whether the block fills its juror's slot. Further blocks and proposers' blocks do not.
    fn is_jurors_first(&self) -> bool {
        !self.stored.header.header.is_further()
    }
}

impl RoundBlocks {
    fn read(db: &dyn DbView, round: Round) -> RoundBlocks {
        let first_height = first_height_in_round(db, round);
        let before =
            first_height.0.checked_sub(1).and_then(|height| chain_block(db, Height(height)));

        let from_first = (first_height.0..).map_while(|height| chain_block(db, Height(height)));
        let blocks =
            from_first.take_while(|block| block.stored.header.header.round == round).collect();
        RoundBlocks { first_height, before, blocks }
    }

    /// A juror's block in a forging slot adds weight in a beat, and only then. `None` if the round
    /// has no such block, or the weight before it is pruned.
    fn is_beat_by_weight(&self, clock: &Clock) -> Option<bool> {
        let block = self.blocks.iter().find(|block| block.is_jurors_first())?;
        if !clock.is_forging(block.stored.header.header.slot) {
            return None;
        }

        let weight_before = match &self.before {
            Some(before) => before.stored.weight,
            None if self.first_height == Height(1) => 0,
            None => return None,
        };
        Some(block.stored.weight > weight_before)
    }
}

impl SlotContext<'_> {
    fn describe_slots(&self, slots: Range<u32>) -> Vec<SlotDocument> {
        slots.map(|slot| self.describe_slot(Slot(slot))).collect()
    }

    fn describe_slot(&self, slot: Slot) -> SlotDocument {
        let SlotContext { db, node, network, now, round, .. } = *self;
        let clock = &network.clock;
        let blocks = self.blocks.iter().filter(|block| block.stored.header.header.slot == slot);
        let block = blocks.clone().find(|block| block.is_jurors_first());

        let duty_bytes = db.get(Table::Duties, &tables::duty_key(round, slot));
        let mut duty = duty_bytes.and_then(|bytes| tables::parse(&bytes));
        let juror = self.find_juror(slot, block, duty.is_some());
        let own = juror == Some(node.address());

        // A node that was cut off may have forged in a slot that the network gave to another.
        if !own && !matches!(duty, Some(DutyRecord::Forged(_))) {
            duty = None;
        }

        let (state, outcome) = match block {
            Some(_) => (SlotState::Forged, SlotOutcome::Forged),
            None if clock.end_of(round, slot) <= now => {
                (SlotState::Missed, self.outcome_without_block(slot, own && duty.is_some()))
            }
            None if clock.start_of(round, slot) <= now => (SlotState::Now, SlotOutcome::Now),
            None => (SlotState::ToCome, SlotOutcome::ToCome),
        };

        // A running node records each turn that it misses, so without a record it was not running.
        if own && outcome == SlotOutcome::Missed && duty.is_none() {
            duty = Some(DutyRecord::Missed(MissReason::NotRunning));
        }
        let why = match duty {
            Some(DutyRecord::Missed(why)) => Some(why),
            Some(DutyRecord::Forged(_)) | None => None,
        };

        let body = block.and_then(|block| tables::body(db, &block.point));
        SlotDocument {
            slot,
            starts_at: clock.start_of(round, slot),
            state,
            juror: juror.map(|address| address.to_string()),
            juror_name: juror.and_then(|address| node.names().at(&address)),
            own,
            height: block.map(|block| block.point.height),
            hash: block.map(|block| block.point.hash),
            messages: body.map(|messages| saturating_u32(messages.len())),
            why,
            tests: self.list_tests(slot),
            outcome,
            turn: duty.map(|duty| self.turns.judge(db, (round, slot), &duty)),
            further_blocks: saturating_u32(blocks.count() - usize::from(block.is_some())),
        }
    }

    /// The juror by the draw, or else by the traces that the slot has left.
    fn find_juror(
        &self,
        slot: Slot,
        block: Option<&ChainBlock>,
        has_duty_record: bool,
    ) -> Option<Address> {
        if let Some(juror) = self.slot_schedule.and_then(|plan| plan.juror(slot)) {
            return Some(*juror);
        }
        if let Some(block) = block {
            return Some(self.network.address_of(&block.stored.header.header.forger));
        }
        if self.absentee.is_some() && self.network.clock.is_forging(slot) {
            return self.absentee;
        }

        // If the draw is pruned, our duty record still shows that the slot was ours.
        if self.slot_schedule.is_none() && has_duty_record {
            return Some(self.node.address());
        }
        None
    }

    fn list_tests(&self, slot: Slot) -> Vec<TestDocument> {
        let tests = self.slot_schedule.and_then(|plan| plan.tests.get(slot.0 as usize));
        let documents = tests.into_iter().flatten().map(|test| TestDocument {
            tester: test.tester.to_string(),
            tested: test.tested.to_string(),
            kind: test.kind,
        });
        documents.collect()
    }

    /// Classifies a slot that ended without a block. `was_our_duty` means that we had to forge in
    /// it.
    fn outcome_without_block(&self, slot: Slot, was_our_duty: bool) -> SlotOutcome {
        let is_of_beat =
            self.is_heartbeat_round == Some(true) && self.network.clock.is_forging(slot);
        if was_our_duty || is_of_beat {
            return SlotOutcome::Missed;
        }
        match self.node.was_block_needed(self.round, slot) {
            Some(true) => SlotOutcome::Missed,
            Some(false) => SlotOutcome::Idle,
            None => SlotOutcome::Unknown,
        }
    }
}

/// The member that has missed slots in a round, if the figures of the seals show exactly one.
fn only_absentee(db: &dyn DbView, round: Round) -> Option<Address> {
    let (before_round, before) = tables::figures_from(db, round.previous())?;
    if before_round != round.previous() {
        return None;
    }
    let (after_round, after) = tables::figures_from(db, round)?;
    if after_round != round {
        return None;
    }

    // The figures say nothing of a member that has left with this seal.
    if before.members.iter().any(|member| after.of(&member.address).is_none()) {
        return None;
    }

    let mut absent =
        after.since(&before).members.into_iter().filter(|member| member.slots > member.blocks);
    match (absent.next(), absent.next()) {
        (Some(only), None) => Some(only.address),
        _ => None,
    }
}

fn saturating_u32(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

fn chain_block(db: &dyn DbView, height: Height) -> Option<ChainBlock> {
    let MainRecord { hash, .. } = tables::main_record(db, height)?;
    let point = Point { height, hash };
    tables::header(db, &point).map(|stored| ChainBlock { point, stored })
}

/// The height of the first block of a round or a later one on the best chain, which may be yet to
/// come.
fn first_height_in_round(db: &dyn DbView, round: Round) -> Height {
    let mut low = 1;
    let mut high = tip_height(db).0 + 1;
    while low < high {
        let middle = low + (high - low) / 2;
        // A missing header was pruned, so it counts as earlier than the round.
        let is_before = chain_block(db, Height(middle))
            .is_none_or(|block| block.stored.header.header.round < round);
        if is_before {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Height(low)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seal_slot_whose_draw_is_pruned_is_shown_if_it_has_a_block() {
        let json = r#"{"slot": 5, "starts_at": 0, "state": "missed", "own": false, "why": null,
            "tests": [], "outcome": "missed", "further_blocks": 0}"#;
        let mut slot: SlotDocument = serde_json::from_str(json).expect("it is valid");
        assert!(!slot.has_juror_or_block());
        slot.further_blocks = 1;
        assert!(slot.has_juror_or_block());
    }
}

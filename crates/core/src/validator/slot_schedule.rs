//! When this masternode acts: it forges a block in each slot of which it is the juror, and sends a
//! heartbeat in each round (`docs/protocol.md` §6, §8).
//!
//! [`SlotSchedule::tick`] looks at the present slot after each event. If the slot is ours, it tries
//! to forge. At first something may stand against it: blocks are still missing, or too few
//! masternodes share our tip (`may_forge` has the list). Then it tries again every few moments,
//! until it is too late for this slot. In the end the slot has one record in the database: forged,
//! or missed for a reason.
//!
//! A clock that was ahead for a while makes this harder: when it is right again, slots that are
//! still to come may have a record already. So the code asks about the present slot alone, and
//! never whether a later one is done. What happens when such a slot comes depends on its record:
//!
//! - *Forged*, or our key has signed a block there: we do nothing. A second block would be a second
//!   signature for the slot.
//! - *Missed* for any other reason: we still can forge, and do. The new record replaces the old
//!   one.
//!
//! Where proposers forge the blocks for records (§24), a juror steps in only for records that have
//! waited a whole slot, and takes turns with the voting so that its block is not lost.
//!
//! A juror's block can still lose against a write that comes at the same moment, and its slot then
//! counts as missed. A hostile proposer can date its block up to 2 s into the next slot, which can
//! take a very short slot from its juror.
//!
//! Not here: who is the juror (`rules/plan.rs`), and how the block is made (`forging.rs`).

mod expected;
mod needed;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use super::forging::{
    ForgeInputs, ForgedBlock, SYNC_WAIT_SLOT_PERCENT, build_block, forge, is_awaited,
};
use crate::blocks::chain::Chain;
use crate::contract::event_context::EventContext;
use crate::contract::note::{MissReason, Note};
use crate::contract::status::{Duties, Duty, NextDuty};
use crate::contract::tables::{self, DbView, DutyRecord, Table};
use crate::rules::written::record_number;
use crate::types::address::Address;
use crate::types::clock::{Clock, Now, Round, Slot, Timestamp};
use crate::types::hash::hash;
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::sign::SignState;
use expected::UpcomingSlots;
use needed::{BlockDemandHistory, RecordWait};

/// We forge between `FORGE_FROM_SLOT_PERCENT` and `FORGE_UNTIL_SLOT_PERCENT` of our slot (§8).
const FORGE_FROM_SLOT_PERCENT: u64 = 10;
pub(crate) const FORGE_UNTIL_SLOT_PERCENT: u64 = 80;
/// The part of our slot in which we forge if the network has a pace and a record is waiting. The
/// rest is left for the block to reach the next juror.
const PACED_FORGE_WINDOW_PERCENT: (u64, u64) = (0, 97);
/// A failed attempt to forge is repeated after this percentage of a slot.
const FORGE_RETRY_SLOT_PERCENT: u64 = 5;
/// In an idle round, a node sleeps through the ends of slots for at most this long.
const IDLE_SLEEP_MS_MAX: u64 = 5_000;
/// Heartbeats are sent within this first part of a round, in percent of a slot: early enough for
/// the first block, and not all at the same moment.
const HEARTBEAT_SLOT_PERCENT: u64 = 8;
/// How many of our latest duties `status` shows.
const RECENT_DUTIES_MAX: usize = 64;
/// Rounds whose duties are read back at start.
const ROUNDS_LOADED_AT_START: u64 = 48;

/// Keeps track of our duties: what is due, done and missed.
pub(crate) struct SlotSchedule {
    own_address: Address,
    /// The present slot, while it is ours and has no record yet.
    pending_own_slot: Option<(Round, Slot)>,
    /// Why the last attempt to forge in the open slot failed. `None` if no slot is open.
    last_failure: Option<MissReason>,
    upcoming: UpcomingSlots,
    block_demand: BlockDemandHistory,
    record_wait: RecordWait,
    /// Our last block since the start, and when we may try to forge a further one on it.
    last_forged_block: Option<(Point, Timestamp)>,
    last_heartbeat_round: Option<Round>,
    recent_duties: VecDeque<Duty>,
    blocks_forged: u64,
    slots_missed: u64,
    refused_signature_count: u64,
    /// The wall time at which `tick` next has work.
    due: Timestamp,
}

/// The present slot, when we are its juror.
struct OwnSlot {
    round: Round,
    slot: Slot,
    /// Whether a record waits for a juror.
    has_record: bool,
    /// The least time between two blocks, if the network has a pace and a record waits.
    pace_ms: Option<u64>,
    /// We forge from this time on, and before `until`.
    from: Timestamp,
    until: Timestamp,
}

impl SlotSchedule {
    /// Reads the latest duties back from the database.
    pub(crate) fn open(
        own_address: Address,
        network: &Network,
        now: Now,
        db: &dyn DbView,
    ) -> SlotSchedule {
        let mut schedule = SlotSchedule {
            own_address,
            pending_own_slot: None,
            last_failure: None,
            upcoming: UpcomingSlots::default(),
            block_demand: BlockDemandHistory::default(),
            record_wait: RecordWait::default(),
            last_forged_block: None,
            last_heartbeat_round: None,
            recent_duties: VecDeque::new(),
            blocks_forged: 0,
            slots_missed: 0,
            refused_signature_count: 0,
            due: Timestamp(0),
        };

        let round = network.clock.at(now.wall).map_or(0, |(round, _)| round.0);
        let from = tables::duty_key(Round(round.saturating_sub(ROUNDS_LOADED_AT_START)), Slot(0));
        for (key, value) in tables::entries(db, Table::Duties, from) {
            if let Some((round, slot)) = tables::parse_duty_key(&key)
                && let Some(record) = tables::parse(&value)
            {
                schedule.push_recent(round, slot, &record);
            }
        }
        schedule
    }

    /// How many signatures were refused because they conflict with an earlier one.
    pub(crate) fn refused_signature_count(&self) -> u64 {
        self.refused_signature_count
    }

    /// Whether the slot that began at this time needed a block, as far as this node saw.
    pub(crate) fn was_block_needed(&self, start: Timestamp) -> Option<bool> {
        self.block_demand.was_needed(start)
    }

    /// Milliseconds of wall time from `now` to the next thing to do.
    pub(crate) fn due_in_ms(&self, wall: Timestamp) -> u64 {
        self.due.since(wall)
    }

    /// Whether we have sent the heartbeat of this round since the start.
    pub(crate) fn has_sent_heartbeat(&self, round: Round) -> bool {
        self.last_heartbeat_round == Some(round)
    }

    /// Whether the heartbeat of this round is due. If so, it counts as sent, and the caller must
    /// send it. `is_guarded` means that this event has already written to the sign state, so the
    /// heartbeat waits for the next one.
    pub(crate) fn take_due_heartbeat(
        &mut self,
        now: Now,
        round: Round,
        network: &Network,
        is_guarded: bool,
    ) -> bool {
        // Each member sends at its own pseudo-random moment.
        let draw = hash("heartbeat", &[&self.own_address.0, &round.0.to_be_bytes()]).leading_u64();
        let window_ms = (network.clock.slot_ms * HEARTBEAT_SLOT_PERCENT / 100).max(1);
        let at = network.clock.start_of(round, Slot(0)).plus(draw % window_ms);
        if now.wall < at {
            self.due = self.due.min(at);
            return false;
        }
        if is_guarded {
            self.due = self.due.min(now.wall);
            return false;
        }
        self.last_heartbeat_round = Some(round);
        true
    }

    /// Forges a block if the current slot is ours, its time has come and nothing prevents it. The
    /// caller adds the block to the chain and then calls [`SlotSchedule::record_forged`].
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        inputs: &ForgeInputs,
        signed: &SignState,
    ) -> Option<ForgedBlock> {
        let clock = &inputs.network.clock;
        let now = ctx.now.wall;
        let records_due_at = self.record_wait.update(ctx.now, inputs);
        let has_record = records_due_at.is_some_and(|due_at| due_at <= now);
        self.block_demand.update(now, inputs, has_record);

        let present = clock.at(now);
        self.close_passed_slot(ctx, present);
        let Some((round, slot)) = present else {
            self.due = clock.origin;
            return None;
        };

        self.due = clock.end_of(round, slot);
        // In an idle round there is no need to wake at the end of each slot.
        if is_round_idle(inputs, round, &ctx.db) {
            let round_end = clock.start_of(round.next(), Slot(0));
            let wake_at = round_end.min(now.plus(IDLE_SLEEP_MS_MAX));
            self.due = self.due.max(wake_at);
            self.block_demand.sleep(clock.start_of(round, slot)..self.due);
        }

        // Only a trusted clock can tell that slots have passed.
        if inputs.distrust.is_none() {
            self.record_skipped_slots(ctx, inputs, (round, slot));
        }

        let is_juror = inputs.chain.plan(round).juror(slot) == Some(&self.own_address);
        if !is_juror || round < inputs.network.first_round {
            // The slot may have been ours a moment ago. A late block of the round before can name
            // another seal, and then this round has other jurors. Such a slot does not count as
            // missed.
            self.forget_pending_slot();
            return None;
        }

        // Wake when the records that are still left to the proposers become our job.
        if let Some(due_at) = records_due_at
            && due_at > now
        {
            self.due = self.due.min(due_at);
        }
        self.tick_own_slot(ctx, inputs, signed, &OwnSlot::new(inputs, round, slot, has_record))
    }

    /// Records our pending slot as missed, unless it is still the present one.
    fn close_passed_slot(&mut self, ctx: &mut EventContext, present: Option<(Round, Slot)>) {
        debug_assert!(self.pending_own_slot.is_some() || self.last_failure.is_none());
        let Some((round, slot)) = self.pending_own_slot else { return };
        if present != Some((round, slot)) {
            self.record_outcome(ctx, round, slot, DutyRecord::Missed(self.miss_reason()));
        }
    }

    fn forget_pending_slot(&mut self) {
        self.pending_own_slot = None;
        self.last_failure = None;
    }

    /// The part of `tick` for a slot of ours.
    fn tick_own_slot(
        &mut self,
        ctx: &mut EventContext,
        inputs: &ForgeInputs,
        signed: &SignState,
        own: &OwnSlot,
    ) -> Option<ForgedBlock> {
        let OwnSlot { round, slot, until, .. } = *own;
        if let Some(pace_ms) = own.pace_ms
            && self.may_forge_again_in_slot(inputs.chain, (round, slot))
        {
            return self.forge_again_in_slot(ctx, inputs, signed, pace_ms, until);
        }

        // In a standstill nobody may forge, so nobody misses a turn.
        if !self.is_duty(ctx, inputs, own) || inputs.chain.is_full() {
            self.forget_pending_slot();
            return None;
        }

        // We ask about this very slot. If our clock was ahead for a while, later ones may be over
        // already, which says nothing about this one.
        let is_pending = self.pending_own_slot == Some((round, slot));
        if !is_pending && is_outcome_final(ctx, round, slot, until) {
            return None;
        }
        self.pending_own_slot = Some((round, slot));

        let mut from = own.from;
        if inputs.chain.proposers_forge_in(round) && !own.has_record {
            from = time_beside_proposers(inputs, (round, slot), from, &ctx.db);
        }
        if ctx.now.wall < from {
            self.due = self.due.min(from);
            return None;
        }
        if ctx.now.wall >= until {
            self.record_outcome(ctx, round, slot, DutyRecord::Missed(self.miss_reason()));
            return None;
        }

        match forge(ctx, inputs, signed, round, slot) {
            Ok(forged) => Some(forged),
            Err(why) => {
                self.on_failed_attempt(ctx, &inputs.network.clock, own, why);
                None
            }
        }
    }

    /// Whether we owe the network a block in this slot of ours.
    fn is_duty(&self, ctx: &EventContext, inputs: &ForgeInputs, own: &OwnSlot) -> bool {
        let is_in_time = ctx.now.wall < own.until || self.pending_own_slot.is_some();
        if !inputs.network.clock.is_forging(own.slot) {
            // A seal slot is for records.
            return is_in_time && own.pace_ms.is_some();
        }
        if inputs.chain.beats(own.round).has(own.round) {
            return true;
        }

        // Between beats a slot is a duty only if a block is needed while there is time to forge it.
        is_in_time && (own.has_record || is_block_needed(inputs, own.round, &ctx.db))
    }

    /// Notes why we could not forge, and when to try again.
    fn on_failed_attempt(
        &mut self,
        ctx: &mut EventContext,
        clock: &Clock,
        own: &OwnSlot,
        why: MissReason,
    ) {
        self.last_failure = Some(why);

        // Try again soon even if nothing else happens. Some reasons pass with time alone, such as a
        // header whose body never comes.
        let pause_ms = (clock.slot_ms * FORGE_RETRY_SLOT_PERCENT / 100).max(1);
        self.due = ctx.now.wall.plus(pause_ms).min(own.until);

        if why == MissReason::AlreadySigned {
            self.refused_signature_count += 1;
            self.record_outcome(ctx, own.round, own.slot, DutyRecord::Missed(why));
        }
    }

    /// Records what became of the block that `tick` returned: our own rules have `accepted` it, or
    /// refused it.
    pub(crate) fn record_forged(
        &mut self,
        ctx: &mut EventContext,
        forged: &ForgedBlock,
        accepted: bool,
    ) {
        let ForgedBlock { block, point, .. } = forged;
        let header = &block.header.header;
        let round = header.round;
        let slot = header.slot;
        self.last_forged_block = Some((*point, header.timestamp));

        let record = if accepted {
            let messages = u32::try_from(block.messages.len()).expect("bounded");
            ctx.out.note(Note::Forged { point: *point, round, slot, messages });
            DutyRecord::Forged(point.hash)
        } else {
            DutyRecord::Missed(MissReason::Refused)
        };
        if !header.is_further() {
            self.record_outcome(ctx, round, slot, record);
        }
    }

    /// What `status` shows: the latest duties, and our next slot if there is one in this round or
    /// the next.
    pub(crate) fn status(&self, wall: Timestamp, network: &Network, chain: &Chain) -> Duties {
        let clock = &network.clock;
        let at = clock.at(wall);
        let (round, slot) = at.unwrap_or((network.first_round, Slot(0)));
        let next = [round, round.next()].into_iter().find_map(|candidate| {
            let plan = chain.plan(candidate);
            let first = if candidate == round && at.is_some() { slot.0 + 1 } else { 0 };
            let slot = (first..clock.slots)
                .map(Slot)
                .find(|slot| plan.juror(*slot) == Some(&self.own_address))?;
            let starts_at = clock.start_of(candidate, slot);
            Some(NextDuty { round: candidate, slot, starts_at })
        });
        let recent = self.recent_duties.iter().copied().collect();
        Duties { next, forged: self.blocks_forged, missed: self.slots_missed, recent }
    }

    /// Records as missed those slots of ours that the clock has passed since we last looked, and
    /// that have no record. The process was frozen, or the machine slept; or the clock has jumped
    /// ahead, which looks the same from here.
    fn record_skipped_slots(
        &mut self,
        ctx: &mut EventContext,
        inputs: &ForgeInputs,
        now: (Round, Slot),
    ) {
        let passed = self.upcoming.update(now, &self.own_address, inputs.network, inputs.chain);
        for (round, slot) in passed {
            if ctx.db.get(Table::Duties, &tables::duty_key(round, slot)).is_none() {
                self.record_outcome(ctx, round, slot, DutyRecord::Missed(MissReason::NotRunning));
            }
        }
    }

    /// Why the last attempt to forge failed, or `NotRunning` if there was none.
    fn miss_reason(&self) -> MissReason {
        self.last_failure.unwrap_or(MissReason::NotRunning)
    }

    /// Records how a slot of ours has ended.
    fn record_outcome(
        &mut self,
        ctx: &mut EventContext,
        round: Round,
        slot: Slot,
        record: DutyRecord,
    ) {
        self.forget_pending_slot();
        if let DutyRecord::Missed(why) = record {
            ctx.out.note(Note::SlotMissed { round, slot, why });
        }
        ctx.db.put(Table::Duties, tables::duty_key(round, slot), &record);
        self.push_recent(round, slot, &record);
        match record {
            DutyRecord::Forged(_) => self.blocks_forged += 1,
            DutyRecord::Missed(_) => self.slots_missed += 1,
        }
    }

    /// Adds a duty to those that `status` shows.
    fn push_recent(&mut self, round: Round, slot: Slot, record: &DutyRecord) {
        let (forged, missed) = match record {
            DutyRecord::Forged(hash) => (Some(*hash), None),
            DutyRecord::Missed(why) => (None, Some(*why)),
        };
        self.recent_duties.push_back(Duty { round, slot, forged, missed });
        if self.recent_duties.len() > RECENT_DUTIES_MAX {
            self.recent_duties.pop_front();
        }
    }

    /// Whether our chain ends with our last block, which is of this slot and final.
    fn may_forge_again_in_slot(&self, chain: &Chain, at: (Round, Slot)) -> bool {
        let tip = chain.tip();
        let is_last = self.last_forged_block.is_some_and(|(point, _)| point == tip.point);
        is_last
            && tip.at == Some(at)
            && chain.is_tip_final()
            && !chain.is_behind()
            && !chain.anchor_of(at.0).state.proposers_forge()
    }

    /// Forges another block in our slot, on our own sealed block, if the pace allows it and the
    /// block would hold a record (`docs/protocol/appendix.md`).
    ///
    /// Further blocks are not written to the sign state. We remember our last block only in memory,
    /// so after a restart we forge no more in its slot, and never twice on one parent.
    fn forge_again_in_slot(
        &mut self,
        ctx: &EventContext,
        inputs: &ForgeInputs,
        signed: &SignState,
        pace_ms: u64,
        until: Timestamp,
    ) -> Option<ForgedBlock> {
        let now = ctx.now.wall;
        let (_, pause_start) = self.last_forged_block.as_mut()?;
        if now >= until || inputs.distrust.is_some() {
            return None;
        }

        let pause_end = pause_start.plus(pace_ms);
        if now < pause_end {
            self.due = self.due.min(pause_end);
            return None;
        }
        if inputs.signing_blocked.is_some() {
            self.due = self.due.min(now.plus(pace_ms));
            return None;
        }

        let (round, _) = inputs.chain.tip().at?;
        let is_marked = true;
        if let Ok((block, rejected_txs)) = build_block(now, inputs, round, is_marked) {
            let holds_record = block.messages.iter().any(|tx| record_number(tx).is_some());
            if holds_record {
                let point = block.header.point();
                return Some(ForgedBlock { block, point, signed: *signed, rejected_txs });
            }
        }

        // No waiting record fits: its writer's share is used up, or the record before it is missing.
        // Put the next attempt off, so that we do not build a block after every event.
        *pause_start = now.plus(inputs.network.clock.slot_ms * FORGE_RETRY_SLOT_PERCENT / 100);
        self.due = self.due.min(pause_start.plus(pace_ms));
        None
    }
}

impl OwnSlot {
    fn new(inputs: &ForgeInputs, round: Round, slot: Slot, has_record: bool) -> OwnSlot {
        let mut pace_ms = None;
        if has_record {
            pace_ms = inputs.chain.anchor_of(round).state.min_block_interval_ms();
        }
        let (from_percent, until_percent) = match pace_ms {
            Some(_) => PACED_FORGE_WINDOW_PERCENT,
            None => (FORGE_FROM_SLOT_PERCENT, FORGE_UNTIL_SLOT_PERCENT),
        };

        let clock = &inputs.network.clock;
        let start = clock.start_of(round, slot);
        let from = start.plus(clock.slot_ms * from_percent / 100);
        let until = start.plus(clock.slot_ms * until_percent / 100);
        OwnSlot { round, slot, has_record, pace_ms, from, until }
    }
}

/// When we may begin to forge in our slot, on a network where proposers forge too. Our block would
/// lose against a proposal that is under way or about to come. So we wait for the pause that the
/// voters make for us, but at most for half the slot, since no pause comes without a quorum.
fn time_beside_proposers(
    inputs: &ForgeInputs,
    at: (Round, Slot),
    usual: Timestamp,
    db: &dyn DbView,
) -> Timestamp {
    let clock = &inputs.network.clock;
    let (round, slot) = at;
    let start = clock.start_of(round, slot);
    if is_awaited(inputs, at, db) {
        start
    } else if inputs.is_voting || inputs.mempool.has_waiting_record() {
        start.plus(clock.slot_ms * SYNC_WAIT_SLOT_PERCENT / 100)
    } else {
        usual
    }
}

/// Whether the outcome of the current slot is recorded for good. A miss that is on record before
/// the deadline `until` was written while our clock was ahead. We may then still forge, unless our
/// key has already signed a block for the slot.
fn is_outcome_final(ctx: &EventContext, round: Round, slot: Slot, until: Timestamp) -> bool {
    let Some(record) = ctx.db.get(Table::Duties, &tables::duty_key(round, slot)) else {
        return false;
    };
    let is_final = match tables::parse(&record) {
        Some(DutyRecord::Missed(why)) => {
            matches!(why, MissReason::AlreadySigned | MissReason::Refused)
        }
        Some(DutyRecord::Forged(_)) | None => true,
    };
    is_final || ctx.now.wall >= until
}

/// Whether there is a reason for a block outside a beat, apart from records.
fn is_block_needed(inputs: &ForgeInputs, round: Round, db: &dyn DbView) -> bool {
    let chain = inputs.chain;
    inputs.mempool.has_waiting_statement()
        || inputs.evidence.due(chain.state(), round, chain.sealed().seal).next().is_some()
        || chain.has_unnamed_change()
        || chain.has_unsealed_message(db)
}

/// Whether nothing can happen in the slots of this round unless an input arrives: it has neither
/// duties nor tests, and all is sealed.
fn is_round_idle(inputs: &ForgeInputs, round: Round, db: &dyn DbView) -> bool {
    let chain = inputs.chain;
    chain.tip().point == chain.sealed().checkpoint.point()
        && !inputs.mempool.has_waiting_record()
        && !inputs.is_voting
        && inputs.signing_blocked.is_none()
        && ![round, round.next()].into_iter().any(|round| chain.beats(round).has(round))
        && !chain.is_behind()
        && !is_block_needed(inputs, round, db)
}

//! Decides from the sealed chain what became of this node's turns.
//!
//! The table of duties says what the node did in each of its slots. That is not what counts: the
//! network may have dropped the block, and a node that was off has no record at all. A node that was
//! cut off has even drawn other jurors than the network. So when a round is sealed, [`TurnLog`]
//! corrects the missed slots in the table by the round's real jurors. It writes nothing while all is
//! well. [`judge`] compares a record with the chain, and whatever shows turns asks [`TurnView`].

use std::cell::RefCell;
use std::collections::VecDeque;

use super::Node;
use super::replica::Replica;
use crate::contract::event_context::EventContext;
use crate::contract::note::MissReason;
use crate::contract::pruned::{self, Floor};
use crate::contract::tables::{self, DbView, DutyRecord, Table};
use crate::homes::line::HomeLine;
use crate::report::turns::{PastTurn, TurnOutcome};
use crate::types::address::Address;
use crate::types::clock::{DAY_MS, Height, Round, SealIndex, Slot, Timestamp};
use crate::types::header::SignedHeader;
use crate::types::point::Point;

/// How many of the newest turns are listed. As many older ones that have failed are listed too.
const LISTED_MAX: usize = 64;
/// How many of the newest records are searched for failed turns, and how far back.
const SEARCHED_MAX: usize = 256;
const SEARCHED_MS: u64 = 30 * DAY_MS;
/// The most records that one event judges.
const JUDGED_PER_EVENT_MAX: usize = 256;
/// A node that has had no event for a slot plus this time counts as frozen. Even an idle node wakes
/// more often than that.
const FROZEN_AFTER_MS: u64 = 6_000;

/// When a turn is: its round and its slot.
type Place = (Round, Slot);

/// Follows the seals, and judges each turn once when its round is sealed.
pub(super) struct TurnLog {
    /// The first round whose records are not corrected yet.
    next_round: Round,
    /// The first slot that is not judged yet. It is not after the start of `next_round`.
    next_to_judge: Place,
    /// Earlier slots never count as missed. It is the time of the start if the database is empty,
    /// and otherwise 0.
    known_since: Timestamp,
    /// Since when the node has run without a break.
    awake_since: Timestamp,
    last_event_at: Timestamp,
    /// The turns that the last event has judged.
    just_sealed: Vec<PastTurn>,
    /// The newest sealed turns, and `next_round` at the time when they were read.
    cache: RefCell<(Round, Vec<PastTurn>)>,
}

/// A node's turns, with the causes that its board knows.
pub struct TurnView<'a> {
    pub node: &'a Node,
    pub line: &'a HomeLine,
}

impl TurnLog {
    pub(super) fn new(replica: &Replica, now: Timestamp) -> TurnLog {
        let next_round = first_unsealed_round(replica);
        let is_new = replica.chain().tip().at.is_none();
        TurnLog {
            next_round,
            next_to_judge: (next_round, Slot(0)),
            known_since: if is_new { now } else { Timestamp(0) },
            awake_since: now,
            last_event_at: now,
            just_sealed: Vec::new(),
            cache: RefCell::default(),
        }
    }

    /// Forgets what the last event has judged, and notices if the node was frozen since then.
    pub(super) fn begin_event(&mut self, now: Timestamp, replica: &Replica) {
        let pause_ms = now.since(self.last_event_at);
        self.last_event_at = now;
        if pause_ms > replica.network.clock.slot_ms + FROZEN_AFTER_MS {
            self.awake_since = now;
        }
        self.just_sealed.clear();
    }

    /// Judges the turns of newly sealed rounds. Call it at the end of each event.
    pub(super) fn judge_sealed_rounds(&mut self, ctx: &mut EventContext, replica: &Replica) {
        let first_unsealed = first_unsealed_round(replica);
        let end = (first_unsealed, Slot(0));
        if self.next_to_judge >= end {
            return;
        }

        self.correct_records(ctx, replica);
        self.next_round = first_unsealed;

        let mut sealed = records_from(&ctx.db, self.next_to_judge).take_while(|(at, _)| *at < end);
        let batch = sealed.by_ref().take(JUDGED_PER_EVENT_MAX);
        self.just_sealed = batch.map(|(at, record)| judge(replica, &ctx.db, at, &record)).collect();
        self.next_to_judge = sealed.next().map_or(end, |(at, _)| at);
    }

    /// Records the slots that we missed without noticing, and deletes misses in slots of others.
    fn correct_records(&self, ctx: &mut EventContext, replica: &Replica) {
        for draw in replica.chain().draws_from(self.next_round) {
            for (slot, juror) in (0..).map(Slot).zip(&draw.jurors) {
                let at = (draw.round, slot);
                let key = tables::duty_key(draw.round, slot);
                if *juror != replica.own_address {
                    if let Some(DutyRecord::Missed(_)) = record_at(&ctx.db, at) {
                        ctx.db.delete(Table::Duties, key);
                    }
                } else if draw.is_beat
                    && let Some(record) = self.unrecorded_miss(replica, &ctx.db, at)
                {
                    ctx.db.put(Table::Duties, key, &record);
                }
            }
        }
    }

    /// The record for a past slot of ours in a beat, if it has neither a record nor a block.
    fn unrecorded_miss(&self, replica: &Replica, db: &dyn DbView, at: Place) -> Option<DutyRecord> {
        let (round, slot) = at;
        let start = replica.network.clock.start_of(round, slot);
        let is_missed = replica.network.clock.is_forging(slot)
            && start >= self.known_since
            && record_at(db, at).is_none()
            && own_block(replica, db, at).is_none()
            && !was_chain_full(replica, db, at);
        // If the node was running, it has overlooked its slot because it lacked the seal from which
        // the jurors were drawn.
        let why =
            if start < self.awake_since { MissReason::NotRunning } else { MissReason::Behind };
        is_missed.then_some(DutyRecord::Missed(why))
    }
}

impl TurnView<'_> {
    /// The turns whose rounds the node's last event has sealed. Each turn is among them once.
    pub fn just_sealed(node: &Node) -> &[PastTurn] {
        &node.turns.just_sealed
    }

    /// The jurors of a sealed round, and whether it was a beat. They are known for the newest rounds
    /// that were sealed since the start.
    pub fn sealed_draw(&self, round: Round) -> Option<(&[Address], bool)> {
        let draw = self.node.replica.chain().draws_from(round).next()?;
        (draw.round == round).then_some((&draw.jurors[..], draw.is_beat))
    }

    /// What became of one slot in which the node did what `record` says.
    pub fn judge(&self, db: &dyn DbView, at: Place, record: &DutyRecord) -> PastTurn {
        self.explain(judge(&self.node.replica, db, at, record))
    }

    /// The newest turns, and older ones that have failed. The oldest comes first.
    pub fn recent(&self, db: &dyn DbView, now: Timestamp) -> Vec<PastTurn> {
        let mut turns = self.sealed_turns(db);
        turns.extend(self.unsealed_turns(db, now));
        let newest = turns.split_off(turns.len().saturating_sub(LISTED_MAX));
        turns.retain(PastTurn::has_failed);
        turns.drain(..turns.len().saturating_sub(LISTED_MAX));
        turns.into_iter().chain(newest).map(|turn| self.explain(turn)).collect()
    }

    fn explain(&self, turn: PastTurn) -> PastTurn {
        turn.explained(self.line.verdicts.own(), self.node.replica.network.clock.slot_ms)
    }

    fn sealed_turns(&self, db: &dyn DbView) -> Vec<PastTurn> {
        let Node { replica, turns: log, .. } = self.node;
        let (cached_until, turns) = &mut *log.cache.borrow_mut();
        if *cached_until < log.next_round {
            let records = newest_records(replica, db, *cached_until, log.next_round);
            *cached_until = log.next_round;
            turns.extend(records.iter().map(|(at, record)| judge(replica, db, *at, record)));
            turns.drain(..turns.len().saturating_sub(SEARCHED_MAX));
        }
        turns.clone()
    }

    fn unsealed_turns(&self, db: &dyn DbView, now: Timestamp) -> Vec<PastTurn> {
        let Node { replica, turns: log, .. } = self.node;
        let chain = replica.chain();
        let Some(present) = replica.network.clock.at(now) else { return Vec::new() };
        let (present_round, _) = present;
        let mut records =
            Vec::from(newest_records(replica, db, log.next_round, present_round.next()));

        // The jurors of a round are known only if our chain reaches it.
        if let Some((tip_round, _)) = chain.tip().at
            && !chain.is_behind()
        {
            let first = present_round.previous().max(log.next_round);
            let last = present_round.min(tip_round.next());
            let rounds = (first.0..=last.0).map(Round);
            for round in rounds.filter(|round| chain.beats(*round).has(*round)) {
                for (slot, juror) in (0..).map(Slot).zip(&chain.plan(round).jurors) {
                    let at = (round, slot);
                    if *juror == replica.own_address
                        && at < present
                        && let Some(miss) = log.unrecorded_miss(replica, db, at)
                    {
                        records.push((at, miss));
                    }
                }
            }
        }

        records.retain(|(at, _)| *at <= present);
        records.sort_by_key(|(at, _)| *at);
        records.iter().map(|(at, record)| judge(replica, db, *at, record)).collect()
    }
}

/// Decides the outcome of a turn in which the node did what `record` says.
fn judge(replica: &Replica, db: &dyn DbView, at: Place, record: &DutyRecord) -> PastTurn {
    let (round, slot) = at;
    let sealed = replica.chain().sealed().checkpoint.closes(round);
    let (outcome, hash, why) = match (final_own_block(replica, db, at), record) {
        (Some(block), _) => (TurnOutcome::Forged, Some(block.hash), None),
        (None, DutyRecord::Missed(why)) => (TurnOutcome::Missed, None, Some(*why)),
        (None, DutyRecord::Forged(hash)) if !sealed => (TurnOutcome::Pending, Some(*hash), None),
        (None, DutyRecord::Forged(hash)) if pruned::is_round_below(db, round) => {
            (TurnOutcome::Unknown, Some(*hash), None)
        }
        (None, DutyRecord::Forged(hash)) => (TurnOutcome::Lost, Some(*hash), None),
    };
    let starts_at = replica.network.clock.start_of(round, slot);
    PastTurn { round, slot, starts_at, outcome, sealed, hash, why, outage: None }
}

/// Like [`own_block`], but only if that block is final.
fn final_own_block(replica: &Replica, db: &dyn DbView, at: Place) -> Option<Point> {
    let (round, _) = at;
    if round > replica.chain().seals().adopted().round {
        return None;
    }
    own_block(replica, db, at).filter(|block| block.height <= replica.sealed_height())
}

/// The block with which our key fills a slot on the best chain.
fn own_block(replica: &Replica, db: &dyn DbView, at: Place) -> Option<Point> {
    let chain = replica.chain();

    // Most turns are recent. Searching from the tip leaves the old parts of the card alone.
    let floor = Floor::of(db).height.0;
    let mut low = chain.tip().point.height.0;
    let mut step = 4;
    while low > floor && header_at(db, low).is_some_and(|header| place_of(&header) >= at) {
        low = low.saturating_sub(step).max(floor);
        step *= 2;
    }

    let first_height = chain.first_height_from(Height(low), at, db);
    let headers = (first_height.0..).map_while(|height| header_at(db, height));
    let mut of_slot = headers.take_while(|header| place_of(header) == at);
    let first = of_slot.find(|header| !header.header.is_further())?;
    (first.header.forger == replica.key.public()).then(|| first.point())
}

fn header_at(db: &dyn DbView, height: u64) -> Option<SignedHeader> {
    pruned::header_at(db, Height(height)).map(|stored| stored.header)
}

fn place_of(header: &SignedHeader) -> Place {
    (header.header.round, header.header.slot)
}

/// Whether the chain before a slot had as many unsealed blocks as it may, so that nobody could forge.
fn was_chain_full(replica: &Replica, db: &dyn DbView, at: Place) -> bool {
    let chain = replica.chain();
    let height = chain.first_height_from(Floor::of(db).height, at, db);
    let Some(before) = pruned::header_at(db, Height(height.0 - 1)) else { return false };

    let sealed = tables::checkpoint(db, before.header.header.seal.index);
    let sealed_height = sealed.map_or(Floor::of(db).height, |checkpoint| checkpoint.height);
    chain.seals().is_too_far_above(sealed_height, height)
}

fn first_unsealed_round(replica: &Replica) -> Round {
    let seal = &replica.chain().sealed().checkpoint;
    if seal.index == SealIndex::GENESIS { replica.network.first_round } else { seal.round.next() }
}

fn record_at(db: &dyn DbView, (round, slot): Place) -> Option<DutyRecord> {
    tables::parse(&db.get(Table::Duties, &tables::duty_key(round, slot))?)
}

fn records_from(
    db: &dyn DbView,
    (round, slot): Place,
) -> impl Iterator<Item = (Place, DutyRecord)> {
    let rows = tables::entries(db, Table::Duties, tables::duty_key(round, slot));
    rows.filter_map(|(key, value)| Some((tables::parse_duty_key(&key)?, tables::parse(&value)?)))
}

/// The last records of the rounds from `from` up to before `until`, oldest first. Tables can only be
/// read forwards, so this reads ever longer spans of rounds, each before the last.
fn newest_records(
    replica: &Replica,
    db: &dyn DbView,
    from: Round,
    until: Round,
) -> VecDeque<(Place, DutyRecord)> {
    let searched_rounds = SEARCHED_MS / replica.network.clock.round_ms();
    let from = from.0.max(until.0.saturating_sub(searched_rounds));

    let mut found = VecDeque::new();
    let mut until = until.0;
    let mut span = 8;
    while until > from && found.len() < SEARCHED_MAX {
        let start = until.saturating_sub(span).max(from);
        let records = records_from(db, (Round(start), Slot(0)));
        let mut older = VecDeque::new();
        for record in records.take_while(|((round, _), _)| round.0 < until) {
            older.push_back(record);
            if older.len() + found.len() > SEARCHED_MAX {
                older.pop_front();
            }
        }

        older.append(&mut found);
        found = older;
        until = start;
        span *= 2;
    }
    found
}

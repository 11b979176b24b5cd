//! Remembers in which slots a block was needed, whoever their juror was.
//!
//! Between beats a juror forges only if a message waits. The chain does not say when that was so,
//! and so cannot tell an idle slot from a missed one. A node that is connected sees the waiting
//! messages itself. It keeps that in memory only, because an idle node must not write to its card.
//! Of all other slots it knows nothing.

use std::collections::VecDeque;
use std::ops::Range;

use crate::blocks::chain::Chain;
use crate::types::clock::{Monotonic, Now, Round, Slot, Timestamp};
use crate::types::point::Point;
use crate::validator::forging::ForgeInputs;

/// How many runs of slots are remembered. A client's write adds two at most.
const SLOT_RUNS_MAX: usize = 2_048;

/// In which slots a block was needed, as far as this node has seen since its start.
#[derive(Debug, Default)]
pub(crate) struct BlockDemandHistory {
    /// The runs of observed slots, oldest first. They do not overlap.
    runs: VecDeque<SlotRun>,
    /// The slot of the last update.
    last_update_slot: Option<(Round, Slot)>,
    /// Since when the mempool has had a message for a block, without a break.
    txs_waiting_since: Option<Timestamp>,
    /// Whether a record waited for a juror at the last update.
    had_record: bool,
    /// The idle slots that may end without an update.
    asleep: Option<Range<Timestamp>>,
}

/// Slots in a row, of which all needed a block, or none.
#[derive(Debug)]
struct SlotRun {
    from: Timestamp,
    until: Timestamp,
    was_block_needed: bool,
}

/// How long records have waited without a new block.
#[derive(Debug, Default)]
pub(crate) struct RecordWait {
    /// The tip on which records wait, and since when they do.
    since: Option<(Point, Monotonic)>,
}

impl RecordWait {
    /// Returns from when on the waiting records are a juror's job, or `None` if none waits. Where
    /// proposers forge, that is only after a whole slot, so that blocks go on without a quorum.
    pub(crate) fn update(&mut self, now: Now, inputs: &ForgeInputs) -> Option<Timestamp> {
        if !inputs.mempool.has_waiting_record() {
            self.since = None;
            return None;
        }

        let tip = inputs.chain.tip().point;
        let since = match self.since {
            Some((point, since)) if point == tip => since,
            _ => now.mono,
        };
        self.since = Some((tip, since));

        if !inputs.chain.proposers_forge_at(now.wall) {
            return Some(now.wall);
        }
        let due = since.plus(inputs.network.clock.slot_ms);
        Some(now.wall.plus(due.since(now.mono)))
    }
}

impl BlockDemandHistory {
    /// Whether the slot that began at this time needed a block. `None` if we did not see it.
    pub(crate) fn was_needed(&self, start: Timestamp) -> Option<bool> {
        if self.asleep.as_ref().is_some_and(|asleep| asleep.contains(&start)) {
            return Some(false);
        }
        let run = self.runs.get(self.runs.partition_point(|run| run.until <= start))?;
        (run.from <= start).then_some(run.was_block_needed)
    }

    /// Notes that no block is needed in this time, unless an update comes first. That counts only
    /// if we have seen the slot before it.
    pub(crate) fn sleep(&mut self, time: Range<Timestamp>) {
        let has_seen_slot_before = self.runs.back().is_some_and(|run| run.until == time.start);
        self.asleep = has_seen_slot_before.then_some(time);
    }

    /// Notes whether messages are waiting, and classifies the slots that have ended. Call it after
    /// each event and at the end of each slot. `has_record` says whether a record waits for a juror.
    pub(crate) fn update(&mut self, now: Timestamp, inputs: &ForgeInputs, has_record: bool) {
        let at = inputs.network.clock.at(now);
        if let Some(last) = self.last_update_slot
            && Some(last) != at
        {
            self.record_finished_slots(last, now, inputs);
        }
        self.last_update_slot = at;
        self.had_record = has_record;
        self.asleep = None;

        if has_record || inputs.mempool.has_waiting_statement() {
            self.txs_waiting_since.get_or_insert(now);
        } else {
            self.txs_waiting_since = None;
        }
    }

    /// Records for each finished slot from `first` on whether it needed a block.
    fn record_finished_slots(
        &mut self,
        first: (Round, Slot),
        now: Timestamp,
        inputs: &ForgeInputs,
    ) {
        let clock = &inputs.network.clock;
        let chain = inputs.chain;
        let (first_round, first_slot) = first;
        let mut from = clock.start_of(first_round, first_slot);

        // If the clock was set back, these slots come a second time. Forget the first.
        while self.runs.back().is_some_and(|run| run.until > from.min(now)) {
            self.runs.pop_back();
        }

        // A node that is cut off, has slept or is behind has not seen which messages waited, so
        // these slots stay unknown.
        let (connected, _) = inputs.peers.count_sharing_tip(&chain.tip().point);
        let is_alone = connected == 0 && inputs.peers.dial_list_len() > 0;
        let has_slept = now.since(from) > clock.round_ms() + clock.slot_ms;
        if is_alone || has_slept || chain.is_behind() {
            return;
        }

        // A juror's block shows that one was needed, even if we saw no message wait for it.
        let forged_slot = slot_of_tip_if_by_juror(chain);

        while let Some((round, slot)) = clock.at(from) {
            let until = from.plus(clock.slot_ms);
            if until > now {
                break;
            }

            let was_block_needed =
                self.was_block_expected(round, slot, inputs) || forged_slot == Some((round, slot));
            self.add(SlotRun { from, until, was_block_needed });
            from = until;
        }
    }

    /// Whether the juror of a slot that has just ended had a reason to forge.
    fn was_block_expected(&self, round: Round, slot: Slot, inputs: &ForgeInputs) -> bool {
        let clock = &inputs.network.clock;
        // A message that came in the second half may not have reached the juror in time.
        let middle = clock.start_of(round, slot).plus(clock.slot_ms / 2);
        let has_message_waited = self.txs_waiting_since.is_some_and(|since| since <= middle);

        if clock.is_forging(slot) {
            // In a beat every forging slot needs a block, even if no message waits.
            has_message_waited || inputs.chain.beats(round).has(round)
        } else {
            // In a seal slot a juror forges only for records.
            has_message_waited && self.had_record
        }
    }

    fn add(&mut self, run: SlotRun) {
        debug_assert!(self.runs.back().is_none_or(|last| last.until <= run.from));
        match self.runs.back_mut() {
            Some(last)
                if last.until == run.from && last.was_block_needed == run.was_block_needed =>
            {
                last.until = run.until;
            }
            _ => self.runs.push_back(run),
        }
        if self.runs.len() > SLOT_RUNS_MAX {
            self.runs.pop_front();
        }
    }
}

/// The round and slot of the tip, unless a proposer has forged it (§24). A proposer's block does not
/// show that the juror of its slot had anything to do.
fn slot_of_tip_if_by_juror(chain: &Chain) -> Option<(Round, Slot)> {
    let tip = chain.tip();
    let header = chain.entry(&tip.point.hash).map(|entry| &entry.header.header);
    // Where proposers forge, their blocks carry the mark that further blocks have elsewhere.
    let is_by_proposer =
        header.is_some_and(|header| header.is_further() && chain.proposers_forge_in(header.round));
    if is_by_proposer { None } else { tip.at }
}

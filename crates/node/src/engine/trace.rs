//! What this node has lately done with each message, and when. It is kept in memory only.

use std::collections::{BTreeMap, VecDeque};

use hypernode_core::contract::note::Note;
use hypernode_core::types::clock::{Height, Timestamp};
use hypernode_core::types::hash::TxId;
use hypernode_core::types::network::Source;

use crate::api_types::{MessageStage, TraceStep};

/// How many recent messages, and how many seals, the trace keeps. That takes about a MiB.
const TRACED_MESSAGES_MAX: usize = 2_048;
/// The same on a coin's network, where boards are small and nearly all messages are heartbeats.
const TRACED_ON_A_COIN_MAX: usize = 256;
const STEPS_PER_MESSAGE_MAX: usize = 12;

/// The history of recent messages, from acceptance to seal.
pub(crate) struct MessageTrace {
    /// The most messages, and the most seals, that are kept.
    capacity: usize,
    steps: BTreeMap<TxId, Vec<TraceStep>>,
    /// The eviction order, oldest first. Invariant: it holds each key of `steps` exactly once.
    eviction_order: VecDeque<TxId>,
    sealed_height_changes: VecDeque<SealedRise>,
    sealed_height: Option<Height>,
}

/// When the sealed height has risen, from what, and to what.
struct SealedRise {
    at: Timestamp,
    from: Height,
    to: Height,
}

impl MessageTrace {
    pub(crate) fn new(source: Source) -> MessageTrace {
        let capacity = match source {
            Source::Members => TRACED_MESSAGES_MAX,
            Source::Ledger => TRACED_ON_A_COIN_MAX,
        };
        MessageTrace {
            capacity,
            steps: BTreeMap::new(),
            eviction_order: VecDeque::new(),
            sealed_height_changes: VecDeque::new(),
            sealed_height: None,
        }
    }

    /// Records a note of the core, if it says that messages were accepted or moved.
    pub(crate) fn record_note(&mut self, at: Timestamp, note: &Note) {
        if let Note::MessageAccepted { id } = note {
            self.add(*id, TraceStep { at, step: MessageStage::Accepted, height: None });
        }
        if let Note::MessagesMoved { point, ids, is_undone } = note {
            let step = if *is_undone { MessageStage::LostInFork } else { MessageStage::InBlock };
            for id in ids {
                self.add(*id, TraceStep { at, step, height: Some(point.height) });
            }
        }
    }

    /// Records that these messages were announced to a peer.
    pub(crate) fn record_announced(&mut self, at: Timestamp, ids: &[TxId]) {
        for id in ids {
            self.add(*id, TraceStep { at, step: MessageStage::Announced, height: None });
        }
    }

    /// Records the time if the sealed height has risen. Called after each event.
    pub(crate) fn record_sealed_height(&mut self, at: Timestamp, height: Height) {
        let before = self.sealed_height.replace(height);
        if let Some(before) = before
            && before < height
        {
            if self.sealed_height_changes.len() == self.capacity {
                self.sealed_height_changes.pop_front();
            }
            self.sealed_height_changes.push_back(SealedRise { at, from: before, to: height });
        }
    }

    /// The recorded steps of a message, oldest first.
    pub(crate) fn steps(&self, id: &TxId) -> Vec<TraceStep> {
        let mut steps = self.steps.get(id).cloned().unwrap_or_default();
        if let Some(last_move) = steps.iter().rfind(|step| step.height.is_some())
            && last_move.step == MessageStage::InBlock
            && let Some(height) = last_move.height
            && let Some(at) = self.sealed_at(height)
        {
            steps.push(TraceStep { at, step: MessageStage::Sealed, height: Some(height) });
        }
        steps
    }

    /// When the block at this height was sealed, if the trace still knows.
    fn sealed_at(&self, height: Height) -> Option<Timestamp> {
        let mut rises = self.sealed_height_changes.iter();
        rises.find(|rise| rise.from < height && height <= rise.to).map(|rise| rise.at)
    }

    fn add(&mut self, id: TxId, step: TraceStep) {
        let steps = self.steps.entry(id).or_default();
        if steps.is_empty() {
            self.eviction_order.push_back(id);
        }
        // Skip repeats: a message is announced to each peer separately.
        if steps.last().is_none_or(|last| (last.step, last.height) != (step.step, step.height)) {
            steps.push(step);
        }
        if steps.len() > STEPS_PER_MESSAGE_MAX {
            steps.remove(0);
        }
        if self.eviction_order.len() > self.capacity
            && let Some(oldest) = self.eviction_order.pop_front()
        {
            self.steps.remove(&oldest);
        }
        debug_assert_eq!(self.eviction_order.len(), self.steps.len());
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::hash::{BlockHash, Hash, hash};
    use hypernode_core::types::point::Point;

    use super::*;

    #[test]
    fn message_is_sealed_only_with_the_block_that_has_it_last_and_old_ones_are_forgotten() {
        let mut trace = MessageTrace::new(Source::Members);
        let id = TxId(Hash::default());
        let moved = |height, is_undone| {
            let point = Point { height: Height(height), hash: BlockHash(Hash::default()) };
            Note::MessagesMoved { point, ids: vec![id], is_undone }
        };
        trace.record_sealed_height(Timestamp(0), Height(4));
        trace.record_note(Timestamp(1), &Note::MessageAccepted { id });
        (2..4).for_each(|at| trace.record_announced(Timestamp(at), &[id]));
        trace.record_note(Timestamp(4), &moved(5, false));
        trace.record_note(Timestamp(5), &moved(5, true));
        trace.record_sealed_height(Timestamp(6), Height(5));
        assert_eq!(trace.steps(&id).last().unwrap().step, MessageStage::LostInFork);
        trace.record_note(Timestamp(7), &moved(6, false));
        trace.record_sealed_height(Timestamp(8), Height(7));
        assert_eq!(
            trace.steps(&id).iter().map(|it| it.at.0).collect::<Vec<_>>(),
            [1, 2, 4, 5, 7, 8]
        );
        for number in 0..TRACED_MESSAGES_MAX {
            trace.record_announced(Timestamp(9), &[TxId(hash("other", &[&number.to_be_bytes()]))]);
        }
        assert_eq!((trace.steps(&id), trace.steps.len()), (Vec::new(), TRACED_MESSAGES_MAX));
    }
}

//! Counts the node's turns as their rounds are sealed. The counts outlast a core that is reopened.

use std::cell::RefCell;
use std::collections::BTreeMap;

use hypernode_core::contract::status::Duties;
use hypernode_core::node::{Node, TurnView};
use hypernode_core::report::turns::{TurnCounts, TurnOutcome};
use hypernode_core::types::clock::Timestamp;

use crate::api_types::TurnsDocument;
use crate::disk::status_history::{HOUR_MS, HOURS_KEPT};

/// The turns of the rounds that were sealed since the process started.
#[derive(Default)]
pub(crate) struct TurnTally {
    /// These counts never go down.
    pub sealed: TurnCounts,
    /// The counts that the history has not taken yet, by the hour of the turn.
    pub by_hour: RefCell<BTreeMap<Timestamp, TurnCounts>>,
    /// When the present core was opened, and how many of the blocks that it forged were lost.
    core_opened_at: Option<Timestamp>,
    lost_by_core: u64,
}

impl TurnTally {
    /// Call this once after each event of the core.
    pub(super) fn count(&mut self, node: &Node, now: Timestamp) {
        let opened_at = *self.core_opened_at.get_or_insert(now);
        let by_hour = self.by_hour.get_mut();
        for turn in TurnView::just_sealed(node) {
            self.sealed.add(turn);
            let is_of_core = node.network().clock.end_of(turn.round, turn.slot) > opened_at;
            if turn.outcome == TurnOutcome::Lost && is_of_core {
                self.lost_by_core += 1;
            }

            let hour = Timestamp(turn.starts_at.0 / HOUR_MS * HOUR_MS);
            by_hour.entry(hour).or_default().add(turn);
            if by_hour.len() as u64 > HOURS_KEPT {
                by_hour.pop_first();
            }
        }
    }

    pub(super) fn on_core_reopened(&mut self) {
        self.core_opened_at = None;
        self.lost_by_core = 0;
    }

    /// Corrects the core's account of what it did by what the sealed chain says.
    pub(crate) fn correct(&self, duties: &mut Duties, turns: &TurnsDocument) {
        duties.forged = duties.forged.saturating_sub(self.lost_by_core);
        duties.missed = turns.counts.missed;
        duties.recent = turns.recent.iter().map(|turn| turn.to_duty()).collect();
    }
}

//! When a node prunes: once a day, in small steps.
//!
//! With `Keep::Auto`, a node whose room is exhausted first keeps a day. If that frees too little,
//! it keeps only the last rounds, since the alternative is to refuse writes.

use super::calls::SnapshottedBlockPruner;
use super::policy::{DiskPressure, Keep, Retention};
use super::sweep::{self, PruneLimit, PruneStepOutcome};
use crate::blocks::chain::Chain;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::pruned::{self, Floor};
use crate::contract::tables::DbView;
use crate::records::index::RecordIndex;
use crate::types::clock::Monotonic;

/// The pause between two steps. It leaves most of the time to other work.
const PAUSE_BETWEEN_STEPS_MS: u64 = 50;
/// By this time after a pass, the driver has measured how much room it has made.
pub(super) const MEASUREMENT_DELAY_MS: u64 = 1_500;

/// Schedules the passes of pruning, and runs each in small steps.
#[derive(Default)]
pub(crate) struct Pruner {
    retention: Retention,
    is_paused: bool,
    /// How many passes have begun with `Keep::Auto` since room became exhausted.
    passes_while_exhausted: u8,
    /// The pass that is under way, and the floor before it.
    current_pass: Option<(PruneLimit, Floor)>,
    /// The last phase of the current pass, which deletes calls that snapshots cover.
    snapshotted_blocks: Option<SnapshottedBlockPruner>,
    next_step_at: Monotonic,
}

impl Pruner {
    /// Takes the setting, and how much room is left. While `is_paused`, nothing is deleted.
    pub(crate) fn set_retention(&mut self, retention: Retention, is_paused: bool) {
        if retention != self.retention {
            self.next_step_at = Monotonic(0);
            self.passes_while_exhausted = 0;
        }
        // A pass goes on when it has made room. Otherwise the database would stay at the threshold,
        // and prune all day.
        if retention.keep != self.retention.keep || retention.room > self.retention.room {
            self.current_pass = None;
        }
        self.retention = retention;
        self.is_paused = is_paused;
    }

    /// Abandons the current pass and schedules a new one, because a jump has replaced the chain.
    pub(crate) fn restart(&mut self) {
        self.current_pass = None;
        self.next_step_at = Monotonic(0);
    }

    pub(crate) fn retention(&self) -> Retention {
        self.retention
    }

    /// For how long blocks are kept at present. `None` if none are pruned.
    pub(crate) fn keep_ms(&self, round_ms: u64) -> Option<u64> {
        if self.keeps_minimum() { Some(round_ms) } else { self.retention.keep_ms() }
    }

    /// Whether room is still exhausted, although all is pruned that can be.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.keeps_minimum() && !self.is_running() && !self.is_paused
    }

    fn keeps_minimum(&self) -> bool {
        self.passes_while_exhausted > 1
    }

    pub(crate) fn is_running(&self) -> bool {
        self.current_pass.is_some()
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        let has_work = self.current_pass.is_some() || self.retention.keep_ms().is_some();
        (has_work && !self.is_paused).then_some(self.next_step_at)
    }

    /// Prunes one step if it is time. Returns true when a pass ends that has raised the floor.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        chain: &Chain,
        index: &mut RecordIndex,
    ) -> bool {
        let now = ctx.now.mono;
        let network = chain.network();
        if self.due().is_none_or(|at| now < at) {
            return false;
        }

        let (limit, before) = match self.current_pass {
            Some(pass) => pass,
            None => self.begin_pass(&ctx.db, chain),
        };

        // A pass first deletes old blocks without records. Then it deletes those whose records a
        // snapshot covers, unless records are still being fetched.
        let mut progress = match &mut self.snapshotted_blocks {
            Some(calls) => calls.step(&mut ctx.db, index),
            None => sweep::prune_step(&mut ctx.db, network, limit),
        };
        let has_no_gap = pruned::missing_records(&ctx.db).is_none();
        if progress == PruneStepOutcome::Done && self.snapshotted_blocks.is_none() && has_no_gap {
            let calls = self.snapshotted_blocks.insert(SnapshottedBlockPruner::new(&ctx.db, limit));
            progress = calls.step(&mut ctx.db, index);
        }

        if progress == PruneStepOutcome::More {
            self.next_step_at = now.plus(PAUSE_BETWEEN_STEPS_MS);
            return false;
        }

        self.next_step_at = now.plus(self.pause_between_passes_ms(network.clock.round_ms()));
        self.current_pass = None;
        let floor = Floor::of(&ctx.db).height;
        let has_risen = floor != before.height;
        if has_risen {
            ctx.out.note(Note::Pruned { below: floor });
        }
        has_risen
    }

    /// Begins a pass, and returns its limit and the floor before it.
    fn begin_pass(&mut self, db: &dyn DbView, chain: &Chain) -> (PruneLimit, Floor) {
        self.snapshotted_blocks = None;
        if self.retention == (Retention { keep: Keep::Auto, room: DiskPressure::Exhausted }) {
            self.passes_while_exhausted = self.passes_while_exhausted.saturating_add(1);
        }

        let newest = chain.sealed().checkpoint.round;
        let anchor = chain.oldest_state_index(db);
        let limit = if self.keeps_minimum() {
            PruneLimit::minimal(db, newest, anchor)
        } else {
            let keep_ms = self.retention.keep_ms().unwrap_or(u64::MAX);
            PruneLimit::new(db, chain.network(), newest, anchor, keep_ms)
        };
        let pass = (limit, Floor::of(db));
        self.current_pass = Some(pass);
        pass
    }

    fn pause_between_passes_ms(&self, round_ms: u64) -> u64 {
        match self.passes_while_exhausted {
            0 => self.retention.pass_ms(round_ms).unwrap_or(0),
            1 => MEASUREMENT_DELAY_MS,
            _ => round_ms,
        }
    }
}

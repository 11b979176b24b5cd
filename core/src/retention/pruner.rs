//! When a node prunes: once a day, in small steps, and not what a member with an older program
//! still needs.
//!
//! With `Keep::Auto`, a node whose room is exhausted first keeps a day. If that frees too little,
//! it keeps only the last rounds, since the alternative is to refuse writes.

use super::calls::SnapshottedBlockPruner;
use super::policy::{Keep, Retention, Room};
use super::sweep::{self, PruneLimit, PruneStepOutcome};
use crate::blocks::chain::Chain;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::pruned::{self, Floor};
use crate::contract::tables::Reader;
use crate::membership::versions::{self, MemberVersions};
use crate::p2p::peers::Peers;
use crate::records::index::RecordIndex;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::tx::Tx;
use crate::types::version::FIRST_WITH_CHECKPOINT_SYNC;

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
    blocking_member: Option<PublicKey>,
}

impl Pruner {
    /// Takes the setting, and how much room is left. While `is_paused`, nothing is deleted.
    pub(crate) fn set_retention(&mut self, retention: Retention, is_paused: bool) {
        if retention != self.retention {
            (self.next_step_at, self.blocking_member) = (Monotonic(0), None);
            self.passes_while_exhausted = 0;
        }
        // A pass goes on when it has made room. Otherwise the database would stay at the threshold,
        // and prune all day.
        if retention.keep != self.retention.keep || retention.room > self.retention.room {
            self.current_pass = None;
        }
        (self.retention, self.is_paused) = (retention, is_paused);
    }

    /// Abandons the current pass and schedules a new one, because a jump has replaced the chain.
    pub(crate) fn restart(&mut self) {
        (self.current_pass, self.next_step_at) = (None, Monotonic(0));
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

    /// The member because of whom the last pass has ended early.
    pub(crate) fn blocking_member(&self) -> Option<PublicKey> {
        self.blocking_member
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
        peers: &Peers,
        versions: &MemberVersions,
        index: &mut RecordIndex,
    ) -> bool {
        let (now, network) = (ctx.now.mono, chain.network());
        if self.due().is_none_or(|at| now < at) {
            return false;
        }

        let sealed = chain.sealed();
        let (limit, before) = self.current_pass.unwrap_or_else(|| self.begin_pass(&ctx.db, chain));

        // A member whose program is too old to jump needs all blocks to catch up, so we keep them
        // unless room is short. Such a member is connected and has reported no floor, or a
        // heartbeat in the block shows its version and it has not updated since.
        let must_prune = self.retention.room >= Room::Short;
        let old_peer = peers
            .ready()
            .find(|peer| peer.masternode && peer.has_blocks_from.is_none() && peer.tip.is_some());
        let is_still_old_member = |key: &PublicKey| {
            versions.runs_version_since(key, FIRST_WITH_CHECKPOINT_SYNC).is_none()
                && sealed.state.member(&network.address_of(key)).is_some()
        };
        let needed_by = |messages: &[Tx]| {
            let old_sender = versions::heartbeat_versions(messages)
                .filter(|(_, version)| *version < FIRST_WITH_CHECKPOINT_SYNC)
                .map(|(sender, _)| sender)
                .find(is_still_old_member);
            if must_prune { None } else { old_peer.and_then(|peer| peer.key).or(old_sender) }
        };

        // A pass first deletes old blocks without records. Then it deletes those whose records a
        // snapshot covers, unless records are still being fetched.
        let mut progress = match &mut self.snapshotted_blocks {
            Some(calls) => calls.step(&mut ctx.db, index),
            None => sweep::prune_step(&mut ctx.db, network, limit, &needed_by),
        };
        let has_no_gap = pruned::missing_records(&ctx.db).is_none();
        if progress == PruneStepOutcome::Done && self.snapshotted_blocks.is_none() && has_no_gap {
            progress = self
                .snapshotted_blocks
                .insert(SnapshottedBlockPruner::new(&ctx.db, limit))
                .step(&mut ctx.db, index);
        }

        let round_ms = network.clock.round_ms();
        (self.blocking_member, self.next_step_at) = match progress {
            PruneStepOutcome::More => (None, now.plus(PAUSE_BETWEEN_STEPS_MS)),
            PruneStepOutcome::NeededBy(member) => (Some(member), now.plus(2 * round_ms)),
            PruneStepOutcome::Done => (None, now.plus(self.pause_between_passes_ms(round_ms))),
        };
        if progress == PruneStepOutcome::More {
            return false;
        }

        self.current_pass = None;
        let floor = Floor::of(&ctx.db).height;
        if floor != before.height {
            ctx.out.note(Note::Pruned { below: floor });
        }
        floor != before.height
    }

    /// Begins a pass, and returns its limit and the floor before it.
    fn begin_pass(&mut self, db: &dyn Reader, chain: &Chain) -> (PruneLimit, Floor) {
        self.snapshotted_blocks = None;
        if self.retention == (Retention { keep: Keep::Auto, room: Room::Exhausted }) {
            self.passes_while_exhausted = self.passes_while_exhausted.saturating_add(1);
        }
        let (newest, anchor) = (chain.sealed().checkpoint.round, chain.oldest_state_index(db));
        let keep_ms = self.retention.keep_ms().unwrap_or(u64::MAX);
        let limit = match self.keeps_minimum() {
            true => PruneLimit::minimal(db, newest, anchor),
            false => PruneLimit::new(db, chain.network(), newest, anchor, keep_ms),
        };
        *self.current_pass.insert((limit, Floor::of(db)))
    }

    fn pause_between_passes_ms(&self, round_ms: u64) -> u64 {
        match self.passes_while_exhausted {
            0 => self.retention.pass_ms(round_ms).unwrap_or(0),
            1 => MEASUREMENT_DELAY_MS,
            _ => round_ms,
        }
    }
}

//! One step of pruning: which rows are deleted, and which stay (`docs/protocol/13-storage.md`).
//!
//! Blocks are looked at from the lowest up. A seal is looked at when no block is left that has it
//! as its anchor. Each step leaves a database that is whole, so a power cut may come between any
//! two.

use std::collections::{BTreeMap, BTreeSet};

use crate::blocks::history;
use crate::contract::pruned::{self, Floor, PruneProgress};
use crate::contract::tables::{self, DbView, Overlay, RowKind, StoredHeader, StoredSeal, Table};
use crate::finality::certificates::voters_after;
use crate::finality::links;
use crate::rules::proof::SignedSeal;
use crate::types::checkpoint::{Checkpoint, Voter};
use crate::types::clock::{DAY_MS, Height, Round, SealIndex};
use crate::types::key::PublicKey;
use crate::types::network::{Network, Source};
use crate::types::point::Point;
use crate::types::tx::Tx;

/// The most rows that one step of pruning writes or deletes.
pub(super) const ROWS_PER_STEP_MAX: usize = 256;
pub(super) const MESSAGES_PER_STEP_MAX: usize = 2_000;
/// The most rows that pruning one block or seal changes: up to two on each level of the tree.
pub(super) const ROWS_PER_PRUNED_ITEM_MAX: usize = 72;
/// The blocks of this many round seals stay, however old they are. A start reads the last rounds
/// that have blocks.
const RECENT_SEALS_KEPT: u64 = 8;
/// A link is kept when 1/N of the voters' weight has changed, so that links share enough voters.
const VOTER_TURNOVER_DIVISOR: u64 = 10;

/// Where pruning stops: it deletes only blocks that are both before `round` and below `height`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PruneLimit {
    pub(super) round: Round,
    height: Height,
}

/// Why a step has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PruneStepOutcome {
    More,
    Done,
}

impl PruneLimit {
    /// Keeps `keep_ms` before the round `newest`, and the last seals up to `anchor`, the oldest
    /// whose state is in use.
    ///
    /// Age counts from a sealed round, so a wrong clock prunes nothing.
    pub(crate) fn new(
        db: &dyn DbView,
        network: &Network,
        newest: Round,
        anchor: SealIndex,
        keep_ms: u64,
    ) -> PruneLimit {
        let round = Round(newest.0.saturating_sub(keep_ms.div_ceil(network.clock.round_ms())));

        let mut oldest_kept = anchor;
        for _ in 0..RECENT_SEALS_KEPT {
            oldest_kept = tables::round_seal_up_to(db, oldest_kept.previous());
        }
        let height = match tables::seal(db, oldest_kept) {
            Some(seal) => seal.checkpoint().height,
            None => Floor::of(db).height,
        };
        PruneLimit { round, height }
    }

    /// Keeps only what a node needs to go on: the blocks from the seal `anchor` on.
    pub(crate) fn minimal(db: &dyn DbView, newest: Round, anchor: SealIndex) -> PruneLimit {
        let height = tables::seal(db, anchor).map_or(Height(0), |seal| seal.checkpoint().height);
        PruneLimit { round: Round(newest.0.saturating_sub(1)), height }
    }
}

/// Prunes the next blocks and seals, within the budget of one step.
pub(crate) fn prune_step(
    db: &mut Overlay,
    network: &Network,
    limit: PruneLimit,
) -> PruneStepOutcome {
    let old_progress = pruned::get(db, RowKind::PruneProgress, &[]).unwrap_or_default();
    let old_floor = Floor::of(db);
    let mut step = PruneStep { db, network, progress: old_progress, floor: old_floor };
    let outcome = step.run(limit);

    let PruneStep { progress, floor, .. } = step;
    if progress != old_progress || floor != old_floor {
        pruned::put(db, RowKind::PruneProgress, &[], &progress);
        pruned::put(db, RowKind::Floor, &[], &floor);
        db.delete(Table::OwnRecords, RowKind::BackfillProgress.key(&[]));
    }
    outcome
}

struct PruneStep<'a, 'b> {
    db: &'a mut Overlay<'b>,
    network: &'a Network,
    progress: PruneProgress,
    floor: Floor,
}

impl PruneStep<'_, '_> {
    fn run(&mut self, limit: PruneLimit) -> PruneStepOutcome {
        // We stop while there is still room for the rows of one more block or seal.
        let written_max = self.db.written() + ROWS_PER_STEP_MAX - ROWS_PER_PRUNED_ITEM_MAX;
        let mut read = 0;
        while self.db.written() <= written_max && read < MESSAGES_PER_STEP_MAX {
            let Some(point) = pruned::block_from(self.db, self.progress.height) else {
                return PruneStepOutcome::Done;
            };
            let Some(stored) = tables::header(self.db, &point) else {
                return PruneStepOutcome::Done;
            };

            // No remaining block needs the seals before this block's anchor, so they go first.
            let seal = self.db.next(Table::Seals, &tables::index_key(self.progress.seal + 1));
            let seal = seal.and_then(|(_, value)| tables::parse::<StoredSeal>(&value));
            if let Some(seal) = seal
                && seal.checkpoint().index < stored.anchor.index
            {
                read += seal.seal.certificate.signatures.len();
                self.prune_seal(&seal);
                continue;
            }

            let round = stored.header.header.round;
            if round >= limit.round || point.height >= limit.height {
                return PruneStepOutcome::Done;
            }

            // The duties of earlier rounds go before the block. Their keys begin with the round.
            if let Some((key, _)) = self.db.next(Table::Duties, &[])
                && key[..] < round.0.to_be_bytes()[..]
            {
                self.db.delete(Table::Duties, key);
                continue;
            }

            let Some(messages) = tables::body(self.db, &point) else {
                return PruneStepOutcome::Done;
            };

            read += 1 + messages.len();
            self.prune_block(&point, &stored, &messages);
        }
        PruneStepOutcome::More
    }

    fn prune_block(&mut self, point: &Point, stored: &StoredHeader, messages: &[Tx]) {
        if super::old_blocks::has_records(messages) {
            self.keep_registry_of_seal(stored.header.header.seal.index);
        } else {
            delete_block(self.db, point);
        }
        history::prune_subtrees_ending_at(self.db, point.height);
        self.progress.height = point.height.next();
        self.floor.height = self.floor.height.max(self.progress.height);
    }

    /// Keeps the registry of a seal, because proofs of records take the writer's name from it.
    fn keep_registry_of_seal(&mut self, index: SealIndex) {
        if self.network.source != Source::Members || index == SealIndex::GENESIS {
            return;
        }
        if let Some((checkpoint, registry)) =
            pruned::seal_and_registry(self.db, self.network, index)
        {
            pruned::put(self.db, RowKind::NamedCheckpoint, &index.to_be_bytes(), &checkpoint);
            pruned::store_registry(self.db, &checkpoint.registry, &registry);
        }
    }

    /// Saves what outlives a seal, and deletes the one before, which was kept to name its signers.
    fn prune_seal(&mut self, stored: &StoredSeal) {
        let checkpoint = stored.checkpoint();
        if !checkpoint.is_quick() {
            self.keep_seal_as_link(checkpoint.index);
            self.keep_only_daily_figures(checkpoint);
        }
        if self.network.source == Source::Members
            && let Some(registry) = &stored.seal.registry
        {
            pruned::store_registry(self.db, &checkpoint.registry, registry);
        }

        if let Some(before) = tables::seal(self.db, self.progress.seal) {
            let candidates =
                BTreeSet::from([self.progress.seal, before.registry_at, before.voters_at]);
            let still_needed = [SealIndex::GENESIS, stored.registry_at, stored.voters_at];
            for index in candidates {
                if !still_needed.contains(&index) {
                    self.db.delete(Table::Seals, tables::index_key(index));
                }
            }
        }

        self.progress.seal = checkpoint.index;
        self.floor.seal = self.floor.seal.max(checkpoint.index + 1);
    }

    fn keep_seal_as_link(&mut self, index: SealIndex) {
        if self.stored_link(index).is_some() {
            self.progress.link = index;
            return;
        }

        let Some(link) = links::signed_seal(self.db, self.network, index) else { return };
        let last_voters = match self.stored_link(self.progress.link) {
            Some(last) => last.voters,
            None => self.voters_after(SealIndex::GENESIS),
        };
        let is_listed = self
            .network
            .checkpoints
            .iter()
            .any(|listed| (self.progress.link..=index).contains(&listed.checkpoint.index));
        let is_last = self.db.get(Table::Seals, &tables::index_key(index + 1)).is_none();
        if is_listed
            || is_last
            || voters_differ_much(&last_voters, &link.voters)
            || voters_differ_much(&last_voters, &self.voters_after(index))
        {
            pruned::put(self.db, RowKind::Link, &index.to_be_bytes(), &link);
            self.progress.link = index;
        }
    }

    fn stored_link(&self, index: SealIndex) -> Option<SignedSeal> {
        pruned::get(self.db, RowKind::Link, &index.to_be_bytes())
    }

    fn voters_after(&self, index: SealIndex) -> Vec<Voter> {
        voters_after(self.db, self.network, index).unwrap_or_default()
    }

    /// The number of the day on which a round's forging ends.
    fn day_of(&self, round: Round) -> u64 {
        self.network.clock.end_of_forging(round).0 / DAY_MS
    }

    /// Keeps only the last figures of each day, with the registry that says who is paid.
    fn keep_only_daily_figures(&mut self, seal: &Checkpoint) {
        let key = seal.round.0.to_be_bytes();
        let next_row = self.db.next(Table::Figures, &seal.round.next().0.to_be_bytes());
        let next_round =
            next_row.and_then(|(key, _)| Some(Round(u64::from_be_bytes(key.try_into().ok()?))));
        if next_round.is_some_and(|round| self.day_of(round) == self.day_of(seal.round)) {
            self.db.delete(Table::Figures, key.to_vec());
        } else if self.db.get(Table::Figures, &key).is_some()
            && let Some((_, registry)) =
                pruned::seal_and_registry(self.db, self.network, seal.index)
        {
            pruned::put(self.db, RowKind::DailyRegistry, &key, &seal.registry);
            pruned::store_registry(self.db, &seal.registry, &registry);
        }
    }
}

/// Deletes a block of the best chain, and keeps its hash for the paths of others.
pub(super) fn delete_block(db: &mut Overlay, point: &Point) {
    db.delete(Table::Main, tables::height_key(point.height));
    db.delete(Table::Headers, tables::point_key(point));
    db.delete(Table::Bodies, tables::point_key(point));
    history::store_leaf_hash(db, point);
}

/// Whether a tenth of the weight has come or gone between two lists of voters.
fn voters_differ_much(old: &[Voter], new: &[Voter]) -> bool {
    if old == new {
        return false;
    }
    let mut weights: BTreeMap<PublicKey, u8> =
        old.iter().map(|voter| (voter.public_key, voter.weight)).collect();
    let total: u64 = weights.values().copied().map(u64::from).sum();

    let mut changed = 0;
    for voter in new {
        let old_weight = weights.remove(&voter.public_key).unwrap_or(0);
        changed += u64::from(voter.weight.abs_diff(old_weight));
    }
    let gone: u64 = weights.into_values().map(u64::from).sum();
    (changed + gone) * VOTER_TURNOVER_DIVISOR >= total
}

//! Checks, at the moment of signing, that a prepare is for a block on its voter's disk. The block
//! must be the tip of the voter's own chain (`docs/protocol.md` §10), or a proposer's block that
//! the voter may prepare (§24).
//!
//! A check at the moment of sending would be too late. A voter without peers sends its vote to the
//! first peer that connects, and a voter that has crashed repeats its last vote after the restart.
//! Its chain has grown by then, but the vote is still valid.

use std::borrow::Cow;
use std::collections::BTreeSet;

use hypernode_core::contract::event::Output;
use hypernode_core::contract::tables::{self, Batch, Table};
use hypernode_core::types::clock::{Round, SealIndex, Slot};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::Step;
use hypernode_core::types::sign::SignRecord;

use super::InvariantChecker;
use crate::disk::Disk;
use crate::host::Host;
use crate::oracle::ValidSeal;

/// Under rules 2, from this view on a seal advances by only one block, or closes the current round.
const SINGLE_STEP_FROM_VIEW: u32 = 3;
/// How far a proposer's block may be dated ahead of a voter's clock.
const AHEAD_MS_MAX: u64 = 2_000;

impl InvariantChecker {
    /// If `outputs` sign a prepare, records whether it matches the host's chain as it will be after
    /// these outputs. This must be done in advance: the vote is guarded before the chain is
    /// written, and the host may crash in between.
    pub(crate) fn check_prepare<'a>(
        &mut self,
        time: u64,
        host: &Host,
        mut outputs: impl Iterator<Item = &'a Output> + Clone,
    ) {
        let guard = outputs.clone().find_map(|output| {
            if let Output::Guard(SignRecord::Vote(vote)) = output { Some(vote) } else { None }
        });
        let Some(record) = guard else { return };
        if record.step != Step::Prepare || !host.honest {
            return;
        }
        let Some(value) = record.value else { return };
        let position = (host.public_key(), record.index, record.view, record.step);
        // A vote that was guarded before is only being repeated after a restart.
        if self.votes.in_sign_state.contains_key(&position) {
            return;
        }
        let batch = outputs.find_map(|output| {
            let Output::Persist(batch) = output else { return None };
            Some(batch)
        });
        let tips = self.voting_tips(host, batch);
        let befores: Vec<ValidSeal> =
            self.oracle.seals_at(record.index.previous()).cloned().collect();
        if !self.is_prepared_block_stored(host, batch, &befores, value) {
            let name = format!("seal {} view {}", record.index, record.view);
            let what = format!("prepares {name} before the block is on its disk");
            self.report_violation(time, self.participants.host_of(&host.public_key()), what);
        }
        let is_proposers = befores.iter().any(|before| {
            self.is_fresh_proposers_block(time, host, &tips, before, (record.view, value))
        });
        let is_single_step = record.view >= SINGLE_STEP_FROM_VIEW
            && befores.first().is_some_and(ValidSeal::has_rules_2);
        let is_jurors = if is_single_step {
            befores.iter().any(|before| self.advances_seal_one_step(host, batch, before, value))
        } else {
            self.matches_own_proposal(time, host, &tips, record.index, value)
                || befores.iter().any(|before| self.is_quick_seal(&tips, before, value))
        };
        self.votes.valid_prepares.insert(position, is_proposers || is_jurors);
    }

    /// Whether an earlier event has stored the block of `value`. The batch of this event is written
    /// after the guard, so a crash between the two would leave a prepare without its block.
    fn is_prepared_block_stored(
        &mut self,
        host: &Host,
        batch: Option<&Batch>,
        befores: &[ValidSeal],
        value: Hash,
    ) -> bool {
        if let Some(checkpoint) = self.votes.proposed_checkpoints.get(&value) {
            return tables::header(&host.disk, &checkpoint.point()).is_some();
        }
        // The proposal is the host's own, and was never sent. So we look whether it is for a block
        // that this event stores.
        let after = disk_after(host, batch);
        let rows = batch.into_iter().flat_map(|batch| batch.0.keys());
        let keys = rows.filter(|(table, _)| *table == Table::Headers);
        let points = keys.filter_map(|(_, key)| tables::parse_point_key(key));
        let mut seals = Vec::new();
        for point in points.filter(|point| tables::header(&host.disk, point).is_none()) {
            let _ = self.add_to_oracle(&after, &point);
            for before in befores {
                seals.extend(self.oracle.quick_seals(&point.hash, before).into_iter().flatten());
                seals.extend(self.oracle.checkpoints_at(&point.hash, &before.checkpoint.id()));
            }
        }
        seals.iter().all(|seal| seal.id() != value)
    }

    /// Whether `value` is a quick seal of a proposer's block that the host may prepare in `view`
    /// without an earlier prepare quorum (§24).
    fn is_fresh_proposers_block(
        &self,
        time: u64,
        host: &Host,
        tips: &[Point],
        before: &ValidSeal,
        (view, value): (u32, Hash),
    ) -> bool {
        let sealed_block = before.checkpoint.point();
        let now = host.clock.now(time).wall;
        let clock = self.participants.network.clock;
        // The parent, or the end of a sealed round, may force a later time than clocks allow.
        let forced = if before.checkpoint.is_quick() {
            self.oracle.get(&sealed_block.hash).map_or(now, |parent| parent.timestamp)
        } else {
            clock.start_of(before.checkpoint.round.next(), Slot(0))
        };
        let latest = now.plus(AHEAD_MS_MAX).max(forced);
        let children = children_on(&host.disk, &sealed_block);
        let blocks = children.iter().filter_map(|child| self.oracle.get(&child.hash));
        let allowed = blocks.filter(|block| {
            block.is_proposers()
                && Some(block.forger) == self.oracle.proposer(before, view)
                && (now.0 - clock.slot_ms..=latest.0).contains(&block.timestamp.0)
                && (view >= SINGLE_STEP_FROM_VIEW || tips.contains(&sealed_block))
        });
        let seals = allowed.filter_map(|block| self.oracle.quick_seals(&block.point.hash, before));
        seals.flatten().any(|seal| seal.id() == value)
    }

    /// The chain tips on which a host may base a vote, in an event that writes `batch`.
    fn voting_tips(&mut self, host: &Host, batch: Option<&Batch>) -> Vec<Point> {
        let after = disk_after(host, batch);
        let mut tips = vec![self.tip_on_disk(&after)];
        // Votes come before the decision of the same event, and that may cut the chain back to the
        // sealed block.
        if batch.is_some_and(|batch| batch.0.keys().any(|(table, _)| *table == Table::Seals)) {
            tips.push(self.tip_on_disk(&host.disk));
        }
        // Another check reports a missing block when the event is over.
        tips.retain(|tip| self.add_to_oracle(&after, tip).is_ok());
        tips
    }

    /// Whether `value` is the id of a quick seal of a block on one of these chains, on a network
    /// with a pace.
    fn is_quick_seal(&self, tips: &[Point], before: &ValidSeal, value: Hash) -> bool {
        let open = tips.iter().flat_map(|tip| {
            self.oracle
                .ancestors(&tip.hash)
                .take_while(|block| block.point.height > before.checkpoint.height)
        });
        let seals = open.filter_map(|block| self.oracle.quick_seals(&block.point.hash, before));
        before.is_paced() && seals.flatten().any(|seal| seal.id() == value)
    }

    /// Whether `value` advances the seal `before` by one step: it seals a juror's valid block that
    /// the host holds, or closes the round of a quick seal.
    fn advances_seal_one_step(
        &mut self,
        host: &Host,
        batch: Option<&Batch>,
        before: &ValidSeal,
        value: Hash,
    ) -> bool {
        let disk = disk_after(host, batch);
        let last = before.checkpoint;
        let mut steps = Vec::new();
        for child in children_on(&disk, &last.point()) {
            let _ = self.add_to_oracle(&disk, &child);
            if self.oracle.get(&child.hash).is_some_and(|block| !block.is_proposers()) {
                steps.extend(self.oracle.quick_seals(&child.hash, before).map(|[seal, _]| seal));
            }
        }
        if last.is_quick() {
            steps.extend(self.oracle.checkpoints_at(&last.block, &last.id()));
        }
        steps.iter().any(|step| step.id() == value)
    }

    /// Whether `value` is the id of the checkpoint that the host would itself propose for seal
    /// `index`.
    fn matches_own_proposal(
        &mut self,
        time: u64,
        host: &Host,
        tips: &[Point],
        index: SealIndex,
        value: Hash,
    ) -> bool {
        let clock = self.participants.network.clock;
        let slots = u64::from(clock.slots + clock.seal_slots);
        let seal_ms = u64::from(clock.seal_slots) * clock.slot_ms;
        let befores: Vec<ValidSeal> = self.oracle.seals_at(index.previous()).cloned().collect();
        let mut candidates: BTreeSet<(BlockHash, Hash)> = BTreeSet::new();
        for before in &befores {
            // Find the first unfinished round. Without a pace, a round is finished when its seal
            // slots begin.
            let ahead_ms = if before.is_paced() { 0 } else { seal_ms };
            let since = (host.clock.now(time).wall.0 + ahead_ms).saturating_sub(clock.origin.0);
            let running = Round(since / (slots * clock.slot_ms));
            let blocks = tips.iter().filter_map(|tip| self.oracle.last_before(&tip.hash, running));
            let blocks = blocks.filter(|block| {
                before.may_precede(block.round)
                    && self.oracle.chain_contains(&block.point.hash, &before.checkpoint.point())
            });
            candidates.extend(blocks.map(|block| (block.point.hash, before.checkpoint.id())));
        }
        candidates.iter().any(|(block, before)| {
            let ours = self.oracle.checkpoints_at(block, before);
            ours.iter().any(|checkpoint| checkpoint.id() == value)
        })
    }
}

/// A host's disk as it will be after `batch`. A full disk stays as it is.
fn disk_after<'a>(host: &'a Host, batch: Option<&Batch>) -> Cow<'a, Disk> {
    let mut disk = Cow::Borrowed(&host.disk);
    if let Some(batch) = batch {
        let _ = disk.to_mut().persist(batch);
    }
    disk
}

/// The blocks on a disk that are one higher than `parent`.
fn children_on(disk: &Disk, parent: &Point) -> Vec<Point> {
    let points = tables::headers(disk, parent.height.next()).map(|(point, _)| point);
    points.take_while(|point| point.height == parent.height.next()).collect()
}

#[cfg(test)]
mod tests {
    use std::slice::from_ref;

    use hypernode_core::contract::tables::{self, Overlay};
    use hypernode_core::types::sign::VoteRecord;

    use super::*;
    use crate::honest_network::{honest_network, round_ms, small_spec};
    use crate::world::World;

    /// Builds a prepare of the correct checkpoint of `block`. `view` must be one that the run never
    /// reaches.
    fn prepare(world: &mut World, view: u32, block: &Point) -> (VoteRecord, Output) {
        let genesis: Vec<ValidSeal> =
            world.checks.oracle.seals_at(SealIndex::GENESIS).cloned().collect();
        let before = genesis[0].checkpoint.id();
        let checkpoint = world.checks.oracle.checkpoints_at(&block.hash, &before)[0];
        let value = Some(checkpoint.id());
        let record =
            VoteRecord { index: SealIndex(1), view, step: Step::Prepare, value, lock: None };
        (record, Output::Guard(SignRecord::Vote(record)))
    }

    fn is_good(world: &World, record: &VoteRecord) -> Option<bool> {
        let position = (world.hosts[0].public_key(), record.index, record.view, record.step);
        world.checks.votes.valid_prepares.get(&position).copied()
    }

    fn check_prepare(world: &mut World, outputs: &[Output]) {
        world.checks.check_prepare(world.now, &world.hosts[0], outputs.iter());
    }

    #[test]
    fn prepare_is_checked_against_chain_after_its_event() {
        let mut world = honest_network("judged", &small_spec(4));
        let end = world.end_of_forging(0);
        // Clocks are some milliseconds apart.
        world.run_until(end - 1_000);
        let tip = world.checks.tips[0];
        let chain = world.checks.oracle.chain(&tip.hash);
        let below = chain[chain.len() - 2].point;
        let (early, output) = prepare(&mut world, 0, &tip);
        check_prepare(&mut world, &[output]);
        assert_eq!(is_good(&world, &early), Some(false), "its round is not finished");
        world.now = end + 1_000;
        let (last, of_last) = prepare(&mut world, 1, &tip);
        check_prepare(&mut world, from_ref(&of_last));
        assert_eq!(is_good(&world, &last), Some(true));
        let (older, of_older) = prepare(&mut world, 2, &below);
        check_prepare(&mut world, from_ref(&of_older));
        assert_eq!(is_good(&world, &older), Some(false), "it is not the last block");
        // This event rolls the last block back.
        let mut overlay = Overlay::new(&world.hosts[0].disk);
        overlay.delete(Table::Main, tables::height_key(tip.height));
        let batch = overlay.into_batch();
        check_prepare(&mut world, &[of_older, Output::Persist(batch.clone())]);
        assert_eq!(is_good(&world, &older), Some(true));
        check_prepare(&mut world, &[of_last.clone(), Output::Persist(batch.clone())]);
        assert_eq!(is_good(&world, &last), Some(false), "it was not noted before");
        // A vote that has been guarded stays valid when the chain changes.
        check_prepare(&mut world, from_ref(&of_last));
        world.checks.on_vote_sign_recorded(world.now, 0, &world.hosts[0], &last);
        check_prepare(&mut world, &[of_last, Output::Persist(batch)]);
        assert_eq!(is_good(&world, &last), Some(true));
        assert_eq!(world.checks.violations, []);
    }

    #[test]
    fn vote_signed_without_peers_may_be_sent_a_round_later() {
        let mut world = honest_network("unheard", &small_spec(4));
        let before = world.end_of_forging(0) - 1;
        world.run_until(before);
        // Isolate every host. The first proposer signs, and nobody hears its vote before the chains
        // have grown.
        let sides = vec![0, 1, 2, 3];
        world.partition(&sides, true);
        let later = before + round_ms(&world) + 1;
        world.run_until(later);
        let unheard = world.checks.votes.valid_prepares.len();
        assert!(
            unheard > 0 && world.checks.count_voters_in_step(SealIndex(1), 0, Step::Prepare) == 0,
            "{unheard}"
        );
        world.heal_partition(&sides);
        world.run_until(later + round_ms(&world) / 2);
        assert!(
            world.checks.count_voters_in_step(SealIndex(1), 0, Step::Prepare) > 0,
            "it was never said"
        );
        assert_eq!(world.checks.violations, []);
    }
}

//! Checks of chains: what each host holds and follows, against the oracle.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Height, Round};
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::header::SignedHeader;
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::tx::Tx;

use super::InvariantChecker;
use crate::disk::Disk;
use crate::host::Host;
use crate::oracle::{CheckedBlock, Oracle};

/// The blocks that a host holds whole and may follow: those on chains through its newest seal.
pub(crate) struct HeldBlocks {
    /// The block of the host's newest seal.
    sealed_block: Point,
    /// The round that the newest seal has closed. `None` for genesis and for a quick seal.
    closed_round: Option<Round>,
    /// If the network file lists that seal with new voters, the children of `sealed_block` must
    /// name it.
    required_seal_ref: Option<SealRef>,
    /// Whether the newest seal is a quick one that came with the host's last batch. The voting comes
    /// last in an event, so the tip may have moved beside that seal just before it was decided.
    /// The chain follows in the next event, or after a crash.
    pub(super) is_quick_seal_new: bool,
    /// The held blocks that are `sealed_block` or descend from it. `by_weight` indexes all but
    /// genesis.
    sealed_and_descendants: BTreeSet<BlockHash>,
    by_weight: BTreeMap<(u64, u64), BTreeSet<BlockHash>>,
}

impl HeldBlocks {
    pub(crate) fn new(genesis: Point) -> HeldBlocks {
        HeldBlocks {
            sealed_block: genesis,
            closed_round: None,
            required_seal_ref: None,
            is_quick_seal_new: false,
            sealed_and_descendants: BTreeSet::from([genesis.hash]),
            by_weight: BTreeMap::new(),
        }
    }

    /// Adds a block and its ancestors. Bodies arrive in any order, so the host may not have
    /// reported the parent yet.
    fn insert_chain(&mut self, tip: &Point, oracle: &Oracle) {
        let new: Vec<&CheckedBlock> = oracle
            .ancestors(&tip.hash)
            .take_while(|block| {
                block.point.height >= self.sealed_block.height
                    && !self.sealed_and_descendants.contains(&block.point.hash)
            })
            .collect();
        for block in new.into_iter().rev().take_while(|block| block.fault.is_none()) {
            self.insert(block);
        }
    }

    /// Adds a block whose ancestors were added before, unless it conflicts with the seal.
    fn insert(&mut self, block: &CheckedBlock) {
        let is_forbidden =
            block.previous == self.sealed_block.hash && self.is_forbidden_child(block);
        let is_sealed_block = block.point == self.sealed_block;
        if is_sealed_block
            || (self.sealed_and_descendants.contains(&block.previous) && !is_forbidden)
        {
            self.sealed_and_descendants.insert(block.point.hash);
            let weight = (block.weight, block.point.height.0);
            self.by_weight.entry(weight).or_default().insert(block.point.hash);
        }
    }

    /// Whether `block` is forbidden as a child of the sealed block.
    fn is_forbidden_child(&self, block: &CheckedBlock) -> bool {
        Some(block.round) == self.closed_round
            || self.required_seal_ref.is_some_and(|named| block.seal != named)
    }

    /// Whether a chain that ends here conflicts with the host's newest seal.
    ///
    /// A tip below the sealed block conflicts if it is not an ancestor of that block, which the
    /// host can know only once it holds the block. Switching to the sealed block can take several
    /// events, so an ancestor may be the tip for a moment. `find_better_tip` checks that the host
    /// then moves on.
    pub(super) fn conflicts_with_seal(&self, tip: &Point, oracle: &Oracle) -> bool {
        if tip.height < self.sealed_block.height {
            let is_held = self.sealed_and_descendants.contains(&self.sealed_block.hash);
            return is_held && !oracle.chain_contains(&self.sealed_block.hash, tip);
        }
        let child = oracle
            .ancestors(&tip.hash)
            .find(|block| block.point.height == self.sealed_block.height.next());
        let has_forbidden_child = child.is_some_and(|block| self.is_forbidden_child(block));
        has_forbidden_child || !oracle.chain_contains(&tip.hash, &self.sealed_block)
    }

    /// Like `conflicts_with_seal`, but also before the host has reported the sealed block.
    pub(super) fn is_excluded_by_seal(&self, block: &Point, oracle: &Oracle) -> bool {
        let sealed = &self.sealed_block;
        let is_below = block.height < sealed.height && oracle.get(&sealed.hash).is_some();
        (is_below && !oracle.chain_contains(&sealed.hash, block))
            || self.conflicts_with_seal(block, oracle)
    }

    /// Whether the chain of `block` has a proposer's block that the host's newest seal does not
    /// cover. Such a chain takes no part in fork choice (§24).
    fn has_uncertified_proposers_block(&self, block: &CheckedBlock) -> bool {
        block.last_proposers_height > Some(self.sealed_block.height)
    }

    /// Sets the host's newest seal, and drops the blocks that conflict with it. `is_listed` says
    /// whether its network file lists the seal with new voters.
    pub(crate) fn set_seal(&mut self, seal: &Checkpoint, is_listed: bool, oracle: &Oracle) {
        let old = std::mem::replace(self, HeldBlocks::new(seal.point()));
        self.closed_round = (!seal.is_quick()).then_some(seal.round);
        self.required_seal_ref = is_listed.then(|| seal.seal());
        // The host has no chain to follow until it holds the sealed block.
        self.sealed_and_descendants.clear();
        let mut blocks: Vec<&CheckedBlock> =
            old.sealed_and_descendants.iter().filter_map(|hash| oracle.get(hash)).collect();
        blocks.sort_by_key(|block| block.point);
        blocks.into_iter().for_each(|block| self.insert(block));
    }
}

impl InvariantChecker {
    /// Records that a host has the header and body of a block. The block counts as held once all
    /// its ancestors are on disk.
    pub(crate) fn on_block_stored(&mut self, index: usize, host: &Host, point: &Point) {
        let mut waiting = std::mem::take(&mut self.blocks_missing_ancestors[index]);
        waiting.insert(*point);
        // A header is written to disk only after all its ancestors.
        waiting.retain(|point| {
            if tables::header(&host.disk, point).is_none() {
                return true;
            }
            let is_held = self.mark_held(index, host, point);
            !is_held
        });
        self.blocks_missing_ancestors[index] = waiting;
    }

    fn mark_held(&mut self, index: usize, host: &Host, point: &Point) -> bool {
        if self.add_to_oracle(&host.disk, point).is_err() {
            return false;
        }
        self.held[index].insert_chain(point, &self.oracle);
        true
    }

    /// Checks that a host's new best chain is valid and goes through its newest seal.
    pub(crate) fn on_tip_changed(&mut self, time: u64, index: usize, host: &Host, tip: Point) {
        self.tips[index] = tip;
        if let Err(missing) = self.add_to_oracle(&host.disk, &tip) {
            self.blame(time, index, format!("block {} is not on disk", missing.hash));
        }
        if !host.honest {
            return;
        }

        if let Some(fault) = self.oracle.get(&tip.hash).and_then(|checked| checked.fault) {
            self.blame(time, index, format!("chain with a block {fault}: {}", tip.hash));
        }
        let held = &self.held[index];
        if !held.is_quick_seal_new && held.conflicts_with_seal(&tip, &self.oracle) {
            let tip = self.oracle.describe(&tip.hash);
            self.blame(time, index, format!("follows {tip}, which is beside its seal"));
        }
        let block = self.oracle.get(&tip.hash);
        if block.is_some_and(|block| self.held[index].has_uncertified_proposers_block(block)) {
            let tip = self.oracle.describe(&tip.hash);
            let what = format!("follows {tip} through a proposer's block without a certificate");
            self.blame(time, index, what);
        }
    }

    /// Has the oracle validate a block on a host's disk, after its ancestors. Fails with the first
    /// block that is missing.
    pub(super) fn add_to_oracle(&mut self, disk: &Disk, point: &Point) -> Result<(), Point> {
        let mut unknown = Vec::new();
        let mut at = *point;
        while !self.oracle.is_genesis(&at.hash) && self.oracle.get(&at.hash).is_none() {
            let (header, messages) = read_block(disk, &at).ok_or(at)?;
            let height = Height(at.height.0.saturating_sub(1));
            at = Point { height, hash: header.header.previous };
            unknown.push((header, messages));
        }
        for (header, messages) in unknown.iter().rev() {
            self.oracle.add_block(header, messages);
        }
        Ok(())
    }

    /// Reloads what a host holds after it has started, perhaps from an old backup.
    pub(crate) fn on_started(&mut self, time: u64, index: usize, host: &Host) {
        self.reload_blocks(index, host);
        self.reload_seals(time, index, host);
        let tip = self.tip_on_disk(&host.disk);
        if self.hosts_allowed_to_halt.contains(&index) || self.seals.halted.contains(&index) {
            // Its network file may list a checkpoint that conflicts with the chain on its disk.
            // Then it halts at its first event, and has followed that chain no further.
            self.tips[index] = tip;
        } else {
            self.on_tip_changed(time, index, host, tip);
        }
    }

    /// Finds anew the blocks that a host holds, as if it had no seal.
    pub(super) fn reload_blocks(&mut self, index: usize, host: &Host) {
        self.held[index] = HeldBlocks::new(self.oracle.genesis());
        self.blocks_missing_ancestors[index].clear();
        let headers = host.disk.rows(tables::Table::Headers);
        for point in headers.filter_map(|(key, _)| tables::parse_point_key(key)) {
            self.mark_held(index, host, &point);
        }
    }

    /// The end of the best chain on a disk.
    pub(super) fn tip_on_disk(&self, disk: &Disk) -> Point {
        let tip = disk.last(tables::Table::Main).and_then(|(key, _)| {
            let height = u64::from_be_bytes(key.try_into().ok()?);
            let record = tables::main_record(disk, Height(height))?;
            Some(Point { height: Height(height), hash: record.hash })
        });
        tip.unwrap_or(self.oracle.genesis())
    }

    /// A block that a host holds whole and that would make a better chain than the one it follows.
    /// Blocks of slots that have not begun by its clock do not count: it has them from a time when
    /// its clock was ahead. A halted host need not follow any chain.
    pub(crate) fn find_better_tip(
        &self,
        index: usize,
        host: &Host,
        time: u64,
    ) -> Option<BlockHash> {
        if self.seals.halted.contains(&index) {
            return None;
        }
        let now = host.clock.now(time).wall;
        let tip = self.tips[index].hash;
        let weight = match self.oracle.get(&tip) {
            Some(checked) => (checked.weight, checked.point.height.0),
            None => (0, 0),
        };
        self.held[index]
            .by_weight
            .range(weight..)
            .flat_map(|(_, hashes)| hashes)
            .filter(|hash| self.oracle.compare_chains(hash, &tip).is_gt())
            .find(|hash| {
                let block = self.oracle.get(hash);
                block.is_some_and(|block| {
                    self.oracle.has_slot_begun(block, now)
                        && !self.held[index].has_uncertified_proposers_block(block)
                        && tables::header(&host.disk, &block.point).is_some()
                })
            })
            .copied()
    }
}

/// A block from a host's disk.
fn read_block(disk: &Disk, point: &Point) -> Option<(SignedHeader, Vec<Tx>)> {
    let header = tables::header(disk, point)?.header;
    Some((header, tables::body(disk, point)?))
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::hash::hash;

    use super::*;
    use crate::honest_network::{honest_network, small_spec};

    /// If the checks lose track of such a host, they report violations that have not happened.
    #[test]
    fn block_counts_as_held_although_its_parent_is_reported_after_it() {
        let mut world = honest_network("order", &small_spec(4));
        world.run_until(world.end_of_forging(0));
        let (oracle, tip) = (&world.checks.oracle, world.checks.tips[0]);
        assert!(tip.height.0 > 2);
        let mut held = HeldBlocks::new(oracle.genesis());
        oracle.ancestors(&tip.hash).for_each(|block| held.insert_chain(&block.point, oracle));
        assert!(held.sealed_and_descendants.contains(&tip.hash));
    }

    #[test]
    fn tip_below_the_seal_conflicts_unless_the_sealed_block_stands_on_it() {
        let mut world = honest_network("below", &small_spec(4));
        world.run_until(world.end_of_forging(1) + 30_000);
        let checks = &world.checks;
        let sealed = checks.seals.newest_adopted(0).expect("two rounds are sealed").point();
        let below =
            checks.oracle.ancestors(&sealed.hash).nth(3).expect("it is not the first").point;
        assert!(!checks.held[0].conflicts_with_seal(&below, &checks.oracle));
        let other = Point { hash: BlockHash(hash("block", &[])), ..below };
        assert!(checks.held[0].conflicts_with_seal(&other, &checks.oracle));
    }
}

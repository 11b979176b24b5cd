//! Checks of chains: what each host holds and follows, against the oracle.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::tables::{self, Reader};
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Height, Round};
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::header::SignedHeader;
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::tx::Tx;

use super::Checks;
use crate::disk::Disk;
use crate::host::Host;
use crate::oracle::{Judged, Oracle};

/// The blocks that a host holds whole and may follow: those on chains through its newest seal.
pub struct Held {
    /// The sealed block, and its round: no block of that round may stand on it.
    base: Point,
    round: Option<Round>,
    /// The seal that a block on it has to name: its block counts as naming it already.
    named: Option<SealRef>,
    through: BTreeSet<BlockHash>,
    by_weight: BTreeMap<(u64, u64), BTreeSet<BlockHash>>,
}

impl Held {
    /// Nothing but genesis.
    pub fn new(genesis: Point) -> Held {
        Held {
            base: genesis,
            round: None,
            named: None,
            through: BTreeSet::from([genesis.hash]),
            by_weight: BTreeMap::new(),
        }
    }

    /// A block is held, and so is all below it. Bodies come in any order, so we may not have been told of its parent yet.
    fn insert_chain(&mut self, tip: &Point, oracle: &Oracle) {
        let is_new = |block: &&Judged| {
            block.point.height >= self.base.height && !self.through.contains(&block.point.hash)
        };
        let new: Vec<&Judged> = oracle.down(&tip.hash).take_while(is_new).collect();
        for block in new.into_iter().rev().take_while(|block| block.fault.is_none()) {
            self.insert(block);
        }
    }

    /// A block is held; what is below it was before.
    fn insert(&mut self, block: &Judged) {
        let closed = block.previous == self.base.hash && self.is_closed_to(block);
        let on_base = block.point == self.base;
        if on_base || self.through.contains(&block.previous) && !closed {
            self.through.insert(block.point.hash);
            let weight = (block.weight, block.point.height.0);
            self.by_weight.entry(weight).or_default().insert(block.point.hash);
        }
    }

    /// Whether this block may not stand on the sealed one.
    fn is_closed_to(&self, block: &Judged) -> bool {
        Some(block.round) == self.round || self.named.is_some_and(|named| block.seal != named)
    }

    /// Whether a chain that ends here conflicts with the host's newest seal.
    ///
    /// A tip below the sealed block conflicts when it is no ancestor of it. Before the host holds that block it cannot know. A
    /// long way to the sealed block takes several events, so an ancestor may be the tip for a moment; whether the host then goes
    /// on is looked at by `better_held`.
    pub(super) fn conflicts_with_seal(&self, tip: &Point, oracle: &Oracle) -> bool {
        if tip.height < self.base.height {
            let is_held = self.through.contains(&self.base.hash);
            return is_held && !oracle.goes_through(&self.base.hash, tip);
        }
        let mut above = oracle.down(&tip.hash);
        let above = above.find(|block| block.point.height == self.base.height.next());
        let closed = above.is_some_and(|block| self.is_closed_to(block));
        closed || !oracle.goes_through(&tip.hash, &self.base)
    }

    /// The newest seal of the host is this one; when its network file lists it with voters, its block counts as naming it.
    pub fn set_seal(&mut self, seal: &Checkpoint, is_listed: bool, oracle: &Oracle) {
        let old = std::mem::replace(self, Held::new(seal.point()));
        self.round = Some(seal.round).filter(|_| !seal.is_quick());
        self.named = is_listed.then(|| seal.seal());
        // Until it is held the host has nothing to follow.
        self.through.clear();
        let mut blocks: Vec<&Judged> =
            old.through.iter().filter_map(|hash| oracle.get(hash)).collect();
        blocks.sort_by_key(|block| block.point);
        blocks.into_iter().for_each(|block| self.insert(block));
    }
}

impl Checks {
    /// A host holds this block whole now, and perhaps what was below it before.
    pub fn stored(&mut self, index: usize, host: &Host, point: &Point) {
        let mut waiting = std::mem::take(&mut self.waiting[index]);
        waiting.insert(*point);
        // A header on disk has everything below it there.
        waiting.retain(|point| {
            tables::header(&host.disk, point).is_none() || !self.hold(index, host, point)
        });
        self.waiting[index] = waiting;
    }

    fn hold(&mut self, index: usize, host: &Host, point: &Point) -> bool {
        if self.learn(&host.disk, point).is_err() {
            return false;
        }
        self.held[index].insert_chain(point, &self.oracle);
        true
    }

    /// A host's best chain ends here: every block of it is valid, and it goes through the host's newest seal.
    pub fn tip_changed(&mut self, time: u64, index: usize, host: &Host, tip: Point) {
        self.tips[index] = tip;
        if let Err(missing) = self.learn(&host.disk, &tip) {
            self.violation(time, Some(index), format!("block {} is not on disk", missing.hash));
        }
        let fault = self.oracle.get(&tip.hash).and_then(|judged| judged.fault);
        if let Some(fault) = fault.filter(|_| host.honest) {
            self.violation(time, Some(index), format!("chain with a block {fault}: {}", tip.hash));
        }
        if host.honest && self.held[index].conflicts_with_seal(&tip, &self.oracle) {
            let tip = self.oracle.describe(&tip.hash);
            self.violation(time, Some(index), format!("follows {tip}, which is beside its seal"));
        }
    }

    /// Judges a block on a host's disk, and first what is below it; fails with the block that is not there.
    pub(super) fn learn(&mut self, disk: &Disk, point: &Point) -> Result<(), Point> {
        let mut unknown = Vec::new();
        let mut at = *point;
        while !self.oracle.is_genesis(&at.hash) && self.oracle.get(&at.hash).is_none() {
            let (header, messages) = read(disk, &at).ok_or(at)?;
            let height = Height(at.height.0.saturating_sub(1));
            at = Point { height, hash: header.header.previous };
            unknown.push((header, messages));
        }
        for (header, messages) in unknown.iter().rev() {
            self.oracle.judge(header, messages);
        }
        Ok(())
    }

    /// Reads again what a host holds: it has come up, perhaps with an old disk.
    pub fn came_up(&mut self, time: u64, index: usize, host: &Host) {
        self.held[index] = Held::new(self.oracle.genesis());
        self.waiting[index].clear();
        let points: Vec<Point> = host
            .disk
            .rows(tables::Table::Headers)
            .filter_map(|(key, _)| tables::parse_point_key(key))
            .collect();
        for point in points {
            self.hold(index, host, &point);
        }
        self.seals_came_up(time, index, host);
        let tip = self.tip_on(&host.disk);
        if self.may_halt.contains(&index) {
            // Its network file may list a checkpoint that conflicts with the chain on its disk. Then it halts at its first
            // event, and has followed that chain no further.
            self.tips[index] = tip;
        } else {
            self.tip_changed(time, index, host, tip);
        }
    }

    /// The end of the best chain on a disk.
    pub(super) fn tip_on(&self, disk: &Disk) -> Point {
        let tip = disk.last(tables::Table::Main).and_then(|(key, _)| {
            let height = u64::from_be_bytes(key.try_into().ok()?);
            let record = tables::main_record(disk, Height(height))?;
            Some(Point { height: Height(height), hash: record.hash })
        });
        tip.unwrap_or(self.oracle.genesis())
    }

    /// A block that a host holds whole and that would make a better chain than the one it follows. Blocks of slots that have
    /// not begun by its clock do not count: it has them from a time when its clock was ahead.
    pub fn better_held(&self, index: usize, host: &Host, time: u64) -> Option<BlockHash> {
        let now = host.clock.now(time).wall;
        let tip = self.tips[index].hash;
        let weight = match self.oracle.get(&tip) {
            Some(judged) => (judged.weight, judged.point.height.0),
            None => (0, 0),
        };
        self.held[index]
            .by_weight
            .range(weight..)
            .flat_map(|(_, hashes)| hashes)
            .filter(|hash| self.oracle.compare(hash, &tip).is_gt())
            .find(|hash| {
                let block = self.oracle.get(hash);
                block.is_some_and(|block| {
                    self.oracle.has_begun(block, now)
                        && tables::header(&host.disk, &block.point).is_some()
                })
            })
            .copied()
    }
}

/// A block from a host's disk.
fn read(disk: &Disk, point: &Point) -> Option<(SignedHeader, Vec<Tx>)> {
    let header = tables::header(disk, point)?.header;
    Some((header, tables::body(disk, point)?))
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::hash::hash;

    use super::*;
    use crate::scenario::honest_network::{honest_network, small};

    /// Without this the checks were blind for that host, and the campaign raised false alarms with seeds 86783 and 95062.
    #[test]
    fn block_counts_as_held_although_its_parent_is_reported_after_it() {
        let mut world = honest_network("order", &small(4));
        world.run_until(world.end_of_forging(0));
        let (oracle, tip) = (&world.checks.oracle, world.checks.tips[0]);
        assert!(tip.height.0 > 2);
        let mut held = Held::new(oracle.genesis());
        oracle.down(&tip.hash).for_each(|block| held.insert_chain(&block.point, oracle));
        assert!(held.through.contains(&tip.hash));
    }

    #[test]
    fn tip_below_the_seal_conflicts_unless_the_sealed_block_stands_on_it() {
        let mut world = honest_network("below", &small(4));
        world.run_until(world.end_of_forging(1) + 30_000);
        let checks = &world.checks;
        let sealed = checks.seals.adopted(0).expect("two rounds are sealed").point();
        let below = checks.oracle.down(&sealed.hash).nth(3).expect("it is not the first").point;
        assert!(!checks.held[0].conflicts_with_seal(&below, &checks.oracle));
        let other = Point { hash: BlockHash(hash("block", &[])), ..below };
        assert!(checks.held[0].conflicts_with_seal(&other, &checks.oracle));
    }
}

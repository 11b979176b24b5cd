//! Networks whose hosts prune and jump, and what must hold of their disks in the end.

use std::rc::Rc;

use hypernode_core::contract::pruned::{self, Floor};
use hypernode_core::contract::snapshot::calls_gone_below;
use hypernode_core::contract::tables::{self, Table};
use hypernode_core::records::proofs;
use hypernode_core::retention::export::{Export, ExportError};
use hypernode_core::retention::import::{Import, ImportError};
use hypernode_core::retention::item::{Item, Position};
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Now, SealIndex};
use hypernode_core::types::network::Network;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::tx::Body;

use super::disk::Disk;
use super::faults::{Fault, FaultKind, FaultScope};
use super::oracle::{CALLS_TOPIC, CheckedBlock};
use super::world::World;

/// Hosts prune only in runs of at least this many rounds. Shorter runs have nothing to prune, since
/// the last ten seals always stay.
pub(crate) const PRUNING_RUN_ROUNDS_MIN: u32 = 24;
/// After an absence of this many rounds, the others have pruned blocks that the returning host
/// lacks.
const LONG_ABSENCE_ROUNDS: u64 = 15;

/// Makes all hosts prune as early as they can. In a third of the runs, one host keeps more.
pub(crate) fn draw_pruning_settings(world: &mut World, rng: &mut Rng) {
    for host in &mut world.hosts {
        host.retention.keep = Keep::For(0);
    }
    if rng.one_in(3) {
        let host = rng.index(world.hosts.len());
        world.hosts[host].retention.keep = [Keep::All, Keep::Auto][rng.index(2)];
    }
}

/// Draws a fault in which a host starts late with an empty database, or is down for long.
pub(crate) fn long_absence(scope: &FaultScope, rng: &mut Rng) -> Fault {
    let away_ms = LONG_ABSENCE_ROUNDS * scope.round_ms;
    let start_window_ms = (scope.heal - scope.start).saturating_sub(away_ms).max(1);
    let at = scope.start + rng.below(start_window_ms);
    let host = rng.index(scope.nodes);
    let seed = rng.next_u64();
    let amount = i64::try_from(away_ms).expect("hours");
    if rng.one_in(2) {
        Fault { kind: FaultKind::Late, at: 0, until: at + away_ms, host, amount: 0, seed }
    } else {
        Fault { kind: FaultKind::Crash, at, until: at + scope.round_ms, host, amount, seed }
    }
}

impl World {
    /// Checks that a host that has pruned still has the blocks it must keep, can prove every sealed
    /// record, and can be exported and imported.
    pub(crate) fn check_pruned(&self, index: usize, chain: &[&CheckedBlock]) -> Result<(), String> {
        let host = &self.hosts[index];
        let network = host.network.as_ref().unwrap_or(&self.participants.network);
        let Some(sealed) = self.checks.seals.newest_adopted(index) else { return Ok(()) };
        if pruned::missing_records(&host.disk).is_some() {
            return Err("still lacks older records".to_owned());
        }
        self.check_kept(&host.disk, network, sealed, chain)?;
        let items = match export(&host.disk, network) {
            Ok(items) => items,
            Err(ExportError::Incomplete) => return Ok(()),
            Err(why) => return Err(format!("cannot be exported: {why}")),
        };
        let copy = import(items, network, host.clock.now(self.now))
            .map_err(|why| format!("is refused by an import: {why}"))?;
        self.check_kept(&copy, network, sealed, chain)
            .map_err(|what| format!("after an import {what}"))
    }

    /// Checks that a disk has the seals and blocks that pruning must keep, and no other headers up
    /// to the sealed height.
    fn check_kept(
        &self,
        disk: &Disk,
        network: &Network,
        sealed: &Checkpoint,
        chain: &[&CheckedBlock],
    ) -> Result<(), String> {
        let floor = Floor::of(disk);
        for index in floor.seal.max(SealIndex(1)).through(sealed.index) {
            if tables::seal(disk, index).is_none() {
                return Err(format!("has lost seal {index}"));
            }
        }

        for block in chain.iter().filter(|block| block.point.height <= sealed.height) {
            let height = block.point.height;
            let are_calls_pruned = height < calls_gone_below(disk, CALLS_TOPIC)
                && tables::main_hash(disk, height).is_none();
            let has_records_to_keep =
                block.records.iter().any(|record| !record.is_program_call || !are_calls_pruned);
            if floor.is_above(height) && !has_records_to_keep {
                continue;
            }

            let is_main = tables::main_hash(disk, height) == Some(block.point.hash);
            if !is_main {
                return Err(format!("has lost block {height}"));
            }
            let Some(body) = tables::body(disk, &block.point) else {
                return Err(format!("has lost block {height}"));
            };

            // The first record of the block must have a valid proof that names its writer.
            let first_record = body.iter().find(|message| matches!(message.body, Body::Record(_)));
            let Some(record) = first_record else { continue };
            let Some(proof) = proofs::prove(disk, network, sealed, (height, &record.id())) else {
                return Err(format!("cannot prove the records of block {height}"));
            };
            let proven = proof
                .check(network, &self.participants.verifier)
                .map_err(|why| format!("has a wrong proof for block {height}: {why}"))?;
            let seal = self.checks.oracle.seal_by_id(&proof.header.header.seal.checkpoint);
            let writer =
                seal.and_then(|seal| seal.state.registered(&record.sender_address(network)));
            if writer.is_some_and(|writer| writer.name != proven.name) {
                return Err(format!("proves another name for the writer in block {height}"));
            }
        }

        let has_stray_header = disk.rows(Table::Headers).any(|(key, _)| {
            tables::parse_point_key(key).is_some_and(|point| {
                point.height <= sealed.height
                    && tables::main_hash(disk, point.height) != Some(point.hash)
            })
        });
        if has_stray_header {
            return Err("keeps a header beside the sealed chain".to_owned());
        }
        Ok(())
    }
}

/// Exports a disk into a list of items.
pub(crate) fn export(disk: &Disk, network: &Network) -> Result<Vec<Item>, ExportError> {
    let export = Export::new(disk, network)?;
    let mut items = Vec::new();
    let mut sink = |item, _| {
        items.push(item);
        true
    };
    export.history(Position::genesis(network), &mut sink)?;
    export.head(&mut sink)?;
    Ok(items)
}

/// Imports the items of an export into a new disk.
pub(crate) fn import(
    items: Vec<Item>,
    network: &Rc<Network>,
    now: Now,
) -> Result<Disk, ImportError> {
    let mut disk = Disk::default();
    let mut import = Import::new(network.clone(), None, &disk);
    for item in items {
        let batch = import.take(&disk, now, [item])?;
        disk.persist(&batch).expect("it is not full");
    }
    import.finish()?;
    Ok(disk)
}

#[cfg(test)]
mod tests;

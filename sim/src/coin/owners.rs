//! What the owners of nodes do about what `status` tells them: sellers switch off, and a node that
//! has halted or was left behind gets a new database.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::internal::report::facts::Facts;
use hypernode_core::internal::report::holder::Stage;
use hypernode_core::internal::report::judge::judge;
use hypernode_core::types::rng::Rng;

use super::{Counts, ROUND_MS};
use crate::world::World;

pub(super) struct Owners {
    /// The sellers whose nodes still run, each with the time at which it gives up waiting.
    sellers: BTreeMap<usize, u64>,
    /// The hosts that their owners have switched off for good.
    gone: BTreeSet<usize>,
    /// The hosts that need a new database, each with the time at which its owner gets to it.
    repairs: BTreeMap<usize, u64>,
    rng: Rng,
}

impl Owners {
    pub(super) fn new(rng: Rng) -> Owners {
        Owners { sellers: BTreeMap::new(), gone: BTreeSet::new(), repairs: BTreeMap::new(), rng }
    }

    /// A seller leaves the node on until it is released, or until that time.
    pub(super) fn wait_for_release(&mut self, host: usize, until: u64) {
        self.sellers.insert(host, until);
    }

    pub(super) fn has_left(&self, host: usize) -> bool {
        self.gone.contains(&host)
    }

    /// Whether somebody has yet to switch a node off, or to repair one.
    pub(super) fn is_busy(&self) -> bool {
        !self.sellers.is_empty() || !self.repairs.is_empty()
    }

    pub(super) fn act(&mut self, world: &mut World, counts: &mut Counts) {
        for index in 0..world.hosts.len() {
            let host = &world.hosts[index];
            let facts = host.node().map(|node| Facts::gather(node, host.clock.now(world.now)));
            if let Some(until) = self.sellers.get(&index) {
                let holder = facts.as_ref().and_then(|it| it.holder.as_ref());
                let is_released = holder.is_some_and(|it| it.registration.stage == Stage::Ended);
                if is_released || world.now >= *until {
                    *counts
                        .entry(if is_released { "sellers_released" } else { "sellers_impatient" })
                        .or_default() += 1;
                    self.sellers.remove(&index);
                    self.gone.insert(index);
                    world.unplug(index);
                }
            }
            if facts.is_some_and(|it| needs_new_database(world, index, &it)) {
                let at = world.now + self.rng.below(3 * ROUND_MS);
                self.repairs.entry(index).or_insert(at);
            }
            if self.repairs.get(&index).is_some_and(|at| *at <= world.now) {
                self.repairs.remove(&index);
                *counts.entry("new_databases").or_default() += 1;
                world.replace_database(index);
            }
        }
    }
}

/// Whether the manual or `status` tells the owner to replace the database. Only a restart may be the
/// cause of a halt.
fn needs_new_database(world: &mut World, host: usize, facts: &Facts) -> bool {
    let reasons = judge(facts).reasons;
    let says = |code: &str| reasons.iter().any(|it| it.code == code);
    let Some(halt) = &facts.status.halt else { return says("restart_voided") };
    let is_by_restart =
        halt.code == "listed_checkpoint" || says("restart_voided") || says("trust_divided");
    if !is_by_restart && world.hosts[host].honest {
        world.checks.blame(world.now, host, format!("halts: {}", halt.message));
    }
    true
}

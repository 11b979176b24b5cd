//! What the owners of nodes do about what `status` tells them: sellers switch off, and a node that
//! was left behind fetches the chain again.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::report::facts::Facts;
use hypernode_core::report::holder::Stage;
use hypernode_core::types::rng::Rng;

use super::ROUND_MS;
use super::commands::says;
use super::log::Log;
use crate::world::World;

pub(super) struct Owners {
    /// The sellers whose nodes still run, each with the time at which it gives up waiting.
    sellers: BTreeMap<usize, u64>,
    /// The hosts that their owners have switched off for good.
    gone: BTreeSet<usize>,
    /// The hosts that offer to fetch the chain again, each with the time at which its owner gets to it.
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

    /// Whether a seller has yet to switch a node off.
    pub(super) fn has_sellers(&self) -> bool {
        !self.sellers.is_empty()
    }

    /// Whether somebody has yet to switch a node off, or to repair one.
    pub(super) fn is_busy(&self) -> bool {
        !self.sellers.is_empty() || !self.repairs.is_empty()
    }

    pub(super) fn act(&mut self, world: &mut World, log: &mut Log) {
        for host in 0..world.hosts.len() {
            self.switch_off_if_released(world, host, log);
            self.repair_if_offered(world, host, log);
        }
    }

    fn switch_off_if_released(&mut self, world: &mut World, host: usize, log: &mut Log) {
        let Some(until) = self.sellers.get(&host) else { return };
        let machine = &world.hosts[host];
        let facts = machine.node().map(|node| Facts::gather(node, machine.clock.now(world.now)));
        let holder = facts.and_then(|facts| facts.holder);
        let is_released = holder.is_some_and(|holder| holder.registration.stage == Stage::Ended);
        if !is_released && world.now < *until {
            return;
        }

        log.count(if is_released { "sellers_released" } else { "sellers_impatient" });
        log.tell(world.now, format!("the seller switches host {host} off"));
        self.sellers.remove(&host);
        self.gone.insert(host);
        world.unplug(host);
    }

    /// The owner comes some time after the alert, and presses the button if it is still there.
    fn repair_if_offered(&mut self, world: &mut World, host: usize, log: &mut Log) {
        let is_offered = says(world, host, "restart_voided");
        if is_offered {
            let at = world.now + self.rng.below(3 * ROUND_MS);
            self.repairs.entry(host).or_insert(at);
        }
        if self.repairs.get(&host).is_none_or(|at| *at > world.now) {
            return;
        }

        self.repairs.remove(&host);
        if is_offered {
            log.count("new_databases");
            log.tell(world.now, format!("host {host} fetches the chain again"));
            world.fetch_chain_again(host);
        }
    }
}

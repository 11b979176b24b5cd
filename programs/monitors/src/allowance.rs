//! Limits how often other members can make this board probe.

use std::collections::BTreeMap;

use hypernode_core::types::allowance::Allowance;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;

use crate::definition::MONITORS_PER_MEMBER_MAX;

/// For others, this board contacts one host once in this time on average.
pub(crate) const HOST_INTERVAL_MS: u64 = 30_000;
/// How many probes in turns may be made ahead of an owner's average.
const BURST_FOR_TURNS: u64 = 2;
/// How far probes that confirm a result may run ahead of the average. That is 60 probes.
const RESERVE_MS: u64 = 60 * HOST_INTERVAL_MS;
/// The most hosts of one owner whose recent probes are counted. A further host must wait.
const HOSTS_PER_OWNER_MAX: usize = 2 * MONITORS_PER_MEMBER_MAX;

/// The recent probes of each host for other members.
///
/// Owners that watch the same host get equal shares of its allowance. Otherwise one of them could
/// use it up, and keep this board from confirming another's outage.
#[derive(Default)]
pub(crate) struct HostAllowances {
    totals: BTreeMap<String, Allowance>,
    shares: BTreeMap<PublicKey, BTreeMap<String, Allowance>>,
}

impl HostAllowances {
    /// Counts a probe for one of the `owner_count` members that watch a host. Returns false if the
    /// host has had enough.
    pub(crate) fn spend(
        &mut self,
        now: Timestamp,
        (owner, owner_count): (PublicKey, u64),
        host: String,
        may_use_reserve: bool,
    ) -> bool {
        for allowances in self.shares.values_mut().chain([&mut self.totals]) {
            allowances.retain(|_, allowance| !allowance.is_full(now.0));
        }
        self.shares.retain(|_, hosts| !hosts.is_empty());
        let shares = self.shares.entry(owner).or_default();
        if shares.len() >= HOSTS_PER_OWNER_MAX && !shares.contains_key(&host) {
            return false;
        }
        let share = shares.entry(host.clone()).or_default();
        let total = self.totals.entry(host).or_default();
        let cost_ms = owner_count * HOST_INTERVAL_MS;
        let ahead_ms = if may_use_reserve { RESERVE_MS } else { BURST_FOR_TURNS * cost_ms };
        let is_allowed = share.used_ms(now.0) <= ahead_ms && total.used_ms(now.0) <= RESERVE_MS;
        if is_allowed {
            share.spend(now.0, cost_ms);
            total.spend(now.0, HOST_INTERVAL_MS);
        }
        is_allowed
    }
}

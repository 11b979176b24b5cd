//! Votes for new rules, and reports for whose update the network waits
//! (`docs/protocol/22-switch.md`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Members;
use crate::contract::event_context::EventContext;
use crate::contract::status::{RulesStatus, UpgradeStatus};
use crate::membership::ballot::FOUNDING_PERIOD_SEALS;
use crate::node::replica::Replica;
use crate::node::storage::Storage;
use crate::rules::refusal::Refusal;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{DAY_MS, Height, Monotonic, Now, Round, SealIndex};
use crate::types::name::title;

/// A status names at most this many members that have not updated yet.
const OUTDATED_MEMBERS_SHOWN_MAX: usize = 16;

/// How far a network of rules 2 is on its way to the switch (§22).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchStatus {
    /// Calls in blocks above this height run by the new rules. Null before the switch.
    pub height: Option<Height>,
    /// Members that are not known to run a recent version: their names or addresses, at
    /// most 16.
    pub waits_for: Vec<String>,
    pub waits_for_count: u32,
    /// Whether this node votes for the switch at present.
    pub voted: bool,
}

impl SwitchStatus {
    /// The members that have not updated yet, formatted for use in a sentence.
    pub fn waited_for(&self) -> String {
        let SwitchStatus { waits_for, waits_for_count, voted, .. } = self.clone();
        UpgradeStatus { waits_for, waits_for_count, offered: false, voted }.waited_for()
    }
}

impl Members {
    /// Records our operator's vote on rules 2, or on the switch (§22) if rules 2 hold already.
    pub(in crate::node) fn vote_on_upgrade(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        is_for: bool,
    ) -> Result<(), Refusal> {
        if !replica.is_eligible_sender() {
            return Err(Refusal::Unregistered);
        }
        let state = replica.sealed_state();
        let round = replica.voting_round(ctx.now);
        self.ballot.upgrade.vote(&mut ctx.db, state, is_for, round, &replica.network);
        Ok(())
    }

    /// Decides, once in a round, whether this node votes for the switch without being told to. An
    /// established network waits until every member has had a day to roll its update back. A newly
    /// founded one does not wait.
    pub(super) fn check_rule_switch_readiness(
        &mut self,
        replica: &Replica,
        now: Now,
        round: Round,
    ) {
        let sealed = replica.chain().sealed();
        let state = &sealed.state;
        let upgrade = &mut self.ballot.upgrade;

        // A node that catches up with an old network sees its first seals, too, but long after
        // their rounds.
        let is_founding = sealed.seal.index < SealIndex(FOUNDING_PERIOD_SEALS)
            && round.0 <= state.round.0 + FOUNDING_PERIOD_SEALS;
        upgrade.has_run_since_founding |= is_founding && replica.network.profile.is_some();

        let has_checked =
            upgrade.last_readiness_check.is_some_and(|(checked_in, _)| checked_in == round);
        if has_checked || !state.rule_set().can_switch() {
            return;
        }

        let wait_ms = if upgrade.has_run_since_founding { 0 } else { DAY_MS };
        let updated = self.updated_members(replica);
        let mut members = state.members().filter(|member| !state.is_void(&member.address));
        let are_ready = members.all(|member| {
            let since = updated.get(&member.address);
            since.is_some_and(|since| updated_for_ms(*since, now.mono) >= wait_ms)
        });
        self.ballot.upgrade.last_readiness_check = Some((round, are_ready));
    }

    pub(in crate::node) fn switch_status(
        &self,
        replica: &Replica,
        now: Now,
    ) -> Option<SwitchStatus> {
        let state = replica.sealed_state();
        if !state.rule_set().has_rules_2() {
            return None;
        }
        if let Some(height) = state.rule_switch_height() {
            return Some(SwitchStatus { height: Some(height), ..SwitchStatus::default() });
        }
        let UpgradeStatus { waits_for, waits_for_count, .. } = self.upgrade_status(replica, now);
        let voted = self.ballot.upgrade.switch_vote(state, replica.voting_round(now)).is_some();
        Some(SwitchStatus { height: None, waits_for, waits_for_count, voted })
    }

    pub(in crate::node) fn rules_status(
        &self,
        replica: &Replica,
        storage: &Storage,
        now: Now,
    ) -> Option<RulesStatus> {
        let state = replica.sealed_state();
        let is_served = replica.is_masternode()
            || !replica.blocks.sync().was_refused_by_peer
            || !storage.is_behind(replica, now.mono);
        if !is_served {
            return None;
        }

        let has_rules_2 = state.rule_set().has_rules_2();
        Some(RulesStatus {
            version: if has_rules_2 { 2 } else { 1 },
            pace_ms: state.min_block_interval_ms(),
            private: self.is_network_private(replica),
            upgrade: (!has_rules_2).then(|| self.upgrade_status(replica, now)),
        })
    }

    fn upgrade_status(&self, replica: &Replica, now: Now) -> UpgradeStatus {
        let state = replica.sealed_state();
        let members = state.members().filter(|member| !state.is_void(&member.address));
        let updated = self.updated_members(replica);

        let mut total_weight = 0;
        let mut ready_weight = 0;
        let mut waited_for = Vec::new();
        for Registered { address, name, weight, .. } in members {
            total_weight += u64::from(*weight);
            let Some(since) = updated.get(address) else {
                waited_for.push((name, address));
                continue;
            };
            if updated_for_ms(*since, now.mono) >= DAY_MS {
                ready_weight += u64::from(*weight);
            }
        }

        let upgrade = &self.ballot.upgrade;
        let voted = !upgrade
            .decisions_to_vote_for(state, replica.voting_round(now), &replica.network)
            .is_empty();
        let shown = waited_for.iter().take(OUTDATED_MEMBERS_SHOWN_MAX);
        UpgradeStatus {
            waits_for: shown.map(|(name, address)| title(**name, &address.to_string())).collect(),
            waits_for_count: u32::try_from(waited_for.len()).unwrap_or(u32::MAX),
            offered: 10 * ready_weight > 9 * total_weight
                && replica.is_eligible_sender()
                && upgrade.has_no_operator_vote()
                && !voted,
            voted,
        }
    }

    /// The members that run a version with which we connect, each with the time since which blocks
    /// show that. It is `None` if only a connection does.
    fn updated_members(&self, replica: &Replica) -> BTreeMap<Address, Option<Monotonic>> {
        let heard = replica.sealed_state().heard.iter().filter_map(|member| {
            let since = self.versions.updated_since(&member.public_key)?;
            Some((member.address, Some(since)))
        });
        let mut updated: BTreeMap<_, _> = heard.collect();
        for address in replica.peers.ready().filter_map(|peer| peer.address) {
            updated.entry(address).or_default();
        }
        updated.insert(replica.own_address, Some(replica.started_at));
        updated
    }
}

/// For how long blocks have shown that a member is updated. `since` is its entry in
/// `updated_members`.
fn updated_for_ms(since: Option<Monotonic>, now: Monotonic) -> u64 {
    since.map_or(0, |since| now.since(since))
}

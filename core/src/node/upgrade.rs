//! Which rules hold, for whose update the network waits, and our votes on that (`docs/protocol/19-rules-2.md`, `22-switch.md`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Node;
use crate::contract::event_context::EventContext;
use crate::contract::status::{RulesStatus, UpgradeStatus};
use crate::membership::ballot::FOUNDING_SEALS;
use crate::rules::refusal::Refusal;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{DAY_MS, Height, Monotonic, Now, Round};
use crate::types::decision::Decision;
use crate::types::name::title;
use crate::types::network::{PRIVATE, Setting};
use crate::types::version::{FIRST_WITH_RULES_2, FIRST_WITH_SWITCH};

const WAITED_FOR_SHOWN_MAX: usize = 16;

/// How far a network of rules 2 is on its way to the switch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SwitchStatus {
    /// Calls in blocks above this one run by the new rules. Null before the switch.
    pub height: Option<Height>,
    /// Members that are not known to run a version with the switch: their names or addresses, at most 16.
    pub waits_for: Vec<String>,
    pub waits_for_count: u32,
    /// Whether this node votes for the switch at present.
    pub voted: bool,
}

impl SwitchStatus {
    /// Those who are waited for, as a list in a sentence.
    pub fn waited_for(&self) -> String {
        let SwitchStatus { waits_for, waits_for_count, voted, .. } = self.clone();
        UpgradeStatus { waits_for, waits_for_count, offered: false, voted }.waited_for()
    }
}

impl Node {
    /// Our operator votes on rules 2, or on the switch if those hold already.
    pub(super) fn vote_on_upgrade(
        &mut self,
        ctx: &mut EventContext,
        is_for: bool,
    ) -> Result<(), Refusal> {
        if !self.may_send() {
            return Err(Refusal::Unregistered);
        }
        let round = self.voting_round(ctx.now);
        match self.sealed_state().has_rules_2() {
            true => self.ballot.upgrade.vote_on_switch(&mut ctx.db, is_for, round, &self.network),
            false => self.ballot.upgrade.vote(&mut ctx.db, is_for, round, &self.network),
        }
        Ok(())
    }

    /// Finds out, once in a round, whether we vote for the switch by ourselves. A running network waits until every member has had
    /// a day to roll its update back. A new one has nothing to go back to, unless a friend with an older version is joining.
    pub(super) fn look_at_versions(&mut self, now: Now, round: Round) {
        let sealed = self.chain.sealed();
        let (upgrade, state) = (&mut self.ballot.upgrade, &sealed.state);
        // A node that catches up with an old network sees its first seals, too, but long after their rounds.
        let is_founding =
            sealed.seal.index < FOUNDING_SEALS && round.0 <= state.round.0 + FOUNDING_SEALS;
        upgrade.has_seen_founding |= is_founding && self.network.profile.is_some();
        let has_looked = upgrade.readiness.is_some_and(|(looked, _)| looked == round);
        if has_looked || !state.has_rules_2() || state.switch_height().is_some() {
            return;
        }
        upgrade.has_met_old_node |=
            self.peers.ready().any(|peer| peer.version < Some(FIRST_WITH_SWITCH));
        let is_new = upgrade.has_seen_founding && !upgrade.has_met_old_node;
        let wait_ms = if is_new { 0 } else { DAY_MS };
        let updated = self.updated_members(FIRST_WITH_SWITCH);
        let is_ready = |member: &Registered| {
            let since = updated.get(&member.address);
            since.is_some_and(|since| now.mono.since(since.unwrap_or(now.mono)) >= wait_ms)
        };
        let are_ready = state.members().filter(|it| !state.is_void(&it.address)).all(is_ready);
        self.ballot.upgrade.readiness = Some((round, are_ready));
    }

    /// How far the switch is. Nothing under rules 1.
    pub fn switch_status(&self, now: Now) -> Option<SwitchStatus> {
        let state = Some(self.sealed_state()).filter(|state| state.has_rules_2())?;
        if let height @ Some(_) = state.switch_height() {
            return Some(SwitchStatus { height, ..SwitchStatus::default() });
        }
        let UpgradeStatus { waits_for, waits_for_count, .. } =
            self.upgrade_status(now, FIRST_WITH_SWITCH);
        let voted = self.ballot.upgrade.switch_vote(state, self.voting_round(now)).is_some();
        Some(SwitchStatus { height: None, waits_for, waits_for_count, voted })
    }

    /// Whether only members are served what members write. If we are for that, we act as if it were decided.
    pub(super) fn is_private(&self) -> bool {
        let (state, round) = (self.sealed_state(), self.round.unwrap_or_default());
        let is_for_it =
            |it: &Decision| matches!(it, Decision::Set(Setting { parameter: PRIVATE, value: 1.. }));
        state.is_private()
            || self.ballot.decisions().iter().any(is_for_it)
            || self.ballot.upgrade.wants_private(state, round, &self.network)
    }

    /// Which rules hold. Nothing if this node is a stranger that is not served, and so has only an old state.
    pub fn rules_status(&self, now: Now) -> Option<RulesStatus> {
        let state = self.sealed_state();
        let is_served = self.is_masternode() || !self.sync.is_refused || !self.is_behind(now.mono);
        is_served.then(|| RulesStatus {
            version: 1 + u8::from(state.has_rules_2()),
            pace_ms: state.pace_ms(),
            private: self.is_private(),
            upgrade: (!state.has_rules_2()).then(|| self.upgrade_status(now, FIRST_WITH_RULES_2)),
        })
    }

    fn upgrade_status(&self, now: Now, version: u32) -> UpgradeStatus {
        let state = self.sealed_state();
        let members = || state.members().filter(|it| !state.is_void(&it.address));
        let updated = self.updated_members(version);
        let (mut all, mut ready, mut waited_for) = (0, 0, Vec::new());
        for Registered { address, name, weight, .. } in members() {
            let since = updated.get(address);
            all += u64::from(*weight);
            if since.is_some_and(|since| now.mono.since(since.unwrap_or(now.mono)) >= DAY_MS) {
                ready += u64::from(*weight);
            }
            waited_for.extend(since.is_none().then_some((name, address)));
        }
        let upgrade = &self.ballot.upgrade;
        let voted = !upgrade.decisions(state, self.voting_round(now), &self.network).is_empty();
        let shown = waited_for.iter().take(WAITED_FOR_SHOWN_MAX);
        UpgradeStatus {
            waits_for: shown.map(|(name, address)| title(**name, &address.to_string())).collect(),
            waits_for_count: u32::try_from(waited_for.len()).unwrap_or(u32::MAX),
            offered: 10 * ready > 9 * all && self.may_send() && upgrade.is_undecided() && !voted,
            voted,
        }
    }

    /// The members that run this version or a later one, and since when blocks show that. A connection says it sooner, and counts first.
    fn updated_members(&self, version: u32) -> BTreeMap<Address, Option<Monotonic>> {
        let since = |key| self.versions.since(key, version);
        let heard = self.sealed_state().heard.iter();
        let heard = heard.filter_map(|it| Some((it.address, Some(since(&it.public_key)?))));
        let mut updated: BTreeMap<_, _> = heard.collect();
        for peer in self.peers.ready() {
            let Some(address) = peer.address else { continue };
            if peer.version >= Some(version) {
                updated.entry(address).or_default();
            } else {
                updated.remove(&address);
            }
        }
        updated.insert(self.own, Some(self.started));
        updated
    }
}

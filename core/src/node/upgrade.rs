//! Which rules hold, for whose update the network waits, and our vote on the switch (`docs/protocol/19-rules-2.md`).

use std::collections::BTreeMap;

use super::Node;
use crate::contract::event_context::EventContext;
use crate::contract::status::{RulesStatus, UpgradeStatus};
use crate::rules::refusal::Refusal;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{DAY_MS, Monotonic, Now};
use crate::types::decision::Decision;
use crate::types::name::title;
use crate::types::network::{PRIVATE, Setting};
use crate::types::version::FIRST_WITH_RULES_2;

const WAITED_FOR_SHOWN_MAX: usize = 16;

impl Node {
    /// Our operator votes on the switch.
    pub(super) fn vote_on_upgrade(
        &mut self,
        ctx: &mut EventContext,
        is_for: bool,
    ) -> Result<(), Refusal> {
        if !self.may_send() {
            return Err(Refusal::Unregistered);
        }
        let round = self.voting_round(ctx.now);
        self.ballot.upgrade.vote(&mut ctx.db, is_for, round, &self.network);
        Ok(())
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
            upgrade: (!state.has_rules_2()).then(|| self.upgrade_status(now)),
        })
    }

    fn upgrade_status(&self, now: Now) -> UpgradeStatus {
        let state = self.sealed_state();
        let members = || state.members().filter(|it| !state.is_void(&it.address));
        let updated = self.updated_members();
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

    /// The members that know rules 2, and since when blocks show that. A connection says it sooner, and counts first.
    fn updated_members(&self) -> BTreeMap<Address, Option<Monotonic>> {
        let since = |key| self.versions.since(key, FIRST_WITH_RULES_2);
        let heard = self.sealed_state().heard.iter();
        let heard = heard.filter_map(|it| Some((it.address, Some(since(&it.public_key)?))));
        let mut updated: BTreeMap<_, _> = heard.collect();
        for peer in self.peers.ready() {
            let Some(address) = peer.address else { continue };
            if peer.version >= Some(FIRST_WITH_RULES_2) {
                updated.entry(address).or_default();
            } else {
                updated.remove(&address);
            }
        }
        updated.insert(self.own, Some(self.started));
        updated
    }
}

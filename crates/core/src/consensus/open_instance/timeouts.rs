//! How long each step waits (`docs/protocol.md` §10).
//!
//! Early views end sooner than the algorithm asks, so that a dead proposer costs writers little.
//! Time-outs never affect safety. Late views keep their full length, so the shorter early views do
//! not affect liveness either.
//!
//! We do not wait for a proposer that is away. Where proposers forge, we use a *short time-out*,
//! which follows the times of recent seals.

use super::{ConsensusOutcome, OpenInstance, VoterInputs};
use crate::consensus::instance::{Input, timeout_ms};
use crate::consensus::timing::SealTiming;
use crate::rules::pace::FIRST_SINGLE_BLOCK_VIEW;
use crate::types::clock::{Monotonic, Now};
use crate::types::key::PublicKey;
use crate::types::seal::Step;

impl OpenInstance {
    /// Tells the algorithm of each time-out that is over, and notes a proposer that has missed its
    /// turn.
    pub(super) fn fire_timeouts(
        &mut self,
        now: Now,
        inputs: &VoterInputs,
        timing: &mut SealTiming,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        loop {
            let expired = self.deadlines(inputs, timing).find(|(_, at)| *at <= now.mono);
            let Some(((view, step), _)) = expired else { return };
            self.timers.remove(&(view, step));

            let is_missed = self.proposers_forge
                && step == Step::Propose
                && self.instance.stage() == Step::Propose
                && self.proposal().is_none();
            if is_missed && let Some(proposer) = self.other_proposer(inputs, view) {
                timing.record_missed_turn(proposer);
            }
            self.feed_input(now, Input::TimeOut { view, step }, outcomes);
        }
    }

    /// The running timers, each with the time at which it ends as things stand.
    pub(super) fn deadlines(
        &self,
        inputs: &VoterInputs,
        timing: &SealTiming,
    ) -> impl Iterator<Item = ((u32, Step), Monotonic)> {
        self.timers.iter().map(move |(&(view, step), since)| {
            ((view, step), since.plus(self.wait_ms(view, step, inputs, timing)))
        })
    }

    fn wait_ms(&self, view: u32, step: Step, inputs: &VoterInputs, timing: &SealTiming) -> u64 {
        let full_ms = timeout_ms(self.slot_ms, self.doublings(view, step, timing)).max(1);
        if view >= FIRST_SINGLE_BLOCK_VIEW || !inputs.chain.rule_set().late_views_seal_one_block() {
            return full_ms;
        }

        match step {
            // The proposal is here, so its block may be on the way.
            Step::Propose if self.proposal().is_some() => full_ms,
            Step::Propose if self.is_proposer_absent(view, inputs, timing) => 0,
            Step::Commit if self.instance.votes().quorum(Step::Commit) == Some(None) => 0,
            _ if self.proposers_forge => timing.short_timeout_ms(view, full_ms),
            _ => full_ms,
        }
    }

    /// How often the base time is doubled for a step: usually once for each view before.
    ///
    /// Only even views propose a new registry. Voters that are too slow for view 0 and fast enough
    /// for view 1 would therefore seal every round, and never change the registry. So even views
    /// get more time with each seal that has missed the change.
    fn doublings(&self, view: u32, step: Step, timing: &SealTiming) -> u32 {
        let may_change_registry = view.is_multiple_of(2)
            && step != Step::Commit
            && self.proposal_check.has_new_registry()
            && !self.instance.votes().is_view_lost();
        if may_change_registry { view.max(timing.registry_doublings()) } else { view }
    }

    fn is_proposer_absent(&self, view: u32, inputs: &VoterInputs, timing: &SealTiming) -> bool {
        self.other_proposer(inputs, view)
            .is_some_and(|proposer| timing.is_absent(&proposer, inputs))
    }

    /// The proposer of a view, unless that is us.
    fn other_proposer(&self, inputs: &VoterInputs, view: u32) -> Option<PublicKey> {
        let network = inputs.chain.network();
        if self.proposer(network, view) == self.own_voter_index {
            return None;
        }
        self.proposer_key(network, view)
    }
}

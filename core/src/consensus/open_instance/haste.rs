//! Time-outs that end early under rules 2, so that a dead proposer costs writers little (`docs/protocol/19-rules-2.md`).
//!
//! A time-out never touches safety. Late views keep their full length, so liveness does not rest on this either.

use super::OpenInstance;
use crate::consensus::VoterInputs;
use crate::rules::pace::LATE_VIEW;
use crate::types::clock::Monotonic;
use crate::types::seal::Step;

impl OpenInstance {
    /// Lets a time-out elapse now if the proposer is away, or if a quorum has committed to nil.
    pub fn end_useless_wait(&mut self, now: Monotonic, inputs: &VoterInputs) {
        let view = self.instance.view().filter(|it| *it < LATE_VIEW && inputs.chain.has_rules_2());
        let Some(view) = view else { return };
        let proposer = self.proposer(inputs.chain.network(), view);
        let proposer = proposer.and_then(|at| self.electorate.voter(at));
        let is_away = proposer.is_some_and(|it| (inputs.is_away)(&it.public_key));
        let is_over = self.instance.votes().quorum(Step::Commit) == Some(None);
        let ended =
            [(Step::Propose, is_away && self.proposal().is_none()), (Step::Commit, is_over)];
        for (step, _) in ended.into_iter().filter(|(_, is_ended)| *is_ended) {
            self.timers.entry((view, step)).and_modify(|at| *at = now);
        }
    }
}

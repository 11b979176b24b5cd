//! Which conditions of the algorithm's rules hold now, according to the votes and proposals that we
//! hold. What is to be done upon each of them is in `algorithm.rs`.

use std::rc::Rc;

use super::algorithm::{RuleCondition, TendermintState};
use super::proposals::{Proposals, Proposed, Verdict};
use super::votes::Votes;
use crate::types::hash::Hash;
use crate::types::seal::Step;

impl RuleCondition {
    /// All conditions that hold now; none after the decision. Their order matters, because the
    /// caller follows the first one that has a rule: a decision goes before a later view, and a
    /// later view before anything in the present one.
    pub(crate) fn all_satisfied(
        state: &TendermintState,
        votes: &Votes,
        proposals: &Proposals,
    ) -> Vec<RuleCondition> {
        let mut all = Vec::new();
        if state.decision.is_some() {
            return all;
        }

        let mut committed =
            votes.committed().filter(|(_, value)| has_checkpoint(state, proposals, *value));
        all.extend(committed.next().map(|(view, value)| RuleCondition::Commits(view, value)));
        all.extend(votes.ahead().map(RuleCondition::Ahead));

        let Some(view) = state.view else { return all };
        all.extend(prepared_value(state, votes, proposals, view).map(RuleCondition::Prepares));

        let judged = proposals.of_view(view).filter_map(|Proposed { value, prepared, verdict }| {
            match (prepared, verdict) {
                (_, Verdict::Unknown) => None,
                // A new value must be exactly what we would seal. If more than two thirds have
                // prepared it before, it is enough that nothing is wrong with it.
                (None, _) => {
                    Some(RuleCondition::NewProposal(value, verdict == Verdict::Acceptable))
                }
                (Some(view), _) => {
                    Some(RuleCondition::Reproposal(value, view, verdict != Verdict::Wrong))
                }
            }
        });
        all.extend(judged);

        // `candidate` is `Some` if it is our turn to propose, and holds our own value once we know
        // it. A value that a quorum has prepared in an earlier view goes before our own.
        let candidate = state.value_to_propose.filter(|_| !state.has_proposed);
        match (candidate, &state.valid_value) {
            (Some(_), Some(valid)) if valid.view < view => {
                all.push(RuleCondition::ProposeValid(Rc::clone(valid)))
            }
            (Some(Some(value)), None) => all.push(RuleCondition::ProposeOwn(value)),
            _ => {}
        }

        if votes.is_past(Step::Prepare) {
            all.push(RuleCondition::PreparesAny);
        }
        if votes.is_past(Step::Commit) {
            all.push(RuleCondition::CommitsAny);
        }
        all
    }
}

/// What more than two thirds have prepared in the present view: a value (line 36) or nil (line 44).
/// A value counts only when it is proposed in this view and not wrong.
fn prepared_value(
    state: &TendermintState,
    votes: &Votes,
    proposals: &Proposals,
    view: u32,
) -> Option<Option<Hash>> {
    // A peer may have sent us these prepares as a whole. They count even if we hold other prepares
    // of some of these voters, who have signed twice.
    let whole = state.valid_value.as_ref().filter(|valid| valid.view == view);
    let quorum = votes.quorum(Step::Prepare).or(whole.map(|valid| Some(valid.value)))?;
    let is_sound = |value| {
        let mut of_view = proposals.of_view(view);
        of_view.any(|proposed| match proposed.verdict {
            Verdict::Sound | Verdict::Acceptable => proposed.value == value,
            Verdict::Unknown | Verdict::Wrong => false,
        })
    };
    quorum.is_none_or(is_sound).then_some(quorum)
}

/// Whether we have seen the checkpoint of a value. Votes name only its hash, and without the
/// checkpoint there is no certificate.
fn has_checkpoint(state: &TendermintState, proposals: &Proposals, value: Hash) -> bool {
    let is_valid = state.valid_value.as_ref().is_some_and(|valid| valid.value == value);
    is_valid || proposals.all().any(|(_, proposed)| proposed.value == value)
}

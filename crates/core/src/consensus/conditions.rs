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

        let committed =
            votes.committed().find(|(_, value)| has_checkpoint(state, proposals, *value));
        if let Some((view, value)) = committed {
            all.push(RuleCondition::Commits(view, value));
        }
        if let Some(view) = votes.ahead() {
            all.push(RuleCondition::Ahead(view));
        }

        let Some(view) = state.view else { return all };
        if let Some(value) = prepared_value(state, votes, proposals, view) {
            all.push(RuleCondition::Prepares(value));
        }

        for Proposed { value, prepared, verdict } in proposals.of_view(view) {
            if verdict == Verdict::Unknown {
                continue;
            }
            // A new value must be exactly what we would seal. If more than two thirds have
            // prepared it before, it is enough that nothing is wrong with it.
            all.push(match prepared {
                None => RuleCondition::NewProposal {
                    value,
                    is_accepted: verdict == Verdict::Acceptable,
                },
                Some(prepared_view) => RuleCondition::Reproposal {
                    value,
                    prepared_view,
                    is_accepted: verdict != Verdict::Wrong,
                },
            });
        }

        // It is our turn to propose. A value that a quorum has prepared in an earlier view goes
        // before our own, which we may not know yet.
        if !state.has_proposed
            && let Some(own_value) = state.value_to_propose
        {
            match (&state.valid_value, own_value) {
                (Some(valid), _) if valid.view < view => {
                    all.push(RuleCondition::ProposeValid(Rc::clone(valid)))
                }
                (None, Some(value)) => all.push(RuleCondition::ProposeOwn(value)),
                _ => {}
            }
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
    let quorum = match (votes.quorum(Step::Prepare), &state.valid_value) {
        (Some(quorum), _) => quorum,
        // A peer may have sent us these prepares as a whole. They count even if we hold other
        // prepares of some of these voters, who have signed twice.
        (None, Some(valid)) if valid.view == view => Some(valid.value),
        (None, _) => return None,
    };
    let Some(value) = quorum else { return Some(None) };

    let is_sound = proposals.of_view(view).any(|proposed| match proposed.verdict {
        Verdict::Sound | Verdict::Acceptable => proposed.value == value,
        Verdict::Unknown | Verdict::Wrong => false,
    });
    is_sound.then_some(Some(value))
}

/// Whether we have seen the checkpoint of a value. Votes name only its hash, and without the
/// checkpoint there is no certificate.
fn has_checkpoint(state: &TendermintState, proposals: &Proposals, value: Hash) -> bool {
    let is_valid = state.valid_value.as_ref().is_some_and(|valid| valid.value == value);
    is_valid || proposals.all().any(|(_, proposed)| proposed.value == value)
}

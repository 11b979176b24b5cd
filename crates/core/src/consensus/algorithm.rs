//! The consensus algorithm, and nothing around it: algorithm 1 of "The latest gossip on BFT
//! consensus" (Buchman, Kwon, Milosevic 2018). Keep the paper beside you. All numbers in this file
//! are lines of that algorithm.
//!
//! The paper is a list of rules: "upon this condition, while in this step, do that". Here
//! [`RuleCondition`] has the conditions, [`RuleAction`] has what is to be done, and
//! [`TendermintState::match_rule`] has the rules. Whether a condition holds is found out in
//! `conditions.rs`. The acts are carried out in `instance.rs`, which also says where we differ from
//! the paper, and why.
//!
//! Some words of the paper have another name here (`docs/protocol.md` §10):
//!
//! | paper | here |
//! |---|---|
//! | height | index (of the seal) |
//! | round | view |
//! | prevote, precommit | prepare, commit |
//! | value | the hash of a checkpoint |

use std::rc::Rc;

use super::votes::Agreement;
use crate::types::hash::Hash;
use crate::types::seal::Step;
use crate::types::sign::Lock;

/// The variables of one instance, as in lines 1 to 9 of the Tendermint algorithm.
#[derive(Debug, Clone)]
pub(crate) struct TendermintState {
    /// The current view, or `None` before the start. It never decreases.
    pub view: Option<u32>,
    /// The last step that we did in this view, or `Propose` at its beginning.
    pub step: Step,
    /// `lockedValue` and `lockedRound`: we prepare another value only if more than two thirds have
    /// prepared that one since.
    pub lock: Option<Lock>,
    /// `validValue` and `validRound`, with the votes that prove them: what we propose when it is
    /// our turn.
    pub valid_value: Option<Rc<Agreement>>,
    /// The decided view and value (line 51). Once set, they never change.
    pub decision: Option<(u32, Hash)>,
    /// Set when we are the proposer of the present view. The inner value is what we would seal,
    /// once we know it.
    pub value_to_propose: Option<Option<Hash>>,
    /// Whether we have proposed in the current view. Like the time-outs, that happens only once.
    pub has_proposed: bool,
    pub has_set_prepare_timeout: bool,
    pub has_set_commit_timeout: bool,
}

/// The condition of a rule: something that is true of the votes and proposals that we hold, or has
/// just happened.
#[derive(Debug, Clone)]
pub(crate) enum RuleCondition {
    /// There is something to agree on (line 10).
    Start,
    /// We are the proposer, and there is a valid value, which has to be proposed again (line 15).
    ProposeValid(Rc<Agreement>),
    /// We are the proposer, there is no valid value, and this is our own (line 17).
    ProposeOwn(Hash),
    /// There is a proposal in this view, and its value is proposed for the first time (line 22).
    NewProposal { value: Hash, is_accepted: bool },
    /// There is a proposal in this view that repeats a value of an earlier view, with the prepares
    /// of more than two thirds in that view (line 28).
    Reproposal { value: Hash, prepared_view: u32, is_accepted: bool },
    /// More than two thirds have prepared this value in the present view, and we do not object to
    /// it (line 36). Or they have prepared nil (line 44).
    Prepares(Option<Hash>),
    /// More than two thirds have prepared in the present view, whatever they voted for (line 34).
    PreparesAny,
    /// More than two thirds have committed to this value in this view, which may be any (line 49).
    Commits(u32, Hash),
    /// More than two thirds have committed in the present view, whatever they voted for (line 47).
    CommitsAny,
    /// More than one third are in this view or a later one, and we are in an earlier one (line 55).
    Ahead(u32),
    /// This step of this view has taken too long (lines 57, 61 and 65).
    TimeOut(u32, Step),
}

/// The action that a rule of the consensus algorithm prescribes.
#[derive(Debug, Clone)]
pub(crate) enum RuleAction {
    /// Begin this view.
    Enter(u32),
    /// Propose this value, with the prepares of an earlier view if it is the valid one.
    Propose(Hash, Option<Rc<Agreement>>),
    /// Vote for this value, or for nil, in the first of the two votes of a view.
    Prepare(Option<Hash>),
    /// Lock this value, make it the valid one, and commit to it.
    Lock(Hash),
    /// Make this value the valid one, and no more: we have committed in this view already.
    SetValid(Hash),
    /// Send a commit for nil.
    CommitNil,
    /// Start the time-out of this step.
    Schedule(Step),
    /// The instance is over: this value is decided, by the commits of this view.
    Decide(u32, Hash),
}

/// The lines of the paper that do something. Each name says what the line does, and its number.
/// Where a line can be reached for different reasons, each reason has a name, so that tests can
/// tell whether all of them were tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PaperRule {
    Start11,
    ProposeValid16,
    ProposeOwn18,
    Schedule21,
    Prepare24,
    Prepare24Locked,
    Nil26Locked,
    Nil26Judged,
    Prepare30,
    Prepare30Older,
    Prepare30Locked,
    Nil32Locked,
    Nil32Judged,
    Schedule35,
    Lock38,
    Valid42,
    Nil45,
    Schedule48,
    Decide51,
    Skip56,
    Nil59,
    Nil63,
    Next67,
}

impl PaperRule {
    /// All variants, in the order of the paper.
    pub const ALL: [PaperRule; 23] = [
        PaperRule::Start11,
        PaperRule::ProposeValid16,
        PaperRule::ProposeOwn18,
        PaperRule::Schedule21,
        PaperRule::Prepare24,
        PaperRule::Prepare24Locked,
        PaperRule::Nil26Locked,
        PaperRule::Nil26Judged,
        PaperRule::Prepare30,
        PaperRule::Prepare30Older,
        PaperRule::Prepare30Locked,
        PaperRule::Nil32Locked,
        PaperRule::Nil32Judged,
        PaperRule::Schedule35,
        PaperRule::Lock38,
        PaperRule::Valid42,
        PaperRule::Nil45,
        PaperRule::Schedule48,
        PaperRule::Decide51,
        PaperRule::Skip56,
        PaperRule::Nil59,
        PaperRule::Nil63,
        PaperRule::Next67,
    ];
}

impl Default for TendermintState {
    fn default() -> TendermintState {
        TendermintState {
            view: None,
            step: Step::Propose,
            lock: None,
            valid_value: None,
            decision: None,
            value_to_propose: None,
            has_proposed: false,
            has_set_prepare_timeout: false,
            has_set_commit_timeout: false,
        }
    }
}

impl TendermintState {
    /// The algorithm: what to do upon a condition. `None` when no rule applies to it in the present
    /// step.
    pub(crate) fn match_rule(&self, condition: &RuleCondition) -> Option<(PaperRule, RuleAction)> {
        let locked = self.lock.map(|lock| lock.value);
        let locked_view = self.lock.map(|lock| lock.view);
        let valid_view = self.valid_value.as_ref().map(|valid| valid.view);
        let rule = match (self.step, condition) {
            // Lines 10 and 11. Line 21 is part of entering a view.
            (_, RuleCondition::Start) if self.view.is_none() => {
                (PaperRule::Start11, RuleAction::Enter(0))
            }
            // Lines 14 to 16 and 19.
            (Step::Propose, RuleCondition::ProposeValid(valid)) => (
                PaperRule::ProposeValid16,
                RuleAction::Propose(valid.value, Some(Rc::clone(valid))),
            ),
            // Lines 18 and 19.
            (Step::Propose, RuleCondition::ProposeOwn(value)) => {
                (PaperRule::ProposeOwn18, RuleAction::Propose(*value, None))
            }
            // Lines 22 to 24: we have locked nothing, or this very value.
            (Step::Propose, RuleCondition::NewProposal { value, is_accepted: true })
                if locked.is_none() =>
            {
                (PaperRule::Prepare24, RuleAction::Prepare(Some(*value)))
            }
            (Step::Propose, RuleCondition::NewProposal { value, is_accepted: true })
                if locked == Some(*value) =>
            {
                (PaperRule::Prepare24Locked, RuleAction::Prepare(Some(*value)))
            }
            // Lines 25 and 26.
            (Step::Propose, RuleCondition::NewProposal { is_accepted: true, .. }) => {
                (PaperRule::Nil26Locked, RuleAction::Prepare(None))
            }
            (Step::Propose, RuleCondition::NewProposal { is_accepted: false, .. }) => {
                (PaperRule::Nil26Judged, RuleAction::Prepare(None))
            }
            // Lines 28 to 30: we have locked nothing, or something no later than the view of the
            // prepares, or this very value.
            (Step::Propose, RuleCondition::Reproposal { value, is_accepted: true, .. })
                if locked.is_none() =>
            {
                (PaperRule::Prepare30, RuleAction::Prepare(Some(*value)))
            }
            (
                Step::Propose,
                RuleCondition::Reproposal { value, prepared_view, is_accepted: true },
            ) if locked_view <= Some(*prepared_view) => {
                (PaperRule::Prepare30Older, RuleAction::Prepare(Some(*value)))
            }
            (Step::Propose, RuleCondition::Reproposal { value, is_accepted: true, .. })
                if locked == Some(*value) =>
            {
                (PaperRule::Prepare30Locked, RuleAction::Prepare(Some(*value)))
            }
            // Lines 31 and 32.
            (Step::Propose, RuleCondition::Reproposal { is_accepted: true, .. }) => {
                (PaperRule::Nil32Locked, RuleAction::Prepare(None))
            }
            (Step::Propose, RuleCondition::Reproposal { is_accepted: false, .. }) => {
                (PaperRule::Nil32Judged, RuleAction::Prepare(None))
            }
            // Lines 34 and 35.
            (Step::Prepare, RuleCondition::PreparesAny) if !self.has_set_prepare_timeout => {
                (PaperRule::Schedule35, RuleAction::Schedule(Step::Prepare))
            }
            // Lines 36 to 43.
            (Step::Prepare, RuleCondition::Prepares(Some(value))) => {
                (PaperRule::Lock38, RuleAction::Lock(*value))
            }
            // Lines 36, 42 and 43.
            (Step::Commit, RuleCondition::Prepares(Some(value))) if valid_view < self.view => {
                (PaperRule::Valid42, RuleAction::SetValid(*value))
            }
            // Lines 44 to 46.
            (Step::Prepare, RuleCondition::Prepares(None)) => {
                (PaperRule::Nil45, RuleAction::CommitNil)
            }
            // Lines 47 and 48.
            (_, RuleCondition::CommitsAny) if !self.has_set_commit_timeout => {
                (PaperRule::Schedule48, RuleAction::Schedule(Step::Commit))
            }
            // Lines 49 to 54.
            (_, RuleCondition::Commits(view, value)) => {
                (PaperRule::Decide51, RuleAction::Decide(*view, *value))
            }
            // Lines 55 and 56.
            (_, RuleCondition::Ahead(view)) => (PaperRule::Skip56, RuleAction::Enter(*view)),
            // Lines 57 to 60.
            (Step::Propose, RuleCondition::TimeOut(view, Step::Propose)) if self.is_in(*view) => {
                (PaperRule::Nil59, RuleAction::Prepare(None))
            }
            // Lines 61 to 64.
            (Step::Prepare, RuleCondition::TimeOut(view, Step::Prepare)) if self.is_in(*view) => {
                (PaperRule::Nil63, RuleAction::CommitNil)
            }
            // Lines 65 to 67.
            (_, RuleCondition::TimeOut(view, Step::Commit)) if self.is_in(*view) => {
                (PaperRule::Next67, RuleAction::Enter(view.checked_add(1)?))
            }
            _ => return None,
        };
        Some(rule)
    }

    fn is_in(&self, view: u32) -> bool {
        self.view == Some(view)
    }
}

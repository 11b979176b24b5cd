//! One run of the consensus algorithm, for the seal of one index, as one voter or observer sees it.
//!
//! The rules of the algorithm are in `algorithm.rs`; read that file first. This one applies them.
//! [`Instance::step`] takes an input, such as a vote or a time-out. It keeps the vote, follows
//! every rule whose condition now holds, and returns what the caller has to do, such as to sign a
//! vote or to start a time-out.
//!
//! An instance is a value in memory. It checks no signature, reads no clock and knows no block:
//! `open_instance.rs` does all that. A value to vote for is only a hash here, and the caller says
//! whether it is acceptable (`Verdict`). That is why `crates/sim/tests/oracle` can compare an
//! instance with another implementation, step by step.
//!
//! The paper assumes that every message arrives in the end, and that all of them are kept. Here,
//! votes get lost when connections break and boards lose power, and a Byzantine voter may sign
//! votes without end. So we differ from the paper:
//!
//! - Of each voter only a few votes and proposals are kept (`voter_votes.rs`, `proposals.rs`). One
//!   of them is of the latest view in which we have heard of it. Therefore line 55, by which we
//!   follow the others into a later view, counts the voters that have reached that view *or passed
//!   it*. `votes/exchange.rs` sees to it that the newest votes reach all who need them.
//! - The caller may not know yet whether a value is acceptable, because the block is still on its
//!   way. It can say so later.
//! - Line 21, the time-out for a proposal, holds for the proposer, too. It may have to repeat a
//!   value whose block it lacks, and would otherwise wait for ever.
//! - Line 34 starts the time-out for prepares when more than two thirds have prepared, and line 47
//!   the one for commits when more than two thirds have committed. But a voter does not repeat all
//!   its votes: after a restart it sends only the last one. If it has committed, and its prepare
//!   got lost, the others would wait for that prepare for ever. So a voter that has committed
//!   counts as having prepared, too, and a voter in a later view as having done both.
//! - The prepares of more than two thirds make a value valid in whatever view they were cast, and
//!   not only the present one, even if we lack the proposal. This is safe: `valid_value` says what
//!   we propose when it is our turn. To prepare a value or to lock it, we still need a proposal of
//!   it in the present view.
//!
//! Invariant: an instance asks for votes in ascending order of (view, step), and for one vote at
//! most in each. After a restart it asks for the vote that was signed last once more, because that
//! may never have left the node, and then only for later ones.

use std::rc::Rc;

use super::algorithm::{PaperRule, RuleAction, RuleCondition, TendermintState};
use super::proposals::{Proposals, Proposed, VALUES_PER_VIEW_MAX, Verdict};
use super::voter_votes::IndexedVote;
use super::votes::{Added, Agreement, Votes};
use crate::rules::quorum::Electorate;
use crate::types::clock::SealIndex;
use crate::types::hash::Hash;
use crate::types::seal::Step;
use crate::types::sign::{Lock, VoteRecord};

/// An input of the consensus algorithm. The caller has verified all signatures, the proposer of
/// each proposal, and the weight of each quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// There is something to seal (line 10).
    Start,
    /// We are the proposer of this view. `value` is what we would seal, or `None` while we do not
    /// know it yet. If there is a valid value of an earlier view, that is proposed instead.
    Candidate { view: u32, value: Option<Hash> },
    /// A proposal. If it repeats a value of an earlier view, `prepared` has the prepares of that
    /// view.
    Proposal { vote: IndexedVote, prepared: Option<Rc<Agreement>>, verdict: Verdict },
    /// Our verdict on a proposed value has changed.
    Judged { value: Hash, verdict: Verdict },
    /// A prepare or commit.
    Vote(IndexedVote),
    /// A peer has sent the prepares of more than two thirds in one message.
    Prepared(Rc<Agreement>),
    /// The time that `Output::Schedule` has asked for is over.
    TimeOut { view: u32, step: Step },
}

/// An action that the caller of an instance has to carry out, in the order returned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// A view began. If we are its proposer, answer with `Input::Candidate`.
    Entered { view: u32 },
    /// Answer with `Input::TimeOut` after `timeout_ms`.
    Schedule { view: u32, step: Step },
    /// Sign this vote and send it; for step `Propose`, send it as a proposal. Then give it back as
    /// an input, because our own votes count like those of others. `prepared` is what the vote
    /// rests on: the prepares that a proposal carries, or that allow a commit. The record and these
    /// prepares must be on disk before the vote leaves.
    Sign { record: VoteRecord, prepared: Option<Rc<Agreement>> },
    /// A voter signed two values for one view and step. Of two proposals both are kept. Of two
    /// votes only the first is kept and counts. But when a prepare quorum arrives as a whole, all
    /// prepares in it count (`conditions.rs`).
    Equivocation { first: IndexedVote, second: IndexedVote },
    /// The instance has decided on this value. [`Instance::certificate`] returns the commits.
    Decided { view: u32, value: Hash },
}

/// One run of the consensus algorithm, which decides the seal of one index.
#[derive(Debug, Clone)]
pub struct Instance {
    index: SealIndex,
    /// Our position among the voters, or `None` if we only observe.
    own_voter_index: Option<u16>,
    state: TendermintState,
    /// The view and step of the last vote that we asked the caller to sign. It only increases.
    last_sign_request: Option<(u32, Step)>,
    votes: Votes,
    proposals: Proposals,
    /// How often each line of the algorithm was executed, indexed by `PaperRule`. Tests read this.
    rule_hit_counts: [u32; PaperRule::ALL.len()],
}

/// Time for each step of a view: min(slot, slot / 12 × 2^view), in milliseconds.
pub fn timeout_ms(slot_ms: u64, view: u32) -> u64 {
    (slot_ms / 12).saturating_mul(2_u64.saturating_pow(view)).min(slot_ms)
}

impl Instance {
    /// An instance before its start, in which we have signed nothing; `own_voter_index` is our
    /// position, or `None` for observers.
    pub fn new(
        index: SealIndex,
        electorate: Rc<Electorate>,
        own_voter_index: Option<u16>,
    ) -> Instance {
        Instance {
            index,
            own_voter_index,
            state: TendermintState::default(),
            last_sign_request: None,
            votes: Votes::new(electorate),
            proposals: Proposals::default(),
            rule_hit_counts: [0; PaperRule::ALL.len()],
        }
    }

    /// Resumes an instance after a restart, from the last vote that we signed in it. That vote is
    /// sent once more. `prepared` is the highest prepare quorum on disk.
    pub fn restore(
        record: &VoteRecord,
        prepared: Option<Rc<Agreement>>,
        electorate: Rc<Electorate>,
        own: u16,
    ) -> (Instance, Vec<Output>) {
        let VoteRecord { index, view, step, value, lock } = *record;
        let mut instance = Instance::new(index, electorate, Some(own));
        instance.enter_view(view);
        instance.state = TendermintState { step, lock, has_proposed: true, ..instance.state };

        let justification = prepared.clone().filter(|held| match step {
            Step::Propose => Some(held.value) == value && held.view < view,
            Step::Prepare => false,
            Step::Commit => Some(held.value) == value && held.view == view,
        });

        let mut outputs = vec![Output::Entered { view }];
        if step == Step::Propose {
            outputs.push(Output::Schedule { view, step });
        }
        instance.ask_to_sign(step, value, justification, &mut outputs);
        if let Some(prepared) = prepared {
            outputs.extend(instance.step(Input::Prepared(prepared)));
        }
        (instance, outputs)
    }

    /// Takes an input, and then follows the rules of the algorithm until none of them applies any
    /// more. After the decision all inputs are ignored.
    ///
    /// One rule can make another one apply. For example, the prepares of the others may be here
    /// before the proposal. When the proposal comes, we prepare its value, and now these prepares
    /// let us commit to it. Nothing else may come that would remind us of them.
    ///
    /// When several rules apply, the first of this order is followed, and then all are looked at
    /// again: decide, go to a later view, commit, prepare, propose, start the time-out for prepares
    /// or commits. So that time-out starts only when we cannot go on at once.
    pub fn step(&mut self, input: Input) -> Vec<Output> {
        let mut outputs = Vec::new();
        if self.state.decision.is_some() {
            return outputs;
        }
        if let Some(condition) = self.store_input(input, &mut outputs) {
            self.apply_rule(&condition, &mut outputs);
        }
        self.apply_all_rules(&mut outputs);
        outputs
    }

    /// Like [`Input::Judged`], but for the proposal of one view. The same value can be acceptable
    /// from one proposer and not from another.
    pub(crate) fn judge_in_view(
        &mut self,
        view: u32,
        value: Hash,
        verdict: Verdict,
    ) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.proposals.judge_in_view(view, value, verdict);
        self.apply_all_rules(&mut outputs);
        outputs
    }

    /// Whether the instance already has this vote or proposal.
    pub fn holds(&self, vote: &IndexedVote) -> bool {
        match vote.step {
            Step::Propose => {
                self.proposals.of_view(vote.view).any(|held| Some(held.value) == vote.value)
            }
            Step::Prepare | Step::Commit => self.votes.holds(vote),
        }
    }

    /// Whether we hold two other proposals of this view already. Two prove that the proposer
    /// cheats, and a third adds nothing.
    pub fn is_full(&self, vote: &IndexedVote) -> bool {
        !self.holds(vote) && self.proposals.of_view(vote.view).count() >= VALUES_PER_VIEW_MAX
    }

    /// Whether we are still in the propose step of this view, and have not proposed yet.
    pub(crate) fn may_propose(&self) -> bool {
        !self.state.has_proposed && self.state.step == Step::Propose
    }

    /// The present view, or `None` before the start.
    pub fn view(&self) -> Option<u32> {
        self.state.view
    }

    /// The last step that we did in the present view, or `Propose` at its beginning.
    pub fn stage(&self) -> Step {
        self.state.step
    }

    /// The value that we have locked, and the view in which we did.
    pub fn lock(&self) -> Option<Lock> {
        self.state.lock
    }

    /// The highest prepare quorum known: to send again, and to propose with.
    pub fn prepared(&self) -> Option<&Rc<Agreement>> {
        self.state.valid_value.as_ref()
    }

    /// The view and value decided.
    pub fn decision(&self) -> Option<(u32, Hash)> {
        self.state.decision
    }

    /// The quorum of commits that decided the instance, or `None` while it is undecided.
    pub fn certificate(&self) -> Option<Agreement> {
        let (view, value) = self.state.decision?;
        let votes = self.votes.collect(view, Step::Commit, value);
        Some(Agreement { view, value, votes })
    }

    /// The prepares and commits that the instance has stored.
    pub fn votes(&self) -> &Votes {
        &self.votes
    }

    /// The proposals that the instance has stored, with our verdicts on them.
    pub fn proposals(&self) -> &Proposals {
        &self.proposals
    }

    /// How often this instance has executed a line of the algorithm.
    pub fn times(&self, line: PaperRule) -> u32 {
        self.rule_hit_counts[line as usize]
    }

    /// Keeps the vote or proposal of an input, because it may matter only later, together with
    /// others. The start and time-outs are not kept. They mean something only at the moment when
    /// they happen, so they are returned to be followed at once.
    fn store_input(&mut self, input: Input, outputs: &mut Vec<Output>) -> Option<RuleCondition> {
        match input {
            Input::Start => return Some(RuleCondition::Start),
            Input::TimeOut { view, step } => return Some(RuleCondition::TimeOut(view, step)),
            Input::Candidate { view, value } => {
                if self.state.view == Some(view) {
                    let known_value = self.state.value_to_propose.flatten();
                    self.state.value_to_propose = Some(value.or(known_value));
                }
            }
            Input::Proposal { vote, prepared, verdict } => {
                self.handle_proposal(&vote, prepared, verdict, outputs);
            }
            Input::Judged { value, verdict } => self.proposals.judge(value, verdict),
            Input::Vote(vote) => {
                if let Added::Equivocation(first) = self.votes.add(&vote) {
                    outputs.push(Output::Equivocation { first, second: vote });
                }
            }
            Input::Prepared(agreement) => self.handle_prepare_quorum(agreement, outputs),
        }
        None
    }

    fn handle_proposal(
        &mut self,
        vote: &IndexedVote,
        prepared: Option<Rc<Agreement>>,
        verdict: Verdict,
        outputs: &mut Vec<Output>,
    ) {
        let Some(value) = vote.value else { return };
        if vote.step != Step::Propose {
            return;
        }
        // The prepares that a proposal carries must be for its value, and of an earlier view.
        if let Some(quorum) = &prepared
            && (quorum.view >= vote.view || quorum.value != value)
        {
            return;
        }

        let prepared_view = prepared.as_ref().map(|quorum| quorum.view);
        let proposed = Proposed { value, prepared: prepared_view, verdict };
        if let Added::Equivocation(first) = self.proposals.add(vote, proposed, self.state.view) {
            outputs.push(Output::Equivocation { first, second: *vote });
        }
        self.votes.note_view(vote.voter, vote.view);
        if let Some(agreement) = prepared {
            self.handle_prepare_quorum(agreement, outputs);
        }
    }

    fn handle_prepare_quorum(&mut self, agreement: Rc<Agreement>, outputs: &mut Vec<Output>) {
        let Agreement { view, value, ref votes } = *agreement;
        for &(voter, signature) in votes {
            let second =
                IndexedVote { view, step: Step::Prepare, value: Some(value), voter, signature };
            if let Added::Equivocation(first) = self.votes.add(&second) {
                outputs.push(Output::Equivocation { first, second });
            }
        }
        if self.state.valid_value.as_ref().is_none_or(|valid| valid.view < view) {
            self.state.valid_value = Some(agreement);
        }
    }

    fn apply_all_rules(&mut self, outputs: &mut Vec<Output>) {
        while self.apply_first_rule(outputs) {}
    }

    /// Follows the first rule that applies now. Returns false if there is none.
    fn apply_first_rule(&mut self, outputs: &mut Vec<Output>) -> bool {
        for condition in RuleCondition::all_satisfied(&self.state, &self.votes, &self.proposals) {
            if self.apply_rule(&condition, outputs) {
                return true;
            }
        }
        false
    }

    /// Executes the algorithm's rule for a condition. Returns false if no rule applies.
    fn apply_rule(&mut self, condition: &RuleCondition, outputs: &mut Vec<Output>) -> bool {
        let Some((line, action)) = self.state.match_rule(condition) else { return false };
        self.count_rule_hit(line);

        match action {
            RuleAction::Enter(view) => {
                self.enter_view(view);
                self.count_rule_hit(PaperRule::Schedule21);
                outputs.push(Output::Entered { view });
                outputs.push(Output::Schedule { view, step: Step::Propose });
            }
            RuleAction::Propose(value, prepared) => {
                self.state.has_proposed = true;
                self.ask_to_sign(Step::Propose, Some(value), prepared, outputs);
            }
            RuleAction::Prepare(value) => {
                self.state.step = Step::Prepare;
                self.ask_to_sign(Step::Prepare, value, None, outputs);
            }
            RuleAction::Lock(value) => {
                let prepared = self.set_valid_value(value);
                self.state.lock = Some(Lock { view: prepared.view, value });
                self.state.step = Step::Commit;
                self.ask_to_sign(Step::Commit, Some(value), Some(prepared), outputs);
            }
            RuleAction::SetValid(value) => {
                self.set_valid_value(value);
            }
            RuleAction::CommitNil => {
                self.state.step = Step::Commit;
                self.ask_to_sign(Step::Commit, None, None, outputs);
            }
            RuleAction::Schedule(step) => {
                debug_assert!(step != Step::Propose, "that time-out starts with the view");
                match step {
                    Step::Prepare => self.state.has_set_prepare_timeout = true,
                    Step::Propose | Step::Commit => self.state.has_set_commit_timeout = true,
                }
                if let Some(view) = self.state.view {
                    outputs.push(Output::Schedule { view, step });
                }
            }
            RuleAction::Decide(view, value) => {
                self.state.decision = Some((view, value));
                outputs.push(Output::Decided { view, value });
            }
        }
        true
    }

    /// Begins a view. Only the lock and the valid value are taken along from the one before.
    fn enter_view(&mut self, view: u32) {
        debug_assert!(self.state.view < Some(view), "views only increase");
        self.state = TendermintState {
            view: Some(view),
            lock: self.state.lock,
            valid_value: self.state.valid_value.take(),
            ..TendermintState::default()
        };
        self.votes.enter_view(view);
        self.proposals.enter_view(view);
    }

    /// Makes a value the valid one, now that more than two thirds have prepared it in the present
    /// view.
    fn set_valid_value(&mut self, value: Hash) -> Rc<Agreement> {
        let view = self.state.view.unwrap_or(0);
        let prepared = match self.state.valid_value.take() {
            Some(valid) if valid.view == view && valid.value == value => valid,
            _ => {
                let votes = self.votes.collect(view, Step::Prepare, value);
                Rc::new(Agreement { view, value, votes })
            }
        };
        self.state.valid_value = Some(Rc::clone(&prepared));
        prepared
    }

    /// Asks the caller to sign and send a vote, unless we are not a voter, or have asked for this
    /// step or a later one before.
    fn ask_to_sign(
        &mut self,
        step: Step,
        value: Option<Hash>,
        prepared: Option<Rc<Agreement>>,
        outputs: &mut Vec<Output>,
    ) {
        if self.own_voter_index.is_none() {
            return;
        }
        let Some(view) = self.state.view else { return };
        if self.last_sign_request >= Some((view, step)) {
            return;
        }

        self.last_sign_request = Some((view, step));
        let record = VoteRecord { index: self.index, view, step, value, lock: self.state.lock };
        outputs.push(Output::Sign { record, prepared });
    }

    fn count_rule_hit(&mut self, line: PaperRule) {
        let times = &mut self.rule_hit_counts[line as usize];
        *times = times.saturating_add(1);
    }
}

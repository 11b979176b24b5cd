//! The open instance: connects the consensus algorithm with this node (`docs/protocol.md` §10).
//!
//! The algorithm (`instance.rs`) knows only numbers of voters and views, and hashes to vote for.
//! Here these get their meaning: keys, blocks, timers, messages. After each event `Consensus::tick`
//! calls, in this order:
//!
//! 1. `handle_checked` for each vote or proposal that was verified;
//! 2. `advance`, which starts the instance when there is something to seal, judges proposals again,
//!    and notices time-outs;
//! 3. `sign_and_send_next_vote`, which signs and sends one of our own votes
//!    (`open_instance/broadcast.rs`);
//! 4. `decided`, `resend_if_stalled` (`open_instance/repetition.rs`) and `poll_votes`
//!    (`open_instance/requests.rs`).
//!
//! All of them tell the algorithm through `feed_input` what has happened, and `perform_outputs`
//! does what it answers. Which votes are worth verifying at all is in `open_instance/admission.rs`,
//! how long a step waits in `open_instance/timeouts.rs`, the block that we forge as proposer in
//! `open_instance/own_block.rs`, and what the owner is told in `open_instance/status.rs`.

mod admission;
mod broadcast;
mod own_block;
mod repetition;
mod requests;
mod status;
#[cfg(test)]
mod tests;
mod timeouts;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use super::gossip::VoteGossip;
use super::instance::{Input, Instance, Output, timeout_ms};
use super::outgoing_votes::{OutgoingVotes, UnsignedVote};
use super::proposal_check::{ProposalCheck, ProposalCheckInputs, SealCandidate, VerdictCacheKey};
use super::proposals::Verdict;
use super::rate_limit::FutureVoteLimiter;
use super::timing::SealTiming;
use super::verification_queue::{CheckedItem, ConsensusItem, SignatureCheck};
use super::vote_polling::VotePolling;
use super::voter_votes::IndexedVote;
use super::votes::Agreement;
use super::{ConsensusOutcome, VoterInputs};
use crate::blocks::chain::Chain;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::status::RegistryMismatch;
use crate::contract::tables::{self, DbView, Table};
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, Now, SealIndex, Timestamp};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::seal::{Proposal, Quorum, Step};
use crate::types::sign::VoteRecord;

use admission::STORED_PROPOSALS_MAX;
use broadcast::connected_members;
use requests::Served;

/// The most checkpoints that an instance keeps: enough for recent views and some Byzantine ones.
const CACHED_CHECKPOINTS_MAX: usize = 256;
/// How often a decision is reported again while the state with the next voters is being computed.
const DECISION_RETRY_MS: u64 = 50;
/// A proposal is judged again before we prepare it, if our verdict is older than this.
const VERDICT_AGE_MS_MAX: u64 = 100;

/// One instance, from the adoption of the seal before until it is decided.
pub(crate) struct OpenInstance {
    pub index: SealIndex,
    /// The last vote in our sign state. If a correction changes it, the instance is reopened.
    pub signed: Option<VoteRecord>,
    pub electorate: Rc<Electorate>,
    beacon: Hash,
    slot_ms: u64,
    /// Whether our sign state was proven when the instance opened. If not, we only observe.
    pub may_vote: bool,
    /// Our position among the voters, or `None` if we only observe.
    own_voter_index: Option<u16>,
    /// Caches the last result of `proposer`: a view, and the position of its proposer.
    cached_proposer: Cell<Option<(u32, Option<u16>)>>,
    instance: Instance,
    /// When this node entered the first view of the instance.
    started: Option<Monotonic>,
    /// When this node entered the current view.
    view_entered_at: Monotonic,
    /// A record that waits for a proposer's block starts the instance only from this time on.
    pub earliest_start: Monotonic,
    /// Whether proposers forge in the present round (§24), as of the last `advance`.
    proposers_forge: bool,
    /// The last view for which we have tried to forge a block, and that block.
    own_block: Option<(u32, Option<Point>)>,
    /// The proposed block that we have sent or passed on last.
    last_sent_block: Option<Point>,
    /// When the algorithm last told us to do something. It shows whether the voting stands still.
    last_progress_at: Monotonic,
    /// The quorum of commits that decided the instance, or `None` while it is undecided.
    certificate: Option<Quorum>,
    proposal_check: ProposalCheck,
    verdict_cache_key: Option<VerdictCacheKey>,
    /// What our clock showed when we last judged all proposals.
    judged_at: Timestamp,
    /// Checkpoints by their hashes, since votes contain only the hash.
    checkpoints: VecDeque<(Hash, Checkpoint)>,
    /// Verified proposals by view. Those of earlier views are dropped when a view begins.
    proposals: BTreeMap<u32, Proposal>,
    /// The prepare quorum of the highest view that we know in this instance.
    highest_prepare_quorum: Option<Quorum>,
    /// When each running timer was started.
    timers: BTreeMap<(u32, Step), Monotonic>,
    rate_limit: FutureVoteLimiter,
    /// Voters whose equivocation we have reported. One report for each is enough.
    equivocators: BTreeSet<u16>,
    outgoing: OutgoingVotes,
    gossip: VoteGossip,
    /// Set if there are so many voters that votes are asked for, and not passed on.
    polling: Option<VotePolling>,
    /// What each peer has been sent. Stays empty among few voters, where a peer is sent the
    /// proposal and the quorum again with every answer.
    served: BTreeMap<PeerId, Served>,
}

impl OpenInstance {
    /// Opens the instance after the adopted seal, and resumes it where we were before a restart. If
    /// `own` is `None`, we only observe.
    pub(crate) fn new(
        chain: &Chain,
        electorate: Rc<Electorate>,
        own: Option<PublicKey>,
        signed: Option<VoteRecord>,
        now: Now,
        db: &dyn DbView,
    ) -> OpenInstance {
        let index = chain.seals().adopted().index + 1;
        let may_vote = own.is_some();
        let gossip = VoteGossip::new(index, own);
        let own_voter_index = own.and_then(|own| electorate.position(&own));
        let slot_ms = chain.network().clock.slot_ms;

        let mut open = OpenInstance {
            index,
            signed,
            beacon: chain.sealed().state.beacon,
            slot_ms,
            may_vote,
            own_voter_index,
            cached_proposer: Cell::new(None),
            instance: Instance::new(index, electorate.clone(), own_voter_index),
            started: None,
            view_entered_at: now.mono,
            earliest_start: now.mono,
            proposers_forge: false,
            own_block: None,
            last_sent_block: None,
            last_progress_at: now.mono,
            certificate: None,
            proposal_check: ProposalCheck::default(),
            verdict_cache_key: None,
            judged_at: now.wall,
            checkpoints: VecDeque::new(),
            proposals: BTreeMap::new(),
            highest_prepare_quorum: None,
            timers: BTreeMap::new(),
            rate_limit: FutureVoteLimiter::default(),
            equivocators: BTreeSet::new(),
            outgoing: OutgoingVotes::default(),
            gossip,
            served: BTreeMap::new(),
            polling: None,
            electorate,
        };

        let stored = db.get(Table::Prepared, &tables::index_key(index));
        let stored: Option<Quorum> = stored.and_then(|bytes| tables::parse(&bytes));
        if let Some(quorum) = &stored {
            open.remember_checkpoint(quorum.checkpoint);
        }
        let held = stored.as_ref().map(|quorum| Rc::new(Agreement::of(quorum)));
        open.highest_prepare_quorum = stored;

        if let Some(record) = signed
            && record.index == index
            && let Some(own) = own_voter_index
        {
            let (instance, outputs) =
                Instance::restore(&record, held, open.electorate.clone(), own);
            open.instance = instance;
            open.perform_outputs(now, outputs, &mut Vec::new());
        }
        open
    }

    /// Whether a prepare quorum is later than the one that we hold.
    pub(crate) fn is_quorum_newer(&self, quorum: &Quorum) -> bool {
        quorum.checkpoint.index == self.index
            && self.highest_prepare_quorum.as_ref().is_none_or(|held| quorum.view > held.view)
    }

    /// The present view, or `None` before the start.
    pub(crate) fn view(&self) -> Option<u32> {
        self.instance.view()
    }

    pub(crate) fn highest_prepare_quorum(&self) -> Option<&Quorum> {
        self.highest_prepare_quorum.as_ref()
    }

    pub(crate) fn proposal(&self) -> Option<&Proposal> {
        self.proposals.get(&self.view()?)
    }

    /// Handles a peer's message after its signatures were checked. New votes and proposals are
    /// forwarded at once, a new prepare quorum only when we resend our own votes.
    pub(crate) fn handle_checked(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        checked: CheckedItem,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        match checked.signatures {
            SignatureCheck::Valid => {}
            SignatureCheck::Forged => {
                outcomes.push(ConsensusOutcome::Ban(checked.from));
                return;
            }
            SignatureCheck::OtherElectorate => return,
        }

        match checked.item {
            ConsensusItem::Vote(vote) => {
                let Some(indexed) = IndexedVote::of(&vote, &self.electorate) else { return };
                if self.instance.holds(&indexed) {
                    return;
                }
                let is_admitted = self.admit(ctx.now.mono, &indexed);
                if !is_admitted {
                    return;
                }
                self.feed_input(ctx.now, Input::Vote(indexed), outcomes);
                if self.instance.holds(&indexed) {
                    self.pass_on_vote(ctx, inputs, checked.from, vote);
                }
            }
            ConsensusItem::Proposal(proposal) => {
                self.handle_proposal(ctx, inputs, checked.from, *proposal, outcomes)
            }
            ConsensusItem::Prepared(quorum) => {
                self.remember_checkpoint(quorum.checkpoint);
                self.update_prepare_quorum(&quorum);
                self.feed_input(
                    ctx.now,
                    Input::Prepared(Rc::new(Agreement::of(&quorum))),
                    outcomes,
                );
            }
        }
    }

    fn handle_proposal(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        from: PeerId,
        proposal: Proposal,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        let Some(indexed) = IndexedVote::of(&proposal.vote, &self.electorate) else { return };
        if !self.is_new_proposal(&proposal) {
            return;
        }
        let is_admitted = self.admit(ctx.now.mono, &indexed);
        if !is_admitted
            || self.proposer(inputs.chain.network(), indexed.view) != Some(indexed.voter)
        {
            return;
        }

        let was_held = self.instance.holds(&indexed);
        let checkpoints_before = self.checkpoints.len();
        self.remember_checkpoint(proposal.checkpoint);
        let mut prepared = None;
        if let Some(quorum) = &proposal.prepared {
            self.update_prepare_quorum(quorum);
            prepared = Some(Rc::new(Agreement::of(quorum)));
        }

        let verdict =
            self.verdict_on(ctx, inputs, &proposal.checkpoint, indexed.view, prepared.is_some());
        self.feed_input(ctx.now, Input::Proposal { vote: indexed, prepared, verdict }, outcomes);
        if !self.instance.holds(&indexed) {
            // The algorithm has not kept the proposal: the instance is decided, or we hold two
            // others of this view, or one of the same proposer for a later view. A Byzantine voter
            // can sign such proposals without end. So we do not pass them on, and forget their
            // checkpoints again, before any other has to make room for them.
            self.checkpoints.truncate(checkpoints_before);
            return;
        }

        let adds_quorum = self.adds_quorum_to_stored(&proposal);
        if adds_quorum || !self.proposals.contains_key(&indexed.view) {
            self.store_proposal(proposal.clone());
        }
        if adds_quorum || !was_held {
            self.pass_on_proposal(ctx, inputs, from, proposal);
        }
    }

    /// Whether we have stored this proposal, but without the prepare quorum that it has now. The
    /// proposer does not sign the quorum, so a peer that passes the proposal on can remove it.
    fn adds_quorum_to_stored(&self, proposal: &Proposal) -> bool {
        let Some(stored) = self.proposals.get(&proposal.vote.view) else { return false };
        stored.checkpoint == proposal.checkpoint
            && stored.prepared.is_none()
            && proposal.prepared.is_some()
    }

    /// Stores the proposal of a view. If there are too many, that of the highest view is evicted.
    fn store_proposal(&mut self, proposal: Proposal) {
        self.proposals.insert(proposal.vote.view, proposal);
        if self.proposals.len() > STORED_PROPOSALS_MAX {
            self.proposals.pop_last();
        }
    }

    fn pass_on_proposal(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        from: PeerId,
        proposal: Proposal,
    ) {
        let peers = if self.proposers_forge {
            self.members_out_of_reach(inputs, Some((from, proposal.vote.voter)))
        } else {
            connected_members(inputs, Some(from))
        };
        self.note_proposal_passed_on(proposal.vote.view, &peers);
        ctx.out.broadcast(peers, PeerMessage::Proposal(Box::new(proposal)));
    }

    /// The members to which we pass on what others have signed. If `sent` names the peer that sent
    /// it and its signer, these two are left out.
    fn members_out_of_reach(
        &self,
        inputs: &VoterInputs,
        sent: Option<(PeerId, PublicKey)>,
    ) -> Vec<PeerId> {
        let members = inputs.peers.members_out_of_reach(self.index, self.electorate.voters().len());
        members
            .filter(|peer| match sent {
                Some((from, signer)) => peer.id != from && peer.key != Some(signer),
                None => true,
            })
            .map(|peer| peer.id)
            .collect()
    }

    /// Starts the instance when there is something to seal, judges proposals again if our chain has
    /// changed, fires time-outs, and proposes if it is our turn.
    pub(crate) fn advance(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        timing: &mut SealTiming,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        while self.checkpoints.len() > CACHED_CHECKPOINTS_MAX {
            self.checkpoints.pop_front();
        }

        if self.certificate.is_some() {
            // The voting is over, and the algorithm ignores all further votes. Only `decided` has
            // something left to do.
            return;
        }

        self.proposers_forge = inputs.chain.proposers_forge_at(ctx.now.wall);
        if self.start_for_record_at(inputs, timing).is_some_and(|at| at <= ctx.now.mono) {
            self.feed_input(ctx.now, Input::Start, outcomes);
        }

        // What we think of a proposal can change with our chain, a finished round or the PoW ledger
        // (`VerdictCacheKey`). It can also change while the state of our own candidate is being
        // computed. That takes several events, and goes on only when we ask.
        let has_changed = self.update_cache_key(ctx.now, inputs);
        if has_changed || self.proposal_check.is_computing_state() {
            if self.started.is_none() && self.candidate(ctx, inputs).is_some() {
                self.feed_input(ctx.now, Input::Start, outcomes);
            }
            self.recheck_proposals(ctx, inputs, outcomes);
        }

        self.fire_timeouts(ctx.now, inputs, timing, outcomes);
        // A time-out may have moved us into a late view, where other proposals are acceptable.
        let has_changed = self.update_cache_key(ctx.now, inputs);
        if has_changed || self.has_stale_prepare(ctx.now, inputs) {
            self.recheck_proposals(ctx, inputs, outcomes);
        }

        self.offer_candidate(ctx, inputs, outcomes);
        self.pass_on_proposed_block(ctx, inputs);
    }

    /// Whether we are about to sign a prepare by an old verdict. A verdict on a block's time ages,
    /// and the clock may have been set while the prepare waited.
    fn has_stale_prepare(&self, now: Now, inputs: &VoterInputs) -> bool {
        inputs.may_sign
            && self.outgoing.has_unsigned_prepare()
            && now.wall.0.abs_diff(self.judged_at.0) > VERDICT_AGE_MS_MAX
    }

    /// When a record that waits for a proposer's block starts the instance, if one does.
    fn start_for_record_at(&self, inputs: &VoterInputs, timing: &SealTiming) -> Option<Monotonic> {
        if self.started.is_some() || !inputs.has_record_for_proposer {
            return None;
        }
        // Once somebody has proposed, it is too late to wait for more writers.
        if self.proposals.is_empty()
            && let Some(gathered_at) = timing.gathering.deadline()
        {
            return Some(self.earliest_start.max(gathered_at));
        }
        Some(self.earliest_start)
    }

    /// Notes what our verdicts depend on now. Returns whether that has changed.
    fn update_cache_key(&mut self, now: Now, inputs: &VoterInputs) -> bool {
        let cache_key = self.current_cache_key(now, inputs);
        let has_changed = self.verdict_cache_key != Some(cache_key);
        self.verdict_cache_key = Some(cache_key);
        has_changed
    }

    fn current_cache_key(&self, now: Now, inputs: &VoterInputs) -> VerdictCacheKey {
        // An instance that runs must be able to end, whether or not we hold the record for it.
        let needs_block = inputs.waiting_writers > 0 || (self.proposers_forge && self.is_running());
        VerdictCacheKey::new(now, inputs.chain, inputs.ledger)
            .with_need_for_block(needs_block, inputs.chain)
            .with_view(self.instance.view(), inputs.chain)
    }

    /// Whether the voting has begun here, and has not ended.
    pub(crate) fn is_running(&self) -> bool {
        self.started.is_some() && !self.is_decided()
    }

    /// Tells `timing` how this instance went, now that it is closed.
    pub(crate) fn record_timing(&self, now: Monotonic, timing: &mut SealTiming) {
        let Some(started) = self.started else { return };
        let decided = self.certificate.as_ref().map(|certificate| &certificate.checkpoint);
        timing.record_registry(self.proposal_check.misses_new_registry(decided));

        let is_quick_seal = decided.is_some_and(|checkpoint| checkpoint.is_quick());
        let last_view_ms = is_quick_seal.then(|| now.since(self.view_entered_at));
        timing.record_instance(self.index, started, last_view_ms);
    }

    /// The decision, if there is one. To make a seal of it, the node may need the state after its
    /// block, which says who votes next. If we do not have that state, `node/blocks/seals.rs` lets
    /// the chain compute it, a part in each event. So the decision is returned after each event
    /// until it has become a seal.
    pub(crate) fn decided(
        &mut self,
        ctx: &EventContext,
        inputs: &VoterInputs,
    ) -> Option<ConsensusOutcome> {
        let certificate = self.certificate.clone()?;
        let check_inputs = proposal_check_inputs(ctx, inputs);
        let state = self.proposal_check.decided_state(&certificate.checkpoint, check_inputs);
        Some(ConsensusOutcome::Decided(certificate, state))
    }

    /// The node has made a seal of the decision, and needs no state of ours any more.
    pub(crate) fn forget_states(&mut self) {
        self.proposal_check.forget_states();
    }

    /// Tells the algorithm what we think now of the proposals of this view and later ones.
    fn recheck_proposals(
        &mut self,
        ctx: &EventContext,
        inputs: &VoterInputs,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        self.judged_at = ctx.now.wall;
        let present_view = self.instance.view();
        let mut known = Vec::new();
        for (view, proposed) in self.instance.proposals().all() {
            if Some(view) >= present_view
                && let Some(checkpoint) = self.checkpoint(&proposed.value)
            {
                known.push((view, proposed.prepared.is_some(), checkpoint));
            }
        }

        for (view, has_quorum, checkpoint) in known {
            let verdict = self.verdict_on(ctx, inputs, &checkpoint, view, has_quorum);
            let outputs = self.instance.judge_in_view(view, checkpoint.id(), verdict);
            self.handle_outputs(ctx.now, outputs, outcomes);
        }
    }

    /// When there is something to do next.
    pub(crate) fn due(&self, now: Now, inputs: &VoterInputs, timing: &SealTiming) -> Monotonic {
        if self.is_decided() {
            return now.mono.plus(DECISION_RETRY_MS);
        }
        let can_sign_now = self.outgoing.has_unsigned() && inputs.may_sign;
        if can_sign_now || self.proposal_check.is_computing_state() {
            return now.mono;
        }

        let poll_at = self.polling.as_ref().and_then(VotePolling::due);
        let resend_at = if self.started.is_some() { self.outgoing.resend_at() } else { None };
        self.deadlines(inputs, timing)
            .map(|(_, at)| at)
            .chain(self.gossip.due())
            .chain(poll_at)
            .chain(self.start_for_record_at(inputs, timing))
            .chain(resend_at)
            .min()
            .unwrap_or(Monotonic(u64::MAX))
    }

    pub(crate) fn registry_mismatch(&self) -> Option<RegistryMismatch> {
        self.proposal_check.mismatch()
    }

    /// Feeds an input to the consensus algorithm and carries out its outputs.
    fn feed_input(&mut self, now: Now, input: Input, outcomes: &mut Vec<ConsensusOutcome>) {
        let outputs = self.instance.step(input);
        self.handle_outputs(now, outputs, outcomes);
    }

    fn handle_outputs(
        &mut self,
        now: Now,
        outputs: Vec<Output>,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        self.perform_outputs(now, outputs, outcomes);
        // We keep the highest prepare quorum that the algorithm knows. Our lock rests on it, and we
        // repeat it to our peers.
        if let Some(agreement) = self.instance.prepared()
            && self.highest_prepare_quorum.as_ref().is_none_or(|held| held.view < agreement.view)
            && let Some(quorum) = self.quorum_of(agreement)
        {
            self.highest_prepare_quorum = Some(quorum);
        }
    }

    fn perform_outputs(
        &mut self,
        now: Now,
        outputs: Vec<Output>,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        for output in outputs {
            self.last_progress_at = now.mono;
            match output {
                Output::Entered { view } => {
                    self.started.get_or_insert(now.mono);
                    self.view_entered_at = now.mono;
                    self.timers.clear();
                    self.proposals = self.proposals.split_off(&view);
                    // This delays only the resending of old votes. A new vote is sent at once.
                    self.on_own_step(now.mono);
                    outcomes.push(ConsensusOutcome::Entered { index: self.index, view });
                }
                Output::Schedule { view, step } => {
                    self.timers.insert((view, step), now.mono);
                }
                Output::Sign { record, prepared } => {
                    self.on_own_step(now.mono);
                    self.outgoing.add(UnsignedVote { record, prepared });
                }
                Output::Equivocation { first, second } => {
                    self.equivocators.insert(first.voter);
                    if let Some(first) = first.to_vote(self.index, &self.electorate)
                        && let Some(second) = second.to_vote(self.index, &self.electorate)
                    {
                        outcomes.push(ConsensusOutcome::Equivocation(first, second));
                    }
                }
                Output::Decided { .. } => {
                    let commits = self.instance.certificate();
                    self.certificate = commits.and_then(|commits| self.quorum_of(&commits));
                }
            }
        }
    }

    /// Tells the algorithm if we are the proposer of the present view, and what we would seal.
    fn offer_candidate(
        &mut self,
        ctx: &EventContext,
        inputs: &VoterInputs,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        let Some(view) = self.own_turn(inputs) else { return };
        let checkpoint = match self.candidate(ctx, inputs) {
            Some(candidate) => Some(candidate.checkpoint_for_view(view)),
            None => self.own_block_checkpoint(ctx, inputs, view),
        };
        if let Some(checkpoint) = checkpoint {
            self.remember_checkpoint(checkpoint);
        }

        let value = checkpoint.map(|checkpoint| checkpoint.id());
        self.feed_input(ctx.now, Input::Candidate { view, value }, outcomes);
    }

    /// The current view, if we are its proposer and have still to propose.
    fn own_turn(&self, inputs: &VoterInputs) -> Option<u32> {
        if !self.instance.may_propose() {
            return None;
        }
        let view = self.instance.view()?;
        let proposer = self.proposer(inputs.chain.network(), view)?;
        (self.own_voter_index == Some(proposer)).then_some(view)
    }

    fn proposer_key(&self, network: &Network, view: u32) -> Option<PublicKey> {
        let position = self.proposer(network, view)?;
        Some(self.electorate.voter(position)?.public_key)
    }

    fn proposer(&self, network: &Network, view: u32) -> Option<u16> {
        if let Some((cached_view, proposer)) = self.cached_proposer.get()
            && cached_view == view
        {
            return proposer;
        }
        let proposer = self.electorate.proposer(network, &self.beacon, self.index, view);
        self.cached_proposer.set(Some((view, proposer)));
        proposer
    }

    fn candidate(&mut self, ctx: &EventContext, inputs: &VoterInputs) -> Option<SealCandidate> {
        self.proposal_check.candidate(&self.verdict_cache_key?, proposal_check_inputs(ctx, inputs))
    }

    /// What we think of a checkpoint proposed in a view. `has_quorum` says whether the proposal
    /// itself has a prepare quorum.
    fn verdict_on(
        &mut self,
        ctx: &EventContext,
        inputs: &VoterInputs,
        checkpoint: &Checkpoint,
        view: u32,
        has_quorum: bool,
    ) -> Verdict {
        let Some(cache_key) = self.verdict_cache_key else { return Verdict::Unknown };
        let proposer = self.proposer_key(inputs.chain.network(), view);
        let check_inputs = proposal_check_inputs(ctx, inputs);
        let verdict = self.proposal_check.verdict(checkpoint, proposer, &cache_key, check_inputs);

        // `Sound` means that nothing is wrong with the block, but that it is not what we would
        // seal. Then the algorithm votes for the proposal only if it has a prepare quorum, and
        // otherwise against it. But in every view after the first, a peer may have removed the
        // quorum on the way. So we wait for the whole proposal, and vote against this one at the
        // time-out. After our prepare there is nothing to wait for, and we must be able to commit.
        let has_prepared =
            self.instance.view() == Some(view) && self.instance.stage() != Step::Propose;
        let may_lack_quorum = !has_quorum && view > 0 && !has_prepared;
        if may_lack_quorum && verdict == Verdict::Sound { Verdict::Unknown } else { verdict }
    }

    fn is_decided(&self) -> bool {
        self.instance.decision().is_some()
    }

    fn base_timeout_ms(&self) -> u64 {
        timeout_ms(self.slot_ms, 0).max(1)
    }

    fn remember_checkpoint(&mut self, checkpoint: Checkpoint) {
        let value = checkpoint.id();
        if self.checkpoint(&value).is_none() {
            self.checkpoints.push_back((value, checkpoint));
        }
    }

    fn checkpoint(&self, value: &Hash) -> Option<Checkpoint> {
        if let Some(quorum) = &self.highest_prepare_quorum
            && quorum.checkpoint.id() == *value
        {
            return Some(quorum.checkpoint);
        }
        let (_, checkpoint) = self.checkpoints.iter().find(|(id, _)| id == value)?;
        Some(*checkpoint)
    }

    fn quorum_of(&self, agreement: &Agreement) -> Option<Quorum> {
        Some(agreement.to_quorum(self.checkpoint(&agreement.value)?))
    }

    fn update_prepare_quorum(&mut self, quorum: &Quorum) {
        if self.is_quorum_newer(quorum) {
            self.highest_prepare_quorum = Some(quorum.clone());
        }
    }
}

fn proposal_check_inputs<'a>(
    ctx: &'a EventContext,
    inputs: &VoterInputs<'a>,
) -> ProposalCheckInputs<'a> {
    ProposalCheckInputs { now: ctx.now, chain: inputs.chain, ledger: inputs.ledger, db: &ctx.db }
}

//! The open instance: connects the consensus algorithm with this node (`docs/protocol.md` §10).
//!
//! The algorithm (`instance.rs`) knows only numbers of voters and views, and hashes to vote for. Here these get their meaning:
//! keys, blocks, timers, messages. After each event `Consensus::tick` calls, in this order:
//!
//! 1. `take` for each vote or proposal that was verified;
//! 2. `advance`, which starts the instance when there is something to seal, judges proposals again, and notices time-outs;
//! 3. `sign_one`, which signs and sends one of our own votes (`open_instance/broadcast.rs`);
//! 4. `decided` and `repeat`.
//!
//! All of them tell the algorithm through `input` what has happened, and `perform` does what it answers. Which votes are worth
//! verifying at all is in `open_instance/admission.rs`.

mod admission;
mod broadcast;
mod haste;
mod status;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use super::gossip::Gossip;
use super::instance::{Input, Instance, Output, timeout_ms};
use super::outgoing_votes::{OutgoingVotes, UnsignedVote};
use super::proposal_check::{Basis, Candidate, ProposalCheck};
use super::proposals::Verdict;
use super::rate_limit::RateLimit;
use super::verification_queue::{Checked, Item, Signatures};
use super::voter_votes::IndexedVote;
use super::votes::Agreement;
use super::{Outcome, VoterInputs};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::status::RegistryMismatch;
use crate::contract::tables::{self, Reader, Table};
use crate::rules::quorum::Electorate;
use crate::rules::sealed::Anchor;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, Now};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::message::Message;
use crate::types::network::Network;
use crate::types::seal::{Proposal, Quorum, Step, Vote};
use crate::types::sign::VoteRecord;

use admission::PROPOSALS_MAX;
use broadcast::masternodes;

/// Checkpoints remembered: those of the views that still matter, and a few of liars.
const CHECKPOINTS_MAX: usize = 256;
/// A decision cannot become a seal before we know who votes next. Until then we try again this often.
const DECIDED_MS: u64 = 50;

/// One instance, from the adoption of the seal before until it is decided.
pub struct OpenInstance {
    pub index: u64,
    /// Our last vote by the sign state. When that changes without us, the instance is opened anew (`Consensus::reopen`).
    pub signed: Option<VoteRecord>,
    pub electorate: Rc<Electorate>,
    beacon: Hash,
    slot_ms: u64,
    /// Whether we may vote, if we are a voter.
    pub votes: bool,
    own: Option<u16>,
    /// The view whose proposer was asked for last, and that proposer.
    last_proposer: Cell<Option<(u32, Option<u16>)>>,
    instance: Instance,
    /// When its first view began here.
    started: Option<Monotonic>,
    /// When the algorithm last told us to do something. Only the status reads it, to see whether the voting stands still.
    last_output: Monotonic,
    /// The commits of the decision.
    certificate: Option<Quorum>,
    proposal_check: ProposalCheck,
    basis: Option<Basis>,
    /// Checkpoints by their hashes, since votes contain only the hash.
    checkpoints: VecDeque<(Hash, Checkpoint)>,
    /// Verified proposals of this view and later ones.
    proposals: BTreeMap<u32, Proposal>,
    /// The highest prepare quorum known.
    prepared: Option<Quorum>,
    timers: BTreeMap<(u32, Step), Monotonic>,
    rate_limit: RateLimit,
    /// Voters whose equivocation we have reported. One report for each is enough.
    equivocators: BTreeSet<u16>,
    outgoing: OutgoingVotes,
    gossip: Gossip,
}

impl OpenInstance {
    /// Opens the instance after a seal, and resumes it where we were before a restart. Without our key we only look on.
    pub fn new(
        network: &Network,
        (last, sealed): (&Checkpoint, &Anchor),
        electorate: Rc<Electorate>,
        own: Option<PublicKey>,
        signed: Option<VoteRecord>,
        now: Now,
        db: &dyn Reader,
    ) -> OpenInstance {
        let index = last.index + 1;
        let (votes, gossip) = (own.is_some(), Gossip::new(index, own));
        let own = own.and_then(|own| electorate.position(&own));
        let mut open = OpenInstance {
            index,
            signed,
            beacon: sealed.state.beacon,
            slot_ms: network.clock.slot_ms,
            votes,
            own,
            last_proposer: Cell::new(None),
            instance: Instance::new(index, electorate.clone(), own),
            started: None,
            last_output: now.mono,
            certificate: None,
            proposal_check: ProposalCheck::default(),
            basis: None,
            checkpoints: VecDeque::new(),
            proposals: BTreeMap::new(),
            prepared: None,
            timers: BTreeMap::new(),
            rate_limit: RateLimit::default(),
            equivocators: BTreeSet::new(),
            outgoing: OutgoingVotes::default(),
            gossip,
            electorate,
        };
        let stored = db.get(Table::Prepared, &tables::index_key(index));
        let stored: Option<Quorum> = stored.and_then(|bytes| tables::parse(&bytes));
        if let Some(quorum) = &stored {
            open.know(quorum.checkpoint);
        }
        let held = stored.as_ref().map(|quorum| Rc::new(Agreement::of(quorum)));
        open.prepared = stored;
        let record = signed.filter(|record| record.index == index);
        if let (Some(record), Some(own)) = (record, own) {
            let (instance, outputs) =
                Instance::restore(&record, held, open.electorate.clone(), own);
            open.instance = instance;
            open.perform(now, outputs, &mut Vec::new());
        }
        open
    }

    /// Whether a prepare quorum is later than the one that we hold.
    pub fn is_quorum_of_use(&self, quorum: &Quorum) -> bool {
        quorum.checkpoint.index == self.index
            && self.prepared.as_ref().is_none_or(|held| quorum.view > held.view)
    }

    /// The votes that a peer in this view lacks. The bitmaps say which ones it has.
    pub fn votes_lacking(&self, view: u32, prepares: &[u8], commits: &[u8]) -> Vec<Vote> {
        let votes = self.instance.votes().lacking(view, prepares, commits);
        votes
            .into_iter()
            .filter_map(|indexed| indexed.to_vote(self.index, &self.electorate))
            .collect()
    }

    pub fn prepared(&self) -> Option<&Quorum> {
        self.prepared.as_ref()
    }

    pub fn proposal(&self) -> Option<&Proposal> {
        self.proposals.get(&self.instance.view()?)
    }

    /// Takes in what a peer has sent, after its signatures were checked. New votes and proposals are passed on
    /// at once. A new prepare quorum is sent when we repeat our own votes (`repeat`).
    pub fn take(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        checked: Checked,
        outcomes: &mut Vec<Outcome>,
    ) {
        match checked.signatures {
            Signatures::Good => {}
            Signatures::Forged => return outcomes.push(Outcome::Ban(checked.from)),
            Signatures::Foreign => return,
        }
        match checked.item {
            Item::Vote(vote) => {
                let Some(indexed) = IndexedVote::of(&vote, &self.electorate) else { return };
                if self.instance.holds(&indexed) || !self.admits(ctx.now.mono, &indexed) {
                    return;
                }
                self.input(ctx.now, Input::Vote(indexed), outcomes);
                if self.instance.holds(&indexed) {
                    let drawn = self.gossip.draw(
                        inputs.peers,
                        (checked.from, &vote.voter),
                        self.electorate.voters().len(),
                    );
                    ctx.out.broadcast(drawn, Message::Vote(vote));
                }
            }
            Item::Proposal(proposal) => {
                self.take_proposal(ctx, inputs, checked.from, *proposal, outcomes)
            }
            Item::Prepared(quorum) => {
                self.know(quorum.checkpoint);
                self.hold(&quorum);
                self.input(ctx.now, Input::Prepared(Rc::new(Agreement::of(&quorum))), outcomes);
            }
        }
    }

    fn take_proposal(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        from: PeerId,
        proposal: Proposal,
        outcomes: &mut Vec<Outcome>,
    ) {
        let Some(indexed) = IndexedVote::of(&proposal.vote, &self.electorate) else { return };
        if !self.is_news(&proposal)
            || !self.admits(ctx.now.mono, &indexed)
            || self.proposer(inputs.chain.network(), indexed.view) != Some(indexed.voter)
        {
            return;
        }
        let was_held = self.instance.holds(&indexed);
        let known = self.checkpoints.len();
        self.know(proposal.checkpoint);
        let quorum = proposal.prepared.as_ref();
        let prepared = quorum.map(|quorum| {
            self.hold(quorum);
            Rc::new(Agreement::of(quorum))
        });
        let of = (indexed.view, prepared.is_some());
        let verdict = self.verdict_on(ctx, inputs, &proposal.checkpoint, of);
        self.input(ctx.now, Input::Proposal { vote: indexed, prepared, verdict }, outcomes);
        if !self.instance.holds(&indexed) {
            // The algorithm has not kept the proposal: the instance is decided, or we hold two others of this view, or one of the
            // same proposer for a later view. A liar can sign such proposals without end. So we do not pass them on, and forget
            // their checkpoints again, before any other has to make room for them.
            self.checkpoints.truncate(known);
            return;
        }
        let before = self.proposals.get(&indexed.view);
        // The proposer does not sign the prepare quorum in its proposal, so a peer that passes it on can remove the quorum. If we
        // get the whole proposal later, it takes the place of the other.
        let is_fuller = before.is_some_and(|before| {
            let same = before.checkpoint == proposal.checkpoint;
            same && before.prepared.is_none() && proposal.prepared.is_some()
        });
        if before.is_none() || is_fuller {
            self.proposals.insert(indexed.view, proposal.clone());
            if self.proposals.len() > PROPOSALS_MAX {
                self.proposals.pop_last();
            }
        }
        if !was_held || is_fuller {
            ctx.out
                .broadcast(masternodes(inputs, Some(from)), Message::Proposal(Box::new(proposal)));
        }
    }

    pub fn advance(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        network: &Network,
        outcomes: &mut Vec<Outcome>,
    ) {
        while self.checkpoints.len() > CHECKPOINTS_MAX {
            self.checkpoints.pop_front();
        }
        if self.certificate.is_some() {
            // The voting is over, and the algorithm ignores all further votes. Only `decided` has something left to do.
            return;
        }
        let basis = Basis::new(ctx.now, network, inputs.chain, inputs.ledger);
        let basis = basis.with_waiting_record(inputs.has_waiting_record, inputs.chain);
        let basis = basis.in_view(self.instance.view(), inputs.chain);
        // What we think of a proposal can change with our chain, a finished round or the PoW ledger (`Basis`). It can also change
        // while the state of our own candidate is being computed. That takes several events, and goes on only when we ask.
        if self.basis.replace(basis) != Some(basis) || self.proposal_check.is_computing() {
            if self.started.is_none() && self.candidate(ctx, inputs).is_some() {
                self.started = Some(ctx.now.mono);
                self.input(ctx.now, Input::Start, outcomes);
            }
            self.judge_again(ctx, inputs, outcomes);
        }
        while let Some((at, step)) = self.elapsed(ctx.now.mono) {
            self.timers.remove(&(at, step));
            self.input(ctx.now, Input::TimeOut { view: at, step }, outcomes);
        }
        // The view may have become a late one.
        let later = basis.in_view(self.instance.view(), inputs.chain);
        if self.basis.replace(later) != Some(later) {
            self.judge_again(ctx, inputs, outcomes);
        }
        self.offer_candidate(ctx, inputs, network, outcomes);
    }

    /// The decision, if there is one. To make a seal of it, the node may need the state after its block, which says who votes
    /// next. If we do not have that state, `node/votes.rs` lets the chain compute it, a part in each event. So the decision is
    /// returned after each event until it has become a seal.
    pub fn decided(&self) -> Option<Outcome> {
        let certificate = self.certificate.clone()?;
        let state = self.proposal_check.state_of(&certificate.checkpoint);
        Some(Outcome::Decided(certificate, state))
    }

    /// Tells the algorithm what we think now of the proposals of this view and later ones.
    fn judge_again(
        &mut self,
        ctx: &EventContext,
        inputs: &VoterInputs,
        outcomes: &mut Vec<Outcome>,
    ) {
        let now = self.instance.view();
        let all = self.instance.proposals().all().filter(|(of, _)| Some(*of) >= now);
        let known: Vec<(u32, bool, Checkpoint)> = all
            .filter_map(|(of, it)| Some((of, it.prepared.is_some(), self.checkpoint(&it.value)?)))
            .collect();
        for (of, has_quorum, checkpoint) in known {
            let verdict = self.verdict_on(ctx, inputs, &checkpoint, (of, has_quorum));
            self.input(ctx.now, Input::Judged { value: checkpoint.id(), verdict }, outcomes);
        }
    }

    /// When there is something to do next.
    pub fn due(&self, now: Now, inputs: &VoterInputs) -> Monotonic {
        if self.is_decided() {
            return now.mono.plus(DECIDED_MS);
        }
        if self.outgoing.is_waiting() && inputs.may_sign || self.proposal_check.is_computing() {
            return now.mono;
        }
        let timers = self.timers.values().copied().chain(self.gossip.due());
        let due = timers.chain(self.outgoing.again_at().filter(|_| self.started.is_some())).min();
        due.unwrap_or(Monotonic(u64::MAX))
    }

    pub fn registry_mismatch(&self) -> Option<RegistryMismatch> {
        self.proposal_check.mismatch()
    }

    /// Tells the algorithm something and does what it says.
    fn input(&mut self, now: Now, input: Input, outcomes: &mut Vec<Outcome>) {
        let outputs = self.instance.step(input);
        self.perform(now, outputs, outcomes);
        // We keep the highest prepare quorum that the algorithm knows. Our lock rests on it, and we repeat it to our peers.
        let newer = |it: &Agreement| self.prepared.as_ref().is_none_or(|held| held.view < it.view);
        if let Some(agreement) = self.instance.prepared().filter(|it| newer(it)).cloned() {
            self.prepared = self.quorum_of(&agreement).or(self.prepared.take());
        }
    }

    fn perform(&mut self, now: Now, outputs: Vec<Output>, outcomes: &mut Vec<Outcome>) {
        for output in outputs {
            self.last_output = now.mono;
            match output {
                Output::Entered { view } => {
                    self.started.get_or_insert(now.mono);
                    self.timers.clear();
                    self.proposals = self.proposals.split_off(&view);
                    // Only the repeating of votes that we have sent already waits for this, not a new vote.
                    self.outgoing.rest_until(now.mono.plus(self.base_ms()));
                    outcomes.push(Outcome::Entered { index: self.index, view });
                }
                Output::Schedule { view, step } => {
                    let at = now.mono.plus(timeout_ms(self.slot_ms, view).max(1));
                    self.timers.insert((view, step), at);
                }
                Output::Sign { record, prepared } => {
                    self.outgoing.rest_until(now.mono.plus(self.base_ms()));
                    self.outgoing.add(UnsignedVote { record, prepared });
                }
                Output::Equivocation { first, second } => {
                    self.equivocators.insert(first.voter);
                    let votes = (
                        first.to_vote(self.index, &self.electorate),
                        second.to_vote(self.index, &self.electorate),
                    );
                    if let (Some(first), Some(second)) = votes {
                        outcomes.push(Outcome::Equivocation(first, second));
                    }
                }
                Output::Decided { .. } => {
                    let certificate = self.instance.certificate();
                    self.certificate = certificate.and_then(|of| self.quorum_of(&of));
                }
            }
        }
    }

    /// Tells the algorithm if we are the proposer of the present view, and what we would seal.
    fn offer_candidate(
        &mut self,
        ctx: &EventContext,
        inputs: &VoterInputs,
        network: &Network,
        outcomes: &mut Vec<Outcome>,
    ) {
        let Some(at) = self.instance.view() else { return };
        if !self.instance.may_propose() || self.own.is_none() {
            return;
        }
        if self.proposer(network, at) != self.own {
            return;
        }
        let candidate = self.candidate(ctx, inputs).map(|candidate| candidate.in_view(at));
        candidate.iter().for_each(|checkpoint| self.know(*checkpoint));
        let value = candidate.map(|checkpoint| checkpoint.id());
        self.input(ctx.now, Input::Candidate { view: at, value }, outcomes);
    }

    fn proposer(&self, network: &Network, view: u32) -> Option<u16> {
        if let Some((_, proposer)) = self.last_proposer.get().filter(|(of, _)| *of == view) {
            return proposer;
        }
        let proposer = self.electorate.proposer(network, &self.beacon, self.index, view);
        self.last_proposer.set(Some((view, proposer)));
        proposer
    }

    fn candidate(&mut self, ctx: &EventContext, inputs: &VoterInputs) -> Option<Candidate> {
        self.proposal_check.candidate(&self.basis?, ctx.now, (inputs.chain, inputs.ledger), &ctx.db)
    }

    /// What we think of a checkpoint proposed in a view. `has_quorum` says whether the proposal itself has a prepare quorum.
    fn verdict_on(
        &mut self,
        ctx: &EventContext,
        inputs: &VoterInputs,
        checkpoint: &Checkpoint,
        (of, has_quorum): (u32, bool),
    ) -> Verdict {
        let Some(basis) = self.basis else { return Verdict::Unknown };
        let sources = (inputs.chain, inputs.ledger);
        let verdict = self.proposal_check.verdict(checkpoint, &basis, ctx.now, sources, &ctx.db);
        // `Sound` means that nothing is wrong with the block, but that it is not what we would seal. Then the algorithm votes for
        // the proposal only if it has a prepare quorum, and otherwise against it. But in every view after the first, a peer may
        // have removed the quorum on the way. So we wait for the whole proposal, and vote against this one at the time-out.
        let may_lack = !has_quorum && of > 0;
        if may_lack && verdict == Verdict::Sound { Verdict::Unknown } else { verdict }
    }

    fn elapsed(&self, now: Monotonic) -> Option<(u32, Step)> {
        self.timers.iter().find(|(_, at)| **at <= now).map(|(timer, _)| *timer)
    }

    fn is_decided(&self) -> bool {
        self.instance.decision().is_some()
    }

    fn base_ms(&self) -> u64 {
        timeout_ms(self.slot_ms, 0).max(1)
    }

    fn know(&mut self, checkpoint: Checkpoint) {
        let value = checkpoint.id();
        if self.checkpoint(&value).is_none() {
            self.checkpoints.push_back((value, checkpoint));
        }
    }

    fn checkpoint(&self, value: &Hash) -> Option<Checkpoint> {
        let held = self.prepared.as_ref().map(|quorum| quorum.checkpoint);
        let held = held.filter(|checkpoint| checkpoint.id() == *value);
        let known = self.checkpoints.iter().find(|(known, _)| known == value);
        held.or(known.map(|(_, checkpoint)| *checkpoint))
    }

    fn quorum_of(&self, agreement: &Agreement) -> Option<Quorum> {
        Some(agreement.to_quorum(self.checkpoint(&agreement.value)?))
    }

    fn hold(&mut self, quorum: &Quorum) {
        if self.is_quorum_of_use(quorum) {
            self.prepared = Some(quorum.clone());
        }
    }
}

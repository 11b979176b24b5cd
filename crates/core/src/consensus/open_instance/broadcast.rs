//! Signs our votes, writes them to disk and sends them, and passes on those of others.

use std::rc::Rc;

use super::{ConsensusOutcome, OpenInstance, VoterInputs};
use crate::consensus::instance::Input;
use crate::consensus::outgoing_votes::UnsignedVote;
use crate::consensus::prepared_registries;
use crate::consensus::proposals::Verdict;
use crate::consensus::voter_votes::IndexedVote;
use crate::consensus::votes::Agreement;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::Note;
use crate::contract::tables::{self, DbView, Table};
use crate::types::checkpoint::Checkpoint;
use crate::types::hash::Hash;
use crate::types::key::{SecretKey, Verifier};
use crate::types::message::PeerMessage;
use crate::types::seal::{Proposal, Quorum, Step, Vote};
use crate::types::sign::{SignRecord, SignState, VoteRecord};

impl OpenInstance {
    /// Signs the next of our votes. It is written to disk first, then sent, and then counted like
    /// everybody's. A proposal is not written if the rules allow a second one for the same view
    /// (§22).
    pub(crate) fn sign_and_send_next_vote(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        key: &SecretKey,
        verifier: &Verifier,
        signed: &mut SignState,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        let Some(UnsignedVote { mut record, prepared }) = self.outgoing.pop_unsigned() else {
            return;
        };
        // The view has moved on while this vote waited to be signed, so it is useless now.
        if self.instance.view().is_some_and(|present| record.view < present) {
            return;
        }

        // Our chain may have changed since the algorithm chose this vote. A prepare for a value
        // that we would refuse now becomes a prepare for nothing: without any vote of ours the
        // others might wait for ever. Only the vote that was signed last before a restart is sent
        // again as it was.
        let is_repeated = signed.vote == Some(record);
        if !is_repeated && !self.would_still_cast(&record) {
            record.value = None;
        }

        let mut quorum = None;
        if let Some(prepared) = &prepared {
            // A lock must never be written without the prepare quorum on which it rests.
            let Some(whole) = self.quorum_of(prepared) else { return };
            self.update_prepare_quorum(&whole);
            quorum = Some(whole);
        }

        let is_proposal = record.step == Step::Propose;
        let needs_guard = !is_proposal || !inputs.chain.allows_double_proposals(&ctx.db);
        if needs_guard {
            let must_wait = self.store_vote_justification(ctx, &record, quorum.as_ref());
            if must_wait {
                self.outgoing.put_back(UnsignedVote { record, prepared });
                return;
            }
            if !self.write_to_sign_state(ctx, record, signed) {
                return;
            }
        }

        let position = (record.index, record.view, record.step);
        let vote = Vote::sign(position, record.value, key, inputs.chain.network(), verifier);
        if !is_proposal {
            self.send_own_vote(ctx, inputs, vote, outcomes);
        } else if let Some(checkpoint) = self.checkpoint_to_propose(ctx, inputs, record.value) {
            let proposal = Proposal { vote, checkpoint, prepared: quorum };
            self.send_own_proposal(ctx, inputs, proposal, prepared, outcomes);
        }
    }

    /// Has a vote written to the sign state before it leaves. False if the sign state refuses it.
    fn write_to_sign_state(
        &mut self,
        ctx: &mut EventContext,
        record: VoteRecord,
        signed: &mut SignState,
    ) -> bool {
        let asked = SignRecord::Vote(record);
        let Ok(state) = signed.admit(asked) else {
            ctx.out.note(Note::SignatureRefused { asked });
            return false;
        };

        *signed = state;
        self.signed = state.vote;
        ctx.out.guard(asked);
        true
    }

    /// Sends our prepare or commit to all connected members, and counts it.
    fn send_own_vote(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        vote: Vote,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        let peers = connected_members(inputs, None);
        let misses_voters = peers.len() + 1 < self.electorate.voters().len();
        self.outgoing.record_vote(vote);
        self.gossip.schedule_vote_requests(
            ctx.now.mono,
            self.base_timeout_ms(),
            misses_voters && self.polling.is_none(),
        );
        ctx.out.broadcast(peers, PeerMessage::Vote(vote));

        if let Some(indexed) = IndexedVote::of(&vote, &self.electorate) {
            self.feed_input(ctx.now, Input::Vote(indexed), outcomes);
        }
    }

    /// The checkpoint of the value that we propose. After a restart our candidate has to be
    /// computed again. When it is another one now, the proposal is lost.
    fn checkpoint_to_propose(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        value: Option<Hash>,
    ) -> Option<Checkpoint> {
        if let Some(candidate) = self.candidate(ctx, inputs) {
            self.remember_checkpoint(candidate.present);
            if let Some(checkpoint) = candidate.with_new_registry {
                self.remember_checkpoint(checkpoint);
            }
        }
        self.checkpoint(&value?)
    }

    /// Sends our proposal to all connected members, and judges it like that of anybody else.
    fn send_own_proposal(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        proposal: Proposal,
        prepared: Option<Rc<Agreement>>,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        let Proposal { vote, checkpoint, .. } = proposal;
        self.outgoing.record_proposal(proposal.clone());
        self.proposals.insert(vote.view, proposal.clone());
        let verdict = self.verdict_on(ctx, inputs, &checkpoint, vote.view, prepared.is_some());

        let peers = connected_members(inputs, None);
        self.send_proposers_block(ctx, inputs, checkpoint.point(), peers.clone());
        ctx.out.broadcast(peers, PeerMessage::Proposal(Box::new(proposal)));

        if let Some(vote) = IndexedVote::of(&vote, &self.electorate) {
            self.feed_input(ctx.now, Input::Proposal { vote, prepared, verdict }, outcomes);
        }
    }

    /// Sees to it that what a vote rests on is on disk before the vote is noted. In one event the
    /// sign state is written first, so this returns true if the vote has to wait for the next
    /// event. After a crash between the two:
    ///
    /// - a lock without its prepare quorum could not be justified to anybody;
    /// - a prepare without its block or new registry could give a quorum to what nobody has;
    /// - a vote without the certificate before it would have replaced our lock on that seal.
    ///
    /// When we do not have the quorum, since it was lost with an old database, the lock binds us
    /// all the same, and others may still hold the quorum.
    fn store_vote_justification(
        &self,
        ctx: &mut EventContext,
        record: &VoteRecord,
        quorum: Option<&Quorum>,
    ) -> bool {
        let quorum_view = quorum.map(|quorum| quorum.view);
        let locked_view = record.lock.map(|lock| lock.view);
        let needed_view = quorum_view.max(locked_view);
        if let Some(held) = &self.highest_prepare_quorum
            && Some(held.view) >= needed_view
            && needed_view > self.stored_quorum_view(ctx)
        {
            ctx.db.put(Table::Prepared, tables::index_key(self.index), held);
            return true;
        }

        self.store_new_registry(ctx, record)
            || ctx.db.has_written(Table::Headers)
            || ctx.db.has_written(Table::Seals)
    }

    /// Stores the new registry of a checkpoint that we prepare. Returns whether there was one to
    /// store.
    fn store_new_registry(&self, ctx: &mut EventContext, record: &VoteRecord) -> bool {
        let (Step::Prepare, Some(value)) = (record.step, record.value) else { return false };
        let Some(checkpoint) = self.checkpoint(&value) else { return false };
        let Some(registry) = self.proposal_check.new_registry_of(&checkpoint) else { return false };

        let quorum = self.highest_prepare_quorum.as_ref().map(|quorum| &quorum.checkpoint);
        prepared_registries::store(&mut ctx.db, &checkpoint, record.view, registry, quorum)
    }

    /// Whether we would still cast this vote. Only for a prepare of a value can this have changed
    /// (lines 22 and 28 of the algorithm).
    fn would_still_cast(&self, record: &VoteRecord) -> bool {
        let (Step::Prepare, Some(value)) = (record.step, record.value) else { return true };
        self.instance.proposals().of_view(record.view).any(|held| match held.verdict {
            Verdict::Acceptable => held.value == value,
            Verdict::Sound => held.value == value && held.prepared.is_some(),
            Verdict::Unknown | Verdict::Wrong => false,
        })
    }

    /// The view of the prepare quorum on disk.
    fn stored_quorum_view(&self, ctx: &EventContext) -> Option<u32> {
        let bytes = ctx.db.get(Table::Prepared, &tables::index_key(self.index))?;
        tables::parse::<Quorum>(&bytes).map(|quorum| quorum.view)
    }

    /// Passes a new vote on to a few members. Where nodes poll for votes, we pass it on only if it
    /// came straight from its voter. That one hop spreads the vote, and exposes a voter that signs
    /// twice.
    pub(super) fn pass_on_vote(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        from: PeerId,
        vote: Vote,
    ) {
        if let Some(polling) = &mut self.polling {
            polling.on_news(ctx.now.mono, Some(from));
        }

        // Whenever a view fails, some of its votes come late. The few who need them will ask.
        let may_decide = vote.step == Step::Commit && vote.value.is_some();
        if Some(vote.view) < self.instance.view() && !may_decide {
            return;
        }

        let is_polled = self.polling.is_some() && inputs.peers.member(&vote.voter) != Some(from);
        if is_polled {
            return;
        }
        let others = self.members_out_of_reach(inputs, Some((from, vote.voter)));
        let drawn = self.gossip.pick_recipients(others);
        ctx.out.broadcast(drawn, PeerMessage::Vote(vote));
    }
}

/// All connected members other than `except`.
pub(super) fn connected_members(inputs: &VoterInputs, except: Option<PeerId>) -> Vec<PeerId> {
    let members = inputs.peers.ready().filter(|peer| peer.masternode && Some(peer.id) != except);
    members.map(|peer| peer.id).collect()
}

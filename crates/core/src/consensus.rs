//! Consensus: how the voters agree on the seal of a round (`docs/protocol.md` §10).
//!
//! When a round is over, its last block and the state after that block are sealed: more than two
//! thirds of the voters sign them, and from then on they never change. The voters find agreement
//! with a published algorithm, "The latest gossip on BFT consensus" (Buchman, Kwon, Milosevic
//! 2018). One run of it, for the seal of one index, is called an *instance*. We open the instance
//! of the next seal as soon as we have adopted the newest one.
//!
//! A vote that a peer sends takes this way:
//!
//! 1. [`Consensus::handle_vote`] drops it if it could change nothing
//!    (`open_instance/admission.rs`). Otherwise it waits in `verification_queue.rs`.
//! 2. [`Consensus::tick`] runs after each event. It verifies as many of the waiting signatures as
//!    one event may.
//! 3. `open_instance.rs` hands the verified vote to [`instance`], which follows the algorithm and
//!    knows neither blocks, keys nor clocks.
//! 4. The algorithm answers, for example, "commit to this value" or "wake me in 15 seconds".
//!    `open_instance.rs` does that. Votes of our own wait in `outgoing_votes.rs`.
//! 5. One of them is signed in each event. It is written to disk first and then sent
//!    (`open_instance/broadcast.rs`).
//!
//! When more than two thirds have committed to the same value, the node gets
//! [`ConsensusOutcome::Decided`] and makes the certificate (`node/blocks/seals.rs`). Finished
//! certificates are not kept here, but in `finality/certificates.rs`.
//!
//! To understand the algorithm, read `algorithm.rs` with the paper beside it, then `instance.rs`.
//!
//! May import: `types`, `rules`, `contract`, `p2p`, `blocks`, `finality`, `coin`.

pub mod algorithm;
mod conditions;
mod gathering;
mod gossip;
pub mod instance;
mod mute_voters;
mod open_instance;
mod outgoing_votes;
mod prepared_registries;
mod proposal_check;
pub mod proposals;
mod rate_limit;
mod serving;
#[cfg(test)]
mod tests;
mod timing;
mod verification_queue;
mod vote_polling;
pub mod voter_votes;
pub mod votes;

use std::ops::Range;
use std::rc::Rc;

use crate::blocks::chain::Chain;
use crate::coin::registry::readers::RegistrySources;
use crate::contract::event::PeerId;
use crate::contract::event_context::{EventContext, SIGNATURES_PER_EVENT_MAX, SignatureConsumer};
use crate::contract::status::{QuickSealStatus, RegistryMismatch, SealStatus};
use crate::contract::tables::{self, DbView, Overlay, Table};
use crate::finality::certificates::Certificates;
use crate::p2p::peers::Peers;
use crate::rules::names::Names;
use crate::rules::pace::FIRST_SINGLE_BLOCK_VIEW;
use crate::rules::sealed::SealedState;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, Now, SealIndex};
use crate::types::key::{PublicKey, SecretKey, Verifier};
use crate::types::network::{Network, Source};
use crate::types::point::Point;
use crate::types::seal::{Proposal, Quorum, Vote};
use crate::types::sign::{ProtectionState, SignState, VoteRecord};
use instance::timeout_ms;
use mute_voters::MuteVoters;
use open_instance::OpenInstance;
pub(crate) use serving::VoteRequest;
use timing::SealTiming;
pub use verification_queue::VERIFICATION_QUEUE_BYTES;
use verification_queue::{ConsensusItem, SignatureCheck, VerificationQueue};
pub(crate) use votes::HeldVotes;

/// With at least this many voters, a node polls its peers for votes (`vote_polling.rs`), and a vote
/// may wait for `BATCH_WAIT_MS` to be verified in a batch. The wait is short compared with the
/// network hop that the vote has just made.
const VOTERS_FOR_BATCHES_MIN: usize = 64;
const BATCH_WAIT_MS: u64 = 10;

/// The parts of the node that consensus reads during an event.
pub(crate) struct VoterInputs<'a> {
    pub chain: &'a Chain,
    pub ledger: RegistrySources<'a>,
    pub peers: &'a Peers,
    pub certificates: &'a Certificates,
    /// Whether we may sign: the clock is trusted, signing is not blocked, and no update is needed.
    pub may_sign: bool,
    /// How many members have records in the mempool that wait for a block.
    pub waiting_writers: usize,
    /// Whether proposers forge (§24), our tip is final, and the next block could take a record.
    pub has_record_for_proposer: bool,
    /// Whether a member is known to be away (§15).
    pub is_away: &'a dyn Fn(&PublicKey) -> bool,
}

/// A result of `Consensus::tick` on which the node has to act.
#[derive(Debug)]
pub(crate) enum ConsensusOutcome {
    /// More than two thirds have committed to one checkpoint, and these are their votes. The state
    /// after its block comes with them if we have computed it. This is reported after every event
    /// until the node has made a seal of it.
    Decided(Quorum, Option<Rc<SealedState>>),
    /// The instance of this seal index has entered a new view.
    Entered { index: SealIndex, view: u32 },
    /// A voter signed two different votes, or two different proposals, for one step of a view.
    Equivocation(Vote, Vote),
    /// We are the proposer, and need a new block on the final one. The node answers with
    /// `Consensus::set_own_block`.
    NeedsBlock,
    /// This peer sent a vote or a proposal with an invalid signature.
    Ban(PeerId),
}

/// Takes part in the voting. A node that is not a voter only follows it.
pub(crate) struct Consensus {
    network: Rc<Network>,
    verifier: Verifier,
    key: SecretKey,
    open: Option<OpenInstance>,
    timing: SealTiming,
    pub mute_voters: MuteVoters,
    /// [`VOTERS_FOR_BATCHES_MIN`], unless a simulation has lowered it.
    pub voters_for_batches_min: usize,
    verification_queue: VerificationQueue,
    /// Votes and proposals for an instance that is about to open here, and the indices for which
    /// they are kept. Quick seals follow each other faster than lost votes are repeated.
    next_instance_queue: VerificationQueue,
    next_instance_indices: Range<SealIndex>,
    /// The last seal decided here: its index, and the milliseconds from the round's last forging
    /// slot until the decision.
    last_decision_delay_ms: Option<(SealIndex, u64)>,
    /// The newest certificate, once a peer has asked for its commits.
    served_certificate: Option<Quorum>,
    /// The database has no prepare quorum of an index below this one.
    quorums_deleted_below: SealIndex,
    due: Monotonic,
}

impl Consensus {
    pub(crate) fn new(network: Rc<Network>, key: SecretKey, verifier: Verifier) -> Consensus {
        Consensus {
            network,
            verifier,
            key,
            open: None,
            timing: SealTiming::default(),
            mute_voters: MuteVoters::default(),
            voters_for_batches_min: VOTERS_FOR_BATCHES_MIN,
            verification_queue: VerificationQueue::default(),
            next_instance_queue: VerificationQueue::default(),
            next_instance_indices: Range::default(),
            last_decision_delay_ms: None,
            served_certificate: None,
            quorums_deleted_below: SealIndex::GENESIS,
            due: Monotonic(0),
        }
    }

    /// When `tick` has something to do next.
    pub(crate) fn due(&self) -> Monotonic {
        self.due
    }

    /// Whether the voting on the next seal has begun here.
    pub(crate) fn is_voting(&self) -> bool {
        self.open.as_ref().is_some_and(OpenInstance::is_running)
    }

    /// The voters that take no part in the open instance, if it has lasted long enough to tell.
    pub(crate) fn absent_voters(&self, now: Monotonic) -> Option<Vec<PublicKey>> {
        self.open.as_ref()?.absent_voters(now)
    }

    /// The checkpoint with the highest prepare quorum in the open instance.
    pub(crate) fn prepared_checkpoint(&self) -> Option<Checkpoint> {
        Some(self.open.as_ref()?.highest_prepare_quorum()?.checkpoint)
    }

    /// Answers [`ConsensusOutcome::NeedsBlock`] with the block that is now stored, if there is one.
    pub(crate) fn set_own_block(&mut self, block: Option<Point>) {
        if let Some(open) = &mut self.open {
            open.set_own_block(block);
        }
        self.wake();
    }

    /// A voter has sent us a vote over its own connection, so it is worth waiting for. The vote
    /// itself may come too late to be verified.
    pub(crate) fn on_voter_heard(&mut self, voter: &PublicKey) {
        self.timing.record_vote(voter);
        self.mute_voters.record_vote(voter);
    }

    /// A peer has sent a vote. It waits until its signature is verified, or is dropped if it could
    /// change nothing.
    pub(crate) fn handle_vote(&mut self, now: Monotonic, from: PeerId, vote: &Vote) {
        if let Some(open) = &self.open
            && open.is_vote_useful(now, vote)
        {
            self.verification_queue.push(from, ConsensusItem::Vote(*vote));
            let may_wait = open.electorate.voters().len() >= self.voters_for_batches_min
                && self.verification_queue.len() < SIGNATURES_PER_EVENT_MAX;
            if may_wait {
                self.due = self.due.min(now.plus(BATCH_WAIT_MS));
            } else {
                self.wake();
            }
        } else if self.next_instance_indices.contains(&vote.index) {
            self.next_instance_queue.push(from, ConsensusItem::Vote(*vote));
        }
    }

    /// A peer has sent a proposal, its own or that of another voter.
    pub(crate) fn handle_proposal(&mut self, now: Monotonic, from: PeerId, proposal: &Proposal) {
        if let Some(open) = &self.open
            && open.is_proposal_useful(now, proposal, &self.network)
        {
            self.verification_queue.push(from, ConsensusItem::Proposal(Box::new(proposal.clone())));
            self.wake();
        } else if self.next_instance_indices.contains(&proposal.vote.index)
            && proposal.prepared.is_none()
        {
            self.next_instance_queue
                .push(from, ConsensusItem::Proposal(Box::new(proposal.clone())));
        }
    }

    /// A peer has sent the highest prepare quorum that it knows.
    pub(crate) fn handle_prepare_quorum(&mut self, from: PeerId, quorum: &Quorum) {
        if self.open.as_ref().is_some_and(|open| open.is_quorum_newer(quorum)) {
            self.verification_queue.push(from, ConsensusItem::Prepared(Box::new(quorum.clone())));
            self.wake();
        }
    }

    /// Sends our latest votes in the open instance to a member that has just connected.
    pub(crate) fn send_latest_votes(&self, ctx: &mut EventContext, peer: PeerId) {
        if let Some(open) = &self.open {
            open.resend(ctx, vec![peer]);
        }
    }

    /// The block that the chain must fetch and keep, even if no better chain leads through it: the
    /// one that is proposed as a step, or else the one with the highest prepare quorum, since
    /// voters may be locked on it. Steps are proposed in late views, and in any view where
    /// proposers forge. A step comes with its proposer, who has the block.
    pub(crate) fn wanted_block(
        &self,
        now: Now,
        chain: &Chain,
    ) -> Option<(Point, Option<PublicKey>)> {
        let open = self.open.as_ref()?;
        if let Some(proposal) = open.proposal() {
            let is_late_view = proposal.vote.view >= FIRST_SINGLE_BLOCK_VIEW
                && chain.rule_set().late_views_seal_one_block();
            let is_step = proposal.checkpoint.height == chain.seals().adopted().height.next()
                && (is_late_view || chain.proposers_forge_at(now.wall));
            if is_step {
                return Some((proposal.checkpoint.point(), Some(proposal.vote.voter)));
            }
        }

        let quorum = open.highest_prepare_quorum()?;
        Some((quorum.checkpoint.point(), None))
    }

    /// Drops the unverified votes and proposals of a peer that has disconnected.
    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        self.verification_queue.remove_peer(peer);
        self.next_instance_queue.remove_peer(peer);
        if let Some(open) = &mut self.open {
            open.on_disconnected(peer);
        }
    }

    /// Does everything that has become possible in the open instance. Called after each event.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        signed: &mut SignState,
    ) -> Vec<ConsensusOutcome> {
        let mut outcomes = Vec::new();
        self.open_or_close_instance(ctx, inputs, signed);
        self.timing.gathering.note_writers(inputs.waiting_writers);
        self.verify_queued_items(ctx, inputs, &mut outcomes);
        let Some(open) = &mut self.open else {
            self.due = Monotonic(u64::MAX);
            return outcomes;
        };

        open.advance(ctx, inputs, &mut self.timing, &mut outcomes);
        if open.needs_own_block(inputs) {
            outcomes.push(ConsensusOutcome::NeedsBlock);
        }

        // An event writes the sign state only once, so a further vote waits for the next event.
        if inputs.may_sign && !ctx.out.writes_sign_state() {
            open.sign_and_send_next_vote(
                ctx,
                inputs,
                &self.key,
                &self.verifier,
                signed,
                &mut outcomes,
            );
        }
        outcomes.extend(open.decided(ctx, inputs));

        open.resend_if_stalled(ctx, inputs);
        if self.verification_queue.is_empty() {
            open.poll_votes(ctx, inputs);
            self.due = open.due(ctx.now, inputs, &self.timing);
        } else {
            self.due = ctx.now.mono;
        }
        outcomes
    }

    /// Verifies as many queued votes, proposals and quorums as this event may, and gives them to
    /// the open instance.
    fn verify_queued_items(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        outcomes: &mut Vec<ConsensusOutcome>,
    ) {
        let Some(open) = &mut self.open else { return };
        let queue = &mut self.verification_queue;
        let now = ctx.now.mono;
        let allowed = ctx.budget.left_for(SignatureConsumer::Votes);

        if queue.len() > 1 {
            queue.check_votes_ahead(
                allowed,
                |vote| open.is_vote_useful(now, vote),
                &self.network,
                &self.verifier,
            );
        }

        let mut left = allowed;
        while let Some(checked) = queue.verify_next(
            &mut left,
            |vote| open.is_vote_useful(now, vote),
            &open.electorate,
            &self.network,
            &self.verifier,
        ) {
            if checked.signatures == SignatureCheck::Forged {
                queue.remove_peer(checked.from);
            }
            if let Some(signer) = checked.valid_signer() {
                self.timing.record_vote(&signer);
                self.mute_voters.record_vote(&signer);
            }
            open.handle_checked(ctx, inputs, checked, outcomes);
        }
        ctx.budget.spend(allowed - left);
    }

    /// Why we did not accept the registry that was proposed last in the open instance, or `None` if
    /// we did.
    pub(crate) fn registry_mismatch(&self) -> Option<RegistryMismatch> {
        self.open.as_ref()?.registry_mismatch()
    }

    /// Records how long after the last forging slot of its round a seal was decided.
    pub(crate) fn record_decision(&mut self, index: SealIndex, delay_ms: u64) {
        self.last_decision_delay_ms = Some((index, delay_ms));
        if let Some(open) = &mut self.open {
            open.forget_states();
        }
        self.wake();
    }

    /// How long after its round a seal was decided, if it is the last one that was decided here.
    pub(crate) fn decision_delay_ms(&self, index: SealIndex) -> Option<u64> {
        let (decided_index, delay_ms) = self.last_decision_delay_ms?;
        (decided_index == index).then_some(delay_ms)
    }

    /// Reports the newest seal and the progress of the voting on the next one. `runs` says whether
    /// a voter is known to be running.
    pub(crate) fn status(
        &self,
        now: Now,
        chain: &Chain,
        runs: &dyn Fn(&PublicKey) -> bool,
    ) -> SealStatus {
        let certified = chain.seals().certified_round_seal();
        let names = Names { network: &self.network, state: Some(&chain.sealed().state) };
        let round = self.network.clock.at(now.wall).map(|(round, _)| round);
        let open = self
            .open
            .as_ref()
            .and_then(|open| open.status(now.mono, names, chain.rule_set(), runs));
        let adopted = chain.seals().adopted();
        let quick = (adopted.index > certified.index).then(|| QuickSealStatus {
            index: adopted.index,
            height: adopted.height,
            time: adopted.vouched_time(),
        });

        SealStatus {
            index: certified.index,
            height: certified.height,
            round: certified.round,
            adopted: chain.sealed().seal.index,
            age_rounds: round.map(|round| round.0.saturating_sub(certified.round.0)),
            delay_ms: self.decision_delay_ms(certified.index),
            open,
            quick,
        }
    }

    /// Opens the instance of the next seal when we have adopted the newest one, and closes it when
    /// that is no longer so. What we signed in it before a restart is taken into account.
    fn open_or_close_instance(
        &mut self,
        ctx: &mut EventContext,
        inputs: &VoterInputs,
        signed: &SignState,
    ) {
        let index = inputs.chain.seals().adopted().index + 1;
        let is_ready = !inputs.chain.awaits_seal();

        // Two changes of the sign state open the same instance anew. It may have become proven or
        // unproven, and with it we may vote or only look on. Or peers have shown us votes of ours
        // that an old copy of the sign state lacked: then we must go on from the last of these, and
        // from the lock that belongs to it.
        let may_vote = signed.protection == ProtectionState::Proven;
        let is_current = self.open.as_ref().is_some_and(|open| {
            open.index == index && open.may_vote == may_vote && open.signed == signed.vote
        });
        if is_ready && is_current {
            return;
        }

        self.verification_queue.clear();
        if let Some(closed) = self.open.take() {
            closed.record_timing(ctx.now.mono, &mut self.timing);
        }
        if is_ready {
            self.open_instance(ctx, inputs, signed.vote, may_vote);
        }

        let buffered = self.indices_to_buffer(inputs.chain);
        if buffered != self.next_instance_indices {
            self.next_instance_indices = buffered;
            self.replay_buffered_messages(ctx.now.mono);
        }
    }

    /// Opens the instance after the adopted seal. `last_vote` is the one in the sign state.
    fn open_instance(
        &mut self,
        ctx: &EventContext,
        inputs: &VoterInputs,
        last_vote: Option<VoteRecord>,
        may_vote: bool,
    ) {
        let electorate = inputs.certificates.electorate().clone();
        let has_many_voters = electorate.voters().len() >= self.voters_for_batches_min;
        let own = may_vote.then(|| self.key.public());
        let mut open =
            OpenInstance::new(inputs.chain, electorate, own, last_vote, ctx.now, &ctx.db);
        if has_many_voters && !inputs.chain.seals().uses_quick_seals() {
            open.begin_polling(ctx.now.mono);
        }

        let base_ms = timeout_ms(self.network.clock.slot_ms, 0);
        open.earliest_start = self.timing.begin_instance(ctx.now.mono, base_ms, inputs, &ctx.db);
        self.open = Some(open);
    }

    /// The instances whose messages we buffer until they open. With quick seals, these are the two
    /// instances after the certified seal, except for an open one. Otherwise there are none.
    fn indices_to_buffer(&self, chain: &Chain) -> Range<SealIndex> {
        if !chain.seals().uses_quick_seals() {
            return Range::default();
        }
        let next_index = chain.certified_index() + 1;
        let first_buffered = if self.open.is_some() { next_index + 1 } else { next_index };
        first_buffered..next_index + 2
    }

    /// Handles the messages that were buffered for later instances as if they had just arrived.
    fn replay_buffered_messages(&mut self, now: Monotonic) {
        for (from, item) in std::mem::take(&mut self.next_instance_queue).into_items() {
            match item {
                ConsensusItem::Vote(vote) => self.handle_vote(now, from, &vote),
                ConsensusItem::Proposal(proposal) => self.handle_proposal(now, from, &proposal),
                ConsensusItem::Prepared(quorum) => self.handle_prepare_quorum(from, &quorum),
            }
        }
    }

    fn wake(&mut self) {
        self.due = Monotonic(0);
    }

    /// Deletes the prepare quorums and registries of the instances up to this index. Call it in the
    /// event that stores their certificate, so that it costs no flush of its own.
    pub(crate) fn delete_prepared(&mut self, db: &mut Overlay, up_to: SealIndex) {
        if self.network.source == Source::Ledger {
            prepared_registries::delete_up_to(db, up_to);
        }

        // A search from the table's start would step over each deleted row that the journal holds.
        let first_key = tables::index_key(self.quorums_deleted_below.min(up_to));
        let last_key = tables::index_key(up_to);
        while let Some((key, _)) = db.next(Table::Prepared, &first_key)
            && key <= last_key
        {
            db.delete(Table::Prepared, key);
        }
        self.quorums_deleted_below = up_to.next();
    }
}

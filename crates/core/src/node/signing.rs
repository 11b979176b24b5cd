//! The part of the node that signs blocks, votes and heartbeats. It alone changes the sign state.
//!
//! Four things can keep it from signing: a halt, a clock that is not trusted, a version that is too
//! old, and double-sign protection. `validator/double_sign.rs` judges each signature of our key
//! that it is shown. This file decides where to look for those: in what peers send, in
//! certificates, and at the start in the database.

mod earning;
mod restore;
mod standstill;

use super::replica::Replica;
use super::setup::Setup;
use crate::coin::registry::readers::RegistrySources;
use crate::consensus::{Consensus, ConsensusOutcome, HeldVotes, VoteRequest, VoterInputs};
use crate::contract::event::{IntendedRegistration, PeerId, RestoreProgress, RestoredKey};
use crate::contract::event_context::EventContext;
use crate::contract::note::{ClockDistrust, MissReason, Note};
use crate::contract::tables::{self, DbView, Table};
use crate::homes::presence::Presence;
use crate::report::calendar::Calendar;
use crate::rules::beacon::commitment_to;
use crate::rules::beats::Beats;
use crate::rules::heard::heartbeat_tag;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, Now, Round, SealIndex, Timestamp};
use crate::types::evidence::Evidence;
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::point::Point;
use crate::types::seal::{Quorum, Step, Vote};
use crate::types::sign::{ProtectionState, SignRecord, SignState};
use crate::types::tx::Body;
use crate::types::version;
use crate::validator::double_sign::{DoubleSignProtection, ListeningInputs, SignatureCheck};
use crate::validator::forging::{self, ForgedBlock};
use crate::validator::newcomer::NewcomerSeal;
use crate::validator::slot_schedule::SlotSchedule;
use crate::validator::timekeeper::Timekeeper;
use crate::validator::waking::WakeHeartbeats;
use earning::Earning;
use restore::RestoreWait;

/// How many masternodes this node can serve at once, as announced in its heartbeat.
const ADVERTISED_PEER_CAPACITY: u16 = 96;

/// Owns forging, voting, heartbeats, and the protection against signing twice.
pub(super) struct Signing {
    /// What our key has signed. Each change is written to the sign state's file before any peer
    /// sees the signature.
    sign_state: SignState,
    double_sign: DoubleSignProtection,
    /// Set while a key from a backup file may not sign yet.
    restore: Option<RestoreWait>,
    timekeeper: Timekeeper,
    /// Since when our clock and our sign state have let us vote, and we have had the recent seals.
    can_vote_since: Timestamp,
    /// When this program was built. A clock before that is wrong.
    build_time: Timestamp,
    consensus: Consensus,
    schedule: SlotSchedule,
    wake_heartbeats: WakeHeartbeats,
    earning: Earning,
    /// The index of the seal after which our operator allows one block without peers
    /// (`Request::ForgeAlone`).
    may_forge_alone_after_seal: Option<SealIndex>,
}

impl Signing {
    pub(super) fn open(setup: &Setup, replica: &Replica, now: Now, db: &dyn DbView) -> Signing {
        let Replica { network, key, verifier, .. } = replica;
        let chain = replica.blocks.chain();
        let mut sign_state = setup.signed;
        let double_sign = DoubleSignProtection::open(
            key.public(),
            network.clone(),
            verifier.clone(),
            &chain.tip().point,
            &mut sign_state,
            &setup.seen,
            db,
        );
        Signing {
            sign_state,
            double_sign,
            restore: None,
            timekeeper: Timekeeper::default(),
            can_vote_since: now.wall,
            build_time: setup.built,
            consensus: Consensus::new(network.clone(), key.clone(), verifier.clone()),
            schedule: SlotSchedule::open(replica.own_address, network, now, db),
            wake_heartbeats: WakeHeartbeats::new(chain.sealed(), &key.public(), sign_state.vote),
            earning: Earning::open(replica, db),
            may_forge_alone_after_seal: None,
        }
    }

    pub(super) fn sign_state(&self) -> &SignState {
        &self.sign_state
    }

    pub(super) fn double_sign(&self) -> &DoubleSignProtection {
        &self.double_sign
    }

    pub(super) fn timekeeper(&self) -> &Timekeeper {
        &self.timekeeper
    }

    pub(super) fn consensus(&self) -> &Consensus {
        &self.consensus
    }

    pub(super) fn set_voters_for_polling(&mut self, voters: usize) {
        self.consensus.voters_for_batches_min = voters;
    }

    pub(super) fn schedule(&self) -> &SlotSchedule {
        &self.schedule
    }

    pub(super) fn wake_heartbeats(&self) -> &WakeHeartbeats {
        &self.wake_heartbeats
    }

    pub(super) fn earning(&self) -> &Earning {
        &self.earning
    }

    /// Notes that our key comes from a backup file, or what its owner has said since.
    pub(super) fn set_restored_key(&mut self, key: RestoredKey) {
        self.restore.get_or_insert_default().key = key;
        self.double_sign.mark_key_as_restored();
    }

    pub(super) fn restore_progress(&self) -> Option<RestoreProgress> {
        self.restore.as_ref()?.progress.clone()
    }

    /// When voting, forging or the heartbeat next has work.
    pub(super) fn due(&self, now: Now) -> Monotonic {
        let due = self.consensus.due().min(now.mono.plus(self.schedule.due_in_ms(now.wall)));
        self.earning.due(now.mono).map_or(due, |heartbeat| heartbeat.min(due))
    }

    /// Decides whether the wall clock can be trusted. Returns true if there is no change to report.
    pub(super) fn check_clock(&mut self, ctx: &mut EventContext, replica: &Replica) -> bool {
        let is_ahead = replica.peers.is_clock_ahead(ctx.now);
        let notes = self.timekeeper.observe(
            ctx.now,
            &replica.network,
            self.build_time,
            &self.sign_state,
            is_ahead,
        );
        let is_steady = notes.is_empty();
        for note in notes {
            ctx.out.note(note);
        }

        let sealed_round = replica.chain().sealed().checkpoint.round;
        let lacks_seals = replica.blocks.round() > Some(sealed_round.next().next());
        let has_voted_ahead = self.seals_until_vote(replica).is_some();
        if !self.is_clock_trusted() || self.is_blocked(replica) || lacks_seals || has_voted_ahead {
            self.can_vote_since = ctx.now.wall;
        }
        is_steady
    }

    /// The times that a node on a coin's network may have to wait for.
    pub(super) fn calendar(&self, replica: &Replica, now: Now) -> Calendar {
        let clock = replica.network.clock;
        let clock_trusted_at = self.timekeeper.trusted_again_at(now, clock.slot_ms);
        Calendar { clock, clock_trusted_at, can_vote_since: self.can_vote_since }
    }

    pub(super) fn is_clock_trusted(&self) -> bool {
        self.timekeeper.distrust().is_none()
    }

    /// Whether we know without our peers that the clock has not been set since the machine started.
    pub(super) fn is_clock_unset(&self, now: Now) -> bool {
        match self.timekeeper.distrust() {
            Some(ClockDistrust::Unsynchronised | ClockDistrust::BeforeBuild) => true,
            // The clock may be right if the network is still to begin.
            Some(ClockDistrust::BeforeOrigin) => {
                !now.synchronised || self.sign_state.block.is_some()
            }
            // It may also be right if it was ahead when we last signed.
            Some(ClockDistrust::BeforeLastSignature) => !now.synchronised,
            Some(ClockDistrust::Stepped | ClockDistrust::AheadOfPeers) | None => false,
        }
    }

    pub(super) fn may_clock_be_ahead(&self) -> bool {
        let distrust = self.timekeeper.distrust();
        matches!(distrust, Some(ClockDistrust::Stepped | ClockDistrust::AheadOfPeers))
    }

    /// Whether all signing is blocked, because the node has halted or its sign state is not proven
    /// to be up to date.
    pub(super) fn is_blocked(&self, replica: &Replica) -> bool {
        replica.blocks.halt().is_halted() || self.sign_state.protection != ProtectionState::Proven
    }

    /// On a coin's network: how many more seals must come before our sign state lets us vote again.
    /// Our key has voted on them already, on a chain that we no longer have.
    pub(super) fn seals_until_vote(&self, replica: &Replica) -> Option<u64> {
        if replica.is_membership_by_vote() {
            return None;
        }
        let last_vote = self.sign_state.vote?;
        let open_index = replica.chain().seals().adopted().index + 1;
        (last_vote.index > open_index).then(|| last_vote.index.since(open_index))
    }

    /// Whether our sign state would let us vote on the next seal of our chain.
    pub(super) fn can_vote_on_own_chain(&self, replica: &Replica) -> bool {
        self.sign_state.protection == ProtectionState::Proven
            && self.seals_until_vote(replica).is_none()
    }

    /// Whether we may sign a ballot for this round.
    pub(super) fn may_sign_message(&self, replica: &Replica, round: Round) -> bool {
        self.is_clock_trusted() && self.may_sign_for_round(replica, round)
    }

    /// Whether we may sign a record at `now`, which comes from [`Replica::time_for_records`].
    ///
    /// A record promises nothing about time, so a clock that is ahead need not stop it. With a clock
    /// that is behind we would not see its block, so its client had better ask another member.
    pub(super) fn may_sign_record(&self, replica: &Replica, round: Round, now: Now) -> bool {
        if !replica.sealed_state().rule_set().dates_records_by_peers() {
            return self.may_sign_message(replica, round);
        }
        let is_corrected = self.may_clock_be_ahead() && replica.peers.clock_lead_ms(now).is_some();
        (self.is_clock_trusted() || is_corrected)
            && !replica.peers.is_clock_behind(now)
            && self.may_sign_for_round(replica, round)
    }

    fn may_sign_for_round(&self, replica: &Replica, round: Round) -> bool {
        !self.is_blocked(replica)
            && replica.knows_rules_of(round)
            && round >= replica.network.first_round
    }

    /// Why no block may be signed in this event: the node has halted, its version is too old for
    /// this round, its sign state is not proven, or the one record that an event can write to the
    /// sign state is used up. The clock is checked elsewhere.
    fn reason_not_to_forge(&self, ctx: &EventContext, replica: &Replica) -> Option<MissReason> {
        if replica.blocks.halt().is_halted() {
            return Some(MissReason::Halted);
        }
        if replica.blocks.round().is_some_and(|round| !replica.knows_rules_of(round)) {
            return Some(MissReason::UpdateNeeded);
        }
        if self.is_blocked(replica) || ctx.out.writes_sign_state() {
            return Some(MissReason::SignState);
        }
        None
    }

    /// Allows one block after the present seal to be forged without peers.
    pub(super) fn allow_forging_alone(&mut self, replica: &Replica) {
        self.may_forge_alone_after_seal = Some(replica.chain().sealed().seal.index);
    }

    /// Forges a block if the present slot is ours and nothing forbids it.
    pub(super) fn forge(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        intended: &IntendedRegistration,
    ) -> Option<ForgedBlock> {
        let mut inputs = self.forge_inputs(ctx, replica);
        if self.earning.holds_blocks_back(replica, intended) {
            inputs.signing_blocked.get_or_insert(MissReason::Refused);
        }
        let forged = self.schedule.tick(ctx, &inputs, &self.sign_state)?;
        self.sign_state = forged.signed;
        Some(forged)
    }

    fn forge_inputs<'a>(
        &self,
        ctx: &EventContext,
        replica: &'a Replica,
    ) -> forging::ForgeInputs<'a> {
        let chain = replica.chain();
        forging::ForgeInputs {
            network: &replica.network,
            chain,
            peers: &replica.peers,
            mempool: replica.blocks.mempool(),
            evidence: replica.blocks.evidence(),
            verifier: &replica.verifier,
            key: &replica.key,
            distrust: self.timekeeper.distrust(),
            may_forge_without_peers: self.may_forge_alone_after_seal
                == Some(chain.sealed().seal.index)
                && chain.tip().point.height == replica.sealed_height(),
            signing_blocked: self.reason_not_to_forge(ctx, replica),
            has_run_for_a_slot: ctx.now.mono.since(replica.started_at)
                >= replica.network.clock.slot_ms,
            is_voting: self.consensus.is_voting(),
        }
    }

    /// Records whether our own chain has accepted the block that we have just forged.
    pub(super) fn finish_forging(
        &mut self,
        ctx: &mut EventContext,
        forged: &ForgedBlock,
        is_accepted: bool,
    ) {
        self.schedule.record_forged(ctx, forged, is_accepted);
    }

    /// Makes us send a heartbeat soon, even if the network is idle.
    pub(super) fn request_heartbeat(&mut self) {
        self.wake_heartbeats.is_heartbeat_wanted = true;
    }

    /// Sends our heartbeat if it is time for one, and then returns its round.
    pub(super) fn send_heartbeat_if_due(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        intended: &IntendedRegistration,
    ) -> Option<Round> {
        let (round, _) = replica.network.clock.at(ctx.now.wall)?;
        if self.schedule.has_sent_heartbeat(round) || round < replica.network.first_round {
            return None;
        }

        // An idle network forges only in its beats. A heartbeat in another round wakes it, so we
        // send one there only for a reason.
        let may_wake_network = self.wake_heartbeats.is_heartbeat_wanted
            || self.wake_heartbeats.expects_newcomers(round)
            || self.wake_heartbeats.has_not_voted_since_start(self.sign_state.vote)
            || replica.sealed_state().active_at(&replica.own_address).is_none();
        if !may_wake_network && !replica.chain().beats(round).has(round) {
            return None;
        }

        let may_sign =
            self.sign_state.protection == ProtectionState::Proven && replica.knows_rules_of(round);
        if !replica.is_eligible_sender() || !may_sign || !self.is_clock_trusted() {
            return None;
        }
        // A heartbeat would get us a vote that we cannot cast, and so could stop the seals.
        if self.seals_until_vote(replica).is_some() {
            return None;
        }
        if replica.network.has_strict_shares()
            && !self.earning.allows_heartbeat(replica, intended, round, ctx.now.mono)
        {
            return None;
        }

        let is_due = self.schedule.take_due_heartbeat(
            ctx.now,
            round,
            &replica.network,
            ctx.out.writes_sign_state(),
        );
        if !is_due {
            return None;
        }
        self.wake_heartbeats.is_heartbeat_wanted = false;
        self.send_heartbeat(ctx, replica, round);
        Some(round)
    }

    /// Sends our heartbeat, the message which says that we run. It also contains the hash of a
    /// secret. If we forge a block two rounds later, that block reveals the secret (§6).
    fn send_heartbeat(&mut self, ctx: &mut EventContext, replica: &mut Replica, round: Round) {
        let secret = replica
            .chain()
            .beats(round)
            .due_of(round)
            .map(|due| replica.verifier.round_secret(&replica.key, &replica.network.id(), due));
        let commitment = secret.as_ref().map(commitment_to).unwrap_or_default();

        let is_strict = replica.network.has_strict_shares();
        let seal_tag = if is_strict {
            heartbeat_tag(&replica.chain().state().anchor_of(round), &replica.key.public())
        } else {
            ADVERTISED_PEER_CAPACITY
        };
        let body = Body::Heartbeat { version: version::OWN, commitment, seal_tag };

        // We must remember this heartbeat, whatever happens to the database. If our clock is ahead
        // now, it is for a round that is still to come. In that round a peer may show it to us, and
        // we would think that another node signs with our key.
        if self.sign_state.heartbeat < Some(round) {
            let record = SignRecord::Heartbeat(round);
            let Ok(signed) = self.sign_state.admit(record) else { return };
            self.sign_state = signed;
            ctx.out.guard(record);
        }

        // After a restart, this heartbeat may be in the chain already. Then it is refused, and
        // nothing is lost.
        let is_published = replica.publish(ctx, round, body).is_ok();
        if is_published && is_strict {
            self.earning.on_heartbeat_sent(ctx, replica, round);
        }
    }

    /// Sends our votes to a member that has just connected.
    pub(super) fn greet(&mut self, ctx: &mut EventContext, peer: PeerId) {
        self.consensus.send_latest_votes(ctx, peer);
    }

    pub(super) fn on_disconnected(&mut self, peer: PeerId) {
        self.consensus.on_disconnected(peer);
    }

    pub(super) fn on_seal_adopted(&mut self, replica: &Replica) {
        self.wake_heartbeats.on_seal_adopted(replica.chain().sealed(), &replica.key.public());
        // Only a node that took part in the voting has seen who else did.
        let sealed = replica.chain().sealed();
        if self.sign_state.vote.is_some_and(|vote| vote.index == sealed.seal.index) {
            self.consensus
                .mute_voters
                .record_seal(&sealed.state.voters, |key| replica.peers.member(key).is_some());
        }
    }

    /// Answers a member's `WantVotes` with the votes that it lacks.
    pub(super) fn serve_votes(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        to: PeerId,
        request: &PeerMessage,
    ) {
        let PeerMessage::WantVotes { index, view, prepares, commits } = request else { return };
        if let Some(peer) = replica.peers.peer_mut_uncounted(to) {
            peer.asked_for_votes_on_seal = Some(replica.blocks.chain().certified_index() + 1);
        }

        let peers = &replica.peers;
        let takes_packed = peers.uses_compact_messages();
        let held = HeldVotes { view: *view, prepares, commits };
        let key = peers.get(to).and_then(|peer| peer.key);
        let request = VoteRequest { from: to, key, index: *index, held, takes_packed };
        self.consensus.serve_votes(ctx, &request, replica.blocks.certificates().last());
    }

    /// A peer has sent its tip. If that shows the seal on which we vote, it may have the commits that
    /// we lack.
    pub(super) fn on_peer_tip(&mut self, replica: &Replica, now: Monotonic, from: PeerId) {
        let Some(peer) = replica.peers.get(from) else { return };
        let serves_commits = peer.masternode && replica.peers.uses_compact_messages();
        if serves_commits && let Some(tip) = peer.tip {
            self.consensus.on_peer_decided(now, tip.seal.index);
        }
    }

    /// Passes a peer's votes, proposal or prepare quorum to consensus. Only masternodes vote and
    /// forward votes, so other peers are ignored.
    pub(super) fn on_votes(
        &mut self,
        replica: &mut Replica,
        now: Monotonic,
        from: PeerId,
        message: &PeerMessage,
    ) {
        let Some(peer) = replica.peers.peer_mut_uncounted(from) else { return };
        if !peer.masternode {
            return;
        }

        if let Some(own) = message.votes().iter().find(|vote| Some(vote.voter) == peer.key) {
            peer.voted_on_seal = Some(own.index);
            self.consensus.on_voter_heard(&own.voter);
        }
        if let PeerMessage::Proposal(proposal) = message {
            self.consensus.handle_proposal(now, from, proposal);
        } else if let PeerMessage::Prepared(quorum) = message {
            self.consensus.handle_prepare_quorum(from, quorum);
        } else {
            for vote in message.votes() {
                self.consensus.handle_vote(now, from, vote);
            }
        }
    }

    /// Advances the voting on seals. It may ask for a block, which is then forged or taken from a
    /// peer's offer, and goes on in the same event.
    pub(super) fn advance_consensus(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        presence: &Presence,
        ledger: RegistrySources,
    ) {
        loop {
            let outcomes = self.tick_consensus(ctx, replica, presence, ledger);
            match self.consensus.wanted_block(ctx.now, replica.blocks.chain()) {
                Some((wanted, proposer)) => replica.blocks.want_block(Some(wanted), proposer),
                None => replica.blocks.want_block(None, None),
            }

            let revision = replica.chain().revision();
            self.handle_outcomes(ctx, replica, outcomes);
            replica.blocks.take_offered_block(ctx, &mut replica.peers);
            // The loop ends, since a view has only one block of ours, and an offer is taken only
            // once.
            if replica.chain().revision() == revision {
                return;
            }
        }
    }

    fn tick_consensus(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        presence: &Presence,
        ledger: RegistrySources,
    ) -> Vec<ConsensusOutcome> {
        let chain = replica.chain();
        let mempool = replica.blocks.mempool();
        let round = replica.voting_round(ctx.now);
        let waiting_writers = mempool.waiting_writers();
        // If we have voted ahead, the sign state would refuse each vote. To the operator that would
        // look as if another node had our key.
        let has_voted_ahead = self.seals_until_vote(replica).is_some();

        let inputs = VoterInputs {
            chain,
            ledger,
            peers: &replica.peers,
            certificates: replica.blocks.certificates(),
            may_sign: self.is_clock_trusted()
                && !self.is_blocked(replica)
                && !chain.needs_update()
                && !has_voted_ahead,
            waiting_writers,
            has_record_for_proposer: waiting_writers > 0
                && chain.is_tip_final()
                && chain.proposers_forge_in(round)
                && mempool.has_record_for_block(round, chain.state(), &chain.rules()),
            is_away: &|member| presence.away(member).is_some(),
        };
        self.consensus.tick(ctx, &inputs, &mut self.sign_state)
    }

    /// Handles the decisions, offences and requests that consensus reports.
    fn handle_outcomes(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        outcomes: Vec<ConsensusOutcome>,
    ) {
        for outcome in outcomes {
            match outcome {
                ConsensusOutcome::Decided(certificate, state) => {
                    let checkpoint = certificate.checkpoint;
                    if replica.blocks.add_decision(ctx, certificate, state) {
                        self.on_decided(ctx, replica, &checkpoint);
                    }
                }
                // Every instance begins with view 0. Only a later one is worth a note: the view
                // before it has failed.
                ConsensusOutcome::Entered { view: 0, .. } => {}
                ConsensusOutcome::Entered { index, view } => {
                    ctx.out.note(Note::ViewEntered { index, view });
                }
                ConsensusOutcome::Equivocation(first, second) => {
                    on_double_vote(ctx, replica, first, second)
                }
                ConsensusOutcome::NeedsBlock => {
                    let point = self.forge_for_proposal(ctx, replica);
                    self.consensus.set_own_block(point);
                }
                ConsensusOutcome::Ban(peer) => replica.peers.ban(ctx, peer, ByeReason::Invalid),
            }
        }
    }

    /// Forges and stores the block for our proposal. `None` if we cannot forge one, or if our chain
    /// refuses it.
    fn forge_for_proposal(&self, ctx: &mut EventContext, replica: &mut Replica) -> Option<Point> {
        let inputs = self.forge_inputs(ctx, replica);
        let forged = forging::forge_as_proposer(ctx, &inputs, &self.sign_state)?;
        let is_stored = replica.blocks.add_own_proposers_block(ctx, &forged);
        is_stored.then_some(forged.point)
    }

    /// Notes how long the voting on a new seal has taken, and passes the seal on to the chain.
    fn on_decided(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        checkpoint: &Checkpoint,
    ) {
        if !checkpoint.is_quick() {
            let end = replica.chain().seals().sealable_at(checkpoint.round);
            self.consensus.record_decision(checkpoint.index, ctx.now.wall.since(end));
        }
        self.apply_certificates(ctx, replica);
    }

    /// Passes each new certificate on to the chain, looks for our own vote in it, and reports it.
    pub(super) fn apply_certificates(&mut self, ctx: &mut EventContext, replica: &mut Replica) {
        let first = replica.blocks.chain().certified_index() + 1;
        for index in first.through(replica.blocks.certificates().last().index) {
            let Some(certificate) = replica.blocks.certify(index, &ctx.db) else { break };
            self.find_own_vote_in_certificate(ctx, replica, &certificate);
            self.consensus.delete_prepared(&mut ctx.db, index);
            let checkpoint = &certificate.checkpoint;
            if checkpoint.is_quick() {
                replica.peers.top_up_budgets_after_seal();
                continue;
            }
            ctx.out.note(Note::Sealed {
                seal: checkpoint.seal(),
                point: checkpoint.point(),
                round: checkpoint.round,
                delay_ms: self.consensus.decision_delay_ms(index),
            });
        }
    }

    /// Lets double-sign protection decide whether we may sign. Call it after the event's input was
    /// scanned, and before anything is signed. `confirmed_index` is a seal that a quorum has called
    /// the newest since our start.
    pub(super) fn run_double_sign_protection(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        confirmed_index: Option<SealIndex>,
    ) {
        if self.double_sign.take_needs_vote_scan() {
            self.find_own_votes_in_database(ctx, replica);
        }

        let is_vote_needed = self.sign_state.protection != ProtectionState::Proven
            && standstill::is_vote_needed(replica, &self.consensus, ctx.now);
        let checkpoint = &replica.chain().sealed().checkpoint;
        let mut inputs = ListeningInputs {
            built: self.build_time,
            distrust: self.timekeeper.distrust(),
            can_hear_peers: replica.peers.is_connected_to_members() || is_vote_needed,
            has_substitute: replica.peers.has_substitute(),
            sealed_round: (checkpoint.index > SealIndex::GENESIS).then_some(checkpoint.round),
            is_behind: replica.chain().is_behind(),
            newcomer: self.newcomer_seal(replica, ctx.now, confirmed_index),
        };

        // A restored key has stricter rules for what counts as listening.
        let hears_all = match &mut self.restore {
            Some(restore) => restore.restrict_listening(ctx, replica, is_vote_needed, &mut inputs),
            None => false,
        };

        // The listening must include a beat, since a second node with our key signs nothing between
        // beats. Every round counts as a beat if a restored node hears all members, and also before
        // the first seal: no founder is idle then, and if all of them start late, they would
        // otherwise all wait for the next beat.
        let is_unsealed = replica.chain().sealed().seal.index == SealIndex::GENESIS;
        let beats = if hears_all || is_unsealed {
            Beats::ALWAYS
        } else {
            Beats::of(replica.sealed_state(), &replica.network)
        };
        self.double_sign.set_rules(beats, replica.chain().seals().uses_quick_seals());

        // Rules that allow double proposals do not write them to the sign state (§24). Under the
        // earlier rules we rely on the sign state only up to the next seal, since a node that is
        // behind cannot tell whether the rules have changed by a later one.
        let is_unguarded = replica.chain().rule_set().allows_double_proposals();
        let open_index = replica.chain().seals().adopted().index + 1;
        let last_guarded = if is_unguarded { SealIndex::GENESIS } else { open_index };
        self.double_sign.set_last_seal_with_guarded_proposals(last_guarded);

        self.double_sign.tick(ctx, &inputs, &mut self.sign_state);
        if self.sign_state.protection == ProtectionState::Proven {
            self.restore = None;
        }
    }

    /// Whether we could stop listening if a quorum confirmed our newest seal. Under rules 1 peers
    /// may not know that question, and the next round brings a new seal anyway.
    pub(super) fn wants_seal_confirmed(&self, replica: &Replica, now: Now) -> bool {
        self.newcomer_seal(replica, now, None).is_some()
            && replica.sealed_state().rule_set().has_rules_2()
    }

    fn newcomer_seal(
        &self,
        replica: &Replica,
        now: Now,
        confirmed_index: Option<SealIndex>,
    ) -> Option<NewcomerSeal> {
        if !self.sign_state.is_new_and_empty() {
            return None;
        }
        let own = replica.key.public();
        let mempool = replica.blocks.mempool();
        let present = replica.voting_round(now);
        NewcomerSeal::find(&own, replica.chain(), mempool, present, confirmed_index)
    }

    /// Looks for signatures of our key in a message. Returns false when one of them is invalid:
    /// then the peer is blamed, and the message must not be used.
    ///
    /// Messages of observers are searched, too. By its old state, a node that was restored from a
    /// backup takes most of today's masternodes for observers, and it is just this node that may
    /// have lost signatures. An attacker cannot abuse this much: one invalid signature costs us one
    /// check, and ends the connection.
    pub(super) fn scan_for_own_signatures(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        message: &PeerMessage,
    ) -> bool {
        let has_forged_signature =
            self.double_sign.scan_for_own_signatures(ctx, message, &mut self.sign_state);
        if has_forged_signature {
            replica.peers.ban(ctx, from, ByeReason::Invalid);
            return false;
        }

        if let PeerMessage::Prepared(quorum) = message {
            self.find_own_vote_in_peer_quorum(ctx, replica, from, quorum);
        }
        if let PeerMessage::Proposal(proposal) = message
            && let Some(quorum) = &proposal.prepared
        {
            self.find_own_vote_in_peer_quorum(ctx, replica, from, quorum);
        }
        true
    }

    /// Looks for our vote in the certificate of the adopted seal, which a jump has just brought.
    pub(super) fn find_own_vote_in_seal(&mut self, ctx: &mut EventContext, replica: &Replica) {
        if let Some(stored) = tables::seal(&ctx.db, replica.chain().sealed().seal.index) {
            self.find_own_vote_in_certificate(ctx, replica, &stored.seal.certificate);
        }
    }

    /// Looks for our vote in a certificate that we hold, unless we have voted for a later seal
    /// already.
    fn find_own_vote_in_certificate(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        certificate: &Quorum,
    ) {
        let index = certificate.checkpoint.index;
        if self.sign_state.vote.is_some_and(|vote| vote.index > index) {
            return;
        }
        let certificates = replica.blocks.certificates();
        if let Some(electorate) = certificates.signers_of(&certificate.checkpoint, &ctx.db) {
            let step = Step::Commit;
            self.double_sign.check_quorum(
                ctx,
                certificate,
                step,
                &electorate,
                &mut self.sign_state,
            );
        }
    }

    /// Looks for our vote in a prepare quorum that a peer shows.
    ///
    /// A quorum names its voters by position. When the network has split, an honest peer from the
    /// other side may have other voters, and at our position stands the signature of somebody else.
    /// So we do not blame a peer for an invalid signature here. We only stop looking into the
    /// quorums that it shows.
    fn find_own_vote_in_peer_quorum(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        quorum: &Quorum,
    ) {
        if replica.peers.get(from).is_none_or(|peer| peer.shows_invalid_quorums) {
            return;
        }
        let check = self.find_own_prepare_vote(ctx, replica, quorum);
        if check == SignatureCheck::Forged
            && let Some(peer) = replica.peers.peer_mut_uncounted(from)
        {
            peer.shows_invalid_quorums = true;
        }
    }

    fn find_own_prepare_vote(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        quorum: &Quorum,
    ) -> SignatureCheck {
        if quorum.checkpoint.index != replica.chain().certified_index() + 1 {
            return SignatureCheck::Skipped;
        }
        let electorate = replica.blocks.certificates().electorate().clone();
        self.double_sign.check_quorum(ctx, quorum, Step::Prepare, &electorate, &mut self.sign_state)
    }

    /// Looks for our votes in the database: in the certificate of the newest seal, and in the
    /// prepare quorum of the next one.
    fn find_own_votes_in_database(&mut self, ctx: &mut EventContext, replica: &Replica) {
        let index = replica.chain().certified_index();
        if let Some(stored) = tables::seal(&ctx.db, index) {
            self.find_own_vote_in_certificate(ctx, replica, &stored.seal.certificate);
        }
        let prepared = ctx.db.get(Table::Prepared, &tables::index_key(index + 1));
        if let Some(quorum) = prepared.and_then(|bytes| tables::parse::<Quorum>(&bytes)) {
            self.find_own_prepare_vote(ctx, replica, &quorum);
        }
    }
}

/// A voter has signed two votes for one step. We keep them as evidence, and send both to all
/// masternodes once, because some may have seen only one of them.
fn on_double_vote(ctx: &mut EventContext, replica: &mut Replica, first: Vote, second: Vote) {
    let Some(evidence) = Evidence::of_votes(&first, &second) else { return };
    let is_allowed = evidence.is_of_proposer() && replica.chain().allows_double_proposals(&ctx.db);
    if is_allowed {
        return;
    }

    let is_new = replica.blocks.keep_evidence(ctx, evidence);
    if is_new {
        let peers: Vec<PeerId> = replica.member_peers().map(|peer| peer.id).collect();
        for vote in [first, second] {
            ctx.out.broadcast(peers.clone(), PeerMessage::Vote(vote));
        }
    }
}

//! The part of the node that signs blocks, votes and heartbeats. It alone changes the sign state.
//!
//! Four things can keep it from signing: a halt, a clock that is not trusted, a version that is too
//! old, and double-sign protection. `validator/double_sign.rs` judges each signature of our key
//! that it is shown. This file decides where to look for those: in what peers send, in
//! certificates, and at the start in the database.

use super::replica::Replica;
use super::setup::Setup;
use crate::consensus::{Consensus, Outcome, VoterInputs};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::{ClockDistrust, MissReason, Note};
use crate::contract::tables::{self, Reader, Table};
use crate::membership::ledger::LedgerFollower;
use crate::monitor::presence::Presence;
use crate::rules::beacon::commitment_to;
use crate::rules::beats::Beats;
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, Now, Round, Timestamp};
use crate::types::evidence::Evidence;
use crate::types::message::{ByeReason, Message};
use crate::types::seal::{Quorum, Step, Vote};
use crate::types::sign::{ProtectionState, SignRecord, SignState};
use crate::types::tx::Body;
use crate::types::version;
use crate::validator::double_sign::{DoubleSignProtection, ListeningInputs, SignatureCheck};
use crate::validator::duty::{self, DutyKeeper, Forged};
use crate::validator::timekeeper::Timekeeper;
use crate::validator::waking::WakeHeartbeats;

/// How many masternodes this node can serve at once, as announced in its heartbeat.
const CAPACITY: u16 = 96;

/// Owns forging, voting, heartbeats, and the protection against signing twice.
pub(super) struct Signing {
    /// What our key has signed. Each change is written to the sign state's file before any peer
    /// sees the signature.
    signed: SignState,
    double_sign: DoubleSignProtection,
    timekeeper: Timekeeper,
    /// When this program was built. A clock before that is wrong.
    built: Timestamp,
    consensus: Consensus,
    duty: DutyKeeper,
    waking: WakeHeartbeats,
    /// The index of the seal after which our operator allows one block without peers
    /// (`Request::ForgeAlone`).
    forges_alone_after: Option<u64>,
}

impl Signing {
    pub(super) fn open(setup: &Setup, replica: &Replica, now: Now, db: &dyn Reader) -> Signing {
        let Replica { network, key, verifier, .. } = replica;
        let chain = replica.blocks.chain();
        let mut signed = setup.signed;
        let double_sign = DoubleSignProtection::open(
            key.public(),
            network.clone(),
            verifier.clone(),
            &chain.tip().point,
            &mut signed,
            &setup.seen,
            db,
        );
        Signing {
            signed,
            double_sign,
            timekeeper: Timekeeper::default(),
            built: setup.built,
            consensus: Consensus::new(network.clone(), key.clone(), verifier.clone()),
            duty: DutyKeeper::open(replica.own, network, now, db),
            waking: WakeHeartbeats::new(chain.sealed(), &key.public(), signed.vote),
            forges_alone_after: None,
        }
    }

    pub(super) fn signed(&self) -> &SignState {
        &self.signed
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

    pub(super) fn duty(&self) -> &DutyKeeper {
        &self.duty
    }

    pub(super) fn waking(&self) -> &WakeHeartbeats {
        &self.waking
    }

    /// When voting, forging or the heartbeat next has work.
    pub(super) fn due(&self, now: Now) -> Monotonic {
        self.consensus.due().min(now.mono.plus(self.duty.due_in_ms(now.wall)))
    }

    /// Decides whether the wall clock can be trusted. Returns true if there is no change to report.
    pub(super) fn check_clock(&mut self, ctx: &mut EventContext, replica: &Replica) -> bool {
        let is_ahead = replica.peers.is_clock_ahead(ctx.now);
        let notes =
            self.timekeeper.observe(ctx.now, &replica.network, self.built, &self.signed, is_ahead);
        let is_steady = notes.is_empty();
        notes.into_iter().for_each(|note| ctx.out.note(note));
        is_steady
    }

    pub(super) fn is_clock_trusted(&self) -> bool {
        self.timekeeper.distrust().is_none()
    }

    pub(super) fn may_clock_be_ahead(&self) -> bool {
        let distrust = self.timekeeper.distrust();
        matches!(distrust, Some(ClockDistrust::Stepped | ClockDistrust::AheadOfPeers))
    }

    /// Whether all signing is blocked, because the node has halted or its sign state is not proven
    /// to be up to date.
    pub(super) fn is_blocked(&self, replica: &Replica) -> bool {
        replica.blocks.halt().is_halted() || self.signed.protection != ProtectionState::Proven
    }

    /// Whether we may sign a record or a ballot for this round.
    pub(super) fn may_sign_message(&self, replica: &Replica, round: Round) -> bool {
        !self.is_blocked(replica)
            && self.is_clock_trusted()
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
        (self.is_blocked(replica) || ctx.out.writes_sign_state()).then_some(MissReason::SignState)
    }

    /// Allows one block after the present seal to be forged without peers.
    pub(super) fn allow_forging_alone(&mut self, replica: &Replica) {
        self.forges_alone_after = Some(replica.chain().sealed().seal.index);
    }

    /// Forges a block if the present slot is ours and nothing forbids it.
    pub(super) fn forge(&mut self, ctx: &mut EventContext, replica: &Replica) -> Option<Forged> {
        let chain = replica.chain();
        let inputs = duty::ForgeInputs {
            network: &replica.network,
            chain,
            peers: &replica.peers,
            mempool: replica.blocks.mempool(),
            evidence: replica.blocks.evidence(),
            verifier: &replica.verifier,
            key: &replica.key,
            distrust: self.timekeeper.distrust(),
            forges_alone: self.forges_alone_after == Some(chain.sealed().seal.index)
                && chain.tip().point.height == replica.sealed_height(),
            signing_blocked: self.reason_not_to_forge(ctx, replica),
            has_run_for_a_slot: ctx.now.mono.since(replica.started)
                >= replica.network.clock.slot_ms,
        };
        let forged = self.duty.tick(ctx, &inputs, &self.signed)?;
        self.signed = forged.signed;
        Some(forged)
    }

    /// Records whether our own chain has accepted the block that we have just forged.
    pub(super) fn finish_forging(
        &mut self,
        ctx: &mut EventContext,
        forged: &Forged,
        is_accepted: bool,
    ) {
        self.duty.record_forged(ctx, forged, is_accepted);
    }

    /// Makes us send a heartbeat soon, even if the network is idle.
    pub(super) fn request_heartbeat(&mut self) {
        self.waking.is_wanted = true;
    }

    /// Sends our heartbeat if it is time for one, and then returns its round.
    pub(super) fn send_heartbeat_if_due(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
    ) -> Option<Round> {
        let (round, _) = replica.network.clock.at(ctx.now.wall)?;
        if self.duty.has_sent_heartbeat(round) || round < replica.network.first_round {
            return None;
        }
        let wakes = self.waking.is_wanted
            || self.waking.expects_newcomers(round)
            || self.waking.awaits_vote(self.signed.vote)
            || replica.sealed_state().active_at(&replica.own).is_none();
        if !wakes && !replica.chain().beats(round).has(round) {
            return None;
        }
        let may_sign =
            self.signed.protection == ProtectionState::Proven && replica.knows_rules_of(round);
        if !replica.may_send() || !may_sign || !self.is_clock_trusted() {
            return None;
        }
        if self.duty.take_due_heartbeat(
            ctx.now,
            round,
            &replica.network,
            ctx.out.writes_sign_state(),
        ) {
            self.waking.is_wanted = false;
            self.send_heartbeat(ctx, replica, round);
            return Some(round);
        }
        None
    }

    /// Sends our heartbeat, the message which says that we run. It also contains the hash of a
    /// secret. If we forge a block two rounds later, that block reveals the secret (§6).
    fn send_heartbeat(&mut self, ctx: &mut EventContext, replica: &mut Replica, round: Round) {
        let secret = replica
            .chain()
            .beats(round)
            .due_of(round)
            .map(|due| replica.verifier.secret_of(&replica.key, &replica.network.id(), due));
        let commitment = secret.as_ref().map(commitment_to).unwrap_or_default();
        let body = Body::Heartbeat { version: version::OWN, commitment, capacity: CAPACITY };
        // We must remember this heartbeat, whatever happens to the database. If our clock is ahead
        // now, it is for a round that is still to come. In that round a peer may show it to us, and
        // we would think that another node signs with our key.
        if self.signed.heartbeat < Some(round) {
            let record = SignRecord::Heartbeat(round);
            let Ok(signed) = self.signed.admit(record) else { return };
            self.signed = signed;
            ctx.out.guard(record);
        }
        // After a restart, this heartbeat may be in the chain already. Then it is refused, and
        // nothing is lost.
        let _ = replica.publish(ctx, round, body);
    }

    /// Sends our votes to a member that has just connected.
    pub(super) fn greet(&mut self, ctx: &mut EventContext, peer: PeerId) {
        self.consensus.greet(ctx, peer);
    }

    pub(super) fn on_disconnected(&mut self, peer: PeerId) {
        self.consensus.disconnected(peer);
    }

    pub(super) fn on_seal_adopted(&mut self, replica: &Replica) {
        self.waking.on_seal_adopted(replica.chain().sealed(), &replica.key.public());
    }

    /// Answers a member's `WantVotes` with the votes that it lacks.
    pub(super) fn serve_votes(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        to: PeerId,
        request: &Message,
    ) {
        let Message::WantVotes { index, view, prepares, commits } = request else { return };
        if let Some(peer) = replica.peers.peer_mut(to) {
            peer.has_asked_for_votes = true;
        }
        self.consensus.serve_votes(ctx, to, *index, *view, prepares, commits);
    }

    /// Passes a peer's votes, proposal or prepare quorum to consensus. Only masternodes vote and
    /// forward votes, so other peers are ignored.
    pub(super) fn on_votes(
        &mut self,
        replica: &Replica,
        now: Monotonic,
        from: PeerId,
        message: &Message,
    ) {
        if !replica.is_masternode_peer(from) {
            return;
        }
        if let Message::Proposal(proposal) = message {
            self.consensus.handle_proposal(now, from, proposal);
        } else if let Message::Prepared(quorum) = message {
            self.consensus.handle_prepare_quorum(from, quorum);
        } else {
            message.votes().iter().for_each(|vote| self.consensus.handle_vote(now, from, vote));
        }
    }

    /// Advances the voting on seals, and handles the decisions and offences that it reports.
    pub(super) fn vote(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        presence: &Presence,
        ledger: &LedgerFollower,
    ) {
        let inputs = VoterInputs {
            chain: replica.blocks.chain(),
            ledger,
            peers: &replica.peers,
            certificates: replica.blocks.certificates(),
            may_sign: self.is_clock_trusted()
                && !self.is_blocked(replica)
                && !replica.blocks.chain().needs_update(),
            has_waiting_record: replica.blocks.mempool().has_waiting_record(),
            is_away: &|member| presence.away(member).is_some(),
        };
        let outcomes = self.consensus.tick(ctx, &inputs, &mut self.signed);
        let (wanted, proposer) = self.consensus.wanted_block(replica.blocks.chain()).unzip();
        replica.blocks.want_block(wanted, proposer.flatten());
        for outcome in outcomes {
            match outcome {
                Outcome::Decided(certificate, state) => {
                    let checkpoint = certificate.checkpoint;
                    if replica.blocks.add_decision(ctx, certificate, state) {
                        self.on_decided(ctx, replica, &checkpoint);
                    }
                }
                // Every instance begins with view 0. Only a later one is worth a note: the view
                // before it has failed.
                Outcome::Entered { view: 0, .. } => {}
                Outcome::Entered { index, view } => {
                    ctx.out.note(Note::ViewEntered { index, view });
                }
                Outcome::Equivocation(first, second) => on_double_vote(ctx, replica, first, second),
                Outcome::Ban(peer) => replica.peers.ban(ctx, peer, ByeReason::Invalid),
            }
        }
    }

    /// Notes how long the voting on a new seal has taken, and passes the seal on to the chain.
    fn on_decided(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        checkpoint: &Checkpoint,
    ) {
        if !checkpoint.is_quick() {
            let end = replica.chain().sealable_at(checkpoint.round);
            self.consensus.record_decision(checkpoint.index, ctx.now.wall.since(end));
        }
        self.apply_certificates(ctx, replica);
    }

    /// Passes each new certificate on to the chain, looks for our own vote in it, and reports it.
    pub(super) fn apply_certificates(&mut self, ctx: &mut EventContext, replica: &mut Replica) {
        let first = replica.blocks.chain().certified_index() + 1;
        for index in first..=replica.blocks.certificates().last().index {
            let Some(certificate) = replica.blocks.certify(index, &ctx.db) else { break };
            self.scan_certificate(ctx, replica, &certificate);
            let checkpoint = &certificate.checkpoint;
            if checkpoint.is_quick() {
                replica.peers.credit_quick_seal();
                continue;
            }
            let (seal, point, round) = (checkpoint.seal(), checkpoint.point(), checkpoint.round);
            let delay_ms = self.consensus.decision_delay_ms(index);
            ctx.out.note(Note::Sealed { seal, point, round, delay_ms });
        }
    }

    /// Lets double-sign protection decide whether we may sign. Call it after the event's input was
    /// scanned, and before anything is signed.
    pub(super) fn run_double_sign_protection(&mut self, ctx: &mut EventContext, replica: &Replica) {
        if self.double_sign.take_first_event() {
            self.scan_database(ctx, replica);
        }
        let is_listening = replica.peers.can_hear_members();
        let is_behind = replica.chain().is_behind();
        let (built, distrust) = (self.built, self.timekeeper.distrust());
        let inputs = ListeningInputs { built, distrust, is_listening, is_behind };
        let beats = Beats::of(replica.sealed_state(), &replica.network);
        self.double_sign.set_rules(beats, replica.chain().is_paced());
        self.double_sign.tick(ctx, &inputs, &mut self.signed);
    }

    /// Looks for signatures of our key in a message. Returns false when one of them is invalid:
    /// then the peer is blamed, and the message must not be used.
    ///
    /// Messages of observers are searched, too. By its old state, a node that was restored from a
    /// backup takes most of today's masternodes for observers, and it is just this node that may
    /// have lost signatures. An attacker cannot abuse this much: one invalid signature costs us one
    /// check, and ends the connection.
    pub(super) fn scan_message(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        message: &Message,
    ) -> bool {
        if self.double_sign.scan(ctx, message, &mut self.signed) {
            replica.peers.ban(ctx, from, ByeReason::Invalid);
            return false;
        }
        if let Message::Prepared(quorum) = message {
            self.scan_quorum(ctx, replica, from, quorum);
        }
        if let Message::Proposal(proposal) = message {
            proposal
                .prepared
                .iter()
                .for_each(|quorum| self.scan_quorum(ctx, replica, from, quorum));
        }
        true
    }

    /// Looks for our vote in the certificate of the adopted seal, which a jump has just brought.
    pub(super) fn scan_adopted_seal(&mut self, ctx: &mut EventContext, replica: &Replica) {
        if let Some(stored) = tables::seal(&ctx.db, replica.chain().sealed().seal.index) {
            self.scan_certificate(ctx, replica, &stored.seal.certificate);
        }
    }

    /// Looks for our vote in a certificate that we hold, unless we have voted for a later seal
    /// already.
    fn scan_certificate(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        certificate: &Quorum,
    ) {
        let index = certificate.checkpoint.index;
        let may_lack = self.signed.vote.is_none_or(|vote| vote.index <= index);
        let voters = if may_lack {
            replica.blocks.certificates().voters(index, &ctx.db)
        } else {
            Vec::new()
        };
        if voters.iter().any(|voter| voter.public_key == replica.key.public()) {
            let electorate = Electorate::new(&voters);
            let step = Step::Commit;
            self.double_sign.check_quorum(ctx, certificate, step, &electorate, &mut self.signed);
        }
    }

    /// Looks for our vote in a prepare quorum that a peer shows.
    ///
    /// A quorum names its voters by position. When the network has split, an honest peer from the
    /// other side may have other voters, and at our position stands the signature of somebody else.
    /// So we do not blame a peer for an invalid signature here. We only stop looking into the
    /// quorums that it shows.
    fn scan_quorum(
        &mut self,
        ctx: &mut EventContext,
        replica: &mut Replica,
        from: PeerId,
        quorum: &Quorum,
    ) {
        if replica.peers.get(from).is_none_or(|peer| peer.shows_invalid_quorums) {
            return;
        }
        if self.scan_prepared(ctx, replica, quorum) == SignatureCheck::Forged {
            if let Some(peer) = replica.peers.peer_mut(from) {
                peer.shows_invalid_quorums = true;
            }
        }
    }

    fn scan_prepared(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        quorum: &Quorum,
    ) -> SignatureCheck {
        if quorum.checkpoint.index != replica.chain().certified_index() + 1 {
            return SignatureCheck::Skipped;
        }
        let electorate = replica.blocks.certificates().electorate().clone();
        self.double_sign.check_quorum(ctx, quorum, Step::Prepare, &electorate, &mut self.signed)
    }

    /// Looks for our votes in the database: in the certificate of the newest seal, and in the
    /// prepare quorum of the next one.
    fn scan_database(&mut self, ctx: &mut EventContext, replica: &Replica) {
        let index = replica.chain().certified_index();
        if let Some(stored) = tables::seal(&ctx.db, index) {
            self.scan_certificate(ctx, replica, &stored.seal.certificate);
        }
        let prepared = ctx.db.get(Table::Prepared, &tables::index_key(index + 1));
        if let Some(quorum) = prepared.and_then(|bytes| tables::parse::<Quorum>(&bytes)) {
            self.scan_prepared(ctx, replica, &quorum);
        }
    }
}

/// A voter has signed two votes for one step. We keep them as evidence, and send both to all
/// masternodes once, because some may have seen only one of them.
fn on_double_vote(ctx: &mut EventContext, replica: &mut Replica, first: Vote, second: Vote) {
    let Some(evidence) = Evidence::of_votes(&first, &second) else { return };
    if replica.blocks.keep_evidence(ctx, evidence) {
        let peers: Vec<PeerId> = replica.member_peers().map(|peer| peer.id).collect();
        for vote in [first, second] {
            ctx.out.broadcast(peers.clone(), Message::Vote(vote));
        }
    }
}

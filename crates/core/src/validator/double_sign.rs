//! Double-sign protection: looks for signatures of our key that our own records do not know.
//!
//! The sign state is the record of what this key has signed. It keeps the node from signing two
//! different things for one slot or one vote, and it can do so only while it is complete. After a
//! restored backup or a cloned card it is not: the node would contradict what it signed earlier,
//! and the network punishes that. The node cannot see this by itself, because an old record looks
//! just like a new one. So it signs by an old one, too, until it comes upon a signature that is
//! missing there.
//!
//! Others can tell, for they hold what was signed. So we search what peers send (headers, votes,
//! certificates, heartbeats) and our own database for signatures of our key. A signature that the
//! sign state does not know has one of two causes:
//!
//! - **We made it earlier and have lost the record.** We assume this when the signature may be from
//!   before this node started. The node runs on without signing, and its operator decides
//!   ([`UnprovenReason::Older`], [`UnprovenReason::Missing`]).
//! - **Another node signs with our key.** This is certain when the signature was made while we were
//!   already watching, or when it contradicts the one that we hold ([`UnprovenReason::Elsewhere`]).
//!   The node signs nothing any more, and the process ends. It runs on only when
//!   [`DoubleSignProtection::open`] has found the contradiction.
//!
//! Either way a block or vote that was found goes into the sign state at once, so that its position
//! is never signed again.
//!
//! Two kinds of sign state are not trusted from the start: one without a history, made for a key
//! that existed before ([`ProtectionState::New`]), and one that may lack signatures, when the
//! operator asks to go on with it ([`ProtectionState::Waiting`]). In both cases the node first
//! listens for two full rounds, and signs after that. A new one is trusted sooner if the newest
//! seal shows that its key has not taken part yet (`newcomer.rs`).
//!
//! We search what any peer sends, since an outdated copy of a node knows few members. After a peer
//! has shown a quorum with a false signature of our key, its quorums are no longer searched. The
//! sign state also holds the latest heartbeat's round, or a heartbeat signed with a fast clock
//! could later stop the node.
//!
//! Listening needs a trusted clock and a connected member of the dial list. Substitutes will do if
//! a round is sealed meanwhile. Once the network has a seal, the first round of the listening must
//! be a beat, because only then is another node with our key sure to send a heartbeat. The node
//! must have caught up with all known seals, but not with unsealed bodies, which a juror could
//! withhold.
//!
//! Not here: what a sign state allows ([`SignState::admit`]), its file
//! (`shell/disk/sign_state_file.rs`), and which messages and records are searched, which the node
//! decides. Read first: `docs/operate/sign-state.md`, which lists the states and what ends each.

#[cfg(test)]
mod tests;

use std::rc::Rc;

use super::newcomer::NewcomerSeal;
use crate::contract::event::StopReason;
use crate::contract::event_context::{EventContext, SIGNATURES_PER_EVENT_MAX, SignatureConsumer};
use crate::contract::note::{ClockDistrust, ForeignSignature, Note};
use crate::contract::status::{SignProtection, SignStatus};
use crate::contract::tables::{self, DbView, DutyRecord, Table};
use crate::rules::beats::Beats;
use crate::rules::quorum::Electorate;
use crate::types::clock::{Height, Now, Round, SealIndex, Slot, Timestamp};
use crate::types::header::SignedHeader;
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::PeerMessage;
use crate::types::network::{ClockSource, Network};
use crate::types::point::Point;
use crate::types::seal::{Quorum, Step, Vote};
use crate::types::sign::{
    BlockRecord, Comparison, Lock, ProtectionState, SignRecord, SignState, UnprovenReason,
    VoteRecord,
};
use crate::types::tx::{Body, Tx};

/// At the start we search this many rounds below the tip for our own blocks.
const STARTUP_SCAN_ROUNDS: u64 = 4;
/// The most signatures under our key that are verified in one message, which is our share of an
/// event's budget. Skipping the rest is safe: the first one that the sign state lacks already stops
/// us from signing, and votes are sent again anyway.
const CHECKS_PER_MESSAGE_MAX: usize =
    SIGNATURES_PER_EVENT_MAX - SignatureConsumer::DoubleSign as usize;
/// Full rounds of listening before a new or waiting sign state is trusted. By then the slots that
/// were open at the start are over, and every voter has sent its votes again.
const LISTEN_ROUNDS_BEFORE_SIGNING: u64 = 2;

/// Compares the signatures of our key that others hold with the sign state.
pub(crate) struct DoubleSignProtection {
    own_key: PublicKey,
    network: Rc<Network>,
    verifier: Verifier,
    /// Whether the database has yet to be searched for our votes after the start.
    needs_stored_vote_scan: bool,
    /// The moment at which we began to watch, by a trusted clock, and its round. What our key
    /// signed for a later slot without us is from another node.
    watching_since: Option<(Round, Timestamp)>,
    /// The round in which we began to listen; a break starts it over. We heard only a part of this
    /// round, so it does not count.
    listening_since: Option<Round>,
    /// The last round of the listening in which we were connected only with substitutes. They might
    /// be cut off from the rest of the network. A fresh seal shows that they are not, and clears
    /// this.
    doubtful_round: Option<Round>,
    /// Whether the key comes from a backup file, and its sign state has not been proven since.
    is_key_restored: bool,
    beats: Beats,
    /// Whether seal slots have jurors.
    seal_slots_have_jurors: bool,
    /// Proposals for later seals than this one may be ours although the sign state lacks them, since
    /// they are not written there after the switch (§24).
    last_seal_with_guarded_proposals: SealIndex,
    /// Whether we have changed the sign state and not written it to disk yet.
    is_sign_state_dirty: bool,
    /// The protection state that we last reported in a note.
    last_reported_state: ProtectionState,
    /// The signature that has changed the protection state, to be named in the next note.
    state_change_cause: Option<SignRecord>,
    /// The first signature that another node has made with our key. The process ends because of it.
    foreign_signature: Option<ForeignSignature>,
}

/// What we found when we looked at one block, vote or heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignatureCheck {
    /// The signature was not verified, because it would tell us nothing: it is not under our key,
    /// the sign state covers it already, it is dated in the future, or it is a heartbeat that we
    /// may have sent ourselves.
    Skipped,
    /// The signature is valid, and made with our key.
    Ours,
    /// The message names our key, but its signature is invalid.
    Forged,
}

/// Whether this node can hear signatures of its key at present: a round of listening counts only
/// while it can.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ListeningInputs {
    /// The date on which this software was built. A clock that shows an earlier time is wrong.
    pub built: Timestamp,
    pub distrust: Option<ClockDistrust>,
    /// Whether a masternode of our dial list is connected, or the list is empty.
    pub can_hear_peers: bool,
    /// Whether a substitute is connected (§18).
    pub has_substitute: bool,
    /// The round of our newest round seal, if there is one.
    pub sealed_round: Option<Round>,
    /// Whether we are still catching up (`Chain::is_behind`): blocks and votes of ours may be among
    /// what is to come.
    ///
    /// Missing bodies of unsealed blocks do not count. A block's signature is in its header, which
    /// we have searched already, and a juror that keeps bodies back could make us wait for ever.
    pub is_behind: bool,
    /// Set if the sign state is new and empty, and our chain shows no use of the key either.
    pub newcomer: Option<NewcomerSeal>,
}

impl DoubleSignProtection {
    /// Compares the sign state, `signed`, with our own blocks in the database, on all forks, and
    /// with `seen`: what the sign state held when the database was last written.
    pub(crate) fn open(
        own_key: PublicKey,
        network: Rc<Network>,
        verifier: Verifier,
        tip: &Point,
        signed: &mut SignState,
        seen: &SignState,
        db: &dyn DbView,
    ) -> DoubleSignProtection {
        let mut protection = DoubleSignProtection {
            own_key,
            network,
            verifier,
            needs_stored_vote_scan: true,
            watching_since: None,
            listening_since: None,
            doubtful_round: None,
            is_key_restored: false,
            beats: Beats::ALWAYS,
            seal_slots_have_jurors: false,
            last_seal_with_guarded_proposals: SealIndex::MAX,
            is_sign_state_dirty: false,
            last_reported_state: ProtectionState::Proven,
            state_change_cause: None,
            foreign_signature: None,
        };

        // The sign state must cover the newest signature that each of the other sources knows.
        let from = signed.block.map_or((Round(0), Slot(0)), |block| (block.round, block.slot));
        let heights = STARTUP_SCAN_ROUNDS * u64::from(protection.network.clock.slots);
        let duty = newest_block_from_duties(from, db);
        let stored = newest_own_stored_block(own_key, heights, tip, db);
        let blocks = [duty, stored, seen.block].into_iter().flatten().map(SignRecord::Block);
        for record in blocks.chain(seen.vote.map(SignRecord::Vote)) {
            match signed.compare(&record) {
                Comparison::New => protection.add_lost_signature(&record, signed),
                Comparison::Conflicting => {
                    protection.state_change_cause = Some(record);
                    protection.set_protection(
                        ProtectionState::Unproven(UnprovenReason::Elsewhere),
                        signed,
                    );
                }
                Comparison::AlreadySigned | Comparison::Identical => {}
            }
        }

        let known = signed.merged(seen);
        if known.gaps != signed.gaps {
            // An old sign state can have the same last block as a new one. This happens after the
            // clock was ahead: the key has signed a block for a slot far in the future, and now
            // signs in the gap before it (`types/sign/gaps.rs`). The old state lacks these later
            // signatures, and takes their slots for free. `seen` knows better.
            *signed = known;
            protection.is_sign_state_dirty = true;
            protection.mark_incomplete(None, signed);
        }
        protection
    }

    /// Looks for signatures of our key in a message of a peer.
    ///
    /// Returns true when one of them is invalid. The peer is to blame then, since honest nodes
    /// verify what they pass on, and the rest of the message is not looked at.
    ///
    /// Certificates and prepare quorums are not searched here: they name voters by position, so one
    /// has to know the voters. See [`DoubleSignProtection::check_quorum`].
    pub(crate) fn scan_for_own_signatures(
        &mut self,
        ctx: &mut EventContext,
        message: &PeerMessage,
        signed: &mut SignState,
    ) -> bool {
        match message {
            PeerMessage::NewBlock { header, .. } => {
                self.check_block(ctx, header, signed) == SignatureCheck::Forged
            }
            PeerMessage::Headers { headers, .. } => any_invalid_signature(
                headers.iter().map(|header| self.check_block(ctx, header, signed)),
            ),
            PeerMessage::Messages(list) => {
                any_invalid_signature(list.iter().map(|tx| self.check_heartbeat(ctx, tx, signed)))
            }
            PeerMessage::Proposal(_) | PeerMessage::Vote(_) | PeerMessage::Votes(_) => {
                let votes = message.votes().iter();
                any_invalid_signature(votes.map(|vote| self.check_vote(ctx, vote, signed)))
            }
            _ => false,
        }
    }

    /// Checks whether a header has a signature of our key that the sign state lacks. The header may
    /// be of any fork, and need not be valid there.
    pub(crate) fn check_block(
        &mut self,
        ctx: &mut EventContext,
        header: &SignedHeader,
        signed: &mut SignState,
    ) -> SignatureCheck {
        let fields = &header.header;
        // The sign state records only a juror's first block of a slot.
        if fields.forger != self.own_key || fields.is_further() {
            return SignatureCheck::Skipped;
        }

        let round = fields.round;
        let slot = fields.slot;
        let record = SignRecord::Block(BlockRecord { round, slot, hash: header.hash() });
        let clock = self.network.clock;

        // A block of a slot still to come may be the mistake of a clock that was ahead. It proves
        // nothing, and in the sign state it would close all slots before it.
        let juror_slots =
            if self.seal_slots_have_jurors { clock.slots + clock.seal_slots } else { clock.slots };
        if slot.0 >= juror_slots || clock.start_of(round, slot) > ctx.now.wall {
            return SignatureCheck::Skipped;
        }

        let is_new = matches!(signed.compare(&record), Comparison::Conflicting | Comparison::New);
        if !is_new {
            return SignatureCheck::Skipped;
        }

        ctx.budget.spend(1);
        if !header.is_signed(&self.network, &self.verifier) {
            return SignatureCheck::Forged;
        }

        let was_watching =
            self.watching_since.is_some_and(|(_, at)| clock.start_of(round, slot) >= at);
        self.on_unknown_signature(ctx, record, was_watching, signed);
        SignatureCheck::Ours
    }

    /// Checks whether a vote or proposal has a signature of our key that the sign state lacks.
    pub(crate) fn check_vote(
        &mut self,
        ctx: &mut EventContext,
        vote: &Vote,
        signed: &mut SignState,
    ) -> SignatureCheck {
        // After the switch to proposers' blocks (§24), the sign state does not record proposals.
        let is_unguarded =
            vote.step == Step::Propose && vote.index > self.last_seal_with_guarded_proposals;
        if vote.voter != self.own_key || is_unguarded {
            return SignatureCheck::Skipped;
        }

        let &Vote { index, view, step, value, .. } = vote;
        // A commit for a value shows the lock under which it was cast.
        let lock = match value {
            Some(value) if step == Step::Commit => Some(Lock { view, value }),
            _ => None,
        };
        let record = VoteRecord { index, view, step, value, lock };
        let compared = signed.compare(&SignRecord::Vote(record));
        let is_lost =
            compared == Comparison::AlreadySigned && self.shows_lost_lock(&record, signed);
        let is_new = is_lost || matches!(compared, Comparison::Conflicting | Comparison::New);
        if !is_new {
            return SignatureCheck::Skipped;
        }

        ctx.budget.spend(1);
        if !vote.is_signed(&self.network, &self.verifier) {
            return SignatureCheck::Forged;
        }

        // A vote does not say when it was made, so we cannot compare it with the moment at which we
        // began to watch. But after two rounds of listening we have heard all that we voted before
        // the start. A vote that is new to us then is from another node. That does not hold for a
        // restored key, which may still meet a member of whom it knew nothing.
        let present = self.network.clock.at(ctx.now.wall);
        let was_watching = !self.is_key_restored
            && present.is_some_and(|(round, _)| self.has_listened_long_enough(round));
        self.on_unknown_signature(ctx, SignRecord::Vote(record), was_watching, signed);
        SignatureCheck::Ours
    }

    /// Checks our vote in a certificate or a prepare quorum against the sign state, if we are among
    /// its voters.
    pub(crate) fn check_quorum(
        &mut self,
        ctx: &mut EventContext,
        quorum: &Quorum,
        step: Step,
        electorate: &Electorate,
        signed: &mut SignState,
    ) -> SignatureCheck {
        let Some(own) = electorate.position(&self.own_key) else { return SignatureCheck::Skipped };
        let vote = quorum.votes(step, |position| (position == own).then_some(self.own_key)).next();
        let Some(vote) = vote else { return SignatureCheck::Skipped };
        self.check_vote(ctx, &vote, signed)
    }

    /// Checks a message for the mempool. A heartbeat under our key that we did not send shows that
    /// another node runs with that key.
    fn check_heartbeat(
        &mut self,
        ctx: &mut EventContext,
        tx: &Tx,
        signed: &mut SignState,
    ) -> SignatureCheck {
        if tx.sender != self.own_key || !matches!(tx.body, Body::Heartbeat { .. }) {
            return SignatureCheck::Skipped;
        }

        // Only a round that began while we were watching counts, and not the first such round:
        // before the restart our clock may have been a little ahead, so that we sent that heartbeat
        // ourselves.
        let was_watching = self.watching_since.is_some_and(|(round, _)| tx.round > round.next());
        let is_sent = signed.heartbeat.is_some_and(|sent| tx.round <= sent);
        let present = self.network.clock.at(ctx.now.wall).map_or(Round(0), |(round, _)| round);
        let is_too_early = tx.round > present.next();
        if !was_watching || is_too_early || is_sent {
            return SignatureCheck::Skipped;
        }

        ctx.budget.spend(1);
        if !tx.is_signed(&self.network, &self.verifier) {
            return SignatureCheck::Forged;
        }
        self.on_foreign_signature(ctx, ForeignSignature::Heartbeat(tx.round), signed);
        SignatureCheck::Ours
    }

    /// True at the first call only: the caller then searches the database for our votes.
    pub(crate) fn take_needs_vote_scan(&mut self) -> bool {
        std::mem::take(&mut self.needs_stored_vote_scan)
    }

    /// Counts the rounds of listening, and has a changed sign state written. Call it once per
    /// event, after everything that came was looked at and before anything is signed.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut EventContext,
        inputs: &ListeningInputs,
        signed: &mut SignState,
    ) {
        if let Some((round, _)) = self.network.clock.at(ctx.now.wall) {
            // When a clock that was ahead is set right, `watching_since` lies in the future. It is
            // then reset, or we would take what another node signs now for our own past.
            let must_begin_watching = self.watching_since.is_none_or(|(since, _)| since > round);
            if inputs.distrust.is_none() && must_begin_watching {
                self.watching_since = Some((round, ctx.now.wall));
            }
            self.update_listening(round, inputs, signed);
            self.trust_newcomer(ctx.now, inputs, signed);
        }

        if signed.protection == ProtectionState::New && self.is_before_first_round(ctx.now, inputs)
        {
            self.set_protection(ProtectionState::Proven, signed);
        }
        if signed.protection == ProtectionState::Proven {
            self.is_key_restored = false;
        }

        if signed.protection != self.last_reported_state {
            self.last_reported_state = signed.protection;
            let record = self.state_change_cause.take();
            ctx.out.note(Note::SignState { protection: signed.protection, record });
        }

        if self.is_sign_state_dirty && !ctx.out.writes_sign_state() {
            self.is_sign_state_dirty = false;
            ctx.out.guard(SignRecord::Correction(*signed));
        }
        if self.foreign_signature.is_some() {
            ctx.out.stop(StopReason::KeyElsewhere);
        }
    }

    /// What `status` shows of the sign state.
    pub(crate) fn status(&self, signed: &SignState) -> SignStatus {
        let (protection, reason, ready_in) = match signed.protection {
            ProtectionState::Proven => (SignProtection::Proven, None, None),
            ProtectionState::New => (SignProtection::New, None, self.listening_end_round()),
            ProtectionState::Waiting => (SignProtection::Waiting, None, self.listening_end_round()),
            ProtectionState::Unproven(reason) => (SignProtection::Unproven, Some(reason), None),
        };
        let proven = signed.protection == ProtectionState::Proven;
        SignStatus { proven, protection, reason, ready_in, block: signed.block, vote: signed.vote }
    }

    /// Handles a valid signature of our key that is new to the sign state. Another node has made it
    /// if it was made while we were watching, or if it contradicts the one that we hold. Otherwise
    /// we have made it and lost the record.
    fn on_unknown_signature(
        &mut self,
        ctx: &mut EventContext,
        record: SignRecord,
        was_watching: bool,
        signed: &mut SignState,
    ) {
        let conflicts = signed.compare(&record) == Comparison::Conflicting;
        if conflicts && !was_watching && signed.protection == ProtectionState::Waiting {
            // The operator knows of the other node, and has ended it.
            *signed = signed.past_conflict();
            self.is_sign_state_dirty = true;
            return;
        }
        if was_watching || conflicts {
            self.add_signature(&record, signed);
            self.on_foreign_signature(ctx, ForeignSignature::Record(record), signed);
            return;
        }
        self.add_lost_signature(&record, signed);
    }

    /// A signature that we made before the start is not in the sign state: adds it, and marks the
    /// state as incomplete.
    fn add_lost_signature(&mut self, record: &SignRecord, signed: &mut SignState) {
        self.add_signature(record, signed);
        self.mark_incomplete(Some(*record), signed);
    }

    /// Stops trusting a sign state that has turned out to be incomplete. `record` is the missing
    /// signature, if we know it.
    fn mark_incomplete(&mut self, record: Option<SignRecord>, signed: &mut SignState) {
        match signed.protection {
            ProtectionState::Proven => {
                self.state_change_cause = record;
                self.set_protection(ProtectionState::Unproven(UnprovenReason::Older), signed);
            }
            ProtectionState::New => {
                self.state_change_cause = record;
                self.set_protection(ProtectionState::Unproven(UnprovenReason::Missing), signed);
            }
            // The operator knows already that signatures may be missing. While we wait, the
            // listening is there to find them.
            ProtectionState::Waiting | ProtectionState::Unproven(_) => {}
        }
    }

    fn on_foreign_signature(
        &mut self,
        ctx: &mut EventContext,
        signature: ForeignSignature,
        signed: &mut SignState,
    ) {
        if self.foreign_signature.is_none() {
            self.foreign_signature = Some(signature);
            self.set_protection(ProtectionState::Unproven(UnprovenReason::Elsewhere), signed);
            ctx.out.note(Note::KeyElsewhere { signature });
        }
    }

    fn set_protection(&mut self, protection: ProtectionState, signed: &mut SignState) {
        signed.protection = protection;
        self.is_sign_state_dirty = true;
    }

    /// Adds a signature to the sign state, so that its position is never signed again. A commit
    /// brings its lock with it.
    fn add_signature(&mut self, record: &SignRecord, signed: &mut SignState) {
        let mut shown = SignState::default();
        match *record {
            SignRecord::Block(block) => shown.block = Some(block),
            SignRecord::Vote(vote) => shown.vote = Some(vote),
            SignRecord::Heartbeat(_) | SignRecord::Correction(_) => {}
        }
        let merged = signed.merged(&shown);
        self.is_sign_state_dirty |= merged != *signed;
        *signed = merged;
    }

    /// Whether this vote shows a lock that we have lost. Votes before the last one say nothing new,
    /// as a rule. But an incomplete sign state may lack the lock, and then we might vote against a
    /// checkpoint to which we have committed. An earlier commit of the same instance brings the
    /// lock back.
    fn shows_lost_lock(&self, vote: &VoteRecord, signed: &SignState) -> bool {
        if signed.protection == ProtectionState::Proven {
            return false;
        }
        let Some(held) = signed.vote else { return false };
        let Some(lock) = vote.lock else { return false };
        held.index == vote.index && held.lock.is_none_or(|held_lock| held_lock.view < lock.view)
    }

    /// The first round in which we have listened long enough; `None` while we do not listen. A node
    /// that begins in round 100 hears rounds 101 and 102 in full, and is ready in 103. The first of
    /// the two must be a beat, since a second node signs nothing between beats.
    fn listening_end_round(&self) -> Option<Round> {
        let first_beat = self.beats.from(self.listening_since?.next());
        Some(Round(first_beat.0 + LISTEN_ROUNDS_BEFORE_SIGNING))
    }

    /// Lets listening prove a sign state that is *missing*, as that of a key from a backup file is.
    pub(crate) fn mark_key_as_restored(&mut self) {
        self.is_key_restored = true;
    }

    /// Sets which rounds are beats, and whether seal slots have jurors.
    pub(crate) fn set_rules(&mut self, beats: Beats, is_paced: bool) {
        self.beats = beats;
        self.seal_slots_have_jurors = is_paced;
    }

    /// Sets the last seal for which each proposal of ours is known to be in the sign state.
    pub(crate) fn set_last_seal_with_guarded_proposals(&mut self, index: SealIndex) {
        self.last_seal_with_guarded_proposals = index;
    }

    /// Whether we have listened for two full rounds without a break.
    fn has_listened_long_enough(&self, now: Round) -> bool {
        self.listening_end_round().is_some_and(|ready| now >= ready)
            && self
                .doubtful_round
                .is_none_or(|doubtful| now.0 > doubtful.0 + LISTEN_ROUNDS_BEFORE_SIGNING)
    }

    /// Takes note of whether we can listen now, and trusts a new or waiting sign state when we have
    /// listened long enough.
    fn update_listening(&mut self, round: Round, inputs: &ListeningInputs, signed: &mut SignState) {
        let is_connected = inputs.can_hear_peers || inputs.has_substitute;
        if inputs.distrust.is_some() || !is_connected {
            self.listening_since = None;
            self.doubtful_round = None;
            return;
        }

        // `watching_since` may be earlier than this round, because a break does not reset it.
        let since = *self.listening_since.get_or_insert(round);
        // A part of the network that is cut off has substitutes, too. But only the part that holds
        // the quorum seals new rounds.
        let has_fresh_seal =
            inputs.sealed_round.is_some_and(|sealed| since < sealed && round <= sealed.next());
        if has_fresh_seal {
            self.doubtful_round = None;
        } else if !inputs.can_hear_peers {
            self.doubtful_round = Some(round);
        }

        let can_be_proven = match signed.protection {
            ProtectionState::New | ProtectionState::Waiting => true,
            ProtectionState::Unproven(UnprovenReason::Missing) => self.is_key_restored,
            ProtectionState::Unproven(_) | ProtectionState::Proven => false,
        };
        if can_be_proven && !inputs.is_behind && self.has_listened_long_enough(round) {
            // We cannot know whether this key signed slots before we began to listen. So these
            // slots stay closed, whatever the clock says later.
            let clock = &self.network.clock;
            *signed = signed.closed(since, Slot(clock.slots + clock.seal_slots.saturating_sub(1)));
            self.set_protection(ProtectionState::Proven, signed);
        }
    }

    /// Trusts a new sign state without the rest of the listening, if its key cannot have signed a
    /// block or a vote that still matters.
    fn trust_newcomer(&mut self, now: Now, inputs: &ListeningInputs, signed: &mut SignState) {
        let Some(seal) = inputs.newcomer else { return };
        let Some(since) = self.listening_since else { return };
        if !signed.is_new_and_empty() || inputs.is_behind || !seal.was_newest_at_start(since) {
            return;
        }

        // A key that has left and come back may have signed any slot up to that of our start. So we
        // wait until that slot is over, and close it with all before it.
        let clock = &self.network.clock;
        let previous = clock.at(Timestamp(now.wall.0.saturating_sub(clock.slot_ms)));
        let at_start = self.watching_since.and_then(|(_, at)| clock.at(at));
        if previous >= at_start
            && let Some((round, slot)) = previous
        {
            *signed = signed.closed(round, slot);
            self.set_protection(ProtectionState::Proven, signed);
        }
    }

    /// Whether the network's first round has not begun, by a clock that we may believe. Then nobody
    /// can have signed anything.
    fn is_before_first_round(&self, now: Now, inputs: &ListeningInputs) -> bool {
        let first = self.network.first_round;
        let is_synchronised = match self.network.constants.clock {
            ClockSource::Synchronised => now.synchronised,
            ClockSource::Local => true,
        };
        let start = self.network.clock.start_of(first, Slot(0));
        is_synchronised && now.wall >= inputs.built && now.wall < start
    }
}

/// Whether one of the checks finds a forged signature. The iterator verifies as it goes, so this
/// stops at the first forged signature, and after [`CHECKS_PER_MESSAGE_MAX`] signatures.
fn any_invalid_signature(checks: impl Iterator<Item = SignatureCheck>) -> bool {
    let looked_at = checks.filter(|check| *check != SignatureCheck::Skipped);
    looked_at.take(CHECKS_PER_MESSAGE_MAX).any(|check| check == SignatureCheck::Forged)
}

/// Our newest block among the stored headers, on all forks, from `heights` below the tip upwards.
fn newest_own_stored_block(
    own: PublicKey,
    heights: u64,
    tip: &Point,
    db: &dyn DbView,
) -> Option<BlockRecord> {
    let from = Height(tip.height.0.saturating_sub(heights));
    let mut newest: Option<BlockRecord> = None;
    for (_, stored) in tables::headers(db, from) {
        let header = &stored.header.header;
        let round = header.round;
        let slot = header.slot;
        let is_newer = newest.is_none_or(|newest| (newest.round, newest.slot) < (round, slot));
        if header.forger == own && !header.is_further() && is_newer {
            newest = Some(BlockRecord { round, slot, hash: stored.header.hash() });
        }
    }
    newest
}

/// The newest block that we forged in the slot `from` or later, by the record of our duties. It
/// tells of blocks that the database no longer holds.
fn newest_block_from_duties(from: (Round, Slot), db: &dyn DbView) -> Option<BlockRecord> {
    let duties = tables::entries(db, Table::Duties, tables::duty_key(from.0, from.1));
    let forged = duties.filter_map(|(key, value)| {
        let (round, slot) = tables::parse_duty_key(&key)?;
        match tables::parse(&value)? {
            DutyRecord::Forged(hash) => Some(BlockRecord { round, slot, hash }),
            DutyRecord::Missed(_) => None,
        }
    });
    forged.last()
}

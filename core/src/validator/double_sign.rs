//! Double-sign protection: looks for signatures of our key that our own records do not know.
//!
//! The sign state is the record of what this key has signed. It keeps the node from signing two different things for one slot
//! or one vote, and it can do so only while it is complete. After a restored backup or a cloned card it is not: the node would
//! contradict what it signed earlier, and the network punishes that. The node cannot see this by itself, because an old record
//! looks just like a new one. So it signs by an old one, too, until it comes upon a signature that is missing there.
//!
//! Others can tell, for they hold what was signed. So we search what peers send (headers, votes, certificates, heartbeats) and
//! our own database for signatures of our key. A signature that the sign state does not know has one of two causes:
//!
//! - **We made it earlier and have lost the record.** We assume this when the signature may be from before this node started.
//!   The node runs on without signing, and its operator decides ([`UnprovenReason::Older`], [`UnprovenReason::Missing`]).
//! - **Another node signs with our key.** This is certain when the signature was made while we were already watching, or when it
//!   contradicts the one that we hold ([`UnprovenReason::Elsewhere`]). The node signs nothing any more, and the process ends. It
//!   runs on only when [`DoubleSignProtection::open`] has found the contradiction.
//!
//! Either way a block or vote that was found goes into the sign state at once, so that its position is never signed again.
//!
//! Two kinds of sign state are not trusted from the start: one without a history, made for a key that existed before
//! ([`ProtectionState::New`]), and one that may lack signatures, when the operator asks to go on with it
//! ([`ProtectionState::Waiting`]). In both cases the node first listens for two full rounds, and signs after that.
//!
//! Not here: what a sign state allows ([`SignState::admit`]), its file (`shell/disk/sign_state_file.rs`), and which messages and
//! records are searched (`node/double_sign.rs`). Read first: `docs/protocol/13-storage.md`, which lists the states and
//! what ends each.

mod database;
mod listening;
#[cfg(test)]
mod tests;

use std::rc::Rc;

use crate::contract::event::StopReason;
use crate::contract::event_context::{Consumer, EventContext, SIGNATURES_PER_EVENT_MAX};
use crate::contract::note::{ForeignSignature, Note};
use crate::contract::status::{SignProtection, SignStatus};
use crate::contract::tables::Reader;
use crate::rules::beats::Beats;
use crate::rules::quorum::Electorate;
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::header::SignedHeader;
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::Message;
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::seal::{Quorum, Step, Vote};
use crate::types::sign::{
    BlockRecord, Comparison, Lock, ProtectionState, SignRecord, SignState, UnprovenReason,
    VoteRecord,
};
use crate::types::tx::{Body, Tx};

pub use listening::ListeningInputs;

/// At the start we search the blocks of so many rounds below the tip for our own.
const ROUNDS_READ: u64 = 4;
/// So many signatures under our key are verified in one message: the share that double-sign protection has of an event's budget.
/// We skip the others in that message. This is enough, because the first one that the sign state lacks already keeps us from
/// signing; and votes are sent again anyway.
const SIGNATURES_MAX: usize = SIGNATURES_PER_EVENT_MAX - Consumer::DoubleSign as usize;

/// Compares the signatures of our key that others hold with the sign state.
pub struct DoubleSignProtection {
    own: PublicKey,
    network: Rc<Network>,
    verifier: Verifier,
    /// Nothing has been looked at since the start.
    begins: bool,
    /// The moment at which we began to watch, by a trusted clock, and its round. What our key signed for a later slot without us
    /// is from another node.
    since: Option<(Round, Timestamp)>,
    /// The round in which we began to listen; a break starts it over. We heard only a part of this round, so it does not count.
    listening: Option<Round>,
    beats: Beats,
    /// Whether seal slots have jurors.
    is_paced: bool,
    /// The sign state has changed here and is not on disk yet.
    changed: bool,
    /// The state that the last note told.
    told: ProtectionState,
    /// The signature that has changed that state since then, for the next note.
    shown: Option<SignRecord>,
    /// The first signature that another node has made with our key. The process ends because of it.
    elsewhere: Option<ForeignSignature>,
}

/// What we found when we looked at one block, vote or heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureCheck {
    /// Its signature was not verified, because it would tell us nothing: it is not under our key, or the sign state covers it
    /// already, or it is of a time still to come, or it is a heartbeat that we may have sent ourselves.
    Skipped,
    /// Our key has signed it.
    Ours,
    /// It names our key, and the signature is invalid.
    Forged,
}

impl DoubleSignProtection {
    /// Compares the sign state, `signed`, with our own blocks in the database, on all forks, and with `seen`: what the sign state
    /// held when the database was last written.
    pub fn open(
        own: PublicKey,
        network: Rc<Network>,
        verifier: Verifier,
        tip: &Point,
        (signed, seen): (&mut SignState, &SignState),
        db: &dyn Reader,
    ) -> DoubleSignProtection {
        let mut protection = DoubleSignProtection {
            own,
            network,
            verifier,
            begins: true,
            since: None,
            listening: None,
            beats: Beats::ALWAYS,
            is_paced: false,
            changed: false,
            told: ProtectionState::Proven,
            shown: None,
            elsewhere: None,
        };
        let from = signed.block.map_or((Round(0), Slot(0)), |block| (block.round, block.slot));
        let heights = ROUNDS_READ * u64::from(protection.network.clock.slots);
        let duty = database::newest_duty(from, db);
        let stored = database::newest_block(own, heights, tip, db);
        let blocks = [duty, stored, seen.block].into_iter().flatten().map(SignRecord::Block);
        for record in blocks.chain(seen.vote.map(SignRecord::Vote)) {
            match signed.compare(&record) {
                Comparison::New => protection.add_lost(&record, signed),
                Comparison::Conflicting => {
                    protection.shown = Some(record);
                    protection.set(ProtectionState::Unproven(UnprovenReason::Elsewhere), signed);
                }
                Comparison::AlreadySigned | Comparison::Identical => {}
            }
        }
        let known = signed.merged(seen);
        if known.gaps != signed.gaps {
            // An old sign state can have the same last block as a new one. This happens after the clock was ahead: the key has
            // signed a block for a slot far in the future, and now signs in the gap before it (`types/sign/gaps.rs`). The old
            // state lacks these later signatures, and takes their slots for free. `seen` knows better.
            *signed = known;
            protection.changed = true;
            protection.mark_incomplete(None, signed);
        }
        protection
    }

    /// Looks for signatures of our key in a message of a peer.
    ///
    /// Returns true when one of them is invalid. The peer is to blame then, since honest nodes verify what they pass on, and
    /// the rest of the message is not looked at.
    ///
    /// Certificates and prepare quorums are not searched here: they name voters by position, so one has to know the voters.
    /// See [`DoubleSignProtection::check_quorum`].
    pub fn scan(
        &mut self,
        ctx: &mut EventContext,
        message: &Message,
        signed: &mut SignState,
    ) -> bool {
        match message {
            Message::NewBlock { header, .. } => {
                self.check_block(ctx, header, signed) == SignatureCheck::Forged
            }
            Message::Headers { headers, .. } => {
                any_forged(headers.iter().map(|header| self.check_block(ctx, header, signed)))
            }
            Message::Messages(list) => {
                any_forged(list.iter().map(|tx| self.check_heartbeat(ctx, tx, signed)))
            }
            Message::Proposal(_) | Message::Vote(_) | Message::Votes(_) => {
                let votes = message.votes().iter();
                any_forged(votes.map(|vote| self.check_vote(ctx, vote, signed)))
            }
            Message::Hello(_)
            | Message::Ping { .. }
            | Message::Pong { .. }
            | Message::Tip(_)
            | Message::Have(_)
            | Message::Want(_)
            | Message::WantBodies { .. }
            | Message::Bodies { .. }
            | Message::Find { .. }
            | Message::Intersect { .. }
            | Message::WantHeaders { .. }
            | Message::WantAncestors { .. }
            | Message::Gone { .. }
            | Message::WantVotes { .. }
            | Message::Prepared(_)
            | Message::WantSeals { .. }
            | Message::Seals { .. }
            | Message::WantState { .. }
            | Message::State { .. }
            | Message::Addresses(_)
            | Message::Join(_)
            | Message::Joined { .. }
            | Message::Sending(_)
            | Message::Revoked(_)
            | Message::Recoveries(_)
            | Message::Floor(_)
            | Message::Space(_)
            | Message::Cold(_)
            | Message::Past { .. }
            | Message::WantPast { .. }
            | Message::Watch(_)
            | Message::Test(_)
            | Message::Bye(_) => false,
        }
    }

    /// Looks at a header of any fork, whether it is valid on its chain or not.
    pub fn check_block(
        &mut self,
        ctx: &mut EventContext,
        header: &SignedHeader,
        signed: &mut SignState,
    ) -> SignatureCheck {
        let fields = &header.header;
        // The first block of a slot stands for the further ones.
        if fields.forger != self.own || fields.is_further() {
            return SignatureCheck::Skipped;
        }
        let (round, slot) = (fields.round, fields.slot);
        let record = SignRecord::Block(BlockRecord { round, slot, hash: header.hash() });
        let clock = self.network.clock;
        // A block of a slot still to come may be the mistake of a clock that was ahead. It proves nothing, and in the sign state
        // it would close all slots before it.
        let slots = clock.slots + u32::from(self.is_paced) * clock.seal_slots;
        let is_real = slot.0 < slots && clock.start_of(round, slot) <= ctx.now.wall;
        let is_new =
            is_real && matches!(signed.compare(&record), Comparison::Conflicting | Comparison::New);
        if !is_new {
            return SignatureCheck::Skipped;
        }
        ctx.budget.spend(1);
        if !header.is_signed(&self.network, &self.verifier) {
            return SignatureCheck::Forged;
        }
        // Whether the slot began when we were watching already.
        let since = self.since.is_some_and(|(_, at)| clock.start_of(round, slot) >= at);
        self.judge(ctx, record, since, signed);
        SignatureCheck::Ours
    }

    /// Looks at a vote or a proposal.
    pub fn check_vote(
        &mut self,
        ctx: &mut EventContext,
        vote: &Vote,
        signed: &mut SignState,
    ) -> SignatureCheck {
        if vote.voter != self.own {
            return SignatureCheck::Skipped;
        }
        let &Vote { index, view: of, step, value, .. } = vote;
        // A commit for a value shows the lock under which it was cast.
        let lock = value.filter(|_| step == Step::Commit).map(|value| Lock { view: of, value });
        let record = VoteRecord { index, view: of, step, value, lock };
        let compared = signed.compare(&SignRecord::Vote(record));
        let is_lost = compared == Comparison::AlreadySigned && self.is_lost(&record, signed);
        let is_new = is_lost || matches!(compared, Comparison::Conflicting | Comparison::New);
        if !is_new {
            return SignatureCheck::Skipped;
        }
        ctx.budget.spend(1);
        if !vote.is_signed(&self.network, &self.verifier) {
            return SignatureCheck::Forged;
        }
        // A vote does not say when it was made, so we cannot compare it with the moment at which we began to watch. But after two
        // rounds of listening we have heard all that we voted before the start. A vote that is new to us then is from another
        // node.
        let now = self.network.clock.at(ctx.now.wall);
        let since = now.is_some_and(|(round, _)| self.has_listened(round));
        self.judge(ctx, SignRecord::Vote(record), since, signed);
        SignatureCheck::Ours
    }

    /// Looks at our vote in a certificate or a prepare quorum, if we are among its voters.
    pub fn check_quorum(
        &mut self,
        ctx: &mut EventContext,
        quorum: &Quorum,
        step: Step,
        electorate: &Electorate,
        signed: &mut SignState,
    ) -> SignatureCheck {
        let Some(own) = electorate.position(&self.own) else { return SignatureCheck::Skipped };
        let key_at = |at| (at == own).then_some(self.own);
        let vote = quorum.votes(step, key_at).next();
        vote.map_or(SignatureCheck::Skipped, |vote| self.check_vote(ctx, &vote, signed))
    }

    /// Looks at a message for the mempool. A heartbeat under our key that we did not send shows that another node runs with it.
    fn check_heartbeat(
        &mut self,
        ctx: &mut EventContext,
        tx: &Tx,
        signed: &mut SignState,
    ) -> SignatureCheck {
        if tx.sender != self.own || !matches!(tx.body, Body::Heartbeat { .. }) {
            return SignatureCheck::Skipped;
        }
        // Whether its round began when we were watching already. The next round is left out: before the restart our clock may
        // have been a little ahead, so that we sent that heartbeat ourselves.
        let since = self.since.is_some_and(|(round, _)| tx.round > round.next());
        let is_sent = signed.heartbeat.is_some_and(|sent| tx.round <= sent);
        let now = self.network.clock.at(ctx.now.wall).map_or(Round(0), |(round, _)| round);
        let is_due = tx.round <= now.next();
        if !since || !is_due || is_sent {
            return SignatureCheck::Skipped;
        }
        ctx.budget.spend(1);
        if !tx.is_signed(&self.network, &self.verifier) {
            return SignatureCheck::Forged;
        }
        self.found_elsewhere(ctx, ForeignSignature::Heartbeat(tx.round), signed);
        SignatureCheck::Ours
    }

    /// True at the first call only: the caller then searches the database for our votes.
    pub fn begins(&mut self) -> bool {
        std::mem::take(&mut self.begins)
    }

    /// Counts the rounds of listening, and has a changed sign state written. Call it once per event, after everything that came
    /// was looked at and before anything is signed.
    pub fn tick(
        &mut self,
        ctx: &mut EventContext,
        inputs: &ListeningInputs,
        signed: &mut SignState,
    ) {
        if let Some((round, _)) = self.network.clock.at(ctx.now.wall) {
            // When the clock was ahead and is set right, `since` lies in the future. Then it starts anew: otherwise we would take
            // what another node signs now for our own past.
            let begins = self.since.is_none_or(|(since, _)| since > round);
            if inputs.distrust.is_none() && begins {
                self.since = Some((round, ctx.now.wall));
            }
            self.listen(round, inputs, signed);
        }
        if signed.protection == ProtectionState::New && self.is_before_all(ctx.now, inputs) {
            self.set(ProtectionState::Proven, signed);
        }
        if signed.protection != self.told {
            self.told = signed.protection;
            let record = self.shown.take();
            ctx.out.note(Note::SignState { protection: signed.protection, record });
        }
        if self.changed && !ctx.out.is_guarded() {
            self.changed = false;
            ctx.out.guard(SignRecord::Correction(*signed));
        }
        if self.elsewhere.is_some() {
            ctx.out.stop(StopReason::KeyElsewhere);
        }
    }

    /// What `status` shows of the sign state.
    pub fn status(&self, signed: &SignState) -> SignStatus {
        let (protection, reason, ready_in) = match signed.protection {
            ProtectionState::Proven => (SignProtection::Proven, None, None),
            ProtectionState::New => (SignProtection::New, None, self.ready_in()),
            ProtectionState::Waiting => (SignProtection::Waiting, None, self.ready_in()),
            ProtectionState::Unproven(reason) => (SignProtection::Unproven, Some(reason), None),
        };
        let proven = signed.protection == ProtectionState::Proven;
        let (block, vote) = (signed.block, signed.vote);
        SignStatus { proven, protection, reason, ready_in, block, vote }
    }

    /// Judges a valid signature of our key that is new to the sign state. Another node has made it if it was made after we began
    /// to watch (`since`), or if it contradicts the one that we hold. Otherwise we have made it and lost the record.
    fn judge(
        &mut self,
        ctx: &mut EventContext,
        record: SignRecord,
        since: bool,
        signed: &mut SignState,
    ) {
        let conflicts = signed.compare(&record) == Comparison::Conflicting;
        if conflicts && !since && signed.protection == ProtectionState::Waiting {
            // The operator knows of the other node, and has ended it.
            (*signed, self.changed) = (signed.past_conflict(), true);
            return;
        }
        if since || conflicts {
            self.add(&record, signed);
            self.found_elsewhere(ctx, ForeignSignature::Record(record), signed);
            return;
        }
        self.add_lost(&record, signed);
    }

    /// A signature that we made before the start is not in the sign state: adds it, and marks the state as incomplete.
    fn add_lost(&mut self, record: &SignRecord, signed: &mut SignState) {
        self.add(record, signed);
        self.mark_incomplete(Some(*record), signed);
    }

    /// The sign state was incomplete. `record` is the signature that was missing, where we know it.
    fn mark_incomplete(&mut self, record: Option<SignRecord>, signed: &mut SignState) {
        match signed.protection {
            ProtectionState::Proven => {
                self.shown = record;
                self.set(ProtectionState::Unproven(UnprovenReason::Older), signed);
            }
            ProtectionState::New => {
                self.shown = record;
                self.set(ProtectionState::Unproven(UnprovenReason::Missing), signed);
            }
            // The operator knows already that signatures may be missing. While we wait, the listening is there to find them.
            ProtectionState::Waiting | ProtectionState::Unproven(_) => {}
        }
    }

    fn found_elsewhere(
        &mut self,
        ctx: &mut EventContext,
        signature: ForeignSignature,
        signed: &mut SignState,
    ) {
        if self.elsewhere.is_none() {
            self.elsewhere = Some(signature);
            self.set(ProtectionState::Unproven(UnprovenReason::Elsewhere), signed);
            ctx.out.note(Note::KeyElsewhere { signature });
        }
    }

    fn set(&mut self, protection: ProtectionState, signed: &mut SignState) {
        signed.protection = protection;
        self.changed = true;
    }

    /// Adds a signature to the sign state, so that its position is never signed again. A commit brings its lock with it.
    fn add(&mut self, record: &SignRecord, signed: &mut SignState) {
        let mut shown = SignState::default();
        match *record {
            SignRecord::Block(block) => shown.block = Some(block),
            SignRecord::Vote(vote) => shown.vote = Some(vote),
            SignRecord::Heartbeat(_) | SignRecord::Correction(_) => {}
        }
        let merged = signed.merged(&shown);
        self.changed |= merged != *signed;
        *signed = merged;
    }

    /// Whether this vote shows a lock that we have lost. Votes before the last one say nothing new, as a rule. But an incomplete
    /// sign state may lack the lock, and then we might vote against a checkpoint to which we have committed. An earlier commit of
    /// the same instance brings the lock back.
    fn is_lost(&self, vote: &VoteRecord, signed: &SignState) -> bool {
        let held = signed.vote.filter(|held| held.index == vote.index);
        let known = held.and_then(|held| held.lock).map(|lock| lock.view);
        let is_later = vote.lock.is_some_and(|lock| known.is_none_or(|known| known < lock.view));
        signed.protection != ProtectionState::Proven && held.is_some() && is_later
    }
}

/// Whether one of these is forged. The iterator verifies as it goes, so this stops at the first forged one, and after
/// [`SIGNATURES_MAX`] signatures.
fn any_forged(checks: impl Iterator<Item = SignatureCheck>) -> bool {
    let looked_at = checks.filter(|check| *check != SignatureCheck::Skipped);
    looked_at.take(SIGNATURES_MAX).any(|check| check == SignatureCheck::Forged)
}

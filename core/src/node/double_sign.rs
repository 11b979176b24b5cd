//! What can keep this node from signing anything at all: a halt, double-sign protection, and a version that is too old.
//!
//! `validator/double_sign.rs` judges each signature of our key that it is shown. This file decides where to look: in what peers
//! send, in certificates, and at the start in the database. It knows the voters, whom certificates name only by position.

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::MissReason;
use crate::contract::tables::{self, Reader, Table};
use crate::finality::halt::{HaltReason, HaltRecord};
use crate::rules::beats::Beats;
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Voter;
use crate::types::clock::Round;
use crate::types::message::{ByeReason, Message};
use crate::types::seal::{Quorum, Step};
use crate::types::sign::ProtectionState;
use crate::validator::double_sign::{ListeningInputs, SignatureCheck};

impl Node {
    /// Why no block may be signed in this event: the node has halted, its version is too old for this round, its sign state is not
    /// proven, or the one record that an event can write to the sign state is used up. The clock is checked elsewhere.
    pub(super) fn signing_blocked(&self, ctx: &EventContext) -> Option<MissReason> {
        if self.halt.is_halted() {
            return Some(MissReason::Halted);
        }
        if self.round.is_some_and(|round| !self.knows_rules_of(round)) {
            return Some(MissReason::UpdateNeeded);
        }
        (self.is_signing_blocked() || ctx.out.is_guarded()).then_some(MissReason::SignState)
    }

    /// Whether nothing may be signed, in this event and the next ones: the node has halted, or its sign state is not proven.
    pub(super) fn is_signing_blocked(&self) -> bool {
        self.halt.is_halted() || self.signed.protection != ProtectionState::Proven
    }

    /// Whether this version knows all parameters that a round has. If not, it signs nothing for it.
    pub(super) fn knows_rules_of(&self, round: Round) -> bool {
        let anchor = self.chain.anchor_of(round);
        anchor.state.unknown_parameter(&self.network).is_none()
    }

    /// Stops forging and voting until the operator clears the halt.
    pub(super) fn halt(&mut self, ctx: &mut EventContext, reason: HaltReason, voters: &[Voter]) {
        self.halt.halt(ctx, reason, voters);
    }

    /// Why we have halted, with the evidence.
    pub fn halted(&self) -> Option<&HaltRecord> {
        self.halt.record()
    }

    /// Looks for signatures of our key in a message. Returns false when one of them is invalid: then the peer is blamed, and the
    /// message must not be used.
    ///
    /// Messages of observers are searched, too. By its old state, a node that was restored from a backup takes most of today's
    /// masternodes for observers, and it is just this node that may have lost signatures. An attacker cannot abuse this much: one
    /// invalid signature costs us one check, and ends the connection.
    pub(super) fn scan_message(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &Message,
    ) -> bool {
        if self.double_sign.scan(ctx, message, &mut self.signed) {
            self.peers.ban(ctx, from, ByeReason::Invalid);
            return false;
        }
        if let Message::Prepared(quorum) = message {
            self.scan_quorum(ctx, from, quorum);
        }
        if let Message::Proposal(proposal) = message {
            proposal.prepared.iter().for_each(|quorum| self.scan_quorum(ctx, from, quorum));
        }
        true
    }

    /// Looks for our vote in a certificate that we hold, unless we have voted for a later seal already.
    pub(super) fn scan_certificate(&mut self, ctx: &mut EventContext, certificate: &Quorum) {
        let index = certificate.checkpoint.index;
        let may_lack = self.signed.vote.is_none_or(|vote| vote.index <= index);
        let voters = if may_lack { self.certificates.voters(index, &ctx.db) } else { Vec::new() };
        if voters.iter().any(|voter| voter.public_key == self.key.public()) {
            let electorate = Electorate::new(&voters);
            let step = Step::Commit;
            self.double_sign.check_quorum(ctx, certificate, step, &electorate, &mut self.signed);
        }
    }

    /// Lets double-sign protection decide, after everything in an event was looked at and before anything is signed.
    pub(super) fn run_double_sign_protection(&mut self, ctx: &mut EventContext) {
        if self.double_sign.begins() {
            self.scan_database(ctx);
        }
        let is_listening = self.peers.is_listening();
        let is_behind = self.chain.is_behind();
        let (built, distrust) = (self.built, self.timekeeper.distrust());
        let inputs = ListeningInputs { built, distrust, is_listening, is_behind };
        let beats = Beats::of(&self.chain.sealed().state, &self.network);
        self.double_sign.set_rules(beats, self.chain.is_paced());
        self.double_sign.tick(ctx, &inputs, &mut self.signed);
    }

    /// Looks for our vote in a prepare quorum that a peer shows.
    ///
    /// A quorum names its voters by position. When the network has split, an honest peer from the other side may have other
    /// voters, and at our position stands the signature of somebody else. So we do not blame a peer for an invalid signature
    /// here. We only stop looking into the quorums that it shows.
    fn scan_quorum(&mut self, ctx: &mut EventContext, from: PeerId, quorum: &Quorum) {
        if self.peers.get(from).is_none_or(|peer| peer.shows_invalid_quorums) {
            return;
        }
        if self.scan_prepared(ctx, quorum) == SignatureCheck::Forged {
            if let Some(peer) = self.peers.peer_mut(from) {
                peer.shows_invalid_quorums = true;
            }
        }
    }

    fn scan_prepared(&mut self, ctx: &mut EventContext, quorum: &Quorum) -> SignatureCheck {
        if quorum.checkpoint.index != self.chain.certified_index() + 1 {
            return SignatureCheck::Skipped;
        }
        let electorate = self.certificates.electorate().clone();
        self.double_sign.check_quorum(ctx, quorum, Step::Prepare, &electorate, &mut self.signed)
    }

    /// Looks for our votes in the database: in the certificate of the newest seal, and in the prepare quorum of the next one.
    fn scan_database(&mut self, ctx: &mut EventContext) {
        let index = self.chain.certified_index();
        if let Some(stored) = tables::seal(&ctx.db, index) {
            self.scan_certificate(ctx, &stored.seal.certificate);
        }
        let prepared = ctx.db.get(Table::Prepared, &tables::index_key(index + 1));
        if let Some(quorum) = prepared.and_then(|bytes| tables::parse::<Quorum>(&bytes)) {
            self.scan_prepared(ctx, &quorum);
        }
    }
}

//! Seals on their way through the node.
//!
//! `finality/certificates.rs` verifies certificates and knows nothing of blocks; `blocks/chain.rs` holds the blocks and verifies
//! no certificate. Here the one hears of the other. A new certificate goes to the chain (`certify`). When certificates
//! lose against a listed checkpoint, they are forgotten and fetched anew (`drop_discarded`). And when the two cannot be brought together,
//! the node halts (`look_for_halt`).

use super::Node;
use crate::blocks::chain::{Breach, Discarded};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::{Note, Ruling};
use crate::contract::tables;
use crate::finality::certificates::{Checked, Conflict};
use crate::finality::conflicting_certificates::ConflictingCertificate;
use crate::finality::halt::HaltReason;
use crate::types::evidence::Evidence;
use crate::types::seal::{Quorum, Seal, Step, Vote};

impl Node {
    /// A peer sends seals that we have asked for.
    pub(super) fn sealed(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        request: u32,
        seals: &[Seal],
        bytes: u32,
    ) {
        let mut all = std::iter::once(&mut self.certificates).chain(&mut self.past.older_seals);
        let taken = all.try_fold(false, |asked, it| {
            Ok(asked | it.receive(ctx, &mut self.peers, (from, request), seals)?)
        });
        match taken {
            Ok(asked) => self.peers.answered(from, asked, bytes),
            Err(reason) => self.peers.ban(ctx, from, reason),
        }
    }

    /// Checks the seals that came, and takes them to the chain.
    pub(super) fn settle_certificates(&mut self, ctx: &mut EventContext) {
        let Checked { blamed, conflict } = self.certificates.check(ctx, &mut self.peers);
        if let Some(conflict) = conflict {
            self.conflict(ctx, &conflict);
            self.chain.distrust_certificates();
            self.drop_discarded(ctx);
        }
        if let Some((peer, reason)) = blamed {
            self.peers.ban(ctx, peer, reason);
        }
        if self.may_walk(ctx.now) {
            self.certificates.tick(ctx, &mut self.peers);
        }
        self.certify(ctx);
        self.look_for_halt(ctx);
    }

    /// Two checkpoints are certified for one index, or one is certified against the network file. Keeps the certificate and
    /// the evidence against those who signed both, and halts if it is about our newest seal. Peers show the same conflict
    /// again and again: it is told only once.
    pub(super) fn conflict(&mut self, ctx: &mut EventContext, conflict: &Conflict) {
        let Conflict { held, ref other, mut ruling } = *conflict;
        let other = &other.certificate;
        let index = other.checkpoint.index;
        if ruling == Ruling::Halts && self.chain.is_unconfirmed(index) {
            // Only one of the two can lead to the listed checkpoint.
            ruling = Ruling::Older;
        }
        let record =
            ConflictingCertificate { at: ctx.now.wall, held, ruling, certificate: other.clone() };
        if self.conflicts.keep(ctx, &record) {
            ctx.out.note(Note::SealConflict { index, ruling });
        }
        // If the network file decides by a checkpoint of a later index, we may hold no seal of this one to compare with.
        let Some(stored) = tables::seal(&ctx.db, index) else { return };
        let ours = &stored.seal.certificate;
        let voters = self.certificates.voters(index, &ctx.db);
        if ours.view == other.view {
            // A voter may commit to different blocks in different views, if a prepare quorum in between allowed it. So only
            // two commits of the same view are evidence.
            let key_at = |at: u16| voters.get(usize::from(at)).map(|voter| voter.public_key);
            let theirs: Vec<Vote> = other.votes(Step::Commit, key_at).collect();
            for vote in ours.votes(Step::Commit, key_at) {
                let twice = theirs.iter().find(|it| it.voter == vote.voter);
                let evidence = twice.and_then(|it| Evidence::of_votes(&vote, it));
                evidence.map(|evidence| self.keep_evidence(ctx, evidence));
            }
        }
        if ruling == Ruling::Halts {
            let (held, other) = (Box::new(ours.clone()), Box::new(other.clone()));
            self.halt(ctx, HaltReason::Certificates { held, other }, &voters);
        }
    }

    /// Halts the node if the chain cannot go on (`Breach`), or if a seal that we have adopted contradicts the network file.
    fn look_for_halt(&mut self, ctx: &mut EventContext) {
        if self.halted().is_some() {
            return;
        }
        let contradiction = self.certificates.contradiction(&ctx.db);
        if contradiction.is_some_and(|(_, held)| held.index > self.chain.adopted().index) {
            // Nothing rests on the seal that we hold: its block may even be lost for good. So the network file decides, and we go on.
            self.chain.discard(false);
            self.drop_discarded(ctx);
            return;
        }
        let breach = self.chain.breach().copied();
        let index = match (contradiction, breach) {
            (Some((_, held)), _) => held.index,
            (None, Some(Breach::Refused { index, .. } | Breach::State { index, .. })) => index,
            (None, None) => return,
        };
        let stored = tables::seal(&ctx.db, index).map(|stored| stored.seal.certificate);
        let listed = || Some(Quorum::new(self.network.listed(index)?.checkpoint, 0, &[]));
        let Some(certificate) = stored.or_else(listed).map(Box::new) else { return };
        let voters = self.certificates.voters(index, &ctx.db);
        let reason = match (contradiction, breach) {
            (Some((listed, _)), _) => HaltReason::Listed { held: certificate, listed },
            (None, Some(Breach::State { ours, .. })) => HaltReason::State { certificate, ours },
            (None, Some(Breach::Refused { why, .. })) => HaltReason::Refused { certificate, why },
            (None, None) => return,
        };
        self.halt(ctx, reason, &voters);
    }

    /// Forgets the seals that the chain has discarded (`chain/listed.rs`).
    pub(super) fn drop_discarded(&mut self, ctx: &mut EventContext) {
        let Some(Discarded { index, .. }) = self.chain.take_discarded() else { return };
        if let Some(stored) = tables::seal(&ctx.db, index) {
            let seal = stored.checkpoint().seal();
            ctx.out.note(Note::SealDiscarded { seal });
        }
        self.certificates.discard(ctx, &mut self.peers, index);
    }

    /// Tells the chain of new certified seals, one after another.
    pub(super) fn certify(&mut self, ctx: &mut EventContext) {
        for index in self.chain.certified_index() + 1..=self.certificates.last().index {
            let Some(seal) = tables::seal(&ctx.db, index) else { break };
            self.chain.certified(seal.checkpoint(), &ctx.db);
            self.scan_certificate(ctx, &seal.seal.certificate);
            self.sync.wake();
            if seal.checkpoint().is_quick() {
                self.peers.earn_seal();
                continue;
            }
            let (seal, point, round) =
                (seal.checkpoint().seal(), seal.checkpoint().point(), seal.checkpoint().round);
            let delay_ms = self.consensus.delay_of(index);
            ctx.out.note(Note::Sealed { seal, point, round, delay_ms });
        }
    }
}

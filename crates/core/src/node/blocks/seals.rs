//! Keeps the certificates and the chain consistent with each other.
//!
//! `finality/certificates.rs` verifies certificates and knows nothing of blocks. `blocks/chain.rs`
//! holds the blocks and verifies no certificate. Here a new certificate goes to the chain
//! (`certify`). Certificates that lose against a checkpoint in the network file are forgotten and
//! fetched again (`drop_discarded_seals`). If certificates and chain cannot be reconciled, the node
//! halts (`halt_if_inconsistent`).

use std::rc::Rc;

use super::Blocks;
use crate::blocks::chain::{Breach, Discarded};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::note::{Note, Ruling};
use crate::contract::tables::{self, DbView};
use crate::finality::certificates::{AddSealResult, CheckedPage, Conflict};
use crate::finality::conflicting_certificates::ConflictingCertificate;
use crate::finality::halt::HaltReason;
use crate::p2p::peers::Peers;
use crate::rules::refusal::Refusal;
use crate::rules::sealed::SealedState;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::SealIndex;
use crate::types::evidence::Evidence;
use crate::types::message::ByeReason;
use crate::types::seal::{Quorum, Seal, Step, Vote};

impl Blocks {
    /// Queues the seals that a peer has sent for checking. Returns whether we have asked for them.
    /// An error is the peer's fault.
    pub(in crate::node) fn on_seals(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        from: PeerId,
        request: u32,
        seals: &[Seal],
    ) -> Result<bool, ByeReason> {
        self.certificates.receive(ctx, peers, from, request, seals)
    }

    /// Verifies the seals that peers have sent.
    pub(in crate::node) fn check_seals(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        let CheckedPage { blamed, conflict } = self.certificates.verify_page(ctx, peers);
        if let Some(conflict) = conflict {
            self.on_conflict(ctx, &conflict);
            self.chain.distrust_certificates();
            self.drop_discarded_seals(ctx, peers);
        }
        if let Some((peer, reason)) = blamed {
            peers.ban(ctx, peer, reason);
        }
    }

    /// Asks peers for the seals that we lack.
    pub(in crate::node) fn fetch_seals(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        self.certificates.tick(ctx, peers);
    }

    /// Makes a seal from the commits of more than two thirds of the voters. Returns whether a new
    /// seal was stored.
    pub(in crate::node) fn add_decision(
        &mut self,
        ctx: &mut EventContext,
        certificate: Quorum,
        state: Option<Rc<SealedState>>,
    ) -> bool {
        let checkpoint = certificate.checkpoint;
        let before = *self.chain.seals().certified();
        if before == checkpoint || self.halt.is_halted() {
            return false;
        }

        if let Some(state) = &state {
            self.chain.keep_decided_state(checkpoint, state.clone());
        }

        // The seal must contain the registry and the next voters if they have changed. They are in
        // the state after the block. If we lack the block, we get the whole seal from peers that
        // have it.
        let mut seal = Seal { certificate, registry: None, voters: None };
        let has_new_registry = checkpoint.registry != before.registry;
        let has_new_voters = checkpoint.voters != before.voters;
        if has_new_registry || has_new_voters {
            let Some(state) = state.or_else(|| self.compute_state_of(&checkpoint, &ctx.db)) else {
                return false;
            };
            if has_new_registry {
                seal.registry = Some(state.registry.to_vec());
            }
            if has_new_voters {
                seal.voters = Some(state.voters.to_vec());
            }
        }

        match self.certificates.add(ctx, seal) {
            AddSealResult::Added => return true,
            AddSealResult::Conflict(conflict) => self.on_conflict(ctx, &conflict),
            AddSealResult::Known | AddSealResult::Gap | AddSealResult::Refused(_) => {}
        }
        false
    }

    /// The state after the block of a checkpoint. `None` if we lack the block, or if the result is
    /// not the state that the checkpoint names.
    fn compute_state_of(
        &self,
        checkpoint: &Checkpoint,
        db: &dyn DbView,
    ) -> Option<Rc<SealedState>> {
        let state = self.chain.state_at(&checkpoint.point(), db)?;
        (state.digest() == checkpoint.state).then(|| Rc::new(state))
    }

    /// Tells the chain about the stored certificate with this index, and returns that certificate.
    pub(in crate::node) fn certify(&mut self, index: SealIndex, db: &dyn DbView) -> Option<Quorum> {
        let stored = tables::seal(db, index)?;
        self.chain.certified(stored.checkpoint(), db);
        self.sync.wake();
        Some(stored.seal.certificate)
    }

    /// Looks for our key in the registry of the newest certificate, if that registry has changed.
    pub(in crate::node) fn read_certified_registry(&mut self, db: &dyn DbView) {
        self.membership.read_registry(&self.network, self.certificates.last(), db);
    }

    /// Handles a certificate that contradicts another one of the same index, or the network file.
    /// Stores it with the evidence against voters who signed both, and halts the node if it
    /// contradicts our newest seal. Each conflict is reported once, however often peers show it.
    pub(in crate::node) fn on_conflict(&mut self, ctx: &mut EventContext, conflict: &Conflict) {
        let Conflict { held, ref other, mut ruling } = *conflict;
        let other = &other.certificate;
        let index = other.checkpoint.index;
        if ruling == Ruling::Halts && self.chain.is_unconfirmed(index) {
            // Only one of the two seals can lead to the checkpoint in the network file, so there is
            // no need to halt.
            ruling = Ruling::Older;
        }

        let record =
            ConflictingCertificate { at: ctx.now.wall, held, ruling, certificate: other.clone() };
        if self.conflicts.keep(ctx, &record) {
            ctx.out.note(Note::SealConflict { index, ruling });
        }

        // If the network file decides by a checkpoint of a later index, we may hold no seal of this
        // one to compare with.
        let Some(stored) = tables::seal(&ctx.db, index) else { return };
        let ours = &stored.seal.certificate;
        let voters = self.certificates.voters(index, &ctx.db);
        if ours.view == other.view {
            // A voter may commit to different blocks in different views, if a prepare quorum in
            // between allowed it. So only two commits of the same view are evidence.
            let key_at = |at: u16| voters.get(usize::from(at)).map(|voter| voter.public_key);
            let theirs: Vec<Vote> = other.votes(Step::Commit, key_at).collect();
            for vote in ours.votes(Step::Commit, key_at) {
                if let Some(other_vote) = theirs.iter().find(|other| other.voter == vote.voter)
                    && let Some(evidence) = Evidence::of_votes(&vote, other_vote)
                {
                    self.keep_evidence(ctx, evidence);
                }
            }
        }

        if ruling == Ruling::Halts {
            let held = Box::new(ours.clone());
            let other = Box::new(other.clone());
            self.halt.halt(ctx, HaltReason::Certificates { held, other }, &voters);
        }
    }

    /// Halts the node if the chain cannot go on (`Breach`), or if a seal that we have adopted
    /// contradicts the network file.
    pub(in crate::node) fn halt_if_inconsistent(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
    ) {
        if self.halt.is_halted() {
            return;
        }

        let contradiction = self.certificates.find_contradiction(&ctx.db);
        if contradiction.is_some_and(|(_, held)| held.index > self.chain.seals().adopted().index) {
            // We have not adopted the contradicted seal, and its block may even be lost for good.
            // So we follow the network file instead of halting.
            let is_proven_false = false;
            self.chain.discard(is_proven_false);
            self.drop_discarded_seals(ctx, peers);
            return;
        }

        let breach = self.chain.breach().copied();
        let contradiction = contradiction.or_else(|| self.find_restart_of_other_chain(breach?));
        let index = match (contradiction, breach) {
            (Some((_, held)), _) => held.index,
            (None, Some(Breach::Refused { index, .. } | Breach::State { index, .. })) => index,
            (None, None) => return,
        };

        let certificate = if let Some(stored) = tables::seal(&ctx.db, index) {
            Box::new(stored.seal.certificate)
        } else if let Some(listed) = self.network.listed(index) {
            // The checkpoint in the network file stands in for the seal, without votes.
            Box::new(Quorum::new(listed.checkpoint, 0, &[]))
        } else {
            return;
        };
        let voters = self.certificates.voters(index, &ctx.db);

        let listed = match contradiction {
            Some((listed, _)) => Some(listed),
            None => breach.and_then(|breach| self.find_ignored_restart(breach)),
        };
        let reason = match (listed, breach) {
            (Some(listed), _) => HaltReason::Listed { held: certificate, listed },
            (None, Some(Breach::State { ours, .. })) => HaltReason::State { certificate, ours },
            (None, Some(Breach::Refused { why, .. })) => HaltReason::Refused { certificate, why },
            (None, None) => return,
        };
        self.halt.halt(ctx, reason, &voters);
    }

    /// The restart at which the chain cannot go on, and our seal before it. Such a restart was made
    /// on another chain, whose index and round only happen to follow ours.
    fn find_restart_of_other_chain(&self, breach: Breach) -> Option<(Checkpoint, Checkpoint)> {
        let (Breach::Refused { index, .. } | Breach::State { index, .. }) = breach;
        let adopted = *self.chain.seals().adopted();
        let next = self.network.listed(adopted.index + 1)?;

        let is_restart = next.voters.is_some() && !self.network.restart_keys().is_empty();
        let is_the_cause = index >= next.checkpoint.index && adopted.index > SealIndex::GENESIS;
        (is_restart && is_the_cause).then_some((next.checkpoint, adopted))
    }

    /// Our newest seal, if it is a restart that the sealed blocks do not rest on. Its voters have
    /// sealed on without it.
    fn find_ignored_restart(&self, breach: Breach) -> Option<Checkpoint> {
        let adopted = self.network.listed(self.chain.seals().adopted().index)?;
        let is_restart = adopted.voters.is_some() && !self.network.restart_keys().is_empty();
        let names_other_seal = matches!(
            breach,
            Breach::Refused { why: Refusal::Seal | Refusal::ConflictsWithSeal, .. }
        );
        (is_restart && names_other_seal).then_some(adopted.checkpoint)
    }

    /// Halts the node, because the voters have sealed a history without a block that we hold as
    /// sealed.
    pub(in crate::node) fn halt_on_other_history(
        &mut self,
        ctx: &mut EventContext,
        certificate: Quorum,
    ) {
        let voters = self.certificates.voters(certificate.checkpoint.index, &ctx.db);
        let reason = HaltReason::Refused {
            certificate: Box::new(certificate),
            why: Refusal::ConflictsWithSeal,
        };
        self.halt.halt(ctx, reason, &voters);
    }

    /// Halts the node, because the restart keys have signed two checkpoints that exclude each other.
    pub(in crate::node) fn halt_on_two_restarts(
        &mut self,
        ctx: &mut EventContext,
        [held, listed]: [Checkpoint; 2],
    ) {
        let held = Box::new(Quorum::new(held, 0, &[]));
        self.halt.halt(ctx, HaltReason::Listed { held, listed }, &[]);
    }

    /// Undoes what a restart has done before we could adopt it: forgets its seal with all later ones,
    /// and ends a halt over it. Returns whether there was anything to undo.
    pub(in crate::node) fn drop_restart(
        &mut self,
        ctx: &mut EventContext,
        peers: &mut Peers,
        restart: &Checkpoint,
    ) -> bool {
        let is_stored = tables::seal(&ctx.db, restart.index)
            .is_some_and(|stored| stored.checkpoint() == restart);
        // Certificates of its chain also hold after another seal that has the same voters.
        let adopted_index = self.chain.seals().adopted().index;
        let has_its_seals = is_stored
            || (restart.index == adopted_index && self.chain.certified_index() > adopted_index);
        if has_its_seals {
            let is_proven_false = false;
            self.chain.discard(is_proven_false);
            self.drop_discarded_seals(ctx, peers);
        }
        if restart.index > adopted_index {
            self.chain.delete_leftover_blocks(&mut ctx.db);
        }

        let ends_halt = self.is_halted_only_over(restart);
        if ends_halt {
            self.halt.end(ctx);
        }
        has_its_seals || ends_halt
    }

    /// Whether the node has halted because of this restart, and for no other reason. A halt records
    /// only its first reason, so this also looks for conflicting certificates that came later.
    fn is_halted_only_over(&self, restart: &Checkpoint) -> bool {
        let Some(halt) = self.halt.record() else { return false };
        let mut held =
            halt.reason.certificates().into_iter().map(|certificate| &certificate.checkpoint);
        let is_named = halt.reason.disputed_checkpoint() == restart
            || held.any(|checkpoint| checkpoint == restart);
        // A breach names any seal of the chain that the restart has led us to. If the restart was
        // not its cause, the chain meets it again before we sign anything.
        let adopted = self.chain.seals().adopted();
        let is_breach = match &halt.reason {
            HaltReason::Refused { .. } | HaltReason::State { .. } => true,
            HaltReason::Listed { listed, .. } => listed == adopted,
            HaltReason::Certificates { .. } => false,
        };
        let is_caused_by_restart = is_named || (is_breach && restart.index >= adopted.index);

        let conflicts = self.conflicts.list();
        let has_later_conflict = conflicts
            .iter()
            .any(|conflict| conflict.ruling == Ruling::Halts && conflict.at >= halt.at);
        is_caused_by_restart && !has_later_conflict
    }

    /// Forgets the seals that the chain has discarded (`chain/finality.rs`).
    fn drop_discarded_seals(&mut self, ctx: &mut EventContext, peers: &mut Peers) {
        let Some(Discarded { index, .. }) = self.chain.take_discarded() else { return };
        if let Some(stored) = tables::seal(&ctx.db, index) {
            let seal = stored.checkpoint().seal();
            ctx.out.note(Note::SealDiscarded { seal });
        }
        self.certificates.discard_seals_from(ctx, peers, index);
    }
}

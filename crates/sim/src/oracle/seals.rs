//! The oracle's rules for valid certificates, and the chain of seals with their states
//! (`docs/protocol.md` §10).

use std::rc::Rc;

use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::block::genesis;
use hypernode_core::types::checkpoint::{Checkpoint, Registered, Voter};
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::network::Network;
use hypernode_core::types::seal::{Quorum, Step};

use super::Oracle;
use super::listed::ListedCheckpoint;
use super::state::{checkpoint_of, genesis_state, state_after};

/// A valid seal, with the state that it seals.
#[derive(Debug, Clone)]
pub(crate) struct ValidSeal {
    pub checkpoint: Checkpoint,
    /// The checkpoint id of the previous seal. Genesis has its own id here.
    pub before: Hash,
    /// The sealed state. A quick seal keeps the state of the last round seal.
    pub state: Rc<SealedState>,
}

impl ValidSeal {
    /// Whether a seal of `round` may follow this one. Any round may follow genesis.
    pub(crate) fn may_precede(&self, round: Round) -> bool {
        let is_open = self.checkpoint.is_quick() && self.checkpoint.round == round;
        self.checkpoint.index == SealIndex::GENESIS || self.checkpoint.round < round || is_open
    }
}

/// The result of validating a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CertificateVerdict {
    Yes,
    /// The certificate's block or the previous seal is not known yet.
    Unknown,
    No(&'static str),
}

pub(super) fn genesis_seal(network: &Network) -> ValidSeal {
    let state = Rc::new(genesis_state(network));
    let point = genesis(network);
    let checkpoint = checkpoint_of(&state, SealIndex(0), point);
    ValidSeal { before: checkpoint.id(), checkpoint, state }
}

impl Oracle {
    /// The valid seal with this checkpoint id.
    pub(crate) fn seal_by_id(&self, id: &Hash) -> Option<&ValidSeal> {
        self.seals.get(id)
    }

    /// The valid seals with this index. There is more than one only if agreement is broken.
    pub(crate) fn seals_at(&self, index: SealIndex) -> impl Iterator<Item = &ValidSeal> {
        self.seals.values().filter(move |seal| seal.checkpoint.index == index)
    }

    /// Validates a certificate. If that is not possible yet, keeps it to try again later.
    pub(crate) fn add_certificate(&mut self, certificate: &Quorum) -> CertificateVerdict {
        let id = certificate.checkpoint.id();
        if self.seals.contains_key(&id) {
            return CertificateVerdict::Yes;
        }
        let result = self.check_certificate(certificate);
        match result {
            CertificateVerdict::Unknown => {
                self.pending_certificates.insert(id, certificate.clone());
            }
            CertificateVerdict::Yes => self.retry_pending_certificates(),
            CertificateVerdict::No(_) => {}
        }
        result
    }

    /// Validates the waiting certificates again, after a new block or seal has become known.
    pub(super) fn retry_pending_certificates(&mut self) {
        let mut again = !self.pending_certificates.is_empty();
        while again {
            again = false;
            for (id, certificate) in self.pending_certificates.clone() {
                let result = self.check_certificate(&certificate);
                if result == CertificateVerdict::Unknown {
                    continue;
                }
                self.pending_certificates.remove(&id);
                again = true;
                if let CertificateVerdict::No(why) = result {
                    self.invalid_certificates.push((id, why));
                }
            }
        }
    }

    /// Returns the waiting certificates that turned out invalid since the last call, with the
    /// reasons.
    pub(crate) fn take_invalid_certificates(&mut self) -> Vec<(Hash, &'static str)> {
        std::mem::take(&mut self.invalid_certificates)
    }

    fn check_certificate(&mut self, certificate: &Quorum) -> CertificateVerdict {
        let checkpoint = &certificate.checkpoint;
        let Some(block) = self.blocks.get(&checkpoint.block) else {
            return CertificateVerdict::Unknown;
        };
        if block.fault.is_some() {
            return CertificateVerdict::No("of a block that is not valid");
        }
        let Some(before) = self.previous_seal(checkpoint) else {
            return CertificateVerdict::Unknown;
        };
        let before_id = before.checkpoint.id();
        let voters = before.state.voters.to_vec();
        if !before.may_precede(checkpoint.round) {
            return CertificateVerdict::No("of a round that is sealed already");
        }
        if !self.has_two_thirds(certificate, &voters) {
            return CertificateVerdict::No("without two thirds of its voters");
        }
        if self.skips_proposers_block(checkpoint, before) {
            return CertificateVerdict::No("above a proposer's block that has no seal of its own");
        }
        if checkpoint.is_quick() {
            let valid = self.quick_seals(&checkpoint.block, before);
            if !valid.is_some_and(|seals| seals.contains(checkpoint)) {
                return CertificateVerdict::No("as a quick seal that its block cannot have");
            }
            let sealed = ValidSeal {
                checkpoint: *checkpoint,
                before: before_id,
                state: before.state.clone(),
            };
            self.seals.insert(checkpoint.id(), sealed);
            return CertificateVerdict::Yes;
        }
        let states = self.possible_states_at(&checkpoint.block, &before_id);
        if states.is_empty() {
            return CertificateVerdict::Unknown;
        }
        let point = checkpoint.point();
        let sealed = states
            .into_iter()
            .find(|state| checkpoint_of(state, checkpoint.index, point) == *checkpoint);
        let Some(state) = sealed else {
            return CertificateVerdict::No("of another state than its block's");
        };
        let checkpoint = *checkpoint;
        self.seals.insert(checkpoint.id(), ValidSeal { checkpoint, before: before_id, state });
        CertificateVerdict::Yes
    }

    /// The seal that precedes `checkpoint` on the chain of its block.
    pub(super) fn previous_seal(&self, checkpoint: &Checkpoint) -> Option<&ValidSeal> {
        let index = checkpoint.index.checked_sub(1)?;
        // The block of a listed checkpoint can lie on two lines of seals, with different voters.
        self.seals_at(index)
            .filter(|seal| self.descends_from(&checkpoint.block, &seal.checkpoint))
            .min_by_key(|seal| seal.checkpoint.voters != checkpoint.signers)
    }

    fn has_two_thirds(&self, certificate: &Quorum, voters: &[Voter]) -> bool {
        let total: u64 = voters.iter().map(|voter| u64::from(voter.weight)).sum();
        let signers = certificate.positions().filter_map(|at| voters.get(usize::from(at)));
        let weight: u64 = signers.map(|voter| u64::from(voter.weight)).sum();
        let votes: Vec<_> = certificate
            .votes(Step::Commit, |at: u16| {
                voters.get(usize::from(at)).map(|voter| voter.public_key)
            })
            .collect();
        let are_all_signed = votes.len() == certificate.signatures.len()
            && votes.iter().all(|vote| vote.is_signed(&self.network, &self.verifier));
        are_all_signed && 3 * weight > 2 * total
    }

    /// Lets the seal of a round bring a registry.
    pub(crate) fn allow_registry(&mut self, round: Round, registry: Vec<Registered>) {
        let allowed = self.ledger_registries.entry(round).or_default();
        if !allowed.contains(&registry) {
            allowed.push(registry);
        }
    }

    /// The state that a seal of `block` after the seal `before` would have, with the registry at this
    /// position among those of the block's round. `None` while `before` is unknown.
    fn state_with(
        &mut self,
        block: &BlockHash,
        before: &Hash,
        position: Option<usize>,
    ) -> Option<Rc<SealedState>> {
        let key = (*block, *before, position);
        if let Some(state) = self.states.get(&key) {
            return Some(state.clone());
        }
        let registry = position.map(|at| &self.registries_for(block)[at]);
        let state = Rc::new(self.compute_state(block, before, registry)?);
        self.states.insert(key, state.clone());
        Some(state)
    }

    fn registries_for(&self, block: &BlockHash) -> &[Vec<Registered>] {
        let allowed =
            self.blocks.get(block).and_then(|block| self.ledger_registries.get(&block.round));
        allowed.map_or(&[], Vec::as_slice)
    }

    /// All states that a seal of `block` after the seal `before` may have: one with the current
    /// registry, and one for each registry that the PoW ledger has had for its round.
    fn possible_states_at(&mut self, block: &BlockHash, before: &Hash) -> Vec<Rc<SealedState>> {
        let positions = [None].into_iter().chain((0..self.registries_for(block).len()).map(Some));
        positions.filter_map(|position| self.state_with(block, before, position)).collect()
    }

    pub(super) fn compute_state(
        &self,
        block: &BlockHash,
        before: &Hash,
        registry: Option<&Vec<Registered>>,
    ) -> Option<SealedState> {
        let seals = self.round_seals_up_to(before)?;
        let listed = self
            .listed_checkpoints
            .iter()
            .rfind(|listed| seals.iter().any(|seal| seal.checkpoint.seal() == listed.seal));
        let listed_start = listed.map(ListedCheckpoint::round_and_voters);
        let present = &seals.last()?.state.registry;
        let registry = registry.unwrap_or(present);
        Some(state_after(&self.network, registry, &self.chain(block), &seals, listed_start))
    }

    /// The round seals up to this seal, from genesis on.
    pub(super) fn round_seals_up_to(&self, newest: &Hash) -> Option<Vec<&ValidSeal>> {
        let mut seals = Vec::new();
        let mut at = self.seals.get(newest)?;
        while at.checkpoint.index > SealIndex::GENESIS {
            if !at.checkpoint.is_quick() {
                seals.push(at);
            }
            at = self.seals.get(&at.before)?;
        }
        seals.push(at);
        seals.reverse();
        Some(seals)
    }

    /// Computes, without the cache, the checkpoint of `block` after the seal `before`.
    pub(crate) fn compute_checkpoint(
        &self,
        block: &BlockHash,
        before: &Hash,
    ) -> Option<Checkpoint> {
        let index = self.seals.get(before)?.checkpoint.index + 1;
        let point = self.blocks.get(block)?.point;
        Some(checkpoint_of(&self.compute_state(block, before, None)?, index, point))
    }

    /// All valid round checkpoints of `block` after the seal `before`.
    pub(crate) fn checkpoints_at(&mut self, block: &BlockHash, before: &Hash) -> Vec<Checkpoint> {
        let Some(seal) = self.seals.get(before) else { return Vec::new() };
        let Some(checked) = self.blocks.get(block) else { return Vec::new() };
        let index = seal.checkpoint.index + 1;
        let point = checked.point;
        let states = self.possible_states_at(block, before);
        states.iter().map(|state| checkpoint_of(state, index, point)).collect()
    }

    /// The voters on seal `index`: one list for each valid seal that may precede it.
    pub(crate) fn voters_of(&self, index: SealIndex) -> Vec<&[Voter]> {
        let before = index.checked_sub(1).map(|before| self.seals_at(before));
        before.into_iter().flatten().map(|seal| seal.state.voters.as_slice()).collect()
    }
}

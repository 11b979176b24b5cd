//! Verifies and stores a *base*: what a node needs to start at a seal without the earlier blocks.
//!
//! One checkpoint in a base is trusted. Its digest proves a state, whose voters prove the next
//! certificate, and so on up to the newest seal. The newest seal proves its block. That block's
//! hash proves the headers below it, and the lowest of these headers names the anchor.

use std::collections::BTreeSet;
use std::iter::once;

use super::old_blocks;
use crate::blocks::history;
use crate::contract::pruned;
use crate::contract::tables::{self, DbView, Overlay, StoredSeal, Table};
use crate::rules::quorum::Electorate;
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::block::genesis;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, SealIndex};
use crate::types::header::SignedHeader;
use crate::types::key::Verifier;
use crate::types::message::past::{Base, OldBlock, SEALS_PER_BASE_MAX};
use crate::types::network::Network;
use crate::types::point::SealRef;
use crate::types::seal::{Quorum, Seal, Step};

/// A base from which a node can start without earlier blocks, while it is received and verified.
pub(crate) struct PendingSyncBase {
    base: Base,
    /// The states received so far, one for each round seal of the base, in the same order.
    states: Vec<SealedState>,
    verified_certificates: usize,
    /// How many signatures of the first unverified certificate are verified.
    verified_signatures: usize,
}

/// Reads the base of an adopted seal. `None` if it needs too many seals, or right after a jump.
pub(crate) fn read_base(db: &dyn DbView, network: &Network, seal: &Checkpoint) -> Option<Base> {
    let sealed = tables::header(db, &seal.point())?;
    let anchor_index = sealed.anchor.index;

    let mut headers = vec![sealed.header];
    // We go down to the last header of an earlier round, since that one names the anchor.
    for height in (1..seal.height.0).rev() {
        let below = pruned::header_at(db, Height(height))?.header;
        let is_earlier = below.header.round < seal.round;
        headers.push(below);
        if is_earlier {
            break;
        }
    }
    headers.reverse();

    let anchor = match anchor_index {
        SealIndex::GENESIS => Anchor::genesis(network).checkpoint,
        index => *tables::seal(db, index)?.checkpoint(),
    };

    // We go back from one round seal to the next, down to the anchor. Of the quick seals between
    // two of them, the first and the last suffice to show that they hide no round seal.
    let mut later = BTreeSet::new();
    let mut index = seal.index;
    while index > anchor_index && later.len() <= SEALS_PER_BASE_MAX {
        let round_seal_before = tables::round_seal_up_to(db, index - 1);
        // Without quick seals, both of these are `index` itself.
        let first_quick = round_seal_before + 1;
        let last_quick = (index - 1).max(first_quick);
        later.extend([first_quick, last_quick, index]);
        index = round_seal_before;
    }
    let certificates: Vec<Quorum> = later
        .into_iter()
        .map(|index| Some(tables::seal(db, index)?.seal.certificate))
        .collect::<Option<_>>()?;

    let messages = tables::body(db, &seal.point())?;
    (certificates.len() <= SEALS_PER_BASE_MAX).then_some(Base {
        anchor,
        certificates,
        headers,
        messages,
        weight: sealed.weight,
    })
}

impl Base {
    /// The anchor and all later seals.
    pub(super) fn checkpoints(&self) -> impl Iterator<Item = &Checkpoint> {
        once(&self.anchor)
            .chain(self.certificates.iter().map(|certificate| &certificate.checkpoint))
    }

    /// The base's round seals. Only they have a state.
    pub(super) fn round_seals(&self) -> impl Iterator<Item = &Checkpoint> {
        self.checkpoints().filter(|checkpoint| !checkpoint.is_quick())
    }

    /// The position in `round_seals` of the last round seal up to a position in `checkpoints`.
    fn state_index_for_checkpoint(&self, position: usize) -> usize {
        self.checkpoints()
            .skip(1)
            .take(position)
            .filter(|checkpoint| !checkpoint.is_quick())
            .count()
    }

    fn seal(&self) -> &Checkpoint {
        self.certificates.last().map_or(&self.anchor, |certificate| &certificate.checkpoint)
    }

    fn are_seals_in_order(&self) -> bool {
        let mut pairs = self.checkpoints().zip(self.checkpoints().skip(1));
        pairs.all(|(before, next)| may_follow(before, next))
    }

    /// Whether headers, messages and checkpoints belong together.
    fn is_consistent(&self, network: &Network) -> bool {
        let (Some(first), Some(last)) = (self.headers.first(), self.headers.last()) else {
            return false;
        };
        let seal = self.seal();
        let anchor = if first.header.round < seal.round {
            Some(seal_referenced_by(first, network))
        } else if first.header.previous == genesis(network).hash {
            Some(Anchor::genesis(network).seal)
        } else {
            None
        };

        (1..=SEALS_PER_BASE_MAX).contains(&self.certificates.len())
            && self.are_seals_in_order()
            && !self.anchor.is_quick()
            && !seal.is_quick()
            && !self.checkpoints().any(|checkpoint| contradicts_listed(checkpoint, network))
            && last.point() == seal.point()
            && self.headers.array_windows().all(|[parent, child]| {
                child.header.previous == parent.hash() && child.header.round == seal.round
            })
            && anchor == Some(self.anchor.seal())
            && old_blocks::body_matches(last, &self.messages)
    }
}

/// Whether `next` may come after `before` in a base. Only between two quick seals may others be
/// left out.
fn may_follow(before: &Checkpoint, next: &Checkpoint) -> bool {
    let is_run = before.is_quick() && next.is_quick() && before.index < next.index;
    (is_run || before.index.checked_add(1) == Some(next.index)) && before.may_precede(next)
}

/// Whether the network lists another checkpoint with the same index.
fn contradicts_listed(checkpoint: &Checkpoint, network: &Network) -> bool {
    network.listed(checkpoint.index).is_some_and(|listed| listed.checkpoint != *checkpoint)
}

/// The seal that a block counts as naming (§2).
fn seal_referenced_by(header: &SignedHeader, network: &Network) -> SealRef {
    let mut restarts = network.checkpoints.iter().filter(|listed| listed.voters.is_some());
    match restarts.find(|restart| restart.checkpoint.point() == header.point()) {
        Some(restart) => restart.checkpoint.seal(),
        None => header.header.seal,
    }
}

impl PendingSyncBase {
    /// Returns `None` unless the base is consistent and contains the trusted checkpoint.
    pub(crate) fn new(
        base: Base,
        trusted: &Checkpoint,
        network: &Network,
    ) -> Option<PendingSyncBase> {
        let is_trusted = base.checkpoints().any(|checkpoint| checkpoint == trusted);
        if !is_trusted || !base.is_consistent(network) {
            return None;
        }

        let mut states = Vec::new();
        if base.anchor.index == SealIndex::GENESIS {
            states.push(Anchor::genesis(network).state);
        }
        Some(PendingSyncBase { base, states, verified_certificates: 0, verified_signatures: 0 })
    }

    /// The seal to start at.
    pub(crate) fn seal(&self) -> &Checkpoint {
        self.base.seal()
    }

    /// The state at the newest seal, once all states have arrived.
    pub(crate) fn state(&self) -> Option<&SealedState> {
        if self.next_seal_lacking_state().is_some() {
            return None;
        }
        self.states.last()
    }

    /// Clamps the weight that the base claims to what is possible, given `weight` at `height`.
    pub(crate) fn clamp_chain_weight(&mut self, height: Height, weight: u64) {
        let blocks = self.seal().height.0.saturating_sub(height.0);
        self.base.weight = self.base.weight.clamp(weight, weight.saturating_add(blocks));
    }

    /// The seal whose state has to come next.
    pub(crate) fn next_seal_lacking_state(&self) -> Option<&Checkpoint> {
        self.base.round_seals().nth(self.states.len())
    }

    /// Adds the next encoded state. False if it does not match its seal.
    pub(crate) fn add_state(&mut self, bytes: &[u8]) -> bool {
        let Some(seal) = self.next_seal_lacking_state() else { return false };
        let Ok(state) = SealedState::from_bytes(bytes) else { return false };
        let fits = state.checkpoint(seal.index, seal.height, seal.block) == *seal;
        if fits {
            self.states.push(state);
        }
        fits
    }

    /// Verifies up to `left` signatures. Returns whether all are done, or `None` if one is invalid.
    pub(crate) fn verify(
        &mut self,
        left: &mut usize,
        network: &Network,
        verifier: &Verifier,
    ) -> Option<bool> {
        while let Some(certificate) = self.base.certificates.get(self.verified_certificates) {
            let is_listed = network.listed(certificate.checkpoint.index).is_some();
            let needs_signatures = !is_listed || !certificate.signatures.is_empty();
            if needs_signatures {
                let before = self
                    .states
                    .get(self.base.state_index_for_checkpoint(self.verified_certificates))?;
                let electorate = Electorate::new(&before.voters);
                electorate.check_weight(certificate).ok()?;
                let done = &mut self.verified_signatures;
                let is_verified = electorate
                    .verify_within_budget(certificate, Step::Commit, done, left, network, verifier)
                    .ok()?;
                if !is_verified {
                    return Some(false);
                }
            }
            self.verified_certificates += 1;
            self.verified_signatures = 0;
        }
        Some(true)
    }

    /// Whether the base's checkpoints equal our stored seals, up to the index `up_to`.
    pub(crate) fn matches_stored_seals(&self, db: &dyn DbView, up_to: SealIndex) -> bool {
        let mut shared = self.base.checkpoints().filter(|checkpoint| checkpoint.index <= up_to);
        shared.all(|checkpoint| {
            tables::seal(db, checkpoint.index).is_none_or(|held| held.checkpoint() == checkpoint)
        })
    }

    /// Makes the verified seal the newest adopted one. The database holds no later seal or block.
    pub(crate) fn store(&self, db: &mut Overlay) {
        let Base { anchor, certificates, headers, messages, weight } = &self.base;
        let old: Vec<_> =
            tables::entries(db, Table::States, Vec::new()).map(|(key, _)| key).collect();
        for key in old {
            db.delete(Table::States, key);
        }

        // The base has no certificate for its anchor, so that is stored without signatures. A quick
        // seal has no state of its own, and takes the lists of the round seal before it.
        let certificates = once(Quorum::new(*anchor, 0, &[])).chain(certificates.iter().cloned());
        let states = (0..)
            .map_while(|position| self.states.get(self.base.state_index_for_checkpoint(position)));
        for (certificate, state) in certificates.zip(states) {
            let Checkpoint { index, round, .. } = certificate.checkpoint;
            // Genesis follows from the network file, and is not stored.
            if index == SealIndex::GENESIS {
                continue;
            }

            if !certificate.checkpoint.is_quick() {
                db.put(Table::States, tables::index_key(index), state);
                db.put(Table::Figures, round.0.to_be_bytes().to_vec(), &state.figures);
            }
            let registry = Some(state.registry.to_vec());
            let voters = Some(state.voters.to_vec());
            let genesis = (index == SealIndex(1)).then_some(anchor);
            store_seal(db, Seal { certificate, registry, voters }, genesis);
        }

        let (Some(header), Some(state)) = (headers.last(), self.states.last()) else { return };
        let block = OldBlock {
            header: header.clone(),
            messages: messages.clone(),
            weight: *weight,
            anchor: anchor.seal(),
            path: None,
            named: None,
            registry: None,
        };

        // An import has brought the block already, with an anchor that nothing proves.
        db.delete(Table::Main, tables::height_key(self.seal().height));
        old_blocks::store(db, &self.seal().point(), &block);
        history::store_peaks(db, &state.history);
    }
}

/// Stores a verified seal, unless it is there. It must bring the lists that differ from those of
/// the seal before, or both if that is missing. `genesis` is needed for seal 1.
pub(crate) fn store_seal(db: &mut Overlay, mut seal: Seal, genesis: Option<&Checkpoint>) {
    let checkpoint = seal.certificate.checkpoint;
    let index = checkpoint.index;
    if tables::seal(db, index).is_some() {
        return;
    }

    // The seal before this one, with the indexes of the seals that hold its registry and voters.
    let before = match (tables::seal(db, index - 1), genesis) {
        (Some(stored), _) => Some((*stored.checkpoint(), stored.registry_at, stored.voters_at)),
        (None, Some(genesis)) if genesis.index + 1 == index => {
            Some((*genesis, SealIndex::GENESIS, SealIndex::GENESIS))
        }
        (None, _) => None,
    };

    let mut registry_at = index;
    let mut voters_at = index;
    if let Some((before, old_registry_at, old_voters_at)) = before {
        if before.registry == checkpoint.registry {
            seal.registry = None;
            registry_at = old_registry_at;
        }
        if before.voters == checkpoint.voters {
            seal.voters = None;
            voters_at = old_voters_at;
        }
    }
    db.put(Table::Seals, tables::index_key(index), &StoredSeal { seal, registry_at, voters_at });
}

//! The oracle's rules for a checkpoint with new voters that operators add to the network file
//! (`docs/protocol.md` §2). Some hosts may still have the old file. A later block is validated by
//! the file that its forger had, which the seals named by its chain reveal.

use hypernode_core::rules::sealed::SeenMember;
use hypernode_core::types::checkpoint::{Checkpoint, Voter};
use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::header::Header;
use hypernode_core::types::network::{Listed, Setting};
use hypernode_core::types::point::SealRef;

use super::state::checkpoint_of;
use super::{CheckedBlock, Listing, Oracle, ValidSeal};

/// A checkpoint with new voters that is listed in network files.
#[derive(Debug, Clone)]
pub(crate) struct ListedCheckpoint {
    pub seal: SealRef,
    block: BlockHash,
    round: Round,
    voters: Vec<Voter>,
    /// What the chain of `block` has followed up to there.
    before: Listing,
}

impl ListedCheckpoint {
    /// The round and the voters from which later states count activity, in place of genesis.
    pub(crate) fn round_and_voters(&self) -> (Round, &[Voter]) {
        (self.round, &self.voters)
    }
}

impl Oracle {
    /// Registers a checkpoint that operators will list. Returns the checkpoint as the oracle
    /// computes it from the block and the voters, or `None` if the previous seal is unknown.
    pub(crate) fn add_listed_checkpoint(&mut self, listed: &Listed) -> Option<Checkpoint> {
        let Checkpoint { index, round, block, .. } = listed.checkpoint;
        let voters = listed.voters.clone()?;
        let before = self.previous_seal(&listed.checkpoint)?.checkpoint.id();
        let chain = self.chain(&block);
        let seals = self.round_seals_up_to(&before)?;
        let point = chain.last()?.point;
        let last = seals.last()?.state.clone();
        let mut state = self.compute_state(&block, &before, None)?;
        let heard = voters.iter().map(|&Voter { public_key, .. }| SeenMember {
            address: self.network.address_of(&public_key),
            public_key,
            last_round: round,
        });
        state.heard = heard.collect();
        let leaving =
            state.heard.iter().filter(|member| last.registered(&member.address).is_none());
        state.leaving =
            leaving.filter_map(|member| state.member(&member.address).copied()).collect();
        state.voters = voters.clone().into();
        state.full_seals = Vec::new();
        state.active_since = Round(0);
        state.registry = last.registry.clone();
        state.parameters = listed.parameters.unwrap_or(last.parameters);
        state.later_parameters.clone_from(&last.later_parameters);
        for setting in &mut state.later_parameters {
            if listed.parameters.is_some() && setting.parameter < 9 {
                setting.value = u64::from(setting.parameter == 6);
            }
        }
        // The seal after the switch stores the height of the switch.
        if state.later_parameters.last().is_some_and(|setting| setting.parameter == 9) {
            let value = seals.last()?.checkpoint.height.0;
            state.later_parameters.push(Setting { parameter: 10, value });
        }
        state.voids.clone_from(&last.voids);
        let checkpoint = checkpoint_of(&state, index, point);
        self.seals.insert(checkpoint.id(), ValidSeal { checkpoint, before, state: state.into() });
        let seal = checkpoint.seal();
        let before = self.listing_at(&block);
        if self.listed_checkpoints.iter().all(|known| known.seal != seal) {
            self.listed_checkpoints.push(ListedCheckpoint { seal, block, round, voters, before });
        }
        Some(checkpoint)
    }

    /// Whether a checkpoint has been listed. Hosts with and without it then refuse each other's
    /// chains.
    pub(crate) fn has_listed_checkpoint(&self) -> bool {
        !self.listed_checkpoints.is_empty()
    }

    pub(crate) fn is_listed(&self, seal: &SealRef) -> bool {
        self.listed_checkpoints.iter().any(|listed| listed.seal == *seal)
    }

    /// The newest listed checkpoint that the forger of a block, or of one of its ancestors, knew.
    pub(super) fn listing_of(&self, header: &Header) -> Listing {
        let listing = self
            .listed_checkpoints
            .iter()
            .position(|listed| header.previous == listed.block && header.seal == listed.seal);
        listing.or(self.listing_at(&header.previous))
    }

    /// Like `listing_of`, for a block that was added.
    pub(super) fn listing_at(&self, block: &BlockHash) -> Listing {
        self.blocks.get(block)?.listing
    }

    /// The listed checkpoints that a chain follows, newest first.
    fn followed(&self, listing: Listing) -> impl Iterator<Item = &ListedCheckpoint> {
        let newest = listing.and_then(|at| self.listed_checkpoints.get(at));
        std::iter::successors(newest, move |listed| self.listed_checkpoints.get(listed.before?))
    }

    /// Whether the chain of `block` follows this listed checkpoint.
    fn follows(&self, block: &BlockHash, listed: &ListedCheckpoint) -> bool {
        self.followed(self.listing_at(block)).any(|followed| followed.seal == listed.seal)
    }

    /// The seal that `block` counts as naming. On a chain that follows a listed checkpoint, the
    /// listed block counts as naming that checkpoint.
    pub(super) fn effective_seal_ref(&self, block: &CheckedBlock, listing: Listing) -> SealRef {
        let listed = self.followed(listing).find(|listed| listed.block == block.point.hash);
        listed.map_or(block.seal, |listed| listed.seal)
    }

    /// Whether `block` descends from the block of `seal`, and both agree on which listed
    /// checkpoints apply.
    pub(super) fn descends_from(&self, block: &BlockHash, seal: &Checkpoint) -> bool {
        let listings_agree = self.listed_checkpoints.iter().all(|listed| {
            // The old voters may go on to seal the listed block or its ancestors, under the listed
            // index or later ones.
            if seal.seal() == listed.seal || self.follows(&seal.block, listed) {
                *block == listed.block || self.follows(block, listed)
            } else {
                seal.index < listed.seal.index || !self.follows(block, listed)
            }
        });
        listings_agree && self.chain_contains(block, &seal.point())
    }
}

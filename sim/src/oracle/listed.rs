//! A checkpoint that network files list and that brings voters (`docs/protocol.md` §2). Not every host has such a file: a
//! block above it is judged by the one that it was made with, which shows in the seals that its chain names.

use hypernode_core::types::checkpoint::{Checkpoint, Voter};
use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::header::Header;
use hypernode_core::types::network::{Listed, Setting};
use hypernode_core::types::point::SealRef;

use super::state::{checkpoint_of, state_after};
use super::{Judged, Oracle, Sealed};

/// The listed checkpoint that brings voters.
#[derive(Debug, Clone)]
pub struct Listing {
    pub seal: SealRef,
    block: BlockHash,
    round: Round,
    voters: Vec<Voter>,
}

impl Listing {
    /// What the states after it count from.
    pub fn brings(&self) -> (Round, &[Voter]) {
        (self.round, &self.voters)
    }
}

impl Oracle {
    /// A checkpoint will be listed. What it must be, computed anew from its block and its voters; nothing when the seal
    /// before it is not known.
    pub fn list(&mut self, listed: &Listed) -> Option<Checkpoint> {
        let Checkpoint { index, round, block, .. } = listed.checkpoint;
        let voters = listed.voters.clone()?;
        let before = self.seal_below(&listed.checkpoint)?.checkpoint.id();
        let (chain, seals) = (self.chain(&block), self.seals_down(&before)?);
        let point = chain.last()?.point;
        let last = seals.last()?.state.clone();
        let registry = last.registry.clone();
        let mut state =
            state_after(&self.network, &registry, &chain, &seals, Some((round, &voters)));
        state.voters.clone_from(&voters);
        let parameters = listed.parameters.unwrap_or(last.parameters);
        (state.registry, state.parameters) = (registry, parameters);
        state.later_parameters.clone_from(&last.later_parameters);
        for setting in state.later_parameters.iter_mut().filter(|it| it.parameter < 9) {
            if listed.parameters.is_some() {
                setting.value = u64::from(setting.parameter == 6);
            }
        }
        // The seal after the switch stores the height of the switch.
        if state.later_parameters.last().is_some_and(|it| it.parameter == 9) {
            let value = seals.last()?.checkpoint.height.0;
            state.later_parameters.push(Setting { parameter: 10, value });
        }
        state.voids.clone_from(&last.voids);
        let checkpoint = checkpoint_of(&state, index, point);
        self.seals.insert(checkpoint.id(), Sealed { checkpoint, before, state: state.into() });
        self.listed = Some(Listing { seal: checkpoint.seal(), block, round, voters });
        Some(checkpoint)
    }

    /// Whether some hosts follow a listed checkpoint that others do not know of: each of them has a chain that the others
    /// refuse.
    pub fn is_parted(&self) -> bool {
        self.listed.is_some()
    }

    /// Whether a block stands above the listed one as its network file has it.
    pub(super) fn is_renamed(&self, header: &Header) -> bool {
        let Some(listed) = &self.listed else { return false };
        let on_it = header.previous == listed.block && header.seal == listed.seal;
        on_it || self.renamed.contains(&header.previous)
    }

    /// The seal that a block counts as naming, for a chain above it.
    pub(super) fn counts_as_naming(&self, block: &Judged, renamed: bool) -> SealRef {
        let listed = self.listed.as_ref();
        let listed = listed.filter(|listed| renamed && listed.block == block.point.hash);
        listed.map_or(block.seal, |listed| listed.seal)
    }

    /// Whether the chain of a block goes through that of a seal, as whoever holds the seal has it.
    pub(super) fn descends_from(&self, block: &BlockHash, seal: &Checkpoint) -> bool {
        let is_meant = self.listed.as_ref().is_none_or(|listed| {
            let renamed = *block == listed.block || self.renamed.contains(block);
            // Another one for its index may be of the same block.
            seal.index != listed.seal.index || renamed == (seal.seal() == listed.seal)
        });
        is_meant && self.goes_through(block, &seal.point())
    }
}

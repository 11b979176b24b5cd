//! The jurors of the newest sealed rounds.
//!
//! A round's jurors are drawn from a state that is deleted a seal or two later. A node that catches
//! up passes many seals in a moment, and could not tell afterwards which slots were its own. So the
//! jurors are copied while a seal is adopted. They are kept in memory only.

use super::Chain;
use crate::contract::pruned;
use crate::contract::tables::DbView;
use crate::rules::plan::jurors_of;
use crate::types::address::Address;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Round, Slot};

/// The most slots whose jurors are kept. They take about 100 KiB.
const SLOTS_KEPT_MAX: usize = 4_096;
/// The most rounds that are drawn for one seal. After a longer standstill the oldest are left out.
const ROUNDS_PER_SEAL_MAX: usize = 64;

/// The jurors of a sealed round that was a beat, or has blocks.
pub(crate) struct SealedDraw {
    pub round: Round,
    pub is_beat: bool,
    pub jurors: Vec<Address>,
}

impl Chain {
    /// The kept draws from a round on, oldest first.
    pub(crate) fn draws_from(&self, round: Round) -> impl Iterator<Item = &SealedDraw> {
        self.draws.range(self.draws.partition_point(|draw| draw.round < round)..)
    }

    /// The first height from `low` on whose block is of this slot or a later one. It is above the
    /// tip if there is no such block.
    pub(crate) fn first_height_from(
        &self,
        low: Height,
        at: (Round, Slot),
        db: &dyn DbView,
    ) -> Height {
        let mut low = low.0.max(1);
        let mut high = self.tip().point.height.0 + 1;
        while low < high {
            let middle = low.midpoint(high);
            let header = pruned::header_at(db, Height(middle)).map(|stored| stored.header.header);
            if header.is_none_or(|header| (header.round, header.slot) < at) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Height(low)
    }

    /// Copies the jurors of the rounds that a seal closes. Call it before the seal is adopted.
    pub(super) fn keep_draws(&mut self, seal: &Checkpoint, db: &dyn DbView) {
        let before = self.sealed().checkpoint;
        let mut round = seal.round;
        let mut draws = Vec::new();
        while !before.closes(round) && draws.len() < ROUNDS_PER_SEAL_MAX {
            let first = self.first_height_from(before.height.next(), (round, Slot(0)), db);
            let parent =
                pruned::header_at(db, Height(first.0 - 1)).map(|stored| stored.header.header);
            let named = parent.as_ref().map_or(self.sealed().seal, |header| header.seal);
            let Some(anchor) = self.seals.plans().anchor(&named) else { break };

            let beats = self.seals.beats_at(&named);
            let jurors = if round == seal.round {
                self.seals.plans().of(&anchor, round).jurors.clone()
            } else {
                jurors_of(&self.network, &anchor.state, round)
            };
            draws.push(SealedDraw { round, is_beat: beats.has(round), jurors });

            // Nobody has missed the rounds before a network's first block.
            let Some(parent) = parent else { break };
            let previous_beat = Round(round.previous().0 / beats.rounds() * beats.rounds());
            round = parent.round.max(previous_beat);
        }
        self.draws.extend(draws.into_iter().rev());

        let clock = &self.network.clock;
        let rounds_kept = SLOTS_KEPT_MAX / (clock.slots + clock.seal_slots) as usize;
        self.draws.drain(..self.draws.len().saturating_sub(rounds_kept));
    }
}

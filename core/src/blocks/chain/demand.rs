//! Which rounds are beats, and when other rounds need blocks (`docs/protocol/19-rules-2.md`).

use super::Chain;
use crate::contract::tables::Reader;
use crate::rules::beats::{Beats, BlockBeats};
use crate::rules::sealed::SealedState;
use crate::rules::state::ChainState;
use crate::types::block::messages_root;
use crate::types::clock::Round;
use crate::types::network::RuleSet;
use crate::types::point::SealRef;

/// How many rounds of unsealed blocks are searched for messages. Longer chains always need blocks.
const UNSEALED_ROUNDS_SCAN_MAX: usize = 3;

impl Chain {
    /// The schedule of beats that applies to a round on the best chain.
    pub fn beats(&self, round: Round) -> Beats {
        self.beat_schedule_at_seal(&self.state.anchor_of(round))
    }

    /// Whether a round with this anchor is a beat. `None` if the anchor's state is gone, since the
    /// members can change the beats.
    pub(crate) fn is_beat(&self, anchor: &SealRef, round: Round) -> Option<bool> {
        let is_known = !self.rule_set().has_idle_rounds() || self.plans.anchor(anchor).is_some();
        is_known.then(|| self.beat_schedule_at_seal(anchor).has(round))
    }

    /// Whether the newest adopted seal has rules 2.
    pub fn has_rules_2(&self) -> bool {
        self.sealed().state.has_rules_2()
    }

    /// The rules that hold after the newest adopted seal.
    pub(crate) fn rule_set(&self) -> RuleSet {
        self.sealed().state.rule_set()
    }

    /// The schedules of beats for a block of `round` that is our tip or follows it.
    pub(super) fn block_beats(&self, round: Round) -> BlockBeats {
        self.block_beats_on(&self.state, round)
    }

    /// The schedules of beats for `round` and the round before, on the chain that has `state`.
    pub(super) fn block_beats_on(&self, state: &ChainState, round: Round) -> BlockBeats {
        let [present, before] =
            [round, round.previous()].map(|it| self.beat_schedule_at_seal(&state.anchor_of(it)));
        BlockBeats { round, present, before }
    }

    /// The schedule of beats in a seal's state. If the seal is not adopted yet, the newest state is
    /// used. All chains above a header that names it may then have the same error in weight.
    pub(super) fn beat_schedule_at_seal(&self, seal: &SealRef) -> Beats {
        Beats::of(&self.anchor_or_newest(seal).state, &self.network)
    }

    /// Whether an unsealed block has a message. Blocks go on until it is sealed, so that forks end.
    pub fn has_unsealed_message(&self, db: &dyn Reader) -> bool {
        let (sealed, empty) = (self.newest_adopted_seal().height, messages_root(&[]));
        let mut at = self.tip;
        for _ in 0..UNSEALED_ROUNDS_SCAN_MAX * self.network.clock.slots as usize {
            let Some(header) = self.header_at(&at.point, db).filter(|_| at.point.height > sealed)
            else {
                return false;
            };
            match self
                .parent_of(&header.header, db)
                .filter(|_| header.header.messages_root == empty)
            {
                Some(parent) => at = parent,
                None => break,
            }
        }
        true
    }

    /// Whether the newest seal has changed something that comes into force only when a block names
    /// it.
    pub fn has_unnamed_change(&self) -> bool {
        let (newest, named) = (self.sealed(), self.plans.anchor(&self.tip.seal));
        newest.seal != self.tip.seal
            && named.is_none_or(|named| has_relevant_change(&named.state, &newest.state))
    }
}

fn has_relevant_change(old: &SealedState, new: &SealedState) -> bool {
    old.registry != new.registry
        || old.voids != new.voids
        || (old.parameters, &old.later_parameters) != (new.parameters, &new.later_parameters)
        || old.penalties != new.penalties
        || old.active().map(|it| it.address).ne(new.active().map(|it| it.address))
}

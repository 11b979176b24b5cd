//! Which rounds are *beats*, in which jurors forge even if no message waits, and when other rounds
//! need blocks (`docs/protocol.md` §8, §19).

use super::Chain;
use crate::contract::tables::DbView;
use crate::rules::beats::Beats;
use crate::rules::sealed::SealedState;
use crate::types::block::messages_root;
use crate::types::clock::Round;
use crate::types::network::RuleSet;

/// How many rounds of unsealed blocks are searched for messages. Longer chains always need blocks.
const UNSEALED_ROUNDS_SCAN_MAX: usize = 3;

impl Chain {
    /// The schedule of beats that applies to a round on the best chain.
    pub fn beats(&self, round: Round) -> Beats {
        self.seals.beats_at(&self.state().anchor_of(round))
    }

    /// The rules that hold after the newest adopted seal.
    pub(crate) fn rule_set(&self) -> RuleSet {
        self.sealed().state.rule_set()
    }

    /// Whether an unsealed block has a message. Blocks go on until it is sealed, so that forks end.
    pub fn has_unsealed_message(&self, db: &dyn DbView) -> bool {
        let sealed_height = self.seals.adopted().height;
        let empty_root = messages_root(&[]);
        let mut block = *self.tip();
        for _ in 0..UNSEALED_ROUNDS_SCAN_MAX * self.network.clock.slots as usize {
            let Some(signed) = self.store.header_at(&block.point, db) else { return false };
            if block.point.height <= sealed_height {
                return false;
            }

            let Some(parent) = self.store.parent_of(&signed.header, db) else { return true };
            if signed.header.messages_root != empty_root {
                return true;
            }
            block = parent;
        }
        true
    }

    /// Whether the newest seal has changed something that comes into force only when a block names
    /// it.
    pub fn has_unnamed_change(&self) -> bool {
        let newest = self.sealed();
        let named = self.seals.plans().anchor(&self.tip().seal);
        newest.seal != self.tip().seal
            && named.is_none_or(|named| has_relevant_change(&named.state, &newest.state))
    }
}

fn has_relevant_change(old: &SealedState, new: &SealedState) -> bool {
    old.registry != new.registry
        || old.voids != new.voids
        || old.parameters != new.parameters
        || old.later_parameters != new.later_parameters
        || old.penalties != new.penalties
        || old.active().map(|member| member.address).ne(new.active().map(|member| member.address))
}

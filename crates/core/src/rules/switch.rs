//! The switch: the one decision with which a network takes on proposers' blocks, the journal and
//! the prices of calls (`docs/protocol/22-switch.md`).
//!
//! Calls in blocks above the switch run by new rules, and older calls keep their results. So every
//! node must know the height of the switch, also one that has jumped over it. The seal that decides
//! it cannot store that height, since its state follows the rules from before the switch. The next
//! round seal does.

use crate::rules::sealed::SealedState;
use crate::types::clock::Height;
use crate::types::network::{SWITCH_HEIGHT_PARAMETER_ID, SWITCH_PARAMETER_ID, Setting};

impl SealedState {
    /// The height of the block whose seal has decided the switch. `None` before that seal.
    pub fn rule_switch_height(&self) -> Option<Height> {
        self.extension_parameter(SWITCH_PARAMETER_ID)?;
        let stored = self.extension_parameter(SWITCH_HEIGHT_PARAMETER_ID);
        Some(Height(stored.unwrap_or(self.history.size())))
    }

    /// Whether proposers forge the blocks for records in a round with this anchor (§24).
    pub(crate) fn proposers_forge(&self) -> bool {
        self.rule_set().has_proposers_blocks() && self.min_block_interval_ms().is_some()
    }

    /// The later parameters with which the next seal begins: those of this one, and the height of
    /// the switch.
    pub(super) fn inherited_parameters(&self) -> Vec<Setting> {
        let mut settings = self.later_parameters.clone();
        let place =
            settings.binary_search_by_key(&SWITCH_HEIGHT_PARAMETER_ID, |setting| setting.parameter);
        if let Some(height) = self.rule_switch_height()
            && let Err(at) = place
        {
            settings.insert(at, Setting { parameter: SWITCH_HEIGHT_PARAMETER_ID, value: height.0 });
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::rules::sealed::Anchor;
    use crate::rules::sealed_state_builder::SealedStateBuilder;
    use crate::types::hash::Hash;
    use crate::types::network::Network;

    #[test]
    fn height_of_the_switch_stays_after_later_seals_and_listed_checkpoints() {
        let network = Network::test();
        let mut switched = Anchor::genesis(&network);
        (0..7).for_each(|leaf| switched.state.history.push(Hash([leaf; 32])));
        assert_eq!(switched.state.rule_switch_height(), None);
        switched.state.later_parameters =
            vec![Setting { parameter: SWITCH_PARAMETER_ID, value: 1 }];
        assert_eq!(switched.state.rule_switch_height(), Some(Height(7)));

        let mut next = SealedStateBuilder::new(Rc::new(switched.clone())).build(&network, None);
        next.history.push(Hash([8; 32]));
        assert_eq!(next.rule_switch_height(), Some(Height(7)));
        next.bring((&switched.state.voters, Some(network.parameters)), &switched.state, &network);
        assert_eq!(next.rule_switch_height(), Some(Height(7)));
    }
}

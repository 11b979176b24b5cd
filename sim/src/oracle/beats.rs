//! Beats and the pace once more (`docs/protocol/19-rules-2.md`).

use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::clock::Round;
use hypernode_core::types::network::Network;

/// Rounds from one beat to the next, by a state.
pub fn beat_rounds(network: &Network, state: &SealedState) -> u64 {
    let decided = state.later_parameters.iter().find(|setting| setting.parameter == 6);
    let six_hours = 6 * 60 * 60 * 1000 / network.clock.round_ms();
    decided.map_or(1, |setting| setting.value).min(six_hours).max(1)
}

/// The round in which the secret of a heartbeat is due, if it commits at all.
pub fn due(heartbeat: Round, beat_rounds: u64) -> Option<Round> {
    let mut beats = (heartbeat.0 + 2..).filter(|round| round % beat_rounds == 0);
    beats.next().filter(|_| heartbeat.0 % beat_rounds == 0).map(Round)
}

/// Whether a state has rules 2.
pub fn has_rules_2(state: &SealedState) -> bool {
    state.later_parameters.iter().any(|setting| setting.parameter == 6)
}

/// The pace by a state; 0 for none.
pub fn pace_ms(state: &SealedState) -> u64 {
    let decided = state.later_parameters.iter().find(|setting| setting.parameter == 7);
    decided.filter(|_| has_rules_2(state)).map_or(0, |setting| setting.value)
}

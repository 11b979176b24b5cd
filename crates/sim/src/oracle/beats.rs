//! The oracle's rules for beats and the pace (`docs/protocol/19-rules-2.md`).

use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::clock::Round;
use hypernode_core::types::network::Network;

/// The number of rounds from one beat to the next under `state`.
pub(crate) fn rounds_per_beat(network: &Network, state: &SealedState) -> u64 {
    let decided = state.later_parameters.iter().find(|setting| setting.parameter == 6);
    let six_hours = 6 * 60 * 60 * 1000 / network.clock.round_ms();
    decided.map_or(1, |setting| setting.value).min(six_hours).max(1)
}

/// The round in which a heartbeat's secret must be revealed. Heartbeats outside beats commit to
/// nothing.
pub(crate) fn reveal_round(heartbeat: Round, beat_rounds: u64) -> Option<Round> {
    if !heartbeat.0.is_multiple_of(beat_rounds) {
        return None;
    }
    Some(Round((heartbeat.0 + 2).next_multiple_of(beat_rounds)))
}

pub(crate) fn has_rules_2(state: &SealedState) -> bool {
    state.later_parameters.iter().any(|setting| setting.parameter == 6)
}

pub(crate) fn has_switch(state: &SealedState) -> bool {
    state.later_parameters.iter().any(|setting| setting.parameter == 9)
}

/// The least time between two blocks of one slot under `state`, or 0 if no pace is set.
pub(crate) fn pace_ms(state: &SealedState) -> u64 {
    if !has_rules_2(state) {
        return 0;
    }
    let decided = state.later_parameters.iter().find(|setting| setting.parameter == 7);
    decided.map_or(0, |setting| setting.value)
}

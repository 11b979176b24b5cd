//! Beats: the rounds in which an idle network forges (`docs/protocol/19-rules-2.md`).
//!
//! The rounds between beats are *quiet*. Under rules 1 every round is a beat. Only beats add weight
//! to a chain, move the beacon, make a seal full (§6), and count in the figures.
//!
//! If quiet rounds counted too, whoever makes the network forge in them would gain by it. Hostile
//! jurors could forge the quiet rounds in private, and replace the beat. By causing seals, an
//! attacker could pick the best of many plans. And it could wake rounds in which its victim is
//! silent, and so take the victim's vote.
//!
//! A proven header can name a seal that a node does not have yet, so the weights that the node
//! computes can be off by a constant. The node therefore looks at each unknown tip, also at a
//! lighter one.

use crate::rules::beacon::COMMITMENT_ROUNDS;
use crate::rules::sealed::SealedState;
use crate::types::clock::Round;
use crate::types::network::{BEAT_ROUNDS, IDLE_FORGING_PAUSE_MS_MAX, Network};

/// The schedule of beats: the rounds in which a network forges even when it is idle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Beats {
    /// The number of rounds from one beat to the next. It is never 0.
    interval_rounds: u64,
}

/// The beat schedules of a block's round and of the round before. The block may hold messages of
/// both rounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlockBeats {
    pub round: Round,
    pub present: Beats,
    pub before: Beats,
}

impl Beats {
    /// The schedule in which every round is a beat, as under rules 1.
    pub const ALWAYS: Beats = Beats { interval_rounds: 1 };

    /// The schedule with one beat in this many rounds. 0 counts as 1.
    pub fn every(rounds: u64) -> Beats {
        Beats { interval_rounds: rounds.max(1) }
    }

    /// The schedule that the members have decided on, or `None` under rules 1.
    pub fn decided(state: &SealedState, network: &Network) -> Option<Beats> {
        let rounds = state.extension_parameter(BEAT_ROUNDS)?;
        Some(Beats::every(rounds.min(Beats::rarest(network).interval_rounds)))
    }

    /// The schedule in force in a sealed state. Under rules 1 every round is a beat.
    pub fn of(state: &SealedState, network: &Network) -> Beats {
        Beats::decided(state, network).unwrap_or(Beats::ALWAYS)
    }

    /// The schedule with the longest interval between beats that this network allows.
    pub fn rarest(network: &Network) -> Beats {
        Beats::every(IDLE_FORGING_PAUSE_MS_MAX / network.clock.round_ms())
    }

    /// The number of rounds from one beat to the next, at least 1.
    pub fn rounds(self) -> u64 {
        self.interval_rounds
    }

    /// Whether this round is a beat.
    pub fn has(self, round: Round) -> bool {
        round.0.is_multiple_of(self.interval_rounds)
    }

    /// The first beat at or after this round.
    pub fn from(self, round: Round) -> Round {
        Round(round.0.checked_next_multiple_of(self.interval_rounds).unwrap_or(u64::MAX))
    }

    /// A heartbeat of this round commits to a secret. Returns the round in which that secret is to
    /// be revealed, or `None` outside beats, where a heartbeat commits to nothing.
    pub fn due_of(self, heartbeat: Round) -> Option<Round> {
        if !self.has(heartbeat) {
            return None;
        }
        let earliest = Round(heartbeat.0.saturating_add(COMMITMENT_ROUNDS));
        Some(self.from(earliest))
    }
}

impl BlockBeats {
    /// The schedules for a block under rules 1, where every round is a beat.
    pub fn always(round: Round) -> BlockBeats {
        BlockBeats { round, present: Beats::ALWAYS, before: Beats::ALWAYS }
    }

    /// Whether the block's round is a beat.
    pub fn is_beat(&self) -> bool {
        self.present.has(self.round)
    }

    /// The schedule that applies to a message of this round in the block.
    pub fn of(&self, round: Round) -> Beats {
        if round < self.round { self.before } else { self.present }
    }
}

//! Beats: the rounds in which an idle network forges (`docs/protocol/19-rules-2.md`).
//!
//! Only beats add weight to a chain, move the beacon, make a seal full, and count in the figures. Otherwise whoever wakes the quiet
//! rounds would gain by it. Under rules 1 every round is a beat.

use crate::rules::beacon::COMMITMENT_ROUNDS;
use crate::rules::sealed::SealedState;
use crate::types::clock::Round;
use crate::types::network::{BEAT_ROUNDS, Network};

/// The longest time from one beat to the next.
const APART_MS_MAX: u64 = 6 * 3_600_000;

/// Which rounds are beats, by one sealed state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Beats {
    rounds: u64,
}

/// The beats by the anchor of a block's round, and by that of the round before. A block may hold messages of both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlockBeats {
    pub round: Round,
    pub present: Beats,
    pub before: Beats,
}

impl Beats {
    /// Every round is one.
    pub const ALWAYS: Beats = Beats { rounds: 1 };

    /// One in so many rounds.
    pub fn every(rounds: u64) -> Beats {
        Beats { rounds: rounds.max(1) }
    }

    /// Those that the members have decided on. Nothing under rules 1.
    pub fn decided(state: &SealedState, network: &Network) -> Option<Beats> {
        let rounds = state.later_parameter(BEAT_ROUNDS)?;
        Some(Beats::every(rounds.min(Beats::rarest(network).rounds)))
    }

    /// Those of a state under either rules.
    pub fn of(state: &SealedState, network: &Network) -> Beats {
        Beats::decided(state, network).unwrap_or(Beats::ALWAYS)
    }

    /// The farthest apart that they can be on a network, whatever its members have decided.
    pub fn rarest(network: &Network) -> Beats {
        Beats::every(APART_MS_MAX / network.clock.round_ms())
    }

    /// Rounds from one to the next.
    pub fn rounds(self) -> u64 {
        self.rounds
    }

    /// Whether a round is one.
    pub fn has(self, round: Round) -> bool {
        round.0 % self.rounds == 0
    }

    /// The first one from a round on.
    pub fn from(self, round: Round) -> Round {
        Round(round.0.checked_next_multiple_of(self.rounds).unwrap_or(u64::MAX))
    }

    /// The round in which the secret is due that a heartbeat of this round commits to. Outside beats it commits to nothing.
    pub fn due_of(self, heartbeat: Round) -> Option<Round> {
        self.has(heartbeat).then(|| self.from(Round(heartbeat.0.saturating_add(COMMITMENT_ROUNDS))))
    }
}

impl BlockBeats {
    /// Under rules 1.
    pub fn always(round: Round) -> BlockBeats {
        BlockBeats { round, present: Beats::ALWAYS, before: Beats::ALWAYS }
    }

    /// Whether the block is of a beat.
    pub fn is_beat(&self) -> bool {
        self.present.has(self.round)
    }

    /// Those that count for a message of a round.
    pub fn of(&self, round: Round) -> Beats {
        if round < self.round { self.before } else { self.present }
    }
}

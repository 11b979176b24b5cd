//! What a node on a coin's network only waits for: the launch, the first seal, its own first vote,
//! and the slot after its clock was set.
//!
//! A coin's round lasts an hour or more. But whoever watches a node, such as the updater of an older
//! release, a container's engine or Prometheus, gives it some minutes. So these waits are hints, and
//! leave the node healthy. Each hint names the time at which its wait is over, and from then on the
//! node is degraded.
//!
//! Friends have short rounds, and a vote can come at any time. Their nodes have no [`Calendar`].

use super::ages::SEAL_OVERDUE_ROUNDS;
use super::health::{Health, Reason};
use crate::contract::note::ClockDistrust;
use crate::contract::status::Status;
use crate::types::clock::{Clock, Round, SealIndex, Slot, Timestamp, time_and_wait};

/// A voter may miss one seal, for example because the others were quicker. It must vote on the next.
const SEALS_FOR_FIRST_VOTE: u64 = 2;

/// The times that a node's waits depend on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Calendar {
    pub clock: Clock,
    /// When a clock that has just been set is trusted again. `None` if it is set again and again.
    pub clock_trusted_at: Option<Timestamp>,
    /// Since when nothing has kept the node from voting.
    pub can_vote_since: Timestamp,
}

impl Calendar {
    /// The hint for a node that signs nothing yet, although nothing suggests that its clock is wrong.
    pub(super) fn wait_for_clock(&self, status: &Status) -> Option<Reason> {
        let offset_ms = status.clock.peers_offset_ms.unwrap_or(0);
        if status.clock.behind || offset_ms.unsigned_abs() > status.slot_ms {
            return None;
        }

        // A node that has taken part knows that the network runs, whatever its clock says.
        let has_taken_part =
            status.seal.index > SealIndex::GENESIS || status.sign_state.block.is_some();
        let text = match status.clock.distrust? {
            ClockDistrust::BeforeOrigin if status.clock.synchronised && !has_taken_part => {
                format!("the network begins at {}", time_and_wait(self.clock.origin, status.time))
            }
            ClockDistrust::Stepped if status.masternode => format!(
                "the clock has just been set, as after each boot. The node signs again at {}",
                time_and_wait(self.clock_trusted_at?, status.time)
            ),
            _ => return None,
        };
        Some(hint("clock", text))
    }

    /// The hint for a network that has no seal yet. `None` once the first one is overdue.
    pub(super) fn wait_for_first_seal(&self, status: &Status) -> Option<Reason> {
        let deadline = self.first_seal_deadline(status);
        if status.time >= deadline {
            return None;
        }

        let text = format!(
            "the network has begun, and a round is sealed only at its end. The first seal must come \
             by {}",
            time_and_wait(deadline, status.time)
        );
        Some(hint("first_seal", text))
    }

    /// Whether the node was started before the first seal was overdue. A node that was started
    /// later may simply not have fetched the seals yet.
    pub(super) fn has_waited_for_first_seal(&self, status: &Status) -> bool {
        status.time.since(self.first_seal_deadline(status)) <= status.uptime_ms
    }

    /// The hint for a voter that has not voted since its start. `None` once that is overdue.
    pub(super) fn wait_for_first_vote(&self, status: &Status) -> Option<Reason> {
        let first_chance = match self.clock.at(self.can_vote_since) {
            Some((round, slot)) if self.clock.is_forging(slot) => round,
            Some((round, _)) => round.next(),
            None => Round(0),
        };
        let deadline = self.start_of(first_chance, SEALS_FOR_FIRST_VOTE);
        if status.time >= deadline {
            return None;
        }

        let text = format!(
            "this node has not voted since its start, because votes are cast only at the end of a \
             round. It must have voted by {}",
            time_and_wait(deadline, status.time)
        );
        Some(hint("first_vote", text))
    }

    fn first_seal_deadline(&self, status: &Status) -> Timestamp {
        self.start_of(status.seal.round, SEAL_OVERDUE_ROUNDS)
    }

    /// The start of the round that comes `rounds_later` rounds after `round`.
    fn start_of(&self, round: Round, rounds_later: u64) -> Timestamp {
        self.clock.start_of(Round(round.0.saturating_add(rounds_later)), Slot(0))
    }
}

fn hint(code: &str, text: String) -> Reason {
    Reason::new(code, text).with_health(Health::Healthy)
}

#[cfg(test)]
mod tests;

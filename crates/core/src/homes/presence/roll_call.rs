//! Finds the members of a large network that have sent no heartbeat in this round.
//!
//! In a large network we search only for members whose connection has broken. So a node that has
//! just started misses nobody, and would assume that all members are running. Missing heartbeats
//! show which are not, and checking them takes no extra message.

use std::collections::BTreeMap;

use crate::rules::sealed::SealedState;
use crate::types::clock::{Monotonic, Now, Round, Slot, Timestamp};
use crate::types::key::PublicKey;
use crate::types::network::Network;

/// Heartbeats are sent in the first slot, and have until this one to arrive.
const ROLL_CALL_SLOT: Slot = Slot(2);
/// How often in a slot we look whether late heartbeats have come.
const CHECKS_PER_SLOT: u64 = 3;

/// The members whose heartbeat is missing.
#[derive(Debug, Default)]
pub(super) struct RollCall {
    round: Option<Round>,
    /// Each silent member, with the time until which the chain has heard it.
    unheard: BTreeMap<PublicKey, Timestamp>,
    next_check_at: Monotonic,
}

impl RollCall {
    /// Since when a member has been silent, if its heartbeat is missing.
    pub(super) fn unheard_since(&self, member: &PublicKey) -> Option<Timestamp> {
        self.unheard.get(member).copied()
    }

    pub(super) fn unheard(&self) -> impl Iterator<Item = &PublicKey> {
        self.unheard.keys()
    }

    /// Takes a member off the list, since it has shown in another way that it runs.
    pub(super) fn excuse(&mut self, member: &PublicKey) {
        self.unheard.remove(member);
    }

    /// Brings the list up to date, at most a few times in a slot. Returns whether it did so now.
    pub(super) fn update(
        &mut self,
        now: Now,
        (state, network): (&SealedState, &Network),
        has_heartbeat: impl Fn(&PublicKey, Round) -> bool,
    ) -> bool {
        if now.mono < self.next_check_at {
            return false;
        }
        let clock = &network.clock;
        let Some((present, slot)) = clock.at(now.wall) else { return false };
        self.next_check_at = now.mono.plus(clock.slot_ms / CHECKS_PER_SLOT);

        let round = if slot >= ROLL_CALL_SLOT { present } else { present.previous() };
        let is_new_round = self.round != Some(round);
        self.round = Some(round);
        let is_silent =
            |key: &PublicKey| !has_heartbeat(key, round) && !has_heartbeat(key, present);
        if is_new_round {
            let expected =
                state.heard.iter().filter(|member| state.may_send(&member.address, network));
            let silent = expected.filter(|member| is_silent(&member.public_key));
            self.unheard = silent
                .map(|member| (member.public_key, clock.end_of_forging(member.last_round)))
                .collect();
        } else {
            self.unheard.retain(|key, _| is_silent(key));
        }
        true
    }
}

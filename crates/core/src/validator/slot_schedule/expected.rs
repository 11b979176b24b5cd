//! Finds the slots that we missed because the process was stopped or the machine slept.
//!
//! Afterwards it is too late to ask which slots were ours: the chain may have other jurors for
//! these rounds by now, or we can no longer draw them. So we remember our slots before they come.
//! When we look again, those that the clock has passed were missed.

use std::collections::VecDeque;

use crate::blocks::chain::Chain;
use crate::types::address::Address;
use crate::types::clock::{Round, Slot};
use crate::types::network::Network;

/// Our slots in this round and the next one, remembered so that we notice if we sleep through them.
#[derive(Debug, Default)]
pub(crate) struct UpcomingSlots {
    slots: VecDeque<(Round, Slot)>,
    /// The slot in which the list was last updated.
    last_update_slot: Option<(Round, Slot)>,
}

impl UpcomingSlots {
    /// Updates the list, and returns our slots that have passed since the last call. Call this only
    /// while the clock is trusted: if it has jumped ahead, the skipped slots are still to come.
    pub(crate) fn update(
        &mut self,
        now: (Round, Slot),
        own: &Address,
        network: &Network,
        chain: &Chain,
    ) -> Vec<(Round, Slot)> {
        if self.last_update_slot == Some(now) {
            return Vec::new();
        }
        let passed = self.slots.iter().copied().filter(|slot| *slot < now).collect();
        self.last_update_slot = Some(now);

        self.slots.clear();
        let (present_round, _) = now;
        for round in [present_round, present_round.next()] {
            if round < network.first_round || !chain.beats(round).has(round) {
                continue;
            }
            let plan = chain.plan(round);
            let slots = (0..network.clock.slots).map(Slot);
            let ours = slots.filter(|slot| plan.juror(*slot) == Some(own));
            // The current slot is left out: `SlotSchedule::tick` records how it ends.
            self.slots.extend(ours.map(|slot| (round, slot)).filter(|slot| *slot > now));
        }
        passed
    }
}

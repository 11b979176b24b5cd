//! Rate limits for the frames and the unrequested bytes that a peer sends. A peer that exceeds its
//! budget is disconnected.
//!
//! A masternode's budget belongs to its key, so that reconnecting does not refill it. Strangers can
//! make any number of keys, so they start with a small budget.

use std::collections::BTreeMap;

use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;

/// How many frames a masternode may send in a burst, and how many more per second. That is far more
/// than an honest one sends at the start of a round of 4,096 members, and far too few to overload a
/// small computer. `node/metering.rs` limits the work that the frames cause.
const FRAME_BURST_MAX: u64 = 5_000;
const FRAMES_PER_SECOND: u64 = 1_000;
/// A stranger's initial budget and refill rate are a masternode's divided by this. Its maximum is
/// the same: a node that was long offline takes new members for strangers, and they send it all
/// votes of a round at once.
const STRANGER_BUDGET_DIVISOR: u64 = 10;
/// How many more frames a masternode may send for each quick seal. Voting traffic grows with the
/// number of seals, not with time.
const EXTRA_FRAMES_PER_SEAL: u64 = 32;
/// This many bytes cost as much as one frame, which allows 8 MiB of unrequested data per second.
pub(super) const BYTES_PER_BUDGET_UNIT: u64 = 8_192;

/// A token bucket for the frames that one peer sends.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    left: u64,
    refilled_at: Monotonic,
    read_discount_counter: u8,
}

/// The budgets of disconnected masternodes, kept for the few seconds until they are full again.
#[derive(Debug, Default)]
pub(crate) struct DisconnectedPeerBudgets(BTreeMap<PublicKey, Budget>);

impl Budget {
    /// The initial budget of a peer that is not known to be a masternode.
    pub fn for_stranger(now: Monotonic) -> Budget {
        Budget {
            left: FRAME_BURST_MAX / STRANGER_BUDGET_DIVISOR,
            refilled_at: now,
            read_discount_counter: 0,
        }
    }

    /// Deducts the cost of a frame. Returns false if too little is left.
    pub fn spend(&mut self, now: Monotonic, bytes: u32, masternode: bool) -> bool {
        let divisor = if masternode { 1 } else { STRANGER_BUDGET_DIVISOR };
        let earned = now.since(self.refilled_at) * FRAMES_PER_SECOND / divisor / 1000;
        if earned > 0 {
            self.left = (self.left + earned).min(FRAME_BURST_MAX);
            self.refilled_at = now;
        }

        let cost = 1 + u64::from(bytes) / BYTES_PER_BUDGET_UNIT;
        if self.left < cost {
            return false;
        }
        self.left -= cost;
        true
    }

    /// Makes three of every four frames of fresh reads free. Call it before `spend` for such a
    /// frame.
    pub fn discount_read_frame(&mut self) {
        self.read_discount_counter = (self.read_discount_counter + 1) % 4;
        if self.read_discount_counter != 0 {
            self.left += 1;
        }
    }

    pub fn top_up_after_seal(&mut self) {
        self.left = (self.left + EXTRA_FRAMES_PER_SEAL).min(FRAME_BURST_MAX);
    }

    /// Gives back what the length of a frame cost.
    pub fn refund(&mut self, bytes: u32) {
        self.left = (self.left + u64::from(bytes) / BYTES_PER_BUDGET_UNIT).min(FRAME_BURST_MAX);
    }
}

impl DisconnectedPeerBudgets {
    /// Keeps the budget of a masternode that has disconnected.
    pub(crate) fn save(&mut self, key: PublicKey, budget: Budget, now: Monotonic) {
        self.0.retain(|_, saved| {
            let earned = now.since(saved.refilled_at) * FRAMES_PER_SECOND / 1000;
            saved.left + earned < FRAME_BURST_MAX
        });
        self.0.insert(key, budget);
    }

    /// The budget of a masternode that connects: the saved one, or else a full one.
    pub(crate) fn restore(&mut self, key: &PublicKey, now: Monotonic) -> Budget {
        self.0.remove(key).unwrap_or(Budget {
            left: FRAME_BURST_MAX,
            refilled_at: now,
            read_discount_counter: 0,
        })
    }
}

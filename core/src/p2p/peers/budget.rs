//! What a peer may send: frames, and bytes that nobody asked for. Whoever sends more is closed.
//!
//! The budget of a masternode belongs to its key and not to its connection, or one that is closed would only have to come back for
//! a new one. Strangers have as many keys as they like: they begin with little.

use std::collections::BTreeMap;

use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;

/// Frames that an HN may send at once, and how many more each second: far above what an honest one sends at the start of a
/// round of 4,096 HNs, far below what keeps a board busy. What the answers to its requests cost is counted elsewhere
/// (`serve/queue.rs`).
const BUDGET_MAX: u64 = 5_000;
const BUDGET_PER_SECOND: u64 = 1_000;
/// A stranger begins with this part of that, and earns this part a second. It may save as much as an HN: to a node that was away
/// for long, HNs are strangers, too, and send it all votes of a round at once.
const STRANGER_PART: u64 = 10;
/// What each quick seal earns a masternode. Their frames are as many as the seals, however short the time.
const BUDGET_PER_SEAL: u64 = 32;
/// Bytes that cost as much as a frame: 8 MiB a second of what nobody asked for.
const BYTES_PER_UNIT: u64 = 8_192;

/// What a peer may still send.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    left: u64,
    at: Monotonic,
    small_frames: u8,
}

/// Budgets of masternodes that have left and have not earned all back: a few seconds later there are none.
#[derive(Debug, Default)]
pub struct Budgets(BTreeMap<PublicKey, Budget>);

impl Budget {
    /// Of somebody whom we do not know.
    pub fn of_stranger(now: Monotonic) -> Budget {
        Budget { left: BUDGET_MAX / STRANGER_PART, at: now, small_frames: 0 }
    }

    fn of_masternode(now: Monotonic) -> Budget {
        Budget { left: BUDGET_MAX, at: now, small_frames: 0 }
    }

    /// Takes a frame's cost; false when the budget is spent.
    pub fn spend(&mut self, now: Monotonic, bytes: u32, masternode: bool) -> bool {
        let part = if masternode { 1 } else { STRANGER_PART };
        let earned = now.since(self.at) * BUDGET_PER_SECOND / part / 1000;
        if earned > 0 {
            self.left = (self.left + earned).min(BUDGET_MAX);
            self.at = now;
        }
        let left = self.left.checked_sub(1 + u64::from(bytes) / BYTES_PER_UNIT);
        self.left = left.unwrap_or(self.left);
        left.is_some()
    }

    /// The next frame is of a fresh read. Only one in four of those costs anything.
    pub fn discount(&mut self) {
        self.small_frames = (self.small_frames + 1) % 4;
        self.left += u64::from(self.small_frames != 0);
    }

    /// A quick seal is certified.
    pub fn earn_seal(&mut self) {
        self.left = (self.left + BUDGET_PER_SEAL).min(BUDGET_MAX);
    }

    /// Gives back what the length of a frame cost.
    pub fn refund(&mut self, bytes: u32) {
        self.left = (self.left + u64::from(bytes) / BYTES_PER_UNIT).min(BUDGET_MAX);
    }
}

impl Budgets {
    /// A masternode has left.
    pub fn left(&mut self, key: PublicKey, budget: Budget, now: Monotonic) {
        self.0.retain(|_, it| it.left + now.since(it.at) * BUDGET_PER_SECOND / 1000 < BUDGET_MAX);
        self.0.insert(key, budget);
    }

    /// What a masternode that comes has.
    pub fn came(&mut self, key: &PublicKey, now: Monotonic) -> Budget {
        self.0.remove(key).unwrap_or(Budget::of_masternode(now))
    }
}

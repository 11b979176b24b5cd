//! What `hypernode watch` remembers on a simulated host, and when it sends. `world/watch.rs` runs it.
//!
//! It follows `src/services/watch/uplink.rs`: while its node reaches hardly anybody, it calls a member away only after its own line
//! has worked for a while. Otherwise the message would leave in the moment in which a dead line comes back.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::types::watch::Occasion;

/// After a failed message the client waits. The wait doubles within these bounds.
const RETRY_MS: (u64, u64) = (60_000, 3_600_000);
/// For how long the line must have worked.
const STEADY_MS: u64 = 45_000;
/// The time between two tries of the line.
const PAUSE_MS: u64 = 10_000;
/// If it was not tried for this long, the line may have been down meanwhile.
const GAP_MS: u64 = 30_000;
/// For so many looks after its node has become isolated, it tries the line although no message waits yet.
const EARLY_LOOKS: u32 = 36;

/// The client beside one node.
#[derive(Default)]
pub struct WatchClient {
    /// The members of which it has told its own owner that they are away.
    pub called_away: BTreeSet<usize>,
    /// Whether its node was alone or cut off at the last look, and at the one before.
    is_isolated: [bool; 2],
    /// How many looks in a row have found that.
    isolated_looks: u32,
    /// When the line was last tried, and since when all tries have worked.
    line: Option<(u64, Option<u64>)>,
    /// For each message that has failed: when to try again, and how long that wait is.
    retries: BTreeMap<(usize, Occasion), (u64, u64)>,
}

impl WatchClient {
    /// A look at the node has found it alone or cut off, or not.
    pub fn looked(&mut self, is_isolated: bool, has_line: bool, now: u64) {
        self.is_isolated = [is_isolated, self.is_isolated[0]];
        self.isolated_looks = if is_isolated { self.isolated_looks + 1 } else { 0 };
        if (1..=EARLY_LOOKS).contains(&self.isolated_looks) {
            self.is_sure(has_line, now);
        }
    }

    /// Whether it dares to call a member away now. Tries the line if that is necessary.
    pub fn is_sure(&mut self, has_line: bool, now: u64) -> bool {
        if self.is_isolated == [false; 2] {
            return true;
        }
        let (tried_at, works_since) = match self.line.filter(|(at, _)| now <= at + GAP_MS) {
            Some(line) if now < line.0 + PAUSE_MS => line,
            before => (now, has_line.then(|| before.and_then(|it| it.1).unwrap_or(now))),
        };
        self.line = Some((tried_at, works_since));
        works_since.is_some_and(|since| tried_at >= since + STEADY_MS)
    }

    /// Tries to write to the owner of a host, unless that has just failed. Returns whether the message has arrived.
    pub fn send(&mut self, to: usize, occasion: Occasion, has_line: bool, now: u64) -> bool {
        let (due, wait) = self.retries.get(&(to, occasion)).copied().unwrap_or_default();
        if now < due || occasion == Occasion::Away && !self.is_sure(has_line, now) {
            return false;
        }
        if has_line {
            self.retries.retain(|(host, _), _| *host != to);
        } else {
            let wait = (2 * wait).clamp(RETRY_MS.0, RETRY_MS.1);
            self.retries.insert((to, occasion), (now + wait, wait));
        }
        has_line
    }
}

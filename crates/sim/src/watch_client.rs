//! What `hypernode watch` remembers on a simulated host, and when it sends. `world/watch.rs` runs
//! it.
//!
//! It follows `crates/services/src/alerts/uplink.rs`: while its node reaches hardly anybody, it calls a
//! member away only after its own line has worked for a while. Otherwise the message would leave in
//! the moment in which a dead line comes back.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::homes::alert_limits::RETRY_MS;
use hypernode_core::types::watch::Occasion;

/// How long an isolated node's internet connection must have worked before the client reports
/// anybody as away.
const ONLINE_BEFORE_ALERT_MS: u64 = 45_000;
/// The time between two probes of the internet connection.
const PROBE_INTERVAL_MS: u64 = 10_000;
/// After this long without a probe, earlier probes no longer count.
const PROBE_EXPIRY_MS: u64 = 30_000;
/// For this many polls after its node has become isolated, the client probes its connection even if
/// no alert is waiting.
const EAGER_PROBE_POLLS: u32 = 36;

/// The state of `hypernode watch` on one host.
#[derive(Default)]
pub(crate) struct WatchClient {
    /// The members that the client has reported to its own owner as away.
    pub called_away: BTreeSet<usize>,
    /// Whether the node was alone or cut off at the last poll, and at the one before.
    isolated_last_two_polls: [bool; 2],
    /// How many polls in a row have found the node isolated.
    isolated_polls: u32,
    /// When the internet connection was last probed, and since when all probes have succeeded.
    last_probe_and_online_since: Option<(u64, Option<u64>)>,
    /// For each message that has failed: when to try again, and how long that wait is.
    retries: BTreeMap<(usize, Occasion), (u64, u64)>,
}

impl WatchClient {
    /// Records whether a poll has found the node isolated.
    pub(crate) fn on_poll(&mut self, is_isolated: bool, has_line: bool, now: u64) {
        self.isolated_last_two_polls = [is_isolated, self.isolated_last_two_polls[0]];
        self.isolated_polls = if is_isolated { self.isolated_polls + 1 } else { 0 };
        if (1..=EAGER_PROBE_POLLS).contains(&self.isolated_polls) {
            self.trusts_connection(has_line, now);
        }
    }

    /// Whether the client trusts its own internet connection enough to report a member as away.
    /// Probes it if necessary.
    pub(crate) fn trusts_connection(&mut self, has_line: bool, now: u64) -> bool {
        if self.isolated_last_two_polls == [false; 2] {
            return true;
        }
        let recent = self.last_probe_and_online_since.filter(|(at, _)| now <= at + PROBE_EXPIRY_MS);
        let (tried_at, works_since) = match recent {
            // It is too early for another probe.
            Some((at, since)) if now < at + PROBE_INTERVAL_MS => (at, since),
            _ if !has_line => (now, None),
            Some((_, Some(since))) => (now, Some(since)),
            Some((_, None)) | None => (now, Some(now)),
        };
        self.last_probe_and_online_since = Some((tried_at, works_since));
        works_since.is_some_and(|since| tried_at >= since + ONLINE_BEFORE_ALERT_MS)
    }

    /// Tries to write to the owner of a host, unless that has just failed. Returns whether the
    /// message has arrived.
    pub(crate) fn try_send_alert(
        &mut self,
        to: usize,
        occasion: Occasion,
        has_line: bool,
        now: u64,
    ) -> bool {
        let (retry_at, wait) = self.retries.get(&(to, occasion)).copied().unwrap_or_default();
        if now < retry_at {
            return false;
        }
        if occasion == Occasion::Away && !self.trusts_connection(has_line, now) {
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

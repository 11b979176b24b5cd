//! Finds out whether our own internet connection works, before we report that a member is down.
//!
//! A node that reaches no member cannot know whether they are down or its own uplink is. Just
//! sending the message almost settles that, since it arrives only if the uplink works. But it would
//! also arrive at the moment when a dead uplink comes back, before the node has found the members
//! again. So we first connect to the server that would get the message, and send only when that has
//! worked for longer than the node needs to reconnect.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::contact::Contact;

/// How long the uplink must have worked. A node without any connection dials four times a minute.
const STEADY_AFTER_MS: u64 = 45_000;
/// The time between two tries to connect to one server.
const PROBE_INTERVAL_MS: u64 = 10_000;
/// Probes older than this are forgotten, since the uplink may have been down meanwhile.
const PROBE_EXPIRY_MS: u64 = 30_000;

/// The latest connection probes, by the host of the webhook. The key `None` stands for the mail
/// server.
#[derive(Debug, Default)]
pub(crate) struct Uplink(BTreeMap<Option<String>, Probes>);

#[derive(Debug, Clone, Copy)]
struct Probes {
    last_at: Monotonic,
    /// When the current run of successful probes began. `None` if the last probe failed.
    up_since: Option<Monotonic>,
}

impl Uplink {
    /// Whether a contact's server has been reachable for long enough. Calls `connect` when a new
    /// probe is due.
    pub(crate) fn is_steady(
        &mut self,
        now: Monotonic,
        to: &Contact,
        connect: impl FnOnce() -> bool,
    ) -> bool {
        self.0.retain(|_, probes| {
            probes.last_at <= now && now <= probes.last_at.plus(PROBE_EXPIRY_MS)
        });
        let server = to.web_host().map(str::to_owned);
        let probes = match self.0.get(&server) {
            Some(probes) if now < probes.last_at.plus(PROBE_INTERVAL_MS) => *probes,
            previous => {
                let since = previous.and_then(|probes| probes.up_since).unwrap_or(now);
                let is_up = connect();
                Probes { last_at: now, up_since: is_up.then_some(since) }
            }
        };
        self.0.insert(server, probes);
        probes.up_since.is_some_and(|since| probes.last_at >= since.plus(STEADY_AFTER_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of these poll times at which a message may be sent, if the uplink is up when
    /// `works` says so.
    fn sent_at(looks: impl IntoIterator<Item = u64>, works: impl Fn(u64) -> bool) -> Option<u64> {
        let (mut line, to) = (Uplink::default(), "https://ntfy.example.org/anna".parse().unwrap());
        looks
            .into_iter()
            .find(|now| line.is_steady(Monotonic::from_secs(*now), &to, || works(*now)))
    }

    #[test]
    fn message_waits_until_the_line_has_worked_for_longer_than_a_reconnect_takes() {
        let looks = || (0..1_000).step_by(5);
        assert_eq!(sent_at(looks(), |_| true), Some(50));
        assert_eq!(sent_at(looks(), |now| now >= 300), Some(350));
        assert_eq!(sent_at(looks(), |now| now != 40), Some(100));
        assert_eq!(sent_at(looks(), |_| false), None);
    }

    #[test]
    fn time_in_which_nobody_has_looked_does_not_count() {
        let looks = [0, 10].into_iter().chain((200..1_000).step_by(5));
        assert_eq!(sent_at(looks, |_| true), Some(250));
    }
}

//! Lets the service rest while nothing changes on a coin's network, which is nearly always.
//!
//! After a change it polls every few seconds, since most alerts wait for a grace period. Then it
//! polls only when the node's stream of health says that something is different, and otherwise just
//! often enough to count as running. Friends' boards watch each other, and do not rest.

use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_core::types::clock::Monotonic;
use hypernode_node::host::clock::sleep;
use hypernode_node::host::worker;
use smol::Timer;
use smol::channel::{self, Receiver};
use smol::future::FutureExt;

use super::condition::PollFindings;
use super::memory::ALERT_GRACE_MS;
use crate::alerts::message::Event;

/// The time between two polls of the node, unless the service rests.
pub const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The time between two polls during a rest. The node relies on a service for three minutes after
/// a poll.
const REST_SECONDS: u64 = 120;
/// A rest begins this long after the last change, when the usual grace period is over.
const REST_AFTER_MS: u64 = ALERT_GRACE_MS + 2 * POLL_INTERVAL.as_secs() * 1000;

/// Decides whether the service may rest.
#[derive(Default)]
pub(super) struct Rest {
    situation: Option<Situation>,
    /// When `situation` was first found.
    since: Monotonic,
}

/// The part of a poll that starts or ends a wait of the service.
#[derive(PartialEq)]
struct Situation {
    conditions: Vec<(Event, Option<String>)>,
    waiting_messages: usize,
}

/// Wakes the service when the node's situation has changed.
pub(super) struct Changes(Receiver<()>);

impl Rest {
    /// Takes the findings of a poll, and the number of messages that still wait to be sent.
    pub(super) fn update(
        &mut self,
        now: Monotonic,
        facts: &PollFindings,
        waiting_messages: usize,
        is_delegating: bool,
    ) {
        let has_requests =
            facts.delegation.as_ref().is_some_and(|delegation| !delegation.requests.is_empty());
        let is_busy = is_delegating || has_requests || !facts.notices.is_empty();
        let is_calm = facts.coin_round_seconds > 0 && facts.is_settled && !is_busy;
        let conditions = facts
            .conditions
            .iter()
            .map(|condition| (condition.event, condition.subject.clone()))
            .collect();
        let situation = is_calm.then_some(Situation { conditions, waiting_messages });
        if situation != self.situation {
            *self = Rest { situation, since: now };
        }
    }

    pub(super) fn is_on(&self, now: Monotonic) -> bool {
        self.situation.is_some() && now >= self.since.plus(REST_AFTER_MS)
    }
}

impl Changes {
    /// Follows the node's health until the process ends. A stream that breaks counts as a change, so
    /// the service polls as usual while the node is down.
    pub(super) fn follow(api: ApiClient, sends_alerts: bool) -> Changes {
        let (wake, changes) = channel::bounded(1);
        worker::detach(move || {
            while !wake.is_closed() {
                let mut last_digest = None;
                let _: CommandError = api.follow_health(REST_SECONDS, sends_alerts, |event| {
                    if last_digest != Some(event.digest) {
                        last_digest = Some(event.digest);
                        // A full channel wakes the service already.
                        let _ = wake.try_send(());
                    }
                    Ok(())
                });

                let _ = wake.try_send(());
                sleep(POLL_INTERVAL);
            }
        });
        Changes(changes)
    }

    /// Waits until a resting service should poll.
    pub(super) fn next(&self) -> impl Future<Output = ()> + use<> {
        let changes = self.0.clone();
        let end = Timer::after(Duration::from_secs(REST_SECONDS));
        async move { changes.recv().await.unwrap_or_default() }.or(async move {
            end.await;
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::condition::Condition;

    fn on_a_coin(troubles: &[&str]) -> PollFindings {
        let trouble = |code: &&str| Condition::new(Event::Trouble, Some((*code).into()), "".into());
        let conditions = troubles.iter().map(trouble).collect();
        PollFindings {
            is_settled: true,
            coin_round_seconds: 3_600,
            conditions,
            ..Default::default()
        }
    }

    #[test]
    fn new_warning_ends_the_rest_until_its_alarm_is_due_and_a_standing_one_does_not() {
        let mut rest = Rest::default();
        rest.update(Monotonic::from_secs(0), &on_a_coin(&[]), 0, false);
        assert!(rest.is_on(Monotonic::from_secs(1_000)));

        rest.update(Monotonic::from_secs(1_000), &on_a_coin(&["power"]), 0, false);
        rest.update(Monotonic::from_secs(1_100), &on_a_coin(&["power"]), 0, false);
        assert!(!rest.is_on(Monotonic::from_secs(1_000).plus(ALERT_GRACE_MS)));
        assert!(rest.is_on(Monotonic::from_secs(1_000).plus(REST_AFTER_MS)));
    }

    #[test]
    fn message_that_nobody_can_take_keeps_the_service_awake_only_for_a_while() {
        let mut rest = Rest::default();
        rest.update(Monotonic::from_secs(0), &on_a_coin(&["power"]), 0, false);
        rest.update(Monotonic::from_secs(500), &on_a_coin(&["power"]), 1, false);

        assert!(!rest.is_on(Monotonic::from_secs(505)));
        assert!(rest.is_on(Monotonic::from_secs(500).plus(REST_AFTER_MS)));
    }

    #[test]
    fn service_never_rests_among_friends_or_before_the_node_has_settled() {
        for facts in [
            PollFindings { coin_round_seconds: 0, ..on_a_coin(&[]) },
            PollFindings { is_settled: false, ..on_a_coin(&[]) },
        ] {
            let mut rest = Rest::default();
            rest.update(Monotonic::from_secs(0), &facts, 0, false);
            assert!(!rest.is_on(Monotonic::from_secs(1_000_000)), "{facts:?}");
        }
    }
}

//! The node's health as server-sent events, so that a card's light and the alert service need not
//! poll. An event comes when something has changed, and otherwise as a sign of life.
//!
//! A stream has no timer of its own. It checks the health on the ticks that even an idle node has.
//! Warnings about the machine and its files are only as recent as `host/idle_pace.rs` says.

use hypernode_core::node::Node;
use hypernode_core::report::health::Verdict;
use hypernode_core::types::clock::{Monotonic, Now};
use hypernode_core::types::hash::{Hash, hash};

use super::access::{Access, AuthorizedClient};
use super::error::ApiError;
use super::request::ApiRequest;
use super::service::ApiState;
use super::stream;
use crate::api_types::{DelegationDocument, Document, HealthEvent};
use crate::host::idle_pace::IdlePace;
use crate::host::ticker::period_end;

/// The default and the largest value of `every`, in seconds.
const SILENCE_SECONDS_DEFAULT: u64 = 10;
const SILENCE_SECONDS_MAX: u64 = 300;

/// One client's stream.
pub(crate) struct HealthStream {
    client: AuthorizedClient,
    pub silence_ms_max: u64,
    /// Whether the client is the owner's alert service, which polls only rarely while it listens.
    is_alert_service: bool,
    /// The last event, and when it is to be repeated.
    sent: Option<(HealthEvent, Monotonic)>,
}

impl HealthStream {
    pub(crate) fn open(request: &ApiRequest<'_>) -> Result<HealthStream, ApiError> {
        let query = &request.query;
        let seconds =
            query.bounded_number("every", SILENCE_SECONDS_DEFAULT, SILENCE_SECONDS_MAX)?;
        let client = request.client;
        let is_alert_service = query.is_set("sends") && client.access == Access::Owner;
        Ok(HealthStream { client, silence_ms_max: seconds * 1_000, is_alert_service, sent: None })
    }

    /// Waits for the next event. `None` if the client's token has been revoked.
    pub(crate) async fn next(&mut self, service: &ApiState) -> Option<Vec<u8>> {
        let handle = &service.handle;
        loop {
            if !stream::may_still_read(service, self.client) {
                return None;
            }

            let now = handle.now();
            let (event, holds_until) = present_event(service, now);
            if self.is_alert_service
                && handle.engine().node().is_ok_and(|node| node.watchers().has_client(now.mono))
            {
                handle.alert_service.on_poll(holds_until);
            }

            let should_send =
                self.sent.is_none_or(|(sent, repeat_at)| sent != event || now.mono >= repeat_at);
            if should_send {
                self.sent = Some((event, period_end(now.mono, self.silence_ms_max)));
                let json = serde_json::to_string(&Document::new(HealthEvent::SCHEMA, event));
                return Some(format!("data: {}\n\n", json.expect("it is plain data")).into_bytes());
            }

            // The tick comes within a second after the time that is asked for.
            handle.ticker.request_at(now.mono, Monotonic(holds_until.0 - 1));
            handle.ticker.next().await;
        }
    }
}

/// The event for this time, and until when it holds.
pub(crate) fn present_event(service: &ApiState, now: Now) -> (HealthEvent, Monotonic) {
    if let Some((event, holds_until)) = service.health_event.get()
        && now.mono < holds_until
    {
        return (event, holds_until);
    }

    service.refresh_node_problems();
    let engine = service.handle.engine();
    let (verdict, facts) = engine.judge(now);
    let node = engine.node().ok();
    let event = HealthEvent {
        health: verdict.health,
        masternode: facts.map(|facts| facts.status.masternode),
        digest: digest_situation(service, &verdict, node, now),
    };

    // A node that watches other boards uses the brisk pace, so that their owners learn of an outage
    // sooner.
    let is_watcher = node.is_some_and(|node| node.watchers().watches_others());
    let pace = if is_watcher { IdlePace::BRISK } else { IdlePace::of(engine.network()) };
    let shared = (event, period_end(now.mono, pace.tick_ms));
    service.health_event.set(Some(shared));
    shared
}

/// A hash of what the alert service acts on. The texts of reasons are left out, since many of them
/// count the time.
fn digest_situation(service: &ApiState, verdict: &Verdict, node: Option<&Node>, now: Now) -> Hash {
    let codes = Vec::from_iter(verdict.reasons.iter().map(|reason| &reason.code));
    let node_situation = node.map(|node| {
        let presence = node.presence();
        let watchers = node.watchers();
        let settings = &service.handle.settings;
        let owner = settings.describe_own_owner(node, now.mono);
        let delegation = DelegationDocument::new(node, now.mono, &owner.contacts, |_| None);
        let known = presence.known_members().map(|(key, _)| key);
        let away = Vec::from_iter(known.filter(|key| presence.away(key).is_some()));

        // Whose turn it is to send an alert depends on the time, so the digest does too.
        let alerts_wait_at = watchers.has_alerts_to_send(presence, now.wall).then_some(now.mono.0);
        let alert_settings = (watchers.own_request(), settings.in_force().follow.clone());
        let alerts = (alerts_wait_at, delegation);
        (node.newest_seal().index, owner, alert_settings, away, presence.cut_off(), alerts)
    });

    let json =
        serde_json::to_vec(&(verdict.health, codes, node_situation)).expect("it is plain data");
    hash("situation", &[&json])
}

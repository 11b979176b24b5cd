//! Notices when the owner's monitors go down or up, for a `watch` that gets no alerts from the node.

use std::collections::BTreeSet;

use hypernode_cli_support::input::api::ApiClient;
use hypernode_core::types::clock::Timestamp;
use hypernode_monitors::document::{MonitorDocument, MonitorState, MonitorsDocument};
use hypernode_services::alerts::message::{Event, OwnerMessage};
use hypernode_units::date;

/// The names of the owner's monitors that were reported as down.
#[derive(Default)]
pub(super) struct DownMonitors(BTreeSet<String>);

impl DownMonitors {
    /// Asks the node, and returns a message for each change.
    pub(super) fn poll(&mut self, api: &ApiClient, now: u64) -> Vec<OwnerMessage> {
        let Ok(MonitorsDocument { mut monitors, .. }) = api.fetch_json("/v1/monitors?history=0")
        else {
            return Vec::new();
        };
        monitors.retain(|monitor| monitor.own);
        self.0.retain(|name| monitors.iter().any(|monitor| monitor.summary.name == *name));
        monitors.into_iter().filter_map(|monitor| self.note_change(monitor, now)).collect()
    }

    fn note_change(&mut self, monitor: MonitorDocument, now: u64) -> Option<OwnerMessage> {
        let MonitorDocument { summary, target, reason, .. } = monitor;
        let name = summary.name;
        let (event, at, text) = match summary.state {
            MonitorState::Down if self.0.insert(name.clone()) => {
                let at = summary.down_since.unwrap_or(Timestamp::from_secs(now));
                let title = if target.is_empty() { name } else { format!("{name} ({target})") };
                let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
                let text = format!("{title} is down since {}{reason}.", date::format_in_words(at));
                (Event::MonitorDown, at.0 / 1000, text)
            }
            MonitorState::Up if self.0.remove(&name) => {
                (Event::MonitorUp, now, format!("{name} is up again."))
            }
            _ => return None,
        };
        Some(OwnerMessage { event, member: Some(summary.member), at, text })
    }
}

//! Whether anybody would tell the owner when something is wrong, in the words of `status` and
//! `check`.

use hypernode_core::contract::status::{AlertStatus, Status};

use crate::base::text::date;
use crate::base::text::number::format_count;
use crate::shell::http::contact::{why_not_public, why_unusable};

/// The command that enables alerts on a board.
pub(crate) const START_WATCH_COMMAND: &str = "`sudo systemctl enable --now hypernode-watch`";
/// A node picks its watchers within this time after its start.
const PICK_WATCHERS_WITHIN_MS: u64 = 90_000;

/// How serious a statement about alerts is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Severity {
    Good,
    /// Alerts are limited, but the owner may intend that.
    Note,
    /// The owner has asked for messages, and would not get them.
    Warning,
}

/// A statement about alerts: its severity, its text, and an optional advice.
pub(crate) type AlertStatement = (Severity, String, Option<&'static str>);

/// Describes which alerts the owner would get. The list is empty if the node is too old to report
/// that.
pub(crate) fn describe(status: &Status) -> Vec<AlertStatement> {
    let Some(alerts) = &status.alerts else { return Vec::new() };
    if let Some(why) = alerts.contact.as_ref().and_then(why_unusable) {
        let advice = "correct `contact` in the configuration, and restart the node";
        return vec![(Severity::Warning, format!("your contact cannot work: {why}"), Some(advice))];
    }
    let mut describe = Vec::new();
    match alerts.contact.as_ref().map(why_not_public) {
        None => {
            let text = "nobody would tell you when something is wrong: no contact is set";
            describe.push((
                Severity::Note,
                text.to_owned(),
                Some("set one on the page, or set `contact` in the configuration and restart the node"),
            ));
        }
        Some(Some(why)) => {
            let text = format!("nobody would tell you when this board vanishes: {why}");
            describe.push((Severity::Note, text, None));
        }
        Some(_) if status.peers.masternodes == 0 && !alerts.watchers.is_empty() => {
            let text = "it is unknown whether anybody would tell you when this board vanishes: no other member is connected";
            describe.push((Severity::Warning, text.to_owned(), None));
        }
        Some(_) if status.ledger.is_some() => describe.push(describe_strangers(status, alerts)),
        Some(_) => {
            describe.push(describe_watchers(alerts, status.uptime_ms < PICK_WATCHERS_WITHIN_MS))
        }
    }
    if let Some(error) = &alerts.error {
        let text = format!("this board cannot send a message: {error}");
        let advice = "see `journalctl -u hypernode-watch`, or without the package the node's log";
        describe.push((Severity::Warning, text, Some(advice)));
    } else if alerts.reaches_contact {
        describe.push((
            Severity::Good,
            "this board tells you about its own troubles".to_owned(),
            None,
        ));
    } else if alerts.contact.is_some() && !alerts.is_sending {
        let text = "nobody would tell you about troubles of this node: it sends no messages";
        describe.push((Severity::Note, text.to_owned(), Some(START_WATCH_COMMAND)));
    }
    let muted = alerts
        .muted_until
        .map(|until| format!("nobody writes to you until {}", date::format_in_words(until)));
    describe.extend(
        muted.map(|text| (Severity::Note, text, Some("`hypernode watch --mute 0s` ends that"))),
    );
    describe
}

/// Like [`describe_watchers`], on a public network: the owner neither knows them nor can ask them.
fn describe_strangers(status: &Status, alerts: &AlertStatus) -> AlertStatement {
    if !alerts.watchers.is_empty() {
        let members = format_count(alerts.watchers.len() as u64, "other member");
        return (
            Severity::Good,
            format!("{members} would tell you when this board vanishes"),
            None,
        );
    }
    let (severity, why, advice) = if !status.masternode {
        (Severity::Note, "others watch it only while it is registered", None)
    } else if !alerts.cannot_send.is_empty() {
        let advice = "few boards can send mail; use an https contact, such as one at ntfy.sh";
        (Severity::Warning, "the other members cannot send to your contact", Some(advice))
    } else {
        let is_young = status.uptime_ms < PICK_WATCHERS_WITHIN_MS;
        let severity = if is_young { Severity::Note } else { Severity::Warning };
        (severity, "no member that sends messages was found yet", None)
    };
    (severity, format!("nobody would tell you when this board vanishes: {why}"), advice)
}

/// Describes which members would alert the owner if this node went offline.
fn describe_watchers(alerts: &AlertStatus, is_young: bool) -> AlertStatement {
    let (able, unable) = (alerts.watchers.join(", "), alerts.cannot_send.join(", "));
    let nobody = "nobody would tell you when this board vanishes";
    match (able.is_empty(), unable.is_empty()) {
        (false, true) => {
            (Severity::Good, format!("{able} would tell you when this board vanishes"), None)
        }
        (false, false) => (
            Severity::Good,
            format!(
                "{able} would tell you when this board vanishes; {unable} cannot send to your contact"
            ),
            None,
        ),
        (true, false) => (
            Severity::Warning,
            format!("{nobody}: {unable} cannot send to your contact"),
            Some(
                "mail needs an account on their boards, and an https contact needs none; `hypernode check` there says more",
            ),
        ),
        (true, true) if is_young => {
            (Severity::Note, format!("{nobody}: no member that sends messages was found yet"), None)
        }
        (true, true) => (
            Severity::Warning,
            format!("{nobody}: no other member sends messages"),
            Some("ask one to run `sudo systemctl enable --now hypernode-watch`"),
        ),
    }
}

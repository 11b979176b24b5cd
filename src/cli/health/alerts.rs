//! Whether anybody would tell the owner when something is wrong, in the words of `status` and `check`.

use hypernode_core::contract::status::{AlertStatus, Status};

use crate::cli::text::date;

/// How an owner lets a board send messages.
pub const START_WATCH: &str = "`sudo systemctl enable --now hypernode-watch`";
/// A node picks its watchers within this time after its start.
const PICK_MS: u64 = 90_000;

/// How much a fact matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Weight {
    Good,
    /// The owner may want it so.
    Note,
    /// The owner has asked for messages, and would not get them.
    Warning,
}

/// A fact, and what to do about it.
pub type Fact = (Weight, String, Option<&'static str>);

/// What there is to say. Nothing for a node of a version that does not tell it.
pub fn facts(status: &Status) -> Vec<Fact> {
    let Some(alerts) = &status.alerts else { return Vec::new() };
    let mut facts = Vec::new();
    match &alerts.contact {
        None => {
            let text = "nobody would tell you when something is wrong: no contact is set";
            facts.push((
                Weight::Note,
                text.to_owned(),
                Some("set `contact` in the configuration, and restart the node"),
            ));
        }
        Some(contact) if !contact.is_public() => {
            let text = "nobody would tell you when this board vanishes: other members do not write to a contact in a private network, or with a port";
            facts.push((Weight::Note, text.to_owned(), None));
        }
        Some(_) if status.peers.masternodes == 0 && !alerts.watchers.is_empty() => {
            let text = "it is unknown whether anybody would tell you when this board vanishes: no other member is connected";
            facts.push((Weight::Warning, text.to_owned(), None));
        }
        Some(_) => facts.push(watchers(alerts, status.uptime_ms < PICK_MS)),
    }
    if let Some(error) = &alerts.error {
        let text = format!("this board cannot send a message: {error}");
        facts.push((Weight::Warning, text, Some("see `journalctl -u hypernode-watch`")));
    } else if alerts.reaches_contact {
        facts.push((Weight::Good, "this board tells you about its own troubles".to_owned(), None));
    } else if alerts.contact.is_some() && !alerts.is_sending {
        let text = "nobody would tell you about troubles of this node: it sends no messages";
        facts.push((Weight::Note, text.to_owned(), Some(START_WATCH)));
    }
    let muted = alerts
        .muted_until
        .map(|until| format!("nobody writes to you until {}", date::in_words(until)));
    facts.extend(
        muted.map(|text| (Weight::Note, text, Some("`hypernode watch --mute 0s` ends that"))),
    );
    facts
}

/// Who would write when this node vanishes.
fn watchers(alerts: &AlertStatus, is_young: bool) -> Fact {
    let (able, unable) = (alerts.watchers.join(", "), alerts.cannot_send.join(", "));
    let nobody = "nobody would tell you when this board vanishes";
    match (able.is_empty(), unable.is_empty()) {
        (false, true) => {
            (Weight::Good, format!("{able} would tell you when this board vanishes"), None)
        }
        (false, false) => (
            Weight::Good,
            format!(
                "{able} would tell you when this board vanishes; {unable} cannot send to your contact"
            ),
            None,
        ),
        (true, false) => (
            Weight::Warning,
            format!("{nobody}: {unable} cannot send to your contact"),
            Some(
                "mail needs an account on their boards, and an https contact needs none; `hypernode check` there says more",
            ),
        ),
        (true, true) if is_young => {
            (Weight::Note, format!("{nobody}: no member that sends messages was found yet"), None)
        }
        (true, true) => (
            Weight::Warning,
            format!("{nobody}: no other member sends messages"),
            Some("ask one to run `sudo systemctl enable --now hypernode-watch`"),
        ),
    }
}

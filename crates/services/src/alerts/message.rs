//! A message, and where it goes.

use std::fmt;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::text::plain;
use hypernode_core::types::watch::Occasion;
use hypernode_node::api_types::{NoticeDocument, OwnerDocument};
use hypernode_units::date;
use serde::{Deserialize, Serialize};

/// What a message is about. Programs find the name in `HN_EVENT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    MemberAway,
    MemberBack,
    /// This node reaches at most half of the others.
    CutOff,
    /// This home was without power or internet, and nobody could say so at the time.
    Outage,
    /// A problem that was reported earlier has ended.
    Over,
    SlotMissed,
    SealLate,
    DecisionOpen,
    Disk,
    Clock,
    Update,
    /// Anything else for which the node does not do its work.
    Trouble,
    Test,
    MonitorDown,
    MonitorUp,
    /// The certificate of a monitor's target ends soon.
    Certificate,
}

/// A message for an owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerMessage {
    pub event: Event,
    /// The member that the message is about, if any.
    pub member: Option<String>,
    /// When the event happened, in Unix seconds.
    pub at: u64,
    pub text: String,
}

/// A message with its recipient.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Envelope {
    pub message: OwnerMessage,
    pub subject: String,
    /// The member whose owner gets the message, or `None` for our own owner.
    pub recipient: Option<String>,
    /// Only our own owner can be without a contact.
    pub contact: Option<Contact>,
    #[serde(skip)]
    pub source: Source,
}

/// Who wants a message sent, and must learn what has become of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Source {
    #[default]
    Outbox,
    /// The node, as a watcher of this member.
    Notice(PublicKey, Occasion),
    /// Another board, which cannot reach its owner itself.
    Delegated { id: Hash, is_notice: bool },
    /// The node's monitors, with the alert's ticket.
    Monitors(u64),
    /// The owner's other contact has the message already. The number tells such copies apart.
    Owed(u64),
}

impl Envelope {
    /// Addresses a message of the outbox to our own owner.
    pub(crate) fn new(message: OwnerMessage, contact: Option<Contact>) -> Envelope {
        let member = message.member.as_deref().unwrap_or_default();
        let subject = default_subject(&message.event.to_string(), member);
        Envelope { message, subject, recipient: None, contact, source: Source::Outbox }
    }

    /// The message that the node wants sent as a watcher.
    pub(crate) fn from_notice(notice: &NoticeDocument, text: String) -> Envelope {
        let NoticeDocument { member, at, .. } = notice;
        let event = match notice.event {
            Occasion::Away => Event::MemberAway,
            Occasion::Back => Event::MemberBack,
            Occasion::Test => Event::Test,
        };
        let message = OwnerMessage { event, member: Some(member.clone()), at: at.0 / 1000, text };
        Envelope {
            recipient: (!notice.own).then(|| member.clone()),
            source: Source::Notice(notice.public_key, notice.event),
            ..Envelope::new(message, Some(notice.contact.clone()))
        }
    }

    /// Makes sure that the subject and the text say which of the owner's boards they are about.
    pub(crate) fn with_board_name(mut self, owner: &OwnerDocument) -> Envelope {
        let Some(name) = &owner.board_name else { return self };

        self.subject = match self.subject.strip_prefix(&format!("{} ", owner.member)) {
            Some(rest) => format!("{name} {rest}"),
            None => format!("{name}: {}", self.subject),
        };
        let phrases_with_name = [format!("board {name} "), format!("on {name}.")];
        if !phrases_with_name.iter().any(|phrase| self.message.text.contains(phrase)) {
            self.message.text = format!("{name}: {}", self.message.text);
        }
        self
    }

    pub(crate) fn has_same_destination(&self, other: &Envelope) -> bool {
        self.recipient == other.recipient && self.contact == other.contact
    }

    /// The owner who gets the message.
    pub(crate) fn find_owner<'a>(&self, owners: &'a [OwnerDocument]) -> Option<&'a OwnerDocument> {
        match &self.recipient {
            Some(member) => owners.iter().find(|owner| !owner.own && owner.member == *member),
            None => owners.iter().find(|owner| owner.own),
        }
    }
}

impl OwnerMessage {
    /// Formats the message as a line with its time.
    pub fn line(&self) -> String {
        format!("{}  {}", date::format_to_second(Timestamp::from_secs(self.at)), plain(&self.text))
    }

    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }
}

impl fmt::Display for Event {
    /// Writes the name that the event has in JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The subject of a message that brings none. `tell` takes any text as the name of an event.
pub(super) fn default_subject(event: &str, member: &str) -> String {
    match event {
        "member_away" => format!("{member} is away"),
        "member_back" => format!("{member} is back"),
        "outage" => format!("{member} was away"),
        _ => event.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_alert_names_the_board_once() {
        let owner = OwnerDocument {
            member: "B39X".to_owned(),
            board_name: Some("Attic".to_owned()),
            ..OwnerDocument::default()
        };
        let alert = |event, text: &str| {
            let member = Some(owner.member.clone());
            let message = OwnerMessage { event, member, at: 0, text: text.to_owned() };
            let named = Envelope::new(message, None).with_board_name(&owner);
            assert_eq!(named.message.member.as_deref(), Some("B39X"), "programs get the address");
            [named.subject, named.message.text]
        };

        let back = "Your board Attic is back.";
        assert_eq!(alert(Event::MemberBack, back), ["Attic is back", back]);
        assert_eq!(alert(Event::Disk, "It is full."), ["Attic: disk", "Attic: It is full."]);
    }
}

//! What members say to each other so that they notice when one of them has vanished, and can tell
//! its owner (`docs/protocol.md` §15).

use serde::{Deserialize, Serialize};

use super::clock::Timestamp;
use super::contact::Contact;
use super::key::{PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::network::Network;

/// What has become of an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Delivery {
    Sent,
    /// The program that sends messages needs a contact, and the owner has set none.
    NoContact,
    Failed,
}

/// Whatever members say about each other is ignored if it is dated further than this ahead of our
/// clock.
pub const AHEAD_MS: u64 = 60_000;

/// The most members that one member can ask to alert its owner.
pub const WATCHERS_MAX: usize = 3;

/// A message with which members find out who is online, and arrange alerts to owners.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchMessage {
    /// Asks who has heard from this member since the sender lost contact with it at `lost_at`.
    Search { member: PublicKey, lost_at: Timestamp },
    /// A member proves that it is online, or announces that it is shutting down.
    LifeSign(LifeSign),
    /// The sender gives the receiver its owner's contact for alerts, or withdraws it.
    Entrust(WatcherAssignment),
    /// A watcher has sent an alert to the owner of a member.
    Told(Told),
}

/// A signed proof that a member was online at a time. Anybody can forward it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LifeSign {
    pub member: PublicKey,
    pub at: Timestamp,
    /// Whether the member was being shut down or restarted on purpose.
    pub is_leaving: bool,
    /// Whether a program on the member's machine can send alerts to owners.
    pub can_tell: bool,
    /// The member's signature: sign("life", time ‖ is leaving ‖ can tell).
    pub signature: Signature,
}

/// Where the owner of a member wants to get alerts, and which members are to send them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WatcherAssignment {
    /// Where to send alerts, or `None` if the receiver is not, or no longer, to send any.
    pub contact: Option<Contact>,
    /// At most [`WATCHERS_MAX`] members, of which the first that is able sends the alert.
    pub watchers: Vec<PublicKey>,
    /// No alerts are sent before this time.
    pub muted_until: Timestamp,
    /// When the owner last asked for a test alert.
    pub tested_at: Timestamp,
}

/// The reason for an alert to the owner of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Occasion {
    /// The node has vanished, or was switched off.
    Away,
    /// The node is online again.
    Back,
    /// The owner has asked for a test alert, to see whether it arrives.
    Test,
}

/// A member's signed statement that it has sent an alert to the owner of another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told {
    /// The member whose owner was alerted.
    pub member: PublicKey,
    pub occasion: Occasion,
    pub at: Timestamp,
    pub by: PublicKey,
    /// The signature of `by`: sign("told", member ‖ occasion ‖ time).
    pub signature: Signature,
}

/// An alert that a client of this node is to send to the owner of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Notice {
    pub member: PublicKey,
    pub contact: Contact,
    pub occasion: Occasion,
    /// The time of the event that the alert reports.
    pub at: Timestamp,
    /// Whether the member had said goodbye: it was switched off, and did not lose its power.
    pub is_leaving: bool,
}

/// The request with which a client polls the node for alerts to send, or mutes or tests them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WatchCall {
    /// Whether the client can send alerts to owners.
    pub can_tell: bool,
    /// The alerts that the client has sent since its last request.
    pub sent: Vec<(PublicKey, Occasion)>,
    /// Mutes the alerts to this node's owner until this time.
    pub mute_until: Option<Timestamp>,
    /// Whether this node's owner asks for a test alert.
    pub is_test: bool,
}

/// Which kinds of alerts a member can send to another's owner. By default all are assumed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sending {
    pub mail: bool,
    pub pages: bool,
    /// Whether the sender's last alert to the receiver's owner has failed.
    pub has_failed: bool,
}

/// A client's report of which kinds of alerts it can send, and which alerts have failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SendingReport {
    pub mail: bool,
    pub pages: bool,
    /// The members to whose owners the client's last alert has failed.
    #[serde(default)]
    pub failed: Vec<PublicKey>,
    /// Why the client's most recent alert has failed. Null if it has not.
    #[serde(default)]
    pub error: Option<String>,
}

impl Sending {
    /// Whether a message to this contact can be expected to arrive.
    pub(crate) fn reaches(&self, contact: &Contact) -> bool {
        !self.has_failed && self.has_channel_for(contact)
    }

    /// Whether the member can send to contacts of this kind.
    pub(crate) fn has_channel_for(&self, contact: &Contact) -> bool {
        if contact.web_host().is_some() { self.pages } else { self.mail }
    }
}

impl LifeSign {
    /// Signs that we are online at this time. The flags are those of [`LifeSign`].
    pub fn sign(
        (key, network, verifier): (&SecretKey, &Network, &Verifier),
        at: Timestamp,
        is_leaving: bool,
        can_tell: bool,
    ) -> LifeSign {
        let time = at.0.to_be_bytes();
        let flags = [u8::from(is_leaving), u8::from(can_tell)];
        let signature = verifier.sign(key, Purpose::Life, &network.id(), &[&time, &flags]);
        LifeSign { member: key.public(), at, is_leaving, can_tell, signature }
    }

    /// Whether the member has signed it, for this network.
    pub fn is_signed(&self, network: &Network, verifier: &Verifier) -> bool {
        let flags = [u8::from(self.is_leaving), u8::from(self.can_tell)];
        let parts: [&[u8]; 2] = [&self.at.0.to_be_bytes(), &flags];
        verifier.verify(&self.member, Purpose::Life, &network.id(), &parts, &self.signature)
    }
}

impl Told {
    /// Signs that we have sent an alert to the owner of `member`.
    pub fn sign(
        (key, network, verifier): (&SecretKey, &Network, &Verifier),
        member: PublicKey,
        occasion: Occasion,
        at: Timestamp,
    ) -> Told {
        let parts: [&[u8]; 3] = [&member.0, &[occasion as u8], &at.0.to_be_bytes()];
        let signature = verifier.sign(key, Purpose::Told, &network.id(), &parts);
        Told { member, occasion, at, by: key.public(), signature }
    }

    /// Whether the member who says so has signed it, for this network.
    pub fn is_signed(&self, network: &Network, verifier: &Verifier) -> bool {
        let parts: [&[u8]; 3] = [&self.member.0, &[self.occasion as u8], &self.at.0.to_be_bytes()];
        verifier.verify(&self.by, Purpose::Told, &network.id(), &parts, &self.signature)
    }
}

impl Occasion {
    /// The name of the occasion in JSON, and for the programs that send alerts.
    pub fn name(self) -> &'static str {
        match self {
            Occasion::Away => "member_away",
            Occasion::Back => "member_back",
            Occasion::Test => "test",
        }
    }
}

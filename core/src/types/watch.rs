//! What members say to each other so that they notice when one of them has vanished, and can tell its owner (`docs/protocol.md` §15).

use serde::{Deserialize, Serialize};

use super::clock::Timestamp;
use super::contact::Contact;
use super::key::{PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::network::Network;

/// Whatever members say about each other is ignored if it is dated further than this ahead of our clock.
pub const AHEAD_MS: u64 = 60_000;

/// How many members a member can ask to write to its owner.
pub const WATCHERS_MAX: usize = 3;

/// Everything that members say to each other about who is there. All of it has the same kind of frame.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchMessage {
    /// Who is connected to this member, or has heard of it since then? The sender has lost it.
    Search { member: PublicKey, lost_at: Timestamp },
    /// A member shows that it is there, or that it is leaving.
    LifeSign(LifeSign),
    /// The sender leaves a contact with the receiver, or takes it back.
    Entrust(Entrusted),
    /// Somebody has written to the owner of a member.
    Told(Told),
}

/// A signed proof that a member was there at a time. Whoever holds it can pass it on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LifeSign {
    pub member: PublicKey,
    pub at: Timestamp,
    /// Whether it was being switched off, or started again, on purpose.
    pub is_leaving: bool,
    /// Whether a program on its machine can write to owners.
    pub can_tell: bool,
    /// sign("life", time ‖ is leaving ‖ can tell).
    pub signature: Signature,
}

/// Where the owner of a member wants to be told, and who is to do it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Entrusted {
    /// Nothing when the receiver has to do nothing, or nothing any more.
    pub contact: Option<Contact>,
    /// Who is to write there: the first of them who can. At most [`WATCHERS_MAX`].
    pub watchers: Vec<PublicKey>,
    /// Nobody writes before this time.
    pub muted_until: Timestamp,
    /// When the owner last asked for a message, to see whether one arrives.
    pub tested_at: Timestamp,
}

/// What an owner is told about a board of theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Occasion {
    /// It has vanished, or was switched off.
    Away,
    /// It is back.
    Back,
    /// Nothing has happened. The owner wants to see whether messages arrive.
    Test,
}

/// The signed word of a member that it has written to the owner of another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told {
    /// Whose owner knows it.
    pub member: PublicKey,
    pub occasion: Occasion,
    pub at: Timestamp,
    pub by: PublicKey,
    /// sign("told", member ‖ occasion ‖ time).
    pub signature: Signature,
}

/// A message that a client of this node is to write to somebody's owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Notice {
    pub member: PublicKey,
    pub contact: Contact,
    pub occasion: Occasion,
    /// When it happened.
    pub at: Timestamp,
    /// Whether the member had said goodbye: it was switched off, and did not lose its power.
    pub is_leaving: bool,
}

/// What a client that watches says and wants.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WatchCall {
    /// It can write to owners.
    pub can_tell: bool,
    /// It has written these messages since it last asked.
    pub sent: Vec<(PublicKey, Occasion)>,
    /// Nobody is to write to our own owner until then.
    pub mute_until: Option<Timestamp>,
    /// Our own owner wants to see whether a message arrives.
    pub is_test: bool,
}

/// What a member can send to the owner of another one. A member that does not say it is taken to send everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sending {
    pub mail: bool,
    pub pages: bool,
    /// Whether its last message to that owner has failed.
    pub has_failed: bool,
}

/// What the client that writes to owners can send.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SendingReport {
    pub mail: bool,
    pub pages: bool,
    /// The members to whose owners its last message has failed.
    #[serde(default)]
    pub failed: Vec<PublicKey>,
    /// Why its last message to anybody has failed; null if it has not.
    #[serde(default)]
    pub error: Option<String>,
}

impl Sending {
    /// Whether a message to this contact can be expected to arrive.
    pub(crate) fn reaches(&self, contact: &Contact) -> bool {
        !self.has_failed && if contact.web_host().is_some() { self.pages } else { self.mail }
    }
}

impl LifeSign {
    /// Signs that we are there. `is_leaving` and `can_tell` are as in [`LifeSign`].
    pub fn sign(
        (key, network, verifier): (&SecretKey, &Network, &Verifier),
        at: Timestamp,
        is_leaving: bool,
        can_tell: bool,
    ) -> LifeSign {
        let (time, flags) = (at.0.to_be_bytes(), [u8::from(is_leaving), u8::from(can_tell)]);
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
    /// Signs that we have written to the owner of `member`.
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
    /// Its name in documents, and for programs that write to owners.
    pub fn name(self) -> &'static str {
        match self {
            Occasion::Away => "member_away",
            Occasion::Back => "member_back",
            Occasion::Test => "test",
        }
    }
}

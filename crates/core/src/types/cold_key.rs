//! Orders to replace a member's keys, and the messages about them (`docs/protocol/04-keys.md`).
//!
//! The member's owner signs such an order with the *cold key*, which is kept away from the board.

use serde::{Deserialize, Serialize};

use super::hash::Hash;
use super::hex;
use super::key::{PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::name::Name;

/// The topic of the records that hold orders signed by cold keys.
pub const TOPIC: &str = "cold-key";
/// The most cold-key orders for one member. This bounds what a faulty member makes others store.
pub const ORDERS_MAX: u64 = 64;

/// Which of a member's two keys a cold-key order replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// The new key replaces the one with which the member's node signs.
    Board,
    /// The new key replaces the cold key, which the owner keeps offline.
    Cold,
}

/// An order by a member's cold key to use a new key. That signs too, to prove its ownership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyReplacement {
    pub role: Role,
    /// The member's orders are numbered from 1. The first one names the node's current key.
    pub number: u64,
    pub cold: PublicKey,
    pub named: PublicKey,
    /// The signatures of `cold` and of `named`, in this order.
    pub signatures: [Signature; 2],
}

/// A message between a member and a new node that is to replace another by means of a cold key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColdMessage {
    /// Asks which member has this cold key.
    Ask(PublicKey),
    /// Asks the member to write an order into the chain.
    Order(Box<KeyReplacement>),
    Answer(Result<ColdAnswer, ColdRefusal>),
}

/// What a member knows of a cold key and of the board that it would replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColdAnswer {
    pub cold: ColdKey,
    /// Whether the node to be replaced is the one that answers, or is connected with it.
    pub is_running: bool,
    /// Whether the other voters have too little weight to seal without the node to be replaced.
    pub is_needed: bool,
}

/// The cold key of a member, as sealed records have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColdKey {
    pub key: PublicKey,
    /// The sequence number of the member's last cold-key order.
    pub number: u64,
    pub name: Option<Name>,
    /// The key with which the member's node is registered at present.
    pub board: PublicKey,
    /// The key that is to replace `board`, while the members are voting on that.
    pub wanted: Option<PublicKey>,
}

/// Why a cold-key order is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColdRefusal {
    /// No member has this cold key.
    Unknown,
    /// The new key in the order has been used before.
    Used,
    /// The member has had [`ORDERS_MAX`] orders.
    TooMany,
    /// A signature or the number is wrong.
    Invalid,
    /// The node lacks records, cannot write, or has written another order that is not sealed yet.
    Later,
}

impl KeyReplacement {
    /// Signs with the cold key and with the key that it names.
    pub fn sign(
        role: Role,
        number: u64,
        keys: [&SecretKey; 2],
        network_id: &Hash,
    ) -> KeyReplacement {
        let [cold, named] = keys.map(SecretKey::public);
        let unsigned =
            KeyReplacement { role, number, cold, named, signatures: [Signature([0; 64]); 2] };
        let text = unsigned.signed_text();
        let signatures = keys.map(|key| key.sign(Purpose::ColdKey, network_id, &[text.as_bytes()]));
        KeyReplacement { signatures, ..unsigned }
    }

    /// The text of the record in which this order is written into the chain.
    pub fn to_text(&self) -> String {
        let [first, second] = self.signatures.map(|signature| hex::encode(&signature.0));
        format!("{} {first} {second}", self.signed_text())
    }

    pub(crate) fn parse(text: &str) -> Option<KeyReplacement> {
        let words: Vec<&str> = text.splitn(6, ' ').collect();
        let [role, number, cold, named, first, second] = words[..] else { return None };
        let role = [Role::Board, Role::Cold].into_iter().find(|known| known.as_str() == role)?;
        Some(KeyReplacement {
            role,
            number: number.parse().ok()?,
            cold: cold.parse().ok()?,
            named: named.parse().ok()?,
            signatures: [
                Signature(hex::decode_array(first).ok()?),
                Signature(hex::decode_array(second).ok()?),
            ],
        })
    }

    pub(crate) fn is_signed(&self, network_id: &Hash, verifier: &Verifier) -> bool {
        let text = self.signed_text();
        [self.cold, self.named].iter().zip(&self.signatures).all(|(key, signature)| {
            verifier.verify(key, Purpose::ColdKey, network_id, &[text.as_bytes()], signature)
        })
    }

    fn signed_text(&self) -> String {
        format!("{} {} {} {}", self.role.as_str(), self.number, self.cold, self.named)
    }
}

impl Role {
    fn as_str(self) -> &'static str {
        match self {
            Role::Board => "board",
            Role::Cold => "cold",
        }
    }
}

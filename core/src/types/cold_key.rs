//! What the owner of a member signs with the key that it keeps away from its board (`docs/protocol/04-keys.md`).

use serde::{Deserialize, Serialize};

use super::hash::Hash;
use super::hex;
use super::key::{PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::name::Name;

/// The topic of the records that hold orders.
pub const TOPIC: &str = "cold-key";
/// The most orders for one member. This bounds what a faulty one can make the others remember and write.
pub const ORDERS_MAX: u64 = 64;

/// What a key that an order names is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// It takes the place of the key on the board.
    Board,
    /// It takes the place of the cold key.
    Cold,
}

/// A cold key names another key. That one signs too, so nobody can name a key that is not theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColdOrder {
    pub role: Role,
    /// One more than that of the member's order before. The first has 1, and names the key that is on the board.
    pub number: u64,
    pub cold: PublicKey,
    pub named: PublicKey,
    /// By these two keys.
    pub signatures: [Signature; 2],
}

/// What a new board and a member say to each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColdMessage {
    /// Whose cold key is this?
    Ask(PublicKey),
    /// Asks the member to write an order into the chain.
    Order(Box<ColdOrder>),
    Answer(Result<ColdAnswer, ColdRefusal>),
}

/// What a member knows of a cold key and of the board that it would replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColdAnswer {
    pub cold: ColdKey,
    /// Whether that board is the one that answers, or is connected with it.
    pub is_running: bool,
    /// Whether the other voters have too little weight to seal without it.
    pub is_needed: bool,
}

/// The cold key of a member, as sealed records have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColdKey {
    pub key: PublicKey,
    /// The number of the last order.
    pub number: u64,
    pub name: Option<Name>,
    /// The key that is registered.
    pub board: PublicKey,
    /// The key that the members are voting into its place.
    pub wanted: Option<PublicKey>,
}

/// Why an order does not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColdRefusal {
    /// This is the cold key of no member.
    Unknown,
    /// The key that it names has been in use.
    Used,
    /// The member has had [`ORDERS_MAX`] orders.
    TooMany,
    /// A signature or the number is wrong.
    Invalid,
    /// The node lacks records, cannot write, or has written another order that is not sealed yet.
    Later,
}

impl ColdOrder {
    /// Signs with the cold key and with the key that it names.
    pub fn sign(role: Role, number: u64, keys: [&SecretKey; 2], network_id: &Hash) -> ColdOrder {
        let [cold, named] = keys.map(SecretKey::public);
        let unsigned = ColdOrder { role, number, cold, named, signatures: [Signature([0; 64]); 2] };
        let text = unsigned.signed_text();
        let signatures = keys.map(|it| it.sign(Purpose::ColdKey, network_id, &[text.as_bytes()]));
        ColdOrder { signatures, ..unsigned }
    }

    /// The content of its record.
    pub fn to_text(&self) -> String {
        let [first, second] = self.signatures.map(|it| hex::encode(&it.0));
        format!("{} {first} {second}", self.signed_text())
    }

    pub(crate) fn parse(text: &str) -> Option<ColdOrder> {
        let words: Vec<&str> = text.splitn(6, ' ').collect();
        let [role, number, cold, named, first, second] = words[..] else { return None };
        let role = [Role::Board, Role::Cold].into_iter().find(|it| it.word() == role)?;
        let signature = |text| hex::decode_array(text).ok().map(Signature);
        Some(ColdOrder {
            role,
            number: number.parse().ok()?,
            cold: cold.parse().ok()?,
            named: named.parse().ok()?,
            signatures: [signature(first)?, signature(second)?],
        })
    }

    pub(crate) fn is_signed(&self, network_id: &Hash, verifier: &Verifier) -> bool {
        let text = self.signed_text();
        [self.cold, self.named].iter().zip(&self.signatures).all(|(key, signature)| {
            verifier.verify(key, Purpose::ColdKey, network_id, &[text.as_bytes()], signature)
        })
    }

    fn signed_text(&self) -> String {
        format!("{} {} {} {}", self.role.word(), self.number, self.cold, self.named)
    }
}

impl Role {
    fn word(self) -> &'static str {
        match self {
            Role::Board => "board",
            Role::Cold => "cold",
        }
    }
}

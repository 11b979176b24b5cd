//! The signed messages of masternodes, which blocks put in order (`docs/protocol.md` §7).
//!
//! In the code such a message is a [`Tx`], for transaction. `PeerMessage` is what two peers send each
//! other.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::address::Address;
use super::clock::Round;
use super::codec::{self, CodecError};
use super::decision::Decision;
use super::evidence::{Evidence, Offence};
use super::hash::{Hash, TxId, hash};
use super::key::{Claim, PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::member_test::TestReport;
use super::network::Network;
use super::record::Record;

/// The longest encoded message, in bytes. A record with long content may be longer by
/// `LONG_CONTENT_MAX`.
pub const TX_BYTES_MAX: usize = 4096;

/// A signed message of a masternode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tx {
    /// The message is valid in blocks of this round and the next, but see [`Tx::first_round`].
    pub round: Round,
    pub sender: PublicKey,
    pub body: Body,
    pub signature: Signature,
}

/// What a message says. New kinds must be added at the end, because a kind is encoded as its
/// position here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Body {
    /// The sender is running. It also tells its software version (major, minor, patch as 8 + 8 + 16
    /// bits), and its commitment to the secret that it reveals if it forges two rounds later (zeros
    /// for none). On a coin's network, `seal_tag` proves that it has a recent seal (§6). On others no
    /// rule reads that field.
    Heartbeat {
        version: u32,
        commitment: Hash,
        #[serde(rename = "capacity")]
        seal_tag: u16,
    },
    /// How the sender's tests in the message's round went. Only blocks of the round after it may
    /// hold this.
    TestReports(Vec<TestReport>),
    /// Evidence that somebody signed twice where only one signature is allowed.
    Equivocation(Box<Evidence>),
    /// All decisions that the sender is for at the moment. The latest ballot of a member replaces
    /// those before it.
    Ballot(Vec<Decision>),
    /// A text that the sender writes into the chain.
    Record(Record),
}

/// What a message is about. A chain holds at most one message for each key, and so does a mempool.
/// That way nobody can fill them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TxKey {
    /// What a sender says about itself or its tests. Each sender may say it once.
    Statement(Statement),
    /// The key of evidence. Each offence may be reported once, no matter by whom.
    Offence(Offence),
    /// A record. Each sender has one of each number, whatever the round.
    Record { sender: PublicKey, number: u64 },
}

/// The key of a message in which a sender says something about itself or its tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Statement {
    pub round: Round,
    pub sender: PublicKey,
    pub subject: Subject,
}

/// The kinds of messages of which a sender may have only one in each round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    Heartbeat,
    TestReports,
    Ballot,
}

impl TxKey {
    /// The statement, if the key is one.
    pub fn statement(&self) -> Option<Statement> {
        match self {
            TxKey::Statement(statement) => Some(*statement),
            TxKey::Offence(_) | TxKey::Record { .. } => None,
        }
    }
}

impl Tx {
    /// Signs a message.
    pub fn sign(
        round: Round,
        body: Body,
        key: &SecretKey,
        network: &Network,
        verifier: &Verifier,
    ) -> Tx {
        let sender = key.public();
        let bytes = codec::encode(&(round, sender, &body));
        let signature = verifier.sign(key, Purpose::Message, &network.id(), &[&bytes]);
        Tx { round, sender, body, signature }
    }

    /// Signs a message with a mark that only the signer can recognise.
    pub(crate) fn sign_with_nonce_mark(
        round: Round,
        body: Body,
        mark: &Hash,
        key: &SecretKey,
        network: &Network,
        verifier: &Verifier,
    ) -> Tx {
        let sender = key.public();
        let bytes = codec::encode(&(round, sender, &body));
        let signature =
            verifier.sign_with_nonce_mark(key, mark, Purpose::Message, &network.id(), &[&bytes]);
        Tx { round, sender, body, signature }
    }

    /// Whether the sender signed it, for this network.
    pub fn is_signed(&self, network: &Network, verifier: &Verifier) -> bool {
        verifier.verify_claim(&self.claim(network))
    }

    pub(crate) fn claim(&self, network: &Network) -> Claim {
        let bytes = self.signed_bytes();
        Claim::new(&self.sender, Purpose::Message, &network.id(), &[&bytes], &self.signature)
    }

    /// How many signatures a check of this message verifies: its own, and two more if it holds
    /// evidence.
    pub(crate) fn signature_count(&self) -> usize {
        match self.body {
            Body::Heartbeat { .. } | Body::TestReports(_) | Body::Ballot(_) | Body::Record(_) => 1,
            Body::Equivocation(_) => 3,
        }
    }

    /// The hash that identifies this message. It covers the content and the signature.
    pub fn id(&self) -> TxId {
        TxId(hash("message", &[&self.signed_bytes(), &self.signature.0]))
    }

    /// What the message is about. There may be only one message with this key.
    pub fn key(&self) -> TxKey {
        match &self.body {
            Body::Heartbeat { .. } => self.statement_key(Subject::Heartbeat),
            Body::TestReports(_) => self.statement_key(Subject::TestReports),
            Body::Equivocation(evidence) => TxKey::Offence(evidence.offence()),
            Body::Ballot(_) => self.statement_key(Subject::Ballot),
            Body::Record(record) => TxKey::Record { sender: self.sender, number: record.number },
        }
    }

    fn statement_key(&self, subject: Subject) -> TxKey {
        TxKey::Statement(Statement { round: self.round, sender: self.sender, subject })
    }

    /// The first round whose blocks may hold this message. Reports have to wait until their round
    /// is over: so the reports of both sides of a test are in the blocks of one round, and no seal
    /// comes between them.
    pub fn first_round(&self) -> Round {
        if matches!(self.body, Body::TestReports(_)) { self.round.next() } else { self.round }
    }

    /// The sender's address.
    pub fn sender_address(&self, network: &Network) -> Address {
        network.address_of(&self.sender)
    }

    /// A message from its canonical bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Tx, CodecError> {
        codec::decode(bytes, TX_BYTES_MAX)
    }

    fn signed_bytes(&self) -> Vec<u8> {
        codec::encode(&(self.round, self.sender, &self.body))
    }
}

impl Body {
    /// The name of the kind, for output and counters.
    pub fn kind(&self) -> &'static str {
        match self {
            Body::Heartbeat { .. } => "heartbeat",
            Body::TestReports(_) => "test_reports",
            Body::Equivocation(_) => "equivocation",
            Body::Ballot(_) => "ballot",
            Body::Record(_) => "record",
        }
    }
}

impl fmt::Display for Tx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:?} for round {}", self.body.kind(), self.sender, self.round)
    }
}

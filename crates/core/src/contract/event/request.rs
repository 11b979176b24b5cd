//! What a local client can ask the node to do, and the answers.

use serde::{Deserialize, Serialize};

use crate::rules::refusal::Refusal;
use crate::types::clock::Height;
use crate::types::decision::Decision;
use crate::types::hash::{Hash, TxId};
use crate::types::invitation::OpenInvitation;
use crate::types::key::PublicKey;
use crate::types::message::delegation::DelegationCall;
use crate::types::message::space::SnapshotPart;
use crate::types::tx::Tx;
use crate::types::watch::{Notice, SendingReport, WatchCall};

const EXPIRY_TAG: &[u8] = b"expiring";
const EXPIRING_KEY_BYTES: usize = size_of::<Hash>() - EXPIRY_TAG.len();

/// Identifies a client's request, so that the driver can match the answer to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// What a client may ask the core. Reading needs no request: status, peers and blocks are plain
/// reads.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// Take a signed message into the mempool and pass it on.
    Submit(Box<Tx>),
    /// Cast this node's vote for a decision, or withdraw it.
    Vote { decision: Decision, is_for: bool },
    /// Have a text written into the chain, as a record of this node.
    Write(Box<WriteRequest>),
    /// Return the alerts that the client should send to the owners of absent members.
    Watch(Box<WatchCall>),
    /// Record which kinds of alerts the client can send. The answer is an empty `Watched`.
    Sending(Box<SendingReport>),
    /// Remember or revoke an invitation, or decline a request to join. The answer is `Acknowledged`.
    Invitation(Box<InvitationRequest>),
    /// Forge one block above the last seal, even without peers. A checkpoint needs such a block,
    /// and the last member of a network has no peer. The answer is `Acknowledged`.
    ForgeAlone,
    /// Vote for upgrading the network to rules 2, or withdraw that vote. The answer is `Acknowledged`.
    Upgrade { is_for: bool },
    /// Have several texts written, all or none, with one flush. The answer is `WrittenAll`.
    WriteAll(Vec<WriteRequest>),
    /// Send a heartbeat even between beats, so that blocks follow. The answer is `Acknowledged`.
    Heartbeat,
    /// Find out from the voters up to which height blocks may be final anywhere. The answer comes
    /// in a later event.
    Fresh,
    /// Fetch a part of a snapshot from a connected member. `source` picks which. The answer comes
    /// in a later event.
    SnapshotPart { part: Box<SnapshotPart>, source: usize },
    /// Say which alerts the readers are to send for us, and which we have sent for other boards. The
    /// answer is an empty `Watched`.
    Delegation(Box<DelegationCall>),
}

/// What an operator does about invitations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvitationRequest {
    /// Store an invitation that we have made, so that it can be revoked without its text.
    Remember(OpenInvitation),
    /// Revoke these invitations of ours, and end the requests to join that were made with them.
    Revoke(Vec<OpenInvitation>),
    /// Stop showing the request that was made with this one-time key.
    Decline(PublicKey),
}

/// A client's request to write one record into the chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRequest {
    pub topic: String,
    pub content: String,
    /// The number that the record is to have, if the client cares. When that one is taken, nothing
    /// more is written.
    pub number: Option<u64>,
    pub key: Option<IdempotencyKey>,
}

/// Names a write. For a day, a repeated request with the same key gets the same answer.
///
/// Rows, exports and the marks in signatures hold it as one hash. That of an expiring write ends
/// with a fixed tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Hash", into = "Hash")]
pub enum IdempotencyKey {
    /// The node sends the write until a seal covers it.
    Lasting(Hash),
    /// The node gives the write up after [`IdempotencyKey::EXPIRY_MS`].
    Expiring([u8; EXPIRING_KEY_BYTES]),
}

impl IdempotencyKey {
    /// For how long after its acceptance a node signs an expiring write.
    pub const EXPIRY_MS: u64 = 30_000;

    /// The key of an expiring write, from the hash of what the client has named it.
    pub fn expiring(hash: Hash) -> IdempotencyKey {
        IdempotencyKey::Expiring(*hash.0.first_chunk().expect("a hash is longer"))
    }
}

impl From<Hash> for IdempotencyKey {
    fn from(hash: Hash) -> IdempotencyKey {
        if hash.0.ends_with(EXPIRY_TAG) {
            IdempotencyKey::expiring(hash)
        } else {
            IdempotencyKey::Lasting(hash)
        }
    }
}

impl From<IdempotencyKey> for Hash {
    fn from(key: IdempotencyKey) -> Hash {
        match key {
            IdempotencyKey::Lasting(hash) => hash,
            IdempotencyKey::Expiring(start) => {
                Hash([&start[..], EXPIRY_TAG].concat().try_into().expect("they fill a hash"))
            }
        }
    }
}

/// Why a request to write a record is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum WriteRefusal {
    /// The topic or the content is too long, or the topic has a forbidden character.
    Invalid,
    /// This node is not a member.
    NoMember,
    /// This node may sign nothing at present, or its chain does not go up to now: so it cannot know
    /// which numbers it has used.
    NotReady,
    /// The records that are waiting already use up our quota for this round and the next.
    Share,
    /// The idempotency key was used before with another topic or content.
    KeyUsed,
    /// The requested record number would leave a gap. `next` is the next free one.
    Gap { next: u64 },
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Answer {
    /// The id of the submitted message, which is now on disk, or why it was refused.
    Submitted(Result<TxId, Refusal>),
    /// A request that has no result was accepted, or why it was refused. If it was a vote, that is
    /// now on disk, and will be sent until a seal has counted it.
    Acknowledged(Result<(), Refusal>),
    /// The number of the record, which is on disk, and will be sent until a seal covers it; or why
    /// nothing is written.
    Written(Result<u64, WriteRefusal>),
    /// The answer to a [`WatchCall`]: messages that the client should now send to the owners of
    /// members.
    Watched(Vec<Notice>),
    /// The record number of each write in a `WriteAll`, or why none of them was written.
    WrittenAll(Result<Vec<u64>, WriteRefusal>),
    /// No block above this height was final anywhere when the request came. `None` if too few
    /// voters answer.
    Fresh(Option<Height>),
    /// The requested part of a snapshot, or `None` if the member lacks it or does not answer.
    SnapshotPart(Option<Vec<u8>>),
}

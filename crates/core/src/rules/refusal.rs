//! The reasons for which a block or a message is refused, and whether the peer that sent it is to
//! blame (`docs/protocol.md` §8).
//!
//! Honest nodes on two forks refuse each other's blocks, because what is valid depends on the chain
//! below. If they blamed each other for that, they would disconnect, and the network would never
//! find together again. So a peer is only blamed for what is wrong on every chain, such as a bad
//! signature: see [`Refusal::is_provable`].

use std::fmt;

use serde::{Deserialize, Serialize};

/// Why a block or a message is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// Header: height or previous hash do not follow the parent.
    Parent,
    /// Header: not later than its parent, or no forging slot.
    Slot,
    /// Header: the timestamp lies outside its slot.
    Timestamp,
    /// Header: names a seal that its chain does not have, or an older seal than its parent names.
    Seal,
    /// Header or message: rests on a seal that is not known here yet, or that brings a parameter
    /// which only newer versions know.
    UnknownSeal,
    /// Header: its parent is a sealed block of the same round, and a seal closes its round.
    RoundSealed,
    /// Header: its chain does not go through a block that is sealed.
    ConflictsWithSeal,
    /// Header: the forger is not the juror of the slot.
    WrongJuror,
    /// Block: it reveals a secret that is not due, reveals none although one is due, or reveals
    /// another one.
    Reveal,
    /// Header or message: the signature is not that of the forger or sender it names.
    Signature,
    /// Body: the messages are not those of the header.
    MessagesRoot,
    /// Body: ids are not in ascending order.
    Order,
    /// Body: two messages have the same key, or the chain holds a message with this key already.
    DuplicateKey,
    /// Body: too few messages, or from too few senders.
    TooFew,
    /// Body: too many messages, or bytes.
    TooMany,
    /// Message: its round is over, or what it proves is too long ago.
    Expired,
    /// Message: its round, or that of what it proves, has not come yet.
    TooEarly,
    /// Message: the sender, or the masternode that it accuses, is not a member.
    Unregistered,
    /// Message: it reports a test that is not in the plan, or in which the sender has no part.
    NotInPlan,
    /// A list of test reports is empty, too long or out of order.
    Reports,
    /// Message: its evidence proves nothing. The two signed blocks or votes do not exclude each
    /// other, stand in the wrong order, or have a bad signature.
    Evidence,
    /// Message: the ballot is too long, or has decisions that exclude each other or that nobody can
    /// make on this network.
    Ballot,
    /// Message: the topic or the content of the record is too long, or the topic has other
    /// characters than it may.
    Record,
    /// Message: it is not the next record of its sender, because others before it are missing.
    RecordGap,
    /// Message: its sender has written all that it may write in this round.
    RecordShare,
    /// Message: the mempool holds another with the same key, and the first one stays.
    KeyHeld,
    /// Message: the mempool is full.
    PoolFull,
    /// Message: the chain holds it already, or another one with the same key.
    InChain,
}

impl Refusal {
    /// The name of the reason in output and counters.
    pub fn code(self) -> &'static str {
        match self {
            Refusal::Parent => "parent",
            Refusal::Slot => "slot",
            Refusal::Timestamp => "timestamp",
            Refusal::Seal => "seal",
            Refusal::UnknownSeal => "unknown_seal",
            Refusal::RoundSealed => "round_sealed",
            Refusal::ConflictsWithSeal => "conflicts_with_seal",
            Refusal::WrongJuror => "wrong_juror",
            Refusal::Reveal => "reveal",
            Refusal::Signature => "signature",
            Refusal::MessagesRoot => "messages_root",
            Refusal::Order => "order",
            Refusal::DuplicateKey => "duplicate_key",
            Refusal::TooFew => "too_few",
            Refusal::TooMany => "too_many",
            Refusal::Expired => "expired",
            Refusal::TooEarly => "too_early",
            Refusal::Unregistered => "unregistered",
            Refusal::NotInPlan => "not_in_plan",
            Refusal::Reports => "reports",
            Refusal::Evidence => "evidence",
            Refusal::Ballot => "ballot",
            Refusal::Record => "record",
            Refusal::RecordGap => "record_gap",
            Refusal::RecordShare => "record_share",
            Refusal::KeyHeld => "key_held",
            Refusal::PoolFull => "pool_full",
            Refusal::InChain => "in_chain",
        }
    }

    /// Whether the fault exists on every chain and at any time, so that the peer that sent the
    /// block or message is to blame.
    pub fn is_provable(self) -> bool {
        match self {
            Refusal::Signature
            | Refusal::MessagesRoot
            | Refusal::Order
            | Refusal::Evidence
            | Refusal::Reports
            | Refusal::Ballot
            | Refusal::Record => true,
            Refusal::Parent
            | Refusal::Slot
            | Refusal::Timestamp
            | Refusal::Seal
            | Refusal::UnknownSeal
            | Refusal::RoundSealed
            | Refusal::ConflictsWithSeal
            | Refusal::WrongJuror
            | Refusal::Reveal
            | Refusal::DuplicateKey
            | Refusal::TooFew
            | Refusal::TooMany
            | Refusal::Expired
            | Refusal::TooEarly
            | Refusal::Unregistered
            | Refusal::NotInPlan
            | Refusal::RecordGap
            | Refusal::RecordShare
            | Refusal::KeyHeld
            | Refusal::PoolFull
            | Refusal::InChain => false,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Refusal::Parent => "height and previous hash do not follow the parent",
            Refusal::Slot => "not a later forging slot than the parent's",
            Refusal::Timestamp => "the timestamp is outside the slot",
            Refusal::Seal => "the seal named is not on this chain, or older than the parent's",
            Refusal::UnknownSeal => {
                "the seal that it rests on is not known here yet, or needs a newer version"
            }
            Refusal::RoundSealed => "the round ended with the sealed block below it",
            Refusal::ConflictsWithSeal => "its chain is not the one that is sealed",
            Refusal::WrongJuror => "the forger is not the juror of this slot",
            Refusal::Reveal => "the reveal is not the one due",
            Refusal::Signature => "the signature does not hold",
            Refusal::MessagesRoot => "the messages are not those of the header",
            Refusal::Order => "the messages are not in the order of their ids",
            Refusal::DuplicateKey => "a message of this kind, sender and round is there already",
            Refusal::TooFew => "too few messages, or from too few senders",
            Refusal::TooMany => "too many messages, or bytes",
            Refusal::Expired => "the message's round is over",
            Refusal::TooEarly => "the message's round has not come",
            Refusal::Unregistered => "the sender, or the accused, is not registered",
            Refusal::NotInPlan => "the plan has no such test for this sender",
            Refusal::Reports => "the list of reports is empty, too long or out of order",
            Refusal::Evidence => "it proves nothing",
            Refusal::Ballot => "the ballot is not one that a member of this network can cast",
            Refusal::Record => "the topic or the content of the record is too long, or the topic has forbidden characters",
            Refusal::RecordGap => "records of this sender that come before it are missing",
            Refusal::RecordShare => "the sender has written all that it may write in this round",
            Refusal::KeyHeld => "another message of this kind, sender and round came first",
            Refusal::PoolFull => "the mempool is full, try again in a few slots",
            Refusal::InChain => "a block of the chain holds it already",
        })
    }
}

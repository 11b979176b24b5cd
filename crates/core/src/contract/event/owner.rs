//! What the owner tells the node through its driver, and how far a restored key has come.

use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::types::address::Address;
use crate::types::clock::SealIndex;

/// What is known of a key that comes from a backup file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredKey {
    /// The index of the newest round seal when the backup was made.
    pub seal: SealIndex,
    /// The members that will never come back. `None` until the owner has checked who has answered.
    pub gone: Option<Vec<Address>>,
}

impl RestoredKey {
    /// A key whose backup was made at this seal.
    pub fn new(seal: SealIndex, gone: Option<Vec<Address>>) -> RestoredKey {
        RestoredKey { seal, gone }
    }
}

/// What a key from a backup file waits for before it signs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreProgress {
    pub stage: RestoreStage,
    /// The members that are connected, and have shown their newest seal.
    pub answered: Vec<Address>,
    /// The other members, except those that the owner has declared gone.
    pub missing: Vec<Address>,
}

/// The step at which a key from a backup file is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoreStage {
    /// No member is connected.
    Searching,
    /// A member has a seal that we lack.
    Fetching,
    /// The backup names a later seal than any connected member has.
    SealLost,
    /// A member that may have a later seal is not connected.
    MembersMissing,
    /// The owner has to say whether these are all members.
    Unconfirmed,
    /// A coin's network stands still, so no new seal will end the wait. The owner has to confirm that.
    VoteNeeded,
    /// The node only has to finish listening.
    Listening,
}

impl RestoreStage {
    /// Whether the owner's word can end this step.
    pub fn asks_owner(self) -> bool {
        matches!(self, Self::MembersMissing | Self::Unconfirmed | Self::VoteNeeded)
    }
}

/// What the operator has said that the registration should contain.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IntendedRegistration {
    /// The PoW address that holds the collateral.
    pub owner: Option<String>,
    /// The PoW address that is to get the rewards.
    pub reward: Option<String>,
    pub ip: Option<Ipv4Addr>,
}

//! How a node on a network with a PoW ledger learns who is registered, and whether the seals follow
//! that (`docs/protocol.md` §25).

use serde::{Deserialize, Serialize};

use crate::types::clock::Round;
use crate::types::hash::Hash;
use crate::types::key::PublicKey;

/// Whose word a node takes for the registry, and whether the list of members can change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryStatus {
    /// Who has told us the registry of `known_round`.
    pub source: RegistrySource,
    /// The next round if its registry is known, or else the present one, or else null.
    pub known_round: Option<Round>,
    /// Why nobody can join or leave; null if nothing shows that.
    pub stuck: Option<StuckCause>,
    /// Whether most readers, or the last seal that changed the registry, contradict `source`.
    pub differs: bool,
    pub readers: Vec<ReaderStatus>,
    /// How many readers have to agree. 0 without readers.
    pub readers_needed: usize,
    /// How many restart keys the network file names.
    pub restart_keys: usize,
}

/// Who has told a node the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RegistrySource {
    Ledger,
    Readers,
    None,
}

/// Why the list of members does not follow the PoW ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StuckCause {
    /// Too few readers answer.
    ReadersSilent,
    /// Enough readers answer, but too few of them have a recent ledger.
    ReadersBehind,
    /// Enough readers have a recent ledger, but they name different registries.
    ReadersDisagree,
    /// We know a new registry, and seal after seal keeps the old one.
    VotersUnaware,
}

/// A reader, and its newest reading.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReaderStatus {
    pub key: PublicKey,
    pub host: String,
    pub state: ReaderState,
    pub round: Option<Round>,
    /// The height of the last ledger block that counts for `round`.
    pub height: Option<u64>,
    /// The id of the block at `height`.
    pub block: Option<Hash>,
}

/// How a reader's word compares with that of the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReaderState {
    /// It names the registry that more than half of the readers name.
    Agrees,
    /// More than half of the readers name another registry.
    Differs,
    /// It answers, and no registry has more than half of the readers yet.
    Unconfirmed,
    /// It answers, but its ledger does not reach the present round.
    Behind,
    /// It has not answered in this round or the one before.
    Silent,
}

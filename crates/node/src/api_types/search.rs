//! Searches the best chain for an address's activity, or for a message. Neither has an index, so
//! each request scans a bounded number of blocks, and its answer says where to continue.

use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::rules::names::Names;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::search::scan::{Searched, scan_chain};
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Height, Round, Slot, Timestamp};
use hypernode_core::types::hash::{BlockHash, TxId};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Network;
use hypernode_core::types::point::Point;
use hypernode_core::types::tx::Tx;
use serde::{Deserialize, Serialize};

use super::TxDocument;

/// The registration, blocks and messages of one address (`hypernode.account/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct AccountDocument {
    pub address: String,
    pub name: Option<Name>,
    /// The address's entry in the registry of the newest seal; null if it has none.
    pub registered: Option<RegisteredDocument>,
    /// Whether the address takes part in the draw of slots, as of the newest seal.
    pub active: bool,
    /// Whether it votes on the next seal. A voter that has left the registry votes until others can
    /// go on without it.
    pub votes: bool,
    /// Whether the address gets no slots in the current round, as a penalty for signing twice.
    pub penalised: bool,
    pub blocks: Vec<ForgedDocument>,
    pub messages: Vec<SentDocument>,
    #[serde(flatten)]
    pub searched: Searched,
}

/// What a registry says of a masternode.
#[derive(Debug, Serialize, Deserialize)]
pub struct RegisteredDocument {
    pub endpoint: String,
    pub weight: u8,
    /// The owner's address on the PoW ledger; all zeros for a founder.
    pub owner: String,
    pub reward: String,
    pub since: u64,
}

/// A block that the searched address has forged.
#[derive(Debug, Serialize, Deserialize)]
pub struct ForgedDocument {
    pub height: Height,
    pub hash: BlockHash,
    pub round: Round,
    pub slot: Slot,
}

/// A message, and the block that holds it.
#[derive(Debug, Serialize, Deserialize)]
pub struct SentDocument {
    /// The height of the message's block; null while it waits for one.
    pub height: Option<Height>,
    #[serde(flatten)]
    pub message: TxDocument,
}

/// The result of a search for a message by its id (`hypernode.message/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct FoundDocument {
    pub id: TxId,
    /// The message; null if it is neither in the scanned blocks nor in the mempool.
    pub found: Option<SentDocument>,
    #[serde(flatten)]
    pub searched: Searched,
    pub trace: Vec<TraceStep>,
}

/// What can happen to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageStage {
    Accepted,
    Announced,
    InBlock,
    LostInFork,
    Sealed,
}

/// One event in the life of a message. `height` is that of its block, and is set for `InBlock`,
/// `LostInFork` and `Sealed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceStep {
    pub at: Timestamp,
    pub step: MessageStage,
    pub height: Option<Height>,
}

impl AccountDocument {
    /// Collects an address's blocks and messages from a height on, and its sealed registration.
    pub(crate) fn search(
        db: &dyn DbView,
        network: &Network,
        (state, round): (&SealedState, Round),
        address: &Address,
        from: Option<Height>,
    ) -> AccountDocument {
        let names = Names { network, state: Some(state) };

        let mut blocks = Vec::new();
        let mut messages = Vec::new();
        let searched = scan_chain(db, from, |point, txs| {
            if let Some(stored) = tables::header(db, &point) {
                let header = stored.header.header;
                if network.address_of(&header.forger) == *address {
                    let Point { height, hash } = point;
                    blocks.push(ForgedDocument {
                        height,
                        hash,
                        round: header.round,
                        slot: header.slot,
                    });
                }
            }
            let own = txs.into_iter().filter(|tx| tx.sender_address(network) == *address);
            messages.extend(own.map(|tx| SentDocument::new(Some(point), tx, db, names)));
            true
        });

        let registered = state.registered(address).map(|entry| RegisteredDocument {
            endpoint: entry.endpoint().to_string(),
            weight: entry.weight,
            owner: entry.owner.to_string(),
            reward: entry.reward.to_string(),
            since: entry.since,
        });
        let mut voters = state.voters.iter();
        let votes = voters.any(|voter| network.address_of(&voter.public_key) == *address);

        AccountDocument {
            address: address.to_string(),
            name: names.at(address),
            registered,
            active: state.active_at(address).is_some(),
            votes,
            penalised: state.is_penalised(address, round),
            blocks,
            messages,
            searched,
        }
    }
}

impl FoundDocument {
    /// Searches the blocks from a height on for a message. `waiting` is its copy in the mempool.
    /// The trace is left empty, since only the engine has it.
    pub(crate) fn search(
        db: &dyn DbView,
        names: Names<'_>,
        waiting: Option<Tx>,
        id: TxId,
        from: Option<Height>,
    ) -> FoundDocument {
        let mut found = waiting.map(|tx| SentDocument::new(None, tx, db, names));
        let searched = scan_chain(db, from, |point, txs| {
            if found.is_none()
                && let Some(tx) = txs.into_iter().find(|tx| tx.id() == id)
            {
                found = Some(SentDocument::new(Some(point), tx, db, names));
            }
            found.is_none()
        });
        FoundDocument { id, found, searched, trace: Vec::new() }
    }
}

impl SentDocument {
    fn new(point: Option<Point>, tx: Tx, db: &dyn DbView, names: Names<'_>) -> SentDocument {
        let block = point.and_then(|point| tables::header(db, &point));
        SentDocument {
            height: point.map(|point| point.height),
            message: TxDocument::new(tx, db, names, block.as_ref()),
        }
    }
}

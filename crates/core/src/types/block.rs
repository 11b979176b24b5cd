//! Blocks: a signed header and the messages that it orders (`docs/protocol.md` §8).

use std::cell::OnceCell;

use serde::{Deserialize, Serialize};

use super::clock::Height;
use super::hash::{BlockHash, Hash, TxId, hash};
use super::header::SignedHeader;
use super::merkle;
use super::network::Network;
use super::point::Point;
use super::tx::Tx;

/// How many bytes the messages of one block may take when encoded. 1,000 heartbeats or test reports
/// take 180 KiB.
pub const BODY_BYTES_MAX: usize = 512 * 1024;

/// A block: its messages stand in the order of their ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    pub header: SignedHeader,
    pub messages: Vec<Tx>,
}

/// The messages of a block, with their ids. The ids are computed when they are first asked for, and
/// then kept.
#[derive(Debug, Clone)]
pub struct BlockBody {
    pub messages: Vec<Tx>,
    ids: OnceCell<Vec<TxId>>,
}

impl BlockBody {
    /// The ids of the messages, in the same order.
    pub fn ids(&self) -> &[TxId] {
        self.ids.get_or_init(|| self.messages.iter().map(Tx::id).collect())
    }
}

impl From<Vec<Tx>> for BlockBody {
    fn from(messages: Vec<Tx>) -> BlockBody {
        BlockBody { messages, ids: OnceCell::new() }
    }
}

/// The root of the tree over the ids of a block's messages, in the order given.
pub fn messages_root(ids: &[TxId]) -> Hash {
    merkle::root(ids.iter().map(message_leaf))
}

/// H("leaf", id): the leaf of a message in the block's Merkle tree. If the leaf were the id itself,
/// a shorter list with an inner node in it would have the same root, and anybody could announce a
/// block with ids of messages that do not exist.
pub fn message_leaf(id: &TxId) -> Hash {
    hash("leaf", &[&id.0.0])
}

/// The point before the first block. It has height 0 and no header; its hash is H("genesis",
/// network_id).
pub fn genesis(network: &Network) -> Point {
    genesis_of(&network.id())
}

/// Genesis of a network of which only the id is known.
pub fn genesis_of(network_id: &Hash) -> Point {
    Point { height: Height(0), hash: BlockHash(hash("genesis", &[&network_id.0])) }
}

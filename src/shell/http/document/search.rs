//! What the best chain says of an address, and where it holds a message, as JSON. There is no index for either: blocks are
//! read one after another, a bounded number for each question, which says where the next one goes on.

use hypernode_core::contract::pruned::{self, Floor};
use hypernode_core::contract::tables::{self, Reader, Table};
use hypernode_core::rules::names::Names;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Height, Round, Slot};
use hypernode_core::types::hash::{BlockHash, TxId};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Network;
use hypernode_core::types::point::Point;
use hypernode_core::types::tx::Tx;
use serde::{Deserialize, Serialize};

use super::TxDocument;
use super::round::tip;

/// Blocks read for one question, and bytes of messages after which no further block is read. In JSON they can be six times as long.
const BLOCKS_MAX: u64 = 256;
const BYTES_MAX: usize = 256 * 1024;
/// Blocks looked back where no height is given.
const BLOCKS_BACK: u64 = 1_000;

/// Which blocks were read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Searched {
    pub from: Height,
    /// The last one read.
    pub to: Height,
    /// Where to go on; null when all up to the tip were read.
    pub next: Option<Height>,
    /// Only there if pruned blocks were left out: below this height the node has just those with records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pruned_below: Option<Height>,
}

/// `hypernode.account/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct AccountDocument {
    pub address: String,
    pub name: Option<Name>,
    /// In the registry of the newest seal; null when it is not.
    pub registered: Option<RegisteredDocument>,
    /// Whether it draws slots, by the same seal.
    pub active: bool,
    /// Whether it votes on the next seal. A voter that has left the registry votes until others can go on without it.
    pub votes: bool,
    /// Whether it draws none in the present round, for it signed twice.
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
    /// Addresses on the PoW ledger; for founders all zeros.
    pub owner: String,
    pub reward: String,
    pub since: u64,
}

/// A block by its forger.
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
    /// Null while it waits for a block.
    pub height: Option<Height>,
    #[serde(flatten)]
    pub message: TxDocument,
}

/// `hypernode.message/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct FoundDocument {
    pub id: TxId,
    /// Null when none of these blocks holds it, nor the mempool.
    pub found: Option<SentDocument>,
    #[serde(flatten)]
    pub searched: Searched,
}

impl AccountDocument {
    /// What the blocks from a height on say of an address, and the newest sealed state.
    pub fn search(
        db: &dyn Reader,
        network: &Network,
        (state, round): (&SealedState, Round),
        address: &Address,
        from: Option<Height>,
    ) -> AccountDocument {
        let names = Names { network, state: Some(state) };
        let (mut blocks, mut messages) = (Vec::new(), Vec::new());
        let searched = read(db, from, |point, list| {
            if let Some(stored) = tables::header(db, &point) {
                let header = stored.header.header;
                if network.address_of(&header.forger) == *address {
                    let Point { height, hash } = point;
                    let (round, slot) = (header.round, header.slot);
                    blocks.push(ForgedDocument { height, hash, round, slot });
                }
            }
            let own = list.into_iter().filter(|tx| tx.sender_address(network) == *address);
            messages.extend(own.map(|tx| SentDocument::new(Some(point), tx, db, names)));
            true
        });
        let registered = state.registered(address).map(|hn| RegisteredDocument {
            endpoint: hn.endpoint().to_string(),
            weight: hn.weight,
            owner: hn.owner.to_string(),
            reward: hn.reward.to_string(),
            since: hn.since,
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
    /// A message in the blocks from a height on, unless the mempool has it.
    pub fn search(
        db: &dyn Reader,
        names: Names<'_>,
        waiting: Option<Tx>,
        id: TxId,
        from: Option<Height>,
    ) -> FoundDocument {
        let mut found = waiting.map(|tx| SentDocument::new(None, tx, db, names));
        let searched = read(db, from, |point, list| {
            if let (None, Some(tx)) = (&found, list.into_iter().find(|tx| tx.id() == id)) {
                found = Some(SentDocument::new(Some(point), tx, db, names));
            }
            found.is_none()
        });
        FoundDocument { id, found, searched }
    }
}

impl SentDocument {
    fn new(point: Option<Point>, tx: Tx, db: &dyn Reader, names: Names<'_>) -> SentDocument {
        let block = point.and_then(|point| tables::header(db, &point));
        SentDocument {
            height: point.map(|it| it.height),
            message: TxDocument::new(tx, db, names, block.as_ref()),
        }
    }
}

/// Reads blocks for one question, as many as it may.
#[derive(Default)]
pub(super) struct Allowance {
    blocks: u64,
    bytes: usize,
    /// Whether the question says how many records it wants, which bounds the answer.
    is_counted: bool,
}

impl Allowance {
    pub(super) fn new(is_counted: bool) -> Allowance {
        Allowance { is_counted, ..Allowance::default() }
    }

    pub(super) fn is_left(&self) -> bool {
        let times: u8 = if self.is_counted { 8 } else { 1 };
        self.blocks <= BLOCKS_MAX * u64::from(times) && self.bytes < BYTES_MAX * usize::from(times)
    }

    /// The messages of a block of the best chain. A body that was forgotten has none to show.
    pub(super) fn read(&mut self, db: &dyn Reader, height: Height) -> Option<(Point, Vec<Tx>)> {
        self.blocks += 1;
        let point = Point { height, hash: tables::main_hash(db, height)? };
        let body = db.get(Table::Bodies, &tables::point_key(&point)).unwrap_or_default();
        self.bytes += body.len();
        Some((point, tables::parse(&body).unwrap_or_default()))
    }
}

/// Where a search begins if no height is given.
pub(super) fn recent(tip: Height) -> Height {
    Height(tip.0.saturating_sub(BLOCKS_BACK - 1))
}

/// Reads blocks of the best chain upwards, until `wants` has enough.
pub(super) fn read(
    db: &dyn Reader,
    from: Option<Height>,
    mut wants: impl FnMut(Point, Vec<Tx>) -> bool,
) -> Searched {
    let (tip, from) = (tip(db), from.unwrap_or_else(|| recent(tip(db))).max(Height(1)));
    let (mut to, mut allowance) = (Height(from.0 - 1), Allowance::default());
    let pruned_below = Some(Floor::of(db)).filter(|it| it.is_above(from)).map(|it| it.height);
    while to < tip && allowance.is_left() {
        to = pruned::block_from(db, to.next()).map_or(tip, |block| block.height);
        if allowance.read(db, to).is_some_and(|(point, list)| !wants(point, list)) {
            return Searched { from, to, next: None, pruned_below };
        }
    }
    let next = Some(to.next()).filter(|_| to < tip);
    Searched { from, to, next, pruned_below }
}

//! Reads the blocks of the best chain in order, with a bound on the work of one request.

use serde::{Deserialize, Serialize};

use crate::contract::pruned::{self, Floor};
use crate::contract::tables::{self, DbView, Table};
use crate::types::clock::Height;
use crate::types::hash::TxId;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// How many blocks one request scans. It stops earlier after `SCANNED_BYTES_MAX` of messages, which
/// can be six times as long in JSON.
const SCANNED_BLOCKS_MAX: u64 = 256;
const SCANNED_BYTES_MAX: usize = 256 * 1024;
/// How many of the newest blocks a search covers if no start height is given.
const DEFAULT_LOOKBACK_BLOCKS: u64 = 1_000;

/// The range of blocks that a search has scanned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Searched {
    pub from: Height,
    /// The height of the last block that was scanned.
    pub to: Height,
    /// The height at which to continue; null if the search has reached the tip.
    pub next: Option<Height>,
    /// Only there if pruned blocks were left out: below this height the node has just those with
    /// records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pruned_below: Option<Height>,
}

/// Counts the blocks and bytes that one request has scanned, to bound its work.
#[derive(Default)]
pub(super) struct ScanBudget {
    scanned_blocks: u64,
    scanned_bytes: usize,
    /// Whether the request limits its number of records. It may then scan eight times as much.
    has_count_limit: bool,
}

impl ScanBudget {
    pub(super) fn new(has_count_limit: bool) -> ScanBudget {
        ScanBudget { has_count_limit, ..ScanBudget::default() }
    }

    pub(super) fn has_remaining(&self) -> bool {
        let times: u8 = if self.has_count_limit { 8 } else { 1 };
        self.scanned_blocks <= SCANNED_BLOCKS_MAX * u64::from(times)
            && self.scanned_bytes < SCANNED_BYTES_MAX * usize::from(times)
    }

    /// Reads and counts a block of the best chain. A pruned body gives no messages.
    pub(super) fn read_and_count_block(
        &mut self,
        db: &dyn DbView,
        height: Height,
    ) -> Option<(Point, Vec<Tx>)> {
        self.scanned_blocks += 1;
        let point = Point { height, hash: tables::main_hash(db, height)? };
        let body = db.get(Table::Bodies, &tables::point_key(&point)).unwrap_or_default();
        self.scanned_bytes += body.len();
        Some((point, tables::parse(&body).unwrap_or_default()))
    }
}

/// Where a search begins if no height is given.
pub(super) fn default_start_height(tip: Height) -> Height {
    Height(tip.0.saturating_sub(DEFAULT_LOOKBACK_BLOCKS - 1))
}

/// Scans the best chain upwards, until `visit` returns false or the budget is used up.
pub fn scan_chain(
    db: &dyn DbView,
    from: Option<Height>,
    mut visit: impl FnMut(Point, Vec<Tx>) -> bool,
) -> Searched {
    let tip = tip_height(db);
    let from = from.unwrap_or_else(|| default_start_height(tip_height(db))).max(Height(1));
    let floor = Floor::of(db);
    let pruned_below = floor.is_above(from).then_some(floor.height);

    let mut to = Height(from.0 - 1);
    let mut budget = ScanBudget::default();
    while to < tip && budget.has_remaining() {
        to = pruned::block_from(db, to.next()).map_or(tip, |block| block.height);
        let Some((point, messages)) = budget.read_and_count_block(db, to) else { continue };
        let goes_on = visit(point, messages);
        if !goes_on {
            return Searched { from, to, next: None, pruned_below };
        }
    }
    let next = (to < tip).then(|| to.next());
    Searched { from, to, next, pruned_below }
}

/// The height of the best chain's newest block.
pub fn tip_height(db: &dyn DbView) -> Height {
    let last = db.last(Table::Main).and_then(|(key, _)| key.try_into().ok());
    Height(last.map_or(0, u64::from_be_bytes))
}

/// Visits the messages of as many blocks as one request may scan: upwards from `from`, or else
/// downwards from the tip. Returns the lowest and the highest height that it has covered.
pub fn scan_message_ids(
    db: &dyn DbView,
    from: Option<Height>,
    visit: &mut dyn FnMut(TxId, Height),
) -> (Height, Height) {
    let mut visit_block = |point: Point, list: Vec<Tx>| {
        for tx in &list {
            visit(tx.id(), point.height);
        }
        true
    };
    if from.is_some() {
        let searched = scan_chain(db, from, visit_block);
        return (searched.from, searched.to);
    }

    let mut lowest = tip_height(db).next();
    let has_count_limit = true;
    let mut budget = ScanBudget::new(has_count_limit);
    while lowest > Height(0) && budget.has_remaining() {
        lowest = Height(lowest.0 - 1);
        if let Some((point, list)) = budget.read_and_count_block(db, lowest) {
            visit_block(point, list);
        }
    }
    (lowest, tip_height(db))
}

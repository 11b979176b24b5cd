//! Walking through the tree of blocks: parents, forks, and the better of two chains.
//!
//! A block is in memory or in the database, and most walks cross from one to the other. So they go
//! through `tip_at` and `header_at`, which look in both. Whether a block is on the best chain is in
//! table `main` of the database (`is_main`); from any other block we follow the parents down until
//! we meet the best chain. That is what a [`Reorg`] and a [`ForkPath`] are made of.

use std::rc::Rc;

use super::{Chain, ChainTip, Entry};
use crate::contract::tables::{self, Reader, StoredHeader};
use crate::rules::chain::{FirstDivergentBlock, compare_forks};
use crate::types::clock::{Height, Round};
use crate::types::header::{Header, SignedHeader};
use crate::types::point::Point;
use crate::types::tx::Tx;

/// A reorganisation: what has to be done to make another chain ours. `advance` uses it up step by
/// step.
pub(crate) struct Reorg {
    pub target: Point,
    /// The last block that both chains have: ours is undone down to here.
    pub fork: Point,
    /// The blocks to apply above the fork, highest first.
    pub to_apply: Vec<Point>,
}

/// The blocks that connect some block with the best chain.
pub(crate) struct ForkPath {
    /// The last block that is on the best chain, too: the block itself when it is there.
    pub fork: Point,
    /// The blocks after the fork up to the block, lowest first.
    pub blocks: Vec<Point>,
}

impl ForkPath {
    /// The block of this height above the fork.
    pub(crate) fn at(&self, height: Height) -> Option<Point> {
        let above = height.0.checked_sub(self.fork.height.next().0)?;
        self.blocks.get(usize::try_from(above).ok()?).copied()
    }

    /// Whether a block is one of those above the fork.
    pub(crate) fn contains(&self, point: &Point) -> bool {
        self.at(point.height) == Some(*point)
    }
}

/// The point of a header's parent. `None` for a height of 0, which only genesis has.
pub fn previous_of(header: &Header) -> Option<Point> {
    Some(Point { height: Height(header.height.0.checked_sub(1)?), hash: header.previous })
}

impl Chain {
    /// A block from memory or the database, as the tip of the chain that ends there.
    pub(super) fn tip_at(&self, point: &Point, db: &dyn Reader) -> Option<ChainTip> {
        if *point == self.tree.genesis().point {
            return Some(*self.tree.genesis());
        }
        let tip = match self.tree.get(&point.hash) {
            Some(entry) if entry.point == *point => Some(entry.as_tip()),
            Some(_) => None,
            None => tables::header(db, point).map(|StoredHeader { header, weight, anchor }| {
                let fields = header.header;
                let at = Some((fields.round, fields.slot));
                ChainTip { point: *point, at, weight, seal: fields.seal, anchor }
            }),
        };
        tip.map(|tip| self.with_listed_seal(tip))
    }

    pub(crate) fn header_at(&self, point: &Point, db: &dyn Reader) -> Option<Rc<SignedHeader>> {
        match self.tree.get(&point.hash) {
            Some(entry) => Some(entry.header.clone()),
            None => tables::header(db, point).map(|stored| Rc::new(stored.header)),
        }
    }

    /// The parent of a header, if it is known here.
    pub(super) fn parent_of(&self, header: &Header, db: &dyn Reader) -> Option<ChainTip> {
        self.tip_at(&previous_of(header)?, db)
    }

    pub(super) fn parent_is_full(&self, header: &Header, db: &dyn Reader) -> bool {
        let Some(point) = previous_of(header) else { return false };
        if point == self.tree.genesis().point {
            return true;
        }
        match self.tree.get(&point.hash) {
            Some(entry) => entry.full,
            // Headers are written to the database only when their blocks are full.
            None => tables::header(db, &point).is_some(),
        }
    }

    /// Whether the forger of a header has an earlier unmarked block in the same round of this
    /// chain. Then it adds nothing to the weight.
    pub(super) fn forger_has_block_in_round(
        &self,
        parent: &ChainTip,
        header: &Header,
        db: &dyn Reader,
    ) -> bool {
        let mut point = parent.point;
        let (mut at, anchor) = (parent.at, parent.anchor);
        while at.is_some_and(|(round, _)| round == header.round) {
            let Some(below) = self.header_at(&point, db) else { return false };
            if below.header.forger == header.forger && !self.is_marked(&below.header, &anchor) {
                return true;
            }
            let Some(parent) = self.parent_of(&below.header, db) else { return false };
            (point, at) = (parent.point, parent.at);
        }
        false
    }

    /// Whether chain `a` is better than chain `b` by the rules of fork choice (§9).
    pub(crate) fn is_better(&self, a: &ChainTip, b: &ChainTip, db: &dyn Reader) -> bool {
        if a.chain_weight() != b.chain_weight() {
            return a.chain_weight() > b.chain_weight();
        }
        let (mut a, mut b) = (*a, *b);
        while a.point != b.point {
            let parents = (self.parent_tip(&a, db), self.parent_tip(&b, db));
            let (Some(below_a), Some(below_b)) = parents else { return false };
            if below_a.point == below_b.point {
                let fork = |tip: &ChainTip| {
                    let (round, slot) = tip.at.expect("only genesis has no slot");
                    FirstDivergentBlock { round, slot, hash: tip.point.hash }
                };
                return compare_forks(&fork(&a), &fork(&b)).is_gt();
            }
            (a, b) = (below_a, below_b);
        }
        false
    }

    /// Whether the chain that ends in this block is better than ours.
    pub fn is_better_than_ours(&self, entry: &Entry, db: &dyn Reader) -> bool {
        self.is_better(&entry.as_tip(), &self.tip, db)
    }

    pub(super) fn parent_tip(&self, tip: &ChainTip, db: &dyn Reader) -> Option<ChainTip> {
        let header = self.header_at(&tip.point, db)?;
        self.parent_of(&header.header, db)
    }

    /// Whether a block is on the best chain.
    pub fn is_main(&self, point: &Point, db: &dyn Reader) -> bool {
        *point == self.tip.point
            || *point == self.tree.genesis().point
            || tables::main_hash(db, point.height) == Some(point.hash)
    }

    /// What has to be undone and applied to come to a full block. `None` when a block on the way
    /// cannot be read.
    pub(super) fn reorg_to(&self, target: &Point, db: &dyn Reader) -> Option<Reorg> {
        let mut at = self.tip_at(target, db)?;
        let mut to_apply = Vec::new();
        while !self.is_main(&at.point, db) {
            to_apply.push(at.point);
            at = self.parent_tip(&at, db)?;
        }
        Some(Reorg { target: *target, fork: at.point, to_apply })
    }

    /// How a block is connected with the best chain. `None` when it or an ancestor is not here, or
    /// when it leaves the best chain below the newest adopted seal.
    pub(super) fn path_to(&self, point: &Point, db: &dyn Reader) -> Option<ForkPath> {
        let mut blocks = Vec::new();
        let mut fork = *point;
        while !self.is_main(&fork, db) {
            if fork.height <= self.newest_adopted_seal().height {
                return None;
            }
            blocks.push(fork);
            fork = previous_of(&self.header_at(&fork, db)?.header)?;
        }
        blocks.reverse();
        Some(ForkPath { fork, blocks })
    }

    /// The round of a block, if the block is here with all blocks below it down to the newest seal.
    pub fn round_of_full(&self, point: &Point, db: &dyn Reader) -> Option<Round> {
        match self.tree.get(&point.hash) {
            Some(entry) => {
                (entry.full && entry.point == *point).then_some(entry.header.header.round)
            }
            // A header is written only when all blocks below it are there. But they may have been
            // dropped since, while this one was left over: `path_to` looks.
            None => {
                let stored = tables::header(db, point)?;
                self.path_to(point, db).map(|_| stored.header.header.round)
            }
        }
    }

    /// A block with its messages, which are in the database only.
    pub(super) fn read_block(
        &self,
        point: &Point,
        db: &dyn Reader,
    ) -> Option<(Rc<SignedHeader>, Vec<Tx>)> {
        Some((self.header_at(point, db)?, tables::body(db, point)?))
    }
}

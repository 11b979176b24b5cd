//! Walking through the tree of blocks: parents, forks, the better of two chains, and what peers ask about our chain.
//!
//! A block is in memory or in the database, and most walks cross from one to the other. So they go through `tip_at` and
//! `header_at`, which look in both. Whether a block is on the best chain is in table `main` of the database (`is_main`);
//! from any other block we follow the parents down until we meet the best chain. That is what a [`Reorg`] and a [`Path`] are
//! made of.

use std::rc::Rc;

use super::{Chain, ChainTip, Entry};
use crate::contract::tables::{self, Reader, StoredHeader};
use crate::rules::chain::{Fork, compare_forks};
use crate::types::clock::{Height, Monotonic, Round};
use crate::types::header::{Header, SignedHeader};
use crate::types::message::{HEADERS_MAX, LOCATOR_MAX};
use crate::types::point::Point;
use crate::types::tx::Tx;

/// Bytes of headers in one answer, well under the limit of a frame.
const HEADERS_BYTES_MAX: usize = 768 * 1024;

/// A reorganisation: what has to be done to make another chain ours. `advance` uses it up step by step.
pub struct Reorg {
    pub target: Point,
    /// The last block that both chains have: ours is undone down to here.
    pub fork: Point,
    /// The blocks to apply after that. The next one is the last of the list.
    pub up: Vec<Point>,
}

/// How any block is connected with the best chain, for questions about it.
pub struct Path {
    /// The last block that is on the best chain, too: the block itself when it is there.
    pub fork: Point,
    /// The blocks after the fork up to the block, lowest first.
    pub blocks: Vec<Point>,
}

impl Path {
    /// The block of this height above the fork.
    pub fn at(&self, height: Height) -> Option<Point> {
        let above = height.0.checked_sub(self.fork.height.next().0)?;
        self.blocks.get(usize::try_from(above).ok()?).copied()
    }

    /// Whether a block is one of those above the fork.
    pub fn holds(&self, point: &Point) -> bool {
        self.at(point.height) == Some(*point)
    }
}

/// The point of a header's parent. Nothing for a height of 0, which only genesis has.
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
        tip.map(|tip| self.naming(tip))
    }

    pub(super) fn header_at(&self, point: &Point, db: &dyn Reader) -> Option<Rc<SignedHeader>> {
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

    /// Whether the forger of a header has an earlier block in the same round of this chain. Then it adds nothing to the
    /// weight.
    pub(super) fn has_forged(&self, parent: &ChainTip, header: &Header, db: &dyn Reader) -> bool {
        let mut point = parent.point;
        let mut at = parent.at;
        while at.is_some_and(|(round, _)| round == header.round) {
            let Some(below) = self.header_at(&point, db) else { return false };
            if below.header.forger == header.forger {
                return true;
            }
            let Some(parent) = self.parent_of(&below.header, db) else { return false };
            (point, at) = (parent.point, parent.at);
        }
        false
    }

    /// Whether chain `a` is better than chain `b` by the rules of fork choice (§9).
    pub(super) fn is_better(&self, a: &ChainTip, b: &ChainTip, db: &dyn Reader) -> bool {
        if a.chain_weight() != b.chain_weight() {
            return a.chain_weight() > b.chain_weight();
        }
        let (mut a, mut b) = (*a, *b);
        while a.point != b.point {
            let parents = (self.below(&a, db), self.below(&b, db));
            let (Some(below_a), Some(below_b)) = parents else { return false };
            if below_a.point == below_b.point {
                let fork = |tip: &ChainTip| {
                    let (round, slot) = tip.at.expect("only genesis has no slot");
                    Fork { round, slot, hash: tip.point.hash }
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

    /// The sync target, towards which bodies are fetched: the tip of the best chain that would be better than ours and lacks
    /// bodies.
    ///
    /// A forger could show a header and keep its body back; if we waited for that, no other chain would ever be fetched. So
    /// a chain comes last when its lowest missing body is stalled: `stalled_at` says when we last gave up waiting for it. Of
    /// stalled chains, the one that we tried longest ago comes first. The wanted block comes before all others, because a
    /// forger can hand out the bodies of a better chain very slowly. Once it has stalled itself, it takes turns with them.
    pub fn sync_target(
        &self,
        stalled_at: impl Fn(&Point) -> Option<Monotonic>,
        db: &dyn Reader,
    ) -> Option<&Entry> {
        let stalled_at = |entry: &Entry| self.lacking(entry).first().and_then(&stalled_at);
        let mut found: Option<(Option<Monotonic>, &Entry)> = None;
        for entry in self.tree.incomplete_tips() {
            let chain = entry.as_tip();
            if !self.is_better(&chain, &self.tip, db) {
                continue;
            }
            // `None`, which is not stalled, sorts before every time.
            let at = stalled_at(entry);
            let first = found.is_none_or(|(other_at, other)| {
                at < other_at || at == other_at && self.is_better(&chain, &other.as_tip(), db)
            });
            if first {
                found = Some((at, entry));
            }
        }
        // The wanted block may be on none of the better chains.
        let wanted = self.wanted_entry();
        let wanted = wanted.filter(|entry| !entry.full).map(|entry| (stalled_at(entry), entry));
        // Of two equal ones `min_by_key` returns the first.
        wanted.into_iter().chain(found).min_by_key(|(at, _)| *at).map(|(_, entry)| entry)
    }

    /// Sets the block that has the highest prepare quorum: its body is fetched although it may be on no better chain. Returns
    /// whether it is another one than before.
    pub fn want(&mut self, point: Option<Point>) -> bool {
        std::mem::replace(&mut self.wanted, point) != point
    }

    /// The block that `want` has set.
    pub fn wanted(&self) -> Option<Point> {
        self.wanted
    }

    /// The wanted block in the tree. While its header is missing, the last of its ancestors that we have fetched.
    pub fn wanted_entry(&self) -> Option<&Entry> {
        self.tree.get(&self.wanted?.hash).or_else(|| self.tree.get(&self.last_ancestor?))
    }

    /// The last headers up to a block, lowest first: at most `most`, and none at or below the newest sealed block.
    pub fn branch(&self, to: &Point, most: usize, db: &dyn Reader) -> Vec<Rc<SignedHeader>> {
        let mut headers = Vec::new();
        let mut at = Some(*to);
        while let Some(point) = at.filter(|_| headers.len() < most) {
            if point.height <= self.adopted().height {
                break;
            }
            let Some(header) = self.header_at(&point, db) else { break };
            at = previous_of(&header.header);
            headers.push(header);
        }
        headers.reverse();
        headers
    }

    /// The same chain without its last block.
    pub(super) fn below(&self, tip: &ChainTip, db: &dyn Reader) -> Option<ChainTip> {
        let header = self.header_at(&tip.point, db)?;
        self.parent_of(&header.header, db)
    }

    /// Whether a block is on the best chain.
    pub fn is_main(&self, point: &Point, db: &dyn Reader) -> bool {
        *point == self.tip.point
            || *point == self.tree.genesis().point
            || tables::main_hash(db, point.height) == Some(point.hash)
    }

    /// What has to be undone and applied to come to a full block. Nothing when a block on the way cannot be read.
    pub(super) fn reorg_to(&self, target: &Point, db: &dyn Reader) -> Option<Reorg> {
        let mut at = self.tip_at(target, db)?;
        let mut up = Vec::new();
        while !self.is_main(&at.point, db) {
            up.push(at.point);
            at = self.below(&at, db)?;
        }
        Some(Reorg { target: *target, fork: at.point, up })
    }

    /// How a block is connected with the best chain. Nothing when it or an ancestor is not here, or when it leaves the best
    /// chain below the newest adopted seal.
    pub(super) fn path_to(&self, point: &Point, db: &dyn Reader) -> Option<Path> {
        let mut blocks = Vec::new();
        let mut fork = *point;
        while !self.is_main(&fork, db) {
            if fork.height <= self.adopted().height {
                return None;
            }
            blocks.push(fork);
            fork = previous_of(&self.header_at(&fork, db)?.header)?;
        }
        blocks.reverse();
        Some(Path { fork, blocks })
    }

    /// The round of a block, if the block is here with all blocks below it down to the newest seal.
    pub fn round_of_full(&self, point: &Point, db: &dyn Reader) -> Option<Round> {
        match self.tree.get(&point.hash) {
            Some(entry) => {
                (entry.full && entry.point == *point).then_some(entry.header.header.round)
            }
            // A header is written only when all blocks below it are there. But they may have been dropped since, while this
            // one was left over: `path_to` looks.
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

    /// Points of our chain by which a peer finds the last block that it shares with us: newest first, at distances that
    /// double, down to the newest adopted seal. Below that we could follow nobody who has another chain.
    pub fn locator(&self, db: &dyn Reader) -> Vec<Point> {
        // We begin with headers whose bodies are missing. So the next peer goes on where the last one stopped.
        let ahead = self.points_ahead(db);
        let mut points = vec![ahead.first().copied().unwrap_or(self.tip.point)];
        let mut height = points[0].height.0;
        let mut distance = 1;
        let lowest = self.adopted().point();
        while height > lowest.height.0 + distance && points.len() < LOCATOR_MAX - 1 {
            height -= distance;
            distance *= 2;
            let at = ahead.iter().find(|point| point.height.0 == height).copied();
            points.extend(at.or_else(|| {
                let hash = tables::main_record(db, Height(height))?.hash;
                Some(Point { height: Height(height), hash })
            }));
        }
        points.push(lowest);
        points.dedup();
        points
    }

    /// The headers of the best chain that still waits for bodies, newest first, down to where it leaves ours.
    fn points_ahead(&self, db: &dyn Reader) -> Vec<Point> {
        let mut points = Vec::new();
        let mut at = self.best_incomplete().map(|entry| entry.point);
        while let Some(point) = at.filter(|point| !self.is_main(point, db)) {
            points.push(point);
            let header = self.header_at(&point, db);
            at = header.and_then(|header| previous_of(&header.header));
        }
        points
    }

    /// The first of a peer's points that is on our best chain. There is none when the peer has adopted another seal, or one
    /// whose block we have not reached.
    pub fn intersect(&self, locator: &[Point], db: &dyn Reader) -> Option<Point> {
        locator.iter().find(|point| self.is_main(point, db)).copied()
    }

    /// Headers of the best chain above a point of it; nothing when the point is not on it.
    pub fn headers_above(&self, above: &Point, db: &dyn Reader) -> Option<Vec<SignedHeader>> {
        if !self.is_main(above, db) {
            return None;
        }
        let mut headers = Vec::new();
        let mut bytes = 0;
        let mut height = above.height.next();
        while height <= self.tip.point.height
            && headers.len() < HEADERS_MAX
            && bytes < HEADERS_BYTES_MAX
        {
            let record = tables::main_record(db, height)?;
            let point = Point { height, hash: record.hash };
            let header = self.header_at(&point, db)?;
            bytes += crate::types::codec::encode(&*header).len();
            headers.push((*header).clone());
            height = height.next();
        }
        Some(headers)
    }

    /// The blocks up to this one whose bodies are missing, lowest first.
    pub fn lacking(&self, tip: &Entry) -> Vec<Point> {
        let mut points = Vec::new();
        let mut at = Some(tip);
        while let Some(entry) = at.filter(|entry| !entry.full) {
            if !entry.stored {
                points.push(entry.point);
            }
            at = self.tree.get(&entry.header.header.previous);
        }
        points.reverse();
        points
    }
}

//! The blocks that we hold, on whatever chain: finding, comparing and dropping them.
//!
//! A block is in memory or in the database, and most walks cross from one to the other. So they go
//! through `tip_at` and `header_at`, which look in both.
//!
//! A block is *full* when its body and the bodies of all its ancestors are stored.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use super::pins::PinnedBlocks;
use super::tree::BlockTree;
use super::{ChainTip, Entry};
use crate::contract::pruned::Floor;
use crate::contract::tables::{self, DbView, Overlay, StoredHeader, Table};
use crate::finality::newest::NewestSeals;
use crate::rules::chain::{FirstDivergentBlock, compare_forks};
use crate::rules::refusal::Refusal;
use crate::types::block::BlockBody;
use crate::types::clock::{Height, Timestamp};
use crate::types::hash::BlockHash;
use crate::types::header::{Header, SignedHeader};
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// How many invalid blocks are remembered, so that they are not fetched again.
const INVALID_BLOCKS_MAX: usize = 1024;

/// The blocks in memory and in the database. A header in the database has its body there, too.
pub(crate) struct BlockStore {
    network: Rc<Network>,
    pub(super) tree: BlockTree,
    pub(super) pins: PinnedBlocks,
    /// The most recently rejected blocks, oldest first. There are at most `INVALID_BLOCKS_MAX`.
    invalid_blocks: VecDeque<(BlockHash, Refusal)>,
    /// Bodies to be deleted from the database: they came before the blocks below them, and then
    /// their headers, which were in memory only, left the tree.
    orphan_bodies: BTreeSet<Point>,
}

/// The point of a header's parent. `None` for a height of 0, which only genesis has.
pub fn previous_of(header: &Header) -> Option<Point> {
    Some(Point { height: Height(header.height.0.checked_sub(1)?), hash: header.previous })
}

fn first_divergent(block: &ChainTip) -> FirstDivergentBlock {
    let (round, slot) = block.at.expect("only genesis has no slot");
    FirstDivergentBlock { round, slot, hash: block.point.hash }
}

impl BlockStore {
    pub(super) fn new(network: Rc<Network>, genesis: ChainTip) -> BlockStore {
        BlockStore {
            network,
            tree: BlockTree::new(genesis),
            pins: PinnedBlocks::default(),
            invalid_blocks: VecDeque::new(),
            orphan_bodies: BTreeSet::new(),
        }
    }

    /// A block from memory or the database, as the tip of the chain that ends there.
    pub(super) fn tip_at(&self, point: &Point, db: &dyn DbView) -> Option<ChainTip> {
        if *point == self.tree.genesis().point {
            return Some(*self.tree.genesis());
        }
        let tip = match self.tree.get(&point.hash) {
            Some(entry) if entry.point == *point => entry.as_tip(),
            Some(_) => return None,
            None => {
                let StoredHeader { header, weight, anchor } = tables::header(db, point)?;
                let fields = header.header;
                let at = Some((fields.round, fields.slot));
                ChainTip { point: *point, at, weight, seal: fields.seal, anchor }
            }
        };
        Some(self.with_listed_seal(tip))
    }

    pub(crate) fn header_at(&self, point: &Point, db: &dyn DbView) -> Option<Rc<SignedHeader>> {
        match self.tree.get(&point.hash) {
            Some(entry) => Some(entry.header.clone()),
            None => tables::header(db, point).map(|stored| Rc::new(stored.header)),
        }
    }

    pub(crate) fn parent_point(&self, point: &Point, db: &dyn DbView) -> Option<Point> {
        previous_of(&self.header_at(point, db)?.header)
    }

    /// The parent of a header, if it is known here.
    pub(super) fn parent_of(&self, header: &Header, db: &dyn DbView) -> Option<ChainTip> {
        self.tip_at(&previous_of(header)?, db)
    }

    fn parent_is_full(&self, header: &Header, db: &dyn DbView) -> bool {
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
        seals: &NewestSeals,
        db: &dyn DbView,
    ) -> bool {
        let mut block = *parent;
        while block.at.is_some_and(|(round, _)| round == header.round) {
            let Some(earlier) = self.header_at(&block.point, db) else { return false };
            if earlier.header.forger == header.forger
                && !seals.is_marked(&earlier.header, &parent.anchor)
            {
                return true;
            }
            let Some(below) = self.parent_of(&earlier.header, db) else { return false };
            block = below;
        }
        false
    }

    /// Whether chain `a` is better than chain `b` by the rules of fork choice (§9).
    pub(crate) fn is_better(&self, a: &ChainTip, b: &ChainTip, db: &dyn DbView) -> bool {
        if a.chain_weight() != b.chain_weight() {
            return a.chain_weight() > b.chain_weight();
        }

        // Both are equally high. Go down both until they meet: the blocks above the fork decide.
        let mut a = *a;
        let mut b = *b;
        while a.point != b.point {
            let parents = (self.parent_tip(&a, db), self.parent_tip(&b, db));
            let (Some(below_a), Some(below_b)) = parents else { return false };
            if below_a.point == below_b.point {
                return compare_forks(&first_divergent(&a), &first_divergent(&b)).is_gt();
            }
            a = below_a;
            b = below_b;
        }
        false
    }

    pub(super) fn parent_tip(&self, tip: &ChainTip, db: &dyn DbView) -> Option<ChainTip> {
        let header = self.header_at(&tip.point, db)?;
        self.parent_of(&header.header, db)
    }

    /// A block with its messages, which are in the database only.
    pub(super) fn read_block(
        &self,
        point: &Point,
        db: &dyn DbView,
    ) -> Option<(Rc<SignedHeader>, Vec<Tx>)> {
        Some((self.header_at(point, db)?, tables::body(db, point)?))
    }

    pub(crate) fn timestamp_of(&self, point: &Point, db: &dyn DbView) -> Option<Timestamp> {
        Some(self.header_at(point, db)?.header.timestamp)
    }

    /// Corrects which seal a block names. The block of a listed checkpoint that brings voters was
    /// forged before anybody listed it, but counts as naming that checkpoint (§2), so that the next
    /// round is planned with the new voters.
    fn with_listed_seal(&self, mut tip: ChainTip) -> ChainTip {
        let restart = self
            .network
            .checkpoints
            .iter()
            .find(|listed| listed.voters.is_some() && listed.checkpoint.point() == tip.point);
        if let Some(restart) = restart {
            tip.seal = restart.checkpoint.seal();
        }
        tip
    }

    /// Whether the parent of a header is full, while the tree is loaded from the height `from` on.
    pub(super) fn parent_is_full_at_load(
        &self,
        header: &Header,
        from: Height,
        db: &dyn DbView,
    ) -> bool {
        let Some(parent) = previous_of(header) else { return false };
        if parent.height < from {
            // The parent is too low to be loaded, so we look it up in the database. Otherwise we
            // would forget a fork that begins there, to which we may have been switching. The
            // lowest block of a pruned chain needs no parent.
            return parent == self.tree.genesis().point
                || tables::header(db, &parent).is_some()
                || Floor::of(db).height == header.height;
        }
        self.tree.get(&parent.hash).is_some_and(|entry| entry.full)
    }

    /// Writes the body of a block in the tree. Returns the blocks that are full now, parents first.
    pub(super) fn put_body(
        &mut self,
        point: &Point,
        body: BlockBody,
        db: &mut Overlay,
    ) -> Vec<Entry> {
        let entry = self.tree.get(&point.hash);
        let parent_is_full =
            entry.is_some_and(|entry| self.parent_is_full(&entry.header.header, db));
        db.put_body(point, body);
        self.orphan_bodies.remove(point);
        let filled = self.tree.mark_body_stored(&point.hash, parent_is_full);
        for Entry { point, header, weight, anchor, .. } in &filled {
            // The header is written only now, because a header in the database promises that all
            // blocks below it are there.
            let stored =
                StoredHeader { header: (**header).clone(), weight: *weight, anchor: *anchor };
            db.put(Table::Headers, tables::point_key(point), &stored);
        }
        filled
    }

    /// Drops headers when the tree holds too many. The wanted block and the chains that are being
    /// fetched stay, however light they are.
    pub(super) fn trim(&mut self, tip: &ChainTip, seals: &NewestSeals) {
        let gone = self.pins.trim(&mut self.tree, tip.point.hash, seals.certified());
        self.note_orphan_bodies(gone);
    }

    /// Drops a block and all its descendants from memory.
    pub(super) fn forget_branch(&mut self, hash: &BlockHash) {
        let gone = self.tree.remove_branch(hash);
        self.note_orphan_bodies(gone);
    }

    /// Deletes a block and its descendants in memory, also from the database. With a reason, they
    /// are remembered as invalid.
    pub(super) fn delete_branch(&mut self, root: Point, why: Option<Refusal>, db: &mut Overlay) {
        let gone = self.tree.remove_branch(&root.hash);
        for point in gone.iter().map(|entry| entry.point).chain([root]) {
            db.delete(Table::Headers, tables::point_key(&point));
            db.delete(Table::Bodies, tables::point_key(&point));
            if let Some(why) = why {
                self.invalid_blocks.push_back((point.hash, why));
            }
        }
        while self.invalid_blocks.len() > INVALID_BLOCKS_MAX {
            self.invalid_blocks.pop_front();
        }
    }

    /// Why a block was refused, if we remember it as invalid.
    pub(super) fn why_invalid(&self, hash: &BlockHash) -> Option<Refusal> {
        self.invalid_blocks.iter().find(|(other, _)| other == hash).map(|(_, why)| *why)
    }

    /// Schedules the deletion of bodies whose headers were only in memory and have been dropped.
    /// Full blocks stay in the database until the next seal is adopted: voters may have signed one
    /// of them, so it may still be sealed.
    fn note_orphan_bodies(&mut self, gone: Vec<Entry>) {
        let orphans = gone.into_iter().filter(|entry| entry.stored && !entry.full);
        self.orphan_bodies.extend(orphans.map(|entry| entry.point));
    }

    /// Finds the bodies that the last run left without a header, from the `sealed` height on. They
    /// are deleted, unless the same block comes again before that.
    pub(super) fn find_orphan_bodies(&mut self, sealed: Height, db: &dyn DbView) {
        let from = tables::height_key(sealed);
        let keys = tables::entries(db, Table::Bodies, from).map(|(key, _)| key);
        let orphans = keys.filter(|key| db.get(Table::Headers, key).is_none());
        self.orphan_bodies = orphans.filter_map(|key| tables::parse_point_key(&key)).collect();
    }

    /// Deletes the bodies of blocks whose headers were in memory only, and have left it.
    pub(super) fn delete_orphan_bodies(&mut self, db: &mut Overlay) {
        for point in std::mem::take(&mut self.orphan_bodies) {
            db.delete(Table::Bodies, tables::point_key(&point));
        }
    }

    /// Ends of chains that lack bodies. Each is heavier and newer than the incomplete blocks below
    /// it, so questions that come with every event look only here. A peer can fill the tree with
    /// thousands of headers, but with few tips.
    pub(crate) fn incomplete_tips(&self) -> impl Iterator<Item = &Entry> {
        self.tree.tips().filter(|entry| !entry.full)
    }
}

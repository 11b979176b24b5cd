//! Opening the chain at start: from the database back to where the node was.
//!
//! The database holds the states of the last adopted seals, the blocks of all forks, and which of
//! them are on the best chain. It does not hold the state at the end of the best chain. That is
//! computed anew: from the state of the newest adopted seal, with all blocks since applied to it.
//! Headers that waited for bodies were in memory only, and sync fetches them again.
//!
//! The headers of all forks are loaded from the last two rounds of the best chain on, and lower
//! ones if a heavier chain ends there.
//!
//! The blocks of the last two rounds are checked against their hashes, because a power cut may have
//! damaged what was written last. An error here means that the database cannot be used.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use super::finality::Finality;
use super::path::previous_of;
use super::sealed::CachedStateBuilder;
use super::surplus::FirstHeadersPerSlot;
use super::tree::BlockTree;
use super::{Chain, ChainTip, Entry};
use crate::contract::pruned::Floor;
use crate::contract::tables::{self, Reader, StoredSeal, Table};
use crate::finality::newest::NewestSeals;
use crate::rules::plan::Plans;
use crate::rules::sealed::{Anchor, SealedState};
use crate::rules::state::ChainState;
use crate::types::block::BlockBody;
use crate::types::clock::{Height, Monotonic, Round};
use crate::types::header::Header;
use crate::types::key::Verifier;
use crate::types::network::Network;
use crate::types::point::Point;

impl Chain {
    /// The chain that the database holds, and the bodies of its last two rounds, whose messages the
    /// mempool has to know.
    pub fn open(
        network: Rc<Network>,
        plans: Rc<Plans>,
        verifier: Verifier,
        db: &dyn Reader,
    ) -> Result<(Chain, Vec<BlockBody>), &'static str> {
        let anchor = Rc::new(Anchor::genesis(&network));
        plans.add(anchor.clone());
        let genesis_seal = anchor.checkpoint;
        let genesis = ChainTip {
            point: anchor.checkpoint.point(),
            at: None,
            weight: 0,
            seal: anchor.seal,
            anchor: anchor.seal,
        };
        let mut chain = Chain {
            tree: BlockTree::new(genesis),
            tip: genesis,
            state: ChainState::genesis(&anchor),
            cached_builder: RefCell::new(CachedStateBuilder::new(anchor.clone())),
            seals: NewestSeals::new(anchor, &network),
            network,
            plans,
            verifier,
            reorg_target: None,
            invalid_blocks: VecDeque::new(),
            equivocations: Vec::new(),
            revision: 0,
            pins: super::PinnedBlocks::default(),
            first_headers: FirstHeadersPerSlot::default(),
            orphan_bodies: BTreeSet::new(),
            early: None,
            declined: super::DeclinedBlocks::default(),
            finality: Finality::new(genesis_seal),
        };
        let recent = chain.load(db)?;
        Ok((chain, recent))
    }

    /// Restores seals, best chain and tree, and returns the bodies of the last two rounds.
    fn load(&mut self, db: &dyn Reader) -> Result<Vec<BlockBody>, &'static str> {
        self.load_seals(db)?;
        let recent = self.load_best_chain(db)?;
        let lowest_recent = recent.last().map_or(Height(1), |(point, _)| point.height);
        self.load_tree(lowest_recent.min(self.lowest_rival_tip_height(&self.tip, db)), db);
        self.trim_tree();
        for (point, stored) in tables::headers(db, self.sealed().checkpoint.height.next()) {
            self.first_headers.note(self.forged_slot(&stored.header.header), point.hash);
        }
        self.load_finality(db)?;
        self.orphan_bodies = self.find_orphan_bodies(db);
        Ok(recent.into_iter().rev().map(|(_, body)| body).collect())
    }

    /// The lowest height at which a stored chain may end that is better than the one up to `tip`
    /// (§9). One of the same weight must be at least as high. A heavier one may be far lower:
    /// blocks whose slots have not begun are taken back and kept (`early.rs`), and the chain grows
    /// on without them.
    pub(super) fn lowest_rival_tip_height(&self, tip: &ChainTip, db: &dyn Reader) -> Height {
        let unsealed = self.sealed().checkpoint.height.next();
        let height = tip.point.height.max(unsealed);
        let mut lower =
            tables::headers(db, unsealed).take_while(|(point, _)| point.height < height);
        lower
            .find(|(_, stored)| stored.weight > tip.weight)
            .map_or(height, |(point, _)| point.height)
    }

    /// Bodies without a header in the database. They came before the bodies below them, so their
    /// headers were in memory only. They are deleted, unless the same block comes again before
    /// that.
    fn find_orphan_bodies(&self, db: &dyn Reader) -> BTreeSet<Point> {
        let from = tables::height_key(self.sealed().checkpoint.height);
        let keys = tables::entries(db, Table::Bodies, from).map(|(key, _)| key);
        let orphans = keys.filter(|key| db.get(Table::Headers, key).is_none());
        orphans.filter_map(|key| tables::parse_point_key(&key)).collect()
    }

    /// Reads the best chain and its state, and returns the bodies of its last two rounds, newest
    /// first.
    fn load_best_chain(
        &mut self,
        db: &dyn Reader,
    ) -> Result<Vec<(Point, BlockBody)>, &'static str> {
        let Some((key, value)) = db.last(Table::Main) else { return Ok(Vec::new()) };
        let height = key.try_into().map(u64::from_be_bytes).map_err(|_| "a key of table main")?;
        let record: tables::MainRecord =
            tables::parse(&value).ok_or("the last record of table main")?;
        let tip = Point { height: Height(height), hash: record.hash };
        self.tip = self.tip_at(&tip, db).ok_or("the header of the last block")?;
        let (round, _) = self.tip.at.ok_or("a block of height 0")?;
        let recent = self.load_recent_bodies(tip, Round(round.0.saturating_sub(1)), db)?;
        self.load_state(round, db)?;
        Ok(recent)
    }

    /// Reads the states of adopted seals. The last one is that of the newest.
    fn load_seals(&mut self, db: &dyn Reader) -> Result<(), &'static str> {
        for (key, value) in tables::entries(db, Table::States, Vec::new()) {
            let state: SealedState = tables::parse(&value).ok_or("the state of a seal")?;
            let seal = db.get(Table::Seals, &key).ok_or("the seal of a state")?;
            let seal: StoredSeal = tables::parse(&seal).ok_or("the seal of a state")?;
            let checkpoint = *seal.checkpoint();
            if state.digest() != checkpoint.state {
                return Err("the state of a seal");
            }
            let anchor = Rc::new(Anchor::new(checkpoint, state));
            self.plans.add(anchor.clone());
            self.seals = NewestSeals::new(anchor, &self.network);
        }
        Ok(())
    }

    /// Computes the state at the end of the best chain: that of the newest adopted seal, and all
    /// blocks since.
    fn load_state(&mut self, last: Round, db: &dyn Reader) -> Result<(), &'static str> {
        let checkpoint = self.sealed().checkpoint;
        if checkpoint.index > 0 {
            let sealed = self.tip_at(&checkpoint.point(), db).ok_or("a sealed block")?;
            self.state = ChainState::from_sealed(&self.sealed().state, sealed.seal, sealed.anchor);
        }
        let mut cached = CachedStateBuilder::new(self.sealed().clone());
        let mut listed = self.network.checkpoints.iter().map(|listed| &listed.checkpoint);
        let listed = listed.find(|listed| listed.index > checkpoint.index).copied();
        let mut height = checkpoint.height;
        while height < self.tip.point.height {
            height = height.next();
            let point = self.main_at(height, db).ok_or("a record of table main")?;
            let (signed, body) = self.read_block(&point, db).ok_or("a block of the best chain")?;
            let header = &signed.header;
            self.apply_to_state(header, &body);
            // The builder cannot go back, and will first be asked for the end of a finished round.
            // So the last round, which may still go on, is left out.
            //
            // Blocks above a listed checkpoint are left out, too. The rounds after that checkpoint
            // can have it as their anchor (`with_listed_seal`), and its state is known only once it
            // is adopted.
            if header.round < last && listed.is_none_or(|listed| height <= listed.height) {
                cached.apply(self, point, header, &body, db).ok_or("the state of an anchor")?;
            }
        }
        self.cached_builder = RefCell::new(cached);
        Ok(())
    }

    /// The body of each block of the best chain since a round, newest first.
    fn load_recent_bodies(
        &self,
        tip: Point,
        since: Round,
        db: &dyn Reader,
    ) -> Result<Vec<(Point, BlockBody)>, &'static str> {
        let mut recent = Vec::new();
        let mut point = tip;
        let floor = Floor::of(db);
        while point != self.tree.genesis().point && !floor.is_above(point.height) {
            let (signed, body) = self
                .read_block(&point, db)
                .map(|(signed, messages)| (signed, BlockBody::from(messages)))
                .filter(|(signed, body)| {
                    let root = self.rules().check_root(&signed.header, body);
                    signed.hash() == point.hash && root.is_ok()
                })
                .ok_or("a block of the last two rounds")?;
            if signed.header.round < since {
                break;
            }
            let below = previous_of(&signed.header).ok_or("a block of height 0")?;
            recent.push((point, body));
            point = below;
        }
        Ok(recent)
    }

    /// Reads all stored headers from a height on into memory, those of forks, too. These may be too
    /// many: the caller trims.
    pub(super) fn load_tree(&mut self, from: Height, db: &dyn Reader) {
        for (point, stored) in tables::headers(db, from) {
            if self.tree.get(&point.hash).is_some() {
                continue;
            }
            let full = self.parent_is_full_at_load(&stored.header.header, from, db);
            if !full {
                // Left over from a chain that has been dropped.
                continue;
            }
            self.tree.insert(Entry {
                point,
                header: Rc::new(stored.header),
                weight: stored.weight,
                anchor: stored.anchor,
                proven: false,
                stored: true,
                full: true,
                seen: Monotonic(0),
            });
            self.consider_as_target(point, db);
        }
    }

    fn parent_is_full_at_load(&self, header: &Header, from: Height, db: &dyn Reader) -> bool {
        let Some(parent) = previous_of(header) else { return false };
        if parent.height < from {
            // The parent is below what we read, so it is looked up. Otherwise a fork that begins
            // there would be forgotten, and we may have been on the way to it.
            let is_below_floor = || Floor::of(db).height == header.height;
            return parent == self.tree.genesis().point
                || tables::header(db, &parent).is_some()
                || is_below_floor();
        }
        self.tree.get(&parent.hash).is_some_and(|entry| entry.full)
    }
}

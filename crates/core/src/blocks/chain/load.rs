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
use std::collections::VecDeque;
use std::rc::Rc;

use super::best::BestChain;
use super::declined::DeclinedBlocks;
use super::finality::Finality;
use super::sealed::CachedStateBuilder;
use super::store::{BlockStore, previous_of};
use super::surplus::FirstHeadersPerSlot;
use super::{Chain, ChainTip, Entry};
use crate::contract::pruned::Floor;
use crate::contract::tables::{self, DbView, Table};
use crate::finality::newest::NewestSeals;
use crate::rules::plan::Plans;
use crate::rules::sealed::Anchor;
use crate::types::block::BlockBody;
use crate::types::clock::{Height, Monotonic, Round, SealIndex};
use crate::types::header::SignedHeader;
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
        db: &dyn DbView,
    ) -> Result<(Chain, Vec<BlockBody>), &'static str> {
        let anchor = Rc::new(Anchor::genesis(&network));
        let seals = NewestSeals::new(anchor.clone(), network.clone(), plans).load(db)?;
        let genesis = ChainTip {
            point: anchor.checkpoint.point(),
            at: None,
            weight: 0,
            seal: anchor.seal,
            anchor: anchor.seal,
        };

        let mut chain = Chain {
            store: BlockStore::new(network.clone(), genesis),
            best: BestChain::new(genesis, &anchor),
            draws: VecDeque::new(),
            finality: Finality::new(*seals.adopted()),
            last_body_check: RefCell::default(),
            cached_builder: RefCell::default(),
            decided_state: None,
            seals,
            network,
            verifier,
            reorg_target: None,
            revision: 0,
            first_headers: FirstHeadersPerSlot::default(),
            early: None,
            declined: DeclinedBlocks::default(),
        };

        let recent = chain.load(db)?;
        Ok((chain, recent))
    }

    /// Restores best chain and tree, and returns the bodies of the last two rounds.
    fn load(&mut self, db: &dyn DbView) -> Result<Vec<BlockBody>, &'static str> {
        // Check this first: loading moves the tip to the sealed block, and a tip counts as main.
        if !self.is_main(&self.seals.adopted().point(), db) {
            return Err("the newest sealed block is not on the best chain");
        }

        let recent = self.load_best_chain(db)?;
        let lowest_recent = recent.last().map_or(Height(1), |(point, _)| point.height);
        self.load_tree(lowest_recent.min(self.lowest_rival_tip_height(self.best.tip(), db)), db);
        self.store.trim(self.best.tip(), &self.seals);

        for (point, stored) in tables::headers(db, self.sealed().checkpoint.height.next()) {
            self.first_headers.note(&stored.header.header, point.hash, self.rule_set());
        }
        self.load_finality(db)?;
        self.store.find_orphan_bodies(self.sealed().checkpoint.height, db);
        Ok(recent.into_iter().rev().map(|(_, body)| body).collect())
    }

    /// Reads the best chain and its state, and returns the bodies of its last two rounds, newest
    /// first.
    fn load_best_chain(
        &mut self,
        db: &dyn DbView,
    ) -> Result<Vec<(Point, BlockBody)>, &'static str> {
        let Some((key, value)) = db.last(Table::Main) else { return Ok(Vec::new()) };
        let height = key.try_into().map(u64::from_be_bytes).map_err(|_| "a key of table main")?;
        let record: tables::MainRecord =
            tables::parse(&value).ok_or("the last record of table main")?;
        let tip = Point { height: Height(height), hash: record.hash };

        let last_block = self.store.tip_at(&tip, db).ok_or("the header of the last block")?;
        let (round, _) = last_block.at.ok_or("a block of height 0")?;
        let recent = self.load_recent_bodies(tip, Round(round.0.saturating_sub(1)), db)?;
        self.load_state(tip.height, round, db)?;
        Ok(recent)
    }

    /// Computes the state at the end of the best chain: that of the newest adopted seal, and all
    /// blocks since.
    fn load_state(
        &mut self,
        end: Height,
        last_round: Round,
        db: &dyn DbView,
    ) -> Result<(), &'static str> {
        let checkpoint = self.sealed().checkpoint;
        if checkpoint.index > SealIndex::GENESIS {
            let sealed = self.store.tip_at(&checkpoint.point(), db).ok_or("a sealed block")?;
            self.best.reset_to_sealed(sealed, &self.seals.anchor().state);
        }

        let mut cached = CachedStateBuilder::new(self.sealed().clone());
        let next_listed = self
            .network
            .checkpoints
            .iter()
            .map(|listed| &listed.checkpoint)
            .find(|listed| listed.index > checkpoint.index)
            .copied();

        let mut height = checkpoint.height;
        while height < end {
            height = height.next();
            let point = self.main_at(height, db).ok_or("a record of table main")?;
            let (signed, body) =
                self.store.read_block(&point, db).ok_or("a block of the best chain")?;
            let header = &signed.header;
            let tip = self.store.tip_at(&point, db).ok_or("a block of the best chain")?;
            self.best.extend(tip, header, &body, &self.seals);

            // The builder cannot go back, and will first be asked for the end of a finished round.
            // So the last round, which may still go on, is left out.
            //
            // Blocks above a listed checkpoint are left out, too. The rounds after that checkpoint
            // can have it as their anchor (`with_listed_seal`), and its state is known only once it
            // is adopted.
            if header.round < last_round && next_listed.is_none_or(|listed| height <= listed.height)
            {
                cached.apply(self, point, header, &body, db).ok_or("the state of an anchor")?;
            }
        }

        self.cached_builder = RefCell::new(Some(cached));
        Ok(())
    }

    /// The body of each block of the best chain since a round, newest first.
    fn load_recent_bodies(
        &self,
        tip: Point,
        since: Round,
        db: &dyn DbView,
    ) -> Result<Vec<(Point, BlockBody)>, &'static str> {
        let mut recent = Vec::new();
        let mut point = tip;
        let floor = Floor::of(db);
        while point != self.store.tree.genesis().point && !floor.is_above(point.height) {
            let (signed, body) =
                self.read_intact_block(&point, db).ok_or("a block of the last two rounds")?;
            if signed.header.round < since {
                break;
            }

            let below = previous_of(&signed.header).ok_or("a block of height 0")?;
            recent.push((point, body));
            point = below;
        }
        Ok(recent)
    }

    /// Reads a block. `None` if it is missing, or does not match its hash.
    fn read_intact_block(
        &self,
        point: &Point,
        db: &dyn DbView,
    ) -> Option<(Rc<SignedHeader>, BlockBody)> {
        let (signed, messages) = self.store.read_block(point, db)?;
        let body = BlockBody::from(messages);
        self.rules().check_root(&signed.header, &body).ok()?;
        (signed.hash() == point.hash).then_some((signed, body))
    }

    /// Reads all stored headers from a height on into memory, those of forks, too. These may be too
    /// many: the caller trims.
    pub(super) fn load_tree(&mut self, from: Height, db: &dyn DbView) {
        for (point, stored) in tables::headers(db, from) {
            if self.entry(&point.hash).is_some() {
                continue;
            }
            let is_parent_full = self.store.parent_is_full_at_load(&stored.header.header, from, db);
            if !is_parent_full {
                // Left over from a chain that has been dropped.
                continue;
            }
            self.store.tree.insert(Entry {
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

    /// The lowest height at which a stored chain may end that is better than the one up to `tip`
    /// (§9). One of the same weight must be at least as high. A heavier one may be far lower:
    /// blocks whose slots have not begun are taken back and kept (`early.rs`), and the chain grows
    /// on without them.
    pub(super) fn lowest_rival_tip_height(&self, tip: &ChainTip, db: &dyn DbView) -> Height {
        let unsealed = self.sealed().checkpoint.height.next();
        let height = tip.point.height.max(unsealed);
        tables::headers(db, unsealed)
            .take_while(|(point, _)| point.height < height)
            .find(|(_, stored)| stored.weight > tip.weight)
            .map_or(height, |(point, _)| point.height)
    }
}

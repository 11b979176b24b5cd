//! Finality: what the tree of blocks has to do when a seal is certified (`docs/protocol.md` §8, §9).
//!
//! A certificate often comes before the block that it is about. The voters may have sealed a block that we have never seen,
//! while our best chain has another block at its height. If we went on until the sealed block is here, we would build on a
//! chain that can never win. So a seal binds us before we have its block:
//!
//! 1. It is **certified** when `finality/certificates.rs` has verified its certificate and tells us (`certified`). From now on the
//!    best chain must go through its block. Blocks that conflict with it leave the tree with all their descendants, and the
//!    best chain is rolled back to the last block that it has in common with the sealed block's chain (`enforce` in
//!    `conflicts.rs`). As long as the sealed block is unknown, only the blocks at its own height are known to conflict, and
//!    those above them.
//! 2. Sync fetches the headers up to the sealed block. Its hash proves them, so nothing else of them is checked (`unproven`,
//!    `add_proven`).
//! 3. `advance` applies these blocks. When the sealed block is on the best chain, and our own state there is the one that
//!    was signed, the seal is **adopted** (`adopt.rs`). Nothing at or below its block is ever undone.
//!
//! Between certified and adopted the node forges nothing. No peer is blamed for a block that had to leave: it broke no rule.
//! Its messages return to the mempool.
//!
//! Blocks that left the tree stay in the database until the seal is adopted. A seal is *shown* when its block is here.
//! Which seals are certified and adopted is in `finality/newest.rs`.

#[cfg(test)]
mod tests;

use std::rc::Rc;

use super::path::previous_of;
use super::{Chain, ChainTip, Discarded, HeaderVerdict};
use crate::contract::tables::{self, Reader};
use crate::rules::refusal::Refusal;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::Monotonic;
use crate::types::hash::Hash;
use crate::types::header::{Header, SignedHeader};
use crate::types::point::{Point, SealRef};

/// Why this node must stop: two thirds of the voters have signed what its own rules contradict (§10).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Breach {
    /// Our rules refuse a block that the seal of this index, or an earlier one, has made final.
    Refused { index: u64, why: Refusal },
    /// Our own state at the sealed block is not the one that was signed: we get one with the digest `ours`.
    State { index: u64, ours: Hash },
}

/// What the certified seals above the newest adopted one still require of the tree.
pub struct Finality {
    /// The newest certified seal whose block has been here, and with it all headers below. At least the newest adopted one.
    /// The block may have been dropped since: `Chain::shown` looks.
    pub shown: Checkpoint,
    /// The best chain is to be rolled back to this block: those above it conflict with a seal, or are of slots that are
    /// still to come (`early.rs`).
    pub rollback: Option<Point>,
    /// Whether the records for the next adoption could not be read. Then nothing more is adopted before a restart.
    pub stuck: bool,
    pub breach: Option<Breach>,
    /// The seals that were discarded last, until the node has taken that (`listed.rs`).
    pub discarded: Option<Discarded>,
}

impl Finality {
    /// Nothing is certified beyond the seal adopted.
    pub fn new(adopted: Checkpoint) -> Finality {
        Finality { shown: adopted, rollback: None, stuck: false, breach: None, discarded: None }
    }

    /// Remembers a breach. The first one stays, because later ones may only be its consequences.
    pub fn record_breach(&mut self, breach: Breach) {
        self.breach.get_or_insert(breach);
    }

    /// The block of this seal is here.
    pub fn show(&mut self, seal: &Checkpoint) {
        if self.shown.index < seal.index {
            self.shown = *seal;
        }
    }

    /// Has `advance` roll the best chain back to this block, unless it goes back further already.
    pub fn roll_back_to(&mut self, to: Point) {
        if self.rollback.is_none_or(|before| to.height < before.height) {
            self.rollback = Some(to);
        }
    }
}

impl Chain {
    /// The newest certified seal that this chain has been told of.
    pub(crate) fn newest_certified(&self) -> &Checkpoint {
        self.seals.certified()
    }

    /// The same of round seals.
    pub(crate) fn newest_round_seal(&self) -> &Checkpoint {
        self.seals.certified_round()
    }

    /// Index of the newest certified seal that this chain has been told of.
    pub fn certified_index(&self) -> u64 {
        self.seals.certified().index
    }

    /// Index and identity of the newest certified seal that this chain has been told of.
    pub fn certified_seal(&self) -> SealRef {
        self.seals.certified().seal()
    }

    /// The newest seal that the best chain has to go through: certified, or listed in the network file.
    pub fn awaited_seal(&self) -> &Checkpoint {
        self.seals.awaited()
    }

    /// Whether a certified or listed seal is not adopted yet. Until it is, this node does not forge, and it cannot check
    /// headers that name the seal.
    pub fn awaits_seal(&self) -> bool {
        self.adopted().index < self.awaited_seal().index
    }

    /// Whether the best chain is being rolled back. Until that is done, our tip may not go through the newest certified
    /// seal.
    pub fn is_rolling_back(&self) -> bool {
        self.finality.rollback.is_some()
    }

    /// Why this node must stop, if it must.
    pub fn breach(&self) -> Option<&Breach> {
        self.finality.breach.as_ref()
    }

    /// Takes in a certified seal. From now on the best chain has to go through its block. Seals come in the order of their
    /// indices, without gaps; `advance` does the rollback and the adoption that follow.
    pub fn certified(&mut self, seal: &Checkpoint, db: &dyn Reader) {
        if !self.seals.certify(seal) {
            return;
        }
        if let Some(why) = self.why_invalid(&seal.block) {
            self.finality.record_breach(Breach::Refused { index: seal.index, why });
        }
        self.enforce(seal, db);
        self.accept_sealed(db);
    }

    /// Which headers sync has to fetch next: from the block of the first checkpoint, which is here, up to that of the
    /// second, which is not. The second is the next certified seal. Nothing when no
    /// certified block is missing, or this version could not adopt it.
    pub fn unproven(&self, db: &dyn Reader) -> Option<(Checkpoint, Checkpoint)> {
        if self.needs_update() {
            return None;
        }
        let shown = self.shown(db);
        Some((shown, self.seal_after(shown.index, db)?))
    }

    /// The newest certified seal whose block is here, and with it all headers below.
    fn shown(&self, db: &dyn Reader) -> Checkpoint {
        match self.knows(&self.finality.shown.point(), db) {
            true => self.finality.shown,
            // Its block was dropped since. The block of the adopted seal is always here: we look again from there on.
            false => *self.adopted(),
        }
    }

    /// The certified seal after an index, if there is one.
    pub fn seal_after(&self, index: u64, db: &dyn Reader) -> Option<Checkpoint> {
        self.seals.after(index, db)
    }

    /// Takes in headers that sync has found to be proven: each is the parent of the next, and the last is a certified block
    /// or an ancestor of one. Nothing else of them is checked.
    pub fn add_proven(&mut self, now: Monotonic, headers: Vec<SignedHeader>, db: &dyn Reader) {
        self.finality.shown = self.shown(db);
        for header in headers {
            let point = header.point();
            if self.knows(&point, db) {
                if self.tree.prove(&point.hash) {
                    self.consider(point, db);
                }
                continue;
            }
            if let Some(why) = self.why_invalid(&point.hash) {
                let Some((_, next)) = self.unproven(db) else { return };
                self.finality.record_breach(Breach::Refused { index: next.index, why });
                return;
            }
            let Some(parent) = self.parent_of(&header.header, db) else { return };
            self.insert(point, Rc::new(header), &parent, true, now, db);
        }
        while let Some(seal) = self.seal_after(self.finality.shown.index, db) {
            if !self.knows(&seal.point(), db) {
                break;
            }
            self.enforce(&seal, db);
            if self.finality.shown.index < seal.index {
                break;
            }
        }
    }

    /// Called for each new header while a certified seal is not adopted: the header may be the sealed block that we lack.
    pub(super) fn show(&mut self, point: &Point, db: &dyn Reader) {
        if let Some(seal) =
            self.seals.at_height(point.height, db).filter(|it| it.block == point.hash)
        {
            self.enforce(&seal, db);
        }
    }

    /// Checks a header against the seals, before its other checks. Returns a verdict when it cannot be taken, and nothing
    /// when no seal is against it.
    pub(super) fn check_final(
        &self,
        point: &Point,
        header: &Header,
        parent: &Point,
        db: &dyn Reader,
    ) -> Option<HeaderVerdict> {
        let conflicting = Some(HeaderVerdict::Refused(Refusal::ConflictsWithSeal));
        let listed = self.network.checkpoints.iter().map(|listed| &listed.checkpoint);
        let unlisted = |it: &Checkpoint| it.height == point.height && it.block != point.hash;
        if point.height <= self.adopted().height || listed.into_iter().any(unlisted) {
            return conflicting;
        }
        if !self.awaits_seal() {
            return None;
        }
        if self.seals.at_height(point.height, db).is_some_and(|seal| seal.block != point.hash) {
            return conflicting;
        }
        let below = self.seals.at_height(parent.height, db);
        if below.is_some_and(|seal| seal.point() == *parent && seal.closes(header.round)) {
            return Some(HeaderVerdict::Refused(Refusal::RoundSealed));
        }
        if self.tree.get(&parent.hash).is_some() {
            return None;
        }
        // A parent in memory is good: whatever conflicts with a seal leaves the memory when the seal is certified. A parent
        // that is only in the database may be left over from a chain that was dropped. It is good when it is on the best
        // chain and is not about to be rolled back.
        let kept = self.finality.rollback.is_none_or(|to| parent.height <= to.height);
        match self.is_main(parent, db) {
            true if kept => None,
            true => conflicting,
            false => Some(HeaderVerdict::Orphan),
        }
    }

    /// Corrects which seal a block names. The block of a listed checkpoint that brings voters was forged before anybody
    /// listed it, but counts as naming that checkpoint (§2), so that the next round is planned with the new voters.
    pub(super) fn naming(&self, mut tip: ChainTip) -> ChainTip {
        let mut listed = self.network.checkpoints.iter().filter(|it| it.voters.is_some());
        if let Some(found) = listed.find(|it| it.checkpoint.point() == tip.point) {
            tip.seal = found.checkpoint.seal();
        }
        tip
    }

    /// At start: takes in the seals that are certified and not adopted, as if they came now.
    pub(super) fn load_finality(&mut self, db: &dyn Reader) -> Result<(), &'static str> {
        let adopted = *self.adopted();
        if !self.is_main(&adopted.point(), db) {
            return Err("the newest sealed block is not on the best chain");
        }
        self.finality = Finality::new(adopted);
        let last = tables::last_seal(db)?.map_or(0, |stored| stored.checkpoint().index);
        for index in adopted.index + 1..=last {
            let seal = tables::seal(db, index).ok_or("a record of table seals")?;
            self.certified(seal.checkpoint(), db);
        }
        Ok(())
    }

    /// Called for each block that our rules refuse. When it is an ancestor of a certified block, or that block itself, the
    /// voters have made final what we hold to be invalid, and the node cannot go on.
    pub(super) fn refuse_sealed(&mut self, point: &Point, why: Refusal, db: &dyn Reader) {
        let shown = self.finality.shown;
        let mut at = shown.point();
        while at.height > point.height {
            let below = self.header_at(&at, db).and_then(|header| previous_of(&header.header));
            let Some(below) = below else { return };
            at = below;
        }
        if at == *point {
            self.finality.record_breach(Breach::Refused { index: shown.index, why });
        }
    }
}

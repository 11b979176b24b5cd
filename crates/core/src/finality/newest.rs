//! The newest certified seal and the newest adopted one. Whoever asks how far finality has come
//! asks here. The states of adopted seals also say which rules hold for a block.
//!
//! A seal is *certified* when `certificates.rs` has verified and stored it. It is *adopted* when
//! the best chain has reached its block and our own state there is the one that was signed. The
//! seals in between are points that the chain must contain, and that is all that the tree of blocks
//! is told.

use std::cmp::Ordering;
use std::rc::Rc;

use crate::contract::tables::{self, DbView, Overlay, StoredSeal, Table};
use crate::rules::beats::{Beats, BlockBeats};
use crate::rules::pace::UNSEALED_ROUNDS_MAX;
use crate::rules::plan::Plans;
use crate::rules::sealed::{Anchor, SealedState};
use crate::rules::state::ChainState;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Round, SealIndex, Slot, Timestamp};
use crate::types::header::Header;
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};

/// How far seals are certified and adopted. By index, `anchor <= adopted <= certified`.
pub(crate) struct NewestSeals {
    network: Rc<Network>,
    /// Has the state of `anchor`, and the older ones that blocks may still name.
    plans: Rc<Plans>,
    /// The only state in memory that is sure to be whole.
    anchor: Rc<Anchor>,
    /// The checkpoint of `anchor`, or a quick seal after it.
    adopted: Checkpoint,
    /// The seal after the adopted one, if it is certified.
    next_to_adopt: Option<Checkpoint>,
    certified: Checkpoint,
    certified_round_seal: Checkpoint,
}

impl NewestSeals {
    pub(crate) fn new(anchor: Rc<Anchor>, network: Rc<Network>, plans: Rc<Plans>) -> NewestSeals {
        plans.add(anchor.clone());
        let adopted = anchor.checkpoint;
        NewestSeals {
            anchor,
            adopted,
            next_to_adopt: None,
            certified: adopted,
            certified_round_seal: adopted,
            network,
            plans,
        }
    }

    /// Reads the states of adopted seals. The last one is that of the newest.
    pub(crate) fn load(mut self, db: &dyn DbView) -> Result<NewestSeals, &'static str> {
        for (key, value) in tables::entries(db, Table::States, Vec::new()) {
            let mut state: SealedState = tables::parse(&value).ok_or("the state of a seal")?;
            let seal = db.get(Table::Seals, &key).ok_or("the seal of a state")?;
            let seal: StoredSeal = tables::parse(&seal).ok_or("the seal of a state")?;
            let checkpoint = *seal.checkpoint();
            if state.digest() != checkpoint.state {
                return Err("the state of a seal");
            }

            state.share_lists_with(&self.anchor.state);
            let anchor = Rc::new(Anchor::new(checkpoint, state));
            self = NewestSeals::new(anchor, self.network, self.plans);
            self.plans.shrink_anchor_before(checkpoint.index);
        }
        Ok(self)
    }

    pub(crate) fn plans(&self) -> &Rc<Plans> {
        &self.plans
    }

    /// The newest adopted round seal, with its state.
    pub(crate) fn anchor(&self) -> &Rc<Anchor> {
        &self.anchor
    }

    /// The newest adopted seal of either kind.
    pub(crate) fn adopted(&self) -> &Checkpoint {
        &self.adopted
    }

    pub(crate) fn certified_round_seal(&self) -> &Checkpoint {
        &self.certified_round_seal
    }

    pub(crate) fn certified(&self) -> &Checkpoint {
        &self.certified
    }

    /// The seal that is to be adopted next.
    pub(crate) fn next_to_adopt(&self) -> Option<&Checkpoint> {
        self.next_to_adopt.as_ref()
    }

    /// The newest listed checkpoint, as long as it is not adopted.
    pub(crate) fn unadopted_listed_seal(&self) -> Option<&Checkpoint> {
        let newest = self.network.checkpoints.last().map(|listed| &listed.checkpoint);
        newest.filter(|listed| listed.index > self.adopted.index)
    }

    /// The newest seal that the chain must contain: certified or listed.
    pub(crate) fn newest_required(&self) -> &Checkpoint {
        match self.unadopted_listed_seal() {
            Some(listed) if listed.index > self.certified.index => listed,
            _ => &self.certified,
        }
    }

    /// The certified seal after an index.
    pub(crate) fn certified_after(&self, index: SealIndex, db: &dyn DbView) -> Option<Checkpoint> {
        if index >= self.certified.index {
            return None;
        }
        tables::checkpoint(db, index + 1)
    }

    /// The last seal whose block has this height, among those that are certified and not adopted.
    pub(crate) fn at_height(&self, height: Height, db: &dyn DbView) -> Option<Checkpoint> {
        let mut low = self.adopted.index;
        let mut high = self.certified.index + 1;
        // Heights ascend with the index.
        while high.since(low) > 1 {
            let middle = low.midpoint(high);
            let seal = self.certified_after(middle - 1, db)?;
            match seal.height.cmp(&height) {
                Ordering::Less => low = middle,
                Ordering::Equal if seal.is_quick() => {
                    // The next seal may be the round seal of the same block.
                    return match self.certified_after(middle, db) {
                        Some(next) if next.height == height => Some(next),
                        _ => Some(seal),
                    };
                }
                Ordering::Equal => return Some(seal),
                Ordering::Greater => high = middle,
            }
        }
        None
    }

    /// Adds a certified seal. False, and nothing changes, if it is not the one after the newest.
    pub(crate) fn add_certified(&mut self, seal: &Checkpoint) -> bool {
        if seal.index != self.certified.index + 1 {
            return false;
        }

        self.certified = *seal;
        self.next_to_adopt.get_or_insert(*seal);
        if !seal.is_quick() {
            self.certified_round_seal = *seal;
        }
        true
    }

    /// Marks the next certified seal as adopted. `anchor` is its state, if it is a round seal.
    pub(crate) fn adopt(&mut self, seal: Checkpoint, anchor: Option<Rc<Anchor>>, db: &dyn DbView) {
        debug_assert_eq!(self.next_to_adopt, Some(seal), "seals are adopted in order");
        self.next_to_adopt = self.certified_after(seal.index, db);
        self.adopted = seal;
        if let Some(anchor) = anchor {
            self.plans.add(anchor.clone());
            self.anchor = anchor;
            self.plans.shrink_anchor_before(seal.index);
        }
    }

    /// Forgets the certified seals above the adopted one.
    pub(crate) fn forget_unadopted(&mut self) {
        self.certified = self.adopted;
        self.certified_round_seal = self.anchor.checkpoint;
        self.next_to_adopt = None;
    }

    /// Forgets the states of the seals below an index, also in the database.
    pub(crate) fn forget_states(&mut self, below: SealIndex, db: &mut Overlay) {
        // The table has the same states as the plans, but for that of genesis. To look for them
        // there would read megabytes.
        for index in self.plans.forget_anchors_below(below) {
            if index != SealIndex::GENESIS {
                db.delete(Table::States, tables::index_key(index));
            }
        }
    }

    /// Whether a child of a sealed block may not stand there: because it is of the round that the
    /// seal closes, or because a listed checkpoint brings new voters and the child names an older
    /// seal, so that its forger did not know of them.
    pub(crate) fn is_forbidden_child(&self, seal: &Checkpoint, child: &Header) -> bool {
        let brings_voters =
            self.network.listed(seal.index).is_some_and(|listed| listed.voters.is_some());
        seal.closes(child.round) || (brings_voters && child.seal.index < seal.index)
    }

    /// Whether a seal above the adopted one names this block.
    pub(crate) fn is_certified(&self, point: &Point, db: &dyn DbView) -> bool {
        self.at_height(point.height, db).is_some_and(|seal| seal.block == point.hash)
    }

    /// The state of a seal, or the newest state if that seal is not adopted yet.
    pub(crate) fn anchor_or_newest(&self, seal: &SealRef) -> Rc<Anchor> {
        self.plans.anchor(seal).unwrap_or_else(|| self.anchor.clone())
    }

    /// Whether a header has the mark, and the rules of its round's anchor give the mark a meaning.
    /// Such a block adds no weight, and reveals no secret.
    pub(crate) fn is_marked(&self, header: &Header, anchor: &SealRef) -> bool {
        header.is_further()
            && self.anchor_or_newest(anchor).state.rule_set().allows_many_blocks_per_slot()
    }

    /// Whether marked blocks are proposers' blocks in a round with this anchor.
    pub(crate) fn is_by_proposers(&self, anchor: &SealRef) -> bool {
        self.anchor_or_newest(anchor).state.proposers_forge()
    }

    /// The schedule of beats in a seal's state. If the seal is not adopted yet, the newest state is
    /// used. All chains above a header that names it may then have the same error in weight.
    pub(crate) fn beats_at(&self, seal: &SealRef) -> Beats {
        Beats::of(&self.anchor_or_newest(seal).state, &self.network)
    }

    /// The schedules of beats for `round` and the round before, on the chain that has `state`.
    pub(crate) fn block_beats(&self, state: &ChainState, round: Round) -> BlockBeats {
        let present = self.beats_at(&state.anchor_of(round));
        let before = self.beats_at(&state.anchor_of(round.previous()));
        BlockBeats { round, present, before }
    }

    /// Whether a round with this anchor is a beat. `None` if the anchor's state is gone, since the
    /// members can change the beats.
    pub(crate) fn is_beat(&self, anchor: &SealRef, round: Round) -> Option<bool> {
        let is_known =
            !self.anchor.state.rule_set().has_idle_rounds() || self.plans.anchor(anchor).is_some();
        is_known.then(|| self.beats_at(anchor).has(round))
    }

    /// Whether quick seals make records final at once, instead of at the end of the round.
    pub(crate) fn uses_quick_seals(&self) -> bool {
        self.anchor.state.min_block_interval_ms().is_some()
    }

    /// The earliest time to seal a round. With quick seals, blocks are forged until its very end.
    pub(crate) fn sealable_at(&self, round: Round) -> Timestamp {
        if self.uses_quick_seals() {
            self.network.clock.start_of(round.next(), Slot(0))
        } else {
            self.network.clock.end_of_forging(round)
        }
    }

    /// Whether a block of this height is too far above the newest certified seal to be forged or
    /// taken.
    pub(crate) fn exceeds_unsealed_limit(&self, height: Height) -> bool {
        self.is_too_far_above(self.certified().height, height)
    }

    /// Whether a block is too far above a sealed one, if no later seal is certified.
    pub(crate) fn is_too_far_above(&self, sealed: Height, height: Height) -> bool {
        let blocks = UNSEALED_ROUNDS_MAX * u64::from(self.network.clock.slots);
        self.anchor.state.rule_set().bounds_unsealed_blocks()
            && height.0 > sealed.0.saturating_add(blocks)
    }
}

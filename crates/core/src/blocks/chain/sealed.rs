//! Sealed states, which change only with a seal. This file finds the state from which a round is
//! planned, and computes the state that a new seal would have.
//!
//! When voters agree on a block, they also sign the state that follows from it: who was heard, who
//! votes next, the random seed. That state is built from all blocks since the seal before
//! (`rules/sealed_state_builder.rs`). After a long time without seals these may be thousands, too
//! many to read in one event.
//!
//! So the chain keeps the builder between calls, as a [`CachedStateBuilder`]. For a later block of
//! the same chain the builder continues; otherwise it begins again at the last seal. One call reads
//! a bounded number of blocks. If that is not enough it returns `None`, and the next call
//! continues.

use std::rc::Rc;

use super::best::ForkPath;
use super::{Chain, ChainTip};
use crate::blocks::history;
use crate::contract::tables::DbView;
use crate::rules::beats::BlockBeats;
use crate::rules::heard::EarlierSeals;
use crate::rules::plan::Plan;
use crate::rules::sealed::{Anchor, SealedState, SeenMember};
use crate::rules::sealed_state_builder::SealedStateBuilder;
use crate::types::checkpoint::{Checkpoint, Registered, Voter};
use crate::types::clock::{Round, SealIndex, Timestamp};
use crate::types::header::Header;
use crate::types::network::{Listed, Parameter, RECORD_QUOTA_CEILING};
use crate::types::point::{Point, SealRef};
use crate::types::tx::Tx;

/// The most blocks that one call of `state_with` reads.
const BLOCKS_READ_PER_CALL_MAX: usize = 256;

/// The builder of the next sealed state, and the last block that it has taken in. It only goes
/// forward.
pub(crate) struct CachedStateBuilder {
    last_applied: Point,
    builder: SealedStateBuilder,
}

impl CachedStateBuilder {
    pub(crate) fn new(sealed: Rc<Anchor>) -> CachedStateBuilder {
        CachedStateBuilder {
            last_applied: sealed.checkpoint.point(),
            builder: SealedStateBuilder::new(sealed),
        }
    }

    /// The last block that was applied to the builder.
    pub(crate) fn last_applied(&self) -> Point {
        self.last_applied
    }

    /// Adds the next block. `None` if the state of an anchor that it needs is missing.
    pub(crate) fn apply(
        &mut self,
        chain: &Chain,
        point: Point,
        header: &Header,
        messages: &[Tx],
        db: &dyn DbView,
    ) -> Option<()> {
        if !self.builder.is_in_round(header.round) {
            self.begin_round(chain, point, header, db)?;
        }

        self.builder.apply(&chain.network, &point.hash, header, messages);
        self.last_applied = point;
        Some(())
    }

    /// Gives the builder the plans and beats of the round that this block begins, and those of the
    /// round before.
    fn begin_round(
        &mut self,
        chain: &Chain,
        point: Point,
        header: &Header,
        db: &dyn DbView,
    ) -> Option<()> {
        let round = header.round;
        let parent = chain.store.parent_of(header, db)?.as_parent();
        let anchor = chain.store.tip_at(&point, db)?.anchor;
        let anchor_before = parent.anchor_of(round.previous());

        let plan = chain.seals.plans().at(&anchor, round)?;
        let plan_before = chain.seals.plans().at(&anchor_before, round.previous())?;
        let beats = BlockBeats {
            round,
            present: chain.seals.beats_at(&anchor),
            before: chain.seals.beats_at(&anchor_before),
        };

        // After a restart `parent.seal` is its checkpoint, and not the seal in the header.
        let named = match parent.at {
            Some(_) => chain.store.header_at(&parent.point, db)?.header.seal,
            None => parent.seal,
        };
        let earlier = EarlierSeals { named, anchor: parent.anchor };

        self.builder.begin_round_with_beats(beats, earlier, &chain.network, &plan, plan_before);
        Some(())
    }
}

impl Chain {
    /// The newest adopted round seal, with its state.
    pub fn sealed(&self) -> &Rc<Anchor> {
        self.seals.anchor()
    }

    /// The index of the oldest seal whose state is in use: the anchor of the sealed round.
    pub(crate) fn oldest_state_index(&self, db: &dyn DbView) -> SealIndex {
        self.store
            .tip_at(&self.sealed().checkpoint.point(), db)
            .map_or(SealIndex::GENESIS, |block| block.anchor.index)
    }

    /// Whether the newest adopted seal brings a parameter that this version does not know. Then it
    /// cannot compute the state of the next seal: it adopts none, and votes on none. An updated
    /// program goes on from here.
    pub fn needs_update(&self) -> bool {
        self.sealed().state.unknown_parameter(&self.network).is_some()
    }

    /// The anchor of a round on the best chain. For a round after the last block this may still
    /// change: the next block may name a later seal. Its state may lack commitments, statements and
    /// figures: read those in [`Chain::sealed`].
    pub fn anchor_of(&self, round: Round) -> Rc<Anchor> {
        let seal = self.state().anchor_of(round);
        // States are kept from the anchor of the last sealed round on. Nobody needs the plan of an
        // older round, so any will do.
        self.seals.anchor_or_newest(&seal)
    }

    /// The plan of a round on the best chain. For a round to come it may still change, like its
    /// anchor.
    pub fn plan(&self, round: Round) -> Rc<Plan> {
        self.seals.plans().of(&self.anchor_of(round), round)
    }

    /// The plan that a round would have with this seal as its anchor. `None` when the state of the
    /// seal is not here.
    pub fn plan_from(&self, seal: &SealRef, round: Round) -> Option<Rc<Plan>> {
        self.seals.plans().at(seal, round)
    }

    /// The last block before a round on the best chain, or genesis.
    pub fn last_before(&self, round: Round, db: &dyn DbView) -> Option<ChainTip> {
        let mut tip = *self.tip();
        while tip.at.is_some_and(|(tip_round, _)| tip_round >= round) {
            tip = self.store.parent_tip(&tip, db)?;
        }
        Some(tip)
    }

    /// The state that a seal of this block would have, if it left the registry as it is.
    ///
    /// The block need not be on the best chain: voters can be locked on one that the best chain has
    /// left. `None` when the block is not above the last seal or not here, and when one call does
    /// not get as far: then ask again.
    pub fn state_at(&self, point: &Point, db: &dyn DbView) -> Option<SealedState> {
        self.state_with(point, None, db)
    }

    /// The block up to which the next state is computed. If a call of `state_at` gives no result
    /// and does not move this, the state cannot be computed.
    pub(crate) fn state_progress(&self) -> Point {
        let cached = self.cached_builder.borrow();
        cached.as_ref().map_or(self.sealed().checkpoint.point(), CachedStateBuilder::last_applied)
    }

    /// Keeps the state from which the voting has computed a decided checkpoint, so that it is not
    /// built once more when the seal is adopted.
    pub(crate) fn keep_decided_state(&mut self, checkpoint: Checkpoint, state: Rc<SealedState>) {
        self.decided_state = Some((checkpoint, state));
    }

    /// Makes the checkpoint that operators can list in the network file when so many voters are
    /// gone for good that nothing can be sealed any more (§2).
    ///
    /// It seals the last block of the best chain up to `round`, as the next seal after ours. The
    /// new voters are the members that were heard in `seen_since` or later. `settings` are
    /// parameters that get another value. `None` when there is no such block, or no such voter.
    pub fn listing(
        &self,
        round: Round,
        seen_since: Round,
        settings: &[(Parameter, u32)],
        db: &dyn DbView,
    ) -> Option<Listed> {
        self.checkpoint_with_new_voters(
            self.last_before(round.next(), db)?.point,
            |member| member.last_round >= seen_since,
            settings,
            db,
        )
    }

    /// Like `listing`, but of this block, and the new voters are the members for which `stays`
    /// returns true.
    pub(crate) fn checkpoint_with_new_voters(
        &self,
        point: Point,
        stays: impl Fn(&SeenMember) -> bool,
        settings: &[(Parameter, u32)],
        db: &dyn DbView,
    ) -> Option<Listed> {
        // One call of `state_at` reads a limited number of blocks, and the next goes on from there.
        let Point { height, hash } = point;
        let blocks = height.0.checked_sub(self.sealed().checkpoint.height.0)?;
        let calls = blocks.div_ceil(BLOCKS_READ_PER_CALL_MAX as u64);
        let mut state = (0..calls).find_map(|_| self.state_at(&point, db))?;

        let mut voters = Vec::new();
        for heard in &state.heard {
            if stays(heard)
                && let Some(member) = state.member(&heard.address)
            {
                voters.push(Voter { public_key: heard.public_key, weight: member.weight });
            }
        }
        if voters.is_empty() {
            return None;
        }

        let mut parameters = self.sealed().state.parameters;
        // A network file cannot hold the larger share of rules 2.
        parameters.record_bytes = parameters.record_bytes.min(RECORD_QUOTA_CEILING);
        for (parameter, value) in settings {
            parameters.set(*parameter, *value);
        }
        let parameters = (!settings.is_empty()).then_some(parameters);

        state.bring((&voters, parameters), &self.sealed().state, &self.network);
        let checkpoint = state.checkpoint(self.seals.adopted().index + 1, height, hash);
        let listed = Listed { checkpoint, voters: Some(voters), parameters };
        self.seals.adopted().may_precede(&checkpoint).then_some(listed)
    }

    /// Like `state_at`, for a seal that brings a new ledger registry, sorted by address.
    pub fn state_with(
        &self,
        point: &Point,
        renewed: Option<&[Registered]>,
        db: &dyn DbView,
    ) -> Option<SealedState> {
        if point.height <= self.sealed().checkpoint.height {
            return None;
        }

        let path = self.path_to(point, db)?;
        let mut cached = self.cached_builder.borrow_mut();
        if let Some(kept) = &*cached
            && !self.can_continue(kept, point, &path, db)
        {
            *cached = None;
        }
        let cached = cached.get_or_insert_with(|| CachedStateBuilder::new(self.sealed().clone()));

        for _ in 0..BLOCKS_READ_PER_CALL_MAX {
            if cached.last_applied == *point {
                break;
            }
            let height = cached.last_applied.height.next();
            let next_block = if height <= path.fork.height {
                self.main_at(height, db)?
            } else {
                path.at(height)?
            };
            let (header, messages) = self.store.read_block(&next_block, db)?;
            cached.apply(self, next_block, &header.header, &messages, db)?;
        }

        (cached.last_applied == *point).then(|| cached.builder.build(&self.network, renewed))
    }

    /// Whether a builder has begun at our newest round seal, and has taken in only blocks that lead
    /// to `point`. `path` connects that block with the best chain.
    fn can_continue(
        &self,
        cached: &CachedStateBuilder,
        point: &Point,
        path: &ForkPath,
        db: &dyn DbView,
    ) -> bool {
        let last = &cached.last_applied;
        if cached.builder.before().seal != self.sealed().seal || last.height > point.height {
            return false;
        }
        path.contains(last) || (last.height <= path.fork.height && self.is_main(last, db))
    }

    /// The checkpoint that a quick seal of this block would have as the next seal, if the rules
    /// allow one. The block must be on the best chain, or a child of the last final block.
    pub(crate) fn quick_seal_checkpoint(
        &self,
        point: &Point,
        time: Option<Timestamp>,
        db: &dyn DbView,
    ) -> Option<Checkpoint> {
        let adopted = self.seals.adopted();
        let header = self.store.header_at(point, db)?;
        let round = header.header.round;
        let is_of_one_round = header.header.previous == adopted.block
            || (self.is_main(point, db) && self.first_unsealed(db)?.at?.0 == round);

        let history = history::inclusion(db, point.height, point.height.0)?.root(point.hash.0)?;
        let seal = adopted.next_quick_seal(round, *point, history, time);
        let is_allowed =
            self.rule_set().has_quick_seals() && is_of_one_round && adopted.may_precede(&seal);
        is_allowed.then_some(seal)
    }

    /// The first block of the best chain that is not final.
    pub(crate) fn first_unsealed(&self, db: &dyn DbView) -> Option<ChainTip> {
        let point = self.main_at(self.seals.adopted().height.next(), db)?;
        self.store.tip_at(&point, db)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contract::event_context::SignatureBudget;
    use crate::contract::tables::Overlay;
    use crate::fixture::{self, ChainBuilder, Disk};
    use crate::types::block::Block;
    use crate::types::clock::{Monotonic, Now, Slot};

    /// A chain can have three times as many unsealed blocks as a round has `slots`.
    fn builder(slots: u32) -> ChainBuilder {
        let slots = format!("slots = {slots}");
        ChainBuilder::new(fixture::busy_network(
            4,
            &[("slots = 19", &slots), fixture::NO_MEMBER_TESTS],
        ))
    }

    fn feed(chain: &mut Chain, disk: &mut Disk, blocks: &[Block]) {
        let wall = chain.network.clock.start_of(Round(1_000), Slot(0));
        let now = Now { wall, mono: Monotonic(0), synchronised: true };
        let before = disk.clone();
        let mut overlay = Overlay::new(&before);
        for block in blocks {
            chain.add_header(now, Rc::new(block.header.clone()), false, &overlay);
            let added = chain.add_body(&block.header.hash(), &block.messages, &mut overlay);
            added.expect("they belong together");
        }
        chain.advance(&mut overlay, &mut SignatureBudget::default());
        disk.write(overlay.into_batch());
        while chain.has_work() {
            feed(chain, disk, &[]);
        }
    }

    /// The state of a seal of the last of these blocks, built from genesis.
    fn state_from_genesis(builder: &ChainBuilder, blocks: &[Block]) -> SealedState {
        let mut next = SealedStateBuilder::new(builder.anchor.clone());
        for block in blocks {
            let (header, network) = (&block.header.header, &builder.network);
            if !next.is_in_round(header.round) {
                let [plan, before] =
                    [header.round, header.round.previous()].map(|it| builder.plan(it));
                next.begin_round(network, &plan, before);
            }
            next.apply(network, &block.header.hash(), header, &block.messages);
        }
        next.build(&builder.network, None)
    }

    #[test]
    fn state_at_a_block_does_not_depend_on_earlier_questions() {
        let builder = builder(4);
        let (mut disk, genesis) = (Disk::default(), *builder.chain(&Disk::default()).tip());
        let mut chain = builder.chain(&disk);
        let lighter = builder.line(&genesis, 4, 4, 10);
        feed(&mut chain, &mut disk, &lighter);
        let point = |block: &Block| block.header.point();
        let check = |chain: &Chain, disk: &Disk, blocks: &[Block], at: usize| {
            let expected = state_from_genesis(&builder, &blocks[..=at]);
            assert_eq!(chain.state_at(&point(&blocks[at]), disk), Some(expected), "block {at}");
        };
        // Ask for later, equal and earlier blocks, so that the cache is both used and reset.
        for at in [2, 5, 5, 1, 9, 0, 9] {
            check(&chain, &disk, &lighter, at);
        }
        assert_eq!(chain.state_at(&genesis.point, &disk), None, "that is the last seal itself");
        let heavier = builder.line(&genesis, 5, 4, 12);
        feed(&mut chain, &mut disk, &heavier);
        assert_eq!(chain.tip().point, point(&heavier[11]));
        check(&chain, &disk, &lighter, 9);
        for at in [9, 11, 3] {
            check(&chain, &disk, &heavier, at);
        }
        let opened = builder.chain(&disk);
        for at in [11, 4] {
            check(&opened, &disk, &heavier, at);
        }
        assert_eq!(opened.state(), chain.state(), "also what blocks change between seals");
    }

    #[test]
    fn state_after_many_unsealed_blocks_takes_several_questions() {
        let builder = builder(100);
        let (mut disk, genesis) = (Disk::default(), *builder.chain(&Disk::default()).tip());
        let mut chain = builder.chain(&disk);
        let blocks = builder.line(&genesis, 100, 1, BLOCKS_READ_PER_CALL_MAX + 20);
        feed(&mut chain, &mut disk, &blocks);
        let last = blocks.last().expect("many").header.point();
        assert_eq!(chain.state_at(&last, &disk), None);
        assert_eq!(chain.state_at(&last, &disk), Some(state_from_genesis(&builder, &blocks)));
        // A chain that is opened reads all blocks for its own state, and sums them up on the way.
        assert!(builder.chain(&disk).state_at(&last, &disk).is_some());
    }

    #[test]
    fn checkpoint_to_be_listed_has_the_members_seen_lately_as_voters() {
        let builder = builder(100);
        let (mut disk, genesis) = (Disk::default(), *builder.chain(&Disk::default()).tip());
        let mut chain = builder.chain(&disk);
        let blocks = builder.line(&genesis, 100, 1, BLOCKS_READ_PER_CALL_MAX + 20);
        feed(&mut chain, &mut disk, &blocks);
        let last = &blocks.last().expect("many").header;
        let round = last.header.round;
        // There are more blocks than one call reads: `listing` asks several times.
        let listed = chain.listing(round, Round(1), &[], &disk).expect("they are seen");
        let natural = state_from_genesis(&builder, &blocks);
        let voters: Vec<Voter> = builder
            .anchor
            .state
            .voters
            .iter()
            .filter(|voter| {
                natural.heard.iter().any(|member| {
                    member.public_key == voter.public_key && member.last_round >= Round(1)
                })
            })
            .copied()
            .collect();
        let mut state = natural;
        state.bring((&voters, None), &builder.anchor.state, &builder.network);
        let point = last.point();
        assert_eq!(listed.checkpoint, state.checkpoint(SealIndex(1), point.height, point.hash));
        assert_eq!(listed.voters, Some(voters));
        assert_ne!(listed.voters.as_ref().map(Vec::len), Some(0));
        assert_eq!(chain.listing(round, round.next(), &[], &disk), None, "nobody was seen since");
        assert_eq!(chain.listing(Round(0), Round(0), &[], &disk), None, "that is genesis");
    }

    #[test]
    fn last_block_before_a_round_is_found_on_the_best_chain() {
        let builder = builder(3);
        let (mut disk, genesis) = (Disk::default(), *builder.chain(&Disk::default()).tip());
        let mut chain = builder.chain(&disk);
        // Rounds 1 and 3, of 3 slots each.
        let first = builder.line(&genesis, 3, 1, 3);
        let second = builder.line(&fixture::end_of(&first[2]), 9, 1, 2);
        feed(&mut chain, &mut disk, &first);
        feed(&mut chain, &mut disk, &second);
        let before = |round| chain.last_before(Round(round), &disk).map(|tip| tip.point);
        assert_eq!(before(1), Some(genesis.point));
        for round in [2, 3] {
            assert_eq!(before(round), Some(first[2].header.point()), "before round {round}");
        }
        for round in [4, 40] {
            assert_eq!(before(round), Some(second[1].header.point()), "before round {round}");
        }
    }
}

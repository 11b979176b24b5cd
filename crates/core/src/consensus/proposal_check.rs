//! What we would seal ourselves, and what we think of the checkpoint that another voter proposes
//! (`docs/protocol.md` §10).
//!
//! It is not enough that a proposed block is valid and that its round is over. Otherwise a proposer
//! could keep a chain of its own secret, show it when it is its turn, and have it sealed. So we
//! compare the proposal with our *candidate*: the last block that our best chain has in the
//! finished rounds, with the state after it. The answer is a [`Verdict`], by which the algorithm
//! votes:
//!
//! - `Acceptable`: the proposal is exactly our candidate. We prepare it, if our lock allows that.
//! - `Sound`: nothing is wrong with the block, but it is not our candidate. We prepare nil. But if
//!   the proposal comes with the prepares of more than two thirds from an earlier view, the voters
//!   have compared it with their candidates already. Then we prepare it, too, if our lock allows
//!   that.
//! - `Unknown`: we cannot say yet. We wait, and prepare nil only at the time-out.
//! - `Wrong`: the checkpoint cannot be right. We prepare nil at once.
//!
//! Under rules 2 there are quick seals, too, and other candidates in late views
//! (`proposal_check/quick.rs`).
//!
//! The state after a block takes milliseconds to compute, and after a long pause several events. So
//! we remember our candidate as long as nothing has changed on which it depends
//! (`VerdictCacheKey`). When something has changed, the caller (`open_instance.rs`) asks again what
//! we think of each proposal.

mod quick;

use std::collections::VecDeque;
use std::rc::Rc;

use crate::blocks::chain::Chain;
use crate::coin::registry::ledger::RegistryLookup;
use crate::coin::registry::readers::RegistrySources;
use crate::consensus::prepared_registries;
use crate::consensus::proposals::Verdict;
use crate::contract::status::RegistryMismatch;
use crate::contract::tables::DbView;
use crate::rules::pace::FIRST_SINGLE_BLOCK_VIEW;
use crate::rules::sealed::SealedState;
use crate::rules::validity::CLOCK_SKEW_MS_MAX;
use crate::types::checkpoint::{Checkpoint, Registered, registry_digest};
use crate::types::clock::{Now, Round};
use crate::types::key::PublicKey;
use crate::types::point::Point;
pub(super) use quick::proposers_block_checkpoint;

/// The most computed states that are cached. Each takes up to 2 MiB.
const CACHED_STATES_MAX: usize = 6;

/// What our candidate and our verdicts depend on. The caller asks for the verdicts again when this
/// has changed, and also in each event while the state of our candidate is still being computed
/// (`ProposalCheck::is_computing_state`).
///
/// The time is not in here, only the last finished round. So a verdict on a block of a round that
/// still runs may be out of date, until the round is over or something else changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VerdictCacheKey {
    tip: Point,
    /// Changes when blocks arrive: one that we lacked may be here now.
    chain_revision: u64,
    /// The last round that is finished, or `None` while the first one runs.
    last_finished_round: Option<Round>,
    /// Changes when the PoW ledger may say something else about the registry.
    ledger_revision: u64,
    /// Whether the network has rules 2, and we are in a late view.
    is_late_view: bool,
    /// Whether records are sealed at once, and the blocks up to our tip need a seal although none
    /// of them may have a record.
    is_tip_in_the_way: bool,
}

/// The time and the parts of the node against which a proposal is checked.
#[derive(Clone, Copy)]
pub(crate) struct ProposalCheckInputs<'a> {
    pub now: Now,
    pub chain: &'a Chain,
    pub ledger: RegistrySources<'a>,
    pub db: &'a dyn DbView,
}

/// What we would propose: the same block, with one of two registries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SealCandidate {
    /// The checkpoint that does not take in a new registry from the PoW ledger.
    pub present: Checkpoint,
    /// The checkpoint with the PoW ledger's registry for the next round, if that differs (§5).
    pub with_new_registry: Option<Checkpoint>,
}

/// Finds our candidate and remembers it, and compares proposals with it.
#[derive(Debug, Default)]
pub(crate) struct ProposalCheck {
    candidate: Option<(VerdictCacheKey, Option<SealCandidate>)>,
    /// The last checkpoints that we have computed, newest last. When one of them is decided, its
    /// state says who votes next. We need it even if our best chain has left its block since.
    computed: VecDeque<CachedCheckpoint>,
    /// Whether the state of our candidate is still being computed, over several events.
    is_computing_state: bool,
    /// Why we did not accept the registry that was proposed last.
    mismatch: Option<RegistryMismatch>,
    /// The last block off our chain that was checked, and whether it is valid.
    last_validated: Option<(Point, bool)>,
}

/// A checkpoint that we have computed, with its state.
#[derive(Debug)]
struct CachedCheckpoint {
    checkpoint: Checkpoint,
    /// The new registry from the PoW ledger that the checkpoint includes, if any.
    new_registry: Option<Rc<Vec<Registered>>>,
    /// `None` once the instance has made its seal.
    state: Option<Rc<SealedState>>,
}

impl VerdictCacheKey {
    pub(crate) fn new(now: Now, chain: &Chain, ledger: RegistrySources) -> VerdictCacheKey {
        VerdictCacheKey {
            tip: chain.tip().point,
            chain_revision: chain.revision(),
            last_finished_round: last_finished_round(now, chain),
            ledger_revision: ledger.revision(),
            is_late_view: false,
            is_tip_in_the_way: false,
        }
    }

    /// Returns a copy that takes into account whether a new block is needed. Such a block must
    /// stand on a final block, so a tip that is not final has to be sealed first.
    pub(crate) fn with_need_for_block(self, is_needed: bool, chain: &Chain) -> VerdictCacheKey {
        let is_tip_in_the_way =
            is_needed && chain.seals().uses_quick_seals() && !chain.is_tip_final();
        VerdictCacheKey { is_tip_in_the_way, ..self }
    }

    /// Returns a copy that takes into account whether `view` is a late view.
    pub(crate) fn with_view(self, view: Option<u32>, chain: &Chain) -> VerdictCacheKey {
        VerdictCacheKey {
            is_late_view: view >= Some(FIRST_SINGLE_BLOCK_VIEW)
                && chain.rule_set().late_views_seal_one_block(),
            ..self
        }
    }
}

impl SealCandidate {
    /// What we propose in a view: the renewed registry in views 0, 2, 4 and so on, and the present
    /// one in the others.
    ///
    /// A voter whose PoW ledger is late or missing cannot accept another registry than the present
    /// one. If a third of the voters are like that, view 0 fails. View 1 then seals the same block
    /// with the present registry, so that no ledger can hold up the sealing. The renewed registry
    /// is proposed again for the next seal.
    pub(crate) fn checkpoint_for_view(&self, view: u32) -> Checkpoint {
        match self.with_new_registry {
            Some(renewed) if view.is_multiple_of(2) => renewed,
            _ => self.present,
        }
    }
}

impl ProposalCheck {
    /// What we would propose: to seal the last block that our best chain has in the finished rounds
    /// after the newest seal. `None` when there is no such block, or while its state is still being
    /// computed (`is_computing_state`). Our chain goes through the newest seal here: as long as it
    /// does not, `Consensus::open_or_close_instance` keeps the instance closed, and nobody asks.
    pub(crate) fn candidate(
        &mut self,
        cache_key: &VerdictCacheKey,
        inputs: ProposalCheckInputs,
    ) -> Option<SealCandidate> {
        if let Some((cached_for, candidate)) = &self.candidate
            && cached_for == cache_key
            && !self.is_computing_state
        {
            return *candidate;
        }

        self.is_computing_state = false;
        let found = if cache_key.is_late_view {
            self.late_view_candidate(cache_key, inputs)
        } else if let Some((round, point)) = last_block_to_seal(cache_key, inputs) {
            self.round_seal_candidate(round, point, inputs)
        } else {
            quick::early_view_candidate(cache_key, inputs)
        };

        self.candidate = Some((*cache_key, found));
        found
    }

    /// The candidate that seals a round at this block. `None` while its state is being computed.
    fn round_seal_candidate(
        &mut self,
        round: Round,
        point: Point,
        inputs: ProposalCheckInputs,
    ) -> Option<SealCandidate> {
        let ProposalCheckInputs { chain, ledger, db, .. } = inputs;
        let progress_before = chain.state_progress();
        let present = self.checkpoint_of(&point, None, chain, db);
        // If the chain got no further, it lacks a block or a state. Asking again would be a busy
        // loop.
        self.is_computing_state = present.is_none() && chain.state_progress() != progress_before;
        let present = present?;

        // The state with another registry comes from the same builder. As a rule it has just
        // reached this block, and there is nothing to wait for. If not, we do without the renewed
        // registry until the cache key changes.
        let with_new_registry = match ledger.registry_of(round.next()) {
            RegistryLookup::Found(registry) if *registry != *chain.sealed().state.registry => {
                self.checkpoint_of(&point, Some(&registry), chain, db)
            }
            RegistryLookup::Found(_) | RegistryLookup::NotYet => None,
        };
        Some(SealCandidate { present, with_new_registry })
    }

    /// The checkpoint of a block that takes in this registry of the PoW ledger or none, computed
    /// now if we do not remember it. `None` while its state takes more events.
    fn checkpoint_of(
        &mut self,
        point: &Point,
        renewed: Option<&Rc<Vec<Registered>>>,
        chain: &Chain,
        db: &dyn DbView,
    ) -> Option<Checkpoint> {
        let index = chain.seals().adopted().index + 1;
        let known = self.computed.iter().find(|known| {
            known.checkpoint.index == index
                && known.checkpoint.point() == *point
                && known.new_registry.as_ref() == renewed
        });
        if let Some(known) = known {
            return Some(known.checkpoint);
        }

        let mut state = chain.state_with(point, renewed.map(|registry| registry.as_slice()), db)?;
        // The ledger's readers keep the registry anyway, so the state shares their copy.
        if let Some(shared) = renewed
            && state.registry == **shared
        {
            state.registry = Rc::clone(shared).into();
        }
        // Two states of one block differ in little but their registries.
        if let Some(last) = self.computed.back().and_then(|known| known.state.as_ref()) {
            state.share_lists_with(last);
        }
        let checkpoint = state.checkpoint(index, point.height, point.hash);

        if self.computed.len() == CACHED_STATES_MAX {
            self.computed.pop_front();
        }
        self.computed.push_back(CachedCheckpoint {
            checkpoint,
            new_registry: renewed.cloned(),
            state: Some(Rc::new(state)),
        });
        Some(checkpoint)
    }

    /// Whether the state of our candidate is still being computed. Then ask for the candidate again
    /// in the next event.
    pub(crate) fn is_computing_state(&self) -> bool {
        self.is_computing_state
    }

    /// Whether any of our recent candidates has a new registry from the PoW ledger.
    pub(crate) fn has_new_registry(&self) -> bool {
        self.computed.iter().any(|known| known.new_registry.is_some())
    }

    /// Whether we knew a new registry, and the checkpoint that was decided does not have it.
    pub(crate) fn misses_new_registry(&self, decided: Option<&Checkpoint>) -> bool {
        let is_decided_with_it = self
            .computed
            .iter()
            .any(|known| known.new_registry.is_some() && Some(&known.checkpoint) == decided);
        self.has_new_registry() && !is_decided_with_it
    }

    /// The state of a decided checkpoint, if that was our candidate lately, or brings a new
    /// registry that we can find. For any other state the chain needs only its blocks
    /// (`node/blocks/seals.rs`).
    pub(crate) fn decided_state(
        &mut self,
        checkpoint: &Checkpoint,
        inputs: ProposalCheckInputs,
    ) -> Option<Rc<SealedState>> {
        if self.cached(checkpoint).is_none() {
            let registry = find_new_registry(checkpoint, inputs)?;
            self.checkpoint_of(&checkpoint.point(), Some(&registry), inputs.chain, inputs.db);
        }
        self.cached(checkpoint)?.state.clone()
    }

    /// The new registry that one of our recent candidates takes from the PoW ledger.
    pub(crate) fn new_registry_of(&self, checkpoint: &Checkpoint) -> Option<&[Registered]> {
        self.cached(checkpoint)?.new_registry.as_ref().map(|registry| registry.as_slice())
    }

    fn cached(&self, checkpoint: &Checkpoint) -> Option<&CachedCheckpoint> {
        self.computed.iter().find(|known| known.checkpoint == *checkpoint)
    }

    /// Frees the computed states, so that they do not add to the memory that storing a seal takes.
    pub(crate) fn forget_states(&mut self) {
        for known in &mut self.computed {
            known.state = None;
        }
    }

    /// Why we did not accept the registry that was proposed last, or `None` if we did, or if it was
    /// the present one.
    pub(crate) fn mismatch(&self) -> Option<RegistryMismatch> {
        self.mismatch
    }

    /// What we think of a checkpoint that this voter proposes as the next seal.
    pub(crate) fn verdict(
        &mut self,
        checkpoint: &Checkpoint,
        proposer: Option<PublicKey>,
        cache_key: &VerdictCacheKey,
        inputs: ProposalCheckInputs,
    ) -> Verdict {
        let ProposalCheckInputs { now, chain, db, .. } = inputs;
        if !chain.seals().adopted().may_precede(checkpoint) {
            return Verdict::Wrong;
        }
        let is_quick = checkpoint.is_quick();
        if is_quick && !chain.rule_set().has_quick_seals() {
            return Verdict::Wrong;
        }

        let is_round_over =
            cache_key.last_finished_round.is_some_and(|finished| checkpoint.round <= finished);
        if !is_quick && !is_round_over {
            // The proposer's clock may be a little ahead of ours, so that the round is over there
            // and not here. Then we wait until it is over here, too, and do not vote against an
            // honest proposer. No honest clock is more than 2 s ahead.
            let end = chain.seals().sealable_at(checkpoint.round);
            let ends_soon = end <= now.wall.plus(CLOCK_SKEW_MS_MAX);
            return if ends_soon { Verdict::Unknown } else { Verdict::Wrong };
        }

        // We must have the whole block, and it must have the height and round of the checkpoint.
        let point = checkpoint.point();
        if chain.entry(&point.hash).is_some_and(|entry| entry.point != point) {
            return Verdict::Wrong;
        }
        match chain.round_of_full(&point, db) {
            None => return Verdict::Unknown,
            Some(round) if round != checkpoint.round => return Verdict::Wrong,
            Some(_) => {}
        }
        if is_quick {
            return self.quick_seal_verdict(checkpoint, proposer, cache_key, inputs);
        }

        // Nothing is wrong with the block. Whether the proposal is right we can say only by our own
        // candidate. If that is still being computed, it may turn out to be the same, so we wait.
        // If we have none, there is nothing to wait for.
        let ours = if cache_key.is_late_view {
            self.round_end_candidate(cache_key, inputs)
        } else {
            self.candidate(cache_key, inputs)
        };
        let Some(ours) = ours else {
            return if self.is_computing_state { Verdict::Unknown } else { Verdict::Sound };
        };

        let is_ours = ours.present == *checkpoint || ours.with_new_registry == Some(*checkpoint);
        if ours.present.point() == point {
            // The block is the one that we would seal. If the registry is not, `status` says why.
            self.mismatch = if is_ours || ours.present.registry == checkpoint.registry {
                None
            } else if inputs.ledger.knows(checkpoint.round.next()) {
                Some(RegistryMismatch::Differs)
            } else {
                Some(RegistryMismatch::NotYetKnown)
            };
        }
        if is_ours { Verdict::Acceptable } else { Verdict::Sound }
    }
}

/// The registry that a checkpoint takes from the PoW ledger, if it takes a new one, and we have
/// voted for that or can still look it up.
fn find_new_registry(
    checkpoint: &Checkpoint,
    inputs: ProposalCheckInputs,
) -> Option<Rc<Vec<Registered>>> {
    if checkpoint.is_quick() || checkpoint.registry == inputs.chain.seals().adopted().registry {
        return None;
    }

    if let Some(registry) = prepared_registries::find(inputs.db, checkpoint) {
        return Some(Rc::new(registry));
    }
    match inputs.ledger.registry_of(checkpoint.round.next()) {
        RegistryLookup::Found(registry) if registry_digest(&registry) == checkpoint.registry => {
            Some(registry)
        }
        RegistryLookup::Found(_) | RegistryLookup::NotYet => None,
    }
}

/// The last block of our best chain in the finished rounds, with its round. `None` if that round is
/// sealed.
fn last_block_to_seal(
    cache_key: &VerdictCacheKey,
    inputs: ProposalCheckInputs,
) -> Option<(Round, Point)> {
    let ProposalCheckInputs { chain, db, .. } = inputs;
    let adopted = chain.seals().adopted();

    // Skip a sealed round: finding its last block walks through the whole current round.
    let finished = cache_key.last_finished_round?;
    if adopted.closes(finished) {
        return None;
    }

    let last = chain.last_before(finished.next(), db)?;
    let (round, _) = last.at?;
    if adopted.closes(round) {
        return None;
    }
    Some((round, last.point))
}

/// The last round whose forging slots are all over.
fn last_finished_round(now: Now, chain: &Chain) -> Option<Round> {
    let (round, _) = chain.network().clock.at(now.wall)?;
    if now.wall >= chain.seals().sealable_at(round) {
        return Some(round);
    }
    round.0.checked_sub(1).map(Round)
}

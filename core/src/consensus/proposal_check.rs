//! What we would seal ourselves, and what we think of the checkpoint that another voter proposes (`docs/protocol.md` §10).
//!
//! It is not enough that a proposed block is valid and that its round is over. Otherwise a proposer could keep a chain of its own
//! secret, show it when it is its turn, and have it sealed. So we compare the proposal with our *candidate*: the last block that
//! our best chain has in the finished rounds, with the state after it. The answer is a [`Verdict`], by which the algorithm votes:
//!
//! - `Acceptable`: the proposal is exactly our candidate. We prepare it, if our lock allows that.
//! - `Sound`: nothing is wrong with the block, but it is not our candidate. We prepare nil. But if the proposal comes with the
//!   prepares of more than two thirds from an earlier view, the voters have compared it with their candidates already. Then we
//!   prepare it, too, if our lock allows that.
//! - `Unknown`: we cannot say yet. We wait, and prepare nil only at the time-out.
//! - `Wrong`: the checkpoint cannot be right. We prepare nil at once.
//!
//! Under rules 2 there are quick seals, too, and other candidates in late views (`proposal_check/quick.rs`).
//!
//! The state after a block takes milliseconds to compute, and after a long pause several events. So we remember our candidate as
//! long as nothing has changed on which it depends (`Basis`). When something has changed, the caller (`open_instance.rs`) asks
//! again what we think of each proposal.

mod quick;

use std::collections::VecDeque;
use std::rc::Rc;

use crate::blocks::chain::Chain;
use crate::consensus::proposals::Verdict;
use crate::contract::status::RegistryMismatch;
use crate::contract::tables::Reader;
use crate::membership::ledger::{LedgerFollower, RegistryLookup};
use crate::rules::pace::LATE_VIEW;
use crate::rules::sealed::SealedState;
use crate::rules::validity::FUTURE_MS;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::{Now, Round};
use crate::types::network::Network;
use crate::types::point::Point;

/// States remembered, of up to 2 MiB each.
const COMPUTED_MAX: usize = 6;

/// What our candidate and our verdicts depend on. The caller asks for the verdicts again when this has changed, and also in each
/// event while the state of our candidate is still being computed (`ProposalCheck::is_computing`).
///
/// The time is not in here, only the last finished round. So a verdict on a block of a round that still runs may be out of date,
/// until the round is over or something else changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Basis {
    /// The end of our best chain.
    tip: Point,
    /// Changes when blocks arrive: one that we lacked may be here now.
    revision: u64,
    /// The last round that is finished; nothing while the first one runs.
    finished: Option<Round>,
    /// Changes when the PoW ledger may say something else about the registry.
    ledger: u64,
    /// Whether the network has rules 2, and we are in a late view.
    is_late: bool,
    /// Whether there is a pace, and a record waits behind a block that is not final.
    record_waits: bool,
}

/// What we would propose: the same block, with one of two registries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate {
    /// Without a new registry of the PoW ledger.
    pub present: Checkpoint,
    /// With the registry of the next round, if our PoW ledger tells it and it is another one (§5).
    pub renewed: Option<Checkpoint>,
}

/// Finds our candidate and remembers it, and compares proposals with it.
#[derive(Debug, Default)]
pub struct ProposalCheck {
    candidate: Option<(Basis, Option<Candidate>)>,
    /// The last checkpoints that we have computed, newest last. When one of them is decided, its state says who votes next. We
    /// need it even if our best chain has left its block since.
    computed: VecDeque<Computed>,
    /// Whether the state of our candidate is still being computed, over several events.
    is_computing: bool,
    /// Why we did not accept the registry that was proposed last.
    mismatch: Option<RegistryMismatch>,
    /// The last block that was checked for a late view, and whether it is valid.
    checked: Option<(Point, bool)>,
}

/// A checkpoint that we have computed, with its state.
#[derive(Debug)]
struct Computed {
    checkpoint: Checkpoint,
    /// The registry of the PoW ledger that it takes in.
    renewed: Option<Vec<Registered>>,
    state: Rc<SealedState>,
}

impl Basis {
    /// The basis at this moment.
    pub fn new(now: Now, network: &Network, chain: &Chain, ledger: &LedgerFollower) -> Basis {
        Basis {
            tip: chain.tip().point,
            revision: chain.revision(),
            finished: last_finished(now, network, chain),
            ledger: ledger.revision(),
            is_late: false,
            record_waits: false,
        }
    }

    /// The same where the mempool holds a record, or none.
    pub fn with_waiting_record(self, is_there: bool, chain: &Chain) -> Basis {
        Basis {
            record_waits: is_there && chain.is_paced() && self.tip != chain.adopted().point(),
            ..self
        }
    }

    /// The same in the view that we are in.
    pub fn in_view(self, view: Option<u32>, chain: &Chain) -> Basis {
        Basis { is_late: view >= Some(LATE_VIEW) && chain.has_rules_2(), ..self }
    }
}

impl Candidate {
    /// What we propose in a view: the renewed registry in views 0, 2, 4 and so on, and the present one in the others.
    ///
    /// A voter whose PoW ledger is late or missing cannot accept another registry than the present one. If a third of the voters
    /// are like that, view 0 fails. View 1 then seals the same block with the present registry, so that no ledger can hold up
    /// the sealing. The renewed registry is proposed again for the next seal.
    pub fn in_view(&self, view: u32) -> Checkpoint {
        self.renewed.filter(|_| view % 2 == 0).unwrap_or(self.present)
    }
}

impl ProposalCheck {
    /// What we would propose: to seal the last block that our best chain has in the finished rounds after the newest seal.
    /// Nothing when there is no such block, or while its state is still being computed (`is_computing`). Our chain goes through
    /// the newest seal here: as long as it does not, `Consensus::reopen` keeps the instance closed, and nobody asks.
    pub fn candidate(
        &mut self,
        basis: &Basis,
        now: Now,
        (chain, ledger): (&Chain, &LedgerFollower),
        db: &dyn Reader,
    ) -> Option<Candidate> {
        if let Some((held, candidate)) = &self.candidate {
            if held == basis && !self.is_computing {
                return *candidate;
            }
        }
        self.is_computing = false;
        let found = if basis.is_late {
            self.step(basis, (chain, ledger), db)
        } else {
            // The way back to a closed round leads through all blocks of the present one.
            let open = basis.finished.filter(|it| !chain.adopted().closes(*it));
            let last = open.and_then(|it| chain.last_before(it.next(), db));
            let last = last.and_then(|it| Some((it.at?.0, it.point)));
            match last.filter(|(round, _)| !chain.adopted().closes(*round)) {
                Some(last) => self.round_seal(last, (chain, ledger), db),
                None => quick::candidate(basis, now, chain, db),
            }
        };
        self.candidate = Some((*basis, found));
        found
    }

    /// The round seal of a block. Nothing while its state is being computed.
    fn round_seal(
        &mut self,
        (round, point): (Round, Point),
        (chain, ledger): (&Chain, &LedgerFollower),
        db: &dyn Reader,
    ) -> Option<Candidate> {
        let present = self.checkpoint_of(&point, None, chain, db);
        self.is_computing = present.is_none();
        let present = present?;
        // The state with another registry comes from the same builder. As a rule it has just reached this block, and there
        // is nothing to wait for. If not, we do without the renewed registry until the basis changes.
        let renewed = match ledger.registry_of(round.next()) {
            RegistryLookup::Found(registry) if *registry != *chain.sealed().state.registry => {
                self.checkpoint_of(&point, Some(&registry), chain, db)
            }
            RegistryLookup::Found(_) | RegistryLookup::NotYet => None,
        };
        Some(Candidate { present, renewed })
    }

    /// The checkpoint of a block that takes in this registry of the PoW ledger or none, computed now if we do not remember it.
    /// Nothing while its state takes more events.
    fn checkpoint_of(
        &mut self,
        point: &Point,
        renewed: Option<&[Registered]>,
        chain: &Chain,
        db: &dyn Reader,
    ) -> Option<Checkpoint> {
        let index = chain.adopted().index + 1;
        let is_same = |known: &&Computed| {
            let of = &known.checkpoint;
            of.index == index && of.point() == *point && known.renewed.as_deref() == renewed
        };
        if let Some(known) = self.computed.iter().find(is_same) {
            return Some(known.checkpoint);
        }
        let state = chain.state_with(point, renewed, db)?;
        let checkpoint = state.checkpoint(index, point.height, point.hash);
        if self.computed.len() == COMPUTED_MAX {
            self.computed.pop_front();
        }
        let renewed = renewed.map(<[Registered]>::to_vec);
        self.computed.push_back(Computed { checkpoint, renewed, state: Rc::new(state) });
        Some(checkpoint)
    }

    /// Whether the state of our candidate is still being computed. Then ask for the candidate again in the next event.
    pub fn is_computing(&self) -> bool {
        self.is_computing
    }

    /// The state of a checkpoint that was our candidate lately. If we do not remember it any more, the chain can compute it again
    /// from the blocks (`node/votes.rs`).
    pub fn state_of(&self, checkpoint: &Checkpoint) -> Option<Rc<SealedState>> {
        let known = self.computed.iter().find(|known| known.checkpoint == *checkpoint);
        known.map(|known| known.state.clone())
    }

    /// Why we did not accept the registry that was proposed last; nothing if we did, or if it was the present one.
    pub fn mismatch(&self) -> Option<RegistryMismatch> {
        self.mismatch
    }

    /// What we think of a checkpoint that is proposed as the next seal.
    pub fn verdict(
        &mut self,
        checkpoint: &Checkpoint,
        basis: &Basis,
        now: Now,
        (chain, ledger): (&Chain, &LedgerFollower),
        db: &dyn Reader,
    ) -> Verdict {
        let is_quick = checkpoint.is_quick();
        if !chain.adopted().may_precede(checkpoint) || is_quick && !chain.has_rules_2() {
            return Verdict::Wrong;
        }
        if !is_quick && basis.finished.is_none_or(|finished| checkpoint.round > finished) {
            // The proposer's clock may be a little ahead of ours, so that the round is over there and not here. Then we wait
            // until it is over here, too, and do not vote against an honest proposer. No honest clock is more than 2 s ahead.
            let end = chain.finish_of(checkpoint.round);
            let soon = end <= now.wall.plus(FUTURE_MS);
            return if soon { Verdict::Unknown } else { Verdict::Wrong };
        }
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
            return self.quick_verdict(checkpoint, basis, now, chain, db);
        }
        // Nothing is wrong with the block. Whether the proposal is right we can say only by our own candidate. If that is still
        // being computed, it may turn out to be the same, so we wait. If we have none, there is nothing to wait for.
        let ours = match basis.is_late {
            true => self.closing_step(basis, (chain, ledger), db),
            false => self.candidate(basis, now, (chain, ledger), db),
        };
        let Some(ours) = ours else {
            return if self.is_computing { Verdict::Unknown } else { Verdict::Sound };
        };
        let is_ours = ours.present == *checkpoint || ours.renewed == Some(*checkpoint);
        let of_our_block = ours.present.point() == point;
        if of_our_block {
            let is_known = ledger.height_of(checkpoint.round.next()).is_some();
            let mismatch =
                if is_known { RegistryMismatch::Differs } else { RegistryMismatch::NotYetKnown };
            let is_other = !is_ours && ours.present.registry != checkpoint.registry;
            self.mismatch = is_other.then_some(mismatch);
        }
        if is_ours { Verdict::Acceptable } else { Verdict::Sound }
    }
}

/// The last round whose forging slots are all over.
fn last_finished(now: Now, network: &Network, chain: &Chain) -> Option<Round> {
    let (round, _) = network.clock.at(now.wall)?;
    if now.wall >= chain.finish_of(round) {
        return Some(round);
    }
    round.0.checked_sub(1).map(Round)
}

//! Evidence that a masternode has signed twice: two blocks for one slot, or two votes for one step
//! (`docs/protocol.md` §7).
//!
//! The offender loses its tickets for a while, as soon as the evidence is in the chain. So we keep
//! it over restarts and put it into each block that we forge, until the chain has it or it is too
//! late.
//!
//! Evidence itself is not sent to peers. Instead the node passes on, once, the two votes or the
//! second block that it comes from. So every forger can make the evidence by itself, and one that
//! does is enough.

use std::collections::BTreeMap;
use std::mem::discriminant;

use crate::contract::event_context::EventContext;
use crate::contract::status::EvidenceStatus;
use crate::contract::tables::{self, DbView, Table};
use crate::rules::names::Names;
use crate::rules::state::{ChainState, is_within_evidence_age};
use crate::types::clock::{Round, SealIndex};
use crate::types::evidence::{Evidence, Offence, OffenceKind};
use crate::types::point::SealRef;
use crate::types::tx::TxKey;

/// How many pieces of evidence are kept of each kind: one for every fourth member of the largest
/// registry, 600 KiB at most. The oldest is evicted first.
const EVIDENCE_PER_KIND_MAX: usize = 1_024;
/// The most pieces of evidence that we put into one block. The rest wait for later blocks.
const EVIDENCE_PER_BLOCK_MAX: usize = 32;

/// Keeps evidence of double signing, in memory and on disk.
#[derive(Debug, Default)]
pub(crate) struct EvidenceKeeper {
    by_offence: BTreeMap<Offence, Evidence>,
}

impl EvidenceKeeper {
    /// Reads the evidence back from the database. A damaged record is skipped, since it proves
    /// nothing any more.
    pub(crate) fn open(db: &dyn DbView) -> EvidenceKeeper {
        let end = tables::conflict_key(SealIndex::GENESIS);
        let all =
            tables::entries(db, Table::Evidence, Vec::new()).take_while(|(key, _)| *key < end);
        let stored = all.filter_map(|(_, value)| tables::parse::<Evidence>(&value));
        EvidenceKeeper {
            by_offence: stored.map(|evidence| (evidence.offence(), evidence)).collect(),
        }
    }

    /// Keeps a piece of evidence whose signatures have been verified. Returns whether the offence
    /// is new to us.
    pub(crate) fn keep(&mut self, ctx: &mut EventContext, evidence: Evidence) -> bool {
        let offence = evidence.offence();
        if self.by_offence.contains_key(&offence) {
            return false;
        }
        ctx.db.put(Table::Evidence, tables::evidence_key(&offence), &evidence);
        self.by_offence.insert(offence, evidence);
        while let Some(oldest) = self.next_to_evict(&offence.kind) {
            ctx.db.delete(Table::Evidence, tables::evidence_key(&oldest));
            self.by_offence.remove(&oldest);
        }
        true
    }

    /// The evidence for a block of this round that names this seal: what the chain does not have
    /// yet and may still take, up to the limit for one block.
    pub(crate) fn due<'a>(
        &'a self,
        state: &'a ChainState,
        round: Round,
        seal: SealRef,
    ) -> impl Iterator<Item = &'a Evidence> {
        let due = self.by_offence.iter().filter(move |(offence, _)| {
            is_within_evidence_age(&offence.kind, round, &seal)
                && !state.holds(&TxKey::Offence(**offence))
        });
        due.take(EVIDENCE_PER_BLOCK_MAX).map(|(_, evidence)| evidence)
    }

    /// How many pieces of evidence are kept.
    pub(crate) fn count(&self) -> usize {
        self.by_offence.len()
    }

    /// What `status` shows, at most `limit` pieces. Votes are dated by the index of their seal and
    /// blocks by their round, and the two cannot be compared here. So the newest of each kind
    /// alternate.
    pub(crate) fn list(
        &self,
        state: &ChainState,
        names: Names<'_>,
        limit: usize,
    ) -> Vec<EvidenceStatus> {
        let newest_first = self.by_offence.keys().rev();
        let of_votes = newest_first.clone().filter(|offence| is_about_votes(offence)).take(limit);
        let of_blocks = newest_first.filter(|offence| !is_about_votes(offence)).take(limit);
        let mut in_turn: Vec<(usize, &Offence)> =
            of_votes.enumerate().chain(of_blocks.enumerate()).collect();
        in_turn.sort_by_key(|(place, _)| *place);

        let status = in_turn.into_iter().take(limit).map(|(_, offence)| {
            let (offender, offender_name) = names.of(&offence.offender);
            let in_chain = state.holds(&TxKey::Offence(*offence));
            EvidenceStatus { kind: offence.kind, offender, offender_name, in_chain }
        });
        status.collect()
    }

    /// The oldest evidence of this kind, if there are too many of the kind.
    fn next_to_evict(&self, kind: &OffenceKind) -> Option<Offence> {
        let kind = discriminant(kind);
        let mut alike =
            self.by_offence.keys().filter(|offence| discriminant(&offence.kind) == kind);
        let oldest = alike.next().copied();
        if alike.count() >= EVIDENCE_PER_KIND_MAX { oldest } else { None }
    }
}

fn is_about_votes(offence: &Offence) -> bool {
    matches!(offence.kind, OffenceKind::Votes { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, ChainBuilder, Disk};
    use crate::types::clock::SealIndex;
    use crate::types::hash::Hash;
    use crate::types::key::SecretKey;
    use crate::types::seal::{Step, Vote};
    use crate::types::tx::{Body, Tx};

    fn blocks(builder: &ChainBuilder, offender: &SecretKey, round: u64) -> Evidence {
        let sign = |ms| {
            let mut header = builder.header(Round(round));
            (header.forger, header.timestamp) = (offender.public(), header.timestamp.plus(ms));
            header.sign(offender, &builder.network, &builder.verifier)
        };
        Evidence::of_blocks(&sign(1), &sign(2)).expect("they differ")
    }

    fn votes(builder: &ChainBuilder, offender: &SecretKey, index: SealIndex) -> Evidence {
        let sign = |value| {
            let at = (index, 0, Step::Commit);
            Vote::sign(at, value, offender, &builder.network, &builder.verifier)
        };
        Evidence::of_votes(&sign(None), &sign(Some(Hash([1; 32])))).expect("they differ")
    }

    fn keep(
        keeper: &mut EvidenceKeeper,
        builder: &ChainBuilder,
        disk: &mut Disk,
        it: Evidence,
    ) -> bool {
        let before = disk.clone();
        let mut ctx = fixture::event_context(&builder.network, 0, &before);
        let is_new = keeper.keep(&mut ctx, it);
        disk.write(ctx.db.into_batch());
        is_new
    }

    #[test]
    fn evidence_is_due_until_the_chain_has_it_or_it_is_too_old() {
        let builder = ChainBuilder::new(fixture::network(3, &[]));
        let (mut disk, mut keeper) = (Disk::default(), EvidenceKeeper::default());
        let offender = fixture::key(2);
        let (of_blocks, of_votes) =
            (blocks(&builder, &offender, 5), votes(&builder, &offender, SealIndex(1)));
        assert!(keep(&mut keeper, &builder, &mut disk, of_blocks.clone()));
        assert!(keep(&mut keeper, &builder, &mut disk, of_votes.clone()));
        assert!(!keep(&mut keeper, &builder, &mut disk, of_blocks.clone()), "it is known");
        let mut state = builder.state();
        let seal = |index| SealRef { index, checkpoint: Hash::default() };
        // Also after a restart.
        for keeper in [&keeper, &EvidenceKeeper::open(&disk)] {
            let due = |state: &ChainState, round, index| {
                keeper.due(state, Round(round), seal(index)).cloned().collect::<Vec<_>>()
            };
            assert_eq!(due(&state, 29, SealIndex(24)), [of_blocks.clone(), of_votes.clone()]);
            assert_eq!(due(&state, 30, SealIndex(24)), std::slice::from_ref(&of_votes));
            assert_eq!(due(&state, 29, SealIndex(25)), std::slice::from_ref(&of_blocks));
        }
        let body = Body::Equivocation(Box::new(of_blocks.clone()));
        let tx = Tx::sign(Round(6), body, &fixture::key(3), &builder.network, &builder.verifier);
        state.apply(&builder.header(Round(6)), &[tx]);
        let due: Vec<_> = keeper.due(&state, Round(7), seal(SealIndex(0))).collect();
        assert_eq!(due, [&of_votes], "somebody else has brought the other");
        let later = [(2, 6), (3, 7), (4, 8)];
        for (index, round) in later {
            assert!(keep(
                &mut keeper,
                &builder,
                &mut disk,
                votes(&builder, &offender, SealIndex(index))
            ));
            assert!(keep(&mut keeper, &builder, &mut disk, blocks(&builder, &offender, round)));
        }
        let names = Names { network: &builder.network, state: None };
        let kinds = |limit| {
            let shown = keeper.list(&state, names, limit).into_iter();
            shown.map(|it| it.kind).collect::<Vec<_>>()
        };
        let (index, round) = (SealIndex(4), Round(8));
        let newest = [OffenceKind::Votes { index }, OffenceKind::Blocks { round }];
        assert_eq!(kinds(2), newest, "both kinds in turn");
        assert_eq!((kinds(3).len(), kinds(99).len(), keeper.count()), (3, 8, 8));
        let shown = keeper.list(&state, names, 8);
        let shown = &shown[6..];
        let shown: Vec<_> = shown.iter().map(|it| (it.kind, it.in_chain)).collect();
        let (index, round) = (SealIndex(1), Round(5));
        assert_eq!(
            shown,
            [(OffenceKind::Votes { index }, false), (OffenceKind::Blocks { round }, true),]
        );
    }

    #[test]
    fn oldest_evidence_of_a_kind_leaves_first_and_a_block_takes_a_limited_number() {
        let builder = ChainBuilder::new(fixture::network(1, &[]));
        let (mut disk, mut keeper) = (Disk::default(), EvidenceKeeper::default());
        let (first, offender) = (votes(&builder, &fixture::key(1), SealIndex(1)), fixture::key(1));
        assert!(keep(&mut keeper, &builder, &mut disk, first.clone()));
        for round in 1..=EVIDENCE_PER_KIND_MAX as u64 + 2 {
            assert!(keep(&mut keeper, &builder, &mut disk, blocks(&builder, &offender, round)));
        }
        for keeper in [&keeper, &EvidenceKeeper::open(&disk)] {
            assert_eq!(keeper.by_offence.len(), EVIDENCE_PER_KIND_MAX + 1);
            assert!(keeper.by_offence.contains_key(&first.offence()), "of another kind");
            let oldest = keeper.by_offence.keys().next().expect("many");
            assert_eq!(oldest.kind, OffenceKind::Blocks { round: Round(3) });
        }
        let newest = Round(EVIDENCE_PER_KIND_MAX as u64 - 20);
        let state = builder.state();
        assert_eq!(keeper.due(&state, newest, state.named()).count(), EVIDENCE_PER_BLOCK_MAX);
    }
}

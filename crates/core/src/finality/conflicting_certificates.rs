//! Conflicting certificates: voters have certified one checkpoint for an index, and another one
//! counts here (`docs/protocol.md` §2, §10).
//!
//! What counts is the checkpoint that we held first, or that the network file lists. A certificate
//! against it is evidence: more than a third of the voters' weight has signed twice, or the voters
//! contradict the network file. We keep this evidence over restarts and show it to people. Whether
//! the node halts because of it is decided in `finality/certificates.rs` and
//! `node/blocks/seals.rs`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::contract::event_context::EventContext;
use crate::contract::note::Ruling;
use crate::contract::status::ConflictStatus;
use crate::contract::tables::{self, DbView, Table};
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{SealIndex, Timestamp};
use crate::types::seal::Quorum;

/// This many certificates are kept, one for each index, of up to 258 KiB on disk. There can be any
/// number of them: whoever gets the old keys of two thirds can certify one false past after
/// another. Those of the newest indices are enough to see that.
const STORED_CONFLICTS_MAX: usize = 8;

/// What the disk holds of one conflict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictingCertificate {
    pub at: Timestamp,
    /// The checkpoint that this node accepts for the index.
    pub held: Checkpoint,
    pub ruling: Ruling,
    /// The certificate that contradicts `held`.
    pub certificate: Quorum,
}

/// Keeps conflicting certificates: on disk as a whole, in memory only what `status` shows of them.
#[derive(Debug, Default)]
pub(crate) struct ConflictKeeper {
    kept: BTreeMap<SealIndex, ConflictStatus>,
}

impl ConflictingCertificate {
    fn status(&self) -> ConflictStatus {
        let checkpoint = &self.certificate.checkpoint;
        ConflictStatus {
            index: checkpoint.index,
            at: self.at,
            ruling: self.ruling,
            held: self.held.id(),
            other: checkpoint.id(),
        }
    }
}

impl ConflictKeeper {
    /// Reads the conflicts back from the database. A damaged record is skipped, since it proves
    /// nothing any more.
    pub(crate) fn open(db: &dyn DbView) -> ConflictKeeper {
        let all = tables::entries(db, Table::Evidence, tables::conflict_key(SealIndex::GENESIS));
        let parsed = all.filter_map(|(_, value)| tables::parse::<ConflictingCertificate>(&value));
        let status =
            parsed.map(|conflict| (conflict.certificate.checkpoint.index, conflict.status()));
        ConflictKeeper { kept: status.collect() }
    }

    /// Keeps a certificate whose signatures the caller has verified. Returns false, and keeps
    /// nothing, when there is one for its index already, or when its index is older than all that
    /// are kept.
    pub(crate) fn keep(
        &mut self,
        ctx: &mut EventContext,
        conflict: &ConflictingCertificate,
    ) -> bool {
        let index = conflict.certificate.checkpoint.index;
        if self.kept.contains_key(&index) {
            return false;
        }

        if self.kept.len() >= STORED_CONFLICTS_MAX
            && let Some(&oldest) = self.kept.keys().next()
        {
            if index < oldest {
                return false;
            }
            self.kept.remove(&oldest);
            ctx.db.delete(Table::Evidence, tables::conflict_key(oldest));
        }

        ctx.db.put(Table::Evidence, tables::conflict_key(index), conflict);
        self.kept.insert(index, conflict.status());
        true
    }

    /// What `status` shows, the newest index first.
    pub(crate) fn list(&self) -> Vec<ConflictStatus> {
        self.kept.values().rev().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, Disk};
    use crate::types::checkpoint::REGISTRY_MAX;
    use crate::types::hash::Hash;
    use crate::types::key::Signature;
    use crate::validator::evidence::EvidenceKeeper;

    fn conflict(index: SealIndex, byte: u8, voters: u16) -> ConflictingCertificate {
        let checkpoint = fixture::checkpoint(index, byte);
        let votes: Vec<_> = (0..voters).map(|at| (at, Signature([9; 64]))).collect();
        let certificate = Quorum::new(checkpoint, 0, &votes);
        let held = Checkpoint { state: Hash([0; 32]), ..checkpoint };
        ConflictingCertificate { at: Timestamp(5), held, ruling: Ruling::Older, certificate }
    }

    fn keep(
        keeper: &mut ConflictKeeper,
        disk: &mut Disk,
        conflict: &ConflictingCertificate,
    ) -> bool {
        let before = disk.clone();
        let mut ctx = fixture::event_context(&fixture::network(1, &[]), 0, &before);
        let is_new = keeper.keep(&mut ctx, conflict);
        disk.write(ctx.db.into_batch());
        is_new
    }

    #[test]
    fn first_conflict_of_each_of_the_newest_indices_is_kept_over_restarts() {
        let (mut disk, mut keeper) = (Disk::default(), ConflictKeeper::default());
        for index in (10..10 + STORED_CONFLICTS_MAX as u64).map(SealIndex) {
            assert!(keep(&mut keeper, &mut disk, &conflict(index, 1, 3)));
        }
        assert!(
            !keep(&mut keeper, &mut disk, &conflict(SealIndex(12), 2, 3)),
            "the first of an index stays"
        );
        assert!(
            !keep(&mut keeper, &mut disk, &conflict(SealIndex(9), 1, 3)),
            "older than all that are kept"
        );
        assert!(keep(&mut keeper, &mut disk, &conflict(SealIndex(90), 1, 3)));
        for keeper in [&keeper, &ConflictKeeper::open(&disk)] {
            let shown = keeper.list();
            let indices: Vec<SealIndex> = shown.iter().map(|it| it.index).collect();
            assert_eq!(indices, [90, 17, 16, 15, 14, 13, 12, 11].map(SealIndex));
            assert_eq!(shown[6], conflict(SealIndex(12), 1, 3).status());
        }
        assert_eq!(disk.entries.len(), STORED_CONFLICTS_MAX);
        // Conflicts share a table with the evidence of double signatures.
        let evidence = EvidenceKeeper::open(&disk);
        assert_eq!(evidence.count(), 0);
    }

    #[test]
    fn largest_certificate_fits_in_a_record() {
        let (mut disk, mut keeper) = (Disk::default(), ConflictKeeper::default());
        let largest = conflict(SealIndex(7), 1, u16::try_from(REGISTRY_MAX).expect("few"));
        assert!(keep(&mut keeper, &mut disk, &largest));
        let bytes =
            disk.get(Table::Evidence, &tables::conflict_key(SealIndex(7))).map(|value| value.len());
        assert!(bytes.is_some_and(|bytes| bytes < 264_000), "{bytes:?}");
        assert_eq!(ConflictKeeper::open(&disk).list(), [largest.status()]);
    }
}

//! Checks the seals that hosts store (`docs/protocol.md` §10). Each index has only one checkpoint,
//! no host takes a seal back, and each seal has the right voters and the right state.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::pruned::{self, Floor};
use hypernode_core::contract::snapshot::snapshots;
use hypernode_core::contract::tables::{self, Batch, MainRecord, StoredSeal, Table};
use hypernode_core::finality::halt::{HaltReason, HaltRecord};
use hypernode_core::retention::policy::DiskPressure;
use hypernode_core::rules::quorum::Electorate;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::evidence::Evidence;
use hypernode_core::types::hash::{BlockHash, Hash, hash};
use hypernode_core::types::seal::{Seal, Step};

use super::InvariantChecker;
use crate::host::Host;
use crate::oracle::CALLS_TOPIC;
use crate::oracle::CertificateVerdict;
use crate::participants::Participants;

/// Identifies a consensus instance: the index and id of the listed checkpoint with new voters that
/// it follows, and the seal's index.
type ConsensusInstance = (Option<(SealIndex, Hash)>, SealIndex);

/// What hosts have sealed.
#[derive(Default)]
pub(crate) struct SealTracker {
    /// Whether the Byzantine weight is enough to break agreement. Conflicting seals are then no
    /// violation, but hosts must notice them.
    pub may_break_agreement: bool,
    /// Identities of the checkpoints that hosts hold certificates of: one at most for each
    /// instance.
    certified: BTreeMap<ConsensusInstance, BTreeSet<Hash>>,
    /// The blocks of all certified checkpoints.
    certified_blocks: BTreeSet<BlockHash>,
    /// For each checkpoint id, the view in which it was decided and the time at which a host first
    /// stored it.
    pub decided: BTreeMap<Hash, (u32, u64)>,
    /// The checkpoints on each host's disk, by index.
    stored_by_host: BTreeMap<usize, BTreeMap<SealIndex, Checkpoint>>,
    /// For each host, the newest seal whose state it has computed.
    newest_adopted_by_host: BTreeMap<usize, Checkpoint>,
    restore_counts: BTreeMap<usize, u32>,
    pub halted: BTreeSet<usize>,
    /// Hosts that said that they have seen a second checkpoint for their last seal.
    pub noticed: BTreeSet<usize>,
}

impl SealTracker {
    /// Indices for which two checkpoints are certified.
    pub(crate) fn conflicting_indices(&self) -> impl Iterator<Item = SealIndex> {
        self.certified.iter().filter(|(_, ids)| ids.len() > 1).map(|((_, index), _)| *index)
    }

    /// Whether a host has had a certificate of this block.
    pub(crate) fn is_certified(&self, block: &BlockHash) -> bool {
        self.certified_blocks.contains(block)
    }

    /// The index of the seal that a host has to decide next.
    pub(crate) fn next_seal_index(&self, host: usize) -> SealIndex {
        let newest = self.stored_by_host.get(&host).and_then(|held| held.last_key_value());
        newest.map_or(SealIndex::GENESIS, |(newest, _)| *newest) + 1
    }

    /// The highest seal index that any host has to decide next.
    pub(crate) fn highest_open_index(&self) -> SealIndex {
        self.stored_by_host
            .keys()
            .map(|host| self.next_seal_index(*host))
            .max()
            .unwrap_or(SealIndex(1))
    }

    /// Views that all decisions took together.
    pub(crate) fn total_views(&self) -> u64 {
        self.decided.values().map(|(view, _)| u64::from(*view) + 1).sum()
    }

    /// The newest seal that a host has adopted.
    pub(crate) fn newest_adopted(&self, host: usize) -> Option<&Checkpoint> {
        self.newest_adopted_by_host.get(&host)
    }
}

impl InvariantChecker {
    /// The checkpoints that were ever certified for the newest index.
    pub(crate) fn newest_certified(&self) -> Vec<Checkpoint> {
        let newest = self.seals.certified.last_key_value().into_iter().flat_map(|(_, ids)| ids);
        newest.filter_map(|id| Some(self.oracle.seal_by_id(id)?.checkpoint)).collect()
    }

    /// Checks a batch that a host has written to its database.
    pub(crate) fn on_persisted(&mut self, time: u64, index: usize, host: &Host, batch: &Batch) {
        // Compare the batch with the seal that was adopted before it, even if it brings a newer
        // one.
        let floor = self.seals.newest_adopted_by_host.get(&index).copied();
        self.held[index].is_quick_seal_new = false;
        for ((table, key), value) in &batch.0 {
            match (table, value) {
                (Table::Seals, Some(value)) => self.on_seal_written(time, index, host, value),
                (Table::Seals, None) => {
                    self.on_seal_deleted(time, index, host, key, floor.as_ref())
                }
                (Table::States, Some(value)) => {
                    self.on_state_written(time, index, host, key, value)
                }
                (Table::Main, _) => {
                    self.on_best_chain_written(
                        time,
                        index,
                        host,
                        key,
                        value.as_deref(),
                        floor.as_ref(),
                    );
                }
                (Table::Evidence, Some(value)) => {
                    self.on_evidence_written(time, index, host, value)
                }
                (Table::Halt, Some(value)) => self.on_halted(time, index, host, value),
                (Table::Halt, None) => {
                    self.seals.halted.remove(&index);
                }
                _ => {}
            }
        }
        for (id, why) in self.oracle.take_invalid_certificates() {
            self.report_invalid_certificate(time, None, &id, why);
        }
    }

    fn on_seal_written(&mut self, time: u64, index: usize, host: &Host, value: &[u8]) {
        let Some(stored) = tables::parse::<StoredSeal>(value) else {
            self.blame(time, index, "writes a seal that cannot be read");
            return;
        };
        let checkpoint = *stored.checkpoint();
        let number = checkpoint.index;
        let id = checkpoint.id();
        let before = self.seals.stored_by_host.get(&index).and_then(|held| held.get(&number));
        if before.is_some_and(|stored| *stored != checkpoint) && host.has_trust_list() {
            // A voided restart is deleted, and another stored in its place, in one batch.
            let adopted = self.seals.newest_adopted(index).copied();
            self.on_seal_deleted(time, index, host, &tables::index_key(number), adopted.as_ref());
        }

        let held = self.seals.stored_by_host.entry(index).or_default();
        let is_newest = held.last_key_value().is_none_or(|(newest, _)| *newest < number);
        let replaced = held.insert(number, checkpoint);
        if host.honest && replaced.is_some_and(|replaced| replaced != checkpoint) {
            self.blame(time, index, format!("replaces seal {number}"));
        }
        if stored.is_certified() {
            self.check_certificate(time, index, host, &stored.seal);
        }
        if is_newest {
            self.held[index].set_seal(&checkpoint, host.lists_checkpoint(number), &self.oracle);
            self.held[index].is_quick_seal_new = checkpoint.is_quick();
        }
        self.seals.decided.entry(id).or_insert((stored.seal.certificate.view, time));
    }

    /// Checks that a host deletes a seal only when it prunes it, or when the seal is not adopted
    /// and a listed checkpoint overrides it.
    fn on_seal_deleted(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        key: &[u8],
        adopted: Option<&Checkpoint>,
    ) {
        let Ok(number) = key.try_into().map(SealIndex::from_be_bytes) else { return };
        let adopted = adopted.map_or(SealIndex::GENESIS, |seal| seal.index);
        self.seals.stored_by_host.entry(index).or_default().remove(&number);
        let is_kept = host.honest && number >= Floor::of(&host.disk).seal;
        // A trust list may have voided the restart on which the seal rested.
        let may_discard = host.has_trusted_checkpoint_after(adopted) || host.has_trust_list();
        if is_kept && (number <= adopted || !may_discard) {
            self.blame(time, index, format!("deletes seal {number}"));
        }

        // The blocks that the discarded seal has excluded count again.
        if is_kept && host.has_trust_list() {
            self.reload_blocks(index, host);
            if let Some(newest) = tables::last_seal(&host.disk).ok().flatten() {
                let newest = newest.checkpoint();
                self.held[index].set_seal(
                    newest,
                    host.lists_checkpoint(newest.index),
                    &self.oracle,
                );
            }
        }
    }

    /// Checks that a stored certificate is valid, and that no other checkpoint is certified for its
    /// instance.
    fn check_certificate(&mut self, time: u64, index: usize, host: &Host, seal: &Seal) {
        let number = seal.certificate.checkpoint.index;
        let id = seal.certificate.checkpoint.id();
        let ids =
            self.seals.certified.entry((host.followed_checkpoint(number), number)).or_default();
        let is_new = ids.insert(id);
        self.seals.certified_blocks.insert(seal.certificate.checkpoint.block);
        let is_conflict = is_new && ids.len() > 1;
        if is_conflict && !self.seals.may_break_agreement {
            self.blame(time, index, format!("two checkpoints for seal {number}"));
        }
        if is_new
            && let CertificateVerdict::No(why) = self.oracle.add_certificate(&seal.certificate)
        {
            self.report_invalid_certificate(time, Some(index), &id, why);
        }
    }

    fn report_invalid_certificate(
        &mut self,
        time: u64,
        index: Option<usize>,
        id: &Hash,
        why: &str,
    ) {
        // With enough Byzantine weight, anything can be certified.
        if !self.seals.may_break_agreement {
            self.report_violation(time, index, format!("seal {} is certified, {why}", id.short()));
        }
    }

    /// Checks that a stored state matches its seal and penalises no honest member. The seal then
    /// counts as adopted.
    fn on_state_written(&mut self, time: u64, index: usize, host: &Host, key: &[u8], value: &[u8]) {
        if !host.honest {
            return;
        }
        let Ok(number) = key.try_into().map(SealIndex::from_be_bytes) else { return };
        let Some(held) = self.seals.stored_by_host.get(&index) else { return };
        let Some(&checkpoint) = held.get(&number) else { return };
        if hash("state", &[value]) != checkpoint.state {
            let what = format!("keeps another state than that of seal {number}");
            self.blame(time, index, what);
        }
        if let Some(sealed) = self.oracle.seal_by_id(&checkpoint.id()) {
            let penalties = &sealed.state.penalties;
            let innocent = self.honest.iter().filter(|key| {
                let address = self.participants.network.address_of(key);
                penalties.iter().any(|penalty| penalty.address == address)
            });
            let innocent: Vec<_> = innocent.copied().collect();
            for key in innocent {
                let what = format!("seal {number} has a penalty for the honest {key}");
                self.blame(time, index, what);
            }
        }
        let is_newest =
            self.seals.newest_adopted_by_host.get(&index).is_none_or(|old| old.index < number);
        if is_newest {
            self.seals.newest_adopted_by_host.insert(index, checkpoint);
        }
    }

    /// Checks that no sealed block leaves the best chain. A block may be pruned if it has no
    /// records, or only calls that a snapshot covers. A host without room may evict any old block.
    fn on_best_chain_written(
        &mut self,
        time: u64,
        index: usize,
        host: &Host,
        key: &[u8],
        value: Option<&[u8]>,
        floor: Option<&Checkpoint>,
    ) {
        let Ok(height) = key.try_into().map(u64::from_be_bytes) else { return };
        let Some(floor) = floor else { return };
        if height > floor.height.0 || !host.honest {
            return;
        }
        let record: Option<MainRecord> = value.and_then(tables::parse);
        let chained =
            self.oracle.ancestors(&floor.block).find(|block| block.point.height.0 == height);
        let is_below = height < Floor::of(&host.disk).height.0;
        let is_covered =
            snapshots(&host.disk, CALLS_TOPIC).any(|snapshot| height < snapshot.height.0);
        let may_be_pruned = chained.is_some_and(|block| {
            block.records.iter().all(|record| record.is_program_call && is_covered)
        });
        let is_evicted = host.retention.room != DiskPressure::Ample
            && pruned::records_evicted_below(&host.disk).is_some_and(|below| height < below.0);
        if value.is_none() && is_below && (may_be_pruned || is_evicted) {
            return;
        }
        let is_sealed_block =
            chained.zip(record).is_some_and(|(block, record)| block.point.hash == record.hash);
        if !is_sealed_block {
            let what = format!("takes back height {height}, which seal {} covers", floor.index);
            self.blame(time, index, what);
        }
    }

    fn on_evidence_written(&mut self, time: u64, index: usize, host: &Host, value: &[u8]) {
        let Some(evidence) = tables::parse::<Evidence>(value) else { return };
        let offence = evidence.offence();
        let is_valid = evidence.is_proof()
            && evidence.is_signed(&self.participants.network, &self.participants.verifier);
        if host.honest && (!is_valid || self.honest.contains(&offence.offender)) {
            let what = format!("keeps evidence of {} against an honest HN", offence.kind);
            self.blame(time, index, what);
        }
    }

    fn on_halted(&mut self, time: u64, index: usize, host: &Host, value: &[u8]) {
        self.seals.halted.insert(index);
        if host.honest && !self.is_proven_halt(value) {
            self.blame(time, index, "halts without a proof");
        }
        let may_disagree =
            self.seals.conflicting_indices().next().is_some() || self.seals.may_break_agreement;
        let reason = tables::parse::<HaltRecord>(value).map(|record| record.reason);
        let is_excused = self.hosts_allowed_to_halt.contains(&index)
            || reason.as_ref().is_some_and(|reason| self.is_caused_by_restart(reason));
        if host.honest && !may_disagree && !is_excused {
            let why = reason.map(|reason| reason.to_string()).unwrap_or_default();
            self.blame(time, index, format!("halts: {why}"));
        }
    }

    /// Whether a host has halted because it holds a seal that really conflicts with a restart.
    fn is_caused_by_restart(&self, reason: &HaltReason) -> bool {
        let HaltReason::Listed { held, listed } = reason else { return false };
        let is_on_chain_of = |seal: &Checkpoint, later: &Checkpoint| {
            self.oracle.round_seals(&later.id()).iter().any(|earlier| earlier.checkpoint == *seal)
        };
        !self.participants.network.restart_keys().is_empty()
            && self.oracle.is_listed(&listed.seal())
            && !is_on_chain_of(&held.checkpoint, listed)
            && !is_on_chain_of(listed, &held.checkpoint)
    }

    /// Whether a stored halt record proves its reason without any other data.
    fn is_proven_halt(&self, value: &[u8]) -> bool {
        let Some(HaltRecord { reason, voters, .. }) = tables::parse(value) else { return false };
        let electorate = Electorate::new(&voters);
        let Participants { network, verifier, .. } = &*self.participants;
        match &reason {
            HaltReason::Certificates { held, other } => {
                let held = &held.checkpoint;
                let other = &other.checkpoint;
                held.index == other.index
                    && held != other
                    && reason.certificates().iter().all(|certificate| {
                        electorate.check(certificate, Step::Commit, network, verifier).is_ok()
                    })
            }
            // These reasons depend on the host's own state or network file, so the record alone
            // cannot prove them.
            HaltReason::Refused { .. } | HaltReason::State { .. } | HaltReason::Listed { .. } => {
                true
            }
        }
    }

    /// Notes that a power cut has taken back the rows of these seals, which were not flushed.
    pub(crate) fn on_seals_lost(&mut self, index: usize, keys: &[Vec<u8>]) {
        let held = self.seals.stored_by_host.entry(index).or_default();
        held.retain(|number, _| !keys.contains(&tables::index_key(*number)));
    }

    /// Checks that a restarted host still has its flushed seals, unless a backup was restored.
    pub(super) fn reload_seals(&mut self, time: u64, index: usize, host: &Host) {
        let rows = host.disk.rows(Table::Seals);
        let stored: Vec<StoredSeal> = rows.filter_map(|(_, row)| tables::parse(row)).collect();
        let on_disk: BTreeMap<SealIndex, Checkpoint> =
            stored.iter().map(|seal| (seal.checkpoint().index, *seal.checkpoint())).collect();
        for seal in stored.iter().filter(|seal| seal.is_certified()) {
            self.check_certificate(time, index, host, &seal.seal);
            let view = seal.seal.certificate.view;
            self.seals.decided.entry(seal.checkpoint().id()).or_insert((view, time));
        }
        let before = self.seals.stored_by_host.insert(index, on_disk.clone()).unwrap_or_default();
        let restores_before =
            self.seals.restore_counts.insert(index, host.disk.restore_count).unwrap_or_default();
        let was_restored = restores_before != host.disk.restore_count;
        if !was_restored && before.iter().any(|(number, seal)| on_disk.get(number) != Some(seal)) {
            self.blame(time, index, "has lost a seal over a restart");
        }
        let adopted = host.disk.rows(Table::States).filter_map(|(key, _)| {
            let number = SealIndex::from_be_bytes(key.as_slice().try_into().ok()?);
            on_disk.get(&number).copied()
        });
        match adopted.last() {
            Some(checkpoint) => self.seals.newest_adopted_by_host.insert(index, checkpoint),
            None => self.seals.newest_adopted_by_host.remove(&index),
        };
        if let Some((_, newest)) = on_disk.last_key_value() {
            self.held[index].set_seal(newest, host.lists_checkpoint(newest.index), &self.oracle);
            self.held[index].is_quick_seal_new = newest.is_quick();
        }
    }
}

//! Follows the PoW ledger to know which masternodes it registers for a round
//! (`docs/protocol.md` §5).
//!
//! Three things make that harder than reading a table. The ledger has gigabytes, so a block should
//! be read only once. The ledger can roll back its newest blocks. And the registry of a round is
//! not the newest one, but that of an earlier block, the *cut-off*
//! (`crates/core/src/rules/registry_cutoff.rs`).
//!
//! 1. The reader outside the core (`crates/node/src/disk/ledger.rs`) sends [`LedgerNews`]: new blocks, or
//!    that our newest block is gone.
//! 2. The [`LedgerFollower`] applies each new block to its [`Registry`], and writes into a journal
//!    when the block was mined and how to take it back. The journal holds the newest 8,192 blocks.
//! 3. If our newest block is gone, the journal takes it back. The reader then looks for the one
//!    before, and so on down to a block that is still there. A rollback deeper than the journal
//!    makes the follower read the ledger from the start.
//! 4. To answer for a round, the follower finds the cut-off by the times in the journal, and undoes
//!    the registrations above it in a copy.
//!
//! When the node stops, it saves the state below the journal as a *summary*, so that the next start
//! need not read everything again.
//!
//! For people, `ledger/history.rs` keeps what became of each row, and `ledger/report.rs` tells it.
//! `ledger/reorganisation.rs` notices when many blocks are replaced.
//!
//! Nothing waits for the ledger. If it is late or broken, the answer is [`RegistryLookup::NotYet`],
//! and the next seal keeps the registry as it is.

mod history;
mod reorganisation;
mod report;

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::growth::Growth;
use crate::contract::ledger_news::{LedgerError, LedgerNews};
use crate::contract::status::{LedgerState, LedgerStatus, RegistryMismatch};
use crate::rules::balances::Balances;
use crate::rules::registration::IpRule;
use crate::rules::registry::{Applied, BALANCE_BYTES, Change, Registry, Scope, Undo, sealable};
use crate::rules::registry_cutoff::RegistryCutoff;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Round, Timestamp};
use crate::types::codec;
use crate::types::hash::{Hash, hash};
use crate::types::network::{LEDGER_DEPTH_PLUS_STEP_MAX, Network, Source};
pub use crate::types::pow::PowBlockRef;
use crate::types::pow::{PowAddress, PowBlock};
use history::{History, SavedHistory};
pub use reorganisation::Reorganisation;
use reorganisation::{LostBlock, ReorganisationDetector};
pub use report::LedgerExtract;

/// How many blocks can be taken back. The cut-off lies up to `LEDGER_DEPTH_PLUS_STEP_MAX` blocks
/// below the last one in time; there is as much room again for the blocks after that one.
const UNDO_JOURNAL_BLOCKS_MAX: usize = 2 * LEDGER_DEPTH_PLUS_STEP_MAX;
/// The longest summary, in bytes: enough for over a million addresses.
pub const SUMMARY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The registry of a round, as far as the ledger tells.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegistryLookup {
    /// The masternodes registered, sorted by address.
    Found(Rc<Vec<Registered>>),
    /// No answer yet: our ledger does not reach far enough, or cannot be read.
    NotYet,
}

/// An entry of the journal: a block that can be taken back.
#[derive(Debug, Clone, PartialEq, Eq)]
struct JournalEntry {
    block: PowBlockRef,
    mined_at: Option<Timestamp>,
    undo: Undo,
}

/// What is saved for the next start: the state after the newest block below the journal. It is only
/// a cache, so one in the format of another release is ignored.
#[derive(Serialize, Deserialize)]
struct Summary<B = Balances> {
    /// Digest of the parameters that decide who is registered. The summary is ignored if they have
    /// changed.
    rules: Hash,
    /// The newest block that the summary includes.
    block: PowBlockRef,
    balances: B,
    registered: Vec<Registered>,
    /// The texts of `Bis1` addresses.
    address_texts: Vec<String>,
    history: SavedHistory,
}

/// Follows the PoW ledger block by block, and says which masternodes are registered for a round.
#[derive(Debug, Clone)]
pub struct LedgerFollower {
    network: Rc<Network>,
    /// The registry after the newest block.
    registry: Registry,
    /// The newest block below the journal. `None` while the journal reaches down to the start of
    /// the ledger.
    block_below_journal: Option<PowBlockRef>,
    /// The newest blocks in ascending height, at most [`UNDO_JOURNAL_BLOCKS_MAX`].
    journal: VecDeque<JournalEntry>,
    /// What became of the rows up to the newest block.
    history: History,
    /// The height of a block with an unreadable amount, and a description of the damage. No block
    /// from there on is applied.
    damaged_block: Option<(u64, String)>,
    /// Why the ledger cannot be read at present.
    fault: Option<LedgerError>,
    /// Whether we have caught up with the ledger since the start or the last rollback. Before that
    /// no round is answered.
    is_caught_up: bool,
    /// Like `is_caught_up`, but it stays true during a rollback.
    has_reached_end: bool,
    /// When the height last grew. `None` until we have reached the end.
    growth: Option<Growth>,
    /// Grows whenever an answer may have changed, so that callers can keep an answer as long as it
    /// stays the same.
    revision: u64,
    /// Blocks taken back that `take_undone_block_count` has not reported yet.
    unreported_undone_blocks: u32,
    reorganisations: ReorganisationDetector,
}

impl LedgerFollower {
    /// A follower that has not read anything.
    pub fn new(network: Rc<Network>) -> LedgerFollower {
        LedgerFollower {
            registry: Registry::of(&network),
            network,
            block_below_journal: None,
            journal: VecDeque::new(),
            history: History::default(),
            damaged_block: None,
            fault: None,
            is_caught_up: false,
            has_reached_end: false,
            growth: None,
            revision: 0,
            unreported_undone_blocks: 0,
            reorganisations: ReorganisationDetector::default(),
        }
    }

    /// Goes on from a summary that an earlier run has saved, instead of reading the whole ledger. A
    /// summary made under other parameters is ignored, and so is one that comes when blocks have
    /// been read already. Whether it belongs to this ledger is not checked here: if it does not,
    /// the reader will not find its block and says so.
    pub fn resume(&mut self, bytes: &[u8]) {
        let Ok(summary) = codec::decode::<Summary>(bytes, SUMMARY_BYTES_MAX) else { return };
        let scope = self.registry.scope().clone();
        if summary.rules != rules_digest(&scope, &self.network) || self.tip().is_some() {
            return;
        }
        let Summary { block, balances, registered, address_texts, history, .. } = summary;
        let Some(registry) = Registry::of(&self.network).with_entries(balances, registered) else {
            return;
        };
        self.registry = registry.with_address_texts(&address_texts);
        self.history = History::restore(history, &self.network);
        self.block_below_journal = Some(block);
        self.revision += 1;
    }

    /// The summary to save for the next start. `None` while the journal reaches down to the start
    /// of the ledger, and if the summary would be too long to be read again.
    pub fn summary(&self) -> Option<Vec<u8>> {
        let block = self.block_below_journal?;
        let registry = &self.registry;
        if registry.address_count() > SUMMARY_BYTES_MAX / size_of::<PowAddress>() {
            return None;
        }
        let summary = Summary {
            rules: rules_digest(registry.scope(), &self.network),
            block,
            balances: registry.balances_before(self.journal.iter().map(|entry| &entry.undo)),
            registered: self.registered_at(block.height).into_values().collect(),
            address_texts: registry.address_texts().cloned().collect(),
            history: self.history.save(block.height),
        };
        let bytes = codec::encode(&summary);
        (bytes.len() <= SUMMARY_BYTES_MAX).then_some(bytes)
    }

    /// The newest block that was applied. The ledger's reader continues after it.
    pub fn tip(&self) -> Option<PowBlockRef> {
        self.journal.back().map(|entry| entry.block).or(self.block_below_journal)
    }

    /// Handles news from the ledger's reader, and returns the effects of the new blocks. News that
    /// do not follow our newest block are stale, and are ignored.
    pub fn receive(&mut self, news: &LedgerNews) -> Vec<Applied> {
        match news {
            LedgerNews::Blocks { after, blocks, end } => {
                if *after != self.tip().map(|block| block.id) {
                    return Vec::new();
                }

                if self.fault.is_some() {
                    self.fault = None;
                    self.revision += 1;
                }
                let applied = self.apply_blocks(blocks);
                self.has_reached_end |= *end;
                if *end && !self.is_caught_up {
                    self.is_caught_up = true;
                    self.revision += 1;
                }
                return applied;
            }
            LedgerNews::Gone { id } => {
                if self.tip().is_some_and(|block| block.id == *id) {
                    self.roll_back_tip();
                }
            }
            LedgerNews::Anew => self.reset(),
            LedgerNews::Fault(fault) => {
                if self.fault.as_ref() != Some(fault) {
                    self.fault = Some(fault.clone());
                    self.revision += 1;
                }
            }
        }
        Vec::new()
    }

    /// Applies new blocks, up to the first damaged one.
    fn apply_blocks(&mut self, blocks: &[PowBlock]) -> Vec<Applied> {
        let mut all_applied = Vec::new();
        // A damaged block was not applied, so the reader sends it again each time. If it is not
        // among these, it was replaced.
        let damaged_before = self.damaged_block.take();

        for block in blocks {
            if self.tip().is_some_and(|tip| tip.height >= block.height) {
                break;
            }
            if let Some(what) = &block.damage {
                self.damaged_block = Some((block.height, what.clone()));
                break;
            }

            self.revision += 1;
            let (undo, applied) = self.registry.apply(block);
            self.history.record(block, &applied, &undo.changes, &self.registry, &self.network);
            self.reorganisations.on_block_applied(block.height, block.id);
            self.journal.push_back(JournalEntry {
                block: block.block_ref(),
                mined_at: block.mined_at,
                undo,
            });
            if self.journal.len() > UNDO_JOURNAL_BLOCKS_MAX {
                self.block_below_journal = self.journal.pop_front().map(|entry| entry.block);
            }

            all_applied.push(applied);
        }

        if self.damaged_block != damaged_before {
            self.revision += 1;
        }
        all_applied
    }

    fn roll_back_tip(&mut self) {
        self.damaged_block = None;
        match self.journal.pop_back() {
            Some(entry) => {
                self.registry.undo(&entry.undo);
                self.history.roll_back(entry.block.height, &self.network);
                self.reorganisations.on_block_lost(LostBlock {
                    height: entry.block.height,
                    id: entry.block.id,
                    mined_at: entry.mined_at,
                    parent_mined_at: self.journal.back().and_then(|parent| parent.mined_at),
                });
            }
            None => self.reset(),
        }
        if self.tip().is_none() {
            self.reorganisations.forget_lost_blocks();
        }

        self.is_caught_up = false;
        self.unreported_undone_blocks += 1;
        self.revision += 1;
    }

    /// Forgets all blocks, so that the reader starts at the first block.
    fn reset(&mut self) {
        let network = self.network.clone();
        let revision = self.revision + 1;
        let mut reorganisations = std::mem::take(&mut self.reorganisations);
        reorganisations.forget_lost_blocks();
        *self = LedgerFollower { revision, reorganisations, ..LedgerFollower::new(network) };
    }

    /// The newest deep reorganisation since the node has started.
    pub fn reorganisation(&self) -> Option<Reorganisation> {
        self.reorganisations.newest()
    }

    /// Notes the time after news, in case they have shown a reorganisation.
    pub(crate) fn date_reorganisation(&mut self, now: Timestamp) {
        self.reorganisations.set_time(now);
    }

    /// The registry of a round.
    pub fn registry_of(&self, round: Round) -> RegistryLookup {
        match self.cutoff_height(round) {
            Some(height) => RegistryLookup::Found(Rc::new(self.registry_at(height))),
            None => RegistryLookup::NotYet,
        }
    }

    /// The cut-off height of a round: the last block whose registrations count. `None` as long as
    /// our ledger cannot tell.
    pub fn cutoff_height(&self, round: Round) -> Option<u64> {
        if self.network.source != Source::Ledger || self.is_unreadable() || !self.is_caught_up {
            return None;
        }
        let mut cutoff = RegistryCutoff::new(&self.network, round);
        for entry in &self.journal {
            cutoff.observe(entry.block.height, entry.mined_at);
        }
        let height = cutoff.height(&self.network.ledger);
        // The registry cannot be taken back to a height below the journal.
        let is_in_journal = self.block_below_journal.is_none_or(|base| base.height <= height);
        (cutoff.is_settled() && is_in_journal).then_some(height)
    }

    /// The id of the block at a height, if the journal has it.
    pub(crate) fn block_id(&self, height: u64) -> Option<Hash> {
        let at = self.journal.binary_search_by_key(&height, |entry| entry.block.height).ok()?;
        Some(self.journal[at].block.id)
    }

    /// The registry as it was after the block of this height, which must not be below the journal.
    fn registry_at(&self, height: u64) -> Vec<Registered> {
        sealable(self.registered_at(height).values())
    }

    /// Like `registry_at`, but by owner, and also with the entries that do not fit into a seal.
    fn registered_at(&self, height: u64) -> BTreeMap<PowAddress, Registered> {
        let mut by_owner: BTreeMap<PowAddress, Registered> =
            self.registry.by_owner().map(|member| (member.owner, *member)).collect();
        let later = self.journal.iter().rev().take_while(|entry| entry.block.height > height);
        for change in later.flat_map(|entry| entry.undo.changes.iter().rev()) {
            match change {
                Change::Added(member) => by_owner.remove(&member.owner),
                Change::Removed(member) => by_owner.insert(member.owner, *member),
            };
        }
        by_owner
    }

    /// The registry after the newest block.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// A counter that grows whenever the registry of some round may have changed.
    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// How many blocks a rollback has taken back. Reported once, when the ledger is caught up with
    /// again.
    pub(crate) fn take_undone_block_count(&mut self) -> Option<u32> {
        if !self.is_caught_up {
            return None;
        }
        let undone = std::mem::take(&mut self.unreported_undone_blocks);
        (undone > 0).then_some(undone)
    }

    /// Why the ledger cannot be read at present.
    pub fn fault(&self) -> Option<&LedgerError> {
        self.fault.as_ref()
    }

    /// Whether the ledger has a fault that needs its operator. The PoW node locks the file for each
    /// block that it writes, and what we have read before still holds then.
    pub(crate) fn is_unreadable(&self) -> bool {
        self.fault.as_ref().is_some_and(|fault| *fault != LedgerError::Locked)
    }

    /// The height of a block with an unreadable amount, and a description of the damage. Nothing is
    /// known from this block on.
    pub fn damage(&self) -> Option<(u64, &str)> {
        self.damaged_block.as_ref().map(|(height, what)| (*height, what.as_str()))
    }

    /// Whether we have caught up with the ledger.
    pub fn is_current(&self) -> bool {
        self.is_caught_up
    }

    /// How far the ledger is followed, and for which round its registry is known: the next one, if
    /// possible, else `round`. `proposed` says why we did not accept the registry in the last
    /// proposal. `None` on networks without a ledger.
    pub fn status(
        &self,
        round: Option<Round>,
        proposed: Option<RegistryMismatch>,
    ) -> Option<LedgerStatus> {
        if self.network.source != Source::Ledger {
            return None;
        }

        let tip = self.tip();
        let state = if self.fault.is_some() {
            LedgerState::Fault
        } else if self.damaged_block.is_some() {
            LedgerState::Damaged
        } else if self.is_caught_up {
            LedgerState::Following
        } else if tip.is_some() {
            LedgerState::Reading
        } else {
            LedgerState::None
        };

        let error = match (&self.fault, &self.damaged_block) {
            (Some(fault), _) => Some(fault.clone()),
            (None, Some((height, what))) => {
                Some(LedgerError::Damaged(format!("from block {height} on: {what}")))
            }
            (None, None) => None,
        };

        let mut rounds = round.into_iter().flat_map(|round| [round.next(), round]);
        let known = rounds.find_map(|round| Some((round, self.cutoff_height(round)?)));

        Some(LedgerStatus {
            state,
            height: tip.map(|tip| tip.height),
            registered: u32::try_from(self.registry.by_owner().len()).unwrap_or(u32::MAX),
            known_round: known.map(|(round, _)| round),
            known_height: known.map(|(_, height)| height),
            code: error.as_ref().map(|error| error.code().to_owned()),
            message: error.as_ref().map(LedgerError::to_string),
            action: error.map(|error| error.action().to_owned()),
            proposed,
        })
    }
}

/// A warning if a follower takes more memory than was planned for it. It must know every balance,
/// and anybody can pay a little to new addresses.
pub fn describe_excess_memory(follower: &LedgerFollower, planned_bytes: u64) -> Option<String> {
    let journal = follower.journal.iter().map(|entry| entry.undo.memory_bytes());
    let bytes = (follower.registry.memory_bytes() + journal.sum::<usize>()) as u64;
    (bytes > planned_bytes).then(|| {
        format!(
            "the ledger has {} addresses with coins, and takes about {} MiB of memory where {} MiB \
             are planned. Each further address takes {BALANCE_BYTES} bytes",
            follower.registry.address_count(),
            bytes.div_ceil(1 << 20),
            planned_bytes >> 20
        )
    })
}

/// Digest of all parameters that decide who is registered.
fn rules_digest(scope: &Scope, network: &Network) -> Hash {
    let first = scope.first_height.to_be_bytes();
    let ip_flags =
        u8::from(scope.terms.public_only) + 2 * u8::from(IpRule::of(network) == IpRule::Hint);
    let terms = [scope.terms.prefix, ip_flags];
    let collateral = network.collateral();
    hash("ledger-rules", &[&first, &scope.controller.0, &terms, &collateral.to_be_bytes()])
}

#[cfg(test)]
mod tests;

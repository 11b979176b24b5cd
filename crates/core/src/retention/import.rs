//! Fills an empty database from an export, which it trusts no more than it would trust a peer.
//!
//! Seals are verified from genesis on, one after another or by links. Blocks must link to each
//! other, and each run of blocks must end in a block that a seal or a Merkle path proves. The
//! numbers of the records show that no record is left out. If they have gaps, `audit.rs` checks
//! that snapshots replace the missing records. The head is checked as in a jump. Only old readings
//! of the figures cannot be proven.
//!
//! What an import writes counts only when [`Import::finish`] has succeeded, so it goes into a
//! database of its own.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::audit::MissingRecordsAudit;
use super::base::{self, PendingSyncBase};
use super::item::{ExportPiece, Item, NODE_LOCAL_TABLES, Position, is_private};
use super::old_blocks;
use super::sweep::{self, PruneLimit, PruneStepOutcome};
use crate::blocks::chain::{Chain, HeaderVerdict};
use crate::blocks::history;
use crate::contract::event::Outbox;
use crate::contract::event_context::{EventContext, SignatureBudget};
use crate::contract::pruned::{self, Floor};
use crate::contract::tables::{self, Batch, DbView, Overlay, RowKind, Table};
use crate::finality::certificates::{AddSealResult, Certificates};
use crate::records::index::RecordIndex;
use crate::records::own_records::OwnRecords;
use crate::rules::figures::Figures;
use crate::rules::plan::Plans;
use crate::rules::proof::SignedSeal;
use crate::rules::quorum::Electorate;
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::block::{Block, genesis};
use crate::types::checkpoint::{Checkpoint, Registered, registry_digest, voters_digest};
use crate::types::clock::{Height, Now, Round, SealIndex};
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::past::OldBlock;
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::seal::{Seal, Step};

/// The most runs of blocks that end without a seal or records. A refilling archive node has one.
const UNPROVEN_BLOCK_RUNS_MAX: usize = 64;
/// How many steps of pruning are written in one batch.
const PRUNING_STEPS_PER_BATCH: usize = 16;

/// Why an export is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The seal of this index is not certified, or does not follow from the one before.
    #[error("seal {0} is not certified by the voters before it")]
    Seal(SealIndex),
    /// The network file lists a checkpoint of this index, and the seals do not go through it.
    #[error("its seals do not go through checkpoint {0} of the network file")]
    Listed(SealIndex),
    /// The block of this height is changed, or no seal proves it.
    #[error("block {0} is not the one that was sealed")]
    Block(Height),
    /// Records are missing.
    #[error("records are missing")]
    Records,
    /// The newest state, or what is above it, is wrong or missing.
    #[error("its newest state is wrong or missing")]
    Head,
}

/// An import that is under way.
pub struct Import {
    network: Rc<Network>,
    verifier: Verifier,
    own_key_and_records: Option<(PublicKey, OwnRecords)>,
    position: Position,
    /// The newest listed checkpoint, until a seal has vouched for it.
    unconfirmed_checkpoint: Option<Checkpoint>,
    /// The last imported block.
    last_block: Point,
    /// Whether a seal has proven that block, or its Merkle path will.
    is_last_block_proven: bool,
    /// The index of the seal that is the anchor of the last imported block's round.
    anchor_seal_index: SealIndex,
    unproven_run_ends: Vec<Height>,
    /// The highest record number seen from each writer.
    last_record_numbers: BTreeMap<PublicKey, u64>,
    has_record_gaps: bool,
    history_floor: Floor,
    head: HeadImportStage,
}

/// The progress of importing the head of an export: the newest seal's base, and what is above it.
enum HeadImportStage {
    Awaited,
    Begun(Box<PendingSyncBase>),
    Stored(Box<(Chain, Certificates)>),
}

impl Import {
    /// Starts an import. `own` is the key of the node that will use the database, if known.
    pub fn new(network: Rc<Network>, own: Option<PublicKey>, db: &dyn DbView) -> Import {
        Import {
            verifier: Verifier::default(),
            own_key_and_records: own.map(|key| (key, OwnRecords::open(db))),
            position: Position::genesis(&network),
            unconfirmed_checkpoint: network.checkpoints.last().map(|listed| listed.checkpoint),
            last_block: genesis(&network),
            is_last_block_proven: true,
            anchor_seal_index: SealIndex::GENESIS,
            unproven_run_ends: Vec::new(),
            last_record_numbers: BTreeMap::new(),
            has_record_gaps: false,
            history_floor: Floor::default(),
            head: HeadImportStage::Awaited,
            network,
        }
    }

    /// The height of the last sealed block that was imported.
    pub fn height(&self) -> Height {
        self.last_block.height
    }

    /// Checks the next items. The batch must be written before the next call.
    pub fn take(
        &mut self,
        db: &dyn DbView,
        now: Now,
        items: impl IntoIterator<Item = Item>,
    ) -> Result<Batch, ImportError> {
        let mut ctx = EventContext {
            now,
            db: Overlay::new(db),
            out: Outbox::default(),
            budget: SignatureBudget::default(),
        };
        for Item(piece) in items {
            self.add_piece(&mut ctx, piece)?;
        }
        Ok(ctx.db.into_batch())
    }

    fn add_piece(&mut self, ctx: &mut EventContext, piece: ExportPiece) -> Result<(), ImportError> {
        if !matches!(self.head, HeadImportStage::Awaited) {
            return self.add_head_piece(ctx, piece);
        }
        match piece {
            ExportPiece::Node(height, level, root) => {
                // At or below the last block, this node of the tree could overwrite a computed one.
                if height <= self.last_block.height {
                    return Err(ImportError::Block(height));
                }
                history::store_node(&mut ctx.db, height, level, &root);
                Ok(())
            }
            ExportPiece::Block(block) => self.add_block(ctx, &block),
            ExportPiece::Seal(seal) => self.add_seal(&mut ctx.db, seal),
            ExportPiece::Link(link) => self.add_link(&mut ctx.db, &link),
            ExportPiece::Reading(round, figures, registry) => {
                store_figures(&mut ctx.db, round, &figures, registry.as_deref());
                Ok(())
            }
            ExportPiece::Base(_)
            | ExportPiece::State(_)
            | ExportPiece::Certified(_)
            | ExportPiece::Unsealed(_)
            | ExportPiece::Prepared(_)
            | ExportPiece::Private(..) => self.add_head_piece(ctx, piece),
        }
    }

    /// Prunes some of what was taken, so that a long history fits on a small machine. It keeps
    /// `keep_ms` before the round `newest`. `None` when there is no more to prune.
    pub fn prune(&self, db: &dyn DbView, newest: Round, keep_ms: u64) -> Option<Batch> {
        let limit = PruneLimit::new(db, &self.network, newest, self.anchor_seal_index, keep_ms);
        if !matches!(self.head, HeadImportStage::Awaited) {
            return None;
        }

        let mut db = Overlay::new(db);
        for _ in 0..PRUNING_STEPS_PER_BATCH {
            let outcome = sweep::prune_step(&mut db, &self.network, limit);
            if outcome != PruneStepOutcome::More {
                break;
            }
        }
        let batch = db.into_batch();
        if batch.0.is_empty() { None } else { Some(batch) }
    }

    /// Ends the import and returns its newest seal. Fails if the export was incomplete.
    pub fn finish(self) -> Result<Checkpoint, ImportError> {
        let is_empty = self.position.checkpoint.index == SealIndex::GENESIS
            && self.last_block.height == Height(0);
        match self.head {
            HeadImportStage::Stored(_) => Ok(self.position.checkpoint),
            HeadImportStage::Awaited if is_empty => Ok(self.position.checkpoint),
            HeadImportStage::Awaited | HeadImportStage::Begun(_) => Err(ImportError::Head),
        }
    }

    fn add_block(&mut self, ctx: &mut EventContext, block: &OldBlock) -> Result<(), ImportError> {
        let point = block.header.point();
        let last = self.last_block;
        let is_next = point.height == last.height.next();
        let is_linked = !is_next || block.header.header.previous == last.hash;
        let is_new = point.height > last.height.max(self.position.checkpoint.height);
        let is_good =
            is_new && is_linked && old_blocks::body_matches(&block.header, &block.messages);
        if !is_good {
            return Err(ImportError::Block(point.height));
        }
        if !old_blocks::store_seal_and_registry(&mut ctx.db, &self.network, block) {
            return Err(ImportError::Block(point.height));
        }

        if !is_next {
            // The export lacks the blocks in between, so a new run begins here.
            self.history_floor.height = point.height;
            if !self.is_last_block_proven {
                self.unproven_run_ends.push(last.height);
            }
            if self.unproven_run_ends.len() > UNPROVEN_BLOCK_RUNS_MAX {
                return Err(ImportError::Block(last.height));
            }
        }

        let numbers = old_blocks::record_number_ranges(&block.messages);
        self.last_block = point;
        // A block with records counts as proven, since its path is checked at the end.
        self.is_last_block_proven = !numbers.is_empty();
        for (writer, (low, high)) in numbers {
            let previous = self.last_record_numbers.insert(writer, high).unwrap_or(0);
            if previous.checked_add(1) != Some(low) {
                self.has_record_gaps = true;
            }
        }

        old_blocks::store(&mut ctx.db, &point, block);
        self.anchor_seal_index = block.anchor.index.min(block.header.header.seal.index);
        if let Some((key, own_records)) = &mut self.own_key_and_records {
            own_records.scan_block(
                ctx,
                key,
                point.height,
                block.header.header.timestamp,
                &block.messages,
            );
        }
        Ok(())
    }

    fn add_link(&mut self, db: &mut Overlay, link: &SignedSeal) -> Result<(), ImportError> {
        let index = link.index();
        let checkpoint = link.certificate.checkpoint;
        let trusted = self.position.trusted_seal_for(index, &self.network);
        link.check(&trusted, &self.network, &self.verifier)
            .map_err(|_| ImportError::Seal(index))?;
        self.check_seal_consistency(&checkpoint)?;
        pruned::put(db, RowKind::Link, &index.to_be_bytes(), link);
        self.position.advance_to_link(link);
        self.history_floor.height = self.history_floor.height.max(checkpoint.height);
        self.history_floor.seal = index + 1;
        Ok(())
    }

    fn add_seal(&mut self, db: &mut Overlay, seal: Seal) -> Result<(), ImportError> {
        let checkpoint = seal.certificate.checkpoint;
        let before = self.position.checkpoint;
        let listed = self.network.listed(checkpoint.index);
        let follows = checkpoint.index == before.index + 1 && before.may_precede(&checkpoint);
        let voters = if follows { self.position.voters.as_ref() } else { None };

        let replaces_voters = listed.is_some_and(|listed| listed.voters.is_some());
        let is_certified = match voters {
            // A listed checkpoint that replaces the voters has no certificate.
            _ if replaces_voters => checkpoint.index > before.index,
            Some(voters) => {
                let checked = Electorate::new(voters).check(
                    &seal.certificate,
                    Step::Commit,
                    &self.network,
                    &self.verifier,
                );
                checked.is_ok() && checkpoint.signers == before.voters
            }
            None => {
                // A seal that does not follow must be the one whose link was verified last.
                let link =
                    pruned::get::<SignedSeal>(db, RowKind::Link, &checkpoint.index.to_be_bytes());
                self.position.voters.is_none()
                    && checkpoint == before
                    && link.is_some_and(|link| link.certificate == seal.certificate)
            }
        };

        // A seal may leave out a list only if the seal before it is here and has the same one.
        let may_inherit = voters.is_some();
        let has_registry = match &seal.registry {
            Some(registry) => registry_digest(registry) == checkpoint.registry,
            None => may_inherit && before.registry == checkpoint.registry,
        };
        let has_voters = match &seal.voters {
            Some(voters) => voters_digest(voters) == checkpoint.voters,
            None => may_inherit && before.voters == checkpoint.voters,
        };

        if !is_certified || !has_registry || !has_voters {
            return Err(ImportError::Seal(checkpoint.index));
        }

        // The seals before this one are missing, so the complete history begins after it.
        if voters.is_none() {
            self.history_floor.height = self.history_floor.height.max(checkpoint.height);
            self.history_floor.seal = checkpoint.index + 1;
        }
        self.check_seal_consistency(&checkpoint)?;
        self.position.advance_to_seal(&seal);
        let genesis = (before.index == SealIndex::GENESIS).then_some(&before);
        base::store_seal(db, seal, genesis);
        Ok(())
    }

    /// Compares a verified seal with the network file and with the last block.
    fn check_seal_consistency(&mut self, seal: &Checkpoint) -> Result<(), ImportError> {
        if self.network.listed(seal.index).is_some_and(|listed| listed.checkpoint != *seal) {
            return Err(ImportError::Listed(seal.index));
        }
        if let Some(listed) = self.unconfirmed_checkpoint
            && listed.index <= seal.index
        {
            self.unconfirmed_checkpoint = None;
            if !seal.vouches_for(&listed) {
                return Err(ImportError::Listed(listed.index));
            }
        }

        let last = self.last_block;
        if last.height > seal.height || (last.height == seal.height && last.hash != seal.block) {
            return Err(ImportError::Block(last.height));
        }
        if last.height == seal.height {
            self.is_last_block_proven = true;
        }
        Ok(())
    }

    /// Checks what only the newest seal can prove, and writes the floor.
    fn verify_against_last_seal(
        &self,
        db: &mut Overlay,
        seal: &Checkpoint,
        state: &SealedState,
    ) -> Result<(), ImportError> {
        if self.last_block != seal.point() {
            return Err(ImportError::Block(seal.height));
        }

        let last_numbers = state.writers.iter().map(|writer| (&writer.public_key, &writer.last));
        let has_holes = self.has_record_gaps || !last_numbers.eq(&self.last_record_numbers);

        // The export may lack old blocks, and we may have pruned more during the import.
        let pruned_to = Floor::of(db);
        let height = self.history_floor.height.max(pruned_to.height);
        if height == Height(0) {
            // Nothing is pruned, so no record may be missing.
            return if has_holes { Err(ImportError::Records) } else { Ok(()) };
        }
        let first_seal = self.history_floor.seal.max(pruned_to.seal).min(seal.index);
        let floor = Floor { height, seal: first_seal, is_weight_borrowed: true };
        pruned::put(db, RowKind::Floor, &[], &floor);

        // Where blocks are missing, hashes do not link the others to the seal. So each block with
        // records needs a path, and so does the end of each run that no seal has proven.
        let mut from = Height(0);
        while let Some(point) = pruned::block_from(db, from) {
            let messages = tables::body(db, &point).unwrap_or_default();
            if old_blocks::has_records(&messages) || self.unproven_run_ends.contains(&point.height)
            {
                let path = history::inclusion(db, point.height, seal.height.0);
                if path.and_then(|path| path.root(point.hash.0)) != Some(seal.history) {
                    return Err(ImportError::Block(point.height));
                }
            }
            from = point.height.next();
        }

        if !has_holes {
            return Ok(());
        }

        // Holes in the numbers are fine if snapshots stand for the missing records.
        let mut audit = MissingRecordsAudit::new(seal, state);
        let mut index = RecordIndex::open(db);
        loop {
            if let Some(is_complete) = audit.step(db, &self.network, &mut index) {
                return if is_complete { Ok(()) } else { Err(ImportError::Records) };
            }
        }
    }

    fn add_head_piece(
        &mut self,
        ctx: &mut EventContext,
        piece: ExportPiece,
    ) -> Result<(), ImportError> {
        let stage = std::mem::replace(&mut self.head, HeadImportStage::Awaited);
        match (stage, piece) {
            (HeadImportStage::Awaited, ExportPiece::Base(base)) => {
                let start = PendingSyncBase::new(base, &self.position.checkpoint, &self.network)
                    .filter(|start| *start.seal() == self.position.checkpoint);
                self.head = HeadImportStage::Begun(Box::new(start.ok_or(ImportError::Head)?));
            }
            (HeadImportStage::Begun(mut start), ExportPiece::State(bytes)) => {
                if !start.add_state(&bytes) {
                    return Err(ImportError::Head);
                }
                self.head = match start.next_seal_lacking_state() {
                    Some(_) => HeadImportStage::Begun(start),
                    None => self.store_base(ctx, &mut start)?,
                };
            }
            // A network without a seal has no base, so the chain opens at genesis.
            (HeadImportStage::Awaited, piece)
                if self.position.checkpoint.index == SealIndex::GENESIS
                    && self.height() == Height(0) =>
            {
                self.head = self.open_chain(ctx)?;
                return self.add_head_piece(ctx, piece);
            }
            (HeadImportStage::Stored(mut open), piece) => {
                self.add_above_seal(ctx, &mut open, piece).ok_or(ImportError::Head)?;
                self.head = HeadImportStage::Stored(open);
            }
            (HeadImportStage::Awaited | HeadImportStage::Begun(_), _) => {
                return Err(ImportError::Head);
            }
        }
        Ok(())
    }

    fn store_base(
        &self,
        ctx: &mut EventContext,
        start: &mut PendingSyncBase,
    ) -> Result<HeadImportStage, ImportError> {
        let mut signature_budget = usize::MAX;
        let is_verified =
            start.verify(&mut signature_budget, &self.network, &self.verifier) == Some(true);
        if !is_verified || !start.matches_stored_seals(&ctx.db, SealIndex::MAX) {
            return Err(ImportError::Head);
        }

        let state = start.state().ok_or(ImportError::Head)?;
        start.store(&mut ctx.db);
        self.verify_against_last_seal(&mut ctx.db, start.seal(), state)?;
        self.open_chain(ctx)
    }

    fn open_chain(&self, ctx: &EventContext) -> Result<HeadImportStage, ImportError> {
        let network = self.network.clone();
        let verifier = self.verifier.clone();
        let plans = Rc::new(Plans::new(network.clone(), Rc::new(Anchor::genesis(&network))));
        let certificates = Certificates::open(network.clone(), verifier.clone(), &ctx.db);
        let chain = Chain::open(network, plans, verifier, &ctx.db);
        match (chain, certificates) {
            (Ok((chain, _)), Ok(certificates)) => {
                Ok(HeadImportStage::Stored(Box::new((chain, certificates))))
            }
            (Err(_), _) | (_, Err(_)) => Err(ImportError::Head),
        }
    }

    /// Imports a piece above the newest adopted seal. `None` if it is provably wrong.
    fn add_above_seal(
        &mut self,
        ctx: &mut EventContext,
        (chain, certificates): &mut (Chain, Certificates),
        piece: ExportPiece,
    ) -> Option<()> {
        match piece {
            ExportPiece::Certified(seal) => {
                let checkpoint = seal.certificate.checkpoint;
                if certificates.add(ctx, seal) != AddSealResult::Added {
                    return None;
                }
                chain.certified(&checkpoint, &ctx.db);
            }
            ExportPiece::Unsealed(Block { header, messages }) => {
                let hash = header.hash();
                // The exporting node has stored this block, so we take it even if its juror has
                // forged others for the same slot.
                let is_wanted = true;
                let verdict = chain.add_header(ctx.now, Rc::new(header), is_wanted, &ctx.db);
                if matches!(verdict, HeaderVerdict::Refused(why) if why.is_provable()) {
                    return None;
                }
                chain.add_body(&hash, &messages, &mut ctx.db).ok()?;
            }
            ExportPiece::Prepared(quorum)
                if quorum.checkpoint.index == certificates.last().index + 1 =>
            {
                certificates
                    .electorate()
                    .check(&quorum, Step::Prepare, &self.network, &self.verifier)
                    .ok()?;
                ctx.db.put(Table::Prepared, tables::index_key(quorum.checkpoint.index), &quorum);
                chain.want(Some(quorum.checkpoint.point()));
            }
            // A prepare quorum is of no use for any seal but the next.
            ExportPiece::Prepared(_) => {}
            ExportPiece::Private(position, key, value) => {
                let table = NODE_LOCAL_TABLES
                    .get(usize::from(position))
                    .filter(|table| is_private(**table, &key))?;
                ctx.db.put_bytes(*table, key, value);
            }
            ExportPiece::Node(..)
            | ExportPiece::Block(_)
            | ExportPiece::Seal(_)
            | ExportPiece::Link(_)
            | ExportPiece::Reading(..)
            | ExportPiece::Base(_)
            | ExportPiece::State(_) => {
                return None;
            }
        }

        while chain.has_work() {
            let change = chain.advance(&mut ctx.db, &mut SignatureBudget::default());
            let Some((key, own_records)) = &mut self.own_key_and_records else { continue };
            for block in &change.applied {
                let at = pruned::header_at(&ctx.db, block.point.height)
                    .map_or(ctx.now.wall, |stored| stored.header.header.timestamp);
                own_records.scan_block(ctx, key, block.point.height, at, &block.body.messages);
            }
        }

        if chain.breach().is_some() {
            return None;
        }
        Some(())
    }
}

fn store_figures(
    db: &mut Overlay,
    round: Round,
    figures: &Figures,
    registry: Option<&[Registered]>,
) {
    let key = round.0.to_be_bytes();
    db.put(Table::Figures, key.to_vec(), figures);
    if let Some(registry) = registry {
        let digest = registry_digest(registry);
        pruned::put(db, RowKind::DailyRegistry, &key, &digest);
        pruned::store_registry(db, &digest, registry);
    }
}

//! Reads a database as the items of an export.

use super::item::{ExportPiece, Item, NODE_LOCAL_TABLES, Position, is_private};
use super::old_blocks::BlockReader;
use super::{base, extent};
use crate::blocks::history;
use crate::contract::pruned::{self, Floor};
use crate::contract::snapshot::Snapshot;
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::finality::certificates::voters_after;
use crate::finality::links;
use crate::records::holders;
use crate::records::index::RecordIndex;
use crate::rules::sealed::Anchor;
use crate::types::block::Block;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Round, SealIndex};
use crate::types::network::Network;
use crate::types::seal::Seal;

/// The most certified seals that are exported beyond the end of our chain. Peers supply the rest.
const SEALS_WITHOUT_BLOCK_MAX: u64 = 16;

/// Why a database cannot be exported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ExportError {
    /// The node has jumped, and lacks older records or a seal of its own.
    #[error(
        "the node has started at a recent seal or evicted records, and does not have all that an \
         export needs yet"
    )]
    Incomplete,
    /// The history that is to be continued ends with a later seal than the database has.
    #[error("the archive has a later seal than this node")]
    Behind,
    /// The history to be continued is of another chain, or none of our seals follows from its last.
    #[error("the seals of this node do not follow from those of the archive")]
    Unconnected,
    /// A row that must be there is missing.
    #[error("a row is missing in the database")]
    Damaged,
    /// The receiver of the items has failed.
    #[error("the export was stopped")]
    Stopped,
}

/// Takes an item, and the height that the export has reached. False stops the export.
pub type Sink<'a> = dyn FnMut(Item, Height) -> bool + 'a;

/// A database that can be exported.
pub struct Export<'a> {
    db: &'a dyn DbView,
    network: &'a Network,
    floor: Floor,
    sealed: Checkpoint,
}

impl<'a> Export<'a> {
    /// Prepares an export up to the newest adopted round seal. Fails if older records are missing.
    pub fn new(db: &'a dyn DbView, network: &'a Network) -> Result<Export<'a>, ExportError> {
        let sealed = match db.last(Table::States) {
            Some((key, _)) => {
                let bytes = db.get(Table::Seals, &key).ok_or(ExportError::Damaged)?;
                let stored: tables::StoredSeal =
                    tables::parse(&bytes).ok_or(ExportError::Damaged)?;
                *stored.checkpoint()
            }
            None => Anchor::genesis(network).checkpoint,
        };
        let lacks_base =
            sealed.index > SealIndex::GENESIS && base::read_base(db, network, &sealed).is_none();
        if lacks_base || !pruned::has_all_records(db) {
            return Err(ExportError::Incomplete);
        }
        Ok(Export { db, network, floor: Floor::of(db), sealed })
    }

    /// The newest adopted seal, with which the history ends.
    pub fn sealed(&self) -> &Checkpoint {
        &self.sealed
    }

    /// The newest agreed snapshot of each topic, as an import of this export finds them.
    pub fn newest_snapshots(&self) -> Vec<Snapshot> {
        // The node's index, which counts who holds a snapshot, may be behind the seal.
        let mut db = Overlay::new(self.db);
        let mut from = RecordIndex::open(self.db).indexed_height().next();
        while let Some(point) = pruned::block_from(&db, from)
            && point.height <= self.sealed.height
        {
            let messages = tables::body(&db, &point).unwrap_or_default();
            holders::count_snapshot_holders(&mut db, self.network, &point, &messages);
            from = point.height.next();
        }
        extent::newest_snapshots(&db)
    }

    /// Sends the sealed history after `at` to `sink`, and returns the position where it ends.
    pub fn history(&self, mut at: Position, sink: &mut Sink<'_>) -> Result<Position, ExportError> {
        let db = self.db;
        let since = at.checkpoint;
        if since.index > self.sealed.index {
            return Err(ExportError::Behind);
        }
        if tables::seal(db, since.index).is_some_and(|ours| *ours.checkpoint() != since) {
            return Err(ExportError::Unconnected);
        }

        let mut blocks = BlockReader::default();
        let mut from = since.index + 1;
        while from <= self.sealed.index {
            let before = at.checkpoint;
            let (pieces, index) =
                self.next_seal_pieces(&mut at, from).ok_or(ExportError::Unconnected)?;
            from = index + 1;

            self.send_blocks(before.height, at.checkpoint.height, &mut blocks, sink)?;

            for piece in pieces {
                send(sink, piece, at.checkpoint.height)?;
            }
            if at.checkpoint != before {
                let first =
                    if before.index == SealIndex::GENESIS { Round(0) } else { before.round.next() };
                for reading in self.member_statistics_pieces(first, at.checkpoint.round) {
                    send(sink, reading, at.checkpoint.height)?;
                }
            }
        }

        if at.checkpoint != self.sealed {
            return Err(ExportError::Unconnected);
        }
        Ok(at)
    }

    /// The pieces that prove the next seal from the index `from` on to an importer that is at `at`,
    /// which is advanced to that seal. Also returns the last index that was looked at. There are no
    /// pieces if that seal does not follow from `at`, and the caller goes on with a later one.
    fn next_seal_pieces(
        &self,
        at: &mut Position,
        from: SealIndex,
    ) -> Option<(Vec<ExportPiece>, SealIndex)> {
        let db = self.db;
        let network = self.network;

        // A seal needs no link if the importer knows the voters who have signed it, or if the
        // network file lists it with new voters.
        let is_next = at.voters.is_some() && at.checkpoint.index + 1 == from;
        let brings_voters = network.listed(from).is_some_and(|listed| listed.voters.is_some());
        if let Some(stored) = tables::seal(db, from)
            && ((is_next && stored.is_certified()) || brings_voters)
        {
            let seal = if is_next { stored.seal } else { self.seal_with_member_lists(from)? };
            at.advance_to_seal(&seal);
            return Some((vec![ExportPiece::Seal(seal)], from));
        }

        let Some(link) = links::first_signed_seal_from(db, network, from)
            .filter(|link| link.index() <= self.sealed.index)
        else {
            // No signed seal is left. Our newest seal may be a listed checkpoint, which needs no
            // certificate, so the caller tries that one last.
            return (from < self.sealed.index).then(|| (Vec::new(), self.sealed.index - 1));
        };
        let index = link.index();
        if !at.trusted_seal_for(index, network).leads_to(&link) {
            return Some((Vec::new(), index));
        }

        // If we still have the seal with its lists, it follows its link, so that the seals after it
        // need none.
        at.advance_to_link(&link);
        let certificate = link.certificate.clone();
        let mut pieces = vec![ExportPiece::Link(link)];
        if let Some(seal) = self.seal_with_member_lists(index) {
            let seal = Seal { certificate, ..seal };
            at.advance_to_seal(&seal);
            pieces.push(ExportPiece::Seal(seal));
        }
        Some((pieces, index))
    }

    fn seal_with_member_lists(&self, index: SealIndex) -> Option<Seal> {
        let certificate = tables::seal(self.db, index)?.seal.certificate;
        let (_, registry) = pruned::seal_and_registry(self.db, self.network, index)?;
        let voters = voters_after(self.db, self.network, index)?;
        Some(Seal { certificate, registry: Some(registry), voters: Some(voters) })
    }

    /// The blocks above one height and up to another, and the nodes of the tree that stand for
    /// missing ones.
    fn send_blocks(
        &self,
        above: Height,
        until: Height,
        reader: &mut BlockReader,
        sink: &mut Sink<'_>,
    ) -> Result<(), ExportError> {
        let db = self.db;
        if self.floor.is_above(above) {
            let end = until.min(self.floor.height);
            let roots = history::stored_subtree_roots(db, above.next());
            for (height, level, root) in roots.take_while(|(height, ..)| *height <= end) {
                send(sink, ExportPiece::Node(height, level, root), above)?;
            }
        }

        let mut from = above.next();
        while let Some(point) = pruned::block_from(db, from).filter(|point| point.height <= until) {
            let mut block = reader.read(db, &point).ok_or(ExportError::Damaged)?;
            if self.floor.seal > SealIndex::GENESIS
                && block.header.header.seal.index < self.floor.seal
            {
                reader
                    .attach_seal_and_registry(db, self.network, &mut block)
                    .ok_or(ExportError::Damaged)?;
            }
            send(sink, ExportPiece::Block(block), point.height)?;
            from = point.height.next();
        }
        Ok(())
    }

    fn member_statistics_pieces(
        &self,
        first: Round,
        last: Round,
    ) -> impl Iterator<Item = ExportPiece> {
        let db = self.db;
        let rows = tables::entries(db, Table::Figures, first.0.to_be_bytes().to_vec());
        rows.map_while(move |(key, value)| {
            let round = Round(u64::from_be_bytes(key[..].try_into().ok()?));
            if round > last {
                return None;
            }
            let figures = tables::parse(&value)?;
            Some(ExportPiece::Reading(round, figures, pruned::registry_of_day(db, round)))
        })
    }

    /// Sends what a node needs to start at the last seal, then the later certificates and blocks.
    pub fn head(&self, sink: &mut Sink<'_>) -> Result<(), ExportError> {
        let db = self.db;
        let sealed = &self.sealed;

        if sealed.index > SealIndex::GENESIS {
            let base = base::read_base(db, self.network, sealed).ok_or(ExportError::Incomplete)?;
            let with_state = base
                .round_seals()
                .map(|seal| seal.index)
                .filter(|index| *index > SealIndex::GENESIS);
            let with_state: Vec<SealIndex> = with_state.collect();
            send(sink, ExportPiece::Base(base), sealed.height)?;
            for index in with_state {
                let state =
                    db.get(Table::States, &tables::index_key(index)).ok_or(ExportError::Damaged)?;
                send(sink, ExportPiece::State(state), sealed.height)?;
            }
        }

        // Only a quick seal makes its block final, so all seals whose blocks we have are sent, even
        // if a round has thousands. The limit is for those whose blocks we lack.
        let mut last_index = sealed.index;
        let mut without_block = 0;
        while let Some(stored) = tables::seal(db, last_index + 1)
            && stored.is_certified()
        {
            if tables::main_hash(db, stored.checkpoint().height).is_none() {
                without_block += 1;
            }
            if without_block > SEALS_WITHOUT_BLOCK_MAX {
                break;
            }
            send(sink, ExportPiece::Certified(stored.seal), sealed.height)?;
            last_index += 1;
        }

        // The quorum goes before the blocks, since a proposer's block is taken only under it.
        let prepared = db.get(Table::Prepared, &tables::index_key(last_index + 1));
        if let Some(quorum) = prepared.and_then(|bytes| tables::parse(&bytes)) {
            send(sink, ExportPiece::Prepared(quorum), sealed.height)?;
        }

        for (point, stored) in tables::headers(db, sealed.height.next()) {
            let messages = tables::body(db, &point).ok_or(ExportError::Damaged)?;
            let block = Block { header: stored.header, messages };
            send(sink, ExportPiece::Unsealed(block), sealed.height)?;
        }
        Ok(())
    }
}

/// What only this node knows: records and votes that wait, duties, evidence, a halt, addresses, and
/// whom it watches.
pub fn private(db: &dyn DbView) -> impl Iterator<Item = Item> {
    (0..).zip(NODE_LOCAL_TABLES).flat_map(move |(position, table)| {
        let from =
            if table == Table::OwnRecords { RowKind::Invitation.key(&[]) } else { Vec::new() };
        let rows =
            tables::entries(db, table, from).take_while(move |(key, _)| is_private(table, key));
        rows.map(move |(key, value)| Item(ExportPiece::Private(position, key, value)))
    })
}

/// Hands a piece to the sink, with the height that the export has reached.
fn send(sink: &mut Sink<'_>, piece: ExportPiece, height: Height) -> Result<(), ExportError> {
    let goes_on = sink(Item(piece), height);
    if goes_on { Ok(()) } else { Err(ExportError::Stopped) }
}

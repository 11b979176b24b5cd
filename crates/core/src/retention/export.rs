//! Reads a database as the items of an export.

use std::fmt;

use super::item::{ExportPiece, Item, NODE_LOCAL_TABLES, Position, is_private};
use super::old_blocks::BlockReader;
use super::{base, extent};
use crate::blocks::history;
use crate::contract::pruned::{self, Floor};
use crate::contract::snapshot::Snapshot;
use crate::contract::tables::{self, Overlay, Reader, RowKind, Table};
use crate::finality::certificates::voters_after;
use crate::finality::links;
use crate::records::holders;
use crate::records::index::RecordIndex;
use crate::rules::sealed::Anchor;
use crate::types::block::Block;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Round};
use crate::types::network::Network;
use crate::types::seal::Seal;

/// The most certified seals that are exported beyond the end of our chain. Peers supply the rest.
const SEALS_WITHOUT_BLOCK_MAX: u64 = 16;

/// Why a database cannot be exported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExportError {
    /// The node has jumped, and lacks older records or a seal of its own.
    Incomplete,
    /// The history that is to be continued ends with a later seal than the database has.
    Behind,
    /// The history to be continued is of another chain, or none of our seals follows from its last.
    Unconnected,
    /// A row that must be there is missing.
    Damaged,
    /// The receiver of the items has failed.
    Stopped,
}

/// Takes an item, and the height that the export has reached. False stops the export.
pub type Sink<'a> = dyn FnMut(Item, Height) -> bool + 'a;

/// A database that can be exported.
pub struct Export<'a> {
    db: &'a dyn Reader,
    network: &'a Network,
    floor: Floor,
    sealed: Checkpoint,
}

impl<'a> Export<'a> {
    /// Prepares an export up to the newest adopted round seal. Fails if older records are missing.
    pub fn new(db: &'a dyn Reader, network: &'a Network) -> Result<Export<'a>, ExportError> {
        let sealed = match db.last(Table::States) {
            Some((key, _)) => *db
                .get(Table::Seals, &key)
                .and_then(|it| tables::parse::<tables::StoredSeal>(&it))
                .ok_or(ExportError::Damaged)?
                .checkpoint(),
            None => Anchor::genesis(network).checkpoint,
        };
        let lacks_base = sealed.index > 0 && base::read_base(db, network, &sealed).is_none();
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
        let (mut db, mut from) =
            (Overlay::new(self.db), RecordIndex::open(self.db).indexed_height().next());
        while let Some(point) =
            pruned::block_from(&db, from).filter(|it| it.height <= self.sealed.height)
        {
            let messages = tables::body(&db, &point).unwrap_or_default();
            holders::count_snapshot_holders(&mut db, self.network, &point, &messages);
            from = point.height.next();
        }
        extent::newest_snapshots(&db)
    }

    /// Sends the sealed history after `at` to `sink`, and returns the position where it ends.
    pub fn history(&self, mut at: Position, sink: &mut Sink<'_>) -> Result<Position, ExportError> {
        let (db, since) = (self.db, at.checkpoint);
        if since.index > self.sealed.index {
            return Err(ExportError::Behind);
        }
        if tables::seal(db, since.index).is_some_and(|ours| *ours.checkpoint() != since) {
            return Err(ExportError::Unconnected);
        }

        let (mut blocks, mut from) = (BlockReader::default(), since.index + 1);
        while from <= self.sealed.index {
            let before = at.checkpoint;
            let (pieces, index) =
                self.next_seal_pieces(&mut at, from).ok_or(ExportError::Unconnected)?;
            from = index + 1;

            let mut send = |piece: ExportPiece, height: Height| {
                sink(Item(piece), height).then_some(()).ok_or(ExportError::Stopped)
            };
            self.send_blocks(before.height, at.checkpoint.height, &mut blocks, &mut send)?;

            let first = if before.index == 0 { Round(0) } else { before.round.next() };
            let readings = self
                .member_statistics_pieces(first, at.checkpoint.round)
                .filter(|_| at.checkpoint != before);
            pieces
                .into_iter()
                .chain(readings)
                .try_for_each(|piece| send(piece, at.checkpoint.height))?;
        }

        (at.checkpoint == self.sealed).then_some(at).ok_or(ExportError::Unconnected)
    }

    /// The pieces that prove the next seal from the index `from` on to an importer that is at `at`,
    /// which is advanced to that seal. Also returns the last index that was looked at. There are no
    /// pieces if that seal does not follow from `at`, and the caller goes on with a later one.
    fn next_seal_pieces(&self, at: &mut Position, from: u64) -> Option<(Vec<ExportPiece>, u64)> {
        let (db, network) = (self.db, self.network);

        // A seal needs no link if the importer knows the voters who have signed it, or if the
        // network file lists it with new voters.
        let is_next = at.voters.is_some() && at.checkpoint.index + 1 == from;
        let brings_voters = network.listed(from).is_some_and(|it| it.voters.is_some());
        if let Some(stored) =
            tables::seal(db, from).filter(|it| (is_next && it.is_certified()) || brings_voters)
        {
            let seal = if is_next { stored.seal } else { self.seal_with_member_lists(from)? };
            at.advance_to_seal(&seal);
            return Some((vec![ExportPiece::Seal(seal)], from));
        }

        let Some(link) = links::first_signed_seal_from(db, network, from)
            .filter(|it| it.index() <= self.sealed.index)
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

    fn seal_with_member_lists(&self, index: u64) -> Option<Seal> {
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
        send: &mut dyn FnMut(ExportPiece, Height) -> Result<(), ExportError>,
    ) -> Result<(), ExportError> {
        let db = self.db;
        if self.floor.is_above(above) {
            let end = until.min(self.floor.height);
            for (height, level, root) in
                history::stored_subtree_roots(db, above.next()).take_while(|(it, ..)| *it <= end)
            {
                send(ExportPiece::Node(height, level, root), above)?;
            }
        }

        let mut from = above.next();
        while let Some(point) = pruned::block_from(db, from).filter(|it| it.height <= until) {
            let mut block = reader.read(db, &point).ok_or(ExportError::Damaged)?;
            if self.floor.seal > 0 && block.header.header.seal.index < self.floor.seal {
                reader
                    .attach_seal_and_registry(db, self.network, &mut block)
                    .ok_or(ExportError::Damaged)?;
            }
            send(ExportPiece::Block(block), point.height)?;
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
        tables::entries(db, Table::Figures, first.0.to_be_bytes().to_vec()).map_while(
            move |(key, value)| {
                let round = Some(Round(u64::from_be_bytes(key[..].try_into().ok()?)))
                    .filter(|it| *it <= last)?;
                Some(ExportPiece::Reading(
                    round,
                    tables::parse(&value)?,
                    pruned::registry_of_day(db, round),
                ))
            },
        )
    }

    /// Sends what a node needs to start at the last seal, then the later certificates and blocks.
    pub fn head(&self, sink: &mut Sink<'_>) -> Result<(), ExportError> {
        let (db, sealed) = (self.db, &self.sealed);
        let mut send = |piece: ExportPiece| {
            sink(Item(piece), sealed.height).then_some(()).ok_or(ExportError::Stopped)
        };

        if sealed.index > 0 {
            let base = base::read_base(db, self.network, sealed).ok_or(ExportError::Incomplete)?;
            let with_state = base.round_seals().map(|it| it.index).filter(|it| *it > 0);
            let with_state: Vec<u64> = with_state.collect();
            send(ExportPiece::Base(base))?;
            for index in with_state {
                send(ExportPiece::State(
                    db.get(Table::States, &tables::index_key(index)).ok_or(ExportError::Damaged)?,
                ))?;
            }
        }

        // Only a quick seal makes its block final, so all seals whose blocks we have are sent, even
        // if a round has thousands. The limit is for those whose blocks we lack.
        let (mut last_index, mut without_block) = (sealed.index, 0);
        while let Some(stored) = tables::seal(db, last_index + 1).filter(|it| it.is_certified()) {
            without_block += u64::from(tables::main_hash(db, stored.checkpoint().height).is_none());
            if without_block > SEALS_WITHOUT_BLOCK_MAX {
                break;
            }
            send(ExportPiece::Certified(stored.seal))?;
            last_index += 1;
        }

        // The quorum goes before the blocks, since a proposer's block is taken only under it.
        let prepared = db.get(Table::Prepared, &tables::index_key(last_index + 1));
        if let Some(quorum) = prepared.and_then(|it| tables::parse(&it)) {
            send(ExportPiece::Prepared(quorum))?;
        }

        for (point, stored) in tables::headers(db, sealed.height.next()) {
            let messages = tables::body(db, &point).ok_or(ExportError::Damaged)?;
            send(ExportPiece::Unsealed(Block { header: stored.header, messages }))?;
        }
        Ok(())
    }
}

/// What only this node knows: records and votes that wait, duties, evidence, a halt, addresses, and
/// whom it watches.
pub fn private(db: &dyn Reader) -> impl Iterator<Item = Item> {
    (0..).zip(NODE_LOCAL_TABLES).flat_map(move |(position, table)| {
        let from =
            if table == Table::OwnRecords { RowKind::Invitation.key(&[]) } else { Vec::new() };
        let rows =
            tables::entries(db, table, from).take_while(move |(key, _)| is_private(table, key));
        rows.map(move |(key, value)| Item(ExportPiece::Private(position, key, value)))
    })
}

impl fmt::Display for ExportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ExportError::Incomplete => "the node has started at a recent seal or evicted records, and does not have all that an export needs yet",
            ExportError::Behind => "the archive has a later seal than this node",
            ExportError::Unconnected => "the seals of this node do not follow from those of the archive",
            ExportError::Damaged => "a row is missing in the database",
            ExportError::Stopped => "the export was stopped",
        })
    }
}

impl std::error::Error for ExportError {}

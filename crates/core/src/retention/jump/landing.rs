//! Stores the result of a jump in one atomic batch.

use crate::contract::pruned::{self, Floor, MissingRecords, WriterFetchProgress};
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::records::index::RecordIndex;
use crate::retention::base::PendingSyncBase;
use crate::retention::old_blocks;
use crate::rules::proof::SignedSeal;
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::clock::{Height, SealIndex};
use crate::types::point::Point;
use crate::types::seal::Quorum;
use crate::types::tx::Tx;

/// How many blocks are searched for our last one with records, before we refetch all records.
const SEARCHED_BLOCKS_MAX: usize = 256;

/// The verified result of a jump: the base to start from, and the links that lead to it.
pub(crate) struct VerifiedJump {
    pub(super) links: Vec<SignedSeal>,
    pub(super) base: PendingSyncBase,
}

impl VerifiedJump {
    /// The certificate that we trusted, if the new state contradicts the seal that we have adopted.
    pub(crate) fn conflicting_certificate(
        &self,
        db: &dyn DbView,
        adopted: &Anchor,
    ) -> Option<&Quorum> {
        let has_our_records = self.base.state().is_some_and(|state| {
            let mut writers = adopted.state.writers.iter();
            writers.all(|writer| state.last_record(&writer.public_key) >= writer.last)
        });
        if has_our_records && self.base.matches_stored_seals(db, adopted.seal.index) {
            return None;
        }
        self.links.last().map(|link| &link.certificate)
    }

    /// Whether the jump leads beyond the seal `index`. The node may have caught up meanwhile.
    pub(crate) fn lands_above_seal(&self, index: SealIndex) -> bool {
        self.base.seal().index > index
    }

    /// Drops all that is above the adopted seal, and stores the start.
    pub(crate) fn store(&self, db: &mut Overlay, adopted: &Anchor, index: &RecordIndex) {
        let seal = self.base.seal();
        let above = adopted.checkpoint.height.next();
        let Some(state) = self.base.state() else { return };
        let gap = self.missing_records(db, adopted, state, index);

        for table in [Table::Main, Table::Headers, Table::Bodies, Table::History] {
            delete_rows_from(db, table, tables::height_key(above));
        }
        delete_rows_from(db, Table::Seals, tables::index_key(adopted.seal.index + 1));

        for link in &self.links {
            pruned::put(db, RowKind::Link, &link.index().to_be_bytes(), link);
        }
        self.base.store(db);
        pruned::end_eviction(db);

        let floor = Floor { height: seal.height, seal: seal.index, is_weight_borrowed: true };
        pruned::put(db, RowKind::Floor, &[], &floor);
        if gap.writers.iter().any(|fetched| fetched.have < fetched.all) {
            pruned::put(db, RowKind::MissingRecords, &[], &gap);
        }
    }

    /// The records to fetch. Our last block with records is among them: its path shows that the new
    /// history holds our old one, and completes the paths of all blocks below it.
    fn missing_records(
        &self,
        db: &dyn DbView,
        adopted: &Anchor,
        state: &SealedState,
        index: &RecordIndex,
    ) -> MissingRecords {
        // The gap of an earlier jump may still be open, and is then extended.
        let mut gap = pruned::get(db, RowKind::MissingRecords, &[])
            .unwrap_or_else(|| gap_from_last_block_with_records(db, adopted, index));

        // A new writer has written nothing up to where the gap ended before.
        let above = if gap.writers.is_empty() { Height(0) } else { gap.until };
        let writers = state.writers.iter().map(|writer| {
            let key = writer.public_key;
            match gap.writers.binary_search_by_key(&key, |known| known.writer) {
                Ok(at) => WriterFetchProgress { all: writer.last, ..gap.writers[at] },
                Err(_) => WriterFetchProgress { writer: key, have: 0, all: writer.last, above },
            }
        });
        gap.writers = writers.collect();
        gap.until = self.base.seal().height;
        gap
    }
}

/// Deletes the rows of a table from this key on.
fn delete_rows_from(db: &mut Overlay, table: Table, from: Vec<u8>) {
    let keys: Vec<_> = tables::entries(db, table, from).map(|(key, _)| key).collect();
    for key in keys {
        db.delete(table, key);
    }
}

/// A gap from our last block with records up to the adopted seal, or from the first block if we find
/// none. The caller fills in how many records each writer has in all.
fn gap_from_last_block_with_records(
    db: &dyn DbView,
    adopted: &Anchor,
    index: &RecordIndex,
) -> MissingRecords {
    let until = adopted.checkpoint.height;
    let Some((point, messages)) = last_block_with_records(db, until, index) else {
        return MissingRecords { from: Height(1), until, writers: Vec::new() };
    };

    // The records of that block count as missing, so that it is fetched again.
    let numbers = old_blocks::record_number_ranges(&messages);
    let writers = adopted.state.writers.iter().map(|writer| WriterFetchProgress {
        writer: writer.public_key,
        have: numbers.get(&writer.public_key).map_or(writer.last, |(low, _)| low - 1),
        all: 0,
        above: Height(point.height.0 - 1),
    });
    MissingRecords { from: point.height, until, writers: writers.collect() }
}

fn last_block_with_records(
    db: &dyn DbView,
    sealed: Height,
    index: &RecordIndex,
) -> Option<(Point, Vec<Tx>)> {
    let heights =
        std::iter::successors(index.below(db, sealed.next()), |height| index.below(db, *height));
    heights.take(SEARCHED_BLOCKS_MAX).find_map(|height| {
        let point = Point { height, hash: tables::main_hash(db, height)? };
        let messages = tables::body(db, &point)?;
        old_blocks::has_records(&messages).then_some((point, messages))
    })
}

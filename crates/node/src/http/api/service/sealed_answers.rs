//! The answers for writers whose records have just been sealed.
//!
//! A record can only be read with its whole block, and one seal wakes many writers. So the first of
//! them also reads the records of those that come after it.

use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::search::record::RecordDocument;

/// The most memory of the records that are read ahead.
pub(crate) const READ_AHEAD_BYTES_MAX: usize = 256 * 1024;
/// What a record takes in memory beside its text.
const RECORD_OVERHEAD_BYTES: usize = 512;

/// Sealed records of this node. They are dropped at each seal, which may change the node's name.
#[derive(Default)]
pub struct SealedAnswers(Vec<RecordDocument>);

impl SealedAnswers {
    /// Takes our sealed record with this number. If it has to be read, up to `waiting` of the
    /// following records are read with it, for the other clients that wait.
    pub(crate) fn take(
        &mut self,
        db: &dyn DbView,
        node: &Node,
        number: u64,
        waiting: usize,
    ) -> Option<RecordDocument> {
        if let Some(record) = self.remove(number) {
            return Some(record);
        }
        let numbers = number..=number.saturating_add(waiting as u64);
        self.replace(RecordDocument::own_in_block(db, node, numbers));
        self.remove(number)
    }

    fn replace(&mut self, mut records: Vec<RecordDocument>) {
        let mut bytes = 0;
        records.retain(|record| {
            bytes += RECORD_OVERHEAD_BYTES + record.content.len();
            bytes <= READ_AHEAD_BYTES_MAX
        });
        records.shrink_to_fit();
        self.0 = records;
    }

    fn remove(&mut self, number: u64) -> Option<RecordDocument> {
        let index = self.0.iter().position(|record| record.number == number)?;
        Some(self.0.swap_remove(index))
    }
}

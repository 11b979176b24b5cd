//! The values that recent blocks have overwritten, so that clients can read the state of minutes
//! ago.
//!
//! The chain's own rows hold such values for 64 blocks, which a busy chain makes in less than a
//! second. More rows would make every snapshot larger, and wear the card. So each member keeps the
//! longer history in its memory. It affects no result of a call, and is lost at a restart.
//!
//! The value of a field after block `n` is what the first later block has overwritten. If no later
//! block has changed the field, it is the present value.

use std::collections::VecDeque;

use alloy_primitives::{Address, B256, Keccak256, U256};

use crate::blocks::Block;

/// For how long after its change an old value is kept, by the time of blocks.
pub(crate) const KEPT_SECONDS: u64 = 15 * 60;
/// The most memory for old values. A transfer of ether or of tokens overwrites three of them.
pub(crate) const MEMORY_BYTES_MAX: usize = 64 * 1024 * 1024;
/// An insertion moves half a segment, and a lookup searches each later segment.
const ENTRIES_PER_SEGMENT: usize = 2_048;
const SEGMENTS_MAX: usize = MEMORY_BYTES_MAX / (ENTRIES_PER_SEGMENT * size_of::<Entry>());

/// The old values of an unbroken run of blocks.
#[derive(Default)]
pub(crate) struct History {
    /// The oldest first. Invariant: at most `SEGMENTS_MAX`, and none is empty.
    segments: VecDeque<Segment>,
    /// The first block whose state can be read.
    oldest_block: u64,
    /// The hashes of the last recorded block and of its parent. The chain ends at the parent if the
    /// runner has rolled the block back. Its entries then do no harm, since they hold present
    /// values.
    last_hashes: Option<[B256; 2]>,
}

/// One value of an account.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Field {
    Nonce,
    Balance,
    CodeHash,
    Slot(U256),
}

/// The value that a field had before a block changed it.
pub(crate) struct OldValue {
    pub address: Address,
    pub field: Field,
    pub value: U256,
}

struct Segment {
    /// Invariant: sorted by id, then by block.
    entries: Vec<Entry>,
    newest_block: u64,
    newest_time: u64,
}

struct Entry {
    id: FieldId,
    block: u64,
    old: U256,
}

/// Half of the hash of an address and a field. Nobody can find one that matches another's field.
type FieldId = [u8; 16];

impl History {
    /// Adds what a block has overwritten, and forgets what is too old or too much.
    pub(crate) fn record(&mut self, block: &Block, old_values: &[OldValue]) {
        if !self.ends_at(&block.parent) {
            // This process has just started, or has loaded a snapshot.
            *self = History { oldest_block: block.number - 1, ..History::default() };
        }
        self.last_hashes = Some([block.hash, block.parent]);
        while self
            .segments
            .front()
            .is_some_and(|segment| segment.newest_time + KEPT_SECONDS < block.time)
        {
            self.drop_oldest_segment();
        }
        for OldValue { address, field, value } in old_values {
            let entry = Entry { id: field_id(*address, *field), block: block.number, old: *value };
            let segment = self.open_segment();
            segment.newest_block = block.number;
            segment.newest_time = block.time;
            segment.entries.insert(segment.index_after(entry.id, entry.block), entry);
        }
    }

    /// The first block whose state can be read, if the chain ends at the block with this hash.
    pub(crate) fn oldest_block(&self, newest_hash: &B256) -> Option<u64> {
        self.ends_at(newest_hash).then_some(self.oldest_block)
    }

    /// The value of a field after `block`, or `None` if no later block has changed it.
    pub(crate) fn value_after(&self, block: u64, address: Address, field: Field) -> Option<U256> {
        let id = field_id(address, field);
        let first = self.segments.partition_point(|segment| segment.newest_block <= block);
        self.segments.range(first..).find_map(|segment| {
            let entry = segment.entries.get(segment.index_after(id, block))?;
            (entry.id == id).then_some(entry.old)
        })
    }

    fn ends_at(&self, hash: &B256) -> bool {
        self.last_hashes.is_some_and(|hashes| hashes.contains(hash))
    }

    fn open_segment(&mut self) -> &mut Segment {
        if self.segments.back().is_none_or(|segment| segment.entries.len() == ENTRIES_PER_SEGMENT) {
            if self.segments.len() == SEGMENTS_MAX {
                self.drop_oldest_segment();
            }
            let entries = Vec::with_capacity(ENTRIES_PER_SEGMENT);
            self.segments.push_back(Segment { entries, newest_block: 0, newest_time: 0 });
        }
        self.segments.back_mut().expect("a segment was just added if there was none")
    }

    fn drop_oldest_segment(&mut self) {
        if let Some(segment) = self.segments.pop_front() {
            self.oldest_block = segment.newest_block;
        }
    }
}

impl Segment {
    /// The index of the first entry that sorts after this field at this block.
    fn index_after(&self, id: FieldId, block: u64) -> usize {
        self.entries.partition_point(|entry| (entry.id, entry.block) <= (id, block))
    }
}

fn field_id(address: Address, field: Field) -> FieldId {
    let mut hasher = Keccak256::new();
    hasher.update(address);
    match field {
        Field::Nonce => hasher.update([0]),
        Field::Balance => hasher.update([1]),
        Field::CodeHash => hasher.update([2]),
        Field::Slot(slot) => hasher.update(slot.to_be_bytes::<32>()),
    }
    *hasher.finalize().0.first_chunk().expect("a hash has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(number: u64) -> B256 {
        U256::from(number).into()
    }

    /// Records a block that changes the first `slots` slots from `number - 1` to `number`.
    fn record(history: &mut History, number: u64, time: u64, slots: u64) {
        let block = Block {
            number,
            time,
            hash: hash(number),
            parent: hash(number - 1),
            ..Block::default()
        };
        let old = |slot| OldValue {
            address: Address::ZERO,
            field: Field::Slot(U256::from(slot)),
            value: U256::from(number - 1),
        };
        history.record(&block, &(0..slots).map(old).collect::<Vec<_>>());
    }

    fn slot_after(history: &History, block: u64, slot: u64) -> Option<u64> {
        history.value_after(block, Address::ZERO, Field::Slot(U256::from(slot))).map(|it| it.to())
    }

    #[test]
    fn values_are_found_across_segments_until_they_are_too_old() {
        let mut history = History::default();
        (1..=100).for_each(|number| record(&mut history, number, number, 300));
        assert_eq!(history.oldest_block(&hash(100)), Some(0));
        assert_eq!([(100, 0), (5, 300)].map(|it| slot_after(&history, it.0, it.1)), [None; 2]);
        record(&mut history, 101, 50 + KEPT_SECONDS, 300);
        let oldest = history.oldest_block(&hash(101)).unwrap();
        assert!((40..50).contains(&oldest), "{oldest}");
        for (block, slot) in (oldest..101).flat_map(|it| [(it, 0), (it, 150), (it, 299)]) {
            assert_eq!(slot_after(&history, block, slot), Some(block));
        }
    }

    #[test]
    fn memory_is_bounded_and_holds_three_minutes_of_2000_transfers_a_second() {
        let mut history = History::default();
        (1..=210).for_each(|second| record(&mut history, second, second, 3 * 2_000));
        assert_eq!(history.segments.len(), SEGMENTS_MAX);
        let oldest = history.oldest_block(&hash(210)).unwrap();
        assert!((1..=30).contains(&oldest), "{oldest}");
        assert_eq!([0, 5_999].map(|slot| slot_after(&history, oldest, slot)), [Some(oldest); 2]);
    }

    #[test]
    fn rollback_keeps_the_history_and_a_snapshot_ends_it() {
        let mut history = History::default();
        [5, 6, 6].into_iter().for_each(|number| record(&mut history, number, 0, 1));
        assert_eq!([5, 6, 9].map(|it| history.oldest_block(&hash(it))), [Some(4), Some(4), None]);
        record(&mut history, 10, 0, 1);
        assert_eq!(history.oldest_block(&hash(10)), Some(9));
    }
}

//! The Merkle tree over all blocks, which proves that a seal covers a block (§14).
//!
//! Each checkpoint has the root of a tree whose leaves are the hashes of all blocks up to its own.
//! A proof for one block needs the roots of the sibling subtrees. Hashing a million blocks for that
//! would take seconds, so the root of each complete subtree is stored when its last block joins.
//!
//! Pruning keeps the siblings on each kept block's path. A single block is a subtree of level 0.

use crate::contract::pruned;
use crate::contract::tables::{self, DbView, Overlay, Table};
use crate::types::clock::Height;
use crate::types::hash::Hash;
use crate::types::merkle::{GrowingTree, Inclusion, join, left_subtree_size};
use crate::types::point::Point;

/// Stores the roots of all subtrees that end with a block which has just joined the best chain.
pub fn add(db: &mut Overlay, height: Height) {
    for level in 1..=height.0.trailing_zeros() {
        let size = 1 << level;
        let Some(root) = root_from_children(db, height.0 - size, size) else { return };
        db.put(Table::History, subtree_key(height.0, level), &root);
    }
}

/// Takes back what `add` has stored. The block has left the best chain.
pub fn remove(db: &mut Overlay, height: Height) {
    for level in 1..=height.0.trailing_zeros() {
        db.delete(Table::History, subtree_key(height.0, level));
    }
}

/// The path from a block to the root over the first `size` blocks. `None` when the chain is not so
/// long.
pub fn inclusion(db: &dyn DbView, height: Height, size: u64) -> Option<Inclusion> {
    Inclusion::find(height.0.checked_sub(1)?, size, |from, size| subtree_root(db, from, size))
}

/// Stores the hash of a block that is being deleted.
pub(crate) fn store_leaf_hash(db: &mut Overlay, block: &Point) {
    store_node(db, block.height, 0, &block.hash.0);
}

/// Deletes the child nodes of each subtree that ends at this height and has no block left.
pub(crate) fn prune_subtrees_ending_at(db: &mut Overlay, height: Height) {
    for level in 1..=height.0.trailing_zeros().min(u64::BITS - 1) {
        let from = Height(height.0 - (1 << level)).next();
        let half = 1 << (level - 1);
        if pruned::block_from(db, from).is_some_and(|block| block.height <= height) {
            return;
        }
        db.delete(Table::History, subtree_key(height.0 - half, level - 1));
        db.delete(Table::History, subtree_key(height.0, level - 1));
    }
}

/// Collapses each empty subtree around a deleted block to its root, if it ends below `limit`.
pub(crate) fn prune_subtrees_around(db: &mut Overlay, height: Height, limit: Height) {
    for level in 1..u64::BITS - 1 {
        let size = 1 << level;
        let last = height.0.next_multiple_of(size);
        let is_used = pruned::block_from(db, Height(last - size + 1))
            .is_some_and(|block| block.height.0 <= last);
        if is_used || last >= limit.0 {
            return;
        }

        let Some(root) = subtree_root(db, last - size, size) else { return };
        db.put(Table::History, subtree_key(last, level), &root);
        db.delete(Table::History, subtree_key(last - size / 2, level - 1));
        db.delete(Table::History, subtree_key(last, level - 1));
    }
}

/// Stores the complete subtrees of a verified path. The others can be computed from the peaks.
pub(crate) fn store_path(db: &mut Overlay, path: &Inclusion) {
    store_subtrees(
        db,
        path.sibling_subtrees().into_iter().filter(|(_, size, _)| size.is_power_of_two()),
    );
}

/// Stores the roots of the largest complete subtrees, which are needed to append more blocks.
pub(crate) fn store_peaks(db: &mut Overlay, tree: &GrowingTree) {
    store_subtrees(db, tree.peaks());
}

fn store_subtrees(db: &mut Overlay, parts: impl Iterator<Item = (u64, u64, Hash)>) {
    for (last, size, root) in parts {
        let key = subtree_key(last, size.trailing_zeros());
        if db.get(Table::History, &key).is_none_or(|stored| stored != root.0) {
            db.put(Table::History, key, &root);
        }
    }
}

/// Stores the root over the 2^level blocks that end at a height.
pub(crate) fn store_node(db: &mut Overlay, last: Height, level: u8, root: &Hash) {
    db.put(Table::History, subtree_key(last.0, u32::from(level)), root);
}

/// The stored subtree roots that end at a height or above: last height, level and hash.
pub(crate) fn stored_subtree_roots(
    db: &dyn DbView,
    from: Height,
) -> impl Iterator<Item = (Height, u8, Hash)> {
    tables::entries(db, Table::History, tables::height_key(from)).filter_map(|(key, value)| {
        let (last, [level]) = key.split_first_chunk()? else { return None };
        Some((Height(u64::from_be_bytes(*last)), *level, tables::parse(&value)?))
    })
}

/// The root over the `size` blocks above the height `from`.
fn subtree_root(db: &dyn DbView, from: u64, size: u64) -> Option<Hash> {
    if size == 1
        && let Some(hash) = tables::main_hash(db, Height(from + 1))
    {
        return Some(hash.0);
    }
    // Only the roots of complete subtrees are stored.
    if size.is_power_of_two()
        && let Some(stored) =
            db.get(Table::History, &subtree_key(from + size, size.trailing_zeros()))
        && let Some(root) = tables::parse(&stored)
    {
        return Some(root);
    }
    if size > 1 { root_from_children(db, from, size) } else { None }
}

fn root_from_children(db: &dyn DbView, from: u64, size: u64) -> Option<Hash> {
    let left = left_subtree_size(size);
    Some(join(&subtree_root(db, from, left)?, &subtree_root(db, from + left, size - left)?))
}

/// The key of a subtree of 2^level blocks: the height of its last block, then the level.
fn subtree_key(last: u64, level: u32) -> Vec<u8> {
    let mut key = tables::height_key(Height(last));
    key.extend(u8::try_from(level));
    key
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Disk;
    use crate::types::hash::{BlockHash, hash};
    use crate::types::merkle;

    /// Chains of this many blocks, of which the last `new` have replaced others.
    fn chain(length: u64, new: u64) -> (Disk, Vec<Hash>) {
        let mut disk = Disk::default();
        let old = (1..=length).map(|height| (height, "old"));
        let newer = (length - new + 1..=length).map(|height| (height, "new"));
        let block = |height: u64, fork: &str| hash(fork, &[&height.to_be_bytes()]);
        for (height, fork) in old.chain(newer) {
            let before = disk.clone();
            let mut db = Overlay::new(&before);
            let hash = BlockHash(block(height, fork));
            db.put(Table::Main, tables::height_key(Height(height)), &hash);
            add(&mut db, Height(height));
            disk.write(db.into_batch());
        }
        let fork = |height| if height > length - new { "new" } else { "old" };
        (disk, (1..=length).map(|height| block(height, fork(height))).collect())
    }

    #[test]
    fn each_block_is_shown_to_be_below_each_later_one() {
        let (disk, blocks) = chain(21, 9);
        for size in 1..=blocks.len() {
            let root = merkle::root(blocks[..size].iter().copied());
            for (at, block) in blocks[..size].iter().enumerate() {
                let found = inclusion(&disk, Height(at as u64 + 1), size as u64).unwrap();
                assert_eq!(found.root(*block), Some(root), "block {at} of {size}");
            }
        }
        assert_eq!(inclusion(&disk, Height(3), 22), None);
        assert_eq!(inclusion(&disk, Height(0), 21), None);
    }

    #[test]
    fn few_rows_are_read_for_a_long_chain() {
        let (disk, _) = chain(1_000, 0);
        let db = Overlay::new(&disk);
        inclusion(&db, Height(700), 1_000).unwrap();
        assert!(db.take_reads().rows <= 20);
    }
}

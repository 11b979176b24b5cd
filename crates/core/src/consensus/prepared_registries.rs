//! Keeps on disk the new registries for which we have voted, until their instance has its seal
//! (`docs/protocol.md` §10).
//!
//! A checkpoint has only the digest of its registry, but a seal that changes the registry must
//! contain it. Once a quorum has prepared a checkpoint, the voters may be bound to it for good, and
//! may decide it much later. By then they may have restarted, and the ledger may have moved on. If
//! nobody had the registry any more, all would have decided, and nobody could make the seal.
//!
//! So a voter stores the registry before its prepare leaves.

use crate::contract::pruned;
use crate::contract::tables::{self, DbView, Overlay, RowKind, Table};
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::SealIndex;
use crate::types::hash::Hash;

/// The most registries that are kept of one instance. Each takes up to half a megabyte.
const REGISTRIES_MAX: usize = 8;
/// A row's key is index ‖ view ‖ digest. The other rows of its kind have only a digest. These rows
/// have no kind of their own, since release 0.8.0 would take that for damage.
const KEY_BYTES: usize = 8 + 4 + 32;

/// Stores the registry of a checkpoint that we prepare in this view. Returns false if it is stored
/// already. To make room, the oldest is evicted, unless it is that of the highest prepare `quorum`.
pub(super) fn store(
    db: &mut Overlay,
    checkpoint: &Checkpoint,
    view: u32,
    registry: &[Registered],
    quorum: Option<&Checkpoint>,
) -> bool {
    let keys = keys_up_to(db, checkpoint.index);
    if keys.iter().any(|key| is_of(key, &checkpoint.registry)) {
        return false;
    }

    if keys.len() >= REGISTRIES_MAX {
        let oldest_spare =
            keys.iter().find(|key| quorum.is_none_or(|prepared| !is_of(key, &prepared.registry)));
        if let Some(key) = oldest_spare {
            delete(db, key);
        }
    }

    let key = [&checkpoint.index.to_be_bytes()[..], &view.to_be_bytes(), &checkpoint.registry.0];
    pruned::put(db, RowKind::Registry, &key.concat(), &registry);
    true
}

/// The stored registry of a checkpoint.
pub(super) fn find(db: &dyn DbView, checkpoint: &Checkpoint) -> Option<Vec<Registered>> {
    let keys = keys_up_to(db, checkpoint.index);
    let key = keys.iter().find(|key| is_of(key, &checkpoint.registry))?;
    pruned::get(db, RowKind::Registry, key)
}

/// Deletes the registries of the instances up to this index.
pub(super) fn delete_up_to(db: &mut Overlay, index: SealIndex) {
    for key in keys_up_to(db, index) {
        delete(db, &key);
    }
}

/// The keys of the rows of the instances up to this index, the oldest first.
fn keys_up_to(db: &dyn DbView, index: SealIndex) -> Vec<Vec<u8>> {
    let rows = tables::entries(db, Table::OwnRecords, RowKind::Registry.key(&[]));
    let keys = rows.map_while(|(key, _)| Some(RowKind::Registry.strip_prefix(&key)?.to_vec()));

    let end = index.next().to_be_bytes();
    keys.take_while(|key| key[..] < end[..]).filter(|key| key.len() == KEY_BYTES).collect()
}

fn is_of(key: &[u8], digest: &Hash) -> bool {
    key.ends_with(&digest.0)
}

fn delete(db: &mut Overlay, key: &[u8]) {
    db.delete(Table::OwnRecords, RowKind::Registry.key(key));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, Disk};
    use crate::types::address::Address;

    #[test]
    fn registry_of_the_highest_quorum_outlasts_later_ones_until_the_seal() {
        let disk = Disk::default();
        let mut db = Overlay::new(&disk);
        let registry = |byte| vec![Registered::member(Address([byte; 25]), None, 1)];
        let checkpoint = |byte| fixture::checkpoint(SealIndex(5), byte);
        pruned::store_registry(&mut db, &Hash([0; 32]), &registry(0));

        for byte in 1..=20 {
            let (prepared, view, quorum) = (checkpoint(byte), byte.into(), checkpoint(2));
            assert!(store(&mut db, &prepared, view, &registry(byte), Some(&quorum)));
            assert!(!store(&mut db, &prepared, view, &registry(byte), Some(&quorum)));
        }
        delete_up_to(&mut db, SealIndex(4));
        let is_kept = |byte: &u8| find(&db, &checkpoint(*byte)) == Some(registry(*byte));
        assert_eq!(Vec::from_iter((1..=20).filter(is_kept)), [2, 14, 15, 16, 17, 18, 19, 20]);

        let mut rows = tables::entries(&db, Table::OwnRecords, Vec::new());
        assert!(
            rows.all(|(key, value)| pruned::is_readable(&key, &value)),
            "no check finds damage"
        );
        drop(rows);

        delete_up_to(&mut db, SealIndex(5));
        let left = pruned::rows::<Vec<Registered>>(&db, RowKind::Registry, &[]);
        assert_eq!(Vec::from_iter(left), [(vec![0; 32], registry(0))], "this row is not ours");
    }
}

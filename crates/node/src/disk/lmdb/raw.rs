//! Reads the rows of a database of any format as bytes, page by page, without writing to its file.

use std::fs::File;
use std::io;
use std::path::Path;

use hypernode_core::types::hash::Hash;

use super::journal::JournalId;
use super::pages::{self, MetaPage, Page, PageError, PageKind, PageNodeValue};
use super::walk::{Flaws, PageWalk};
use super::{
    DATA_FILE, FORMAT_KEY, JOURNAL_SALT_KEY, NETWORK_ID_KEY, SIGN_STATE_MIRROR_KEY, layout,
};

/// The format and the network that a database records, each `None` if it cannot be read.
#[derive(Debug, Default)]
pub struct StoreMetadata {
    pub format: Option<u32>,
    pub network: Option<Hash>,
    /// The mirror of the sign state, without what the journal holds. Empty if there is none.
    pub sign_state_mirror: Vec<u8>,
    /// The id of the journal's entries, unless the database was closed cleanly or never had one.
    pub(super) journal: Option<JournalId>,
}

/// A callback that gets the key and the value of a row.
pub(crate) type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> io::Result<()> + 'a;

/// Reads the metadata of the database in `dir`. A record on a corrupt page counts as missing.
pub fn read_metadata(dir: &Path) -> io::Result<StoreMetadata> {
    let file = File::open(dir.join(DATA_FILE))?;
    let Some(meta) = unless_corrupt(pages::read_newest_meta(&file))? else {
        return Ok(StoreMetadata::default());
    };

    let format = find_metadata(&file, &meta, FORMAT_KEY)?;
    let network = find_metadata(&file, &meta, NETWORK_ID_KEY)?;
    let sign_state_mirror = find_metadata(&file, &meta, SIGN_STATE_MIRROR_KEY)?;
    let salt = find_metadata(&file, &meta, JOURNAL_SALT_KEY)?;
    Ok(StoreMetadata {
        format: format.and_then(|bytes| bytes.try_into().ok()).map(u32::from_be_bytes),
        network: network.and_then(|bytes| bytes.try_into().ok()).map(Hash),
        sign_state_mirror: sign_state_mirror.unwrap_or_default(),
        journal: salt.map(|salt| JournalId::new(&salt, meta.transaction_id)),
    })
}

fn find_metadata(file: &File, meta: &MetaPage, name: &str) -> io::Result<Option<Vec<u8>>> {
    let found = find_value(file, meta, &layout::metadata_key(name));
    Ok(unless_corrupt(found)?.flatten())
}

fn unless_corrupt<T>(result: Result<T, PageError>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(PageError::Corrupt(_)) => Ok(None),
        Err(PageError::Io(error)) => Err(error),
    }
}

/// Searches the tree for a short record. The metadata records sort first and would fit into one
/// leaf, but LMDB may split a leaf between any two of them.
fn find_value(file: &File, meta: &MetaPage, key: &[u8]) -> Result<Option<Vec<u8>>, PageError> {
    if meta.main.is_empty() || meta.main.is_too_deep() {
        return Ok(None);
    }

    let mut number = meta.main.page;
    for _ in 1..meta.main.depth {
        let branch = Page::read(file, meta, number, PageKind::Branch)?;
        for at in 0..branch.node_count() {
            // A node has the lowest key of its child. The key of the first node means nothing.
            let node = branch.node(at)?;
            match node.value {
                PageNodeValue::Child(child) if at == 0 || node.key <= key => number = child,
                _ => break,
            }
        }
    }

    let leaf = Page::read(file, meta, number, PageKind::Leaf)?;
    for at in 0..leaf.node_count() {
        let node = leaf.node(at)?;
        if node.key == key
            && let PageNodeValue::Inline(value) = node.value
        {
            return Ok(Some(value.to_vec()));
        }
    }
    Ok(None)
}

/// Calls `visit` on every row in order until it fails, and returns the flaws of the pages. The
/// caller holds the lock of the directory. `progress` gets each new percentage.
pub fn visit_rows(
    dir: &Path,
    progress: &mut dyn FnMut(usize),
    visit: &mut RowVisitor<'_>,
) -> io::Result<Flaws> {
    let file = File::open(dir.join(DATA_FILE))?;
    let meta = pages::read_newest_meta(&file).map_err(|error| match error {
        PageError::Io(error) => error,
        PageError::Corrupt(why) => io::Error::other(why),
    })?;

    let mut shown = None;
    let mut report_progress = |done: usize, all: usize| {
        let percent = done.saturating_mul(100) / all.max(1);
        if shown != Some(percent) {
            shown = Some(percent);
            progress(percent);
        }
    };

    let mut flaws = Flaws::default();
    let mut visited = Ok(());
    let mut walk = PageWalk::new(&file, meta, &mut report_progress)?;
    walk.visit_records(&mut flaws, &mut |key, value, _| {
        if visited.is_ok() {
            visited = visit(key, value);
        }
    })?;
    visited?;
    Ok(flaws)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::lmdb::{FORMAT, Store};

    #[test]
    fn metadata_is_found_in_whichever_leaf_it_lies() {
        // The rows that push the records apart sort after `format`, or after `network`.
        for (spacer, count) in [("g", 8), ("o", 8), ("o", 2_000)] {
            let dir = tempfile::tempdir().unwrap();
            let mut store = Store::open(dir.path(), Hash([1; 32]), 16 << 20).unwrap();
            let open = store.open.as_ref().unwrap();
            let mut txn = open.env.write_txn().unwrap();
            for number in 0..count {
                let key = layout::metadata_key(&format!("{spacer}{number}"));
                open.tree.put(&mut txn, &key, &[0; 1_000]).unwrap();
            }
            txn.commit().unwrap();
            store.mirror_sign_state(vec![7; 200]);
            store.close().unwrap();

            let found = read_metadata(&dir.path().join("chain")).unwrap();

            assert_eq!((found.format, found.network), (Some(FORMAT), Some(Hash([1; 32]))));
            assert_eq!(found.sign_state_mirror, [7; 200]);
        }
    }
}

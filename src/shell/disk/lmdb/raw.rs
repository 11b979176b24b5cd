//! The rows of a database of any format, as bytes. It is read page by page, and never written.

use std::fs::File;
use std::io;
use std::path::Path;

use hypernode_core::types::hash::Hash;

use super::journal::JournalId;
use super::pages::{self, Page, PageError, PageKind, PageNodeValue};
use super::walk::{Flaws, PageWalk};
use super::{
    CLEAN_SHUTDOWN_KEY, DATA_FILE, FORMAT_KEY, JOURNAL_SALT_KEY, NETWORK_ID_KEY,
    SIGN_STATE_MIRROR_KEY, layout,
};

/// The format and the network that a database records, each `None` if it cannot be read.
#[derive(Debug, Default)]
pub(crate) struct StoreMetadata {
    pub format: Option<u32>,
    pub network: Option<Hash>,
    /// Whether the database was closed in order, so that nothing was left in its journal.
    pub is_clean: bool,
    /// The mirror of the sign state, without what the journal holds. Empty if there is none.
    pub sign_state_mirror: Vec<u8>,
    /// The id of the journal's entries, unless the database was closed cleanly or never had one.
    pub(super) journal: Option<JournalId>,
}

/// A callback that gets the key and the value of a row.
pub(crate) type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> io::Result<()> + 'a;

/// Reads the format and the network of the database in `dir` from its first leaf page.
pub(crate) fn read_metadata(dir: &Path) -> io::Result<StoreMetadata> {
    match read_first_leaf(&File::open(dir.join(DATA_FILE))?) {
        Ok(marks) => Ok(marks),
        Err(PageError::Corrupt(_)) => Ok(StoreMetadata::default()),
        Err(PageError::Io(error)) => Err(error),
    }
}

/// Reads the metadata records from the leftmost leaf of the tree. They are few and short, and their
/// keys sort before those of all tables, so no other leaf is searched.
fn read_first_leaf(file: &File) -> Result<StoreMetadata, PageError> {
    let meta = pages::read_newest_meta(file)?;
    let mut marks = StoreMetadata::default();
    if meta.main.is_empty() || meta.main.is_too_deep() {
        return Ok(marks);
    }

    let mut number = meta.main.page;
    for _ in 1..meta.main.depth {
        let branch = Page::read(file, &meta, number, PageKind::Branch)?;
        if let PageNodeValue::Child(first_child) = branch.node(0)?.value {
            number = first_child;
        }
    }

    let leaf = Page::read(file, &meta, number, PageKind::Leaf)?;
    for at in 0..leaf.node_count() {
        let node = leaf.node(at)?;
        let PageNodeValue::Inline(value) = node.value else { continue };
        if node.key == layout::metadata_key(FORMAT_KEY) {
            marks.format = value.try_into().ok().map(u32::from_be_bytes);
        } else if node.key == layout::metadata_key(NETWORK_ID_KEY) {
            marks.network = value.try_into().ok().map(Hash);
        } else if node.key == layout::metadata_key(CLEAN_SHUTDOWN_KEY) {
            marks.is_clean = value == [1];
        } else if node.key == layout::metadata_key(SIGN_STATE_MIRROR_KEY) {
            marks.sign_state_mirror = value.to_vec();
        } else if node.key == layout::metadata_key(JOURNAL_SALT_KEY) {
            marks.journal = Some(JournalId::new(value, meta.transaction_id));
        }
    }
    Ok(marks)
}

/// Calls `visit` on every row in order until it fails, and returns the flaws of the pages. The
/// caller holds the lock of the directory. `progress` gets each new percentage.
pub(crate) fn visit_rows(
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
    let mut count = |done: usize, all: usize| {
        let percent = done.saturating_mul(100) / all.max(1);
        if shown.replace(percent) != Some(percent) {
            progress(percent);
        }
    };
    let (mut flaws, mut visited) = (Flaws::default(), Ok(()));
    PageWalk::new(&file, meta, &mut count)?.visit_records(&mut flaws, &mut |key, value, _| {
        if visited.is_ok() {
            visited = visit(key, value);
        }
    })?;
    visited.map(|()| flaws)
}

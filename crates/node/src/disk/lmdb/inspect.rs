//! Measures and checks a database by reading its file directly, without LMDB.
//!
//! For `inspect` the node must be stopped, because otherwise pages would change while they are
//! read. What the journal holds is checked and counted as if it had been taken in.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use hypernode_core::contract::tables::{StoredSeal, Table, parse};
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::hex;

use super::changes::Changes;
use super::journal::damage::JournalDamage;
use super::pages::{self, MetaPage, PageError};
use super::review::RecordChecker;
use super::walk::{Flaws, PageWalk, RecordVisitor};
use super::{
    CLEAN_SHUTDOWN_KEY, FORMAT, FORMAT_KEY, METADATA_KEYS, NETWORK_ID_KEY, SIGN_STATE_MIRROR_KEY,
    StoreError, journal, layout, raw, value,
};
use crate::disk::directory::Lock;
use crate::disk::sign_state_mirror;

/// The table name under which flaws in the store's metadata records are reported.
const METADATA_TABLE_NAME: &str = "marks";

/// How thoroughly `inspect` checks a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Check only the structure of the pages.
    Pages,
    /// Check the pages and the content of every record.
    Records,
}

/// What is in a database.
#[derive(Debug, Default)]
pub struct Inspection {
    pub file_bytes: u64,
    pub page_bytes: u64,
    /// The size of the memory map at the last write.
    pub map_bytes: u64,
    /// The size of all allocated pages, including the free ones.
    pub used_bytes: u64,
    /// The size of the free pages, which later writes reuse.
    pub free_bytes: u64,
    pub network: Option<Hash>,
    /// Whether the database was cleanly closed.
    pub is_clean: bool,
    pub tables: BTreeMap<Table, TableSize>,
    /// The height of the best chain, or 0 without blocks.
    pub height: u64,
    /// The index and the height of the newest seal.
    pub sealed: Option<(SealIndex, u64)>,
    pub flaws: Flaws,
}

/// How much is in a table.
#[derive(Debug, Default, Clone, Copy)]
pub struct TableSize {
    pub entries: u64,
    /// The total size of keys and values.
    pub bytes: u64,
}

/// Checks the database in `<dir>/chain`, which must belong to `network` if that is given.
/// `progress` gets the number of pages visited and the total.
pub fn inspect(
    dir: &Path,
    network: Option<Hash>,
    depth: Depth,
    progress: &mut dyn FnMut(usize, usize),
) -> Result<Inspection, StoreError> {
    let dir = dir.join("chain");
    let failed = |error| StoreError::io(&dir, "read", error);
    let _lock =
        Lock::acquire_to_read(&dir.join("lock")).map_err(|error| StoreError::lock(&dir, error))?;
    let file = File::open(dir.join(super::DATA_FILE)).map_err(failed)?;

    let journal_id = raw::read_metadata(&dir).map_err(failed)?.journal;
    let journaled = match journal_id {
        Some(id) => journal::replay(&dir, id).map_err(failed)?,
        None => Changes::default(),
    };

    let mut found = inspect_file(&file, &journaled, network, depth, progress).map_err(failed)?;
    if let Some(id) = journal_id
        && let Some(damage) = JournalDamage::find(&dir, id).map_err(failed)?
    {
        found.flaws.add(journal::JOURNAL_FILE, None, damage.describe());
    }
    Ok(found)
}

/// Checks every page and record of one commit, without the journal. The node may go on writing, if
/// the caller holds a read transaction of that commit.
pub(super) fn inspect_commit(
    file: &File,
    meta: MetaPage,
    network: Hash,
    is_cancelled: &dyn Fn() -> bool,
) -> io::Result<Flaws> {
    let mut no_progress = |_: usize, _: usize| {};
    let mut walk = PageWalk::new(file, meta, &mut no_progress)?;
    walk.cancel_when(is_cancelled);

    let mut found = Inspection::default();
    inspect_trees(walk, &Changes::default(), Some(network), Depth::Records, &mut found)?;
    Ok(found.flaws)
}

fn inspect_file(
    file: &File,
    journaled: &Changes,
    network: Option<Hash>,
    depth: Depth,
    progress: &mut dyn FnMut(usize, usize),
) -> io::Result<Inspection> {
    let mut found = Inspection { file_bytes: file.metadata()?.len(), ..Inspection::default() };
    let meta = match pages::read_newest_meta(file) {
        Ok(meta) => meta,
        Err(PageError::Io(error)) => return Err(error),
        Err(PageError::Corrupt(why)) => {
            found.flaws.add("metadata", None, why);
            return Ok(found);
        }
    };

    found.page_bytes = meta.page_bytes as u64;
    found.map_bytes = meta.map_bytes as u64;
    found.used_bytes = (meta.last_page + 1) as u64 * found.page_bytes;

    inspect_trees(PageWalk::new(file, meta, progress)?, journaled, network, depth, &mut found)?;
    Ok(found)
}

/// Walks the records and the free pages, and adds what they show to `found`.
fn inspect_trees(
    mut walk: PageWalk<'_>,
    journaled: &Changes,
    network: Option<Hash>,
    depth: Depth,
    found: &mut Inspection,
) -> io::Result<()> {
    let mut flaws = Flaws::default();
    let mut metadata = BTreeMap::new();
    let mut checker = RecordChecker::default();
    let mut newest_seal = Vec::new();
    visit_with_journal(&mut walk, journaled, &mut flaws, &mut |tree_key, stored, flaws| {
        if let Some(name) = layout::parse_metadata_key(tree_key) {
            metadata.insert(name.to_vec(), stored.to_vec());
            // Metadata sorts first, so the network is known when block 1's parent is checked.
            checker.set_network(stored_network_id(&metadata));
            return;
        }

        let Some((table, key)) = layout::split_tree_key(tree_key) else {
            flaws.add("tree", Some(hex::encode(tree_key)), "it belongs to no table");
            return;
        };

        let size = found.tables.entry(table).or_default();
        size.entries += 1;
        size.bytes += (tree_key.len() + stored.len()) as u64;

        // Records come in key order, so the last height and the last seal are the newest.
        match (table, key.as_slice().try_into().map(u64::from_be_bytes)) {
            (Table::Main, Ok(height)) => found.height = height,
            (Table::Seals, Ok(_)) => {
                newest_seal =
                    value::strip_checksum(table, &key, stored).unwrap_or_default().to_vec();
            }
            _ => {}
        }

        if depth == Depth::Records {
            checker.check(table, &key, stored, flaws);
        }
    })?;

    if depth == Depth::Records {
        checker.finish(&mut flaws);
    }
    let free_pages = walk.check_free_pages(&mut flaws)?;
    found.free_bytes = free_pages as u64 * found.page_bytes;
    check_metadata(&metadata, network, &mut flaws);

    found.network = stored_network_id(&metadata);
    found.is_clean = metadata_value(&metadata, CLEAN_SHUTDOWN_KEY) == Some(&[1]);
    found.sealed = parse::<StoredSeal>(&newest_seal).map(|stored| {
        let checkpoint = stored.checkpoint();
        (checkpoint.index, checkpoint.height.0)
    });
    found.flaws = flaws;
    Ok(())
}

/// Calls `visit` on every record in key order, with the journal's changes in place of LMDB's rows.
fn visit_with_journal(
    walk: &mut PageWalk<'_>,
    journaled: &Changes,
    flaws: &mut Flaws,
    visit: &mut RecordVisitor<'_>,
) -> io::Result<()> {
    let mut written = journaled.iter().filter_map(|(key, stored)| Some((key, stored?))).peekable();
    walk.visit_records(flaws, &mut |tree_key, stored, flaws| {
        while let Some((earlier, stored)) = written.next_if(|(key, _)| *key < tree_key) {
            visit(earlier, stored, flaws);
        }
        if journaled.get(tree_key).is_none() {
            visit(tree_key, stored, flaws);
        }
    })?;
    for (tree_key, stored) in written {
        visit(tree_key, stored, flaws);
    }
    Ok(())
}

fn metadata_value<'a>(metadata: &'a BTreeMap<Vec<u8>, Vec<u8>>, name: &str) -> Option<&'a [u8]> {
    metadata.get(name.as_bytes()).map(Vec::as_slice)
}

fn stored_network_id(metadata: &BTreeMap<Vec<u8>, Vec<u8>>) -> Option<Hash> {
    metadata_value(metadata, NETWORK_ID_KEY)?.try_into().ok().map(Hash)
}

/// Checks the metadata records: format, network, clean flag and mirror of the sign state.
fn check_metadata(metadata: &BTreeMap<Vec<u8>, Vec<u8>>, network: Option<Hash>, flaws: &mut Flaws) {
    let mut add = |name: &str, why: &str| flaws.add(METADATA_TABLE_NAME, Some(name.into()), why);

    let format = metadata_value(metadata, FORMAT_KEY);
    match format.and_then(|bytes| bytes.try_into().ok()).map(u32::from_be_bytes) {
        Some(FORMAT) => {}
        Some(found) => {
            let why =
                format!("{found}: this version reads {FORMAT}; a later one may have written it");
            add(FORMAT_KEY, &why);
        }
        None => add(FORMAT_KEY, "there is no record of it"),
    }

    match (stored_network_id(metadata), network) {
        (None, _) => add(NETWORK_ID_KEY, "there is no record of it"),
        (Some(found), Some(expected)) if found != expected => {
            let why = format!("it is of network {found}, the configuration of {expected}");
            add(NETWORK_ID_KEY, &why);
        }
        (Some(_), _) => {}
    }

    if !matches!(metadata_value(metadata, CLEAN_SHUTDOWN_KEY), Some([0 | 1])) {
        add(CLEAN_SHUTDOWN_KEY, "it is neither yes nor no");
    }
    if let Some(mirror) = metadata_value(metadata, SIGN_STATE_MIRROR_KEY)
        && !sign_state_mirror::is_whole(mirror)
    {
        add(SIGN_STATE_MIRROR_KEY, "it is damaged");
    }

    for name in metadata.keys().filter(|name| !is_known_metadata(name)) {
        add(&String::from_utf8_lossy(name), "nobody knows it");
    }
}

/// Whether one metadata record shows no damage. Opening the store compares format and network.
pub(super) fn is_sound_metadata(name: &[u8], value: &[u8]) -> bool {
    if name == SIGN_STATE_MIRROR_KEY.as_bytes() {
        return sign_state_mirror::is_whole(value);
    }
    is_known_metadata(name)
}

fn is_known_metadata(name: &[u8]) -> bool {
    METADATA_KEYS.iter().any(|known| known.as_bytes() == name)
}

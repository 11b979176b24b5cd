//! Checks a part of the database just before LMDB uses it, for as long as the whole is unchecked.
//!
//! A value's checksum is not enough for that. LMDB trusts its pages, so a damaged one can crash it,
//! or hide a row without any error, and the core would then decide as if the row did not exist. So
//! before a key is read or written, this module reads from the file all that the answer depends on:
//!
//! - the meta pages and the lists of free pages, from which a write takes its room;
//! - the leaf of the key, the leaf on either side of it, and the branches above the three;
//! - the rows around the key. A checksum covers the key too, and a row whose key has changed still
//!   lies next to the place at which it is looked for.
//!
//! That takes a dozen pages however large the database is. A write that deletes many rows may merge
//! pages beyond those. If one of them is damaged, the write may crash or spread the damage, but what
//! it leaves is checked again before it is read.

use std::cell::{OnceCell, RefCell};
use std::collections::VecDeque;
use std::fs::File;
use std::path::{Path, PathBuf};

use super::inspect::is_sound_metadata;
use super::pages::{self, MetaPage, Page, PageError, PageKind, PageNode, PageNodeValue};
use super::walk::{Flaws, PageWalk};
use super::{DATA_FILE, StoreError, layout, value};

/// How many checked ranges of keys are remembered: several for each table.
const CHECKED_RANGES_MAX: usize = 64;

/// The check of each access to one database. Only its writer may use it, between two commits.
pub(super) struct AccessCheck {
    dir: PathBuf,
    file: File,
    /// What is known of the newest commit. `None` until the first access after it.
    tree: RefCell<Option<CheckedTree>>,
    /// The first damage that was found. From then on every access is refused.
    damage: OnceCell<String>,
}

/// One state of the tree, whose meta pages and free pages are checked.
struct CheckedTree {
    meta: MetaPage,
    /// For each page, whether it is free or holds a list of free pages.
    is_outside_tree: Vec<bool>,
    /// Keys between the two ends of a range need no further check. The newest range is first.
    checked: VecDeque<KeyRange>,
}

/// Two ends of a range of tree keys. `None` is unbounded.
#[derive(Default)]
struct KeyRange {
    low: Option<Vec<u8>>,
    high: Option<Vec<u8>>,
}

/// A leaf whose structure is checked. Invariant: its keys lie in `range.low..range.high`.
struct Leaf {
    page: Page,
    range: KeyRange,
}

impl AccessCheck {
    pub(super) fn open(dir: &Path) -> Result<AccessCheck, StoreError> {
        let file =
            File::open(dir.join(DATA_FILE)).map_err(|error| StoreError::io(dir, "open", error))?;
        Ok(AccessCheck {
            dir: dir.to_path_buf(),
            file,
            tree: RefCell::default(),
            damage: OnceCell::new(),
        })
    }

    /// Fails unless LMDB may read or write this key, and search from it in either direction.
    pub(super) fn check(&self, tree_key: &[u8]) -> Result<(), StoreError> {
        if self.damage.get().is_none() {
            match self.find_damage(tree_key) {
                Ok(()) => {}
                Err(PageError::Corrupt(why)) => self.note_damage(why),
                Err(PageError::Io(error)) => {
                    self.note_damage(format!("a page cannot be read: {error}"));
                }
            }
        }
        self.require_no_damage()
    }

    /// Call this after each attempt to commit, since that moves rows to other pages.
    pub(super) fn forget_tree(&self) {
        self.tree.take();
    }

    pub(super) fn note_damage(&self, why: String) {
        self.damage.get_or_init(|| why);
    }

    pub(super) fn require_no_damage(&self) -> Result<(), StoreError> {
        match self.damage.get() {
            Some(why) => Err(StoreError::damaged(&self.dir, why)),
            None => Ok(()),
        }
    }

    fn find_damage(&self, tree_key: &[u8]) -> Result<(), PageError> {
        let mut known = self.tree.borrow_mut();
        let tree = match &mut *known {
            Some(tree) => tree,
            unknown @ None => unknown.insert(CheckedTree::read(&self.file)?),
        };
        if tree.meta.main.is_empty() || tree.checked.iter().any(|range| range.surrounds(tree_key)) {
            return Ok(());
        }

        let range = tree.check_around(&self.file, tree_key)?;
        tree.checked.push_front(range);
        tree.checked.truncate(CHECKED_RANGES_MAX);
        Ok(())
    }
}

impl CheckedTree {
    fn read(file: &File) -> Result<CheckedTree, PageError> {
        let meta = pages::read_newest_meta(file)?;
        if meta.main.is_too_deep() || (meta.main.depth == 0) != meta.main.is_empty() {
            return Err(PageError::Corrupt(format!("a depth of {} is wrong", meta.main.depth)));
        }

        let mut flaws = Flaws::default();
        let mut no_progress = |_: usize, _: usize| {};
        let mut walk = PageWalk::new(file, meta, &mut no_progress)?;
        walk.skip_records();
        walk.check_free_pages(&mut flaws)?;
        if let Some(flaw) = flaws.kept.first() {
            return Err(PageError::Corrupt(flaw.to_string()));
        }
        Ok(CheckedTree { meta, is_outside_tree: walk.into_visited(), checked: VecDeque::new() })
    }

    /// Checks the pages and rows around a key. Returns the keys of the outermost of those rows.
    fn check_around(&self, file: &File, key: &[u8]) -> Result<KeyRange, PageError> {
        let leaf = self.descend(file, |separator| separator <= key)?;
        let mut previous = None;
        if let Some(low) = leaf.range.low.as_deref() {
            previous = Some(self.descend(file, |separator| separator < low)?.page);
        }
        let mut next = None;
        if let Some(high) = leaf.range.high.as_deref() {
            next = Some(self.descend(file, |separator| separator <= high)?.page);
        }

        let rows = leaf.page.nodes()?;
        if let Some(row) = rows.iter().find(|row| row.key == key) {
            self.check_row(file, row)?;
        }
        let below = rows.iter().rev().filter(|row| row.key < key);
        let above = rows.iter().filter(|row| row.key > key);
        let row_before = previous.as_ref().map(|page| page.node(page.node_count() - 1));
        let row_after = next.as_ref().map(|page| page.node(0));
        Ok(KeyRange {
            low: self.check_side(file, below, row_before.transpose()?)?,
            high: self.check_side(file, above, row_after.transpose()?)?,
        })
    }

    /// Checks the `rows` on one side of a key, and then the nearest row of the leaf `beyond` them.
    /// It stops after a long value, since those of one leaf can have megabytes. Returns the last key
    /// that it has checked, or `None` if it has reached the end of the tree.
    fn check_side<'a>(
        &self,
        file: &File,
        rows: impl Iterator<Item = &'a PageNode<'a>>,
        beyond: Option<PageNode<'_>>,
    ) -> Result<Option<Vec<u8>>, PageError> {
        for row in rows {
            self.check_row(file, row)?;
            if matches!(row.value, PageNodeValue::Overflow { .. }) {
                return Ok(Some(row.key.to_vec()));
            }
        }
        let Some(row) = beyond else { return Ok(None) };
        self.check_row(file, &row)?;
        Ok(Some(row.key.to_vec()))
    }

    fn check_row(&self, file: &File, row: &PageNode<'_>) -> Result<(), PageError> {
        match row.value {
            PageNodeValue::Inline(stored) => check_stored(row.key, stored),
            PageNodeValue::Overflow { page, bytes } => {
                let (stored, page_count) = pages::read_overflow(file, &self.meta, page, bytes)?;
                for number in page..page + page_count {
                    self.require_in_tree(number)?;
                }
                check_stored(row.key, &stored)
            }
            PageNodeValue::Child(_) => Ok(()),
        }
    }

    /// Goes from the root to a leaf, and checks each page. In a branch it takes the last child whose
    /// lowest key `is_passed`.
    fn descend(&self, file: &File, is_passed: impl Fn(&[u8]) -> bool) -> Result<Leaf, PageError> {
        let mut number = self.meta.main.page;
        let mut range = KeyRange::default();
        for _ in 1..self.meta.main.depth {
            let branch = self.read_page(file, number, PageKind::Branch)?;
            let nodes = branch.nodes()?;
            // LMDB ignores the key of the first node.
            let separators = &nodes[1..];
            check_order(number, separators, &range)?;

            let at = separators.partition_point(|node| is_passed(node.key));
            if at > 0 {
                range.low = Some(nodes[at].key.to_vec());
            }
            if let Some(next) = nodes.get(at + 1) {
                range.high = Some(next.key.to_vec());
            }
            if let PageNodeValue::Child(child) = nodes[at].value {
                number = child;
            }
        }

        let page = self.read_page(file, number, PageKind::Leaf)?;
        check_order(number, &page.nodes()?, &range)?;
        Ok(Leaf { page, range })
    }

    fn read_page(&self, file: &File, number: usize, kind: PageKind) -> Result<Page, PageError> {
        self.require_in_tree(number)?;
        Page::read(file, &self.meta, number, kind)
    }

    /// A free page may be an old version of the right one, which nothing in it would show.
    fn require_in_tree(&self, page: usize) -> Result<(), PageError> {
        if self.is_outside_tree.get(page) == Some(&true) {
            return Err(PageError::Corrupt(format!("page {page} is free, and in use")));
        }
        Ok(())
    }
}

impl KeyRange {
    /// Whether the key lies between the two ends, and is neither of them.
    fn surrounds(&self, key: &[u8]) -> bool {
        self.low.as_deref().is_none_or(|low| low < key)
            && self.high.as_deref().is_none_or(|high| key < high)
    }
}

/// Fails unless the keys of the nodes ascend, and lie in `range.low..range.high`.
fn check_order(page: usize, nodes: &[PageNode<'_>], range: &KeyRange) -> Result<(), PageError> {
    let (Some(first), Some(last)) = (nodes.first(), nodes.last()) else { return Ok(()) };
    let is_in_order = nodes.is_sorted_by(|earlier, later| earlier.key < later.key)
        && range.low.as_deref().is_none_or(|low| low <= first.key)
        && range.high.as_deref().is_none_or(|high| last.key < high);
    if !is_in_order {
        return Err(PageError::Corrupt(format!("page {page}: its keys are not in order")));
    }
    Ok(())
}

fn check_stored(tree_key: &[u8], stored: &[u8]) -> Result<(), PageError> {
    if let Some(name) = layout::parse_metadata_key(tree_key) {
        if !is_sound_metadata(name, stored) {
            return Err(PageError::Corrupt("one of its marks is not what was written".to_owned()));
        }
        return Ok(());
    }

    let Some((table, key)) = layout::split_tree_key(tree_key) else {
        return Err(PageError::Corrupt("a row belongs to no table".to_owned()));
    };
    if value::strip_checksum(table, &key, stored).is_none() {
        let why = format!("a value of table {} is not what was written", table.name());
        return Err(PageError::Corrupt(why));
    }
    Ok(())
}

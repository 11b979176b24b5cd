//! Visits each page of the tree of records and of the tree of free pages, and checks that they
//! account for the whole file. A damaged page is reported and skipped.

use std::cmp::Ordering;
use std::fs::File;
use std::{fmt, io};

use super::layout;
use super::pages::{self, MetaPage, Page, PageError, PageKind, PageNodeValue, TreeDescriptor};

/// The most flaws that are listed. Further ones are only counted.
const LISTED_FLAWS_MAX: usize = 100;
/// The name under which flaws in the tree of records are reported, if their table is unknown.
const RECORD_TREE_NAME: &str = "tree";

/// One piece of damage that was found in a database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamageFinding {
    /// The name of the damaged table, or one of `metadata`, `marks`, `tree` and `free pages`.
    pub table: &'static str,
    /// A readable form of the record's key, if the flaw concerns one record.
    pub key: Option<String>,
    pub why: String,
}

/// The first hundred flaws that were found, and the count of all.
#[derive(Debug, Default)]
pub struct Flaws {
    pub kept: Vec<DamageFinding>,
    pub count: usize,
}

/// A traversal of all pages of a database file.
pub(super) struct PageWalk<'a> {
    file: &'a File,
    meta: MetaPage,
    /// For each page of the file, whether it was visited.
    visited: Vec<bool>,
    used_page_count: usize,
    free_page_count: usize,
    progress: &'a mut dyn FnMut(usize, usize),
    is_cancelled: &'a dyn Fn() -> bool,
}

/// A callback that gets a record's key and value, and the list to which it adds flaws.
pub(super) type RecordVisitor<'v> = dyn FnMut(&[u8], &[u8], &mut Flaws) + 'v;

/// The traversal of one tree: its key order, its callback, and the counts so far.
struct TreeWalk<'c, 'v> {
    name: &'static str,
    compare: fn(&[u8], &[u8]) -> Ordering,
    visit: &'c mut RecordVisitor<'v>,
    branch_pages: usize,
    leaf_pages: usize,
    overflow_pages: usize,
    entries: usize,
}

/// The range `low..high` in which all keys of a subtree must lie. `None` is unbounded.
#[derive(Clone, Copy)]
struct KeyRange<'k> {
    low: Option<&'k [u8]>,
    high: Option<&'k [u8]>,
}

impl fmt::Display for DamageFinding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.key {
            Some(key) => write!(formatter, "{}, {key}: {}", self.table, self.why),
            None => write!(formatter, "{}: {}", self.table, self.why),
        }
    }
}

impl Flaws {
    /// Counts a flaw, and lists it unless the list is full.
    pub fn add(&mut self, table: &'static str, key: Option<String>, why: impl Into<String>) {
        self.count += 1;
        if self.kept.len() < LISTED_FLAWS_MAX {
            self.kept.push(DamageFinding { table, key, why: why.into() });
        }
    }
}

impl<'a> PageWalk<'a> {
    /// Begins a traversal. `progress` gets the number of pages visited and the total.
    pub(super) fn new(
        file: &'a File,
        meta: MetaPage,
        progress: &'a mut dyn FnMut(usize, usize),
    ) -> io::Result<PageWalk<'a>> {
        let pages = file.metadata()?.len() / meta.page_bytes as u64;
        let pages = usize::try_from(pages).unwrap_or(usize::MAX).min(meta.last_page + 1);
        Ok(PageWalk {
            file,
            meta,
            visited: vec![false; pages],
            used_page_count: 2,
            free_page_count: 0,
            progress,
            is_cancelled: &|| false,
        })
    }

    /// Makes the traversal end with an error once `is_cancelled` says so.
    pub(super) fn cancel_when(&mut self, is_cancelled: &'a dyn Fn() -> bool) {
        self.is_cancelled = is_cancelled;
    }

    /// Takes the meta page's word for the size of the tree of records, in place of `visit_records`.
    pub(super) fn skip_records(&mut self) {
        let tree = self.meta.main;
        for pages in [tree.branch_pages, tree.leaf_pages, tree.overflow_pages] {
            // A damaged count must not overflow the sum.
            self.used_page_count += pages.min(self.meta.last_page);
        }
    }

    /// For each page of the file, whether it was visited or is listed as free.
    pub(super) fn into_visited(self) -> Vec<bool> {
        self.visited
    }

    /// Calls `visit` on every record, in key order.
    pub(super) fn visit_records(
        &mut self,
        flaws: &mut Flaws,
        visit: &mut RecordVisitor<'_>,
    ) -> io::Result<()> {
        self.walk_tree(RECORD_TREE_NAME, self.meta.main, |a, b| a.cmp(b), flaws, visit)
    }

    /// Checks the tree of free pages, and returns how many are free. Call `visit_records` first.
    pub(super) fn check_free_pages(&mut self, flaws: &mut Flaws) -> io::Result<usize> {
        const NAME: &str = "free pages";

        // Each record of this tree has a transaction id as its key, and a list of pages as its value.
        let mut lists = Vec::new();
        let newest = self.meta.transaction_id;
        self.walk_tree(
            NAME,
            self.meta.free_pages_tree,
            |a, b| pages::parse_transaction_id(a).cmp(&pages::parse_transaction_id(b)),
            flaws,
            &mut |key, value, flaws| {
                if let Some(transaction) = pages::parse_transaction_id(key)
                    && transaction <= newest
                    && let Some(list) = pages::parse_free_pages(value)
                {
                    lists.push(list);
                } else {
                    flaws.add(NAME, None, "a list of pages is not what was written");
                }
            },
        )?;

        for page in lists.into_iter().flatten() {
            let is_meta_page = page < 2;
            let is_unused = !is_meta_page && page <= self.meta.last_page && self.mark_visited(page);
            if !is_unused {
                flaws.add(NAME, None, format!("page {page} is free, and in use"));
            }
            self.free_page_count += 1;
        }

        // Damaged pages are skipped, so after another flaw the sum says nothing.
        let found = self.used_page_count + self.free_page_count;
        let all = self.meta.last_page + 1;
        if flaws.count == 0 && found != all {
            flaws.add("metadata", None, format!("{all} pages, of which {found} are used or free"));
        }
        Ok(self.free_page_count)
    }

    fn walk_tree(
        &mut self,
        name: &'static str,
        root: TreeDescriptor,
        compare: fn(&[u8], &[u8]) -> Ordering,
        flaws: &mut Flaws,
        visit: &mut RecordVisitor<'_>,
    ) -> io::Result<()> {
        let mut tree = TreeWalk {
            name,
            compare,
            visit,
            branch_pages: 0,
            leaf_pages: 0,
            overflow_pages: 0,
            entries: 0,
        };

        let flaws_before = flaws.count;
        let is_depth_consistent = (root.depth == 0) == root.is_empty();
        if root.is_too_deep() || !is_depth_consistent {
            flaws.add(name, None, format!("a depth of {} is wrong", root.depth));
        } else if !root.is_empty() {
            let bounds = KeyRange { low: None, high: None };
            self.descend(&mut tree, root.page, root.depth, bounds, flaws)?;
        }

        let found = [tree.branch_pages, tree.leaf_pages, tree.overflow_pages, tree.entries];
        let named = [root.branch_pages, root.leaf_pages, root.overflow_pages, root.entries];
        if flaws.count == flaws_before && found != named {
            let why = format!(
                "branches, leaves, pages of long values and entries: {named:?} by the metadata, {found:?} found"
            );
            flaws.add(name, None, why);
        }
        Ok(())
    }

    /// Walks the subtree under the page `number`. It has `depth` levels, so a leaf has depth 1.
    fn descend(
        &mut self,
        tree: &mut TreeWalk<'_, '_>,
        number: usize,
        depth: u16,
        bounds: KeyRange<'_>,
        flaws: &mut Flaws,
    ) -> io::Result<()> {
        if (self.is_cancelled)() {
            return Err(io::ErrorKind::Interrupted.into());
        }

        let kind = if depth == 1 { PageKind::Leaf } else { PageKind::Branch };
        let read = if self.mark_visited(number) {
            Page::read(self.file, &self.meta, number, kind)
        } else {
            Err(PageError::Corrupt("it is used twice, or there is no such page".to_owned()))
        };
        let page = match read {
            Ok(page) => page,
            Err(PageError::Io(error)) => return Err(error),
            Err(PageError::Corrupt(why)) => {
                tree.report_flaw(flaws, bounds.low, format!("page {number}: {why}"));
                return Ok(());
            }
        };

        self.used_page_count += 1;
        if kind == PageKind::Leaf {
            tree.leaf_pages += 1;
            return self.walk_leaf(tree, &page, bounds, flaws);
        }
        tree.branch_pages += 1;
        self.walk_branch(tree, &page, depth, bounds, flaws)
    }

    fn walk_branch(
        &mut self,
        tree: &mut TreeWalk<'_, '_>,
        page: &Page,
        depth: u16,
        bounds: KeyRange<'_>,
        flaws: &mut Flaws,
    ) -> io::Result<()> {
        let mut nodes = Vec::with_capacity(page.node_count());
        for number in 0..page.node_count() {
            match page.node(number) {
                Ok(node) => nodes.push(node),
                Err(PageError::Io(error)) => return Err(error),
                Err(PageError::Corrupt(why)) => {
                    tree.report_flaw(flaws, bounds.low, format!("page {}: {why}", page.number));
                    return Ok(());
                }
            }
        }

        for (number, node) in nodes.iter().enumerate() {
            // A child has the keys from that of its node up to that of the next. LMDB ignores the key
            // of the first node, whose range begins where that of the whole page does.
            let low = if number == 0 { bounds.low } else { Some(node.key) };
            let high = nodes.get(number + 1).map_or(bounds.high, |next| Some(next.key));
            if let (Some(low_key), Some(high_key)) = (low, high)
                && (tree.compare)(low_key, high_key).is_ge()
            {
                tree.report_flaw(flaws, low, describe_disorder(page));
                continue;
            }
            if let PageNodeValue::Child(child) = node.value {
                self.descend(tree, child, depth - 1, KeyRange { low, high }, flaws)?;
            }
        }
        Ok(())
    }

    fn walk_leaf(
        &mut self,
        tree: &mut TreeWalk<'_, '_>,
        page: &Page,
        bounds: KeyRange<'_>,
        flaws: &mut Flaws,
    ) -> io::Result<()> {
        let mut previous_key: Option<&[u8]> = None;
        for number in 0..page.node_count() {
            // The key of a damaged node cannot be trusted, so a nearby one names the flaw's table.
            let nearby_key = previous_key.or(bounds.low);
            let node = match page.node(number) {
                Ok(node) => node,
                Err(PageError::Io(error)) => return Err(error),
                Err(PageError::Corrupt(why)) => {
                    tree.report_flaw(flaws, nearby_key, format!("page {}: {why}", page.number));
                    continue;
                }
            };

            let compare = tree.compare;
            let is_in_order = previous_key
                .is_none_or(|previous| compare(node.key, previous).is_gt())
                && bounds.low.is_none_or(|low| compare(node.key, low).is_ge())
                && bounds.high.is_none_or(|high| compare(node.key, high).is_lt());
            if !is_in_order {
                tree.report_flaw(flaws, nearby_key, describe_disorder(page));
                continue;
            }

            tree.entries += 1;
            match node.value {
                PageNodeValue::Inline(value) => (tree.visit)(node.key, value, flaws),
                PageNodeValue::Overflow { page, bytes } => match self
                    .read_overflow(tree, page, bytes)
                {
                    Ok(value) => (tree.visit)(node.key, &value, flaws),
                    Err(PageError::Io(error)) => return Err(error),
                    Err(PageError::Corrupt(why)) => tree.report_flaw(flaws, Some(node.key), why),
                },
                PageNodeValue::Child(_) => {}
            }
            previous_key = Some(node.key);
        }
        Ok(())
    }

    fn read_overflow(
        &mut self,
        tree: &mut TreeWalk<'_, '_>,
        first: usize,
        bytes: usize,
    ) -> Result<Vec<u8>, PageError> {
        let (value, pages) = pages::read_overflow(self.file, &self.meta, first, bytes)?;
        for page in first..first + pages {
            if !self.mark_visited(page) {
                return Err(PageError::Corrupt(format!("page {page} is used twice")));
            }
        }
        self.used_page_count += pages;
        tree.overflow_pages += pages;
        Ok(value)
    }

    /// Returns whether this is the page's first visit. A free page may lie beyond the file's end.
    fn mark_visited(&mut self, page: usize) -> bool {
        (self.progress)(self.used_page_count + self.free_page_count, self.meta.last_page + 1);
        let Some(visited) = self.visited.get_mut(page) else { return page <= self.meta.last_page };
        let is_first_visit = !*visited;
        *visited = true;
        is_first_visit
    }
}

impl TreeWalk<'_, '_> {
    /// Reports a flaw under the table of the nearby key `at`, or else under the tree's name.
    fn report_flaw(&self, flaws: &mut Flaws, at: Option<&[u8]>, why: String) {
        let table = if self.name == RECORD_TREE_NAME
            && let Some((table, _)) = at.and_then(layout::split_tree_key)
        {
            table.name()
        } else {
            self.name
        };
        flaws.add(table, None, why);
    }
}

fn describe_disorder(page: &Page) -> String {
    format!("page {}: its keys are not in order", page.number)
}

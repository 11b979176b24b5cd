//! Parses LMDB's file without LMDB, which trusts its pages and can crash on a flipped bit. Here
//! every number is checked before it is used.
//!
//! The file (mdb.c of LMDB 0.9) has two meta pages, of which the newer counts, a tree of free
//! pages, the tree of our records, and runs of overflow pages for large values. Numbers have the
//! machine's word size, so the layout differs between 32 and 64 bits.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// The size of a page number or a transaction id.
const WORD_BYTES: usize = size_of::<usize>();
/// Bytes before the content of a page: its number, padding, flags, and two bounds.
const PAGE_HEADER_BYTES: usize = WORD_BYTES + 8;
/// Bytes before the key of a node.
const NODE_HEADER_BYTES: usize = 8;
/// LMDB's limit on the length of a key.
const KEY_BYTES_MAX: usize = 511;
/// The greatest depth of a tree that LMDB's cursors support.
const TREE_DEPTH_MAX: u16 = 32;
/// The size of a tree's description in a meta page (`MDB_db`).
const TREE_DESCRIPTOR_BYTES: usize = 8 + 5 * WORD_BYTES;

const MAGIC: u32 = 0xBEEF_C0DE;
const VERSION: u32 = 1;
/// The flags of the tree of free pages: `MDB_INTEGERKEY`.
const FREE_TREE_FLAGS: u16 = 8;

const BRANCH_PAGE_FLAG: u16 = 1;
const LEAF_PAGE_FLAG: u16 = 2;
const OVERFLOW_PAGE_FLAG: u16 = 4;
const META_PAGE_FLAG: u16 = 8;
/// The flag of a node whose value is stored in overflow pages.
const OVERFLOW_VALUE_FLAG: u16 = 1;
/// The page number that LMDB stores as the root of an empty tree.
const NO_PAGE: usize = usize::MAX;

/// Why a page cannot be read.
#[derive(Debug)]
pub(super) enum PageError {
    Io(io::Error),
    Corrupt(String),
}

/// The content of an LMDB meta page.
#[derive(Debug, Clone, Copy)]
pub(super) struct MetaPage {
    pub page_bytes: usize,
    pub map_bytes: usize,
    pub last_page: usize,
    pub transaction_id: usize,
    pub free_pages_tree: TreeDescriptor,
    pub main: TreeDescriptor,
}

/// A tree's root page, and the counts that the meta page records for the tree.
#[derive(Debug, Clone, Copy)]
pub(super) struct TreeDescriptor {
    flags: u16,
    pub depth: u16,
    pub branch_pages: usize,
    pub leaf_pages: usize,
    pub overflow_pages: usize,
    pub entries: usize,
    pub page: usize,
}

/// A branch or leaf page. Invariant: its header is checked, so its node offsets lie in `bytes`.
pub(super) struct Page {
    pub number: usize,
    kind: PageKind,
    bytes: Vec<u8>,
}

/// Whether the nodes of a page lead to other pages, or hold records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PageKind {
    Branch,
    Leaf,
}

/// One entry of a page, which LMDB calls a node.
pub(super) struct PageNode<'a> {
    pub key: &'a [u8],
    pub value: PageNodeValue<'a>,
}

/// What a node holds beside its key.
pub(super) enum PageNodeValue<'a> {
    /// The number of a child page. Only branch pages have these.
    Child(usize),
    /// A value that is stored in the leaf page itself.
    Inline(&'a [u8]),
    /// A value of `bytes` bytes in consecutive overflow pages, starting at `page`.
    Overflow { page: usize, bytes: usize },
}

type PageResult<T> = Result<T, PageError>;

fn corrupt<T>(why: impl Into<String>) -> PageResult<T> {
    Err(PageError::Corrupt(why.into()))
}

impl From<io::Error> for PageError {
    fn from(error: io::Error) -> PageError {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => {
                PageError::Corrupt("it is behind the end of the file".to_owned())
            }
            _ => PageError::Io(error),
        }
    }
}

/// Returns the newer meta page. Both must be valid, since LMDB refuses the file otherwise.
pub(super) fn read_newest_meta(file: &File) -> PageResult<MetaPage> {
    let first = read_meta(file, 0, 0)?;
    let second = read_meta(file, 1, first.page_bytes)?;
    if first.page_bytes != second.page_bytes {
        return corrupt("the two pages of metadata name different sizes of pages");
    }
    let (newer, older, newer_page_number) = if first.transaction_id < second.transaction_id {
        (second, first, 1)
    } else {
        (first, second, 0)
    };
    // The meta pages are written in turn. Before the first write, both have transaction 0.
    let in_turn = newer.transaction_id.checked_sub(1) == Some(older.transaction_id)
        && newer.transaction_id % 2 == newer_page_number;
    if !in_turn && newer.transaction_id > 0 {
        return corrupt("the two pages of metadata are not of the last two transactions");
    }
    Ok(newer)
}

/// Reads and checks the meta page `number`, which begins at the byte `at` of the file.
fn read_meta(file: &File, number: usize, at: usize) -> PageResult<MetaPage> {
    // Where the fields of `MDB_meta` are in the page.
    const MAGIC_AT: usize = PAGE_HEADER_BYTES;
    const VERSION_AT: usize = MAGIC_AT + 4;
    const MAP_ADDRESS_AT: usize = VERSION_AT + 4;
    const MAP_BYTES_AT: usize = MAP_ADDRESS_AT + WORD_BYTES;
    const FREE_TREE_AT: usize = MAP_BYTES_AT + WORD_BYTES;
    const MAIN_TREE_AT: usize = FREE_TREE_AT + TREE_DESCRIPTOR_BYTES;
    const LAST_PAGE_AT: usize = MAIN_TREE_AT + TREE_DESCRIPTOR_BYTES;
    const TRANSACTION_ID_AT: usize = LAST_PAGE_AT + WORD_BYTES;

    let mut bytes = vec![0; TRANSACTION_ID_AT + WORD_BYTES];
    file.read_exact_at(&mut bytes, at as u64)?;

    let place = format!("metadata {number}");
    if flags(&bytes) != META_PAGE_FLAG
        || u32_at(&bytes, MAGIC_AT) != MAGIC
        || u32_at(&bytes, VERSION_AT) != VERSION
    {
        return corrupt(format!(
            "{place}: not a database of this kind of machine (32 and 64 bits differ), or its first pages are lost"
        ));
    }
    if word_at(&bytes, 0) != number {
        return corrupt(format!("{place}: it has the number of another page"));
    }

    // LMDB keeps the page size in the first field of the first tree's description.
    let page_bytes = u32_at(&bytes, FREE_TREE_AT) as usize;
    if !page_bytes.is_power_of_two() || !(512..=32_768).contains(&page_bytes) {
        return corrupt(format!("{place}: pages of {page_bytes} bytes"));
    }
    let meta = MetaPage {
        page_bytes,
        map_bytes: word_at(&bytes, MAP_BYTES_AT),
        free_pages_tree: parse_tree_descriptor(&bytes[FREE_TREE_AT..]),
        main: parse_tree_descriptor(&bytes[MAIN_TREE_AT..]),
        last_page: word_at(&bytes, LAST_PAGE_AT),
        transaction_id: word_at(&bytes, TRANSACTION_ID_AT),
    };

    if meta.free_pages_tree.flags != FREE_TREE_FLAGS || meta.main.flags != 0 {
        return corrupt(format!("{place}: unknown flags"));
    }
    // A file has at least the two meta pages, and its size in bytes must not overflow.
    if meta.last_page == 0 || meta.last_page > usize::MAX / page_bytes - 1 {
        return corrupt(format!("{place}: the last page cannot be {}", meta.last_page));
    }
    Ok(meta)
}

fn parse_tree_descriptor(bytes: &[u8]) -> TreeDescriptor {
    const WORDS_AT: usize = 8;
    TreeDescriptor {
        flags: u16_at(bytes, 4),
        depth: u16_at(bytes, 6),
        branch_pages: word_at(bytes, WORDS_AT),
        leaf_pages: word_at(bytes, WORDS_AT + WORD_BYTES),
        overflow_pages: word_at(bytes, WORDS_AT + 2 * WORD_BYTES),
        entries: word_at(bytes, WORDS_AT + 3 * WORD_BYTES),
        page: word_at(bytes, WORDS_AT + 4 * WORD_BYTES),
    }
}

impl TreeDescriptor {
    pub(super) fn is_empty(&self) -> bool {
        self.page == NO_PAGE
    }

    /// Whether the tree is deeper than LMDB supports.
    pub(super) fn is_too_deep(&self) -> bool {
        self.depth > TREE_DEPTH_MAX
    }
}

impl Page {
    /// Reads a page and checks its header. A page of another `kind` counts as corrupt.
    pub(super) fn read(
        file: &File,
        meta: &MetaPage,
        number: usize,
        kind: PageKind,
    ) -> PageResult<Page> {
        let mut bytes = vec![0; meta.page_bytes];
        file.read_exact_at(&mut bytes, offset(meta, number)?)?;
        let page = Page { number, kind, bytes };

        let is_leaf = kind == PageKind::Leaf;
        let expected = if is_leaf { LEAF_PAGE_FLAG } else { BRANCH_PAGE_FLAG };
        if word_at(&page.bytes, 0) != number || flags(&page.bytes) != expected {
            let kind = if is_leaf { "leaf" } else { "branch" };
            return corrupt(format!("it is no {kind} of this number"));
        }

        let lower = page.free_space_start();
        let upper = page.free_space_end();
        if lower < PAGE_HEADER_BYTES
            || !lower.is_multiple_of(2)
            || lower > upper
            || upper > meta.page_bytes
        {
            return corrupt("its bounds are not those of a page");
        }
        let nodes_min = if is_leaf { 1 } else { 2 };
        if page.node_count() < nodes_min {
            return corrupt("there is too little in it");
        }
        Ok(page)
    }

    pub(super) fn node_count(&self) -> usize {
        (self.free_space_start() - PAGE_HEADER_BYTES) / 2
    }

    /// Parses the node with the index `number`, which must be below `node_count`.
    pub(super) fn node(&self, number: usize) -> PageResult<PageNode<'_>> {
        debug_assert!(number < self.node_count());

        // After its header a page has a 16-bit offset for each node, free space, and the nodes.
        let at = usize::from(u16_at(&self.bytes, PAGE_HEADER_BYTES + 2 * number));
        if at < self.free_space_end() || at % 2 != 0 || at + NODE_HEADER_BYTES > self.bytes.len() {
            return corrupt(format!("node {number} is outside of the page"));
        }

        // A node begins with four 16-bit numbers. In a leaf, `low` and `high` are the size of the
        // value. In a branch they are the child's page number, and `flags` holds its top bits.
        let low = usize::from(u16_at(&self.bytes, at));
        let high = usize::from(u16_at(&self.bytes, at + 2));
        let flags = usize::from(u16_at(&self.bytes, at + 4));
        let key_bytes = usize::from(u16_at(&self.bytes, at + 6));

        let start = at + NODE_HEADER_BYTES;
        if key_bytes > KEY_BYTES_MAX || start + key_bytes > self.bytes.len() {
            return corrupt(format!("the key of node {number} is too long"));
        }
        let key = &self.bytes[start..start + key_bytes];

        if self.kind == PageKind::Branch {
            // On a 32-bit machine, page numbers have no top bits.
            let top = flags.checked_shl(32).unwrap_or(0);
            let child = low | (high << 16) | top;
            return Ok(PageNode { key, value: PageNodeValue::Child(child) });
        }

        // After the key comes the value, or the number of its first overflow page.
        let start = start + key_bytes;
        let bytes = low | (high << 16);
        let value = match u16::try_from(flags) {
            Ok(0) => self.bytes.get(start..start.saturating_add(bytes)).map(PageNodeValue::Inline),
            Ok(OVERFLOW_VALUE_FLAG) if start + WORD_BYTES <= self.bytes.len() => {
                Some(PageNodeValue::Overflow { page: word_at(&self.bytes, start), bytes })
            }
            _ => None,
        };
        match value {
            Some(value) => Ok(PageNode { key, value }),
            None => corrupt(format!("the value of node {number} is outside of the page")),
        }
    }

    /// Parses all nodes. LMDB leaves no gaps between them, so a gap is a node that was lost.
    pub(super) fn nodes(&self) -> PageResult<Vec<PageNode<'_>>> {
        let mut nodes = Vec::with_capacity(self.node_count());
        let mut filled_bytes = 0;
        for number in 0..self.node_count() {
            let node = self.node(number)?;
            let value_bytes = match node.value {
                PageNodeValue::Child(_) => 0,
                PageNodeValue::Inline(value) => value.len(),
                PageNodeValue::Overflow { .. } => WORD_BYTES,
            };
            filled_bytes += (NODE_HEADER_BYTES + node.key.len() + value_bytes).next_multiple_of(2);
            nodes.push(node);
        }
        if self.free_space_end() + filled_bytes != self.bytes.len() {
            return corrupt(format!("page {}: its nodes do not fill it", self.number));
        }
        Ok(nodes)
    }

    fn free_space_start(&self) -> usize {
        usize::from(u16_at(&self.bytes, PAGE_HEADER_BYTES - 4))
    }

    fn free_space_end(&self) -> usize {
        usize::from(u16_at(&self.bytes, PAGE_HEADER_BYTES - 2))
    }
}

/// Reads a value from overflow pages, and returns it with the number of those pages.
pub(super) fn read_overflow(
    file: &File,
    meta: &MetaPage,
    page: usize,
    bytes: usize,
) -> PageResult<(Vec<u8>, usize)> {
    let pages_min = (PAGE_HEADER_BYTES - 1 + bytes) / meta.page_bytes + 1;
    let mut head = [0; PAGE_HEADER_BYTES];
    let start = offset(meta, page)?;
    file.read_exact_at(&mut head, start)?;
    let pages = u32_at(&head, PAGE_HEADER_BYTES - 4) as usize;
    let last_page = page.checked_add(pages.saturating_sub(1)).unwrap_or(NO_PAGE);

    if word_at(&head, 0) != page || flags(&head) != OVERFLOW_PAGE_FLAG || pages < pages_min {
        return corrupt(format!("page {page} is not the first of the value's"));
    }
    if last_page > meta.last_page || start.saturating_add(bytes as u64) > file.metadata()?.len() {
        return corrupt(format!("the value at page {page} is longer than the file"));
    }

    let mut value = vec![0; bytes];
    file.read_exact_at(&mut value, start + PAGE_HEADER_BYTES as u64)?;
    Ok((value, pages))
}

/// Parses a list of free pages: a count, and then page numbers in descending order.
pub(super) fn parse_free_pages(value: &[u8]) -> Option<Vec<usize>> {
    let (words, []) = value.as_chunks::<WORD_BYTES>() else { return None };
    let mut words = words.iter().map(|word| word_at(word, 0));
    let count = words.next()?;
    let pages: Vec<usize> = words.take(count).collect();
    let in_order = pages.windows(2).all(|pair| pair[0] > pair[1]);
    (pages.len() == count && in_order).then_some(pages)
}

/// Parses a key of the tree of free pages, which is a transaction id.
pub(super) fn parse_transaction_id(key: &[u8]) -> Option<usize> {
    (key.len() == WORD_BYTES).then(|| word_at(key, 0))
}

fn offset(meta: &MetaPage, page: usize) -> PageResult<u64> {
    if page < 2 || page > meta.last_page {
        return corrupt(format!("there is no page {page}"));
    }
    Ok(page as u64 * meta.page_bytes as u64)
}

fn flags(page: &[u8]) -> u16 {
    u16_at(page, WORD_BYTES + 2)
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_ne_bytes([bytes[at], bytes[at + 1]])
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut number = [0; 4];
    number.copy_from_slice(&bytes[at..at + 4]);
    u32::from_ne_bytes(number)
}

fn word_at(bytes: &[u8], at: usize) -> usize {
    let mut number = [0; WORD_BYTES];
    number.copy_from_slice(&bytes[at..at + WORD_BYTES]);
    usize::from_ne_bytes(number)
}

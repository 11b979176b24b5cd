//! Maps a table and a key to a *tree key*, the key in the one LMDB tree that all tables share.
//!
//! Tables that grow with the chain are ordered by height first, so a block's records are adjacent.
//! A tree for each table would be simpler, but would write 50 % more to an SD card, because each
//! write rewrites the pages from a leaf up to the root. The price is that a search for the next row
//! of one table steps over the rows of others.
//!
//! A tree key is area (1) ‖ key, or for the chain: area (1) ‖ height (8) ‖ kind (1) ‖ rest of key.

use hypernode_core::contract::tables::Table;

/// Bytes of the height, which keys of the chain begin with.
const HEIGHT_BYTES: usize = 8;

const METADATA_PREFIX: u8 = 0;
const MEMPOOL_PREFIX: u8 = 1;
const DUTIES_PREFIX: u8 = 2;
const SEALS_PREFIX: u8 = 3;
const STATES_PREFIX: u8 = 4;
const PREPARED_PREFIX: u8 = 5;
const EVIDENCE_PREFIX: u8 = 6;
const HALT_PREFIX: u8 = 7;
const BALLOT_PREFIX: u8 = 8;
const ENDPOINTS_PREFIX: u8 = 9;
const JOIN_REQUESTS_PREFIX: u8 = 10;
const OUTBOX_PREFIX: u8 = 11;
const OWN_RECORDS_PREFIX: u8 = 12;
const WATCHED_PREFIX: u8 = 13;
const FIGURES_PREFIX: u8 = 14;
/// The last area: new blocks are added at the end of the tree.
const CHAIN_PREFIX: u8 = 15;

/// The part of the tree that a table is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TableLayout {
    /// The table has all tree keys that begin with this byte.
    Area(u8),
    /// The table shares the chain's area, and its tree keys have this byte after the height.
    Kind(u8),
}

/// The result of one step in the search for a table's next or last record.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SearchStep {
    /// The record belongs to the table, and has this key in it.
    Found(Vec<u8>),
    /// Continue at this tree key, or below it when searching backwards.
    Seek(Vec<u8>),
    /// The table has no further record.
    End,
}

/// The tree key of one of the store's metadata records.
pub(super) fn metadata_key(name: &str) -> Vec<u8> {
    [&[METADATA_PREFIX], name.as_bytes()].concat()
}

/// Splits a tree key into table and key. Returns `None` for metadata and for invalid keys.
pub(super) fn split_tree_key(tree_key: &[u8]) -> Option<(Table, Vec<u8>)> {
    Table::ALL.into_iter().find_map(|table| {
        match TableLayout::for_table(table).match_key(tree_key) {
            KeyMatch::ThisTable(key) => Some((table, key)),
            KeyMatch::OtherTable { .. } | KeyMatch::OutsideArea => None,
        }
    })
}

/// The name of the metadata record with this tree key, if it is one.
pub(super) fn parse_metadata_key(tree_key: &[u8]) -> Option<&[u8]> {
    tree_key.strip_prefix(&[METADATA_PREFIX])
}

impl TableLayout {
    pub(super) fn for_table(table: Table) -> TableLayout {
        match table {
            Table::Main => TableLayout::Kind(0),
            Table::Headers => TableLayout::Kind(1),
            Table::Bodies => TableLayout::Kind(2),
            Table::Pool => TableLayout::Area(MEMPOOL_PREFIX),
            Table::Duties => TableLayout::Area(DUTIES_PREFIX),
            Table::Seals => TableLayout::Area(SEALS_PREFIX),
            Table::States => TableLayout::Area(STATES_PREFIX),
            Table::Prepared => TableLayout::Area(PREPARED_PREFIX),
            Table::Evidence => TableLayout::Area(EVIDENCE_PREFIX),
            Table::Halt => TableLayout::Area(HALT_PREFIX),
            Table::Ballot => TableLayout::Area(BALLOT_PREFIX),
            Table::Endpoints => TableLayout::Area(ENDPOINTS_PREFIX),
            Table::JoinRequests => TableLayout::Area(JOIN_REQUESTS_PREFIX),
            Table::Outbox => TableLayout::Area(OUTBOX_PREFIX),
            Table::OwnRecords => TableLayout::Area(OWN_RECORDS_PREFIX),
            Table::Watched => TableLayout::Area(WATCHED_PREFIX),
            Table::Figures => TableLayout::Area(FIGURES_PREFIX),
            Table::History => TableLayout::Kind(3),
        }
    }

    /// The tree key for `key`. Returns `None` if a key of the chain is shorter than a height.
    pub(super) fn tree_key(self, key: &[u8]) -> Option<Vec<u8>> {
        match self {
            TableLayout::Area(area) => Some([&[area], key].concat()),
            TableLayout::Kind(kind) => {
                let (height, rest) = key.split_at_checked(HEIGHT_BYTES)?;
                Some([&[CHAIN_PREFIX], height, &[kind], rest].concat())
            }
        }
    }

    /// An inclusive lower bound for the tree keys of the table's records from `from` on.
    pub(super) fn lower_bound_key(self, from: &[u8]) -> Vec<u8> {
        let mut padded = from.to_vec();
        if let TableLayout::Kind(_) = self {
            padded.resize(from.len().max(HEIGHT_BYTES), 0);
        }
        self.tree_key(&padded).expect("it is as long as a height")
    }

    /// An exclusive upper bound for the tree keys of the table's records.
    pub(super) fn upper_bound_key(self) -> Vec<u8> {
        match self {
            TableLayout::Area(area) => vec![area + 1],
            TableLayout::Kind(_) => vec![CHAIN_PREFIX + 1],
        }
    }

    /// Decides how a forward search continues when it meets the tree key `found`.
    pub(super) fn step_forward(self, found: &[u8]) -> SearchStep {
        let kind = match self.match_key(found) {
            KeyMatch::ThisTable(key) => return SearchStep::Found(key),
            KeyMatch::OutsideArea => return SearchStep::End,
            KeyMatch::OtherTable { kind } => kind,
        };
        let TableLayout::Kind(ours) = self else { return SearchStep::End };
        let mut height = [0; HEIGHT_BYTES];
        height.copy_from_slice(&found[1..=HEIGHT_BYTES]);
        let height_to_seek = if kind < ours { Some(height) } else { next_height(height) };
        match height_to_seek {
            Some(height) => {
                SearchStep::Seek([&[CHAIN_PREFIX], height.as_slice(), &[ours]].concat())
            }
            None => SearchStep::End,
        }
    }

    /// Decides how a backward search continues when it meets the tree key `found`.
    pub(super) fn step_backward(self, found: &[u8]) -> SearchStep {
        let kind = match self.match_key(found) {
            KeyMatch::ThisTable(key) => return SearchStep::Found(key),
            KeyMatch::OutsideArea => return SearchStep::End,
            KeyMatch::OtherTable { kind } => kind,
        };
        let TableLayout::Kind(ours) = self else { return SearchStep::End };
        let mut bound = found[..=HEIGHT_BYTES].to_vec();
        if kind > ours {
            bound.push(ours + 1);
        }
        SearchStep::Seek(bound)
    }

    fn match_key(self, found: &[u8]) -> KeyMatch {
        match (self, found) {
            (TableLayout::Area(area), [first, key @ ..]) if *first == area => {
                KeyMatch::ThisTable(key.to_vec())
            }
            (TableLayout::Kind(ours), [CHAIN_PREFIX, key @ ..]) => {
                match key.split_at_checked(HEIGHT_BYTES) {
                    Some((height, [kind, rest @ ..])) if *kind == ours => {
                        KeyMatch::ThisTable([height, rest].concat())
                    }
                    Some((_, [kind, ..])) => KeyMatch::OtherTable { kind: *kind },
                    _ => KeyMatch::OutsideArea,
                }
            }
            _ => KeyMatch::OutsideArea,
        }
    }
}

enum KeyMatch {
    ThisTable(Vec<u8>),
    OtherTable { kind: u8 },
    OutsideArea,
}

fn next_height(height: [u8; HEIGHT_BYTES]) -> Option<[u8; HEIGHT_BYTES]> {
    u64::from_be_bytes(height).checked_add(1).map(u64::to_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_ordered_by_height_then_table() {
        let key = |height: u64, rest: &[u8]| [&height.to_be_bytes(), rest].concat();
        let tree_key = |table, key: &[u8]| TableLayout::for_table(table).tree_key(key).unwrap();
        let tree_keys = [
            metadata_key("format"),
            tree_key(Table::Pool, b"zz"),
            tree_key(Table::Duties, b"aa"),
            tree_key(Table::Main, &key(7, b"")),
            tree_key(Table::Headers, &key(7, b"a")),
            tree_key(Table::Headers, &key(7, b"b")),
            tree_key(Table::Bodies, &key(7, b"a")),
            tree_key(Table::Main, &key(8, b"")),
        ];
        assert!(tree_keys.is_sorted(), "{tree_keys:?}");
        assert_eq!(TableLayout::for_table(Table::Main).tree_key(&[0; 7]), None);
        assert_eq!(split_tree_key(&tree_keys[4]), Some((Table::Headers, key(7, b"a"))));
        assert_eq!(
            (split_tree_key(&tree_keys[0]), parse_metadata_key(&tree_keys[0])),
            (None, Some(b"format".as_slice()))
        );
        assert_eq!(split_tree_key(&[CHAIN_PREFIX, 1, 2]), None);
    }
}

//! Further rows in `Table::OwnRecords`. They have no tables of their own, because every version that reads format 4 must accept
//! the database.

/// The first byte of their keys. In a database with all blocks, each value is one number. The others are in `pruned.rs`.
#[derive(Debug, Clone, Copy)]
#[repr(u8)]
pub(crate) enum Extra {
    /// Key of an applicant ‖ why its request to join is over → when its invitation ran out.
    EndedRequest = b'J',
    /// Digest of a snapshot's description → the members that have written it, while they are too few.
    Holders = b'a',
    /// Topic ‖ 0 ‖ height, inverted → `Agreed`.
    Snapshot = b'b',
    /// Topic → the height below which some of its records are gone.
    CallsGone = b'o',
    /// Round of a daily reading of the figures → the digest of the registry there.
    Day = b'c',
    /// Nothing → the height up to which `RecordBlock` is complete.
    Indexed = b'd',
    /// Nothing → `Filled`.
    Filled = b'e',
    /// Nothing → `Floor`.
    Floor = b'f',
    /// Nothing → `Gap`.
    Gap = b'g',
    /// One-time key of an invitation that this node has made → until when it can be used.
    Invitation = b'i',
    /// A topic or a sender ‖ 0 ‖ height of a sealed block with such a record → that of the one before, or 0.
    Term = b'k',
    /// Index of a seal → that seal with its signers.
    Link = b'l',
    /// Digest of a registry → the registry.
    Registry = b'm',
    /// Index of a seal that a block with records names → its checkpoint.
    Named = b'n',
    /// Nothing → `Swept`.
    Swept = b'p',
    /// Nothing → the index of the seal that has brought rules 2.
    Switch = b'j',
    /// Nothing → the round from which our operator's vote for rules 2 no longer counts.
    Upgrade = b'h',
    /// Height of a sealed block with records → that of the one before, or 0. These are the last rows of the table.
    RecordBlock = b'r',
}

impl Extra {
    /// The key of a row.
    pub(crate) fn key(self, rest: &[u8]) -> Vec<u8> {
        [&[self as u8], rest].concat()
    }

    /// The rest of a key, if it is of this kind.
    pub(crate) fn rest(self, key: &[u8]) -> Option<&[u8]> {
        key.strip_prefix(&[self as u8])
    }
}

//! The bytes of the sign-state file. It consists of pages of 4 KiB, and each page has everything
//! that is needed to read it. There is no I/O here.
//!
//! A page is: magic (8) ‖ format (u32) ‖ length (u32) ‖ canonical [`Content`] ‖ zeros ‖
//! H("sign-state", all before).
//!
//! Format 3, which did not know heartbeats, is read, and written again as format 4.

use hypernode_core::types::codec;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::sign::{BlockRecord, Gaps, ProtectionState, SignState, VoteRecord};
use serde::{Deserialize, Serialize};

use super::identity::Identity;

/// The size that disks write at once, flash included.
pub const PAGE_BYTES: usize = 4096;
/// Version of the page and of the state in it.
pub const FORMAT: u32 = 4;

const MAGIC: &[u8; 8] = b"hn-sign\n";
const FORMAT_OFFSET: usize = 8;
const LENGTH_OFFSET: usize = 12;
const HEAD_BYTES: usize = 16;
const CHECKSUM_OFFSET: usize = PAGE_BYTES - 32;

/// The content of one page of the sign-state file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// Grows by one with each change. The page with the higher number is the newer one.
    pub sequence: u64,
    pub network_id: Hash,
    pub public_key: PublicKey,
    pub state: SignState,
    /// The identity of the file that this page was written to, by which a copy is detected.
    pub file: Option<Identity>,
}

/// The content of a page of format 3.
#[derive(Serialize, Deserialize)]
struct OldContent {
    sequence: u64,
    network_id: Hash,
    public_key: PublicKey,
    block: Option<BlockRecord>,
    gaps: Gaps,
    vote: Option<VoteRecord>,
    protection: ProtectionState,
    file: Option<Identity>,
}

/// Why a page cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PageError {
    /// The write was torn, bits have changed, or it never was a page.
    Damaged,
    /// The page is intact, but has the format of a later version of this software.
    Newer(u32),
}

/// Encodes `content` as a page with a checksum.
pub fn encode(content: &Content) -> [u8; PAGE_BYTES] {
    let bytes = codec::encode(content);
    let length = u32::try_from(bytes.len()).expect("a content has about a hundred bytes");
    let mut page = [0; PAGE_BYTES];
    page[..FORMAT_OFFSET].copy_from_slice(MAGIC);
    page[FORMAT_OFFSET..LENGTH_OFFSET].copy_from_slice(&FORMAT.to_be_bytes());
    page[LENGTH_OFFSET..HEAD_BYTES].copy_from_slice(&length.to_be_bytes());
    page[HEAD_BYTES..HEAD_BYTES + bytes.len()].copy_from_slice(&bytes);
    let checksum = hash("sign-state", &[&page[..CHECKSUM_OFFSET]]);
    page[CHECKSUM_OFFSET..].copy_from_slice(&checksum.0);
    page
}

/// Verifies a page's checksum and decodes its content.
pub fn decode(page: &[u8; PAGE_BYTES]) -> Result<Content, PageError> {
    let (body, checksum) = page.split_at(CHECKSUM_OFFSET);
    if hash("sign-state", &[body]).0 != checksum || !body.starts_with(MAGIC) {
        return Err(PageError::Damaged);
    }

    let length = usize::try_from(u32_at(body, LENGTH_OFFSET)).map_err(|_| PageError::Damaged)?;
    let bytes = body[HEAD_BYTES..].get(..length);
    match (u32_at(body, FORMAT_OFFSET), bytes) {
        (newer, _) if newer > FORMAT => Err(PageError::Newer(newer)),
        (FORMAT, Some(bytes)) => codec::decode(bytes, bytes.len()).map_err(|_| PageError::Damaged),
        (3, Some(bytes)) => {
            let old = codec::decode::<OldContent>(bytes, bytes.len());
            old.map(Content::from).map_err(|_| PageError::Damaged)
        }
        _ => Err(PageError::Damaged),
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

impl From<OldContent> for Content {
    fn from(old: OldContent) -> Content {
        let OldContent { sequence, network_id, public_key, block, gaps, vote, protection, file } =
            old;
        let state = SignState { block, gaps, vote, heartbeat: None, protection };
        Content { sequence, network_id, public_key, state, file }
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::{Round, Slot};
    use hypernode_core::types::hash::BlockHash;

    use super::*;

    fn content() -> Content {
        Content {
            sequence: 300,
            network_id: Hash([1; 32]),
            public_key: PublicKey([2; 32]),
            state: SignState::default(),
            file: Some(Identity::Born(7)),
        }
    }

    fn sealed(mut page: [u8; PAGE_BYTES]) -> [u8; PAGE_BYTES] {
        let checksum = hash("sign-state", &[&page[..CHECKSUM_OFFSET]]);
        page[CHECKSUM_OFFSET..].copy_from_slice(&checksum.0);
        page
    }

    #[test]
    fn page_with_changed_bit_is_refused() {
        let page = encode(&content());
        assert_eq!(decode(&page), Ok(content()));
        for at in 0..PAGE_BYTES {
            let mut flipped = page;
            flipped[at] ^= 1 << (at % 8);
            assert_eq!(decode(&flipped), Err(PageError::Damaged), "byte {at}");
        }
    }

    #[test]
    fn page_with_valid_checksum_but_bad_fields_is_refused() {
        let page = encode(&content());
        let mut newer = page;
        newer[11] = 5;
        assert_eq!(decode(&sealed(newer)), Err(PageError::Newer(5)));
        let mut older = page;
        older[11] = 0;
        assert_eq!(decode(&sealed(older)), Err(PageError::Damaged));
        for length in [0, 1, 4064, u32::MAX] {
            let mut wrong = page;
            wrong[12..16].copy_from_slice(&length.to_be_bytes());
            assert_eq!(decode(&sealed(wrong)), Err(PageError::Damaged), "length {length}");
        }
    }

    #[test]
    fn page_of_the_format_before_keeps_all_that_was_signed() {
        let Content { sequence, network_id, public_key, file, .. } = content();
        let hash = BlockHash(Hash([7; 32]));
        let block = Some(BlockRecord { round: Round(300), slot: Slot(4), hash });
        let (gaps, protection) = (Gaps::default(), ProtectionState::Waiting);
        let vote = None;
        let old =
            OldContent { sequence, network_id, public_key, block, gaps, vote, protection, file };
        let bytes = codec::encode(&old);
        let mut page = [0; PAGE_BYTES];
        page[..8].copy_from_slice(MAGIC);
        page[11] = 3;
        page[15] = u8::try_from(bytes.len()).expect("short");
        page[HEAD_BYTES..HEAD_BYTES + bytes.len()].copy_from_slice(&bytes);
        let state = SignState { block, protection, ..SignState::default() };
        assert_eq!(decode(&sealed(page)), Ok(Content { state, ..content() }));
    }
}

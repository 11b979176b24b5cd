//! Encodes calls as the text of a record: postcard in base64. Many calls share one record.

use std::time::{SystemTime, UNIX_EPOCH};

use ct_codecs::{Base64, Encoder};
use serde::{Deserialize, Serialize};

use crate::encoding::{StateRoot, decode_base64, encode};
use crate::group::{CallGroup, Signature};
use crate::limit::CALL_BYTES_MAX;

/// How the idempotency key of a write with urgent calls begins. The node then keeps the end of its
/// quota free for the next ones.
pub const URGENT_KEY_PREFIX: &str = "hypernode-urgent-";
/// The most bytes that an encoded [`Part`] needs in addition to its payload.
const PART_OVERHEAD_BYTES: usize = 20;
/// The most bytes of an entry that one [`Part`] carries.
pub const PART_PAYLOAD_BYTES: usize = CALL_BYTES_MAX - PART_OVERHEAD_BYTES;

/// A random id that distinguishes a batch from the other batches of its sender.
pub type Nonce = [u8; 16];

/// The calls of one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    pub nonce: Nonce,
    /// The Unix time on the sender's clock. It is included because a block can be dated back.
    pub time_ms: u64,
    pub entries: Vec<Entry>,
}

/// One item of a batch: a call for the program, or an instruction for the runner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    Call(Vec<u8>),
    /// Does nothing. Once it has run, so has every call that was final before it was written.
    Barrier,
    /// An unsigned group of calls from a gateway.
    Numbered(CallGroup),
    /// Each member computes the root of its state after this record, if the state has changed.
    Mark,
    /// The state root that the sender computed for the mark at this height.
    Root(u64, StateRoot),
    /// A signed group of calls from a gateway. Only valid after the switch.
    Signed(CallGroup, Signature),
    /// A piece of an entry that does not fit into one record. Only valid after the switch.
    Part(Part),
}

/// A piece of an encoded entry. The entry runs when its last piece arrives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Identifies the entry that this part belongs to.
    pub id: u64,
    pub number: u16,
    pub is_last: bool,
    pub bytes: Vec<u8>,
}

impl Entry {
    /// Whether only the rules after the switch know this entry. Before the switch, a record with such
    /// an entry is skipped.
    pub fn needs_rules_switch(&self) -> bool {
        matches!(self, Entry::Signed(..) | Entry::Part(_))
    }

    /// Whether the entry has calls, and all of them pass this test.
    pub fn has_only_calls(&self, test: fn(&[u8]) -> bool) -> bool {
        match self {
            Entry::Call(call) => test(call),
            Entry::Numbered(group) | Entry::Signed(group, _) => {
                !group.calls.is_empty() && group.calls.iter().all(|call| test(call))
            }
            Entry::Barrier | Entry::Mark | Entry::Root(..) | Entry::Part(_) => false,
        }
    }

    /// Whether the entry can be written without parts.
    pub fn fits_record(&self) -> bool {
        match self {
            Entry::Call(call) => call.len() <= CALL_BYTES_MAX,
            entry => entry.bytes() <= CALL_BYTES_MAX,
        }
    }

    /// Decodes the joined parts of an entry. Returns `None` unless it is a call or a valid group.
    pub fn from_parts(bytes: &[u8]) -> Option<Entry> {
        let (kind, rest) = postcard::take_from_bytes::<u32>(bytes).ok()?;
        let is_call = kind == 0;
        if !is_call && CallGroup::has_too_many_calls(rest) {
            return None;
        }
        let entry = postcard::from_bytes(bytes).ok()?;
        matches!(entry, Entry::Call(_) | Entry::Numbered(_) | Entry::Signed(..)).then_some(entry)
    }

    /// The entry itself if it fits a record, and otherwise its parts.
    pub fn split(self, id: u64) -> Vec<Entry> {
        if self.fits_record() {
            return vec![self];
        }
        let whole = encode(&self);
        let last = (whole.len() - 1) / PART_PAYLOAD_BYTES;
        let parts = whole.chunks(PART_PAYLOAD_BYTES).zip(0u16..).map(|(bytes, number)| {
            let is_last = usize::from(number) == last;
            Entry::Part(Part { id, number, is_last, bytes: bytes.to_vec() })
        });
        parts.collect()
    }

    /// An upper bound on the encoded size. Entries that add up to `CALL_BYTES_MAX` fit one record.
    pub fn bytes(&self) -> usize {
        match self {
            Entry::Call(bytes) => bytes.len() + 4,
            Entry::Numbered(group) => group.bytes(),
            Entry::Barrier | Entry::Mark => 1,
            Entry::Root(..) => 48,
            Entry::Signed(group, _) => group.bytes() + size_of::<Signature>(),
            Entry::Part(part) => part.bytes.len() + PART_OVERHEAD_BYTES,
        }
    }
}

impl Batch {
    /// Creates a batch with a random nonce and the current time.
    pub fn new(entries: Vec<Entry>) -> Batch {
        Batch { nonce: random_nonce(), time_ms: now_ms(), entries }
    }

    /// The key by which the node recognises a repeated request, and writes the batch only once.
    pub fn idempotency_key(&self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.nonce))
    }

    /// The text of its record.
    pub fn to_text(&self) -> String {
        Base64::encode_to_string(encode(self)).expect("it is short")
    }

    /// Returns `None` if the text is not a batch. Every member skips such a record.
    pub fn parse(text: &str) -> Option<Batch> {
        postcard::from_bytes(&decode_base64(text)?).ok()
    }
}

#[allow(clippy::disallowed_methods, reason = "no program sees it")]
fn random_nonce() -> Nonce {
    let mut nonce = Nonce::default();
    getrandom::fill(&mut nonce).expect("Linux has random bytes");
    nonce
}

/// This machine's clock, in Unix milliseconds.
#[allow(clippy::disallowed_methods, reason = "programs see it only in a sealed call")]
pub fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_call_fits_a_record() {
        let entries = vec![Entry::Call(vec![0xff; CALL_BYTES_MAX])];
        let batch = Batch { nonce: [0xff; 16], time_ms: u64::MAX, entries };
        assert!(batch.to_text().len() <= 60 * 1024);
        assert_eq!(Batch::parse(&batch.to_text()), Some(batch));
    }
}

//! The text of a record with calls: postcard in base64. Many calls share a record, and so a signature.

use std::time::{SystemTime, UNIX_EPOCH};

use ct_codecs::{Base64, Decoder, Encoder};
use serde::{Deserialize, Serialize};

use crate::ranges::{Numbered, Signature};
use crate::snapshot::Root;

/// The longest call. A record has 60 KiB, which are 45 KiB before base64.
pub const CALL_BYTES_MAX: usize = 45 * 1024 - 64;
/// What a part takes beside its bytes, and how many of those fit a record.
const PART_HEAD_BYTES: usize = 20;
pub(crate) const PART_BYTES: usize = CALL_BYTES_MAX - PART_HEAD_BYTES;

/// Tells a batch from all others of its sender.
pub(crate) type Nonce = [u8; 16];

/// The calls of one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch {
    pub nonce: Nonce,
    /// By the sender's clock, since a block can be dated back.
    pub time_ms: u64,
    pub entries: Vec<Entry>,
}

/// Something to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Entry {
    Call(Vec<u8>),
    /// Does nothing. When it has run, so has all that was final before it was written.
    Barrier,
    /// Calls of a gateway.
    Numbered(Numbered),
    /// Each member computes the root of its state after this record, if the state has changed.
    Mark,
    /// The sender's root at the mark of this height.
    Root(u64, Root),
    /// From the switch on: calls of a gateway that has a key.
    Signed(Numbered, Signature),
    /// From the switch on: a part of an entry that does not fit a record. The entry runs with its last part.
    Part(Part),
}

/// Some bytes of an encoded entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The same in all parts of one entry.
    pub(crate) id: u64,
    pub(crate) number: u16,
    pub(crate) is_last: bool,
    pub(crate) bytes: Vec<u8>,
}

impl Entry {
    /// Whether release 0.2.0 does not know it. Before the switch a record with such an entry is skipped, as that release does.
    pub(crate) fn is_new(&self) -> bool {
        matches!(self, Entry::Signed(..) | Entry::Part(_))
    }

    /// The entry itself if it fits a record, and otherwise its parts.
    pub fn split(self, id: u64) -> Vec<Entry> {
        if !self.is_new() || self.bytes() <= CALL_BYTES_MAX {
            return vec![self];
        }
        let whole = postcard::to_stdvec(&self).expect("it is plain data");
        let last = (whole.len() - 1) / PART_BYTES;
        let part = |(bytes, number): (&[u8], u16)| {
            let is_last = usize::from(number) == last;
            Entry::Part(Part { id, number, is_last, bytes: bytes.to_vec() })
        };
        whole.chunks(PART_BYTES).zip(0..).map(part).collect()
    }

    /// What it takes in a batch at most, so that entries of `CALL_BYTES_MAX` in all fit.
    pub fn bytes(&self) -> usize {
        match self {
            Entry::Call(bytes) => bytes.len() + 4,
            Entry::Numbered(group) => group.bytes(),
            Entry::Barrier | Entry::Mark => 1,
            Entry::Root(..) => 48,
            Entry::Signed(group, _) => group.bytes() + size_of::<Signature>(),
            Entry::Part(part) => part.bytes.len() + PART_HEAD_BYTES,
        }
    }
}

impl Batch {
    /// One that is to be written now.
    pub fn new(entries: Vec<Entry>) -> Batch {
        Batch { nonce: nonce(), time_ms: now_ms(), entries }
    }

    /// With it, the node writes the batch once.
    pub fn key(&self) -> String {
        format!("{:032x}", u128::from_be_bytes(self.nonce))
    }

    pub fn to_text(&self) -> String {
        let bytes = postcard::to_stdvec(self).expect("it is plain data");
        Base64::encode_to_string(bytes).expect("it is short")
    }

    /// Nothing if it is none. Every member skips such a record.
    pub fn parse(text: &str) -> Option<Batch> {
        postcard::from_bytes(&Base64::decode_to_vec(text, None).ok()?).ok()
    }
}

#[allow(clippy::disallowed_methods, reason = "no program sees it")]
fn nonce() -> Nonce {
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

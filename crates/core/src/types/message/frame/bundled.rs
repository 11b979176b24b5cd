//! The two kinds of frame that carry several messages (`docs/protocol.md` §11). The body of each is a
//! string of bytes, whose start says which message it is. A new message gets a kind of its own.
//!
//! What cannot be read inside such a frame is skipped, since it may belong to a later version.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::types::codec;
use crate::types::message::PeerMessage;
use crate::types::message::compact::CompactMessage;
use crate::types::message::trust::TrustMessage;

// Kind 113 also carries `LineVerdicts`, whose bytes never begin like these two markers.
pub(super) const STARTING_OVER: &[u8] = b"starting over";
const BOARD_NAME_PREFIX: &[u8] = b"board name:";

// Kind 114 also carries the URL of `Mailbox`. These two bytes occur in no UTF-8 text.
const COMPACT_PREFIX: u8 = 0xfe;
const TRUST_PREFIX: u8 = 0xff;

pub(super) fn encode_board_name(name: &str) -> Vec<u8> {
    [BOARD_NAME_PREFIX, name.as_bytes()].concat()
}

pub(super) fn encode_compact(message: &CompactMessage) -> Vec<u8> {
    codec::encode_with_prefix(&[COMPACT_PREFIX], message)
}

pub(super) fn encode_trust(message: &TrustMessage) -> Vec<u8> {
    codec::encode_with_prefix(&[TRUST_PREFIX], message)
}

pub(super) fn decode_kind_113(bytes: Vec<u8>) -> Option<PeerMessage> {
    if let Some(name) = bytes.strip_prefix(BOARD_NAME_PREFIX) {
        return String::from_utf8(name.to_vec()).ok().map(PeerMessage::BoardName);
    }
    Some(if bytes == STARTING_OVER {
        PeerMessage::StartingOver
    } else {
        PeerMessage::LineVerdicts(bytes)
    })
}

pub(super) fn decode_kind_114(bytes: Vec<u8>) -> Option<PeerMessage> {
    match bytes.split_first() {
        Some((&COMPACT_PREFIX, rest)) => {
            decode(rest).filter(CompactMessage::is_within_limits).map(PeerMessage::Compact)
        }
        Some((&TRUST_PREFIX, rest)) => {
            decode(rest).filter(TrustMessage::is_within_limits).map(PeerMessage::Trust)
        }
        _ => String::from_utf8(bytes).ok().map(PeerMessage::Mailbox),
    }
}

fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    codec::decode(bytes, bytes.len()).ok()
}

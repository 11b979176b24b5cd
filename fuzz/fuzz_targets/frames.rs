//! Fuzzes the decoder of a peer's stream. The messages and the error must not depend on how the
//! stream is split. The first byte chooses the size of the pieces and the number of open requests.

#![no_main]

use hypernode_core::types::clock::{Height, SealIndex};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::point::Point;
use hypernode_node::net::frame::{DecodeError, ExpectedResponses, FrameDecoder};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Some((choices, stream)) = bytes.split_first() else { return };
    let asked = usize::from(choices >> 6);
    let (whole, end) = cut(stream, stream.len().max(1), asked);
    let (pieces, same_end) = cut(stream, usize::from(choices & 0x3f) + 1, asked);
    assert_eq!((whole, end), (pieces, same_end));
});

/// The messages of a stream, and why it ended early.
fn cut(
    stream: &[u8],
    piece: usize,
    asked: usize,
) -> (Vec<(PeerMessage, u32)>, Option<DecodeError>) {
    let owed = ExpectedResponses::default();
    let above = Point { height: Height(1), hash: BlockHash(Hash([1; 32])) };
    for _ in 0..asked {
        owed.asked(&PeerMessage::WantHeaders { request: 1, above });
        owed.asked(&PeerMessage::WantBodies { request: 1, points: vec![above] });
        owed.asked(&PeerMessage::WantSeals { request: 1, after: SealIndex::GENESIS });
        owed.asked(&PeerMessage::WantState { request: 1, index: SealIndex(1), part: 0 });
    }
    let mut decoder = FrameDecoder::new(owed);
    let mut messages = Vec::new();
    for piece in stream.chunks(piece) {
        decoder.push(piece);
        loop {
            match decoder.take() {
                Ok(Some(message)) => messages.push(message),
                Ok(None) => break,
                Err(error) => return (messages, Some(error)),
            }
        }
    }
    (messages, None)
}

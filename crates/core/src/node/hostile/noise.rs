//! Draws frames of any kind by decoding noise, so that a new kind or variant is tried without a
//! line here. Their signatures are invalid.

use std::rc::Rc;

use crate::contract::event::{Input, PeerId};
use crate::types::codec::{self, CodecError};
use crate::types::message::{FRAME_HEAD, FrameError, KIND_LATER, PeerMessage, body_max};
use crate::types::rng::Rng;

const NOISE_BYTES: usize = 600;
const ATTEMPTS_MAX: usize = 10_000;

/// What a frame carries. The last two travel inside a frame's bytes, which noise rarely hits.
#[derive(Debug, Clone, Copy)]
pub(super) enum Content {
    Kind(u8),
    Compact,
    Trust,
}

impl Content {
    pub(super) fn all() -> Vec<Content> {
        let is_known = |kind: &u8| match *kind {
            ..KIND_LATER => body_max(*kind).is_ok(),
            kind => !PeerMessage::is_skipped(kind),
        };
        let kinds = (0..=u8::MAX).filter(is_known).map(Content::Kind);
        kinds.chain([Content::Compact, Content::Trust]).collect()
    }
}

/// Draws a well-formed frame from this peer. The `familiar` values, such as a member's key, are
/// mixed in, since a node drops most messages about things that it has never heard of.
pub(super) fn draw(content: Content, peer: PeerId, familiar: &[Vec<u8>], rng: &mut Rng) -> Input {
    let attempt = |_| {
        let noise = draw_noise(familiar, rng);
        let frame = match content {
            Content::Kind(kind) => return decode_start(kind, &noise, peer),
            Content::Compact => PeerMessage::Compact(codec::decode_start(&noise).ok()?),
            Content::Trust => PeerMessage::Trust(codec::decode_start(&noise).ok()?),
        };
        decode(frame.kind(), &frame.to_frame()[FRAME_HEAD..], peer).ok()
    };
    (0..ATTEMPTS_MAX).find_map(attempt).unwrap_or_else(|| panic!("no noise is {content:?}"))
}

/// Small numbers give short lists and valid variants, and the largest ones provoke overflows.
fn draw_noise(familiar: &[Vec<u8>], rng: &mut Rng) -> Vec<u8> {
    let largest = [codec::encode(&u16::MAX), codec::encode(&u32::MAX), codec::encode(&u64::MAX)];

    let mut noise = Vec::new();
    while noise.len() < NOISE_BYTES {
        match rng.below(8) {
            0..=2 => noise.extend(codec::encode(&rng.below(2))),
            3 | 4 => noise.extend(codec::encode(&rng.below(12))),
            5 => noise.extend(&largest[rng.index(largest.len())]),
            _ => noise.extend(&familiar[rng.index(familiar.len())]),
        }
    }
    noise
}

/// Decodes the shortest start of the noise that is a whole body, if there is one.
fn decode_start(kind: u8, noise: &[u8], peer: PeerId) -> Option<Input> {
    let is_incomplete = |length: &usize| {
        let decoded = decode(kind, &noise[..*length], peer);
        matches!(decoded, Err(FrameError::Body { error: CodecError::Malformed, .. }))
    };
    if is_incomplete(&noise.len()) {
        return None;
    }

    let length = Vec::from_iter(0..noise.len()).partition_point(is_incomplete);
    decode(kind, &noise[..length], peer).ok()
}

fn decode(kind: u8, body: &[u8], peer: PeerId) -> Result<Input, FrameError> {
    let bytes = u32::try_from(FRAME_HEAD + body.len()).expect("short");
    let message = PeerMessage::from_body(kind, body)?.ok_or(FrameError::Kind(kind))?;
    Ok(Input::Received { peer, message: Rc::new(message), bytes })
}

//! Turns messages into frames and back: `kind u8 ‖ length u32 ‖ postcard body` (`docs/protocol.md` §11).
//!
//! The kind comes first, and each kind has a limit. So a frame that is too long is refused before memory is reserved for its
//! body. Kinds from 64 up may be unknown to a peer: a node skips those that it does not know.

use std::fmt;

use super::past::{BASE_SEALS_MAX, OLD_BLOCKS_MAX, PastAnswer};
use super::{
    BLOCK_IDS_MAX, BODIES_MAX, HEADERS_MAX, IDS_MAX, LOCATOR_MAX, Message, QUORUM_BYTES_MAX,
    RECOVERIES_BYTES_MAX, REVOCATIONS_MAX, SEALS_BYTES_MAX, SEALS_MAX, STATE_PART_BYTES, VOTES_MAX,
};
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::codec::{self, CodecError};
use crate::types::member_test::{BANDWIDTH_BYTES, TestAnswer, TestMessage};
use crate::types::seal::{Quorum, Seal};
use crate::types::watch::{WATCHERS_MAX, WatchMessage};

/// Bytes before the body of a frame.
pub const FRAME_HEAD: usize = 5;
/// From this kind on, one that is unknown is skipped instead of refused.
pub const KIND_LATER: u8 = 64;

/// The longest body of most kinds. Only answers, proposals and prepare quorums may be longer.
const CONTROL_MAX: usize = 64 * 1024;
const HEADERS_BYTES_MAX: usize = 1024 * 1024;
pub const BODIES_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Why a frame is refused; the connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameError {
    /// Its kind is below 64 and does not exist.
    Kind(u8),
    /// It is longer than its kind allows.
    TooLong { kind: u8, length: u32 },
    /// The body is not the canonical form of its kind, or a list is too long.
    Body { kind: u8, error: CodecError },
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FrameError::Kind(kind) => write!(f, "a frame of unknown kind {kind}"),
            FrameError::TooLong { kind, length } => {
                write!(f, "a frame of kind {kind} with {length} bytes, more than its limit")
            }
            FrameError::Body { kind, error } => write!(f, "a frame of kind {kind}: {error}"),
        }
    }
}

impl std::error::Error for FrameError {}

/// The most bytes that the body of a kind may have. We do not know the limits of later kinds, and skip them up to the usual
/// limit.
pub fn body_max(kind: u8) -> Result<usize, FrameError> {
    match kind {
        1..=6 | 8 | 9 | 11..=13 | 15 | 16 | 18..=20 | 22 | 24 | 26..=31 => Ok(CONTROL_MAX),
        14 => Ok(HEADERS_BYTES_MAX),
        17 | 21 => Ok(QUORUM_BYTES_MAX),
        23 | 25 => Ok(SEALS_BYTES_MAX),
        7 | 10 | 101 => Ok(BODIES_BYTES_MAX),
        KIND_LATER.. => Ok(CONTROL_MAX),
        _ => Err(FrameError::Kind(kind)),
    }
}

/// Kind and body length from the head of a frame, within the limits.
pub fn parse_head(head: [u8; FRAME_HEAD]) -> Result<(u8, usize), FrameError> {
    let kind = head[0];
    let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
    match usize::try_from(length) {
        Ok(size) if size <= body_max(kind)? => Ok((kind, size)),
        _ => Err(FrameError::TooLong { kind, length }),
    }
}

impl Message {
    /// Whether frames of this kind are skipped unread.
    pub fn is_skipped(kind: u8) -> bool {
        kind >= KIND_LATER && !matches!(kind, 96..=103)
    }

    /// The whole frame.
    pub fn to_frame(&self) -> Vec<u8> {
        // The length in the head is filled in afterwards.
        let head = [self.kind(), 0, 0, 0, 0];
        let mut frame = match self {
            Message::Hello(hello) => codec::encode_after(&head, hello),
            Message::Ping { nonce } => codec::encode_after(&head, nonce),
            Message::Pong { nonce, clock } => codec::encode_after(&head, &(nonce, clock)),
            Message::Tip(tip) => codec::encode_after(&head, tip),
            Message::Have(ids) | Message::Want(ids) => codec::encode_after(&head, ids),
            Message::Messages(list) => codec::encode_after(&head, list),
            Message::NewBlock { header, ids } => codec::encode_after(&head, &(header, ids)),
            Message::WantBodies { request, points } => {
                codec::encode_after(&head, &(request, points))
            }
            Message::Bodies { request, bodies } => codec::encode_after(&head, &(request, bodies)),
            Message::Find { request, locator } => codec::encode_after(&head, &(request, locator)),
            Message::Intersect { request, point } => codec::encode_after(&head, &(request, point)),
            Message::WantHeaders { request, above } => {
                codec::encode_after(&head, &(request, above))
            }
            Message::WantAncestors { request, of } => codec::encode_after(&head, &(request, of)),
            Message::Headers { request, headers } => {
                codec::encode_after(&head, &(request, headers))
            }
            Message::Gone { request } => codec::encode_after(&head, request),
            Message::Bye(reason) => codec::encode_after(&head, reason),
            Message::Proposal(proposal) => codec::encode_after(&head, proposal),
            Message::Vote(vote) => codec::encode_after(&head, vote),
            Message::WantVotes { index, view, prepares, commits } => {
                codec::encode_after(&head, &(index, view, prepares, commits))
            }
            Message::Votes(votes) => codec::encode_after(&head, votes),
            Message::Prepared(quorum) => codec::encode_after(&head, quorum),
            Message::WantSeals { request, after } => codec::encode_after(&head, &(request, after)),
            Message::Seals { request, seals } => codec::encode_after(&head, &(request, seals)),
            Message::WantState { request, index, part } => {
                codec::encode_after(&head, &(request, index, part))
            }
            Message::State { request, bytes_total, bytes } => {
                codec::encode_after(&head, &(request, bytes_total, bytes))
            }
            Message::Addresses(message) => codec::encode_after(&head, message),
            Message::Join(request) => codec::encode_after(&head, request),
            Message::Joined { verdict, definition } => {
                codec::encode_after(&head, &(verdict, definition))
            }
            Message::Watch(message) => codec::encode_after(&head, message),
            Message::Test(message) => codec::encode_after(&head, message),
            Message::Sending(sending) => codec::encode_after(&head, sending),
            Message::Revoked(list) => codec::encode_after(&head, list),
            Message::Recoveries(text) => codec::encode_after(&head, text),
            Message::Floor(height) => codec::encode_after(&head, height),
            Message::WantPast { request, question } => {
                codec::encode_after(&head, &(request, question))
            }
            Message::Past { request, answer } => codec::encode_after(&head, &(request, answer)),
            Message::Cold(message) => codec::encode_after(&head, message),
            Message::Space(message) => codec::encode_after(&head, message),
        };
        let length = u32::try_from(frame.len() - FRAME_HEAD).expect("limits are far below 4 GiB");
        frame[1..FRAME_HEAD].copy_from_slice(&length.to_be_bytes());
        frame
    }

    /// Decodes a message. None if its kind belongs to a later version.
    pub fn from_body(kind: u8, body: &[u8]) -> Result<Option<Message>, FrameError> {
        let max = body_max(kind)?;
        let message =
            Message::decode(kind, body, max).map_err(|error| FrameError::Body { kind, error })?;
        match message {
            Some(message) if !message.lists_fit() => {
                Err(FrameError::Body { kind, error: CodecError::TooLong })
            }
            message => Ok(message),
        }
    }

    fn decode(kind: u8, body: &[u8], max: usize) -> Result<Option<Message>, CodecError> {
        Ok(Some(match kind {
            1 => Message::Hello(codec::decode(body, max)?),
            2 => Message::Ping { nonce: codec::decode(body, max)? },
            3 => {
                let (nonce, clock) = codec::decode(body, max)?;
                Message::Pong { nonce, clock }
            }
            4 => Message::Tip(codec::decode(body, max)?),
            5 => Message::Have(codec::decode(body, max)?),
            6 => Message::Want(codec::decode(body, max)?),
            7 => Message::Messages(codec::decode(body, max)?),
            8 => {
                let (header, ids) = codec::decode(body, max)?;
                Message::NewBlock { header, ids }
            }
            9 => {
                let (request, points) = codec::decode(body, max)?;
                Message::WantBodies { request, points }
            }
            10 => {
                // An empty body takes one byte in a frame and 24 in memory. A frame of 2 MiB could so fill 50 MiB, so the bodies
                // are counted before they are decoded.
                count(body, BODIES_MAX)?;
                let (request, bodies) = codec::decode(body, max)?;
                Message::Bodies { request, bodies }
            }
            11 => codec::decode(body, max)
                .map(|(request, locator)| Message::Find { request, locator })?,
            12 => codec::decode(body, max)
                .map(|(request, point)| Message::Intersect { request, point })?,
            13 => codec::decode(body, max)
                .map(|(request, above)| Message::WantHeaders { request, above })?,
            14 => codec::decode(body, max)
                .map(|(request, headers)| Message::Headers { request, headers })?,
            15 => Message::Gone { request: codec::decode(body, max)? },
            16 => Message::Bye(codec::decode(body, max)?),
            17 => Message::Proposal(codec::decode(body, max)?),
            18 => Message::Vote(codec::decode(body, max)?),
            19 => {
                let (index, view, prepares, commits) = codec::decode(body, max)?;
                Message::WantVotes { index, view, prepares, commits }
            }
            20 => Message::Votes(codec::decode(body, max)?),
            21 => Message::Prepared(codec::decode(body, max)?),
            22 => {
                let (request, after) = codec::decode(body, max)?;
                Message::WantSeals { request, after }
            }
            23 => {
                // Seals take more memory than bytes in the frame, so they are counted first, too. Other lists need no such care.
                count(body, SEALS_MAX)?;
                let (request, seals) = codec::decode(body, max)?;
                Message::Seals { request, seals }
            }
            24 => {
                let (request, index, part) = codec::decode(body, max)?;
                Message::WantState { request, index, part }
            }
            25 => {
                let (request, bytes_total, bytes) = codec::decode(body, max)?;
                Message::State { request, bytes_total, bytes }
            }
            26 => Message::Addresses(codec::decode(body, max)?),
            27 => Message::Join(codec::decode(body, max)?),
            28 => codec::decode(body, max)
                .map(|(verdict, definition)| Message::Joined { verdict, definition })?,
            29 => Message::Watch(codec::decode(body, max)?),
            30 => Message::Test(codec::decode(body, max)?),
            31 => codec::decode(body, max)
                .map(|(request, of)| Message::WantAncestors { request, of })?,
            _ => return Message::decode_optional(kind, body, max),
        }))
    }

    /// Decodes a kind that older versions skip.
    fn decode_optional(kind: u8, body: &[u8], max: usize) -> Result<Option<Message>, CodecError> {
        Ok(Some(match kind {
            96 => Message::Sending(codec::decode(body, max)?),
            97 => Message::Revoked(codec::decode(body, max)?),
            98 => Message::Recoveries(codec::decode(body, max)?),
            99 => Message::Floor(codec::decode(body, max)?),
            100 => codec::decode(body, max)
                .map(|(request, question)| Message::WantPast { request, question })?,
            101 => codec::decode(body, max)
                .map(|(request, answer)| Message::Past { request, answer })?,
            102 => Message::Space(codec::decode(body, max)?),
            103 => Message::Cold(codec::decode(body, max)?),
            _ => return Ok(None),
        }))
    }

    /// Whether no list in the message is longer than it may be.
    fn lists_fit(&self) -> bool {
        match self {
            Message::Have(ids) | Message::Want(ids) => (1..=IDS_MAX).contains(&ids.len()),
            Message::Messages(list) => list.len() <= IDS_MAX,
            Message::NewBlock { ids, .. } => ids.len() <= BLOCK_IDS_MAX,
            Message::WantBodies { points, .. } => (1..=BODIES_MAX).contains(&points.len()),
            Message::Bodies { bodies, .. } => (1..=BODIES_MAX).contains(&bodies.len()),
            Message::Find { locator, .. } => (1..=LOCATOR_MAX).contains(&locator.len()),
            Message::Headers { headers, .. } => headers.len() <= HEADERS_MAX,
            Message::WantVotes { prepares, commits, .. } => {
                prepares.len() <= REGISTRY_MAX / 8 && commits.len() <= REGISTRY_MAX / 8
            }
            Message::Votes(votes) => votes.len() <= VOTES_MAX,
            Message::Proposal(proposal) => proposal.prepared.as_ref().is_none_or(fits),
            Message::Prepared(quorum) => fits(quorum),
            Message::Seals { seals, .. } => seals.len() <= SEALS_MAX && seals.iter().all(seal_fits),
            Message::State { bytes, .. } => bytes.len() <= STATE_PART_BYTES,
            Message::Addresses(message) => message.is_within_limits(),
            Message::Watch(message) => match &**message {
                WatchMessage::Entrust(order) => order.watchers.len() <= WATCHERS_MAX,
                WatchMessage::Search { .. } | WatchMessage::LifeSign(_) | WatchMessage::Told(_) => {
                    true
                }
            },
            Message::Test(TestMessage::Answer { answer: TestAnswer::Solution(bytes), .. }) => {
                bytes.len() <= BANDWIDTH_BYTES
            }
            Message::Recoveries(text) => text.len() <= RECOVERIES_BYTES_MAX,
            Message::Revoked(list) => list.len() <= REVOCATIONS_MAX,
            Message::Past { answer, .. } => match &**answer {
                PastAnswer::Link { certificate, voters, .. } => {
                    fits(certificate) && voters.len() <= REGISTRY_MAX
                }
                PastAnswer::Base(base) => {
                    base.certificates.len() <= BASE_SEALS_MAX && base.certificates.iter().all(fits)
                }
                PastAnswer::Blocks { blocks, .. } => blocks.len() <= OLD_BLOCKS_MAX,
            },
            Message::Hello(_)
            | Message::Floor(_)
            | Message::Space(_)
            | Message::Cold(_)
            | Message::WantPast { .. }
            | Message::Sending(_)
            | Message::Test(_)
            | Message::Ping { .. }
            | Message::Pong { .. }
            | Message::Tip(_)
            | Message::Intersect { .. }
            | Message::WantHeaders { .. }
            | Message::WantAncestors { .. }
            | Message::Gone { .. }
            | Message::Vote(_)
            | Message::WantSeals { .. }
            | Message::WantState { .. }
            | Message::Join(_)
            | Message::Joined { .. }
            | Message::Bye(_) => true,
        }
    }
}

/// Refuses a body whose list has more than `max` entries, before the list is decoded. The list must come after the request
/// number.
fn count(body: &[u8], max: usize) -> Result<(), CodecError> {
    let (_, count): (u32, usize) = codec::decode_start(body)?;
    if count > max { Err(CodecError::TooLong) } else { Ok(()) }
}

fn fits(quorum: &Quorum) -> bool {
    quorum.voters.len() <= REGISTRY_MAX / 8 && quorum.signatures.len() <= REGISTRY_MAX
}

fn seal_fits(seal: &Seal) -> bool {
    fits(&seal.certificate)
        && seal.registry.as_ref().is_none_or(|registry| registry.len() <= REGISTRY_MAX)
        && seal.voters.as_ref().is_none_or(|voters| voters.len() <= REGISTRY_MAX)
}

//! Turns messages into frames and back: `kind u8 ‖ length u32 ‖ postcard body`
//! (`docs/protocol.md` §11).
//!
//! The kind comes first, and each kind has a limit. So a frame that is too long is refused before
//! memory is reserved for its body. Later versions may add kinds from 64 up, so a node skips an
//! unknown frame of such a kind.
//!
//! Each message has a kind of its own, except those in `frame/bundled.rs`.

mod bundled;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::past::{OLD_BLOCKS_PER_ANSWER_MAX, PastAnswer, SEALS_PER_BASE_MAX};
use super::{
    BODIES_MAX, HEADERS_MAX, IDS_MAX, LOCATOR_MAX, PUSHED_RECORDS_MAX, PeerMessage,
    QUORUM_BYTES_MAX, RECOVERIES_BYTES_MAX, REVOCATIONS_PER_MESSAGE_MAX, SEALS_BYTES_MAX,
    SEALS_MAX, STATE_PART_BYTES, TX_IDS_PER_BLOCK_MAX, VOTES_MAX,
};
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::codec::{self, CodecError};
use crate::types::member_test::{BANDWIDTH_BYTES, TestAnswer, TestMessage};
use crate::types::seal::{Quorum, Seal};
use crate::types::tx::Body;
use crate::types::watch::{WATCHERS_MAX, WatchMessage};

/// The length of a frame's head in bytes: one for the kind and four for the body's length.
pub const FRAME_HEAD: usize = 5;
/// Unknown frames of this kind or a higher one are skipped. Unknown lower kinds are an error.
pub const KIND_LATER: u8 = 64;

/// The longest body of most kinds. Only answers, proposals, prepare quorums and restarts may be
/// longer.
const CONTROL_BODY_BYTES_MAX: usize = 64 * 1024;
const HEADERS_BYTES_MAX: usize = 1024 * 1024;
pub const BODIES_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Why a frame is refused; the connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The frame's kind is unknown, and too low to be skipped.
    #[error("a frame of unknown kind {0}")]
    Kind(u8),
    /// The frame is longer than its kind allows.
    #[error("a frame of kind {kind} with {length} bytes, more than its limit")]
    TooLong { kind: u8, length: u32 },
    /// The body is not the canonical form of its kind, or a list is too long.
    #[error("a frame of kind {kind}: {error}")]
    Body { kind: u8, error: CodecError },
}

/// The most bytes that the body of a kind may have. Kinds that later versions add are skipped, and
/// have the limit of control frames.
pub fn body_max(kind: u8) -> Result<usize, FrameError> {
    match kind {
        1..=6 | 8 | 9 | 11..=13 | 15 | 16 | 18..=20 | 22 | 24 | 26..=31 => {
            Ok(CONTROL_BODY_BYTES_MAX)
        }
        14 => Ok(HEADERS_BYTES_MAX),
        17 | 21 | 111 => Ok(QUORUM_BYTES_MAX),
        23 | 25 => Ok(SEALS_BYTES_MAX),
        7 | 10 | 101 => Ok(BODIES_BYTES_MAX),
        KIND_LATER.. => Ok(CONTROL_BODY_BYTES_MAX),
        _ => Err(FrameError::Kind(kind)),
    }
}

/// Reads the kind and the body's length from a frame's head, and checks them against the limits.
pub fn parse_head(head: [u8; FRAME_HEAD]) -> Result<(u8, usize), FrameError> {
    let kind = head[0];
    let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
    match usize::try_from(length) {
        Ok(size) if size <= body_max(kind)? => Ok((kind, size)),
        _ => Err(FrameError::TooLong { kind, length }),
    }
}

impl PeerMessage {
    /// The number that stands for this kind of message in a frame.
    pub fn kind(&self) -> u8 {
        self.encode(EncodeMode::KindOnly).0
    }

    /// Whether frames of this kind are skipped unread, because `decode` does not know it.
    pub fn is_skipped(kind: u8) -> bool {
        let empty = FrameBody { bytes: &[], bytes_max: 0 };
        kind >= KIND_LATER && matches!(PeerMessage::decode(kind, &empty), Ok(None))
    }

    /// Encodes the message as a frame: its kind, its length and its body.
    pub fn to_frame(&self) -> Vec<u8> {
        self.encode(EncodeMode::Frame).1
    }

    /// Decodes a message. None if it belongs to a later version.
    pub fn from_body(kind: u8, body: &[u8]) -> Result<Option<PeerMessage>, FrameError> {
        let body = FrameBody { bytes: body, bytes_max: body_max(kind)? };
        let message =
            PeerMessage::decode(kind, &body).map_err(|error| FrameError::Body { kind, error })?;
        match message {
            Some(message) if !message.is_within_limits() => {
                Err(FrameError::Body { kind, error: CodecError::TooLong })
            }
            message => Ok(message),
        }
    }

    /// Decodes a whole frame. `None` if it is invalid, or belongs to a later version.
    pub fn from_frame(frame: &[u8]) -> Option<PeerMessage> {
        let (head, body) = frame.split_first_chunk()?;
        let (kind, length) = parse_head(*head).ok()?;
        if length != body.len() {
            return None;
        }
        PeerMessage::from_body(kind, body).ok()?
    }

    /// Returns the message's kind and, if `mode` asks for it, its frame. `decode` is the inverse.
    fn encode(&self, mode: EncodeMode) -> (u8, Vec<u8>) {
        match self {
            PeerMessage::Hello(hello) => mode.encode(1, hello),
            PeerMessage::Ping { nonce } => mode.encode(2, nonce),
            PeerMessage::Pong { nonce, clock } => mode.encode(3, &(nonce, clock)),
            PeerMessage::Tip(tip) => mode.encode(4, tip),
            PeerMessage::Have(ids) => mode.encode(5, ids),
            PeerMessage::Want(ids) => mode.encode(6, ids),
            PeerMessage::Messages(list) => mode.encode(7, list),
            PeerMessage::NewBlock { header, ids } => mode.encode(8, &(header, ids)),
            PeerMessage::WantBodies { request, points } => mode.encode(9, &(request, points)),
            PeerMessage::Bodies { request, bodies } => mode.encode(10, &(request, bodies)),
            PeerMessage::Find { request, locator } => mode.encode(11, &(request, locator)),
            PeerMessage::Intersect { request, point } => mode.encode(12, &(request, point)),
            PeerMessage::WantHeaders { request, above } => mode.encode(13, &(request, above)),
            PeerMessage::Headers { request, headers } => mode.encode(14, &(request, headers)),
            PeerMessage::Gone { request } => mode.encode(15, request),
            PeerMessage::Bye(reason) => mode.encode(16, reason),
            PeerMessage::Proposal(proposal) => mode.encode(17, proposal),
            PeerMessage::Vote(vote) => mode.encode(18, vote),
            PeerMessage::WantVotes { index, view, prepares, commits } => {
                mode.encode(19, &(index, view, prepares, commits))
            }
            PeerMessage::Votes(votes) => mode.encode(20, votes),
            PeerMessage::Prepared(quorum) => mode.encode(21, quorum),
            PeerMessage::WantSeals { request, after } => mode.encode(22, &(request, after)),
            PeerMessage::Seals { request, seals } => mode.encode(23, &(request, seals)),
            PeerMessage::WantState { request, index, part } => {
                mode.encode(24, &(request, index, part))
            }
            PeerMessage::State { request, bytes_total, bytes } => {
                mode.encode(25, &(request, bytes_total, bytes))
            }
            PeerMessage::Addresses(message) => mode.encode(26, message),
            PeerMessage::Join(request) => mode.encode(27, request),
            PeerMessage::Joined { verdict, definition } => mode.encode(28, &(verdict, definition)),
            PeerMessage::Watch(message) => mode.encode(29, message),
            PeerMessage::Test(message) => mode.encode(30, message),
            PeerMessage::WantAncestors { request, of } => mode.encode(31, &(request, of)),
            PeerMessage::Sending(sending) => mode.encode(96, sending),
            PeerMessage::Revoked(list) => mode.encode(97, list),
            PeerMessage::Recoveries(text) => mode.encode(98, text),
            PeerMessage::Floor(height) => mode.encode(99, height),
            PeerMessage::WantPast { request, question } => mode.encode(100, &(request, question)),
            PeerMessage::Past { request, answer } => mode.encode(101, &(request, answer)),
            PeerMessage::Space(message) => mode.encode(102, message),
            PeerMessage::Cold(message) => mode.encode(103, message),
            PeerMessage::Relay(message) => mode.encode(104, message),
            PeerMessage::Outage(message) => mode.encode(105, message),
            PeerMessage::JoinProgress(message) => mode.encode(106, message),
            PeerMessage::Reserve(refused) => mode.encode(107, refused),
            PeerMessage::Monitor(bytes) => mode.encode(108, bytes),
            PeerMessage::Records(list) => mode.encode(109, list),
            PeerMessage::Reading(message) => mode.encode(110, message),
            PeerMessage::Restart(message) => mode.encode(111, message),
            PeerMessage::Inquiry(message) => mode.encode(112, message),
            PeerMessage::LineVerdicts(bytes) => mode.encode(113, bytes),
            PeerMessage::BoardName(name) => mode.encode(113, &bundled::encode_board_name(name)),
            PeerMessage::StartingOver => mode.encode(113, &bundled::STARTING_OVER),
            PeerMessage::Mailbox(url) => mode.encode(114, url),
            PeerMessage::Trust(message) => mode.encode_with(114, || bundled::encode_trust(message)),
            PeerMessage::Compact(message) => {
                mode.encode_with(114, || bundled::encode_compact(message))
            }
            PeerMessage::Preferences(preferences) => mode.encode(115, preferences),
            PeerMessage::Delegation(message) => mode.encode(116, message),
        }
    }

    fn decode(kind: u8, body: &FrameBody) -> Result<Option<PeerMessage>, CodecError> {
        Ok(Some(match kind {
            1 => PeerMessage::Hello(body.decode()?),
            2 => PeerMessage::Ping { nonce: body.decode()? },
            3 => body.decode().map(|(nonce, clock)| PeerMessage::Pong { nonce, clock })?,
            4 => PeerMessage::Tip(body.decode()?),
            5 => PeerMessage::Have(body.decode()?),
            6 => PeerMessage::Want(body.decode()?),
            7 => PeerMessage::Messages(body.decode()?),
            8 => body.decode().map(|(header, ids)| PeerMessage::NewBlock { header, ids })?,
            9 => body
                .decode()
                .map(|(request, points)| PeerMessage::WantBodies { request, points })?,
            10 => {
                let (request, bodies) = body.decode_list(BODIES_MAX)?;
                PeerMessage::Bodies { request, bodies }
            }
            11 => body.decode().map(|(request, locator)| PeerMessage::Find { request, locator })?,
            12 => {
                body.decode().map(|(request, point)| PeerMessage::Intersect { request, point })?
            }
            13 => {
                body.decode().map(|(request, above)| PeerMessage::WantHeaders { request, above })?
            }
            14 => {
                body.decode().map(|(request, headers)| PeerMessage::Headers { request, headers })?
            }
            15 => PeerMessage::Gone { request: body.decode()? },
            16 => PeerMessage::Bye(body.decode()?),
            17 => PeerMessage::Proposal(body.decode()?),
            18 => PeerMessage::Vote(body.decode()?),
            19 => {
                let (index, view, prepares, commits) = body.decode()?;
                PeerMessage::WantVotes { index, view, prepares, commits }
            }
            20 => PeerMessage::Votes(body.decode()?),
            21 => PeerMessage::Prepared(body.decode()?),
            22 => {
                body.decode().map(|(request, after)| PeerMessage::WantSeals { request, after })?
            }
            23 => {
                let (request, seals) = body.decode_list(SEALS_MAX)?;
                PeerMessage::Seals { request, seals }
            }
            24 => {
                let (request, index, part) = body.decode()?;
                PeerMessage::WantState { request, index, part }
            }
            25 => {
                let (request, bytes_total, bytes) = body.decode()?;
                PeerMessage::State { request, bytes_total, bytes }
            }
            26 => PeerMessage::Addresses(body.decode()?),
            27 => PeerMessage::Join(body.decode()?),
            28 => {
                let (verdict, definition) = body.decode()?;
                PeerMessage::Joined { verdict, definition }
            }
            29 => PeerMessage::Watch(body.decode()?),
            30 => PeerMessage::Test(body.decode()?),
            31 => body.decode().map(|(request, of)| PeerMessage::WantAncestors { request, of })?,
            96 => PeerMessage::Sending(body.decode()?),
            97 => PeerMessage::Revoked(body.decode()?),
            98 => PeerMessage::Recoveries(body.decode()?),
            99 => PeerMessage::Floor(body.decode()?),
            100 => body
                .decode()
                .map(|(request, question)| PeerMessage::WantPast { request, question })?,
            101 => body.decode().map(|(request, answer)| PeerMessage::Past { request, answer })?,
            102 => PeerMessage::Space(body.decode()?),
            103 => PeerMessage::Cold(body.decode()?),
            104 => PeerMessage::Relay(body.decode()?),
            105 => PeerMessage::Outage(body.decode()?),
            106 => PeerMessage::JoinProgress(body.decode()?),
            107 => PeerMessage::Reserve(body.decode()?),
            108 => PeerMessage::Monitor(body.decode()?),
            109 => PeerMessage::Records(body.decode()?),
            110 => PeerMessage::Reading(body.decode()?),
            111 => PeerMessage::Restart(body.decode()?),
            112 => PeerMessage::Inquiry(body.decode()?),
            113 => return Ok(bundled::decode_kind_113(body.decode()?)),
            114 => return Ok(bundled::decode_kind_114(body.decode()?)),
            115 => PeerMessage::Preferences(body.decode()?),
            116 => PeerMessage::Delegation(body.decode()?),
            _ => return Ok(None),
        }))
    }

    /// Whether no list in the message is longer than it may be.
    fn is_within_limits(&self) -> bool {
        match self {
            PeerMessage::Have(ids) | PeerMessage::Want(ids) => (1..=IDS_MAX).contains(&ids.len()),
            PeerMessage::Messages(list) => list.len() <= IDS_MAX,
            PeerMessage::NewBlock { ids, .. } => ids.len() <= TX_IDS_PER_BLOCK_MAX,
            PeerMessage::WantBodies { points, .. } => (1..=BODIES_MAX).contains(&points.len()),
            PeerMessage::Bodies { bodies, .. } => (1..=BODIES_MAX).contains(&bodies.len()),
            PeerMessage::Find { locator, .. } => (1..=LOCATOR_MAX).contains(&locator.len()),
            PeerMessage::Headers { headers, .. } => headers.len() <= HEADERS_MAX,
            PeerMessage::WantVotes { prepares, commits, .. } => {
                prepares.len() <= REGISTRY_MAX / 8 && commits.len() <= REGISTRY_MAX / 8
            }
            PeerMessage::Votes(votes) => votes.len() <= VOTES_MAX,
            PeerMessage::Proposal(proposal) => {
                proposal.prepared.as_ref().is_none_or(is_quorum_within_limits)
            }
            PeerMessage::Prepared(quorum) => is_quorum_within_limits(quorum),
            PeerMessage::Seals { seals, .. } => {
                seals.len() <= SEALS_MAX && seals.iter().all(is_seal_within_limits)
            }
            PeerMessage::State { bytes, .. } => bytes.len() <= STATE_PART_BYTES,
            PeerMessage::Addresses(message) => message.is_within_limits(),
            PeerMessage::Watch(message) => match &**message {
                WatchMessage::Entrust(order) => order.watchers.len() <= WATCHERS_MAX,
                WatchMessage::Search { .. } | WatchMessage::LifeSign(_) | WatchMessage::Told(_) => {
                    true
                }
            },
            PeerMessage::Test(TestMessage::Answer {
                answer: TestAnswer::Solution(bytes), ..
            }) => bytes.len() <= BANDWIDTH_BYTES,
            PeerMessage::Recoveries(text) => text.len() <= RECOVERIES_BYTES_MAX,
            PeerMessage::Revoked(list) => list.len() <= REVOCATIONS_PER_MESSAGE_MAX,
            PeerMessage::Past { answer, .. } => match &**answer {
                PastAnswer::Link { certificate, voters, .. } => {
                    is_quorum_within_limits(certificate) && voters.len() <= REGISTRY_MAX
                }
                PastAnswer::Base(base) => {
                    base.certificates.len() <= SEALS_PER_BASE_MAX
                        && base.certificates.iter().all(is_quorum_within_limits)
                }
                PastAnswer::Blocks { blocks, .. } => blocks.len() <= OLD_BLOCKS_PER_ANSWER_MAX,
            },
            PeerMessage::Outage(message) => message.is_within_limits(),
            PeerMessage::JoinProgress(message) => message.is_within_limits(),
            PeerMessage::Records(list) => {
                list.len() <= PUSHED_RECORDS_MAX
                    && list.iter().all(|tx| matches!(tx.body, Body::Record(_)))
            }
            PeerMessage::Reading(message) => message.is_within_limits(),
            PeerMessage::Restart(message) => message.is_within_limits(),
            PeerMessage::Inquiry(message) => message.is_within_limits(),
            PeerMessage::Preferences(preferences) => preferences.is_within_limits(),
            PeerMessage::Delegation(message) => message.is_within_limits(),
            _ => true,
        }
    }
}

/// Builds a frame of this kind around the canonical bytes of `body`.
fn encode_frame(kind: u8, body: &impl Serialize) -> Vec<u8> {
    let mut frame = codec::encode_with_prefix(&[kind, 0, 0, 0, 0], body);
    let length = u32::try_from(frame.len() - FRAME_HEAD).expect("limits are far below 4 GiB");
    frame[1..FRAME_HEAD].copy_from_slice(&length.to_be_bytes());
    frame
}

/// Whether `PeerMessage::encode` builds the frame, or only looks up its kind.
#[derive(Clone, Copy)]
enum EncodeMode {
    KindOnly,
    Frame,
}

impl EncodeMode {
    fn encode(self, kind: u8, body: &impl Serialize) -> (u8, Vec<u8>) {
        self.encode_with(kind, || body)
    }

    /// Like `encode`, for a body that takes work to make.
    fn encode_with<T: Serialize>(self, kind: u8, body: impl FnOnce() -> T) -> (u8, Vec<u8>) {
        match self {
            EncodeMode::KindOnly => (kind, Vec::new()),
            EncodeMode::Frame => (kind, encode_frame(kind, &body())),
        }
    }
}

/// The body of a received frame, and the most bytes that its kind allows.
struct FrameBody<'a> {
    bytes: &'a [u8],
    bytes_max: usize,
}

impl FrameBody<'_> {
    fn decode<T: Serialize + DeserializeOwned>(&self) -> Result<T, CodecError> {
        codec::decode(self.bytes, self.bytes_max)
    }

    /// Decodes a request number and a list, but first checks that it has at most `max` entries.
    /// This matters where entries are much larger in memory than on the wire: an empty block body
    /// takes one byte in a frame and 24 in memory, so a frame of 2 MiB could fill 50 MiB.
    fn decode_list<T: Serialize + DeserializeOwned>(&self, max: usize) -> Result<T, CodecError> {
        let (_, count): (u32, usize) = codec::decode_start(self.bytes)?;
        if count > max { Err(CodecError::TooLong) } else { self.decode() }
    }
}

fn is_quorum_within_limits(quorum: &Quorum) -> bool {
    quorum.voters.len() <= REGISTRY_MAX / 8 && quorum.signatures.len() <= REGISTRY_MAX
}

fn is_seal_within_limits(seal: &Seal) -> bool {
    is_quorum_within_limits(&seal.certificate)
        && seal.registry.as_ref().is_none_or(|registry| registry.len() <= REGISTRY_MAX)
        && seal.voters.as_ref().is_none_or(|voters| voters.len() <= REGISTRY_MAX)
}

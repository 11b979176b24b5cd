//! Cuts the plaintext of a channel into messages (`docs/protocol.md` §11), on byte buffers.
//!
//! A frame's length is checked before its body is buffered. Frames above 64 KiB are accepted only
//! in response to our requests. The exceptions are proposals and prepare quorums, of up to 258 KiB,
//! and lists of messages, of up to 2 MiB, whose requests are not counted here.

use std::cell::Cell;
use std::rc::Rc;

use hypernode_core::types::message::{self, FRAME_HEAD, FrameError, PeerMessage};

/// The kinds whose frames may be larger than control messages.
const BODIES_FRAME_KIND: u8 = 10;
const HEADERS_FRAME_KIND: u8 = 14;
const SEALS_FRAME_KIND: u8 = 23;
const STATE_FRAME_KIND: u8 = 25;
const HISTORY_PAGE_FRAME_KIND: u8 = 101;

/// The large answers that a peer owes us. Shared between the side that sends and the side that
/// reads.
#[derive(Clone, Default)]
pub struct ExpectedResponses(Rc<OwedAnswers>);

#[derive(Default)]
struct OwedAnswers {
    headers: Cell<u32>,
    bodies: Cell<u32>,
    seals: Cell<u32>,
    states: Cell<u32>,
    history_pages: Cell<u32>,
}

/// Collects plaintext and hands out messages.
pub struct FrameDecoder {
    expected_responses: ExpectedResponses,
    buffer: Vec<u8>,
    /// The length of the consumed prefix of `buffer`. Invariant: `consumed_bytes <= buffer.len()`.
    consumed_bytes: usize,
    current_kind_and_length: Option<(u8, usize)>,
    /// Bytes still to come of a skipped frame. Invariant: 0 while `current_kind_and_length` is set.
    bytes_to_skip: usize,
}

/// Why a peer's stream cannot be decoded. The connection is then closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("{0}")]
    Frame(FrameError),
    /// The peer sent a response of this kind that we had not requested.
    #[error("an answer of kind {0} to no question")]
    Unasked(u8),
}

impl ExpectedResponses {
    /// If an outgoing message requests a large response, allows the peer to send one.
    pub fn asked(&self, message: &PeerMessage) {
        let count = match message {
            PeerMessage::WantHeaders { .. } | PeerMessage::WantAncestors { .. } => &self.0.headers,
            PeerMessage::WantBodies { .. } => &self.0.bodies,
            PeerMessage::WantSeals { .. } => &self.0.seals,
            PeerMessage::WantState { .. } => &self.0.states,
            PeerMessage::WantPast { .. } => &self.0.history_pages,
            _ => return,
        };
        count.set(count.get().saturating_add(1));
    }

    /// Counts a large response against our outstanding requests. Returns false if it is
    /// unsolicited. Other kinds of frames always pass.
    fn accept_response(&self, kind: u8) -> bool {
        let count = match kind {
            BODIES_FRAME_KIND => &self.0.bodies,
            HEADERS_FRAME_KIND => &self.0.headers,
            SEALS_FRAME_KIND => &self.0.seals,
            STATE_FRAME_KIND => &self.0.states,
            HISTORY_PAGE_FRAME_KIND => &self.0.history_pages,
            _ => return true,
        };
        let owed = count.get();
        count.set(owed.saturating_sub(1));
        owed > 0
    }
}

impl FrameDecoder {
    /// Creates a decoder for a new stream.
    pub fn new(expected_responses: ExpectedResponses) -> FrameDecoder {
        FrameDecoder {
            expected_responses,
            buffer: Vec::new(),
            consumed_bytes: 0,
            current_kind_and_length: None,
            bytes_to_skip: 0,
        }
    }

    /// Adds plaintext. Take messages until there are none before adding more.
    pub fn push(&mut self, plain: &[u8]) {
        self.drop_consumed();
        self.buffer.extend_from_slice(plain);
    }

    /// Frees the bytes of the frames that were taken.
    pub(super) fn drop_consumed(&mut self) {
        if self.consumed_bytes > 0 {
            self.buffer = self.buffer.split_off(self.consumed_bytes);
            self.consumed_bytes = 0;
        }
    }

    /// The next message and the bytes of its frame; nothing when more plaintext is needed.
    pub fn take(&mut self) -> Result<Option<(PeerMessage, u32)>, DecodeError> {
        loop {
            debug_assert!(self.bytes_to_skip == 0 || self.current_kind_and_length.is_none());
            let rest = &self.buffer[self.consumed_bytes..];

            if self.bytes_to_skip > 0 {
                let step = self.bytes_to_skip.min(rest.len());
                self.consumed_bytes += step;
                self.bytes_to_skip -= step;
                if self.bytes_to_skip > 0 {
                    return Ok(None);
                }
                continue;
            }

            let Some((kind, length)) = self.current_kind_and_length else {
                let Some(head) = rest.first_chunk::<FRAME_HEAD>() else { return Ok(None) };
                let (kind, length) = message::parse_head(*head).map_err(DecodeError::Frame)?;
                if !self.expected_responses.accept_response(kind) {
                    return Err(DecodeError::Unasked(kind));
                }
                self.consumed_bytes += FRAME_HEAD;
                if PeerMessage::is_skipped(kind) {
                    // A later version may send kinds that we do not know. Their bodies are dropped as
                    // they arrive.
                    self.bytes_to_skip = length;
                } else {
                    self.current_kind_and_length = Some((kind, length));
                }
                continue;
            };

            let Some(body) = rest.get(..length) else { return Ok(None) };
            let message = PeerMessage::from_body(kind, body).map_err(DecodeError::Frame)?;

            self.consumed_bytes += length;
            self.current_kind_and_length = None;
            if let Some(message) = message {
                let bytes = u32::try_from(FRAME_HEAD + length).expect("limits are below 4 GiB");
                return Ok(Some((message, bytes)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::{Height, Round, SealIndex};
    use hypernode_core::types::hash::{BlockHash, Hash};
    use hypernode_core::types::point::Point;
    use proptest::prelude::*;

    use super::*;

    fn ping(nonce: u64) -> PeerMessage {
        PeerMessage::Ping { nonce }
    }

    fn decoder(plain: &[u8]) -> FrameDecoder {
        let mut decoder = FrameDecoder::new(ExpectedResponses::default());
        decoder.push(plain);
        decoder
    }

    #[test]
    fn frames_of_unknown_later_kinds_are_skipped_without_buffering() {
        let mut decoder = decoder(&[200, 0, 1, 0, 0]);
        for _ in 0..16 {
            assert_eq!(decoder.take(), Ok(None));
            decoder.push(&[7; 4096]);
            assert!(decoder.buffer.capacity() <= 2 * 4096);
        }
        assert_eq!(decoder.take(), Ok(None));
        decoder.push(&ping(5).to_frame());
        assert_eq!(decoder.take(), Ok(Some((ping(5), 6))));
    }

    #[test]
    fn bad_frame_is_refused_before_its_body_arrives() {
        let too_long = FrameError::TooLong { kind: 2, length: 65_537 };
        assert_eq!(decoder(&[2, 0, 1, 0, 1]).take(), Err(DecodeError::Frame(too_long)));
        assert_eq!(
            decoder(&[63, 0, 0, 0, 0]).take(),
            Err(DecodeError::Frame(FrameError::Kind(63)))
        );
        assert_eq!(decoder(&[10, 0, 32, 0, 0]).take(), Err(DecodeError::Unasked(10)));
    }

    #[test]
    fn largest_unrequested_message_is_a_quorum_of_all_voters() {
        use hypernode_core::types::checkpoint::{Checkpoint, REGISTRY_MAX};
        use hypernode_core::types::key::{PublicKey, Signature};
        use hypernode_core::types::message::QUORUM_BYTES_MAX;
        use hypernode_core::types::seal::{Proposal, Quorum, Step, Vote};

        let hash = Hash([0xff; 32]);
        let checkpoint = Checkpoint {
            index: SealIndex::MAX,
            round: Round(u64::MAX),
            height: Height(u64::MAX),
            block: BlockHash(hash),
            history: hash,
            state: hash,
            registry: hash,
            signers: hash,
            voters: hash,
        };
        let signature = Signature([0xff; 64]);
        let votes: Vec<_> = (0..4_096).map(|position| (position, signature)).collect();
        assert_eq!(votes.len(), REGISTRY_MAX);
        let quorum = Quorum::new(checkpoint, u32::MAX, &votes);
        let vote = Vote {
            index: SealIndex::MAX,
            view: u32::MAX,
            step: Step::Propose,
            value: Some(Hash([0xff; 32])),
            voter: PublicKey([0xff; 32]),
            signature,
        };
        let proposal = Proposal { vote, checkpoint, prepared: Some(quorum.clone()) };
        for message in
            [PeerMessage::Prepared(Box::new(quorum)), PeerMessage::Proposal(Box::new(proposal))]
        {
            let frame = message.to_frame();
            let bytes = frame.len() - FRAME_HEAD;
            assert!((QUORUM_BYTES_MAX - 1024..=QUORUM_BYTES_MAX).contains(&bytes), "{bytes}");
            assert_eq!(decoder(&frame).take().map(|it| it.map(|(it, _)| it)), Ok(Some(message)));

            let length = u32::try_from(QUORUM_BYTES_MAX).expect("small") + 1;
            let head = [&frame[..1], &length.to_be_bytes()].concat();
            let too_long = FrameError::TooLong { kind: frame[0], length };
            assert_eq!(decoder(&head).take(), Err(DecodeError::Frame(too_long)));
        }
    }

    #[test]
    fn large_answer_is_accepted_once_per_question() {
        let mut decoder = decoder(&[]);
        let above = Point { height: Height(1), hash: BlockHash(Hash([1; 32])) };
        decoder.expected_responses.asked(&PeerMessage::WantHeaders { request: 1, above });
        let answer = PeerMessage::Headers { request: 1, headers: Vec::new() };
        decoder.push(&answer.to_frame());
        assert_eq!(decoder.take(), Ok(Some((answer.clone(), 7))));
        decoder.push(&answer.to_frame());
        assert_eq!(decoder.take(), Err(DecodeError::Unasked(14)));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn any_split_gives_the_same_messages(nonces in prop::collection::vec(any::<u64>(), 1..20), size in 1usize..30) {
            let stream: Vec<u8> = nonces.iter().flat_map(|nonce| ping(*nonce).to_frame()).collect();
            let mut decoder = decoder(&[]);
            let mut found = Vec::new();
            for piece in stream.chunks(size) {
                decoder.push(piece);
                while let Some((message, _)) = decoder.take().expect("all are good") {
                    found.push(message);
                }
            }
            prop_assert_eq!(found, nonces.iter().map(|nonce| ping(*nonce)).collect::<Vec<_>>());
        }

        #[test]
        fn garbage_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let mut decoder = decoder(&bytes);
            while let Ok(Some(_)) = decoder.take() {}
        }
    }
}

//! The frames that are newer than release 0.2.0 (`docs/protocol.md` §11).
//!
//! Programs match on [`Message`](super::message::Message), so that enum cannot grow. Nor can
//! [`ExtensionMessage`], so a new kind of message travels as bytes (`extension/trust.rs`). Older
//! nodes skip these frames, so nothing may depend on an answer to one.

pub(crate) mod compact;
pub mod inquiry;
pub mod join;
pub mod outage;
pub mod preferences;
pub mod reading;
pub mod relay;
pub mod reserve;
pub mod restart;
pub(crate) mod trust;

use super::codec::{self, CodecError};
use super::message::{FrameError, body_max, encode_frame};
use super::tx::{Body, Tx};

use inquiry::InquiryMessage;
use join::JoinMessage;
use outage::OutageMessage;
use preferences::AlertPreferences;
use reading::ReadingMessage;
use relay::RelayMessage;
use reserve::Refused;
use restart::RestartMessage;

const RELAY_FRAME_KIND: u8 = 104;
const OUTAGE_FRAME_KIND: u8 = 105;
const JOIN_FRAME_KIND: u8 = 106;
const RESERVE_FRAME_KIND: u8 = 107;
const MONITOR_FRAME_KIND: u8 = 108;
const RECORDS_FRAME_KIND: u8 = 109;
const READING_FRAME_KIND: u8 = 110;
const RESTART_FRAME_KIND: u8 = 111;
const INQUIRY_FRAME_KIND: u8 = 112;
const LINE_FRAME_KIND: u8 = 113;
const PREFERENCES_FRAME_KIND: u8 = 115;
const MAILBOX_FRAME_KIND: u8 = 114;

/// The most records in one [`ExtensionMessage::Records`]: one event can verify that many.
pub(crate) const PUSHED_RECORDS_MAX: usize = 32;
/// The most bytes of records in one such frame. With their count they fit into a control frame.
pub(crate) const PUSHED_BYTES_MAX: usize = 63 * 1024;

/// What one peer says to another in a frame that release 0.2.0 does not know.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExtensionMessage {
    /// Connects two members through a third.
    Relay(RelayMessage),
    /// Says when a member was away, and why.
    Outage(OutageMessage),
    /// Says where a request to join stands.
    Join(JoinMessage),
    /// Says whose new records the sender refuses, because its disk is nearly full.
    Reserve(Refused),
    /// What the monitors of two members tell each other (§23). The driver passes it on to them,
    /// and the core only counts it against the sender's budget.
    Monitor(Vec<u8>),
    /// The sender's verdicts about its own line and power (§21). They are for the driver too.
    Line(Vec<u8>),
    /// The URL of the server at which the sender looks for missing members, or nothing (§26). Only
    /// the driver reads that. On a public network the frame carries trust lists (§2) and compact
    /// messages (§11) instead.
    Mailbox(Vec<u8>),
    /// New records of the sender, which it sends to the voters unasked.
    Records(Vec<Tx>),
    /// Says what a reader finds in its PoW ledger.
    Reading(ReadingMessage),
    /// Tells a watcher how the sender's owner wants alerts (§15). The driver keeps it.
    Preferences(AlertPreferences),
    /// Spreads a checkpoint that the restart keys have signed.
    Restart(RestartMessage),
    /// Asks or says what the PoW ledger has about a node's registration.
    Inquiry(InquiryMessage),
}

impl ExtensionMessage {
    /// Whether frames of this kind are extensions that this version knows.
    pub fn is_known(kind: u8) -> bool {
        matches!(kind, RELAY_FRAME_KIND..=PREFERENCES_FRAME_KIND)
    }

    /// The number that stands for this kind of message in a frame.
    pub fn kind(&self) -> u8 {
        match self {
            ExtensionMessage::Relay(_) => RELAY_FRAME_KIND,
            ExtensionMessage::Outage(_) => OUTAGE_FRAME_KIND,
            ExtensionMessage::Inquiry(_) => INQUIRY_FRAME_KIND,
            ExtensionMessage::Join(_) => JOIN_FRAME_KIND,
            ExtensionMessage::Reserve(_) => RESERVE_FRAME_KIND,
            ExtensionMessage::Monitor(_) => MONITOR_FRAME_KIND,
            ExtensionMessage::Line(_) => LINE_FRAME_KIND,
            ExtensionMessage::Mailbox(_) => MAILBOX_FRAME_KIND,
            ExtensionMessage::Records(_) => RECORDS_FRAME_KIND,
            ExtensionMessage::Reading(_) => READING_FRAME_KIND,
            ExtensionMessage::Restart(_) => RESTART_FRAME_KIND,
            ExtensionMessage::Preferences(_) => PREFERENCES_FRAME_KIND,
        }
    }

    /// Encodes the message as a frame: its kind, its length and its body.
    pub fn to_frame(&self) -> Vec<u8> {
        match self {
            ExtensionMessage::Relay(message) => encode_frame(self.kind(), message),
            ExtensionMessage::Outage(message) => encode_frame(self.kind(), message),
            ExtensionMessage::Inquiry(message) => encode_frame(self.kind(), message),
            ExtensionMessage::Join(message) => encode_frame(self.kind(), message),
            ExtensionMessage::Reserve(message) => encode_frame(self.kind(), message),
            ExtensionMessage::Line(bytes)
            | ExtensionMessage::Mailbox(bytes)
            | ExtensionMessage::Monitor(bytes) => encode_frame(self.kind(), bytes),
            ExtensionMessage::Records(list) => encode_frame(self.kind(), list),
            ExtensionMessage::Reading(message) => encode_frame(self.kind(), message),
            ExtensionMessage::Preferences(message) => encode_frame(self.kind(), message),
            ExtensionMessage::Restart(message) => encode_frame(self.kind(), message),
        }
    }

    /// Decodes the body of a frame. Returns `None` if its kind is not a known extension.
    pub fn from_body(kind: u8, body: &[u8]) -> Result<Option<ExtensionMessage>, FrameError> {
        let max = body_max(kind)?;
        let decoded = match kind {
            RELAY_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Relay),
            OUTAGE_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Outage),
            INQUIRY_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Inquiry),
            JOIN_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Join),
            RESERVE_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Reserve),
            MONITOR_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Monitor),
            LINE_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Line),
            MAILBOX_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Mailbox),
            RECORDS_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Records),
            READING_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Reading),
            PREFERENCES_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Preferences),
            RESTART_FRAME_KIND => codec::decode(body, max).map(ExtensionMessage::Restart),
            _ => return Ok(None),
        };
        match decoded {
            Ok(message) if message.is_within_limits() => Ok(Some(message)),
            Ok(_) => Err(FrameError::Body { kind, error: CodecError::TooLong }),
            Err(error) => Err(FrameError::Body { kind, error }),
        }
    }

    fn is_within_limits(&self) -> bool {
        match self {
            ExtensionMessage::Relay(_)
            | ExtensionMessage::Mailbox(_)
            | ExtensionMessage::Reserve(_)
            | ExtensionMessage::Line(_)
            | ExtensionMessage::Monitor(_) => true,
            ExtensionMessage::Outage(message) => message.is_within_limits(),
            ExtensionMessage::Inquiry(message) => message.is_within_limits(),
            ExtensionMessage::Join(message) => message.is_within_limits(),
            ExtensionMessage::Reading(message) => message.is_within_limits(),
            ExtensionMessage::Preferences(message) => message.is_within_limits(),
            ExtensionMessage::Restart(message) => message.is_within_limits(),
            ExtensionMessage::Records(list) => {
                list.len() <= PUSHED_RECORDS_MAX
                    && list.iter().all(|tx| matches!(tx.body, Body::Record(_)))
            }
        }
    }
}

//! The trace: every delivered event and every output, in order, as one hash. The same seed gives
//! the same hash.
//!
//! What a message says is hashed once, where it is sent; its deliveries name it by number. No name
//! of a type or field goes into the hash: a change that only renames things leaves all traces as
//! they were, and this shows that it did.

use hypernode_core::contract::event::{Blame, Input, Output, PeerId};
use hypernode_core::contract::tables::Batch;
use hypernode_core::types::codec;
use hypernode_core::types::hash::{Hash, Hasher};

use crate::byzantine::FIRST_SIDE_KIND;

/// Bytes gathered before the hash function is called.
const BUFFER_BYTES: usize = 64 * 1024;

/// The hash of all that has happened.
pub(crate) struct Trace {
    hasher: Hasher,
    buffer: Vec<u8>,
    event_count: u64,
}

impl Default for Trace {
    fn default() -> Trace {
        Trace {
            hasher: Hasher::new("trace"),
            buffer: Vec::with_capacity(BUFFER_BYTES + 1024),
            event_count: 0,
        }
    }
}

impl Trace {
    /// Events delivered so far.
    pub(crate) fn event_count(&self) -> u64 {
        self.event_count
    }

    /// Adds an input of a node. `frame` is the number of the frame that it delivers, if any.
    pub(crate) fn record_input(&mut self, time: u64, host: usize, input: &Input, frame: u64) {
        self.event_count += 1;
        let (kind, detail) = match input {
            Input::Wake => (0, 0),
            Input::Connected { peer, dialled, .. } => (1, peer.0 << 1 | u64::from(*dialled)),
            Input::DialFailed { why, .. } => (2, *why as u64),
            Input::Received { message, .. } if message.kind() < FIRST_SIDE_KIND => (3, frame),
            Input::Received { .. } => (7, frame),
            Input::Relayed { peer, .. } => (7, peer.0),
            Input::Disconnected { peer, fault } => {
                let fault = match fault {
                    Blame::None => 0,
                    Blame::Malformed => 1,
                    Blame::Stuck => 2,
                    Blame::Damaged => 3,
                };
                (4, peer.0 << 2 | fault)
            }
            Input::Request { id, .. } => (5, id.0),
            Input::Ledger(_) | Input::LedgerSummary(_) | Input::Discovery(_) => (6, 0),
            Input::Stopping
            | Input::DiskReserve(_)
            | Input::Contact(_)
            | Input::Registration(_)
            | Input::Readers(_)
            | Input::Restart(_)
            | Input::TrustList(_)
            | Input::DiskOutgrown(_)
            | Input::UrgentCalls
            | Input::LastRecordNumber(_)
            | Input::RestoredKey(_)
            | Input::PublicHost(_)
            | Input::MemberMoved { .. }
            | Input::OwnerWishes(_)
            | Input::DialWatchers => (7, 0),
        };
        self.push_header(kind, time, host);
        self.push_varint(detail);
        self.flush();
    }

    /// Adds a frame that is about to be sent.
    pub(crate) fn record_frame(
        &mut self,
        host: usize,
        peers: &[PeerId],
        number: u64,
        bytes: &[u8],
    ) {
        self.push_header(18, 0, host);
        for peer in peers {
            self.push_varint(peer.0);
        }
        self.push_varint(number);
        self.push_bytes(bytes);
        self.flush();
    }

    fn push_batch(&mut self, host: usize, batch: &Batch) {
        self.push_header(17, 0, host);
        for ((table, key), value) in &batch.0 {
            self.push_bytes(table.name().as_bytes());
            self.push_bytes(key);
            self.push_bytes(value.as_deref().unwrap_or_default());
            self.buffer.push(u8::from(value.is_some()));
        }
    }

    /// Adds an output that is about to be carried out. Sent messages go to `record_frame` instead.
    pub(crate) fn record_output(&mut self, host: usize, output: &Output) {
        match output {
            Output::Guard(record) => {
                self.push_header(16, 0, host);
                self.push_bytes(&codec::encode(record));
            }
            Output::Persist(batch) | Output::Append(batch) => self.push_batch(host, batch),
            Output::Send { .. } | Output::Punch { .. } | Output::Flush | Output::Intake => {}
            Output::OpenRelay { ticket, .. } | Output::DialRelay { ticket, .. } => {
                self.push_header(25, 0, host);
                self.push_bytes(&ticket.to_bytes());
            }
            Output::Dial { endpoint } | Output::DialMember { endpoint } => {
                self.push_header(19, 0, host);
                self.push_bytes(&codec::encode(endpoint));
            }
            Output::Resolve { name, .. } => {
                self.push_header(24, 0, host);
                self.push_bytes(name.as_str().as_bytes());
            }
            Output::Close { peer, reason } => {
                self.push_header(20, peer.0, host);
                self.push_bytes(&codec::encode(reason));
            }
            Output::Reply { id, answer } => {
                self.push_header(21, id.0, host);
                self.push_bytes(&codec::encode(answer));
            }
            Output::Stop(reason) => {
                self.push_header(23, 0, host);
                self.push_bytes(&codec::encode(reason));
            }
            Output::Note(note) => {
                self.push_header(22, 0, host);
                self.push_bytes(&codec::encode(note));
            }
        }
        self.flush();
    }

    /// Adds something that the world does to a host, such as a crash, a restart or the start of a
    /// fault.
    pub(crate) fn record_world_action(&mut self, time: u64, host: usize, what: &str) {
        self.push_header(32, time, host);
        self.push_bytes(what.as_bytes());
    }

    /// The hash of all events and outputs so far.
    pub(crate) fn finish(&self) -> Hash {
        let mut hasher = self.hasher.clone();
        hasher.update(&self.buffer);
        hasher.finish()
    }

    fn push_header(&mut self, kind: u8, time: u64, host: usize) {
        self.buffer.push(kind);
        self.push_varint(host as u64);
        self.push_varint(time);
    }

    /// Appends a number as a varint of seven bits per byte.
    fn push_varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.buffer.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.buffer.push(value.to_le_bytes()[0]);
    }

    fn push_bytes(&mut self, bytes: &[u8]) {
        self.push_varint(bytes.len() as u64);
        self.buffer.extend_from_slice(bytes);
    }

    fn flush(&mut self) {
        if self.buffer.len() >= BUFFER_BYTES {
            self.hasher.update(&self.buffer);
            self.buffer.clear();
        }
    }
}

//! The trace: every delivered event and every effect, in order, as one hash. The same seed gives the same hash.
//!
//! What a message says is hashed once, where it is sent; its deliveries name it by number. No name of a type or field goes
//! into the hash: a change that only renames things leaves all traces as they were, and this shows that it did.

use hypernode_core::contract::event::step::Input;
use hypernode_core::contract::event::{Effect, Event, Fault, PeerId};
use hypernode_core::types::codec;
use hypernode_core::types::extension::relay::Ticket;
use hypernode_core::types::hash::{Hash, Hasher};

/// Bytes gathered before the hash function is called.
const BUFFER: usize = 64 * 1024;

/// The hash of all that has happened.
pub struct Trace {
    hasher: Hasher,
    buffer: Vec<u8>,
    events: u64,
}

impl Default for Trace {
    fn default() -> Trace {
        Trace { hasher: Hasher::new("trace"), buffer: Vec::with_capacity(BUFFER + 1024), events: 0 }
    }
}

impl Trace {
    /// Events delivered so far.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// An input, at a time; `frame` is the number of the frame that it delivers.
    pub fn input(&mut self, time: u64, host: usize, input: &Input, frame: u64) {
        self.events += 1;
        if let Input::Event(event) = input {
            return self.event(time, host, event, frame);
        }
        self.head(7, time, host);
        self.number(if let Input::Relayed { peer, .. } = input { peer.0 } else { frame });
        self.flush();
    }

    fn event(&mut self, time: u64, host: usize, event: &Event, frame: u64) {
        let (kind, detail) = match event {
            Event::Wake => (0, 0),
            Event::Connected { peer, dialled, .. } => (1, peer.0 << 1 | u64::from(*dialled)),
            Event::DialFailed { why, .. } => (2, *why as u64),
            Event::Received { .. } => (3, frame),
            Event::Disconnected { peer, fault } => {
                let fault = match fault {
                    Fault::None => 0,
                    Fault::Malformed => 1,
                    Fault::Stuck => 2,
                    Fault::Damaged => 3,
                };
                (4, peer.0 << 2 | fault)
            }
            Event::Request { id, .. } => (5, id.0),
            Event::Ledger(_) | Event::LedgerSummary(_) | Event::Discovery(_) => (6, 0),
        };
        self.head(kind, time, host);
        self.number(detail);
        self.flush();
    }

    /// A frame with this number and these bytes is about to be sent.
    pub fn frame(&mut self, host: usize, peers: &[PeerId], number: u64, bytes: &[u8]) {
        self.head(18, 0, host);
        for peer in peers {
            self.number(peer.0);
        }
        self.number(number);
        self.bytes(bytes);
        self.flush();
    }

    /// An effect is about to happen. What is sent goes to `frame` instead.
    pub fn effect(&mut self, host: usize, effect: &Effect) {
        match effect {
            Effect::Guard(record) => {
                self.head(16, 0, host);
                self.bytes(&codec::encode(record));
            }
            Effect::Persist(batch) => {
                self.head(17, 0, host);
                for ((table, key), value) in &batch.0 {
                    self.bytes(table.name().as_bytes());
                    self.bytes(key);
                    self.bytes(value.as_deref().unwrap_or_default());
                    self.buffer.push(u8::from(value.is_some()));
                }
            }
            Effect::Send { .. } => {}
            Effect::Dial { endpoint } => {
                self.head(19, 0, host);
                self.bytes(&codec::encode(endpoint));
            }
            Effect::Resolve { name, .. } => {
                self.head(24, 0, host);
                self.bytes(name.as_str().as_bytes());
            }
            Effect::Close { peer, reason } => {
                self.head(20, peer.0, host);
                self.bytes(&codec::encode(reason));
            }
            Effect::Reply { id, answer } => {
                self.head(21, id.0, host);
                self.bytes(&codec::encode(answer));
            }
            Effect::Stop(reason) => {
                self.head(23, 0, host);
                self.bytes(&codec::encode(reason));
            }
            Effect::Note(note) => {
                self.head(22, 0, host);
                self.bytes(&codec::encode(note));
            }
        }
        self.flush();
    }

    /// A host opens a relay, or dials one.
    pub fn ticket(&mut self, host: usize, ticket: Ticket) {
        self.head(25, 0, host);
        self.bytes(&ticket.to_bytes());
    }

    /// A crash, a restart or the start of a fault: what the world does to a host by itself.
    pub fn mark(&mut self, time: u64, host: usize, what: &str) {
        self.head(32, time, host);
        self.bytes(what.as_bytes());
    }

    /// The hash of all events and effects so far.
    pub fn finish(&self) -> Hash {
        let mut hasher = self.hasher.clone();
        hasher.update(&self.buffer);
        hasher.finish()
    }

    fn head(&mut self, kind: u8, time: u64, host: usize) {
        self.buffer.push(kind);
        self.number(host as u64);
        self.number(time);
    }

    /// Seven bits a byte, as postcard does.
    fn number(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.buffer.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.buffer.push(value.to_le_bytes()[0]);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.buffer.extend_from_slice(bytes);
    }

    fn flush(&mut self) {
        if self.buffer.len() >= BUFFER {
            self.hasher.update(&self.buffer);
            self.buffer.clear();
        }
    }
}

//! The encrypted channel between two nodes, on byte buffers (`docs/protocol.md` §11): preambles in
//! the clear, then Noise XX with both preambles as prologue, then records
//! `u16 length ‖ ciphertext`.
//!
//! This file uses no sockets and no clock. It does not establish who a peer is either: static keys
//! are fresh in each process, and a peer later proves its identity by signing the hash of the
//! handshake. The [`RecordEncryptor`] and the [`RecordDecryptor`] of a channel each count their own
//! records, so that reading and writing need not take turns.

use std::cmp::Ordering;
use std::rc::Rc;

use hypernode_core::types::hash::Hash;
use snow::{Builder, HandshakeState, StatelessTransportState};

/// Bytes of a preamble: magic, lowest and highest version, network id.
pub const PREAMBLE_BYTES: usize = 40;
/// Most plaintext in a record: a Noise message has at most 65,535 bytes, 16 of them the tag.
pub const RECORD_PLAIN_MAX: usize = 65_519;

/// The first bytes of a preamble, "hnod". They reveal other protocols that connect by mistake.
const MAGIC: u32 = 0x686e_6f64;
/// Versions of the peer protocol that this software speaks.
const VERSION_LOWEST: u16 = 1;
const VERSION_HIGHEST: u16 = 1;
const PATTERN: &str = "Noise_XX_25519_ChaChaPoly_BLAKE2s";
/// Longest message of the handshake, the second: two keys and two tags.
const HANDSHAKE_MESSAGE_BYTES_MAX: usize = 96;
/// The first message of the handshake: the ephemeral key of the dialler.
const FIRST_MESSAGE_BYTES: usize = 32;
const LENGTH_PREFIX_BYTES: usize = 2;
const TAG_BYTES: usize = 16;

/// What each side says in the clear before anything else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Preamble {
    pub magic: u32,
    pub version_lowest: u16,
    pub version_highest: u16,
    pub network_id: Hash,
}

/// Which side of the handshake we are. The dialler is the Noise initiator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Dialler,
    Acceptor,
}

/// Why a handshake or an established channel has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoiseError {
    /// The peer is not a hypernode: its first four bytes are wrong.
    #[error("no hypernode (it begins with {theirs:#010x})")]
    Magic { theirs: u32 },
    /// No version of the protocol in common.
    #[error(
        "speaks versions {lowest} to {highest} of the protocol, we {VERSION_LOWEST} to {VERSION_HIGHEST}"
    )]
    Version { lowest: u16, highest: u16 },
    /// A node of another network.
    #[error("a node of another network ({theirs:?}…)")]
    Network { theirs: Hash },
    /// A handshake message is invalid, or a preamble was altered on the way.
    #[error("the handshake is not the one due")]
    Handshake,
    /// A record that is empty, changed, repeated or out of order.
    #[error("a record is not the one due")]
    Record,
}

/// The X25519 key of this process.
#[derive(Clone)]
pub struct StaticKey(Rc<Vec<u8>>);

/// A handshake under way. Send `output` to the peer after each `input`, also after one that has
/// failed, so that the peer learns why.
pub struct Handshake {
    role: Role,
    ours: Preamble,
    key: StaticKey,
    noise: Option<HandshakeState>,
    input: Vec<u8>,
    output: Vec<u8>,
    /// Whether the other side may turn out to be a dialler, too.
    allows_simultaneous_open: bool,
    /// The other side's preamble, once it is here.
    theirs: Option<Preamble>,
    /// The last message that we have sent.
    last_sent_message: Vec<u8>,
}

/// An established encrypted channel.
pub struct Channel {
    /// Hash of the handshake: the same on both sides, and on no other connection.
    pub hash: Hash,
    pub sealer: RecordEncryptor,
    pub opener: RecordDecryptor,
}

/// Turns plaintext into records.
pub struct RecordEncryptor {
    state: Rc<StatelessTransportState>,
    records_encrypted: u64,
}

/// Turns records, in whatever pieces they come, into plaintext. Holds at most one record beyond
/// what it was given.
pub struct RecordDecryptor {
    state: Rc<StatelessTransportState>,
    records_decrypted: u64,
    input: Vec<u8>,
}

impl Preamble {
    /// Our preamble for the network with this id.
    pub fn of(network_id: Hash) -> Preamble {
        Preamble {
            magic: MAGIC,
            version_lowest: VERSION_LOWEST,
            version_highest: VERSION_HIGHEST,
            network_id,
        }
    }

    fn to_bytes(self) -> [u8; PREAMBLE_BYTES] {
        let mut bytes = [0; PREAMBLE_BYTES];
        bytes[..4].copy_from_slice(&self.magic.to_be_bytes());
        bytes[4..6].copy_from_slice(&self.version_lowest.to_be_bytes());
        bytes[6..8].copy_from_slice(&self.version_highest.to_be_bytes());
        bytes[8..].copy_from_slice(&self.network_id.0);
        bytes
    }

    fn from_bytes(bytes: &[u8; PREAMBLE_BYTES]) -> Preamble {
        let mut network_id = Hash::default();
        network_id.0.copy_from_slice(&bytes[8..]);
        Preamble {
            magic: u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]),
            version_lowest: u16::from_be_bytes([bytes[4], bytes[5]]),
            version_highest: u16::from_be_bytes([bytes[6], bytes[7]]),
            network_id,
        }
    }

    fn check_compatible(&self, theirs: &Preamble) -> Result<(), NoiseError> {
        if theirs.magic != self.magic {
            return Err(NoiseError::Magic { theirs: theirs.magic });
        }
        // Check the network before the version, which is irrelevant for a node of another network.
        if theirs.network_id != self.network_id {
            return Err(NoiseError::Network { theirs: theirs.network_id });
        }
        let lowest = self.version_lowest.max(theirs.version_lowest);
        let highest = self.version_highest.min(theirs.version_highest);
        if lowest > highest {
            return Err(NoiseError::Version {
                lowest: theirs.version_lowest,
                highest: theirs.version_highest,
            });
        }
        Ok(())
    }
}

impl StaticKey {
    /// A fresh key.
    pub fn generate() -> StaticKey {
        let pair = noise_builder().generate_keypair().expect("the system gives random bytes");
        StaticKey(Rc::new(pair.private))
    }
}

fn noise_builder<'a>() -> Builder<'a> {
    Builder::new(PATTERN.parse().expect("the pattern is a constant that a test uses"))
}

impl Handshake {
    /// Starts a handshake. The first `output` is our preamble.
    pub fn new(role: Role, ours: Preamble, key: StaticKey) -> Handshake {
        Handshake {
            role,
            ours,
            key,
            noise: None,
            input: Vec::new(),
            output: ours.to_bytes().to_vec(),
            allows_simultaneous_open: false,
            theirs: None,
            last_sent_message: Vec::new(),
        }
    }

    /// Lets a dialler deal with another dialler. Two dials between the same two ports that cross on
    /// the way make one connection, and neither side learns that from TCP. Then both send a first
    /// message, and the one whose message is lower stays the dialler.
    pub(super) fn allow_simultaneous_open(&mut self) {
        self.allows_simultaneous_open = self.role == Role::Dialler;
    }

    /// Our role. After crossed dials it may not be the one with which we began.
    pub(super) fn role(&self) -> Role {
        self.role
    }

    /// Takes the bytes that must now be sent to the peer.
    pub fn output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    /// Processes received bytes, and returns the channel once the handshake is complete. Any
    /// further bytes are passed on to the channel.
    pub fn input(&mut self, bytes: &[u8]) -> Result<Option<Channel>, NoiseError> {
        self.input.extend_from_slice(bytes);
        if self.noise.is_none() {
            let is_complete = self.read_preamble()?;
            if !is_complete {
                return Ok(None);
            }
        }

        loop {
            let noise = self.noise.as_mut().expect("the preambles have met");
            if noise.is_handshake_finished() {
                return self.finish().map(Some);
            }
            if noise.is_my_turn() {
                self.write()?;
                continue;
            }
            let is_complete = self.read()?;
            if !is_complete {
                return Ok(None);
            }
        }
    }

    /// Checks as much of the peer's preamble as has arrived. Once it is complete, starts Noise and
    /// returns true.
    fn read_preamble(&mut self) -> Result<bool, NoiseError> {
        if let Some(magic) = self.input.first_chunk::<4>() {
            let theirs = u32::from_be_bytes(*magic);
            if theirs != self.ours.magic {
                return Err(NoiseError::Magic { theirs });
            }
        }
        let Some(theirs) = self.input.first_chunk::<PREAMBLE_BYTES>() else { return Ok(false) };
        let theirs = Preamble::from_bytes(theirs);
        self.ours.check_compatible(&theirs)?;
        self.theirs = Some(theirs);
        self.input.drain(..PREAMBLE_BYTES);
        self.start_noise();
        Ok(true)
    }

    fn start_noise(&mut self) {
        let theirs = self.theirs.expect("the preambles have met");
        let (dialler, acceptor) = match self.role {
            Role::Dialler => (self.ours, theirs),
            Role::Acceptor => (theirs, self.ours),
        };
        let prologue = [dialler.to_bytes(), acceptor.to_bytes()].concat();
        let builder = noise_builder()
            .prologue(&prologue)
            .and_then(|builder| builder.local_private_key(&self.key.0))
            .expect("each is set once");
        let noise = match self.role {
            Role::Dialler => builder.build_initiator(),
            Role::Acceptor => builder.build_responder(),
        };
        self.noise = Some(noise.expect("the pattern needs no more than a static key"));
    }

    fn write(&mut self) -> Result<(), NoiseError> {
        let noise = self.noise.as_mut().expect("the preambles have met");
        let mut message = [0; HANDSHAKE_MESSAGE_BYTES_MAX];
        let length = noise.write_message(&[], &mut message).map_err(|_| NoiseError::Handshake)?;
        push_record(&message[..length], &mut self.output);
        self.last_sent_message = message[..length].to_vec();
        Ok(())
    }

    /// Handles the peer's next handshake message. Returns false if it has not fully arrived yet.
    fn read(&mut self) -> Result<bool, NoiseError> {
        let Some(length) = record_length(&self.input) else { return Ok(false) };
        if length > HANDSHAKE_MESSAGE_BYTES_MAX {
            return Err(NoiseError::Handshake);
        }
        let Some(message) = self.input.get(LENGTH_PREFIX_BYTES..LENGTH_PREFIX_BYTES + length)
        else {
            return Ok(false);
        };

        // If our first message is answered by another first message, both sides have dialled at once.
        // The side whose message is lower stays the dialler, and discards that of the other. The other
        // starts again as the acceptor, and leaves the message in `input` for its next read.
        let may_have_crossed = self.allows_simultaneous_open;
        self.allows_simultaneous_open = false;
        if may_have_crossed && length == FIRST_MESSAGE_BYTES {
            match self.last_sent_message[..].cmp(message) {
                Ordering::Less => {
                    self.input.drain(..LENGTH_PREFIX_BYTES + length);
                }
                Ordering::Greater => {
                    self.role = Role::Acceptor;
                    self.start_noise();
                }
                // A socket that dials its own port is connected with itself.
                Ordering::Equal => return Err(NoiseError::Handshake),
            }
            return Ok(true);
        }

        let noise = self.noise.as_mut().expect("the preambles have met");
        let mut payload = [0; HANDSHAKE_MESSAGE_BYTES_MAX];
        match noise.read_message(message, &mut payload) {
            Ok(0) => {}
            // Payloads of the handshake carry nothing in this protocol.
            Ok(_) | Err(_) => return Err(NoiseError::Handshake),
        }
        self.input.drain(..LENGTH_PREFIX_BYTES + length);
        Ok(true)
    }

    fn finish(&mut self) -> Result<Channel, NoiseError> {
        let noise = self.noise.take().expect("the preambles have met");
        let hash = noise.get_handshake_hash().try_into().expect("BLAKE2s has 32 bytes");
        let state = noise.into_stateless_transport_mode().map_err(|_| NoiseError::Handshake)?;
        let state = Rc::new(state);
        let sealer = RecordEncryptor { state: Rc::clone(&state), records_encrypted: 0 };
        let opener =
            RecordDecryptor { state, records_decrypted: 0, input: std::mem::take(&mut self.input) };
        Ok(Channel { hash: Hash(hash), sealer, opener })
    }
}

impl RecordEncryptor {
    /// Appends the records of this plaintext to `out`.
    pub fn seal(&mut self, plain: &[u8], out: &mut Vec<u8>) -> Result<(), NoiseError> {
        for piece in plain.chunks(RECORD_PLAIN_MAX) {
            let length = piece.len() + TAG_BYTES;
            let prefix = u16::try_from(length).expect("the largest piece fits with its tag");
            out.extend_from_slice(&prefix.to_be_bytes());
            let start = out.len();
            out.resize(start + length, 0);
            self.state
                .write_message(self.records_encrypted, piece, &mut out[start..])
                .map_err(|_| NoiseError::Record)?;
            self.records_encrypted += 1;
        }
        Ok(())
    }
}

impl RecordDecryptor {
    /// The number of records decrypted so far.
    pub fn records(&self) -> u64 {
        self.records_decrypted
    }

    /// Takes bytes in and appends the plaintext of all records that are whole to `plain`.
    pub fn open(&mut self, bytes: &[u8], plain: &mut Vec<u8>) -> Result<(), NoiseError> {
        self.input.extend_from_slice(bytes);
        let mut at = 0;
        while let Some(length) = record_length(&self.input[at..]) {
            // An empty record carries nothing: only a flood would be made of them.
            if length <= TAG_BYTES {
                return Err(NoiseError::Record);
            }
            let from = at + LENGTH_PREFIX_BYTES;
            let Some(record) = self.input.get(from..from + length) else { break };

            let start = plain.len();
            plain.resize(start + length - TAG_BYTES, 0);
            self.state
                .read_message(self.records_decrypted, record, &mut plain[start..])
                .map_err(|_| NoiseError::Record)?;
            self.records_decrypted += 1;
            at = from + length;
        }

        self.input.drain(..at);
        if self.input.is_empty() {
            self.input = Vec::new();
        }
        Ok(())
    }
}

fn record_length(bytes: &[u8]) -> Option<usize> {
    bytes.first_chunk().map(|length| usize::from(u16::from_be_bytes(*length)))
}

fn push_record(record: &[u8], out: &mut Vec<u8>) {
    let length = u16::try_from(record.len()).expect("messages of the handshake are short");
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(record);
}

impl NoiseError {
    /// The error's code in the status and in metrics.
    pub fn code(self) -> &'static str {
        match self {
            NoiseError::Magic { .. } => "wrong_magic",
            NoiseError::Version { .. } => "wrong_version",
            NoiseError::Network { .. } => "wrong_network",
            NoiseError::Handshake => "handshake",
            NoiseError::Record => "record",
        }
    }
}

#[cfg(test)]
mod tests;

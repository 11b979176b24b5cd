//! The contract between the core and its driver: events go in, effects come out
//! (`docs/internals/architecture.md`).
//!
//! The core has no socket, file or clock. The driver tells it what has happened ([`Event`]) and
//! then does what the core asks for ([`Effect`]). It does so for one event at a time: all effects
//! of an event are carried out, in their order, before the next event goes in.
//!
//! `Guard` and `Persist` are barriers. What they write must be on disk before any later effect
//! happens. If writing fails, the driver drops the effects that follow, and the node too, and opens
//! it again (`node/supervisor.rs`). So no peer sees a signature that a restart would forget.
//!
//! After the switch the supervisor lets batches wait in a journal if they hold only what peers have
//! too. Even then, all that earlier events have stored is on disk before a `Guard` is written.

pub mod step;

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::discovery::{DialFailure, Discovery};
use super::ledger_news::LedgerNews;
use super::note::Note;
use super::tables::Batch;
use crate::rules::refusal::Refusal;
use crate::types::clock::Height;
use crate::types::decision::Decision;
use crate::types::endpoint::Endpoint;
use crate::types::extension::ExtensionMessage;
use crate::types::hash::{Hash, TxId};
use crate::types::host_port::HostName;
use crate::types::invitation::OpenInvitation;
use crate::types::key::PublicKey;
use crate::types::message::space::SnapshotPart;
use crate::types::message::{ByeReason, Message};
pub use crate::types::peer::PeerId;
use crate::types::sign::SignRecord;
use crate::types::tx::Tx;
use crate::types::watch::{Notice, SendingReport, WatchCall};

use step::Output;

/// Identifies a client's request, so that the driver can match the answer to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// Something that has happened, which the driver reports to the core.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Event {
    /// The time of `Node::next_wake` has come, or the driver wants the node to check the clock.
    Wake,
    /// There is a new encrypted connection. `channel` is the hash of its handshake; `endpoint` is
    /// the other side: where we dialled, or where an accepted connection came from.
    Connected { peer: PeerId, endpoint: Endpoint, dialled: bool, channel: Hash },
    /// A dial asked for by an effect did not lead to a connection.
    DialFailed { endpoint: Endpoint, why: DialFailure },
    /// The driver has resolved a name, found a node in the local network, or checked the uplink.
    Discovery(Discovery),
    /// A peer has sent a message; `bytes` is the length of its frame.
    #[serde(skip)]
    Received { peer: PeerId, message: Rc<Message>, bytes: u32 },
    /// The connection is gone; not sent for those that the core closed.
    Disconnected { peer: PeerId, fault: Fault },
    /// What the reader of the PoW ledger has found.
    Ledger(LedgerNews),
    /// What we knew of the PoW ledger before a restart, so that it need not be read from its
    /// beginning.
    LedgerSummary(Vec<u8>),
    /// A local client has made a request. [`Effect::Reply`] answers it with the same `id`.
    Request { id: RequestId, request: Request },
}

/// Whose fault the end of a connection is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// Nobody is at fault: the connection was closed or reset, or has timed out.
    None,
    /// The peer sent what no node of this protocol sends.
    Malformed,
    /// We received bytes that could not be decrypted. A router or an attacker between us and the
    /// peer may have changed them, so we close the connection but do not ban the peer.
    Damaged,
    /// The peer does not read what we send.
    Stuck,
}

/// What a client may ask the core. Reading needs no request: status, peers and blocks are plain
/// reads.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// Take a signed message into the mempool and pass it on.
    Submit(Box<Tx>),
    /// Cast this node's vote for a decision, or withdraw it.
    Vote { decision: Decision, is_for: bool },
    /// Have a text written into the chain, as a record of this node.
    Write(Box<WriteOrder>),
    /// Return the alerts that the client should send to the owners of absent members.
    Watch(Box<WatchCall>),
    /// Record which kinds of alerts the client can send. The answer is an empty `Watched`.
    Sending(Box<SendingReport>),
    /// Remember or revoke an invitation, or decline a request to join. The answer is `Voted`.
    Invitation(Box<InvitationOrder>),
    /// Forge one block above the last seal, even without peers. A checkpoint needs such a block,
    /// and the last member of a network has no peer. The answer is `Voted`.
    ForgeAlone,
    /// Vote for upgrading the network to rules 2, or withdraw that vote. The answer is `Voted`.
    Upgrade { is_for: bool },
    /// Have several texts written, all or none, with one flush. The answer is `WrittenAll`.
    WriteAll(Vec<WriteOrder>),
    /// Send a heartbeat even between beats, so that blocks follow. The answer is `Voted`.
    Heartbeat,
    /// Find out from the voters up to which height blocks may be final anywhere. The answer comes
    /// in a later event.
    Fresh,
    /// Fetch a part of a snapshot from a connected member. `source` picks which. The answer comes
    /// in a later event.
    SnapshotPart { part: Box<SnapshotPart>, source: usize },
}

/// What an operator does about invitations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvitationOrder {
    /// Store an invitation that we have made, so that it can be revoked without its text.
    Remember(OpenInvitation),
    /// Revoke these invitations of ours, and end the requests to join that were made with them.
    Revoke(Vec<OpenInvitation>),
    /// Stop showing the request that was made with this one-time key.
    Decline(PublicKey),
}

/// A client's request to write one record into the chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteOrder {
    pub topic: String,
    pub content: String,
    /// The number that the record is to have, if the client cares. When that one is taken, nothing
    /// more is written.
    pub number: Option<u64>,
    /// An idempotency key. For a day, a repeated request with this key gets the same answer.
    pub key: Option<Hash>,
}

impl WriteOrder {
    /// For how long after its acceptance a node signs an expiring write.
    pub const EXPIRY_MS: u64 = 30_000;
    /// The last bytes of an expiring write's idempotency key. As part of the key they are stored
    /// and exported with the record, in a form that every release can read.
    const EXPIRY_TAG: [u8; 8] = *b"expiring";

    /// Makes this a write that the node gives up after [`WriteOrder::EXPIRY_MS`]. This changes its
    /// idempotency key. A write without a key does not expire.
    #[must_use]
    pub fn expiring(mut self) -> WriteOrder {
        if let Some(tag) = self.key.as_mut().and_then(|key| key.0.last_chunk_mut()) {
            *tag = WriteOrder::EXPIRY_TAG;
        }
        self
    }

    pub(crate) fn is_expiring_key(key: &Hash) -> bool {
        key.0.ends_with(&WriteOrder::EXPIRY_TAG)
    }
}

/// Why a request to write a record is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum WriteRefusal {
    /// The topic or the content is too long, or the topic has a forbidden character.
    Invalid,
    /// This node is not a member.
    NoMember,
    /// This node may sign nothing at present, or its chain does not go up to now: so it cannot know
    /// which numbers it has used.
    NotReady,
    /// The records that are waiting already use up our quota for this round and the next.
    Share,
    /// The idempotency key was used before with another topic or content.
    KeyUsed,
    /// The requested record number would leave a gap. `next` is the next free one.
    Gap { next: u64 },
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Answer {
    /// The id of the submitted message, which is now on disk, or why it was refused.
    Submitted(Result<TxId, Refusal>),
    /// A request that has no result was accepted, or why it was refused. If it was a vote, that is
    /// now on disk, and will be sent until a seal has counted it.
    Voted(Result<(), Refusal>),
    /// The number of the record, which is on disk, and will be sent until a seal covers it; or why
    /// nothing is written.
    Written(Result<u64, WriteRefusal>),
    /// The answer to a [`WatchCall`]: messages that the client should now send to the owners of
    /// members.
    Watched(Vec<Notice>),
    /// The record number of each write in a `WriteAll`, or why none of them was written.
    WrittenAll(Result<Vec<u64>, WriteRefusal>),
    /// No block above this height was final anywhere when the request came. `None` if too few
    /// voters answer.
    Fresh(Option<Height>),
    /// The requested part of a snapshot, or `None` if the member lacks it or does not answer.
    SnapshotPart(Option<Vec<u8>>),
}

/// Our name for [`Answer::Voted`], which answers more than votes, but was released under that name.
pub(crate) use Answer::Voted as Acknowledged;

/// An action that the core asks its driver to carry out.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Write to the sign state what our key is about to sign, before anybody sees the signature. If
    /// it conflicts with what was signed before, the driver refuses it. A correction of the sign
    /// state is written in the same way.
    Guard(SignRecord),
    /// Write this batch to the database atomically.
    Persist(Batch),
    /// Queue a message for these peers.
    Send { peers: Vec<PeerId>, message: Rc<Message> },
    /// Open a connection. `Connected` or `DialFailed` follows.
    Dial { endpoint: Endpoint },
    /// Look up a host name that this member has given, or our operator if there is no member.
    /// `Discovery::Resolved` may follow.
    Resolve { name: HostName, member: Option<PublicKey> },
    /// Flush what can be sent without waiting, and close the connection.
    Close { peer: PeerId, reason: ByeReason },
    /// Answer a client.
    Reply { id: RequestId, answer: Answer },
    /// A fact for the log, the counters and the checks of the simulator.
    Note(Note),
    /// End the process after the effects before this one, and do not start it again.
    Stop(StopReason),
}

/// Why a node ends by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum StopReason {
    /// Somebody else signs with our key.
    KeyElsewhere,
}

/// Collects the effects that the parts of the node produce during one event.
#[derive(Debug, Default)]
pub struct Outbox {
    sign_record_to_persist: Option<SignRecord>,
    stop: Option<StopReason>,
    outputs: Vec<Output>,
}

impl Outbox {
    /// Sends to one peer.
    pub fn send(&mut self, peer: PeerId, message: Message) {
        self.broadcast(vec![peer], message);
    }

    pub(crate) fn broadcast(&mut self, peers: Vec<PeerId>, message: Message) {
        if !peers.is_empty() {
            self.push(Effect::Send { peers, message: Rc::new(message) });
        }
    }

    pub(crate) fn send_extension(&mut self, peers: Vec<PeerId>, message: ExtensionMessage) {
        if !peers.is_empty() {
            self.push(Output::Send { peers, message: Rc::new(message) });
        }
    }

    /// Appends an output. It must not be `Guard`, `Persist` or `Stop`, whose order is fixed.
    pub(crate) fn push(&mut self, output: impl Into<Output>) {
        let output = output.into();
        debug_assert!(!matches!(
            output,
            Output::Effect(Effect::Guard(_) | Effect::Persist(_) | Effect::Stop(_))
        ));
        self.outputs.push(output);
    }

    /// Sends the peer a `Bye` with the reason, and closes the connection.
    pub fn close(&mut self, peer: PeerId, reason: ByeReason) {
        // A release that we refuse cannot read that reason, and would ban us for it.
        let told = if reason == ByeReason::Outdated { ByeReason::Protocol } else { reason };
        self.send(peer, Message::Bye(told));
        self.push(Effect::Close { peer, reason });
    }

    /// How many effects there are so far; for `frame_bytes_from_output`.
    pub fn count(&self) -> usize {
        self.outputs.len()
    }

    /// The total size in bytes of the frames sent by all outputs after the first `count`.
    pub(crate) fn frame_bytes_from_output(&self, count: usize) -> u64 {
        let sent = self.outputs.iter().skip(count).map(|output| match output {
            Output::Effect(Effect::Send { peers, message }) => {
                message.to_frame().len() * peers.len()
            }
            Output::Send { peers, message } => message.to_frame().len() * peers.len(),
            Output::Effect(_)
            | Output::DialMember { .. }
            | Output::Punch { .. }
            | Output::OpenRelay { .. }
            | Output::DialRelay { .. }
            | Output::Append(_)
            | Output::Flush
            | Output::Intake => 0,
        });
        sent.sum::<usize>() as u64
    }

    /// Opens a connection.
    pub fn dial(&mut self, endpoint: Endpoint) {
        self.push(Effect::Dial { endpoint });
    }

    pub(crate) fn resolve(&mut self, name: HostName, member: Option<PublicKey>) {
        self.push(Effect::Resolve { name, member });
    }

    pub(crate) fn reply(&mut self, id: RequestId, answer: Answer) {
        self.push(Effect::Reply { id, answer });
    }

    /// Emits a note for the log, the counters and the simulator's checks.
    pub fn note(&mut self, note: Note) {
        self.push(Effect::Note(note));
    }

    /// Has a record written to the sign state before anything is sent. An event may write only one,
    /// so it signs only once.
    pub fn guard(&mut self, record: SignRecord) {
        debug_assert!(self.sign_record_to_persist.is_none(), "one event signs once");
        self.sign_record_to_persist = Some(record);
    }

    /// Whether this event writes to the sign state already. Then it may not sign anything any more.
    pub(crate) fn writes_sign_state(&self) -> bool {
        self.sign_record_to_persist.is_some()
    }

    /// Ends the process after this event.
    pub fn stop(&mut self, reason: StopReason) {
        self.stop = Some(reason);
    }

    /// The effects of the event in their order. What must be on disk comes first, and the end of
    /// the process last.
    pub fn take(&mut self, batch: Batch) -> Vec<Effect> {
        self.take_outputs(batch).into_iter().filter_map(Output::into_effect).collect()
    }

    /// Like [`Outbox::take`], but includes the outputs that [`Effect`] cannot express.
    pub(crate) fn take_outputs(&mut self, batch: Batch) -> Vec<Output> {
        let mut outputs = std::mem::take(&mut self.outputs);
        if !batch.is_empty() {
            outputs.insert(0, Effect::Persist(batch).into());
        }
        if let Some(record) = self.sign_record_to_persist.take() {
            outputs.insert(0, Effect::Guard(record).into());
        }
        outputs.extend(self.stop.take().map(|reason| Effect::Stop(reason).into()));
        outputs
    }
}

//! The contract between the core and its driver: events go in, effects come out (`docs/internals/architecture.md`).
//!
//! The core has no socket, file or clock. The driver tells it what has happened ([`Event`]) and then does what the core asks for
//! ([`Effect`]). It does so for one event at a time: all effects of an event are carried out, in their order, before the next
//! event goes in.
//!
//! `Guard` and `Persist` are barriers. What they write must be on disk before any later effect happens. If writing fails, the
//! driver drops the effects that follow, and the node too, and opens it again (`node/supervisor.rs`). So no peer sees a signature
//! that a restart would forget.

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
use crate::types::extension::Extension;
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

/// A request from outside the peer protocol, numbered by the shell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// What happened.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Event {
    /// `next_wake` has come, or the shell wants the clock looked at.
    Wake,
    /// There is a new encrypted connection. `channel` is the hash of its handshake; `endpoint` is the other side: where we
    /// dialled, or where an accepted connection came from.
    Connected { peer: PeerId, endpoint: Endpoint, dialled: bool, channel: Hash },
    /// A dial asked for by an effect did not lead to a connection.
    DialFailed { endpoint: Endpoint, why: DialFailure },
    /// News about names, neighbours or our own line.
    Discovery(Discovery),
    /// A peer has sent a message; `bytes` is the length of its frame.
    #[serde(skip)]
    Received { peer: PeerId, message: Rc<Message>, bytes: u32 },
    /// The connection is gone; not sent for those that the core closed.
    Disconnected { peer: PeerId, fault: Fault },
    /// What the reader of the PoW ledger has found.
    Ledger(LedgerNews),
    /// What we knew of the PoW ledger before a restart, so that it need not be read from its beginning.
    LedgerSummary(Vec<u8>),
    /// A client asks.
    Request { id: RequestId, request: Request },
}

/// Whose fault the end of a connection is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// Nobody's: it was closed, reset or timed out.
    None,
    /// The peer sent what no node of this protocol sends.
    Malformed,
    /// We received bytes that could not be decrypted. A router or an attacker between us and the peer may have changed them, so we
    /// close the connection but do not ban the peer.
    Damaged,
    /// The peer does not read what we send.
    Stuck,
}

/// What a client may ask the core. Reading needs no request: status, peers and blocks are plain reads.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// Take a signed message into the mempool and pass it on.
    Submit(Box<Tx>),
    /// Be for a decision from now on, or not any more.
    Vote { decision: Decision, is_for: bool },
    /// Have a text written into the chain, as a record of this node.
    Write(Box<WriteOrder>),
    /// Say what there is to write to the owners of members that are away.
    Watch(Box<WatchCall>),
    /// Take note of what the client that writes to owners can send. The answer is an empty `Watched`.
    Sending(Box<SendingReport>),
    /// Do something about invitations. The answer is `Voted`.
    Invitation(Box<InvitationOrder>),
    /// Forge one block above the last seal, even without peers. A checkpoint needs such a block, and the last member of a network has no
    /// peer. The answer is `Voted`.
    ForgeAlone,
    /// Be for rules 2 from now on, or not any more. The answer is `Voted`.
    Upgrade { is_for: bool },
    /// Have several texts written, all or none, with one flush. The answer is `WrittenAll`.
    WriteAll(Vec<WriteOrder>),
    /// Send a heartbeat even between beats, so that blocks follow. The answer is `Voted`.
    Heartbeat,
    /// Find out from the voters up to which height blocks may be final anywhere. The answer comes in a later event.
    Fresh,
    /// Fetch a part of a snapshot from a connected member. `source` picks which. The answer comes in a later event.
    SnapshotPart { part: Box<SnapshotPart>, source: usize },
}

/// What an operator does about invitations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvitationOrder {
    /// Remember that we have made this one, so that it can be revoked without its text.
    Remember(OpenInvitation),
    /// These of ours can no longer be used, and the requests that were made with them are over.
    Revoke(Vec<OpenInvitation>),
    /// Stop showing the request that was made with this one-time key.
    Decline(PublicKey),
}

/// What a client wants to have written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteOrder {
    pub topic: String,
    pub content: String,
    /// The number that the record is to have, if the client cares. When that one is taken, nothing more is written.
    pub number: Option<u64>,
    /// Names this order. Who asks again with the same name gets the same answer, for a day.
    pub key: Option<Hash>,
}

/// Why nothing is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum WriteRefusal {
    /// Topic or content are not those of a record.
    Invalid,
    /// This node is no member.
    NoMember,
    /// This node may sign nothing at present, or its chain does not go up to now: so it cannot know which numbers it has used.
    NotReady,
    /// So much waits already that more would not get into the blocks of this round and the next.
    Share,
    /// An order of this name had another topic or content.
    KeyUsed,
    /// Records before this one are missing. The next one has this number.
    Gap { next: u64 },
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum Answer {
    /// The id of the message now held, on disk; or why it is refused.
    Submitted(Result<TxId, Refusal>),
    /// The vote is on disk, and will be sent until a seal has counted it; or why nobody can vote like that.
    Voted(Result<(), Refusal>),
    /// The number of the record, which is on disk, and will be sent until a seal covers it; or why nothing is written.
    Written(Result<u64, WriteRefusal>),
    /// The answer to a [`WatchCall`]: messages that the client should now send to the owners of members.
    Watched(Vec<Notice>),
    /// The same as `Written`, for each order of a list.
    WrittenAll(Result<Vec<u64>, WriteRefusal>),
    /// No block above this height was final anywhere when the request came. Nothing if too few voters answer.
    Fresh(Option<Height>),
    /// Nothing if the member does not have it, or does not answer.
    SnapshotPart(Option<Vec<u8>>),
}

/// What the driver is to do.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Write to the sign state what our key is about to sign, before anybody sees the signature. If it conflicts with what was
    /// signed before, the driver refuses it. A correction of the sign state is written in the same way.
    Guard(SignRecord),
    /// Write all of this to the database, or nothing.
    Persist(Batch),
    /// Queue a message for these peers.
    Send { peers: Vec<PeerId>, message: Rc<Message> },
    /// Open a connection. `Connected` or `DialFailed` follows.
    Dial { endpoint: Endpoint },
    /// Look up a host name that this member has given, or our operator if there is no member. `Discovery::Resolved` may follow.
    Resolve { name: HostName, member: Option<PublicKey> },
    /// Send what is queued, as far as it goes at once, and close.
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

/// Where the machines put their effects during one event.
#[derive(Debug, Default)]
pub struct Outbox {
    guard: Option<SignRecord>,
    stop: Option<StopReason>,
    rest: Vec<Output>,
}

impl Outbox {
    /// Sends to one peer.
    pub fn send(&mut self, peer: PeerId, message: Message) {
        self.broadcast(vec![peer], message);
    }

    /// Sends to several peers; nothing when there are none.
    pub(crate) fn broadcast(&mut self, peers: Vec<PeerId>, message: Message) {
        if !peers.is_empty() {
            self.push(Effect::Send { peers, message: Rc::new(message) });
        }
    }

    /// Sends an extension to these peers; nothing when there are none.
    pub(crate) fn send_extension(&mut self, peers: Vec<PeerId>, message: Extension) {
        if !peers.is_empty() {
            self.push(Output::Send { peers, message: Rc::new(message) });
        }
    }

    /// Adds an output that is no barrier, and does not end the process.
    pub(crate) fn push(&mut self, output: impl Into<Output>) {
        self.rest.push(output.into());
    }

    /// Says why and closes.
    pub fn close(&mut self, peer: PeerId, reason: ByeReason) {
        self.send(peer, Message::Bye(reason));
        self.push(Effect::Close { peer, reason });
    }

    /// How many effects there are so far; for `bytes_after`.
    pub fn count(&self) -> usize {
        self.rest.len()
    }

    /// Bytes of what is sent after the first `count` effects.
    pub(crate) fn bytes_after(&self, count: usize) -> u64 {
        let sent = self.rest.iter().skip(count).map(|output| match output {
            Output::Effect(Effect::Send { peers, message }) => {
                message.to_frame().len() * peers.len()
            }
            Output::Send { peers, message } => message.to_frame().len() * peers.len(),
            Output::Effect(_)
            | Output::DialMember { .. }
            | Output::Punch { .. }
            | Output::OpenRelay { .. }
            | Output::DialRelay { .. } => 0,
        });
        sent.sum::<usize>() as u64
    }

    /// Sends these peers what `edit` makes of each message for them, and nothing where it makes nothing.
    pub(crate) fn edit_for(
        &mut self,
        some: &[PeerId],
        edit: impl Fn(&Rc<Message>) -> Option<Rc<Message>>,
    ) {
        for output in std::mem::take(&mut self.rest) {
            let Output::Effect(Effect::Send { peers, message }) = output else {
                self.rest.push(output);
                continue;
            };
            let (these, others): (Vec<_>, Vec<_>) = peers.iter().partition(|it| some.contains(it));
            let edited = (!these.is_empty()).then(|| edit(&message)).flatten();
            self.rest.extend(edited.map(|message| Effect::Send { peers: these, message }.into()));
            if !others.is_empty() {
                self.push(Effect::Send { peers: others, message });
            }
        }
    }

    /// Opens a connection.
    pub fn dial(&mut self, endpoint: Endpoint) {
        self.push(Effect::Dial { endpoint });
    }

    /// Has a host name looked up.
    pub(crate) fn resolve(&mut self, name: HostName, member: Option<PublicKey>) {
        self.push(Effect::Resolve { name, member });
    }

    /// Answers a client.
    pub(crate) fn reply(&mut self, id: RequestId, answer: Answer) {
        self.push(Effect::Reply { id, answer });
    }

    /// States a fact.
    pub fn note(&mut self, note: Note) {
        self.push(Effect::Note(note));
    }

    /// Has a record written to the sign state before anything is sent. An event may write only one, so it signs only once.
    pub fn guard(&mut self, record: SignRecord) {
        debug_assert!(self.guard.is_none(), "one event signs once");
        self.guard = Some(record);
    }

    /// Whether this event writes to the sign state already. Then it may not sign anything any more.
    pub(crate) fn is_guarded(&self) -> bool {
        self.guard.is_some()
    }

    /// Ends the process after this event.
    pub fn stop(&mut self, reason: StopReason) {
        self.stop = Some(reason);
    }

    /// The effects of the event in their order. What must be on disk comes first, and the end of the process last.
    pub fn take(&mut self, batch: Batch) -> Vec<Effect> {
        self.take_outputs(batch).into_iter().filter_map(Output::into_effect).collect()
    }

    /// Like [`Outbox::take`], with the outputs that are no effects.
    pub(crate) fn take_outputs(&mut self, batch: Batch) -> Vec<Output> {
        let mut outputs = std::mem::take(&mut self.rest);
        if !batch.is_empty() {
            outputs.insert(0, Effect::Persist(batch).into());
        }
        if let Some(record) = self.guard.take() {
            outputs.insert(0, Effect::Guard(record).into());
        }
        outputs.extend(self.stop.take().map(|reason| Effect::Stop(reason).into()));
        outputs
    }
}

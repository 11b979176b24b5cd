//! The contract between the core and its driver: inputs go in, outputs come out
//! (`docs/internals/architecture.md`).
//!
//! The core has no socket, file or clock. The driver tells it what has happened ([`Input`]) and
//! then does what the core asks for ([`Output`]). One input with its outputs is an *event*. All
//! outputs of an event are carried out, in their order, before the next input goes in.
//!
//! `Guard` and `Persist` are barriers. What they write must be on disk before any later output
//! happens. If writing fails, the driver drops the outputs that follow, and the node too, and opens
//! it again (`node/supervisor.rs`). So no peer sees a signature that a restart would forget.
//!
//! After the switch the supervisor lets batches wait in a journal if they hold only what peers have
//! too. Even then, all that earlier events have stored is on disk before a `Guard` is written.
//! `Append`, `Flush` and `Intake` come only from the supervisor, never from the node.

mod outbox;
mod owner;
mod request;

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::discovery::{DialError, Discovery};
use super::ledger_news::LedgerNews;
use super::note::Note;
use super::tables::Batch;
use crate::types::endpoint::Endpoint;
use crate::types::hash::Hash;
use crate::types::host_port::{HostName, HostPort};
use crate::types::key::PublicKey;
use crate::types::message::preferences::OwnerAlertSettings;
use crate::types::message::relay::Ticket;
use crate::types::message::restart::Restart;
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::network::LedgerReader;
use crate::types::network::trust_list::SignedList;
use crate::types::sign::SignRecord;

pub use crate::types::peer::PeerId;
pub use outbox::Outbox;
pub use owner::{IntendedRegistration, RestoreProgress, RestoreStage, RestoredKey};
pub use request::{
    Answer, IdempotencyKey, InvitationRequest, Request, RequestId, WriteRefusal, WriteRequest,
};

/// How long a ticket is good after [`Output::OpenRelay`].
pub const RELAY_TICKET_LIFETIME_MS: u64 = 10_000;

/// Something that has happened, which the driver passes to `Node::step`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Input {
    /// The time of `Node::next_wake` has come, or the driver wants the node to check the clock.
    Wake,
    /// There is a new encrypted connection. `channel` is the hash of its handshake; `endpoint` is
    /// the other side: where we dialled, or where an accepted connection came from.
    Connected { peer: PeerId, endpoint: Endpoint, dialled: bool, channel: Hash },
    /// A dial asked for by an output did not lead to a connection.
    DialFailed { endpoint: Endpoint, why: DialError },
    /// The driver has resolved a name, found a node in the local network, or checked the uplink.
    Discovery(Discovery),
    /// A peer has sent a message; `bytes` is the length of its frame.
    #[serde(skip)]
    Received { peer: PeerId, message: Rc<PeerMessage>, bytes: u32 },
    /// The connection is gone; not sent for those that the core closed.
    Disconnected { peer: PeerId, fault: Blame },
    /// What the reader of the PoW ledger has found.
    Ledger(LedgerNews),
    /// What we knew of the PoW ledger before a restart, so that it need not be read from its
    /// beginning.
    LedgerSummary(Vec<u8>),
    /// A local client has made a request. [`Output::Reply`] answers it with the same `id`.
    Request { id: RequestId, request: Request },
    /// [`Output::DialRelay`] has led to an encrypted connection with the other holder of the
    /// ticket. `channel` is the hash of its handshake. From now on it is a connection like any
    /// other.
    Relayed { peer: PeerId, ticket: Ticket, channel: Hash },
    /// The driver is shutting the node down cleanly. Otherwise the next start assumes a power cut.
    Stopping,
    /// The free space on the disk has passed a limit. A node that was just opened assumes
    /// [`DiskReserve::Untouched`].
    DiskReserve(DiskReserve),
    /// The owner has changed or removed the contact. It is a text, because the binary form of a
    /// `Contact` is for peers, and refuses a private one.
    Contact(Option<String>),
    /// The operator has said what the node's registration on the PoW ledger should contain.
    Registration(IntendedRegistration),
    /// The operator has named these readers, in place of those of the network file.
    Readers(Vec<LedgerReader>),
    /// The operator hands in a restart. It is ignored unless enough restart keys have signed it.
    Restart(Box<Restart>),
    /// The operator hands in a trust list. It is ignored unless enough restart keys have signed it.
    TrustList(Box<SignedList>),
    /// Whether the disk is nearly full because the database is too large for it.
    DiskOutgrown(bool),
    /// A program writes calls that must not wait, such as the renewals of leases. For two rounds,
    /// other records leave the end of the quota to them.
    UrgentCalls,
    /// The last value of `Node::last_record_number` before the start, which the driver has kept
    /// outside the database. It reveals a restored database, and must be the first input.
    LastRecordNumber(u64),
    /// The key comes from a backup file, and has no sign state. It is ignored once that is proven.
    RestoredKey(RestoredKey),
    /// The owner has changed the name or address under which members should dial this node.
    PublicHost(Option<HostPort>),
    /// A member has said, by another way than the network, that it is at these hosts now. The
    /// driver has checked that this comes from the member. The node dials it at once.
    MemberMoved { member: PublicKey, hosts: Vec<HostPort> },
    /// The owner has set how alerts are worded, or a second contact for them.
    OwnerWishes(OwnerAlertSettings),
    /// The node is about to leave its network. It connects with its watchers, so that they hear why.
    DialWatchers,
}

/// An action that `Node::step` asks the driver to carry out.
#[derive(Debug, Clone)]
pub enum Output {
    /// Write to the sign state what our key is about to sign, before anybody sees the signature. If
    /// it conflicts with what was signed before, the driver refuses it. A correction of the sign
    /// state is written in the same way.
    Guard(SignRecord),
    /// Write this batch to the database atomically.
    Persist(Batch),
    /// Queue a message for these peers.
    Send { peers: Vec<PeerId>, message: Rc<PeerMessage> },
    /// Open a connection. `Connected` or `DialFailed` follows.
    Dial { endpoint: Endpoint },
    /// Like [`Output::Dial`], but if nothing answers at once, also dial from the port on which we
    /// listen. Our router then lets that endpoint's packets in for a while, so two nodes with
    /// closed ports get through when both do this (hole punching).
    ///
    /// `Connected` or `DialFailed` follows. If both nodes dial at the same moment, they get one
    /// connection, and one of them is told `DialFailed` with `Silent` and then `Connected` with
    /// `dialled: false`.
    DialMember { endpoint: Endpoint },
    /// Like [`Output::DialMember`], but from the port number of this endpoint in place of our
    /// listening port. The node there dials us in the same way at this moment.
    Punch { endpoint: Endpoint },
    /// If two connections show this ticket at our port within [`RELAY_TICKET_LIFETIME_MS`], pass
    /// the bytes of each on to the other until one ends. The core hears nothing of them. They
    /// replace the earlier connections of this pair of members, and use its budget.
    OpenRelay { ticket: Ticket, pair: [PublicKey; 2] },
    /// Dial a relay, show it this ticket, and do the handshake with the other holder of the ticket,
    /// as the dialler or as the acceptor. [`Input::Relayed`] follows if that works, and nothing if
    /// it does not.
    DialRelay { endpoint: Endpoint, ticket: Ticket, is_dialler: bool },
    /// Look up a host name that this member has given, or our operator if there is no member.
    /// `Discovery::Resolved` may follow.
    Resolve { name: HostName, member: Option<PublicKey> },
    /// Flush what can be sent without waiting, and close the connection.
    Close { peer: PeerId, reason: ByeReason },
    /// Answer a client.
    Reply { id: RequestId, answer: Answer },
    /// A fact for the log, the counters and the checks of the simulator.
    Note(Note),
    /// End the process after the outputs before this one, and do not start it again.
    Stop(StopReason),
    /// Append this batch to the journal, atomically. Reads see it at once. Until the next `Flush`,
    /// `Intake` or [`Output::Persist`], a power cut may lose it together with all later batches.
    Append(Batch),
    /// Put all appended batches on disk before any later output.
    Flush,
    /// Like `Flush`, but move the batches from the journal into the database.
    Intake,
}

/// Whose fault the end of a connection is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Blame {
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

/// How much is used of the last free space on the disk, which is kept for ballots and seals.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DiskReserve {
    #[default]
    Untouched,
    /// The node refuses new records of the member that has stored most.
    InUse,
    /// The node refuses all new records.
    HalfUsed,
}

/// Why a node ends by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum StopReason {
    /// Somebody else signs with our key.
    KeyElsewhere,
}

//! What goes into [`Node::step`](crate::node::Node::step), and what comes out.
//!
//! Programs match on [`Event`] and [`Effect`], so those enums cannot grow. [`Input`] and [`Output`]
//! wrap them, and carry all that is newer than release 0.2.0. A driver skips an output that it does
//! not know. Its node then behaves like one of an older version, and no rule of consensus depends
//! on the difference. The three outputs of the journal may not be skipped. They never come from the
//! node, but only from [`Supervisor::queue`](crate::node::supervisor::Supervisor::queue).

use std::net::Ipv4Addr;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::{Effect, Event, PeerId};
use crate::contract::tables::Batch;
use crate::types::address::Address;
use crate::types::endpoint::Endpoint;
use crate::types::extension::ExtensionMessage;
use crate::types::extension::preferences::OwnerWishes;
use crate::types::extension::relay::Ticket;
use crate::types::extension::restart::Restart;
use crate::types::hash::Hash;
use crate::types::host_port::HostPort;
use crate::types::key::PublicKey;
use crate::types::network::LedgerReader;

/// How long a ticket is good after [`Output::OpenRelay`].
pub const RELAY_TICKET_LIFETIME_MS: u64 = 10_000;

/// Something that has happened, which the driver passes to `Node::step`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Input {
    /// An input of a kind that release 0.2.0 already had.
    Event(Event),
    /// A peer has sent an extension; `bytes` is the length of its frame.
    #[serde(skip)]
    Received { peer: PeerId, message: Rc<ExtensionMessage>, bytes: u32 },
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
    OwnerWishes(OwnerWishes),
    /// The node is about to leave its network. It connects with its watchers, so that they hear why.
    DialWatchers,
}

/// What is known of a key that comes from a backup file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestoredKey {
    /// The index of the newest round seal when the backup was made.
    pub seal: u64,
    /// The members that will never come back. `None` until the owner has checked who has answered.
    pub gone: Option<Vec<Address>>,
}

impl RestoredKey {
    /// A key whose backup was made at this seal.
    pub fn new(seal: u64, gone: Option<Vec<Address>>) -> RestoredKey {
        RestoredKey { seal, gone }
    }
}

/// What a key from a backup file waits for before it signs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestoreProgress {
    pub stage: RestoreStage,
    /// The members that are connected, and have shown their newest seal.
    pub answered: Vec<Address>,
    /// The other members, except those that the owner has declared gone.
    pub missing: Vec<Address>,
}

/// The step at which a key from a backup file is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RestoreStage {
    /// No member is connected.
    Searching,
    /// A member has a seal that we lack.
    Fetching,
    /// The backup names a later seal than any connected member has.
    SealLost,
    /// A member that may have a later seal is not connected.
    MembersMissing,
    /// The owner has to say whether these are all members.
    Unconfirmed,
    /// A coin's network stands still, so no new seal will end the wait. The owner has to confirm that.
    VoteNeeded,
    /// The node only has to finish listening.
    Listening,
}

impl RestoreStage {
    /// Whether the owner's word can end this step.
    pub fn asks_owner(self) -> bool {
        matches!(self, Self::MembersMissing | Self::Unconfirmed | Self::VoteNeeded)
    }
}

/// What the operator has said that the registration should contain.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct IntendedRegistration {
    /// The PoW address that holds the collateral.
    pub owner: Option<String>,
    /// The PoW address that is to get the rewards.
    pub reward: Option<String>,
    pub ip: Option<Ipv4Addr>,
}

/// How much is used of the last free space on the disk, which is kept for ballots and seals.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DiskReserve {
    #[default]
    Untouched,
    /// The node refuses new records of the member that has stored most.
    InUse,
    /// The node refuses all new records.
    HalfUsed,
}

/// An action that `Node::step` asks the driver to carry out.
#[derive(Debug, Clone)]
#[non_exhaustive]
#[allow(
    clippy::large_enum_variant,
    reason = "nearly all outputs are effects, and a box would cost each an allocation"
)]
pub enum Output {
    /// An output of a kind that release 0.2.0 already had.
    Effect(Effect),
    /// Queue an extension for these peers.
    Send { peers: Vec<PeerId>, message: Rc<ExtensionMessage> },
    /// Like [`Effect::Dial`], but if nothing answers at once, also dial from the port on which we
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
    /// Append this batch to the journal, atomically. Reads see it at once. Until the next `Flush`,
    /// `Intake` or [`Effect::Persist`], a power cut may lose it together with all later batches.
    Append(Batch),
    /// Put all appended batches on disk before any later output.
    Flush,
    /// Like `Flush`, but move the batches from the journal into the database.
    Intake,
}

impl From<Event> for Input {
    fn from(event: Event) -> Input {
        Input::Event(event)
    }
}

impl From<Effect> for Output {
    fn from(effect: Effect) -> Output {
        Output::Effect(effect)
    }
}

impl Output {
    /// What a driver that knows only effects does for this output, if anything.
    pub fn into_effect(self) -> Option<Effect> {
        match self {
            Output::Effect(effect) => Some(effect),
            Output::DialMember { endpoint } => Some(Effect::Dial { endpoint }),
            Output::Append(batch) => Some(Effect::Persist(batch)),
            Output::Flush
            | Output::Intake
            | Output::Send { .. }
            | Output::Punch { .. }
            | Output::OpenRelay { .. }
            | Output::DialRelay { .. } => None,
        }
    }
}

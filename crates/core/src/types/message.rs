//! Everything that peers say to each other, in one enum (`docs/protocol.md` §11).
//!
//! Each list in a message has a limit, so that no peer can make us reserve more memory than an
//! honest one would. The limits and their reasons are here; how a message becomes bytes is in
//! `message/frame.rs`.

pub mod compact;
pub mod delegation;
mod frame;
pub mod inquiry;
pub mod join;
pub mod outage;
pub mod past;
pub mod preferences;
pub mod reading;
pub mod relay;
pub mod reserve;
pub mod restart;
pub mod space;
pub mod trust;

use std::fmt;

use serde::{Deserialize, Serialize};

use super::checkpoint::REGISTRY_MAX;
use super::clock::{Height, Round, SealIndex, Slot, Timestamp};
use super::cold_key::ColdMessage;
use super::hash::{Hash, TxId};
use super::header::SignedHeader;
use super::invitation::{JoinRequest, JoinVerdict, Revocation};
use super::key::{PublicKey, Purpose, SecretKey, Signature, Verifier};
use super::member_test::TestMessage;
use super::peer_record::AddressMessage;
use super::point::{Point, SealRef};
use super::seal::{Proposal, Quorum, Seal, Vote};
use super::tx::Tx;
use super::version;
use super::watch::{Sending, WatchMessage};

use compact::CompactMessage;
use delegation::DelegationMessage;
use inquiry::InquiryMessage;
use join::JoinMessage;
use outage::OutageMessage;
use past::{PastAnswer, PastQuestion};
use preferences::AlertPreferences;
use reading::ReadingMessage;
use relay::RelayMessage;
use reserve::RefusedAuthors;
use restart::RestartMessage;
use space::SpaceMessage;
use trust::TrustMessage;

pub use frame::{BODIES_BYTES_MAX, FRAME_HEAD, FrameError, KIND_LATER, body_max, parse_head};

/// The most ids in a [`PeerMessage::Have`] or [`PeerMessage::Want`].
pub const IDS_MAX: usize = 64;
/// The most ids in a [`PeerMessage::NewBlock`]. On no network may a block hold more messages.
pub(crate) const TX_IDS_PER_BLOCK_MAX: usize = 1_000;
/// The most points in a [`PeerMessage::Find`]. Each is twice as far below the tip as the one before, so
/// 64 reach down to any height.
pub const LOCATOR_MAX: usize = 64;
/// The most headers in one answer: 512 of 300 bytes stay below the limit of a frame.
pub const HEADERS_MAX: usize = 512;
/// The most headers in an answer to `WantAncestors`. One event must be able to verify them all.
pub const ANCESTORS_MAX: usize = 32;
/// The most block bodies that one request may ask for.
pub const BODIES_MAX: usize = 128;
/// The most revocations in one message. Each takes 105 bytes.
pub(crate) const REVOCATIONS_PER_MESSAGE_MAX: usize = 128;
/// The most votes in one answer: 256 of 150 bytes stay below the limit of control messages.
pub const VOTES_MAX: usize = 256;
/// The most seals in one answer. Fewer are sent if they do not fit into a frame.
pub const SEALS_MAX: usize = 64;
/// The most records in one [`PeerMessage::Records`]: one event can verify that many.
pub(crate) const PUSHED_RECORDS_MAX: usize = 32;
/// The most bytes of records in one such frame. With their count they fit into a control frame.
pub(crate) const PUSHED_BYTES_MAX: usize = 63 * 1024;
/// How many bytes of a state one answer holds.
pub const STATE_PART_BYTES: usize = 512 * 1024;

/// The longest proposal or prepare quorum, in bytes: the signatures and bits of 4,096 voters, and 1
/// KiB for the rest. Anybody may send these without being asked, so the limit is as low as
/// possible.
pub const QUORUM_BYTES_MAX: usize = REGISTRY_MAX * 64 + REGISTRY_MAX / 8 + 1024;
/// The longest answer with seals, in bytes. A single seal with a registry and voters of 4,096
/// masternodes takes 800 KiB.
pub const SEALS_BYTES_MAX: usize = 1024 * 1024;

/// Everything that one peer says to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerMessage {
    /// Proves who the sender is. Each side sends it once, before anything else.
    Hello(Hello),
    /// Asks whether the peer is still there, and for the time of its clock.
    Ping {
        nonce: u64,
    },
    /// The answer to a ping, with its nonce.
    Pong {
        nonce: u64,
        clock: Timestamp,
    },
    /// Where the sender's best chain ends. Sent when that changes, and on a new connection.
    Tip(Tip),
    /// Announces messages that the sender has.
    Have(Vec<TxId>),
    /// Asks for messages.
    Want(Vec<TxId>),
    /// The answer to a want: those of the messages that the sender has.
    Messages(Vec<Tx>),
    /// Announces a new block that the sender has with all its messages. It brings the header and
    /// the ids of the messages in their order.
    NewBlock {
        header: SignedHeader,
        ids: Vec<TxId>,
    },
    /// Asks for the bodies of blocks.
    WantBodies {
        request: u32,
        points: Vec<Point>,
    },
    /// The bodies of the first points of a request, as many as fit into one answer.
    Bodies {
        request: u32,
        bodies: Vec<Vec<Tx>>,
    },
    /// Asks where the chains of the two peers part. The points are from the sender's chain, newest
    /// first.
    Find {
        request: u32,
        locator: Vec<Point>,
    },
    /// Answers `Find` with its first point that is on our best chain. Without one, `Gone` is sent.
    Intersect {
        request: u32,
        point: Point,
    },
    /// Asks for the headers of the peer's best chain above this point.
    WantHeaders {
        request: u32,
        above: Point,
    },
    /// Asks for the header of this block and those of its nearest ancestors, on whichever fork they
    /// are. The answer has at most [`ANCESTORS_MAX`] headers, and ends with this one.
    WantAncestors {
        request: u32,
        of: Point,
    },
    /// The headers that were asked for, ascending.
    Headers {
        request: u32,
        headers: Vec<SignedHeader>,
    },
    /// The peer does not have what a request asked for, or no longer has it.
    Gone {
        request: u32,
    },
    /// The checkpoint that the proposer of a view proposes for the next seal.
    Proposal(Box<Proposal>),
    Vote(Vote),
    /// Asks for the votes that the sender lacks. It lists the prepares and commits of one view that
    /// it does not need, as bits like those of [`Quorum`].
    WantVotes {
        index: SealIndex,
        view: u32,
        prepares: Vec<u8>,
        commits: Vec<u8>,
    },
    /// Answers `WantVotes` with votes that the asking peer lacks.
    Votes(Vec<Vote>),
    /// The prepare quorum of the latest view for which the sender knows one.
    Prepared(Box<Quorum>),
    /// Asks for the seals after this index.
    WantSeals {
        request: u32,
        after: SealIndex,
    },
    /// Answers `WantSeals` with as many consecutive seals as fit. Empty if the sender has none.
    Seals {
        request: u32,
        seals: Vec<Seal>,
    },
    /// Asks for a part of the state at a seal.
    WantState {
        request: u32,
        index: SealIndex,
        part: u32,
    },
    /// The canonical bytes of the state from part × [`STATE_PART_BYTES`] on, and how many bytes the
    /// whole state has.
    State {
        request: u32,
        bytes_total: u32,
        bytes: Vec<u8>,
    },
    /// Exchanges and probes the addresses at which members can be reached.
    Addresses(AddressMessage),
    /// A request to become a member, from the applicant or from a member that forwards it.
    Join(Box<JoinRequest>),
    /// Answers an applicant's `Join`. It includes the network's definition if they may see it.
    Joined {
        verdict: JoinVerdict,
        definition: Vec<u8>,
    },
    /// Finds out which members are online, and arranges alerts to the owners of absent ones.
    Watch(Box<WatchMessage>),
    /// The question or the answer of a test between two members.
    Test(TestMessage),
    /// The sender closes the connection for this reason.
    Bye(ByeReason),
    /// Says which kinds of alerts the sender can deliver to the owner of the receiver.
    Sending(Sending),
    /// Announces invitations that their makers have revoked.
    Revoked(Vec<Revocation>),
    /// Goes before `Joined`: the listed checkpoints that have brought new voters, as a network file
    /// has them. They have no certificate, so a newcomer cannot get past them otherwise.
    Recoveries(String),
    /// From this height on the sender has all blocks. Sent on a new connection and when it changes.
    /// It also says that the sender answers `WantPast`.
    Floor(Height),
    /// Asks for old seals or blocks, or for a seal to start from. The answer is `Past` or `Gone`.
    WantPast {
        request: u32,
        question: PastQuestion,
    },
    Past {
        request: u32,
        answer: Box<PastAnswer>,
    },
    /// A request or answer on behalf of a program: for a fresh read, or for part of a snapshot.
    Space(SpaceMessage),
    /// A request or answer about replacing a member's key by means of its owner's cold key.
    Cold(ColdMessage),
    /// Connects two members through a third.
    Relay(RelayMessage),
    /// Says when a member was away, and why.
    Outage(OutageMessage),
    /// Says where a request to join stands.
    JoinProgress(JoinMessage),
    /// Says whose new records the sender refuses, because its disk is nearly full.
    Reserve(RefusedAuthors),
    /// New records of the sender, which it sends to the voters unasked.
    Records(Vec<Tx>),
    /// Says what a reader finds in its PoW ledger.
    Reading(ReadingMessage),
    /// Asks or says what the PoW ledger has about a node's registration.
    Inquiry(InquiryMessage),
    /// Spreads a checkpoint that the restart keys have signed.
    Restart(RestartMessage),
    /// Spreads the lists of readers and keys that the restart keys have signed (§2).
    Trust(TrustMessage),
    /// A shorter form of what grows with the number of a coin's members.
    Compact(CompactMessage),
    /// Asks a reader to send an alert for a board, or says what has become of it (§15).
    Delegation(DelegationMessage),

    // The rest is for the driver and its applications. The core only charges the sender.
    /// What the monitors of two members tell each other (§23).
    Monitor(Vec<u8>),
    /// A friend's verdicts about its own line and power (§21).
    LineVerdicts(Vec<u8>),
    /// Tells a watcher on a coin's network what alerts call the sender's board. It may be empty.
    BoardName(String),
    /// Goes before the goodbye of a node that gives up its place in the network.
    StartingOver,
    /// The URL of the server at which a friend looks for missing members, or nothing (§26).
    Mailbox(String),
    /// Tells a watcher how the sender's owner wants alerts (§15).
    Preferences(AlertPreferences),
}

/// The longest text of [`PeerMessage::Recoveries`]: about 500 voters in all, which fit into a frame.
pub(crate) const RECOVERIES_BYTES_MAX: usize = 63 * 1024;

/// The proof of who a peer is. The signature covers the hash of the connection's Noise handshake,
/// so nobody can use it on another connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub key: PublicKey,
    /// sign("identity", handshake hash ‖ role ‖ key); role is 0 for who dialled, 1 for who
    /// accepted.
    pub signature: Signature,
    /// Software version, as in heartbeats.
    pub version: u32,
}

impl Hello {
    /// Makes the greeting for a connection. `channel` is its handshake hash, and `dialled` says
    /// whether our side dialled.
    pub fn sign(
        key: &SecretKey,
        network_id: &Hash,
        (channel, dialled): (&Hash, bool),
        verifier: &Verifier,
    ) -> Hello {
        let public = key.public();
        let parts: [&[u8]; 3] = [&channel.0, &dial_direction_byte(dialled), &public.0];
        let signature = verifier.sign(key, Purpose::Identity, network_id, &parts);
        Hello { key: public, signature, version: version::OWN }
    }

    /// Whether the sender has proven on this connection that it has the key. `dialled` says whether
    /// the sender's side dialled.
    pub fn is_signed(
        &self,
        network_id: &Hash,
        (channel, dialled): (&Hash, bool),
        verifier: &Verifier,
    ) -> bool {
        let parts: [&[u8]; 3] = [&channel.0, &dial_direction_byte(dialled), &self.key.0];
        verifier.verify(&self.key, Purpose::Identity, network_id, &parts, &self.signature)
    }
}

fn dial_direction_byte(dialled: bool) -> [u8; 1] {
    [u8::from(!dialled)]
}

/// The end of a peer's best chain, with its newest seal and the juror that it expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tip {
    pub point: Point,
    pub round: Round,
    pub slot: Slot,
    /// The chain's weight: its distinct forgers, summed over all rounds (§9).
    pub weight: u64,
    /// The newest seal whose certificate the peer has. If its chain is as high as the sealed block,
    /// it goes through that block.
    pub seal: SealRef,
    /// The juror of the present slot according to the sender. If nodes disagree about it, the
    /// network is about to split.
    pub forger: Option<PublicKey>,
}

/// Why a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ByeReason {
    /// The sender is shutting down.
    Stopping,
    /// There are two connections between these nodes, and the other one stays.
    Duplicate,
    /// The node has dialled itself.
    Own,
    /// The sender has too many connections.
    Full,
    /// A new round has begun, and the node has others on its dial list.
    Rotation,
    /// The peer did not answer in time.
    Timeout,
    /// The peer has sent more than it may.
    Budget,
    /// The peer has not proven who it is.
    Identity,
    /// The peer has sent a message that is not allowed at this point.
    Protocol,
    /// The peer has sent something provably wrong.
    Invalid,
    /// The peer has shown a chain in its tip and did not deliver it.
    Promise,
    /// The peer has misbehaved lately and is banned.
    Banned,
    /// The sender has only tried whether the port is open.
    Probe,
    /// The peer's release is older than [`version::OLDEST_PEER`]. The peer is told `Protocol`.
    Outdated,
}

impl ByeReason {
    /// The name of the reason in JSON and counters.
    pub fn code(self) -> &'static str {
        match self {
            ByeReason::Stopping => "stopping",
            ByeReason::Duplicate => "duplicate",
            ByeReason::Own => "own",
            ByeReason::Full => "full",
            ByeReason::Rotation => "rotation",
            ByeReason::Timeout => "timeout",
            ByeReason::Budget => "budget",
            ByeReason::Identity => "identity",
            ByeReason::Protocol => "protocol",
            ByeReason::Invalid => "invalid",
            ByeReason::Promise => "promise",
            ByeReason::Banned => "banned",
            ByeReason::Probe => "probe",
            ByeReason::Outdated => "outdated",
        }
    }
}

impl fmt::Display for ByeReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ByeReason::Stopping => "stopping",
            ByeReason::Duplicate => "connected twice",
            ByeReason::Own => "our own node",
            ByeReason::Full => "too many connections",
            ByeReason::Rotation => "a new round connects other nodes",
            ByeReason::Timeout => "no answer in time",
            ByeReason::Budget => "sent too much",
            ByeReason::Identity => "identity not proven",
            ByeReason::Protocol => "sent a message at the wrong time",
            ByeReason::Invalid => "sent something invalid",
            ByeReason::Promise => "promised a chain and did not deliver",
            ByeReason::Banned => "banned",
            ByeReason::Probe => "only a test of the port",
            ByeReason::Outdated => "its release is too old, and must be updated",
        })
    }
}

impl PeerMessage {
    /// The single votes in this message. A proposal counts as a vote; the votes inside a quorum are
    /// not listed.
    pub fn votes(&self) -> &[Vote] {
        if let PeerMessage::Vote(vote) = self {
            std::slice::from_ref(vote)
        } else if let PeerMessage::Proposal(proposal) = self {
            std::slice::from_ref(&proposal.vote)
        } else if let PeerMessage::Votes(votes) = self {
            votes
        } else {
            &[]
        }
    }
}

//! The status of a node: one plain value that the CLI, the API, devnet and the checks of the simulator all read.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::discovery::Mapping;
use super::note::{ClockDistrust, MissReason, Ruling, miss_name};
use crate::types::clock::{Height, Round, Slot, Timestamp};
use crate::types::endpoint::Endpoint;
use crate::types::evidence::OffenceKind;
use crate::types::hash::{BlockHash, Hash, TxId};
use crate::types::key::PublicKey;
use crate::types::name::Name;
use crate::types::peer_record::PortState;
use crate::types::point::Point;
use crate::types::seal::Step;
use crate::types::sign::{BlockRecord, UnprovenReason, VoteRecord};

mod owner;
mod rules;
mod storage;

pub use owner::{AlertStatus, Standing};
pub use rules::{BeatStatus, FreshReadFailure, QuickSealStatus, RulesStatus, UpgradeStatus};
pub use storage::{DiskLimit, DiskStatus, Fetching, JumpState, KeptStatus};

/// The state of a node at a moment. In JSON, what is not known is null.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Status {
    pub network: String,
    pub address: String,
    /// The name of this node among the members; null if it is no member, or has no name.
    pub name: Option<Name>,
    pub public_key: PublicKey,
    /// Names of people who want to become members. Only those for whom this node can vote, and has not voted yet.
    pub applicants: Vec<Name>,
    /// Whether this node is a registered masternode. If not, it is an observer and only follows the chain.
    pub masternode: bool,
    /// Null if the node is of a version that does not tell it.
    #[serde(default)]
    pub standing: Option<Standing>,
    /// Voters that are no longer registered, and whose votes seals still need: their names or addresses, at most 16.
    #[serde(default)]
    pub leaving: Vec<String>,
    /// Who would tell the owner of this node when something is wrong.
    #[serde(default)]
    pub alerts: Option<AlertStatus>,
    pub time: Timestamp,
    pub uptime_ms: u64,
    /// Null before the network's origin.
    pub round: Option<Round>,
    pub slot: Option<Slot>,
    /// Whether the present slot is a seal slot.
    pub seal_slot: bool,
    /// Length of a slot, and of a round with its seal slots.
    pub slot_ms: u64,
    pub round_ms: u64,
    /// Whose slot it is, as far as this node's chain says; null in seal slots.
    pub juror: Option<PublicKey>,
    pub tip: TipStatus,
    pub seal: SealStatus,
    /// Null on a network that has no PoW ledger: there, the network file lists the masternodes.
    pub ledger: Option<LedgerStatus>,
    pub sync: SyncStatus,
    /// Null if the node does not know it, or is of a version that does not tell it.
    #[serde(default)]
    pub rules: Option<RulesStatus>,
    /// Only there under rules 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beats: Option<BeatStatus>,
    /// Null if the node is of a version that does not tell it.
    #[serde(default)]
    pub kept: Option<KeptStatus>,
    /// The core has no disk: the program that runs it fills this in.
    #[serde(default)]
    pub disk: Option<DiskStatus>,
    pub peers: PeerCounts,
    /// The endpoints that this node tells other members: at most one for IPv4 and one for IPv6. Empty on loopback, and for an observer.
    #[serde(default)]
    pub ports: Vec<PortStatus>,
    /// Null unless the host name in the `public` setting fails to lead to this node.
    #[serde(default)]
    pub wrong_name: Option<WrongName>,
    /// The members that this node dials and is not connected with.
    #[serde(default)]
    pub unreached: Vec<UnreachedMember>,
    /// While no member is connected: why not, for each host in the `peers` of the configuration and of the network file.
    #[serde(default)]
    pub unreached_peers: Vec<TriedHost>,
    pub mempool: PoolStatus,
    pub duties: Duties,
    pub clock: ClockStatus,
    pub sign_state: SignStatus,
    /// Why this node neither forges nor votes until its operator has looked at it. Null as long as all is well.
    pub halt: Option<HaltStatus>,
    /// Null unless members have decided, or are voting, on a parameter that this version does not know.
    #[serde(default)]
    pub update: Option<UpdateStatus>,
    /// How often the node was about to sign something that conflicts with an earlier signature, and did not.
    pub refused_signature: u64,
    /// Masternodes that have signed twice: the newest votes and the newest blocks in turn, at most 64.
    pub evidence: Vec<EvidenceStatus>,
    /// How many pieces of evidence are kept.
    pub evidence_count: u64,
    /// Certificates that contradict our seals, the newest index first.
    pub seal_conflicts: Vec<ConflictStatus>,
    /// How many valid chains we hold that end in different blocks, the best one included.
    pub chain_tips: u32,
    /// Blocks refused since start, by code.
    pub refused_blocks: BTreeMap<String, u64>,
}

/// Somebody signed twice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvidenceStatus {
    pub kind: OffenceKind,
    pub offender: String,
    pub offender_name: Option<Name>,
    /// Whether a block of our chain contains this evidence. No longer said when the evidence is too old for a block.
    pub in_chain: bool,
}

/// Two checkpoints were certified for one index, or one that the network file contradicts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictStatus {
    pub index: u64,
    /// When this node saw it.
    pub at: Timestamp,
    pub ruling: Ruling,
    /// The identity of the checkpoint that counts here, and of the other one.
    pub held: Hash,
    #[serde(rename = "rival")]
    pub other: Hash,
}

/// The end of the best chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TipStatus {
    #[serde(flatten)]
    pub point: Point,
    /// Null for genesis.
    pub round: Option<Round>,
    pub slot: Option<Slot>,
    pub weight: u64,
    pub seal: u64,
}

/// How far the chain is sealed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealStatus {
    /// The newest seal whose certificate is here; 0 is genesis.
    pub index: u64,
    pub round: Round,
    pub height: Height,
    /// Index of the newest seal whose block is on our chain and whose state we have.
    pub adopted: u64,
    /// Rounds from the sealed one to the present one: 1 while all goes well, and 0 once the present one is sealed. Null
    /// before the network's origin.
    pub age_rounds: Option<u64>,
    /// How long after the last forging slot of its round it was decided. Null if we did not follow the voting.
    pub delay_ms: Option<u64>,
    /// The voting on the next seal. Null while there is nothing to seal.
    pub open: Option<OpenSeal>,
    /// The other fields are of round seals. This is null unless a quick seal has followed the newest of them.
    #[serde(default)]
    pub quick: Option<QuickSealStatus>,
}

/// How the PoW ledger is followed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerStatus {
    pub state: LedgerState,
    /// The newest block that we have read; null before the first.
    pub height: Option<u64>,
    /// Masternodes registered at that block. The registry in force is an earlier one, since it must be safe from rollbacks, and
    /// changes only with a seal (§5).
    pub registered: u32,
    /// The latest round whose registry the ledger tells us, and the ledger's height that counts for it; null while neither that
    /// of the next round nor that of this one is known.
    pub known_round: Option<Round>,
    pub known_height: Option<u64>,
    /// What is wrong, and what to do about it; null when nothing is.
    pub code: Option<String>,
    pub message: Option<String>,
    pub action: Option<String>,
    /// Why we did not accept the registry that was proposed last; null if we did.
    pub proposed: Option<RegistryMismatch>,
}

/// Why a voter does not accept a changed registry that was proposed (§5).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RegistryMismatch {
    /// Our ledger does not reach far enough yet, or we have none.
    NotYetKnown,
    /// By our ledger the registry is another one.
    Differs,
}

/// How far we are with reading the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LedgerState {
    /// This node reads no ledger. Others propose the changes of the registry.
    None,
    /// We have not reached its end yet.
    Reading,
    /// We have read all of it, and read new blocks as they come.
    Following,
    /// It cannot be read.
    Fault,
    /// From some block on its content is impossible.
    Damaged,
}

/// The voting on the next seal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenSeal {
    pub index: u64,
    pub view: u32,
    /// The last step that we did in this view, or `Propose` at its beginning.
    pub step: Step,
    /// For how long we have followed this voting.
    pub open_ms: u64,
    /// Whether it takes longer than it should: the voters did not agree within a slot, or not in the first view (under rules 2: the
    /// first three).
    pub late: bool,
    /// Weight of the voters that take part, and how much of it is needed, in percent of all.
    pub voted_percent: u8,
    pub needed_percent: u8,
    /// Addresses of the voters that are silent, at most 16 of them.
    pub missing: Vec<String>,
    /// Their names, in the same order; null for those without one.
    #[serde(default)]
    pub missing_names: Vec<Option<Name>>,
    pub missing_count: u32,
    /// The round of the round seal that more than two thirds have prepared last; null if they have prepared none.
    #[serde(default)]
    pub prepared_round: Option<Round>,
}

impl OpenSeal {
    /// The names and addresses of the silent voters.
    pub fn missing_members(&self) -> impl Iterator<Item = (Option<Name>, &str)> {
        // A node of an older version tells no names.
        let names = self.missing_names.iter().copied().chain(std::iter::repeat(None));
        names.zip(self.missing.iter().map(String::as_str))
    }
}

/// How far we are with fetching blocks from others.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SyncStatus {
    /// Whether blocks of a better chain are missing.
    pub behind: bool,
    /// The height that we have to reach, according to the headers.
    pub target: Option<u64>,
    /// Blocks a second, over the last seconds.
    pub blocks_per_second: Option<u64>,
    pub seconds_left: Option<u64>,
    /// How long ago our tip or our newest certificate has changed, or fetching has begun or ended.
    pub still_ms: u64,
    /// Whether peers refuse to send what is missing, as they do to strangers on a private network.
    #[serde(default)]
    pub refused: bool,
}

/// Connections.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerCounts {
    pub dialled: u32,
    pub accepted: u32,
    /// Masternodes among both.
    pub masternodes: u32,
    /// Masternodes that this round asks us to dial: our dial list.
    pub to_dial: u32,
    /// How many of them are connected, whoever dialled, and how many of these share our tip.
    pub dial_list: u32,
    pub sharing_tip: u32,
    /// How many must be connected before this node forges.
    pub needed: u32,
    /// For how long half of the connected ones or fewer have shared our tip; null while more do, and while none is connected.
    pub apart_ms: Option<u64>,
    pub banned: u32,
    /// Whether somebody whom this node dialled lately has another network file, or another version of the protocol.
    #[serde(default)]
    pub other_network: bool,
}

/// An endpoint of this node, and whether connections to it arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortStatus {
    /// As other members dial it.
    pub endpoint: Endpoint,
    /// The address and port of the node inside its home network.
    pub local: Endpoint,
    /// The result of probes by other members. Null as long as there is none.
    pub state: Option<PortState>,
    pub mapping: Mapping,
    /// Another IP address at which just as many members say that they see this node. Null unless they disagree like that.
    #[serde(default)]
    pub also_seen_at: Option<IpAddr>,
}

/// A host name that should lead to this node and does not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrongName {
    pub name: String,
    /// Null if the name has no address.
    pub leads_to: Option<IpAddr>,
}

/// A member that this node cannot reach.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreachedMember {
    pub address: String,
    pub name: Option<Name>,
    /// Empty if we know no address of it.
    pub tried: Vec<TriedHost>,
}

/// Why this node has no connection with a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriedHost {
    /// A name or an IP address, with a port.
    pub host: String,
    /// The IP address and port of `host`. Null if it is a name for which we have no address.
    pub endpoint: Option<Endpoint>,
    pub code: String,
    pub message: String,
}

/// Messages waiting for a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolStatus {
    pub messages: u32,
    pub bytes: u64,
}

/// Our slots as a juror: the next one, as far as plans are known, and those that are over.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Duties {
    pub next: Option<NextDuty>,
    pub forged: u64,
    pub missed: u64,
    /// The last slots that are over, the oldest first.
    pub recent: Vec<Duty>,
}

/// A slot of ours to come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextDuty {
    pub round: Round,
    pub slot: Slot,
    pub starts_at: Timestamp,
}

/// A slot of ours that is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Duty {
    pub round: Round,
    pub slot: Slot,
    pub forged: Option<BlockHash>,
    /// Null when forged.
    #[serde(with = "miss_name")]
    pub missed: Option<MissReason>,
}

/// Whether the clock is good enough to sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockStatus {
    pub trusted: bool,
    pub distrust: Option<ClockDistrust>,
    pub synchronised: bool,
    /// By how much our peers' clocks are ahead of ours, in milliseconds: their median, below zero when ours is ahead. It only
    /// leads to a warning.
    pub peers_offset_ms: Option<i64>,
    /// Whether it is behind more than half of the dial list by more than a slot. Unlike the median, strangers cannot change this.
    pub behind: bool,
}

/// The sign state: the last things that our key has signed, and whether we can be sure that there is nothing else (`docs/protocol/13-storage.md`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignStatus {
    /// Whether we are sure. If not, nothing is signed.
    pub proven: bool,
    #[serde(rename = "standing")]
    pub protection: SignProtection,
    /// Why the operator has to decide how to go on; null if that is not needed.
    #[serde(rename = "doubt")]
    pub reason: Option<UnprovenReason>,
    /// If we are listening for signatures of our key: the round in which we shall be sure.
    pub ready_in: Option<Round>,
    pub block: Option<BlockRecord>,
    pub vote: Option<VoteRecord>,
}

/// Whether the sign state holds everything that our key has signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SignProtection {
    /// It does.
    Proven,
    /// The key is new to this node, which first listens for two rounds, in case the key has signed something elsewhere.
    New,
    /// Something may be missing. The operator has told the node to listen for two rounds and then go on.
    Waiting,
    /// Something may be missing, and the operator has to decide: see `reason`.
    Unproven,
}

/// What stopped the node for good.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaltStatus {
    pub code: String,
    pub message: String,
    pub at: Timestamp,
    /// The index of the seal that it is about.
    pub index: u64,
}

/// This version knows too little for the rounds to come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateStatus {
    /// The number of the parameter that it does not know.
    pub parameter: u16,
    /// The start of the first round that has the parameter: from then on this node signs nothing. Null while members are still voting.
    pub since: Option<Timestamp>,
}

/// One connection.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PeerStatus {
    pub peer: u64,
    pub endpoint: String,
    pub dialled: bool,
    /// Null until it has proven who it is.
    pub public_key: Option<PublicKey>,
    pub address: Option<String>,
    pub name: Option<Name>,
    /// The version of its software, as its hello says.
    pub version: Option<String>,
    /// Whether it is a registered masternode. If not, it is an observer.
    pub masternode: bool,
    pub tip: Option<Point>,
    pub round_trip_ms: Option<u64>,
    pub clock_offset_ms: Option<i64>,
    pub connected_ms: u64,
    pub bytes_received: u64,
    /// How many times it was asked for messages that it announced and has not delivered.
    #[serde(default)]
    pub unanswered: u32,
    /// Blocks that it showed more than a slot before their time: one of the two clocks is wrong, or it is up to something.
    #[serde(default)]
    pub early_blocks: u32,
}

/// Connections that have ended. Those with one address that have ended for the same reason are counted together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedPeer {
    /// The endpoint of the last one.
    pub endpoint: String,
    pub dialled: bool,
    /// Null when it had not proven who it is.
    pub public_key: Option<PublicKey>,
    pub address: Option<String>,
    pub name: Option<Name>,
    /// Whether we ended it, or did not let it in.
    pub by_us: bool,
    pub code: String,
    pub message: String,
    pub count: u64,
    /// How long ago the last of them ended.
    pub ended_ms: u64,
}

/// A banned peer: we do not talk to it for a while because of what it did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BannedPeer {
    pub public_key: PublicKey,
    pub address: String,
    pub name: Option<Name>,
    pub endpoint: String,
    pub code: String,
    pub message: String,
    pub left_ms: u64,
}

/// One message of the mempool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolEntry {
    pub id: TxId,
    pub kind: String,
    pub round: Round,
    pub sender: String,
    pub sender_name: Option<Name>,
}

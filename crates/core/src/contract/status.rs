//! A node's status, as the API publishes it. Each part of the node fills in its own piece, and
//! `node/status.rs` puts them together. A new field needs `#[serde(default)]` for one release, since
//! commands also read the status of the release before.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::discovery::Mapping;
use super::note::{ClockDistrust, MissReason, Ruling, miss_name};
use crate::types::clock::{Height, Round, SealIndex, Slot, Timestamp};
use crate::types::contact::Contact;
use crate::types::endpoint::Endpoint;
use crate::types::evidence::OffenceKind;
use crate::types::hash::{BlockHash, Hash, TxId};
use crate::types::key::PublicKey;
use crate::types::name::Name;
use crate::types::peer_record::PortState;
use crate::types::point::Point;
use crate::types::seal::Step;
use crate::types::sign::{BlockRecord, UnprovenReason, VoteRecord};

/// The state of a node at a moment. In JSON, what is not known is null.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Status {
    pub network: String,
    pub address: String,
    /// The name of this node among the members; null if it is not a member, or has no name.
    pub name: Option<Name>,
    pub public_key: PublicKey,
    /// Names of people who want to become members. Only those for whom this node can vote, and has
    /// not voted yet.
    pub applicants: Vec<Name>,
    /// Whether this node is a registered masternode. If not, it is an observer and only follows the
    /// chain.
    pub masternode: bool,
    /// Whether this node is, or was, a member.
    pub standing: Option<Standing>,
    /// Voters that are no longer registered, and whose votes seals still need: their names or
    /// addresses, at most 16.
    pub leaving: Vec<String>,
    /// Who would alert the owner of this node when something is wrong.
    pub alerts: Option<AlertStatus>,
    pub time: Timestamp,
    pub uptime_ms: u64,
    /// The current round. Null before the network has started.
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
    /// How far the PoW ledger is read. Null on a network without one.
    pub ledger: Option<LedgerStatus>,
    pub sync: SyncStatus,
    /// Which version of the rules is in force. Null if the node does not know it.
    pub rules: Option<RulesStatus>,
    /// How often an idle network forges, and what waits for a seal. Absent under rules 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beats: Option<BeatStatus>,
    /// Which part of the chain is stored.
    pub kept: Option<KeptStatus>,
    /// The database's size and free space. The driver fills this in, since the core has no disk.
    pub disk: Option<DiskStatus>,
    pub peers: PeerCounts,
    /// The endpoints that this node tells other members: at most one for IPv4 and one for IPv6.
    /// Empty on loopback, and for an observer.
    pub ports: Vec<PortStatus>,
    /// Set if the host name in the `public` setting does not lead to this node.
    pub wrong_name: Option<WrongName>,
    /// The members that this node dials and is not connected with.
    pub unreached: Vec<UnreachedMember>,
    /// While no member is connected: why not, for each host in the `peers` of the configuration and
    /// of the network file.
    pub unreached_peers: Vec<TriedHost>,
    pub mempool: PoolStatus,
    pub duties: Duties,
    pub clock: ClockStatus,
    pub sign_state: SignStatus,
    /// Why this node neither forges nor votes until its operator has looked at it. Null as long as
    /// all is well.
    pub halt: Option<HaltStatus>,
    /// Set if members have decided or are voting on a parameter that this version does not know.
    pub update: Option<UpdateStatus>,
    /// How often the node was about to sign something that conflicts with an earlier signature, and
    /// did not.
    pub refused_signature: u64,
    /// Masternodes that have signed twice: the newest votes and the newest blocks in turn, at most
    /// 64.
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

/// A member that has signed two conflicting blocks or votes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvidenceStatus {
    pub kind: OffenceKind,
    pub offender: String,
    pub offender_name: Option<Name>,
    /// Whether a block of our chain contains this evidence. No longer said when the evidence is too
    /// old for a block.
    pub in_chain: bool,
}

/// Two checkpoints were certified for one index, or one that the network file contradicts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictStatus {
    pub index: SealIndex,
    /// When this node saw the conflicting certificate.
    pub at: Timestamp,
    pub ruling: Ruling,
    /// The id of the checkpoint that this node follows. `other` is that of the conflicting one.
    pub held: Hash,
    #[serde(rename = "rival")]
    pub other: Hash,
}

/// The end of the best chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TipStatus {
    #[serde(flatten)]
    pub point: Point,
    /// The round of the last block. Null for genesis.
    pub round: Option<Round>,
    pub slot: Option<Slot>,
    pub weight: u64,
    pub seal: SealIndex,
}

/// How far the chain is sealed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealStatus {
    /// The newest seal whose certificate is here; 0 is genesis.
    pub index: SealIndex,
    pub round: Round,
    pub height: Height,
    /// Index of the newest seal whose block is on our chain and whose state we have.
    pub adopted: SealIndex,
    /// Rounds from the sealed one to the present one: 1 while all goes well, and 0 once the present
    /// one is sealed. Null before the network's origin.
    pub age_rounds: Option<u64>,
    /// How long after the last forging slot of its round it was decided. Null if we did not follow
    /// the voting.
    pub delay_ms: Option<u64>,
    /// The voting on the next seal. Null while there is nothing to seal.
    pub open: Option<OpenSeal>,
    /// The newest quick seal, if it is newer than the round seal that the other fields describe.
    pub quick: Option<QuickSealStatus>,
}

/// How far this node has read the PoW ledger, and what it has found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerStatus {
    pub state: LedgerState,
    /// The newest block that we have read; null before the first.
    pub height: Option<u64>,
    /// Masternodes registered at that block. The registry in force is an earlier one, since it must
    /// be safe from rollbacks, and changes only with a seal (§5).
    pub registered: u32,
    /// The latest round whose registry the ledger tells us, and the ledger's height that counts for
    /// it; null while neither that of the next round nor that of this one is known.
    pub known_round: Option<Round>,
    pub known_height: Option<u64>,
    /// The code of the ledger's fault, which `message` and `action` explain. Null without a fault.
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
    /// Our copy of the PoW ledger gives a different registry.
    Differs,
}

/// How far we are with reading the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LedgerState {
    /// This node reads no ledger. Others propose the changes of the registry.
    None,
    /// We have not reached the end of the ledger yet.
    Reading,
    /// We have read the whole ledger, and read new blocks as they come.
    Following,
    /// The ledger cannot be read.
    Fault,
    /// The ledger has invalid data from some block on.
    Damaged,
}

/// The voting on the next seal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenSeal {
    pub index: SealIndex,
    pub view: u32,
    /// The last step that we did in this view, or `Propose` at its beginning.
    pub step: Step,
    /// For how long we have followed this voting.
    pub open_ms: u64,
    /// Whether the seal is overdue: the voters have not agreed within a slot, or not in the first
    /// view (under rules 2, the first three).
    pub late: bool,
    /// Weight of the voters that take part, and how much of it is needed, in percent of all.
    pub voted_percent: u8,
    pub needed_percent: u8,
    /// Addresses of the voters whose votes are missing, at most 16 of them. Those that are away come
    /// first.
    pub missing: Vec<String>,
    /// The names of the voters in `missing`, in the same order. Null for those without a name.
    pub missing_names: Vec<Option<Name>>,
    pub missing_count: u32,
    /// How many of the missing voters are not away: they are connected, or were heard since the
    /// voting began. They come last in `missing`.
    pub running_count: u32,
    /// Weight of those voters and of the ones that take part, in percent of all.
    pub present_percent: u8,
    /// The round of the round seal that more than two thirds have prepared last; null if they have
    /// prepared none.
    pub prepared_round: Option<Round>,
}

impl OpenSeal {
    /// The names and addresses of the missing voters.
    pub fn missing_members(&self) -> impl Iterator<Item = (Option<Name>, &str)> {
        self.missing_names.iter().copied().zip(self.missing.iter().map(String::as_str))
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
    pub refused: bool,
}

/// Counts of this node's connections.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerCounts {
    pub dialled: u32,
    pub accepted: u32,
    /// How many of the connected peers are members, whoever dialled.
    pub masternodes: u32,
    /// The length of our dial list: the members to which we should connect in this round.
    pub to_dial: u32,
    /// How many members of our dial list are connected. `sharing_tip` of them have our tip.
    pub dial_list: u32,
    pub sharing_tip: u32,
    /// How many members must be connected before this node forges.
    pub needed: u32,
    /// For how long at most half of the connected members of our dial list have shared our tip.
    /// Null while more do, or none is connected.
    pub apart_ms: Option<u64>,
    pub banned: u32,
    /// Whether somebody whom this node dialled lately has another network file, or another version
    /// of the protocol.
    pub other_network: bool,
}

/// An endpoint of this node, and whether connections to it arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortStatus {
    /// The public address and port that other members dial.
    pub endpoint: Endpoint,
    /// The address and port of the node inside its home network.
    pub local: Endpoint,
    /// The result of probes by other members. Null as long as there is none.
    pub state: Option<PortState>,
    pub mapping: Mapping,
    /// Another IP address at which just as many members say that they see this node. Null unless
    /// they disagree like that.
    pub also_seen_at: Option<IpAddr>,
}

/// A host name that should lead to this node and does not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrongName {
    pub name: String,
    /// The IP address to which the name resolves. Null if it has none.
    pub leads_to: Option<IpAddr>,
}

/// A member that this node cannot reach.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreachedMember {
    pub address: String,
    pub name: Option<Name>,
    /// The member's hosts and why each has failed. Empty if we know no address of the member.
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

/// A future slot in which this node is to forge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextDuty {
    pub round: Round,
    pub slot: Slot,
    pub starts_at: Timestamp,
}

/// A past slot in which this node was to forge, and whether it did.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Duty {
    pub round: Round,
    pub slot: Slot,
    pub forged: Option<BlockHash>,
    /// Why this node missed the slot. Null if it forged a block.
    #[serde(with = "miss_name")]
    pub missed: Option<MissReason>,
}

/// Whether the clock is good enough to sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockStatus {
    pub trusted: bool,
    pub distrust: Option<ClockDistrust>,
    pub synchronised: bool,
    /// By how much our peers' clocks are ahead of ours, in milliseconds: their median, below zero
    /// when ours is ahead. It only leads to a warning.
    pub peers_offset_ms: Option<i64>,
    /// Whether our clock is over a slot behind most of our dial list. Strangers cannot affect this.
    pub behind: bool,
}

/// The sign state: the last things that our key has signed, and whether we can be sure that there
/// is nothing else (`docs/protocol/13-storage.md`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignStatus {
    /// Whether the sign state is known to be complete. If not, nothing is signed.
    pub proven: bool,
    #[serde(rename = "standing")]
    pub protection: SignProtection,
    /// Why the operator has to decide how to go on; null if that is not needed.
    #[serde(rename = "doubt")]
    pub reason: Option<UnprovenReason>,
    /// While the node listens for other users of its key: the round in which it may sign again.
    pub ready_in: Option<Round>,
    pub block: Option<BlockRecord>,
    pub vote: Option<VoteRecord>,
}

/// Whether the sign state holds everything that our key has signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SignProtection {
    /// The sign state is known to hold every signature of our key.
    Proven,
    /// The key is new to this node, which first listens for a while, in case the key has signed
    /// something elsewhere.
    New,
    /// Something may be missing. The operator has told the node to listen for two rounds and then
    /// go on.
    Waiting,
    /// Something may be missing, and the operator has to decide: see `reason`.
    Unproven,
}

/// Why the node has stopped forging and voting until its operator intervenes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaltStatus {
    pub code: String,
    pub message: String,
    pub at: Timestamp,
    /// The index of the seal that caused the halt.
    pub index: SealIndex,
}

/// Says that this node needs an update, because members want a parameter that it does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateStatus {
    /// The number of the parameter that this version does not know.
    pub parameter: u16,
    /// The start of the first round that has the parameter: from then on this node signs nothing.
    /// Null while members are still voting.
    pub since: Option<Timestamp>,
}

/// The status of one connection with a peer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PeerStatus {
    pub peer: u64,
    pub endpoint: String,
    pub dialled: bool,
    /// The peer's key. Null until the peer has proven its identity.
    pub public_key: Option<PublicKey>,
    pub address: Option<String>,
    pub name: Option<Name>,
    /// The version of its software, as its hello says.
    pub version: Option<String>,
    /// Whether the peer is a registered member. If not, it is an observer.
    pub masternode: bool,
    pub tip: Option<Point>,
    pub round_trip_ms: Option<u64>,
    pub clock_offset_ms: Option<i64>,
    pub connected_ms: u64,
    pub bytes_received: u64,
    /// How many times it was asked for messages that it announced and has not delivered.
    pub unanswered: u32,
    /// How many blocks the peer announced over a slot early, through a wrong clock or on purpose.
    pub early_blocks: u32,
}

/// Connections that have ended. Those with one address that have ended for the same reason are
/// counted together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedPeer {
    /// The remote endpoint of the most recent of these connections.
    pub endpoint: String,
    pub dialled: bool,
    /// The peer's key. Null if the peer had not proven its identity.
    pub public_key: Option<PublicKey>,
    pub address: Option<String>,
    pub name: Option<Name>,
    /// Whether our side closed or refused the connection.
    pub by_us: bool,
    pub code: String,
    pub message: String,
    pub count: u64,
    /// How long ago the most recent of these connections ended.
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

/// Whether a node belongs to its network, by the newest seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// The node has never been a member.
    Observer,
    Member,
    /// The node is no longer registered, but the other voters cannot seal without it yet.
    StillNeeded,
    /// The node was a member, and no longer is.
    Former,
}

impl Standing {
    /// Whether a node has been dropped from a private network, given whether its peers refuse to
    /// send it blocks.
    pub(crate) fn is_dropped_and_refused(self, is_refused: bool) -> bool {
        is_refused && self == Standing::Former
    }
}

/// Who would alert the owner of this node when something is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertStatus {
    /// Where alerts for the owner go. Null if no contact is configured.
    pub contact: Option<Contact>,
    /// Until when alerts to the owner are muted. Null if they are not.
    pub muted_until: Option<Timestamp>,
    /// The names or addresses of the members that would send an alert if this node vanished.
    pub watchers: Vec<String>,
    /// The members that send alerts, but cannot deliver one to our owner's contact.
    pub cannot_send: Vec<String>,
    /// Whether `hypernode watch --on-change` runs on this machine to send alerts.
    pub is_sending: bool,
    /// Whether the sender of alerts on this machine can deliver to our owner's contact.
    pub reaches_contact: bool,
    /// The readers that send this board's own alerts if it cannot reach the contact itself.
    #[serde(default)]
    pub delegates: Vec<String>,
    /// Why the last alert from this machine could not be sent. Null if it was sent.
    pub error: Option<String>,
    /// Whether one of the contacts is known to a reader that was removed, or to other holders' boards.
    pub is_exposed: bool,
}

/// How often an idle network under rules 2 forges, and whether anything waits for a seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeatStatus {
    /// An idle network forges only once in this many rounds.
    pub beat_rounds: u64,
    /// The round of the oldest block or message that waits for a seal; null if none does.
    pub waiting_since: Option<Round>,
    /// Whether this node is a voter, and has signed no vote since its start.
    pub awaits_vote: bool,
    /// Whether so few voters answer at present that a write could not be sealed.
    pub lacks_voters: bool,
}

/// Which version of the rules the network runs, and with which options.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RulesStatus {
    /// The version of the rules in force: 1 or 2.
    pub version: u8,
    /// The shortest time between two blocks of a slot; null unless records are sealed at once.
    pub pace_ms: Option<u64>,
    /// Whether this node serves what members write only to members.
    pub private: bool,
    /// The progress of the upgrade to rules 2. Null once the network has them.
    pub upgrade: Option<UpgradeStatus>,
}

/// How far a network is on its way to rules 2.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStatus {
    /// Members that are not known to run a version with rules 2: their names or addresses, at most
    /// 16.
    pub waits_for: Vec<String>,
    pub waits_for_count: u32,
    /// Whether to offer the upgrade: nearly all members have been ready for a day, and our operator
    /// has not answered yet.
    pub offered: bool,
    /// Whether this node votes for the upgrade to rules 2.
    pub voted: bool,
}

/// The newest quick seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuickSealStatus {
    pub index: SealIndex,
    /// All blocks up to this height are final.
    pub height: Height,
    /// The time that its voters vouch for; null if they vouch for none.
    pub time: Option<Timestamp>,
}

/// Why a fresh read, which first asks the voters for the newest final block, has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FreshReadError {
    /// Enough voters are connected, but too few have answered in time.
    NoAnswer,
    /// Connections with voters have just ended, or are still being made.
    Connecting,
    /// So many voters are away that nothing could be sealed either.
    VotersAway,
    /// The voters run, but this node is not connected with enough of them: the network is large.
    /// Only in this case does it help to write a record and wait for its seal.
    NotConnected,
}

impl SealStatus {
    /// The index of the newest seal, be it a round seal or a quick one.
    pub fn newest_index(&self) -> SealIndex {
        self.quick.map_or(self.index, |quick| quick.index)
    }

    /// The height up to which blocks are final.
    pub fn final_height(&self) -> Height {
        self.quick.map_or(self.height, |quick| quick.height)
    }
}

impl UpgradeStatus {
    /// Lists the members that still have to update, such as "anna, ben and 3 more".
    pub fn waited_for(&self) -> String {
        match (self.waits_for_count as usize).saturating_sub(self.waits_for.len()) {
            0 => self.waits_for.join(", "),
            more => format!("{} and {more} more", self.waits_for.join(", ")),
        }
    }
}

/// Which part of the chain this node stores.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptStatus {
    /// All blocks from this height on are stored. Below it, only blocks with records are.
    pub first_height: Height,
    pub first_seal: SealIndex,
    /// For how long blocks are kept at present; null while none are pruned.
    pub keep_ms: Option<u64>,
    /// Whether old blocks are being deleted right now.
    pub pruning: bool,
    /// Always null, since pruning waits for no member.
    pub pruning_waits_for: Option<String>,
    /// The progress of an attempt to start at the newest seal. Null if there is none.
    pub jump: Option<JumpState>,
    /// The progress in fetching older records. Null if none are being fetched.
    pub fetching_records: Option<Fetching>,
    /// The progress of an archive node in fetching old blocks and seals. Null if it fetches none.
    pub fetching_blocks: Option<Fetching>,
}

/// How far a jump to the newest seal has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JumpState {
    /// The node is asking peers for a recent seal to start from.
    Asking,
    /// No peer could show seals that lead from ours to a newer one.
    Unconnected,
    /// Peers prove seals that do not follow from each other.
    Disputed,
}

/// The progress of a download: `have` out of `all` items are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetching {
    pub have: u64,
    pub all: u64,
}

/// The size of the database, and what limits it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskStatus {
    /// The size of the stored rows. The file can be larger, since it never shrinks.
    pub used_bytes: u64,
    pub file_bytes: u64,
    /// By how many bytes the database can still grow. `limit` says what bounds it.
    pub room_bytes: u64,
    /// Which limit the database reaches first.
    pub limit: DiskLimit,
    /// How fast the database grows. Null until that has been measured.
    pub growth_bytes_per_day: Option<u64>,
    /// When space runs out at the current rate of growth. Null if unknown, or over 100 years away.
    pub full_at: Option<Timestamp>,
    /// Whether the node will begin to prune by itself before space runs out.
    pub will_prune: bool,
}

/// Which limit the growing database reaches first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskLimit {
    Disk,
    /// The largest file that a 32-bit program can map.
    Map,
}

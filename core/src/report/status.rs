//! The status of a node, as the API publishes it. A new field needs `#[serde(default)]`, since
//! commands also read the status of older nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::contract::status::{
    AlertStatus, BeatStatus, ClockStatus, ConflictStatus, DiskStatus, Duties, EvidenceStatus,
    HaltStatus, KeptStatus, LedgerStatus, PeerCounts, PoolStatus, PortStatus, RulesStatus,
    SealStatus, SignStatus, Standing, SyncStatus, TipStatus, TriedHost, UnreachedMember,
    UpdateStatus, WrongName,
};
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::key::PublicKey;
use crate::types::name::Name;

/// For this long after its start, a node is reported as *starting* instead of *degraded*, since it
/// may not have reached anybody yet.
pub(super) const STARTUP_GRACE_MS: u64 = 30_000;

/// The state of a node at a moment. In JSON, what is not known is null.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeStatus {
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
    /// Whether this node is, or was, a member. Null from versions that do not report it.
    #[serde(default)]
    pub standing: Option<Standing>,
    /// Voters that are no longer registered, and whose votes seals still need: their names or
    /// addresses, at most 16.
    #[serde(default)]
    pub leaving: Vec<String>,
    /// Who would alert the owner of this node when something is wrong.
    #[serde(default)]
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
    /// Which version of the rules is in force. Null if the node does not know or report it.
    #[serde(default)]
    pub rules: Option<RulesStatus>,
    /// How often an idle network forges, and what waits for a seal. Absent under rules 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beats: Option<BeatStatus>,
    /// Which part of the chain is stored. Null from versions that do not report it.
    #[serde(default)]
    pub kept: Option<KeptStatus>,
    /// The database's size and free space. The driver fills this in, since the core has no disk.
    #[serde(default)]
    pub disk: Option<DiskStatus>,
    pub peers: PeerCounts,
    /// The endpoints that this node tells other members: at most one for IPv4 and one for IPv6.
    /// Empty on loopback, and for an observer.
    #[serde(default)]
    pub ports: Vec<PortStatus>,
    /// Set if the host name in the `public` setting does not lead to this node.
    #[serde(default)]
    pub wrong_name: Option<WrongName>,
    /// The members that this node dials and is not connected with.
    #[serde(default)]
    pub unreached: Vec<UnreachedMember>,
    /// While no member is connected: why not, for each host in the `peers` of the configuration and
    /// of the network file.
    #[serde(default)]
    pub unreached_peers: Vec<TriedHost>,
    pub mempool: PoolStatus,
    pub duties: Duties,
    pub clock: ClockStatus,
    pub sign_state: SignStatus,
    /// Why this node neither forges nor votes until its operator has looked at it. Null as long as
    /// all is well.
    pub halt: Option<HaltStatus>,
    /// Set if members have decided or are voting on a parameter that this version does not know.
    #[serde(default)]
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

impl NodeStatus {
    pub(super) fn has_just_started(&self) -> bool {
        self.uptime_ms < STARTUP_GRACE_MS
    }

    /// Whether the node is fetching blocks that others have. The newest block does not count for
    /// the first slot, while it is on its way.
    pub(super) fn is_fetching(&self) -> bool {
        let (sync, next) = (&self.sync, self.tip.point.height.0 + 1);
        sync.behind && (sync.target.is_some_and(|to| to > next) || sync.still_ms >= self.slot_ms)
    }

    /// Picks the advice that fits the network. On a public one, the other operators are strangers
    /// whom the owner cannot reach.
    pub(super) fn by_network(&self, friends: &'static str, public: &'static str) -> &'static str {
        if self.ledger.is_some() { public } else { friends }
    }
}

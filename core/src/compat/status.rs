//! The released view of a node's status.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::contract::status::{
    AlertStatus, BeatStatus, ClockStatus, ConflictStatus, DiskStatus, Duties, EvidenceStatus,
    HaltStatus, KeptStatus, LedgerStatus, PeerCounts, PoolStatus, PortStatus, RulesStatus,
    SealStatus, SignStatus, Standing, SyncStatus, TipStatus, TriedHost, UnreachedMember,
    UpdateStatus, WrongName,
};
use crate::node::Node;
use crate::report::status::NodeStatus;
use crate::types::clock::{Now, Round, Slot, Timestamp};
use crate::types::key::PublicKey;
use crate::types::name::Name;

/// The state of a node at a moment. `docs/reference/openapi.json` describes the fields.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Status {
    pub network: String,
    pub address: String,
    pub name: Option<Name>,
    pub public_key: PublicKey,
    pub applicants: Vec<Name>,
    pub masternode: bool,
    #[serde(default)]
    pub standing: Option<Standing>,
    #[serde(default)]
    pub leaving: Vec<String>,
    #[serde(default)]
    pub alerts: Option<AlertStatus>,
    pub time: Timestamp,
    pub uptime_ms: u64,
    pub round: Option<Round>,
    pub slot: Option<Slot>,
    pub seal_slot: bool,
    pub slot_ms: u64,
    pub round_ms: u64,
    pub juror: Option<PublicKey>,
    pub tip: TipStatus,
    pub seal: SealStatus,
    pub ledger: Option<LedgerStatus>,
    pub sync: SyncStatus,
    #[serde(default)]
    pub rules: Option<RulesStatus>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beats: Option<BeatStatus>,
    #[serde(default)]
    pub kept: Option<KeptStatus>,
    #[serde(default)]
    pub disk: Option<DiskStatus>,
    pub peers: PeerCounts,
    #[serde(default)]
    pub ports: Vec<PortStatus>,
    #[serde(default)]
    pub wrong_name: Option<WrongName>,
    #[serde(default)]
    pub unreached: Vec<UnreachedMember>,
    #[serde(default)]
    pub unreached_peers: Vec<TriedHost>,
    pub mempool: PoolStatus,
    pub duties: Duties,
    pub clock: ClockStatus,
    pub sign_state: SignStatus,
    pub halt: Option<HaltStatus>,
    #[serde(default)]
    pub update: Option<UpdateStatus>,
    pub refused_signature: u64,
    pub evidence: Vec<EvidenceStatus>,
    pub evidence_count: u64,
    pub seal_conflicts: Vec<ConflictStatus>,
    pub chain_tips: u32,
    pub refused_blocks: BTreeMap<String, u64>,
}

macro_rules! convert_both_ways {
    ($($field:ident)*) => {
        impl From<NodeStatus> for Status {
            fn from(status: NodeStatus) -> Status {
                Status { $($field: status.$field),* }
            }
        }

        impl From<&Status> for NodeStatus {
            fn from(status: &Status) -> NodeStatus {
                NodeStatus { $($field: status.$field.clone()),* }
            }
        }
    };
}

convert_both_ways! {
    network address name public_key applicants masternode standing leaving alerts time uptime_ms
    round slot seal_slot slot_ms round_ms juror tip seal ledger sync rules beats kept disk peers
    ports wrong_name unreached unreached_peers mempool duties clock sign_state halt update
    refused_signature evidence evidence_count seal_conflicts chain_tips refused_blocks
}

impl Node {
    /// The state of the node at this moment.
    pub fn status(&self, now: Now) -> Status {
        NodeStatus::of(self, now).into()
    }
}

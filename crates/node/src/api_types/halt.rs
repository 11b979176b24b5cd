//! The reason why a node has halted, with evidence that others can check.

use hypernode_core::finality::halt::{HaltReason, HaltRecord};
use hypernode_core::rules::refusal::Refusal;
use hypernode_core::types::checkpoint::{Checkpoint, Voter};
use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::seal::Quorum;
use hypernode_core::types::{codec, hex};
use serde::{Deserialize, Serialize};

/// Whether the node has halted, and the evidence (`hypernode.halt/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct HaltDocument {
    pub halted: bool,
    /// Null while the node has not halted, and when its record cannot be read.
    pub evidence: Option<Evidence>,
    /// Whether the stored halt record is damaged. The node then does not start.
    pub unreadable: bool,
}

/// What stopped the node.
#[derive(Debug, Serialize, Deserialize)]
pub struct Evidence {
    pub code: String,
    pub message: String,
    pub at: Timestamp,
    /// The index of the seal at which the node halted.
    pub index: SealIndex,
    /// The certificate that the node holds or cannot follow, and then any that conflicts with it.
    pub certificates: Vec<Quorum>,
    /// The checkpoint from the network file, if a conflict with it caused the halt.
    pub listed: Option<Checkpoint>,
    /// The state digest that this node computed, if it differs from the sealed one.
    pub state: Option<Hash>,
    /// Why the rules refuse the sealed block.
    pub refusal: Option<Refusal>,
    /// The voters of this seal, in the order by which the certificates refer to them.
    pub voters: Vec<Voter>,
    /// The canonical encoding of the whole halt record, in hex.
    pub bytes: String,
}

impl HaltDocument {
    /// Describes a halt record, or with `None` a node that has not halted.
    pub fn new(record: Option<&HaltRecord>) -> HaltDocument {
        let evidence = record.map(Evidence::new);
        HaltDocument { halted: record.is_some(), evidence, unreadable: false }
    }

    /// Describes a node that has halted, but whose halt record cannot be read.
    pub fn unreadable() -> HaltDocument {
        HaltDocument { halted: true, evidence: None, unreadable: true }
    }
}

impl Evidence {
    fn new(record: &HaltRecord) -> Evidence {
        let reason = &record.reason;
        let mut listed = None;
        let mut state = None;
        let mut refusal = None;
        match reason {
            HaltReason::Certificates { .. } => {}
            HaltReason::Refused { why, .. } => refusal = Some(*why),
            HaltReason::State { ours, .. } => state = Some(*ours),
            HaltReason::Listed { listed: checkpoint, .. } => listed = Some(*checkpoint),
        }
        Evidence {
            code: reason.code().to_owned(),
            message: reason.to_string(),
            at: record.at,
            index: reason.index(),
            certificates: reason.certificates().into_iter().cloned().collect(),
            listed,
            state,
            refusal,
            voters: record.voters.clone(),
            bytes: hex::encode(&codec::encode(record)),
        }
    }
}

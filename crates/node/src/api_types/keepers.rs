//! What the keepers of the restart keys sign and pass on: restarts and trust lists.

use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::message::restart::Restart;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::rival_changes::RivalChanges;
use hypernode_core::types::network::trust_list::{SignedList, TrustList};
use serde::{Deserialize, Serialize};

use super::VoterDocument;

/// The body of `POST /v1/restart`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestartRequest {
    /// The signed restart to spread. Without one, the node only makes a draft.
    pub restart: Option<Restart>,
    /// Whether to go on although the old voters might still seal.
    #[serde(default)]
    pub force: bool,
    /// Names or addresses of members that get no vote, although they seem to run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
}

/// A restart with all that its signers need (`hypernode.restart/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct RestartDocument {
    pub restart: Restart,
    /// The text of the network file, with the restarts that the node has followed so far.
    pub network: String,
    /// Absent if the node follows the restart already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub votes: Option<VoteChanges>,
    /// How many seals of other members the restart would undo. Absent if they show none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone_seals: Option<u64>,
}

/// How a restart changes the voters of a node's last seal.
#[derive(Debug, Serialize, Deserialize)]
pub struct VoteChanges {
    pub gained: Vec<VoterDocument>,
    pub lost: Vec<VoterDocument>,
}

/// The next trust list, with all that its signers need (`hypernode.trust/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct TrustDocument {
    /// A node gives it without changes or signatures.
    pub next: SignedList,
    /// The text of the network file, with the list that is in force.
    pub network: String,
    /// Another signed list with the number of the one in force, if a peer has shown one.
    pub rival: Option<TrustList>,
    /// What the next list must take over from such lists.
    #[serde(default, skip_serializing_if = "RivalChanges::is_empty")]
    pub rival_changes: RivalChanges,
    /// Whether the node's chain is in dispute, so that its next list makes that chain win.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub divided: bool,
    /// Whether the network has other members, and none of them is connected.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub alone: bool,
    /// The ids of restarts that the node follows, although the list in force has voided them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub voided: Vec<Hash>,
    /// The connected members that show another last seal than the node has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elsewhere: Vec<MemberElsewhere>,
}

/// A member that is on another chain, or lags behind.
#[derive(Debug, Serialize, Deserialize)]
pub struct MemberElsewhere {
    pub address: String,
    pub name: Option<Name>,
    /// The index of its last seal.
    pub seal: SealIndex,
}

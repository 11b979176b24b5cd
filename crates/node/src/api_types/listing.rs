//! A checkpoint to list in the network file, which recovers a network whose voters are lost.

use hypernode_core::rules::names::Names;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Height, Round, SealIndex};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::network::Listed;
use serde::{Deserialize, Serialize};

use super::VoterDocument;

/// A checkpoint for the network file (`hypernode.checkpoint/1`): 1.5 MiB with 4,096 voters.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListingDocument {
    pub index: SealIndex,
    /// The checkpoint's hash, by which operators can check that they list the same one.
    pub id: Hash,
    pub round: Round,
    pub height: Height,
    pub block: BlockHash,
    pub history_root: Hash,
    pub state_digest: Hash,
    pub registry_digest: Hash,
    pub signers_digest: Hash,
    pub voters_digest: Hash,
    /// The new voters that the checkpoint installs, ordered by address.
    pub electorate: Vec<VoterDocument>,
    /// The TOML text to add to the network file.
    pub toml: String,
}

/// The body of `POST /v1/recovery`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecoveryRequest {
    /// Names or addresses of the members that are gone for good.
    pub gone: Vec<String>,
}

impl ListingDocument {
    /// Describes a listed checkpoint, with the names of its voters.
    pub(crate) fn new(listed: &Listed, names: Names<'_>) -> ListingDocument {
        let Checkpoint { index, round, height, block, history, .. } = listed.checkpoint;
        let Checkpoint { state, registry, signers, voters, .. } = listed.checkpoint;
        let new_voters = listed.voters.iter().flatten();
        ListingDocument {
            index,
            id: listed.checkpoint.id(),
            round,
            height,
            block,
            history_root: history,
            state_digest: state,
            registry_digest: registry,
            signers_digest: signers,
            voters_digest: voters,
            electorate: new_voters.map(|voter| VoterDocument::new(voter, None, names)).collect(),
            toml: listed.to_toml(),
        }
    }
}

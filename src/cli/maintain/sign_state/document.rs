//! `hypernode.sign-state/1`: a sign state as JSON, to be read by people and by `import`.

use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::sign::{
    BlockRecord, Gap, Gaps, ProtectionState, SignState, UnprovenReason, VoteRecord,
};
use serde::{Deserialize, Serialize};

const SCHEMA: &str = "hypernode.sign-state/1";

/// An exported sign state, with its key and network.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document {
    schema: String,
    /// The name of the network, which is only for display.
    network: String,
    network_id: Hash,
    public_key: PublicKey,
    /// `proven`, `new`, `waiting` or `unproven`.
    #[serde(rename = "standing")]
    protection: String,
    /// Why the state is unproven, or null.
    #[serde(rename = "doubt")]
    reason: Option<UnprovenReason>,
    /// The latest slot signed.
    block: Option<BlockRecord>,
    /// Slots before `block` that are known to be unsigned. All other earlier slots count as signed.
    #[serde(default)]
    gaps: Vec<Gap>,
    /// Up to this slot nothing is known, even where no block was signed.
    #[serde(default)]
    unknown_until: Option<(Round, Slot)>,
    vote: Option<VoteRecord>,
    /// The latest round of which the heartbeat was signed.
    #[serde(default)]
    heartbeat: Option<Round>,
}

impl Document {
    /// The document of a state.
    pub fn new(network: &Network, public_key: PublicKey, state: &SignState) -> Document {
        let (protection, reason) = match state.protection {
            ProtectionState::Unproven(reason) => ("unproven", Some(reason)),
            ProtectionState::Proven | ProtectionState::New | ProtectionState::Waiting => {
                (word(state.protection), None)
            }
        };
        Document {
            schema: SCHEMA.to_owned(),
            network: network.name.clone(),
            network_id: network.id(),
            public_key,
            protection: protection.to_owned(),
            reason,
            block: state.block,
            gaps: state.gaps.iter().copied().collect(),
            unknown_until: state.gaps.since(),
            vote: state.vote,
            heartbeat: state.heartbeat,
        }
    }

    /// Replaces the network id, for a state that may belong to another network than the configured
    /// one.
    pub fn with_id(self, network_id: Hash) -> Document {
        Document { network_id, ..self }
    }

    /// Serialises the document as one line of JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }

    /// Parses a document, and checks its schema.
    pub fn parse(text: &str) -> Result<Document, String> {
        let document: Document = serde_json::from_slice(text.as_bytes())
            .map_err(|error| format!("no sign state: {error}"))?;
        match document.schema.as_str() {
            SCHEMA => Ok(document),
            other => Err(format!("schema {other:?} is not {SCHEMA}")),
        }
    }

    /// Returns the sign state, if it is consistent and belongs to this key and network.
    pub fn state(&self, network: &Network, key: PublicKey) -> Result<SignState, String> {
        if self.network_id != network.id() {
            return Err(format!("it is of network {} ({})", self.network, self.network_id));
        }
        if self.public_key != key {
            return Err(format!("it is of the key {}", self.public_key));
        }
        if self.reason.is_some_and(|reason| reason != UnprovenReason::Retired) {
            return Err("it was not proven where it comes from".to_owned());
        }
        if self.vote.is_some_and(|vote| vote.value == Some(Hash::default())) {
            return Err("no checkpoint is named by zeros".to_owned());
        }
        if self.vote.is_some_and(|vote| vote.lock.is_some_and(|lock| lock.view > vote.view)) {
            return Err("its lock is of a later view than its vote".to_owned());
        }

        let newest = self.block.map(|block| (block.round, block.slot));
        let gaps = Gaps::read(self.unknown_until, &self.gaps, newest)
            .ok_or("its gaps are not between the slots that it has signed")?;

        // A node that was still listening may not have known all that its key has signed.
        let was_listening = self.protection == word(ProtectionState::New)
            || self.protection == word(ProtectionState::Waiting);
        let protection =
            if was_listening { ProtectionState::Waiting } else { ProtectionState::Proven };
        Ok(SignState {
            block: self.block,
            gaps,
            vote: self.vote,
            heartbeat: self.heartbeat,
            protection,
        })
    }
}

/// The manual's name for a protection state. An unproven state is named by its reason.
pub fn word(protection: ProtectionState) -> &'static str {
    match protection {
        ProtectionState::Proven => "proven",
        ProtectionState::New => "new",
        ProtectionState::Waiting => "waiting",
        ProtectionState::Unproven(UnprovenReason::Missing) => "missing",
        ProtectionState::Unproven(UnprovenReason::Older) => "older",
        ProtectionState::Unproven(UnprovenReason::Copied) => "copied",
        ProtectionState::Unproven(UnprovenReason::Retired) => "retired",
        ProtectionState::Unproven(UnprovenReason::Elsewhere) => "elsewhere",
    }
}

//! The result of making a node.

use std::path::PathBuf;

use hypernode_core::types::address::Address;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use serde::{Deserialize, Serialize};

/// How a node has got its network. The commands print this with `--json`, and the services that run
/// them read it back. It has no tag, so a reader takes the first variant whose keys are all there.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub enum NodeOutcome {
    Initialised {
        network: String,
        config: PathBuf,
        key: PathBuf,
        /// Whether the key was there before.
        key_kept: bool,
        public_key: PublicKey,
        address: Address,
        /// Whether the key is one of the network's founders.
        founder: bool,
    },
    Founded {
        network: String,
        id: String,
        /// When round 0 begins, in Unix seconds.
        origin: u64,
        file: PathBuf,
        config: PathBuf,
        public_key: PublicKey,
        name: Name,
    },
    JoinedPublic {
        #[serde(flatten)]
        standing: JoinStanding,
        /// The address that the owner registers.
        address: Address,
        /// Whether the node existed, and its network file has changed.
        updated: bool,
    },
    Joined(JoinStanding),
    Restored {
        /// The name of the network.
        restored: String,
    },
}

/// Where a node stands in the network that it joins.
#[derive(Serialize, Deserialize)]
pub struct JoinStanding {
    pub network: String,
    pub id: String,
    pub config: PathBuf,
    pub public_key: PublicKey,
    pub name: Option<Name>,
    /// Whether this key was a member already, so that nobody has to admit it.
    pub member: bool,
    /// Whether a member has this name already, whose place this key would take.
    pub name_is_taken: bool,
}

impl JoinStanding {
    /// Tells the owner how the members admit the node. `lead_in` comes before their command.
    pub fn describe_request(&self, lead_in: &str) -> String {
        let network = &self.network;
        let key = self.public_key;
        let name = self.name.map(|name| name.to_string()).unwrap_or_default();
        let how = if self.name_is_taken {
            format!(
                "{name} {key}\nThere is a member called {name}, and your key takes its place. If that is not you, tell them another name."
            )
        } else {
            format!("{name}\nThey see your public key then, and can compare it: {key}")
        };
        format!(
            "The members of {network} see your request now.\n{lead_in}: hypernode members admit {how}"
        )
    }
}

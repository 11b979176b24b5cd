//! What a backup needs to know of the chain. The engine keeps this when its storage fails, since a
//! failing card is the best reason for a backup, and the core cannot be opened on it again.

use hypernode_core::node::Node;
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::title;
use hypernode_core::types::network::Source;

/// A node's place in its network.
#[derive(Debug, Clone)]
pub(crate) struct BackupFacts {
    /// The text of the network file, with the trust list and the restarts that the node follows.
    pub network: String,
    /// The index of a round seal that the network is known to have reached.
    pub seal: SealIndex,
    pub name: Option<String>,
    /// The names of the other members. Empty on a public network.
    pub others: Vec<String>,
    pub hosts: Vec<HostPort>,
    /// The member's cold key, once that is sealed.
    pub cold_key: Option<PublicKey>,
    pub is_being_restored: bool,
}

impl BackupFacts {
    pub(super) fn of(node: &Node) -> BackupFacts {
        let network = node.network();
        let state = node.sealed_state();
        let own = node.address();
        let others = if network.source == Source::Members {
            let others = state.registry.iter().filter(|member| member.address != own);
            others.map(|member| title(member.name, &member.address.to_string())).collect()
        } else {
            Vec::new()
        };

        BackupFacts {
            network: network.to_toml(),
            seal: node.newest_seal().index,
            name: state.name_of(&own).map(|name| name.to_string()),
            others,
            hosts: node.other_hosts().into_iter().collect(),
            cold_key: node.cold_key_of(&own).map(|cold| cold.key),
            is_being_restored: node.restore_progress().is_some(),
        }
    }

    /// The newest seal of a failing node may be neither saved nor sent. A restored board would wait
    /// for it in vain, so the facts name the previous seal.
    pub(super) fn of_failing(node: &Node) -> BackupFacts {
        BackupFacts { seal: node.newest_seal().index.previous(), ..BackupFacts::of(node) }
    }
}

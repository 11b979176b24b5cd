//! The text of a cold key's file. Beside the key it holds the network file and addresses of peers,
//! because a new board needs them and the old board's card may be gone.

use hypernode_core::types::hex;
use hypernode_core::types::host_port::{HostPort, PEERS_MAX};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::Network;

/// The file of the key with this seed. `known` are the addresses of members.
pub fn text(seed: [u8; 32], network: &Network, known: &[HostPort]) -> String {
    let mut peers: Vec<String> = Vec::new();
    for host in known.iter().map(HostPort::to_string) {
        if peers.len() < PEERS_MAX && !peers.contains(&host) {
            peers.push(host);
        }
    }
    format!(
        "# A cold key. Whoever has this file can take your place in the network: keep it away from your board.\n\
         # On a new board: sudo hypernode join --cold-key FILE\n\
         secret = \"{}\"\npublic_key = \"{}\"\npeers = {}\nnetwork = {}\n",
        hex::encode(&seed),
        SecretKey::from_seed(seed).public(),
        toml::Value::from(peers),
        toml::Value::from(network.to_toml()),
    )
}

//! What somebody should know of a public network before joining it. The id does not cover readers,
//! restart keys and checkpoints, so these are shown too.

use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Network;
use hypernode_core::types::network::coin_profile::CoinProfile;
use hypernode_core::types::pow::Coin;
use hypernode_node::api_types::join_line;
use hypernode_node::api_types::wallet::describe_needed_wallet;
use hypernode_units::number::format_count;
use serde::Serialize;

/// Which network it is, and whom its nodes trust. `join` and the setup page show the same words.
#[derive(Debug, Serialize)]
pub struct NetworkSummary {
    pub network: String,
    pub id: Hash,
    /// The coins that the owner of a node has to hold.
    pub collateral: u64,
    /// What a holder must have, in whole sentences.
    pub needs: String,
    pub trust: Vec<Trusted>,
    pub warnings: Vec<&'static str>,
}

/// A group that has power over the network.
#[derive(Debug, Serialize)]
pub struct Trusted {
    /// Such as "3 readers".
    pub who: String,
    /// What they can do, in whole sentences.
    pub power: &'static str,
    /// Their keys or ids, for comparing with those that were published.
    pub keys: Vec<String>,
}

impl NetworkSummary {
    pub fn new(network: &Network) -> NetworkSummary {
        // Nobody has the key of an address that is all zeros.
        let controller = &network.ledger.controller;
        let has_controller = controller.contains(|digit| digit != '0');
        let groups: [(&str, &str, Vec<String>); 4] = [
            (
                "reader",
                "Readers tell nodes without a ledger who is registered. If most voters rely on \
                 them, more than half of the readers can replace all voters.",
                network.readers().iter().map(ToString::to_string).collect(),
            ),
            (
                "restart key",
                "More than half of the restart keys can name new voters. That revives a stalled \
                 network, but could also take it over. They can replace readers and each other, \
                 and may have done so since this was published.",
                network.restart_keys().iter().map(ToString::to_string).collect(),
            ),
            (
                "controller",
                "This address on the ledger can end any registration.",
                if has_controller { vec![controller.clone()] } else { Vec::new() },
            ),
            (
                "checkpoint",
                "A checkpoint fixes the history before it, and may name new voters.",
                network
                    .checkpoints
                    .iter()
                    .map(|listed| listed.checkpoint.id().to_string())
                    .collect(),
            ),
        ];
        let trust = groups.into_iter().filter(|(_, _, keys)| !keys.is_empty()).map(
            |(kind, power, keys)| Trusted {
                who: format_count(keys.len() as u64, kind),
                power,
                keys,
            },
        );

        let mut warnings = Vec::new();
        if network.readers().is_empty() {
            warnings.push(
                "This network names no readers. A node without its own copy of the ledger cannot \
                 check a registration, or help to admit new members.",
            );
        }
        if join_line::hosts(network).is_empty() {
            warnings.push(
                "This network names no address of any node, so a new node may find nobody. A \
                 member's join line has addresses.",
            );
        }

        NetworkSummary {
            network: network.name.clone(),
            needs: describe_needs(network),
            id: network.id(),
            collateral: network.collateral(),
            trust: trust.collect(),
            warnings,
        }
    }
}

fn describe_needs(network: &Network) -> String {
    let ticker = CoinProfile::of(network).ticker;
    let unit = ticker.unwrap_or(if network.collateral() == 1 { "coin" } else { "coins" });
    let amount = group_digits(network.collateral());
    let collateral = format!("A node needs a collateral of {amount} {unit}.");
    match Coin::of(network) {
        Some(coin) => format!("{collateral} {}", describe_needed_wallet(coin)),
        None => collateral,
    }
}

/// Writes a number as the page does, such as 10,000.
fn group_digits(number: u64) -> String {
    if number < 1_000 {
        return number.to_string();
    }
    format!("{},{:03}", group_digits(number / 1_000), number % 1_000)
}

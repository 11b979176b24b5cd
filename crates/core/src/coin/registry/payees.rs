//! Finds reward addresses whose nodes together have more than a third of the weight.
//!
//! Each node needs an owner's address of its own, so a large holder looks like many small ones. Only
//! a common reward address shows that they are one.

use std::collections::BTreeMap;

use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::pow::PowAddress;

/// A reward address whose nodes have more than a third of the registered weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LargePayee {
    pub reward: PowAddress,
    pub first_node: Address,
    pub nodes: u64,
    pub weight: u64,
    /// The weight of all registered nodes.
    pub all_weight: u64,
}

impl LargePayee {
    /// The large payees of a registry. There are at most two.
    pub fn find(registry: &[Registered]) -> Vec<LargePayee> {
        let all_weight = registry.iter().map(|entry| u64::from(entry.weight)).sum();
        let mut payees = BTreeMap::new();
        // The founders' entries in genesis have no reward address.
        let paid = registry.iter().filter(|entry| entry.since > 0);
        for &Registered { reward, weight, address, .. } in paid {
            let new = LargePayee { reward, first_node: address, nodes: 0, weight: 0, all_weight };
            let payee = payees.entry(reward).or_insert(new);
            payee.nodes += 1;
            payee.weight += u64::from(weight);
        }
        payees.into_values().filter(|payee| 3 * payee.weight > all_weight).collect()
    }

    /// What this means for the network. `address` is the reward address as a wallet writes it.
    pub fn describe(&self, address: &str) -> String {
        let LargePayee { nodes, weight, all_weight, .. } = self;
        let nodes = if *nodes == 1 { "1 node".to_owned() } else { format!("{nodes} nodes") };
        let power = if 3 * weight > 2 * all_weight {
            "seal without anybody else"
        } else {
            "stop the seals"
        };
        format!(
            "{address} is paid for {nodes} with a weight of {weight} out of {all_weight}. Once all \
             members vote, one holder can {power}"
        )
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::types::key::PublicKey;

    /// The first byte and the weight of each large payee, for nodes with these payees and weights.
    fn find(nodes: &[(u8, u8)], since: u64) -> Vec<(u8, u64)> {
        let entry = |(number, &(payee, weight)): (u8, &(u8, u8))| Registered {
            address: Address::of(&PublicKey([number; 32]), 0),
            name: None,
            ip: Ipv4Addr::UNSPECIFIED,
            port: 0,
            weight,
            owner: PowAddress([100 + number; 28]),
            reward: PowAddress([payee; 28]),
            since,
        };
        let registry = Vec::from_iter((0..9).zip(nodes).map(entry));
        LargePayee::find(&registry).iter().map(|it| (it.reward.0[0], it.weight)).collect()
    }

    #[test]
    fn nodes_with_one_reward_address_count_together() {
        assert_eq!(find(&[(1, 1), (2, 1), (3, 1)], 5), []);
        assert_eq!(find(&[(1, 2), (2, 3), (1, 2), (3, 3)], 5), [(1, 4)]);
        assert_eq!(find(&[(0, 1), (0, 1), (0, 1)], 0), [], "founders at genesis");
    }
}

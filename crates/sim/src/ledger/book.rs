//! The oracle's reading of the PoW ledger: who holds how many coins, and who is registered
//! (`docs/protocol.md` §5).

use std::collections::BTreeMap;

use hypernode_core::types::checkpoint::Registered;

use crate::ledger::{Account, Transaction, address_of};
use crate::participants::Participants;

/// The balances and registrations after a block.
#[derive(Debug, Clone, Default)]
pub(crate) struct Book {
    coins: BTreeMap<Account, i128>,
    entries: BTreeMap<Account, Registered>,
}

impl Book {
    /// Moves all coins of a block, drops the owners who hold too few, and then takes its requests.
    pub(crate) fn apply(
        &mut self,
        height: u64,
        transactions: &[Transaction],
        participants: &Participants,
    ) {
        for transaction in transactions {
            let Transaction::Transfer { from, to, coins } = *transaction else { continue };
            if let Some(from) = from {
                *self.coins.entry(from).or_default() -= i128::from(coins);
            }
            if let Some(to) = to {
                *self.coins.entry(to).or_default() += i128::from(coins);
            }
        }

        let collateral = i128::from(participants.network.collateral());
        let covers = |owner: &Account, weight: u8| {
            self.coins.get(owner).is_some_and(|coins| *coins >= i128::from(weight) * collateral)
        };
        self.entries.retain(|owner, entry| covers(owner, entry.weight));

        for transaction in transactions {
            match *transaction {
                Transaction::Transfer { .. } => {}
                Transaction::Register { owner, reward, host } => {
                    let address = participants.address(host);
                    let is_taken = self.entries.contains_key(&owner)
                        || self.entries.values().any(|entry| entry.address == address);
                    if is_taken {
                        continue;
                    }
                    let weight = [3, 2, 1].into_iter().find(|weight| covers(&owner, *weight));
                    let Some(weight) = weight else { continue };
                    let (ip, port) = participants.registered_endpoint(host);
                    let entry = Registered {
                        address,
                        name: None,
                        ip,
                        port,
                        weight,
                        owner: address_of(owner),
                        reward: address_of(reward),
                        since: height,
                    };
                    self.entries.insert(owner, entry);
                }
                Transaction::Unregister { owner, host } => {
                    self.entries.retain(|account, entry| {
                        *account != owner || entry.address != participants.address(host)
                    });
                }
            }
        }
    }

    /// The registered members, sorted by address.
    pub(crate) fn registry(&self) -> Vec<Registered> {
        let mut entries: Vec<Registered> = self.entries.values().copied().collect();
        entries.sort_by_key(|entry| entry.address);
        entries
    }

    /// Whether an account has a node registered.
    pub(crate) fn has_node(&self, owner: Account) -> bool {
        self.entries.contains_key(&owner)
    }
}

//! The PoW ledger of a measured reader. It gets a block in each slot, and yields the registries that
//! the script expects.

use std::path::Path;

use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::pow::{COIN, RegistryRequestKind};
use hypernode_node::disk::ledger::{DummyError, DummyLedger, DummyTransaction};

use crate::coin::{Coin, FUNDING_HEIGHT};

pub struct Miner {
    ledger: DummyLedger,
    next_height: u64,
}

impl Miner {
    pub fn new(coin: &Coin, path: &Path) -> Result<Miner, DummyError> {
        Ok(Miner { ledger: DummyLedger::create(path, coin.mined_at(1))?, next_height: 2 })
    }

    /// Mines the blocks whose time has come.
    pub fn advance(&mut self, coin: &Coin, now: Timestamp) -> Result<(), DummyError> {
        while coin.mined_at(self.next_height) <= now {
            for entry in &coin.changed_registry {
                if self.next_height == FUNDING_HEIGHT {
                    self.ledger.send(&funding(coin, entry))?;
                } else if self.next_height == entry.since {
                    self.ledger.send(&registration(entry))?;
                }
            }

            self.ledger.mine("miner", coin.mined_at(self.next_height))?;
            self.next_height += 1;
        }
        Ok(())
    }
}

fn funding(coin: &Coin, entry: &Registered) -> DummyTransaction {
    DummyTransaction {
        sender: "faucet".to_owned(),
        recipient: entry.owner.to_string(),
        amount: i128::from(coin.network.collateral()) * COIN,
        fee: 0,
        operation: String::new(),
        data: String::new(),
    }
}

fn registration(entry: &Registered) -> DummyTransaction {
    DummyTransaction {
        sender: entry.owner.to_string(),
        recipient: entry.owner.to_string(),
        amount: 0,
        fee: 0,
        operation: RegistryRequestKind::Register.operation().to_owned(),
        data: format!("{}:{}:{}", entry.ip, entry.port, entry.address),
    }
}

//! The contracts that tools expect on every chain, at the same addresses.
//!
//! Their makers have published signed transactions that deploy them on any chain (see
//! `predeploys/NOTICE`). Gas is free here, so their senders need no money. A new chain runs them
//! right after its genesis. That needs no rule of its own.

use alloy_primitives::{Address, address, hex};

/// A contract that `hypernode-evm new` deploys.
pub(crate) struct Predeploy {
    pub name: &'static str,
    pub address: Address,
    /// The signed transaction, in lines of hex.
    transaction_hex: &'static str,
}

/// All such contracts, in the order of their blocks.
pub(crate) const PREDEPLOYS: [Predeploy; 2] = [
    Predeploy {
        name: "CREATE2 deployer",
        address: address!("4e59b44847b379578588920ca78fbf26c0b4956c"),
        transaction_hex: include_str!("predeploys/create2-deployer.hex"),
    },
    Predeploy {
        name: "Multicall3",
        address: address!("ca11bde05977b3631167028862be2a173976ca11"),
        transaction_hex: include_str!("predeploys/multicall3.hex"),
    },
];

impl Predeploy {
    /// The signed transaction that deploys the contract.
    pub(crate) fn transaction(&self) -> Vec<u8> {
        let digits: String = self.transaction_hex.split_whitespace().collect();
        hex::decode(digits).expect("the file holds hex, which a test checks")
    }
}

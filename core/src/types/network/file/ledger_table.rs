//! The table `[ledger]` of a network's file, and how its key `addresses` enters the network's identity.

use serde::{Deserialize, Serialize};

use crate::types::hash::Hash;
use crate::types::network::{LedgerRules, Source};
use crate::types::pow::AddressForms;

/// The ids of `main` and `test` without founders. They take all addresses, although their definitions do not say so: nodes
/// have stored these ids, and as nothing is sealed without founders, no seal can contradict the rule.
const WITHOUT_FOUNDERS: [&str; 2] = [
    "0a3179ffbe7fad3623c96671879e967558fe1ea393134791cd247e89d4f45cb0",
    "43e610d0ec38ca0d2855c88f5aca9fa8c2265498d05d6b626fc24512e4101d2c",
];

/// The table as written.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LedgerTable {
    pub depth: u64,
    pub step: u64,
    pub first_height: u64,
    pub controller: String,
    #[serde(default, skip_serializing_if = "is_hex")]
    pub addresses: AddressForms,
}

/// The source as a definition has it. The forms of addresses are part of it, so that the layout of a definition stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DefinedSource {
    Members,
    Ledger,
    LedgerWithAllAddresses,
}

impl LedgerTable {
    /// The table with these values.
    pub fn new(rules: LedgerRules, addresses: AddressForms) -> LedgerTable {
        let LedgerRules { depth, step, first_height, controller } = rules;
        LedgerTable { depth, step, first_height, controller, addresses }
    }

    /// All values but `addresses`.
    pub fn rules(self) -> LedgerRules {
        let LedgerTable { depth, step, first_height, controller, addresses: _ } = self;
        LedgerRules { depth, step, first_height, controller }
    }
}

impl DefinedSource {
    /// What a file would say.
    pub fn parts(self) -> (Source, AddressForms) {
        match self {
            DefinedSource::Members => (Source::Members, AddressForms::Hex),
            DefinedSource::Ledger => (Source::Ledger, AddressForms::Hex),
            DefinedSource::LedgerWithAllAddresses => (Source::Ledger, AddressForms::All),
        }
    }
}

/// Whether the network with this id takes all addresses without saying so.
pub fn implies_all_addresses(id: Hash) -> bool {
    WITHOUT_FOUNDERS.contains(&id.to_string().as_str())
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_hex(forms: &AddressForms) -> bool {
    *forms == AddressForms::Hex
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::network::Network;

    #[test]
    fn networks_with_one_id_have_one_rule_for_addresses() {
        let key = "addresses = \"all\"\n";
        for network in [Network::main(), Network::test()] {
            let with = network.to_toml();
            assert!(with.contains(key) && implies_all_addresses(network.id()));
            assert_eq!(Network::parse(&with.replace(key, "")), Ok(network.clone()));
            assert_eq!(Network::from_definition(&network.definition()), Ok(network));

            let with = with.replace("depth = 30", "depth = 31");
            let [new, old] = [with.clone(), with.replace(key, "")]
                .map(|text| Network::parse(&text).expect("it is valid"));
            assert_eq!(new.address_forms(), AddressForms::All);
            assert_eq!(old.address_forms(), AddressForms::Hex);
            assert_ne!(new.id(), old.id());
            for network in [new, old] {
                assert_eq!(Network::from_definition(&network.definition()), Ok(network));
            }
        }
    }
}

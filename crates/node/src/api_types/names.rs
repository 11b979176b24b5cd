//! What members are called on screens.

use std::collections::BTreeMap;

use hypernode_core::rules::names::Names;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::{Name, title};
use hypernode_core::types::network::{Network, Source};
use hypernode_units::short_form::address_start;

/// How commands, the devnet and the page call members.
///
/// A registration on a ledger has no name, so a founder loses its name in the first registry. Its
/// old blocks still show that name, so screens keep it everywhere.
#[derive(Debug, Clone, Default)]
pub struct MemberNames {
    /// The names that the sealed state does not have, by address.
    added: BTreeMap<String, Name>,
}

impl MemberNames {
    pub fn of(network: &Network) -> MemberNames {
        let mut names = MemberNames::default();
        if network.source != Source::Ledger {
            return names;
        }
        for founder in &network.founders {
            if let Some(name) = founder.name {
                names.add(name, network, &founder.public_key);
            }
        }
        names
    }

    pub fn add(&mut self, name: Name, network: &Network, key: &PublicKey) {
        self.added.insert(network.address_of(key).to_string(), name);
    }

    /// The name of a member that has `sealed_name` in the sealed state.
    pub fn name(&self, sealed_name: Option<Name>, address: &str) -> Option<Name> {
        sealed_name.or_else(|| self.added.get(address).copied())
    }

    /// A member's name, or the start of its address if it has none.
    pub(crate) fn name_or_start(&self, sealed_name: Option<Name>, address: &str) -> String {
        title(self.name(sealed_name, address), address_start(address))
    }

    /// The address of the member that only screens know by this name.
    pub fn address_of(&self, who: &str) -> Option<&str> {
        let who = Name::parse(who).ok()?;
        self.added.iter().find(|(_, name)| **name == who).map(|(address, _)| address.as_str())
    }
}

/// How people call the member with this key: by its name, or else by its address.
pub fn display_name(names: Names<'_>, key: &PublicKey) -> String {
    let (address, name) = names.of(key);
    title(name, &address)
}

//! Looks up the address and the member's name for a public key, to show them to people.
//!
//! People know the members of a network by their names, programs by their addresses. So everything
//! that is shown of a member has both, and takes them from here. What is then printed, the name or
//! the address, is decided by [`title`](crate::types::name::title).

use super::sealed::SealedState;
use crate::types::address::Address;
use crate::types::key::PublicKey;
use crate::types::name::Name;
use crate::types::network::Network;

/// The names that the members have now. Old blocks and seals are shown with these names, too.
#[derive(Debug, Clone, Copy)]
pub struct Names<'a> {
    pub network: &'a Network,
    /// The newest sealed state. While it cannot be read, nobody has a name.
    pub state: Option<&'a SealedState>,
}

impl Names<'_> {
    /// The address of a key as text, and the name of its owner.
    pub fn of(&self, key: &PublicKey) -> (String, Option<Name>) {
        let address = self.network.address_of(key);
        (address.to_string(), self.at(&address))
    }

    /// The name of the member with this address.
    pub fn at(&self, address: &Address) -> Option<Name> {
        self.state?.name_of(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::sealed::Anchor;
    use crate::types::checkpoint::Registered;

    #[test]
    fn voter_that_left_keeps_its_name_until_another_member_has_it() {
        let network = Network::test();
        let mut state = Anchor::genesis(&network).state;
        let (anna, ben) = (Address([1; 25]), Address([2; 25]));
        let name = |text| Name::parse(text).ok();
        state.registry = vec![Registered::member(anna, name("anna"), 1)].into();
        state.leaving = vec![Registered::member(ben, name("ben"), 1)];
        let at =
            |state: Option<&SealedState>, address| Names { network: &network, state }.at(&address);
        assert_eq!(at(Some(&state), anna), name("anna"));
        assert_eq!(at(Some(&state), ben), name("ben"));
        assert_eq!(at(Some(&state), Address([3; 25])), None);
        assert_eq!(at(None, anna), None);
        state.registry[0].name = name("ben");
        assert_eq!((at(Some(&state), anna), at(Some(&state), ben)), (name("ben"), None));
    }
}

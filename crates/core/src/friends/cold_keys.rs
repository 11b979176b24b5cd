//! Which member has which cold key, and which keys we therefore vote for
//! (`docs/protocol/04-keys.md`).
//!
//! All of this follows from the sealed records, in their order. So all nodes agree on it without a
//! consensus rule, and nothing is stored.
//!
//! When a cold key names a new key for a member's node, we vote to admit the new key. We do not if
//! our operator has a vote about the old key, or a member could escape being dropped by changing
//! its key. If the new key is admitted all the same, the operator's vote becomes the same vote
//! about the new key, and keeps its age.

use std::collections::BTreeMap;

use crate::rules::decisions::is_fresh;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::Round;
use crate::types::cold_key::{ColdKey, ColdRefusal, KeyReplacement, ORDERS_MAX, Role};
use crate::types::decision::Decision;
use crate::types::key::{PublicKey, Verifier};
use crate::types::network::Network;

/// The cold key of each member, which can replace the key of the member's node.
#[derive(Default)]
pub(crate) struct ColdKeys {
    seats: Vec<MemberSeat>,
    /// The index in `seats` for each key that is or was a cold key or a node's key. No key is used
    /// twice.
    seat_of: BTreeMap<PublicKey, usize>,
}

/// One membership, followed through its changes of keys.
struct MemberSeat {
    cold_key: PublicKey,
    /// The number of the last order that was applied. Orders count up from 1 without gaps.
    last_order_number: u64,
    /// The keys that the member's node has been given, oldest first. Never empty.
    node_keys: Vec<PublicKey>,
    /// The round in which the newest node key was named.
    node_key_since: Round,
    /// The round in which the first cold key was named.
    first_round: Round,
}

impl ColdKeys {
    /// Applies a cold key's order that `sender` has written in `round`. An invalid one is ignored.
    pub(crate) fn apply(
        &mut self,
        order: &KeyReplacement,
        sender: PublicKey,
        round: Round,
        network: &Network,
        verifier: &Verifier,
    ) {
        let KeyReplacement { role, number, cold, named, .. } = *order;
        // A seat begins with an order that the node writes itself, and that names the node's own key.
        let is_first = role == Role::Board
            && number == 1
            && named == sender
            && cold != named
            && !self.seat_of.contains_key(&cold)
            && !self.seat_of.contains_key(&named);
        let checked = if is_first { Ok(self.seats.len()) } else { self.check(order) };
        let Ok(at) = checked else { return };
        if !order.is_signed(&network.id(), verifier) {
            return;
        }

        if is_first {
            self.seats.push(MemberSeat {
                cold_key: cold,
                last_order_number: number,
                node_keys: Vec::new(),
                node_key_since: round,
                first_round: round,
            });
        }

        self.seat_of.extend([(cold, at), (named, at)]);
        let seat = &mut self.seats[at];
        seat.last_order_number = number;
        match role {
            Role::Cold => seat.cold_key = named,
            Role::Board => {
                seat.node_keys.push(named);
                seat.node_key_since = round;
            }
        }
        debug_assert!(!seat.node_keys.is_empty());
    }

    /// Whether an order is the next one of its seat, and which seat that is. The signatures are not
    /// checked.
    pub(crate) fn check(&self, order: &KeyReplacement) -> Result<usize, ColdRefusal> {
        let at = *self.seat_of.get(&order.cold).ok_or(ColdRefusal::Unknown)?;
        let seat = &self.seats[at];
        if seat.cold_key != order.cold {
            return Err(ColdRefusal::Unknown);
        }

        // Votes last a week, so the newest key may be named again.
        let is_repeated = order.role == Role::Board && seat.node_keys.last() == Some(&order.named);
        if seat.last_order_number >= ORDERS_MAX {
            Err(ColdRefusal::TooMany)
        } else if order.number != seat.last_order_number + 1 {
            Err(ColdRefusal::Invalid)
        } else if self.seat_of.contains_key(&order.named) && !is_repeated {
            Err(ColdRefusal::Used)
        } else {
            Ok(at)
        }
    }

    /// The member that now has the seat of a key that is no longer registered.
    pub(crate) fn successor(
        &self,
        former: &Address,
        state: &SealedState,
        network: &Network,
    ) -> Option<Address> {
        if state.registered(former).is_some() {
            return None;
        }
        let seat = self
            .seats
            .iter()
            .find(|seat| seat.node_keys.iter().any(|key| network.address_of(key) == *former))?;
        let addresses = seat.node_keys.iter().map(|key| network.address_of(key));
        addresses.rev().find(|address| state.registered(address).is_some())
    }

    /// The keys that a member's node had before this one, oldest first.
    pub(crate) fn former_keys(&self, key: &PublicKey) -> &[PublicKey] {
        let keys = self.seat_of.get(key).map_or(&[][..], |at| &self.seats[*at].node_keys);
        &keys[..keys.iter().position(|node_key| node_key == key).unwrap_or(0)]
    }

    /// The round since which this key's member has had a cold key.
    pub(crate) fn first_round(&self, key: &PublicKey) -> Option<Round> {
        Some(self.seats[*self.seat_of.get(key)?].first_round)
    }

    /// The address of each key that a cold key has replaced, with its member's present address.
    pub(crate) fn replaced(
        &self,
        state: &SealedState,
        network: &Network,
    ) -> Vec<(Address, Address)> {
        let earlier = self.seats.iter().flat_map(|seat| seat.node_keys.iter().rev().skip(1));
        let left = earlier
            .map(|key| network.address_of(key))
            .filter(|address| state.member(address).is_none());
        left.filter_map(|address| Some((address, self.successor(&address, state, network)?)))
            .collect()
    }

    /// The cold keys of those who are members in this state, each with its member.
    pub(crate) fn member_keys<'a>(
        &'a self,
        state: &'a SealedState,
        network: &'a Network,
    ) -> impl Iterator<Item = (ColdKey, &'a Registered)> {
        self.seats.iter().filter_map(move |seat| {
            let mut node_keys = seat.node_keys.iter().rev();
            let (board, member) = node_keys
                .find_map(|key| Some((*key, state.registered(&network.address_of(key))?)))?;
            let newest = seat.node_keys.last().copied();
            let wanted = newest
                .filter(|key| *key != board && is_fresh(seat.node_key_since, state.round, network));
            let cold_key = ColdKey {
                key: seat.cold_key,
                number: seat.last_order_number,
                name: member.name,
                board,
                wanted,
            };
            Some((cold_key, member))
        })
    }
}

/// The decision that admits the new node key which a member's cold key has named, if there is one.
pub(crate) fn requested_admission(
    cold: &ColdKey,
    member: &Registered,
    network: &Network,
) -> Option<Decision> {
    let name = member.name?;
    let address = network.address_of(&cold.wanted?);
    Some(Decision::Admit { member: address, name, weight: member.weight })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, key};
    use crate::rules::decisions::vote_expiry;
    use crate::rules::sealed::Anchor;

    /// A network whose founders are keys 1 and 2.
    struct Founders(ColdKeys, std::rc::Rc<Network>, SealedState);

    impl Founders {
        /// Starts with key 10 as the cold key of key 1.
        fn new() -> Founders {
            let network = fixture::network(2, &[]);
            let state = Anchor::genesis(&network).state;
            let mut founders = Founders(ColdKeys::default(), network, state);
            founders.write(1, (Role::Board, 1, 10, 1));
            founders
        }

        fn order(&self, (role, number, cold, named): (Role, u64, u8, u8)) -> KeyReplacement {
            KeyReplacement::sign(role, number, [&key(cold), &key(named)], &self.1.id())
        }

        fn write(&mut self, sender: u8, order: (Role, u64, u8, u8)) {
            self.apply(sender, &self.order(order));
        }

        fn apply(&mut self, sender: u8, order: &KeyReplacement) {
            let order = KeyReplacement::parse(&order.to_text()).unwrap();
            self.0.apply(&order, key(sender).public(), Round(0), &self.1, &Verifier::default());
        }

        /// Cold key, registered key and wanted key of each member.
        fn shown(&self) -> Vec<(u8, u8, Option<u8>)> {
            let of = |public| (1..100).find(|it| key(*it).public() == public).unwrap();
            let all = self.0.member_keys(&self.2, &self.1);
            all.map(|(it, _)| (of(it.key), of(it.board), it.wanted.map(of))).collect()
        }

        fn replace(&mut self, old: u8, new: u8) {
            let [old, new] = [old, new].map(|it| self.1.address_of(&key(it).public()));
            self.2.registry.iter_mut().find(|it| it.address == old).unwrap().address = new;
            self.2.registry.sort_by_key(|it| it.address);
        }
    }

    #[test]
    fn thief_of_a_boards_key_names_no_cold_key() {
        let mut net = Founders::new();
        net.write(1, (Role::Board, 1, 11, 1));
        net.write(1, (Role::Cold, 2, 1, 11));
        net.write(1, (Role::Board, 2, 1, 12));
        let forged = KeyReplacement { cold: key(10).public(), ..net.order((Role::Cold, 2, 1, 11)) };
        net.apply(1, &forged);
        assert_eq!(net.shown(), [(10, 1, None)]);
        // The next board has the cold key from its first moment.
        net.write(2, (Role::Board, 2, 10, 20));
        net.replace(1, 20);
        net.write(20, (Role::Board, 1, 11, 20));
        assert_eq!(net.shown(), [(10, 20, None)]);
    }

    #[test]
    fn nobody_names_a_key_of_somebody_else() {
        let mut net = Founders::new();
        let unasked =
            KeyReplacement { named: key(2).public(), ..net.order((Role::Board, 2, 10, 20)) };
        net.apply(1, &unasked);
        // Only a member's own record makes a seat, or strangers could make any number.
        net.write(1, (Role::Board, 1, 11, 2));
        net.write(2, (Role::Board, 1, 10, 2));
        assert_eq!(net.shown(), [(10, 1, None)]);
    }

    #[test]
    fn old_orders_and_old_keys_do_not_come_back() {
        let mut net = Founders::new();
        net.write(2, (Role::Board, 3, 10, 20));
        assert_eq!(net.shown(), [(10, 1, None)]);
        net.write(2, (Role::Board, 2, 10, 20));
        net.write(2, (Role::Board, 3, 10, 21));
        net.write(2, (Role::Board, 2, 10, 22));
        net.write(2, (Role::Board, 4, 10, 20));
        assert_eq!(net.shown(), [(10, 1, Some(21))]);
        net.replace(1, 20);
        net.write(2, (Role::Cold, 4, 10, 11));
        net.write(2, (Role::Board, 5, 10, 23));
        assert_eq!(net.shown(), [(11, 20, Some(21))]);
        net.2.round = vote_expiry(Round(0), &net.1);
        assert_eq!(net.shown(), [(11, 20, None)]);
    }

    #[test]
    fn dropped_member_stays_out_and_orders_are_bounded() {
        let mut net = Founders::new();
        (2..=ORDERS_MAX).for_each(|number| net.write(1, (Role::Board, number, 10, 20)));
        let next = net.order((Role::Board, ORDERS_MAX + 1, 10, 21));
        assert_eq!(net.0.check(&next), Err(ColdRefusal::TooMany));
        net.replace(1, 30);
        assert_eq!(net.shown(), []);
    }
}

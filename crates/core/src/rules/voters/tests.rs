//! Who votes next on a coin's network, and how much weight is called missing.

use super::*;
use crate::rules::sealed::{SeenMember, genesis_state};
use crate::types::clock::Round;
use crate::types::network::Profile;
use crate::types::pow::PowAddress;

/// What has become of a member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Voter,
    /// A voter that was not heard since the last seal.
    Silent,
    /// A voter that was not heard for so long that it is no candidate.
    LongAway,
    Seller,
    Newcomer,
}

use Role::{LongAway, Newcomer, Seller, Silent, Voter as Stays};

/// So many members with this role and weight.
type Group = (usize, Role, u8);

fn coin(revision: u64) -> Network {
    let text = Network::main().with_todays_rules(Profile::Ledger).unwrap().to_toml();
    Network::parse(&text.replace("revision = 1", &format!("revision = {revision}"))).unwrap()
}

/// The sorted weights of the next voters, and the weight that their sealed state calls missing.
fn elect(network: &Network, groups: &[Group]) -> (Vec<u8>, Option<u64>) {
    let roles = groups.iter().flat_map(|(count, role, weight)| vec![(*role, *weight); *count]);
    let mut members = Vec::from_iter((1..).map(|it| PublicKey([it; 32])).take(99).zip(roles));
    members.sort_by_key(|(key, _)| network.address_of(key));
    let mut state = genesis_state(network);
    for (public_key, (role, weight)) in members.iter().copied() {
        let (address, owner) = (network.address_of(&public_key), PowAddress([0; 28]));
        let (ip, port) = (std::net::Ipv4Addr::UNSPECIFIED, 0);
        let entry =
            Registered { address, name: None, ip, port, weight, owner, reward: owner, since: 1 };
        state.registry.extend((role != Seller).then_some(entry));
        state.voters.extend((role != Newcomer).then_some(Voter { public_key, weight }));
        let heard = SeenMember { address, public_key, last_round: Round(0) };
        state.heard.extend((role != LongAway).then_some(heard));
    }
    let is_present = |key: &PublicKey| {
        members.iter().any(|(it, (role, _))| it == key && ![Silent, LongAway].contains(role))
    };
    let key_of =
        |it: &Address| Some(state.heard.iter().find(|heard| heard.address == *it)?.public_key);
    let voters =
        Election::new(network, &state.registry, key_of, &is_present).next_voters(&state.voters);
    let mut weights = Vec::from_iter(voters.iter().map(|it| it.weight));
    weights.sort();
    (weights, missing_weight(network, &SealedState { voters: voters.into(), ..state }, &is_present))
}

#[test]
fn heavy_newcomer_keeps_nobody_voting_who_has_sold_or_is_long_away() {
    for gone in [Seller, LongAway] {
        let groups = [(4, Stays, 1), (1, gone, 1), (1, Newcomer, 3)];
        assert_eq!(elect(&coin(1), &groups), (vec![1; 4], Some(3)));
        assert_eq!(elect(&coin(0), &groups), (vec![1; 5], Some(3)), "the rules of 0.5.0 stay");
    }
}

#[test]
fn all_candidates_take_over_from_sellers_if_fewer_than_four_voters_stay() {
    let groups = [(2, Stays, 1), (2, Seller, 1), (1, Newcomer, 1), (1, Newcomer, 3)];
    assert_eq!(elect(&coin(1), &groups), (vec![1, 1, 1, 3], None));
}

#[test]
fn heavy_newcomer_gets_no_vote_without_a_spare_while_nobody_has_gone() {
    assert_eq!(elect(&coin(1), &[(3, Stays, 1), (1, Newcomer, 3)]), (vec![1; 3], Some(4)));
}

#[test]
fn seller_keeps_its_vote_unless_four_others_can_seal() {
    let few = [(2, Stays, 1), (2, Seller, 1), (1, Newcomer, 3)];
    assert_eq!(elect(&coin(1), &few), (vec![1; 4], Some(1)));
    let silent = [(2, Stays, 1), (2, Silent, 1), (3, Seller, 1)];
    assert_eq!(elect(&coin(1), &silent), (vec![1; 7], Some(3)));
}

#[test]
fn missing_weight_is_exactly_what_changes_the_voters() {
    for (revision, stay, silent, sellers) in
        [(0, 4, 0, 2), (1, 4, 0, 0), (1, 1, 0, 3), (0, 5, 2, 1), (1, 1, 3, 9)]
    {
        let with = |more: u64| {
            let more = (usize::try_from(more).unwrap(), Newcomer, 1);
            let old = [(stay, Stays, 1), (silent, Silent, 1), (sellers, Seller, 1)];
            elect(&coin(revision), &[&old[..], &[(1, Newcomer, 3), more]].concat())
        };
        let (voters, missing) = with(0);
        let missing = missing.expect("the heavy newcomer waits");
        assert_eq!(with(missing - 1), (voters.clone(), Some(1)));
        assert_ne!(with(missing).0, voters);
    }
}

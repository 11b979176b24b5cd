//! Voters take turns as proposer (`docs/protocol/10-seals.md`).

use std::collections::BTreeSet;

use crate::fixture;
use crate::rules::quorum::Electorate;
use crate::types::checkpoint::Voter;
use crate::types::clock::SealIndex;
use crate::types::hash::hash;

/// The proposers of these views, among this many voters.
fn proposers(count: u8, views: impl Iterator<Item = u32>) -> Vec<Option<u16>> {
    let voter = |number| Voter { public_key: fixture::key(number).public(), weight: 1 };
    let electorate = Electorate::new(&(1..=count).map(voter).collect::<Vec<_>>());
    let (network, beacon) = (fixture::network(1, &[]), hash("beacon", &[]));
    views.map(|view| electorate.proposer(&network, &beacon, SealIndex(1), view)).collect()
}

#[test]
fn each_voter_proposes_once_in_a_cycle() {
    for count in [1, 2, 4, 25] {
        for cycle in proposers(count, 0..20 * u32::from(count)).chunks_mut(count.into()) {
            cycle.sort_unstable();
            assert_eq!(cycle, (0..count.into()).map(Some).collect::<Vec<_>>());
        }
    }
}

/// Only a proposer of an odd view offers a checkpoint that voters with a late ledger can accept
/// (§5).
#[test]
fn each_voter_comes_to_propose_in_an_odd_view() {
    let odd: BTreeSet<_> = proposers(4, (1..80).step_by(2)).into_iter().collect();
    assert_eq!(odd, (0..4).map(Some).collect());
}

#[test]
fn any_view_has_a_proposer_unless_there_are_no_voters() {
    assert_eq!(proposers(1, [0, u32::MAX].into_iter()), [Some(0), Some(0)]);
    assert_eq!(proposers(0, [0, u32::MAX].into_iter()), [None, None]);
}

//! Who keeps vote and tickets while some are away, and who draws tickets after signing twice.

use hypernode_core::rules::plan::Plan;
use hypernode_core::rules::sealed::{Penalty, SealedState};
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Round;
use hypernode_core::types::key::SecretKey;
use proptest::collection::vec;
use proptest::prelude::*;

use super::cases;
use crate::harness::sample::Sample;
use crate::history::{History, committed, equivocation, proof};

/// So many members of weight 1; they lose their tickets after two full seals, their votes after
/// four.
fn sample_of(members: usize) -> Sample {
    Sample::edited(
        &vec![1; members],
        &[
            ("activity_rounds = 1", "activity_rounds = 2"),
            ("voting_rounds = 20", "voting_rounds = 4"),
        ],
    )
}

/// A round in which only these members are there: they fill their slots, and the first block has
/// their heartbeats. It is sealed, unless none of them is a juror.
fn round(history: &mut History, number: u64, there: &[usize]) {
    let sample = history.sample;
    let keys: Vec<&SecretKey> = there.iter().map(|at| &sample.keys()[*at]).collect();
    let is_there = |slot: &u32| {
        let juror = history.juror(number, *slot).public();
        keys.iter().any(|key| key.public() == juror)
    };
    let slots: Vec<u32> = (0..5).filter(is_there).collect();
    let mut messages: Vec<_> = keys.iter().map(|key| committed(sample, key, number)).collect();
    for slot in &slots {
        history.forge(number, *slot, &std::mem::take(&mut messages));
    }
    if !slots.is_empty() {
        history.seal();
    }
}

#[test]
fn absent_members_keep_tickets_and_votes_through_seals_that_are_not_full() {
    let sample = sample_of(6);
    let mut history = History::new(&sample);
    (1..5).for_each(|number| round(&mut history, number, &[0, 1, 2, 3, 4, 5]));
    let before = history.newest().state.clone();
    assert_eq!(before.full_seals, [Round(1), Round(2), Round(3), Round(4)]);
    // An outage, or an attacker who keeps all other messages out of the blocks.
    (5..25).for_each(|number| round(&mut history, number, &[0, 1, 2, 3]));
    let after = &history.newest().state;
    assert!(after.round > Round(15), "{:?} was sealed", after.round);
    assert_eq!((&after.full_seals, &after.voters), (&before.full_seals, &before.voters));
    assert_eq!(after.active().count(), 6);
}

#[test]
fn absent_member_loses_its_tickets_first_and_then_its_vote_until_it_is_back() {
    let sample = sample_of(6);
    let mut history = History::new(&sample);
    round(&mut history, 1, &[0, 1, 2, 3, 4, 5]);
    let counts = |history: &History| {
        let state = &history.newest().state;
        (state.active().count(), state.voters.len())
    };
    for (number, expected) in [(2, (6, 6)), (3, (5, 6)), (4, (5, 6)), (5, (5, 5)), (6, (5, 5))] {
        round(&mut history, number, &[0, 1, 2, 3, 4]);
        assert_eq!(counts(&history), expected, "round {number}");
    }
    round(&mut history, 7, &[0, 1, 2, 3, 4, 5]);
    assert_eq!(counts(&history), (6, 6));
}

#[test]
fn absent_voter_keeps_its_vote_when_three_voters_would_be_left() {
    let sample = sample_of(4);
    let mut history = History::new(&sample);
    (1..20).for_each(|number| round(&mut history, number, &[0, 1, 2]));
    let state = &history.newest().state;
    assert_eq!((state.active().count(), state.voters.len()), (3, 4));
    // Once the absent member is back, any other one may be away.
    (20..40).for_each(|number| round(&mut history, number, &[1, 2, 3]));
    assert_eq!(history.newest().state.voters.len(), 4);
}

#[test]
fn equivocator_draws_no_tickets_for_24_rounds_but_still_votes() {
    let sample = sample_of(6);
    let mut history = History::new(&sample);
    let offender = &sample.keys()[2];
    let address = sample.network.address_of(&offender.public());
    let message = proof(&sample, &sample.keys()[0], 1, equivocation(&sample, offender, 1));
    history.forge(1, 0, &[message]);
    let first = history.seal();
    assert_eq!(first.state.penalties, [Penalty { address, last_round: Round(25) }]);
    assert_eq!(first.state.voters, sample.anchor.state.voters);
    assert!(first.state.active_at(&address).is_some());
    assert!(first.state.registered(&address).is_some());
    let draws = |state: &SealedState, round| {
        let plan = Plan::new(&sample.network, state, Round(round));
        plan.jurors.contains(&address)
    };
    let without = SealedState { penalties: Vec::new(), ..first.state.clone() };
    assert!((2..=25).any(|round| draws(&without, round)), "it would have been drawn");
    assert!((2..=25).all(|round| !draws(&first.state, round)));
    assert!((26..80).any(|round| draws(&first.state, round)));
    // Another offence, taken in later: the later end wins.
    history.forge(2, 0, &[]);
    let message = proof(&sample, &sample.keys()[0], 3, equivocation(&sample, offender, 3));
    history.forge(3, 0, &[message]);
    let second = history.seal();
    assert_eq!(second.state.penalties, [Penalty { address, last_round: Round(27) }]);
    // An expired penalty is removed from the state.
    history.forge(27, 0, &[]);
    assert_eq!(history.seal().state.penalties, []);
}

proptest! {
    #![proptest_config(cases(120))]

    #[test]
    fn only_active_members_without_penalty_draw_tickets(
        weights in vec(1_u8..4, 1..9),
        active in vec(any::<bool>(), 9),
        punished in vec(proptest::option::of(5_u64..15), 9),
        round in 5_u64..15,
    ) {
        let sample = Sample::new(&weights);
        let mut state = sample.anchor.state.clone();
        let keep: Vec<bool> = active.into_iter().take(weights.len()).collect();
        let mut at = 0;
        state.heard.retain(|_| { at += 1; keep[at - 1] });
        for (hn, until) in state.registry.iter().zip(&punished) {
            if let Some(last) = until {
                state.penalties.push(Penalty { address: hn.address, last_round: Round(*last) });
            }
        }
        // The active without penalty draw, or all active ones.
        let mut may: Vec<Address> = state.active().map(|hn| hn.address).collect();
        let free = |address: &Address| {
            state.penalties.iter().all(|it| it.address != *address || it.last_round.0 < round)
        };
        if may.iter().any(free) {
            may.retain(|address| free(address));
        }
        // Tickets in the order of their scores, the list repeated until there are enough.
        let mut tickets = Vec::new();
        for times in 0..5_u64 {
            if tickets.len() >= 5 {
                break;
            }
            for address in &may {
                let hn = state.registered(address).expect("registered");
                for number in 0..u64::from(hn.weight) {
                    let number = times * u64::from(hn.weight) + number;
                    let parts: [&[u8]; 4] = [
                        &state.beacon.0,
                        &round.to_be_bytes(),
                        &address.0,
                        &number.to_be_bytes(),
                    ];
                    tickets.push((hypernode_core::types::hash::hash("ticket", &parts), *address));
                }
            }
        }
        tickets.sort();
        let expected: Vec<Address> = tickets.into_iter().take(5).map(|(_, it)| it).collect();
        prop_assert_eq!(Plan::new(&sample.network, &state, Round(round)).jurors, expected);
    }
}

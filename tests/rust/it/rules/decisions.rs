//! Members decide who belongs to their network, and its parameters (`docs/protocol.md` §5).

use hypernode_core::rules::decisions::{Ballot, Ballots, Choice, Decided, cast, decide};
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::{Registered, Voter};
use hypernode_core::types::clock::Round;
use hypernode_core::types::decision::{Decision, is_ballot};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{LATER_PARAMETERS_MAX, Network, Parameter, Setting, Source};

/// A network of founders with names, and what it has decided.
struct Founders {
    network: Network,
    voters: Vec<Voter>,
    decided: Decided,
    ballots: Ballots,
}

fn key(number: u8) -> SecretKey {
    SecretKey::from_seed([number; 32])
}

fn name(number: u8) -> Name {
    Name::parse(&format!("m{number}")).expect("short and plain")
}

impl Founders {
    fn new(founders: u8) -> Founders {
        let mut network = Network::main();
        network.source = Source::Members;
        let voter = |number| Voter { public_key: key(number).public(), weight: 1 };
        let mut registry: Vec<Registered> = (1..=founders)
            .map(|number| network.address_of(&key(number).public()))
            .zip(1..)
            .map(|(address, number)| Registered::member(address, Some(name(number)), 1))
            .collect();
        registry.sort_by_key(|hn| hn.address);
        let voters = (1..=founders).map(voter).collect();
        let parameters = network.parameters;
        let (voids, later_parameters) = (Vec::new(), Vec::new());
        let decided = Decided { registry: registry.into(), voids, parameters, later_parameters };
        Founders { network, voters, decided, ballots: Ballots::new() }
    }

    fn address(&self, number: u8) -> Address {
        self.network.address_of(&key(number).public())
    }

    fn admit(&self, number: u8, called: u8) -> Decision {
        Decision::Admit { member: self.address(number), name: name(called), weight: 1 }
    }

    fn drop(&self, number: u8) -> Decision {
        Decision::Drop { member: self.address(number) }
    }

    /// All members vote for these settings, one round after the other. Returns whether each was
    /// carried out.
    fn set(&mut self, settings: &[Setting]) -> Vec<bool> {
        let outcome = |(round, setting): (u64, &Setting)| {
            let before = self.decided.clone();
            self.vote(&[1], round, &[Decision::Set(*setting)]);
            self.seal(round);
            self.decided != before
        };
        (1..).zip(settings).map(outcome).collect()
    }

    /// These members send this ballot in a round.
    fn vote(&mut self, members: &[u8], round: u64, decisions: &[Decision]) {
        for number in members {
            cast(&mut self.ballots, key(*number).public(), Round(round), decisions);
        }
    }

    /// A seal of a round. Returns the numbers of the members after it, with those of their names.
    fn seal(&mut self, round: u64) -> Vec<(u8, u8)> {
        let ballots = std::mem::take(&mut self.ballots);
        let decided = self.decided.clone();
        (self.decided, self.ballots) =
            decide(ballots, &self.voters, decided, Round(round), &self.network);
        let number = |hn: &Registered| {
            let (key, name) = (
                (1..20).find(|number| self.address(*number) == hn.address),
                (1..20).find(|number| hn.name == Some(name(*number))),
            );
            (key.expect("one of ours"), name.expect("all have names"))
        };
        let mut members: Vec<(u8, u8)> = self.decided.registry.iter().map(number).collect();
        members.sort_unstable();
        members
    }
}

#[test]
fn decision_needs_more_than_two_thirds_of_the_weight() {
    let mut village = Founders::new(3);
    let admit = village.admit(4, 4);
    village.vote(&[1, 2], 1, &[admit]);
    assert_eq!(village.seal(1), [(1, 1), (2, 2), (3, 3)]);
    village.vote(&[3], 2, &[admit]);
    assert_eq!(village.seal(2), [(1, 1), (2, 2), (3, 3), (4, 4)]);
    assert_eq!(village.ballots, Ballots::new(), "the votes for it are over");
}

#[test]
fn seal_carries_out_the_decision_that_is_open_for_the_longest_time() {
    let mut village = Founders::new(4);
    let (older, newer) = (village.admit(6, 6), village.admit(5, 5));
    village.vote(&[4], 1, &[older]);
    village.vote(&[1, 2, 3], 2, &[newer, older]);
    assert_eq!(village.seal(2).last(), Some(&(6, 6)));
    assert_eq!(village.seal(3), [(1, 1), (2, 2), (3, 3), (4, 4), (5, 5), (6, 6)]);
}

#[test]
fn latest_ballot_replaces_those_before() {
    let mut village = Founders::new(1);
    let admit = village.admit(2, 2);
    village.vote(&[1], 1, &[admit]);
    village.vote(&[1], 2, &[]);
    assert_eq!(village.seal(2), [(1, 1)]);
}

#[test]
fn new_key_under_a_taken_name_replaces_the_old_key() {
    let mut village = Founders::new(4);
    let admit = village.admit(9, 4);
    village.vote(&[1, 2, 3], 1, &[admit]);
    assert_eq!(village.seal(1), [(1, 1), (2, 2), (3, 3), (9, 4)]);
}

#[test]
fn votes_for_what_a_decision_excludes_are_void() {
    let mut village = Founders::new(4);
    let (one, other) = (village.admit(5, 5), village.admit(6, 5));
    village.vote(&[1], 1, &[other]);
    village.vote(&[2, 3, 4], 1, &[one]);
    assert_eq!(village.seal(1).last(), Some(&(5, 5)));
    assert_eq!(village.ballots, Ballots::new(), "or key 6 would take the name some day");
}

#[test]
fn vote_counts_for_a_week() {
    let mut village = Founders::new(3);
    // The rounds of the main network take an hour.
    let (admit, week) = (village.admit(4, 4), 168);
    village.vote(&[1, 2], 1, &[admit]);
    village.seal(2);
    // Repeating a vote does not make it younger.
    village.vote(&[2], 100, &[admit]);
    village.vote(&[3], 1 + week, &[admit]);
    assert_eq!(village.seal(1 + week), [(1, 1), (2, 2), (3, 3)]);
    village.vote(&[1, 2], 2 + week, &[admit]);
    assert_eq!(village.seal(2 + week).last(), Some(&(4, 4)));
}

#[test]
fn dropped_voter_has_no_say_and_does_not_count() {
    let mut village = Founders::new(3);
    let (drop, admit) = (village.drop(3), village.admit(4, 4));
    village.vote(&[1, 2, 3], 1, &[drop]);
    assert_eq!(village.seal(1), [(1, 1), (2, 2)]);
    village.vote(&[1, 3], 2, &[admit]);
    assert_eq!(village.seal(2), [(1, 1), (2, 2)], "one of two");
    village.vote(&[2], 3, &[admit]);
    assert_eq!(village.seal(3), [(1, 1), (2, 2), (4, 4)]);
}

#[test]
fn last_voter_cannot_be_dropped() {
    let mut village = Founders::new(1);
    let admit = village.admit(2, 2);
    village.vote(&[1], 1, &[admit]);
    assert_eq!(village.seal(1), [(1, 1), (2, 2)]);
    let drop = village.drop(1);
    village.vote(&[1], 2, &[drop]);
    assert_eq!(village.seal(2), [(1, 1), (2, 2)], "nobody could decide anything afterwards");
}

#[test]
fn first_to_register_on_a_ledger_does_not_decide_alone() {
    let mut village = Founders::new(3);
    village.network.source = Source::Ledger;
    let only = village.address(1);
    village.decided.registry.retain(|hn| hn.address == only);
    let void = Decision::Void { member: village.address(2) };
    village.vote(&[1], 1, &[void]);
    village.seal(1);
    assert!(village.decided.voids.is_empty(), "the other founders still seal, and so decide");
    village.vote(&[2, 3], 2, &[void]);
    village.seal(2);
    assert_eq!(village.decided.voids, [village.address(2)]);
}

#[test]
fn ballot_is_short_and_does_not_contradict_itself() {
    let village = Founders::new(1);
    let admit = |number| village.admit(number, number);
    let members = |ballot: &[Decision]| is_ballot(ballot, Source::Members);
    assert!(members(&[admit(2), admit(3), admit(4), village.drop(5)]));
    let set = |parameter, value| Decision::Set(Setting { parameter, value });
    assert!(members(&[set(0, 900), set(1, 900), set(9, 900), village.drop(5)]));
    let heavy = Decision::Admit { member: village.address(2), name: name(2), weight: 4 };
    for bad in [
        vec![admit(2), admit(3), admit(4), admit(5), admit(6)],
        vec![admit(2), village.drop(2)],
        vec![village.admit(2, 2), village.admit(3, 2)],
        vec![heavy],
        vec![set(9, 1), set(9, 2)],
    ] {
        assert!(!members(&bad), "{bad:?}");
    }
    // Where a PoW ledger says who is registered, no vote can.
    assert!(is_ballot(&[set(0, 900)], Source::Ledger));
    assert!(!is_ballot(&[admit(2)], Source::Ledger));
    assert!(!is_ballot(&[village.drop(2)], Source::Ledger));
    let void = Decision::Void { member: village.address(2) };
    assert!(is_ballot(&[void], Source::Ledger) && !members(&[void]));
}

#[test]
fn voided_masternode_has_no_say_until_that_is_taken_back() {
    let mut village = Founders::new(4);
    let member = village.address(4);
    let (void, unvoid) = (Decision::Void { member }, Decision::Unvoid { member });
    let set = Decision::Set(Setting { parameter: 0, value: 900 });
    village.vote(&[1, 2, 3], 1, &[void]);
    village.vote(&[4], 1, &[set]);
    assert_eq!(village.seal(1).len(), 4, "the ledger has it still");
    assert_eq!(
        (village.decided.voids.as_slice(), &village.ballots),
        (&[member][..], &Ballots::new())
    );
    village.vote(&[1, 2, 4], 2, &[set]);
    village.seal(2);
    assert_eq!(village.decided.parameters.messages_max, 1_000, "two of three");
    village.vote(&[1, 2, 3], 3, &[set, unvoid]);
    village.seal(3);
    village.seal(4);
    assert_eq!((village.decided.parameters.messages_max, village.decided.voids.len()), (900, 0));
}

#[test]
fn decided_parameter_has_its_new_value_and_votes_for_others_are_void() {
    let mut village = Founders::new(4);
    let set = |value| Decision::Set(Setting { parameter: 0, value });
    let drop = village.drop(4);
    village.vote(&[1], 1, &[set(800), drop]);
    village.vote(&[2, 3, 4], 1, &[set(900)]);
    village.seal(1);
    assert_eq!(village.decided.parameters.messages_max, 900);
    let left: Vec<Decision> = village.ballots.values().flatten().map(|it| it.decision).collect();
    assert_eq!(left, [drop], "a vote on members is another matter");
}

#[test]
fn value_that_could_stop_the_next_decision_is_not_carried_out() {
    let mut village = Founders::new(1);
    let set = |parameter: Parameter, value| Setting { parameter: parameter.number(), value };
    // The main network wants four peers on the same tip before somebody forges.
    let settings = [
        (set(Parameter::MessagesMax, 99), false),
        (set(Parameter::MessagesMax, 100), true),
        (set(Parameter::MessagesMax, 1_001), false),
        (set(Parameter::MessagesMax, u64::MAX), false),
        (set(Parameter::DialCount, 3), false),
        (set(Parameter::DialCount, 4), true),
        (set(Parameter::ActivityRounds, 169), false),
        (set(Parameter::ActivityRounds, 168), true),
        (set(Parameter::VotingRounds, 167), false),
        (set(Parameter::VotingRounds, 169), true),
    ];
    let (settings, expected): (Vec<Setting>, Vec<bool>) = settings.into_iter().unzip();
    assert_eq!(village.set(&settings), expected);
}

#[test]
fn parameter_of_a_later_version_is_taken_in_as_it_is() {
    let mut village = Founders::new(1);
    let first = u16::try_from(Parameter::ALL.len()).expect("few");
    let numbers = first..first + u16::try_from(LATER_PARAMETERS_MAX).expect("few");
    let all: Vec<Setting> =
        numbers.rev().map(|parameter| Setting { parameter, value: u64::MAX }).collect();
    assert!(village.set(&all).into_iter().all(|is_made| is_made));
    let mut sorted = all;
    sorted.reverse();
    assert_eq!(village.decided.later_parameters, sorted);
    let more = [Setting { parameter: 999, value: 1 }, Setting { parameter: first, value: 1 }];
    assert_eq!(village.set(&more), [false, true], "there is no room for another one");
}

#[test]
fn owners_are_told_to_update_only_when_more_than_a_third_wants_an_unknown_parameter() {
    let Founders { network, voters, .. } = Founders::new(6);
    let mut state = Anchor::genesis(&network).state;
    state.voters = voters.into();
    let mut vote = |member: u8, parameter: u16| {
        let decision = Decision::Set(Setting { parameter, value: 1 });
        let choices = vec![Choice { decision, since: Round(1) }];
        state.ballots.push(Ballot { member: key(member).public(), choices });
        state.unknown_parameter_wanted(&network)
    };
    assert_eq!([vote(1, 99), vote(2, 99)], [None, None]);
    assert_eq!(vote(3, 0), None, "this one is known");
    assert_eq!(vote(7, 99), None, "no voter");
    assert_eq!(vote(4, 99), Some(99));
}

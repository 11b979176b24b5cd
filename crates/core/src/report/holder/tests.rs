//! What a board without a ledger is told before its registration counts.

use super::*;
use crate::contract::registry_status::RegistrySource;
use crate::contract::status::Status;
use crate::fixture;
use crate::report::facts::Facts as NodeFacts;
use crate::report::health::Reason;
use crate::report::judge::judge;
use crate::rules::sealed::genesis_state;
use crate::types::clock::{Round, SealIndex, Slot, Timestamp};
use crate::types::message::inquiry::{LedgerReport, Question};

const BOARD: Address = Address([255; 25]);
/// The endpoint in the board's registration. Its peers see it at 8.8.8.8.
const REGISTERED_AT: &str = "9.9.9.9:7000";

/// The answers while a seal has so many members from block 10, and the readers know a registration
/// of the board in the block `own`.
fn answers(members: usize, own: Option<u64>) -> HolderStatus {
    answers_with_owner(members, own, Some("ab".repeat(28)))
}

fn answers_with_owner(members: usize, own: Option<u64>, owner: Option<String>) -> HolderStatus {
    answers_in(&fixture::status(), members, own, owner)
}

fn answers_in(
    status: &Status,
    members: usize,
    own: Option<u64>,
    owner: Option<String>,
) -> HolderStatus {
    let intended = IntendedRegistration { owner, ..Default::default() };
    answers_on(&fixture::coin_network(0, &[]), status, members, own, &intended)
}

fn answers_on(
    network: &Network,
    status: &Status,
    members: usize,
    own: Option<u64>,
    intended: &IntendedRegistration,
) -> HolderStatus {
    let at: SocketAddrV4 = REGISTERED_AT.parse().unwrap();
    let (ip, port) = (*at.ip(), at.port());
    let entry =
        |address, since| Registered { ip, port, since, ..Registered::member(address, None, 1) };
    let registry = vec![entry(Address([1; 25]), 10); members];
    let report = LedgerReport {
        question: Question::default(),
        tip: LedgerTip { height: 1 << 40, mined_at: Timestamp(0), block_ms: 60_000 },
        facts: Facts { entry: own.map(|since| entry(BOARD, since)), ..Facts::default() },
        balance: 0,
        sealed_at: Some(status.time),
    };
    let (is_from_readers, is_fresh, is_balance_agreed) = (true, Some(true), true);
    let inputs = HolderInputs {
        network,
        address: BOARD,
        status,
        seal: crate::rules::sealed::Anchor::genesis(network).seal,
        counts: &CachedCounts::default(),
        state: &SealedState { registry: registry.into(), ..genesis_state(network) },
        presence: &Presence::default(),
        is_back: &|_| false,
        mute: &[],
        is_refused: &|_| false,
        is_chain_full: false,
        seals_until_vote: None,
        are_heartbeats_lost: false,
        intended,
        view: Some(LedgerView { report, is_from_readers, is_fresh, is_balance_agreed }),
        own_tip: None,
        is_own_ledger_fresh: None,
        answering_readers: (1, 1),
        last_seen_height: None,
        observed_ip: Some(Ipv4Addr::new(8, 8, 8, 8)),
        port: 6969,
        has_only_ipv6: false,
    };
    let registry = RegistryStatus {
        source: RegistrySource::Readers,
        known_round: None,
        stuck: None,
        differs: false,
        readers: Vec::new(),
        readers_needed: 1,
        restart_keys: 0,
    };
    HolderStatus::new(&inputs, registry)
}

#[test]
fn full_registry_is_named_before_the_holder_sends_anything() {
    for (members, is_full) in [(REGISTRY_MAX - 1, false), (REGISTRY_MAX, true)] {
        let status = answers(members, None);
        assert_eq!(status.registration.text().contains("is full"), is_full);
        assert_eq!(status.transaction.unwrap().verdict == "registry_full", is_full);
    }
}

#[test]
fn registration_waits_for_a_place_only_behind_a_full_registry() {
    let waits =
        |members, own| answers(members, Some(own)).reasons().any(|it| it.code == "registry_full");
    assert!(waits(REGISTRY_MAX, 11));
    assert!(!waits(REGISTRY_MAX - 1, 11));
    assert!(!waits(REGISTRY_MAX, 9), "it ranks before the members");
}

#[test]
fn holder_who_registers_before_the_launch_earns_two_rounds_after_the_first_seal() {
    let clock = Network::main().clock;
    let mut status = fixture::status();
    status.time = clock.start_of(Round(0), Slot(0));
    status.seal.index = SealIndex(0);

    let answer = answers_in(&status, 4, Some(11), None).registration;

    assert_eq!(answer.next_at, Some(clock.end_of_forging(Round(2))));
}

#[test]
fn only_a_reader_is_told_that_the_release_expires() {
    let mut facts = NodeFacts::of_status(fixture::status());
    facts.board.problems.push(Reason::new("release_expiring", ""));
    let is_told =
        |facts: &NodeFacts| judge(facts).reasons.iter().any(|it| it.code == "release_expiring");
    assert!(!is_told(&facts));

    facts.trust.is_reader = true;
    assert!(is_told(&facts));
}

#[test]
fn owner_is_asked_for_before_the_transaction() {
    let next = |status: HolderStatus| status.registration.next.unwrap();
    assert!(next(answers_with_owner(4, None, None)).starts_with("Give this node its owner"));
    assert!(next(answers(4, None)).starts_with("Send the transaction"));
}

#[test]
fn node_that_earns_nothing_says_why() {
    let why = |status: HolderStatus| status.why_no_earnings.unwrap();
    assert_eq!(why(answers(4, None)), "it is not registered");
    assert_eq!(why(answers_with_owner(4, Some(11), None)), "its registration does not count yet");
    assert_eq!(why(answers_with_owner(REGISTRY_MAX, Some(11), None)), "it waits for a place");
    // The entry's owner is not the one that was given.
    assert_eq!(why(answers(4, Some(11))), "another address than you gave gets the rewards");
}

/// A coin with today's rules, whose file ends with these lines.
fn todays_coin(lines: &str) -> Network {
    Network::parse(&format!("{}[rules]\n{lines}", include_str!("../../../networks/main.toml")))
        .unwrap()
}

fn answers_with_ip(network: &Network, own: Option<u64>, typed: Option<&str>) -> HolderStatus {
    let ip = typed.map(|it| it.parse().unwrap());
    let intended = IntendedRegistration { ip, ..Default::default() };
    answers_on(network, &fixture::status(), 4, own, &intended)
}

#[test]
fn registration_has_only_a_typed_ip_unless_the_network_needs_one() {
    for (network, typed, endpoint) in [
        (todays_coin(""), None, "0.0.0.0:0"),
        (todays_coin(""), Some("0.0.0.0"), "0.0.0.0:0"),
        (todays_coin(""), Some("1.1.1.1"), "1.1.1.1:6969"),
        (Network::main(), None, "8.8.8.8:6969"),
    ] {
        let status = answers_with_ip(&network, None, typed);
        assert_eq!(status.transaction.unwrap().data, Some(format!("{endpoint}:{BOARD}")));
        assert_eq!(status.warnings, []);
    }
}

#[test]
fn change_keeps_a_registered_ip_only_if_it_is_published_or_needed() {
    let key = fixture::status().public_key;
    let founder = format!("[[founders]]\npublic_key = '{key}'\nendpoint = '{REGISTERED_AT}'\n");
    for (network, typed, endpoint) in [
        (todays_coin(""), None, "0.0.0.0:0"),
        (todays_coin(""), Some("1.1.1.1"), "1.1.1.1:6969"),
        (todays_coin(&founder), None, REGISTERED_AT),
        (Network::main(), None, REGISTERED_AT),
    ] {
        let next = answers_with_ip(&network, Some(11), typed).next_endpoint;
        assert_eq!(next.unwrap().to_string(), endpoint);
    }
}

#[test]
fn new_ip_is_worth_a_warning_only_where_the_network_needs_one() {
    let warns = |network: Network| {
        answers_with_ip(&network, Some(11), None).warnings.iter().any(|it| it.code == "ip_differs")
    };
    assert!(warns(Network::main()));
    assert!(!warns(todays_coin("")));
}

//! Checks which health and which reasons follow from a node's status.

use crate::contract::note::ClockDistrust;
use crate::contract::status::{
    EvidenceStatus, HaltStatus, OpenSeal, RulesStatus, Standing, Status, UpdateStatus,
};
use crate::fixture;
use crate::report::ages::seal_age;
use crate::report::facts::Facts;
use crate::report::health::Health::{self, Degraded, Halted, Healthy, Starting, Syncing};
use crate::report::health::{Reason, Verdict};
use crate::report::signing::why_unsigned;
use crate::report::status::STARTUP_GRACE_MS;
use crate::types::clock::{Round, SealIndex, Slot, Timestamp};
use crate::types::evidence::OffenceKind;
use crate::types::name::Name;
use crate::types::seal::Step;
use crate::types::sign::UnprovenReason;

/// The timing that the fixture's status has.
const SLOT_MS: u64 = 2_000;
const ROUND_MS: u64 = 12_000;

fn judge(status: &Status) -> Verdict {
    super::judge(&Facts::of_status(status.clone()))
}

/// The status of a healthy masternode, one of four, in round 30. The round before is sealed.
fn healthy_status() -> Status {
    let mut status = fixture::status();
    (status.masternode, status.uptime_ms) = (true, 3_600_000);
    status.round = Some(Round(30));
    status.tip.round = Some(Round(30));
    (status.seal.index, status.seal.age_rounds) = (SealIndex(29), Some(1));
    let peers = &mut status.peers;
    (peers.dialled, peers.accepted, peers.masternodes) = (2, 1, 3);
    (peers.to_dial, peers.dial_list, peers.sharing_tip, peers.needed) = (3, 3, 3, 1);
    status
}

fn open_seal(voted_percent: u8, late: bool) -> Option<OpenSeal> {
    Some(OpenSeal {
        index: SealIndex(30),
        view: 1,
        step: Step::Prepare,
        open_ms: 1,
        late,
        voted_percent,
        needed_percent: 67,
        missing: vec![],
        missing_names: vec![],
        missing_count: 1,
        running_count: 0,
        present_percent: voted_percent,
        prepared_round: None,
    })
}

fn prepared(round: Round) -> Option<OpenSeal> {
    open_seal(100, false).map(|open| OpenSeal { prepared_round: Some(round), ..open })
}

fn disconnect_all(status: &mut Status) {
    let peers = &mut status.peers;
    (peers.dialled, peers.accepted, peers.masternodes) = (0, 0, 0);
    (peers.dial_list, peers.sharing_tip) = (0, 0);
}

fn update(since: Option<u64>) -> Option<UpdateStatus> {
    Some(UpdateStatus { parameter: 9, since: since.map(Timestamp) })
}

fn behind(status: &mut Status) {
    (status.sync.behind, status.sync.target) = (true, Some(900));
    (status.seal.age_rounds, status.tip.round) = (Some(25), Some(Round(5)));
}

type Change = fn(&mut Status);

/// Each case: its name, the change that is made to the status of a healthy node, the health
/// expected, and the codes of the reasons.
const CASES: &[(&str, Change, Health, &[&str])] = &[
    ("all is well", |_| (), Healthy, &[]),
    (
        "somebody wants to join",
        |it| it.applicants = vec![Name::parse("dora").expect("a name")],
        Healthy,
        &["applicants"],
    ),
    ("the present round is sealed", |it| it.seal.age_rounds = Some(0), Healthy, &[]),
    (
        "a round that is still to come is sealed",
        |it| (it.seal.round, it.seal.age_rounds) = (Round(99), Some(0)),
        Degraded,
        &["sealed_ahead"],
    ),
    (
        "a round that is still to come is prepared",
        |it| it.seal.open = prepared(Round(99)),
        Degraded,
        &["prepared_ahead"],
    ),
    (
        "the present round is prepared",
        |it| it.seal.open = it.round.and_then(prepared),
        Healthy,
        &[],
    ),
    ("an observer", |it| it.masternode = false, Healthy, &["observer"]),
    // Peers.
    ("nobody is connected", disconnect_all, Degraded, &["no_peers"]),
    (
        "nobody is connected, just started",
        |it| {
            disconnect_all(it);
            it.uptime_ms = STARTUP_GRACE_MS - 1;
        },
        Starting,
        &["no_peers"],
    ),
    ("only observers", |it| it.peers.masternodes = 0, Degraded, &["no_peers"]),
    (
        "the only member of a network",
        |it| {
            disconnect_all(it);
            it.peers.to_dial = 0;
        },
        Healthy,
        &[],
    ),
    (
        "an observer with nobody to dial",
        |it| {
            disconnect_all(it);
            (it.peers.to_dial, it.masternode) = (0, false);
        },
        Degraded,
        &["no_peers", "observer"],
    ),
    (
        "too few to forge",
        |it| (it.peers.needed, it.peers.dial_list) = (2, 1),
        Degraded,
        &["few_peers"],
    ),
    ("all that there are, and fewer than asked for", |it| it.peers.needed = 4, Healthy, &[]),
    // Tip.
    ("another tip for two slots", |it| it.peers.apart_ms = Some(2 * SLOT_MS), Healthy, &[]),
    (
        "another tip for longer",
        |it| it.peers.apart_ms = Some(2 * SLOT_MS + 1),
        Degraded,
        &["tips_differ"],
    ),
    // Seals.
    ("a seal is missed", |it| it.seal.age_rounds = Some(2), Healthy, &[]),
    ("no seal for a whole round", |it| it.seal.age_rounds = Some(3), Degraded, &["no_seal"]),
    (
        "the tip stands still for 24 rounds",
        |it| (it.seal.age_rounds, it.tip.round) = (Some(24), Some(Round(6))),
        Degraded,
        &["no_blocks"],
    ),
    ("a view has failed, all vote", |it| it.seal.open = open_seal(80, true), Healthy, &[]),
    ("votes come in", |it| it.seal.open = open_seal(60, false), Healthy, &[]),
    ("too few voters", |it| it.seal.open = open_seal(60, true), Degraded, &["votes_missing"]),
    (
        "an observer, who hears no votes",
        |it| (it.seal.open, it.masternode) = (open_seal(0, true), false),
        Healthy,
        &["observer"],
    ),
    // Parameters that only newer versions know.
    ("members vote on one", |it| it.update = update(None), Healthy, &["update_needed"]),
    ("one counts soon", |it| it.update = update(Some(1)), Degraded, &["update_needed"]),
    (
        "one counts, and no block is followed since",
        |it| {
            behind(it);
            it.update = update(Some(0));
        },
        Degraded,
        &["update_needed"],
    ),
    (
        "the network begins, long after its origin",
        |it| {
            (it.seal.index, it.seal.age_rounds, it.tip.round) = (SealIndex(0), Some(30), None);
            it.uptime_ms = 3 * ROUND_MS - 1;
        },
        Starting,
        &["first_seal"],
    ),
    (
        "the network does not begin",
        |it| (it.seal.index, it.seal.age_rounds, it.tip.round) = (SealIndex(0), Some(30), None),
        Degraded,
        &["no_blocks"],
    ),
    // Sync.
    (
        "the newest block is on its way",
        |it| (it.sync.behind, it.sync.target) = (true, Some(1)),
        Healthy,
        &[],
    ),
    ("blocks are fetched", behind, Syncing, &["syncing"]),
    (
        "blocks are fetched from those who are no masternodes by our old seal",
        |it| {
            behind(it);
            it.peers.masternodes = 0;
        },
        Syncing,
        &["syncing"],
    ),
    (
        "blocks do not come",
        |it| {
            behind(it);
            it.sync.still_ms = 60_000;
        },
        Degraded,
        &["sync_stuck"],
    ),
    (
        "a former member is refused blocks",
        |it| {
            behind(it);
            (it.masternode, it.standing, it.rules) = (false, Some(Standing::Former), None);
            it.sync.refused = true;
        },
        Degraded,
        &["dropped"],
    ),
    (
        "a former member gets blocks, which may admit it again",
        |it| {
            behind(it);
            (it.masternode, it.standing) = (false, Some(Standing::Former));
        },
        Syncing,
        &["syncing"],
    ),
    (
        "a node that was away for two rounds fetches them",
        |it| {
            behind(it);
            (it.seal.age_rounds, it.tip.round) = (Some(3), Some(Round(28)));
        },
        Syncing,
        &["syncing"],
    ),
    (
        "our chain grows without seals while a heavier one is promised",
        |it| {
            behind(it);
            it.tip.round = Some(Round(30));
        },
        Degraded,
        &["no_seal", "syncing"],
    ),
    // Signing.
    (
        "the sign state may lack signatures",
        |it| (it.sign_state.proven, it.sign_state.reason) = (false, Some(UnprovenReason::Older)),
        Degraded,
        &["sign_state"],
    ),
    (
        "it listens first",
        |it| (it.sign_state.proven, it.sign_state.ready_in) = (false, Some(Round(32))),
        Starting,
        &["listening"],
    ),
    (
        "the clock is not synchronised",
        |it| it.clock.distrust = Some(ClockDistrust::Unsynchronised),
        Degraded,
        &["clock"],
    ),
    (
        "an observer needs no synchronised clock",
        |it| {
            it.clock.distrust = Some(ClockDistrust::Unsynchronised);
            (it.masternode, it.sign_state.proven) = (false, false);
        },
        Healthy,
        &["observer"],
    ),
    (
        "before the origin",
        |it| {
            it.clock.distrust = Some(ClockDistrust::BeforeOrigin);
            (it.round, it.seal.age_rounds, it.tip.round) = (None, None, None);
        },
        Starting,
        &["clock"],
    ),
    // Everything else.
    (
        "halted, and nobody is connected",
        |it| {
            disconnect_all(it);
            let (code, message) = ("rival_seal".to_owned(), "two certificates".to_owned());
            it.halt = Some(HaltStatus { code, message, at: Timestamp(1), index: SealIndex(9) });
        },
        Halted,
        &["halted", "no_peers"],
    ),
];

#[test]
fn health_follows_from_facts() {
    for &(name, change, health, codes) in CASES {
        let mut status = healthy_status();
        change(&mut status);
        let verdict = judge(&status);
        let found: Vec<&str> = verdict.reasons.iter().map(|reason| reason.code.as_str()).collect();
        assert_eq!((verdict.health, found.as_slice()), (health, codes), "{name}");
    }
}

#[test]
fn failed_storage_is_the_worst_and_names_health_as_json_does() {
    let verdict = Verdict::storage_failed("no space is left", "free some");
    assert_eq!((verdict.health, verdict.reasons.len()), (Health::StorageFailed, 1));
    for health in [Health::Healthy, Health::Degraded, Health::StorageFailed] {
        let json = serde_json::to_string(&health).expect("it is a word");
        assert_eq!(json, format!("\"{}\"", health.name()));
    }
}

#[test]
fn reason_not_to_sign_is_given_only_to_masternodes_that_cannot_sign() {
    let mut status = healthy_status();
    disconnect_all(&mut status);
    assert_eq!(why_unsigned(&status), None);
    status.clock.distrust = Some(ClockDistrust::Stepped);
    assert!(why_unsigned(&status).is_some_and(|why| why.starts_with("nothing is signed: ")));
    status.masternode = false;
    assert_eq!(why_unsigned(&status), None);
}

#[test]
fn node_that_has_just_started_calls_nobody_away() {
    let reason_after = |uptime_ms| {
        let mut facts = Facts::of_status(Status { uptime_ms, ..healthy_status() });
        facts.lacks_quorum = true;
        super::judge(&facts).reasons.remove(0)
    };

    let early = reason_after(STARTUP_GRACE_MS - 1);
    assert_eq!(early.explain(true).title, "This board is starting");
    assert_eq!(early.explain(false).title, "This board is starting");
    assert!(!early.text.contains("away"), "{}", early.text);
    assert_eq!(reason_after(STARTUP_GRACE_MS).explain(true).title, "Too many voters are away");
}

#[test]
fn voters_that_run_are_not_called_away() {
    let mut status = healthy_status();
    let missing = vec!["tB".to_owned(), "tC".to_owned()];
    let late = OpenSeal {
        missing,
        missing_names: vec![None; 2],
        missing_count: 2,
        ..open_seal(20, true).unwrap()
    };

    status.seal.open = Some(OpenSeal { running_count: 1, present_percent: 60, ..late.clone() });
    let Reason { code, text, .. } = judge(&status).reasons.remove(0);
    assert_eq!(code, "votes_missing");
    assert!(text.contains("60 % of the weight are heard") && text.contains("heard: tB;"), "{text}");

    status.seal.open = Some(OpenSeal { running_count: 2, present_percent: 100, ..late });
    let Reason { code, text, .. } = judge(&status).reasons.remove(0);
    assert_eq!(code, "no_seal");
    assert!(text.contains("100 % of the weight are running, but the votes of only 20 %"), "{text}");
}

#[test]
fn silent_voters_are_named_and_the_node_itself_before_others() {
    let mut status = healthy_status();
    let mut late = open_seal(60, true);
    if let Some(late) = &mut late {
        (late.missing, late.missing_count) = (vec!["tB".to_owned(), "tC".to_owned()], 3);
        late.missing_names = vec![None, Name::parse("cleo").ok()];
    }
    status.seal.open = late;
    let said = |status: &Status| judge(status).reasons.remove(0).text;
    assert!(said(&status).contains("not heard: tB, cleo and 1 more; tell their operators"));
    assert!(!said(&status).contains("members gone"));
    status.seal.age_rounds = Some(2 * crate::types::clock::DAY_MS / status.round_ms);
    assert!(said(&status).contains("members gone"));
    if let Some(late) = &mut status.seal.open {
        late.missing[0].clone_from(&status.address);
    }
    let own = said(&status);
    assert!(own.contains("this node itself does not vote") && !own.contains("tell"), "{own}");
}

#[test]
fn wrong_clock_is_the_only_reason_given() {
    let said = |distrust, offset_ms, late| {
        let mut status = healthy_status();
        (status.clock.distrust, status.clock.peers_offset_ms) = (Some(distrust), Some(offset_ms));
        (status.seal.open, status.seal.age_rounds) = (open_seal(0, late), Some(9));
        let Verdict { health, reasons } = judge(&status);
        assert_eq!((health, reasons.len()), (Degraded, 1), "{reasons:?}");
        reasons[0].text.clone()
    };
    let behind = "nothing is signed: the clock is 90 s behind its peers; set it";
    assert_eq!(said(ClockDistrust::BeforeLastSignature, 90_000, false), behind);
    let behind = "nothing is signed: the clock is 1095 days behind its peers; set it";
    assert_eq!(said(ClockDistrust::BeforeOrigin, 94_608_000_000, false), behind);
    let ahead = "nothing is signed: the clock is ahead of most members; set it";
    assert_eq!(said(ClockDistrust::AheadOfPeers, -90_000, true), ahead);
    let was_ahead = said(ClockDistrust::BeforeLastSignature, 20, false);
    assert!(was_ahead.ends_with("wait if it was ahead when that was signed"), "{was_ahead}");
}

#[test]
fn different_network_file_is_named_instead_of_line_and_firewall() {
    let mut status = healthy_status();
    disconnect_all(&mut status);
    assert!(judge(&status).reasons[0].text.contains("firewall"));
    status.peers.other_network = true;
    let said = judge(&status).reasons.remove(0).text;
    assert!(said.contains("is of another network") && !said.contains("firewall"), "{said}");
}

#[test]
fn seal_of_a_network_with_a_pace_may_come_in_the_first_slot_of_the_next_round() {
    let age = |pace_ms, slot, age_rounds| {
        let mut status = healthy_status();
        status.rules = Some(RulesStatus { version: 2, pace_ms, private: false, upgrade: None });
        (status.slot, status.seal.age_rounds) = (Some(Slot(slot)), Some(age_rounds));
        seal_age(&status).expect("the network has begun")
    };
    assert_eq!([1, 2, 3].map(|rounds| age(Some(100), 0, rounds)), [1, 1, 3]);
    assert_eq!(age(Some(100), 1, 2), 2);
    assert_eq!(age(None, 0, 2), 2);
}

#[test]
fn offences_and_bans_alert_friends_and_leave_the_node_healthy() {
    let mut status = healthy_status();
    status.peers.banned = 1;
    let kind = OffenceKind::Votes { index: SealIndex(3) };
    status.evidence.push(EvidenceStatus {
        kind,
        offender: "tA".to_owned(),
        offender_name: None,
        in_chain: false,
    });
    let Verdict { health, reasons } = judge(&status);
    let told = reasons.iter().filter(|it| it.raises_alert(false)).map(|it| it.code.as_str());
    assert_eq!((health, Vec::from_iter(told)), (Healthy, vec!["evidence", "banned"]));
}

//! Golden bytes that are made with types private to the core. `tests/rust/it/golden` has the others.
//!
//! The networks are written out here, so that no change of the fixture changes a pinned byte. The
//! core writes no file, so a test that fails prints what it has made.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::contract::event::IdempotencyKey;
use crate::fixture::key;
use crate::rules::heard::{EarlierSeals, heartbeat_tag};
use crate::rules::sealed::Anchor;
use crate::types::address::Address;
use crate::types::checkpoint::{Checkpoint, Registered, Voter, voters_digest};
use crate::types::clock::{Height, Round, SealIndex, Timestamp};
use crate::types::codec;
use crate::types::cold_key::{ColdAnswer, ColdKey, ColdMessage, ColdRefusal, KeyReplacement, Role};
use crate::types::contact::Contact;
use crate::types::hash::{BlockHash, Hash, hash};
use crate::types::hex;
use crate::types::invitation::{OpenInvitation, Revocation};
use crate::types::key::{Signature, Verifier};
use crate::types::message::compact::{
    CompactMessage, EqualVotes, PackedVotes, Positions, RegistryChanges, Series, VotersTag,
};
use crate::types::message::delegation::{AlertTopic, DelegatedAlert, DelegationMessage};
use crate::types::message::inquiry::{
    EndCause, Ending, Facts, InquiryMessage, LedgerReport, Question, RefusedRow, Reply,
};
use crate::types::message::join::{JoinMessage, JoinReport, JoinStage};
use crate::types::message::outage::{Entry, Log, OutageMessage, OutageObservation};
use crate::types::message::preferences::{AlertPreferences, OwnerAlertSettings};
use crate::types::message::reading::{Reading, ReadingMessage};
use crate::types::message::relay::{RelayMessage, Ticket};
use crate::types::message::reserve::RefusedAuthors;
use crate::types::message::restart::{Restart, RestartMessage};
use crate::types::message::space::{SnapshotPart, SpaceMessage};
use crate::types::message::trust::{TrustMessage, TrustSummary};
use crate::types::message::{KIND_LATER, PeerMessage};
use crate::types::name::Name;
use crate::types::network::trust_list::{SignedList, TrustList};
use crate::types::network::{LedgerReader, Network};
use crate::types::point::SealRef;
use crate::types::pow::{LedgerTip, PowAddress, RegistryRequestKind};
use crate::types::record::Record;
use crate::types::seal::Step;
use crate::types::tx::{Body, Subject, Tx};
use crate::types::watch::Sending;

const EXTENSIONS: &str = include_str!("../../../../../tests/golden/extensions.json");
const TODAYS_RULES: &str = include_str!("../../../../../tests/golden/todays_rules.json");

const AT: Timestamp = Timestamp(1_700_000_000_123);

const FRIENDS: &str = r#"
name = "friends"
origin = 1700000000
slot_seconds = 10
slots = 5
seal_slots = 1
source = "members"
kind = "friends"

[rules]
beat_rounds = 30
pace_ms = 1000
private = true

[parameters]
record_bytes = 1048576
"#;

const COIN: &str = r#"
name = "coin"
origin = 1700000000
slot_seconds = 180
slots = 19
seal_slots = 1
source = "ledger"
kind = "ledger"

[rules]
revision = 1

[parameters]
activity_rounds = 3
voting_rounds = 168
tests_per_slot = 10
dial_count = 8
record_bytes = 4096

[ledger]
collateral = 5000
depth = 30
step = 10
first_height = 300
controller = "cf2562488992997dff3658e455701589678d0e966a79e2a037cbb2ff"
addresses = "all"
"#;

/// Fails unless the object under `name` in a golden file is the one that the code has made.
fn compare(file: &str, name: &str, made: &Value) {
    let pinned = &serde_json::from_str::<Value>(file).unwrap()[name];
    let keys = [pinned, made].into_iter().filter_map(Value::as_object).flat_map(|it| it.keys());
    let changed = BTreeSet::from_iter(keys.filter(|key| pinned[key] != made[key]));
    assert!(pinned == made, "{changed:?} differ. The code makes:\n\"{name}\": {made:#}\n");
}

fn with_three_founders(text: &str) -> Network {
    let founder = |number| format!("[[founders]]\npublic_key = \"{}\"\n", key(number).public());
    Network::parse(&(text.to_owned() + &[1, 2, 3].map(founder).concat())).unwrap()
}

fn friends() -> Network {
    with_three_founders(FRIENDS)
}

/// A coin whose only restart key is number 11.
fn coin() -> Network {
    let mut coin = with_three_founders(COIN);
    coin.set_restart_keys(vec![key(11).public()]).unwrap();
    coin
}

fn any_hash(name: &str) -> Hash {
    hash("golden", &[name.as_bytes()])
}

fn address(number: u8) -> Address {
    Address::of(&key(number).public(), 0x7f)
}

fn registered() -> Registered {
    Registered {
        address: address(1),
        name: None,
        ip: [203, 0, 113, 1].into(),
        port: 6969,
        weight: 2,
        owner: PowAddress([5; 28]),
        reward: PowAddress([6; 28]),
        since: 773_801,
    }
}

/// A restart to one voter, signed with this key.
fn restart(signer: u8, network: &Network) -> Restart {
    let voters = vec![Voter { public_key: key(1).public(), weight: 2 }];
    let checkpoint = Checkpoint {
        index: SealIndex(300),
        round: Round(301),
        height: Height(302),
        block: BlockHash(any_hash("block")),
        history: any_hash("history"),
        state: any_hash("state"),
        registry: any_hash("registry"),
        signers: any_hash("signers"),
        voters: voters_digest(&voters),
    };

    let mut restart = Restart { checkpoint, voters, signatures: BTreeMap::new() };
    restart.sign(&key(signer), network);
    restart
}

/// A list by which restart key 12 replaces number 11, signed with both.
fn trust_list(coin: &Network) -> SignedList {
    let list = TrustList {
        number: 2,
        previous: Some(any_hash("previous")),
        readers: vec![LedgerReader::new(key(2).public(), "203.0.113.2:6969".parse().unwrap())],
        restart_keys: vec![key(12).public()],
        hosts: vec!["seed.example.org:6969".parse().unwrap()],
        restarts: BTreeSet::from([any_hash("restart")]),
    };

    let mut signed = SignedList { list, signatures: BTreeMap::new() };
    signed.sign(&key(11), coin);
    signed.sign(&key(12), coin);
    signed
}

/// Frames by name. Each was decoded again when it was added.
#[derive(Default)]
struct Frames {
    bytes: BTreeMap<String, String>,
    kinds: BTreeSet<u8>,
}

impl Frames {
    fn add(&mut self, name: &str, message: PeerMessage) {
        let frame = message.to_frame();
        self.kinds.insert(message.kind());
        assert_eq!(PeerMessage::from_frame(&frame), Some(message), "{name}");
        assert_eq!(self.bytes.insert(name.to_owned(), hex::encode(&frame)), None, "{name}");
    }

    fn compact(&mut self, name: &str, message: CompactMessage) {
        self.add(name, PeerMessage::Compact(message));
    }

    fn trust(&mut self, name: &str, message: TrustMessage) {
        self.add(name, PeerMessage::Trust(message));
    }
}

fn add_announcements(frames: &mut Frames) {
    let sending = Sending { mail: true, pages: false, has_failed: false };
    frames.add("sending", PeerMessage::Sending(sending));
    let sending = Sending { mail: false, pages: false, has_failed: true };
    frames.add("sending_failed", PeerMessage::Sending(sending));

    let invitation = OpenInvitation { key: key(50).public(), until_hour: 472_222 };
    let revocation = Revocation::sign(&key(1), invitation, &friends().id(), &Verifier::default());
    frames.add("revoked", PeerMessage::Revoked(vec![revocation]));

    frames.add("recoveries", PeerMessage::Recoveries(restart(11, &coin()).to_listed().to_toml()));
}

fn add_spaces(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::Space(message));
    let request = 300;
    add("space_want_index", SpaceMessage::WantIndex { request });
    add("space_index", SpaceMessage::Index { request, index: SealIndex(7) });

    let part = SnapshotPart { topic: "kv:home".to_owned(), height: Height(301), number: 2 };
    add("space_want_part", SpaceMessage::WantPart { request, part });
    add("space_part", SpaceMessage::Part { request, bytes: Some(vec![7; 5]) });
    add("space_no_part", SpaceMessage::Part { request, bytes: None });
}

fn add_cold_keys(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::Cold(message));
    add("cold_ask", ColdMessage::Ask(key(20).public()));

    for (name, role) in [("cold_order_board", Role::Board), ("cold_order_cold", Role::Cold)] {
        let order = KeyReplacement::sign(role, 2, [&key(20), &key(21)], &friends().id());
        add(name, ColdMessage::Order(Box::new(order)));
    }

    let cold = ColdKey {
        key: key(20).public(),
        number: 2,
        name: Some(Name::parse("dora").unwrap()),
        board: key(1).public(),
        wanted: Some(key(21).public()),
    };
    let answer = ColdAnswer { cold, is_running: true, is_needed: false };
    add("cold_answer", ColdMessage::Answer(Ok(answer)));

    for (name, refusal) in [
        ("cold_refusal_unknown", ColdRefusal::Unknown),
        ("cold_refusal_used", ColdRefusal::Used),
        ("cold_refusal_too_many", ColdRefusal::TooMany),
        ("cold_refusal_invalid", ColdRefusal::Invalid),
        ("cold_refusal_later", ColdRefusal::Later),
    ] {
        add(name, ColdMessage::Answer(Err(refusal)));
    }
}

fn add_relays(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::Relay(message));
    let (member, ticket) = (key(2).public(), Ticket::from_bytes([7; 32]));
    add("relay_want", RelayMessage::Want { member });
    add("relay_offer", RelayMessage::Offer { member, ticket });
    add("relay_port", RelayMessage::Port { is_open: true });
}

fn add_outages(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::Outage(message));
    add("outage_offer", OutageMessage::Offer(any_hash("log")));
    add("outage_want", OutageMessage::Want);

    let (member, to) = (address(2), Some(AT.plus(2_000)));
    let missed = OutageObservation::Missed { member, was_heard: true, said_goodbye: false };
    for (name, fact, to) in [
        ("outage_log_off", OutageObservation::Off, to),
        ("outage_log_stopped", OutageObservation::Stopped, to),
        ("outage_log_alone", OutageObservation::Alone { links: vec![member] }, to),
        ("outage_log_unrecorded", OutageObservation::Unrecorded, to),
        ("outage_log_missed", missed, None),
        ("outage_log_unsure", OutageObservation::Unsure { member }, to),
    ] {
        let entries = vec![Entry { from: AT.plus(1_000), to, fact }];
        add(name, OutageMessage::Log(Log { since: AT, entries }));
    }
}

fn add_joins(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::JoinProgress(message));
    add("join_ask", JoinMessage::Ask);
    add("join_declined", JoinMessage::Declined { invitation: key(50).public() });

    let waiting = JoinReport {
        stage: JoinStage::Waiting,
        name: Some(Name::parse("dora").unwrap()),
        yes: vec![address(1)],
        no: vec![address(2)],
        waits_for: vec![address(3)],
        needed: 300,
        is_revoked: true,
        expected: Some(AT),
    };
    add("join_report_waiting", JoinMessage::Report(waiting));

    for (name, stage) in [
        ("join_report_unknown", JoinStage::Unknown),
        ("join_report_not_asked", JoinStage::NotAsked),
        ("join_report_expired", JoinStage::Expired),
        ("join_report_declined", JoinStage::Declined),
        ("join_report_accepted", JoinStage::Accepted),
        ("join_report_admitted", JoinStage::Admitted),
    ] {
        add(name, JoinMessage::Report(JoinReport::with_stage(stage)));
    }
}

fn add_records(frames: &mut Frames) {
    frames.add("reserve_nobody", PeerMessage::Reserve(RefusedAuthors::Nobody));
    frames.add("reserve_member", PeerMessage::Reserve(RefusedAuthors::Member(key(2).public())));
    frames.add("reserve_everybody", PeerMessage::Reserve(RefusedAuthors::Everybody));

    let record = Record { number: 300, topic: "notes".to_owned(), content: "hello".to_owned() };
    let tx = Tx::sign(Round(3), Body::Record(record), &key(1), &friends(), &Verifier::default());
    frames.add("records", PeerMessage::Records(vec![tx]));
}

/// The frames that the core passes on to its driver.
fn add_driver_frames(frames: &mut Frames) {
    frames.add("monitor", PeerMessage::Monitor(vec![7; 5]));
    frames.add("line", PeerMessage::LineVerdicts(vec![8; 5]));
    frames.add("mailbox", PeerMessage::Mailbox("https://example.org".to_owned()));
    frames.add("mailbox_none", PeerMessage::Mailbox(String::new()));

    let contact = Contact::parse("mailto:anna@example.org").unwrap();
    let preferences = AlertPreferences::new(Some(contact), Some("Europe/Berlin".to_owned()));
    let alert_settings = OwnerAlertSettings { preferences, board_name: Some("attic".to_owned()) };
    for (names, alert_settings) in [
        (["preferences", "board_name"], alert_settings),
        (["preferences_none", "board_name_none"], OwnerAlertSettings::default()),
    ] {
        let [preferences, board_name] = alert_settings.to_messages(true).try_into().unwrap();
        frames.add(names[0], preferences);
        frames.add(names[1], board_name);
    }
}

fn add_delegations(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::Delegation(message));
    let contact = Contact::parse("mailto:anna@example.org").unwrap();
    let notice = AlertTopic::Notice { id: "0123456789abcdef".to_owned() };
    let trouble = AlertTopic::Board { code: "not_heard".to_owned(), since: Timestamp(7_000) };

    let alert = DelegatedAlert { contact, topic: notice };
    let id = alert.id(&key(1).public());
    add("delegation_notice", DelegationMessage::Request(alert.clone()));
    add(
        "delegation_trouble",
        DelegationMessage::Request(DelegatedAlert { topic: trouble, ..alert }),
    );
    add("delegation_sent", DelegationMessage::Sent(id));
    add("delegation_declined", DelegationMessage::Declined(id));
}

fn add_readings(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::Reading(message));
    add("reading_subscribe", ReadingMessage::Subscribe);

    let (digest, block) = (any_hash("registry"), Some(any_hash("block")));
    let reading = Reading { round: Round(3), height: 300, block, registry: digest };
    add("readings", ReadingMessage::Readings(vec![reading, Reading { block: None, ..reading }]));

    add("reading_want_registry", ReadingMessage::WantRegistry(digest));
    let entries = vec![registered()];
    add("reading_registry_part", ReadingMessage::RegistryPart { digest, entries, is_last: true });
}

fn add_restarts(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::Restart(message));
    add("restart_have", RestartMessage::Have(vec![any_hash("restart")]));
    add("restart_want", RestartMessage::Want(any_hash("restart")));
    add("restart", RestartMessage::Restart(Box::new(restart(11, &coin()))));
}

fn add_inquiries(frames: &mut Frames) {
    let mut add = |name, message| frames.add(name, PeerMessage::Inquiry(message));
    let question = Question { owner: Some(PowAddress([5; 28])), ip: Some([203, 0, 113, 1].into()) };
    add("inquiry_ask", InquiryMessage::Ask(question));
    add(
        "inquiry_no_report",
        InquiryMessage::Reply(Box::new(Reply { seen_at: None, report: None })),
    );

    let reply = |facts| {
        let tip = LedgerTip { height: 773_900, mined_at: AT, block_ms: 60_000 };
        let sealed_at = Some(AT.plus(1_000));
        let report = Some(LedgerReport { question, tip, facts, balance: 1 << 70, sealed_at });
        InquiryMessage::Reply(Box::new(Reply { seen_at: Some([203, 0, 113, 2].into()), report }))
    };
    let facts = Facts {
        entry: Some(registered()),
        other_node: Some(address(2)),
        is_ip_taken: true,
        address_texts: Some(["owner".to_owned(), "reward".to_owned()]),
        ..Facts::default()
    };
    add("inquiry_registered", reply(facts));

    for (name, cause) in [
        ("inquiry_sold", EndCause::Sold { missing: 300 }),
        ("inquiry_unregistered", EndCause::Unregistered),
        ("inquiry_removed", EndCause::Removed { reason: Some("spam".to_owned()) }),
    ] {
        let ending = Some(Ending { height: 773_850, entry: registered(), cause });
        add(name, reply(Facts { ending, ..Facts::default() }));
    }

    for (name, kind) in [
        ("inquiry_refused_register", RegistryRequestKind::Register),
        ("inquiry_refused_unregister", RegistryRequestKind::Unregister),
    ] {
        let [sender, data, code] = ["sender", "data", "code"].map(str::to_owned);
        let refusal = Some(RefusedRow { height: 773_860, kind, sender, data, code, missing: -300 });
        add(name, reply(Facts { refusal, has_forgotten_rows: true, ..Facts::default() }));
    }
}

fn add_compact_messages(frames: &mut Frames) {
    frames.compact("compact_visit", CompactMessage::Visit);

    let voters = VotersTag::of(&any_hash("voters"));
    let positions = || Positions::new(vec![1, 300]);
    let series = |subject| Series { voters, round: Round(3), subject };
    for (name, subject) in [
        ("compact_have_heartbeats", Subject::Heartbeat),
        ("compact_have_test_reports", Subject::TestReports),
        ("compact_have_ballots", Subject::Ballot),
    ] {
        frames.compact(name, CompactMessage::Have(series(subject), positions()));
    }
    frames.compact("compact_want", CompactMessage::Want(series(Subject::Heartbeat), positions()));

    let group = |step, value| {
        let signatures = vec![Signature([7; 64]), Signature([8; 64])];
        EqualVotes { view: 4, step, value, positions: positions(), signatures }
    };
    let groups = vec![group(Step::Prepare, Some(any_hash("value"))), group(Step::Commit, None)];
    let votes = PackedVotes { voters, index: SealIndex(300), groups };
    frames.compact("compact_votes", CompactMessage::Votes(votes));

    let (registry, since) = (any_hash("registry"), any_hash("since"));
    frames.compact("compact_want_changes", CompactMessage::WantChanges { registry, since });
    let changes = RegistryChanges { removed: vec![address(2)], added: vec![registered()] };
    frames.compact("compact_changes", CompactMessage::Changes { registry, changes });
}

fn add_trust_lists(frames: &mut Frames) {
    let list = trust_list(&coin());
    let summary = TrustSummary::of(&list.apply_to(&coin()).unwrap());
    frames.trust("trust_have", TrustMessage::Have(summary, vec![(2, list.digest())]));
    frames.trust("trust_want", TrustMessage::Want(vec![list.digest()]));
    frames.trust("trust_list", TrustMessage::List(Box::new(list)));
}

#[test]
fn frames_of_every_later_kind_keep_their_bytes() {
    let mut frames = Frames::default();
    add_announcements(&mut frames);
    add_spaces(&mut frames);
    add_cold_keys(&mut frames);
    add_relays(&mut frames);
    add_outages(&mut frames);
    add_joins(&mut frames);
    add_records(&mut frames);
    add_driver_frames(&mut frames);
    add_delegations(&mut frames);
    add_readings(&mut frames);
    add_restarts(&mut frames);
    add_inquiries(&mut frames);
    add_compact_messages(&mut frames);
    add_trust_lists(&mut frames);

    // `frames.json` has the kinds 99 to 101.
    let is_known = |kind: &u8| !PeerMessage::is_skipped(*kind);
    let known = (KIND_LATER..=u8::MAX).filter(is_known).filter(|it| !(99..=101).contains(it));
    assert_eq!(frames.kinds, known.collect(), "a kind without golden bytes");
    compare(EXTENSIONS, "frames", &json!(frames.bytes));
}

#[test]
fn node_that_starts_over_keeps_its_frame() {
    let frame = b"\x71\x00\x00\x00\x0e\x0dstarting over";
    assert_eq!(PeerMessage::StartingOver.to_frame(), frame);
    assert_eq!(PeerMessage::from_frame(frame), Some(PeerMessage::StartingOver));
}

#[test]
fn networks_with_todays_rules_keep_their_identities() {
    let identity = |network: Network| {
        let definition = network.definition();
        assert_eq!(Network::from_definition(&definition).unwrap().id(), network.id());

        let anchor = Anchor::genesis(&network);
        json!({
            "id": network.id().to_string(),
            "definition": hex::encode(&definition),
            "genesis": anchor.checkpoint.block.to_string(),
            "state_bytes": hex::encode(&codec::encode(&anchor.state)),
            "checkpoint": anchor.seal.checkpoint.to_string(),
        })
    };

    let made = json!({ "friends": identity(friends()), "coin": identity(coin()) });
    compare(TODAYS_RULES, "networks", &made);
}

#[test]
fn restarts_and_trust_lists_keep_their_signatures() {
    let first_file = coin();
    let list = trust_list(&first_file);
    assert!(list.is_signed_for(&first_file));

    // Once a network has a list, the signature of a restart also covers the list's number.
    let with_list = list.apply_to(&first_file).unwrap();
    let restart_signature = |signer, network| {
        let restart = restart(signer, network);
        assert!(restart.is_intact(network) && restart.missing_signatures(network) == 0);
        hex::encode(&restart.signatures[&key(signer).public()].0)
    };

    let made = json!({
        "restart": restart_signature(11, &first_file),
        "restart_under_a_list": restart_signature(12, &with_list),
        "trust_list": hex::encode(&list.signatures[&key(11).public()].0),
        "trust_list_id": list.list.id().to_string(),
        "trust_list_digest": list.digest().to_string(),
    });
    compare(TODAYS_RULES, "signatures", &made);
}

#[test]
fn expiring_write_keeps_its_idempotency_key() {
    let plain = any_hash("key");
    let expiring = Hash::from(IdempotencyKey::expiring(plain));
    assert_eq!(IdempotencyKey::from(plain), IdempotencyKey::Lasting(plain));
    assert_eq!(IdempotencyKey::from(expiring), IdempotencyKey::expiring(plain));

    let made = json!({ "plain": plain.to_string(), "expiring": expiring.to_string() });
    compare(TODAYS_RULES, "idempotency_keys", &made);
}

#[test]
fn heartbeat_of_a_coin_keeps_its_proof_of_life() {
    let (coin, sender) = (coin(), key(1));
    let seal = SealRef { index: SealIndex(300), checkpoint: any_hash("checkpoint") };
    let seal_tag = heartbeat_tag(&seal, &sender.public());
    let body = Body::Heartbeat { version: 0x0102_0003, commitment: any_hash("secret"), seal_tag };
    let heartbeat = Tx::sign(Round(301), body, &sender, &coin, &Verifier::default());

    let bytes = codec::encode(&heartbeat);
    let decoded: Tx = codec::decode(&bytes, bytes.len()).unwrap();
    assert_eq!(decoded, heartbeat);

    let is_heard_after = |seal| EarlierSeals::only(seal).is_heard_by(&decoded, seal, &coin);
    assert!(is_heard_after(seal));
    assert!(!is_heard_after(SealRef { checkpoint: any_hash("other"), ..seal }));

    let id = heartbeat.id().to_string();
    let made = json!({ "tag": seal_tag, "bytes": hex::encode(&bytes), "id": id });
    compare(TODAYS_RULES, "heartbeat", &made);
}

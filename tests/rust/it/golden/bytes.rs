//! The bytes of every message between peers, of every record, of a block, and the ids made of them.

use std::collections::BTreeSet;

use hypernode_core::contract::note::{ClockDistrust, MissReason, Ruling};
use hypernode_core::contract::tables::{
    DutyRecord, MainRecord, StoredHeader, conflict_key, duty_key, height_key, point_key, pool_key,
};
use hypernode_core::finality::conflicting_certificates::ConflictingCertificate;
use hypernode_core::types::block::Block;
use hypernode_core::types::checkpoint::{Checkpoint, Registered, Voter};
use hypernode_core::types::clock::{Height, Round, SealIndex, Slot, Timestamp};
use hypernode_core::types::codec::encode;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::hex;
use hypernode_core::types::invitation::{JoinRequest, JoinVerdict, Voucher};
use hypernode_core::types::key::{PublicKey, Purpose};
use hypernode_core::types::member_test::{
    Outcome, Question, TestAnswer, TestId, TestMessage, TestReport, TestRole,
};
use hypernode_core::types::message::past::{PastAnswer, PastQuestion};
use hypernode_core::types::message::{ByeReason, Hello, KIND_LATER, PeerMessage, Tip, body_max};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Network;
use hypernode_core::types::peer_record::{AddressMessage, PeerRecord, PortState};
use hypernode_core::types::point::Point;
use hypernode_core::types::pow::PowAddress;
use hypernode_core::types::seal::{Proposal, Quorum, Seal, Step, Vote};
use hypernode_core::types::sign::{
    BlockRecord, Lock, ProtectionState, SignState, UnprovenReason, VoteRecord,
};
use hypernode_core::types::tx::Body;
use hypernode_core::types::watch::{LifeSign, Occasion, Told, WatchMessage, WatcherAssignment};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::compare;
use crate::harness::sample::{Sample, any_hash, key, parent_of};

fn bytes<T: Serialize>(value: &T) -> String {
    hex::encode(&encode(value))
}

/// A chain of two blocks: the second has two heartbeats and a report.
fn chain(sample: &Sample) -> (Block, Block) {
    let mut state = sample.state(0);
    let first = sample.block(&sample.genesis(), &state, &[], sample.time(3, 0));
    state.apply(&first.header.header, &first.messages);
    let report = sample.report(2, 1, 0, TestRole::Tested);
    let messages = [sample.heartbeat(0, 3), sample.heartbeat(1, 3), report];
    let second = sample.block(&parent_of(&first), &state, &messages, sample.time(3, 2));
    (first, second)
}

fn messages(sample: &Sample) -> Vec<(&'static str, PeerMessage)> {
    let (first, second) = chain(sample);
    let ids: Vec<_> = second.messages.iter().map(|tx| tx.id()).collect();
    let (point, request) = (second.header.point(), 300);
    let (channel, key) = (any_hash("channel"), &sample.keys()[0]);
    let public = key.public();
    let signature = key.sign(Purpose::Identity, &channel, &[&[0], &public.0]);
    let tip = Tip {
        point,
        round: Round(3),
        slot: Slot(2),
        weight: 2,
        seal: second.header.header.seal,
        forger: Some(sample.juror(3, 3).public()),
    };
    let headers = vec![first.header.clone(), second.header.clone()];
    let points = vec![first.header.point(), point];
    vec![
        ("hello", PeerMessage::Hello(Hello { key: public, signature, version: 0x0102_0003 })),
        ("ping", PeerMessage::Ping { nonce: 0x0123_4567_89ab_cdef }),
        ("pong", PeerMessage::Pong { nonce: 7, clock: Timestamp(1_700_000_000_123) }),
        ("tip", PeerMessage::Tip(tip)),
        ("tip_without_juror", PeerMessage::Tip(Tip { forger: None, ..tip })),
        ("have", PeerMessage::Have(ids.clone())),
        ("want", PeerMessage::Want(ids[..1].to_vec())),
        ("messages", PeerMessage::Messages(second.messages.clone())),
        ("new_block", PeerMessage::NewBlock { header: second.header.clone(), ids }),
        ("want_bodies", PeerMessage::WantBodies { request, points: points.clone() }),
        ("bodies", PeerMessage::Bodies { request, bodies: vec![first.messages, second.messages] }),
        ("find", PeerMessage::Find { request, locator: points }),
        ("intersect", PeerMessage::Intersect { request, point }),
        ("want_ancestors", PeerMessage::WantAncestors { request, of: sample.genesis().point }),
        ("want_headers", PeerMessage::WantHeaders { request, above: sample.genesis().point }),
        ("headers", PeerMessage::Headers { request, headers }),
        ("gone", PeerMessage::Gone { request: u32::MAX }),
        ("floor", PeerMessage::Floor(Height(300))),
        ("want_link", want_past(PastQuestion::Link { from: SealIndex(300) })),
        ("want_base", want_past(PastQuestion::Base)),
        (
            "want_old_blocks",
            want_past(PastQuestion::Blocks {
                from: Height(1),
                until: Height(300),
                size: 400,
                all: false,
            }),
        ),
        (
            "no_old_blocks",
            PeerMessage::Past {
                request,
                answer: Box::new(PastAnswer::Blocks { blocks: Vec::new(), next: Height(301) }),
            },
        ),
        ("bye", PeerMessage::Bye(ByeReason::Stopping)),
        ("bye_last_reason", PeerMessage::Bye(ByeReason::Probe)),
    ]
}

fn want_past(question: PastQuestion) -> PeerMessage {
    PeerMessage::WantPast { request: 7, question }
}

fn checkpoint(block: &Block) -> Checkpoint {
    Checkpoint {
        index: SealIndex(300),
        round: block.header.header.round,
        height: block.header.header.height,
        block: block.header.hash(),
        history: any_hash("history"),
        state: any_hash("state"),
        registry: any_hash("registry"),
        signers: any_hash("signers"),
        voters: any_hash("voters"),
    }
}

/// What voters send, and what is sent of seals.
fn seal_messages(sample: &Sample) -> Vec<(&'static str, PeerMessage)> {
    let checkpoint = checkpoint(&chain(sample).1);
    let vote = |voter: usize, view, step, value| {
        let key = &sample.keys()[voter];
        Vote::sign((SealIndex(300), view, step), value, key, &sample.network, &sample.verifier)
    };
    let value = Some(checkpoint.id());
    let quorum = |view, step| {
        let signed = |at: u16| (at, vote(at.into(), view, step, value).signature);
        Quorum::new(checkpoint, view, &[signed(1), signed(2)])
    };
    let proposal = |view, prepared| {
        let vote = vote(1, view, Step::Propose, value);
        PeerMessage::Proposal(Box::new(Proposal { vote, checkpoint, prepared }))
    };
    let registered = Registered {
        address: sample.network.address_of(&sample.keys()[0].public()),
        name: None,
        ip: [127, 1, 0, 1].into(),
        port: 6969,
        weight: 1,
        owner: PowAddress([5; 28]),
        reward: PowAddress([6; 28]),
        since: 773_801,
    };
    let endpoint = Endpoint { ip: [203, 0, 113, 1].into(), port: 6969 };
    let (key, at) = (&sample.keys()[0], Timestamp(1_700_000_000_000));
    let hosts = ["anna.example.org:6969", "203.0.113.1:6969", "[2001:db8::1]:6969"];
    let hosts = hosts.map(|host| host.parse().expect("it is a host")).to_vec();
    let summary = AddressMessage::Summary { yours: endpoint.ip, digests: [300; 16] };
    let record = PeerRecord::sign(key, hosts, at, &sample.network, &sample.verifier);
    let public_key: PublicKey = key.public();
    let certificate = quorum(2, Step::Commit);
    let unchanged = Seal { certificate: certificate.clone(), registry: None, voters: None };
    let (registry, voters) = (Some(vec![registered]), Some(vec![Voter { public_key, weight: 1 }]));
    let changed = Seal { certificate, registry, voters };
    let (request, votes) =
        (300, vec![vote(0, 2, Step::Prepare, value), vote(2, 3, Step::Commit, None)]);
    vec![
        ("proposal", proposal(0, None)),
        ("proposal_with_prepare_quorum", proposal(2, Some(quorum(1, Step::Prepare)))),
        ("vote", PeerMessage::Vote(votes[0])),
        ("vote_for_nothing", PeerMessage::Vote(votes[1])),
        (
            "want_votes",
            PeerMessage::WantVotes {
                index: SealIndex(300),
                view: 2,
                prepares: vec![0b101],
                commits: vec![],
            },
        ),
        ("votes", PeerMessage::Votes(votes)),
        ("prepared", PeerMessage::Prepared(Box::new(quorum(1, Step::Prepare)))),
        ("want_seals", PeerMessage::WantSeals { request, after: SealIndex(299) }),
        ("seals", PeerMessage::Seals { request, seals: vec![unchanged, changed] }),
        ("want_state", PeerMessage::WantState { request, index: SealIndex(300), part: 1 }),
        ("state", PeerMessage::State { request, bytes_total: 600_000, bytes: vec![7; 5] }),
        ("address_summary", PeerMessage::Addresses(summary)),
        ("address_want", PeerMessage::Addresses(AddressMessage::Want { buckets: 5 })),
        ("address_records", PeerMessage::Addresses(AddressMessage::Records(vec![record]))),
        ("probe", PeerMessage::Addresses(AddressMessage::Probe(endpoint))),
        ("probed", PeerMessage::Addresses(AddressMessage::Probed(endpoint, PortState::OtherNode))),
        ("join", PeerMessage::Join(Box::new(join_request(sample)))),
        (
            "joined",
            PeerMessage::Joined {
                verdict: JoinVerdict::Stands {
                    name: Name::parse("dora").expect("a name"),
                    is_taken: true,
                },
                definition: sample.network.definition(),
            },
        ),
    ]
}

/// What the two sides of a test send each other.
fn test_messages() -> [(&'static str, PeerMessage); 4] {
    let test = TestId { slot: Slot(2), index: 1 };
    let question = Question { round: Round(3), test, nonce: 7, height: 300 };
    let answer = |answer| PeerMessage::Test(TestMessage::Answer { nonce: 7, answer });
    [
        ("test_question", PeerMessage::Test(TestMessage::Question(question))),
        ("test_solution", answer(TestAnswer::Solution(vec![9; 32]))),
        ("test_missing", answer(TestAnswer::Missing)),
        ("test_declined", answer(TestAnswer::Declined)),
    ]
}

/// What members say about who is there.
fn watch_messages(sample: &Sample) -> Vec<(&'static str, PeerMessage)> {
    let identity = (&sample.keys()[0], &*sample.network, &sample.verifier);
    let [_, member, watcher] = [0, 1, 2].map(|at| sample.keys()[at].public());
    let at = Timestamp(1_700_000_000_000);
    let order = WatcherAssignment {
        contact: Contact::parse("mailto:anna@example.org").ok(),
        watchers: vec![watcher],
        muted_until: Timestamp(0),
        tested_at: at,
    };
    let told = Told::sign(identity, member, Occasion::Away, at);
    vec![
        ("watch_search", WatchMessage::Search { member, lost_at: at }),
        ("watch_life_sign", WatchMessage::LifeSign(LifeSign::sign(identity, at, false, true))),
        ("watch_entrust", WatchMessage::Entrust(order)),
        ("watch_told", WatchMessage::Told(told)),
    ]
    .into_iter()
    .map(|(name, message)| (name, PeerMessage::Watch(Box::new(message))))
    .collect()
}

/// Somebody asks to join with an invitation of the first founder.
fn join_request(sample: &Sample) -> JoinRequest {
    let (id, verifier) = (sample.network.id(), &sample.verifier);
    let (member, one_time, applicant) = (&sample.keys()[0], key(50), key(51).public());
    let until = Timestamp(1_700_000_000_000);
    let voucher = Voucher::sign(member, &one_time.public(), until, &id, verifier);
    let name = Name::parse("dora").expect("a name");
    JoinRequest::sign(&one_time, voucher, applicant, name, &id, verifier)
}

#[test]
fn frames_of_every_kind_of_message() {
    let sample = Sample::new(&[1, 2, 3]);
    let mut made = Map::new();
    let mut kinds = BTreeSet::new();
    let messages = messages(&sample).into_iter().chain(seal_messages(&sample));
    for (name, message) in messages.chain(watch_messages(&sample)).chain(test_messages()) {
        let frame = message.to_frame();
        assert_eq!(PeerMessage::from_body(message.kind(), &frame[5..]), Ok(Some(message.clone())));
        kinds.insert(message.kind());
        made.insert(name.to_owned(), json!(hex::encode(&frame)));
    }
    let known: BTreeSet<u8> =
        (0..KIND_LATER).filter(|kind| body_max(*kind).is_ok()).chain(99..=101).collect();
    assert_eq!(kinds, known, "a kind without golden bytes");
    compare("frames.json", &Value::Object(made));
}

/// A second certificate, with each of what may become of it.
fn conflicting_certificates(sample: &Sample, block: &Block) -> Value {
    let held = checkpoint(block);
    let other = Checkpoint { state: any_hash("other"), ..held };
    let (key, place) = (&sample.keys()[1], (SealIndex(300), 2, Step::Commit));
    let vote = Vote::sign(place, Some(other.id()), key, &sample.network, &sample.verifier);
    let certificate = Quorum::new(other, 2, &[(1, vote.signature)]);
    let at = Timestamp(1_700_000_000_123);
    let conflict = |ruling| {
        bytes(&ConflictingCertificate { at, held, ruling, certificate: certificate.clone() })
    };
    json!({
        "halts": conflict(Ruling::Halts),
        "older": conflict(Ruling::Older),
        "listed": conflict(Ruling::Listed),
    })
}

/// An empty sign state in each protection state.
fn protection_states() -> Value {
    let of = |protection| bytes(&SignState { protection, ..SignState::default() });
    json!({
        "new": of(ProtectionState::New),
        "waiting": of(ProtectionState::Waiting),
        "missing": of(ProtectionState::Unproven(UnprovenReason::Missing)),
        "older": of(ProtectionState::Unproven(UnprovenReason::Older)),
        "copied": of(ProtectionState::Unproven(UnprovenReason::Copied)),
        "retired": of(ProtectionState::Unproven(UnprovenReason::Retired)),
        "elsewhere": of(ProtectionState::Unproven(UnprovenReason::Elsewhere)),
    })
}

#[test]
fn records_and_keys_of_the_database() {
    let sample = Sample::new(&[1, 2, 3]);
    let (first, second) = chain(&sample);
    let mut state = sample.state(2);
    state.apply(&sample.header(3), &second.messages);
    let nothing = state.apply(&sample.header(4), &first.messages);
    let undo = state.apply(&sample.header(5), &first.messages);
    let point = Point { height: Height(0x0102_0304), hash: BlockHash(any_hash("block")) };
    let id = second.messages[0].id();
    let main = |undo| MainRecord { hash: point.hash, undo };
    let miss = |why| bytes(&DutyRecord::Missed(why));
    let clock = |distrust| miss(MissReason::Clock(distrust));
    let lock = Lock { view: 2, value: any_hash("checkpoint") };
    let voted = |lock: Option<Lock>, step| {
        let value = lock.map(|lock| lock.value);
        let vote = Some(VoteRecord { index: SealIndex(300), view: 2, step, value, lock });
        SignState { vote, ..SignState::default() }
    };
    let made = json!({
        "stored_header": bytes(&StoredHeader {
            header: second.header.clone(),
            weight: 2,
            anchor: sample.anchor.seal,
        }),
        "body": bytes(&second.messages),
        "main_record": bytes(&main(nothing)),
        "main_record_with_forgotten_keys": bytes(&main(undo)),
        "duty_forged": bytes(&DutyRecord::Forged(point.hash)),
        "duty_missed": {
            "clock_unsynchronised": clock(ClockDistrust::Unsynchronised),
            "clock_before_build": clock(ClockDistrust::BeforeBuild),
            "clock_before_last_signature": clock(ClockDistrust::BeforeLastSignature),
            "clock_stepped": clock(ClockDistrust::Stepped),
            "clock_before_origin": clock(ClockDistrust::BeforeOrigin),
            "clock_ahead_of_peers": clock(ClockDistrust::AheadOfPeers),
            "behind": miss(MissReason::Behind),
            "peers": miss(MissReason::Peers),
            "tips_differ": miss(MissReason::TipsDiffer),
            "messages": miss(MissReason::Messages),
            "already_signed": miss(MissReason::AlreadySigned),
            "slot_taken": miss(MissReason::SlotTaken),
            "refused": miss(MissReason::Refused),
            "not_running": miss(MissReason::NotRunning),
            "update_needed": miss(MissReason::UpdateNeeded),
        },
        "sign_state": bytes(&SignState {
            block: Some(BlockRecord { round: Round(300), slot: Slot(4), hash: point.hash }),
            ..SignState::default()
        }),
        "sign_state_with_vote": bytes(&voted(Some(lock), Step::Commit)),
        "sign_state_with_vote_for_nothing": bytes(&voted(None, Step::Prepare)),
        "sign_state_protection": protection_states(),
        "conflicting_certificate": conflicting_certificates(&sample, &second),
        "sign_state_empty": bytes(&SignState::default()),
        "keys": {
            "point": hex::encode(&point_key(&point)),
            "height": hex::encode(&height_key(Height(300))),
            "pool": hex::encode(&pool_key(Round(300), &id)),
            "duty": hex::encode(&duty_key(Round(300), Slot(4))),
            "conflict": hex::encode(&conflict_key(SealIndex(300))),
        },
    });
    compare("records.json", &made);
}

#[test]
fn block_its_messages_and_their_ids() {
    let sample = Sample::new(&[1, 2, 3]);
    let (first, second) = chain(&sample);
    let messages: Vec<Value> = second
        .messages
        .iter()
        .map(|tx| {
            json!({
                "kind": tx.body.kind(),
                "bytes": bytes(tx),
                "id": tx.id().to_string(),
                "key": bytes(&tx.key()),
            })
        })
        .collect();
    let test = TestId { slot: Slot(u32::MAX), index: u32::MAX };
    let longest =
        Body::TestReports(vec![TestReport { test, outcome: Outcome::Absent, took_ms: u16::MAX }]);
    let made = json!({
        "genesis": sample.genesis().point.hash.to_string(),
        "first": { "hash": first.header.hash().to_string(), "bytes": bytes(&first) },
        "second": {
            "hash": second.header.hash().to_string(),
            "header": bytes(&second.header),
            "bytes": bytes(&second),
            "messages_root": second.header.header.messages_root.to_string(),
            "messages": messages,
        },
        "longest_report": bytes(&longest),
    });
    compare("block.json", &made);
}

#[test]
fn identities_of_networks_and_of_their_genesis() {
    let identity = |network: Network| {
        let anchor = hypernode_core::rules::sealed::Anchor::genesis(&network);
        json!({
            "id": network.id().to_string(),
            "genesis": hypernode_core::types::block::genesis(&network).hash.to_string(),
            "state": anchor.state.digest().to_string(),
            "state_bytes": bytes(&anchor.state),
            "checkpoint": anchor.seal.checkpoint.to_string(),
            "beacon": anchor.state.beacon.to_string(),
        })
    };
    let sample = Network::clone(&Sample::new(&[1, 2, 3]).network);
    let made = json!({
        "main": identity(Network::main()),
        "test": identity(Network::test()),
        "sample": identity(sample),
    });
    compare("network.json", &made);
}

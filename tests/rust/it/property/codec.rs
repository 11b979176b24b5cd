//! Whatever is encoded is read back; whatever is read is canonical; nothing that comes from outside
//! stops a node.

use hypernode_core::contract::tables::{
    self, DutyRecord, MainRecord, StoredHeader, parse_point_key, point_key,
};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::block::{BODY_BYTES_MAX, Block};
use hypernode_core::types::checkpoint::{Checkpoint, REGISTRY_MAX, Voter};
use hypernode_core::types::clock::{Round, SealIndex, Slot};
use hypernode_core::types::codec::{CodecError, decode, encode};
use hypernode_core::types::decision::{BALLOT_MAX, Decision};
use hypernode_core::types::hash::{Hash, TxId};
use hypernode_core::types::hex;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::member_test::{Outcome, REPORTS_MAX, TestId, TestReport};
use hypernode_core::types::message::{
    BODIES_MAX, FRAME_HEAD, FrameError, HEADERS_MAX, IDS_MAX, LOCATOR_MAX, PeerMessage, SEALS_MAX,
    STATE_PART_BYTES, VOTES_MAX, body_max, parse_head,
};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Network;
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::{Proposal, Quorum, Seal, Step, Vote};
use hypernode_core::types::sign::SignState;
use hypernode_core::types::tx::{Body, TX_BYTES_MAX, Tx};
use proptest::collection::vec;
use proptest::prelude::*;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::arbitrary::{self, Damage};
use super::cases;
use crate::harness::sample::{Sample, network_text};

/// Reads a frame as a connection does: head, then body. Nothing when it is refused or for a later
/// version.
fn read(frame: &[u8]) -> Option<PeerMessage> {
    let (head, body) = frame.split_at_checked(FRAME_HEAD)?;
    let (kind, length) = parse_head(head.try_into().ok()?).ok()?;
    assert!(length <= body_max(kind).expect("a known kind"));
    if body.len() != length {
        return None;
    }
    PeerMessage::from_body(kind, body).ok()?
}

/// What decodes must be what encodes to these bytes.
fn only_canonical<T: Serialize + DeserializeOwned>(bytes: &[u8]) {
    if let Ok(value) = decode::<T>(bytes, usize::MAX) {
        assert_eq!(encode(&value), bytes);
    }
}

fn every_record(bytes: &[u8]) {
    only_canonical::<Tx>(bytes);
    only_canonical::<Vec<Tx>>(bytes);
    only_canonical::<Block>(bytes);
    only_canonical::<StoredHeader>(bytes);
    only_canonical::<MainRecord>(bytes);
    only_canonical::<DutyRecord>(bytes);
    only_canonical::<SignState>(bytes);
    only_canonical::<SealedState>(bytes);
    only_canonical::<Checkpoint>(bytes);
    only_canonical::<Seal>(bytes);
    only_canonical::<Quorum>(bytes);
    only_canonical::<Vote>(bytes);
}

fn round_trip<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(value: &T) {
    assert_eq!(tables::parse::<T>(&encode(value)).as_ref(), Some(value));
}

proptest! {
    #![proptest_config(cases(400))]

    #[test]
    fn message_is_read_back_from_its_frame(message in arbitrary::message()) {
        let frame = message.to_frame();
        prop_assert_eq!(read(&frame), Some(message));
    }

    #[test]
    fn damaged_frame_is_refused_or_another_message(
        message in arbitrary::message(),
        damages in vec(arbitrary::damage(), 1..4),
    ) {
        let whole = message.to_frame();
        // The length is made right again, so that the damage reaches the decoder.
        let damaged = |body: &[u8], damage: &Damage| damage.apply(body);
        let body = damages.iter().fold(whole[FRAME_HEAD..].to_vec(), |body, damage| damaged(&body, damage));
        let length = u32::try_from(body.len()).expect("a small body").to_be_bytes();
        let frame = [&whole[..1], &length, &body].concat();
        if let Some(read) = read(&frame) {
            prop_assert_eq!(read.to_frame(), frame);
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic_the_message_decoder(kind in any::<u8>(), body in vec(any::<u8>(), 0..300)) {
        match PeerMessage::from_body(kind, &body) {
            Ok(Some(message)) => {
                prop_assert_eq!(message.kind(), kind);
                prop_assert_eq!(&message.to_frame()[FRAME_HEAD..], &body[..]);
            }
            Ok(None) => prop_assert!(kind >= 64),
            Err(FrameError::Kind(refused)) => prop_assert!(refused == kind && kind < 64),
            Err(FrameError::Body { .. } | FrameError::TooLong { .. }) => {}
        }
    }

    #[test]
    fn frame_head_beyond_its_limit_is_refused(head in any::<[u8; FRAME_HEAD]>()) {
        if let Ok((kind, length)) = parse_head(head) {
            prop_assert_eq!(kind, head[0]);
            prop_assert!(length <= body_max(kind).expect("a known kind"));
        }
    }

    #[test]
    fn records_are_read_back(
        block in arbitrary::block(),
        header in arbitrary::stored_header(),
        duty in arbitrary::duty(),
        signed in arbitrary::sign_state(),
    ) {
        round_trip(&block);
        round_trip(&block.messages);
        round_trip(&header);
        round_trip(&duty);
        round_trip(&signed);
    }

    #[test]
    fn seals_are_read_back_and_only_from_canonical_bytes(
        seal in arbitrary::seal(),
        vote in arbitrary::vote(),
        signed in arbitrary::sign_state(),
        damage in arbitrary::damage(),
    ) {
        round_trip(&seal);
        round_trip(&seal.certificate);
        round_trip(&seal.certificate.checkpoint);
        round_trip(&vote);
        every_record(&damage.apply(&encode(&seal)));
        every_record(&damage.apply(&encode(&vote)));
        every_record(&damage.apply(&encode(&signed)));
    }

    #[test]
    fn records_are_read_only_from_canonical_bytes(
        block in arbitrary::block(),
        header in arbitrary::stored_header(),
        damage in arbitrary::damage(),
        noise in vec(any::<u8>(), 0..200),
    ) {
        every_record(&damage.apply(&encode(&block)));
        every_record(&damage.apply(&encode(&block.messages)));
        every_record(&damage.apply(&encode(&header)));
        every_record(&noise);
    }

    #[test]
    fn points_as_keys_are_in_the_order_of_heights(a in arbitrary::point(), b in arbitrary::point()) {
        prop_assert_eq!(parse_point_key(&point_key(&a)), Some(a));
        prop_assert_eq!(point_key(&a).cmp(&point_key(&b)), a.cmp(&b));
        prop_assert_eq!(parse_point_key(&point_key(&a)[..39]), None);
        prop_assert_eq!(parse_point_key(&[point_key(&a), vec![0]].concat()), None);
    }

    #[test]
    fn address_has_exactly_one_text_form(key in arbitrary::key(), prefix in any::<u8>(), damage in arbitrary::damage()) {
        let address = Address::of(&key, prefix);
        let text = address.to_string();
        prop_assert_eq!(Address::parse(&text, prefix), Ok(address));
        prop_assert!(Address::parse(&text, prefix.wrapping_add(1)).is_err());
        if let Ok(other) = String::from_utf8(damage.apply(text.as_bytes())) {
            let read = Address::parse(&other, prefix);
            prop_assert!(read.is_err() || read == Ok(address) && other == text, "{} is {:?}", other, read);
        }
    }

    #[test]
    fn arbitrary_text_never_panics_a_parser(text in "\\PC{0,80}", hexed in "[0-9a-fA-F]{0,70}") {
        for text in [&text, &hexed] {
            if let Ok(hash) = text.parse::<Hash>() {
                prop_assert_eq!(hash.to_string(), text.to_lowercase());
            }
            if let Ok(bytes) = hex::decode(text) {
                prop_assert_eq!(hex::encode(&bytes), text.to_lowercase());
            }
            if let Ok(address) = Address::parse(text, 0x19) {
                prop_assert_eq!(&address.to_string(), text);
            }
            prop_assert!(SecretKey::from_pem(text).is_err());
            prop_assert!(Network::parse(text).is_err());
        }
    }

    #[test]
    fn network_round_trips_through_its_file(weights in vec(1_u8..4, 0..9), damage in arbitrary::damage()) {
        let network = Sample::new(&weights).network;
        prop_assert_eq!(Network::parse(&network.to_toml()), Ok(Network::clone(&network)));
        if let Ok(text) = String::from_utf8(damage.apply(network_text(&weights, &[]).as_bytes()))
            && let Ok(other) = Network::parse(&text) {
                prop_assert_eq!(Network::parse(&other.to_toml()), Ok(other));
            }
    }
}

#[test]
fn lists_in_messages_have_limits() {
    let sample = Sample::new(&[1]);
    let (id, point) = (TxId(Hash([7; 32])), sample.genesis().point);
    let tx = sample.heartbeat(0, 0);
    let header = {
        let state = sample.state(0);
        sample.block(&sample.genesis(), &state, &[], sample.time(0, 0)).header
    };
    let with = |kind: u8, n: usize| match kind {
        5 => PeerMessage::Have(vec![id; n]),
        6 => PeerMessage::Want(vec![id; n]),
        7 => PeerMessage::Messages(vec![tx.clone(); n]),
        8 => PeerMessage::NewBlock { header: header.clone(), ids: vec![id; n] },
        9 => PeerMessage::WantBodies { request: 1, points: vec![point; n] },
        10 => PeerMessage::Bodies { request: 1, bodies: vec![vec![]; n] },
        11 => PeerMessage::Find { request: 1, locator: vec![point; n] },
        _ => PeerMessage::Headers { request: 1, headers: vec![header.clone(); n] },
    };
    let limits = [
        (5, 1, IDS_MAX),
        (6, 1, IDS_MAX),
        (7, 0, IDS_MAX),
        (8, 0, 1000),
        (9, 1, BODIES_MAX),
        (10, 1, BODIES_MAX),
        (11, 1, LOCATOR_MAX),
        (14, 0, HEADERS_MAX),
    ];
    for (kind, least, most) in limits {
        let fits = |n: usize| read(&with(kind, n).to_frame()) == Some(with(kind, n));
        assert!(fits(least) && fits(most), "kind {kind}");
        assert!(!fits(most + 1), "kind {kind} with {} entries", most + 1);
        assert!(least == 0 || !fits(0), "kind {kind} without entries");
    }
    let two_blocks = PeerMessage::Bodies { request: 1, bodies: vec![vec![tx; 1000]; 2] };
    assert!(read(&two_blocks.to_frame()) == Some(two_blocks), "two large bodies fit in a frame");
}

#[test]
fn lists_in_messages_about_seals_have_limits() {
    let sample = Sample::new(&[1]);
    let (key, id) = (&sample.keys()[0], Hash([1; 32]));
    let Point { height, hash: block } = sample.genesis().point;
    let (round, history, state, registry, signers, voters) = (Round(1), id, id, id, id, id);
    let checkpoint = Checkpoint {
        index: SealIndex(1),
        round,
        height,
        block,
        history,
        state,
        registry,
        signers,
        voters,
    };
    let place = (SealIndex(1), 0, Step::Propose);
    let vote = Vote::sign(place, None, key, &sample.network, &sample.verifier);
    let quorum = |bytes: usize, signatures: usize| Quorum {
        checkpoint,
        view: 0,
        voters: vec![0xff; bytes],
        signatures: vec![vote.signature; signatures],
    };
    let seal = |certificate| Seal { certificate, registry: None, voters: None };
    let (voter, request) = (Voter { public_key: key.public(), weight: 1 }, 1);
    let registered = sample.anchor.state.registry[0];
    let bits = |prepares: usize, commits: usize| {
        let (prepares, commits) = (vec![1; prepares], vec![1; commits]);
        PeerMessage::WantVotes { index: SealIndex(1), view: 0, prepares, commits }
    };
    let proposal =
        |prepared| PeerMessage::Proposal(Box::new(Proposal { vote, checkpoint, prepared }));
    let prepared = |quorum| PeerMessage::Prepared(Box::new(quorum));
    let seals = |seal: Seal, n: usize| PeerMessage::Seals { request, seals: vec![seal; n] };
    let with_voters = |n: usize| Seal { voters: Some(vec![voter; n]), ..seal(quorum(0, 0)) };
    let with_registry =
        |n: usize| Seal { registry: Some(vec![registered; n]), ..seal(quorum(0, 0)) };
    let state = |n: usize| PeerMessage::State { request, bytes_total: 1, bytes: vec![1; n] };
    let (bytes, voters) = (REGISTRY_MAX / 8, REGISTRY_MAX);
    let cases = [
        (bits(bytes, bytes), bits(bytes + 1, bytes)),
        (bits(bytes, bytes), bits(bytes, bytes + 1)),
        (PeerMessage::Votes(vec![vote; VOTES_MAX]), PeerMessage::Votes(vec![vote; VOTES_MAX + 1])),
        (proposal(Some(quorum(bytes, voters))), proposal(Some(quorum(bytes + 1, voters)))),
        (proposal(None), proposal(Some(quorum(bytes, voters + 1)))),
        (prepared(quorum(bytes, voters)), prepared(quorum(bytes + 1, voters))),
        (prepared(quorum(bytes, voters)), prepared(quorum(bytes, voters + 1))),
        (seals(seal(quorum(8, 60)), SEALS_MAX), seals(seal(quorum(8, 60)), SEALS_MAX + 1)),
        (seals(seal(quorum(bytes, voters)), 1), seals(seal(quorum(bytes, voters + 1)), 1)),
        (seals(with_voters(voters), 1), seals(with_voters(voters + 1), 1)),
        (seals(with_registry(voters), 1), seals(with_registry(voters + 1), 1)),
        (state(STATE_PART_BYTES), state(STATE_PART_BYTES + 1)),
    ];
    for (number, (fits, too_long)) in cases.into_iter().enumerate() {
        assert!(read(&fits.to_frame()) == Some(fits), "the longest of case {number}");
        let (kind, error) = (too_long.kind(), CodecError::TooLong);
        let refused = PeerMessage::from_body(kind, &too_long.to_frame()[FRAME_HEAD..]);
        assert!(refused == Err(FrameError::Body { kind, error }), "case {number}");
    }
}

#[test]
fn list_lengths_are_checked_before_memory_is_reserved() {
    // Each body has request 0 and a list length just above the limit, but no items. Reading the
    // items first would give another error.
    for (kind, body) in [(10, [0, 129, 1].as_slice()), (23, &[0, 65])] {
        let error = CodecError::TooLong;
        assert_eq!(PeerMessage::from_body(kind, body), Err(FrameError::Body { kind, error }));
    }
}

#[test]
fn largest_block_of_heartbeats_or_ballots_stays_below_the_limit_of_bytes() {
    let sample = Sample::new(&[1]);
    let heartbeat =
        Body::Heartbeat { version: u32::MAX, commitment: Hash([1; 32]), seal_tag: u16::MAX };
    let name = Name::parse("abcdefghijklmnopqrst").expect("a long name");
    let member = sample.network.address_of(&sample.keys()[0].public());
    let ballot = Body::Ballot(vec![Decision::Admit { member, name, weight: 3 }; BALLOT_MAX]);
    for body in [heartbeat, ballot] {
        let tx = sample.tx(&sample.keys()[0], u64::MAX, body);
        let bytes = encode(&vec![tx.clone(); 1000]).len();
        assert!(bytes < BODY_BYTES_MAX, "{bytes} bytes");
        assert!(encode(&tx).len() < TX_BYTES_MAX);
    }
}

#[test]
fn longest_list_of_reports_is_no_longer_than_a_record() {
    let test = TestId { slot: Slot(255), index: 99 };
    let report = TestReport { test, outcome: Outcome::Absent, took_ms: u16::MAX };
    assert!(encode(&Body::TestReports(vec![report; REPORTS_MAX])).len() <= 1_024);
}

#[test]
fn size_limit_is_checked_first() {
    assert_eq!(decode::<PublicKey>(&[0; 33], 32), Err(CodecError::TooLong));
    for kind in 1..=25_u8 {
        let max = u32::try_from(body_max(kind).expect("a known kind")).expect("far below 4 GiB");
        let head = |length: u32| {
            [&[kind][..], &length.to_be_bytes()].concat().try_into().expect("5 bytes")
        };
        assert!(parse_head(head(max)).is_ok());
        assert_eq!(parse_head(head(max + 1)), Err(FrameError::TooLong { kind, length: max + 1 }));
    }
}

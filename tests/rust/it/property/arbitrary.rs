//! Values of every type that is stored or sent: well formed, seldom valid.

use std::net::IpAddr;

use hypernode_core::contract::note::{ClockDistrust, MissReason};
use hypernode_core::contract::tables::{DutyRecord, StoredHeader};
use hypernode_core::types::address::Address;
use hypernode_core::types::block::Block;
use hypernode_core::types::checkpoint::{Checkpoint, Registered, Voter};
use hypernode_core::types::clock::{Height, Round, SealIndex, Slot, Timestamp};
use hypernode_core::types::cold_key::ColdMessage;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::decision::Decision;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{BlockHash, Hash, TxId};
use hypernode_core::types::header::{Header, SignedHeader};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::invitation::{JoinRequest, JoinVerdict, Voucher};
use hypernode_core::types::key::{PublicKey, Signature};
use hypernode_core::types::member_test::{
    Outcome, Question, TestAnswer, TestId, TestMessage, TestReport,
};
use hypernode_core::types::message::past::PastQuestion;
use hypernode_core::types::message::space::SpaceMessage;
use hypernode_core::types::message::{ByeReason, Hello, PeerMessage, Tip};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Setting;
use hypernode_core::types::peer_record::{AddressMessage, PeerRecord, PortState};
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::pow::PowAddress;
use hypernode_core::types::record::Record;
use hypernode_core::types::seal::{Proposal, Quorum, Seal, Step, Vote};
use hypernode_core::types::sign::{
    BlockRecord, Lock, ProtectionState, SignState, UnprovenReason, VoteRecord,
};
use hypernode_core::types::tx::{Body, Tx};
use hypernode_core::types::watch::{
    LifeSign, Occasion, Told, WATCHERS_MAX, WatchMessage, WatcherAssignment,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

pub fn hash() -> impl Strategy<Value = Hash> {
    any::<[u8; 32]>().prop_map(Hash)
}

pub fn key() -> impl Strategy<Value = PublicKey> {
    any::<[u8; 32]>().prop_map(PublicKey)
}

/// Numbers of all sizes: on the wire, small ones are shorter.
pub fn number() -> impl Strategy<Value = u64> {
    (any::<u64>(), 0_u32..64).prop_map(|(number, shift)| number >> shift)
}

fn signature() -> impl Strategy<Value = Signature> {
    (any::<[u8; 32]>(), any::<[u8; 32]>()).prop_map(|(low, high)| {
        let mut bytes = [0; 64];
        bytes[..32].copy_from_slice(&low);
        bytes[32..].copy_from_slice(&high);
        Signature(bytes)
    })
}

pub fn point() -> impl Strategy<Value = Point> {
    (number(), hash())
        .prop_map(|(height, hash)| Point { height: Height(height), hash: BlockHash(hash) })
}

fn slot() -> impl Strategy<Value = Slot> {
    prop_oneof![0_u32..20, any::<u32>()].prop_map(Slot)
}

fn test_id() -> impl Strategy<Value = TestId> {
    (slot(), any::<u32>()).prop_map(|(slot, index)| TestId { slot, index })
}

fn test_message() -> impl Strategy<Value = TestMessage> {
    let solution = vec(any::<u8>(), 0..40).prop_map(TestAnswer::Solution);
    let answer = prop_oneof![solution, Just(TestAnswer::Missing), Just(TestAnswer::Declined)];
    prop_oneof![
        (number(), test_id(), number(), number()).prop_map(|(round, test, nonce, height)| {
            TestMessage::Question(Question { round: Round(round), test, nonce, height })
        }),
        (number(), answer).prop_map(|(nonce, answer)| TestMessage::Answer { nonce, answer }),
    ]
}

fn body() -> impl Strategy<Value = Body> {
    let outcome = prop_oneof![Just(Outcome::Passed), Just(Outcome::Failed), Just(Outcome::Absent)];
    let report = (test_id(), outcome, any::<u16>())
        .prop_map(|(test, outcome, took_ms)| TestReport { test, outcome, took_ms });
    prop_oneof![
        (any::<u32>(), hash(), any::<u16>()).prop_map(|(version, commitment, seal_tag)| {
            Body::Heartbeat { version, commitment, seal_tag }
        }),
        vec(report, 0..4).prop_map(Body::TestReports),
        vec(decision(), 0..4).prop_map(Body::Ballot),
        (number(), "[a-z]{0,9}", ".{0,40}").prop_map(|(number, topic, content)| {
            Body::Record(Record { number, topic, content })
        }),
    ]
}

fn decision() -> impl Strategy<Value = Decision> {
    let member = || key().prop_map(|key| Address::of(&key, 0x7f));
    prop_oneof![
        (member(), name(), any::<u8>()).prop_map(|(member, name, weight)| Decision::Admit {
            member,
            name,
            weight
        }),
        member().prop_map(|member| Decision::Drop { member }),
        member().prop_map(|member| Decision::Void { member }),
        member().prop_map(|member| Decision::Unvoid { member }),
        (any::<u16>(), any::<u64>())
            .prop_map(|(parameter, value)| Decision::Set(Setting { parameter, value })),
    ]
}

fn address_message() -> impl Strategy<Value = AddressMessage> {
    let endpoint = || (any::<IpAddr>(), any::<u16>()).prop_map(|(ip, port)| Endpoint { ip, port });
    let record =
        (key(), endpoint(), number(), signature()).prop_map(|(key, endpoint, at, signature)| {
            let mut hosts = vec![format!("host-{at}.example:6969").parse().expect("it is a host")];
            hosts.extend(endpoint.is_dialable().then_some(HostPort::Ip(endpoint)));
            PeerRecord { key, hosts, signed_at: Timestamp(at), signature }
        });
    let state =
        prop_oneof![Just(PortState::Open), Just(PortState::Closed), Just(PortState::OtherNode)];
    prop_oneof![
        any::<(IpAddr, [u32; 16])>()
            .prop_map(|(yours, digests)| AddressMessage::Summary { yours, digests }),
        any::<u16>().prop_map(|buckets| AddressMessage::Want { buckets }),
        vec(record, 0..4).prop_map(AddressMessage::Records),
        endpoint().prop_map(AddressMessage::Probe),
        (endpoint(), state).prop_map(|(endpoint, state)| AddressMessage::Probed(endpoint, state)),
    ]
}

fn occasion() -> impl Strategy<Value = Occasion> {
    prop_oneof![Just(Occasion::Away), Just(Occasion::Back), Just(Occasion::Test)]
}

fn watch_message() -> impl Strategy<Value = WatchMessage> {
    let time = || number().prop_map(Timestamp);
    let contact = option::of(Just(Contact::parse("https://example.org/a").expect("it is one")));
    prop_oneof![
        (key(), time()).prop_map(|(member, lost_at)| WatchMessage::Search { member, lost_at }),
        (key(), time(), any::<[bool; 2]>(), signature()).prop_map(
            |(member, at, [is_leaving, can_tell], signature)| {
                WatchMessage::LifeSign(LifeSign { member, at, is_leaving, can_tell, signature })
            }
        ),
        (contact, vec(key(), 0..=WATCHERS_MAX), time(), time()).prop_map(
            |(contact, watchers, muted_until, tested_at)| {
                WatchMessage::Entrust(WatcherAssignment {
                    contact,
                    watchers,
                    muted_until,
                    tested_at,
                })
            }
        ),
        (key(), occasion(), time(), key(), signature()).prop_map(
            |(member, occasion, at, by, signature)| {
                WatchMessage::Told(Told { member, occasion, at, by, signature })
            }
        ),
    ]
}

pub fn tx() -> impl Strategy<Value = Tx> {
    (number().prop_map(Round), key(), body(), signature())
        .prop_map(|(round, sender, body, signature)| Tx { round, sender, body, signature })
}

pub fn header() -> impl Strategy<Value = SignedHeader> {
    let place = (number(), number(), slot(), number());
    let content = (hash(), hash(), seal_index(), hash(), option::of(hash()), key());
    (place, content, signature()).prop_map(|(place, content, signature)| {
        let (height, round, slot, timestamp) = place;
        let (previous, messages_root, index, checkpoint, reveal, forger) = content;
        let header = Header {
            height: Height(height),
            round: Round(round),
            slot,
            timestamp: Timestamp(timestamp),
            previous: BlockHash(previous),
            messages_root,
            seal: SealRef { index, checkpoint },
            reveal,
            forger,
        };
        SignedHeader { header, signature }
    })
}

pub fn block() -> impl Strategy<Value = Block> {
    (header(), vec(tx(), 0..4)).prop_map(|(header, messages)| Block { header, messages })
}

pub fn stored_header() -> impl Strategy<Value = StoredHeader> {
    (header(), number(), seal_index(), hash()).prop_map(|(header, weight, index, checkpoint)| {
        StoredHeader { header, weight, anchor: SealRef { index, checkpoint } }
    })
}

pub fn duty() -> impl Strategy<Value = DutyRecord> {
    let missed = |why| Just(DutyRecord::Missed(why));
    prop_oneof![
        hash().prop_map(|hash| DutyRecord::Forged(BlockHash(hash))),
        missed(MissReason::Clock(ClockDistrust::Stepped)),
        missed(MissReason::Behind),
        missed(MissReason::NotRunning),
    ]
}

pub fn sign_state() -> impl Strategy<Value = SignState> {
    let block = (number().prop_map(Round), slot(), hash().prop_map(BlockHash))
        .prop_map(|(round, slot, hash)| BlockRecord { round, slot, hash });
    let lock = (any::<u32>(), hash()).prop_map(|(view, value)| Lock { view, value });
    let vote = (seal_index(), any::<u32>(), step(), option::of(hash()), option::of(lock))
        .prop_map(|(index, view, step, value, lock)| VoteRecord { index, view, step, value, lock });
    let reason = prop_oneof![
        Just(UnprovenReason::Missing),
        Just(UnprovenReason::Copied),
        Just(UnprovenReason::Elsewhere)
    ];
    let protection = prop_oneof![
        Just(ProtectionState::Proven),
        Just(ProtectionState::New),
        Just(ProtectionState::Waiting),
        reason.prop_map(ProtectionState::Unproven)
    ];
    (option::of(block), option::of(vote), protection).prop_map(|(block, vote, protection)| {
        SignState { block, vote, protection, ..SignState::default() }
    })
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![Just(Step::Propose), Just(Step::Prepare), Just(Step::Commit)]
}

fn seal_index() -> impl Strategy<Value = SealIndex> {
    number().prop_map(SealIndex)
}

pub fn checkpoint() -> impl Strategy<Value = Checkpoint> {
    let digests = (hash(), hash(), hash(), hash(), hash());
    (seal_index(), number(), point(), digests).prop_map(|(index, round, point, digests)| {
        let (history, state, registry, signers, voters) = digests;
        Checkpoint {
            index,
            round: Round(round),
            height: point.height,
            block: point.hash,
            history,
            state,
            registry,
            signers,
            voters,
        }
    })
}

pub fn vote() -> impl Strategy<Value = Vote> {
    let place = (seal_index(), any::<u32>(), step());
    (place, option::of(hash()), key(), signature()).prop_map(|(place, value, voter, signature)| {
        let (index, view, step) = place;
        Vote { index, view, step, value, voter, signature }
    })
}

/// Positions and signatures need not belong together: the codec does not ask.
pub fn quorum() -> impl Strategy<Value = Quorum> {
    (checkpoint(), any::<u32>(), vec(any::<u8>(), 0..4), vec(signature(), 0..3)).prop_map(
        |(checkpoint, view, voters, signatures)| Quorum { checkpoint, view, voters, signatures },
    )
}

fn proposal() -> impl Strategy<Value = Proposal> {
    (vote(), checkpoint(), option::of(quorum())).prop_map(|(vote, checkpoint, prepared)| Proposal {
        vote,
        checkpoint,
        prepared,
    })
}

fn registered() -> impl Strategy<Value = Registered> {
    let place = (key(), any::<[u8; 4]>(), any::<u16>(), any::<u8>());
    let pow = || any::<[u8; 28]>().prop_map(PowAddress);
    (place, pow(), pow(), number()).prop_map(|((key, ip, port, weight), owner, reward, since)| {
        let address = Address::of(&key, 0x7f);
        Registered { address, name: None, ip: ip.into(), port, weight, owner, reward, since }
    })
}

pub fn seal() -> impl Strategy<Value = Seal> {
    let voter = (key(), any::<u8>()).prop_map(|(public_key, weight)| Voter { public_key, weight });
    (quorum(), option::of(vec(registered(), 0..3)), option::of(vec(voter, 0..3)))
        .prop_map(|(certificate, registry, voters)| Seal { certificate, registry, voters })
}

fn tip() -> impl Strategy<Value = Tip> {
    let seal = (seal_index(), hash()).prop_map(|(index, checkpoint)| SealRef { index, checkpoint });
    (point(), number(), slot(), number(), seal, option::of(key())).prop_map(
        |(point, round, slot, weight, seal, forger)| {
            let round = Round(round);
            Tip { point, round, slot, weight, seal, forger }
        },
    )
}

fn reason() -> impl Strategy<Value = ByeReason> {
    prop_oneof![
        Just(ByeReason::Stopping),
        Just(ByeReason::Duplicate),
        Just(ByeReason::Own),
        Just(ByeReason::Full),
        Just(ByeReason::Rotation),
        Just(ByeReason::Timeout),
        Just(ByeReason::Budget),
        Just(ByeReason::Identity),
        Just(ByeReason::Protocol),
        Just(ByeReason::Invalid),
        Just(ByeReason::Promise),
        Just(ByeReason::Banned),
        Just(ByeReason::Probe),
    ]
}

/// Every kind of message, with lists that fit.
pub fn message() -> impl Strategy<Value = PeerMessage> {
    prop_oneof![chain_message(), seal_message()]
}

fn name() -> impl Strategy<Value = Name> {
    "[a-z0-9]{1,20}".prop_map(|text| Name::parse(&text).expect("it is one"))
}

fn join_request() -> impl Strategy<Value = JoinRequest> {
    let voucher = (any::<[u8; 4]>(), any::<u32>(), signature());
    (key(), voucher, key(), name(), signature()).prop_map(
        |(invitation, (inviter, until_hour, signed), applicant, name, signature)| JoinRequest {
            invitation,
            voucher: Voucher { inviter, until_hour, signature: signed },
            applicant,
            name,
            signature,
        },
    )
}

fn join_verdict() -> impl Strategy<Value = JoinVerdict> {
    prop_oneof![
        (name(), any::<bool>()).prop_map(|(name, is_taken)| JoinVerdict::Stands { name, is_taken }),
        Just(JoinVerdict::Member),
        Just(JoinVerdict::Used),
        Just(JoinVerdict::Expired),
        Just(JoinVerdict::NotInvited),
        Just(JoinVerdict::Full),
    ]
}

fn seal_message() -> impl Strategy<Value = PeerMessage> {
    let request = any::<u32>;
    let bits = || vec(any::<u8>(), 0..5);
    prop_oneof![
        proposal().prop_map(|proposal| PeerMessage::Proposal(Box::new(proposal))),
        vote().prop_map(PeerMessage::Vote),
        (seal_index(), any::<u32>(), bits(), bits()).prop_map(
            |(index, view, prepares, commits)| {
                PeerMessage::WantVotes { index, view, prepares, commits }
            }
        ),
        vec(vote(), 0..4).prop_map(PeerMessage::Votes),
        quorum().prop_map(|quorum| PeerMessage::Prepared(Box::new(quorum))),
        (request(), seal_index())
            .prop_map(|(request, after)| PeerMessage::WantSeals { request, after }),
        (request(), vec(seal(), 0..3))
            .prop_map(|(request, seals)| PeerMessage::Seals { request, seals }),
        (request(), seal_index(), any::<u32>())
            .prop_map(|(request, index, part)| PeerMessage::WantState { request, index, part }),
        join_request().prop_map(|request| PeerMessage::Join(Box::new(request))),
        test_message().prop_map(PeerMessage::Test),
        watch_message().prop_map(|message| PeerMessage::Watch(Box::new(message))),
        (join_verdict(), vec(any::<u8>(), 0..60))
            .prop_map(|(verdict, definition)| PeerMessage::Joined { verdict, definition }),
        address_message().prop_map(PeerMessage::Addresses),
        (request(), any::<u32>(), vec(any::<u8>(), 0..60)).prop_map(
            |(request, bytes_total, bytes)| PeerMessage::State { request, bytes_total, bytes }
        ),
    ]
}

fn chain_message() -> impl Strategy<Value = PeerMessage> {
    let ids = |least| vec(hash().prop_map(TxId), least..5_usize);
    let request = any::<u32>;
    prop_oneof![
        (key(), signature(), any::<u32>()).prop_map(|(key, signature, version)| {
            PeerMessage::Hello(Hello { key, signature, version })
        }),
        number().prop_map(|nonce| PeerMessage::Ping { nonce }),
        (number(), number())
            .prop_map(|(nonce, clock)| PeerMessage::Pong { nonce, clock: Timestamp(clock) }),
        tip().prop_map(PeerMessage::Tip),
        ids(1).prop_map(PeerMessage::Have),
        ids(1).prop_map(PeerMessage::Want),
        vec(tx(), 0..4).prop_map(PeerMessage::Messages),
        (header(), ids(0)).prop_map(|(header, ids)| PeerMessage::NewBlock { header, ids }),
        (request(), vec(point(), 1..5))
            .prop_map(|(request, points)| PeerMessage::WantBodies { request, points }),
        (request(), vec(vec(tx(), 0..3), 1..4))
            .prop_map(|(request, bodies)| PeerMessage::Bodies { request, bodies }),
        (request(), vec(point(), 1..5))
            .prop_map(|(request, locator)| PeerMessage::Find { request, locator }),
        (request(), point()).prop_map(|(request, point)| PeerMessage::Intersect { request, point }),
        (request(), point())
            .prop_map(|(request, above)| PeerMessage::WantHeaders { request, above }),
        (request(), point()).prop_map(|(request, of)| PeerMessage::WantAncestors { request, of }),
        (request(), vec(header(), 0..4))
            .prop_map(|(request, headers)| PeerMessage::Headers { request, headers }),
        request().prop_map(|request| PeerMessage::Gone { request }),
        any::<[u8; 32]>().prop_map(|key| PeerMessage::Cold(ColdMessage::Ask(PublicKey(key)))),
        number().prop_map(|height| PeerMessage::Floor(Height(height))),
        (request(), number()).prop_map(|(request, index)| PeerMessage::Space(
            SpaceMessage::Index { request, index: SealIndex(index) }
        )),
        (request(), number()).prop_map(|(request, from)| PeerMessage::WantPast {
            request,
            question: PastQuestion::Link { from: SealIndex(from) }
        }),
        reason().prop_map(PeerMessage::Bye),
    ]
}

/// A way to corrupt an encoding.
#[derive(Debug, Clone)]
pub enum Damage {
    Flip(prop::sample::Index, u8),
    Cut(prop::sample::Index),
    Insert(prop::sample::Index, u8),
    /// A number is written one byte longer than it needs.
    Lengthen(prop::sample::Index),
    Append(Vec<u8>),
}

pub fn damage() -> impl Strategy<Value = Damage> {
    let place = any::<prop::sample::Index>;
    prop_oneof![
        (place(), 0_u8..8).prop_map(|(at, bit)| Damage::Flip(at, bit)),
        place().prop_map(Damage::Cut),
        (place(), any::<u8>()).prop_map(|(at, byte)| Damage::Insert(at, byte)),
        place().prop_map(Damage::Lengthen),
        vec(any::<u8>(), 1..9).prop_map(Damage::Append),
    ]
}

impl Damage {
    /// Returns a copy of `bytes` with this damage.
    pub fn apply(&self, bytes: &[u8]) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        let place = |at: &prop::sample::Index, bytes: &Vec<u8>| at.index(bytes.len().max(1));
        match self {
            Damage::Append(more) => bytes.extend_from_slice(more),
            Damage::Insert(at, byte) => bytes.insert(place(at, &bytes), *byte),
            _ if bytes.is_empty() => {}
            Damage::Flip(at, bit) => {
                let at = place(at, &bytes);
                bytes[at] ^= 1 << bit;
            }
            Damage::Cut(at) => bytes.truncate(place(at, &bytes)),
            Damage::Lengthen(at) => {
                let at = place(at, &bytes);
                bytes[at] |= 0x80;
                bytes.insert(at + 1, 0);
            }
        }
        bytes
    }
}

//! Certificates that are fetched, forged, of a network that has split, or against a listed
//! checkpoint.

mod listed;

use std::rc::Rc;

use super::{AddSealResult, Certificates, CheckedPage, SealError};
use crate::contract::event::{Blame, PeerId};
use crate::contract::event_context::EventContext;
use crate::contract::note::Ruling;
use crate::contract::tables::{Table, index_key};
use crate::fetch::serve;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::p2p::peers::Peers;
use crate::rules::quorum::{Electorate, QuorumError};
use crate::rules::sealed::Anchor;
use crate::types::checkpoint::{Checkpoint, Voter, voters_digest};
use crate::types::clock::{Height, Round, SealIndex, Slot};
use crate::types::hash::{BlockHash, Hash, hash};
use crate::types::message::{ByeReason, PeerMessage, STATE_PART_BYTES, Tip};
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};
use crate::types::seal::Seal;

const FOUNDERS: u8 = 7;
const ANSWER_MS: u64 = 15_000;

/// A row of seals, and who votes on the next one. Their blocks do not exist: here nobody looks at
/// one.
struct SealChain {
    seals: Vec<Seal>,
    last: Checkpoint,
    electorate: Electorate,
}

fn network() -> Rc<Network> {
    fixture::network(FOUNDERS, &[])
}

fn voters(network: &Network, numbers: &[u8]) -> Vec<Voter> {
    let voter = |number: &u8| Voter { public_key: fixture::key(*number).public(), weight: 1 };
    let mut voters: Vec<Voter> = numbers.iter().map(voter).collect();
    voters.sort_by_key(|voter| network.address_of(&voter.public_key));
    voters
}

impl SealChain {
    fn new(builder: &ChainBuilder) -> SealChain {
        let genesis = Anchor::genesis(&builder.network).state;
        let last = genesis.checkpoint(SealIndex(0), Height(0), BlockHash(Hash([0; 32])));
        SealChain { seals: Vec::new(), last, electorate: Electorate::new(&genesis.voters) }
    }

    /// The next checkpoint; `about` makes it differ from others of its index.
    fn next(&self, about: &str) -> Checkpoint {
        let index = self.last.index + 1;
        let block = BlockHash(hash("block", &[about.as_bytes(), &index.to_be_bytes()]));
        Checkpoint {
            index,
            round: Round(index.0),
            height: Height(3 * index.0),
            block,
            state: block.0,
            signers: self.last.voters,
            ..self.last
        }
    }

    /// Adds a seal with the votes of all voters. `next` are the voters on the seal after it, if
    /// they change.
    fn push(
        &mut self,
        builder: &ChainBuilder,
        mut checkpoint: Checkpoint,
        next: Option<Vec<Voter>>,
    ) {
        if let Some(voters) = &next {
            checkpoint.voters = voters_digest(voters);
        }
        let next = next.unwrap_or_default();
        let seal = builder.seal(&self.last, &self.electorate, checkpoint, &[], &next);
        if seal.voters.is_some() {
            self.electorate = Electorate::new(&next);
        }
        self.last = checkpoint;
        self.seals.push(seal);
    }

    /// Adds seals. Every third one changes a voter.
    fn grow(&mut self, builder: &ChainBuilder, count: u64, about: &str) {
        for _ in 0..count {
            let checkpoint = self.next(about);
            let other = u8::try_from(1 + checkpoint.index.0 % 50).expect("small");
            let next = [1, 2, 3, 4, 5 + other];
            let next = voters(&builder.network, &next);
            let changes = checkpoint.index.0.is_multiple_of(3);
            self.push(builder, checkpoint, changes.then_some(next));
        }
    }
}

struct Fixture {
    builder: ChainBuilder,
    disk: Disk,
    certificates: Certificates,
    peers: Peers,
    ms: u64,
    /// The last request that we asked: whom, its number, and after which seal.
    question: Option<(PeerId, u32, SealIndex)>,
}

impl Fixture {
    fn new(network: Rc<Network>) -> Fixture {
        let (builder, disk) = (ChainBuilder::new(network), Disk::default());
        let certificates = open(&builder, &disk).expect("an empty disk");
        Fixture { peers: builder.peers(), certificates, builder, disk, ms: 1_000, question: None }
    }

    fn event<T>(
        &mut self,
        act: impl FnOnce(&mut Fixture, &mut EventContext) -> T,
    ) -> (T, Vec<(PeerId, PeerMessage)>) {
        let disk = std::mem::take(&mut self.disk);
        let network = self.builder.network.clone();
        let mut ctx = fixture::event_context(&network, self.ms, &disk);
        let done = act(self, &mut ctx);
        self.certificates.tick(&mut ctx, &mut self.peers);
        for gone in self.peers.take_closed() {
            let owes = self.certificates.on_disconnected(gone.peer.id);
            self.peers.left(&gone, owes);
        }
        let sent = fixture::sent(&mut ctx);
        self.question = asked(&sent).or(self.question);
        let batch = ctx.db.into_batch();
        self.disk = disk;
        self.disk.write(batch);
        (done, sent)
    }

    fn add(&mut self, seal: &Seal) -> AddSealResult {
        self.event(|test, ctx| test.certificates.add(ctx, seal.clone())).0
    }

    /// A peer connects and shows a seal of this index that we do not know. Returns what we ask
    /// because of it.
    fn join(&mut self, number: u8, index: SealIndex) -> Option<(PeerId, u32, SealIndex)> {
        self.join_with(number, SealRef { index, checkpoint: Hash([0; 32]) })
    }

    /// A peer connects and shows this seal. Returns what we ask because of it.
    fn join_with(&mut self, number: u8, seal: SealRef) -> Option<(PeerId, u32, SealIndex)> {
        let id = u64::from(number);
        let (_, sent) = self.event(|test, ctx| {
            assert!(test.builder.connect(&mut test.peers, ctx, id, number, true));
            let point = Point { height: Height(0), hash: BlockHash(Hash([0; 32])) };
            let (round, slot) = (Round(0), Slot(0));
            let tip = Tip { point, round, slot, weight: 0, seal, forger: None };
            test.peers.peer_mut(PeerId(id)).expect("connected").tip = Some(tip);
            test.certificates.on_tip_moved();
        });
        asked(&sent)
    }

    /// A peer answers, and the answer is checked. Returns how many events that took, and the
    /// result.
    fn answer(&mut self, from: PeerId, number: u32, seals: &[Seal]) -> (usize, CheckedPage) {
        let (taken, _) = self.event(|test, ctx| {
            test.certificates.receive(ctx, &mut test.peers, from, number, seals)
        });
        if let Err(reason) = taken {
            return (0, CheckedPage { blamed: Some((from, reason)), conflict: None });
        }
        let mut events = 0;
        while self.certificates.has_seals_to_verify() {
            events += 1;
            let (checked, _) =
                self.event(|test, ctx| test.certificates.verify_page(ctx, &mut test.peers));
            if checked != CheckedPage::default() {
                return (events, checked);
            }
        }
        (events, CheckedPage::default())
    }

    /// What we ask after some time.
    fn later(&mut self, ms: u64) -> Option<(PeerId, u32, SealIndex)> {
        self.ms += ms;
        asked(&self.event(|_, _| {}).1)
    }
}

fn open(builder: &ChainBuilder, disk: &Disk) -> Result<Certificates, &'static str> {
    Certificates::open(builder.network.clone(), builder.verifier.clone(), disk)
}

fn asked(sent: &[(PeerId, PeerMessage)]) -> Option<(PeerId, u32, SealIndex)> {
    sent.iter().find_map(|(peer, message)| {
        let PeerMessage::WantSeals { request, after } = message else { return None };
        Some((*peer, *request, *after))
    })
}

#[test]
fn next_seal_with_valid_contents_and_certificate_is_added() {
    let mut test = Fixture::new(network());
    let mut line = SealChain::new(&test.builder);
    line.grow(&test.builder, 4, "a");
    let [first, second, third, fourth] = &line.seals[..] else { panic!("four seals") };
    assert_eq!(test.add(second), AddSealResult::Gap);
    assert_eq!(test.add(first), AddSealResult::Added);
    assert_eq!(test.add(first), AddSealResult::Known);
    assert_eq!(test.add(second), AddSealResult::Added);
    let refused = |why| AddSealResult::Refused(why);
    let mut bad = third.clone();
    bad.voters = None;
    assert_eq!(test.add(&bad), refused(SealError::Contents));
    bad = third.clone();
    bad.voters.as_mut().expect("they change").pop();
    assert_eq!(test.add(&bad), refused(SealError::Contents));
    bad = third.clone();
    bad.certificate.signatures.swap(0, 1);
    assert_eq!(test.add(&bad), refused(SealError::Quorum(QuorumError::Signature)));
    bad = third.clone();
    let founders = Electorate::new(&Anchor::genesis(&test.builder.network).state.voters);
    // 4 of 7 are less than two thirds, 5 are more.
    bad.certificate = test.builder.certificate(third.certificate.checkpoint, &founders, 4);
    assert_eq!(test.add(&bad), refused(SealError::Quorum(QuorumError::Weight)));
    bad.certificate = test.builder.certificate(third.certificate.checkpoint, &founders, 5);
    assert_eq!(test.add(&bad), AddSealResult::Added);
    assert_eq!(test.certificates.electorate().voters().len(), 5, "the third brings voters");
    bad = fourth.clone();
    bad.voters = third.voters.clone();
    assert_eq!(test.add(&bad), refused(SealError::Contents), "what did not change is not brought");
    assert_eq!(test.add(fourth), AddSealResult::Added);
    let again = open(&test.builder, &test.disk).expect("whole");
    assert_eq!(again.last(), test.certificates.last());
    assert_eq!(again.electorate(), test.certificates.electorate());
}

#[test]
fn seal_with_round_or_height_of_the_seal_before_is_refused() {
    let mut test = Fixture::new(network());
    let mut line = SealChain::new(&test.builder);
    line.grow(&test.builder, 1, "a");
    assert_eq!(test.add(&line.seals[0]), AddSealResult::Added);
    let electorate = test.certificates.electorate().clone();
    let last = line.last;
    for same in [
        Checkpoint { round: last.round, ..line.next("b") },
        Checkpoint { height: last.height, ..line.next("b") },
    ] {
        let seal = test.builder.seal(&last, &electorate, same, &[], &[]);
        assert_eq!(test.add(&seal), AddSealResult::Refused(SealError::Order));
    }
}

#[test]
fn damaged_record_is_an_error_at_open() {
    let mut test = Fixture::new(network());
    let mut line = SealChain::new(&test.builder);
    line.grow(&test.builder, 4, "a");
    for seal in &line.seals {
        assert_eq!(test.add(seal), AddSealResult::Added);
    }
    assert!(open(&test.builder, &test.disk).is_ok());
    // Damage the last seal, or the seal that brought its voters.
    for index in [4, 3] {
        let mut disk = test.disk.clone();
        let record =
            disk.entries.get_mut(&(Table::Seals, index_key(SealIndex(index)))).expect("there");
        record.truncate(40);
        assert!(open(&test.builder, &disk).is_err(), "{index}");
    }
}

#[test]
fn newcomer_fetches_all_seals_page_by_page() {
    let mut server = Fixture::new(network());
    let mut line = SealChain::new(&server.builder);
    line.grow(&server.builder, 200, "a");
    for seal in &line.seals {
        assert_eq!(server.add(seal), AddSealResult::Added);
    }
    let mut test = Fixture::new(network());
    test.join_with(2, line.last.seal());
    let mut pages = 0;
    while let Some((peer, number, after)) = test.question.take() {
        let (_, sent) = server.event(|_, ctx| serve::send_seals(ctx, peer, number, after));
        let [(_, PeerMessage::Seals { request, seals })] = &sent[..] else { panic!("{sent:?}") };
        let (events, checked) = test.answer(peer, *request, seals);
        assert_eq!(checked, CheckedPage::default());
        let signatures: usize = seals.iter().map(|it| it.certificate.signatures.len()).sum();
        assert!(events >= signatures.div_ceil(64), "{signatures} in {events} events");
        pages += 1;
        // In the middle of it all the node restarts.
        if pages == 2 {
            test.certificates = open(&test.builder, &test.disk).expect("whole");
            test.later(1);
        }
    }
    assert_eq!(test.certificates.last(), &line.last);
    assert_eq!(test.certificates.electorate().digest(), line.electorate.digest());
    assert_eq!(pages, 4, "64 in each, one of them the last of the page before");
    assert!(test.disk.entries == server.disk.entries, "the same records");
}

#[test]
fn late_peer_is_passed_over_and_another_one_is_asked() {
    let mut test = Fixture::new(network());
    let mut line = SealChain::new(&test.builder);
    line.grow(&test.builder, 2, "a");
    let (first, ..) = test.join(2, SealIndex(2)).expect("it has newer ones");
    assert_eq!((first, test.join(3, SealIndex(2))), (PeerId(2), None), "one at a time");
    let (second, number, _) = test.later(ANSWER_MS).expect("another");
    assert_eq!(second, PeerId(3));
    // An answer that comes too late is ignored, and the peer is not blamed.
    assert_eq!(test.answer(first, number - 1, &line.seals), (0, CheckedPage::default()));
    assert_eq!(test.certificates.last().index, SealIndex(0));
    test.event(|test, ctx| test.peers.on_disconnected(ctx, second, Blame::None));
    let (third, number, after) = test.later(2 * ANSWER_MS).expect("the first one again");
    assert_eq!((third, after), (PeerId(2), SealIndex(0)));
    assert_eq!(test.answer(third, number, &line.seals).1, CheckedPage::default());
    assert_eq!(test.certificates.last().index, SealIndex(2));
}

#[test]
fn peer_with_no_or_other_seals_is_passed_over_and_with_unordered_ones_is_blamed() {
    let mut test = Fixture::new(network());
    let mut line = SealChain::new(&test.builder);
    line.grow(&test.builder, 2, "a");
    let (peer, number, _) = test.join(2, SealIndex(2)).expect("it has newer ones");
    assert_eq!(test.answer(peer, number, &[]).1, CheckedPage::default());
    assert_eq!(test.later(1), None, "nobody else");
    let (peer, number, _) = test.join(3, SealIndex(2)).expect("somebody else");
    assert_eq!(test.answer(peer, number, &line.seals[1..]).1, CheckedPage::default());
    let (peer, number, _) = test.join(4, SealIndex(2)).expect("a third one");
    line.seals.reverse();
    let (_, checked) = test.answer(peer, number, &line.seals);
    assert_eq!(checked.blamed, Some((peer, ByeReason::Invalid)));
}

#[test]
fn peer_is_blamed_for_wrong_certificate_only_after_a_common_seal() {
    let mut test = Fixture::new(network());
    let mut line = SealChain::new(&test.builder);
    line.grow(&test.builder, 5, "a");
    for seal in &line.seals[..2] {
        assert_eq!(test.add(seal), AddSealResult::Added);
    }
    let mut forged = line.seals.clone();
    forged[2].certificate.signatures[1] = forged[3].certificate.signatures[1];
    let (peer, number, after) = test.join(2, SealIndex(5)).expect("it has newer ones");
    assert_eq!(after, SealIndex(1), "our last one too");
    let (_, checked) = test.answer(peer, number, &forged[1..]);
    assert_eq!(checked.blamed, Some((peer, ByeReason::Invalid)));
    assert_eq!(test.certificates.last().index, SealIndex(2));
    // A peer with other voters from the first seal on: nothing shows who is right, so it is not
    // blamed.
    let mut other = SealChain::new(&test.builder);
    let changed = voters(&test.builder.network, &[30, 31, 32, 33]);
    other.push(&test.builder, other.next("b"), Some(changed));
    other.grow(&test.builder, 3, "b");
    let (peer, number, _) = test.join(3, SealIndex(5)).expect("it has newer ones");
    let (_, checked) = test.answer(peer, number, &other.seals[1..]);
    assert_eq!(checked, CheckedPage::default());
    assert_eq!(test.later(1), None, "it is passed over");
    assert_eq!(test.certificates.last().index, SealIndex(2));
}

#[test]
fn halves_with_different_voters_find_their_last_common_seal() {
    let mut test = Fixture::new(network());
    let mut line = SealChain::new(&test.builder);
    line.grow(&test.builder, 1, "a");
    let mut other = SealChain {
        seals: line.seals.clone(),
        last: line.last,
        electorate: line.electorate.clone(),
    };
    line.grow(&test.builder, 3, "a");
    for seal in &line.seals {
        assert_eq!(test.add(seal), AddSealResult::Added);
    }
    // Voters that both sides know sign the first seal after the split. The next ones are signed by
    // others.
    let changed = voters(&test.builder.network, &[30, 31, 32, 33]);
    other.push(&test.builder, other.next("b"), Some(changed));
    (0..4).for_each(|_| other.push(&test.builder, other.next("b"), None));
    let mut asked = test.join(2, SealIndex(6));
    let mut found = None;
    for due in [3, 2, 0].map(SealIndex) {
        let (peer, number, after) = asked.expect("it has newer ones");
        assert_eq!((after, &found), (due, &None), "twice as far back each time");
        let from = usize::try_from(after.0).expect("few");
        let (_, checked) = test.answer(peer, number, &other.seals[from..]);
        assert_eq!(checked.blamed, None);
        found = checked.conflict;
        assert_eq!(test.later(1), None, "it is passed over");
        asked = test.later(60_000);
    }
    let conflict = found.expect("both are well certified");
    assert_eq!((conflict.ruling, &conflict.other), (Ruling::Older, &other.seals[1]));
    assert_eq!(test.certificates.last(), &line.last);
}

#[test]
fn peer_is_asked_when_its_tip_shows_another_seal_for_the_index_of_ours() {
    let mut test = Fixture::new(network());
    let (mut line, mut other) = (SealChain::new(&test.builder), SealChain::new(&test.builder));
    line.grow(&test.builder, 1, "a");
    other.grow(&test.builder, 1, "b");
    assert_eq!(test.add(&line.seals[0]), AddSealResult::Added);
    assert_eq!(test.join_with(2, line.last.seal()), None, "it has the same");
    let (peer, number, _) = test.join_with(3, other.last.seal()).expect("it has another one");
    let (_, checked) = test.answer(peer, number, &other.seals);
    assert_eq!(checked.conflict.map(|conflict| conflict.ruling), Some(Ruling::Halts));
    assert_eq!(test.later(1), None, "it is not asked again at once");
}

#[test]
fn second_checkpoint_halts_for_the_newest_seal_and_is_only_recorded_for_older_ones() {
    let mut test = Fixture::new(network());
    let mut line = SealChain::new(&test.builder);
    line.grow(&test.builder, 1, "a");
    let first =
        SealChain { seals: Vec::new(), last: line.last, electorate: line.electorate.clone() };
    line.grow(&test.builder, 1, "a");
    let mut other = first;
    other.grow(&test.builder, 2, "b");
    assert_eq!(test.add(&line.seals[0]), AddSealResult::Added);
    assert_eq!(test.add(&line.seals[1]), AddSealResult::Added);
    let (peer, number, _) = test.join(2, SealIndex(3)).expect("it has newer ones");
    let (_, checked) = test.answer(peer, number, &other.seals);
    let conflict = checked.conflict.expect("both are well certified");
    assert_eq!(conflict.ruling, Ruling::Halts);
    assert_eq!((&conflict.held, &conflict.other), (&line.last, &other.seals[0]));
    assert_eq!(checked.blamed, None, "who tells us did nothing wrong");
    line.grow(&test.builder, 1, "a");
    assert_eq!(test.add(&line.seals[2]), AddSealResult::Added);
    let AddSealResult::Conflict(conflict) = test.add(&other.seals[0]) else { panic!("a conflict") };
    assert_eq!(conflict.ruling, Ruling::Older);
    let mut weak = other.seals[0].clone();
    weak.certificate =
        test.builder.certificate(other.seals[0].certificate.checkpoint, &line.electorate, 2);
    assert!(matches!(test.add(&weak), AddSealResult::Refused(_)), "old keys need a quorum too");
}

#[test]
fn sealed_state_is_served_in_parts() {
    let mut test = Fixture::new(network());
    let whole: Vec<u8> = (0..=255).cycle().take(STATE_PART_BYTES + 10).collect();
    test.disk.entries.insert((Table::States, index_key(SealIndex(7))), whole.clone());
    let mut part = |index, part| {
        let (_, sent) = test
            .event(|_, ctx| ctx.out.send(PeerId(2), serve::state_part(&ctx.db, 1, index, part)));
        sent.into_iter().next().expect("an answer").1
    };
    let mut got = Vec::new();
    for number in 0..2 {
        let PeerMessage::State { bytes_total, bytes, .. } = part(SealIndex(7), number) else {
            panic!("a part")
        };
        assert_eq!(bytes_total as usize, whole.len());
        got.extend(bytes);
    }
    assert!(got == whole);
    for (index, number) in [(7, 2), (7, u32::MAX), (8, 0)] {
        assert!(
            matches!(part(SealIndex(index), number), PeerMessage::Gone { .. }),
            "{index} {number}"
        );
    }
}

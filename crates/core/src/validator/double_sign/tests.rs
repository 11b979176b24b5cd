//! Shows the node signatures of its own key, and checks what it concludes: nothing, that its sign
//! state is incomplete, or that another node has its key.

use std::rc::Rc;

use crate::contract::event::{Output, StopReason};
use crate::contract::event_context::EventContext;
use crate::contract::note::{ClockDistrust, ForeignSignature, Note};
use crate::contract::status::SignProtection;
use crate::contract::tables::{DutyRecord, StoredHeader, Table, duty_key, point_key};
use crate::fixture::{self, Disk};
use crate::rules::quorum::Electorate;
use crate::types::block::genesis;
use crate::types::checkpoint::{Checkpoint, Voter};
use crate::types::clock::{Height, Round, SealIndex, Slot, Timestamp};
use crate::types::codec;
use crate::types::hash::{BlockHash, Hash};
use crate::types::header::{Header, SignedHeader};
use crate::types::key::{SecretKey, Verifier};
use crate::types::message::PeerMessage;
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};
use crate::types::seal::{Quorum, Step, Vote};
use crate::types::sign::{
    BlockRecord, Lock, ProtectionState, SignRecord, SignState, UnprovenReason, VoteRecord,
};
use crate::types::tx::{Body, Tx};

use super::{DoubleSignProtection, ListeningInputs, NewcomerSeal};

const OWN: u8 = 1;
/// The round in which the node of these tests starts, in its slot 5.
const START: u64 = 10;

struct Fixture {
    network: Rc<Network>,
    verifier: Verifier,
    double_sign: DoubleSignProtection,
    signed: SignState,
    inputs: ListeningInputs,
}

/// The outputs of an event.
#[derive(Debug, Default, PartialEq)]
struct Outcome {
    guarded: Option<SignState>,
    notes: Vec<Note>,
    stop: Option<StopReason>,
}

impl Fixture {
    fn new(signed: SignState) -> Fixture {
        Fixture::on(fixture::network(2, &[]), &Disk::default(), signed)
    }

    /// A node that starts now, and has looked at its clock once.
    fn on(network: Rc<Network>, disk: &Disk, mut signed: SignState) -> Fixture {
        let verifier = Verifier::default();
        let own = fixture::key(OWN).public();
        let tip = genesis(&network);
        let double_sign = DoubleSignProtection::open(
            own,
            network.clone(),
            verifier.clone(),
            &tip,
            &mut signed,
            &SignState::default(),
            disk,
        );
        let inputs = ListeningInputs {
            built: Timestamp(0),
            distrust: None,
            can_hear_peers: true,
            has_substitute: false,
            sealed_round: None,
            is_behind: false,
            newcomer: None,
        };
        Fixture { network, verifier, double_sign, signed, inputs }
    }

    /// Handles one event at the beginning of a slot: does `act`, and then calls `tick`, as the node
    /// does.
    fn event(
        &mut self,
        at: (u64, u32),
        act: impl FnOnce(&mut DoubleSignProtection, &mut EventContext, &mut SignState),
    ) -> Outcome {
        let start = self.network.clock.start_of(Round(at.0), Slot(at.1));
        let disk = Disk::default();
        let ms = start.since(self.network.clock.origin) + 1;
        let mut ctx = fixture::event_context(&self.network, ms, &disk);
        act(&mut self.double_sign, &mut ctx, &mut self.signed);
        self.double_sign.tick(&mut ctx, &self.inputs, &mut self.signed);
        let mut outcome = Outcome::default();
        for output in ctx.out.take(ctx.db.into_batch()) {
            match output {
                Output::Guard(SignRecord::Correction(state)) => outcome.guarded = Some(state),
                Output::Note(note) => outcome.notes.push(note),
                Output::Stop(reason) => outcome.stop = Some(reason),
                Output::Guard(_)
                | Output::Persist(_)
                | Output::Send { .. }
                | Output::Dial { .. }
                | Output::DialMember { .. }
                | Output::Punch { .. }
                | Output::OpenRelay { .. }
                | Output::DialRelay { .. }
                | Output::Resolve { .. }
                | Output::Close { .. }
                | Output::Reply { .. }
                | Output::Append(_)
                | Output::Flush
                | Output::Intake => panic!("double_sign only watches: {output:?}"),
            }
        }
        assert!(outcome.guarded.is_none_or(|state| state == self.signed), "on disk as in memory");
        outcome
    }

    fn look(&mut self, at: (u64, u32)) -> Outcome {
        self.event(at, |_, _, _| {})
    }

    fn hear(&mut self, at: (u64, u32), message: &PeerMessage) -> Outcome {
        self.event(at, |double_sign, ctx, signed| {
            double_sign.scan_for_own_signatures(ctx, message, signed);
        })
    }

    fn header(&self, key: &SecretKey, at: (u64, u32), byte: u8) -> SignedHeader {
        let seal = SealRef { index: SealIndex(0), checkpoint: Hash::default() };
        let header = Header {
            height: Height(1),
            round: Round(at.0),
            slot: Slot(at.1),
            timestamp: Timestamp(0),
            previous: BlockHash(Hash::default()),
            messages_root: Hash([byte; 32]),
            seal,
            reveal: None,
            forger: key.public(),
        };
        header.sign(key, &self.network, &self.verifier)
    }

    fn block(&self, at: (u64, u32), byte: u8) -> PeerMessage {
        PeerMessage::NewBlock { header: self.header(&fixture::key(OWN), at, byte), ids: vec![] }
    }

    fn block_record(&self, at: (u64, u32), byte: u8) -> BlockRecord {
        let hash = self.header(&fixture::key(OWN), at, byte).hash();
        BlockRecord { round: Round(at.0), slot: Slot(at.1), hash }
    }

    fn vote(&self, view: u32, step: Step, byte: u8) -> Vote {
        let value = (byte != 0).then_some(Hash([byte; 32]));
        Vote::sign(
            (SealIndex(5), view, step),
            value,
            &fixture::key(OWN),
            &self.network,
            &self.verifier,
        )
    }

    fn heartbeat_of(&self, round: u64) -> PeerMessage {
        let body = Body::Heartbeat { version: 1, commitment: Hash::default(), seal_tag: 1 };
        let key = &fixture::key(OWN);
        PeerMessage::Messages(vec![Tx::sign(
            Round(round),
            body,
            key,
            &self.network,
            &self.verifier,
        )])
    }

    /// Whether a message has an invalid signature under our key.
    fn is_forged(&mut self, at: (u64, u32), message: &PeerMessage) -> bool {
        let mut forged = false;
        self.event(at, |double_sign, ctx, signed| {
            forged = double_sign.scan_for_own_signatures(ctx, message, signed);
        });
        forged
    }
}

fn protection(protection: ProtectionState) -> SignState {
    SignState { protection, ..SignState::default() }
}

fn with_vote(view: u32, step: Step, byte: u8) -> SignState {
    let value = (byte != 0).then_some(Hash([byte; 32]));
    let vote = Some(VoteRecord { index: SealIndex(5), view, step, value, lock: None });
    SignState { vote, ..SignState::default() }
}

#[test]
fn lost_signature_from_before_the_start_is_left_to_the_operator() {
    let notes_for = |from, to: ProtectionState| {
        let mut test = Fixture::new(protection(from));
        test.look((START, 5));
        let outcome = test.hear((START, 6), &test.block((START, 4), 1));
        let block = Some(test.block_record((START, 4), 1));
        assert_eq!(
            outcome.guarded,
            Some(SignState { block, protection: to, ..SignState::default() }),
            "{from:?}"
        );
        assert_eq!(outcome.stop, None);
        let again = test.hear((START, 6), &test.block((START, 4), 1));
        assert_eq!(again, Outcome::default(), "once is enough");
        outcome.notes.len()
    };
    let unproven = ProtectionState::Unproven;
    assert_eq!(notes_for(ProtectionState::Proven, unproven(UnprovenReason::Older)), 1);
    assert_eq!(notes_for(ProtectionState::New, unproven(UnprovenReason::Missing)), 1);
    // The operator knows that the state may be incomplete: it stays as it is.
    assert_eq!(notes_for(ProtectionState::Waiting, ProtectionState::Waiting), 0);
    assert_eq!(notes_for(unproven(UnprovenReason::Copied), unproven(UnprovenReason::Copied)), 0);
}

#[test]
fn own_signature_made_since_the_start_is_from_another_node() {
    for before in [
        ProtectionState::Proven,
        ProtectionState::New,
        ProtectionState::Waiting,
        ProtectionState::Unproven(UnprovenReason::Older),
    ] {
        let mut test = Fixture::new(protection(before));
        test.look((START, 5));
        let outcome = test.hear((START, 6), &test.block((START, 6), 1));
        let signature =
            ForeignSignature::Record(SignRecord::Block(test.block_record((START, 6), 1)));
        assert_eq!(outcome.notes[0], Note::KeyElsewhere { signature }, "{before:?}");
        assert_eq!(outcome.stop, Some(StopReason::KeyElsewhere));
        let state = outcome.guarded.expect("it is remembered before the end");
        assert_eq!(state.protection, ProtectionState::Unproven(UnprovenReason::Elsewhere));
        assert_eq!(state.block, Some(test.block_record((START, 6), 1)));
    }
}

#[test]
fn blocks_that_the_sign_state_covers_change_nothing() {
    let mut test = Fixture::new(SignState::default());
    test.look((START, 5));
    test.signed.block = Some(test.block_record((START, 7), 1));
    for (at, byte) in [((START, 7), 1), ((START, 6), 9), ((START - 1, 18), 1)] {
        assert_eq!(test.hear((START, 8), &test.block(at, byte)), Outcome::default(), "{at:?}");
    }
    // A different block for the slot of the one that we hold is from another node, however old it
    // is.
    let mut test = Fixture::new(SignState::default());
    test.signed.block = Some(test.block_record((START - 2, 7), 1));
    test.look((START, 5));
    let outcome = test.hear((START, 8), &test.block((START - 2, 7), 2));
    assert_eq!(outcome.stop, Some(StopReason::KeyElsewhere));
}

#[test]
fn invalid_foreign_or_untimely_signatures_change_nothing() {
    let mut test = Fixture::new(SignState::default());
    test.look((START, 5));
    let own = test.header(&fixture::key(OWN), (START, 6), 1);
    let mut altered = own.clone();
    altered.header.messages_root = Hash([2; 32]);
    let mut claimed = test.header(&fixture::key(2), (START, 6), 1);
    claimed.header.forger = fixture::key(OWN).public();
    let other = Fixture::on(fixture::network(3, &[]), &Disk::default(), SignState::default());
    let foreign = other.header(&fixture::key(OWN), (START, 6), 1);
    let of_peer = test.header(&fixture::key(2), (START, 6), 1);
    // Two are for slots still to come, by the clock of a forger that was ahead. One is for a slot
    // in which nobody forges.
    let early = test.header(&fixture::key(OWN), (START, 7), 1);
    let last = test.header(&fixture::key(OWN), (u64::MAX, 3), 1);
    let sealing = test.header(&fixture::key(OWN), (START - 1, 19), 1);
    for header in [altered, claimed, foreign, of_peer, early, last, sealing] {
        let message = PeerMessage::Headers { request: 1, headers: vec![header] };
        assert_eq!(test.hear((START, 6), &message), Outcome::default());
    }
    let message = PeerMessage::Headers { request: 1, headers: vec![own] };
    assert_eq!(test.hear((START, 6), &message).stop, Some(StopReason::KeyElsewhere));
}

#[test]
fn vote_unknown_to_the_sign_state_is_judged_by_its_position_and_time() {
    let held = with_vote(3, Step::Prepare, 1);
    // A vote later than the last one that we hold counts as ours from before the start. After two
    // rounds of listening it counts as that of another node.
    let elsewhere = (ProtectionState::Unproven(UnprovenReason::Elsewhere), true);
    let older = (ProtectionState::Unproven(UnprovenReason::Older), false);
    let proven = (ProtectionState::Proven, false);
    for (at, view, step, byte, expected) in [
        (START + 1, 3, Step::Prepare, 1, proven),
        (START + 1, 3, Step::Propose, 2, proven),
        (START + 1, 2, Step::Commit, 2, proven),
        (START + 1, 3, Step::Prepare, 2, elsewhere),
        (START + 1, 3, Step::Prepare, 0, elsewhere),
        (START + 1, 3, Step::Commit, 0, older),
        (START + 2, 4, Step::Propose, 1, older),
        (START + 3, 3, Step::Commit, 0, elsewhere),
        (START + 9, 4, Step::Propose, 1, elsewhere),
    ] {
        let mut test = Fixture::new(held);
        test.look((START, 5));
        let vote = test.vote(view, step, byte);
        for message in [PeerMessage::Vote(vote), PeerMessage::Votes(vec![vote])] {
            let mut test = Fixture::new(held);
            test.look((START, 5));
            let outcome = test.hear((at, 0), &message);
            let found = (test.signed.protection, outcome.stop.is_some());
            assert_eq!(found, expected, "view {view} {step:?} {byte} in round {at}");
            assert_eq!(outcome.guarded.is_some(), found != proven);
        }
    }
}

#[test]
fn unknown_vote_after_a_break_in_listening_counts_as_lost() {
    let mut test = Fixture::new(with_vote(3, Step::Prepare, 1));
    test.look((START, 5));
    test.inputs.can_hear_peers = false;
    test.look((START + 1, 0));
    test.inputs.can_hear_peers = true;
    let outcome = test.hear((START + 5, 0), &PeerMessage::Vote(test.vote(4, Step::Prepare, 2)));
    assert_eq!(
        (test.signed.protection, outcome.stop),
        (ProtectionState::Unproven(UnprovenReason::Older), None)
    );
}

#[test]
fn vote_for_zeros_is_no_contradiction() {
    let mut test = Fixture::new(with_vote(3, Step::Prepare, 0));
    test.look((START, 5));
    let zeros = Vote { value: Some(Hash::default()), ..test.vote(3, Step::Prepare, 0) };
    assert_eq!(test.hear((START, 6), &PeerMessage::Vote(zeros)), Outcome::default());
    let forged = Vote { value: Some(Hash([7; 32])), ..test.vote(3, Step::Prepare, 0) };
    assert_eq!(test.hear((START, 6), &PeerMessage::Vote(forged)), Outcome::default());
}

#[test]
fn waiting_sign_state_learns_last_vote_and_lock_from_peers() {
    let mut test = Fixture::new(protection(ProtectionState::Waiting));
    test.look((START, 5));
    let lock = |view, byte| Some(Lock { view, value: Hash([byte; 32]) });
    let position = |signed: &SignState| signed.vote.map(|vote| (vote.view, vote.step, vote.lock));
    test.hear((START, 6), &PeerMessage::Vote(test.vote(4, Step::Prepare, 2)));
    assert_eq!(position(&test.signed), Some((4, Step::Prepare, None)));
    test.hear((START, 6), &PeerMessage::Vote(test.vote(2, Step::Commit, 1)));
    assert_eq!(position(&test.signed), Some((4, Step::Prepare, lock(2, 1))));
    // A commit for nil locks nothing, and an earlier commit says nothing new.
    test.hear((START, 6), &PeerMessage::Vote(test.vote(3, Step::Commit, 0)));
    let outcome = test.hear((START, 6), &PeerMessage::Vote(test.vote(1, Step::Commit, 3)));
    assert_eq!(
        (position(&test.signed), outcome),
        (Some((4, Step::Prepare, lock(2, 1))), Outcome::default())
    );
}

#[test]
fn own_vote_is_found_in_a_certificate() {
    let mut test = Fixture::new(SignState::default());
    test.look((START, 5));
    let keys = [fixture::key(3), fixture::key(OWN), fixture::key(4)];
    let voters = keys.each_ref().map(|key| Voter { public_key: key.public(), weight: 1 });
    let electorate = Electorate::new(&voters);
    let checkpoint = Checkpoint {
        round: Round(START),
        height: Height(1),
        ..fixture::checkpoint(SealIndex(5), 1)
    };
    let sign = |at: u16| {
        let (key, position) = (&keys[usize::from(at)], (SealIndex(5), 2, Step::Commit));
        (
            at,
            Vote::sign(position, Some(checkpoint.id()), key, &test.network, &test.verifier)
                .signature,
        )
    };
    let without = Quorum::new(checkpoint, 2, &[sign(0), sign(2)]);
    let with = Quorum::new(checkpoint, 2, &[sign(0), sign(1)]);
    let look = |test: &mut Fixture, quorum: &Quorum, step| {
        test.event((START, 6), |double_sign, ctx, signed| {
            double_sign.check_quorum(ctx, quorum, step, &electorate, signed);
        })
    };
    assert_eq!(look(&mut test, &without, Step::Commit), Outcome::default());
    assert_eq!(
        look(&mut test, &with, Step::Prepare),
        Outcome::default(),
        "signed for another step"
    );
    look(&mut test, &with, Step::Commit);
    assert_eq!(test.signed.protection, ProtectionState::Unproven(UnprovenReason::Older));
    assert_eq!(test.signed.vote.map(|vote| (vote.index, vote.view)), Some((SealIndex(5), 2)));
}

#[test]
fn heartbeat_that_we_did_not_send_is_from_another_node() {
    for (sent, of, at, stops) in [
        // The heartbeat of the round in which we started, or of the next one, may be ours from
        // before the start.
        (None, START, START, false),
        (None, START + 1, START + 1, false),
        (None, START + 2, START + 2, true),
        (Some(START + 1), START + 2, START + 2, true),
        (Some(START + 2), START + 2, START + 2, false),
        (Some(START + 3), START + 2, START + 3, false),
        // This heartbeat was sent while the clock was far ahead.
        (None, START + 9, START + 2, false),
    ] {
        let mut test = Fixture::new(SignState::default());
        test.look((START, 5));
        test.signed.heartbeat = sent.map(Round);
        let outcome = test.hear((at, 1), &test.heartbeat_of(of));
        assert_eq!(outcome.stop.is_some(), stops, "sent {sent:?}, heard {of} in {at}");
        let PeerMessage::Messages(mut list) = test.heartbeat_of(of) else { panic!("a list") };
        list[0].signature.0[5] ^= 1;
        let mut test = Fixture::new(SignState::default());
        test.look((START, 5));
        assert_eq!(test.hear((at, 1), &PeerMessage::Messages(list)), Outcome::default());
    }
}

#[test]
fn sign_state_is_compared_with_own_blocks_in_the_database_at_start() {
    let maker = Fixture::new(SignState::default());
    let header = |of: u8, at, byte| {
        let header = maker.header(&fixture::key(of), at, byte);
        let anchor = header.header.seal;
        StoredHeader { header, weight: 1, anchor }
    };
    let mut disk = Disk::default();
    for stored in [header(2, (START, 9), 1), header(OWN, (START, 3), 1), header(OWN, (START, 1), 2)]
    {
        let point = Point { height: Height(1), hash: stored.header.hash() };
        disk.entries.insert((Table::Headers, point_key(&point)), codec::encode(&stored));
    }
    let open = |disk: &Disk, signed| Fixture::on(maker.network.clone(), disk, signed).signed;
    let held = |at, byte| {
        let block = Some(maker.block_record(at, byte));
        SignState { block, ..SignState::default() }
    };
    assert_eq!(open(&disk, held((START, 3), 1)).protection, ProtectionState::Proven);
    assert_eq!(open(&disk, held((START, 8), 1)).protection, ProtectionState::Proven);
    let older = open(&disk, held((START, 2), 1));
    assert_eq!(older.protection, ProtectionState::Unproven(UnprovenReason::Older));
    assert_eq!(older.block, held((START, 3), 1).block);
    let other = open(&disk, held((START, 3), 2)).protection;
    assert_eq!(other, ProtectionState::Unproven(UnprovenReason::Elsewhere));
    let new = open(&disk, protection(ProtectionState::New)).protection;
    assert_eq!(new, ProtectionState::Unproven(UnprovenReason::Missing));

    // The database may have lost the block itself, and still have the record that we forged it.
    let mut disk = Disk::default();
    let forged = DutyRecord::Forged(maker.block_record((START, 6), 1).hash);
    let missed = DutyRecord::Missed(crate::contract::note::MissReason::Peers);
    for (slot, record) in [(6, forged), (8, missed)] {
        let key = duty_key(Round(START), Slot(slot));
        disk.entries.insert((Table::Duties, key), codec::encode(&record));
    }
    assert_eq!(open(&disk, held((START, 6), 1)).protection, ProtectionState::Proven);
    let older = open(&disk, held((START, 5), 1));
    assert_eq!(older.protection, ProtectionState::Unproven(UnprovenReason::Older));
    assert_eq!(older.block, held((START, 6), 1).block);
}

#[test]
fn forged_signature_under_own_key_ends_the_scan_of_a_message() {
    let mut test = Fixture::new(protection(ProtectionState::Waiting));
    test.look((START, 5));
    let position = |test: &Fixture| test.signed.vote.map(|vote| vote.view);
    let forged = |view| Vote { value: Some(Hash([9; 32])), ..test.vote(view, Step::Prepare, 1) };
    let (bad, good) = (forged(90), test.vote(91, Step::Prepare, 1));
    let of_peer = Vote { voter: fixture::key(2).public(), ..bad };
    assert!(test.is_forged((START, 6), &PeerMessage::Votes(vec![of_peer, bad, good])));
    assert_eq!(position(&test), None, "what follows is not looked at");
    assert!(test.is_forged((START, 6), &PeerMessage::Vote(bad)));
    assert!(!test.is_forged((START, 6), &PeerMessage::Vote(of_peer)), "not our business");

    // A signature that would tell us nothing new is not verified, and nobody is blamed for it.
    assert!(!test.is_forged((START, 6), &PeerMessage::Vote(good)));
    assert!(!test.is_forged((START, 6), &PeerMessage::Vote(bad)), "of an earlier view");
    let good = test.header(&fixture::key(OWN), (START, 6), 1);
    let mut bad = test.header(&fixture::key(OWN), (START, 4), 1);
    bad.header.messages_root = Hash([2; 32]);
    let headers = PeerMessage::Headers { request: 1, headers: vec![bad.clone(), good.clone()] };
    assert!(test.is_forged((START, 6), &headers));
    assert_eq!(test.signed.block, None);
    assert!(test.is_forged((START, 6), &PeerMessage::NewBlock { header: bad, ids: vec![] }));
    assert!(!test.is_forged((START, 6), &PeerMessage::NewBlock { header: good, ids: vec![] }));
}

#[test]
fn number_of_own_signatures_verified_in_one_message_is_bounded() {
    let mut test = Fixture::new(protection(ProtectionState::Waiting));
    test.look((START, 5));
    let votes = (0..200).map(|view| test.vote(view, Step::Prepare, 1)).collect();
    assert!(!test.is_forged((START, 6), &PeerMessage::Votes(votes)));
    assert_eq!(test.signed.vote.map(|vote| vote.view), Some(15));
}

#[test]
fn sign_state_is_proven_after_two_full_rounds_of_listening() {
    for before in [ProtectionState::New, ProtectionState::Waiting] {
        let mut test = Fixture::new(protection(before));
        let note = Note::SignState { protection: before, record: None };
        assert_eq!(test.look((START, 4)).notes, [note], "why nothing is signed");
        for at in [(START, 5), (START + 1, 0), (START + 2, 0), (START + 2, 19)] {
            assert_eq!(test.look(at), Outcome::default(), "{at:?}");
            let status = test.double_sign.status(&test.signed);
            assert_eq!(status.ready_in, Some(Round(START + 3)));
            let told_apart = match before {
                ProtectionState::New => SignProtection::New,
                _ => SignProtection::Waiting,
            };
            assert_eq!(status.protection, told_apart);
        }
        let outcome = test.look((START + 3, 0));
        let heard = protection(ProtectionState::Proven).closed(Round(START), Slot(19));
        assert_eq!(outcome.guarded, Some(heard), "nothing is known of the time before");
        let (protection, record) = (ProtectionState::Proven, None);
        assert_eq!(outcome.notes, [Note::SignState { protection, record }]);
        assert_eq!(test.look((START + 3, 1)), Outcome::default());
        assert!(test.double_sign.status(&test.signed).proven);
    }
    let mut test = Fixture::new(protection(ProtectionState::Waiting));
    test.look((START, 5));
    test.inputs.is_behind = true;
    assert_eq!(test.look((START + 3, 0)), Outcome::default(), "our blocks may still come");
    test.inputs.is_behind = false;
    assert!(test.look((START + 3, 0)).guarded.is_some());
    let mut test = Fixture::new(protection(ProtectionState::Unproven(UnprovenReason::Older)));
    test.look((START, 5));
    assert_eq!(test.look((START + 99, 0)), Outcome::default(), "time alone heals nothing");
}

#[test]
fn newcomer_signs_at_once_only_by_a_seal_that_was_the_newest_at_its_start() {
    let is_trusted = |signed: SignState, round: u64, change: fn(&mut ListeningInputs)| {
        let mut test = Fixture::new(signed);
        test.inputs.newcomer = Some(NewcomerSeal { round: Round(round), is_confirmed: false });
        change(&mut test.inputs);
        assert_eq!(test.look((START, 4)).guarded, None, "it may have signed the slot of its start");
        let guarded = test.look((START, 5)).guarded;
        let trusted = protection(ProtectionState::Proven).closed(Round(START), Slot(4));
        guarded.inspect(|state| assert_eq!(*state, trusted)).is_some()
    };
    let new = protection(ProtectionState::New);
    assert!(is_trusted(new, START, |_| {}));
    assert!(!is_trusted(new, START - 1, |_| {}));
    assert!(is_trusted(new, START - 1, |it| it.newcomer.as_mut().unwrap().is_confirmed = true));
    assert!(!is_trusted(new, START, |it| it.is_behind = true));
    assert!(!is_trusted(new, START, |it| it.distrust = Some(ClockDistrust::Stepped)));
    assert!(!is_trusted(SignState { heartbeat: Some(Round(1)), ..new }, START, |_| {}));
    assert!(!is_trusted(protection(ProtectionState::Waiting), START, |_| {}));
}

#[test]
fn rounds_without_peers_or_trusted_clock_do_not_count_as_listening() {
    for disturb in
        [(|inputs| inputs.can_hear_peers = false) as fn(&mut ListeningInputs), |inputs| {
            inputs.distrust = Some(ClockDistrust::Stepped)
        }]
    {
        let mut test = Fixture::new(protection(ProtectionState::Waiting));
        let good = test.inputs;
        test.look((START, 5));
        disturb(&mut test.inputs);
        test.look((START + 2, 3));
        assert_eq!(test.double_sign.status(&test.signed).ready_in, None);
        test.inputs = good;
        test.look((START + 2, 4));
        assert_eq!(test.look((START + 4, 19)), Outcome::default());
        assert!(test.look((START + 5, 0)).guarded.is_some());
    }
}

#[test]
fn new_sign_state_is_proven_at_once_before_the_first_round() {
    let network = fixture::network(2, &[("first_round = 0", "first_round = 7")]);
    let first = network.first_round.0;
    for (before, at, built, proven) in [
        (ProtectionState::New, (first - 1, 19), Timestamp(0), true),
        (ProtectionState::New, (first, 0), Timestamp(0), false),
        // The clock is before the build date, so it is known to be wrong.
        (ProtectionState::New, (first - 1, 19), Timestamp(u64::MAX), false),
        // A state that is known to lack something does not become complete by this.
        (ProtectionState::Waiting, (first - 1, 19), Timestamp(0), false),
        (ProtectionState::Unproven(UnprovenReason::Missing), (first - 1, 19), Timestamp(0), false),
    ] {
        let mut test = Fixture::on(network.clone(), &Disk::default(), protection(before));
        test.inputs.built = built;
        test.look(at);
        assert_eq!(test.signed.protection == ProtectionState::Proven, proven, "{before:?} {at:?}");
    }
}

#[test]
fn substitutes_prove_a_sign_state_only_with_a_fresh_seal() {
    for (sealed_round, is_proven) in [(START - 1, false), (START + 1, false), (START + 4, true)] {
        let waiting = SignState { protection: ProtectionState::Waiting, ..SignState::default() };
        let mut test = Fixture::new(waiting);
        (test.inputs.can_hear_peers, test.inputs.has_substitute) = (false, true);
        for round in START..START + 5 {
            test.look((round, 0));
        }
        test.inputs.sealed_round = Some(Round(sealed_round));
        test.look((START + 5, 0));
        assert_eq!(test.signed.protection == ProtectionState::Proven, is_proven, "{sealed_round}");
    }
}

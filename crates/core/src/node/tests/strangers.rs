//! All strangers together make a node send and verify only so much, and honest ones are served
//! meanwhile (`docs/protocol.md` §11). Run with `--nocapture` to see the figures.

mod reader;

use crate::contract::event::{Input, PeerId, Request, RequestId};
use crate::fixture;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, SealIndex, Slot};
use crate::types::message::inquiry::{InquiryMessage, Question};
use crate::types::message::reading::ReadingMessage;
use crate::types::message::restart::RestartMessage;
use crate::types::message::{PeerMessage, Tip, body_max};
use crate::types::seal::Seal;
use reader::{ROUND, Reader, input_of};

const BYTES_PER_SECOND: usize = 300 * 2_048;
const SIGNATURES_PER_SECOND: usize = 150;
/// How long a flood lasts. It may cost two seconds more: one was saved up, and one may be owed.
const SECONDS: usize = 5;

const PONG: u8 = 3;
const HAVE: u8 = 5;
const SEALS: u8 = 23;
const READING: u8 = 110;
const RESTART: u8 = 111;
const INQUIRY: u8 = 112;

fn subscribe() -> Vec<u8> {
    PeerMessage::Reading(ReadingMessage::Subscribe).to_frame()
}

fn want_registry(reader: &Reader) -> Vec<u8> {
    PeerMessage::Reading(ReadingMessage::WantRegistry(reader.registry)).to_frame()
}

fn restart_frame(message: RestartMessage) -> Vec<u8> {
    PeerMessage::Restart(message).to_frame()
}

fn tip_at(checkpoint: &Checkpoint) -> Vec<u8> {
    let (point, round, seal) = (checkpoint.point(), checkpoint.round, checkpoint.seal());
    PeerMessage::Tip(Tip { point, round, slot: Slot(0), weight: 1, seal, forger: None }).to_frame()
}

/// A seal of the founders that follows `before`.
fn seal_after(reader: &Reader, before: &Checkpoint) -> Seal {
    let Checkpoint { index, registry, voters, .. } = *before;
    let next =
        Checkpoint { registry, voters, signers: voters, ..fixture::checkpoint(index + 1, 2) };
    let electorate = reader.node.replica.blocks.certificates().electorate();
    reader.builder.seal(before, electorate, next, &[], &[])
}

fn with_strangers(registered: u16, count: usize) -> (Reader, Vec<PeerId>) {
    let mut reader = Reader::new(registered);
    let strangers: Vec<PeerId> = (0..count).map(|_| reader.connect(false)).collect();
    reader.receive(strangers[0], &subscribe());
    reader.wait(1_000);
    reader.bytes_sent = 0;
    (reader, strangers)
}

/// Each stranger sends these frames four times a second, which its own budget allows.
fn flood(reader: &mut Reader, strangers: &[PeerId], frames: &[Vec<u8>], seconds: usize) {
    for _ in 0..4 * seconds {
        for peer in strangers {
            frames.iter().for_each(|frame| reader.receive(*peer, frame));
        }
        reader.wait(250);
    }
}

/// Frames of a kind, one for each of its variants that decodes from a repeated pattern.
fn samples(kind: u8) -> Vec<Vec<u8>> {
    let of_variant = |variant: u8| {
        // The last two patterns hold a name.
        let patterns = [[0, 0], [1, 1], [1, b'a'], [b'a', 1]].map(|it| it.repeat(200));
        let bodies = (0..400).flat_map(|length| patterns.each_ref().map(|it| &it[..length]));
        let mut frames = bodies.map(|rest| {
            let length = u32::try_from(1 + rest.len()).unwrap().to_be_bytes();
            [&[kind][..], &length, &[variant], rest].concat()
        });
        frames.find(|frame| input_of(PeerId(0), frame).is_some())
    };
    (0..6).filter_map(of_variant).collect()
}

/// The kinds come from the decoder, so a new one is tested as soon as it can be received.
#[test]
fn no_kind_of_frame_causes_work_while_the_budget_is_used_up() {
    let is_known = |kind: &u8| body_max(*kind).is_ok() && !PeerMessage::is_skipped(*kind);
    let (mut reader, strangers) = with_strangers(1_000, 24);
    strangers.iter().for_each(|peer| reader.receive(*peer, &want_registry(&reader)));
    let before = (reader.bytes_sent, reader.checks());
    // Hello and ping are answered at once, and have tests of their own.
    for kind in (PONG..=u8::MAX).filter(is_known) {
        let samples = samples(kind);
        assert!(!samples.is_empty(), "make `samples` find a frame of kind {kind}");
        for (peer, frame) in strangers.iter().zip(samples.iter().cycle()) {
            reader.receive(*peer, frame);
        }
        assert_eq!((reader.bytes_sent, reader.checks()), before, "kind {kind}");
    }
    reader.wait(1_000 * SECONDS as u64);
    assert!((before.0 + 1..=(SECONDS + 2) * BYTES_PER_SECOND).contains(&reader.bytes_sent));
}

#[test]
fn strangers_that_ask_for_the_registry_share_one_budget() {
    let (mut reader, strangers) = with_strangers(1_000, 24);
    let frames = [want_registry(&reader)];
    flood(&mut reader, &strangers, &frames, SECONDS);
    println!("registries: {} bytes in {SECONDS} s", reader.bytes_sent);
    assert!((SECONDS..SECONDS + 2).contains(&(reader.bytes_sent / BYTES_PER_SECOND)));
    reader.receive(strangers[0], &PeerMessage::Ping { nonce: 1 }.to_frame());
    assert_eq!(reader.count(strangers[0], PONG), 1, "a ping overtakes what waits");
}

#[test]
fn strangers_that_send_forged_restarts_share_one_budget() {
    let (mut reader, strangers) = with_strangers(1, 24);
    let mut forged = reader.restart();
    forged.checkpoint.height = Height(9);
    // The answer to the second frame shows that the nine signatures of the first were checked.
    let frames = [restart_frame(RestartMessage::Restart(Box::new(forged))), subscribe()];
    flood(&mut reader, &strangers, &frames, SECONDS);
    let answers = strangers.iter().map(|it| reader.count(*it, READING)).sum::<usize>() - 1;
    // Each stranger may still wait for the answer after its last checked restart.
    let checks = 9 * (answers + strangers.len());
    println!("forged restarts: at most {checks} signatures in {SECONDS} s");
    assert!((SECONDS..SECONDS + 2).contains(&(checks / SIGNATURES_PER_SECOND)));
}

#[test]
fn strangers_that_reconnect_to_send_forged_seals_share_one_budget() {
    let mut reader = Reader::new(1);
    let mut seal = seal_after(&reader, &reader.builder.anchor.checkpoint);
    seal.certificate.signatures.reverse();
    for _ in 0..20 * SECONDS {
        let peer = reader.connect(false);
        reader.receive(peer, &tip_at(&seal.certificate.checkpoint));
        if let Some((asked, request)) = reader.seal_request.take() {
            reader.receive(
                asked,
                &PeerMessage::Seals { request, seals: vec![seal.clone()] }.to_frame(),
            );
        }
        reader.wait(50);
    }
    // Each ban follows a failed batch with all signatures of the seal.
    let checks = reader.node.replica.peers.ban_count() * seal.certificate.signatures.len();
    println!("forged seals: {checks} signatures in {SECONDS} s");
    assert!((1..=(SECONDS + 2) * SIGNATURES_PER_SECOND).contains(&checks));
}

#[test]
fn greeting_of_a_stranger_does_not_grow_with_the_mempool() {
    let mut reader = Reader::new(1);
    for number in 2..=40 {
        let tx = reader.builder.heartbeat(&fixture::key(number), ROUND, 1);
        let request = Request::Submit(Box::new(tx));
        reader.step(Input::Request { id: RequestId(1), request });
    }
    reader.wait(10_000);
    assert!(reader.node.replica.blocks.mempool().waiting().count() >= 39);
    let peer = reader.connect(false);
    println!("greeting: {} bytes", reader.bytes_sent);
    assert_eq!(reader.count(peer, HAVE), 0);
    assert!(reader.bytes_sent < 512);
}

/// The boards come as fast as a node shakes hands, so each is evicted after little over a second.
#[test]
fn reader_answers_200_unregistered_boards_on_their_first_visit() {
    let mut reader = Reader::new(200);
    let ask = PeerMessage::Inquiry(InquiryMessage::Ask(Question::default())).to_frame();
    for _ in 0..200 {
        let board = reader.connect(false);
        reader.receive(board, &subscribe());
        reader.receive(board, &ask);
        reader.receive(board, &want_registry(&reader));
        reader.wait(50);
        assert_eq!((reader.count(board, READING), reader.count(board, INQUIRY)), (2, 1));
    }
}

#[test]
fn board_that_was_off_gets_a_restart_before_the_seals_during_a_flood() {
    let (mut reader, strangers) = with_strangers(1_000, 23);
    let (restart, frames) = (reader.restart(), [want_registry(&reader)]);
    reader.step(Input::Restart(Box::new(restart.clone())));
    flood(&mut reader, &strangers, &frames, SECONDS);
    let board = reader.connect(false);
    reader.sent.insert(board, Vec::new());
    reader.receive(board, &restart_frame(RestartMessage::Want(restart.checkpoint.id())));
    reader.receive(board, &PeerMessage::WantSeals { request: 1, after: SealIndex(0) }.to_frame());
    reader.receive(board, &subscribe());
    reader.wait(250);
    assert_eq!(reader.sent[&board], [RESTART, SEALS, READING]);
}

#[test]
fn flooded_board_takes_a_restart_and_the_next_seal_from_a_stranger() {
    // A peer that has dialled in takes turns with the 23 others. An answer may take 15 s.
    for (is_dialled, wait_ms) in [(true, 0), (false, 4_000)] {
        let (mut board, strangers) = with_strangers(1_000, 23);
        let (restart, frames) = (board.restart(), [want_registry(&board)]);
        let seal = seal_after(&board, &restart.checkpoint);
        flood(&mut board, &strangers, &frames, SECONDS);
        let peer = board.connect(is_dialled);
        board.receive(peer, &restart_frame(RestartMessage::Restart(Box::new(restart))));
        board.receive(peer, &tip_at(&seal.certificate.checkpoint));
        board.wait(wait_ms);
        let (_, request) = board.seal_request.expect("the tip shows a newer seal");
        board.receive(peer, &PeerMessage::Seals { request, seals: vec![seal] }.to_frame());
        board.wait(wait_ms);
        assert_eq!(board.node.replica.blocks.certificates().last().index, SealIndex(2));
    }
}

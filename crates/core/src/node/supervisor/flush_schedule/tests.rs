//! Tests of where flushes and intakes are put among a node's outputs.

use std::rc::Rc;

use super::*;
use crate::contract::event::RequestId;
use crate::contract::tables::{RowKind, Table};
use crate::types::clock::SealIndex;
use crate::types::message::PeerMessage;
use crate::types::seal::Step;
use crate::types::sign::{SignRecord, VoteRecord};

/// A schedule whose node has handled its first event at time 0.
fn running() -> FlushSchedule {
    let mut schedule = FlushSchedule::default();
    assert_eq!(run(&mut schedule, 0, []), "intake");
    schedule
}

fn run<const N: usize>(schedule: &mut FlushSchedule, now: u64, outputs: [Output; N]) -> String {
    let outputs = schedule.rewrite(Monotonic(now), outputs.into());
    outputs.iter().map(kind).collect::<Vec<_>>().join(" ")
}

/// The name of an output's variant in lower case.
fn kind(output: &Output) -> String {
    let text = format!("{output:?}");
    text.chars().take_while(char::is_ascii_alphabetic).collect::<String>().to_lowercase()
}

fn persist(table: Table, key: &[u8], value: Option<&[u8]>) -> Output {
    let block = ((Table::Headers, vec![0; 8]), Some(vec![1]));
    Output::Persist(Batch([block, ((table, key.to_vec()), value.map(Vec::from))].into()))
}

fn block() -> Output {
    persist(Table::Bodies, &[0; 8], Some(&[1]))
}

fn guard() -> Output {
    let vote =
        VoteRecord { index: SealIndex(1), view: 0, step: Step::Prepare, value: None, lock: None };
    Output::Guard(SignRecord::Vote(vote))
}

fn send() -> Output {
    Output::Send { peers: Vec::new(), message: Rc::new(PeerMessage::Ping { nonce: 1 }) }
}

fn reply(answer: Answer) -> Output {
    Output::Reply { id: RequestId(1), answer }
}

#[test]
fn block_leaves_at_once_and_is_flushed_before_the_next_signature() {
    let mut schedule = running();
    assert_eq!(run(&mut schedule, 1, [block(), send()]), "append send");
    assert_eq!(run(&mut schedule, 2, [guard(), send()]), "flush guard send");
    assert_eq!(run(&mut schedule, 3, [guard(), block(), send()]), "guard append send");
}

#[test]
fn acknowledgement_waits_for_a_flush_and_a_fresh_read_does_not() {
    let mut schedule = running();
    assert_eq!(run(&mut schedule, 1, [block(), reply(Answer::Fresh(None))]), "append reply");
    assert_eq!(run(&mut schedule, 2, [reply(Answer::Written(Ok(1)))]), "flush reply");
    assert_eq!(run(&mut schedule, 3, [reply(Answer::Written(Ok(1)))]), "reply");
}

#[test]
fn rows_that_only_this_node_has_are_on_disk_before_anything_leaves() {
    let (number, invitation) = (7_u64.to_be_bytes(), RowKind::Invitation.key(&[1]));
    let (with_text, without_text): (&[u8], &[u8]) = (&[1], &[0]);
    for (table, key, value, expected) in [
        (Table::Outbox, &number[..], Some(with_text), "append flush send"),
        (Table::Outbox, &number, Some(without_text), "append send"),
        (Table::Outbox, &number, None, "append send"),
        (Table::Pool, &number, Some(&[1]), "append flush send"),
        (Table::Duties, &number, Some(&[1]), "append flush send"),
        (Table::OwnRecords, &number, Some(&[1]), "append send"),
        (Table::OwnRecords, &invitation, Some(&[1]), "persist send"),
        (Table::Ballot, &number, Some(&[1]), "persist send"),
        (Table::Endpoints, &number, Some(&[1]), "persist send"),
        (Table::Halt, &number, Some(&[1]), "persist send"),
    ] {
        let outputs = run(&mut running(), 1, [persist(table, key, value), send()]);
        assert_eq!(outputs, expected, "{table:?} {value:?}");
    }
}

#[test]
fn batch_is_flushed_within_a_second_and_taken_in_within_thirty() {
    let mut schedule = running();
    assert_eq!(schedule.due(), None);
    run(&mut schedule, 100, [block()]);
    run(&mut schedule, 500, [block()]);
    assert_eq!(schedule.due(), Some(Monotonic(1_000)));
    assert_eq!(run(&mut schedule, 1_000, [send()]), "send", "the message goes first");
    assert_eq!(run(&mut schedule, 1_100, [send()]), "send flush");
    assert_eq!(schedule.due(), Some(Monotonic(30_000)));
    assert_eq!(run(&mut schedule, 30_000, []), "intake");
    assert_eq!(schedule.due(), None);
}

#[test]
fn lone_batch_after_a_quiet_time_costs_an_intake_and_no_flush() {
    let mut schedule = running();
    assert_eq!(run(&mut schedule, 60_000, [block()]), "append");
    assert_eq!(schedule.due(), Some(Monotonic(60_900)));
    assert_eq!(run(&mut schedule, 60_900, []), "intake");
    assert_eq!(schedule.due(), None);
}

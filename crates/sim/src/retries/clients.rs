//! Clients that repeat their writes with idempotency keys, and the checks of what they were told.

use std::collections::BTreeMap;

use hypernode_core::contract::event::{
    Answer, IdempotencyKey, Request, WriteRefusal, WriteRequest,
};
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::hash::hash;
use hypernode_core::types::rng::Rng;

use crate::world::World;

/// For how long the manual lets a member send a store call. The node's own constant is not used,
/// so that a change of it is noticed.
const STATED_EXPIRY_MS: u64 = 30_000;
/// The longest pause before a client asks again.
const RETRY_PAUSE_MS_MAX: u64 = 8_000;
/// The longest pause before a client asks again although it has its final answer.
const LATE_RETRY_PAUSE_MS_MAX: u64 = 200_000;

/// All writes of a run.
pub(super) struct Clients {
    writes: Vec<Write>,
    rng: Rng,
    retry_count: u64,
}

struct Write {
    host: usize,
    request: WriteRequest,
    /// Whether this is an expiring write, as the store makes them. It is submitted only once.
    is_store_call: bool,
    /// When the host first accepted the write, by its own clock.
    accepted_at: Option<Timestamp>,
    /// The first final answer.
    outcome: Option<Outcome>,
    is_waiting: bool,
    next_try_at: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Sealed { number: u64 },
    Expired,
}

impl Clients {
    pub(super) fn new(rng: Rng) -> Clients {
        Clients { writes: Vec::new(), rng, retry_count: 0 }
    }

    /// Makes a few new writes through a host. Some differ only in their keys.
    pub(super) fn add_burst(&mut self, world: &mut World, host: usize) {
        let write_count = 1 + self.rng.below(3);
        for _ in 0..write_count {
            let id = self.writes.len() as u64;
            let is_store_call = self.rng.one_in(3);
            let is_alike = !is_store_call && self.rng.one_in(3);
            let content = if is_alike { "pay".to_owned() } else { format!("text {id}") };
            let kind =
                if is_store_call { IdempotencyKey::expiring } else { IdempotencyKey::Lasting };
            let key = Some(kind(hash("key", &[&id.to_be_bytes()])));
            let request = WriteRequest { topic: "sim".to_owned(), content, number: None, key };
            let mut write = Write {
                host,
                request,
                is_store_call,
                accepted_at: None,
                outcome: None,
                is_waiting: !is_store_call,
                next_try_at: world.now + self.rng.below(RETRY_PAUSE_MS_MAX),
            };
            write.submit(world);
            self.writes.push(write);
        }
    }

    /// Lets each client ask again whose pause is over.
    pub(super) fn tick(&mut self, world: &mut World) {
        let now = world.now;
        for write in self.writes.iter_mut().filter(|write| write.next_try_at <= now) {
            let number = if write.is_store_call {
                let node = world.hosts[write.host].node();
                node.zip(write.request.key).and_then(|(node, key)| node.record_number_of(&key))
            } else {
                self.retry_count += 1;
                write.submit(world)
            };
            if let Some(number) = number {
                write.note_outcome(world, number);
            }
            let is_eager = write.is_waiting || write.outcome.is_none();
            let pause = if is_eager { RETRY_PAUSE_MS_MAX } else { LATE_RETRY_PAUSE_MS_MAX };
            write.next_try_at = now + self.rng.below(pause);
        }
    }

    /// Makes all clients with retries act as if their answers had been lost.
    pub(super) fn retry_all(&mut self) {
        for write in &mut self.writes {
            write.is_waiting = !write.is_store_call;
            write.next_try_at = 0;
        }
    }

    pub(super) fn are_done(&self) -> bool {
        !self.writes.iter().any(|write| write.is_waiting)
    }

    pub(super) fn counts(&self) -> [(&'static str, u64); 3] {
        let expired = self.writes.iter().filter(|write| write.outcome == Some(Outcome::Expired));
        [
            ("writes", self.writes.len() as u64),
            ("retries", self.retry_count),
            ("expired_calls", expired.count() as u64),
        ]
    }

    /// Checks that each record of the longest final chain belongs to exactly one write, and that
    /// it is what that write's client was told.
    pub(super) fn check(&self, world: &mut World) {
        let mut records = final_records(world);
        let mut wrong = Vec::new();
        for write in &self.writes {
            let text = &write.request.content;
            let mut alike = records
                .iter()
                .filter(|((host, _), (sealed_text, _))| *host == write.host && sealed_text == text);
            let found = match write.outcome {
                Some(Outcome::Sealed { number }) => alike.find(|((_, other), _)| *other == number),
                Some(Outcome::Expired) | None => alike.next(),
            };
            let mut round = None;
            if let Some((&key, &(_, sealed_round))) = found {
                records.remove(&key);
                round = Some(sealed_round);
            }
            if let Some(what) = write.find_fault(world, round) {
                wrong.push((write.host, format!("{text:?} {what}")));
            }
        }
        for ((host, number), (text, _)) in records {
            wrong.push((host, format!("{text:?} is sealed a second time, as record {number}")));
        }
        for (host, what) in wrong.into_iter().take(3) {
            world.checks.blame(world.now, host, what);
        }
    }
}

impl Write {
    /// Sends the request, and returns the record's number if the host has accepted it.
    fn submit(&mut self, world: &mut World) -> Option<u64> {
        match world.request_blocking(self.host, Request::Write(Box::new(self.request.clone())))? {
            Answer::Written(Ok(number)) => {
                self.accepted_at.get_or_insert(world.hosts[self.host].clock.now(world.now).wall);
                Some(number)
            }
            Answer::Written(Err(WriteRefusal::NotReady | WriteRefusal::Share)) => None,
            other => {
                let what = format!("answers {:?} with {other:?}", self.request.content);
                world.checks.report_violation(world.now, Some(self.host), what);
                None
            }
        }
    }

    /// Asks the host what has become of the record. A final answer must never change.
    fn note_outcome(&mut self, world: &mut World, number: u64) {
        let host = &world.hosts[self.host];
        let outcome = match host.node() {
            Some(node) if node.is_sealed_record(&host.disk, number) => Outcome::Sealed { number },
            Some(node) if node.is_expired_record(&host.disk, number) => Outcome::Expired,
            Some(_) | None => return,
        };
        self.is_waiting = false;
        let first = *self.outcome.get_or_insert(outcome);
        if first != outcome {
            let what = format!("calls {:?} {first:?}, and later {outcome:?}", self.request.content);
            world.checks.report_violation(world.now, Some(self.host), what);
        }
    }

    /// What is wrong if a block of `round` has this write, or if no block has it.
    fn find_fault(&self, world: &World, round: Option<Round>) -> Option<&'static str> {
        let clock = world.participants.network.clock;
        let expiry = self.accepted_at.and_then(|at| clock.at(at.plus(STATED_EXPIRY_MS)));
        let last_round = expiry.map(|(round, _)| round.next());
        match (self.outcome, round) {
            (Some(Outcome::Sealed { .. }), None) => Some("was called sealed, and is missing"),
            (Some(Outcome::Expired), Some(_)) => Some("was called expired, and is sealed"),
            _ if self.is_store_call && round > last_round => Some("is sealed after its end"),
            _ if self.is_waiting => Some("gets no final answer"),
            _ => None,
        }
    }
}

/// The text and the block's round of each final record that is not empty, by host and number.
fn final_records(world: &World) -> BTreeMap<(usize, u64), (String, Round)> {
    let heights = world.hosts.iter().map(|host| host.node().map(|node| node.sealed_height()));
    let (height, tip) =
        heights.zip(&world.checks.tips).max_by_key(|(height, _)| *height).expect("it has hosts");
    let mut records = BTreeMap::new();
    for block in world.checks.oracle.chain(&tip.hash) {
        let is_final = Some(block.point.height) <= height;
        if !is_final {
            continue;
        }
        for record in block.records.iter().filter(|record| !record.text.is_empty()) {
            let host = world.participants.host_of(&record.sender).expect("only hosts write");
            records.insert((host, record.number), (record.text.clone(), block.round));
        }
    }
    records
}

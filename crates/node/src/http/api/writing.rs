//! The part of the API that writes records: one, or a list.
//!
//! While leases are renewed at this member, the last sixteenth of its quota is kept for them. A
//! request that does not fit the rest is answered in a later round. It waits for two rounds or
//! about two minutes at most, and is refused if that is not enough.

use std::time::Duration;

use hyper::StatusCode;
use hypernode_core::contract::event::{
    Answer, IdempotencyKey, Input, Request, WriteRefusal, WriteRequest,
};
use hypernode_core::node::Node;
use hypernode_core::records::own_records;
use hypernode_core::report::health::Health;
use hypernode_core::report::reasons;
use hypernode_core::search::record::{NewRecord, RecordDocument, WrittenDocument};
use hypernode_core::types::clock::{Slot, words};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_http::timeout;
use hypernode_spaces::batch::URGENT_KEY_PREFIX;
use serde_json::Value;
use smol::Timer;

use super::answer::{ApiResult, ask_core, no_storage_error, ok};
use super::request::{ApiRequest, Query};
use super::service::ApiState;
use super::{ApiContext, ApiError, records};
use crate::engine::Engine;

/// The most records in a list.
const RECORDS_PER_REQUEST_MAX: usize = 1_000;
/// How many rounds a writer waits for a seal. The quota may hold a record back for two rounds.
const SEAL_WAIT_ROUNDS: u64 = 5;
const SEAL_WAIT_MS_MIN: u64 = 30_000;
/// A write waits for a network that begins within this time. Commands give up after ten seconds.
const START_WAIT_MS_MAX: u64 = 6_000;
/// No request waits longer than this for the quota: a little more than two rounds among friends.
pub const QUOTA_WAIT_MS_MAX: u64 = 125_000;

/// The records of one request, which the core has accepted and saved. They may not be sealed yet.
pub struct AcceptedRecords {
    record_numbers: Vec<u64>,
    /// The idempotency key of each record.
    keys: Vec<Option<IdempotencyKey>>,
    is_list_request: bool,
}

/// Whether the query of a write asks to wait for its seal.
pub(crate) fn should_wait_for_seal(query: &Query<'_>) -> Result<bool, ApiError> {
    match query.text("wait")?.as_deref() {
        None => Ok(false),
        Some("sealed") => Ok(true),
        Some(_) => Err(ApiError::bad_query("the only value of wait is sealed")),
    }
}

/// How long a writer waits for a seal.
pub(crate) fn seal_wait_ms(context: &ApiContext) -> u64 {
    (SEAL_WAIT_ROUNDS * context.engine.borrow().network().clock.round_ms()).max(SEAL_WAIT_MS_MIN)
}

/// How long a request may wait for the quota of a later round. `None` if it must not wait.
///
/// Usually the core queues the records of two rounds. While leases are renewed it takes only those
/// of this round, because a renewal could not pass the others. So their requests wait instead.
pub(crate) fn quota_wait_ms(context: &ApiContext, key: Option<&[u8]>) -> Option<u64> {
    let engine = context.engine.borrow();
    let node = engine.node().ok()?;
    let may_wait = node.is_quota_reserved(context.clock.now())
        && !node.are_own_records_refused()
        && !is_urgent(key);
    // The extra second allows for `retry_after`, which is rounded up.
    may_wait.then(|| (2 * engine.network().clock.round_ms() + 1_000).min(QUOTA_WAIT_MS_MAX))
}

fn is_urgent(key: Option<&[u8]>) -> bool {
    key.is_some_and(|key| key.starts_with(URGENT_KEY_PREFIX.as_bytes()))
}

/// Checks and writes the records in a request's body, all or none. `key` is the header
/// `Idempotency-Key`.
pub(crate) async fn write(
    request: &ApiRequest<'_>,
    key: Option<&[u8]>,
) -> Result<AcceptedRecords, ApiError> {
    let ApiRequest { client, body, .. } = request;
    let context = request.context();

    // The body is a list if its first visible character is a bracket. Skipping all other bytes finds
    // that in UTF-16, too, and behind a byte order mark.
    let is_list = body.iter().find(|byte| byte.is_ascii_graphic()) == Some(&b'[');
    let list = if is_list {
        parse_records(request.parse_json_body("bad_record")?)?
    } else {
        vec![request.parse_json_body("bad_record")?]
    };

    for record in &list {
        client.access.check_may_write_record(record)?;
    }
    check_records(context, &list, is_list)?;

    let expires = match request.query.number("expires") {
        None | Some(0) => false,
        Some(1) => true,
        Some(_) => return Err(ApiError::bad_query("expires is 0 or 1")),
    };
    if expires && key.is_none() {
        return Err(ApiError::bad_query("expires needs an Idempotency-Key"));
    }

    if is_urgent(key) {
        context.engine.borrow_mut().tell(Input::UrgentCalls);
    }

    let mut writes = Vec::with_capacity(list.len());
    for (position, NewRecord { topic, content, number }) in (0..).zip(list) {
        let key = key.map(|key| record_key(key, position, expires));
        writes.push(WriteRequest { topic, content, number, key });
    }
    submit(context, writes, is_list).await
}

/// The idempotency key of the record at `position` in a request. Each record needs a key of its
/// own, so the later ones mix in their position.
fn record_key(request_key: &[u8], position: u32, expires: bool) -> IdempotencyKey {
    let key = match position {
        0 => idempotency_key(request_key),
        _ => hash("order of a list", &[&position.to_be_bytes(), request_key]),
    };
    if expires { IdempotencyKey::expiring(key) } else { IdempotencyKey::from(key) }
}

/// Waits for the network's first round, if that is about to begin. Scripts write to a devnet as
/// soon as it answers, which is a moment before that round.
async fn wait_for_imminent_start(context: &ApiContext) {
    let wait_ms = context.engine.borrow().network().clock.origin.since(context.clock.now().wall);
    if (1..=START_WAIT_MS_MAX).contains(&wait_ms) {
        Timer::after(Duration::from_millis(wait_ms)).await;
    }
}

/// What the core keeps of the idempotency key of a single record.
pub(crate) fn idempotency_key(key: &[u8]) -> Hash {
    hash("order", &[key])
}

/// Submits records to the core, which writes all or none.
pub async fn submit(
    context: &ApiContext,
    writes: Vec<WriteRequest>,
    is_list_request: bool,
) -> Result<AcceptedRecords, ApiError> {
    let keys = writes.iter().map(|write| write.key).collect();
    wait_for_imminent_start(context).await;
    match ask_core(context, Request::WriteAll(writes)).await? {
        Answer::WrittenAll(Ok(record_numbers)) => {
            Ok(AcceptedRecords { record_numbers, keys, is_list_request })
        }
        Answer::WrittenAll(Err(why)) => Err(explain_refusal(context, why)),
        _ => Err(no_storage_error()),
    }
}

fn parse_records(list: Vec<Value>) -> Result<Vec<NewRecord>, ApiError> {
    (1..).zip(list).map(|(position, value)| parse_record(position, value)).collect()
}

fn parse_record(position: usize, value: Value) -> Result<NewRecord, ApiError> {
    let why = if value.is_object() {
        match serde_json::from_value(value) {
            Ok(record) => return Ok(record),
            Err(error) => error.to_string(),
        }
    } else {
        r#"expected an object, such as {"content": "hello"}"#.to_owned()
    };
    Err(ApiError::bad_request("bad_record", format!("record {position} of the list: {why}")))
}

/// Checks that the numbers in a list are consecutive, and not used by other texts. The answer to a
/// list has no texts, so the client could not notice a clash itself.
fn check_record_numbers(engine: &Engine, list: &[NewRecord]) -> Result<(), ApiError> {
    let are_consecutive = list
        .windows(2)
        .all(|pair| pair[1].number == pair[0].number.map(|number| number.saturating_add(1)));
    if list[0].number == Some(0) || !are_consecutive {
        let message =
            "the numbers in a list must follow each other, from 1 or higher; or no record has one";
        return Err(ApiError::bad_request("bad_record", message));
    }
    let node = engine.node()?;
    let taken = engine.read(|db| RecordDocument::first_conflicting_number(db, node, list))?;
    if let Some(number) = taken {
        let message = format!("record {number} of this node has another text");
        let action = "give numbers that are free, or none";
        return Err(ApiError::unprocessable("number_taken", message, action));
    }
    Ok(())
}

fn check_records(context: &ApiContext, list: &[NewRecord], is_list: bool) -> Result<(), ApiError> {
    if !is_list && list[0].number == Some(0) {
        return Err(ApiError::not_found("this node has written no record 0"));
    }
    if list.is_empty() {
        return Err(ApiError::unprocessable("empty", "the list is empty", "give a record"));
    }
    if list.len() > RECORDS_PER_REQUEST_MAX {
        let message = format!(
            "the list has {} records, at most {RECORDS_PER_REQUEST_MAX} are possible",
            list.len()
        );
        return Err(ApiError::unprocessable("too_many", message, "send several lists"));
    }

    let engine = context.engine.borrow();
    let node = engine.node()?;
    let state = node.sealed_state();
    for (position, new) in (1..).zip(list) {
        if let Err(mut error) = ApiError::check_record(new, state.rule_set().has_rules_2()) {
            if is_list {
                error.message = format!("record {position} of the list: {}", error.message);
            }
            return Err(error);
        }
    }

    // A list that exceeds the whole quota gets an error of its own, since retrying would never
    // help.
    let bytes: u64 = list.iter().map(|new| own_records::size(&new.topic, &new.content)).sum();
    let bytes_max = own_records::waiting_max(state.record_share(&node.address()));
    if is_list && bytes_max > 0 && bytes > bytes_max {
        let message = format!(
            "the list takes {bytes} bytes in blocks, and at most {bytes_max} may wait for a seal"
        );
        return Err(ApiError::unprocessable("too_many", message, "send shorter lists"));
    }

    if is_list { check_record_numbers(&engine, list) } else { Ok(()) }
}

impl AcceptedRecords {
    pub fn first_number(&self) -> u64 {
        self.record_numbers[0]
    }

    /// Answers at once, and says whether the records are sealed.
    pub fn answer(mut self, context: &ApiContext) -> ApiResult {
        let sealed = self.check_sealed(context)?;
        if self.is_list_request {
            ok("hypernode.written/1", WrittenDocument { numbers: self.record_numbers, sealed })
        } else {
            ok("hypernode.record/1", records::own_record(context, self.first_number())?)
        }
    }

    /// Answers when all records are sealed. After `wait_ms` it answers with 202: the records are
    /// saved, and will be sealed later.
    pub(crate) async fn answer_when_sealed(
        mut self,
        service: &ApiState,
        wait_ms: u64,
    ) -> ApiResult {
        let sealed = async {
            while !self.check_sealed(&service.handle.context)? {
                service.next_seal().await;
            }
            Ok::<_, ApiError>(())
        };
        match timeout(Duration::from_millis(wait_ms), sealed).await.transpose()? {
            Some(()) => service.handle.throttle(|| self.answer_sealed(service)).await,
            None => {
                let (_, json) = self.answer(&service.handle.context)?;
                Ok((StatusCode::ACCEPTED, json))
            }
        }
    }

    /// Like [`Self::answer`], but shares the reading of a block with the other writers of its seal.
    fn answer_sealed(self, service: &ApiState) -> ApiResult {
        if self.is_list_request {
            return ok(
                "hypernode.written/1",
                WrittenDocument { numbers: self.record_numbers, sealed: true },
            );
        }
        let engine = service.handle.engine();
        let node = engine.node()?;
        let waiting = service.places.long_lived_count();
        // If a read fails, what was read ahead is not put back.
        let mut answers = service.sealed_answers.take();
        let record = engine.read(|db| answers.take(db, node, self.first_number(), waiting))?;
        service.sealed_answers.replace(answers);
        match record {
            Some(record) => ok("hypernode.record/1", record),
            None => self.answer(&service.handle.context),
        }
    }

    /// Whether all records are sealed. It updates the numbers of records that the core has
    /// renumbered, and fails if a record has expired.
    fn check_sealed(&mut self, context: &ApiContext) -> Result<bool, ApiError> {
        let engine = context.engine.borrow();
        let node = engine.node()?;
        for (number, key) in self.record_numbers.iter_mut().zip(&self.keys) {
            if let Some(key) = key
                && let Some(present) = node.record_number_of(key)
            {
                *number = present;
            }
        }

        let numbers = &self.record_numbers;
        let (expired, is_sealed) = engine.read(|db| {
            let expired = numbers.iter().find(|number| node.is_expired_record(db, **number));
            let is_sealed = numbers.iter().rev().all(|number| node.is_sealed_record(db, *number));
            (expired, is_sealed)
        })?;
        if let Some(number) = expired {
            let message = format!("record {number} has expired before a block took it");
            let action = "write it with a new key";
            return Err(ApiError::new(StatusCode::GONE, "expired", message, action));
        }
        Ok(is_sealed)
    }
}

/// Why nothing was written, with what the health of the node says about it.
fn explain_refusal(context: &ApiContext, why: WriteRefusal) -> ApiError {
    let engine = context.engine.borrow();
    let now = context.clock.now();
    let clock = engine.network().clock;
    let first_round = engine.network().first_round;
    let next_round =
        clock.at(now.wall).map_or(first_round, |(round, _)| round.next().max(first_round));
    let wait_ms = clock.start_of(next_round, Slot(0)).since(now.wall);
    let mut error = ApiError::refused_record(why, wait_ms.div_ceil(1000));

    // The general text is replaced by the first cause below that applies.
    let (verdict, _) = engine.judge(now);
    let worst = verdict.reasons.first().filter(|reason| reason.health > Health::Healthy);
    match (why, reasons::why_no_seal(&verdict), worst) {
        (WriteRefusal::NotReady, _, _) if next_round == first_round => {
            error.message = format!("the network begins in {}", words(wait_ms));
            error.action = "write then".to_owned();
            error.retry_after = Some(wait_ms.div_ceil(1000));
        }
        (WriteRefusal::NotReady | WriteRefusal::NoMember, _, Some(reason)) => {
            error.message = format!("this node cannot write at present: {}", reason.text);
            // The reason itself says whether anybody still has to admit the node.
            if reason.code.starts_with("join_") {
                "try again once this node takes part".clone_into(&mut error.action);
            }
        }
        (WriteRefusal::NotReady, ..)
            if engine.node().is_ok_and(|node| node.last_record_number().is_none()) =>
        {
            "this node has a new or restored database, and must first learn which of its earlier writes get sealed"
                .clone_into(&mut error.message);
            error.action = format!(
                "try again: that takes about {} from its start",
                words(2 * clock.round_ms())
            );
            error.retry_after = Some(wait_ms.div_ceil(1000));
        }
        (WriteRefusal::Share, ..) if engine.node().is_ok_and(Node::are_own_records_refused) => {
            "the members take no records of this node, because disk space is short"
                .clone_into(&mut error.message);
            "`hypernode status` says where".clone_into(&mut error.action);
        }
        (WriteRefusal::Share, Some(why), _) => {
            error.message = format!("too many texts of this node wait for a seal: {why}");
            error.action = "try again when rounds are sealed again".to_owned();
        }
        _ => {}
    }
    error
}

//! The part of the API that writes records and reads them.

use hypernode_core::contract::event::{Answer, Request, WriteOrder, WriteRefusal};
use hypernode_core::monitor::health::{self, Health};
use hypernode_core::types::clock::{Height, Slot, words};
use hypernode_core::types::hash::hash;
use hypernode_core::types::record::is_topic;

use super::answer::{Answered, ask, failed, no_storage, ok, parse, unreadable};
use super::{ApiContext, ApiError, query};
use crate::shell::http::document::{NewRecord, RecordDocument, RecordsDocument, verdict};

/// Has a record written; its answer comes when the record is on disk. `key` is the header `Idempotency-Key`.
pub async fn write(context: &ApiContext, key: Option<&[u8]>, body: &[u8]) -> Answered {
    let new: NewRecord = parse(body, "bad_record")?;
    ApiError::check_record(&new)?;
    let NewRecord { topic, content, number } = new;
    let key = key.map(|key| hash("order", &[key]));
    let order = WriteOrder { topic, content, number, key };
    match ask(context, Request::Write(Box::new(order))).await? {
        Answer::Written(Ok(number)) => own(context, &number.to_string()),
        Answer::Written(Err(why)) => Err(refusal(context, why)),
        Answer::Submitted(_) | Answer::Voted(_) | Answer::Watched(_) => Err(no_storage()),
    }
}

/// Why nothing was written, with what the health of the node says about it.
fn refusal(context: &ApiContext, why: WriteRefusal) -> ApiError {
    let (engine, now) = (context.engine.borrow(), context.clock.now());
    let (clock, first) = (engine.network().clock, engine.network().first_round);
    let next = clock.at(now.wall).map_or(first, |(round, _)| round.next().max(first));
    let wait_ms = clock.start_of(next, Slot(0)).since(now.wall);
    let mut error = ApiError::refused_record(why, wait_ms.div_ceil(1000));
    let verdict = verdict(engine.status(now).as_ref().map_err(|failure| *failure));
    let worst = verdict.reasons.first().filter(|reason| reason.health > Health::Healthy);
    match (why, health::why_no_seal(&verdict), worst) {
        (WriteRefusal::NotReady, _, _) if next == first => {
            error.message = format!("the network begins in {}", words(wait_ms));
            error.action = "write then".to_owned();
            error.retry_after = Some(wait_ms.div_ceil(1000));
        }
        (WriteRefusal::NotReady | WriteRefusal::NoMember, _, Some(reason)) => {
            error.message = format!("this node cannot write at present: {}", reason.text);
        }
        (WriteRefusal::Share, Some(why), _) => {
            error.message = format!("too many texts of this node wait for a seal: {why}");
            error.action = "try again when rounds are sealed again".to_owned();
        }
        _ => {}
    }
    error
}

/// What members have written: from a height on, before one, or the newest.
pub fn list(context: &ApiContext, query: &str) -> Answered {
    let topic = query::text(query, "topic")?;
    let topic = topic.as_deref();
    if !topic.is_none_or(is_topic) {
        return Err(ApiError::bad("bad_query", "a topic has letters, digits and . - _ / only"));
    }
    let heights = query::numbers_beside(query, &["from", "before"], &["topic"])?;
    let [from, before] = ["from", "before"].map(|name| heights.get(name).copied().map(Height));
    if from.is_some() && before.is_some() {
        return Err(ApiError::bad("bad_query", "from and before exclude each other"));
    }
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let found = engine.read(|db| match before {
        Some(before) => RecordsDocument::before(db, node, topic, before),
        None => RecordsDocument::search(db, node, topic, from),
    });
    ok("hypernode.records/1", found.map_err(unreadable)?)
}

/// A record of this node.
pub fn own(context: &ApiContext, number: &str) -> Answered {
    let bad = || ApiError::bad("bad_number", "the number of a record is a whole number");
    let number = query::number(number).ok_or_else(bad)?;
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    match engine.read(|db| RecordDocument::own(db, node, number)).map_err(unreadable)? {
        Some(document) => ok("hypernode.record/1", document),
        None => Err(ApiError::not_found(format!("this node has written no record {number}"))),
    }
}

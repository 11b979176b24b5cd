//! The part of the API that writes records and reads them.

use std::time::Duration;

use hyper::StatusCode;
use hypernode_core::contract::event::{Answer, Request, WriteOrder, WriteRefusal};
use hypernode_core::monitor::health::{self, Health};
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Height, Slot, words};
use hypernode_core::types::hash::hash;
use hypernode_core::types::network::Network;
use hypernode_core::types::record::is_topic;
use smol::Timer;
use smol::future::FutureExt;

use super::answer::{Answered, ask, failed, no_storage, ok, parse, unreadable};
use super::service::Service;
use super::{ApiContext, ApiError, past, query};
use crate::shell::http::document::{
    NewRecord, Part, RecordDocument, RecordSearch, called, verdict,
};

/// The most records that a query can ask for.
const COUNT_MAX: u64 = 1_000;
/// A writer waits for a seal so many rounds, and at least so long. The quota may keep a record back for two rounds.
const WAIT_ROUNDS: u64 = 5;
const WAIT_MS_MIN: u64 = 30_000;

/// Has a record written; its answer comes when the record is on disk. `key` is the header `Idempotency-Key`.
pub async fn write(context: &ApiContext, key: Option<&[u8]>, body: &[u8]) -> Answered {
    own(context, &order(context, key, body).await?.to_string())
}

/// Whether the query of a write asks to wait for its seal.
pub fn wants_seal(query: &str) -> Result<bool, ApiError> {
    query::numbers_beside(query, &[], &["wait"])?;
    match query::text(query, "wait")?.as_deref() {
        None => Ok(false),
        Some("sealed") => Ok(true),
        Some(_) => Err(ApiError::bad("bad_query", "the only value of wait is sealed")),
    }
}

/// How long a writer waits for a seal.
pub fn seal_wait_ms(context: &ApiContext) -> u64 {
    (WAIT_ROUNDS * context.engine.borrow().network().clock.round_ms()).max(WAIT_MS_MIN)
}

/// Has a record written, and answers when it is sealed. After `wait_ms` the answer is 202: the record is held, and will be sealed.
pub async fn write_and_wait(
    service: &Service,
    key: Option<&[u8]>,
    body: &[u8],
    wait_ms: u64,
) -> Answered {
    let number = order(&service.context, key, body).await?;
    let mut late = Timer::after(Duration::from_millis(wait_ms));
    loop {
        let seal = service.next_seal();
        let record = service.in_turn(|| own_record(&service.context, number)).await?;
        let sealed = async {
            seal.await;
            false
        };
        let is_late = async {
            (&mut late).await;
            true
        };
        if record.sealed || is_late.or(sealed).await {
            let status = if record.sealed { StatusCode::OK } else { StatusCode::ACCEPTED };
            return ok("hypernode.record/1", record).map(|(_, json)| (status, json));
        }
    }
}

/// The number of the new record.
async fn order(context: &ApiContext, key: Option<&[u8]>, body: &[u8]) -> Result<u64, ApiError> {
    let new: NewRecord = parse(body, "bad_record")?;
    ApiError::check_record(&new)?;
    let NewRecord { topic, content, number } = new;
    let key = key.map(|key| hash("order", &[key]));
    let order = WriteOrder { topic, content, number, key };
    match ask(context, Request::Write(Box::new(order))).await? {
        Answer::Written(Ok(number)) => Ok(number),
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
    let known = ["from", "before", "last", "limit", "skip"];
    let numbers = query::numbers_beside(query, &known, &["topic", "prefix", "sender"])?;
    if numbers.contains_key("last") && numbers.contains_key("limit") {
        return Err(ApiError::bad("bad_query", "last and limit exclude each other"));
    }
    let [from, before] = ["from", "before"].map(|name| numbers.get(name).copied().map(Height));
    if numbers.get("skip").is_some_and(|skip| *skip > 0) && from.or(before).is_none() {
        return Err(ApiError::bad("bad_query", "skip needs from or before"));
    }
    let size = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let counted = ["last", "limit"].into_iter().find(|name| numbers.contains_key(name));
    let count = counted.map(|name| query::count(&numbers, name, 1, COUNT_MAX)).transpose()?;
    let part = Part { count: count.map(size), skip: numbers.get("skip").copied().map_or(0, size) };
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let filter = filter(node, engine.network(), query)?;
    let found = engine.read(|db| {
        let search = RecordSearch::new(db, node, &filter);
        match before.is_some() || counted == Some("last") {
            true => search
                .downwards((from.unwrap_or_default(), before.unwrap_or(Height(u64::MAX))), part),
            false => search.upwards(from, part),
        }
    });
    let page = found.map_err(unreadable)?;
    past::require_records(&engine, page.document.searched.from)?;
    ok("hypernode.records/1", page)
}

/// Which records a query asks for.
pub fn filter(node: &Node, network: &Network, query: &str) -> Result<Filter, ApiError> {
    let (topic, prefix) = (query::text(query, "topic")?, query::text(query, "prefix")?);
    if !topic.iter().chain(&prefix).all(|it| is_topic(it)) {
        return Err(ApiError::bad(
            "bad_query",
            "a topic has up to 32 letters, digits and . - _ / only",
        ));
    }
    let address_of = |who: String| {
        let member = called(node.sealed_state().members(), &who).map(|hn| hn.address);
        let of_key = || who.parse().ok().map(|key| network.address_of(&key));
        member.or_else(of_key).or_else(|| Address::parse(&who, network.prefix()).ok()).ok_or_else(
            || {
                let error = ApiError::bad(
                    "bad_query",
                    "the sender is no member's name, no address and no public key",
                );
                ApiError { action: "for a former member, give its address".to_owned(), ..error }
            },
        )
    };
    let sender = query::text(query, "sender")?.map(address_of).transpose()?;
    Ok(Filter { topic, prefix: prefix.filter(|it| !it.is_empty()), sender })
}

/// A record of this node.
pub fn own(context: &ApiContext, number: &str) -> Answered {
    let bad = || ApiError::bad("bad_number", "the number of a record is a whole number");
    ok("hypernode.record/1", own_record(context, query::number(number).ok_or_else(bad)?)?)
}

fn own_record(context: &ApiContext, number: u64) -> Result<RecordDocument, ApiError> {
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let found = engine.read(|db| RecordDocument::own(db, node, number)).map_err(unreadable)?;
    if found.is_none() {
        past::require_records(&engine, Height(1))?;
    }
    found.ok_or_else(|| ApiError::not_found(format!("this node has written no record {number}")))
}

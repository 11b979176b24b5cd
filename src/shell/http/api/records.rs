//! The part of the API that reads records.

use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Height;
use hypernode_core::types::network::Network;
use hypernode_core::types::record::is_topic_of_rules_2;

use super::answer::{Answered, failed, ok, unreadable};
use super::{ApiContext, ApiError, past, query};
use crate::shell::http::document::{Part, RecordDocument, RecordSearch, called};

/// The most records that a query can ask for.
const COUNT_MAX: u64 = 1_000;

/// What members have written: from a height on, before one, or the newest.
pub fn list(context: &ApiContext, query: &str) -> Answered {
    let known = ["from", "before", "last", "limit", "skip", "programs"];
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
        let mut search = RecordSearch::new(db, node, &filter);
        if numbers.get("programs") == Some(&0) {
            search = search.without_programs();
        }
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
    if !topic.iter().chain(&prefix).all(|it| is_topic_of_rules_2(it)) {
        return Err(ApiError::bad(
            "bad_query",
            "a topic has up to 32 letters, digits and . - _ / : only",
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

pub fn own_record(context: &ApiContext, number: u64) -> Result<RecordDocument, ApiError> {
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let found = engine.read(|db| RecordDocument::own(db, node, number)).map_err(unreadable)?;
    if found.is_none() {
        past::require_records(&engine, Height(1))?;
    }
    found.ok_or_else(|| ApiError::not_found(format!("this node has written no record {number}")))
}

//! The part of the API that reads records.

use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::records::own_records;
use hypernode_core::search::record::{RecordDocument, RecordsDocument};
use hypernode_core::search::record_search::{PageRequest, RecordSearch};
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Height;
use hypernode_core::types::network::Network;
use hypernode_core::types::record::is_topic_of_rules_2;
use hypernode_spaces::access::is_batch;
use hypernode_units::short_form::Purpose;

use super::answer::{ApiResult, ok};
use super::request::{ApiRequest, Query, parse_number};
use super::{ApiContext, ApiError, lookup, past};
use crate::documents::find_member;

/// The most records that a query can ask for.
const RECORDS_PER_QUERY_MAX: u64 = 1_000;

/// Lists the records of all members: from a height on, before a height, or the newest.
pub(crate) fn list(request: &ApiRequest<'_>) -> ApiResult {
    if request.query.has_number("last") && request.query.has_number("limit") {
        return Err(ApiError::bad_query("last and limit exclude each other"));
    }
    let [from, before] = ["from", "before"].map(|name| request.query.number(name).map(Height));
    if request.query.number("skip").is_some_and(|skip| skip > 0) && from.or(before).is_none() {
        return Err(ApiError::bad_query("skip needs from or before"));
    }

    let size = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    // Both options give the number of records, but `last` counts from the newest.
    let count_option = ["last", "limit"].into_iter().find(|name| request.query.has_number(name));
    let count = count_option
        .map(|name| request.query.bounded_number(name, 1, RECORDS_PER_QUERY_MAX))
        .transpose()?;
    let part =
        PageRequest { count: count.map(size), skip: request.query.number("skip").map_or(0, size) };

    let engine = request.engine();
    let node = engine.node()?;
    let filter = filter_from_query(node, engine.network(), &request.query)?;
    let page = engine.read(|db| {
        let mut search = RecordSearch::new(db, node, &filter);
        if request.query.number("programs") == Some(0) {
            search = search.without_program_records(is_batch);
        }
        let waiting = (request.query.number("waiting") == Some(1)).then(|| search.list_waiting());
        let page = if before.is_some() || count_option == Some("last") {
            let before = before.unwrap_or(Height(u64::MAX));
            search.search_backward(from.unwrap_or_default(), before, part)
        } else {
            search.search_forward(from, part)
        };
        RecordsDocument { waiting, ..page }
    })?;

    past::require_fetched_records(&engine, page.searched.from)?;
    past::require_unevicted_records(&engine, &filter, page.searched.from)?;
    ok("hypernode.records/1", page)
}

/// Builds a filter from the options `topic`, `prefix` and `sender`.
pub(crate) fn filter_from_query(
    node: &Node,
    network: &Network,
    query: &Query<'_>,
) -> Result<Filter, ApiError> {
    let (topic, prefix) = (query.text("topic")?, query.text("prefix")?);
    if !topic.iter().chain(&prefix).all(|it| is_topic_of_rules_2(it)) {
        return Err(ApiError::bad_query("a topic has up to 32 letters, digits and . - _ / : only"));
    }

    let address_of = |who: String| {
        let who = lookup::expand_member(node, &who, Purpose::Show)?;
        let member = find_member(node.sealed_state().members(), &who).map(|hn| hn.address);
        let of_key = || who.parse().ok().map(|key| network.address_of(&key));
        let address =
            member.or_else(of_key).or_else(|| Address::parse(&who, network.prefix()).ok());
        address.ok_or_else(|| {
            ApiError::bad_query("the sender is no member's name, no address and no public key")
                .with_advice("for a former member, give its whole address")
        })
    };
    let sender = query.text("sender")?.map(address_of).transpose()?;
    Ok(Filter { topic, prefix: prefix.filter(|it| !it.is_empty()), sender })
}

/// Answers with the record of this node whose number is in the path.
pub(crate) fn serve_own_record(request: &ApiRequest<'_>) -> ApiResult {
    let bad = || ApiError::bad_request("bad_number", "the number of a record is a whole number");
    let number = parse_number(request.path_parameter).ok_or_else(bad)?;
    ok("hypernode.record/1", own_record(request.context(), number)?)
}

pub(crate) fn own_record(context: &ApiContext, number: u64) -> Result<RecordDocument, ApiError> {
    let engine = context.engine.borrow();
    let node = engine.node()?;
    let found = engine.read(|db| RecordDocument::own(db, node, number))?;
    if found.is_none() {
        past::require_fetched_records(&engine, Height(1))?;
        if let Some(height) = engine.read(|db| own_records::height_of(db, number))? {
            past::require_unevicted_records(&engine, &Filter::default(), height)?;
        }
    }
    found.ok_or_else(|| ApiError::not_found(format!("this node has written no record {number}")))
}

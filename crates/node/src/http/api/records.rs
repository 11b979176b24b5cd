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
use super::request::{ApiRequest, Query, parse_number, saturating_usize};
use super::{ApiContext, ApiError, lookup, past};
use crate::api_types::find_member;

/// The most records that a query can ask for.
const RECORDS_PER_QUERY_MAX: u64 = 1_000;

/// Lists the records of all members: from a height on, before a height, or the newest.
pub(crate) fn list(request: &ApiRequest<'_>) -> ApiResult {
    if request.query.has_number("last") && request.query.has_number("limit") {
        return Err(ApiError::bad_query("last and limit exclude each other"));
    }
    let from = request.query.number("from").map(Height);
    let before = request.query.number("before").map(Height);
    if request.query.number("skip").is_some_and(|skip| skip > 0) && from.or(before).is_none() {
        return Err(ApiError::bad_query("skip needs from or before"));
    }

    // Both options give the number of records, but `last` counts from the newest.
    let count_option = ["last", "limit"].into_iter().find(|name| request.query.has_number(name));
    let count = match count_option {
        Some(name) => Some(request.query.bounded_number(name, 1, RECORDS_PER_QUERY_MAX)?),
        None => None,
    };
    let skip = request.query.number("skip").map_or(0, saturating_usize);
    let page_request = PageRequest { count: count.map(saturating_usize), skip };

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
            search.search_backward(from.unwrap_or_default(), before, page_request)
        } else {
            search.search_forward(from, page_request)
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
    let topic = query.text("topic")?;
    let prefix = query.text("prefix")?;
    let is_invalid = |text: &str| !is_topic_of_rules_2(text);
    if topic.as_deref().is_some_and(is_invalid) || prefix.as_deref().is_some_and(is_invalid) {
        return Err(ApiError::bad_query("a topic has up to 32 letters, digits and . - _ / : only"));
    }

    let sender = match query.text("sender")? {
        Some(who) => Some(find_sender(node, network, &who)?),
        None => None,
    };
    Ok(Filter { topic, prefix: prefix.filter(|prefix| !prefix.is_empty()), sender })
}

/// The address of a sender that is given as a member's name, a public key or an address.
fn find_sender(node: &Node, network: &Network, who: &str) -> Result<Address, ApiError> {
    let who = lookup::expand_member(node, who, Purpose::Show)?;
    if let Some(member) = find_member(node.sealed_state().members(), &who) {
        return Ok(member.address);
    }
    if let Ok(key) = who.parse() {
        return Ok(network.address_of(&key));
    }
    Address::parse(&who, network.prefix()).map_err(|_| {
        ApiError::bad_query("the sender is no member's name, no address and no public key")
            .with_advice("for a former member, give its whole address")
    })
}

/// Answers with the record of this node whose number is in the path.
pub(crate) fn serve_own_record(request: &ApiRequest<'_>) -> ApiResult {
    let Some(number) = parse_number(request.path_parameter) else {
        return Err(ApiError::bad_request(
            "bad_number",
            "the number of a record is a whole number",
        ));
    };
    ok("hypernode.record/1", own_record(request.context(), number)?)
}

pub(crate) fn own_record(context: &ApiContext, number: u64) -> Result<RecordDocument, ApiError> {
    let engine = context.engine.borrow();
    let node = engine.node()?;
    if let Some(record) = engine.read(|db| RecordDocument::own(db, node, number))? {
        return Ok(record);
    }

    past::require_fetched_records(&engine, Height(1))?;
    if let Some(height) = engine.read(|db| own_records::height_of(db, number))? {
        past::require_unevicted_records(&engine, &Filter::default(), height)?;
    }
    Err(ApiError::not_found(format!("this node has written no record {number}")))
}

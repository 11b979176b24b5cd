//! Reads, writes, deletes and watches keys in plain JSON. Keys and values are texts, and base64
//! only where they are no UTF-8.

use hypernode_kv::messages::{
    Compare, CompareTarget, DeleteRangeRequest, Event, EventType, KeyValue, PutRequest, Query,
    RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse, WatchCreateRequest,
};
use hypernode_kv::{Code, Json, Refusal};
use serde_json::{Value, json};

use super::options::RequestOptions;
use crate::service::{RequestContext, Service};
use crate::wire::invalid_argument_error;

/// The most keys in one answer.
const KEYS_PER_PAGE_MAX: i64 = 300;
const KEYS_PER_PAGE_DEFAULT: i64 = 100;
/// A page gets no further key, or revision, that would bring its JSON beyond this size.
const PAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// A text with more control characters is sent in base64, since JSON takes six bytes for each.
const CONTROL_CHARACTERS_MAX: usize = 48 * 1024;

/// Answers `GET /v1/kv` with one page of keys.
pub(super) async fn list(
    service: &Service,
    context: RequestContext<'_>,
    mut options: RequestOptions,
) -> Result<Value, Refusal> {
    let (mut key, range_end) =
        take_key_range(&mut options)?.unwrap_or_else(|| prefix_range(Vec::new()));
    if let Some(from) = options.take_bytes("from")?
        && !range_end.is_empty()
    {
        key = key.max(from);
    }
    let revision = options.take_number("revision", 1)?.unwrap_or(0);
    let request = RangeRequest { key, range_end, revision, ..RangeRequest::default() };
    let found = read_range(service, context, request, options).await?;
    let (keys, next) = render_page(&found, key_to_json);
    let revision = found.header.map_or(0, |header| header.revision);
    let mut list = json!({ "revision": revision, "count": found.count, "keys": keys });
    if let Some(next) = next {
        insert_bytes(&mut list, "next", &next);
    }
    Ok(list)
}

/// Reads a range with the options `limit` and `stale`, plus one key to find the next page's start.
pub(super) async fn read_range(
    service: &Service,
    context: RequestContext<'_>,
    request: RangeRequest,
    mut options: RequestOptions,
) -> Result<RangeResponse, Refusal> {
    let limit = options.take_number("limit", 1)?.unwrap_or(KEYS_PER_PAGE_DEFAULT);
    let serializable = options.take_number("stale", 0)?.is_some_and(|stale| stale > 0);
    if limit > KEYS_PER_PAGE_MAX {
        return Err(options.bad_option_error(format!("limit is 1 to {KEYS_PER_PAGE_MAX}")));
    }
    options.reject_unknown()?;
    let request_range = Some(RangeRequest { limit: limit + 1, serializable, ..request });
    let txn = RequestOp { request_range, ..RequestOp::default() }.into();
    hypernode_kv::check(&txn)?;
    let query = Query { fresh: !serializable, txn: Some(txn), ..Query::default() };
    let mut done = super::run_query(service, context, query).await?.txn.unwrap_or_default();
    let found =
        done.responses.pop().and_then(|response| response.response_range).unwrap_or_default();
    // If large values have cut the answer short, it still has two keys.
    Ok(RangeResponse { more: found.more || found.count > limit, ..found })
}

/// Renders the keys that fit into one page, and returns the key at which the next page starts.
pub(super) fn render_page(
    found: &RangeResponse,
    show: impl Fn(&KeyValue) -> Value,
) -> (Vec<Value>, Option<Vec<u8>>) {
    let mut shown = Vec::new();
    let mut bytes = 0;
    // If there are more keys, the last one was read only to find the next page's start.
    let page_length = if found.more { found.kvs.len().saturating_sub(1) } else { found.kvs.len() };
    for kv in &found.kvs[..page_length] {
        let entry = show(kv);
        bytes += entry.to_string().len();
        if bytes > PAGE_BYTES_MAX && !shown.is_empty() {
            break;
        }
        shown.push(entry);
    }
    let next_key = found.kvs.get(shown.len()).map(|kv| kv.key.clone());
    (shown, next_key)
}

/// Answers `POST /v1/kv/put`, which sets one key.
pub(super) async fn put(
    service: &Service,
    context: RequestContext<'_>,
    mut options: RequestOptions,
) -> Result<Value, Refusal> {
    let key = options.take_bytes("key")?;
    let value = options.take_bytes("value")?;
    let expected = options.take_number("if_revision", 0)?;
    options.reject_unknown()?;
    let (Some(key), Some(value)) = (key, value) else {
        return Err(invalid_argument_error(
            r#"expected a key and a value, such as {"key": "door", "value": "open"}"#,
        ));
    };
    let request_put = Some(PutRequest { key: key.clone(), value, ..PutRequest::default() });
    let step = RequestOp { request_put, ..RequestOp::default() };
    let done = write_if_unchanged(service, context, key, expected, step).await?;
    Ok(json!({ "revision": done.header.map_or(0, |header| header.revision) }))
}

/// Answers `POST /v1/kv/delete`, which deletes a key or all keys with a prefix.
pub(super) async fn delete(
    service: &Service,
    context: RequestContext<'_>,
    mut options: RequestOptions,
) -> Result<Value, Refusal> {
    let span = take_key_range(&mut options)?;
    let expected = options.take_number("if_revision", 0)?;
    options.reject_unknown()?;
    let (key, range_end) =
        span.ok_or_else(|| invalid_argument_error("expected a key or a prefix"))?;
    if expected.is_some() && !range_end.is_empty() {
        return Err(invalid_argument_error("if_revision is for one key, not for a prefix"));
    }
    let request_delete_range =
        Some(DeleteRangeRequest { key: key.clone(), range_end, prev_kv: false });
    let step = RequestOp { request_delete_range, ..RequestOp::default() };
    let mut done = write_if_unchanged(service, context, key, expected, step).await?;
    let deleted = done
        .responses
        .pop()
        .and_then(|response| response.response_delete_range)
        .map_or(0, |response| response.deleted);
    Ok(json!({ "revision": done.header.map_or(0, |header| header.revision), "deleted": deleted }))
}

/// Runs `step`, unless `expected` is given and is not the revision in which `key` last changed.
async fn write_if_unchanged(
    service: &Service,
    context: RequestContext<'_>,
    key: Vec<u8>,
    expected: Option<i64>,
    step: RequestOp,
) -> Result<TxnResponse, Refusal> {
    let target = CompareTarget::Mod.into();
    let compare =
        expected.map(|mod_revision| Compare { target, key, mod_revision, ..Compare::default() });
    let done = service
        .txn(context, TxnRequest { compare: compare.into_iter().collect(), ..step.into() })
        .await?;
    if done.succeeded {
        return Ok(done);
    }
    let message = match expected {
        Some(0) => "nothing is changed: the key is there already".to_owned(),
        revision => {
            format!("nothing is changed: the key does not have revision {}", revision.unwrap_or(0))
        }
    };
    Err(Refusal::new(Code::FailedPrecondition, message))
}

/// Answers `GET /v1/kv/changes`, a long poll for the changes from a revision on.
pub(super) async fn poll_changes(
    service: &Service,
    context: RequestContext<'_>,
    mut options: RequestOptions,
) -> Result<Value, Refusal> {
    let (key, range_end) =
        take_key_range(&mut options)?.unwrap_or_else(|| prefix_range(Vec::new()));
    let from = options.take_number("from", 1)?;
    options.reject_unknown()?;
    let Some(start_revision) = from else {
        let present =
            service.read(context.permit, Query { fresh: true, ..Query::default() }).await?.revision;
        return Ok(json!({ "changes": [], "next": present + 1 }));
    };
    let watches = vec![WatchCreateRequest {
        key,
        range_end,
        start_revision,
        ..WatchCreateRequest::default()
    }];
    let mut found =
        super::run_query(service, context, Query { watches, ..Query::default() }).await?;
    let news = found.news.pop().unwrap_or_default();
    if news.canceled {
        let message = if news.cancel_reason.is_empty() {
            format!("the changes before revision {} are compacted", news.compact_revision)
        } else {
            news.cancel_reason
        };
        return Err(Refusal::new(Code::OutOfRange, message));
    }
    let (changes, first_left_out) = render_changes(&news.events);
    let next_unread = found.next.pop();
    let next_revision = first_left_out.or(next_unread).unwrap_or(start_revision);
    Ok(json!({ "changes": changes, "next": next_revision }))
}

/// Renders the whole revisions that fit into one page, and returns the first that does not.
fn render_changes(events: &[Event]) -> (Vec<Value>, Option<i64>) {
    let mut shown = Vec::new();
    let mut bytes = 0;
    for revision in events.chunk_by(|one, next| revision_of(one) == revision_of(next)) {
        let changes: Vec<_> = revision.iter().map(event_to_json).collect();
        bytes += changes.iter().map(|change| change.to_string().len()).sum::<usize>();
        if bytes > PAGE_BYTES_MAX && !shown.is_empty() {
            return (shown, Some(revision_of(&revision[0])));
        }
        shown.extend(changes);
    }
    (shown, None)
}

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

fn event_to_json(event: &Event) -> Value {
    let mut change = event.kv.as_ref().map_or_else(|| json!({}), key_to_json);
    change["deleted"] = (event.kind == EventType::Delete as i32).into();
    change
}

/// A range as etcd names it: its first key, and its end unless it is one key.
type KeyRange = (Vec<u8>, Vec<u8>);

fn take_key_range(options: &mut RequestOptions) -> Result<Option<KeyRange>, Refusal> {
    match (options.take_bytes("key")?, options.take_bytes("prefix")?) {
        (Some(_), Some(_)) => Err(invalid_argument_error("key and prefix exclude each other")),
        (Some(key), None) => Ok(Some((key, Vec::new()))),
        (None, prefix) => Ok(prefix.map(prefix_range)),
    }
}

fn prefix_range(prefix: Vec<u8>) -> KeyRange {
    let end = match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat(),
        None => vec![0],
    };
    let first = if prefix.is_empty() { vec![0] } else { prefix };
    (first, end)
}

fn key_to_json(kv: &KeyValue) -> Value {
    let mut key = json!({
        "revision": kv.mod_revision,
        "create_revision": kv.create_revision,
        "version": kv.version,
    });
    insert_bytes(&mut key, "key", &kv.key);
    insert_bytes(&mut key, "value", &kv.value);
    key
}

/// Adds bytes to an object, as text under `name`. If they are not UTF-8, or have very many control
/// characters, they are added as base64 under `NAME_base64` instead.
pub(super) fn insert_bytes(object: &mut Value, name: &str, bytes: &[u8]) {
    let long_escapes = bytes.iter().filter(|&&byte| byte < b' ' && !b"\n\r\t".contains(&byte));
    let is_compact = long_escapes.count() <= CONTROL_CHARACTERS_MAX;
    match std::str::from_utf8(bytes) {
        Ok(text) if is_compact => object[name] = text.into(),
        Ok(_) | Err(_) => object[format!("{name}_base64")] = bytes.to_vec().to_json(),
    }
}

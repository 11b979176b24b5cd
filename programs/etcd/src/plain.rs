//! The routes below `/v1/kv`: the store in plain JSON, and what gateways ask
//! (`docs/reference/api.md`). A node passes them on to us.

mod keys;
mod options;
mod records;
mod renewals;

use std::cell::RefCell;
use std::time::Duration;

use hyper::http::request::Parts as Head;
use hyper::{Method, Response, StatusCode};
use hypernode_http::timeout;
use hypernode_kv::messages::{Found, Query, TxnRequest};
use hypernode_kv::{Code, Json, MessageKind, Refusal, check_step_count};
use hypernode_runner::ranges::{self, CallGroup};
use hypernode_runner::{Error, http};
use prost::Message;
use serde_json::json;
use smol::future::FutureExt;

use crate::backend::MemoryPermit;
use crate::request_body::RequestBody;
use crate::service::{Access, Client, RequestContext, Service, require_write_access, with_timeout};
use crate::wire::{Codec, ResponseBody, ResponseWriter, invalid_argument_error};
use crate::{quorum, revocation};
use options::RequestOptions;

/// A request for changes is answered after this time, even if there are none.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(8);
/// The most bytes of keys and values in an answer, so that the node can pass it on.
const FORWARDED_ANSWER_BYTES_MAX: usize = http::ANSWER_BYTES_MAX - 64 * 1024;
/// The first of three refusal codes that only the plain routes use. gRPC's own codes end at 16.
const BAD_QUERY_CODE: u8 = 17;
const BAD_TOKEN_CODE: u8 = 18;
pub(crate) const FOREIGN_ORIGIN_CODE: u8 = 19;
const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";

/// Whether a request to a route below `/v1/kv` may change the store.
pub fn is_write(method: &Method, path: &str) -> bool {
    *method == Method::POST && path != "/v1/kv/query"
}

/// Handles a request. Returns the response, and the task that sends its body.
pub(crate) async fn answer(
    service: &Service,
    head: &Head,
    client: Client<'_>,
    body: RequestBody,
) -> Result<(Response<ResponseBody>, impl Future + use<>), Refusal> {
    let (out, parts) = ResponseWriter::new(Codec::Json);
    let interrupted: fn() -> Refusal = if is_write(&head.method, head.uri.path()) {
        || Refusal::new(Code::Unavailable, "the token was revoked meanwhile")
    } else {
        bad_token_error
    };
    let work = Box::pin(answer_body(service, head, client, &out.permit, body));
    let (kind, body) = revocation::guard(service, client, interrupted, work).await?;
    let response = parts.into_sized_response(StatusCode::OK, kind, body.len());
    Ok((response, async move { out.send_bytes(body).await }))
}

/// Checks access and runs the route. Returns the media type and the body of the answer.
async fn answer_body(
    service: &Service,
    head: &Head,
    client: Client<'_>,
    permit: &RefCell<MemoryPermit>,
    mut request: RequestBody,
) -> Result<(&'static str, Vec<u8>), Refusal> {
    let context = service.request_context(client, permit);
    let path = head.uri.path();
    if context.access == Access::None {
        return Err(match client.token {
            None => Refusal::new(Code::Unauthenticated, "this needs a token"),
            Some(_) => bad_token_error(),
        });
    }
    if is_write(&head.method, path) {
        require_write_access(context)?;
    }

    let is_within_limit = request.read_to_end().await?;
    if !is_within_limit {
        return Err(Error::TooLong.into());
    }
    if !matches!(path, "/v1/kv/calls" | "/v1/kv/query" | "/v1/kv/renewals") {
        request.check_json_value_count()?;
    }
    let body = &request.unread;
    let mut query = RequestOptions::from_query(head.uri.query().unwrap_or_default())?;
    query.check_key_space_name(&service.space_name)?;

    let (schema, document) = match (head.method.as_str(), path) {
        ("GET", "/v1/kv") => ("keys", keys::list(service, context, query).await?),
        ("GET", "/v1/kv/changes") => {
            ("changes", keys::poll_changes(service, context, query).await?)
        }
        ("GET", "/v1/kv/records") => ("appended", records::list(service, context, query).await?),
        ("GET", "/v1/kv/epoch") => {
            query.reject_unknown()?;
            let mut epoch = json!(with_timeout(service.space.epoch()).await?);
            epoch["call_bytes_max"] = with_timeout(service.space.call_bytes_max()).await?.into();
            ("epoch", epoch)
        }
        ("POST", "/v1/kv/calls" | "/v1/kv/query" | "/v1/kv/renewals") => {
            query.reject_unknown()?;
            return Ok((BYTES, answer_gateway(service, context, path, body).await?));
        }
        ("POST", "/v1/kv/txn") => {
            query.reject_unknown()?;
            let mut text = Vec::new();
            service.txn(context, parse_txn(body)?).await?.write_json(&mut text);
            return Ok((JSON, with_schema("txn", text)));
        }
        ("POST", _) => {
            query.reject_unknown()?;
            let revision = match path {
                "/v1/kv/put" => {
                    keys::put(service, context, RequestOptions::from_body(body)?).await?
                }
                "/v1/kv/delete" => {
                    keys::delete(service, context, RequestOptions::from_body(body)?).await?
                }
                "/v1/kv/records" => {
                    records::append(service, context, RequestOptions::from_body(body)?).await?
                }
                _ => return Err(no_route_error("POST", path)),
            };
            ("revision", revision)
        }
        _ => return Err(no_route_error(head.method.as_str(), path)),
    };
    Ok((JSON, with_schema(schema, document.to_string().into_bytes())))
}

/// Inserts the key `schema` at the start of a JSON object, which must not be empty.
fn with_schema(schema: &str, mut object: Vec<u8>) -> Vec<u8> {
    object.splice(1..1, format!("\"schema\":\"hypernode.{schema}/1\",").bytes());
    object.push(b'\n');
    object
}

fn parse_txn(body: &[u8]) -> Result<TxnRequest, Refusal> {
    let mut options = RequestOptions::from_body(body)?;
    let compare = options.take("compare")?;
    let success = options.take("success")?;
    let failure = options.take("failure")?;
    options.reject_unknown()?;
    Ok(TxnRequest {
        compare: compare.unwrap_or_default(),
        success: success.unwrap_or_default(),
        failure: failure.unwrap_or_default(),
    })
}

async fn answer_gateway(
    service: &Service,
    context: RequestContext<'_>,
    path: &str,
    body: &[u8],
) -> Result<Vec<u8>, Refusal> {
    if path == "/v1/kv/renewals" {
        return renewals::renew(service, body).await;
    }
    if path == "/v1/kv/calls" {
        if CallGroup::has_too_many_calls(body) {
            return Ok(ranges::encode(&ranges::GroupResult::Full));
        }
        // A gateway whose journal has no key sends no signature.
        let result = match ranges::decode(body) {
            Ok((group, signature)) => service.space.call_signed(group, signature),
            Err(_) => service.space.call_numbered(
                ranges::decode(body)
                    .map_err(|_| invalid_argument_error("expected the calls of a gateway"))?,
            ),
        };
        return Ok(ranges::encode(&service.write(body.len(), result).await?));
    }
    check_step_count(body, MessageKind::Query)?;
    let query = Query::decode(body).map_err(invalid_argument_error)?;
    let is_watch = !query.watches.is_empty();
    let mut found = run_query(service, context, query).boxed_local();
    if is_watch {
        // No changes come without a quorum, so the gateway should watch at another member.
        found = quorum::guard(&*service.space, quorum::no_leader, found).boxed_local();
    }
    match found.await {
        // Another member may be able to answer.
        Err(refusal) if refusal.status() == Code::Unavailable => Err(refusal),
        Err(refusal) => {
            Ok(Found { refusal: refusal.to_bytes(), ..Found::default() }.encode_to_vec())
        }
        Ok(found) => Ok(found.encode_to_vec()),
    }
}

fn bad_token_error() -> Refusal {
    Refusal { code: BAD_TOKEN_CODE, message: "this token is wrong".to_owned() }
}

fn no_route_error(method: &str, path: &str) -> Refusal {
    Refusal::new(Code::NotFound, format!("the store has no {method} {path}"))
}

/// Runs a query. One that waits for changes returns an empty result after `LONG_POLL_TIMEOUT`.
async fn run_query(
    service: &Service,
    context: RequestContext<'_>,
    query: Query,
) -> Result<Found, Refusal> {
    if query.watches.is_empty() {
        return service.read_within(context.permit, query, FORWARDED_ANSWER_BYTES_MAX).await;
    }
    let read = service.space.query_within(query, FORWARDED_ANSWER_BYTES_MAX);
    let (found, permit) = match timeout(LONG_POLL_TIMEOUT, read).await {
        Some(result) => result?,
        None => (Found::default(), MemoryPermit::default()),
    };
    context.permit.replace(permit);
    Ok(found)
}

/// Turns a refusal into an error response in the format of the node's API.
pub(crate) fn error_response(refusal: &Refusal) -> Response<ResponseBody> {
    let (status, code, action) = match refusal.status() {
        Code::NotFound => {
            (404, "not_found", "ask for something that is there; a gateway has only /v1/kv")
        }
        Code::AlreadyExists => (422, "key_used", "give each write a key of its own"),
        Code::PermissionDenied => (403, "read_only", "use a token that may write"),
        Code::ResourceExhausted => {
            (429, "too_much", "ask for less at once; if the space is full, delete keys and compact")
        }
        Code::FailedPrecondition => (409, "changed", "read the key again"),
        Code::OutOfRange => (
            400,
            "bad_revision",
            "ask for a revision between the last compaction and the present one",
        ),
        Code::Unimplemented => (400, "not_here", "leave that out, or ask there"),
        Code::Unavailable if *refusal == quorum::no_leader() => (
            503,
            "unavailable",
            "`hypernode members` shows within a minute who is missing; nothing was changed",
        ),
        Code::Unavailable if *refusal == quorum::write_interrupted() => (
            503,
            "unavailable",
            "`hypernode members` shows within a minute who is missing; the write may still happen: \
             a node can add it to the log for up to 35 seconds and two rounds, a gateway at any time",
        ),
        Code::Unavailable if refusal.message.starts_with(Error::NOT_WRITTEN) => {
            (503, "unavailable", "try again later")
        }
        Code::Unavailable => (
            503,
            "unavailable",
            "try again later; if this was a write, it may still happen: \
             a node can add it to the log for up to 35 seconds and two rounds, a gateway at any time",
        ),
        Code::DataLoss => (500, "result_lost", "read the keys"),
        Code::Unauthenticated => (401, "no_token", "send one as `Authorization: Bearer TOKEN`"),
        _ if refusal.code == BAD_TOKEN_CODE => {
            (401, "bad_token", "send the right one as `Authorization: Bearer TOKEN`")
        }
        _ if refusal.code == BAD_QUERY_CODE => (400, "bad_query", "correct the request"),
        _ if refusal.code == FOREIGN_ORIGIN_CODE => {
            (403, "foreign_origin", "ask from a program, or use the page of a node")
        }
        _ if refusal.is_request_too_large() => {
            (413, "too_large", "spread it over several writes; one has 1.5 MiB at most")
        }
        _ => (400, "bad_request", "correct the request"),
    };
    let status = StatusCode::from_u16(status).expect("they are valid");
    let message = if [quorum::no_leader(), quorum::write_interrupted()].contains(refusal) {
        "too few voters answer for a quorum"
    } else {
        refusal.message.trim_start_matches("etcdserver: ").trim_start_matches("mvcc: ")
    };
    let error = json!({ "error": { "code": code, "message": message, "action": action } });
    ResponseBody::full_response(status, JSON, format!("{error}\n").into_bytes())
}

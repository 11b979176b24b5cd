//! Records in the store: texts that are appended to a topic, each in a revision of its own.
//!
//! A record of the chain is signed by one member. If that member dies, nobody knows whether it will
//! still publish the record, so a gateway could not retry through another. Records in the store are
//! calls instead, which run once through whichever member.
//!
//! Each is kept under the key `records/TOPIC#REVISION`, where the revision has 19 digits.

use hypernode_kv::messages::{Command, KeyValue, PutRequest, PutResponse, RangeRequest};
use hypernode_kv::{Refusal, appended_key};
use hypernode_runner::TOPIC_BYTES_MAX;
use serde_json::{Value, json};

use super::keys;
use super::options::RequestOptions;
use crate::service::{RequestContext, Service, with_timeout};
use crate::wire::invalid_argument_error;

/// Answers `POST /v1/kv/records`, which appends a record to a topic.
pub(super) async fn append(
    service: &Service,
    context: RequestContext<'_>,
    mut options: RequestOptions,
) -> Result<Value, Refusal> {
    let key = take_topic_prefix(&mut options)?;
    let content = options.take_bytes("content")?;
    let wait = options.take::<String>("wait")?;
    options.reject_unknown()?;
    let value = content.ok_or_else(|| {
        invalid_argument_error(
            r#"expected a content, such as {"topic": "door", "content": "open"}"#,
        )
    })?;
    let command = Command {
        append: Some(PutRequest { key, value, ..PutRequest::default() }),
        ..Command::default()
    };
    match wait.as_deref() {
        None | Some("sealed") => {
            let done: PutResponse = service.call(context, command).await?;
            Ok(json!({ "revision": done.header.map_or(0, |header| header.revision) }))
        }
        Some("stored") => {
            let number =
                with_timeout(service.space.accept(&command, context.idempotency_key)).await?;
            Ok(json!({ "revision": null, "number": number }))
        }
        Some(_) => Err(invalid_argument_error("wait is sealed or stored")),
    }
}

/// Answers `GET /v1/kv/records` with one page of a topic's records.
pub(super) async fn list(
    service: &Service,
    context: RequestContext<'_>,
    mut options: RequestOptions,
) -> Result<Value, Refusal> {
    let prefix = take_topic_prefix(&mut options)?;
    let from = options.take_number("from", 0)?.unwrap_or(0);
    let key = appended_key(&prefix, from);
    let range_end = appended_key(&prefix, i64::MAX);
    let request = RangeRequest { key, range_end, ..RangeRequest::default() };
    let found = keys::read_range(service, context, request, options).await?;
    let (records, next_key) = keys::render_page(&found, |kv: &KeyValue| {
        let mut record = json!({ "revision": kv.create_revision });
        keys::insert_bytes(&mut record, "content", &kv.value);
        record
    });
    let after_newest = found.header.map_or(0, |header| header.revision + 1).max(from);
    let next_revision = found.kvs.get(records.len()).map_or(after_newest, |kv| kv.create_revision);
    Ok(json!({ "records": records, "more": next_key.is_some(), "next": next_revision }))
}

/// Takes the option `topic`, and returns the prefix of the keys that hold its records.
fn take_topic_prefix(options: &mut RequestOptions) -> Result<Vec<u8>, Refusal> {
    let topic: String = options.take("topic")?.unwrap_or_default();
    let is_valid = topic.len() <= TOPIC_BYTES_MAX
        && topic.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-/".contains(&byte));
    if !is_valid {
        return Err(invalid_argument_error(format!(
            "a topic has up to {TOPIC_BYTES_MAX} letters, digits and . - _ / only"
        )));
    }
    Ok(format!("records/{topic}#").into_bytes())
}

//! Records in the store: texts that are appended to a topic, each in a revision of its own.
//!
//! A record of the chain is signed by one member. If that dies, nobody knows whether it will still publish it, so a gateway could
//! not hand it to another. These are calls, and run once through whichever member.

use hypernode_kv::messages::{Command, KeyValue, PutRequest, PutResponse, RangeRequest};
use hypernode_kv::{Refusal, appended_key};
use serde_json::{Value, json};

use super::keys;
use super::options::Options;
use crate::service::{Right, Service, in_time};
use crate::wire::invalid;

const TOPIC_BYTES_MAX: usize = 32;

/// `POST /v1/kv/records`.
pub(super) async fn append(
    service: &Service,
    right: Right<'_>,
    mut options: Options,
) -> Result<Value, Refusal> {
    let (key, content, wait) =
        (prefix(&mut options)?, options.bytes("content")?, options.take::<String>("wait")?);
    options.end()?;
    let value = content.ok_or_else(|| {
        invalid(r#"expected a content, such as {"topic": "door", "content": "open"}"#)
    })?;
    let command = Command {
        append: Some(PutRequest { key, value, ..PutRequest::default() }),
        ..Command::default()
    };
    match wait.as_deref() {
        None | Some("sealed") => {
            let done: PutResponse = service.call(right, command).await?;
            Ok(json!({ "revision": done.header.map_or(0, |it| it.revision) }))
        }
        Some("stored") => Ok(
            json!({ "revision": null, "number": in_time(service.space.accept(&command, right.key)).await? }),
        ),
        Some(_) => Err(invalid("wait is sealed or stored")),
    }
}

/// `GET /v1/kv/records`.
pub(super) async fn list(
    service: &Service,
    right: Right<'_>,
    mut options: Options,
) -> Result<Value, Refusal> {
    let (prefix, from) = (prefix(&mut options)?, options.number("from", 0)?.unwrap_or(0));
    let (key, range_end) = (appended_key(&prefix, from), appended_key(&prefix, i64::MAX));
    let found = keys::range(
        service,
        right,
        RangeRequest { key, range_end, ..RangeRequest::default() },
        options,
    )
    .await?;
    let (records, next) = keys::page(&found, |kv: &KeyValue| {
        let mut record = json!({ "revision": kv.create_revision });
        keys::put_bytes(&mut record, "content", &kv.value);
        record
    });
    let after = found.header.map_or(0, |it| it.revision + 1).max(from);
    let from = found.kvs.get(records.len()).map_or(after, |it| it.create_revision);
    Ok(json!({ "records": records, "more": next.is_some(), "next": from }))
}

/// What the keys of a topic begin with.
fn prefix(options: &mut Options) -> Result<Vec<u8>, Refusal> {
    let topic: String = options.take("topic")?.unwrap_or_default();
    match topic.len() <= TOPIC_BYTES_MAX
        && topic.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-/".contains(&it))
    {
        true => Ok(format!("records/{topic}#").into_bytes()),
        false => Err(invalid(format!(
            "a topic has up to {TOPIC_BYTES_MAX} letters, digits and . - _ / only"
        ))),
    }
}

//! The client with which the `kv` commands call the routes below `/v1/kv` of a node or a gateway.

use std::time::Duration;

use ct_codecs::{Base64, Decoder};
use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::{self, ApiClient, TOKEN_ENV_VAR};
use hypernode_kv::write_timeout;
use hypernode_runner::CALL_BYTES_MAX;
use serde_json::Value;

/// The time limit of a request. It exceeds the store's own, since a write may have to wait out the
/// slot of a dead member.
const TIMEOUT: Duration = Duration::from_secs(45);
/// How much longer than the store a large write waits, since it may first wait for its turn.
const LARGE_WRITE_MARGIN: Duration = Duration::from_secs(75);

/// A client for one key space of the store.
pub(crate) struct Client {
    api: ApiClient,
    space: Option<String>,
}

impl Client {
    /// Makes a client from the options `--api`, `--config` and `--space`.
    pub(crate) fn new(
        global: &GlobalOptions,
        space: Option<String>,
    ) -> Result<Client, CommandError> {
        Ok(Client { api: global.client()?.with_timeout(TIMEOUT), space })
    }

    /// Gives the client as much time as a write with a body of `bytes` may take.
    pub(crate) fn for_write_of(self, bytes: usize) -> Client {
        let time = if bytes > CALL_BYTES_MAX {
            write_timeout(bytes) + LARGE_WRITE_MARGIN
        } else {
            TIMEOUT
        };
        Client { api: self.api.with_timeout(time), ..self }
    }

    /// Sends a GET with `options` as its query, leaving out those that are `None`.
    pub(crate) fn get(
        &self,
        route: &str,
        options: &[(&str, Option<String>)],
    ) -> Result<Value, CommandError> {
        self.api.fetch_json(&self.path(route, options)).map_err(|failure| {
            // The store's own advice also speaks of writes.
            let is_about_writes = failure.advice().is_some_and(|advice| {
                advice.contains("if this was a write") || advice.contains("nothing was changed")
            });
            if !is_about_writes {
                add_token_advice(failure)
            } else if options.contains(&("stale", None)) {
                failure.action(
                    "see `hypernode status`; --stale shows what this node has, which may be older",
                )
            } else {
                failure.action("see `hypernode status`, and try again later")
            }
        })
    }

    /// Sends a POST, and returns the answer without its key `schema`.
    pub(crate) fn post(&self, route: &str, body: &Value) -> Result<Value, CommandError> {
        let mut answer: Value =
            api::parse(&self.api.post(&self.path(route, &[]), body).map_err(add_token_advice)?)?;
        if let Some(fields) = answer.as_object_mut() {
            fields.remove("schema");
        }
        Ok(answer)
    }

    fn path(&self, route: &str, options: &[(&str, Option<String>)]) -> String {
        let space = [("space", self.space.clone())];
        let given =
            options.iter().chain(&space).filter_map(|(name, value)| Some((name, value.as_ref()?)));
        format!(
            "/v1/kv{route}?{}",
            form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
        )
    }
}

fn add_token_advice(failure: CommandError) -> CommandError {
    if !failure.has_code("no_token") && !failure.has_code("bad_token") {
        return failure;
    }
    failure.action(format!(
        "set {TOKEN_ENV_VAR} to a token of that node (`hypernode token new`), \
         or to that of the gateway"
    ))
}

/// The bytes of a JSON object's field `name`, or else those decoded from its field `{name}_base64`.
pub(crate) fn field_bytes(object: &Value, name: &str) -> Vec<u8> {
    if let Some(text) = object[name].as_str() {
        return Vec::from(text);
    }
    let Some(coded) = object[format!("{name}_base64")].as_str() else { return Vec::new() };
    Base64::decode_to_vec(coded, None).unwrap_or_default()
}

//! A request as the handler of a route gets it, with its query checked against the route's options.

use std::borrow::Cow;
use std::cell::Ref;
use std::collections::BTreeMap;

use hyper::body::Bytes;
use hypernode_core::types::clock::Now;
use hypernode_http::server::Connection;
use hypernode_rewards::book::PayoutBook;
use serde::de::DeserializeOwned;

use super::access::{Access, AuthorizedClient};
use super::deadline::{CONNECTION_TIMEOUT_MS, Deadline};
use super::service::ApiState;
use super::service::places::ClientClass;
use super::{ApiContext, ApiError, NodeHandle, body};
use crate::disk::restore_file::LastBackup;
use crate::engine::Engine;

/// The most characters of an unknown option's name that an error repeats.
const QUOTED_OPTION_CHARS_MAX: usize = 40;

/// A request that has passed the access checks, with what its handler needs to answer it.
pub struct ApiRequest<'a> {
    pub service: &'a ApiState,
    pub handle: &'a NodeHandle,
    pub connection: &'a Connection,
    pub client: AuthorizedClient,
    /// The last segment of the path, such as the height in `/v1/blocks/{height}`.
    pub path_parameter: &'a str,
    pub query: Query<'a>,
    /// The body of a POST. Empty for other methods.
    pub body: Bytes,
    pub(super) deadline: &'a Deadline,
}

/// The options in the query of a URL, decoded as forms encode them.
pub struct Query<'a> {
    raw: &'a str,
    numeric_options: BTreeMap<&'static str, u64>,
}

impl ApiRequest<'_> {
    pub fn context(&self) -> &ApiContext {
        &self.handle.context
    }

    pub fn engine(&self) -> Ref<'_, Engine> {
        self.handle.engine()
    }

    pub fn now(&self) -> Now {
        self.handle.now()
    }

    /// The last segment of the path, with its `%` escapes decoded.
    pub fn decoded_parameter(&self) -> Cow<'_, str> {
        percent_encoding::percent_decode_str(self.path_parameter).decode_utf8_lossy()
    }

    /// The state of an application, for its own handlers.
    pub fn app<T: 'static>(&self) -> &T {
        self.service.app()
    }

    /// Checks the page's password, for a request for which a token is not enough.
    pub(crate) async fn check_password(&self, password: &str) -> Result<(), ApiError> {
        self.service.login()?.check_password(self.client.visitor, password).await?;
        Ok(())
    }

    /// The holder's payouts so far, for a backup. `None` on a network without a coin.
    pub(crate) fn payout_book(&self) -> Option<PayoutBook> {
        self.service.payouts.borrow().book().cloned().map(PayoutBook::into_backup)
    }

    /// Whether an earlier password than the page's locks this backup.
    pub(crate) fn has_password_changed_since(&self, backup: &LastBackup) -> Result<bool, ApiError> {
        self.service.login()?.has_changed_since(backup)
    }

    /// Lets the request of one of the board's own services wait for long. Fails if too many do so
    /// already.
    pub fn mark_long_lived(&self) -> Result<(), ApiError> {
        let is_on_socket = self.client.access == Access::Owner;
        let claimant = if is_on_socket { ClientClass::Service } else { ClientClass::Guest };
        self.service.places.mark_long_lived(self.connection, claimant)
    }

    /// Keeps the connection open for a handler that may wait for so long.
    pub fn allow_wait(&self, wait_ms: u64) {
        self.deadline.relax(self.now().mono, wait_ms + CONNECTION_TIMEOUT_MS);
    }

    /// Parses the body as JSON, which may have a byte order mark, also that of UTF-16. `code` is the
    /// error code for an invalid body.
    pub fn parse_json_body<T: DeserializeOwned>(&self, code: &'static str) -> Result<T, ApiError> {
        let text = hypernode_http::text::decode(&self.body)
            .map_err(|error| ApiError::bad_request(code, error.to_string()))?;
        body::check_json_size(text.as_bytes())?;
        serde_json::from_slice(text.as_bytes())
            .map_err(|error| ApiError::bad_request(code, error.to_string()))
    }
}

impl<'a> Query<'a> {
    /// Parses a query that may have the options `numeric`, each once, and `texts`, but no others.
    pub(crate) fn parse(
        raw: &'a str,
        numeric: &[&'static str],
        texts: &[&str],
    ) -> Result<Self, ApiError> {
        let mut numeric_options = BTreeMap::new();
        let pairs = form_urlencoded::parse(raw.as_bytes());
        for (name, value) in pairs.filter(|(name, _)| !texts.contains(&&**name)) {
            let Some(&name) = numeric.iter().find(|option| **option == name) else {
                let names = [numeric, texts].concat().join(", ");
                let known = if names.is_empty() {
                    "this path takes none".to_owned()
                } else {
                    format!("the options are {names}")
                };
                let name: String = name.chars().take(QUOTED_OPTION_CHARS_MAX).collect();
                return Err(ApiError::bad_query(format!("unknown option {name:?}; {known}")));
            };
            let value = parse_number(&value)
                .ok_or_else(|| ApiError::bad_query(format!("{name} is a whole number")))?;
            if numeric_options.insert(name, value).is_some() {
                return Err(duplicate_option(name));
            }
        }
        Ok(Query { raw, numeric_options })
    }

    pub fn number(&self, name: &str) -> Option<u64> {
        self.numeric_options.get(name).copied()
    }

    pub(crate) fn has_number(&self, name: &str) -> bool {
        self.numeric_options.contains_key(name)
    }

    /// Whether a switch such as `force=1` is on. Any number but 0 turns it on.
    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.number(name).is_some_and(|number| number > 0)
    }

    /// The value of a numeric option that must be from 1 to `max`.
    pub(crate) fn bounded_number(
        &self,
        name: &str,
        default: u64,
        max: u64,
    ) -> Result<u64, ApiError> {
        let count = self.number(name).unwrap_or(default);
        if !(1..=max).contains(&count) {
            return Err(ApiError::bad_query(format!("{name} is 1 to {max}")));
        }
        Ok(count)
    }

    pub fn text(&self, name: &str) -> Result<Option<String>, ApiError> {
        text_option(self.raw, name)
    }
}

/// The value of an option in a raw query. Fails if the option is given twice.
pub fn text_option(query: &str, name: &str) -> Result<Option<String>, ApiError> {
    let mut values = form_urlencoded::parse(query.as_bytes()).filter(|(option, _)| option == name);
    let first = values.next();
    if values.next().is_some() {
        return Err(duplicate_option(name));
    }
    Ok(first.map(|(_, value)| value.into_owned()))
}

/// Parses a number that consists of digits only. `str::parse` alone would accept a sign.
pub(crate) fn parse_number(text: &str) -> Option<u64> {
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

/// A number of a query as a count or an offset.
pub(super) fn saturating_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn duplicate_option(name: &str) -> ApiError {
    ApiError::bad_query(format!("{name} is there twice"))
}

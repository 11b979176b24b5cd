//! The page at `/`, which tells a person how to connect a wallet.

use std::collections::VecDeque;

use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hypernode_http::server::{FullResponse, response};
use hypernode_runner::http::within;
use hypernode_runner::{Error, Fault, Space, State};

use super::READ_TIMEOUT;
use crate::blocks;
use crate::predeploys::PREDEPLOYS;
use crate::world::WorldState;

const REFUSED_EXTENSIONS_MAX: usize = 8;
const ORIGIN_BYTES_MAX: usize = 100;
const EXTENSION_SCHEMES: [&str; 3] = ["chrome-extension", "moz-extension", "safari-web-extension"];
/// The page has no scripts, and loads nothing.
const CONTENT_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

/// The origins of the browser extensions that were refused last, the newest first. A wallet does
/// not show our refusal, and Firefox gives an extension another origin on each machine.
#[derive(Default)]
pub(super) struct RefusedExtensions(VecDeque<String>);

impl RefusedExtensions {
    /// Remembers an extension's origin. People will paste it into a shell, so it must be plain.
    pub(super) fn note(&mut self, origin: &str) {
        let Some((scheme, id)) = origin.split_once("://") else { return };
        let is_plain = id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        if EXTENSION_SCHEMES.contains(&scheme) && is_plain && origin.len() <= ORIGIN_BYTES_MAX {
            self.0.retain(|known| known != origin);
            self.0.push_front(origin.to_owned());
            self.0.truncate(REFUSED_EXTENSIONS_MAX);
        }
    }

    pub(super) fn to_html(&self) -> String {
        if self.0.is_empty() {
            return "<p>None.".to_owned();
        }
        let items: Vec<_> =
            self.0.iter().map(|origin| format!("<li><code>{}</code>", escape(origin))).collect();
        format!("<ul>{}</ul>", items.concat())
    }
}

/// Makes the page for the chain `name`. `refused` is the HTML of the refused extensions.
pub(super) async fn respond(
    head: &Parts,
    space: &Space,
    name: &str,
    refused: &str,
) -> FullResponse {
    let host = header_text(head, "x-forwarded-host")
        .or(header_text(head, "host"))
        .unwrap_or("127.0.0.1:8545");
    let describe = space.read(|state| describe_chain(state));
    let (chain_id, contracts) = match within(READ_TIMEOUT, describe).await {
        Ok(described) => described,
        Err(Error::Refused(why)) => (escape(&String::from_utf8_lossy(&why)), String::new()),
        Err(error) => (escape(&format!("not known yet: {error}")), String::new()),
    };
    let html = format!(
        include_str!("page.html"),
        name = escape(name),
        host = escape(host),
        s = if header_text(head, "x-forwarded-proto") == Some("https") { "s" } else { "" },
        chain_id = chain_id,
        refused = refused,
        contracts = contracts,
    );
    let mut page = response(StatusCode::OK, "text/html; charset=utf-8", html.into());
    let headers = page.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(CONTENT_POLICY));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    page
}

fn header_text<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    head.headers.get(name)?.to_str().ok()
}

/// The HTML of the chain's id, and of the well-known contracts that it has.
fn describe_chain(state: &State<'_>) -> Result<(String, String), Fault> {
    let world = WorldState { state, block: None };
    let mut rows = String::new();
    for contract in &PREDEPLOYS {
        if world.account(contract.address)?.is_some_and(|account| account.nonce > 0) {
            rows += &format!("<tr><th>{}<td><code>{}</code>", contract.name, contract.address);
        }
    }
    if !rows.is_empty() {
        rows = format!("<h2>Contracts that tools expect</h2><table>{rows}</table>");
    }
    Ok((format!("<code>{}</code>", blocks::head(state)?.chain_id), rows))
}

/// Escapes text for the content of an element.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

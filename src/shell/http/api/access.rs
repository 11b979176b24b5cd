//! Who may ask what. On the Unix socket the file's permissions have decided; on the port, tokens do.

use std::rc::Rc;

use hyper::header::AUTHORIZATION;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use hypernode_core::contract::snapshot;
use hypernode_core::types::cold_key;
use hypernode_core::types::hash::Hash;
use hypernode_runner::access::{Source, speaks_for_member};
use serde::Serialize;

use super::error::ApiError;
use super::port::HttpPort;
use super::service::Service;
use super::store;
use crate::shell::disk::tokens::Tokens;
use crate::shell::http::document::NewRecord;

/// Where a client has come in.
pub enum Door {
    Socket,
    Port {
        port: Rc<HttpPort>,
        /// Whether its address is one that the port answers.
        is_welcome: bool,
    },
}

/// What a client may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// Health, names and rounds.
    None,
    Read,
    /// Also records and the store. The page offers such a client no buttons.
    #[serde(rename = "read")]
    WriteData,
    /// Also all that is done in the member's name, such as votes and invitations.
    Write,
    /// Also tokens: whoever has one must not be able to outlive its revocation.
    #[serde(rename = "write")]
    Owner,
}

/// A client that may have its answer.
#[derive(Debug, Clone, Copy)]
pub struct Client {
    pub access: Access,
    /// The digest of its token.
    pub token: Option<Hash>,
}

impl Door {
    /// The client of a request, if it may ask that.
    pub fn admit(&self, service: &Service, request: &Parts) -> Result<Client, ApiError> {
        let Door::Port { port, is_welcome } = self else {
            return Ok(Client { access: Access::Owner, token: None });
        };
        let source = Source::of(request);
        if !is_welcome {
            return Err(foreign_client());
        }
        if !source.has_own_host(&port.names) {
            let action = "use its IP address, or add the name to http_names in its configuration";
            return Err(forbidden("foreign_host", "this node does not know that name", action));
        }
        if !source.has_own_origin(&port.names) {
            let action = "open the node's own page; behind a proxy, add its name to http_names";
            return Err(forbidden(
                "foreign_origin",
                "other web sites may not ask this node",
                action,
            ));
        }
        let path = request.uri.path();
        let secret =
            request.headers.get(AUTHORIZATION).and_then(|it| it.to_str().ok()?.split_once(' '));
        let secret = secret.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        let token = secret.map(|(_, secret)| Tokens::digest(secret));
        let access = token.map_or(Ok(Access::None), |token| access_of(service, token));
        let needed = needed(&request.method, path);
        // The page learns from its overview that it is logged out. Nothing else that is open looks at a token.
        let is_open = needed == Access::None && (token.is_none() || path != "/overview");
        let access = if is_open { access.unwrap_or(Access::None) } else { access? };
        // A proxy in the home network would let the whole world in. Its name in `http_names` says that the owner wants that.
        let is_from_outside = source.forwarded_for().is_some_and(|ip| !port.serves(ip, port.at.ip));
        if is_from_outside && access == Access::None && port.names.is_empty() {
            return Err(foreign_client());
        }
        match access {
            _ if is_open || access >= needed.max(Access::Read) => Ok(Client { access, token }),
            Access::None => Err(unauthorized(token.is_some())),
            _ if needed == Access::Owner => {
                let action = "give the command on the node's own machine";
                Err(forbidden("socket_only", "this is answered on the node's socket only", action))
            }
            Access::WriteData => Err(data_only()),
            Access::Read | Access::Write | Access::Owner => {
                let flag = if needed == Access::WriteData { "--write-data" } else { "--write" };
                let action = format!("make one with `hypernode token new NAME {flag}`");
                Err(forbidden("read_only", "this needs a token that may write", &action))
            }
        }
    }
}

impl Access {
    /// Refuses a record that the other members would take for this member's word, unless the client may give that.
    pub fn check_record(
        self,
        NewRecord { topic, content, .. }: &NewRecord,
    ) -> Result<(), ApiError> {
        let is_about_state = topic == snapshot::TOPIC
            || snapshot::is_topic_of_calls(topic) && speaks_for_member(content);
        if is_about_state && self < Access::Owner {
            let message = "no token may write snapshots, marks or roots of programs";
            return Err(forbidden("socket_only", message, "run the program on the node's machine"));
        }
        // An order of a cold key makes the members vote.
        if topic == cold_key::TOPIC && self < Access::Write { Err(data_only()) } else { Ok(()) }
    }
}

/// What a token allows at present.
pub fn access_of(service: &Service, token: Hash) -> Result<Access, ApiError> {
    let found = service.tokens()?.find(token).map_err(|_| {
        ApiError::storage("the node cannot read its tokens", "`hypernode token list` says why")
    })?;
    Ok(match found {
        None => Access::None,
        Some(token) if token.write => Access::Write,
        Some(token) if token.write_data => Access::WriteData,
        Some(_) => Access::Read,
    })
}

fn needed(method: &Method, path: &str) -> Access {
    let is_query = store::has(path) && !hypernode_etcd::is_write(method, path);
    let is_read = is_query || matches!(*method, Method::GET | Method::HEAD);
    if path.starts_with("/v1/tokens") || path == "/v1/snapshots" || path == "/v1/spaces" && !is_read
    {
        Access::Owner
    } else if !path.starts_with("/v1") {
        Access::None
    // This one signs an invitation.
    } else if is_read && !path.starts_with("/v1/invitations/") {
        Access::Read
    } else if path == "/v1/records" || store::has(path) {
        Access::WriteData
    } else {
        Access::Write
    }
}

fn data_only() -> ApiError {
    let action = "to act in the member's name, make one with `hypernode token new NAME --write`";
    forbidden("data_only", "this token may write only records and the key-value store", action)
}

fn foreign_client() -> ApiError {
    let action = "connect to the same wifi or router as the node; behind a proxy, add its name to http_names";
    forbidden("foreign_client", "this node answers its home network only", action)
}

fn forbidden(code: &'static str, message: &str, action: &str) -> ApiError {
    ApiError::new(StatusCode::FORBIDDEN, code, message, action)
}

fn unauthorized(has_token: bool) -> ApiError {
    let (code, message) = match has_token {
        true => ("bad_token", "this token is wrong, or was revoked"),
        false => ("no_token", "this needs a token"),
    };
    let action =
        "make one with `hypernode token new NAME`, and send it as `Authorization: Bearer TOKEN`";
    ApiError::new(StatusCode::UNAUTHORIZED, code, message, action)
}

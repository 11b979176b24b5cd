//! Decides which requests a client may make. A client of the Unix socket may make all, since the
//! socket file's permissions have let it in. On the TCP port, the client's token decides.

use std::net::IpAddr;
use std::rc::Rc;

use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use hypernode_core::contract::snapshot;
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::cold_key;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::record::MONITORS_TOPIC;
use hypernode_http::RequestSender;
use hypernode_notices::notice::is_notice_topic;
use hypernode_rewards::{payout, plan};
use hypernode_spaces::access::is_runner_only_record;
use serde::Serialize;

use super::error::ApiError;
use super::login::{self, Visitor};
use super::service::ApiState;
use crate::disk::tokens::TokenFile;
use crate::settings::value::HttpPortConfig;

/// The listener on which a client has connected.
pub(crate) enum Listener {
    Socket,
    Port {
        port: Rc<HttpPortConfig>,
        client: IpAddr,
        /// Our address to which the client has connected.
        own: IpAddr,
    },
}

/// What a client may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// The client has no valid token, and may see only health, names and rounds.
    None,
    Read,
    /// The client may read, and write records and keys of the store. The page offers it no buttons.
    #[serde(rename = "read")]
    WriteData,
    /// The client may write data, and act in the member's name, as by voting and inviting.
    Write,
    /// The client is on the socket, and may also manage tokens. No token allows that, since its
    /// holder could create another before it is revoked.
    #[serde(rename = "write")]
    Owner,
}

/// A client whose request has passed the access checks.
#[derive(Debug, Clone, Copy)]
pub struct AuthorizedClient {
    pub access: Access,
    /// The digest of the token that the client has sent.
    pub token: Option<Hash>,
    pub visitor: Visitor,
}

impl Listener {
    /// Checks the address, `Host`, `Origin` and token of a request that requires the access
    /// `needed`.
    pub(crate) fn authorize(
        &self,
        service: &ApiState,
        request: &Parts,
        needed: Access,
    ) -> Result<AuthorizedClient, ApiError> {
        let Listener::Port { port, client, own: local_ip } = self else {
            let visitor = Visitor::ON_SOCKET;
            return Ok(AuthorizedClient { access: Access::Owner, token: None, visitor });
        };
        port.check_sender(request, *client, *local_ip)?;

        let source = RequestSender::new(request);
        let path = request.uri.path();
        let token = source.bearer_token().map(TokenFile::digest);
        let access = match token {
            Some(token) => token_access(service, token),
            None => Ok(Access::None),
        };
        // Public routes ignore a wrong token, except `/overview`, from which the page learns that
        // it is logged out.
        let is_open = needed == Access::None && (token.is_none() || path != "/overview");
        let access = if is_open { access.unwrap_or(Access::None) } else { access? };

        if access == Access::None {
            port.check_forwarded_client(request)?;
        }
        if request.method == Method::POST && ["/login", "/claim"].contains(&path) {
            login::require_json(request)?;
        }

        let mut visitor = Visitor::new(request, *client, *local_ip);
        // A visitor at home may claim the node, and so get write access. A client on loopback does not
        // count as one, since it may be a proxy that forwards strangers without saying so.
        if port.requires_token && client.to_canonical().is_loopback() && access < Access::Write {
            visitor.is_at_home = false;
        }

        if is_open || access >= needed.max(Access::Read) {
            return Ok(AuthorizedClient { access, token, visitor });
        }
        match access {
            Access::None => Err(unauthorized(token.is_some())),
            _ if needed == Access::Owner => {
                let action = "give the command on the node's own machine";
                Err(ApiError::forbidden(
                    "socket_only",
                    "this is answered on the node's socket only",
                    action,
                ))
            }
            Access::WriteData => Err(data_only_token_error()),
            Access::Read | Access::Write | Access::Owner => {
                let flag = if needed == Access::WriteData { "--write-data" } else { "--write" };
                let action = format!("make one with `hypernode token new NAME {flag}`");
                Err(ApiError::forbidden("read_only", "this needs a token that may write", &action))
            }
        }
    }
}

impl Access {
    /// Whether the client may see the owner's secrets. It may if it can replace them.
    pub fn sees_secrets(self) -> bool {
        self >= Access::Write
    }

    /// The contact, or a placeholder that shows only whether other members can write to it. Even
    /// the host of a web hook can be its secret.
    pub(crate) fn visible_contact(self, contact: Option<Contact>) -> Option<Contact> {
        let contact = contact?;
        if self.sees_secrets() {
            return Some(contact);
        }
        let placeholder =
            if contact.is_public() { "https://hidden.invalid" } else { "https://hidden" };
        Contact::parse_own(placeholder).ok()
    }

    /// A program's error, or a placeholder for a client that may not see secrets. The error may
    /// repeat a secret that the program was given.
    pub(crate) fn visible_error(self, error: Option<String>) -> Option<String> {
        let hidden = "only the node's owner may see why";
        error.map(|error| if self.sees_secrets() { error } else { hidden.to_owned() })
    }

    /// Refuses a record that other members would act on as this member's own statement, unless the
    /// client may make such statements.
    pub(crate) fn check_may_write_record(
        self,
        NewRecord { topic, content, .. }: &NewRecord,
    ) -> Result<(), ApiError> {
        let is_about_state = topic == snapshot::TOPIC
            || (snapshot::is_topic_of_calls(topic) && is_runner_only_record(content));
        if is_about_state && self < Access::Owner {
            let message = "no token may write snapshots, marks or roots of programs";
            return Err(ApiError::forbidden(
                "socket_only",
                message,
                "run the program on the node's machine",
            ));
        }

        // An order of a cold key makes the members vote, a monitor makes their boards probe, holders
        // believe what a reader says, and an answer to a poll has the holder's weight.
        let statement_topics = [cold_key::TOPIC, MONITORS_TOPIC, payout::TOPIC, plan::TOPIC];
        let is_statement = statement_topics.contains(&topic.as_str()) || is_notice_topic(topic);
        if is_statement && self < Access::Write {
            return Err(data_only_token_error());
        }
        Ok(())
    }
}

/// What a token allows at present.
pub(crate) fn token_access(service: &ApiState, token: Hash) -> Result<Access, ApiError> {
    let found = service.tokens()?.find(token).map_err(|_| {
        ApiError::storage_failed(
            "the node cannot read its tokens",
            "`hypernode token list` says why",
        )
    })?;
    Ok(match found {
        None => Access::None,
        Some(token) if token.write => Access::Write,
        Some(token) if token.write_data => Access::WriteData,
        Some(_) => Access::Read,
    })
}

fn data_only_token_error() -> ApiError {
    let action = "to act in the member's name, make one with `hypernode token new NAME --write`";
    ApiError::forbidden(
        "data_only",
        "this token may write only records and the key-value store",
        action,
    )
}

fn unauthorized(has_token: bool) -> ApiError {
    let (code, message) = if has_token {
        ("bad_token", "this token is wrong, or was revoked")
    } else {
        ("no_token", "this needs a token")
    };
    let action =
        "make one with `hypernode token new NAME`, and send it as `Authorization: Bearer TOKEN`";
    ApiError::new(StatusCode::UNAUTHORIZED, code, message, action)
}

#[cfg(test)]
mod tests;

//! The part of the API that makes and revokes tokens. It answers on the socket only.

use hypernode_core::types::endpoint::Endpoint;
use serde::{Deserialize, Serialize};

use super::answer::{Answered, ok, parse};
use super::error::ApiError;
use super::service::Service;
use crate::shell::disk::tokens::{Token, TokenError};

/// The body of `POST /v1/tokens`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action", deny_unknown_fields)]
pub enum TokenOrder {
    New {
        name: String,
        #[serde(default)]
        write: bool,
        /// Left out if false, since a node of release 0.2.0 refuses the key.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        write_data: bool,
    },
    Revoke {
        name: String,
    },
}

/// `hypernode.tokens/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct TokensDocument {
    pub tokens: Vec<Token>,
    /// Where they can be used; null if the node has no HTTP port.
    pub http: Option<Endpoint>,
}

/// `hypernode.token/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct NewToken {
    #[serde(flatten)]
    pub known: Token,
    /// The secret. It is told only this once.
    pub token: String,
}

/// All tokens, without their secrets.
pub fn list(service: &Service) -> Answered {
    let tokens = service.tokens()?.list().map_err(|error| refused(&error))?;
    let http = service.port.borrow().as_ref().map(|port| port.at);
    ok("hypernode.tokens/1", TokensDocument { tokens, http })
}

/// Does what the body says.
pub fn change(service: &Service, body: &[u8]) -> Answered {
    match parse(body, "bad_token_order")? {
        TokenOrder::New { write: true, write_data: true, .. } => {
            Err(ApiError::bad("bad_token_order", "write and write_data exclude each other"))
        }
        TokenOrder::New { name, write, write_data } => {
            let known =
                Token { name, write, write_data, created: service.context.clock.now().wall };
            let token = service.tokens()?.add(known.clone()).map_err(|error| refused(&error))?;
            ok("hypernode.token/1", NewToken { known, token })
        }
        TokenOrder::Revoke { name } => {
            service.tokens()?.revoke(&name).map_err(|error| refused(&error))?;
            list(service)
        }
    }
}

fn refused(error: &TokenError) -> ApiError {
    match error {
        TokenError::Io(..) => ApiError::storage(error.to_string(), error.action()),
        TokenError::BadName => ApiError {
            action: error.action().to_owned(),
            ..ApiError::bad(error.code(), error.to_string())
        },
        TokenError::Taken(_) | TokenError::Unknown(_) | TokenError::TooMany => {
            ApiError::unprocessable(error.code(), error.to_string(), error.action())
        }
    }
}

//! The part of the API that makes and revokes tokens. It answers on the socket only.
//!
//! No token may write the records with which members compare their states or announce snapshots.
//! Those are the topic `snapshot:`, and the marks and roots of programs.

use std::collections::BTreeMap;

use hypernode_core::types::endpoint::Endpoint;
use serde::{Deserialize, Serialize};

use super::answer::{ApiResult, ok};
use super::error::ApiError;
use super::request::ApiRequest;
use crate::shell::disk::tokens::Token;

/// The body of `POST /v1/tokens`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action", deny_unknown_fields)]
pub(crate) enum TokenOrder {
    /// Makes a token.
    New {
        name: String,
        #[serde(default)]
        write: bool,
        /// Left out if false, since a node of release 0.2.0 refuses the key.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        write_data: bool,
    },
    /// Revokes a token.
    Revoke { name: String },
    /// Lets a token of another member in. It cannot be one that votes, since that member knows it.
    Accept {
        name: String,
        /// The token's hash, or its secret.
        token: String,
        #[serde(default)]
        write_data: bool,
    },
}

/// The list of a node's tokens, `hypernode.tokens/1`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TokensDocument {
    pub tokens: Vec<Token>,
    /// The hash of each token, by the token's name.
    #[serde(default)]
    pub hashes: BTreeMap<String, String>,
    /// The HTTP port on which the tokens can be used; null if the node has none.
    pub http: Option<Endpoint>,
}

/// A token that was just created, `hypernode.token/1`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NewToken {
    #[serde(flatten)]
    pub known: Token,
    /// The token's secret, which is shown only in this answer.
    pub token: String,
}

/// Lists all tokens, without their secrets.
pub(crate) fn list(request: &ApiRequest<'_>) -> ApiResult {
    let tokens = request.service.tokens()?.list()?;
    let hashes = request.service.tokens()?.hashes()?;
    let http = request.service.port.borrow().as_ref().map(|port| port.at);
    ok("hypernode.tokens/1", TokensDocument { tokens, hashes, http })
}

/// Creates, accepts or revokes a token.
pub(crate) fn create_or_revoke(request: &ApiRequest<'_>) -> ApiResult {
    match request.parse_json_body("bad_token_order")? {
        TokenOrder::New { write: true, write_data: true, .. } => {
            Err(ApiError::bad_request("bad_token_order", "write and write_data exclude each other"))
        }
        TokenOrder::New { name, write, write_data } => {
            let known = Token { name, write, write_data, created: request.now().wall };
            let token = request.service.tokens()?.add(known.clone())?;
            ok("hypernode.token/1", NewToken { known, token })
        }
        TokenOrder::Accept { name, token, write_data } => {
            let known = Token { name, write: false, write_data, created: request.now().wall };
            request.service.tokens()?.accept(known, &token)?;
            list(request)
        }
        TokenOrder::Revoke { name } => {
            request.service.tokens()?.revoke(&name)?;
            list(request)
        }
    }
}

//! The documents that list, make and revoke the tokens of the HTTP port.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::Endpoint;
use serde::{Deserialize, Serialize};

/// An access token's name and permissions, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    pub name: String,
    /// Whether the token may do everything in the member's name: write, vote and invite.
    pub write: bool,
    /// Whether it may write records and the store, although `write` is false.
    #[serde(default)]
    pub write_data: bool,
    pub created: Timestamp,
}

/// The body of `POST /v1/tokens`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action", deny_unknown_fields)]
pub enum TokenRequest {
    /// Makes a token.
    New {
        name: String,
        #[serde(default)]
        write: bool,
        #[serde(default)]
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
pub struct TokensDocument {
    pub tokens: Vec<Token>,
    /// The hash of each token, by the token's name.
    pub hashes: BTreeMap<String, String>,
    /// The HTTP port on which the tokens can be used; null if the node has none.
    pub http: Option<Endpoint>,
}

/// A token that was just created, `hypernode.token/1`.
#[derive(Debug, Serialize, Deserialize)]
pub struct NewToken {
    #[serde(flatten)]
    pub known: Token,
    /// The token's secret, which is shown only in this answer.
    pub token: String,
}

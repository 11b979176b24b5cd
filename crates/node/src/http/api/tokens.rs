//! The part of the API that makes and revokes tokens. It answers on the socket only.
//!
//! No token may write the records with which members compare their states or announce snapshots.
//! Those are the topic `snapshot:`, and the marks and roots of programs.

use super::answer::{ApiResult, ok};
use super::error::ApiError;
use super::request::ApiRequest;
use crate::api_types::{NewToken, Token, TokenRequest, TokensDocument};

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
        TokenRequest::New { write: true, write_data: true, .. } => {
            Err(ApiError::bad_request("bad_token_order", "write and write_data exclude each other"))
        }
        TokenRequest::New { name, write, write_data } => {
            let known = Token { name, write, write_data, created: request.now().wall };
            let token = request.service.tokens()?.add(known.clone())?;
            ok("hypernode.token/1", NewToken { known, token })
        }
        TokenRequest::Accept { name, token, write_data } => {
            let known = Token { name, write: false, write_data, created: request.now().wall };
            request.service.tokens()?.accept(known, &token)?;
            list(request)
        }
        TokenRequest::Revoke { name } => {
            request.service.tokens()?.revoke(&name)?;
            list(request)
        }
    }
}

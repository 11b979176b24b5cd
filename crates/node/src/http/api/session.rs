//! The routes that take the page's password, and the one that logs out.

use serde::Deserialize;

use super::answer::{ApiResult, ok};
use super::login::PasswordRequest;
use super::request::ApiRequest;

const SESSION_SCHEMA: &str = "hypernode.session/1";

/// The body of `POST /v1/password`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PasswordChange {
    /// A token is not enough, or its holder could keep access after it is revoked.
    old_password: String,
    password: String,
}

pub(crate) fn serve_state(request: &ApiRequest<'_>) -> ApiResult {
    let login = request.service.login()?;
    ok("hypernode.login/1", login.state(request.client.visitor, request.now().mono)?)
}

pub(crate) async fn log_in(request: &ApiRequest<'_>) -> ApiResult {
    let PasswordRequest { password } = request.parse_json_body("bad_password")?;
    ok(SESSION_SCHEMA, request.service.login()?.log_in(request.client.visitor, &password).await?)
}

/// Revokes the client's token, unless it is that of a link, which other browsers may use too.
pub(crate) fn log_out(request: &ApiRequest<'_>) -> ApiResult {
    let mut is_revoked = false;
    if let Some(digest) = request.client.token {
        let tokens = request.service.tokens()?;
        if !tokens.is_link(digest)? {
            tokens.revoke_digest(digest)?;
            is_revoked = true;
        }
    }
    ok("hypernode.logout/1", serde_json::json!({ "revoked": is_revoked }))
}

pub(crate) async fn claim(request: &ApiRequest<'_>) -> ApiResult {
    let PasswordRequest { password } = request.parse_json_body("bad_password")?;
    ok(SESSION_SCHEMA, request.service.login()?.claim(request.client.visitor, &password).await?)
}

pub(crate) async fn change_password(request: &ApiRequest<'_>) -> ApiResult {
    let PasswordChange { old_password, password } = request.parse_json_body("bad_password")?;
    let login = request.service.login()?;
    let changed = login.change_password(request.client.visitor, &old_password, &password);
    ok(SESSION_SCHEMA, changed.await?)
}

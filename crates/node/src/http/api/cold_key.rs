//! The route that makes a member's first cold key.
//!
//! The key does not count until the client writes the record in the answer. So an answer that is
//! lost leaves no member with a cold key that nobody has.

use hypernode_core::search::record::NewRecord;
use hypernode_core::types::cold_key::TOPIC;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::network::Source;
use serde::Serialize;

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::login::PasswordRequest;
use super::request::ApiRequest;
use crate::api_types::MembersDocument;
use crate::disk::cold_key_file;
use crate::host::random;

/// A cold key that does not count yet (`hypernode.cold_key/1`).
#[derive(Serialize)]
struct NewColdKey {
    file: String,
    file_name: String,
    public_key: PublicKey,
    record: NewRecord,
    warning: Option<&'static str>,
}

/// Makes a cold key, and the record that names it. The client submits that once the file is saved.
///
/// Needs the password, because a cold key can take the member's place, and cannot be revoked as a
/// token can.
pub(crate) async fn create(request: &ApiRequest<'_>) -> ApiResult {
    let PasswordRequest { password } = request.parse_json_body("bad_password")?;
    request.check_password(&password).await?;

    let engine = request.engine();
    let network = engine.network();
    if network.source == Source::Ledger {
        let message = "on this network the PoW ledger says who is registered";
        return Err(ApiError::unprocessable("ballot", message, "your PoW key is your cold key"));
    }

    let node = engine.node()?;
    let now = request.now();
    let members =
        MembersDocument::new(node, &request.service.counts.attendance.get(node, now), now);
    let Some(own) = members.members.iter().find(|member| member.address == members.own) else {
        let action = "wait until it is admitted";
        return Err(ApiError::unprocessable("no_member", "this node is no member", action));
    };
    if own.cold_key.is_some() {
        let action = "only that key can name another: see \"cold key\" in the manual";
        return Err(ApiError::conflict("has_cold_key", "this member has a cold key", action));
    }

    let seed = random::bytes()?;
    let key = SecretKey::from_seed(seed);
    // The file must be able to reach the network when this node is gone.
    let peers = [&members.others[..], engine.entry_points()].concat();
    let content = engine.sign_first_cold_order(&key).to_text();
    let document = NewColdKey {
        file: cold_key_file::text(seed, network, &peers),
        file_name: format!(
            "{}-cold-key.toml",
            own.name.map_or("hypernode".into(), |name| name.to_string())
        ),
        public_key: key.public(),
        record: NewRecord { topic: TOPIC.to_owned(), content, number: None },
        warning: members.cold_key_warning(),
    };
    ok("hypernode.cold_key/1", document)
}

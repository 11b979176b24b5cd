//! The routes that show an update and take the owner's consent to it. The node installs nothing:
//! the updater asks for the consent, and checks the release as always.

use serde::{Deserialize, Serialize};

use super::ApiError;
use super::answer::{ApiResult, ok};
use super::request::ApiRequest;
use crate::disk::publishers::Publishers;
use crate::disk::update_status::UpdateStatus;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The state of updates (`hypernode.update/1`).
#[derive(Serialize)]
struct UpdateDocument {
    version: &'static str,
    allowed: Option<String>,
    /// False if the owner has switched automatic updates off.
    automatic: bool,
    publishers: Publishers,
    #[serde(flatten)]
    status: UpdateStatus,
}

/// The body of `POST /v1/update`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Consent {
    /// The version that waits, or null to take the consent back. It is required, so that an empty
    /// object takes nothing back.
    #[serde(deserialize_with = "Option::deserialize")]
    allow: Option<String>,
}

/// The body of `POST /v1/update/automatic`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AutomaticUpdates {
    automatic: bool,
}

pub(crate) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let allowed = request.handle.settings.saved().allowed_update.clone();
    let allowed = allowed.filter(|version| version != VERSION);
    let status = read_status(request)?;
    let automatic = request.handle.settings.saved().automatic_updates.unwrap_or(true);
    let publishers = Publishers::of_this_machine();
    ok(
        "hypernode.update/1",
        UpdateDocument { version: VERSION, allowed, automatic, publishers, status },
    )
}

pub(crate) fn switch(request: &ApiRequest<'_>) -> ApiResult {
    let AutomaticUpdates { automatic } = request.parse_json_body("bad_update")?;
    request
        .handle
        .settings
        .change(request.context(), |saved| saved.automatic_updates = Some(automatic))?;
    show(request)
}

pub(crate) fn allow(request: &ApiRequest<'_>) -> ApiResult {
    let Consent { allow } = request.parse_json_body("bad_update")?;
    let waiting = read_status(request)?.waiting.filter(|waiting| waiting.can_allow);
    if allow.is_some() && allow != waiting.map(|waiting| waiting.version) {
        let message = "this version does not wait for your consent";
        return Err(ApiError::conflict("not_waiting", message, "look again which one does"));
    }
    request.handle.settings.change(request.context(), |saved| saved.allowed_update = allow)?;
    show(request)
}

fn read_status(request: &ApiRequest<'_>) -> Result<UpdateStatus, ApiError> {
    let mut status = UpdateStatus::read(&request.service.updater_dir).map_err(|error| {
        let message = format!("the updater's status cannot be read: {error}");
        ApiError::storage_failed(message, "the updater writes it again within 15 minutes")
    })?;
    // It may have been installed by hand since the updater's last run.
    status.waiting.take_if(|waiting| waiting.version == VERSION);
    status.problem = request.client.access.visible_error(status.problem);
    Ok(status)
}

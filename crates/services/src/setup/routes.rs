//! Answers the requests of the setup page.

use std::sync::Arc;

use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use hypernode_cli_support::input::host_name;
use hypernode_cli_support::input::join_target::JoinTarget;
use hypernode_cli_support::text::network_summary::NetworkSummary;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::name::Name;
use hypernode_http::server::FullResponse;
use hypernode_node::disk::publishers::Publishers;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::host::worker::run_in_turn;
use hypernode_node::http::api::ApiError;
use serde::Serialize;
use smol::lock::Mutex;

use super::SetupPage;
use super::restore::RestoreRequest;
use super::server::{Routes, Server, json};
use crate::first_boot::setup_files::{Progress, SetupFiles};
use crate::first_boot::setup_request::SetupRequest;

/// The routes below `/setup`.
pub(super) struct SetupRoutes<'a> {
    page: &'a SetupPage,
    clock: SystemClock,
    setup_files: SetupFiles,
    /// Held while a backup file is decrypted.
    decrypting: Arc<Mutex<()>>,
}

/// The answer to `GET /setup` and `POST /setup` (`hypernode.setup/1`).
#[derive(Serialize)]
struct SetupDocument {
    /// The name of this machine, which the page suggests for the member.
    host: Option<Name>,
    /// The board's clock, which the page compares with the visitor's.
    now: Timestamp,
    /// Null without a token that may write.
    progress: Option<Progress>,
    /// Whose updates the board installs. Null without such a token, too.
    publishers: Option<Publishers>,
}

/// The answer to `POST /setup/preview` (`hypernode.setup_preview/1`).
#[derive(Serialize)]
struct PreviewDocument {
    /// Null for an invitation, which does not describe its network.
    public: Option<NetworkSummary>,
}

impl Routes for SetupRoutes<'_> {
    const FRONT_PAGE: &'static str = "/page/setup.html";
    const GUARDS_NODE: bool = false;

    async fn answer(
        &self,
        server: &Server<'_, Self>,
        head: &Parts,
        body: Incoming,
    ) -> Result<FullResponse, ApiError> {
        match (head.uri.path(), &head.method) {
            ("/setup", &Method::GET | &Method::HEAD) => Ok(self.state(server.is_owner(head)?)),
            ("/setup", &Method::POST) => {
                self.leave(server.read_request(head, body).await?)?;
                let is_owner = true;
                Ok(self.state(is_owner))
            }
            ("/setup/preview", &Method::POST) => preview(&server.read_request(head, body).await?),
            ("/setup/restore", &Method::POST) => {
                let request: RestoreRequest = server.read_request(head, body).await?;
                let password = request.password.clone();
                let (summary, setup_request) =
                    run_in_turn(&self.decrypting, move || request.open()).await?;
                let Some(mut setup_request) = setup_request else {
                    return Ok(json("hypernode.setup_backup/1", &summary));
                };
                setup_request.has_other_password = server.check_password(&password).await.is_err();
                self.leave(setup_request)?;
                let is_owner = true;
                Ok(self.state(is_owner))
            }
            _ => {
                let status = StatusCode::SERVICE_UNAVAILABLE;
                let message = "there is no node yet";
                Err(ApiError::new(status, "not_set_up", message, "open / in a browser"))
            }
        }
    }
}

impl<'a> SetupRoutes<'a> {
    pub(super) fn new(page: &'a SetupPage) -> Self {
        let setup_files = SetupFiles::in_dir(&page.data_dir);
        SetupRoutes { page, clock: SystemClock::start(), setup_files, decrypting: Arc::default() }
    }

    fn state(&self, is_owner: bool) -> FullResponse {
        let document = SetupDocument {
            host: host_name::from_hostname("").ok(),
            now: self.clock.now().wall,
            progress: is_owner.then(|| self.setup_files.progress()),
            publishers: is_owner.then(Publishers::of_this_machine),
        };
        json("hypernode.setup/1", &document)
    }

    fn leave(&self, mut setup_request: SetupRequest) -> Result<(), ApiError> {
        setup_request.local_clock |= self.page.is_clock_local && setup_request.network.is_some();
        let setup_request = setup_request
            .validated()
            .map_err(|error| ApiError::bad_request(error.code(), error.why))?;
        let left = self.setup_files.leave(&setup_request);
        left.map_err(|failure| {
            ApiError::storage_failed(failure.message(), failure.advice().unwrap_or_default())
        })
    }
}

/// Describes the network that a setup request would join, and changes nothing.
fn preview(setup_request: &SetupRequest) -> Result<FullResponse, ApiError> {
    let public = match JoinTarget::parse(setup_request.join.as_deref().unwrap_or_default()) {
        Ok(JoinTarget::Public(network)) => Some(NetworkSummary::new(&network)),
        Ok(JoinTarget::Invited(_)) => None,
        Err(failure) => {
            return Err(ApiError::bad_request("bad_invitation", failure.message_and_advice()));
        }
    };
    Ok(json("hypernode.setup_preview/1", &PreviewDocument { public }))
}

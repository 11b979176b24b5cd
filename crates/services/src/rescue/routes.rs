//! Answers the requests of the rescue page, and carries out the repair that the owner chooses.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_http::server::FullResponse;
use hypernode_node::disk::backup_file::Backup;
use hypernode_node::disk::file_io::DiskState;
use hypernode_node::host::random;
use hypernode_node::host::worker::run_in_turn;
use hypernode_node::http::api::ApiError;
use serde::Deserialize;
use smol::lock::Mutex;

use super::board::Board;
use super::next::Next;
use super::question::{Question, RescueDocument};
use super::steps::steps_of_action;
use super::trouble::{DamagedPart, Diagnosis, RepairAction};
use super::{backup, new_key};
use crate::setup::restore::refuse;
use crate::setup::server::{Routes, Server, json};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The route `/rescue`.
pub(super) struct RescueRoutes<'a> {
    board: &'a Board<'a>,
    shown: RefCell<Shown>,
    disk_at_first: DiskState,
    /// Held during a repair, so that two browsers cannot mix their repairs.
    repairing: Mutex<()>,
    /// Held while a backup file is encrypted or decrypted.
    cipher_turn: Arc<Mutex<()>>,
    is_done: Cell<bool>,
    /// Whether the owner has looked at the page since the last try.
    was_visited: Cell<bool>,
}

/// What the page shows.
struct Shown {
    trouble: Diagnosis,
    /// The error for the page's details.
    failure: CommandError,
}

/// The body of `POST /rescue`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RescueRequest {
    way: RepairAction,
    /// The text of a backup file.
    #[serde(default)]
    file: String,
    /// The password of that file. Without a file, the password of the page.
    #[serde(default)]
    password: String,
    /// For `backup`: only say whose backup the file is.
    #[serde(default)]
    preview: bool,
}

impl Routes for RescueRoutes<'_> {
    const FRONT_PAGE: &'static str = "/page/rescue.html";
    const GUARDS_NODE: bool = true;

    async fn answer(
        &self,
        server: &Server<'_, Self>,
        head: &Parts,
        body: Incoming,
    ) -> Result<FullResponse, ApiError> {
        match (head.uri.path(), &head.method) {
            ("/rescue", &Method::GET | &Method::HEAD) => Ok(self.state(server.is_owner(head)?)),
            ("/rescue", &Method::POST) => {
                let request: RescueRequest = server.read_request(head, body).await?;
                // As on the node, a token alone can neither take the key nor give it up.
                let needs_password = request.way == RepairAction::Download
                    || (request.way.is_irreversible() && server.requires_password()?);
                if needs_password {
                    server.check_password(&request.password).await?;
                }
                self.carry_out(request).await
            }
            _ => {
                let status = StatusCode::SERVICE_UNAVAILABLE;
                let message = "the node cannot start";
                Err(ApiError::new(status, "cannot_start", message, "reload its page to repair it"))
            }
        }
    }
}

impl<'a> RescueRoutes<'a> {
    pub(super) fn new(board: &'a Board<'a>, trouble: Diagnosis) -> Self {
        board.begin_asking(&trouble);
        let failure = board.explain(&trouble);
        RescueRoutes {
            board,
            shown: RefCell::new(Shown { trouble, failure }),
            disk_at_first: board.facts().disk,
            repairing: Mutex::default(),
            cipher_turn: Arc::default(),
            is_done: Cell::default(),
            was_visited: Cell::default(),
        }
    }

    /// Whether the node should start again.
    pub(super) fn is_done(&self) -> bool {
        self.is_done.get()
    }

    pub(super) fn failure(&self) -> CommandError {
        self.shown.borrow().failure.clone()
    }

    fn trouble(&self) -> Diagnosis {
        self.shown.borrow().trouble.clone()
    }

    /// Looks whether the trouble has passed, unless the owner is busy with it at this moment.
    pub(super) fn try_again(&self) {
        let Some(_turn) = self.repairing.try_lock() else { return };
        let trouble = self.trouble();
        let was_visited = self.was_visited.take();
        self.board.forget_repairs();
        if trouble.part != DamagedPart::Unknown {
            self.decide_again();
            return;
        }

        // Only another start can tell whether an unknown trouble has passed. A start closes the
        // page, and ends a login that the disk could not save. So it waits for the owner to leave,
        // unless the disk works again.
        let has_recovered = self.board.facts().disk < self.disk_at_first;
        self.is_done.set(has_recovered || !was_visited);
    }

    fn decide_again(&self) {
        let mut next = self.board.next_step();
        if let Next::Repair(repair, trouble) = &next {
            if self.board.repair_by_itself(*repair, trouble) {
                self.is_done.set(true);
                return;
            }
            next = self.board.next_step();
        }

        let Next::Ask(trouble) = next else {
            self.is_done.set(true);
            return;
        };
        if trouble != self.trouble() {
            self.board.begin_asking(&trouble);
        }
        let failure = self.board.explain(&trouble);
        self.shown.replace(Shown { trouble, failure });
    }

    fn state(&self, is_owner: bool) -> FullResponse {
        if is_owner {
            self.was_visited.set(true);
        }
        let Shown { trouble, failure } = &*self.shown.borrow();
        let question = Question { trouble: trouble.clone(), details: failure.message_and_advice() };
        let trouble = is_owner.then(|| question.to_document());
        json("hypernode.rescue/1", &RescueDocument { trouble })
    }

    async fn carry_out(&self, request: RescueRequest) -> Result<FullResponse, ApiError> {
        let RescueRequest { way, file, password, preview } = request;
        let _turn = self.repairing.lock().await;
        let trouble = self.trouble();
        if self.is_done() || !trouble.ways.contains(&way) {
            let message = "the board does not offer this at present";
            return Err(ApiError::conflict("not_offered", message, "reload the page"));
        }

        if preview && way != RepairAction::Backup {
            return Err(ApiError::bad_request("bad_body", "only a backup has a preview"));
        }

        let repaired = match way {
            RepairAction::Download => return self.download(password).await,
            RepairAction::Backup => {
                let decrypt = move || Backup::decrypt(&file, &password);
                let opened = run_in_turn(&self.cipher_turn, decrypt).await.map_err(refuse)?;
                let summary = backup::check_origin(self.board, trouble.part, &opened)?;
                if preview {
                    return Ok(json("hypernode.setup_backup/1", &summary));
                }
                backup::restore(self.board, trouble.part, &opened)
                    .map_err(|failure| self.on_failure(failure))
            }
            // If the disk is the cause of a failure, the page says so from now on.
            RepairAction::NewNetwork | RepairAction::NewKey => {
                new_key::plan(self.board, way).await.inspect_err(|_| self.decide_again())
            }
            _ => self
                .board
                .take_steps(steps_of_action(way, &trouble))
                .map_err(|failure| self.on_failure(failure)),
        };
        repaired?;

        self.is_done.set(true);
        let is_owner = true;
        Ok(self.state(is_owner))
    }

    /// Lets the page offer the backup after a repair has failed. A file that is in use is no fault
    /// of the disk.
    fn on_failure(&self, failure: CommandError) -> ApiError {
        if failure.exit() != Exit::Later {
            self.board.note_failed_repair(failure.clone());
            self.decide_again();
        }
        failure.into()
    }

    async fn download(&self, password: String) -> Result<FullResponse, ApiError> {
        let backup = backup::gather(self.board)?;
        let salt = random::bytes()?;
        let file = run_in_turn(&self.cipher_turn, move || backup.encrypt(&password, salt)).await;
        Ok(json("hypernode.backup_file/1", &serde_json::json!({ "file": file })))
    }
}

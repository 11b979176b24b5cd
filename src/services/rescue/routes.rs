//! Answers the requests of the rescue page, and carries out the repair that the owner chooses.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use hypernode_http::server::FullResponse;
use serde::{Deserialize, Serialize};
use smol::Timer;
use smol::lock::Mutex;

use super::backup;
use super::board::Board;
use super::next::Next;
use super::steps::steps_of_way;
use super::trouble::{self, Damage, Way};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::services::change::prepare::Preparer;
use crate::services::setup::restore::refuse;
use crate::services::setup::server::{Routes, Server, json};
use crate::shell::disk::backup_file::Backup;
use crate::shell::disk::file_io::DiskState;
use crate::shell::host::random;
use crate::shell::host::worker::run_in_turn;
use crate::shell::http::api::ApiError;
use crate::shell::http::api::change_state::ChangeFiles;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The route `/rescue`.
pub(super) struct RescueRoutes<'a> {
    board: &'a Board<'a>,
    /// What the page shows, and the error for its details.
    shown: RefCell<(trouble::Trouble, Failure)>,
    disk_at_first: DiskState,
    /// Held during a repair, so that two browsers cannot mix their repairs.
    repairing: Mutex<()>,
    /// Held while a backup file is encrypted or decrypted.
    cipher_turn: Arc<Mutex<()>>,
    is_done: Cell<bool>,
    /// Whether the owner has looked at the page since the last try.
    was_visited: Cell<bool>,
}

/// The answer to `GET /rescue` and `POST /rescue` (`hypernode.rescue/1`).
#[derive(Serialize)]
struct RescueDocument {
    /// Null without a token that may write.
    trouble: Option<Trouble>,
}

#[derive(Serialize)]
struct Trouble {
    damage: Damage,
    text: &'static str,
    /// The error as the log has it.
    details: String,
    ways: Vec<Offer>,
}

#[derive(Serialize)]
struct Offer {
    way: Way,
    title: &'static str,
    text: &'static str,
}

/// The body of `POST /rescue`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RescueOrder {
    way: Way,
    /// The text of a backup file.
    #[serde(default)]
    file: String,
    /// The password of that file. Without a file, the password of the page.
    #[serde(default)]
    password: String,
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
                let order: RescueOrder = server.read_order(head, body).await?;
                // As on the node, a token alone can neither take the key nor give it up.
                if order.way == Way::Download
                    || order.way.loses_records() && server.requires_password()?
                {
                    server.check_password(&order.password).await?;
                }
                self.carry_out(order).await
            }
            _ => {
                let (status, message) = (StatusCode::SERVICE_UNAVAILABLE, "the node cannot start");
                Err(ApiError::new(status, "cannot_start", message, "reload its page to repair it"))
            }
        }
    }
}

impl<'a> RescueRoutes<'a> {
    pub(super) fn new(board: &'a Board<'a>, trouble: trouble::Trouble) -> Self {
        board.begin_asking(&trouble);
        let failure = board.explain(&trouble);
        RescueRoutes {
            board,
            shown: RefCell::new((trouble, failure)),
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

    pub(super) fn failure(&self) -> Failure {
        self.shown.borrow().1.clone()
    }

    fn trouble(&self) -> trouble::Trouble {
        self.shown.borrow().0.clone()
    }

    /// Looks whether the trouble has passed, unless the owner is busy with it at this moment.
    pub(super) fn try_again(&self) {
        let Some(_turn) = self.repairing.try_lock() else { return };
        let (trouble, was_visited) = (self.trouble(), self.was_visited.take());
        self.board.forget_repairs();
        if trouble.part != Damage::Unknown {
            return self.decide_again();
        }

        // Only another start can tell. That closes the page, and ends a login that the disk could
        // not save. So it waits for the owner to leave, unless the disk works again.
        let has_recovered = self.board.facts().disk < self.disk_at_first;
        self.is_done.set(has_recovered || !was_visited);
    }

    fn decide_again(&self) {
        let mut next = self.board.next_step();
        if let Next::Repair(repair, trouble) = &next {
            if self.board.repair_by_itself(*repair, trouble) {
                return self.is_done.set(true);
            }
            next = self.board.next_step();
        }

        let Next::Ask(trouble) = next else { return self.is_done.set(true) };
        if trouble != self.trouble() {
            self.board.begin_asking(&trouble);
        }
        let failure = self.board.explain(&trouble);
        self.shown.replace((trouble, failure));
    }

    fn state(&self, is_owner: bool) -> FullResponse {
        self.was_visited.set(self.was_visited.get() || is_owner);
        let offer = |&way: &Way| {
            let (title, text) = way.describe();
            Offer { way, title, text }
        };
        let (trouble, failure) = &*self.shown.borrow();
        let trouble = is_owner.then(|| Trouble {
            damage: trouble.damage(),
            text: trouble.describe(),
            details: failure.message_and_advice(),
            ways: trouble.ways.iter().map(offer).collect(),
        });
        json("hypernode.rescue/1", &RescueDocument { trouble })
    }

    async fn carry_out(&self, order: RescueOrder) -> Result<FullResponse, ApiError> {
        let RescueOrder { way, file, password } = order;
        let _turn = self.repairing.lock().await;
        let trouble = self.trouble();
        if self.is_done() || !trouble.ways.contains(&way) {
            let message = "the board does not offer this at present";
            return Err(ApiError::conflict("not_offered", message, "reload the page"));
        }

        let repaired = match way {
            Way::Download => return self.download(password).await,
            Way::Backup => {
                let decrypt = move || Backup::decrypt(&file, &password);
                let opened = run_in_turn(&self.cipher_turn, decrypt).await.map_err(refuse)?;
                backup::check_origin(self.board, trouble.part, &opened)?;
                backup::restore(self.board, trouble.part, &opened).map_err(|it| self.on_failure(it))
            }
            // If the disk is the cause of a failure, the page says so from now on.
            Way::NewNetwork => self.plan_new_network().await.inspect_err(|_| self.decide_again()),
            _ => {
                self.board.take_steps(steps_of_way(way, &trouble)).map_err(|it| self.on_failure(it))
            }
        };
        repaired?;

        self.is_done.set(true);
        Ok(self.state(true))
    }

    /// Lets the page offer the backup after a repair has failed. A file that is in use is no fault
    /// of the disk.
    fn on_failure(&self, failure: Failure) -> ApiError {
        if failure.exit() != Exit::Later {
            self.board.note_failed_repair(failure.clone());
            self.decide_again();
        }
        failure.into()
    }

    async fn download(&self, password: String) -> Result<FullResponse, ApiError> {
        let (backup, salt) = (backup::gather(self.board)?, random::bytes()?);
        let file = run_in_turn(&self.cipher_turn, move || backup.encrypt(&password, salt)).await;
        Ok(json("hypernode.backup_file/1", &serde_json::json!({ "file": file })))
    }

    /// Starts over with the same names. The key is new, so it cannot sign anything twice.
    async fn plan_new_network(&self) -> Result<(), ApiError> {
        let settings = self.board.layers().settings()?;
        let name = settings.network.founders.first().and_then(|it| it.name);
        let mut preparer = Preparer::new(Layers::read(Some(self.board.config))?, &settings);
        preparer
            .save_wish(&serde_json::json!({ "network": settings.network.name, "name": name }))?;
        let progress = loop {
            match preparer.make_node()? {
                Some(progress) => break progress,
                None => Timer::after(POLL_INTERVAL).await,
            };
        };
        let planned = match progress.message {
            Some(why) => Err(ApiError::conflict("not_made", &why, "try again")),
            None => preparer.plan_start_over(),
        };
        // Otherwise a later start would finish a change that the owner has seen fail.
        planned.or_else(|error| preparer.cancel().and(Err(error)))
    }
}

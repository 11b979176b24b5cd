//! Answers the requests of the rescue page, and carries out the repair that the owner chooses.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use hypernode_core::types::network::Network;
use hypernode_http::server::FullResponse;
use serde::{Deserialize, Serialize};
use smol::Timer;
use smol::lock::Mutex;

use super::database::read_way_back;
use super::examine::{self, Board};
use super::trouble::{self, Damage, Way};
use crate::base::failure::Failure;
use crate::base::input::config::Layers;
use crate::base::input::secret;
use crate::services::change::prepare::Preparer;
use crate::services::change::repair;
use crate::services::setup::restore::refuse;
use crate::services::setup::server::{Routes, Server, json};
use crate::settings::SettingKey;
use crate::shell::disk::backup_file::{Backup, BackupError};
use crate::shell::disk::settings::SettingsFile;
use crate::shell::host::clock::SystemClock;
use crate::shell::host::random;
use crate::shell::host::worker::run_in_turn;
use crate::shell::http::api::ApiError;
use crate::shell::http::api::change_state::ChangeFiles;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The route `/rescue`.
pub(super) struct RescueRoutes<'a> {
    board: &'a Board<'a>,
    trouble: &'a trouble::Trouble,
    /// Held during a repair, so that two browsers cannot mix their repairs.
    repairing: Mutex<()>,
    /// Held while a backup file is encrypted or decrypted.
    cipher_turn: Arc<Mutex<()>>,
    is_done: Cell<bool>,
    /// Set whenever the owner looks at the page.
    pub was_visited: Cell<bool>,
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
    pub(super) fn new(board: &'a Board<'a>, trouble: &'a trouble::Trouble) -> Self {
        let (repairing, cipher_turn, is_done, was_visited) = Default::default();
        RescueRoutes { board, trouble, repairing, cipher_turn, is_done, was_visited }
    }

    /// Whether the node should start again.
    pub(super) fn is_done(&self) -> bool {
        self.is_done.get()
    }

    fn state(&self, is_owner: bool) -> FullResponse {
        self.was_visited.set(self.was_visited.get() || is_owner);
        let offer = |&way: &Way| {
            let (title, text) = way.describe();
            Offer { way, title, text }
        };
        let trouble = is_owner.then(|| Trouble {
            damage: self.trouble.damage,
            text: self.trouble.describe(),
            details: self.trouble.failure.message_and_advice(),
            ways: self.trouble.ways.iter().map(offer).collect(),
        });
        json("hypernode.rescue/1", &RescueDocument { trouble })
    }

    async fn carry_out(
        &self,
        RescueOrder { way, file, password }: RescueOrder,
    ) -> Result<FullResponse, ApiError> {
        let (layers, _turn) = (&self.board.layers, self.repairing.lock().await);
        let not_offered = || {
            ApiError::conflict(
                "not_offered",
                "the board does not offer this at present",
                "reload the page",
            )
        };
        match way {
            _ if self.is_done() || !self.trouble.ways.contains(&way) => return Err(not_offered()),
            Way::Download => {
                let (backup, salt) = (gather_backup(layers)?, random::bytes()?);
                let encrypt = move || backup.encrypt(&password, salt);
                let file = run_in_turn(&self.cipher_turn, encrypt).await;
                return Ok(json("hypernode.backup_file/1", &serde_json::json!({ "file": file })));
            }
            Way::Backup => {
                let decrypt = move || Backup::decrypt(&file, &password);
                self.repair_from(&run_in_turn(&self.cipher_turn, decrypt).await.map_err(refuse)?)?;
            }
            Way::NewNetwork => self.plan_new_network().await?,
            _ => self.board.repair(self.trouble.damage, way, false)?,
        }
        self.is_done.set(true);
        Ok(self.state(true))
    }

    /// Takes the damaged file from a backup, which has to match the parts that are intact.
    fn repair_from(&self, backup: &Backup) -> Result<(), ApiError> {
        let (layers, key) = (&self.board.layers, secret::parse(&backup.key, "the backup")?);
        let network = Network::parse(&backup.network).map_err(|_| refuse(BackupError::Newer))?;
        let is_ours = match (examine::identity(layers), self.trouble.damage) {
            (Some(own), _) => (own.public_key, own.network_id) == (key.public(), network.id()),
            (None, Damage::Key) => layers.network()?.id() == network.id(),
            (None, _) => {
                secret::read(&layers.key()).ok().is_none_or(|it| it.public() == key.public())
            }
        };
        if !is_ours {
            let message = "this backup is of another board, or of an earlier network";
            return Err(ApiError::unprocessable("other_backup", message, "choose another file"));
        }
        Ok(match self.trouble.damage {
            Damage::Key => repair::plan_key(layers, &key),
            _ => repair::plan_network_file(layers, &backup.network),
        }?)
    }

    /// Starts over with the same names. The key is new, so it cannot sign anything twice.
    async fn plan_new_network(&self) -> Result<(), ApiError> {
        let settings = self.board.layers.settings()?;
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

/// A backup of what is known without the chain. It has neither monitors nor a cold key.
fn gather_backup(layers: &Layers) -> Result<Backup, Failure> {
    let configured = layers.settings()?;
    let mut settings = SettingsFile::in_dir(&configured.data_dir).read().unwrap_or_default();
    let in_force = configured.with_saved(&settings);
    SettingKey::on_page().for_each(|key| settings.copy(key, &in_force));
    (settings.allowed_update, settings.has_asked_to_leave) = (None, false);
    Ok(Backup {
        made_at: SystemClock::start().now().wall,
        network: layers.network_in_force()?.to_toml(),
        peers: [configured.peers.clone(), read_way_back(layers).hosts].concat(),
        port: configured.listen.port,
        key: secret::read(&configured.key)?.to_pem(),
        settings,
        ..Backup::default()
    })
}

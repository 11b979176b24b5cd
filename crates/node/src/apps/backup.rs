//! Makes the backup file, and says when the last one is out of date. `restore` finishes the work of
//! the setup page on a node that comes from such a file.

use std::path::Path;

use hypernode_core::contract::event::WriteRequest;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::cold_key::TOPIC;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::network::Source;
use serde::{Deserialize, Serialize};
use smol::lock::Mutex;

use crate::api_types::wallet::read_wallet_text;
use crate::disk::backup_file::{Backup, LockedColdKey};
use crate::disk::restore_file::LastBackup;
use crate::host::random;
use crate::http::api::Access::{Read, Write};
use crate::http::api::app::App;
use crate::http::api::route::Handler::{Async, LongBody, Sync};
use crate::http::api::route::{Route, get, post};
use crate::http::api::{ApiError, ApiRequest, ApiResult, NodeHandle, ok, writing};
pub(super) use restore::spawn_restore;

mod restore;

/// The state of the backup's routes.
#[derive(Default)]
pub(super) struct BackupApp {
    /// Held while a backup is made, so that two requests cannot make two cold keys.
    turn: Mutex<()>,
}

/// The state of the last backup (`hypernode.backup/1`).
#[derive(Serialize)]
struct BackupDocument {
    /// Null if none was made.
    made_at: Option<Timestamp>,
    /// What has changed since: `monitors`, `settings`, `members`, `network`, `keys` or `password`.
    outdated: Vec<&'static str>,
    /// Whether the member has a cold key that backups do not hold.
    has_separate_cold_key: bool,
}

/// The body of `POST /v1/backup`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BackupRequest {
    /// The page's password, which also protects the file.
    password: String,
    /// The password of the last backup, if that was another. Empty to leave the cold key out.
    earlier_password: Option<String>,
}

/// A backup file (`hypernode.backup_file/1`).
#[derive(Serialize)]
struct NewBackup {
    file: String,
}

impl App for BackupApp {
    fn routes(&self) -> Vec<Route> {
        vec![
            get("/v1/backup", Read, Async(|request| Box::pin(show(request))))
                .summary("Whether the last backup is up to date"),
            post("/v1/backup", Write, LongBody(|request| Box::pin(create(request))))
                .summary("Make a backup file; needs the password too"),
            get("/v1/restore", Read, Sync(restore::show)).summary("What a restored key waits for"),
            post(
                "/v1/restore",
                Write,
                LongBody(|request| Box::pin(async { restore::confirm(request) })),
            )
            .summary("Tell a restored node that no other member will answer"),
        ]
    }
}

async fn show(request: &ApiRequest<'_>) -> ApiResult {
    let last_backup =
        LastBackup::read(data_dir(request.handle)?).map_err(|error| file_error(&error))?;
    let sealed = sealed_cold_key(request)?;
    let kept = last_backup.cold_key.as_ref();
    let has_separate_cold_key = sealed.is_some() && sealed != kept.map(|kept| kept.public_key);

    let mut outdated = Vec::new();
    // A node that is being restored would compare the backup with half a chain.
    if last_backup.made_at.is_some() && !request.engine().backup_facts()?.is_being_restored {
        let cold_key = if has_separate_cold_key { None } else { kept.cloned() };
        outdated = last_backup.outdated_parts(&Backup { cold_key, ..gather(request).await? });
        if kept.is_none() && may_name_cold_key(request)? && !outdated.contains(&"keys") {
            outdated.push("keys");
        }
    }
    if request.has_password_changed_since(&last_backup)? {
        outdated.push("password");
    }
    ok(
        "hypernode.backup/1",
        BackupDocument { made_at: last_backup.made_at, outdated, has_separate_cold_key },
    )
}

/// Needs the password, because the file has the keys, which cannot be revoked as a token can.
async fn create(request: &ApiRequest<'_>) -> ApiResult {
    let backup_request: BackupRequest = request.parse_json_body("bad_password")?;
    request.check_password(&backup_request.password).await?;
    if request.engine().backup_facts()?.is_being_restored {
        let action = "keep the file that it came from, and try again later";
        return Err(ApiError::conflict("restoring", "this board is still being restored", action));
    }

    let _turn = request.app::<BackupApp>().turn.lock().await;
    let mut backup = gather(request).await?;
    backup.cold_key = provide_cold_key(request, &backup_request).await?;
    // The backup goes on after a failed write, since a failing card is the best reason for one.
    if let Err(error) = LastBackup::of(&backup).write(data_dir(request.handle)?) {
        log::warn!("the time of this backup cannot be saved: {error}");
    }

    let salt = random::bytes()?;
    let file = request.handle.compute(move || backup.encrypt(&backup_request.password, salt)).await;
    ok("hypernode.backup_file/1", NewBackup { file })
}

/// A backup of this moment, without the cold key.
async fn gather(request: &ApiRequest<'_>) -> Result<Backup, ApiError> {
    let monitors = request.service.list_own_monitors().await?;
    let engine = request.engine();
    let chosen = &request.handle.settings;
    let facts = engine.backup_facts()?;

    let mut peers = engine.entry_points().to_vec();
    peers.extend(facts.hosts.into_iter().filter(|host| !engine.entry_points().contains(host)));

    Ok(Backup {
        made_at: request.now().wall,
        network: facts.network,
        seal: facts.seal,
        name: facts.name,
        others: facts.others,
        peers,
        port: engine.listen().port,
        key: engine.secret_key().to_pem(),
        cold_key: None,
        settings: chosen.saved().for_backup(&chosen.configured),
        monitors,
        payouts: request.payout_book(),
        registered_reward: find_registered_reward(request),
    })
}

fn find_registered_reward(request: &ApiRequest<'_>) -> Option<String> {
    let engine = request.engine();
    let holder = engine.gather_facts(engine.node().ok()?, request.now()).holder?;
    // A board that knows only the address's hash has a note in its place.
    let reward = holder.registration.entry?.reward;
    read_wallet_text(engine.network(), &reward).is_some().then_some(reward)
}

/// The cold key of the last backup under the present password, or a first one. `None` if the owner
/// keeps it elsewhere, or if this node cannot name one at present.
async fn provide_cold_key(
    request: &ApiRequest<'_>,
    backup_request: &BackupRequest,
) -> Result<Option<LockedColdKey>, ApiError> {
    let handle = request.handle;
    let dir = data_dir(handle)?;
    let mut last_backup = LastBackup::read(dir).map_err(|error| file_error(&error))?;
    let sealed = sealed_cold_key(request)?;
    let may_name = may_name_cold_key(request)?;
    // The key of the last backup is useless if the chain has sealed another one.
    let kept =
        last_backup.cold_key.take().filter(|kept| sealed.is_none_or(|key| key == kept.public_key));
    let is_first = kept.is_none();

    let earlier_password =
        backup_request.earlier_password.as_ref().unwrap_or(&backup_request.password).clone();
    let seed = match kept {
        Some(_) if earlier_password.is_empty() => return Ok(None),
        Some(kept) => {
            handle.compute(move || kept.unlock(&earlier_password)).await.map_err(|_| {
                let message =
                    "your last backup has another password, which also locks its cold key";
                ApiError::conflict("earlier_password", message, "type that password too")
            })?
        }
        None if may_name => random::bytes()?,
        None => return Ok(None),
    };

    let password = backup_request.password.clone();
    let salt = random::bytes()?;
    last_backup.cold_key =
        Some(handle.compute(move || LockedColdKey::new(seed, &password, salt)).await);

    if may_name {
        let content = request.engine().sign_first_cold_order(&SecretKey::from_seed(seed)).to_text();
        let record = WriteRequest { topic: TOPIC.to_owned(), content, number: None, key: None };
        let is_list_request = false;
        // The chain accepts only the first cold key, so it is saved before it is named there.
        let is_named = match last_backup.write(dir) {
            Ok(()) => {
                writing::submit(request.context(), vec![record], is_list_request).await.is_ok()
            }
            Err(_) => false,
        };
        if is_first && !is_named {
            // A key that the chain does not know could restore nothing.
            return Ok(None);
        }
    }
    Ok(last_backup.cold_key)
}

fn sealed_cold_key(request: &ApiRequest<'_>) -> Result<Option<PublicKey>, ApiError> {
    Ok(request.engine().backup_facts()?.cold_key)
}

fn may_name_cold_key(request: &ApiRequest<'_>) -> Result<bool, ApiError> {
    Ok(request.engine().network().source == Source::Members
        && request.engine().node().is_ok_and(|node| node.knows_own_past())
        && sealed_cold_key(request)?.is_none())
}

fn data_dir(handle: &NodeHandle) -> Result<&Path, ApiError> {
    handle.data_dir.as_deref().ok_or_else(|| ApiError::not_found("this API has no files"))
}

fn file_error(error: &std::io::Error) -> ApiError {
    let message = format!("the node cannot use its file backup.json or restore.json: {error}");
    ApiError::storage_failed(message, "see `hypernode check`")
}

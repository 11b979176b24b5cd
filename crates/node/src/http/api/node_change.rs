//! The routes with which an owner without a terminal gets a node out of a dead end: start over, go
//! on without members that are gone, sign again, fetch the chain again, restart.
//!
//! A change can take minutes, or days if nobody answers an invitation. So a request only begins it,
//! and [`work`] does the rest. Each change ends with a restart of the node.

use std::time::Duration;

use hypernode_core::contract::event::{Answer, Input, Request};
use hypernode_core::contract::status::{Standing, Status};
use hypernode_core::contract::tables;
use hypernode_core::node::Node;
use hypernode_core::types::decision::Decision;
use serde::Deserialize;
use serde_json::Value;
use smol::Timer;
use smol::future::FutureExt;

use super::answer::{ApiResult, ask_core, ok};
use super::change_state::{ChangeProgress, ChangeState};
use super::node_handle::NodeHandle;
use super::request::ApiRequest;
use super::{ApiError, ApiState, members};
use crate::api_types::{Invitation, find_member};
use crate::disk::carried_evidence::CarriedEvidence;
use crate::disk::file_io::default_unless_shortage;
use crate::disk::json_file;
use crate::disk::repair_request::RepairRequest;
use crate::disk::restore_file::PendingRestore;
use crate::disk::small_file::SmallFile;

/// A file in the data directory, with the members that are gone and lack our vote to drop them.
pub const MEMBERS_TO_DROP_FILE: &str = "members-to-drop.json";
/// How often we check whether a step has ended. A restart also waits this long, so that the answer
/// to its request can be sent.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How long a node that starts over tries to reach its watchers.
const WATCHERS_WAIT_MS: u64 = 5_000;

/// The new progress of a change, or `None` while a step is still under way.
type StepResult = Result<Option<ChangeProgress>, ApiError>;

/// The body of `POST /v1/node`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeChangeRequest {
    action: NodeAction,
    /// The page's password. Only `start_over`, `go_on_without` and `sign_again` need it.
    #[serde(default)]
    password: String,
    /// For `start_over`: what `POST /setup` or `POST /setup/restore` takes.
    #[serde(default)]
    wish: Value,
    /// For `start_over` with a join line of the present network: whether to give up the key, and
    /// with it the registration. Otherwise the node only takes the line's hosts and trusted keys.
    #[serde(default)]
    new_key: bool,
    /// For `go_on_without`: the names or addresses of all who are gone.
    #[serde(default)]
    gone: Vec<String>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum NodeAction {
    StartOver,
    GoOnWithout,
    SignAgain,
    FetchChain,
    Restart,
    Cancel,
    SkipMonitors,
}

pub(super) fn show(request: &ApiRequest<'_>) -> ApiResult {
    ok("hypernode.node_change/1", request.service.change.progress.borrow().clone())
}

/// Describes the network that a pasted text would join, and changes nothing.
pub(super) async fn preview(request: &ApiRequest<'_>) -> ApiResult {
    let setup_request: Value = request.parse_json_body("bad_wish")?;
    if setup_request["file"].is_string() {
        let (summary, _) = open_backup(request.service, setup_request).await?;
        return ok("hypernode.setup_backup/1", summary);
    }
    let public = check_target(request, &setup_request)?;
    ok(
        "hypernode.setup_preview/1",
        serde_json::json!({ "own_network": is_own_network(request, &public), "public": public }),
    )
}

/// Begins a change in place of the one that is under way, or cancels that.
pub(super) async fn begin(request: &ApiRequest<'_>) -> ApiResult {
    let NodeChangeRequest { action, password, wish, new_key, gone } =
        request.parse_json_body("bad_change")?;
    if matches!(action, NodeAction::StartOver | NodeAction::GoOnWithout | NodeAction::SignAgain) {
        check_owner(request, &password).await?;
    }

    let change = &request.service.change;
    let (state, gone) = match action {
        NodeAction::StartOver => {
            (begin_start_over(request, wish, new_key, &password).await?, Vec::new())
        }
        NodeAction::GoOnWithout => {
            check_recovery(request, &gone).await?;
            change.files()?.cancel()?;
            (ChangeState::Working, gone)
        }
        NodeAction::SignAgain => {
            if !doubts_sign_state(&status(request)?) {
                let message = "this node has no doubt about what it has signed";
                return Err(ApiError::unprocessable("not_needed", message, "leave it running"));
            }
            change.files()?.plan_signing_again()?;
            (ChangeState::Restarting, Vec::new())
        }
        NodeAction::FetchChain => {
            plan_fetching_chain(request)?;
            (ChangeState::Restarting, Vec::new())
        }
        NodeAction::SkipMonitors => {
            change.may_skip_monitors.set(true);
            return show(request);
        }
        NodeAction::Restart => {
            // This fails if the node is restarting already, or cannot be changed through this API.
            change.files()?;
            ask_for_repair(request)?;
            (ChangeState::Restarting, Vec::new())
        }
        NodeAction::Cancel => {
            change.files()?.cancel()?;
            (ChangeState::Idle, Vec::new())
        }
    };

    change.progress.replace(state.into());
    change.gone.replace(gone);
    change.may_skip_monitors.set(false);
    // If the channel is full, the task wakes anyway.
    let _ = change.wake.0.try_send(());
    show(request)
}

/// Plans that the next start sets the database aside. Fails unless the network has provably gone on
/// without this node's chain.
fn plan_fetching_chain(request: &ApiRequest<'_>) -> Result<(), ApiError> {
    let engine = request.engine();
    if !engine.node()?.is_left_behind(request.now()) {
        let message = "this node has no proof that the network has gone on without its chain";
        return Err(ApiError::unprocessable("not_needed", message, "see `hypernode status`"));
    }

    let mut files = request.service.change.files()?;
    files.cancel()?;
    engine.read(CarriedEvidence::gather)?.write(files.next_data_dir()).map_err(disk_error)?;
    files.plan_fetching_chain()
}

/// Leaves a note that asks the next start to offer a repair, if one is needed. A start reads little
/// of the database, so it might not meet the damage that this process has met. A node that the
/// network's restart has left behind needs a new database too.
fn ask_for_repair(request: &ApiRequest<'_>) -> Result<(), ApiError> {
    let service = request.service;
    let engine = request.engine();
    let offers_repair = service.change.offers_repair.get();
    let is_left_behind = engine.node().is_ok_and(|node| node.is_left_behind(request.now()));
    let needs_new_database =
        service.find_repairable_damage(&engine).is_some() || (offers_repair && is_left_behind);

    let Some(dir) = &request.handle.data_dir else { return Ok(()) };
    if offers_repair && service.change.doubt.borrow().is_some() {
        RepairRequest::Configuration.leave(dir).map_err(disk_error)?;
    }
    if needs_new_database {
        RepairRequest::Database.leave(dir).map_err(disk_error)?;
    }
    Ok(())
}

async fn begin_start_over(
    request: &ApiRequest<'_>,
    mut setup_request: Value,
    wants_new_key: bool,
    page_password: &str,
) -> Result<ChangeState, ApiError> {
    if setup_request["file"].is_string() {
        let has_other_password = setup_request["password"] != page_password;
        (_, setup_request) = open_backup(request.service, setup_request).await?;
        if let Some(fields) = setup_request.as_object_mut() {
            fields.insert("has_other_password".to_owned(), has_other_password.into());
        }
    }

    let target = check_target(request, &setup_request)?;
    let keeps_key = is_own_network(request, &target) && !wants_new_key;
    let mut files = request.service.change.files()?;
    if keeps_key && let Some(line) = setup_request["join"].as_str() {
        files.plan_newer_line(line)?;
        return Ok(ChangeState::Restarting);
    }
    files.save_request(&setup_request)?;
    Ok(ChangeState::Working)
}

/// Whether the summary of a public network describes the one that this node is in.
fn is_own_network(request: &ApiRequest<'_>, summary: &Value) -> bool {
    summary["id"] == request.engine().network().id().to_string()
}

async fn open_backup(service: &ApiState, body: Value) -> Result<(Value, Value), ApiError> {
    let open = service.change.files()?.backup_opener();
    service.handle.compute(move || open(&body)).await
}

/// A token can be stolen, and these changes cannot be revoked with it. So they need the password,
/// if the node has one.
async fn check_owner(request: &ApiRequest<'_>, password: &str) -> Result<(), ApiError> {
    let login = request.service.login()?;
    if login.requires_password()? {
        login.check_password(request.client.visitor, password).await?;
    }
    Ok(())
}

fn status(request: &ApiRequest<'_>) -> Result<Status, ApiError> {
    Ok(request.engine().node_status(request.now())?)
}

/// Whether the node is a member that signs nothing until its owner has acted.
fn doubts_sign_state(status: &Status) -> bool {
    status.masternode && !status.sign_state.proven && status.sign_state.reason.is_some()
}

fn is_blocked(status: &Status) -> bool {
    status.halt.is_some() || doubts_sign_state(status)
}

/// Refuses an invitation that leads to where this node is already, since it would only lose its
/// place. Returns the summary of a public network, or null.
fn check_target(request: &ApiRequest<'_>, setup_request: &Value) -> Result<Value, ApiError> {
    let Some(text) = setup_request["join"].as_str() else { return Ok(Value::Null) };
    let (invitation, summary) = request.service.change.files()?.preview(text)?;

    let engine = request.engine();
    let (Some(Invitation { network_id, seal, voucher, .. }), Ok(node)) =
        (invitation, engine.node())
    else {
        return Ok(summary);
    };
    if network_id != engine.network().id() {
        return Ok(summary);
    }

    // If the others have gone on without us, we count ourselves a member but lack their seal.
    let held = engine.read(|db| tables::seal(db, seal.index))?;
    let status = status(request)?;
    let is_working_member = held.is_some_and(|held| held.checkpoint().seal() == seal)
        && node.sealed_state().registered(&node.address()).is_some()
        && !is_blocked(&status)
        && status.standing != Some(Standing::Former);
    if is_working_member || voucher.may_be_of(&node.public_key()) {
        let message = "this invitation is for the network that this board is in already";
        let action = "paste it into the page of the board that is to join";
        return Err(ApiError::unprocessable("own_network", message, action));
    }
    Ok(summary)
}

async fn check_recovery(request: &ApiRequest<'_>, gone: &[String]) -> Result<(), ApiError> {
    if is_blocked(&status(request)?) {
        let message = "this board signs nothing at present, so it cannot go on by itself";
        return Err(ApiError::unprocessable("not_signing", message, "see `hypernode status`"));
    }
    if !request.engine().network().restart_keys().is_empty() {
        let message = "this network has restart keys, and a checkpoint of your own would split it";
        return Err(ApiError::unprocessable(
            "has_restart_keys",
            message,
            "wait for its maintainers",
        ));
    }
    members::recovery_checkpoint(request.context(), gone).await?;
    Ok(())
}

/// Does the work of all changes, and returns when the node is to restart.
pub(crate) async fn work(service: &ApiState) {
    let change = &service.change;
    // A setup request from before the start may be waiting.
    let mut is_busy = change.files().is_ok();
    while change.state() != ChangeState::Restarting {
        let has_voted = vote_to_drop_gone_members(service).await;
        let mut pause = if has_voted { None } else { Some(RETRY_INTERVAL) };
        if is_busy {
            pause = step(service).await.or(pause);
        }

        let woken = async {
            let _ = change.wake.1.recv().await;
        };
        let timer = match pause {
            Some(pause) => Timer::after(pause),
            None => Timer::never(),
        };
        let paused = async {
            timer.await;
        };
        woken.or(paused).await;
        is_busy = matches!(change.state(), ChangeState::Working | ChangeState::Waiting);
    }

    if change.is_starting_over.get() {
        connect_to_watchers(&service.handle).await;
    }
    Timer::after(POLL_INTERVAL).await;
    change.is_restart_due.set(true);
    service.handle.request_tick();
}

/// Takes the next step of the change. Returns how long to pause before the following step, or
/// `None` if the change needs no timer.
async fn step(service: &ApiState) -> Option<Duration> {
    let change = &service.change;
    let gone = change.gone.borrow().clone();
    // Only two kinds of change take steps, and only `go_on_without` names members that are gone.
    let outcome = if gone.is_empty() {
        start_over(service).await
    } else {
        go_on_without(service, &gone).await
    };
    if change.has_new_order() {
        return None;
    }

    let progress = match outcome {
        Ok(Some(progress)) => progress,
        // The reason for the wait stays on the page during the next attempt.
        Ok(None) if change.state() == ChangeState::Waiting => return Some(POLL_INTERVAL),
        Ok(None) => ChangeState::Working.into(),
        Err(error) => {
            // Otherwise a later start would finish a change that the owner has seen fail.
            let _ = change.files().and_then(|mut files| files.cancel());
            let message = format!("{}; {}", error.message, error.action);
            ChangeProgress::with_reason(ChangeState::Failed, error.code.into(), message)
        }
    };

    change.progress.replace(progress);
    match change.state() {
        ChangeState::Idle | ChangeState::Failed => None,
        ChangeState::Working => Some(POLL_INTERVAL),
        ChangeState::Waiting => Some(RETRY_INTERVAL),
        ChangeState::Restarting => Some(Duration::ZERO),
    }
}

async fn start_over(service: &ApiState) -> StepResult {
    let change = &service.change;
    let progress = change.files()?.make_node()?;
    if progress.as_ref().is_none_or(|progress| progress.state != ChangeState::Restarting) {
        return Ok(progress);
    }

    let read = service.list_own_monitors().await;
    if change.has_new_order() {
        return Ok(None);
    }
    let monitors = match read {
        Ok(monitors) => monitors,
        Err(_) if change.may_skip_monitors.get() => Vec::new(),
        Err(error) => {
            let message = format!("your monitors cannot be taken along yet: {}", error.message);
            let code = "monitors_unread".to_owned();
            return Ok(Some(ChangeProgress::with_reason(ChangeState::Waiting, code, message)));
        }
    };

    let mut files = change.files()?;
    let mut pending = PendingRestore::read(files.next_data_dir()).map_err(disk_error)?;
    // Of two monitors with one name the later counts, which is that of a backup file.
    pending.monitors = [monitors, pending.monitors].concat();
    pending.write(files.next_data_dir()).map_err(disk_error)?;
    files.plan_start_over()?;
    change.is_starting_over.set(true);
    Ok(progress)
}

/// Our watchers must hear that we start over, and in a large network they are seldom connected.
async fn connect_to_watchers(handle: &NodeHandle) {
    handle.engine_mut().tell(Input::DialWatchers);
    handle.request_tick();
    let deadline = handle.now().mono.plus(WATCHERS_WAIT_MS);
    while handle.now().mono < deadline && handle.engine().node().is_ok_and(lacks_watcher) {
        Timer::after(POLL_INTERVAL).await;
    }
}

/// Whether one of our watchers is up, but not connected.
fn lacks_watcher(node: &Node) -> bool {
    node.watchers().own_request().watchers.iter().any(|watcher| {
        node.presence().not_up_since(watcher).is_none()
            && node.connected_members().all(|(_, connected)| connected != *watcher)
    })
}

async fn go_on_without(service: &ApiState, gone: &[String]) -> StepResult {
    let listing = members::recovery_checkpoint(&service.handle.context, gone).await?;
    let Some(listing) = listing else { return Ok(None) };
    if service.change.has_new_order() {
        return Ok(None);
    }

    let mut files = service.change.files()?;
    json_file::write(&files.next_data_dir().join(MEMBERS_TO_DROP_FILE), &gone)
        .map_err(disk_error)?;
    files.plan_checkpoint(&listing)?;
    Ok(Some(ChangeState::Restarting.into()))
}

fn disk_error(error: impl std::fmt::Display) -> ApiError {
    ApiError::storage_failed(error.to_string(), "make room on the disk")
}

/// Votes to drop the members that are gone, since a recovery's checkpoint only takes their votes
/// away. Returns false if this has to be tried again, as when the ballot is full.
async fn vote_to_drop_gone_members(service: &ApiState) -> bool {
    let Some(dir) = &service.handle.data_dir else { return true };
    let path = dir.join(MEMBERS_TO_DROP_FILE);
    let Ok(gone) = default_unless_shortage(json_file::read::<Vec<String>>(&path)) else {
        return false;
    };
    for who in gone {
        let found = match service.handle.engine().node() {
            Ok(node) => {
                find_member(node.sealed_state().members(), &who).map(|member| member.address)
            }
            Err(_) => return false,
        };
        let Some(member) = found else { continue };
        let vote = Request::Vote { decision: Decision::Drop { member }, is_for: true };
        let answer = ask_core(&service.handle.context, vote).await;
        if !matches!(answer, Ok(Answer::Acknowledged(Ok(())))) {
            return false;
        }
    }
    // Usually there is no such file.
    let _ = SmallFile::at(&path).delete();
    true
}

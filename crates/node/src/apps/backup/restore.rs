//! Finishes a restore on the running node: tells the core that its key comes from a backup, passes
//! on what the owner says about absent members, and has the monitors added.

use std::rc::Rc;
use std::time::Duration;

use hypernode_core::types::address::Address;
use hypernode_core::types::name::title;
use smol::{LocalExecutor, Task, Timer};

use super::{data_dir, file_error};
use crate::api_types::restore::{RestoreConfirmation, RestoreDocument};
use crate::disk::restore_file::PendingRestore;
use crate::engine::Engine;
use crate::http::api::app::MountedApp;
use crate::http::api::{ApiError, ApiRequest, ApiResult, NodeHandle, ok};

/// The pause between two attempts to add the monitors. They are retried until the node is a member.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// Call this before the core gets its first input.
pub(crate) fn spawn_restore(
    executor: &LocalExecutor<'static>,
    apps: Vec<MountedApp>,
    handle: Rc<NodeHandle>,
) -> Task<()> {
    let pending =
        read(&handle).inspect_err(|error| log::error!("{}", error.message)).unwrap_or_default();
    let mut left_over = PendingRestore::default();
    match MountedApp::find_monitor_keeper(&apps) {
        Some(keeper) => {
            keeper.carry(&handle, &pending.monitors);
            handle.engine_mut().board.monitors_to_restore = pending.monitors.len();
        }
        // They wait in the file for a program that has monitors.
        None => left_over.monitors.clone_from(&pending.monitors),
    }
    handle.engine_mut().set_restored_key(pending.wait.clone());
    handle.engine_mut().board.is_named_by_cold_key = pending.is_by_cold_key;

    executor.spawn(async move {
        // Meanwhile the node's health says that monitors are missing, or why it cannot write.
        while !adopt_monitors(&apps, &handle).await.unwrap_or(false) {
            Timer::after(RETRY_INTERVAL).await;
        }
        handle.engine_mut().set_restored_key(None);
        handle.engine_mut().board.monitors_to_restore = 0;
        if pending != left_over {
            match write(&handle, &left_over) {
                Ok(()) => log::info!("the restore is complete"),
                Err(error) => log::warn!("{}", error.message),
            }
        }
    })
}

/// Returns whether the restore is complete.
async fn adopt_monitors(apps: &[MountedApp], handle: &NodeHandle) -> Result<bool, ApiError> {
    match MountedApp::find_monitor_keeper(apps) {
        Some(keeper) => keeper.adopt(handle).await,
        None => Ok(handle.engine().node()?.knows_own_past()),
    }
}

pub(super) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let document = match engine.node()?.restore_progress() {
        Some(progress) => RestoreDocument {
            stage: Some(progress.stage),
            answered: titles(&engine, &progress.answered),
            missing: titles(&engine, &progress.missing),
        },
        None => RestoreDocument { stage: None, answered: Vec::new(), missing: Vec::new() },
    };
    ok("hypernode.restore/1", document)
}

/// Records the owner's statement that the missing members are gone for good. It is refused unless
/// it names exactly the members that the node is waiting for.
pub(super) fn confirm(request: &ApiRequest<'_>) -> ApiResult {
    let RestoreConfirmation { gone } = request.parse_json_body("bad_order")?;
    let progress = request.engine().node()?.restore_progress().filter(|progress| {
        progress.stage.asks_owner() && titles(&request.engine(), &progress.missing) == gone
    });
    let mut pending = read(request.handle)?;
    let Some((progress, wait)) = progress.zip(pending.wait.as_mut()) else {
        let message = "this is not what the board is waiting for";
        return Err(ApiError::conflict("not_asked", message, "look again at who has answered"));
    };
    wait.gone.get_or_insert_default().extend(progress.missing);
    write(request.handle, &pending)?;
    request.handle.engine_mut().set_restored_key(pending.wait);
    show(request)
}

fn read(handle: &NodeHandle) -> Result<PendingRestore, ApiError> {
    PendingRestore::read(data_dir(handle)?).map_err(|error| file_error(&error))
}

fn write(handle: &NodeHandle, pending: &PendingRestore) -> Result<(), ApiError> {
    pending.write(data_dir(handle)?).map_err(|error| file_error(&error))
}

/// The names of these members, or else their addresses.
fn titles(engine: &Engine, members: &[Address]) -> Vec<String> {
    members.iter().map(|address| title(engine.names().at(address), &address.to_string())).collect()
}

//! Finds out whether a name that looks public leads into the owner's home.
//!
//! That is decided once, by the first addresses that the name has. If a public site gets a private
//! address later, its visitors cannot reach it, and the monitor must raise an alarm. People often
//! add a monitor before its DNS entry, so a name without an address is looked up again until it has
//! one, or until the node restarts.

use std::time::Duration;

use hypernode_core::types::endpoint::is_public;
use hypernode_http::timeout;
use hypernode_monitors::definition::{Definition, MonitorId};
use hypernode_monitors::file::Change;
use hypernode_node::host::worker::look_up;
use hypernode_node::http::api::{ApiError, NodeHandle};
use smol::{LocalExecutor, Timer};

use super::MonitorsApp;
use super::changes::{commit, own_monitor};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

/// Whether a monitor's host has only private addresses here. `None` if it has no address.
pub(super) async fn is_at_home(definition: &Definition) -> Option<bool> {
    if definition.home {
        return Some(true);
    }
    let Some(host) = definition.check.host() else { return Some(false) };
    let lookup = look_up(host.as_str(), 0);
    let Some(Ok(addresses)) = timeout(LOOKUP_TIMEOUT, lookup).await else { return None };
    if addresses.is_empty() {
        return None;
    }
    Some(addresses.iter().all(|address| !is_public(address.ip().to_canonical())))
}

/// Like [`is_at_home`], for several monitors, which are looked up concurrently.
pub(super) async fn are_at_home(definitions: &[Definition]) -> Vec<Option<bool>> {
    let executor = LocalExecutor::new();
    let lookups: Vec<_> =
        definitions.iter().map(|definition| executor.spawn(is_at_home(definition))).collect();
    let mut answers = Vec::new();
    for lookup in lookups {
        answers.push(executor.run(lookup).await);
    }
    answers
}

/// Notes whether one of our monitors still waits for the first address of its host.
pub(super) fn set_unplaced(app: &MonitorsApp, id: MonitorId, is_unplaced: bool) {
    let mut unplaced = app.unplaced.borrow_mut();
    unplaced.retain(|other| *other != id);
    if is_unplaced {
        unplaced.push(id);
    }
}

/// Keeps looking up the names that had no address. It never returns.
pub(super) async fn place_late_names(app: &MonitorsApp, handle: &NodeHandle) {
    loop {
        while app.unplaced.borrow().is_empty() {
            handle.ticker.next().await;
        }
        Timer::after(LOOKUP_INTERVAL).await;
        let unplaced = app.unplaced.borrow().clone();
        for id in unplaced {
            if let Err(error) = place(app, handle, id).await {
                log::debug!("a monitor cannot be moved into the home yet: {}", error.message);
            }
        }
    }
}

/// Looks up a monitor's host again. If it has an address now, stores whether that is in the home.
async fn place(app: &MonitorsApp, handle: &NodeHandle, id: MonitorId) -> Result<(), ApiError> {
    let _turn = app.change_lock.lock().await;
    let monitor = own_monitor(&*app.host()?, &id);
    let is_unplaced = app.unplaced.borrow().contains(&id);
    if is_unplaced && let Some((old, secrets)) = monitor {
        let Some(home) = is_at_home(&old).await else { return Ok(()) };
        if home != old.home {
            let new = Definition { home, since: handle.now().wall, ..old };
            commit(app, handle, &[Change::Set(Box::new((new, secrets)))]).await?;
        }
    }
    set_unplaced(app, id, false);
    Ok(())
}

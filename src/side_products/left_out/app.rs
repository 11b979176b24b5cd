//! Takes the place of the side products in a node. It answers their routes with an error, and tells
//! an owner who has used them that they have stopped. It touches none of their files.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use hyper::StatusCode;
use hypernode_core::records::filter::Filter;
use hypernode_core::report::health::Reason;
use hypernode_core::search::record_search::{PageRequest, RecordSearch};
use hypernode_core::types::clock::{Height, Timestamp};
use hypernode_core::types::record::MONITORS_TOPIC;
use hypernode_node::disk::backup_file::CarriedMonitor;
use hypernode_node::disk::json_file;
use hypernode_node::disk::restore_file::PendingRestore;
use hypernode_node::engine::Engine;
use hypernode_node::http::api::app::{App, AppContext, OwnMonitors};
use hypernode_node::http::api::body::discard_body;
use hypernode_node::http::api::route::{BoxFuture, Handler, Route, get, post};
use hypernode_node::http::api::{Access, ApiError, NodeHandle};
use serde::{Deserialize, Serialize};
use smol::Task;

use super::usage::Usage;
use super::{ADVICE, CODE, monitors};

/// Remembers what has stopped, so that the owner is told only once.
const NOTE_FILE: &str = "left-out.json";
/// How long the node's health names what has stopped. Without a limit, a holder could never get rid
/// of that hint.
const SHOWN_MS: u64 = 14 * 24 * 3_600_000;
/// How many of our records are read at a time.
const RECORDS_PER_PAGE: usize = 16;
/// The paths of the side products, each with the access that a client needs to get our explanation.
const PATHS: [(&str, Access); 10] = [
    ("/v1/monitor{rest}", Access::Read),
    ("/v1/probes", Access::Read),
    ("/v1/kv", Access::Read),
    ("/v1/kv/{rest}", Access::Read),
    ("/v1/snapshots", Access::Read),
    ("/v1/spaces", Access::Read),
    ("/v1/fresh", Access::Read),
    ("/ping/{secret}", Access::None),
    ("/overview/monitors", Access::None),
    ("/status", Access::None),
];

/// The application of a node that has no side products.
#[derive(Default)]
pub(crate) struct LeftOutApp {
    stopped: RefCell<Option<Stopped>>,
}

/// What the owner has used, and since when it does not run.
#[derive(Serialize, Deserialize)]
struct Stopped {
    since: Timestamp,
    monitors: bool,
    store: bool,
}

impl App for LeftOutApp {
    fn routes(&self) -> Vec<Route> {
        let refuse = Handler::Raw(|_, _, body| {
            Box::pin(async {
                discard_body(body).await;
                let message = "this node runs a coin's build of hypernode, which leaves out \
                               monitors, the key-value store and other programs";
                Err(ApiError::new(StatusCode::NOT_FOUND, CODE, message, ADVICE))
            })
        });
        PATHS
            .into_iter()
            .flat_map(|(path, access)| [get(path, access, refuse), post(path, access, refuse)])
            .collect()
    }

    fn start(self: Rc<Self>, context: &AppContext) -> Vec<Task<()>> {
        let handle = Rc::clone(&context.handle);
        if handle.settings.configured.etcd_listen.is_some() {
            log::warn!("the setting `etcd` has no effect, since this build leaves out the store");
        }
        let Some(dir) = handle.data_dir.clone() else { return Vec::new() };

        // The note is read before the first status. If the reason were missing for a moment, its
        // alert would go out again.
        if let Ok(Some(stopped)) = json_file::read(&dir.join(NOTE_FILE)) {
            self.stopped.replace(Some(stopped));
            return Vec::new();
        }
        vec![context.executor.spawn(async move {
            let stopped = find_and_note_stopped(&handle, &dir).await;
            self.stopped.replace(stopped);
        })]
    }

    fn add_stopped_monitors<'a>(
        &'a self,
        handle: &'a NodeHandle,
        brought: Vec<CarriedMonitor>,
    ) -> BoxFuture<'a, OwnMonitors> {
        Box::pin(list_stopped_monitors(handle, brought))
    }

    fn find_problems(&self, handle: &NodeHandle, _engine: &Engine) -> Vec<Reason> {
        let text =
            self.stopped.borrow().as_ref().and_then(|stopped| stopped.describe(handle.now().wall));
        Vec::from_iter(text.map(|text| Reason::new(CODE, text)))
    }
}

impl Stopped {
    /// `None` if nothing has stopped, or if that is no news any more.
    fn describe(&self, now: Timestamp) -> Option<String> {
        if now.since(self.since) > SHOWN_MS {
            return None;
        }
        let what = match (self.monitors, self.store) {
            (true, true) => "your monitors and the key-value store have",
            (true, false) => "your monitors have",
            (false, true) => "the key-value store has",
            (false, false) => return None,
        };
        Some(format!(
            "{what} stopped on this board, since your coin's build of hypernode is only a \
             masternode. Nothing is deleted. To go on with it, run the full build on a second \
             node"
        ))
    }
}

async fn find_and_note_stopped(handle: &NodeHandle, dir: &Path) -> Option<Stopped> {
    let mut usage = Usage::default();
    read_own_records(handle, None, &mut usage).await;
    let has_restored = PendingRestore::read(dir).is_ok_and(|restore| !restore.monitors.is_empty());
    let monitors = usage.has_monitors() || has_restored;
    let store = usage.has_calls || handle.settings.configured.etcd_listen.is_some();
    if !monitors && !store {
        return None;
    }

    let stopped = Stopped { since: handle.now().wall, monitors, store };
    if let Err(error) = json_file::write(&dir.join(NOTE_FILE), &stopped) {
        log::warn!("{NOTE_FILE} cannot be saved, so its alert may be sent again: {error}");
    }
    Some(stopped)
}

/// A backup counts as older than all records, so it brings back no monitor that was removed since.
async fn list_stopped_monitors(handle: &NodeHandle, brought: Vec<CarriedMonitor>) -> OwnMonitors {
    let saved = handle.data_dir.as_deref().map(monitors::read_secrets).transpose();
    let saved = saved
        .map_err(|error| ApiError::storage_failed(error.to_string(), "see `hypernode check`"))?;
    let saved = saved.unwrap_or_default();

    let mut usage = Usage::default();
    for monitor in &brought {
        usage.add(MONITORS_TOPIC, &monitor.record);
    }
    read_own_records(handle, Some(MONITORS_TOPIC), &mut usage).await;

    let owner = handle.engine().public_key();
    let records = usage.monitors.into_values();
    Ok(records.map(|record| monitors::with_secrets(record, &owner, &saved, &brought)).collect())
}

/// Reads our records in the chain, in turn with the node's clients. A failed read ends that early.
async fn read_own_records(handle: &NodeHandle, topic: Option<&str>, usage: &mut Usage) {
    let mut position = Some((Height(1), 0));
    while let Some((from, skip)) = position {
        let read = handle.throttle(|| {
            let engine = handle.engine();
            let node = engine.node().ok()?;
            let sender = Some(node.network().address_of(&node.public_key()));
            let filter = Filter { topic: topic.map(str::to_owned), prefix: None, sender };
            let page = PageRequest { count: Some(RECORDS_PER_PAGE), skip };
            engine
                .read(|db| RecordSearch::new(db, node, &filter).search_forward(Some(from), page))
                .ok()
        });
        let Some(page) = read.await else { break };

        for record in &page.records {
            usage.add(&record.topic, &record.content);
        }
        position = page.searched.next.map(|next| (next, page.skip));
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::report::health::Health;

    use super::*;

    #[test]
    fn owner_is_alerted_of_what_has_stopped_for_two_weeks_and_the_node_stays_healthy() {
        let stopped = Stopped { since: Timestamp(1_000), monitors: true, store: false };

        let reason = Reason::new(CODE, stopped.describe(Timestamp(1_000 + SHOWN_MS)).unwrap());
        assert!(reason.text.starts_with("your monitors have stopped"), "{}", reason.text);
        assert!(reason.raises_alert(true) && reason.health == Health::Healthy);
        assert_eq!(stopped.describe(Timestamp(1_001 + SHOWN_MS)), None);
    }

    #[test]
    fn each_path_that_is_refused_is_one_of_a_side_product() {
        let apps = (crate::side_products::SIDE_PRODUCTS.apps)();
        let paths = Vec::from_iter(apps.iter().flat_map(|it| it.routes.iter()).map(|it| it.path));

        for route in LeftOutApp::default().routes() {
            let start = route.path.split('{').next().unwrap();
            assert!(paths.iter().any(|it| it.starts_with(start)), "{}", route.path);
        }
    }
}

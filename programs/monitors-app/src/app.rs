//! The monitors (§23). The package `hypernode_monitors` makes all their decisions, without IO.
//! `task.rs` runs that machine beside the core, and `routes.rs` lets clients use it.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Now;
use hypernode_core::types::message::PeerMessage;
use hypernode_monitors::definition::MonitorId;
use hypernode_node::http::api::app::{App, AppContext, MonitorKeeper};
use hypernode_node::http::api::metrics::MetricsWriter;
use hypernode_node::http::api::route::Route;
use hypernode_node::http::api::{ApiError, ApiRequest};
use hypernode_node::http::page::{self, Screen};
use smol::Task;
use smol::channel::{Receiver, Sender};
use smol::lock::Mutex;

use host::MonitorHost;
use seat::SeatMonitors;
use task::MonitorTask;

mod changes;
mod file_routes;
mod files;
mod host;
mod placement;
mod routes;
mod seat;
mod task;
mod worker_link;

/// The state that the monitors' task and routes share.
pub struct MonitorsApp {
    /// `None` until the monitors have been read from the chain.
    host: RefCell<Option<MonitorHost>>,
    /// Held while one of our monitors is changed.
    change_lock: Mutex<()>,
    /// Our monitors whose host has had no address yet (`placement.rs`).
    unplaced: RefCell<Vec<MonitorId>>,
    /// Holds a value while the machine has an input that no step has seen.
    has_input: (Sender<()>, Receiver<()>),
    seat: RefCell<SeatMonitors>,
}

impl Default for MonitorsApp {
    fn default() -> MonitorsApp {
        MonitorsApp {
            host: RefCell::default(),
            change_lock: Mutex::new(()),
            unplaced: RefCell::default(),
            has_input: smol::channel::bounded(1),
            seat: RefCell::default(),
        }
    }
}

impl App for MonitorsApp {
    fn routes(&self) -> Vec<Route> {
        routes::routes()
    }

    fn screen(&self) -> Option<Screen> {
        let as_json = page::link_to_json("overview/monitors");
        let files = vec![
            ("monitors.js", include_str!("../page/monitors.js").into()),
            ("monitor-file.js", include_str!("../page/monitor-file.js").into()),
            ("monitor-form.js", include_str!("../page/monitor-form.js").into()),
            ("monitor-list.js", include_str!("../page/monitor-list.js").into()),
            ("status.js", include_str!("../page/status.js").into()),
            ("status.html", page::frame("status", "Status", "cards", &as_json).into()),
        ];
        Some(Screen { files })
    }

    fn start(self: Rc<Self>, context: &AppContext) -> Vec<Task<()>> {
        vec![MonitorTask::spawn(self, context)]
    }

    /// Passes a frame to the machine, if it is from a member that is still connected.
    fn on_message(&self, node: &Node, now: Now, peer: PeerId, message: &PeerMessage) {
        let PeerMessage::Monitor(frame) = message else { return };
        let sender = node.connected_members().find(|(id, _)| *id == peer);
        if let (Some(sender), Ok(mut host)) = (sender, self.host()) {
            host.machine.on_frame(now.wall, sender, frame);
            self.wake();
        }
    }

    fn write_metrics(&self, request: &ApiRequest<'_>, metrics: &mut MetricsWriter) {
        routes::write_metrics(request, metrics);
    }

    fn monitor_keeper(&self) -> Option<&dyn MonitorKeeper> {
        Some(self)
    }

    /// Saves the monitors and drops them.
    fn close(&self, now: Now) {
        if let Some(mut host) = self.host.take() {
            host.save_all(now.mono);
        }
    }
}

impl MonitorsApp {
    /// The most memory of the machine: 900 monitors with their past, and 6,000 accounts of incidents.
    pub const MEMORY_BYTES: usize = 8 << 20;

    /// The monitors, or an error while they are being read. Do not hold them across an `await`.
    fn host(&self) -> Result<RefMut<'_, MonitorHost>, ApiError> {
        RefMut::filter_map(self.host.borrow_mut(), Option::as_mut).map_err(|_| {
            let action = "try again in a moment, or see `hypernode status`";
            ApiError::unavailable("unavailable", "the node is still reading its monitors", action)
        })
    }

    /// Has the task make a step soon.
    fn wake(&self) {
        // If the channel is full, the task has been woken already.
        let _ = self.has_input.0.try_send(());
    }
}

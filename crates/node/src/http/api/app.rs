//! The seam at which an application plugs into a running node.
//!
//! An application adds routes, screens, tasks, frames, metrics and health reasons. The node calls
//! it only through [`App`], so a program can be built without it. An application reads the node and
//! writes records through a [`NodeHandle`], as the masternode's own handlers do.

use std::any::Any;
use std::process::Command;
use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::Now;
use hypernode_core::types::message::PeerMessage;
use smol::channel::Sender;
use smol::{LocalExecutor, Task};

use super::error::ApiError;
use super::metrics::MetricsWriter;
use super::node_handle::NodeHandle;
use super::request::ApiRequest;
use super::route::{BoxFuture, Route};
use crate::api_types::SpaceDocument;
use crate::disk::backup_file::CarriedMonitor;
use crate::engine::Engine;
use crate::http::page::Screen;

/// A frame of an application, with the peer that it is for.
pub type AppFrame = (PeerId, PeerMessage);
/// Makes a command of the running program from its words. Its process ends when the node does.
pub(crate) type ChildCommand = Rc<dyn Fn(&[&str]) -> Command>;
/// The monitors of this member, or why they cannot be read at present.
pub type OwnMonitors = Result<Vec<CarriedMonitor>, ApiError>;

/// What an application adds to its node. Each method adds nothing by default.
pub trait App: Any {
    /// Its routes, which get the same checks and limits as all others. A handler gets the
    /// application back from [`ApiRequest::app`].
    fn routes(&self) -> Vec<Route> {
        Vec::new()
    }

    /// Its part of the node's page.
    fn screen(&self) -> Option<Screen> {
        None
    }

    /// Starts its tasks, before the core gets its first input. They end when the node stops.
    fn start(self: Rc<Self>, _context: &AppContext) -> Vec<Task<()>> {
        Vec::new()
    }

    /// Looks at a peer's message, after the core has.
    fn on_message(&self, _node: &Node, _now: Now, _peer: PeerId, _message: &PeerMessage) {}

    /// Adds its series to `/metrics`.
    fn write_metrics(&self, _request: &ApiRequest<'_>, _metrics: &mut MetricsWriter) {}

    /// What is wrong with it. The engine is borrowed already, so do not ask `handle` for it.
    fn find_problems(&self, _handle: &NodeHandle, _engine: &Engine) -> Vec<Reason> {
        Vec::new()
    }

    /// The key spaces that it knows of, for the node's status.
    fn key_spaces(&self, _handle: &NodeHandle) -> Vec<SpaceDocument> {
        Vec::new()
    }

    /// `Some` for the one application that runs this member's monitors.
    fn monitor_keeper(&self) -> Option<&dyn MonitorKeeper> {
        None
    }

    /// In a program without monitors: updates the monitors that a backup has `brought` with those
    /// that an earlier program has run on this board.
    fn add_stopped_monitors<'a>(
        &'a self,
        _handle: &'a NodeHandle,
        brought: Vec<CarriedMonitor>,
    ) -> BoxFuture<'a, OwnMonitors> {
        Box::pin(async { Ok(brought) })
    }

    /// Saves what is only in memory. Its tasks have ended by then.
    fn close(&self, _now: Now) {}
}

/// Reads and restores the monitors in a backup file, which are opaque to the node.
pub trait MonitorKeeper {
    /// Takes the monitors of a backup file. The node calls this before any task runs, so that a
    /// first probe has its secrets.
    fn carry(&self, handle: &NodeHandle, monitors: &[CarriedMonitor]);

    /// Writes the backup's monitors that our key does not have yet. Returns whether that is
    /// complete.
    fn adopt<'a>(&'a self, handle: &'a NodeHandle) -> BoxFuture<'a, Result<bool, ApiError>>;

    /// This member's monitors, with those that are still to be added.
    fn list_own<'a>(&'a self, handle: &'a NodeHandle) -> BoxFuture<'a, OwnMonitors>;
}

/// What an application's tasks are started with.
pub struct AppContext {
    pub executor: Rc<LocalExecutor<'static>>,
    pub handle: Rc<NodeHandle>,
    /// Takes the frames that the driver is to send.
    pub frames: Sender<AppFrame>,
    /// `None` if this node starts no other process.
    pub child_command: Option<ChildCommand>,
}

/// An application that is ready to be plugged in. Clones share its state.
#[derive(Clone)]
pub struct MountedApp {
    pub app: Rc<dyn App>,
    pub routes: Rc<[Route]>,
}

impl MountedApp {
    /// Asks the application for its routes.
    pub fn new<T: App>(app: T) -> MountedApp {
        let app = Rc::new(app);
        MountedApp { routes: app.routes().into(), app }
    }

    /// The keeper of the monitors, unless the program is built without them.
    pub(crate) fn find_monitor_keeper(apps: &[MountedApp]) -> Option<&dyn MonitorKeeper> {
        apps.iter().find_map(|mounted| mounted.app.monitor_keeper())
    }
}

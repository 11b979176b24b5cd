//! The applications that come with a node: the key-value store, the monitors, the backup, the test
//! of the line, and the search for members that have a new address.
//!
//! The masternode works without them, and only the driver imports this module. Each application
//! owns its state, its task and its table of routes. It reads the node and writes records through
//! a [`NodeHandle`], as the masternode's own handlers do.
//!
//! May import: `host`, `disk`, `net`, `outbound`, `engine`, `http`, `health`.

use std::process::Command;
use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Now;
use hypernode_core::types::message::Message;
use smol::channel::{Receiver, Sender};
use smol::{LocalExecutor, Task};

use super::http::api::node_change::OwnMonitors;
use super::http::api::{APPS_MEMORY_BYTES, AppRoutes, NodeHandle};
use backup::BackupApp;
use line::LineApp;
pub(crate) use monitors::FallbackWorker;
use monitors::MonitorsApp;
use reconnect::ReconnectApp;
use store::StoreApp;

mod backup;
mod line;
mod monitors;
mod preferences;
mod reconnect;
mod store;

/// The most frames that may wait for the driver. An application waits while there are more.
const QUEUED_FRAMES_MAX: usize = 16;

/// A frame of an application, with the peer that it is for.
pub(crate) type AppFrame = (PeerId, Message);

/// All applications of a node.
pub(crate) struct Apps {
    /// The frames that the driver is to send. The channel is never closed.
    pub outbox: Receiver<AppFrame>,
    frames: Sender<AppFrame>,
    store: Rc<StoreApp>,
    monitors: Rc<MonitorsApp>,
    /// `None` until the tasks are started.
    line: Option<Rc<LineApp>>,
    reconnect: Rc<ReconnectApp>,
    tasks: Vec<Task<()>>,
}

impl Apps {
    pub(crate) fn new() -> Apps {
        const { assert!(store::MEMORY_BYTES + monitors::MEMORY_BYTES <= APPS_MEMORY_BYTES) };
        let (frames, outbox) = smol::channel::bounded(QUEUED_FRAMES_MAX);
        let (store, monitors) =
            (Rc::new(StoreApp::new()), Rc::new(MonitorsApp::new(frames.clone())));
        Apps {
            outbox,
            store,
            monitors,
            reconnect: Rc::default(),
            line: None,
            frames,
            tasks: Vec::new(),
        }
    }

    pub(crate) fn routes(&self) -> Vec<AppRoutes> {
        vec![
            store::routes(Rc::clone(&self.store)),
            monitors::routes(Rc::clone(&self.monitors)),
            backup::routes(Rc::new(BackupApp::default())),
            reconnect::routes(Rc::clone(&self.reconnect)),
        ]
    }

    /// Starts the tasks. `store` is the store's command.
    pub(crate) fn start(
        &mut self,
        executor: &Rc<LocalExecutor<'static>>,
        handle: &Rc<NodeHandle>,
        store: Option<Command>,
        worker: Option<FallbackWorker>,
    ) {
        if let Some(command) = store {
            let is_needed = handle.settings.configured.etcd_listen.is_some();
            let run = Rc::clone(&self.store).run(Rc::clone(handle), command, is_needed);
            self.tasks.push(executor.spawn(run));
        }
        self.line = LineApp::open(handle);
        self.tasks.extend(self.line.clone().map(|it| executor.spawn(it.run(self.frames.clone()))));
        self.tasks.push(executor.spawn(preferences::keep_saved(Rc::clone(handle))));
        let monitors = Rc::clone(&self.monitors);
        self.tasks.push(backup::spawn_restore(executor, monitors, Rc::clone(handle)));
        let search =
            reconnect::run(Rc::clone(&self.reconnect), Rc::clone(handle), self.frames.clone());
        self.tasks.push(executor.spawn(search));
        let app = Rc::clone(&self.monitors);
        self.tasks.push(monitors::MonitorTask::spawn(executor, app, Rc::clone(handle), worker));
    }

    /// Returns a function that reads the monitors which a node takes along when it starts over.
    pub(crate) fn own_monitors_reader(&self) -> impl AsyncFn(&NodeHandle) -> OwnMonitors + use<> {
        let monitors = Rc::clone(&self.monitors);
        async move |handle| monitors.own_monitors(handle).await
    }

    /// Passes a peer's message to the application that it is for, if any.
    pub(crate) fn on_message(&self, node: &Node, now: Now, peer: PeerId, message: &Message) {
        match (message, &self.line) {
            (Message::Mailbox(url), _) => self.reconnect.on_mailbox(node, peer, url),
            (Message::Monitor(bytes), _) => self.monitors.on_frame(node, now, peer, bytes),
            (Message::LineVerdicts(bytes), Some(line)) => line.on_frame(node, peer, bytes),
            _ => {}
        }
    }

    /// Ends the tasks with their processes, and saves what is only in memory.
    pub(crate) async fn stop(self, now: Now) {
        for task in self.tasks {
            task.cancel().await;
        }
        self.line.inspect(|line| line.close(now));
        self.monitors.close(now);
    }
}

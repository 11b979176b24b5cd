//! Runs the applications of a node: its own, and those that the program plugs in as an `App`.
//!
//! Its own make the backup, test the line, search for members that have a new address, and see to
//! it that alerts are sent. The core works without them, and only the driver imports this module.
//!
//! May import: `settings`, `documents`, `host`, `disk`, `net`, `outbound`, `engine`, `http`, `health`.

use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Now;
use hypernode_core::types::message::Message;
use smol::channel::{Receiver, Sender};
use smol::{LocalExecutor, Task};

use super::http::api::NodeHandle;
use super::http::api::app::{AppContext, AppFrame, ChildCommand, MountedApp};
use backup::BackupApp;
use line::LineApp;
use reconnect::ReconnectApp;

mod backup;
mod fallback_watch;
mod line;
mod preferences;
mod reconnect;

/// The most frames that may wait for the driver. An application waits while there are more.
const QUEUED_FRAMES_MAX: usize = 16;

/// All applications of a node.
pub struct Apps {
    /// The frames that the driver is to send. The channel is never closed.
    pub outbox: Receiver<AppFrame>,
    frames: Sender<AppFrame>,
    pub mounted: Vec<MountedApp>,
    /// `None` until the tasks are started.
    line: Option<Rc<LineApp>>,
    tasks: Vec<Task<()>>,
}

impl Apps {
    /// The node's own applications, followed by `plugged`.
    pub fn new(plugged: Vec<MountedApp>) -> Apps {
        let (frames, outbox) = smol::channel::bounded(QUEUED_FRAMES_MAX);
        let own = [MountedApp::new(BackupApp::default()), MountedApp::new(ReconnectApp::default())];
        let mounted = own.into_iter().chain(plugged).collect();
        Apps { outbox, frames, mounted, line: None, tasks: Vec::new() }
    }

    /// Starts the tasks. `starts_watch` says whether the node may run an alert service of its own.
    pub(crate) fn start(
        &mut self,
        executor: &Rc<LocalExecutor<'static>>,
        handle: &Rc<NodeHandle>,
        child_command: Option<ChildCommand>,
        starts_watch: bool,
    ) {
        self.line = LineApp::open(handle);
        self.tasks.extend(self.line.clone().map(|it| executor.spawn(it.run(self.frames.clone()))));
        self.tasks.push(executor.spawn(preferences::keep_saved(Rc::clone(handle))));
        self.tasks.push(backup::spawn_restore(executor, self.mounted.clone(), Rc::clone(handle)));
        if let Some(command) = child_command.clone().filter(|_| starts_watch) {
            let run = fallback_watch::run(Rc::downgrade(executor), Rc::clone(handle), command);
            self.tasks.push(executor.spawn(run));
        }

        let (executor, handle) = (Rc::clone(executor), Rc::clone(handle));
        let context = AppContext { executor, handle, frames: self.frames.clone(), child_command };
        self.tasks.extend(self.mounted.iter().flat_map(|it| Rc::clone(&it.app).start(&context)));
    }

    /// Shows a peer's message to all applications.
    pub(crate) fn on_message(&self, node: &Node, now: Now, peer: PeerId, message: &Message) {
        if let (Message::LineVerdicts(bytes), Some(line)) = (message, &self.line) {
            line.on_frame(node, peer, bytes);
        }
        self.mounted.iter().for_each(|it| it.app.on_message(node, now, peer, message));
    }

    /// Ends the tasks with their processes, and saves what is only in memory.
    pub(crate) async fn stop(self, now: Now) {
        for task in self.tasks {
            task.cancel().await;
        }
        self.line.inspect(|line| line.close(now));
        self.mounted.iter().for_each(|it| it.app.close(now));
    }
}

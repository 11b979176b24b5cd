//! Runs the applications of a node: its own, and those that the program plugs in as an `App`.
//!
//! The node's own applications make the backup, test the internet line, search for members that
//! have a new address, and make sure that alerts are sent. The core works without them, and only
//! the driver imports this module.
//!
//! May import: `settings`, `api_types`, `host`, `disk`, `net`, `outbound`, `engine`, `http`, `health`.

use std::rc::Rc;

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Now;
use hypernode_core::types::message::PeerMessage;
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
        if let Some(line) = &self.line {
            self.tasks.push(executor.spawn(Rc::clone(line).run(self.frames.clone())));
        }
        self.tasks.push(executor.spawn(preferences::keep_saved(Rc::clone(handle))));
        self.tasks.push(backup::spawn_restore(executor, self.mounted.clone(), Rc::clone(handle)));
        if starts_watch && let Some(command) = child_command.clone() {
            let run = fallback_watch::run(Rc::downgrade(executor), Rc::clone(handle), command);
            self.tasks.push(executor.spawn(run));
        }

        let context = AppContext {
            executor: Rc::clone(executor),
            handle: Rc::clone(handle),
            frames: self.frames.clone(),
            child_command,
        };
        for mounted in &self.mounted {
            self.tasks.extend(Rc::clone(&mounted.app).start(&context));
        }
    }

    /// Shows a peer's message to all applications.
    pub(crate) fn on_message(&self, node: &Node, now: Now, peer: PeerId, message: &PeerMessage) {
        if let PeerMessage::LineVerdicts(bytes) = message
            && let Some(line) = &self.line
        {
            line.on_frame(node, peer, bytes);
        }
        for mounted in &self.mounted {
            mounted.app.on_message(node, now, peer, message);
        }
    }

    /// Ends the tasks with their processes, and saves what is only in memory.
    pub(crate) async fn stop(self, now: Now) {
        for task in self.tasks {
            task.cancel().await;
        }
        if let Some(line) = self.line {
            line.close(now);
        }
        for mounted in &self.mounted {
            mounted.app.close(now);
        }
    }
}

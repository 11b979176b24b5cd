//! Runs `hypernode watch --fallback` to send alerts, unless the owner runs an alert service.

use std::rc::{Rc, Weak};

use smol::LocalExecutor;

use crate::host::child;
use crate::host::tasks::Job;
use crate::http::api::NodeHandle;
use crate::http::api::app::ChildCommand;

/// Starts and stops the process, until the future is dropped.
pub(super) async fn run(
    executor: Weak<LocalExecutor<'static>>,
    handle: Rc<NodeHandle>,
    child_command: ChildCommand,
) {
    let Some(memory_file) = handle.data_dir.as_ref().map(|dir| dir.join("watch.json")) else {
        return;
    };
    let memory_file = memory_file.display().to_string();
    let link = &handle.alert_service;
    // Dropping this task kills the process.
    let mut running = None;

    loop {
        let tick = handle.ticker.next();
        let now = handle.now().mono;
        // A node whose storage has failed cannot tell, so the process stays as it is.
        let has_alerts = may_have_alerts(&handle).unwrap_or(running.is_some());

        if !link.needs_fallback(now, has_alerts) {
            if running.is_some() {
                running = None;
                handle.tasks.forget(Job::Prober);
            }
            if has_alerts {
                handle.ticker.request_at(now, link.gone_at());
            }
        } else if running.is_none()
            && let Some(executor) = executor.upgrade()
        {
            let mut command = child_command(&["watch", "--fallback", "--remember", &memory_file]);
            let attempt = async move || child::run_once(&mut command).await;
            running = Some(handle.tasks.spawn(&executor, Job::Prober, attempt));
        }

        smol::future::or(link.changed.wait(), tick).await;
    }
}

/// Whether the node may have to write to its own owner, or to those of the boards that it watches.
fn may_have_alerts(handle: &NodeHandle) -> Option<bool> {
    let engine = handle.engine();
    let serves_boards = engine.node().ok()?.watchers().serves_boards();
    Some(serves_boards || engine.contact().is_some())
}

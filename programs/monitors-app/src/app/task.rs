//! The task that runs the monitors beside the core. It reads their records, steps their machine,
//! writes incidents into the chain, and has the node start a worker if the owner runs none.

use std::rc::Rc;
use std::time::Duration;

use hypernode_core::contract::event::PeerId;
use hypernode_core::homes::line::{LineState, ProbeEvidence};
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_monitors::{LineEvidence, OwnLine};
use hypernode_node::http::api::NodeHandle;
use hypernode_node::http::api::app::{App, AppContext, AppFrame};
use smol::channel::Sender;
use smol::{Task, Timer};

use super::MonitorsApp;
use super::files::MonitorFiles;
use super::host::{MonitorHost, ReadProgress};
use super::placement::place_late_names;
use super::routes::write_record;

/// The pause while the records of the monitors cannot be read.
const LOAD_RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The shortest time between two steps. Inputs that come together then share a step and its frames.
const STEP_GAP_MS: u64 = 50;
/// The pause after the core has refused a record of incidents.
const WRITE_RETRY_MS: u64 = 10_000;

/// The state of the task.
pub(crate) struct MonitorTask {
    app: Rc<MonitorsApp>,
    handle: Rc<NodeHandle>,
    frames: Sender<AppFrame>,
    next_write: Monotonic,
}

impl MonitorTask {
    pub(super) fn spawn(app: Rc<MonitorsApp>, context: &AppContext) -> Task<()> {
        let handle = Rc::clone(&context.handle);
        let frames = context.frames.clone();
        let mut task = MonitorTask { next_write: handle.now().mono, app, handle, frames };
        context.executor.spawn(async move {
            while let Some(host) = task.load().await {
                task.app.host.replace(Some(host));
                let app = Rc::clone(&task.app);
                let handle = Rc::clone(&task.handle);
                smol::future::or(task.run_until_reload(), place_late_names(&app, &handle)).await;
                task.app.close(task.handle.now());
            }
        })
    }

    /// Reads the monitors from the chain and the disk. `None` if the API has no data directory.
    async fn load(&self) -> Option<MonitorHost> {
        let NodeHandle { context, data_dir, .. } = &*self.handle;
        let files = MonitorFiles::in_dir(data_dir.as_deref()?);
        let own_key = context.engine.borrow().public_key();
        let mut host = MonitorHost::new(own_key, context.clock.now(), files);
        loop {
            match self.handle.throttle(|| host.read_chain(&context.engine.borrow())).await {
                ReadProgress::Done => break,
                ReadProgress::More => {}
                ReadProgress::Blocked => {
                    Timer::after(LOAD_RETRY_PAUSE).await;
                }
            }
        }
        host.restore(
            context.clock.now(),
            context.engine.borrow().node().expect("it was just read"),
            &context.engine.borrow().line.last_run,
        );
        Some(host)
    }

    async fn run_until_reload(&mut self) {
        let app = Rc::clone(&self.app);
        let handle = Rc::clone(&self.handle);
        let read_slice = || Some(app.host().ok()?.read_chain(&handle.engine()));
        loop {
            while handle.throttle(read_slice).await == Some(ReadProgress::More) {}
            let tick = handle.ticker.next();
            let Some(frames) = self.step() else { return };
            for (peer, frame) in frames {
                // Sending fails only when the driver has stopped.
                let _ = self.frames.send((peer, PeerMessage::Monitor(frame))).await;
            }
            self.write_incidents().await;
            let earliest = handle.now().mono.plus(STEP_GAP_MS);
            smol::future::or(async { _ = app.has_input.1.recv().await }, tick).await;
            let left_ms = earliest.since(handle.now().mono);
            if left_ms > 0 {
                Timer::after(Duration::from_millis(left_ms)).await;
            }
        }
    }

    /// Steps the machine, and returns its frames. `None` if it has to be loaded anew.
    fn step(&mut self) -> Option<Vec<(PeerId, Vec<u8>)>> {
        let app = Rc::clone(&self.app);
        let handle = Rc::clone(&self.handle);
        let engine = handle.engine();
        let now = handle.now();
        let (Ok(mut host), Ok(node)) = (app.host(), engine.node()) else {
            return Some(Vec::new());
        };
        if host.needs_reload(node) {
            return None;
        }

        let (void_until, cleared_until) = engine.line.probe_limits(now);
        let line = OwnLine {
            is_down: engine.line.state() == LineState::Down,
            is_testable: engine.line.is_testable(),
            are_members_at_home: engine.line.are_members_at_home(),
            void_until,
            cleared_until,
        };
        let zone_of = |owner: &PublicKey| handle.settings.zone_of(node, owner);
        let frames =
            host.step(now, node, line, &zone_of, handle.settings.configured.probes_for_others);

        let has_work = host.machine.needs_worker();
        if has_work {
            host.worker.end_rest(now.mono);
        }
        let lacks_worker = has_work && host.worker.needs_fallback(now.mono);
        handle.alert_service.demand(lacks_worker);
        if !host.machine.is_idle() {
            handle.ticker.request(now.mono);
        } else if has_work && !lacks_worker {
            handle.ticker.request_at(now.mono, host.worker.fallback_needed_at());
        }
        drop(engine);
        let LineEvidence { doubt_at, answered_at, hosts } = host.machine.line_evidence();
        handle.engine_mut().line.evidence = ProbeEvidence { doubt_at, answered_at, hosts };
        Some(frames)
    }

    /// Writes the next record of incidents. If the core refuses it, the reports wait in the state.
    async fn write_incidents(&mut self) {
        let now = self.handle.now().mono;
        if now < self.next_write {
            return;
        }
        let record = self.app.host().ok().and_then(|host| host.machine.next_incident_record());
        let Some((text, count)) = record else { return };
        match (write_record(&self.handle.context, text).await, self.app.host()) {
            (Ok(_), Ok(mut host)) => host.machine.on_reports_written(count),
            _ => self.next_write = now.plus(WRITE_RETRY_MS),
        }
    }
}

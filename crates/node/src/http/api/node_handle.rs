//! What an application may use of its node. The API's own handlers use it too.

use std::cell::{Ref, RefCell, RefMut};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::Now;
use smol::Timer;
use smol::lock::Mutex;

use super::ApiContext;
use super::absence_causes::AbsenceCauses;
use crate::engine::Engine;
use crate::host::idle_pace::IdlePace;
use crate::host::tasks::JobSupervisor;
use crate::host::ticker::Ticker;
use crate::host::worker::run_in_turn;
use crate::settings::Settings;
use alert_service::AlertServiceLink;
use owner_settings::OwnerSettings;

mod alert_service;
mod own_address;
mod owner_settings;
mod watched_owners;

/// Once clients have caused this much work, their work pauses for as long as it took.
const WORK_SLICE_MS: u64 = 4;

/// A running node without its HTTP server: the engine, the settings and the timing of tasks.
pub struct NodeHandle {
    pub context: ApiContext,
    pub data_dir: Option<PathBuf>,
    pub alert_service: AlertServiceLink,
    /// Why the members would lose each other after a new address.
    pub address_warning: RefCell<Option<Reason>>,
    pub absence_causes: RefCell<AbsenceCauses>,
    pub tasks: JobSupervisor,
    pub ticker: Ticker,
    pub settings: OwnerSettings,
    compute_turn: Arc<Mutex<()>>,
    /// Milliseconds of work since the last pause.
    work_since_pause_ms: Mutex<u64>,
}

impl NodeHandle {
    pub(crate) fn new(
        context: ApiContext,
        data_dir: Option<&Path>,
        settings: Settings,
        tasks: &JobSupervisor,
    ) -> Self {
        NodeHandle {
            data_dir: data_dir.map(Path::to_owned),
            alert_service: AlertServiceLink::new(context.clock.now().mono),
            address_warning: RefCell::default(),
            absence_causes: RefCell::default(),
            tasks: tasks.clone(),
            ticker: Ticker::new(IdlePace::of(&settings.network)),
            settings: OwnerSettings::load(&context, data_dir, settings),
            compute_turn: Arc::default(),
            work_since_pause_ms: Mutex::new(0),
            context,
        }
    }

    pub fn engine(&self) -> Ref<'_, Engine> {
        self.context.engine.borrow()
    }

    pub fn engine_mut(&self) -> RefMut<'_, Engine> {
        self.context.engine.borrow_mut()
    }

    pub fn now(&self) -> Now {
        self.context.clock.now()
    }

    /// Asks for a tick within a second, so that the core and the tasks see a change that was made
    /// outside the driver.
    pub(crate) fn request_tick(&self) {
        self.ticker.request(self.now().mono);
    }

    /// Does a piece of work for a client. Clients take turns and get half of the time at most, so
    /// that no number of them delays a vote.
    pub async fn throttle<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut worked_ms = self.work_since_pause_ms.lock().await;
        if *worked_ms >= WORK_SLICE_MS {
            Timer::after(Duration::from_millis(*worked_ms)).await;
            *worked_ms = 0;
        }
        let begun = self.now().mono;
        let result = work();
        // Work of under a millisecond counts as 0 or 1, which is right on average.
        *worked_ms += self.now().mono.since(begun);
        result
    }

    /// Does work that needs nothing of the node on another thread, for one client at a time.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        run_in_turn(&self.compute_turn, work).await
    }
}

//! What all connections of the API share.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::coin::registry::ledger::describe_excess_memory;
use hypernode_core::contract::tables::DbView;
use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::{Height, Monotonic, SealIndex};
use hypernode_core::types::point::SealRef;
use hypernode_http::signal::Signal;
use smol::lock::Mutex;

use super::change_state::NodeChange;
use super::error::ApiError;
use super::history::StatusHistory;
use super::login::Login;
use super::{ApiContext, MountedApp, NodeHandle};
use crate::api_types::public_list::PublicList;
use crate::api_types::{HealthEvent, OverviewCache, SharesDocument};
use crate::disk::backup_file::CarriedMonitor;
use crate::disk::lmdb::StoreError;
use crate::disk::restore_file::PendingRestore;
use crate::disk::tokens::TokenFile;
use crate::disk::{ledger, update_status};
use crate::engine::Engine;
use crate::health;
use crate::health::machine::MachineHealth;
use crate::host::tasks::JobSupervisor;
use crate::http::page::PageFiles;
use crate::settings::value::HttpPortConfig;
use block_cache::BlockCache;
use notices::NoticeCache;
use payouts::Payouts;
use places::ConnectionPools;
use sealed_answers::SealedAnswers;
use traffic::RecentTraffic;

pub(crate) mod block_cache;
pub(super) mod notices;
mod payouts;
pub(super) mod places;
pub(super) mod sealed_answers;
mod traffic;

/// No client gets a health report whose problems were looked for longer ago than this.
const HEALTH_AGE_MS_MAX: u64 = 2_000;

/// What the HTTP server keeps beside the node. Applications see only the [`NodeHandle`].
pub struct ApiState {
    pub handle: Rc<NodeHandle>,
    pub port: RefCell<Option<Rc<HttpPortConfig>>>,
    pub history: RefCell<StatusHistory>,
    pub traffic: RefCell<RecentTraffic>,
    pub blocks: RefCell<BlockCache>,
    pub sealed_answers: RefCell<SealedAnswers>,
    /// Our shares, with the seal and the day for which they were read.
    pub shares: RefCell<Option<((SealRef, u64), SharesDocument)>>,
    pub public_list: RefCell<Option<PublicList>>,
    pub payouts: RefCell<Payouts>,
    pub(super) notices: RefCell<NoticeCache>,
    /// Held from the decision on a request about notices until its records are written.
    pub(super) notice_writer: Mutex<()>,
    departures: RefCell<Departures>,
    pub change: NodeChange,
    pub(super) places: ConnectionPools,
    pub apps: Vec<MountedApp>,
    pub(super) page: PageFiles,
    /// Where the updater leaves its status.
    pub updater_dir: PathBuf,
    pub(super) damaged_files: RefCell<health::DamagedFiles>,
    /// `None` if another program embeds the node, and looks after the machine.
    pub machine: RefCell<Option<MachineHealth>>,
    tokens: Option<TokenFile>,
    login: Option<Login>,
    sealed_height: Cell<Height>,
    last_round_seal_index: Cell<SealIndex>,
    seal_signal: Signal,
    pub(super) counts: OverviewCache,
    /// The newest event of the streams of health, and until when it holds.
    pub(super) health_event: Cell<Option<(HealthEvent, Monotonic)>>,
    /// What the last look at the machine and its files has found.
    machine_warnings: RefCell<Vec<Reason>>,
    /// When the problems in the health reports were last looked for.
    health_checked_at: Cell<Option<Monotonic>>,
}

impl ApiState {
    /// The state for an engine that was opened without a configuration.
    pub(crate) fn new(context: ApiContext, data_dir: Option<&Path>) -> ApiState {
        let settings = context.engine.borrow().settings_without_configuration();
        let handle = NodeHandle::new(context, data_dir, settings, &JobSupervisor::default());
        ApiState::with_apps(handle, Vec::new())
    }

    pub(crate) fn with_apps(handle: NodeHandle, apps: Vec<MountedApp>) -> ApiState {
        let context = &handle.context;
        let data_dir = handle.data_dir.as_deref();
        ApiState {
            port: RefCell::default(),
            history: RefCell::new(StatusHistory::new(context, data_dir)),
            traffic: RefCell::default(),
            blocks: RefCell::default(),
            sealed_answers: RefCell::default(),
            shares: RefCell::default(),
            public_list: RefCell::default(),
            payouts: RefCell::default(),
            notices: RefCell::default(),
            notice_writer: Mutex::new(()),
            departures: RefCell::default(),
            change: NodeChange::new(),
            places: ConnectionPools::new(),
            page: PageFiles::with_screens(apps.iter().filter_map(|mounted| mounted.app.screen())),
            apps,
            updater_dir: update_status::DIRECTORY.into(),
            damaged_files: RefCell::default(),
            machine: RefCell::default(),
            tokens: data_dir.map(TokenFile::in_dir),
            login: data_dir.map(|dir| Login::new(dir, Rc::clone(&context.clock))),
            sealed_height: Cell::default(),
            last_round_seal_index: Cell::default(),
            seal_signal: Signal::default(),
            counts: OverviewCache::default(),
            health_event: Cell::default(),
            machine_warnings: RefCell::default(),
            health_checked_at: Cell::default(),
            handle: Rc::new(handle),
        }
    }

    /// Signals a new seal to waiting clients, and updates the history. Called after each input of
    /// the node.
    pub(crate) fn after_input(&self, now: Monotonic) {
        let newest = match self.handle.engine().node() {
            Ok(node) => Some((node.sealed_height(), node.newest_seal().index)),
            Err(_) => None,
        };
        if let Some((sealed_height, round_seal_index)) = newest {
            if sealed_height != self.sealed_height.get() {
                self.sealed_height.set(sealed_height);
                self.sealed_answers.take();
                self.seal_signal.notify_all();
            }
            if round_seal_index != self.last_round_seal_index.get() {
                self.last_round_seal_index.set(round_seal_index);
                self.history.borrow_mut().record_seal_delay(&self.handle.context);
            }
        }

        self.history.borrow_mut().tick(&self.handle.context, now);
        if let Some(login) = &self.login {
            login.tick(now);
        }
    }

    /// Reads the database with the cache of members that have left, which earlier requests have
    /// filled. If the read fails, the cache is dropped, since the read may have put errors into it.
    pub(super) fn read_with_departures<T>(
        &self,
        engine: &Engine,
        read: impl FnOnce(&dyn DbView, &mut Departures) -> T,
    ) -> Result<T, StoreError> {
        let mut departures = self.departures.take();
        let found = engine.read(|db| read(db, &mut departures))?;
        self.departures.replace(departures);
        Ok(found)
    }

    /// A future that completes at the first seal after this call.
    pub(crate) fn next_seal(&self) -> impl Future<Output = ()> + use<> {
        self.seal_signal.next()
    }

    /// Updates the problems that health reports name beside those of the core.
    pub fn refresh_health_problems(&self) {
        let now = self.handle.now();
        let mut warnings = Vec::new();
        if let Some(dir) = &self.handle.data_dir {
            let mut damaged_files = self.damaged_files.borrow_mut();
            warnings.extend(damaged_files.find_problem(dir, &self.updater_dir, now));
        }
        if let Some(machine) = &mut *self.machine.borrow_mut() {
            warnings.extend_from_slice(machine.find_problems(&self.updater_dir, now));
        }
        self.machine_warnings.replace(warnings);

        self.refresh_node_problems();
        self.health_checked_at.set(Some(now.mono));
    }

    /// Like [`Self::refresh_health_problems`], but keeps the last warnings about the machine and its
    /// files. Finding those takes a look at sixty files, and none of them makes a node unhealthy.
    pub(super) fn refresh_node_problems(&self) {
        let mut engine = self.handle.engine_mut();
        let now = self.handle.now();
        let app_problems =
            self.apps.iter().flat_map(|mounted| mounted.app.find_problems(&self.handle, &engine));
        let mut problems = Vec::from_iter(app_problems);
        problems.extend(health::find_storage_problems(
            &engine,
            self.handle.data_dir.as_deref(),
            now,
        ));
        problems.extend(self.find_repairable_damage(&engine));
        let doubt = self.change.doubt.borrow().clone();
        problems.extend(doubt.map(|text| Reason::new("configuration_cut", text)));

        if let Ok(node) = engine.node()
            && let Some(text) = describe_excess_memory(node.ledger(), ledger::MEMORY_BYTES)
        {
            problems.push(Reason::new("ledger_large", text));
        }
        problems.extend(self.handle.address_warning.borrow().clone());
        problems.extend(self.handle.absence_causes.borrow().blocked_port.clone());

        problems.extend_from_slice(&self.machine_warnings.borrow());
        problems.extend(health::find_missing_ledger(&engine));
        problems.extend(self.find_overdue_payout(&engine, &problems));
        engine.board.problems = problems;
    }

    /// The reason about a damaged database, if a restart would offer its repair.
    pub(super) fn find_repairable_damage(&self, engine: &Engine) -> Option<Reason> {
        let data_dir = self.handle.data_dir.as_deref();
        let damage = health::find_database_damage(engine, data_dir, self.handle.now());
        if self.change.offers_repair.get() { damage } else { None }
    }

    /// Like [`Self::refresh_health_problems`], unless that was done a moment ago.
    pub(super) fn refresh_stale_health_problems(&self, now: Monotonic) {
        let checked_at = self.health_checked_at.get();
        if checked_at.is_none_or(|at| now.since(at) >= HEALTH_AGE_MS_MAX) {
            self.refresh_health_problems();
        }
    }

    /// The monitors that go into a backup, or to a new node. A program without monitors passes on
    /// those that have stopped on this board, and those that a backup has brought to it.
    pub(crate) async fn list_own_monitors(&self) -> Result<Vec<CarriedMonitor>, ApiError> {
        if let Some(keeper) = MountedApp::find_monitor_keeper(&self.apps) {
            return keeper.list_own(&self.handle).await;
        }

        let pending = match &self.handle.data_dir {
            Some(dir) => PendingRestore::read(dir).map_err(|error| {
                ApiError::storage_failed(error.to_string(), "see `hypernode check`")
            })?,
            None => PendingRestore::default(),
        };
        let mut monitors = pending.monitors;
        for mounted in &self.apps {
            monitors = mounted.app.add_stopped_monitors(&self.handle, monitors).await?;
        }
        Ok(monitors)
    }

    /// The state of an application, for its own handlers.
    pub(crate) fn app<T: 'static>(&self) -> &T {
        let state = self.apps.iter().find_map(|mounted| (&*mounted.app as &dyn Any).downcast_ref());
        state.expect("an application's handlers are added together with its state")
    }

    pub(crate) fn login(&self) -> Result<&Login, ApiError> {
        self.login.as_ref().ok_or_else(|| ApiError::not_found("this API has no password"))
    }

    pub(crate) fn tokens(&self) -> Result<&TokenFile, ApiError> {
        self.tokens.as_ref().ok_or_else(|| ApiError::not_found("this API has no tokens"))
    }
}

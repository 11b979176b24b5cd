//! The loop of a running node: one thread, one input at a time, then all that follows from it.
//!
//! If several inputs are ready, they are taken in this order: the operator's signals, the
//! submissions of clients, the core's own wake-ups, and what connections bring. So no peer can keep
//! an operator or the clock waiting.
//!
//! May import: `settings`, `host`, `telemetry`, `disk`, `net`, `http`, `engine`, `health`, `memory`, `apps`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use hypernode_core::contract::event::{Answer, Input, Output, Request, RequestId, StopReason};
use hypernode_core::node::Node;
use hypernode_core::types::clock::{Height, Now, Timestamp};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::{ByeReason, PeerMessage};
use hypernode_core::types::network::Source;
use smol::LocalExecutor;
use smol::channel::{Receiver, Sender};
use smol::future::{FutureExt, yield_now};

use super::apps::Apps;
use super::disk::carried_evidence::CarriedEvidence;
use super::disk::ledger::LedgerPoller;
use super::disk::lmdb::{CheckState, Store};
use super::disk::recovery_state::RecoveryState;
use super::disk::sign_state_file::SignStateFile;
use super::disk::{key_file, mount};
use super::engine::recording::Recorder;
use super::engine::{Engine, EngineParts, StepOutcome, random_seed};
use super::host::alarm::Alarm;
use super::host::allocator;
use super::host::clock::SystemClock;
use super::host::idle_pace::IdlePace;
use super::host::process::{Control, ControlSignals, Tie};
use super::host::service_manager::ServiceManager;
use super::host::tasks::JobSupervisor;
use super::http::api::app::{AppFrame, ChildCommand, MountedApp};
use super::http::api::change_state::ChangeFiles;
use super::http::api::{self, Api, ApiContext, ApiState, NodeHandle, Submission, node_change};
use super::net::discovery::{Discoverer, DiscoveryOptions};
use super::net::tcp::{self, Tcp};
use super::telemetry::logging;
use crate::health::machine::MachineHealth;
use crate::settings::Settings;
use crate::settings::memory::Bounds;
use crate::settings::value::HttpPortConfig;

mod error;
pub mod lost_history;
mod reload;
mod report;
mod safeguards;
mod watching;

pub use error::RunError;
pub use reload::{Reload, ReloadedConfig};
use report::HealthReporter;
pub use safeguards::Rescue;
use safeguards::Safeguards;

/// The most client submissions that may queue before the core sees them.
const QUEUED_SUBMISSIONS_MAX: usize = 32;
/// The most client requests that may wait for the core's reply. The core replies within the same
/// event, so only a bug can reach this limit.
const PENDING_REPLIES_MAX: usize = 256;
/// The most inputs handled before the loop yields to other tasks. A task switch costs more than
/// most events, and the messages that a batch sends to a peer leave in one write.
const INPUTS_PER_YIELD_MAX: u32 = 16;

/// What a node is started with.
pub struct Launch {
    pub settings: Settings,
    pub bounds: Bounds,
    /// When this software was built: a clock before it is wrong.
    pub built: Timestamp,
    /// The applications that the program plugs in.
    pub apps: Vec<MountedApp>,
    pub child_command: Option<ChildCommand>,
    /// Whether the node starts an alert service if it needs one and the owner runs none.
    pub starts_watch: bool,
    pub recorder: Option<Recorder>,
    pub change_files: Option<Box<dyn ChangeFiles>>,
    /// Whether a start that fails leads to the page with the repairs.
    pub offers_repair: bool,
    pub rescue: Option<Rescue>,
}

impl Launch {
    /// A node that starts no other process, and records nothing.
    pub fn new(settings: Settings, built: Timestamp) -> Launch {
        Launch {
            bounds: settings.bounds(),
            settings,
            built,
            apps: Vec::new(),
            child_command: None,
            starts_watch: false,
            recorder: None,
            change_files: None,
            offers_repair: false,
            rescue: None,
        }
    }
}

/// What is to follow when a node has stopped without an error.
#[derive(Debug, PartialEq, Eq)]
pub enum AfterStop {
    Exit,
    Restart,
}

/// Why the main loop has ended without an error.
#[derive(Clone, Copy)]
enum StopCause {
    /// The text says what has asked for it, such as "SIGTERM".
    Asked(&'static str),
    /// The owner wants the node to start again.
    Restart,
    /// The node starts again, to check its database.
    Repair,
}

impl StopCause {
    fn describe(self) -> &'static str {
        match self {
            StopCause::Asked(who) => who,
            StopCause::Restart => "the owner has asked for a restart",
            StopCause::Repair => "the next start has to check the database first",
        }
    }
}

/// Runs a node until SIGTERM or SIGINT. On SIGHUP it calls `reload` and applies the result.
pub fn run_node(launch: Launch, reload: Reload) -> Result<AfterStop, RunError> {
    let tie = match launch.settings.lives_with {
        Some(process) => Tie::to(process).map_err(RunError::Tie)?,
        None => Tie::None,
    };
    let mut signals = ControlSignals::new().map_err(RunError::System)?;
    let is_coin = launch.settings.network.source == Source::Ledger;
    if is_coin {
        allocator::map_large_blocks();
    }

    let executor = Rc::new(LocalExecutor::new());
    let (sender, control) = smol::channel::bounded(1);
    let _listening = executor.spawn(async move {
        loop {
            let ended = async {
                tie.ended().await;
                Control::Stop("the end of the process it lives with")
            };
            let asked = signals.next().or(ended).await;
            // Sending fails only when the driver has stopped.
            if sender.send(asked).await.is_err() {
                return;
            }
        }
    });

    // As a task, the driver takes turns with the connections inside the executor. As the main
    // future, it would make a system call for each turn.
    let driver = executor.spawn(drive_node(launch, reload, Rc::clone(&executor), control));

    // Under `smol::block_on` this thread watches the sockets itself, which is quickest. But the
    // reactor's thread then naps ten times after each event. A coin's events are rare and not urgent,
    // so there that thread does the watching.
    if is_coin {
        smol::future::block_on(executor.run(driver))
    } else {
        smol::block_on(executor.run(driver))
    }
}

/// Runs a node on an executor until `control` asks it to stop or is closed.
pub(crate) async fn drive_node(
    mut launch: Launch,
    reload: Reload,
    executor: Rc<LocalExecutor<'static>>,
    control: Receiver<Control>,
) -> Result<AfterStop, RunError> {
    let mut driver = Driver::start(&mut launch, reload, &executor, control)?;
    let has_ledger = launch.settings.ledger.is_some();
    let caveat = if has_ledger { ", unless its health says ledger_large" } else { "" };
    log::info!(
        "even a flood from peers cannot make it use more than {} MiB of memory{caveat}",
        launch.bounds.bytes() >> 20
    );

    if let Some(port) = launch.settings.http_port() {
        driver.open_http_port(port)?;
    }
    driver.service_manager.ready();
    let handle = &driver.api.service.handle;
    driver.apps.start(&executor, handle, launch.child_command, launch.starts_watch);

    // A task beside the main loop carries out the changes that the owner orders, such as starting
    // over on another network.
    let service = Rc::clone(&driver.api.service);
    service.change.files.replace(launch.change_files);
    service.change.offers_repair.set(launch.offers_repair);
    let changing = executor.spawn(async move { node_change::work(&service).await });

    let result = driver.run_until_stopped().await;
    changing.cancel().await;
    driver.api.service.change.files.take();

    match &result {
        Ok(cause) => log::info!("stopping: {}", cause.describe()),
        Err(RunError::Stopped(StopReason::KeyElsewhere)) => {
            log::error!("stopping: this key signs elsewhere");
        }
        Err(error) => log::error!("stopping: {error}"),
    }

    let after = match result {
        Ok(StopCause::Restart | StopCause::Repair) => AfterStop::Restart,
        Ok(StopCause::Asked(_)) | Err(_) => AfterStop::Exit,
    };
    let may_serve_repairs = result.is_err() && launch.offers_repair;
    if after == AfterStop::Exit && !may_serve_repairs {
        // Announce only a real exit. After this message, systemd would kill a process that
        // replaces us or serves the repairs.
        driver.service_manager.stopping();
    }
    driver.stop().await;
    result.map(|_| after)
}

struct Driver {
    clock: Rc<SystemClock>,
    alarm: Alarm,
    engine: Rc<RefCell<Engine>>,
    tcp: Tcp,
    discoverer: Discoverer,
    api: Api,
    apps: Apps,
    service_manager: ServiceManager,
    tasks: JobSupervisor,
    reporter: HealthReporter,
    safeguards: Safeguards,
    submissions: Receiver<Submission>,
    ledger_poller: Option<LedgerPoller>,
    pending_replies: BTreeMap<RequestId, Sender<Answer>>,
    last_request_id: u64,
    control: Receiver<Control>,
    reload: Reload,
    /// Whether the last input was a wake-up. If so, network input goes before the next wake-up, so
    /// that a busy core still hears its peers.
    last_input_was_timer: bool,
    /// The inputs handled since the loop last yielded. Invariant: below `INPUTS_PER_YIELD_MAX` at
    /// the start of each iteration.
    inputs_since_yield: u32,
    /// Whether a block or a seal of a coin's network has come since the last tick. Other networks
    /// release no memory, since they may have hundreds a second, and would need it again at once.
    has_memory_to_release: bool,
    /// Set when the core has asked for the process to stop.
    stop_reason: Option<StopReason>,
}

#[allow(clippy::large_enum_variant, reason = "only one exists at a time")]
enum LoopEvent {
    Asked(Control),
    Submitted(Submission),
    /// An application has a frame for a peer.
    AppFrame(AppFrame),
    /// It is time to poll the PoW ledger.
    Ledger,
    Input(Input),
}

/// Opens the key, the database and the sign state.
fn open_files(
    launch: &Launch,
    service_manager: &ServiceManager,
) -> Result<(EngineParts, RecoveryState), RunError> {
    let settings = &launch.settings;
    let network = &settings.network;
    let key = key_file::read_key(&settings.key).map_err(RunError::Key)?;
    mount::check(&settings.sign_dir, &settings.data_dir).map_err(RunError::Unmounted)?;

    service_manager.starting("opening the database");
    let check = launch.rescue.as_ref().map(|rescue| rescue.database_check.get());
    let open = if check == Some(CheckState::Running) { Store::open_unchecked } else { Store::open };
    let mut store =
        open(&settings.data_dir, network.id(), launch.bounds.map_bytes).map_err(RunError::Store)?;
    let guard = SignStateFile::open(&settings.sign_dir, network.id(), key.public())
        .map_err(RunError::SignStateFile)?;

    let recovery_state =
        RecoveryState::read(&settings.data_dir, network).map_err(RunError::System)?;
    recovery_state.restore_contact(&settings.data_dir);

    let mut entry_points = settings.peers.clone();
    // A database that is up to date has the members' addresses. Any other also needs the hosts that
    // were saved outside of it, to find the network again.
    if lost_history::may_lack_members(&store, &guard.state()) {
        entry_points.extend(
            recovery_state.hosts.iter().filter(|host| !settings.peers.contains(host)).cloned(),
        );
    }

    lost_history::mirror_into_new_database(&mut store, key.public(), &guard.state())?;
    CarriedEvidence::deliver(&settings.data_dir, &mut store).map_err(RunError::Store)?;
    mount::remember(&settings.sign_dir, &settings.data_dir);

    let parts = EngineParts {
        network: Rc::clone(network),
        key,
        built: launch.built,
        store,
        guard,
        limits: launch.bounds.limits,
        listen: settings.listen,
        public: settings.public.clone(),
        entry_points,
        contact: settings.contact.clone(),
        is_metered: settings.is_metered,
    };
    Ok((parts, recovery_state))
}

impl Driver {
    fn start(
        launch: &mut Launch,
        reload: Reload,
        executor: &Rc<LocalExecutor<'static>>,
        control: Receiver<Control>,
    ) -> Result<Driver, RunError> {
        let service_manager = ServiceManager::new();
        let tasks = JobSupervisor::default();
        let settings = &launch.settings;
        let network = &settings.network;
        let (parts, recovery_state) = open_files(launch, &service_manager)?;
        let signed = parts.guard.state();

        let listener = listen(settings.listen)?;
        let socket = api::bind(&settings.api_socket).map_err(RunError::Socket)?;
        let clock = Rc::new(SystemClock::start());
        let public_key = parts.key.public();
        let discoverer = Discoverer::start_with(
            executor,
            &tasks,
            discovery_options(settings),
            IdlePace::of(network),
            settings.listen,
            network.id(),
            public_key,
        );

        service_manager.starting("reading the chain");
        let opened = Engine::open_with(parts, clock.now(), random_seed(), launch.recorder.take());
        let engine = Rc::new(RefCell::new(opened.map_err(RunError::Engine)?));
        lost_history::wait_if_all_is_lost(
            &settings.data_dir,
            &signed,
            &recovery_state,
            &engine.borrow(),
        )?;
        for input in recovery_state.inputs() {
            engine.borrow_mut().tell(input);
        }

        let mut tcp = Tcp::new(executor, network.id(), &launch.bounds);
        tcp.listen_with(&tasks, listener).map_err(RunError::System)?;

        let (sender, submissions) = smol::channel::bounded(QUEUED_SUBMISSIONS_MAX);
        let context = ApiContext {
            engine: Rc::clone(&engine),
            clock: Rc::clone(&clock),
            refused: tcp.refused(),
            submissions: sender,
        };
        let handle = NodeHandle::new(context, Some(&settings.data_dir), settings.clone(), &tasks);
        let apps = Apps::new(std::mem::take(&mut launch.apps));
        let service = ApiState::with_apps(handle, apps.mounted.clone());
        service.machine.replace(Some(MachineHealth::new(settings, public_key)));
        service.change.doubt.replace(launch.rescue.as_mut().and_then(|rescue| rescue.doubt.take()));
        let api = Api::start_with(executor, socket, &settings.api_socket, Rc::new(service));

        log_start(settings, &public_key);
        let ledger_poller = watch_ledger(settings);
        engine.borrow_mut().ledger_path =
            ledger_poller.as_ref().map(|poller| poller.path().to_owned());

        Ok(Driver {
            clock,
            alarm: Alarm::default(),
            engine,
            tcp,
            discoverer,
            api,
            apps,
            service_manager,
            tasks,
            reporter: HealthReporter::default(),
            safeguards: Safeguards::new(settings, recovery_state, launch.rescue.take()),
            submissions,
            ledger_poller,
            pending_replies: BTreeMap::new(),
            last_request_id: 0,
            control,
            reload,
            last_input_was_timer: false,
            inputs_since_yield: 0,
            has_memory_to_release: false,
            stop_reason: None,
        })
    }

    fn open_http_port(&mut self, port: HttpPortConfig) -> Result<(), RunError> {
        let at = port.at;
        let listener = match listen(at) {
            // The SD card image opens this port by default, so a failure must not stop the node.
            // The port's task retries.
            Err(_) if port.is_home_network_only => None,
            Err(error) if port.is_optional => {
                log::warn!("this node has no page: {error}; set another port as local_page");
                return Ok(());
            }
            listener => Some(listener?),
        };
        log::info!("the page and the API are at http://{at}");
        if port.requires_token {
            log::info!("require_token is on: visitors on this machine need a token, too");
        }
        self.api.open_port(port, listener);
        Ok(())
    }

    /// Runs the main loop, and returns why it has ended.
    async fn run_until_stopped(&mut self) -> Result<StopCause, RunError> {
        loop {
            debug_assert!(self.inputs_since_yield < INPUTS_PER_YIELD_MAX);
            match self.next_input().await {
                LoopEvent::Asked(Control::Stop(who)) => return Ok(StopCause::Asked(who)),
                LoopEvent::Asked(Control::Reload) => self.reload(),
                LoopEvent::Asked(Control::Report) => self.log_status(),
                LoopEvent::Submitted(submission) => {
                    if matches!(submission.request, Request::WriteAll(_)) {
                        self.gather_submissions().await;
                    }
                    self.submit(submission);
                }
                LoopEvent::AppFrame((peer, frame)) => self.tcp.send(&[peer], &frame),
                LoopEvent::Ledger => self.poll_ledger(),
                LoopEvent::Input(input) => {
                    self.last_input_was_timer = matches!(input, Input::Wake);
                    self.handle_input(input);
                }
            }

            if let Some(reason) = self.stop_reason {
                return Err(RunError::Stopped(reason));
            }
            if self.api.service.change.is_restart_due.get() {
                return Ok(StopCause::Restart);
            }
            let now = self.clock.now().mono;
            let needs_repair = self.safeguards.turn(now, &mut self.engine.borrow_mut());
            if needs_repair {
                return Ok(StopCause::Repair);
            }

            self.finish_turn()?;
            self.inputs_since_yield += 1;
            if self.inputs_since_yield >= INPUTS_PER_YIELD_MAX {
                // Yield, so that connections and the API run even under constant load.
                self.inputs_since_yield = 0;
                yield_now().await;
            }
        }
    }

    /// Tells the clients, the tasks and the service manager what they need to know after an input.
    fn finish_turn(&mut self) -> Result<(), RunError> {
        let now = self.clock.now();
        if self.api.service.handle.ticker.turn(now.mono) {
            if self.has_memory_to_release {
                self.has_memory_to_release = false;
                allocator::release_free_pages();
            }
            if let Some(why) = self.tasks.fatal_failure() {
                return Err(RunError::System(std::io::Error::other(why)));
            }
        }

        logging::catch_up();
        if logging::is_losing_lines() {
            self.api.service.handle.ticker.request(now.mono);
        }
        self.update_job_states();
        self.api.keep();
        self.service_manager
            .turn(now.mono, || self.reporter.status_line(&self.engine.borrow(), now));
        Ok(())
    }

    async fn next_input(&mut self) -> LoopEvent {
        let now = self.clock.now().mono;
        let core_wake_at = self.engine.borrow().next_wake();
        let other_wakes = [self.service_manager.next_watchdog_ping(), self.safeguards.next_wake()];
        let wake_at = other_wakes.into_iter().flatten().fold(core_wake_at, Ord::min);

        // Network input may go first if no wake-up is due, or if the last input was a wake-up.
        let may_network_go_first = self.last_input_was_timer || now < wake_at;
        let has_local_request = !self.control.is_empty()
            || !self.submissions.is_empty()
            || !self.apps.outbox.is_empty();
        if may_network_go_first && !has_local_request && !self.discoverer.has_result() {
            // Fast path: an input that is already queued needs no timer.
            if let Some(input) = self.tcp.try_next_input() {
                return LoopEvent::Input(input);
            }
        }

        // Below, the ledger has the lowest priority, so a busy node would never read it.
        if self.ledger_poller.as_ref().is_some_and(LedgerPoller::is_overdue) {
            return LoopEvent::Ledger;
        }

        let control = async {
            let nobody = Control::Stop("nobody is left to ask for it");
            LoopEvent::Asked(self.control.recv().await.unwrap_or(nobody))
        };
        let submitted = async {
            LoopEvent::Submitted(self.submissions.recv().await.expect("the API holds a sender"))
        };
        let app_frame = async {
            LoopEvent::AppFrame(self.apps.outbox.recv().await.expect("the apps hold a sender"))
        };
        let wake = async {
            // A tick wakes the core too, which then learns what tasks have changed in the engine.
            let ticker = &self.api.service.handle.ticker;
            if wake_at <= ticker.due_at() {
                self.alarm.wait_until(self.clock.instant_of(wake_at)).or(ticker.due()).await;
            } else {
                ticker.due().await;
            }
            LoopEvent::Input(Input::Wake)
        };
        let ledger = async {
            match &self.ledger_poller {
                Some(poller) => poller.wait().await,
                None => smol::future::pending().await,
            }
            LoopEvent::Ledger
        };
        let network = async { LoopEvent::Input(self.tcp.next_input().await) };
        let discovery = async { LoopEvent::Input(Input::Discovery(self.discoverer.next().await)) };

        // Of several that are ready, `or` takes the first. The timer and the network take turns, so
        // that neither can starve the other.
        let local = control.or(submitted).or(app_frame).or(discovery);
        if self.last_input_was_timer {
            local.or(network).or(wake).or(ledger).await
        } else {
            local.or(wake).or(network).or(ledger).await
        }
    }

    /// Lets the API run for as long as that brings more submissions. The API accepts one connection
    /// at each turn, so each writer would otherwise get a disk flush of its own. This never waits
    /// for a client.
    async fn gather_submissions(&self) {
        while !self.submissions.is_full() {
            let before = self.submissions.len();
            // One turn accepts a connection, and the next reads its request.
            yield_now().await;
            yield_now().await;
            if self.submissions.len() == before {
                return;
            }
        }
    }

    /// Gives the core this submission and all that wait behind it, so that they share a flush.
    fn submit(&mut self, first: Submission) {
        let waiting = std::iter::from_fn(|| self.submissions.try_recv().ok());
        let all: Vec<_> = std::iter::once(first).chain(waiting).collect();

        // Returning drops the reply channels, which clients see as a storage failure.
        if self.engine.borrow().node().is_err() || self.pending_replies.len() >= PENDING_REPLIES_MAX
        {
            return;
        }

        let mut requests = Vec::new();
        for Submission { request, answer } in all {
            self.last_request_id += 1;
            self.pending_replies.insert(RequestId(self.last_request_id), answer);
            requests.push((RequestId(self.last_request_id), request));
        }
        self.handle_with_requests(Input::Wake, requests);
    }

    fn handle_input(&mut self, input: Input) {
        self.handle_with_requests(input, Vec::new());
    }

    /// Gives the core an input and the requests of clients, and carries out its outputs.
    fn handle_with_requests(&mut self, input: Input, requests: Vec<(RequestId, Request)>) {
        self.update_jobs_from_input(&input);
        if self.concerns_tasks(&input) {
            self.api.service.handle.request_tick();
        }

        let mut received = None;
        if let Input::Received { peer, message, .. } = &input {
            let is_sent = false;
            self.api.record_traffic(*peer, message, is_sent);
            received = Some((*peer, Rc::clone(message)));
        }

        let now = self.clock.now();
        let sealed_before = self.sealed_height();
        let tip_before = self.tip_height();
        let outcome = self.engine.borrow_mut().step(now, input, requests);
        let has_new_seal = self.sealed_height() != sealed_before;
        if has_new_seal || self.tip_height() != tip_before {
            self.has_memory_to_release = self.engine.borrow().network().source == Source::Ledger;
        }
        if has_new_seal {
            // Writers and streams wait for this seal.
            self.yield_before_next_input();
            self.api.service.handle.request_tick();
        }

        // The apps get a message only after the core, which closes the connection of a peer that
        // sends too much.
        if let Some((peer, message)) = &received
            && let Ok(node) = self.engine.borrow().node()
        {
            self.apps.on_message(node, now, *peer, message);
            let handle = &self.api.service.handle;
            handle.absence_causes.borrow_mut().on_message(node, now.wall, *peer, message);
            handle.settings.watched.borrow_mut().on_message(node, *peer, message);
        }

        let StepOutcome { outward, is_lost, stop } = outcome;
        self.stop_reason = self.stop_reason.or(stop);
        for output in outward {
            self.perform(output);
        }

        // The connections' limits depend on who is a member, which this input may have changed.
        if let Some((peer, _)) = received
            && let Ok(node) = self.engine.borrow().node()
        {
            self.tcp.set_masternode(peer, node.is_masternode_peer(peer));
        }
        let members = self.engine.borrow().node().ok().map(|node| node.member_ips().clone());
        match members {
            Some(members) if !is_lost => self.tcp.set_members(members),
            // The core has failed or was replaced.
            Some(_) | None => self.drop_connections_and_requests(),
        }
    }

    /// Whether the tasks must look at the node after this input. They follow who is connected, and
    /// whether anybody answers.
    fn concerns_tasks(&self, input: &Input) -> bool {
        // The core wakes when a peer falls silent.
        if matches!(input, Input::Wake) {
            let now = self.clock.now();
            return !self.api.service.handle.ticker.is_due_soon(now.mono)
                && self.has_silent_member(now);
        }
        if let Input::Received { message, .. } = input {
            return matches!(**message, PeerMessage::Hello(_));
        }
        matches!(input, Input::Disconnected { .. })
    }

    fn has_silent_member(&self, now: Now) -> bool {
        let engine = self.engine.borrow();
        let Ok(node) = engine.node() else { return false };
        node.member_links(now).iter().any(|link| link.is_silent)
    }

    /// Carries out an output that concerns the network or an API client.
    #[warn(clippy::wildcard_enum_match_arm, reason = "a new kind must be considered here")]
    fn perform(&mut self, output: Output) {
        match output {
            Output::Send { peers, message } => {
                let is_sent = true;
                for peer in &peers {
                    self.api.record_traffic(*peer, &message, is_sent);
                }
                self.tcp.send(&peers, &message);
                if is_latency_critical(&message) {
                    self.yield_before_next_input();
                }
            }
            Output::Dial { endpoint } => self.tcp.dial(endpoint),
            Output::DialMember { endpoint } => self.tcp.dial_member(endpoint),
            Output::Punch { endpoint } => self.tcp.hole_punch(endpoint),
            Output::OpenRelay { ticket, pair } => self.tcp.open_relay(pair, ticket),
            Output::DialRelay { endpoint, ticket, is_dialler } => {
                self.tcp.dial_relay(endpoint, ticket, is_dialler);
            }
            Output::Resolve { name, member } => self.discoverer.resolve(name, member),
            Output::Close { peer, reason } => {
                if reason == ByeReason::Timeout {
                    self.tcp.reset(peer);
                } else {
                    self.tcp.close(peer);
                }
                self.api.service.handle.request_tick();
            }
            Output::Reply { id, answer } => {
                if let Some(waiting) = self.pending_replies.remove(&id) {
                    // The client may have gone.
                    let _ = waiting.try_send(answer);
                }
            }
            // The engine has carried these out.
            Output::Guard(_)
            | Output::Persist(_)
            | Output::Append(_)
            | Output::Flush
            | Output::Intake
            | Output::Note(_)
            | Output::Stop(_) => {}
        }
    }

    /// Lets what was just sent or answered leave now, since the next input may block on the disk.
    fn yield_before_next_input(&mut self) {
        self.inputs_since_yield = INPUTS_PER_YIELD_MAX;
    }

    fn sealed_height(&self) -> Option<Height> {
        self.engine.borrow().node().ok().map(Node::sealed_height)
    }

    fn tip_height(&self) -> Option<Height> {
        self.engine.borrow().node().ok().map(Node::tip_height)
    }

    /// Drops all connections and pending requests, because the core that knew them has failed or
    /// was replaced.
    fn drop_connections_and_requests(&mut self) {
        self.tcp.clear();
        self.pending_replies.clear();
        self.api.service.handle.request_tick();
    }

    async fn stop(mut self) {
        self.safeguards.bring_up_to_date(self.clock.now().mono, &self.engine.borrow());
        self.handle_input(Input::Stopping);

        let Driver { clock, engine, mut tcp, api, apps, ledger_poller, .. } = self;
        if let Some(poller) = &ledger_poller
            && let Ok(node) = engine.borrow().node()
        {
            poller.keep_summary(node.ledger());
        }

        if api.service.change.is_starting_over.get() {
            tcp.send(&tcp.peers(), &PeerMessage::StartingOver);
        }
        apps.stop(clock.now()).await;
        api.stop().await;

        let farewell = engine.borrow().node().ok().and_then(|node| node.farewell(clock.now()));
        if let Some(farewell) = farewell {
            tcp.send(&tcp.peers(), &farewell);
        }
        tcp.send(&tcp.peers(), &PeerMessage::Bye(ByeReason::Stopping));
        tcp.finish().await;

        if let Some(engine) = Rc::into_inner(engine)
            && let Err(error) = engine.into_inner().close()
        {
            log::warn!("not closed in order: {error}");
        }
    }
}

/// Whether a delay of this message would delay the next seal.
fn is_latency_critical(message: &PeerMessage) -> bool {
    matches!(
        message,
        PeerMessage::Records(_)
            | PeerMessage::Have(_)
            | PeerMessage::Want(_)
            | PeerMessage::Messages(_)
            | PeerMessage::NewBlock { .. }
            | PeerMessage::Proposal(_)
            | PeerMessage::Vote(_)
    )
}

fn discovery_options(settings: &Settings) -> DiscoveryOptions {
    DiscoveryOptions {
        port_mapping: settings.port_mapping,
        local_discovery: settings.local_discovery,
    }
}

fn watch_ledger(settings: &Settings) -> Option<LedgerPoller> {
    let Settings { ledger, network, data_dir, .. } = settings;
    if network.source != Source::Ledger {
        return None;
    }
    let path = ledger.as_ref()?;
    log::info!("the PoW ledger is {}", path.display());
    Some(LedgerPoller::new(path, data_dir, network.clock.slot_ms))
}

fn log_start(settings: &Settings, key: &PublicKey) {
    let name = &settings.network.name;
    let address = settings.network.address_of(key);
    let at = settings.listen;
    let socket = settings.api_socket.display();
    log::info!("{address} on network {name} listens on {at}, answers on {socket}");
}

fn listen(at: Endpoint) -> Result<std::net::TcpListener, RunError> {
    tcp::bind(at).map_err(|error| RunError::Listen { at, error })
}

#[cfg(test)]
mod tests;

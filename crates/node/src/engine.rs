//! Runs the core against its storage: passes it events, performs its writes, and reopens it after a
//! failure. The [`Supervisor`] decides the order and the timing (`docs/internals/architecture.md`,
//! the contract, 1, 2 and 8).
//!
//! Nothing leaves the process here. Outputs for peers and clients are returned to the driver, once
//! the writes that must precede them are on disk. No clock is read.
//!
//! May import: `settings`, `api_types`, `host`, `telemetry`, `disk`.

use std::cell::Cell;
use std::collections::VecDeque;
use std::fmt;
use std::path::PathBuf;
use std::rc::Rc;

use hypernode_core::contract::event::{
    Input, IntendedRegistration, Output, Request, RequestId, RestoredKey, StopReason,
};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::note::Note;
use hypernode_core::contract::status::Status;
use hypernode_core::contract::tables::DbView;
use hypernode_core::homes::line::HomeLine;
use hypernode_core::node::supervisor::Supervisor;
use hypernode_core::node::{Node, OpenError, OutageView, Setup, TurnView};
use hypernode_core::report::facts::{BoardFacts, Facts};
use hypernode_core::report::health::{Health, Reason, Verdict};
use hypernode_core::report::judge::judge;
use hypernode_core::retention::policy::Keep;
use hypernode_core::rules::names::Names;
use hypernode_core::types::clock::{Monotonic, Now, Round, Timestamp};
use hypernode_core::types::cold_key::{KeyReplacement, Role};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::{PublicKey, SecretKey, Verifier};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::preferences::OwnerAlertSettings;
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::sign::SignRecord;

use super::disk::last_record_file::LastRecordFile;
use super::disk::lmdb::{CheckState, Store, StoreError};
use super::disk::sign_state_file::{SignStateError, SignStateFile};
use super::disk::sign_state_mirror;
use super::host::crash;
use super::telemetry::log_throttle::LogThrottle;
use super::telemetry::logging;
use crate::api_types::returning_holder::withhold_registration;
use crate::api_types::{TurnsDocument, change};
use crate::settings::Settings;
use crate::settings::change::ChangeGoal;
use backup_facts::BackupFacts;
use disk_monitor::{DiskMonitor, UnpaidRounds};
use inputs::InputQueue;
use recent_health::RecentHealth;
use recording::{Recorder, RecordingView};
use trace::MessageTrace;
use turns::TurnTally;

mod addresses;
mod backup_facts;
mod disk_monitor;
mod growth;
mod inputs;
mod recent_health;
pub mod recording;
pub(crate) mod trace;
mod turns;

pub use crate::api_types::RecentBlock;

/// How many recent blocks are remembered for the display of forks: a few rounds' worth.
const RECENT_BLOCKS_MAX: usize = 256;

/// The storage, key and settings from which an [`Engine`] is opened.
pub struct EngineParts {
    pub network: Rc<Network>,
    pub key: SecretKey,
    /// A clock before this date is wrong.
    pub built: Timestamp,
    pub store: Store,
    pub guard: SignStateFile,
    pub limits: Limits,
    /// The endpoint at which the driver accepts connections.
    pub listen: Endpoint,
    /// The name or address under which other members should dial this node, if the operator has
    /// configured one.
    pub public: Option<HostPort>,
    /// Hosts of other nodes that the operator has named.
    pub entry_points: Vec<HostPort>,
    /// Where the owner wants to be told when this node is away.
    pub contact: Option<Contact>,
    /// Whether the owner pays for traffic.
    pub is_metered: bool,
}

/// The core, its database and its sign state.
pub struct Engine {
    parts: EngineParts,
    verifier: Verifier,
    supervisor: Supervisor<CoreError>,
    refused_signature_count: u64,
    last_record: LastRecordFile,
    /// What the core must learn before its next input.
    inputs: InputQueue,
    recent: VecDeque<RecentBlock>,
    log_throttle: LogThrottle,
    disk_monitor: DiskMonitor,
    recorder: Option<Recorder>,
    trace: MessageTrace,
    /// What a backup needs to know, saved from the last core whose storage has failed.
    last_backup_facts: Option<BackupFacts>,
    /// The network that was in force for that core.
    last_network: Option<Rc<Network>>,
    /// Whether a read or a write has met damage in the database. It stays set, since a reopened core
    /// runs well until it needs the same page again.
    has_found_damage: Cell<bool>,
    /// What the tasks beside the core have found. `judge` adds the state of the line.
    pub board: BoardFacts,
    /// The PoW ledger's file, if this node reads one.
    pub(crate) ledger_path: Option<PathBuf>,
    /// The reward address that the holder has given, which may correct that of `change`.
    given_reward: Option<String>,
    /// The change of the registration that the holder has begun.
    pub(crate) change: Option<ChangeGoal>,
    /// The verdicts about lines and power. They outlast a core that is reopened.
    pub line: HomeLine,
    pub(crate) tally: TurnTally,
    recent_health: RecentHealth,
}

/// Why the core does not run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CoreError {
    pub cause: String,
    /// Advice for the owner on how to fix the failure.
    pub action: &'static str,
}

/// The result of handling one input.
#[derive(Debug, Default)]
pub struct StepOutcome {
    pub outward: Vec<Output>,
    /// Whether the core has failed or was replaced, so that its connections must be dropped.
    pub is_lost: bool,
    pub stop: Option<StopReason>,
}

/// Why a core cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    #[error("{0}")]
    Store(StoreError),
    #[error("{0}")]
    Core(OpenError),
}

impl EngineParts {
    /// Copies the sign state into the database, so that the next start notices if either was
    /// restored from an old copy.
    fn mirror_sign_state(&mut self) {
        self.store
            .mirror_sign_state(sign_state_mirror::encode(self.key.public(), &self.guard.state()));
    }
}

impl Engine {
    /// Opens the core from its database and its sign state.
    pub fn open(parts: EngineParts, now: Now) -> Result<Engine, EngineError> {
        Engine::open_with(parts, now, random_seed(), None)
    }

    /// Like [`Engine::open`], with the core's seed. Records its inputs if a recorder is given.
    pub(crate) fn open_with(
        parts: EngineParts,
        now: Now,
        seed: Hash,
        mut recorder: Option<Recorder>,
    ) -> Result<Engine, EngineError> {
        let verifier = Verifier::remembering(parts.limits.verified);
        let node = open_node(&parts, &verifier, now, seed, &mut recorder)?;

        let last_record = LastRecordFile::beside(parts.guard.path());
        let trace = MessageTrace::new(parts.network.source);
        let mut inputs = InputQueue::default();
        inputs.start_over(last_record.number());
        Ok(Engine {
            last_record,
            inputs,
            parts,
            verifier,
            supervisor: Supervisor::new(node),
            refused_signature_count: 0,
            recent: VecDeque::new(),
            log_throttle: LogThrottle::default(),
            disk_monitor: DiskMonitor::default(),
            recorder,
            trace,
            last_backup_facts: None,
            last_network: None,
            has_found_damage: Cell::new(false),
            board: BoardFacts::default(),
            ledger_path: None,
            given_reward: None,
            change: None,
            line: HomeLine::default(),
            tally: TurnTally::default(),
            recent_health: RecentHealth::default(),
        })
    }

    /// Says for how long blocks without records are kept, from the next event on.
    pub fn set_keep(&mut self, keep: Keep) {
        self.disk_monitor.set_retention_setting(keep);
    }

    /// Says from which round on the next payout needs figures, so that a reader's pruning spares
    /// them. `None` if nothing is known of payouts.
    pub(crate) fn set_first_unpaid_round(&self, round: Option<Round>) {
        self.disk_monitor.unpaid.set(round.map_or(UnpaidRounds::Unannounced, UnpaidRounds::From));
    }

    /// Whether this node reads a PoW ledger, or is about to.
    pub(crate) fn has_ledger(&self) -> bool {
        self.ledger_path.is_some() || self.node().is_ok_and(|node| node.ledger().tip().is_some())
    }

    /// Passes an input and a batch of client requests to the core, performs its writes, and returns
    /// its outputs for peers and clients.
    pub fn step(
        &mut self,
        now: Now,
        input: Input,
        requests: Vec<(RequestId, Request)>,
    ) -> StepOutcome {
        let Some(queued) = self.next_queued_input() else {
            return self.step_core(now, input, requests);
        };

        // A queued input goes first. The recursion handles any further ones, and then `input`.
        let mut first = self.step_core(now, queued, Vec::new());
        if first.is_lost || first.stop.is_some() {
            return first;
        }

        let rest = self.step(now, input, requests);
        first.outward.extend(rest.outward);
        if rest.is_lost {
            StepOutcome::core_failed()
        } else {
            StepOutcome { stop: rest.stop, ..first }
        }
    }

    /// Takes the next input that waits for the core. While the core is down, inputs stay queued.
    fn next_queued_input(&mut self) -> Option<Input> {
        if self.node().is_err() {
            return None;
        }
        self.inputs.pop().or_else(|| self.disk_monitor.take_change())
    }

    /// Gives the core this input once, before its next one.
    pub(crate) fn tell(&mut self, input: Input) {
        self.inputs.push(input);
    }

    /// Settings that change nothing in the engine, and name no server.
    pub(crate) fn settings_without_configuration(&self) -> Settings {
        Settings {
            contact: self.parts.contact.clone(),
            public: self.parts.public.clone(),
            keep: self.disk_monitor.keep,
            stun_servers: Vec::new(),
            ..Settings::defaults(Rc::clone(&self.parts.network))
        }
    }

    /// Puts into force those settings that the core knows, from its next input on.
    pub(crate) fn apply_settings(
        &mut self,
        settings: &Settings,
        registration: IntendedRegistration,
    ) {
        if settings.keep != self.disk_monitor.keep {
            self.set_keep(settings.keep);
        }

        let [contact, _] = settings.contacts_by_reach();
        if contact != self.parts.contact {
            self.tell(Input::Contact(contact.as_ref().map(|contact| contact.as_str().to_owned())));
            self.parts.contact = contact;
        }
        if settings.public != self.parts.public {
            self.parts.public.clone_from(&settings.public);
            self.tell(Input::PublicHost(settings.public.clone()));
        }

        if !settings.readers.is_empty() {
            self.inputs.set(Input::Readers(settings.readers.clone()));
        }
        if self.network().source == Source::Ledger {
            self.given_reward.clone_from(&registration.reward);
            self.inputs.set(Input::Registration(registration));
        }
    }

    /// Sets the change that the holder has begun. Call this before `apply_settings`. After a new
    /// goal, the core is given the registration again even if that is unchanged, and so asks its
    /// readers more often while the holder waits for them.
    pub(crate) fn set_change(&mut self, goal: Option<ChangeGoal>) {
        if goal != self.change {
            self.inputs.unset(&Input::Registration(IntendedRegistration::default()));
        }
        self.change = goal;
    }

    /// Sets what our watchers learn beside the contact, from the next input on.
    pub(crate) fn set_alert_settings(&mut self, alert_settings: OwnerAlertSettings) {
        self.inputs.set(Input::OwnerWishes(alert_settings));
    }

    /// Says whether the key comes from a backup file, from the next input on.
    pub(crate) fn set_restored_key(&mut self, key: Option<RestoredKey>) {
        match key {
            Some(key) => self.inputs.set(Input::RestoredKey(key)),
            None => self.inputs.unset(&Input::RestoredKey(RestoredKey::default())),
        }
    }

    fn step_core(
        &mut self,
        now: Now,
        input: Input,
        requests: Vec<(RequestId, Request)>,
    ) -> StepOutcome {
        let Some(node) = self.supervisor.node_mut() else {
            self.reopen_if_due(now);
            return StepOutcome::core_failed();
        };

        let round_ms = self.parts.network.clock.round_ms();
        let measured = self.disk_monitor.measure_if_due(now, &mut self.parts.store, node, round_ms);

        let mut recorder =
            self.recorder.as_mut().filter(|recorder| recorder.stop_reason().is_none());
        if let Some(recorder) = &mut recorder {
            if let Some((retention, is_paused)) = measured {
                recorder.record_retention(retention, is_paused);
            }
            recorder.record_input(now, &input, &requests);
            // A replay has no secret key. So from here until the end of the step, the verifier
            // collects what the key computes.
            let keep_recording = true;
            self.verifier.take_key_results(keep_recording);
        }

        let network_before = Rc::clone(node.network());
        let db = self.parts.store.reader();
        let outputs = match recorder {
            None => node.step(now, input, requests, &db),
            Some(recorder) => {
                let recording_db = RecordingView::new(&db);
                let outputs = node.step(now, input, requests, &recording_db);
                let keep_recording = false;
                let results = self.verifier.take_key_results(keep_recording);
                // A replay would not repeat a failed read, and so would get other outputs.
                if !db.has_failed() {
                    recorder.record_outcome(results, recording_db, &outputs);
                }
                outputs
            }
        };

        log_network_change(&network_before, node.network());
        self.trace.record_sealed_height(now.wall, node.sealed_height());

        // When a read failed, the core saw nothing there and decided by that: these outputs must
        // not happen.
        if let Err(error) = db.finish() {
            self.note_damage(&error);
            self.fail(now, &error, error.action());
            return StepOutcome::core_failed();
        }

        let outcome = self.perform_outputs(now, outputs);
        if let Ok(node) = self.supervisor.node() {
            self.tally.count(node, now.wall);
        }
        outcome
    }

    /// Where the owner wants to get alerts.
    pub(crate) fn contact(&self) -> Option<&Contact> {
        self.parts.contact.as_ref()
    }

    /// The node's secret key, for a backup file and for its second copy.
    pub(crate) fn secret_key(&self) -> &SecretKey {
        &self.parts.key
    }

    /// The hosts of other nodes that the operator has named.
    pub(crate) fn entry_points(&self) -> &[HostPort] {
        &self.parts.entry_points
    }

    /// The endpoint at which the driver accepts connections.
    pub(crate) fn listen(&self) -> Endpoint {
        self.parts.listen
    }

    /// Signs the order that makes `cold` this member's first cold key.
    pub(crate) fn sign_first_cold_order(&self, cold: &SecretKey) -> KeyReplacement {
        KeyReplacement::sign(Role::Board, 1, [cold, &self.parts.key], &self.network().id())
    }

    /// The warning about a damaged journal. It lasts until the process ends.
    pub(crate) fn journal_problem(&self) -> Option<Reason> {
        let damage = self.parts.store.journal_damage()?;
        let has_other_voters = self.node().is_ok_and(|node| !node.has_quorum_alone());
        let damage =
            if has_other_voters { damage.describe_with_other_voters() } else { damage.describe() };
        let text = format!(
            "the journal of the database: {damage}. Check the disk; this warning ends with the next start"
        );
        Some(Reason::new("journal_damaged", text))
    }

    /// The recorder, if the engine was opened with one.
    pub(crate) fn recorder(&self) -> Option<&Recorder> {
        self.recorder.as_ref()
    }

    /// The history of recent messages, from acceptance to seal.
    pub(crate) fn trace(&self) -> &MessageTrace {
        &self.trace
    }

    fn perform_outputs(&mut self, now: Now, outputs: Vec<Output>) -> StepOutcome {
        let mut outcome = StepOutcome::default();
        self.supervisor.queue(now.mono, outputs);
        while let Some(output) = self.supervisor.next_output() {
            self.perform_output(now, output, &mut outcome);
        }

        // New records are in the database by now, and none has left yet.
        if let Ok(node) = self.node()
            && let Some(number) = node.last_record_number()
        {
            self.last_record.set(number);
        }
        if self.node().is_ok() { outcome } else { StepOutcome::core_failed() }
    }

    #[warn(clippy::wildcard_enum_match_arm, reason = "a new kind must be considered here")]
    fn perform_output(&mut self, now: Now, output: Output, outcome: &mut StepOutcome) {
        match output {
            Output::Guard(record) => self.record_signature(now, record),
            Output::Persist(batch) => self.write(now, |store| store.persist(batch)),
            Output::Append(batch) => self.write(now, |store| store.append(batch)),
            Output::Flush => self.write(now, Store::flush),
            Output::Intake => self.write(now, Store::take_in_journal),
            Output::Note(note) => {
                self.trace.record_note(now.wall, &note);
                self.handle_note(now.mono, &note);
            }
            Output::Send { ref message, .. } => {
                if let PeerMessage::Have(ids) = &**message {
                    self.trace.record_announced(now.wall, ids);
                }
                outcome.outward.push(output);
            }
            Output::Dial { .. }
            | Output::DialMember { .. }
            | Output::Punch { .. }
            | Output::OpenRelay { .. }
            | Output::DialRelay { .. }
            | Output::Resolve { .. }
            | Output::Close { .. }
            | Output::Reply { .. } => outcome.outward.push(output),
            Output::Stop(reason) => outcome.stop = Some(reason),
        }
    }

    /// Performs a write to the store. If it fails, the core and its remaining outputs are dropped.
    fn write(&mut self, now: Now, write: impl FnOnce(&mut Store) -> Result<(), StoreError>) {
        match write(&mut self.parts.store) {
            Ok(()) => crash::point(),
            Err(error) => {
                self.note_damage(&error);
                self.fail(now, &error, error.action());
            }
        }
    }

    /// When to give the core `Wake`, if nothing happens before.
    pub fn next_wake(&self) -> Monotonic {
        self.supervisor.next_wake()
    }

    /// The core's status, or the failure that keeps it from running.
    pub fn node_status(&self, now: Now) -> Result<Status, &CoreError> {
        Ok(self.complete_status(self.node()?.status(now), now))
    }

    /// The node's health, and the facts behind it. There are no facts while its storage has failed.
    pub(crate) fn judge(&self, now: Now) -> (Verdict, Option<Facts>) {
        let node = match self.node() {
            Ok(node) => node,
            Err(failure) => return (self.judge_failure(failure), None),
        };

        let mut facts = self.gather_facts(node, now);
        facts.status = self.complete_status(facts.status, now);
        facts.board = BoardFacts {
            line: self.line.state(),
            is_isolated: self.line.is_isolated(),
            unreachable: OutageView::new(node, &self.line).unreachable_names(),
            ..self.board.clone()
        };
        (judge(&facts), Some(facts))
    }

    /// The verdict on a node whose storage has failed.
    fn judge_failure(&self, failure: &CoreError) -> Verdict {
        let problems = &self.board.problems;
        let is_damaged = problems.iter().any(|problem| problem.code == "database_damaged");
        let action = if is_damaged { "repair it on the page" } else { failure.action };
        let mut verdict = Verdict::storage_failed(&failure.cause, action);

        // The shell may know more exactly what is wrong with the disk.
        let exact = problems.iter().filter(|problem| problem.health == verdict.health);
        verdict.reasons.splice(..0, exact.cloned());

        // The owner must save the key before the restart that such a failure calls for.
        if let Some(problem) = problems.iter().find(|problem| problem.code == "key_damaged") {
            verdict.reasons.push(problem.clone());
        }
        verdict
    }

    /// The core's facts, without the warnings that the holder's own change accounts for.
    pub(crate) fn gather_facts(&self, node: &Node, now: Now) -> Facts {
        let mut facts = Facts::gather(node, now);
        if let Some(holder) = &mut facts.holder {
            withhold_registration(holder, &facts.status);
            if let Some(goal) = &self.change {
                change::drop_expected_warnings(
                    holder,
                    goal,
                    self.given_reward.as_deref(),
                    self.network(),
                );
            }
        }
        facts
    }

    /// What became of the node's turns. `None` if the database cannot be read.
    pub(crate) fn turns(&self, now: Timestamp) -> Option<TurnsDocument> {
        let view = TurnView { node: self.node().ok()?, line: &self.line };
        let recent = self.read(|db| view.recent(db, now)).ok()?;
        Some(TurnsDocument::new(self.tally.sealed, recent))
    }

    fn complete_status(&self, status: Status, now: Now) -> Status {
        let disk = self.disk_monitor.status(now, status.round_ms);
        // The core's counter restarts when it is reopened. Ours covers the life of the process.
        Status { refused_signature: self.refused_signature_count, disk, ..status }
    }

    /// Read access to the core, or the failure that keeps it from running.
    pub fn node(&self) -> Result<&Node, &CoreError> {
        self.supervisor.node()
    }

    /// This node's place in its network, which is known also after its storage has failed.
    pub(crate) fn backup_facts(&self) -> Result<BackupFacts, &CoreError> {
        match self.node() {
            Ok(node) => Ok(BackupFacts::of(node)),
            Err(failure) => self.last_backup_facts.clone().ok_or(failure),
        }
    }

    /// Looks up the members' display names. There are none while the core is down.
    pub fn names(&self) -> Names<'_> {
        Names { network: self.network(), state: self.node().ok().map(Node::sealed_state) }
    }

    /// The blocks that came in last, oldest first.
    pub fn recent(&self) -> impl DoubleEndedIterator<Item = &RecentBlock> + ExactSizeIterator {
        self.recent.iter()
    }

    /// Runs `read` on the current state of the database. Fails if any of its reads failed.
    pub fn read<T>(&self, read: impl FnOnce(&dyn DbView) -> T) -> Result<T, StoreError> {
        let db = self.parts.store.reader();
        let value = read(&db);
        db.finish().inspect_err(|error| self.note_damage(error))?;
        Ok(value)
    }

    /// Advances the check of a database that was opened unchecked.
    pub(crate) fn poll_database_check(&mut self) -> CheckState {
        self.parts.store.poll_check()
    }

    /// Whether this process has met damage in the database.
    pub(crate) fn has_found_damage(&self) -> bool {
        self.has_found_damage.get()
    }

    fn note_damage(&self, error: &StoreError) {
        if matches!(error, StoreError::Damaged { .. }) {
            self.has_found_damage.set(true);
        }
    }

    /// Our public key, which is known also while the core is down.
    pub fn public_key(&self) -> PublicKey {
        self.parts.key.public()
    }

    /// The network of this node, with the trust list and the restarts that it follows.
    pub fn network(&self) -> &Network {
        match self.node() {
            Ok(node) => node.network(),
            Err(_) => self.last_network.as_ref().unwrap_or(&self.parts.network),
        }
    }

    /// The network as its file describes it.
    pub(crate) fn network_file(&self) -> &Network {
        &self.parts.network
    }

    /// Reopens the core with a new version of the network file, which may list other checkpoints or
    /// future parameters. If that fails, the old core and the old file stay in use.
    pub(crate) fn replace_network(
        &mut self,
        network: Rc<Network>,
        now: Now,
    ) -> Result<StepOutcome, EngineError> {
        let before = std::mem::replace(&mut self.parts.network, network);
        if self.node().is_err() {
            // The core is down. It will use the new file when it is reopened.
            return Ok(StepOutcome::default());
        }
        match open_node(&self.parts, &self.verifier, now, random_seed(), &mut self.recorder) {
            Ok(node) => {
                self.install_core(node);
                Ok(StepOutcome::core_failed())
            }
            Err(error) => {
                self.parts.network = before;
                Err(error)
            }
        }
    }

    /// Closes the database cleanly, so that the next start need not check it.
    pub fn close(self) -> Result<(), StoreError> {
        self.parts.store.close()
    }

    fn install_core(&mut self, node: Node) {
        self.supervisor.run(node);
        self.board.problems.retain(|problem| problem.health != Health::StorageFailed);
        self.tally.on_core_reopened();
        self.inputs.start_over(self.last_record.number());
        self.disk_monitor.reset_reported();
    }

    fn handle_note(&mut self, now: Monotonic, note: &Note) {
        if let Note::SignatureRefused { .. } = note {
            self.refused_signature_count += 1;
        }

        if let &(Note::BlockStored { point, round, slot, messages, .. }
        | Note::Forged { point, round, slot, messages }) = note
        {
            let forger = if let Note::BlockStored { forger, .. } = note {
                *forger
            } else {
                self.public_key()
            };
            let (_, forger_name) = self.names().of(&forger);
            if self.recent.len() == RECENT_BLOCKS_MAX {
                self.recent.pop_front();
            }
            let block = RecentBlock { point, round, slot, forger, forger_name, messages };
            self.recent.push_back(block);
        }

        let state = self.supervisor.node().ok().map(Node::sealed_state);
        let names = Names { network: &self.parts.network, state };
        logging::note(note, names, &mut self.log_throttle, now);
    }

    fn record_signature(&mut self, now: Now, record: SignRecord) {
        match self.parts.guard.record(record) {
            Ok(()) => {
                crash::point();
                self.parts.mirror_sign_state();
            }
            Err(error @ SignStateError::Refused(_)) => {
                self.refused_signature_count += 1;
                self.supervisor.refused(now.mono, CoreError::new(&error, error.action()));
                self.log_failure(now);
            }
            Err(error) => self.fail(now, &error, error.action()),
        }
    }

    fn fail(&mut self, now: Now, error: &dyn fmt::Display, action: &'static str) {
        if let Ok(node) = self.supervisor.node() {
            self.last_backup_facts = Some(BackupFacts::of_failing(node));
            self.last_network = Some(Rc::clone(node.network()));
        }
        self.supervisor.failed(now.mono, CoreError::new(error, action));
        self.log_failure(now);
    }

    fn log_failure(&self, now: Now) {
        let Err(CoreError { cause, .. }) = self.node() else { return };
        match self.next_wake().since(now.mono) / 1000 {
            0 => log::error!("{cause}; the node starts over"),
            wait => log::error!("{cause}; the node stands still and tries again in {wait} s"),
        }
    }

    fn reopen(&mut self, now: Now) -> Result<Node, EngineError> {
        self.parts.store.recover().map_err(EngineError::Store)?;
        open_node(&self.parts, &self.verifier, now, random_seed(), &mut self.recorder)
    }

    fn reopen_if_due(&mut self, now: Now) {
        if now.mono < self.next_wake() {
            return;
        }
        match self.reopen(now) {
            Ok(node) => {
                log::info!("the node goes on");
                self.install_core(node);
            }
            Err(error) => {
                match &error {
                    EngineError::Store(error) => self.note_damage(error),
                    EngineError::Core(OpenError::Damaged(_)) => self.has_found_damage.set(true),
                }
                self.fail(now, &error, error.action());
            }
        }
    }
}

impl CoreError {
    fn new(error: &dyn fmt::Display, action: &'static str) -> CoreError {
        CoreError { cause: error.to_string(), action }
    }
}

impl StepOutcome {
    fn core_failed() -> StepOutcome {
        StepOutcome { is_lost: true, ..StepOutcome::default() }
    }
}

fn log_network_change(before: &Network, after: &Network) {
    if after.list_number() > before.list_number() {
        log::info!("this node follows trust list {}", after.list_number());
    }
    if after.checkpoints.len() > before.checkpoints.len() {
        log::warn!("the restart keys have named new voters, and this node follows them");
    }
}

/// Draws the seed of a core.
#[allow(clippy::disallowed_methods, reason = "the core is seeded, and this is where")]
pub(crate) fn random_seed() -> Hash {
    let mut seed = Hash::default();
    // The seed only drives jitter and arbitrary choices, so a fixed one is an acceptable fallback.
    if getrandom::fill(&mut seed.0).is_err() {
        log::warn!("the system gives no random bytes");
    }
    seed
}

fn open_node(
    parts: &EngineParts,
    verifier: &Verifier,
    now: Now,
    seed: Hash,
    recorder: &mut Option<Recorder>,
) -> Result<Node, EngineError> {
    let mirror = parts.store.mirrored_sign_state().map_err(EngineError::Store)?.unwrap_or_default();

    let setup = Setup {
        network: Rc::clone(&parts.network),
        key: parts.key.clone(),
        seed,
        built: parts.built,
        signed: parts.guard.state(),
        seen: sign_state_mirror::decode(&mirror, parts.key.public()),
        verifier: verifier.clone(),
        limits: parts.limits,
        listen: parts.listen,
        public: parts.public.clone(),
        entry_points: parts.entry_points.clone(),
        contact: parts.contact.clone(),
        is_metered: parts.is_metered,
    };

    if let Some(recorder) = recorder
        && recorder.stop_reason().is_none()
    {
        let bytes = parts.store.usage().map_or(0, |usage| usage.used_bytes);
        recorder.record_open(now, &setup, &parts.store.reader(), bytes);
    }

    let db = parts.store.reader();
    let node = Node::open(setup, now, &db);
    // A failed read looks like a damaged database to the core.
    db.finish().map_err(EngineError::Store)?;
    node.map_err(EngineError::Core)
}

impl EngineError {
    /// Advice for the owner on how to fix the error.
    pub fn action(&self) -> &'static str {
        match self {
            EngineError::Store(error) => error.action(),
            EngineError::Core(OpenError::Damaged(_)) => {
                "move the directory away and start again: the node fetches the chain from its peers; \
                 leave the sign state where it is"
            }
        }
    }
}

#[cfg(test)]
pub mod tests;

//! Runs the core against its storage: passes it events, performs its writes, and reopens it after a
//! failure. The [`Supervisor`] decides the order and the timing (`docs/internals/architecture.md`,
//! the contract, 1, 2 and 8).
//!
//! Nothing leaves the process here. Effects for peers and clients are returned as [`Outward`], once
//! the writes that must precede them are on disk. No clock is read.
//!
//! May import: `host`, `telemetry`, `disk`, `line`.

use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;

use hypernode_core::contract::event::step::{Input, Output, RestoredKey};
use hypernode_core::contract::event::{
    Answer, Effect, Event, PeerId, Request, RequestId, StopReason,
};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::note::Note;
use hypernode_core::contract::status::Status;
use hypernode_core::contract::tables::Reader;
use hypernode_core::monitor::health::Reason;
use hypernode_core::node::supervisor::Supervisor;
use hypernode_core::node::{Node, OpenError, Setup};
use hypernode_core::retention::policy::Keep;
use hypernode_core::rules::names::Names;
use hypernode_core::types::clock::{Monotonic, Now, Round, Slot, Timestamp};
use hypernode_core::types::cold_key::{ColdOrder, Role};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::extension::restart::Restart;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::{HostName, HostPort};
use hypernode_core::types::key::{PublicKey, SecretKey, Verifier};
use hypernode_core::types::message::{ByeReason, Message};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{LedgerReader, Network, Source};
use hypernode_core::types::point::Point;
use hypernode_core::types::sign::SignRecord;
use serde::{Deserialize, Serialize};

use super::disk::last_record_file::LastRecordFile;
use super::disk::sign_state_file::{SignStateError, SignStateFile};
use super::disk::sign_state_mirror;
use super::disk::store::{Store, StoreError};
use super::host::crash;
use super::line::Line;
use super::telemetry::log_throttle::LogThrottle;
use super::telemetry::logging;
use disk_monitor::DiskMonitor;
pub(crate) use outages::OutageView;
use recording::{Recorder, RecordingReader};
use registration::RegistrationSettings;
use trace::MessageTrace;

mod addresses;
mod disk_monitor;
mod growth;
mod outages;
pub(crate) mod recording;
mod registration;
pub(crate) mod trace;

/// How many recent blocks are remembered for the display of forks: a few rounds' worth.
const RECENT_BLOCKS_MAX: usize = 256;

/// The storage, key and settings from which an [`Engine`] is opened.
pub struct Parts {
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
    parts: Parts,
    verifier: Verifier,
    supervisor: Supervisor<Failure>,
    refused_signature_count: u64,
    last_record: LastRecordFile,
    /// Whether the core has not been told the number in `last_record` yet.
    is_last_record_new: bool,
    recent: VecDeque<RecentBlock>,
    log_throttle: LogThrottle,
    disk_monitor: DiskMonitor,
    recorder: Option<Recorder>,
    trace: MessageTrace,
    /// The problems found outside the core, which every health report includes.
    pub(crate) shell_health_problems: Vec<Reason>,
    /// The verdicts about lines and power. They outlast a core that is reopened.
    pub(crate) line: Line,
    /// The readers that the operator has named in place of those of the network file.
    own_readers: Vec<LedgerReader>,
    /// Whether the core has not been told of `own_readers` yet.
    are_readers_new: bool,
    /// Set if the key comes from a backup file, until its sign state is proven.
    restored_key: Option<RestoredKey>,
    /// Whether the core has not been told of `restored_key` yet.
    is_restored_key_new: bool,
    /// How many monitors of an earlier board are still to be added.
    pub(crate) monitors_to_restore: usize,
    /// Whether a cold key has asked the members to admit this node, so that it needs no request.
    pub(crate) is_named_by_cold_key: bool,
    /// Whether the core has not been told of `parts.public` yet.
    is_public_host_new: bool,
    /// New hosts of members, until the core gets them. Each member has at most one entry.
    moved_members: Vec<(PublicKey, Vec<HostPort>)>,
    /// A restart that the operator has handed in, until the core gets it.
    submitted_restart: Option<Box<Restart>>,
    /// Whether the core has not been told of `parts.contact` yet.
    is_contact_new: bool,
    /// Whether a program has written urgent calls since the core was last told so.
    has_urgent_calls: bool,
    registration: RegistrationSettings,
    /// Whether the owner wants this node to be dropped, so that health reports call it no fault.
    pub(crate) has_asked_to_leave: bool,
}

/// A valid block that came in or that we made, on whatever fork.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentBlock {
    #[serde(flatten)]
    pub point: Point,
    pub round: Round,
    pub slot: Slot,
    pub forger: PublicKey,
    pub forger_name: Option<Name>,
    /// The number of messages in the block.
    pub messages: u32,
}

/// Why the core does not run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub cause: String,
    /// Advice for the owner on how to fix the failure.
    pub action: &'static str,
}

/// An effect on the network or on an API client. The caller must perform these in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outward {
    Send { peers: Vec<PeerId>, message: Rc<Message> },
    Dial { endpoint: Endpoint },
    Resolve { name: HostName, member: Option<PublicKey> },
    Close { peer: PeerId, reason: ByeReason },
    Reply { id: RequestId, answer: Answer },
}

/// The result of handling one event.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Step {
    pub outward: Vec<Outward>,
    /// Whether the core has failed or was replaced. If so, the caller must drop all connections and
    /// pending requests.
    pub is_lost: bool,
    /// Set if the core asks for the process to stop.
    pub stop: Option<StopReason>,
}

/// Like [`Step`], but also with the outputs that [`Outward`] cannot express.
#[derive(Debug, Default)]
pub(crate) struct StepOutcome {
    pub outward: Vec<Output>,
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

impl Parts {
    /// Copies the sign state into the database, so that the next start notices if either was
    /// restored from an old copy.
    fn mirror_sign_state(&mut self) {
        self.store
            .mirror_sign_state(sign_state_mirror::encode(self.key.public(), &self.guard.state()));
    }
}

impl Engine {
    /// Opens the core from its database and its sign state.
    pub fn open(parts: Parts, now: Now) -> Result<Engine, EngineError> {
        Engine::open_with(parts, now, random_seed(), None)
    }

    /// Like [`Engine::open`], with the core's seed. Records its inputs if a recorder is given.
    pub(crate) fn open_with(
        parts: Parts,
        now: Now,
        seed: Hash,
        mut recorder: Option<Recorder>,
    ) -> Result<Engine, EngineError> {
        let verifier = Verifier::remembering(parts.limits.verified);
        let node = open_node(&parts, &verifier, now, seed, &mut recorder)?;
        Ok(Engine {
            last_record: LastRecordFile::beside(parts.guard.path()),
            is_last_record_new: true,
            parts,
            verifier,
            supervisor: Supervisor::new(node),
            refused_signature_count: 0,
            recent: VecDeque::new(),
            log_throttle: LogThrottle::default(),
            disk_monitor: DiskMonitor::default(),
            recorder,
            trace: MessageTrace::default(),
            shell_health_problems: Vec::new(),
            line: Line::default(),
            own_readers: Vec::new(),
            are_readers_new: false,
            restored_key: None,
            is_restored_key_new: false,
            monitors_to_restore: 0,
            is_named_by_cold_key: false,
            is_public_host_new: false,
            moved_members: Vec::new(),
            submitted_restart: None,
            is_contact_new: false,
            has_urgent_calls: false,
            registration: RegistrationSettings::default(),
            has_asked_to_leave: false,
        })
    }

    /// Says for how long blocks without records are kept, from the next event on.
    pub fn set_keep(&mut self, keep: Keep) {
        self.disk_monitor.set_retention_setting(keep);
    }

    /// Passes an event to the core, performs its writes, and returns its effects for peers and
    /// clients. Outputs that [`Outward`] cannot express are dropped.
    pub fn handle(&mut self, now: Now, event: Event) -> Step {
        self.step(now, event.into(), Vec::new()).into()
    }

    /// Passes an input and a batch of client requests to the core, performs its writes, and returns
    /// its outputs for peers and clients.
    pub(crate) fn step(
        &mut self,
        now: Now,
        input: Input,
        requests: Vec<(RequestId, Request)>,
    ) -> StepOutcome {
        let Some(news) = self.take_news() else { return self.step_core(now, input, requests) };
        let mut first = self.step_core(now, news, Vec::new());
        if first.is_lost || first.stop.is_some() {
            return first;
        }
        let second = self.step(now, input, requests);
        first.outward.extend(second.outward);
        if second.is_lost {
            StepOutcome::core_failed()
        } else {
            StepOutcome { stop: second.stop, ..first }
        }
    }

    /// A change in the shell that the core must learn before its next input.
    fn take_news(&mut self) -> Option<Input> {
        if std::mem::take(&mut self.is_last_record_new) && self.last_record.number() > 0 {
            return Some(Input::LastRecordNumber(self.last_record.number()));
        }
        if std::mem::take(&mut self.is_restored_key_new) && self.restored_key.is_some() {
            return self.restored_key.clone().map(Input::RestoredKey);
        }
        if std::mem::take(&mut self.is_contact_new) {
            return Some(Input::Contact(self.contact().map(|it| it.as_str().to_owned())));
        }
        if std::mem::take(&mut self.are_readers_new) && !self.own_readers.is_empty() {
            return Some(Input::Readers(self.own_readers.clone()));
        }
        if std::mem::take(&mut self.is_public_host_new) {
            return Some(Input::PublicHost(self.parts.public.clone()));
        }
        if let Some((member, hosts)) = self.moved_members.pop() {
            return Some(Input::MemberMoved { member, hosts });
        }
        if std::mem::take(&mut self.has_urgent_calls) {
            return Some(Input::UrgentCalls);
        }
        if let Some(restart) = self.submitted_restart.take() {
            return Some(Input::Restart(restart));
        }
        if std::mem::take(&mut self.registration.is_new) && self.network().source == Source::Ledger
        {
            return Some(Input::Registration(self.registration.intended()));
        }
        self.disk_monitor.take_change()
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
        let told = self.disk_monitor.measure_if_due(now, &mut self.parts.store, node, round_ms);
        let mut recorder = self.recorder.as_mut().filter(|it| it.stop_reason().is_none());
        if let Some(recorder) = &mut recorder {
            told.into_iter().for_each(|it| recorder.record_retention(it));
            recorder.record_input(now, &input, &requests);
            self.verifier.take_key_results(true);
        }
        let listed_before = node.network().checkpoints.len();
        let reader = self.parts.store.reader();
        let effects = match recorder {
            None => node.step(now, input, requests, &reader),
            Some(recorder) => {
                let noting = RecordingReader(&reader, Default::default());
                let effects = node.step(now, input, requests, &noting);
                let results = self.verifier.take_key_results(false);
                if !reader.has_failed() {
                    recorder.record_outcome(results, noting, &effects);
                }
                effects
            }
        };
        if node.network().checkpoints.len() > listed_before {
            log::warn!("the restart keys have named new voters, and this node follows them");
        }
        self.trace.record_sealed_height(now.wall, node.sealed_height());
        // When a read failed, the core saw nothing there and decided by that: these effects must
        // not happen.
        if let Err(error) = reader.finish() {
            self.fail(now, &error, error.action());
            return StepOutcome::core_failed();
        }
        self.perform_outputs(now, effects)
    }

    /// Where the owner wants to get alerts.
    pub(crate) fn contact(&self) -> Option<&Contact> {
        self.parts.contact.as_ref()
    }

    /// Has the core send its request to our watchers again, and dial those that are not connected.
    pub(crate) fn inform_watchers(&mut self) {
        self.is_contact_new = true;
    }

    /// Replaces the contact, from the next input on.
    pub(crate) fn set_contact(&mut self, contact: Option<Contact>) {
        self.is_contact_new |= contact != self.parts.contact;
        self.parts.contact = contact;
    }

    /// Says whether the key comes from a backup file, from the next input on.
    pub(crate) fn set_restored_key(&mut self, key: Option<RestoredKey>) {
        (self.restored_key, self.is_restored_key_new) = (key, true);
    }

    /// The node's secret key as PEM, for a backup file.
    pub(crate) fn export_key(&self) -> String {
        self.parts.key.to_pem()
    }

    /// Names the readers, from the next input on. Without any, those of the network file count.
    pub(crate) fn set_readers(&mut self, readers: Vec<LedgerReader>) {
        (self.own_readers, self.are_readers_new) = (readers, true);
    }

    /// Tells the core before its next input that a program writes urgent calls.
    pub(crate) fn note_urgent_calls(&mut self) {
        self.has_urgent_calls = true;
    }

    /// Gives the core a signed restart before its next input.
    pub(crate) fn submit_restart(&mut self, restart: Restart) {
        self.submitted_restart = Some(Box::new(restart));
    }

    /// What the operator wants the node's registration to contain.
    pub(crate) fn registration(&self) -> &RegistrationSettings {
        &self.registration
    }

    /// Lets the caller change the intended registration, from the next input on.
    pub(crate) fn registration_mut(&mut self) -> &mut RegistrationSettings {
        self.registration.is_new = true;
        &mut self.registration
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
    pub(crate) fn sign_first_cold_order(&self, cold: &SecretKey) -> ColdOrder {
        ColdOrder::sign(Role::Board, 1, [cold, &self.parts.key], &self.network().id())
    }

    /// The warning about a damaged journal. It lasts until the process ends.
    pub(crate) fn journal_problem(&self) -> Option<Reason> {
        let damage = self.parts.store.journal_damage()?;
        let damage = match self.node().is_ok_and(|node| !node.has_quorum_alone()) {
            true => damage.describe_with_other_voters(),
            false => damage.describe(),
        };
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
            match output {
                Output::Effect(effect) => self.perform_effect(now, effect, &mut outcome),
                Output::Append(batch) => self.write(now, |store| store.append(&batch)),
                Output::Flush => self.write(now, Store::flush),
                Output::Intake => self.write(now, Store::take_in_journal),
                outward => outcome.outward.push(outward),
            }
        }
        // New records are in the database by now, and none has left yet.
        if let Some(number) = self.node().ok().and_then(Node::last_record_number) {
            self.last_record.set(number);
        }
        if self.node().is_ok() { outcome } else { StepOutcome::core_failed() }
    }

    fn perform_effect(&mut self, now: Now, effect: Effect, outcome: &mut StepOutcome) {
        match effect {
            Effect::Guard(record) => self.record_signature(now, record),
            Effect::Persist(batch) => self.write(now, |store| store.persist(&batch)),
            Effect::Note(note) => {
                self.trace.record_note(now.wall, &note);
                self.handle_note(now.mono, &note);
            }
            Effect::Send { ref message, .. } => {
                if let Message::Have(ids) = &**message {
                    self.trace.record_announced(now.wall, ids);
                }
                outcome.outward.push(effect.into());
            }
            Effect::Dial { .. }
            | Effect::Resolve { .. }
            | Effect::Close { .. }
            | Effect::Reply { .. } => outcome.outward.push(effect.into()),
            Effect::Stop(reason) => outcome.stop = Some(reason),
        }
    }

    /// Performs a write to the store. If it fails, the core and its remaining outputs are dropped.
    fn write(&mut self, now: Now, write: impl FnOnce(&mut Store) -> Result<(), StoreError>) {
        match write(&mut self.parts.store) {
            Ok(()) => crash::point(),
            Err(error) => self.fail(now, &error, error.action()),
        }
    }

    /// When to give the core `Wake`, if nothing happens before.
    pub fn next_wake(&self) -> Monotonic {
        self.supervisor.next_wake()
    }

    /// The core's status, or the failure that keeps it from running.
    pub fn status(&self, now: Now) -> Result<Status, &Failure> {
        let mut status = self.node()?.status(now);
        // The core's counter restarts when it is reopened. Ours covers the life of the process.
        status.refused_signature = self.refused_signature_count;
        status.disk = self.disk_monitor.status(now, status.round_ms);
        Ok(status)
    }

    /// Read access to the core, or the failure that keeps it from running.
    pub fn node(&self) -> Result<&Node, &Failure> {
        self.supervisor.node()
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
    pub fn read<T>(&self, read: impl FnOnce(&dyn Reader) -> T) -> Result<T, StoreError> {
        let reader = self.parts.store.reader();
        let value = read(&reader);
        reader.finish().map(|()| value)
    }

    /// Our public key, which is known also while the core is down.
    pub(crate) fn public_key(&self) -> PublicKey {
        self.parts.key.public()
    }

    /// The network of this node, with the checkpoints of the restarts that it follows.
    pub fn network(&self) -> &Network {
        self.node().map_or(&self.parts.network, |node| node.network())
    }

    /// The network as its file describes it.
    pub(crate) fn network_file(&self) -> &Network {
        &self.parts.network
    }

    /// Reopens the core with a new version of the network file, which may list other checkpoints or
    /// future parameters. If that fails, the old core and the old file stay in use.
    pub fn renew(&mut self, network: Rc<Network>, now: Now) -> Result<Step, EngineError> {
        let before = std::mem::replace(&mut self.parts.network, network);
        if self.node().is_err() {
            // The core is down. It will use the new file when it is reopened.
            return Ok(Step::default());
        }
        match open_node(&self.parts, &self.verifier, now, random_seed(), &mut self.recorder) {
            Ok(node) => {
                self.install_core(node);
                Ok(StepOutcome::core_failed().into())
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
        self.registration.is_new = true;
        self.are_readers_new = true;
        self.is_restored_key_new = true;
        self.is_last_record_new = true;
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
                self.supervisor.refused(now.mono, Failure::new(&error, error.action()));
                self.log_failure(now);
            }
            Err(error) => self.fail(now, &error, error.action()),
        }
    }

    fn fail(&mut self, now: Now, error: &dyn fmt::Display, action: &'static str) {
        self.supervisor.failed(now.mono, Failure::new(error, action));
        self.log_failure(now);
    }

    fn log_failure(&self, now: Now) {
        let Err(Failure { cause, .. }) = self.node() else { return };
        match self.next_wake().since(now.mono) / 1000 {
            0 => log::error!("{cause}; the node starts over"),
            wait => log::error!("{cause}; the node stands still and tries again in {wait} s"),
        }
    }

    fn reopen_if_due(&mut self, now: Now) {
        if now.mono < self.next_wake() {
            return;
        }
        let recovered = self.parts.store.recover().map_err(EngineError::Store);
        match recovered.and_then(|()| {
            open_node(&self.parts, &self.verifier, now, random_seed(), &mut self.recorder)
        }) {
            Ok(node) => {
                log::info!("the node goes on");
                self.install_core(node);
            }
            Err(error) => self.fail(now, &error, error.action()),
        }
    }
}

impl Failure {
    fn new(error: &dyn fmt::Display, action: &'static str) -> Failure {
        Failure { cause: error.to_string(), action }
    }
}

impl StepOutcome {
    fn core_failed() -> StepOutcome {
        StepOutcome { is_lost: true, ..StepOutcome::default() }
    }
}

impl From<StepOutcome> for Step {
    fn from(StepOutcome { outward, is_lost, stop }: StepOutcome) -> Step {
        let effects = outward.into_iter().filter_map(Output::into_effect);
        let outward = effects.filter_map(|effect| match effect {
            Effect::Send { peers, message } => Some(Outward::Send { peers, message }),
            Effect::Dial { endpoint } => Some(Outward::Dial { endpoint }),
            Effect::Resolve { name, member } => Some(Outward::Resolve { name, member }),
            Effect::Close { peer, reason } => Some(Outward::Close { peer, reason }),
            Effect::Reply { id, answer } => Some(Outward::Reply { id, answer }),
            Effect::Guard(_) | Effect::Persist(_) | Effect::Note(_) | Effect::Stop(_) => None,
        });
        Step { outward: outward.collect(), is_lost, stop }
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
    parts: &Parts,
    verifier: &Verifier,
    now: Now,
    seed: Hash,
    recorder: &mut Option<Recorder>,
) -> Result<Node, EngineError> {
    let seen = parts.store.mirrored_sign_state().map_err(EngineError::Store)?.unwrap_or_default();
    let setup = Setup {
        network: Rc::clone(&parts.network),
        key: parts.key.clone(),
        seed,
        built: parts.built,
        signed: parts.guard.state(),
        seen: sign_state_mirror::decode(&seen, parts.key.public()),
        verifier: verifier.clone(),
        limits: parts.limits,
        listen: parts.listen,
        public: parts.public.clone(),
        entry_points: parts.entry_points.clone(),
        contact: parts.contact.clone(),
        is_metered: parts.is_metered,
    };
    if let Some(recorder) = recorder.as_mut().filter(|it| it.stop_reason().is_none()) {
        let bytes = parts.store.usage().map_or(0, |it| it.used_bytes);
        recorder.record_open(now, &setup, &parts.store.reader(), bytes);
    }
    let reader = parts.store.reader();
    let node = Node::open(setup, now, &reader);
    // A failed read looks like a damaged database to the core.
    reader.finish().map_err(EngineError::Store)?;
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

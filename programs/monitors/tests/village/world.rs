//! Boards with the shipped [`Monitors`], and all around them: shell, worker, chain and targets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::watch::Delivery;
use hypernode_core::types::watch::WatcherAssignment;
use hypernode_monitors::definition::{
    Check, Definition, MonitorId, Secrets, Timing, hash_ping_secret,
};
use hypernode_monitors::document::MonitorDocument;
use hypernode_monitors::probe::{Alert, Outcome, Probe, Scope, TargetError};
use hypernode_monitors::{
    HISTORY_SAVE_INTERVAL_MS, HistoryDepth, JobSignal, MonitorRecord, Monitors, OwnLine,
    SavedHistory, SavedState, Surroundings,
};
use jiff::tz::TimeZone;

use crate::network::{Arrival, Network};

pub const SECOND: u64 = 1_000;
pub const MINUTE: u64 = 60 * SECOND;
pub const NAMES: [&str; 5] = ["anna", "ben", "cleo", "dora", "emil"];
const SEAL_INTERVAL_MS: u64 = 10 * SECOND;
pub const UP: Outcome = Outcome::Up { time_ms: 40, certificate_ends: None };

/// A network of boards in virtual time.
pub struct MonitoringBoards {
    pub now: u64,
    pub rng: Rng,
    pub boards: Vec<Board>,
    /// The sealed records: writer, number and text.
    pub chain: Vec<(usize, u64, String)>,
    /// What is wrong with each host that is down.
    pub dead_hosts: BTreeMap<String, TargetError>,
    /// All probes that have begun: when, from which board, and of which host.
    pub probes: Vec<(u64, usize, String)>,
    /// All messages that owners have received.
    pub messages: Vec<Message>,
    /// The time zone of all owners.
    pub zone: TimeZone,
    /// The longest time between two steps of a board. A node's is a second.
    pub tick_ms: u64,
    network: Network,
}

/// One member's board and home.
#[derive(Default)]
pub struct Board {
    pub is_line_dead: bool,
    /// Whether the home reaches the other members, but no target.
    pub is_route_dead: bool,
    /// What the worker reports for every probe, whatever the target does.
    pub lie: Option<Outcome>,
    /// Whether the worker reports alerts as sent without sending them.
    pub drops_alerts: bool,
    pub watchers: Vec<usize>,
    pub clock_ahead_ms: u64,
    pub clock_behind_ms: u64,
    /// Whether the node has no server with which to test its line.
    pub is_line_untestable: bool,
    /// How often the saved state has changed.
    pub save_count: usize,
    /// When the board has lost its power or its line.
    pub failures: Vec<u64>,
    process: Option<Process>,
    saved: SavedState,
    history: SavedHistory,
    secrets: BTreeMap<MonitorId, Secrets>,
    /// When the board has last got and lost its power, by its own clock.
    last_run: Range<Timestamp>,
    last_number: u64,
    unsealed: Vec<(u64, String)>,
}

/// What a board loses in a power cut.
struct Process {
    monitors: Monitors,
    step_at: u64,
    line: OwnLine,
    /// When the test of the line that is under way has begun.
    line_test_at: Option<u64>,
    sealed_count: usize,
    tasks: Vec<(u64, WorkerTask)>,
}

enum WorkerTask {
    ReportOutcome(u64, Outcome),
    Send(Alert),
    ReportDelivery(u64, Delivery),
}

/// An alert that has reached its owner.
#[derive(Debug)]
pub struct Message {
    pub at: u64,
    pub sender: usize,
    /// The boards that were off or without a line at that time.
    pub absent: BTreeSet<usize>,
    pub text: String,
}

pub fn key(board: usize) -> PublicKey {
    PublicKey([u8::try_from(17 * board + 3).expect("there are few boards"); 32])
}

pub fn host(name: &str) -> String {
    format!("{name}.example.org")
}

pub fn berlin() -> TimeZone {
    TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("a valid rule")
}

fn name_of(member: &PublicKey) -> Option<String> {
    (0..NAMES.len()).find(|it| key(*it) == *member).map(|it| NAMES[it].to_owned())
}

impl Board {
    pub fn is_online(&self) -> bool {
        self.process.is_some() && !self.is_line_dead
    }
}

impl MonitoringBoards {
    /// Boards that have run for a while without monitors. The next three watch each one.
    pub fn new(count: usize, seed: u64) -> MonitoringBoards {
        let mut rng = Rng::from_text(&format!("village {seed}"));
        let board = |index: usize| Board {
            watchers: (1..count.min(4)).map(|it| (index + it) % count).collect(),
            ..Board::default()
        };
        let mut village = MonitoringBoards {
            now: 20_000 * DAY_MS + rng.below(10 * MINUTE),
            network: Network::new(count, rng.fork("network")),
            rng,
            boards: (0..count).map(board).collect(),
            chain: Vec::new(),
            dead_hosts: BTreeMap::new(),
            probes: Vec::new(),
            messages: Vec::new(),
            zone: TimeZone::UTC,
            tick_ms: SECOND,
        };
        (0..count).for_each(|board| village.power_on(board));
        village.run(MINUTE);
        village
    }

    pub fn clock(&self, board: usize) -> Timestamp {
        Timestamp(self.now + self.boards[board].clock_ahead_ms - self.boards[board].clock_behind_ms)
    }

    /// A monitor of a public TCP port on the host of this name.
    pub fn port(&self, name: &str, every_seconds: u32) -> Definition {
        Definition {
            name: name.to_owned(),
            check: Check::Tcp { host: host(name), port: 443 },
            every_seconds,
            timeout_seconds: 10,
            home: false,
            public: false,
            paused: false,
            timing: Timing::default(),
            since: Timestamp(self.now),
        }
    }

    /// A job with a minute of grace, whose secret is its name.
    pub fn job(&self, name: &str, every_seconds: u32) -> Definition {
        let check = Check::Job { secret_hash: hash_ping_secret(name) };
        Definition { check, timeout_seconds: 60, ..self.port(name, every_seconds) }
    }

    pub fn set(&mut self, owner: usize, definition: &Definition) {
        let ping = definition.is_job().then(|| definition.name.clone());
        let id = MonitorId::new(&key(owner), &definition.name);
        self.boards[owner].secrets.insert(id, Secrets { ping, ..Secrets::default() });
        self.write(owner, MonitorRecord::Set(definition.clone()).to_text());
    }

    pub fn write(&mut self, board: usize, text: String) {
        self.boards[board].last_number += 1;
        let number = self.boards[board].last_number;
        self.input(board, |monitors, now| monitors.on_own_record(now, number, &text));
        self.boards[board].unsealed.push((number, text));
    }

    pub fn ping(&mut self, board: usize, secret: &str, signal: JobSignal) {
        self.input(board, |monitors, now| assert!(monitors.on_ping(now, secret, signal)));
    }

    /// Sends a frame to all peers of a board, past its monitors.
    pub fn broadcast(&mut self, from: usize, frame: &[u8]) {
        for peer in self.network.peers_of(from).into_values() {
            self.network.send(self.now, from, peer, frame.to_vec());
        }
    }

    /// What a board shows about a monitor.
    pub fn show(&self, board: usize, owner: usize, name: &str) -> Option<MonitorDocument> {
        let view = self.boards[board].process.as_ref()?.monitors.view(self.clock(board), &name_of);
        view.describe(&MonitorId::new(&key(owner), name), HistoryDepth::Full)
    }

    pub fn power_off(&mut self, board: usize) {
        self.boards[board].last_run.end = self.clock(board);
        self.boards[board].process = None;
        self.boards[board].failures.push(self.now);
        self.network.on_power_cut(board);
    }

    pub fn cut_line(&mut self, board: usize) {
        self.boards[board].is_line_dead = true;
        self.boards[board].failures.push(self.now);
    }

    pub fn power_on(&mut self, index: usize) {
        let (now, board) = (self.clock(index), &mut self.boards[index]);
        let mut monitors = Monitors::new(key(index), now);
        for (writer, number, text) in &self.chain {
            monitors.on_sealed_record(key(*writer), *number, text);
        }
        for (number, text) in &board.unsealed {
            monitors.on_own_record(now, *number, text);
        }
        let saved = SavedState::decode(&board.saved.encode()).expect("it is whole");
        let history = SavedHistory::decode(&board.history.encode()).expect("it is whole");
        monitors.restore(now, saved, history, &board.last_run);
        board.history = monitors.history_to_save();
        board.last_run.start = now;
        let (step_at, sealed_count) = (self.now, self.chain.len());
        board.process = Some(Process {
            monitors,
            step_at,
            line: OwnLine::untested(now),
            line_test_at: None,
            sealed_count,
            tasks: Vec::new(),
        });
    }

    pub fn run(&mut self, ms: u64) {
        let end = self.now + ms;
        while self.now < end {
            self.now = self.next_event_at().clamp(self.now + 1, end);
            let arrivals = self.network.advance(self.now, |it| self.boards[it].is_online());
            for Arrival { from, to, peer, frame } in arrivals {
                self.input(to, |monitors, now| monitors.on_frame(now, (peer, key(from)), &frame));
            }
            if self.now.is_multiple_of(SEAL_INTERVAL_MS) {
                self.seal();
            }
            (0..self.boards.len()).for_each(|board| self.run_board(board));
        }
    }

    /// Runs for a drawn time, so that what follows falls anywhere in a turn.
    pub fn run_between(&mut self, min_ms: u64, max_ms: u64) {
        let ms = min_ms + self.rng.below(max_ms - min_ms);
        self.run(ms);
    }

    /// When something is next due. Connections and the chain are looked at with each tick.
    fn next_event_at(&self) -> u64 {
        let processes = self.boards.iter().filter_map(|board| board.process.as_ref());
        let due = processes.map(|it| it.tasks.iter().map(|task| task.0).fold(it.step_at, u64::min));
        let next_tick = (self.now + 1).next_multiple_of(self.tick_ms);
        due.chain(self.network.next_arrival_at()).fold(next_tick, u64::min)
    }

    fn input(&mut self, board: usize, give: impl FnOnce(&mut Monitors, Timestamp)) {
        let now = self.clock(board);
        if let Some(process) = &mut self.boards[board].process {
            give(&mut process.monitors, now);
            process.step_at = process.step_at.min(self.now + 50);
        }
    }

    fn seal(&mut self) {
        let count = self.boards.len();
        let online: Vec<_> = (0..count).filter(|it| self.boards[*it].is_online()).collect();
        if 3 * online.len() > 2 * count {
            for writer in online.iter().copied() {
                let records = self.boards[writer].unsealed.drain(..);
                self.chain.extend(records.map(|(number, text)| (writer, number, text)));
            }
        }
        for board in online {
            let process = self.boards[board].process.as_mut().expect("it is online");
            let known = std::mem::replace(&mut process.sealed_count, self.chain.len());
            for index in known..self.chain.len() {
                let (writer, number, text) = self.chain[index].clone();
                self.input(board, |it, _| it.on_sealed_record(key(writer), number, &text));
            }
        }
    }

    fn run_board(&mut self, index: usize) {
        let (now, board) = (self.now, &mut self.boards[index]);
        let Some(process) = &mut board.process else { return };
        if now % HISTORY_SAVE_INTERVAL_MS == 0 {
            board.history = process.monitors.history_to_save();
        }
        if let Some(due) = process.tasks.iter().position(|(at, _)| *at <= now) {
            let (_, task) = process.tasks.remove(due);
            self.finish_task(index, task);
        }
        let process = self.boards[index].process.as_mut().expect("it runs");
        if now >= process.step_at {
            process.step_at = now + self.tick_ms;
            if !process.monitors.is_idle() {
                self.step(index);
            }
        }
    }

    /// The node's test of its line. It takes a second if the line works, and 35 s if it is dead.
    fn test_line(&mut self, index: usize) -> OwnLine {
        let (now, board) = (self.clock(index), &mut self.boards[index]);
        if board.is_line_untestable {
            return OwnLine::untested(now);
        }
        let Process { monitors, line, line_test_at, .. } = board.process.as_mut().expect("it runs");
        line.is_testable = true;
        line.cleared_until = line.cleared_until.min(now);
        match line_test_at.map(|at| self.now - at) {
            None => *line_test_at = monitors.line_evidence().doubt_at.map(|_| self.now),
            Some(ms) if board.is_line_dead => {
                (line.is_down, line.void_until) = (ms >= 35 * SECOND, now)
            }
            Some(_) => (line.is_down, line.cleared_until, *line_test_at) = (false, now, None),
        }
        *line
    }

    fn step(&mut self, index: usize) {
        let line = self.test_line(index);
        let owners = self.boards.iter().enumerate();
        let owners = owners.filter(|(owner, it)| *owner == index || it.watchers.contains(&index));
        let entrusted = |owner: &Board| WatcherAssignment {
            watchers: owner.watchers.iter().copied().map(key).collect(),
            ..WatcherAssignment::default()
        };
        let peers = self.network.peers_of(index).into_iter();
        let node = Surroundings {
            member_count: self.boards.len(),
            connected: peers.map(|(board, peer)| (key(board), peer)).collect(),
            has_worker: true,
            probes_for_others: true,
            recipients: owners.map(|(owner, board)| (key(owner), entrusted(board))).collect(),
            own_ips: Vec::new(),
            line,
            name_of: &name_of,
            zone_of: &|_| self.zone.clone(),
            find_zone: &|name| (name == "Europe/Berlin").then(berlin),
        };
        let now = self.clock(index);
        let board = &mut self.boards[index];
        let monitors = &mut board.process.as_mut().expect("it runs").monitors;
        let effects = monitors.step(now, &node, &board.secrets);
        let state = monitors.state_to_save();
        board.save_count += usize::from(state != board.saved);
        board.saved = state;
        if let Some((text, count)) = monitors.next_incident_record() {
            monitors.on_reports_written(count);
            self.write(index, text);
        }
        for (peer, frame) in effects.frames {
            self.network.send(self.now, index, peer, frame);
        }
        effects.work.probes.iter().for_each(|probe| self.start_probe(index, probe));
        for alert in effects.work.alerts {
            let delay_ms = 200 + self.rng.below(800);
            self.add_task(index, delay_ms, WorkerTask::Send(alert));
        }
    }

    fn start_probe(&mut self, index: usize, probe: &Probe) {
        let (board, host) = (&self.boards[index], probe.check.host().expect("it is no job"));
        let is_unreachable =
            probe.scope != Scope::Any && (board.is_line_dead || board.is_route_dead);
        let problem = match is_unreachable {
            true => Some([TargetError::Timeout, TargetError::Unreachable][self.rng.index(2)]),
            false => self.dead_hosts.get(&host).copied(),
        };
        let outcome = board.lie.or(problem.map(Outcome::Down)).unwrap_or(UP);
        let delay_ms = match outcome {
            Outcome::Down(TargetError::Timeout) => probe.timeout_ms,
            _ => 30 + self.rng.below(300),
        };
        self.probes.push((self.now, index, host));
        self.add_task(index, delay_ms, WorkerTask::ReportOutcome(probe.ticket, outcome));
    }

    fn add_task(&mut self, board: usize, delay_ms: u64, task: WorkerTask) {
        let process = self.boards[board].process.as_mut().expect("it runs");
        process.tasks.push((self.now + delay_ms, task));
    }

    fn finish_task(&mut self, board: usize, task: WorkerTask) {
        match task {
            WorkerTask::ReportOutcome(ticket, outcome) => {
                self.input(board, |monitors, now| monitors.on_outcome(now, ticket, outcome));
            }
            WorkerTask::ReportDelivery(ticket, delivery) => {
                self.input(board, |monitors, now| monitors.on_delivery(now, ticket, delivery));
            }
            WorkerTask::Send(alert) if self.boards[board].is_line_dead => {
                let report = WorkerTask::ReportDelivery(alert.ticket, Delivery::Failed);
                let delay_ms = self.rng.below(20 * SECOND);
                self.add_task(board, delay_ms, report);
            }
            WorkerTask::Send(Alert { ticket, text, .. }) => {
                let absent = (0..self.boards.len()).filter(|it| !self.boards[*it].is_online());
                let absent = absent.collect();
                if !self.boards[board].drops_alerts {
                    self.messages.push(Message { at: self.now, sender: board, absent, text });
                }
                self.add_task(board, 100, WorkerTask::ReportDelivery(ticket, Delivery::Sent));
            }
        }
    }
}

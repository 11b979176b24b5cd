//! Runs a devnet: starts its nodes, waits until they are ready, follows the rounds, and sums up
//! when it ends.

use std::io;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Duration;

use async_signal::{Signal, Signals};
use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::network::Source;
use hypernode_core::types::point::Point;
use hypernode_node::api_types::HeaderDocument;
use hypernode_node::disk::tokens::TokenFile;
use hypernode_node::host::clock::SystemClock;
use smol::Timer;
use smol::channel::Receiver;
use smol::future::FutureExt;
use smol::stream::StreamExt;

use super::directory::Directory;
use super::files::{DevnetFiles, Kind, NEWCOMER, NetworkOptions};
use super::ledger::{LEDGER_FILE, Miner};
use super::newcomer::Newcomer;
use super::node_processes::{NodeProcesses, ProcessState};
use super::observations::{Observations, Summary, common_tip};
use super::payer;
use super::poll::{self, PollResult};
use super::view::{DevnetView, FrameInput, pasteable_command};

/// The time that nodes get to start before round 0, to which `STARTUP_MS_PER_NODE` is added for
/// each.
const STARTUP_BASE_MS: u64 = 1_500;
const STARTUP_MS_PER_NODE: u64 = 100;
/// Nodes must be ready this long before round 0, so that they can connect to each other.
const READY_BEFORE_ORIGIN_MS: u64 = 500;
/// How often a new devnet is started before giving up. Each attempt doubles the time to start.
const START_ATTEMPTS_MAX: u32 = 4;
/// Time that the nodes of a kept devnet get to answer.
const FIRST_ANSWER_TIMEOUT_MS: u64 = 30_000;
/// The commands to try are held back until the devnet is ready, but no longer than this.
const HINTS_DELAY_MS_MAX: u64 = 10_000;
/// Time that nodes get to agree on a tip when the devnet ends. On a busy machine a
/// fork can last a few slots.
const TIP_AGREEMENT_TIMEOUT_MS: u64 = 5_000;
/// Nodes are polled eight times in a slot, and at least at this interval.
const POLL_MS_MAX: u64 = 1_000;
/// The time between two frames of the display.
const REDRAW_INTERVAL_MS: u64 = 125;

/// A running devnet, with its processes, pollers and display.
pub struct Runner {
    files: DevnetFiles,
    processes: NodeProcesses,
    observed: Observations,
    view: DevnetView,
    answers: Receiver<PollResult>,
    signals: Signals,
    clock: SystemClock,
    process_states: Vec<ProcessState>,
    miner: Option<Miner>,
    newcomer: Option<Newcomer>,
    /// The socket of a reader and the ledger, if this devnet is to pay rewards.
    payments: Option<(PathBuf, PathBuf)>,
    options: RunOptions,
    /// Whether all nodes have answered in time, so that this devnet will not be made anew.
    has_started: bool,
    is_ready: bool,
    is_interrupted: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct RunOptions {
    pub json: bool,
    /// Whether we mine on its PoW ledger, where it has one.
    pub mining: bool,
    /// Whether each node writes a sample record in every round.
    pub records: bool,
    /// Whether each node answers the clients of etcd.
    pub etcd: bool,
    /// Whether this build has the key-value store.
    pub has_store: bool,
}

/// Why waiting ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wakeup {
    /// The time for one frame has passed.
    Elapsed,
    /// A signal has arrived, or the output was closed.
    Interrupted,
}

impl Runner {
    /// Makes a devnet, and starts its nodes.
    pub fn start_new(
        directory: &Directory,
        network: NetworkOptions,
        options: RunOptions,
    ) -> Result<Runner, CommandError> {
        let clock = SystemClock::start();
        // Round 0 must start when all nodes answer. The network file holds the origin, so it is
        // chosen before they start. When they are late, everything is made again with more time.
        let start_ms = STARTUP_BASE_MS + STARTUP_MS_PER_NODE * u64::from(network.nodes);
        for attempt in 0..START_ATTEMPTS_MAX {
            let wait_ms = (start_ms << attempt) + READY_BEFORE_ORIGIN_MS;
            let origin = Timestamp((clock.now().wall.0 + wait_ms).next_multiple_of(1000));
            let files = DevnetFiles::make(directory, network, origin)?;
            let mut runner = Runner::new(directory, files, options)?;
            if runner.wait_for_answers(Timestamp(origin.0 - READY_BEFORE_ORIGIN_MS))? {
                return Ok(runner);
            }
        }
        let message = "the nodes are not ready in time: this machine is too busy for so many";
        Err(CommandError::new(Exit::Later, "not_ready", message)
            .action("try fewer nodes; their logs are node-K/node.log"))
    }

    /// Starts the nodes of an existing devnet.
    pub fn start_existing(
        directory: &Directory,
        files: DevnetFiles,
        options: RunOptions,
    ) -> Result<Runner, CommandError> {
        let mut runner = Runner::new(directory, files, options)?;
        let deadline = runner.now().plus(FIRST_ANSWER_TIMEOUT_MS);
        if !runner.wait_for_answers(deadline)? {
            return Err(CommandError::new(Exit::Failed, "not_ready", "not all nodes answer")
                .action("see their logs, node-K/node.log"));
        }
        Ok(runner)
    }

    /// Runs the devnet for `rounds`, or until it is interrupted, and stops the nodes. Returns the
    /// summary, and whether all live nodes share one tip.
    pub fn run(&mut self, rounds: Option<u64>) -> Result<(Summary, bool), CommandError> {
        self.has_started = true;
        self.view.print_title();
        self.view.add_hints(&self.page_hints());
        if let Some((reader, ledger)) = self.payments.take() {
            // If the payer cannot start, the devnet runs without payouts.
            let _ = payer::start(reader, ledger);
        }

        let clock = self.files.network.clock;
        let first_round = clock.at(self.now()).map_or(Round(0), |(round, _)| round);
        let last_round = rounds.map(|rounds| Round(first_round.0 + rounds - 1));
        // The last round if the run has reached its end, and `None` if it was interrupted.
        let finished = loop {
            if last_round.is_some_and(|round| clock.is_finished(round, self.now())) {
                break last_round;
            }
            self.announce_readiness();
            if self.is_interrupted || self.wait_and_redraw() == Wakeup::Interrupted {
                break None;
            }
        };

        // The nodes have from `since` to `until` to show the same tip.
        let (rounds, since, until) = match finished {
            Some(last) => {
                let forged_until = clock.end_of_forging(last);
                let end = clock.start_of(last.next(), Slot(0));
                let wait_ms = TIP_AGREEMENT_TIMEOUT_MS.max(end.since(forged_until));
                (last.0 - first_round.0 + 1, forged_until, self.now().plus(wait_ms))
            }
            // After an interruption only the completed rounds count.
            None => {
                let rounds = clock.at(self.now()).map_or(0, |(round, _)| round.0 - first_round.0);
                (rounds, self.now(), self.now().plus(TIP_AGREEMENT_TIMEOUT_MS))
            }
        };
        let tips = self.wait_for_matching_tips(since, until);
        if let Some(last) = finished {
            self.wait_until_sealed(last);
        }

        let agreed = self.live_nodes_share_tip(&tips);
        let chain = self.fetch_most_common_chain(&tips, first_round.next())?;
        let summary = self.observed.summarise(first_round, rounds, &chain, &tips);
        self.processes.stop();
        Ok((summary, agreed))
    }

    fn new(
        directory: &Directory,
        files: DevnetFiles,
        options: RunOptions,
    ) -> Result<Runner, CommandError> {
        // Catch signals before starting any node, so that the nodes are always stopped with us.
        let signals = Signals::new([Signal::Int, Signal::Term, Signal::Hup, Signal::Quit]);
        let signals = signals.map_err(system_failure)?;

        let clock = SystemClock::start();
        let ledger = directory.path().join(LEDGER_FILE);
        let is_coin = files.kind == Kind::Coin;
        let newcomer =
            if is_coin { Some(Newcomer::open(&ledger, &files, clock.now().wall)?) } else { None };
        let miner = match files.network.source {
            Source::Ledger if options.mining => Some(Miner::open(&ledger, &files.network)?),
            Source::Ledger | Source::Members => None,
        };

        let processes = NodeProcesses::start(&files.nodes, options.etcd)?;
        let pause = Duration::from_millis(POLL_MS_MAX.min(files.network.clock.slot_ms / 8));
        let sockets = files.nodes.iter().map(|node| node.socket()).collect();
        let answers =
            poll::start(sockets, pause, options.records && !is_coin).map_err(system_failure)?;

        // The hints name a node that the user may stop, usually the second. In a coin's devnet that
        // one is a reader, so they name the last, which is an ordinary member.
        let victim = if is_coin { files.nodes.len() - 1 } else { files.nodes.len().min(2) - 1 };
        let hints = hints(&files, options, victim, processes.id(victim));
        let view = DevnetView::new(&files, options.json, hints).map_err(system_failure)?;

        let payments = match files.nodes.get(NEWCOMER + 1) {
            Some(reader) if is_coin && options.mining => Some((reader.socket(), ledger)),
            _ => None,
        };
        Ok(Runner {
            payments,
            observed: Observations::new(&files),
            view,
            process_states: vec![ProcessState::Running; files.nodes.len()],
            processes,
            files,
            answers,
            signals,
            clock,
            miner,
            newcomer,
            options,
            has_started: false,
            is_ready: false,
            is_interrupted: false,
        })
    }

    /// How to open the page. These hints come last, so that they stay in sight on a small terminal.
    fn page_hints(&self) -> String {
        let node = &self.files.nodes[0];
        let page = format!("the page: http://{}/", node.http());
        if self.files.kind == Kind::Coin
            && let Ok(token) = TokenFile::in_dir(&node.data_dir()).add_login(self.now())
        {
            return format!("{page}#token={token}\n");
        }
        let command = pasteable_command("page --api", &node.socket());
        format!("{page}\nlog in there: {command}\n")
    }

    /// Says when the devnet is ready, and prints the commands to try as soon as they work. The
    /// members of an older devnet may first have to vote on their rules. That takes several rounds,
    /// so in that case the commands are printed before the devnet is ready.
    fn announce_readiness(&mut self) {
        if self.is_ready {
            return;
        }
        let has_pace = self.observed.has_pace();
        let has_ledger = self.files.network.source == Source::Ledger;
        self.is_ready = (has_pace || has_ledger)
            && self.observed.are_nodes_up_to_date()
            && (!self.options.etcd || self.are_etcd_ports_open());
        if self.is_ready || !has_pace || self.clock.now().mono.0 >= HINTS_DELAY_MS_MAX {
            self.view.print_hints_once();
            let line = if self.is_ready {
                if self.files.kind == Kind::Coin {
                    "ready"
                } else if has_pace {
                    "ready: a write is final at once"
                } else {
                    "ready: a write is final at the end of its round"
                }
            } else if has_pace || has_ledger {
                "starting: the nodes connect, and wait for a block"
            } else {
                "starting: the members vote on their rules first"
            };
            self.view.show_readiness(line);
        }
    }

    fn are_etcd_ports_open(&self) -> bool {
        let mut endpoints = self.files.nodes.iter().map(|node| node.etcd());
        endpoints.all(|endpoint| TcpStream::connect((endpoint.ip, endpoint.port)).is_ok())
    }

    fn now(&self) -> Timestamp {
        self.clock.now().wall
    }

    /// Whether all nodes answer before `deadline`.
    fn wait_for_answers(&mut self, deadline: Timestamp) -> Result<bool, CommandError> {
        while !self.observed.all_nodes_answered() {
            if self.now() >= deadline {
                return Ok(false);
            }
            if self.wait_and_redraw() == Wakeup::Interrupted {
                // A script may have used a node before our first poll, and expects the summary.
                self.is_interrupted = true;
                if self.now() >= self.files.network.clock.origin {
                    break;
                }
                let message = "asked to end before the nodes were ready";
                return Err(CommandError::new(Exit::Failed, "interrupted", message)
                    .action("nothing is left running: start it again"));
            }
            let ended = self
                .process_states
                .iter()
                .position(|state| matches!(state, ProcessState::Ended(_)));
            if let Some(node) = ended {
                return Err(self.exit_failure(node));
            }
        }
        Ok(true)
    }

    fn exit_failure(&self, node: usize) -> CommandError {
        let member = &self.files.nodes[node];
        let log = std::fs::read_to_string(member.log()).unwrap_or_default();
        let last_line = log.lines().last().unwrap_or("it said nothing").to_owned();
        let message = format!("{}: {}: {last_line}", member.name, self.process_states[node]);
        CommandError::new(Exit::Failed, "node_ended", message)
            .action(format!("see {}", member.log().display()))
    }

    /// Waits for one frame or a signal, then processes the nodes' answers and redraws.
    fn wait_and_redraw(&mut self) -> Wakeup {
        let signals = &mut self.signals;
        let stop = async {
            match signals.next().await {
                Some(_) => Wakeup::Interrupted,
                None => smol::future::pending().await,
            }
        };
        let pause = async {
            Timer::after(Duration::from_millis(REDRAW_INTERVAL_MS)).await;
            Wakeup::Elapsed
        };
        let wakeup = smol::block_on(stop.or(pause));

        while let Ok(answer) = self.answers.try_recv() {
            let news = self.observed.observe(answer);
            self.view.print_news(&news, &self.observed);
            let now = self.now();
            let board = self.observed.holder(NEWCOMER);
            if self.has_started
                && let Some(newcomer) = &mut self.newcomer
                && let Some(line) = newcomer.advance(now, board, &news.blocks)
            {
                self.view.add_to_story(line);
            }
        }
        self.view.print_missing_voters(&self.observed);

        let now = self.now();
        if let Some(miner) = &mut self.miner {
            miner.mine_if_due(now);
        }
        self.update_process_states();

        let clock = self.files.network.clock;
        let snapshot =
            FrameInput { now: self.clock.now().wall, clock, process_states: &self.process_states };
        self.view.draw(&snapshot, &self.observed);

        // Stop if the output is closed (`| head`), unless a JSON summary is still expected.
        if self.view.is_closed() && !self.options.json { Wakeup::Interrupted } else { wakeup }
    }

    fn update_process_states(&mut self) {
        for node in 0..self.process_states.len() {
            let state = self.processes.state(node);
            if state != self.process_states[node] {
                self.view.print_state_change(&self.files.nodes[node], state);
                self.process_states[node] = state;
            }
        }
    }

    /// Waits until all live nodes share one tip, but not beyond `until`. Returns each node's tip,
    /// if the node has reported it at `since` or later.
    fn wait_for_matching_tips(&mut self, since: Timestamp, until: Timestamp) -> Vec<Option<Point>> {
        loop {
            let tips: Vec<Option<Point>> = (0..self.process_states.len())
                .map(|node| match self.process_states[node] {
                    ProcessState::Stopped => None,
                    // An exited node may have been restarted by hand.
                    ProcessState::Running | ProcessState::Ended(_) => {
                        self.observed.tip(node, since)
                    }
                })
                .collect();
            if self.live_nodes_share_tip(&tips) || self.now() >= until {
                return tips;
            }
            self.wait_and_redraw();
        }
    }

    /// Waits for a round's seal, for at most a slot and one more poll after forging has ended.
    fn wait_until_sealed(&mut self, round: Round) {
        let clock = self.files.network.clock;
        let until = clock.end_of_forging(round).plus(clock.slot_ms + POLL_MS_MAX);
        while !self.observed.seals().is_sealed(round) && self.now() < until {
            if self.wait_and_redraw() == Wakeup::Interrupted {
                return;
            }
        }
    }

    /// Whether there are living nodes, and all of them share one tip.
    fn live_nodes_share_tip(&self, tips: &[Option<Point>]) -> bool {
        let Some(common) = common_tip(tips) else { return false };
        (0..tips.len()).all(|node| match (tips[node], self.process_states[node]) {
            (Some(tip), _) => tip == common,
            (None, ProcessState::Running) => false,
            (None, ProcessState::Stopped) => true,
            // A node that was restarted by hand still answers, so wait for its tip.
            (None, ProcessState::Ended(_)) => self.observed.status(node).is_none(),
        })
    }

    /// Fetches the headers of the most common chain, from round `from` on.
    fn fetch_most_common_chain(
        &self,
        tips: &[Option<Point>],
        from: Round,
    ) -> Result<Vec<HeaderDocument>, CommandError> {
        let Some(tip) = common_tip(tips) else { return Ok(Vec::new()) };
        let holder = tips.iter().position(|held| *held == Some(tip)).unwrap_or(0);
        let member = &self.files.nodes[holder];
        poll::fetch_best_chain(&member.socket(), tip, from).map_err(|error| {
            let message = format!("{} does not tell its chain", member.name);
            CommandError::new(Exit::Failed, "chain", message)
                .with_cause(&error)
                .action(format!("look at {}", member.log().display()))
        })
    }
}

fn system_failure(error: io::Error) -> CommandError {
    CommandError::new(Exit::Failed, "system", "the system gives no signals or threads")
        .with_cause(&error)
        .action("end other programs")
}

/// The commands to try, one on each line. `victim` is the node to end, which has `process_id`.
fn hints(files: &DevnetFiles, options: RunOptions, victim: usize, process_id: u32) -> String {
    let node = &files.nodes[0];
    let command = |words| pasteable_command(&format!("{words} --api"), &node.socket());

    let mut hints = format!("ask a node: {}\n", command("status"));
    // A coin's devnet needs the room for its story.
    if files.kind != Kind::Coin {
        hints += &format!("read what members write: {}\n", command("read --follow"));
        hints += &format!("write something: {} hello\n", command("write"));
    }
    if options.has_store && files.network.source == Source::Members {
        hints += &format!("store a value: {} door open\n", command("kv put"));
    }
    if options.etcd {
        hints += &format!("put a key: etcdctl --endpoints {} put door open\n", node.etcd());
    }
    // A pattern for `pkill` would also match an editor, or the nodes of another devnet.
    hints += &format!("end a node: kill -9 {process_id}  # {}\n", files.nodes[victim].name);
    hints
}

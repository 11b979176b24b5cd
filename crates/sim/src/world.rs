//! The world: virtual time, the hosts in it, and the driver of each, which does what the shell does
//! for a real node.
//!
//! One event goes in, its outputs happen in order, then comes the next event. Times are virtual
//! milliseconds from the start of the world.

mod controls;
mod cut;
mod driver;
mod injection;
mod link;
mod mining;
mod operator;
mod relay;
mod restraint;
mod submit;
mod vote_crash;
mod watch;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use hypernode_core::contract::discovery::{DialError, Discovery};
use hypernode_core::contract::event::{Answer, Blame, Input, PeerId, RequestId};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::status::Status;
use hypernode_core::report::facts::Facts;
use hypernode_core::report::health::Verdict;
use hypernode_core::report::judge::judge;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostName;
use hypernode_core::types::message::relay::Ticket;
use hypernode_core::types::network::{PACE_MS, Setting};
use hypernode_core::types::point::Point;
use hypernode_core::types::rng::Rng;

use super::alarms::AlertChecker;
use super::byzantine::{Byzantine, Coalition};
use super::checks::InvariantChecker;
use super::clock::HostClock;
use super::faults::{Fault, FaultKind};
use super::host::Host;
use super::ledger::Ledger;
use super::network::{Frame, Net, Process};
use super::participants::Participants;
use super::queue::{DueItem, Queue};
use super::router::NatHoles;
use super::script::{EventObserver, HostView, Script, ScriptContext};
use super::trace::Trace;
use super::traffic::Traffic;
use super::watch_client::WatchClient;
use controls::VoteDropRule;
use cut::VotePartition;
use link::ConnectionOrigin;
use relay::{IssuedRelayTicket, TicketHolder};
use vote_crash::VoteCrash;

/// Something that is scheduled to happen at a virtual time.
pub(crate) enum Task {
    /// A host's process starts, unless it was started or ended since this was scheduled.
    Start(Process),
    /// The dialling end of a connection finishes its handshake.
    Open { peer: PeerId, origin: ConnectionOrigin },
    /// The accepting end of a connection finishes its handshake.
    Accept { peer: PeerId, origin: ConnectionOrigin },
    /// Nothing has answered a dial from the listening port.
    PunchFailed { process: Process, endpoint: Endpoint },
    /// A ticket arrives at a relay.
    ShowTicket { relay: usize, ticket: Ticket, holder: TicketHolder },
    /// A node learns that its dial has failed.
    DialFailed { process: Process, endpoint: Endpoint, why: DialError },
    /// The name server answers.
    Resolved { host: usize, name: HostName },
    /// A frame reaches one end of a connection.
    Arrive { peer: PeerId, frame: Frame },
    /// One end of a connection learns that it is closed.
    ConnectionLost { peer: PeerId, fault: Blame },
    /// A connection times out if it is still cut.
    TimeOut { peer: PeerId },
    /// The fault with this index in the plan begins.
    FaultStarts(usize),
    /// The fault with this index in the plan ends.
    FaultEnds(usize),
    /// The moment of the `VoteCrash` fault with this index in the plan has come.
    CrashVoters(usize),
    /// The faulty phase is over.
    Heal,
    /// A Byzantine host or a stranger may send an unsolicited message.
    SendUnsolicited(usize),
    /// A colluding host takes part in a fork attack.
    ForkAttack(usize),
    /// A client submits reports on the tests of this round. `draw` decides the host and the
    /// outcomes.
    Submit { round: Round, draw: u64 },
    /// The operator of a host votes for a value of a parameter.
    VoteOnSetting { host: usize, round: Round, setting: Setting },
    /// The operator of a host votes for the switch, as soon as its node has rules 2.
    VoteOnSwitch(usize),
    /// All hosts lose their power for a moment.
    Blackout,
    /// The operator of a host votes for a change that disturbs no run.
    Vote { host: usize, round: Round, draw: u64 },
    /// Clients of a host write records.
    Write { host: usize, round: Round, count: usize },
    /// `hypernode watch` on a host polls its node.
    Watch(usize),
    /// Operators repair what nodes cannot recover from by themselves.
    RecoverByOperators,
    /// The PoW ledger gets a block.
    Mine { interval_ms: u64 },
    /// The periodic checks run.
    Inspect,
    /// A host held a better chain than its tip `than`, and must have switched by now.
    CheckTipSwitched { process: Process, than: Point },
}

/// A simulated network: its hosts, their connections, and virtual time.
pub(crate) struct World {
    pub participants: Rc<Participants>,
    pub hosts: Vec<Host>,
    pub net: Net,
    /// The PoW ledger. It has no blocks until `start_mining` is called.
    pub ledger: Ledger,
    nat_holes: NatHoles,
    relay_tickets: BTreeMap<Ticket, IssuedRelayTicket>,
    pub checks: InvariantChecker,
    /// Tracks no member until `start_watch_clients` is called.
    pub alarms: AlertChecker,
    clients: Vec<WatchClient>,
    pub traffic: Vec<Traffic>,
    pub now: u64,
    start: Timestamp,
    pub plan: Vec<Fault>,
    pub(super) queue: Queue<Task>,
    pub trace: Trace,
    rng: Rng,
    frame_count: u64,
    request_rounds: Vec<Round>,
    /// The answer to the request of `request_blocking`.
    blocking_answer: Option<Answer>,
    /// The text of each write request.
    write_request_texts: BTreeMap<RequestId, String>,
    coalition: Rc<Coalition>,
    /// Whether the Byzantine hosts behave at present, because they have too many of the votes.
    are_byzantine_restrained: bool,
    /// The partitions that wait for a voting step, or were triggered by one and still last.
    vote_partitions: Vec<VotePartition>,
    /// The crashes that wait for a moment of the voting. They happen one after the other.
    vote_crashes: Vec<VoteCrash>,
    /// The votes that a scenario drops.
    vote_drop_rules: Vec<VoteDropRule>,
    /// The votes that `vote_drop_rules` has dropped, or that were in flight on a lost connection.
    pub votes_lost: u64,
    /// When the operators have restarted all hosts at once, to list a checkpoint.
    pub all_restarted_at: Option<u64>,
    /// Since when the operators see that a voter has lost the prepare quorum of its lock.
    prepare_quorum_lost_since: Option<u64>,
    /// For each host, the start of the current window and the events in it, to detect busy loops.
    busy_loop_counters: Vec<(u64, u32)>,
    /// A scenario's callback, which sees every event.
    pub event_observer: Option<EventObserver>,
    /// The memory limits of every node.
    pub limits: Limits,
    /// Overrides the number of voters from which on nodes ask for votes. `None` keeps the default.
    pub voters_for_polling: Option<usize>,
    /// The addresses that the name server knows.
    pub names: BTreeMap<HostName, Vec<IpAddr>>,
}

impl World {
    /// Creates a world with this fault plan, in which no host runs yet. Virtual time 0 is the wall
    /// time `start`.
    pub(crate) fn new(
        participants: Rc<Participants>,
        plan: Vec<Fault>,
        start: Timestamp,
        mut rng: Rng,
    ) -> World {
        let mut clocks = rng.fork("clocks");
        let mut colluding =
            plan.iter().filter(|fault| fault.kind == FaultKind::Byzantine && fault.amount != 0);
        let keys = colluding.clone().map(|fault| participants.keys[fault.host].clone()).collect();
        let plans_forks = colluding.any(|fault| fault.amount == 2);
        let coalition = Coalition::new(keys, plans_forks);

        let mut hosts = Vec::new();
        for (index, key) in participants.keys.iter().enumerate() {
            let clock = HostClock::new(start, &mut clocks);
            let endpoint = super::participants::endpoint(index);
            let mut host = Host::new(key.clone(), endpoint, clock, rng.fork("host"));
            let is_byzantine =
                plan.iter().any(|fault| fault.host == index && fault.kind.is_byzantine());
            host.honest = index < participants.nodes && !is_byzantine;
            if !host.honest {
                let colludes = coalition.keys.iter().any(|other| other.public() == key.public());
                let coalition = if colludes { coalition.clone() } else { Rc::default() };
                host.byzantine = Some(Byzantine::new(key.clone(), coalition, rng.fork("wrapper")));
            }
            hosts.push(host);
        }

        let mut world = World {
            net: Net::new(hosts.len(), rng.fork("net")),
            nat_holes: NatHoles::default(),
            relay_tickets: BTreeMap::new(),
            checks: InvariantChecker::new(participants.clone(), &hosts),
            alarms: AlertChecker::new(0, 0),
            clients: Vec::new(),
            traffic: hosts.iter().map(|_| Traffic::default()).collect(),
            queue: Queue::new(hosts.len()),
            trace: Trace::default(),
            now: 0,
            start,
            plan,
            frame_count: 0,
            request_rounds: Vec::new(),
            blocking_answer: None,
            write_request_texts: BTreeMap::new(),
            coalition,
            are_byzantine_restrained: false,
            ledger: Ledger::new(participants.clone()),
            vote_partitions: Vec::new(),
            vote_crashes: Vec::new(),
            vote_drop_rules: Vec::new(),
            votes_lost: 0,
            all_restarted_at: None,
            prepare_quorum_lost_since: None,
            busy_loop_counters: vec![(0, 0); hosts.len()],
            event_observer: None,
            limits: Limits::default(),
            voters_for_polling: None,
            names: BTreeMap::new(),
            participants,
            hosts,
            rng,
        };
        world.schedule_faults();
        world
    }

    /// The present round by the true time; nothing before the first.
    pub(crate) fn round(&self) -> Option<Round> {
        self.participants.network.clock.at(self.start.plus(self.now)).map(|(round, _)| round)
    }

    /// The honest hosts, except those that their owners have unplugged.
    pub(crate) fn honest_hosts(&self) -> impl Iterator<Item = usize> {
        (0..self.hosts.len())
            .filter(|host| self.hosts[*host].honest && !self.hosts[*host].is_unplugged)
    }

    /// Makes a host the attacker of a scenario. It follows `script`, and no longer counts as
    /// honest.
    pub(crate) fn make_attacker(&mut self, host: usize, script: Box<dyn Script>) {
        self.hosts[host].honest = false;
        self.hosts[host].script = Some(script);
        self.checks.mark_dishonest(&self.hosts[host].public_key());
    }

    /// Starts a host's process at a time.
    pub(crate) fn start_at(&mut self, host: usize, time: u64) {
        self.hosts[host].should_run = true;
        self.queue.add(time, Task::Start(self.current_process(host)));
    }

    pub(crate) fn schedule_task(&mut self, time: u64, task: Task) {
        self.queue.add(time, task);
    }

    /// Runs all events up to and including `time`. Stops early if there are too many violations.
    pub(crate) fn run_until(&mut self, time: u64) {
        while !self.checks.should_stop() {
            let Some((now, item)) = self.queue.pop(time) else { break };
            self.now = now;
            match item {
                DueItem::Wake(host) => self.deliver(host, Input::Wake, 0),
                DueItem::Task(task) => self.perform_task(task),
            }
        }
        // Advance the time even after stopping early, so that callers that wait for a time do not
        // loop forever.
        self.now = time;
    }

    /// Virtual time of the start of a round, on a perfect clock.
    pub(crate) fn round_start_time(&self, round: u64) -> u64 {
        self.participants.network.clock.start_of(Round(round), Slot(0)).since(self.start)
    }

    /// Virtual time at which the last forging slot of a round is over.
    pub(crate) fn end_of_forging(&self, round: u64) -> u64 {
        let clock = self.participants.network.clock;
        self.round_start_time(round) + clock.slot_ms * u64::from(clock.slots)
    }

    /// Virtual time at which the voting on a round begins (`docs/protocol.md` §3). On a network that
    /// has begun with a pace, that is only after the seal slots, since these can have blocks too.
    pub(crate) fn finish_time(&self, round: u64) -> u64 {
        let settings = self.participants.network.later_parameters_at_genesis();
        let has_pace =
            settings.iter().any(|setting| setting.parameter == PACE_MS && setting.value > 0);
        if has_pace { self.round_start_time(round + 1) } else { self.end_of_forging(round) }
    }

    /// Virtual time by which a network without trouble has sealed all rounds before this one. It is
    /// the start of the round, or a slot later on a network that has begun with a pace.
    pub(crate) fn settled_start_time(&self, round: u64) -> u64 {
        self.finish_time(round - 1) + self.participants.network.clock.slot_ms
    }

    /// The status of a host's node, if it is running.
    pub(crate) fn status(&self, host: usize) -> Option<Status> {
        let host = &self.hosts[host];
        host.node().map(|node| node.status(host.clock.now(self.now)))
    }

    /// The health of a host's node, if it runs.
    pub(crate) fn verdict(&self, host: usize) -> Option<Verdict> {
        let host = &self.hosts[host];
        host.node().map(|node| judge(&Facts::gather(node, host.clock.now(self.now))))
    }

    /// What a host's wrapper sees.
    fn host_view(&self, host: usize) -> HostView<'_> {
        let now = self.hosts[host].clock.now(self.now);
        let disk = &self.hosts[host].disk;
        let oracle = &self.checks.oracle;
        let participants = &self.participants;
        HostView { participants, disk, oracle, net: &self.net, now, time: self.now }
    }

    /// What a host's script sees.
    fn context<'a>(&'a self, host: usize, event: &'a Input) -> ScriptContext<'a> {
        let received = if let Input::Received { peer, message, .. } = event {
            Some((*peer, &**message))
        } else {
            None
        };
        ScriptContext { view: self.host_view(host), ready: self.ready_peers(host), received }
    }

    fn perform_task(&mut self, task: Task) {
        match task {
            Task::Start(Process { host, incarnation }) => self.start_node(host, incarnation),
            Task::Open { peer, origin } => self.open_dialling_end(peer, origin),
            Task::Accept { peer, origin } => self.accept(peer, origin),
            Task::PunchFailed { process, endpoint } => {
                self.on_hole_punch_timeout(process, endpoint)
            }
            Task::ShowTicket { relay, ticket, holder } => {
                self.on_ticket_presented(relay, ticket, holder)
            }
            Task::DialFailed { process, endpoint, why } => {
                if self.current_process(process.host) == process {
                    self.deliver(process.host, Input::DialFailed { endpoint, why }, 0);
                }
            }
            Task::Resolved { host, name } => {
                let ips = self.names.get(&name).cloned().unwrap_or_default();
                self.deliver(host, Input::Discovery(Discovery::Resolved { name, ips }), 0);
            }
            Task::Arrive { peer, frame } => self.on_frame_arrived(peer, frame),
            Task::ConnectionLost { peer, fault } => self.on_connection_lost(peer, fault),
            Task::TimeOut { peer } => self.time_out(peer),
            Task::FaultStarts(index) => self.start_fault(index),
            Task::FaultEnds(index) => self.end_fault(index),
            Task::CrashVoters(index) => self.crash_voters(index),
            Task::Heal => self.end_fault_phase(),
            Task::SendUnsolicited(host) => self.send_unsolicited(host),
            Task::ForkAttack(host) => self.send_fork_attack(host),
            Task::Submit { round, draw } => self.submit_random_reports(round, draw),
            Task::VoteOnSetting { host, round, setting } => {
                self.vote_on_setting(host, round, setting)
            }
            Task::VoteOnSwitch(host) => self.vote_on_switch(host),
            Task::Blackout => self.black_out(),
            Task::Vote { host, round, draw } => self.vote_on_a_detail(host, round, draw),
            Task::Write { host, round, count } => self.write_texts(host, round, count),
            Task::Watch(host) => self.poll_watch_client(host),
            Task::RecoverByOperators => self.recover_by_operators(),
            Task::Mine { interval_ms } => self.mine(interval_ms),
            Task::Inspect => self.check_limits_and_tips(),
            Task::CheckTipSwitched { process, than } => self.check_tip_switched(process, than),
        }
    }

    /// Blames a process that still follows the tip `than`, although it holds a better chain.
    fn check_tip_switched(&mut self, process: Process, than: Point) {
        let Process { host, incarnation } = process;
        let has_same_tip =
            self.hosts[host].incarnation == incarnation && self.checks.tips[host] == than;
        if has_same_tip
            && let Some(better) = self.checks.find_better_tip(host, &self.hosts[host], self.now)
        {
            let worse = self.checks.oracle.describe(&than.hash);
            let better = self.checks.oracle.describe(&better);
            let what = format!("follows {worse} and holds the better {better}");
            self.checks.blame(self.now, host, what);
        }
    }
}

//! The world: virtual time, the hosts in it, and the driver of each, which does what the shell does for a real node.
//!
//! One event goes in, its effects happen in order, then comes the next event. Times are virtual milliseconds from the
//! start of the world.

mod controls;
mod cut;
mod driver;
mod link;
mod operator;
mod relay;
mod submit;
mod trouble;
mod watch;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use hypernode_core::contract::discovery::{DialFailure, Discovery};
use hypernode_core::contract::event::{Answer, Event, Fault as Breach, PeerId, RequestId};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::status::Status;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::extension::relay::Ticket;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostName;
use hypernode_core::types::network::Setting;
use hypernode_core::types::point::Point;
use hypernode_core::types::rng::Rng;

use super::alarms::Alarms;
use super::byzantine::{Byzantine, Ring};
use super::checks::Checks;
use super::clock::HostClock;
use super::faults::{Fault, FaultKind};
use super::host::Host;
use super::host_view::HostView;
use super::network::{Frame, Net};
use super::participants::Participants;
use super::queue::{Next, Queue};
use super::router::Holes;
use super::script::{EventObserver, Scene, Script};
use super::trace::Trace;
use super::traffic::Traffic;
use super::watch_client::WatchClient;

pub use controls::{Loss, Sides};
use cut::StepCut;
use link::Origin;
use relay::{Holder, OpenTicket};

/// What happens by itself, at a time.
pub enum Task {
    /// A host's process starts, unless it has started otherwise since.
    Start {
        host: usize,
        life: u32,
    },
    /// The dialling end of a connection stands.
    Open {
        peer: PeerId,
        origin: Origin,
    },
    /// The accepting end stands.
    Accept {
        peer: PeerId,
        origin: Origin,
    },
    /// Nothing has answered a dial from the listening port.
    PunchFailed {
        host: usize,
        life: u32,
        endpoint: Endpoint,
    },
    /// A ticket arrives at a relay.
    ShowTicket {
        relay: usize,
        ticket: Ticket,
        holder: Holder,
    },
    DialFailed {
        host: usize,
        life: u32,
        endpoint: Endpoint,
        why: DialFailure,
    },
    /// The name server answers.
    Resolved {
        host: usize,
        name: HostName,
    },
    Arrive {
        peer: PeerId,
        frame: Frame,
    },
    /// The other end is gone.
    Gone {
        peer: PeerId,
        fault: Breach,
    },
    /// A cut has lasted long.
    TimeOut {
        peer: PeerId,
    },
    FaultStarts(usize),
    FaultEnds(usize),
    /// The faulty phase is over.
    Heal,
    /// A Byzantine host or a stranger may do something.
    Impulse(usize),
    /// A colluding host does its part.
    Plot(usize),
    /// A client submits reports on the tests of this round. The number decides for which host, and what they say.
    Submit {
        round: Round,
        draw: u64,
    },
    /// The operator of a host votes for a value of a parameter.
    VoteOnSetting {
        host: usize,
        round: Round,
        setting: Setting,
    },
    /// The operator of a host votes on what is talked about in this round.
    Vote {
        host: usize,
        round: Round,
        draw: u64,
    },
    /// Clients of a host have something written.
    Write {
        host: usize,
        round: Round,
        draw: u64,
    },
    /// `hypernode watch` on a host asks its node.
    Watch(usize),
    /// Operators mend what nodes cannot.
    Operate,
    /// The checks that are not bound to an event.
    Inspect,
    /// A host had a better chain than the one it follows.
    Better {
        host: usize,
        life: u32,
        than: Point,
    },
}

/// Hosts, connections, time.
pub struct World {
    pub participants: Rc<Participants>,
    pub hosts: Vec<Host>,
    pub net: Net,
    holes: Holes,
    tickets: BTreeMap<Ticket, OpenTicket>,
    pub checks: Checks,
    /// Both are about nobody until `watch_members` is called.
    pub alarms: Alarms,
    clients: Vec<WatchClient>,
    pub traffic: Vec<Traffic>,
    pub now: u64,
    start: Timestamp,
    pub plan: Vec<Fault>,
    pub(super) queue: Queue<Task>,
    trace: Trace,
    rng: Rng,
    frames: u64,
    requests: Vec<Round>,
    /// The answer to the request of `ask`.
    answer: Option<Answer>,
    /// What each request wants to have written.
    texts: BTreeMap<RequestId, String>,
    /// Who colludes.
    ring: Rc<Ring>,
    /// Cuts that wait for a step of an instance, or have come with it.
    step_cuts: Vec<StepCut>,
    /// Votes that a scenario loses, and how many were lost in all: by it, or on connections that ended.
    pub losses: Vec<Loss>,
    pub votes_lost: u64,
    /// When the operators have restarted all hosts at once, to list a checkpoint.
    pub all_restarted_at: Option<u64>,
    /// Since when the operators see that a voter has lost the prepare quorum of its lock.
    quorum_lost_since: Option<u64>,
    /// Of each host: since when events are counted, and how many there were.
    storms: Vec<(u64, u32)>,
    /// Is shown every event, where a scenario wants that.
    pub event_observer: Option<EventObserver>,
    /// What every node may hold.
    pub limits: Limits,
    /// The addresses that the name server knows.
    pub names: BTreeMap<HostName, Vec<IpAddr>>,
}

impl World {
    /// A world in which nothing runs yet, with what will go wrong in it; its time starts at `start`.
    pub fn new(
        participants: Rc<Participants>,
        plan: Vec<Fault>,
        start: Timestamp,
        mut rng: Rng,
    ) -> World {
        let mut clocks = rng.fork("clocks");
        let colludes = |fault: &&Fault| fault.kind == FaultKind::Byzantine && fault.amount != 0;
        let ring = plan.iter().filter(colludes).map(|fault| participants.keys[fault.host].clone());
        let plots = plan.iter().any(|fault| colludes(&fault) && fault.amount == 2);
        let ring = Ring::new(ring.collect(), plots);
        let hosts: Vec<Host> = participants
            .keys
            .iter()
            .enumerate()
            .map(|(index, key)| {
                let clock = HostClock::new(start, &mut clocks);
                let endpoint = super::participants::endpoint(index);
                let mut host = Host::new(key.clone(), endpoint, clock, rng.fork("host"));
                let habits =
                    plan.iter().any(|fault| fault.host == index && fault.kind.is_byzantine());
                host.honest = index < participants.nodes && !habits;
                let shared = ring.keys.iter().any(|other| other.public() == key.public());
                let ring = if shared { ring.clone() } else { Rc::default() };
                host.byzantine =
                    (!host.honest).then(|| Byzantine::new(key.clone(), ring, rng.fork("wrapper")));
                host
            })
            .collect();
        let mut world = World {
            net: Net::new(hosts.len(), rng.fork("net")),
            holes: Holes::default(),
            tickets: BTreeMap::new(),
            checks: Checks::new(participants.clone(), &hosts),
            alarms: Alarms::new(0, 0),
            clients: Vec::new(),
            traffic: hosts.iter().map(|_| Traffic::default()).collect(),
            queue: Queue::new(hosts.len()),
            trace: Trace::default(),
            now: 0,
            start,
            plan,
            frames: 0,
            requests: Vec::new(),
            answer: None,
            texts: BTreeMap::new(),
            ring,
            step_cuts: Vec::new(),
            losses: Vec::new(),
            votes_lost: 0,
            all_restarted_at: None,
            quorum_lost_since: None,
            storms: vec![(0, 0); hosts.len()],
            event_observer: None,
            limits: Limits::default(),
            names: BTreeMap::new(),
            participants,
            hosts,
            rng,
        };
        world.expect_faults();
        world
    }

    /// The present round by the true time; nothing before the first.
    pub fn round(&self) -> Option<Round> {
        self.participants.network.clock.at(self.start.plus(self.now)).map(|(round, _)| round)
    }

    /// Makes a host the villain of a scenario: it is not honest from the start, and does what the script says.
    pub fn corrupt(&mut self, host: usize, script: Box<dyn Script>) {
        self.hosts[host].honest = false;
        self.hosts[host].script = Some(script);
        self.checks.distrust(&self.hosts[host].public());
    }

    /// Starts a host's process at a time.
    pub fn start_at(&mut self, host: usize, time: u64) {
        self.hosts[host].wanted = true;
        self.queue.add(time, Task::Start { host, life: self.hosts[host].life });
    }

    /// Adds a task.
    pub fn add(&mut self, time: u64, task: Task) {
        self.queue.add(time, task);
    }

    /// Lets everything happen up to and at this time, or until too much is wrong.
    pub fn run_until(&mut self, time: u64) {
        while !self.checks.is_full() {
            let Some((now, next)) = self.queue.pop(time) else { break };
            self.now = now;
            match next {
                Next::Wake(host) => self.deliver(host, Event::Wake, 0),
                Next::Task(task) => self.perform_task(task),
            }
        }
        // Also where too much is wrong to go on: whoever waits for a time is not to wait for ever.
        self.now = time;
    }

    /// Virtual time of the start of a round, on a perfect clock.
    pub fn start_of(&self, round: u64) -> u64 {
        self.participants.network.clock.start_of(Round(round), Slot(0)).since(self.start)
    }

    /// Virtual time at which the last forging slot of a round is over.
    pub fn end_of_forging(&self, round: u64) -> u64 {
        let clock = self.participants.network.clock;
        self.start_of(round) + clock.slot_ms * u64::from(clock.slots)
    }

    /// What a host's node says of itself, when it runs.
    pub fn status(&self, host: usize) -> Option<Status> {
        let host = &self.hosts[host];
        host.node().map(|node| node.status(host.clock.now(self.now)))
    }

    /// The hash of all that has happened.
    pub fn trace_hash(&self) -> Hash {
        self.trace.finish()
    }

    /// Events delivered.
    pub fn events(&self) -> u64 {
        self.trace.events()
    }

    /// What a host's wrapper sees.
    fn view(&self, host: usize) -> HostView<'_> {
        let now = self.hosts[host].clock.now(self.now);
        let (disk, oracle) = (&self.hosts[host].disk, &self.checks.oracle);
        HostView {
            participants: &self.participants,
            disk,
            oracle,
            net: &self.net,
            now,
            time: self.now,
        }
    }

    /// What a host's script sees.
    fn scene(&self, host: usize) -> Scene<'_> {
        Scene { view: self.view(host), ready: self.ready(host) }
    }

    fn perform_task(&mut self, task: Task) {
        match task {
            Task::Start { host, life } => self.start(host, life),
            Task::Open { peer, origin } => self.open(peer, origin),
            Task::Accept { peer, origin } => self.accept(peer, origin),
            Task::PunchFailed { host, life, endpoint } => self.punch_failed(host, life, endpoint),
            Task::ShowTicket { relay, ticket, holder } => self.show_ticket(relay, ticket, holder),
            Task::DialFailed { host, life, endpoint, why } => {
                if self.hosts[host].life == life {
                    self.deliver(host, Event::DialFailed { endpoint, why }, 0);
                }
            }
            Task::Resolved { host, name } => {
                let ips = self.names.get(&name).cloned().unwrap_or_default();
                self.deliver(host, Event::Discovery(Discovery::Resolved { name, ips }), 0);
            }
            Task::Arrive { peer, frame } => self.arrive(peer, frame),
            Task::Gone { peer, fault } => self.gone(peer, fault),
            Task::TimeOut { peer } => self.time_out(peer),
            Task::FaultStarts(index) => self.start_fault(index),
            Task::FaultEnds(index) => self.end_fault(index),
            Task::Heal => self.heal(),
            Task::Impulse(host) => self.impulse(host),
            Task::Plot(host) => self.show_plot(host),
            Task::Submit { round, draw } => self.submit(round, draw),
            Task::VoteOnSetting { host, round, setting } => {
                self.vote_on_setting(host, round, setting)
            }
            Task::Vote { host, round, draw } => self.vote_on_a_name(host, round, draw),
            Task::Write { host, round, draw } => self.write(host, round, draw),
            Task::Watch(host) => self.watch(host),
            Task::Operate => self.operate(),
            Task::Inspect => self.inspect(),
            Task::Better { host, life, than } => {
                let stays = self.hosts[host].life == life && self.checks.tips[host] == than;
                if let Some(better) =
                    self.checks.better_held(host, &self.hosts[host], self.now).filter(|_| stays)
                {
                    let oracle = &self.checks.oracle;
                    let [worse, better] = [than.hash, better].map(|hash| oracle.describe(&hash));
                    let what = format!("follows {worse} and holds the better {better}");
                    self.checks.violation(self.now, Some(host), what);
                }
            }
        }
    }
}

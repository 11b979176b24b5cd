//! Nodes with real databases that run in virtual time, to make a long past quickly. Their
//! directories are those of real nodes, and the past ends at the present. So the program can go on
//! from there.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]
#![allow(clippy::disallowed_methods, reason = "the past ends at the real time")]

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use hypernode::shell::disk::sign_state_file::SignStateFile;
use hypernode::shell::disk::store::Store;
use hypernode::shell::engine::{Engine, Outward, Parts};
use hypernode::shell::http::client;
use hypernode_core::contract::discovery::DialFailure;
use hypernode_core::contract::event::{Event, Fault, PeerId, Request, RequestId, WriteOrder};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::snapshot::{self, Snapshot};
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::{Height, Monotonic, Now, Timestamp};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Network, Profile};
use serde_json::Value;

/// The most nodes in a mesh. The first ones are founders.
pub const NODES: usize = 32;
/// The topic of [`Mesh::call_and_hold_snapshot`].
pub const PROGRAM_TOPIC: &str = "test1:garden";

/// The nodes, and the connections between them.
pub struct Mesh {
    pub network: Rc<Network>,
    pub engines: BTreeMap<usize, Engine>,
    /// The node that newcomers dial.
    pub entry: usize,
    /// Nodes whose commands another program runs.
    pub programs: BTreeMap<usize, PathBuf>,
    folder: tempfile::TempDir,
    endpoints: Vec<Endpoint>,
    /// The virtual time since the network's origin.
    ms: u64,
    /// The node at each end of a connection. The two ends differ in their last bit.
    ends: BTreeMap<u64, usize>,
    events: VecDeque<(usize, Event)>,
    count: u64,
}

/// A process of the program, until it is dropped.
pub struct Running(pub Child);

impl Mesh {
    /// Creates and opens the founders of a network that began `rounds` rounds ago.
    pub fn new(founders: usize, slot_seconds: u64, slots: u64, rounds: u64) -> Mesh {
        Mesh::with_profile(founders, slot_seconds, slots, rounds, None)
    }

    /// One founder, who has switched to rules 2 and has so many rounds left until the present.
    pub fn with_rules_2(rounds: u64) -> Mesh {
        let mut mesh = Mesh::with_profile(1, 10, 2, rounds + 20, Some(Profile::Devnet));
        mesh.pass(20);
        mesh
    }

    fn with_profile(
        founders: usize,
        slot_seconds: u64,
        slots: u64,
        rounds: u64,
        profile: Option<Profile>,
    ) -> Mesh {
        let endpoints: Vec<Endpoint> = (0..NODES).map(|_| unused_endpoint()).collect();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let origin = now - rounds * (slots + 1) * slot_seconds;
        let mut text = format!(
            "name = \"mesh\"\norigin = {origin}\nslot_seconds = {slot_seconds}\nslots = {slots}\n"
        );
        text.insert_str(0, &profile.map(Profile::line).unwrap_or_default());
        text += "seal_slots = 1\nsource = \"members\"\n";
        for (node, endpoint) in endpoints.iter().enumerate().take(founders) {
            text += &format!(
                "[[founders]]\nname = \"n{node}\"\npublic_key = \"{}\"\nendpoint = \"{endpoint}\"\n",
                key(node).public()
            );
        }
        let network =
            Rc::new(Network::parse(&(text + "[constants]\nclock = \"local\"\n")).unwrap());
        // In memory, since each block is flushed.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let (engines, programs, ends, events) = Default::default();
        let mut mesh = Mesh {
            network,
            engines,
            entry: 0,
            programs,
            folder,
            endpoints,
            ms: 0,
            ends,
            events,
            count: 0,
        };
        (0..founders).for_each(|node| mesh.open(node, Keep::All));
        mesh
    }

    /// The directory of a node. It is made at the first call.
    pub fn dir(&self, node: usize) -> PathBuf {
        let dir = self.folder.path().join(node.to_string());
        if fs::create_dir(&dir).is_ok() {
            let file =
                File::options().create_new(true).write(true).mode(0o600).open(dir.join("key.pem"));
            file.unwrap().write_all(key(node).to_pem().as_bytes()).unwrap();
            fs::write(dir.join("network.toml"), self.network.to_toml()).unwrap();
            let (listen, peer) = (self.endpoints[node], self.endpoints[self.entry]);
            let config = format!(
                "network = \"network.toml\"\nkey = \"key.pem\"\nlisten = \"{listen}\"\npeers = \"{peer}\"\ndata_dir = \"data\"\n\
                 sign_dir = \"sign\"\napi_socket = \"api.sock\"\nport_mapping = \"off\"\nlocal_discovery = \"off\"\n"
            );
            fs::write(dir.join("hypernode.toml"), config).unwrap();
            SignStateFile::begin(&dir.join("sign"), self.network.id(), key(node).public()).unwrap();
        }
        dir
    }

    /// Lets a node run in virtual time.
    pub fn open(&mut self, node: usize, keep: Keep) {
        let (dir, id) = (self.dir(node), self.network.id());
        let parts = Parts {
            store: Store::open(&dir.join("data"), id, 1 << 26).unwrap(),
            guard: SignStateFile::open(&dir.join("sign"), id, key(node).public()).unwrap(),
            network: self.network.clone(),
            key: key(node),
            built: Timestamp(0),
            limits: Limits::default(),
            listen: self.endpoints[node],
            public: None,
            entry_points: vec![HostPort::typed(&self.endpoints[self.entry].to_string()).unwrap()],
            contact: None,
            is_metered: false,
        };
        let mut engine = Engine::open(parts, self.now()).unwrap();
        engine.set_keep(keep);
        self.engines.insert(node, engine);
    }

    /// Stops a node.
    pub fn close(&mut self, node: usize) {
        self.engines.remove(&node).unwrap().close().unwrap();
        let ends: Vec<u64> =
            self.ends.iter().filter(|(_, at)| **at == node).map(|(end, _)| *end).collect();
        ends.into_iter().for_each(|end| self.hang_up(end));
    }

    /// The virtual time.
    pub fn now(&self) -> Now {
        Now {
            wall: self.network.clock.origin.plus(self.ms),
            mono: Monotonic(self.ms),
            synchronised: true,
        }
    }

    /// Runs all nodes for `rounds` rounds.
    pub fn pass(&mut self, rounds: u64) {
        let end = self.ms + rounds * self.network.clock.round_ms();
        while self.ms < end {
            self.step_until(end);
        }
    }

    /// One event is handled, or time passes until the next.
    pub fn step(&mut self) {
        self.step_until(u64::MAX);
    }

    fn step_until(&mut self, end: u64) {
        if let Some((node, event)) = self.events.pop_front() {
            return self.handle(node, event);
        }
        let next = self.engines.values().map(|engine| engine.next_wake().0).min().unwrap_or(end);
        self.ms = next.clamp(self.ms + 1, end);
        let due = self.engines.iter().filter(|(_, engine)| engine.next_wake().0 <= self.ms);
        self.events.extend(due.map(|(node, _)| (*node, Event::Wake)));
    }

    /// A node writes a record.
    pub fn write(&mut self, node: usize, content: String) {
        self.write_into(node, "test", content);
    }

    fn write_into(&mut self, node: usize, topic: &str, content: String) {
        let order = WriteOrder { topic: topic.to_owned(), content, number: None, key: None };
        self.ask(node, Request::Write(Box::new(order)));
    }

    /// The only founder writes its call number `calls` of a program that is not there, and then
    /// holds these bytes as its snapshot. Three rounds pass, and then it is agreed. Returns the
    /// file, relative to a node's directory.
    pub fn call_and_hold_snapshot(&mut self, calls: u64, bytes: &[u8]) -> PathBuf {
        self.write_into(0, PROGRAM_TOPIC, format!("call {calls}"));
        self.pass(1);
        let height: Height = self.engines[&0].status(self.now()).unwrap().tip.point.height.next();
        let dir = hypernode_runner::directory("data".as_ref(), PROGRAM_TOPIC);
        let file = hypernode_runner::snapshot_file(&dir, height.0);
        fs::create_dir_all(self.dir(0).join(dir)).unwrap();
        fs::write(self.dir(0).join(&file), bytes).unwrap();
        let (topic, root) = (PROGRAM_TOPIC.to_owned(), Hash(Blake2b::<U32>::digest(bytes).into()));
        let held = Snapshot { topic, height, records: calls, bytes: bytes.len() as u64, root };
        self.write_into(0, snapshot::TOPIC, held.to_text());
        self.pass(2);
        file
    }

    /// All that run vote to admit a node, or to drop it.
    pub fn decide(&mut self, node: usize, is_member: bool) {
        let (member, name) = (
            self.network.address_of(&key(node).public()),
            Name::parse(&format!("n{node}")).unwrap(),
        );
        let decision = if is_member {
            Decision::Admit { member, name, weight: 1 }
        } else {
            Decision::Drop { member }
        };
        for voter in self.engines.keys().copied().collect::<Vec<_>>() {
            self.ask(voter, Request::Vote { decision, is_for: true });
        }
    }

    fn ask(&mut self, node: usize, request: Request) {
        self.count += 1;
        self.handle(node, Event::Request { id: RequestId(self.count), request });
    }

    fn handle(&mut self, node: usize, event: Event) {
        let now = self.now();
        let Some(engine) = self.engines.get_mut(&node) else { return };
        let step = engine.handle(now, event);
        assert!(!step.is_lost, "{:?}", engine.node().err());
        for outward in step.outward {
            match outward {
                Outward::Send { peers, message } => {
                    for peer in peers.into_iter().map(|it| PeerId(it.0 ^ 1)) {
                        let event = Event::Received { peer, message: message.clone(), bytes: 100 };
                        self.events.extend(self.ends.get(&peer.0).map(|to| (*to, event)));
                    }
                }
                Outward::Dial { endpoint } => self.dial(node, endpoint),
                Outward::Close { peer, .. } => self.hang_up(peer.0),
                Outward::Resolve { .. } | Outward::Reply { .. } => {}
            }
        }
    }

    fn dial(&mut self, from: usize, endpoint: Endpoint) {
        let Some(to) = self.engines.keys().copied().find(|node| self.endpoints[*node] == endpoint)
        else {
            return self
                .events
                .push_back((from, Event::DialFailed { endpoint, why: DialFailure::Refused }));
        };
        self.count += 1;
        let channel = hash("channel", &[&self.count.to_be_bytes()]);
        for (node, dialled) in [(from, true), (to, false)] {
            let peer = PeerId(2 * self.count + u64::from(dialled));
            let endpoint = if dialled { endpoint } else { Endpoint { port: 1, ..endpoint } };
            self.ends.insert(peer.0, node);
            self.events.push_back((node, Event::Connected { peer, endpoint, dialled, channel }));
        }
    }

    fn hang_up(&mut self, end: u64) {
        self.ends.remove(&end);
        let event = Event::Disconnected { peer: PeerId(end ^ 1), fault: Fault::None };
        self.events.extend(self.ends.remove(&(end ^ 1)).map(|node| (node, event)));
    }

    /// Builds a command that runs in a node's directory.
    pub fn command(&self, node: usize, arguments: &[&str]) -> Command {
        let own = PathBuf::from(env!("CARGO_BIN_EXE_hypernode"));
        let mut command = Command::new(self.programs.get(&node).unwrap_or(&own));
        command.current_dir(self.dir(node)).args(arguments).stdin(Stdio::null());
        if arguments[0] != "verify" {
            command.args(["--config", "hypernode.toml"]);
        }
        command
    }

    /// Runs a command to its end.
    pub fn run(&self, node: usize, arguments: &[&str]) -> Output {
        self.command(node, arguments).output().unwrap()
    }

    /// Starts a node as a process.
    pub fn start(&self, node: usize, environment: &[(&str, &str)]) -> Running {
        let log =
            File::options().create(true).append(true).open(self.dir(node).join("log")).unwrap();
        let mut command = self.command(node, &["run"]);
        command.env("HYPERNODE_LIVES_WITH", std::process::id().to_string());
        Running(command.envs(environment.iter().copied()).stderr(log).spawn().unwrap())
    }

    /// Sends a GET request to a node's process, and returns the status and the body.
    pub fn get(&self, node: usize, path: &str) -> Option<(u16, Value)> {
        let answer = client::get(&self.dir(node).join("api.sock"), path).ok()?;
        Some((answer.status, serde_json::from_slice(&answer.body).ok()?))
    }
}

impl Drop for Mesh {
    #[allow(clippy::print_stderr, reason = "a test that has failed shows the end of each log")]
    fn drop(&mut self) {
        for node in (0..NODES).filter(|_| std::thread::panicking()) {
            let log = fs::read_to_string(self.folder.path().join(format!("{node}/log")))
                .unwrap_or_default();
            log.lines()
                .skip(log.lines().count().saturating_sub(20))
                .for_each(|line| eprintln!("{node}: {line}"));
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn key(node: usize) -> SecretKey {
    SecretKey::from_seed([u8::try_from(node).unwrap() + 1; 32])
}

/// A node listens long after its port was chosen. Meanwhile the kernel may give a port of its own
/// choice to another test, so these lie below its range.
fn unused_endpoint() -> Endpoint {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    loop {
        let number = std::process::id() * 101 + COUNT.fetch_add(1, Ordering::Relaxed);
        let address = format!("127.0.0.1:{}", 10_000 + number % 6_000);
        if TcpListener::bind(&address).is_ok() {
            return address.parse().unwrap();
        }
    }
}

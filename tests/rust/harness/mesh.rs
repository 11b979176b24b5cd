//! Nodes with the real engine, API and database that run in virtual time. A busy machine makes
//! them slower, but does not change what they do.
//!
//! A mesh has two uses. [`Mesh::story`] runs a story of several nodes, which real commands can ask
//! at any moment. [`Mesh::new`] makes a long past that ends at the present: its directories are
//! those of real nodes, so the program can go on from there.

mod commands;
mod links;
mod logs;

use std::cell::RefMut;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::UNIX_EPOCH;

use blake2::digest::consts::U32;
use blake2::{Blake2b, Digest};
use hypernode_core::contract::event::{Answer, Input, Request, RequestId, WriteRequest};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::snapshot::{self, Snapshot};
use hypernode_core::contract::status::Status;
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Height, Monotonic, Now, Timestamp};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Network, Profile};
use hypernode_node::disk::lmdb::Store;
use hypernode_node::disk::sign_state_file::SignStateFile;
use hypernode_node::engine::{Engine, EngineParts};
use hypernode_node::virtual_node::VirtualNode;

use super::folder::Folder;
use super::process::free_endpoint;
use links::Links;

/// The most nodes in a mesh. The first ones are founders.
pub const NODES: usize = 32;
/// The names of the first nodes.
pub const NAMES: [&str; 6] = ["anna", "ben", "cleo", "dora", "eve", "fay"];
pub const ANNA: usize = 0;
pub const BEN: usize = 1;
pub const CLEO: usize = 2;
pub const DORA: usize = 3;
pub const EVE: usize = 4;
pub const FAY: usize = 5;
/// The topic of [`Mesh::call_and_hold_snapshot`].
pub const PROGRAM_TOPIC: &str = "test1:garden";
/// The line of a network file that lets the members decide who belongs to it.
pub const BY_MEMBERS: &str = "source = \"members\"\n";
/// How many rounds a story waits for something before it fails.
pub const PATIENCE_ROUNDS: u64 = 30;

/// The nodes, and the connections between them.
pub struct Mesh {
    pub network: Rc<Network>,
    /// The node that newcomers dial.
    pub entry: usize,
    /// The nodes that run in virtual time.
    nodes: BTreeMap<usize, VirtualNode>,
    links: Links,
    /// The virtual time since the network's origin.
    ms: u64,
    /// By how much the clock of a node is ahead, if it is wrong.
    pub clock_errors_ms: BTreeMap<usize, i64>,
    pub folder: Folder,
}

/// When a story begins, in Unix seconds, and how long its slots are.
#[derive(Clone, Copy)]
pub struct Timing {
    /// It is part of the network's id, on which all draws depend.
    pub origin: u64,
    pub slot_seconds: u64,
}

impl Timing {
    pub fn usual() -> Timing {
        let origin = 1_700_000_000 + hypernode_seeds::first_seed().unwrap_or(0) % 1_000_000;
        Timing { origin, slot_seconds: 10 }
    }
}

impl Mesh {
    /// Opens the founders of a network with 3 slots of 10 s, which does the same in each run.
    /// `settings` are lines of its file, and must name its source.
    pub fn story(founders: usize, settings: &str) -> Mesh {
        Mesh::story_with_timing(founders, Timing::usual(), settings)
    }

    /// Like [`Mesh::story`], with another start or with slots of another length.
    pub fn story_with_timing(founders: usize, timing: Timing, settings: &str) -> Mesh {
        let Timing { origin, slot_seconds } = timing;
        let endpoints = (1..=NODES).map(|it| format!("127.1.0.{it}:6969"));
        let head =
            format!("origin = {origin}\nslot_seconds = {slot_seconds}\nslots = 3\n{settings}");
        Mesh::found(founders, &head, endpoints)
    }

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

    /// Like [`Mesh::new`], for a network that goes over to the rules of a profile.
    pub fn with_profile(
        founders: usize,
        slot_seconds: u64,
        slots: u64,
        rounds: u64,
        profile: Option<Profile>,
    ) -> Mesh {
        let origin = UNIX_EPOCH.elapsed().unwrap().as_secs() - rounds * (slots + 1) * slot_seconds;
        let profile = profile.map(Profile::line).unwrap_or_default();
        let head = format!(
            "{profile}origin = {origin}\nslot_seconds = {slot_seconds}\nslots = {slots}\n{BY_MEMBERS}"
        );
        Mesh::found(founders, &head, (0..NODES).map(|_| free_endpoint()))
    }

    fn found(founders: usize, head: &str, endpoints: impl Iterator<Item = String>) -> Mesh {
        let endpoints: Vec<Endpoint> = endpoints.map(|it| it.parse().unwrap()).collect();
        let mut text =
            format!("name = \"mesh\"\nseal_slots = 1\n{head}[constants]\nclock = \"local\"\n");
        for (node, endpoint) in endpoints.iter().enumerate().take(founders) {
            let (name, key) = (name(node), key(node).public());
            text += &format!(
                "[[founders]]\nname = \"{name}\"\npublic_key = \"{key}\"\nendpoint = \"{endpoint}\"\n"
            );
        }
        let mut mesh = Mesh {
            network: Rc::new(Network::parse(&text).unwrap()),
            entry: 0,
            nodes: BTreeMap::new(),
            links: Links::new(endpoints),
            ms: 0,
            clock_errors_ms: BTreeMap::new(),
            folder: Folder::in_memory(),
        };
        (0..founders).for_each(|node| mesh.open(node, Keep::All));
        mesh
    }

    /// The directory of a node. It is made at the first call.
    pub fn dir(&self, node: usize) -> PathBuf {
        let dir = self.folder.path().join(name(node));
        if fs::create_dir(&dir).is_ok() {
            let file =
                File::options().create_new(true).write(true).mode(0o600).open(dir.join("key.pem"));
            file.unwrap().write_all(key(node).to_pem().as_bytes()).unwrap();
            fs::write(dir.join("network.toml"), self.network.to_toml()).unwrap();
            let (listen, peer) = (self.endpoint(node), self.endpoint(self.entry));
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
        let parts = EngineParts {
            store: Store::open(&dir.join("data"), id, 1 << 26).unwrap(),
            guard: SignStateFile::open(&dir.join("sign"), id, key(node).public()).unwrap(),
            network: self.network.clone(),
            key: key(node),
            built: Timestamp(0),
            limits: Limits::default(),
            listen: self.endpoint(node),
            public: None,
            entry_points: vec![HostPort::typed(&self.endpoint(self.entry).to_string()).unwrap()],
            contact: None,
            is_metered: false,
        };
        let seed = hash("mesh", &[&id.0, &key(node).public().0, &self.ms.to_be_bytes()]);
        let opened = VirtualNode::open(parts, &dir.join("data"), self.now_at(node), seed).unwrap();
        opened.engine().set_keep(keep);
        self.nodes.insert(node, opened);
        self.links.plug_in(node);
    }

    /// Stops a node, and closes its database.
    pub fn close(&mut self, node: usize) {
        self.nodes.remove(&node).unwrap().close().unwrap();
        self.links.unplug(node);
    }

    /// Ends a node without closing its database.
    pub fn kill(&mut self, node: usize) {
        self.nodes.remove(&node).unwrap();
        self.links.unplug(node);
    }

    /// Drops all that this node sends from now on. Its connections stay open.
    pub fn silence(&mut self, node: Option<usize>) {
        self.links.silenced = node;
    }

    /// Keeps two nodes from connecting, until [`Mesh::reunite`].
    pub fn separate(&mut self, one: usize, other: usize) {
        self.links.separate(one, other);
    }

    pub fn reunite(&mut self) {
        self.links.reunite();
    }

    /// Stops all nodes, and hands their directories over.
    pub fn into_folder(mut self) -> Folder {
        for node in self.running() {
            self.handle(node, Input::Stopping);
            self.close(node);
        }
        self.folder
    }

    /// The nodes that run in virtual time.
    pub fn running(&self) -> Vec<usize> {
        self.nodes.keys().copied().collect()
    }

    pub fn engine(&self, node: usize) -> RefMut<'_, Engine> {
        self.nodes[&node].engine()
    }

    pub fn status(&self, node: usize) -> Status {
        self.engine(node).node_status(self.now_at(node)).unwrap()
    }

    pub fn endpoint(&self, node: usize) -> Endpoint {
        self.links.endpoints[node]
    }

    pub fn address(&self, node: usize) -> Address {
        self.network.address_of(&key(node).public())
    }

    /// The virtual time.
    pub fn now(&self) -> Now {
        Now {
            wall: self.network.clock.origin.plus(self.ms),
            mono: Monotonic(self.ms),
            synchronised: true,
        }
    }

    /// The virtual time by the clock of a node.
    pub fn now_at(&self, node: usize) -> Now {
        let now = self.now();
        let error_ms = self.clock_errors_ms.get(&node).copied().unwrap_or(0);
        Now { wall: Timestamp(now.wall.0.saturating_add_signed(error_ms)), ..now }
    }

    /// What changes whenever the node's alert service has something to do.
    pub fn alert_digest(&self, node: usize) -> Option<Hash> {
        Some(self.nodes.get(&node)?.health_event(self.now_at(node)).digest)
    }

    /// Runs all nodes for `rounds` rounds.
    pub fn pass(&mut self, rounds: u64) {
        self.pass_ms(rounds * self.network.clock.round_ms());
    }

    pub fn pass_ms(&mut self, ms: u64) {
        let end = self.ms + ms;
        while self.ms < end {
            self.step_until(end);
        }
    }

    /// Runs all nodes, slot by slot, until `is_so` holds.
    #[track_caller]
    pub fn pass_until(&mut self, what: &str, mut is_so: impl FnMut(&mut Mesh) -> bool) {
        let end = self.ms + PATIENCE_ROUNDS * self.network.clock.round_ms();
        while !is_so(self) {
            assert!(self.ms < end, "{what}: not within {PATIENCE_ROUNDS} rounds");
            self.pass_ms(self.network.clock.slot_ms);
        }
    }

    /// One input is handled, or time passes until the next.
    pub fn step(&mut self) {
        self.step_until(u64::MAX);
    }

    /// Handles all inputs that wait, without letting time pass.
    pub fn deliver_inputs(&mut self) {
        while let Some((node, input)) = self.links.inputs.pop_front() {
            self.handle(node, input);
        }
    }

    fn step_until(&mut self, end: u64) {
        if let Some((node, input)) = self.links.inputs.pop_front() {
            self.handle(node, input);
            return;
        }
        let wakes = self.nodes.iter().map(|(node, it)| (*node, it.engine().next_wake().0));
        let wakes: Vec<(usize, u64)> = wakes.collect();
        self.ms = wakes.iter().map(|(_, at)| *at).min().unwrap_or(end).clamp(self.ms + 1, end);
        let due = wakes.into_iter().filter(|(_, at)| *at <= self.ms);
        self.links.inputs.extend(due.map(|(node, _)| (node, Input::Wake)));
    }

    /// Gives an input to a node, if it runs. Returns the answer if the input was a request.
    pub fn handle(&mut self, node: usize, input: Input) -> Option<Answer> {
        let (running, now) = (self.nodes.get(&node)?, self.now_at(node));
        let outputs = logs::capture(|| self.log(node), self.ms, || running.step(now, input));
        self.links.carry(node, outputs.unwrap())
    }

    fn log(&self, node: usize) -> PathBuf {
        self.folder.path().join(name(node)).join("log")
    }

    fn request(&mut self, node: usize, request: Request) -> Answer {
        let event = Input::Request { id: RequestId(1), request };
        self.handle(node, event).expect("the core answers within the same event")
    }

    /// A node writes a record.
    pub fn write(&mut self, node: usize, content: String) {
        self.write_into(node, "test", content);
    }

    fn write_into(&mut self, node: usize, topic: &str, content: String) {
        let order = WriteRequest { topic: topic.to_owned(), content, number: None, key: None };
        self.request(node, Request::Write(Box::new(order)));
    }

    /// The only founder writes its call number `calls` of a program that is not there, and then
    /// holds these bytes as its snapshot. Three rounds pass, and then it is agreed. Returns the
    /// file, relative to a node's directory.
    pub fn call_and_hold_snapshot(&mut self, calls: u64, bytes: &[u8]) -> PathBuf {
        self.write_into(0, PROGRAM_TOPIC, format!("call {calls}"));
        self.pass(1);
        let height: Height = self.status(0).tip.point.height.next();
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
        let (member, name) = (self.address(node), Name::parse(&name(node)).unwrap());
        let decision = if is_member {
            Decision::Admit { member, name, weight: 1 }
        } else {
            Decision::Drop { member }
        };
        for voter in self.running() {
            self.request(voter, Request::Vote { decision, is_for: true });
        }
    }
}

fn name(node: usize) -> String {
    NAMES.get(node).map_or_else(|| format!("n{node}"), |name| (*name).to_owned())
}

pub fn key(node: usize) -> SecretKey {
    SecretKey::from_seed([u8::try_from(node).unwrap() + 1; 32])
}

//! Runs the first rounds of a new devnet without waiting for them.
//!
//! Every network starts with rules 1. Its members need several rounds to vote for the rules under
//! which writes are final at once, and the network file cannot skip these votes. Shorter rounds
//! would be too fast to watch. So a new devnet's origin lies a few rounds in the past, and its
//! cores run here with their real keys, connected in memory, on a clock that jumps from one timer
//! to the next until it has reached the present. What they have stored is then written to the
//! nodes' directories. The node processes open it as after any restart.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use hypernode_core::contract::event::step::{Input, Output};
use hypernode_core::contract::event::{Effect, Event, Fault, PeerId};
use hypernode_core::contract::limits::Limits;
use hypernode_core::node::{Node, Setup};
use hypernode_core::types::clock::{Monotonic, Now, Timestamp};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::{PublicKey, Verifier};
use hypernode_core::types::network::Network;
use hypernode_core::types::sign::{SignRecord, SignState};

use super::files::{DevnetFiles, DevnetNode, NetworkOptions};
use crate::base::failure::Failure;
use crate::base::input::secret;
use crate::base::input::sign_state::sign_state_failure;
use crate::shell::disk::lmdb::Store;
use crate::shell::disk::sign_state_file::SignStateFile;
use crate::shell::driver::RunError;
use crate::shell::engine::recording::MemoryDatabase;

/// Round 0 decides on rules 2, and round 1 on the pace and the switch. Round 2 names that seal, so
/// all of them hold from round 3 on.
const ROUNDS: u64 = 4;
/// The work grows with the square of the nodes, and with the length of a round, since a core wakes
/// every second. Beyond these limits it would take too long.
const NODES_MAX: u8 = 9;
const ROUND_SECONDS_MAX: u64 = 120;
/// The initial size of a database's map. The node enlarges it.
const MAP_BYTES: u64 = 16 << 20;

/// The cores of all nodes, and the connections between them.
struct MemoryNetwork<'a> {
    nodes: Vec<MemoryNode<'a>>,
    /// For each end of a connection, the node at the other end and its id for that connection.
    far_ends: BTreeMap<PeerId, (usize, PeerId)>,
    last_peer_id: u64,
    /// The inputs that are on their way, each with its node. Time stands still until it is empty.
    inputs: VecDeque<(usize, Input)>,
}

struct MemoryNode<'a> {
    files: &'a DevnetNode,
    public_key: PublicKey,
    core: Node,
    database: MemoryDatabase,
    signed: SignState,
}

/// The origin by which the first rounds have all their blocks at `now`, or `None` if this network
/// must run them in real time. The processes then start during a seal slot, and miss no block.
pub(super) fn origin(network: NetworkOptions, now: Timestamp) -> Option<Timestamp> {
    let round_seconds = network.slot_seconds * (u64::from(network.slots) + 1);
    let is_small = network.nodes <= NODES_MAX && round_seconds <= ROUND_SECONDS_MAX;
    // An origin is a whole second. A juror has forged when 800 ms of its slot are left.
    let end_of_forging = now.plus(800).0 / 1000;
    let origin = (end_of_forging + network.slot_seconds).checked_sub(ROUNDS * round_seconds)?;
    (is_small && !network.ledger).then_some(Timestamp::from_secs(origin))
}

/// Runs a new devnet from its origin until `end`, and saves each node's database and sign state.
pub(super) fn run(files: &DevnetFiles, end: Timestamp) -> Result<(), Failure> {
    let network = Rc::new(files.network.clone());
    let origin = network.clock.origin;
    let at = |ms| Now { wall: origin.plus(ms), mono: Monotonic(ms), synchronised: true };
    // With one cache for all cores, each signature is checked only once.
    let verifier = Verifier::default();
    let nodes = files.nodes.iter().map(|node| MemoryNode::open(node, &network, &verifier, at(0)));
    let mut net = MemoryNetwork {
        nodes: nodes.collect::<Result<_, _>>()?,
        far_ends: BTreeMap::new(),
        last_peer_id: 0,
        inputs: VecDeque::new(),
    };
    let mut now = at(0);
    while now.wall < end {
        let next_wake = net.run_due_timers(now);
        now = at(next_wake.0.clamp(now.mono.0 + 1, end.since(origin)));
    }
    net.nodes.into_iter().try_for_each(|node| node.stop_and_save(now, network.id()))
}

impl MemoryNetwork<'_> {
    /// Wakes the cores whose time has come, and delivers all that follows. Returns the next wake.
    fn run_due_timers(&mut self, now: Now) -> Monotonic {
        let due = (0..self.nodes.len()).filter(|it| self.nodes[*it].core.next_wake() <= now.mono);
        self.inputs.extend(due.map(|node| (node, Event::Wake.into())));
        while let Some((node, input)) = self.inputs.pop_front() {
            for output in self.nodes[node].step(now, input) {
                self.perform(node, output);
            }
        }
        self.nodes.iter().map(|node| node.core.next_wake()).min().expect("a devnet has a node")
    }

    fn perform(&mut self, node: usize, output: Output) {
        if let Output::Send { peers, message } = &output {
            self.send(peers, &|peer| Input::Received {
                peer,
                message: Rc::clone(message),
                bytes: 0,
            });
        }
        let Some(effect) = output.into_effect() else { return };
        match effect {
            Effect::Dial { endpoint } => self.connect(node, endpoint),
            Effect::Send { peers, message } => self.send(&peers, &|peer| {
                Event::Received { peer, message: Rc::clone(&message), bytes: 0 }.into()
            }),
            Effect::Close { peer, .. } => {
                self.send(&[peer], &|peer| Event::Disconnected { peer, fault: Fault::None }.into());
                if let Some((_, far_end)) = self.far_ends.remove(&peer) {
                    self.far_ends.remove(&far_end);
                }
            }
            // The node has done its writes, and there are no clients, names or routers here.
            Effect::Guard(_)
            | Effect::Persist(_)
            | Effect::Resolve { .. }
            | Effect::Reply { .. }
            | Effect::Note(_)
            | Effect::Stop(_) => {}
        }
    }

    fn connect(&mut self, from: usize, endpoint: Endpoint) {
        let Some(to) = self.nodes.iter().position(|it| it.files.endpoint == endpoint) else {
            return;
        };
        self.last_peer_id += 2;
        let ends = [(from, PeerId(self.last_peer_id - 1)), (to, PeerId(self.last_peer_id))];
        let channel = hash("channel", &[&self.last_peer_id.to_be_bytes()]);
        for ((node, peer), far_end) in [(ends[0], ends[1]), (ends[1], ends[0])] {
            self.far_ends.insert(peer, far_end);
            let endpoint = self.nodes[far_end.0].files.endpoint;
            let event = Event::Connected { peer, endpoint, dialled: node == from, channel };
            self.inputs.push_back((node, event.into()));
        }
    }

    fn send(&mut self, peers: &[PeerId], input: &dyn Fn(PeerId) -> Input) {
        for (node, peer) in peers.iter().filter_map(|peer| self.far_ends.get(peer)) {
            self.inputs.push_back((*node, input(*peer)));
        }
    }
}

impl<'a> MemoryNode<'a> {
    fn open(
        files: &'a DevnetNode,
        network: &Rc<Network>,
        verifier: &Verifier,
        now: Now,
    ) -> Result<MemoryNode<'a>, Failure> {
        let key = secret::read(&files.dir.join("key.pem"))?;
        let public_key = key.public();
        let (database, signed) = (MemoryDatabase::default(), SignState::default());
        let setup = Setup {
            network: Rc::clone(network),
            key,
            seed: Hash(secret::random()?),
            built: now.wall,
            signed,
            seen: signed,
            verifier: verifier.clone(),
            limits: Limits::default(),
            listen: files.endpoint,
            public: None,
            entry_points: Vec::new(),
            contact: None,
            is_metered: false,
        };
        let core = Node::open(setup, now, &database).expect("an empty database is not damaged");
        Ok(MemoryNode { files, public_key, core, database, signed })
    }

    /// Gives the core an input, does its writes, and returns its other outputs.
    fn step(&mut self, now: Now, input: Input) -> Vec<Output> {
        let mut outward = Vec::new();
        for output in self.core.step(now, input, Vec::new(), &self.database) {
            if let Output::Effect(Effect::Guard(record)) = output {
                self.signed = self.signed.admit(record).expect("the core has checked it");
            } else if let Output::Effect(Effect::Persist(_)) = output {
                self.database.apply_writes(output);
            } else {
                outward.push(output);
            }
        }
        outward
    }

    fn stop_and_save(mut self, now: Now, network_id: Hash) -> Result<(), Failure> {
        self.step(now, Input::Stopping);
        SignStateFile::open(&self.files.sign_state_dir(), network_id, self.public_key)
            .and_then(|mut file| file.record(SignRecord::Correction(self.signed)))
            .map_err(sign_state_failure)?;
        let failed =
            |error| Failure::from_run_error("the devnet cannot start", &RunError::Store(error));
        let mut store =
            Store::open(&self.files.dir.join("data"), network_id, MAP_BYTES).map_err(failed)?;
        store.persist(&self.database.into_batch()).map_err(failed)?;
        store.close().map_err(failed)
    }
}

//! Tests the whole core with one or two nodes on in-memory disks. Random faults are left to the
//! simulator. Crashes while signing are tried here, at every possible point.

mod budget;
mod catchup;
mod crash_while_forging;
mod double_sign;
mod equivocations;
mod golden;
mod health;
mod prepared_fork;
mod sealing;
mod strangers;
mod withheld_bodies;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use super::{Node, Setup};
use crate::contract::discovery::DialError;
use crate::contract::event::{Input, Output, PeerId};
use crate::contract::note::Note;
use crate::fixture::{self, Disk};
use crate::types::clock::{Height, Monotonic, Now, Round, SealIndex, Slot, Timestamp};
use crate::types::endpoint::Endpoint;
use crate::types::hash::{BlockHash, Hash, hash};
use crate::types::header::SignedHeader;
use crate::types::key::{PublicKey, Verifier};
use crate::types::message::PeerMessage;
use crate::types::network::Network;
use crate::types::seal::Step;
use crate::types::sign::SignRecord;

const SLOT_MS: u64 = 2_000;
const SHORT_ROUNDS: [(&str, &str); 2] =
    [("slot_seconds = 180", "slot_seconds = 2"), ("slots = 19", "slots = 5")];

fn network(nodes: u8) -> Rc<Network> {
    fixture::busy_network(nodes, &SHORT_ROUNDS)
}

struct World {
    network: Rc<Network>,
    nodes: Vec<Node>,
    disks: Vec<Disk>,
    verifier: Verifier,
    now_ms: u64,
    /// The index of the node that is down, and so gets no events.
    down: Option<usize>,
    /// The blocks that either node has sent, by round and slot.
    shown: BTreeMap<(Round, Slot), BTreeSet<BlockHash>>,
    /// The point at which node 0 will crash.
    death: Option<Death>,
    /// The values of the votes that either node has sent, by voter, seal index, view and step.
    voted: BTreeMap<(PublicKey, SealIndex, u32, Step), BTreeSet<Option<Hash>>>,
    /// The blocks that node 1 has reported as stored.
    stored: Vec<BlockHash>,
    /// The seal index and view of each `ViewEntered` that node 0 has reported.
    entered: Vec<(SealIndex, u32)>,
}

/// A planned crash: in the event of the node's `vote`-th vote from now, after `outputs` outputs.
struct Death {
    vote: usize,
    outputs: usize,
}

impl World {
    fn new(count: u8) -> World {
        World::of(network(count), count)
    }

    fn of_coin(count: u8) -> World {
        World::of(fixture::coin_network(count, &SHORT_ROUNDS), count)
    }

    /// Starts the nodes of the first `count` founders, which must be one or two.
    fn of(network: Rc<Network>, count: u8) -> World {
        let mut world = World {
            nodes: Vec::new(),
            disks: (0..count).map(|_| Disk::default()).collect(),
            verifier: Verifier::default(),
            now_ms: network.clock.origin.0,
            network,
            down: None,
            shown: BTreeMap::new(),
            voted: BTreeMap::new(),
            death: None,
            stored: Vec::new(),
            entered: Vec::new(),
        };
        for index in 0..usize::from(count) {
            let node = world.open(index);
            world.nodes.push(node);
        }
        world
    }

    fn now(&self) -> Now {
        let mono = Monotonic(self.now_ms + 100_000 - self.network.clock.origin.0);
        Now { wall: Timestamp(self.now_ms), mono, synchronised: true }
    }

    fn open(&self, index: usize) -> Node {
        let byte = u8::try_from(index).expect("few nodes");
        let seed = hash("test", &[&[byte]]);
        let setup = fixture::setup(&self.network, byte + 1, seed, &self.disks[index]);
        let setup = Setup { verifier: self.verifier.clone(), listen: fixture::LOOPBACK, ..setup };
        Node::open(setup, self.now(), &self.disks[index]).expect("the disk is whole")
    }

    /// Whether node 0 should crash in the event that has these outputs.
    fn dies(&mut self, index: usize, outputs: &[Output]) -> bool {
        let votes = matches!(outputs.first(), Some(Output::Guard(SignRecord::Vote(_))));
        let Some(death) = self.death.as_mut().filter(|_| index == 0 && votes) else { return false };
        // The counter wraps after the chosen vote, so no later vote matches.
        death.vote = death.vote.wrapping_sub(1);
        death.vote == 0 && outputs.len() >= death.outputs
    }

    /// Runs an event and all that follows from it; messages and dials arrive at once.
    fn deliver(&mut self, index: usize, event: Input) {
        let mut events = VecDeque::from([(index, event)]);
        while let Some((index, event)) = events.pop_front() {
            if self.down == Some(index) {
                continue;
            }
            let now = self.now();
            let mut outputs = self.nodes[index].step(now, event, Vec::new(), &self.disks[index]);
            if self.dies(index, &outputs) {
                let count = self.death.take().map_or(0, |death| death.outputs);
                outputs.truncate(count);
                self.down = Some(index);
            }
            for output in outputs {
                events.extend(self.perform(index, output));
            }
        }
    }

    /// Carries out a node's output. Returns the resulting events, each with the index of the node
    /// that gets it.
    fn perform(&mut self, index: usize, output: Output) -> Vec<(usize, Input)> {
        match output {
            Output::Guard(record) => {
                let admitted = self.disks[index].signed.admit(record);
                self.disks[index].signed = admitted.expect("nothing is signed twice");
            }
            Output::Persist(batch) => self.disks[index].write(batch),
            Output::Send { message, .. } => {
                self.note_shown(&message);
                let bytes = u32::try_from(message.to_frame().len()).expect("short");
                return vec![(1 - index, Input::Received { peer: PeerId(1), message, bytes })];
            }
            // The fixture has only one connection, which node 0 dials.
            Output::Dial { .. } | Output::DialMember { .. } if index == 1 => {}
            Output::Resolve { .. } => {}
            Output::Dial { endpoint } | Output::DialMember { endpoint }
                if self.down.is_some() || endpoint != fixture::endpoint(2) =>
            {
                return vec![(index, Input::DialFailed { endpoint, why: DialError::Refused })];
            }
            Output::Dial { endpoint } | Output::DialMember { endpoint } => {
                let connected = |(side, dialled)| {
                    let far = Endpoint { port: 9, ..endpoint };
                    let event = Input::Connected {
                        peer: PeerId(1),
                        endpoint: if dialled { endpoint } else { far },
                        dialled,
                        channel: Hash([7; 32]),
                    };
                    (side, event)
                };
                return [(index, true), (1 - index, false)].map(connected).into();
            }
            Output::Close { .. } | Output::Stop(_) => {
                panic!("nobody has a reason to close: {output:?}")
            }
            Output::Note(Note::BlockStored { point, .. }) if index == 1 => {
                self.stored.push(point.hash)
            }
            Output::Note(Note::ViewEntered { index: seal, view }) if index == 0 => {
                self.entered.push((seal, view))
            }
            Output::Punch { .. }
            | Output::OpenRelay { .. }
            | Output::DialRelay { .. }
            | Output::Reply { .. }
            | Output::Note(_)
            | Output::Append(_)
            | Output::Flush
            | Output::Intake => {}
        }
        Vec::new()
    }

    fn note_shown(&mut self, message: &PeerMessage) {
        let mut show = |header: &SignedHeader| {
            let at = (header.header.round, header.header.slot);
            self.shown.entry(at).or_default().insert(header.hash());
        };
        for vote in message.votes() {
            let position = (vote.voter, vote.index, vote.view, vote.step);
            self.voted.entry(position).or_default().insert(vote.value);
        }
        if let PeerMessage::NewBlock { header, .. } = message {
            show(header);
        }
        if let PeerMessage::Headers { headers, .. } = message {
            headers.iter().for_each(show);
        }
    }

    fn run_until(&mut self, ms: u64) {
        while self.now_ms < self.network.clock.origin.0 + ms {
            self.now_ms += 100;
            for index in 0..self.nodes.len() {
                self.deliver(index, Input::Wake);
            }
        }
    }
}

#[test]
fn single_node_forges_in_every_slot_and_after_a_restart() {
    forges_in_every_slot_and_after_a_restart(World::new(1));
    forges_in_every_slot_and_after_a_restart(World::of_coin(1));
}

fn forges_in_every_slot_and_after_a_restart(mut world: World) {
    world.run_until(2 * 6 * SLOT_MS);
    assert_eq!(world.nodes[0].status(world.now()).tip.point.height, Height(10));
    let before = world.nodes[0].status(world.now()).tip;
    world.nodes[0] = world.open(0);
    assert_eq!(world.nodes[0].status(world.now()).tip, before);
    world.run_until(3 * 6 * SLOT_MS);
    let status = world.nodes[0].status(world.now());
    assert_eq!(status.tip.point.height, Height(15));
    assert_eq!(status.tip.weight, 3, "one forger in each of three rounds");
    assert_eq!(status.duties.missed, 0);
}

#[test]
fn two_nodes_share_one_chain_with_their_heartbeats() {
    let mut world = World::new(2);
    world.run_until(3 * 6 * SLOT_MS);
    let statuses: Vec<_> = world.nodes.iter().map(|node| node.status(world.now())).collect();
    assert_eq!(statuses[0].tip, statuses[1].tip);
    assert_eq!(statuses[0].tip.point.height, Height(15));
    assert_eq!(statuses[0].mempool.messages, 0, "all heartbeats are in blocks");
}

#[test]
fn node_only_compares_clocks_before_the_origin() {
    let mut world = World::new(1);
    world.now_ms -= 60_000;
    world.nodes[0] = world.open(0);
    for _ in 0..3 {
        world.deliver(0, Input::Wake);
        let now = world.now().mono;
        assert_eq!(world.nodes[0].next_wake(), now.plus(1_000));
        world.now_ms += 1_000;
    }
}

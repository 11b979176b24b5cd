//! A node with a PoW ledger and restart keys, whose peers are played by a test. It counts all that
//! the node sends.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::contract::event::{Input, Output, PeerId};
use crate::contract::ledger_news::LedgerNews;
use crate::fixture::{self, ChainBuilder, Disk};
use crate::node::Node;
use crate::node::hostile::open;
use crate::types::address::Address;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, Now, Round, SealIndex, Slot};
use crate::types::endpoint::Endpoint;
use crate::types::hash::{Hash, hash};
use crate::types::key::SecretKey;
use crate::types::message::PeerMessage;
use crate::types::message::reading::ReadingMessage;
use crate::types::message::restart::Restart;
use crate::types::network::Network;
use crate::types::pow::{COIN, PowAddress, PowBlock, PowRow, RegistryRequest, RegistryRequestKind};

pub(super) const ROUND: Round = Round(5);
const RESTART_KEYS: std::ops::Range<u8> = 101..110;

pub(super) struct Reader {
    pub builder: ChainBuilder,
    pub node: Node,
    disk: Disk,
    pub now_ms: u64,
    /// The digest of the registry, once a peer has subscribed.
    pub registry: Hash,
    pub bytes_sent: usize,
    /// The kinds of the frames that each peer has got, in order.
    pub sent: BTreeMap<PeerId, Vec<u8>>,
    /// The peer and the number of the node's last request for seals.
    pub seal_request: Option<(PeerId, u32)>,
}

impl Reader {
    /// A founder whose ledger has this many registrations.
    pub(super) fn new(registered: u16) -> Reader {
        let builder = ChainBuilder::new(network());
        let disk = Disk::default();
        let mut reader = Reader {
            node: open(&builder, &disk, now(&builder.network, 0)),
            builder,
            disk,
            now_ms: 0,
            registry: Hash::default(),
            bytes_sent: 0,
            sent: BTreeMap::new(),
            seal_request: None,
        };
        let blocks = ledger(&reader.builder.network, registered);
        reader.step(Input::Ledger(LedgerNews::Blocks { after: None, blocks, end: true }));
        reader
    }

    /// Connects a stranger with a new key.
    pub(super) fn connect(&mut self, dialled: bool) -> PeerId {
        let peer = PeerId(self.sent.len() as u64);
        self.sent.insert(peer, Vec::new());
        let channel = hash("stranger", &[&peer.0.to_be_bytes()]);
        let [.., high, low] = peer.0.to_be_bytes();
        let endpoint = Endpoint { ip: [9, high, low, 1].into(), port: 1 };
        self.step(Input::Connected { peer, endpoint, dialled, channel });
        let hello = self.builder.hello(&SecretKey::from_seed(channel.0), channel, dialled);
        self.receive(peer, &PeerMessage::Hello(hello).to_frame());
        assert!(self.is_connected(peer));
        peer
    }

    pub(super) fn is_connected(&self, peer: PeerId) -> bool {
        self.node.replica.peers.get(peer).is_some()
    }

    pub(super) fn receive(&mut self, peer: PeerId, frame: &[u8]) {
        self.step(input_of(peer, frame).expect("a valid frame"));
    }

    /// Lets time pass, and wakes the node only when it has asked for that.
    pub(super) fn wait(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        while self.node.next_wake().0 <= end {
            self.now_ms = self.now_ms.max(self.node.next_wake().0);
            self.step(Input::Wake);
        }
        self.now_ms = end;
    }

    /// How many frames of a kind a peer has got.
    pub(super) fn count(&self, peer: PeerId, kind: u8) -> usize {
        self.sent[&peer].iter().filter(|it| **it == kind).count()
    }

    /// The signatures that the node has checked, apart from those of restarts.
    pub(super) fn checks(&self) -> u64 {
        self.node.replica.verifier.checks()
    }

    /// A restart at index 1 that all nine keys have signed.
    pub(super) fn restart(&self) -> Restart {
        let voters = self.builder.anchor.state.voters.to_vec();
        let Checkpoint { registry, voters: signers, .. } = self.builder.anchor.checkpoint;
        let checkpoint = Checkpoint {
            registry,
            signers,
            voters: signers,
            ..fixture::checkpoint(SealIndex(1), 1)
        };
        let mut restart = Restart { checkpoint, voters, signatures: BTreeMap::new() };
        RESTART_KEYS.for_each(|it| restart.sign(&fixture::key(it), &self.builder.network));
        restart
    }

    pub(super) fn step(&mut self, input: Input) {
        let now = now(&self.builder.network, self.now_ms);
        for output in self.node.step(now, input, Vec::new(), &self.disk) {
            if let Output::Persist(batch) = output {
                self.disk.write(batch);
            } else if let Output::Send { peers, message } = output {
                if let PeerMessage::WantSeals { request, .. } = *message {
                    self.seal_request = Some((peers[0], request));
                }
                if let PeerMessage::Reading(ReadingMessage::Readings(list)) = &*message {
                    self.registry = list.last().expect("the ledger is fresh").registry;
                }
                self.record(&peers, &message.to_frame());
            }
        }
    }

    fn record(&mut self, peers: &[PeerId], frame: &[u8]) {
        self.bytes_sent += peers.len() * frame.len();
        peers.iter().for_each(|peer| self.sent.entry(*peer).or_default().push(frame[0]));
    }
}

/// What a driver makes of a frame, if it is valid.
pub(super) fn input_of(peer: PeerId, frame: &[u8]) -> Option<Input> {
    let message = PeerMessage::from_frame(frame)?;
    let bytes = u32::try_from(frame.len()).ok()?;
    Some(Input::Received { peer, message: Rc::new(message), bytes })
}

fn now(network: &Network, ms: u64) -> Now {
    let wall = network.clock.start_of(ROUND, Slot(1)).plus(ms);
    Now { wall, mono: Monotonic(ms), synchronised: true }
}

fn network() -> Rc<Network> {
    let edits = [
        ("depth = 30", "depth = 2"),
        ("step = 60", "step = 3"),
        ("first_height = 773801", "first_height = 1"),
        ("forge_peers_min = 0", "forge_peers_min = 4"),
    ];
    let mut network = Rc::unwrap_or_clone(fixture::coin_network(40, &edits));
    network.set_restart_keys(RESTART_KEYS.map(|it| fixture::key(it).public()).collect()).unwrap();
    Rc::new(network)
}

/// A block every ten minutes until now. The owners are paid in the first, and register in the next.
fn ledger(network: &Network, registered: u16) -> Vec<PowBlock> {
    let row = |height: u64, number: u16| {
        let (id, [high, low]) = (hash("owner", &[&number.to_be_bytes()]), number.to_be_bytes());
        let owner = PowAddress(*id.0.first_chunk().unwrap());
        let data = format!("8.{high}.{low}.8:6969:{}", Address::of_bytes(&id.0, 0x19));
        let order = RegistryRequest {
            height: 2,
            sender: owner.to_string(),
            kind: RegistryRequestKind::Register,
            data,
        };
        let (received, order) =
            if height == 1 { (10_000 * COIN, None) } else { (0, Some(Box::new(order))) };
        PowRow { sender: None, recipient: Some(owner), sent: 0, received, order }
    };
    let block = |height: u64| PowBlock {
        height,
        id: hash("block", &[&height.to_be_bytes()]),
        mined_at: Some(network.clock.origin.plus(height * 600_000 + 1_000)),
        last_row: i64::try_from(height).unwrap(),
        damage: None,
        rows: (0..registered).filter(|_| height <= 2).map(|it| row(height, it)).collect(),
    };
    (1..=6 * ROUND.0).map(block).collect()
}

//! The test fixture for machines and node: a disk that is a map, a network of numbered keys, and a
//! builder of their blocks, certificates and messages.
//!
//! For tests only.

pub(crate) mod single_node;
mod status;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use crate::blocks::chain::{Chain, ChainTip};
use crate::contract::event::{Outbox, Output, PeerId};
use crate::contract::event_context::{EventContext, SignatureBudget};
use crate::contract::limits::Limits;
use crate::contract::tables::{Batch, DbView, Overlay, Table};
use crate::node::Setup;
use crate::p2p::peers::Peers;
use crate::rules::pace::UNSEALED_ROUNDS_MAX;
use crate::rules::plan::{Plan, Plans};
use crate::rules::quorum::Electorate;
use crate::rules::sealed::Anchor;
use crate::rules::state::ChainState;
use crate::rules::validity::{IdentifiedTx, Rules};
use crate::types::address::Address;
use crate::types::block::{Block, messages_root};
use crate::types::checkpoint::{Checkpoint, Registered, Voter};
use crate::types::clock::{Height, Monotonic, Now, Round, SealIndex, Slot, Timestamp};
use crate::types::endpoint::Endpoint;
use crate::types::hash::{BlockHash, Hash};
use crate::types::header::Header;
use crate::types::key::{PublicKey, SecretKey, Signature, Verifier};
use crate::types::message::compact::CompactMessage;
use crate::types::message::{ByeReason, Hello, PeerMessage};
use crate::types::network::{Network, Profile};
use crate::types::rng::Rng;
use crate::types::seal::{Quorum, Seal, Step, Vote};
use crate::types::sign::SignState;
use crate::types::tx::{Body, Tx};

pub(crate) use status::status;

const MAIN_FILE: &str = include_str!("../networks/main.toml");

/// An edit for networks with many slots, where drawing the members' tests would take most of the
/// time.
pub(crate) const NO_MEMBER_TESTS: (&str, &str) = ("tests_per_slot = 10", "tests_per_slot = 0");

/// An in-memory database, with a sign state beside it.
#[derive(Default, Clone)]
pub(crate) struct Disk {
    pub entries: BTreeMap<(Table, Vec<u8>), Vec<u8>>,
    pub signed: SignState,
}

impl Disk {
    pub(crate) fn write(&mut self, batch: Batch) {
        for (key, value) in batch.0 {
            match value {
                Some(value) => self.entries.insert(key, value),
                None => self.entries.remove(&key),
            };
        }
    }
}

impl DbView for Disk {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.entries.get(&(table, key.to_vec())).cloned()
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let ((of, key), value) = self.entries.range((table, from.to_vec())..).next()?;
        (*of == table).then(|| (key.clone(), value.clone()))
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        let mut of_table = self.entries.iter().filter(|((of, _), _)| *of == table);
        of_table.next_back().map(|((_, key), value)| (key.clone(), value.clone()))
    }
}

/// A deterministic test key. The founders of a test network have the numbers from 1 up.
pub(crate) fn key(number: u8) -> SecretKey {
    SecretKey::from_seed([number; 32])
}

/// A dummy checkpoint whose round and height are `index`, and whose hashes all repeat `byte`.
pub(crate) fn checkpoint(index: SealIndex, byte: u8) -> Checkpoint {
    let hash = Hash([byte; 32]);
    Checkpoint {
        index,
        round: Round(index.0),
        height: Height(index.0),
        block: BlockHash(hash),
        history: hash,
        state: hash,
        registry: hash,
        signers: hash,
        voters: hash,
    }
}

/// A node that listens here asks nobody to probe its port, so a test needs only one connection
/// between two nodes.
pub(crate) const LOOPBACK: Endpoint = Endpoint { ip: IpAddr::V4(Ipv4Addr::LOCALHOST), port: 1 };

/// Where a founder listens.
pub(crate) fn endpoint(number: u8) -> Endpoint {
    Endpoint { ip: [10, 0, 0, number].into(), port: 1 }
}

/// [`network`] or one of its siblings.
pub(crate) type MakeNetwork = fn(u8, &[(&str, &str)]) -> Rc<Network>;

/// A network among friends with this many founders, as `Profile::Friends` makes it: private, with
/// quick seals, and quiet when idle. Each edit replaces a text in the main network's file.
pub(crate) fn network(founders: u8, edits: &[(&str, &str)]) -> Rc<Network> {
    let older = network_with_rules_1(founders, edits);
    Rc::new(older.with_todays_rules(Profile::Friends).expect("the network is valid"))
}

/// The same with `beat_rounds = 1`. Friends have a beat every half hour, so with shorter rounds
/// most rounds of [`network`] have no blocks while it is idle, and add no weight to a chain.
pub(crate) fn busy_network(founders: u8, edits: &[(&str, &str)]) -> Rc<Network> {
    let quiet = network(founders, edits);
    let rounds = Profile::Friends.beat_rounds_setting(&quiet.clock).value;
    let text = quiet.to_toml().replace(&format!("beat_rounds = {rounds}"), "beat_rounds = 1");
    Rc::new(Network::parse(&text).expect("the network is valid"))
}

/// A coin's network with the newest revision of the rules, whose ledger nobody has read. It is
/// public, and every round is a beat.
pub(crate) fn coin_network(founders: u8, edits: &[(&str, &str)]) -> Rc<Network> {
    let older = parse_with_founders(MAIN_FILE, founders, edits);
    Rc::new(older.with_todays_rules(Profile::Ledger).expect("the network is valid"))
}

/// A network among friends whose file has no table `[rules]`, so that it begins with rules 1. It is
/// only for tests of those rules and of the upgrades.
pub(crate) fn network_with_rules_1(founders: u8, edits: &[(&str, &str)]) -> Rc<Network> {
    let (without_ledger, _) = MAIN_FILE.split_once("[ledger]").expect("the last table");
    let text = without_ledger.replace("source = \"ledger\"", "source = \"members\"");
    Rc::new(parse_with_founders(&text, founders, edits))
}

/// The line of a network file that gives a round enough slots for a chain of this many unsealed
/// blocks. A node takes only three rounds' worth of blocks above its newest seal.
pub(crate) fn slots_for_unsealed(blocks: u64) -> String {
    format!("slots = {}", blocks.div_ceil(UNSEALED_ROUNDS_MAX))
}

fn parse_with_founders(text: &str, founders: u8, edits: &[(&str, &str)]) -> Network {
    let mut text = text.to_owned();
    let usual = [("\"synchronised\"", "\"local\""), ("forge_peers_min = 4", "forge_peers_min = 0")];
    for (from, to) in usual.iter().chain(edits) {
        assert!(text.contains(from), "{from:?} is not in the network file");
        text = text.replace(from, to);
    }

    for number in 1..=founders {
        let (key, endpoint) = (key(number).public(), endpoint(number));
        text += &format!("\n[[founders]]\npublic_key = \"{key}\"\nendpoint = \"{endpoint}\"\n");
    }
    Network::parse(&text).expect("the network is valid")
}

/// The setup of the node with this key on this disk. Its verifier knows no signature yet.
pub(crate) fn setup(network: &Rc<Network>, number: u8, seed: Hash, disk: &Disk) -> Setup {
    Setup {
        network: network.clone(),
        key: key(number),
        seed,
        built: Timestamp(0),
        signed: disk.signed,
        seen: disk.signed,
        verifier: Verifier::default(),
        limits: Limits::default(),
        listen: endpoint(number),
        public: None,
        entry_points: Vec::new(),
        contact: None,
        is_metered: false,
    }
}

/// Builds blocks, certificates and messages for a network.
pub(crate) struct ChainBuilder {
    pub network: Rc<Network>,
    pub plans: Rc<Plans>,
    pub anchor: Rc<Anchor>,
    pub verifier: Verifier,
    /// The founders' keys. To derive them for each block would cost more than to sign it.
    keys: BTreeMap<Address, SecretKey>,
}

impl ChainBuilder {
    pub(crate) fn new(network: Rc<Network>) -> ChainBuilder {
        let keys = (1..=u8::MAX).take(network.founders.len()).map(key);
        ChainBuilder::with_keys(network, keys)
    }

    /// A builder for a network whose founders do not have numbered keys.
    pub(crate) fn with_keys(
        network: Rc<Network>,
        keys: impl Iterator<Item = SecretKey>,
    ) -> ChainBuilder {
        let anchor = Rc::new(Anchor::genesis(&network));
        let plans = Rc::new(Plans::new(network.clone(), anchor.clone()));
        let keys = keys.map(|key| (network.address_of(&key.public()), key)).collect();
        ChainBuilder { network, plans, anchor, verifier: Verifier::default(), keys }
    }

    /// The plan of a round whose anchor is genesis.
    pub(crate) fn plan(&self, round: Round) -> Rc<Plan> {
        self.plans.of(&self.anchor, round)
    }

    /// The state of a chain without blocks.
    pub(crate) fn state(&self) -> ChainState {
        ChainState::genesis(&self.anchor)
    }

    pub(crate) fn rules(&self) -> Rules<'_> {
        Rules { network: &self.network, plans: &self.plans, verifier: &self.verifier }
    }

    /// The block of a slot on a parent, by its juror; `after_ms` makes it differ from others of its
    /// slot.
    pub(crate) fn block(
        &self,
        parent: &ChainTip,
        state: &ChainState,
        at: (Round, Slot),
        messages: Vec<Tx>,
        after_ms: u64,
    ) -> Block {
        let juror = *self.plan(at.0).juror(at.1).expect("a forging slot");
        let forger = self.keys.get(&juror).cloned();
        let parent = parent.as_parent();
        let messages = messages.into_iter().map(|tx| IdentifiedTx { id: tx.id(), tx });
        let time = self.network.clock.start_of(at.0, at.1).plus(after_ms);
        let forger = forger.expect("the juror is a founder");
        let built = self.rules().build_block(&parent, state, messages, time, &forger);
        built.expect("an empty block is allowed").0
    }

    /// The same block with other messages, which need not be valid.
    pub(crate) fn with_messages(&self, block: Block, messages: Vec<Tx>) -> Block {
        let ids: Vec<_> = messages.iter().map(Tx::id).collect();
        let header = Header { messages_root: messages_root(&ids), ..block.header.header };
        let forger = self.keys[&self.network.address_of(&header.forger)].clone();
        Block { header: header.sign(&forger, &self.network, &self.verifier), messages }
    }

    /// A chain of `count` empty blocks, in every `step`-th forging slot from `first` on.
    pub(crate) fn line(
        &self,
        parent: &ChainTip,
        first: u64,
        step: usize,
        count: usize,
    ) -> Vec<Block> {
        let slots = u64::from(self.network.clock.slots);
        let mut parent = *parent;
        let mut blocks = Vec::new();
        for index in (first..).step_by(step).take(count) {
            let slot = Slot(u32::try_from(index % slots).expect("small"));
            let at = (Round(index / slots), slot);
            let block = self.block(&parent, &self.state(), at, Vec::new(), 1);
            parent = end_of(&block);
            blocks.push(block);
        }
        blocks
    }

    /// The certificate of a checkpoint by the first `count` voters, whose keys are numbered ones.
    pub(crate) fn certificate(
        &self,
        checkpoint: Checkpoint,
        electorate: &Electorate,
        count: usize,
    ) -> Quorum {
        let value = Some(checkpoint.id());
        let votes: Vec<(u16, Signature)> = (0..)
            .zip(electorate.voters().iter().take(count))
            .map(|(position, voter)| {
                let known = self.keys.get(&self.network.address_of(&voter.public_key)).cloned();
                let secret = known
                    .or_else(|| (1..).map(key).find(|key| key.public() == voter.public_key))
                    .expect("the builder has the key, or it is numbered");
                let at = (checkpoint.index, 0, Step::Commit);
                let vote = Vote::sign(at, value, &secret, &self.network, &self.verifier);
                (position, vote.signature)
            })
            .collect();
        Quorum::new(checkpoint, 0, &votes)
    }

    /// Builds the seal that follows `before`, signed by all voters, with the lists that changed.
    pub(crate) fn seal(
        &self,
        before: &Checkpoint,
        electorate: &Electorate,
        checkpoint: Checkpoint,
        registry: &[Registered],
        voters: &[Voter],
    ) -> Seal {
        let certificate = self.certificate(checkpoint, electorate, electorate.voters().len());
        let registry = (checkpoint.registry != before.registry).then(|| registry.to_vec());
        let voters = (checkpoint.voters != before.voters).then(|| voters.to_vec());
        Seal { certificate, registry, voters }
    }

    /// An empty unsigned header on genesis, for tests in which only the round matters.
    pub(crate) fn header(&self, round: Round) -> Header {
        Header {
            height: Height(1),
            round,
            slot: Slot(0),
            timestamp: self.network.clock.start_of(round, Slot(0)),
            previous: self.anchor.checkpoint.block,
            messages_root: Hash::default(),
            seal: self.anchor.seal,
            reveal: None,
            forger: PublicKey([0; 32]),
        }
    }

    pub(crate) fn address(&self, key: &SecretKey) -> Address {
        self.network.address_of(&key.public())
    }

    /// Opens the chain that is stored on this disk.
    pub(crate) fn chain(&self, disk: &Disk) -> Chain {
        let (network, plans) = (self.network.clone(), self.plans.clone());
        Chain::open(network, plans, self.verifier.clone(), disk).expect("the disk is whole").0
    }

    /// The greeting of a key on a channel; `dialled` when it is we who dialled.
    pub(crate) fn hello(&self, key: &SecretKey, channel: Hash, dialled: bool) -> Hello {
        Hello::sign(key, &self.network.id(), (&channel, !dialled), &self.verifier)
    }

    /// An empty set of peers for founder 1.
    pub(crate) fn peers(&self) -> Peers {
        let rng = Rng::from_text("peers");
        Peers::new(self.network.clone(), key(1), self.verifier.clone(), Limits::default(), rng)
    }

    /// Connects and greets as the key `number`. Returns whether the peer was accepted.
    pub(crate) fn connect(
        &self,
        peers: &mut Peers,
        ctx: &mut EventContext,
        id: u64,
        number: u8,
        dialled: bool,
    ) -> bool {
        let channel = Hash([u8::try_from(id % 251).expect("small"); 32]);
        peers.connected(ctx, PeerId(id), endpoint(number), dialled, channel);
        let hello = self.hello(&key(number), channel, dialled);
        peers.hello(ctx, PeerId(id), &hello, &self.anchor.state)
    }

    /// A heartbeat; `seal_tag` makes it differ from others with its key.
    pub(crate) fn heartbeat(&self, sender: &SecretKey, round: Round, seal_tag: u16) -> Tx {
        let body = Body::Heartbeat { version: 1, commitment: Hash::default(), seal_tag };
        Tx::sign(round, body, sender, &self.network, &self.verifier)
    }
}

/// How many headers of the best chain that lacks bodies are ahead of ours.
pub(crate) fn headers_ahead(chain: &Chain) -> usize {
    chain.best_incomplete().map_or(0, |entry| chain.ahead(&entry.point))
}

/// The end of a chain without seals that ends with a block; its weight is not known here.
pub(crate) fn end_of(block: &Block) -> ChainTip {
    let header = &block.header.header;
    let at = Some((header.round, header.slot));
    ChainTip { point: block.header.point(), at, weight: 0, seal: header.seal, anchor: header.seal }
}

/// The context of an event `ms` after the network's origin, on both clocks.
pub(crate) fn event_context<'a>(network: &Network, ms: u64, disk: &'a Disk) -> EventContext<'a> {
    let wall = Timestamp(network.clock.origin.0 + ms);
    let now = Now { wall, mono: Monotonic(ms), synchronised: true };
    EventContext {
        now,
        db: Overlay::new(disk),
        out: Outbox::default(),
        budget: SignatureBudget::default(),
    }
}

/// Empties the outbox, and returns the connections that were closed with their reasons.
pub(crate) fn closed(ctx: &mut EventContext) -> Vec<(PeerId, ByeReason)> {
    let outputs = ctx.out.take(Batch::default());
    let closed = outputs.into_iter().filter_map(|output| {
        if let Output::Close { peer, reason } = output { Some((peer, reason)) } else { None }
    });
    closed.collect()
}

/// Empties the outbox, and returns the compact messages that were sent with their recipients.
pub(crate) fn sent_compact(ctx: &mut EventContext) -> Vec<(PeerId, CompactMessage)> {
    let mut all = Vec::new();
    for output in ctx.out.take(Batch::default()) {
        let Output::Send { peers, message } = output else { continue };
        let PeerMessage::Compact(message) = &*message else { continue };
        all.extend(peers.into_iter().map(|peer| (peer, message.clone())));
    }
    all
}

/// Empties the outbox, and returns the messages that were sent with their recipients.
pub(crate) fn sent(ctx: &mut EventContext) -> Vec<(PeerId, PeerMessage)> {
    let mut all = Vec::new();
    for output in ctx.out.take(Batch::default()) {
        if let Output::Send { peers, message } = output {
            all.extend(peers.into_iter().map(|peer| (peer, (*message).clone())));
        }
    }
    all
}

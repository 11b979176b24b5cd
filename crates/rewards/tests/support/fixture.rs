//! Real nodes of a small coin, in memory and in virtual time, for the tests that need a sealed chain.
//!
//! Anna is the only founder and stays the only voter, so seals go on whoever else is switched off.
//! To run a network takes far longer than to read its database. So the tests that only read share
//! the one run that [`Board::after`] describes.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::LazyLock;

use hypernode_core::contract::event::{Input, Output, PeerId, Request, RequestId, WriteRequest};
use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::tables::{Batch, DbView, Table};
use hypernode_core::node::{Node, Setup};
use hypernode_core::rules::figures::Figures;
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Height, Monotonic, Now, Round, Slot, Timestamp};
use hypernode_core::types::codec;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::{SecretKey, Verifier};
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{
    COIN, PowAddress, PowBlock, PowRow, RegistryRequest, RegistryRequestKind,
};
use hypernode_core::types::sign::SignState;

use crate::book::tests::report;
use crate::figures::FigureDocument;
use crate::payout::PayoutReport;
use crate::tracker::HolderView;

pub(crate) const ANNA: u8 = 1;
pub(crate) const BEN: u8 = 2;
pub(crate) const CLEO: u8 = 3;
pub(crate) const DORA: u8 = 4;

/// The smallest units in one coin.
pub(crate) const UNITS: u64 = 100_000_000;
/// The last round of the shared run.
pub(crate) const LAST_ROUND: u64 = 16;

/// The databases of the shared run, after each of its rounds.
static SHARED_RUN: LazyLock<Vec<Disk>> = LazyLock::new(|| {
    let mut mesh = Mesh::launch(&[(ANNA, 1), (BEN, 2), (CLEO, 3)]);
    let run_round = |round| {
        match round {
            5 => mesh.register(DORA, 1, reward(BEN)),
            11 => mesh.switch_off(CLEO),
            12 => mesh.sell(CLEO, 3),
            _ => {}
        }
        mesh.pass_rounds(1);
        mesh.anna().db.clone()
    };
    (0..=LAST_ROUND).map(run_round).collect()
});

/// A member that was present in one round.
pub(crate) fn payee(node: &str, reward: &str, shares: u64) -> FigureDocument {
    serde_json::from_value(serde_json::json!({
        "name": null, "address": node, "reward": reward, "shares": shares, "rounds": 1,
        "of_rounds": 1, "slots": 0, "blocks": 0, "tests_passed": 0, "tests_failed": 0,
        "tests_disputed": 0, "tests_disputed_as_tester": 0, "median_latency_ms": null,
    }))
    .unwrap()
}

/// A report that pays one coin for each share.
pub(crate) fn coin_per_share(from: u64, to: u64, all_shares: u64) -> PayoutReport {
    PayoutReport { all_shares, ..report(from, to, &all_shares.to_string()) }
}

pub(crate) fn key(member: u8) -> SecretKey {
    SecretKey::from_seed([member; 32])
}

pub(crate) fn address(member: u8) -> Address {
    network(&[]).address_of(&key(member).public())
}

/// The PoW address that holds a member's collateral. It is the usual one for its rewards too.
pub(crate) fn reward(member: u8) -> PowAddress {
    PowAddress([member; 28])
}

fn endpoint(member: u8) -> Endpoint {
    Endpoint { ip: [127, 1, 0, member].into(), port: 6969 }
}

/// A round takes 40 seconds. The readers are no part of the network's id, so they can be replaced.
pub(crate) fn network(readers: &[u8]) -> Network {
    let readers = readers.iter().map(|it| format!("{}@{}", key(*it).public(), endpoint(*it)));
    let text = format!(
        r#"
        name = "rewards"
        origin = 1800000000
        slot_seconds = 10
        slots = 3
        seal_slots = 1
        source = "ledger"
        readers = {readers:?}
        founders = [{{ name = "anna", public_key = "{founder}", endpoint = "{endpoint}" }}]
        rules = {{}}
        constants = {{ clock = "local", forge_peers_min = 0 }}
        parameters = {{ activity_rounds = 3, tests_per_slot = 0, record_bytes = 65536 }}
        ledger = {{ depth = 1, step = 1, first_height = 1, controller = "{controller}" }}
        "#,
        readers = Vec::from_iter(readers),
        founder = key(ANNA).public(),
        endpoint = endpoint(ANNA),
        controller = reward(0xcc),
    );
    Network::parse(&text).unwrap()
}

/// A database in memory.
#[derive(Default, Clone)]
pub(crate) struct Disk(BTreeMap<(Table, Vec<u8>), Vec<u8>>);

impl Disk {
    fn write(&mut self, batch: Batch) {
        for (key, value) in batch.0 {
            match value {
                Some(value) => self.0.insert(key, value),
                None => self.0.remove(&key),
            };
        }
    }

    /// Removes the counters of some rounds, which a node lacks if it has joined later.
    pub(crate) fn forget_figures(&mut self, rounds: impl IntoIterator<Item = u64>) {
        for round in rounds {
            self.0.remove(&(Table::Figures, round.to_be_bytes().to_vec()));
        }
    }

    /// Stores counters without any member, as those of a sealed round.
    pub(crate) fn add_empty_figures(&mut self, round: u64) {
        let row = codec::encode(&Figures::default());
        self.0.insert((Table::Figures, round.to_be_bytes().to_vec()), row);
    }

    pub(crate) fn clear(&mut self, table: Table) {
        self.0.retain(|(of, _), _| *of != table);
    }

    /// Writes the row that says below which block the node has pruned, and whether it has jumped.
    pub(crate) fn set_floor(&mut self, height: u64, has_jumped: bool) {
        let row = codec::encode(&(Height(height), 0_u64, has_jumped));
        self.0.insert((Table::OwnRecords, b"f".to_vec()), row);
    }

    /// Writes or removes the row by which a node knows that it still has to fetch old records.
    pub(crate) fn set_fetching_records(&mut self, is_fetching: bool) {
        let row = codec::encode(&(Height(1), Height(1), Vec::<u8>::new()));
        let key = (Table::OwnRecords, b"g".to_vec());
        self.write(Batch(BTreeMap::from([(key, is_fetching.then_some(row))])));
    }
}

impl DbView for Disk {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(&(table, key.to_vec())).cloned()
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let ((found, key), value) = self.0.range((table, from.to_vec())..).next()?;
        (*found == table).then(|| (key.clone(), value.clone()))
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        let ((_, key), value) = self.0.iter().rfind(|((found, _), _)| *found == table)?;
        Some((key.clone(), value.clone()))
    }
}

/// A node and its database.
pub(crate) struct Board {
    pub node: Node,
    pub db: Disk,
}

impl Board {
    /// A member's board after a round of the shared run, in which each round is sealed.
    ///
    /// | member | weight | earns in the rounds | |
    /// |---|---|---|---|
    /// | Anna | 1 | 0 to 16 | is the reader, and writes no record |
    /// | Ben | 2 | 2 to 16 | |
    /// | Cleo | 3 | 2 to 10 | is switched off then, sells, and leaves with the seal of round 14 |
    /// | Dora | 1 | 9 to 16 | joins with the seal of round 7, and has Ben's reward address |
    pub(crate) fn after(round: u64, member: u8) -> Board {
        let db = SHARED_RUN[usize::try_from(round).unwrap()].clone();
        Board::open_after(Round(round), member, &[ANNA], db)
    }

    /// The board of a member that has the same chain, and trusts these readers.
    pub(crate) fn copy_for(&self, member: u8, readers: &[u8]) -> Board {
        Board::open_after(self.node.sealed_state().round, member, readers, self.db.clone())
    }

    fn open_after(round: Round, member: u8, readers: &[u8], db: Disk) -> Board {
        let network = network(readers);
        let wall = network.clock.start_of(round.next(), Slot(0));
        let now = Now { wall, mono: Monotonic(0), synchronised: true };
        Board::open(member, network, db, now, Verifier::default())
    }

    fn open(member: u8, network: Network, db: Disk, now: Now, verifier: Verifier) -> Board {
        let setup = Setup {
            network: Rc::new(network),
            key: key(member),
            seed: Hash([member; 32]),
            built: Timestamp(0),
            signed: SignState::default(),
            seen: SignState::default(),
            verifier,
            limits: Limits::default(),
            listen: endpoint(member),
            public: None,
            entry_points: Vec::new(),
            contact: None,
            is_metered: false,
        };
        Board { node: Node::open(setup, now, &db).unwrap(), db }
    }

    /// The chain as the holder of this reward address sees it.
    pub(crate) fn view(&self, reward: Option<PowAddress>) -> HolderView<'_> {
        HolderView { db: &self.db, node: &self.node, network: self.node.network(), reward }
    }
}

/// Running nodes, which are all connected with Anna and read the same PoW ledger.
pub(crate) struct Mesh {
    boards: BTreeMap<u8, Board>,
    now: Now,
    ledger: Vec<PowBlock>,
    /// The transactions for the ledger's next block.
    unmined: Vec<PowRow>,
    /// The inputs that are on their way, each with the member that gets it.
    inputs: VecDeque<(u8, Input)>,
    /// All nodes share it, so that each signature is checked once.
    verifier: Verifier,
}

impl Mesh {
    /// Begins round 0 with these members and their weights. Anna is the reader.
    pub(crate) fn launch(members: &[(u8, u8)]) -> Mesh {
        let origin = network(&[]).clock.origin;
        let mut mesh = Mesh {
            boards: BTreeMap::new(),
            now: Now { wall: origin, mono: Monotonic(0), synchronised: true },
            ledger: Vec::new(),
            unmined: Vec::new(),
            inputs: VecDeque::new(),
            verifier: Verifier::default(),
        };
        for (member, weight) in members {
            mesh.register(*member, *weight, reward(*member));
        }

        // The registrations are old enough to count from the start.
        for seconds_ago in [300, 200, 100] {
            mesh.mine(Timestamp(origin.0 - seconds_ago * 1000));
        }
        mesh
    }

    /// Anna alone, after so many rounds. She earns one share in each.
    pub(crate) fn lone(rounds: u64) -> Mesh {
        let mut mesh = Mesh::launch(&[(ANNA, 1)]);
        mesh.pass_rounds(rounds);
        mesh
    }

    pub(crate) fn anna(&mut self) -> &mut Board {
        self.boards.get_mut(&ANNA).unwrap()
    }

    /// Gives a member its collateral, registers it, and switches its board on.
    fn register(&mut self, member: u8, weight: u8, rewards_to: PowAddress) {
        let owner = reward(member);
        let order = RegistryRequest {
            height: i64::try_from(self.ledger.len()).unwrap() + 1,
            sender: owner.to_string(),
            kind: RegistryRequestKind::Register,
            data: format!("{}:{},reward={rewards_to}", endpoint(member), address(member)),
        };
        self.unmined.push(PowRow {
            sender: Some(owner),
            recipient: Some(owner),
            sent: 0,
            received: collateral(weight),
            order: Some(Box::new(order)),
        });
        self.switch_on(member);
    }

    fn sell(&mut self, member: u8, weight: u8) {
        let (sender, sent) = (Some(reward(member)), collateral(weight));
        self.unmined.push(PowRow { sender, recipient: None, sent, received: 0, order: None });
    }

    fn switch_on(&mut self, member: u8) {
        let news = LedgerNews::Blocks { after: None, blocks: self.ledger.clone(), end: true };
        self.inputs.push_back((member, Input::Ledger(news)));

        if member != ANNA {
            let channel = Hash([member; 32]);
            for (own, remote) in [(member, ANNA), (ANNA, member)] {
                let (peer, endpoint) = (PeerId(remote.into()), endpoint(remote));
                let input = Input::Connected { peer, endpoint, dialled: own == member, channel };
                self.inputs.push_back((own, input));
            }
        }

        let (network, verifier) = (network(&[ANNA]), self.verifier.clone());
        let board = Board::open(member, network, Disk::default(), self.now, verifier);
        self.boards.insert(member, board);
    }

    fn switch_off(&mut self, member: u8) {
        self.boards.remove(&member);
    }

    /// Hands a record to a member's node. It is sealed by the end of the next round that passes.
    pub(crate) fn write(&mut self, member: u8, record: NewRecord) {
        let NewRecord { topic, content, number } = record;
        let request = Request::Write(Box::new(WriteRequest { topic, content, number, key: None }));
        self.step(member, Input::Wake, vec![(RequestId(0), request)]);
    }

    /// Has Anna write these records, and seals them in one round.
    pub(crate) fn publish(&mut self, records: impl IntoIterator<Item = NewRecord>) {
        records.into_iter().for_each(|it| self.write(ANNA, it));
        self.pass_rounds(1);
    }

    /// Runs whole rounds. The ledger gets a block in each.
    pub(crate) fn pass_rounds(&mut self, rounds: u64) {
        let round_ms = self.anna().node.network().clock.round_ms();
        for _ in 0..rounds {
            // A round's registry is settled only by a block that is later than the round's start.
            self.mine(self.now.wall.plus(1));
            self.run_until(self.now.mono.plus(round_ms));
        }
    }

    fn mine(&mut self, at: Timestamp) {
        let height = self.ledger.len() as u64 + 1;
        let block = PowBlock {
            height,
            id: hash("block", &[&height.to_be_bytes()]),
            mined_at: Some(at),
            last_row: height.try_into().unwrap(),
            damage: None,
            rows: std::mem::take(&mut self.unmined),
        };

        let after = self.ledger.last().map(|it| it.id);
        let news = LedgerNews::Blocks { after, blocks: vec![block.clone()], end: true };
        self.inputs.extend(self.boards.keys().map(|it| (*it, Input::Ledger(news.clone()))));
        self.ledger.push(block);
    }

    fn run_until(&mut self, end: Monotonic) {
        while self.now.mono < end {
            let due = self.boards.iter().filter(|(_, it)| it.node.next_wake() <= self.now.mono);
            self.inputs.extend(due.map(|(member, _)| (*member, Input::Wake)));
            while let Some((member, input)) = self.inputs.pop_front() {
                self.step(member, input, Vec::new());
            }

            let next = self.boards.values().map(|it| it.node.next_wake()).fold(end, Ord::min);
            let ms = next.since(self.now.mono).max(1);
            (self.now.wall, self.now.mono) = (self.now.wall.plus(ms), self.now.mono.plus(ms));
        }
    }

    fn step(&mut self, member: u8, input: Input, requests: Vec<(RequestId, Request)>) {
        let Some(Board { node, db }) = self.boards.get_mut(&member) else { return };
        for output in node.step(self.now, input, requests, db) {
            match output {
                Output::Persist(batch) | Output::Append(batch) => db.write(batch),
                Output::Send { peers, message } => {
                    for receiver in peers {
                        let (peer, message) = (PeerId(member.into()), message.clone());
                        let input = Input::Received { peer, message, bytes: 0 };
                        self.inputs.push_back((receiver.0.try_into().unwrap(), input));
                    }
                }
                Output::Stop(reason) => panic!("node {member} has stopped: {reason:?}"),
                // Nobody needs more connections, and no power is cut.
                _ => {}
            }
        }
    }
}

/// In the coin's smallest units.
fn collateral(weight: u8) -> i128 {
    i128::from(weight) * i128::from(network(&[]).collateral()) * COIN
}

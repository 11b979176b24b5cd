//! Tests the summary with made-up answers, without starting processes.

use std::rc::Rc;

use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::note::MissReason;
use hypernode_core::contract::status::{Duties, Status, TipStatus};
use hypernode_core::node::{Node, Setup};
use hypernode_core::rules::plan::Plan;
use hypernode_core::rules::sealed::Anchor;
use hypernode_core::types::clock::{Height, Monotonic, Now, SealIndex};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::{PublicKey, SecretKey, Verifier};
use hypernode_core::types::name::Name;
use hypernode_core::types::network::Founder;
use hypernode_core::types::seal::Step;
use hypernode_core::types::sign::SignState;
use hypernode_node::disk::lmdb::Store;

use super::*;
use crate::devnet::directory::Directory;
use crate::devnet::files::{Kind, NetworkOptions};

/// A devnet of 3 nodes with 2 slots in a round.
fn files() -> DevnetFiles {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = Directory::open(&folder.path().join("net")).expect("it is made");
    let options = NetworkOptions { nodes: 3, slot_seconds: 2, slots: 2, kind: Kind::Members };
    DevnetFiles::make(&directory, options, Timestamp::from_secs(1_800_000_000)).expect("it is made")
}

fn point(height: u64, fork: u8) -> Point {
    let bytes = height.to_be_bytes();
    Point { height: Height(height), hash: BlockHash(hash("test", &[&bytes, &[fork]])) }
}

/// The status of a node that has just been opened for the first time.
fn opened(network: &Network) -> Status {
    let folder = tempfile::tempdir().expect("a folder");
    let store = Store::open(folder.path(), network.id(), 1 << 20).expect("it is made");
    let setup = Setup {
        network: Rc::new(network.clone()),
        key: SecretKey::from_seed([1; 32]),
        seed: Hash::default(),
        built: Timestamp(0),
        signed: SignState::default(),
        seen: SignState::default(),
        verifier: Verifier::default(),
        limits: Limits::default(),
        listen: network.founders[0].endpoint.unwrap(),
        public: None,
        entry_points: Vec::new(),
        contact: None,
        is_metered: false,
    };
    let now = Now { wall: network.clock.origin, mono: Monotonic(0), synchronised: true };
    let node = Node::open(setup, now, &store.reader()).expect("nothing is damaged yet");
    node.status(now)
}

struct World {
    files: DevnetFiles,
    record: Observations,
    opened: Status,
}

impl World {
    fn new() -> World {
        let files = files();
        World { record: Observations::new(&files), opened: opened(&files.network), files }
    }

    fn seen(&self, round: u64, slot: u32, point: Point) -> RecentBlock {
        let forger = self.files.network.founders[0].public_key;
        let (round, slot, forger_name) = (Round(round), Slot(slot), None);
        RecentBlock { point, round, slot, forger, forger_name, messages: 0 }
    }

    fn status(&self, node: usize, at: (u64, u32), tip: Point, recent: Vec<Duty>) -> Status {
        let (round, slot) = (Round(at.0), Slot(at.1));
        let member = &self.files.nodes[node];
        Status {
            address: member.address.to_string(),
            public_key: self.files.network.founders[node].public_key,
            time: self.files.network.clock.start_of(round, slot),
            round: Some(round),
            slot: Some(slot),
            juror: self.plan(at.0).juror(slot).map(|address| self.key_of(address)),
            tip: TipStatus { point: tip, round: None, slot: None, weight: 0, seal: SealIndex(0) },
            duties: Duties { next: None, forged: 0, missed: 0, recent },
            ..self.opened.clone()
        }
    }

    fn record_status(&mut self, node: usize, at: (u64, u32), recent: Vec<Duty>) {
        let status = self.status(node, at, point(1, 0), recent);
        let answer = PollResult {
            node,
            health: None,
            holder: None,
            status: Some(Box::new(status)),
            blocks: Vec::new(),
        };
        self.record.observe(answer);
    }

    fn plan(&self, round: u64) -> Plan {
        let network = &self.files.network;
        Plan::new(network, &Anchor::genesis(network).state, Round(round))
    }

    fn key_of(&self, address: &Address) -> PublicKey {
        let network = &self.files.network;
        let own = |founder: &&Founder| network.address_of(&founder.public_key) == *address;
        network.founders.iter().find(own).expect("all are founders").public_key
    }

    fn juror(&self, round: u64, slot: u32) -> usize {
        let plan = self.plan(round);
        let address = plan.juror(Slot(slot)).expect("a forging slot has one");
        let member = self.files.nodes.iter().position(|node| node.address == *address);
        member.expect("all are members")
    }
}

#[test]
fn every_slot_is_counted_as_block_or_missed_with_reason() {
    let mut world = World::new();
    // Slots 1.0 and 3.1 have a block; the others are missed, each in its way.
    let link = |point: Point, round, slot| HeaderDocument {
        height: point.height,
        hash: Some(point.hash),
        round: Some(Round(round)),
        slot: Some(Slot(slot)),
        ..HeaderDocument::default()
    };
    let chain = [link(point(3, 0), 3, 1), link(point(2, 0), 1, 0)];
    let duty = |round: u64, slot: u32, forged, missed| Duty {
        round: Round(round),
        slot: Slot(slot),
        forged,
        missed,
    };
    let juror = world.juror(1, 1);
    world.record_status(juror, (3, 1), vec![duty(1, 1, None, Some(MissReason::Peers))]);
    let juror = world.juror(2, 0);
    let beside = point(2, 7);
    world.record_status(juror, (3, 1), vec![duty(2, 0, Some(beside.hash), None)]);
    let juror = world.juror(2, 1);
    world.record_status(juror, (2, 1), Vec::new());
    // The juror of 3.0 is heard in another slot only.
    let juror = world.juror(3, 0);
    if world.juror(3, 1) != juror {
        world.record_status(juror, (3, 1), Vec::new());
    }

    let on_chain = [world.seen(1, 0, point(2, 0)), world.seen(3, 1, point(3, 0))];
    let early = world.seen(0, 1, point(1, 7));
    let blocks = vec![on_chain[1], world.seen(2, 0, beside), on_chain[0], early];
    let new = world.record.observe(PollResult {
        node: 0,
        health: None,
        holder: None,
        status: None,
        blocks: blocks.clone(),
    });
    assert_eq!(new.blocks, [early, on_chain[0], world.seen(2, 0, beside), on_chain[1]]);
    assert_eq!(
        world.record.observe(PollResult {
            node: 1,
            health: None,
            holder: None,
            status: None,
            blocks
        }),
        NewBlocksAndSeal::default()
    );

    let (beside, juror) = (world.seen(2, 0, beside), world.juror(2, 1));
    let missed = |why| SeenSlot::Missed { round: Round(2), slot: Slot(1), juror, why };
    let seen =
        [SeenSlot::Block(&on_chain[1]), missed(MISS_REASON_UNKNOWN), SeenSlot::Block(&beside)];
    let newest = world.record.newest_slots((Round(3), Slot(2)), 10);
    // Of 3.0 nobody said whose it was.
    assert_eq!(newest[..3], seen, "{newest:?}");
    assert_eq!(world.record.newest_slots((Round(2), Slot(1)), 1), seen[..1]);

    let tips = [Some(point(3, 0)), Some(point(3, 0)), None];
    let summary = world.record.summarise(Round(0), 4, &chain, &tips);
    assert_eq!((summary.forging_slots, summary.blocks, summary.forks), (6, 2, 1));
    let missed: Vec<(&str, u64)> =
        summary.missed.iter().map(|(why, count)| (why.as_str(), *count)).collect();
    assert_eq!(missed, [("not_running", 1), ("orphaned", 1), ("peers", 1), ("unknown", 1)]);
    assert_eq!(summary.final_tip["node-3"], None);
    assert_eq!(summary.final_tip["node-1"], Some(point(3, 0)));
    let json = serde_json::to_value(&summary).expect("plain data");
    assert_eq!(json["final_tip"]["node-1"]["height"], 3);
}

#[test]
fn summary_of_a_single_round_counts_nothing() {
    let mut world = World::new();
    let summary = world.record.summarise(Round(5), 1, &[], &[None, None, None]);
    assert_eq!((summary.forging_slots, summary.blocks, summary.forks), (0, 0, 0));
    assert!(summary.missed.is_empty());
}

#[test]
fn common_tip_is_that_of_the_majority() {
    let (low, high) = (point(1, 0), point(2, 0));
    assert_eq!(common_tip(&[Some(low), Some(low), Some(high), None]), Some(low));
    assert_eq!(common_tip(&[Some(low), Some(high), None]), Some(high));
    assert_eq!(common_tip(&[None, None]), None);
}

#[test]
fn late_seal_names_nodes_and_members_that_joined_later() {
    let mut world = World::new();
    let mut status = world.status(0, (1, 1), point(1, 0), Vec::new());
    let node = world.files.nodes[1].address.to_string();
    status.seal.open = Some(OpenSeal {
        index: SealIndex(1),
        view: 1,
        step: Step::Prepare,
        open_ms: 1,
        late: true,
        voted_percent: 50,
        needed_percent: 67,
        prepared_round: None,
        missing: vec!["tA".to_owned(), "tB".to_owned(), node],
        missing_names: vec![None, Name::parse("cleo").ok(), Name::parse("anna").ok()],
        missing_count: 3,
        running_count: 0,
        present_percent: 50,
    });
    let answer = PollResult {
        node: 0,
        health: None,
        holder: None,
        status: Some(Box::new(status)),
        blocks: Vec::new(),
    };
    world.record.observe(answer);
    let (_, names) = world.record.late_seal_and_missing_voters().expect("the seal is late");
    assert_eq!(names, ["tA", "cleo", "node-2"]);
}

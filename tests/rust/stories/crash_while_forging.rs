//! A node never signs two blocks for one slot, wherever it crashes. Here whole processes crash: one
//! at each write of a slot in which it forges, each in a network of its own. Then it is started
//! again in the same slot, with other messages. `crates/core/src/node/tests/crash_while_forging.rs` has
//! the same for the core alone.
//!
//! All networks keep the same time, so that the whole takes little more than two slots. Their
//! blocks need two messages, which come from founders that do not run: so it is the test that says
//! when a node forges.

#![cfg(debug_assertions)]

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use hypernode_core::contract::note::MissReason;
use hypernode_core::contract::status::Status;
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::sign::{BlockRecord, SignRecord};
use hypernode_core::types::tx::Tx;
use hypernode_node::disk::sign_state_file::SignStateFile;
use rustix::process::Signal;

use crate::harness::folder::{Folder, copy};
use crate::harness::process::wait_for;
use crate::harness::sample::Sample;
use crate::harness::test_node::{TestNode, duty};

/// A node has seven tenths of a slot to crash, start again and try again. A slow machine gets more.
const SLOT_SECONDS_MIN: u64 = 10;
/// One more than a slot has points to crash at: four for a message on disk, four for a signature,
/// four for a block.
const CRASH_POINTS: u64 = 13;
/// The founders' weights: the node under test, which has the most tickets, its peer, one that
/// starts late, and four that only sign messages.
const WEIGHTS: [u8; 7] = [3, 1, 1, 1, 1, 1, 1];
const NODE: usize = 0;
const PEER: usize = 1;
const LATE: usize = 2;
const SENDERS_BEFORE: [usize; 2] = [3, 4];
const SENDERS_AFTER: [usize; 2] = [5, 6];

/// The node forges in all slots of round 0. In this one it crashes.
const CRASH_SLOT: Slot = Slot(1);

/// How the slot ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// Nothing was signed before the crash: another block was forged.
    OtherBlock,
    /// A block was signed and is gone: none was forged.
    NoBlock,
    /// The block was stored: it is shown again.
    SameBlock,
    /// There was no crash.
    NoCrash,
}

/// The clock of all networks, in seconds.
#[derive(Clone, Copy)]
struct Timing {
    /// When round 0 begins.
    origin: u64,
    slot: u64,
}

impl Timing {
    fn now() -> Timing {
        Timing { origin: wall_ms() / 1000, slot: SLOT_SECONDS_MIN }
    }
}

/// A network with a node that is to crash, and a peer that sees what comes of it.
struct TestNetwork {
    sample: Sample,
    dir: PathBuf,
    node: TestNode,
    peer: TestNode,
}

impl TestNetwork {
    fn start(folder: &Path, name: &str, number: u64, timing: Timing) -> TestNetwork {
        let sample = network(name, number, timing);
        let dir = folder.join(number.to_string());
        let node = |place: usize| {
            TestNode::new(dir.join(place.to_string()), &sample.network, &sample.keys()[place])
        };
        let (mut node, mut peer) = (node(NODE), node(PEER));
        peer.start();
        node.start();
        TestNetwork { dir, node, peer, sample }
    }

    fn messages(&self, founders: &[usize]) -> Vec<Tx> {
        founders.iter().map(|founder| self.sample.heartbeat(*founder, 0)).collect()
    }

    /// Waits until the node has a peer with the same tip: then it may forge.
    fn wait_until_shared(&mut self) -> Status {
        self.node.wait("a peer with its tip", |status| status.peers.sharing_tip > 0)
    }

    /// Waits until node and peer have the block of a slot.
    fn wait_for_block(&mut self, slot: Slot) -> BlockHash {
        let (duty, _) = self.node.wait_for_duty(slot);
        let hash = duty.forged.unwrap_or_else(|| panic!("{duty:?}: {}", self.node.log()));
        self.peer.wait("the block", |status| status.tip.point.hash == hash);
        hash
    }

    /// Gives the node what it needs to forge in the slot in which it crashes. Returns what it has
    /// signed by then, if it crashes.
    fn forge_until_crash(&mut self) -> Option<Option<BlockHash>> {
        if self.node.submit(&self.messages(&SENDERS_BEFORE)) {
            return None;
        }
        let end = self.node.end();
        assert_eq!(end.signal(), Some(Signal::ABORT.as_raw()), "{end}: {}", self.node.log());
        let signed = self.node.signed().filter(|record| record.slot == CRASH_SLOT);
        Some(signed.map(|record| record.hash))
    }

    /// Gives the restarted node other messages, and lets it finish the slot. Returns the outcome
    /// and the slot's only block, if any.
    fn forge_after_restart(&mut self, signed: Option<BlockHash>) -> (Outcome, Option<BlockHash>) {
        let before = self.wait_until_shared();
        let stored = duty(&before, CRASH_SLOT).and_then(|duty| duty.forged);
        assert!(self.node.submit(&self.messages(&SENDERS_AFTER)), "{}", self.node.log());
        let (duty, status) = self.node.wait_for_duty(CRASH_SLOT);
        let found = (duty.forged, duty.missed);
        match (signed, stored) {
            (None, _) => {
                assert!(duty.forged.is_some(), "{duty:?}: {}", self.node.log());
                assert_eq!(status.refused_signature, 0);
                (Outcome::OtherBlock, duty.forged)
            }
            (Some(_), None) => {
                assert_eq!(found, (None, Some(MissReason::AlreadySigned)), "{}", self.node.log());
                assert!(status.refused_signature >= 1);
                (Outcome::NoBlock, None)
            }
            (Some(_), Some(_)) => {
                assert_eq!(found, (signed, None), "{}", self.node.log());
                assert_eq!(status.refused_signature, 0);
                (Outcome::SameBlock, signed)
            }
        }
    }

    /// Restarts a node that has survived the slot, since it would crash in the next one. Returns
    /// its block.
    fn restart_without_crash(&mut self) -> BlockHash {
        let hash = self.wait_for_block(CRASH_SLOT);
        self.node.stop();
        self.node.start();
        hash
    }

    /// Checks that the chain continues in the next slot, and that nobody has seen two blocks for
    /// the slot of the crash.
    fn check_next_slot(&mut self, block: Option<BlockHash>) {
        let messages = [self.messages(&SENDERS_BEFORE), self.messages(&SENDERS_AFTER)].concat();
        self.wait_until_shared();
        assert!(self.node.submit(&messages), "{}", self.node.log());
        self.wait_for_block(Slot(2));
        assert_eq!(blocks(&self.peer), block.into_iter().collect(), "{}", self.dir.display());
    }
}

/// A name with which the node under test is the juror of all slots of round 0.
///
/// The search can take seconds. Ports do not change the draw, so one name serves all networks of
/// this timing.
fn name_with_one_juror(timing: Timing) -> String {
    let is_ours = |name: &String| {
        let sample = network(name, 0, timing);
        (0..3).all(|slot| sample.juror(0, slot).public() == sample.keys()[NODE].public())
    };
    (0..).map(|attempt: u32| format!("crash-{attempt}")).find(is_ours).unwrap()
}

/// A clock that leaves this machine the time that it needs just now, and the name that goes with
/// it. What it needs is measured, by starting as many networks once before.
fn timing_for_this_machine() -> (Timing, String) {
    let (folder, began) = (Folder::new(), Timing::now());
    let start = |number| TestNetwork::start(folder.path(), "rehearsal", number, began);
    let mut networks: Vec<TestNetwork> = (1..=CRASH_POINTS + 1).map(start).collect();
    for network in &mut networks {
        network.node.wait("an answer", |_| true);
        network.peer.wait("an answer", |_| true);
    }
    drop(networks);
    let needed = Timing::now().origin + 1 - began.origin;
    let (setup, slot) = (3 * needed + 5, SLOT_SECONDS_MIN.max(3 * needed));
    // The name depends on the origin, and the search for it may use up what was left for the setup.
    let mut search = 2;
    loop {
        let timing = Timing { origin: Timing::now().origin + search + setup, slot };
        let name = name_with_one_juror(timing);
        if Timing::now().origin + setup <= timing.origin {
            return (timing, name);
        }
        search *= 2;
    }
}

/// Each `number` has a port of its own.
fn network(name: &str, number: u64, timing: Timing) -> Sample {
    let [_, _, high, low] = std::process::id().to_be_bytes();
    let place = format!("127.{high}.{low}.");
    let port = format!(":{}", 4_100 + number);
    let (origin, seconds) =
        (format!("origin = {}", timing.origin), format!("slot_seconds = {}", timing.slot));
    let name = format!("name = \"{name}\"");
    let edits = [
        ("name = \"sample\"", name.as_str()),
        ("origin = 1700000000", &origin),
        ("slot_seconds = 2", &seconds),
        ("slots = 5", "slots = 3"),
        ("127.1.0.", &place),
        (":6969", &port),
        ("messages_min = 0", "messages_min = 2"),
        ("dial_count = 4", "dial_count = 8"),
        ("forge_peers_min = 0", "forge_peers_min = 1"),
    ];
    Sample::edited(&WEIGHTS, &edits)
}

/// The blocks of the fatal slot that a node has ever seen.
fn blocks(node: &TestNode) -> BTreeSet<BlockHash> {
    let of_slot = |round, slot| (round, slot) == (Round(0), CRASH_SLOT);
    let recent = node.recent().into_iter().filter(|block| of_slot(block.round, block.slot));
    recent.map(|block| block.point.hash).collect()
}

fn wall_ms() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    u64::try_from(since.as_millis()).unwrap()
}

/// Waits until forging may begin in a slot.
fn wait_for_slot(timing: Timing, slot: Slot) {
    let at = (timing.origin + u64::from(slot.0) * timing.slot) * 1000 + timing.slot * 100;
    wait_for("the slot", || (wall_ms() >= at).then_some(()));
}

#[test]
fn node_killed_at_any_write_of_its_slot_signs_no_second_block() {
    let folder = Folder::new();
    let (timing, name) = timing_for_this_machine();
    let start = |number| TestNetwork::start(folder.path(), &name, number, timing);
    let mut networks: Vec<TestNetwork> = (1..=CRASH_POINTS).map(start).collect();
    let mut restored = start(CRASH_POINTS + 1);
    for network in networks.iter_mut().chain([&mut restored]) {
        network.wait_for_block(Slot(0));
    }
    let slot_has_begun = folder.path().join("slot-has-begun");
    for (point, network) in (1..).zip(&mut networks) {
        network.node.stop();
        network.node.start_to_crash_at(point, &slot_has_begun);
    }
    let database = restored.dir.join("copy");
    restored.node.stop();
    copy(&restored.node.data_dir(), &database);
    restored.node.start();
    for network in networks.iter_mut().chain([&mut restored]) {
        network.wait_until_shared();
    }

    wait_for_slot(timing, CRASH_SLOT);
    fs::write(&slot_has_begun, "").unwrap();
    let crashes: Vec<_> = networks.iter_mut().map(TestNetwork::forge_until_crash).collect();
    // The node that is left writes its outage when it is stopped.
    fs::remove_file(&slot_has_begun).unwrap();
    for (network, _) in networks.iter_mut().zip(&crashes).filter(|(_, crash)| crash.is_some()) {
        network.node.start();
    }
    let (only, mut late) = restore_old_database(&mut restored, &database);
    let ends: Vec<(Outcome, Option<BlockHash>)> = networks
        .iter_mut()
        .zip(crashes)
        .map(|(network, crash)| match crash {
            Some(signed) => network.forge_after_restart(signed),
            None => (Outcome::NoCrash, Some(network.restart_without_crash())),
        })
        .collect();
    check_restored_node(&mut restored, only, &mut late);

    wait_for_slot(timing, Slot(2));
    for (network, (_, block)) in networks.iter_mut().zip(&ends) {
        network.check_next_slot(*block);
    }
    restored.check_next_slot(Some(only));
    assert_eq!(blocks(&late), BTreeSet::from([only]));
    let mut outcomes: Vec<Outcome> = ends.into_iter().map(|(outcome, _)| outcome).collect();
    assert!(outcomes.is_sorted(), "{outcomes:?}");
    let lived = outcomes.iter().filter(|outcome| **outcome == Outcome::NoCrash).count();
    assert_eq!(lived, 1, "one network more than points, no more: {outcomes:?}");
    outcomes.dedup();
    assert_eq!(
        outcomes,
        [Outcome::OtherBlock, Outcome::NoBlock, Outcome::SameBlock, Outcome::NoCrash]
    );
}

/// Kills the node after its peer has received its block, pauses the peer, and restarts the node
/// with an older database. Returns the block, and a new peer that has never seen it.
fn restore_old_database(network: &mut TestNetwork, database: &Path) -> (BlockHash, TestNode) {
    assert_eq!(network.forge_until_crash(), None);
    let only = network.wait_for_block(CRASH_SLOT);
    network.peer.signal(Signal::STOP);
    network.node.signal(Signal::KILL);
    network.node.end();
    copy(database, &network.node.data_dir());
    let key = &network.sample.keys()[LATE];
    let mut late = TestNode::new(network.dir.join("late"), &network.sample.network, key);
    late.start();
    network.node.start();
    (only, late)
}

/// Only its sign state keeps the node from showing another block to who is there now. Then the peer
/// goes on, and all have the first one.
fn check_restored_node(network: &mut TestNetwork, only: BlockHash, late: &mut TestNode) {
    let (outcome, _) = network.forge_after_restart(Some(only));
    assert_eq!(outcome, Outcome::NoBlock);
    network.peer.signal(Signal::CONT);
    for node in [&mut network.node, late] {
        node.wait("the block", |status| status.tip.point.hash == only);
    }
}

#[test]
fn node_with_truncated_sign_state_does_not_start() {
    let folder = Folder::new();
    let sample = network("damaged", 0, Timing::now());
    let key = &sample.keys()[NODE];
    let mut node = TestNode::new(folder.path().join("node"), &sample.network, key);
    let sign_dir = node.sign_state().parent().unwrap().to_owned();
    let mut guard = SignStateFile::begin(&sign_dir, sample.network.id(), key.public()).unwrap();
    let record = SignRecord::Block(BlockRecord {
        round: Round(0),
        slot: CRASH_SLOT,
        hash: BlockHash(Hash([1; 32])),
    });
    guard.record(record).unwrap();
    drop(guard);
    let whole = fs::read(node.sign_state()).unwrap();
    // `sign_state_file.rs` tries every length. Here a real process starts on a few of them.
    for length in [0, 1, whole.len() / 2, whole.len() - 1] {
        fs::write(node.sign_state(), &whole[..length]).unwrap();
        node.start();
        let end = node.end();
        assert_eq!(end.code(), Some(65), "{length} bytes: {end}: {}", node.log());
        let log = node.log();
        let said = log.lines().last().unwrap();
        assert!(said.contains("sign-state is damaged"), "{length} bytes: {log}");
        assert_eq!(fs::read(node.sign_state()).unwrap().len(), length, "it stays as it is");
    }
    fs::write(node.sign_state(), &whole).unwrap();
    node.start();
    node.wait("an answer", |status| status.refused_signature == 0);
    node.stop();
}

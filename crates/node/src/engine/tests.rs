//! Tests of how the engine handles failed writes and refused signatures, and recovers.

use std::net::Ipv4Addr;
use std::path::Path;

use hypernode_core::contract::event::{Input, PeerId};
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::tables::{Batch, Table};
use hypernode_core::report::judge::judge;
use hypernode_core::types::clock::{DAY_MS, Height, Round, SealIndex, Slot};
use hypernode_core::types::hash::BlockHash;
use hypernode_core::types::message::ByeReason;
use hypernode_core::types::point::Point;
use hypernode_core::types::seal::Step as SealStep;
use hypernode_core::types::sign::{
    BlockRecord, ProtectionState, SignRecord, SignState, UnprovenReason, VoteRecord,
};

use super::*;

fn now(mono: u64) -> Now {
    Now { wall: Timestamp(1_000_000 + mono), mono: Monotonic(mono), synchronised: true }
}

/// The parts of an engine that knows no block, with its database and its sign state in these
/// directories.
pub fn parts(data: &Path, sign: &Path) -> EngineParts {
    parts_on(Rc::new(Network::test()), data, sign)
}

fn parts_on(network: Rc<Network>, data: &Path, sign: &Path) -> EngineParts {
    let key = SecretKey::from_seed([1; 32]);
    let store = Store::open(data, network.id(), 1 << 20).expect("a new one");
    let guard = SignStateFile::begin(sign, network.id(), key.public()).expect("a new one");
    let limits = Limits::default();
    let listen = Endpoint { ip: Ipv4Addr::LOCALHOST.into(), port: 1 };
    let entry_points = Vec::new();
    EngineParts {
        network,
        key,
        built: Timestamp(0),
        store,
        guard,
        limits,
        listen,
        public: None,
        entry_points,
        contact: None,
        is_metered: false,
    }
}

fn engine(dir: &tempfile::TempDir) -> Engine {
    let parts = parts(&dir.path().join("data"), &dir.path().join("sign"));
    Engine::open(parts, now(0)).expect("an empty database is a good one")
}

fn record(slot: u32, byte: u8) -> Output {
    let hash = BlockHash(Hash([byte; 32]));
    Output::Guard(SignRecord::Block(BlockRecord { round: Round(1), slot: Slot(slot), hash }))
}

fn vote(view: u32) -> VoteRecord {
    VoteRecord { index: SealIndex(1), view, step: SealStep::Prepare, value: None, lock: None }
}

fn persist(key: &[u8]) -> Output {
    Output::Persist(Batch([((Table::Duties, key.to_vec()), Some(vec![1]))].into()))
}

/// A write that fails because its key is too long. It stands in for a full disk.
fn failing_persist() -> Output {
    persist(&[1; 600])
}

fn perform(engine: &mut Engine, now: Now, outputs: Vec<Output>) -> StepOutcome {
    engine.perform_outputs(now, outputs)
}

fn wake(engine: &mut Engine, now: Now) -> StepOutcome {
    engine.step(now, Input::Wake, Vec::new())
}

#[track_caller]
fn assert_core_failed(step: &StepOutcome) {
    assert!(step.is_lost && step.outward.is_empty() && step.stop.is_none(), "{step:?}");
}

fn send() -> Output {
    let message = Rc::new(PeerMessage::Ping { nonce: 1 });
    Output::Send { peers: vec![PeerId(1)], message }
}

#[test]
fn outward_effects_are_returned_in_order() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut engine = engine(&dir);
    let close = Output::Close { peer: PeerId(1), reason: ByeReason::Full };
    let step = perform(&mut engine, now(1), vec![record(1, 1), persist(b"k"), send(), close]);
    assert!(!step.is_lost);
    assert!(matches!(step.outward[..], [Output::Send { .. }, Output::Close { .. }]));
    let read = engine.read(|db| db.get(Table::Duties, b"k"));
    assert_eq!(read.expect("the disk is fine"), Some(vec![1]));
}

#[test]
fn failed_write_stops_all_effects_until_core_is_reopened() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut engine = engine(&dir);
    let step = perform(&mut engine, now(1), vec![failing_persist(), persist(b"k"), send()]);
    assert_core_failed(&step);
    assert!(engine.node_status(now(2)).is_err());
    assert_eq!(engine.next_wake(), Monotonic(30_001));
    wake(&mut engine, now(30_000));
    assert!(engine.node().is_err(), "too early");
    wake(&mut engine, now(30_001));
    assert!(engine.node().is_ok());
    assert_eq!(engine.read(|db| db.get(Table::Duties, b"k")).expect("the disk is fine"), None);
}

/// Makes a write fail at this time, and waits until the core is open again.
fn fail_and_reopen(engine: &mut Engine, ms: u64, meanwhile: impl FnOnce(&mut Engine)) -> Now {
    perform(engine, now(ms), vec![failing_persist()]);
    meanwhile(engine);
    wake(engine, now(ms + 1));
    assert!(engine.node().is_err());
    let reopened_at = now(engine.next_wake().0);
    wake(engine, reopened_at);
    assert!(!wake(engine, reopened_at).is_lost);
    reopened_at
}

#[test]
fn every_setting_is_in_force_after_a_storage_failure() {
    let dir = tempfile::tempdir().unwrap();
    let key = SecretKey::from_seed([1; 32]).public();
    let network = format!(
        "name = 'coin'\norigin = 900\nslot_seconds = 10\nslots = 3\nseal_slots = 1\nsource = 'ledger'\n\
         [ledger]\ndepth = 2\nstep = 1\nfirst_height = 1\ncontroller = '{}'\n\
         [[founders]]\npublic_key = '{key}'\nendpoint = '203.0.113.1:6969'",
        "0".repeat(56)
    );
    let network = Rc::new(Network::parse(&network).unwrap());
    let mut parts =
        parts_on(Rc::clone(&network), &dir.path().join("data"), &dir.path().join("sign"));
    parts.listen = "[::]:6969".parse().unwrap();
    let protection = ProtectionState::Unproven(UnprovenReason::Missing);
    parts
        .guard
        .record(SignRecord::Correction(SignState { protection, ..parts.guard.state() }))
        .unwrap();
    let mut engine = Engine::open(parts, now(0)).unwrap();
    let reader = |n: u8| SecretKey::from_seed([n; 32]).public();
    let apply = |engine: &mut Engine, n: u8| {
        let settings = Settings {
            contact: format!("mailto:owner{n}@example.org").parse().ok(),
            public: format!("home{n}.example.org:6969").parse().ok(),
            readers: vec![format!("{}@203.0.113.{n}", reader(n)).parse().unwrap()],
            keep: Keep::For(u64::from(n) * DAY_MS),
            ..Settings::defaults(Rc::clone(&network))
        };
        let registration =
            IntendedRegistration { ip: Some(Ipv4Addr::new(198, 51, 100, n)), ..Default::default() };
        engine.apply_settings(&settings, registration);
    };
    let assert_in_force = |engine: &Engine, at: Now, n: u8| {
        let (node, Facts { status, holder, .. }) =
            (engine.node().unwrap(), engine.judge(at).1.unwrap());
        let holder = holder.unwrap();
        assert_eq!(
            status.alerts.unwrap().contact.unwrap().as_str(),
            format!("mailto:owner{n}@example.org")
        );
        assert_eq!(node.own_hosts()[0].to_string(), format!("home{n}.example.org:6969"));
        assert_eq!(holder.registry.readers[0].key, reader(n));
        assert_eq!(status.kept.unwrap().keep_ms, Some(u64::from(n) * DAY_MS));
        // The engine shows no transaction while a restored key waits.
        let transaction = Facts::gather(node, at).holder.unwrap().transaction.unwrap();
        assert_eq!(transaction.ip, Some(Ipv4Addr::new(198, 51, 100, n)));
        assert!(node.restore_progress().is_some());
    };
    apply(&mut engine, 7);
    engine.set_restored_key(Some(RestoredKey::new(SealIndex(5), None)));
    wake(&mut engine, now(1));
    assert_in_force(&engine, now(1), 7);

    let at = fail_and_reopen(&mut engine, 2, |_| {});
    assert_in_force(&engine, at, 7);

    let at = fail_and_reopen(&mut engine, at.mono.0, |engine| apply(engine, 8));
    assert_in_force(&engine, at, 8);
}

#[test]
fn newest_received_blocks_are_remembered() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut engine = engine(&dir);
    for height in 1..=300 {
        let point = Point { height: Height(height), hash: BlockHash(Hash::default()) };
        let (round, slot, forger) = (Round(1), Slot(1), PublicKey([1; 32]));
        let note = Note::BlockStored { point, round, slot, forger, messages: 0 };
        perform(&mut engine, now(1), vec![Output::Note(note)]);
    }
    let heights: Vec<u64> = engine.recent().map(|block| block.point.height.0).collect();
    assert_eq!(heights, (45..=300).collect::<Vec<u64>>());
    let point = Point { height: Height(301), hash: BlockHash(Hash::default()) };
    let (round, slot) = (Round(1), Slot(2));
    perform(
        &mut engine,
        now(1),
        vec![Output::Note(Note::Forged { point, round, slot, messages: 3 })],
    );
    let own = engine.recent().last().expect("our own block is one of them");
    assert_eq!((own.point, own.forger, own.messages), (point, engine.parts.key.public(), 3));
}

#[test]
fn refused_signature_is_counted_and_never_sent() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut engine = engine(&dir);
    assert_eq!(perform(&mut engine, now(1), vec![record(1, 1), send()]).outward.len(), 1);
    assert_eq!(
        perform(&mut engine, now(1), vec![record(1, 1), send()]).outward.len(),
        1,
        "the same"
    );
    let step = perform(&mut engine, now(2), vec![record(1, 2), send()]);
    assert_core_failed(&step);
    assert_eq!(engine.refused_signature_count, 1);
    assert_core_failed(&wake(&mut engine, now(2)));
    assert!(engine.node().is_ok(), "a new core knows what was signed");
    perform(&mut engine, now(3), vec![record(1, 2), send()]);
    assert!(engine.node().is_err(), "one that tries again stands still");
    let hash = BlockHash(Hash([1; 32]));
    let asked = SignRecord::Block(BlockRecord { round: Round(1), slot: Slot(1), hash });
    let note = Note::SignatureRefused { asked };
    perform(&mut engine, now(3), vec![Output::Note(note)]);
    assert_eq!(engine.refused_signature_count, 3, "those that the core refuses itself count too");
}

#[test]
fn older_sign_state_written_over_the_file_itself_is_noticed() {
    for is_written in [true, false] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let file = dir.path().join("sign/sign-state");
        let mut first = engine(&dir);
        perform(&mut first, now(1), vec![Output::Guard(SignRecord::Vote(vote(1))), persist(b"k")]);
        let backup = std::fs::read(&file).expect("it is there");
        perform(&mut first, now(2), vec![Output::Guard(SignRecord::Vote(vote(2)))]);
        // A later write brings the vote to the database, or a stop in order does.
        if is_written {
            perform(&mut first, now(3), vec![persist(b"l")]);
            drop(first);
        } else {
            first.close().expect("the disk is fine");
        }
        // Overwrite in place, as `cp` does, so that the inode stays the same.
        std::fs::write(&file, backup).expect("it is ours");
        let signs = engine(&dir).node_status(now(4)).expect("it runs").sign_state;
        assert_eq!((signs.reason, signs.vote), (Some(UnprovenReason::Older), Some(vote(2))));
    }
}

#[test]
fn node_whose_map_is_full_goes_on_once_it_may_prune() {
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let key = SecretKey::from_seed([1; 32]).public();
    let text = format!(
        "name = \"full\"\norigin = 1000\nslot_seconds = 10\nslots = 2\nseal_slots = 1\nsource = \"members\"\n\
         [[founders]]\npublic_key = \"{key}\"\n"
    );
    let network = Rc::new(Network::parse(&text).unwrap());
    let mut store = Store::open(&dir.path().join("full"), network.id(), 0).unwrap();
    store.limit_map_size(1 << 20);
    let guard = SignStateFile::begin(&dir.path().join("key"), network.id(), key).unwrap();
    let parts = EngineParts {
        network,
        store,
        guard,
        ..parts(&dir.path().join("data"), &dir.path().join("sign"))
    };
    let (mut engine, mut ms) = (Engine::open(parts, now(0)).unwrap(), 0);
    let mut step = |engine: &mut Engine| {
        ms = engine.next_wake().0.max(ms + 1);
        wake(engine, now(ms));
        engine.node_status(now(ms)).ok()
    };
    engine.set_keep(Keep::All);
    let (mut full, mut warned_at) = (0, None);
    while let Some(status) = step(&mut engine) {
        let is_warned = judge(&Facts::of_status(status.clone()))
            .reasons
            .iter()
            .any(|it| it.code == "disk_fills");
        (full, warned_at) =
            (status.seal.index.0, warned_at.or(is_warned.then_some(status.seal.index.0)));
    }
    assert!(engine.node().err().unwrap().cause.contains("is full"));
    assert!(warned_at.is_some_and(|it| it < full / 2), "{warned_at:?} {full}");
    engine.set_keep(Keep::For(3_600_000));
    let mut status = std::iter::repeat_with(|| step(&mut engine)).find_map(|it| it).unwrap();
    while status.seal.index < SealIndex(3 * full) {
        status = step(&mut engine).expect("it never fails again");
    }
    assert!(status.disk.unwrap().used_bytes < 1 << 20);
}

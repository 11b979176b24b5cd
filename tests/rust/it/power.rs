//! Power cuts replayed: a child works on a store and a sign state, each write and flush of it is
//! recorded, and what a card could hold at any moment is built and opened. Nothing is damaged, and
//! nothing acknowledged is lost.

#![allow(clippy::unwrap_used, clippy::panic, reason = "what fails here fails the test")]
// The recorder is preloaded, and knows the calls of this C library.
#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;

use hypernode_core::contract::tables::{Batch, Table};
use hypernode_core::types::clock::{Round, SealIndex, Slot};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Step;
use hypernode_core::types::sign::{
    BlockRecord, Lock, ProtectionState, SignRecord, SignState, VoteRecord,
};
use hypernode_node::disk::lmdb::Store;
use hypernode_node::disk::sign_state_file::{SignStateError, SignStateFile};

use self::replay::{Action, Card, Loss, Operation};
use crate::disk;

mod replay;

const NETWORK: Hash = Hash([1; 32]);
const KEY: PublicKey = PublicKey([2; 32]);
/// A small initial map size, so that the map has to grow during the test.
const MAP: u64 = 256 * 1024;
/// The number of disk operations that a child performs.
const WORKS: u32 = 120;
/// The number of power cuts in a full run.
const CUTS: u64 = 2_000;
/// The number of power cuts that are replayed from one recording.
const CUTS_PER_RECORDING: u64 = 500;
/// The environment variable with a child's seed.
const SEED: &str = "HYPERNODE_TEST_SEED";
/// The file in which a child acknowledges each finished operation.
const DONE: &str = "done";
const HOME: &str = "srv/node";

/// One thing that a node does with its disk.
#[allow(clippy::large_enum_variant, reason = "few, and for a moment")]
enum Work {
    Sign(SignRecord),
    Persist(Batch),
    /// A batch for the journal, which is acknowledged only by a later work.
    Append(Batch),
    Flush,
    Intake,
    /// A restart, after a clean or an unclean stop.
    Restart {
        in_order: bool,
    },
}

/// What a child of this seed does.
fn works(seed: &str) -> Vec<Work> {
    let mut rng = Rng::from_text(seed);
    let mut keys = BTreeSet::new();
    (0..WORKS)
        .map(|number| match rng.below(20) {
            0..3 => Work::Sign(block(number)),
            3..6 => Work::Sign(vote(number)),
            6 if rng.one_in(2) => Work::Restart { in_order: rng.one_in(2) },
            6..9 => Work::Persist(batch(&mut rng, &mut keys)),
            9..12 => Work::Flush,
            12 => Work::Intake,
            _ => Work::Append(batch(&mut rng, &mut keys)),
        })
        .collect()
}

fn block(number: u32) -> SignRecord {
    let hash = BlockHash(Hash([7; 32]));
    SignRecord::Block(BlockRecord { round: Round(1), slot: Slot(number), hash })
}

fn vote(number: u32) -> SignRecord {
    let value = Hash([8; 32]);
    let lock = Some(Lock { view: number, value });
    let (view, step, value) = (number, Step::Commit, Some(value));
    SignRecord::Vote(VoteRecord { index: SealIndex(1), view, step, value, lock })
}

/// A few values, small ones and some of several pages, written new, over others, or taken away.
fn batch(rng: &mut Rng, keys: &mut BTreeSet<(Table, Vec<u8>)>) -> Batch {
    let mut batch = BTreeMap::new();
    for _ in 0..rng.below(5) {
        let table = Table::ALL[rng.index(Table::ALL.len())];
        let key = rng.below(40).to_be_bytes().to_vec();
        let length = if rng.one_in(4) { 30_000 } else { 400 };
        let value = vec![b"abcdefgh"[rng.index(8)]; rng.index(length)];
        keys.insert((table, key.clone()));
        batch.insert((table, key), Some(value));
    }
    for _ in 0..rng.below(3) {
        if let Some(place) = keys.iter().nth(rng.index(keys.len().max(1))).cloned() {
            keys.remove(&place);
            batch.insert(place, None);
        }
    }
    Batch(batch)
}

#[allow(clippy::disallowed_methods, reason = "a test has no other arguments")]
fn work_as_child(dir: &Path) {
    let works = works(&std::env::var(SEED).unwrap());
    let mut done = fs::File::create(dir.join(DONE)).unwrap();
    let dir = dir.join(HOME);
    let mut guard = SignStateFile::begin(&dir, NETWORK, KEY).unwrap();
    let mut store = Store::open(&dir, NETWORK, MAP).unwrap();
    done.write_all(b"x").unwrap();
    for work in works {
        match work {
            Work::Sign(record) => guard.record(record).unwrap(),
            Work::Persist(batch) => store.persist(batch).unwrap(),
            Work::Append(batch) => store.append(batch).unwrap(),
            Work::Flush => store.flush().unwrap(),
            Work::Intake => store.take_in_journal().unwrap(),
            Work::Restart { in_order } => {
                drop(guard);
                if in_order {
                    store.close().unwrap()
                } else {
                    drop(store)
                }
                guard = SignStateFile::begin(&dir, NETWORK, KEY).unwrap();
                store = Store::open(&dir, NETWORK, MAP).unwrap();
            }
        }
        done.write_all(b"x").unwrap();
    }
}

/// What the disk is to hold after so many works.
#[derive(Clone, Default)]
struct Expected {
    state: SignState,
    content: disk::Content,
    /// After how many works the database was last flushed. A power cut may go back to there.
    flushed_after: usize,
    /// Whether the next operation is a clean stop.
    stops: bool,
}

fn expected(works: &[Work]) -> Vec<Expected> {
    let mut now = Expected::default();
    let mut all = Vec::new();
    for work in works {
        now.stops = matches!(work, Work::Restart { in_order: true });
        all.push(now.clone());
        match work {
            Work::Sign(record) => now.state = now.state.admit(*record).unwrap(),
            Work::Persist(batch) | Work::Append(batch) => disk::apply(batch, &mut now.content),
            Work::Flush | Work::Intake | Work::Restart { .. } => {}
        }
        if now.stops || matches!(work, Work::Persist(_) | Work::Flush | Work::Intake) {
            now.flushed_after = all.len();
        }
    }
    all.push(Expected { stops: false, ..now });
    all
}

/// Runs a child under the recorder, and returns its file operations.
fn record(seed: &str, recorder: &Path) -> Vec<Operation> {
    let dir = tempfile::tempdir().unwrap();
    let (log, work) = (dir.path().join("log"), dir.path().join("work"));
    fs::create_dir(&work).unwrap();
    let output = disk::command("power::power_cut_at_any_write_loses_nothing_acknowledged", &work)
        .env(SEED, seed)
        .env("LD_PRELOAD", recorder)
        .env("RECORDER_LOG", &log)
        .env("RECORDER_DIR", &work)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", disk::words(&output));
    assert!(log.exists(), "the recorder was not loaded; can what is in {recorder:?} be executed?");
    replay::read(&log, &work)
}

/// Builds the recorder with the compiler that built LMDB.
fn build_recorder(dir: &Path) -> std::path::PathBuf {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/rust/it/power/recorder.c");
    let target = dir.join("recorder.so");
    let compiler = disk::variable("CC").unwrap_or_else(|| "cc".into());
    let compiler = compiler.to_str().unwrap().split_whitespace().collect::<Vec<_>>();
    let mut command = Command::new(compiler[0]);
    command.args(&compiler[1..]);
    command.args(["-O1", "-shared", "-fPIC", "-o"]).arg(&target).arg(source).arg("-ldl");
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", disk::words(&output));
    target
}

/// Opens and checks the files after a power cut. `done` counts the acknowledged operations, and is
/// `None` if even the first opening was not acknowledged.
fn look(dir: &Path, done: Option<usize>, expected: &[Expected], what: &str) {
    let first = done.unwrap_or(0);
    let possible = &expected[first..(first + 2).min(expected.len())];

    let signed = match SignStateFile::look(dir) {
        Ok(look) => look.state,
        Err(SignStateError::Missing { .. }) if done.is_none() => SignState::default(),
        Err(error) => panic!("{what}: {error}"),
    };
    assert!(possible.iter().any(|it| it.state == signed), "{what}: {signed:?}");
    let guard =
        SignStateFile::begin(dir, NETWORK, KEY).unwrap_or_else(|error| panic!("{what}: {error}"));
    let protection = guard.state().protection;
    // The replayed file is not the recorded one, so it counts as a copy. A file that was never
    // created counts as new.
    let is_copy = matches!(
        protection,
        ProtectionState::Unproven(hypernode_core::types::sign::UnprovenReason::Copied)
    );
    assert!(is_copy || protection == ProtectionState::Proven, "{what}: {protection:?}");

    let open = || Store::open(dir, NETWORK, MAP).unwrap_or_else(|error| panic!("{what}: {error}"));
    let mut store = open();
    assert!(!dir.join("chain/journal.damaged").exists(), "{what}: a power cut is called damage");
    let read = |store: &Store| {
        let reader = store.reader();
        let found = disk::content(&reader);
        reader.finish().unwrap_or_else(|error| panic!("{what}: {error}"));
        found
    };
    let found = read(&store);
    let mut since_flush = expected[expected[first].flushed_after..first].iter().chain(possible);
    assert!(since_flush.any(|it| it.content == found), "{what}: {} rows", found.len());
    // A start that checks nothing is only for a store to which nothing was written since.
    let may_be_clean = done.is_none() || possible.iter().any(|it| it.stops);
    assert!(may_be_clean || !store.was_clean(), "{what}");

    // The first batch goes to LMDB and begins a journal, and the second goes into that.
    let mut whole = found;
    for byte in [8, 9] {
        let more = Batch(BTreeMap::from([((Table::Pool, vec![byte; 8]), Some(vec![1; 9_000]))]));
        store.append(more.clone()).unwrap();
        disk::apply(&more, &mut whole);
    }
    drop(store);
    assert!(read(&open()) == whole, "{what}: it does not go on");
}

#[test]
fn power_cut_at_any_write_loses_nothing_acknowledged() {
    if let Some(dir) = disk::dir() {
        return work_as_child(&dir);
    }
    // Avoid /tmp, which may be mounted with `noexec`.
    let tools = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let recorder = build_recorder(tools.path());
    let cuts = hypernode_seeds::scaled(CUTS);
    let mut counts = BTreeMap::new();
    for number in hypernode_seeds::seeds(0..CUTS / CUTS_PER_RECORDING) {
        let seed = format!("power {number}");
        let works = works(&seed);
        let expected = expected(&works);
        let (done, operations): (Vec<_>, Vec<_>) =
            record(&seed, &recorder).into_iter().enumerate().partition(|(_, it)| it.path == DONE);
        let acknowledged: Vec<usize> = done
            .iter()
            .filter(|(_, operation)| matches!(operation.action, Action::Write { .. }))
            .map(|(at, _)| *at)
            .collect();
        assert_eq!(acknowledged.len(), works.len() + 1, "{seed}");

        let mut rng = Rng::from_text(&seed).fork("cuts");
        let mut moments: Vec<usize> =
            (0..CUTS_PER_RECORDING.min(cuts)).map(|_| rng.index(operations.len() + 1)).collect();
        moments.sort_unstable();
        let mut card = Card::default();
        let mut next = 0;
        for moment in moments {
            for (_, operation) in &operations[next..moment] {
                card.work(operation);
            }
            next = moment;
            let mut cut = card.clone();
            // An operation that was interrupted has not been acknowledged.
            let at = operations.get(moment).map_or(usize::MAX, |(at, operation)| {
                cut.begin(operation);
                *at
            });
            let loss = Loss::ALL[rng.index(Loss::ALL.len())];
            cut.lose(loss, &mut rng);
            let dir = disk::quick();
            cut.put(dir.path());
            let known = acknowledged.partition_point(|it| *it < at);
            let what = format!("{seed}, cut at {moment} of {}, {loss:?}", operations.len());
            look(&dir.path().join(HOME), known.checked_sub(1), &expected, &what);
            *counts.entry(format!("{loss:?}")).or_insert(0) += 1;
        }
        // Make sure that the recorder has seen the writes.
        let flushes =
            operations.iter().filter(|(_, it)| matches!(it.action, Action::Flush)).count();
        assert!(flushes > works.len() / 2, "{flushes} flushes");
        assert!(operations.iter().any(|(_, it)| it.path.ends_with("journal")), "{seed}");
    }
    // What the campaign reports.
    writeln!(std::io::stdout(), "cuts: {counts:?}, 0 damaged, 0 acknowledged lost").unwrap();
}

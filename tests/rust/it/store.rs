//! The database over LMDB: what was acknowledged is there, errors are told apart, and none of them
//! is a panic.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use hypernode_core::contract::tables::{Batch, DbView, Overlay, Table};
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::sign::{BlockRecord, SignRecord};
use hypernode_node::disk::lmdb::{Depth, FORMAT, Store, StoreError, inspect};
use hypernode_node::disk::sign_state_file::SignStateFile;
use proptest::prelude::*;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::disk;

const NETWORK: Hash = Hash([1; 32]);
const MAP: u64 = 1024 * 1024;

fn open(dir: &Path) -> Result<Store, StoreError> {
    Store::open(dir, NETWORK, MAP)
}

/// A value of many bytes, of its own for each number.
fn batch(number: u64, bytes: usize) -> Batch {
    let value = number.to_be_bytes().repeat(bytes / 8);
    Batch(BTreeMap::from([((Table::Headers, number.to_be_bytes().to_vec()), Some(value))]))
}

/// Asserts that the batches of these numbers, and no others, are there.
fn assert_holds(store: &Store, numbers: std::ops::Range<u64>, bytes: usize) {
    let reader = store.reader();
    for number in numbers.clone() {
        let value = reader.get(Table::Headers, &number.to_be_bytes());
        assert_eq!(value, Some(number.to_be_bytes().repeat(bytes / 8)), "batch {number}");
    }
    assert_eq!(reader.next(Table::Headers, &numbers.end.to_be_bytes()), None);
    reader.finish().unwrap();
}

#[test]
fn batches_survive_a_restart_and_unclean_end_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open(dir.path()).unwrap();
    assert!(store.was_clean());
    store.persist(batch(0, 800)).unwrap();
    store.close().unwrap();
    let mut store = open(dir.path()).unwrap();
    assert!(store.was_clean());
    store.persist(batch(1, 800)).unwrap();
    drop(store);
    let store = open(dir.path()).unwrap();
    assert!(!store.was_clean());
    assert_holds(&store, 0..2, 800);
}

#[test]
fn map_grows_within_one_batch_and_over_many() {
    const BYTES: usize = 400_000;
    let dir = tempfile::tempdir().unwrap();
    let mut store = open(dir.path()).unwrap();
    for number in 0..10 {
        store.persist(batch(number, BYTES)).unwrap();
    }
    let large = Batch((10..40).flat_map(|number| batch(number, BYTES).0).collect());
    store.persist(large.clone()).unwrap();
    assert_holds(&store, 0..40, BYTES);
    drop(store);
    let mut store = open(dir.path()).unwrap();
    store.persist(batch(40, BYTES)).unwrap();
    assert_holds(&store, 0..41, BYTES);
}

/// The most that a 32-bit process maps: it needs that much of its addresses in one piece.
#[test]
fn map_of_a_gibibyte_opens() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(dir.path(), NETWORK, 1 << 30).unwrap();
    store.persist(batch(0, 800)).unwrap();
    // Again in the same process, as after a failed write.
    store.recover().unwrap();
    assert_holds(&store, 0..1, 800);
}

/// Each page begins with its number, of 8 bytes or of 4.
#[test]
fn database_of_other_word_size_is_refused_with_reason() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).unwrap().close().unwrap();
    let file = dir.path().join("chain/data.mdb");
    let mut bytes = fs::read(&file).unwrap();
    match cfg!(target_pointer_width = "64") {
        true => drop(bytes.drain(..4)),
        false => drop(bytes.splice(..0, [0; 4])),
    }
    fs::write(&file, bytes).unwrap();
    let refused = open(dir.path()).err().expect("it is refused");
    assert!(matches!(refused, StoreError::Damaged { .. }), "{refused:?}");
    assert!(refused.to_string().contains("32- and 64-bit differ"), "{refused}");
    assert!(refused.action().contains("fetches the chain from its peers"), "{refused}");
    let found = inspect(dir.path(), None, Depth::Pages, &mut |_, _| ()).unwrap();
    assert!(format!("{:?}", found.flaws).contains("32 and 64 bits differ"), "{:?}", found.flaws);
}

#[test]
fn small_write_does_not_make_the_file_longer() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open(dir.path()).unwrap();
    let length = || fs::metadata(dir.path().join("chain/data.mdb")).unwrap().len();
    store.persist(batch(0, 800)).unwrap();
    let first = length();
    for number in 1..20 {
        store.persist(batch(number, 800)).unwrap();
    }
    assert_eq!(length(), first);
    for number in 20..200 {
        store.persist(batch(number, 8000)).unwrap();
    }
    assert!(length() > first, "it has 1.4 MB more in it");
}

#[test]
fn store_of_other_process_or_network_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    let own = std::process::id();
    let second = open(dir.path()).err();
    assert!(matches!(second, Some(StoreError::Locked { by: Some(by), .. }) if by == own));
    drop(store);
    let other = Store::open(dir.path(), Hash([2; 32]), MAP).err();
    assert!(matches!(other, Some(StoreError::OtherNetwork { found: NETWORK, .. })), "{other:?}");
    open(dir.path()).unwrap();
}

#[test]
fn other_formats_and_foreign_file_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).unwrap().close().unwrap();
    let file = dir.path().join("chain/data.mdb");
    let mut bytes = fs::read(&file).unwrap();
    // The record is a key of the meta table, with its value behind it.
    let mark = [&b"format"[..], &FORMAT.to_be_bytes()].concat();
    let marks: Vec<usize> =
        (0..bytes.len() - 10).filter(|at| bytes[*at..].starts_with(&mark)).collect();
    assert!(!marks.is_empty());
    let mut open_as = |format: u32| {
        marks.iter().for_each(|at| bytes[at + 6..at + 10].copy_from_slice(&format.to_be_bytes()));
        fs::write(&file, &bytes).unwrap();
        open(dir.path()).err()
    };
    let newer = open_as(FORMAT + 1);
    assert!(
        matches!(newer, Some(StoreError::NewerFormat { found, .. }) if found == FORMAT + 1),
        "{newer:?}"
    );
    let older = open_as(FORMAT - 1).expect("it is refused").to_string();
    assert!(older.contains("older format"), "{older}");
    fs::write(&file, "no database, but as long as one ".repeat(1000)).unwrap();
    let foreign = open(dir.path()).err();
    assert!(matches!(foreign, Some(StoreError::Damaged { .. })), "{foreign:?}");
}

#[test]
fn value_changed_on_disk_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open(dir.path()).unwrap();
    for number in 0..50 {
        store.persist(batch(number, 800)).unwrap();
    }
    drop(store);
    let file = dir.path().join("chain/data.mdb");
    let mut bytes = fs::read(&file).unwrap();
    let mark = 17u64.to_be_bytes().repeat(100);
    for at in 0..bytes.len() - mark.len() {
        if bytes[at..].starts_with(&mark) {
            bytes[at + 400] ^= 1;
        }
    }
    fs::write(&file, bytes).unwrap();
    let store = open(dir.path()).unwrap();
    let reader = store.reader();
    assert!(reader.get(Table::Headers, &16u64.to_be_bytes()).is_some());
    assert_eq!(reader.get(Table::Headers, &17u64.to_be_bytes()), None);
    assert!(reader.get(Table::Headers, &18u64.to_be_bytes()).is_some());
    let failure = reader.finish().err();
    assert!(matches!(failure, Some(StoreError::Damaged { .. })), "{failure:?}");
    let reader = store.reader();
    assert!(reader.get(Table::Headers, &18u64.to_be_bytes()).is_some());
    reader.finish().unwrap();
}

#[test]
fn truncated_database_is_an_error_or_harmless() {
    const RECORDS: u64 = 200;
    let dir = tempfile::tempdir().unwrap();
    let mut store = open(dir.path()).unwrap();
    let first = |value| Batch(BTreeMap::from([((Table::Pool, vec![1]), value)]));
    store.persist(first(Some(vec![1; 100_000]))).unwrap();
    let all = Batch((0..RECORDS).flat_map(|number| batch(number, 800).0).collect());
    store.persist(all.clone()).unwrap();
    // The newest root comes to lie in pages freed before, with the records behind it.
    for size in [None, Some(1), Some(2), Some(3)] {
        store.persist(first(size.map(|size| vec![1; size]))).unwrap();
    }
    drop(store);
    let file = dir.path().join("chain/data.mdb");
    let whole = fs::read(&file).unwrap();
    let (mut refused, mut failed) = (0, 0);
    let used = whole.len() - whole.iter().rev().take_while(|byte| **byte == 0).count();
    for length in (1..used).step_by(709) {
        disk::put_file(&file, &whole[..length]);
        let store = match open(dir.path()) {
            Ok(store) => store,
            Err(StoreError::Damaged { .. }) => {
                refused += 1;
                continue;
            }
            Err(other) => panic!("cut at {length}: {other}"),
        };
        for number in 0..RECORDS {
            let reader = store.reader();
            let found = reader.get(Table::Headers, &number.to_be_bytes()).is_some();
            match reader.finish() {
                Ok(()) => assert!(found, "cut at {length}: nothing is said of {number}"),
                Err(StoreError::Damaged { .. }) => failed += 1,
                Err(other) => panic!("cut at {length}: {other}"),
            }
        }
    }
    assert!(refused > 0 && failed > 0, "{refused} refused, {failed} failed");
}

/// A write that fails for want of room leaves a store that goes on when there is room again.
fn fail_and_go_on(dir: &Path, fill: impl FnOnce(), free: impl FnOnce()) -> StoreError {
    const BYTES: usize = 80_000;
    let (network, key) = (NETWORK, PublicKey([2; 32]));
    let mut guard = SignStateFile::begin(&dir.join("sign"), network, key).unwrap();
    let mut store = open(dir).unwrap();
    store.persist(batch(0, BYTES)).unwrap();
    fill();
    let mut written = 1;
    let error = loop {
        match store.persist(batch(written, BYTES)) {
            Ok(()) => written += 1,
            Err(error) => break error,
        }
        assert!(written < 1000, "the room has no end");
    };
    let hash = BlockHash(Hash([3; 32]));
    guard.record(SignRecord::Block(BlockRecord { round: Round(1), slot: Slot(1), hash })).unwrap();
    store.recover().unwrap();
    assert_holds(&store, 0..written, BYTES);
    assert!(store.persist(batch(written, BYTES)).is_err());
    free();
    store.recover().unwrap();
    store.persist(batch(written, BYTES)).unwrap();
    assert_holds(&store, 0..written + 1, BYTES);
    drop(store);
    assert_holds(&open(dir).unwrap(), 0..written + 1, BYTES);
    error
}

fn write_up_to_a_file_size_limit(dir: &Path) {
    let limit = |bytes| {
        let maximum = getrlimit(Resource::Fsize).maximum;
        setrlimit(Resource::Fsize, Rlimit { current: bytes, maximum }).unwrap();
    };
    let error = fail_and_go_on(dir, || limit(Some(500_000)), || limit(None));
    assert!(matches!(error, StoreError::Io { doing: "write", .. }), "{error:?}");
}

#[test]
fn store_goes_on_after_a_refused_write() {
    if let Some(dir) = disk::dir() {
        return write_up_to_a_file_size_limit(&dir);
    }
    // `tests/system/test_disks.py` has the write refused by a full disk instead, which needs root.
    if let Some(dir) = disk::variable("HYPERNODE_TEST_SMALL_DISK") {
        return write_until_the_disk_is_full(&dir);
    }
    let dir = tempfile::tempdir().unwrap();
    let child = disk::command("store::store_goes_on_after_a_refused_write", dir.path());
    // Past the limit a process gets a signal, unless it ignores it; only a shell can say so without
    // unsafe code.
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", "trap '' XFSZ; exec \"$@\"", "sh"]).arg(child.get_program());
    shell.args(child.get_args());
    for (name, value) in child.get_envs() {
        shell.env(name, value.unwrap_or_default());
    }
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{}", disk::words(&output));
}

fn write_until_the_disk_is_full(dir: &Path) {
    let ballast = dir.join("ballast");
    fs::write(&ballast, vec![0; 1_000_000]).unwrap();
    let error = fail_and_go_on(dir, || (), || fs::remove_file(&ballast).unwrap());
    assert!(matches!(error, StoreError::DiskFull { .. }), "{error:?}");
}

/// An in-memory model of the database.
#[derive(Clone, Default)]
struct Model(disk::Content);

impl Model {
    fn persist(&mut self, batch: &Batch) {
        disk::apply(batch, &mut self.0);
    }
}

impl DbView for Model {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(&(table, key.to_vec())).cloned()
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        let from = (table, from.to_vec());
        let (place, value) = self.0.range(from..).next()?;
        (place.0 == table).then(|| (place.1.clone(), value.clone()))
    }

    fn last(&self, table: Table) -> Option<(Vec<u8>, Vec<u8>)> {
        let (place, value) = self.0.iter().rev().find(|(place, _)| place.0 == table)?;
        Some((place.1.clone(), value.clone()))
    }
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        (0..40u64).prop_map(|height| height.to_be_bytes().to_vec()),
        ((0..6u64), prop::collection::vec(0..3u8, 0..4)).prop_map(|(height, rest)| [
            height.to_be_bytes().as_slice(),
            &rest
        ]
        .concat()),
        prop::sample::select(vec![u64::MAX.to_be_bytes().to_vec(), vec![0xff; 40]]),
    ]
}

/// Any bytes may be asked for.
fn asked() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![3 => key(), 1 => prop::collection::vec(any::<u8>(), 0..12)]
}

fn random_batch() -> impl Strategy<Value = Batch> {
    let place = (prop::sample::select(Table::ALL.to_vec()), key());
    let value = prop::option::of(prop::collection::vec(any::<u8>(), 0..40));
    prop::collection::btree_map(place, value, 0..12).prop_map(Batch)
}

/// Asserts that both give the same answers to every question about these keys.
fn assert_alike(one: &dyn DbView, other: &dyn DbView, keys: &[Vec<u8>]) {
    for table in Table::ALL {
        assert_eq!(one.last(table), other.last(table), "last of {table:?}");
        assert_eq!(one.next(table, &[]), other.next(table, &[]), "first of {table:?}");
        for key in keys {
            assert_eq!(one.get(table, key), other.get(table, key), "{table:?} {key:?}");
            assert_eq!(one.next(table, key), other.next(table, key), "{table:?} {key:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..Default::default() })]

    #[test]
    fn store_answers_like_a_map(
        batches in prop::collection::vec((random_batch(), prop::bool::weighted(0.6)), 1..9),
        asked in prop::collection::vec(asked(), 8),
        written in prop::collection::vec((prop::sample::select(Table::ALL.to_vec()), key(), any::<Option<u16>>()), 8),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let mut store = open(dir.path()).unwrap();
        let mut model = Model::default();
        for (batch, is_appended) in &batches {
            let copy = batch.clone();
            if *is_appended { store.append(copy) } else { store.persist(copy) }.unwrap();
            model.persist(batch);
            let reader = store.reader();
            assert_alike(&reader, &model, &asked);
            let mut over_store = Overlay::new(&reader);
            let mut over_model = Overlay::new(&model);
            let mut both = model.clone();
            for (table, key, value) in &written {
                for overlay in [&mut over_store, &mut over_model] {
                    match value {
                        Some(value) => overlay.put(*table, key.clone(), value),
                        None => overlay.delete(*table, key.clone()),
                    }
                }
            }
            assert_alike(&over_store, &over_model, &asked);
            let batch = over_store.into_batch();
            prop_assert_eq!(&batch, &over_model.into_batch());
            both.persist(&batch);
            let mut over_store = Overlay::new(&reader);
            for (table, key, value) in &written {
                match value {
                    Some(value) => over_store.put(*table, key.clone(), value),
                    None => over_store.delete(*table, key.clone()),
                }
            }
            assert_alike(&over_store, &both, &asked);
            drop(over_store);
            reader.finish().unwrap();
        }
    }
}

#[test]
fn reads_leave_the_table_of_readers_alone_and_see_each_commit() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open(dir.path()).unwrap();
    let table = || fs::read(dir.path().join("chain/lock.mdb")).unwrap();
    for number in 0..2 {
        store.persist(batch(number, 800)).unwrap();
        assert_holds(&store, 0..number + 1, 800);
        let (before, reader) = (table(), store.reader());
        assert!(table() == before, "a read has changed the file");
        reader.finish().unwrap();
    }
}

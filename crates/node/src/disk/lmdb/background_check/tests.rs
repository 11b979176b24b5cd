//! Tests of a store that is opened unchecked: what it serves meanwhile, and how its check ends.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use hypernode_core::contract::tables::{Batch, DbView, Table};
use hypernode_core::types::hash::Hash;
use hypernode_core::types::rng::Rng;

use super::super::{Depth, inspect};
use super::*;

const NETWORK: Hash = Hash([1; 32]);
const MAP_BYTES: u64 = 64 << 20;
const ROWS: u64 = 300;
/// Where a page says how many nodes it has, and where they begin.
const NODE_COUNT_AT: usize = size_of::<usize>() + 4;
const NODES_START_AT: usize = NODE_COUNT_AT + 2;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// The database of a node that was killed. It has three levels, and old versions of its pages.
struct Killed {
    dir: tempfile::TempDir,
    rows: Rows,
    bytes: Vec<u8>,
    page_bytes: usize,
}

impl Killed {
    /// Its rows pass the whole check.
    fn new() -> Killed {
        Killed::with_values(|_| 32)
    }

    fn with_values(value_bytes: fn(u64) -> usize) -> Killed {
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let mut store = Store::open(dir.path(), NETWORK, MAP_BYTES).unwrap();
        let mut rows = Rows::new();
        for (version, step) in [(1, 1), (2, 50), (3, 70)] {
            let numbers = (0..ROWS).step_by(step);
            let written: Rows =
                numbers.map(|number| (key(number), vec![version; value_bytes(number)])).collect();
            store.persist(put(&written)).unwrap();
            rows.extend(written);
        }

        let open = store.require_open().unwrap();
        let page_bytes = usize::try_from(open.page_bytes).unwrap();
        let mut bytes = fs::read(store.dir.join(DATA_FILE)).unwrap();
        bytes.truncate(usize::try_from(open.used_bytes()).unwrap());
        Killed { dir, rows, bytes, page_bytes }
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("chain").join(DATA_FILE)
    }

    fn damage(&self, change: impl FnOnce(&mut [u8])) {
        let mut bytes = self.bytes.clone();
        change(&mut bytes);
        fs::write(self.file(), bytes).unwrap();
    }

    /// Where the key of this row is in the file. Old versions of its page have it too.
    fn places_of(&self, number: u64) -> Vec<usize> {
        let key = key(number);
        let end_of_key = [&key[8..], &self.rows[&key][..8]].concat();
        let mut places = Vec::new();
        for (page_number, page) in self.bytes.chunks(self.page_bytes).enumerate() {
            // The unused part of a page may have remains of any other.
            let start = u16::from_ne_bytes([page[NODES_START_AT], page[NODES_START_AT + 1]]);
            let mut offsets = usize::from(start)..page.len();
            if let Some(at) = offsets.find(|at| page[*at..].starts_with(&end_of_key)) {
                places.push(page_number * self.page_bytes + at);
            }
        }
        places
    }

    fn open_unchecked(&self) -> Result<Store, StoreError> {
        Store::open_unchecked(self.dir.path(), NETWORK, MAP_BYTES)
    }
}

/// A long key, so that few rows make a deep tree.
fn key(number: u64) -> Vec<u8> {
    number.to_be_bytes().repeat(30)
}

fn put(rows: &Rows) -> Batch {
    let changes =
        rows.iter().map(|(key, value)| ((Table::History, key.clone()), Some(value.clone())));
    Batch(changes.collect())
}

fn get(store: &Store, number: u64) -> Result<Option<Vec<u8>>, StoreError> {
    let reader = store.reader();
    let value = reader.get(Table::History, &key(number));
    reader.finish().map(|()| value)
}

/// Reads around one row in every way. Each answer must be right, unless the read has failed.
fn read_around(store: &Store, rows: &Rows, number: u64) -> Result<(), StoreError> {
    let reader = store.reader();
    let key = key(number);
    let after = [key.as_slice(), &[0]].concat();
    let next = rows.range(after.clone()..).next().map(|(key, value)| (key.clone(), value.clone()));
    let last = rows.last_key_value().map(|(key, value)| (key.clone(), value.clone()));

    assert!(reader.get(Table::History, &key).as_ref() == rows.get(&key) || reader.has_failed());
    assert!(reader.next(Table::History, &after) == next || reader.has_failed());
    assert!(reader.last(Table::History) == last || reader.has_failed());
    reader.finish()
}

/// Writes or deletes a run of rows, of which some are long.
fn write_some(store: &mut Store, rows: &mut Rows, rng: &mut Rng) -> Result<(), StoreError> {
    let first = rng.below(ROWS + 20);
    let is_deletion = rng.below(2) == 0;
    let mut batch = Batch::default();
    for number in first..=first + rng.below(4) {
        if is_deletion {
            rows.remove(&key(number));
        } else {
            let value_bytes = [0, 33, 700, 5_000][usize::try_from(rng.below(4)).unwrap()];
            rows.insert(key(number), vec![9; value_bytes]);
        }
        batch.0.insert((Table::History, key(number)), rows.get(&key(number)).cloned());
    }
    store.persist(batch)
}

fn finish_check(store: &mut Store) -> CheckState {
    loop {
        match store.poll_check() {
            CheckState::Running => std::thread::yield_now(),
            state @ (CheckState::Done | CheckState::Failed) => return state,
        }
    }
}

#[test]
fn row_that_lmdb_would_miss_without_an_error_is_reported_as_damage() {
    let killed = Killed::new();
    let places = killed.places_of(100);
    let change_key = |bytes: &mut [u8]| places.iter().for_each(|at| bytes[at + 100] ^= 1);
    let lose_last_node = |bytes: &mut [u8]| {
        places.iter().for_each(|at| bytes[at - at % killed.page_bytes + NODE_COUNT_AT] -= 2);
    };

    for harm in [&change_key as &dyn Fn(&mut [u8]), &lose_last_node] {
        killed.damage(harm);
        let store = Store::open(killed.dir.path(), NETWORK, MAP_BYTES).unwrap();
        let missed = (0..ROWS).find(|number| matches!(get(&store, *number), Ok(None))).unwrap();
        drop(store);

        let mut store = killed.open_unchecked().unwrap();
        assert!(get(&store, 200).unwrap().is_some(), "other rows are served meanwhile");
        assert!(matches!(get(&store, missed), Err(StoreError::Damaged { .. })));
        assert_eq!(store.poll_check(), CheckState::Failed);
    }
}

#[test]
fn write_into_a_damaged_page_is_refused_and_changes_nothing() {
    let killed = Killed::new();
    let places = killed.places_of(100);
    killed.damage(|bytes| places.iter().for_each(|at| bytes[at + 100] ^= 1));
    let before = fs::read(killed.file()).unwrap();

    let mut store = killed.open_unchecked().unwrap();
    let written = store.persist(put(&[(key(100), vec![4; 32])].into()));

    assert!(matches!(written, Err(StoreError::Damaged { .. })), "{written:?}");
    assert!(fs::read(killed.file()).unwrap() == before);
}

#[test]
fn no_flipped_bit_gives_a_wrong_answer_or_a_crash() {
    let killed = Killed::with_values(|number| if number % 30 == 0 { 5_000 } else { 32 });
    let mut rng = Rng::from_text("unchecked flips");
    let mut failures = 0;
    for flip in 0..200 {
        // Every second flip hits the start of a page, which has its header and its offsets.
        let mut at = usize::try_from(rng.below(killed.bytes.len() as u64)).unwrap();
        if flip % 2 == 0 {
            at = at - at % killed.page_bytes + at % 48;
        }
        killed.damage(|bytes| bytes[at] ^= 1 << rng.below(8));

        let mut rows = killed.rows.clone();
        let first = rng.below(ROWS);
        let used = killed.open_unchecked().and_then(|mut store| {
            write_some(&mut store, &mut rows, &mut rng)?;
            (first..ROWS).chain(0..first).try_for_each(|number| read_around(&store, &rows, number))
        });
        failures += u32::from(used.is_err());
    }
    assert!((30..170).contains(&failures), "{failures}");
}

#[test]
fn intact_database_passes_every_access_and_the_check_while_it_is_written() {
    let killed = Killed::new();
    let mut store = killed.open_unchecked().unwrap();
    let mut rows = killed.rows.clone();
    let mut rng = Rng::from_text("writes");

    assert_eq!(store.poll_check(), CheckState::Running);
    assert!(store.has_other_reader(), "pruning pauses");
    for _ in 0..500 {
        write_some(&mut store, &mut rows, &mut rng).unwrap();
        read_around(&store, &rows, rng.below(ROWS)).unwrap();
    }

    assert_eq!(finish_check(&mut store), CheckState::Done);
    assert!(store.access_check.is_none() && !store.has_other_reader());
    drop(store);
    let found = inspect(killed.dir.path(), None, Depth::Pages, &mut |_, _| ()).unwrap();
    assert_eq!(found.flaws.kept, []);
}

#[test]
fn commit_that_is_checked_stays_whole_until_the_check_ends() {
    let killed = Killed::new();
    let mut store = killed.open_unchecked().unwrap();
    let file = File::open(killed.file()).unwrap();
    let meta = pages::read_newest_meta(&file).unwrap();
    store.poll_check();

    for _ in 0..4 {
        store.persist(put(&killed.rows)).unwrap();
    }

    assert_eq!(inspect_commit(&file, meta, NETWORK, &|| false).unwrap().kept, []);
    assert!(inspect_commit(&file, meta, NETWORK, &|| true).is_err(), "it can be cancelled");
}

#[test]
fn damage_in_a_row_that_nobody_reads_is_found_also_after_the_map_has_grown() {
    let killed = Killed::new();
    let places = killed.places_of(100);
    killed.damage(|bytes| places.iter().for_each(|at| bytes[at + 240] ^= 1));
    let mut store = killed.open_unchecked().unwrap();
    store.poll_check();

    store.grow_map().unwrap();

    assert_eq!(finish_check(&mut store), CheckState::Failed);
    assert!(get(&store, 200).is_err(), "nothing more is served");
}

#[test]
fn check_is_given_up_before_the_writes_beside_it_fill_the_room() {
    let killed = Killed::new();
    let mut store = killed.open_unchecked().unwrap();
    store.limit_map_size(3 * killed.bytes.len() as u64);
    store.poll_check();
    // This stands in for a thread that is still at work.
    let (_sender, result) = smol::channel::bounded(1);
    store.open.as_mut().unwrap().background_check.as_mut().unwrap().result = result;
    assert_eq!(store.poll_check(), CheckState::Running);

    store.persist(put(&killed.rows)).unwrap();
    store.persist(put(&killed.rows)).unwrap();

    assert_eq!(store.poll_check(), CheckState::Failed);
    store.close().unwrap();
}

//! Tests of the store with a journal: what is replayed, on which database, and who sees it. Power
//! cuts are in `tests/rust/it/power.rs`.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use hypernode_core::contract::tables::{self, Batch, DbView, Table};
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::hash::Hash;

use super::super::{DATA_FILE, Depth, ReadOnlyStore, Store, StoreError, inspect};
use super::damage::JournalDamage;
use super::*;

const NETWORK: Hash = Hash([1; 32]);
/// Names the directory in which a child process writes.
const WRITER_DIR_VARIABLE: &str = "HYPERNODE_TEST_WRITER";

fn open(dir: &Path) -> Store {
    Store::open(dir, NETWORK, 1 << 20).unwrap()
}

/// A new store whose journal is begun. LMDB holds row 0.
fn journaling(dir: &Path) -> Store {
    let mut store = open(dir);
    store.append(put(0, 10)).unwrap();
    store
}

fn put(number: u64, bytes: usize) -> Batch {
    Batch([((Table::Pool, tables::index_key(SealIndex(number))), Some(vec![7; bytes]))].into())
}

fn delete(number: u64) -> Batch {
    Batch([((Table::Pool, tables::index_key(SealIndex(number))), None)].into())
}

fn numbers(reader: &dyn DbView) -> Vec<u64> {
    let rows = tables::entries(reader, Table::Pool, Vec::new());
    rows.map(|(key, _)| u64::from_be_bytes(key.try_into().unwrap())).collect()
}

/// The rows that a start finds.
fn stored(dir: &Path) -> Vec<u64> {
    numbers(&open(dir).reader())
}

fn file(dir: &Path, name: &str) -> PathBuf {
    dir.join("chain").join(name)
}

fn edit_journal(dir: &Path, edit: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file(dir, JOURNAL_FILE)).unwrap();
    edit(&mut bytes);
    fs::write(file(dir, JOURNAL_FILE), bytes).unwrap();
}

fn in_memory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

#[test]
fn appended_batches_outlive_the_process_and_leave_lmdb_alone() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    let before = fs::read(file(dir.path(), DATA_FILE)).unwrap();
    store.mirror_sign_state(vec![5]);
    for batch in [put(1, 10), put(2, 9_000), delete(0)] {
        store.append(batch).unwrap();
    }
    store.flush().unwrap();
    assert!(fs::read(file(dir.path(), DATA_FILE)).unwrap() == before);
    drop(store);
    assert_eq!(stored(dir.path()), [1, 2]);
    assert_eq!(open(dir.path()).mirrored_sign_state().unwrap(), Some(vec![5]));
    let read_only = ReadOnlyStore::open(dir.path(), NETWORK).unwrap();
    assert_eq!(numbers(&read_only.reader()), [1, 2]);
    assert_eq!(read_only.mirrored_sign_state().unwrap(), Some(vec![5]));
}

#[test]
fn entries_share_a_page_until_a_flush_and_never_after_it() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    let used = |store: &Store| store.journal.as_ref().unwrap().used_bytes();
    (1..=3).for_each(|number| store.append(put(number, 300)).unwrap());
    store.flush().unwrap();
    assert_eq!(used(&store), PAGE_BYTES);
    store.append(put(4, 300)).unwrap();
    store.flush().unwrap();
    assert_eq!(used(&store), 2 * PAGE_BYTES);
}

#[test]
fn journal_is_not_replayed_on_another_database() {
    let (ours, other) = (in_memory(), in_memory());
    // Both have made the same number of commits, so only their salts tell them apart.
    drop(journaling(other.path()));
    journaling(ours.path()).append(put(1, 10)).unwrap();
    fs::copy(file(ours.path(), JOURNAL_FILE), file(other.path(), JOURNAL_FILE)).unwrap();
    assert_eq!((stored(ours.path()), stored(other.path())), (vec![0, 1], vec![0]));
}

#[test]
fn journal_is_not_replayed_on_an_older_or_newer_state_of_its_database() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    let older = fs::read(file(dir.path(), DATA_FILE)).unwrap();
    store.persist(put(1, 10)).unwrap();
    store.append(put(2, 10)).unwrap();
    // A program that knows no journal writes to LMDB alone.
    let foreign = Changes::from_batch(put(3, 10)).unwrap();
    let salt = store.journal.as_ref().map(Journal::salt);
    store.require_open().unwrap().write(&Changes::default(), &foreign, salt).unwrap();
    drop(store);
    assert_eq!(stored(dir.path()), [0, 1, 3]);
    fs::write(file(dir.path(), DATA_FILE), older).unwrap();
    assert_eq!(stored(dir.path()), [0]);
    // This commit gets the number of the one after which the journal was written.
    open(dir.path()).persist(put(4, 10)).unwrap();
    assert_eq!(stored(dir.path()), [0, 4]);
}

#[test]
fn replay_ends_at_the_first_bad_entry_and_later_ones_never_come_back() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    store.append(put(1, 10)).unwrap();
    let second = store.journal.as_ref().unwrap().used_bytes();
    store.append(put(2, 10)).unwrap();
    store.flush().unwrap();
    store.append(put(3, 10)).unwrap();
    drop(store);
    let whole = fs::read(file(dir.path(), JOURNAL_FILE)).unwrap();
    for at in 0..2 * second {
        edit_journal(dir.path(), |bytes| {
            *bytes = whole[..2 * PAGE_BYTES].to_vec();
            bytes[at] ^= 0x80;
        });
        assert_eq!(stored(dir.path()), if at < second { &[0][..] } else { &[0, 1] }, "byte {at}");
    }
    // The lost batch comes again, and must not bring its old successor with it.
    let mut store = open(dir.path());
    store.append(put(2, 10)).unwrap();
    store.append(put(1, 10)).unwrap();
    store.append(put(2, 10)).unwrap();
    drop(store);
    assert_eq!(stored(dir.path()), [0, 1, 2]);
}

/// Writes rows 1 to 3, each flushed on a page of its own, and rows 4 and 5 without a flush.
fn write_and_crash(dir: &Path, has_second_copy: bool) {
    let mut store = open(dir);
    store.set_second_journal_copy(has_second_copy);
    for number in 0..=3 {
        store.append(put(number, 10)).unwrap();
        store.flush().unwrap();
    }
    (4..=5).for_each(|number| store.append(put(number, 5_000)).unwrap());
}

/// What a start finds after these bytes have changed. `db check` must agree with it.
fn after_damage(has_second_copy: bool, places: &[usize]) -> (Option<JournalDamage>, Vec<u64>) {
    let dir = in_memory();
    write_and_crash(dir.path(), has_second_copy);
    edit_journal(dir.path(), |bytes| places.iter().for_each(|at| bytes[*at] ^= 1));
    let flaws = inspect(dir.path(), None, Depth::Pages, &mut |_, _| ()).unwrap().flaws.count;
    let damage = open(dir.path()).journal_damage();
    assert_eq!(flaws > 0, damage.is_some());
    assert_eq!(file(dir.path(), "journal.damaged").exists(), damage.is_some());
    (damage, stored(dir.path()))
}

#[test]
fn damage_in_a_flushed_entry_is_reported_and_a_torn_end_is_not() {
    // A byte of the length, of the checksum and of the rows.
    for at in [1, LENGTH_BYTES, HEADER_BYTES + 9] {
        let lost = Some(JournalDamage::EntriesLost);
        assert_eq!(after_damage(false, &[at]), (lost, vec![0]));
        assert_eq!(after_damage(false, &[2 * PAGE_BYTES + at]), (lost, vec![0, 1, 2]));
        assert_eq!(after_damage(false, &[3 * PAGE_BYTES + at]), (None, vec![0, 1, 2, 3]));
    }
}

#[test]
fn journal_with_two_copies_loses_an_entry_only_if_both_are_damaged() {
    let (first, second, all) = (PAGE_BYTES + 30, JOURNAL_BYTES + 30, vec![0, 1, 2, 3, 4, 5]);
    assert_eq!(after_damage(true, &[]), (None, all.clone()));
    for places in [&[first][..], &[second], &[first, second]] {
        assert_eq!(after_damage(true, places), (Some(JournalDamage::OneCopy), all.clone()));
    }
    let both = [first, JOURNAL_BYTES + first];
    assert_eq!(after_damage(true, &both), (Some(JournalDamage::EntriesLost), vec![0, 1]));
}

#[test]
fn truncated_or_missing_journal_leaves_an_older_database() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    (1..=2).for_each(|number| store.append(put(number, 3_000)).unwrap());
    drop(store);
    let flaws = || inspect(dir.path(), None, Depth::Pages, &mut |_, _| ()).unwrap().flaws.count;
    assert_eq!(flaws(), 0);
    edit_journal(dir.path(), |bytes| bytes.truncate(PAGE_BYTES));
    assert_eq!((flaws(), stored(dir.path())), (1, vec![0, 1]));
    fs::remove_file(file(dir.path(), JOURNAL_FILE)).unwrap();
    assert_eq!((flaws(), stored(dir.path())), (1, vec![0]));
}

#[test]
fn intake_that_changes_no_row_still_ends_its_entries() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    store.append(put(1, 10)).unwrap();
    store.flush().unwrap();
    store.append(delete(1)).unwrap();
    store.take_in_journal().unwrap();
    drop(store);
    // A power cut loses the page with the deletion, which was never flushed.
    edit_journal(dir.path(), |bytes| bytes[PAGE_BYTES..].fill(0));
    assert_eq!(stored(dir.path()), [0]);
}

#[test]
fn journal_and_its_memory_stay_within_their_bound_whatever_is_appended() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    let sizes = [0; 20_000].into_iter().chain([700_000, 700_000, 700_000, 2 * JOURNAL_BYTES, 1]);
    let mut last = 0;
    for (number, bytes) in (1..).zip(sizes) {
        store.append(put(number, bytes)).unwrap();
        assert!(store.journal_used_bytes() <= JOURNAL_BYTES);
        last = number;
    }
    store.append(put(last, JOURNAL_BYTES / 2)).unwrap();
    assert_eq!(store.journal_used_bytes(), 0, "so large a batch is written only once");
    for number in [last - 1, last] {
        store.append(put(number, JOURNAL_BYTES / 4)).unwrap();
    }
    assert!(store.journal_used_bytes() >= JOURNAL_BYTES / 2);
    store.flush().unwrap();
    assert_eq!(store.journal_used_bytes(), 0, "it was half full");
    drop(store);
    assert!(stored(dir.path()).into_iter().eq(0..=last));
    assert_eq!(fs::metadata(file(dir.path(), JOURNAL_FILE)).unwrap().len(), JOURNAL_BYTES as u64);
}

#[test]
fn failed_intake_loses_nothing_and_the_store_can_be_read_meanwhile() {
    let dir = in_memory();
    let mut store = Store::open(dir.path(), NETWORK, 0).unwrap();
    store.limit_map_size(1 << 20);
    store.append(put(0, 10)).unwrap();
    store.append(put(1, 750_000)).unwrap();
    store.append(put(2, 750_000)).unwrap();
    assert!(matches!(store.take_in_journal(), Err(StoreError::MapFull { .. })));
    store.recover().unwrap();
    assert_eq!(numbers(&store.reader()), [0, 1, 2]);
    store.allow_pruning_headroom(true);
    store.append(put(3, 10)).unwrap();
    drop(store);
    assert_eq!(stored(dir.path()), [0, 1, 2, 3]);
}

#[test]
fn batches_go_to_lmdb_if_space_is_short_or_no_journal_can_be_made() {
    for is_short in [true, false] {
        let dir = in_memory();
        let mut store = open(dir.path());
        store.set_short_of_space(is_short);
        if !is_short {
            fs::create_dir(file(dir.path(), JOURNAL_FILE)).unwrap();
        }
        (0..3).for_each(|number| store.append(put(number, 10)).unwrap());
        assert!(store.journaled.is_empty() && !file(dir.path(), JOURNAL_FILE).is_file());
        drop(store);
        assert_eq!(stored(dir.path()), [0, 1, 2]);
    }
}

#[test]
fn key_that_lmdb_would_refuse_never_enters_the_journal() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    let with_key = |bytes| Batch([((Table::Pool, vec![1; bytes]), Some(Vec::new()))].into());
    assert!(store.append(with_key(511)).is_err());
    store.append(with_key(510)).unwrap();
    store.take_in_journal().unwrap();
}

#[test]
fn inspection_counts_the_journal_and_a_clean_close_leaves_no_trace_of_it() {
    let dir = in_memory();
    let mut store = journaling(dir.path());
    store.persist(put(2, 10)).unwrap();
    store.persist(put(4, 10)).unwrap();
    for batch in [delete(0), put(1, 50), put(2, 20), put(5, 30)] {
        store.append(batch).unwrap();
    }
    drop(store);
    let look = || {
        let found = inspect(dir.path(), Some(NETWORK), Depth::Pages, &mut |_, _| {}).unwrap();
        assert_eq!(found.flaws.kept, []);
        (found.tables[&Table::Pool].entries, found.tables[&Table::Pool].bytes)
    };
    let before = look();
    open(dir.path()).close().unwrap();
    assert_eq!((before.0, look()), (4, before));
    let store = open(dir.path());
    assert_eq!(store.reader().into_metadata(super::super::JOURNAL_SALT_KEY).unwrap(), None);
}

/// The number that the writing child stores last.
fn last_number() -> u64 {
    hypernode_seeds::scaled(30_000)
}

fn count_up_as_child(dir: &Path) {
    let mut store = open(dir);
    for number in 1..=last_number() {
        let mut batch = put(number, 1_000);
        batch.0.extend(delete(number - 1).0);
        store.append(batch).unwrap();
        if number % 100 == 0 {
            store.take_in_journal().unwrap();
        }
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "a test has no other arguments")]
fn reader_in_another_process_never_goes_back_while_intakes_overwrite_the_journal() {
    if let Some(dir) = std::env::var_os(WRITER_DIR_VARIABLE) {
        return count_up_as_child(Path::new(&dir));
    }
    let dir = in_memory();
    drop(journaling(dir.path()));
    let read_only = ReadOnlyStore::open(dir.path(), NETWORK).unwrap();
    let mut writer = Command::new(std::env::current_exe().unwrap())
        .arg("reader_in_another_process_never_goes_back")
        .env(WRITER_DIR_VARIABLE, dir.path())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let mut seen = Vec::new();
    let status = loop {
        let status = writer.try_wait().unwrap();
        seen.push(numbers(&read_only.reader()));
        if let Some(status) = status {
            break status;
        }
    };
    assert!(status.success());
    let wrong = seen.windows(2).find(|pair| pair[1].len() != 1 || pair[1] < pair[0]);
    assert_eq!((wrong, seen.last()), (None, Some(&vec![last_number()])));
}

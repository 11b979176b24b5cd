//! The sign-state file: whatever happens to it, what was signed is known or nothing is signed.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use hypernode_core::types::clock::{Round, SealIndex, Slot};
use hypernode_core::types::codec;
use hypernode_core::types::hash::{BlockHash, Hash, hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::seal::Step;
use hypernode_core::types::sign::{
    BlockRecord, Gaps, Lock, ProtectionState, SignRecord, SignState, UnprovenReason, VoteRecord,
};
use hypernode_node::disk::sign_state_file::{SignStateError, SignStateFile};

use crate::disk;

const NETWORK: Hash = Hash([1; 32]);
const KEY: PublicKey = PublicKey([2; 32]);
const PAGE_BYTES: usize = 4096;

fn record(slot: u32, byte: u8) -> SignRecord {
    SignRecord::Block(BlockRecord {
        round: Round(300),
        slot: Slot(slot),
        hash: BlockHash(Hash([byte; 32])),
    })
}

/// A vote with its lock, in a view; for nothing when the byte is 0.
fn vote(view: u32, step: Step, byte: u8) -> SignRecord {
    let value = (byte != 0).then_some(Hash([byte; 32]));
    let lock = Some(Lock { view: 1, value: Hash([9; 32]) });
    SignRecord::Vote(VoteRecord { index: SealIndex(300), view, step, value, lock })
}

/// A page of format 3, which did not know heartbeats, of round 300 slot 4.
fn page_of_format_before() -> Vec<u8> {
    let SignRecord::Block(block) = record(4, 7) else { unreachable!("it is one") };
    let (vote, file) = (None::<VoteRecord>, None::<()>);
    let state = (Some(block), Gaps::default(), vote, ProtectionState::Proven);
    let content = codec::encode(&(5_u64, NETWORK, KEY, state, file));
    let mut page = b"hn-sign\n\0\0\0\x03".to_vec();
    page.extend(u32::try_from(content.len()).unwrap().to_be_bytes());
    page.extend(content);
    page.resize(PAGE_BYTES - 32, 0);
    let checksum = hash("sign-state", &[&page]);
    page.extend(checksum.0);
    page
}

fn open(dir: &Path) -> Result<SignStateFile, SignStateError> {
    SignStateFile::begin(dir, NETWORK, KEY)
}

/// What a node would start with, the file being `bytes`: the vote where there is one, or else the
/// block.
fn load_from(dir: &Path, bytes: &[u8]) -> Result<Option<SignRecord>, SignStateError> {
    disk::put_file(&dir.join("sign-state"), bytes);
    open(dir).map(|guard| newest(&guard))
}

fn newest(guard: &SignStateFile) -> Option<SignRecord> {
    let SignState { block, vote, .. } = guard.state();
    vote.map(SignRecord::Vote).or(block.map(SignRecord::Block))
}

/// The file before and after the second of two records.
fn written(dir: &Path, records: [SignRecord; 2]) -> (Vec<u8>, Vec<u8>) {
    let mut guard = open(dir).unwrap();
    guard.record(records[0]).unwrap();
    let before = fs::read(dir.join("sign-state")).unwrap();
    guard.record(records[1]).unwrap();
    let after = fs::read(dir.join("sign-state")).unwrap();
    (before, after)
}

/// The file after a block of slot 1, and after one of slot 2.
fn two_records(dir: &Path) -> (Vec<u8>, Vec<u8>) {
    written(dir, [record(1, 1), record(2, 2)])
}

#[test]
fn signed_records_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut guard = open(dir.path()).unwrap();
    assert_eq!(guard.state().block, None);
    // Less than a round before the next one, or the slots between them would be remembered as
    // unsigned.
    let before = BlockRecord { round: Round(299), slot: Slot(6), hash: BlockHash(Hash([1; 32])) };
    guard.record(SignRecord::Block(before)).unwrap();
    guard.record(record(5, 1)).unwrap();
    for refused in [record(5, 2), record(4, 1)] {
        assert!(matches!(guard.record(refused), Err(SignStateError::Refused(_))));
    }
    drop(guard);
    let mut guard = open(dir.path()).unwrap();
    assert_eq!(guard.state().block.map(SignRecord::Block), Some(record(5, 1)));
    assert!(matches!(guard.record(record(5, 2)), Err(SignStateError::Refused(_))));
    guard.record(record(5, 1)).unwrap();
    guard.record(record(6, 2)).unwrap();
}

#[test]
fn torn_write_leaves_old_or_new_record() {
    torn_anywhere([record(1, 1), record(2, 2)]);
    torn_anywhere([vote(2, Step::Commit, 1), vote(3, Step::Prepare, 2)]);
    torn_anywhere([vote(2, Step::Prepare, 1), vote(2, Step::Commit, 0)]);
}

fn torn_anywhere(records: [SignRecord; 2]) {
    let dir = tempfile::tempdir().unwrap();
    let (before, after) = written(dir.path(), records);
    let [old, new] = records.map(Some);
    let mut seen = BTreeSet::new();
    for written in 0..=after.len() {
        let torn = [&after[..written], &before[written..]].concat();
        if !seen.insert(torn.clone()) {
            continue;
        }
        let state = load_from(dir.path(), &torn).unwrap();
        // The first copy is whole from here on.
        let expected = if written >= PAGE_BYTES { [new, new] } else { [old, new] };
        assert!(expected.contains(&state), "{written} bytes: {state:?}");
        let repaired = fs::read(dir.path().join("sign-state")).unwrap();
        assert_eq!(repaired[..PAGE_BYTES], repaired[PAGE_BYTES..], "{written} bytes");
    }
    assert!(seen.len() > 2 * 64, "both copies differ in many bytes: {}", seen.len());
}

#[test]
fn truncated_file_is_damaged_and_not_empty() {
    let dir = tempfile::tempdir().unwrap();
    let (_, file) = written(dir.path(), [record(1, 1), vote(2, Step::Commit, 2)]);
    for length in 0..file.len() {
        let state = load_from(dir.path(), &file[..length]);
        assert!(matches!(state, Err(SignStateError::Damaged { .. })), "{length} bytes: {state:?}");
    }
    let longer = [file.as_slice(), &[0]].concat();
    assert!(matches!(load_from(dir.path(), &longer), Err(SignStateError::Damaged { .. })));
    assert_eq!(load_from(dir.path(), &file).unwrap(), Some(vote(2, Step::Commit, 2)));
}

#[test]
fn one_lost_page_is_repaired_and_two_are_damage() {
    let dir = tempfile::tempdir().unwrap();
    let (before, file) = two_records(dir.path());
    for copy in 0..2 {
        for rot in [vec![0; PAGE_BYTES], vec![0xff; PAGE_BYTES]] {
            let mut lost = file.clone();
            lost[copy * PAGE_BYTES..][..PAGE_BYTES].copy_from_slice(&rot);
            assert_eq!(load_from(dir.path(), &lost).unwrap(), Some(record(2, 2)));
        }
    }
    let mut both = before;
    both[100] ^= 1;
    both[PAGE_BYTES + 100] ^= 1;
    assert!(matches!(load_from(dir.path(), &both), Err(SignStateError::Damaged { .. })));
    assert!(matches!(
        load_from(dir.path(), &vec![0; 2 * PAGE_BYTES]),
        Err(SignStateError::Damaged { .. })
    ));
}

#[test]
fn vote_and_lock_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut guard = open(dir.path()).unwrap();
    guard.record(record(5, 1)).unwrap();
    guard.record(vote(2, Step::Prepare, 1)).unwrap();
    drop(guard);
    let mut guard = open(dir.path()).unwrap();
    let state = guard.state();
    assert_eq!(state.block.map(SignRecord::Block), Some(record(5, 1)));
    assert_eq!(state.vote.map(SignRecord::Vote), Some(vote(2, Step::Prepare, 1)));
    for refused in [vote(2, Step::Prepare, 2), vote(2, Step::Prepare, 0), vote(1, Step::Commit, 1)]
    {
        assert!(matches!(guard.record(refused), Err(SignStateError::Refused(_))), "{refused:?}");
    }
    guard.record(vote(2, Step::Prepare, 1)).unwrap();
    guard.record(vote(2, Step::Commit, 0)).unwrap();
    guard.record(record(6, 2)).unwrap();
}

#[test]
fn file_of_the_format_before_is_converted() {
    let dir = tempfile::tempdir().unwrap();
    let page = page_of_format_before();
    let file = page.repeat(2);
    let before = load_from(dir.path(), &file).unwrap();
    assert_eq!(before, Some(record(4, 7)));
    let mut guard = open(dir.path()).unwrap();
    assert_eq!(guard.state().protection, ProtectionState::Proven);
    assert!(matches!(guard.record(record(4, 8)), Err(SignStateError::Refused(_))));
    guard.record(vote(0, Step::Prepare, 1)).unwrap();
    drop(guard);
    // An interrupted conversion leaves one page of each format.
    let new = fs::read(dir.path().join("sign-state")).unwrap();
    assert_ne!(new[..PAGE_BYTES], page[..]);
    for torn in [[&new[..PAGE_BYTES], &page].concat(), [&page, &new[PAGE_BYTES..]].concat()] {
        assert_eq!(load_from(dir.path(), &torn).unwrap(), Some(vote(0, Step::Prepare, 1)));
    }
}

#[test]
fn copied_file_signs_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut guard = open(dir.path()).unwrap();
    guard.record(record(1, 1)).unwrap();
    drop(guard);
    let copy = tempfile::tempdir().unwrap();
    for name in ["sign-state", "sign-state.lock"] {
        fs::copy(dir.path().join(name), copy.path().join(name)).unwrap();
    }
    let mut copied = open(copy.path()).unwrap();
    let state = copied.state();
    assert_eq!(state.protection, ProtectionState::Unproven(UnprovenReason::Copied));
    assert_eq!(state.block.map(SignRecord::Block), Some(record(1, 1)));
    assert!(matches!(copied.record(record(2, 1)), Err(SignStateError::Refused(_))));
    drop(copied);
    // The mark of a copy survives a restart, until a correction removes it.
    let mut copied = open(copy.path()).unwrap();
    assert_eq!(copied.state().protection, ProtectionState::Unproven(UnprovenReason::Copied));
    let proven = SignState { protection: ProtectionState::Proven, ..state };
    copied.record(SignRecord::Correction(proven)).unwrap();
    drop(copied);
    let mut copied = open(copy.path()).unwrap();
    copied.record(record(2, 1)).unwrap();
    // A file that is only moved does not count as a copy.
    drop(guard_moved(dir.path()));
}

/// The guard of a directory that was renamed, which may sign.
fn guard_moved(dir: &Path) -> SignStateFile {
    let moved = dir.join("moved");
    fs::create_dir(&moved).unwrap();
    for name in ["sign-state", "sign-state.lock"] {
        fs::rename(dir.join(name), moved.join(name)).unwrap();
    }
    let mut guard = open(&moved).unwrap();
    guard.record(record(3, 1)).unwrap();
    guard
}

#[test]
fn deleted_file_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    let look = || {
        let guard = SignStateFile::open(dir.path(), NETWORK, KEY).unwrap();
        guard.state().protection
    };
    assert!(matches!(SignStateFile::look(dir.path()), Err(SignStateError::Missing { .. })));
    let held = SignStateFile::open_existing(dir.path(), NETWORK, KEY);
    assert!(matches!(held, Err(SignStateError::Missing { .. })));
    assert_eq!(look(), ProtectionState::New);
    fs::remove_file(dir.path().join("sign-state")).unwrap();
    assert_eq!(look(), ProtectionState::Unproven(UnprovenReason::Missing));
    // Also when it is a key that was made just now: this directory has seen another file.
    fs::remove_file(dir.path().join("sign-state")).unwrap();
    assert_eq!(
        open(dir.path()).unwrap().state().protection,
        ProtectionState::Unproven(UnprovenReason::Missing)
    );
}

#[test]
fn unfinished_file_is_created_again() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("sign-state.first"), b"").unwrap();
    fs::write(dir.path().join("sign-state.new"), b"half").unwrap();
    fs::write(dir.path().join("sign-state.lock"), b"").unwrap();
    let mut guard = open(dir.path()).unwrap();
    assert_eq!(guard.state().protection, ProtectionState::Proven, "there was none before");
    guard.record(record(1, 1)).unwrap();
    assert_eq!(fs::read(dir.path().join("sign-state")).unwrap().len(), 2 * PAGE_BYTES);
}

#[test]
fn deleted_file_is_noticed_after_power_cut_during_its_replacement() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()).unwrap());
    fs::remove_file(dir.path().join("sign-state")).unwrap();
    fs::write(dir.path().join("sign-state.new"), b"half").unwrap();
    assert_eq!(
        open(dir.path()).unwrap().state().protection,
        ProtectionState::Unproven(UnprovenReason::Missing)
    );
}

#[test]
fn sign_state_file_of_other_process_key_or_network_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let guard = open(dir.path()).unwrap();
    let own = std::process::id();
    let second = open(dir.path());
    assert!(matches!(second, Err(SignStateError::Locked { by: Some(by), .. }) if by == own));
    drop(guard);
    let other = SignStateFile::begin(dir.path(), NETWORK, PublicKey([3; 32]));
    assert!(matches!(other, Err(SignStateError::OtherKey { found: KEY, .. })), "{other:?}");
    let other = SignStateFile::begin(dir.path(), Hash([4; 32]), KEY);
    assert!(matches!(other, Err(SignStateError::OtherNetwork { found: NETWORK, .. })), "{other:?}");
    open(dir.path()).unwrap();
}

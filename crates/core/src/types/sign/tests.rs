//! Tests which signatures a sign state admits, and how two sign states are merged.

use std::collections::BTreeSet;

use super::*;
use crate::types::clock::SealIndex;
use crate::types::rng::Rng;

#[test]
fn only_later_or_identical_signature_is_admitted() {
    let record = |round, slot, byte| {
        SignRecord::Block(BlockRecord {
            round: Round(round),
            slot: Slot(slot),
            hash: BlockHash(Hash([byte; 32])),
        })
    };
    let first = SignState::default().admit(record(4, 9, 1)).expect("nothing was signed before");
    let state = first.admit(record(5, 3, 1)).expect("it is later");
    for (asked, admitted) in [
        (record(5, 3, 1), true),
        (record(5, 3, 2), false),
        (record(5, 2, 1), false),
        (record(4, 9, 1), false),
        (record(5, 4, 2), true),
        (record(6, 0, 2), true),
    ] {
        assert_eq!(state.admit(asked).is_ok(), admitted, "{asked:?}");
    }
}

#[test]
fn earlier_vote_is_refused_whatever_blocks_were_signed() {
    let record = |index, view, step, byte| {
        let value = (byte != 0).then_some(Hash([byte; 32]));
        SignRecord::Vote(VoteRecord { index, view, step, value, lock: None })
    };
    let block = BlockRecord { round: Round(9), slot: Slot(0), hash: BlockHash(Hash([1; 32])) };
    let state = SignState { block: Some(block), ..SignState::default() };
    let state =
        state.admit(record(SealIndex(5), 2, Step::Prepare, 1)).expect("no vote was cast before");
    assert_eq!(state.block, Some(block));
    for (asked, admitted) in [
        (record(SealIndex(5), 2, Step::Prepare, 1), true),
        (record(SealIndex(5), 2, Step::Prepare, 2), false),
        (record(SealIndex(5), 2, Step::Prepare, 0), false),
        (record(SealIndex(5), 2, Step::Propose, 1), false),
        (record(SealIndex(5), 1, Step::Commit, 1), false),
        (record(SealIndex(4), 9, Step::Commit, 1), false),
        (record(SealIndex(5), 2, Step::Commit, 0), true),
        (record(SealIndex(5), 3, Step::Propose, 2), true),
        (record(SealIndex(6), 0, Step::Propose, 2), true),
    ] {
        assert_eq!(state.admit(asked).is_ok(), admitted, "{asked:?}");
    }
}

fn vote(view: u32, step: Step, byte: u8, lock: Option<u32>) -> VoteRecord {
    let value = (byte != 0).then_some(Hash([byte; 32]));
    let lock = lock.map(|view| Lock { view, value: Hash([byte; 32]) });
    VoteRecord { index: SealIndex(5), view, step, value, lock }
}

fn voted(vote: VoteRecord) -> SignState {
    SignState { vote: Some(vote), ..SignState::default() }
}

#[test]
fn only_a_proven_state_lets_anything_be_signed() {
    let block = BlockRecord { round: Round(9), slot: Slot(0), hash: BlockHash(Hash([1; 32])) };
    let asked = SignRecord::Block(block);
    for protection in [
        ProtectionState::New,
        ProtectionState::Waiting,
        ProtectionState::Unproven(UnprovenReason::Older),
    ] {
        let state = SignState { protection, ..SignState::default() };
        let refused = state.admit(asked).expect_err("it may lack something");
        assert_eq!(*refused, SignError::Unproven { protection, asked });
        let proven = state.admit(SignRecord::Correction(SignState::default()));
        assert!(proven.expect("a correction signs nothing").admit(asked).is_ok());
    }
}

#[test]
fn votes_shown_by_peers_never_lower_the_sign_state() {
    let held = voted(vote(3, Step::Prepare, 1, Some(1)));
    let merged = |other| held.merged(&voted(other)).vote;
    assert_eq!(merged(vote(2, Step::Commit, 2, None)), held.vote);
    assert_eq!(merged(vote(3, Step::Prepare, 2, None)), held.vote, "one position: what is held");
    // A commit that was forgotten brings its lock back, whether it is the newest vote or not.
    let locked = merged(vote(2, Step::Commit, 2, Some(2))).and_then(|vote| vote.lock);
    assert_eq!(locked, Some(Lock { view: 2, value: Hash([2; 32]) }));
    let later = merged(vote(4, Step::Commit, 0, None)).expect("a vote");
    assert_eq!((later.view, later.lock), (4, held.vote.and_then(|vote| vote.lock)));
    let next = VoteRecord { index: SealIndex(6), ..vote(0, Step::Prepare, 3, None) };
    assert_eq!(merged(next), Some(next), "an instance knows no lock of the one before");
    let corrected = SignState { protection: ProtectionState::Waiting, ..SignState::default() };
    let state = held.admit(SignRecord::Correction(corrected)).expect("it signs nothing");
    assert_eq!((state.vote, state.protection), (held.vote, ProtectionState::Waiting));
}

#[test]
fn states_with_contradicting_signatures_are_not_merged() {
    let held = voted(vote(3, Step::Prepare, 1, None));
    assert!(held.try_merged(&voted(vote(3, Step::Prepare, 2, None))).is_err());
    assert!(held.try_merged(&voted(vote(3, Step::Prepare, 0, None))).is_err());
    assert_eq!(held.try_merged(&voted(vote(3, Step::Prepare, 1, None))), Ok(held));
    assert_eq!(held.try_merged(&SignState::default()), Ok(held));
    let later = voted(vote(3, Step::Commit, 2, Some(3)));
    assert_eq!(held.try_merged(&later), Ok(later));
}

fn signed_at(round: u64, slot: u32) -> SignRecord {
    let hash = BlockHash(Hash([7; 32]));
    SignRecord::Block(BlockRecord { round: Round(round), slot: Slot(slot), hash })
}

fn after(records: &[SignRecord]) -> SignState {
    let sign = |state: SignState, record: &SignRecord| state.admit(*record).expect("it is free");
    records.iter().fold(SignState::default(), sign)
}

#[test]
fn block_signed_hours_ahead_leaves_present_slots_free() {
    let before = [signed_at(99, 4), signed_at(100, 3)];
    let mut state = after(&[before[0], before[1], signed_at(108, 5), signed_at(108, 9)]);
    for (round, slot) in [(99, 4), (100, 2), (100, 3), (108, 5), (108, 6), (108, 9)] {
        assert!(!state.is_free(Round(round), Slot(slot)), "round {round} slot {slot}");
    }
    // Sign slots that are a little less than a round apart.
    for (round, slot) in (100..108).zip((1..=8).rev()) {
        state = state.admit(signed_at(round, slot)).expect("nothing was signed there");
        let (round, slot) = (Round(round), Slot(slot));
        assert!(!state.is_free(round, slot) && state.may_be_current_slot(round, slot));
        assert!(!state.may_be_current_slot(round, Slot(0)), "before the last signature");
    }
    assert!(state.admit(signed_at(108, 5)).is_err());
    assert_eq!(state.block.map(SignRecord::Block), Some(signed_at(108, 9)));
    assert!(state.admit(signed_at(108, 10)).is_ok());
}

#[test]
fn gap_as_long_as_a_round_is_kept_although_no_whole_round_lies_in_it() {
    let state = after(&[signed_at(100, 3), signed_at(101, 2), signed_at(102, 5)]);
    assert!(!state.is_free(Round(100), Slot(9)), "shorter than a round");
    assert!(state.is_free(Round(101), Slot(3)) && state.is_free(Round(102), Slot(4)));
}

#[test]
fn slots_unknown_to_the_state_count_as_signed() {
    let gap = after(&[signed_at(100, 3), signed_at(108, 5)]);
    let shown = after(&[signed_at(103, 0)]);
    let merged = gap.merged(&SignState { gaps: Gaps::default(), ..shown });
    assert!(!merged.is_free(Round(102), Slot(0)) && merged.is_free(Round(103), Slot(1)));
    let listened = SignState::default().closed(Round(50), Slot(19));
    assert!(listened.admit(signed_at(50, 3)).is_err() && listened.admit(signed_at(51, 0)).is_ok());
    let ahead = listened.admit(signed_at(90, 0)).expect("it is later");
    assert!(!ahead.is_free(Round(49), Slot(0)) && ahead.is_free(Round(51), Slot(0)));
}

/// The clock jumps back and forth, and the state is merged with old copies of itself, in random
/// order.
#[test]
fn no_slot_is_ever_signed_twice_however_the_clock_jumps() {
    let mut rng = Rng::from_text("clock jumps");
    let mut in_gaps = 0;
    for run in hypernode_seeds::seeds(0..200) {
        let mut signed = BTreeSet::new();
        let mut state = SignState::default();
        let mut copies = vec![state];
        let mut now = 1_000;
        for _ in 0..300 {
            match rng.below(12) {
                0 => now = 1 + rng.below(3_000),
                1 => now += rng.below(400),
                2 => now = now.saturating_sub(rng.below(400)).max(1),
                3 => copies.push(state),
                // As when an export is imported, or the state is compared with the database:
                // nothing signed is forgotten.
                4 => state = state.merged(&copies[rng.index(copies.len())]),
                5 => {
                    let older = state.closed(Round(now / 10), Slot(0));
                    state = state.admit(SignRecord::Correction(older)).expect("it signs nothing");
                }
                _ => now += rng.below(12),
            }
            let at = (now / 10, u32::try_from(now % 10).expect("a digit"));
            let newest = state.block;
            if let Ok(next) = state.admit(signed_at(at.0, at.1)) {
                if newest == next.block && state != next {
                    in_gaps += 1;
                }
                let again = newest.map(SignRecord::Block) == Some(signed_at(at.0, at.1));
                assert!(signed.insert(at) || again, "run {run}: {at:?} is signed twice");
                state = next;
            }
            assert!(signed.iter().all(|at| !state.is_free(Round(at.0), Slot(at.1))), "run {run}");
        }
    }
    assert!(in_gaps > hypernode_seeds::scaled(1_000), "{in_gaps} signatures before a later one");
}

#[test]
fn gaps_are_read_as_they_were_written_and_not_beyond_what_was_signed() {
    let state = after(&[signed_at(100, 3), signed_at(108, 5)]);
    let written: Vec<Gap> = state.gaps.iter().copied().collect();
    let place = |round, slot| (Round(round), Slot(slot));
    let expected = [(None, place(100, 3)), (Some(place(100, 3)), place(108, 5))];
    assert_eq!(written, expected.map(|(after, before)| Gap { after, before }));
    assert_eq!(Gaps::read(None, &written, Some(place(108, 5))), Some(state.gaps));
    assert_eq!(Gaps::read(None, &written, Some(place(108, 4))), None);
    assert_eq!(Gaps::read(Some(place(5, 0)), &written, Some(place(108, 5))), None);
    assert_eq!(Gaps::read(None, &[written[1], written[0]], Some(place(108, 5))), None);
}

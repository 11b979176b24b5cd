//! A mirror of the sign state in the database, to notice when somebody puts back an old sign state
//! (`docs/protocol/13-storage.md`).
//!
//! The sign-state file notices by itself when it is a copy, because a copy is another file
//! (`sign_state_file/identity.rs`). But `cp` and `rsync --inplace` write old bytes over the file
//! itself, which remains the same file. The database lies elsewhere, and then knows later
//! signatures than the file. `crates/core/src/validator/double_sign.rs` compares the two at the start.

use hypernode_core::types::codec;
use hypernode_core::types::hash::hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::sign::{BlockRecord, Gaps, SignState, VoteRecord};

/// The checksum guards against damaged bytes: they could look like signatures that we never made,
/// and a false alarm keeps the node from signing.
const CHECKSUM_BYTES: usize = 8;
/// The size limit for decoding a mirror. A valid one has at most 450 bytes.
const MIRROR_BYTES_MAX: usize = 1024;

type MirroredSignState = (PublicKey, Option<BlockRecord>, Gaps, Option<VoteRecord>);

/// The stored form of what a key has signed.
pub fn encode(key: PublicKey, state: &SignState) -> Vec<u8> {
    let mut stored =
        codec::encode::<MirroredSignState>(&(key, state.block, state.gaps, state.vote));
    let sum = checksum(&stored);
    stored.extend_from_slice(&sum);
    stored
}

/// What this key had signed; an empty state if the bytes are damaged or belong to another key.
pub fn decode(stored: &[u8], key: PublicKey) -> SignState {
    match decode_mirror(stored) {
        Some((owner, block, gaps, vote)) if owner == key => {
            SignState { block, gaps, vote, ..SignState::default() }
        }
        Some(_) | None => SignState::default(),
    }
}

/// The key that this mirror belongs to, if the mirror records a vote.
pub fn voter(stored: &[u8]) -> Option<PublicKey> {
    let (key, _, _, vote) = decode_mirror(stored)?;
    vote.is_some().then_some(key)
}

/// Whether these bytes are undamaged, whichever key they belong to.
pub fn is_whole(stored: &[u8]) -> bool {
    decode_mirror(stored).is_some()
}

fn decode_mirror(stored: &[u8]) -> Option<MirroredSignState> {
    let (bytes, sum) = stored.split_at_checked(stored.len().checked_sub(CHECKSUM_BYTES)?)?;
    if sum != checksum(bytes) {
        return None;
    }
    codec::decode(bytes, MIRROR_BYTES_MAX).ok()
}

fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    hash("witness", &[bytes]).leading_u64().to_be_bytes()
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::{Round, SealIndex, Slot};
    use hypernode_core::types::hash::{BlockHash, Hash};
    use hypernode_core::types::seal::Step;
    use hypernode_core::types::sign::Lock;

    use super::*;

    #[test]
    fn mirror_of_other_key_or_damaged_mirror_is_ignored() {
        let block = BlockRecord { round: Round(7), slot: Slot(3), hash: BlockHash(Hash([9; 32])) };
        let (index, view, step, value) = (SealIndex(8), 2, Step::Commit, Some(Hash([5; 32])));
        let lock = Some(Lock { view, value: Hash([5; 32]) });
        let vote = VoteRecord { index, view, step, value, lock };
        let state = SignState { block: Some(block), vote: Some(vote), ..SignState::default() };
        let (ours, theirs) = (PublicKey([1; 32]), PublicKey([2; 32]));
        let stored = encode(ours, &state);
        assert_eq!(decode(&stored, ours), state);
        assert_eq!(decode(&stored, theirs), SignState::default());
        for at in 0..stored.len() {
            let mut flipped = stored.clone();
            flipped[at] ^= 4;
            assert!(!is_whole(&flipped) && !is_whole(&stored[..at]), "byte {at}");
            assert_eq!(decode(&flipped, ours), SignState::default());
        }
    }
}

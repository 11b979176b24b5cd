//! The beacon: the random seed from which jurors are drawn (`docs/protocol.md` §6).
//!
//! Randomness must come from somewhere, and whoever provides it would like to choose it. If each
//! forger simply put a random number into its block, the last one could try numbers until the draw
//! favours it. So everybody commits first:
//!
//! 1. The heartbeat of round r carries the hash of a secret for round r + 2.
//! 2. If its sender forges in round r + 2, its first block there reveals the secret.
//! 3. A seal hashes all secrets revealed since the seal before into the next beacon.
//!
//! A forger can still withhold its secret by not forging. That is one choice between two outcomes,
//! at the price of a block. Blocks that are never sealed do not change the beacon at all.

use crate::types::hash::{Hash, Hasher, hash};

/// Rounds from the heartbeat that commits to a secret to the round in which it is due.
pub const COMMITMENT_ROUNDS: u64 = 2;

/// The next beacon while it is being computed: H("beacon", beacon of the seal before ‖ reveals
/// since, in block order).
#[derive(Clone)]
pub(crate) struct Beacon(Hasher);

impl Beacon {
    /// Begins with the beacon of the seal before.
    pub(crate) fn new(before: &Hash) -> Beacon {
        let mut hasher = Hasher::new("beacon");
        hasher.update(&before.0);
        Beacon(hasher)
    }

    /// Adds the secret that the next block reveals.
    pub(crate) fn add_revealed_secret(&mut self, secret: &Hash) {
        self.0.update(&secret.0);
    }

    /// The beacon that results from the secrets revealed so far.
    pub(crate) fn finish(&self) -> Hash {
        self.0.clone().finish()
    }
}

/// The beacon of genesis: H("beacon", network_id).
pub(crate) fn genesis(network_id: &Hash) -> Hash {
    hash("beacon", &[&network_id.0])
}

/// The commitment to a secret, as heartbeats carry it: H("commit", secret).
pub fn commitment_to(secret: &Hash) -> Hash {
    hash("commit", &[&secret.0])
}

/// Whether this is a commitment. A heartbeat with zeros in its place commits to nothing.
pub(crate) fn is_commitment(commitment: &Hash) -> bool {
    *commitment != Hash::default()
}

//! What a key has computed during a recording, so that a replay needs no key.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{SecretKey, Signature, Verifier};
use crate::types::clock::Round;
use crate::types::hash::{Hash, hash};

/// A signature or the secret of a round, and the hash of what it is for.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct KeyResult(Hash, Signature);

#[derive(Default)]
pub(super) enum Tape {
    #[default]
    Off,
    Recording(Vec<KeyResult>),
    Playing(BTreeMap<Hash, Signature>),
}

impl Tape {
    /// In a replay, what the recorded node has not computed is all zeros.
    pub(super) fn result(
        &mut self,
        of: &[&[u8]],
        compute: impl FnOnce() -> Signature,
    ) -> Signature {
        match self {
            Tape::Off => compute(),
            Tape::Recording(results) => {
                let result = compute();
                results.push(KeyResult(hash("key result", of), result));
                result
            }
            Tape::Playing(results) => {
                results.get(&hash("key result", of)).copied().unwrap_or(Signature([0; 64]))
            }
        }
    }
}

impl Verifier {
    /// Returns what keys have computed through this since the last call. It goes on collecting only if `goes_on`.
    pub fn take_key_results(&self, goes_on: bool) -> Vec<KeyResult> {
        let next = if goes_on { Tape::Recording(Vec::new()) } else { Tape::Off };
        match std::mem::replace(&mut self.0.borrow_mut().tape, next) {
            Tape::Recording(results) => results,
            Tape::Off | Tape::Playing(_) => Vec::new(),
        }
    }

    /// From now on no key computes anything: these are the results.
    pub fn play_key_results(&self, results: &[KeyResult]) {
        self.0.borrow_mut().tape = Tape::Playing(results.iter().map(|it| (it.0, it.1)).collect());
    }

    /// As [`SecretKey::secret_of`].
    pub(crate) fn secret_of(&self, key: &SecretKey, network_id: &Hash, round: Round) -> Hash {
        let compute = || {
            let mut result = [0; 64];
            result[..32].copy_from_slice(&key.secret_of(network_id, round).0);
            Signature(result)
        };
        let result = self.0.borrow_mut().tape.result(&[&round.0.to_be_bytes()], compute);
        Hash(*result.0.first_chunk().expect("it has twice as many bytes"))
    }
}

impl SecretKey {
    /// Stands in for a key in a replay. Its own signatures are invalid.
    pub fn stand_in(public: super::PublicKey) -> SecretKey {
        let mut key = SecretKey::from_seed([1; 32]);
        key.0.pk = ed25519_compact::PublicKey::new(public.0);
        key
    }
}

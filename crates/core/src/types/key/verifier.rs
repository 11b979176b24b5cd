//! All that a node does with keys goes through its [`Verifier`], which spares it repeated work, and
//! records the results for a replay.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::batch::{BATCH_MAX, BatchChecker};
use super::{Claim, PublicKey, Purpose, SecretKey, Signature, bytes_to_sign};
use crate::types::clock::Round;
use crate::types::hash::{Hash, hash};

/// How many verified signatures a [`Verifier`] remembers by default. They take about 1.5 MiB.
const VERIFIED_CACHE_CAPACITY: usize = 16_384;
/// The most cached signatures of our own `Hello`s: enough for 32 connected simulated nodes.
const HELLO_SIGNATURES_MAX: usize = 2048;

/// Checks signatures, and remembers the valid ones so that they are not checked again.
///
/// That pays because a node sees the same signature several times: a message first alone and then
/// in a block, for example. All nodes of a simulation share one verifier. That changes no result,
/// because a signature is valid for all or for none.
#[derive(Clone)]
pub struct Verifier(Rc<RefCell<VerifierState>>);

struct VerifierState {
    /// The most valid signatures that are cached.
    cache_capacity: usize,
    checks: u64,
    batches: BatchChecker,
    verified_cache: BTreeSet<Hash>,
    /// Exactly the entries of `verified_cache`, oldest first, for eviction.
    eviction_order: VecDeque<Hash>,
    /// The `Hello` signatures that were made through this verifier, by key and signed bytes.
    /// `None` on a real node, where no two connections have the same greeting.
    hello_signatures: Option<BTreeMap<(PublicKey, [u8; 41]), Signature>>,
    recorder: KeyOperationRecorder,
}

impl Default for Verifier {
    fn default() -> Verifier {
        let verifier = Verifier::remembering(VERIFIED_CACHE_CAPACITY);
        verifier.0.borrow_mut().hello_signatures = Some(BTreeMap::new());
        verifier
    }
}

impl Verifier {
    /// A verifier that remembers up to `cache_capacity` signatures.
    pub fn remembering(cache_capacity: usize) -> Verifier {
        Verifier(Rc::new(RefCell::new(VerifierState {
            cache_capacity,
            checks: 0,
            batches: BatchChecker::default(),
            verified_cache: BTreeSet::new(),
            eviction_order: VecDeque::new(),
            hello_signatures: None,
            recorder: KeyOperationRecorder::Off,
        })))
    }

    /// Whether `signature` is `key`'s for this purpose, network and content.
    pub fn verify(
        &self,
        key: &PublicKey,
        purpose: Purpose,
        network_id: &Hash,
        parts: &[&[u8]],
        signature: &Signature,
    ) -> bool {
        self.verify_claim(&Claim::new(key, purpose, network_id, parts, signature))
    }

    /// Whether a signature is valid. If the quick check of `batch.rs` refuses it, ed25519-compact
    /// decides.
    pub(crate) fn verify_claim(&self, claim: &Claim) -> bool {
        if self.knows_claim(claim) {
            return true;
        }
        if self.accept_batch(&[*claim]) {
            return true;
        }
        self.0.borrow_mut().checks += 1;
        let is_valid = claim.is_valid();
        if is_valid {
            self.cache_as_verified(claim.id);
        }
        is_valid
    }

    /// Whether all of these signatures are valid.
    pub(crate) fn verify_all(&self, claims: impl IntoIterator<Item = Claim>) -> bool {
        let unknown = self.unknown(&mut claims.into_iter());
        for batch in unknown.chunks(BATCH_MAX) {
            if self.accept_batch(batch) {
                continue;
            }
            if !batch.iter().all(|claim| self.verify_claim(claim)) {
                return false;
            }
        }
        true
    }

    /// Checks signatures in batches before the caller asks about each. That changes no answer, but
    /// the later calls find the signatures in the cache, unless their batch had a wrong one.
    pub(crate) fn check_ahead(&self, claims: impl IntoIterator<Item = Claim>) {
        for batch in self.unknown(&mut claims.into_iter()).chunks(BATCH_MAX) {
            self.accept_batch(batch);
        }
    }

    /// The claims that are not in the cache, without duplicates.
    fn unknown(&self, claims: &mut dyn Iterator<Item = Claim>) -> Vec<Claim> {
        let mut seen: BTreeSet<Hash> = BTreeSet::new();
        claims
            .filter(|claim| !self.knows_claim(claim))
            .filter(|claim| seen.insert(claim.id))
            .collect()
    }

    /// Remembers the signatures if all are valid, and returns whether they are.
    fn accept_batch(&self, batch: &[Claim]) -> bool {
        let is_valid = self.0.borrow_mut().batches.accepts(batch);
        if is_valid {
            self.0.borrow_mut().checks += batch.len() as u64;
            for claim in batch {
                self.cache_as_verified(claim.id);
            }
        }
        is_valid
    }

    /// How many signatures were checked so far. Those that were remembered do not count.
    pub fn checks(&self) -> u64 {
        self.0.borrow().checks
    }

    /// Whether the signature is remembered as valid, so that `verify` costs nothing.
    pub fn knows(
        &self,
        key: &PublicKey,
        purpose: Purpose,
        network_id: &Hash,
        parts: &[&[u8]],
        signature: &Signature,
    ) -> bool {
        self.knows_claim(&Claim::new(key, purpose, network_id, parts, signature))
    }

    pub(crate) fn knows_claim(&self, claim: &Claim) -> bool {
        self.0.borrow().verified_cache.contains(&claim.id)
    }

    /// Signs with `mark` as extra input to the secret nonce, as hedged Ed25519 does with random
    /// bytes. Everybody verifies the signature as usual. Only the signer can tell which mark it
    /// has, by signing again.
    pub(crate) fn sign_with_nonce_mark(
        &self,
        key: &SecretKey,
        mark: &Hash,
        purpose: Purpose,
        network_id: &Hash,
        parts: &[&[u8]],
    ) -> Signature {
        let text = bytes_to_sign(purpose, network_id, parts);
        let noise = *mark.0.first_chunk().expect("a hash is longer than the noise");
        let signature = self.0.borrow_mut().recorder.compute_or_replay(&[&text, &mark.0], || {
            Signature(*key.0.sk.sign(text, Some(ed25519_compact::Noise::new(noise))))
        });
        self.cache_as_verified(Claim::of_text(key.public(), text, signature).id);
        signature
    }

    /// Signs, and caches the signature as valid. In a simulation the signature of a `Hello` is also
    /// reused, since simulated nodes greet each other thousands of times with the same words.
    pub fn sign(
        &self,
        key: &SecretKey,
        purpose: Purpose,
        network_id: &Hash,
        parts: &[&[u8]],
    ) -> Signature {
        let public = key.public();
        let text = bytes_to_sign(purpose, network_id, parts);
        let cached = match &self.0.borrow().hello_signatures {
            Some(greetings) => greetings.get(&(public, text)).copied(),
            None => None,
        };
        let signature = self.0.borrow_mut().recorder.compute_or_replay(&[&text, &public.0], || {
            cached.unwrap_or_else(|| Signature(*key.0.sk.sign(text, None)))
        });
        self.cache_as_verified(Claim::of_text(public, text, signature).id);

        let is_new_greeting = cached.is_none() && purpose == Purpose::Identity;
        if is_new_greeting && let Some(greetings) = &mut self.0.borrow_mut().hello_signatures {
            if greetings.len() >= HELLO_SIGNATURES_MAX {
                greetings.clear();
            }
            greetings.insert((public, text), signature);
        }
        signature
    }

    fn cache_as_verified(&self, cache_key: Hash) {
        let mut state = self.0.borrow_mut();
        let is_new = state.verified_cache.insert(cache_key);
        if is_new {
            // A full queue needs one more place for a moment, for which it would double its size.
            if state.eviction_order.len() == state.cache_capacity {
                state.eviction_order.reserve_exact(1);
            }
            state.eviction_order.push_back(cache_key);
            if state.eviction_order.len() > state.cache_capacity {
                let oldest = state.eviction_order.pop_front().expect("it is not empty");
                state.verified_cache.remove(&oldest);
            }
        }
        debug_assert_eq!(state.verified_cache.len(), state.eviction_order.len());
    }

    /// Takes the signatures and secrets recorded so far, and turns recording on or off.
    pub fn take_key_results(&self, keep_recording: bool) -> Vec<KeyResult> {
        let new_recorder = if keep_recording {
            KeyOperationRecorder::Recording(Vec::new())
        } else {
            KeyOperationRecorder::Off
        };
        let old_recorder = std::mem::replace(&mut self.0.borrow_mut().recorder, new_recorder);
        match old_recorder {
            KeyOperationRecorder::Recording(results) => results,
            KeyOperationRecorder::Off | KeyOperationRecorder::Playing(_) => Vec::new(),
        }
    }

    /// Starts a replay: signatures and secrets are looked up in `results` instead of computed.
    pub fn play_key_results(&self, results: &[KeyResult]) {
        let by_input = results.iter().map(|KeyResult(input, result)| (*input, *result)).collect();
        self.0.borrow_mut().recorder = KeyOperationRecorder::Playing(by_input);
    }

    /// Like [`SecretKey::secret_of`], but the result is recorded or replayed.
    pub(crate) fn round_secret(&self, key: &SecretKey, network_id: &Hash, round: Round) -> Hash {
        // The recorder stores signatures, so the secret is padded to their length.
        let result =
            self.0.borrow_mut().recorder.compute_or_replay(&[&round.0.to_be_bytes()], || {
                let mut padded = [0; 64];
                padded[..32].copy_from_slice(&key.secret_of(network_id, round).0);
                Signature(padded)
            });
        Hash(*result.0.first_chunk().expect("it has twice as many bytes"))
    }
}

/// A signature or the secret of a round, and the hash of what it is for.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct KeyResult(Hash, Signature);

/// Records what secret keys compute, or plays that back, so that a replay needs no key.
enum KeyOperationRecorder {
    Off,
    Recording(Vec<KeyResult>),
    Playing(BTreeMap<Hash, Signature>),
}

impl KeyOperationRecorder {
    /// Runs, records or replays an operation of a key. A result that was not recorded is all zeros.
    fn compute_or_replay(
        &mut self,
        input: &[&[u8]],
        compute: impl FnOnce() -> Signature,
    ) -> Signature {
        match self {
            KeyOperationRecorder::Off => compute(),
            KeyOperationRecorder::Recording(results) => {
                let result = compute();
                results.push(KeyResult(hash("key result", input), result));
                result
            }
            KeyOperationRecorder::Playing(results) => {
                results.get(&hash("key result", input)).copied().unwrap_or(Signature([0; 64]))
            }
        }
    }
}

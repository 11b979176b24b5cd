//! Compares the verdicts on batches with those of ed25519-compact.

use curve25519_dalek::constants::EIGHT_TORSION;

use super::*;
use crate::types::checkpoint::REGISTRY_MAX;
use crate::types::hex;
use crate::types::key::{Purpose, Signature, Verifier};
use crate::types::rng::Rng;

const _: () = assert!(KEY_POINTS_MAX > REGISTRY_MAX, "a full registry must fit");

fn random_scalar(rng: &mut Rng) -> Scalar {
    Scalar::from_bytes_mod_order(hash("scalar", &[&rng.next_u64().to_be_bytes()]).0)
}

fn with_s(claim: Claim, s: [u8; 32]) -> Claim {
    let mut signature = claim.signature;
    signature.0[32..].copy_from_slice(&s);
    Claim::of_text(claim.key, claim.text, signature)
}

fn s_of(claim: &Claim) -> Scalar {
    Scalar::from_bytes_mod_order(*claim.signature.0.last_chunk().unwrap())
}

/// A signature whose equation holds. Both of its points get a random part of small order.
fn signed(secret: Scalar, nonce: Scalar, rng: &mut Rng) -> Claim {
    let [key, r] = [secret, nonce]
        .map(|it| (EdwardsPoint::mul_base(&it) + EIGHT_TORSION[rng.index(8)]).compress().0);
    let signature = Signature([r, r].concat().try_into().unwrap());
    let claim = Claim::of_text(PublicKey(key), [r[0]; 41], signature);
    with_s(claim, (nonce + challenge(&r, &claim) * secret).to_bytes())
}

/// A valid signature. There are few keys, so that they repeat within a batch.
fn valid(rng: &mut Rng) -> Claim {
    signed(Scalar::from(1 + rng.below(2)), random_scalar(rng), rng)
}

fn odd(rng: &mut Rng) -> Claim {
    let claim = valid(rng);
    let Claim { mut key, mut text, mut signature, .. } = claim;
    match rng.below(7) {
        0 => return signed(Scalar::ZERO, random_scalar(rng), rng),
        1 => return signed(random_scalar(rng), Scalar::ZERO, rng),
        2 => {
            // Adds the group's order to s.
            let mut carry = 1;
            for (byte, more) in signature.0[32..].iter_mut().zip((-Scalar::ONE).to_bytes()) {
                let sum = u16::from(*byte) + u16::from(more) + carry;
                (*byte, carry) = (sum.to_le_bytes()[0], sum >> 8);
            }
        }
        3 => key.0[rng.index(32)] ^= 1 << rng.below(8),
        4 => text[rng.index(41)] ^= 1 << rng.below(8),
        5 => signature.0[rng.index(64)] ^= 1 << rng.below(8),
        _ => {}
    }
    Claim::of_text(key, text, signature)
}

#[test]
fn golden_cases_get_their_verdicts_alone_and_at_each_place_in_a_batch() {
    let vectors = include_str!("../../../../../../tests/golden/signature.json");
    let vectors: serde_json::Value = serde_json::from_str(vectors).unwrap();
    let network = vectors["network"].as_str().unwrap().parse().unwrap();
    let (mut checker, mut rng) = (BatchChecker::default(), Rng::from_text("golden"));
    for case in vectors["cases"].as_array().unwrap() {
        let bytes = |field: &str| hex::decode(case[field].as_str().unwrap()).unwrap();
        let key = PublicKey(bytes("key").try_into().unwrap());
        let signature = Signature(bytes("signature").try_into().unwrap());
        let claim = Claim::new(&key, Purpose::Message, &network, &[&bytes("content")], &signature);
        let other = valid(&mut rng);
        for batch in [&[claim][..], &[claim, claim], &[claim, other], &[other, claim]] {
            assert_eq!(checker.accepts(batch), case["valid"], "{}", case["name"]);
        }
    }
}

#[test]
fn batch_is_accepted_exactly_if_ed25519_compact_accepts_each_signature() {
    let (mut checker, mut rng) = (BatchChecker::default(), Rng::from_text("batches"));
    let mut verdicts = [0, 0];
    for case in 0..hypernode_seeds::scaled(1_500) {
        let count = 1 + rng.below(if case % 50 == 0 { 2 * BATCH_MAX as u64 } else { 5 });
        let batch: Vec<Claim> = (0..count)
            .map(|_| if rng.one_in(count + 1) { odd(&mut rng) } else { valid(&mut rng) })
            .collect();
        let expected = batch.iter().all(Claim::is_valid);
        assert_eq!(checker.accepts(&batch), expected, "case {case}");
        // A batch that has failed must leave nothing wrong in the cache.
        let verifier = Verifier::default();
        verifier.check_ahead(batch.iter().copied());
        assert_eq!(verifier.verify_all(batch), expected, "case {case}");
        verdicts[usize::from(expected)] += 1;
    }
    assert!(verdicts.iter().all(|count| *count > hypernode_seeds::scaled(500)), "{verdicts:?}");
}

#[test]
fn errors_of_two_signatures_do_not_cancel_out() {
    let mut rng = Rng::from_text("cancel");
    let pair = [valid(&mut rng), valid(&mut rng)];
    let weights = [0, 1].map(|index| weight(&digest(&pair), index));
    for errors in [[Scalar::ONE, -Scalar::ONE], [weights[1], -weights[0]]] {
        let forged = [0, 1].map(|at| with_s(pair[at], (s_of(&pair[at]) + errors[at]).to_bytes()));
        assert!(!BatchChecker::default().accepts(&forged));
    }
}

/// Nobody can sign with these points, so no signature would show a difference.
#[test]
fn points_near_the_prime_decode_as_in_ed25519_compact() {
    let signature = ed25519_compact::Signature::new(valid(&mut Rng::from_text("y")).signature.0);
    for (first, middle, last) in (0..=255).flat_map(|it| {
        [(it, 0xff, 0x7f), (it, 0xff, 0xff), (it, 0xff, 0x7e), (it, 0, 0), (it, 0, 0x80)]
    }) {
        let mut bytes = [middle; 32];
        (bytes[0], bytes[31]) = (first, last);
        let expected = ed25519_compact::PublicKey::new(bytes).verify_incremental(&signature);
        assert_eq!(decode_point(&bytes).is_some(), expected.is_ok(), "{bytes:?}");
    }
}

#[test]
fn no_point_of_small_order_is_decoded() {
    assert!(EIGHT_TORSION.iter().all(|point| decode_point(&point.compress().0).is_none()));
}

#[test]
fn keys_of_a_full_registry_are_decoded_once() {
    let mut checker = BatchChecker::default();
    let keys = (0_u32..).map(|it| PublicKey(hash("key", &[&it.to_be_bytes()]).0));
    keys.filter_map(|key| checker.key_point(&key)).take(REGISTRY_MAX).for_each(drop);
    assert_eq!(checker.key_points.len(), REGISTRY_MAX);
}

#[test]
fn key_keeps_its_point_when_the_cache_starts_over() {
    let mut checker = BatchChecker::default();
    let keys = (0_u32..).map(|number| PublicKey(hash("key", &[&number.to_be_bytes()]).0));
    let valid = keys.filter(|key| checker.key_point(key).is_some());
    let keys: Vec<PublicKey> = valid.take(KEY_POINTS_MAX + 2).collect();
    assert_eq!(checker.key_points.len(), 2);
    for key in keys.iter().rev().take(4).chain(&keys[..2]) {
        assert_eq!(checker.key_point(key), decode_point(&key.0));
    }
}

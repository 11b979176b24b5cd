//! Checks many Ed25519 signatures with one equation, in about half of the time.
//!
//! ed25519-compact accepts the signature `(R, s)` of the key `A` if all three are canonical, neither
//! point has small order, and `8·(R + k·A − s·B) = 0`, where `k` is the hash of `R`, `A` and the
//! text. We make the same checks, and add the equations up with unpredictable weights. Because of
//! the factor 8 the sum is zero only if each of them is, except with a chance of 2⁻¹²⁸
//! (<https://eprint.iacr.org/2020/1244>). Without that factor a batch could accept what a single
//! check refuses.
//!
//! The weights come from a hash of the whole batch, since the core has no random numbers.

use std::collections::BTreeMap;

use curve25519_dalek::Scalar;
use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::traits::VartimeMultiscalarMul;
use sha2::{Digest, Sha512};

use super::{Claim, PublicKey};
use crate::types::hash::{Hash, Hasher, hash};

/// The most signatures in one equation. More would gain little, and each needs 3 KiB meanwhile.
pub(super) const BATCH_MAX: usize = 64;
/// The most keys whose points are remembered: the keys of the largest registry, and of some
/// strangers. Members sign in turns, so a smaller cache would nearly always miss. Each point takes
/// 220 bytes.
const KEY_POINTS_MAX: usize = 4_096 + 1_024;

/// A number of 256 bits, with its high half first.
type Wide = (u128, u128);

/// 2²⁵⁵ − 19. A `y` that is not below it is not canonical, but the library would reduce it.
const PRIME: Wide = (u128::MAX >> 1, u128::MAX - 18);
/// The `y` of the points of small order. To compare with them is quicker than to multiply by 8.
const SMALL_ORDER_YS: [Wide; 5] = [
    (0, 0),
    (0, 1),
    (PRIME.0, PRIME.1 - 1),
    (0x05fc_536d_8802_38b1_3933_c6d3_05ac_dfd5, 0xf098_eff2_89f4_c345_b027_b2c2_8f95_e826),
    (0x7a03_ac92_77fd_c74e_c6cc_392c_fa53_202a, 0xf67_100d_760b_3cba_4fd8_4d3d_706a_17c7),
];

/// Checks batches. It remembers the points of keys, since decoding them is a fifth of the work.
#[derive(Default)]
pub(super) struct BatchChecker {
    /// The points are apart from their keys, since a tree leaves a third of its room empty.
    key_points: Vec<EdwardsPoint>,
    /// For each key, the position of its point in `key_points`.
    point_positions: BTreeMap<PublicKey, usize>,
}

/// The terms of one signature's equation.
struct Terms {
    r: EdwardsPoint,
    k: Scalar,
    a: EdwardsPoint,
    s: Scalar,
}

impl BatchChecker {
    /// Whether all of these signatures are valid.
    pub(super) fn accepts(&mut self, claims: &[Claim]) -> bool {
        self.weighted_sum(claims).is_some_and(|sum| sum.is_small_order())
    }

    /// The weighted sum of `R + k·A − s·B`. `None` if a key or a signature is malformed.
    fn weighted_sum(&mut self, claims: &[Claim]) -> Option<EdwardsPoint> {
        if let [claim] = claims {
            let Terms { r, k, a, s } = self.terms(claim)?;
            return Some(r + EdwardsPoint::vartime_double_scalar_mul_basepoint(&k, &a, &-s));
        }

        let seed = digest(claims);
        let mut scalars = vec![Scalar::ZERO];
        let mut points = vec![ED25519_BASEPOINT_POINT];
        // The signatures of one key share its term.
        let mut key_positions: BTreeMap<PublicKey, usize> = BTreeMap::new();
        for (index, claim) in (0..).zip(claims) {
            let Terms { r, k, a, s } = self.terms(claim)?;
            let weight = weight(&seed, index);
            let key_position = *key_positions.entry(claim.key).or_insert_with(|| {
                scalars.push(Scalar::ZERO);
                points.push(a);
                points.len() - 1
            });
            scalars[key_position] += weight * k;
            scalars[0] -= weight * s;
            scalars.push(weight);
            points.push(r);
        }
        Some(EdwardsPoint::vartime_multiscalar_mul(&scalars, &points))
    }

    fn terms(&mut self, claim: &Claim) -> Option<Terms> {
        let r = claim.signature.0.first_chunk()?;
        let s = claim.signature.0.last_chunk()?;
        Some(Terms {
            s: Option::from(Scalar::from_canonical_bytes(*s))?,
            r: decode_point(r)?,
            a: self.key_point(&claim.key)?,
            k: challenge(r, claim),
        })
    }

    fn key_point(&mut self, key: &PublicKey) -> Option<EdwardsPoint> {
        if let Some(position) = self.point_positions.get(key) {
            return Some(self.key_points[*position]);
        }
        let point = decode_point(&key.0)?;
        if self.key_points.len() >= KEY_POINTS_MAX {
            self.key_points.clear();
            self.point_positions.clear();
        }
        self.point_positions.insert(*key, self.key_points.len());
        self.key_points.push(point);
        Some(point)
    }
}

/// Decodes a point that is canonical and not of small order. The sign of `x` needs no check: it has
/// two forms only for `x = 0`, and those points have small order.
fn decode_point(bytes: &[u8; 32]) -> Option<EdwardsPoint> {
    let high = u128::from_le_bytes(*bytes.last_chunk()?);
    let low = u128::from_le_bytes(*bytes.first_chunk()?);
    let y: Wide = (high & (u128::MAX >> 1), low);
    if y >= PRIME || SMALL_ORDER_YS.contains(&y) {
        return None;
    }
    CompressedEdwardsY(*bytes).decompress()
}

fn challenge(r: &[u8; 32], claim: &Claim) -> Scalar {
    let digest = Sha512::new().chain_update(r).chain_update(claim.key.0).chain_update(claim.text);
    Scalar::from_bytes_mod_order_wide(&digest.finalize().into())
}

fn digest(claims: &[Claim]) -> Hash {
    let mut hasher = Hasher::new("batch");
    for claim in claims {
        hasher.update(&claim.id.0);
    }
    hasher.finish()
}

fn weight(seed: &Hash, index: u32) -> Scalar {
    let digest = hash("batch weight", &[&seed.0, &index.to_be_bytes()]);
    Scalar::from(u128::from_le_bytes(*digest.0.first_chunk().expect("a hash is longer")))
}

#[cfg(test)]
mod tests;

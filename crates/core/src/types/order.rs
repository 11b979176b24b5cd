//! The order of keys, hashes and addresses: that of their bytes.
//!
//! They are the keys of most maps. The derived order calls `memcmp` for each comparison, although
//! the first eight bytes nearly always decide.

use std::cmp::Ordering;

use super::address::Address;
use super::hash::Hash;
use super::key::PublicKey;

#[inline]
fn compare<const N: usize>(left: &[u8; N], right: &[u8; N]) -> Ordering {
    match leading_u64(left).cmp(&leading_u64(right)) {
        Ordering::Equal if left != right => left.cmp(right),
        order => order,
    }
}

#[inline]
fn leading_u64<const N: usize>(bytes: &[u8; N]) -> Option<u64> {
    bytes.first_chunk().copied().map(u64::from_be_bytes)
}

impl Ord for Hash {
    #[inline]
    fn cmp(&self, other: &Hash) -> Ordering {
        compare(&self.0, &other.0)
    }
}

impl PartialOrd for Hash {
    #[inline]
    fn partial_cmp(&self, other: &Hash) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for PublicKey {
    #[inline]
    fn cmp(&self, other: &PublicKey) -> Ordering {
        compare(&self.0, &other.0)
    }
}

impl PartialOrd for PublicKey {
    #[inline]
    fn partial_cmp(&self, other: &PublicKey) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Address {
    #[inline]
    fn cmp(&self, other: &Address) -> Ordering {
        compare(&self.0, &other.0)
    }
}

impl PartialOrd for Address {
    #[inline]
    fn partial_cmp(&self, other: &Address) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_is_that_of_the_bytes_wherever_they_differ() {
        let with = |at: usize, byte: u8| std::array::from_fn(|it| if it == at { byte } else { 7 });
        let all: Vec<[u8; 32]> =
            (0..32).flat_map(|at| [0, 7, 255].map(|it| with(at, it))).collect();
        for left in &all {
            for right in &all {
                assert_eq!(Hash(*left).cmp(&Hash(*right)), left.cmp(right));
            }
        }
    }
}

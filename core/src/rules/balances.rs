//! The balances of the addresses on the PoW ledger (`docs/protocol.md` §5).
//!
//! When a node reads the ledger for the first time, it looks up two balances in each of a million
//! rows, sender and recipient. The two usual collections are not good enough:
//!
//! - One large `BTreeMap` has a long way from its root to each balance.
//! - A hash table moves all its entries when it grows. On a small board that would hold up the
//!   event loop.
//!
//! So there are 1,024 small `BTreeMap`s, and the first bits of an address say in which one it is.
//! An attacker can make up many addresses with the same first bits. Then one map becomes large, but
//! no slower than a single map for everything would be.

use std::collections::BTreeMap;

use crate::types::pow::PowAddress;

/// How many bits of an address choose its map.
const SHARD_BITS: u32 = 10;

/// The balance of each address, in units. Addresses with a balance of zero are not stored.
#[derive(Debug, Clone, Default)]
pub(crate) struct Balances {
    /// Empty until the first balance comes, then 1,024 maps.
    shards: Vec<BTreeMap<PowAddress, i128>>,
}

impl Balances {
    /// The balance of an address.
    pub(crate) fn get(&self, address: &PowAddress) -> i128 {
        let map = self.shards.get(shard_index(address));
        map.and_then(|map| map.get(address)).copied().unwrap_or(0)
    }

    /// Adds to the balance of an address; `by` may be negative.
    pub(crate) fn add(&mut self, address: &PowAddress, by: i128) {
        if self.shards.is_empty() {
            self.shards.resize_with(1 << SHARD_BITS, BTreeMap::new);
        }
        let map = &mut self.shards[shard_index(address)];
        let balance = map.entry(*address).or_default();
        *balance += by;
        if *balance == 0 {
            map.remove(address);
        }
    }

    /// All balances that are not zero, sorted by address.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (PowAddress, i128)> + '_ {
        self.shards.iter().flatten().map(|(address, units)| (*address, *units))
    }
}

impl FromIterator<(PowAddress, i128)> for Balances {
    fn from_iter<I: IntoIterator<Item = (PowAddress, i128)>>(all: I) -> Balances {
        let mut balances = Balances::default();
        all.into_iter().for_each(|(address, units)| balances.add(&address, units));
        balances
    }
}

impl PartialEq for Balances {
    fn eq(&self, other: &Balances) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Balances {}

/// The number of the map that holds an address. Higher addresses are in higher maps, so `iter` is
/// sorted.
fn shard_index(address: &PowAddress) -> usize {
    let [first, second, ..] = address.0;
    usize::from(u16::from_be_bytes([first, second]) >> (u16::BITS - SHARD_BITS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn balances_are_sorted_by_address_and_zero_ones_are_dropped() {
        let address = |head: [u8; 3]| {
            let mut bytes = [7; 28];
            bytes[..3].copy_from_slice(&head);
            PowAddress(bytes)
        };
        let heads = [[0, 0, 0], [0, 63, 255], [0, 64, 0], [1, 0, 0], [255, 255, 255]];
        let mut balances: Balances =
            heads.iter().rev().zip(1..).map(|(head, units)| (address(*head), units)).collect();
        let all: Vec<_> = heads.iter().map(|head| address(*head)).zip([5, 4, 3, 2, 1]).collect();
        assert_eq!(balances.iter().collect::<Vec<_>>(), all);
        balances.add(&address([0, 64, 0]), -5);
        assert_eq!(
            (balances.get(&address([0, 64, 0])), balances.get(&address([0, 64, 1]))),
            (-2, 0)
        );
        for (address, units) in balances.clone().iter() {
            balances.add(&address, -units);
        }
        assert_eq!(balances, Balances::default());
        assert_eq!(balances.iter().count(), 0);
    }
}

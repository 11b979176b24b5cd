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
use std::fmt;
use std::iter::Peekable;

use serde::de::{SeqAccess, Visitor};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::types::pow::PowAddress;

/// How many bits of an address choose its map.
const SHARD_BITS: u32 = 10;

/// The balance of each address, in units. Addresses with a balance of zero are not stored.
#[derive(Debug, Clone, Default)]
pub(crate) struct Balances {
    /// Empty until the first balance comes, then 1,024 maps.
    shards: Vec<BTreeMap<PowAddress, i128>>,
}

/// Balances as they were before some changes. They are stored like [`Balances`], without a copy.
pub(crate) struct EarlierBalances<'a> {
    pub now: &'a Balances,
    /// By how many units each balance has grown since.
    pub grown: Balances,
}

impl Balances {
    /// How many addresses have a balance.
    pub(crate) fn len(&self) -> usize {
        self.shards.iter().map(BTreeMap::len).sum()
    }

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

impl EarlierBalances<'_> {
    /// All balances that were not zero, sorted by address.
    fn iter(&self) -> impl Iterator<Item = (PowAddress, i128)> + '_ {
        let mut now = self.now.iter().peekable();
        let mut grown = self.grown.iter().peekable();
        let merged = std::iter::from_fn(move || {
            let heads = [now.peek(), grown.peek()].into_iter().flatten();
            let address = heads.map(|(address, _)| *address).min()?;
            let balance = take_units(&mut now, address);
            let growth = take_units(&mut grown, address);
            Some((address, balance - growth))
        });
        merged.filter(|(_, units)| *units != 0)
    }
}

/// Takes the next balance from a list if it is that of `address`. Otherwise returns 0.
fn take_units(
    balances: &mut Peekable<impl Iterator<Item = (PowAddress, i128)>>,
    address: PowAddress,
) -> i128 {
    balances.next_if(|(next, _)| *next == address).map_or(0, |(_, units)| units)
}

impl Serialize for EarlierBalances<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.iter().count()))?;
        for balance in self.iter() {
            list.serialize_element(&balance)?;
        }
        list.end()
    }
}

impl Serialize for Balances {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        EarlierBalances { now: self, grown: Balances::default() }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Balances {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Balances, D::Error> {
        deserializer.deserialize_seq(Balances::default())
    }
}

/// Reads a list straight into the maps, so that it is never held twice.
impl<'de> Visitor<'de> for Balances {
    type Value = Balances;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of balances")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Balances, A::Error> {
        while let Some((address, units)) = list.next_element()? {
            // Adding a second amount could overflow.
            if self.get(&address) != 0 {
                return Err(serde::de::Error::custom("an address is listed twice"));
            }
            self.add(&address, units);
        }
        Ok(self)
    }
}

impl FromIterator<(PowAddress, i128)> for Balances {
    fn from_iter<I: IntoIterator<Item = (PowAddress, i128)>>(all: I) -> Balances {
        let mut balances = Balances::default();
        for (address, units) in all {
            balances.add(&address, units);
        }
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
    use crate::types::codec;

    #[test]
    fn earlier_balances_are_stored_as_a_plain_list() {
        let list = |all: &[(u8, i128)]| {
            Vec::from_iter(all.iter().map(|it| (PowAddress([it.0; 28]), it.1)))
        };
        let now = Balances::from_iter(list(&[(2, 5), (3, 7), (5, 1)]));
        let grown = Balances::from_iter(list(&[(1, -4), (2, 2), (3, 7), (6, -9)]));
        let (bytes, earlier) = (
            codec::encode(&EarlierBalances { now: &now, grown }),
            list(&[(1, 4), (2, 3), (5, 1), (6, 9)]),
        );
        assert_eq!(bytes, codec::encode(&earlier));
        assert_eq!(codec::decode(&bytes, 999), Ok(Balances::from_iter(earlier)));
        let twice = codec::encode(&list(&[(1, i128::MAX), (1, i128::MAX)]));
        assert!(codec::decode::<Balances>(&twice, 999).is_err());
    }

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

//! The oracle's count of who has earned what on a ledger network of the new form
//! (`docs/protocol.md` §16). It reads the blocks, and none of the sealed figures.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Round;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::pow::PowAddress;

use super::{Oracle, ValidSeal, blocks_after_seal};

/// The shares of each member under each reward address. None of them is 0.
pub(crate) type Payout = BTreeMap<(Address, PowAddress), u64>;

impl Oracle {
    /// The round seals up to this one, from genesis on.
    pub(crate) fn round_seals(&self, newest: &Hash) -> Vec<&ValidSeal> {
        self.round_seals_up_to(newest).unwrap_or_default()
    }

    /// What was earned after the first of these round seals, up to the last.
    pub(crate) fn payout(&self, seals: &[&ValidSeal]) -> Payout {
        let mut payout = Payout::new();
        let Some(last) = seals.last() else { return payout };
        let chain = self.chain(&last.checkpoint.block);
        for (at, before) in seals.iter().enumerate() {
            let blocks = blocks_after_seal(&chain, seals, at);
            let heard = blocks.iter().flat_map(|block| {
                let keys = block.senders.iter().chain([&block.forger]);
                keys.map(|key| (block.round, self.network.address_of(key)))
            });
            let heard: BTreeSet<(Round, Address)> = heard.collect();
            for entry in heard.iter().filter_map(|(_, address)| before.state.registered(address)) {
                *payout.entry((entry.address, entry.reward)).or_default() +=
                    u64::from(entry.weight);
            }
        }
        payout
    }
}

//! How many blocks of one juror for one slot we take from a fetched chain (`docs/protocol.md` §8).
//!
//! A juror can sign any number of blocks for its slot, each of up to 512 KiB, and what we store stays until the next seal. Two
//! are enough to prove the offence. Every further one is *surplus*.
//!
//! We cannot simply refuse all surplus blocks. The juror may give two blocks to us and a third one to the next juror, who builds
//! on it. Then the chain of the honest members goes through a block that is surplus here. But neither can we take a peer's word
//! that a chain goes on above such a block: it would say so of thousands.
//!
//! So surplus headers are taken only as a *group*, together with a valid header above them, their *voucher*. A slot gives at most
//! two vouchers, and there are only so many slots. We remember vouchers apart from the tree, because a block leaves the tree when
//! its messages turn out to be invalid, and its forger could then vouch again and again.
//!
//! A chain that ends in surplus blocks has no voucher, and is not followed until another juror builds on it. If voters agree on
//! such a block before that, it comes in another way (`sync/ancestors.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::{Chain, HeaderVerdict};
use crate::machine::tables::{Overlay, Reader};
use crate::types::clock::{Now, Round, Slot};
use crate::types::hash::BlockHash;
use crate::types::header::SignedHeader;
use crate::types::key::PublicKey;

/// Blocks of one juror for one slot that we take without a special reason. Two prove that it has signed twice.
pub const EVIDENCE_BLOCKS: usize = 2;
/// Headers in a group. One event must be able to verify all of them. A chain with more surplus blocks in a row is followed only
/// once it is sealed.
const GROUP_MAX: usize = 32;

/// A slot, and the juror who has forged in it. On different forks that may be different jurors.
type ForgedSlot = (Round, Slot, PublicKey);
/// The blocks of each slot that have vouched for surplus blocks.
pub type Vouchers = BTreeMap<ForgedSlot, BTreeSet<BlockHash>>;

impl Chain {
    /// How many blocks we hold of the same forger for the same slot as this header. More than one is an equivocation.
    pub fn blocks_of_slot(&self, header: &SignedHeader) -> usize {
        let fields = &header.header;
        self.tree.count_of_slot(&fields.forger, fields.round, fields.slot)
    }

    /// How many of these fetched headers, lowest first, must be taken together. That is one, unless the first is surplus: then it
    /// is all up to the first that can vouch. That need not be the first that is not surplus, because the attacker may have used up
    /// the vouchers of that slot, too. Zero if there are no headers.
    pub fn group_length<'a>(
        &self,
        headers: impl Iterator<Item = &'a SignedHeader>,
        db: &dyn Reader,
    ) -> usize {
        let mut headers = headers.take(GROUP_MAX);
        let Some(first) = headers.next() else { return 0 };
        if self.blocks_of_slot(first) < EVIDENCE_BLOCKS || self.knows(&first.point(), db) {
            return 1;
        }
        let mut length = 1;
        for header in headers {
            length += 1;
            if self.can_vouch(header) {
                break;
            }
        }
        length
    }

    /// Takes all headers of a group, or none. Each must be the parent of the next. Returns the verdict on the first one that
    /// cannot be taken, or else on the last one.
    pub fn add_group(
        &mut self,
        now: Now,
        group: &[Rc<SignedHeader>],
        db: &Overlay,
    ) -> HeaderVerdict {
        // With a voucher, the limit for a slot does not apply.
        let is_wanted = group.len() > 1;
        let (lowest, voucher) = match group {
            [] => return HeaderVerdict::Known,
            [single] => return self.add_header(now, single.clone(), is_wanted, db),
            [lowest, .., voucher] => (lowest, voucher),
        };
        if !self.can_vouch(voucher) {
            return HeaderVerdict::Surplus;
        }
        for header in group {
            let verdict = self.add_header(now, header.clone(), is_wanted, db);
            if verdict != HeaderVerdict::Added {
                self.forget_branch(&lowest.hash());
                return verdict;
            }
        }
        // No block of an earlier round can be added any more. Before the first seal, the sealed round is the one that still runs.
        let sealed_round = self.sealed.checkpoint.round;
        self.vouchers.retain(|(round, ..), _| *round >= sealed_round);
        self.vouchers.entry(forged_slot(voucher)).or_default().insert(voucher.hash());
        HeaderVerdict::Added
    }

    /// Whether a header is not surplus itself, and its slot has a voucher left. One that has vouched before may do so again: it has
    /// the same ancestors as then.
    fn can_vouch(&self, header: &SignedHeader) -> bool {
        let used = self.vouchers.get(&forged_slot(header));
        self.blocks_of_slot(header) < EVIDENCE_BLOCKS
            && used.is_none_or(|used| used.len() < EVIDENCE_BLOCKS || used.contains(&header.hash()))
    }
}

fn forged_slot(header: &SignedHeader) -> ForgedSlot {
    (header.header.round, header.header.slot, header.header.forger)
}

//! How many blocks of one juror for one slot we take (`docs/protocol.md` §8).
//!
//! A juror can sign any number of blocks for its slot, each of up to 512 KiB, and what we store stays until the next seal. Two
//! are enough to prove the offence. Every further one is *surplus*.
//!
//! It would not do to count the blocks in the tree. They leave it in many ways: as too light, too old, too early or invalid. The
//! juror can bring each of these about, and would then have room for the next block. So we note the first two headers of each slot
//! apart from the tree, and forget them only when a seal has closed their round.
//!
//! We cannot simply refuse all surplus blocks. The juror may give two blocks to us and a third one to the next juror, who builds
//! on it. Then the chain of the honest members goes through a block that is surplus here. But neither can we take a peer's word
//! that a chain goes on above such a block: it would say so of thousands.
//!
//! So surplus headers are taken only as a *group*, together with a valid header above them that is not surplus, their *voucher*.
//! A slot has at most two such headers, and there are only so many slots.
//!
//! A chain that ends in surplus blocks has no voucher, and is not followed until another juror builds on it. If voters agree on
//! such a block before that, it comes in another way (`sync/ancestors.rs`).

use std::collections::BTreeMap;
use std::rc::Rc;

use super::{Chain, HeaderVerdict};
use crate::machine::tables::{Overlay, Reader};
use crate::types::clock::{Now, Round, Slot};
use crate::types::hash::BlockHash;
use crate::types::header::{Header, SignedHeader};
use crate::types::key::PublicKey;

/// Blocks of one juror for one slot that we take without a special reason. Two prove that it has signed twice.
const EVIDENCE_BLOCKS: usize = 2;
/// Headers in a group. One event must be able to verify all of them. A chain with more surplus blocks in a row is followed only
/// once it is sealed.
const GROUP_MAX: usize = 32;

/// A slot, and the juror who has forged in it. On different forks that may be different jurors.
type ForgedSlot = (Round, Slot, PublicKey);

/// The first two valid headers that we have taken for each slot since the newest adopted seal.
#[derive(Default)]
pub struct FirstHeaders(BTreeMap<ForgedSlot, Vec<BlockHash>>);

impl FirstHeaders {
    /// Notes a valid header, unless its slot has two already.
    pub fn note(&mut self, header: &Header, hash: BlockHash) {
        let first = self.0.entry(forged_slot(header)).or_default();
        if first.len() < EVIDENCE_BLOCKS && !first.contains(&hash) {
            first.push(hash);
        }
    }

    /// Forgets the rounds before that of a seal. No block of them can be added any more.
    pub fn forget_before(&mut self, sealed: Round) {
        self.0.retain(|(round, ..), _| *round >= sealed);
    }
}

impl Chain {
    /// Whether we have taken two other headers of the same juror for the same slot before this one.
    pub fn is_surplus(&self, header: &SignedHeader) -> bool {
        let first = self.first_headers.0.get(&forged_slot(&header.header));
        first.is_some_and(|first| first.len() == EVIDENCE_BLOCKS && !first.contains(&header.hash()))
    }

    /// How many of these fetched headers, lowest first, must be taken together. That is one, unless the first is new and surplus:
    /// then it is all up to the first that is not surplus. Zero if there are no headers.
    pub fn group_length<'a>(
        &self,
        headers: impl Iterator<Item = &'a SignedHeader>,
        db: &dyn Reader,
    ) -> usize {
        let mut length = 0;
        for header in headers.take(GROUP_MAX) {
            length += 1;
            if !self.is_surplus(header) || length == 1 && self.knows(&header.point(), db) {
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
        if self.is_surplus(voucher) {
            return HeaderVerdict::Surplus;
        }
        for header in group {
            let verdict = self.add_header(now, header.clone(), is_wanted, db);
            if verdict != HeaderVerdict::Added {
                self.forget_branch(&lowest.hash());
                return verdict;
            }
        }
        HeaderVerdict::Added
    }
}

fn forged_slot(header: &Header) -> ForgedSlot {
    (header.round, header.slot, header.forger)
}

//! How many blocks of one juror for one slot we take (`docs/protocol.md` §8).
//!
//! A juror can sign any number of blocks for its slot, each of up to 512 KiB, and what we store stays until the next seal. Two
//! are enough to prove the offence. Every further one is *surplus*.
//!
//! We cannot simply refuse all surplus blocks. The juror may give two blocks to us and a third one to the next juror, who builds
//! on it. Then the chain of the honest members goes through a block that is surplus here. But neither can we take a peer's word
//! that a chain goes on above such a block: it would say so of thousands.
//!
//! So fetched surplus headers are taken only together with a valid header above them that is not surplus itself. That header
//! uses up one of the two places of its own slot, and there are only so many slots. The place stays used if the block turns out
//! to be invalid (`Tree::count_of_slot`).

use std::rc::Rc;

use super::{Chain, HeaderVerdict};
use crate::machine::tables::{Overlay, Reader};
use crate::types::clock::Now;
use crate::types::header::SignedHeader;

/// Blocks of one juror for one slot that we take without a special reason. Two prove that it has signed twice.
pub const EVIDENCE_BLOCKS: usize = 2;
/// Headers in a group. One event must be able to verify all of them. A chain with more surplus blocks in a row is followed only
/// once it is sealed.
const GROUP_MAX: usize = 32;

impl Chain {
    /// How many blocks we have taken of the same forger for the same slot as this header. More than one is an equivocation.
    pub fn blocks_of_slot(&self, header: &SignedHeader) -> usize {
        let fields = &header.header;
        self.tree.count_of_slot(&fields.forger, fields.round, fields.slot)
    }

    /// How many of these fetched headers, lowest first, form the next group: the surplus ones at the start, and one more. That is
    /// one unless a juror has cheated, and zero if there are no headers.
    pub fn group_length<'a>(
        &self,
        headers: impl Iterator<Item = &'a SignedHeader>,
        db: &dyn Reader,
    ) -> usize {
        let mut length = 0;
        for header in headers.take(GROUP_MAX) {
            length += 1;
            if self.blocks_of_slot(header) < EVIDENCE_BLOCKS || self.knows(&header.point(), db) {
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
        let mut verdict = HeaderVerdict::Known;
        for (index, header) in group.iter().enumerate() {
            let is_last = index + 1 == group.len();
            verdict = self.add_header(now, header.clone(), !is_last, db);
            if !matches!(verdict, HeaderVerdict::Added | HeaderVerdict::Known) {
                if index > 0 {
                    self.forget_branch(&group[0].hash());
                }
                break;
            }
        }
        verdict
    }
}

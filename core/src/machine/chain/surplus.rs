//! How many blocks of one juror for one slot we take (`docs/protocol.md` §8).
//!
//! A juror can sign any number of blocks for its slot, each of up to 512 KiB, and what we store stays until the next seal. Two
//! are enough to prove the offence. Every further one is *surplus*.
//!
//! It would not do to count the blocks in the tree, because the juror can make them leave it: it can crowd them out with heavier
//! forks, let them grow old, or put invalid messages into them. Each time it would have room for the next block. So we note its first
//! two headers of each slot apart from the tree, and forget them only when a later round is sealed.
//!
//! We cannot simply refuse all surplus blocks. The juror may give two blocks to us and a third one to the next juror, who builds
//! on it. Then the chain of the honest members goes through a block that is surplus here. But neither can we take a peer's word
//! that a chain goes on above such a block: it would say so of thousands.
//!
//! So fetched surplus headers wait outside the tree until a valid header above them comes that is not surplus, their *voucher*.
//!
//! Many headers may have to wait. While all other nodes are down, the juror forges alone. Afterwards it can give us two chains through
//! all its slots of that time, and the others a third one. Then each of its blocks in their chain is surplus here.
//!
//! The voucher may be a block of that same juror, or of an accomplice. With each of its slots it could vouch for yet another chain
//! through all earlier ones, and we would store the square of their number. So the blocks of one member vouch only once for each slot.
//! But an honest member may have left the chain that it vouched for, and we must be able to follow it to the new one. So a block that
//! was forged after the member last vouched may vouch for any slots. That costs a hostile member the wait for its next slot.
//!
//! A chain that ends in surplus blocks has no voucher, and is not followed until it gets one. If voters agree on such a block before
//! that, it comes in another way (`sync/ancestors.rs`).

use std::collections::BTreeMap;
use std::rc::Rc;

use super::{Chain, HeaderVerdict, INCOMPLETE_MAX};
use crate::machine::tables::Overlay;
use crate::rules::refusal::Refusal;
use crate::types::clock::{Monotonic, Now, Round, Slot};
use crate::types::hash::BlockHash;
use crate::types::header::{Header, SignedHeader};
use crate::types::key::PublicKey;

/// Blocks of one juror for one slot that we take without a voucher. Two prove that it has signed twice.
const EVIDENCE_BLOCKS: usize = 2;
/// Headers that may wait for a voucher. They enter the tree together, so they must fit beside those that are there. A hostile third of
/// the members needs two weeks to get this many slots at the main network's pace. A chain with more surplus blocks in a row is
/// followed only once voters agree on it.
const UNVOUCHED_MAX: usize = INCOMPLETE_MAX / 2;

/// A slot, and the juror who has forged in it. On different forks that may be different jurors.
type ForgedSlot = (Round, Slot, PublicKey);

/// The first two valid headers that we have taken for each slot and juror, from the last sealed round on.
#[derive(Default)]
pub struct FirstHeaders(BTreeMap<ForgedSlot, Vec<BlockHash>>);

/// What we remember of the last time that a block of one member vouched for others.
pub struct Vouched {
    /// The slot of the last header that had waited for it.
    up_to: (Round, Slot),
    /// When we took these headers.
    at: Monotonic,
}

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

    /// Like `add_header`, for the headers of a peer's chain. The caller sees to it that each is the child of the one before, and drops
    /// `unvouched` when it gives the chain up. Costs one signature check at most.
    ///
    /// A new surplus header is put into `unvouched`, and the result is `None`. The same happens to the headers above it, until one
    /// comes that may vouch for them. That one is taken together with all that wait, or else none of them is.
    pub fn add_fetched(
        &mut self,
        now: Now,
        header: Rc<SignedHeader>,
        unvouched: &mut Vec<Rc<SignedHeader>>,
        db: &Overlay,
    ) -> Option<HeaderVerdict> {
        // A surplus header that we have taken earlier needs no second voucher.
        if unvouched.is_empty() && (!self.is_surplus(&header) || self.knows(&header.point(), db)) {
            return Some(self.add_all_or_none(now, [header].into_iter(), db));
        }
        let last_waiting = unvouched.last().map(|it| slot_of(it));
        if let Some(up_to) = last_waiting.filter(|_| self.may_vouch(now, &header, &unvouched[0])) {
            let forger = header.header.forger;
            let verdict = self.add_all_or_none(now, unvouched.drain(..).chain([header]), db);
            if matches!(verdict, HeaderVerdict::Added | HeaderVerdict::Known) {
                self.vouched.insert(forger, Vouched { up_to, at: now.mono });
            }
            return Some(verdict);
        }
        if unvouched.len() == UNVOUCHED_MAX {
            return Some(HeaderVerdict::Surplus);
        }
        // Slots must rise along a chain. If we checked that only later, one slot would be enough to make us verify thousands of
        // signatures.
        if last_waiting.is_some_and(|parent| parent >= slot_of(&header)) {
            return Some(HeaderVerdict::Refused(Refusal::Slot));
        }
        // The verifier remembers the result, so the event that brings the voucher does not have to verify all of them.
        if !header.is_signed(&self.network, &self.verifier) {
            return Some(HeaderVerdict::Refused(Refusal::Signature));
        }
        unvouched.push(header);
        None
    }

    /// Whether `header` may vouch for the headers below it, of which `first_waiting` is the lowest.
    fn may_vouch(&self, now: Now, header: &SignedHeader, first_waiting: &SignedHeader) -> bool {
        let fields = &header.header;
        // We compare ages instead of times, so that it does no harm if the wall clock was wrong when the member last vouched.
        let age_ms = now.wall.since(self.network.clock.start_of(fields.round, fields.slot));
        let is_allowed = |last: &Vouched| {
            slot_of(first_waiting) > last.up_to || age_ms < now.mono.since(last.at)
        };
        !self.is_surplus(header) && self.vouched.get(&fields.forger).is_none_or(is_allowed)
    }

    /// Takes headers whether they are surplus or not. Each must be the parent of the next. Returns the verdict on the first one
    /// that cannot be taken, or else on the last one.
    fn add_all_or_none(
        &mut self,
        now: Now,
        headers: impl Iterator<Item = Rc<SignedHeader>>,
        db: &Overlay,
    ) -> HeaderVerdict {
        let (mut verdict, mut lowest_added) = (HeaderVerdict::Known, None);
        for header in headers {
            let hash = header.hash();
            self.last_fetched = Some(hash);
            verdict = self.add_header(now, header, true, db);
            if verdict == HeaderVerdict::Added {
                lowest_added.get_or_insert(hash);
            } else if verdict != HeaderVerdict::Known {
                if let Some(lowest) = lowest_added {
                    self.forget_branch(&lowest);
                }
                break;
            }
        }
        verdict
    }
}

fn slot_of(signed: &SignedHeader) -> (Round, Slot) {
    (signed.header.round, signed.header.slot)
}

fn forged_slot(header: &Header) -> ForgedSlot {
    (header.round, header.slot, header.forger)
}

//! How many blocks of one juror for one slot we take (`docs/protocol.md` §8).
//!
//! A juror can sign any number of blocks for its slot, each of up to 512 KiB, and what we store
//! stays until the next seal. Two are enough to prove the offence. Every further one is *surplus*.
//!
//! It would not do to count the blocks in the tree, because the juror can make them leave it: it
//! can crowd them out with heavier forks, let them grow old, or put invalid messages into them.
//! Each time it would have room for the next block. So we note its first two headers of each slot
//! apart from the tree, and forget them only when a later round is sealed.
//!
//! We cannot simply refuse all surplus blocks. The juror may give two blocks to us and a third one
//! to the next juror, who builds on it. Then the chain of the honest members goes through a block
//! that is surplus here. But neither can we take a peer's word that a chain goes on above such a
//! block: it would say so of thousands.
//!
//! So fetched surplus headers wait outside the tree until valid headers come above them that are
//! not surplus, their *vouchers*. A slot gives only two vouchers, and the hash of its parent ties
//! each to one chain.
//!
//! Many surplus headers may come in a row. While all other nodes are down, the juror forges alone.
//! Afterwards it can give us two chains through all its slots of that time, and the others a third
//! one. Then each of its blocks in their chain is surplus here.
//!
//! How many of them may one voucher let in? That depends on its age:
//!
//! - *A recent voucher, less than a round old, lets in any number.* So we follow an honest member
//!   as soon as it builds on such a chain. If it took several honest blocks, hostile jurors could
//!   keep each honest member on a chain of its own for ever.
//! - *An older voucher lets in four.* The juror can be its own voucher. Without this limit each of
//!   its old slots would bring a new chain through all earlier ones, and we would store the square
//!   of their number. Old vouchers must count for something, though: the recent end of the honest
//!   chain may be thousands of blocks away, and that many headers cannot wait.
//!
//! If enough other voters agree on a block before it has its vouchers, it comes in another way
//! (`sync/ancestors.rs`).
//!
//! A limit of one voucher for each member and slot would not work: an attacker could replay an
//! honest member's abandoned blocks, and so use up that member's vouchers.
//!
//! One cost remains: with each of its recent slots, a hostile juror can make us store two more
//! chains through its old slots, until the next seal.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::tree::BlockTree;
use super::{Chain, HeaderVerdict, INCOMPLETE_MAX};
use crate::contract::tables::Overlay;
use crate::rules::refusal::Refusal;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Now, Round, Slot};
use crate::types::evidence::Evidence;
use crate::types::hash::BlockHash;
use crate::types::header::{Header, SignedHeader};
use crate::types::key::PublicKey;
use crate::types::network::RuleSet;

/// Blocks of one juror for one slot that we take without a voucher. Two prove that it has signed
/// twice.
const UNVOUCHED_PER_SLOT_MAX: usize = 2;
/// Surplus headers that one old voucher lets in. So old vouchers bring at most eight blocks for
/// each slot, beside its first two.
const SURPLUS_PER_OLD_VOUCHER: usize = 4;
/// Surplus headers in a row through which we follow a chain. They wait in memory, and then enter
/// the tree together. A hostile third of the members gets 150 slots a day on the main network, so
/// it needs two weeks without a seal to go beyond that.
const SURPLUS_HEADERS_IN_ROW_MAX: usize = INCOMPLETE_MAX / 2;
/// The most headers that wait outside the tree: the longest surplus run and its old vouchers.
const UNVOUCHED_HEADERS_MAX: usize =
    SURPLUS_HEADERS_IN_ROW_MAX + SURPLUS_HEADERS_IN_ROW_MAX / SURPLUS_PER_OLD_VOUCHER;

/// A slot, and the juror who has forged in it. On different forks that may be different jurors.
/// Further blocks (`docs/protocol/appendix.md`) count by their heights.
type ForgedSlot = (Round, Slot, PublicKey, Option<Height>);

/// The first two valid headers that we have taken for each slot and juror, from the last sealed
/// round on.
#[derive(Default)]
pub(crate) struct FirstHeadersPerSlot {
    first: BTreeMap<ForgedSlot, Vec<BlockHash>>,
    /// Evidence of jurors that forged two blocks for one slot, until the node takes it.
    pub equivocations: Vec<Evidence>,
}

/// The last headers of a peer's chain, from a new surplus one on, while there are too few vouchers
/// among them.
#[derive(Debug, Default)]
pub struct Unvouched {
    headers: Vec<Rc<SignedHeader>>,
    /// How many of `headers` are surplus and have no voucher yet.
    without_voucher: usize,
}

impl FirstHeadersPerSlot {
    /// Notes a valid header, unless its slot has two already.
    pub(crate) fn note(&mut self, header: &Header, hash: BlockHash, rules: RuleSet) {
        let first = self.first.entry(forged_slot(header, rules)).or_default();
        if first.len() < UNVOUCHED_PER_SLOT_MAX && !first.contains(&hash) {
            first.push(hash);
        }
    }

    /// Keeps evidence if the tree has exactly one header in the slot of this new one.
    pub(super) fn find_equivocation(
        &mut self,
        new: &SignedHeader,
        tree: &BlockTree,
        rules: RuleSet,
    ) {
        let slot = forged_slot(&new.header, rules);
        let mut same_slot = tree
            .forged_in_slot(&new.header.forger, new.header.round, new.header.slot)
            .filter(|entry| forged_slot(&entry.header.header, rules) == slot);
        if let Some(first) = same_slot.next()
            && same_slot.next().is_none()
        {
            self.equivocations.extend(Evidence::of_blocks(&first.header, new));
        }
    }

    /// Forgets the rounds before that of a seal. No block of them can be added any more.
    pub(crate) fn forget_before(&mut self, sealed: Round) {
        self.first.retain(|(round, ..), _| *round >= sealed);
    }

    /// Forgets the further blocks that a seal covers.
    pub(crate) fn forget_up_to(&mut self, seal: &Checkpoint) {
        self.first.retain(|(.., height), _| height.is_none_or(|height| height > seal.height));
    }
}

impl Chain {
    /// Whether we have taken two other headers of the same juror for the same slot before this one.
    pub fn is_surplus(&self, header: &SignedHeader) -> bool {
        let first = self.first_headers.first.get(&forged_slot(&header.header, self.rule_set()));
        first.is_some_and(|first| {
            first.len() == UNVOUCHED_PER_SLOT_MAX && !first.contains(&header.hash())
        })
    }

    /// Like `add_header`, for the headers of a peer's chain. The caller sees to it that each is the
    /// child of the one before, and drops `unvouched` when it gives the chain up. Costs one
    /// signature check at most.
    ///
    /// A new surplus header is put into `unvouched`, and the result is `None`. The same happens to
    /// the headers above it, until the last voucher comes that they need. That one is taken
    /// together with all that wait, or else none of them is.
    pub fn add_fetched(
        &mut self,
        now: Now,
        header: Rc<SignedHeader>,
        unvouched: &mut Unvouched,
        db: &Overlay,
    ) -> Option<HeaderVerdict> {
        let Unvouched { headers: waiting, without_voucher } = unvouched;
        if !self.is_surplus(&header) {
            let let_in = self.surplus_allowed_by(now, &header.header);
            *without_voucher = without_voucher.saturating_sub(let_in);
        } else if !self.knows(&header.point(), db) {
            *without_voucher += 1;
        }

        if *without_voucher == 0 {
            return Some(self.add_all_or_none(now, waiting.drain(..).chain([header]), db));
        }
        if waiting.len() == UNVOUCHED_HEADERS_MAX {
            return Some(HeaderVerdict::Surplus);
        }

        // Slots must rise along a chain. If we checked that only later, one slot would be enough to
        // make us verify thousands of signatures.
        if let Some(parent) = waiting.last()
            && (parent.header.round, parent.header.slot)
                >= (header.header.round, header.header.slot)
        {
            return Some(HeaderVerdict::Refused(Refusal::Slot));
        }

        // The verifier remembers the result, so the event that brings the last voucher does not
        // have to verify all of them.
        if !header.is_signed(&self.network, &self.verifier) {
            return Some(HeaderVerdict::Refused(Refusal::Signature));
        }

        waiting.push(header);
        None
    }

    /// How many surplus headers this voucher lets in.
    fn surplus_allowed_by(&self, now: Now, voucher: &Header) -> usize {
        let is_recent = now.wall < self.network.clock.start_of(voucher.round.next(), voucher.slot);
        if is_recent { usize::MAX } else { SURPLUS_PER_OLD_VOUCHER }
    }

    /// Takes headers whether they are surplus or not. Each must be the parent of the next. Returns
    /// the verdict on the first one that cannot be taken, or else on the last one.
    fn add_all_or_none(
        &mut self,
        now: Now,
        headers: impl Iterator<Item = Rc<SignedHeader>>,
        db: &Overlay,
    ) -> HeaderVerdict {
        let mut verdict = HeaderVerdict::Known;
        let mut lowest_added = None;
        for header in headers {
            let hash = header.hash();
            self.store.pins.pin_fetched(hash);
            let is_wanted = true;
            verdict = self.add_header(now, header, is_wanted, db);
            if verdict == HeaderVerdict::Added {
                lowest_added.get_or_insert(hash);
            } else if verdict != HeaderVerdict::Known {
                if let Some(lowest) = lowest_added {
                    self.store.forget_branch(&lowest);
                }
                break;
            }
        }
        verdict
    }
}

/// The slot that a header occupies. A juror may sign only one header for each.
fn forged_slot(header: &Header, rules: RuleSet) -> ForgedSlot {
    let (round, slot, height) = header.signing_position();
    let height = if rules.allows_many_blocks_per_slot() { height } else { None };
    (round, slot, header.forger, height)
}

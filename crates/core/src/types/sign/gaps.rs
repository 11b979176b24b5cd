//! Which slots before the newest signed one are known to be unsigned.
//!
//! The simple rule would be: sign only for slots later than the newest signed one. But when the
//! clock of a node is hours ahead, it signs a block for a slot that is still to come. Once the
//! clock is right again, this rule would keep the key silent for hours.
//!
//! A complete sign state knows more. When it goes from one signed slot to a later one, nothing was
//! signed in between. It remembers the newest of these gaps. After the clock is set right, the
//! present lies in such a gap, and the node signs there. The slots that it signed ahead of time
//! stay taken.
//!
//! It is always safe to forget a gap: its slots then count as signed.
//!
//! A sign state that was restored or copied cannot trust its gaps. Its node signs nothing until the
//! time of its latest signature, and `sign-state wait` does not shorten that.

use serde::{Deserialize, Serialize};

use crate::types::clock::{Round, Slot};

/// This many gaps are remembered. We forget the gap of the present only if the clock jumps ahead
/// more often than this, further each time.
const GAPS_MAX: usize = 8;
/// A sentinel that is later than every real slot.
const END_OF_TIME: RoundSlot = (Round(u64::MAX), Slot(u32::MAX));

type RoundSlot = (Round, Slot);

/// The unsigned slots between two others, which do not belong to the gap themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Gap {
    /// The slot just before the gap, or `None` if the gap reaches back to the very first slot.
    pub after: Option<RoundSlot>,
    pub before: RoundSlot,
}

/// The newest ranges of slots for which a key is known to have signed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Gaps {
    /// All slots up to this one count as signed, because the key may have been used elsewhere until
    /// then.
    since: Option<RoundSlot>,
    /// The gaps in ascending order, without overlaps. Unused entries are empty gaps, and come last.
    list: [Gap; GAPS_MAX],
}

impl Gap {
    fn contains(&self, slot: RoundSlot) -> bool {
        self.after < Some(slot) && slot < self.before
    }

    /// Whether this is an unused entry of the list, or a gap without slots.
    fn is_empty(&self) -> bool {
        self.after.unwrap_or_default() >= self.before
    }

    /// Whether the gap is at least as long as a round. Shorter gaps arise all the time between the
    /// slots of a juror, and would push the gaps that matter out of the list.
    fn spans_a_round(&self) -> bool {
        let (round, slot) = self.after.unwrap_or_default();
        (round.next(), slot) <= self.before
    }
}

impl Gaps {
    /// Takes gaps from an exported document. Returns `None` when no sign state can have held them:
    /// they must be in order, not empty, and below the newest signed slot.
    pub fn read(since: Option<RoundSlot>, gaps: &[Gap], newest: Option<RoundSlot>) -> Option<Gaps> {
        let mut end = since;
        for gap in gaps {
            if gap.after < end || gap.is_empty() || Some(gap.before) > newest {
                return None;
            }
            end = Some(gap.before);
        }
        (gaps.len() <= GAPS_MAX).then(|| Gaps::from_sorted(since, gaps))
    }

    /// The slot up to which all count as signed, because nothing is known of them.
    pub fn since(&self) -> Option<RoundSlot> {
        self.since
    }

    /// The gaps, the oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &Gap> {
        self.list.iter().filter(|gap| !gap.is_empty())
    }

    /// Whether a slot is known to be unsigned, `newest` being the newest signed one.
    pub fn is_free(&self, newest: Option<RoundSlot>, slot: RoundSlot) -> bool {
        // This is asked at every event. Nearly always the slot is later than all signed ones, so
        // look at that first.
        self.since.max(newest) < Some(slot)
            || self.unsigned_slot_ranges(newest).any(|gap| gap.contains(slot))
    }

    /// The gaps that remain after a signature for a free slot.
    pub fn signed(&self, newest: Option<RoundSlot>, slot: RoundSlot) -> Gaps {
        let mut remaining = Vec::new();
        for gap in self.unsigned_slot_ranges(newest) {
            if !gap.contains(slot) {
                remaining.push(gap);
                continue;
            }
            let below = Gap { before: slot, ..gap };
            if below.spans_a_round() {
                remaining.push(below);
            }
            remaining.push(Gap { after: Some(slot), ..gap });
        }
        Gaps::from_sorted(self.since, &remaining)
    }

    /// The gaps of slots that are free in both states.
    pub fn common(
        &self,
        newest: Option<RoundSlot>,
        other: &Gaps,
        newest_of_other: Option<RoundSlot>,
    ) -> Gaps {
        let mut overlaps = Vec::new();
        for ours in self.unsigned_slot_ranges(newest) {
            for theirs in other.unsigned_slot_ranges(newest_of_other) {
                overlaps.push(Gap {
                    after: ours.after.max(theirs.after),
                    before: ours.before.min(theirs.before),
                });
            }
        }
        Gaps::from_sorted(self.since.max(other.since), &overlaps)
    }

    /// The gaps that remain when all slots up to this one count as signed.
    pub fn closed(&self, until: RoundSlot) -> Gaps {
        let since = self.since.max(Some(until));
        let remaining = self.list.map(|gap| Gap { after: gap.after.max(since), ..gap });
        Gaps::from_sorted(since, &remaining)
    }

    /// All free slots: the gaps, and what comes after the newest signature.
    fn unsigned_slot_ranges(&self, newest: Option<RoundSlot>) -> impl Iterator<Item = Gap> {
        let rest = Gap { after: self.since.max(newest), before: END_OF_TIME };
        self.iter().copied().chain([rest])
    }

    /// Keeps the newest of these gaps, which are in order. The one without an end is left out: it
    /// follows from the newest signature.
    fn from_sorted(since: Option<RoundSlot>, gaps: &[Gap]) -> Gaps {
        let gaps: Vec<Gap> = gaps
            .iter()
            .filter(|gap| !gap.is_empty() && gap.before != END_OF_TIME)
            .copied()
            .collect();
        let newest = &gaps[gaps.len().saturating_sub(GAPS_MAX)..];
        let mut list = [Gap::default(); GAPS_MAX];
        list[..newest.len()].copy_from_slice(newest);
        Gaps { since, list }
    }
}

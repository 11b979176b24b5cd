//! Further blocks: with a pace a juror forges again in its slot, on its own sealed block (`docs/protocol/19-rules-2.md`).
//!
//! They are not written to the sign state. We remember our last block only in memory, so after a start we forge no more in its
//! slot, and never twice on one parent.

use super::{DutyKeeper, ForgeInputs, Forged, RETRY_PERCENT, build};
use crate::blocks::chain::Chain;
use crate::contract::event_context::EventContext;
use crate::rules::written::number_of;
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::sign::SignState;

impl DutyKeeper {
    /// Whether our chain ends with our last block, which is of this slot and final.
    pub(super) fn may_go_on(&self, chain: &Chain, at: (Round, Slot)) -> bool {
        let tip = chain.tip();
        let is_last = self.last.is_some_and(|(point, _)| point == tip.point);
        is_last && tip.at == Some(at) && tip.point == chain.adopted().point() && !chain.is_behind()
    }

    /// Forges a further block when the pace allows it, if it would hold a record.
    pub(super) fn forge_further(
        &mut self,
        ctx: &EventContext,
        inputs: &ForgeInputs,
        signed: &SignState,
        (pace_ms, until): (u64, Timestamp),
    ) -> Option<Forged> {
        let (now, (_, since)) = (ctx.now.wall, self.last.as_mut()?);
        if now >= until || inputs.distrust.is_some() {
            return None;
        }
        let from = since.plus(pace_ms);
        if now < from || inputs.signing_blocked.is_some() {
            self.due = self.due.min(if now < from { from } else { now.plus(pace_ms) });
            return None;
        }
        let built = build(ctx.now, inputs, inputs.chain.tip().at?.0).ok();
        let Some((block, left_out)) =
            built.filter(|(block, _)| block.messages.iter().any(|it| number_of(it).is_some()))
        else {
            // The share of its writer is used up, or the record before it is missing.
            *since = now.plus(inputs.network.clock.slot_ms * RETRY_PERCENT / 100);
            self.due = self.due.min(since.plus(pace_ms));
            return None;
        };
        Some(Forged { point: block.header.point(), block, signed: *signed, left_out })
    }
}

//! Checks the messages of a block, and remembers how far that has got.
//!
//! One body is needed in many events in a row: it is stored, voted on, and applied, and its
//! signatures may exceed the budget of an event. So the chain keeps the last body decoded. What was
//! found about it stays true, since a block's hash fixes the state of its parent.

use std::cell::Cell;
use std::rc::Rc;

use super::Chain;
use crate::contract::event_context::{SignatureBudget, SignatureConsumer};
use crate::rules::refusal::Refusal;
use crate::rules::state::ChainState;
use crate::rules::validity::Rules;
use crate::types::block::BlockBody;
use crate::types::header::Header;
use crate::types::key::Claim;
use crate::types::point::Point;

/// A stored body, and the part of it that is known to be valid.
pub(super) struct BodyCheck {
    point: Point,
    pub(super) body: Rc<BlockBody>,
    /// How many messages have had their signatures verified. `None` until all else is checked.
    verified: Cell<Option<usize>>,
}

impl Chain {
    /// The check of a block's body. `read` is called only if the last check was of another block.
    pub(super) fn body_check(
        &self,
        point: Point,
        read: impl FnOnce() -> Option<Rc<BlockBody>>,
    ) -> Option<Rc<BodyCheck>> {
        let mut cached = self.last_body_check.borrow_mut();
        let is_stored = self.entry(&point.hash).is_some_and(|entry| entry.stored);
        let is_cached = cached.as_ref().is_some_and(|check| check.point == point);
        if !is_cached || !is_stored {
            *cached = Some(Rc::new(BodyCheck { point, body: read()?, verified: Cell::new(None) }));
        }
        cached.clone()
    }
}

impl BodyCheck {
    /// Whether the block is valid on `state`, which is that of its parent.
    pub(super) fn is_valid(&self, rules: Rules<'_>, header: &Header, state: &ChainState) -> bool {
        let all = Some(self.body.messages.len());
        if self.verified.get() == all {
            return true;
        }

        let is_valid = rules.check_body(header, &self.body, state).is_ok();
        if is_valid {
            self.verified.set(all);
        }
        is_valid
    }

    /// Goes on with the check. Returns false if this event may verify no more signatures, and some
    /// are left.
    pub(super) fn advance(
        &self,
        rules: Rules<'_>,
        header: &Header,
        state: &ChainState,
        budget: &mut SignatureBudget,
    ) -> Result<bool, Refusal> {
        let mut verified = match self.verified.get() {
            Some(count) => count,
            None => {
                rules.check_body_content(header, &self.body, state)?;
                0
            }
        };

        let mut batch: Vec<Claim> = Vec::new();
        for message in &self.body.messages[verified..] {
            let claim = message.claim(rules.network);
            let is_known = rules.verifier.knows_claim(&claim);
            let cost = if is_known { 0 } else { message.signature_count() };
            if budget.left_for(SignatureConsumer::Bodies) < cost {
                break;
            }

            budget.spend(cost);
            rules.check_evidence_signatures(message)?;
            if !is_known {
                batch.push(claim);
            }
            verified += 1;
        }

        if !rules.verifier.verify_all(batch) {
            return Err(Refusal::Signature);
        }

        self.verified.set(Some(verified));
        Ok(verified == self.body.messages.len())
    }
}

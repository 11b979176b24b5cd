//! What the ledger says at this moment, before any seal has it. A holder who changes a registration
//! acts on that, since the next transaction must follow the last one, and not the seal hours later.

use super::HolderInputs;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;

/// The facts of a ledger that is not stale, about this node and the owner that it was given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerFacts {
    /// The node's registration after the newest block.
    pub entry: Option<Registered>,
    /// Its last registration, if it has none now.
    pub ended: Option<Registered>,
    /// Another node that the owner has registered.
    pub other_node: Option<Address>,
    /// What the owner holds, in units. `None` without an owner, or while the readers differ.
    pub balance: Option<i128>,
    /// The average time between the ledger's blocks.
    pub block_ms: u64,
}

impl HolderInputs<'_> {
    /// The ledger's facts. `None` if we have no report of the ledger, if it is stale, or while the
    /// newest report is about an owner that was given earlier.
    pub(super) fn ledger_facts(&self) -> Option<LedgerFacts> {
        let report = &self.view.as_ref()?.report;
        let given = self.intended.owner.as_deref();
        let owner = given.and_then(|text| self.network.read_given_address(text));
        if self.is_view_stale() || report.question.owner != owner {
            return None;
        }

        Some(LedgerFacts {
            entry: report.facts.entry,
            ended: report.facts.ending.as_ref().map(|ending| ending.entry),
            other_node: report.facts.other_node,
            balance: self.owner_balance(),
            block_ms: report.tip.block_ms,
        })
    }
}

//! What the status of a node says about its PoW ledger.

use super::{LedgerFault, LedgerFollower};
use crate::contract::status::{LedgerState, LedgerStatus, RegistryMismatch};
use crate::types::clock::Round;
use crate::types::network::Source;

impl LedgerFollower {
    /// How far the ledger is followed, and for which round its registry is known: the next one, if possible, else `round`.
    /// `proposed` says why we did not accept the registry in the last proposal. None on networks without a ledger.
    pub fn status(
        &self,
        round: Option<Round>,
        proposed: Option<RegistryMismatch>,
    ) -> Option<LedgerStatus> {
        if self.network.source != Source::Ledger {
            return None;
        }
        let tip = self.tip();
        let state = match (&self.fault, &self.damage) {
            (Some(_), _) => LedgerState::Fault,
            (None, Some(_)) => LedgerState::Damaged,
            (None, None) if self.is_current => LedgerState::Following,
            (None, None) if tip.is_some() => LedgerState::Reading,
            (None, None) => LedgerState::None,
        };
        let damage = |(height, what): &(u64, String)| {
            LedgerFault::Damaged(format!("from block {height} on: {what}"))
        };
        let wrong = self.fault.clone().or(self.damage.as_ref().map(damage));
        let known = |round: Round| self.height_of(round).map(|height| (round, height));
        let known = round.and_then(|round| known(round.next()).or_else(|| known(round)));
        Some(LedgerStatus {
            state,
            height: tip.map(|tip| tip.height),
            registered: u32::try_from(self.registry.by_owner().len()).unwrap_or(u32::MAX),
            known_round: known.map(|(round, _)| round),
            known_height: known.map(|(_, height)| height),
            code: wrong.as_ref().map(|wrong| wrong.code().to_owned()),
            message: wrong.as_ref().map(LedgerFault::to_string),
            action: wrong.map(|wrong| wrong.action().to_owned()),
            proposed,
        })
    }
}

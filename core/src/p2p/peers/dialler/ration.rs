//! Limits how often we dial addresses at which we have never met the member that names them.
//!
//! A limit for each address would not do: a hostile member can name another port of its victim every ten seconds. So each member has one
//! *ration* of dials for all its addresses, a token bucket. A dial that finds the member there is given back.

use std::collections::BTreeMap;

use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;

/// A full ration has this many dials.
const DIALS: u64 = 8;
/// So many of them are kept for endpoints that we have not tried yet. Or a member whose port was closed could not be found when it moves.
const RESERVE: u64 = 4;
/// After this time a ration has one more dial.
const REFILL_MS: u64 = 4 * 3_600_000;

/// The member that has named an endpoint. Nothing for those that our operator has named, which share one ration.
pub type Owner = Option<PublicKey>;

/// The rations that are not full.
#[derive(Debug, Default)]
pub struct Rations(BTreeMap<Owner, Ration>);

#[derive(Debug, Default)]
struct Ration {
    full_at: Monotonic,
    /// The endpoint of the last dial, unless that was given back.
    spent_on: Option<Endpoint>,
}

impl Rations {
    /// From when on the owner has a dial left, for an endpoint that is new to us or not.
    pub fn available_at(&self, owner: &Owner, is_new: bool) -> Monotonic {
        let usable = if is_new { DIALS } else { DIALS - RESERVE };
        let full_at = self.0.get(owner).map_or(0, |ration| ration.full_at.0);
        Monotonic(full_at.saturating_sub((usable - 1) * REFILL_MS))
    }

    /// Takes one dial.
    pub fn spend(&mut self, owner: Owner, endpoint: Endpoint, now: Monotonic) {
        self.0.retain(|_, ration| ration.full_at > now);
        let ration = self.0.entry(owner).or_default();
        *ration =
            Ration { full_at: ration.full_at.max(now).plus(REFILL_MS), spent_on: Some(endpoint) };
    }

    /// Gives the last dial back to the owners that have spent it on this endpoint and deserve it.
    pub fn refund(&mut self, endpoint: Endpoint, deserves: impl Fn(&Owner) -> bool) {
        for (owner, ration) in &mut self.0 {
            if ration.spent_on == Some(endpoint) && deserves(owner) {
                *ration =
                    Ration { full_at: Monotonic(ration.full_at.0 - REFILL_MS), spent_on: None };
            }
        }
    }
}

//! Limits how often we dial addresses at which we have never met the member that names them.
//!
//! A limit for each address would not do: a hostile member can name another port of its victim
//! every ten seconds. So each member has one quota of dials for all its addresses, a token bucket.
//! A dial that finds the member is refunded.

use std::collections::BTreeMap;

use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;

const DIALS_MAX: u64 = 8;
/// This many dials of a quota are reserved for endpoints that we have not tried yet. Otherwise a
/// member whose port was closed could not be found when it moves.
const RESERVED_DIALS: u64 = 4;
/// A quota regains one dial in this time.
const REFILL_MS: u64 = 4 * 3_600_000;

/// The member that has named an endpoint. `None` stands for entry points, which share one quota.
pub(crate) type Owner = Option<PublicKey>;

/// The dial quota of each member. A member without an entry has its full quota.
#[derive(Debug, Default)]
pub(crate) struct DialQuotas(BTreeMap<Owner, Quota>);

#[derive(Debug, Default)]
struct Quota {
    /// When the quota is full again. Each dial moves this on by [`REFILL_MS`].
    full_at: Monotonic,
    /// The endpoint of the last dial, unless that dial was refunded.
    spent_on: Option<Endpoint>,
}

impl DialQuotas {
    /// When the owner's quota next allows a dial. `is_new` means that the endpoint is untried, and
    /// may use the reserve.
    pub(crate) fn available_at(&self, owner: &Owner, is_new: bool) -> Monotonic {
        let usable = if is_new { DIALS_MAX } else { DIALS_MAX - RESERVED_DIALS };
        let full_at = self.0.get(owner).map_or(0, |quota| quota.full_at.0);
        Monotonic(full_at.saturating_sub((usable - 1) * REFILL_MS))
    }

    pub(crate) fn spend(&mut self, owner: Owner, endpoint: Endpoint, now: Monotonic) {
        self.0.retain(|_, quota| quota.full_at > now);
        let quota = self.0.entry(owner).or_default();
        *quota =
            Quota { full_at: quota.full_at.max(now).plus(REFILL_MS), spent_on: Some(endpoint) };
    }

    /// Refunds the last dial of each owner that spent it on this endpoint and passes `deserves`.
    pub(crate) fn refund(&mut self, endpoint: Endpoint, deserves: impl Fn(&Owner) -> bool) {
        for (owner, quota) in &mut self.0 {
            if quota.spent_on == Some(endpoint) && deserves(owner) {
                *quota = Quota { full_at: Monotonic(quota.full_at.0 - REFILL_MS), spent_on: None };
            }
        }
    }
}

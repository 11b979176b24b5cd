//! Limits how often we dial addresses at which we have never met the member that names them.
//!
//! A limit for each address would not do: a hostile member can name another port of its victim
//! every ten seconds. So each member has one quota of dials for all its addresses, a token bucket.
//! A dial that finds the member is refunded.

use std::collections::BTreeMap;

use crate::types::allowance::Allowance;
use crate::types::clock::Monotonic;
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;

const DIALS_PER_QUOTA: u64 = 8;
/// This many dials of a quota are reserved for endpoints that we have not tried yet. Otherwise a
/// member whose port was closed could not be found when it moves.
const DIALS_RESERVED_FOR_UNTRIED: u64 = 4;
/// A quota regains one dial in this time.
const QUOTA_REFILL_INTERVAL_MS: u64 = 4 * 3_600_000;

/// The member that has named an endpoint. `None` stands for entry points, which share one quota.
pub(crate) type EndpointOwner = Option<PublicKey>;

/// The dial quota of each member. A member without an entry has its full quota.
#[derive(Debug, Default)]
pub(crate) struct DialQuotas(BTreeMap<EndpointOwner, DialQuota>);

#[derive(Debug, Default)]
struct DialQuota {
    /// Each dial costs [`QUOTA_REFILL_INTERVAL_MS`].
    dials: Allowance,
    /// The endpoint of the last dial, unless that dial was refunded.
    last_charged_endpoint: Option<Endpoint>,
}

impl DialQuotas {
    /// When the owner's quota next allows a dial. An untried endpoint may use the reserve.
    pub(crate) fn available_at(&self, owner: &EndpointOwner, is_untried: bool) -> Monotonic {
        let usable =
            if is_untried { DIALS_PER_QUOTA } else { DIALS_PER_QUOTA - DIALS_RESERVED_FOR_UNTRIED };
        let dials = self.0.get(owner).map(|quota| quota.dials).unwrap_or_default();
        Monotonic(dials.available_at_ms(usable, QUOTA_REFILL_INTERVAL_MS))
    }

    pub(crate) fn spend(&mut self, owner: EndpointOwner, endpoint: Endpoint, now: Monotonic) {
        self.0.retain(|_, quota| !quota.dials.is_full(now.0));
        let quota = self.0.entry(owner).or_default();
        quota.dials.spend(now.0, QUOTA_REFILL_INTERVAL_MS);
        quota.last_charged_endpoint = Some(endpoint);
    }

    /// Refunds the last dial of each owner that spent it on this endpoint and passes `deserves`.
    pub(crate) fn refund(&mut self, endpoint: Endpoint, deserves: impl Fn(&EndpointOwner) -> bool) {
        for (owner, quota) in &mut self.0 {
            if quota.last_charged_endpoint == Some(endpoint) && deserves(owner) {
                quota.dials.refund(QUOTA_REFILL_INTERVAL_MS);
                quota.last_charged_endpoint = None;
            }
        }
    }
}

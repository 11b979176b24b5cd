//! Remembers the IP addresses of host names, and has a name looked up again while nobody answers
//! there.
//!
//! The driver asks the name server. Nothing here waits for its answer, which may be late, wrong or
//! missing.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::attempt::{BACKOFF_MAX_MS, long_backoff_ms};
use super::quota::EndpointOwner;
use crate::types::clock::Monotonic;
use crate::types::endpoint::{Endpoint, Family};
use crate::types::host_port::{HostName, HostPort};

/// The least time between two lookups of one name.
const LOOKUP_INTERVAL_MIN_MS: u64 = 10_000;
/// How many addresses of each family we take from an answer.
const IPS_PER_FAMILY_MAX: usize = 2;

/// A cache of DNS results, with the times at which we asked.
#[derive(Debug, Default)]
pub(crate) struct DnsCache(BTreeMap<HostName, DnsEntry>);

#[derive(Debug, Default)]
struct DnsEntry {
    /// The addresses from the last successful lookup. Empty if all lookups have failed, and `None`
    /// before the first answer.
    ips: Option<Vec<IpAddr>>,
    /// Whether the last answer had new addresses. These are dialled at once, so the next lookup has
    /// to wait as long as a dial would.
    has_changed: bool,
    /// The times of the first and the last lookup since the member was last connected. They are
    /// kept per owner because the driver may drop the lookups of a hostile member, which could
    /// otherwise delay those of another member by claiming the same name.
    first_and_last_lookup: BTreeMap<EndpointOwner, (Monotonic, Monotonic)>,
}

impl DnsCache {
    /// The endpoints of a host, as far as they are known.
    pub(crate) fn endpoints(&self, host: &HostPort) -> impl Iterator<Item = Endpoint> {
        let ips = host.name().and_then(|name| self.0.get(name)?.ips.as_ref());
        let found = ips.into_iter().flatten().map(|ip| Endpoint { ip: *ip, port: host.port() });
        host.endpoint().into_iter().chain(found)
    }

    /// Whether a lookup of this name has ended.
    pub(crate) fn has_answer(&self, name: &HostName) -> bool {
        self.0.get(name).is_some_and(|lookup| lookup.ips.is_some())
    }

    /// When to look a name up next.
    pub(crate) fn due(&self, name: &HostName, owner: &EndpointOwner, is_urgent: bool) -> Monotonic {
        let Some(lookup) = self.0.get(name) else { return Monotonic(0) };
        let Some(&(first, last)) = lookup.first_and_last_lookup.get(owner) else {
            return Monotonic(0);
        };
        let backoff_ms = if is_urgent { 0 } else { long_backoff_ms(last.since(first)) };
        let least_ms = if lookup.has_changed { BACKOFF_MAX_MS } else { LOOKUP_INTERVAL_MIN_MS };
        last.plus(backoff_ms.max(least_ms))
    }

    pub(crate) fn record_lookup(&mut self, name: &HostName, owner: EndpointOwner, now: Monotonic) {
        let lookup = self.0.entry(name.clone()).or_default();
        let (_, last) = lookup.first_and_last_lookup.entry(owner).or_insert((now, now));
        *last = now;
    }

    /// Stores the result of a lookup. If the lookup has failed, the old addresses stay.
    pub(crate) fn on_resolved(&mut self, name: &HostName, ips: &[IpAddr]) {
        let Some(lookup) = self.0.get_mut(name) else { return };
        let mut usable: Vec<IpAddr> = Vec::new();
        for family in Family::BOTH {
            let of_family = ips.iter().copied().filter(|ip| Family::of(*ip) == family);
            let dialable = of_family.filter(|ip| Endpoint { ip: *ip, port: 1 }.is_dialable());
            usable.extend(dialable.take(IPS_PER_FAMILY_MAX));
        }

        lookup.has_changed =
            lookup.ips.as_ref().is_some_and(|old| usable.iter().any(|ip| !old.contains(ip)));
        if !usable.is_empty() || lookup.ips.is_none() {
            lookup.ips = Some(usable);
        }
    }

    /// Resets the backoff between lookups of a name whose member was connected until now.
    pub(crate) fn reset_backoff(&mut self, name: &HostName, now: Monotonic) {
        let Some(lookup) = self.0.get_mut(name) else { return };
        for (first, _) in lookup.first_and_last_lookup.values_mut() {
            *first = now;
        }
    }

    /// Forgets all names but those of these hosts.
    pub(crate) fn retain(&mut self, hosts: &[HostPort]) {
        self.0.retain(|name, _| hosts.iter().any(|host| host.name() == Some(name)));
    }
}

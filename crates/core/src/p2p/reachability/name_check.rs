//! Finds out whether the host name in the `public` setting leads to this node.
//!
//! Members that are connected do not need the name. So a typing error or an expired account for
//! dynamic DNS would go unnoticed until a friend cannot join, or until all addresses change.

use std::net::IpAddr;

use crate::contract::event::Outbox;
use crate::contract::status::WrongName;
use crate::types::clock::Monotonic;
use crate::types::endpoint::{is_public, subnet};
use crate::types::host_port::HostName;

/// The time between two lookups, and the shorter one after a failure.
const LOOKUP_INTERVAL_MS: u64 = 5 * 60_000;
const LOOKUP_RETRY_MS: u64 = 60_000;
/// A name that has worked may fail this many lookups in a row. Dynamic DNS takes minutes to follow
/// a new address.
const FAILURES_ALLOWED: u32 = 15;

/// Checks periodically that our own host name resolves to this node.
pub(crate) struct OwnHostNameCheck {
    pub name: HostName,
    /// The result of the last lookup.
    pub ips: Vec<IpAddr>,
    last_lookup_at: Option<Monotonic>,
    has_worked: bool,
    failures: u32,
}

impl OwnHostNameCheck {
    pub(crate) fn new(name: HostName) -> OwnHostNameCheck {
        OwnHostNameCheck {
            name,
            ips: Vec::new(),
            last_lookup_at: None,
            has_worked: false,
            failures: 0,
        }
    }

    /// Asks the driver to look up our host name, if that is due.
    pub(crate) fn tick(&mut self, now: Monotonic, out: &mut Outbox) {
        let pause_ms = if self.failures > 0 { LOOKUP_RETRY_MS } else { LOOKUP_INTERVAL_MS };
        if self.last_lookup_at.is_none_or(|at| now >= at.plus(pause_ms)) {
            self.last_lookup_at = Some(now);
            out.resolve(self.name.clone(), None);
        }
    }

    /// Compares the addresses of the name with our `own`. The lookup has failed if it found none,
    /// or only those of others.
    pub(crate) fn on_resolved(&mut self, ips: &[IpAddr], own: &[IpAddr]) {
        self.ips = ips.to_vec();
        if ips.iter().any(|ip| own.iter().any(|own| is_same_machine(*own, *ip))) {
            self.has_worked = true;
            self.failures = 0;
        } else if ips.iter().any(|ip| !can_tell_if_ip_is_ours(*ip, own)) {
            self.failures = 0;
        } else {
            self.failures = self.failures.saturating_add(1);
        }
    }

    /// What to report to the owner if our host name does not resolve to this node.
    pub(crate) fn host_name_mismatch(&self) -> Option<WrongName> {
        let allowed = if self.has_worked { FAILURES_ALLOWED } else { 0 };
        (self.failures > allowed).then(|| WrongName {
            name: self.name.as_str().to_owned(),
            leads_to: self.ips.first().copied(),
        })
    }
}

/// A machine has one IPv4 address, but several IPv6 addresses in its subnet.
fn is_same_machine(own: IpAddr, other: IpAddr) -> bool {
    own == other || (own.is_ipv6() && subnet(own) == subnet(other))
}

/// Whether we can tell that an address of the name is not ours. We cannot before we know our public
/// address of that family. And a private address says nothing, because the name server at home may
/// give another answer than the one that our friends get.
fn can_tell_if_ip_is_ours(ip: IpAddr, own: &[IpAddr]) -> bool {
    let is_unknown = own.is_empty()
        || own.iter().any(|own_ip| own_ip.is_ipv4() == ip.is_ipv4() && !is_public(*own_ip));
    is_public(ip) && !is_unknown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::host_port::HostPort;

    #[test]
    fn name_that_never_worked_is_reported_at_once_and_one_that_lags_only_later() {
        let host: HostPort = "anna.example.org:1".parse().unwrap();
        let mut check = OwnHostNameCheck::new(host.name().unwrap().clone());
        let (ours, other) = (IpAddr::from([11; 4]), IpAddr::from([12; 4]));
        let mut wrong_name = |ips: &[IpAddr]| {
            check.on_resolved(ips, &[ours]);
            check.host_name_mismatch().map(|it| it.leads_to)
        };
        assert_eq!(wrong_name(&[]), Some(None));
        assert_eq!(wrong_name(&[other, ours]), None);
        assert!((0..FAILURES_ALLOWED).all(|_| wrong_name(&[other]).is_none()));
        assert_eq!(wrong_name(&[other]), Some(Some(other)));
        assert_eq!(wrong_name(&[[192, 168, 1, 2].into()]), None);
    }
}

//! Finds out whether the host name in the `public` setting leads to this node.
//!
//! Others need the name only on the day when all addresses change. Without this check, a typing error or an expired account for dynamic
//! DNS would go unnoticed until then.

use std::net::IpAddr;

use crate::machine::event::Outbox;
use crate::machine::status::WrongName;
use crate::types::clock::Monotonic;
use crate::types::endpoint::{is_public, subnet};
use crate::types::host_port::HostName;

/// The time between two lookups.
const PAUSE_MS: u64 = 5 * 60_000;
/// A name that has worked may fail this many lookups in a row. Dynamic DNS takes minutes to follow a new address.
const FAILURES_ALLOWED: u32 = 3;

/// The lookups of our own name.
pub struct NameCheck {
    pub name: HostName,
    /// The result of the last lookup.
    pub ips: Vec<IpAddr>,
    due: Monotonic,
    has_worked: bool,
    failures: u32,
}

impl NameCheck {
    /// For a name that was not looked up yet.
    pub fn new(name: HostName) -> NameCheck {
        NameCheck { name, ips: Vec::new(), due: Monotonic(0), has_worked: false, failures: 0 }
    }

    /// Asks the driver for the name, if that is due.
    pub fn tick(&mut self, now: Monotonic, out: &mut Outbox) {
        if now >= self.due {
            self.due = now.plus(PAUSE_MS);
            out.resolve(self.name.clone(), None);
        }
    }

    /// Compares the addresses of the name with our `own`.
    pub fn resolved(&mut self, ips: &[IpAddr], own: &[IpAddr]) {
        // A machine has several IPv6 addresses in its subnet. A private address proves nothing, because the name may have another one outside.
        let is_foreign = |ip: &IpAddr| {
            let differs =
                |own: &IpAddr| if ip.is_ipv4() { own != ip } else { subnet(*own) != subnet(*ip) };
            is_public(*ip) && own.iter().any(|it| is_public(*it)) && own.iter().all(differs)
        };
        self.ips = ips.to_vec();
        if ips.iter().all(is_foreign) {
            self.failures = self.failures.saturating_add(1);
        } else {
            (self.has_worked, self.failures) = (true, 0);
        }
    }

    /// The facts for the owner, if the name is wrong.
    pub fn complaint(&self) -> Option<WrongName> {
        let allowed = if self.has_worked { FAILURES_ALLOWED } else { 0 };
        (self.failures > allowed).then(|| WrongName {
            name: self.name.as_str().to_owned(),
            leads_to: self.ips.first().copied(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::host_port::HostPort;

    #[test]
    fn name_that_never_worked_is_reported_at_once_and_one_that_lags_only_later() {
        let host: HostPort = "anna.example.org:1".parse().unwrap();
        let mut check = NameCheck::new(host.name().unwrap().clone());
        let (ours, other) = (IpAddr::from([11; 4]), IpAddr::from([12; 4]));
        let mut complaint = |ips: &[IpAddr]| {
            check.resolved(ips, &[ours]);
            check.complaint().map(|it| it.leads_to)
        };
        assert_eq!(complaint(&[]), Some(None));
        assert_eq!(complaint(&[other, ours]), None);
        assert_eq!([(); 4].map(|()| complaint(&[other])), [None, None, None, Some(Some(other))]);
        assert_eq!(complaint(&[[192, 168, 1, 2].into()]), None);
    }
}

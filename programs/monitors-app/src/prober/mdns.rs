//! Whether this machine can resolve names in `.local`.
//!
//! A device answers for such a name itself, by multicast DNS, so a failed lookup usually means that
//! the device is down. But in a container, or on a server without mDNS, every lookup fails.

use std::sync::{Mutex, PoisonError};

const RESOLVED_NAMES_MAX: usize = 256;

/// The names in `.local` that this process has resolved. Some name servers pass such queries on.
static RESOLVED_NAMES: Mutex<Vec<String>> = Mutex::new(Vec::new());

pub(super) fn is_local_name(host: &str) -> bool {
    let last_label = host.trim_end_matches('.').rsplit_once('.');
    last_label.is_some_and(|(_, label)| label.eq_ignore_ascii_case("local"))
}

pub(super) fn mark_resolved(host: &str) {
    let mut names = RESOLVED_NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if names.len() < RESOLVED_NAMES_MAX && !names.iter().any(|name| name == host) {
        names.push(host.to_owned());
    }
}

/// Whether the lookup would succeed if the device were up.
pub(super) fn can_resolve(host: &str) -> bool {
    RESOLVED_NAMES.lock().is_ok_and(|names| names.iter().any(|name| name == host))
        || std::fs::read_to_string("/etc/nsswitch.conf")
            .is_ok_and(|nsswitch| has_mdns_source(&nsswitch))
}

/// Whether the C library asks Avahi or systemd-resolved for hosts.
fn has_mdns_source(nsswitch: &str) -> bool {
    nsswitch
        .lines()
        .filter_map(|line| line.split('#').next()?.trim().strip_prefix("hosts:"))
        .flat_map(str::split_whitespace)
        .any(|source| source == "resolve" || source.starts_with("mdns"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn card_and_desktop_have_mdns_and_a_container_has_none() {
        assert!(has_mdns_source("passwd: files\nhosts: files resolve [!UNAVAIL=return] dns"));
        assert!(has_mdns_source("hosts:\tfiles mdns4_minimal [NOTFOUND=return] dns"));
        assert!(!has_mdns_source("# hosts: mdns\nhosts: files dns # mdns"));
    }

    #[test]
    fn only_the_last_label_makes_a_name_local() {
        assert!(is_local_name("NAS.Local."));
        assert!(!is_local_name("nas.local.example.org"));
    }
}

//! Whether we run in our container image, and on a bridge of the container engine.
//!
//! On a bridge the container has an address such as 172.18.0.2, which no other machine can reach.
//! The host's address cannot be seen from inside, so the owner has to give it.

use std::net::IpAddr;

use hypernode_core::types::endpoint::Endpoint;

/// Whether this process runs in the image of `boards/container`.
#[allow(clippy::disallowed_methods, reason = "the image marks itself in the environment")]
pub fn is_inside() -> bool {
    std::env::var_os("HN_CONTAINER").is_some()
}

/// Whether `ip` is on our container's bridge. If the owner has chosen one address to `listen` at,
/// that one is meant to be used, and the answer is no.
pub fn is_bridge_ip(listen: Endpoint, ip: IpAddr) -> bool {
    listen.ip.is_unspecified() && is_in_bridge_range(ip) && is_inside() && has_own_network()
}

/// Whether an address is in a default range of Docker, Podman, slirp4netns or QNAP's bridge.
fn is_in_bridge_range(ip: IpAddr) -> bool {
    let IpAddr::V4(ip) = ip else { return false };
    matches!(ip.octets(), [172, 17..=31, _, _] | [10, 88 | 89, _, _] | [10, 0, 2 | 3, _])
}

/// Whether all interfaces are virtual. A container in the host's network sees the host's card.
fn has_own_network() -> bool {
    std::fs::read_dir("/sys/class/net")
        .is_ok_and(|all| all.flatten().all(|interface| !interface.path().join("device").exists()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_home_addresses_are_not_taken_for_a_bridge() {
        for ip in ["172.17.0.2", "172.29.4.2", "10.88.0.5", "10.0.2.100"] {
            assert!(is_in_bridge_range(ip.parse().unwrap()), "{ip}");
        }
        for ip in ["192.168.178.20", "10.0.0.2", "172.16.0.2", "172.32.0.2", "fd00::2"] {
            assert!(!is_in_bridge_range(ip.parse().unwrap()), "{ip}");
        }
    }
}

//! How long the handshakes of our own dials may take.
//!
//! When we or the other node are short of CPU time, a fixed limit discards each handshake half
//! done, and the next dial adds to the load. So after a time-out an endpoint gets twice as long.
//! Inbound handshakes keep the shortest limit, since anybody can begin them.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

use hypernode_core::types::endpoint::Endpoint;

/// The timeout of an inbound handshake, and of the first one with an endpoint that we dial.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// An endpoint that never answers holds a dial slot for this long.
const HANDSHAKE_TIMEOUT_MAX: Duration = Duration::from_secs(20);
const SLOW_ENDPOINTS_MAX: usize = 256;

/// The endpoints whose last handshake has timed out, oldest first, each with its next timeout.
#[derive(Default)]
pub(crate) struct HandshakeTimeouts(RefCell<VecDeque<(Endpoint, Duration)>>);

impl HandshakeTimeouts {
    pub(super) fn timeout_for(&self, endpoint: Endpoint) -> Duration {
        let slow = self.0.borrow();
        let found = slow.iter().find(|(listed, _)| *listed == endpoint);
        found.map_or(HANDSHAKE_TIMEOUT, |(_, time)| *time)
    }

    pub(super) fn on_timeout(&self, endpoint: Endpoint) {
        let longer = (2 * self.timeout_for(endpoint)).min(HANDSHAKE_TIMEOUT_MAX);
        self.forget(endpoint);
        let mut slow = self.0.borrow_mut();
        if slow.len() >= SLOW_ENDPOINTS_MAX {
            slow.pop_front();
        }
        slow.push_back((endpoint, longer));
    }

    pub(super) fn forget(&self, endpoint: Endpoint) {
        self.0.borrow_mut().retain(|(listed, _)| *listed != endpoint);
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn endpoint(port: u16) -> Endpoint {
        Endpoint { ip: Ipv4Addr::LOCALHOST.into(), port }
    }

    #[test]
    fn timeout_doubles_up_to_the_cap_for_the_slow_endpoint_only() {
        let patience = HandshakeTimeouts::default();
        let seconds = |port| patience.timeout_for(endpoint(port)).as_secs();
        for expected in [5, 10, 20, 20] {
            assert_eq!((seconds(1), seconds(2)), (expected, 5));
            patience.on_timeout(endpoint(1));
        }
        patience.forget(endpoint(1));
        assert_eq!(seconds(1), 5);
    }

    #[test]
    fn oldest_slow_endpoint_is_forgotten_when_there_are_too_many() {
        let patience = HandshakeTimeouts::default();
        (0..).take(SLOW_ENDPOINTS_MAX + 1).for_each(|port| patience.on_timeout(endpoint(port)));
        assert_eq!([0, 1].map(|port| patience.timeout_for(endpoint(port)).as_secs()), [5, 10]);
    }
}

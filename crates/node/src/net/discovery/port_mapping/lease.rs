//! How long a router's answer holds, and when to ask again (RFC 6887, sections 8.3 and 11.2.1).
//!
//! A router that restarts forgets its mappings and often gets a new address, and few announce
//! either. The members must find each other before anybody is alarmed, so we do not wait for the
//! renewal: a router that has granted a mapping lately is checked at short intervals.

use std::time::{Duration, Instant};

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::types::endpoint::Endpoint;

/// The least time between two requests.
const REQUEST_INTERVAL_MIN: Duration = Duration::from_secs(4);
/// The retry delay when the router does not answer, and the shortest one after a refusal.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The longest retry delay after a refusal, whatever lifetime the router gave it.
const REFUSAL_RETRY_DELAY_MAX: Duration = Duration::from_secs(30 * 60);
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);
const CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// How long checks go on after a mapping has ended. This covers a router that boots slowly.
const CHECKS_AFTER_EXPIRY: Duration = Duration::from_secs(10 * 60);

/// The router's latest answer about a port mapping, and when to renew it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lease {
    /// The last mapping and its end. It stays open until then, also if a renewal is refused or
    /// lost.
    endpoint_and_expiry: Option<(Endpoint, Instant)>,
    last_answer: Mapping,
    /// When to request the mapping again.
    pub due: Instant,
    /// When the router was last asked anything.
    pub checked_at: Instant,
}

impl Lease {
    /// The lease after an answer that is valid for `seconds`. `spread` is jitter that differs
    /// between nodes, so that they do not all renew at once.
    pub(crate) fn from_answer(
        before: Option<Lease>,
        answer: Mapping,
        seconds: u32,
        now: Instant,
        spread: u8,
    ) -> Lease {
        let lifetime = Duration::from_secs(seconds.into()).min(LIFETIME_MAX);

        // The earlier mapping is remembered for a while after its end, so that the checks go on.
        let mut endpoint_and_expiry = before
            .and_then(|lease| lease.endpoint_and_expiry)
            .filter(|(_, end)| *end + CHECKS_AFTER_EXPIRY > now);
        let time_left = match endpoint_and_expiry {
            Some((_, end)) if end > now => Some(end - now),
            _ => None,
        };

        let pause = match answer {
            Mapping::Granted(outer) => {
                endpoint_and_expiry = Some((outer, now + lifetime));
                // Renew after between a half and five eighths of the lifetime.
                lifetime / 2 + lifetime / 8 * u32::from(spread) / 256
            }
            // Some routers refuse to renew, and grant a new mapping when the old one has ended.
            Mapping::Refused => lifetime
                .clamp(RETRY_DELAY, REFUSAL_RETRY_DELAY_MAX)
                .min(time_left.unwrap_or(REFUSAL_RETRY_DELAY_MAX)),
            // Ask more and more often as the end of the earlier mapping comes near.
            Mapping::NoAnswer | Mapping::NotAsked => time_left.map_or(RETRY_DELAY, |left| left / 2),
        };

        Lease {
            endpoint_and_expiry,
            last_answer: answer,
            due: now + pause.max(REQUEST_INTERVAL_MIN),
            checked_at: now,
        }
    }

    /// When to turn to the router again, for a check or a request.
    pub(crate) fn next_check(self) -> Instant {
        match self.endpoint_and_expiry {
            Some(_) => self.due.min(self.checked_at + CHECK_INTERVAL),
            None => self.due,
        }
    }

    /// Whether the last request was granted, and need not be renewed yet.
    pub(crate) fn is_fresh(self, now: Instant) -> bool {
        matches!(self.last_answer, Mapping::Granted(_)) && now < self.due
    }

    /// The outer endpoint to ask for again.
    pub(crate) fn external_endpoint(self) -> Option<Endpoint> {
        self.endpoint_and_expiry.map(|(outer, _)| outer)
    }

    /// The granted mapping if it is still valid at `now`, or else the router's last answer.
    pub(crate) fn mapping(self, now: Instant) -> Mapping {
        match self.endpoint_and_expiry {
            Some((outer, end)) if end > now => Mapping::Granted(outer),
            _ => self.last_answer,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn router_that_has_granted_lately_is_checked_often_whatever_it_says() {
        let start = super::super::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let open = Mapping::Granted("9.9.9.9:7000".parse().unwrap());
        assert_eq!(Lease::from_answer(None, open, 86_400, start, 0).next_check(), at(15));
        let held = Some(Lease::from_answer(None, open, 120, start, 0));
        for (answer, seconds, pause) in [(Mapping::NoAnswer, 0, 30), (Mapping::Refused, 900, 900)] {
            let booting = Lease::from_answer(held, answer, seconds, at(300), 0);
            assert_eq!((booting.next_check(), booting.mapping(at(300))), (at(315), answer));
            let given_up = Lease::from_answer(Some(booting), answer, seconds, at(720), 0);
            assert_eq!(given_up.next_check(), at(720 + pause));
        }
    }

    #[test]
    fn router_is_asked_again_when_its_answer_says_so() {
        let start = super::super::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let open = Mapping::Granted("9.9.9.9:7000".parse().unwrap());
        let held = Lease::from_answer(None, open, 800, start, 0);
        assert_eq!(held.due, at(400));
        assert!((at(499)..at(500)).contains(&Lease::from_answer(None, open, 800, start, 255).due));

        let silent = Lease::from_answer(Some(held), Mapping::NoAnswer, 0, at(400), 0);
        assert_eq!((silent.due, silent.mapping(at(400))), (at(600), open));
        let refused = Lease::from_answer(Some(held), Mapping::Refused, 1_800, at(400), 0);
        assert_eq!((refused.due, refused.mapping(at(799))), (at(800), open));
        assert_eq!(refused.mapping(at(800)), Mapping::Refused);

        for (seconds, pause) in [(0, 30), (900, 900), (u32::MAX, 1_800)] {
            let again = Lease::from_answer(Some(refused), Mapping::Refused, seconds, at(800), 0);
            assert_eq!(again.due, at(800 + pause));
        }
        assert_eq!(Lease::from_answer(None, open, 1, start, 0).due, at(4));
    }
}

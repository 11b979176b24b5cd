//! How long a router's answer holds, and when to ask again (RFC 6887, sections 8.3 and 11.2.1).

use std::time::{Duration, Instant};

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::types::endpoint::Endpoint;

/// The least time between two requests.
const PAUSE_MIN: Duration = Duration::from_secs(4);
/// The retry delay when the router does not answer, and the shortest one after a refusal.
const PAUSE: Duration = Duration::from_secs(30);
/// The longest retry delay after a refusal, whatever lifetime the router gave it.
const ERROR_MAX: Duration = Duration::from_secs(30 * 60);
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The router's latest answer about a port mapping, and when to renew it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Lease {
    /// The last mapping and its end. It stays open until then, also if a renewal is refused or
    /// lost.
    granted: Option<(Endpoint, Instant)>,
    last_answer: Mapping,
    /// When to ask again.
    pub due: Instant,
}

impl Lease {
    /// The lease after an answer that is valid for `seconds`. `spread` is jitter that differs
    /// between nodes, so that they do not all renew at once.
    pub(crate) fn after(
        before: Option<Lease>,
        (answer, seconds): (Mapping, u32),
        now: Instant,
        spread: u8,
    ) -> Lease {
        let lifetime = Duration::from_secs(seconds.into()).min(LIFETIME_MAX);
        let mut granted = before.and_then(|it| it.granted).filter(|(_, end)| *end > now);
        let left = granted.map(|(_, end)| end - now);
        let pause = match answer {
            Mapping::Granted(outer) => {
                granted = Some((outer, now + lifetime));
                // Renew after between a half and five eighths of the lifetime.
                lifetime / 2 + lifetime / 8 * u32::from(spread) / 256
            }
            // Some routers refuse to renew, and grant a new mapping when the old one has ended.
            Mapping::Refused => lifetime.clamp(PAUSE, ERROR_MAX).min(left.unwrap_or(ERROR_MAX)),
            Mapping::NoAnswer | Mapping::NotAsked => left.map_or(PAUSE, |left| left / 2),
        };
        Lease { granted, last_answer: answer, due: now + pause.max(PAUSE_MIN) }
    }

    /// The outer endpoint to ask for again.
    pub(crate) fn outer(self) -> Option<Endpoint> {
        self.granted.map(|(outer, _)| outer)
    }

    /// The granted mapping if it is still valid at `now`, or else the router's last answer.
    pub(crate) fn mapping(self, now: Instant) -> Mapping {
        let open = self.granted.filter(|(_, end)| *end > now);
        open.map_or(self.last_answer, |(outer, _)| Mapping::Granted(outer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn router_is_asked_again_when_its_answer_says_so() {
        let start = super::super::now();
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let open = Mapping::Granted("9.9.9.9:7000".parse().unwrap());
        let held = Lease::after(None, (open, 800), start, 0);
        assert_eq!(held.due, at(400));
        assert!((at(499)..at(500)).contains(&Lease::after(None, (open, 800), start, 255).due));

        let silent = Lease::after(Some(held), (Mapping::NoAnswer, 0), at(400), 0);
        assert_eq!((silent.due, silent.mapping(at(400))), (at(600), open));
        let refused = Lease::after(Some(held), (Mapping::Refused, 1_800), at(400), 0);
        assert_eq!((refused.due, refused.mapping(at(799))), (at(800), open));
        assert_eq!(refused.mapping(at(800)), Mapping::Refused);

        for (seconds, pause) in [(0, 30), (900, 900), (u32::MAX, 1_800)] {
            let again = Lease::after(Some(refused), (Mapping::Refused, seconds), at(800), 0);
            assert_eq!(again.due, at(800 + pause));
        }
        assert_eq!(Lease::after(None, (open, 1), start, 0).due, at(4));
    }
}

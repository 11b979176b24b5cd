//! The routers in front of the hosts, and the holes that dials open in them.
//!
//! A router with a closed port drops whatever it takes for a new connection from outside. But when
//! its host dials from the port on which it listens, the router expects an answer at that port for
//! a while, and a dial from that endpoint looks like one.

use std::collections::BTreeMap;

use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::rng::Rng;

/// The most members of a network with closed ports. Up to this size, every two are expected to be
/// connected.
pub const CLOSED_PORTS_NODES_MAX: u32 = 9;
/// How long a router keeps a hole open after a dial. Some real routers let only simultaneous dials
/// through, which the system tests cover.
const HOLE_LIFETIME_MS: u64 = 120_000;

/// What the router in front of a host does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Router {
    /// It forwards the node's port.
    Open,
    /// The port is closed. A dial keeps its source port on the way out, so hole punching works.
    Ordinary,
    /// The port is closed, and each dial gets a random source port, so hole punching fails.
    Random,
}

impl Router {
    /// The name used in output.
    pub fn name(self) -> &'static str {
        match self {
            Router::Open => "open",
            Router::Ordinary => "ordinary",
            Router::Random => "random",
        }
    }

    /// Whether hosts behind these two routers can connect without a relay.
    pub(crate) fn connects_with(self, other: Router) -> bool {
        [self, other].contains(&Router::Open) || [self, other] == [Router::Ordinary; 2]
    }
}

/// The last dial from each listening endpoint to each other one.
#[derive(Default)]
pub(crate) struct NatHoles {
    dials: BTreeMap<(Endpoint, Endpoint), NatHole>,
}

struct NatHole {
    dialled_at: u64,
    /// The incarnation of the node that still waits for the result of this dial.
    waiting_incarnation: Option<u32>,
}

impl NatHoles {
    /// Opens a hole for a dial from the listening port that has not been answered yet.
    pub(crate) fn punch(&mut self, from: Endpoint, to: Endpoint, incarnation: u32, now: u64) {
        self.dials.insert(
            (from, to),
            NatHole { dialled_at: now, waiting_incarnation: Some(incarnation) },
        );
    }

    /// Whether the router of `at` lets a dial from `from` in.
    pub(crate) fn lets_in(&self, at: Endpoint, from: Endpoint, now: u64) -> bool {
        self.dials.get(&(at, from)).is_some_and(|hole| now < hole.dialled_at + HOLE_LIFETIME_MS)
    }

    /// Ends a dial, unless it began after `dialled_by`. Returns whether this incarnation was still
    /// waiting for it.
    pub(crate) fn end_dial(
        &mut self,
        from: Endpoint,
        to: Endpoint,
        incarnation: u32,
        dialled_by: u64,
    ) -> bool {
        let Some(hole) = self.dials.get_mut(&(from, to)) else { return false };
        if hole.dialled_at > dialled_by {
            return false;
        }
        let waiting = hole.waiting_incarnation.take();
        waiting == Some(incarnation)
    }

    /// Closes all holes of the router at this endpoint, as a power cut does.
    pub(crate) fn close_all_at(&mut self, at: Endpoint) {
        self.dials.retain(|(from, _), _| *from != at);
    }
}

/// A router for each of two or more hosts. That of the host `open` forwards its port, and at least
/// one other does not.
pub(crate) fn draw_routers(hosts: usize, open: usize, rng: &mut Rng) -> Vec<Router> {
    let kinds: &[Router] = match rng.below(4) {
        0 => &[Router::Ordinary],
        1 => &[Router::Random],
        2 => &[Router::Ordinary, Router::Ordinary, Router::Random],
        _ => &[Router::Open, Router::Ordinary, Router::Random],
    };
    let mut routers: Vec<Router> = (0..hosts).map(|_| kinds[rng.index(kinds.len())]).collect();
    routers[open] = Router::Open;
    if routers.iter().all(|router| *router == Router::Open) {
        routers[(open + 1) % hosts] = Router::Ordinary;
    }
    routers
}

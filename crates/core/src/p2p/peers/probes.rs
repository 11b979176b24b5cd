//! Tries the port of a member that has asked for it, and tells the member what we found
//! (`docs/protocol.md` §18).
//!
//! We are connected with that member already, and a second connection between two nodes would
//! replace the first. So a probe never says hello. It only reads the hello of the other side, which
//! proves who listens there, and then closes.

use std::collections::{BTreeMap, BTreeSet};

use super::Peers;
use crate::contract::discovery::DialError;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::types::clock::Monotonic;
use crate::types::endpoint::{Endpoint, Family};
use crate::types::key::PublicKey;
use crate::types::message::{ByeReason, Hello, PeerMessage};
use crate::types::peer_record::{AddressMessage, PortState};

/// The most probes under way. They must leave room for our own dials.
const CONCURRENT_PROBES_MAX: usize = 8;
/// A member has to wait this long between two requests for one address family.
const PROBE_COOLDOWN_MS: u64 = 5_000;
/// A member has to wait this long while half of the probes are taken, so that members that ask all
/// the time leave the other half to those that ask rarely. This pause also holds if it asks for
/// another address than the one from which it is connected, since that may be a victim's.
const BUSY_PROBE_COOLDOWN_MS: u64 = 4 * 60_000;

/// The probes under way, and recent requests.
#[derive(Default)]
pub(crate) struct PortProbes {
    /// The members for whom we try each endpoint.
    requesters_by_endpoint: BTreeMap<Endpoint, BTreeSet<PublicKey>>,
    /// When we last began a probe for a member, in each family.
    begun_at: BTreeMap<(PublicKey, Family), Monotonic>,
}

impl PortProbes {
    pub(crate) fn is_probing(&self, endpoint: &Endpoint) -> bool {
        self.requesters_by_endpoint.contains_key(endpoint)
    }
}

impl Peers {
    /// Starts a probe of an endpoint for the member that asks. If a limit forbids it, we do not
    /// answer.
    pub(crate) fn start_port_probe(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        endpoint: Endpoint,
    ) {
        let Some(peer) = self.get(from) else { return };
        let Some(key) = peer.key else { return };
        let ip = peer.endpoint.ip;

        let now = ctx.now.mono;
        let probes = &mut self.probes;
        if let Some(askers) = probes.requesters_by_endpoint.get_mut(&endpoint) {
            // Two members behind one router have one endpoint, and after a power cut they ask at
            // the same moments.
            askers.insert(key);
            return;
        }

        // A member's last probe is remembered for the long pause. It gets away with the short one
        // only if few probes are under way, and it asks for the IP from which it is connected.
        probes.begun_at.retain(|_, at| now < at.plus(BUSY_PROBE_COOLDOWN_MS));
        let asker = (key, endpoint.family());
        let is_crowded = 2 * probes.requesters_by_endpoint.len() >= CONCURRENT_PROBES_MAX;
        let needs_long_pause = is_crowded || endpoint.ip != ip;
        let is_too_soon = probes
            .begun_at
            .get(&asker)
            .is_some_and(|at| needs_long_pause || now < at.plus(PROBE_COOLDOWN_MS));

        // Of two dials to one endpoint we could not tell which is the probe.
        let is_taken = self.dialler.is_dialling(&endpoint, now);
        if !endpoint.is_dialable()
            || is_too_soon
            || is_taken
            || probes.requesters_by_endpoint.len() >= CONCURRENT_PROBES_MAX
        {
            return;
        }

        probes.begun_at.insert(asker, now);
        probes.requesters_by_endpoint.insert(endpoint, BTreeSet::from([key]));
        ctx.out.dial(endpoint);
    }

    /// Ends a probe when its hello arrives, which shows who listens at the endpoint.
    pub(super) fn on_probe_hello(&mut self, ctx: &mut EventContext, id: PeerId, hello: &Hello) {
        let Some(peer) = self.peers.get(&id) else { return };
        let endpoint = peer.endpoint;
        let dialled_by_peer = false;
        let connection = (&peer.channel, dialled_by_peer);
        let is_signed = hello.is_signed(&self.network.id(), connection, &self.verifier);
        self.end_probe(ctx, endpoint, |asker| {
            let is_asker = is_signed && *asker == hello.key;
            Some(if is_asker { PortState::Open } else { PortState::OtherNode })
        });
        self.close(ctx, id, ByeReason::Probe);
    }

    pub(super) fn on_probe_failed(
        &mut self,
        ctx: &mut EventContext,
        endpoint: Endpoint,
        why: DialError,
    ) {
        let found = match why {
            DialError::Refused | DialError::Silent => Some(PortState::Closed),
            DialError::Incompatible => Some(PortState::OtherNode),
            DialError::NoRoute | DialError::Busy | DialError::Handshake => None,
        };
        self.end_probe(ctx, endpoint, |_| found);
    }

    /// Ends a probe, and tells each member that has asked for it what was `found` for its key, if
    /// anything.
    pub(super) fn end_probe(
        &mut self,
        ctx: &mut EventContext,
        endpoint: Endpoint,
        found: impl Fn(&PublicKey) -> Option<PortState>,
    ) {
        for key in self.probes.requesters_by_endpoint.remove(&endpoint).unwrap_or_default() {
            if let Some(asker) = self.member(&key)
                && let Some(found) = found(&key)
            {
                ctx.out
                    .send(asker, PeerMessage::Addresses(AddressMessage::Probed(endpoint, found)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, ChainBuilder, Disk, endpoint};

    #[test]
    fn two_members_that_ask_for_one_endpoint_at_once_both_get_the_answer() {
        let builder = ChainBuilder::new(fixture::network(4, &[]));
        let (mut peers, disk) = (builder.peers(), Disk::default());
        let mut ctx = fixture::event_context(&builder.network, 0, &disk);
        for member in [2, 3] {
            assert!(builder.connect(&mut peers, &mut ctx, member.into(), member, false));
            peers.start_port_probe(&mut ctx, PeerId(member.into()), endpoint(9));
        }
        fixture::sent(&mut ctx);
        peers.on_dial_failed(&mut ctx, endpoint(9), DialError::Silent);
        let closed = PeerMessage::Addresses(AddressMessage::Probed(endpoint(9), PortState::Closed));
        assert_eq!(fixture::sent(&mut ctx), [(PeerId(2), closed.clone()), (PeerId(3), closed)]);
    }
}

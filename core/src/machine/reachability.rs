//! Finds out at which addresses other members can reach this node (`docs/protocol.md` §18).
//!
//! A machine behind a router does not know its public IPv4 address, and no single source is enough. Its peers see where its connections
//! come from, but they may lie, and a peer in the same flat sees a private address. The router knows its outer address, but there may be
//! another router in front of it. So, for IPv4 and for IPv6, we take the address that the operator has configured. Without one, we take
//! the first of these that is not a private address:
//!
//! 1. the machine's own address, which is the usual case with IPv6;
//! 2. the address at which more than half of the connected members see us;
//! 3. the outer address of the router;
//! 4. the address in our last record, so that an outage of the line does not replace it with a private one.
//!
//! If none is public, all members are in one private network, and a private address is right.
//! `reachability/port_check.rs` finds out whether connections to the chosen address arrive here.

mod port_check;

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::address_book::AddressBook;
use super::discovery::{Mapping, Uplink};
use super::event::PeerId;
use super::event_context::EventContext;
use super::peers::{Peer, Peers};
use super::status::PortStatus;
use crate::types::endpoint::{Endpoint, Family, is_public};
use crate::types::host_port::HostPort;
use crate::types::peer_record::PortState;

use port_check::PortCheck;

/// Our own addresses, and whether our port is open at them.
pub struct Reachability {
    listen: Endpoint,
    /// The `public` setting: the name or address that the operator has given for this node.
    public: Option<HostPort>,
    /// The driver's last report on each family. `None` means that there is no route; before the first report there is no entry.
    uplinks: BTreeMap<Family, Option<Uplink>>,
    /// One for each family in which we have an endpoint.
    checks: BTreeMap<Family, PortCheck>,
}

impl Reachability {
    /// For a node that knows only its configuration.
    pub fn new(listen: Endpoint, public: Option<HostPort>) -> Reachability {
        Reachability { listen, public, uplinks: BTreeMap::new(), checks: BTreeMap::new() }
    }

    /// Takes the driver's report on one family. Returns whether it differs from the one before.
    pub fn set_uplink(&mut self, family: Family, uplink: Option<Uplink>) -> bool {
        let has_changed =
            self.uplinks.insert(family, uplink).is_some_and(|before| before != uplink);
        if has_changed {
            self.checks.remove(&family);
        }
        has_changed
    }

    /// The hosts at which we can be reached. `last` are those of our last record.
    pub fn hosts(&self, peers: &Peers, last: &[HostPort]) -> Vec<HostPort> {
        let name = self.public.iter().filter(|host| host.name().is_some()).cloned();
        let endpoints = Family::BOTH.into_iter().filter_map(|it| self.endpoint(it, peers, last));
        name.chain(endpoints.map(HostPort::Ip)).collect()
    }

    /// Asks other members to try the endpoints among `hosts`, when that is due.
    pub fn check_ports(
        &mut self,
        ctx: &mut EventContext,
        hosts: &[HostPort],
        peers: &Peers,
        book: &AddressBook,
    ) {
        // There is no router between nodes on one machine.
        let endpoints =
            || hosts.iter().filter_map(HostPort::endpoint).filter(|it| !it.ip.is_loopback());
        self.checks.retain(|_, check| endpoints().any(|endpoint| endpoint == check.endpoint));
        for endpoint in endpoints() {
            let check = self.checks.entry(endpoint.family());
            check.or_insert_with(|| PortCheck::new(endpoint)).tick(ctx, peers, book);
        }
    }

    /// A member says what it has found at an endpoint of ours.
    pub fn probed(&mut self, by: PeerId, endpoint: Endpoint, found: PortState) {
        if let Some(check) = self.checks.values_mut().find(|check| check.endpoint == endpoint) {
            check.answered(by, found);
        }
    }

    /// Our endpoints, as `hypernode status` shows them.
    pub fn status(&self) -> Vec<PortStatus> {
        let status = |(family, check): (&Family, &PortCheck)| {
            let uplink = self.uplink(*family);
            PortStatus {
                endpoint: check.endpoint,
                local: Endpoint { ip: uplink.map_or(self.listen.ip, |it| it.local), ..self.listen },
                state: check.state,
                mapping: uplink.map_or(Mapping::NotAsked, |it| it.mapping),
            }
        };
        self.checks.iter().map(status).collect()
    }

    fn uplink(&self, family: Family) -> Option<Uplink> {
        *self.uplinks.get(&family)?
    }

    /// Our endpoint in one family, by the rules at the top of this file.
    fn endpoint(&self, family: Family, peers: &Peers, last: &[HostPort]) -> Option<Endpoint> {
        let of_family = |host: &HostPort| host.endpoint().filter(|it| it.family() == family);
        let told = self.public.as_ref().and_then(of_family);
        if told.is_some() || !self.listen.listening_families().any(|it| it == family) {
            return told;
        }
        let uplink = self.uplink(family);
        let bound = Some(self.listen.ip).filter(|ip| !ip.is_unspecified());
        let local = bound.or(uplink.map(|it| it.local));
        let seen = seen_by_majority(family, peers);
        let mapped = uplink.and_then(|it| {
            if let Mapping::Granted(outer) = it.mapping { Some(outer) } else { None }
        });
        let has_lost_family = self.uplinks.get(&family) == Some(&None);
        let last = last.iter().find_map(of_family).filter(|_| !has_lost_family);

        let sources = [local, seen, mapped.map(|it| it.ip), last.map(|it| it.ip)];
        let ip =
            sources.into_iter().flatten().find(|ip| is_public(*ip)).or(bound).or(seen).or(local)?;
        let mapped_port = mapped.filter(|_| is_public(ip)).map(|it| it.port);
        // A port that the operator has forwarded for IPv4 says nothing about IPv6, where nothing is translated.
        let told_port = self.public.as_ref().filter(|_| family == Family::V4).map(HostPort::port);
        let port = mapped_port.or(told_port).unwrap_or(self.listen.port);
        Some(Endpoint { ip, port }).filter(Endpoint::is_dialable)
    }
}

/// Our address, if more than half of the members connected in this family report the same one. Members in private networks count only if
/// there are no others. Those who have not said anything yet count in the total, or the first one to answer could decide alone.
fn seen_by_majority(family: Family, peers: &Peers) -> Option<IpAddr> {
    let members =
        || peers.ready().filter(|peer| peer.masternode && peer.endpoint.family() == family);
    let is_outside = |peer: &Peer| is_public(peer.endpoint.ip);
    let has_outside = members().any(is_outside);
    let said =
        || members().filter(|peer| is_outside(peer) == has_outside).map(|peer| peer.sees_us_at);
    let has_majority =
        |ip: &IpAddr| 2 * said().filter(|it| *it == Some(*ip)).count() > said().count();
    said().flatten().find(has_majority).filter(|ip| Family::of(*ip) == family)
}

//! Finds out at which addresses other members can reach this node (`docs/protocol.md` §18).
//!
//! A machine behind a router does not know its public IPv4 address, and no single source is enough.
//! Its peers see where its connections come from, but they may lie, and a peer in the same flat
//! sees a private address. The router knows its outer address, but there may be another router in
//! front of it. So, for IPv4 and for IPv6, we take the address that the operator has configured.
//! Without one, we take the first of these that is not a private address:
//!
//! 1. the machine's own address, which is the usual case with IPv6;
//! 2. the address at which most of the connected members see us;
//! 3. the outer address of the router;
//! 4. the address that we have last told the members, so that an outage of the uplink does not
//!    replace it with a private one.
//!
//! If none is public, all members are in one private network, and a private address is right.
//!
//! Members that tell us our address, and the router, are *witnesses*. If two addresses have equally
//! many, we cannot tell who lies. Having others connect to both would not help, because a liar can
//! forward connections from the false address to us. So we take the address that the router or our
//! host name confirms. If there is none, we keep our earlier address and tell the owner of the
//! dispute. An address that we took from a single witness does not count as the earlier one, since
//! a liar may have been our only peer for a moment.
//!
//! `reachability/port_check.rs` finds out whether connections to the chosen address arrive here,
//! and `reachability/name_check.rs` whether our host name leads to it. Among friends,
//! `reachability/moved.rs` notices when the configured address is outdated.

mod moved;
mod name_check;
mod port_check;

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::address_book::AddressBook;
use super::peers::{Peer, Peers};
use crate::contract::discovery::{Mapping, Uplink};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::status::{PortStatus, WrongName};
use crate::types::clock::{Monotonic, Timestamp};
use crate::types::endpoint::{Endpoint, Family, is_public};
use crate::types::host_port::{HostName, HostPort};
use crate::types::network::Source;
use crate::types::peer_record::PortState;

use moved::MoveCheck;
use name_check::OwnHostNameCheck;
use port_check::PortCheck;

/// Our own addresses, and whether our port is open at them.
pub(crate) struct Reachability {
    listen: Endpoint,
    /// The `public` setting: the name or address that the operator has given for this node.
    public: Option<HostPort>,
    move_check: MoveCheck,
    /// The driver's last report on each family. `None` means that there is no route; before the
    /// first report there is no entry.
    uplinks: BTreeMap<Family, Option<Uplink>>,
    /// The port check for each address family in which we have an endpoint.
    checks: BTreeMap<Family, PortCheck>,
    /// The check of our host name. `None` unless the `public` setting is a name.
    name_check: Option<OwnHostNameCheck>,
    /// The IP address that wins if witnesses are tied. It begins as our first address, and is
    /// replaced only by one that has two witnesses and no tie.
    preferred_ips: BTreeMap<Family, IpAddr>,
}

impl Reachability {
    /// Starts from the `listen` and `public` settings alone.
    pub(crate) fn new(listen: Endpoint, public: Option<HostPort>) -> Reachability {
        let name_check =
            public.as_ref().and_then(HostPort::name).cloned().map(OwnHostNameCheck::new);
        let (uplinks, checks, preferred_ips, move_check) = Default::default();
        Reachability { listen, public, move_check, uplinks, checks, name_check, preferred_ips }
    }

    /// Replaces the `public` setting.
    pub(crate) fn set_public(&mut self, public: Option<HostPort>) {
        let uplinks = std::mem::take(&mut self.uplinks);
        *self = Reachability { uplinks, ..Reachability::new(self.listen, public) };
    }

    /// Stores the driver's report on one address family. Returns whether it differs from the last
    /// one.
    pub(crate) fn set_uplink(&mut self, family: Family, uplink: Option<Uplink>) -> bool {
        let has_changed =
            self.uplinks.insert(family, uplink).is_some_and(|before| before != uplink);
        if has_changed {
            self.checks.entry(family).and_modify(PortCheck::restart);
        }
        has_changed
    }

    /// The hosts at which we can be reached. `last` are those of our last record.
    pub(crate) fn hosts(&self, peers: &Peers, last: &[HostPort]) -> Vec<HostPort> {
        let name = self.public.iter().filter(|host| host.name().is_some()).cloned();
        let endpoints = Family::BOTH.into_iter().filter_map(|it| self.endpoint(it, peers, last));
        name.chain(endpoints.map(HostPort::Ip)).collect()
    }

    /// Whether this machine has a route to the internet for IPv6, and none for IPv4.
    pub(crate) fn has_only_ipv6(&self) -> bool {
        self.uplinks.get(&Family::V4) == Some(&None) && self.uplink(Family::V6).is_some()
    }

    /// The port of the `public` setting, or else the one on which we listen.
    pub(crate) fn configured_port(&self) -> u16 {
        self.public.as_ref().map_or(self.listen.port, HostPort::port)
    }

    /// Asks other members to try the endpoints among `hosts`, and looks up our name, when that is
    /// due.
    pub(crate) fn run_port_and_name_checks(
        &mut self,
        ctx: &mut EventContext,
        hosts: &[HostPort],
        peers: &Peers,
        book: &AddressBook,
    ) {
        // Loopback addresses are not checked: there is no router between nodes on one machine.
        let endpoints =
            || hosts.iter().filter_map(HostPort::endpoint).filter(|it| !it.ip.is_loopback());
        self.checks.retain(|_, check| endpoints().any(|endpoint| endpoint == check.endpoint));

        for endpoint in endpoints() {
            let family = endpoint.family();
            let witnesses = self.tally_observed_own_ips(family, peers);
            // A rival is another address that has as many witnesses as ours. It does not count if
            // we have more than the word of members for ours.
            let is_rival = |ip: &IpAddr| {
                *ip != endpoint.ip && witnesses.get(ip) == witnesses.get(&endpoint.ip)
            };
            let rival = witnesses
                .keys()
                .copied()
                .find(is_rival)
                .filter(|_| !self.is_confirmed(endpoint.ip));

            // A single witness may be a liar, so it cannot change which address wins a later tie.
            let has_two_witnesses = witnesses.get(&endpoint.ip).is_some_and(|count| *count >= 2);
            if (has_two_witnesses && rival.is_none()) || !self.preferred_ips.contains_key(&family) {
                self.preferred_ips.insert(family, endpoint.ip);
            }

            let check = self.checks.entry(family).or_insert_with(|| PortCheck::new(endpoint));
            check.also_seen_at = rival;
            if !peers.ready().any(|peer| peer.masternode) {
                // Our address may have changed, and nobody could tell us.
                check.restart();
            }
            check.tick(ctx, peers, book);
        }

        if let Some(check) = &mut self.name_check {
            check.tick(ctx.now.mono, &mut ctx.out);
        }

        // Strangers may lie about both our port and our address.
        if peers.network.source == Source::Members {
            self.check_for_move(ctx.now.mono, peers);
        }
    }

    fn check_for_move(&mut self, now: Monotonic, peers: &Peers) {
        let configured = self.public.as_ref().and_then(HostPort::endpoint);
        let Some(configured) = configured.filter(|it| is_public(it.ip)) else { return };
        let state = self.checks.get(&configured.family()).and_then(|check| check.state);
        let seen = self.tally_observed_own_ips(configured.family(), peers);
        let is_elsewhere =
            !seen.contains_key(&configured.ip) && seen.keys().any(|ip| is_public(*ip));

        // Members probe an address at which they do not see us only once in four minutes. We need
        // not wait for that if one has just dialled us at the other address.
        let is_outside = |it: Endpoint| it.family() == configured.family() && is_public(it.ip);
        let has_dialled = |it: &Peer| {
            !it.dialled && it.sees_us_at.is_some() && it.direct_endpoint().is_some_and(is_outside)
        };

        let is_closed = match state {
            Some(state) => state != PortState::Open,
            None => !self.move_check.has_moved && peers.masternodes().any(has_dialled),
        };
        self.move_check.update(now, is_closed, is_elsewhere);
    }

    /// Handles the result of a DNS lookup, if it is for our own host name.
    pub(crate) fn on_resolved(&mut self, name: &HostName, ips: &[IpAddr], peers: &Peers) {
        // Without a member to tell us, the addresses that we know may be outdated.
        let is_connected = peers.ready().any(|peer| peer.masternode);
        let own: Vec<IpAddr> =
            self.checks.values().filter(|_| is_connected).map(|it| it.endpoint.ip).collect();
        if let Some(check) = self.name_check.as_mut().filter(|check| check.name == *name) {
            check.on_resolved(ips, &own);
        }
    }

    /// Our configured host name, if it does not resolve to this node.
    pub(crate) fn host_name_mismatch(&self) -> Option<WrongName> {
        self.name_check.as_ref()?.host_name_mismatch()
    }

    /// Whether our port is open for IPv4 or IPv6. `None` until a check has a result.
    pub(crate) fn is_open(&self) -> Option<bool> {
        let states = || self.checks.values().filter_map(|check| check.state);
        states().next().map(|_| states().any(|state| state == PortState::Open))
    }

    /// When a port was last found open that had been closed, or 0.
    pub(crate) fn port_opened_at(&self) -> Timestamp {
        self.checks.values().map(|check| check.opened_at).max().unwrap_or(Timestamp(0))
    }

    /// Records what a member found when it probed one of our endpoints.
    pub(crate) fn on_probe_result(&mut self, by: PeerId, endpoint: Endpoint, found: PortState) {
        if let Some(check) = self.checks.values_mut().find(|check| check.endpoint == endpoint) {
            check.on_probe_result(by, found);
        }
    }

    /// Our endpoints, as `hypernode status` shows them.
    pub(crate) fn status(&self) -> Vec<PortStatus> {
        let status = |(family, check): (&Family, &PortCheck)| {
            let uplink = self.uplink(*family);
            PortStatus {
                endpoint: check.endpoint,
                local: Endpoint { ip: uplink.map_or(self.listen.ip, |it| it.local), ..self.listen },
                // At an address that may not be ours, a closed port means nothing.
                state: check
                    .state
                    .filter(|it| *it == PortState::Open || check.also_seen_at.is_none()),
                also_seen_at: check.also_seen_at,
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
        let configured = self.public.as_ref().and_then(of_family);
        let is_valid = configured.is_some() && !self.move_check.has_moved;
        if is_valid || !self.listen.listening_families().any(|it| it == family) {
            return configured;
        }

        let uplink = self.uplink(family);
        let bound = Some(self.listen.ip).filter(|ip| !ip.is_unspecified());
        let local = bound.or(uplink.map(|it| it.local));
        let has_lost_family = self.uplinks.get(&family) == Some(&None);
        let last = last.iter().find_map(of_family).filter(|_| !has_lost_family);

        let rank = |(ip, count): &(IpAddr, usize)| {
            let is_preferred = self.preferred_ips.get(&family) == Some(ip);
            let is_announced = last.is_some_and(|it| it.ip == *ip);
            (*count, self.is_confirmed(*ip), is_preferred, is_announced)
        };
        let seen = self
            .tally_observed_own_ips(family, peers)
            .into_iter()
            .max_by_key(rank)
            .map(|(ip, _)| ip);
        let mapped = self.mapped_endpoint(family);

        let sources = [local, seen, mapped.map(|it| it.ip), last.map(|it| it.ip)];
        let public_ip = sources.into_iter().flatten().find(|ip| is_public(*ip));
        // If no source has a public address, all members are in one private network.
        let ip = public_ip.or(bound).or(seen).or(local)?;

        let mapped_port = mapped.filter(|_| is_public(ip)).map(|it| it.port);
        // A port that the operator has forwarded for IPv4 says nothing about IPv6, where nothing is
        // translated.
        let public_name = self.public.as_ref().filter(|it| it.name().is_some());
        let port_of_name = public_name.filter(|_| family == Family::V4).map(HostPort::port);
        let port = configured.map(|it| it.port).or(mapped_port).or(port_of_name);
        let port = port.unwrap_or(self.listen.port);
        Some(Endpoint { ip, port }).filter(Endpoint::is_dialable)
    }

    /// The outer endpoint that the router forwards to us.
    fn mapped_endpoint(&self, family: Family) -> Option<Endpoint> {
        if let Mapping::Granted(outer) = self.uplink(family)?.mapping { Some(outer) } else { None }
    }

    /// Whether we have more than the word of members that an address is ours.
    fn is_confirmed(&self, ip: IpAddr) -> bool {
        let family = Family::of(ip);
        let configured = self.public.as_ref().and_then(HostPort::endpoint);
        [Some(self.listen), configured, self.mapped_endpoint(family)]
            .iter()
            .flatten()
            .any(|it| it.ip == ip)
            || self.uplink(family).is_some_and(|it| it.local == ip)
            || self.name_check.as_ref().is_some_and(|check| check.ips.contains(&ip))
    }

    /// How many members see us at each address. The router counts as one. Members in private
    /// networks count only if there are no others. If such a member names a public address, it is
    /// ignored, because it cannot have seen one.
    fn tally_observed_own_ips(&self, family: Family, peers: &Peers) -> BTreeMap<IpAddr, usize> {
        // At the other end of a relayed connection, a member sees only the relay.
        let is_direct = |it: &Peer| it.direct_endpoint().is_some_and(|it| it.family() == family);
        let members = || peers.masternodes().filter(|it| is_direct(it));
        let is_outside = |peer: &Peer| is_public(peer.endpoint.ip);
        let has_outside = members().any(is_outside);
        let said =
            members().filter(|it| is_outside(it) == has_outside).filter_map(|it| it.sees_us_at);
        let said = said.filter(|ip| Family::of(*ip) == family && is_public(*ip) == has_outside);
        let mut counts = BTreeMap::new();
        for ip in
            said.chain(self.mapped_endpoint(family).map(|it| it.ip).filter(|ip| is_public(*ip)))
        {
            *counts.entry(ip).or_default() += 1;
        }
        counts
    }
}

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
        Reachability {
            listen,
            public,
            move_check: MoveCheck::default(),
            uplinks: BTreeMap::new(),
            checks: BTreeMap::new(),
            name_check,
            preferred_ips: BTreeMap::new(),
        }
    }

    /// Replaces the `public` setting.
    pub(crate) fn set_public(&mut self, public: Option<HostPort>) {
        let uplinks = std::mem::take(&mut self.uplinks);
        *self = Reachability { uplinks, ..Reachability::new(self.listen, public) };
    }

    /// Stores the driver's report on one address family. Returns whether it differs from the last
    /// one.
    pub(crate) fn set_uplink(&mut self, family: Family, uplink: Option<Uplink>) -> bool {
        let before = self.uplinks.insert(family, uplink);
        let has_changed = before.is_some_and(|before| before != uplink);
        if has_changed {
            self.checks.entry(family).and_modify(PortCheck::restart);
        }
        has_changed
    }

    /// The hosts at which we can be reached. `announced` are the hosts of our last record.
    pub(crate) fn hosts(&self, peers: &Peers, announced: &[HostPort]) -> Vec<HostPort> {
        let name = self.public.iter().filter(|host| host.name().is_some()).cloned();
        let endpoints =
            Family::BOTH.into_iter().filter_map(|family| self.endpoint(family, peers, announced));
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
        let endpoints = hosts
            .iter()
            .filter_map(HostPort::endpoint)
            .filter(|endpoint| !endpoint.ip.is_loopback());
        self.checks.retain(|_, check| endpoints.clone().any(|endpoint| endpoint == check.endpoint));

        for endpoint in endpoints {
            let family = endpoint.family();
            let witnesses = self.tally_observed_own_ips(family, peers);
            // A rival is another address that has as many witnesses as ours. It does not count if
            // we have more than the word of members for ours.
            let rival = if self.is_confirmed(endpoint.ip) {
                None
            } else {
                let our_count = witnesses.get(&endpoint.ip);
                witnesses
                    .keys()
                    .copied()
                    .find(|ip| *ip != endpoint.ip && witnesses.get(ip) == our_count)
            };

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
        let Some(configured) = configured.filter(|endpoint| is_public(endpoint.ip)) else { return };
        let state = self.checks.get(&configured.family()).and_then(|check| check.state);
        let seen = self.tally_observed_own_ips(configured.family(), peers);
        let is_elsewhere =
            !seen.contains_key(&configured.ip) && seen.keys().any(|ip| is_public(*ip));

        // Members probe an address at which they do not see us only once in four minutes. We need
        // not wait for that if one has just dialled us at the other address.
        let is_closed = match state {
            Some(state) => state != PortState::Open,
            None => {
                !self.move_check.has_moved
                    && peers
                        .masternodes()
                        .any(|peer| has_dialled_from_outside(peer, configured.family()))
            }
        };
        self.move_check.update(now, is_closed, is_elsewhere);
    }

    /// Handles the result of a DNS lookup, if it is for our own host name.
    pub(crate) fn on_resolved(&mut self, name: &HostName, ips: &[IpAddr], peers: &Peers) {
        // Without a member to tell us, the addresses that we know may be outdated.
        let is_connected = peers.ready().any(|peer| peer.masternode);
        let own: Vec<IpAddr> = if is_connected {
            self.checks.values().map(|check| check.endpoint.ip).collect()
        } else {
            Vec::new()
        };
        if let Some(check) = &mut self.name_check
            && check.name == *name
        {
            check.on_resolved(ips, &own);
        }
    }

    /// Our configured host name, if it does not resolve to this node.
    pub(crate) fn host_name_mismatch(&self) -> Option<WrongName> {
        self.name_check.as_ref()?.host_name_mismatch()
    }

    /// Whether our port is open for IPv4 or IPv6. `None` until a check has a result.
    pub(crate) fn is_open(&self) -> Option<bool> {
        if self.checks.values().all(|check| check.state.is_none()) {
            return None;
        }
        Some(self.checks.values().any(|check| check.state == Some(PortState::Open)))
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
        self.checks.iter().map(|(family, check)| self.port_status(*family, check)).collect()
    }

    fn port_status(&self, family: Family, check: &PortCheck) -> PortStatus {
        let uplink = self.uplink(family);
        let local_ip = uplink.map_or(self.listen.ip, |uplink| uplink.local);
        // At an address that may not be ours, a closed port means nothing.
        let is_meaningful = check.state == Some(PortState::Open) || check.also_seen_at.is_none();
        PortStatus {
            endpoint: check.endpoint,
            local: Endpoint { ip: local_ip, ..self.listen },
            state: if is_meaningful { check.state } else { None },
            also_seen_at: check.also_seen_at,
            mapping: uplink.map_or(Mapping::NotAsked, |uplink| uplink.mapping),
        }
    }

    fn uplink(&self, family: Family) -> Option<Uplink> {
        *self.uplinks.get(&family)?
    }

    /// Our endpoint in one family, by the rules at the top of this file.
    fn endpoint(&self, family: Family, peers: &Peers, last_hosts: &[HostPort]) -> Option<Endpoint> {
        let configured = self.public.as_ref().and_then(|host| endpoint_in_family(host, family));
        let is_valid = configured.is_some() && !self.move_check.has_moved;
        if is_valid || !self.listen.listening_families().any(|listening| listening == family) {
            return configured;
        }

        let bound = if self.listen.ip.is_unspecified() { None } else { Some(self.listen.ip) };
        let local = bound.or(self.uplink(family).map(|uplink| uplink.local));
        let has_lost_family = self.uplinks.get(&family) == Some(&None);
        let announced = if has_lost_family {
            None
        } else {
            last_hosts
                .iter()
                .find_map(|host| endpoint_in_family(host, family))
                .map(|endpoint| endpoint.ip)
        };

        let witnesses = self.tally_observed_own_ips(family, peers);
        let best_witnessed = witnesses.into_iter().max_by_key(|&(ip, count)| {
            let is_preferred = self.preferred_ips.get(&family) == Some(&ip);
            let is_announced = announced == Some(ip);
            (count, self.is_confirmed(ip), is_preferred, is_announced)
        });
        let seen = best_witnessed.map(|(ip, _)| ip);
        let mapped = self.mapped_endpoint(family);

        let sources = [local, seen, mapped.map(|mapped| mapped.ip), announced];
        let public_ip = sources.into_iter().flatten().find(|ip| is_public(*ip));
        // If no source has a public address, all members are in one private network.
        let ip = public_ip.or(bound).or(seen).or(local)?;

        let port = if let Some(configured) = configured {
            configured.port
        } else if is_public(ip)
            && let Some(mapped) = mapped
        {
            mapped.port
        } else if family == Family::V4
            && let Some(host) = &self.public
            && host.name().is_some()
        {
            // A port that the operator has forwarded for IPv4 says nothing about IPv6, where
            // nothing is translated.
            host.port()
        } else {
            self.listen.port
        };
        let endpoint = Endpoint { ip, port };
        endpoint.is_dialable().then_some(endpoint)
    }

    /// The outer endpoint that the router forwards to us.
    fn mapped_endpoint(&self, family: Family) -> Option<Endpoint> {
        if let Mapping::Granted(outer) = self.uplink(family)?.mapping { Some(outer) } else { None }
    }

    /// Whether we have more than the word of members that an address is ours.
    fn is_confirmed(&self, ip: IpAddr) -> bool {
        let family = Family::of(ip);
        let configured = self.public.as_ref().and_then(HostPort::endpoint);
        let endpoints = [Some(self.listen), configured, self.mapped_endpoint(family)];
        endpoints.iter().flatten().any(|endpoint| endpoint.ip == ip)
            || self.uplink(family).is_some_and(|uplink| uplink.local == ip)
            || self.name_check.as_ref().is_some_and(|check| check.ips.contains(&ip))
    }

    /// How many members see us at each address. The router counts as one. Members in private
    /// networks count only if there are no others. If such a member names a public address, it is
    /// ignored, because it cannot have seen one.
    fn tally_observed_own_ips(&self, family: Family, peers: &Peers) -> BTreeMap<IpAddr, usize> {
        // At the other end of a relayed connection, a member sees only the relay.
        let members = || {
            peers
                .masternodes()
                .filter(|peer| peer.relayed.is_none() && peer.endpoint.family() == family)
        };
        let has_outside = members().any(|peer| is_public(peer.endpoint.ip));

        let mut counts = BTreeMap::new();
        for peer in members().filter(|peer| is_public(peer.endpoint.ip) == has_outside) {
            if let Some(ip) = peer.sees_us_at
                && Family::of(ip) == family
                && is_public(ip) == has_outside
            {
                *counts.entry(ip).or_default() += 1;
            }
        }
        if let Some(mapped) = self.mapped_endpoint(family)
            && is_public(mapped.ip)
        {
            *counts.entry(mapped.ip).or_default() += 1;
        }
        counts
    }
}

/// The endpoint of a host that is given as an IP address of this family.
fn endpoint_in_family(host: &HostPort, family: Family) -> Option<Endpoint> {
    host.endpoint().filter(|endpoint| endpoint.family() == family)
}

/// Whether a peer has dialled us directly from a public address of this family, and has said where
/// it sees us.
fn has_dialled_from_outside(peer: &Peer, family: Family) -> bool {
    let Some(endpoint) = peer.direct_endpoint() else { return false };
    !peer.dialled
        && peer.sees_us_at.is_some()
        && endpoint.family() == family
        && is_public(endpoint.ip)
}

//! Asks a router that knows only UPnP to forward our port: Internet Gateway Device, versions 1 and
//! 2, for IPv4.
//!
//! Any device in the house can answer a search for routers, and can name any URL. So we listen only
//! to the default gateway: the answer must come from its address, and every URL must have that
//! address. Redirects are not followed. All that is read has a bound, and so has the time.
//!
//! `search.rs` finds the router's description, and `service.rs` reads it and calls its actions.
//! This file chooses the port and the lease.

mod http;
mod search;
mod service;
mod xml;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hex;

use super::LIFETIME;
use http::within;
use service::{Fault, Service};

/// The timeout of one mapping attempt, from the search to the last action.
const ATTEMPT_TIME: Duration = Duration::from_secs(10);
/// A node that stops waits so long for the router to delete a permanent mapping.
const RELEASE_TIME: Duration = Duration::from_secs(2);
/// How long we wait after a refusal, since UPnP gives refusals no lifetime.
const REFUSAL_SECONDS: u32 = 300;
/// If our own port is taken at the router, we try so many others, from this range.
const SPARE_PORTS: usize = 3;
const SPARE_RANGE: std::ops::Range<u16> = 20_000..30_000;

/// The errors of `AddPortMapping` that have a remedy. Some routers give the general one for a lease
/// that they do not support.
const INVALID_ARGUMENTS: Fault = Fault::Code(402);
const CONFLICT: Fault = Fault::Code(718);
const ONLY_PERMANENT_LEASES: Fault = Fault::Code(725);
const CONFLICT_WITH_OTHER_MECHANISM: Fault = Fault::Code(729);
/// The lease that never ends.
const PERMANENT: u32 = 0;

/// A UPnP client that requests and renews the mapping of one port.
pub(super) struct Upnp {
    port: u16,
    /// The external ports to try if ours is taken. Like the description they are the same after a
    /// restart, so that the node finds its mapping again.
    spare_ports: [u16; SPARE_PORTS],
    /// What the router shows its owner beside the mapping.
    description: String,
    /// The UDP port on which routers listen for searches.
    search_port: u16,
    /// The last mapping that the router has granted.
    held: Option<Forwarding>,
}

/// A mapping at a router.
#[derive(Debug, Clone)]
pub(crate) struct Forwarding {
    service: Service,
    outer: Endpoint,
    /// Whether it stays until we delete it. A mapping that the owner has made is not ours to
    /// delete.
    needs_release: bool,
}

impl Upnp {
    /// Creates a client for `port`. The nonce distinguishes nodes behind the same router.
    pub(crate) fn new(nonce: [u8; 12], port: u16) -> Upnp {
        let spare_ports = std::array::from_fn(|index| {
            let drawn = u16::from_be_bytes([nonce[2 * index], nonce[2 * index + 1]]);
            SPARE_RANGE.start + drawn % (SPARE_RANGE.end - SPARE_RANGE.start)
        });
        let description = format!("hypernode {}", hex::encode(&nonce[8..]));
        Upnp { port, spare_ports, description, search_port: search::PORT, held: None }
    }

    /// Whether this router has granted a mapping to this address of ours.
    pub(crate) fn is_known(&self, local: IpAddr, gateway: IpAddr) -> bool {
        self.held.as_ref().is_some_and(|held| held.service.is_between(local, gateway))
    }

    /// The mapping that has to be released when the node stops.
    pub(crate) fn permanent(&self) -> Option<Forwarding> {
        self.held.clone().filter(|held| held.needs_release)
    }

    /// Makes or renews the mapping for our address `local`. Returns the router's answer, and for
    /// how many seconds it holds.
    pub(crate) async fn ask(&mut self, local: IpAddr, gateway: IpAddr) -> (Mapping, u32) {
        let attempt = within(ATTEMPT_TIME, async { Some(self.attempt(local, gateway).await) });
        match attempt.await.unwrap_or(Err(Fault::NoAnswer)) {
            // A permanent mapping is checked as often as others are renewed, since a router that
            // restarts may forget it.
            Ok(forwarding) => (Mapping::Granted(self.held.insert(forwarding).outer), LIFETIME),
            Err(Fault::NoAnswer) => (Mapping::NoAnswer, 0),
            Err(Fault::Offline) => (Mapping::Refused, 0),
            Err(Fault::Code(code)) => {
                log::debug!("the router refuses to forward port {}: UPnP error {code}", self.port);
                (Mapping::Refused, REFUSAL_SECONDS)
            }
        }
    }

    async fn attempt(&self, local: IpAddr, gateway: IpAddr) -> Result<Forwarding, Fault> {
        if let Some(held) = self.held.as_ref().filter(|_| self.is_known(local, gateway)) {
            match self.forward_any(&held.service).await {
                // After a restart the router may have another URL, and after a new setting another
                // service.
                Err(Fault::NoAnswer | Fault::Offline) => {}
                answer => return answer,
            }
        }
        let location = search::find(local, SocketAddr::new(gateway, self.search_port)).await;
        let mut fault = Fault::NoAnswer;
        // Many routers list a service for each kind of WAN link that they support.
        for service in Service::described_at(local, &location.ok_or(Fault::NoAnswer)?).await {
            match self.forward_any(&service).await {
                Ok(forwarding) => return Ok(forwarding),
                Err(other) => fault = fault.max(other),
            }
        }
        Err(fault)
    }

    /// Maps the first free external port among the previous one, our own, and the spare ones.
    async fn forward_any(&self, service: &Service) -> Result<Forwarding, Fault> {
        let ip = service.outer_ip().await?;
        let before = self.held.as_ref().map(|held| held.outer.port);
        let others = [self.port].into_iter().chain(self.spare_ports);
        for port in before.into_iter().chain(others.filter(|port| Some(*port) != before)) {
            match self.forward(service, port).await {
                Ok(needs_release) => {
                    let outer = Endpoint { ip, port };
                    return Ok(Forwarding { service: service.clone(), outer, needs_release });
                }
                Err(CONFLICT | CONFLICT_WITH_OTHER_MECHANISM) => {}
                Err(fault) => return Err(fault),
            }
        }
        Err(CONFLICT)
    }

    /// Maps one external port. Returns whether the mapping needs to be released.
    async fn forward(&self, service: &Service, outer_port: u16) -> Result<bool, Fault> {
        // We look first, because some routers would give us a port that another machine has.
        let Some(entry) = service.entry(outer_port).await? else {
            return self.add(service, outer_port).await;
        };
        let is_ours = entry.description == self.description;
        let leads_here = entry.leads_to == Some(Endpoint { ip: service.local, port: self.port });
        let is_our_permanent = self.permanent().is_some_and(|held| held.outer.port == outer_port);
        match (leads_here, is_ours) {
            (false, false) => return Err(CONFLICT),
            // To add it again could make the router write its flash memory every minute.
            (true, _) if is_our_permanent => return Ok(true),
            (true, false) if entry.lease == Some(PERMANENT) => return Ok(false),
            (true, _) => match self.add(service, outer_port).await {
                Err(CONFLICT) => {}
                added => return added,
            },
            (false, true) => {}
        }
        // The router renews no mapping, or ours leads to an address that this machine had before.
        match service.delete(outer_port).await {
            Ok(()) => self.add(service, outer_port).await,
            Err(Fault::Code(_)) => Err(CONFLICT),
            Err(fault) => Err(fault),
        }
    }

    /// Adds a mapping, falling back to a permanent lease. Returns whether it is permanent.
    async fn add(&self, service: &Service, outer_port: u16) -> Result<bool, Fault> {
        let add = |lease| service.add(outer_port, self.port, &self.description, lease);
        match add(LIFETIME).await {
            Err(ONLY_PERMANENT_LEASES | INVALID_ARGUMENTS) => add(PERMANENT).await.map(|()| true),
            added => added.map(|()| false),
        }
    }
}

impl Forwarding {
    /// Asks the router to delete this mapping.
    pub(crate) async fn release(self) {
        let delete = async { self.service.delete(self.outer.port).await.ok() };
        match within(RELEASE_TIME, delete).await {
            Some(()) => log::info!("the router no longer forwards {}", self.outer),
            None => log::warn!("the router may still forward {}: delete that there", self.outer),
        }
    }
}

#[cfg(test)]
mod tests;

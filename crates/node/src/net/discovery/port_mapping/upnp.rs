//! Asks a router that knows only UPnP to forward our port: Internet Gateway Device, versions 1 and
//! 2, for IPv4.
//!
//! Any device in the house can answer a search for routers, and can name any URL. So we connect
//! only to the default gateway, whatever host a URL has. Redirects are not followed. All that is
//! read has a bound, and so has the time.
//!
//! `search.rs` finds the router's description, and `service.rs` reads it and calls its actions.
//! This file chooses the port and the lease.

mod http;
mod http_message;
mod search;
mod service;
mod xml;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::types::endpoint::{Endpoint, is_public};
use hypernode_core::types::hex;

use super::REQUESTED_LIFETIME_SECONDS;
use http::with_timeout;
use service::{UpnpError, WanService};

/// The timeout of one mapping attempt, from the search to the last action.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node that stops waits for the router to delete a permanent mapping.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long we wait after a refusal, since UPnP gives refusals no lifetime. An owner who has just
/// given this board the permission waits this long for the port.
const REFUSAL_RETRY_SECONDS: u32 = 60;
/// If our own port is taken at the router, we try this many others, from the range below.
const FALLBACK_PORT_COUNT: usize = 3;
const FALLBACK_PORT_RANGE: std::ops::Range<u16> = 20_000..30_000;

/// The errors of `AddPortMapping` that have a remedy. Some routers give only general ones: 402 for
/// a lease that they do not support, and 501 for a port that is taken.
const INVALID_ARGUMENTS: UpnpError = UpnpError::Code(402);
const ACTION_FAILED: UpnpError = UpnpError::Code(501);
const CONFLICT: UpnpError = UpnpError::Code(718);
const ONLY_PERMANENT_LEASES: UpnpError = UpnpError::Code(725);
const CONFLICT_WITH_OTHER_MECHANISM: UpnpError = UpnpError::Code(729);
/// The lease that never ends.
const PERMANENT_LEASE: u32 = 0;

/// A UPnP client that requests and renews the mapping of one port.
pub(super) struct Upnp {
    port: u16,
    /// The external ports to try if ours is taken. Like the description they are the same after a
    /// restart, so that the node finds its mapping again.
    fallback_ports: [u16; FALLBACK_PORT_COUNT],
    /// What the router shows its owner beside the mapping.
    description: String,
    /// The UDP port on which routers listen for searches.
    search_port: u16,
    /// The last mapping that the router has granted.
    granted_mapping: Option<UpnpMapping>,
}

/// A mapping at a router.
#[derive(Debug, Clone)]
pub(crate) struct UpnpMapping {
    service: WanService,
    external_endpoint: Endpoint,
    /// Whether it stays until we delete it. A mapping that the owner has made is not ours to
    /// delete.
    needs_release: bool,
}

impl Upnp {
    /// Creates a client for `port`. The nonce distinguishes nodes behind the same router.
    pub(crate) fn new(nonce: [u8; 12], port: u16) -> Upnp {
        let fallback_ports = std::array::from_fn(|index| {
            let drawn = u16::from_be_bytes([nonce[2 * index], nonce[2 * index + 1]]);
            FALLBACK_PORT_RANGE.start
                + drawn % (FALLBACK_PORT_RANGE.end - FALLBACK_PORT_RANGE.start)
        });
        let description = format!("hypernode {}", hex::encode(&nonce[8..]));
        Upnp {
            port,
            fallback_ports,
            description,
            search_port: search::SSDP_PORT,
            granted_mapping: None,
        }
    }

    /// Whether this router has granted a mapping to this address of ours.
    pub(crate) fn has_mapping_for(&self, local: IpAddr, gateway: IpAddr) -> bool {
        self.mapping_for(local, gateway).is_some()
    }

    /// The mapping that has to be released when the node stops.
    pub(crate) fn permanent_mapping(&self) -> Option<UpnpMapping> {
        self.granted_mapping.clone().filter(|held| held.needs_release)
    }

    /// Makes or renews the mapping for our address `local`. Returns the router's answer, and for
    /// how many seconds it holds.
    pub(crate) async fn request_mapping(
        &mut self,
        local: IpAddr,
        gateway: IpAddr,
    ) -> (Mapping, u32) {
        let attempt = with_timeout(ATTEMPT_TIMEOUT, async {
            Some(self.attempt_mapping(local, gateway).await)
        });
        match attempt.await.unwrap_or(Err(UpnpError::NoAnswer)) {
            // A permanent mapping is checked as often as others are renewed, since a router that
            // restarts may forget it.
            Ok(granted) => {
                let outer = granted.external_endpoint;
                self.granted_mapping = Some(granted);
                (Mapping::Granted(outer), REQUESTED_LIFETIME_SECONDS)
            }
            Err(UpnpError::NoAnswer) => (Mapping::NoAnswer, 0),
            Err(UpnpError::Offline) => (Mapping::Refused, 0),
            Err(UpnpError::Code(code)) => {
                log::debug!("the router refuses to forward port {}: UPnP error {code}", self.port);
                (Mapping::Refused, REFUSAL_RETRY_SECONDS)
            }
        }
    }

    /// Whether the router still has our mapping and the same outer address. This only reads, since
    /// some routers write each renewal to their flash memory.
    pub(crate) async fn is_mapping_intact(&self, local: IpAddr, gateway: IpAddr) -> bool {
        let Some(UpnpMapping { service, external_endpoint, .. }) = self.mapping_for(local, gateway)
        else {
            return false;
        };
        if service.external_ip().await != Ok(external_endpoint.ip) {
            return false;
        }
        let Ok(Some(entry)) = service.find_mapping(external_endpoint.port).await else {
            return false;
        };
        entry.leads_to == Some(Endpoint { ip: local, port: self.port })
    }

    fn mapping_for(&self, local: IpAddr, gateway: IpAddr) -> Option<&UpnpMapping> {
        self.granted_mapping.as_ref().filter(|held| held.service.matches_addresses(local, gateway))
    }

    async fn attempt_mapping(
        &self,
        local: IpAddr,
        gateway: IpAddr,
    ) -> Result<UpnpMapping, UpnpError> {
        let held = self.mapping_for(local, gateway).map(|held| &held.service);
        if let Some(service) = held
            && let Ok(ip) = service.external_ip().await
            && is_public(ip)
        {
            return self.map_first_free_port(service, ip).await;
        }

        // After a restart the router may have another URL, and another of its links may have the
        // public address. So we search again.
        let search_at = SocketAddr::new(gateway, self.search_port);
        let services = match search::find_description_url(local, search_at).await {
            Some(location) => WanService::fetch_from_description(local, &location).await,
            None => held.cloned().into_iter().collect(),
        };
        self.map_at_best_link(&services).await
    }

    /// Routers list a service for each of their links. One with a private address is often the
    /// provider's link for television or telephony, so it is used only if none has a public one.
    async fn map_at_best_link(&self, services: &[WanService]) -> Result<UpnpMapping, UpnpError> {
        let mut best_error = UpnpError::NoAnswer;
        let mut has_public_link = false;
        for wants_public in [true, false] {
            for service in services {
                let result = match service.external_ip().await {
                    Ok(ip) if is_public(ip) != wants_public => continue,
                    Ok(ip) => {
                        has_public_link |= wants_public;
                        self.map_first_free_port(service, ip).await
                    }
                    Err(error) => Err(error),
                };
                match result {
                    Ok(mapping) => return Ok(mapping),
                    Err(error) => best_error = best_error.max(error),
                }
            }
            if has_public_link {
                break;
            }
        }
        Err(best_error)
    }

    /// Maps the first free port of the outer address `ip`: the previous one, our own, or a spare.
    async fn map_first_free_port(
        &self,
        service: &WanService,
        ip: IpAddr,
    ) -> Result<UpnpMapping, UpnpError> {
        let previous = self.granted_mapping.as_ref().map(|held| held.external_endpoint.port);
        let others = [self.port].into_iter().chain(self.fallback_ports);
        let others = others.filter(|port| Some(*port) != previous);
        for port in previous.into_iter().chain(others) {
            match self.map_port(service, port).await {
                Ok(needs_release) => {
                    let external_endpoint = Endpoint { ip, port };
                    return Ok(UpnpMapping {
                        service: service.clone(),
                        external_endpoint,
                        needs_release,
                    });
                }
                Err(CONFLICT | CONFLICT_WITH_OTHER_MECHANISM | ACTION_FAILED) => {}
                Err(fault) => return Err(fault),
            }
        }
        Err(CONFLICT)
    }

    /// Maps one external port. Returns whether the mapping needs to be released.
    async fn map_port(&self, service: &WanService, outer_port: u16) -> Result<bool, UpnpError> {
        // We look first, because some routers would give us a port that another machine has.
        let Some(entry) = service.find_mapping(outer_port).await? else {
            return self.add_mapping(service, outer_port).await;
        };

        let is_ours = entry.description == self.description;
        let leads_here = entry.leads_to == Some(Endpoint { ip: service.local, port: self.port });
        let is_our_permanent =
            self.permanent_mapping().is_some_and(|held| held.external_endpoint.port == outer_port);
        if leads_here {
            // To add it again could make the router write its flash memory every minute.
            if is_our_permanent {
                return Ok(true);
            }
            // A permanent mapping that the owner has made is not ours to release.
            if !is_ours && entry.lease == Some(PERMANENT_LEASE) {
                return Ok(false);
            }
            match self.add_mapping(service, outer_port).await {
                Err(CONFLICT | ACTION_FAILED) => {}
                added => return added,
            }
        } else if !is_ours {
            return Err(CONFLICT);
        }

        // Either the router does not renew mappings, or ours leads to an address that this machine
        // had before.
        match service.delete_mapping(outer_port).await {
            Ok(()) => self.add_mapping(service, outer_port).await,
            Err(UpnpError::Code(_)) => Err(CONFLICT),
            Err(fault) => Err(fault),
        }
    }

    /// Adds a mapping, falling back to a permanent lease. Returns whether it is permanent.
    async fn add_mapping(&self, service: &WanService, outer_port: u16) -> Result<bool, UpnpError> {
        let add = |lease| service.add_mapping(outer_port, self.port, &self.description, lease);
        match add(REQUESTED_LIFETIME_SECONDS).await {
            Err(ONLY_PERMANENT_LEASES | INVALID_ARGUMENTS) => {
                add(PERMANENT_LEASE).await.map(|()| true)
            }
            added => added.map(|()| false),
        }
    }
}

impl UpnpMapping {
    /// Asks the router to delete this mapping.
    pub(crate) async fn release(self) {
        let delete = async { self.service.delete_mapping(self.external_endpoint.port).await.ok() };
        match with_timeout(RELEASE_TIMEOUT, delete).await {
            Some(()) => log::info!("the router no longer forwards {}", self.external_endpoint),
            None => log::warn!(
                "the router may still forward {}: delete that there",
                self.external_endpoint
            ),
        }
    }
}

#[cfg(test)]
mod tests;

//! The router's WAN connection service, and the four actions that we call (WANIPConnection:2,
//! section 2.5).

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};

use hypernode_core::types::endpoint::Endpoint;

use super::http::GatewayUrl;
use super::xml;

/// The services that forward ports. Their actions are the same. Older DSL routers list them under
/// the names of the DSL Forum.
const WAN_SERVICE_TYPES: [&str; 6] = [
    "urn:schemas-upnp-org:service:WANIPConnection:2",
    "urn:schemas-upnp-org:service:WANIPConnection:1",
    "urn:schemas-upnp-org:service:WANPPPConnection:2",
    "urn:schemas-upnp-org:service:WANPPPConnection:1",
    "urn:dslforum-org:service:WANIPConnection:1",
    "urn:dslforum-org:service:WANPPPConnection:1",
];
/// The most services of one description that are tried.
const SERVICES_TRIED_MAX: usize = 8;

/// Why a UPnP action failed. Later variants are more informative, so the greatest is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UpnpError {
    /// The response is missing, late, too long, or not UPnP.
    NoAnswer,
    /// The WAN link of this service has no address.
    Offline,
    /// The router refuses, with this error of UPnP.
    Code(u16),
}

/// A port-forwarding service of the router, and the local address from which we call it.
#[derive(Debug, Clone)]
pub(crate) struct WanService {
    pub local: IpAddr,
    kind: &'static str,
    control_url: GatewayUrl,
}

/// A mapping that the router has already.
pub(crate) struct PortMappingEntry {
    /// The target of the mapping. `None` if it is disabled, or its target is a host name.
    pub leads_to: Option<Endpoint>,
    pub description: String,
    /// The remaining lifetime of the mapping in seconds, or 0 if it is permanent.
    pub lease: Option<u32>,
}

impl PortMappingEntry {
    /// Reads the answer to `GetSpecificPortMappingEntry`. `None` if it names no client.
    fn parse(answer: &str) -> Option<PortMappingEntry> {
        let text_of = |name| xml::element_text(answer, name).unwrap_or_default();
        let client = text_of("NewInternalClient");
        if client.is_empty() {
            return None;
        }

        let port = text_of("NewInternalPort");
        let is_off = matches!(text_of("NewEnabled"), "0" | "false" | "no");
        Some(PortMappingEntry {
            leads_to: if is_off { None } else { format!("{client}:{port}").parse().ok() },
            description: text_of("NewPortMappingDescription").to_owned(),
            lease: text_of("NewLeaseDuration").parse().ok(),
        })
    }
}

impl WanService {
    /// The services in the description at this URL.
    pub(crate) async fn fetch_from_description(
        local: IpAddr,
        location: &GatewayUrl,
    ) -> Vec<WanService> {
        let description = match location.get(local).await {
            Some(answer) if answer.status == 200 => answer.body,
            _ => String::new(),
        };
        let base = xml::element_text(&description, "URLBase")
            .and_then(|base| GatewayUrl::parse(base, location.ip()));

        let mut services = Vec::new();
        let mut kind = None;
        let mut control = None;
        for (name, text) in xml::elements(&description) {
            match name {
                "serviceType" => kind = WAN_SERVICE_TYPES.into_iter().find(|kind| *kind == text),
                "controlURL" => control = Some(text.replace("&amp;", "&")),
                "service" => {
                    let (Some(kind), Some(control)) = (kind.take(), control.take()) else {
                        continue;
                    };
                    // The base may be left over from other settings, so the location is tried too.
                    let by_base = base.as_ref().and_then(|base| base.join(&control));
                    let by_location =
                        location.join(&control).filter(|url| Some(url) != by_base.as_ref());
                    for control_url in by_base.into_iter().chain(by_location) {
                        services.push(WanService { local, kind, control_url });
                    }
                }
                _ => {}
            }
        }

        services.truncate(SERVICES_TRIED_MAX);
        services
    }

    /// Whether this service belongs to `gateway` and is called from `local`.
    pub(crate) fn matches_addresses(&self, local: IpAddr, gateway: IpAddr) -> bool {
        (self.local, self.control_url.ip()) == (local, gateway)
    }

    /// Asks the router for its external address.
    pub(crate) async fn external_ip(&self) -> Result<IpAddr, UpnpError> {
        let answer = match self.call("GetExternalIPAddress", &[]).await {
            // Some routers answer with an error when they are offline.
            Err(UpnpError::Code(_)) => return Err(UpnpError::Offline),
            answer => answer?,
        };
        let text = xml::element_text(&answer, "NewExternalIPAddress").ok_or(UpnpError::NoAnswer)?;
        let ip = IpAddr::V4(text.parse::<Ipv4Addr>().map_err(|_| UpnpError::Offline)?);
        let is_usable = !ip.is_loopback() && Endpoint { ip, port: 1 }.is_dialable();
        if is_usable { Ok(ip) } else { Err(UpnpError::Offline) }
    }

    /// The mapping of an outer port. Nothing if there is none, or if the router does not say.
    pub(crate) async fn find_mapping(
        &self,
        outer_port: u16,
    ) -> Result<Option<PortMappingEntry>, UpnpError> {
        let arguments = mapping_key_arguments(outer_port);
        let answer = match self.call("GetSpecificPortMappingEntry", &arguments).await {
            Err(UpnpError::Code(_)) => return Ok(None),
            answer => answer?,
        };
        Ok(PortMappingEntry::parse(&answer))
    }

    /// Has an outer port forwarded to a port of ours, for `lease` seconds.
    pub(crate) async fn add_mapping(
        &self,
        outer_port: u16,
        port: u16,
        description: &str,
        lease: u32,
    ) -> Result<(), UpnpError> {
        let rest = [
            ("NewInternalPort", port.to_string()),
            ("NewInternalClient", self.local.to_string()),
            ("NewEnabled", "1".to_owned()),
            ("NewPortMappingDescription", description.to_owned()),
            ("NewLeaseDuration", lease.to_string()),
        ];
        let arguments = [&mapping_key_arguments(outer_port)[..], &rest].concat();
        self.call("AddPortMapping", &arguments).await?;
        Ok(())
    }

    /// Ends the mapping of an outer port.
    pub(crate) async fn delete_mapping(&self, outer_port: u16) -> Result<(), UpnpError> {
        self.call("DeletePortMapping", &mapping_key_arguments(outer_port)).await?;
        Ok(())
    }

    /// Calls a SOAP action and returns the response's XML. The values must need no escaping, and
    /// routers expect them in the order of the standard.
    async fn call(&self, action: &str, arguments: &[(&str, String)]) -> Result<String, UpnpError> {
        let kind = self.kind;
        let mut values = String::new();
        for (name, value) in arguments {
            write!(values, "<{name}>{value}</{name}>").expect("a string takes all text");
        }
        let body = format!(
            "<?xml version=\"1.0\"?>\r\n\
             <s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
             s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\">\
             <s:Body><u:{action} xmlns:u=\"{kind}\">{values}</u:{action}></s:Body></s:Envelope>\r\n"
        );
        let answer = self.control_url.post(self.local, &format!("{kind}#{action}"), &body).await;
        let answer = answer.ok_or(UpnpError::NoAnswer)?;
        match xml::element_text(&answer.body, "errorCode").map(str::parse) {
            Some(Ok(code)) => Err(UpnpError::Code(code)),
            None if answer.status == 200 => Ok(answer.body),
            Some(Err(_)) | None => Err(UpnpError::NoAnswer),
        }
    }
}

/// The arguments that name a mapping: for connections from anywhere to this TCP port.
fn mapping_key_arguments(outer_port: u16) -> [(&'static str, String); 3] {
    [
        ("NewRemoteHost", String::new()),
        ("NewExternalPort", outer_port.to_string()),
        ("NewProtocol", "TCP".to_owned()),
    ]
}

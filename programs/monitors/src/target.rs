//! Reads the target of a monitor as people type or paste it.
//!
//! No error repeats the text, because it may hold a password.
//!
//! A target such as `ssh://nas` or `postgres://db/app` means only that service's TCP port. Its
//! protocol and certificate are not tested, and a login in the address is dropped.

use std::net::{IpAddr, Ipv6Addr};

use hypernode_core::types::endpoint::is_public;
use hypernode_core::types::host_port::is_home_name;
use hypernode_core::types::text::{is_active, is_invisible};
use serde::{Deserialize, Serialize};
use url::{Host, Url};

use crate::definition::{RecordType, URL_BYTES_MAX, is_host};

const EXAMPLES: &str =
    "give a target such as https://example.org, 192.168.1.30:445, ping://nas or dns://example.org";
const DNS_PORT: u16 = 53;
/// Protocols that other tools speak, with their usual ports. A monitor tests only the port.
const TCP_SERVICES: &str = "amqp:5672 amqps:5671 ftp:21 grpc: imap:143 imaps:993 ldap:389 \
    ldaps:636 mariadb:3306 mongodb:27017 mqtt:1883 mqtts:8883 mssql:1433 mysql:3306 nfs:2049 \
    pop3:110 pop3s:995 postgres:5432 postgresql:5432 rdp:3389 redis:6379 rediss:6379 rtmp:1935 \
    rtsp:554 sftp:22 smb:445 smtp:25 smtps:465 ssh:22 starttls: telnet:23 tls: vnc:5900 ws:80 wss:443";

/// What a monitor tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MonitorKind {
    Http,
    Tcp,
    Ping,
    Dns,
    Job,
}

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestError {
    /// What is wrong, in lower case and without a full stop.
    pub message: String,
    /// What to do about it, in the same form.
    pub action: String,
}

/// A target in its normal form.
#[derive(Debug)]
pub(crate) enum ParsedTarget {
    /// `login` is the header that stands for a user and password in the URL as typed.
    Http {
        url: Url,
        login: Option<String>,
    },
    Tcp {
        host: String,
        port: u16,
    },
    Ping {
        host: String,
    },
    Dns {
        name: String,
        record: Option<RecordType>,
        server: Option<(String, u16)>,
    },
}

impl RequestError {
    pub(crate) fn new(message: impl Into<String>, action: impl Into<String>) -> RequestError {
        RequestError { message: message.into(), action: action.into() }
    }
}

impl MonitorKind {
    /// The kind as part of a sentence.
    pub(crate) fn noun(self) -> &'static str {
        match self {
            MonitorKind::Http => "a web address",
            MonitorKind::Tcp => "a TCP port",
            MonitorKind::Ping => "a ping",
            MonitorKind::Dns => "a DNS query",
            MonitorKind::Job => "a job",
        }
    }
}

impl ParsedTarget {
    /// Reads a target of the kind `wanted`, or else of the kind that the text suggests. Where the
    /// text leaves that open, a monitor keeps its `previous` kind.
    pub(crate) fn parse(
        typed: &str,
        wanted: Option<MonitorKind>,
        previous: Option<MonitorKind>,
    ) -> Result<ParsedTarget, RequestError> {
        let text = unwrap_pasted(typed);
        if text.contains(is_active) {
            return Err(bad_target("the target has a line break or a control character"));
        }
        let (scheme, rest) = split_scheme(&text);
        let service_port = scheme.as_deref().and_then(usual_port);
        let kind = match scheme.as_deref() {
            Some("http" | "https") => MonitorKind::Http,
            Some("tcp") => MonitorKind::Tcp,
            Some("ping" | "icmp") => MonitorKind::Ping,
            Some("dns") => MonitorKind::Dns,
            Some(_) if service_port.is_some() => MonitorKind::Tcp,
            Some("udp" | "sctp") => {
                return Err(RequestError::new(
                    "monitors cannot test a UDP or SCTP port",
                    "test the host with ping://, or a name server with dns://",
                ));
            }
            Some(_) => return Err(bad_target("monitors do not know the target's protocol")),
            None => wanted.unwrap_or_else(|| guess_kind(rest, previous)),
        };
        if let Some(wanted) = wanted
            && wanted != kind
        {
            return Err(RequestError::new(
                format!("the target is {}, but the kind is {}", kind.noun(), wanted.noun()),
                "choose the other kind, or leave out the target's start, up to ://",
            ));
        }
        match (kind, service_port) {
            (MonitorKind::Http, _) => parse_url(scheme.as_deref(), rest),
            (MonitorKind::Dns, _) => parse_dns_query(rest),
            (_, Some(port)) => Self::parse_address(kind, service_address(rest)?, port.parse().ok()),
            (_, None) => Self::parse_address(kind, rest, None),
        }
    }

    /// Reads the address of a TCP port or a ping.
    fn parse_address(
        kind: MonitorKind,
        text: &str,
        default_port: Option<u16>,
    ) -> Result<ParsedTarget, RequestError> {
        let (host, port) = parse_host_port(text)
            .ok_or_else(|| bad_target("the target's host or port is not valid"))?;
        match (kind, port.or(default_port)) {
            (MonitorKind::Tcp, Some(port)) => Ok(ParsedTarget::Tcp { host, port }),
            (MonitorKind::Tcp, None) => {
                Err(RequestError::new("the target has no port", "add one, as in example.org:22"))
            }
            (_, Some(_)) => Err(RequestError::new(
                format!("the target of {} has no port", kind.noun()),
                "leave out the port, or test it with a target such as tcp://example.org:22",
            )),
            (_, None) => Ok(ParsedTarget::Ping { host }),
        }
    }
}

/// Whether a host in its normal form can only be in a home's own network.
pub(crate) fn is_at_home(host: &str) -> bool {
    match host.parse() {
        Ok(ip) => !is_public(ip),
        Err(_) => is_home_name(host),
    }
}

/// Reads `HOST` or `HOST:PORT`. An IPv6 address needs brackets only before a port.
pub(crate) fn parse_host_port(text: &str) -> Option<(String, Option<u16>)> {
    let text = text.trim().trim_end_matches('/');
    if let Some(host) = parse_host(text) {
        return Some((host, None));
    }
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port > 0)?;
    Some((parse_host(host)?, Some(port)))
}

/// The normal form of a host: an IP address, or a name in lower-case ASCII.
pub(crate) fn parse_host(text: &str) -> Option<String> {
    if let Ok(ip) = text.parse::<IpAddr>() {
        return Some(ip.to_canonical().to_string());
    }
    match Host::parse(text.strip_suffix('.').unwrap_or(text)).ok()? {
        Host::Domain(name) => is_host(&name).then_some(name),
        Host::Ipv6(ip) => Some(ip.to_canonical().to_string()),
        // A URL reads 192.168.1 as 192.168.0.1, and 010 as 8. People mean neither.
        Host::Ipv4(_) => None,
    }
}

pub(crate) fn parse_record_type(text: &str) -> Result<RecordType, RequestError> {
    serde_json::from_value(text.trim().to_uppercase().into()).map_err(|_| {
        RequestError::new("the record type is not known", "give A, AAAA, CNAME, MX, NS or TXT")
    })
}

pub(crate) fn parse_server(text: &str) -> Result<(String, u16), RequestError> {
    let (host, port) = parse_host_port(text).ok_or_else(|| {
        RequestError::new(
            "the name server is not a valid address",
            "give one such as ns1.example.org or 192.168.1.2:5353",
        )
    })?;
    Ok((host, port.unwrap_or(DNS_PORT)))
}

/// A note for the owner if a target names a protocol of which only the port is tested.
pub fn port_only_note(typed: &str) -> Option<&'static str> {
    let (scheme, _) = split_scheme(&unwrap_pasted(typed));
    usual_port(&scheme?)?;
    Some("only its TCP port is tested, not its protocol, login or certificate")
}

/// The port of one of [`TCP_SERVICES`], which is empty if the protocol has no usual one.
fn usual_port(scheme: &str) -> Option<&'static str> {
    TCP_SERVICES.split(' ').find_map(|service| service.strip_prefix(scheme)?.strip_prefix(':'))
}

/// The host and port in a connection string such as `user:password@host:5432/database`.
fn service_address(text: &str) -> Result<&str, RequestError> {
    let (_, address, path) = split_authority(text);
    if path.contains('@') { Err(unclear_password()) } else { Ok(address) }
}

/// Reads `[SERVER/]NAME[?type=TYPE]`, as in RFC 4501.
fn parse_dns_query(text: &str) -> Result<ParsedTarget, RequestError> {
    let text = text.to_ascii_lowercase();
    let (path, record) = text.split_once("?type=").unzip();
    let path = path.unwrap_or(&text).trim_matches('/');
    let (server, name) = path.split_once('/').unzip();
    let name = parse_host(name.unwrap_or(path)).filter(|name| name.parse::<IpAddr>().is_err());
    let name = name.ok_or_else(|| {
        RequestError::new(
            "the target of a DNS query is the name to look up",
            "give one such as dns://example.org, or dns://192.168.1.2/example.org to ask that server",
        )
    })?;
    let record = record.map(parse_record_type).transpose()?;
    let server = server.map(parse_server).transpose()?;
    Ok(ParsedTarget::Dns { name, record, server })
}

/// Splits what follows `://` into the login, the host with its port, and the rest.
fn split_authority(text: &str) -> (&str, &str, &str) {
    let (authority, path) = text.split_at(text.find(['/', '?', '#']).unwrap_or(text.len()));
    let (login, address) = authority.rsplit_once('@').unwrap_or(("", authority));
    (login, address, path)
}

fn unclear_password() -> RequestError {
    RequestError::new(
        "it is not clear whether the part of the target before @ is a password",
        "in a password, write / as %2F, ? as %3F and # as %23; in a path, write @ as %40",
    )
}

fn bad_target(message: &str) -> RequestError {
    RequestError::new(message, EXAMPLES)
}

fn invalid_address() -> RequestError {
    bad_target("the target is not a valid address")
}

fn is_quote(character: char) -> bool {
    "\"'`<>“”„‘’«»".contains(character)
}

/// Removes what mails, chats and word processors put around an address, or into it.
fn unwrap_pasted(text: &str) -> String {
    let text = text.replace(is_invisible, "");
    let mut text = text.trim();
    while let Some(rest) = text.strip_prefix(is_quote)
        && let Some(inner) = rest.strip_suffix(is_quote)
    {
        text = inner.trim();
    }
    text.to_owned()
}

fn split_scheme(text: &str) -> (Option<String>, &str) {
    match text.split_once("://") {
        Some((scheme, rest)) if !scheme.contains(['/', '?', '#', ':']) => {
            (Some(scheme.to_ascii_lowercase()), rest.trim_start())
        }
        _ => (None, text),
    }
}

fn guess_kind(text: &str, previous: Option<MonitorKind>) -> MonitorKind {
    match (parse_host_port(text), previous) {
        (None, _) | (_, Some(MonitorKind::Http)) => MonitorKind::Http,
        // Only a browser's address bar adds a slash.
        _ if text.ends_with('/') => MonitorKind::Http,
        (Some((_, Some(_))), _) => MonitorKind::Tcp,
        (_, Some(kind)) if kind != MonitorKind::Job => kind,
        (Some((host, None)), _) if host.parse::<IpAddr>().is_ok() => MonitorKind::Ping,
        _ => MonitorKind::Http,
    }
}

fn parse_url(scheme: Option<&str>, rest: &str) -> Result<ParsedTarget, RequestError> {
    let (login, address, path) = split_authority(rest);
    if scheme.is_none()
        && !login.is_empty()
        && (!login.contains(':') || login.starts_with("mailto:"))
    {
        return Err(bad_target("the target looks like a mail address"));
    }
    // In `anna:12/34@example.org` the password would pass for a port and a path, and be published.
    // But nobody's login is an IP address or `nas.lan`, and a query often holds a mail address.
    let is_surely_host = parse_host_port(address).is_some_and(|(host, port)| {
        let is_device = host.parse::<IpAddr>().is_ok() || (host.contains('.') && is_at_home(&host));
        is_device || (port.is_none() && login.is_empty())
    });
    let before_values = match path.split_once('=') {
        Some((start, _)) if start.starts_with('/') && start.contains('?') => start,
        _ => path,
    };
    if !is_surely_host && before_values.replace("/@", "").contains('@') {
        return Err(unclear_password());
    }

    let (host, port) = parse_host_port(address).ok_or_else(invalid_address)?;
    if scheme.is_none() && matches!(host.as_str(), "http" | "https") {
        return Err(invalid_address());
    }
    // Like a browser, expect no TLS on a port that is not known for it.
    let scheme =
        scheme.unwrap_or(if matches!(port, None | Some(443 | 8443)) { "https" } else { "http" });
    let host = if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]") } else { host };
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    let mut url =
        Url::parse(&format!("{scheme}://{host}{port}{path}")).map_err(|_| invalid_address())?;
    url.set_fragment(None);
    if url.as_str().len() > URL_BYTES_MAX {
        return Err(RequestError::new(
            format!("the target is longer than {URL_BYTES_MAX} bytes"),
            "give a shorter address of the same service",
        ));
    }
    Ok(ParsedTarget::Http { url, login: (!login.is_empty()).then(|| login_header(login)) })
}

/// The header of HTTP's basic authentication for the `USER[:PASSWORD]` of a URL.
fn login_header(login: &str) -> String {
    let mut bytes = Vec::from_iter(percent_encoding::percent_decode_str(login));
    if !login.contains(':') {
        bytes.push(b':');
    }
    format!("Authorization: Basic {}", encode_base64(&bytes))
}

fn encode_base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::new();
    for chunk in bytes.chunks(3) {
        let [first, second, third] =
            [0_usize, 1, 2].map(|index| chunk.get(index).copied().map_or(0, usize::from));
        let bits = (first << 16) | (second << 8) | third;
        for index in 0..4 {
            let digit = char::from(DIGITS[(bits >> (18 - 6 * index)) & 63]);
            text.push(if index <= chunk.len() { digit } else { '=' });
        }
    }
    text
}

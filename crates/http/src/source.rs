//! Decides where an HTTP request comes from. The ports of the node, the store, the gateway and the
//! EVM all use this one check.
//!
//! The address of a connection says too little. A browser connects for any web site that it shows,
//! and a proxy on this machine connects for anybody in the world. Both show in the headers `Host`,
//! `Origin` and those that proxies add. A tunnel that passes bytes on unchanged cannot be told from
//! a local client.

use std::net::{IpAddr, SocketAddr};

use hyper::Method;
use hyper::header::{AUTHORIZATION, HOST, HeaderName, ORIGIN, USER_AGENT};
use hyper::http::request::Parts;

/// Endings of names that no stranger can point at a board: the reserved ones, and those that
/// routers give. `.box` and `.arpa` as a whole are missing, since strangers own names there.
/// The file is a link to the core's, since programs should not have to build the core.
const LOCAL_DOMAIN_SUFFIXES: &str = include_str!("home_domains.txt");
/// Headers that proxies add, beside those that begin with `x-forwarded-`.
const PROXY_HEADERS: [&str; 5] =
    ["forwarded", "via", "x-real-ip", "cf-connecting-ip", "true-client-ip"];

/// What the headers of a request say about its sender.
#[derive(Debug, Clone, Copy)]
pub struct RequestSender<'a>(&'a Parts);

impl<'a> RequestSender<'a> {
    /// Wraps the head of a request.
    pub fn new(head: &'a Parts) -> RequestSender<'a> {
        RequestSender(head)
    }

    /// Whether the request comes from a program on this machine, and not through a proxy. `peer` is
    /// the remote address of the connection.
    pub fn is_local(self, peer: IpAddr) -> bool {
        peer.to_canonical().is_loopback()
            && !self.is_forwarded()
            && self.host().is_none_or(is_local_host)
    }

    /// Whether a proxy has passed the request on.
    pub fn is_forwarded(self) -> bool {
        let names = &mut self.0.headers.keys().map(HeaderName::as_str);
        names.any(|name| name.starts_with("x-forwarded-") || PROXY_HEADERS.contains(&name))
    }

    /// The client that the nearest proxy names. Entries before the last one may come from the
    /// client itself.
    pub fn forwarded_for(self) -> Option<IpAddr> {
        let listed = self.last_header("x-forwarded-for").or_else(|| self.last_header("x-real-ip"));
        let client = match listed {
            Some(list) => list.rsplit(',').next()?,
            None => {
                let last_entry = self.last_header("forwarded")?.rsplit(',').next()?;
                last_entry.split(';').find_map(|pair| pair.trim().strip_prefix("for="))?
            }
        };
        let client = client.trim().trim_matches('"');
        let with_port = client.parse::<SocketAddr>().map(|address| address.ip());
        with_port.or_else(|_| client.trim_matches(['[', ']']).parse()).ok()
    }

    /// Whether the request is for one of these names, or for a name that no stranger can own. A
    /// foreign site can point its own name at a board, and its scripts could then read the answers.
    pub fn has_trusted_host(self, names: &[String]) -> bool {
        // Browsers always send `Host`; the health checks of some proxies do not.
        let Some(name) = self.host().map(host_name) else { return true };
        if name.parse::<IpAddr>().is_ok() {
            return true;
        }
        let is_home =
            !name.contains('.') || LOCAL_DOMAIN_SUFFIXES.lines().any(|end| name.ends_with(end));
        is_dns_name(&name) && (is_home || names.contains(&name))
    }

    /// Whether the request is for the host of one of these origins, such as
    /// `https://rpc.example.org`.
    pub fn host_matches_any_origin(self, origins: &[String]) -> bool {
        let host = self.header("x-forwarded-host").or(self.host()).map(host_name);
        origins
            .iter()
            .filter_map(|origin| strip_scheme(origin))
            .any(|site| Some(host_name(site)) == host)
    }

    /// Whether the request has no `Origin`, or comes from the page that this port serves, perhaps
    /// under one of these names.
    pub fn is_same_origin(self, names: &[String]) -> bool {
        let Some(origin) = self.origin() else { return true };
        let Some(site) = strip_scheme(origin) else { return false };
        // A reverse proxy may put its own `Host` in.
        self.host().is_some_and(|host| site.eq_ignore_ascii_case(host))
            || names.contains(&host_name(site))
    }

    /// Whether a browser sends the request for a web site that is not among these origins.
    pub fn is_foreign_site(self, origins: &[String]) -> bool {
        match self.origin() {
            Some(origin) => !origins.iter().any(|allowed| allowed.eq_ignore_ascii_case(origin)),
            // A browser names no origin in a GET to the site's own name, which its owner can point
            // at us.
            None => {
                let agent = self.header(USER_AGENT.as_str());
                self.0.method == Method::GET
                    && agent.is_some_and(|agent| agent.starts_with("Mozilla/"))
            }
        }
    }

    /// The token in the header `Authorization: Bearer TOKEN`.
    pub fn bearer_token(self) -> Option<&'a str> {
        let (scheme, token) = self.header(AUTHORIZATION.as_str())?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then_some(token)
    }

    fn origin(self) -> Option<&'a str> {
        self.header(ORIGIN.as_str())
    }

    /// The host that the request names, in `Host` or in HTTP/2's `:authority`.
    fn host(self) -> Option<&'a str> {
        self.header(HOST.as_str()).or(self.0.uri.authority().map(|authority| authority.as_str()))
    }

    /// The value of a header. One that is not text becomes `?`, which matches no name.
    fn header(self, name: &str) -> Option<&'a str> {
        self.0.headers.get(name).map(|header| header.to_str().unwrap_or("?"))
    }

    /// The last value of a header that may be repeated. `None` also if that value is not text.
    fn last_header(self, name: &str) -> Option<&'a str> {
        let value = self.0.headers.get_all(name).iter().next_back()?;
        value.to_str().ok()
    }
}

/// Whether a client that has dialled loopback could name this host. Some versions of gRPC send a
/// label of their own, such as `etcd-endpoints` or `#initially=[127.0.0.1:2379]`. Nobody outside
/// can ask under such a name.
fn is_local_host(host: &str) -> bool {
    let name = host_name(host);
    match name.parse::<IpAddr>() {
        Ok(ip) => ip.to_canonical().is_loopback() || ip.is_unspecified(),
        Err(_) if name.ends_with(".localhost") || name == "localhost.localdomain" => true,
        Err(_) => !name.contains('.') || !is_dns_name(&name),
    }
}

fn is_dns_name(name: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

fn strip_scheme(origin: &str) -> Option<&str> {
    origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"))
}

/// A host without its port, brackets and last dot.
fn host_name(host: &str) -> String {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    name.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use hyper::Request;

    use super::*;

    fn head(uri: &str, headers: &[(&str, &str)]) -> Parts {
        let request = headers.iter().fold(Request::post(uri), |it, (k, v)| it.header(*k, *v));
        request.body(()).unwrap().into_parts().0
    }

    fn is_local(uri: &str, headers: &[(&str, &str)]) -> bool {
        RequestSender::new(&head(uri, headers)).is_local(Ipv4Addr::LOCALHOST.into())
    }

    #[test]
    fn client_on_loopback_is_local_under_each_name_that_etcd_clients_send() {
        for host in [
            "localhost:2379",
            "127.0.0.1:2379",
            "[::1]:2379",
            "0.0.0.0:2379",
            "anna:2379",
            "etcd-endpoints",
            "#initially=[127.0.0.1:2379]",
            "127.0.0.1%3A2379",
        ] {
            assert!(is_local("/", &[("host", host)]), "{host}");
        }
        assert!(is_local("http://localhost:2379/", &[]) && is_local("/", &[]));
        assert!(!RequestSender::new(&head("/", &[])).is_local("192.168.1.2".parse().unwrap()));
    }

    #[test]
    fn request_through_a_proxy_is_not_local() {
        for host in ["kv.example.org", "anna.local:80", "192.168.1.2", "127.0.0.1.example.org"] {
            assert!(!is_local("/", &[("host", host)]), "{host}");
            assert!(!is_local(&format!("http://{host}/"), &[]), "{host} in HTTP/2");
        }
        for name in PROXY_HEADERS.into_iter().chain(["X-Forwarded-For", "x-forwarded-proto"]) {
            assert!(!is_local("/", &[("host", "localhost"), (name, "127.0.0.1")]), "{name}");
        }
    }

    #[test]
    fn forwarded_client_is_the_one_that_the_nearest_proxy_names() {
        for (header, client) in [
            (("x-forwarded-for", "10.0.0.1, 203.0.113.9"), Some("203.0.113.9")),
            (
                ("forwarded", "for=10.0.0.1, proto=http;for=\"[2001:db8::1]:80\""),
                Some("2001:db8::1"),
            ),
            (("via", "1.1 proxy"), None),
        ] {
            let found = RequestSender::new(&head("/", &[header])).forwarded_for();
            assert_eq!(found, client.map(|it| it.parse().unwrap()));
        }
    }

    #[test]
    fn host_is_ours_unless_a_stranger_could_own_its_name() {
        let names = ["node.example.org".to_owned()];
        let is_own =
            |host| RequestSender::new(&head("/", &[("host", host)])).has_trusted_host(&names);
        for host in ["Anna.Local.:80", "anna", "10.0.0.2:80", "[::1]:80", "[::1]", &names[0]] {
            assert!(is_own(host), "{host}");
        }
        for host in [
            "anna.fritz.box",
            "Anna.lan:8080",
            "anna.home",
            "anna.speedport.ip",
            "anna.station",
            "anna.attlocal.net",
        ] {
            assert!(is_own(host), "{host}");
        }
        for host in ["evil.box", "anna.notfritz.box", "anna.lan.example", "a.8.b.d.0.ip6.arpa"] {
            assert!(!is_own(host), "{host}");
        }
        for host in
            ["", "evil.example", "anna.local.evil.example", "10.0.0.2.evil.example", "a.b/.local"]
        {
            assert!(!is_own(host), "{host}");
        }
    }
}

//! HTTP requests to the router, and the URLs that they may go to.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use smol::future::FutureExt;
use smol::io::AsyncWriteExt;
use smol::{Async, Timer};

use super::http_message::{encode_request, read_response};
use crate::net::tcp::begin_connecting;

/// The time limit of one request, from connecting to the last byte.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Descriptions have a few kilobytes, and answers to actions less than one.
pub(crate) const ANSWER_BYTES_MAX: usize = 64 * 1024;
const PATH_BYTES_MAX: usize = 256;

/// A URL at the gateway. There is no way to make one that leads elsewhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GatewayUrl {
    server: SocketAddr,
    /// Begins with `/`, and has no character that could end the first line of a request.
    path: String,
}

/// The router's response to a request.
pub(crate) struct GatewayResponse {
    pub status: u16,
    pub body: String,
}

impl GatewayUrl {
    /// Takes the port and the path of an `http://` URL, and puts the gateway in place of its host.
    /// Routers name themselves by another of their addresses, by an old one, or by a name.
    pub(crate) fn parse(text: &str, gateway: IpAddr) -> Option<GatewayUrl> {
        let (scheme, rest) = text.split_once("://")?;
        if !scheme.eq_ignore_ascii_case("http") {
            return None;
        }
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let port = match host.split_once(':') {
            Some((_, port)) => port.parse().ok()?,
            None => 80,
        };
        GatewayUrl::new(SocketAddr::new(gateway, port), format!("/{path}"))
    }

    /// Resolves a reference that was found in the document at this URL.
    pub(crate) fn join(&self, reference: &str) -> Option<GatewayUrl> {
        if reference.contains("://") {
            return GatewayUrl::parse(reference, self.ip());
        }
        let (folder, _) = self.path.rsplit_once('/')?;
        let is_relative = !reference.starts_with('/');
        let path = if is_relative { format!("{folder}/{reference}") } else { reference.to_owned() };
        GatewayUrl::new(self.server, path)
    }

    /// The gateway's address.
    pub(crate) fn ip(&self) -> IpAddr {
        self.server.ip()
    }

    /// Sends a GET for this URL from our address `local`.
    pub(crate) async fn get(&self, local: IpAddr) -> Option<GatewayResponse> {
        self.send(local, &[], None).await
    }

    /// Calls an action of SOAP.
    pub(crate) async fn post(
        &self,
        local: IpAddr,
        action: &str,
        body: &str,
    ) -> Option<GatewayResponse> {
        let headers = [
            ("Content-Type", "text/xml; charset=\"utf-8\""),
            ("SOAPAction", &format!("\"{action}\"")),
            ("Content-Length", &body.len().to_string()),
        ];
        self.send(local, &headers, Some(body.as_bytes())).await
    }

    fn new(server: SocketAddr, path: String) -> Option<GatewayUrl> {
        let is_plain =
            path.len() <= PATH_BYTES_MAX && path.bytes().all(|byte| byte.is_ascii_graphic());
        is_plain.then_some(GatewayUrl { server, path })
    }

    async fn send(
        &self,
        local: IpAddr,
        headers: &[(&str, &str)],
        body: Option<&[u8]>,
    ) -> Option<GatewayResponse> {
        let host = self.server.to_string();
        let headers = [&[("Host", host.as_str()), ("Connection", "close")], headers].concat();
        let exchange = async {
            let mut stream = connect(local, self.server).await.ok()?;
            stream.write_all(&encode_request(&self.path, &headers, body)).await.ok()?;
            read_response(stream, ANSWER_BYTES_MAX).await
        };
        let (status, body) = with_timeout(REQUEST_TIMEOUT, exchange).await?;
        // All that we read is ASCII, but the router's name may be in any encoding.
        Some(GatewayResponse { status, body: String::from_utf8_lossy(&body).into_owned() })
    }
}

/// Runs `work`, and returns `None` if it takes longer than `time`.
pub(crate) async fn with_timeout<T>(
    time: Duration,
    work: impl Future<Output = Option<T>>,
) -> Option<T> {
    let expired = async {
        Timer::after(time).await;
        None
    };
    expired.or(work).await
}

/// Connects from the address `local`. Routers forward a port only to the address that asks for it,
/// and a machine may have several.
async fn connect(local: IpAddr, server: SocketAddr) -> io::Result<Async<TcpStream>> {
    let socket = begin_connecting(Some(SocketAddr::new(local, 0)), server.into())?;
    // The first write waits for the connection, and fails if that does.
    Async::new_nonblocking(TcpStream::from(socket))
}

//! One request of HTTP to the router, and the URLs that may be asked.
//!
//! The request is written here and not by hyper, which changes the case of headers: some routers know `SOAPAction` only as it is
//! spelled here.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use httparse::Status;
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType};
use smol::future::FutureExt;
use smol::io::{AsyncReadExt, AsyncWriteExt};
use smol::{Async, Timer};

/// For one request, from connecting to the last byte.
const REQUEST_TIME: Duration = Duration::from_secs(3);
/// Descriptions have a few kilobytes, and answers to actions less than one.
pub const ANSWER_BYTES_MAX: usize = 64 * 1024;
pub const HEADERS_MAX: usize = 32;
const PATH_BYTES_MAX: usize = 256;

/// A URL at the gateway. There is no way to make one that leads elsewhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Url {
    server: SocketAddr,
    /// It begins with `/`, and has nothing that could end the first line of a request.
    path: String,
}

/// What a server has answered.
pub struct Answer {
    pub status: u16,
    pub body: String,
}

impl Url {
    /// Nothing unless the text is `http://` and the gateway's address. A name could lead anywhere.
    pub fn parse(text: &str, gateway: IpAddr) -> Option<Url> {
        let (_, rest) = text.split_once("://").filter(|it| it.0.eq_ignore_ascii_case("http"))?;
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let server = host.parse().or_else(|_| host.parse().map(|ip| SocketAddr::new(ip, 80)));
        Url::new(server.ok().filter(|server| server.ip() == gateway)?, format!("/{path}"))
    }

    /// The URL that a reference means in a document with this URL.
    pub fn join(&self, reference: &str) -> Option<Url> {
        if reference.contains("://") {
            return Url::parse(reference, self.ip());
        }
        let (folder, _) = self.path.rsplit_once('/')?;
        let is_relative = !reference.starts_with('/');
        let path = if is_relative { format!("{folder}/{reference}") } else { reference.to_owned() };
        Url::new(self.server, path)
    }

    /// The gateway's address.
    pub fn ip(&self) -> IpAddr {
        self.server.ip()
    }

    /// Fetches it, from our address `local`.
    pub async fn get(&self, local: IpAddr) -> Option<Answer> {
        self.ask(local, "GET", "\r\n").await
    }

    /// Calls an action of SOAP.
    pub async fn post(&self, local: IpAddr, action: &str, body: &str) -> Option<Answer> {
        let rest = format!(
            "Content-Type: text/xml; charset=\"utf-8\"\r\nSOAPAction: \"{action}\"\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.ask(local, "POST", &rest).await
    }

    fn new(server: SocketAddr, path: String) -> Option<Url> {
        let is_plain = path.len() <= PATH_BYTES_MAX && path.bytes().all(|it| it.is_ascii_graphic());
        is_plain.then_some(Url { server, path })
    }

    /// `rest` follows the headers that all requests have.
    async fn ask(&self, local: IpAddr, method: &str, rest: &str) -> Option<Answer> {
        let Url { server, path } = self;
        let request =
            format!("{method} {path} HTTP/1.1\r\nHost: {server}\r\nConnection: close\r\n{rest}");
        let exchange = async {
            let mut stream = connect(local, *server).await.ok()?;
            stream.write_all(request.as_bytes()).await.ok()?;
            let (mut bytes, mut piece) = (Vec::new(), [0; 4_096]);
            loop {
                let length = stream.read(&mut piece).await.ok()?;
                bytes.extend_from_slice(&piece[..length]);
                if bytes.len() > ANSWER_BYTES_MAX {
                    return None;
                }
                // Not every router closes the connection after its answer.
                let answer = parse(&bytes, length == 0);
                if answer.is_some() || length == 0 {
                    return answer;
                }
            }
        };
        within(REQUEST_TIME, exchange).await
    }
}

/// Gives up some work after a time.
pub async fn within<T>(time: Duration, work: impl Future<Output = Option<T>>) -> Option<T> {
    let late = async {
        Timer::after(time).await;
        None
    };
    late.or(work).await
}

/// The value of a header, whose name may have any case.
pub fn header<'a>(answer: &httparse::Response<'_, 'a>, name: &str) -> Option<&'a str> {
    let found = answer.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
    std::str::from_utf8(found.value).ok().map(str::trim)
}

/// Routers forward a port only to the address that asks for it, and a machine may have several.
async fn connect(local: IpAddr, server: SocketAddr) -> io::Result<Async<TcpStream>> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)?;
    net::bind(&socket, &SocketAddr::new(local, 0))?;
    match net::connect(&socket, &server) {
        // The first write waits for the connection, and fails if that does.
        Ok(()) | Err(Errno::INPROGRESS) => Async::new_nonblocking(TcpStream::from(socket)),
        Err(error) => Err(error.into()),
    }
}

/// Nothing unless the bytes are a whole answer.
fn parse(bytes: &[u8], is_closed: bool) -> Option<Answer> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let Status::Complete(start) = head.parse(bytes).ok()? else { return None };
    let rest = &bytes[start..];
    let body = match (header(&head, "transfer-encoding"), header(&head, "content-length")) {
        (Some(coding), _) if coding.eq_ignore_ascii_case("chunked") => join_chunks(rest)?,
        (_, Some(length)) => rest.get(..length.parse().ok()?)?.to_vec(),
        (_, None) => is_closed.then(|| rest.to_vec())?,
    };
    // All that we read is ASCII, but the router's name may be in any encoding.
    Some(Answer { status: head.code?, body: String::from_utf8_lossy(&body).into_owned() })
}

fn join_chunks(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let Status::Complete((start, size)) = httparse::parse_chunk_size(rest).ok()? else {
            return None;
        };
        if size == 0 {
            return Some(body);
        }
        let (chunk, after) = rest[start..].split_at_checked(size.try_into().ok()?)?;
        body.extend_from_slice(chunk);
        rest = after.strip_prefix(b"\r\n")?;
    }
}

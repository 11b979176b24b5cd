//! Connects commands to a node's socket or port. Each request blocks until it is answered.

use std::fmt;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use hyper::body::Bytes;
use hyper::http::request::Builder;
use hyper::{Method, Request};
use hypernode_http::client::fetch;
use hypernode_http::timeout;
use rustix::net::sockopt::{self, Timeout};
use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use rustix::process::Pid;
use smol::Async;
use smol::io::{AsyncRead, AsyncWrite};

/// The longest answer that a command reads. 512 headers take 0.5 MiB.
pub const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The default time limit of a whole request.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// What the node answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The HTTP status code.
    pub status: u16,
    pub body: Vec<u8>,
}

/// Why a request to a node got no answer.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The socket does not exist, or nobody listens on it.
    #[error("no node answers there")]
    NotRunning,
    /// This user may not open the socket.
    #[error("the node's socket is not for this user")]
    Permission,
    /// No answer in time, which is ten seconds for most requests.
    #[error("the node did not answer in time")]
    Timeout,
    /// The answer is longer than 16 MiB.
    #[error("the node's answer is longer than 16 MiB")]
    TooLong,
    /// The answer is not HTTP, or is cut off.
    #[error("what answers there is not a node")]
    Malformed,
    #[error("{0}")]
    Io(io::Error),
}

/// Sends a GET to a node's socket.
pub fn get(socket: &Path, path: &str) -> Result<Answer, ClientError> {
    send_request(socket, path, None, None, DEFAULT_TIMEOUT)
}

/// Sends a POST to a node's socket. Requests with the same idempotency `key` take effect once.
pub fn post(
    socket: &Path,
    path: &str,
    key: Option<&str>,
    body: &[u8],
) -> Result<Answer, ClientError> {
    send_request(socket, path, key, Some(body), DEFAULT_TIMEOUT)
}

/// Sends a GET, or a POST if there is a body, and waits at most `time` for the answer.
#[allow(clippy::disallowed_methods, reason = "a deadline is kept by a clock")]
pub fn send_request(
    socket: &Path,
    path: &str,
    key: Option<&str>,
    body: Option<&[u8]>,
    time: Duration,
) -> Result<Answer, ClientError> {
    let deadline = Instant::now() + time;
    let stream = Async::new(connect(socket, time)?)?;
    exchange(stream, Request::builder().header("host", "hypernode"), path, key, body, deadline)
}

/// Follows server-sent events on a node's socket, and passes the data of each to `handle` until that
/// returns a value. `None` if the node has no such stream. Fails if the stream ends, or is silent for
/// `silence_max`.
pub fn follow_events<T>(
    socket: &Path,
    path: &str,
    silence_max: Duration,
    mut handle: impl FnMut(&str) -> Option<T>,
) -> Result<Option<T>, ClientError> {
    // With hyper, each event would also wake the thread of smol's reactor. That doubles the cost of
    // a process that does nothing else all day.
    let mut stream = connect(socket, silence_max)?;
    stream.set_read_timeout(Some(silence_max))?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nhost: hypernode\r\n\r\n").as_bytes())?;

    let mut lines = BufReader::new(stream).lines();
    let status_line = lines.next().transpose()?.unwrap_or_default();
    match status_line.split(' ').nth(1) {
        Some("200") => {}
        Some("404") => return Ok(None),
        Some(_) | None => return Err(ClientError::Malformed),
    }

    for line in lines {
        if let Some(value) = line?.strip_prefix("data: ").and_then(&mut handle) {
            return Ok(Some(value));
        }
    }
    Err(ClientError::NotRunning)
}

/// The HTTP port of a node.
#[derive(Clone)]
pub struct RemoteNode {
    /// The host of the URL, with its port if the URL has one.
    pub host: String,
    pub token: Option<String>,
}

impl RemoteNode {
    /// The address to connect to, as `HOST:PORT`. The default port is 80.
    pub fn host_and_port(&self) -> String {
        let has_port = self.host.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
        if has_port { self.host.clone() } else { format!("{}:80", self.host) }
    }

    /// Sends a GET, or a POST if there is a body, and waits at most `time` for the answer.
    #[allow(clippy::disallowed_methods, reason = "a deadline is kept by a clock")]
    pub fn send_request(
        &self,
        path: &str,
        key: Option<&str>,
        body: Option<&[u8]>,
        time: Duration,
    ) -> Result<Answer, ClientError> {
        let deadline = Instant::now() + time;
        let mut stream = Err(ErrorKind::NotFound.into());
        for address in self.host_and_port().to_socket_addrs().map_err(ClientError::Io)? {
            stream = TcpStream::connect_timeout(&address, DEFAULT_TIMEOUT / 2);
            if stream.is_ok() {
                break;
            }
        }

        let mut request = Request::builder().header("host", &self.host);
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        exchange(Async::new(stream?)?, request, path, key, body, deadline)
    }
}

impl fmt::Debug for RemoteNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.host)
    }
}

#[allow(clippy::disallowed_methods, reason = "a deadline is kept by a clock")]
fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    mut request: Builder,
    path: &str,
    key: Option<&str>,
    body: Option<&[u8]>,
    deadline: Instant,
) -> Result<Answer, ClientError> {
    if let Some(key) = key {
        request = request.header("idempotency-key", key);
    }
    let method = if body.is_some() { Method::POST } else { Method::GET };
    let body = Bytes::copy_from_slice(body.unwrap_or_default());
    let request = request.method(method).uri(path).header("content-length", body.len());
    let request = request.header("connection", "close").body(body).map_err(io::Error::other)?;

    let time_left = deadline.saturating_duration_since(Instant::now());
    let fetched = smol::block_on(timeout(time_left, fetch(stream, request, ANSWER_BYTES_MAX)));
    match fetched.ok_or(ClientError::Timeout)? {
        Ok((status, body)) => Ok(Answer { status: status.as_u16(), body: body.into() }),
        Err(error) if error.kind() == ErrorKind::FileTooLarge => Err(ClientError::TooLong),
        Err(error) if error.kind() == ErrorKind::InvalidData => Err(ClientError::Malformed),
        Err(error) => Err(error.into()),
    }
}

/// The process that answers on a socket.
pub fn server_pid(socket: &Path) -> Result<Pid, ClientError> {
    let peer = sockopt::socket_peercred(connect(socket, DEFAULT_TIMEOUT)?);
    Ok(peer.map_err(io::Error::from)?.pid)
}

/// Connects with a time limit, since a node that hangs would never accept the connection.
fn connect(socket: &Path, time: Duration) -> io::Result<UnixStream> {
    let address = SocketAddrUnix::new(socket)?;
    let flags = SocketFlags::CLOEXEC;
    let stream = net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    sockopt::set_socket_timeout(&stream, Timeout::Send, Some(time))?;
    net::connect(&stream, &address)?;
    Ok(UnixStream::from(stream))
}

impl From<io::Error> for ClientError {
    fn from(error: io::Error) -> ClientError {
        match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => ClientError::NotRunning,
            ErrorKind::PermissionDenied => ClientError::Permission,
            ErrorKind::WouldBlock | ErrorKind::TimedOut => ClientError::Timeout,
            _ => ClientError::Io(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_to_a_hanging_node_times_out() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("api.sock");
        let socket = net::socket(AddressFamily::UNIX, SocketType::STREAM, None).expect("one more");
        let address = SocketAddrUnix::new(&path).expect("it is short");
        net::bind(&socket, &address).expect("the directory is ours");
        net::listen(&socket, 1).expect("it is bound");
        // First nobody answers, then the queue is full and nothing even connects: each must end.
        for _ in 0..4 {
            let asked = send_request(&path, "/health", None, None, Duration::from_millis(20));
            assert!(matches!(asked, Err(ClientError::Timeout)), "{asked:?}");
        }
    }

    #[test]
    fn absent_node_is_reported_as_not_running() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("api.sock");
        assert!(matches!(get(&path, "/health"), Err(ClientError::NotRunning)));
        drop(std::os::unix::net::UnixListener::bind(&path));
        assert!(matches!(get(&path, "/health"), Err(ClientError::NotRunning)));
    }
}

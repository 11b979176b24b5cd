//! The asynchronous HTTP/1 client of programs, over a Unix socket or TCP. Each request has a
//! connection of its own, and its answer can be read as a stream.

use std::fmt::{self, Display};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Body, Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::http::request::Builder;
use hyper::{Response, StatusCode};
use hypernode_http::{client, read_body, timeout};
use hypernode_spaces::error::Error;
use smol::io::{AsyncRead, AsyncWrite};
use smol::net::TcpStream;
use smol::net::unix::{UnixListener, UnixStream};

/// The longest answer that is read whole.
pub const ANSWER_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The size of each of the two buffers of [`Server::ask_streaming`].
pub const STREAMING_BUFFER_BYTES: usize = 16 * 1024;
/// The socket on which a program answers, in the directory of its space.
const SOCKET_FILE: &str = "socket";

/// The address of an HTTP server.
#[derive(Clone, PartialEq, Eq)]
pub enum Server {
    /// The path of a Unix socket.
    Socket(PathBuf),
    /// The program that runs the space in this directory.
    Space(PathBuf),
    /// A TCP port as `HOST:PORT`, and the bearer token to send to it.
    Tcp(String, Option<String>),
}

impl Server {
    /// Sends a request, and passes the response to `read` while the connection is open.
    pub async fn ask<T>(
        &self,
        (request, body): (Builder, Bytes),
        read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.exchange(&http1::Builder::new(), (request, Full::new(body)), read).await
    }

    /// Like [`Server::ask`], with a body that is passed on in small pieces as it arrives.
    pub async fn ask_streaming<T>(
        &self,
        request: (Builder, Incoming),
        read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.exchange(http1::Builder::new().max_buf_size(STREAMING_BUFFER_BYTES), request, read)
            .await
    }

    async fn exchange<T>(
        &self,
        http: &http1::Builder,
        (request, body): (
            Builder,
            impl Body<Data = Bytes, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + 'static,
        ),
        read: impl AsyncFnOnce(Response<Incoming>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let stream =
            self.connect().await.map_err(|error| unavailable(format_args!("{self}: {error}")))?;
        let request = match self {
            Server::Tcp(host, Some(token)) => {
                request.header("host", host).header("authorization", format!("Bearer {token}"))
            }
            Server::Tcp(host, None) => request.header("host", host),
            Server::Socket(_) | Server::Space(_) => request.header("host", "localhost"),
        };
        let request = request.body(body).map_err(unavailable)?;
        client::exchange(stream, http, request, read).await.map_err(unavailable)?
    }

    /// Sends a request, and returns the status and the whole body of the response.
    pub async fn fetch(&self, request: (Builder, Bytes)) -> Result<(StatusCode, Bytes), Error> {
        self.ask(request, async |response| Ok((response.status(), whole(response).await?))).await
    }

    /// Whether the server accepts a connection.
    pub async fn answers(&self) -> bool {
        self.connect().await.is_ok()
    }

    async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        Ok(match self {
            Server::Socket(path) => Box::new(UnixStream::connect(path).await?),
            Server::Space(dir) => {
                let dir = File::open(dir)?;
                Box::new(UnixStream::connect(short_socket_path(&dir)).await?)
            }
            Server::Tcp(host, _) => {
                let stream = TcpStream::connect(host).await?;
                stream.set_nodelay(true)?;
                Box::new(stream)
            }
        })
    }
}

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

impl Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Server::Socket(path) | Server::Space(path) => path.display().fmt(f),
            Server::Tcp(host, _) => write!(f, "http://{host}"),
        }
    }
}

/// Leaves out the token, which is a secret.
impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

/// Listens on the socket to which [`Server::Space`] connects. The caller must have opened the
/// space, whose lock ensures that no other process listens there.
pub fn listen_in(dir: &Path) -> io::Result<UnixListener> {
    // An earlier run may or may not have left a socket behind.
    let _ = std::fs::remove_file(dir.join(SOCKET_FILE));
    UnixListener::bind(short_socket_path(&File::open(dir)?))
}

/// A short path to the socket in a directory. The real path could exceed the 107 bytes that a
/// socket's address allows.
fn short_socket_path(dir: &File) -> String {
    format!("/proc/self/fd/{}/{SOCKET_FILE}", dir.as_raw_fd())
}

/// Reads the whole body of a response, up to [`ANSWER_BYTES_MAX`].
pub async fn whole(response: Response<Incoming>) -> Result<Bytes, Error> {
    read_body(response.into_body(), ANSWER_BYTES_MAX).await.map_err(unavailable)
}

/// Runs `work`, and fails with [`Error::Unavailable`] if it takes longer than `time`.
pub async fn within<T>(
    time: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    match timeout(time, work).await {
        Some(result) => result,
        None => Err(unavailable(format_args!("no answer within {} s", time.as_secs()))),
    }
}

pub(crate) fn unavailable(why: impl Display) -> Error {
    Error::Unavailable(why.to_string())
}

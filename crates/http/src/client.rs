//! Sends one HTTP/1 request with hyper's client. The caller brings the connection.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};

use http_body_util::Full;
use hyper::body::{Body, Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::{Request, Response, StatusCode};
use smol::future::FutureExt;
use smol::io::{AsyncRead, AsyncWrite};
use smol_hyper::rt::FuturesIo;

use crate::read_body;

/// Sends a request, and passes the response to `read` while the connection is open.
pub async fn exchange<T>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    http: &http1::Builder,
    request: Request<impl Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + 'static>,
    read: impl AsyncFnOnce(Response<Incoming>) -> T,
) -> hyper::Result<T> {
    let (mut sender, connection) = http.handshake(FuturesIo::new(stream)).await?;

    let exchange = async {
        let response = sender.send_request(request).await?;
        Ok(read(response).await)
    };
    let connection = async {
        // An error of the connection also fails the exchange, which reports it.
        let _ = connection.await;
        smol::future::pending().await
    };
    exchange.or(connection).await
}

/// Sends a request, and returns the status and the whole body of the response. Fails with
/// [`ErrorKind::FileTooLarge`] beyond `bytes_max`, and with [`ErrorKind::InvalidData`] if the
/// response is cut off or is not HTTP.
pub async fn fetch(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Bytes>,
    bytes_max: usize,
) -> io::Result<(StatusCode, Bytes)> {
    let read = async |response: Response<Incoming>| {
        let status = response.status();
        match read_body(response.into_body(), bytes_max).await {
            Ok(body) => Ok((status, body)),
            Err(error) if error.kind() == ErrorKind::FileTooLarge => Err(error),
            Err(error) => Err(io::Error::new(ErrorKind::InvalidData, error)),
        }
    };

    let stream = IgnoreWriteErrors(stream);
    let http = http1::Builder::new();
    exchange(stream, &http, request.map(Full::new), read).await.map_err(|error| {
        match error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
            Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
            None => io::Error::new(ErrorKind::InvalidData, error),
        }
    })?
}

/// A server that refuses a request closes without reading its body. hyper would report the failed
/// write, and not the response that says why. A connection that is really lost fails the read too.
struct IgnoreWriteErrors<S>(S);

impl<S: AsyncRead + Unpin> AsyncRead for IgnoreWriteErrors<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for IgnoreWriteErrors<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes).map(|written| written.or(Ok(bytes.len())))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_close(context)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Shutdown;

    use smol::future::zip;
    use smol::io::AsyncWriteExt;
    use smol::net::unix::UnixStream;

    use super::*;

    /// Posts to a server that takes no byte of the request, and sends `response`.
    fn post_unread(response: &str) -> Result<(u16, Bytes), ErrorKind> {
        let (client, mut server) = UnixStream::pair().unwrap();
        server.shutdown(Shutdown::Read).unwrap();
        let request = Request::post("/").body(Bytes::from("text")).unwrap();
        let answer = async move { server.write_all(response.as_bytes()).await };

        let (fetched, _) = smol::block_on(zip(fetch(client, request, 4), answer));
        fetched.map(|(status, body)| (status.as_u16(), body)).map_err(|error| error.kind())
    }

    #[test]
    fn refusal_is_read_although_the_request_could_not_be_sent() {
        let refusal = "HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\n\r\nno";
        assert_eq!(post_unread(refusal), Ok((401, Bytes::from("no"))));
    }

    #[test]
    fn response_that_is_cut_off_or_not_http_is_invalid() {
        for response in [
            "",
            "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok",
            "HTTP/1.1 2\r\nContent-Length: 0\r\n\r\n",
            "SSH-2.0-OpenSSH\r\n",
        ] {
            assert_eq!(post_unread(response), Err(ErrorKind::InvalidData), "{response:?}");
        }
    }

    #[test]
    fn response_beyond_the_limit_is_too_large() {
        let response = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello";
        assert_eq!(post_unread(response), Err(ErrorKind::FileTooLarge));
    }
}

//! The HTTP client for one request and its whole response. The caller brings the connection.
//!
//! It does not use hyper, for two reasons. Commands block on their socket, and start no reactor.
//! And hyper changes the case of headers, while some routers know only the spelling `SOAPAction`.

use std::io::{self, ErrorKind};

use httparse::Status;

/// The most headers in a response.
pub const HEADERS_MAX: usize = 100;

/// How a server marks the end of its response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    /// As a node does: it speaks HTTP/1.1, sends exactly `Content-Length` bytes, and closes.
    Exact,
    /// By length, chunks or closing. The connection may stay open, as with some routers.
    Any,
}

/// Encodes a request, which is a POST if it has a body and otherwise a GET.
pub fn encode_request(path: &str, headers: &[(&str, &str)], body: Option<&[u8]>) -> Vec<u8> {
    let method = if body.is_some() { "POST" } else { "GET" };
    let mut head = format!("{method} {path} HTTP/1.1\r\n");
    head.extend(headers.iter().flat_map(|(name, value)| [*name, ": ", value, "\r\n"]));
    [head.as_bytes(), b"\r\n", body.unwrap_or_default()].concat()
}

/// Reads a response, and returns its status and body. Fails with [`ErrorKind::FileTooLarge`]
/// beyond `bytes_max`, and with [`ErrorKind::InvalidData`] if it is cut off or is not HTTP.
pub async fn read_response(
    mut read: impl AsyncFnMut(&mut [u8]) -> io::Result<usize>,
    framing: Framing,
    bytes_max: usize,
) -> io::Result<(u16, Vec<u8>)> {
    let (mut bytes, mut piece) = (Vec::new(), vec![0; 16 * 1024]);
    loop {
        let length = match read(&mut piece).await {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            // A server that refuses a request unread resets the connection after its response.
            Err(_) if framing == Framing::Exact && !bytes.is_empty() => 0,
            length => length?,
        };
        bytes.extend_from_slice(&piece[..length]);
        if bytes.len() > bytes_max {
            return Err(ErrorKind::FileTooLarge.into());
        }
        let response = parse_response(&bytes, framing, length == 0);
        if response.is_some() || length == 0 {
            return response.ok_or(ErrorKind::InvalidData.into());
        }
    }
}

/// The value of a header, whose name may have any case.
pub fn header<'a>(answer: &httparse::Response<'_, 'a>, name: &str) -> Option<&'a str> {
    let found = answer.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
    std::str::from_utf8(found.value).ok().map(str::trim)
}

/// Returns `None` unless the bytes hold a whole response.
fn parse_response(bytes: &[u8], framing: Framing, is_closed: bool) -> Option<(u16, Vec<u8>)> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let Status::Complete(start) = head.parse(bytes).ok()? else { return None };
    let rest = &bytes[start..];
    let body = match (header(&head, "transfer-encoding"), header(&head, "content-length")) {
        (_, length) if framing == Framing::Exact => {
            let is_whole = is_closed && length?.parse() == Ok(rest.len());
            (is_whole && head.version == Some(1)).then(|| rest.to_vec())?
        }
        (Some(coding), _) if coding.eq_ignore_ascii_case("chunked") => decode_chunked_body(rest)?,
        (_, Some(length)) => rest.get(..length.parse().ok()?)?.to_vec(),
        (_, None) => is_closed.then(|| rest.to_vec())?,
    };
    Some((head.code?, body))
}

fn decode_chunked_body(mut rest: &[u8]) -> Option<Vec<u8>> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_answer_is_an_error() {
        let status =
            |text: &str| parse_response(text.as_bytes(), Framing::Exact, true).map(|it| it.0);
        assert_eq!(status("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"), Some(200));
        assert_eq!(
            status("HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n"),
            Some(503)
        );
        for bad in [
            "",
            "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok",
            "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nok",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
            "HTTP/1.1 2\r\nContent-Length: 0\r\n\r\n",
            "SSH-2.0-OpenSSH\r\n",
        ] {
            assert_eq!(status(bad), None, "{bad:?}");
        }
    }
}

//! Encodes the HTTP requests to a router, and parses its responses.
//!
//! hyper cannot do this: it changes the case of headers, and some routers know only the spelling
//! `SOAPAction`.

use httparse::Status;
use smol::io::{AsyncRead, AsyncReadExt};

/// The most headers in a response.
pub(super) const HEADERS_MAX: usize = 100;

/// Encodes a request, which is a POST if it has a body and otherwise a GET.
pub(super) fn encode_request(path: &str, headers: &[(&str, &str)], body: Option<&[u8]>) -> Vec<u8> {
    let method = if body.is_some() { "POST" } else { "GET" };
    let mut head = format!("{method} {path} HTTP/1.1\r\n");
    head.extend(headers.iter().flat_map(|(name, value)| [*name, ": ", value, "\r\n"]));
    [head.as_bytes(), b"\r\n", body.unwrap_or_default()].concat()
}

/// Reads a response, and returns its status and body. Returns `None` if it is longer than
/// `bytes_max`, is cut off, or is not HTTP. Some routers leave the connection open after it.
pub(super) async fn read_response(
    mut stream: impl AsyncRead + Unpin,
    bytes_max: usize,
) -> Option<(u16, Vec<u8>)> {
    let mut bytes = Vec::new();
    let mut piece = vec![0; 16 * 1024];
    loop {
        let length = stream.read(&mut piece).await.ok()?;
        bytes.extend_from_slice(&piece[..length]);
        if bytes.len() > bytes_max {
            return None;
        }

        let is_closed = length == 0;
        let response = parse_response(&bytes, is_closed);
        if response.is_some() || is_closed {
            return response;
        }
    }
}

/// The value of a header, whose name may have any case.
pub(super) fn header<'a>(answer: &httparse::Response<'_, 'a>, name: &str) -> Option<&'a str> {
    let found = answer.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
    std::str::from_utf8(found.value).ok().map(str::trim)
}

/// Returns `None` unless the bytes hold a whole response.
fn parse_response(bytes: &[u8], is_closed: bool) -> Option<(u16, Vec<u8>)> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let Status::Complete(start) = head.parse(bytes).ok()? else { return None };
    let rest = &bytes[start..];
    let body = match (header(&head, "transfer-encoding"), header(&head, "content-length")) {
        (Some(coding), _) if coding.eq_ignore_ascii_case("chunked") => decode_chunked_body(rest)?,
        (_, Some(length)) => rest.get(..length.parse().ok()?)?.to_vec(),
        (_, None) if is_closed => rest.to_vec(),
        (_, None) => return None,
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

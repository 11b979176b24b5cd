//! Limits the work that a request's body can cause: how much of a refused body is read, and how much
//! memory its JSON takes when it is parsed.

use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use hyper::StatusCode;
use hyper::body::{Body, Incoming};
use hypernode_http::timeout;
use smol::io::{AsyncRead, AsyncReadExt};

use super::error::ApiError;

/// The most objects and lists in a body. Each takes over 600 bytes of memory, but as few as five
/// bytes of JSON. For comparison, a list of all voters has 4,096 objects.
const JSON_CONTAINERS_MAX: usize = 20_000;
/// The most values in a body, each of which takes 32 bytes of memory.
const JSON_VALUES_MAX: usize = 200_000;
/// The most bytes that are read of a body that nobody needs.
const DISCARDED_BYTES_MAX: usize = 8 << 20;
/// How long we keep reading a body after we have sent a refusal.
const LINGER_TIME: Duration = Duration::from_secs(2);

/// Refuses a body that announces more than `bytes_max`, before any of it is read.
pub fn check_announced_length(body: &Incoming, bytes_max: usize) -> Result<(), ApiError> {
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(too_long_error(bytes_max));
    }
    Ok(())
}

pub(super) fn too_long_error(bytes_max: usize) -> ApiError {
    too_large_error(format!("the body is longer than {} KiB", bytes_max / 1024))
}

/// Refuses JSON that would take far more memory than its length suggests.
pub fn check_json_size(json: &[u8]) -> Result<(), ApiError> {
    let mut containers = 0;
    let mut values = 0;
    let mut is_in_string = false;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => {
                bytes.next();
            }
            b'{' | b'[' if !is_in_string => containers += 1,
            b',' if !is_in_string => values += 1,
            _ => {}
        }
        if containers > JSON_CONTAINERS_MAX || values > JSON_VALUES_MAX {
            return Err(too_large_error("the body has too many values".to_owned()));
        }
    }
    Ok(())
}

/// Reads a body that nobody needs, unless it is very long. Closing with unread bytes makes a reset,
/// which would overtake the answer.
pub async fn discard_body(body: Incoming) {
    if check_announced_length(&body, DISCARDED_BYTES_MAX).is_ok() {
        let mut body = Limited::new(body, DISCARDED_BYTES_MAX);
        while let Some(Ok(_)) = body.frame().await {}
    }
}

/// Keeps reading for a moment after we have sent a refusal, so that a client that is still sending
/// its body gets to see the refusal.
pub async fn linger(stream: impl AsyncRead + Unpin) {
    let rest = stream.take(DISCARDED_BYTES_MAX as u64);
    timeout(LINGER_TIME, smol::io::copy(rest, smol::io::sink())).await;
}

fn too_large_error(message: String) -> ApiError {
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", message, "send less")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn many_tiny_values_are_refused_unless_they_are_inside_a_text() {
        for piece in [r#"{"":0},"#, "[],", "0,"] {
            let list = format!("[{}0]", piece.repeat(JSON_VALUES_MAX + 1));
            assert_eq!(check_json_size(list.as_bytes()).unwrap_err().code, "too_large", "{piece}");
            assert!(check_json_size(json!(["\\", list]).to_string().as_bytes()).is_ok(), "{piece}");
        }
    }
}
